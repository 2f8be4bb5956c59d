//! Escapes: how strings are read while `standard_conforming_strings` is off.

/// Marks each plain string as one with escapes: `'a\n'` becomes `E'a\n'`.
pub(crate) fn with_escapes(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 16);
    let mut rest = text;
    let mut before = ' ';
    while let Some(first) = rest.chars().next() {
        let in_word = before.is_alphanumeric() || matches!(before, '_' | '$' | '&');
        let length = match first {
            '\'' => {
                // `E'…'`, `B'…'` and `U&'…'` have their prefix.
                if !in_word {
                    out.push('E');
                }
                string_length(rest)
            }
            '"' => rest[1..].find('"').map_or(rest.len(), |end| end + 2),
            '-' if rest.starts_with("--") => rest.find('\n').unwrap_or(rest.len()),
            '/' if rest.starts_with("/*") => rest.find("*/").map_or(rest.len(), |end| end + 2),
            '$' if !in_word => dollar_length(rest).unwrap_or(1),
            other => other.len_utf8(),
        };
        let (part, after) = rest.split_at(length);
        out.push_str(part);
        before = part.chars().next_back().unwrap_or(' ');
        rest = after;
    }
    out
}

/// Up to the quote that is neither doubled nor behind a backslash.
pub(crate) fn string_length(text: &str) -> usize {
    let bytes = text.as_bytes();
    let mut at = 1;
    while at < bytes.len() {
        match (bytes[at], bytes.get(at + 1)) {
            (b'\\', Some(_)) | (b'\'', Some(b'\'')) => at += 2,
            (b'\'', _) => return at + 1,
            _ => at += 1,
        }
    }
    bytes.len()
}

/// `$tag$ … $tag$`.
fn dollar_length(text: &str) -> Option<usize> {
    let tag = text[1..].find('$').map(|end| &text[..end + 2])?;
    let is_tag =
        tag[1..tag.len() - 1].chars().all(|letter| letter.is_alphanumeric() || letter == '_');
    let end = text[tag.len()..].find(tag)?;
    is_tag.then_some(2 * tag.len() + end)
}

#[cfg(test)]
mod tests {
    use super::with_escapes;

    #[test]
    fn only_plain_strings_get_the_prefix() {
        for (text, expected) in [
            (r"select 'a\\b', 'it''s'", r"select E'a\\b', E'it''s'"),
            (r"select 'a\'b', 'c'", r"select E'a\'b', E'c'"),
            (r"select e'x', b'1', U&'d'", r"select e'x', b'1', U&'d'"),
            ("select \"a'b\" -- it's\n, 'x'", "select \"a'b\" -- it's\n, E'x'"),
            ("select $q$it's$q$, /* ' */ $1, 'é'", "select $q$it's$q$, /* ' */ $1, E'é'"),
            ("select 'open", "select E'open"),
        ] {
            assert_eq!(with_escapes(text), expected);
        }
    }
}
