//! Login: the checks of a new session that need its settings, or the node's other sessions.

use sql_types::error::SqlState;

use super::Context;
use crate::outcome::{Result, refuse};

const TOO_MANY_CONNECTIONS: SqlState = SqlState("53300");

impl Context {
    /// A user that has nothing in SQL is not told which databases exist.
    pub(crate) fn check_knows_databases(&mut self) -> Result<()> {
        self.reload_roles(true)?;
        let login = self.roles.principal(&self.user);
        match self.roles.has_sql_privileges || login.administers() || login.permissions.reads {
            true => Ok(()),
            false => Err(self.roles.known.connect_denied().into()),
        }
    }

    /// The settings must still be those that the client has asked for.
    pub(crate) fn check_login(&mut self) -> Result<()> {
        let roles = self.roles.known.clone();
        roles.check_login(self.now)?;
        if [&self.settings.session_user, &self.settings.role].iter().any(|it| ***it != self.user) {
            self.principal()?;
        }
        if self.settings.is_replica {
            self.check_setting("session_replication_role", "replica")?;
        }
        let attributes = self.roles.principal(&self.user).attributes;
        self.settings.show_superuser(attributes.superuser);
        let of_database = roles.directory.database(roles.database).connection_limit;
        if attributes.superuser || attributes.connection_limit.or(of_database).is_none() {
            return Ok(());
        }
        let mut others = self.outside.logins();
        others.retain(|session| session.process_id != self.process_id);
        let of_user = others.iter().filter(|session| session.user == self.user).count();
        let here = others.iter().filter(|session| session.database == self.database).count();
        for (limit, open, noun, name) in [
            (attributes.connection_limit, of_user, "role", &self.user),
            (of_database, here, "database", &self.database),
        ] {
            if limit.is_some_and(|limit| open >= limit as usize) {
                let message = format!("too many connections for {noun} \"{name}\"");
                return refuse(TOO_MANY_CONNECTIONS, message);
            }
        }
        Ok(())
    }
}
