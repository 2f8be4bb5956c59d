//! Statements about roles, owners, privileges and policies, and the checks of all other DDL.
//!
//! Not here: what a role may do (`crate::access`).

mod access_changes;
mod audit;
mod authorize;
mod default_privileges;
mod grants;
mod new_objects;
mod owners;
mod policies;
mod role_uses;
mod roles;

use sql_syntax::definition::{AccessChange, AccessStatement, ObjectRef, RoleChange, RoleName};
use sql_syntax::tree::Name;
use sql_types::error::{Error, state};

pub(crate) use self::access_changes::note_access_changes;
pub(super) use self::audit::note_for_audit;
pub(crate) use self::authorize::{authorize, authorize_lock, require_drop};
pub(super) use self::new_objects::is_protected_from;
pub(crate) use self::new_objects::settle;
pub(super) use self::owners::set_table_owner;
pub(super) use self::policies::switch_row_security;
pub(crate) use self::roles::choose_createrole_rule;
pub(super) use self::roles::require_to_configure;
use super::{find_table, routines};
use crate::access::{PUBLIC_ROLE, Privileges, Roles, missing_role};
use crate::catalog::databases::Databases;
use crate::catalog::{Catalog, FIRST_STORAGE, PUBLIC, system};
use crate::context::Context;
use crate::names;
use crate::outcome::{Fail, Result, refuse};
use crate::settings::PostgresVersion::V17;

const FINALIZE: &str = "It needs feature level 6: finalize the upgrade.";

pub(super) fn run(context: &mut Context, statement: &AccessStatement) -> Result<()> {
    context.refuse_if_read_only(statement.tag)?;
    if !context.stores_access()? {
        return run_before_upgrade(context, statement);
    }
    match &statement.change {
        AccessChange::Role(change) => roles::run(context, change),
        // As in PostgreSQL, it waits for no writer.
        AccessChange::Grant(grant) => context.without_table_locks(|it| grants::run(it, grant)),
        AccessChange::Owner { object, if_exists, owner } => {
            owners::alter(context, object, *if_exists, owner)
        }
        AccessChange::ReassignOwned { roles, to } => owners::reassign(context, roles, to),
        AccessChange::DropOwned { roles, cascade } => owners::drop(context, roles, *cascade),
        AccessChange::Policy { name, table, change } => policies::run(context, name, table, change),
    }
}

/// What earlier releases accepted without effect stays so, until all members can enforce it.
fn run_before_upgrade(context: &mut Context, statement: &AccessStatement) -> Result<()> {
    match statement.change {
        AccessChange::Role(RoleChange::Membership(_) | RoleChange::Comment { .. })
        | AccessChange::Grant(_)
        | AccessChange::Owner { .. } => {
            warn_before_upgrade(context, statement.tag);
            Ok(())
        }
        _ => Err(Error::unsupported(statement.tag).hint(FINALIZE).into()),
    }
}

pub(super) fn warn_before_upgrade(context: &mut Context, what: &str) {
    let warning = Error::new(state::WARNING, format!("{what} has no effect"));
    context.notice("WARNING", warning.hint(FINALIZE));
}

pub(super) fn name_of(context: &mut Context, role: &RoleName) -> Result<String> {
    let principal = context.principal()?;
    Ok(match role {
        RoleName::Named(name) => name.clone(),
        RoleName::Public => "public".to_owned(),
        RoleName::CurrentUser => principal.name.clone(),
        RoleName::SessionUser => context.settings.session_user.to_string(),
    })
}

fn existing_role(context: &mut Context, role: &RoleName) -> Result<String> {
    let name = name_of(context, role)?;
    if context.roles()?.exists(&name) { Ok(name) } else { Err(missing_role(&name).into()) }
}

/// Earlier releases let a user with the permission to write load dumps that name any roles. So
/// such a user gets a warning, and that part is skipped.
fn skip_or_fail(context: &mut Context, error: Error) -> Result<()> {
    if !context.principal()?.permissions.writes {
        return Err(error.into());
    }
    context.notice("WARNING", Error::new(state::WARNING, format!("{}, skipping", error.message)));
    Ok(())
}

/// The roles that exist. See [`skip_or_fail`] for the others.
fn known_roles(context: &mut Context, roles: &[RoleName]) -> Result<Vec<String>> {
    let mut known = Vec::new();
    for role in roles {
        let name = name_of(context, role)?;
        match context.roles()?.exists(&name) {
            true => known.push(name),
            false => skip_or_fail(context, missing_role(&name))?,
        }
    }
    Ok(known)
}

