//! Strings and quoted names, with their escapes.

use std::borrow::Cow;

use super::{Lexeme, Lexer, TokenKind, begins_word, continues_word, cut, is_blank, is_newline};
use crate::error::{Error, Result, SyntaxError, position_of};

impl<'a> Lexer<'a> {
    pub(super) fn plain_string(&mut self, prefix_bytes: usize) -> Result<Lexeme<'a>> {
        self.at += prefix_bytes;
        Ok((TokenKind::String, self.continued("quoted string")?))
    }

    pub(super) fn bits(&mut self, prefix: u8) -> Result<Lexeme<'a>> {
        self.at += 1;
        let prefix = char::from(prefix.to_ascii_lowercase());
        let what = if prefix == 'b' { "bit string literal" } else { "hexadecimal string literal" };
        Ok((TokenKind::Bits, format!("{prefix}{}", self.continued(what)?).into()))
    }

    pub(super) fn quoted_name(&mut self) -> Result<Cow<'a, str>> {
        let name = self.enclosed('"', "quoted identifier")?;
        if name.is_empty() { Err(self.error("zero-length delimited identifier")) } else { Ok(name) }
    }

    /// What lies between two quotes. A doubled quote stands for itself.
    fn enclosed(&mut self, quote: char, what: &str) -> Result<Cow<'a, str>> {
        let mut value = Cow::Borrowed("");
        loop {
            self.at += 1;
            let rest = &self.text[self.at..];
            let Some(length) = rest.find(quote) else { return Err(self.unterminated(what)) };
            self.at += length + 1;
            let is_doubled = self.text[self.at..].starts_with(quote);
            value += &rest[..length + usize::from(is_doubled)];
            if !is_doubled {
                return Ok(value);
            }
        }
    }

    fn continued(&mut self, what: &str) -> Result<Cow<'a, str>> {
        let mut value = self.enclosed('\'', what)?;
        while self.skip_to_continuation() {
            value += self.enclosed('\'', what)?;
        }
        Ok(value)
    }

    /// Strings with a line break between them are one. Moves to the next one's quote.
    fn skip_to_continuation(&mut self) -> bool {
        let (end, mut has_break) = (self.at, false);
        loop {
            match self.rest() {
                [b'-', b'-', ..] => self.skip_while(|byte| !is_newline(byte)),
                [blank, ..] if is_blank(*blank) => {
                    has_break |= is_newline(*blank);
                    self.at += 1;
                }
                [b'\'', ..] if has_break => return true,
                _ => {
                    self.at = end;
                    return false;
                }
            }
        }
    }

    /// `$tag$ … $tag$`. Any other dollar is a symbol that no rule accepts.
    pub(super) fn dollar_string(&mut self) -> Result<Lexeme<'a>> {
        self.at += 1;
        self.skip_while(|byte| begins_word(byte) || byte.is_ascii_digit());
        if !self.rest().starts_with(b"$") {
            self.at = self.start + 1;
            return Ok((TokenKind::Symbol, self.spelling().into()));
        }
        self.at += 1;
        let (tag, rest) = (self.spelling(), &self.text[self.at..]);
        let Some(length) = rest.find(tag) else {
            return Err(self.unterminated("dollar-quoted string"));
        };
        self.at += length + tag.len();
        Ok((TokenKind::String, rest[..length].into()))
    }

    /// `E'…'`. Its escapes give bytes, which together must be UTF-8.
    pub(super) fn escaped_string(&mut self) -> Result<Lexeme<'a>> {
        self.at += 2;
        let mut bytes = Vec::new();
        loop {
            let from = self.at;
            self.skip_while(|byte| !matches!(byte, b'\\' | b'\''));
            bytes.extend_from_slice(&self.text.as_bytes()[from..self.at]);
            match self.rest() {
                [b'\'', b'\'', ..] => {
                    bytes.push(b'\'');
                    self.at += 2;
                }
                [b'\'', ..] => {
                    self.at += 1;
                    if !self.skip_to_continuation() {
                        return Ok((TokenKind::String, checked_text(bytes)?.into()));
                    }
                    self.at += 1;
                }
                [b'\\', b'u' | b'U', ..] => {
                    let letter = self.escaped_letter()?;
                    bytes.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
                }
                [b'\\', escape @ ..] if !escape.is_empty() => {
                    let (byte, length) = escaped_byte(escape);
                    bytes.push(byte);
                    self.at += 1 + length;
                }
                _ => return Err(self.unterminated("quoted string")),
            }
        }
    }

    /// `\uXXXX`, `\UXXXXXXXX`, or two of them that are a surrogate pair.
    fn escaped_letter(&mut self) -> Result<char> {
        let mut start = self.at;
        let (first, mut second) = (self.code_point()?, None);
        if is_high_surrogate(first) {
            start = self.at;
            match self.rest() {
                [b'\\', b'u' | b'U', ..] => second = Some(self.code_point()?),
                _ => self.at = self.text.ceil_char_boundary(self.at + 1),
            }
        }
        letter(first, second).map_err(|message| {
            self.start = start;
            self.error(message)
        })
    }

    fn code_point(&mut self) -> Result<u32> {
        let digits = if self.rest()[1] == b'u' { 4 } else { 8 };
        let Some(value) = hexadecimal(&self.text[self.at + 2..], digits) else {
            let position = position_of(self.text, self.at as u32);
            let mut error = SyntaxError::new("22025", "invalid Unicode escape", position);
            error.hint = Some("Unicode escapes must be \\uXXXX or \\UXXXXXXXX.");
            return Err(error);
        };
        self.at += 2 + digits;
        Ok(value)
    }

    /// `U&'…'` and `U&"…"`, with an optional `UESCAPE '…'`.
    pub(super) fn with_unicode_escapes(&mut self) -> Result<Lexeme<'a>> {
        self.at += 2;
        let is_name = self.rest().starts_with(b"\"");
        let written = if is_name { self.quoted_name()? } else { self.continued("quoted string")? };
        let escape = self.escape_character()?;
        let value = without_unicode_escapes(&written, escape).map_err(|(message, offset)| {
            let position = position_of(self.text, (self.start + 3 + offset) as u32);
            SyntaxError::new("42601", message, position)
        })?;
        Ok(match is_name {
            true => (TokenKind::QuotedName, cut(value.into())),
            false => (TokenKind::String, value.into()),
        })
    }

    fn escape_character(&mut self) -> Result<char> {
        let mut ahead = Lexer { text: self.text, start: self.at, at: self.at };
        ahead.skip_blanks()?;
        ahead.skip_while(continues_word);
        if !ahead.spelling().eq_ignore_ascii_case("uescape") {
            return Ok('\\');
        }
        ahead.skip_blanks()?;
        let (_, escape) = match ahead.rest() {
            [b'\'', ..] => ahead.plain_string(0)?,
            [b'e' | b'E', b'\'', ..] => ahead.escaped_string()?,
            _ => {
                ahead.skip_while(continues_word);
                return Err(ahead.error("UESCAPE must be followed by a simple string literal"));
            }
        };
        self.at = ahead.at;
        match escape.as_bytes() {
            [byte] if !byte.is_ascii_hexdigit() && !b"+'\"".contains(byte) && !is_blank(*byte) => {
                Ok(char::from(*byte))
            }
            _ => Err(ahead.error("invalid Unicode escape character")),
        }
    }
}

