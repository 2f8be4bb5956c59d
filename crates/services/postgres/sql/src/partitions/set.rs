//! Partition Set: the partitions of one table, in a form that finds any of them in logarithmic
//! time.
//!
//! The catalog keeps it until the table or one of its partitions changes, so a statement costs the
//! same however many partitions it leaves out.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Layout, Limits};
use crate::catalog::{Catalog, Relation};

#[derive(Debug, Default)]
pub(crate) struct PartitionSet {
    /// In the order of their bounds, in which queries return their rows. The default comes last.
    pub(crate) parts: Vec<Part>,
    /// The next three give a place among the parts. A storage may lie further below.
    by_number: BTreeMap<u32, usize>,
    by_storage: BTreeMap<u32, usize>,
    by_value: BTreeMap<Vec<u8>, usize>,
    /// A table below has a trigger that fires before each row is changed.
    pub(crate) has_before_triggers: bool,
}

#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) table: Arc<Relation>,
    pub(crate) bound: Limits,
    pub(crate) layout: Layout,
    /// Its own partitions, if it is divided again.
    pub(crate) below: Option<Arc<PartitionSet>>,
}

impl PartitionSet {
    /// Empty for a table that is not partitioned.
    pub(crate) fn of(catalog: &Catalog, table: u32) -> Arc<Self> {
        let known = catalog.relation(table).zip(catalog.relations.partition_memo(table));
        let Some((table, memo)) = known else { return Arc::default() };
        if !memo.is_set() {
            let part = |partition: Arc<Relation>| {
                let bound = Limits::of(&partition.partition.as_ref()?.bound);
                let below =
                    partition.partitioning.as_ref().map(|_| Self::of(catalog, partition.oid));
                Some(Part {
                    layout: Layout::new(table, &partition),
                    table: partition,
                    bound,
                    below,
                })
            };
            let mut parts: Vec<Part> = catalog.partitions_of(table.oid).filter_map(part).collect();
            parts.sort_by(|one, other| one.bound.cmp(&other.bound));
            memo.set(Some(Self::new(parts)));
        }
        memo.get().expect("it was set above")
    }

    /// A table and those that inherit from it. Any of them may have any row.
    pub(crate) fn of_family(catalog: &Catalog, parent: &Arc<Relation>) -> Self {
        let part = |table: Arc<Relation>| Part {
            layout: Layout::new(parent, &table),
            table,
            bound: Limits::Default,
            below: None,
        };
        let all = std::iter::once(parent.clone()).chain(catalog.descendants(parent));
        Self::new(all.map(part).collect())
    }

    fn new(parts: Vec<Part>) -> Self {
        let mut set = Self::default();
        for (place, Part { table, bound, below, .. }) in parts.iter().enumerate() {
            set.by_number.insert(table.oid, place);
            set.has_before_triggers |= has_before_triggers(table);
            if let Some(below) = below {
                set.by_storage.extend(below.by_storage.keys().map(|storage| (*storage, place)));
                set.has_before_triggers |= below.has_before_triggers;
            } else {
                set.by_storage.insert(table.storage, place);
            }
            if let Limits::List(values) = bound {
                set.by_value.extend(values.iter().map(|value| (value.clone(), place)));
            }
        }
        Self { parts, ..set }
    }

    pub(crate) fn place_of(&self, partition: u32) -> Option<usize> {
        self.by_number.get(&partition).copied()
    }

    pub(crate) fn place_of_storage(&self, storage: u32) -> Option<usize> {
        self.by_storage.get(&storage).copied()
    }

    /// The partition whose list has this [comparable](super::comparable) value.
    pub(crate) fn place_of_value(&self, value: &[u8]) -> Option<usize> {
        self.by_value.get(value).copied()
    }

    /// The parts with bounds, and the place of the default partition.
    pub(crate) fn without_default(&self) -> (&[Part], Option<usize>) {
        match self.parts.split_last() {
            Some((last, others)) if last.bound == Limits::Default => (others, Some(others.len())),
            _ => (&self.parts, None),
        }
    }
}

pub(crate) fn has_before_triggers(table: &Relation) -> bool {
    table.triggers.iter().any(|one| one.is_before && one.per_row && !one.disabled)
}
