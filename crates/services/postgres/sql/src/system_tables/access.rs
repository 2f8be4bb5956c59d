//! Relations about roles and policies, and the owners and privileges in all others.

use std::collections::{BTreeMap, BTreeSet};

use sql_types::value::data_type::{oid, row_type};
use sql_types::value::datum::Datum;

use super::collations::PG_COLLATION;
use super::dependencies::PG_PROC;
use super::relations::PG_CLASS;
use super::user_types::PG_TYPE;
use super::{Table, int, letter, list, number, optional};
use crate::access::{
    Access, NEWER_ROLES, ObjectKind, PUBLIC_ROLE, PolicyCommand, Roles, Securable, acl_value,
};
use crate::catalog::databases::Databases;
use crate::catalog::{Catalog, FIRST_STORAGE, PUBLIC};
use crate::context::Context;
use crate::context::large_objects;
use crate::outcome::{Result, refuse};
use crate::settings::PostgresVersion;

const PG_AUTHID: u32 = 1260;
const PG_DEFAULT_ACL: u32 = 826;
pub(super) const PG_NAMESPACE: u32 = 2615;
pub(super) const PG_POLICY: u32 = 3256;

/// The rows of `pg_auth_members` are numbered from here; their numbers only have to differ.
const FIRST_MEMBERSHIP: usize = 0x2f00_0000;

/// Adds the rows or the columns that depend on roles.
pub(super) fn complete(context: &mut Context, catalog: &Catalog, table: &mut Table) -> Result<()> {
    let (roles, principal) = (context.roles()?, context.principal()?);
    // An object without an owner is shown as that of the user who may change it.
    let stand_in = principal.permissions.writes.then_some(principal.name.as_str());
    let mut owners = Owners { roles: &roles, stand_in, known: BTreeMap::new() };
    match table.relation.name.as_str() {
        "pg_class" => classes(catalog, &mut owners, table),
        "pg_namespace" => table.fill(["oid"], ["nspowner", "nspacl"], |[oid]| {
            let is_own = oid >= FIRST_STORAGE || oid == PUBLIC;
            Some(owners.of(catalog.securable(oid).filter(|_| is_own)?, true))
        }),
        "pg_collation" => fill_owners(catalog, &mut owners, table, "collowner"),
        "pg_publication" => fill_owners(catalog, &mut owners, table, "pubowner"),
        "pg_ts_config" => fill_owners(catalog, &mut owners, table, "cfgowner"),
        "pg_proc" => table.fill(["oid"], ["proowner", "proacl"], |[oid]| {
            Some(owners.of(catalog.routines.get(&oid)?.securable(), true))
        }),
        "pg_type" => table.fill(["oid", "typelem"], ["typowner", "typacl"], |[oid, element]| {
            let object = catalog.securable_of_type(oid)?;
            Some(owners.of(object, object.kind == ObjectKind::Type && element == 0))
        }),
        "pg_attribute" => table.fill(["attrelid", "attnum"], ["attacl"], |[oid, number]| {
            let at = (number as usize).checked_sub(1)?;
            Some([acl_value(Some(catalog.relation(oid)?.access.columns.get(&at)?))])
        }),
        "pg_database" => {
            let columns = ["datdba", "datacl", "datconnlimit", "datallowconn", "datistemplate"];
            table.fill(["oid"], columns, |[oid]| {
                let database = roles.directory.databases.get(&oid)?;
                let owner =
                    roles.oid(database.access.owner.as_deref().unwrap_or(roles.bootstrap()));
                let limit = Datum::Int(database.connection_limit.map_or(-1, i64::from));
                let acl = acl_value(database.access.acl.as_ref());
                let is_open = Datum::Bool(!database.rejects_connections);
                Some([number(owner), acl, limit, is_open, Datum::Bool(database.is_template)])
            });
        }
        name @ ("pg_authid" | "pg_shadow")
            if !principal.administers() && !principal.permissions.reads =>
        {
            let code = sql_types::error::state::INSUFFICIENT_PRIVILEGE;
            return refuse(code, format!("permission denied for table {name}"));
        }
        "pg_roles" | "pg_authid" | "pg_user" | "pg_shadow" => role_rows(context, catalog, table)?,
        "pg_shdepend" => role_uses(catalog, &roles, table),
        "pg_auth_members" => memberships(&roles, table),
        "pg_policy" => policies(catalog, &roles, table),
        "pg_default_acl" => default_privileges(catalog, &roles, table),
        "pg_description" => {
            for row in large_objects::comments(context, None)? {
                let (object, text) = (row[0].as_int().unwrap_or(0), row[1].as_text().to_owned());
                describe(large_objects::CLASS, object as u32, Some(&text), table);
            }
            let all = catalog.relations.values().flat_map(|one| &one.row_security.policies);
            all.for_each(|policy| describe(PG_POLICY, policy.oid, policy.comment.as_ref(), table));
        }
        "pg_shdescription" => {
            for (name, role) in &roles.directory.roles {
                describe(PG_AUTHID, roles.oid(name), role.comment.as_ref(), table);
            }
        }
        _ => {}
    }
    Ok(())
}

