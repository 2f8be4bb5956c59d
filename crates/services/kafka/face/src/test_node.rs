//! A node with one topic, for tests of work that is otherwise done only now and then.

use crate::front_end::{KafkaFace, Shared};
use clocks::GroupId;
use cluster::{Topic, TopicCommand};
use node::{Node, NodeHandle, Settings};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct TestNode {
    node: Node,
    pub(crate) shared: Arc<Shared>,
    /// It has one partition.
    pub(crate) topic: Topic,
    _root: tempfile::TempDir,
}

impl TestNode {
    pub(crate) async fn start() -> TestNode {
        let root = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).expect("a directory");
        let text = format!(
            "data-dir = '{}'\netcd = '127.0.0.1:0'\npeer = '127.0.0.1:0'\nadmin = '127.0.0.1:0'\n\
             front-ends = 1\nreserve-mib = 0\ncache-mib = 8\n",
            root.path().join("n1").display(),
        );
        let config = Settings::from_toml(&text, "test").expect("sound").resolve();
        let start = move || Node::start(&config.expect("consistent"), vec![crate::service()]);
        let node = std::thread::spawn(start).join().expect("no panic").expect("the node starts");
        let (handle, id, kind) = (node.handle(), 7, topics::CODE);
        let founding =
            tasks::found_groups(handle, tasks::GroupKind { code: kind, since: 3 }, 1, TIMEOUT);
        founding.await.expect("the group is founded");
        let (name, settings) = ("orders".to_owned(), BTreeMap::new());
        let create = TopicCommand::Create { name, id, partitions: 1, kind, settings };
        let created =
            handle.write(GroupId::CONSISTENT_CORE, cluster::Command::Topics(create), TIMEOUT);
        created.await.expect("a quorum of one");
        let topic = handle.cluster().and_then(|core| core.topic(id)).expect("a store");
        let topic = topic.expect("it was created");
        handle.read_barrier(topic.partitions[0].group, TIMEOUT).await.expect("it has a leader");
        TestNode { node, shared: KafkaFace::default().shared, topic, _root: root }
    }

    pub(crate) fn handle(&self) -> &NodeHandle {
        self.node.handle()
    }

    pub(crate) async fn write(&self, command: topics::Command) {
        let written = self.handle().write(self.topic.partitions[0].group, command, TIMEOUT);
        written.await.expect("a quorum of one");
    }
}
