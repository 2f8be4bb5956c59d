//! A leader proposes a forwarded command only if every member will be able to apply it.

use crate::cluster::{Cluster, put_of};
use bytes::Bytes;
use clocks::{GroupId, NodeId};
use keyspace::command::Command;
use replica::{COMMAND_BYTES, LogEvent, PeerMessage};
use store::{Envelope, Proposable, SessionId};

fn envelope(member: NodeId) -> Bytes {
    asking(member, put_of(1))
}

fn asking(member: NodeId, command: Command) -> Bytes {
    let session = SessionId { member, incarnation: 1 << 40 };
    let command = command.to_bytes();
    Envelope { session, sequence: 1, answered_below: 1, advisory_time_ms: 0, caller: None, command }
        .encode()
}

/// The number of entries that the leader logs when another member forwards this command.
fn logged(cluster: &mut Cluster, from: NodeId, commands: Vec<Bytes>) -> u64 {
    let leader = cluster.leader();
    let last = |cluster: &Cluster| cluster.nodes[&leader].log.status().groups[1].last_index;
    let before = last(cluster);
    let message = PeerMessage::Propose { group: GroupId::KEYSPACE, commands };
    let node = cluster.nodes.get_mut(&leader).unwrap();
    node.log.handle(LogEvent::Peer { from, message }, cluster.now, &mut node.disk);
    cluster.run(10);
    last(cluster) - before
}

fn settled() -> (Cluster, NodeId, NodeId) {
    let mut cluster = Cluster::of(3);
    cluster.run(3_000);
    let leader = cluster.leader();
    let from = NodeId(if leader == NodeId(1) { 2 } else { 1 });
    (cluster, leader, from)
}

#[test]
fn invalid_and_forbidden_commands_are_not_proposed() {
    let (mut cluster, leader, from) = settled();
    let garbage = Bytes::from_static(b"no envelope");
    let huge = Bytes::from(vec![0; COMMAND_BYTES + 1]);
    for commands in [vec![], vec![garbage], vec![huge], vec![envelope(leader)]] {
        assert_eq!(logged(&mut cluster, from, commands), 0);
    }
    // If members could forward ticks, any of them could end leases that clients have renewed.
    let tick = Command::LeaseTick { clock_ms: u64::MAX, revoke_max: u32::MAX };
    let ticked = logged(&mut cluster, from, vec![asking(from, tick)]);
    assert_eq!(ticked, 0, "the lease clock is its leader's alone");
    assert_eq!(logged(&mut cluster, from, vec![envelope(from)]), 1, "what is sound is proposed");
}

#[test]
fn what_is_sent_again_is_not_logged_again() {
    let (mut cluster, _, from) = settled();
    let grown = [(), ()].map(|()| logged(&mut cluster, from, vec![envelope(from)]));
    assert_eq!(grown, [1, 0]);
}

/// A member believes a notice of its own removal only if it comes from another member.
#[test]
fn only_members_are_believed_that_this_one_was_removed() {
    let mut cluster = Cluster::of(3);
    cluster.run(3_000);
    let at = NodeId(1);
    for (from, stops) in [(NodeId(9), false), (NodeId(2), true)] {
        let node = cluster.nodes.get_mut(&at).unwrap();
        let message = PeerMessage::Removed;
        node.log.handle(LogEvent::Peer { from, message }, cluster.now, &mut node.disk);
        cluster.run(10);
        assert_eq!(cluster.removed.contains(&at), stops, "the word of {from}");
    }
}
