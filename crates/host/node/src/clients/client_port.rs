//! Client Port: accepts the clients of one listener, and serves each connection in a task of its
//! own. Every client protocol uses it.
//!
//! Invariants: the clients of all ports together stay within the [`ConnectionLimit`]; a TLS
//! handshake delays no other client; a panic ends only its own connection. Each runtime has its own
//! port, which counts a connection until it ends, also if its face serves it on another runtime.
//!
//! Not here: the TLS handshake (`tls`), and what clients say (the faces).

use crate::NodeHandle;
use crate::audit::Actor;
use crate::clients::connection_limit::ConnectionLimit;
use crate::clients::face_addresses::ListenerName;
use crate::clients::proxy_protocol::TrustedProxies;
use crate::clients::tls::{AcceptError, Acceptor, SecureStream, canonical};
use crate::metrics::log_throttle::LogThrottle;
use socket2::{SockRef, TcpKeepalive};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::{JoinError, JoinSet};

/// Pause after a failed accept, for example when file descriptors are short.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// After this silence, the system checks whether the client still exists.
const KEEP_ALIVE: Duration = Duration::from_secs(60);
/// How long a new connection may stay silent while the node is short of connections.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(10);

/// One listener for clients.
pub struct ClientPort {
    /// Already bound, and in non-blocking mode.
    pub listener: TcpListener,
    /// Accepts or refuses each connection (TLS).
    pub acceptor: Acceptor,
    /// Shared by all ports of the node.
    pub limit: ConnectionLimit,
    pub name: ListenerName,
    pub proxies: TrustedProxies,
}

/// The connection of one client, after its TLS handshake if the port uses TLS.
pub struct ClientConnection {
    pub stream: SecureStream,
    /// The client's address, also behind a trusted proxy.
    pub from: SocketAddr,
    /// The listener by which it came.
    pub listener: ListenerName,
    /// The user that the client's certificate names, if the port takes users from certificates.
    pub user: Option<String>,
}

/// What the connections of a port share until they are served.
struct Entrance {
    acceptor: Acceptor,
    limit: ConnectionLimit,
    name: ListenerName,
    proxies: TrustedProxies,
    throttle: LogThrottle,
}

impl ClientPort {
    /// A port without TLS, a name or proxies.
    #[must_use]
    pub fn plain(listener: TcpListener, limit: ConnectionLimit) -> ClientPort {
        let (name, proxies) = Default::default();
        ClientPort { listener, acceptor: Acceptor::Plain, limit, name, proxies }
    }

    /// Calls a clone of `serve` for each client. Returns after the node has begun to stop and every
    /// connection has ended; `serve` must end soon after [`NodeHandle::stopping`].
    ///
    /// # Errors
    /// The listener cannot be used at all.
    pub async fn serve<S>(
        self,
        node: &NodeHandle,
        serve: impl FnOnce(ClientConnection) -> S + Clone + Send + 'static,
    ) -> io::Result<()>
    where
        S: Future<Output = ()> + Send,
    {
        let ClientPort { listener, acceptor, limit, name, proxies } = self;
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let throttle = LogThrottle::default();
        let entrance = Arc::new(Entrance { acceptor, limit, name, proxies, throttle });
        let mut connections = JoinSet::new();
        let mut stopping = pin!(node.stopping());
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                Some(ended) = connections.join_next() => {
                    report(ended);
                    continue;
                }
                () = &mut stopping => break,
            };
            let (stream, from) = match accepted {
                Ok((stream, from)) => (stream, canonical(from)),
                // The socket no longer listens: the node is about to stop.
                Err(error) if error.kind() == io::ErrorKind::InvalidInput => break,
                // File descriptors are short, or this client has gone. Other clients can still be
                // served.
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a client's connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let Some(permit) = entrance.limit.try_acquire() else {
                // Closes the connection at once, so that the client can try another member.
                if entrance.throttle.may_log() {
                    tracing::warn!(
                        %from,
                        "refused a client: there are too many connections; to allow more, raise \
                         the limit of open files (ulimit -n)"
                    );
                }
                continue;
            };
            let (node, entrance, serve) = (node.clone(), Arc::clone(&entrance), serve.clone());
            connections.spawn(async move {
                let _permit = permit;
                let accepted = tokio::select! {
                    accepted = entrance.accept(stream, from) => accepted,
                    () = node.stopping() => None,
                };
                if let Some(connection) = accepted {
                    serve(connection).await;
                }
            });
        }
        drop(listener);
        while let Some(ended) = connections.join_next().await {
            report(ended);
        }
        Ok(())
    }
}

impl Entrance {
    async fn accept(&self, mut stream: TcpStream, peer: SocketAddr) -> Option<ClientConnection> {
        tune(&stream);
        if !speaks(&stream, &self.limit, SILENCE_TIMEOUT).await {
            return None;
        }
        let from = self.proxies.client_of(&mut stream, peer).await;
        let from = from.inspect_err(|reason| self.refuse("proxy", peer, reason)).ok()?;
        // A proxy sends its header at once, also for a client that stays silent.
        if from != peer && !speaks(&stream, &self.limit, SILENCE_TIMEOUT).await {
            return None;
        }
        match self.acceptor.accept(stream).await {
            Ok(stream) => {
                let user = self.acceptor.user(&stream);
                if let Some(user) = &user {
                    Actor::new("tls", user, Some(from)).logged_in("login by certificate");
                }
                Some(ClientConnection { user, stream, from, listener: self.name.clone() })
            }
            Err(AcceptError::Silent) => None,
            Err(AcceptError::Because(reason)) => {
                self.refuse("tls", from, &reason);
                None
            }
        }
    }

