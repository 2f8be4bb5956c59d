//! The deadlines of a range. They lie in its database, so they move with it, in the order of the
//! range's time. The group's own order of deadlines holds one wake-up for each range.
//!
//! A wake-up may be too early, since a deleted key does not move it.

use super::record::{RangeRecord, Wake};
use super::scope::Reach;
use super::serving::finish;
use crate::budgets::sizes;
use crate::failure::{Failure, Result};
use crate::keys::expiry::expire_due;
use crate::limits::{EXPIRED_AT_ONCE, EXPIRED_BYTES, EXPIRY_RESERVE_BYTES};
use crate::notifications::events;
use crate::state::{RANGE_DEADLINES_PREFIX, State, deadline_name, range_deadline_name};
use bytes::Bytes;
use store::codec::{get_u32, get_u64};
use store::{StoreFailure, after_prefix};

/// The deadline in the name of its record.
fn deadline_in(state: &State<'_>, name: &Bytes) -> Result<u64> {
    get_u64(&mut name.slice(RANGE_DEADLINES_PREFIX..)).map_err(|_| state.broken("a deadline"))
}

/// The names of a database's deadlines from this one on.
fn bounds(database: u32, from_ms: u64) -> (Bytes, Bytes) {
    let from = range_deadline_name(from_ms, database, b"");
    let end = after_prefix(&from[..RANGE_DEADLINES_PREFIX]);
    (from, end)
}

/// The first deadline of a database. It has none before `from_ms`.
pub(super) fn first(state: &State<'_>, database: u32, from_ms: u64) -> Result<Option<u64>> {
    let (from, to) = bounds(database, from_ms);
    let first = state.records.scan(&from, &to).next().transpose()?;
    first.map(|(name, _)| deadline_in(state, &name)).transpose()
}

/// The first deadline that this program has set in a database.
pub(super) fn first_new(state: &State<'_>, database: u32) -> Result<Option<u64>> {
    let (from, to) = bounds(database, 0);
    let first = state.records.own_between(&from, &to).find(|(_, date)| date.is_some());
    first.map(|(name, _)| deadline_in(state, &name)).transpose()
}

/// Has the leader look at the range at this time of its clock, or not at all.
pub(super) fn wake_at(
    state: &mut State<'_>,
    range: u8,
    record: &mut RangeRecord,
    deadline_ms: Option<u64>,
) {
    let name = |wake: Wake| deadline_name(wake.at_ms, range.into(), b"");
    if let Some(old) = record.wake {
        state.records.delete(name(old));
    }
    let group_ms = state.scope().group_ms;
    let clock_ms = record.clock_ms(group_ms);
    record.wake = deadline_ms.map(|deadline_ms| {
        let at_ms = group_ms.saturating_add(deadline_ms.saturating_sub(clock_ms));
        Wake { deadline_ms, at_ms }
    });
    if let Some(new) = record.wake {
        state.records.put(name(new), Bytes::new());
    }
}

/// Deletes keys whose deadline has passed. No range has a wake-up before `from_ms` of the group's
/// time. Returns that moment for the next time.
pub(crate) fn delete_expired(
    state: &mut State<'_>,
    from_ms: u64,
) -> std::result::Result<u64, StoreFailure> {
    state.begin_scope();
    let deleted = wake_due(state, from_ms).and_then(|reached_ms| {
        events::tell_all(state, &events::Events::NONE, &[])?;
        finish(state).map(|()| reached_ms)
    });
    match deleted {
        Ok(reached_ms) => Ok(reached_ms),
        Err(Failure::Broken(failure)) => Err(failure),
        // Half of the work must not be logged: a mover would miss it.
        Err(Failure::Refused(_) | Failure::TooLarge) => {
            state.records.take_back(0);
            Ok(from_ms)
        }
    }
}

/// What one decision may still delete.
struct Allowance {
    keys: usize,
    bytes: usize,
}

impl Allowance {
    fn is_left(&self, state: &State<'_>) -> bool {
        self.keys > 0 && self.bytes > 0 && state.records.may_read(EXPIRY_RESERVE_BYTES)
    }
}

fn wake_due(state: &mut State<'_>, from_ms: u64) -> Result<u64> {
    let group_ms = state.scope().group_ms;
    let (from, to) = (deadline_name(from_ms, 0, b""), deadline_name(group_ms + 1, 0, b""));
    let due = state.records.scan(&from, &to).collect::<Result<Vec<_>>>()?;
    let mut allowance = Allowance { keys: EXPIRED_AT_ONCE, bytes: EXPIRED_BYTES };
    for (name, _) in due {
        let mut rest = name.slice(1..);
        let (at_ms, range) = (get_u64(&mut rest), get_u32(&mut rest).map(u8::try_from));
        let (Ok(at_ms), Ok(Ok(range))) = (at_ms, range) else {
            return Err(state.broken("the wake-up of a range"));
        };
        if !allowance.is_left(state) {
            return Ok(at_ms);
        }
        expire_in(state, range, &mut allowance)?;
    }
    Ok(group_ms)
}

fn expire_in(state: &mut State<'_>, range: u8, allowance: &mut Allowance) -> Result<()> {
    let mut record = state.range(range)?;
    let Some(wake) = record.wake else { return Err(state.broken("the wake-up of a range")) };
    state.enter(Reach::Range(range), &record)?;
    let database = state.database.number;
    let from = range_deadline_name(wake.deadline_ms, database, b"");
    let (to, mut due) = (range_deadline_name(state.time_ms + 1, database, b""), Vec::new());
    for pair in state.records.scan(&from, &to) {
        let (name, value) = pair?;
        allowance.keys -= 1;
        allowance.bytes = allowance.bytes.saturating_sub(name.len());
        due.push((name, value));
        if !allowance.is_left(state) {
            break;
        }
    }
    for (name, value) in due {
        if !state.records.may_read(EXPIRY_RESERVE_BYTES) {
            break;
        }
        let rest = name.slice(RANGE_DEADLINES_PREFIX + size_of::<u64>()..);
        expire_due(state, &rest, deadline_in(state, &name)?, &value)?;
        state.records.delete(name);
    }
    sizes::settle(state)?;
    let next = first(state, database, wake.deadline_ms)?;
    wake_at(state, range, &mut record, next);
    state.put_range(range, &record);
    Ok(())
}
