//! Principal: all that one role may do in one database.
//!
//! It has the union of its SQL privileges and of the cluster's permissions on the database. The
//! permission to read gives SELECT on everything. The permission to write gives all privileges,
//! and all schema changes. Neither passes by row-level security.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sha2::{Digest, Sha256};
use sql_types::value::type_catalog::RoleNames;

use super::{
    Access, Account, AccountChange, Accounts, Acl, Attributes, DATABASE_OWNER, Directory,
    ObjectKind, PUBLIC_ROLE, Privileges, Role, Securable,
};
use crate::catalog::temporary;
use crate::catalog::{Catalog, INFORMATION_SCHEMA, PG_CATALOG, Relation};

/// PostgreSQL's number for the role that owns the system catalogs.
const BOOTSTRAP_OID: u32 = 10;

/// PostgreSQL's predefined roles, without those for the server's files.
const PREDEFINED: [(u32, &str); 9] = [
    (6171, DATABASE_OWNER),
    (6181, "pg_read_all_data"),
    (6182, "pg_write_all_data"),
    (3373, "pg_monitor"),
    (3374, "pg_read_all_settings"),
    (3375, "pg_read_all_stats"),
    (3377, "pg_stat_scan_tables"),
    (4200, "pg_signal_backend"),
    (4544, "pg_checkpoint"),
];

/// Those that PostgreSQL 16 and 17 have added. All sessions know them; those of 15 list them only
/// once they have members.
pub(crate) const NEWER_ROLES: [(u32, &str); 3] = [
    (6337, "pg_maintain"),
    (4550, "pg_use_reserved_connections"),
    (6304, "pg_create_subscription"),
];

/// The roles as one session sees them.
#[derive(Clone)]
pub(crate) struct Roles {
    pub(crate) directory: Arc<Directory>,
    pub(crate) accounts: Arc<dyn Accounts>,
    /// See [`Accounts::revision`].
    pub(crate) revision: Option<u64>,
    /// Of the open transaction.
    pub(crate) pending: Vec<AccountChange>,
    pub(crate) login: String,
    pub(crate) database: u32,
    pub(crate) database_name: String,
}

#[derive(Clone, Debug)]
pub(crate) struct Principal {
    pub(crate) name: String,
    pub(crate) attributes: Attributes,
    /// The permissions of its own account, and of those that it inherits from.
    pub(crate) permissions: Account,
    /// The roles whose privileges it has, itself included.
    inherited: BTreeSet<String>,
    /// The roles that it may become.
    memberships: BTreeSet<String>,
}

impl Roles {
    pub(crate) fn authenticates(&self) -> bool {
        self.revision.is_some()
    }

    pub(crate) fn is_predefined(name: &str) -> bool {
        PREDEFINED.iter().chain(&NEWER_ROLES).any(|(_, known)| *known == name)
    }

    fn is_created(&self, name: &str) -> bool {
        self.directory.roles.get(name).is_some_and(|role| role.is_created)
    }

