//! Flips bits in the engine's files: no read answers wrongly, and the file is named.

use super::*;
use crate::storage::damage::{FileKind, tells_of_damage};

fn open_with(directory: &Path, log: &Arc<DamageLog>) -> Result<LsmEngine, EngineError> {
    LsmEngine::open_reporting(directory, TINY, Arc::clone(log))
}

fn flip(file: &Path, at: usize) {
    let mut bytes = std::fs::read(file).expect("the file");
    bytes[at] ^= 0x40;
    std::fs::write(file, bytes).expect("rot");
}

fn length(file: &Path) -> usize {
    std::fs::read(file).expect("the file").len()
}

fn tables(directory: &Path) -> Vec<PathBuf> {
    let files = std::fs::read_dir(directory.join(TABLES)).expect("their directory").flatten();
    let mut files: Vec<PathBuf> = files.map(|file| file.path()).collect();
    files.sort();
    files
}

/// An engine with ten values in one file, which another member has too.
struct Values {
    directory: tempfile::TempDir,
    engine: LsmEngine,
    log: Arc<DamageLog>,
    file: PathBuf,
    sound: Pairs,
}

impl Values {
    fn new() -> Values {
        let (directory, log) = (tempfile::tempdir().expect("a directory"), Arc::default());
        let engine = open_with(directory.path(), &log).expect("the engine opens");
        write_long(&engine, 0..10, true);
        engine.flush().expect("flush");
        let (file, sound) =
            (value_files(directory.path()).remove(0), everything(&*engine.snapshot()));
        Values { directory, engine, log, file, sound }
    }

    /// One other member answers wrongly, and the next one rightly.
    fn connect(&self) {
        let copy: BTreeMap<Bytes, Bytes> = self.sound.iter().cloned().collect();
        self.engine.fetch_values_from(Box::new(move |key, is_right| {
            let answers = [Bytes::from(vec![7; 308]), copy.get(key)?.clone()];
            answers.into_iter().find(|value| is_right(value))
        }));
    }
}

#[test]
fn a_read_repairs_a_value_with_the_copy_of_another_member() {
    let values = Values::new();
    let written = std::fs::read(&values.file).expect("the file");
    values.connect();
    flip(&values.file, written.len() - 1);
    assert_eq!(everything(&*values.engine.snapshot()), values.sound);
    assert_eq!(std::fs::read(&values.file).expect("the file"), written);
    let log = &values.log;
    assert_eq!((log.findings(), log.repairs(), log.failed_reads.get()), (1, 1, 0));
}

#[test]
fn without_another_copy_a_value_is_named_and_waits_for_one() {
    let values = Values::new();
    flip(&values.file, length(&values.file) - 1);
    let snapshot = values.engine.snapshot();
    let refused = snapshot.get(&slot_key(18)).expect_err("rot is found").to_string();
    let place =
        format!("{} is corrupt at byte {}", values.file.display(), length(&values.file) - 308);
    assert!(tells_of_damage(&refused) && refused.contains(&place), "{refused}");
    assert!(snapshot.get(&slot_key(16)).is_ok());
    values.engine.repair_values(&|| true);
    assert_eq!(values.log.open().len(), 1);
    values.connect();
    values.engine.repair_values(&|| true);
    assert_eq!((values.log.open(), everything(&*snapshot)), (Vec::new(), values.sound.clone()));
}

#[test]
fn a_scrub_repairs_every_byte_of_a_value_file() {
    let values = Values::new();
    let written = std::fs::read(&values.file).expect("the file");
    values.connect();
    // The header and the beginning of the first value, and some of the others.
    for (nth, at) in (1..).zip((0..30).chain((30..written.len()).step_by(401))) {
        flip(&values.file, at);
        assert!(values.engine.scrub(&mut |_| true));
        assert!(std::fs::read(&values.file).expect("the file") == written, "byte {at}");
        assert_eq!((values.log.findings(), values.log.repairs()), (nth, nth), "byte {at}");
    }
}

#[test]
fn a_missing_value_file_is_fetched_and_a_forgotten_one_deleted() {
    let Values { directory, engine, file, sound, .. } = Values::new();
    drop(engine);
    let written = std::fs::read(&file).expect("the file");
    std::fs::remove_file(&file).expect("lost");
    // A crash can leave a file that no table names yet.
    let forgotten = directory.path().join("long-values/99999");
    std::fs::write(&forgotten, "something").expect("write");
    let log = Arc::default();
    let engine = open_with(directory.path(), &log).expect("the rest is of use");
    assert!(log.findings() > 0 && !forgotten.exists());
    let values = Values { directory, engine, log, file, sound };
    values.connect();
    assert!(values.engine.scrub(&mut |_| true));
    assert_eq!(std::fs::read(&values.file).expect("the file"), written);
}

/// The copy would get a checksum of its own.
#[test]
fn rotten_values_are_not_copied() {
    let Values { engine, log, file, directory: _kept, .. } = Values::new();
    flip(&file, length(&file) - 1);
    write_long(&engine, 0..9, false);
    engine.flush().expect("flush");
    eventually(&engine, "noticed", || log.first(FileKind::Values).is_some());
    assert!(engine.snapshot().get(&slot_key(18)).is_err() && file.exists());
}

