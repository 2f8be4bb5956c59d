//! Keeps stored values readable, whichever statement changes their types.
//!
//! Invariant: a stored composite value has exactly the current fields of its type, so that equal
//! values have equal keys. When a type gains or loses a field, the tables with it are rewritten.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::geometry::is_geometric;
use sql_types::limits::STORED_DEPTH;
use sql_types::value::composite::relation_within;
use sql_types::value::data_type::{element_of, relation_of_rows};
use sql_types::value::range::{bound_type, range_of};

use crate::catalog::Link;
use crate::catalog::extensions::of_type;
use crate::catalog::{Catalog, Relation};
use crate::context::Context;
use crate::ddl::alter_table::partition_rules::is_in_key;
use crate::ddl::rebuild::{self, Work};
use crate::ddl::{has_level_6, require_level_6};
use crate::functions::reshape::reshaped;
use crate::outcome::{Result, refuse};

/// Must follow each change of the catalog.
pub(crate) fn follow_type_changes(context: &mut Context, before: &Catalog) -> Result<()> {
    let after = context.known_catalog.clone();
    if !has_level_6(context)? && has_new_type(&after) {
        return require_level_6(context, "a geometric, vector or ltree type");
    }
    for table in after.relations.with(Link::HasRowType).filter(|table| table.has_rows()) {
        let mut work = Work { rewrite: true, ..Work::default() };
        for (place, column) in table.live_columns() {
            if relation_within(column.data_type.oid).is_some()
                && is_outdated(before, &after, table, place)?
            {
                context.transaction.deferred.refuse_if_pending(table, place)?;
                work.values.push((place, reshaped(context, before, place, column.data_type)?));
            }
        }
        if !work.values.is_empty() && table.partitioning.is_none() {
            context.change_catalog(|context, catalog| {
                let mut moved = Relation::clone(table);
                rebuild::new_storages(context, catalog, &mut moved)?;
                catalog.put_relation(moved);
                Ok(())
            })?;
            rebuild::finish(context, table, &work)?;
        }
    }
    Ok(())
}

/// The columns of tables whose values hold, at any depth, the rows of such a relation.
pub(in crate::ddl) fn stored_columns(
    catalog: &Catalog,
    is_meant: impl Fn(&Relation) -> bool,
) -> impl Iterator<Item = (&Relation, usize)> {
    let tables = catalog.relations.with(Link::HasRowType).filter(|table| table.has_rows());
    let all =
        tables.flat_map(|table| table.live_columns().map(move |(place, _)| (&**table, place)));
    all.filter(move |(table, place)| {
        let kind = table.columns[*place].data_type.oid;
        relation_within(kind).is_some() && composites(catalog, kind).any(|one| is_meant(one))
    })
}

fn has_new_type(catalog: &Catalog) -> bool {
    let columns = catalog.relations.values().flat_map(|relation| &relation.columns);
    let of_routines = catalog.routines.values().flat_map(|routine| {
        routine.parameters.iter().map(|parameter| parameter.data_type).chain([routine.result])
    });
    let bases = catalog.domains.values().map(|domain| domain.base);
    let all = columns.map(|column| column.data_type).chain(of_routines).chain(bases);
    all.map(|kind| element_of(kind.oid).unwrap_or(kind.oid))
        .any(|kind| is_geometric(kind) || matches!(of_type(kind), Some("vector" | "ltree")))
}

/// A type, then the types directly within it, and so on. Endless if a type contains itself.
fn levels(catalog: &Catalog, kind: u32) -> impl Iterator<Item = BTreeSet<u32>> {
    let within = move |&kind: &u32| {
        let relation = relation_of_rows(kind).and_then(|oid| catalog.relation(oid));
        let fields = relation.into_iter().flat_map(|relation| relation.live_columns());
        let part = element_of(kind).or(range_of(kind)).or(bound_type(kind));
        fields.map(|(_, field)| field.data_type.oid).chain(part)
    };
    std::iter::successors(Some(BTreeSet::from([kind])), move |level| {
        Some(level.iter().flat_map(within).collect::<BTreeSet<_>>()).filter(|it| !it.is_empty())
    })
}

fn composites(catalog: &Catalog, kind: u32) -> impl Iterator<Item = &Arc<Relation>> {
    let kinds = levels(catalog, kind).take(STORED_DEPTH + 1).flatten();
    kinds.filter_map(|kind| catalog.relation(relation_of_rows(kind)?))
}

/// Whether the values of a column have to be rewritten. Rejects changes that they cannot follow.
fn is_outdated(before: &Catalog, after: &Catalog, table: &Relation, place: usize) -> Result<bool> {
    let column = &table.columns[place];
    let (kind, shown) = (column.data_type.oid, format!("{}.{}", table.name, column.name));
    let earlier = before.relation(table.oid).and_then(|table| table.columns.get(place));
    let is_new = earlier.is_none_or(|earlier| earlier.data_type.oid != kind);
    let mut is_reshaped = false;
    for new in composites(after, kind).filter(|_| !is_new) {
        let Some(old) = before.relation(new.oid) else { continue };
        let is_retyped = old.columns.iter().zip(&new.columns).any(|(old, new)| {
            !new.dropped && (old.data_type, old.domain) != (new.data_type, new.domain)
        });
        let [old_places, new_places] = [old, new].map(|it| it.live_columns().map(|(at, _)| at));
        is_reshaped |= old_places.ne(new_places);
        if is_retyped || (is_reshaped && is_in_key(table, &column.name)) {
            let (what, part) =
                if new.has_rows() { ("table", "its row type") } else { ("type", "it") };
            let message = format!(
                "cannot alter {what} \"{}\" because column \"{shown}\" uses {part}",
                new.name
            );
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
    }
    if (is_new || is_reshaped) && levels(after, kind).nth(STORED_DEPTH + 1).is_some() {
        let message = format!("the type of column \"{shown}\" is nested too deeply");
        let detail = format!(
            "Up to {STORED_DEPTH} types can lie within each other, and none within itself."
        );
        return Err(Error::new(state::PROGRAM_LIMIT, message).detail(detail).into());
    }
    Ok(is_reshaped)
}
