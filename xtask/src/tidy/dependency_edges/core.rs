//! The core, the state machines, and the crates that stand on nothing of ours.

use super::Row;

pub(super) const ROWS: &[Row] = &[
    Row { name: "clocks", ours: &[], external: &[], development: &["goldenscript", "proptest"] },
    Row { name: "mutants", ours: &[], external: &[], development: &[] },
    Row { name: "memory", ours: &[], external: &["rustix"], development: &[] },
    Row {
        name: "certificates",
        ours: &[],
        external: &["p256", "p384", "p521", "ring", "rustls", "rustls_webpki"],
        development: &["proptest", "tempfile"],
    },
    Row {
        name: "etcd_api",
        ours: &[],
        external: &["prost", "tonic", "tonic-prost"],
        development: &[],
    },
    Row { name: "temporal_api", ours: &[], external: &["prost", "prost-types"], development: &[] },
    Row {
        name: "consensus",
        ours: &["clocks", "mutants"],
        external: &["bytes"],
        development: &["goldenscript", "proptest", "raft"],
    },
    Row {
        name: "wal",
        ours: &["clocks"],
        external: &["bytes", "crc32c"],
        development: &["goldenscript", "proptest"],
    },
    Row {
        name: "store",
        ours: &["clocks", "mutants"],
        external: &["bytes", "crc32c"],
        development: &["goldenscript", "proptest"],
    },
    Row {
        name: "replica",
        ours: &["clocks", "cluster", "mutants", "consensus", "wal", "store"],
        external: &["bytes", "crc32c"],
        development: &["goldenscript", "keyspace", "proptest"],
    },
    Row {
        name: "peer",
        ours: &["clocks", "consensus", "replica", "store"],
        external: &["bytes", "crc32c"],
        development: &["goldenscript", "proptest"],
    },
    Row {
        name: "leaderless",
        ours: &["clocks", "mutants", "store"],
        external: &["bytes"],
        development: &["proptest"],
    },
    Row {
        name: "cluster",
        ours: &["clocks", "mutants", "store"],
        external: &["bytes"],
        development: &["goldenscript", "proptest"],
    },
    Row {
        name: "keyspace",
        ours: &["clocks", "mutants", "store"],
        external: &["bytes", "crc32c"],
        development: &["cluster", "goldenscript", "proptest"],
    },
    Row {
        name: "topics",
        ours: &["clocks", "mutants", "store"],
        external: &["bytes", "crc32c", "flate2", "lz4_flex", "ruzstd", "snap"],
        development: &["proptest"],
    },
    Row {
        name: "rows",
        ours: &["clocks", "mutants", "store"],
        external: &["bytes"],
        development: &["goldenscript", "proptest"],
    },
    Row {
        name: "structures",
        ours: &["clocks", "memory", "mutants", "store"],
        external: &["bytes"],
        development: &["proptest"],
    },
    Row {
        name: "merging",
        ours: &["clocks", "leaderless", "mutants", "store"],
        external: &["bytes"],
        development: &["proptest"],
    },
];
