//! The engine keys of a group of rows (docs/internals/formats.md, State).

use crate::limits::STORAGE_BYTES;
use crate::piece::is_piece;
use crate::{Span, Timestamp};
use bytes::{BufMut, Bytes, BytesMut};
use std::ops::Bound;
use store::{Bounds, Layout, PREFIX_LENGTH};

/// Row key → its newest version. A deleted row stays until it is set aside or collected.
pub(crate) const NOW: u8 = 2;
/// Row key (escaped), inverted timestamp → a version that was replaced.
pub(crate) const PAST: u8 = 3;
/// Timestamp, part → the rows that were changed.
pub(crate) const CHANGES: u8 = 4;
/// Storage → number and size of its rows.
pub(crate) const COUNTS: u8 = 6;
/// Transaction, part → writes that wait for their commit.
pub(crate) const PARTS: u8 = 7;
/// Transaction, list → a prepared part (list 0), and its writes.
pub(crate) const HELD: u8 = 8;
/// Row key → the prepared transaction that will write the row.
pub(crate) const HELD_ROWS: u8 = 9;
/// Transaction → how it was decided.
pub(crate) const DECISIONS: u8 = 10;
/// Start of a shard → its end, and where it is.
pub(crate) const SHARDS: u8 = 11;
/// Transaction → the rows that it has reserved.
pub(crate) const RESERVATIONS: u8 = 12;
/// Transaction → the head of its stage.
pub(crate) const STAGES: u8 = 13;
/// Transaction, lane, last key → a block of staged keys.
pub(crate) const STAGED: u8 = 14;
/// Member → the oldest snapshot that it uses.
pub(crate) const HOLDS: u8 = 15;
/// As [`NOW`], for pieces.
pub(crate) const PIECES: u8 = 16;
/// As [`NOW`], for deletions that were set aside (`garbage::aside`).
pub(crate) const ASIDE: u8 = 17;
/// Wall time → the group's clock and its greatest stamp before then.
pub(crate) const TIME_MARKS: u8 = 18;

/// The spaces that hold versions of rows, ascending.
const VERSION_SPACES: [u8; 4] = [NOW, PAST, PIECES, ASIDE];

/// Length of a transaction's number in a key.
pub(crate) const TRANSACTION_BYTES: usize = 16;

const ESCAPED: u8 = 0xff;

/// The space with the newest version of a row or piece.
pub(crate) fn space_of(key: &[u8]) -> u8 {
    if is_piece(key) { PIECES } else { NOW }
}

/// Where that version lies. Not for the bounds of a span, which may end as a piece's key does.
pub(crate) fn now(layout: Layout, key: &[u8]) -> Bytes {
    layout.key(space_of(key), key)
}

/// Where that version lies if it is a deletion that was set aside.
pub(crate) fn aside(layout: Layout, key: &[u8]) -> Bytes {
    layout.key(ASIDE, key)
}

/// Versions of a row are neighbours, the newest first. Zero bytes are escaped, so that a key that
/// begins with another one is not mistaken for a version of it.
pub(crate) fn past(layout: Layout, key: &[u8], at: Timestamp) -> Bytes {
    let mut out = layout.prefix(PAST, 2 * key.len() + 10);
    put_escaped(&mut out, key);
    out.put_u64(!at.0);
    out.freeze()
}

/// The versions of a row at `at` and before.
pub(crate) fn past_until(layout: Layout, key: &[u8], at: Timestamp) -> Bounds {
    let last = past(layout, key, Timestamp(0));
    (Bound::Included(past(layout, key, at)), Bound::Included(last))
}

fn put_escaped(out: &mut BytesMut, key: &[u8]) {
    put_beginning(out, key);
    out.put_slice(&[0, 0]);
}

fn put_beginning(out: &mut BytesMut, key: &[u8]) {
    for &byte in key {
        out.put_u8(byte);
        if byte == 0 {
            out.put_u8(ESCAPED);
        }
    }
}

/// All versions of a storage's rows, in each of [`VERSION_SPACES`].
pub(crate) fn of_storage(layout: Layout, storage: &[u8; STORAGE_BYTES]) -> [Bounds; 4] {
    VERSION_SPACES.map(|space| {
        let mut first = layout.prefix(space, 2 * STORAGE_BYTES);
        match space {
            PAST => put_beginning(&mut first, storage),
            _ => first.put_slice(storage),
        }
        // The prefix of the space holds a byte below 255.
        let Span { start, end } = Span::prefix(&first);
        (Bound::Included(start), Bound::Excluded(end))
    })
}

