//! Access guard: which credentials each call requires, by its path.
//!
//! The table lists every call that the server has; a call that is missing requires the role root.
//! The requirements are those of etcd 3.6. Permissions on keys are checked later, when keys are
//! read or commands are applied.

/// What a call requires while authentication is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Guard {
    /// Nothing; a token is not even checked.
    Open,
    /// A valid user.
    User,
    /// A valid user. The service requires root for some requests.
    UserOrRoot,
    /// The role root.
    Root,
    /// The service checks the caller with each message of the stream.
    EachMessage,
}

/// All calls and their requirements.
pub(crate) const GUARDS: [(&str, Guard); 82] = [
    ("/etcdserverpb.KV/Range", Guard::User),
    ("/etcdserverpb.KV/Put", Guard::User),
    ("/etcdserverpb.KV/DeleteRange", Guard::User),
    ("/etcdserverpb.KV/Txn", Guard::User),
    ("/etcdserverpb.KV/Compact", Guard::User),
    ("/etcdserverpb.KV/RangeStream", Guard::User),
    ("/etcdserverpb.Watch/Watch", Guard::EachMessage),
    ("/etcdserverpb.Lease/LeaseGrant", Guard::User),
    ("/etcdserverpb.Lease/LeaseRevoke", Guard::User),
    ("/etcdserverpb.Lease/LeaseKeepAlive", Guard::EachMessage),
    ("/etcdserverpb.Lease/LeaseTimeToLive", Guard::User),
    ("/etcdserverpb.Lease/LeaseLeases", Guard::User),
    ("/etcdserverpb.Cluster/MemberAdd", Guard::Root),
    ("/etcdserverpb.Cluster/MemberRemove", Guard::Root),
    ("/etcdserverpb.Cluster/MemberUpdate", Guard::Root),
    ("/etcdserverpb.Cluster/MemberList", Guard::User),
    ("/etcdserverpb.Cluster/MemberPromote", Guard::Root),
    // Any user may list alarms; changes require root.
    ("/etcdserverpb.Maintenance/Alarm", Guard::UserOrRoot),
    ("/etcdserverpb.Maintenance/Status", Guard::User),
    ("/etcdserverpb.Maintenance/Defragment", Guard::Root),
    ("/etcdserverpb.Maintenance/Hash", Guard::Root),
    ("/etcdserverpb.Maintenance/HashKV", Guard::Root),
    ("/etcdserverpb.Maintenance/Snapshot", Guard::Root),
    ("/etcdserverpb.Maintenance/MoveLeader", Guard::Root),
    ("/etcdserverpb.Maintenance/Downgrade", Guard::Root),
    // These require root. Changes are checked when they are applied, the others after a read
    // barrier.
    ("/etcdserverpb.Auth/AuthEnable", Guard::User),
    ("/etcdserverpb.Auth/AuthDisable", Guard::User),
    ("/etcdserverpb.Auth/AuthStatus", Guard::User),
    ("/etcdserverpb.Auth/Authenticate", Guard::Open),
    ("/etcdserverpb.Auth/UserAdd", Guard::User),
    ("/etcdserverpb.Auth/UserGet", Guard::User),
    ("/etcdserverpb.Auth/UserList", Guard::User),
    ("/etcdserverpb.Auth/UserDelete", Guard::User),
    ("/etcdserverpb.Auth/UserChangePassword", Guard::User),
    ("/etcdserverpb.Auth/UserGrantRole", Guard::User),
    ("/etcdserverpb.Auth/UserRevokeRole", Guard::User),
    ("/etcdserverpb.Auth/RoleAdd", Guard::User),
    ("/etcdserverpb.Auth/RoleGet", Guard::User),
    ("/etcdserverpb.Auth/RoleList", Guard::User),
    ("/etcdserverpb.Auth/RoleDelete", Guard::User),
    ("/etcdserverpb.Auth/RoleGrantPermission", Guard::User),
    ("/etcdserverpb.Auth/RoleRevokePermission", Guard::User),
    ("/quorate.Grants/Grant", Guard::User),
    ("/quorate.Grants/Revoke", Guard::User),
    ("/quorate.Grants/List", Guard::User),
    ("/quorate.AccessKeys/AddKey", Guard::Root),
    ("/quorate.AccessKeys/ImportKey", Guard::Root),
    ("/quorate.AccessKeys/RemoveKey", Guard::Root),
    ("/quorate.AccessKeys/ListKeys", Guard::User),
    ("/quorate.Archive/ArchiveStatus", Guard::Root),
    ("/quorate.Archive/ListEvents", Guard::Root),
    ("/quorate.Archive/MarkArchive", Guard::Root),
    ("/quorate.Archive/RepairArchive", Guard::Root),
    ("/quorate.Budgets/ListBudgets", Guard::Root),
    ("/quorate.Budgets/SetBudget", Guard::Root),
    ("/quorate.Buckets/ListBuckets", Guard::User),
    ("/quorate.Buckets/CreateBucket", Guard::User),
    ("/quorate.Buckets/SetQuota", Guard::Root),
    ("/quorate.Buckets/CheckBucket", Guard::User),
    ("/quorate.Topics/Describe", Guard::User),
    ("/quorate.Topics/DescribeGroups", Guard::User),
    ("/quorate.Shards/DescribeShards", Guard::User),
    ("/quorate.Shards/SetReplicationFactor", Guard::Root),
    ("/quorate.Shards/Drain", Guard::Root),
    ("/quorate.Shards/MovePartition", Guard::Root),
    ("/quorate.Shards/ReviveGroup", Guard::Root),
    ("/quorate.Shards/RepairServices", Guard::Root),
    ("/quorate.Shards/PreviewRepair", Guard::Root),
    ("/quorate.Shards/FinalizeUpgrade", Guard::Root),
    ("/quorate.Shards/Thaw", Guard::Root),
    ("/v3lockpb.Lock/Lock", Guard::User),
    ("/v3lockpb.Lock/Unlock", Guard::User),
    ("/v3electionpb.Election/Campaign", Guard::User),
    ("/v3electionpb.Election/Proclaim", Guard::User),
    ("/v3electionpb.Election/Leader", Guard::User),
    ("/v3electionpb.Election/Observe", Guard::User),
    ("/v3electionpb.Election/Resign", Guard::User),
    // Used by load balancers and health checks.
    ("/grpc.health.v1.Health/Check", Guard::Open),
    ("/grpc.health.v1.Health/Watch", Guard::Open),
    ("/grpc.health.v1.Health/List", Guard::Open),
    // Reveals only the public protocol files.
    ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Guard::Open),
    ("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", Guard::Open),
];

