//! Record variables, and rows of two named types, compare only if their fields have the same types.
//!
//! Programs rely on that error: pgTAP tells by it that two queries have different columns.

use sql_types::error::state;
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::plan::{Call, Expr, Signature};

/// Returns its first record if that compares with the second one. No query can call it.
static CHECK: Function =
    function("similar_record", &[oid::RECORD, oid::RECORD], oid::RECORD, |context, values, _| {
        if let [Datum::Record(one), Datum::Record(other)] = values {
            let differs = |place: usize| one.values.get(place) != other.values.get(place);
            check([&one.fields, &other.fields], differs, context)?;
        }
        Ok(values[0].clone())
    })
    .lenient()
    .stable();

/// The left side of a comparison, with its check. Both sides are variables.
pub(crate) fn checked(left: Expr, right: Expr) -> Expr {
    let record = DataType::plain(oid::RECORD);
    let signature = Signature { arguments: vec![record; 2], result: record, spreads: false };
    Expr::Call(Box::new(Call { function: &CHECK, arguments: vec![left, right], signature }))
}

/// Passes unless both are row types, and their fields differ.
pub(crate) fn check_row_types(types: [DataType; 2], context: &Context) -> Result<()> {
    match types.map(|kind| context.known_catalog.row_fields(kind.oid)) {
        [Some(one), Some(other)] => check([&one, &other], |_| false, context),
        _ => Ok(()),
    }
}

/// The fields behind the first one that `differs` do not count.
fn check(
    [one, other]: [&[(String, DataType)]; 2],
    differs: impl Fn(usize) -> bool,
    context: &Context,
) -> Result<()> {
    for (place, (one, other)) in one.iter().zip(other).enumerate() {
        let types = [one, other].map(|field| DataType::plain(field.1.settled().oid));
        if types[0] != types[1] {
            let [left, right] = types.map(|kind| context.type_name(kind));
            let message = format!(
                "cannot compare dissimilar column types {left} and {right} at record column {}",
                place + 1
            );
            return refuse(state::DATATYPE_MISMATCH, message);
        }
        if differs(place) {
            return Ok(());
        }
    }
    if one.len() != other.len() {
        let message = "cannot compare record types with different numbers of columns";
        return refuse(state::DATATYPE_MISMATCH, message);
    }
    Ok(())
}
