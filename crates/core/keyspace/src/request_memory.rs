//! Request Memory: the memory budget of one request while it is executed. Not here: the memory of
//! waiting requests, which the hosts count.

use crate::range::KeyValue;
use crate::reply::KeyspaceError;
use std::cell::Cell;

/// Whether a read may go on that has taken so many bytes.
pub(crate) type Grant<'a> = &'a dyn Fn(usize) -> bool;

/// The budget of one request.
pub(crate) struct RequestMemory<'a> {
    taken: Cell<usize>,
    bytes: usize,
    grant: Option<Grant<'a>>,
}

impl<'a> RequestMemory<'a> {
    pub(crate) fn new(bytes: usize) -> RequestMemory<'a> {
        RequestMemory { taken: Cell::new(0), bytes, grant: None }
    }

    /// As `new`, for a read that shares the memory of its host with others.
    pub(crate) fn granted(bytes: usize, grant: Grant<'a>) -> RequestMemory<'a> {
        RequestMemory { grant: Some(grant), ..RequestMemory::new(bytes) }
    }

    pub(crate) fn taken(&self) -> usize {
        self.taken.get()
    }

    pub(crate) fn take(&self, bytes: usize) -> Result<(), KeyspaceError> {
        let taken = self.taken().saturating_add(bytes);
        if taken > self.bytes || self.grant.is_some_and(|grant| !grant(taken)) {
            return Err(KeyspaceError::TooMuchAtOnce);
        }
        self.taken.set(taken);
        Ok(())
    }

    /// Counts bytes without refusing them.
    pub(crate) fn count(&self, bytes: usize) {
        self.taken.set(self.taken().saturating_add(bytes));
    }

    /// Drops all pairs after the first `limit`, and frees their part of the budget.
    pub(crate) fn truncate(&self, pairs: &mut Vec<KeyValue>, limit: usize) {
        if limit < pairs.len() {
            let dropped: usize = pairs.drain(limit..).map(|pair| weigh(&pair)).sum();
            self.taken.set(self.taken() - dropped);
        }
    }
}

/// Approximate size of a pair in memory, in bytes. This and [`weigh_change`] must never change,
/// because all members must refuse the same requests.
pub(crate) fn weigh(pair: &KeyValue) -> usize {
    96 + pair.key.len() + pair.value.len()
}

/// Approximate size of a change in memory without its value, in bytes. Up to four records contain
/// the key, and so does the data to undo them.
pub(crate) fn weigh_change(key: &[u8]) -> usize {
    700 + 8 * key.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_dropped_gives_its_memory_back() {
        let pair = KeyValue { value: "value".into(), ..KeyValue::default() };
        let memory = RequestMemory::new(3 * weigh(&pair));
        let mut pairs = vec![pair.clone(); 3];
        pairs.iter().for_each(|pair| memory.take(weigh(pair)).expect("there is memory left"));
        assert_eq!(memory.take(1), Err(KeyspaceError::TooMuchAtOnce));
        memory.truncate(&mut pairs, 1);
        assert_eq!((pairs.len(), memory.taken()), (1, weigh(&pair)));
    }
}
