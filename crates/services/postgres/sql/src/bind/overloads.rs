//! Overloads: PostgreSQL's rules for choosing among the functions that can take a call's values.
//!
//! The rules are those of its manual, in the chapter "Type Conversion".

use sql_types::value::cast::{Strictness, strictness};
use sql_types::value::data_type::{DataType, builtin, category, oid};

/// Whether an input of this type takes the value without a written cast.
pub(super) fn takes(wanted: u32, given: u32) -> bool {
    match wanted {
        _ if given == oid::UNKNOWN => true,
        oid::ANYARRAY | oid::ANYCOMPATIBLEARRAY => category(given) == 'A',
        oid::ANYRANGE | oid::ANYMULTIRANGE => category(given) == 'R',
        oid::ANY | oid::ANYELEMENT | oid::ANYNONARRAY | oid::ANYCOMPATIBLE => true,
        _ => strictness(given, wanted) == Some(Strictness::Implicit),
    }
}

/// Keeps the candidates that fit best. Each has the types of its inputs, in the order of the
/// values, and all of them can take these. Several remain if the call is ambiguous.
pub(super) fn keep_best<T>(candidates: &mut Vec<(T, Vec<DataType>)>, given: &[DataType]) {
    let count = |wanted: &[DataType], counts: fn(DataType, DataType) -> bool| {
        given.iter().zip(wanted).filter(|(given, wanted)| counts(**given, **wanted)).count()
    };
    keep_greatest(candidates, |wanted| {
        count(wanted, |given, wanted| given.declared_oid() == wanted.declared_oid()) == given.len()
    });
    // From here on, a value of a domain counts as one of its base type.
    keep_greatest(candidates, |wanted| {
        count(wanted, |given, wanted| given.oid == wanted.declared_oid())
    });
    keep_greatest(candidates, |wanted| {
        count(wanted, |given, wanted| {
            let is_related = category(given.oid) == category(wanted.oid);
            given.oid == wanted.declared_oid() || is_related && is_preferred(wanted)
        })
    });
    for at in (0..given.len()).filter(|at| given[*at].oid == oid::UNKNOWN) {
        keep_greatest(candidates, |wanted| category(wanted[at].oid) == 'S');
        let mut categories = candidates.iter().map(|(_, wanted)| category(wanted[at].oid));
        if categories.next().is_some_and(|first| categories.all(|other| other == first)) {
            keep_greatest(candidates, |wanted| is_preferred(wanted[at]));
        }
    }
    // If all other values have one type, the literals may have it too.
    let mut known = given.iter().map(|kind| kind.oid).filter(|kind| *kind != oid::UNKNOWN);
    if let Some(common) = known.next().filter(|first| known.all(|other| other == *first)) {
        keep_greatest(candidates, |wanted| wanted.iter().all(|one| takes(one.oid, common)));
    }
}

fn is_preferred(kind: DataType) -> bool {
    builtin(kind.declared_oid()).is_some_and(|kind| kind.preferred)
}

fn keep_greatest<T, K: Ord>(
    candidates: &mut Vec<(T, Vec<DataType>)>,
    rank: impl Fn(&[DataType]) -> K,
) {
    let greatest = candidates.iter().map(|(_, wanted)| rank(wanted)).max();
    candidates.retain(|(_, wanted)| Some(rank(wanted)) == greatest);
}