impl Guard {
    /// The requirement of the call at this path.
    pub(crate) fn of(path: &str) -> Guard {
        let listed = GUARDS.iter().find(|(known, _)| *known == path);
        listed.map_or(Guard::Root, |(_, guard)| *guard)
    }
}

/// The paths of all calls that need a login while authentication is on.
pub fn guarded_calls() -> impl Iterator<Item = &'static str> {
    GUARDS.iter().filter(|(_, guard)| *guard != Guard::Open).map(|(path, _)| *path)
}

/// All calls in the protocol files, by path, with two flags: whether the client sends a stream, and
/// whether the server does.
#[cfg(test)]
pub(crate) fn described_calls() -> std::collections::BTreeMap<String, (bool, bool)> {
    let services: Vec<_> = crate::json_gateway::services().collect();
    let calls = services.iter().flat_map(|service| {
        service.methods().map(|call| {
            let streams = (call.is_client_streaming(), call.is_server_streaming());
            (format!("/{}/{}", service.full_name(), call.name()), streams)
        })
    });
    calls.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// Calls that need no user, as in etcd 3.6, and reflection.
    const WITHOUT_A_USER: [&str; 6] = [
        "/etcdserverpb.Auth/Authenticate",
        "/grpc.health.v1.Health/Check",
        "/grpc.health.v1.Health/List",
        "/grpc.health.v1.Health/Watch",
        "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
        "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
    ];

    #[test]
    fn no_endpoint_is_unguarded() {
        let listed: BTreeSet<String> = GUARDS.iter().map(|(path, _)| (*path).to_owned()).collect();
        assert_eq!(listed.len(), GUARDS.len(), "a call is listed twice");
        let described: BTreeSet<String> = described_calls().into_keys().collect();
        let forgotten: Vec<_> = described.difference(&listed).collect();
        assert_eq!(forgotten, Vec::<&String>::new(), "calls without a guard");
        let open = GUARDS.iter().filter(|(_, guard)| *guard == Guard::Open);
        let open: BTreeSet<_> = open.map(|(path, _)| *path).collect();
        assert_eq!(open, BTreeSet::from(WITHOUT_A_USER));
        assert!(described.len() >= 48, "the files describe every service");
    }

    #[test]
    fn unlisted_calls_are_for_root() {
        assert_eq!(Guard::of("/etcdserverpb.KV/Drop"), Guard::Root);
        assert_eq!(Guard::of("/etcdserverpb.KV/range"), Guard::Root);
    }
}
