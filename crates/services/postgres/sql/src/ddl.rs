//! DDL: statements that change descriptors, and the rows that have to follow.
//!
//! A change is part of the client's transaction: ROLLBACK takes it back, and a concurrent one of
//! related objects that commits first makes this one fail. It keeps writers away from the tables
//! that it changes.

pub(crate) mod access;
mod alter_table;
mod changefeeds;
mod collations;
mod comments;
mod constraints;
mod create_table;
mod databases;
mod dependents;
mod drops;
mod extensions;
mod immutable;
mod indexes;
mod inheritance;
mod locked_tables;
mod partitions;
mod proofs;
pub(crate) mod publications;
mod rebuild;
mod renames;
mod routines;
mod schemas;
mod search;
mod sequences;
mod shards;
mod temporary_views;
mod triggers;
mod user_types;
mod views;
mod whole_rows;

use std::sync::Arc;

use sql_syntax::definition::{
    CollatedType, CreateSchema, Definition, ObjectKind, StorageParameter,
};
use sql_syntax::tree::Name;
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, element_of};
use sql_types::value::datum::Row;

pub(crate) use changefeeds::{check_changefeeds, follow_partitions};
pub(crate) use collations::collated::settle_collations;
pub(crate) use constraints::deferral::set_constraints;
pub(crate) use databases::template::{DatabaseCopy, register_copy};
pub(crate) use dependents::settle_drops;
pub(crate) use drops::drop_temporary;
pub(crate) use indexes::index_build::{BuildStatement, IndexBuild};
pub(crate) use indexes::key_formats::settle_key_formats;
pub(crate) use indexes::reindex::reset_witnesses;
pub(crate) use locked_tables::{lock_changed, lock_referring, lock_tables};
pub(crate) use renames::follow_renames;
pub(crate) use temporary_views::record_shared_names;
pub(crate) use user_types::follow_type_changes;
pub(crate) use user_types::system_rows::check_system_row_types;

use self::indexes::{index_build, reindex};
use self::user_types::domains;
use crate::access::{Privileges, denied};
use crate::bind::{Binder, missing_relation};
use crate::catalog::temporary;
use crate::catalog::{Catalog, Relation, Schema, TEMPORARY_SCHEMA};
use crate::context::large_objects::is_own_table;
use crate::context::{Context, require_level};
use crate::execute::evaluate::evaluate_all;
use crate::names;
use crate::outcome::{Result, refuse};

/// Descriptors have aggregates, nondeterministic collations and the grants of PostgreSQL 17 from
/// this feature level on.
const LEVEL_7: u32 = 7;
/// Descriptors have arrays of domains, and functions that differ only in domains, from this one on.
const DOMAIN_TYPES_LEVEL: u32 = 8;

/// Runs the statement, and returns its command tag.
pub(crate) fn run(context: &mut Context, definition: &Definition) -> Result<String> {
    if let Definition::Unsupported(error) = definition {
        return Err(Error::from(error.clone()).into());
    }
    access::authorize(context, definition)?;
    let mut written = None;
    match definition {
        Definition::Access(statement) => access::run(context, statement)?,
        Definition::Database(change) => databases::run(context, change)?,
        Definition::MoveRows(statement) => shards::move_rows(context, statement)?,
        Definition::Reindex(statement) => context.defining(|it| reindex::run(it, statement))?,
        _ => {
            context.refuse_if_read_only(definition.tag())?;
            written =
                context.defining(|it| match locked_tables::lets_writers_pass(definition) {
                    true => it.without_table_locks(|it| define(it, definition)),
                    false => define(it, definition),
                })?;
        }
    }
    access::note_for_audit(context, definition);
    Ok(written.map_or_else(|| definition.tag().to_owned(), |rows| format!("SELECT {rows}")))
}

