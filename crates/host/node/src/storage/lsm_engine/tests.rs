//! Tests the contract of `store::Engine`: compares the engine with `store::MemEngine`, reopens it,
//! and kills it.

use super::*;
use proptest::prelude::*;
use std::cmp::Ordering as KeyOrder;
use std::ops::{Bound, ControlFlow, Range};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use store::{MemEngine, Pair};

mod cursors;
mod damage;
mod full_disk;
mod merges;

/// Small on purpose, so that buffers are sealed and tables merge.
const TINY: EngineLimits = EngineLimits {
    cache_bytes: 1 << 20,
    buffer_bytes: 4 << 10,
    sealed_bytes: 4 << 10,
    unmerged_tables: 4,
    value_file_bytes: 0,
    open_files: 16,
    reclaim_interval: Duration::ZERO,
    reserve_bytes: 0,
};

fn open(directory: &Path) -> LsmEngine {
    LsmEngine::open(directory, TINY).expect("the engine opens")
}

/// Its background thread does nothing, as during a merge that never ends.
fn without_merges(directory: &Path, limits: EngineLimits) -> LsmEngine {
    let mut engine = LsmEngine::open(directory, limits).expect("the engine opens");
    lock(&engine.shared.chores).stopping = true;
    engine.shared.chore_wanted.notify_all();
    engine.background.take().expect("it runs").join().expect("and ends");
    engine
}

#[derive(Clone, Debug)]
enum Step {
    Write(Vec<(u8, Option<u8>)>),
    Flush,
    Reclaim,
    Reopen,
    Scan {
        from: Bound<u8>,
        to: Bound<u8>,
    },
    Snapshot,
    /// Gets every key, from each open snapshot and from a new one.
    Get,
}

fn step() -> impl Strategy<Value = Step> {
    let change = (0..40_u8, proptest::option::weighted(0.7, any::<u8>()));
    let bound = prop_oneof![
        Just(Bound::Unbounded),
        (0..40_u8).prop_map(Bound::Included),
        (0..40_u8).prop_map(Bound::Excluded),
    ];
    prop_oneof![
        6 => proptest::collection::vec(change, 0..12).prop_map(Step::Write),
        1 => Just(Step::Flush),
        1 => Just(Step::Reclaim),
        1 => Just(Step::Reopen),
        3 => (bound.clone(), bound).prop_map(|(from, to)| Step::Scan { from, to }),
        2 => Just(Step::Snapshot),
        3 => Just(Step::Get),
    ]
}

/// Every other key may have its value in a file of its own.
fn key(number: u8) -> Bytes {
    let mut key = vec![number];
    if number.is_multiple_of(2) {
        key.resize(store::PREFIX_LENGTH, store::LONG_VALUES);
    }
    key.into()
}

fn batch(changes: &[(u8, Option<u8>)]) -> WriteBatch {
    let mut batch = WriteBatch::default();
    for (number, value) in changes {
        let key = key(*number);
        match value {
            // Some values are long, so that write buffers fill.
            Some(value) => batch.put(key, Bytes::from(vec![*value; usize::from(*value) * 4])),
            None => batch.delete(key),
        }
    }
    batch
}

type Pairs = Vec<Pair>;

fn everything(snapshot: &dyn EngineSnapshot) -> Pairs {
    let all = snapshot.scan(Bound::Unbounded, Bound::Unbounded);
    all.collect::<Result<_, _>>().expect("the scan succeeds")
}

fn one_by_one(snapshot: &dyn EngineSnapshot) -> Pairs {
    let pair = |key: Bytes| Some((key.clone(), snapshot.get(&key).expect("the get succeeds")?));
    (0..40).map(key).filter_map(pair).collect()
}

