//! DROP and TRUNCATE.

use std::sync::Arc;

use sql_rows::Span;
use sql_syntax::definition::{DropObjects, ObjectKind, Truncate};
use sql_syntax::tree::Name;
use sql_transactions::{Check, Direction};
use sql_types::error::{Error, state};
use sql_types::value::data_type::{relation_of_rows, row_type};

use super::inheritance::children;
use super::{changefeeds, collations};
use super::{dependents, find_in, rebuild, sequences, skipping};
use crate::bind::definitions::{Object, views_of, views_of_column};
use crate::catalog::Link;
use crate::catalog::temporary;
use crate::catalog::{
    Catalog, Constraint, ConstraintKind, Relation, RelationKind, Routine, storage_prefix,
};
use crate::context::{Context, TableLock, TableMode};
use crate::names;
use crate::outcome::{Fail, Result, refuse};
use crate::partitions;
use crate::write::{end_statement, fire_for_truncate};

pub(super) fn run(context: &mut Context, statement: &DropObjects) -> Result<()> {
    let DropObjects { kind, ref names, if_exists, cascade, .. } = *statement;
    let mut each = names.iter();
    match kind {
        ObjectKind::Domain => super::user_types::domains::drop(context, names, if_exists, cascade),
        ObjectKind::Extension => super::extensions::drop(context, names, if_exists, cascade),
        ObjectKind::Changefeed => {
            each.try_for_each(|name| changefeeds::drop_named(context, name, if_exists))
        }
        ObjectKind::Publication => {
            each.try_for_each(|name| super::publications::drop(context, name, if_exists))
        }
        ObjectKind::SearchConfiguration => {
            each.try_for_each(|name| super::search::drop(context, name, if_exists))
        }
        ObjectKind::Collation if !super::has_level_6(context)? => Ok(()),
        ObjectKind::Collation => {
            each.try_for_each(|name| collations::drop(context, name, if_exists, cascade))
        }
        _ => drop(context, kind, names, if_exists, cascade),
    }
}

/// DROP of a kind of object that cannot be created.
pub(super) fn drop_missing(
    context: &mut Context,
    kind: &str,
    name: &str,
    if_exists: bool,
) -> Result<()> {
    let message = format!("{kind} {name} does not exist");
    if if_exists {
        skipping(context, state::SUCCESS, message + ", skipping");
        return Ok(());
    }
    let is_code = matches!(kind, "aggregate" | "operator");
    refuse(if is_code { state::UNDEFINED_FUNCTION } else { state::UNDEFINED_OBJECT }, message)
}

/// Drops relations, schemas or types.
pub(super) fn drop(
    context: &mut Context,
    kind: ObjectKind,
    names: &[Name],
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    context.change_catalog(|context, catalog| {
        let mut dropped = Vec::new();
        for name in names {
            names::refuse_other_database(name, &context.database)?;
            let result = match kind {
                ObjectKind::Index => drop_index(context, catalog, name, cascade),
                ObjectKind::Schema => drop_schema(context, catalog, name, cascade),
                ObjectKind::Type => drop_type(context, catalog, name, cascade),
                _ => find_kind(context, catalog, name, kind).map(|relation| dropped.push(relation)),
            };
            match result {
                Err(Fail::Error(error)) if if_exists && is_missing(&error) => {
                    let message = error.message.replace("relation ", &format!("{} ", kind.noun()));
                    skipping(context, state::SUCCESS, message + ", skipping");
                }
                Err(Fail::Error(error)) if error.code == state::UNDEFINED_TABLE => {
                    let message = error.message.replace("relation ", &format!("{} ", kind.noun()));
                    return Err(error.reworded(message).into());
                }
                result => result?,
            }
        }
        drop_relations(context, catalog, &dropped, cascade)
    })
}

pub(super) fn is_missing(error: &Error) -> bool {
    [state::UNDEFINED_TABLE, state::UNDEFINED_OBJECT, state::INVALID_SCHEMA].contains(&error.code)
}