struct Owners<'a> {
    roles: &'a Roles,
    stand_in: Option<&'a str>,
    known: BTreeMap<&'a str, u32>,
}

impl<'a> Owners<'a> {
    /// The number of the owner, and the ACL if the row is that of the object itself.
    fn of(&mut self, object: Securable<'a>, has_acl: bool) -> [Datum; 2] {
        let access: &Access = object.access;
        let name = self.stand_in.filter(|_| access.is_unset()).unwrap_or(access.owner());
        let oid = *self.known.entry(name).or_insert_with(|| self.roles.oid(name));
        [number(oid), acl_value(access.acl.as_ref().filter(|_| has_acl))]
    }
}

impl Table {
    /// Sets columns of each row by the numbers in its `keys`.
    pub(super) fn fill<const KEYS: usize, const COLUMNS: usize>(
        &mut self,
        keys: [&str; KEYS],
        columns: [&str; COLUMNS],
        mut values: impl FnMut([u32; KEYS]) -> Option<[Datum; COLUMNS]>,
    ) {
        let place = |name| {
            let found = self.relation.columns.iter().position(|(column, _)| column == name);
            found.expect("rows name columns of their relation")
        };
        let (keys, columns) = (keys.map(place), columns.map(place));
        for row in &mut self.rows {
            let key =
                keys.map(|at| row[at].as_int().and_then(|it| it.try_into().ok()).unwrap_or(0));
            for (at, value) in columns.into_iter().zip(values(key).into_iter().flatten()) {
                row[at] = value;
            }
        }
    }
}

fn classes<'a>(catalog: &'a Catalog, owners: &mut Owners<'a>, table: &mut Table) {
    table.fill(
        ["oid"],
        ["relowner", "relacl", "relrowsecurity", "relforcerowsecurity"],
        |[oid]| {
            let relation = catalog.relation_or_indexed(oid)?;
            let (object, security) = (relation.securable(), &relation.row_security);
            let is_own = relation.oid == oid && object.kind != ObjectKind::Type;
            let [owner, acl] = owners.of(object, is_own);
            let [enabled, forced] =
                [security.is_enabled, security.is_forced].map(|on| on && is_own);
            Some([owner, acl, Datum::Bool(enabled), Datum::Bool(forced)])
        },
    );
}

