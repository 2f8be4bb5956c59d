//! Autonomous transaction: what a session does on its own, beside the client's transaction.
//!
//! Sequences and schema changes need it: their numbers are taken for good, whatever becomes of the
//! statement. From feature level 7 an autonomous transaction first asks the sequence's counter.
//! Without one, it is a small transaction on the sequence's row, which voids any counter that it
//! does not know of.

use std::ops::Range;
use std::sync::Arc;

use sql_transactions::{
    Check, NumberBlock, RowSnapshot, SequenceAction, SequenceAnswer, SequenceDefinition,
    SequenceRequest, SequenceRow, SequenceState, Transaction, UnusedNumbers,
};
use sql_types::error::{Error, state};

use super::Session;
use crate::catalog::{Relation, databases, descriptor_key, load_sequence};
use crate::context::Context;
use crate::limits::SINGLE_SEQUENCE_READS;
use crate::outcome::{Fail, Pause, Result};
use crate::sequences::{LeftOver, Source, new_epoch, next_block, read_row, sequence_key};
use crate::step::{Need, Outcome, Step};

pub(super) struct AutonomousTransaction {
    oid: u32,
    /// The sequence's cluster number.
    number: u32,
    change: Change,
    /// What counters are asked first.
    requests: Vec<SequenceRequest>,
    snapshot: Option<Arc<dyn RowSnapshot>>,
    outcome: Option<Outcome>,
    /// What the session gets once the change is committed.
    block: Option<NumberBlock>,
}

enum Change {
    Take {
        database: u32,
        relation: Arc<Relation>,
        count: u32,
    },
    Set {
        next: SequenceState,
        increment: i64,
    },
    GiveBack(UnusedNumbers),
    /// Changes nothing. Has the cluster numbers of the sequences, each with its start.
    Read(Vec<(u32, i64)>),
    /// Takes numbers for relations: these, or as many greater ones.
    Catalog(Range<u32>),
}

/// What an autonomous transaction has come to.
enum Work {
    Commit(sql_rows::Commit),
    Seen(Vec<(u32, SequenceState)>),
    Nothing,
}

impl AutonomousTransaction {
    fn new(change: Change) -> Self {
        let requests = Vec::new();
        Self { oid: 0, number: 0, change, requests, snapshot: None, outcome: None, block: None }
    }

    fn for_sequence(context: &Context, oid: u32, change: Change) -> Self {
        Self { oid, number: context.cluster_number(oid), ..Self::new(change) }
    }

    /// Has the sequence's counter asked first, if there is something to ask.
    fn asking(self, action: Option<SequenceAction>) -> Self {
        let request = action.map(|action| SequenceRequest { sequence: self.number, action });
        Self { requests: Vec::from_iter(request), ..self }
    }

    pub(super) fn take_numbers(context: &Context, oid: u32, count: u32) -> Option<Self> {
        let (relation, database) =
            (context.known_catalog.relation(oid)?.clone(), context.known_catalog.database);
        let sequence = relation.sequence.as_ref()?;
        let action = context.snapshot_for_counters().map(|seen| {
            let (start, steps) = (sequence.start, sequence.steps());
            let definition =
                SequenceDefinition { start, steps, key: descriptor_key(database, oid), seen };
            SequenceAction::Take { count, definition }
        });
        Some(
            Self::for_sequence(context, oid, Change::Take { database, relation, count })
                .asking(action),
        )
    }

    pub(super) fn take_catalog_numbers(least: u32, count: u32) -> Self {
        let change = Change::Catalog(least..least.saturating_add(count));
        Self::new(change)
    }

    /// Each read restarts the statement. So one that reads several sequences gets all others.
    pub(super) fn read_sequence(context: &Context, oid: u32) -> Option<Self> {
        let (catalog, known) = (&context.known_catalog, &context.sequences);
        let start = |one: &Arc<Relation>| {
            Some((catalog.cluster_number(one.oid), one.sequence.as_ref()?.start))
        };
        let mut wanted = vec![start(catalog.relation(oid)?)?];
        if known.seen_count() >= SINGLE_SEQUENCE_READS {
            let others = catalog.relations.values().filter(|one| !one.is_temporary());
            let others = others.filter(|one| one.oid != oid).filter_map(start);
            wanted.extend(others.filter(|(other, _)| known.seen(*other).is_none()));
        }
        Some(Self::read_sequences(context, wanted))
    }

