//! What PostgreSQL takes for white space. Rust's two definitions differ from both of these.

/// C's `isspace`, for the text of arrays, records and ranges.
pub(crate) fn is_space(letter: char) -> bool {
    matches!(letter, ' ' | '\t'..='\r')
}

/// glibc's `iswspace` in UTF-8 locales, for patterns and text search: no-break spaces do not count.
pub(crate) fn is_locale_space(letter: char) -> bool {
    letter.is_whitespace() && !matches!(letter, '\u{85}' | '\u{a0}' | '\u{2007}' | '\u{202f}')
}
