//! Planted bugs: checks that they stay out of the server. The feature that compiles them in is
//! turned on only by the simulator, for its tests and examples, by the model tests of a few
//! crates, by the lab, and by `unify` for the unoptimised build.

use toml::{Table, Value};

use super::Violation;
use super::source_tree::{SourceFile, SourceTree};

/// The feature of crate `mutants`.
const FEATURE: &str = "planted";

/// Who may name it, and in which section: the crate that has the bugs, and those that plant them.
const NAMED_BY: [(&str, &str); 11] = [
    ("xtask/unify/Cargo.toml", "dependencies"),
    ("crates/core/mutants/Cargo.toml", "features"),
    ("crates/core/replica/Cargo.toml", "dev-dependencies"),
    ("crates/proof/simulator/Cargo.toml", "dev-dependencies"),
    ("crates/services/postgres/rows/Cargo.toml", "dev-dependencies"),
    ("crates/services/postgres/sql/Cargo.toml", "dev-dependencies"),
    ("crates/services/postgres/sql_tasks/Cargo.toml", "dev-dependencies"),
    ("crates/services/postgres/sql_types/Cargo.toml", "dev-dependencies"),
    ("crates/services/postgres/table_tasks/Cargo.toml", "dev-dependencies"),
    ("crates/services/redis/commands/Cargo.toml", "dev-dependencies"),
    ("crates/lab/catalogue/Cargo.toml", "dependencies"),
];

/// Who may name the function that plants.
const PLANTERS: [&str; 11] = [
    "crates/core/mutants/",
    "crates/core/replica/tests/",
    "crates/proof/lock_step/",
    "crates/proof/simulator/",
    "crates/services/postgres/rows/tests/",
    "crates/services/postgres/sql/tests/",
    "crates/services/postgres/sql_tasks/tests/",
    "crates/services/postgres/sql_types/tests/",
    "crates/services/postgres/table_tasks/tests/",
    "crates/services/redis/commands/tests/",
    "crates/lab/catalogue/",
];

/// It may plant a bug in its whole process, for tests of running servers.
const SERVER: &str = "crates/quorate/src/main.rs";

/// Looks for the feature in every manifest, and for the crates that turn it on.
pub(crate) fn check(tree: &SourceTree) -> Vec<Violation> {
    let manifests = tree.files().filter(|(path, _)| path.ends_with("Cargo.toml"));
    let parsed =
        manifests.filter_map(|(path, file)| Some((path, file.text.parse::<Table>().ok()?)));
    let in_manifests = parsed.flat_map(|(path, manifest)| check_manifest(path, &manifest));
    in_manifests.chain(tree.rust_files().filter_map(|(path, file)| plants(path, file))).collect()
}

fn plants(path: &str, file: &SourceFile) -> Option<Violation> {
    if PLANTERS.iter().any(|crate_of| path.starts_with(crate_of)) {
        return None;
    }
    let is_word = |character: char| character.is_alphanumeric() || character == '_';
    let is_planting =
        |word: &str| word == "plant" || (word == "plant_in_process" && path != SERVER);
    let names = |line: &str| line.split(|character| !is_word(character)).any(is_planting);
    let line = file.masked.lines().position(names)?;
    Some(Violation {
        rule: "planted-bugs",
        path: path.to_owned(),
        line: line + 1,
        subject: "plant".to_owned(),
        measure: 0,
        message: "only the simulator, the lab and listed model tests plant bugs".to_owned(),
    })
}

fn check_manifest(path: &str, manifest: &Table) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (section, value) in manifest {
        // Under another name, or by default, it could be asked for unseen.
        let has_one_name = section != "features"
            || value.as_table().is_some_and(|features| !features.values().any(names_feature));
        let allowed = NAMED_BY.contains(&(path, section.as_str())) && has_one_name;
        if !allowed && names_feature(value) {
            violations.push(Violation {
                rule: "planted-bugs",
                path: path.to_owned(),
                line: 0,
                subject: section.clone(),
                measure: 0,
                message: format!("[{section}] would compile planted bugs into what ships"),
            });
        }
    }
    violations
}

fn names_feature(value: &Value) -> bool {
    match value {
        Value::String(text) => text.rsplit('/').next() == Some(FEATURE),
        Value::Array(values) => values.iter().any(names_feature),
        Value::Table(table) => {
            table.iter().any(|(key, value)| key == FEATURE || names_feature(value))
        }
        _ => false,
    }
}