    /// Takes cluster numbers, each with the start of its sequence.
    pub(super) fn read_sequences(context: &Context, wanted: Vec<(u32, i64)>) -> Self {
        let asked = if context.snapshot_for_counters().is_some() { &wanted[..] } else { &[] };
        let request = |&(sequence, _)| SequenceRequest { sequence, action: SequenceAction::Read };
        let requests = asked.iter().map(request).collect();
        Self { requests, ..Self::new(Change::Read(wanted)) }
    }

    pub(super) fn set_sequence(context: &Context, oid: u32, next: SequenceState) -> Self {
        let sequence = context.known_catalog.relation(oid).and_then(|one| one.sequence.as_ref());
        let change = Change::Set { next, increment: sequence.map_or(1, |one| one.increment) };
        Self::for_sequence(context, oid, change)
    }

    pub(super) fn give_back(
        context: &Context,
        LeftOver { oid, numbers, source }: LeftOver,
    ) -> Self {
        let action = (source == Source::Counter).then_some(SequenceAction::GiveBack(numbers));
        Self::for_sequence(context, oid, Change::GiveBack(numbers)).asking(action)
    }

    pub(super) fn provide_snapshot(&mut self, snapshot: Arc<dyn RowSnapshot>) {
        self.snapshot = Some(snapshot);
    }

    pub(super) fn provide_outcome(&mut self, outcome: Outcome) {
        self.outcome = Some(outcome);
    }

    /// Whether it only counts on or back, which a transaction that runs again does not undo.
    pub(super) fn takes_numbers(&self) -> bool {
        matches!(self.change, Change::Take { .. } | Change::GiveBack(_) | Change::Catalog(_))
    }

    fn work(&mut self, snapshot: Arc<dyn RowSnapshot>) -> Result<Work> {
        let mut transaction = Transaction::new(snapshot);
        let stored =
            |transaction: &mut Transaction| read_row(transaction, self.number, Check::AtCommit);
        let next = match &mut self.change {
            Change::Catalog(numbers) => {
                *numbers = databases::take_numbers(&mut transaction, numbers)?;
                return Ok(Work::Commit(transaction.commit()));
            }
            Change::Read(wanted) => {
                let read = |&(oid, start): &(u32, i64)| {
                    let row = read_row(&mut transaction, oid, Check::Never)?;
                    Ok((oid, row.unwrap_or(SequenceRow::initial(start)).state))
                };
                return wanted.iter().map(read).collect::<Result<_>>().map(Work::Seen);
            }
            Change::Set { next, increment } => {
                let epoch = match stored(&mut transaction)? {
                    Some(row) if next.is_before(row.state, *increment) => new_epoch(&transaction),
                    row => row.map_or(0, |row| row.epoch),
                };
                SequenceRow { state: *next, epoch }
            }
            Change::GiveBack(unused) => match stored(&mut transaction)? {
                Some(row) if unused.are_last_of(row) => unused.before,
                // Others have greater ones, so these are left out.
                _ => return Ok(Work::Nothing),
            },
            Change::Take { database, relation, count } => {
                let row = stored(&mut transaction)?;
                // It may have waited for a change of the steps or limits.
                let newest = load_sequence(&mut transaction, *database, self.oid)?;
                let sequence = newest.as_ref().or(relation.sequence.as_ref());
                let sequence = sequence.expect("only a sequence gives numbers");
                let row = row.unwrap_or(SequenceRow::initial(sequence.start));
                self.block.insert(next_block(row, sequence, &relation.name, *count)?).end()
            }
        };
        transaction.put(sequence_key(self.number), next.encode());
        Ok(Work::Commit(transaction.commit()))
    }
}

