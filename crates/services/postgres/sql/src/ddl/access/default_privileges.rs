//! Default privileges: ALTER DEFAULT PRIVILEGES, and what a new object gets from it.

use sql_syntax::definition::RoleName;

use super::grants::{GrantChange, privileges_named};
use super::roles::INVALID_GRANT;
use super::{known_roles, not_member, skip_or_fail};
use crate::access::{Acl, DefaultPrivileges, ObjectKind, Privileges, Securable};
use crate::catalog::Catalog;
use crate::context::Context;
use crate::outcome::{Result, refuse};

pub(super) fn alter(
    context: &mut Context,
    change: &GrantChange<'_>,
    roles: &[RoleName],
    schemas: &[String],
) -> Result<()> {
    let (kind, mut privileges) = (change.kind, Privileges::NONE);
    if kind == ObjectKind::Schema && !schemas.is_empty() {
        let message = "cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS";
        return refuse(INVALID_GRANT, message);
    }
    for named in &change.grant.privileges {
        if !named.columns.is_empty() {
            return refuse(INVALID_GRANT, "default privileges cannot be set for columns");
        }
        privileges = privileges | privileges_named(&named.name, kind)?;
    }
    let privileges = change.with_maintain(context, privileges, kind)?;
    let catalog = context.catalog()?;
    let mut places = Vec::from_iter(schemas.is_empty().then_some(None));
    for name in schemas {
        places.push(Some(catalog.schema_named(name).ok_or_else(|| Catalog::schema_missing(name))?));
    }
    let own = [RoleName::CurrentUser];
    for role in known_roles(context, if roles.is_empty() { &own } else { roles })? {
        let principal = context.principal()?;
        if !principal.is_member_of(&role) && !principal.inherits(&role) {
            skip_or_fail(context, not_member(&role))?;
            continue;
        }
        let item = change.item(context, &role, privileges)?;
        context.change_catalog(|_, catalog| {
            for &schema in &places {
                let plain =
                    if schema.is_some() { Acl::default() } else { Acl::initial(kind, &role) };
                let mut defaults =
                    find(catalog, &role, schema, kind).cloned().unwrap_or_else(|| {
                        let (oid, role, acl) = (catalog.take_oid(), role.clone(), plain.clone());
                        DefaultPrivileges { oid, role, schema, kind, acl }
                    });
                change.apply(&mut defaults.acl, &item, &role)?;
                match defaults.acl.has_items_of(&plain) {
                    true => catalog.default_privileges.remove(&defaults.oid),
                    false => catalog.default_privileges.insert(defaults.oid, defaults),
                };
            }
            Ok(())
        })?;
    }
    Ok(())
}

fn find<'a>(
    catalog: &'a Catalog,
    role: &str,
    schema: Option<u32>,
    kind: ObjectKind,
) -> Option<&'a DefaultPrivileges> {
    let mut all = catalog.default_privileges.values();
    all.find(|one| one.role == role && one.schema == schema && one.kind == kind)
}

/// `None` if no default privileges apply.
pub(super) fn of_new(catalog: &Catalog, object: Securable<'_>, owner: &str) -> Option<Acl> {
    let general = find(catalog, owner, None, object.kind).map(|found| found.acl.clone());
    let Some(of_schema) = find(catalog, owner, object.schema, object.kind) else { return general };
    let mut acl = general.unwrap_or_else(|| Acl::initial(object.kind, owner));
    of_schema.acl.items().iter().for_each(|item| acl.grant(item.clone()));
    Some(acl)
}
