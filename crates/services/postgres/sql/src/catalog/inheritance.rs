//! Inheritance: the parents and children of tables. They form a graph without cycles.
//!
//! Not here: partitions, which have neither (`crate::partitions`).

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Link;
use super::{Catalog, Relation};

impl Catalog {
    pub(crate) fn parents_of(&self, table: &Relation) -> Vec<Arc<Relation>> {
        table.parents.iter().filter_map(|oid| self.relation(*oid).cloned()).collect()
    }

    /// All tables that inherit from this one, each once, breadth first.
    pub(crate) fn descendants(&self, table: &Relation) -> Vec<Arc<Relation>> {
        let (mut found, mut seen) = (Vec::<Arc<Relation>>::new(), BTreeSet::new());
        let (mut next, mut visited) = (Some((table.oid, table.has_children)), 0);
        while let Some((parent, has_children)) = next {
            if has_children {
                let children = self.relations.with(Link::ChildOf(parent));
                found.extend(children.filter(|child| seen.insert(child.oid)).cloned());
            }
            next = found.get(visited).map(|one| (one.oid, one.has_children));
            visited += 1;
        }
        found
    }

    /// How many parents of a table have this column.
    pub(crate) fn parents_with_column(&self, table: &Relation, name: &str) -> usize {
        self.parents_of(table).iter().filter(|one| one.column_named(name).is_some()).count()
    }

    /// How many parents of a table pass this check on to it.
    pub(crate) fn parents_with_check(&self, table: &Relation, name: &str) -> usize {
        let parents = self.parents_of(table);
        parents.iter().filter(|one| one.inheritable_checks().any(|it| it.name == name)).count()
    }

    /// Must follow when tables gain or lose a child. It always writes their descriptors, so that
    /// transactions fail which have read or written through them.
    pub(crate) fn renew_parents(&mut self, parents: &[u32]) {
        for oid in parents {
            let Some(parent) = self.relation(*oid) else { continue };
            let has_children = self.relations.with(Link::ChildOf(*oid)).next().is_some();
            self.put_relation(Relation { has_children, ..Relation::clone(parent) });
        }
    }
}