    /// The superuser that always exists.
    pub(crate) fn bootstrap(&self) -> &'static str {
        if self.authenticates() { "root" } else { "postgres" }
    }

    /// The user as it will be after the commit.
    pub(crate) fn account(&self, user: &str) -> Option<Account> {
        for change in self.pending.iter().rev() {
            match change {
                AccountChange::Create { name } | AccountChange::Rename { to: name, .. }
                    if name == user =>
                {
                    return Some(Account::default());
                }
                AccountChange::Drop { name } | AccountChange::Rename { name, .. }
                    if name == user =>
                {
                    return None;
                }
                _ => {}
            }
        }
        self.accounts.find(user, &self.database_name)
    }

    pub(crate) fn exists(&self, name: &str) -> bool {
        self.directory.roles.contains_key(name)
            || [self.bootstrap(), &self.login].contains(&name)
            || Self::is_predefined(name)
            || self.account(name).is_some()
    }

    pub(crate) fn names(&self) -> BTreeSet<String> {
        let fixed = PREDEFINED.iter().map(|(_, name)| *name).chain([self.bootstrap(), &self.login]);
        let users = self.accounts.names().into_iter().filter(|name| self.exists(name));
        fixed.map(str::to_owned).chain(self.directory.roles.keys().cloned()).chain(users).collect()
    }

    /// A role that CREATE ROLE did not make has a number that follows from its name.
    pub(crate) fn oid(&self, name: &str) -> u32 {
        let predefined = PREDEFINED.iter().chain(&NEWER_ROLES).find(|(_, known)| *known == name);
        match (self.directory.roles.get(name), predefined) {
            _ if name == PUBLIC_ROLE => 0,
            _ if name == self.bootstrap() => BOOTSTRAP_OID,
            (Some(role), _) if role.is_created => role.oid,
            (_, Some((oid, _))) => *oid,
            _ => {
                let hash = Sha256::digest(name);
                u32::from_be_bytes([0x40 | (hash[0] >> 2), hash[1], hash[2], hash[3]])
            }
        }
    }

    /// What is stored about a role, or would be.
    pub(crate) fn role(&self, name: &str) -> Role {
        self.directory.roles.get(name).cloned().unwrap_or_else(|| {
            let may_log_in = !self.authenticates() || self.account(name).is_some();
            let login = may_log_in && !Self::is_predefined(name);
            let of_monitor = ["pg_read_all_settings", "pg_read_all_stats", "pg_stat_scan_tables"];
            let member_of = of_monitor.into_iter().filter(|_| name == "pg_monitor");
            Role {
                oid: 0,
                is_created: false,
                attributes: Attributes { login, ..Attributes::default() },
                member_of: member_of.map(|role| (role.to_owned(), false)).collect(),
                terms: BTreeMap::new(),
                administers: BTreeSet::new(),
                comment: None,
            }
        })
    }

    pub(crate) fn database(&self) -> Securable<'_> {
        let (oid, name) = (self.database, &self.database_name);
        let access = &self.directory.database(oid).access;
        Securable { oid, kind: ObjectKind::Database, noun: "database", name, schema: None, access }
    }

    /// The same roles in another database.
    pub(crate) fn in_database(&self, database: u32, name: &str) -> Self {
        Self { database, database_name: name.to_owned(), ..self.clone() }
    }

    /// A role, and all that it reaches through the memberships that `passes` allows.
    pub(crate) fn reached(&self, name: &str, passes: fn(&Role, &str) -> bool) -> BTreeSet<String> {
        let (mut reached, mut open) = (BTreeSet::new(), vec![name.to_owned()]);
        while let Some(name) = open.pop() {
            if !reached.insert(name.clone()) {
                continue;
            }
            let role = self.role(&name);
            open.extend(role.member_of.keys().filter(|above| passes(&role, above)).cloned());
            if self.database().access.owner.as_deref().unwrap_or(self.bootstrap()) == name
                && passes(&role, DATABASE_OWNER)
            {
                reached.insert(DATABASE_OWNER.to_owned());
            }
        }
        reached
    }

    pub(crate) fn principal(&self, name: &str) -> Principal {
        let inherited = self.reached(name, Role::inherits_from);
        let is_root = match self.authenticates() {
            true => self.account(name).is_some_and(|account| account.is_root),
            false if name == self.bootstrap() => true,
            false => name != PUBLIC_ROLE && !self.is_created(name) && !Self::is_predefined(name),
        };
        let mut permissions = Account { is_root, writes: is_root, ..Account::default() };
        let names = inherited.iter().filter(|_| self.authenticates());
        for account in names.filter_map(|name| self.account(name)) {
            permissions.reads |= account.reads;
            permissions.writes |= account.reads && account.writes;
            permissions.manages_databases |= account.manages_databases;
        }
        let mut attributes = self.role(name).attributes;
        attributes.superuser |= is_root;
        attributes.login |= is_root;
        attributes.replication |= is_root;
        attributes.create_role |= is_root;
        attributes.bypass_row_security |= is_root;
        attributes.create_database |= is_root || permissions.manages_databases;
        let memberships = self.reached(name, Role::may_set);
        Principal { name: name.to_owned(), attributes, permissions, inherited, memberships }
    }
}

impl RoleNames for Roles {
    fn role_named(&self, name: &str) -> Option<u32> {
        self.exists(name).then(|| self.oid(name))
    }

    fn name_of_role(&self, oid: u32) -> Option<String> {
        let has_oid = |name: &&str| self.oid(name) == oid;
        let usual = [self.bootstrap(), &self.login].into_iter().find(has_oid);
        let created = || self.directory.roles.iter().find(|(_, role)| role.oid == oid && oid != 0);
        let found = usual.or_else(|| created().map(|(name, _)| name.as_str())).map(str::to_owned);
        let newer = || NEWER_ROLES.iter().find(|(known, _)| *known == oid);
        let found = found.or_else(|| newer().map(|(_, name)| (*name).to_owned()));
        found.or_else(|| self.names().into_iter().find(|name| has_oid(&name.as_str())))
    }
}

