//! Answers the remote reads of another member from a view of this member's state.
//!
//! Invariant: an answer holds records of the view's group only, and fits into a frame. Not here:
//! which views are open (`node`).

use crate::fetched_ranges::{bounds, key_of};
use crate::limits::{ANSWER_BYTES, FIRST_PAIRS, PAIRS_MAX, SHORT_ANSWER_BYTES};
use crate::{Found, FoundRange, Read};
use bytes::Bytes;
use std::ops::Bound;
use store::{Bounds, EngineError, KEY_BYTES_MAX, Pair, StateView, Wanted, as_slices};

/// The answer to a read of a view, or to the request that has opened it.
///
/// # Errors
/// The engine fails, or the request is none for this view.
pub fn answer_read(view: &StateView, read: Read) -> Result<Found, EngineError> {
    let first = || view.first_records().map_err(|error| EngineError(error.to_string()));
    let mut room = Room { left: SHORT_ANSWER_BYTES, is_unused: true };
    let found = match read {
        Read::Open { .. } => return Ok(Found::Pairs { pairs: first()?, has_more: false }),
        Read::Get { key } => get(view, key, &mut room)?,
        Read::Scan { from, to, is_back, pairs_max } => {
            scan(view, &(from, to), is_back, pairs_max, &mut room)?
        }
        Read::Batch { open, wanted } => {
            return batch(view, if open.is_some() { first()? } else { Vec::new() }, &wanted);
        }
        Read::Close | Read::Call { .. } | Read::Ask { .. } => None,
    };
    let FoundRange { pairs, has_more } = found.ok_or(EngineError("it is no read".to_owned()))?;
    Ok(Found::Pairs { pairs, has_more })
}

/// What is left of an answer's bytes.
struct Room {
    left: usize,
    is_unused: bool,
}

impl Room {
    /// A long value may fill an answer alone.
    fn take(&mut self, (key, value): &Pair) -> bool {
        let bytes = key.len() + value.len() + 8;
        let fits = std::mem::take(&mut self.is_unused) || bytes <= self.left;
        self.left = self.left.saturating_sub(bytes);
        fits
    }
}

fn batch(view: &StateView, first: Vec<Pair>, wanted: &[Wanted]) -> Result<Found, EngineError> {
    let is_short = matches!(wanted, [Wanted::Range { pairs_max: ..=FIRST_PAIRS, .. }]);
    let left = if is_short { SHORT_ANSWER_BYTES } else { ANSWER_BYTES };
    let (mut room, mut ranges) = (Room { left, is_unused: first.is_empty() }, Vec::new());
    let key = |name| key_of(view.layout(), name);
    for one in wanted {
        let found = match one {
            Wanted::Record(name) => get(view, key(name), &mut room)?,
            Wanted::Range { from, to, is_back, pairs_max } => match bounds(key(from), key(to)) {
                Some(bounds) => scan(view, &bounds, *is_back, *pairs_max, &mut room)?,
                None => Some(FoundRange { pairs: Vec::new(), has_more: false }),
            },
        };
        let Some(found) = found else { break };
        ranges.push(found);
    }
    Ok(Found::Batch { first, ranges })
}

fn is_of_group(view: &StateView, key: &[u8]) -> bool {
    key.starts_with(&view.layout().group.0.to_be_bytes())
}

fn foreign() -> EngineError {
    EngineError("the key belongs to another group, or is too long".to_owned())
}

/// `None` if there is no room for the record.
fn get(view: &StateView, key: Bytes, room: &mut Room) -> Result<Option<FoundRange>, EngineError> {
    if !is_of_group(view, &key) {
        return Err(foreign());
    }
    let value = if key.len() > KEY_BYTES_MAX { None } else { view.snapshot().get(&key)? };
    let pairs: Vec<Pair> = value.map(|value| (key, value)).into_iter().collect();
    Ok(pairs.iter().all(|pair| room.take(pair)).then_some(FoundRange { pairs, has_more: false }))
}

/// `None` if there is no room for the first record.
fn scan(
    view: &StateView,
    bounds: &Bounds,
    is_back: bool,
    pairs_max: u32,
    room: &mut Room,
) -> Result<Option<FoundRange>, EngineError> {
    let (from, to) = as_slices(bounds);
    let key = |bound| match bound {
        Bound::Included(key) | Bound::Excluded(key) => key,
        Bound::Unbounded => &[][..],
    };
    // A scan may go on to the first key after the group, but not begin there.
    let is_own = is_of_group(view, key(from)) && (!is_back || is_of_group(view, key(to)));
    if !is_own || key(from).len().max(key(to).len()) > KEY_BYTES_MAX {
        return Err(foreign());
    }
    let snapshot = view.snapshot();
    let found = if is_back { snapshot.scan_back(from, to) } else { snapshot.scan(from, to) };
    let mut pairs = Vec::new();
    for pair in found {
        let pair = pair?;
        if !is_of_group(view, &pair.0) {
            break;
        }
        if !room.take(&pair) {
            return Ok((!pairs.is_empty()).then_some(FoundRange { pairs, has_more: true }));
        }
        pairs.push(pair);
        if pairs.len() >= (pairs_max as usize).clamp(1, PAIRS_MAX) {
            return Ok(Some(FoundRange { pairs, has_more: true }));
        }
    }
    Ok(Some(FoundRange { pairs, has_more: false }))
}
