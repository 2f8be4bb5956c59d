//! Bulkhead for connections: limits those of clients, so that file descriptors remain for the node
//! itself.
//!
//! A node whose engine cannot open a file must stop. Without this limit, any client could stop it
//! by opening connections. HAProxy derives its `maxconn` from the same system limit.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// File descriptors reserved for the node. The engine keeps 512 files open and needs more for
/// merges. The log, other members and the admin port need some too.
const OWN_DESCRIPTORS: u64 = 1024;

/// The connections that clients of all protocols may have together; clones share it.
#[derive(Clone, Debug)]
pub struct ConnectionLimit {
    /// Which no other protocol can use up.
    own: Arc<Semaphore>,
    shared: Arc<Semaphore>,
    most: usize,
}

impl ConnectionLimit {
    /// The limit that leaves this process enough file descriptors. First raises the process's limit
    /// on open files to the allowed maximum. Systems set a low default for programs that use
    /// select(2).
    #[must_use]
    pub fn of_process() -> ConnectionLimit {
        let limit = getrlimit(Resource::Nofile);
        let raised = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit });
        let descriptors = if raised.is_ok() { limit.maximum } else { limit.current };
        ConnectionLimit::new(descriptors.map_or(Semaphore::MAX_PERMITS, connections_within))
    }

    pub(crate) fn new(connections: usize) -> ConnectionLimit {
        let [own, shared] = [0, connections].map(|count| Arc::new(Semaphore::new(count)));
        ConnectionLimit { own, shared, most: connections }
    }

    /// The connections that one protocol can have while the others have none.
    #[must_use]
    pub fn most(&self) -> usize {
        self.most
    }

    /// One for each of so many protocols. Half of the connections are reserved, in equal parts.
    pub(crate) fn split(&self, protocols: usize) -> Vec<ConnectionLimit> {
        let all = self.shared.available_permits();
        let each = all / 2 / protocols.max(1);
        let shared = Arc::new(Semaphore::new(all - each * protocols));
        let most = each + shared.available_permits();
        let limit = || ConnectionLimit {
            own: Arc::new(Semaphore::new(each)),
            shared: Arc::clone(&shared),
            most,
        };
        (0..protocols).map(|_| limit()).collect()
    }

    /// Whether this protocol can get less than half of its connections.
    #[must_use]
    pub fn is_scarce(&self) -> bool {
        self.own.available_permits() + self.shared.available_permits() < self.most / 2
    }

    /// Counts a connection until the permit is dropped; `None` at the limit.
    #[must_use]
    pub fn try_acquire(&self) -> Option<OwnedSemaphorePermit> {
        let free = |permits: &Arc<Semaphore>| Arc::clone(permits).try_acquire_owned().ok();
        free(&self.own).or_else(|| free(&self.shared))
    }
}

/// If the limit is very low, clients get a quarter of it.
fn connections_within(descriptors: u64) -> usize {
    let connections = descriptors.saturating_sub(OWN_DESCRIPTORS).max(descriptors / 4);
    usize::try_from(connections).unwrap_or(usize::MAX).min(Semaphore::MAX_PERMITS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_protocol_uses_up_the_connections_of_another() {
        let limits = ConnectionLimit::new(16).split(2);
        let mut first: Vec<_> = std::iter::from_fn(|| limits[0].try_acquire()).collect();
        let second: Vec<_> = std::iter::from_fn(|| limits[1].try_acquire()).collect();
        assert_eq!((first.len(), second.len()), (12, 4));
        first.clear();
        assert!(limits[1].try_acquire().is_some());
    }

    #[test]
    fn the_node_keeps_what_it_needs_and_clients_get_some_in_any_case() {
        assert_eq!(connections_within(20_000), 20_000 - 1_024);
        assert_eq!(connections_within(1_024), 256);
        assert_eq!(connections_within(u64::MAX), Semaphore::MAX_PERMITS);
        assert!(ConnectionLimit::of_process().try_acquire().is_some());
        let limit = getrlimit(Resource::Nofile);
        assert_eq!(limit.current, limit.maximum, "it was raised");
    }
}
