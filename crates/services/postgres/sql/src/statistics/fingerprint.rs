//! Fingerprint: a statement's text without what it says about data, and without comments.
//!
//! It works on the text, so the statement need not be valid. Not here: the literals that become
//! parameters of a plan (`parser::shape`).

use crate::limits;
use crate::parser::string_length;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Piece {
    Literal,
    /// `$1`
    Parameter,
    Comment,
    Space,
    /// A keyword or a name without quotes.
    Word,
    Other,
}

/// The same for statements that differ only in values, comments, spaces and the case of words.
pub(crate) fn query_id(text: &str) -> i64 {
    // FNV-1a. Nodes add up their counts by this number, so it must not change between releases.
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    let mut add = |byte: u8| hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    for (piece, text) in pieces(text) {
        match piece {
            Piece::Literal | Piece::Parameter => add(0),
            Piece::Word => text.bytes().chain(*b" ").for_each(|it| add(it.to_ascii_lowercase())),
            Piece::Other if text != ";" => text.bytes().for_each(&mut add),
            Piece::Other | Piece::Comment | Piece::Space => {}
        }
    }
    hash.cast_signed()
}

/// The beginning of the text as logs show it, with a `?` for each literal.
pub(crate) fn without_literals(text: &str) -> String {
    rewritten(text, limits::SHOWN_TEXT_BYTES, || "?".to_owned())
}

/// The beginning of the text as `pg_stat_statements` shows it: literals are further parameters.
pub(super) fn normalized(text: &str, bytes: usize) -> String {
    let parameters = pieces(text).filter(|(piece, _)| *piece == Piece::Parameter);
    let numbers = parameters.filter_map(|(_, it)| it.rsplit_once('$')?.1.parse::<u16>().ok());
    let mut last = usize::from(numbers.max().unwrap_or(0));
    let text = rewritten(text, bytes, || {
        last += 1;
        format!("${last}")
    });
    text.trim().trim_end_matches(';').to_owned()
}

fn rewritten(text: &str, bytes: usize, mut for_literal: impl FnMut() -> String) -> String {
    let mut shown = String::new();
    for (piece, text) in pieces(text) {
        let room = bytes.saturating_sub(shown.len());
        match piece {
            _ if room == 0 => break,
            Piece::Literal => shown.push_str(&for_literal()),
            Piece::Parameter => shown.extend(text.trim_start_matches('-').chars().take(room)),
            Piece::Comment => {}
            _ => shown.push_str(&text[..text.ceil_char_boundary(room)]),
        }
    }
    shown
}

/// A sign belongs to the value behind it, unless it may be a subtraction.
fn pieces(mut rest: &str) -> impl Iterator<Item = (Piece, &str)> {
    let mut takes_sign = false;
    std::iter::from_fn(move || {
        let signed = rest.strip_prefix('-').filter(|_| takes_sign).and_then(first_piece);
        let (piece, length) = match signed {
            Some((piece @ (Piece::Literal | Piece::Parameter), length)) => (piece, length + 1),
            _ => first_piece(rest)?,
        };
        let text;
        (text, rest) = rest.split_at(length);
        if !matches!(piece, Piece::Space | Piece::Comment) {
            takes_sign = piece == Piece::Other && "([,=<>+-*/".contains(text);
        }
        Some((piece, text))
    })
}

