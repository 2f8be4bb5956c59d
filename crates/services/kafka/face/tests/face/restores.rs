//! Topics, committed offsets and producers in restored and forced clusters.

use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, NodeId};
use cluster::{Topic, TopicCommand};
use node::{
    BackupFile, DataDirectory, EngineLimits, KnownMember, LsmEngine, Node, NodeConfig, Refounded,
    Refounding, Service, Settings, Unfinished, first_inherited_term, force_new_cluster, restore,
};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use store::{Engine, StateMachine, StoreLimits};
use topic_tasks::reports::TopicInspector;
use topics::{Append, Appended, CommittedOffset, Outcome, TopicPartition};

const TIMEOUT: Duration = Duration::from_secs(30);
const TOPIC: u128 = 7;
const CONSUMERS: &str = "consumers";

fn services() -> Vec<Service> {
    vec![kafka::service()]
}

struct Scratch {
    root: tempfile::TempDir,
}

impl Scratch {
    fn new() -> Scratch {
        Scratch { root: tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).expect("a directory") }
    }

    fn directory(&self) -> PathBuf {
        self.root.path().join("n0")
    }

    fn config(&self, lines: &str) -> NodeConfig {
        let text = format!(
            "name = 'n0'\ndata-dir = '{}'\netcd = '127.0.0.1:0'\npeer = '127.0.0.1:0'\n\
             admin = '127.0.0.1:0'\nfront-ends = 1\nreserve-mib = 0\ncache-mib = 8\n{lines}",
            self.directory().display()
        );
        Settings::from_toml(&text, "test").expect("sound").resolve().expect("consistent")
    }

    fn add_founder(&self) {
        let mut identity = self.open().identity().expect("a member's").clone();
        let address = "10.0.0.2:2380".to_owned();
        identity.known.push(KnownMember { id: NodeId(0xa2), address, is_founder: true });
        std::fs::write(self.directory().join("identity"), identity.render()).expect("written");
    }

    fn open(&self) -> DataDirectory {
        DataDirectory::open(&self.directory()).expect("a data directory")
    }

    fn force(&self) -> Result<Option<Refounded>, String> {
        force_new_cluster(&mut self.open(), &services(), "127.0.0.1:2380", false)
    }
}

