//! Compares the cursors with the library's iterators, through writes, flushes and merges.

use super::*;
use crate::storage::lsm_engine::run_cursor::IDLE_BLOCK_BYTES_MAX;
use crate::storage::lsm_engine::snapshot::{CACHED_ASCENDING_LOOKUPS_MAX, IDLE_CURSORS_MAX};
use lsm_tree::Guard;
use lsm_tree::compaction::Leveled;
use lsm_tree::config::{BlockSizePolicy, PinningPolicy};
use std::ops::RangeBounds;

const KEYS: u64 = 3000;

/// Only the test flushes and merges, and no record is cached.
const MANUAL: EngineLimits = EngineLimits {
    cache_bytes: 0,
    buffer_bytes: 1 << 30,
    sealed_bytes: 1 << 30,
    unmerged_tables: 100,
    ..TINY
};

struct Random(u64);

impl Random {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) % limit
    }

    fn bound(&mut self, number: u64) -> Bound<Bytes> {
        match self.below(21) {
            0 => Bound::Unbounded,
            1..=10 => Bound::Included(numbered(number)),
            _ => Bound::Excluded(numbered(number)),
        }
    }

    /// Neighbouring or scattered changes. Some values fill a block, and some keys change often.
    fn batch(&mut self) -> WriteBatch {
        let (first, spread) = (self.below(KEYS), [8, 200, KEYS][self.below(3) as usize]);
        let (deletions, mut batch) = (self.below(5), WriteBatch::default());
        for _ in 0..self.below(150) {
            let number = if self.below(20) == 0 { 7 } else { (first + self.below(spread)) % KEYS };
            let bytes = if self.below(300) == 0 { 20_000 } else { self.below(90) };
            let value = Bytes::from(vec![self.below(256) as u8; bytes as usize]);
            batch.changes.push((numbered(number), (self.below(4) >= deletions).then_some(value)));
        }
        batch
    }
}

/// In the order of their numbers. Each odd key begins with the one before it.
fn numbered(number: u64) -> Bytes {
    format!("{:05}{}", number / 2, if number.is_multiple_of(2) { "" } else { "-odd" }).into()
}

/// What the library's iterator finds in the tables, below the changes of the memtable.
fn by_the_library(engine: &LsmEngine) -> Pairs {
    let shared = &*engine.shared;
    let tables = shared.tree.iter(shared.sequence.get(), None).map(|pair| {
        let (key, value) = pair.into_inner().expect("the tables are sound");
        Ok((Bytes::from(key), Bytes::from(value)))
    });
    let memtable = shared.memtable();
    store::overlaid(tables, memtable.newest(), KeyOrder::Less).flatten().collect()
}

fn has(range: (Bound<&[u8]>, Bound<&[u8]>), key: &[u8]) -> bool {
    RangeBounds::<[u8]>::contains(&range, key)
}

/// Reads of all kinds on one snapshot. Most begin shortly after the one before.
fn compare(snapshot: &LsmSnapshot, expected: &Pairs, random: &mut Random) {
    let mut at = 0;
    for _ in 0..60 {
        at = match random.below(8) {
            0 => random.below(KEYS),
            1 => at.max(3) - 3,
            _ => at + random.below(12),
        };
        let (length, limit) = (random.below(12), 1 << random.below(8));
        let length = if random.below(6) == 0 { 40 * length } else { length };
        let bounds = (random.bound(at), random.bound((at + length).max(1) - 1));
        let (from, to) = store::as_slices(&bounds);
        let first = expected.partition_point(|pair| !has((from, Bound::Unbounded), &pair.0));
        let end = expected.partition_point(|pair| has((Bound::Unbounded, to), &pair.0));
        let mut wanted = expected[first..end.max(first)].to_vec();
        let order = if random.below(4) == 0 { KeyOrder::Greater } else { KeyOrder::Less };
        if order.is_gt() {
            wanted.reverse();
        }
        wanted.truncate(limit);
        let mut found = Vec::new();
        match random.below(7) {
            0 | 1 => {
                let key = numbered(at);
                let place = expected.binary_search_by(|pair| pair.0.cmp(&key));
                assert_eq!(snapshot.get(&key), Ok(place.ok().map(|at| expected[at].1.clone())));
                continue;
            }
            2 => {
                drop(snapshot.scan(from, to));
                continue;
            }
            3 | 4 if order.is_gt() => found.extend(snapshot.scan_back(from, to).take(limit)),
            3 | 4 => found.extend(snapshot.scan(from, to).take(limit)),
            _ => {
                let visited = snapshot.visit(from, to, order, &mut |key, value| {
                    found.push(Ok((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value))));
                    match found.len() < limit {
                        true => ControlFlow::Continue(()),
                        false => ControlFlow::Break(()),
                    }
                });
                assert_eq!(visited, Ok(()));
            }
        }
        assert!(found.into_iter().eq(wanted.into_iter().map(Ok)), "{bounds:?} {order:?}");
    }
}

/// Tables as large trees and earlier releases have them. Small blocks make several partitions.
fn write_partitioned_tables(directory: &Path) {
    let sequence = SequenceNumberCounter::new(1);
    let tree = lsm_tree::Config::new(directory, sequence.clone(), SequenceNumberCounter::default())
        .data_block_size_policy(BlockSizePolicy::all(64))
        .index_block_partitioning_policy(PinningPolicy::all(true))
        .filter_block_partitioning_policy(PinningPolicy::all(true))
        .open()
        .expect("the tree opens");
    for number in 0..KEYS + 2000 {
        tree.insert(numbered(number), number.to_string(), sequence.next());
    }
    tree.flush_active_memtable(0).expect("flush");
}

