//! Owners: OWNER TO, REASSIGN OWNED and DROP OWNED.

use std::sync::Arc;

use sql_syntax::definition::{self as syntax, ObjectRef, RoleName};
use sql_syntax::tree::{Ident, Name};
use sql_types::error::{Error, state};

use super::{enroll, existing_role, name_of, new_owner, resolve, roles_in, skip_or_fail};
use crate::access::{Access, ObjectKind, Principal, Privileges, Roles, Securable, denied};
use crate::catalog::{Catalog, PG_CATALOG, Relation};
use crate::context::Context;
use crate::context::large_objects::LargeObject;
use crate::context::large_objects::owners::change_all as change_large_objects;
use crate::ddl::{drops, is_index, skipping};
use crate::outcome::{Fail, Result, refuse};

pub(super) fn alter(
    context: &mut Context,
    object: &ObjectRef,
    if_exists: bool,
    owner: &RoleName,
) -> Result<()> {
    match object {
        ObjectRef::Database(name) => return alter_database(context, name, owner),
        ObjectRef::LargeObject(oid) => return alter_large_object(context, *oid, owner),
        // It has the owner of its table.
        ObjectRef::Relation(name) if is_index(context, name)? => return Ok(()),
        _ => {}
    }
    let oid = match resolve(context, object) {
        Err(Fail::Error(error)) if if_exists && drops::is_missing(&error) => {
            skipping(context, state::SUCCESS, error.message.clone() + ", skipping");
            return Ok(());
        }
        found => found?,
    };
    let catalog = context.catalog()?;
    let Some(object) = oid.and_then(|oid| catalog.securable(oid)) else {
        return skip_or_fail(context, Error::unsupported("Another owner for a built-in object"));
    };
    let Some(owner) = checked_owner(context, object, owner)? else { return Ok(()) };
    if catalog.relation(object.oid).and_then(|one| table_of_sequence(one)).is_some() {
        let message = format!("cannot change owner of sequence \"{}\"", object.name);
        return skip_or_fail(context, Error::new(state::FEATURE_NOT_SUPPORTED, message));
    }
    context.change_catalog(|_, catalog| {
        set_owner(catalog, object.oid, &owner);
        Ok(())
    })
}

/// OWNER TO among other actions of ALTER TABLE.
pub(in crate::ddl) fn set_table_owner(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Relation,
    role: &RoleName,
) -> Result<()> {
    if let Some(owner) = checked_owner(context, table.securable(), role)? {
        set_owner(catalog, table.oid, &owner);
        table.access.set_owner(&owner);
    }
    Ok(())
}

/// `None` if the owner stays.
fn checked_owner(
    context: &mut Context,
    object: Securable<'_>,
    role: &RoleName,
) -> Result<Option<String>> {
    context.require_owner(object)?;
    let Some(owner) = new_owner(context, role)? else { return Ok(None) };
    if owner == object.access.owner() {
        return Ok(None);
    }
    let catalog = context.catalog()?;
    match object.schema.and_then(|oid| catalog.securable(oid)) {
        _ if context.principal()?.administers() => {}
        Some(schema) if context.roles.principal(&owner).has(Privileges::CREATE, schema) => {}
        Some(schema) => return Err(denied(schema).into()),
        None if object.kind == ObjectKind::LargeObject => {}
        None => context.require_on_database(Privileges::CREATE)?,
    }
    Ok(Some(owner))
}

pub(super) fn table_of_sequence(relation: &Relation) -> Option<u32> {
    relation.sequence.as_ref()?.owner.map(|(table, _)| table)
}

/// The sequences of a table follow it.
pub(super) fn set_owner(catalog: &mut Catalog, oid: u32, owner: &str) {
    let linked = catalog.sequences_of(oid);
    for oid in linked.map(|one| one.oid).chain([oid]).collect::<Vec<_>>() {
        catalog.change_access(oid, |access| access.set_owner(owner));
    }
}