/// Owners that are no roles any more are listed too, since tools look each owner up.
fn role_rows(context: &mut Context, catalog: &Catalog, table: &mut Table) -> Result<()> {
    let (roles, check) = (context.roles()?, context.look());
    let databases = Databases::load(context.transaction()?, check)?;
    let mut names = roles.names();
    let newer = NEWER_ROLES.iter().filter(|_| table.version == PostgresVersion::V17);
    names.extend(newer.map(|(_, name)| (*name).to_owned()));
    names.extend(catalog.named_roles().into_iter().map(str::to_owned));
    names.extend(roles.directory.databases.values().filter_map(|one| one.access.owner.clone()));
    let of_users = matches!(table.relation.name.as_str(), "pg_user" | "pg_shadow");
    let is_masked = matches!(table.relation.name.as_str(), "pg_user" | "pg_roles");
    let shows_verifiers = !is_masked && context.administers_all_accounts()?;
    for name in names {
        context.charge(10)?;
        let attributes = roles.principal(&name).attributes;
        let mut settings = databases.settings().iter();
        let settings =
            settings.find(|one| one.database.is_none() && one.role.as_ref() == Some(&name));
        let password = match shows_verifiers {
            true => optional(roles.accounts.verifier(&name).map(|verifier| verifier.0)),
            false => optional(is_masked.then_some("********")),
        };
        let all = [
            ("oid", "usesysid", number(roles.oid(&name))),
            ("rolname", "usename", Datum::text(&name)),
            ("rolsuper", "usesuper", Datum::Bool(attributes.superuser)),
            ("rolinherit", "", Datum::Bool(!attributes.no_inherit)),
            ("rolcreaterole", "", Datum::Bool(attributes.create_role)),
            ("rolcreatedb", "usecreatedb", Datum::Bool(attributes.create_database)),
            ("rolcanlogin", "", Datum::Bool(attributes.login)),
            ("rolreplication", "userepl", Datum::Bool(attributes.replication)),
            ("rolbypassrls", "usebypassrls", Datum::Bool(attributes.bypass_row_security)),
            ("rolconnlimit", "", Datum::Int(attributes.connection_limit.map_or(-1, i64::from))),
            ("rolpassword", "passwd", password),
            ("rolvaliduntil", "valuntil", attributes.valid_until.map_or(Datum::Null, Datum::Int)),
            ("rolconfig", "useconfig", settings.map_or(Datum::Null, super::configuration)),
        ];
        let values = all.map(|(role, user, value)| (if of_users { user } else { role }, value));
        if attributes.login || !of_users {
            table.add_known(&values);
        }
    }
    Ok(())
}

fn memberships(roles: &Roles, table: &mut Table) {
    for member in roles.directory.roles.keys().map(String::as_str).chain(["pg_monitor"]) {
        let stored = roles.role(member);
        let granted = stored.member_of.iter().map(|(role, is_admin)| (role, *is_admin, true));
        let created = stored.administers.iter().map(|role| (role, true, false));
        for (role, is_admin, is_granted) in granted.chain(created) {
            table.add_known(&[
                ("oid", int(FIRST_MEMBERSHIP + table.rows.len())),
                ("roleid", number(roles.oid(role))),
                ("member", number(roles.oid(member))),
                ("grantor", number(roles.oid(roles.bootstrap()))),
                ("admin_option", Datum::Bool(is_admin)),
                ("inherit_option", Datum::Bool(is_granted && stored.inherits_from(role))),
                ("set_option", Datum::Bool(is_granted && stored.may_set(role))),
            ]);
        }
    }
}

