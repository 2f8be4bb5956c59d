//! The commands of a keyspace. Not here: their encoding (`command_codec`).

use crate::auth::{AccessKey, feature_level_of};
use crate::limits::KEY_BYTES_MAX;
use crate::range::{KeyRange, Range, Revision};
use bytes::Bytes;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    Put(Put),
    DeleteRange(DeleteRange),
    /// Runs one of two branches atomically, depending on comparisons.
    Txn(Txn),
    /// Deletes the versions that were superseded at or before this revision.
    Compact {
        /// The history from this revision on stays.
        revision: Revision,
    },
    /// Moves the lease clock forward, and revokes leases that are due. Only the leader proposes
    /// this, and only in its own term. It needs no session, because there is no reply and a late
    /// command has no effect.
    LeaseTick {
        /// The new time of the lease clock, in milliseconds. Ignored if the clock is already later.
        clock_ms: u64,
        /// Once this entry has revoked so many leases and keys, it revokes no further lease.
        revoke_max: u32,
    },
    /// Creates a lease.
    LeaseGrant {
        /// The id of the lease, not 0.
        id: i64,
        /// The time to live after each renewal, in seconds.
        ttl_s: u64,
    },
    /// Ends a lease and deletes its keys.
    LeaseRevoke {
        id: i64,
    },
    LeaseRenew {
        /// At most [`crate::limits::LEASE_RENEW_MAX`].
        ids: Vec<i64>,
    },
    /// Changes users, roles or authentication.
    Auth(AuthCommand),
}

impl Command {
    /// Whether all keys in the command are short enough to be stored.
    pub(crate) fn is_storable(&self) -> bool {
        match self {
            Command::Put(put) => put.is_storable(),
            Command::DeleteRange(delete) => delete.keys.is_storable(),
            Command::Txn(txn) => txn.is_storable(),
            _ => true,
        }
    }
}

impl Put {
    fn is_storable(&self) -> bool {
        self.key.len() <= KEY_BYTES_MAX
    }
}

impl Command {
    /// The lowest feature level that supports the command. It must not be proposed while the
    /// cluster is below, since members with older builds could not apply it.
    #[must_use]
    pub fn feature_level(&self) -> u32 {
        match self {
            Command::Put(_)
            | Command::DeleteRange(_)
            | Command::Txn(_)
            | Command::Compact { .. } => 1,
            Command::LeaseTick { .. }
            | Command::LeaseGrant { .. }
            | Command::LeaseRevoke { .. }
            | Command::LeaseRenew { .. } => 2,
            Command::Auth(command) => command.feature_level(),
        }
    }

    /// Whether the command may make the keyspace grow. Such commands are refused while disk space
    /// is short.
    #[must_use]
    pub fn takes_space(&self) -> bool {
        match self {
            Command::Put(_) | Command::LeaseGrant { .. } => true,
            Command::Txn(txn) => txn.may_put(),
            Command::DeleteRange(_)
            | Command::Compact { .. }
            | Command::LeaseTick { .. }
            | Command::LeaseRevoke { .. }
            | Command::LeaseRenew { .. }
            | Command::Auth(_) => false,
        }
    }
}

/// A change of users and roles (etcd `Auth` service).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthCommand {
    /// Turns authentication on.
    Enable {
        /// A random secret, chosen by the proposing member.
        secret: TokenSecret,
    },
    /// Turns authentication off.
    Disable,
    UserAdd {
        name: String,
        /// Hash of the password.
        password: Bytes,
        /// Whether the user can log in only with a certificate.
        no_password: bool,
    },
    UserDelete {
        /// Name of the user.
        name: String,
    },
    /// Changes the password of a user. Earlier logins and tokens of the user become invalid.
    UserChangePassword {
        name: String,
        /// Hash of the password. If it is empty, no password is accepted.
        password: Bytes,
    },
    UserGrantRole {
        /// Name of the user.
        name: String,
        role: String,
    },
    UserRevokeRole {
        /// Name of the user.
        name: String,
        role: String,
    },
    /// Adds a role without permissions.
    RoleAdd {
        /// Name of the role.
        name: String,
    },
    /// Deletes a role, and revokes it from all users.
    RoleDelete {
        /// Name of the role.
        name: String,
    },
    /// Adds a permission to a role. It replaces a permission for exactly the same keys.
    RoleGrantPermission {
        /// Name of the role.
        name: String,
        permission: Permission,
    },
    /// Stores the data with which a client can prove its password without sending it (SCRAM). It is
    /// deleted when the password changes.
    UserSetVerifiers {
        name: String,
        /// Hash of the password that the data belongs to.
        password: Bytes,
        /// Encoded by the host.
        verifiers: Bytes,
    },
    /// Adds a permission for something else than keys to a role.
    RoleGrantResource {
        name: String,
        /// One of [`crate::RESOURCE_KINDS`], and a name.
        resource: String,
        kind: PermissionKind,
    },
    /// Removes such a permission from a role.
    RoleRevokeResource {
        name: String,
        /// As in `RoleGrantResource`.
        resource: String,
        kind: PermissionKind,
    },
    /// Gives a user another access key.
    AccessKeyAdd { id: String, key: AccessKey },
    /// Deletes an access key, if it exists.
    AccessKeyRemove { id: String },
    /// Removes the permission for exactly these keys from a role.
    RoleRevokePermission {
        /// Name of the role.
        name: String,
        keys: KeyRange,
    },
}

