//! The results and refusals of commands and reads.

use crate::range::{KeyValue, Revision};
use store::Refusal;

/// The result of a command. `revision` is that of the keyspace after the command, for the header of
/// etcd's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The key was set.
    Put {
        revision: Revision,
        /// The replaced version, if requested.
        previous: Option<KeyValue>,
    },
    /// Keys were deleted.
    DeleteRange {
        revision: Revision,
        deleted: i64,
        /// The deleted versions, if requested.
        previous: Vec<KeyValue>,
    },
    /// The transaction was executed.
    Txn {
        /// Revision of the header.
        revision: Revision,
        /// What it did.
        reply: TxnReply,
    },
    /// The history was compacted.
    Compacted {
        /// Revision of the header.
        revision: Revision,
    },
    /// The lease exists now.
    LeaseGranted {
        /// Revision of the header.
        revision: Revision,
        id: i64,
        /// The granted time to live, in seconds.
        ttl_s: u64,
    },
    /// The lease and its keys are deleted.
    LeaseRevoked {
        /// Revision of the header.
        revision: Revision,
    },
    /// The leases were renewed, as far as they exist.
    LeasesRenewed {
        /// Revision of the header.
        revision: Revision,
        /// For each lease, in order: the granted time to live in seconds, or 0 if the lease has
        /// ended.
        ttls_s: Vec<u64>,
    },
    /// Users, roles or authentication were changed.
    AuthChanged {
        /// Revision of the header.
        revision: Revision,
    },
}

/// The result of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TxnReply {
    /// Whether all comparisons were true.
    pub succeeded: bool,
    /// One for each operation of the executed branch.
    pub replies: Vec<TxnOpReply>,
}

/// The result of one operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TxnOpReply {
    Range(RangeReply),
    /// A write.
    Put {
        /// The replaced version, if requested.
        previous: Option<KeyValue>,
    },
    DeleteRange {
        deleted: i64,
        /// The deleted versions, if requested.
        previous: Vec<KeyValue>,
    },
    /// A nested transaction.
    Txn(TxnReply),
}

/// The result of a read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeReply {
    /// The revision of the keyspace at the time of the read, not the requested one.
    pub revision: Revision,
    pub pairs: Vec<KeyValue>,
    /// Whether there are more pairs than `limit`.
    pub more: bool,
    /// Number of keys in the range, regardless of the limit.
    pub count: i64,
}

/// Why a command or a read was refused. Nothing changed. All members refuse the same commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyspaceError {
    /// The requested revision was compacted.
    Compacted {
        /// The first revision that can still be read.
        compacted: Revision,
    },
    /// The requested revision does not exist yet.
    FutureRevision {
        /// The current revision.
        current: Revision,
    },
    /// A put has `ignore_value` or `ignore_lease`, but the key does not exist.
    KeyNotFound,
    /// The lease to attach does not exist.
    LeaseNotFound,
    /// A lease with this id exists already.
    LeaseExists,
    /// The session is unknown or has expired. It will never apply the request.
    SessionExpired,
    /// A key is too long to be stored ([`crate::limits::KEY_BYTES_MAX`]).
    KeyTooLong,
    /// The request needs more memory than one request may use ([`crate::limits::REPLY_BYTES_MAX`],
    /// [`crate::limits::KeyspaceLimits::txn_bytes_max`]).
    TooMuchAtOnce,
    /// The group's state machine does not support this command.
    WrongGroup,
    /// A change of users or roles is not possible, or the caller lacks permission.
    Auth(AuthError),
    /// A refusal that only newer builds know.
    Unknown,
}

/// Errors of users, roles and permissions, as in etcd's `auth`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthError {
    /// Authentication cannot be turned on without a user `root`.
    RootUserNotFound,
    /// The user `root` does not have the role `root`.
    RootRoleNotGranted,
    /// A user with this name exists already.
    UserExists,
    /// The name of the user is empty, or the caller is not logged in.
    UserEmpty,
    /// There is no user with this name.
    UserNotFound,
    /// A role with this name exists already.
    RoleExists,
    /// The name of the role is empty.
    RoleEmpty,
    /// There is no role with this name.
    RoleNotFound,
    /// The user does not have the role.
    RoleNotGranted,
    /// The role does not have the permission.
    PermissionNotGranted,
    /// The caller's roles do not allow the request.
    PermissionDenied,
    /// The change would leave the cluster without an administrator, or it grants nothing.
    InvalidManagement,
    /// The caller's login is no longer valid. The client must log in again.
    OldRevision,
    /// There are already the most users, roles or permissions allowed.
    TooMany,
}

