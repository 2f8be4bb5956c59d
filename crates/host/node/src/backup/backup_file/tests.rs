//! Valid, damaged, truncated and foreign backup files.

use super::*;
use clocks::{LogPosition, NodeId, Term};
use keyspace::command::{Command, Put};
use std::sync::Arc;
use store::{
    Content, Engine, Envelope, FrameCommand, MemEngine, Proposable, SessionId, StateMachine,
    StoreLimits, ToApply,
};

const CLUSTER: u64 = 0xc1;
const MEMBER: NodeId = NodeId(0xa1);

/// An engine with this number of keys, each changed once.
fn engine(keys: usize, value: &'static [u8]) -> Arc<dyn Engine> {
    let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
    let (group, kind) = (GroupId::KEYSPACE, keyspace::kind());
    let machine = StateMachine::open(Arc::clone(&engine), group, kind, StoreLimits::default());
    let mut machine = machine.expect("memory does not fail");
    let session = SessionId { member: MEMBER, incarnation: 1 };
    let puts = (0..keys).map(|number| {
        let (key, value) = (Bytes::from(format!("k{number:05}")), Bytes::from_static(value));
        Command::Put(Put { key, value, ..Put::default() }).to_bytes()
    });
    let commands = std::iter::once(FrameCommand::OpenSession.encode()).chain(puts);
    let entries = commands.zip(0u64..).map(|(command, sequence)| {
        let (answered_below, advisory_time_ms) = (0, 0);
        let caller = None;
        let envelope =
            Envelope { session, sequence, answered_below, advisory_time_ms, caller, command };
        let position = LogPosition::new(Term(1), sequence + 1);
        ToApply { position, content: Content::Command(envelope.encode()) }
    });
    machine.apply(entries.collect()).expect("memory does not fail");
    engine
}

/// A backup that was measured and can be read.
fn measured(engine: &Arc<dyn Engine>) -> BackupWriter {
    let mut writer = opened(engine, CLUSTER, MEMBER);
    while writer.measure().expect("memory does not fail") {}
    writer
}

fn backup(engine: &Arc<dyn Engine>) -> Vec<u8> {
    let mut writer = measured(engine);
    let mut file = Vec::new();
    while let Some(part) = writer.next_part().expect("memory does not fail") {
        file.extend_from_slice(&part);
        assert_eq!(writer.remaining(), writer.description().bytes - file.len() as u64);
    }
    assert_eq!(writer.remaining(), 0);
    file
}

struct Scratch {
    _directory: tempfile::TempDir,
    path: PathBuf,
}

impl Scratch {
    fn new() -> Scratch {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("backup");
        Scratch { _directory: directory, path }
    }

    fn check(&self, bytes: &[u8]) -> Result<BackupFile, String> {
        std::fs::write(&self.path, bytes).expect("write");
        let checked = BackupFile::check(&self.path, &[]);
        if let Err(sentence) = &checked {
            assert!(!sentence.contains('\n'), "{sentence}");
            assert!(sentence.contains("backup"), "it names the file: {sentence}");
        }
        checked
    }
}

/// The file with a corrected digest.
fn resealed(mut file: Vec<u8>) -> Vec<u8> {
    let end = file.len() - DIGEST;
    let digest = Sha256::digest(&file[..end]);
    file[end..].copy_from_slice(&digest);
    file
}

#[test]
fn a_backup_says_what_it_holds_and_has_the_form_that_clients_want() {
    let engine = engine(3000, &[7; 300]);
    let file = backup(&engine);
    assert_eq!(file.len() as u64 % BLOCK, DIGEST as u64);
    let scratch = Scratch::new();
    let checked = scratch.check(&file).expect("it is sound");
    let description = checked.description();
    assert_eq!((description.cluster, description.member), (CLUSTER, MEMBER));
    assert_eq!(description.bytes, file.len() as u64);
    assert!(description.chunks > 2, "several chunks");
    let reader = keyspace::Reader::open(&engine, GroupId::KEYSPACE).expect("readable");
    let hash = reader.hash_kv(0).expect("memory does not fail").expect("of now");
    assert_eq!(checked.summary().keys, 3000);
    assert_eq!(checked.summary().revision, 3001);
    assert_eq!(checked.summary().hash, hash.hash);
}

#[test]
fn two_backups_in_quick_succession_are_the_same_bytes_and_do_not_disturb_each_other() {
    let engine = engine(50, b"value");
    let mut first = measured(&engine);
    let begun = first.next_part().expect("memory does not fail").expect("a first part");
    let second = backup(&engine);
    let mut file = begun.to_vec();
    while let Some(part) = first.next_part().expect("memory does not fail") {
        file.extend_from_slice(&part);
    }
    assert_eq!(file, second);
}

#[test]
fn every_flipped_bit_of_a_backup_is_found() {
    let file = backup(&engine(5, b"value"));
    let scratch = Scratch::new();
    for at in 0..file.len() {
        let mut bent = file.clone();
        bent[at] ^= 1 << (at % 8);
        scratch.check(&bent).expect_err("bent");
    }
}

