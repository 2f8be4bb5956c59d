//! WATCH: whether a key has changed since a member has looked at it.
//!
//! A key that exists has the number of its last change. One that does not exist at either moment
//! may have come and gone, which only the recent deletions tell. If these do not reach back far
//! enough, the transaction does not run.

use crate::failure::Result;
use crate::limits::{ABSENT_STAMPS_FEATURE_LEVEL, SWAPS_FEATURE_LEVEL};
use crate::program::{Ending, Watched};
use crate::state::State;
use crate::value::key_name;
use structures::Deletions;

/// With the number of its database, the stamp of a key that does not exist. Below the feature level
/// of these, it is 0.
const ABSENT: u64 = (u32::MAX as u64) << 32;

/// When a key of the chosen database was changed last, and in which database it lies.
pub(crate) fn stamp_of(state: &State<'_>, key: &[u8]) -> Result<u64> {
    let (level, database) = (state.records.reader.feature_level(), state.database.number);
    Ok(match state.find(key)? {
        Some(record) if level >= SWAPS_FEATURE_LEVEL => record.stamp ^ u64::from(database) << 40,
        Some(record) => record.stamp,
        None if level >= ABSENT_STAMPS_FEATURE_LEVEL => ABSENT | u64::from(database),
        None => 0,
    })
}

fn is_absent(stamp: u64) -> bool {
    stamp == 0 || stamp & ABSENT == ABSENT
}

/// How a program ends that must not run because of this key. `None` if the key is unchanged.
pub(crate) fn objection(
    state: &mut State<'_>,
    watched: &Watched,
    deletions: &Deletions,
) -> Result<Option<Ending>> {
    let Watched { database, key, stamp, seen } = watched;
    state.select(*database)?;
    let found = stamp_of(state, key)?;
    if !is_absent(found) || !is_absent(*stamp) {
        return Ok((found != *stamp).then_some(Ending::Changed));
    }
    if !deletions.knows_since(*seen) {
        return Ok(Some(Ending::Unsure));
    }
    let mut has_changed = deletions.has(&key_name(state.database.number, key), *seen);
    if *stamp == 0 {
        has_changed |= deletions.has_flushed_write(*seen);
    } else if found != *stamp {
        // The database was emptied or exchanged, and the key may have been in the old one.
        let old = key_name(*stamp as u32, key);
        has_changed |= deletions.has_flushed_write(*seen)
            || deletions.has(&old, *seen)
            || state.records.get(&old)?.is_some();
    }
    Ok(has_changed.then_some(Ending::Changed))
}
