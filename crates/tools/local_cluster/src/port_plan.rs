//! The ports of a local cluster: standard ports, moved for each member and by an offset.
//!
//! Members 1 to 3 are 10,000 ports apart. Members 4 to 6 are 100 ports above those, and so on.
//! Ports from 32768 on are avoided, because the system uses them for outgoing connections.
//! Invariant: no two listeners of a cluster share a port.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::TcpListener;

use clients::client_protocols::CLIENT_PROTOCOLS;

/// Most members of a new local cluster.
pub const MEMBERS_MAX: usize = 5;

/// Most members with planned ports, including those that join later.
const PLACES_MAX: usize = 27;

/// Standard port for members.
const PEER_PORT: u32 = 2380;
/// Standard port for health, metrics and status.
const ADMIN_PORT: u32 = 2381;
/// Standard port of the proxy before the port for members.
const LINK_PORT: u32 = 2382;
/// Distance between the members of a row.
const STRIDE: u32 = 10_000;
const ROW_MEMBERS: usize = 3;
/// Distance between rows.
const ROW_STRIDE: u32 = 100;
/// How far a protocol may move from a port that is taken. Less than the distance between rows.
const STEPS_MAX: u16 = 90;
/// Offsets that are proposed if ports are taken.
const OTHER_OFFSETS: [u16; 6] = [1000, 2000, 3000, 500, 1500, 2500];
/// The first port that Linux uses for outgoing connections by default.
const OUTGOING_PORTS: u16 = 32_768;

/// The addresses of one member, on the loopback interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberAddresses {
    /// For clients, in the order of [`CLIENT_PROTOCOLS`]. Empty for a protocol that the member does
    /// not serve.
    pub clients: Vec<String>,
    pub peer: String,
    /// For status and metrics.
    pub admin: String,
}

impl MemberAddresses {
    /// The address for etcd's clients.
    pub fn etcd(&self) -> &str {
        &self.clients[0]
    }

    /// The address for Kafka's clients, if the member serves them.
    pub fn kafka(&self) -> Option<&str> {
        self.clients.get(1).map(String::as_str).filter(|address| !address.is_empty())
    }

    /// The address for Redis' clients, if the member serves them.
    pub fn redis(&self) -> Option<&str> {
        self.clients.get(3).map(String::as_str).filter(|address| !address.is_empty())
    }

    /// The address for the clients of Redis Cluster, if the member serves them.
    pub fn redis_cluster(&self) -> Option<&str> {
        self.of("redis-cluster")
    }

    /// The address of the console, if the member serves it.
    pub fn web(&self) -> Option<&str> {
        self.of("web")
    }

    /// The address of the listener with this name, if the member has it.
    pub fn of(&self, listener: &str) -> Option<&str> {
        self.by_name().find_map(|(name, address)| (name == listener).then_some(address))
    }

    /// All addresses with their names, those for clients first. The names are also options of
    /// `quorate start`.
    pub fn by_name(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let clients = CLIENT_PROTOCOLS.iter().zip(&self.clients);
        let clients = clients.filter(|(_, address)| !address.is_empty());
        let clients = clients.map(|(protocol, address)| (protocol.name, address.as_str()));
        clients.chain([("peer", self.peer.as_str()), ("admin", self.admin.as_str())])
    }

    /// Leaves out the protocols other than etcd's whose port another process uses. A cluster that
    /// started before there were so many protocols must still start. Returns the names and
    /// addresses of what is left out.
    pub fn leave_out_taken(&mut self) -> Vec<(&'static str, String)> {
        let others = CLIENT_PROTOCOLS.iter().zip(&mut self.clients).skip(1);
        let taken = others.filter(|(_, address)| !address.is_empty() && is_taken(address));
        taken.map(|(protocol, address)| (protocol.name, std::mem::take(address))).collect()
    }

    /// Whether the system may have used one of the ports for an outgoing connection.
    pub(crate) fn may_be_taken(&self) -> bool {
        let port = |address: &str| address.rsplit_once(':')?.1.parse::<u16>().ok();
        self.by_name().any(|(_, address)| port(address).is_some_and(|port| port >= OUTGOING_PORTS))
    }
}

