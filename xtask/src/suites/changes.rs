//! `cargo xtask ci --changed`: the tests and steps that the changes since `main` can affect.
//!
//! A changed file belongs to the crate around it. That crate is affected, and so are all that
//! depend on it. Not here: the whole gate, which still guards `main` (`gate`).

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::Context;
use super::gate::Tier;
use super::shell::output;
use super::tally::Tally;

/// These decide how every crate is built.
const OF_ALL_CRATES: [&str; 2] = ["Cargo.toml", "Cargo.lock"];

/// The steps that run only for some changes: those that affect the crate in the first folder, or
/// that lie at the second path.
const NEEDED_BY: [(&str, &str, &str); 11] = [
    ("lab", "crates/lab/lab/", "crates/tools/cli/src/commands/testing/lab.rs"),
    ("failover", "crates/services/etcd/face/", "crates/proof/harness/"),
    ("etcdctl", "crates/services/etcd/face/", "xtask/clients/differential/"),
    ("kafka", "crates/services/kafka/face/", "xtask/clients/kafka/"),
    ("psql", "crates/services/postgres/face/", "xtask/clients/postgres/"),
    ("redis", "crates/services/redis/face/", "xtask/clients/redis/"),
    ("temporal", "crates/services/temporal/face/", "xtask/clients/temporal/"),
    ("documents", "crates/host/web/", "xtask/clients/documents/"),
    ("s3", "crates/services/s3/face/", "xtask/clients/files/"),
    ("batch", "crates/quorate/", "examples/"),
    ("readme", "crates/quorate/", "README.md"),
];

/// A crate of the workspace.
struct Member {
    /// Relative, and ends with `/`.
    folder: String,
    /// Folders of the members that it or its tests depend on.
    dependencies: Vec<String>,
}

/// The files that differ from `main`, and the crates that they affect.
pub(super) struct Changes {
    files: Vec<String>,
    /// By their folders.
    crates: BTreeSet<String>,
}

impl Changes {
    pub(super) fn since_main(context: &Context) -> Result<Changes, String> {
        Ok(Changes::of(changed_files(&context.root)?, &members(context)?))
    }

    fn of(files: Vec<String>, members: &[Member]) -> Changes {
        let is_all = files.iter().any(|file| OF_ALL_CRATES.contains(&file.as_str()));
        let has_changed =
            |member: &&Member| is_all || files.iter().any(|file| file.starts_with(&member.folder));
        let mut crates: BTreeSet<String> =
            members.iter().filter(has_changed).map(|member| member.folder.clone()).collect();
        while let Some(dependent) = members.iter().find(|member| {
            !crates.contains(&member.folder)
                && member.dependencies.iter().any(|folder| crates.contains(folder))
        }) {
            crates.insert(dependent.folder.clone());
        }
        Changes { files, crates }
    }

    /// Whether this step of the gate has to run.
    pub(super) fn need(&self, step: &str) -> bool {
        let has_changed = |path: &str| self.files.iter().any(|file| file.starts_with(path));
        NEEDED_BY.iter().find(|(name, ..)| *name == step).is_none_or(|(_, folder, path)| {
            self.crates.contains(*folder) || has_changed(path) || has_changed("xtask/src/suites")
        })
    }

    /// Runs all tiers of the affected crates.
    pub(super) fn test(&self, context: &Context, tally: &mut Tally) {
        let is_affected = |folder: &Path| self.crates.contains(&relative(folder, &context.root));
        for tier in Tier::ALL {
            tally.step(tier.name(), |tally| tier.run(context, tally, &is_affected));
        }
    }
}

/// The files that differ from `main`: by commits, by uncommitted changes, or as new files.
pub(super) fn changed_files(root: &Path) -> Result<Vec<String>, String> {
    let git = |words: &[&str]| output(Command::new("git").args(words).current_dir(root));
    let changed = git(&["diff", "-z", "--name-only", "--no-renames", "--merge-base", "main"])?;
    let new = git(&["ls-files", "-z", "--others", "--exclude-standard"])?;
    let files = changed.split_terminator('\0').chain(new.split_terminator('\0'));
    Ok(files.map(str::to_owned).collect())
}

fn members(context: &Context) -> Result<Vec<Member>, String> {
    let text = output(&mut context.cargo(&["metadata", "--no-deps", "--format-version", "1"]))?;
    let metadata: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    let member = |package: &Value| {
        let dependencies = package["dependencies"].as_array().into_iter().flatten();
        let paths = dependencies.filter_map(|dependency| dependency["path"].as_str());
        Member {
            folder: folder_of(package, &context.root),
            dependencies: paths.map(|path| relative(Path::new(path), &context.root)).collect(),
        }
    };
    Ok(metadata["packages"].as_array().into_iter().flatten().map(member).collect())
}

/// Of a package, as Cargo describes it.
fn folder_of(described: &Value, root: &Path) -> String {
    let manifest = Path::new(described["manifest_path"].as_str().unwrap_or_default());
    relative(manifest.parent().unwrap_or(manifest), root)
}

fn relative(folder: &Path, root: &Path) -> String {
    format!("{}/", folder.strip_prefix(root).unwrap_or(folder).display())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suites::{GATE, Outside};

    fn needed(file: &str) -> Vec<&'static str> {
        let context = Context::new(&crate::workspace_root(), "debug", Outside::default());
        let members = members(&context).expect("the workspace has members");
        let changes = Changes::of(vec![file.to_owned()], &members);
        NEEDED_BY.iter().map(|(step, ..)| *step).filter(|step| changes.need(step)).collect()
    }

    #[test]
    fn a_change_needs_the_clients_of_what_depends_on_it() {
        let all: Vec<_> = NEEDED_BY.iter().map(|(step, ..)| *step).collect();
        assert!(GATE.knows(&all));
        // A stale path would skip its step silently.
        for path in NEEDED_BY.iter().flat_map(|(_, folder, path)| [folder, path]) {
            assert!(crate::workspace_root().join(path).exists(), "{path}");
        }
        assert_eq!(needed("crates/core/consensus/src/lib.rs"), all);
        assert!(!needed("crates/core/wal/src/lib.rs").contains(&"lab"));
        assert_eq!(needed("Cargo.lock"), all);
        assert_eq!(needed("crates/services/kafka/face/src/lib.rs"), ["kafka", "batch", "readme"]);
        assert_eq!(needed("xtask/clients/redis/checks.py"), ["redis"]);
        assert!(needed("docs/use/postgresql.md").is_empty());
    }
}
