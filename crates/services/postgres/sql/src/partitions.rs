//! Partitions: their bounds in a form that compares, and the tree that they form.
//!
//! Not here: their descriptors (`catalog::partition`), and how they are defined
//! (`ddl::partitions`), chosen (`planner::router`) and written (`write::partitions`).

pub(crate) mod hash;
mod layout;
mod set;

use std::sync::Arc;

use sql_types::value::datum::Datum;
use sql_types::value::key_encoding::KeyFormat;

pub(crate) use self::hash::{can_hash, of_bytes as hash_of_bytes};
pub(crate) use self::layout::Layout;
pub(crate) use self::set::{Part, PartitionSet, has_before_triggers};

use crate::catalog::{Bound, Catalog, Constraint, Edge, Relation};

/// A bound with values that can be compared. Its order is that of the partitions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Limits {
    List(Vec<Vec<u8>>),
    Range { from: Vec<Limit>, to: Vec<Limit> },
    Hash { modulus: u64, remainder: u64 },
    Default,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Limit {
    Least,
    Value(Vec<u8>),
    Greatest,
}

pub(crate) fn comparable(value: &Datum) -> Vec<u8> {
    let mut key = Vec::new();
    // Another format would look for stored rows in other partitions.
    KeyFormat::Original.encode(value, false, false, &mut key);
    key
}

impl Limits {
    fn of(bound: &Bound) -> Self {
        let edge = |edge: &Edge| match edge {
            Edge::Least => Limit::Least,
            Edge::Value(value) => Limit::Value(comparable(&value.value())),
            Edge::Greatest => Limit::Greatest,
        };
        match bound {
            Bound::Default => Self::Default,
            Bound::List(values) => {
                let mut keys: Vec<Vec<u8>> =
                    values.iter().map(|value| comparable(&value.value())).collect();
                keys.sort();
                Self::List(keys)
            }
            Bound::Range { from, to } => Self::Range {
                from: from.iter().map(edge).collect(),
                to: to.iter().map(edge).collect(),
            },
            Bound::Hash { modulus, remainder } => {
                Self::Hash { modulus: *modulus, remainder: *remainder }
            }
        }
    }
}

/// Whether two bounds have a row in common.
pub(crate) fn overlap(one: &Bound, other: &Bound) -> bool {
    match (Limits::of(one), Limits::of(other)) {
        (Limits::List(one), Limits::List(other)) => one.iter().any(|value| other.contains(value)),
        (Limits::Range { from, to }, Limits::Range { from: start, to: end }) => {
            from < end && start < to
        }
        (
            Limits::Hash { modulus, remainder },
            Limits::Hash { modulus: second, remainder: other },
        ) => {
            let (least, most) = (modulus.min(second), modulus.max(second));
            most % least != 0 || remainder % least == other % least
        }
        (Limits::Default, Limits::Default) => true,
        _ => false,
    }
}

/// Whether a range has no rows.
pub(crate) fn is_empty(bound: &Bound) -> bool {
    matches!(Limits::of(bound), Limits::Range { from, to } if from >= to)
}

/// Whether an index has the entries of all rows. One that is being built lacks some, and one made
/// with ON ONLY lacks the parts of the partitions at first.
pub(crate) fn is_complete(catalog: &Catalog, table: &Relation, index: u32) -> bool {
    if table.partitioning.is_none() {
        return !table.indexes.iter().any(|own| own.oid == index && own.building);
    }
    catalog.partitions_of(table.oid).all(|partition| {
        let mut parts = partition.indexes.iter().filter(|part| part.parent == Some(index));
        parts.any(|part| is_complete(catalog, &partition, part.oid))
    })
}

/// All tables that hold rows of this one. One without partitions holds its own.
pub(crate) fn leaves(catalog: &Catalog, table: &Arc<Relation>) -> Vec<Arc<Relation>> {
    if table.partitioning.is_none() {
        return vec![table.clone()];
    }
    let set = PartitionSet::of(catalog, table.oid);
    set.parts.iter().flat_map(|part| leaves(catalog, &part.table)).collect()
}

/// A table and all its partitions, also those that are divided again.
pub(crate) fn tree(catalog: &Catalog, table: &Arc<Relation>) -> Vec<Arc<Relation>> {
    let below = catalog.partitions_of(table.oid).flat_map(|partition| tree(catalog, &partition));
    std::iter::once(table.clone()).chain(below).collect()
}

/// The foreign keys that refer to a table, or to one that it is a partition of.
pub(crate) fn referring(catalog: &Catalog, table: &Relation) -> Vec<(Arc<Relation>, Constraint)> {
    let mut found = catalog.referring(table.oid);
    for above in ancestors(catalog, table) {
        found.extend(catalog.referring(above.oid));
    }
    found
}

/// The tables that a partition belongs to, the nearest first.
pub(crate) fn ancestors(catalog: &Catalog, table: &Relation) -> Vec<Arc<Relation>> {
    let parent = |table: &Relation| {
        let partition = table.partition.as_ref()?;
        catalog.relation(partition.parent).cloned()
    };
    std::iter::successors(parent(table), |table| parent(table)).collect()
}
