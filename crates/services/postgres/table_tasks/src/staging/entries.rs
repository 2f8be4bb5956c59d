//! Entries: cuts the keys that one group gets into log entries.
//!
//! An entry either stages keys or ingests rows of new storages, so it ends where the keys pass from
//! one kind of storage to the other. Deletions and reads in a new storage are left out: no other
//! transaction has written there.

use mutants::Threshold;
use sql_rows::limits::{INGESTED_ROWS, STAGED_BYTES, STAGED_KEYS};
use sql_rows::{Intent, SortedRows, SortedRowsBuilder, StagedKey, Timestamp};
use sql_transactions::spill::SpillError;
use sql_transactions::{KeyStream, NewStorages};
use std::iter::Peekable;

pub(super) struct Entries {
    keys: Peekable<KeyStream>,
    new_storages: NewStorages,
    last_read: Timestamp,
}

pub(super) struct Entry {
    pub(super) content: Content,
    pub(super) rows: usize,
}

pub(super) enum Content {
    Staged(Vec<StagedKey>),
    Ingested(SortedRows),
}

impl Entries {
    pub(super) fn new(keys: KeyStream, new_storages: NewStorages) -> Entries {
        Entries { keys: keys.peekable(), new_storages, last_read: Timestamp::default() }
    }

    /// The latest read of a key so far.
    pub(super) fn last_read(&self) -> Timestamp {
        self.last_read
    }

    pub(super) fn next(&mut self) -> Result<Option<Entry>, SpillError> {
        while let Some(first) = self.keys.peek() {
            let is_new = first.as_ref().is_ok_and(|first| self.new_storages.has(&first.key));
            if let Some(entry) = if is_new { self.ingested()? } else { Some(self.staged()?) } {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    fn staged(&mut self) -> Result<Entry, SpillError> {
        let (mut keys, mut bytes) = (Vec::new(), 0);
        while !Threshold::StagedKeys.is_reached(keys.len(), STAGED_KEYS)
            && let Some(key) = self.take(bytes, |new_storages, key| !new_storages.has(key))?
        {
            bytes += key.weight();
            keys.push(key);
        }
        Ok(Entry { rows: keys.len(), content: Content::Staged(keys) })
    }

    /// `None` if the next keys of new storages have no rows.
    fn ingested(&mut self) -> Result<Option<Entry>, SpillError> {
        let (mut builder, mut rows, mut bytes) = (SortedRowsBuilder::default(), 0, 0);
        while !Threshold::StagedKeys.is_reached(rows, INGESTED_ROWS)
            && let Some(key) = self.take(bytes, NewStorages::has)?
        {
            if let Intent::Put(value) = &key.intent {
                builder.push(&key.key, value);
                (rows, bytes) = (rows + 1, bytes + key.weight());
            }
        }
        if rows == 0 {
            return Ok(None);
        }
        let sorted = builder.finish().map_err(|error| SpillError::Failed(error.0.to_owned()))?;
        Ok(Some(Entry { rows, content: Content::Ingested(sorted) }))
    }

    /// The next key, if it is wanted and fits into an entry that has so many bytes.
    fn take(
        &mut self,
        bytes: usize,
        is_wanted: fn(&NewStorages, &[u8]) -> bool,
    ) -> Result<Option<StagedKey>, SpillError> {
        let fits = |next: &Result<StagedKey, SpillError>| match next {
            Ok(next) => {
                is_wanted(&self.new_storages, &next.key)
                    && (bytes == 0 || bytes + next.weight() <= STAGED_BYTES)
            }
            Err(_) => true,
        };
        let key = self.keys.next_if(fits).transpose()?;
        self.last_read = key.iter().filter_map(|key| key.since).fold(self.last_read, Ord::max);
        Ok(key)
    }
}
