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

use super::Context;
use crate::catalog::number_blocks;
use crate::catalog::{Relation, databases, descriptor_key, load_sequence};
use crate::limits::SINGLE_SEQUENCE_READS;
use crate::outcome::{Fail, Pause, Result};
use crate::sequences::{LeftOver, Source, new_epoch, next_block, read_row, sequence_key};
use crate::step::{Answer, Need, Outcome};
use sql_rows::limits::HOMES_LEVEL;

pub(crate) struct AutonomousTransaction {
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
    is_done: bool,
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
    Catalog {
        numbers: Range<u32>,
        /// Whose blocks they come from. `None`: they come from the cluster's counter.
        database: Option<u32>,
        is_for_copy: bool,
    },
}

/// What an autonomous transaction has come to.
enum Work {
    Commit(sql_rows::Commit),
    Seen(Vec<(u32, SequenceState)>),
    Nothing,
}

impl AutonomousTransaction {
    /// The error is a need that the host supplies by itself.
    pub(crate) fn for_pause(pause: Pause, context: &Context) -> Result<Self, Need> {
        Ok(match pause {
            Pause::Host(need) => return Err(need),
            Pause::Numbers { least, count, is_for_copy } => {
                let numbers = least..least.saturating_add(count);
                let database = (!is_for_copy).then_some(context.known_catalog.database);
                Self::new(Change::Catalog { numbers, database, is_for_copy })
            }
            Pause::Sequence { sequence, count } => Self::take_numbers(context, sequence, count),
            Pause::ReadSequence { oid, start } => Self::read_sequence(context, oid, start),
            Pause::ReadOtherSequences(wanted) => Self::read_sequences(context, wanted),
            Pause::SetSequence { oid, state } => Self::set_sequence(context, oid, state),
        })
    }

    fn new(change: Change) -> Self {
        let requests = Vec::new();
        Self {
            oid: 0,
            number: 0,
            change,
            requests,
            snapshot: None,
            outcome: None,
            block: None,
            is_done: false,
        }
    }

    fn for_sequence(context: &Context, oid: u32, change: Change) -> Self {
        Self { oid, number: context.cluster_number(oid), ..Self::new(change) }
    }

    /// Has the sequence's counter asked first, if there is something to ask.
    fn asking(self, action: Option<SequenceAction>) -> Self {
        let request = action.map(|action| SequenceRequest { sequence: self.number, action });
        Self { requests: Vec::from_iter(request), ..self }
    }

    fn take_numbers(context: &Context, relation: Arc<Relation>, count: u32) -> Self {
        let (oid, database) = (relation.oid, context.known_catalog.database);
        let sequence = relation.sequence.as_ref().expect("only a sequence gives numbers");
        let action = context.snapshot_for_counters().map(|seen| {
            let (start, steps) = (sequence.start, sequence.steps());
            let definition =
                SequenceDefinition { start, steps, key: descriptor_key(database, oid), seen };
            SequenceAction::Take { count, definition }
        });
        Self::for_sequence(context, oid, Change::Take { database, relation, count }).asking(action)
    }

    /// Each read is a round trip. So a statement that reads several sequences gets all others.
    fn read_sequence(context: &Context, oid: u32, own_start: i64) -> Self {
        let (catalog, known) = (&context.known_catalog, &context.sequences);
        let start = |one: &Arc<Relation>| {
            Some((catalog.cluster_number(one.oid), one.sequence.as_ref()?.start))
        };
        let mut wanted = vec![(catalog.cluster_number(oid), own_start)];
        if known.seen_count() >= SINGLE_SEQUENCE_READS {
            let others = catalog.relations.values().filter(|one| !one.is_temporary());
            let others = others.filter(|one| one.oid != oid).filter_map(start);
            wanted.extend(others.filter(|(other, _)| known.seen(*other).is_none()));
        }
        Self::read_sequences(context, wanted)
    }

    /// Takes cluster numbers, each with the start of its sequence.
    fn read_sequences(context: &Context, wanted: Vec<(u32, i64)>) -> Self {
        let asked = if context.snapshot_for_counters().is_some() { &wanted[..] } else { &[] };
        let request = |&(sequence, _)| SequenceRequest { sequence, action: SequenceAction::Read };
        let requests = asked.iter().map(request).collect();
        Self { requests, ..Self::new(Change::Read(wanted)) }
    }

    fn set_sequence(context: &Context, oid: u32, next: SequenceState) -> Self {
        let sequence = context.known_catalog.relation(oid).and_then(|one| one.sequence.as_ref());
        let change = Change::Set { next, increment: sequence.map_or(1, |one| one.increment) };
        Self::for_sequence(context, oid, change)
    }

