//! Connections between members: one TCP connection to each other member, all on one thread
//! (Single-Socket Channel).
//!
//! Of two members, the one with the smaller id connects. Invariants: at most one connection per
//! pair is in use, and the log machine learns of its end before it learns of the next one. Queues
//! in both directions are bounded in bytes. A heartbeat never waits behind a snapshot.
//!
//! Not here: frames and handshake (`peer`), the meaning of messages (`replica`).

mod admission;
pub(crate) mod application;
mod connect;
mod connection;
mod discovery;
mod handshake;
mod handshake_limit;
pub(crate) mod member_list;
mod outgoing_queue;
pub(crate) mod remote_reads;
mod sender;
pub(crate) mod streams;
#[cfg(test)]
mod tests;
pub(crate) mod tls_client;

use crate::LogInput;
use crate::clients::tls::{
    AcceptError, Acceptor, CertificateRotation, SecureStream, TlsHandshaker,
};
use crate::metrics::meters::{Meters, PeerMeters};
use crate::runtime::boot_clock::real_monotonic_now;
use crate::runtime::injected_faults::injected;
use crate::runtime::update_queue::UpdateQueue;
use bytes::BytesMut;
use clocks::NodeId;
use cluster::MembershipCommand;
use connect::connect;
use connection::Connection;
pub(crate) use discovery::{ask, ask_health};
use handshake::HandshakeError;
use handshake_limit::HandshakeLimit;
use outgoing_queue::OutgoingQueue;
use peer::{DiscoveredMember, HealthReport};
use replica::PeerMessage;
use socket2::{SockRef, TcpKeepalive};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Error;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};
use tokio::task::{AbortHandle, JoinSet};

/// Shortest and longest pause between two attempts to connect. Half of it is random.
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// Time limit for connecting to one address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often this member connects to one that should have connected first. That wakes the other
/// member, or tells why it does not connect.
const KNOCK_INTERVAL: Duration = Duration::from_secs(3);
const _: () = assert!(KNOCK_INTERVAL.as_secs() < peer::CALL_INTERVAL_MAX.as_secs());
/// Unsent bytes that the kernel may hold. Urgent messages overtake only what is still in our queue.
const UNSENT_BYTES: u32 = 32 << 10;
/// An idle connection is probed after this time, three times in this interval.
const PROBE_AFTER: Duration = Duration::from_secs(3);
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Facts about other members, from the consistent core or the initial cluster.
pub(crate) trait MemberDirectory: Send + Sync {
    /// Addresses at which to reach the member (`host:port`).
    fn addresses(&self, member: NodeId) -> Vec<String>;
    /// The member as the log names it.
    fn title(&self, member: NodeId) -> String {
        member.to_string()
    }
    /// Id of the member's data directory; 0 if unknown.
    fn directory_id(&self, member: NodeId) -> u128;
    /// The feature level of the cluster.
    fn feature_level(&self) -> u32;
    /// Whether the member was removed from the cluster.
    fn is_removed(&self, member: NodeId) -> bool;
    /// The removed members that this one has known since its first start, with their addresses,
    /// unless a member has that address now.
    fn vacated_addresses(&self) -> Vec<(NodeId, String)>;
    /// All members, for a caller that wants to join.
    fn members(&self) -> Vec<DiscoveredMember>;
    /// Waits until the answers above include everything that any member acknowledged before this
    /// call. Fails with the reason if no leader confirms that.
    fn settle(&self) -> BoxFuture<'_, Result<(), String>>;
    /// What this member can contribute while another one gets new copies.
    fn health(&self) -> BoxFuture<'_, Result<HealthReport, String>>;
    /// The cluster's first members with their addresses, if this member is one of them.
    fn founders(&self) -> Vec<(NodeId, String)>;
    /// Adds or removes a member. Fails with the reason.
    fn change(&self, command: MembershipCommand) -> BoxFuture<'_, Result<(), String>>;
}

/// What this member tells others about itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalPeer {
    pub(crate) cluster: u64,
    pub(crate) id: NodeId,
    pub(crate) directory_id: u128,
    pub(crate) feature_level: u32,
    /// Whether nodes may add themselves, and remove their former selves.
    pub(crate) accepts_joins: bool,
    /// A connection ends if bytes stay unacknowledged for this long.
    pub(crate) user_timeout: Duration,
}

/// The connections to other members, as the log thread uses them; clones share them.
#[derive(Clone)]
pub(crate) struct PeerNetwork {
    shared: Arc<Network>,
}

