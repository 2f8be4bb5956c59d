//! Views, schemas, enum types, comments, and names of indexes.

pub(super) mod changefeeds;
pub(super) mod collated;
pub(super) mod collations;

use std::sync::Arc;

use sql_types::error::{Error, state};
use sqlparser::ast::{
    AlterIndexOperation, AlterType, AlterTypeAddValuePosition, AlterTypeOperation, CommentObject,
    CreateTableOptions, CreateView, DataType as DataTypeName, Ident, ObjectName, SchemaName,
    SqlOption, UserDefinedTypeCompositeAttributeDef, UserDefinedTypeRepresentation,
};

use super::create_table::storage_options;
use super::{any_target, dependents, find_in, renames, skipping, target, user_types};
use crate::access::{Access, Privileges};
use crate::bind::{Binder, column_of, refuse_wrong_check, relations_of_view, view_text};
use crate::catalog::stored_text::printed;
use crate::catalog::{Catalog, Column, Enum, Label, Relation, RelationKind, Schema};
use crate::context::Context;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};
use crate::parser::collated_type;
use crate::temporary;

/// Distance between the labels of a new enum, so that others fit between them.
const LABEL_DISTANCE: i64 = 1 << 32;

pub(super) fn create_view(context: &mut Context, create: &CreateView) -> Result<()> {
    let bound =
        context.describing(|context| Binder::of_kept(context).settled_query(&create.query))?;
    let query = view_text(context, &printed(&create.query), &[])?;
    let is_temporary = create.temporary || reads_temporary(context, create, &query)?;
    context.change_catalog(|context, catalog| {
        let (schema, name) = any_target(catalog, context, &create.name, is_temporary)?;
        let existing = catalog.relation_in(schema, &name).cloned();
        let replaces = existing
            .as_ref()
            .is_some_and(|known| create.or_replace && known.kind == RelationKind::View);
        if catalog.is_taken(schema, &name) && !replaces {
            return refuse(state::DUPLICATE_TABLE, format!("relation \"{name}\" already exists"));
        }
        if let Some(known) = &existing {
            refuse_other_columns(known, &bound.columns)?;
        }
        let named = create.columns.iter().map(|column| folded(&column.name));
        let mut named = named.collect::<Vec<_>>().into_iter();
        let column = |column: &crate::plan::OutputColumn| {
            let name = named.next().unwrap_or_else(|| column.name.clone());
            Column::new(name, column.data_type)
        };
        let columns: Vec<Column> = bound.columns.iter().map(column).collect();
        refuse_equal_names(&columns)?;
        let new = |catalog: &mut Catalog| {
            let oid = catalog.take_oid_in(schema);
            Relation::new(oid, schema, name, RelationKind::View)
        };
        let mut known = existing.map_or_else(|| new(catalog), |known| (*known).clone());
        if replaces {
            context.require_on_schema(Privileges::CREATE, schema)?;
            take_over(context, &mut known)?;
        }
        let options = storage_options(&create.options);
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
    removed: &[impl ToString],
    added: &[SqlOption],
) -> Result<()> {
    take_over(context, view)?;
    let name = |option: &str| option.split([' ', '=']).next().map(str::to_lowercase);
    view.options.retain(|known| removed.iter().all(|one| name(&one.to_string()) != name(known)));
    view.options.extend(storage_options(&CreateTableOptions::With(added.to_vec())));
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

pub(super) fn refuse_equal_names(columns: &[Column]) -> Result<()> {
    for (position, Column { name, .. }) in columns.iter().enumerate() {
        if columns[..position].iter().any(|other| other.name == *name) {
            let message = format!("column \"{name}\" specified more than once");
            return refuse(state::DUPLICATE_COLUMN, message);
        }
    }
    Ok(())
}

/// A view that is replaced keeps its columns, and may get more.
fn refuse_other_columns(view: &Relation, columns: &[crate::plan::OutputColumn]) -> Result<()> {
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

/// Without a name, a schema has that of its owner.
pub(super) fn schema_name(name: &SchemaName) -> String {
    match name {
        SchemaName::Simple(name) | SchemaName::NamedAuthorization(name, _) => {
            parts(name).pop().unwrap_or_default()
        }
        SchemaName::UnnamedAuthorization(name) => folded(name),
    }
}

pub(super) fn create_schema(
    context: &mut Context,
    name: &SchemaName,
    if_not_exists: bool,
) -> Result<()> {
    let (access, name) = (super::access::schema_access(context, name)?, schema_name(name));
    context.change_catalog(|context, catalog| {
        if catalog.schema_named(&name).is_some() {
            let message = format!("schema \"{name}\" already exists");
            if if_not_exists {
                skipping(context, state::DUPLICATE_SCHEMA, message + ", skipping");
                return Ok(());
            }
            return refuse(state::DUPLICATE_SCHEMA, message);
        }
        refuse_reserved(&name)?;
        let oid = catalog.take_oid();
        catalog.schemas.insert(oid, Schema { oid, name, access, comment: None });
        Ok(())
    })
}

pub(super) fn refuse_reserved(name: &str) -> Result<()> {
    if !name.starts_with("pg_") {
        return Ok(());
    }
    let message = format!("unacceptable schema name \"{name}\"");
    let detail = "The prefix \"pg_\" is reserved for system schemas.";
    Err(Error::new(state::RESERVED_NAME, message).detail(detail).into())
}

fn is_type_taken(catalog: &Catalog, schema: u32, name: &str) -> bool {
    catalog.enum_in(schema, name).is_some()
        || catalog.is_taken(schema, name)
        || catalog.domain_in(schema, name).is_some_and(|found| found.is_range())
}

pub(super) fn create_type(
    context: &mut Context,
    name: &ObjectName,
    representation: Option<&UserDefinedTypeRepresentation>,
) -> Result<()> {
    let labels = match representation {
        Some(UserDefinedTypeRepresentation::Enum { labels }) => labels,
        Some(UserDefinedTypeRepresentation::Composite { attributes }) => {
            return create_composite(context, name, attributes);
        }
        Some(UserDefinedTypeRepresentation::Range { options }) => {
            return user_types::create_range(context, name, options);
        }
        _ => return Err(Error::unsupported("A base type or shell type").into()),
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
            let name = label.value.clone();
            entry.labels.push(Label { position, name, oid, former: Vec::new() });
        }
        catalog.enums.insert(entry.oid, Arc::new(entry));
        Ok(())
    })
}

pub(super) fn attribute(
    context: &mut Context,
    name: &Ident,
    kind: &DataTypeName,
) -> Result<Column> {
    let (data_type, domain) = Binder::new(context, Vec::new()).type_with_domain(kind)?;
    Ok(Column { domain, ..Column::new(folded(name), data_type) })
}

/// A composite type is a relation without rows.
fn create_composite(
    context: &mut Context,
    name: &ObjectName,
    attributes: &[UserDefinedTypeCompositeAttributeDef],
) -> Result<()> {
    let columns = attributes.iter().map(|one| {
        attribute(context, &one.name, &collated_type(&one.data_type, one.collation.as_ref()))
    });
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

/// Keeps a kept text that means a renamed label from meaning the one that gets its old name.
fn free_label(catalog: &Catalog, entry: &mut Enum, name: &str) -> Result<()> {
    for label in &mut entry.labels {
        let before = label.former.len();
        label.former.retain(|former| former != name);
        if label.former.len() < before && dependents::hold_text(catalog, name) {
            let message = format!(
                "\"{name}\" was the name of label \"{}\", and other objects still use it",
                label.name
            );
            return refuse(state::DEPENDENT_OBJECTS, message);
        }
    }
    Ok(())
}

pub(super) fn alter_type(context: &mut Context, alter: &AlterType) -> Result<()> {
    if user_types::rename(context, alter)? { Ok(()) } else { alter_enum(context, alter) }
}

fn alter_enum(context: &mut Context, alter: &AlterType) -> Result<()> {
    context.change_catalog(|context, catalog| {
        let parts = parts(&alter.name);
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let found = catalog.find_type(&parts, &context.settings.search_path);
        let Some(mut entry) =
            found.and_then(|oid| catalog.enums.get(&oid)).map(|entry| (**entry).clone())
        else {
            return refuse(
                state::UNDEFINED_OBJECT,
                format!("type \"{}\" does not exist", parts.join(".")),
            );
        };
        let place = |entry: &Enum, name: &Ident| {
            let found = entry.labels.iter().position(|label| label.name == name.value);
            let message = format!("\"{}\" is not an existing enum label", name.value);
            found.ok_or_else(|| Error::new(state::INVALID_PARAMETER_VALUE, message))
        };
        match &alter.operation {
            AlterTypeOperation::Rename(rename) => entry.name = folded(&rename.new_name),
            AlterTypeOperation::RenameValue(rename) => {
                let place = place(&entry, &rename.from)?;
                let name = &rename.to.value;
                if entry.labels.iter().any(|label| label.name == *name) {
                    let message = format!("enum label \"{name}\" already exists");
                    return refuse(state::DUPLICATE_OBJECT, message);
                }
                let label = &mut entry.labels[place];
                label.former.retain(|former| former != name);
                label.former.push(std::mem::replace(&mut label.name, name.clone()));
                free_label(catalog, &mut entry, name)?;
            }
            AlterTypeOperation::AddValue(add) => {
                let name = &add.value.value;
                if entry.labels.iter().any(|label| label.name == *name) {
                    let message = format!("enum label \"{name}\" already exists");
                    if add.if_not_exists {
                        skipping(context, state::DUPLICATE_OBJECT, message + ", skipping");
                        return Ok(());
                    }
                    return refuse(state::DUPLICATE_OBJECT, message);
                }
                let at = match &add.position {
                    None => entry.labels.len(),
                    Some(AlterTypeAddValuePosition::Before(other)) => place(&entry, other)?,
                    Some(AlterTypeAddValuePosition::After(other)) => place(&entry, other)? + 1,
                };
                let before = at.checked_sub(1).map_or(0, |before| entry.labels[before].position);
                let after = entry.labels.get(at).map(|label| label.position);
                let position = match after {
                    None => before + LABEL_DISTANCE,
                    Some(after) if after - before > 1 => before + (after - before) / 2,
                    Some(_) => {
                        return refuse(state::PROGRAM_LIMIT, "no further label fits between these");
                    }
                };
                free_label(catalog, &mut entry, name)?;
                let (name, oid) = (name.clone(), catalog.take_oid());
                entry.labels.insert(at, Label { position, name, oid, former: Vec::new() });
            }
        }
        catalog.enums.insert(entry.oid, Arc::new(entry));
        match alter.operation {
            AlterTypeOperation::Rename(_) => renames::follow(context, catalog),
            _ => Ok(()),
        }
    })
}

pub(super) fn alter_index(
    context: &mut Context,
    name: &ObjectName,
    operation: &AlterIndexOperation,
) -> Result<()> {
    let AlterIndexOperation::RenameIndex { index_name } = operation;
    let new = parts(index_name).pop().unwrap_or_default();
    change_index(context, name, |index| index.name = new)
}

fn change_index(
    context: &mut Context,
    name: &ObjectName,
    change: impl FnOnce(&mut crate::catalog::Index),
) -> Result<()> {
    context.change_catalog(|context, catalog| {
        let parts = parts(name);
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let oid = catalog.find_relation(&parts, &context.settings.search_path);
        let is_it = |index: &crate::catalog::Index| Some(index.oid) == oid;
        let table =
            catalog.relations.values().find(|table| table.indexes.iter().any(is_it)).cloned();
        let Some(mut table) = table.map(|table| (*table).clone()) else {
            let message = format!("relation \"{}\" does not exist", parts.join("."));
            return refuse(state::UNDEFINED_TABLE, message);
        };
        if let Some(index) = table.indexes.iter_mut().find(|index| is_it(index)) {
            change(index);
        }
        catalog.put_relation(table);
        Ok(())
    })
}

pub(super) fn comment(
    context: &mut Context,
    kind: CommentObject,
    name: &ObjectName,
    comment: Option<String>,
) -> Result<()> {
    match kind {
        CommentObject::Table
        | CommentObject::View
        | CommentObject::MaterializedView
        | CommentObject::Sequence => change_relation(context, name, |relation| {
            relation.comment = comment;
            Ok(())
        }),
        CommentObject::Column => {
            let mut table = name.clone();
            let column = table.0.pop().map(|part| parts(&ObjectName(vec![part])).concat());
            change_relation(context, &table, |relation| {
                let position = column_of(relation, &column.unwrap_or_default())?;
                relation.columns[position].comment = comment;
                Ok(())
            })
        }
        CommentObject::Index => change_index(context, name, |index| index.comment = comment),
        CommentObject::Schema => context.change_catalog(|_, catalog| {
            let name = parts(name).pop().unwrap_or_default();
            let Some(oid) = catalog.schema_named(&name) else {
                return Err(Catalog::schema_missing(&name).into());
            };
            catalog.schemas.entry(oid).and_modify(|schema| schema.comment = comment);
            Ok(())
        }),
        CommentObject::Type | CommentObject::Domain => user_types::comment(context, name, comment),
        CommentObject::Extension => super::extensions::comment(context, name, comment),
        CommentObject::Database => Ok(()),
        other => Err(Error::unsupported(format!("COMMENT ON {other}")).into()),
    }
}

fn change_relation(
    context: &mut Context,
    name: &ObjectName,
    change: impl FnOnce(&mut Relation) -> Result<()>,
) -> Result<()> {
    context.change_catalog(|context, catalog| {
        let mut relation = (*find_in(catalog, context, name)?).clone();
        change(&mut relation)?;
        catalog.put_relation(relation);
        Ok(())
    })
}
