//! Reserved Ports: free ports that no other process takes before, or between, a node's runs.
//!
//! Each is held by a socket that is bound and does not listen. Linux gives such a port to no
//! outgoing connection and to no `bind` of port 0. A node can still listen on it, because both
//! sockets have `SO_REUSEADDR`.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use clients::client_protocols::CLIENT_PROTOCOLS;
use tokio::net::TcpSocket;

use crate::port_plan::MemberAddresses;

#[derive(Default)]
pub(super) struct ReservedPorts(Vec<TcpSocket>);

impl ReservedPorts {
    pub(super) fn for_member(&mut self) -> Result<MemberAddresses, String> {
        let mut next = || self.reserve().map_err(|error| format!("there is no free port: {error}"));
        let clients = CLIENT_PROTOCOLS.iter().map(|_| next()).collect::<Result<_, _>>()?;
        Ok(MemberAddresses { clients, peer: next()?, admin: next()? })
    }

    fn reserve(&mut self) -> io::Result<String> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;
        // Only now: with the option, the system may choose a port that another one has reserved.
        socket.set_reuseaddr(true)?;
        let address = socket.local_addr()?.to_string();
        self.0.push(socket);
        Ok(address)
    }
}
