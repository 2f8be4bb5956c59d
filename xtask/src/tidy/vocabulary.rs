//! Vocabulary: code and documents use the field's standard terms, not words of our own.
//!
//! The rule reads the paths of all files, Rust code with its comments, and Markdown. It skips
//! string literals, which hold stored names and users' data.

use super::Violation;
use super::masked_source::mask_literals;
use super::source_tree::SourceTree;

/// The forms of each word, and the terms to use instead.
const PRIVATE_WORDS: [(&str, &str); 14] = [
    ("anew", "restart or again"),
    ("burn burns burned burnt burning", "charge"),
    ("deed deeds", "action"),
    ("distant", "remote"),
    ("errand errands", "autonomous transaction or action"),
    ("news", "events, updates or notifications"),
    ("overtaken", "write conflict or superseded"),
    ("patience patiently", "timeout, wait policy or retry"),
    ("reliance", "read set or commit dependency"),
    ("relief", "load-based rebalancing"),
    ("rival rivals", "conflicting row or competitor"),
    ("stage_care", "staged-write cleanup"),
    ("row_view snapshot_view", "snapshot"),
    ("upkeep", "maintenance"),
];

/// These are ordinary English in the manual, but no names for things in the code.
const PRIVATE_IN_CODE: [(&str, &str); 1] = [("obstacle obstacles", "blocker or wait reason")];

/// Names that a release has published: metrics, options and items of the public libraries.
const RELEASED_NAMES: [&str; 9] = [
    "FlowOvertaken",
    "RelianceUnheld",
    "RivalMigrations",
    "begin_anew",
    "begin_anew_with",
    "led_anew",
    "quorate_distant_read_bytes_total",
    "quorate_distant_reads_blocking_total",
    "quorate_distant_reads_total",
];

pub(crate) fn check(tree: &SourceTree) -> Vec<Violation> {
    let mut violations = Vec::new();
    let in_code = [&PRIVATE_WORDS[..], &PRIVATE_IN_CODE].concat();
    for (path, file) in tree.files() {
        violations.extend(private_words(path, 0, path, &in_code));
        let (text, words) = match path.rsplit('.').next() {
            Some("rs") => (mask_literals(&file.text), &in_code[..]),
            Some("md") => (file.text.clone(), &PRIVATE_WORDS[..]),
            _ => continue,
        };
        // Most files have none of the words, and splitting all names would take seconds.
        let lower = text.to_lowercase().replace('_', "");
        let occurs = |form: &str| lower.contains(&form.replace('_', ""));
        let words: Vec<_> =
            words.iter().copied().filter(|(forms, _)| forms.split(' ').any(occurs)).collect();
        for (at, line) in text.lines().enumerate().filter(|_| !words.is_empty()) {
            violations.extend(private_words(path, at + 1, line, &words));
        }
    }
    violations
}

fn private_words(path: &str, line: usize, text: &str, words: &[(&str, &str)]) -> Vec<Violation> {
    let names = text.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    let names = names.filter(|name| !name.is_empty() && !RELEASED_NAMES.contains(name));
    let mut violations = Vec::new();
    for name in names {
        let parts = snake_case(name);
        let has = |form: &str| parts.contains(&format!("_{form}_"));
        for (_, instead) in words.iter().filter(|(forms, _)| forms.split(' ').any(has)) {
            violations.push(Violation {
                rule: "private-word",
                path: path.to_owned(),
                line,
                subject: name.to_owned(),
                measure: 0,
                message: format!("{name} is not the field's term: say {instead}"),
            });
        }
    }
    violations
}

/// The words of a name in lower case, each between underscores: `_group_id_` for `GroupId`.
fn snake_case(name: &str) -> String {
    let (mut parts, mut follows_lower_case) = (String::from("_"), false);
    for letter in name.chars() {
        if letter.is_uppercase() && follows_lower_case {
            parts.push('_');
        }
        follows_lower_case = letter.is_lowercase();
        parts.extend(letter.to_lowercase());
    }
    parts + "_"
}
