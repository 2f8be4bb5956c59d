//! Warns of the ports that other machines can use without a password or a certificate.

use super::listeners::{BoundFaces, Listeners};
use crate::NodeHandle;
use crate::clients::access::Access;
use crate::config::{NodeConfig, Transport};
use std::net::TcpListener;

/// Each port is described by its setting and address.
#[derive(Clone)]
pub(super) struct OpenPorts {
    /// Those that authentication closes.
    clients: Vec<String>,
    peers: Vec<String>,
    admin: Vec<String>,
}

impl OpenPorts {
    pub(super) fn of(config: &NodeConfig, listeners: &Listeners, faces: &BoundFaces) -> OpenPorts {
        let needs_certificate =
            config.tls.clients.as_ref().is_some_and(|port| port.trusted_ca_file.is_some());
        let mut clients = Vec::new();
        let mut faces: Vec<_> = faces.iter().collect();
        faces.sort_by_key(|(name, _)| **name != "etcd");
        for (name, face) in faces {
            for (place, _, listener) in &face.listeners {
                if !needs_certificate || place.transport == Transport::Plain {
                    clients.extend(described(name, listener));
                }
            }
        }
        let checks_peers =
            config.tls.members.as_ref().is_some_and(|port| port.trusted_ca_file.is_some());
        let peers = listeners.peer.iter().filter(|_| !checks_peers);
        OpenPorts {
            clients,
            peers: peers.filter_map(|listener| described("peer", listener)).collect(),
            admin: listeners.admin.iter().filter_map(|it| described("admin", it)).collect(),
        }
    }

    /// Warns now, and whenever authentication is turned off, until the node stops.
    pub(super) async fn warn(&self, node: &NodeHandle) {
        if !self.peers.is_empty() {
            tracing::warn!(
                "open to the network without mutual TLS, so anyone there can pose as a node: {}",
                self.peers.join(", ")
            );
        }
        if !self.admin.is_empty() {
            let admin = self.admin.join(", ");
            tracing::warn!("status and metrics are open to the network, without a login: {admin}");
        }
        let mut accounts = node.shared.accounts.subscribe();
        let mut was_guarded = true;
        while !self.clients.is_empty() {
            if std::mem::replace(&mut was_guarded, node.is_guarded()) && !was_guarded {
                tracing::warn!(
                    "authentication is off, and these ports are open to the network with full \
                     access: {}; see quorate init --help, or run quorate auth enable",
                    self.clients.join(", ")
                );
            }
            tokio::select! {
                _ = accounts.changed() => {}
                () = node.stopping() => return,
            }
        }
    }
}

/// `None` for a listener on loopback.
fn described(name: &str, listener: &TcpListener) -> Option<String> {
    let address = listener.local_addr().ok()?;
    match address.ip().to_canonical() {
        ip if ip.is_loopback() => None,
        // A firewall for IPv4 alone would miss it.
        ip if ip.is_unspecified() && ip.is_ipv6() => {
            Some(format!("{name} 0.0.0.0:{} and {address}", address.port()))
        }
        _ => Some(format!("{name} {address}")),
    }
}
