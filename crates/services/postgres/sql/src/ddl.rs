//! DDL: statements that change descriptors, and the rows that have to follow.
//!
//! A change is part of the client's transaction: ROLLBACK takes it back, and a concurrent one of
//! related objects that commits first makes this one fail. It keeps writers away from the tables
//! that it changes.

pub(crate) mod access;
mod alter_table;
mod constraints;
mod create_table;
mod databases;
mod dependents;
mod domains;
mod drops;
mod expression_text;
mod extensions;
mod identity;
mod immutable;
mod index_build;
mod inheritance;
mod inverted;
mod locked_tables;
mod materialized;
mod objects;
mod overloads;
mod partition_rules;
mod partitions;
mod proofs;
mod rebuild;
mod reindex;
mod renames;
mod retyped_keys;
mod routines;
mod schemas;
mod sequences;
mod shards;
mod table_like;
mod triggers;
mod user_types;
mod using_index;
mod widening;

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::datum::Row;
use sqlparser::ast::{self, ObjectName, ObjectType, Statement};

pub(crate) use databases::change_databases;
pub(crate) use drops::drop_temporary;
pub(crate) use index_build::{BuildStatement, IndexBuild};
pub(crate) use locked_tables::{lock_changed, lock_referring};
pub(crate) use objects::changefeeds::check_changefeeds;
pub(crate) use objects::collated::settle_collations;
pub(crate) use objects::collations::warn_of_ignored_collation;
pub(crate) use reindex::reset_witnesses;
pub(crate) use sequences::alter_sequence;
pub(crate) use shards::move_rows;
pub(crate) use user_types::follow_type_changes;

use crate::access::Privileges;
use crate::bind::{Binder, missing_relation};
use crate::catalog::{Catalog, Relation, Schema, TEMPORARY_SCHEMA};
use crate::context::Context;
use crate::execute::evaluate::evaluate_all;
use crate::names;
use crate::outcome::{Result, refuse};
use crate::parser::routine::{Commented, Program, RoutineKind};
use crate::parser::{Command, ObjectChange, Utility};
use crate::temporary;

/// Runs a utility statement that needs nothing of the session; `None` if this is none.
pub(crate) fn run_utility(context: &mut Context, utility: &Utility) -> Result<Option<String>> {
    access::authorize_utility(context, utility)?;
    match utility {
        Utility::Access(statement) => {
            access::run(context, statement).map(|()| Some(statement.tag.to_owned()))
        }
        Utility::Database(change) if !change.needs_own_transaction() => {
            change_databases(context, change).map(Some)
        }
        Utility::Program(Program::Do { .. }) => run_authorized(context, utility),
        _ => context.defining(|context| run_authorized(context, utility)),
    }
}

fn run_authorized(context: &mut Context, utility: &Utility) -> Result<Option<String>> {
    let tag = match utility {
        Utility::Maintenance { tag, tables } => {
            let takes_indexes = matches!(*tag, "ALTER INDEX" | "ALTER TABLE");
            for table in tables {
                if !(takes_indexes && is_index(context, table)?) {
                    find_table(context, table)?;
                }
            }
            *tag
        }
        Utility::Ignored { tag, warning } => {
            context.notice("WARNING", warning.clone());
            *tag
        }
        Utility::Reindex(statement) => {
            reindex::run(context, statement)?;
            "REINDEX"
        }
        Utility::SetConstraints { names, deferred } => {
            constraints::deferral::set_constraints(context, names, *deferred)?;
            "SET CONSTRAINTS"
        }
        Utility::AlterSequence { name, if_exists, changes } => {
            alter_sequence(context, name, *if_exists, changes)?;
            "ALTER SEQUENCE"
        }
        Utility::SetSchema { tag: "ALTER TYPE", name, schema, .. } => {
            user_types::set_schema(context, name, schema)?;
            "ALTER TYPE"
        }
        Utility::SetSchema { tag, name, if_exists, schema } => {
            schemas::move_relation(context, name, *if_exists, schema)?;
            *tag
        }
        Utility::Program(program) => run_program(context, program)?,
        Utility::Object(change) => return change_object(context, change).map(Some),
        Utility::CreateSchema { schema, elements } => {
            create_schema(context, schema, elements)?;
            "CREATE SCHEMA"
        }
        Utility::DropMissing { tag, kind, name, if_exists } => {
            let message = format!("{kind} {name} does not exist");
            if !if_exists {
                let code = match *kind {
                    "aggregate" | "operator" => state::UNDEFINED_FUNCTION,
                    _ => state::UNDEFINED_OBJECT,
                };
                return refuse(code, message);
            }
            skipping(context, state::SUCCESS, message + ", skipping");
            *tag
        }
        Utility::CommentConstraint { constraint, owner, is_domain, comment } => {
            context.without_table_locks(|it| match is_domain {
                true => constraints::comment::of_domain(it, constraint, owner),
                false => constraints::comment::of_table(it, constraint, owner, comment.clone()),
            })?;
            "COMMENT"
        }
        Utility::Unsupported(what) => return Err(Error::unsupported(what).into()),
        _ => return Ok(None),
    };
    Ok(Some(tag.to_owned()))
}

