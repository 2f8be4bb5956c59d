//! What each [`Step`] does to a range in one group.
//!
//! Invariants: the attempt of a record never falls. A complete copy is deleted only by
//! [`Step::Drop`] of a later move or repair. A fenced copy never changes.

use super::order::Step;
use super::record::{Attempt, Copied, Handover, Phase, RangeRecord, counter_name, database_name};
use super::{deadlines, journal};
use crate::answer::Answer;
use crate::failure::Result;
use crate::keys::{delete_database, new_database};
use crate::notifications::changed_keys;
use crate::state::State;
use crate::value::{DatabaseRecord, FIRST_NUMBER, TRACKED};
use bytes::{Bytes, BytesMut};
use clocks::GroupId;
use mutants::{Bug, planted};
use structures::{Change, Space};

/// The answer to a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stepped {
    pub is_taken: bool,
    /// As it is afterwards.
    pub record: RangeRecord,
}

impl Stepped {
    /// `None`: the leader could not take the step, and the answer says why.
    #[must_use]
    pub fn of(answer: &Answer) -> Option<Stepped> {
        let Answer::List(parts) = answer else { return None };
        let [Answer::Integer(taken), Answer::Text(record)] = &parts[..] else { return None };
        let record = RangeRecord::decode(Some(record.clone())).ok()?;
        Some(Stepped { is_taken: *taken == 1, record })
    }
}

pub(super) fn take(state: &mut State<'_>, range: u8, step: &Step) -> Result<Answer> {
    let before = state.range(range)?;
    let mut copy = RangeCopy { state, range, record: before };
    let is_taken = match *step {
        Step::Look => true,
        Step::Leave { number, to } => copy.leave(number, to)?,
        Step::Expect { attempt } => copy.expect(attempt)?,
        Step::Part { attempt, part, ref changes } => copy.add(attempt, part, changes)?,
        Step::Fence { attempt, copied } => copy.fence(attempt, copied)?,
        Step::Own { attempt, parts, handover } => copy.own(attempt, parts, handover)?,
        Step::Drop { number, to } => copy.drop_for(number, to)?,
        Step::Seal { number } => copy.seal(number)?,
        Step::Reopen { number } => copy.reopen(number)?,
    };
    let record = copy.record;
    assert!(record.attempt >= before.attempt, "a late step has changed a range");
    assert!(is_taken || record == before, "a refused step has changed a range");
    if record != before {
        state.put_range(range, &record);
    }
    Ok(Answer::List(vec![Answer::Integer(is_taken.into()), Answer::Text(record.encode())]))
}

/// A range in this group. Its steps return whether they were taken.
struct RangeCopy<'s, 'a> {
    state: &'s mut State<'a>,
    range: u8,
    record: RangeRecord,
}

impl RangeCopy<'_, '_> {
    fn leave(&mut self, number: u64, to: GroupId) -> Result<bool> {
        let RangeRecord { since, attempt, .. } = self.record;
        if !self.record.is_served() || number < attempt.number || number <= since {
            return Ok(false);
        }
        journal::delete(self.state, &mut self.record);
        self.record.journal = Some(new_database(self.state)?);
        let count = if number == attempt.number { attempt.count + 1 } else { 1 };
        self.record.attempt = Attempt { number, count };
        self.record.phase = Phase::Leaving { to, noted_bytes: 0 };
        Ok(true)
    }

    fn expect(&mut self, attempt: Attempt) -> Result<bool> {
        if attempt <= self.record.attempt || self.record.is_complete() {
            return Ok(false);
        }
        self.delete(None)?;
        self.create()?;
        (self.record.since, self.record.attempt) = (attempt.number, attempt);
        self.record.phase = Phase::Arriving { parts: 0 };
        Ok(true)
    }

    fn add(&mut self, attempt: Attempt, part: u64, changes: &[Change]) -> Result<bool> {
        let Phase::Arriving { parts } = self.record.phase else { return Ok(false) };
        let is_next = attempt == self.record.attempt && part == parts;
        let slips_in = attempt < self.record.attempt && planted(Bug::OldAttemptTaken);
        if !(is_next || slips_in) || !changes.iter().all(is_of_a_range) {
            return Ok(false);
        }
        let database = self.state.database_of(self.range)?.number.to_be_bytes();
        for (name, value) in changes {
            let mut name = BytesMut::from(&name[..]);
            name[1..5].copy_from_slice(&database);
            match value {
                Some(value) => self.state.records.put(name.freeze(), value.clone()),
                None => self.state.records.delete(name.freeze()),
            }
        }
        self.record.phase = Phase::Arriving { parts: parts + u64::from(is_next) };
        Ok(true)
    }

