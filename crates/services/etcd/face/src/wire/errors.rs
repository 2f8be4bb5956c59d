//! Error texts and codes of etcd 3.6, copied exactly (`api/v3rpc/rpctypes/error.go`), because
//! clients compare the texts.

use cluster::{ClusterError, MembershipRefusal};
use keyspace::reply::{AuthError, KeyspaceError};
use replica::RequestError;
use std::borrow::Cow;
use std::fmt;

/// gRPC status codes, with their numbers on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Code {
    /// The client cancelled the call.
    Canceled = 1,
    /// No other code fits.
    Unknown = 2,
    /// The request is malformed.
    InvalidArgument = 3,
    /// The time was over before the call was done. It may still take effect.
    DeadlineExceeded = 4,
    /// An object in the request does not exist.
    NotFound = 5,
    /// The caller lacks the permission.
    PermissionDenied = 7,
    /// A quota or a queue is full.
    ResourceExhausted = 8,
    /// The system is not in the required state.
    FailedPrecondition = 9,
    /// A value is outside the valid range.
    OutOfRange = 11,
    /// The server does not support the call.
    Unimplemented = 12,
    /// Temporarily not possible; the client may try again.
    Unavailable = 14,
    /// Data is lost or corrupt.
    DataLoss = 15,
    /// The caller did not log in.
    Unauthenticated = 16,
}

/// An error as the client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProtocolError {
    /// The gRPC status code.
    pub code: Code,
    /// The text, which clients compare.
    pub message: Cow<'static, str>,
}

impl ProtocolError {
    /// An error with Quorate's own text, where etcd has none.
    pub fn of(code: Code, message: impl Into<Cow<'static, str>>) -> ProtocolError {
        ProtocolError { code, message: message.into() }
    }

    const fn etcd(code: Code, message: &'static str) -> ProtocolError {
        ProtocolError { code, message: Cow::Borrowed(message) }
    }
}

impl fmt::Display for ProtocolError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for ProtocolError {}

macro_rules! errors {
    ($($name:ident $code:ident $text:literal)*) => {
        $(
            #[doc = $text]
            pub const $name: ProtocolError = ProtocolError::etcd(Code::$code, $text);
        )*
        #[cfg(test)]
        const ALL: &[(&str, ProtocolError)] = &[$((stringify!($name), $name)),*];
    };
}

