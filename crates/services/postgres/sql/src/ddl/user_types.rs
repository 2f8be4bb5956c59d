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
use sqlparser::ast::{AlterType, AlterTypeOperation, ObjectName};

pub(super) use self::attributes::alter_composite;
pub(super) use self::ranges::create_range;
pub(crate) use self::stored_values::follow_type_changes;
pub(super) use self::stored_values::stored_columns;
pub(super) use self::users::{drop_users, drop_users_of_rows, drop_users_of_schema};
use super::domains::refuse_if_taken;
use super::{dependents, renames};
use crate::catalog::{Domain, Relation, RelationKind};
use crate::context::Context;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};

/// Members below this feature level know neither vectors, `ltree`, geometric types and users'
/// ranges, nor stored values of composite types.
const TYPES_LEVEL: u32 = 6;

pub(super) fn require_level(context: &mut Context, what: &str) -> Result<()> {
    if context.transaction()?.feature_level() >= TYPES_LEVEL {
        return Ok(());
    }
    let message = format!("{what} needs feature level {TYPES_LEVEL}");
    Err(Error::new(state::FEATURE_NOT_SUPPORTED, message)
        .hint("Finish the upgrade of the cluster first.")
        .into())
}

/// ALTER TYPE … RENAME TO of a composite type, range or domain. Returns whether it was that.
pub(super) fn rename(context: &mut Context, alter: &AlterType) -> Result<bool> {
    let AlterTypeOperation::Rename(rename) = &alter.operation else { return Ok(false) };
    let (known, parts) = (context.catalog()?, parts(&alter.name));
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let kind = known.find_type(&parts, &context.settings.search_path).unwrap_or(0);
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
    let parts = parts(name);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    context.change_catalog(|context, catalog| {
        let Some(kind) = catalog.find_type(&parts, &context.settings.search_path) else {
            return refuse(
                state::UNDEFINED_OBJECT,
                format!("type \"{}\" does not exist", parts.join(".")),
            );
        };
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