fn both_ways(snapshot: &dyn EngineSnapshot, from: Bound<u8>, to: Bound<u8>) -> (Pairs, Pairs) {
    let [from, to] = [from, to].map(|bound| bound.map(key));
    let from = from.as_ref().map(|key| &key[..]);
    let to = to.as_ref().map(|key| &key[..]);
    let forth = snapshot.scan(from, to).collect::<Result<_, _>>();
    let back = snapshot.scan_back(from, to).collect::<Result<_, _>>();
    for (first, scanned) in [(KeyOrder::Less, &forth), (KeyOrder::Greater, &back)] {
        let scanned: &Vec<Pair> = scanned.as_ref().expect("the scan succeeds");
        for limit in [1 + scanned.len() / 2, usize::MAX] {
            let mut lent = Vec::new();
            let visited = snapshot.visit(from, to, first, &mut |key, value| {
                lent.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
                if lent.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            });
            assert_eq!((visited, &lent[..]), (Ok(()), &scanned[..limit.min(scanned.len())]));
        }
    }
    (forth.expect("forth"), back.expect("back"))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]
    #[test]
    #[ignore = "processes"]
    fn behaves_as_the_engine_in_memory(steps in proptest::collection::vec(step(), 1..60)) {
        let directory = tempfile::tempdir().expect("a directory");
        let mut engine = open(directory.path());
        let model = MemEngine::new();
        let mut snapshots: Vec<(Box<dyn EngineSnapshot>, Pairs)> = Vec::new();
        for step in &steps {
            match step {
                Step::Write(changes) => {
                    engine.write(batch(changes)).expect("write");
                    model.write(batch(changes)).expect("write");
                }
                Step::Flush => engine.flush().expect("flush"),
                Step::Reclaim => engine.reclaim(),
                Step::Reopen => {
                    snapshots.clear();
                    engine.flush().expect("flush");
                    drop(engine);
                    engine = open(directory.path());
                }
                Step::Scan { from, to } => {
                    let (ours, theirs) = (engine.snapshot(), model.snapshot());
                    prop_assert_eq!(
                        both_ways(&*ours, *from, *to),
                        both_ways(&*theirs, *from, *to)
                    );
                }
                Step::Snapshot => snapshots.push((engine.snapshot(), model.contents())),
                Step::Get => {
                    let now = (engine.snapshot(), model.contents());
                    for (snapshot, contents) in snapshots.iter().chain([&now]) {
                        prop_assert_eq!(&one_by_one(&**snapshot), contents);
                    }
                }
            }
        }
        let now = engine.snapshot();
        prop_assert_eq!(everything(&*now), model.contents());
        for key in 0..40_u8 {
            let key = self::key(key);
            let (ours, theirs) = (now.get(&key), model.snapshot().get(&key));
            prop_assert_eq!(ours, theirs);
        }
        for (snapshot, contents) in &snapshots {
            prop_assert_eq!(&everything(&**snapshot), contents, "a snapshot changed");
            for (key, value) in contents {
                prop_assert_eq!(snapshot.get(key), Ok(Some(value.clone())));
            }
        }
    }
}

#[test]
fn short_values_keep_nothing_but_themselves_in_memory() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    let changes: Vec<_> = (0..40_u8).map(|key| (key, Some(9))).collect();
    engine.write(batch(&changes)).expect("write");
    for place in ["the write buffer", "a table"] {
        let snapshot = engine.snapshot();
        let (one, all) = (snapshot.get(&key(1)).expect("get"), everything(&*snapshot));
        let mut values = all.iter().map(|(_, value)| value).chain(&one);
        assert!(values.all(Bytes::is_unique), "from {place}");
        engine.flush().expect("flush");
    }
}

#[test]
fn other_users_cannot_read_the_state() {
    let parent = tempfile::tempdir().expect("a directory");
    let directory = parent.path().join("state");
    drop(open(&directory));
    assert_eq!(crate::storage::private_files::mode_of(&directory), 0o700);
}

