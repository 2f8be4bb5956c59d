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
    let in_code = [&PRIVATE_WORDS[..], &PRIVATE_IN_CODE].concat();
    let starts = WordStarts::of(&in_code);
    let in_lines = |path: &str, text: &str, words: &[(&str, &str)]| -> Vec<Violation> {
        let lines = text.lines().zip(1..).filter(|(line, _)| starts.occur_in(line));
        lines.flat_map(|(line, number)| private_words(path, number, line, words)).collect()
    };
    let mut violations = Vec::new();
    for (path, file) in tree.files() {
        violations.extend(private_words(path, 0, path, &in_code));
        if path.ends_with(".md") {
            violations.extend(in_lines(path, &file.text, &PRIVATE_WORDS));
        } else if path.ends_with(".rs") && !in_lines(path, &file.text, &in_code).is_empty() {
            violations.extend(in_lines(path, &mask_literals(&file.text), &in_code));
        }
    }
    violations
}

/// The first four letters of each word. They select the few lines that are worth splitting into
/// names, which would take seconds for the whole tree.
struct WordStarts(Vec<bool>);

impl WordStarts {
    fn of(words: &[(&str, &str)]) -> WordStarts {
        let mut table = vec![false; 1 << 20];
        for form in words.iter().flat_map(|(forms, _)| forms.split(' ')) {
            let letters = form.bytes().filter(u8::is_ascii_alphabetic);
            table[letters.take(4).fold(0, last_four_letters)] = true;
        }
        WordStarts(table)
    }

    fn occur_in(&self, line: &str) -> bool {
        let (table, mut letters) = (self.0.as_slice(), 0);
        for &byte in line.as_bytes() {
            if byte.is_ascii_alphabetic() {
                letters = last_four_letters(letters, byte);
                if table[letters] {
                    return true;
                }
            }
        }
        false
    }
}

/// Five bits for each letter, whatever its case.
fn last_four_letters(before: usize, letter: u8) -> usize {
    (before << 5 | usize::from(letter & 31)) & ((1 << 20) - 1)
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
