//! Stable Addresses: one address for each protocol, in front of whichever node is chosen.
//!
//! Most clients take a single host. This proxy plays the load balancer that they have in
//! production: a connection breaks with its node, and a new one waits until a node accepts it.

use std::time::Duration;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::port_plan::MemberAddresses;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Listens for each client protocol. `chosen` is the position of a node in `members`.
pub(super) async fn open(
    members: &[&MemberAddresses],
    chosen: &watch::Receiver<usize>,
) -> Result<MemberAddresses, String> {
    let cannot = |error| format!("cannot listen on a free port: {error}");
    let mut addresses = members[0].clone();
    for (protocol, address) in addresses.clients.iter_mut().enumerate() {
        let listener = TcpListener::bind("127.0.0.1:0").await.map_err(cannot)?;
        *address = listener.local_addr().map_err(cannot)?.to_string();
        let nodes = members.iter().map(|member| member.clients[protocol].clone()).collect();
        tokio::spawn(accept(listener, nodes, chosen.clone()));
    }
    Ok(addresses)
}

async fn accept(listener: TcpListener, nodes: Vec<String>, chosen: watch::Receiver<usize>) {
    loop {
        match listener.accept().await {
            Ok((client, _)) => _ = tokio::spawn(forward(client, nodes.clone(), chosen.clone())),
            // The process is out of file descriptors until some connections end.
            Err(_) => sleep(RETRY_INTERVAL).await,
        }
    }
}

/// Any failure closes the client's connection.
async fn forward(mut client: TcpStream, nodes: Vec<String>, chosen: watch::Receiver<usize>) {
    let connect = async {
        loop {
            let node = *chosen.borrow();
            match TcpStream::connect(&nodes[node]).await {
                Ok(node) => return node,
                Err(_) => sleep(RETRY_INTERVAL).await,
            }
        }
    };
    let Ok(mut node) = timeout(CONNECT_TIMEOUT, connect).await else { return };
    if client.set_nodelay(true).and(node.set_nodelay(true)).is_ok() {
        drop(copy_bidirectional(&mut client, &mut node).await);
    }
}
