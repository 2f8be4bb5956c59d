//! Transaction: reads from a snapshot, and keeps its writes until they are committed.

mod snapshot;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use mutants::{Bug, planted};
use rows::{Commit, Read, RowCount, Span, Timestamp, Write};

pub use self::snapshot::Snapshot;
use crate::long_row::{LONG_ROWS_LEVEL, Pieces, RowName, without_pieces};
use crate::read_set::{ReadMark, ReadSet};
use crate::{Direction, Row, RowView, Unready};

/// Whether a commit is refused if what was read has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// SERIALIZABLE: all reads. READ COMMITTED: what an update or a constraint relies on.
    AtCommit,
    /// READ COMMITTED: what was only looked at.
    Never,
}

/// A place to which the transaction's writes can go back. The default is its beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Savepoint(usize);

/// One write, and what the transaction had written there before.
struct Undo {
    key: Bytes,
    before: Option<Option<Bytes>>,
}

pub struct Transaction {
    view: Arc<dyn RowView>,
    reads: ReadSet,
    /// The last moment of a read that is checked.
    last_read: Timestamp,
    writes: BTreeMap<Bytes, Option<Bytes>>,
    undo: Vec<Undo>,
    /// Memory that `writes` and `undo` take, about.
    held_bytes: usize,
    /// For each statement that runs now, the innermost last: what had been written under the keys
    /// that were written since [`Transaction::keep_earlier`]. Empty stands for one `None`.
    earlier: Vec<Option<Earlier>>,
    /// The last row that a get has found in the view. A writer asks for it again.
    last_found: Option<Row>,
}

type Earlier = BTreeMap<Bytes, Option<Option<Bytes>>>;

/// Least rows that a scan reads after own deletions have hidden those that it has read.
const ROWS_READ_AGAIN: usize = 64;
/// Memory of one write besides its key and value, about.
const WRITE_BYTES: usize = 160;

fn size(key: &Bytes, value: Option<&Bytes>) -> usize {
    WRITE_BYTES + key.len() + value.map_or(0, Bytes::len)
}

impl Transaction {
    pub fn new(view: Arc<dyn RowView>) -> Self {
        Self {
            view,
            reads: ReadSet::default(),
            last_read: Timestamp::default(),
            writes: BTreeMap::new(),
            undo: Vec::new(),
            held_bytes: 0,
            earlier: Vec::new(),
            last_found: None,
        }
    }

    /// From now on, writes can be looked behind: see [`Transaction::scan_earlier`].
    pub fn keep_earlier(&mut self) {
        match self.earlier.last_mut() {
            Some(innermost) => _ = innermost.get_or_insert_default(),
            None => self.earlier.push(Some(Earlier::new())),
        }
    }

