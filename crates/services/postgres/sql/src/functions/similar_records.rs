//! Record variables of programs compare only as far as their fields have the same types.
//!
//! Programs rely on that error: pgTAP tells by it that two queries have different columns.

use sql_types::error::state;
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::{Datum, Record};

use super::{Function, function};
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::plan::{Call, Expr, Signature};

/// Returns its first record if that compares with the second one. No query can call it.
static CHECK: Function =
    function("similar_record", &[oid::RECORD, oid::RECORD], oid::RECORD, |context, values, _| {
        if let [Datum::Record(one), Datum::Record(other)] = values {
            check(one, other, context)?;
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

/// The fields behind the first unequal ones do not count.
fn check(one: &Record, other: &Record, context: &Context) -> Result<()> {
    let types = one.fields.iter().zip(other.fields.iter());
    let types =
        types.map(|(one, other)| [one, other].map(|it| DataType::plain(it.1.settled().oid)));
    for (place, (types, values)) in types.zip(one.values.iter().zip(&other.values)).enumerate() {
        if types[0] != types[1] {
            let path = &context.settings.search_path;
            let [left, right] = types.map(|kind| context.known_catalog.shown_type(kind, path));
            let message = format!(
                "cannot compare dissimilar column types {left} and {right} at record column {}",
                place + 1
            );
            return refuse(state::DATATYPE_MISMATCH, message);
        }
        if values.0 != values.1 {
            return Ok(());
        }
    }
    if one.values.len() != other.values.len() {
        let message = "cannot compare record types with different numbers of columns";
        return refuse(state::DATATYPE_MISMATCH, message);
    }
    Ok(())
}
