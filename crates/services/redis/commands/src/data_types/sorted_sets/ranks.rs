//! Ranks in the order of a sorted set: by its counts if it has them, and then by a walk from the
//! nearer end of what is left.

use crate::data_types::sorted_sets::edit::has_counts;
use crate::failure::Result;
use crate::records::counts::{Counts, Span};
use crate::records::tombstones;
use crate::state::State;
use crate::value::Structure;
use bytes::Bytes;
use store::after_prefix;
use structures::{Space, frame};

/// The names of the order, from where it begins up to where it has ended.
pub(super) fn whole_order(state: &State<'_>, set: &Structure) -> (Bytes, Bytes) {
    let from = state.within(Space::Order, set).freeze();
    let to = if has_counts(set) { Counts::of(state, set).end() } else { after_prefix(&from) };
    (from, to)
}

/// How many members have names of the order from one up to another.
pub(super) fn count_between(
    state: &State<'_>,
    set: &Structure,
    from: &[u8],
    to: &[u8],
) -> Result<u64> {
    if from >= to {
        return Ok(0);
    }
    if has_counts(set) {
        return Ok(before(state, set, to)?.saturating_sub(before(state, set, from)?));
    }
    let (first, end) = whole_order(state, set);
    let all = Span { from: first, to: end, count: set.length };
    frame::traversal(|| count_within(state, set, &all, from, to))
}

/// How many members come before a name of the order.
pub(super) fn before(state: &State<'_>, set: &Structure, name: &[u8]) -> Result<u64> {
    let (from, to) = whole_order(state, set);
    if *name <= from || *name >= to {
        return Ok(if *name <= from { 0 } else { set.length });
    }
    let (span, before) = match has_counts(set) {
        true => Counts::of(state, set).around_name(state, name)?,
        false => (Span { from, to, count: set.length }, 0),
    };
    Ok(before + frame::traversal(|| count_within(state, set, &span, &span.from, name))?)
}

/// Counts the members between two names or the span's others, whichever are fewer.
fn count_within(
    state: &State<'_>,
    set: &Structure,
    span: &Span,
    from: &[u8],
    to: &[u8],
) -> Result<u64> {
    /// To open the scans of the others takes as long as to read so many records.
    const HEAD_START: u64 = 32;
    let (mut outside, mut inside) = (None, 0_u64);
    if from >= to {
        return Ok(0);
    }
    for pair in tombstones::scan(state, set, from, to) {
        pair?;
        inside += 1;
        let Some(others) = inside.checked_sub(HEAD_START) else { continue };
        let open = || {
            tombstones::scan(state, set, &span.from, from)
                .chain(tombstones::scan(state, set, to, &span.to))
        };
        if outside.get_or_insert_with(open).next().transpose()?.is_none() {
            return Ok(span.count.saturating_sub(others));
        }
    }
    Ok(inside)
}

/// The name of the member with this rank. `None` if the set has no such rank.
pub(super) fn name_at(state: &State<'_>, set: &Structure, rank: u64) -> Result<Option<Bytes>> {
    if rank >= set.length {
        return Ok(None);
    }
    let (from, to) = whole_order(state, set);
    let (span, before) = match has_counts(set) {
        true => Counts::of(state, set).around_rank(state, rank)?,
        false => (Span { from, to, count: set.length }, 0),
    };
    Ok(Some(span.record_at(state, set, rank - before)?.0))
}
