//! CREATE, ALTER and DROP DATABASE.

pub(super) mod template;

use sql_syntax::definition::{DatabaseChange, DatabaseOptions, RoleName, SettingChange};
use sql_transactions::Check;
use sql_types::error::{Error, state};

use super::{access, rebuild, skipping};
use crate::access::Principal;
use crate::catalog;
use crate::catalog::databases::{DEFAULT_DATABASE, Databases};
use crate::catalog::number_blocks::NumberBlocks;
use crate::catalog::origin::TEMPLATES_LEVEL;
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::settings::{OF_DATABASES, only_of_databases};
use sql_rows::limits::HOMES_LEVEL;
use sql_transactions::Home;

pub(super) fn run(context: &mut Context, change: &DatabaseChange) -> Result<()> {
    context.refuse_if_read_only(change.tag())?;
    match change {
        DatabaseChange::Move { name, to } => {
            let oid = require_owner(context, name)?;
            super::shards::move_database(context, oid, *to)
        }
        DatabaseChange::MoveTenants { name, column, ranges } => {
            let oid = require_owner(context, name)?;
            super::shards::move_tenants(context, oid, column, ranges)
        }
        _ => change_list(context, change),
    }
}

fn change_list(context: &mut Context, change: &DatabaseChange) -> Result<()> {
    context.read_all_groups()?;
    context.transaction.changes_databases = true;
    if let DatabaseChange::Create { name, options } = change
        && let Some(source) = &options.template
    {
        require_creator(context, "create")?;
        return template::create(context, name, source, options);
    }
    let mut databases = Databases::load(context.transaction()?, Check::AtCommit)?;
    match change {
        DatabaseChange::Create { name, options } => {
            require_creator(context, "create")?;
            refuse_if_taken(&databases, name)?;
            let locale = super::collations::database_locale(context, &options.locale)?;
            let next_oid = context.catalog()?.next_oid;
            let oid = databases.add(name, locale, next_oid);
            catalog::create(context.transaction()?, oid);
            let owner = first_owner(context, options.owner.clone())?;
            set_first_owner(context, oid, &owner)?;
            set_options(context, oid, options)?;
        }
        DatabaseChange::Alter { name, options } => {
            let oid = require_owner(context, name)?;
            set_options(context, oid, options)?;
        }
        DatabaseChange::Move { .. } | DatabaseChange::MoveTenants { .. } => {
            unreachable!("it changes no row of its own")
        }
        DatabaseChange::Rename { name, to } => {
            let oid = find(context, name)?;
            require_creator(context, "rename")?;
            template::require_to_rename(context, oid, name, to)?;
            refuse_if_taken(&databases, to)?;
            databases.rename(oid, to);
            context.notify_of_rename(oid)?;
        }
        DatabaseChange::Drop { name, if_exists } => {
            if *if_exists && databases.named(name).is_none() {
                let message = format!("database \"{name}\" does not exist, skipping");
                skipping(context, state::SUCCESS, message);
                return Ok(());
            }
            let oid = find(context, name)?;
            if context.roles()?.directory.database(oid).is_template {
                return refuse(state::WRONG_OBJECT_TYPE, "cannot drop a template database");
            }
            context.refuse_if_prepared_in(oid, name)?;
            super::publications::drop_slots_and_log(context, oid, name)?;
            clear(context, oid)?;
            databases.remove(oid);
            context.change_directory(|directory| _ = directory.databases.remove(&oid))?;
            context.note_destructive(format!("DROP DATABASE {name}"));
        }
        DatabaseChange::Set { role, database, change } => {
            let role = role.as_ref().map(|role| access::name_of(context, role)).transpose()?;
            match (&role, database) {
                (None, Some(database)) => _ = require_owner(context, database)?,
                (role, _) => access::require_to_configure(context, role.as_deref())?,
            }
            let whose = (role.as_deref(), database.as_deref());
            set(context, &mut databases, whose, change)?;
        }
    }
    databases.save(context.transaction()?);
    Ok(())
}

fn require_creator(context: &mut Context, action: &str) -> Result<()> {
    if context.holds_for_all(Principal::creates_databases)? {
        return Ok(());
    }
    refuse(state::INSUFFICIENT_PRIVILEGE, format!("permission denied to {action} database"))
}

/// Returns the number of the database.
fn require_owner(context: &mut Context, name: &str) -> Result<u32> {
    let roles = access::roles_in(context, name)?;
    match context.holds_for_all(|one| roles.principal(&one.name).may_alter(roles.database()))? {
        true => Ok(roles.database),
        false => Err(roles.database().not_owned()),
    }
}

fn first_owner(context: &mut Context, named: Option<String>) -> Result<String> {
    let creator = context.principal()?.name.clone();
    let named = named.filter(|name| *name != creator).map(RoleName::Named);
    let owner = named.map(|role| access::new_owner(context, &role)).transpose()?.flatten();
    Ok(owner.unwrap_or(creator))
}

fn set_first_owner(context: &mut Context, database: u32, owner: &str) -> Result<()> {
    // A database without an entry belongs to that role.
    if !context.stores_access()? || owner == context.roles()?.bootstrap() {
        return Ok(());
    }
    context.change_directory(|directory| {
        directory.databases.entry(database).or_default().access.set_owner(owner);
    })
}

