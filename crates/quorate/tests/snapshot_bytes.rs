//! The bytes of snapshots. Members of other versions and backups hold them, so they never change.

use bytes::Bytes;
use clocks::{GroupId, LogPosition, NodeId, Term};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::{
    Content, Envelope, FrameCommand, Kind, MemEngine, Proposable, SessionId, SnapshotChecker,
    StateMachine, StoreLimits, ToApply,
};

const OWN: GroupId = GroupId(16);
const OTHER: GroupId = GroupId(17);
const TERM: Term = Term(3);

/// Tags of a snapshot's header and of sessions.
const COMMON: [u8; 2] = [1, 3];

/// In a list of commands: all background work of the machine.
const BACKGROUND_WORK: Bytes = Bytes::new();

/// Applies the commands to a new group, and compares its snapshot with the recorded one. The
/// snapshot must have records with exactly these tags, and be readable.
fn check(kind: &Kind, commands: Vec<Bytes>, tags: impl IntoIterator<Item = u8>, golden: &str) {
    let limits = StoreLimits { snapshot_chunk_bytes: 256, ..StoreLimits::default() };
    let machine = StateMachine::open(Arc::new(MemEngine::new()), OWN, Arc::clone(kind), limits);
    let mut machine = machine.expect("the state is readable");
    let frame =
        [FrameCommand::OpenSession.encode(), FrameCommand::RaiseRules { level: 4 }.encode()];
    for (index, command) in (1..).zip(frame.into_iter().chain(commands)) {
        if command == BACKGROUND_WORK {
            while machine.background_step(9).expect("memory does not fail") {}
            continue;
        }
        let envelope = Envelope {
            session: SessionId { member: NodeId(1), incarnation: 1 },
            sequence: index,
            answered_below: index,
            advisory_time_ms: 0,
            caller: None,
            command,
        };
        let content = Content::Command(envelope.encode());
        let entry =
            ToApply { position: LogPosition::new(TERM, machine.applied().index + 1), content };
        machine.apply(vec![entry]).expect("memory does not fail");
    }

    let mut reader = machine.open_snapshot().expect("memory does not fail");
    let mut checker = SnapshotChecker::new(reader.position(), Arc::clone(kind));
    let (mut lines, mut found) = (Vec::new(), Vec::new());
    for number in 0.. {
        let chunk = reader.chunk(number).expect("memory does not fail").expect("the next one");
        let read = checker.take(&chunk.data, chunk.done, &mut |record| found.push(record.tag));
        assert_eq!(read, Ok(()));
        lines.push(chunk.data.iter().map(|byte| format!("{byte:02x}")).collect::<String>());
        if chunk.done {
            break;
        }
    }
    let found: BTreeSet<u8> = found.into_iter().collect();
    assert_eq!(found, COMMON.into_iter().chain(tags).collect());
    let golden = golden.lines().filter(|line| !line.starts_with('#'));
    assert_eq!(lines, golden.collect::<Vec<_>>(), "found:\n{}", lines.join("\n"));
}

fn encoded<C: Proposable>(commands: Vec<C>) -> Vec<Bytes> {
    commands.iter().map(Proposable::to_bytes).collect()
}

#[test]
fn of_the_consistent_core() {
    use cluster::{Command, FaceAddress, Member, MembershipCommand, MoveCommand, TopicCommand};
    let member = |id| Member {
        id: NodeId(id),
        name: format!("n{id}"),
        peer_addresses: vec![format!("n{id}:2380")],
        client_urls: vec![format!("http://n{id}:2379")],
        directory_id: u128::from(id),
        feature_level: 4,
    };
    let kind = 3;
    let create = |name: &str, id| {
        let settings = BTreeMap::from([("retention.ms".to_owned(), "1000".to_owned())]);
        Command::Topics(TopicCommand::Create {
            name: name.into(),
            id,
            partitions: 2,
            kind,
            settings,
        })
    };
    let founders = (1..=3).map(member).collect();
    let addresses = vec![FaceAddress { face: "kafka".into(), address: "n2:9092".into() }];
    let commands = vec![
        Command::Membership(MembershipCommand::Found { founders }),
        Command::RegisterMember(member(1)),
        Command::RegisterMember(member(2)),
        Command::RegisterMember(member(3)),
        Command::FoundGroup { kind, wanted: 1, since: 3 },
        Command::FoundGroup { kind, wanted: 2, since: 3 },
        Command::RegisterAddresses { id: NodeId(2), addresses },
        Command::DrainMember { id: NodeId(2), drains: true },
        Command::Membership(MembershipCommand::Remove { id: NodeId(3) }),
        create("orders", 7),
        create("gone", 8),
        Command::Topics(TopicCommand::Delete { id: 8 }),
        Command::Moves(MoveCommand::Begin { topic: 7, index: 0, to: OTHER }),
    ];
    let tags = [2, 11, 12, 18, 19, 22, 23, 24, 25, 26];
    let golden = include_str!("golden/snapshot_of_cluster_v1.txt");
    check(&cluster::kind(), encoded(commands), tags, golden);
}

