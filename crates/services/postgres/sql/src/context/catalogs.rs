//! The catalog that a session knows, and its own changes to it.

use std::sync::Arc;

use sql_transactions::Check;
use sql_types::error::{Error, state};
use sql_types::search::configuration_named;
use sql_types::search::dictionaries::Configuration;

use super::Context;
use crate::catalog::databases::{Databases, TEMPLATE_DATABASE, refuse_if_renamed};
use crate::catalog::search::AnyConfiguration;
use crate::catalog::{self, Catalog, Relation};
use crate::outcome::{Fail, Result};
use crate::settings::Settings;

impl Context {
    /// The current catalog, own changes included.
    pub(crate) fn catalog(&mut self) -> Result<Arc<Catalog>> {
        if !self.transaction.catalog_is_current {
            self.follow_other_changes()?;
            let has_temporary =
                self.transaction.catalog_is_changed || !self.temporary_rows.is_empty();
            self.transaction()?;
            self.catalog_cache.postgres_version = self.version();
            let transaction = self.transaction.rows.as_mut().expect("it has a snapshot");
            let (known, cache) = (&self.known_catalog, &mut self.catalog_cache);
            let mut known_root = self.known_root;
            let root = known_root.read(transaction, known.database)?;
            let shared_rows_differ = !known_root.is_as_old_as(self.known_root);
            if shared_rows_differ {
                refuse_if_renamed(transaction, known.database, &self.database)?;
            }
            self.known_catalog = catalog::reload(transaction, cache, root, known, has_temporary)?;
            self.reload_roles(shared_rows_differ)?;
            self.known_root = known_root;
            self.transaction.catalog_is_current = true;
        }
        Ok(self.known_catalog.clone())
    }

    /// Fails if the host has got no snapshot. What stands in for one has no true timestamp or
    /// feature level, and only its reads say so.
    pub(crate) fn check_snapshot(&mut self) -> Result<()> {
        let root = catalog::root_key(self.known_catalog.database);
        Ok(self.transaction()?.snapshot().get(&root).map(drop)?)
    }