/// As [`known_roles`], where PUBLIC is allowed.
fn grantees(context: &mut Context, roles: &[RoleName]) -> Result<Vec<String>> {
    let mut known = Vec::new();
    for role in roles {
        match role {
            RoleName::Public => known.push(PUBLIC_ROLE.to_owned()),
            role => known.extend(known_roles(context, std::slice::from_ref(role))?),
        }
    }
    Ok(known)
}

/// Must be called for roles that get something: it adds users of the cluster to the directory, and
/// makes the transaction conflict with a DROP ROLE.
fn enroll(context: &mut Context, names: &[String]) -> Result<()> {
    let roles = context.roles()?;
    let is_user = |name: &&String| *name != PUBLIC_ROLE && !Roles::is_predefined(name);
    context.change_directory(|directory| {
        for name in names.iter().filter(is_user).filter(|name| *name != roles.bootstrap()) {
            directory.roles.entry(name.clone()).or_insert_with(|| roles.role(name));
        }
    })
}

/// The role that an object is given to; `None` if that is skipped.
pub(super) fn new_owner(context: &mut Context, role: &RoleName) -> Result<Option<String>> {
    if !context.stores_access()? {
        warn_before_upgrade(context, "OWNER");
        return Ok(None);
    }
    let Some(name) = known_roles(context, std::slice::from_ref(role))?.pop() else {
        return Ok(None);
    };
    let principal = context.principal()?;
    if !principal.is_member_of(&name) {
        skip_or_fail(context, not_member(&name))?;
        return Ok(None);
    }
    // A user that keeps an object for itself gets nothing new.
    if name != principal.name {
        enroll(context, std::slice::from_ref(&name))?;
    }
    Ok(Some(name))
}

fn not_member(role: &str) -> Error {
    Error::new(state::INSUFFICIENT_PRIVILEGE, format!("must be member of role \"{role}\""))
}

/// The roles as that database has them.
pub(crate) fn roles_in(context: &mut Context, database: &str) -> Result<Roles> {
    let found =
        Databases::load(context.transaction()?, sql_transactions::Check::Never)?.named(database);
    match found {
        Some(oid) => Ok(context.roles()?.in_database(oid, database)),
        None => refuse(state::INVALID_DATABASE, format!("database \"{database}\" does not exist")),
    }
}

/// The object of the catalog that a statement names; `None` for one that is part of the server.
fn resolve(context: &mut Context, object: &ObjectRef) -> Result<Option<u32>> {
    let catalog = context.catalog()?;
    let oid = match object {
        ObjectRef::Relation(name) if is_system_relation(name, &catalog) => return Ok(None),
        ObjectRef::Relation(name) => find_table(context, name)?.oid,
        ObjectRef::Routine(kind, signature) => match routines::find(context, *kind, signature) {
            Err(Fail::Error(_)) if is_builtin_function(&signature.name) => return Ok(None),
            found => found?.oid,
        },
        ObjectRef::Schema(name) => {
            catalog.schema_named(name).ok_or_else(|| Catalog::schema_missing(name))?
        }
        ObjectRef::Type(name) => {
            let parts = names::parts(name);
            let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
            let Some(oid) = catalog.find_type(&parts, &context.settings.search_path) else {
                let message = format!("type \"{}\" does not exist", parts.join("."));
                return refuse(state::UNDEFINED_OBJECT, message);
            };
            catalog.securable_of_type(oid).map_or(0, |found| found.oid)
        }
        ObjectRef::Collation(name) => {
            crate::bind::Binder::new(context, Vec::new()).collation_named(&names::parts(name))?
        }
        ObjectRef::Publication(name) => super::publications::find(context, name)?.oid,
        ObjectRef::SearchConfiguration(name) => super::search::find(context, name)?.oid(),
        ObjectRef::Database(_) | ObjectRef::LargeObject(_) => return Ok(None),
    };
    let found = catalog.securable(oid).filter(|_| oid >= FIRST_STORAGE || oid == PUBLIC);
    if let Some(schema) = found.and_then(|found| found.schema) {
        context.require_on_schema(Privileges::USAGE, schema)?;
    }
    Ok(found.map(|found| found.oid))
}

fn is_system_relation(name: &Name, catalog: &Catalog) -> bool {
    let parts = names::parts(name);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    matches!(parts[..], [name] | ["pg_catalog", name] if system::named(name, V17).is_some())
        || matches!(parts[..], [.., "information_schema", it] if system::of_standard(it).is_some())
        || (parts.last().and_then(|name| system::of_extension(name, V17)))
            .is_some_and(|view| catalog.find_relation(&parts, &[]) == Some(view.oid))
}

fn is_builtin_function(name: &Name) -> bool {
    let name = name.last();
    !crate::bind::builtins::named(name).is_empty() || !crate::functions::named(name).is_empty()
}
