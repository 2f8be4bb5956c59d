//! Composite and range types, and what holds for all types that columns can have.
//!
//! Not here: enums (`objects`) and domains (`domains`).

mod attributes;
mod ranges;
mod stored_values;
mod users;

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::data_type::relation_of_rows;
use sqlparser::ast::{AlterType, AlterTypeOperation, Ident, ObjectName};

pub(super) use self::attributes::alter_composite;
pub(super) use self::ranges::create_range;
pub(crate) use self::stored_values::follow_type_changes;
pub(super) use self::stored_values::stored_columns;
pub(super) use self::users::{
    drop_users, drop_users_of_collation, drop_users_of_rows, drop_users_of_schema,
};
use super::domains::refuse_if_taken;
use super::{dependents, renames, target};
use crate::catalog::{Catalog, Domain, Relation, RelationKind};
use crate::context::Context;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};

/// ALTER TYPE … RENAME TO of a composite type, range or domain. Returns whether it was that.
pub(super) fn rename(context: &mut Context, alter: &AlterType) -> Result<bool> {
    let AlterTypeOperation::Rename(rename) = &alter.operation else { return Ok(false) };
    let known = context.catalog()?;
    let kind = find(context, &known, &alter.name)?;
    let relation = relation_of_rows(kind).and_then(|oid| known.relation(oid));
    let (domain, name) = (known.domains.get(&kind), folded(&rename.new_name));
    if relation.is_none() && domain.is_none() {
        return Ok(false);
    }
    context.change_catalog(|context, catalog| {
        if let Some(relation) = relation {
            if relation.kind != RelationKind::Composite {
                let message = format!("{} is a table's row type", relation.name);
                return refuse(state::WRONG_OBJECT_TYPE, message);
            }
            refuse_if_taken(catalog, relation.schema, &name)?;
            catalog.put_relation(Relation { name, ..Relation::clone(relation) });
        } else if let Some(domain) = domain {
            refuse_if_taken(catalog, domain.schema, &name)?;
            let calls = |text: &str| domain.is_range() && users::calls(text, &domain.name);
            if let Some(user) = dependents::find(catalog, calls).first() {
                let what = format!("Renaming a type whose constructor {} calls", user.shown);
                return Err(Error::unsupported(what).into());
            }
            catalog.domains.insert(kind, Arc::new(Domain { name, ..Domain::clone(domain) }));
        }
        renames::follow(context, catalog)?;
        Ok(true)
    })
}

/// COMMENT ON TYPE and COMMENT ON DOMAIN.
pub(super) fn comment(
    context: &mut Context,
    name: &ObjectName,
    comment: Option<String>,
) -> Result<()> {
    context.change_catalog(|context, catalog| {
        let kind = find(context, catalog, name)?;
        let relation = relation_of_rows(kind).and_then(|oid| catalog.relation(oid));
        if let Some(composite) = relation.filter(|one| one.kind == RelationKind::Composite) {
            catalog.put_relation(Relation { comment, ..Relation::clone(composite) });
        } else if let Some(entry) = catalog.enums.get_mut(&kind) {
            Arc::make_mut(entry).comment = comment;
        } else if let Some(entry) = catalog.domains.get_mut(&kind) {
            Arc::make_mut(entry).comment = comment;
        } else {
            return Err(Error::unsupported("A comment on this type").into());
        }
        Ok(())
    })
}

/// ALTER TYPE … SET SCHEMA.
pub(super) fn set_schema(context: &mut Context, name: &ObjectName, schema: &Ident) -> Result<()> {
    context.change_catalog(|context, catalog| {
        let kind = find(context, catalog, name)?;
        let own = Ident::with_quote('"', parts(name).pop().unwrap_or_default());
        let (schema, name) = target(catalog, context, &vec![schema.clone(), own].into())?;
        if catalog.find_type(&[catalog.schema_name(schema), &name], &[]) != Some(kind) {
            refuse_if_taken(catalog, schema, &name)?;
        }
        let relation = relation_of_rows(kind).and_then(|oid| catalog.relation(oid));
        if let Some(composite) = relation.filter(|one| one.kind == RelationKind::Composite) {
            catalog.put_relation(Relation { schema, ..Relation::clone(composite) });
        } else if let Some(entry) = catalog.enums.get_mut(&kind) {
            Arc::make_mut(entry).schema = schema;
        } else if let Some(entry) = catalog.domains.get_mut(&kind) {
            Arc::make_mut(entry).schema = schema;
        } else {
            return refuse(state::WRONG_OBJECT_TYPE, format!("type {name} cannot be moved"));
        }
        renames::follow(context, catalog)
    })
}

fn find(context: &Context, catalog: &Catalog, name: &ObjectName) -> Result<u32, Error> {
    let parts = parts(name);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    catalog.find_type(&parts, &context.settings.search_path).ok_or_else(|| {
        Error::new(state::UNDEFINED_OBJECT, format!("type \"{}\" does not exist", parts.join(".")))
    })
}
