//! What merges rewrite.

use super::*;
use idle_cleanup::{DELETIONS_MIN, IDLE_TIME, RESTING_READS_MAX, WASTED_STEPS_MIN};
use std::collections::BTreeSet;

const RESTING: u32 = 8_000;
const ROOMY: EngineLimits =
    EngineLimits { buffer_bytes: 64 << 20, sealed_bytes: 64 << 20, unmerged_tables: 64, ..TINY };

fn numbered(number: u32) -> Bytes {
    Bytes::from(number.to_be_bytes().to_vec())
}

/// Writes a table and runs the merges that are due. `None` deletes a key.
fn change(engine: &LsmEngine, changes: impl IntoIterator<Item = (u32, Option<Bytes>)>) {
    let mut batch = WriteBatch::default();
    for (number, value) in changes {
        match value {
            Some(value) => batch.put(numbered(number), value),
            None => batch.delete(numbered(number)),
        }
    }
    engine.write(batch).expect("write");
    engine.shared.change_memtable(Memtable::seal);
    engine.shared.merge_tables(false).expect("merge");
}

/// An engine with a few megabytes in its last level, and the tables that hold them.
fn resting(directory: &Path) -> (LsmEngine, BTreeSet<u64>) {
    let engine = without_merges(directory, ROOMY);
    change(&engine, (0..RESTING).map(|number| (number, Some(vec![7; 400].into()))));
    let tables = tables(&engine);
    (engine, tables)
}

fn tables(engine: &LsmEngine) -> BTreeSet<u64> {
    engine.shared.tree.current_version().iter_tables().map(|table| table.id()).collect()
}

#[test]
fn small_writes_at_both_ends_rewrite_no_resting_data() {
    let directory = tempfile::tempdir().expect("a directory");
    let (engine, before) = resting(directory.path());
    for round in 1..=20 {
        let value = || Some(numbered(round));
        change(&engine, [(0, value()), (round, None), (RESTING - 1, value())]);
        assert!(engine.shared.tree.l0_run_count() < 4, "new tables are merged with each other");
    }
    assert!(tables(&engine).is_superset(&before));
    drop(engine);
    let snapshot = open(directory.path()).snapshot();
    let get = |number| snapshot.get(&numbered(number)).expect("get");
    assert_eq!((get(0), get(RESTING - 1)), (Some(numbered(20)), Some(numbered(20))));
    assert_eq!((get(1), get(20)), (None, None));
    assert_eq!(everything(&*snapshot).len(), RESTING as usize - 20);
}

#[test]
fn many_writes_or_deletions_go_down() {
    for value in [Some(Bytes::from(vec![8; 400])), None] {
        let directory = tempfile::tempdir().expect("a directory");
        let (engine, before) = resting(directory.path());
        for round in 0..4 {
            let numbers = (round..RESTING).step_by(20);
            change(&engine, numbers.map(|number| (number, value.clone())));
        }
        assert!(tables(&engine).is_disjoint(&before));
    }
}

/// Lets so much time pass without a flush. Returns whether the engine has cleaned up.
fn cleans_up_after(engine: &LsmEngine, time: Duration) -> bool {
    let (shared, now) = (&*engine.shared, Instant::now());
    *lock(&shared.chores) = Chores::default();
    IdleCleanup::since(now, shared).check(now + time, shared);
    let is_wanted = std::mem::take(&mut lock(&shared.chores).wanted);
    shared.merge_tables(false).expect("merge");
    shared.release_merged().expect("release");
    is_wanted
}

#[test]
fn an_idle_engine_frees_the_space_of_many_deletions() {
    let directory = tempfile::tempdir().expect("a directory");
    let (engine, _) = resting(directory.path());
    change(&engine, (0..DELETIONS_MIN as u32).map(|number| (number, None)));
    assert!(!cleans_up_after(&engine, IDLE_TIME), "too much would be rewritten");
    let (full, mut batch) = (engine.disk_bytes(), WriteBatch::default());
    (0..RESTING).filter(|number| number % 10 > 0).for_each(|number| batch.delete(numbered(number)));
    engine.write(batch).expect("write");
    let left = everything(&*engine.snapshot());
    assert!(!cleans_up_after(&engine, IDLE_TIME / 2));
    assert!(cleans_up_after(&engine, IDLE_TIME));
    assert!(engine.disk_bytes() < full / 5, "{} of {full} bytes are left", engine.disk_bytes());
    assert_eq!(everything(&*engine.snapshot()), left);
    assert!(!cleans_up_after(&engine, IDLE_TIME), "nothing is left to gain");
}

