//! Record Cache: what the tables hold for single keys, or that they hold nothing. A hit costs a
//! twentieth of a look into the tables, even if their blocks are in memory.
//!
//! Like RocksDB's row cache, but for all tables together. It lies below the memtable, so writes do
//! not touch it. Only a flush changes what the tables hold, and it replaces the records of its keys
//! before they leave the memtable. Scans do not fill the cache.
//!
//! Invariant: a record is what the tables held after each flush from its `since` on. So a snapshot
//! from before that flush passes it by, and a snapshot adds nothing once a later flush has begun to
//! replace records.

use super::lock;
use bytes::Bytes;
use hashbrown::HashTable;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// A shard is searched for old records in one go, so they must be many and small.
const SHARDS: usize = 64;
/// Longest key and value together. For longer ones, the look is a small part of the request.
const RECORD_BYTES_MAX: usize = 1024;
/// Memory of a record beside its key and value, with the free places of the hash table.
const OVERHEAD_BYTES: usize = 72;
/// A round ends when this part of a shard's capacity has been added.
const ROUNDS: usize = 8;

/// A key with its hash from the memtable.
#[derive(Clone, Copy)]
pub(super) struct HashedKey<'a> {
    pub(super) hash: u32,
    pub(super) key: &'a [u8],
}

pub(super) struct RecordCache {
    shards: Vec<Mutex<Shard>>,
    /// The number of flushes that have begun to replace records.
    flushes: AtomicU64,
}

/// Drops the records that were not used for the most rounds, which approximates LRU without a list.
struct Shard {
    records: HashTable<Record>,
    bytes: usize,
    capacity: usize,
    round: u32,
    /// Bytes that were added in this round.
    added: usize,
}

struct Record {
    /// The key, then the value.
    bytes: Box<[u8]>,
    since: u64,
    hash: u32,
    /// The round in which it was last used.
    used: u32,
    key_length: u16,
    exists: bool,
}

impl RecordCache {
    pub(super) fn new(bytes: u64) -> RecordCache {
        let capacity = usize::try_from(bytes).unwrap_or(usize::MAX) / SHARDS;
        let shard = || Shard { records: HashTable::new(), bytes: 0, capacity, round: 0, added: 0 };
        let shards = std::iter::repeat_with(shard).map(Mutex::new).take(SHARDS).collect();
        RecordCache { shards, flushes: AtomicU64::new(0) }
    }

    /// What the tables held after so many flushes. The outer `None` means that it is not known.
    pub(super) fn get(&self, key: HashedKey<'_>, flushes: u64) -> Option<Option<Bytes>> {
        let mut shard = lock(self.shard_of(key));
        let round = shard.round;
        let record = shard.records.find_mut(spread(key.hash), |record| record.has(key))?;
        record.used = round;
        (record.since <= flushes).then(|| record.value().map(Bytes::copy_from_slice))
    }

    /// Keeps what a snapshot has found in the tables, as they were after so many flushes.
    pub(super) fn add(&self, key: HashedKey<'_>, value: Option<&[u8]>, flushes: u64) {
        let Some(record) = Record::new(key, value, flushes) else { return };
        let mut shard = lock(self.shard_of(key));
        // Read under the lock: a flush that begins later finds the record.
        if self.flushes.load(Ordering::SeqCst) == flushes {
            shard.remove(key);
            shard.insert(record);
        }
    }

    /// Notes the flush with this number, before any snapshot lacks its changes in the memtable. Of
    /// several changes of a key, the last one counts.
    pub(super) fn replace<'a>(
        &self,
        changes: impl Iterator<Item = (HashedKey<'a>, Option<&'a [u8]>)>,
        flush: u64,
    ) {
        let before = self.flushes.swap(flush, Ordering::SeqCst);
        assert!(before + 1 == flush, "flushes follow one another");
        for (key, value) in changes {
            let mut shard = lock(self.shard_of(key));
            if shard.remove(key)
                && let Some(record) = Record::new(key, value, flush)
            {
                shard.insert(record);
            }
        }
    }

    /// Drops all records, and frees their memory.
    pub(super) fn clear(&self) {
        for shard in &self.shards {
            let mut shard = lock(shard);
            (shard.records, shard.bytes, shard.added) = (HashTable::new(), 0, 0);
        }
    }

    /// Approximate size in memory.
    pub(super) fn bytes(&self) -> u64 {
        self.shards.iter().map(|shard| lock(shard).bytes as u64).sum()
    }

    fn shard_of(&self, key: HashedKey<'_>) -> &Mutex<Shard> {
        // The hash table uses the bits at both ends.
        &self.shards[(key.hash >> 19) as usize % SHARDS]
    }
}