errors! {
    EMPTY_KEY InvalidArgument "etcdserver: key is not provided"
    KEY_NOT_FOUND InvalidArgument "etcdserver: key not found"
    VALUE_PROVIDED InvalidArgument "etcdserver: value is provided"
    LEASE_PROVIDED InvalidArgument "etcdserver: lease is provided"
    TOO_MANY_OPS InvalidArgument "etcdserver: too many operations in txn request"
    DUPLICATE_KEY InvalidArgument "etcdserver: duplicate key given in txn request"
    INVALID_CLIENT_API_VERSION InvalidArgument "etcdserver: invalid client api version"
    INVALID_SORT_OPTION InvalidArgument "etcdserver: invalid sort option"
    COMPACTED OutOfRange "etcdserver: mvcc: required revision has been compacted"
    FUTURE_REVISION OutOfRange "etcdserver: mvcc: required revision is a future revision"
    NO_SPACE ResourceExhausted "etcdserver: mvcc: database space exceeded"

    LEASE_NOT_FOUND NotFound "etcdserver: requested lease not found"
    LEASE_EXISTS FailedPrecondition "etcdserver: lease already exists"
    LEASE_TTL_TOO_LARGE OutOfRange "etcdserver: too large lease TTL"

    WATCH_CANCELED Canceled "etcdserver: watch canceled"

    MEMBER_EXISTS FailedPrecondition "etcdserver: member ID already exist"
    PEER_URL_EXISTS FailedPrecondition "etcdserver: Peer URLs already exists"
    MEMBER_NOT_ENOUGH_STARTED FailedPrecondition
        "etcdserver: re-configuration failed due to not enough started members"
    MEMBER_BAD_URLS InvalidArgument "etcdserver: given member URLs are invalid"
    MEMBER_NOT_FOUND NotFound "etcdserver: member not found"
    MEMBER_NOT_LEARNER FailedPrecondition "etcdserver: can only promote a learner member"
    LEARNER_NOT_READY FailedPrecondition
        "etcdserver: can only promote a learner member which is in sync with leader"
    TOO_MANY_LEARNERS FailedPrecondition "etcdserver: too many learner members in cluster"
    CLUSTER_ID_MISMATCH FailedPrecondition "etcdserver: cluster ID mismatch"

    REQUEST_TOO_LARGE InvalidArgument "etcdserver: request is too large"
    TOO_MANY_REQUESTS ResourceExhausted "etcdserver: too many requests"

    ROOT_USER_NOT_EXIST FailedPrecondition "etcdserver: root user does not exist"
    ROOT_ROLE_NOT_EXIST FailedPrecondition "etcdserver: root user does not have root role"
    USER_ALREADY_EXISTS FailedPrecondition "etcdserver: user name already exists"
    USER_EMPTY InvalidArgument "etcdserver: user name is empty"
    USER_NOT_FOUND FailedPrecondition "etcdserver: user name not found"
    ROLE_ALREADY_EXISTS FailedPrecondition "etcdserver: role name already exists"
    ROLE_NOT_FOUND FailedPrecondition "etcdserver: role name not found"
    ROLE_EMPTY InvalidArgument "etcdserver: role name is empty"
    AUTH_FAILED InvalidArgument
        "etcdserver: authentication failed, invalid user ID or password"
    PERMISSION_NOT_GIVEN InvalidArgument "etcdserver: permission not given"
    PERMISSION_DENIED PermissionDenied "etcdserver: permission denied"
    ROLE_NOT_GRANTED FailedPrecondition "etcdserver: role is not granted to the user"
    PERMISSION_NOT_GRANTED FailedPrecondition "etcdserver: permission is not granted to the role"
    AUTH_NOT_ENABLED FailedPrecondition "etcdserver: authentication is not enabled"
    INVALID_AUTH_TOKEN Unauthenticated "etcdserver: invalid auth token"
    INVALID_AUTH_MANAGEMENT InvalidArgument "etcdserver: invalid auth management"
    AUTH_OLD_REVISION InvalidArgument "etcdserver: revision of auth store is old"

    NO_LEADER Unavailable "etcdserver: no leader"
    NOT_LEADER FailedPrecondition "etcdserver: not leader"
    LEADER_CHANGED Unavailable "etcdserver: leader changed"
    NOT_CAPABLE FailedPrecondition "etcdserver: not capable"
    STOPPED Unavailable "etcdserver: server stopped"
    TIMEOUT Unavailable "etcdserver: request timed out"
    TIMEOUT_LEADER_FAILED Unavailable
        "etcdserver: request timed out, possibly due to previous leader failure"
    TIMEOUT_CONNECTION_LOST Unavailable
        "etcdserver: request timed out, possibly due to connection lost"
    TIMEOUT_APPLIED_INDEX Unavailable
        "etcdserver: request timed out, waiting for the applied index took too long"
    TIMEOUT_LEADER_TRANSFER Unknown
        "etcdserver: request timed out, leader transfer took too long"
    UNHEALTHY Unavailable "etcdserver: unhealthy cluster"
    CORRUPT DataLoss "etcdserver: corrupt cluster"
    NOT_SUPPORTED_FOR_LEARNER FailedPrecondition "etcdserver: rpc not supported for learner"
    BAD_LEADER_TRANSFEREE FailedPrecondition "etcdserver: bad leader transferee"

    WRONG_DOWNGRADE_VERSION_FORMAT InvalidArgument
        "etcdserver: wrong downgrade target version format"
    INVALID_DOWNGRADE_TARGET_VERSION InvalidArgument
        "etcdserver: invalid downgrade target version"
    CLUSTER_VERSION_UNAVAILABLE FailedPrecondition
        "etcdserver: cluster version not found during downgrade"
    DOWNGRADE_IN_PROCESS FailedPrecondition
        "etcdserver: cluster has a downgrade job in progress"
    NO_INFLIGHT_DOWNGRADE FailedPrecondition "etcdserver: no inflight downgrade job"

    CANCELED Canceled "etcdserver: request canceled"
    DEADLINE_EXCEEDED DeadlineExceeded "etcdserver: context deadline exceeded"
}