#[test]
#[ignore = "processes"]
fn a_snapshot_never_sees_half_a_batch() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    let rounds = 400_u32;
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for round in 1..=rounds {
                let mut batch = WriteBatch::default();
                for key in 0..32_u8 {
                    let value = [&round.to_be_bytes()[..], &[0; 60]].concat();
                    batch.put(Bytes::from(vec![key]), Bytes::from(value));
                }
                engine.write(batch).expect("write");
            }
        });
        // A flush removes changes from the memtable while other threads read.
        scope.spawn(|| {
            for _ in 0..40 {
                engine.flush().expect("flush");
            }
        });
        let mut seen = 0;
        while seen < rounds {
            let pairs = everything(&*engine.snapshot());
            let round = pairs.first().map_or(0, |(_, value)| {
                u32::from_be_bytes(value[..4].try_into().expect("four bytes"))
            });
            assert!(round >= seen, "a later snapshot is older");
            assert!(pairs.iter().all(|(_, value)| value[..4] == round.to_be_bytes()));
            assert!(round == 0 || pairs.len() == 32);
            seen = round;
        }
    });
}

#[test]
fn cached_records_are_never_stale_while_flushes_race_with_readers() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    let written = AtomicU64::new(0);
    let rounds = 60_u8;
    let read = || loop {
        let before = written.load(Ordering::SeqCst);
        let snapshot = engine.snapshot();
        let pairs = one_by_one(&*snapshot);
        assert_eq!(pairs, everything(&*snapshot), "scans do not use the cache");
        let round = pairs.iter().map(|(_, value)| value[0]).max().unwrap_or(0);
        assert!(u64::from(round) >= before, "round {round} after {before}");
        if round == rounds {
            return;
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(read);
        scope.spawn(read);
        for round in 1..=rounds {
            let changes = [(round % 40, Some(round)), (round / 2, None), (39, Some(round))];
            engine.write(batch(&changes)).expect("write");
            written.store(round.into(), Ordering::SeqCst);
            engine.flush().expect("flush");
        }
    });
    assert!(engine.shared.records.bytes() > 0, "the cache was in use");
}

#[test]
fn memory_is_released_once_buffers_have_left() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    for number in 0..2000_u32 {
        let mut batch = WriteBatch::default();
        batch.put(Bytes::from(number.to_be_bytes().to_vec()), Bytes::from(vec![7; 100]));
        engine.write(batch).expect("write");
    }
    engine.flush().expect("flush");
    engine.flush().expect("flush");
    let buffered = engine.memory().buffer_bytes;
    assert!(buffered < 4 * TINY.buffer_bytes, "{buffered} bytes still in write buffers");
    assert!(engine.disk_bytes() > 200_000);
    assert_eq!(everything(&*engine.snapshot()).len(), 2000);
}

#[test]
fn what_is_being_written_as_a_table_takes_space_all_the_while() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    let mut batch = WriteBatch::default();
    batch.put(Bytes::from_static(b"k"), Bytes::from(vec![7; 100]));
    engine.write(batch).expect("write");
    let before = engine.disk_bytes();
    assert!(before >= 100);
    engine.shared.change_memtable(Memtable::seal);
    assert_eq!(engine.disk_bytes(), before);
    engine.flush().expect("flush");
    assert_eq!(engine.shared.memtable().bytes(), 0);
    assert!(engine.disk_bytes() > 0);
}

/// A merge of a large state takes long.
#[test]
#[ignore = "processes"]
fn writers_go_on_while_the_background_merges() {
    let directory = tempfile::tempdir().expect("a directory");
    let limits = EngineLimits { unmerged_tables: usize::MAX, ..TINY };
    let engine = without_merges(directory.path(), limits);
    let (written, done) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        for round in 0..200 {
            let changes: Vec<_> = (0..40).map(|key| (key, Some(round))).collect();
            engine.write(batch(&changes)).expect("write");
        }
        written.send(engine.memory().buffer_bytes).expect("the test waits");
    });
    let buffered = done.recv_timeout(Duration::from_secs(60)).expect("the merge delays nothing");
    assert!(buffered < 100 << 10, "{buffered} bytes are buffered");
}