impl Session {
    /// Answers [`Need::Sequences`], in the order of its requests.
    pub fn provide_sequences(&mut self, answers: &[SequenceAnswer]) {
        let (Some(autonomous), sequences) = (&mut self.autonomous, &mut self.context.sequences)
        else {
            return;
        };
        let is_done = match (&mut autonomous.change, answers) {
            (Change::Take { .. }, [SequenceAnswer::Taken(block)]) => {
                sequences.provide(autonomous.oid, *block, Source::Counter);
                true
            }
            (Change::GiveBack(_), [SequenceAnswer::Done]) => true,
            (Change::Read(wanted), answers) => {
                let mut answers = answers.iter();
                wanted.retain(|&(oid, start)| {
                    let Some(SequenceAnswer::Reached(state)) = answers.next() else { return true };
                    sequences.note_seen(oid, state.unwrap_or(SequenceRow::initial(start).state));
                    false
                });
                wanted.is_empty()
            }
            _ => false,
        };
        if is_done {
            self.autonomous = None;
        }
    }

    /// Goes on with the autonomous transaction, if there is one. Returns what the host has to do
    /// for it.
    pub(super) fn run_autonomous(&mut self) -> Option<Step> {
        let autonomous = self.autonomous.as_mut()?;
        if !autonomous.requests.is_empty() {
            return Some(Step::Need(Need::Sequences(std::mem::take(&mut autonomous.requests))));
        }
        if autonomous.outcome.is_some() && matches!(autonomous.change, Change::GiveBack(_)) {
            self.autonomous = None;
            return None;
        }
        match autonomous.outcome.take() {
            Some(Outcome::Committed(_)) => {
                let AutonomousTransaction { oid, change, block, .. } = self.autonomous.take()?;
                match change {
                    Change::Take { .. } => self.context.sequences.provide(oid, block?, Source::Row),
                    Change::Set { next, .. } => self.context.sequences.set_done(oid, next),
                    Change::Catalog(numbers) => self.context.provide_numbers(numbers),
                    Change::GiveBack(_) | Change::Read(_) => {}
                }
                return None;
            }
            Some(Outcome::Refused(error)) => {
                self.autonomous = None;
                self.fail(*error);
                return self.steps.pop_front();
            }
            // By now others may have taken numbers, which a second attempt would give out again.
            Some(Outcome::Unknown) if matches!(autonomous.change, Change::Set { .. }) => {
                self.autonomous = None;
                let message = "it is unknown whether the sequence was set";
                self.fail(Error::new(state::COMPLETION_UNKNOWN, message));
                return self.steps.pop_front();
            }
            // Numbers that were taken without our knowledge are left out.
            Some(Outcome::Conflict | Outcome::Unknown) | None => {}
        }
        let Some(snapshot) = autonomous.snapshot.take() else {
            return Some(Step::Need(Need::Snapshot));
        };
        match autonomous.work(snapshot.clone()) {
            Ok(Work::Commit(commit)) => Some(Step::Need(Need::Commit(Box::new(commit)))),
            Ok(Work::Seen(states)) => {
                self.autonomous = None;
                let sequences = &mut self.context.sequences;
                states.into_iter().for_each(|(oid, state)| sequences.note_seen(oid, state));
                None
            }
            Ok(Work::Nothing) => {
                self.autonomous = None;
                None
            }
            // It waits for a settlement, or for a thread that may read at another member.
            Err(Fail::Pause(pause)) => {
                autonomous.snapshot = Some(snapshot);
                let is_remote = matches!(pause, Pause::Host(Need::Thread));
                Some(Step::Need(if is_remote { Need::Thread } else { Need::Settle }))
            }
            // The statement has ended, and loses nothing.
            Err(Fail::Error(_)) if matches!(autonomous.change, Change::GiveBack(_)) => {
                self.autonomous = None;
                None
            }
            Err(Fail::Error(error)) => {
                self.autonomous = None;
                self.fail(*error);
                self.steps.pop_front()
            }
        }
    }
}