    /// Binds a stored expression of a table in the same way for all sessions, which share the
    /// result. `None` if the expression is wrong.
    pub(crate) fn bind_for_all<T>(
        &mut self,
        table: &Relation,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<Option<T>> {
        /// Classes of errors that come from the session's situation, such as a cancel request.
        const PASSING: [&str; 7] = ["40", "53", "54", "55", "57", "58", "72"];
        let mut settings = Settings::new(&self.user);
        // Old expressions name the functions of users without a schema.
        let schema = self.catalog()?.schema_name(table.schema).to_owned();
        // A temporary table of one session must not hide a type from all.
        settings.search_path =
            Arc::from(["public", &schema, catalog::TEMPORARY_SCHEMA].map(str::to_owned));
        let own = std::mem::replace(&mut self.settings, settings);
        let defines = std::mem::take(&mut self.roles.defines);
        let bound = bind(self);
        (self.settings, self.roles.defines) = (own, defines);
        match bound {
            Err(Fail::Error(error)) if !PASSING.iter().any(|one| error.code.0.starts_with(one)) => {
                Ok(None)
            }
            bound => bound.map(Some),
        }
    }

    /// A built-in configuration needs no catalog, and so no snapshot.
    pub(crate) fn search_configuration(&mut self, oid: i64) -> Result<AnyConfiguration> {
        let number = u32::try_from(oid).unwrap_or(0);
        if let Some(builtin) = Configuration::numbered(number) {
            return Ok(AnyConfiguration::Builtin(builtin));
        }
        let found = self.catalog()?.search_configurations.get(&number).cloned();
        found.map(AnyConfiguration::OfUser).ok_or_else(|| {
            let message = format!("cache lookup failed for text search configuration {oid}");
            Error::new(state::UNDEFINED_OBJECT, message).into()
        })
    }

    pub(crate) fn search_configuration_named(&mut self, name: &str) -> Result<AnyConfiguration> {
        match configuration_named(name) {
            Ok(builtin) => Ok(AnyConfiguration::Builtin(builtin)),
            Err(_) => Ok(self.catalog()?.configuration_named(name, &self.settings.search_path)?),
        }
    }

    /// Has the session use the database that its client named.
    pub(crate) fn open_database(&mut self) -> Result<()> {
        let databases = Databases::load(self.transaction()?, Check::Never)?;
        let template = (self.database == "template1").then_some(TEMPLATE_DATABASE);
        let found = databases.named(&self.database).or(template);
        if found.is_none() {
            self.check_knows_databases()?;
        }
        let message = format!("database \"{}\" does not exist", self.database);
        let found = found.ok_or_else(|| Error::new(state::INVALID_DATABASE, message))?;
        Arc::make_mut(&mut self.known_catalog).database = found;
        self.reload_roles(true)?;
        self.check_login()?;
        let mut initial = databases.settings_of(found, &self.user);
        let login = self.roles.principal(&self.user);
        initial.retain(|name, role| *name != "role" || login.is_member_of(role));
        self.locale = databases.locale(found);
        self.settings.show_locale(&self.locale);
        self.settings.begin_with(initial);
        self.tally.open(found);
        self.tally
            .node
            .forget_databases_but(&databases.all().map(|(oid, _)| oid).collect::<Vec<_>>());
        Ok(())
    }

    /// For a session that has logged in at another node. If its database was renamed or dropped,
    /// its next statement finds that.
    pub(crate) fn reopen_database(&mut self) -> Result<()> {
        let database = self.known_catalog.database;
        self.locale = Databases::load(self.transaction()?, Check::Never)?.locale(database);
        self.reload_roles(true)?;
        self.tally.reopen(database);
        Ok(())
    }

    /// For a session of the server itself, which needs no login and takes no settings.
    pub(crate) fn open_own_database(&mut self, oid: u32) -> Result<()> {
        let databases = Databases::load(self.transaction()?, Check::Never)?;
        let found = databases.all().find(|(known, _)| *known == oid);
        let dropped = || Error::new(state::INVALID_DATABASE, "the database was dropped");
        found.ok_or_else(dropped)?.1.clone_into(&mut self.database);
        Arc::make_mut(&mut self.known_catalog).database = oid;
        self.reload_roles(true)
    }

    /// Changes descriptors, and locks the tables that this concerns.
    pub(crate) fn change_catalog<T>(
        &mut self,
        change: impl FnOnce(&mut Self, &mut Catalog) -> Result<T>,
    ) -> Result<T> {
        self.refuse_if_read_only("DDL")?;
        let before = self.catalog()?;
        if before.database == TEMPLATE_DATABASE {
            let error = Error::unsupported("Changing the database template1");
            return Err(error.hint("Run this statement in each new database.").into());
        }

        let mut after = (*before).clone();
        let result = self.with_numbers(&mut after, |context, after| {
            let result = change(context, after)?;
            crate::ddl::settle_drops(context, &before, after)?;
            crate::ddl::record_shared_names(context, &before, after)?;
            crate::ddl::follow_renames(context, &before, after)?;
            crate::ddl::settle_key_formats(context, &before, after)?;
            crate::ddl::settle_collations(context, &before, after)?;
            crate::ddl::follow_partitions(context, &before, after)?;
            Ok(result)
        })?;
        crate::ddl::publications::settle_publications(self, &before, &mut after)?;
        crate::ddl::access::settle(self, &before, &mut after)?;
        crate::ddl::check_changefeeds(&before, &after)?;
        crate::ddl::check_system_row_types(self, &before, &after)?;
        self.refuse_tables_in_use(&before, &after)?;
        crate::ddl::lock_changed(self, &before, &after)?;
        let changed = catalog::differences(&before.relations, &after.relations).into_iter();
        let created = changed.filter(|one| one.old.is_none()).map(|one| one.oid);
        self.locks.note_created(created);
        self.transaction.catalog_is_changed = true;
        self.note_own_change(&before, &after)?;
        catalog::save(self.transaction()?, &before, &mut after)?;
        self.transaction.changes_shared_catalog |= self.writes_root();
        self.note_drops(&before, &after);
        crate::ddl::access::note_access_changes(self, &before, &after);
        after.unbind_indexes(&before);
        self.known_catalog = Arc::new(after);
        crate::ddl::follow_type_changes(self, &before)?;
        Ok(result)
    }

    /// The transaction is committed, and the catalog with it.
    pub(crate) fn keep_catalog(&mut self) {
        self.temporary_rows.keep_pending(&self.known_catalog);
        self.catalog_cache.forget_own();
        self.transaction.catalog_is_changed = false;
    }

    /// Must follow whatever takes writes back. Another catalog may get the same version, so neither
    /// this one nor plans made from it may be used again.
    pub(super) fn forget_changed_catalog(&mut self) {
        if !self.transaction.catalog_is_changed {
            return;
        }
        self.transaction.catalog_is_current = false;
        let mut stale = (*self.known_catalog).clone();
        stale.version = u64::MAX;
        self.known_catalog = Arc::new(stale);
    }
}

/// Rejects a definition that nodes below this feature level would misread.
pub(crate) fn require_level(context: &mut Context, level: u32, what: &str) -> Result<()> {
    if context.transaction()?.feature_level() >= level {
        return Ok(());
    }
    let message = format!("{what} needs feature level {level}");
    let error = Error::new(state::FEATURE_NOT_SUPPORTED, message);
    Err(error.hint("Upgrade all nodes, and then finalize the upgrade.").into())
}