struct Network {
    local: LocalPeer,
    directory: Box<dyn MemberDirectory>,
    log: UpdateQueue<LogInput>,
    meters: Arc<Meters>,
    /// If set, every connection uses TLS.
    tls: Option<Arc<CertificateRotation>>,
    peers: Mutex<BTreeMap<NodeId, Arc<Peer>>>,
    wanted: watch::Sender<BTreeSet<NodeId>>,
    /// Whether removed members are told so. False while a group may still need one of them.
    tells_removed: AtomicBool,
    /// Changes when the directory may have changed.
    changes: watch::Sender<u64>,
    on_expelled: Box<dyn Fn(Expelled) + Send + Sync>,
    /// Takes the connections of members that read from this one's state.
    on_reader: OnceLock<OnReader>,
    /// Locked while a node is added or removed at its own request.
    admissions: Arc<tokio::sync::Mutex<()>>,
}

/// Takes a connection, and the bytes that were read from it after the handshake.
pub(crate) type OnReader = Box<dyn Fn(NodeId, SecureStream, BytesMut) + Send + Sync>;

/// Why other members refuse this one. The node must stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expelled {
    /// The other member knows this one with a different data directory.
    OtherDirectory {
        /// The member that reported it.
        by: NodeId,
    },
    /// This member was removed from the cluster.
    Removed {
        /// The member that reported it.
        by: NodeId,
    },
}

struct Peer {
    id: NodeId,
    outgoing: OutgoingQueue,
    meters: Arc<PeerMeters>,
    /// Changes when a newer connection is to replace the one in use.
    newest: watch::Sender<u64>,
    /// Locked by the connection in use.
    in_use: tokio::sync::Mutex<()>,
    /// Notified when this member connects although it should wait for our connection: it is up.
    knocked: Notify,
    /// The last problem that was logged, so that a repeated one is logged once.
    complaint: Mutex<String>,
}

impl PeerNetwork {
    pub(crate) fn new(
        local: LocalPeer,
        directory: Box<dyn MemberDirectory>,
        log: UpdateQueue<LogInput>,
        meters: Arc<Meters>,
        tls: Option<Arc<CertificateRotation>>,
        on_expelled: Box<dyn Fn(Expelled) + Send + Sync>,
    ) -> PeerNetwork {
        let (peers, wanted, changes) =
            (Mutex::default(), watch::Sender::default(), watch::Sender::default());
        let tells_removed = AtomicBool::new(false);
        let shared = Network {
            local,
            directory,
            log,
            meters,
            tls,
            peers,
            wanted,
            tells_removed,
            changes,
            on_expelled,
            on_reader: OnceLock::new(),
            admissions: Arc::default(),
        };
        PeerNetwork { shared: Arc::new(shared) }
    }

    /// Queues a message. Drops it if the peer is not connected or its queue is full.
    pub(crate) fn send(&self, to: NodeId, message: PeerMessage) {
        if injected().is_some_and(|faults| faults.drops_to(to, real_monotonic_now())) {
            return;
        }
        let peer = self.shared.peers().get(&to).map(Arc::clone);
        match peer {
            Some(peer) if peer.outgoing.push(message) => {}
            Some(peer) => peer.meters.dropped.increment(),
            None => {}
        }
    }

    /// Sets the members to stay connected to; this member itself is ignored.
    pub(crate) fn connect_to(&self, members: impl IntoIterator<Item = NodeId>) {
        let own = self.shared.local.id;
        let members: BTreeSet<NodeId> = members.into_iter().filter(|id| *id != own).collect();
        let mut peers = self.shared.peers();
        peers.retain(|id, peer| {
            let stays = members.contains(id);
            if !stays {
                peer.end_connection();
            }
            stays
        });
        for id in &members {
            peers.entry(*id).or_insert_with(|| {
                let meters = self.shared.meters.peer(&id.to_string());
                Arc::new(Peer::new(*id, meters))
            });
        }
        drop(peers);
        self.shared.wanted.send_replace(members);
    }

    /// Sets who serves the members that read from this one's state. Without it, they are cut off.
    pub(crate) fn serve_readers(&self, on_reader: OnReader) {
        // There is one for each node.
        let _ = self.shared.on_reader.set(on_reader);
    }

    /// A new connection to read from the state of a member.
    pub(crate) async fn read_from(
        &self,
        member: NodeId,
        attempt: usize,
    ) -> Result<(SecureStream, BytesMut), String> {
        let network = &self.shared;
        let address = network.address(member, attempt);
        let stream = secure_call(network, address.as_deref()).await;
        let asked = match stream {
            Ok(stream) => handshake::ask_to_read(network, member, stream).await,
            Err(error) => Err(error),
        };
        asked.map_err(|error| error.to_string())
    }