impl From<KeyspaceError> for ProtocolError {
    fn from(error: KeyspaceError) -> ProtocolError {
        match error {
            KeyspaceError::Compacted { .. } => COMPACTED,
            KeyspaceError::FutureRevision { .. } => FUTURE_REVISION,
            KeyspaceError::KeyNotFound => KEY_NOT_FOUND,
            KeyspaceError::LeaseNotFound => LEASE_NOT_FOUND,
            KeyspaceError::LeaseExists => LEASE_EXISTS,
            KeyspaceError::SessionExpired => ProtocolError::of(
                Code::FailedPrecondition,
                "quorate: the session is unknown or has expired; nothing was applied",
            ),
            KeyspaceError::KeyTooLong => {
                ProtocolError::of(Code::InvalidArgument, "quorate: a key is too long to be stored")
            }
            KeyspaceError::TooMuchAtOnce => ProtocolError::of(
                Code::ResourceExhausted,
                "quorate: too much for one request; ask for fewer keys at a time",
            ),
            KeyspaceError::WrongGroup => ProtocolError::of(
                Code::FailedPrecondition,
                "quorate: this group does not hold what the command is about",
            ),
            KeyspaceError::Auth(error) => error.into(),
            KeyspaceError::Unknown => ProtocolError::of(
                Code::FailedPrecondition,
                "quorate: refused for a reason that only newer nodes have words for",
            ),
        }
    }
}

impl From<ClusterError> for ProtocolError {
    fn from(error: ClusterError) -> ProtocolError {
        match error {
            ClusterError::Membership(refusal) => refusal.into(),
            ClusterError::ForeignDirectory => ProtocolError::of(
                Code::FailedPrecondition,
                "quorate: another data directory is known under this node id",
            ),
            ClusterError::Topic(_) => ProtocolError::of(
                Code::FailedPrecondition,
                "quorate: the table of topics does not allow it",
            ),
        }
    }
}

impl From<AuthError> for ProtocolError {
    fn from(error: AuthError) -> ProtocolError {
        match error {
            AuthError::RootUserNotFound => ROOT_USER_NOT_EXIST,
            AuthError::RootRoleNotGranted => ROOT_ROLE_NOT_EXIST,
            AuthError::UserExists => USER_ALREADY_EXISTS,
            AuthError::UserEmpty => USER_EMPTY,
            AuthError::UserNotFound => USER_NOT_FOUND,
            AuthError::RoleExists => ROLE_ALREADY_EXISTS,
            AuthError::RoleEmpty => ROLE_EMPTY,
            AuthError::RoleNotFound => ROLE_NOT_FOUND,
            AuthError::RoleNotGranted => ROLE_NOT_GRANTED,
            AuthError::PermissionNotGranted => PERMISSION_NOT_GRANTED,
            AuthError::PermissionDenied => PERMISSION_DENIED,
            AuthError::InvalidManagement => INVALID_AUTH_MANAGEMENT,
            AuthError::OldRevision => AUTH_OLD_REVISION,
            AuthError::TooMany => ProtocolError::of(
                Code::ResourceExhausted,
                "quorate: there are as many users, roles or permissions as there can be",
            ),
        }
    }
}

