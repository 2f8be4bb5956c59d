//! Documents: checks that the files and functions that documents name exist.
//!
//! In every Markdown file, a relative link with its anchor and a back-quoted `crates/…` path must
//! exist. After `path::name`, or a link to a Rust file with the title `name`, that file must
//! contain `fn name`. So no guarantee outlives its test. In the manual, every fenced block says how
//! it is run. Code, error messages and alert rules may name only pages that exist.

use super::Violation;
use super::links::{self, Link};
use super::source_tree::SourceTree;
use crate::code_samples::{self, Unmarked};

/// Directories whose back-quoted paths are checked.
const CHECKED_PREFIXES: [&str; 4] = ["crates/", "docs/", "xtask/", ".ci/"];

/// All references of all Markdown files.
pub(crate) fn check(tree: &SourceTree) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (path, file) in tree.files() {
        if !path.ends_with(".md") {
            violations.extend(missing_pages(tree, path, &file.text));
            continue;
        }
        if code_samples::is_page(path) {
            let blocks = code_samples::of_page(path, &file.text).into_iter();
            violations.extend(blocks.filter_map(Result::err).map(|Unmarked { line, message }| {
                Violation { rule: "code-sample", ..violation(path, line, "-", message) }
            }));
        }
        for (line, text) in links::prose(&file.text) {
            for reference in back_quoted(text) {
                if let Some(message) = missing_reference(tree, reference) {
                    violations.push(violation(path, line, reference, message));
                }
            }
        }
        for link in links::of_page(path, &file.text) {
            if let Some(message) = broken_link(tree, &link) {
                violations.push(violation(path, link.line, link.target, message));
            }
        }
    }
    violations
}

/// The pages such as `docs/use/kafka.md` that a file of the product names, and that do not exist.
fn missing_pages(tree: &SourceTree, path: &str, text: &str) -> Vec<Violation> {
    if path.starts_with("xtask/src/") || path.ends_with(".proto") {
        return Vec::new();
    }
    let is_outside = |sign: char| !(sign.is_ascii_alphanumeric() || "/-_.".contains(sign));
    let mut violations = Vec::new();
    for (line, text) in (1..).zip(text.lines()).filter(|(_, text)| text.contains("docs/")) {
        let words = text.split(is_outside).map(|word| word.trim_end_matches('.'));
        let pages = words.filter(|word| code_samples::is_page(word) && word.starts_with("docs/"));
        for page in pages.filter(|page| !tree.exists(page)) {
            violations.push(violation(path, line, page, format!("{page} does not exist")));
        }
    }
    violations
}

/// Why a link is wrong, if it is.
fn broken_link(tree: &SourceTree, link: &Link<'_>) -> Option<String> {
    let Link { path, target, .. } = link;
    if !tree.exists(path) {
        return Some(format!("the link to {target} leads nowhere"));
    }
    let text = &tree.get(path)?.text;
    match (link.anchor, link.title) {
        (Some(anchor), _) if path.ends_with(".md") && !links::has_anchor(text, anchor) => {
            Some(format!("{path} has no heading for #{anchor}"))
        }
        (_, Some(name)) if path.ends_with(".rs") => missing_function(tree, path, name),
        _ => None,
    }
}

/// Why a back-quoted token that looks like one of our paths is wrong, if it is.
fn missing_reference(tree: &SourceTree, token: &str) -> Option<String> {
    let is_path = CHECKED_PREFIXES.iter().any(|prefix| token.starts_with(prefix));
    if !is_path || token.contains(['*', '<', '{', ' ', '…']) {
        return None;
    }
    let (path, name) = match token.split_once("::") {
        Some((path, name)) => (path, Some(name)),
        None => (token, None),
    };
    if !tree.exists(path) {
        return Some(format!("{path} does not exist"));
    }
    missing_function(tree, path, name?)
}

fn missing_function(tree: &SourceTree, path: &str, name: &str) -> Option<String> {
    let found = tree.get(path).is_some_and(|file| file.text.contains(&format!("fn {name}(")));
    (!found).then(|| format!("{path} has no fn {name}"))
}

/// Text between back-quotes on one line.
fn back_quoted(line: &str) -> impl Iterator<Item = &str> {
    line.split('`').skip(1).step_by(2)
}

fn violation(path: &str, line: usize, subject: &str, message: String) -> Violation {
    Violation {
        rule: "document-reference",
        path: path.to_owned(),
        line,
        subject: subject.to_owned(),
        measure: 0,
        message,
    }
}
