//! Free ports for the nodes of a test.
//!
//! Invariant: no two tests get the same port, also in test programs that run at the same time. A
//! test claims its ports by names in the abstract socket namespace, and keeps them until its thread
//! ends. So a port stays reserved while its node is down.

use std::cell::RefCell;
use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::LazyLock;
use std::time::Duration;

use local_cluster::port_plan;

/// From here on, the system uses ports for outgoing connections.
const OUTGOING_PORTS: u16 = 32_768;
/// Smaller offsets are left to the clusters of developers.
const FIRST_OFFSET: u16 = 200;
/// The offsets of the released clusters, whose data names their ports.
const RELEASED_OFFSETS: [u16; 2] = [1300, 8100];
/// Ports are claimed in blocks, since each claim takes a file descriptor.
const BLOCK_PORTS: u16 = 10;

thread_local! {
    static CLAIMS: RefCell<Vec<UnixDatagram>> = const { RefCell::new(Vec::new()) };
}

static RELEASED_BLOCKS: LazyLock<Vec<u16>> = LazyLock::new(|| {
    let ports = RELEASED_OFFSETS.into_iter().flat_map(|offset| cluster_ports(3, offset));
    ports.map(|port| port / BLOCK_PORTS).collect()
});

/// An `--offset` at which a local cluster of so many nodes has all its ports.
pub(crate) fn free_offset(nodes: usize) -> u16 {
    // A single node takes a high offset, at which no second node would fit.
    let mut offsets: Vec<u16> = (FIRST_OFFSET..23_000).step_by(BLOCK_PORTS.into()).collect();
    if nodes == 1 {
        offsets.reverse();
    }
    let found = offsets.into_iter().find(|offset| claim(&cluster_ports(nodes, *offset)));
    found.expect("some offset is free")
}

/// The first of so many consecutive ports.
pub(crate) fn free_ports(count: u16) -> u16 {
    let mut firsts = (13_000..OUTGOING_PORTS).step_by(BLOCK_PORTS.into());
    firsts.find(|first| claim(&Vec::from_iter(*first..first + count))).expect("some ports are free")
}

/// Waits for the ports of the released clusters. They are claimed until the result is dropped.
pub(crate) fn released_ports() -> UnixDatagram {
    loop {
        if let Some(turn) = claim_name("released") {
            return turn;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// The address of a port on the loopback interface.
pub(crate) fn loopback(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// Empty if the offset is too large.
fn cluster_ports(nodes: usize, offset: u16) -> Vec<u16> {
    let members = port_plan::plan(nodes, offset).unwrap_or_default();
    let links = port_plan::links(nodes, offset).unwrap_or_default();
    let own = members.iter().flat_map(|member| member.by_name().map(|(_, address)| address));
    let port = |address: &str| address.rsplit(':').next()?.parse().ok();
    own.chain(links.iter().map(String::as_str)).filter_map(port).collect()
}

/// Claims all ports, or none if one is claimed or in use.
fn claim(ports: &[u16]) -> bool {
    let mut blocks: Vec<u16> = ports.iter().map(|port| port / BLOCK_PORTS).collect();
    blocks.sort_unstable();
    blocks.dedup();
    let is_allowed = ports.iter().max().is_some_and(|last| *last < OUTGOING_PORTS)
        && !blocks.iter().any(|block| RELEASED_BLOCKS.contains(block));
    let bind = |block: &u16| claim_name(&block.to_string());
    let sockets = is_allowed.then(|| blocks.iter().map(bind).collect::<Option<Vec<_>>>());
    let is_unused = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok();
    let sockets = sockets.flatten().filter(|_| ports.iter().all(is_unused));
    sockets.map(|sockets| CLAIMS.with_borrow_mut(|claims| claims.extend(sockets))).is_some()
}

fn claim_name(name: &str) -> Option<UnixDatagram> {
    let address = SocketAddr::from_abstract_name(format!("quorate-test-ports-{name}"));
    UnixDatagram::bind_addr(&address.expect("the name is short")).ok()
}

#[test]
fn a_port_that_is_claimed_or_in_use_is_not_given_out() {
    let claimed = free_ports(1);
    assert!(!claim(&[claimed]));
    let mut unclaimed = (1_100..2_300).step_by(BLOCK_PORTS.into());
    let listener = unclaimed.find_map(|port| TcpListener::bind(loopback(port)).ok()).unwrap();
    assert!(!claim(&[listener.local_addr().unwrap().port()]));
    assert_ne!(free_offset(1), free_offset(1));
}