/// Whether a process listens there.
fn is_taken(address: &str) -> bool {
    TcpListener::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

/// Moves every protocol other than etcd of which another process uses a port: for all members by
/// the same distance, to free ports. Returns the protocols, with the address that was taken.
///
/// A protocol without free ports nearby stays where it is.
pub(crate) fn move_from_taken(members: &mut [&mut MemberAddresses]) -> Vec<(&'static str, String)> {
    let mut moved = Vec::new();
    for (place, protocol) in CLIENT_PROTOCOLS.iter().enumerate().skip(1) {
        let all = members.iter().flat_map(|member| member.by_name());
        let all: BTreeSet<String> = all.map(|(_, address)| address.to_owned()).collect();
        let own = members.iter().filter_map(|member| member.clients.get(place));
        let own: Vec<String> = own.filter(|address| !address.is_empty()).cloned().collect();
        let Some(taken) = own.iter().find(|address| is_taken(address)) else { continue };
        let is_free = |address: String| !all.contains(&address) && !is_taken(&address);
        let fits = |step: &u16| own.iter().all(|from| moved_by(from, *step).is_some_and(is_free));
        let Some(step) = (1..=STEPS_MAX).find(fits) else { continue };
        moved.push((protocol.name, taken.clone()));
        for address in members.iter_mut().filter_map(|member| member.clients.get_mut(place)) {
            *address = moved_by(address, step).unwrap_or_default();
        }
    }
    moved
}

/// `None` if there is no address, or no such port.
fn moved_by(address: &str, step: u16) -> Option<String> {
    let (host, port) = address.rsplit_once(':')?;
    let port = port.parse::<u16>().ok()?.checked_add(step)?;
    Some(format!("{host}:{port}"))
}

/// An offset at which so many new members find all their ports free.
pub(crate) fn free_offset(members: usize) -> Option<u16> {
    OTHER_OFFSETS.into_iter().find(|offset| {
        let planned = plan(members, *offset).unwrap_or_default();
        let mut addresses = planned.iter().flat_map(MemberAddresses::by_name);
        !planned.is_empty() && !addresses.any(|(_, address)| is_taken(address))
    })
}

/// The addresses of `members` members. Fails with one sentence if that is impossible.
pub fn plan(members: usize, offset: u16) -> Result<Vec<MemberAddresses>, String> {
    refuse_other_numbers(members)?;
    (1..=members).map(|number| of(number, offset)).collect()
}

/// The addresses of the proxies for `members` members.
pub fn links(members: usize, offset: u16) -> Result<Vec<String>, String> {
    refuse_other_numbers(members)?;
    (1..=members).map(|number| address(number, offset, LINK_PORT)).collect()
}

fn refuse_other_numbers(members: usize) -> Result<(), String> {
    match members {
        1..=MEMBERS_MAX => Ok(()),
        _ => Err(format!("a local cluster has 1 to {MEMBERS_MAX} nodes, not {members}")),
    }
}

/// The addresses of member `number`, counted from 1. Fails with one sentence if there are no ports
/// left.
pub fn of(number: usize, offset: u16) -> Result<MemberAddresses, String> {
    if !(1..=PLACES_MAX).contains(&number) {
        return Err(format!("there are ports for nodes 1 to {PLACES_MAX}, not for node {number}"));
    }
    let clients = CLIENT_PROTOCOLS.iter().map(|protocol| address(number, offset, protocol.port));
    Ok(MemberAddresses {
        clients: clients.collect::<Result<_, _>>()?,
        peer: address(number, offset, PEER_PORT)?,
        admin: address(number, offset, ADMIN_PORT)?,
    })
}

/// The offset in these addresses, if the member has its planned ports. Protocols other than etcd
/// may have moved. Only members of the first row tell, because an earlier version planned the other
/// rows differently.
pub fn offset_of(number: usize, addresses: &MemberAddresses) -> Option<u16> {
    if number > ROW_MEMBERS {
        return None;
    }
    let unmoved = of(number, 0).ok()?;
    let port = |address: &str| address.rsplit_once(':')?.1.parse::<u16>().ok();
    let offset = port(addresses.etcd())?.checked_sub(port(unmoved.etcd())?)?;
    let planned = of(number, offset).ok()?;
    (planned.peer == addresses.peer && planned.admin == addresses.admin).then_some(offset)
}

fn address(number: usize, offset: u16, port: u32) -> Result<String, String> {
    let port = port + shift(number) + u32::from(offset);
    u16::try_from(port).map(|port| format!("127.0.0.1:{port}")).map_err(|_| {
        format!("node {number} would listen on port {port}, above 65535; lower --offset or --nodes")
    })
}

/// The distance of a member's ports from the standard ones.
fn shift(number: usize) -> u32 {
    let part = |part: usize| u32::try_from(part).expect("a place has a small number");
    let place = number - 1;
    STRIDE * part(place % ROW_MEMBERS) + ROW_STRIDE * part(place / ROW_MEMBERS)
}

#[cfg(test)]
mod tests {
    use clients::client_protocols::{ClientProtocol, beside_etcd};

    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn the_first_three_members_are_ten_thousand_ports_apart() {
        let plan = plan(5, 0).expect("five members fit");
        let etcd: Vec<&str> = plan.iter().map(MemberAddresses::etcd).collect();
        let ports = etcd.iter().map(|address| address.trim_start_matches("127.0.0.1:"));
        assert_eq!(ports.collect::<Vec<_>>(), ["2379", "12379", "22379", "2479", "12479"]);
        assert_eq!(plan[2].peer, "127.0.0.1:22380");
        assert_eq!(plan[2].admin, "127.0.0.1:22381");
    }

    /// Of Temporal beside today's, and PostgreSQL's standard port.
    #[test]
    fn every_place_has_ports_of_its_own_below_the_outgoing_ones() {
        let coming = [5432, 7233, PEER_PORT, ADMIN_PORT, LINK_PORT];
        let today = CLIENT_PROTOCOLS.iter().map(|protocol| protocol.port);
        let standard: BTreeSet<u32> = today.chain(coming).collect();
        let mut taken = BTreeSet::new();
        for number in 1..=PLACES_MAX {
            for port in &standard {
                let port = port + shift(number);
                assert!(taken.insert(port), "node {number}: port {port} is another's");
                assert!(port < u32::from(OUTGOING_PORTS), "node {number}: port {port}");
            }
            assert!(!of(number, 0).expect("it fits").may_be_taken());
        }
        of(PLACES_MAX + 1, 0).expect_err("the next row would meet another protocol");
        assert!(of(3, 10_389).expect("it fits").may_be_taken());
    }

    #[test]
    fn a_protocol_that_is_new_stands_as_far_from_its_port_as_etcd() {
        let kafka = ClientProtocol { name: "kafka", port: 9092 };
        let beside = |etcd| beside_etcd(etcd, &kafka);
        assert_eq!(beside("127.0.0.1:12379").as_deref(), Some("127.0.0.1:19092"));
        assert_eq!(beside("127.0.0.1:2479").as_deref(), Some("127.0.0.1:9192"));
        assert_eq!(beside("127.0.0.1:65000"), None);
    }

    #[test]
    fn a_protocol_gives_way_to_another_process_and_etcd_does_not() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let taken = listener.local_addr().expect("its address").to_string();
        let address = |number: usize| if number < 2 { taken.clone() } else { String::new() };
        let clients = (0..CLIENT_PROTOCOLS.len()).map(address).collect();
        let mut member = MemberAddresses { clients, ..of(1, 0).expect("it fits") };
        assert_eq!(member.leave_out_taken(), [("kafka", taken.clone())]);
        let names: Vec<_> = member.by_name().map(|(name, _)| name).collect();
        assert_eq!(names, ["etcd", "peer", "admin"]);
    }

    #[test]
    fn all_members_move_with_the_one_whose_port_is_taken() {
        // Every process that runs this test finds a free offset of its own.
        let offset = 5_000 + u16::try_from(std::process::id() % 80).expect("it is small") * 100;
        let planned = |number| of(number, offset).expect("it fits");
        let (mut one, mut two) = (planned(1), planned(2));
        let redis = one.clients[3].clone();
        let stranger = TcpListener::bind(&redis).expect("a free port");
        let next = TcpListener::bind(moved_by(&two.clients[3], 1).expect("a port"));
        let moved = move_from_taken(&mut [&mut one, &mut two]);
        drop((stranger, next));
        assert_eq!(moved, [("redis", redis)]);
        for (member, number) in [(&one, 1), (&two, 2)] {
            let mut expected = planned(number);
            expected.clients[3] = moved_by(&expected.clients[3], 2).expect("a port");
            assert_eq!(*member, expected);
        }
        assert_eq!(offset_of(1, &one), Some(offset), "the next start finds it");
    }

    #[test]
    fn a_port_above_the_last_is_refused() {
        assert!(plan(3, 36_443).is_ok());
        let refusal = plan(3, 36_444).expect_err("the Kafka port of node 3 is 65536");
        assert!(refusal.contains("node 3 would listen on port 65536"), "{refusal}");
    }

    #[test]
    fn an_offset_is_seen_from_the_ports() {
        for (number, offset) in [(1, 0), (2, 7), (3, 23_154)] {
            let addresses = of(number, offset).expect("it fits");
            assert_eq!(offset_of(number, &addresses), Some(offset));
        }
        let moved = MemberAddresses { admin: "127.0.0.1:9".to_owned(), ..of(1, 0).expect("fits") };
        assert_eq!(offset_of(1, &moved), None);
        assert_eq!(offset_of(3, &of(1, 100).expect("fits")), None, "below its own");
        assert_eq!(offset_of(4, &of(4, 100).expect("fits")), None, "it may be of an older plan");
    }

    #[test]
    fn one_to_five_members_found_a_cluster() {
        assert!(plan(1, 0).is_ok());
        assert!(plan(0, 0).is_err());
        assert!(plan(6, 0).is_err());
    }
}
