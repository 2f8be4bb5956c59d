//! Locks of rows and advisory locks, at one node and at several.

mod advisory_locks;
mod guesses;
mod lost_locks;
mod open_changes;
mod read_committed;
mod replays;
mod row_locks;
mod row_sets;
mod schedules;
mod shared_locks;
mod writers_across_nodes;

use crate::memory_host::{Client, MemoryHost};

/// Clients of one node that gives its locks by itself, and clients of nodes that ask the leader.
pub(crate) fn clusters<const N: usize>(schema: &str) -> [[Client; N]; 2] {
    let mut host = MemoryHost::with_delegated_locks();
    host.set_feature_level(8);
    host.connect().measure(schema);
    [std::array::from_fn(|_| host.connect()), nodes(schema).1]
}

/// Each client has a node of its own. The first and each second one guess their locks.
fn nodes<const N: usize>(schema: &str) -> (MemoryHost, [Client; N]) {
    let mut host = MemoryHost::with_leader_for_writes();
    host.set_feature_level(8);
    host.connect().measure(schema);
    let clients = std::array::from_fn(|place| {
        host = host.another_node();
        let mut client = host.connect();
        client.guesses = place % 2 == 0;
        client
    });
    (host, clients)
}
