//! Recount: the simple and slow way to find the bytes of a database. Tests and the simulator check
//! the running counts against it.

use super::sizes::{Owner, key_bytes};
use super::usage::{Layout, databases};
use crate::value::{Counting, KeyRecord, key_in};
use store::{StoreFailure, after_prefix};
use structures::{Reader, Space};

/// A database or range whose count is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Miscount {
    pub index: u8,
    pub counted_bytes: u64,
    pub stored_bytes: u64,
}

/// Reads all records of the databases that are fully counted.
///
/// # Errors
/// If the state cannot be read.
pub fn find_miscount(reader: &Reader, layout: Layout) -> Result<Option<Miscount>, StoreFailure> {
    for (index, database) in databases(reader, layout)? {
        if database.counting == Counting::Done {
            let stored_bytes = recount(reader, database.number)?;
            if stored_bytes != database.bytes {
                return Ok(Some(Miscount { index, counted_bytes: database.bytes, stored_bytes }));
            }
        }
    }
    Ok(None)
}

fn recount(reader: &Reader, database: u32) -> Result<u64, StoreFailure> {
    let mut bytes = 0;
    for space in [Space::Keys, Space::Elements, Space::Order] {
        let prefix = [&[space as u8][..], &database.to_be_bytes()].concat();
        for pair in reader.scan(&prefix, &after_prefix(&prefix)) {
            let (name, value) = pair?;
            if space == Space::Keys {
                let found = key_in(&name).zip(KeyRecord::decode(value).ok());
                let ((_, key), record) = found.ok_or_else(|| reader.corrupt("a key"))?;
                bytes += key_bytes(&key, &record.value);
            } else if let Some(owner) = Owner::of(&name)
                && reader.get(&owner.prefix(Space::Deleted))?.is_none()
            {
                bytes += (name.len() + value.len()) as u64;
            }
        }
    }
    Ok(bytes)
}