/// The byte that follows a backslash, and the length of its escape.
fn escaped_byte(escape: &[u8]) -> (u8, usize) {
    let number = |digits: &[u8], radix: u32, most: usize| {
        let digits = digits.iter().take(most).map_while(|digit| char::from(*digit).to_digit(radix));
        digits.fold((0, 0), |(value, count), digit| (value * radix + digit, count + 1))
    };
    let (value, length) = match escape {
        [b'0'..=b'7', ..] => number(escape, 8, 3),
        [b'x', digit, ..] if digit.is_ascii_hexdigit() => {
            let (value, count) = number(&escape[1..], 16, 2);
            (value, count + 1)
        }
        [b'b', ..] => (0x08, 1),
        [b'f', ..] => (0x0c, 1),
        [b'n', ..] => (0x0a, 1),
        [b'r', ..] => (0x0d, 1),
        [b't', ..] => (0x09, 1),
        [b'v', ..] => (0x0b, 1),
        _ => (escape[0].into(), 1),
    };
    (value as u8, length)
}

fn checked_text(bytes: Vec<u8>) -> Result<String> {
    match String::from_utf8(bytes) {
        Ok(text) if text.contains('\0') => Err(invalid_bytes(&[0])),
        Ok(text) => Ok(text),
        Err(error) => Err(invalid_bytes(&error.as_bytes()[error.utf8_error().valid_up_to()..])),
    }
}

/// Shows as many bytes as the first one announces.
fn invalid_bytes(bytes: &[u8]) -> Error {
    let announced = Some(bytes[0].leading_ones() as usize).filter(|count| (2..=4).contains(count));
    let shown = bytes.iter().take(announced.unwrap_or(1)).map(|byte| format!("0x{byte:02x}"));
    let shown = shown.collect::<Vec<_>>().join(" ");
    SyntaxError::new("22021", format!("invalid byte sequence for encoding \"UTF8\": {shown}"), None)
}

/// Fails with a message and the offset of the escape.
fn without_unicode_escapes(
    written: &str,
    escape: char,
) -> std::result::Result<String, (&'static str, usize)> {
    let (mut value, mut rest) = (String::new(), written);
    while let Some((plain, after)) = rest.split_once(escape) {
        value.push_str(plain);
        let offset = written.len() - after.len() - 1;
        if let Some(after) = after.strip_prefix(escape) {
            value.push(escape);
            rest = after;
            continue;
        }
        let (first, after) = unicode_digits(after).ok_or(("invalid Unicode escape", offset))?;
        let second = after.strip_prefix(escape).filter(|_| is_high_surrogate(first));
        let second = second.and_then(unicode_digits);
        value.push(letter(first, second.map(|(low, _)| low)).map_err(|message| (message, offset))?);
        rest = second.map_or(after, |(_, after)| after);
    }
    Ok(value + rest)
}

/// `XXXX` or `+XXXXXX`, and the text after it.
fn unicode_digits(text: &str) -> Option<(u32, &str)> {
    let (text, digits) = text.strip_prefix('+').map_or((text, 4), |text| (text, 6));
    Some((hexadecimal(text, digits)?, &text[digits..]))
}

fn hexadecimal(text: &str, digits: usize) -> Option<u32> {
    let digits = text.get(..digits).filter(|all| all.bytes().all(|one| one.is_ascii_hexdigit()))?;
    u32::from_str_radix(digits, 16).ok()
}

fn is_high_surrogate(code: u32) -> bool {
    (0xd800..0xdc00).contains(&code)
}

fn letter(first: u32, second: Option<u32>) -> std::result::Result<char, &'static str> {
    let code = match (first, second) {
        (0xd800..0xdc00, Some(low @ 0xdc00..0xe000)) => {
            0x1_0000 + ((first & 0x3ff) << 10) + (low & 0x3ff)
        }
        (0xd800..0xe000, _) => return Err("invalid Unicode surrogate pair"),
        _ => first,
    };
    char::from_u32(code).filter(|letter| *letter != '\0').ok_or("invalid Unicode escape value")
}