fn find_kind(
    context: &Context,
    catalog: &Catalog,
    name: &Name,
    kind: ObjectKind,
) -> Result<Arc<Relation>> {
    let relation = find_in(catalog, context, name)?;
    let fits = match kind {
        ObjectKind::View => relation.kind == RelationKind::View,
        ObjectKind::MaterializedView => relation.kind == RelationKind::MaterializedView,
        ObjectKind::Sequence => relation.kind == RelationKind::Sequence,
        _ => relation.kind == RelationKind::Table,
    };
    if !fits {
        let message = format!("\"{}\" is not a {}", relation.name, kind.noun());
        return refuse(state::WRONG_OBJECT_TYPE, message);
    }
    Ok(relation)
}

pub(super) fn still_needed(what: &str, detail: String) -> Fail {
    let message = format!("cannot drop {what} because other objects depend on it");
    Error::new(state::DEPENDENT_OBJECTS, message)
        .detail(detail)
        .hint("Use DROP ... CASCADE to drop the dependent objects too.")
        .into()
}

/// Refuses to drop what others need, or tells what is dropped with it. Each dependent stands with
/// what it depends on.
pub(super) fn settle_dependents(
    context: &mut Context,
    what: &str,
    dependents: &[(String, String)],
    cascade: bool,
) -> Result<()> {
    if dependents.is_empty() {
        return Ok(());
    }
    if !cascade {
        let lines = dependents.iter().map(|(object, on)| format!("{object} depends on {on}"));
        return Err(still_needed(what, lines.collect::<Vec<_>>().join("\n")));
    }
    let notice = match dependents {
        [(only, _)] => Error::new(state::SUCCESS, format!("drop cascades to {only}")),
        several => {
            let lines = several.iter().map(|(object, _)| format!("drop cascades to {object}"));
            let message = format!("drop cascades to {} other objects", several.len());
            Error::new(state::SUCCESS, message).detail(lines.collect::<Vec<_>>().join("\n"))
        }
    };
    context.notice("NOTICE", notice);
    Ok(())
}

/// Drops all that only the session has.
pub(crate) fn drop_temporary(context: &mut Context) -> Result<()> {
    if context.temporary_rows.is_empty() && !context.has_writes() {
        return Ok(());
    }
    let own = |catalog: &Catalog| {
        let all = catalog.relations.range(temporary::NUMBERS);
        all.map(|(_, relation)| relation.clone()).collect::<Vec<_>>()
    };
    if own(&*context.catalog()?).is_empty() {
        return Ok(());
    }
    context.change_catalog(|context, catalog| {
        let relations = own(catalog);
        drop_relations(context, catalog, &relations, true)
    })
}

/// Partitions go with their table. One that goes alone is missed by its table.
fn with_partitions(catalog: &mut Catalog, relations: &[Arc<Relation>]) -> Vec<Arc<Relation>> {
    let (mut all, mut at) = (relations.to_vec(), 0);
    while let Some(table) = all.get(at).cloned() {
        at += 1;
        let is_new = |one: &Arc<Relation>| !all.iter().any(|known| known.oid == one.oid);
        let partitions: Vec<_> = catalog.partitions_of(table.oid).filter(is_new).collect();
        all.extend(partitions);
    }
    for relation in relations {
        let parent = relation.partition.as_ref().map(|partition| partition.parent);
        if let Some(parent) = parent.and_then(|oid| catalog.relation(oid)) {
            let parent = (**parent).clone();
            catalog.put_relation(parent);
        }
    }
    all
}

