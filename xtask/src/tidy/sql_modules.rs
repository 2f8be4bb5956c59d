//! The inner layers of the SQL crate: a module imports only those that come before it in [`ORDER`].
//!
//! The imports that break this order are listed in [`UPWARD`]. The list may only shrink: an entry
//! that the code no longer needs is a violation too. Unit tests may import any module.

use std::collections::BTreeSet;

use super::Violation;
use super::source_tree::SourceTree;

pub(super) const FOLDER: &str = "crates/services/postgres/sql/src/";

#[rustfmt::skip]
const ORDER: &[&str] = &[
    // These know no table.
    "lazy", "limits", "names", "locks", "activity", "outside", "parser", "command", "step",
    "outcome",
    // What is stored or counted, without a session.
    "catalog", "access", "inverted", "settings", "statistics", "partitions", "sequences",
    // A statement, from its plan to its rows.
    "plan", "context", "functions", "bind", "planner", "execute", "changefeeds", "write",
    "system_tables",
    // These run statements.
    "plpgsql", "ddl", "session", "stored_tables",
];

/// Modules, each with the later ones that it imports.
const UPWARD: &[(&str, &[&str])] = &[
    ("step", &["statistics"]),
    ("outcome", &["catalog"]),
    ("catalog", &["access", "inverted", "settings"]),
    ("plan", &["functions", "bind", "planner", "write"]),
    ("context", &["bind", "execute", "changefeeds", "write", "plpgsql", "ddl", "session"]),
    ("functions", &["bind", "execute", "system_tables", "ddl"]),
    ("bind", &["planner", "execute", "write"]),
    ("planner", &["execute", "plpgsql"]),
    ("execute", &["write", "system_tables", "plpgsql", "ddl"]),
    ("write", &["plpgsql", "ddl"]),
    ("plpgsql", &["ddl", "session"]),
    ("ddl", &["session"]),
];

/// Every import against the order, every module without a place in it, and every unused exception.
pub(crate) fn check(tree: &SourceTree) -> Vec<Violation> {
    let place = |module: &str| ORDER.iter().position(|known| *known == module);
    let (mut violations, mut modules, mut upward) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    for (path, file) in tree.rust_files().filter(|(path, _)| !path.ends_with("/tests.rs")) {
        let Some(module) = module_of(path) else { continue };
        modules.insert(module);
        let Some(own) = place(module) else {
            violations.push(violation(path, 0, format!("{module} has no place in the order")));
            continue;
        };
        let code = file.masked.split("\nmod tests {").next().unwrap_or_default();
        for (line, imported) in imports(code).filter(|(_, name)| place(name) > Some(own)) {
            upward.insert((module, imported));
            if !exceptions().any(|pair| pair == (module, imported)) {
                let message = format!("{module} may not import {imported}, a later module");
                violations.push(violation(path, line, message));
            }
        }
    }
    for (module, later) in exceptions().filter(|pair| !upward.contains(pair)) {
        if modules.contains(module) {
            let message = format!("{module} no longer imports {later}: remove the exception");
            violations.push(violation(&format!("{FOLDER}{module}.rs"), 0, message));
        }
    }
    violations
}

fn exceptions() -> impl Iterator<Item = (&'static str, &'static str)> {
    UPWARD.iter().flat_map(|(module, later)| later.iter().map(move |later| (*module, *later)))
}

fn module_of(path: &str) -> Option<&str> {
    path.strip_prefix(FOLDER)?.split(['/', '.']).next().filter(|module| *module != "lib")
}

/// The name behind each `crate::`, or all names in its braces, with the line.
fn imports(code: &str) -> impl Iterator<Item = (usize, &str)> {
    code.match_indices("crate::").flat_map(|(at, prefix)| {
        let rest = &code[at + prefix.len()..];
        let is_name = |letter: char| letter.is_alphanumeric() || letter == '_';
        let end = match rest.starts_with('{') {
            true => rest.find(';'),
            false => rest.find(|letter| !is_name(letter)),
        };
        let line = code[..at].matches('\n').count() + 1;
        let names = rest[..end.unwrap_or(rest.len())].split(move |letter| !is_name(letter));
        names.map(move |name| (line, name))
    })
}

fn violation(path: &str, line: usize, message: String) -> Violation {
    let (path, subject) = (path.to_owned(), "-".to_owned());
    Violation { rule: "module-order", path, line, subject, measure: 0, message }
}