    /// Sets whether removed members that connect are told of their removal. The default is no.
    pub(crate) fn tell_removed(&self, may: bool) {
        self.shared.tells_removed.store(may, Ordering::Release);
    }

    /// Reports that the member directory may have changed.
    pub(crate) fn directory_changed(&self) {
        self.shared.changes.send_modify(|number| *number += 1);
    }

    /// Keeps the connections until `stopping` is true.
    pub(crate) async fn run(
        self,
        listeners: Vec<TcpListener>,
        mut stopping: watch::Receiver<bool>,
    ) {
        let network = self.shared;
        let mut tasks = JoinSet::new();
        let acceptor = acceptor(network.tls.as_ref());
        let handshake_limit = HandshakeLimit::default();
        for listener in listeners {
            let (handshake_limit, acceptor) = (handshake_limit.clone(), acceptor.clone());
            tasks.spawn(accept(Arc::clone(&network), listener, handshake_limit, acceptor));
        }
        if network.local.accepts_joins {
            tasks.spawn(call_vacated_addresses(Arc::clone(&network)));
        }
        let mut wanted = network.wanted.subscribe();
        let mut callers: BTreeMap<NodeId, AbortHandle> = BTreeMap::new();
        loop {
            let members = wanted.borrow_and_update().clone();
            // Stop these tasks explicitly. If a member leaves and soon returns, a pausing task
            // would not notice, and two tasks for one member would end each other's connections for
            // ever.
            for (_, caller) in callers.extract_if(.., |id, _| !members.contains(id)) {
                caller.abort();
            }
            for id in members {
                let network = Arc::clone(&network);
                callers.entry(id).or_insert_with(|| match id > network.local.id {
                    true => tasks.spawn(dial(network, id)),
                    false => tasks.spawn(knock(network, id)),
                });
            }
            tokio::select! {
                // The sender lives in `network`.
                _ = wanted.changed() => {}
                // A panic of a task must stop the node: otherwise its member would never be
                // connected again.
                Some(ended) = tasks.join_next() => if let Err(error) = ended && error.is_panic() {
                    std::panic::resume_unwind(error.into_panic());
                },
                _ = stopping.wait_for(|stopping| *stopping) => break,
            }
        }
        // Dropping the tasks closes their connections.
        tasks.shutdown().await;
    }
}

impl Network {
    fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeId, Arc<Peer>>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn serve_reader(&self, member: NodeId, stream: SecureStream, received: BytesMut) {
        if let Some(on_reader) = self.on_reader.get() {
            on_reader(member, stream, received);
        }
    }

    fn peer(&self, id: NodeId) -> Option<Arc<Peer>> {
        self.peers().get(&id).map(Arc::clone)
    }

    /// The address for the next attempt; attempts take the addresses in turn.
    fn address(&self, id: NodeId, attempt: usize) -> Option<String> {
        let mut addresses = self.directory.addresses(id);
        let at = attempt.checked_rem(addresses.len())?;
        Some(addresses.swap_remove(at))
    }

    /// Returns once the member is no longer listed at `address`.
    async fn moved(&self, id: NodeId, address: &str) {
        let mut changes = self.changes.subscribe();
        while self.directory.addresses(id).iter().any(|known| known == address) {
            // The sender lives in `self`.
            let _ = changes.changed().await;
        }
    }
}

impl Peer {
    fn new(id: NodeId, meters: Arc<PeerMeters>) -> Peer {
        Peer {
            id,
            outgoing: OutgoingQueue::default(),
            meters,
            newest: watch::Sender::default(),
            in_use: tokio::sync::Mutex::default(),
            knocked: Notify::new(),
            complaint: Mutex::default(),
        }
    }

    /// Replaces the connection in use by this one, after its handshake, and runs it to its end.
    async fn run(self: &Arc<Peer>, network: &Arc<Network>, connection: Connection) {
        let mut newest = self.newest.subscribe();
        let own = self.end_connection();
        // The member may have been removed during the handshake. If it is removed later, that ends
        // `own`.
        if !network.peer(self.id).is_some_and(|wanted| Arc::ptr_eq(&wanted, self)) {
            return;
        }
        let superseded = async {
            // The sender lives in `self`.
            let _ = newest.wait_for(|number| *number != own).await;
        };
        tokio::pin!(superseded);
        let in_use = tokio::select! {
            in_use = self.in_use.lock() => in_use,
            () = &mut superseded => return,
        };
        self.complain(network, "");
        self.meters.connections.increment();
        let announced = connection::Announced::new(self, &network.log);
        let end = tokio::select! {
            end = connection.run(self, network) => end,
            () = &mut superseded => "another took its place, or the node left".to_owned(),
        };
        drop(announced);
        drop(in_use);
        tracing::info!(peer = %network.directory.title(self.id), "the connection ended: {end}");
    }

