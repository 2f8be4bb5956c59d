//! Built values: those that a statement computes have the limits of those that it parses.
//!
//! Code that walks or drops a value recurses, so its depth is limited. The elements of an array may
//! share one text, and then take much less memory than a copy or the array's text would. So the
//! size that counts is that of all elements.

use super::datum::{Array, Datum};
use super::json::Json;
use super::jsonb::Jsonb;
use crate::error::{Error, state};
use crate::limits::JSON_DEPTH;
use crate::work::{Work, json_footprint};

pub(crate) fn too_deep() -> Error {
    Error::new(state::TOO_COMPLEX, "stack depth limit exceeded")
        .hint(format!("JSON documents may be nested {JSON_DEPTH} levels deep."))
}

/// Must follow whatever builds a document, an array or a record. Other values pass at no cost.
#[inline]
pub fn check_built(value: &Datum, work: &Work) -> Result<(), Error> {
    match value {
        Datum::Json(Jsonb::Tree(tree)) if is_deeper(tree, JSON_DEPTH) => Err(too_deep()),
        Datum::Array(_) | Datum::Record(_) => check_size(copied_bytes(value), work),
        _ => Ok(()),
    }
}

/// Must come before a value is put into an array in place. It looks at the other elements only if
/// they would be too large together, were they all like this one.
pub fn check_added(array: &Array, added: &Datum, work: &Work) -> Result<(), Error> {
    let bytes = copied_bytes(added);
    match bytes.saturating_mul(array.values.len() + 1) > work.memory_limit() {
        true => check_size(bytes.saturating_add(bytes_of_all(&array.values)), work),
        false => Ok(()),
    }
}

/// What a copy of a value takes at least, if its parts share nothing.
pub fn copied_bytes(value: &Datum) -> usize {
    match value {
        Datum::Text(text) => text.len(),
        Datum::Padded(padded) => padded.text.len(),
        Datum::Folded(folded) => folded.text.len(),
        Datum::Bytes(bytes) => bytes.len(),
        Datum::Json(Jsonb::Tree(tree)) => json_footprint(tree),
        Datum::Json(stored) => stored.text().len(),
        Datum::Array(array) => bytes_of_all(&array.values),
        Datum::Record(record) => bytes_of_all(&record.values),
        other => crate::work::units(other) << 10,
    }
}

fn bytes_of_all(values: &[Datum]) -> usize {
    values.iter().map(copied_bytes).fold(values.len(), usize::saturating_add)
}

fn check_size(bytes: usize, work: &Work) -> Result<(), Error> {
    if bytes <= work.memory_limit() {
        return Ok(());
    }
    let most = work.memory_limit() >> 20;
    let message =
        format!("an array or record is larger than the {most} MiB that one client may take");
    Err(Error::new(state::PROGRAM_LIMIT, message))
}

/// Whether a value lies within more than so many arrays and objects.
fn is_deeper(json: &Json, levels: usize) -> bool {
    let is_too_deep = |inner: &Json| levels == 0 || is_deeper(inner, levels - 1);
    match json {
        Json::Array(items) => items.iter().any(is_too_deep),
        Json::Object(members) => members.iter().any(|(_, value)| is_too_deep(value)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_computed_document_is_as_deep_as_the_parser_allows() {
        let mut tree = Json::Null;
        for _ in 0..JSON_DEPTH + 3 {
            tree = Json::Array(vec![tree]);
            let is_parsed = Json::parse(&tree.to_string()).is_ok();
            assert_eq!(
                check_built(&Datum::json(tree.clone()), &Work::default()).is_ok(),
                is_parsed
            );
        }
    }
}
