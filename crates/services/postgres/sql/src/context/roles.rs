//! Roles: which role a session acts as, and whether that role may do something.
//!
//! `role` and `session_authorization` are settings, which many ways can change. So
//! [`Context::principal`] verifies them whenever it is asked.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_transactions::Check;
use sql_types::error::{Error, state};

use super::Context;
use crate::access::{
    ACCESS_LEVEL, AccountChange, Accounts, Directory, NoAccounts, Principal, Privileges, Roles,
    Securable, denied, missing_role,
};
use crate::catalog::{ConstraintKind, Relation};
use crate::limits;
use crate::outcome::{Fail, Result, refuse};
use crate::partitions::ancestors;
use crate::settings::PostgresVersion::V17;
use crate::settings::SEARCH_LANGUAGE;

/// The feature level from which CREATEROLE can need the admin option.
const ADMIN_OPTION_LEVEL: u32 = 8;

/// What a session knows about roles.
pub(crate) struct SessionRoles {
    /// Perhaps no longer current: see [`Context::roles`].
    pub(crate) known: Arc<Roles>,
    /// Computed from `known`.
    principals: BTreeMap<String, Arc<Principal>>,
    /// `known` has changes that may be rolled back.
    pub(super) is_uncommitted: bool,
    /// From which depth on functions run with the privileges of an owner.
    lent_from: Option<usize>,
    /// See [`Context::maintain`].
    is_restricted: bool,
    /// The login's privileges decide whether it may write, not only the cluster's permissions.
    pub(crate) has_sql_privileges: bool,
    /// Statements are bound only to learn their types and names.
    pub(crate) only_describes: bool,
    /// The expressions that are bound for the catalog come from the client.
    pub(crate) defines: bool,
    /// See [`Context::as_server`].
    pub(crate) is_server: bool,
}

impl SessionRoles {
    pub(crate) fn new(login: &crate::Login) -> Self {
        let known = Roles {
            directory: Arc::default(),
            accounts: Arc::new(NoAccounts),
            revision: None,
            pending: Vec::new(),
            login: login.user.clone(),
            database: 0,
            database_name: login.database.clone(),
        };
        Self {
            known: Arc::new(known),
            principals: BTreeMap::new(),
            is_uncommitted: false,
            lent_from: None,
            is_restricted: false,
            has_sql_privileges: false,
            only_describes: false,
            defines: false,
            is_server: false,
        }
    }

    pub(crate) fn set_accounts(&mut self, accounts: Arc<dyn Accounts>) {
        Arc::make_mut(&mut self.known).accounts = accounts;
    }

    /// The same `Arc` as long as no role or permission changes.
    pub(crate) fn principal(&mut self, name: &str) -> Arc<Principal> {
        if let Some(known) = self.principals.get(name) {
            return known.clone();
        }
        if self.principals.len() >= limits::CACHED_PRINCIPALS {
            self.principals.clear();
        }
        let principal = Arc::new(self.known.principal(name));
        self.principals.insert(name.to_owned(), principal.clone());
        principal
    }
}

impl Context {
    /// Brings the roles up to date, whenever the catalog is.
    pub(crate) fn reload_roles(&mut self, shared_rows_differ: bool) -> Result<()> {
        let revision = self.roles.known.accounts.revision();
        if !shared_rows_differ
            && !self.roles.is_uncommitted
            && revision == self.roles.known.revision
        {
            return Ok(());
        }
        let shared = self.catalog_cache.shared.clone();
        let directory = shared.directory.read(self.transaction()?)?;
        self.roles.is_uncommitted = self.transaction()?.writes(&Directory::key());
        let (known, database) = (&self.roles.known, self.known_catalog.database);
        let pending = self.transaction.account_changes.clone();
        if (&known.directory, known.revision, known.database, &known.pending)
            != (&directory, revision, database, &pending)
        {
            let roles = Roles { directory, revision, database, pending, ..Roles::clone(known) };
            self.roles.known = Arc::new(roles);
            self.roles.principals.clear();
        }
        if !self.roles.is_uncommitted {
            self.roles.has_sql_privileges =
                self.roles.known.directory.roles.contains_key(&self.user)
                    && !self.roles.principal(&self.user).only_reads(&self.roles.known);
        }
        Ok(())
    }

