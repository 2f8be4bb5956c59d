//! JSON: documents as jsonb keeps them. Keys are sorted and unique, numbers are exact.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::numeric::Numeric;
use crate::error::{Error, state};
use crate::limits;
use crate::work::check_memory;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Json {
    Null,
    Bool(bool),
    Number(Numeric),
    String(String),
    Array(Vec<Json>),
    /// Sorted by length of the key first, then by its bytes.
    Object(Vec<(String, Json)>),
}

fn key_order(left: &str, right: &str) -> Ordering {
    left.len().cmp(&right.len()).then_with(|| left.cmp(right))
}

fn invalid(detail: impl Into<String>) -> Error {
    Error::new(state::INVALID_TEXT, "invalid input syntax for type json").detail(detail)
}

impl Json {
    pub fn parse(text: &str) -> Result<Self, Error> {
        let mut parser = Parser { text, at: 0 };
        let value = parser.value(0)?;
        parser.skip_blanks();
        if parser.at < text.len() {
            return Err(parser.unexpected());
        }
        Ok(value)
    }

    /// Sorts the keys. Of equal keys the last one counts.
    pub fn object(mut fields: Vec<(String, Self)>) -> Self {
        fields.reverse();
        fields.sort_by(|left, right| key_order(&left.0, &right.0));
        fields.dedup_by(|later, first| later.0 == first.0);
        Self::Object(fields)
    }

    pub fn get(&self, key: &str) -> Option<&Self> {
        let Self::Object(fields) = self else { return None };
        let found = fields.binary_search_by(|(name, _)| key_order(name, key)).ok()?;
        Some(&fields[found].1)
    }

    /// Negative positions count from the end.
    pub fn index(&self, position: i64) -> Option<&Self> {
        let Self::Array(values) = self else { return None };
        let length = i64::try_from(values.len()).ok()?;
        let position = if position < 0 { position + length } else { position };
        values.get(usize::try_from(position).ok()?)
    }

    /// Whether `other` is found in here: jsonb's `@>`. Each comparison of many values uses fuel.
    pub fn contains<E>(
        &self,
        other: &Self,
        charge: &mut impl FnMut(usize) -> Result<(), E>,
    ) -> Result<bool, E> {
        match (self, other) {
            (Self::Array(_), Self::Array(_) | Self::Object(_)) => self.includes(other, charge),
            // A single value counts as an array of one, but only outermost.
            (Self::Array(values), _) => Ok(values.contains(other)),
            _ => self.includes(other, charge),
        }
    }

    fn includes<E>(
        &self,
        other: &Self,
        charge: &mut impl FnMut(usize) -> Result<(), E>,
    ) -> Result<bool, E> {
        match (self, other) {
            (Self::Object(_), Self::Object(wanted)) => {
                charge(wanted.len() / 8)?;
                for (key, value) in wanted {
                    let Some(found) = self.get(key) else { return Ok(false) };
                    if !found.includes(value, charge)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            (Self::Array(values), Self::Array(wanted)) => includes_all(values, wanted, charge),
            _ => Ok(self == other),
        }
    }

    /// How many values it has directly.
    pub fn count(&self) -> usize {
        match self {
            Self::Array(values) => values.len(),
            Self::Object(fields) => fields.len(),
            _ => 0,
        }
    }

    pub(crate) fn is_nested(&self) -> bool {
        matches!(self, Self::Array(_) | Self::Object(_))
    }

    /// Whether it has a number that the older form of rows does not hold.
    pub(crate) fn has_wide_number(&self) -> bool {
        match self {
            Self::Number(number) => number.small_parts().is_none(),
            Self::Array(values) => values.iter().any(Self::has_wide_number),
            Self::Object(fields) => fields.iter().any(|(_, value)| value.has_wide_number()),
            _ => false,
        }
    }

    pub fn type_name(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "boolean",
            Self::Number(_) => "number",
            Self::String(_) => "string",
            Self::Array(_) => "array",
            Self::Object(_) => "object",
        }
    }

    fn rank(&self) -> u8 {
        match self {
            Self::Null => 0,
            Self::String(_) => 1,
            Self::Number(_) => 2,
            Self::Bool(_) => 3,
            Self::Array(_) => 4,
            Self::Object(_) => 5,
        }
    }

    /// The text that jsonb shows: a blank after each colon and comma.
    pub fn write(&self, out: &mut String) {
        match self {
            Self::Null => out.push_str("null"),
            Self::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            Self::Number(value) => out.push_str(&value.to_string()),
            Self::String(text) => write_string(text, out),
            Self::Array(values) => {
                out.push('[');
                for (position, value) in values.iter().enumerate() {
                    out.push_str(if position == 0 { "" } else { ", " });
                    value.write(out);
                }
                out.push(']');
            }
            Self::Object(fields) => {
                out.push('{');
                for (position, (key, value)) in fields.iter().enumerate() {
                    out.push_str(if position == 0 { "" } else { ", " });
                    write_string(key, out);
                    out.push_str(": ");
                    value.write(out);
                }
                out.push('}');
            }
        }
    }
}

/// Plain values are looked up. Documents within each other have to be compared one by one.
fn includes_all<E>(
    values: &[Json],
    wanted: &[Json],
    charge: &mut impl FnMut(usize) -> Result<(), E>,
) -> Result<bool, E> {
    charge((values.len() + wanted.len()) / 8)?;
    let (nested, plain): (Vec<&Json>, Vec<&Json>) =
        values.iter().partition(|value| value.is_nested());
    let plain: BTreeSet<&Json> = plain.into_iter().collect();
    for one in wanted {
        let mut found = plain.contains(one);
        if one.is_nested() {
            for value in &nested {
                charge(1)?;
                found = value.includes(one, charge)?;
                if found {
                    break;
                }
            }
        }
        if !found {
            return Ok(false);
        }
    }
    Ok(true)
}

impl std::fmt::Display for Json {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut text = String::new();
        self.write(&mut text);
        formatter.write_str(&text)
    }
}