/// Returns the number of rows that a query has written into a new relation.
fn define(context: &mut Context, definition: &Definition) -> Result<Option<usize>> {
    match definition {
        Definition::CreateTableAs(create) if create.is_materialized => {
            return views::materialized::create(context, create);
        }
        Definition::CreateTableAs(create) => return create_table::create_as(context, create),
        Definition::CreateTable(create) => create_table::run(context, create),
        Definition::AlterTable(alter) => alter_table::run(context, alter),
        Definition::CreateIndex(create) => {
            constraints::create_index(context, create, index_build::Fill::Now)
        }
        Definition::AlterIndex { name, if_exists, change } => {
            constraints::alter_index::run(context, name, *if_exists, change)
        }
        Definition::Truncate(truncate) => drops::truncate(context, truncate),
        Definition::CreateView(create) => views::create_view(context, create),
        Definition::Refresh(refresh) => views::materialized::refresh(context, refresh),
        Definition::CreateSequence(create) => sequences::create(context, create),
        Definition::AlterSequence { name, if_exists, options } => {
            sequences::alter(context, name, *if_exists, options)
        }
        Definition::CreateSchema(create) => create_schema(context, create),
        Definition::RenameSchema { name, to } => schemas::rename(context, name, to),
        Definition::SetSchema {
            kind: ObjectKind::Type | ObjectKind::Domain, name, schema, ..
        } => user_types::set_schema(context, name, schema),
        Definition::SetSchema { name, if_exists, schema, .. } => {
            schemas::move_relation(context, name, *if_exists, schema)
        }
        Definition::Drop(drop) => drops::run(context, drop),
        Definition::DropMissing { kind, name, if_exists, .. } => {
            drops::drop_missing(context, kind, name, *if_exists)
        }
        Definition::Comment { object, comment } => comments::run(context, object, comment.clone()),
        Definition::CreateChangefeed(create) => changefeeds::create(context, create),
        Definition::SnapshotChangefeed(name) => changefeeds::snapshot(context, name),
        Definition::Statistics { table, .. } => {
            table.iter().try_for_each(|table| find_table(context, table).map(drop))
        }
        other => define_type_or_code(context, other),
    }?;
    Ok(None)
}

fn define_type_or_code(context: &mut Context, definition: &Definition) -> Result<()> {
    match definition {
        Definition::CreateExtension { name, if_not_exists, schema, cascade } => {
            if *cascade {
                extensions::create_required(context, name, schema.as_ref())?;
            }
            extensions::create(context, name, *if_not_exists, schema.as_ref())
        }
        Definition::CreateType { name, definition } => {
            user_types::create_type(context, name, definition)
        }
        Definition::AlterType { name, change } => user_types::alter_type(context, name, change),
        Definition::CreateDomain(create) => domains::create(context, create),
        Definition::AlterDomain { name, change } => domains::alter(context, name, change),
        Definition::CreateCollation { name, if_not_exists, source } => {
            collations::create(context, name, *if_not_exists, source)
        }
        Definition::AlterCollation { name, change } => collations::alter(context, name, change),
        Definition::CreateSearchConfiguration { name, source } => {
            search::create(context, name, source)
        }
        Definition::AlterSearchConfiguration { name, change } => {
            search::alter(context, name, change)
        }
        Definition::CreatePublication(create) => publications::create(context, create),
        Definition::AlterPublication { name, change } => publications::alter(context, name, change),
        Definition::CreateRoutine(create) => routines::create(context, create),
        Definition::AlterRoutine { kind, routine, change } => {
            routines::alter(context, *kind, routine, change)
        }
        Definition::DropRoutines { kind, routines: signatures, if_exists, cascade } => {
            routines::drop(context, *kind, signatures, *if_exists, *cascade)
        }
        Definition::CreateTrigger(create) => triggers::create(context, create),
        Definition::RenameTrigger { name, table, to } => triggers::rename(context, name, table, to),
        Definition::DropTrigger { name, table, if_exists } => {
            triggers::drop(context, name, table, *if_exists)
        }
        other => unreachable!("{} has run before", other.tag()),
    }
}

fn is_index(context: &mut Context, name: &Name) -> Result<bool> {
    let catalog = context.catalog()?;
    Ok(reindex::index_named(context, &catalog, name).is_some())
}

/// The statements within CREATE SCHEMA find and create everything in the new schema first.
fn create_schema(context: &mut Context, create: &CreateSchema) -> Result<()> {
    let name = schemas::create(context, create)?;
    if create.elements.is_empty() {
        return Ok(());
    }
    let (catalog, principal) = (context.catalog()?, context.principal()?);
    let schema = catalog.schema_named(&name).and_then(|oid| catalog.schemas.get(&oid));
    let owner = schema.and_then(|schema| schema.access.owner.as_ref());
    let owner = owner.filter(|owner| principal.is_member_of(owner)).unwrap_or(&principal.name);
    // The search path returns with the role.
    context.as_owner(owner, |context| {
        let outside = context.settings.search_path.iter().cloned();
        context.settings.search_path = std::iter::once(name).chain(outside).collect();
        create.elements.iter().try_for_each(|element| run(context, element).map(drop))
    })
}

/// Finds a table, view or sequence; it must exist.
pub(crate) fn find_table(context: &mut Context, name: &Name) -> Result<Arc<Relation>> {
    if let (Some(schema), _) = names::qualified(name)?
        && context.catalog()?.schema_named(&schema).is_none()
    {
        return Err(Catalog::schema_missing(&schema).into());
    }
    Binder::new(context, Vec::new()).relation(name)
}

/// A type with its collation, and the domain that names it.
fn declared_type(context: &mut Context, kind: &CollatedType) -> Result<(DataType, Option<u32>)> {
    let mut binder = Binder::new(context, Vec::new());
    let (mut data_type, domain) = binder.type_with_domain(&kind.name)?;
    if let Some(name) = &kind.collation {
        data_type = binder.declared(data_type, &names::parts(name))?;
    }
    require_stored(context, domain)?;
    Ok((data_type, domain))
}