#[test]
fn beside_a_merge_changes_are_flushed_before_a_writer_has_to() {
    let directory = tempfile::tempdir().expect("a directory");
    let limits = EngineLimits { sealed_bytes: 64 << 10, ..TINY };
    let engine = without_merges(directory.path(), limits);
    // Three quarters of the limit.
    write_each(&engine, 0..300, true);
    eventually(&engine, "flushed", || engine.memory().buffer_bytes < limits.sealed_bytes / 2);
    assert!(table_bytes(directory.path()) > 0);
    assert_eq!(everything(&*engine.snapshot()).len(), 300);
}

#[test]
fn a_light_writer_passes_while_a_bulk_writer_waits_for_a_flush() {
    let directory = tempfile::tempdir().expect("a directory");
    let limits = EngineLimits { sealed_bytes: 64 << 10, unmerged_tables: usize::MAX, ..TINY };
    let engine = without_merges(directory.path(), limits);
    std::thread::scope(|scope| {
        let _long_flush = engine.shared.tree.get_flush_lock();
        let bulk = scope.spawn(|| write_each(&engine, 0..2_000, true));
        let is_full = || engine.shared.memtable().sealed_bytes() > limits.sealed_bytes;
        eventually(&engine, "full", is_full);
        let light = scope.spawn(|| write_each(&engine, 5_000..5_005, true));
        eventually(&engine, "written", || light.is_finished());
        assert!(!bulk.is_finished());
    });
    assert_eq!(everything(&*engine.snapshot()).len(), 2_005);
}

/// Bytes of the files that hold tables.
fn table_bytes(directory: &Path) -> u64 {
    let files = std::fs::read_dir(directory.join(TABLES)).expect("the tables' directory");
    // A file may be deleted after it was listed.
    files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).sum()
}

/// Writes each key in its own batch: a hundred bytes, or a deletion.
fn write_each(engine: &LsmEngine, keys: Range<u32>, exists: bool) {
    for key in keys {
        let (mut batch, key) = (WriteBatch::default(), Bytes::from(key.to_be_bytes().to_vec()));
        if exists {
            batch.put(key, Bytes::from(vec![7; 100]));
        } else {
            batch.delete(key);
        }
        engine.write(batch).expect("write");
    }
}

/// Checks repeatedly, until the background thread has done its work.
fn eventually(engine: &LsmEngine, what: &str, mut holds: impl FnMut() -> bool) {
    let give_up = Instant::now() + Duration::from_secs(300);
    while !holds() {
        assert!(Instant::now() < give_up, "{what}");
        let chores = lock(&engine.shared.chores);
        let waited = engine.shared.chore_done.wait_timeout(chores, RELEASE_INTERVAL);
        drop(waited.expect("the background lives"));
    }
}

#[test]
fn the_space_of_what_was_deleted_comes_back_without_another_write() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    let snapshot = engine.snapshot();
    write_each(&engine, 0..2000, true);
    drop(snapshot);
    engine.flush().expect("flush");
    assert!(table_bytes(directory.path()) > 200_000);
    write_each(&engine, 0..2000, false);
    eventually(&engine, "everything was deleted", || {
        engine.reclaim();
        engine.disk_bytes().max(table_bytes(directory.path())) < 10_000
    });
    assert_eq!(everything(&*engine.snapshot()).len(), 0);
    engine.flush().expect("flush");
    drop(engine);
    assert_eq!(everything(&*open(directory.path()).snapshot()).len(), 0);
}

/// Writes values of 300 bytes under keys that have them in files, or deletes them.
fn write_long(engine: &LsmEngine, slots: Range<u64>, exists: bool) {
    let mut batch = WriteBatch::default();
    for slot in slots {
        let value = exists.then(|| Bytes::from([&slot.to_be_bytes()[..], &[7; 300]].concat()));
        batch.changes.push((slot_key(2 * slot), value));
    }
    engine.write(batch).expect("write");
}

