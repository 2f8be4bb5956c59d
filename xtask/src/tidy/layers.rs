//! Layers: what a crate may import.
//!
//! Each manifest names its layer in `[package.metadata.quorate]`. Imports go down, and services do
//! not import one another. Below the host, each layer also lists its libraries, so that no socket
//! or clock reaches what the simulator runs. Tests may import anything.

use std::collections::BTreeMap;

use super::Violation;
use super::manifests::{self, Manifest};
use super::source_tree::SourceTree;

struct Layer {
    name: &'static str,
    /// The layers whose crates it may import, separated by spaces.
    imports: &'static str,
    /// The libraries that it may import; `None` allows all.
    libraries: Option<&'static str>,
}

const LAYERS: [Layer; 12] = [
    Layer {
        name: "leaf",
        imports: "",
        libraries: Some(
            "p256 p384 p521 prost prost-types ring rustix rustls rustls_webpki tonic tonic-prost",
        ),
    },
    Layer { name: "core", imports: "core", libraries: Some("bytes crc32c") },
    Layer {
        name: "state",
        imports: "leaf core",
        libraries: Some("bytes crc32c flate2 lz4_flex ruzstd snap"),
    },
    Layer {
        name: "logic",
        imports: "leaf core state logic",
        // Of tokio, only channels and locks (`names`).
        libraries: Some(
            "aes bcrypt bytes bzip2 crc crc32c crc32fast data-encoding fancy-regex flate2 frostem \
             icu_collator icu_locale_core icu_normalizer jiff lz4_flex md-5 memchr mlua \
             num-bigint prost prost-types regex regex-automata ring ruzstd serde serde_json sha1 \
             sha2 snap tokio tracing xxhash-rust xz4rust yrs",
        ),
    },
    Layer { name: "host", imports: "leaf core state logic host", libraries: None },
    Layer { name: "face", imports: "leaf core state logic host", libraries: None },
    Layer { name: "checker", imports: "", libraries: Some("serde serde_json") },
    Layer {
        name: "simulation",
        imports: "leaf core state logic checker",
        libraries: Some("bytes crc32c prost prost-types serde serde_json tokio yrs"),
    },
    Layer { name: "tool", imports: "leaf checker tool", libraries: None },
    Layer { name: "lab", imports: "checker lab", libraries: Some("clap rustix serde serde_json") },
    Layer { name: "binary", imports: "leaf host face simulation tool binary", libraries: None },
    Layer { name: "task", imports: "", libraries: None },
];

/// The parts of the core that state machines may not know.
const REPLICATION: [&str; 4] = ["consensus", "peer", "replica", "wal"];

/// What the public libraries may import. Their users get no other part of the server.
const LIBRARIES: [(&str, &str); 5] = [
    ("checkers", ""),
    ("clocks", ""),
    ("consensus", "bytes clocks mutants"),
    ("mutants", ""),
    ("wal", "bytes clocks crc32c"),
];

/// Imports that the rules would reject. A new one needs a reason.
const EXCEPTIONS: [(&str, &str); 13] = [
    // The binary keeps the planted bugs out of its optimised builds.
    ("quorate", "mutants"),
    // Group 0 says which groups and members exist.
    ("replica", "cluster"),
    // Its services are served on etcd's port, and admitted by etcd's face.
    ("operator", "etcd"),
    // The outbox delivers to topics and workflows.
    ("outbox", "topics"),
    ("table_tasks", "topic_tasks topics workflows"),
    ("postgres", "workflows"),
    // Active-active databases run Redis commands, and Redis clients reach them.
    ("crdt_available crdt_available_tasks crdt_documents", "redis_commands"),
    ("redis_commands redis", "crdt_available crdt_available_tasks crdt_leaderless crdt_merging"),
    // A job is a workflow. The Temporal face answers gRPC's health checks, which `etcd_api` has.
    ("mapreduce_batch mapreduce_jobs temporal", "etcd_api temporal_api"),
    // These decide without the core.
    ("admin mapreduce_batch", "diagnosis mapreduce_jobs mapreduce_sorting"),
    ("determinism", "clocks"),
    // Statements that wait in place need threads, and the tests of SQL use the same ones.
    ("simulator", "lock_step"),
    // The lab runs the server's Raft.
    ("catalogue", "clocks consensus mutants"),
];

/// Checks the imports of every manifest.
pub(crate) fn check(tree: &SourceTree) -> Vec<Violation> {
    let manifests = manifests::all(tree);
    let by_name: BTreeMap<_, _> = manifests.iter().map(|it| (it.name(), it)).collect();
    let mut violations = Vec::new();
    for manifest in &manifests {
        let name = manifest.name();
        let Some(layer) = LAYERS.iter().find(|layer| manifest.layer() == Some(layer.name)) else {
            let names = LAYERS.map(|layer| layer.name).join(", ");
            let message = format!("[package.metadata.quorate] must name a layer: {names}");
            violations.push(manifest.violation("layer", name, message));
            continue;
        };
        for import in manifest.dependencies(&["dependencies"]) {
            let is_excepted = |(from, to): &(&str, &str)| lists(from, name) && lists(to, import);
            let objection = objection(manifest, layer, import, by_name.get(import).copied());
            if let Some(reason) = objection.filter(|_| !EXCEPTIONS.iter().any(is_excepted)) {
                let message = format!("{name} may not import {import}: {reason}");
                violations.push(manifest.violation("layer", import, message));
            }
        }
    }
    violations
}

/// Why `from` may not import `import`. `ours` is its manifest, unless it is a library.
fn objection(
    from: &Manifest<'_>,
    layer: &Layer,
    import: &str,
    ours: Option<&Manifest<'_>>,
) -> Option<String> {
    if LIBRARIES.iter().any(|(name, imports)| *name == from.name() && !lists(imports, import)) {
        return Some("it is published as a library".to_owned());
    }
    let Some(to) = ours else {
        let is_allowed = layer.libraries.is_none_or(|libraries| lists(libraries, import));
        return (!is_allowed).then(|| format!("it is no library of the layer {}", layer.name));
    };
    let to_layer = to.layer().unwrap_or("none");
    if !lists(layer.imports, to_layer) {
        return Some(format!("the layer {} does not import the layer {to_layer}", layer.name));
    }
    if (layer.name == "state" || from.name() == "store") && REPLICATION.contains(&import) {
        return Some("state machines know neither consensus nor the log".to_owned());
    }
    let is_shared = from.folder.starts_with("crates/core/") || layer.name == "host";
    let is_foreign = to.service().is_some() && to.service() != from.service();
    (is_foreign && (is_shared || from.service().is_some()))
        .then(|| "it belongs to another service".to_owned())
}

fn lists(words: &str, word: &str) -> bool {
    words.split(' ').any(|listed| listed == word)
}