pub(super) fn drop_relations(
    context: &mut Context,
    catalog: &mut Catalog,
    relations: &[Arc<Relation>],
    cascade: bool,
) -> Result<()> {
    let relations = &with_partitions(catalog, relations)[..];
    for relation in relations {
        let is_dropped = |oid| relations.iter().any(|other| other.oid == oid);
        let goes_alone = relation.partition.as_ref().is_some_and(|one| !is_dropped(one.parent));
        let mut referring = match goes_alone {
            true => partitions::referring(catalog, relation),
            false => catalog.referring(relation.oid),
        };
        referring.retain(|(table, _)| !relations.iter().any(|other| other.oid == table.oid));
        let what = shown(context, catalog, relation);
        super::user_types::drop_users_of_rows(
            context, catalog, relation, relations, &what, cascade,
        )?;
        let constraint = |(table, constraint): &(Arc<Relation>, Constraint)| {
            let name = format!("constraint {} on table {}", constraint.name, table.name);
            (name, what.clone())
        };
        let mut dependents: Vec<_> = referring.iter().map(constraint).collect();
        let feeds = relation.changefeeds.iter().filter(|feed| feed.root.is_none());
        dependents.extend(feeds.map(|feed| (format!("changefeed {}", feed.name), what.clone())));
        let path = context.settings.search_path.clone();
        let users: Vec<Arc<Routine>> =
            catalog.routines_with_rows_of(relation.oid).map(|one| Arc::new(one.clone())).collect();
        let rows = row_type(relation.oid);
        dependents.extend(users.iter().map(|routine| {
            let takes_rows = routine.result.oid == rows
                || routine.parameters.iter().any(|one| one.data_type.oid == rows);
            let brackets = if takes_rows { "" } else { "[]" };
            let kind = format!("type {}{brackets}", relation.name);
            (format!("function {}", catalog.shown_routine(routine, &path)), kind)
        }));
        let views = views_above(context, catalog, relation, relations)?;
        let view =
            |(view, on): &(Arc<Relation>, String)| (shown(context, catalog, view), on.clone());
        dependents.extend(views.iter().map(view));
        let children = children::dependents(catalog, relation, relations);
        let named = |table: &Relation| shown(context, catalog, table);
        dependents.extend(children.iter().map(|(child, parent)| (named(child), named(parent))));
        settle_dependents(context, &what, &dependents, cascade)?;
        remove_views(context, catalog, &views)?;
        let children: Vec<_> = children.into_iter().map(|(child, _)| child).collect();
        drop_relations(context, catalog, &children, true)?;
        for routine in users {
            drop_routine(context, catalog, &routine, true)?;
        }
        for (table, constraint) in referring {
            remove_constraint(catalog, table.oid, constraint.oid);
        }
        if relation.kind == RelationKind::Sequence {
            settle_users_of_sequence(context, catalog, relation, relations, cascade)?;
        }
        settle_users_of_owned_sequences(context, catalog, relation, None, relations, cascade)?;
        if relation.has_rows() {
            rebuild::abandon_all(context, relation)?;
        }
        drop_owned_sequences(catalog, relation.oid, None);
        catalog.remove_relation(relation.oid);
        catalog.renew_parents(&relation.parents);
        super::triggers::drop_referencing(catalog, relation.oid);
    }
    Ok(())
}

/// Refuses to drop a sequence that defaults use, or drops these too.
fn settle_users_of_sequence(
    context: &mut Context,
    catalog: &mut Catalog,
    sequence: &Relation,
    dropped: &[Arc<Relation>],
    cascade: bool,
) -> Result<()> {
    let users = dependents::of_sequence(context, catalog, sequence, dropped)?;
    let what = format!("sequence {}", sequence.name);
    let shown = users.iter().map(|user| user.line(&what));
    settle_dependents(context, &what, &shown.collect::<Vec<_>>(), cascade)?;
    dependents::drop_all(context, catalog, &users)
}

/// Refuses to drop a column that views use, or drops these too.
pub(super) fn settle_views_of_column(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &Relation,
    position: usize,
    cascade: bool,
) -> Result<()> {
    let what = format!("column {} of table {}", table.columns[position].name, table.name);
    let mut views: Vec<(Arc<Relation>, String)> = Vec::new();
    for view in views_of_column(context, catalog, table.oid, position)? {
        let above = views_above(context, catalog, &view, &[])?;
        let found = std::iter::once((view, what.clone())).chain(above);
        for (view, on) in found {
            if !views.iter().any(|(known, _)| known.oid == view.oid) {
                views.push((view, on));
            }
        }
    }
    let dependent =
        |(view, on): &(Arc<Relation>, String)| (shown(context, catalog, view), on.clone());
    let dependents: Vec<_> = views.iter().map(dependent).collect();
    settle_dependents(context, &what, &dependents, cascade)?;
    remove_views(context, catalog, &views)
}

