//! Producer Table: the producers that each partition remembers, by id and by age.
//!
//! Admitting a producer takes O(log n), also when the oldest one has to give way.
//! Invariant: `by_age` has exactly one entry for each state.

use crate::producer_state::ProducerState;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// The ids of a partition and a producer.
type Key = (u64, i64);

#[derive(Debug, Default)]
pub(crate) struct ProducerTable {
    states: BTreeMap<Key, ProducerState>,
    /// For each partition: the times of its producers' last writes, with their ids.
    by_age: BTreeMap<u64, BTreeSet<(i64, i64)>>,
}

impl ProducerTable {
    pub(crate) fn get(&self, key: &Key) -> Option<&ProducerState> {
        self.states.get(key)
    }

    /// Ordered by partition and producer.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Key, &ProducerState)> {
        self.states.iter().map(|(key, state)| (*key, state))
    }

    pub(crate) fn count(&self, partition: u64) -> usize {
        self.by_age.get(&partition).map_or(0, BTreeSet::len)
    }

    /// The producers of a partition by their last write, then by id.
    pub(crate) fn oldest_first(&self, partition: u64) -> impl Iterator<Item = i64> {
        self.by_age.get(&partition).into_iter().flatten().map(|(_, id)| *id)
    }

    pub(crate) fn insert(&mut self, key: Key, new: ProducerState) {
        self.update(key, |state| *state = new);
    }

    /// Changes a state, which is created if there is none.
    pub(crate) fn update(
        &mut self,
        key: Key,
        change: impl FnOnce(&mut ProducerState),
    ) -> &ProducerState {
        let (old_ms, state) = match self.states.entry(key) {
            Entry::Occupied(known) => (Some(known.get().at_ms), known.into_mut()),
            Entry::Vacant(new) => (None, new.insert(ProducerState::default())),
        };
        change(state);
        if old_ms != Some(state.at_ms) {
            let ages = self.by_age.entry(key.0).or_default();
            ages.insert((state.at_ms, key.1));
            if let Some(old_ms) = old_ms {
                ages.remove(&(old_ms, key.1));
            }
        }
        state
    }

    pub(crate) fn remove(&mut self, key: &Key) {
        if let Some((state, ages)) = self.states.remove(key).zip(self.by_age.get_mut(&key.0)) {
            ages.remove(&(state.at_ms, key.1));
        }
    }

    pub(crate) fn remove_partition(&mut self, partition: u64) {
        for (_, id) in self.by_age.remove(&partition).unwrap_or_default() {
            self.states.remove(&(partition, id));
        }
    }

    /// Asks in the order of [`ProducerTable::iter`].
    pub(crate) fn retain(&mut self, mut is_kept: impl FnMut(&Key, &ProducerState) -> bool) {
        let removed = self.iter().filter(|(key, state)| !is_kept(key, state)).map(|(key, _)| key);
        for key in removed.collect::<Vec<_>>() {
            self.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_by_age_equals_a_sort_of_all_states() {
        let mut table = ProducerTable::default();
        for turn in 0..500_i64 {
            let key = (turn as u64 % 2, turn * 7 % 13);
            match turn % 41 {
                40 => table.remove_partition(key.0),
                30 => table.retain(|_, state| state.at_ms > 1),
                10 | 21 => table.remove(&key),
                _ => _ = table.update(key, |state| state.at_ms = turn * turn % 11),
            }
            let own = table.iter().filter(|(other, _)| other.0 == key.0);
            let sorted: BTreeSet<_> = own.map(|((_, id), state)| (state.at_ms, id)).collect();
            assert!(table.oldest_first(key.0).eq(sorted.iter().map(|(_, id)| *id)), "{turn}");
            assert_eq!(table.count(key.0), sorted.len());
        }
    }
}
