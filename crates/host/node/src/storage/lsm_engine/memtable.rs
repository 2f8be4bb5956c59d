//! Memtable: changes that are in no table yet, kept in memory as sorted runs.
//!
//! Each batch becomes a run. A new run is merged with the older ones before it that are not much
//! longer (the logarithmic method: Bentley and Saxe, Decomposable Searching Problems I, 1980).
//! Merging reads and writes memory in order, while an ordered map would need a search for each
//! change.
//!
//! Invariants: a run never changes, so readers need no lock. For each key the newest run counts.
//! Not here: who may write, and when runs become tables.

use super::detached;
use super::edge::Edge;
use super::record_cache::{HashedKey, spread};
use bytes::Bytes;
use hashbrown::HashTable;
use std::cmp::Ordering;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::sync::Arc;
use store::{PREFIX_LENGTH, SHARED_VALUE_BYTES, has_long_value};

/// A key and its new value; `None` deletes it.
pub(super) type Change = (Bytes, Option<Bytes>);

/// A run is merged with the next older one unless that is this many times as long. A higher ratio
/// means fewer runs to search, and more merging.
const RUN_RATIO: usize = 4;

/// Longest run that a merge makes. The writer waits for the merge: about a millisecond for this
/// many changes.
const RUN_LENGTH_MAX: usize = 32 << 10;
/// A batch with more bytes of values is split into several runs, because a run keeps them in one
/// piece.
const RUN_VALUE_BYTES: usize = 64 << 20;
/// Up to so many unsealed runs, a writer does not wait for the merge of another.
const OPEN_RUNS_MAX: usize = 48;

/// Clones share the runs.
#[derive(Clone, Default)]
pub(super) struct Memtable {
    /// Randomly seeded, because clients choose the keys and must not be able to provoke collisions.
    hasher: RandomState,
    /// Oldest first.
    runs: Vec<Arc<Run>>,
    /// The number of runs, from the oldest on, that are to become a table.
    sealed: usize,
    /// How often changes have left for a table.
    flushes: u64,
}

/// A batch that is ready to be added.
pub(super) struct NewRuns(Vec<Arc<Run>>);

/// Neighbouring runs, and the one that can replace them.
pub(super) struct MergedRuns<'a> {
    parts: &'a [Arc<Run>],
    run: Arc<Run>,
}

impl Memtable {
    /// Makes the runs of a batch. Its keys must be ascending and distinct.
    pub(super) fn prepare(&self, mut changes: &[Change]) -> NewRuns {
        let mut runs = Vec::new();
        while !changes.is_empty() {
            let mut bytes = 0;
            let next = changes.iter().take(RUN_LENGTH_MAX).take_while(|(_, value)| {
                let has_room = bytes < RUN_VALUE_BYTES;
                bytes += value.as_ref().map_or(0, Bytes::len);
                has_room
            });
            let (run, rest) = changes.split_at(next.count());
            runs.push(Arc::new(Run::of(run, &self.hasher)));
            changes = rest;
        }
        NewRuns(runs)
    }

    pub(super) fn add(&mut self, runs: NewRuns) {
        self.runs.extend(runs.0);
    }