fn remove_views(
    context: &mut Context,
    catalog: &mut Catalog,
    views: &[(Arc<Relation>, String)],
) -> Result<()> {
    for (view, _) in views {
        if view.has_rows() {
            rebuild::abandon_all(context, view)?;
        }
        catalog.remove_relation(view.oid);
    }
    Ok(())
}

/// The relation as messages name it.
fn shown(context: &Context, catalog: &Catalog, relation: &Relation) -> String {
    let kind = match relation.kind {
        RelationKind::View => "view",
        RelationKind::MaterializedView => "materialized view",
        RelationKind::Composite => "type",
        _ => "table",
    };
    let name = catalog.shown_relation(relation.oid, &context.settings.search_path);
    format!("{kind} {}", name.as_deref().unwrap_or(&relation.name))
}

/// All views that read a relation, also through other views, each with what it reads. Those that
/// are dropped anyway are left out.
fn views_above(
    context: &mut Context,
    catalog: &Catalog,
    relation: &Arc<Relation>,
    dropped: &[Arc<Relation>],
) -> Result<Vec<(Arc<Relation>, String)>> {
    let mut found = Vec::<(Arc<Relation>, String)>::new();
    let (mut next, mut waiting) = (Some(relation.clone()), Vec::new());
    while let Some(below) = next {
        let on = shown(context, catalog, &below);
        let views = views_of(context, catalog, &[below.oid])?;
        waiting.extend(views.into_iter().rev().map(|view| (view, on.clone())));
        let is_known = |view: &Arc<Relation>| {
            let mut known = found.iter().map(|(view, _)| view).chain(dropped);
            known.any(|known| known.oid == view.oid)
        };
        while waiting.last().is_some_and(|(view, _)| is_known(view)) {
            waiting.pop();
        }
        next = waiting.last().map(|(view, _)| view.clone());
        found.extend(waiting.pop());
    }
    Ok(found)
}

pub(super) fn drop_routine(
    context: &mut Context,
    catalog: &mut Catalog,
    routine: &Routine,
    cascade: bool,
) -> Result<()> {
    let path = context.settings.search_path.clone();
    let what = format!("function {}", catalog.shown_routine(routine, &path));
    let triggers = super::triggers::running(catalog, routine.oid);
    // A function does not keep itself.
    catalog.routines.remove(&routine.oid);
    let users = dependents::of(context, catalog, Object::Routine(routine.oid))?;
    let of_tables = triggers.iter().map(|(table, name)| {
        format!(
            "trigger {name} on table {}",
            catalog.shown_relation(table.oid, &path).unwrap_or_default()
        )
    });
    let aggregates = catalog.routines.values();
    let aggregates = aggregates.filter(|it| it.support_functions().any(|oid| oid == routine.oid));
    let aggregates: Vec<_> = aggregates.cloned().collect();
    let of_aggregates =
        aggregates.iter().map(|it| format!("function {}", catalog.shown_routine(it, &path)));
    let shown = of_tables.chain(of_aggregates).map(|user| (user, what.clone()));
    let shown: Vec<_> = shown.chain(users.iter().map(|user| user.line(&what))).collect();
    settle_dependents(context, &what, &shown, cascade)?;
    dependents::drop_all(context, catalog, &users)?;
    aggregates.iter().try_for_each(|it| drop_routine(context, catalog, it, true))?;
    for (table, _) in triggers {
        if let Some(table) = catalog.relation(table.oid) {
            let mut table = (**table).clone();
            table.triggers.retain(|trigger| trigger.function != routine.oid);
            catalog.put_relation(table);
        }
    }
    Ok(())
}

