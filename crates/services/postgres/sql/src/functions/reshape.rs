//! Converts stored values of a composite type that has gained or lost attributes.
//!
//! A *shape* describes the conversion. It is NULL for a value that stays, or else has two elements
//! for each new field: its old position, NULL if it had none, and its own shape.

use std::sync::Arc;

use sql_types::functions::operator::elements;
use sql_types::value::composite::{name_fields, relation_within};
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::catalog::Catalog;
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{Call, Expr, Signature};

/// No query can call it.
static RESHAPE: Function = function("reshape", &[oid::ANY, oid::ANY], oid::ANY, |c, a, s| {
    let mut value = a[0].clone();
    apply(&mut value, &a[1]);
    name_fields(&mut value, s.result.oid, &*c.known_catalog);
    Ok(value)
});

/// The value of a column that was stored with the types of `before`, for the current ones.
pub(crate) fn reshaped(
    context: &mut Context,
    before: &Catalog,
    column: usize,
    kind: DataType,
) -> Result<Expr> {
    let arguments = vec![Expr::Column(column), Expr::Constant(shape(context, before, kind.oid)?)];
    let signature =
        Signature { arguments: vec![kind, DataType::UNKNOWN], result: kind, spreads: false };
    Ok(Expr::Call(Box::new(Call { function: &RESHAPE, arguments, signature })))
}

fn shape(context: &mut Context, before: &Catalog, kind: u32) -> Result<Datum> {
    let after = context.known_catalog.clone();
    let both = relation_within(kind).and_then(|oid| before.relation(oid).zip(after.relation(oid)));
    let Some((old, new)) = both else { return Ok(Datum::Null) };
    let mut parts = Vec::new();
    for (place, column) in new.live_columns() {
        context.charge(1)?;
        let source = old.live_columns().position(|(known, _)| known == place);
        parts.push(source.map_or(Datum::Null, |source| Datum::Int(source as i64)));
        parts.push(shape(context, before, column.data_type.oid)?);
    }
    Ok(Datum::array(oid::ANY, parts))
}

fn apply(value: &mut Datum, shape: &Datum) {
    match value {
        _ if shape.is_null() => {}
        Datum::Array(array) => {
            Arc::make_mut(array).values.iter_mut().for_each(|element| apply(element, shape));
        }
        Datum::Record(record) => {
            let field = |[source, shape]: &[Datum; 2]| {
                let old = source.as_int().and_then(|source| record.values.get(source as usize));
                let mut field = old.cloned().unwrap_or_default();
                apply(&mut field, shape);
                field
            };
            Arc::make_mut(record).values =
                elements(shape).as_chunks().0.iter().map(field).collect();
        }
        _ => {}
    }
}