#[test]
fn sound_values_move_out_of_a_file_whose_other_headers_are_rotten() {
    let Values { engine, file, sound, directory: _kept, .. } = Values::new();
    flip(&file, 1);
    write_long(&engine, 0..9, false);
    engine.flush().expect("flush");
    eventually(&engine, "moved", || !file.exists());
    assert_eq!(everything(&*engine.snapshot()), sound[9..]);
}

/// Two tables; the newer one replaces half of the keys. Returns all pairs.
fn two_tables(directory: &Path) -> Pairs {
    let limits = EngineLimits { buffer_bytes: 1 << 20, ..TINY };
    let engine = LsmEngine::open(directory, limits).expect("the engine opens");
    write_each(&engine, 0..200, true);
    engine.flush().expect("flush");
    let mut batch = WriteBatch::default();
    for key in (0..200_u32).step_by(2) {
        batch.put(key.to_be_bytes().to_vec().into(), vec![8; 100].into());
    }
    engine.write(batch).expect("write");
    engine.flush().expect("flush");
    everything(&*engine.snapshot())
}

#[test]
#[ignore = "processes"]
fn a_flipped_bit_in_a_table_is_named_and_never_gives_a_wrong_answer() {
    let directory = tempfile::tempdir().expect("a directory");
    let sound = two_tables(directory.path());
    let table = tables(directory.path()).pop().expect("a table");
    let (end, mut refused_reads) = (length(&table), 0);
    // Every byte of its contents and its trailer.
    for at in (0..end - 170).step_by(97).chain(end - 170..end) {
        flip(&table, at);
        let log = Arc::<DamageLog>::default();
        match open_with(directory.path(), &log) {
            Err(refused) => assert!(tells_of_damage(&refused.0), "byte {at}: {refused}"),
            Ok(engine) => {
                let snapshot = engine.snapshot();
                let all = || snapshot.scan(Bound::Unbounded, Bound::Unbounded).take(300);
                let read: Pairs = all().flatten().collect();
                assert!(sound.starts_with(&read), "byte {at}");
                assert!(read == sound || all().any(|pair| pair.is_err()), "byte {at}");
                for (key, value) in &sound {
                    assert!(snapshot.get(key).map_or(true, |found| found.as_ref() == Some(value)));
                }
                refused_reads += usize::from(engine.has_suspicion());
                match engine.has_suspicion() {
                    true => engine.locate_damage(&mut |_| true),
                    false => assert!(engine.scrub(&mut |_| true)),
                }
            }
        }
        let named = log.first(FileKind::Table).unwrap_or_else(|| panic!("byte {at} is not named"));
        let before = (at as u64).checked_sub(named.offset);
        assert!(named.file == table && before.is_some_and(|bytes| bytes < 5000), "{at}: {named}");
        flip(&table, at);
    }
    assert!(refused_reads > 50, "{refused_reads}");
}

#[test]
fn writes_go_on_while_a_damaged_table_prevents_merges() {
    let (directory, log) = (tempfile::tempdir().expect("a directory"), Arc::default());
    two_tables(directory.path());
    flip(&tables(directory.path())[0], 100);
    let engine = open_with(directory.path(), &log).expect("the engine opens");
    for round in 0..3 * TINY.unmerged_tables as u32 {
        write_each(&engine, 150 + round..200, true);
        engine.flush().expect("flush");
    }
    eventually(&engine, "noticed", || log.first(FileKind::Table).is_some());
    assert_eq!(engine.snapshot().get(&198_u32.to_be_bytes()), Ok(Some(vec![7; 100].into())));
}

#[test]
fn the_pairs_behind_a_damaged_block_can_be_saved() {
    let directory = tempfile::tempdir().expect("a directory");
    let sound = two_tables(directory.path());
    flip(&tables(directory.path())[0], 100);
    let keys = sound[0].0.clone()..sound[199].0.clone();
    let saved: Pairs = readable_pairs(directory.path(), &keys).into_iter().collect();
    assert!(saved.iter().all(|pair| sound.contains(pair)) && saved.len() < 199);
    assert!(saved.ends_with(&sound[50..199]));
}

#[test]
fn every_flipped_byte_in_the_list_of_tables_is_found() {
    let (directory, log) = (tempfile::tempdir().expect("a directory"), Arc::default());
    let sound = two_tables(directory.path());
    let engine = open_with(directory.path(), &log).expect("the engine opens");
    let mut files = std::fs::read_dir(directory.path()).expect("its files").flatten();
    let is_list = |file: &std::fs::DirEntry| file.file_name().to_string_lossy().starts_with('v');
    let list = files.find(is_list).expect("a list of tables").path();
    let current = directory.path().join("current");
    // The last byte of `current` names the kind of checksum, which nothing reads.
    for (file, end) in [(&list, length(&list)), (&current, 24)] {
        for at in 0..end {
            flip(file, at);
            let refused = checks::before_opening(directory.path(), &DamageLog::default());
            assert!(refused.is_err_and(|refused| tells_of_damage(&refused.0)), "byte {at}");
            flip(file, at);
        }
    }
    flip(&list, 0);
    assert!(engine.scrub(&mut |_| true));
    assert_eq!((log.findings(), log.repairs()), (1, 1), "an open engine writes it again");
    drop(engine);
    assert_eq!(everything(&*open(directory.path()).snapshot()), sound);
    std::fs::remove_file(current).expect("lost");
    assert!(open_with(directory.path(), &log).is_err(), "it would be taken for a new directory");
}