#[test]
fn every_flipped_byte_is_found_by_what_stands_around_it_too() {
    let file = backup(&engine(5, b"value"));
    let scratch = Scratch::new();
    for at in 0..file.len() - DIGEST {
        let mut bent = file.clone();
        bent[at] ^= 0x41;
        scratch.check(&resealed(bent)).expect_err("bent, under a digest that is right");
    }
}

/// With correct checksums, an empty backup would be accepted, and there would be nothing to
/// restore.
#[test]
fn a_backup_of_nothing_is_none() {
    let position = LogPosition::new(Term(1), 7);
    let description = |chunks| BackupDescription {
        cluster: CLUSTER,
        member: MEMBER,
        feature_level: 1,
        position,
        chunks,
        bytes: 0,
        members: Vec::new(),
        label: None,
        groups: Vec::new(),
    };
    let read = |chunks| {
        let encoded = description(chunks).encode();
        BackupDescription::decode(1, &encoded[PREAMBLE..encoded.len() - 4]).is_some()
    };
    assert_eq!([0, 1].map(read), [false, true]);
}

#[test]
fn a_file_that_was_cut_off_or_goes_on_is_refused() {
    let file = backup(&engine(5, b"value"));
    let scratch = Scratch::new();
    for length in 0..file.len() {
        scratch.check(&file[..length]).expect_err("cut off");
    }
    for more in [1, 480, 512, 4096] {
        let mut longer = file.clone();
        longer.extend(std::iter::repeat_n(0, more));
        scratch.check(&longer).expect_err("it goes on");
    }
    let mut longer = file[..file.len() - DIGEST].to_vec();
    longer.extend(std::iter::repeat_n(0, 512 + DIGEST));
    scratch.check(&resealed(longer)).expect_err("another block, under a digest that is right");
}

#[test]
fn what_is_wrong_is_said_in_plain_words() {
    let file = backup(&engine(5, b"value"));
    let scratch = Scratch::new();
    let mut newer = file.clone();
    newer[9] = 4;
    let sentence = scratch.check(&newer).expect_err("unknown");
    assert!(
        sentence.contains("format 4, and this version of quorate knows only 1 to 3"),
        "{sentence}"
    );
    let sentence = scratch.check(&[0; 1024 + DIGEST]).expect_err("of another program");
    assert!(sentence.contains("is not one that quorate wrote"), "{sentence}");
    let sentence = scratch.check(&file[..file.len() - 512]).expect_err("cut off");
    assert!(sentence.contains("SHA-256"), "{sentence}");
    let missing = BackupFile::check(Path::new("/nonexistent/backup"), &[]).expect_err("missing");
    assert!(missing.contains("cannot read /nonexistent/backup"), "{missing}");
}

#[test]
fn golden_descriptions() {
    let description = BackupDescription {
        cluster: CLUSTER,
        member: MEMBER,
        feature_level: 2,
        position: LogPosition::new(Term(3), 9),
        chunks: 4,
        bytes: 1056,
        members: vec![("n1".into(), "10.0.0.1:2380".into())],
        label: None,
        groups: Vec::new(),
    };
    let hex = |description: &BackupDescription| -> String {
        description.encode().iter().map(|byte| format!("{byte:02x}")).collect()
    };
    let golden = include_str!("../../../tests/golden/backup_description_v1.txt");
    assert_eq!(hex(&description), golden.trim_end());
    let position = LogPosition::new(Term(4), 11);
    let listed = |group, kind| GroupSnapshot { group: GroupId(group), kind, position, chunks: 2 };
    let description =
        BackupDescription { groups: vec![listed(16, 3), listed(0, 1)], ..description };
    let golden = include_str!("../../../tests/golden/backup_description_v2.txt");
    assert_eq!(hex(&description), golden.trim_end());
    let encoded = description.encode();
    let body = &encoded[PREAMBLE..encoded.len() - 4];
    assert_eq!(BackupDescription::decode(2, body), Some(description));
}

/// Earlier releases read the list of members, and nothing after the groups.
#[test]
fn a_label_is_one_more_entry_in_the_list_of_members() {
    let plain = measured(&engine(1, b"value")).description().clone();
    let (stale, idle_ms) = ([(17, "tables".to_owned())].into(), [(16, 300)].into());
    let label = BackupLabel { taken_ms: 5000, stale, idle_ms, ..BackupLabel::default() };
    let labelled = BackupDescription { label: Some(label.clone()), ..plain.clone() };
    let json =
        r#"{"taken_ms":5000,"stale":{"17":"tables"},"is_consistent":false,"idle_ms":{"16":300}}"#;
    let members = vec![("\0label".to_owned(), json.to_owned())];
    let encoded = labelled.encode();
    assert_eq!(encoded, BackupDescription { members, ..plain }.encode());
    assert_eq!(BackupDescription::decode(1, &encoded[PREAMBLE..encoded.len() - 4]), Some(labelled));

    assert_eq!([16, 17].map(|group| label.date_of(GroupId(group)).0), [4700, 5000]);
    let [stale, unfit] = &label.warnings()[..] else { panic!("it has two flaws") };
    assert!(stale.contains("of tables (group 17):") && unfit.contains("do not fit together"));
}