fn set_options(context: &mut Context, oid: u32, options: &DatabaseOptions) -> Result<()> {
    let roles = context.roles()?;
    let mut database = roles.directory.database(oid).clone();
    if let Some(limit) = options.connection_limit {
        database.connection_limit = u32::try_from(limit).ok();
    }
    if let Some(allows) = options.allows_connections {
        database.rejects_connections = !allows;
    }
    match options.is_template {
        Some(true) if context.transaction()?.feature_level() < TEMPLATES_LEVEL => {
            let message =
                format!("IS_TEMPLATE has no effect below feature level {TEMPLATES_LEVEL}");
            context.notice("WARNING", Error::new(state::WARNING, message));
        }
        wanted => database.is_template = wanted.unwrap_or(database.is_template),
    }
    if database == *roles.directory.database(oid) {
        return Ok(());
    }
    if database.rejects_connections && oid == roles.database {
        let message = "cannot disallow connections for current database";
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    if !context.stores_access()? {
        access::warn_before_upgrade(context, "a limit on connections");
        return Ok(());
    }
    context.change_directory(|directory| _ = directory.databases.insert(oid, database))
}

/// Changes what sessions of a role or database begin with.
fn set(
    context: &mut Context,
    databases: &mut Databases,
    (role, database): (Option<&str>, Option<&str>),
    change: &SettingChange,
) -> Result<()> {
    let database = match database.map(|name| (name, databases.named(name))) {
        Some((name, None)) => {
            return refuse(state::INVALID_DATABASE, format!("database \"{name}\" does not exist"));
        }
        Some((_, found)) => found,
        None => None,
    };
    let (key, value) = match change {
        SettingChange::Set { name, value } => {
            let (key, mut settings) = (name.to_ascii_lowercase(), context.settings.clone());
            settings.set(&key, value)?;
            (Some(key.clone()), settings.get(&key).map(str::to_owned))
        }
        SettingChange::FromCurrent(name) => {
            let key = name.to_ascii_lowercase();
            (Some(key.clone()), context.settings.get(&key).map(str::to_owned))
        }
        SettingChange::Reset(name) => (Some(name.to_ascii_lowercase()), None),
        SettingChange::ResetAll => (None, None),
    };
    key.iter().zip(&value).try_for_each(|(key, value)| context.check_setting(key, value))?;
    let is_superuser = context.principal()?.attributes.superuser;
    if let Some(name) = key.as_deref().filter(|key| OF_DATABASES.contains(key)) {
        if role.is_some() && value.is_some() {
            return Err(only_of_databases(name).into());
        }
        if role.is_none() && !is_superuser {
            let message = format!("permission denied to set parameter \"{name}\"");
            return refuse(state::INSUFFICIENT_PRIVILEGE, message);
        }
    }
    // RESET ALL leaves what only a superuser may reset.
    let kept = database.filter(|_| key.is_none() && role.is_none() && !is_superuser);
    let kept = kept.map(|database| databases.settings_of(database, "")).unwrap_or_default();
    let kept = OF_DATABASES.map(|name| Some((name, kept.get(name)?.to_string())));
    databases.set(database, role, key.as_deref(), value.as_deref());
    for (name, value) in kept.into_iter().flatten() {
        databases.set(database, role, Some(name), Some(&value));
    }
    let (most, permissions) =
        (crate::limits::INITIAL_SETTINGS_BYTES, context.principal()?.permissions);
    let is_limited = value.is_some() && !permissions.is_root && !permissions.manages_databases;
    if is_limited && databases.settings_bytes(database, role) > most {
        let message = format!("the settings of a role or database may have up to {most} bytes");
        return refuse(state::PROGRAM_LIMIT, message);
    }
    Ok(())
}

fn refuse_if_taken(databases: &Databases, name: &str) -> Result<()> {
    match databases.named(name) {
        Some(_) => refuse(state::DUPLICATE_DATABASE, format!("database \"{name}\" already exists")),
        None => Ok(()),
    }
}

/// A database that may be changed.
fn find(context: &mut Context, name: &str) -> Result<u32> {
    match require_owner(context, name)? {
        oid if oid == context.known_catalog.database => {
            refuse(state::OBJECT_IN_USE, "cannot drop or rename the currently open database")
        }
        DEFAULT_DATABASE => {
            Err(Error::unsupported("Dropping or renaming the database postgres").into())
        }
        oid => Ok(oid),
    }
}

/// Leaves the rows of all tables to be collected.
fn clear(context: &mut Context, database: u32) -> Result<()> {
    let catalog = catalog::load(context.transaction()?, database)?;
    for relation in catalog.relations.values().filter(|relation| relation.has_rows()) {
        rebuild::abandon_all(context, relation)?;
    }
    for sequence in catalog.relations.values().filter(|relation| relation.sequence.is_some()) {
        let number = catalog.cluster_number(sequence.oid);
        context.transaction()?.delete(crate::sequences::sequence_key(number));
    }
    NumberBlocks::remove(context.transaction()?, database);
    let (transaction, home) = (context.transaction()?, Home::key(database));
    if transaction.feature_level() >= HOMES_LEVEL {
        transaction.delete(home);
        transaction.delete(sql_transactions::LockRanges::key(database));
    }
    catalog::clear(context.transaction()?, &catalog)
}
