//! Dependency edges: which crate may import which, and nothing else.
//!
//! The table is the architecture (design: "each is a sentence that begins *may not*"). A crate may
//! depend on what its row lists, whether it is ours or from outside; a new dependency is a new
//! entry here and therefore a decision. A dependency that no file of the crate names is dead.

use std::collections::BTreeSet;

use toml::Table;

use super::Violation;
use super::source_tree::SourceTree;

/// What one crate may depend on.
struct Row {
    name: &'static str,
    /// Crates of this workspace.
    ours: &'static [&'static str],
    /// Crates from outside, in code that ships.
    external: &'static [&'static str],
    /// Either kind, in tests and build scripts only.
    development: &'static [&'static str],
}

const ROWS: [Row; 38] = [
    Row { name: "clocks", ours: &[], external: &[], development: &["goldenscript", "proptest"] },
    Row { name: "mutants", ours: &[], external: &[], development: &[] },
    Row { name: "memory", ours: &[], external: &["rustix"], development: &[] },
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
        ours: &["clocks", "memory", "store"],
        external: &["bytes"],
        development: &["proptest"],
    },
    Row {
        name: "leaderless",
        ours: &["clocks", "store"],
        external: &["bytes"],
        development: &["proptest"],
    },
    Row {
        name: "merging",
        ours: &["clocks", "leaderless", "store"],
        external: &["bytes"],
        development: &["checkers", "proptest"],
    },
    Row {
        name: "commands",
        ours: &["clocks", "leaderless", "merging", "mutants", "store", "structures"],
        external: &["bytes", "mlua", "ring"],
        development: &["proptest"],
    },
    Row {
        name: "redis",
        ours: &[
            "clocks",
            "commands",
            "keyspace",
            "memory",
            "node",
            "replica",
            "store",
            "structures",
        ],
        external: &["bytes", "tokio", "tracing"],
        development: &["proptest", "tempfile"],
    },
    Row {
        name: "transactions",
        ours: &["clocks", "mutants", "rows", "store"],
        external: &["bytes"],
        development: &["goldenscript"],
    },
    Row {
        name: "outbox",
        ours: &["clocks", "keyspace", "rows", "store", "topics"],
        external: &["bytes"],
        development: &[],
    },
    Row {
        name: "sql",
        ours: &["memory", "outbox", "rows", "transactions"],
        external: &[
            "aes",
            "bcrypt",
            "bytes",
            "fancy-regex",
            "frostem",
            "jiff",
            "num-bigint",
            "regex",
            "regex-automata",
            "serde",
            "serde_json",
            "sha1",
            "sha2",
            "sqlparser",
        ],
        development: &[],
    },
    Row {
        name: "coordinators",
        ours: &["clocks", "mutants", "store", "topics"],
        external: &["bytes"],
        development: &["proptest"],
    },
    Row {
        name: "kafka",
        ours: &[
            "clocks",
            "cluster",
            "coordinators",
            "keyspace",
            "memory",
            "node",
            "replica",
            "store",
            "topics",
        ],
        external: &["bytes", "tokio", "tracing"],
        development: &["base64", "crc32c", "kafka-protocol", "proptest", "ring", "tempfile"],
    },
    Row {
        name: "tasks",
        ours: &[
            "clocks",
            "cluster",
            "keyspace",
            "mutants",
            "outbox",
            "replica",
            "rows",
            "store",
            "structures",
            "topics",
            "transactions",
            "workflows",
        ],
        external: &["bytes", "prost", "tracing"],
        development: &[],
    },
    Row {
        name: "postgres",
        ours: &[
            "clocks",
            "cluster",
            "keyspace",
            "memory",
            "node",
            "replica",
            "rows",
            "sql",
            "store",
            "structures",
            "tasks",
            "transactions",
            "workflows",
        ],
        external: &["bytes", "rustix", "tokio", "tracing"],
        development: &["base64", "prost", "ring", "tempfile", "topics"],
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
        name: "workflows",
        ours: &["clocks", "mutants", "store", "structures", "temporal_api"],
        external: &["bytes", "jiff", "prost", "prost-types", "serde_json"],
        development: &["proptest"],
    },
    Row {
        name: "grpc",
        ours: &["node"],
        external: &["hyper", "hyper-util", "tokio", "tonic", "tracing"],
        development: &[],
    },
    Row {
        name: "temporal",
        ours: &[
            "clocks",
            "etcd_api",
            "grpc",
            "keyspace",
            "memory",
            "node",
            "replica",
            "store",
            "structures",
            "temporal_api",
            "workflows",
        ],
        external: &[
            "base64",
            "bytes",
            "http-body",
            "prost",
            "prost-types",
            "ring",
            "tokio",
            "tonic",
            "tracing",
        ],
        development: &["tempfile"],
    },
    Row {
        name: "node",
        ours: &[
            "certificates",
            "clocks",
            "cluster",
            "commands",
            "consensus",
            "keyspace",
            "leaderless",
            "memory",
            "merging",
            "wal",
            "store",
            "rows",
            "structures",
            "tasks",
            "topics",
            "replica",
            "peer",
            "workflows",
        ],
        external: &[
            "axum",
            "base64",
            "bytes",
            "crc32c",
            "hashbrown",
            "hyper-util",
            "lsm-tree",
            "prost",
            "rcgen",
            "ring",
            "rustix",
            "saphyr-parser",
            "serde",
            "serde_json",
            "sha2",
            "socket2",
            "tokio",
            "tokio-rustls",
            "toml",
            "tonic",
            "tonic-prost",
            "tracing",
        ],
        development: &["proptest", "tempfile"],
    },
    Row {
        name: "etcd",
        ours: &[
            "certificates",
            "clocks",
            "cluster",
            "etcd_api",
            "grpc",
            "keyspace",
            "memory",
            "node",
            "replica",
            "store",
        ],
        external: &[
            "axum",
            "base64",
            "bcrypt",
            "bytes",
            "flate2",
            "http-body",
            "hyper-util",
            "prost",
            "prost-reflect",
            "ring",
            "rustix",
            "serde",
            "serde_json",
            "socket2",
            "tokio",
            "tokio-stream",
            "tonic",
            "tonic-reflection",
            "tracing",
        ],
        development: &[
            "consensus",
            "mimalloc",
            "opentelemetry-proto",
            "proptest",
            "tempfile",
            "tonic-prost",
        ],
    },
    Row {
        name: "checkers",
        ours: &[],
        external: &[],
        development: &["goldenscript", "porcupine-rs", "proptest"],
    },
    Row {
        name: "simulator",
        ours: &[
            "clocks",
            "cluster",
            "commands",
            "keyspace",
            "mutants",
            "consensus",
            "wal",
            "store",
            "topics",
            "rows",
            "coordinators",
            "transactions",
            "tasks",
            "outbox",
            "structures",
            "replica",
            "peer",
            "checkers",
            "temporal_api",
            "workflows",
        ],
        external: &["bytes", "crc32c", "prost", "prost-types", "serde", "serde_json"],
        development: &["goldenscript", "proptest"],
    },
    Row {
        name: "harness",
        ours: &["certificates", "checkers", "etcd_api"],
        external: &[
            "bytes",
            "hdrhistogram",
            "hyper-util",
            "kafka-protocol",
            "rcgen",
            "rustix",
            "serde",
            "serde_json",
            "tokio",
            "tokio-rustls",
            "tokio-stream",
            "tonic",
        ],
        development: &[],
    },
    Row {
        name: "quorate",
        ours: &[
            "etcd",
            "kafka",
            "memory",
            "node",
            "postgres",
            "redis",
            "simulator",
            "harness",
            "temporal",
        ],
        external: &["clap", "clap_complete", "mimalloc", "tokio", "tracing-subscriber"],
        development: &["ruzstd"],
    },
    Row { name: "xtask", ours: &[], external: &["serde_json", "toml"], development: &[] },
    Row {
        name: "stubs",
        ours: &[],
        external: &["protox", "tonic-prost-build"],
        development: &["tempfile"],
    },
];

