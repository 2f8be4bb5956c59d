//! HAProxy with round robin in front of one protocol's ports, as the manual recommends.
//!
//! A peer's primary gets the same proxy, so that both sides pay for the extra hop.

use std::net::TcpStream;
use std::path::Path;

use super::other_server::{OtherServer, wait_until};
use crate::suites::shell::ensure_installed;

const PROGRAM: &str = "/usr/sbin/haproxy";
/// Without the offset.
const PORT: u16 = 6_392;

/// It is stopped when this is dropped.
pub(super) struct LoadBalancer {
    pub(super) port: String,
    _process: OtherServer,
}

impl LoadBalancer {
    /// In front of a single server on this machine.
    pub(super) fn for_primary(port: u16, offset: u16, directory: &Path) -> Result<Self, String> {
        LoadBalancer::start(&[&format!("127.0.0.1:{port}")], offset, directory)
    }

    pub(super) fn start(nodes: &[&str], offset: u16, directory: &Path) -> Result<Self, String> {
        ensure_installed(PROGRAM, "haproxy")?;
        let (port, file) = ((PORT + offset).to_string(), directory.join("haproxy.cfg"));
        let address = format!("127.0.0.1:{port}");
        let mut settings = format!(
            "listen nodes\n mode tcp\n balance roundrobin\n timeout connect 2s\n \
             timeout client 1h\n timeout server 1h\n bind {address}\n"
        );
        for (number, node) in nodes.iter().enumerate() {
            settings.push_str(&format!(" server n{number} {node}\n"));
        }
        std::fs::write(&file, settings).map_err(|error| format!("{}: {error}", file.display()))?;
        let mut command = super::bound_to_us("TERM", Path::new(PROGRAM));
        let process = OtherServer::start(command.arg("-f").arg(&file), "-TERM")?;
        wait_until("HAProxy serves", || TcpStream::connect(&address).is_ok())?;
        Ok(LoadBalancer { port, _process: process })
    }
}