#[test]
fn a_range_that_scans_find_mostly_deleted_is_rewritten() {
    let directory = tempfile::tempdir().expect("a directory");
    let (engine, _) = resting(directory.path());
    change(&engine, (0..600).filter(|number| number % 10 > 0).map(|number| (number, None)));
    let scan = |end: u32, times: u64| {
        let snapshot = LsmSnapshot::open(&engine.shared);
        let count = |_| snapshot.scan(Bound::Unbounded, Bound::Excluded(&numbered(end))).count();
        (0..times).map(count).last()
    };
    assert_eq!(scan(1_200, WASTED_STEPS_MIN / 500), Some(660));
    assert!(!cleans_up_after(&engine, Duration::ZERO), "most of those keys have values");
    scan(600, WASTED_STEPS_MIN / 1_000);
    assert!(!cleans_up_after(&engine, Duration::ZERO), "a merge would take longer");
    scan(600, WASTED_STEPS_MIN / 1_000);
    assert_eq!(engine.shared.tree.tombstone_count(), 540);
    assert!(cleans_up_after(&engine, Duration::ZERO));
    assert_eq!((engine.shared.tree.tombstone_count(), scan(600, 1)), (0, Some(60)));
}

#[test]
fn an_idle_engine_empties_its_caches_unless_it_is_read() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = without_merges(directory.path(), EngineLimits { cache_bytes: 8 << 20, ..ROOMY });
    change(&engine, (0..RESTING).map(|number| (number, Some(vec![7; 400].into()))));
    let pairs = everything(&*engine.snapshot());
    let snapshot = engine.snapshot();
    (0..RESTING_READS_MAX).for_each(|_| _ = snapshot.get(&numbered(1)));
    cleans_up_after(&engine, IDLE_TIME);
    assert!(engine.memory().cache_bytes > 3 << 20);
    cleans_up_after(&engine, IDLE_TIME);
    assert!(engine.memory().cache_bytes < 64 << 10);
    assert_eq!(everything(&*snapshot), pairs);
}

#[test]
fn an_idle_engine_frees_one_long_value_but_not_one_short_one() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = without_merges(directory.path(), ROOMY);
    let mut values = batch(&[(1, Some(1))]);
    values.put(key(2), Bytes::from(vec![7; 1 << 20]));
    engine.write(values).expect("write");
    engine.flush().expect("flush");
    for (number, is_long) in [(1, false), (2, true)] {
        engine.write(batch(&[(number, None)])).expect("write");
        assert_eq!(cleans_up_after(&engine, IDLE_TIME), is_long);
        assert_eq!(engine.shared.values.bytes() == 0, is_long);
    }
}

#[test]
fn reads_and_writes_go_on_while_the_tree_changes_its_list_of_tables() {
    let directory = tempfile::tempdir().expect("a directory");
    let (engine, _) = resting(directory.path());
    let _syncing = engine.shared.tree.get_version_history_lock();
    let mut batch = WriteBatch::default();
    batch.delete(numbered(0));
    engine.write(batch).expect("write");
    let snapshot = engine.snapshot();
    assert!(snapshot.get(&numbered(1)).expect("get").is_some());
    assert_eq!(everything(&*snapshot).len(), RESTING as usize - 1);
}

#[test]
fn concurrent_writers_lose_nothing_to_merges_of_runs_or_to_flushes() {
    let directory = tempfile::tempdir().expect("a directory");
    let limits = EngineLimits { buffer_bytes: 32 << 10, sealed_bytes: 1 << 20, ..TINY };
    let engine = &LsmEngine::open(directory.path(), limits).expect("the engine opens");
    let write = |writer: u8| {
        let value = |round: u32| Bytes::from(round.to_string());
        for round in 0..1000_u32 {
            let key = Bytes::from(vec![writer, (round % 50) as u8]);
            assert_eq!(engine.snapshot().get(&key), Ok(round.checked_sub(50).map(value)));
            let changes = vec![(key, Some(value(round)))];
            engine.write(WriteBatch { changes }).expect("it is written");
        }
    };
    std::thread::scope(|scope| {
        for writer in 0..4 {
            scope.spawn(move || write(writer));
        }
    });
}
