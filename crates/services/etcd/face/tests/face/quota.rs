//! How an operator handles a full state: compact, defragment, disarm, write.

use crate::running::{Plan, TIMEOUT, block_on, write};
use bytes::Bytes;
use clocks::GroupId;
use keyspace::command::{Command, Put};
use keyspace::reply::Outcome;
use node::Node;
use replica::RequestError;
use std::time::{Duration, Instant};

const QUOTA_BYTES: u64 = 200 << 10;
/// A busy disk may hold a sync up for seconds.
const REQUEST: Duration = TIMEOUT;

fn put(node: &Node) -> Result<Outcome, RequestError> {
    let value = Bytes::from(vec![b'v'; 8 << 10]);
    let put = Put { key: "key".into(), value, ..Put::default() };
    block_on(node.handle().write(GroupId::KEYSPACE, Command::Put(put), REQUEST))
}

/// Returns the last revision that was taken.
fn fill(node: &Node) -> i64 {
    let (until, mut last) = (Instant::now() + TIMEOUT, 0);
    loop {
        match put(node) {
            Ok(Outcome::Put { revision, .. }) => last = revision,
            Err(RequestError::NoSpace) => return last,
            // A slow sync has cost the leader its office.
            Err(RequestError::TimedOut) => {}
            other => panic!("{other:?}"),
        }
        assert!(Instant::now() < until, "the quota is never reached");
    }
}

#[test]
fn a_full_state_takes_writes_at_once_after_defragmentation_or_when_disarmed() {
    let plan = Plan::new([24_170], &format!("quota-backend-bytes = {QUOTA_BYTES}\n"));
    let node = plan.start(0);
    write(&node, "first", "");
    let revision = fill(&node);
    let handle = node.handle();
    let compact = Command::Compact { revision };
    block_on(handle.write(GroupId::KEYSPACE, compact, REQUEST)).expect("it makes room");
    block_on(handle.physically_compacted(revision, REQUEST)).expect("it is soon done");
    block_on(handle.defragment()).expect("there is room for it");
    assert!(handle.engine_bytes() < QUOTA_BYTES / 2, "{} bytes", handle.engine_bytes());
    put(&node).expect("there is room again");
    assert!(handle.has_quota_alarm(), "operators disarm what they find");
    block_on(handle.disarm_quota());
    assert!(!handle.has_quota_alarm());

    fill(&node);
    block_on(handle.disarm_quota());
    put(&node).expect("the operator said so");
    fill(&node);
    node.stop().expect("it stops");
}

/// Trap: a member refuses writes because it still believes that another one is full.
#[test]
#[ignore = "processes"]
fn every_member_takes_writes_at_once_when_the_last_is_defragmented() {
    let plan = Plan::new(24_171..24_174, &format!("quota-backend-bytes = {QUOTA_BYTES}\n"));
    let nodes: Vec<Node> = (0..3).map(|member| plan.start(member)).collect();
    write(&nodes[0], "first", "");
    let revision = fill(&nodes[0]);
    let compact = Command::Compact { revision };
    let compacted = nodes[0].handle().write(GroupId::KEYSPACE, compact, REQUEST);
    block_on(compacted).expect("it makes room");
    for node in &nodes {
        block_on(node.handle().physically_compacted(revision, REQUEST)).expect("it is soon done");
        block_on(node.handle().defragment()).expect("there is room for it");
    }
    for node in &nodes {
        put(node).expect("there is room again");
    }
    nodes.into_iter().for_each(|node| node.stop().expect("it stops"));
}