fn run_against_the_library(seed: u64, steps: usize) {
    let (directory, mut random) = (tempfile::tempdir().expect("a directory"), Random(seed));
    if seed.is_multiple_of(2) {
        write_partitioned_tables(directory.path());
    }
    let engine = without_merges(directory.path(), MANUAL);
    let (shared, mut kept) = (&engine.shared, Vec::new());
    for step in 0..steps {
        engine.write(random.batch()).expect("write");
        let narrow = Leveled::default().with_l0_threshold(1).with_table_target_size(16 << 10);
        match random.below(16) {
            0..=3 => engine.flush().expect("flush"),
            4 if step > steps / 3 => assert!(shared.merge_by(narrow).is_ok()),
            5 if step > steps / 2 => assert!(shared.merge_all(shared.oldest_mark()).is_ok()),
            _ => {}
        }
        if step % 3 == 0 {
            // Open snapshots make merges keep several versions of a key.
            kept.push((LsmSnapshot::open(shared), by_the_library(&engine)));
            if kept.len() > 4 {
                kept.remove(random.below(4) as usize);
            }
            let (snapshot, expected) = kept.last().expect("it was added");
            compare(snapshot, expected, &mut random);
        } else {
            let (snapshot, expected) = &kept[random.below(kept.len() as u64) as usize];
            compare(snapshot, expected, &mut random);
        }
    }
    for (snapshot, expected) in &kept {
        assert!(everything(snapshot) == *expected, "seed {seed}");
        let back = snapshot.scan_back(Bound::Unbounded, Bound::Unbounded).flatten();
        assert!(back.eq(expected.iter().rev().cloned()), "seed {seed}");
    }
}

#[test]
fn cursors_find_what_the_library_finds() {
    (0..2).for_each(|seed| run_against_the_library(seed, 40));
}

#[test]
#[ignore = "processes"]
fn cursors_find_what_the_library_finds_in_long_runs() {
    (2..10).for_each(|seed| run_against_the_library(seed, 200));
}

/// An engine with one table, whose values have this length.
fn with_table(directory: &Path, keys: u64, value_bytes: usize) -> LsmEngine {
    let engine = without_merges(directory, EngineLimits { cache_bytes: 16 << 20, ..MANUAL });
    let change = |number| (numbered(number), Some(Bytes::from(vec![1; value_bytes])));
    engine.write(WriteBatch { changes: (0..keys).map(change).collect() }).expect("write");
    engine.flush().expect("flush");
    engine
}

/// Two values fill a block, so the last block begins with the oldest version of the middle key.
#[test]
fn the_newest_version_counts_if_versions_span_blocks() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = without_merges(directory.path(), MANUAL);
    let (value, mut open) = (|version: u8| Bytes::from(vec![version; 3000]), Vec::new());
    for (number, version) in [(0, 0), (2, 0), (1, 1), (1, 2), (1, 3), (1, 4)] {
        let changes = vec![(numbered(number), Some(value(version)))];
        engine.write(WriteBatch { changes }).and_then(|()| engine.flush()).expect("write");
        open.push(engine.snapshot());
    }
    assert!(engine.shared.merge_all(engine.shared.oldest_mark()).is_ok());
    assert_eq!(engine.shared.tree.approximate_len(), 6);
    let snapshot = engine.snapshot();
    // All cursors then stand in the last block.
    (0..IDLE_CURSORS_MAX).for_each(|_| assert_eq!(everything(&*snapshot).len(), 3));
    assert_eq!(snapshot.get(&numbered(1)), Ok(Some(value(4))));
    let back = snapshot.scan_back(Bound::Unbounded, Bound::Unbounded).flatten();
    assert!(back.map(|pair| pair.1).eq([0, 4, 0].map(value)));
}

#[test]
fn alternating_readers_keep_a_cursor_each_up_to_a_limit() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = with_table(directory.path(), KEYS, 50);
    for readers in 1..=IDLE_CURSORS_MAX + 1 {
        let snapshot = LsmSnapshot::open(&engine.shared);
        for (step, reader) in (0..20).flat_map(|step| (0..readers).map(move |one| (step, one))) {
            let key = numbered(500 * reader as u64 + step);
            let found = snapshot.scan(Bound::Included(&key), Bound::Unbounded).next();
            assert_eq!(found.map(|pair| pair.map(|pair| pair.0)), Some(Ok(key)));
        }
        assert_eq!(snapshot.idle_block_bytes().len(), readers.min(IDLE_CURSORS_MAX));
    }
}

#[test]
fn an_idle_cursor_keeps_no_large_block() {
    for (value_bytes, is_kept) in [(IDLE_BLOCK_BYTES_MAX - 99, true), (IDLE_BLOCK_BYTES_MAX, false)]
    {
        let directory = tempfile::tempdir().expect("a directory");
        let snapshot = LsmSnapshot::open(&with_table(directory.path(), 2, value_bytes).shared);
        assert!(snapshot.get(&numbered(0)).is_ok_and(|value| value.is_some()));
        assert_eq!(snapshot.idle_block_bytes()[0] > 0, is_kept);
    }
}

#[test]
fn a_long_batch_of_sorted_lookups_leaves_the_record_cache_alone() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = with_table(directory.path(), KEYS, 50);
    let snapshot = engine.snapshot();
    let cached_after = |lookup: usize| {
        assert!(snapshot.get(&numbered(lookup as u64)).is_ok_and(|value| value.is_some()));
        engine.shared.records.bytes()
    };
    let mut sizes: Vec<u64> = (0..1000).map(cached_after).collect();
    sizes.dedup();
    assert_eq!(sizes.len(), CACHED_ASCENDING_LOOKUPS_MAX);
}
