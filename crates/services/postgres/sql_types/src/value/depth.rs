//! Depth: computed values may be nested only as deeply as parsed ones, since code that walks or
//! drops a value recurses.

use super::datum::Datum;
use super::json::Json;
use super::jsonb::Jsonb;
use crate::error::{Error, state};
use crate::limits::JSON_DEPTH;

pub(super) fn too_deep() -> Error {
    Error::new(state::TOO_COMPLEX, "stack depth limit exceeded")
        .hint(format!("JSON documents may be nested {JSON_DEPTH} levels deep."))
}

/// Must follow whatever builds a document. Other values pass at no cost.
#[inline]
pub fn check_depth(value: &Datum) -> Result<(), Error> {
    match value {
        Datum::Json(Jsonb::Tree(tree)) if is_deeper(tree, JSON_DEPTH) => Err(too_deep()),
        _ => Ok(()),
    }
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
            assert_eq!(check_depth(&Datum::json(tree.clone())).is_ok(), is_parsed);
        }
    }
}
