//! Numbers for what a schema change creates: relations, indexes, types and storages.
//!
//! A session takes some of its database's numbers in a transaction of its own, like the numbers of
//! a sequence. So schema changes do not refuse each other. Not here: the blocks of numbers that
//! each database has (`catalog::number_blocks`).

use std::ops::Range;

use sql_rows::Timestamp;
use sql_transactions::COUNTERS_LEVEL;

use super::Context;
use crate::catalog::Catalog;
use crate::outcome::{Fail, Pause, Result};
use sql_rows::limits::HOMES_LEVEL;

#[derive(Default)]
pub(super) struct Numbers {
    /// No other session has these. The catalog says how many of them are used.
    block: Range<u32>,
    /// The block comes from the cluster's counter, as below feature level 8.
    is_foreign: bool,
    /// How many the open transaction has asked for.
    pub(super) asked: u32,
    /// Taken for the copy of a database, until the transaction ends.
    pub(super) reserved: Range<u32>,
}

impl Context {
    /// Runs a change that may take numbers. If the session has too few, the statement restarts.
    pub(super) fn with_numbers<T>(
        &mut self,
        catalog: &mut Catalog,
        change: impl FnOnce(&mut Self, &mut Catalog) -> Result<T>,
    ) -> Result<T> {
        if self.numbers.is_foreign && self.known_feature_level() >= Some(HOMES_LEVEL) {
            self.numbers.block = 0..0;
        }
        let before = catalog.next_oid;
        // Nothing in this catalog has a number from here on, so a run that takes too many is valid.
        let least = before.max(self.next_number_of_others());
        let first = least.max(self.numbers.block.start);
        catalog.next_oid = first;
        let result = change(self, catalog);
        if catalog.next_oid > self.numbers.block.end {
            self.sequences.forget_created(first..catalog.next_oid);
        }
        let result = result?;
        let taken = catalog.next_oid - first;
        if taken == 0 {
            catalog.next_oid = before;
        } else if catalog.next_oid > self.numbers.block.end {
            // The blocks of a transaction double, so that a long migration asks only a few times.
            let count = taken.max(self.numbers.asked);
            self.numbers.asked = self.numbers.asked.saturating_add(count);
            return Err(Fail::Pause(Pause::Numbers { least, count, is_for_copy: false }));
        }
        self.note_new_storages(first..first + taken);
        Ok(result)
    }

    /// No other transaction knows the storages that have these numbers.
    fn note_new_storages(&mut self, numbers: Range<u32>) {
        if let Some(transaction) = &mut self.transaction.rows {
            numbers.for_each(|number| transaction.note_new_storage(number));
        }
    }

    /// The first of `count` consecutive numbers for another database, none of them below `least`.
    /// Each run of the statement gets the same ones.
    pub(crate) fn reserve_numbers(&mut self, least: u32, count: u32) -> Result<u32> {
        let least = least.max(self.catalog()?.next_oid);
        let reserved = &self.numbers.reserved;
        if reserved.start < least || reserved.end - reserved.start < count {
            return Err(Fail::Pause(Pause::Numbers { least, count, is_for_copy: true }));
        }
        let first = reserved.start;
        self.note_new_storages(first..first + count);
        Ok(first)
    }

    /// See [`Catalog::cluster_number`].
    pub(crate) fn cluster_number(&self, oid: u32) -> u32 {
        self.known_catalog.cluster_number(oid)
    }

    /// The timestamp of the transaction's snapshot, if sequences count in memory by then.
    pub(crate) fn snapshot_for_counters(&self) -> Option<Timestamp> {
        let rows = self.transaction.rows.as_ref()?;
        (rows.feature_level() >= COUNTERS_LEVEL).then(|| rows.timestamp())
    }

    pub(super) fn provide_numbers(&mut self, new: Range<u32>, is_foreign: bool) {
        let was_foreign = std::mem::replace(&mut self.numbers.is_foreign, is_foreign);
        let block = &mut self.numbers.block;
        let start = if block.end == new.start && was_foreign == is_foreign {
            block.start
        } else {
            new.start
        };
        *block = start..new.end;
    }
}
