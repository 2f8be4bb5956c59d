//! Types that users define, and what holds for all of them.

mod attributes;
mod definition;
pub(super) mod domains;
mod ranges;
mod stored_values;
pub(super) mod system_rows;
mod users;

use std::sync::Arc;

use sql_syntax::tree::{Ident, Name};
use sql_types::error::{Error, state};
use sql_types::value::data_type::relation_of_rows;

use self::attributes::alter_composite;
pub(super) use self::definition::{alter_type, create_type};
use self::domains::refuse_if_taken;
use self::ranges::create_range;
pub(crate) use self::stored_values::follow_type_changes;
pub(super) use self::stored_values::stored_columns;
pub(super) use self::users::{
    drop_users, drop_users_of_collation, drop_users_of_rows, drop_users_of_schema,
};
use super::target;
use crate::catalog::{Catalog, Relation, RelationKind};
use crate::context::Context;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};

/// ALTER TYPE … RENAME TO.
pub(super) fn rename(context: &mut Context, name: &Name, to: &Ident) -> Result<()> {
    context.change_catalog(|context, catalog| {
        let (kind, name) = (find(context, catalog, name)?, folded(to));
        let relation = relation_of_rows(kind).and_then(|oid| catalog.relation(oid)).cloned();
        if let Some(table) = relation.as_ref().filter(|one| one.kind != RelationKind::Composite) {
            let message = format!("{} is a table's row type", table.name);
            return refuse(state::WRONG_OBJECT_TYPE, message);
        }
        let Some(schema) = catalog.securable_of_type(kind).and_then(|found| found.schema) else {
            return refuse(state::INSUFFICIENT_PRIVILEGE, "system catalogs cannot be changed");
        };
        refuse_if_taken(catalog, schema, &name)?;
        if let Some(composite) = relation {
            catalog.put_relation(Relation { name, ..Relation::clone(&composite) });
        } else if let Some(entry) = catalog.enums.get_mut(&kind) {
            Arc::make_mut(entry).name = name;
        } else if let Some(entry) = catalog.domains.get_mut(&kind) {
            Arc::make_mut(entry).name = name;
        }
        Ok(())
    })
}

/// COMMENT ON TYPE and COMMENT ON DOMAIN.
pub(super) fn comment(context: &mut Context, name: &Name, comment: Option<String>) -> Result<()> {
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
pub(super) fn set_schema(context: &mut Context, name: &Name, schema: &Ident) -> Result<()> {
    context.change_catalog(|context, catalog| {
        let kind = find(context, catalog, name)?;
        let own = Ident::new(parts(name).pop().unwrap_or_default());
        let (schema, name) = target(catalog, context, &Name(vec![schema.clone(), own]))?;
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
        Ok(())
    })
}

pub(super) fn find(context: &Context, catalog: &Catalog, name: &Name) -> Result<u32, Error> {
    let parts = parts(name);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    catalog.find_type(&parts, &context.settings.search_path).ok_or_else(|| {
        Error::new(state::UNDEFINED_OBJECT, format!("type \"{}\" does not exist", parts.join(".")))
    })
}