fn remove_constraint(catalog: &mut Catalog, table: u32, constraint: u32) {
    if let Some(table) = catalog.relation(table) {
        let mut table = (**table).clone();
        table.constraints.retain(|known| known.oid != constraint);
        catalog.put_relation(table);
    }
}

/// Sequences of a column, or of all columns of a table.
pub(super) fn drop_owned_sequences(catalog: &mut Catalog, table: u32, column: Option<usize>) {
    for sequence in owned_sequences(catalog, table, column) {
        catalog.remove_relation(sequence.oid);
    }
}

fn owned_sequences(catalog: &Catalog, table: u32, column: Option<usize>) -> Vec<Arc<Relation>> {
    let owned = catalog.sequences_of(table).filter(|relation| {
        let owner = relation.sequence.as_ref().and_then(|sequence| sequence.owner);
        owner.is_some_and(|(owner, of)| owner == table && column.is_none_or(|column| column == of))
    });
    owned.cloned().collect()
}

/// Refuses to drop a table or column whose sequence other tables take numbers of, or drops their
/// defaults too. Those of `dropped` do not count.
pub(super) fn settle_users_of_owned_sequences(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &Relation,
    column: Option<usize>,
    dropped: &[Arc<Relation>],
    cascade: bool,
) -> Result<()> {
    for sequence in owned_sequences(catalog, table.oid, column) {
        let mut own = partitions::tree(catalog, &Arc::new(table.clone()));
        own.extend_from_slice(dropped);
        own.extend(catalog.descendants(table));
        let users = dependents::of_sequence(context, catalog, &sequence, &own)?;
        let of_column = column.map(|place| format!("column {} of ", table.columns[place].name));
        let what = format!("{}table {}", of_column.unwrap_or_default(), table.name);
        let on = format!("sequence {}", sequence.name);
        let shown: Vec<_> = users.iter().map(|user| user.line(&on)).collect();
        settle_dependents(context, &what, &shown, cascade)?;
        dependents::drop_all(context, catalog, &users)?;
    }
    Ok(())
}

fn depends_on(constraint: &Constraint, indexes: &[u32]) -> bool {
    match &constraint.kind {
        ConstraintKind::ForeignKey(key) => indexes.contains(&key.index),
        ConstraintKind::Check(_) => false,
    }
}

/// Drops the foreign keys that need these indexes of a table, or refuses without CASCADE. The
/// catalog has the table as it was before the statement, perhaps with keys that are gone.
pub(super) fn settle_references(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Relation,
    indexes: &[u32],
    cascade: bool,
    what: &str,
) -> Result<()> {
    let keys = references_to(catalog, table, indexes).into_iter();
    let dependents: Vec<_> = keys.map(|key| (key, what.to_owned())).collect();
    settle_dependents(context, what, &dependents, cascade)?;
    drop_references_to(catalog, table, indexes);
    table.constraints.retain(|own| !depends_on(own, indexes));
    Ok(())
}

/// Foreign keys depend on the unique index that they refer to.
fn refuse_if_referred(
    catalog: &Catalog,
    relation: &Relation,
    indexes: &[u32],
    cascade: bool,
    what: &str,
) -> Result<()> {
    match references_to(catalog, relation, indexes).first().filter(|_| !cascade) {
        Some(dependent) => Err(still_needed(what, format!("{dependent} depends on {what}"))),
        None => Ok(()),
    }
}

/// Describes the foreign keys that need these indexes.
fn references_to(catalog: &Catalog, relation: &Relation, indexes: &[u32]) -> Vec<String> {
    let mut keys = catalog.referring(relation.oid);
    keys.retain(|(table, key)| {
        let is_gone =
            table.oid == relation.oid && relation.constraints.iter().all(|own| own.oid != key.oid);
        depends_on(key, indexes) && !is_gone
    });
    keys.iter()
        .map(|(table, key)| format!("constraint {} on table {}", key.name, table.name))
        .collect()
}

