//! Tests of a transaction that stays in memory.

use super::*;
use sql_rows::Write;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

struct Fixed(BTreeMap<Bytes, Bytes>, Timestamp);

impl RowSnapshot for Fixed {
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

fn snapshot(at: u64) -> Arc<dyn RowSnapshot> {
    let rows = ["a", "b", "c"].map(|key| (bytes(key), bytes("old")));
    Arc::new(Fixed(rows.into(), Timestamp(at)))
}

fn transaction() -> Transaction {
    Transaction::new(snapshot(7))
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
fn a_scan_depends_on_what_it_has_fetched() {
    let span = |start, end| Span { start: bytes(start), end: bytes(end) };
    for (direction, limit, expected_span) in [
        (Direction::Ascending, 1, span("0", "a\0")),
        (Direction::Ascending, 3, span("0", "c\0")),
        (Direction::Ascending, 4, span("0", "z")),
        (Direction::Descending, 2, span("b", "z")),
        (Direction::Descending, 4, span("0", "z")),
    ] {
        let mut transaction = transaction();
        transaction.scan(&span("0", "z"), direction, limit, Check::AtCommit).unwrap();
        assert_eq!(transaction.commit().reads, [read(expected_span, 7)], "{direction:?} {limit}");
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
    let earlier = transaction.scan_earlier(&all, way, 9, Check::Never).unwrap().into_rows();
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
    let seen =
        |transaction: &mut Transaction| transaction.get_earlier(&bytes("d"), Check::Never).unwrap();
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
    impl RowSnapshot for Wanted {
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
    let snapshot = Arc::new(Wanted(AtomicUsize::new(0)));
    let mut transaction = Transaction::new(snapshot.clone());
    (0..1000_u32).for_each(|row| transaction.put(row.to_be_bytes().to_vec().into(), bytes("")));
    let all = Span { start: Bytes::new(), end: bytes("z") };
    let first = transaction.scan(&all, Direction::Ascending, 2, Check::Never);
    assert_eq!(first.map(|rows| rows.len()), Ok(2));
    assert_eq!(snapshot.0.load(Relaxed), 2);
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

/// A snapshot whose members can read long rows.
struct Current(Fixed);

impl RowSnapshot for Current {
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
    transaction.set_snapshot(snapshot(9));
    transaction.get(&bytes("a"), Check::AtCommit).expect("it is there");
    let commit = transaction.commit();
    assert_eq!(commit.reads[0], read(Span::key(&bytes("a")), 7));
    assert_eq!(commit.start(), Timestamp(9));
}

/// Trap: the snapshot that stands for rows that cannot be read has no real timestamp.
#[test]
fn a_read_that_fails_is_not_checked() {
    struct Broken;
    impl RowSnapshot for Broken {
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
    transaction.set_snapshot(Arc::new(Broken));
    let all = Span { start: bytes("a"), end: bytes("z") };
    transaction.get(&bytes("a"), Check::AtCommit).expect_err("it cannot be read");
    transaction.scan(&all, Direction::Ascending, 1, Check::AtCommit).expect_err("nor these");
    assert_eq!(transaction.commit().reads, []);
}

#[test]
fn a_row_is_read_again_in_a_new_snapshot() {
    let mut transaction = transaction();
    assert_eq!(transaction.get(&bytes("a"), Check::Never), Ok(Some(bytes("old"))));
    transaction.set_snapshot(Arc::new(Fixed([(bytes("a"), bytes("new"))].into(), Timestamp(8))));
    assert_eq!(transaction.get(&bytes("a"), Check::Never), Ok(Some(bytes("new"))));
    transaction.get(&bytes("a"), Check::AtCommit).expect("it is known");
    assert_eq!(transaction.commit().reads, [read(Span::key(&bytes("a")), 8)]);
}

#[test]
fn each_read_is_checked_since_the_snapshot_that_it_used() {
    let mut transaction = transaction();
    transaction.get(&bytes("a"), Check::AtCommit).expect("it is there");
    transaction.set_snapshot(snapshot(9));
    transaction.get(&bytes("a"), Check::AtCommit).expect("it is there");
    transaction.get(&bytes("b"), Check::AtCommit).expect("it is there");
    let [first, second] = ["a", "b"].map(|key| Span::key(&bytes(key)));
    assert_eq!(transaction.commit().reads, [read(first, 7), read(second, 9)]);
}
