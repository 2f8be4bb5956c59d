//! CREATE, ALTER and DROP DATABASE. Each is a transaction of its own.

use sql_types::error::{Error, state};
use transactions::Check;

use super::{rebuild, skipping};
use crate::catalog::databases::{DEFAULT_DATABASE, Databases};
use crate::catalog::{self, Relation};
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::parser::{DatabaseChange, NewValue};

/// Runs the statement, and returns its command tag.
pub(crate) fn change_databases(context: &mut Context, change: &DatabaseChange) -> Result<String> {
    context.refuse_if_read_only(change.tag())?;
    context.transaction.changes_databases = true;
    let mut databases = Databases::load(context.transaction()?, Check::AtCommit)?;
    match change {
        DatabaseChange::Create { name, owner, warnings } => {
            refuse_if_taken(&databases, name)?;
            if owner.as_ref().is_some_and(|owner| *owner != context.user) {
                context.notice("WARNING", super::no_effect_on_rights("OWNER"));
            }
            warnings.iter().for_each(|warning| context.notice("WARNING", warning.clone()));
            let next_oid = context.catalog()?.next_oid;
            let oid = databases.add(name, next_oid);
            catalog::create(context.transaction()?, oid);
        }
        DatabaseChange::Rename { name, to } => {
            let oid = find(context, &databases, name)?;
            refuse_if_taken(&databases, to)?;
            databases.rename(oid, to);
            context.notify_of_rename(oid)?;
        }
        DatabaseChange::Drop { name, if_exists } => {
            if *if_exists && databases.named(name).is_none() {
                let message = format!("database \"{name}\" does not exist, skipping");
                skipping(context, state::SUCCESS, message);
                return Ok(change.tag().to_owned());
            }
            let oid = find(context, &databases, name)?;
            clear(context, oid)?;
            databases.remove(oid);
            context.note_destructive(format!("DROP DATABASE {name}"));
        }
        DatabaseChange::Set { role, database, name, value } => {
            let whose = (role.as_deref(), database.as_deref());
            set(context, &mut databases, whose, name.as_deref(), value)?;
        }
    }
    databases.save(context.transaction()?);
    Ok(change.tag().to_owned())
}

/// Changes what sessions of a role or database begin with.
fn set(
    context: &mut Context,
    databases: &mut Databases,
    (role, database): (Option<&str>, Option<&str>),
    name: Option<&str>,
    value: &NewValue,
) -> Result<()> {
    let database = match database.map(|name| (name, databases.named(name))) {
        Some((name, None)) => {
            return refuse(state::INVALID_DATABASE, format!("database \"{name}\" does not exist"));
        }
        Some((_, found)) => found,
        None => None,
    };
    let key = name.map(str::to_ascii_lowercase);
    let value = match (&key, value) {
        (Some(key), NewValue::Given(value)) => {
            let mut settings = context.settings.clone();
            settings.set(key, value)?;
            settings.get(key).map(str::to_owned)
        }
        (Some(key), NewValue::Current) => context.settings.get(key).map(str::to_owned),
        _ => None,
    };
    databases.set(database, role, key.as_deref(), value.as_deref());
    Ok(())
}

fn refuse_if_taken(databases: &Databases, name: &str) -> Result<()> {
    match databases.named(name) {
        Some(_) => refuse(state::DUPLICATE_DATABASE, format!("database \"{name}\" already exists")),
        None => Ok(()),
    }
}

/// A database that may be changed.
fn find(context: &Context, databases: &Databases, name: &str) -> Result<u32> {
    match databases.named(name) {
        None => refuse(state::INVALID_DATABASE, format!("database \"{name}\" does not exist")),
        Some(oid) if oid == context.known_catalog.database => {
            refuse(state::OBJECT_IN_USE, "cannot drop or rename the currently open database")
        }
        Some(DEFAULT_DATABASE) => {
            Err(Error::unsupported("Dropping or renaming the database postgres").into())
        }
        Some(oid) => Ok(oid),
    }
}

/// Leaves the rows of all tables to be collected.
fn clear(context: &mut Context, database: u32) -> Result<()> {
    let catalog = catalog::load(context.transaction()?, database)?;
    for relation in catalog.relations.values().filter(|relation| relation.has_rows()) {
        rebuild::abandon_all(context, relation)?;
    }
    for sequence in catalog.relations.values().filter(|relation| relation.sequence.is_some()) {
        let Relation { oid, .. } = **sequence;
        context.transaction()?.delete(crate::sequences::sequence_key(oid));
    }
    catalog::clear(context.transaction()?, &catalog)
}
