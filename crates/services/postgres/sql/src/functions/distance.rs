//! btree_gist's `<->`: the absolute difference of two numbers or times.

use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;

use super::{Function, function, resolve};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::Signature;

pub(super) static FUNCTIONS: &[Function] = &[
    function("<->", &[INT2, INT2], INT2, distance),
    function("<->", &[INT4, INT4], INT4, distance),
    function("<->", &[INT8, INT8], INT8, distance),
    function("<->", &[FLOAT4, FLOAT4], FLOAT4, distance),
    function("<->", &[FLOAT8, FLOAT8], FLOAT8, distance),
    function("<->", &[DATE, DATE], INT4, distance),
    function("<->", &[TIME, TIME], INTERVAL, distance),
    function("<->", &[TIMESTAMP, TIMESTAMP], INTERVAL, distance),
    function("<->", &[TIMESTAMPTZ, TIMESTAMPTZ], INTERVAL, distance),
    function("<->", &[INTERVAL, INTERVAL], INTERVAL, distance),
    function("<->", &[OID, OID], OID, |_, a, _| {
        Ok(Datum::Int((a[0].as_int().unwrap_or(0) - a[1].as_int().unwrap_or(0)).abs()))
    }),
];

fn distance(context: &mut Context, pair: &[Datum], signature: &Signature) -> Result<Datum> {
    context.charge(10)?;
    let (minus, signature) = resolve("-", &signature.arguments)?;
    let greater_first = if pair[0] < pair[1] { [1, 0] } else { [0, 1] };
    minus.body.call(context, &greater_first.map(|at| pair[at].clone()), &signature)
}