/// With its length, which is never 0.
fn first_piece(text: &str) -> Option<(Piece, usize)> {
    let bytes = text.as_bytes();
    let until = |end: &str, from: usize| {
        text[from..].find(end).map_or(text.len(), |place| from + place + end.len())
    };
    let run = |from: usize, belongs: fn(u8) -> bool| {
        from + bytes[from..].iter().take_while(|byte| belongs(**byte)).count()
    };
    Some(match bytes {
        [] => return None,
        [b'\'', ..] => {
            let mut end = until("'", 1);
            while bytes.get(end) == Some(&b'\'') {
                end = until("'", end + 1);
            }
            (Piece::Literal, end)
        }
        // In `E'it\'s'` a quote may stand behind a backslash.
        [b'e' | b'E', b'\'', ..] => (Piece::Literal, 1 + string_length(&text[1..])),
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
            (Piece::Literal, run(1, |byte| byte.is_ascii_alphanumeric() || b"._".contains(&byte)))
        }
        [b'"', ..] => (Piece::Other, until("\"", 1)),
        [b'-', b'-', ..] => (Piece::Comment, text.find('\n').unwrap_or(text.len())),
        [b'/', b'*', ..] => (Piece::Comment, comment_length(bytes)),
        [b'$', b'0'..=b'9', ..] => (Piece::Parameter, run(1, |byte| byte.is_ascii_digit())),
        [b'$', ..] => match run(1, is_letter) {
            tag if bytes.get(tag) == Some(&b'$') => (Piece::Literal, until(&text[..=tag], tag + 1)),
            _ => (Piece::Other, 1),
        },
        [first, ..] if is_letter(*first) => {
            (Piece::Word, run(1, |byte| is_letter(byte) || byte == b'$'))
        }
        [first, ..] if first.is_ascii_whitespace() => {
            (Piece::Space, run(1, |byte| byte.is_ascii_whitespace()))
        }
        _ => (Piece::Other, 1),
    })
}

fn is_letter(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

/// Comments nest.
fn comment_length(bytes: &[u8]) -> usize {
    let (mut at, mut depth) = (2, 1_usize);
    while depth > 0 {
        (at, depth) = match &bytes[at..] {
            [] => break,
            [b'/', b'*', ..] => (at + 2, depth + 1),
            [b'*', b'/', ..] => (at + 2, depth - 1),
            _ => (at + 1, depth),
        };
    }
    at
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_show_no_values_and_no_comments() {
        let shown = without_literals;
        let query = "select a1, $1 from t2 where b = 'se''cret' and c in (12, -3.5, .5) - 1";
        assert_eq!(shown(query), "select a1, $1 from t2 where b = ? and c in (?, ?, ?) - ?");
        assert_eq!(shown("select $$secret$$, $x$se$$cret$x$ -- secret"), "select ?, ? ");
        assert_eq!(shown("/* a /* b */ secret */select 'open"), "select ?");
        assert_eq!(shown(r"select E'it\'s secret', e'\\', 'a\', 1"), "select ?, ?, ?, ?");
        assert_eq!(shown(r#"select "it's", 'secret'"#), r#"select "it's", ?"#);
        assert_eq!(shown(&"é ".repeat(2000)).chars().count(), 683);
    }

    #[test]
    fn literals_are_numbered_behind_the_parameters() {
        let text = " update t set a = a + -5, b = 'x' where c = $2 and d ? 'k';";
        assert_eq!(normalized(text, 99), "update t set a = a + $3, b = $4 where c = $2 and d ? $5");
    }

    #[test]
    fn only_the_form_of_a_statement_decides_its_id() {
        let id = query_id("select a from t where b = 1");
        for same in ["SELECT a\nFROM t /* c */ WHERE b=-20;", "select a from t where b = $1"] {
            assert_eq!(query_id(same), id, "{same}");
        }
        for other in [r#"select "A" from t where b = 1"#, "select af rom t where b = 1"] {
            assert_ne!(query_id(other), id, "{other}");
        }
        let long = |table: &str| query_id(&format!("select {}1 from {table}", "a, ".repeat(5000)));
        assert_ne!(long("t"), long("u"));
    }

    #[test]
    fn any_text_is_cut_between_characters() {
        let parts = ["'", "e", "\\", "é", "$", "1", "\"", "/*", "*/", "-", "(", "."];
        for number in 0..parts.len().pow(4) {
            let part = |place| parts[number / parts.len().pow(place) % parts.len()];
            let text: String = (0..4).map(part).collect();
            assert_eq!(pieces(&text).map(|(_, piece)| piece).collect::<String>(), text);
            assert!(normalized(&text, 1).len() <= 3, "{text}");
        }
    }
}