impl From<MembershipRefusal> for ProtocolError {
    fn from(refusal: MembershipRefusal) -> ProtocolError {
        match refusal {
            MembershipRefusal::MemberExists => MEMBER_EXISTS,
            MembershipRefusal::PeerUrlExists => PEER_URL_EXISTS,
            // etcd answers the same for removed members.
            MembershipRefusal::MemberNotFound | MembershipRefusal::MemberRemoved => {
                MEMBER_NOT_FOUND
            }
            MembershipRefusal::MemberNotLearner => MEMBER_NOT_LEARNER,
            MembershipRefusal::TooManyLearners => TOO_MANY_LEARNERS,
            MembershipRefusal::TooManyMembers => ProtocolError::of(
                Code::FailedPrecondition,
                "quorate: a cluster has at most 32 nodes",
            ),
            MembershipRefusal::NotEnoughStarted => MEMBER_NOT_ENOUGH_STARTED,
            MembershipRefusal::LearnerNotReady => LEARNER_NOT_READY,
            MembershipRefusal::Unhealthy => UNHEALTHY,
            MembershipRefusal::GroupNotFound => {
                ProtocolError::of(Code::NotFound, "quorate: there is no such group")
            }
            MembershipRefusal::TooManyGroups => ProtocolError::of(
                Code::FailedPrecondition,
                "quorate: there are as many groups as there can be",
            ),
            MembershipRefusal::NotFounded => ProtocolError::of(
                Code::Unavailable,
                "quorate: the node table is not complete yet; retry",
            ),
        }
    }
}

impl From<RequestError> for ProtocolError {
    fn from(error: RequestError) -> ProtocolError {
        match error {
            RequestError::Refused(refusal) => match ClusterError::of(refusal) {
                Some(error) => error.into(),
                None => KeyspaceError::from(refusal).into(),
            },
            RequestError::Overloaded => TOO_MANY_REQUESTS,
            RequestError::NoSpace => NO_SPACE,
            RequestError::Fenced => ProtocolError::of(
                Code::FailedPrecondition,
                "quorate: this cluster is read-only: a standby takes its place",
            ),
            RequestError::TooLarge => REQUEST_TOO_LARGE,
            RequestError::NotCapable => NOT_CAPABLE,
            RequestError::TimedOut | RequestError::Behind => TIMEOUT,
            // The client does not know the outcome, as after a lost connection.
            RequestError::OutcomeUnknown => TIMEOUT_CONNECTION_LOST,
            RequestError::Stopping => STOPPED,
            RequestError::NotLeader => NOT_LEADER,
            RequestError::BadLeaderTransferee => BAD_LEADER_TRANSFEREE,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_text_is_etcds_own_and_unique() {
        let texts: BTreeSet<&str> = ALL.iter().map(|(_, error)| &*error.message).collect();
        assert_eq!(texts.len(), ALL.len(), "a text is listed twice");
        for (name, error) in ALL {
            assert!(error.message.starts_with("etcdserver: "), "{name}: {error}");
        }
    }

    #[test]
    fn codes_have_the_numbers_of_grpc() {
        assert_eq!(Code::Canceled as u8, 1);
        assert_eq!(Code::Unknown as u8, 2);
        assert_eq!(EMPTY_KEY.code as u8, 3);
        assert_eq!(DEADLINE_EXCEEDED.code as u8, 4);
        assert_eq!(LEASE_NOT_FOUND.code as u8, 5);
        assert_eq!(PERMISSION_DENIED.code as u8, 7);
        assert_eq!(NO_SPACE.code as u8, 8);
        assert_eq!(NOT_LEADER.code as u8, 9);
        assert_eq!(COMPACTED.code as u8, 11);
        assert_eq!(Code::Unimplemented as u8, 12);
        assert_eq!(NO_LEADER.code as u8, 14);
        assert_eq!(CORRUPT.code as u8, 15);
        assert_eq!(INVALID_AUTH_TOKEN.code as u8, 16);
    }

    #[test]
    fn a_read_of_a_compacted_revision_says_what_etcd_says() {
        let error = ProtocolError::from(KeyspaceError::Compacted { compacted: 7 });
        assert_eq!(error.to_string(), "etcdserver: mvcc: required revision has been compacted");
        assert_eq!(error.code, Code::OutOfRange);
    }
}