    pub(crate) fn roles(&mut self) -> Result<Arc<Roles>> {
        self.catalog()?;
        Ok(self.roles.known.clone())
    }

    /// Changes the directory. The commit is rejected if another change comes first.
    pub(crate) fn change_directory(&mut self, change: impl FnOnce(&mut Directory)) -> Result<()> {
        let roles = self.roles()?;
        self.get(&Directory::key(), Check::AtCommit)?;
        let mut directory = Directory::clone(&roles.directory);
        let needs_admin_option = self.needs_admin_option()?;
        change(&mut directory);
        // Changes of accounts need a commit to follow.
        if directory == *roles.directory && roles.pending == self.transaction.account_changes {
            return Ok(());
        }
        if !directory.has_chosen && needs_admin_option {
            (directory.needs_admin_option, directory.has_chosen) = (true, true);
        }
        directory.save(self.transaction()?)?;
        self.transaction.catalog_is_changed = true;
        self.transaction.changes_shared_catalog = true;
        self.reload_roles(true)
    }

    /// See [`Directory::needs_admin_option`]. A cluster without roles follows its version.
    pub(crate) fn needs_admin_option(&mut self) -> Result<bool> {
        let directory = &self.roles()?.directory;
        Ok(match **directory == Directory::default() {
            true => {
                self.version() >= V17 && self.transaction()?.feature_level() >= ADMIN_OPTION_LEVEL
            }
            false => directory.needs_admin_option,
        })
    }

    /// [`Context::change_directory`] must follow.
    pub(crate) fn change_account(&mut self, change: AccountChange) -> Result<()> {
        let most = limits::ACCOUNT_CHANGES;
        if self.transaction.account_changes.len() >= most {
            let message = format!("a transaction may make up to {most} changes of users");
            return refuse(state::PROGRAM_LIMIT, message);
        }
        self.transaction.account_changes.push(change);
        Ok(())
    }

    /// Whether all members know roles and privileges.
    pub(crate) fn stores_access(&mut self) -> Result<bool> {
        Ok(self.transaction()?.feature_level() >= ACCESS_LEVEL)
    }

    /// The role outside of all functions that run as their owners.
    pub(crate) fn invoker(&mut self) -> Result<Arc<Principal>> {
        self.principal()?;
        Ok(self.roles.principal(&self.settings.role))
    }

    /// `current_user`.
    pub(crate) fn principal(&mut self) -> Result<Arc<Principal>> {
        self.catalog()?;
        let (settings, roles) = (&self.settings, &mut self.roles);
        let (user, role) = (&*settings.session_user, &*settings.role);
        if user != self.user && !roles.principal(&self.user).attributes.superuser {
            let message = format!("permission denied to set session authorization \"{user}\"");
            return refuse(state::INSUFFICIENT_PRIVILEGE, message);
        }
        if role != self.user && !roles.known.exists(role) {
            return refuse(state::INVALID_PARAMETER_VALUE, missing_role(role).message.clone());
        }
        if role != user && !roles.principal(user).is_member_of(role) {
            let message = format!("permission denied to set role \"{role}\"");
            return refuse(state::INSUFFICIENT_PRIVILEGE, message);
        }
        Ok(roles.principal(settings.current_user()))
    }

    /// Whether the current role passes a test, and so do the authors of all running functions.
    /// Otherwise a trigger could use an administrator's statement to reach beyond its database.
    pub(crate) fn holds_for_all(&mut self, test: impl Fn(&Principal) -> bool) -> Result<bool> {
        let principal = self.principal()?;
        // The login may have written the function that calls an owner's, but not one within it.
        let authors = self.programs.author_names().enumerate();
        let lent_from = self.roles.lent_from.unwrap_or(usize::MAX);
        let mut others = authors.filter(|(depth, name)| *name != self.user || *depth >= lent_from);
        Ok(test(&principal) && others.all(|(_, name)| test(&self.roles.principal(name))))
    }

