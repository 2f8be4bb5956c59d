//! Access control for faces: users, their passwords and their permissions.
//!
//! All protocols share one set of users and roles. It is part of the keyspace, and etcd's API
//! changes it.

use crate::NodeHandle;
use crate::clients::scram::{self, Mechanism, ScramVerifier};
use clocks::GroupId;
use keyspace::command::{AuthCommand, Command, PermissionKind};
use keyspace::reply::AuthError;
use std::fmt;
use std::sync::atomic::Ordering;
use std::time::Duration;
use store::Caller;

/// Why a user cannot log in by SCRAM. Clients get the same answer in both cases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoVerifier {
    /// No such user exists, or the user has no password.
    NoPassword,
    /// The password was set before SCRAM verifiers were stored.
    OlderPassword,
}

impl fmt::Display for NoVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            NoVerifier::NoPassword => "there is no such user with a password",
            NoVerifier::OlderPassword => {
                "the user's password is older than SCRAM here: log in once with the password \
                 itself, as quorate status does, or set it again"
            }
        })
    }
}

/// The caller's user name. Empty for an anonymous client and for the cluster itself.
#[must_use]
pub fn user_name(caller: Option<&Caller>) -> &str {
    match caller {
        Some(Caller::User { name, .. }) => name,
        Some(Caller::Cluster) | None => "",
    }
}

/// Authentication and authorization, as faces use them.
pub trait Access {
    /// Whether authentication is on. While it is off, every client may do everything.
    fn is_guarded(&self) -> bool;

    /// The SCRAM verifier of a user, and the revision of the accounts that it comes from.
    ///
    /// # Errors
    /// The user has no verifier.
    fn verifier(
        &self,
        user: &str,
        mechanism: Mechanism,
    ) -> Result<(ScramVerifier, u64), NoVerifier>;

    /// The caller for a user whose login succeeded. `revision` is that of the accounts that the
    /// login was checked against: a password that changed since makes the login void.
    fn proved(&self, user: &str, revision: u64) -> Caller {
        Caller::User { name: user.to_owned(), revision }
    }

    /// Checks a permission on `topic:NAME`, `database:NAME` or `namespace:NAME`.
    ///
    /// # Errors
    /// The caller lacks the permission, or did not log in.
    fn may_use(
        &self,
        caller: Option<&Caller>,
        resource: &str,
        kind: PermissionKind,
    ) -> Result<(), AuthError>;
}

impl Access for NodeHandle {
    fn is_guarded(&self) -> bool {
        self.shared.is_guarded.load(Ordering::Acquire)
    }

    fn verifier(
        &self,
        user: &str,
        mechanism: Mechanism,
    ) -> Result<(ScramVerifier, u64), NoVerifier> {
        let accounts = self.accounts();
        if accounts.user(user).is_none_or(|user| user.no_password) {
            return Err(NoVerifier::NoPassword);
        }
        let stored = accounts.verifiers(user).cloned().ok_or(NoVerifier::OlderPassword)?;
        let verifier = scram::read(stored, mechanism).ok_or(NoVerifier::OlderPassword)?;
        Ok((verifier, accounts.revision()))
    }

    fn may_use(
        &self,
        caller: Option<&Caller>,
        resource: &str,
        kind: PermissionKind,
    ) -> Result<(), AuthError> {
        let accounts = self.accounts();
        if accounts.is_enabled() && self.has_old_rights() {
            return Err(AuthError::PermissionDenied);
        }
        accounts.may_use(caller, resource, kind)
    }
}

impl NodeHandle {
    /// Whether damage keeps changes of users and rights from this member. It then cannot tell
    /// whether a password or a login still holds.
    #[must_use]
    pub fn has_old_rights(&self) -> bool {
        self.meters().damage.has_old_rights.load(Ordering::Acquire)
    }

    /// Whether this user still needs SCRAM verifiers, and every member can store them.
    #[must_use]
    pub fn lacks_verifiers(&self, user: &str) -> bool {
        let level = self.cluster().map_or(0, |core| core.feature_level());
        let command = AuthCommand::UserSetVerifiers {
            name: String::new(),
            password: Default::default(),
            verifiers: Default::default(),
        };
        level >= Command::Auth(command).feature_level() && self.accounts().verifiers(user).is_none()
    }

    /// Stores the SCRAM verifiers of a password ([`crate::scram_verifiers`]), if the user's
    /// password hash is still `password`. A failure is only logged, because the next login tries
    /// again.
    pub async fn keep_verifiers(
        &self,
        name: &str,
        password: bytes::Bytes,
        verifiers: bytes::Bytes,
        timeout: Duration,
    ) {
        let name = name.to_owned();
        let command = AuthCommand::UserSetVerifiers { name, password, verifiers };
        let (caller, command) = (Some(Caller::Cluster), Command::Auth(command));
        if let Err(error) = self.write_as(caller, GroupId::KEYSPACE, command, timeout).await {
            tracing::debug!(%error, "no proof of a password was stored");
        }
    }
}
