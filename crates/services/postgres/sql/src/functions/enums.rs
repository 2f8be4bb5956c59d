//! Functions over the labels of an enum. The type of an argument tells which one; its value may be
//! NULL.

use sql_types::error::state;
use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::plan::Signature;

pub(super) static FUNCTIONS: &[Function] = &[
    function("enum_range", &[ANYELEMENT], ANYARRAY, |c, _, s| range(c, &[], s)).stable().lenient(),
    function("enum_range", &[ANYELEMENT, ANYELEMENT], ANYARRAY, range).stable().lenient(),
    function("enum_first", &[ANYELEMENT], ANYELEMENT, |c, _, s| {
        Ok(labels(c, s)?.first().cloned().unwrap_or_default())
    })
    .stable()
    .lenient(),
    function("enum_last", &[ANYELEMENT], ANYELEMENT, |c, _, s| {
        Ok(labels(c, s)?.pop().unwrap_or_default())
    })
    .stable()
    .lenient(),
];

/// All labels in their order.
fn labels(context: &mut Context, signature: &Signature) -> Result<Vec<Datum>> {
    let catalog = context.catalog()?;
    match catalog.enums.get(&signature.arguments[0].oid) {
        Some(found) => Ok(found.labels.iter().map(|label| Datum::Int(label.position)).collect()),
        None => refuse(state::DATATYPE_MISMATCH, "the argument is no value of an enum"),
    }
}

/// The labels between two, which are among them; NULL stands for the first or last one.
fn range(context: &mut Context, ends: &[Datum], signature: &Signature) -> Result<Datum> {
    let mut labels = labels(context, signature)?;
    if let [first, last] = ends {
        labels.retain(|label| {
            (first.is_null() || first <= label) && (last.is_null() || label <= last)
        });
    }
    Ok(Datum::array(signature.arguments[0].oid, labels))
}
