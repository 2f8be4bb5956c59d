//! Views, and enum and composite types.

pub(super) mod changefeeds;
pub(super) mod collated;
pub(super) mod collations;

use std::sync::Arc;

use sql_syntax::definition::{
    Attribute, CreateView, LabelPlace, StorageParameter, TypeChange, TypeDefinition,
};
use sql_syntax::tree::{Ident, Name};
use sql_types::error::{Error, state};

use super::{any_target, skipping, storage_options, target, user_types};
use crate::access::{Access, Privileges};
use crate::bind::definitions::{relations_of_view, stored_query};
use crate::bind::{Binder, refuse_wrong_check};
use crate::catalog::temporary;
use crate::catalog::{Catalog, Column, Enum, Label, Relation, RelationKind};
use crate::context::Context;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};
use crate::plan::OutputColumn;

/// Distance between the labels of a new enum, so that others fit between them.
const LABEL_DISTANCE: i64 = 1 << 32;

pub(super) fn create_view(context: &mut Context, create: &CreateView) -> Result<()> {
    let bound =
        context.describing(|context| Binder::of_kept(context).settled_query(&create.query))?;
    let query = stored_query(context, &create.query)?;
    let is_temporary = create.is_temporary || reads_temporary(context, create, &query)?;
    context.change_catalog(|context, catalog| {
        let (schema, name) = any_target(catalog, context, &create.name, is_temporary)?;
        let existing = catalog.relation_in(schema, &name).cloned();
        let replaces = existing
            .as_ref()
            .is_some_and(|known| create.replaces && known.kind == RelationKind::View);
        if catalog.is_taken(schema, &name) && !replaces {
            return refuse(state::DUPLICATE_TABLE, format!("relation \"{name}\" already exists"));
        }
        let columns = columns_of_query(&create.columns, &bound.columns)?;
        if let Some(known) = &existing {
            refuse_other_columns(known, &columns)?;
        }
        let new = |catalog: &mut Catalog| {
            let oid = catalog.take_oid_in(schema);
            Relation::new(oid, schema, name, RelationKind::View)
        };
        let mut known = existing.map_or_else(|| new(catalog), |known| (*known).clone());
        if replaces {
            context.require_on_schema(Privileges::CREATE, schema)?;
            take_over(context, &mut known)?;
        }
        let options = storage_options(&create.parameters);
        let view = Relation { columns, query: Some(query), options, ..known };
        refuse_wrong_check(&view)?;
        catalog.put_relation(view);
        Ok(())
    })
}

/// A changed view must not read with the privileges of an owner that its author lacks.
fn take_over(context: &mut Context, view: &mut Relation) -> Result<()> {
    context.require_owner(view.securable())?;
    let principal = context.principal()?;
    if !principal.owns(&view.access) && context.stores_access()? {
        view.access.set_owner(&principal.name);
    }
    Ok(())
}

/// SET and RESET of a view's options.
pub(super) fn set_view_options(
    context: &mut Context,
    view: &mut Relation,
    removed: &[StorageParameter],
    added: &[StorageParameter],
) -> Result<()> {
    take_over(context, view)?;
    let is_named = |known: &str, name: &str| known.split('=').next() == Some(name);
    view.options.retain(|known| !removed.iter().any(|one| is_named(known, &one.name)));
    view.options.extend(storage_options(added));
    refuse_wrong_check(view)
}

/// A view that reads temporary relations is one itself.
fn reads_temporary(context: &mut Context, create: &CreateView, query: &str) -> Result<bool> {
    if context.temporary_rows.is_empty() && !context.has_writes() {
        return Ok(false);
    }
    let name = parts(&create.name).pop().unwrap_or_default();
    let mut view = Relation::new(0, 0, name, RelationKind::View);
    view.query = Some(query.to_owned());
    let reads = relations_of_view(context, &view)?.into_iter().any(temporary::is_number);
    if reads {
        let message = format!("view \"{}\" will be a temporary view", view.name);
        context.notice("NOTICE", Error::new(state::SUCCESS, message));
    }
    Ok(reads)
}

/// The columns of a query, of which the first ones get other names.
pub(super) fn columns_of_query(names: &[Ident], outputs: &[OutputColumn]) -> Result<Vec<Column>> {
    if names.len() > outputs.len() {
        return refuse(state::SYNTAX_ERROR, "too many column names were specified");
    }
    let mut names = names.iter().map(folded);
    let column = |output: &OutputColumn| {
        Column::new(names.next().unwrap_or_else(|| output.name.clone()), output.data_type)
    };
    let columns: Vec<Column> = outputs.iter().map(column).collect();
    refuse_equal_names(&columns)?;
    Ok(columns)
}

fn refuse_equal_names(columns: &[Column]) -> Result<()> {
    for (position, Column { name, .. }) in columns.iter().enumerate() {
        if columns[..position].iter().any(|other| other.name == *name) {
            let message = format!("column \"{name}\" specified more than once");
            return refuse(state::DUPLICATE_COLUMN, message);
        }
    }
    Ok(())
}

/// A view that is replaced keeps its columns, and may get more.
fn refuse_other_columns(view: &Relation, columns: &[Column]) -> Result<()> {
    if columns.len() < view.columns.len() {
        return refuse(state::INVALID_TABLE_DEFINITION, "cannot drop columns from view");
    }
    for (old, new) in view.columns.iter().zip(columns) {
        if old.name != new.name {
            let (old, new) = (&old.name, &new.name);
            let message = format!("cannot change name of view column \"{old}\" to \"{new}\"");
            return refuse(state::INVALID_TABLE_DEFINITION, message);
        }
    }
    Ok(())
}