    pub fn forget_earlier(&mut self) {
        self.earlier.clear();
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

    /// `None` if nothing was written since then.
    fn earlier(&self) -> Option<&Earlier> {
        self.earlier.last()?.as_ref().filter(|earlier| !earlier.is_empty())
    }

    /// As [`Transaction::get`], without what was written since [`Transaction::keep_earlier`].
    pub fn get_earlier(&mut self, key: &Bytes, check: Check) -> Result<Option<Bytes>, Unready> {
        match self.earlier().and_then(|earlier| earlier.get(key)) {
            None => self.get(key, check),
            Some(Some(before)) => Ok(before.clone()),
            Some(None) => {
                let value = self.view.get(key)?;
                self.note(check, || Span::key(key));
                Ok(value)
            }
        }
    }

    /// As [`Transaction::scan`], without what was written since [`Transaction::keep_earlier`].
    pub fn scan_earlier(
        &mut self,
        span: &Span,
        direction: Direction,
        limit: usize,
        check: Check,
    ) -> Result<Vec<Row>, Unready> {
        let Some(earlier) = self.earlier().filter(|_| !span.is_empty()) else {
            return self.scan(span, direction, limit, check);
        };
        let before = |(key, value): (&Bytes, &Option<Bytes>)| {
            let value = earlier.get(key).map_or_else(|| Some(value.clone()), Clone::clone);
            Some((key.clone(), value?))
        };
        let own = self.writes.range(span.start.clone()..span.end.clone());
        let own = own.filter_map(before).collect();
        let all = std::mem::replace(&mut self.writes, own);
        let found = self.scan(span, direction, limit, check);
        self.writes = all;
        found
    }

    /// From now on, reads these rows. What was read before is still checked as of then.
    pub fn set_view(&mut self, view: Arc<dyn RowView>) {
        (self.view, self.last_found) = (view, None);
    }

    /// The committed rows, without its own writes.
    pub fn view(&self) -> Arc<dyn RowView> {
        Arc::clone(&self.view)
    }

    /// When the rows were committed that it reads.
    pub fn timestamp(&self) -> Timestamp {
        self.view.timestamp()
    }

    /// All members can read what this feature level allows to write.
    pub fn feature_level(&self) -> u32 {
        self.view.feature_level()
    }

    /// See [`RowView::shared_since`]. It says nothing about the transaction's own writes.
    pub fn shared_since(&self) -> Option<Timestamp> {
        self.view.shared_since()
    }

    /// Number and size of a storage's committed rows.
    pub fn count(&self, storage: u32) -> Result<RowCount, Unready> {
        self.view.count(storage)
    }

    /// How many rows of a span it has written and not deleted, among its first `limit` writes.
    pub fn count_written(&self, span: &Span, limit: usize) -> usize {
        let written = self.writes.range(span.start.clone()..span.end.clone());
        written.take(limit).filter(|(_, value)| value.is_some()).count()
    }

    /// Cuts a span where its rows change groups, with the number of each group.
    pub fn places(&self, span: &Span) -> Result<Vec<(Span, u32)>, Unready> {
        self.view.places(span)
    }

    /// What this transaction sees under `key`, its own writes included.
    pub fn get(&mut self, key: &Bytes, check: Check) -> Result<Option<Bytes>, Unready> {
        if let Some(written) = self.writes.get(key) {
            return Ok(written.clone());
        }
        let value = match &self.last_found {
            Some((known, value)) if known == key => Some(value.clone()),
            _ => self.view.get(key)?,
        };
        if let Some(value) = &value {
            self.last_found = Some((key.clone(), value.clone()));
        }
        self.note(check, || Span::key(key));
        Ok(value)
    }

    /// Has the commit refused if this row changes, as a checked get does, without reading it.
    pub fn rely_on_row(&mut self, key: &Bytes) {
        if !self.writes(key) {
            self.note(Check::AtCommit, || Span::key(key));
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
        let span = without_pieces(span);
        if span.is_empty() || limit == 0 {
            return Ok(Vec::new());
        }
        let (mut rows, mut rest, mut wanted) = (Vec::new(), span.clone(), limit);
        loop {
            let committed = self.view.scan(&rest, direction, wanted)?;
            // There may be more behind the last of them.
            let last = committed.last().filter(|_| committed.len() >= wanted);
            let (read, behind) = match last {
                Some((last, _)) => cut(&rest, last, direction),
                None => (rest, None),
            };
            let left = limit - rows.len();
            let own = self.writes.range(read.start..read.end);
            match direction {
                Direction::Ascending => rows.extend(merge(committed, own, Bytes::cmp).take(left)),
                Direction::Descending => {
                    let order = |one: &Bytes, other: &Bytes| other.cmp(one);
                    rows.extend(merge(committed, own.rev(), order).take(left));
                }
            }
            match behind.filter(|behind| rows.len() < limit && !behind.is_empty()) {
                Some(behind) => rest = behind,
                None => break,
            }
            // Own writes have hidden some of the rows.
            wanted = (limit - rows.len()).max(ROWS_READ_AGAIN);
        }
        self.note(check, || match rows.last().filter(|_| rows.len() == limit) {
            Some((last, _)) if planted(Bug::LastRowUnchecked) => match direction {
                Direction::Ascending => Span { end: last.clone(), ..span },
                Direction::Descending => Span { start: Span::key(last).end, ..span },
            },
            Some((last, _)) => cut(&span, last, direction).0,
            None => span,
        });
        Ok(rows)
    }

    /// The whole row of which `stored` was read. Ask [`Pieces::of`] first how large it is.
    pub fn whole(&self, key: &[u8], stored: &Bytes) -> Result<Bytes, Unready> {
        let Some(pieces) = Pieces::of(key, stored) else { return Ok(stored.clone()) };
        let mut row = Vec::with_capacity(pieces.bytes());
        for key in pieces.keys() {
            row.extend_from_slice(&self.piece(&key)?);
        }
        match row.len() == pieces.bytes() {
            true => Ok(row.into()),
            false => Err(Unready::Failed("a long row is damaged".to_owned())),
        }
    }

    /// A piece of a row that was read, even if the transaction has deleted the row since.
    fn piece(&self, key: &Bytes) -> Result<Bytes, Unready> {
        if let Some(Some(written)) = self.writes.get(key) {
            return Ok(written.clone());
        }
        if let Some(committed) = self.view.get(key)? {
            return Ok(committed);
        }
        let mut undone = self.undo.iter().rev().filter(|undo| undo.key == *key);
        let written = undone.find_map(|undo| undo.before.clone().flatten());
        // Others have written the row since it was read, and the view is newer.
        written.ok_or(Unready::Missed)
    }

    /// Writes a row, in pieces if it has more than `piece_bytes`. Then `name` must be new. Those of
    /// the row that it replaces have to be deleted: see [`Transaction::delete_pieces`].
    pub fn put_row(&mut self, key: Bytes, row: Bytes, piece_bytes: usize, name: RowName) {
        let storage = key.first_chunk().copied();
        let may_be_long = self.view.feature_level() >= LONG_ROWS_LEVEL;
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
        self.writes.contains_key(key)
    }

    pub fn put(&mut self, key: Bytes, value: Bytes) {
        self.write(key, Some(value));
    }

    pub fn delete(&mut self, key: Bytes) {
        self.write(key, None);
    }

    pub fn savepoint(&self) -> Savepoint {
        Savepoint(self.undo.len())
    }

    /// Takes back all writes since `savepoint`. What was read since then is still checked.
    pub fn roll_back_to(&mut self, savepoint: Savepoint) {
        assert!(savepoint.0 <= self.undo.len(), "this savepoint was rolled back already");
        for Undo { key, before } in self.undo.drain(savepoint.0..).rev() {
            let undone = match before {
                Some(value) => self.writes.insert(key.clone(), value),
                None => self.writes.remove(&key),
            };
            self.held_bytes -= size(&key, undone.flatten().as_ref());
        }
    }

    /// Has the commit refused if one of these rows has changed since an earlier view.
    pub fn rely_on(&mut self, span: Span, since: Timestamp) {
        self.last_read = self.last_read.max(since);
        self.reads.note(span, since);
    }

    pub fn read_mark(&self) -> ReadMark {
        self.reads.mark()
    }

    /// For reads that have had no effect, not even on what the client knows. Some may still be
    /// checked.
    pub fn forget_reads_since(&mut self, mark: ReadMark) {
        self.reads.forget_since(mark);
    }

    /// Memory that the writes take, with what is needed to go back to savepoints.
    pub fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    pub fn has_writes(&self) -> bool {
        !self.writes.is_empty()
    }

    /// The command that commits this transaction. One without writes needs none.
    pub fn commit(self) -> Commit {
        let writes = self.writes.into_iter().map(|(key, value)| Write { key, value }).collect();
        let mut reads = self.reads.into_reads();
        let last = reads.iter().map(|read| read.since).max().unwrap_or_default();
        if last < self.last_read {
            // An earlier read covers the last one, but the commit has to come after both.
            let nothing = Span { start: Bytes::new(), end: Bytes::new() };
            reads.push(Read { span: nothing, since: self.last_read });
        }
        if planted(Bug::ReadsRenewed) {
            reads.iter_mut().for_each(|read| read.since = self.view.timestamp());
        }
        Commit { reads, writes, ..Commit::default() }
    }

    fn write(&mut self, key: Bytes, value: Option<Bytes>) {
        self.held_bytes += size(&key, value.as_ref());
        let before = self.writes.insert(key.clone(), value);
        for earlier in self.earlier.iter_mut().flatten() {
            earlier.entry(key.clone()).or_insert_with(|| before.clone());
        }
        self.undo.push(Undo { key, before });
    }

    fn note(&mut self, check: Check, span: impl FnOnce() -> Span) {
        if check == Check::AtCommit {
            self.rely_on(span(), self.view.timestamp());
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

/// The rows that a transaction sees, which has written some of them. Both are in the same order.
fn merge<'a>(
    committed: Vec<Row>,
    own: impl Iterator<Item = (&'a Bytes, &'a Option<Bytes>)>,
    order: impl Fn(&Bytes, &Bytes) -> Ordering,
) -> impl Iterator<Item = Row> {
    let (mut committed, mut own) = (committed.into_iter().peekable(), own.peekable());
    std::iter::from_fn(move || {
        loop {
            let next = match (committed.peek(), own.peek()) {
                (Some((theirs, _)), Some((ours, _))) => order(theirs, ours),
                (_, None) => Ordering::Less,
                (None, _) => Ordering::Greater,
            };
            if next == Ordering::Less {
                return committed.next();
            }
            if next == Ordering::Equal {
                committed.next();
            }
            if let Some((key, Some(value))) = own.next() {
                return Some((key.clone(), value.clone()));
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    struct Fixed(BTreeMap<Bytes, Bytes>, Timestamp);

    impl RowView for Fixed {
        fn timestamp(&self) -> Timestamp {
            self.1
        }

        fn count(&self, _: u32) -> Result<RowCount, Unready> {
            Ok(RowCount { rows: self.0.len() as u64, bytes: 0 })
        }

        fn places(&self, span: &Span) -> Result<Vec<(Span, u32)>, Unready> {
            Ok(vec![(span.clone(), 0)])
        }

        fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Unready> {
            Ok(self.0.get(key).cloned())
        }

        fn scan(&self, span: &Span, way: Direction, limit: usize) -> Result<Vec<Row>, Unready> {
            let rows = self.0.iter().filter(|(key, _)| span.contains(key));
            let rows = rows.map(|(key, value)| (key.clone(), value.clone()));
            Ok(match way {
                Direction::Ascending => rows.take(limit).collect(),
                Direction::Descending => rows.rev().take(limit).collect(),
            })
        }
    }

    fn bytes(text: &str) -> Bytes {
        Bytes::copy_from_slice(text.as_bytes())
    }

    fn view(at: u64) -> Arc<dyn RowView> {
        let rows = ["a", "b", "c"].map(|key| (bytes(key), bytes("old")));
        Arc::new(Fixed(rows.into(), Timestamp(at)))
    }

    fn transaction() -> Transaction {
        Transaction::new(view(7))
    }

    fn read(span: Span, since: u64) -> Read {
        Read { span, since: Timestamp(since) }
    }

    fn keys(rows: Vec<Row>) -> Vec<Bytes> {
        rows.into_iter().map(|(key, _)| key).collect()
    }

    #[test]
    fn a_scan_sees_own_writes_and_is_not_cut_short_by_own_deletes() {
        let mut transaction = transaction();
        transaction.delete(bytes("a"));
        transaction.put(bytes("d"), bytes("new"));

        let all = Span { start: bytes("a"), end: bytes("z") };
        let first = transaction.scan(&all, Direction::Ascending, 2, Check::AtCommit).unwrap();
        assert_eq!(keys(first), ["b", "c"]);
        let last = transaction.scan(&all, Direction::Descending, 2, Check::Never).unwrap();
        assert_eq!(keys(last), ["d", "c"]);

        let commit = transaction.commit();
        let fetched = Span { start: bytes("a"), end: bytes("c\0") };
        assert_eq!(commit.reads, [read(fetched, 7)], "a read that is never checked is not sent");
        assert_eq!(commit.writes.len(), 2);
    }

    #[test]
    fn a_scan_relies_on_what_it_has_fetched() {
        let span = |start, end| Span { start: bytes(start), end: bytes(end) };
        for (direction, limit, relied_on) in [
            (Direction::Ascending, 1, span("0", "a\0")),
            (Direction::Ascending, 3, span("0", "c\0")),
            (Direction::Ascending, 4, span("0", "z")),
            (Direction::Descending, 2, span("b", "z")),
            (Direction::Descending, 4, span("0", "z")),
        ] {
            let mut transaction = transaction();
            transaction.scan(&span("0", "z"), direction, limit, Check::AtCommit).unwrap();
            assert_eq!(transaction.commit().reads, [read(relied_on, 7)], "{direction:?} {limit}");
        }
    }

    #[test]
    fn reads_can_look_behind_later_writes() {
        let mut transaction = transaction();
        transaction.put(bytes("d"), bytes("own"));
        transaction.keep_earlier();
        transaction.delete(bytes("a"));
        transaction.put(bytes("d"), bytes("later"));
        transaction.put(bytes("e"), bytes("new"));
        let all = Span { start: bytes("a"), end: bytes("z") };
        let way = Direction::Ascending;
        let earlier = transaction.scan_earlier(&all, way, 9, Check::Never).unwrap();
        assert_eq!(earlier[3], (bytes("d"), bytes("own")));
        assert_eq!(keys(earlier), ["a", "b", "c", "d"]);
        let got =
            ["a", "d", "e"].map(|key| transaction.get_earlier(&bytes(key), Check::Never).unwrap());
        assert_eq!(got, [Some(bytes("old")), Some(bytes("own")), None]);
        let now = transaction.scan(&all, way, 9, Check::Never).unwrap();
        assert_eq!(keys(now), ["b", "c", "d", "e"]);
    }

    #[test]
    fn a_statement_within_another_looks_behind_its_own_writes_only() {
        let mut transaction = transaction();
        transaction.keep_earlier();
        transaction.put(bytes("d"), bytes("first"));
        let depth = transaction.enter();
        transaction.keep_earlier();
        transaction.put(bytes("d"), bytes("second"));
        let seen = |transaction: &mut Transaction| {
            transaction.get_earlier(&bytes("d"), Check::Never).unwrap()
        };
        assert_eq!(seen(&mut transaction), Some(bytes("first")));
        transaction.leave(depth);
        assert_eq!(seen(&mut transaction), None);
    }

    /// Compares scans with those of a map that has the same rows.
    #[test]
    fn scans_of_any_length_see_what_was_written() {
        let key = |number: u32| Bytes::copy_from_slice(&number.to_be_bytes());
        let old: BTreeMap<Bytes, Bytes> =
            (0..400).map(|number| (key(2 * number), bytes("old"))).collect();
        let mut transaction = Transaction::new(Arc::new(Fixed(old.clone(), Timestamp(7))));
        let mut seen = old;
        for number in 0..500 {
            // All from 200 to 500 are deleted.
            if number % 3 == 0 || (200..500).contains(&number) {
                transaction.delete(key(number));
                seen.remove(&key(number));
            } else if number % 5 < 2 {
                transaction.put(key(number), bytes("new"));
                seen.insert(key(number), bytes("new"));
            }
        }
        for (start, end) in [(0, 800), (100, 300), (201, 499), (450, 451), (700, 900)] {
            let span = Span { start: key(start), end: key(end) };
            for limit in [1, 2, 7, 64, 100, usize::MAX] {
                let inside = seen.range(span.start.clone()..span.end.clone());
                let inside = inside.map(|(key, value)| (key.clone(), value.clone()));
                let mut scan = |direction| transaction.scan(&span, direction, limit, Check::Never);
                let expected: Vec<Row> = inside.clone().take(limit).collect();
                assert_eq!(scan(Direction::Ascending), Ok(expected), "{start} to {end}");
                let expected: Vec<Row> = inside.rev().take(limit).collect();
                assert_eq!(scan(Direction::Descending), Ok(expected), "{start} to {end}");
            }
        }
    }

    /// Trap: a scan in parts took time for all own writes behind each part.
    #[test]
    fn a_scan_asks_for_no_more_rows_because_of_own_writes_behind_them() {
        struct Wanted(AtomicUsize);
        impl RowView for Wanted {
            fn timestamp(&self) -> Timestamp {
                Timestamp(7)
            }

            fn places(&self, _: &Span) -> Result<Vec<(Span, u32)>, Unready> {
                Err(Unready::Unsettled)
            }

            fn get(&self, _: &[u8]) -> Result<Option<Bytes>, Unready> {
                Ok(None)
            }

            fn scan(&self, _: &Span, _: Direction, limit: usize) -> Result<Vec<Row>, Unready> {
                self.0.fetch_add(limit, Relaxed);
                Ok(Vec::new())
            }

            fn count(&self, _: u32) -> Result<RowCount, Unready> {
                Err(Unready::Unsettled)
            }
        }
        let view = Arc::new(Wanted(AtomicUsize::new(0)));
        let mut transaction = Transaction::new(view.clone());
        (0..1000_u32).for_each(|row| transaction.put(row.to_be_bytes().to_vec().into(), bytes("")));
        let all = Span { start: Bytes::new(), end: bytes("z") };
        let first = transaction.scan(&all, Direction::Ascending, 2, Check::Never);
        assert_eq!(first.map(|rows| rows.len()), Ok(2));
        assert_eq!(view.0.load(Relaxed), 2);
    }

    #[test]
    fn a_savepoint_takes_back_writes_but_no_reads() {
        let mut transaction = transaction();
        transaction.put(bytes("a"), bytes("first"));
        let (savepoint, held) = (transaction.savepoint(), transaction.held_bytes());
        transaction.put(bytes("a"), bytes("second"));
        transaction.delete(bytes("b"));
        assert_eq!(transaction.get(&bytes("c"), Check::AtCommit), Ok(Some(bytes("old"))));

        assert!(transaction.held_bytes() > held);
        transaction.roll_back_to(savepoint);
        assert_eq!(transaction.held_bytes(), held);
        assert_eq!(transaction.get(&bytes("a"), Check::AtCommit), Ok(Some(bytes("first"))));
        assert_eq!(transaction.get(&bytes("b"), Check::Never), Ok(Some(bytes("old"))));

        let commit = transaction.commit();
        assert_eq!(commit.reads, [read(Span::key(&bytes("c")), 7)]);
        assert_eq!(commit.writes.len(), 1);
    }

    /// A view whose members can read long rows.
    struct Current(Fixed);

    impl RowView for Current {
        fn timestamp(&self) -> Timestamp {
            self.0.timestamp()
        }

        fn feature_level(&self) -> u32 {
            LONG_ROWS_LEVEL
        }

        fn count(&self, storage: u32) -> Result<RowCount, Unready> {
            self.0.count(storage)
        }

        fn places(&self, span: &Span) -> Result<Vec<(Span, u32)>, Unready> {
            self.0.places(span)
        }

        fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Unready> {
            self.0.get(key)
        }

        fn scan(&self, span: &Span, way: Direction, limit: usize) -> Result<Vec<Row>, Unready> {
            self.0.scan(span, way, limit)
        }
    }

    /// What is there after a commit.
    fn committed(transaction: Transaction, mut rows: BTreeMap<Bytes, Bytes>) -> Fixed {
        for Write { key, value } in transaction.commit().writes {
            match value {
                Some(value) => rows.insert(key, value),
                None => rows.remove(&key),
            };
        }
        Fixed(rows, Timestamp(8))
    }

    #[test]
    fn a_long_row_is_read_whole_and_leaves_nothing_behind() {
        let key = bytes("tab:long");
        let mut transaction = Transaction::new(Arc::new(Current(Fixed([].into(), Timestamp(7)))));
        let row = bytes("a row of some length");
        transaction.put_row(key.clone(), row.clone(), 6, [1; 20]);
        transaction.put_row(bytes("tab:short"), bytes("short"), 6, [2; 20]);
        let after = committed(transaction, [].into());
        assert_eq!(after.0.len(), 6, "two rows, and four pieces");

        let mut transaction = Transaction::new(Arc::new(Current(after)));
        let all = Span::prefix(b"tab:");
        let rows = transaction.scan(&all, Direction::Descending, 9, Check::AtCommit).unwrap();
        assert_eq!(keys(rows.clone()), ["tab:short", "tab:long"]);
        let stored = &rows[1].1;
        assert_eq!(transaction.whole(&key, stored), Ok(row.clone()));
        assert_eq!(transaction.whole(&rows[0].0, &rows[0].1), Ok(bytes("short")));

        transaction.delete_pieces(&key, stored);
        transaction.put_row(key.clone(), bytes("another long row"), 6, [3; 20]);
        assert_eq!(transaction.whole(&key, stored), Ok(row), "it was read before");
        let again = transaction.get(&key, Check::Never).unwrap().unwrap();
        transaction.delete_pieces(&key, &again);
        transaction.delete(key.clone());
        assert_eq!(transaction.whole(&key, &again), Ok(bytes("another long row")));
        assert_eq!(transaction.commit().writes.iter().filter(|one| one.value.is_some()).count(), 0);
    }

    #[test]
    fn rows_have_no_pieces_while_older_members_read_them() {
        let mut transaction = transaction();
        transaction.put_row(bytes("tab:long"), bytes("a long row"), 6, [1; 20]);
        assert_eq!(transaction.commit().writes.len(), 1);
    }

    #[test]
    fn a_commit_comes_after_a_read_that_an_earlier_one_covers() {
        let mut transaction = transaction();
        transaction.get(&bytes("a"), Check::AtCommit).expect("it is there");
        transaction.set_view(view(9));
        transaction.get(&bytes("a"), Check::AtCommit).expect("it is there");
        let commit = transaction.commit();
        assert_eq!(commit.reads[0], read(Span::key(&bytes("a")), 7));
        assert_eq!(commit.start(), Timestamp(9));
    }

    /// Trap: the view that stands for rows that cannot be read has no real timestamp.
    #[test]
    fn a_read_that_fails_is_not_checked() {
        struct Broken;
        impl RowView for Broken {
            fn timestamp(&self) -> Timestamp {
                Timestamp(u64::MAX)
            }

            fn places(&self, _: &Span) -> Result<Vec<(Span, u32)>, Unready> {
                Err(Unready::Unsettled)
            }

            fn get(&self, _: &[u8]) -> Result<Option<Bytes>, Unready> {
                Err(Unready::Unsettled)
            }

            fn scan(&self, _: &Span, _: Direction, _: usize) -> Result<Vec<Row>, Unready> {
                Err(Unready::Unsettled)
            }

            fn count(&self, _: u32) -> Result<RowCount, Unready> {
                Err(Unready::Unsettled)
            }
        }
        let mut transaction = transaction();
        transaction.set_view(Arc::new(Broken));
        let all = Span { start: bytes("a"), end: bytes("z") };
        transaction.get(&bytes("a"), Check::AtCommit).expect_err("it cannot be read");
        transaction.scan(&all, Direction::Ascending, 1, Check::AtCommit).expect_err("nor these");
        assert_eq!(transaction.commit().reads, []);
    }

    #[test]
    fn a_row_is_read_again_in_a_new_view() {
        let mut transaction = transaction();
        assert_eq!(transaction.get(&bytes("a"), Check::Never), Ok(Some(bytes("old"))));
        transaction.set_view(Arc::new(Fixed([(bytes("a"), bytes("new"))].into(), Timestamp(8))));
        assert_eq!(transaction.get(&bytes("a"), Check::Never), Ok(Some(bytes("new"))));
        transaction.get(&bytes("a"), Check::AtCommit).expect("it is known");
        assert_eq!(transaction.commit().reads, [read(Span::key(&bytes("a")), 8)]);
    }

    #[test]
    fn each_read_is_checked_since_the_view_that_it_used() {
        let mut transaction = transaction();
        transaction.get(&bytes("a"), Check::AtCommit).expect("it is there");
        transaction.set_view(view(9));
        transaction.get(&bytes("a"), Check::AtCommit).expect("it is there");
        transaction.get(&bytes("b"), Check::AtCommit).expect("it is there");
        let [first, second] = ["a", "b"].map(|key| Span::key(&bytes(key)));
        assert_eq!(transaction.commit().reads, [read(first, 7), read(second, 9)]);
    }
}
