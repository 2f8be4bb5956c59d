//! Conditions: the names that PL/pgSQL has for codes of errors.

/// The code with this name.
pub(super) fn code_of(name: &str) -> Option<&'static str> {
    let lines = include_str!("conditions.txt").lines();
    let mut found = lines.filter_map(|line| line.split_once(' '));
    found.find_map(|(known, code)| (known == name).then_some(code))
}

/// Five digits and capitals.
pub(super) fn is_code(text: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_digit() || byte.is_ascii_uppercase();
    text.len() == 5 && text.bytes().all(fits)
}
