//! Shard Count: number and size of a shard's rows, counted while they are copied.
//!
//! Transactions wait from the departure of the rows to their arrival. So nothing may be counted
//! then but the last changes.

use crate::commit::Timestamp;
use crate::reader::Reader;
use crate::row_counts::{RowCount, RowCounts};
use crate::shards::shard_command::{MovedRow, StorageCount};
use bytes::Bytes;
use store::StoreFailure;

/// Counts the rows as they were at one timestamp. It cannot be earlier than the horizon.
#[derive(Debug, Default)]
pub struct ShardCount(RowCounts);

impl ShardCount {
    /// Adds a row that was copied.
    pub fn add(&mut self, row: &MovedRow, at: Timestamp) {
        let seen = row.versions.iter().rev().find(|version| version.at <= at);
        let value = seen.and_then(|version| version.value.as_ref());
        self.0.change(&row.key, None, value.map(Bytes::len));
    }

    /// Follows a row that was counted as of one timestamp to a later one.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn follow(
        &mut self,
        reader: &Reader,
        key: &Bytes,
        [before, after]: [Timestamp; 2],
    ) -> Result<(), StoreFailure> {
        let [before, after] = [reader.size_at(key, before)?, reader.size_at(key, after)?];
        self.0.change(key, before, after);
        Ok(())
    }

    /// The storages that have some of the rows.
    #[must_use]
    pub fn storages(&self) -> Vec<StorageCount> {
        self.0.iter().filter(|(_, count)| *count != RowCount::default()).collect()
    }
}
