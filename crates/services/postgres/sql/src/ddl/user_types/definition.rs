//! CREATE TYPE and ALTER TYPE: chooses the kind of type, and keeps the labels of enums.

use std::sync::Arc;

use sql_syntax::definition::{Attribute, LabelPlace, TypeChange, TypeDefinition};
use sql_syntax::tree::Name;
use sql_types::error::{Error, state};

use crate::access::Access;
use crate::catalog::{Catalog, Column, Enum, Label, Relation, RelationKind};
use crate::context::Context;
use crate::ddl::views::refuse_equal_names;
use crate::ddl::{declared_type, skipping, target};
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};

/// Distance between the labels of a new enum, so that others fit between them.
const LABEL_DISTANCE: i64 = 1 << 32;

fn is_type_taken(catalog: &Catalog, schema: u32, name: &str) -> bool {
    catalog.enum_in(schema, name).is_some()
        || catalog.is_taken(schema, name)
        || catalog.domain_in(schema, name).is_some_and(|found| found.is_range())
}

pub(in crate::ddl) fn create_type(
    context: &mut Context,
    name: &Name,
    definition: &TypeDefinition,
) -> Result<()> {
    let labels = match definition {
        TypeDefinition::Enum(labels) => labels,
        TypeDefinition::Composite(fields) => return create_composite(context, name, fields),
        TypeDefinition::Range(options) => return super::create_range(context, name, options),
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
    let (data_type, domain) = declared_type(context, &attribute.data_type)?;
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

pub(in crate::ddl) fn alter_type(
    context: &mut Context,
    name: &Name,
    change: &TypeChange,
) -> Result<()> {
    match change {
        TypeChange::Rename(to) => super::rename(context, name, to),
        TypeChange::Attributes(changes) => super::alter_composite(context, name, changes),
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
        let Some(entry) = catalog.enums.get(&super::find(context, catalog, name)?) else {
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
