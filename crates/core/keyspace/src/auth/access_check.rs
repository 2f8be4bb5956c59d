//! Access checks: whether a caller may execute a command or a read. Commands are checked when they
//! are applied.
//!
//! The checks use the same representation of keys as the execution (`KeyRange`), so both always
//! mean the same set of keys. In a transaction, both branches and all levels are checked,
//! regardless of the comparisons. So a refusal tells the caller nothing about the stored keys.

use super::{Accounts, ROOT, UserPermissions};
use crate::command::{AuthCommand, Command, DeleteRange, PermissionKind, Put, Txn, TxnOp};
use crate::keyspace_view::Stop;
use crate::range::KeyRange;
use crate::reply::AuthError;
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::BTreeSet;
use store::Caller;
use store::StoreFailure;

/// The permissions of a caller at one moment.
#[derive(Clone, Copy, Debug)]
pub enum Standing<'a> {
    /// The caller may do everything: authentication is off, or the caller has the role `root`.
    Everything,
    /// The caller may do what its roles allow.
    Limited(Limits<'a>),
}

/// See [`Standing::Limited`].
#[derive(Clone, Copy, Debug)]
pub struct Limits<'a> {
    permissions: &'a UserPermissions,
}

/// Returns the keys of a lease.
type LeaseKeys<'a> = &'a dyn Fn(i64) -> Result<Vec<Bytes>, StoreFailure>;

impl Accounts {
    /// The permissions of a caller.
    ///
    /// # Errors
    /// If the caller is not logged in, or its login is no longer valid.
    pub fn standing(&self, caller: Option<&Caller>) -> Result<Standing<'_>, AuthError> {
        if !self.is_enabled() {
            return Ok(Standing::Everything);
        }
        let (name, proved_at) = match caller {
            None => return Err(AuthError::UserEmpty),
            Some(Caller::Cluster) => return Ok(Standing::Everything),
            Some(Caller::User { name, revision }) => (name, *revision),
        };
        if proved_at < self.record.valid_from {
            return Err(AuthError::OldRevision);
        }
        let account = self.users.get(name);
        // The user may have been deleted since the login, and another one created with the same
        // name.
        let since = account.map_or(self.revision(), |account| account.user.since);
        if proved_at < since {
            return Err(AuthError::OldRevision);
        }
        let account = account.ok_or(AuthError::PermissionDenied)?;
        if self.has_role(name, ROOT) {
            return Ok(Standing::Everything);
        }
        let permissions = account.permissions.get_or_init(|| {
            let roles = account.user.roles.iter().filter_map(|role| self.role(role));
            UserPermissions::of(roles)
        });
        Ok(Standing::Limited(Limits { permissions }))
    }

    /// The caller as if it had logged in now, for protocols whose connections outlive a change of
    /// the password. It stays as it is if the login is void for another reason: the user was
    /// deleted meanwhile, or authentication was turned on.
    #[must_use]
    pub fn renewed(&self, caller: &Caller) -> Caller {
        if let Caller::User { name, revision } = caller
            && *revision >= self.record.valid_from
            && self.users.get(name).is_some_and(|account| *revision >= account.known_since)
        {
            return Caller::User { name: name.clone(), revision: self.revision() };
        }
        caller.clone()
    }

    /// Checks that the caller may do everything.
    ///
    /// # Errors
    /// If the caller lacks the permission or is not logged in.
    pub fn require_root(&self, caller: Option<&Caller>) -> Result<(), AuthError> {
        if let Some(Caller::User { name, .. }) = caller
            && self.is_enabled()
            && !self.users.contains_key(name)
        {
            return Err(AuthError::UserNotFound);
        }
        match self.standing(caller)? {
            Standing::Everything => Ok(()),
            Standing::Limited(_) => Err(AuthError::PermissionDenied),
        }
    }

    /// Checks that the caller may see a user. Only `root` and the user itself may.
    ///
    /// # Errors
    /// As [`Accounts::require_root`].
    pub fn may_see_user(&self, caller: Option<&Caller>, name: &str) -> Result<(), AuthError> {
        let own = matches!(caller, Some(Caller::User { name: own, .. }) if own == name);
        self.require_root(caller)
            .or_else(|refusal| if own { self.standing(caller).map(drop) } else { Err(refusal) })
    }

    /// Checks that the caller may see a role. Only `root` and users with this role may.
    ///
    /// # Errors
    /// As [`Accounts::require_root`].
    pub fn may_see_role(&self, caller: Option<&Caller>, role: &str) -> Result<(), AuthError> {
        let own = matches!(caller, Some(Caller::User { name, .. }) if self.has_role(name, role));
        self.require_root(caller)
            .or_else(|refusal| if own { self.standing(caller).map(drop) } else { Err(refusal) })
    }

    /// Checks that the caller may use what the name stands for: a kind of resource, and its name.
    /// Reading and writing must be checked one by one.
    ///
    /// # Errors
    /// If the caller lacks the permission or is not logged in.
    pub fn may_use(
        &self,
        caller: Option<&Caller>,
        resource: &str,
        kind: PermissionKind,
    ) -> Result<(), AuthError> {
        let Standing::Limited(_) = self.standing(caller)? else { return Ok(()) };
        let Some(Caller::User { name, .. }) = caller else { return Err(AuthError::UserEmpty) };
        let roles = self.user(name).map_or(&[][..], |user| &user.roles);
        let allows = |kind| {
            roles.iter().filter_map(|role| self.grants(role)).any(|role| role.allow(resource, kind))
        };
        let allowed = match kind {
            PermissionKind::ReadWrite => {
                allows(PermissionKind::Read) && allows(PermissionKind::Write)
            }
            kind => allows(kind),
        };
        if allowed { Ok(()) } else { Err(AuthError::PermissionDenied) }
    }

    /// Checks that the caller has some permission on some resource of this kind, such as `topic:`.
    ///
    /// # Errors
    /// If the caller has none or is not logged in.
    pub fn may_use_some(&self, caller: Option<&Caller>, kind: &str) -> Result<(), AuthError> {
        let Standing::Limited(_) = self.standing(caller)? else { return Ok(()) };
        let Some(Caller::User { name, .. }) = caller else { return Err(AuthError::UserEmpty) };
        let roles = self.user(name).map_or(&[][..], |user| &user.roles);
        let mut grants = roles.iter().filter_map(|role| self.grants(role));
        let is_there = grants.any(|role| role.iter().any(|(name, _)| name.starts_with(kind)));
        if is_there { Ok(()) } else { Err(AuthError::PermissionDenied) }
    }

    /// Whether some role has a permission for it. Others than its users may not use it then.
    #[must_use]
    pub fn is_reserved(&self, resource: &str) -> bool {
        self.role_names().filter_map(|role| self.grants(role)).any(|role| role.covers(resource))
    }

    fn has_role(&self, user: &str, role: &str) -> bool {
        let roles = self.user(user).map_or(&[][..], |user| &user.roles);
        roles.binary_search_by(|own| own.as_str().cmp(role)).is_ok()
    }
}

