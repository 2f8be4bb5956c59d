//! Membership and overload: how updates spread, who is alive, who leads, where a key lives, and
//! what retries do to a busy server.

mod bully;
mod emergent;
// The server's file, unchanged. Its crate would bring the storage engine into the lab.
#[path = "../../../services/crdt/leaderless/src/failure_detector.rs"]
mod failure_detector;
mod gossip;
mod kademlia;
mod phi;
mod retries;
mod swim;

pub use failure_detector::Arrivals;
use protocol::serde_json::json;
use protocol::{About, Effects, Implementation, NodeId, Protocol, Reply, Report, Setup, Value};

pub(crate) fn all() -> Vec<Implementation> {
    vec![
        Implementation::of::<gossip::Gossip>(),
        Implementation::of::<swim::Swim>(),
        Implementation::of::<phi::Phi>(),
        Implementation::of::<bully::Bully>(),
        Implementation::of::<emergent::Emergent>(),
        Implementation::of::<kademlia::Kademlia>(),
        Implementation::of::<retries::Retries>(),
    ]
}

/// The defaults of this family.
const FAMILY: About =
    About { family: "Membership and overload", fewest_nodes: 2, ..About::REGISTER };

/// Any other server, each with the same chance.
fn random_peer<P: Protocol>(setup: &Setup, out: &mut Effects<P>) -> NodeId {
    let ahead = out.random().between(1, u64::from(setup.nodes) - 1) as u32;
    NodeId::server((setup.me.number() - 1 + ahead) % setup.nodes + 1)
}

/// Tells `detection` which servers this node does not count as members.
fn report_absent<P: Protocol>(absent: impl Iterator<Item = NodeId>, out: &mut Effects<P>) {
    out.report(Report::Fact { name: "absent", value: json!(absent.collect::<Vec<_>>()) });
}

/// Tells `accuracy` that this node's own detector has given up on a member.
fn report_death<P: Protocol>(member: NodeId, out: &mut Effects<P>) {
    out.report(Report::Fact { name: "declared dead", value: json!(member) });
    out.count("declared deaths");
}

/// The reply to `members`.
fn list_of(members: impl Iterator<Item = NodeId>) -> Reply {
    Reply::Values(members.map(name_of).collect())
}

fn name_of(node: NodeId) -> Value {
    Value::Text(node.to_string())
}
