//! The users of a type: they keep it from being dropped, or go with it.

use std::sync::Arc;

use sql_types::error::Error;
use sql_types::value::data_type::oid;
use sql_types::value::data_type::{DataType, element_of, relation_of_rows, row_type};
use sql_types::value::range::{bound_type, multirange_of, range_of};

use crate::bind::definitions::Object;
use crate::catalog::Link;
use crate::catalog::{Catalog, Relation, RelationKind, Routine, extensions};
use crate::context::Context;
use crate::ddl::alter_table::drop_column;
use crate::ddl::constraints::Table;
use crate::ddl::rebuild::Work;
use crate::ddl::{dependents, drops};
use crate::outcome::Result;

/// Refuses to drop `what`, which brings these types, or drops their users.
pub(in crate::ddl) fn drop_users(
    context: &mut Context,
    catalog: &mut Catalog,
    types: &[u32],
    what: &str,
    cascade: bool,
) -> Result<()> {
    let mut users = Users::default();
    users.collect(context, catalog, types, &|_| false)?;
    users.drop(context, catalog, what, cascade)
}

/// The same for the type of a relation's rows. The relations in `dropped` go anyway.
pub(in crate::ddl) fn drop_users_of_rows(
    context: &mut Context,
    catalog: &mut Catalog,
    relation: &Relation,
    dropped: &[Arc<Relation>],
    what: &str,
    cascade: bool,
) -> Result<()> {
    // The caller finds the views that read a table.
    let is_exempt = |user: &Relation| {
        (user.is_view() && relation.kind != RelationKind::Composite)
            || dropped.iter().any(|other| other.oid == user.oid)
    };
    let mut users = Users::default();
    users.collect(context, catalog, &[row_type(relation.oid)], &is_exempt)?;
    users.drop(context, catalog, what, cascade)
}

/// The same for a collation.
pub(in crate::ddl) fn drop_users_of_collation(
    context: &mut Context,
    catalog: &mut Catalog,
    collation: u32,
    what: &str,
    cascade: bool,
) -> Result<()> {
    let mut users = Users::default();
    for domain in catalog.domains.values() {
        if domain.base.collation_oid() == collation && !users.types.contains(&domain.oid) {
            users.types.push(domain.oid);
            users.shown.push((format!("type {}", domain.name), what.to_owned()));
            users.collect(context, catalog, &[domain.oid], &|_| false)?;
        }
    }
    for relation in catalog.relations.values() {
        for (_, column) in relation.live_columns() {
            let is_known = column.domain.is_some_and(|oid| users.types.contains(&oid));
            if column.data_type.collation_oid() == collation && !is_known {
                users.add_column(relation, &column.name, what.to_owned());
            }
        }
    }
    let found = dependents::of_collation(context, catalog, collation)?.into_iter();
    users.expressions.extend(found.map(|one| (one, what.to_owned())));
    users.drop(context, catalog, what, cascade)
}

/// Drops the columns and types in other schemas that use the types of one that is dropped.
pub(in crate::ddl) fn drop_users_of_schema(
    context: &mut Context,
    catalog: &mut Catalog,
    schema: u32,
) -> Result<()> {
    let enums = catalog.enums.values().map(|one| (one.schema, one.oid));
    let domains = catalog.domains.values().map(|one| (one.schema, one.oid));
    let brought = catalog
        .extensions
        .values()
        .flat_map(|one| extensions::types_of(&one.name).map(|kind| (one.schema, kind)));
    let inside = enums.chain(domains).chain(brought).filter(|(own, _)| *own == schema);
    // A range and its multirange can lie in different schemas.
    let both = inside.flat_map(|(_, kind)| [Some(kind), range_of(kind), multirange_of(kind)]);
    let types: Vec<u32> = both.flatten().collect();
    let mut users = Users::default();
    users.collect(context, catalog, &types, &|user| user.schema == schema)?;
    users.routines.retain(|(routine, _)| routine.schema != schema);
    users.expressions.clear();
    users.types.extend(types);
    users.drop(context, catalog, "", true)
}

#[derive(Default)]
struct Users {
    /// Domains and ranges.
    types: Vec<u32>,
    /// Each with its relation.
    columns: Vec<(u32, String)>,
    /// These types and columns as messages name them, each with what it depends on.
    shown: Vec<(String, String)>,
    routines: Vec<(Routine, String)>,
    expressions: Vec<(dependents::Dependent, String)>,
}