impl Standing<'_> {
    /// Checks that the caller may read all `keys`.
    ///
    /// # Errors
    /// If the caller lacks the permission.
    pub fn may_read(&self, keys: &KeyRange) -> Result<(), AuthError> {
        match self {
            Standing::Limited(limits) if !limits.permissions.read.allow(keys) => {
                Err(AuthError::PermissionDenied)
            }
            _ => Ok(()),
        }
    }

    /// Checks that the caller may write all `keys`.
    ///
    /// # Errors
    /// If the caller lacks the permission.
    pub fn may_write(&self, keys: &KeyRange) -> Result<(), AuthError> {
        match self {
            Standing::Limited(limits) if !limits.permissions.write.allow(keys) => {
                Err(AuthError::PermissionDenied)
            }
            _ => Ok(()),
        }
    }

    /// Checks that the caller may execute a transaction that only reads.
    ///
    /// # Errors
    /// If the caller lacks the permission.
    pub fn may_read_txn(&self, txn: &Txn) -> Result<(), AuthError> {
        for compare in &txn.compare {
            self.may_read(&compare.keys)?;
        }
        txn.success.iter().chain(&txn.failure).try_for_each(|op| match op {
            TxnOp::Range(range) => self.may_read(&range.keys),
            TxnOp::Txn(txn) => self.may_read_txn(txn),
            TxnOp::Put(_) | TxnOp::DeleteRange(_) => Err(AuthError::PermissionDenied),
        })
    }

    /// Checks a put. If it attaches a lease, the caller must also be allowed to write all keys that
    /// the lease already has, because revoking the lease deletes them.
    fn may_put(&self, put: &Put, lease_keys: LeaseKeys<'_>) -> Result<(), Stop> {
        let key = KeyRange::Key(put.key.clone());
        self.may_write(&key)?;
        self.may_write_lease(put.lease, lease_keys)?;
        if put.prev_kv {
            self.may_read(&key)?;
        }
        Ok(())
    }

    fn may_write_lease(&self, lease: i64, lease_keys: LeaseKeys<'_>) -> Result<(), Stop> {
        if lease == 0 || matches!(self, Standing::Everything) {
            return Ok(());
        }
        for key in lease_keys(lease)? {
            self.may_write(&KeyRange::Key(key))?;
        }
        Ok(())
    }

    fn may_delete(&self, delete: &DeleteRange) -> Result<(), AuthError> {
        self.may_write(&delete.keys)?;
        if delete.prev_kv { self.may_read(&delete.keys) } else { Ok(()) }
    }

    fn may_run(&self, txn: &Txn, lease_keys: LeaseKeys<'_>) -> Result<(), Stop> {
        for compare in &txn.compare {
            self.may_read(&compare.keys)?;
        }
        for op in txn.success.iter().chain(&txn.failure) {
            match op {
                TxnOp::Range(range) => self.may_read(&range.keys)?,
                TxnOp::Put(put) => self.may_put(put, lease_keys)?,
                TxnOp::DeleteRange(delete) => self.may_delete(delete)?,
                TxnOp::Txn(txn) => self.may_run(txn, lease_keys)?,
            }
        }
        Ok(())
    }
}