/// The row of a key in [`PAST`].
pub(crate) fn row_of_past(key: &[u8]) -> Bytes {
    let mut escaped = key[PREFIX_LENGTH..key.len() - 10].iter();
    let mut row = Vec::new();
    while let Some(byte) = escaped.next() {
        row.push(*byte);
        if *byte == 0 {
            escaped.next();
        }
    }
    row.into()
}

/// The same for the rows of a span.
pub(crate) fn of_span(layout: Layout, span: &Span) -> [Bounds; 4] {
    VERSION_SPACES.map(|space| in_space(layout, space, span))
}

/// One of these four.
pub(crate) fn in_space(layout: Layout, space: u8, span: &Span) -> Bounds {
    let bound = |key: &[u8]| match space {
        PAST => {
            let mut out = layout.prefix(space, 2 * key.len());
            put_beginning(&mut out, key);
            out.freeze()
        }
        _ => layout.key(space, key),
    };
    (Bound::Included(bound(&span.start)), Bound::Excluded(bound(&span.end)))
}

pub(crate) fn changes(layout: Layout, at: Timestamp, part: u32) -> Bytes {
    let mut out = layout.prefix(CHANGES, 12);
    out.put_u64(at.0);
    out.put_u32(part);
    out.freeze()
}

/// All changes after `since`.
pub(crate) fn changes_after(layout: Layout, since: Timestamp) -> Bounds {
    let first = changes(layout, Timestamp(since.0.saturating_add(1)), 0);
    (Bound::Included(first), Bound::Excluded(layout.after(CHANGES)))
}

/// The timestamp in a key of [`CHANGES`].
pub(crate) fn changed_at(key: &[u8]) -> Option<Timestamp> {
    let number = key.get(PREFIX_LENGTH..PREFIX_LENGTH + 8)?;
    Some(Timestamp(u64::from_be_bytes(number.try_into().ok()?)))
}

pub(crate) fn counts(layout: Layout, storage: [u8; STORAGE_BYTES]) -> Bytes {
    layout.key(COUNTS, &storage)
}

pub(crate) fn part(layout: Layout, transaction: u128, number: u32) -> Bytes {
    let mut out = layout.prefix(PARTS, 20);
    out.put_u128(transaction);
    out.put_u32(number);
    out.freeze()
}

pub(crate) fn held(layout: Layout, transaction: u128, list: u32) -> Bytes {
    let mut out = layout.prefix(HELD, 20);
    out.put_u128(transaction);
    out.put_u32(list);
    out.freeze()
}

/// Whether this key of [`HELD`] has the prepared part itself.
pub(crate) fn is_first_list(key: &[u8]) -> bool {
    key.ends_with(&0_u32.to_be_bytes())
}

pub(crate) fn held_row(layout: Layout, key: &[u8]) -> Bytes {
    layout.key(HELD_ROWS, key)
}

pub(crate) fn decision(layout: Layout, transaction: u128) -> Bytes {
    layout.key(DECISIONS, &transaction.to_be_bytes())
}

pub(crate) fn shard(layout: Layout, start: &[u8]) -> Bytes {
    layout.key(SHARDS, start)
}

pub(crate) fn reservation(layout: Layout, transaction: u128) -> Bytes {
    layout.key(RESERVATIONS, &transaction.to_be_bytes())
}

pub(crate) fn stage(layout: Layout, transaction: u128) -> Bytes {
    layout.key(STAGES, &transaction.to_be_bytes())
}

pub(crate) fn staged(layout: Layout, transaction: u128, lane: u8, key: &[u8]) -> Bytes {
    let mut out = layout.prefix(STAGED, TRANSACTION_BYTES + 1 + key.len());
    out.put_u128(transaction);
    out.put_u8(lane);
    out.put_slice(key);
    out.freeze()
}

/// All lists of changes of one timestamp.
pub(crate) fn changes_at(layout: Layout, at: Timestamp) -> Bounds {
    (Bound::Included(changes(layout, at, 0)), Bound::Included(changes(layout, at, u32::MAX)))
}

/// The part in a key of [`CHANGES`].
pub(crate) fn part_of_changes(key: &[u8]) -> Option<u32> {
    let number = key.get(PREFIX_LENGTH + 8..PREFIX_LENGTH + 12)?;
    Some(u32::from_be_bytes(number.try_into().ok()?))
}