fn drop_references_to(catalog: &mut Catalog, relation: &Relation, indexes: &[u32]) {
    for (table, constraint) in catalog.referring(relation.oid) {
        if depends_on(&constraint, indexes) {
            remove_constraint(catalog, table.oid, constraint.oid);
        }
    }
}

fn drop_index(
    context: &mut Context,
    catalog: &mut Catalog,
    name: &Name,
    cascade: bool,
) -> Result<()> {
    let parts = names::parts(name);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let found = catalog.find_relation(&parts, &context.settings.search_path);
    let table = found.and_then(|oid| Some((catalog.index(oid)?.0.clone(), oid)));
    let Some((table, oid)) = table else {
        let message = format!("index \"{}\" does not exist", parts.join("."));
        return refuse(state::UNDEFINED_OBJECT, message);
    };
    let Some(index) = table.indexes.iter().find(|index| index.oid == oid) else { return Ok(()) };
    let what = format!("index {}", index.name);
    let above = index.parent.and_then(|parent| Some(catalog.index(parent)?.1));
    let owner = match above {
        Some(above) => Some(format!("index {}", above.name)),
        None if index.constraint => {
            Some(format!("constraint {} on table {}", index.name, table.name))
        }
        None => None,
    };
    if let Some(owner) = owner {
        let message = format!("cannot drop {what} because {owner} requires it");
        return Err(Error::new(state::DEPENDENT_OBJECTS, message)
            .hint(format!("You can drop {owner} instead."))
            .into());
    }
    refuse_if_referred(catalog, &table, &[oid], cascade, &what)?;
    drop_references_to(catalog, &table, &[oid]);
    remove_index(context, catalog, table.oid, oid)
}

/// Removes an index from a table and its partitions.
fn remove_index(
    context: &mut Context,
    catalog: &mut Catalog,
    table: u32,
    index: u32,
) -> Result<()> {
    let Some(mut changed) = catalog.relation(table).map(|table| (**table).clone()) else {
        return Ok(());
    };
    let Some(position) = changed.indexes.iter().position(|own| own.oid == index) else {
        return Ok(());
    };
    if changed.indexes[position].constraint {
        // The partition has had it before, and keeps it.
        changed.indexes[position].parent = None;
    } else {
        rebuild::abandon(context, changed.indexes.remove(position).storage)?;
    }
    catalog.put_relation(changed);
    let partitions: Vec<Arc<Relation>> = catalog.partitions_of(table).collect();
    for partition in partitions {
        let followers = partition.indexes.iter().filter(|own| own.parent == Some(index));
        for follower in followers {
            remove_index(context, catalog, partition.oid, follower.oid)?;
        }
    }
    Ok(())
}

