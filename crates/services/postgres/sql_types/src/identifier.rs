//! Identifiers: how the name of a table, a column or a type is written.

use crate::error::{Error, state};
use crate::value::text_form::cut;

/// Longer names are cut.
const NAME_BYTES: usize = 63;

/// Quotes a name if it would not come back as written.
pub fn quoted(name: &str) -> String {
    sql_syntax::quote_name(name).into_owned()
}

/// Splits `schema . "Name"` at its points. What is not quoted becomes lower-case.
pub fn parse_name(text: &str) -> Result<Vec<String>, Error> {
    let invalid = || Error::new(state::INVALID_NAME, "invalid name syntax");
    let is_blank = |letter: char| letter.is_ascii_whitespace();
    let (mut parts, mut rest) = (Vec::new(), text);
    loop {
        rest = rest.trim_start_matches(is_blank);
        let mut part = String::new();
        if rest.starts_with('"') {
            while let Some(inside) = rest.strip_prefix('"') {
                let (piece, after) = inside.split_once('"').ok_or_else(invalid)?;
                part.push_str(piece);
                part.extend(after.starts_with('"').then_some('"'));
                rest = after;
            }
        } else {
            let end = rest.find(|letter| letter == '.' || is_blank(letter)).unwrap_or(rest.len());
            if end == 0 {
                return Err(invalid());
            }
            (part, rest) = (rest[..end].to_ascii_lowercase(), &rest[end..]);
        }
        parts.push(cut(&part, NAME_BYTES).to_owned());
        match rest.trim_start_matches(is_blank) {
            "" => return Ok(parts),
            more => rest = more.strip_prefix('.').ok_or_else(invalid)?,
        }
    }
}

/// As [`parse_name`]. A text that is no valid name is split at all its points.
pub fn split_name(text: &str) -> Vec<String> {
    parse_name(text).unwrap_or_else(|_| text.trim().split('.').map(str::to_lowercase).collect())
}