    /// Ends the connection in use, because a newer one replaces it or the member left.
    fn end_connection(&self) -> u64 {
        let mut own = 0;
        self.newest.send_modify(|number| {
            *number += 1;
            own = *number;
        });
        own
    }

    /// Logs a problem, unless it is the one logged last.
    fn complain(&self, network: &Network, complaint: &str) {
        let mut last = self.complaint.lock().unwrap_or_else(PoisonError::into_inner);
        if *last == complaint {
            return;
        }
        complaint.clone_into(&mut last);
        if !complaint.is_empty() {
            tracing::warn!(peer = %network.directory.title(self.id), "{complaint}");
        }
    }
}

fn acceptor(tls: Option<&Arc<CertificateRotation>>) -> Acceptor {
    tls.map_or(Acceptor::Plain, |tls| Acceptor::Tls(Arc::new(TlsHandshaker::new(Arc::clone(tls)))))
}

/// Connects to one member again and again while it is wanted, at its addresses in turn.
async fn dial(network: Arc<Network>, id: NodeId) {
    let mut backoff = Backoff::new(id.0 ^ network.local.id.0);
    let mut attempt = 0;
    while let Some(peer) = network.peer(id) {
        let address = network.address(id, attempt);
        match call(&network, id, address.as_deref()).await {
            Ok(connection) => {
                backoff.reset();
                let address = address.expect("it was called there");
                tokio::select! {
                    () = peer.run(&network, connection) => {}
                    () = network.moved(id, &address) => {
                        let title = network.directory.title(id);
                        tracing::info!(peer = %title, "it has moved away from {address}");
                    }
                }
            }
            Err(error) => {
                attempt += 1;
                report(&network, &peer, &error);
            }
        }
        tokio::select! {
            () = tokio::time::sleep(backoff.next()) => {}
            () = peer.knocked.notified() => {
                backoff.reset();
                // Also limits how often a member can make this one connect.
                tokio::time::sleep(backoff.next()).await;
            }
        }
    }
}

/// Watches a member with a smaller id, which should connect to this one. If it does not, this
/// member connects to it: the other one may not know that this member is up, or may refuse it
/// because it was removed.
async fn knock(network: Arc<Network>, id: NodeId) {
    let mut attempt = 0;
    while let Some(peer) = network.peer(id) {
        if peer.in_use.try_lock().is_err() {
            tokio::time::sleep(KNOCK_INTERVAL).await;
            continue;
        }
        let address = network.address(id, attempt);
        attempt += 1;
        match call(&network, id, address.as_deref()).await {
            // The member is up, and will connect as the rule says.
            Err(error) if error.is_out_of_turn() => {}
            Err(error) => report(&network, &peer, &error),
            Ok(_) => report(&network, &peer, &handshake::failed("it answered out of turn")),
        }
        tokio::time::sleep(KNOCK_INTERVAL).await;
    }
}

/// Keeps calling where removed members were. An empty node there may list only removed members,
/// such as itself, and would found a second cluster. A call tells it of this one.
async fn call_vacated_addresses(network: Arc<Network>) {
    let mut calls = JoinSet::new();
    loop {
        while calls.try_join_next().is_some() {}
        for (id, address) in network.directory.vacated_addresses() {
            if network.peer(id).is_none() {
                let network = Arc::clone(&network);
                calls.spawn(async move { drop(call(&network, id, Some(&address)).await) });
            }
        }
        tokio::time::sleep(KNOCK_INTERVAL).await;
    }
}

async fn call(
    network: &Arc<Network>,
    id: NodeId,
    address: Option<&str>,
) -> Result<Connection, HandshakeError> {
    let stream = secure_call(network, address).await?;
    handshake::introduce(network, id, stream).await
}