    /// Whether root runs this: as the login, or through a SECURITY DEFINER function that it has
    /// written. Other superusers can SET ROLE to root, but may not change all users.
    pub(crate) fn administers_all_accounts(&mut self) -> Result<bool> {
        let principal = self.principal()?;
        let is_root = |name: &str| self.roles.known.principal(name).permissions.is_root;
        let is_lent = self.settings.has_definer() && self.programs.author_names().next().is_some();
        Ok(principal.permissions.is_root
            && (is_lent || is_root(&self.user))
            && self.programs.author_names().all(is_root))
    }

    /// Runs with the privileges of an owner.
    pub(crate) fn as_owner<T>(&mut self, owner: &str, inside: impl FnOnce(&mut Self) -> T) -> T {
        let outer = self.settings.replace_definer(Some(Arc::from(owner)));
        let lent_from = self.roles.lent_from;
        self.roles.lent_from.get_or_insert(self.programs.author_names().count());
        let result = inside(self);
        self.roles.lent_from = lent_from;
        self.settings.replace_definer(outer);
        result
    }

    /// Runs statements of the server itself, which can create and name tables in `pg_catalog`.
    pub(crate) fn as_server<T>(
        &mut self,
        inside: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let owner = self.roles()?.bootstrap();
        let outer = std::mem::replace(&mut self.roles.is_server, true);
        // No function or type of a user must be found.
        let path = std::mem::take(&mut self.settings.search_path);
        let result = self.as_owner(owner, inside);
        (self.roles.is_server, self.settings.search_path) = (outer, path);
        result
    }

