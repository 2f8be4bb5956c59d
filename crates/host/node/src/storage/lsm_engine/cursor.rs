//! Cursor: merges the runs of a snapshot's memtable and tables, and lends each pair where it lies.
//!
//! The runs that have an entry within the range wait in a queue, in the order of those entries.
//! While one run has the next keys, a step compares its key only with that of the second run.
//!
//! A cursor outlives its range. If the next range begins further on, only the runs that lag behind
//! it move, mostly within the blocks that they hold. So reads in the order of their keys cost about
//! as much as the steps of one scan.
//!
//! Invariants: every call gets the same runs. A snapshot sees all of its tables, so the newest
//! version of a key counts. After an error the cursor must be dropped. Not here: which cursor a
//! read gets, and long values (`snapshot`).

use super::edge::{Edge, EdgeBuffer};
use super::memtable::Run;
use super::run_cursor::{RunCursor, Tables};
use super::{BLOCK_BYTES, detached};
use bytes::Bytes;
use lsm_tree::Result;
use lsm_tree::table::filter::standard_bloom::Builder as Filter;
use std::cmp::Ordering;
use std::sync::Arc;

/// All that a snapshot reads.
#[derive(Clone, Copy)]
pub(super) struct Runs<'a> {
    /// Oldest first.
    pub(super) memtable: &'a [Arc<Run>],
    /// Newest first.
    pub(super) tables: &'a [Box<Tables>],
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Direction {
    #[default]
    Ascending,
    Descending,
}

#[derive(Default)]
pub(super) struct Cursor {
    heads: Heads,
    /// Ascending by key, and then from new to old; the reverse in a descending range.
    queue: Vec<Source>,
    direction: Direction,
    /// At the present key. Before the first step, where the range begins.
    position: EdgeBuffer,
    end: EdgeBuffer,
    has_begun: bool,
    /// Whether all entries that the heads have passed lie before `position`.
    can_resume: bool,
    /// The newest version of a key comes last in a descending range, so the heads have passed it.
    passed: Option<(Source, Bytes)>,
    /// How many lookups in a row had ascending keys.
    ascending_lookups: usize,
    /// Since it last rested: the keys with values that it has found, and the deleted ones.
    found: u64,
    deleted: u64,
}

/// The position in each run.
#[derive(Default)]
struct Heads {
    memtable: Vec<usize>,
    tables: Vec<RunCursor>,
}

/// One of [`Runs`].
#[derive(Clone, Copy)]
enum Source {
    Memtable(usize),
    Tables(usize),
}

