//! `quorate dev --listen`: the client ports also serve other machines, or other containers.
//!
//! The ports stay those of the plan, and all remain open on the loopback interface, where `dev` and
//! the members look for them. Peer and admin ports stay private. No directory records this.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use clients::client_protocols::CLIENT_PROTOCOLS;

use crate::port_plan::MemberAddresses;

#[derive(Debug, Clone)]
pub struct OutsideListeners {
    pub address: IpAddr,
    /// The host to which Kafka, Sentinel and Redis Cluster send their clients.
    pub advertised_host: Option<String>,
}

impl OutsideListeners {
    /// Options of `quorate start` that replace the member's own.
    pub(crate) fn options(&self, member: &MemberAddresses) -> Vec<String> {
        let (host, mut options) = (self.host(), Vec::new());
        for name in CLIENT_PROTOCOLS.iter().map(|protocol| protocol.name) {
            let Some(own) = member.of(name).and_then(|own| own.parse::<SocketAddr>().ok()) else {
                continue;
            };
            let outside = SocketAddr::new(self.address, own.port());
            options.push(match self.address.is_unspecified() || outside == own {
                true => format!("--{name}={outside}"),
                false => format!("--{name}={own},{outside}"),
            });
            options.push(format!("--advertise-{name}={host}:{}", own.port()));
        }
        options
    }

    /// The names and addresses at which clients expect a certificate to be valid.
    pub(crate) fn hosts(&self) -> Vec<String> {
        let own = (!self.address.is_unspecified()).then(|| self.address.to_string());
        own.into_iter().chain(self.advertised_host.clone()).collect()
    }

    /// A line for the user. `has_password` says whether clients must log in.
    pub(crate) fn announcement(&self, has_password: bool) -> String {
        let (address, host) = (self.address, self.host());
        let served = format!("the client ports listen on {address}, and are advertised at {host}");
        if has_password || address.is_loopback() {
            return format!("quorate: {served}");
        }
        format!(
            "quorate: warning: {served}. There is no password: any client that reaches them can \
             read and delete all data. Keep them in a private network, or add --secure"
        )
    }

    /// Without a name, a wildcard is advertised as a published port of a container is reached.
    fn host(&self) -> String {
        let own =
            if self.address.is_unspecified() { Ipv4Addr::LOCALHOST.into() } else { self.address };
        let host = self.advertised_host.clone().unwrap_or_else(|| own.to_string());
        if host.contains(':') { format!("[{host}]") } else { host }
    }
}
