//! Binds the node's ports and loads its certificates. Both can refuse a start, so they happen
//! before anything is written.

use super::Addresses;
use crate::clients::tls::{
    Acceptor, CertificateRotation, TlsHandshaker, TlsPort, make_self_signed,
};
use crate::config::listeners::ANY_PORT;
use crate::config::{FaceListen, Listen, NodeConfig, Transport};
use crate::{ClientPort, ConnectionLimit, ListenerName};
use cluster::FaceAddress;
use socket2::{Domain, Socket, Type};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{Ipv6Addr, SocketAddr, TcpListener, ToSocketAddrs};
use std::path::Path;
use std::sync::Arc;

/// The TLS setup of both ports.
pub(super) struct TlsPorts {
    pub(super) clients: Acceptor,
    pub(super) members: Option<Arc<CertificateRotation>>,
    /// The certificates of both, as far as they have TLS.
    pub(super) certificates: Vec<Arc<CertificateRotation>>,
}

impl TlsPorts {
    /// Self-signed certificates are kept in the data directory, as in etcd.
    pub(super) fn load(config: &NodeConfig, fixtures: &Path) -> Result<TlsPorts, String> {
        let load = |port: &Option<TlsPort>, name: &str| {
            let Some(port) = port.clone() else { return Ok(None) };
            let port = make_self_signed(port, &fixtures.join(name))?;
            CertificateRotation::load(port).map(|rotation| Some(Arc::new(rotation)))
        };
        let clients = load(&config.tls.clients, "client")?;
        let members = load(&config.tls.members, "peer")?;
        let certificates = clients.iter().chain(&members).cloned().collect();
        let clients = match clients {
            None => Acceptor::Plain,
            Some(rotation) => Acceptor::Tls(Arc::new(TlsHandshaker::new(rotation))),
        };
        Ok::<_, String>(TlsPorts { clients, members, certificates })
    }
}

pub(super) struct Listeners {
    pub(super) etcd: Vec<TcpListener>,
    pub(super) peer: Vec<TcpListener>,
    pub(super) admin: Vec<TcpListener>,
    pub(super) addresses: Addresses,
}

impl Listeners {
    /// `recorded` is this member's peer address according to its data directory. The node listens
    /// there unless the settings name another address, or this machine does not have it.
    pub(super) fn bind(config: &NodeConfig, recorded: Option<&str>) -> Result<Listeners, String> {
        let all = [&config.etcd, &config.peer, &config.admin].into_iter().flatten();
        // Ports with an IPv6 address of their own in the settings. There, `0.0.0.0` means IPv4
        // only.
        let apart = all.filter(|place| place.address.starts_with('['));
        let apart: Vec<&str> = apart.filter_map(|place| port(&place.address)).collect();
        let recorded = recorded.filter(|recorded| !recorded.ends_with(":0"));
        let known = recorded.filter(|_| !config.peer_is_said).and_then(|recorded| {
            let refused = |why| tracing::warn!("{why}, where nodes know this one");
            bind("peer", recorded, &apart).map_err(refused).ok()
        });
        let (etcd, etcd_address) = bind_all("etcd", &config.etcd, &apart)?;
        let (peer, peer_address) = match known {
            Some((listener, address)) => (vec![listener], address),
            None => bind_all("peer", &config.peer, &apart)?,
        };
        if let Some(recorded) = recorded
            && port(recorded) != Some(&peer_address.port().to_string())
        {
            tracing::info!("nodes know this one at {recorded}, and it listens at {peer_address}");
        }
        let (admin, admin_address) = bind_admin(config, &apart)?;
        let addresses = Addresses { etcd: etcd_address, peer: peer_address, admin: admin_address };
        Ok(Listeners { etcd, peer, admin, addresses })
    }
}

pub(crate) struct StandbyPorts {
    /// Those of the admin port.
    pub(crate) listeners: Vec<TcpListener>,
    pub(crate) admin: SocketAddr,
    pub(crate) peer_tls: Option<Arc<CertificateRotation>>,
}

/// Binds the admin port of a standby. It also tries the other ports and the certificates, so that a
/// mistake shows before the promotion.
pub(crate) fn bind_standby(config: &NodeConfig, fixtures: &Path) -> Result<StandbyPorts, String> {
    let listeners = Listeners::bind(config, None)?;
    bind_faces(config)?;
    let peer_tls = TlsPorts::load(config, fixtures)?.members;
    Ok(StandbyPorts { listeners: listeners.admin, admin: listeners.addresses.admin, peer_tls })
}

/// The listeners of one client protocol.
#[derive(Default)]
pub(super) struct BoundFace {
    pub(super) listeners: Vec<(Listen, ListenerName, TcpListener)>,
    /// Where clients on other machines reach it, for each name. Empty for etcd.
    pub(super) addresses: Vec<FaceAddress>,
}

/// By the names of their protocols.
pub(super) type BoundFaces = BTreeMap<&'static str, BoundFace>;

impl BoundFace {
    /// etcd's listeners have no names.
    pub(super) fn of_etcd(config: &NodeConfig, listeners: Vec<TcpListener>) -> BoundFace {
        let mut bound = BoundFace::default();
        bound.add(&config.etcd, &ListenerName::default(), listeners);
        bound
    }

    fn bind(FaceListen { face, listen, advertised, named }: &FaceListen) -> Result<Self, String> {
        let named = named.iter().map(|it| {
            (ListenerName::new(&it.name), std::slice::from_ref(&it.listen), &it.advertised)
        });
        let mut bound = BoundFace::default();
        for (name, places, advertised) in
            std::iter::once((ListenerName::default(), &listen[..], advertised)).chain(named)
        {
            let (listeners, first) = bind_all(face, places, &[])?;
            let address = advertised.clone().unwrap_or_else(|| first.to_string());
            bound.addresses.push(name.registered(face, address));
            bound.add(places, &name, listeners);
        }
        Ok(bound)
    }

