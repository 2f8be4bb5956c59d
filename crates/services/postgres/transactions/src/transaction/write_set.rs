//! Write Set: all writes of a transaction under their numbers, the latest in memory.
//!
//! Invariant: a write in memory is later than all spilled ones of its key. A dead write stays as
//! long as a snapshot may see it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use sql_rows::{Span, Write};

use super::block::Record;
use super::merge::Merge;
use super::numbering::{Dead, Visible};
use super::runs::{Frozen, Runs};
use crate::reserved_rows::storage_of;
use crate::spill::{SpillError, TempSpace};
use crate::{Direction, Row};

/// Memory of one write besides its key and value, about.
const WRITE_BYTES: usize = 160;

#[derive(Default)]
pub(super) struct WriteSet {
    memory: BTreeMap<Bytes, Versions>,
    /// What `memory` takes, and how much of that the last spill has left there.
    bytes: usize,
    resident_bytes: usize,
    /// The writes in `memory`, and how many of them are dead at most.
    versions: usize,
    dead_versions: u64,
    /// No write in `memory` has a smaller number.
    memory_from: u64,
    runs: Runs,
    /// A rollback to this number, or to a greater one, frees no blocks.
    spilled_below: u64,
    next: u64,
    /// Follows the last write that is not dead.
    top: u64,
    dead: Dead,
    /// While this is alive, snapshots may see the writes below `pinned_below`.
    pin: Weak<()>,
    pinned_below: u64,
}

struct Version {
    number: u64,
    value: Option<Bytes>,
}

struct Versions {
    latest: Version,
    /// In ascending order.
    earlier: Vec<Version>,
}

/// The writes up to one moment, whatever is rolled back later.
pub(super) struct Pinned {
    below: u64,
    dead: Dead,
    _pin: Arc<()>,
}

impl Pinned {
    pub(super) fn visible(&self) -> Visible<'_> {
        Visible { below: self.below, dead: &self.dead }
    }
}

impl Version {
    fn size(&self, key: &[u8]) -> usize {
        WRITE_BYTES + key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }

    fn record(&self, key: &Bytes) -> Record {
        Record { key: key.clone(), number: self.number, value: self.value.clone() }
    }
}

impl Versions {
    /// The latest first.
    fn all(&self) -> impl Iterator<Item = &Version> {
        std::iter::once(&self.latest).chain(self.earlier.iter().rev())
    }

    fn visible(&self, visible: Visible) -> Option<&Version> {
        let (mut found, mut earlier) = (&self.latest, &self.earlier[..]);
        while !visible.contains(found.number) {
            let dead_from = visible.dead.range_of(found.number).map(|range| range.start);
            let below = dead_from.unwrap_or(u64::MAX).min(visible.below);
            let count = earlier.partition_point(|version| version.number < below);
            (found, earlier) = earlier[..count].split_last()?;
        }
        Some(found)
    }
}

impl WriteSet {
    pub(super) fn write(&mut self, key: Bytes, value: Option<Bytes>) {
        use std::collections::btree_map::Entry;

        let latest = Version { number: self.take_number(), value };
        (self.bytes, self.versions) = (self.bytes + latest.size(&key), self.versions + 1);
        match self.memory.entry(key) {
            Entry::Vacant(place) => _ = place.insert(Versions { latest, earlier: Vec::new() }),
            Entry::Occupied(place) => {
                let versions = place.into_mut();
                versions.earlier.push(std::mem::replace(&mut versions.latest, latest));
            }
        }
    }

    fn take_number(&mut self) -> u64 {
        self.next += 1;
        self.top = self.next;
        self.next - 1
    }

    /// The number of the next write.
    pub(super) fn next(&self) -> u64 {
        self.next
    }

    /// Is the same again after a rollback to it, and 0 without writes.
    pub(super) fn top(&self) -> u64 {
        self.top
    }

