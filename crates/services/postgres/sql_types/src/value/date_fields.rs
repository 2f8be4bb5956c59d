//! Fields: the words, numbers and signs that texts of dates, times and intervals consist of.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Digits, with a point at most.
    Number,
    /// Numbers or words with signs between them, such as `2026-03-05` or `europe/berlin`.
    Date,
    /// `12:34:56.7`
    Time,
    /// A number with a sign before it, and all that belongs to it: `+05:30`.
    Signed,
    Word,
}

#[derive(Clone, Debug)]
pub(super) struct Field {
    pub(super) kind: Kind,
    /// In small letters.
    pub(super) text: String,
}

/// PostgreSQL takes no more.
const FIELDS: usize = 25;

/// `is_known` tells whether a word can stand before a digit without being the name of a zone.
/// `None` if there is something that belongs to no date.
pub(super) fn split(text: &str, is_known: impl Fn(&str) -> bool) -> Option<Vec<Field>> {
    let text = text.to_ascii_lowercase();
    let (mut fields, mut rest) = (Vec::new(), text.as_str());
    while let Some(first) = rest.bytes().next() {
        let (kind, length) = match first {
            b'0'..=b'9' => number_or_date(rest),
            b'.' => (Kind::Number, 1 + digits(&rest[1..])),
            b'a'..=b'z' => word(rest, &is_known),
            b'+' | b'-' => {
                let behind = rest[1..].trim_start();
                let blanks = rest.len() - 1 - behind.len();
                let part = |byte: u8| byte.is_ascii_digit() || matches!(byte, b':' | b'.' | b'-');
                let (kind, length) = match behind.bytes().next()? {
                    b'0'..=b'9' => (Kind::Signed, run(behind, part)),
                    b'a'..=b'z' => (Kind::Word, run(behind, |byte| byte.is_ascii_alphabetic())),
                    _ => return None,
                };
                let text = format!("{}{}", char::from(first), &behind[..length]);
                fields.push(Field { kind, text });
                rest = &rest[1 + blanks + length..];
                continue;
            }
            _ if first.is_ascii_whitespace() || first.is_ascii_punctuation() => {
                rest = &rest[1..];
                continue;
            }
            _ => return None,
        };
        let (taken, after) = rest.split_at(length);
        fields.push(Field { kind, text: taken.to_owned() });
        rest = after;
    }
    (fields.len() <= FIELDS).then_some(fields)
}

/// How long the beginning is that has only such bytes.
fn run(text: &str, belongs: impl Fn(u8) -> bool) -> usize {
    text.bytes().take_while(|byte| belongs(*byte)).count()
}

fn digits(text: &str) -> usize {
    run(text, |byte| byte.is_ascii_digit())
}

fn number_or_date(text: &str) -> (Kind, usize) {
    let first = digits(text);
    let Some(sign) = text.as_bytes().get(first).copied() else { return (Kind::Number, first) };
    let behind = &text[(first + 1).min(text.len())..];
    match sign {
        b':' => {
            let part = |byte: u8| byte.is_ascii_digit() || matches!(byte, b':' | b'.');
            (Kind::Time, first + run(&text[first..], part))
        }
        b'-' | b'/' | b'.' => match digits(behind) {
            // `5-mar-2026`
            0 => {
                let part = |byte: u8| byte.is_ascii_alphanumeric() || byte == sign;
                (Kind::Date, first + 1 + run(behind, part))
            }
            second if behind.as_bytes().get(second) == Some(&sign) => {
                let part = |byte: u8| byte.is_ascii_digit() || byte == sign;
                (Kind::Date, first + 1 + run(behind, part))
            }
            second => {
                let kind = if sign == b'.' { Kind::Number } else { Kind::Date };
                (kind, first + 1 + second)
            }
        },
        _ => (Kind::Number, first),
    }
}

fn word(text: &str, is_known: impl Fn(&str) -> bool) -> (Kind, usize) {
    let length = run(text, |byte| byte.is_ascii_alphabetic());
    let goes_on = match text.as_bytes().get(length) {
        Some(b'-' | b'/' | b'.') => true,
        Some(b'+' | b'0'..=b'9') => !is_known(&text[..length]),
        _ => false,
    };
    if !goes_on {
        return (Kind::Word, length);
    }
    let part = |byte: u8| {
        byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'/' | b'_' | b'.' | b':')
    };
    (Kind::Date, run(text, part))
}

/// Words are told apart by their first ten letters.
pub(super) fn short(word: &str) -> &str {
    word.get(..10).unwrap_or(word)
}

/// What is behind the point, as microseconds.
pub(super) fn fraction(text: &str) -> Option<i64> {
    let digits = text.strip_prefix('.')?;
    if digits.is_empty() {
        return Some(0);
    }
    let part: f64 = format!("0.{digits}").parse().ok()?;
    Some((part * 1e6).round_ties_even() as i64)
}
