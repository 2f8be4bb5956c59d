//! Escapes: how strings are read while `standard_conforming_strings` is off, and letters that are
//! written byte by byte.

use std::borrow::Cow;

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

/// Puts letters in the place of their bytes: `E'\xc3\xa4'` becomes `E'ä'`. `sqlparser` reads
/// escapes of ASCII only.
pub(super) fn with_letters(text: &str) -> Cow<'_, str> {
    if !text.contains('\\') {
        return Cow::Borrowed(text);
    }
    let bytes = text.as_bytes();
    let is_word = |at: usize| bytes[at].is_ascii_alphanumeric() || matches!(bytes[at], b'_' | b'$');
    let (mut out, mut copied, mut at) = (String::new(), 0, 0);
    while at < bytes.len() {
        let length = match bytes[at] {
            b'\''
                if at > 0
                    && bytes[at - 1].eq_ignore_ascii_case(&b'e')
                    && (at == 1 || !is_word(at - 2)) =>
            {
                let length = string_length(&text[at..]);
                if let Cow::Owned(changed) = letters_within(&text[at..at + length]) {
                    out.push_str(&text[copied..at]);
                    out.push_str(&changed);
                    copied = at + length;
                }
                length
            }
            quote @ (b'\'' | b'"') => {
                let end = bytes[at + 1..].iter().position(|&byte| byte == quote);
                end.map_or(bytes.len() - at, |end| end + 2)
            }
            b'-' if text[at..].starts_with("--") => {
                text[at..].find('\n').unwrap_or(bytes.len() - at)
            }
            b'/' if text[at..].starts_with("/*") => {
                text[at..].find("*/").map_or(bytes.len() - at, |end| end + 2)
            }
            b'$' if at == 0 || !is_word(at - 1) => dollar_length(&text[at..]).unwrap_or(1),
            _ => 1,
        };
        at += length;
        while !text.is_char_boundary(at.min(bytes.len())) {
            at += 1;
        }
    }
    if copied == 0 {
        return Cow::Borrowed(text);
    }
    out.push_str(&text[copied..]);
    Cow::Owned(out)
}

/// Of one string. Bytes that are no letters stay escapes, which are refused.
fn letters_within(string: &str) -> Cow<'_, str> {
    let (mut out, mut copied, mut at) = (String::new(), 0, 0);
    while let Some(found) = string[at..].find('\\') {
        let start = at + found;
        let (mut letters, mut end) = (Vec::new(), start);
        while let Some((byte @ 0x80.., length)) = escaped_byte(&string[end..]) {
            letters.push(byte);
            end += length;
        }
        match String::from_utf8(letters) {
            Ok(letters) if !letters.is_empty() => {
                out.push_str(&string[copied..start]);
                out.push_str(&letters);
                (copied, at) = (end, end);
            }
            _ => {
                // The backslash and what it stands before.
                let next = string[start + 1..].chars().next().map_or(0, char::len_utf8);
                at = start + 1 + next;
            }
        }
    }
    if copied == 0 {
        return Cow::Borrowed(string);
    }
    out.push_str(&string[copied..]);
    Cow::Owned(out)
}

/// `\xc3` or `\303`, and how long it is.
fn escaped_byte(text: &str) -> Option<(u8, usize)> {
    let escape = text.strip_prefix('\\')?;
    let (digits, radix, most) = match escape.strip_prefix('x') {
        Some(digits) => (digits, 16, 2),
        None => (escape, 8, 3),
    };
    let count = digits.chars().take(most).take_while(|digit| digit.is_digit(radix)).count();
    let byte = u8::try_from(u32::from_str_radix(&digits[..count], radix).ok()? & 0xff).ok()?;
    Some((byte, text.len() - digits.len() + count))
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
    use super::{with_escapes, with_letters};

    #[test]
    fn letters_may_be_written_byte_by_byte() {
        for (text, expected) in [
            (r"select e'\xc3\xa4', E'a\303\244\n'", r"select e'ä', E'aä\n'"),
            (
                r"select '\xc3\xa4', e'\x41', e'\\xc3\xa4', 'ü'",
                r"select '\xc3\xa4', e'\x41', e'\\xc3\xa4', 'ü'",
            ),
            (
                r"select e'\xc3', type'\xc3\xa4', $$e'\xc3\xa4'$$",
                r"select e'\xc3', type'\xc3\xa4', $$e'\xc3\xa4'$$",
            ),
        ] {
            assert_eq!(with_letters(text), expected);
        }
    }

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
