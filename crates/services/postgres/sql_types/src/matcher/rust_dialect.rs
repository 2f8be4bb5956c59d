//! Patterns that PostgreSQL rejects and the `regex` crates accept, such as `\p{L}` or `(?P<a>…)`.
//!
//! Releases up to 0.6.0 read all patterns in this way. Stored checks and indexes may hold them, so
//! their meaning must not change.

use super::translation::Translation;
use super::{Length, Options};

pub(super) fn translate(pattern: &str, options: Options) -> Translation {
    let uses = Uses::of(pattern);
    let pattern = pattern.replace("\\m", "\\b").replace("\\M", "\\b").replace("\\Z", "\\z");
    let expanded = if options.expanded { "(?x)" } else { "" };
    let any_case = if options.ignore_case { "(?i)" } else { "" };
    Translation {
        pattern: options.inline_flags() + any_case + expanded + &pattern,
        length: (uses.alternatives && !uses.lazy).then_some(Length::Longest),
        backtracks: uses.memory,
        ..Translation::default()
    }
}

/// What a pattern uses.
#[derive(Default)]
struct Uses {
    alternatives: bool,
    /// `*?` and its like: then PostgreSQL prefers short matches.
    lazy: bool,
    /// `\1`, `(?=…)`, `(?!…)`, `(?<=…)`, `(?<!…)`.
    memory: bool,
}

impl Uses {
    fn of(pattern: &str) -> Self {
        let (mut uses, mut in_class) = (Self::default(), false);
        let mut rest = pattern.as_bytes();
        while let [first, after @ ..] = rest {
            rest = after;
            match (first, after) {
                (b'\\', [escaped, after @ ..]) => {
                    uses.memory |= !in_class && matches!(escaped, b'1'..=b'9');
                    rest = after;
                }
                (b'[', _) if !in_class => {
                    in_class = true;
                    // A bracket that comes first is a member.
                    let after = after.strip_prefix(b"^").unwrap_or(after);
                    rest = after.strip_prefix(b"]").unwrap_or(after);
                }
                // `[:alpha:]`
                (b'[', [kind @ (b':' | b'.' | b'='), after @ ..]) => {
                    let end = after.windows(2).position(|pair| pair == [*kind, b']']);
                    rest = end.map_or(after, |end| &after[end + 2..]);
                }
                (b']', _) => in_class = false,
                _ if in_class => {}
                (b'|', _) => uses.alternatives = true,
                (b'*' | b'+' | b'?' | b'}', [b'?', ..]) => uses.lazy = true,
                (b'(', [b'?', b'=' | b'!', ..] | [b'?', b'<', b'=' | b'!', ..]) => {
                    uses.memory = true;
                }
                _ => {}
            }
        }
        uses
    }
}
