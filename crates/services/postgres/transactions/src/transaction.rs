//! Transaction: reads from a snapshot, and keeps its writes until they are committed.
//!
//! From [`STAGES_LEVEL`] on, its size is bounded by the disk: the writes (`write_set`) and the
//! reads of single keys (`key_reads`) spill to sorted runs, and the commit is staged (`staging`).
//! Nothing spills by itself, since that may wait for a disk: see [`Transaction::is_full`].

mod block;
mod cursor_snapshot;
mod filter;
mod gaps;
mod key_reads;
mod key_set;
mod large_values;
mod merge;
mod numbering;
mod read_ahead;
mod row_sorter;
mod run;
mod runs;
mod staging;
mod write_set;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use sql_rows::limits::STAGES_LEVEL;
use sql_rows::{Commit, PackedRows, Read, RowCount, Span, Timestamp, is_piece};

use self::block::Record;
pub use self::cursor_snapshot::CursorSnapshot;
use self::gaps::Gaps;
use self::key_reads::KeyReads;
pub use self::key_set::KeySet;
use self::numbering::Visible;
pub use self::read_ahead::ReadAhead;
pub use self::row_sorter::{RowSorter, SortedBatch};
use self::runs::SPILLED_BYTES;
pub use self::staging::OUTBOX_STORAGES;
use self::write_set::{Pinned, WriteSet};
use crate::long_row::{LONG_ROWS_LEVEL, Pieces, RowName, without_pieces};
use crate::read_set::{RangeMark, ReadSet};
use crate::reserved_rows::storage_of;
use crate::spill::{SpillError, TempSpace};
use crate::{Direction, Row, RowSnapshot, Unready};

/// Whether a commit is refused if what was read has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// SERIALIZABLE: all reads. READ COMMITTED: what an update or a constraint depends on.
    AtCommit,
    /// READ COMMITTED: what was only looked at.
    Never,
}

/// A place to which the transaction's writes can go back. The default is its beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Savepoint(u64);

/// How far the reads of a transaction were. The default is its beginning.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReadMark {
    ranges: RangeMark,
    keys: u64,
}

pub struct Transaction {
    snapshot: Arc<dyn RowSnapshot>,
    /// One of its snapshots had [`STAGES_LEVEL`]. Until then, single keys are among `reads`.
    may_stage: bool,
    reads: ReadSet,
    key_reads: KeyReads,
    /// The last moment of a read that is checked.
    last_read: Timestamp,
    writes: WriteSet,
    /// One of the writes was no deletion.
    has_put: bool,
    /// The writes that it sees while it reads from a cursor snapshot.
    pinned: Option<Pinned>,
    /// For each statement that runs now, the innermost last: the number of the first write since
    /// [`Transaction::keep_earlier`]. Empty stands for one `None`.
    earlier: Vec<Option<u64>>,
    /// The last row that a get has found in the snapshot. A writer asks for it again.
    last_found: Option<Row>,
    gaps: Gaps,
    /// See [`Transaction::keep_local`].
    local: Range<u32>,
    /// See [`Transaction::note_new_storage`]. Sorted.
    new_storages: Vec<u32>,
    /// A temporary file could not be read, so an answer may have been wrong. It cannot commit.
    failure: OnceLock<SpillError>,
    /// [`Transaction::take_bulk`] has decided how it commits, so it must not spill any more.
    is_ending: bool,
    is_sealed: bool,
}

/// Least rows that a scan reads after own deletions have hidden those that it has read. They double
/// each time, up to the second number.
const ROWS_READ_AGAIN: usize = 64;
const ROWS_READ_AGAIN_MAX: usize = 1024;

impl Transaction {
    pub fn new(snapshot: Arc<dyn RowSnapshot>) -> Self {
        Self {
            may_stage: snapshot.feature_level() >= STAGES_LEVEL,
            snapshot,
            reads: ReadSet::default(),
            key_reads: KeyReads::default(),
            last_read: Timestamp::default(),
            writes: WriteSet::default(),
            has_put: false,
            pinned: None,
            earlier: Vec::new(),
            last_found: None,
            gaps: Gaps::default(),
            local: 0..0,
            new_storages: Vec::new(),
            failure: OnceLock::new(),
            is_ending: false,
            is_sealed: false,
        }
    }