async fn secure_call(
    network: &Arc<Network>,
    address: Option<&str>,
) -> Result<SecureStream, HandshakeError> {
    let unknown = || HandshakeError::Failed("its address is not known".to_owned());
    let address = address.ok_or_else(unknown)?;
    let calling = |error: &dyn std::fmt::Display| {
        HandshakeError::Failed(format!("cannot connect to {address}: {error}"))
    };
    let stream = connect(address).await.map_err(|error| calling(&error))?;
    configure(&stream, network.local.user_timeout).map_err(|error| calling(&error))?;
    match &network.tls {
        None => Ok(SecureStream::Plain(stream)),
        Some(tls) => tls_client::secure(tls, address, stream).await,
    }
}

async fn accept(
    network: Arc<Network>,
    listener: TcpListener,
    handshake_limit: HandshakeLimit,
    acceptor: Acceptor,
) {
    let mut tasks = JoinSet::new();
    loop {
        while tasks.try_join_next().is_some() {}
        let (stream, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                // The error concerns one connection, or the process is out of files. The listener
                // goes on.
                tracing::warn!("cannot accept a peer's connection: {error}");
                tokio::time::sleep(BACKOFF_MIN).await;
                continue;
            }
        };
        let mut handshake = handshake_limit.enter();
        let (network, acceptor) = (Arc::clone(&network), acceptor.clone());
        tasks.spawn(async move {
            let introduced = tokio::select! {
                introduced = introduced(&network, &acceptor, stream, from) => introduced,
                () = handshake.sent_off() => {
                    tracing::debug!(%from, "a silent caller on the peer port made room");
                    None
                }
            };
            drop(handshake);
            if let Some((peer, connection)) = introduced {
                peer.run(&network, connection).await;
            }
        });
    }
}

/// Runs the handshake with a caller. Returns the member that it proved to be.
async fn introduced(
    network: &Arc<Network>,
    acceptor: &Acceptor,
    stream: TcpStream,
    from: SocketAddr,
) -> Option<(Arc<Peer>, Connection)> {
    if let Err(error) = configure(&stream, network.local.user_timeout) {
        tracing::debug!(%from, "{error}");
        return None;
    }
    let accepted = tokio::time::timeout(handshake::TIMEOUT, acceptor.accept(stream)).await;
    let stream = match accepted.unwrap_or(Err(AcceptError::Silent)) {
        Ok(stream) => stream,
        // Probably a port check.
        Err(AcceptError::Silent) => return None,
        Err(AcceptError::Because(reason)) => {
            tracing::info!(%from, "a caller on the peer port was sent off: {reason}");
            return None;
        }
    };
    match handshake::receive(network, stream).await {
        Ok(introduced) => introduced,
        Err((peer, error)) => {
            match peer.and_then(|id| network.peer(id)) {
                Some(peer) if error.is_out_of_turn() => peer.knocked.notify_one(),
                Some(peer) => report(network, &peer, &error),
                None if matches!(error, HandshakeError::Answered) => {}
                None => tracing::info!(%from, "a caller on the peer port was sent off: {error}"),
            }
            None
        }
    }
}

fn report(network: &Network, peer: &Peer, error: &HandshakeError) {
    let by = peer.id;
    match error {
        HandshakeError::OwnDirectoryRefused => {
            (network.on_expelled)(Expelled::OtherDirectory { by })
        }
        HandshakeError::OwnRemoval => (network.on_expelled)(Expelled::Removed { by }),
        _ => {}
    }
    peer.complain(network, &error.to_string());
}

fn configure(stream: &TcpStream, user_timeout: Duration) -> Result<(), Error> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    let keepalive =
        TcpKeepalive::new().with_time(PROBE_AFTER).with_interval(PROBE_INTERVAL).with_retries(3);
    socket.set_tcp_keepalive(&keepalive)?;
    socket.set_tcp_user_timeout(Some(user_timeout))?;
    socket.set_tcp_notsent_lowat(UNSENT_BYTES)
}

/// Pauses between attempts: they double up to a limit. Half of each is random, so that members do
/// not connect in step.
struct Backoff {
    next: Duration,
    random: u64,
}

impl Backoff {
    fn new(seed: u64) -> Backoff {
        let random = seed ^ crate::monotonic_now().0;
        Backoff { next: BACKOFF_MIN, random: random.max(1) }
    }

    fn reset(&mut self) {
        self.next = BACKOFF_MIN;
    }

    fn next(&mut self) -> Duration {
        // Xorshift (Marsaglia 2003): only spreads callers.
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        let half = self.next / 2;
        let nanos = u64::try_from(half.as_nanos()).expect("bounded by a second").max(1);
        self.next = (self.next * 2).min(BACKOFF_MAX);
        half + Duration::from_nanos(self.random % nanos)
    }
}
