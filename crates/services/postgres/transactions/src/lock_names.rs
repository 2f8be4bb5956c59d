//! Lock Names: what each kind of lock is called, in the table of a node and at the leader.
//!
//! | Lock                                 | Name                      | Scope          |
//! |--------------------------------------|---------------------------|----------------|
//! | a row, or a value of a unique index  | its key                   | its storage    |
//! | the keys of a row, which others cite | 3, the row's key, `y`     | its storage    |
//! | the gap behind an entry of an index  | 3, the entry's key, `g`   | its storage    |
//! | many rows or their keys (`row_set`)  | 3, the set, `s`           | its storage    |
//! | a table, for a migration             | 3, the table's number     |                |
//! | the right to write to a table        | 3, the table's number, `w`| the table      |
//! | the right to refer to its rows       | 3, the table's number, `r`| the table      |
//! | an advisory lock                     | 0, database, numbers      |                |
//!
//! Numbers have four bytes. Storage 3 holds sequences, under names of eight bytes. Only locks with
//! a scope are delegated (`delegations`).

use bytes::Bytes;

use crate::row_set::RowSet;

const ADVISORY: [u8; 4] = [0; 4];
const DERIVED: [u8; 4] = 3_u32.to_be_bytes();

/// What a lock protects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockName<'a> {
    /// The database, and each number behind a zero.
    Advisory(&'a [u8]),
    Row(&'a [u8]),
    KeysOf(&'a [u8]),
    GapBehind(&'a [u8]),
    Rows(RowSet<'a>),
    /// Below feature level 6, the leader tells the four modes of `select … for` apart with it.
    SecondOf(&'a [u8]),
    Table(u32),
    Writers(u32),
    Referrers(u32),
}

/// Locks that are delegated together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// Those of the rows or entries in a storage.
    Rows(u32),
    /// Those that the users of a table share.
    Table(u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockMode {
    /// No lock: the session only waits until no other one has an open change of the row. From
    /// feature level 7.
    WaitOnly,
    Shared,
    Exclusive,
    /// A row and its keys, both exclusively. A session waits for one without the other, since the
    /// holder of one may go on to take both.
    WithKeys,
}

/// A lock that a session asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WantedLock {
    pub key: Bytes,
    pub mode: LockMode,
}

impl<'a> LockName<'a> {
    /// Reads a name. Bytes that are no other name are the key of a row.
    #[must_use]
    pub fn of(key: &'a [u8]) -> LockName<'a> {
        if let Some(rest) = key.strip_prefix(&ADVISORY) {
            return LockName::Advisory(rest);
        }
        let number = |bytes: [&u8; 4]| u32::from_be_bytes(bytes.map(|byte| *byte));
        match key.strip_prefix(&DERIVED) {
            Some([a, b, c, d]) => LockName::Table(number([a, b, c, d])),
            Some([a, b, c, d, b'w']) => LockName::Writers(number([a, b, c, d])),
            Some([a, b, c, d, b'r']) => LockName::Referrers(number([a, b, c, d])),
            Some([row @ .., b'y']) => LockName::KeysOf(row),
            Some([entry @ .., b'g']) => LockName::GapBehind(entry),
            Some([row @ .., b'k']) => LockName::SecondOf(row),
            Some([set @ .., b's']) => {
                RowSet::decode(set).map_or(LockName::Row(key), LockName::Rows)
            }
            _ => LockName::Row(key),
        }
    }

    /// The name as bytes.
    #[must_use]
    pub fn key(self) -> Bytes {
        let derived = |middle: &[u8], end: &[u8]| [&DERIVED[..], middle, end].concat().into();
        match self {
            LockName::Advisory(rest) => [&ADVISORY[..], rest].concat().into(),
            LockName::Row(row) => Bytes::copy_from_slice(row),
            LockName::KeysOf(row) => derived(row, b"y"),
            LockName::GapBehind(entry) => derived(entry, b"g"),
            LockName::Rows(set) => derived(&set.encode(), b"s"),
            LockName::SecondOf(row) => derived(row, b"k"),
            LockName::Table(table) => derived(&table.to_be_bytes(), b""),
            LockName::Writers(table) => derived(&table.to_be_bytes(), b"w"),
            LockName::Referrers(table) => derived(&table.to_be_bytes(), b"r"),
        }
    }
}

impl Scope {
    /// `None`: only the leader gives this lock.
    #[must_use]
    pub fn of(key: &[u8]) -> Option<Scope> {
        match LockName::of(key) {
            LockName::Row(row)
            | LockName::KeysOf(row)
            | LockName::GapBehind(row)
            | LockName::Rows(RowSet { first: row, .. }) => {
                row.first_chunk().map(|storage| Scope::Rows(u32::from_be_bytes(*storage)))
            }
            LockName::Writers(table) | LockName::Referrers(table) => Some(Scope::Table(table)),
            LockName::Advisory(_) | LockName::SecondOf(_) | LockName::Table(_) => None,
        }
    }
}

impl LockMode {
    #[must_use]
    pub fn is_exclusive(self) -> bool {
        self >= LockMode::Exclusive
    }
}

impl WantedLock {
    /// The names that it takes.
    pub fn names(&self) -> impl Iterator<Item = Bytes> + use<> {
        let keys = (self.mode == LockMode::WithKeys).then(|| LockName::KeysOf(&self.key).key());
        std::iter::once(self.key.clone()).chain(keys)
    }
}

/// Whether this is an advisory lock: no row has its key. Only its guard protects who depends on it.
#[must_use]
pub fn is_advisory(key: &[u8]) -> bool {
    key.starts_with(&ADVISORY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_is_read_back_with_its_scope() {
        // The keys end as other names do. A gap can lie at the start of an index.
        let (row, index) = (&[0, 0, 0, 20, b'w'][..], &[0, 0, 0, 21][..]);
        let names = [
            (LockName::Advisory(b"postgres\0y"), None),
            (LockName::Row(row), Some(Scope::Rows(20))),
            (LockName::KeysOf(row), Some(Scope::Rows(20))),
            (LockName::GapBehind(index), Some(Scope::Rows(21))),
            (LockName::SecondOf(row), None),
            (LockName::Table(u32::from(b'y')), None),
            (LockName::Writers(20), Some(Scope::Table(20))),
            (LockName::Referrers(20), Some(Scope::Table(20))),
        ];
        for (name, scope) in names {
            let key = name.key();
            assert_eq!((LockName::of(&key), Scope::of(&key)), (name, scope));
        }
    }
}