impl Users {
    fn collect(
        &mut self,
        context: &mut Context,
        catalog: &Catalog,
        types: &[u32],
        is_exempt: &dyn Fn(&Relation) -> bool,
    ) -> Result<()> {
        let path = &context.settings.search_path.clone();
        let named = |kind| format!("type {}", catalog.shown_type(DataType::plain(kind), path));
        for &kind in types {
            let is_it = |used: u32| used == kind || element_of(used) == Some(kind);
            for other in catalog.domains.values() {
                let part = range_of(other.oid).or(bound_type(other.oid));
                let used = part.or(other.parent).unwrap_or(other.base.oid);
                if is_it(used) && !types.contains(&other.oid) {
                    self.types.push(other.oid);
                    self.shown.push((named(other.oid), named(used)));
                    self.collect(context, catalog, &[other.oid], is_exempt)?;
                }
            }
            // Only the types of users have links.
            let relations = match kind >= oid::FIRST_USER {
                true => catalog.relations.with_any([Link::HasType(kind)]),
                false => catalog.relations.values().collect(),
            };
            for relation in relations {
                for (_, column) in relation.live_columns() {
                    let used = column.domain.unwrap_or(column.data_type.oid);
                    if is_it(used) && !is_exempt(relation) {
                        self.add_column(relation, &column.name, named(used));
                    }
                }
            }
            // Functions over the rows of a relation go when the relation does.
            if relation_of_rows(kind).is_none() {
                let routines = catalog.routines_with(kind);
                self.routines.extend(routines.map(|routine| (routine.clone(), named(kind))));
            }
            if has_own_name(catalog, kind) {
                let found = dependents::of(context, catalog, Object::Type(kind))?.into_iter();
                self.expressions.extend(found.map(|one| (one, named(kind))));
            }
        }
        Ok(())
    }

    fn add_column(&mut self, relation: &Relation, column: &str, on: String) {
        let name = &relation.name;
        let shown = match relation.kind {
            RelationKind::View => format!("view {name}"),
            RelationKind::MaterializedView => format!("materialized view {name}"),
            RelationKind::Composite => format!("column {column} of composite type {name}"),
            _ => format!("column {column} of table {name}"),
        };
        self.columns.push((relation.oid, column.to_owned()));
        if relation.partition.is_none() {
            self.shown.push((shown, on));
        }
    }

    fn drop(
        mut self,
        context: &mut Context,
        catalog: &mut Catalog,
        what: &str,
        cascade: bool,
    ) -> Result<()> {
        for (routine, on) in &self.routines {
            let shown = catalog.shown_routine(routine, &context.settings.search_path);
            self.shown.push((format!("function {shown}"), on.clone()));
        }
        for (expression, on) in &self.expressions {
            // The default of a column is a part of the column.
            if !self.shown.iter().any(|(known, _)| expression.shown.ends_with(known)) {
                self.shown.push(expression.line(on));
            }
        }
        drops::settle_dependents(context, what, &self.shown, cascade)?;
        for (relation, column) in self.columns.iter().rev() {
            remove_column(context, catalog, *relation, column)?;
        }
        for (expression, _) in self.expressions.into_iter().rev() {
            dependents::drop_all(context, catalog, &[expression])?;
        }
        for (routine, _) in &self.routines {
            drops::drop_routine(context, catalog, routine, true)?;
        }
        catalog.domains.retain(|oid, _| !self.types.contains(oid));
        Ok(())
    }
}

fn remove_column(context: &mut Context, catalog: &mut Catalog, oid: u32, name: &str) -> Result<()> {
    let relation = catalog.relation(oid).filter(|relation| relation.column_named(name).is_some());
    let Some(relation) = relation.cloned() else { return Ok(()) };
    if relation.is_view() {
        return drops::drop_relations(context, catalog, &[relation], true);
    }
    // The parent of a partition loses the column too.
    let alone = Relation { partition: None, ..Relation::clone(&relation) };
    let mut table = Table { relation: alone, work: Work::default() };
    drop_column(context, catalog, &mut table, name, false, true)?;
    if table.work.rewrite {
        return Err(Error::unsupported("DROP … CASCADE of the type of a primary key").into());
    }
    catalog.put_relation(Relation { partition: relation.partition.clone(), ..table.relation });
    Ok(())
}

/// The rows of a table or view have the name of their relation.
fn has_own_name(catalog: &Catalog, kind: u32) -> bool {
    match relation_of_rows(kind) {
        Some(oid) => catalog.relation(oid).is_some_and(|one| one.kind == RelationKind::Composite),
        None => element_of(kind).is_none(),
    }
}