    /// The rows of these storages are the caller's alone. They stay in memory, and out of the bulk.
    pub fn keep_local(&mut self, storages: Range<u32>) {
        self.local = storages;
    }

    /// No other transaction knows this storage. So a get looks for no rows there, the commit does
    /// not check it, and a large transaction ingests its rows.
    pub fn note_new_storage(&mut self, storage: u32) {
        if let Err(place) = self.new_storages.binary_search(&storage) {
            self.new_storages.insert(place, storage);
        }
    }

    /// Its rows must get the commit's timestamp and lists of changes, even if the storage is new.
    pub fn forget_new_storage(&mut self, storage: u32) {
        if let Ok(place) = self.new_storages.binary_search(&storage) {
            self.new_storages.remove(place);
        }
    }

    /// From now on, writes can be looked behind: see [`Transaction::scan_earlier`].
    pub fn keep_earlier(&mut self) {
        match self.earlier.last_mut() {
            Some(innermost) => _ = innermost.get_or_insert(self.writes.next()),
            None => self.earlier.push(Some(self.writes.next())),
        }
    }

    /// A statement begins, or begins again. It ends [`Transaction::keep_earlier`].
    pub fn begin_statement(&mut self) {
        self.earlier.clear();
        self.is_ending = self.is_sealed;
        self.writes.begin_statement();
        self.key_reads.begin_statement();
    }

    /// A statement begins within another one. Returns what ends it: see [`Transaction::leave`].
    pub fn enter(&mut self) -> usize {
        let depth = self.earlier.len().max(1);
        self.earlier.resize(depth + 1, None);
        depth
    }

    pub fn leave(&mut self, depth: usize) {
        self.earlier.truncate(depth.max(1));
    }

    /// The number of the first write since [`Transaction::keep_earlier`].
    fn earlier(&self) -> u64 {
        self.earlier.last().copied().flatten().unwrap_or(u64::MAX)
    }