/// Rejects a domain that older nodes would not check.
fn require_stored(context: &mut Context, domain: Option<u32>) -> Result<()> {
    match domain.and_then(element_of) {
        Some(_) => require_level(context, DOMAIN_TYPES_LEVEL, "an array of a domain"),
        None => Ok(()),
    }
}

/// `fillfactor=100` and others, as the descriptor of a table or view has them.
fn storage_options(parameters: &[StorageParameter]) -> Vec<String> {
    parameters.iter().map(|one| format!("{}={}", one.name, one.value).to_lowercase()).collect()
}

/// Finds it in a catalog that is being changed.
fn find_in(catalog: &Catalog, context: &Context, name: &Name) -> Result<Arc<Relation>> {
    names::refuse_other_database(name, &context.database)?;
    let parts = names::parts(name);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let found = catalog.find_relation(&parts, &context.settings.search_path);
    match found.and_then(|oid| catalog.relation(oid)) {
        Some(relation) if is_own_table(relation) && !context.roles.is_server => {
            Err(denied(relation.securable()).into())
        }
        Some(relation) => Ok(relation.clone()),
        None => Err(missing_relation(&parts).into()),
    }
}

/// The schema in which something is created, and its name there.
fn target(catalog: &Catalog, context: &Context, name: &Name) -> Result<(u32, String)> {
    names::refuse_other_database(name, &context.database)?;
    let (schema, name) = names::qualified(name)?;
    let found = match &schema {
        Some(schema) => catalog.schema_named(schema),
        None => {
            let principal = context.roles.known.principal(context.settings.current_user());
            let named = context.settings.search_path.iter();
            let mut named = named.filter_map(|name| catalog.securable(catalog.schema_named(name)?));
            named.find(|schema| principal.has(Privileges::USAGE, *schema)).map(|schema| schema.oid)
        }
    };
    match (found, schema) {
        (Some(temporary::SCHEMA), _) => Err(Error::unsupported("This as a temporary one").into()),
        (Some(schema), _)
            if schema >= crate::catalog::PUBLIC && schema != crate::catalog::INFORMATION_SCHEMA =>
        {
            Ok((schema, name))
        }
        (Some(schema), _) if context.roles.is_server => Ok((schema, name)),
        (Some(_), _) => refuse(state::INSUFFICIENT_PRIVILEGE, "system catalogs cannot be changed"),
        (None, Some(schema)) => Err(Catalog::schema_missing(&schema).into()),
        (None, None) => refuse(state::INVALID_SCHEMA, "no schema has been selected to create in"),
    }
}

/// As [`target`], for what can be temporary.
fn any_target(
    catalog: &mut Catalog,
    context: &Context,
    name: &Name,
    is_temporary: bool,
) -> Result<(u32, String)> {
    let (schema, plain) = names::qualified(name)?;
    if schema.as_deref() != Some(TEMPORARY_SCHEMA) && !is_temporary {
        return target(catalog, context, name);
    }
    if schema.is_some_and(|schema| schema != TEMPORARY_SCHEMA) {
        let message = "cannot create temporary relation in non-temporary schema";
        return refuse(state::INVALID_TABLE_DEFINITION, message);
    }
    let oid = temporary::SCHEMA;
    let name = format!("{TEMPORARY_SCHEMA}_{}", context.process_id);
    if !catalog.schemas.contains_key(&oid) {
        catalog.schemas.insert(oid, Schema { oid, name, ..Schema::default() }.into());
    }
    Ok((oid, plain))
}

/// `IF NOT EXISTS` tells that it did nothing.
fn skipping(context: &mut Context, code: crate::SqlState, message: String) {
    context.notice("NOTICE", Error::new(code, message));
}

/// The values of a row of which nothing is given.
pub(crate) fn default_row(context: &mut Context, table: &Relation) -> Result<Row> {
    let defaults = Binder::new(context, Vec::new()).defaults(table)?;
    evaluate_all(&defaults, &[], context)
}

/// Whether all nodes can read the descriptor fields of feature level 6.
pub(crate) fn has_level_6(context: &mut Context) -> Result<bool> {
    Ok(context.transaction()?.feature_level() >= sql_rows::limits::STAGES_LEVEL)
}

fn require_level_6(context: &mut Context, what: &str) -> Result<()> {
    require_level(context, sql_rows::limits::STAGES_LEVEL, what)
}

fn require_level_7(context: &mut Context, what: &str) -> Result<()> {
    require_level(context, LEVEL_7, what)
}

fn require_level_8(context: &mut Context, what: &str) -> Result<()> {
    require_level(context, 8, what)
}

fn has_level_7(context: &mut Context) -> Result<bool> {
    Ok(context.transaction()?.feature_level() >= LEVEL_7)
}
