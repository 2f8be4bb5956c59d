//! Key Reader: the applied state of a group, for any number of reads.
//!
//! Every call begins with the record of its database. The state never changes, so each of those
//! records is read once. Not here: whether the state is new enough for a client (the face).

use crate::limits::DATABASES;
use crate::records::{Pairs, Source};
use bytes::Bytes;
use std::sync::OnceLock;
use store::{EngineError, StoreFailure};
use structures::{Reader, Space};

/// It holds a snapshot of the engine, so drop it soon.
pub struct KeyReader {
    /// Uses no fuel.
    reader: Reader,
    databases: [OnceLock<Option<Bytes>>; DATABASES as usize],
}

impl KeyReader {
    #[must_use]
    pub fn new(reader: &Reader) -> KeyReader {
        KeyReader { reader: reader.beneath_changes(), databases: Default::default() }
    }

    /// The state that it reads.
    #[must_use]
    pub fn state(&self) -> &Reader {
        &self.reader
    }
}

impl Source for KeyReader {
    fn get(&self, name: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let database = match *name {
            [space, index] if space == Space::Counters as u8 => {
                self.databases.get(usize::from(index))
            }
            _ => None,
        };
        let Some(database) = database else { return self.reader.get(name) };
        if let Some(known) = database.get() {
            return Ok(known.clone());
        }
        let found = self.reader.get(name)?;
        Ok(database.get_or_init(|| found).clone())
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        self.reader.scan(from, to)
    }

    fn scan_back(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        self.reader.scan_back(from, to)
    }

    fn feature_level(&self) -> u32 {
        self.reader.feature_level()
    }

    fn corrupt(&self, record: &'static str) -> StoreFailure {
        self.reader.corrupt(record)
    }
}