    fn fence(&mut self, attempt: Attempt, copied: Copied) -> Result<bool> {
        match self.record.phase {
            Phase::Leaving { to, .. } if attempt == self.record.attempt => {
                self.record.phase = Phase::Fenced { to: Some(to), copied, handover: self.stop()? };
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    fn own(&mut self, attempt: Attempt, parts: u64, handover: Handover) -> Result<bool> {
        if attempt != self.record.attempt || self.record.phase != (Phase::Arriving { parts }) {
            return Ok(false);
        }
        self.serve(handover)?;
        Ok(true)
    }

    fn drop_for(&mut self, number: u64, to: GroupId) -> Result<bool> {
        if number < self.record.attempt.number || number <= self.record.since {
            return Ok(false);
        }
        self.delete(Some(to))?;
        self.record.attempt = self.record.attempt.max(Attempt { number, count: 0 });
        Ok(true)
    }

    fn seal(&mut self, number: u64) -> Result<bool> {
        if number <= self.record.attempt.number {
            return Ok(number == self.record.attempt.number);
        }
        let (to, copied) = (None, Copied::default());
        match self.record.phase {
            Phase::Owned | Phase::Leaving { .. } => {
                self.record.phase = Phase::Fenced { to, copied, handover: self.stop()? };
            }
            Phase::Fenced { handover, .. } => {
                self.record.phase = Phase::Fenced { to, copied, handover };
            }
            Phase::Absent { .. } | Phase::Arriving { .. } => self.delete(None)?,
        }
        journal::delete(self.state, &mut self.record);
        self.record.attempt = Attempt { number, count: 0 };
        Ok(true)
    }

    fn reopen(&mut self, number: u64) -> Result<bool> {
        if self.record.attempt != (Attempt { number, count: 0 }) {
            return Ok(false);
        }
        match self.record.phase {
            Phase::Fenced { handover, .. } => self.serve(handover)?,
            Phase::Absent { .. } => {
                self.create()?;
                let clock_ms = self.state.scope().group_ms;
                self.serve(Handover {
                    clock_ms,
                    next_structure: FIRST_NUMBER,
                    ..Handover::default()
                })?;
                self.record.is_new = true;
            }
            _ => return Ok(self.record.since == number),
        }
        self.record.since = number;
        Ok(true)
    }

    /// Stops the clock of a range that is served.
    fn stop(&mut self) -> Result<Handover> {
        let (group_ms, decision) = (self.state.scope().group_ms, self.state.scope().decision);
        deadlines::wake_at(self.state, self.range, &mut self.record, None);
        // Members would hear of later changes from another group, perhaps before earlier ones.
        if let Some(changed) = &mut self.state.changed {
            changed.add_all(0);
        }
        let DatabaseRecord { keys, expiring, bytes, counting, .. } =
            self.state.database_of(self.range)?;
        Ok(Handover {
            clock_ms: self.record.clock_ms(group_ms),
            stamp: self.record.stamp(decision),
            keys,
            expiring,
            bytes: if planted(Bug::MovedBytesForgotten) { 0 } else { bytes },
            counting,
            next_structure: self.state.counter(&counter_name(self.range))?,
            tracked_ms: self.tracked_until_ms()?.saturating_sub(group_ms),
        })
    }

    /// Lets the clock and the stamps go on where they have stopped.
    fn serve(&mut self, handover: Handover) -> Result<()> {
        let Handover { clock_ms, stamp, keys, expiring, next_structure, tracked_ms, .. } = handover;
        let (group_ms, decision) = (self.state.scope().group_ms, self.state.scope().decision);
        let offset = |own: u64, of_group: u64, bug| match planted(bug) {
            true => 0,
            false => own.wrapping_sub(of_group).cast_signed(),
        };
        self.record.clock_offset_ms = offset(clock_ms, group_ms, Bug::RangeClockDropped);
        self.record.stamp_offset = offset(stamp, decision, Bug::StampsRestart);
        (self.record.phase, self.record.is_new) = (Phase::Owned, false);
        let number = self.state.database_of(self.range)?.number;
        let Handover { bytes, counting, .. } = handover;
        let database = DatabaseRecord { number, keys, expiring, bytes, counting };
        self.state.put_database_of(self.range, database);
        self.state.put_counter(&counter_name(self.range), next_structure);
        let first = deadlines::first(self.state, number, 0)?;
        deadlines::wake_at(self.state, self.range, &mut self.record, first);
        // The members that track keys may not know this group yet.
        let tracked_until_ms = group_ms.saturating_add(tracked_ms);
        if tracked_ms > 0 && self.tracked_until_ms()? < tracked_until_ms {
            self.state.put_counter(TRACKED, tracked_until_ms);
        }
        Ok(())
    }

    fn tracked_until_ms(&self) -> Result<u64> {
        Ok(changed_keys::until_ms(self.state.records.get(TRACKED)?))
    }

    fn create(&mut self) -> Result<()> {
        let number = new_database(self.state)?;
        self.state.put_database_of(self.range, DatabaseRecord::empty(number));
        Ok(())
    }

    /// Deletes the copy, if there is one. Its records are removed in the background.
    fn delete(&mut self, to: Option<GroupId>) -> Result<()> {
        if self.record.is_served() {
            self.stop()?;
        }
        if !self.record.is_absent() {
            journal::delete(self.state, &mut self.record);
            delete_database(self.state, self.state.database_of(self.range)?.number);
            for name in [database_name(self.range), counter_name(self.range)] {
                self.state.records.delete(Bytes::copy_from_slice(&name));
            }
        }
        self.record.phase = Phase::Absent { to };
        Ok(())
    }
}

/// Whether the name belongs into a database. Any other one could stop the members that apply it.
fn is_of_a_range((name, value): &Change) -> bool {
    const OF_STRUCTURE: usize = 1 + size_of::<u32>() + size_of::<u64>();
    let is_in = |space: Space| name.first() == Some(&(space as u8));
    (is_in(Space::Keys) && name.len() > size_of::<u32>())
        || ((is_in(Space::Elements) || is_in(Space::Order)) && name.len() >= OF_STRUCTURE)
        || (is_in(Space::Deleted) && name.len() == OF_STRUCTURE && value.is_some())
}