impl AuthCommand {
    fn feature_level(&self) -> u32 {
        match self {
            AuthCommand::RoleGrantResource { resource, .. }
            | AuthCommand::RoleRevokeResource { resource, .. } => feature_level_of(resource),
            AuthCommand::UserSetVerifiers { .. } => 3,
            AuthCommand::AccessKeyAdd { key, .. } => key.feature_level(),
            AuthCommand::AccessKeyRemove { .. } => 5,
            _ => 2,
        }
    }
}

/// Permission to read or write a range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permission {
    pub kind: PermissionKind,
    /// Not empty.
    pub keys: KeyRange,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PermissionKind {
    Read,
    Write,
    ReadWrite,
}

/// The secret that protects the tokens of logged-in users. `Debug` does not print it.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct TokenSecret(pub [u8; 32]);

impl std::fmt::Debug for TokenSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TokenSecret(..)")
    }
}

/// Sets a key (etcd `PutRequest`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Put {
    /// Not empty.
    pub key: Bytes,
    pub value: Bytes,
    /// The lease to attach, or 0.
    pub lease: i64,
    /// Whether to return the replaced version.
    pub prev_kv: bool,
    /// Whether to keep the old value. The key must exist.
    pub ignore_value: bool,
    /// Whether to keep the old lease. The key must exist.
    pub ignore_lease: bool,
}

/// Deletes keys (etcd `DeleteRangeRequest`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteRange {
    pub keys: KeyRange,
    /// Whether to return the deleted versions.
    pub prev_kv: bool,
}

/// A transaction: comparisons and two branches (etcd `TxnRequest`). Front ends limit its depth and
/// its number of operations, and the decoder does so again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Txn {
    /// If all of them are true, `success` is executed.
    pub compare: Vec<Compare>,
    /// The operations if all comparisons are true.
    pub success: Vec<TxnOp>,
    /// The operations if a comparison is false.
    pub failure: Vec<TxnOp>,
}

impl Txn {
    /// Whether no branch contains a write, at any depth.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        self.success.iter().chain(&self.failure).all(|op| match op {
            TxnOp::Range(_) => true,
            TxnOp::Put(_) | TxnOp::DeleteRange(_) => false,
            TxnOp::Txn(txn) => txn.is_read_only(),
        })
    }
}

impl Txn {
    fn is_storable(&self) -> bool {
        let step = |op: &TxnOp| match op {
            TxnOp::Range(range) => range.keys.is_storable(),
            TxnOp::Put(put) => put.is_storable(),
            TxnOp::DeleteRange(delete) => delete.keys.is_storable(),
            TxnOp::Txn(txn) => txn.is_storable(),
        };
        self.compare.iter().all(|compare| compare.keys.is_storable())
            && self.success.iter().chain(&self.failure).all(step)
    }

    /// Whether a branch contains a put, at any depth.
    fn may_put(&self) -> bool {
        self.success.iter().chain(&self.failure).any(|op| match op {
            TxnOp::Put(_) => true,
            TxnOp::Range(_) | TxnOp::DeleteRange(_) => false,
            TxnOp::Txn(txn) => txn.may_put(),
        })
    }
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TxnOp {
    /// A read, which sees the writes of earlier operations.
    Range(Range),
    Put(Put),
    DeleteRange(DeleteRange),
    /// A nested transaction.
    Txn(Txn),
}

/// A comparison for every key of a range. For a missing key, the version, the revisions and the
/// lease are 0, and comparisons of values are false (as in etcd's `applyCompares`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compare {
    pub keys: KeyRange,
    /// The expected result of comparing the key's attribute with the operand.
    pub result: CompareResult,
    /// The attribute and the operand.
    pub target: CompareTarget,
}

/// The result of comparing the attribute with the operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompareResult {
    Equal,
    Greater,
    Less,
    NotEqual,
}

/// The attribute to compare, with the operand.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CompareTarget {
    Version(i64),
    Create(Revision),
    Mod(Revision),
    Value(Bytes),
    Lease(i64),
}
