//! The parts of a value, whatever its encoding. Times are milliseconds since 1970.

use std::fmt;

pub type Text = Vec<u8>;

/// The items of one value have one type. A stream has its entries in order, then its marks, then
/// each group with its consumers, and behind each consumer its pending entries.
#[derive(Debug, Clone, PartialEq)]
pub enum Item {
    String(Text),
    /// Of a list, from left to right.
    Element(Text),
    /// Of a set.
    Member(Text),
    /// Of a hash.
    Field {
        name: Text,
        value: Text,
        expires_ms: Option<i64>,
    },
    /// Of a sorted set. The score is never NaN.
    Scored {
        member: Text,
        score: f64,
    },
    /// Of a stream, with its fields and values in turn.
    Entry {
        id: Id,
        pairs: Vec<Text>,
    },
    Marks(StreamMarks),
    /// `read` counts the entries up to `last`, if that is known.
    Group {
        name: Text,
        last: Id,
        read: Option<u64>,
    },
    /// Entries that XNACK has released belong to a consumer with an empty name.
    Consumer {
        name: Text,
        seen_ms: i64,
        active_ms: Option<i64>,
    },
    /// The stream may no longer have this entry.
    Pending {
        id: Id,
        delivered_ms: i64,
        deliveries: u64,
    },
    /// Names bookkeeping that has no item. The data is complete without it.
    Omitted(&'static str),
    /// Says why the value has no items, or only its first ones. It is the last item.
    Unsupported(String),
}

/// Of an entry of a stream.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Id {
    pub ms: u64,
    pub sequence: u64,
}

/// What a stream remembers beside its entries. `length <= added <= i64::MAX` and
/// `deleted <= last`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StreamMarks {
    pub length: u64,
    /// No entry lies behind it.
    pub last: Id,
    /// The greatest id that XDEL has removed.
    pub deleted: Id,
    pub added: u64,
}

impl Item {
    /// The bytes of its texts.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Item::String(text) | Item::Element(text) | Item::Member(text) => text.len(),
            Item::Field { name, value, .. } => name.len() + value.len(),
            Item::Scored { member, .. } => member.len(),
            Item::Entry { pairs, .. } => pairs.iter().map(Vec::len).sum(),
            Item::Group { name, .. } | Item::Consumer { name, .. } => name.len(),
            Item::Marks(_) | Item::Pending { .. } | Item::Omitted(_) | Item::Unsupported(_) => 0,
        }
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.ms, self.sequence)
    }
}