    fn refuse(&self, protocol: &'static str, from: SocketAddr, reason: &str) {
        Actor::new(protocol, "", Some(from)).login_denied(reason);
        // The client's fault, and possibly frequent.
        if self.throttle.may_log() {
            tracing::warn!(%from, "refused a client: {reason}");
        } else {
            tracing::debug!(%from, "refused a client: {reason}");
        }
    }
}

/// Waits for the client's first byte, or the end of its connection. Pools connect long before they
/// send, so a silent client is given up only if connections are scarce after `max_wait`.
async fn speaks(stream: &TcpStream, limit: &ConnectionLimit, max_wait: Duration) -> bool {
    while tokio::time::timeout(max_wait, stream.peek(&mut [0])).await.is_err() {
        if limit.is_scarce() {
            return false;
        }
    }
    true
}

/// Sets the socket options of a client's connection. If that fails, the connection still works, but
/// answers or fails more slowly.
pub fn tune(stream: &TcpStream) {
    let keepalive = TcpKeepalive::new().with_time(KEEP_ALIVE);
    let tuned =
        stream.set_nodelay(true).and_then(|()| SockRef::from(stream).set_tcp_keepalive(&keepalive));
    if let Err(error) = tuned {
        tracing::debug!(%error, "a client's socket could not be tuned");
    }
}

/// A panic ends only its own connection. It is a bug of this server.
fn report(ended: Result<(), JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "serving a client's connection failed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DetachedNode, Identity, Timings};
    use clocks::NodeId;
    use std::io::{Read, Write};
    use std::thread::JoinHandle;
    use store::MemEngine;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    /// A port whose clients get back each byte, until a zero.
    struct Echo {
        node: DetachedNode,
        address: SocketAddr,
        thread: JoinHandle<io::Result<()>>,
    }

    async fn echo(mut connection: ClientConnection) {
        while let Ok(byte @ 1..) = connection.stream.read_u8().await {
            // The client may have gone.
            let _ = connection.stream.write_u8(byte).await;
        }
    }

    impl Echo {
        fn start(connections: usize) -> Echo {
            let identity = Identity {
                node: NodeId(1),
                cluster: 7,
                name: "n1".into(),
                client_urls: Vec::new(),
                peer_scheme: "http",
                peer_address: "127.0.0.1:2380".into(),
                founders: Vec::new(),
            };
            let timings = Timings {
                heartbeat_interval: Duration::from_millis(10),
                election_timeout: Duration::from_millis(100),
            };
            let node = DetachedNode::new(identity, timings, Arc::new(MemEngine::new()));
            let listener = TcpListener::bind("127.0.0.1:0").expect("a loopback port");
            let address = listener.local_addr().expect("bound");
            listener.set_nonblocking(true).expect("a socket");
            let limit = ConnectionLimit::new(connections);
            let port = ClientPort::plain(listener, limit);
            let (handle, stopping) = (node.handle().clone(), node.handle().clone());
            let thread = std::thread::spawn(move || {
                let mut runtime = tokio::runtime::Builder::new_current_thread();
                let runtime = runtime.enable_all().build().expect("a runtime");
                runtime.block_on(port.serve(&handle, async move |connection| {
                    tokio::select! {
                        () = echo(connection) => {}
                        () = stopping.stopping() => {}
                    }
                }))
            });
            Echo { node, address, thread }
        }

        /// The answer to one byte; `None` if the connection was closed.
        fn call(client: &mut std::net::TcpStream, byte: u8) -> Option<u8> {
            // Fails or not if the connection was closed already.
            let _ = client.write_all(&[byte]);
            let mut answer = [0];
            client.read_exact(&mut answer).ok().map(|()| answer[0])
        }

        fn connect(&self) -> std::net::TcpStream {
            let client = std::net::TcpStream::connect(self.address).expect("it listens");
            client.set_read_timeout(Some(Duration::from_secs(10))).expect("not zero");
            client
        }
    }

    #[test]
    fn a_silent_client_stays_until_connections_are_scarce() {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().build().expect("a runtime").block_on(async {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
            let address = listener.local_addr().expect("bound");
            let mut client = TcpStream::connect(address).await.expect("it listens");
            let (stream, _) = listener.accept().await.expect("accepted");
            let (limit, max_wait) = (ConnectionLimit::new(4), Duration::from_millis(1));
            let waiting = tokio::time::timeout(50 * max_wait, speaks(&stream, &limit, max_wait));
            assert!(waiting.await.is_err(), "it is still waited for");
            let _others: Vec<_> = (0..3).map(|_| limit.try_acquire()).collect();
            assert!(!speaks(&stream, &limit, max_wait).await);
            client.write_u8(7).await.expect("written");
            assert!(speaks(&stream, &limit, SILENCE_TIMEOUT).await);
        });
    }

    #[test]
    fn at_the_limit_a_client_is_refused_until_another_leaves() {
        let echo = Echo::start(1);
        let mut first = echo.connect();
        assert_eq!(Echo::call(&mut first, 7), Some(7));
        assert_eq!(echo.connect().read(&mut [0]).expect("closed in order"), 0);
        assert_eq!(Echo::call(&mut first, 8), Some(8), "the first connection goes on");
        drop(first);
        let served = (0..1000).any(|_| {
            std::thread::sleep(Duration::from_millis(5));
            Echo::call(&mut echo.connect(), 9) == Some(9)
        });
        assert!(served, "the place of the first is free again");
        echo.node.stop();
        echo.thread.join().expect("no panic").expect("it served");
    }
}
