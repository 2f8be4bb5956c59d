//! The gRPC calls of a node: etcd's, the health checks, and our own. Messages, clients and servers,
//! one module for each package of `proto/`.
//!
//! `xtask/stubs` generates them. Byte fields are slices of the received buffer. Not here: what a
//! call means.
#![forbid(unsafe_code)]

macro_rules! package {
    ($($(#[$doc:meta])* $module:ident = $package:literal;)*) => {
        $(
            $(#[$doc])*
            pub mod $module {
                include!(concat!("generated/", $package, ".rs"));
            }
        )*
    };
}

package! {
    /// etcd's users, roles and permissions.
    authpb = "authpb";
    /// etcd's requests, replies and services.
    etcdserverpb = "etcdserverpb";
    /// The gRPC health checking protocol.
    health = "grpc.health.v1";
    /// etcd's keys and events.
    mvccpb = "mvccpb";
    /// What etcd's API lacks: permissions on other resources than keys, topics, and shards.
    quorate = "quorate";
    /// etcd's elections.
    v3electionpb = "v3electionpb";
    /// etcd's locks.
    v3lockpb = "v3lockpb";
}

/// All protocol files in the form that gRPC reflection sends.
pub const DESCRIPTORS: &[u8] = include_bytes!("generated/descriptors.bin");
