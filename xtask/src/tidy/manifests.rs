//! The crates of the tree, as their manifests describe them.

use std::collections::BTreeSet;

use toml::{Table, Value};

use super::Violation;
use super::source_tree::SourceTree;

/// A crate below `crates/`, or one of the development tasks.
pub(super) struct Manifest<'a> {
    pub(super) path: &'a str,
    /// Ends with `/`.
    pub(super) folder: &'a str,
    pub(super) table: Table,
}

/// All that are valid TOML. Cargo rejects the others before `tidy` runs.
pub(super) fn all(tree: &SourceTree) -> Vec<Manifest<'_>> {
    let is_ours = |folder: &str| {
        folder.starts_with("crates/") || ["xtask/", "xtask/stubs/"].contains(&folder)
    };
    let manifests = tree.files().filter_map(|(path, file)| {
        let folder = path.strip_suffix("Cargo.toml").filter(|folder| is_ours(folder))?;
        Some(Manifest { path, folder, table: file.text.parse().ok()? })
    });
    manifests.collect()
}

impl Manifest<'_> {
    /// The value at a path of keys such as `lints.workspace`.
    pub(super) fn get(&self, keys: &str) -> Option<&Value> {
        let mut keys = keys.split('.');
        let first = self.table.get(keys.next()?)?;
        keys.try_fold(first, |value, key| value.get(key))
    }

    /// The name by which other crates import it.
    pub(super) fn name(&self) -> &str {
        let name = self.get("lib.name").or_else(|| self.get("package.name"));
        name.and_then(Value::as_str).unwrap_or(self.folder)
    }

    pub(super) fn layer(&self) -> Option<&str> {
        self.get("package.metadata.quorate.layer")?.as_str()
    }

    /// The service in whose folder it lies.
    pub(super) fn service(&self) -> Option<&str> {
        self.folder.strip_prefix("crates/services/")?.split('/').next()
    }

    /// The names in these tables, including those under `target.….`.
    pub(super) fn dependencies(&self, tables: &[&str]) -> BTreeSet<&str> {
        let targets = self.get("target").and_then(Value::as_table).into_iter().flatten();
        let scopes =
            std::iter::once(&self.table).chain(targets.filter_map(|(_, it)| it.as_table()));
        let tables = scopes.flat_map(|scope| tables.iter().filter_map(|name| scope.get(*name)));
        let entries = tables.filter_map(Value::as_table).flatten();
        // A renamed dependency counts under its real name.
        let real =
            entries.map(|(name, it)| it.get("package").and_then(Value::as_str).unwrap_or(name));
        real.map(|name| name.strip_prefix("quorate-").unwrap_or(name)).collect()
    }

    pub(super) fn violation(
        &self,
        rule: &'static str,
        subject: &str,
        message: String,
    ) -> Violation {
        let (path, subject) = (self.path.to_owned(), subject.to_owned());
        Violation { rule, path, line: 0, subject, measure: 0, message }
    }
}