    pub(crate) fn give_back(
        context: &Context,
        LeftOver { oid, numbers, source }: LeftOver,
    ) -> Self {
        let action = (source == Source::Counter).then_some(SequenceAction::GiveBack(numbers));
        Self::for_sequence(context, oid, Change::GiveBack(numbers)).asking(action)
    }

    /// Whether it only counts on or back, which a transaction that runs again does not undo.
    fn takes_numbers(&self) -> bool {
        matches!(self.change, Change::Take { .. } | Change::GiveBack(_) | Change::Catalog { .. })
    }

    fn work(&mut self, snapshot: Arc<dyn RowSnapshot>) -> Result<Work> {
        let mut transaction = Transaction::new(snapshot);
        let stored =
            |transaction: &mut Transaction| read_row(transaction, self.number, Check::AtCommit);
        let next = match &mut self.change {
            Change::Catalog { numbers, database, .. } => {
                database.take_if(|_| transaction.feature_level() < HOMES_LEVEL);
                *numbers = match *database {
                    Some(own) => number_blocks::take_numbers(&mut transaction, own, numbers)?,
                    None => databases::take_numbers(&mut transaction, numbers)?,
                };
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

    /// Takes the answer to its last need.
    pub(crate) fn provide(&mut self, answer: Answer, context: &mut Context) {
        match answer {
            Answer::Snapshot(snapshot) => self.snapshot = Some(snapshot),
            Answer::Outcome(outcome) => self.outcome = Some(outcome),
            Answer::Sequences(answers) => self.is_done = self.note_counted(&answers, context),
            _ => {}
        }
    }

    /// Returns whether the counters have done all its work.
    fn note_counted(&mut self, answers: &[SequenceAnswer], context: &mut Context) -> bool {
        let sequences = &mut context.sequences;
        match (&mut self.change, answers) {
            (Change::Take { .. }, [SequenceAnswer::Taken(block)]) => {
                sequences.provide(self.oid, *block, Source::Counter);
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
        }
    }

    /// What the host has to do for it next. `None` once the context has its result.
    pub(crate) fn next(&mut self, context: &mut Context) -> Result<Option<Need>, Box<Error>> {
        if !self.requests.is_empty() {
            return Ok(Some(Need::Sequences(std::mem::take(&mut self.requests))));
        }
        // The statement has ended, and loses nothing if its numbers stay taken.
        let is_optional = matches!(self.change, Change::GiveBack(_));
        if self.is_done || (is_optional && self.outcome.is_some()) {
            return Ok(None);
        }
        match self.outcome.take() {
            Some(Outcome::Committed(_)) => {
                self.note_committed(context);
                return Ok(None);
            }
            Some(Outcome::Refused(error)) => return Err(error),
            // By now others may have taken numbers, which a second attempt would give out again.
            Some(Outcome::Unknown) if matches!(self.change, Change::Set { .. }) => {
                let message = "it is unknown whether the sequence was set";
                return Err(Error::new(state::COMPLETION_UNKNOWN, message).into());
            }
            // Numbers that were taken without our knowledge are left out.
            Some(Outcome::Conflict | Outcome::Unknown) | None => {}
        }
        let Some(snapshot) = self.snapshot.take() else {
            return Ok(Some(Need::AutonomousSnapshot));
        };
        match self.work(snapshot.clone()) {
            Ok(Work::Commit(commit)) => {
                let (commit, takes_numbers) = (Box::new(commit), self.takes_numbers());
                Ok(Some(Need::AutonomousCommit { commit, takes_numbers }))
            }
            Ok(Work::Seen(states)) => {
                states.into_iter().for_each(|(oid, state)| context.sequences.note_seen(oid, state));
                Ok(None)
            }
            Ok(Work::Nothing) => Ok(None),
            // It waits for a settlement, or for a thread that may read at another member.
            Err(Fail::Pause(pause)) => {
                self.snapshot = Some(snapshot);
                Ok(Some(if let Pause::Host(need) = pause { need } else { Need::Settle }))
            }
            Err(Fail::Error(_)) if is_optional => Ok(None),
            Err(Fail::Error(error)) => Err(error),
        }
    }

    fn note_committed(&mut self, context: &mut Context) {
        match &self.change {
            Change::Take { .. } => {
                let block = self.block.take().expect("its commit has taken a block");
                context.sequences.provide(self.oid, block, Source::Row);
            }
            Change::Set { next, .. } => context.sequences.note_set(self.oid, *next),
            Change::Catalog { numbers, is_for_copy: true, .. } => {
                context.numbers.reserved = numbers.clone()
            }
            Change::Catalog { numbers, database, .. } => {
                context.provide_numbers(numbers.clone(), database.is_none())
            }
            Change::GiveBack(_) | Change::Read(_) => {}
        }
    }
}
