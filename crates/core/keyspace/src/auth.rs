//! Role-Based Access Control: users have roles, and roles allow reading or writing ranges of keys.
//!
//! Sandhu et al. 1996 (RBAC0); used by etcd, whose rules apply here, PostgreSQL and Kubernetes.
//! Users and roles are part of the replicated state. A command is checked when it is applied, with
//! the users and roles at that position of the log. So all members decide in the same way, even
//! while authentication is being turned on.
//!
//! Invariants: after each batch, the users and roles in memory are equal to those in the engine.
//! Every change that can take a permission away increases the auth revision.
//!
//! Not here: checking passwords and issuing tokens (`node`). The state contains only password
//! hashes, the secret for tokens, and access keys.

mod access_check;
mod access_keys;
mod changes;
mod command_codec;
mod range_permissions;
mod records;
mod resources;

pub use access_check::Standing;
pub use access_keys::{AccessKey, KeySecret};
pub use records::{Role, User};
pub(crate) use resources::feature_level_of;
pub use resources::{Grants, RESOURCE_KINDS, is_resource_name};

pub(crate) use access_check::check_command;
pub(crate) use changes::change;
pub(crate) use command_codec::{FIRST_COMMAND, LAST_COMMAND, get_command, put_command, weight};

use crate::command::TokenSecret;
use crate::key_layout::{Layout, META_AUTH, PREFIX_LENGTH, Space, as_slices};
use crate::limits::VERIFIERS_BYTES_MAX;
use bytes::Bytes;
use records::{AuthRecord, UserPermissions};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use store::DecodeError;
use store::StoreFailure;
use store::{EngineError, EngineSnapshot, Pair};

/// The name of the user and of the role with all permissions.
pub const ROOT: &str = "root";

/// Added to the auth revision of a new cluster. Larger than the number of changes that the old one
/// can have made since its backup.
const REFOUNDING_REVISIONS: u64 = 1 << 32;

/// The users and roles at one moment. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Accounts {
    record: AuthRecord,
    users: BTreeMap<String, Arc<Account>>,
    roles: BTreeMap<String, Arc<Role>>,
    /// Data for SCRAM logins, by user. Missing if the password is older than this feature.
    verifiers: BTreeMap<String, Bytes>,
    /// Permissions for topics, databases and namespaces, by role.
    grants: BTreeMap<String, Arc<Grants>>,
    /// By id. Invariant: the user of each exists.
    access_keys: BTreeMap<String, Arc<AccessKey>>,
}

/// A user, and the permissions of all its roles, which are computed when they are first needed.
#[derive(Clone, Debug, Default)]
struct Account {
    user: User,
    permissions: OnceLock<UserPermissions>,
    /// The auth revision since which the user has existed without a break, or since which this
    /// member knows of the user. Not stored: only connections to this member depend on it.
    known_since: u64,
}

impl Accounts {
    /// Reads all users and roles from the engine.
    pub(crate) fn load(
        snapshot: &dyn EngineSnapshot,
        layout: Layout,
    ) -> Result<Accounts, StoreFailure> {
        let mut accounts =
            Accounts { record: read_record(snapshot, layout)?, ..Accounts::default() };
        let each = |space, take: &mut dyn FnMut(String, Bytes) -> Result<(), DecodeError>| {
            let bounds = layout.space_bounds(space as u8);
            let (from, to) = as_slices(&bounds);
            for pair in snapshot.scan(from, to) {
                let taken = named(pair).map(|(name, value)| take(name?, value))?;
                taken.map_err(|_| corrupt(layout, "a user or a role"))?;
            }
            Ok::<(), StoreFailure>(())
        };
        each(Space::Users, &mut |name, value| {
            let user = User::decode(value)?;
            let known_since = user.since;
            let account = Account { user, permissions: OnceLock::new(), known_since };
            accounts.users.insert(name, Arc::new(account));
            Ok(())
        })?;
        each(Space::Roles, &mut |name, value| {
            accounts.roles.insert(name, Arc::new(Role::decode(value)?));
            Ok(())
        })?;
        each(Space::Verifiers, &mut |name, value| {
            accounts.verifiers.insert(name, value);
            Ok(())
        })?;
        each(Space::Grants, &mut |name, value| {
            accounts.grants.insert(name, Arc::new(Grants::decode(value)?));
            Ok(())
        })?;
        each(Space::AccessKeys, &mut |id, value| {
            accounts.access_keys.insert(id, Arc::new(AccessKey::decode(value)?));
            Ok(())
        })?;
        Ok(accounts)
    }

