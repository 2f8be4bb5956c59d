//! CREATE SCHEMA, ALTER SCHEMA … RENAME TO, and ALTER TABLE … SET SCHEMA.

use sql_syntax::definition::CreateSchema;
use sql_syntax::tree::{Ident, Name};
use sql_types::error::{Error, state};
use std::sync::Arc;

use super::{access, find_table, skipping};
use crate::access::Access;
use crate::catalog::temporary;
use crate::catalog::{Catalog, INFORMATION_SCHEMA, PUBLIC, Schema};
use crate::context::Context;
use crate::names::folded;
use crate::outcome::{Fail, Result, refuse};

/// Returns its name.
pub(super) fn create(context: &mut Context, create: &CreateSchema) -> Result<String> {
    let (mut name, mut access) = (create.name.as_ref().map(folded), Access::default());
    if let Some(role) = &create.owner {
        name = name.or(Some(access::name_of(context, role)?));
        access.owner = access::new_owner(context, role)?;
    }
    let name = name.unwrap_or_default();
    context.change_catalog(|context, catalog| {
        if catalog.schema_named(&name).is_some() {
            let message = format!("schema \"{name}\" already exists");
            if create.if_not_exists {
                skipping(context, state::DUPLICATE_SCHEMA, message + ", skipping");
                return Ok(name);
            }
            return refuse(state::DUPLICATE_SCHEMA, message);
        }
        refuse_reserved(&name)?;
        let oid = catalog.take_oid();
        let schema = Schema { oid, name: name.clone(), access, comment: None };
        catalog.schemas.insert(oid, Arc::new(schema));
        Ok(name)
    })
}

fn refuse_reserved(name: &str) -> Result<()> {
    if !name.starts_with("pg_") {
        return Ok(());
    }
    let message = format!("unacceptable schema name \"{name}\"");
    let detail = "The prefix \"pg_\" is reserved for system schemas.";
    Err(Error::new(state::RESERVED_NAME, message).detail(detail).into())
}

pub(super) fn rename(context: &mut Context, from: &Ident, to: &Ident) -> Result<()> {
    let (from, to) = (folded(from), folded(to));
    context.change_catalog(|_, catalog| {
        let oid = catalog.schema_named(&from).ok_or_else(|| Catalog::schema_missing(&from))?;
        if catalog.schema_named(&to).is_some() {
            return refuse(state::DUPLICATE_SCHEMA, format!("schema \"{to}\" already exists"));
        }
        refuse_reserved(&to)?;
        let is_own = oid > PUBLIC && !matches!(oid, INFORMATION_SCHEMA | temporary::SCHEMA);
        let Some(schema) = catalog.schemas.get_mut(&oid).filter(|_| is_own) else {
            return Err(Error::unsupported("Another name for this schema").into());
        };
        Arc::make_mut(schema).name.clone_from(&to);
        Ok(())
    })
}

/// Moves a table, view or sequence, and the sequences that belong to it.
pub(super) fn move_relation(
    context: &mut Context,
    name: &Name,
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
    context.change_catalog(|_, catalog| {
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
        let own = catalog.relation(relation.oid).into_iter();
        let moved: Vec<_> = own.chain(catalog.sequences_of(relation.oid)).cloned().collect();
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
        Ok(())
    })
}
