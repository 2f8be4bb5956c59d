//! The pattern index: `docs/learn/patterns.md` gives each pattern its command, its file and its
//! test.
//!
//! A row is `| Pattern (other name) | Purpose | [code](…) | [test](…) |`. The module doc of the
//! file uses one of the names, and a sample that `deep docs` takes has a comment `# Pattern: …`.
//! Rows of further mechanisms have neither purpose nor sample. Not here: whether links lead
//! anywhere (`documents`).

use super::source_tree::SourceTree;
use super::{Violation, links};
use crate::code_samples::{self, Kind};

const INDEX: &str = "docs/learn/patterns.md";

/// How the header of a table of patterns ends; the page has other tables too.
const LAST_COLUMNS: &str = "| File | Tests |";

/// The patterns that the core is made of, and concepts that the guide must explain. Rows for more
/// are welcome.
pub(crate) const REQUIRED: [&str; 25] = [
    "write-ahead log",
    "segmented log",
    "low-water mark",
    "leader and followers",
    "heartbeat",
    "generation clock",
    "majority quorum",
    "replicated log",
    "high-water mark",
    "leader lease",
    "read index",
    "singular update queue",
    "request waiting list",
    "request batch",
    "request pipeline",
    "single-socket channel",
    "idempotent receiver",
    "versioned value",
    "state watch",
    "consistent core",
    "follower reads",
    "sequential consistency",
    "two generals",
    "fallacies of distributed computing",
    "schema evolution",
];

/// Every row, and every required pattern.
pub(crate) fn check(tree: &SourceTree) -> Vec<Violation> {
    let Some(index) = tree.get(INDEX) else {
        return vec![violation(0, "-", "the pattern index is missing".to_owned())];
    };
    let shown = shown_patterns(&index.text);
    let mut violations = Vec::new();
    let mut seen = Vec::new();
    let mut is_in_table = false;
    for (line, text) in links::prose(&index.text) {
        is_in_table = text.starts_with('|') && (is_in_table || text.ends_with(LAST_COLUMNS));
        if !is_in_table || text.ends_with(LAST_COLUMNS) || text.starts_with("|---") {
            continue;
        }
        let Some(row) = Row::parse(line, text) else {
            violations.push(violation(line, "-", "the row lacks a column".to_owned()));
            continue;
        };
        let complaints = row.complaints(tree, &shown).into_iter();
        violations.extend(complaints.map(|message| violation(line, &row.name, message)));
        seen.push(row.name);
    }
    for required in REQUIRED {
        if !seen.iter().any(|pattern| pattern == required) {
            violations.push(violation(0, required, format!("no row for {required}")));
        }
    }
    violations
}

/// One pattern; its names are in lower case.
struct Row<'a> {
    line: usize,
    name: String,
    other_name: Option<String>,
    needs_sample: bool,
    file: &'a str,
    tests: &'a str,
}

impl<'a> Row<'a> {
    fn parse(line: usize, text: &'a str) -> Option<Row<'a>> {
        let cells: Vec<&str> = text.split('|').map(str::trim).collect();
        let ["", names, purpose @ .., file, tests, ""] = cells.as_slice() else { return None };
        let mut names = names.trim_end_matches(')').split(" (").map(str::to_lowercase);
        let (name, other_name) = (names.next()?, names.next());
        Some(Row { line, name, other_name, needs_sample: !purpose.is_empty(), file, tests })
    }

    fn complaints(&self, tree: &SourceTree, shown: &[String]) -> Vec<String> {
        let Row { line, name, .. } = self;
        let mut complaints = Vec::new();
        match links::of_line(INDEX, *line, self.file).first() {
            None => complaints.push("names no file".to_owned()),
            Some(link) => {
                let doc = tree.get(&link.path).map(|file| module_doc(&file.text));
                let mut names = std::iter::once(name).chain(&self.other_name);
                if !doc.is_some_and(|doc| names.any(|name| doc.contains(name))) {
                    let path = &link.path;
                    complaints.push(format!("the module doc of {path} does not name {name}"));
                }
            }
        }
        if links::of_line(INDEX, *line, self.tests).is_empty() {
            complaints.push("names no test".to_owned());
        }
        if self.needs_sample && !shown.contains(name) {
            complaints.push(format!("no sample has a comment that begins with {name}"));
        }
        complaints
    }
}

/// The names in comments such as `# Lease, state watch: …`, of the samples that are run or checked.
fn shown_patterns(page: &str) -> Vec<String> {
    let samples = code_samples::of_page(INDEX, page).into_iter().flatten();
    let run = samples.filter(|sample| sample.kind != Kind::Shown);
    let text = run.map(|sample| sample.text.to_lowercase()).collect::<String>();
    let comments = text.lines().filter_map(|line| line.strip_prefix("# ")?.split_once(':'));
    comments.flat_map(|(names, _)| names.split(", ")).map(str::to_owned).collect()
}

/// As one line in lower case.
fn module_doc(source: &str) -> String {
    let lines = source.lines().map_while(|line| line.strip_prefix("//!"));
    lines.collect::<String>().to_lowercase()
}

fn violation(line: usize, subject: &str, message: String) -> Violation {
    Violation {
        rule: "pattern-index",
        path: INDEX.to_owned(),
        line,
        subject: subject.to_owned(),
        measure: 0,
        message,
    }
}