impl AuthError {
    /// Ordered by their numbers, which begin with 1. A number never changes its meaning.
    const ALL: [AuthError; 14] = [
        AuthError::RootUserNotFound,
        AuthError::RootRoleNotGranted,
        AuthError::UserExists,
        AuthError::UserEmpty,
        AuthError::UserNotFound,
        AuthError::RoleExists,
        AuthError::RoleEmpty,
        AuthError::RoleNotFound,
        AuthError::RoleNotGranted,
        AuthError::PermissionNotGranted,
        AuthError::PermissionDenied,
        AuthError::InvalidManagement,
        AuthError::OldRevision,
        AuthError::TooMany,
    ];
}

const AUTH: u64 = 16;

/// Refusals without a detail, with their numbers.
const PLAIN: [(u64, KeyspaceError); 8] = [
    (3, KeyspaceError::KeyNotFound),
    (4, KeyspaceError::LeaseNotFound),
    (Refusal::SESSION_EXPIRED.code, KeyspaceError::SessionExpired),
    (Refusal::WRONG_GROUP.code, KeyspaceError::WrongGroup),
    (8, KeyspaceError::LeaseExists),
    (9, KeyspaceError::KeyTooLong),
    (10, KeyspaceError::TooMuchAtOnce),
    (0, KeyspaceError::Unknown),
];

impl From<KeyspaceError> for Refusal {
    fn from(error: KeyspaceError) -> Refusal {
        let (code, detail) = match error {
            KeyspaceError::Compacted { compacted } => (1, compacted),
            KeyspaceError::FutureRevision { current } => (2, current),
            KeyspaceError::Auth(error) => {
                let place = AuthError::ALL.iter().position(|known| *known == error);
                (AUTH, 1 + i64::try_from(place.expect("all are listed")).expect("few"))
            }
            plain => {
                let known = PLAIN.iter().find(|(_, error)| *error == plain);
                (known.expect("all are listed").0, 0)
            }
        };
        Refusal { code, detail }
    }
}

impl From<Refusal> for KeyspaceError {
    fn from(refusal: Refusal) -> KeyspaceError {
        match refusal {
            Refusal { code: 1, detail } => KeyspaceError::Compacted { compacted: detail },
            Refusal { code: 2, detail } => KeyspaceError::FutureRevision { current: detail },
            Refusal { code: AUTH, detail } => {
                let place = usize::try_from(detail - 1).unwrap_or(usize::MAX);
                let error = AuthError::ALL.get(place);
                error.map_or(KeyspaceError::Unknown, |error| KeyspaceError::Auth(*error))
            }
            Refusal { code, .. } => {
                let known = PLAIN.iter().find(|(known, _)| *known == code);
                known.map_or(KeyspaceError::Unknown, |(_, error)| *error)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers are in the chain hash of every member.
    #[test]
    fn a_refusal_and_its_number_are_each_others() {
        let auth = AuthError::ALL.into_iter().map(KeyspaceError::Auth);
        let plain = PLAIN.into_iter().map(|(_, error)| error);
        let detailed = [
            KeyspaceError::Compacted { compacted: 7 },
            KeyspaceError::FutureRevision { current: -1 },
        ];
        for error in auth.chain(plain).chain(detailed) {
            assert_eq!(KeyspaceError::from(Refusal::from(error)), error);
        }
        let denied = KeyspaceError::Auth(AuthError::PermissionDenied);
        assert_eq!(Refusal::from(denied), Refusal { code: 16, detail: 11 });
        assert_eq!(Refusal::from(KeyspaceError::LeaseExists), Refusal { code: 8, detail: 0 });
    }
}
