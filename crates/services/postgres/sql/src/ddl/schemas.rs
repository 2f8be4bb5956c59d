//! ALTER SCHEMA … RENAME TO, and ALTER TABLE … SET SCHEMA. What is stored names schemas other than
//! public, and follows.

use sql_types::error::{Error, state};
use sqlparser::ast::{AlterSchema, AlterSchemaOperation, Ident, ObjectName};

use super::{dependents, find_table, renames, skipping};
use crate::catalog::{Catalog, INFORMATION_SCHEMA, PUBLIC, Relation};
use crate::context::Context;
use crate::names::{folded, parts};
use crate::outcome::{Fail, Result, refuse};
use crate::temporary;

pub(super) fn alter(context: &mut Context, alter: &AlterSchema) -> Result<()> {
    let from = parts(&alter.name).pop().unwrap_or_default();
    let [AlterSchemaOperation::Rename { name }] = alter.operations.as_slice() else {
        return Err(Error::unsupported("This change of a schema").into());
    };
    let to = parts(name).pop().unwrap_or_default();
    context.change_catalog(|context, catalog| {
        let oid = catalog.schema_named(&from).ok_or_else(|| Catalog::schema_missing(&from))?;
        if catalog.schema_named(&to).is_some() {
            return refuse(state::DUPLICATE_SCHEMA, format!("schema \"{to}\" already exists"));
        }
        super::objects::refuse_reserved(&to)?;
        let is_own = oid > PUBLIC && !matches!(oid, INFORMATION_SCHEMA | temporary::SCHEMA);
        let Some(schema) = catalog.schemas.get_mut(&oid).filter(|_| is_own) else {
            return Err(Error::unsupported("Another name for this schema").into());
        };
        schema.name.clone_from(&to);
        renames::follow(context, catalog)?;
        if dependents::call_into(catalog, &from) {
            let what = "Another name for a schema whose functions defaults, checks, indexes or \
                        views use";
            return Err(Error::unsupported(what).into());
        }
        Ok(())
    })
}

/// Moves a table, view or sequence, and the sequences that belong to it.
pub(super) fn move_relation(
    context: &mut Context,
    name: &ObjectName,
    if_exists: bool,
    schema: &Ident,
) -> Result<()> {
    let relation = match find_table(context, name) {
        Err(Fail::Error(error)) if if_exists && error.code == state::UNDEFINED_TABLE => {
            skipping(context, state::SUCCESS, error.message.clone() + ", skipping");
            return Ok(());
        }
        found => found?,
    };
    let schema = folded(schema);
    context.change_catalog(|context, catalog| {
        let to = catalog.schema_named(&schema).ok_or_else(|| Catalog::schema_missing(&schema))?;
        if to == relation.schema {
            return Ok(());
        }
        if to == temporary::SCHEMA || relation.schema == temporary::SCHEMA {
            let message = "cannot move objects into or out of temporary schemas";
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        if to < PUBLIC || to == INFORMATION_SCHEMA {
            let message = "system catalogs cannot be changed";
            return refuse(state::INSUFFICIENT_PRIVILEGE, message);
        }
        let belongs = |other: &Relation| {
            let owner = other.sequence.as_ref().and_then(|sequence| sequence.owner);
            other.oid == relation.oid || owner.is_some_and(|(table, _)| table == relation.oid)
        };
        let moved: Vec<_> =
            catalog.relations.values().filter(|other| belongs(other)).cloned().collect();
        for relation in moved {
            let indexes = relation.indexes.iter().map(|index| &index.name);
            for name in std::iter::once(&relation.name).chain(indexes) {
                if catalog.is_taken(to, name) {
                    let message =
                        format!("relation \"{name}\" already exists in schema \"{schema}\"");
                    return refuse(state::DUPLICATE_TABLE, message);
                }
            }
            let mut relation = (*relation).clone();
            relation.schema = to;
            catalog.put_relation(relation);
        }
        renames::follow(context, catalog)
    })
}
