//! Parts of documents of the type json, which stay as they were written.
//!
//! The texts are known to be JSON: they were checked when they came in.

/// The members of an object in their order, equal keys included.
pub fn members(text: &str) -> Option<Vec<(String, &str)>> {
    let mut rest = text.trim_start().strip_prefix('{')?.trim_start();
    let mut found = Vec::new();
    while rest.starts_with('"') {
        let end = value_end(rest);
        let key = unquoted(&rest[..end]);
        rest = rest[end..].trim_start().strip_prefix(':')?.trim_start();
        let end = value_end(rest);
        found.push((key, &rest[..end]));
        rest = rest[end..].trim_start();
        rest = rest.strip_prefix(',').unwrap_or(rest).trim_start();
    }
    Some(found)
}

pub fn elements(text: &str) -> Option<Vec<&str>> {
    let mut rest = text.trim_start().strip_prefix('[')?.trim_start();
    let mut found = Vec::new();
    while !rest.is_empty() && !rest.starts_with(']') {
        let end = value_end(rest);
        found.push(&rest[..end]);
        rest = rest[end..].trim_start();
        rest = rest.strip_prefix(',').unwrap_or(rest).trim_start();
    }
    Some(found)
}

/// The member with a key; of several, the last one counts.
pub fn member<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    let mut members = members(text)?.into_iter().rev();
    members.find(|(name, _)| name == key).map(|(_, value)| value)
}

/// Negative positions count from the end.
pub fn element(text: &str, position: i64) -> Option<&str> {
    let elements = elements(text)?;
    let length = i64::try_from(elements.len()).ok()?;
    let position = if position < 0 { position + length } else { position };
    elements.get(usize::try_from(position).ok()?).copied()
}

pub fn is_array(text: &str) -> bool {
    text.trim_start().starts_with('[')
}

/// Where the value that the text begins with ends.
fn value_end(text: &str) -> usize {
    let (mut depth, mut is_quoted, mut is_escaped) = (0_usize, false, false);
    for (at, byte) in text.bytes().enumerate() {
        if is_quoted {
            match byte {
                _ if is_escaped => is_escaped = false,
                b'\\' => is_escaped = true,
                b'"' => {
                    is_quoted = false;
                    if depth == 0 {
                        return at + 1;
                    }
                }
                _ => {}
            }
            continue;
        }
        match byte {
            b'"' => is_quoted = true,
            b'{' | b'[' => depth += 1,
            b'}' | b']' if depth <= 1 => return at + depth,
            b'}' | b']' => depth -= 1,
            b',' | b':' | b' ' | b'\n' | b'\r' | b'\t' if depth == 0 => return at,
            _ => {}
        }
    }
    text.len()
}

/// The content of a string.
fn unquoted(text: &str) -> String {
    let inner = text.get(1..text.len().max(2) - 1).unwrap_or_default();
    if !inner.contains('\\') {
        return inner.to_owned();
    }
    match super::json::Json::parse(text) {
        Ok(super::json::Json::String(text)) => text,
        _ => inner.to_owned(),
    }
}

/// What `->>` shows: strings without their quotes; `None` for null.
pub fn plain(text: &str) -> Option<String> {
    match text.trim() {
        "null" => None,
        text if text.starts_with('"') => Some(unquoted(text)),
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
