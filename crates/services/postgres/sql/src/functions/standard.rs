//! The functions that the views of `information_schema` are made of.

use sql_types::value::data_type::numeric_modifier;
use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;
use sql_types::value::interval_text::Range;

use super::definition::number;
use super::{Function, function};
use crate::outcome::Result;

/// Those with an oid and an integer take a type and its modifier.
pub(super) static FUNCTIONS: &[Function] = &[
    function("_pg_truetypid", &[RECORD, RECORD], OID, |_, a, _| {
        Ok(of_domain_or_column(a, "typbasetype", "atttypid"))
    }),
    function("_pg_truetypmod", &[RECORD, RECORD], INT4, |_, a, _| {
        Ok(of_domain_or_column(a, "typtypmod", "atttypmod"))
    }),
    function("_pg_char_max_length", &[OID, INT4], INT4, |_, a, _| of_type(a, length)),
    function("_pg_char_octet_length", &[OID, INT4], INT4, |_, a, _| of_type(a, octets)),
    function("_pg_numeric_precision", &[OID, INT4], INT4, |_, a, _| of_type(a, precision)),
    function("_pg_numeric_precision_radix", &[OID, INT4], INT4, |_, a, _| of_type(a, radix)),
    function("_pg_numeric_scale", &[OID, INT4], INT4, |_, a, _| of_type(a, scale)),
    function("_pg_datetime_precision", &[OID, INT4], INT4, |_, a, _| of_type(a, fraction)),
    function("_pg_interval_type", &[OID, INT4], TEXT, |_, a, _| {
        let range = Range::of_modifier(modifier(&a[1]).unwrap_or(-1)).name();
        let fields = range.strip_prefix(' ').filter(|_| number(&a[0]) == INTERVAL);
        Ok(fields.map_or(Datum::Null, |fields| Datum::text(fields.to_uppercase())))
    }),
];

fn modifier(value: &Datum) -> Option<i32> {
    i32::try_from(value.as_int()?).ok().filter(|modifier| *modifier >= 0)
}

fn of_type(arguments: &[Datum], property: fn(u32, Option<i32>) -> Option<i32>) -> Result<Datum> {
    let found = property(number(&arguments[0]), modifier(&arguments[1]));
    Ok(found.map_or(Datum::Null, |found| Datum::Int(found.into())))
}

fn length(kind: u32, modifier: Option<i32>) -> Option<i32> {
    match kind {
        BPCHAR | VARCHAR => Some(modifier? - 4),
        BIT | VARBIT => modifier,
        _ => None,
    }
}

/// A character has up to four bytes in UTF-8.
fn octets(kind: u32, modifier: Option<i32>) -> Option<i32> {
    let most = length(kind, modifier).map_or(1 << 30, |length| length.saturating_mul(4));
    matches!(kind, TEXT | BPCHAR | VARCHAR).then_some(most)
}

fn precision(kind: u32, modifier: Option<i32>) -> Option<i32> {
    match kind {
        INT2 => Some(16),
        INT4 => Some(32),
        INT8 => Some(64),
        FLOAT4 => Some(24),
        FLOAT8 => Some(53),
        NUMERIC => numeric_modifier(modifier?).0.try_into().ok(),
        _ => None,
    }
}

fn radix(kind: u32, _: Option<i32>) -> Option<i32> {
    if kind == NUMERIC { Some(10) } else { precision(kind, None).map(|_| 2) }
}

/// A negative scale is shown without its sign, as its eleven bits.
fn scale(kind: u32, modifier: Option<i32>) -> Option<i32> {
    match kind {
        INT2 | INT4 | INT8 => Some(0),
        NUMERIC => Some(numeric_modifier(modifier?).1 & 0x7ff),
        _ => None,
    }
}

/// The digits of a second.
fn fraction(kind: u32, modifier: Option<i32>) -> Option<i32> {
    let digits = modifier.map(|modifier| modifier & 0xffff).filter(|digits| *digits <= 6);
    match kind {
        DATE => Some(0),
        TIME | TIMETZ | TIMESTAMP | TIMESTAMPTZ | INTERVAL => Some(digits.unwrap_or(6)),
        _ => None,
    }
}

/// A field of the second row if that is a domain, or one of the first row.
fn of_domain_or_column(rows: &[Datum], of_domain: &str, of_column: &str) -> Datum {
    let field = |row: &Datum, name: &str| match row {
        Datum::Record(record) => {
            let place = record.fields.iter().position(|(field, _)| field == name);
            place.map_or(Datum::Null, |place| record.values[place].clone())
        }
        _ => Datum::Null,
    };
    match field(&rows[1], "typtype") {
        Datum::Text(kind) if &*kind == "d" => field(&rows[1], of_domain),
        _ => field(&rows[0], of_column),
    }
}