    fn visible(&self, below: u64) -> Visible<'_> {
        let visible = self.pinned.as_ref().map_or(self.writes.alive(), Pinned::visible);
        Visible { below: below.min(visible.below), ..visible }
    }

    /// As [`Transaction::get`], without what was written since [`Transaction::keep_earlier`].
    pub fn get_earlier(&mut self, key: &Bytes, check: Check) -> Result<Option<Bytes>, Unready> {
        self.get_below(self.earlier(), key, check)
    }

    /// As [`Transaction::scan_packed`], without the writes since [`Transaction::keep_earlier`].
    pub fn scan_earlier(
        &mut self,
        span: &Span,
        direction: Direction,
        limit: usize,
        check: Check,
    ) -> Result<PackedRows, Unready> {
        self.scan_below(self.earlier(), span, direction, limit, check)
    }

    /// From now on, reads these rows. What was read before is still checked as of then.
    pub fn set_snapshot(&mut self, snapshot: Arc<dyn RowSnapshot>) {
        self.may_stage = self.may_stage || snapshot.feature_level() >= STAGES_LEVEL;
        (self.snapshot, self.last_found, self.gaps) = (snapshot, None, Gaps::default());
    }

    /// The committed rows, without its own writes.
    pub fn snapshot(&self) -> Arc<dyn RowSnapshot> {
        Arc::clone(&self.snapshot)
    }

    /// When the rows were committed that it reads.
    pub fn timestamp(&self) -> Timestamp {
        self.snapshot.timestamp()
    }

    #[must_use]
    pub fn scope(&self) -> crate::SnapshotScope {
        self.snapshot.scope()
    }

    /// All members can read what this feature level allows to write.
    pub fn feature_level(&self) -> u32 {
        self.snapshot.feature_level()
    }

    /// See [`RowSnapshot::shared_since`]. It says nothing about the transaction's own writes.
    pub fn shared_since(&self) -> Option<Timestamp> {
        self.snapshot.shared_since()
    }

    /// Number and size of a storage's committed rows.
    pub fn count(&self, storage: u32) -> Result<RowCount, Unready> {
        self.snapshot.count(storage)
    }

    /// See [`RowSnapshot::estimate`].
    pub fn estimate(&self, storage: u32) -> Result<RowCount, Unready> {
        self.snapshot.estimate(storage)
    }

    /// How many rows of a span it has written and not deleted, among its first `limit` writes.
    pub fn count_written(&self, span: &Span, limit: usize) -> usize {
        if span.is_empty() {
            return 0;
        }
        let written = self.writes.scan(span, Direction::Ascending, self.visible(u64::MAX));
        let written = written.take(limit).map_while(Result::ok);
        written.filter(|write| write.value.is_some() && !is_piece(&write.key)).count()
    }

    /// Cuts a span where its rows change groups, with the number of each group.
    pub fn places(&self, span: &Span) -> Result<Vec<(Span, u32)>, Unready> {
        self.snapshot.places(span)
    }

    /// The committed bytes of a storage in each group that has a range of it.
    pub fn bytes_by_group(&self, storage: u32) -> Result<BTreeMap<u32, u64>, Unready> {
        let places = self.places(&Span::prefix(&storage.to_be_bytes()))?.into_iter();
        places
            .map(|(_, group)| Ok((group, self.snapshot.count_in(group, storage)?.bytes)))
            .collect()
    }

    /// What this transaction sees under `key`, its own writes included.
    pub fn get(&mut self, key: &Bytes, check: Check) -> Result<Option<Bytes>, Unready> {
        self.get_below(u64::MAX, key, check)
    }

    fn get_below(
        &mut self,
        below: u64,
        key: &Bytes,
        check: Check,
    ) -> Result<Option<Bytes>, Unready> {
        if let Some(written) = self.writes.get(key, self.visible(below)).map_err(unreadable)? {
            return Ok(written);
        }
        if self.new_storages.binary_search(&storage_of(key)).is_ok() {
            return Ok(None);
        }
        let value = match &self.last_found {
            Some((known, value)) if known == key => Some(value.clone()),
            _ => self.gaps.get(&*self.snapshot, key)?.inspect(|value| {
                self.last_found = Some((key.clone(), value.clone()));
            }),
        };
        if check == Check::AtCommit {
            self.depend_on_key(key, self.snapshot.timestamp());
        }
        Ok(value)
    }

    /// Has the commit refused if this row changes, as a checked get does, without reading it.
    pub fn depend_on_row(&mut self, key: &Bytes) {
        if !self.writes(key) {
            self.depend_on_key(key, self.snapshot.timestamp());
        }
    }

    /// The first `limit` rows of `span` that this transaction sees. Fewer mean that there are no
    /// more. To go on, ask for the rest of the span. Of a long row, it gives the names of its
    /// pieces: see [`Transaction::whole`].
    ///
    /// A check covers the span up to the last row, or all of it if the rows ran out.
    pub fn scan(
        &mut self,
        span: &Span,
        direction: Direction,
        limit: usize,
        check: Check,
    ) -> Result<Vec<Row>, Unready> {
        self.scan_packed(span, direction, limit, check).map(PackedRows::into_rows)
    }

    /// As [`Transaction::scan`], for a reader that only borrows the rows.
    pub fn scan_packed(
        &mut self,
        span: &Span,
        direction: Direction,
        limit: usize,
        check: Check,
    ) -> Result<PackedRows, Unready> {
        self.scan_below(u64::MAX, span, direction, limit, check)
    }

    fn scan_below(
        &mut self,
        below: u64,
        span: &Span,
        direction: Direction,
        limit: usize,
        check: Check,
    ) -> Result<PackedRows, Unready> {
        let span = without_pieces(span);
        if span.is_empty() || limit == 0 {
            return Ok(PackedRows::default());
        }
        let (mut rows, mut rest, mut wanted) = (PackedRows::default(), span.clone(), limit);
        loop {
            let committed = self.snapshot.scan_packed(&rest, direction, wanted)?;
            // There may be more behind the last of them.
            let last = (committed.len() >= wanted).then(|| committed.last_key()).flatten();
            let (read, behind) = match &last {
                Some(last) => cut(&rest, last, direction),
                None => (rest, None),
            };
            let own = self.writes.scan(&read, direction, self.visible(below));
            let own = own.filter(|write| !matches!(write, Ok(write) if is_piece(&write.key)));
            merge(committed, own, direction, limit, &mut rows).map_err(unreadable)?;
            match behind.filter(|behind| rows.len() < limit && !behind.is_empty()) {
                Some(behind) => rest = behind,
                None => break,
            }
            // Own writes have hidden some of the rows.
            let doubled = wanted.saturating_mul(2).clamp(ROWS_READ_AGAIN, ROWS_READ_AGAIN_MAX);
            wanted = (limit - rows.len()).max(doubled);
        }
        self.note(check, || match &rows.last_key().filter(|_| rows.len() == limit) {
            Some(last) if planted(Bug::LastRowUnchecked) => match direction {
                Direction::Ascending => Span { end: last.clone(), ..span },
                Direction::Descending => Span { start: Span::key(last).end, ..span },
            },
            Some(last) => cut(&span, last, direction).0,
            None => span,
        });
        Ok(rows)
    }

    /// The whole row of which `stored` was read. Ask [`Pieces::of`] first how large it is.
    pub fn whole(&self, key: &[u8], stored: &[u8]) -> Result<Bytes, Unready> {
        let Some(pieces) = Pieces::of(key, stored) else {
            return Ok(Bytes::copy_from_slice(stored));
        };
        let mut row = Vec::with_capacity(pieces.bytes());
        self.prefetch_keys(pieces.keys());
        for key in pieces.keys() {
            // Without it, others have written the row since it was read, and the snapshot is newer.
            row.extend_from_slice(&self.piece(&key)?.ok_or(Unready::Missed)?);
        }
        match row.len() == pieces.bytes() {
            true => Ok(row.into()),
            false => Err(Unready::Failed("a long row is corrupt".to_owned())),
        }
    }

    /// A piece of a row that was read, even if the transaction has deleted the row since.
    fn piece(&self, key: &Bytes) -> Result<Option<Bytes>, Unready> {
        match self.writes.any_value(key).map_err(unreadable)? {
            Some(written) => Ok(Some(written)),
            None => self.snapshot.get(key),
        }
    }

    /// Writes a row, in pieces if it has more than `piece_bytes`. Then `name` must be new. Those of
    /// the row that it replaces have to be deleted: see [`Transaction::delete_pieces`].
    pub fn put_row(&mut self, key: Bytes, row: Bytes, piece_bytes: usize, name: RowName) {
        let storage = key.first_chunk().copied();
        let may_be_long = self.snapshot.feature_level() >= LONG_ROWS_LEVEL;
        let Some(storage) = storage.filter(|_| row.len() > piece_bytes && may_be_long) else {
            return self.put(key, row);
        };
        let (pieces, names) = Pieces::cut(storage, &row, piece_bytes, name);
        pieces.into_iter().for_each(|(key, piece)| self.put(key, piece));
        self.put(key, names);
    }

    /// Deletes the pieces of a row that is about to be deleted or written again. `stored` is what
    /// lies in its place.
    pub fn delete_pieces(&mut self, key: &[u8], stored: &[u8]) {
        let pieces = Pieces::of(key, stored);
        pieces.iter().flat_map(Pieces::keys).for_each(|piece| self.delete(piece));
    }

    /// Whether it will change this row.
    #[must_use]
    pub fn writes(&self, key: &[u8]) -> bool {
        match self.writes.get(key, self.visible(u64::MAX)) {
            Ok(written) => written.is_some(),
            Err(failure) => {
                self.failure.get_or_init(|| failure);
                false
            }
        }
    }

    /// Whether it will delete this row.
    #[must_use]
    pub fn deletes(&self, key: &[u8]) -> bool {
        let written = self.writes.get(key, self.visible(u64::MAX));
        matches!(written.map_err(|failure| self.failure.get_or_init(|| failure)), Ok(Some(None)))
    }

    /// The first `limit` keys of a span that it will write or delete, without pieces.
    pub fn written_keys(&self, span: &Span, limit: usize) -> Vec<Bytes> {
        let written = self.writes.scan(span, Direction::Ascending, self.visible(u64::MAX));
        let keys = written.map_while(|write| {
            write
                .map(|write| write.key)
                .map_err(|failure| self.failure.get_or_init(|| failure))
                .ok()
        });
        keys.filter(|key| !is_piece(key)).take(limit).collect()
    }

    pub fn put(&mut self, key: Bytes, value: Bytes) {
        self.has_put = true;
        self.writes.write(key, Some(value));
    }

    /// Writes many rows of one table, sorted by key. They need not pass through memory.
    pub fn put_sorted(
        &mut self,
        rows: impl DoubleEndedIterator<Item = Row> + Clone,
        space: &TempSpace,
    ) -> Result<(), SpillError> {
        let first = rows.clone().next();
        let is_local = first.is_some_and(|(key, _)| self.local.contains(&storage_of(&key)));
        if self.may_stage && !is_local {
            self.has_put = true;
            return self.writes.write_run(rows, space);
        }
        rows.for_each(|(key, value)| self.put(key, value));
        Ok(())
    }

    /// Each row that it has put into a storage since a savepoint, in ascending order of keys. A key
    /// that was put several times comes with all its values.
    pub fn puts_since(
        &mut self,
        savepoint: Savepoint,
        storage: u32,
    ) -> impl Iterator<Item = Result<Row, SpillError>> + use<> {
        let span = Span::prefix(&storage.to_be_bytes());
        let put = move |Record { key, number, value }| {
            Some((key, value.filter(|_| number >= savepoint.0)?))
        };
        let writes = self.writes.freeze_all_of(storage).within(&span);
        writes.filter_map(move |write| write.map(put).transpose())
    }

    pub fn delete(&mut self, key: Bytes) {
        self.writes.write(key, None);
    }

    pub fn savepoint(&self) -> Savepoint {
        Savepoint(self.writes.top())
    }

    /// Takes back all writes since `savepoint`. What was read since then is still checked.
    pub fn roll_back_to(&mut self, savepoint: Savepoint) {
        assert!(!self.is_sealed, "a sealed transaction can only commit or end");
        self.writes.roll_back_to(savepoint.0);
    }

    /// Has the commit refused if one of these rows has changed since an earlier snapshot.
    pub fn depend_on(&mut self, span: Span, since: Timestamp) {
        if self.may_stage && span.is_key() {
            return self.depend_on_key(&span.start, since);
        }
        self.last_read = self.last_read.max(since);
        self.reads.note(span, since);
    }

    fn depend_on_key(&mut self, key: &Bytes, since: Timestamp) {
        self.last_read = self.last_read.max(since);
        if !self.may_stage {
            self.reads.note(Span::key(key), since);
        } else if !self.local.contains(&storage_of(key)) {
            self.key_reads.note(key, since);
        }
    }

    pub fn has_checked_reads(&self) -> bool {
        self.last_read > Timestamp::default()
    }

    pub fn read_mark(&self) -> ReadMark {
        ReadMark { ranges: self.reads.mark(), keys: self.key_reads.next() }
    }

    /// For reads that have had no effect, not even on what the client knows. Some may still be
    /// checked.
    pub fn forget_reads_since(&mut self, mark: ReadMark) {
        if !self.is_sealed {
            self.reads.forget_since(mark.ranges);
            self.key_reads.forget_from(mark.keys);
        }
    }

    /// Removes the reads since `mark`, which the caller then has to add to the commit. `None` if
    /// they have spilled or were joined with earlier ones: then they stay.
    pub fn take_reads_since(&mut self, mark: ReadMark) -> Option<Vec<Read>> {
        let ranges = self.reads.since(mark.ranges)?.iter().cloned();
        let reads = ranges.chain(self.key_reads.starting_at(mark.keys)?).collect();
        self.forget_reads_since(mark);
        Some(reads)
    }

    /// Memory that the writes and the reads of single keys take.
    pub fn held_bytes(&self) -> usize {
        self.writes.held_bytes() + self.key_reads.held_bytes()
    }

    /// Frees the memory of writes that were rolled back. Otherwise that happens once they are many.
    pub fn purge(&mut self) {
        self.writes.purge();
    }

    /// Whether it has temporary files.
    pub fn is_spilled(&self) -> bool {
        self.writes.is_spilled() || self.key_reads.is_spilled()
    }

    /// Whether it can spill, and be staged.
    pub fn may_stage(&self) -> bool {
        self.may_stage
    }

    /// The memory that a spill would free, at most.
    pub fn spillable_bytes(&self) -> usize {
        match self.may_stage && !self.is_ending {
            true => self.writes.spillable_bytes() + self.key_reads.spillable_bytes(),
            false => 0,
        }
    }

    /// Whether it is time to [spill](Transaction::spill).
    pub fn is_full(&self) -> bool {
        Threshold::SpilledWriteBytes.is_exceeded(self.spillable_bytes(), SPILLED_BYTES)
    }

    /// Moves what it can to temporary files. After an error, it has the same rows as before. Then
    /// [`Transaction::take_bulk`] must come before the commit.
    pub fn spill(&mut self, space: &TempSpace) -> Result<(), SpillError> {
        if self.spillable_bytes() == 0 {
            return Ok(());
        }
        self.writes.spill(&self.local, space)?;
        self.key_reads.spill(space)
    }

    /// Whether it has something to commit.
    pub fn has_writes(&self) -> bool {
        self.is_sealed || self.writes.top() > 0
    }

    /// Whether it has written a row, also one that it has rolled back. Deletions do not count.
    pub fn has_put(&self) -> bool {
        self.has_put
    }

    /// The command that commits this transaction. One without writes needs none.
    pub fn commit(self) -> Commit {
        assert!(!self.is_spilled(), "the bulk is taken before the commit");
        let writes = self.writes.into_writes();
        let mut reads = self.reads.into_reads(self.key_reads.into_reads());
        let last = reads.iter().map(|read| read.since).max().unwrap_or_default();
        if last < self.last_read {
            // An earlier read covers the last one, but the commit has to come after both.
            let nothing = Span { start: Bytes::new(), end: Bytes::new() };
            reads.push(Read { span: nothing, since: self.last_read });
        }
        if planted(Bug::ReadsRenewed) {
            reads.iter_mut().for_each(|read| read.since = self.snapshot.timestamp());
        }
        Commit { reads, writes, ..Commit::default() }
    }

    fn note(&mut self, check: Check, span: impl FnOnce() -> Span) {
        if check == Check::AtCommit {
            self.depend_on(span(), self.snapshot.timestamp());
        }
    }
}