fn value_files(directory: &Path) -> Vec<PathBuf> {
    let files =
        std::fs::read_dir(directory.join("long-values")).expect("their directory").flatten();
    files.map(|file| file.path()).collect()
}

#[test]
fn merges_leave_long_values_where_they_are() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    for round in 0..20 {
        write_long(&engine, 10 * round..10 * (round + 1), true);
        engine.flush().expect("flush");
    }
    let (done, defragmented) = std::sync::mpsc::channel();
    engine.defragment(Box::new(move |result| done.send(result).expect("the test waits")));
    assert_eq!(defragmented.recv(), Ok(Ok(())));
    assert_eq!(value_files(directory.path()).len(), 20);
    assert!(table_bytes(directory.path()) < 20_000, "tables hold only their places");
    assert!(engine.disk_bytes() > 200 * 300);
    drop(engine);
    let pairs = everything(&*open(directory.path()).snapshot());
    assert_eq!(pairs.len(), 200);
    for (slot, (key, value)) in (0..).zip(&pairs) {
        assert_eq!((key, &value[..8]), (&slot_key(2 * slot), &slot.to_be_bytes()[..]));
    }
}

#[test]
fn a_file_goes_with_its_last_value_but_not_before_its_last_reader() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    write_long(&engine, 0..100, true);
    engine.flush().expect("flush");
    let old = value_files(directory.path());
    assert_eq!(old.len(), 1);
    let snapshot = engine.snapshot();
    write_long(&engine, 0..100, false);
    engine.flush().expect("flush");
    engine.shared.release_merged().expect("nothing can be deleted yet");
    assert_eq!(value_files(directory.path()), old);
    assert_eq!(everything(&*snapshot).len(), 100);
    drop(snapshot);
    engine.shared.release_merged().expect("it can be deleted");
    assert_eq!(value_files(directory.path()), Vec::<PathBuf>::new());
    drop(engine);
    assert_eq!(everything(&*open(directory.path()).snapshot()).len(), 0);
}

#[test]
fn few_needed_values_move_out_of_a_large_file() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    write_long(&engine, 0..100, true);
    engine.flush().expect("flush");
    let old = value_files(directory.path());
    write_long(&engine, 0..40, false);
    write_long(&engine, 42..100, false);
    engine.flush().expect("flush");
    eventually(&engine, "moved", || !old[0].exists());
    assert!(engine.shared.values.bytes() < 1000);
    drop(engine);
    let engine = open(directory.path());
    let keys: Vec<_> = everything(&*engine.snapshot()).into_iter().map(|(key, _)| key).collect();
    assert_eq!(keys, [slot_key(80), slot_key(82)]);
}

#[test]
fn few_long_values_do_not_get_a_file() {
    let directory = tempfile::tempdir().expect("a directory");
    let limits = EngineLimits { value_file_bytes: 10_000, ..TINY };
    let engine = LsmEngine::open(directory.path(), limits).expect("the engine opens");
    write_long(&engine, 0..20, true);
    engine.flush().expect("flush");
    assert_eq!(value_files(directory.path()).len(), 0);
    write_long(&engine, 20..120, true);
    engine.flush().expect("flush");
    assert_eq!(value_files(directory.path()).len(), 1);
    // What is left of a file goes to the tables as well.
    write_long(&engine, 20..110, false);
    engine.flush().expect("flush");
    eventually(&engine, "moved", || value_files(directory.path()).is_empty());
    assert_eq!(everything(&*engine.snapshot()).len(), 30);
}

#[test]
fn values_are_not_moved_without_room_for_both_copies() {
    let directory = tempfile::tempdir().expect("a directory");
    let limits = EngineLimits { reserve_bytes: u64::MAX, ..TINY };
    let engine = LsmEngine::open(directory.path(), limits).expect("the engine opens");
    write_long(&engine, 0..100, true);
    engine.flush().expect("flush");
    write_long(&engine, 0..90, false);
    let (done, defragmented) = std::sync::mpsc::channel();
    engine.defragment(Box::new(move |result| done.send(result).expect("the test waits")));
    let refused = defragmented.recv().expect("an answer").expect_err("there is no room");
    assert!(refused.contains("no room"), "{refused}");
    assert_eq!(everything(&*engine.snapshot()).len(), 10);
}

