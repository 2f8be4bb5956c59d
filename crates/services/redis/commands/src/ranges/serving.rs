//! Runs calls in the ranges of a group: at the leader, and on any member if they only read.
//!
//! Invariant: a call sees the phase of its range and its keys in the same state.

use super::order::{Order, SlotCall, SlotProgram};
use super::record::{Phase, RangeRecord, record_name};
use super::scope::Reach;
use super::{deadlines, journal, range_of, slot, slot_keys, steps};
use crate::answer::Answer;
use crate::awaited::subjects::{Found, subject};
use crate::budgets::run_calls;
use crate::decider::{call_in, found_in, objection, read_each, reading, run_each};
use crate::failure::{Failure, Result};
use crate::keys::watched_keys;
use crate::limits::{RANGE_CHANGES_BYTES, TELLING_BYTES};
use crate::program::{Call, Ending, Watched};
use crate::records::key_reader::KeyReader;
use crate::scripts::store as script_store;
use crate::settings;
use crate::state::State;
use crate::surroundings::Surroundings;
use bytes::Bytes;
use mutants::{Bug, planted};
use store::StoreFailure;
use structures::limits::DECISION_BYTES;
use structures::{Deletions, Pending, Reader, frame};

type Checked<T> = std::result::Result<T, StoreFailure>;

/// The name of the call that reads a [`Stamp`]. No command has it.
const WATCH: &[u8] = b"watch";

/// The state of a key for WATCH.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stamp {
    pub watched: Watched,
    /// The move that has brought the key's range to its group. Only this group knows which keys
    /// were deleted lately, so the transaction does not run after another move.
    pub since: u64,
}

impl Stamp {
    /// A call for [`read`].
    #[must_use]
    pub fn call(key: &Bytes) -> SlotCall {
        SlotCall::new(Some(slot(key)), vec![Bytes::from_static(WATCH), key.clone()])
    }

    /// Reads the answer to that call.
    #[must_use]
    pub fn of(key: &[u8], answer: &Answer) -> Option<Stamp> {
        let Answer::List(numbers) = answer else { return None };
        let [Answer::Integer(stamp), Answer::Integer(seen), Answer::Integer(since)] = numbers[..]
        else {
            return None;
        };
        let (key, stamp) = (Bytes::copy_from_slice(key), stamp.cast_unsigned());
        let watched = Watched { database: 0, key, stamp, seen: seen.cast_unsigned() };
        Some(Stamp { watched, since: since.cast_unsigned() })
    }
}

/// Decides an order at the leader.
pub(crate) fn decide(state: &mut State<'_>, order: &Order, deleted: &Deletions) -> Checked<Ending> {
    state.begin_scope();
    match order {
        Order::Run(program) => run(state, program, deleted),
        Order::Steps(steps) => run_each(state, steps, DECISION_BYTES, |state, (range, step)| {
            steps::take(state, *range, step)
        }),
        Order::Settings(record) => run_each(state, &[record], DECISION_BYTES, |state, record| {
            settings::adopt(state, record).map(|()| Answer::OK)
        }),
        Order::Scripts(scripts) => run_each(state, scripts, DECISION_BYTES, |state, script| {
            script_store::adopt(state, script).map(|()| Answer::OK)
        }),
    }
}

fn too_large(failure: Failure) -> Checked<Ending> {
    match failure {
        Failure::Broken(failure) => Err(failure),
        Failure::Refused(_) | Failure::TooLarge => Ok(Ending::TooLarge),
    }
}

fn run(state: &mut State<'_>, program: &SlotProgram, deleted: &Deletions) -> Checked<Ending> {
    if let Some(first) = program.watched.first() {
        match enter(state, Some(slot(&first.key)), Bug::WritePassesFence) {
            Ok(Ok(record)) if record.since == program.watched_since => {}
            Ok(Ok(_)) => return Ok(Ending::Changed),
            Ok(Err(moved)) => return Ok(Ending::Done(vec![moved; program.calls.len()])),
            Err(failure) => return too_large(failure),
        }
        if let Some(ending) = objection(state, &program.watched, deleted)? {
            return Ok(ending);
        }
    }
    let run = |state: &mut State<'_>, call: &SlotCall| call_at(state, call, Bug::WritePassesFence);
    let ending = run_calls(state, &program.calls, run)?;
    if state.records.changed_bytes() > RANGE_CHANGES_BYTES {
        return Ok(Ending::TooLarge);
    }
    finish(state).map_or_else(too_large, |()| Ok(ending))
}

