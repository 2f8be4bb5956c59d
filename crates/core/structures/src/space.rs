//! The spaces of a group's records (docs/internals/formats.md, State). The name of a record begins
//! with its space. The rest of a name, and the values, belong to who decides.

use store::DecodeError;

// Lengths of the parts of names.
pub(crate) const DATABASE: usize = size_of::<u32>();
pub(crate) const STRUCTURE: usize = size_of::<u64>();
const DEADLINE: usize = size_of::<u64>();

/// A kind of record. Spaces 1 and 5 belong to the common part of the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Space {
    /// Database (u32), key → type, deadline, and a string's value.
    Keys = 2,
    /// Database (u32), structure (u64), element → its value.
    Elements = 3,
    /// Database (u32), structure (u64), then the order of its elements.
    Order = 4,
    /// Deadline in milliseconds of the group's time (u64), database and key → nothing.
    Deadlines = 6,
    /// A deleted database, or database and structure → nothing. Their records are removed in the
    /// background, and then this one.
    Deleted = 7,
    /// Counters of the whole group.
    Counters = 8,
}

impl Space {
    const ALL: [Space; 6] = [
        Space::Keys,
        Space::Elements,
        Space::Order,
        Space::Deadlines,
        Space::Deleted,
        Space::Counters,
    ];

    /// The space of a record.
    pub(crate) fn of(name: &[u8]) -> Result<Space, DecodeError> {
        let first = name.first().ok_or(DecodeError("a record has no name"))?;
        let space = Space::ALL.iter().find(|space| **space as u8 == *first);
        let space = space.ok_or(DecodeError("a space is unknown"))?;
        let length = name.len() - 1;
        let is_right = match space {
            Space::Keys => length >= DATABASE,
            Space::Elements | Space::Order => length >= DATABASE + STRUCTURE,
            Space::Deadlines => length >= DEADLINE + DATABASE,
            Space::Deleted => length == DATABASE || length == DATABASE + STRUCTURE,
            Space::Counters => true,
        };
        if is_right { Ok(*space) } else { Err(DecodeError("the name of a record is too short")) }
    }
}

/// The spaces with records of a deleted database, or of a deleted structure. `of` is its name in
/// [`Space::Deleted`].
pub(crate) fn with_records(of: &[u8]) -> &'static [Space] {
    match of.len() {
        DATABASE => &[Space::Keys, Space::Elements, Space::Order],
        _ => &[Space::Elements, Space::Order],
    }
}
