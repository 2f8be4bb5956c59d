//! Pieces: keys that belong to a row, and that scans of rows pass at no cost.
//!
//! A piece's key extends its row's key, so every span of whole rows holds their pieces, and they
//! move together. The engine keeps them in a space of their own (`key_layout`). Otherwise they are
//! written, staged, versioned and collected as rows are.
//!
//! Invariant: a commit that writes a piece of a value writes its row too. So the conflict check
//! ignores these. Lock marks are pieces with a check of their own (`lock_mark`).
//!
//! Not here: what pieces hold (`sql_transactions`, large values).

use crate::limits::{FIXED_STORAGES, STORAGE_BYTES};
use crate::lock_mark::{MARK_KEY_BYTES, is_lock_mark};
use bytes::Bytes;

/// Follows the row's key. It sorts before the mark with which a split by size ends a range.
const SEPARATOR: [u8; 2] = [0, 0];
/// Ends the key of a piece. No other key ends so: an encoded column ends in a terminator, or has a
/// mark within its last 16 bytes, or is an interval, whose first byte is 0x7f or 0x80.
const SUFFIX: &[u8; 16] = b"piece of a value";

/// Tells the pieces of one row apart.
pub type PieceName = [u8; 26];

/// How much longer than its row's key that of a piece is.
pub const PIECE_KEY_BYTES: usize = SEPARATOR.len() + size_of::<PieceName>() + SUFFIX.len();

/// The key of a piece of the row with this key.
#[must_use]
pub fn piece_key(row: &[u8], name: &PieceName) -> Bytes {
    [row, &SEPARATOR, name, SUFFIX].concat().into()
}

/// Whether this is the key of a piece of a value, or of a lock mark.
#[inline]
#[must_use]
pub fn is_piece(key: &[u8]) -> bool {
    is_of_value(key) || is_lock_mark(key)
}

#[inline]
fn is_of_value(key: &[u8]) -> bool {
    key.last_chunk() == Some(SUFFIX)
        && key.len() >= STORAGE_BYTES + PIECE_KEY_BYTES
        && key[..] >= FIXED_STORAGES.to_be_bytes()[..]
}

/// The key of the row that a piece belongs to. `None` for the key of a row.
#[must_use]
pub fn row_of_piece(key: &[u8]) -> Option<&[u8]> {
    let added = if is_lock_mark(key) { MARK_KEY_BYTES } else { PIECE_KEY_BYTES };
    is_piece(key).then(|| &key[..key.len() - added])
}