impl Shard {
    /// Returns whether there was a record.
    fn remove(&mut self, key: HashedKey<'_>) -> bool {
        let found = self.records.find_entry(spread(key.hash), |record| record.has(key));
        found.map(|found| self.bytes -= found.remove().0.weight()).is_ok()
    }

    fn insert(&mut self, mut record: Record) {
        record.used = self.round;
        self.bytes += record.weight();
        self.added += record.weight();
        self.records.insert_unique(spread(record.hash), record, |record| spread(record.hash));
        if self.added >= self.capacity / ROUNDS {
            (self.round, self.added) = (self.round.wrapping_add(1), 0);
        }
        if self.bytes > self.capacity {
            self.evict();
        }
    }

    /// Makes room for a round, beginning with the records that were not used for the most rounds.
    fn evict(&mut self) {
        let round = self.round;
        let age = |record: &Record| (round.wrapping_sub(record.used) as usize).min(ROUNDS);
        let mut bytes_by_age = [0; ROUNDS + 1];
        for record in &self.records {
            bytes_by_age[age(record)] += record.weight();
        }
        // From here on: the bytes of each age that stay.
        let mut room = self.capacity - self.capacity / ROUNDS;
        for bytes in &mut bytes_by_age {
            *bytes = room.min(*bytes);
            room -= *bytes;
        }
        self.records.retain(|record| {
            let room = &mut bytes_by_age[age(record)];
            let stays = record.weight() <= *room;
            *(if stays { room } else { &mut self.bytes }) -= record.weight();
            stays
        });
    }
}

impl Record {
    /// `None` if it is too long.
    fn new(key: HashedKey<'_>, value: Option<&[u8]>, since: u64) -> Option<Record> {
        let (HashedKey { hash, key }, exists) = (key, value.is_some());
        let value = value.unwrap_or_default();
        let key_length = u16::try_from(key.len()).ok()?;
        (key.len() + value.len() <= RECORD_BYTES_MAX).then(|| {
            let bytes = [key, value].concat().into();
            Record { bytes, since, hash, used: 0, key_length, exists }
        })
    }

    fn has(&self, key: HashedKey<'_>) -> bool {
        self.hash == key.hash && self.bytes[..self.key_length.into()] == *key.key
    }

    fn value(&self) -> Option<&[u8]> {
        self.exists.then(|| &self.bytes[self.key_length.into()..])
    }

    fn weight(&self) -> usize {
        self.bytes.len() + OVERHEAD_BYTES
    }
}

/// The hash table uses bits from both ends of the 64-bit hash.
pub(super) fn spread(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: HashedKey<'static> = HashedKey { hash: 1, key: b"key" };

    fn found(value: &'static [u8]) -> Option<Option<Bytes>> {
        Some(Some(Bytes::from_static(value)))
    }

    #[test]
    fn a_snapshot_from_before_a_flush_passes_by_what_the_flush_replaced() {
        let cache = RecordCache::new(1 << 20);
        cache.add(KEY, None, 0);
        assert_eq!(cache.get(KEY, 0), Some(None));
        assert_eq!(cache.get(HashedKey { hash: 1, key: b"other" }, 0), None);
        cache.replace([(KEY, Some(&b"first"[..])), (KEY, Some(b"last"))].into_iter(), 1);
        cache.replace(std::iter::empty(), 2);
        let seen = [0, 1, 2].map(|flushes| cache.get(KEY, flushes));
        assert_eq!(seen, [None, found(b"last"), found(b"last")]);
    }

    #[test]
    fn a_snapshot_from_before_a_flush_adds_nothing() {
        let cache = RecordCache::new(1 << 20);
        cache.replace([(KEY, Some(&b"new"[..]))].into_iter(), 1);
        cache.add(KEY, Some(b"old"), 0);
        assert_eq!(cache.get(KEY, 1), None);
    }

    #[test]
    fn a_record_goes_when_its_value_becomes_too_long() {
        let cache = RecordCache::new(1 << 20);
        cache.add(KEY, Some(b"short"), 0);
        cache.replace([(KEY, Some(&[0; RECORD_BYTES_MAX][..]))].into_iter(), 1);
        assert_eq!((cache.get(KEY, 1), cache.bytes()), (None, 0));
    }

    #[test]
    fn memory_is_bounded_and_what_is_used_stays() {
        let capacity = 1 << 20;
        let cache = RecordCache::new(capacity);
        cache.add(KEY, Some(b"used"), 0);
        for number in 0..50_000_u32 {
            let key =
                HashedKey { hash: number.wrapping_mul(0x9e37_79b9), key: &number.to_be_bytes() };
            cache.add(key, Some(&[0; 20]), 0);
            assert_eq!(cache.get(KEY, 0), found(b"used"));
        }
        assert!((capacity * 3 / 4..=capacity).contains(&cache.bytes()), "{}", cache.bytes());
    }
}
