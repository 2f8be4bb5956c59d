//! Errand: a small transaction that a session makes on its own, beside the client's.
//!
//! Sequences and schema changes need it: their numbers are taken for good, whatever becomes of the
//! statement.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use sql_transactions::{Check, RowView, Transaction};
use sql_types::error::{Error, state};

use super::Session;
use crate::catalog::{Sequence, databases, load_sequence};
use crate::context::Context;
use crate::outcome::{Fail, Result};
use crate::sequences::{SequenceState, epoch_of, new_epoch, sequence_key};
use crate::step::{Need, Outcome, Step};

pub(super) struct Errand {
    oid: u32,
    change: Change,
    view: Option<Arc<dyn RowView>>,
    outcome: Option<Outcome>,
    /// What the session gets once the change is committed.
    numbers: Vec<i64>,
    /// The epoch of the sequence that they are from.
    epoch: i64,
}

enum Change {
    Take {
        database: u32,
        sequence: Sequence,
        name: String,
        count: i64,
    },
    Set {
        next: SequenceState,
        increment: i64,
    },
    /// Gives back numbers that no statement uses: from the first to the last.
    GiveBack {
        first: i64,
        last: i64,
    },
    /// Changes nothing.
    Read(Sequence),
    /// Takes numbers for relations: these, or as many greater ones.
    Catalog(Range<u32>),
}

/// What an errand has come to.
enum Work {
    Commit(sql_rows::Commit),
    Seen(SequenceState),
    Nothing,
}

impl Errand {
    fn new(oid: u32, change: Change) -> Self {
        Self { oid, change, view: None, outcome: None, numbers: Vec::new(), epoch: 0 }
    }

    pub(super) fn take_numbers(context: &Context, oid: u32, count: i64) -> Option<Self> {
        let relation = context.known_catalog.relation(oid)?;
        let sequence = relation.sequence.clone()?;
        let (database, name) = (context.known_catalog.database, relation.name.clone());
        let change = Change::Take { database, sequence, name, count };
        Some(Self::new(oid, change))
    }

    pub(super) fn take_catalog_numbers(least: u32, count: u32) -> Self {
        let change = Change::Catalog(least..least.saturating_add(count));
        Self::new(0, change)
    }

    pub(super) fn read_sequence(context: &Context, oid: u32) -> Option<Self> {
        let change = Change::Read(context.known_catalog.relation(oid)?.sequence.clone()?);
        Some(Self::new(oid, change))
    }

    pub(super) fn set_sequence(context: &Context, oid: u32, next: SequenceState) -> Self {
        let sequence = context.known_catalog.relation(oid).and_then(|one| one.sequence.as_ref());
        let change = Change::Set { next, increment: sequence.map_or(1, |one| one.increment) };
        Self::new(oid, change)
    }

    pub(super) fn give_back(oid: u32, numbers: &VecDeque<i64>) -> Option<Self> {
        let change = Change::GiveBack { first: *numbers.front()?, last: *numbers.back()? };
        Some(Self::new(oid, change))
    }

    pub(super) fn provide_view(&mut self, view: Arc<dyn RowView>) {
        self.view = Some(view);
    }

    pub(super) fn provide_outcome(&mut self, outcome: Outcome) {
        self.outcome = Some(outcome);
    }

    /// Whether it only counts on or back, which a transaction that runs again does not undo.
    pub(super) fn takes_numbers(&self) -> bool {
        matches!(self.change, Change::Take { .. } | Change::GiveBack { .. } | Change::Catalog(_))
    }

