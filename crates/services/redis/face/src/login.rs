//! Who the client is. Users, passwords and roles are those of the other protocols.

use crate::front_end::Shared;
use keyspace::command::PermissionKind;
use keyspace::reply::AuthError;
use node::{Access, Mechanism, NodeHandle, ScramVerifier};
use store::Caller;

/// The user of clients that send only a password.
pub(crate) const DEFAULT_USER: &str = "default";

pub(crate) const NOT_LOGGED_IN: &str = "NOAUTH Authentication required.";
/// Client libraries know this text, and go on without a login.
const NO_PASSWORDS: &str = concat!(
    "ERR AUTH <password> called without any password configured for the default user. ",
    "Are you sure your configuration is correct?",
);
pub(crate) const WRONG: &str = "WRONGPASS invalid username-password pair or user is disabled.";

pub(crate) struct Login {
    /// The connection has the keys of the cluster's slots, not those of databases.
    is_for_slots: bool,
    proved: Option<Caller>,
}

impl Login {
    /// `certified` is the user of the client's certificate.
    pub(crate) fn new(node: &NodeHandle, shared: &Shared, certified: Option<String>) -> Login {
        let proved = certified.map(|user| node.proved(&user, node.accounts().revision()));
        Login { is_for_slots: shared.slots.is_some(), proved }
    }

    pub(crate) fn check_root(&self, node: &NodeHandle) -> Result<(), String> {
        if !node.is_guarded() {
            return Ok(());
        }
        match node.accounts().require_root(self.proved.as_ref()) {
            Ok(()) if !node.has_old_rights() => Ok(()),
            _ => Err(format!("NOPERM User {} lacks the role root, which this needs", self.user())),
        }
    }

    pub(crate) fn is_stranger(&self, node: &NodeHandle) -> bool {
        self.proved.is_none() && node.is_guarded()
    }

    pub(crate) fn caller(&self) -> Option<&Caller> {
        self.proved.as_ref()
    }

    pub(crate) fn user(&self) -> &str {
        match &self.proved {
            Some(Caller::User { name, .. }) => name,
            _ => DEFAULT_USER,
        }
    }

    /// Checks a password. The error is for the client.
    pub(crate) async fn prove(
        &mut self,
        node: &NodeHandle,
        user: Option<&[u8]>,
        password: &[u8],
    ) -> Result<(), &'static str> {
        if !node.is_guarded() {
            // As Redis does, whose default user then takes any password.
            return match user {
                Some(user) if user == DEFAULT_USER.as_bytes() => Ok(()),
                _ => Err(NO_PASSWORDS),
            };
        }
        let user =
            std::str::from_utf8(user.unwrap_or(DEFAULT_USER.as_bytes())).map_err(|_| WRONG)?;
        let password = std::str::from_utf8(password).map_err(|_| WRONG)?.to_owned();
        let found = node.verifier(user, Mechanism::Sha256);
        if let Err(hint) = &found {
            tracing::debug!("a login may fail: {hint}");
        }
        let unknown = || (ScramVerifier::of_unknown_user(user, Mechanism::Sha256), 0);
        let (verifier, revision) = found.unwrap_or_else(|_| unknown());
        // It takes some milliseconds, for unknown users too.
        let checked = tokio::task::spawn_blocking(move || verifier.is_password(&password)).await;
        if !checked.is_ok_and(|is_right| is_right) {
            return Err(WRONG);
        }
        self.proved = Some(node.proved(user, revision));
        Ok(())
    }

    /// Checks the permission on a database; `None` stands for all of them.
    pub(crate) fn check(
        &self,
        node: &NodeHandle,
        database: Option<u8>,
        (reads, writes): (bool, bool),
    ) -> Result<(), String> {
        if !node.is_guarded() {
            return Ok(());
        }
        // Only a grant of `database:*` covers the empty name.
        let (space, name) = match self.is_for_slots {
            true => ("slots", String::new()),
            false => ("database", database.map_or_else(String::new, |index| index.to_string())),
        };
        let resource = format!("{space}:{name}");
        let kinds =
            [("read", PermissionKind::Read, reads), ("write", PermissionKind::Write, writes)];
        for (right, kind, _) in kinds.into_iter().filter(|(_, _, is_needed)| *is_needed) {
            let allowed = node.may_use(self.proved.as_ref(), &resource, kind);
            if allowed.as_ref().is_err_and(|why| *why != AuthError::PermissionDenied) {
                // The user is gone, or has another password since the login.
                return Err(NOT_LOGGED_IN.to_owned());
            }
            if allowed.is_err() {
                let (user, name) = (self.user(), if name.is_empty() { "*" } else { &name });
                return Err(format!(
                    "NOPERM User {user} may not {right} {space}:{name}, which this needs"
                ));
            }
        }
        Ok(())
    }
}
