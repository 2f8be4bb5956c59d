//! Waiting Line: clients that wait for something in a list, a sorted set or a stream.
//!
//! A key that has something calls those who have waited longest, one for each element, or one alone
//! that may take several. They then try to take it at the leader. Those who find nothing go on
//! waiting in their place. A client with a ticket is also called when the leader has served it
//! (`tickets`). Not here: when a key is looked at (`change_watch`).

use bytes::Bytes;
use clocks::GroupId;
use redis_commands::{Call, Ticket};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// A call that tells whether a key has something: its database and arguments.
pub(crate) type Look = (u8, Vec<Bytes>);

#[derive(Default)]
pub(crate) struct WaitingLine {
    line: Mutex<Line>,
}

#[derive(Default)]
struct Line {
    last: u64,
    /// In the order in which they came.
    waiting: BTreeMap<Look, BTreeMap<u64, Client>>,
    watches: BTreeMap<GroupId, Watch>,
}

/// The task that looks at the keys of one group.
struct Watch {
    /// Those where a client has come or gone since it last asked.
    due: BTreeSet<Look>,
    wake: Arc<Notify>,
}

impl Line {
    fn tell_watches(&mut self, keys: &[Look]) {
        for watch in self.watches.values_mut() {
            watch.due.extend(keys.iter().cloned());
            watch.wake.notify_one();
        }
    }
}

#[derive(Clone)]
struct Client {
    called: Arc<Notify>,
    takes_several: bool,
}

/// The clients to call when a key has `found` elements. One that may take several is called alone:
/// others that are called with it could take its elements first.
fn next(waiting: &BTreeMap<u64, Client>, found: usize) -> impl Iterator<Item = &Client> {
    let alone = waiting.values().take(found).position(|client| client.takes_several);
    waiting.values().take(found.min(alone.unwrap_or(usize::MAX).max(1)))
}

/// A client's place at all keys that it waits for. Dropping it leaves the line.
pub(crate) struct Place {
    line: Arc<WaitingLine>,
    number: u64,
    keys: Vec<Look>,
    pub(crate) called: Arc<Notify>,
}

impl WaitingLine {
    fn line(&self) -> MutexGuard<'_, Line> {
        self.line.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn join(self: &Arc<Self>, call: &Call, ticket: Option<Ticket>) -> Place {
        let looks = call.looks().into_iter().chain(ticket.map(Ticket::look));
        let looks = looks.map(|look| (look.database, look.arguments));
        let (keys, called): (Vec<Look>, Arc<Notify>) = (looks.collect(), Arc::default());
        let mut line = self.line();
        line.last += 1;
        let number = line.last;
        let client = Client { called: Arc::clone(&called), takes_several: call.takes_several() };
        for key in &keys {
            line.waiting.entry(key.clone()).or_default().insert(number, client.clone());
        }
        line.tell_watches(&keys);
        Place { line: Arc::clone(self), number, keys, called }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.line().waiting.is_empty()
    }

    /// How many clients wait.
    pub(crate) fn length(&self) -> usize {
        let line = self.line();
        line.waiting.values().flat_map(BTreeMap::keys).collect::<BTreeSet<_>>().len()
    }

    /// For how many keys clients wait, and for how many of them on behalf of a consumer group.
    pub(crate) fn keys(&self) -> [usize; 2] {
        let line = self.line();
        let of_groups = line.waiting.keys().filter(|(_, look)| *look[0] == *b"xreadgroup");
        let of_keys = line.waiting.keys().filter(|(_, look)| Ticket::of_look(look).is_none());
        [of_keys.count(), of_groups.count()]
    }

    /// From now on, `wake` is notified when there is something to [`WaitingLine::take_due`].
    pub(crate) fn add_watch(&self, group: GroupId, wake: &Arc<Notify>) {
        self.line().watches.insert(group, Watch { due: BTreeSet::new(), wake: Arc::clone(wake) });
    }

    pub(crate) fn wake_watches(&self) {
        self.line().tell_watches(&[]);
    }

    /// The keys where a client has come or gone since the last call for this group.
    pub(crate) fn take_due(&self, group: GroupId) -> BTreeSet<Look> {
        let mut line = self.line();
        line.watches.get_mut(&group).map(|watch| std::mem::take(&mut watch.due)).unwrap_or_default()
    }

    pub(crate) fn looks(&self) -> Vec<Look> {
        self.line().waiting.keys().cloned().collect()
    }

    pub(crate) fn has(&self, key: &Look) -> bool {
        self.line().waiting.contains_key(key)
    }

    /// Calls the clients of a key that has so much, see `redis_commands::found`.
    pub(crate) fn call(&self, key: &Look, found: usize) {
        if found > 0
            && let Some(waiting) = self.line().waiting.get(key)
        {
            next(waiting, found).for_each(|client| client.called.notify_one());
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut line = self.line.line();
        for key in &self.keys {
            if let Some(clients) = line.waiting.get_mut(key) {
                clients.remove(&self.number);
                if clients.is_empty() {
                    line.waiting.remove(key);
                }
            }
        }
        // What this client was called for may still be there. Then it is the next one's turn.
        line.tell_watches(&self.keys);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_takes_several_is_called_alone() {
        let called = |several: &[bool], found| {
            let client = |takes_several| Client { called: Arc::default(), takes_several };
            let waiting = (1..).zip(several.iter().copied().map(client)).collect();
            next(&waiting, found).count()
        };
        assert_eq!(called(&[false, false, false], 2), 2);
        assert_eq!(called(&[true, false, false], 3), 1);
        assert_eq!(called(&[false, false, true, false], 4), 2);
        assert_eq!(called(&[true], 0), 0);
    }
}
