//! Matching of `char(n)`: patterns see the blanks that fill it up, unlike comparisons.
//!
//! These blanks are not stored. The type of the call tells how many there are.

use crate::functions::{CallContext, Function, Signature, function};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::value::text_form::padding;
use crate::work::Result;

use super::operator::{is_similar, like, matches, quantified};

pub static FUNCTIONS: &[Function] = &[
    function("~", &[BPCHAR, TEXT], BOOL, |c, a, s| {
        padded(c, a, s).and_then(|a| matches(c, &a, false))
    }),
    function("~*", &[BPCHAR, TEXT], BOOL, |c, a, s| {
        padded(c, a, s).and_then(|a| matches(c, &a, true))
    }),
    function("~~", &[BPCHAR, TEXT], BOOL, |c, a, s| {
        let a = padded(c, a, s)?;
        Ok(Datum::Bool(like(c, a[0].as_text(), a[1].as_text(), false)?))
    }),
    function("~~*", &[BPCHAR, TEXT], BOOL, |c, a, s| {
        let a = padded(c, a, s)?;
        Ok(Datum::Bool(like(c, a[0].as_text(), a[1].as_text(), true)?))
    }),
    function("similar_to", &[BPCHAR, TEXT], BOOL, |c, a, s| {
        padded(c, a, s).and_then(|a| is_similar(c, &a))
    }),
    function("any_matches", &[TEXT, BPCHAR, ANYARRAY], BOOL, |c, a, s| {
        let a = padded(c, a, s)?;
        quantified(c, &a, true)
    }),
    function("all_match", &[TEXT, BPCHAR, ANYARRAY], BOOL, |c, a, s| {
        let a = padded(c, a, s)?;
        quantified(c, &a, false)
    }),
];

/// The arguments, with all blanks of the one that is a `char(n)`.
fn padded(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    signature: &Signature,
) -> Result<Vec<Datum>> {
    let mut arguments = arguments.to_vec();
    for (value, kind) in arguments.iter_mut().zip(&signature.arguments) {
        let Datum::Text(text) = &*value else { continue };
        let blanks = padding(text, *kind);
        if blanks > 0 {
            context.charge(blanks / 64)?;
            *value = Datum::text(format!("{text}{}", " ".repeat(blanks)));
        }
    }
    Ok(arguments)
}
