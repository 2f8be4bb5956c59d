//! Accounts: the cluster's users, which all protocols share. Each is a role that can log in.
//!
//! Passwords are stored there only. A transaction collects its changes of accounts, and the host
//! applies them after the commit and before the answer.

use sql_types::error::{Error, state};
use sql_types::functions::bytes::from_base64;

use crate::limits;

/// What the host knows about users. It answers from memory.
pub trait Accounts: Send + Sync {
    /// Grows with each change of a permission. `None` while authentication is off.
    fn revision(&self) -> Option<u64>;

    fn names(&self) -> Vec<String>;

    /// A user, with its permissions on this database.
    fn find(&self, name: &str, database: &str) -> Option<Account>;

    /// What PostgreSQL would store of a user's password. Only root may see it.
    fn verifier(&self, name: &str) -> Option<Password>;
}

/// The permissions that a user has through the cluster's roles.
#[derive(Clone, Copy, Debug, Default)]
pub struct Account {
    pub is_root: bool,
    /// On `database:NAME`.
    pub reads: bool,
    pub writes: bool,
    /// It may write `database:*`.
    pub manages_databases: bool,
    /// It has any role of the cluster, so its password may open other services.
    pub has_cluster_roles: bool,
}

/// A password as a statement gives it: in clear, or as a SCRAM verifier.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(pub String);

/// What PostgreSQL stores of a password. `psql`'s `\password` and dumps of roles send this form.
pub struct ScramSecret {
    pub iterations: u32,
    pub salt: [u8; 16],
    pub stored_key: [u8; 32],
    pub server_key: [u8; 32],
}

impl Password {
    const SCRAM: &str = "SCRAM-SHA-256$";

    /// `None` for a password in clear.
    pub fn scram_secret(&self) -> Option<ScramSecret> {
        let parts: Vec<&str> = self.0.strip_prefix(Self::SCRAM)?.split(['$', ':']).collect();
        let [iterations, salt, stored_key, server_key] = parts[..] else { return None };
        Some(ScramSecret {
            iterations: iterations.parse().ok()?,
            salt: from_base64(salt)?.try_into().ok()?,
            stored_key: from_base64(stored_key)?.try_into().ok()?,
            server_key: from_base64(server_key)?.try_into().ok()?,
        })
    }

    pub(crate) fn check(&self) -> Result<(), Error> {
        let is_hash =
            |rest: &str| rest.len() == 32 && rest.bytes().all(|it| it.is_ascii_hexdigit());
        if self.0.strip_prefix("md5").is_some_and(is_hash) {
            return Err(Error::unsupported("An MD5 hash as a password").hint("Give the password."));
        }
        if self.0.starts_with(Self::SCRAM) && self.scram_secret().is_none() {
            let message = "invalid SCRAM secret: it needs a salt of 16 bytes and two keys";
            return Err(Error::new(state::INVALID_PARAMETER_VALUE, message));
        }
        if self.0.len() > limits::PASSWORD_BYTES {
            let message = format!("a password may have up to {} bytes", limits::PASSWORD_BYTES);
            return Err(Error::new(state::PROGRAM_LIMIT, message));
        }
        Ok(())
    }
}

impl std::fmt::Debug for Password {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Password(..)")
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccountChange {
    /// Adds a user that no password matches yet.
    Create {
        name: String,
    },
    SetPassword {
        name: String,
        password: Option<Password>,
    },
    Rename {
        name: String,
        to: String,
    },
    Drop {
        name: String,
    },
}

/// For hosts without authentication.
pub(crate) struct NoAccounts;

impl Accounts for NoAccounts {
    fn revision(&self) -> Option<u64> {
        None
    }

    fn names(&self) -> Vec<String> {
        Vec::new()
    }

    fn find(&self, _: &str, _: &str) -> Option<Account> {
        None
    }

    fn verifier(&self, _: &str) -> Option<Password> {
        None
    }
}
