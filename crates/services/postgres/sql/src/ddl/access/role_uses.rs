//! Uses of a role: the objects of all databases that name it.

use std::sync::Arc;

use sql_transactions::Check;
use sql_types::error::Error;

use crate::access::Securable;
use crate::catalog::Relation;
use crate::catalog::databases::Databases;
use crate::catalog::{self, Catalog, root_key};
use crate::context::Context;
use crate::context::large_objects::owners;
use crate::outcome::Result;

/// Uses that an error names.
const SHOWN_USES: usize = 100;

/// Visits each database. The commit is rejected if one of them changes.
fn each_catalog(
    context: &mut Context,
    mut visit: impl FnMut(&mut Context, &str, &Catalog) -> Result<()>,
) -> Result<()> {
    let (databases, own) =
        (Databases::load(context.transaction()?, Check::Never)?, context.catalog()?);
    for (oid, name) in databases.all() {
        context.work.give_way()?;
        context.get(&root_key(oid), Check::AtCommit)?;
        let catalog = match oid == own.database {
            true => own.clone(),
            false => catalog::load(context.transaction()?, oid)?,
        };
        visit(context, name, &catalog)?;
    }
    Ok(())
}

/// Describes what keeps a role from being dropped.
pub(super) fn find(context: &mut Context, role: &str) -> Result<Vec<String>> {
    let (roles, mut uses) = (context.roles()?, Vec::new());
    each_catalog(context, |context, name, catalog| {
        uses.extend(use_of(roles.in_database(catalog.database, name).database(), role));
        let objects = owners::naming(context, catalog, &[role.to_owned()], SHOWN_USES)?;
        let mut found = uses_in(catalog, role);
        found.extend(objects.iter().filter_map(|object| use_of(object.securable(), role)));
        match found {
            found if catalog.database == roles.database || found.is_empty() => uses.extend(found),
            found if found.len() == 1 => uses.push(format!("1 object in database {name}")),
            found => uses.push(format!("{} objects in database {name}", found.len())),
        }
        Ok(())
    })?;
    uses.truncate(SHOWN_USES);
    Ok(uses)
}

fn use_of(object: Securable<'_>, role: &str) -> Option<String> {
    let how = if object.access.owner() == role { "owner of" } else { "privileges for" };
    let is_named = object.access.roles().any(|name| name == role);
    is_named.then(|| format!("{how} {} {}", object.noun, object.name))
}

fn uses_in(catalog: &Catalog, role: &str) -> Vec<String> {
    let mut uses: Vec<String> = catalog.securables().filter_map(|one| use_of(one, role)).collect();
    for table in catalog.relations.values() {
        let policies = table.row_security.policies.iter();
        let named = policies.filter(|policy| policy.roles.iter().any(|name| name == role));
        uses.extend(
            named.map(|one| format!("target of policy {} on table {}", one.name, table.name)),
        );
    }
    for defaults in catalog.default_privileges.values() {
        if defaults.role == role || defaults.acl.roles().any(|name| name == role) {
            uses.push(format!("default privileges of role {}", defaults.role));
        }
    }
    uses
}

pub(super) fn rename(context: &mut Context, old: &str, new: &str) -> Result<()> {
    move_settings(context, old, Some(new))?;
    each_catalog(context, |context, name, before| {
        rename_in_large_objects(context, (name, before), old, new)?;
        if uses_in(before, old).is_empty() {
            return Ok(());
        }
        if before.database == context.known_catalog.database {
            return context.change_catalog(|_, catalog| {
                rename_in(catalog, old, new);
                Ok(())
            });
        }
        let mut after = before.clone();
        rename_in(&mut after, old, new);
        catalog::save(context.transaction()?, before, &mut after)
    })
}

/// A statement can write only the tables of its own database.
fn rename_in_large_objects(
    context: &mut Context,
    (database, catalog): (&str, &Catalog),
    old: &str,
    new: &str,
) -> Result<()> {
    let roles = [old.to_owned()];
    if catalog.database == context.known_catalog.database {
        return owners::change_all(context, &roles, |access| {
            access.replace_role(old, new);
            true
        });
    }
    if owners::naming(context, catalog, &roles, 1)?.is_empty() {
        return Ok(());
    }
    let error = Error::unsupported("Renaming a role that large objects of another database name");
    Err(error.hint(format!("Run this statement in the database {database}.")).into())
}

fn rename_in(catalog: &mut Catalog, old: &str, new: &str) {
    let rename = |name: &mut String| {
        if name == old {
            new.clone_into(name);
        }
    };
    for oid in catalog.securable_oids().collect::<Vec<_>>() {
        catalog.change_access(oid, |access| access.replace_role(old, new));
    }
    let is_named = |table: &&Arc<Relation>| {
        table.row_security.policies.iter().flat_map(|one| &one.roles).any(|name| name == old)
    };
    for oid in Vec::from_iter(catalog.relations.values().filter(is_named).map(|table| table.oid)) {
        catalog.relations.change(oid, |table| {
            table.row_security.policies.iter_mut().flat_map(|one| &mut one.roles).for_each(rename);
        });
    }
    for defaults in catalog.default_privileges.values_mut() {
        rename(&mut defaults.role);
        defaults.acl.replace_role(old, new);
    }
}

/// Gives what ALTER ROLE … SET has stored to another name, or removes it.
pub(super) fn move_settings(context: &mut Context, old: &str, new: Option<&str>) -> Result<()> {
    // Each schema change writes this row, so it is depended on only if it changes.
    if Databases::load(context.transaction()?, Check::Never)?.move_settings(old, new) {
        let mut databases = Databases::load(context.transaction()?, Check::AtCommit)?;
        databases.move_settings(old, new);
        databases.save(context.transaction()?);
    }
    Ok(())
}