fn drop_schema(
    context: &mut Context,
    catalog: &mut Catalog,
    name: &Name,
    cascade: bool,
) -> Result<()> {
    let name = names::parts(name).pop().unwrap_or_default();
    let Some(oid) = catalog.schema_named(&name) else {
        return Err(Catalog::schema_missing(&name).into());
    };
    if oid < crate::catalog::FIRST_STORAGE && oid != crate::catalog::PUBLIC {
        return refuse(
            state::INSUFFICIENT_PRIVILEGE,
            format!("schema \"{name}\" cannot be dropped"),
        );
    }
    let inside: Vec<Arc<Relation>> = catalog.relations.with(Link::InSchema(oid)).cloned().collect();
    let types: Vec<u32> =
        catalog.enums.values().filter(|entry| entry.schema == oid).map(|entry| entry.oid).collect();
    let path = context.settings.search_path.clone();
    let dependents = inside.iter().map(|relation| {
        let kind = match relation.kind {
            RelationKind::Table => "table",
            RelationKind::View => "view",
            RelationKind::MaterializedView => "materialized view",
            RelationKind::Sequence => "sequence",
            RelationKind::Composite => "type",
        };
        format!("{kind} {}", catalog.shown_relation(relation.oid, &path).unwrap_or_default())
    });
    let types_inside = catalog.enums.values().filter(|entry| entry.schema == oid);
    let domains_inside = catalog.domains.values().filter(|entry| entry.schema == oid);
    let types_inside = types_inside.map(|entry| &entry.name);
    let types_inside = types_inside.chain(domains_inside.map(|entry| &entry.name));
    let types_inside = types_inside.map(|entry| format!("type {name}.{entry}"));
    let routines: Vec<Arc<Routine>> =
        catalog.routines.values().filter(|routine| routine.schema == oid).cloned().collect();
    let functions =
        routines.iter().map(|one| format!("function {}", catalog.shown_routine(one, &path)));
    let extensions = catalog.extensions.values().filter(|extension| extension.schema == oid);
    let extensions = extensions.map(|extension| format!("extension {}", extension.name));
    let dependents = dependents.chain(types_inside).chain(functions).chain(extensions);
    let collations = catalog.collations.values().filter(|one| one.schema == oid);
    let dependents = dependents.chain(collations.map(|it| format!("collation {name}.{}", it.name)));
    let dependents = dependents.chain(super::search::shown_in(catalog, oid, &path));
    let what = format!("schema {name}");
    let dependents: Vec<_> = dependents.map(|object| (object, what.clone())).collect();
    settle_dependents(context, &what, &dependents, cascade)?;
    drop_relations(context, catalog, &inside, true)?;
    super::user_types::drop_users_of_schema(context, catalog, oid)?;
    catalog.extensions.retain(|_, extension| extension.schema != oid);
    // What else uses them goes, too.
    catalog.routines.retain(|_, routine| routine.schema != oid);
    for routine in &routines {
        drop_routine(context, catalog, routine, true)?;
    }
    types.into_iter().for_each(|oid| {
        catalog.enums.remove(&oid);
    });
    catalog.domains.retain(|_, domain| domain.schema != oid);
    collations::drop_in_schema(context, catalog, oid)?;
    catalog.search_configurations.retain(|_, configuration| configuration.schema != oid);
    catalog.schemas.remove(&oid);
    Ok(())
}

fn drop_type(
    context: &mut Context,
    catalog: &mut Catalog,
    name: &Name,
    cascade: bool,
) -> Result<()> {
    let parts = names::parts(name);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let found = catalog.find_type(&parts, &context.settings.search_path);
    if let Some(relation) = found.and_then(relation_of_rows).and_then(|oid| catalog.relation(oid)) {
        let relation = relation.clone();
        if relation.kind != RelationKind::Composite {
            let message = format!("\"{}\" is a table's row type", relation.name);
            return refuse(state::WRONG_OBJECT_TYPE, message);
        }
        return drop_relations(context, catalog, &[relation], cascade);
    }
    if let Some(domain) = found.and_then(|oid| catalog.domains.get(&oid)).cloned() {
        return super::user_types::domains::drop_one(context, catalog, &domain, cascade);
    }
    let Some(oid) = found.filter(|oid| catalog.enums.contains_key(oid)) else {
        let message = format!("type \"{}\" does not exist", parts.join("."));
        return refuse(state::UNDEFINED_OBJECT, message);
    };
    let what = format!("type {}", parts.join("."));
    super::user_types::drop_users(context, catalog, &[oid], &what, cascade)?;
    catalog.enums.remove(&oid);
    Ok(())
}