    /// The owner of a table, unless that is the current role. A table from before owners were
    /// stored has none, and its code runs with the privileges of the caller.
    pub(crate) fn other_owner<'a>(&self, table: &'a Relation) -> Option<&'a str> {
        let owner = table.access.owner.as_deref()?;
        (owner != self.settings.current_user() && self.roles.known.exists(owner)).then_some(owner)
    }

    /// Builds an index or refreshes a view as its owner, whose code must leave nothing behind that
    /// would run as the caller. PostgreSQL calls this a security-restricted operation.
    pub(crate) fn maintain<T>(
        &mut self,
        table: &Relation,
        inside: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let Some(owner) = self.other_owner(table) else { return inside(self) };
        let (settings, changed) = (self.settings.clone(), self.changed_settings.len());
        let outer = std::mem::replace(&mut self.roles.is_restricted, true);
        let result = self.as_owner(owner, inside);
        (self.roles.is_restricted, self.settings) = (outer, settings);
        self.changed_settings.truncate(changed);
        result
    }

    pub(crate) fn refuse_if_restricted(&self, action: &str) -> Result<()> {
        if !self.roles.is_restricted {
            return Ok(());
        }
        let message = format!("cannot {action} within security-restricted operation");
        refuse(state::INSUFFICIENT_PRIVILEGE, message)
    }

    /// Binds without checking privileges on tables and functions. What is bound must not run.
    pub(crate) fn describing<T>(&mut self, inside: impl FnOnce(&mut Self) -> T) -> T {
        let outer = std::mem::replace(&mut self.roles.only_describes, true);
        let result = inside(self);
        self.roles.only_describes = outer;
        result
    }

    /// See [`SessionRoles::defines`].
    pub(crate) fn defining<T>(&mut self, inside: impl FnOnce(&mut Self) -> T) -> T {
        let outer = std::mem::replace(&mut self.roles.defines, true);
        let result = inside(self);
        self.roles.defines = outer;
        result
    }

    /// Requires one of these privileges.
    pub(crate) fn require(&mut self, wanted: Privileges, object: Securable<'_>) -> Result<()> {
        match self.principal()?.has(wanted, object) {
            true => Ok(()),
            false => Err(denied(object).into()),
        }
    }

    pub(crate) fn require_on_schema(&mut self, wanted: Privileges, schema: u32) -> Result<()> {
        self.catalog()?.securable(schema).map_or(Ok(()), |schema| self.require(wanted, schema))
    }

    pub(crate) fn require_on_database(&mut self, wanted: Privileges) -> Result<()> {
        let roles = self.roles()?;
        self.require(wanted, roles.database())
    }

    pub(crate) fn require_owner(&mut self, object: Securable<'_>) -> Result<()> {
        match self.principal()?.may_alter(object) {
            true => Ok(()),
            false => Err(object.not_owned()),
        }
    }

    /// The search path without the schemas that the current role may not use.
    pub(crate) fn usable_path(&mut self) -> Result<Arc<[String]>> {
        let (principal, path) = (self.principal()?, self.settings.search_path.clone());
        if principal.administers() {
            return Ok(path);
        }
        let is_usable = |name: &&String| {
            let catalog = &self.known_catalog;
            let schema = catalog.schema_named(name).and_then(|oid| catalog.securable(oid));
            schema.is_none_or(|schema| principal.has(Privileges::USAGE, schema))
        };
        Ok(path.iter().filter(is_usable).cloned().collect())
    }

    /// Rejects a value that the current role may not give to a setting.
    pub(crate) fn check_setting(&mut self, name: &str, value: &str) -> Result<()> {
        let name = name.to_ascii_lowercase();
        match name.as_str() {
            "role" | "session_authorization" if self.settings.has_definer() => {
                let message =
                    format!("cannot set parameter \"{name}\" within security-definer function");
                refuse(state::INSUFFICIENT_PRIVILEGE, message)
            }
            "role" if value == "none" => Ok(()),
            "role" | "session_authorization" if value != &*self.settings.session_user => {
                let mut changed = self.settings.clone();
                changed.set(&name, value)?;
                let own = std::mem::replace(&mut self.settings, changed);
                let verified = self.principal();
                self.settings = own;
                verified.map(drop)
            }
            SEARCH_LANGUAGE => match self.search_configuration_named(value) {
                Err(Fail::Error(error)) if error.code == state::UNDEFINED_OBJECT => {
                    let message = format!("invalid value for parameter \"{name}\": \"{value}\"");
                    refuse(state::INVALID_PARAMETER_VALUE, message)
                }
                found => found.map(drop),
            },
            // It switches triggers and foreign keys off.
            "session_replication_role"
                if value.eq_ignore_ascii_case("replica") && !self.principal()?.administers() =>
            {
                let message = format!("permission denied to set parameter \"{name}\"");
                refuse(state::INSUFFICIENT_PRIVILEGE, message)
            }
            _ => Ok(()),
        }
    }

    /// Removes the values of rows from an error, unless the current role may read them.
    pub(crate) fn without_hidden_values(&mut self, mut error: Error) -> Error {
        let has_values = |detail: &String| {
            ["Failing row ", "Key (", "Partition key "].iter().any(|one| detail.starts_with(one))
        };
        if !error.detail.as_ref().is_some_and(has_values) {
            return error;
        }
        let principal = self.roles.principal(self.settings.current_user());
        let catalog = &self.known_catalog;
        let schema = error.schema.as_ref().and_then(|name| catalog.schema_named(name));
        let table = schema.zip(error.table.as_ref());
        let mut table = table.and_then(|(schema, name)| catalog.relation_in(schema, name));
        if error.message.starts_with("update or delete") {
            let mut constraints = table.into_iter().flat_map(|table| &table.constraints);
            let violated = constraints.find(|one| Some(&one.name) == error.constraint.as_ref());
            if let Some(ConstraintKind::ForeignKey(key)) = violated.map(|one| &one.kind) {
                table = catalog.relation(key.table);
            }
        }
        let is_readable = match table {
            Some(table) => {
                let mut tables = std::iter::once(table.clone()).chain(ancestors(catalog, table));
                tables.any(|table| principal.reads_whole(&table))
            }
            None => principal.administers(),
        };
        if !is_readable {
            error.detail = None;
        }
        error
    }
}
