//! Scores of sorted sets: their order, and the bounds of ranges.

use crate::arguments::check_name;
use crate::failure::{Result, refuse};
use crate::numbers;
use bytes::Bytes;
use std::ops::Bound;

pub(crate) use store::codec::{order_of, score_of};

/// `1.5`, `(1.5` without the score itself, or an infinity.
pub(crate) fn score_bound(text: &[u8]) -> Result<Bound<f64>> {
    let (number, is_open) = match text.strip_prefix(b"(") {
        Some(number) => (number, true),
        None => (text, false),
    };
    match numbers::float(number) {
        Some(score) if is_open => Ok(Bound::Excluded(score)),
        Some(score) => Ok(Bound::Included(score)),
        None => refuse("ERR min or max is not a float"),
    }
}

/// A bound among members: before all of them, at one, or after all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NameBound {
    First,
    Last,
    At(Bound<Bytes>),
}

pub(crate) fn name_bound(text: &Bytes) -> Result<NameBound> {
    check_name(text)?;
    match text.first() {
        Some(b'-') if text.len() == 1 => Ok(NameBound::First),
        Some(b'+') if text.len() == 1 => Ok(NameBound::Last),
        Some(b'[') => Ok(NameBound::At(Bound::Included(text.slice(1..)))),
        Some(b'(') => Ok(NameBound::At(Bound::Excluded(text.slice(1..)))),
        _ => refuse("ERR min or max not valid string range item"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_is_that_of_the_scores() {
        let scores =
            [f64::NEG_INFINITY, -1e300, -1.0, -1e-300, 0.0, 1e-300, 1.0, 1e300, f64::INFINITY];
        assert!(scores.iter().map(|score| order_of(*score)).is_sorted_by(|one, next| one < next));
        assert_eq!(order_of(-0.0), order_of(0.0));
        assert!(scores.iter().all(|score| score_of(order_of(*score)) == *score));
    }

    #[test]
    fn bounds_are_open_or_closed() {
        assert_eq!(score_bound(b"(1"), Ok(Bound::Excluded(1.0)));
        assert_eq!(score_bound(b"+inf"), Ok(Bound::Included(f64::INFINITY)));
        assert!(score_bound(b"x").is_err() && name_bound(&"a".into()).is_err());
        assert_eq!(name_bound(&"-".into()), Ok(NameBound::First));
        assert_eq!(name_bound(&"[a".into()), Ok(NameBound::At(Bound::Included("a".into()))));
    }
}
