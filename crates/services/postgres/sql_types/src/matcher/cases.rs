//! Cases: the letters that match one of a pattern if case is ignored.
//!
//! As in PostgreSQL, these are its small and its capital form. Unicode's case folding, which the
//! `regex` crates use, adds more: `s` would match `ſ`, and `[a-z]` the Kelvin sign.

use std::ops::RangeInclusive;
use std::sync::LazyLock;

/// No later character has a case.
const LAST_WITH_CASE: char = '\u{1ffff}';

/// The small and the capital form, each as one character.
pub(super) fn of_letter(letter: char) -> [char; 2] {
    let capital = match u32::from(letter) {
        // Greek letters with a small iota below them, whose full capital form is two letters.
        code @ (0x1f80..=0x1f87 | 0x1f90..=0x1f97 | 0x1fa0..=0x1fa7) => char::from_u32(code + 8),
        code @ (0x1fb3 | 0x1fc3 | 0x1ff3) => char::from_u32(code + 9),
        _ => letter.to_uppercase().next().filter(|_| letter.to_uppercase().len() == 1),
    };
    [letter.to_lowercase().next(), capital].map(|form| form.unwrap_or(letter))
}

/// The forms of a range's letters that lie outside it.
pub(super) fn of_range(range: RangeInclusive<char>) -> Vec<char> {
    static WITH_CASE: LazyLock<Vec<char>> = LazyLock::new(|| {
        ('A'..=LAST_WITH_CASE).filter(|letter| of_letter(*letter) != [*letter; 2]).collect()
    });
    let forms: Vec<_> = match range.end().is_ascii() {
        true => range.clone().flat_map(of_letter).collect(),
        false => {
            let within = WITH_CASE.iter().copied().filter(|letter| range.contains(letter));
            within.flat_map(of_letter).collect()
        }
    };
    forms.into_iter().filter(|form| !range.contains(form)).collect()
}