fn is_index(context: &mut Context, name: &ObjectName) -> Result<bool> {
    let catalog = context.catalog()?;
    Ok(reindex::index_named(context, &catalog, name).is_some())
}

/// The statements within CREATE SCHEMA find and create everything in the new schema first.
fn create_schema(context: &mut Context, schema: &Command, elements: &[Command]) -> Result<()> {
    let run_one = |context: &mut Context, command: &Command| match command {
        Command::Statement(statement) => run(context, statement).map(drop),
        Command::Utility(utility) => run_utility(context, utility).map(drop),
        Command::Empty => Ok(()),
    };
    run_one(context, schema)?;
    let Command::Statement(statement) = schema else { return Ok(()) };
    let Statement::CreateSchema { schema_name, .. } = &**statement else { return Ok(()) };
    let name = objects::schema_name(schema_name);
    let (catalog, principal) = (context.catalog()?, context.principal()?);
    let schema = catalog.schema_named(&name).and_then(|oid| catalog.schemas.get(&oid));
    let owner = schema.and_then(|schema| schema.access.owner.as_ref());
    let owner = owner.filter(|owner| principal.is_member_of(owner)).unwrap_or(&principal.name);
    // The search path returns with the role.
    context.as_owner(owner, |context| {
        let outside = context.settings.search_path.iter().cloned();
        context.settings.search_path = std::iter::once(name).chain(outside).collect();
        elements.iter().try_for_each(|element| run_one(context, element))
    })
}

fn change_object(context: &mut Context, change: &ObjectChange) -> Result<String> {
    context.refuse_if_read_only("DDL")?;
    let tag = match change {
        ObjectChange::CreateMaterialized { create, with_data } => {
            return materialized::create(context, create, *with_data);
        }
        ObjectChange::Changefeed(statement) => objects::changefeeds::run(context, statement)?,
        ObjectChange::Collation(statement) => objects::collations::run(context, statement)?,
        ObjectChange::CreateDomain(create) => {
            domains::create(context, create)?;
            "CREATE DOMAIN"
        }
        ObjectChange::AlterDomain { name, change } => {
            domains::alter(context, name, change)?;
            "ALTER DOMAIN"
        }
        ObjectChange::AlterIndex { name, if_exists, change } => {
            constraints::alter_index::run(context, name, *if_exists, change)?;
            "ALTER INDEX"
        }
        ObjectChange::AlterIdentity { table, column, changes } => {
            identity::alter(context, table, column, changes)?;
            "ALTER TABLE"
        }
        ObjectChange::DropDomains { names, if_exists, cascade } => {
            domains::drop(context, names, *if_exists, *cascade)?;
            "DROP DOMAIN"
        }
    };
    Ok(tag.to_owned())
}

