//! A lock for each name, such as a transactional id: requests for one name come one by one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// `L` is the kind of lock.
#[derive(Debug, Default)]
pub(crate) struct NamedLocks<L> {
    /// Those that are held or waited for.
    locks: Mutex<BTreeMap<String, Arc<L>>>,
}

impl<L: Default> NamedLocks<L> {
    pub(crate) fn of(&self, name: &str) -> Arc<L> {
        let mut locks = self.locks.lock().unwrap_or_else(PoisonError::into_inner);
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(locks.entry(name.to_owned()).or_default())
    }
}