    /// Merges the newest run with those before it, if that is due.
    pub(super) fn merge_newest(&self) -> Option<MergedRuns<'_>> {
        let open = &self.runs[self.sealed..];
        let (mut run, mut first) = (Arc::clone(open.last()?), open.len() - 1);
        while first > 0 && run.swallows(&open[first - 1]) {
            first -= 1;
            run = Arc::new(Run::merged(&run, &open[first]));
        }
        (first + 1 < open.len()).then(|| MergedRuns { parts: &open[first..], run })
    }

    /// Replaces runs by their merge, unless they were sealed meanwhile. No other merge may have
    /// been installed since this one began.
    pub(super) fn install(&mut self, MergedRuns { parts, run }: MergedRuns<'_>) {
        let first = self.runs.iter().rposition(|known| Arc::ptr_eq(known, &parts[0]));
        if let Some(first) = first.filter(|first| *first >= self.sealed) {
            let replaced = self.runs.splice(first..first + parts.len(), [run]);
            assert!(replaced.zip(parts).all(|(old, part)| Arc::ptr_eq(&old, part)));
        }
    }

    /// Whether writers must wait for merges, since reads search too many runs.
    pub(super) fn is_crowded(&self) -> bool {
        self.runs.len() - self.sealed > OPEN_RUNS_MAX
    }

    /// Marks all present changes to become a table.
    pub(super) fn seal(&mut self) {
        self.sealed = self.runs.len();
    }

    /// The sealed changes alone.
    pub(super) fn sealed(&self) -> Memtable {
        Memtable { runs: self.runs[..self.sealed].to_vec(), ..self.clone() }
    }

    /// Removes the changes that are in a table now.
    pub(super) fn remove(&mut self, flushed: &Memtable) {
        assert!(flushed.runs.len() <= self.sealed, "only what was sealed has become a table");
        self.runs.drain(..flushed.runs.len());
        self.sealed -= flushed.runs.len();
        self.flushes += 1;
    }

    pub(super) fn flushes(&self) -> u64 {
        self.flushes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Approximate size in memory.
    pub(super) fn bytes(&self) -> u64 {
        self.runs.iter().map(|run| run.bytes()).sum()
    }

    /// Approximate size of the sealed changes in memory.
    pub(super) fn sealed_bytes(&self) -> u64 {
        self.runs[..self.sealed].iter().map(|run| run.bytes()).sum()
    }

    /// Bytes that a table of all changes takes: of each key, only the newest one.
    pub(super) fn table_bytes(&self) -> u64 {
        let changes = self.lend_newest();
        changes.map(|(key, value)| (key.len() + value.map_or(0, <[u8]>::len)) as u64).sum()
    }

    /// Bytes of values that may lie outside the tables. Replaced ones may count, too.
    pub(super) fn long_bytes(&self) -> u64 {
        self.runs.iter().map(|run| run.long_bytes as u64).sum()
    }

    pub(super) fn hashed<'a>(&self, key: &'a [u8]) -> HashedKey<'a> {
        HashedKey { hash: hash(&self.hasher, key), key }
    }

    /// The newest change of `key`; the outer `None` means that there is none.
    pub(super) fn get(&self, key: HashedKey<'_>) -> Option<Option<Bytes>> {
        let beginning = beginning_bit(key.key);
        let mut runs = self.runs.iter().rev().filter(|run| run.beginnings & beginning != 0);
        runs.find_map(|run| Some(run.value(run.find(key)?)))
    }

    /// All changes, run by run. A later change of a key comes after an earlier one.
    pub(super) fn changes(&self) -> impl Iterator<Item = (HashedKey<'_>, Option<&[u8]>)> {
        self.runs.iter().flat_map(|run| {
            run.entries.iter().map(|entry| {
                (HashedKey { hash: entry.hash, key: run.key_of(entry) }, run.value_of(entry))
            })
        })
    }

    /// Oldest first.
    pub(super) fn runs(&self) -> &[Arc<Run>] {
        &self.runs
    }

    /// The newest change of each key, in ascending order of keys.
    pub(super) fn newest(&self) -> impl Iterator<Item = Change> + '_ {
        self.places().map(|(run, place)| (Bytes::copy_from_slice(run.key(place)), run.value(place)))
    }

    /// The same without copies.
    pub(super) fn lend_newest(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.places().map(|(run, place)| (run.key(place), run.lent_value(place)))
    }

    fn places(&self) -> Changes<'_> {
        Changes { spans: self.runs.iter().rev().map(|run| (&**run, 0..run.len())).collect() }
    }
}

/// Merges the changes of several runs, newest run first.
struct Changes<'a> {
    /// Each run with the range of entries that are still to come.
    spans: Vec<(&'a Run, Range<usize>)>,
}