fn alter_large_object(context: &mut Context, oid: u32, owner: &RoleName) -> Result<()> {
    let object = LargeObject::owned(context, oid)?;
    let Some(owner) = checked_owner(context, object.securable(), owner)? else { return Ok(()) };
    let mut access = object.access.clone();
    access.set_owner(&owner);
    object.set_access(context, &access)
}

fn alter_database(context: &mut Context, name: &str, owner: &RoleName) -> Result<()> {
    let roles = roles_in(context, name)?;
    if name_of(context, owner)? == roles.database().access.owner() {
        return Ok(());
    }
    let may = |one: &Principal| {
        let one = roles.principal(&one.name);
        one.may_alter(roles.database()) && one.creates_databases()
    };
    if !context.holds_for_all(may)? {
        return skip_or_fail(context, database_owner_denied());
    }
    let Some(owner) = new_owner(context, owner)? else { return Ok(()) };
    context.change_directory(|directory| {
        directory.databases.entry(roles.database).or_default().access.set_owner(&owner);
    })
}

fn database_owner_denied() -> Error {
    Error::new(state::INSUFFICIENT_PRIVILEGE, "permission denied to change owner of database")
}

/// Roles whose privileges the current one has. One may exist only as the owner of objects.
fn own_roles(context: &mut Context, roles: &[RoleName], action: &str) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for role in roles {
        let name = name_of(context, role)?;
        if !context.catalog()?.securables().any(|object| object.access.owner() == name) {
            existing_role(context, role)?;
        }
        if !context.holds_for_all(|one| one.inherits(&name))? {
            let message = format!("permission denied to {action} objects");
            return refuse(state::INSUFFICIENT_PRIVILEGE, message);
        }
        names.push(name);
    }
    Ok(names)
}

fn owned<'a>(catalog: &'a Catalog, roles: &[String]) -> Vec<Securable<'a>> {
    let is_owned =
        |one: &Securable<'_>| one.access.owner.as_ref().is_some_and(|it| roles.contains(it));
    // The tables of large objects belong to the server.
    catalog.securables().filter(is_owned).filter(|one| one.schema != Some(PG_CATALOG)).collect()
}

pub(super) fn reassign(context: &mut Context, roles: &[RoleName], to: &RoleName) -> Result<()> {
    let roles = own_roles(context, roles, "reassign")?;
    own_roles(context, std::slice::from_ref(to), "reassign")?;
    // PostgreSQL makes the checks of OWNER TO for functions and schemas.
    for object in owned(&*context.catalog()?, &roles) {
        if matches!(object.kind, ObjectKind::Function | ObjectKind::Schema) {
            checked_owner(context, object, to)?;
        }
    }
    let to = existing_role(context, to)?;
    let is_moved = |access: &Access| {
        let owner = access.owner();
        owner != to && !Roles::is_predefined(owner) && roles.iter().any(|role| role == owner)
    };
    if context.roles()?.directory.databases.values().any(|database| is_moved(&database.access))
        && !context.holds_for_all(Principal::creates_databases)?
    {
        return Err(database_owner_denied().into());
    }
    enroll(context, std::slice::from_ref(&to))?;
    context.change_directory(|directory| {
        for database in directory.databases.values_mut() {
            if is_moved(&database.access) {
                database.access.set_owner(&to);
            }
        }
    })?;
    change_large_objects(context, &roles, |access| {
        if roles.iter().any(|role| role == access.owner()) {
            access.set_owner(&to);
        }
        true
    })?;
    let before = context.catalog()?;
    context.change_catalog(|_, catalog| {
        for object in owned(&before, &roles) {
            catalog.change_access(object.oid, |access| access.set_owner(&to));
        }
        Ok(())
    })
}