/// The objects of this database that a role owns, has privileges on, or is named in a policy of.
fn role_uses(catalog: &Catalog, roles: &Roles, table: &mut Table) {
    let mut add = |(class, object, column): (u32, u32, usize), role: &str, kind: char| {
        // Nothing depends on a role that cannot be dropped.
        if role != PUBLIC_ROLE && roles.oid(role) >= oid::FIRST_USER {
            table.add(&[
                ("dbid", number(catalog.database)),
                ("classid", number(class)),
                ("objid", number(object)),
                ("objsubid", int(column)),
                ("refclassid", number(PG_AUTHID)),
                ("refobjid", number(roles.oid(role))),
                ("deptype", letter(kind)),
            ]);
        }
    };
    for object in catalog.securables() {
        let (class, oid) = match object.kind {
            ObjectKind::Schema => (PG_NAMESPACE, object.oid),
            ObjectKind::Function => (PG_PROC, object.oid),
            ObjectKind::Type if catalog.collation(object.oid).is_some() => {
                (PG_COLLATION, object.oid)
            }
            ObjectKind::Type if catalog.relation(object.oid).is_some() => {
                (PG_TYPE, row_type(object.oid))
            }
            ObjectKind::Type => (PG_TYPE, object.oid),
            _ => (PG_CLASS, object.oid),
        };
        let (access, owner) = (object.access, object.access.owner());
        add((class, oid, 0), owner, 'o');
        let columns = access.columns.iter().map(|(at, acl)| (at + 1, acl));
        for (column, acl) in access.acl.iter().map(|acl| (0, acl)).chain(columns) {
            let others: BTreeSet<&str> = acl.roles().filter(|role| *role != owner).collect();
            others.into_iter().for_each(|role| add((class, oid, column), role, 'a'));
        }
    }
    for policy in catalog.relations.values().flat_map(|table| &table.row_security.policies) {
        policy.roles.iter().for_each(|role| add((PG_POLICY, policy.oid, 0), role, 'r'));
    }
    for defaults in catalog.default_privileges.values() {
        let object = (PG_DEFAULT_ACL, defaults.oid, 0);
        add(object, &defaults.role, 'o');
        let others: BTreeSet<&str> =
            defaults.acl.roles().filter(|it| *it != defaults.role).collect();
        others.into_iter().for_each(|role| add(object, role, 'a'));
    }
}

fn policies(catalog: &Catalog, roles: &Roles, table: &mut Table) {
    for relation in catalog.relations.values() {
        for policy in &relation.row_security.policies {
            let command = match policy.command {
                PolicyCommand::All => '*',
                PolicyCommand::Select => 'r',
                PolicyCommand::Insert => 'a',
                PolicyCommand::Update => 'w',
                PolicyCommand::Delete => 'd',
            };
            table.add(&[
                ("oid", number(policy.oid)),
                ("polname", Datum::text(&policy.name)),
                ("polrelid", number(relation.oid)),
                ("polcmd", letter(command)),
                ("polpermissive", Datum::Bool(policy.is_permissive)),
                ("polroles", list(oid::OID, policy.roles.iter().map(|it| roles.oid(it).into()))),
                ("polqual", optional(policy.using.as_ref())),
                ("polwithcheck", optional(policy.check.as_ref())),
            ]);
        }
    }
}

fn default_privileges(catalog: &Catalog, roles: &Roles, table: &mut Table) {
    for defaults in catalog.default_privileges.values() {
        let kind = match defaults.kind {
            ObjectKind::Sequence => 'S',
            ObjectKind::Function => 'f',
            ObjectKind::Type => 'T',
            ObjectKind::Schema => 'n',
            ObjectKind::LargeObject => 'L',
            ObjectKind::Table | ObjectKind::Column | ObjectKind::Database => 'r',
        };
        table.add(&[
            ("oid", number(defaults.oid)),
            ("defaclrole", number(roles.oid(&defaults.role))),
            ("defaclnamespace", number(defaults.schema.unwrap_or(0))),
            ("defaclobjtype", letter(kind)),
            ("defaclacl", acl_value(Some(&defaults.acl))),
        ]);
    }
}

fn describe(class: u32, oid: u32, comment: Option<&String>, table: &mut Table) {
    if let Some(comment) = comment {
        let description = ("description", Datum::text(comment));
        table.add(&[("objoid", number(oid)), ("classoid", number(class)), description]);
    }
}

/// For objects without privileges.
fn fill_owners<'a>(
    catalog: &'a Catalog,
    owners: &mut Owners<'a>,
    table: &mut Table,
    column: &'static str,
) {
    table.fill(["oid"], [column], |[oid]| {
        let [owner, _] = owners.of(catalog.securable(oid)?, false);
        Some([owner])
    });
}