impl<'a> Iterator for Changes<'a> {
    /// A run, and the index of the change in it.
    type Item = (&'a Run, usize);

    fn next(&mut self) -> Option<Self::Item> {
        let heads = self.spans.iter().filter(|(_, places)| !places.is_empty());
        // Of equal keys, this takes the first.
        let (run, places) = heads.min_by_key(|(run, places)| run.key(places.start))?;
        let (run, place) = (*run, places.start);
        for (other, places) in &mut self.spans {
            if places.start < places.end && other.key(places.start) == run.key(place) {
                places.start += 1;
            }
        }
        Some((run, place))
    }
}

/// Changes of distinct keys, in ascending order.
#[derive(Default)]
pub(super) struct Run {
    /// All keys, concatenated, so that a merge reads no other memory.
    keys: Vec<u8>,
    entries: Vec<Entry>,
    /// One buffer of values for each batch, and one for each shared value.
    values: Vec<Bytes>,
    value_bytes: usize,
    /// Those of keys that may have long values.
    long_bytes: usize,
    /// Index into `entries`, by the hash of the key.
    places: HashTable<u32>,
    /// The [`beginning_bit`] of each key. A look at `places` would mostly miss the CPU's cache.
    beginnings: u64,
}

#[derive(Clone, Copy)]
struct Entry {
    hash: u32,
    key_from: u32,
    key_length: u32,
    /// Index into `values`.
    batch: u32,
    value_from: u32,
    /// Length of the value, or `DELETED`.
    value_length: u32,
}

const DELETED: u32 = u32::MAX;

/// One of 64 bits, chosen by a key's space and the four bytes behind it, which name a table or an
/// index. The runs of a load have few of these bits, so lookups of other keys pass them.
fn beginning_bit(key: &[u8]) -> u64 {
    let beginning = &key[..key.len().min(PREFIX_LENGTH + 4)];
    let number = beginning.last_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes));
    1 << (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 58)
}

impl Run {
    /// Copies the changes, which may be slices of larger buffers, but shares long values.
    fn of(changes: &[Change], hasher: &RandomState) -> Run {
        let length = |value: &Option<Bytes>| value.as_ref().map_or(0, Bytes::len);
        let key_bytes = changes.iter().map(|(key, _)| key.len()).sum();
        let value_bytes: usize = changes.iter().map(|(_, value)| length(value)).sum();
        let mut run = Run::with_capacity(changes.len(), key_bytes);
        let shared_bytes: usize = changes.iter().filter_map(shared_value).map(Bytes::len).sum();
        let mut values = Vec::with_capacity(value_bytes - shared_bytes);
        run.values.push(Bytes::new());
        for change @ (key, value) in changes {
            let mut entry = Entry {
                hash: hash(hasher, key),
                key_from: 0,
                key_length: small(key.len()),
                batch: 0,
                value_from: small(values.len()),
                value_length: value.as_ref().map_or(DELETED, |value| small(value.len())),
            };
            if let Some(shared) = shared_value(change) {
                (entry.batch, entry.value_from) = (small(run.values.len()), 0);
                run.values.push(shared.clone());
            } else {
                values.extend_from_slice(value.as_deref().unwrap_or_default());
            }
            run.push(key, entry);
            run.beginnings |= beginning_bit(key);
            if has_long_value(key) {
                run.long_bytes += length(value);
            }
        }
        run.value_bytes = value_bytes;
        run.values[0] = Bytes::from(values);
        run.index();
        run
    }

    fn swallows(&self, older: &Run) -> bool {
        // Count the value buffers too: batches that change the same few keys leave few entries and
        // many buffers.
        let [new, old] = [self, older].map(|run| run.len().max(run.values.len()));
        old < RUN_RATIO * new && old + new <= RUN_LENGTH_MAX
    }

