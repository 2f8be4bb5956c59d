//! `quorate dev --listen`: the client ports also serve other machines, or other containers.
//!
//! The ports stay those of the plan, and all remain open on the loopback interface, where `dev` and
//! the members look for them. Peer and admin ports stay private. No directory records this.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use clients::client_protocols::CLIENT_PROTOCOLS;

use crate::port_plan::MemberAddresses;

/// The protocols whose clients are sent to other nodes.
const REFERRING: [&str; 4] = ["kafka", "redis", "sentinel", "redis-cluster"];
/// Distance between the ports of one protocol's listeners.
const PORT_STEP: u16 = 2;

#[derive(Debug, Clone)]
pub struct OutsideListeners {
    pub address: IpAddr,
    /// The host to which Kafka, Sentinel and Redis Cluster send their clients.
    pub advertised_host: Option<String>,
    /// The names of further listeners, and the hosts to which their clients are sent.
    pub named: Vec<(String, String)>,
}

impl OutsideListeners {
    /// The options of `quorate dev` that ask for these listeners, each after a space.
    pub(crate) fn dev_options(&self) -> String {
        let host = self.advertised_host.iter().map(|host| format!(" --advertise-host {host}"));
        let named =
            self.named.iter().map(|(name, host)| format!(" --named-listener {name}={host}"));
        format!(" --listen {}{}", self.address, host.chain(named).collect::<String>())
    }

    /// Options of `quorate start` that replace the member's own.
    pub(crate) fn options(&self, member: &MemberAddresses) -> Vec<String> {
        let (host, mut options) = (self.host(), Vec::new());
        for name in CLIENT_PROTOCOLS.iter().map(|protocol| protocol.name) {
            let Some(own) = member.of(name).and_then(|own| own.parse::<SocketAddr>().ok()) else {
                continue;
            };
            let outside = SocketAddr::new(self.address, own.port());
            let mut listen = match self.address.is_unspecified() || outside == own {
                true => format!("--{name}={outside}"),
                false => format!("--{name}={own},{outside}"),
            };
            let (mut advertised, mut port) =
                (format!("--advertise-{name}={host}:{}", own.port()), own.port());
            for (network, host) in self.named.iter().filter(|_| REFERRING.contains(&name)) {
                port = port.saturating_add(PORT_STEP);
                listen += &format!(",{network}={}", SocketAddr::new(self.address, port));
                advertised += &format!(",{network}={}:{port}", bracketed(host));
            }
            options.extend([listen, advertised]);
        }
        options
    }

    /// The names and addresses at which clients expect a certificate to be valid.
    pub(crate) fn hosts(&self) -> Vec<String> {
        let own = (!self.address.is_unspecified()).then(|| self.address.to_string());
        let named = self.named.iter().map(|(_, host)| host.clone());
        own.into_iter().chain(self.advertised_host.clone()).chain(named).collect()
    }

    /// A line for the user. `has_password` says whether clients must log in.
    pub(crate) fn announcement(&self, has_password: bool) -> String {
        let (address, host) = (self.address, self.host());
        let mut served =
            format!("the client ports listen on {address}, and are advertised at {host}");
        for ((name, host), number) in self.named.iter().zip(1..) {
            served +=
                &format!(", and for {name} at {host} (each port plus {})", number * PORT_STEP);
        }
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
        bracketed(&self.advertised_host.clone().unwrap_or_else(|| own.to_string()))
    }
}

fn bracketed(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}
