//! Login: whether a user whose password the host has checked may open a database.

use sql_types::error::{Error, SqlState, state};

use super::Roles;
use crate::outcome::{Result, refuse};

const NOT_AUTHORIZED: SqlState = SqlState("28000");
const WRONG_PASSWORD: SqlState = SqlState("28P01");

impl Roles {
    /// `now` is in microseconds since 2000-01-01 UTC.
    pub(crate) fn check_login(&self, now: i64) -> Result<()> {
        let (principal, user, name) =
            (self.principal(&self.login), &self.login, &self.database_name);
        if !principal.attributes.login {
            return refuse(NOT_AUTHORIZED, format!("role \"{user}\" is not permitted to log in"));
        }
        let has_expired = principal.attributes.valid_until.is_some_and(|until| until < now);
        if has_expired && self.authenticates() && !principal.permissions.is_root {
            return refuse(WRONG_PASSWORD, format!("the password of user \"{user}\" has expired"));
        }
        if !principal.may_connect(self) {
            return Err(self.connect_denied().into());
        }
        if self.directory.database(self.database).rejects_connections {
            let message = format!("database \"{name}\" is not currently accepting connections");
            return refuse(state::NOT_IN_PREREQUISITE_STATE, message);
        }
        Ok(())
    }

    pub(crate) fn connect_denied(&self) -> Error {
        let message = format!("permission denied for database \"{}\"", self.database_name);
        Error::new(state::INSUFFICIENT_PRIVILEGE, message)
    }
}
