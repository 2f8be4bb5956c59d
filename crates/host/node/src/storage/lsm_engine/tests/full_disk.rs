//! Tests the engine on a full disk: nothing fails for good, nothing is lost, and deletions give
//! space back.

use super::*;
use std::os::unix::fs::symlink;

/// Makes the next lists of tables land on a full device, so that flushes and merges fail at the
/// last moment.
struct FullDisk(Vec<PathBuf>);

impl FullDisk {
    fn of(engine: &LsmEngine, directory: &Path) -> FullDisk {
        let next = engine.shared.tree.current_version().id() + 1;
        let lists: Vec<_> = (next..next + 10).map(|id| directory.join(format!("v{id}"))).collect();
        lists.iter().for_each(|list| symlink("/dev/full", list).expect("a link"));
        FullDisk(lists)
    }

    fn has_room_again(self) {
        self.0.iter().for_each(|list| std::fs::remove_file(list).expect("the link"));
    }
}

/// Waits until the background thread has nothing to do.
fn settled(engine: &LsmEngine) {
    eventually(engine, "settled", || {
        let before = engine.shared.tree.current_version().id();
        std::thread::sleep(Duration::from_millis(50));
        !lock(&engine.shared.chores).wanted && before == engine.shared.tree.current_version().id()
    });
}

fn has_only_used_files(engine: &LsmEngine, directory: &Path) -> bool {
    let tables = std::fs::read_dir(directory.join(TABLES)).expect("their directory").count();
    tables == engine.shared.tree.table_count()
        && value_files(directory).iter().all(|file| {
            let number = file.file_name().and_then(|name| name.to_str()?.parse().ok());
            engine.shared.values.is_used(number.expect("a number"))
        })
}

#[test]
fn a_flush_without_room_is_made_later() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    write_each(&engine, 0..10, true);
    engine.flush().expect("flush");
    settled(&engine);
    let full = FullDisk::of(&engine, directory.path());
    write_each(&engine, 10..20, true);
    write_long(&engine, 0..10, true);
    assert_eq!(engine.flush_if_room(), Ok(Flushed::NoRoom));
    assert_eq!(everything(&*engine.snapshot()).len(), 30);
    eventually(&engine, "deleted", || has_only_used_files(&engine, directory.path()));
    write_each(&engine, 20..60, true);
    assert_eq!(everything(&*engine.snapshot()).len(), 70);
    full.has_room_again();
    assert_eq!(engine.flush_if_room(), Ok(Flushed::Yes));
    drop(engine);
    assert_eq!(everything(&*open(directory.path()).snapshot()).len(), 70);
}

#[test]
fn a_merge_without_room_loses_nothing() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    write_each(&engine, 0..2000, true);
    engine.flush().expect("flush");
    write_each(&engine, 0..1000, false);
    engine.flush().expect("flush");
    settled(&engine);
    let full = FullDisk::of(&engine, directory.path());
    let (done, defragmented) = std::sync::mpsc::channel();
    engine.defragment(Box::new(move |result| done.send(result).expect("the test waits")));
    let refused = defragmented.recv().expect("an answer").expect_err("there is no room");
    assert!(refused.contains("no room"), "{refused}");
    assert!(has_only_used_files(&engine, directory.path()));
    assert_eq!(everything(&*engine.snapshot()).len(), 1000);
    full.has_room_again();
    eventually(&engine, "merged", || {
        engine.reclaim();
        table_bytes(directory.path()) < 130_000
    });
    assert_eq!(everything(&*engine.snapshot()).len(), 1000);
}

/// A disk with less room than all tables take, but enough to merge some of them.
fn nearly_full(directory: &Path) -> LsmEngine {
    let free = room::free_bytes(directory).expect("the free space");
    let limits = EngineLimits { reserve_bytes: 2 * free, ..TINY };
    LsmEngine::open(directory, limits).expect("the engine opens")
}

/// Else the deletions would wait until there is room for what they delete to sink.
#[test]
fn deletions_meet_what_they_deleted_before_that_sinks() {
    let directory = tempfile::tempdir().expect("a directory");
    let limits = EngineLimits { unmerged_tables: usize::MAX, ..TINY };
    let engine = without_merges(directory.path(), limits);
    let shared = Arc::clone(&engine.shared);
    let sizes = || {
        let version = shared.tree.current_version();
        let last = version.level_count() - 1;
        [0, last - 1, last].map(|level| version.level(level).map_or(0, |level| level.size()))
    };
    let write = |exists| {
        write_each(&engine, 0..400, exists);
        engine.flush().expect("flush");
    };
    write(true);
    assert!(shared.merge_all(shared.oldest_mark()).is_ok());
    write(true);
    assert!(shared.merge_by(shared.sinking()).is_ok());
    write(false);
    let [new, above, last] = sizes();
    assert!(new > 0 && above > 40_000 && last > 40_000, "{new} {above} {last}");
    assert!(shared.merge_by(shared.newest_only()).is_ok());
    let after = sizes();
    assert!(after[0] == 0 && after[1] < above / 2 && after[2] == last, "{after:?}");
}

#[test]
#[ignore = "processes"]
fn deletions_free_space_a_few_tables_at_a_time() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = nearly_full(directory.path());
    write_each(&engine, 0..4000, true);
    engine.flush().expect("flush");
    write_each(&engine, 100..3900, false);
    eventually(&engine, "given back", || {
        engine.reclaim();
        engine.disk_bytes().max(table_bytes(directory.path())) < 40_000
    });
    let left = everything(&*engine.snapshot());
    assert_eq!(left.len(), 200);
    engine.flush().expect("flush");
    drop(engine);
    assert_eq!(everything(&*open(directory.path()).snapshot()), left);
}

/// Trap: a merge takes the reserve for a moment, and clients are rejected meanwhile.
#[test]
fn only_the_files_of_a_running_merge_count_as_free() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = without_merges(directory.path(), EngineLimits { reserve_bytes: 8000, ..TINY });
    let write =
        |name, bytes| std::fs::write(directory.path().join(TABLES).join(name), vec![0; bytes]);
    write("900", 700).expect("a table that a snapshot keeps");
    engine.shared.begin_borrowing();
    write("901", 5000).expect("the output of the merge");
    assert_eq!([1000, 999].map(|free| engine.shared.borrowed_bytes(free)), [5000, 0]);
    engine.shared.end_borrowing();
    assert_eq!(engine.shared.borrowed_bytes(1000), 0);
}