impl Ord for Json {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Bool(left), Self::Bool(right)) => left.cmp(right),
            (Self::Number(left), Self::Number(right)) => left.cmp(right),
            (Self::String(left), Self::String(right)) => left.cmp(right),
            (Self::Array(left), Self::Array(right)) => {
                left.len().cmp(&right.len()).then_with(|| left.cmp(right))
            }
            (Self::Object(left), Self::Object(right)) => {
                left.len().cmp(&right.len()).then_with(|| left.cmp(right))
            }
            _ => self.rank().cmp(&other.rank()),
        }
    }
}

impl PartialOrd for Json {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

pub fn write_string(text: &str, out: &mut String) {
    out.push('"');
    for letter in text.chars() {
        match letter {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            letter if u32::from(letter) < 32 => {
                out.push_str(&format!("\\u{:04x}", u32::from(letter)));
            }
            letter => out.push(letter),
        }
    }
    out.push('"');
}

/// The content of the string that `text` begins with. It is no longer than the text, so it does not
/// depend on the session's memory.
pub(crate) fn parse_string(text: &str) -> Option<String> {
    text.starts_with('"').then(|| Parser { text, at: 0 }.string().ok())?
}

struct Parser<'a> {
    text: &'a str,
    at: usize,
}

impl Parser<'_> {
    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn skip_blanks(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
    }

    fn unexpected(&self) -> Error {
        match self.text.get(self.at..).and_then(|rest| rest.chars().next()) {
            None => invalid("The input string ended unexpectedly."),
            Some(_) => {
                let rest = &self.text[self.at..];
                let word = |letter: char| letter.is_alphanumeric() || letter == '_';
                let end = rest.find(|letter| !word(letter)).unwrap_or(rest.len());
                let first = rest.chars().next().map_or(0, char::len_utf8);
                invalid(format!("Token \"{}\" is invalid.", &rest[..end.max(first)]))
            }
        }
    }

    fn take(&mut self, token: &str) -> bool {
        let found = self.text[self.at..].starts_with(token);
        if found {
            self.at += token.len();
        }
        found
    }

    fn value(&mut self, depth: usize) -> Result<Json, Error> {
        if depth > limits::JSON_DEPTH {
            return Err(super::built::too_deep());
        }
        check_memory()?;
        self.skip_blanks();
        match self.peek() {
            Some(b'{') => self.object(depth),
            Some(b'[') => self.array(depth),
            Some(b'"') => Ok(Json::String(self.string()?)),
            Some(b'-' | b'0'..=b'9') => self.number(),
            _ if self.take("null") => Ok(Json::Null),
            _ if self.take("true") => Ok(Json::Bool(true)),
            _ if self.take("false") => Ok(Json::Bool(false)),
            _ => Err(self.unexpected()),
        }
    }

    fn object(&mut self, depth: usize) -> Result<Json, Error> {
        self.at += 1;
        let mut fields = Vec::new();
        self.skip_blanks();
        if self.take("}") {
            return Ok(Json::Object(fields));
        }
        loop {
            self.skip_blanks();
            if self.peek() != Some(b'"') {
                return Err(self.unexpected());
            }
            let key = self.string()?;
            self.skip_blanks();
            if !self.take(":") {
                return Err(self.unexpected());
            }
            fields.push((key, self.value(depth + 1)?));
            self.skip_blanks();
            if self.take("}") {
                return Ok(Json::object(fields));
            }
            if !self.take(",") {
                return Err(self.unexpected());
            }
        }
    }

    fn array(&mut self, depth: usize) -> Result<Json, Error> {
        self.at += 1;
        let mut values = Vec::new();
        self.skip_blanks();
        if self.take("]") {
            return Ok(Json::Array(values));
        }
        loop {
            values.push(self.value(depth + 1)?);
            self.skip_blanks();
            if self.take("]") {
                return Ok(Json::Array(values));
            }
            if !self.take(",") {
                return Err(self.unexpected());
            }
        }
    }

    fn number(&mut self) -> Result<Json, Error> {
        let rest = &self.text[self.at..];
        let part = |byte: u8| matches!(byte, b'-' | b'+' | b'.' | b'e' | b'E' | b'0'..=b'9');
        let end = rest.bytes().position(|byte| !part(byte)).unwrap_or(rest.len());
        let digits = rest[..end].trim_start_matches('-');
        let leading_zero = digits.len() > 1 && digits.starts_with('0') && !digits.starts_with("0.");
        let parsed = Numeric::parse(&rest[..end]).filter(|_| !leading_zero);
        let number = parsed.ok_or_else(|| self.unexpected())??;
        self.at += end;
        Ok(Json::Number(number))
    }

    fn string(&mut self) -> Result<String, Error> {
        self.at += 1;
        let mut result = String::new();
        loop {
            let rest = &self.text[self.at..];
            let end = rest
                .find(['"', '\\'])
                .ok_or_else(|| invalid("The input string ended unexpectedly."))?;
            if rest[..end].bytes().any(|byte| byte < 32) {
                return Err(invalid("Characters below 32 must be escaped."));
            }
            result.push_str(&rest[..end]);
            self.at += end + 1;
            if rest.as_bytes()[end] == b'"' {
                return Ok(result);
            }
            result.push(self.escape()?);
        }
    }

    fn escape(&mut self) -> Result<char, Error> {
        let letter = self.peek();
        self.at += 1;
        Ok(match letter {
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(letter @ (b'"' | b'\\' | b'/')) => char::from(letter),
            Some(b'u') => {
                let mut unit = self.hexadecimal()?;
                if (0xd800..0xdc00).contains(&unit) && self.take("\\u") {
                    unit = 0x10000 + ((unit - 0xd800) << 10) + (self.hexadecimal()? & 0x3ff);
                }
                if unit == 0 {
                    let message = "unsupported Unicode escape sequence";
                    return Err(Error::new(state::UNTRANSLATABLE, message)
                        .detail("\\u0000 cannot be converted to text."));
                }
                char::from_u32(unit)
                    .ok_or_else(|| invalid("This Unicode escape names no character."))?
            }
            _ => return Err(invalid("An escape sequence is invalid.")),
        })
    }

    fn hexadecimal(&mut self) -> Result<u32, Error> {
        let digits = self.text.get(self.at..self.at + 4);
        self.at += 4;
        digits
            .and_then(|digits| u32::from_str_radix(digits, 16).ok())
            .ok_or_else(|| invalid("\"\\u\" must be followed by four hexadecimal digits."))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_documents_as_jsonb_does() {
        let text = r#" {"bb":1.50,"a":[true,null,"x\u00e9\n"],"a":{"c":[]}, "b":-2e2} "#;
        let shown = Json::parse(text).unwrap().to_string();
        assert_eq!(shown, r#"{"a": {"c": []}, "b": -200, "bb": 1.50}"#);
    }

    /// Trap: a comparison of each value with each takes a minute, and nothing ends it.
    #[test]
    fn large_arrays_are_compared_at_once_or_use_fuel() {
        let numbers = (0..100_000).map(|value| Json::Number(Numeric::from(value)));
        let plain = Json::Array(numbers.clone().collect());
        assert_eq!(plain.contains(&plain, &mut |_| Ok::<(), ()>(())), Ok(true));
        let nested = Json::Array(numbers.map(|value| Json::Array(vec![value])).collect());
        let mut fuel = 100_000_usize;
        let charged = nested.contains(&nested, &mut |units| {
            fuel = fuel.checked_sub(units).ok_or(())?;
            Ok(())
        });
        assert_eq!(charged, Err(()));
    }

    #[test]
    fn refuses_what_is_not_json() {
        for text in ["", "{", "[1,]", "{a:1}", "01", "\"\\x\"", "\"\\ud800\"", "1 2", "nul"] {
            assert!(Json::parse(text).is_err(), "{text}");
        }
        assert!(Json::parse(&"[".repeat(100_000)).is_err());
    }
}