impl Cursor {
    pub(super) fn position(&self) -> Edge<'_> {
        self.position.get()
    }

    /// Sets the range of the next steps, which lies between `low` and `high`. It reads nothing.
    pub(super) fn open(&mut self, low: Edge<'_>, high: Edge<'_>, direction: Direction) {
        let ascends = direction == Direction::Ascending;
        let (start, end) = if ascends { (low, high) } else { (high, low) };
        self.can_resume &= ascends && self.position() <= start;
        self.position.set(start);
        self.end.set(end);
        self.queue.clear();
        (self.direction, self.has_begun) = (direction, low >= high);
    }

    /// Goes to the next key of the range that has a value. Returns whether there is one.
    #[inline]
    pub(super) fn advance(&mut self, runs: Runs<'_>) -> Result<bool> {
        if !self.has_begun {
            self.seek(runs)?;
        } else if self.direction == Direction::Ascending && !self.queue.is_empty() {
            self.pass_key(runs)?;
        }
        while let Some(&first) = self.queue.first() {
            self.position.set(Edge::before(self.heads.key(runs, first)));
            if self.direction == Direction::Ascending && self.heads.value(runs, first).is_some() {
                self.found += 1;
                return Ok(true);
            }
            self.pass_key(runs)?;
            if self.direction == Direction::Descending && self.passed.is_some() {
                self.found += 1;
                return Ok(true);
            }
            self.deleted += 1;
        }
        Ok(false)
    }

    /// The key that [`Cursor::advance`] has found.
    #[inline]
    pub(super) fn key(&self) -> &[u8] {
        self.position.get().key
    }

    /// Its value, as it is stored.
    #[inline]
    pub(super) fn value<'a>(&'a self, runs: Runs<'a>) -> &'a [u8] {
        let value = match self.direction {
            Direction::Ascending => self.heads.value(runs, self.queue[0]),
            Direction::Descending => self.passed.as_ref().map(|(_, value)| &value[..]),
        };
        value.expect("the cursor stands at a value")
    }

    /// The same, which holds little more memory than its own bytes.
    pub(super) fn owned_value(&self, runs: Runs<'_>) -> Bytes {
        let value = match (self.direction, self.source()) {
            (Direction::Ascending, Source::Memtable(run)) => {
                runs.memtable[run].value(self.heads.memtable[run])
            }
            (Direction::Ascending, Source::Tables(run)) => owned_value(&self.heads.tables[run]),
            (Direction::Descending, Source::Memtable(_)) => self.passed.clone().map(|last| last.1),
            (Direction::Descending, Source::Tables(_)) => {
                self.passed.clone().map(|last| detached(last.1, BLOCK_BYTES))
            }
        };
        value.expect("the cursor stands at a value")
    }

    /// Whether that value lies in a table.
    #[inline]
    pub(super) fn is_in_table(&self) -> bool {
        matches!(self.source(), Source::Tables(_))
    }

    /// What the tables hold for a key, whatever the memtable has. It ends the range.
    pub(super) fn look_up(&mut self, runs: Runs<'_>, key: &[u8]) -> Result<Option<Bytes>> {
        let ascends = self.position() < Edge::before(key);
        self.ascending_lookups = if ascends { self.ascending_lookups + 1 } else { 0 };
        self.position.set(Edge::before(key));
        self.queue.clear();
        (self.has_begun, self.can_resume) = (true, false);
        self.heads.tables.resize_with(runs.tables.len(), RunCursor::default);
        let hash = Filter::get_hash(key);
        for (head, run) in self.heads.tables.iter_mut().zip(runs.tables) {
            if head.find(run, key, hash)? {
                return Ok(owned_value(head));
            }
        }
        Ok(None)
    }

    pub(super) fn ascending_lookups(&self) -> usize {
        self.ascending_lookups
    }

    /// How many deleted keys the range has had so far, if they were most of its keys.
    pub(super) fn wasted_steps(&self) -> u64 {
        if self.deleted > self.found { self.deleted } else { 0 }
    }

    /// Ends the range, and gives up what is too large to keep for the next one.
    pub(super) fn rest(&mut self, runs: Runs<'_>) {
        self.queue.clear();
        (self.passed, self.found, self.deleted) = (None, 0, 0);
        self.heads.tables.iter_mut().zip(runs.tables).for_each(|(head, run)| head.rest(run));
    }

    #[inline]
    fn source(&self) -> Source {
        match self.direction {
            Direction::Ascending => self.queue[0],
            Direction::Descending => self.passed.as_ref().expect("the cursor stands at a value").0,
        }
    }

    /// Brings each head to the beginning of the range.
    fn seek(&mut self, runs: Runs<'_>) -> Result<()> {
        self.heads.memtable.resize(runs.memtable.len(), 0);
        self.heads.tables.resize_with(runs.tables.len(), RunCursor::default);
        let sources = (0..runs.memtable.len()).map(Source::Memtable);
        for source in sources.chain((0..runs.tables.len()).map(Source::Tables)) {
            let (heads, from, to) = (&mut self.heads, self.position.get(), self.end.get());
            let has_entry = match self.direction {
                Direction::Ascending if self.can_resume => heads.resume(runs, source, from, to)?,
                Direction::Ascending => heads.seek(runs, source, from, to)?,
                Direction::Descending => heads.seek_back(runs, source, from, to)?,
            };
            if has_entry && self.is_within(self.heads.key(runs, source)) {
                let place = self.queue.partition_point(|other| self.precedes(runs, *other, source));
                self.queue.insert(place, source);
            }
        }
        (self.has_begun, self.can_resume) = (true, self.direction == Direction::Ascending);
        Ok(())
    }

    /// Passes all versions of the present key, of which the first head has one.
    #[inline]
    fn pass_key(&mut self, runs: Runs<'_>) -> Result<()> {
        self.position.pass();
        loop {
            let first = self.queue[0];
            let has_entry = match self.direction {
                Direction::Ascending => self.heads.step(runs, first)?,
                Direction::Descending => {
                    self.passed = self.heads.shared_value(runs, first).map(|value| (first, value));
                    self.heads.step_back(runs, first)?
                }
            };
            self.requeue(runs, has_entry);
            if self.queue.first().is_none_or(|next| self.heads.key(runs, *next) != self.key()) {
                return Ok(());
            }
        }
    }

    /// Gives the first head its place in the queue, after it has moved.
    #[inline]
    fn requeue(&mut self, runs: Runs<'_>, has_entry: bool) {
        let moved = self.queue[0];
        let mut place = 0;
        while let Some(&next) = self.queue.get(place + 1) {
            // The next head is within the range, so one that precedes it is too.
            if has_entry && self.precedes(runs, moved, next) {
                self.queue[place] = moved;
                return;
            }
            self.queue[place] = next;
            place += 1;
        }
        match has_entry && self.is_within(self.heads.key(runs, moved)) {
            true => self.queue[place] = moved,
            false => self.queue.truncate(place),
        }
    }

    #[inline]
    fn precedes(&self, runs: Runs<'_>, one: Source, other: Source) -> bool {
        let heads = &self.heads;
        let order = heads.key(runs, one).cmp(heads.key(runs, other));
        let order = order.then_with(|| heads.recency(runs, other).cmp(&heads.recency(runs, one)));
        match self.direction {
            Direction::Ascending => order == Ordering::Less,
            Direction::Descending => order == Ordering::Greater,
        }
    }

    /// Whether a key comes before the end of the range.
    #[inline]
    fn is_within(&self, key: &[u8]) -> bool {
        self.end.get().follows(key) == (self.direction == Direction::Ascending)
    }
}

