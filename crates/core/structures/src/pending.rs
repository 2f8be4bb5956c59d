//! Pending: what was decided and is not applied yet. The next decisions read it as if it were.

use crate::command::Change;
use bytes::Bytes;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

/// The last changes of records, by the decisions that made them.
#[derive(Debug, Default)]
pub struct Pending {
    /// Each record's last change, with the number of its decision.
    records: BTreeMap<Bytes, (u64, Option<Bytes>)>,
    /// The names that each decision has changed, the oldest decision first.
    decisions: VecDeque<(u64, Vec<Bytes>)>,
}

impl Pending {
    /// The record's last change.
    #[must_use]
    pub fn get(&self, name: &[u8]) -> Option<&Option<Bytes>> {
        self.records.get(name).map(|(_, value)| value)
    }

    /// The changed records from one name up to another, which is not included.
    pub fn between<'a>(
        &'a self,
        from: &[u8],
        to: &[u8],
    ) -> impl DoubleEndedIterator<Item = Change> + use<'a> {
        let bounds = (Bound::Included(from), Bound::Excluded(to));
        let records = (from < to).then(|| self.records.range::<[u8], _>(bounds));
        records.into_iter().flatten().map(|(name, (_, value))| (name.clone(), value.clone()))
    }

    /// Adds what a decision has changed.
    pub fn add(&mut self, number: u64, changes: &[Change]) {
        let records = changes.iter().map(|(name, value)| (name.clone(), (number, value.clone())));
        if self.records.is_empty() {
            // Changes are sorted, so this builds the map without a search for each.
            self.records = records.collect();
        } else {
            self.records.extend(records);
        }
        self.decisions.push_back((number, changes.iter().map(|(name, _)| name.clone()).collect()));
    }

    /// Everything up to this decision is applied.
    pub fn applied(&mut self, number: u64) {
        if self.decisions.back().is_some_and(|(last, _)| *last <= number) {
            self.records.clear();
            self.decisions.clear();
        }
        while self.decisions.front().is_some_and(|(decision, _)| *decision <= number) {
            let Some((decision, names)) = self.decisions.pop_front() else { return };
            for name in names {
                if let Entry::Occupied(record) = self.records.entry(name)
                    && record.get().0 == decision
                {
                    record.remove();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_stays_until_the_last_decision_on_its_record_is_applied() {
        let mut pending = Pending::default();
        let (a, b) = (Bytes::from_static(b"a"), Bytes::from_static(b"b"));
        pending.add(1, &[(a.clone(), Some(b.clone())), (b.clone(), None)]);
        pending.add(2, &[(a.clone(), None)]);
        pending.applied(1);
        assert_eq!((pending.get(b"a"), pending.get(b"b")), (Some(&None), None));
        assert_eq!(pending.between(b"a", b"b").collect::<Vec<_>>(), [(a, None)]);
        pending.applied(2);
        assert!(pending.records.is_empty() && pending.decisions.is_empty());
    }
}
