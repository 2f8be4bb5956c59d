//! Authentication of users: a password at login, then a token with each call. All runtimes of a
//! node share one instance.

use crate::tokens::{TokenSettings, Tokens};
use crate::users::passwords::{DEFAULT_COST, Passwords};
use node::LoginConfig;

/// Settings of authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthSettings {
    /// The tokens that a login returns.
    pub token: TokenSettings,
    /// Work factor of bcrypt (etcd's `--bcrypt-cost`).
    pub bcrypt_cost: u32,
}

impl Default for AuthSettings {
    fn default() -> AuthSettings {
        AuthSettings { token: TokenSettings::default(), bcrypt_cost: DEFAULT_COST }
    }
}

impl AuthSettings {
    /// Parses the settings.
    ///
    /// # Errors
    /// One sentence about the first setting that is wrong.
    pub fn of(login: &LoginConfig) -> Result<AuthSettings, String> {
        let defaults = AuthSettings::default();
        // As in etcd, others mean the default.
        let cost = login.bcrypt_cost.filter(|cost| COSTS.contains(cost));
        if let (None, Some(other)) = (cost, login.bcrypt_cost) {
            tracing::warn!("bcrypt-cost is {other}, not 4 to 31: the default is used");
        }
        let token =
            TokenSettings::of(login.token.as_deref().unwrap_or("simple"), login.token_ttl_s)?;
        Ok(AuthSettings { token, bcrypt_cost: cost.unwrap_or(defaults.bcrypt_cost) })
    }
}

/// Work factors that bcrypt supports.
const COSTS: std::ops::RangeInclusive<u32> = 4..=31;

/// Checks passwords and tokens.
pub struct Authentication {
    pub(crate) passwords: Passwords,
    pub(crate) tokens: Tokens,
}

impl Authentication {
    /// Loads the configured keys.
    ///
    /// # Errors
    /// One sentence about the key or file that cannot be used.
    pub fn new(settings: &AuthSettings) -> Result<Authentication, String> {
        let passwords = Passwords::new(settings.bcrypt_cost);
        let passwords = passwords.map_err(|error| format!("cannot read /dev/urandom: {error}"))?;
        Ok(Authentication { passwords, tokens: Tokens::new(&settings.token)? })
    }
}