/// Compares every manifest with its row.
pub(crate) fn check(tree: &SourceTree) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (path, file) in tree.files() {
        let Some(directory) = path.strip_suffix("Cargo.toml") else { continue };
        if !(directory.starts_with("crates/") || ["xtask/", "xtask/stubs/"].contains(&directory)) {
            continue;
        }
        match file.text.parse::<Table>() {
            Ok(manifest) => check_manifest(tree, path, directory, &manifest, &mut violations),
            Err(error) => violations.push(edge(path, "-", format!("not TOML: {error}"))),
        }
    }
    violations
}

fn check_manifest(
    tree: &SourceTree,
    path: &str,
    directory: &str,
    manifest: &Table,
    violations: &mut Vec<Violation>,
) {
    let name = directory.trim_end_matches('/').rsplit('/').next().unwrap_or(directory);
    let Some(row) = ROWS.iter().find(|row| row.name == name) else {
        let message = format!("crate {name} has no row in the table of dependency edges");
        violations.push(edge(path, name, message));
        return;
    };
    let ours: BTreeSet<&str> = ROWS.iter().map(|row| row.name).collect();
    for dependency in dependencies(manifest, &["dependencies"]) {
        let allowed = if ours.contains(dependency.as_str()) { row.ours } else { row.external };
        if !allowed.contains(&dependency.as_str()) {
            let message = format!("{name} may not depend on {dependency}");
            violations.push(edge(path, &dependency, message));
        }
    }
    for dependency in dependencies(manifest, &["dev-dependencies", "build-dependencies"]) {
        let known = [row.ours, row.external, row.development];
        if !known.iter().any(|allowed| allowed.contains(&dependency.as_str())) {
            let message = format!("{name} may not depend on {dependency}, in tests neither");
            violations.push(edge(path, &dependency, message));
        }
    }
    let tables = ["dependencies", "dev-dependencies", "build-dependencies"];
    for dependency in dependencies(manifest, &tables) {
        if !is_named(tree, directory, &dependency) {
            violations.push(Violation {
                rule: "dead-dependency",
                ..edge(path, &dependency, format!("no file of {name} names {dependency}"))
            });
        }
    }
    if !inherits_lints(manifest) {
        violations.push(edge(path, "lints", "[lints] workspace = true is missing".to_owned()));
    }
}

