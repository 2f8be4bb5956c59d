//! `value operator ANY (array)` and `ALL`, for operators other than comparisons and text matching.

use sql_types::value::data_type::{DataType, oid::*};
use sql_types::value::datum::Datum;
use sql_types::work::units;

use super::{Function, function, resolve};
use crate::context::Context;
use crate::execute::evaluate::quantify;
use crate::outcome::Result;
use crate::plan::{Quantifier, Signature};

/// Both take the operator, the value and the array. No query can call them by name.
pub(crate) static FOR_ANY: Function =
    function("any", &[TEXT, ANY, ANY], BOOL, |c, a, s| holds(c, a, s, Quantifier::Any))
        .lenient()
        .stable();
pub(crate) static FOR_ALL: Function =
    function("all", &[TEXT, ANY, ANY], BOOL, |c, a, s| holds(c, a, s, Quantifier::All))
        .lenient()
        .stable();

fn holds(
    context: &mut Context,
    arguments: &[Datum],
    signature: &Signature,
    quantifier: Quantifier,
) -> Result<Datum> {
    let [Datum::Text(symbol), value, Datum::Array(array)] = arguments else {
        return Ok(Datum::Null);
    };
    let (operator, signature) =
        resolve(symbol, &[signature.arguments[1], DataType::plain(array.element)])?;
    let mut results = Vec::new();
    for element in &array.values {
        context.charge(1 + units(value) + units(element))?;
        results.push(match value.is_null() || element.is_null() {
            true => Datum::Null,
            false => operator.body.call(context, &[value.clone(), element.clone()], &signature)?,
        });
    }
    Ok(quantify(quantifier, results.into_iter()))
}