    fn work(&mut self, view: Arc<dyn RowView>) -> Result<Work> {
        let mut transaction = Transaction::new(view);
        if let Change::Catalog(numbers) = &mut self.change {
            *numbers = databases::take_numbers(&mut transaction, numbers)?;
            return Ok(Work::Commit(transaction.commit()));
        }
        let key = sequence_key(self.oid);
        let stored = transaction.get(&key, Check::AtCommit)?;
        let state = |sequence: &Sequence| match &stored {
            Some(value) => SequenceState::decode(value),
            None => Ok(SequenceState::initial(sequence)),
        };
        self.epoch = epoch_of(stored.as_deref());
        let next = match &self.change {
            Change::Set { next, increment } => {
                let reached = stored.as_deref().map(SequenceState::decode).transpose()?;
                if reached.is_some_and(|reached| next.is_before(reached, *increment)) {
                    self.epoch = new_epoch(&transaction);
                }
                *next
            }
            Change::GiveBack { first, last } => {
                let reached = stored.as_deref().map(SequenceState::decode).transpose()?;
                if reached != Some(SequenceState { last: *last, called: true }) {
                    // Others have greater ones, so these are left out.
                    return Ok(Work::Nothing);
                }
                SequenceState { last: *first, called: false }
            }
            Change::Catalog(_) => unreachable!("it concerns no sequence"),
            Change::Read(sequence) => return Ok(Work::Seen(state(sequence)?)),
            Change::Take { database, sequence, name, count } => {
                // It may have waited for a change of the steps or limits.
                let newest = load_sequence(&mut transaction, *database, self.oid)?;
                let sequence = newest.as_ref().unwrap_or(sequence);
                let mut next = state(sequence)?;
                self.numbers = next.advance(sequence, name, *count)?;
                next
            }
        };
        transaction.put(key, next.encode(self.epoch));
        Ok(Work::Commit(transaction.commit()))
    }
}

impl Session {
    /// Goes on with the errand, if there is one. Returns what the host has to do for it.
    pub(super) fn run_errand(&mut self) -> Option<Step> {
        let errand = self.errand.as_mut()?;
        if errand.outcome.is_some() && matches!(errand.change, Change::GiveBack { .. }) {
            self.errand = None;
            return None;
        }
        match errand.outcome.take() {
            Some(Outcome::Committed(_)) => {
                let errand = self.errand.take()?;
                match errand.change {
                    Change::Take { .. } => {
                        self.context.sequences.note_epoch(errand.oid, errand.epoch);
                        self.context.sequences.provide(errand.oid, errand.numbers)
                    }
                    Change::Set { next, .. } => {
                        self.context.sequences.set_done(errand.oid, next.last)
                    }
                    Change::Catalog(numbers) => self.context.provide_numbers(numbers),
                    Change::GiveBack { .. } | Change::Read(_) => {}
                }
                return None;
            }
            Some(Outcome::Refused(error)) => {
                self.errand = None;
                self.fail(*error);
                return self.steps.pop_front();
            }
            // By now others may have taken numbers, which a second attempt would give out again.
            Some(Outcome::Unknown) if matches!(errand.change, Change::Set { .. }) => {
                self.errand = None;
                let message = "it is unknown whether the sequence was set";
                self.fail(Error::new(state::COMPLETION_UNKNOWN, message));
                return self.steps.pop_front();
            }
            // Numbers that were taken without our knowledge are left out.
            Some(Outcome::Conflict | Outcome::Unknown) | None => {}
        }
        let Some(view) = errand.view.take() else { return Some(Step::Need(Need::View)) };
        match errand.work(view.clone()) {
            Ok(Work::Commit(commit)) => Some(Step::Need(Need::Commit(Box::new(commit)))),
            Ok(Work::Seen(state)) => {
                let oid = errand.oid;
                self.errand = None;
                self.context.sequences.note_seen(oid, state);
                None
            }
            Ok(Work::Nothing) => {
                self.errand = None;
                None
            }
            Err(Fail::Pause(_)) => {
                errand.view = Some(view);
                Some(Step::Need(Need::Settle))
            }
            // The statement has ended, and loses nothing.
            Err(Fail::Error(_)) if matches!(errand.change, Change::GiveBack { .. }) => {
                self.errand = None;
                None
            }
            Err(Fail::Error(error)) => {
                self.errand = None;
                self.fail(*error);
                self.steps.pop_front()
            }
        }
    }
}
