//! Commands near the size limit reach every member, regardless of the member that accepts them.

use crate::cluster::Cluster;
use clocks::NodeId;
use replica::{COMMAND_BYTES, Reply, RequestError};

fn large() -> String {
    "v".repeat(COMMAND_BYTES - 4096)
}

#[test]
#[ignore = "slow"]
fn a_large_command_of_a_follower_reaches_all_members_and_is_there_after_a_restart() {
    let mut cluster = Cluster::of(3);
    cluster.run(3_000);
    let leader = cluster.leader();
    let follower = NodeId(if leader == NodeId(1) { 2 } else { 1 });
    let written = cluster.put(follower, "k", &large());
    assert!(matches!(written, Ok(Reply::Written(_))), "{written:?}");
    for id in [1, 2, 3].map(NodeId) {
        assert!(cluster.get(id, "k") == Some(large()), "at {id}");
        let stopped = cluster.stop(id);
        cluster.restart(id, stopped.disk, stopped.engine, 3);
        cluster.run(3_000);
        assert!(cluster.get(id, "k") == Some(large()), "at {id}, again");
    }
}

#[test]
fn members_of_older_builds_are_sent_none() {
    let mut cluster = Cluster::of(1);
    // The consistent core knows no members yet.
    let refused = cluster.put(NodeId(1), "k", &large());
    assert!(matches!(refused, Err(RequestError::NotCapable)), "{refused:?}");
    cluster.run(3_000);
    let written = cluster.put(NodeId(1), "k", &large());
    assert!(matches!(written, Ok(Reply::Written(_))), "{written:?}");
}

#[test]
fn what_no_frame_would_hold_is_refused() {
    let mut cluster = Cluster::of(1);
    cluster.run(3_000);
    let refused = cluster.put(NodeId(1), "k", &"v".repeat(COMMAND_BYTES + 1));
    assert!(matches!(refused, Err(RequestError::TooLarge)), "{refused:?}");
}

#[test]
#[ignore = "slow"]
fn a_large_forwarded_write_is_repeated_later_than_a_small_one() {
    let sends = |bytes: usize| {
        let mut cluster = Cluster::of(3);
        cluster.run(3_000);
        let follower = NodeId(if cluster.leader() == NodeId(1) { 2 } else { 1 });
        cluster.put(follower, "session", "open").unwrap();
        // The retry timer of that write runs out.
        cluster.run(600);
        cluster.stalled_appliers.insert(follower, Vec::new());
        cluster.sent.clear();
        assert_eq!(
            cluster.put(follower, "k", &"v".repeat(bytes)).err(),
            Some(RequestError::TimedOut)
        );
        cluster.sent.iter().filter(|(.., kind)| kind.starts_with("propose ")).count()
    };
    assert_eq!([10, 600 << 10].map(sends), [10, 4], "within five seconds");
}