impl Principal {
    /// Whether it may read the statements of all roles.
    pub(crate) fn reads_all_statistics(&self) -> bool {
        self.inherits("pg_read_all_stats") || self.permissions.manages_databases
    }

    /// Whether it has all privileges in the database, and may change all objects.
    pub(crate) fn administers(&self) -> bool {
        self.attributes.superuser || self.permissions.writes
    }

    pub(crate) fn creates_databases(&self) -> bool {
        self.attributes.superuser || self.attributes.create_database
    }

    /// Whether it has the privileges of a role without SET ROLE.
    pub(crate) fn inherits(&self, role: &str) -> bool {
        self.attributes.superuser || role == PUBLIC_ROLE || self.inherited.contains(role)
    }

    /// Whether it may SET ROLE to a role.
    pub(crate) fn is_member_of(&self, role: &str) -> bool {
        self.attributes.superuser || self.memberships.contains(role)
    }

    /// Whether it has the admin option of a role.
    pub(crate) fn is_admin_of(&self, role: &str, roles: &Roles) -> bool {
        let is_admin =
            |it: &Role| it.administers.contains(role) || it.member_of.get(role) == Some(&true);
        self.attributes.superuser || self.reaches(roles, is_admin)
    }

    /// Whether it has the admin option otherwise than as the role's creator.
    pub(crate) fn was_made_admin_of(&self, role: &str, roles: &Roles) -> bool {
        let reached = roles.reached(&self.name, |_, _| true);
        let mut own = reached.iter().filter_map(|name| roles.directory.roles.get(name));
        self.attributes.superuser || own.any(|one| one.member_of.get(role) == Some(&true))
    }

    /// Whether it passes a test, or any role does that it reaches as a member or creator.
    pub(crate) fn reaches(&self, roles: &Roles, test: impl Fn(&Role) -> bool) -> bool {
        let (mut seen, mut open) = (BTreeSet::new(), vec![&self.name]);
        while let Some(name) = open.pop() {
            match roles.directory.roles.get(name).filter(|_| seen.insert(name)) {
                Some(role) if test(role) => return true,
                Some(role) => open.extend(role.member_of.keys().chain(&role.administers)),
                None => {}
            }
        }
        false
    }

    pub(crate) fn owns(&self, access: &Access) -> bool {
        self.inherits(access.owner())
    }

    /// Whether it may alter or drop an object, and grant privileges on it.
    pub(crate) fn may_alter(&self, object: Securable<'_>) -> bool {
        match object.kind {
            // That role stands for the owner of one database only.
            ObjectKind::Database if self.name == DATABASE_OWNER => false,
            ObjectKind::Database => self.permissions.manages_databases || self.owns(object.access),
            _ => self.permissions.writes || self.owns(object.access) || is_own_temporary(object),
        }
    }

    pub(crate) fn privileges(&self, object: Securable<'_>) -> Privileges {
        use Privileges as P;
        let kind = object.kind;
        if self.administers() || is_own_temporary(object) {
            return kind.grantable();
        }
        let granted = match &object.access.acl {
            Some(acl) => self.granted(acl),
            None if self.owns(object.access) => kind.all(),
            None => kind.public(),
        };
        let [reads_all, writes_all] = ["pg_read_all_data", "pg_write_all_data"]
            .map(|role| kind != ObjectKind::LargeObject && self.inherits(role));
        let is_system = matches!(object.oid, PG_CATALOG | INFORMATION_SCHEMA);
        let implied = [
            (self.permissions.reads, kind.reading()),
            (reads_all, P::SELECT),
            (self.owns(object.access) || self.inherits("pg_maintain"), P::MAINTAIN),
            (writes_all, P::INSERT | P::UPDATE | P::DELETE),
            (kind == ObjectKind::Schema && (reads_all || writes_all || is_system), P::USAGE),
        ];
        let implied = implied.into_iter().filter(|(applies, _)| *applies);
        implied.fold(granted, |all, (_, more)| all | more) & kind.grantable()
    }

    /// Whether it has one of these privileges.
    pub(crate) fn has(&self, wanted: Privileges, object: Securable<'_>) -> bool {
        self.privileges(object).has_any(wanted)
    }