pub(super) fn truncate(context: &mut Context, truncate: &Truncate) -> Result<()> {
    let mut tables: Vec<Arc<Relation>> = Vec::new();
    for target in &truncate.tables {
        let table = super::find_table(context, &target.name)?;
        if target.only && table.partitioning.is_some() {
            let message = "cannot truncate only a partitioned table";
            let hint = "Do not specify the ONLY keyword, or use TRUNCATE ONLY on the partitions.";
            return Err(Error::new(state::WRONG_OBJECT_TYPE, message).hint(hint).into());
        }
        require_truncate(context, truncate, &table)?;
        let below = if target.only { Vec::new() } else { context.catalog()?.descendants(&table) };
        for table in std::iter::once(table).chain(below) {
            if tables.iter().all(|known| known.oid != table.oid) {
                tables.push(table);
            }
        }
    }
    let catalog = context.catalog()?;
    let mut position = 0;
    while let Some(table) = tables.get(position).cloned() {
        position += 1;
        let is_new = |one: &Arc<Relation>| !tables.iter().any(|known| known.oid == one.oid);
        let partitions: Vec<_> = catalog.partitions_of(table.oid).filter(is_new).collect();
        tables.extend(partitions);
        for (referring, _) in partitions::referring(&catalog, &table) {
            if tables.iter().any(|known| known.oid == referring.oid) {
                continue;
            }
            if !truncate.cascade {
                let message = "cannot truncate a table referenced in a foreign key constraint";
                return Err(Error::new(state::FEATURE_NOT_SUPPORTED, message)
                    .detail(format!("Table \"{}\" references \"{}\".", referring.name, table.name))
                    .hint(format!(
                        "Truncate table \"{}\" at the same time, or use TRUNCATE ... CASCADE.",
                        referring.name
                    ))
                    .into());
            }
            let message = format!("truncate cascades to table \"{}\"", referring.name);
            context.notice("NOTICE", Error::new(state::SUCCESS, message));
            require_truncate(context, truncate, &referring)?;
            tables.push(referring);
        }
    }
    for table in &tables {
        fire_for_truncate(context, table, true)?;
    }
    // The triggers may have changed the definitions.
    let catalog = context.catalog()?;
    let tables: Vec<_> =
        tables.iter().filter_map(|one| catalog.relation(one.oid).cloned()).collect();
    tables.iter().try_for_each(|table| changefeeds::before_truncate(context, table))?;
    remove_rows(context, &tables)?;
    crate::changefeeds::published::truncate(context, &tables, truncate)?;
    // Writers come to the tables first, and so does the lock.
    if truncate.restarts_identity {
        for relation in catalog.relations.with_any(tables.iter().map(|it| Link::SequenceOf(it.oid)))
        {
            let Some(sequence) = &relation.sequence else { continue };
            sequences::restart_at(context, relation.oid, sequence.start)?;
        }
    }
    for table in &tables {
        fire_for_truncate(context, table, false)?;
    }
    end_statement(context)
}

fn require_truncate(context: &mut Context, truncate: &Truncate, table: &Relation) -> Result<()> {
    context.require(crate::access::Privileges::TRUNCATE, table.securable())?;
    if !truncate.restarts_identity {
        return Ok(());
    }
    let sequences = owned_sequences(&*context.catalog()?, table.oid, None);
    sequences.iter().try_for_each(|sequence| context.require_owner(sequence.securable()))
}

/// Gives the tables new storages. A single empty table is only locked.
///
/// `pg_restore --jobs` truncates each new table before its COPY, which cannot be repeated. If that
/// changed the catalog, two jobs that commit at once would refuse each other.
fn remove_rows(context: &mut Context, tables: &[Arc<Relation>]) -> Result<()> {
    // A trigger may not truncate the table that its statement writes, as `change_catalog` checks.
    if let [table] = tables
        && table.is_table()
        && context.programs.triggers() == 0
        && has_no_keys(context, table)?
    {
        // The statement runs again once it has the lock, which depends on the rows.
        let lock = TableLock { table: table.clone(), mode: TableMode::Exclusive };
        return context.locker().lock_tables(vec![lock], true);
    }
    context.change_catalog(|context, catalog| {
        for table in tables {
            context.note_loss("TRUNCATE", table, "");
            let mut table = (**table).clone();
            rebuild::new_storages(context, catalog, &mut table)?;
            catalog.put_relation(table);
        }
        Ok(())
    })
}

/// Entries and witnesses can outlast their rows.
fn has_no_keys(context: &mut Context, table: &Relation) -> Result<bool> {
    let indexes = table.stored_indexes().map(|index| index.storage);
    for storage in std::iter::once(table.storage).chain(table.witness).chain(indexes) {
        let span = Span::prefix(&storage_prefix(storage));
        if !context.scan(&span, Direction::Ascending, 1, Check::Never)?.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}
