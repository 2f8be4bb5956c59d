//! hstore: texts by texts. Kept as a document whose values are strings or null.

use std::borrow::Cow;

use super::datum::Datum;
use super::json::Json;
use super::json_text;
use super::jsonb::{JsonRef, Jsonb};
use crate::error::{Error, state};

/// The value of pairs, of which the first one with a key counts.
pub fn of_pairs(mut pairs: Vec<(String, Json)>) -> Datum {
    pairs.reverse();
    Datum::json(Json::object(pairs))
}

/// The pairs of a value, sorted as the members of a document.
pub fn pairs_of(json: &Jsonb) -> Cow<'_, [(String, Json)]> {
    let pair = |(key, value)| (key, json_text::plain(value).map_or(Json::Null, Json::String));
    match json.root() {
        JsonRef::Tree(Json::Object(pairs)) => Cow::Borrowed(pairs),
        JsonRef::Tree(_) => Cow::Borrowed(&[]),
        JsonRef::Text(text) => json_text::members(text).into_iter().flatten().map(pair).collect(),
    }
}

/// `a => 1, "b c" => NULL`
pub fn read_text(text: &str) -> Result<Datum, Error> {
    let mut reader = Reader { whole: text, rest: text.trim_ascii_start() };
    let mut pairs = Vec::new();
    while !reader.rest.is_empty() {
        let (key, _) = reader.word()?;
        reader.expect("=>")?;
        let (value, is_quoted) = reader.word()?;
        let is_null = !is_quoted && value.eq_ignore_ascii_case("null");
        pairs.push((key, if is_null { Json::Null } else { Json::String(value) }));
        if reader.rest.is_empty() {
            break;
        }
        reader.expect(",")?;
    }
    Ok(of_pairs(pairs))
}

struct Reader<'a> {
    whole: &'a str,
    rest: &'a str,
}

impl Reader<'_> {
    fn refused(&self) -> Error {
        let message = match self.rest.chars().next() {
            Some(letter) => {
                let position = self.whole.len() - self.rest.len();
                format!("syntax error in hstore, near \"{letter}\" at position {position}")
            }
            None => "syntax error in hstore: unexpected end of string".to_owned(),
        };
        Error::new(state::SYNTAX_ERROR, message)
    }

    fn expect(&mut self, sign: &str) -> Result<(), Error> {
        let rest = self.rest.trim_ascii_start();
        self.rest = rest;
        self.rest = rest.strip_prefix(sign).ok_or_else(|| self.refused())?.trim_ascii_start();
        Ok(())
    }

    /// A key or value, and whether it stands in quotes.
    fn word(&mut self) -> Result<(String, bool), Error> {
        let is_quoted = self.rest.starts_with('"');
        let mut word = String::new();
        let mut letters = self.rest.char_indices().skip(usize::from(is_quoted));
        let end = loop {
            let Some((at, letter)) = letters.next() else {
                break if is_quoted { None } else { Some(self.rest.len()) };
            };
            let ends = match is_quoted {
                true => letter == '"',
                false => {
                    letter.is_ascii_whitespace()
                        || letter == ','
                        || self.rest[at..].starts_with("=>")
                }
            };
            if ends {
                break Some(at + usize::from(is_quoted));
            }
            match letter {
                '\\' => word.extend(letters.next().map(|(_, escaped)| escaped)),
                letter => word.push(letter),
            }
        };
        let Some(end) = end.filter(|end| is_quoted || *end > 0) else {
            if is_quoted {
                self.rest = "";
            }
            return Err(self.refused());
        };
        self.rest = self.rest[end..].trim_ascii_start();
        Ok((word, is_quoted))
    }
}

fn write_quoted(text: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    for &byte in text.as_bytes() {
        if matches!(byte, b'"' | b'\\') {
            out.push(b'\\');
        }
        out.push(byte);
    }
    out.push(b'"');
}

pub fn write_text(json: &Jsonb, out: &mut Vec<u8>) {
    for (position, (key, value)) in pairs_of(json).iter().enumerate() {
        if position > 0 {
            out.extend_from_slice(b", ");
        }
        write_quoted(key, out);
        out.extend_from_slice(b"=>");
        match value {
            Json::String(text) => write_quoted(text, out),
            _ => out.extend_from_slice(b"NULL"),
        }
    }
}

pub(crate) fn write_binary(json: &Jsonb, out: &mut Vec<u8>) {
    let pairs = pairs_of(json);
    let put_length = |length: usize, out: &mut Vec<u8>| {
        out.extend_from_slice(&i32::try_from(length).unwrap_or(i32::MAX).to_be_bytes());
    };
    put_length(pairs.len(), out);
    for (key, value) in pairs.iter() {
        put_length(key.len(), out);
        out.extend_from_slice(key.as_bytes());
        match value {
            Json::String(text) => {
                put_length(text.len(), out);
                out.extend_from_slice(text.as_bytes());
            }
            _ => out.extend_from_slice(&(-1_i32).to_be_bytes()),
        }
    }
}

/// `None` if the bytes are no hstore.
pub fn read_binary(mut bytes: &[u8]) -> Option<Datum> {
    fn length(bytes: &mut &[u8]) -> Option<i32> {
        let (taken, rest) = bytes.split_first_chunk::<4>()?;
        *bytes = rest;
        Some(i32::from_be_bytes(*taken))
    }
    fn text(bytes: &mut &[u8], length: i32) -> Option<String> {
        let (taken, rest) = bytes.split_at_checked(usize::try_from(length).ok()?)?;
        *bytes = rest;
        String::from_utf8(taken.to_vec()).ok()
    }
    let mut pairs = Vec::new();
    for _ in 0..length(&mut bytes)? {
        let size = length(&mut bytes)?;
        let key = text(&mut bytes, size)?;
        let size = length(&mut bytes)?;
        let value = match size {
            -1 => Json::Null,
            size => Json::String(text(&mut bytes, size)?),
        };
        pairs.push((key, value));
    }
    bytes.is_empty().then(|| of_pairs(pairs))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(text: &str) -> String {
        let Ok(Datum::Json(json)) = read_text(text) else { panic!("{text}") };
        let (mut out, mut binary) = (Vec::new(), Vec::new());
        write_text(&json, &mut out);
        write_binary(&json, &mut binary);
        assert_eq!(read_binary(&binary), Some(Datum::Json(json)));
        assert!(read_binary(&binary[..binary.len() - 1]).is_none());
        String::from_utf8(out).expect("texts are UTF-8")
    }

    #[test]
    fn both_forms_keep_the_pairs() {
        assert_eq!(round_trip("a=>1,  b => NULL"), r#""a"=>"1", "b"=>NULL"#);
        assert_eq!(round_trip(r#""a \"b"=>"null", a=>x, a=>y"#), r#""a"=>"x", "a \"b"=>"null""#);
        assert_eq!(round_trip(r#""a"=>"", c=>\,d"#), r#""a"=>"", "c"=>",d""#);
        for text in ["a", "a=>", "a=>1 b", "=>1", "\"a=>1"] {
            assert!(read_text(text).is_err(), "{text}");
        }
    }
}
