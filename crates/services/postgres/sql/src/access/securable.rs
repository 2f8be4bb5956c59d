//! Securable: an object of a catalog that has an owner and privileges, whatever its kind.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Access, ObjectKind};
use crate::catalog::Descriptors;
use crate::catalog::{Catalog, Relation, RelationKind, Routine};

#[derive(Clone, Copy)]
pub(crate) struct Securable<'a> {
    pub(crate) oid: u32,
    pub(crate) kind: ObjectKind,
    /// What messages call its kind.
    pub(crate) noun: &'static str,
    pub(crate) name: &'a str,
    /// `None` for a schema, database or publication.
    pub(crate) schema: Option<u32>,
    pub(crate) access: &'a Access,
}

impl Relation {
    pub(crate) fn securable(&self) -> Securable<'_> {
        let (kind, noun) = match self.kind {
            RelationKind::Table => (ObjectKind::Table, "table"),
            RelationKind::View => (ObjectKind::Table, "view"),
            RelationKind::MaterializedView => (ObjectKind::Table, "materialized view"),
            RelationKind::Sequence => (ObjectKind::Sequence, "sequence"),
            RelationKind::Composite => (ObjectKind::Type, "type"),
        };
        let Self { oid, schema, ref name, ref access, .. } = *self;
        Securable { oid, kind, noun, name, schema: Some(schema), access }
    }
}

impl Routine {
    pub(crate) fn securable(&self) -> Securable<'_> {
        let noun = if self.is_procedure { "procedure" } else { "function" };
        let Self { oid, schema, ref name, ref access, .. } = *self;
        Securable { oid, kind: ObjectKind::Function, noun, name, schema: Some(schema), access }
    }
}

impl Catalog {
    pub(crate) fn securable(&self, oid: u32) -> Option<Securable<'_>> {
        let other = |kind, noun, name, schema, access| {
            Some(Securable { oid, kind, noun, name, schema, access })
        };
        let of_type =
            |name, schema, access| other(ObjectKind::Type, "type", name, Some(schema), access);
        if let Some(relation) = self.relation(oid) {
            Some(relation.securable())
        } else if let Some(schema) = self.schemas.get(&oid) {
            other(ObjectKind::Schema, "schema", schema.name.as_str(), None, &schema.access)
        } else if let Some(entry) = self.enums.get(&oid) {
            of_type(entry.name.as_str(), entry.schema, &entry.access)
        } else if let Some(domain) = self.domains.get(&oid) {
            of_type(domain.name.as_str(), domain.schema, &domain.access)
        } else if let Some(one) = self.collations.get(&oid) {
            other(ObjectKind::Type, "collation", one.name.as_str(), Some(one.schema), &one.access)
        } else if let Some(one) = self.search_configurations.get(&oid) {
            let noun = "text search configuration";
            other(ObjectKind::Type, noun, one.name.as_str(), Some(one.schema), &one.access)
        } else if let Some(one) = self.publications.get(&oid) {
            other(ObjectKind::Type, "publication", one.name.as_str(), None, &one.access)
        } else {
            self.routines.get(&oid).map(|routine| routine.securable())
        }
    }

    pub(crate) fn securable_oids(&self) -> impl Iterator<Item = u32> {
        let types = self.collations.keys().chain(self.enums.keys()).chain(self.domains.keys());
        let types = self.search_configurations.keys().chain(self.publications.keys()).chain(types);
        let others = self.relations.keys().chain(self.routines.keys());
        self.schemas.keys().chain(types).chain(others).copied()
    }

    pub(crate) fn securables(&self) -> impl Iterator<Item = Securable<'_>> {
        self.securable_oids().filter_map(|oid| self.securable(oid))
    }

    /// All owners, grantors and grantees.
    pub(crate) fn named_roles(&self) -> BTreeSet<&str> {
        let named = self.securables().flat_map(|object| object.access.roles());
        let creators = self.default_privileges.values().map(|defaults| defaults.role.as_str());
        named.chain(creators).filter(|name| *name != super::PUBLIC_ROLE).collect()
    }

    /// Those that are new or have another descriptor.
    pub(crate) fn changed_securables(&self, before: &Self) -> Vec<u32> {
        fn changed<T>(before: &Descriptors<T>, after: &Descriptors<T>) -> Vec<u32> {
            let all = crate::catalog::differences(before, after).into_iter();
            all.filter(|one| one.new.is_some()).map(|one| one.oid).collect()
        }
        let schemas = crate::catalog::differences(&before.schemas, &self.schemas).into_iter();
        [
            schemas
                .filter(|one| one.new.is_some() && one.new != one.old)
                .map(|one| one.oid)
                .collect(),
            changed(&before.collations, &self.collations),
            changed(&before.search_configurations, &self.search_configurations),
            changed(&before.publications, &self.publications),
            changed(&before.enums, &self.enums),
            changed(&before.domains, &self.domains),
            changed(&before.relations, &self.relations),
            changed(&before.routines, &self.routines),
        ]
        .concat()
    }

    /// Leaves the descriptor alone if nothing changes.
    pub(crate) fn change_access(&mut self, oid: u32, change: impl FnOnce(&mut Access)) {
        let Some(object) = self.securable(oid) else { return };
        let mut access = object.access.clone();
        change(&mut access);
        if access == *object.access {
            return;
        }
        if self.relations.contains_key(&oid) {
            self.relations.change(oid, |relation| relation.access = access);
        } else if let Some(schema) = self.schemas.get_mut(&oid) {
            Arc::make_mut(schema).access = access;
        } else if let Some(entry) = self.enums.get_mut(&oid) {
            Arc::make_mut(entry).access = access;
        } else if let Some(domain) = self.domains.get_mut(&oid) {
            Arc::make_mut(domain).access = access;
        } else if let Some(collation) = self.collations.get_mut(&oid) {
            Arc::make_mut(collation).access = access;
        } else if let Some(configuration) = self.search_configurations.get_mut(&oid) {
            Arc::make_mut(configuration).access = access;
        } else if let Some(publication) = self.publications.get_mut(&oid) {
            Arc::make_mut(publication).access = access;
        } else if let Some(routine) = self.routines.get_mut(&oid) {
            Arc::make_mut(routine).access = access;
        }
    }

    /// The relation with this number, or the one that has such an index.
    pub(crate) fn relation_or_indexed(&self, oid: u32) -> Option<&Arc<Relation>> {
        self.relation(oid).or_else(|| Some(self.index(oid)?.0))
    }

    /// What has the privileges of a type: its element, and for a row type the relation.
    pub(crate) fn securable_of_type(&self, oid: u32) -> Option<Securable<'_>> {
        use sql_types::value::data_type::{element_of, relation_of_rows};
        let element = element_of(oid).unwrap_or(oid);
        let found = self.securable(relation_of_rows(element).unwrap_or(element));
        found.filter(|found| found.kind != ObjectKind::Schema)
    }
}