/// Enters the range of a slot, or tells where it has gone. With `bug`, a fence does not count.
fn enter(
    state: &mut State<'_>,
    slot: Option<u16>,
    bug: Bug,
) -> Result<std::result::Result<RangeRecord, Answer>> {
    let Some(slot) = slot else {
        let record = RangeRecord::default();
        return state.enter(Reach::Nothing, &record).map(|()| Ok(record));
    };
    let record = state.range(range_of(slot))?;
    let slips_in = matches!(record.phase, Phase::Fenced { .. }) && planted(bug);
    if !record.is_served() && !slips_in {
        return Ok(Err(Answer::Moved(record.next_group())));
    }
    state.enter(Reach::Slot(slot), &record).map(|()| Ok(record))
}

fn call_at(state: &mut State<'_>, SlotCall { slot, call }: &SlotCall, bug: Bug) -> Result<Answer> {
    let record = match enter(state, *slot, bug)? {
        Ok(record) => record,
        Err(moved) => return Ok(moved),
    };
    match &call.arguments[..] {
        [name, key] if name == WATCH => {
            let (stamp, seen) = (watched_keys::stamp_of(state, key)?, state.scope().decision);
            let numbers = [stamp, seen, record.since].map(u64::cast_signed);
            Ok(Answer::List(numbers.map(Answer::Integer).into()))
        }
        [name, most @ ..] if name == slot_keys::NAME => {
            slot_keys::read(state, slot.unwrap_or_default(), most.first())
        }
        _ => call_in(state, call),
    }
}

/// Does what the changes of a program mean for its ranges as a whole.
pub(crate) fn finish(state: &mut State<'_>) -> Result<()> {
    frame::grant(TELLING_BYTES);
    if !state.records.has_changes() {
        return Ok(());
    }
    for (range, old_database) in std::mem::take(&mut state.scope().entered) {
        let (before, database) = (state.range(range)?, state.database_of(range)?.number);
        let mut record = before;
        let is_earlier = |new: &u64| before.wake.is_none_or(|wake| *new < wake.deadline_ms);
        if let Some(first) = deadlines::first_new(state, database)?.filter(is_earlier) {
            deadlines::wake_at(state, range, &mut record, Some(first));
        }
        if database == old_database {
            journal::note(state, &mut record, database);
        } else {
            // The range was emptied, and the mover copies a database that is gone.
            journal::cancel(state, &mut record);
        }
        if record != before {
            state.put_range(range, &record);
        }
    }
    Ok(())
}

/// Runs calls that only read, on the applied state. See [`crate::read`].
///
/// # Errors
/// The node must stop.
///
/// # Panics
/// If a call changes something.
pub fn read(reader: &Reader, calls: &[SlotCall], beside: &Surroundings<'_>) -> Checked<Ending> {
    let (reader, pending) = (KeyReader::new(reader), Pending::default());
    let mut state = reading(&reader, &pending, beside);
    state.begin_scope();
    if reader.state().is_remote() {
        let number = |slot: Option<u16>| Some(state.database_of(range_of(slot?)).ok()?.number);
        let calls = calls.iter().filter_map(|one| Some((number(one.slot)?, &one.call)));
        crate::records::prefetch::announce(reader.state(), calls);
    }
    let run = |state: &mut State<'_>, call: &SlotCall| call_at(state, call, Bug::ReadIgnoresFence);
    let ending = read_each(&mut state, calls, beside, run)?;
    assert!(!state.records.has_changes(), "a command that only reads changes nothing");
    Ok(ending)
}

/// As [`crate::found`], for a key of this slot. It finds nothing while the group does not serve it.
///
/// # Errors
/// The node must stop.
pub fn found(reader: &Reader, slot: u16, look: &Call) -> Checked<Found> {
    let (reader, pending) = (KeyReader::new(reader), Pending::default());
    let mut state = reading(&reader, &pending, &Surroundings::default());
    state.begin_scope();
    let serves =
        |state: &mut State<'_>| Ok(enter(state, Some(slot), Bug::ReadIgnoresFence)?.is_ok());
    let mut found = found_in(&mut state, look, serves)?;
    found.subjects.push(subject(&record_name(range_of(slot))));
    Ok(found)
}
