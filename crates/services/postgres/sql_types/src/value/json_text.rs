//! Parts of documents, found in their text: json as it was written, and jsonb as rows store it.
//!
//! The texts are known to be JSON: they were checked when they came in.

use std::borrow::Cow;

use mutants::{Bug, planted};

/// The members of an object with their quoted keys, or the elements of an array, in their order.
pub(crate) struct Items<'a> {
    rest: &'a str,
    has_keys: bool,
}

impl<'a> Items<'a> {
    /// A scalar has none.
    pub(crate) fn of(text: &'a str) -> Self {
        let text = text.trim_ascii_start();
        let rest = text.strip_prefix(['{', '[']).unwrap_or_default();
        Self { rest, has_keys: text.starts_with('{') }
    }

    /// The key of the next member. [`Self::value`] must follow.
    pub(crate) fn key(&mut self) -> Option<&'a str> {
        if self.has_keys { self.value() } else { None }
    }

    pub(crate) fn value(&mut self) -> Option<&'a str> {
        let is_between = |byte| matches!(byte, b',' | b':' | b' ' | b'\n' | b'\r' | b'\t');
        let rest = self.rest.get(self.rest.bytes().position(|byte| !is_between(byte))?..)?;
        let (value, rest) = rest.split_at_checked(value_end(rest.as_bytes()))?;
        self.rest = rest;
        (!value.is_empty()).then_some(value)
    }
}

impl<'a> Iterator for Items<'a> {
    type Item = (Option<&'a str>, &'a str);

    fn next(&mut self) -> Option<Self::Item> {
        Some((self.key(), self.value()?))
    }
}

/// The members of an object in their order, equal keys included.
pub fn members(text: &str) -> Option<Vec<(String, &str)>> {
    let items = Some(Items::of(text)).filter(|items| items.has_keys)?;
    items.map(|(key, value)| Some((content(key?).into_owned(), value))).collect()
}

pub fn elements(text: &str) -> Option<Vec<&str>> {
    is_array(text).then(|| Items::of(text).map(|(_, value)| value).collect())
}

/// The member with a key; of several, the last one counts.
pub fn member<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    let members = Items::of(text).map_while(|(name, value)| Some((content(name?), value)));
    members.filter(|(name, _)| name == key).last().map(|(_, value)| value)
}

/// Negative positions count from the end.
pub fn element(text: &str, position: i64) -> Option<&str> {
    if !is_array(text) {
        return None;
    }
    let behind = if position < 0 { i64::try_from(Items::of(text).count()).ok()? } else { 0 };
    Items::of(text).nth(usize::try_from(position + behind).ok()?).map(|(_, value)| value)
}

pub fn is_array(text: &str) -> bool {
    text.trim_start().starts_with('[')
}

/// The numbers at any depth, without their signs.
pub(crate) fn numbers(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        loop {
            let start = text.bytes().position(|byte| byte == b'"' || byte.is_ascii_digit())?;
            let rest = text.get(start..)?;
            let (value, rest) = rest.split_at_checked(value_end(rest.as_bytes()))?;
            text = rest;
            if !value.starts_with('"') {
                return Some(value);
            }
        }
    })
}

/// Where the value that the text begins with ends.
fn value_end(text: &[u8]) -> usize {
    match text.first() {
        Some(b'"') => return string_end(text, 1),
        Some(b'{' | b'[') => {}
        _ => {
            let ends = |byte: &u8| matches!(byte, b',' | b':' | b'}' | b']' | ..=b' ');
            return text.iter().position(ends).unwrap_or(text.len());
        }
    }
    let (mut depth, mut at) = (0_usize, 0);
    while let Some(byte) = text.get(at) {
        at += 1;
        match byte {
            b'"' => at = string_end(text, at),
            b'{' | b'[' => depth += 1,
            b'}' | b']' if depth == 1 => break,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
    }
    at
}

/// Where the string ends whose content begins `at`.
#[inline]
fn string_end(text: &[u8], mut at: usize) -> usize {
    while let Some(byte) = text.get(at) {
        at += 1;
        match byte {
            b'"' => return at,
            b'\\' if !planted(Bug::EscapedQuoteEndsString) => at += 1,
            _ => {}
        }
    }
    text.len()
}

/// The content of a string.
pub(crate) fn content(text: &str) -> Cow<'_, str> {
    let inner = text.get(1..text.len().max(2) - 1).unwrap_or_default();
    if !inner.as_bytes().contains(&b'\\') {
        return Cow::Borrowed(inner);
    }
    super::json::parse_string(text).map_or(Cow::Borrowed(inner), Cow::Owned)
}

