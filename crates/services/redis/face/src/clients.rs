//! Clients: who is connected to this node, for those who manage it.

use crate::wire::reply_writer::Protocol;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;
use tokio::sync::Notify;

#[derive(Default)]
pub(crate) struct Clients {
    all: Mutex<BTreeMap<u64, Arc<Client>>>,
}

/// A connection, as others see it.
pub(crate) struct Client {
    pub(crate) id: u64,
    pub(crate) peer: Option<SocketAddr>,
    pub(crate) local: Option<SocketAddr>,
    pub(crate) since: Instant,
    shown: Mutex<Shown>,
    /// Another client ends this connection.
    pub(crate) killed: Notify,
    /// Another client ends the waiting of this one.
    pub(crate) unblocked: Notify,
}

/// What changes while a client is connected.
#[derive(Clone, Default)]
pub(crate) struct Shown {
    pub(crate) name: Bytes,
    /// Name and version of the client's library, as it tells them.
    pub(crate) library: [Bytes; 2],
    pub(crate) user: String,
    pub(crate) database: u8,
    pub(crate) protocol: Protocol,
    /// Commands between MULTI and EXEC.
    pub(crate) queued: Option<usize>,
    pub(crate) watched: usize,
    /// Subscriptions to channels, patterns and channels of shards.
    pub(crate) subscribed: [usize; 3],
    pub(crate) command: &'static str,
    /// When the last command came.
    pub(crate) at: Option<Instant>,
    pub(crate) is_waiting: bool,
    /// Another client ends its waiting: with an error, or as if the time was over.
    pub(crate) unblocked_with_error: Option<bool>,
}

/// A client's entry. Dropping it removes the client.
pub(crate) struct Entry {
    clients: Arc<Clients>,
    pub(crate) client: Arc<Client>,
}

impl Clients {
    fn all(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Client>>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn enter(
        self: &Arc<Self>,
        id: u64,
        [peer, local]: [Option<SocketAddr>; 2],
    ) -> Entry {
        let client = Arc::new(Client {
            id,
            peer,
            local,
            since: Instant::now(),
            shown: Mutex::default(),
            killed: Notify::new(),
            unblocked: Notify::new(),
        });
        self.all().insert(id, Arc::clone(&client));
        Entry { clients: Arc::clone(self), client }
    }

    /// In the order in which they came.
    pub(crate) fn list(&self) -> Vec<Arc<Client>> {
        self.all().values().cloned().collect()
    }

    pub(crate) fn find(&self, id: u64) -> Option<Arc<Client>> {
        self.all().get(&id).cloned()
    }
}

impl Client {
    pub(crate) fn shown(&self) -> MutexGuard<'_, Shown> {
        self.shown.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The connection in the fields of Redis. It uses no buffers that these would count.
    pub(crate) fn describe(&self) -> String {
        let shown = self.shown().clone();
        let address = |address: Option<SocketAddr>| {
            address.map_or_else(String::new, |address| address.to_string())
        };
        let [library, version] = shown.library.each_ref().map(|part| String::from_utf8_lossy(part));
        let [channels, patterns, shards] = shown.subscribed;
        let idle = shown.at.map_or(0, |at| at.elapsed().as_secs());
        format!(
            "id={} addr={} laddr={} fd=-1 name={} age={} idle={idle} flags={} db={} sub={channels} \
             psub={patterns} ssub={shards} multi={} watch={} qbuf=0 qbuf-free=0 argv-mem=0 \
             multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=0 events=r cmd={} user={} \
             redir=-1 resp={} lib-name={library} lib-ver={version}",
            self.id,
            address(self.peer),
            address(self.local),
            String::from_utf8_lossy(&shown.name),
            self.since.elapsed().as_secs(),
            shown.flags(),
            shown.database,
            shown.queued.map_or(-1, |queued| queued as i64),
            shown.watched,
            shown.command,
            shown.user,
            if shown.protocol == Protocol::Three { 3 } else { 2 },
        )
    }
}

impl Shown {
    /// Whether the client counts as a subscriber.
    pub(crate) fn is_subscribed(&self) -> bool {
        self.subscribed != [0; 3]
    }

    fn flags(&self) -> String {
        let flags =
            [('x', self.queued.is_some()), ('P', self.is_subscribed()), ('b', self.is_waiting)];
        let flags: String =
            flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag)).collect();
        if flags.is_empty() { "N".to_owned() } else { flags }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.clients.all().remove(&self.client.id);
    }
}