    /// Whether authentication is on.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.record.enabled
    }

    /// The auth revision, which grows with every change of users and roles.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.record.revision
    }

    /// The secret that protects tokens. Not used while authentication is off.
    #[must_use]
    pub fn secret(&self) -> &TokenSecret {
        &self.record.secret
    }

    #[must_use]
    pub fn user(&self, name: &str) -> Option<&User> {
        self.users.get(name).map(|account| &account.user)
    }

    /// The names of all users, ascending.
    pub fn user_names(&self) -> impl Iterator<Item = &str> {
        self.users.keys().map(String::as_str)
    }

    #[must_use]
    pub fn role(&self, name: &str) -> Option<&Role> {
        self.roles.get(name).map(|role| &**role)
    }

    /// The data for SCRAM logins of a user. `None` if the password is older than this feature.
    #[must_use]
    pub fn verifiers(&self, user: &str) -> Option<&Bytes> {
        self.verifiers.get(user)
    }

    /// The permissions of a role for topics, databases and namespaces.
    #[must_use]
    pub fn grants(&self, role: &str) -> Option<&Grants> {
        self.grants.get(role).map(|grants| &**grants)
    }

    #[must_use]
    pub fn access_key(&self, id: &str) -> Option<&AccessKey> {
        self.access_keys.get(id).map(|key| &**key)
    }

    /// All access keys with their ids, ascending.
    pub fn access_keys(&self) -> impl Iterator<Item = (&str, &AccessKey)> {
        self.access_keys.iter().map(|(id, key)| (id.as_str(), &**key))
    }

    /// The names of all roles, ascending.
    pub fn role_names(&self) -> impl Iterator<Item = &str> {
        self.roles.keys().map(String::as_str)
    }

    /// The first authentication record of a new cluster that takes over these users and roles.
    /// `None` if they were never changed.
    ///
    /// The old cluster may have continued after this state was saved. So the new auth revision is
    /// higher than any that the old cluster can have reached, and all old logins and tokens are
    /// invalid.
    pub(crate) fn refounded(&self, secret: TokenSecret) -> Option<Bytes> {
        if self.record == AuthRecord::default() {
            return None;
        }
        let revision = self.record.revision.saturating_add(REFOUNDING_REVISIONS);
        let revision = revision.min(u64::MAX - 1);
        let secret = if self.record.enabled { secret } else { TokenSecret::default() };
        let enabled = self.record.enabled;
        Some(AuthRecord { enabled, revision, valid_from: revision, secret }.encode())
    }

    /// Whether these are the users and roles in `snapshot`. Compares only the authentication
    /// record, which every change of users and roles rewrites.
    pub(crate) fn are_of(
        &self,
        snapshot: &dyn EngineSnapshot,
        layout: Layout,
    ) -> Result<bool, StoreFailure> {
        Ok(self.record == read_record(snapshot, layout)?)
    }
}

fn read_record(snapshot: &dyn EngineSnapshot, layout: Layout) -> Result<AuthRecord, StoreFailure> {
    match snapshot.get(&layout.meta(META_AUTH))? {
        None => Ok(AuthRecord::default()),
        Some(record) => {
            AuthRecord::decode(record).map_err(|_| corrupt(layout, "the record of authentication"))
        }
    }
}

type Named = (Result<String, DecodeError>, Bytes);

fn named(pair: Result<Pair, EngineError>) -> Result<Named, EngineError> {
    let (mut key, value) = pair?;
    let name = String::from_utf8(key.split_off(PREFIX_LENGTH).into());
    Ok((name.map_err(|_| DecodeError("a name is not UTF-8")), value))
}

fn corrupt(layout: Layout, record: &'static str) -> StoreFailure {
    StoreFailure::CorruptState { group: layout.group, record }
}

/// Checks that a record of a snapshot can be read later.
pub(crate) fn check_record(space: Space, name: &Bytes, value: Bytes) -> Result<(), DecodeError> {
    let named = || str::from_utf8(name).is_ok_and(|name| !name.is_empty());
    match space {
        Space::Users if named() => User::decode(value).map(drop),
        Space::Roles if named() => Role::decode(value).map(drop),
        Space::Grants if named() => Grants::decode(value).map(drop),
        Space::AccessKeys if named() => AccessKey::decode(value).map(drop),
        Space::Verifiers if named() && value.len() <= VERIFIERS_BYTES_MAX => Ok(()),
        Space::Meta => AuthRecord::decode(value).map(drop),
        _ => Err(DecodeError("a user or a role has no name")),
    }
}
