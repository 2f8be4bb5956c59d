//! Clients: who is connected to this node, for those who manage it.

use crate::tracking::redirects::Invalidations;
use crate::wire::reply_writer::Protocol;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// An id is a tick of the wall clock, followed by the rank of its node in so many bits.
const RANK_BITS: u32 = 10;
/// With these, ids stay below 2^53 until 2060, so JavaScript reads them exactly.
const TICK_MICROSECONDS: u128 = 125;
const FIRST_TICK: Duration = Duration::from_secs(1_767_225_600);

#[derive(Default)]
pub(crate) struct Clients {
    last_tick: AtomicU64,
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
    /// What other clients redirect to this one.
    pub(crate) inbox: Invalidations,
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
    /// While it tracks keys: the client that hears of their changes, or 0 for itself.
    pub(crate) redirect: Option<u64>,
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

    /// Ids need no majority. They grow with time, so neither a restarted node nor one that gets the
    /// rank of another repeats them.
    pub(crate) fn new_id(&self, rank: usize, since_epoch: Duration) -> u64 {
        let now = (since_epoch.saturating_sub(FIRST_TICK).as_micros() / TICK_MICROSECONDS) as u64;
        self.last_tick.fetch_max(now, Ordering::Relaxed);
        let tick = self.last_tick.fetch_add(1, Ordering::Relaxed) + 1;
        (tick << RANK_BITS) | (rank as u64 % (1 << RANK_BITS))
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
            inbox: Invalidations::default(),
        });
        self.all().insert(id, Arc::clone(&client));
        Entry { clients: Arc::clone(self), client }
    }

    /// In the order in which they came.
    pub(crate) fn list(&self) -> Vec<Arc<Client>> {
        self.all().values().cloned().collect()
    }

    /// The client with this id, as clients write it.
    pub(crate) fn named(&self, id: &[u8]) -> Option<Arc<Client>> {
        self.all().get(&std::str::from_utf8(id).ok()?.parse().ok()?).cloned()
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
             redir={} resp={} lib-name={library} lib-ver={version}",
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
            shown.redirect.map_or(-1, u64::cast_signed),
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
        let flags = [
            ('x', self.queued.is_some()),
            ('P', self.is_subscribed()),
            ('b', self.is_waiting),
            ('t', self.redirect.is_some()),
        ];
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_differ_between_nodes_and_restarts_and_fit_a_double() {
        let now = FIRST_TICK + Duration::from_secs(34 * 365 * 24 * 3600);
        let [one, other, restarted] = [(); 3].map(|()| Clients::default());
        let ids = [
            one.new_id(0, now),
            other.new_id(1, now),
            one.new_id(0, now),
            // The clock has gone back.
            one.new_id(0, Duration::ZERO),
            restarted.new_id(0, now + Duration::from_millis(1)),
        ];
        assert!(ids.is_sorted_by(|one, next| one < next) && ids[4] < 1 << 53, "{ids:?}");
    }
}
