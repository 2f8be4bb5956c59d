//! A transaction that spills after a few writes, against maps that are copied for each savepoint.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use mutants::{Assertions, Bug, ShrunkThresholds, Threshold, plant};
use sql_rows::{Intent, RowCount, Span, Timestamp};
use sql_transactions::spill::TempSpace;
use sql_transactions::{
    Check, CursorSnapshot, Direction, ReadMark, Row, RowSnapshot, Savepoint, Transaction, Unready,
};

const SEEDS: u64 = 40;
const STEPS: usize = 500;
/// One whose rows travel in the last entry, two tables, and one that is local.
const STORAGES: [u32; 4] = [3, 20, 21, LOCAL];
const LOCAL: u32 = 30;
const KEYS: u64 = 40;

type Writes = BTreeMap<Bytes, Option<Bytes>>;

#[test]
#[ignore = "slow"]
fn a_transaction_that_spills_behaves_as_one_in_memory() {
    for seed in 0..SEEDS {
        assert_eq!(compare(seed), Ok(()), "seed {seed}");
    }
}

#[test]
fn the_model_notices_a_merge_that_revives_dead_writes() {
    let _planting = plant(Some(Bug::DeadWritesMerged), Assertions::On);
    assert!((0..SEEDS).any(|seed| compare(seed).is_err()));
}

fn key(storage: u32, number: u64) -> Bytes {
    [&storage.to_be_bytes()[..], &[number as u8]].concat().into()
}

/// Has each fifth row.
struct Snapshot(Timestamp);

fn committed() -> impl Iterator<Item = Row> {
    let keys =
        STORAGES.into_iter().flat_map(|one| (0..KEYS).step_by(5).map(move |at| key(one, at)));
    keys.map(|key| (key, Bytes::from_static(b"old")))
}

impl RowSnapshot for Snapshot {
    fn timestamp(&self) -> Timestamp {
        self.0
    }

    fn feature_level(&self) -> u32 {
        sql_rows::limits::STAGES_LEVEL
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Unready> {
        Ok(committed().find(|(own, _)| own == key).map(|(_, value)| value))
    }

    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Result<Vec<Row>, Unready> {
        Ok(seen(&Writes::new(), span, direction, limit))
    }

    fn places(&self, span: &Span) -> Result<Vec<(Span, u32)>, Unready> {
        Ok(vec![(span.clone(), 0)])
    }

    fn count(&self, _: u32) -> Result<RowCount, Unready> {
        Ok(RowCount::default())
    }
}

fn seen(writes: &Writes, span: &Span, direction: Direction, limit: usize) -> Vec<Row> {
    let mut rows: Writes = committed().map(|(key, value)| (key, Some(value))).collect();
    rows.extend(writes.clone());
    let rows = rows.into_iter().filter(|(key, _)| span.contains(key));
    let rows = rows.filter_map(|(key, value)| Some((key, value?)));
    match direction {
        Direction::Ascending => rows.take(limit).collect(),
        Direction::Descending => rows.rev().take(limit).collect(),
    }
}

fn same<T: PartialEq + std::fmt::Debug>(what: &str, got: T, wanted: T) -> Result<(), String> {
    if got == wanted { Ok(()) } else { Err(format!("{what}: {got:?} instead of {wanted:?}")) }
}

struct Pair {
    random: u64,
    transaction: Transaction,
    writes: Writes,
    reads: Vec<(Bytes, Timestamp)>,
    savepoints: Vec<(Savepoint, Writes)>,
    read_marks: Vec<(ReadMark, usize)>,
    earlier: Option<Writes>,
    snapshot: Option<(CursorSnapshot, Writes)>,
}

impl Pair {
    fn below(&mut self, bound: u64) -> u64 {
        self.random = self.random.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        (self.random >> 33) % bound
    }

    fn key(&mut self) -> Bytes {
        key(STORAGES[self.below(4) as usize], self.below(KEYS))
    }

    fn write(&mut self, key: Bytes, value: Option<Bytes>) {
        self.writes.insert(key.clone(), value.clone());
        match value {
            Some(value) => self.transaction.put(key, value),
            None => self.transaction.delete(key),
        }
    }

    fn step(&mut self, step: usize, space: &TempSpace) -> Result<(), String> {
        let (key, value) = (self.key(), Bytes::from(step.to_string()));
        match self.below(40) {
            0..14 => self.write(key, Some(value)),
            14..18 => self.write(key, None),
            18 => {
                let rows = (self.below(KEYS)..KEYS).map(|at| (self::key(21, at), value.clone()));
                let rows: Vec<Row> = rows.take(6).collect();
                self.writes
                    .extend(rows.iter().map(|(key, value)| (key.clone(), Some(value.clone()))));
                self.transaction.put_sorted(rows.into_iter(), space).unwrap();
            }
            19..21 => self.savepoints.push((self.transaction.savepoint(), self.writes.clone())),
            21 => {
                let kept = self.below(2) as usize;
                self.savepoints.truncate(self.savepoints.len().saturating_sub(kept));
                if let Some((savepoint, writes)) = self.savepoints.last() {
                    self.transaction.roll_back_to(*savepoint);
                    same("savepoint", self.transaction.savepoint(), *savepoint)?;
                    self.transaction.begin_statement();
                    (self.writes, self.earlier) = (writes.clone(), None);
                }
            }
            22 => {
                self.transaction.begin_statement();
                self.transaction.keep_earlier();
                self.earlier = Some(self.writes.clone());
            }
            23 => {
                let snapshot = (self.transaction.cursor_snapshot(), self.writes.clone());
                self.snapshot = step.is_multiple_of(3).then_some(snapshot);
            }
            24 if step.is_multiple_of(2) => {
                self.transaction.set_snapshot(Arc::new(Snapshot(Timestamp(step as u64))));
            }
            25 => self.read_marks.push((self.transaction.read_mark(), self.reads.len())),
            26 if step.is_multiple_of(2) => {
                if let Some((mark, reads)) = self.read_marks.pop() {
                    self.transaction.forget_reads_since(mark);
                    self.reads.truncate(reads);
                }
            }
            27..30 => self.scan(key)?,
            _ => self.get(key)?,
        }
        if self.transaction.is_full() {
            self.transaction.spill(space).unwrap();
        }
        same("has writes", self.transaction.has_writes(), !self.writes.is_empty())
    }

