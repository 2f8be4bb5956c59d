//! Relation names: finds relations and indexes without passing all descriptors.
//!
//! Invariant: a name or an index leads to the relation that was last added with it.

use std::collections::BTreeMap;

use super::Relation;

/// All maps give the number of a relation. For an index, that is its table.
#[derive(Clone, Debug, Default)]
pub(super) struct RelationNames {
    /// By schema and name.
    pub(super) relations: BTreeMap<(u32, String), u32>,
    pub(super) indexes: BTreeMap<(u32, String), u32>,
    pub(super) index_numbers: BTreeMap<u32, u32>,
}

impl RelationNames {
    /// Whether two versions of a relation have the same entries.
    pub(super) fn are_same(before: &Relation, after: &Relation) -> bool {
        let mut pairs = before.indexes.iter().zip(&after.indexes);
        (before.schema, &before.name) == (after.schema, &after.name)
            && before.indexes.len() == after.indexes.len()
            && pairs.all(|(old, new)| old.oid == new.oid && old.name == new.name)
    }

    pub(super) fn add(&mut self, relation: &Relation) {
        self.relations.insert((relation.schema, relation.name.clone()), relation.oid);
        for index in &relation.indexes {
            self.indexes.insert((relation.schema, index.name.clone()), relation.oid);
            self.index_numbers.insert(index.oid, relation.oid);
        }
    }

    /// Keeps the entries that another relation has taken over.
    pub(super) fn remove(&mut self, relation: &Relation) {
        fn remove_own<K: Ord>(map: &mut BTreeMap<K, u32>, key: &K, owner: u32) {
            if map.get(key) == Some(&owner) {
                map.remove(key);
            }
        }
        remove_own(&mut self.relations, &(relation.schema, relation.name.clone()), relation.oid);
        for index in &relation.indexes {
            remove_own(&mut self.indexes, &(relation.schema, index.name.clone()), relation.oid);
            remove_own(&mut self.index_numbers, &index.oid, relation.oid);
        }
    }
}