#[test]
fn of_rows() {
    use sql_rows::{Command, Commit, Read, ShardCommand, Span, Timestamp, Write};
    let write = |key: &'static str, value: Option<&'static str>| Write {
        key: key.into(),
        value: value.map(Bytes::from),
    };
    let commit = |writes| Command::Commit(Commit { writes, ..Commit::default() });
    let read = Read { span: Span::key(&"t2b".into()), since: Timestamp(3) };
    let held = Commit { reads: vec![read], writes: vec![write("t2a", None)], ..Commit::default() };
    let participants = vec![OWN, OTHER];
    let commands = vec![
        commit(vec![write("t1a", Some("one")), write("t2a", Some("two")), write("t2b", Some(""))]),
        commit(vec![write("t1a", Some("three")), write("t2b", None)]),
        Command::Part { transaction: 5, number: 1, writes: vec![write("t1b", Some("four"))] },
        Command::Shard(ShardCommand::Join(OTHER)),
        Command::Shard(ShardCommand::Depart { span: Span::prefix(b"t3"), to: OTHER }),
        Command::Prepare { transaction: 7, decided_in: OTHER, participants, commit: held },
        Command::Decide { transaction: 8, start: Timestamp(1), at: None },
    ];
    let golden = include_str!("golden/snapshot_of_rows_v1.txt");
    check(&sql_rows::kind(), encoded(commands), 40..=48, golden);
}

#[test]
fn of_topics() {
    use topics::{
        Append, Command, CommittedOffset, Compaction, Marker, NewRecord, Producer, TopicPartition,
    };
    let producer = Producer { id: 0, epoch: 1 };
    let append = |partition, producer, is_transactional: bool, bytes| {
        let (key, value) = (Some("key".into()), Some(vec![b'v'; bytes].into()));
        let record = NewRecord { key, value, headers: Vec::new(), timestamp_ms: 500 };
        let mut batch = topics::new_batch(producer, &[record]).to_vec();
        // The attributes, and the checksum from there on.
        batch[22] |= if is_transactional { 16 } else { 0 };
        let checksum = crc32c::crc32c(&batch[21..]);
        batch[17..21].copy_from_slice(&checksum.to_be_bytes());
        Command::Append { appends: vec![Append { partition, batch: batch.into() }], at_ms: 1000 }
    };
    let plain = |partition, id| append(partition, Producer { id, epoch: 0 }, false, 5);
    let begin = Command::BeginTransaction { producer, term: TERM, partitions: vec![1] };
    let abort = Command::EndTransaction(Marker {
        producer,
        is_commit: false,
        coordinator_epoch: 0,
        term: TERM,
        partitions: vec![1],
        groups: Vec::new(),
        at_ms: 2000,
    });
    let commit = |offset, producer| {
        let metadata = "at the door".to_owned();
        let position = CommittedOffset { offset, leader_epoch: 2, metadata, at_ms: 1000 };
        let offsets = vec![(TopicPartition { topic: 7, index: 1 }, Some(position))];
        Command::CommitOffsets { term: TERM, group: "readers".to_owned(), offsets, producer }
    };
    let keep = Command::Keep { term: TERM, name: "group".into(), record: Some("members".into()) };
    let compaction = Compaction { partition: 1, until: 2, delete_retention_ms: 100 };
    // The first batch does not quite fill a segment, and the second one closes it.
    let large = append(3, Producer { id: 5, epoch: 0 }, false, (1 << 20) - 100);
    let first = vec![large, plain(3, 6), Command::Trim(vec![(3, 1)])];
    let commands = vec![
        Command::NewProducer,
        plain(1, 5),
        plain(1, 6),
        plain(2, 5),
        begin.clone(),
        append(1, producer, true, 5),
        abort,
        begin,
        commit(1, None),
        commit(2, Some(producer)),
        keep,
        Command::Compact { compactions: vec![compaction], at_ms: 3000 },
        Command::Drop(vec![2]),
    ];
    let golden = include_str!("golden/snapshot_of_topics_v1.txt");
    let commands = [encoded(first), vec![BACKGROUND_WORK], encoded(commands)].concat();
    check(&topics::kind(), commands, 29..=39, golden);
}

#[test]
fn of_structures() {
    use structures::{Change, Decision, Space};
    let record = |space: Space, rest: &[u8], value: &'static str| -> Change {
        ([&[space as u8, 0, 0, 0, 1], rest].concat().into(), Some(value.into()))
    };
    let changes = vec![
        record(Space::Keys, b"key", "value"),
        record(Space::Keys, b"list", ""),
        record(Space::Elements, b"\0\0\0\0\0\0\0\x05member", "one"),
        record(Space::Order, b"\0\0\0\0\0\0\0\x05\x01", "member"),
        record(Space::Deadlines, b"\0\0\0\0\0\0\0\x07key", ""),
        record(Space::Deleted, b"\0\0\0\0\0\0\0\x06", ""),
        record(Space::Counters, b"", "9"),
    ];
    let decision = Decision { round: 1, number: 1, time_ms: 4, changes, answer: Bytes::new() };
    let golden = include_str!("golden/snapshot_of_structures_v1.txt");
    check(&structures::kind(redis_commands::decider), vec![decision.encode()], 50..=55, golden);
}