/// Names in these tables, those under `target.….` included.
fn dependencies(manifest: &Table, tables: &[&str]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let targets = manifest.get("target").and_then(|value| value.as_table());
    let nested = targets.into_iter().flat_map(|targets| targets.values());
    let nested = nested.filter_map(|value| value.as_table());
    for scope in std::iter::once(manifest).chain(nested) {
        for table in tables {
            if let Some(table) = scope.get(*table).and_then(|value| value.as_table()) {
                for (name, value) in table {
                    // A renamed dependency is what it is, not what it is called.
                    let real = value.get("package").and_then(|value| value.as_str());
                    names.insert(real.unwrap_or(name).to_owned());
                }
            }
        }
    }
    names
}

/// Generated messages name `prost` without any file of ours doing so.
fn is_named(tree: &SourceTree, directory: &str, dependency: &str) -> bool {
    let word = dependency.replace('-', "_");
    let generated = matches!(word.as_str(), "prost" | "prost_types" | "tonic_prost" | "tonic");
    tree.rust_files().filter(|(path, _)| path.starts_with(directory)).any(|(_, file)| {
        file.masked.contains(&word) || (generated && file.masked.contains("include!"))
    })
}

fn inherits_lints(manifest: &Table) -> bool {
    let lints = manifest.get("lints").and_then(|value| value.get("workspace"));
    lints.and_then(|value| value.as_bool()) == Some(true)
}

fn edge(path: &str, subject: &str, message: String) -> Violation {
    Violation {
        rule: "dependency-edge",
        path: path.to_owned(),
        line: 0,
        subject: subject.to_owned(),
        measure: 0,
        message,
    }
}
