//! ALTER TYPE of the attributes of a composite type. Stored values follow in `stored_values`.

use sql_syntax::definition::AttributeChange;
use sql_syntax::tree::Name;
use sql_types::error::{Error, state};
use sql_types::value::data_type::row_type;

use super::definition::attribute;
use super::stored_columns;
use crate::bind::column_of;
use crate::bind::definitions::{Object, Part};
use crate::catalog::{Catalog, Relation, RelationKind};
use crate::context::Context;
use crate::ddl::dependents::Dependent;
use crate::ddl::{dependents, find_table, skipping};
use crate::names::folded;
use crate::outcome::{Result, refuse};

pub(in crate::ddl) fn alter_composite(
    context: &mut Context,
    name: &Name,
    changes: &[AttributeChange],
) -> Result<()> {
    let relation = find_table(context, name)?;
    if relation.kind != RelationKind::Composite {
        let message = format!("\"{}\" is not a composite type", relation.name);
        return refuse(state::WRONG_OBJECT_TYPE, message);
    }
    let (known, mut after) = (context.catalog()?, Relation::clone(&relation));
    let is_stored = stored_columns(&known, |one| one.oid == relation.oid).next().is_some();
    for change in changes {
        if is_stored {
            refuse_if_used(context, &known, &relation, change)?;
        }
        match change {
            AttributeChange::Add(new) => {
                refuse_if_taken(&after, &folded(&new.name))?;
                after.columns.push(attribute(context, new)?);
            }
            AttributeChange::Drop { name, if_exists: true }
                if after.column_named(&folded(name)).is_none() =>
            {
                let (name, of) = (folded(name), &after.name);
                let message = format!("column \"{name}\" of relation \"{of}\" does not exist");
                skipping(context, state::SUCCESS, message + ", skipping");
            }
            AttributeChange::Drop { name, .. } => {
                let place = column_of(&after, &folded(name))?;
                after.columns[place].dropped = true;
            }
            AttributeChange::Alter(new) => {
                let place = column_of(&after, &folded(&new.name))?;
                after.columns[place] = attribute(context, new)?;
            }
            AttributeChange::Rename(name, new) => {
                let place = column_of(&after, &folded(name))?;
                refuse_if_taken(&after, &folded(new))?;
                after.columns[place].name = folded(new);
            }
        }
    }
    context.change_catalog(|_, catalog| {
        catalog.put_relation(after);
        Ok(())
    })
}

fn refuse_if_taken(relation: &Relation, name: &str) -> Result<()> {
    if relation.column_named(name).is_none() {
        return Ok(());
    }
    let message = format!("column \"{name}\" of relation \"{}\" already exists", relation.name);
    refuse(state::DUPLICATE_COLUMN, message)
}

/// A stored expression that builds a value from all its fields would not fit the changed type.
fn refuse_if_used(
    context: &mut Context,
    catalog: &Catalog,
    relation: &Relation,
    change: &AttributeChange,
) -> Result<()> {
    if matches!(change, AttributeChange::Rename(..) | AttributeChange::Alter(_)) {
        return Ok(());
    }
    let mut users = dependents::of(context, catalog, Object::Type(row_type(relation.oid)))?;
    for (table, place) in stored_columns(catalog, |one| one.oid == relation.oid) {
        users.push(Dependent::new(context, catalog, table.oid, Part::Default(place)));
    }
    let builds = |user: &&Dependent| {
        let (Part::Default(place), Some(table)) = (user.part, catalog.relation(user.owner)) else {
            return true;
        };
        table.columns[place].default.as_ref().is_some_and(|text| !text.starts_with("'{}'"))
    };
    let Some(user) = users.iter().find(builds) else { return Ok(()) };
    let message = format!("cannot alter type \"{}\" because {} uses it", relation.name, user.shown);
    Err(Error::new(state::FEATURE_NOT_SUPPORTED, message)
        .hint("Drop it, alter the type, and create it again.")
        .into())
}