/// The methods that move a head return whether it stands at an entry.
impl Heads {
    #[inline]
    fn key<'a>(&'a self, runs: Runs<'a>, source: Source) -> &'a [u8] {
        match source {
            Source::Memtable(run) => runs.memtable[run].key(self.memtable[run]),
            Source::Tables(run) => self.tables[run].key(),
        }
    }

    #[inline]
    fn value<'a>(&'a self, runs: Runs<'a>, source: Source) -> Option<&'a [u8]> {
        match source {
            Source::Memtable(run) => runs.memtable[run].lent_value(self.memtable[run]),
            Source::Tables(run) => self.tables[run].value(),
        }
    }

    fn shared_value(&self, runs: Runs<'_>, source: Source) -> Option<Bytes> {
        match source {
            Source::Memtable(run) => runs.memtable[run].value(self.memtable[run]),
            Source::Tables(run) => self.tables[run].shared_value(),
        }
    }

    /// Higher for the newer version of a key.
    fn recency(&self, runs: Runs<'_>, source: Source) -> (bool, u64) {
        match source {
            Source::Memtable(run) => (true, run as u64),
            Source::Tables(run) => (false, self.tables[run].sequence(&runs.tables[run])),
        }
    }

    fn seek(&mut self, runs: Runs<'_>, source: Source, from: Edge, to: Edge) -> Result<bool> {
        match source {
            Source::Memtable(run) => {
                self.memtable[run] = runs.memtable[run].count_before(from);
                Ok(self.memtable[run] < runs.memtable[run].len())
            }
            Source::Tables(run) => {
                self.tables[run].seek(&runs.tables[run], from, to)?;
                Ok(self.tables[run].has_entry())
            }
        }
    }

    /// As `seek`, for a head that has passed no entry after `from`.
    fn resume(&mut self, runs: Runs<'_>, source: Source, from: Edge, to: Edge) -> Result<bool> {
        match source {
            Source::Memtable(run) => {
                self.memtable[run] = runs.memtable[run].count_on(self.memtable[run], from);
                Ok(self.memtable[run] < runs.memtable[run].len())
            }
            Source::Tables(run) => {
                let head = &self.tables[run];
                let stays = head.has_entry() && !from.follows(head.key());
                if stays { Ok(true) } else { self.seek(runs, source, from, to) }
            }
        }
    }

    fn seek_back(&mut self, runs: Runs<'_>, source: Source, from: Edge, to: Edge) -> Result<bool> {
        match source {
            Source::Memtable(run) => {
                self.memtable[run] = runs.memtable[run].count_before(from);
                self.step_back(runs, source)
            }
            Source::Tables(run) => {
                self.tables[run].seek_back(&runs.tables[run], from, to)?;
                Ok(self.tables[run].has_entry())
            }
        }
    }

    #[inline]
    fn step(&mut self, runs: Runs<'_>, source: Source) -> Result<bool> {
        match source {
            Source::Memtable(run) => {
                self.memtable[run] += 1;
                Ok(self.memtable[run] < runs.memtable[run].len())
            }
            Source::Tables(run) => {
                self.tables[run].step(&runs.tables[run])?;
                Ok(self.tables[run].has_entry())
            }
        }
    }

    fn step_back(&mut self, runs: Runs<'_>, source: Source) -> Result<bool> {
        match source {
            Source::Memtable(run) => {
                let before = self.memtable[run].checked_sub(1);
                self.memtable[run] = before.unwrap_or_default();
                Ok(before.is_some())
            }
            Source::Tables(run) => {
                self.tables[run].step_back(&runs.tables[run])?;
                Ok(self.tables[run].has_entry())
            }
        }
    }
}

/// As `detached`, without counting a reference to the block for a value that is copied.
fn owned_value(head: &RunCursor) -> Option<Bytes> {
    let value = head.value()?;
    match super::is_small_part(value.len(), BLOCK_BYTES) {
        true => Some(Bytes::copy_from_slice(value)),
        false => head.shared_value(),
    }
}

#[cfg(test)]
impl Cursor {
    pub(super) fn block_bytes(&self) -> usize {
        self.heads.tables.iter().map(RunCursor::block_bytes).sum()
    }
}
