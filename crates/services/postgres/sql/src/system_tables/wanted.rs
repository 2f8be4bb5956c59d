//! Wanted: the objects whose rows a query asks for.
//!
//! Invariant: further rows do no harm. The query's condition decides.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_types::value::data_type::relation_of_rows;
use sql_types::value::datum::Datum;

use super::number;
use crate::catalog::Link;
use crate::catalog::stored_text::may_hold_name;
use crate::catalog::{Catalog, Relation};

/// With the default, all rows are wanted.
#[derive(Default)]
pub(crate) struct Wanted {
    column: &'static str,
    /// Sorted.
    values: Vec<Datum>,
}

impl Wanted {
    /// The rows that have one of these values in a column.
    pub(crate) fn of(column: &'static str, mut values: Vec<Datum>) -> Self {
        values.retain(|value| !value.is_null());
        if !values.iter().all(|value| matches!(value, Datum::Int(_) | Datum::Text(_))) {
            return Self::default();
        }
        values.sort_unstable();
        Self { column, values }
    }

    pub(super) fn is_all(&self) -> bool {
        self.column.is_empty()
    }

    /// Whether rows with this number in a column may be wanted.
    pub(super) fn has(&self, column: &str, oid: u32) -> bool {
        self.column != column || self.values.binary_search(&number(oid)).is_ok()
    }

    /// For pg_namespace, pg_class, pg_type and pg_proc.
    pub(super) fn has_object(&self, oid: u32, name: &str) -> bool {
        let is_named = || self.values.binary_search_by(|one| one.as_text().cmp(name)).is_ok();
        self.has("oid", oid) && (!self.is_by_name() || is_named())
    }

    /// For pg_type. The name of an array is that of its element behind `_`.
    pub(super) fn has_type_or_array(&self, oid: u32, name: &str) -> bool {
        let is_array = |one: &Datum| one.as_text().strip_prefix('_') == Some(name);
        match self.is_by_name() {
            true => self.has_object(oid, name) || self.values.iter().any(is_array),
            false => self.has("oid", oid) || self.has("oid", oid + 1),
        }
    }

    /// The relations that may have wanted rows for themselves, their indexes or their types, in the
    /// order of their numbers.
    pub(super) fn relations<'a>(&self, catalog: &'a Catalog) -> Vec<&'a Arc<Relation>> {
        // Indexes and sequences have the row type 0.
        if self.is_all() || (self.column == "reltype" && self.has("reltype", 0)) {
            return catalog.relations.values().collect();
        }
        if self.column == "relnamespace" {
            let schemas = self.values.iter().filter_map(|oid| u32::try_from(oid.as_int()?).ok());
            return catalog.relations.with_any(schemas.map(Link::InSchema));
        }
        let mut found = Vec::new();
        for value in &self.values {
            if self.is_by_name() {
                let name = value.as_text();
                for schema in catalog.schemas.keys().copied() {
                    found.extend(catalog.relation_in(schema, name));
                    found.extend(catalog.index_in(schema, name).map(|(table, _)| table));
                    let element = name.strip_prefix('_');
                    found.extend(element.and_then(|name| catalog.relation_in(schema, name)));
                }
            } else if let Some(oid) = value.as_int().and_then(|oid| u32::try_from(oid).ok()) {
                // The type of an array follows that of its rows, whose number is even.
                let oid = relation_of_rows(oid & !1).unwrap_or(oid);
                found.extend(catalog.relation_or_indexed(oid));
            }
        }
        let by_number = found.into_iter().map(|relation| (relation.oid, relation));
        by_number.collect::<BTreeMap<_, _>>().into_values().collect()
    }

    /// Tells cheaply whether stored SQL may name a wanted object.
    pub(super) fn may_be_named(&self, catalog: &Catalog) -> impl Fn(&str) -> bool + use<> {
        let numbers = self.values.iter().filter_map(|oid| u32::try_from(oid.as_int()?).ok());
        // A number does not tell what kind of object it stands for.
        let names = numbers.flat_map(|oid| {
            let own = catalog.securable(oid).map(|found| found.name);
            let of_index = catalog.relation_name(oid).map(|(_, name)| name);
            let of_type = catalog.securable_of_type(oid).map(|found| found.name);
            // The number of a key follows that of its index.
            let of_key = oid.checked_sub(1).and_then(|index| catalog.relation_or_indexed(index));
            let all = [own, of_index, of_type, of_key.map(|table| table.name.as_str())];
            all.into_iter().flatten().map(str::to_owned)
        });
        let (is_all, names) = (self.is_all(), names.collect::<Vec<_>>());
        move |text| is_all || names.iter().any(|name| may_hold_name(text, name))
    }

    fn is_by_name(&self) -> bool {
        matches!(self.column, "nspname" | "relname" | "typname" | "proname")
    }
}