/// The part of a span that a scan has read, and the part behind it.
fn cut(span: &Span, last: &Bytes, direction: Direction) -> (Span, Option<Span>) {
    let Span { start, end } = span.clone();
    match direction {
        Direction::Ascending => {
            let next = Span::key(last).end;
            (Span { start, end: next.clone() }, Some(Span { start: next, end }))
        }
        Direction::Descending => {
            (Span { start: last.clone(), end }, Some(Span { start, end: last.clone() }))
        }
    }
}

/// Adds the rows that a transaction sees, which has written some of them, until there are `limit`.
fn merge(
    committed: PackedRows,
    own: impl Iterator<Item = Result<Record, SpillError>>,
    direction: Direction,
    limit: usize,
    rows: &mut PackedRows,
) -> Result<(), SpillError> {
    let mut own = own.peekable();
    if own.peek().is_none() && rows.len() + committed.len() <= limit {
        rows.append(committed);
        return Ok(());
    }
    let order = |theirs: &[u8], ours: &[u8]| match direction {
        Direction::Ascending => theirs.cmp(ours),
        Direction::Descending => ours.cmp(theirs),
    };
    let mut committed = committed.iter().peekable();
    while rows.len() < limit {
        let Some(Record { key, value, .. }) = own.next().transpose()? else { break };
        while rows.len() < limit
            && let Some((theirs, value)) =
                committed.next_if(|(theirs, _)| order(theirs, &key) == Ordering::Less)
        {
            rows.push(theirs, value);
        }
        committed.next_if(|(theirs, _)| *theirs == key);
        if let Some(value) = value.filter(|_| rows.len() < limit) {
            rows.push(&key, &value);
        }
    }
    let left = limit - rows.len();
    committed.take(left).for_each(|(key, value)| rows.push(key, value));
    Ok(())
}

fn unreadable(failure: SpillError) -> Unready {
    Unready::Failed(match failure {
        SpillError::DiskFull(reason) | SpillError::Failed(reason) => reason,
        SpillError::OverLimit(_) => "a temporary file cannot be read".to_owned(),
    })
}

#[cfg(test)]
mod tests;