/// Checks that the caller may execute a command, with the users and roles at this position of the
/// log. The `match` lists every command, so that each new one needs a decision.
pub(crate) fn check_command(
    accounts: &Accounts,
    caller: Option<&Caller>,
    command: &Command,
    lease_keys: LeaseKeys<'_>,
) -> Result<(), Stop> {
    if !accounts.is_enabled() {
        return Ok(());
    }
    // Leases whose keys are already checked. A transaction may contain many puts with the same
    // lease, and the result is the same for all of them.
    let looked_at = RefCell::new(BTreeSet::new());
    let lease_keys: LeaseKeys<'_> = &|lease| {
        let is_new = looked_at.borrow_mut().insert(lease);
        if is_new { lease_keys(lease) } else { Ok(Vec::new()) }
    };
    match command {
        // Only the leader proposes this, never a client.
        Command::LeaseTick { .. } => {}
        // One command contains the renewals of many callers. The member that accepted them has
        // checked each one.
        Command::LeaseRenew { .. } => {}
        Command::LeaseGrant { .. } => drop(accounts.standing(caller)?),
        Command::LeaseRevoke { id } => {
            accounts.standing(caller)?.may_write_lease(*id, lease_keys)?;
        }
        Command::Put(put) => accounts.standing(caller)?.may_put(put, lease_keys)?,
        Command::DeleteRange(delete) => accounts.standing(caller)?.may_delete(delete)?,
        Command::Txn(txn) => accounts.standing(caller)?.may_run(txn, lease_keys)?,
        Command::Compact { .. } | Command::Auth(_) => accounts.require_root(caller)?,
    }
    Ok(())
}

impl AuthCommand {
    /// Whether the command would take administration rights away from `root`.
    pub(super) fn disowns_root(&self) -> bool {
        match self {
            AuthCommand::UserDelete { name } | AuthCommand::RoleDelete { name } => name == ROOT,
            AuthCommand::UserRevokeRole { name, role } => name == ROOT && role == ROOT,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::{Account, AuthRecord, Role, User};
    use crate::command::Permission;
    use std::cell::Cell;
    use std::sync::Arc;

    /// Ann may write the key a.
    fn accounts() -> Accounts {
        let record = AuthRecord { enabled: true, ..AuthRecord::default() };
        let mut accounts = Accounts { record, ..Accounts::default() };
        let user = User { since: 1, roles: vec!["some".to_owned()], ..User::default() };
        let account = Account { user, ..Account::default() };
        accounts.users.insert("ann".to_owned(), Arc::new(account));
        let keys = KeyRange::Key(Bytes::from_static(b"a"));
        let permissions = vec![Permission { kind: PermissionKind::ReadWrite, keys }];
        accounts.roles.insert("some".to_owned(), Arc::new(Role { permissions }));
        accounts
    }

    #[test]
    fn the_keys_of_a_lease_are_looked_at_once_for_a_command() {
        let put =
            |lease| TxnOp::Put(Put { key: Bytes::from_static(b"a"), lease, ..Put::default() });
        let nested = Txn { success: (0..64).map(|_| put(7)).collect(), ..Txn::default() };
        let mut txn = Txn { failure: (0..63).map(|_| put(7)).collect(), ..Txn::default() };
        txn.success.push(TxnOp::Txn(nested));
        let ann = Caller::User { name: "ann".to_owned(), revision: 1 };
        let (accounts, looks, attached) = (accounts(), Cell::new(0), Cell::new("a"));
        let lease_keys = |lease: i64| {
            looks.set(looks.get() + 1);
            let key = if lease == 7 { attached.get() } else { "b" };
            Ok::<_, StoreFailure>(vec![Bytes::from_static(key.as_bytes())])
        };
        let check = |txn: &Txn| {
            let command = Command::Txn(txn.clone());
            check_command(&accounts, Some(&ann), &command, &lease_keys).is_ok()
        };
        assert!(check(&txn));
        assert_eq!(looks.get(), 1);
        txn.success.push(put(8));
        assert!(!check(&txn), "every lease is looked at");
        txn.success.pop();
        attached.set("b");
        assert!(!check(&txn), "another user's lease");
    }
}
