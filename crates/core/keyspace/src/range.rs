//! Reads of the keyspace: sets of keys, sorting and filters (from etcd's `RangeRequest`).

use crate::limits::KEY_BYTES_MAX;
use bytes::{BufMut, Bytes, BytesMut};

/// Revision of a keyspace. An empty one has revision 1, and every transaction with a change adds 1.
pub type Revision = i64;

/// A set of keys in byte order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyRange {
    Key(Bytes),
    /// `start <= key < end`. Empty if `end <= start`.
    Span {
        /// First key.
        start: Bytes,
        /// First key that is not included.
        end: Bytes,
    },
    /// `start <= key`.
    From(Bytes),
}

impl KeyRange {
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            KeyRange::Key(only) => only == key,
            KeyRange::Span { start, end } => &start[..] <= key && key < &end[..],
            KeyRange::From(start) => &start[..] <= key,
        }
    }

    /// The `range_end` in etcd's notation: empty for a single key, a zero byte for no end.
    #[must_use]
    pub fn range_end(&self) -> &[u8] {
        match self {
            KeyRange::Key(_) => &[],
            KeyRange::Span { end, .. } => end,
            KeyRange::From(_) => &[0],
        }
    }

    /// Whether the bounds are short enough to be stored as keys.
    pub(crate) fn is_storable(&self) -> bool {
        self.start().len().max(self.range_end().len()) <= KEY_BYTES_MAX
    }

    /// The part of the set after `key`.
    pub(crate) fn behind(&self, key: &[u8]) -> KeyRange {
        // The smallest key after `key`.
        let mut start = BytesMut::with_capacity(key.len() + 1);
        start.put_slice(key);
        start.put_u8(0);
        let start = start.freeze();
        match self {
            KeyRange::Key(only) => KeyRange::Span { start, end: only.clone() },
            KeyRange::Span { end, .. } => KeyRange::Span { start, end: end.clone() },
            KeyRange::From(_) => KeyRange::From(start),
        }
    }

    /// A copy of the set that does not keep a larger buffer in memory.
    pub(crate) fn detached(&self) -> KeyRange {
        let alone = |key: &Bytes| Bytes::copy_from_slice(key);
        match self {
            KeyRange::Key(key) => KeyRange::Key(alone(key)),
            KeyRange::Span { start, end } => {
                KeyRange::Span { start: alone(start), end: alone(end) }
            }
            KeyRange::From(start) => KeyRange::From(alone(start)),
        }
    }

    /// The smallest key that may be in the set.
    #[must_use]
    pub fn start(&self) -> &Bytes {
        match self {
            KeyRange::Key(start) | KeyRange::Span { start, .. } | KeyRange::From(start) => start,
        }
    }
}

/// A version of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyValue {
    pub key: Bytes,
    pub value: Bytes,
    /// Revision of the put that created the key, after its last deletion.
    pub create_revision: Revision,
    /// Revision of the put of this version.
    pub mod_revision: Revision,
    /// Number of puts since the key was created. 0 if the key is deleted.
    pub version: i64,
    /// The attached lease, or 0.
    pub lease: i64,
}

/// The field to sort by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SortTarget {
    #[default]
    Key,
    Version,
    Create,
    Mod,
    Value,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SortOrder {
    /// No explicit order. As in etcd, the result is ascending for every target.
    #[default]
    None,
    Ascend,
    Descend,
}

/// The part of each version to return.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Projection {
    #[default]
    Full,
    /// Pairs without values.
    KeysOnly,
    /// No pairs, only their number.
    CountOnly,
}

/// A read of a range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    pub keys: KeyRange,
    /// The revision to read at. 0 or less: the current one.
    pub revision: Revision,
    /// Most pairs to return. 0: all.
    pub limit: i64,
    /// The field to sort by. The limit applies after sorting. `count` ignores filters and limit.
    pub sort_target: SortTarget,
    pub sort_order: SortOrder,
    pub projection: Projection,
    /// Filters by revision, here and in the next three fields. 0: no filter.
    pub min_mod_revision: Revision,
    pub max_mod_revision: Revision,
    pub min_create_revision: Revision,
    pub max_create_revision: Revision,
}

impl Range {
    /// A read of all `keys` at the current revision.
    #[must_use]
    pub fn of(keys: KeyRange) -> Range {
        Range {
            keys,
            revision: 0,
            limit: 0,
            sort_target: SortTarget::default(),
            sort_order: SortOrder::default(),
            projection: Projection::default(),
            min_mod_revision: 0,
            max_mod_revision: 0,
            min_create_revision: 0,
            max_create_revision: 0,
        }
    }
}
