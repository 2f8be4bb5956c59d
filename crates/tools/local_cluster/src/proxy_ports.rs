//! Opens the ports of the proxies between members.
//!
//! Not here: relaying the connections (`load::link_proxy`).

use std::io;
use std::net::TcpListener;

use load::link_proxy::LinkProxies;

use crate::running_process::port_is_taken;

/// Starts a proxy at `proxies[i]` for each member `members[i]`.
///
/// # Errors
/// One sentence about an address that cannot be used.
pub fn start_proxies(proxies: &[String], members: &[String]) -> Result<LinkProxies, String> {
    assert_eq!(proxies.len(), members.len(), "one proxy per node");
    let bind = |address: &String| {
        let listener = TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        Ok(listener)
    };
    let mut doors = Vec::new();
    for (proxy, member) in proxies.iter().zip(members) {
        let listener = bind(proxy).map_err(|error: io::Error| match error.kind() {
            io::ErrorKind::AddrInUse => port_is_taken(proxy, None, None),
            _ => format!("cannot listen on {proxy}: {error}"),
        })?;
        doors.push((listener, member.clone()));
    }
    LinkProxies::start(doors)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_that_is_taken_is_refused() {
        let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = taken.local_addr().expect("its address").to_string();
        let refusal = start_proxies(std::slice::from_ref(&address), &["x".to_owned()]);
        let refusal = refusal.expect_err("the port is taken");
        assert!(refusal.starts_with(&format!("{address} is in use")), "{refusal}");
    }
}