/// The feature level rises by itself after the first election, to the one that the member speaks.
fn await_level(node: &Node) {
    let give_up = Instant::now() + TIMEOUT;
    let has_risen = || {
        let core = node.handle().cluster().expect("a store");
        let members = core.members().expect("a store");
        members.first().is_some_and(|own| (1..=core.feature_level()).contains(&own.feature_level))
    };
    while !has_risen() {
        assert!(Instant::now() < give_up, "the feature level does not rise");
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn write_backup(node: &Node, file: &Path) {
    let mut writer = run(node.handle().begin_backup()).expect("the engine works");
    while writer.measure().expect("the engine works") {}
    let parts = std::iter::from_fn(|| writer.next_part().expect("the engine works"));
    std::fs::write(file, parts.collect::<Vec<_>>().concat()).expect("written");
}

/// An empty record of an idempotent producer, in Kafka's format.
fn record(producer: i64, sequence: i32) -> Bytes {
    let mut body = BytesMut::new();
    body.put_slice(&[0; 22]);
    body.put_i64(producer);
    body.put_i16(0);
    body.put_i32(sequence);
    body.put_i32(1);
    let mut batch = BytesMut::new();
    batch.put_i64(0);
    batch.put_i32(9 + body.len() as i32);
    batch.put_i32(-1);
    batch.put_u8(2);
    batch.put_u32(crc32c::crc32c(&body));
    batch.put_slice(&body);
    topics::check_batch(&batch).expect("as a client sends it");
    batch.freeze()
}

fn run<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(work)
}

fn topic(node: &Node) -> Topic {
    let core = node.handle().cluster().expect("a store");
    core.topic(TOPIC).expect("a store").expect("the topic is kept")
}

fn append(node: &Node, producer: i64, sequence: i32) -> u64 {
    let place = topic(node).partitions[0];
    let batch = record(producer, sequence);
    let appends = vec![Append { partition: place.id, batch }];
    let append = topics::Command::Append { appends, at_ms: 1 };
    match run(node.handle().write(place.group, append, TIMEOUT)).expect("a quorum of one") {
        Outcome::Appended(appended) => match appended[0] {
            Ok(Appended { offset, .. }) => offset,
            Err(refusal) => panic!("{refusal:?}"),
        },
        other => panic!("{other:?}"),
    }
}

fn new_producer(node: &Node) -> i64 {
    let group = topic(node).partitions[0].group;
    match run(node.handle().write(group, topics::Command::NewProducer, TIMEOUT)) {
        Ok(Outcome::Producer(id)) => id,
        other => panic!("{other:?}"),
    }
}

const PLACE: TopicPartition = TopicPartition { topic: TOPIC, index: 0 };

/// Creates a topic with two records, of which a consumer group has read one. Returns the producer.
fn fill(node: &Node) -> i64 {
    await_level(node);
    run(async {
        let core = GroupId::CONSISTENT_CORE;
        let kind = topics::CODE;
        let found = cluster::Command::FoundGroup { kind, wanted: 1, since: 3 };
        node.handle().write(core, found, TIMEOUT).await.expect("a quorum of one");
        let (name, settings) = ("orders".to_owned(), BTreeMap::new());
        let create = TopicCommand::Create { name, id: TOPIC, partitions: 2, kind, settings };
        let create = cluster::Command::Topics(create);
        node.handle().write(core, create, TIMEOUT).await.expect("a quorum of one");
    });
    let producer = new_producer(node);
    assert_eq!((append(node, producer, 0), append(node, producer, 1)), (0, 1));
    let group = topic(node).partitions[0].group;
    let committed =
        CommittedOffset { offset: 1, leader_epoch: -1, metadata: String::new(), at_ms: 1 };
    let commit = topics::Command::CommitOffsets {
        term: node.handle().term(group),
        group: CONSUMERS.to_owned(),
        offsets: vec![(PLACE, Some(committed))],
        producer: None,
    };
    let done = run(node.handle().write(group, commit, TIMEOUT));
    assert_eq!(done.expect("a quorum of one"), Outcome::Done);
    producer
}

/// A node can answer a read before it shows the leader, and a partition without one is not in sync.
fn await_in_sync(node: &Node) {
    let give_up = Instant::now() + TIMEOUT;
    let topics = || TopicInspector::open(node.handle()).expect("a store").topics(|_| true);
    while topics().expect("a store")[0].partitions[0].is_under_replicated() {
        assert!(Instant::now() < give_up, "the partition stays under-replicated");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Checks that producers and consumers of the old cluster can go on in the new one.
fn check(node: &Node, producer: i64) {
    let group = topic(node).partitions[0].group;
    run(node.handle().read_barrier(group, TIMEOUT)).expect("the group has a leader");
    let reader = topics::Reader::open(node.handle().engine(), group).expect("a store");
    let committed = reader.committed(CONSUMERS, PLACE).expect("a store");
    assert_eq!(committed.map(|committed| committed.offset), Some(1));
    let inspector = TopicInspector::open(node.handle()).expect("a store");
    let groups = inspector.consumer_groups(|_| true, |_| true, 5000).expect("a store");
    let position = &groups[0].positions[0];
    assert_eq!((&*groups[0].name, &*position.topic), (CONSUMERS, "orders"));
    // The record has the timestamp 0.
    assert_eq!((position.committed, position.lag, position.lag_ms), (1, 1, 5000));
    let topics = inspector.topics(|name| name == "orders").expect("a store");
    let partitions = &topics[0].partitions;
    assert_eq!(partitions.iter().map(|it| it.end - it.start).collect::<Vec<_>>(), [2, 0]);
    assert!(partitions[0].bytes > 100);
    await_in_sync(node);
    let metrics = run(node.handle().metrics_text());
    let lag = "\nquorate_consumer_lag_records{group=\"consumers\",topic=\"orders\"} 1\n";
    assert!(metrics.contains(lag), "{metrics}");
    assert_eq!(append(node, producer, 1), 1, "the batch is known");
    assert_eq!(append(node, producer, 2), 2);
    assert!(new_producer(node) > producer + 1, "its id may be in use in another group");
}

#[test]
fn a_restored_cluster_has_the_topics_of_the_old_one() {
    let scratch = Scratch::new();
    let node = Node::start(&scratch.config(""), services()).expect("it starts");
    let producer = fill(&node);
    let file = scratch.root.path().join("backup");
    write_backup(&node, &file);
    node.stop().expect("it stops");
    assert_eq!(BackupFile::check(&file, &services()).map(|backup| backup.topics()), Ok(1));
    std::fs::remove_dir_all(scratch.directory()).expect("it is there");
    let restored = restore(&file, &scratch.config(""), &services(), Refounding::default());
    assert_eq!(restored.map(|restored| restored.topics), Ok(1));
    let node = Node::start(&scratch.config(""), services()).expect("it starts");
    check(&node, producer);
    node.stop().expect("it stops");
}

/// Clients ignore the leaders of earlier terms, also after they have talked to another cluster that
/// was restored from the same backup.
#[test]
fn clients_that_run_on_follow_the_leaders_of_each_restored_cluster() {
    let scratch = Scratch::new();
    let node = Node::start(&scratch.config(""), services()).expect("it starts");
    let producer = fill(&node);
    let file = scratch.root.path().join("backup");
    write_backup(&node, &file);
    assert_eq!(append(&node, producer, 2), 2, "the backup lacks it");
    let mut ids = BTreeSet::new();
    node.stop().expect("it stops");
    for token in ["first", "second"] {
        std::fs::remove_dir_all(scratch.directory()).expect("it is there");
        let config = scratch.config(&format!("initial-cluster-token = '{token}'"));
        restore(&file, &config, &services(), Refounding::default()).expect("it is restored");
        let least = first_inherited_term(node::wall_now());
        for is_first in [true, false] {
            let node = Node::start(&scratch.config(""), services()).expect("it starts");
            assert_eq!(append(&node, producer, 1), 1, "the batch is known");
            let expected = if is_first { 2 } else { 3 };
            assert_eq!(append(&node, producer, expected + 1), expected as u64, "2 is lost");
            assert!(ids.insert(new_producer(&node)), "each id is assigned once");
            let term = node.handle().term(topic(&node).partitions[0].group);
            assert!(term > least, "{term:?}: later than any of a cluster that began before");
            node.stop().expect("it stops");
        }
    }
}

#[test]
#[ignore = "processes"]
fn a_forced_cluster_keeps_its_topics_also_after_an_interruption() {
    let scratch = Scratch::new();
    let node = Node::start(&scratch.config(""), services()).expect("it starts");
    let producer = fill(&node);
    node.stop().expect("it stops");
    scratch.add_founder();
    for is_interrupted in [false, true] {
        if is_interrupted {
            scratch.open().begin(Unfinished::ForceNewCluster).expect("as before its last step");
        }
        let forced = scratch.force().expect("forced").expect("there was another");
        assert_eq!(forced.topics, 1);
    }
    let node = Node::start(&scratch.config("force-new-cluster = true"), services());
    let node = node.expect("it starts");
    check(&node, producer);
    node.stop().expect("it stops");
}

/// A member that is not in a group has an empty state of it, and no log.
#[test]
#[ignore = "processes"]
fn a_group_that_only_lost_members_had_is_dropped_on_demand() {
    let scratch = Scratch::new();
    let node = Node::start(&scratch.config(""), services()).expect("it starts");
    fill(&node);
    let place = topic(&node).partitions[0];
    let file = scratch.root.path().join("backup");
    write_backup(&node, &file);
    node.stop().expect("it stops");
    std::fs::remove_dir_all(scratch.directory()).expect("it is there");
    restore(&file, &scratch.config(""), &services(), Refounding::default())
        .expect("it is restored");
    // Without its log, a start makes an empty one.
    {
        let engine = LsmEngine::open(&scratch.open().state(), EngineLimits::default());
        let engine: Arc<dyn Engine> = Arc::new(engine.expect("an engine"));
        let limits = StoreLimits::default();
        let machine = StateMachine::open(Arc::clone(&engine), place.group, topics::kind(), limits);
        let mut machine = machine.expect("a state");
        machine.clear().expect("the engine works");
        engine.flush().expect("the engine works");
    }
    scratch.add_founder();
    std::fs::create_dir_all(scratch.directory().join("log")).expect("a directory");
    let sentence = scratch.force().expect_err("the group is missing");
    assert!(sentence.contains("--drop-missing-groups"), "{sentence}");
    let config = scratch.config("force-new-cluster = true\ndrop-missing-groups = true");
    let node = Node::start(&config, services()).expect("it starts");
    assert_eq!(append(&node, -1, -1), 0, "its partitions restart");
    node.stop().expect("it stops");
}