/// What `->>` shows: strings without their quotes; `None` for null.
pub fn plain(text: &str) -> Option<String> {
    match text.trim() {
        "null" => None,
        text if text.starts_with('"') => Some(content(text).into_owned()),
        text => Some(text.to_owned()),
    }
}

/// Breaks the line after each member or element, but not within these.
pub fn in_lines(text: &str) -> String {
    const BREAK: &str = ",\n ";
    if let Some(elements) = elements(text) {
        return format!("[{}]", elements.join(BREAK));
    }
    let member = |(key, value): (String, &str)| {
        let mut member = String::new();
        super::json::write_string(&key, &mut member);
        member + ":" + value
    };
    let members = members(text).map(|members| members.into_iter().map(member).collect::<Vec<_>>());
    members.map_or_else(|| text.to_owned(), |members| format!("{{{}}}", members.join(BREAK)))
}

/// Without blanks between its parts, and without members that are null.
pub fn without_nulls(text: &str) -> String {
    let text = text.trim();
    if let Some(members) = members(text) {
        let kept = members.into_iter().filter(|(_, value)| *value != "null");
        let kept = kept.map(|(key, value)| {
            let mut shown = String::new();
            super::json::write_string(&key, &mut shown);
            shown + ":" + &without_nulls(value)
        });
        return format!("{{{}}}", kept.collect::<Vec<_>>().join(","));
    }
    match elements(text) {
        Some(elements) => {
            let elements = elements.into_iter().map(without_nulls);
            format!("[{}]", elements.collect::<Vec<_>>().join(","))
        }
        None => text.to_owned(),
    }
}

/// The text without blanks, and with other strings as values. Keys keep their order.
pub fn with_strings<E>(
    text: &str,
    change: &mut dyn FnMut(&str) -> Result<String, E>,
) -> Result<String, E> {
    let quoted = |text: &str| {
        let mut out = String::new();
        super::json::write_string(text, &mut out);
        out
    };
    if let Some(members) = members(text) {
        let member = |(key, value): (String, &str)| {
            Ok(format!("{}:{}", quoted(&key), with_strings(value, change)?))
        };
        let members: Vec<String> = members.into_iter().map(member).collect::<Result<_, E>>()?;
        return Ok(format!("{{{}}}", members.join(",")));
    }
    if let Some(elements) = elements(text) {
        let elements = elements.into_iter().map(|element| with_strings(element, change));
        return Ok(format!("[{}]", elements.collect::<Result<Vec<_>, E>>()?.join(",")));
    }
    let text = text.trim();
    match plain(text).filter(|_| text.starts_with('"')) {
        Some(string) => Ok(quoted(&change(&string)?)),
        None => Ok(text.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_stay_as_they_were_written() {
        let text = r#" {"b": [1,  {"x}": "]\""}], "a" :1.50, "b":"é\n" } "#;
        let found = members(text).unwrap();
        assert_eq!(found[0], ("b".to_owned(), r#"[1,  {"x}": "]\""}]"#));
        assert_eq!(found[1], ("a".to_owned(), "1.50"));
        assert_eq!(member(text, "b").and_then(plain).as_deref(), Some("é\n"));
        assert_eq!(elements(found[0].1).unwrap(), ["1", r#"{"x}": "]\""}"#]);
        assert_eq!(element("[1,2, 3]", -1), Some("3"));
        assert!(
            elements("{}").is_none()
                && members("[]").is_none()
                && elements("[ ]").unwrap().is_empty()
        );
        assert_eq!(without_nulls(r#"{"a": null, "b": [null, {"c": null}]}"#), r#"{"b":[null,{}]}"#);
    }
}