fn run_program(context: &mut Context, program: &Program) -> Result<&'static str> {
    if !matches!(program, Program::Do { .. }) {
        context.refuse_if_read_only("DDL")?;
    }
    let kind_tag = |kind: RoutineKind, tags: [&'static str; 3]| match kind {
        RoutineKind::Function => tags[0],
        RoutineKind::Procedure => tags[1],
        RoutineKind::Any => tags[2],
    };
    Ok(match program {
        Program::Create(create) => {
            routines::create(context, create)?;
            if create.is_procedure { "CREATE PROCEDURE" } else { "CREATE FUNCTION" }
        }
        Program::Drop { kind, routines: signatures, if_exists, cascade } => {
            routines::drop(context, *kind, signatures, *if_exists, *cascade)?;
            kind_tag(*kind, ["DROP FUNCTION", "DROP PROCEDURE", "DROP ROUTINE"])
        }
        Program::Alter { kind, routine, change } => {
            routines::alter(context, *kind, routine, change)?;
            kind_tag(*kind, ["ALTER FUNCTION", "ALTER PROCEDURE", "ALTER ROUTINE"])
        }
        Program::CreateTrigger(create) => {
            triggers::create(context, create)?;
            "CREATE TRIGGER"
        }
        Program::DropTrigger { name, table, if_exists } => {
            triggers::drop(context, name, table, *if_exists)?;
            "DROP TRIGGER"
        }
        Program::RenameTrigger { name, table, new } => {
            triggers::rename(context, name, table, new)?;
            "ALTER TRIGGER"
        }
        Program::Do { language, body } => {
            if language != "plpgsql" {
                let message =
                    format!("language \"{language}\" does not support inline code execution");
                return refuse(state::FEATURE_NOT_SUPPORTED, message);
            }
            crate::plpgsql::run_block(context, body)?;
            "DO"
        }
        Program::Comment { object, comment } => {
            match object {
                Commented::Routine(kind, signature) => {
                    routines::comment(context, *kind, signature, comment.clone())?;
                }
                Commented::Trigger { name, table } => {
                    let comment = comment.clone();
                    context
                        .without_table_locks(|it| triggers::comment(it, name, table, comment))?;
                }
            }
            "COMMENT"
        }
        Program::AlterComposite { name, changes } => {
            user_types::alter_composite(context, name, changes)?;
            "ALTER TYPE"
        }
    })
}

/// Runs the statement, and returns its command tag.
pub(crate) fn run(context: &mut Context, statement: &Statement) -> Result<String> {
    access::authorize(context, statement)?;
    context.defining(|context| match locked_tables::lets_writers_pass(statement) {
        true => context.without_table_locks(|context| run_statement(context, statement)),
        false => run_statement(context, statement),
    })
}

fn run_statement(context: &mut Context, statement: &Statement) -> Result<String> {
    if !matches!(statement, Statement::Lock(_)) {
        context.refuse_if_read_only(&first_words(statement))?;
    }
    let tag = match statement {
        Statement::CreateTable(create) => return create_table::run(context, create),
        Statement::AlterTable(alter) => {
            alter_table::run(context, alter)?;
            "ALTER TABLE"
        }
        Statement::AlterView(alter) => alter_table::run_view(context, alter)?,
        Statement::CreateIndex(create) => {
            constraints::create_index(context, create, index_build::Fill::Now)?;
            "CREATE INDEX"
        }
        Statement::Truncate(truncate) => {
            drops::truncate(context, truncate)?;
            "TRUNCATE TABLE"
        }
        Statement::Drop { object_type, if_exists, names, cascade, .. } => {
            return drops::drop(context, object_type, names, *if_exists, *cascade);
        }
        Statement::CreateSequence { temporary, if_not_exists, name, sequence_options, .. } => {
            sequences::create(context, name, *if_not_exists, *temporary, sequence_options)?;
            "CREATE SEQUENCE"
        }
        Statement::CreateView(create) => {
            objects::create_view(context, create)?;
            "CREATE VIEW"
        }
        Statement::CreateSchema { schema_name, if_not_exists, .. } => {
            objects::create_schema(context, schema_name, *if_not_exists)?;
            "CREATE SCHEMA"
        }
        Statement::CreateType { name, representation } => {
            objects::create_type(context, name, representation.as_ref())?;
            "CREATE TYPE"
        }
        Statement::AlterType(alter) => {
            objects::alter_type(context, alter)?;
            "ALTER TYPE"
        }
        Statement::Comment { object_type, object_name, comment, .. } => {
            objects::comment(context, *object_type, object_name, comment.clone())?;
            "COMMENT"
        }
        Statement::Lock(lock) => {
            locked_tables::run(context, lock)?;
            "LOCK TABLE"
        }
        other => run_more(context, other)?,
    };
    Ok(tag.to_owned())
}

