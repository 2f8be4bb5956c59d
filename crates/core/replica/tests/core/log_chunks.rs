//! The replay and the scrub read the log in chunks of 1 MiB, and miss no entry between two.

use crate::cluster::Cluster;
use clocks::{GroupId, NodeId};
use keyspace::Keyspace;
use proptest::prelude::*;
use replica::{ReplicaLimits, apply_whole_log};
use std::sync::Arc;
use store::{MemEngine, StateMachine, StoreLimits};

const MEMBER: NodeId = NodeId(1);

/// Bytes of values: small ones, and among them three that need at least two chunks.
fn sizes() -> impl Strategy<Value = Vec<usize>> {
    let large = [300_000..500_000, 500_000..800_000, 900_000..1_100_000_usize];
    (large, [0..10, 0..1_000, 0..100_000_usize])
        .prop_map(|(large, small)| [large, small].concat())
        .prop_shuffle()
}

fn key(place: usize) -> String {
    format!("the key at place {place}")
}

fn written(sizes: &[usize]) -> Cluster {
    let mut cluster = Cluster::with(1, ReplicaLimits::default());
    cluster.run(3_000);
    for (place, size) in sizes.iter().enumerate() {
        cluster.put(MEMBER, &key(place), &"v".repeat(*size)).expect("it has a majority");
    }
    cluster
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4))]

    #[test]
    fn a_replay_applies_every_entry_once(sizes in sizes()) {
        let mut node = written(&sizes).stop(MEMBER);
        let (group, engine) = (GroupId::KEYSPACE, Arc::new(MemEngine::new()));
        let machine = StateMachine::open(engine, group, keyspace::kind(), StoreLimits::default());
        let mut machine = machine.expect("an empty engine");
        apply_whole_log(group, &mut node.disk, &mut machine).expect("the log is whole");
        prop_assert_eq!(machine.applied(), node.keyspace().applied());
        prop_assert_eq!(Keyspace::of(&machine).revision(), 1 + sizes.len() as i64);
    }

    #[test]
    #[ignore = "slow"]
    fn a_scrub_finds_rot_in_every_entry(sizes in sizes()) {
        for place in 0..sizes.len() {
            let mut cluster = written(&sizes);
            let node = cluster.nodes.get_mut(&MEMBER).expect("it runs");
            node.disk.rot(key(place).as_bytes());
            node.log.scrub_log();
            cluster.run(100);
            let node = cluster.nodes.get_mut(&MEMBER).expect("it still runs");
            prop_assert!(node.log.take_log_damage().is_some(), "at place {}", place);
        }
    }
}