    fn merged(newer: &Run, older: &Run) -> Run {
        let mut run =
            Run::with_capacity(newer.len() + older.len(), newer.keys.len() + older.keys.len());
        let (mut new, mut old) = (0, 0);
        loop {
            let order = match (newer.entries.get(new), older.entries.get(old)) {
                (None, None) => break,
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(_), Some(_)) => newer.key(new).cmp(older.key(old)),
            };
            if order == Ordering::Greater {
                run.push(older.key(old), older.entries[old]);
            } else {
                let entry = newer.entries[new];
                let batch = entry.batch + small(older.values.len());
                run.push(newer.key(new), Entry { batch, ..entry });
            }
            new += usize::from(order != Ordering::Greater);
            old += usize::from(order != Ordering::Less);
        }
        run.values = [&older.values[..], &newer.values[..]].concat();
        run.value_bytes = older.value_bytes + newer.value_bytes;
        run.long_bytes = older.long_bytes + newer.long_bytes;
        run.beginnings = older.beginnings | newer.beginnings;
        run.index();
        run
    }

    fn with_capacity(entries: usize, key_bytes: usize) -> Run {
        let (keys, entries) = (Vec::with_capacity(key_bytes), Vec::with_capacity(entries));
        Run { keys, entries, ..Run::default() }
    }

    fn push(&mut self, key: &[u8], entry: Entry) {
        self.entries.push(Entry { key_from: small(self.keys.len()), ..entry });
        self.keys.extend_from_slice(key);
    }

    fn index(&mut self) {
        let entries = &self.entries;
        let spread = |place: &u32| spread(entries[*place as usize].hash);
        self.places = HashTable::with_capacity(entries.len());
        for place in 0..small(entries.len()) {
            self.places.insert_unique(spread(&place), place, spread);
        }
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    fn bytes(&self) -> u64 {
        let entry_bytes = size_of::<Entry>() + size_of::<u32>();
        let values = self.value_bytes + self.values.len() * size_of::<Bytes>();
        (self.keys.len() + self.len() * entry_bytes + values) as u64
    }

    #[inline]
    pub(super) fn key(&self, place: usize) -> &[u8] {
        self.key_of(&self.entries[place])
    }

    #[inline]
    fn key_of(&self, entry: &Entry) -> &[u8] {
        &self.keys[entry.key_from as usize..][..entry.key_length as usize]
    }

    pub(super) fn value(&self, place: usize) -> Option<Bytes> {
        let entry = &self.entries[place];
        let from = entry.value_from as usize;
        (entry.value_length != DELETED).then(|| {
            let values = &self.values[entry.batch as usize];
            detached(values.slice(from..from + entry.value_length as usize), values.len())
        })
    }

    #[inline]
    pub(super) fn lent_value(&self, place: usize) -> Option<&[u8]> {
        self.value_of(&self.entries[place])
    }

    #[inline]
    fn value_of(&self, entry: &Entry) -> Option<&[u8]> {
        let from = &self.values[entry.batch as usize][entry.value_from as usize..];
        (entry.value_length != DELETED).then(|| &from[..entry.value_length as usize])
    }

    fn find(&self, HashedKey { hash, key }: HashedKey<'_>) -> Option<usize> {
        let is_it = |place: &u32| {
            self.entries[*place as usize].hash == hash && self.key(*place as usize) == key
        };
        self.places.find(spread(hash), is_it).map(|place| *place as usize)
    }

    /// How many entries lie before the edge.
    pub(super) fn count_before(&self, edge: Edge<'_>) -> usize {
        self.entries.partition_point(|entry| edge.follows(self.key_of(entry)))
    }

    /// The same, if at least `known` entries do. The search gallops, so a near edge is cheap.
    pub(super) fn count_on(&self, mut known: usize, edge: Edge<'_>) -> usize {
        let is_before = |entry: &Entry| edge.follows(self.key_of(entry));
        let mut stride = 1;
        while self.entries.get(known + stride - 1).is_some_and(is_before) {
            (known, stride) = (known + stride, 2 * stride);
        }
        known + self.entries[known..self.len().min(known + stride - 1)].partition_point(is_before)
    }
}

/// The value of a change, if a run keeps it without a copy.
fn shared_value((key, value): &Change) -> Option<&Bytes> {
    value.as_ref().filter(|value| value.len() >= SHARED_VALUE_BYTES && has_long_value(key))
}

fn hash(hasher: &RandomState, key: &[u8]) -> u32 {
    // Half of the hash is good enough.
    hasher.hash_one(key) as u32
}

