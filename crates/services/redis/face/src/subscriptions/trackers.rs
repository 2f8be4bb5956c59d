//! Trackers: which clients of this node keep copies of which keys.
//!
//! A client is told once that a key has changed, and again only after it has next read the key.

use crate::limits::TRACKED_BYTES_MAX;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// What a key takes beside its name, about.
const KEY_BYTES: usize = 128;

#[derive(Default)]
pub(crate) struct Trackers {
    /// The clients that have read a key.
    keys: BTreeMap<Bytes, BTreeSet<u64>>,
    bytes: usize,
    /// All clients that keep copies. Those with prefixes hear of each such key, read or not.
    clients: BTreeMap<u64, Option<Vec<Bytes>>>,
}

/// The keys that a client is told of. `None`: any may have changed.
pub(crate) type Told = Option<Vec<Bytes>>;

impl Trackers {
    pub(crate) fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }

    pub(crate) fn keys(&self) -> usize {
        self.keys.len()
    }

    pub(crate) fn enter(&mut self, client: u64, prefixes: Option<Vec<Bytes>>) {
        self.clients.insert(client, prefixes);
    }

    /// What the client has read is forgotten when it changes.
    pub(crate) fn leave(&mut self, client: u64) {
        self.clients.remove(&client);
        if self.clients.is_empty() {
            (self.keys, self.bytes) = (BTreeMap::new(), 0);
        }
    }

    /// A client reads keys. Returns whether there were too many, so that all were forgotten.
    pub(crate) fn read(&mut self, client: u64, keys: impl IntoIterator<Item = Bytes>) -> bool {
        for key in keys {
            if let Some(clients) = self.keys.get_mut(&key) {
                clients.insert(client);
            } else {
                self.bytes += key.len() + KEY_BYTES;
                // A copy, because the name is a part of a larger request.
                self.keys.insert(Bytes::copy_from_slice(&key), BTreeSet::from([client]));
            }
        }
        let is_full = self.bytes > TRACKED_BYTES_MAX;
        if is_full {
            (self.keys, self.bytes) = (BTreeMap::new(), 0);
        }
        is_full
    }

    /// Whom to tell which keys. `origin` has changed them and is not told. It goes on tracking
    /// them, since it may have read them again by now.
    pub(crate) fn changed(&mut self, keys: Told, origin: Option<u64>) -> BTreeMap<u64, Told> {
        let Some(keys) = keys else {
            (self.keys, self.bytes) = (BTreeMap::new(), 0);
            return self.clients.keys().map(|client| (*client, None)).collect();
        };
        let mut told: BTreeMap<u64, Vec<Bytes>> = BTreeMap::new();
        for key in keys {
            if let Some(readers) = self.keys.remove(&key) {
                self.bytes -= key.len() + KEY_BYTES;
                if let Some(origin) = origin.filter(|origin| readers.contains(origin)) {
                    self.bytes += key.len() + KEY_BYTES;
                    self.keys.insert(Bytes::copy_from_slice(&key), BTreeSet::from([origin]));
                }
                let readers = readers.into_iter();
                let readers = readers.filter(|client| self.clients.get(client) == Some(&None));
                readers.for_each(|client| told.entry(client).or_default().push(key.clone()));
            }
            for (client, prefixes) in &self.clients {
                let fits = |prefix: &Bytes| key.starts_with(prefix);
                if prefixes.as_ref().is_some_and(|prefixes| prefixes.iter().any(fits)) {
                    told.entry(*client).or_default().push(key.clone());
                }
            }
        }
        told.retain(|client, _| Some(*client) != origin);
        told.into_iter().map(|(client, keys)| (client, Some(keys))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_hear_of_what_they_have_read_once() {
        let mut trackers = Trackers::default();
        let keys = |keys: &[&'static str]| -> Vec<Bytes> {
            keys.iter().map(|key| Bytes::from(*key)).collect()
        };
        trackers.enter(1, None);
        trackers.enter(2, None);
        trackers.enter(3, Some(vec!["a".into()]));
        trackers.read(1, ["a".into(), "b".into()]);
        trackers.read(2, ["b".into()]);
        let told = trackers.changed(Some(keys(&["a", "b", "c"])), None);
        let expected = [(1, keys(&["a", "b"])), (2, keys(&["b"])), (3, keys(&["a"]))];
        assert_eq!(told, expected.map(|(client, keys)| (client, Some(keys))).into());
        assert_eq!(trackers.changed(Some(keys(&["b"])), None), BTreeMap::new());
        assert_eq!((trackers.bytes, trackers.changed(None, None).len()), (0, 3));
        trackers.read(1, ["b".into()]);
        trackers.leave(1);
        assert_eq!(trackers.changed(Some(keys(&["b"])), None), BTreeMap::new());
    }

    #[test]
    fn too_many_keys_are_forgotten_together() {
        let mut trackers = Trackers::default();
        trackers.enter(1, None);
        let key = |number: u64| Bytes::from([&number.to_be_bytes()[..], &[0; 50_000]].concat());
        let most = (TRACKED_BYTES_MAX / 50_000) as u64 + 1;
        assert!((0..most).any(|number| trackers.read(1, [key(number)])));
        assert!(trackers.bytes < TRACKED_BYTES_MAX);
    }
}