    fn add(&mut self, places: &[Listen], name: &ListenerName, listeners: Vec<TcpListener>) {
        let bound = places.iter().zip(listeners);
        self.listeners.extend(bound.map(|(place, it)| (place.clone(), name.clone(), it)));
    }

    /// The listeners once more, for one runtime.
    pub(super) fn ports(
        &self,
        config: &NodeConfig,
        tls: &Acceptor,
        limit: &ConnectionLimit,
    ) -> io::Result<Vec<ClientPort>> {
        let port = |(listen, name, listener): &(Listen, ListenerName, TcpListener)| {
            Ok(ClientPort {
                listener: listener.try_clone()?,
                acceptor: match listen.transport {
                    Transport::Plain => Acceptor::Plain,
                    Transport::Tls => tls.clone(),
                },
                limit: limit.clone(),
                name: name.clone(),
                proxies: config.trusted_proxies.clone(),
            })
        };
        self.listeners.iter().map(port).collect()
    }
}

/// Binds the ports of all protocols except etcd's.
pub(super) fn bind_faces(config: &NodeConfig) -> Result<BoundFaces, String> {
    config.faces.iter().map(|face| Ok((face.face, BoundFace::bind(face)?))).collect()
}

/// Binds the admin port. Several members on one machine may all use the default port; if it is
/// taken, and the settings do not name it, another port is used.
fn bind_admin(
    config: &NodeConfig,
    apart: &[&str],
) -> Result<(Vec<TcpListener>, SocketAddr), String> {
    let bound = bind_all("admin", &config.admin, apart);
    let Err(refusal) = bound else { return bound };
    if config.admin_is_said {
        return Err(refusal);
    }
    let (listener, address) = bind("admin", ANY_PORT, apart)?;
    tracing::info!("{refusal}: operators are served on {address}; set admin to choose the place");
    Ok((vec![listener], address))
}

fn port(address: &str) -> Option<&str> {
    address.rsplit_once(':').map(|(_, port)| port)
}

/// Returns the listeners, and the address of the first one.
fn bind_all(
    setting: &str,
    places: &[Listen],
    apart: &[&str],
) -> Result<(Vec<TcpListener>, SocketAddr), String> {
    let bound = places.iter().map(|place| bind(setting, &place.address, apart));
    let bound = bound.collect::<Result<Vec<_>, _>>()?;
    let first = bound.first().expect("validated: there is one").1;
    Ok((bound.into_iter().map(|(listener, _)| listener).collect(), first))
}

fn bind(setting: &str, address: &str, apart: &[&str]) -> Result<(TcpListener, SocketAddr), String> {
    let both = port(address).is_none_or(|port| !apart.contains(&port));
    listen(address, both).map_err(|error| match error.kind() {
        ErrorKind::AddrInUse => {
            format!("{setting} address {address} is in use by another process")
        }
        _ => format!("cannot listen on {setting} address {address}: {error}"),
    })
}

/// Most connections that wait to be accepted; the system may allow fewer.
const WAITING_MAX: i32 = 4096;

/// Interprets addresses as Go programs do. A host name means its IPv4 address, if it has one.
/// `0.0.0.0` means every address of the machine, and with `both` the IPv6 ones too.
fn listen(address: &str, both: bool) -> io::Result<(TcpListener, SocketAddr)> {
    let found: Vec<SocketAddr> = address.to_socket_addrs()?.collect();
    let place = found.iter().find(|place| place.is_ipv4()).or(found.first());
    let place = *place.ok_or_else(|| io::Error::other("the name has no address"))?;
    // If IPv6 is missing, or its port is taken, the node still serves IPv4.
    if both
        && place.ip().is_unspecified()
        && let Ok(listener) = listen_at((Ipv6Addr::UNSPECIFIED, place.port()).into())
    {
        let port = listener.local_addr()?.port();
        return Ok((listener, SocketAddr::new(place.ip(), port)));
    }
    let listener = listen_at(place)?;
    let local = listener.local_addr()?;
    Ok((listener, local))
}

fn listen_at(place: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(place), Type::STREAM, None)?;
    if place.is_ipv6() {
        socket.set_only_v6(!place.ip().is_unspecified())?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&place.into())?;
    socket.listen(WAITING_MAX)?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpStream;

    #[test]
    fn every_address_is_that_of_ipv6_too_and_a_name_is_that_of_ipv4() {
        let (any, place) = listen("0.0.0.0:0", true).expect("it listens");
        assert_eq!(place.ip().to_string(), "0.0.0.0", "as it was asked");
        let has_ipv6 = TcpListener::bind("[::1]:0").is_ok();
        for host in ["127.0.0.1", "::1"].iter().take(if has_ipv6 { 2 } else { 1 }) {
            let host = host.parse().expect("an address");
            TcpStream::connect(SocketAddr::new(host, place.port())).expect("it listens");
        }
        let again = listen(&place.to_string(), true).expect_err("it is taken");
        assert_eq!(again.kind(), ErrorKind::AddrInUse);
        drop(any);
        let (_, named) = listen("localhost:0", true).expect("it listens");
        assert!(named.is_ipv4(), "{named}");
        if has_ipv6 {
            let (_v4, place) = listen("0.0.0.0:0", false).expect("it listens");
            let beside = format!("[::1]:{}", place.port());
            listen(&beside, true).expect("both may be said");
        }
    }
}