#[test]
fn a_defragmentation_has_given_space_back_once_it_is_done() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    for _ in 0..2 {
        write_each(&engine, 0..2000, true);
        write_each(&engine, 0..2000, false);
        let (done, defragmented) = std::sync::mpsc::channel();
        engine.defragment(Box::new(move |result| done.send(result).expect("the test waits")));
        assert_eq!(defragmented.recv(), Ok(Ok(())));
        assert!(engine.disk_bytes() < 10_000, "{} bytes", engine.disk_bytes());
    }
}

#[test]
fn tables_that_a_backup_alone_reads_go_with_it() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    write_each(&engine, 0..2000, true);
    engine.flush().expect("flush");
    let backup = engine.snapshot();
    write_each(&engine, 0..2000, false);
    eventually(&engine, "merged", || {
        engine.reclaim();
        engine.disk_bytes() < 10_000
    });
    assert!(table_bytes(directory.path()) > 200_000);
    assert_eq!(everything(&*backup).len(), 2000);
    drop(backup);
    eventually(&engine, "no snapshot needs them", || table_bytes(directory.path()) < 10_000);
}

#[test]
fn what_was_written_and_deleted_during_a_backup_goes_after_it() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    let backup = engine.snapshot();
    write_each(&engine, 0..2000, true);
    engine.flush().expect("flush");
    write_each(&engine, 0..2000, false);
    engine.reclaim();
    eventually(&engine, "merged", || lock(&engine.shared.chores).reclaimed_at.is_some());
    assert!(engine.disk_bytes() > 200_000, "the merge was in vain");
    drop(backup);
    eventually(&engine, "merged again", || {
        engine.reclaim();
        engine.disk_bytes().max(table_bytes(directory.path())) < 10_000
    });
}

/// The merge would fail for lack of space, and stop the node. After the next start, it would fail
/// again.
#[test]
fn what_does_not_fit_on_the_disk_is_not_merged() {
    let directory = tempfile::tempdir().expect("a directory");
    let limits = EngineLimits { reserve_bytes: u64::MAX, ..TINY };
    let engine = LsmEngine::open(directory.path(), limits).expect("the engine opens");
    let snapshot = engine.snapshot();
    write_each(&engine, 0..2000, true);
    write_each(&engine, 0..2000, false);
    drop(snapshot);
    engine.reclaim();
    eventually(&engine, "looked", || lock(&engine.shared.chores).reclaimed_at.is_some());
    assert!(engine.shared.deletions.load(Ordering::Relaxed) > 2000, "they are still to be merged");
    write_each(&engine, 0..1, true);
    engine.flush().expect("it goes on");
}

/// Set in the process that is to be killed.
const VICTIM: &str = "QUORATE_TEST_ENGINE_VICTIM";