    fn get(&mut self, key: Bytes) -> Result<(), String> {
        let value = |writes: &Writes| match writes.get(&key) {
            Some(written) => Ok(written.clone()),
            None => Snapshot(Timestamp(0)).get(&key),
        };
        same("get", self.transaction.get(&key, Check::AtCommit), value(&self.writes))?;
        let earlier = value(self.earlier.as_ref().unwrap_or(&self.writes));
        same("earlier get", self.transaction.get_earlier(&key, Check::Never), earlier)?;
        if !self.writes.contains_key(&key) && !key.starts_with(&LOCAL.to_be_bytes()) {
            self.reads.push((key, self.transaction.timestamp()));
        }
        Ok(())
    }

    fn scan(&mut self, start: Bytes) -> Result<(), String> {
        let span = Span { start, end: self.key() };
        let way = [Direction::Ascending, Direction::Descending][self.below(2) as usize];
        let limit = [1, 3, 1000][self.below(3) as usize];
        let (transaction, wanted) = (&mut self.transaction, |own| Ok(seen(own, &span, way, limit)));
        same("scan", transaction.scan(&span, way, limit, Check::Never), wanted(&self.writes))?;
        let earlier = wanted(self.earlier.as_ref().unwrap_or(&self.writes));
        let found = transaction.scan_earlier(&span, way, limit, Check::Never);
        same("earlier scan", found.map(sql_rows::PackedRows::into_rows), earlier)?;
        let Some((snapshot, writes)) = &mut self.snapshot else { return Ok(()) };
        transaction.swap_snapshot(snapshot);
        let got = transaction.scan(&span, way, limit, Check::Never);
        transaction.swap_snapshot(snapshot);
        same("scan of a snapshot", got, wanted(writes))
    }

    fn commit(mut self) -> Result<(), String> {
        let (mut writes, mut reads) = (Vec::new(), BTreeMap::new());
        let bulk = self.transaction.take_bulk().ok_or("it is not staged")?;
        let bounds = [key(0, 0), key(20, self.below(KEYS)), key(99, 0)];
        let spans =
            bounds.windows(2).map(|two| Span { start: two[0].clone(), end: two[1].clone() });
        for staged in spans.flat_map(|span| Arc::clone(&bulk.keys).within(&span)) {
            let staged = staged.unwrap();
            same("storage of the bulk", matches!(staged.key[3], 20 | 21), true)?;
            reads.extend(staged.since.map(|since| (staged.key.clone(), since)));
            match staged.intent {
                Intent::Put(value) => writes.push((staged.key, Some(value))),
                Intent::Delete => writes.push((staged.key, None)),
                Intent::Read => same("a read has a time", staged.since.is_some(), true)?,
            }
        }
        same("the bulk is sorted", writes.is_sorted(), true)?;
        let rest = self.transaction.commit();
        let last_read = self.reads.iter().map(|(_, since)| *since).max().unwrap_or_default();
        same("the commit follows all reads", rest.start() >= last_read, true)?;
        let keys = rest.reads.into_iter().filter(|read| !read.span.is_empty());
        reads.extend(keys.map(|read| (read.span.start, read.since)));
        writes.extend(rest.writes.into_iter().map(|write| (write.key, write.value)));
        writes.sort();
        same("writes", writes, self.writes.into_iter().collect())?;
        same("reads", reads, self.reads.into_iter().rev().collect())
    }
}

fn compare(seed: u64) -> Result<(), String> {
    let thresholds = [
        (Threshold::SpilledWriteBytes, [1, 500, 3000][seed as usize % 3]),
        (Threshold::SpillBlockBytes, [1, 40, 100, 400][seed as usize % 4]),
        (Threshold::MergedRuns, 2 + seed as usize % 5),
        (Threshold::StagedKeys, 2),
        (Threshold::ReadSpans, 2),
    ];
    let _shrunk = ShrunkThresholds::new(&thresholds.into());
    let mut pair = Pair {
        random: seed,
        transaction: Transaction::new(Arc::new(Snapshot(Timestamp(0)))),
        writes: Writes::new(),
        reads: Vec::new(),
        savepoints: Vec::new(),
        read_marks: Vec::new(),
        earlier: None,
        snapshot: None,
    };
    let space = TempSpace::default();
    pair.transaction.keep_local(LOCAL..LOCAL + 1);
    pair.write(key(20, 0), None);
    (0..STEPS).try_for_each(|step| pair.step(step, &space))?;
    same("it has spilled", space.progress.temporary_bytes() > 0, true)?;
    pair.commit()?;
    same("files that are left", space.progress.temporary_bytes(), 0)
}