fn small(length: usize) -> u32 {
    u32::try_from(length).expect("changes of one run are not so long")
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Memtable {
        fn write(&mut self, changes: &[Change]) {
            self.add(self.prepare(changes));
            if let Some(merged) = self.clone().merge_newest() {
                self.install(merged);
            }
        }
    }

    fn key(number: usize) -> Bytes {
        Bytes::from(format!("{number:08}"))
    }

    fn filled(batches: usize, batch: usize) -> Memtable {
        let mut memtable = Memtable::default();
        for from in (0..batches * batch).step_by(batch) {
            let changes: Vec<_> = (from..from + batch).map(|n| (key(n), Some(key(n)))).collect();
            memtable.write(&changes);
        }
        memtable
    }

    #[test]
    fn there_are_few_runs_and_none_too_long_to_merge() {
        for (batches, batch) in [(1, 1), (3000, 1), (200, 1000), (2, 2 * RUN_LENGTH_MAX)] {
            let memtable = filled(batches, batch);
            let lengths: Vec<_> = memtable.runs.iter().map(|run| run.len()).collect();
            assert_eq!(lengths.iter().sum::<usize>(), batches * batch);
            assert!(lengths.iter().all(|length| *length <= RUN_LENGTH_MAX), "{lengths:?}");
            let longest = batches * batch * 2 / RUN_LENGTH_MAX;
            let shorter = RUN_LENGTH_MAX.ilog(RUN_RATIO) as usize + 1;
            assert!(lengths.len() <= longest + shorter, "{lengths:?}");
            for number in [0, batches * batch / 2, batches * batch - 1] {
                assert_eq!(memtable.get(memtable.hashed(&key(number))), Some(Some(key(number))));
            }
        }
    }

    #[test]
    fn values_are_kept_in_pieces_of_bounded_length() {
        let (value, mut memtable) =
            (Bytes::from(vec![1; RUN_VALUE_BYTES / 3]), Memtable::default());
        let changes: Vec<_> = (0..8).map(|number| (key(number), Some(value.clone()))).collect();
        memtable.write(&changes);
        let pieces = memtable.runs.iter().flat_map(|run| &run.values);
        assert!(pieces.map(Bytes::len).eq([4 * value.len(); 2]));
        assert!(
            (0..8)
                .all(|number| memtable.get(memtable.hashed(&key(number)))
                    == Some(Some(value.clone())))
        );
    }

    #[test]
    fn changes_of_one_key_are_not_merged_for_ever() {
        let mut memtable = Memtable::default();
        for _ in 0..2 * RUN_LENGTH_MAX {
            memtable.write(&[(key(0), Some(key(0)))]);
        }
        assert!(memtable.runs.iter().all(|run| run.values.len() <= RUN_LENGTH_MAX));
    }

    /// Else a full disk never gets the space of deleted keys back.
    #[test]
    fn a_table_has_no_room_for_what_was_deleted() {
        let (value, mut memtable) = (Bytes::from(vec![1; 1 << 20]), Memtable::default());
        memtable.write(&[(key(1), Some(value.clone())), (key(2), Some(value.clone()))]);
        memtable.seal();
        memtable.write(&[(key(1), None)]);
        assert!(memtable.bytes() > 2 << 20);
        let left = (2 * key(1).len() + value.len()) as u64;
        assert_eq!(memtable.table_bytes(), left);
    }

    #[test]
    fn what_is_written_during_a_flush_stays() {
        let mut memtable = filled(3, 10);
        memtable.seal();
        let flushed = memtable.sealed();
        memtable.write(&[(key(5), None)]);
        memtable.seal();
        memtable.write(&[(key(6), None)]);
        memtable.remove(&flushed);
        assert_eq!(memtable.get(memtable.hashed(&key(5))), Some(None));
        assert_eq!(memtable.get(memtable.hashed(&key(6))), Some(None));
        assert_eq!(memtable.get(memtable.hashed(&key(7))), None);
        assert_eq!(memtable.sealed().bytes(), memtable.sealed_bytes());
    }

    #[test]
    fn long_values_are_shared_and_counted_and_others_are_copied() {
        let (long, mut memtable) = (Bytes::from(vec![1; SHARED_VALUE_BYTES]), Memtable::default());
        let in_space = |space| Bytes::from(vec![space; store::PREFIX_LENGTH]);
        let changes = [
            (in_space(1), Some(long.clone())),
            (in_space(store::LONG_VALUES), Some(long.clone())),
            (in_space(store::LONG_VALUES + 1), Some(long.slice(..9))),
        ];
        memtable.write(&[(key(1), Some(key(1)))]);
        memtable.write(&changes);
        for ((key, value), is_shared) in changes.into_iter().zip([false, true, false]) {
            let found = memtable.get(memtable.hashed(&key)).flatten().expect("it was written");
            assert_eq!((found.as_ptr() == long.as_ptr(), Some(found)), (is_shared, value));
        }
        assert!(memtable.bytes() > 2 * long.len() as u64);
    }

    #[test]
    fn a_merge_stays_behind_later_writes_and_leaves_sealed_runs_alone() {
        let mut before = filled(1, 2);
        before.add(before.prepare(&[(key(0), None)]));
        for (is_sealed, runs) in [(false, 2), (true, 3)] {
            let mut memtable = before.clone();
            if is_sealed {
                memtable.seal();
            }
            memtable.add(memtable.prepare(&[(key(0), Some(key(9)))]));
            memtable.install(before.merge_newest().expect("they are of one size"));
            assert_eq!(memtable.runs.len(), runs);
            assert_eq!(memtable.get(memtable.hashed(&key(0))), Some(Some(key(9))));
        }
    }
}