fn is_type_taken(catalog: &Catalog, schema: u32, name: &str) -> bool {
    catalog.enum_in(schema, name).is_some()
        || catalog.is_taken(schema, name)
        || catalog.domain_in(schema, name).is_some_and(|found| found.is_range())
}

pub(super) fn create_type(
    context: &mut Context,
    name: &Name,
    definition: &TypeDefinition,
) -> Result<()> {
    let labels = match definition {
        TypeDefinition::Enum(labels) => labels,
        TypeDefinition::Composite(fields) => return create_composite(context, name, fields),
        TypeDefinition::Range(options) => return user_types::create_range(context, name, options),
    };
    context.change_catalog(|context, catalog| {
        let (schema, name) = target(catalog, context, name)?;
        if is_type_taken(catalog, schema, &name) {
            return refuse(state::DUPLICATE_OBJECT, format!("type \"{name}\" already exists"));
        }
        let oid = catalog.take_type_oid();
        let mut position = 0;
        let mut entry = Enum {
            oid,
            schema,
            name,
            access: Access::default(),
            labels: Vec::new(),
            comment: None,
        };
        for label in labels {
            position += LABEL_DISTANCE;
            let oid = catalog.take_oid();
            let name = label.clone();
            entry.labels.push(Label { position, name, oid, former: Vec::new() });
        }
        catalog.enums.insert(entry.oid, Arc::new(entry));
        Ok(())
    })
}

pub(super) fn attribute(context: &mut Context, attribute: &Attribute) -> Result<Column> {
    let (data_type, domain) = super::declared_type(context, &attribute.data_type)?;
    Ok(Column { domain, ..Column::new(folded(&attribute.name), data_type) })
}

/// A composite type is a relation without rows.
fn create_composite(context: &mut Context, name: &Name, attributes: &[Attribute]) -> Result<()> {
    let columns = attributes.iter().map(|one| attribute(context, one));
    let columns = columns.collect::<Result<Vec<Column>>>()?;
    refuse_equal_names(&columns)?;
    context.change_catalog(|context, catalog| {
        let (schema, name) = target(catalog, context, name)?;
        if is_type_taken(catalog, schema, &name) {
            return refuse(state::DUPLICATE_OBJECT, format!("type \"{name}\" already exists"));
        }
        let oid = catalog.take_oid();
        catalog.put_relation(Relation {
            columns,
            ..Relation::new(oid, schema, name, RelationKind::Composite)
        });
        Ok(())
    })
}

pub(super) fn alter_type(context: &mut Context, name: &Name, change: &TypeChange) -> Result<()> {
    match change {
        TypeChange::Rename(to) => user_types::rename(context, name, to),
        TypeChange::Attributes(changes) => user_types::alter_composite(context, name, changes),
        TypeChange::RenameLabel { label, to } => change_enum(context, name, |_, _, entry| {
            let place = place_of(entry, label)?;
            if place_of(entry, to).is_ok() {
                return refuse(state::DUPLICATE_OBJECT, taken_label(to));
            }
            entry.labels[place].name.clone_from(to);
            Ok(())
        }),
        TypeChange::AddLabel { label, if_not_exists, place } => {
            change_enum(context, name, |context, catalog, entry| match place_of(entry, label) {
                Ok(_) if *if_not_exists => {
                    skipping(context, state::DUPLICATE_OBJECT, taken_label(label) + ", skipping");
                    Ok(())
                }
                Ok(_) => refuse(state::DUPLICATE_OBJECT, taken_label(label)),
                Err(_) => add_label(catalog, entry, label, place),
            })
        }
    }
}

fn change_enum(
    context: &mut Context,
    name: &Name,
    change: impl FnOnce(&mut Context, &mut Catalog, &mut Enum) -> Result<()>,
) -> Result<()> {
    context.change_catalog(|context, catalog| {
        let Some(entry) = catalog.enums.get(&user_types::find(context, catalog, name)?) else {
            let message = format!("{} is not an enum", parts(name).join("."));
            return refuse(state::WRONG_OBJECT_TYPE, message);
        };
        let mut entry = Enum::clone(entry);
        change(context, catalog, &mut entry)?;
        catalog.enums.insert(entry.oid, Arc::new(entry));
        Ok(())
    })
}

fn taken_label(name: &str) -> String {
    format!("enum label \"{name}\" already exists")
}

fn place_of(entry: &Enum, name: &str) -> Result<usize, Error> {
    entry.labels.iter().position(|label| label.name == name).ok_or_else(|| {
        let message = format!("\"{name}\" is not an existing enum label");
        Error::new(state::INVALID_PARAMETER_VALUE, message)
    })
}

fn add_label(
    catalog: &mut Catalog,
    entry: &mut Enum,
    name: &str,
    place: &LabelPlace,
) -> Result<()> {
    let at = match place {
        LabelPlace::Last => entry.labels.len(),
        LabelPlace::Before(other) => place_of(entry, other)?,
        LabelPlace::After(other) => place_of(entry, other)? + 1,
    };
    let before = at.checked_sub(1).map_or(0, |before| entry.labels[before].position);
    let position = match entry.labels.get(at).map(|label| label.position) {
        None => before + LABEL_DISTANCE,
        Some(after) if after - before > 1 => before + (after - before) / 2,
        Some(_) => return refuse(state::PROGRAM_LIMIT, "no further label fits between these"),
    };
    let (name, oid) = (name.to_owned(), catalog.take_oid());
    entry.labels.insert(at, Label { position, name, oid, former: Vec::new() });
    Ok(())
}
