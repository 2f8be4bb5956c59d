//! Number blocks: each database takes the numbers of its objects from blocks of its own.
//!
//! A key begins with the number of its table or index. So a few spans cover all rows of a database,
//! also those of its future tables, and a move of these spans keeps the database whole. Not here:
//! the counter that the blocks come from (`databases`).

use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_rows::limits::HOMES_LEVEL;
use sql_transactions::{Check, DatabaseRows, Home, HomeState, Transaction};

use super::storage::{damaged, encode};
use super::{Catalog, databases, descriptor_key};
use crate::outcome::Result;

/// A cluster can create a million databases that need no second block.
const FIRST_BLOCK: u32 = 256;
/// Blocks grow by this factor, up to the size below.
const GROWTH: u32 = 4;
const LARGEST_BLOCK: u32 = 1 << 16;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct NumberBlocks {
    /// Ascending. Objects from before feature level 8 have other numbers.
    blocks: Vec<Range<u32>>,
    /// The first unused number of the last block.
    next: u32,
}

impl NumberBlocks {
    /// For a copy of a database, which has taken all these numbers.
    pub(crate) fn of_copy(numbers: Range<u32>) -> Self {
        Self { next: numbers.end, blocks: vec![numbers] }
    }

    /// The row lies among the descriptors that belong to no database.
    pub(super) fn key(database: u32) -> Bytes {
        [&descriptor_key(0, 3)[..], &database.to_be_bytes()].concat().into()
    }

    pub(super) fn decode(stored: Option<Bytes>) -> Result<Self> {
        stored.map_or(Ok(Self::default()), |value| serde_json::from_slice(&value).map_err(damaged))
    }

    pub(crate) fn save(&self, transaction: &mut Transaction, database: u32) {
        if transaction.feature_level() >= HOMES_LEVEL {
            transaction.put(Self::key(database), encode(self));
        }
    }

    /// For a database that is dropped.
    pub(crate) fn remove(transaction: &mut Transaction, database: u32) {
        if transaction.feature_level() >= HOMES_LEVEL {
            transaction.delete(Self::key(database));
        }
    }

    /// The numbers that the database has, and has not given out.
    pub(super) fn unused(&self) -> Range<u32> {
        self.next..self.blocks.last().map_or(0, |last| last.end)
    }
}

/// Takes as many numbers as `wanted` has from the blocks of a database, and no smaller ones.
pub(crate) fn take_numbers(
    transaction: &mut Transaction,
    database: u32,
    wanted: &Range<u32>,
) -> Result<Range<u32>> {
    let stored = transaction.get(&NumberBlocks::key(database), Check::AtCommit)?;
    let (mut own, count) = (NumberBlocks::decode(stored)?, wanted.end - wanted.start);
    own.next = own.next.max(wanted.start);
    if own.unused().len() < count as usize {
        let last = own.blocks.last().map_or(0, |last| last.end - last.start);
        let size = last.saturating_mul(GROWTH).clamp(FIRST_BLOCK, LARGEST_BLOCK).max(count);
        let least = wanted.start..wanted.start.saturating_add(size);
        let block = databases::take_numbers(transaction, &least)?;
        bring_home(transaction, database, &block)?;
        own.next = block.start;
        own.blocks.push(block);
    }
    own.next += count;
    own.save(transaction, database);
    Ok(own.next - count..own.next)
}

/// A new block lies in the first group. Until it has moved, its database is not whole.
fn bring_home(transaction: &mut Transaction, database: u32, block: &Range<u32>) -> Result<()> {
    let key = Home::key(database);
    let Some(stored) = transaction.get(&key, Check::AtCommit)? else { return Ok(()) };
    let mut home = Home::decode(stored).map_err(damaged)?;
    let rows = DatabaseRows { database, storages: vec![block.clone()], sequences: Vec::new() };
    for span in rows.spans() {
        let places = transaction.places(&span)?;
        if home.state == HomeState::Whole && places.iter().any(|(_, at)| *at != home.group.0) {
            home.state = HomeState::MovingTo(home.group);
        }
    }
    // A move that is about to end depends on this row, and so learns of the block.
    transaction.put(key, home.encode());
    Ok(())
}

/// The rows of the database that has this catalog.
pub(crate) fn rows_of(transaction: &mut Transaction, catalog: &Catalog) -> Result<DatabaseRows> {
    let stored = transaction.get(&NumberBlocks::key(catalog.database), Check::Never)?;
    let blocks = NumberBlocks::decode(stored)?.blocks;
    let (mut storages, mut sequences) = (Vec::new(), Vec::new());
    for relation in catalog.relations.values() {
        storages.extend(relation.witness.into_iter().chain([relation.storage]));
        storages.extend(relation.stored_indexes().map(|index| index.storage));
        storages.extend(relation.changefeeds.iter().map(|feed| feed.storage));
        sequences.extend(relation.sequence.as_ref().map(|_| catalog.cluster_number(relation.oid)));
    }
    let with_blocks = |numbers: Vec<u32>| {
        let is_older = |one: &u32| *one != 0 && !blocks.iter().any(|block| block.contains(one));
        let older = numbers.into_iter().filter(is_older).map(|number| number..number + 1);
        blocks.iter().cloned().chain(older).collect()
    };
    let (storages, sequences) = (with_blocks(storages), with_blocks(sequences));
    Ok(DatabaseRows { database: catalog.database, storages, sequences })
}