/// Other projects reported a lost write, and an engine that did not open after a kill. Here, batch
/// n sets `last` and one of a hundred keys to n. After a kill at any moment, the engine must open
/// at once and hold exactly the first n batches, at least those that were flushed.
#[test]
fn survives_kill_9() {
    if let Some(directory) = std::env::var_os(VICTIM) {
        write_for_ever(Path::new(&directory));
    }
    let directory = tempfile::tempdir().expect("a directory");
    let mut last = 0;
    for life in 0..5_u64 {
        let flushed_file = directory.path().join("flushed");
        let engine_directory = directory.path().join("engine");
        let before = std::fs::read_to_string(&flushed_file).unwrap_or_default();
        let mut victim = Command::new(std::env::current_exe().expect("our path"))
            .args(["storage::lsm_engine::tests::survives_kill_9", "--exact", "--include-ignored"])
            .env(VICTIM, directory.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()
            .expect("the victim starts");
        let timeout = Instant::now() + Duration::from_secs(60);
        while std::fs::read_to_string(&flushed_file).unwrap_or_default() == before {
            assert!(Instant::now() < timeout, "the victim makes no progress");
            std::thread::sleep(Duration::from_millis(2));
        }
        std::thread::sleep(Duration::from_millis(7 * life));
        victim.kill().expect("kill -9");
        victim.wait().expect("the victim is gone");

        let flushed: u64 = std::fs::read_to_string(&flushed_file)
            .expect("the note of the last flush")
            .trim()
            .parse()
            .expect("a number");
        let engine = open(&engine_directory);
        let found = number_at(&*engine.snapshot(), b"last");
        assert!(
            found >= flushed && found > last,
            "{found} found, {flushed} flushed, {last} before"
        );
        check_prefix(&*engine.snapshot(), found);
        last = found;
    }
}

fn write_for_ever(directory: &Path) -> ! {
    // Ends with the test, however that ends. Its readers would wait for this process otherwise.
    std::thread::spawn(|| {
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        std::process::exit(1);
    });
    let engine = open(&directory.join("engine"));
    let first = number_at(&*engine.snapshot(), b"last") + 1;
    for number in first..u64::MAX {
        let mut batch = WriteBatch::default();
        let value = [&number.to_be_bytes()[..], &[1; 300]].concat();
        batch.put(slot_key(slot_of(number)), Bytes::from(value.clone()));
        batch.put(Bytes::from_static(b"last"), Bytes::from(value));
        engine.write(batch).expect("write");
        if number % 50 == 0 {
            engine.flush().expect("flush");
            let note = directory.join("flushed.new");
            std::fs::write(&note, number.to_string()).expect("note");
            std::fs::rename(&note, directory.join("flushed")).expect("note");
        }
    }
    unreachable!("2^64 batches");
}

/// Without a pattern, so that files of values are needed for different times.
fn slot_of(number: u64) -> u64 {
    (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) % 100
}

/// Half of the keys have their values in files of their own.
fn slot_key(slot: u64) -> Bytes {
    let space = if slot.is_multiple_of(2) { store::LONG_VALUES } else { 1 };
    [&[0; store::PREFIX_LENGTH - 1][..], &[space], &slot.to_be_bytes()].concat().into()
}

fn number_at(snapshot: &dyn EngineSnapshot, key: &[u8]) -> u64 {
    let value = snapshot.get(key).expect("readable");
    value.map_or(0, |value| u64::from_be_bytes(value[..8].try_into().expect("eight bytes")))
}

fn check_prefix(snapshot: &dyn EngineSnapshot, last: u64) {
    for slot in 0..100 {
        let expected = (1..=last).rev().find(|number| slot_of(*number) == slot).unwrap_or(0);
        let found = number_at(snapshot, &slot_key(slot));
        assert_eq!(found, expected, "key {slot:02} after {last} batches");
    }
}

#[test]
fn nothing_becomes_durable_before_its_checkpoint_even_if_buffers_fill_up() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    let fails = || Err(EngineError("the disk is gone".to_owned()));
    engine.checkpoint_by(GroupId(16), Arc::new(fails));
    // Enough for several buffers, each of which leaves by itself.
    let written = (0..200_u8).map(|key| engine.write(batch(&[(key, Some(255))])));
    let refused = written.filter(Result::is_err).count();
    assert!(refused > 0, "who writes is told in the end");
    drop(engine);
    assert_eq!(everything(&*open(directory.path()).snapshot()), []);
    let engine = open(directory.path());
    let called = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&called);
    engine.checkpoint_by(
        GroupId(16),
        Arc::new(move || {
            counted.fetch_add(1, Ordering::Relaxed);
            Ok(())
        }),
    );
    engine.write(batch(&[(1, Some(1))])).expect("it writes");
    engine.flush().expect("it flushes");
    assert_eq!(called.load(Ordering::Relaxed), 1);
}
