//! Tokens of paths.

use crate::error::{Error, state};

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token {
    Sign(&'static str),
    Word(String),
    /// Between quotes.
    Text(String),
    Variable(String),
    Number(String),
}

/// Longer ones first.
const SIGNS: [&str; 27] = [
    "**", "&&", "||", "==", "!=", "<>", "<=", ">=", "$", "@", ".", "*", "[", "]", "{", "}", "(",
    ")", "?", "!", "<", ">", ",", "+", "-", "/", "%",
];

const SPECIAL: &str = "?%$.[]{}()|&!=<>@#,*:-+/\"";

pub(super) fn refused(text: &str) -> Error {
    let place =
        if text.is_empty() { "at end".to_owned() } else { format!("at or near \"{text}\"") };
    Error::new(state::SYNTAX_ERROR, format!("syntax error {place} of jsonpath input"))
}

fn is_plain(letter: char) -> bool {
    !letter.is_ascii_whitespace() && !SPECIAL.contains(letter)
}

pub(super) fn tokens(text: &str) -> Result<Vec<Token>, Error> {
    let (mut found, mut rest) = (Vec::new(), text.trim_start());
    while let Some(first) = rest.chars().next() {
        if let Some(comment) = rest.strip_prefix("/*") {
            let Some((_, after)) = comment.split_once("*/") else {
                let message = "unexpected end of comment at end of jsonpath input";
                return Err(Error::new(state::SYNTAX_ERROR, message));
            };
            rest = after.trim_start();
            continue;
        }
        let begins_number = first.is_ascii_digit()
            || (first == '.' && rest[1..].starts_with(|next: char| next.is_ascii_digit()));
        let (token, after) = if begins_number && !matches!(found.last(), Some(Token::Sign("."))) {
            number(rest)?
        } else if first == '"' {
            let (text, after) = quoted(&rest[1..])?;
            (Token::Text(text), after)
        } else if let Some(name) = rest
            .strip_prefix('$')
            .filter(|name| name.starts_with(|next: char| next == '"' || is_plain(next)))
        {
            let (name, after) = match name.strip_prefix('"') {
                Some(name) => quoted(name)?,
                None => word(name)?,
            };
            (Token::Variable(name), after)
        } else if let Some(sign) = SIGNS.iter().find(|sign| rest.starts_with(**sign)) {
            (Token::Sign(sign), &rest[sign.len()..])
        } else if is_plain(first) {
            let (word, after) = word(rest)?;
            (Token::Word(word), after)
        } else {
            return Err(refused(&rest[..first.len_utf8()]));
        };
        found.push(token);
        rest = after.trim_start();
    }
    Ok(found)
}

/// A name without quotes, which may have escapes.
fn word(text: &str) -> Result<(String, &str), Error> {
    let mut end = 0;
    while let Some(letter) = text[end..].chars().next().filter(|letter| is_plain(*letter)) {
        end += letter.len_utf8();
        if letter == '\\' {
            end += text[end..].chars().next().map_or(0, char::len_utf8);
        }
    }
    let word = &text[..end];
    let word = if word.contains('\\') { quoted(&format!("{word}\""))?.0 } else { word.to_owned() };
    Ok((word, &text[end..]))
}

fn number(text: &str) -> Result<(Token, &str), Error> {
    let digits = |from: usize| from + text[from..].bytes().take_while(u8::is_ascii_digit).count();
    let whole = digits(0);
    let mut end = whole;
    if text[end..].starts_with('.') && !text[end + 1..].starts_with('.') {
        end = digits(end + 1);
    }
    let has_exponent = text[end..].starts_with(['e', 'E']);
    if has_exponent {
        let sign = usize::from(text[end + 1..].starts_with(['+', '-']));
        let exponent = digits(end + 1 + sign);
        if exponent > end + 1 + sign {
            end = exponent;
        }
    }
    let is_octal = whole > 1 && text.starts_with('0');
    let follows = text[end..].chars().next().filter(|next| is_plain(*next));
    if is_octal || follows.is_some() {
        let shown = match (is_octal, follows) {
            (false, Some(next)) => &text[..end + next.len_utf8()],
            _ => &text[..2],
        };
        let message =
            format!("trailing junk after numeric literal at or near \"{shown}\" of jsonpath input");
        return Err(Error::new(state::SYNTAX_ERROR, message));
    }
    Ok((Token::Number(text[..end].to_owned()), &text[end..]))
}

/// The text up to the quote that ends it.
fn quoted(text: &str) -> Result<(String, &str), Error> {
    let unfinished = || {
        let message = "unterminated quoted string at end of jsonpath input";
        Error::new(state::SYNTAX_ERROR, message)
    };
    let mut found = String::new();
    let mut letters = text.chars();
    loop {
        let letter = match letters.next().ok_or_else(unfinished)? {
            '"' => return Ok((found, letters.as_str())),
            '\\' => match letters.next().ok_or_else(unfinished)? {
                'b' => '\u{8}',
                'f' => '\u{c}',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'v' => '\u{b}',
                'x' => {
                    let digits = letters.as_str().get(..2).unwrap_or_default();
                    letters = letters.as_str()[digits.len()..].chars();
                    hexadecimal(digits, "hexadecimal character sequence")?
                }
                'u' => unicode(&mut letters)?,
                other => other,
            },
            letter => letter,
        };
        found.push(letter);
    }
}

fn hexadecimal(digits: &str, what: &str) -> Result<char, Error> {
    let invalid = || {
        let message = format!("invalid {what} at or near \"\\\" of jsonpath input");
        Error::new(state::SYNTAX_ERROR, message)
    };
    let code = u32::from_str_radix(digits, 16).ok().filter(|code| *code != 0);
    code.and_then(char::from_u32).ok_or_else(invalid)
}

/// `\u0041`, `\u{41}`, or two halves of a pair.
fn unicode(letters: &mut std::str::Chars<'_>) -> Result<char, Error> {
    const WHAT: &str = "Unicode escape sequence";
    let rest = letters.as_str();
    if let Some(braced) = rest.strip_prefix('{') {
        let (digits, after) = braced.split_once('}').unwrap_or(("", braced));
        *letters = after.chars();
        return hexadecimal(digits, WHAT);
    }
    let digits = rest.get(..4).unwrap_or_default();
    *letters = rest[digits.len()..].chars();
    let code = u32::from_str_radix(digits, 16).unwrap_or(0);
    if !(0xd800..0xdc00).contains(&code) {
        return hexadecimal(digits, WHAT);
    }
    let second = letters.as_str().strip_prefix("\\u").and_then(|second| second.get(..4));
    let low = second.and_then(|digits| u32::from_str_radix(digits, 16).ok());
    let Some(low) = low.filter(|low| (0xdc00..0xe000).contains(low)) else {
        return hexadecimal("", WHAT);
    };
    *letters = letters.as_str()[6..].chars();
    let code = 0x1_0000 + ((code - 0xd800) << 10) + (low - 0xdc00);
    char::from_u32(code).ok_or_else(|| refused(digits))
}