    /// As [`Self::has`], on the table or on the column at this position.
    pub(crate) fn has_on_column(&self, wanted: Privileges, table: &Relation, at: usize) -> bool {
        self.has(wanted, table.securable())
            || table.access.columns.get(&at).is_some_and(|acl| self.granted(acl).has_any(wanted))
    }

    pub(crate) fn has_on_any_column(&self, wanted: Privileges, object: Securable<'_>) -> bool {
        self.has(wanted, object)
            || object.access.columns.values().any(|acl| self.granted(acl).has_any(wanted))
    }

    fn granted(&self, acl: &Acl) -> Privileges {
        let own = acl.items().iter().filter(|item| self.inherits(&item.grantee));
        own.fold(Privileges::NONE, |all, item| all | item.privileges)
    }

    /// The role in whose name it grants most of these privileges, and which of them.
    pub(crate) fn best_grantor(
        &self,
        wanted: Privileges,
        object: Securable<'_>,
        column: Option<usize>,
    ) -> (String, Privileges) {
        if self.may_alter(object) {
            return (object.access.owner().to_owned(), wanted);
        }
        let of_column = column.and_then(|at| object.access.columns.get(&at));
        let options = |role: &String| {
            let items = object.access.acl.iter().chain(of_column).flat_map(Acl::items);
            let own = items.filter(|item| item.grantee == *role);
            own.fold(Privileges::NONE, |all, item| all | item.grantable) & wanted
        };
        let roles = self.inherited.iter().chain([&self.name]);
        let best = roles.max_by_key(|role| options(role).each().count()).unwrap_or(&self.name);
        (best.clone(), options(best))
    }

    /// Whether the table's policies apply to it.
    pub(crate) fn is_restricted_on(&self, table: &Relation) -> bool {
        table.row_security.is_enabled
            && !self.attributes.superuser
            && !self.attributes.bypass_row_security
            && (table.row_security.is_forced || !self.owns(&table.access))
    }

    /// Whether policies apply to it on a table of which this one is a partition or a child.
    pub(crate) fn is_restricted_above(&self, table: &Relation, catalog: &Catalog) -> bool {
        let above = |table: &Relation| {
            let partitioned = table.partition.as_ref().map(|partition| partition.parent);
            table.parents.clone().into_iter().chain(partitioned)
        };
        let (mut open, mut seen) = (above(table).collect::<Vec<_>>(), BTreeSet::new());
        while let Some(oid) = open.pop() {
            let Some(parent) = catalog.relation(oid).filter(|_| seen.insert(oid)) else { continue };
            if self.is_restricted_on(parent) {
                return true;
            }
            open.extend(above(parent));
        }
        false
    }

    /// The same role with only its SQL privileges.
    pub(crate) fn without_permissions(&self) -> Self {
        Self { permissions: Account::default(), ..self.clone() }
    }

    /// Whether it may read all rows and columns.
    pub(crate) fn reads_whole(&self, table: &Relation) -> bool {
        self.has(Privileges::SELECT, table.securable()) && !self.is_restricted_on(table)
    }

    /// A user of the cluster needs a permission or a grant of its own: PUBLIC does not let it in.
    pub(crate) fn may_connect(&self, roles: &Roles) -> bool {
        let database = roles.database();
        if self.attributes.superuser || self.permissions.reads {
            return true;
        }
        if roles.is_created(&self.name) || self.name == PUBLIC_ROLE {
            return self.has(Privileges::CONNECT, database);
        }
        self.connects_by_name(roles)
    }

    /// Whether the cluster's permission to read is all that it has in this database. It then cannot
    /// write through what PUBLIC may do, such as calling an owner's function.
    pub(crate) fn only_reads(&self, roles: &Roles) -> bool {
        let has_more =
            self.administers() || self.creates_databases() || self.attributes.create_role;
        self.permissions.reads
            && !has_more
            && !roles.is_created(&self.name)
            && !self.connects_by_name(roles)
    }

    fn connects_by_name(&self, roles: &Roles) -> bool {
        let database = roles.database();
        let initial = Acl::initial(ObjectKind::Database, database.access.owner());
        let mut acl = database.access.acl.clone().unwrap_or(initial);
        acl.remove_grantee(PUBLIC_ROLE);
        roles.directory.roles.contains_key(&self.name)
            && self.granted(&acl).has_any(Privileges::CONNECT)
    }
}

/// The session's temporary schema, or an object in it that has no owner.
fn is_own_temporary(object: Securable<'_>) -> bool {
    object.access.owner.is_none() && object.schema.unwrap_or(object.oid) == temporary::SCHEMA
}