    /// All writes that are not rolled back.
    pub(super) fn alive(&self) -> Visible<'_> {
        Visible { below: u64::MAX, dead: &self.dead }
    }

    pub(super) fn pin(&mut self) -> Pinned {
        let pin = self.pin.upgrade().unwrap_or_default();
        (self.pin, self.pinned_below) = (Arc::downgrade(&pin), self.next);
        Pinned { below: self.next, dead: self.dead.clone(), _pin: pin }
    }

    /// Dead writes from this number on can go.
    fn pinned(&self) -> u64 {
        if self.pin.strong_count() > 0 { self.pinned_below } else { 0 }
    }

    pub(super) fn begin_statement(&mut self) {
        self.runs.statement_start = self.next;
    }

    /// `None` if the key was not written, and `Some(None)` if it was deleted.
    pub(super) fn get(
        &self,
        key: &[u8],
        visible: Visible,
    ) -> Result<Option<Option<Bytes>>, SpillError> {
        if let Some(version) = self.memory.get(key).and_then(|versions| versions.visible(visible)) {
            return Ok(Some(version.value.clone()));
        }
        if self.runs.is_empty() {
            return Ok(None);
        }
        let found = self.runs.find(key, |record| visible.contains(record.number))?;
        Ok(found.map(|record| record.value))
    }

    /// Some value that the key has had.
    pub(super) fn any_value(&self, key: &[u8]) -> Result<Option<Bytes>, SpillError> {
        let mut versions = self.memory.get(key).into_iter().flat_map(Versions::all);
        match versions.find_map(|version| version.value.clone()) {
            Some(value) => Ok(Some(value)),
            None => Ok(self.runs.find(key, |one| one.value.is_some())?.and_then(|one| one.value)),
        }
    }

    /// The latest visible write of each key of a span that is not empty.
    pub(super) fn scan<'a>(
        &'a self,
        span: &Span,
        direction: Direction,
        visible: Visible<'a>,
    ) -> impl Iterator<Item = Result<Record, SpillError>> + use<'a> {
        let end = if self.memory_from < visible.below { &span.end } else { &span.start };
        let range = self.memory.range::<Bytes, _>(&span.start..end);
        let mut range =
            range.filter_map(move |(key, all)| Some(Ok(all.visible(visible)?.record(key))));
        let memory = std::iter::from_fn(move || match direction {
            Direction::Ascending => range.next(),
            Direction::Descending => range.next_back(),
        });
        let mut sources = self.runs.scans(span, direction, visible);
        let (alone, merged) = match sources.is_empty() {
            true => (Some(memory), None),
            false => {
                sources.push(Box::new(memory));
                (None, Some(Merge::new(sources, direction).latest()))
            }
        };
        alone.into_iter().flatten().chain(merged.into_iter().flatten())
    }

    pub(super) fn roll_back_to(&mut self, top: u64) {
        assert!(top <= self.top, "this savepoint was rolled back already");
        if top == self.top {
            return;
        }
        self.dead_versions += self.dead.add(top..self.next);
        self.top = top;
        if top < self.spilled_below {
            let kept = top.max(self.pinned());
            self.runs.drop_from(kept);
            self.spilled_below = self.spilled_below.min(kept);
        }
        // It passes all keys, so it waits until that is worth it.
        if 2 * self.dead_versions >= self.versions as u64 {
            self.purge();
        }
    }

    /// Frees the memory of dead writes.
    pub(super) fn purge(&mut self) {
        if std::mem::take(&mut self.dead_versions) == 0 {
            return;
        }
        let pinned = self.pinned();
        self.memory.retain(|key, versions| {
            let mut keeps = |version: &Version| {
                let is_kept = version.number < pinned || !self.dead.contains(version.number);
                self.bytes -= if is_kept { 0 } else { version.size(key) };
                self.versions -= usize::from(!is_kept);
                is_kept
            };
            versions.earlier.retain(&mut keeps);
            keeps(&versions.latest)
                || versions.earlier.pop().map(|one| versions.latest = one).is_some()
        });
        self.resident_bytes = self.resident_bytes.min(self.bytes);
    }

    /// Moves the writes to temporary files, but for those of the `resident` storages.
    pub(super) fn spill(
        &mut self,
        resident: &Range<u32>,
        space: &TempSpace,
    ) -> Result<(), SpillError> {
        self.purge();
        let [start, end] = [resident.start, resident.end].map(|bound| match bound {
            0 => Bytes::new(),
            bound => Bytes::copy_from_slice(&bound.to_be_bytes()),
        });
        let spilled =
            self.memory.range::<Bytes, _>(..&start).chain(self.memory.range::<Bytes, _>(&end..));
        let (mut bytes, mut versions) = (0, 0);
        let all = spilled.flat_map(|(key, all)| all.all().map(move |version| (key, version)));
        let records = all.map(|(key, version)| {
            (bytes, versions) = (bytes + version.size(key), versions + 1);
            version.record(key)
        });
        self.runs.add(records, space)?;
        self.memory = self.memory.split_off(&start);
        drop(self.memory.split_off(&end));
        (self.bytes, self.versions) = (self.bytes - bytes, self.versions - versions);
        self.resident_bytes = self.bytes;
        if self.memory.is_empty() {
            self.memory_from = self.next;
        }
        self.merge(space)
    }

    /// Writes rows with ascending keys straight to a temporary file.
    pub(super) fn write_run(
        &mut self,
        rows: impl DoubleEndedIterator<Item = Row> + Clone,
        space: &TempSpace,
    ) -> Result<(), SpillError> {
        let ends = rows.clone().next().zip(rows.clone().next_back());
        let Some(((first, _), (last, _))) = ends else { return Ok(()) };
        if self.memory.range::<Bytes, _>(first..=last).next().is_some() {
            rows.for_each(|(key, value)| self.write(key, Some(value)));
            return Ok(());
        }
        let number = self.take_number();
        let records = rows.map(|(key, value)| Record { key, number, value: Some(value) });
        self.runs.add(records, space)?;
        self.merge(space)
    }

    fn merge(&mut self, space: &TempSpace) -> Result<(), SpillError> {
        self.spilled_below = self.next;
        self.runs.merge(&self.dead, self.pinned(), space)
    }

    pub(super) fn is_spilled(&self) -> bool {
        !self.runs.is_empty()
    }

    /// What a spill may free.
    pub(super) fn spillable_bytes(&self) -> usize {
        self.bytes - self.resident_bytes
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.bytes + self.runs.memory()
    }

    pub(super) fn keys_in_memory(&self) -> usize {
        self.memory.len()
    }

    pub(super) fn freeze(&mut self, is_wanted: impl Fn(u32) -> bool) -> Frozen {
        self.runs.close_file();
        let wanted = self.memory.iter().filter(|(key, _)| is_wanted(storage_of(key)));
        let memory = wanted.filter_map(|(key, all)| Some(all.visible(self.alive())?.record(key)));
        self.runs.freeze(memory, &self.dead, &is_wanted)
    }

    /// As [`WriteSet::freeze`], with the earlier writes of the keys in memory too.
    pub(super) fn freeze_all_of(&mut self, storage: u32) -> Frozen {
        self.runs.close_file();
        let Span { start, end } = Span::prefix(&storage.to_be_bytes());
        let own = self.memory.range(start..end);
        let memory = own.flat_map(|(key, all)| all.all().map(|version| version.record(key)));
        self.runs.freeze(memory, &self.dead, |other| other == storage)
    }

    /// The last write of each key. None may be spilled.
    pub(super) fn into_writes(self) -> Vec<Write> {
        let visible = Visible { below: u64::MAX, dead: &self.dead };
        let mut writes = Vec::with_capacity(self.memory.len());
        for (key, all) in self.memory {
            match visible.contains(all.latest.number) {
                true => writes.push(Write { key, value: all.latest.value }),
                false => writes.extend(
                    all.visible(visible).map(|one| Write { key, value: one.value.clone() }),
                ),
            }
        }
        writes
    }
}
