//! Functions of `char(n)` that see the blanks that fill it up, unlike comparisons.
//!
//! The text lacks these blanks. The type of the call or the value tells how many there are.

use crate::functions::{CallContext, Function, Signature, function};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::value::text_form::padding;
use crate::work::Result;

use super::operator::{is_similar, like, matches, quantified};

pub static FUNCTIONS: &[Function] = &[
    function("octet_length", &[BPCHAR], INT4, |_, a, s| {
        let bytes = a[0].as_text().len() + padding(&a[0], s.arguments[0]);
        Ok(Datum::Int(bytes as i64))
    }),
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
        let (text, blanks) = (value.as_text(), padding(value, *kind));
        if blanks > 0 {
            context.charge(blanks / 64)?;
            *value = Datum::text(format!("{text}{}", " ".repeat(blanks)));
        }
    }
    Ok(arguments)
}