/// Statements that are seldom used.
fn run_more(context: &mut Context, statement: &Statement) -> Result<&'static str> {
    Ok(match statement {
        Statement::RefreshMaterializedView(refresh) => {
            materialized::refresh(context, refresh)?;
            "REFRESH MATERIALIZED VIEW"
        }
        Statement::CreateExtension(create) => {
            extensions::create(context, create)?;
            "CREATE EXTENSION"
        }
        Statement::AlterSchema(alter) => {
            schemas::alter(context, alter)?;
            "ALTER SCHEMA"
        }
        Statement::DropExtension(drop) => {
            extensions::drop(context, drop)?;
            "DROP EXTENSION"
        }
        other => return Err(Error::unsupported(first_words(other)).into()),
    })
}

/// `CREATE TABLE` and the like, for messages.
fn first_words(statement: &Statement) -> String {
    let text = statement.to_string();
    text.split_whitespace().take(2).collect::<Vec<_>>().join(" ")
}

/// Finds a table, view or sequence; it must exist.
pub(crate) fn find_table(context: &mut Context, name: &ObjectName) -> Result<Arc<Relation>> {
    if let (Some(schema), _) = names::qualified(name)?
        && context.catalog()?.schema_named(&schema).is_none()
    {
        return Err(Catalog::schema_missing(&schema).into());
    }
    Binder::new(context, Vec::new()).relation(name)
}

/// An expression over a table as its descriptor would have it.
pub(crate) fn stored_expression(context: &Context, table: &Relation, value: &ast::Expr) -> String {
    let columns = crate::write::named_columns(table);
    expression_text::Writer::new(context, &columns)
        .condition(crate::parser::split_collation(value).0)
}

/// Finds it in a catalog that is being changed.
fn find_in(catalog: &Catalog, context: &Context, name: &ObjectName) -> Result<Arc<Relation>> {
    names::refuse_other_database(name, &context.database)?;
    let parts = names::parts(name);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let found = catalog.find_relation(&parts, &context.settings.search_path);
    match found.and_then(|oid| catalog.relation(oid)) {
        Some(relation) => Ok(relation.clone()),
        None => Err(missing_relation(&parts).into()),
    }
}

/// The schema in which something is created, and its name there.
fn target(catalog: &Catalog, context: &Context, name: &ObjectName) -> Result<(u32, String)> {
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
        (Some(_), _) => refuse(state::INSUFFICIENT_PRIVILEGE, "system catalogs cannot be changed"),
        (None, Some(schema)) => Err(Catalog::schema_missing(&schema).into()),
        (None, None) => refuse(state::INVALID_SCHEMA, "no schema has been selected to create in"),
    }
}

/// As [`target`], for what can be temporary.
fn any_target(
    catalog: &mut Catalog,
    context: &Context,
    name: &ObjectName,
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
    catalog.schemas.entry(oid).or_insert(Schema { oid, name, ..Schema::default() });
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

/// Rejects a definition that nodes of the previous release would misread.
fn require_level_6(context: &mut Context, what: &str) -> Result<()> {
    if has_level_6(context)? {
        return Ok(());
    }
    let error = Error::new(state::FEATURE_NOT_SUPPORTED, format!("{what} needs feature level 6"));
    Err(error.hint("Upgrade all nodes, and then finalize the upgrade.").into())
}

/// The word that messages use for a kind of object.
fn kind_name(kind: &ObjectType) -> &'static str {
    match kind {
        ObjectType::View => "view",
        ObjectType::MaterializedView => "materialized view",
        ObjectType::Index => "index",
        ObjectType::Schema => "schema",
        ObjectType::Sequence => "sequence",
        ObjectType::Type => "type",
        _ => "table",
    }
}

/// An option that is read as a whole number.
fn integer_option(context: &mut Context, value: &ast::Expr) -> Result<i64> {
    let value = crate::bind::evaluate(context, value, sql_types::value::data_type::DataType::INT8)?;
    Ok(value.as_int().unwrap_or(0))
}