pub(super) fn drop(context: &mut Context, roles: &[RoleName], cascade: bool) -> Result<()> {
    let roles = own_roles(context, roles, "drop")?;
    let bootstrap = context.roles()?.bootstrap();
    if let Some(role) = roles.iter().find(|role| *role == bootstrap || Roles::is_predefined(role)) {
        let message = format!(
            "cannot drop objects owned by role {role} because they are required by the database \
             system"
        );
        return refuse(state::DEPENDENT_OBJECTS, message);
    }
    let (before, principal) = (context.catalog()?, context.principal()?);
    change_large_objects(context, &roles, |access| {
        if principal.permissions.writes || principal.owns(access) {
            roles.iter().for_each(|role| access.remove_grantee(role));
        }
        !roles.iter().any(|role| role == access.owner())
    })?;
    let objects = owned(&before, &roles);
    context.change_catalog(|context, catalog| {
        // What the roles' own objects take along is checked below, and not worth a notice.
        let notices = context.notices.len();
        let relations = objects.iter().filter_map(|one| before.relation(one.oid).cloned());
        let relations: Vec<Arc<Relation>> = relations.collect();
        drops::drop_relations(context, catalog, &relations, true)?;
        for routine in objects.iter().filter_map(|one| before.routines.get(&one.oid)) {
            drops::drop_routine(context, catalog, routine, true)?;
        }
        if !cascade {
            context.forget_notices_from(notices);
            refuse_if_others_changed(&before, catalog, &objects)?;
        }
        roles.iter().for_each(|role| remove_grantee(catalog, role, &principal));
        Ok(())
    })?;
    // Types come before schemas, and before the types that they are made of.
    for object in objects.iter().rev() {
        let kind = if object.kind == ObjectKind::Schema {
            syntax::ObjectKind::Schema
        } else {
            syntax::ObjectKind::Type
        };
        let parts =
            object.schema.map(|oid| before.schema_name(oid)).into_iter().chain([object.name]);
        let name = Name(parts.map(Ident::new).collect());
        if before.collations.contains_key(&object.oid) {
            crate::ddl::collations::drop(context, &name, false, cascade)?;
        } else if before.publications.contains_key(&object.oid) {
            crate::ddl::publications::drop(context, &name, false)?;
        } else if before.search_configurations.contains_key(&object.oid) {
            crate::ddl::search::drop(context, &name, false)?;
        } else if context.catalog()?.securable(object.oid).is_some() {
            drops::drop(context, kind, &[name], false, cascade)?;
        }
    }
    context.change_directory(|directory| {
        let all = directory.databases.values_mut().map(|one| &mut one.access);
        for access in all.filter(|access| principal.owns(access)) {
            roles.iter().for_each(|role| access.remove_grantee(role));
        }
    })
}

fn refuse_if_others_changed(
    before: &Catalog,
    after: &Catalog,
    own: &[Securable<'_>],
) -> Result<()> {
    let form =
        |catalog: &Catalog, oid| catalog.relation(oid).map(|one| crate::catalog::encode(&**one));
    let mut others = before.securables().filter(|one| own.iter().all(|own| own.oid != one.oid));
    let is_changed = |one: &Securable<'_>| {
        after.securable(one.oid).is_none() || form(before, one.oid) != form(after, one.oid)
    };
    let Some(other) = others.find(is_changed) else { return Ok(()) };
    let detail = format!("{} {} depends on them", other.noun, other.name);
    Err(drops::still_needed("desired object(s)", detail))
}

/// Revokes what a role has on the objects of others, as far as the principal may.
fn remove_grantee(catalog: &mut Catalog, role: &str, principal: &Principal) {
    let objects = catalog.securables().filter(|object| principal.may_alter(*object));
    for oid in objects.map(|object| object.oid).collect::<Vec<_>>() {
        catalog.change_access(oid, |access| access.remove_grantee(role));
        let Some(table) = catalog.relation(oid) else { continue };
        if table.row_security.policies.iter().flat_map(|one| &one.roles).any(|name| name == role) {
            catalog.relations.change(oid, |table| {
                table.row_security.policies.retain_mut(|policy| {
                    policy.roles.retain(|name| name != role);
                    !policy.roles.is_empty()
                })
            });
        }
    }
    catalog.default_privileges.retain(|_, defaults| {
        defaults.acl.remove_grantee(role);
        defaults.role != role && !(defaults.schema.is_some() && defaults.acl.items().is_empty())
    });
}
