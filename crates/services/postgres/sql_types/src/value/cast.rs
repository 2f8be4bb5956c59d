//! Casts: which types become which others, when by themselves, and how.

use std::sync::Arc;

use super::array_text::check_array_bytes;
use super::bits;
use super::data_type::{
    DataType, category, display_name, element_of, is_catalog_vector, is_integer, is_textual,
    numeric_modifier, oid, relation_of_rows,
};
use super::date_time::{INFINITE_DATE, MICROS_PER_DAY, midnight_of};
use super::datum::padded::{loses_length, with_blanks};
use super::datum::{Array, Datum, Record};
use super::interval::Interval;
use super::interval_text::Range;
use super::json::Json;
use super::numeric::Numeric;
use super::text_form::{Forms, input, padding, string_bytes, to_text_within};
use super::zoned_time::ZonedTime;
use crate::error::{Error, state};
use crate::limits;

/// Where a cast happens without being written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Strictness {
    /// In any expression.
    Implicit,
    /// When a value is stored in a column.
    Assignment,
    /// Only where the client writes it.
    Explicit,
}

/// Whether values of a type are numbers of objects, shown by their names.
pub fn names_object(kind: u32) -> bool {
    matches!(
        kind,
        oid::OID
            | oid::REGCLASS
            | oid::REGTYPE
            | oid::REGPROC
            | oid::REGPROCEDURE
            | oid::REGNAMESPACE
            | oid::REGROLE
            | oid::REGCOLLATION
            | oid::REGOPER
            | oid::REGOPERATOR
            | oid::REGCONFIG
            | oid::REGDICTIONARY
    )
}

/// How freely `from` becomes `to`; `None` if it never does.
pub fn strictness(from: u32, to: u32) -> Option<Strictness> {
    use Strictness::{Assignment, Explicit, Implicit};
    if from == to || from == oid::UNKNOWN || matches!(to, oid::ANY | oid::RECORD | oid::UNKNOWN) {
        return Some(Implicit);
    }
    if let (Some(from), Some(to)) = (element_of(from), element_of(to)) {
        return strictness(from, to);
    }
    let rank = |number: u32| {
        let order = [oid::INT2, oid::INT4, oid::INT8, oid::NUMERIC, oid::FLOAT4, oid::FLOAT8];
        order.iter().position(|&member| member == number)
    };
    if let (Some(from), Some(to)) = (rank(from), rank(to)) {
        return Some(if from < to { Implicit } else { Assignment });
    }
    let textual =
        |kind: u32| matches!(kind, oid::TEXT | oid::VARCHAR | oid::BPCHAR | oid::NAME | oid::CHAR);
    if let Some(found) = super::rare_casts::strictness(from, to) {
        return Some(found);
    }
    match (from, to) {
        (oid::REGPROC, oid::REGPROCEDURE)
        | (oid::REGPROCEDURE, oid::REGPROC)
        | (oid::REGOPER, oid::REGOPERATOR)
        | (oid::REGOPERATOR, oid::REGOPER) => Some(Implicit),
        (oid::RECORD, _) if relation_of_rows(to).is_some() => Some(Implicit),
        (oid::CHAR, oid::TEXT) => Some(Implicit),
        (oid::CHAR, _) | (_, oid::CHAR) if textual(from) && textual(to) => Some(Assignment),
        _ if textual(from) && textual(to) => Some(Implicit),
        _ if is_integer(from) && names_object(to) => Some(Implicit),
        (oid::OID, _) if names_object(to) => Some(Implicit),
        _ if names_object(from) && to == oid::OID => Some(Implicit),
        _ if names_object(from) && matches!(to, oid::INT4 | oid::INT8) => Some(Assignment),
        (oid::TEXT | oid::VARCHAR, oid::REGCLASS) => Some(Implicit),
        (oid::DATE, oid::TIMESTAMP | oid::TIMESTAMPTZ)
        | (oid::TIMESTAMP, oid::TIMESTAMPTZ)
        | (oid::TIME, oid::INTERVAL)
        | (oid::CIDR, oid::INET)
        | (oid::BIT, oid::VARBIT)
        | (oid::VARBIT, oid::BIT)
        | (oid::PG_NODE_TREE, oid::TEXT) => Some(Implicit),
        (oid::TIMESTAMPTZ, oid::TIMESTAMP | oid::DATE | oid::TIME)
        | (oid::TIMESTAMP, oid::DATE | oid::TIME)
        | (oid::INTERVAL, oid::TIME)
        | (oid::INET, oid::CIDR)
        | (oid::JSON, oid::JSONB)
        | (oid::JSONB, oid::JSON) => Some(Assignment),
        (oid::BOOL, oid::INT4) | (oid::INT4, oid::BOOL | oid::CHAR) | (oid::CHAR, oid::INT4) => {
            Some(Explicit)
        }
        (oid::INT4 | oid::INT8, oid::BIT) | (oid::BIT, oid::INT4 | oid::INT8) => Some(Explicit),
        (oid::JSONB, _) if category(to) == 'N' || to == oid::BOOL => Some(Explicit),
        _ if element_of(from).unwrap_or(from) == oid::RECORD && textual(to) => Some(Assignment),
        _ if (textual(to) || to == oid::CITEXT) && category(from) != 'P' => Some(Assignment),
        _ if textual(from) && (category(to) != 'P' || to == oid::CSTRING) => Some(Explicit),
        (oid::CITEXT, _) if category(to) != 'P' => Some(Explicit),
        _ => None,
    }
}

/// Turns a value into another type. Both types come from [`strictness`].
pub fn cast(
    value: Datum,
    from: DataType,
    to: DataType,
    how: Strictness,
    forms: &Forms<'_>,
) -> Result<Datum, Error> {
    if value.is_null() {
        return Ok(value);
    }
    if let (Datum::Array(array), Some(element)) = (&value, element_of(to.oid)) {
        // Only the elements of a `char(n)` depend on their modifier.
        let modifier = if array.element == oid::BPCHAR { from.modifier } else { -1 };
        let elements = [(array.element, modifier), (element, to.modifier)];
        let mut array =
            cast_array(array, elements.map(|it| DataType::new(it.0, it.1)), how, forms)?;
        if is_catalog_vector(to.oid) {
            array = as_vector(array, to)?;
        }
        return Ok(Datum::Array(Arc::new(array)));
    }
    if let (Datum::Record(record), Some(_)) = (&value, relation_of_rows(to.oid)) {
        return to_row(record, to, how, forms);
    }
    let value = match value {
        Datum::Text(ref text) if loses_length(from, to) => with_blanks(text, padding(&value, from)),
        Datum::Padded(padded) if to.oid != oid::BPCHAR => Datum::Text(padded.text),
        value => value,
    };
    if super::rare_casts::strictness(from.oid, to.oid).is_some()
        && let Some(converted) = super::rare_casts::cast(&value, from, to, forms)
    {
        return fit(converted?, to, how);
    }
    cast_single(value, from, to, how, forms)
}

/// The casts that convert a value as a whole, and not its elements or fields.
fn cast_single(
    value: Datum,
    from: DataType,
    to: DataType,
    how: Strictness,
    forms: &Forms<'_>,
) -> Result<Datum, Error> {
    let converted = match (from.oid, to.oid) {
        (same, other) if same == other => value,
        (oid::CITEXT, other) if strictness(from.oid, other) == Some(Strictness::Explicit) => {
            return cast(Datum::text(value.as_text()), DataType::TEXT, to, how, forms);
        }
        (other, oid::CITEXT) if !is_textual(other) => {
            return input(cast(value, from, DataType::TEXT, how, forms)?.as_text(), to, forms);
        }
        (oid::INT2 | oid::INT4 | oid::INT8, other) if names_object(other) => to_oid(value, from)?,
        // The numbers of row types are too large for an integer, and wrap around.
        (other, oid::INT4) if names_object(other) => {
            Datum::Int((value.as_int().unwrap_or(0) as i32).into())
        }
        (oid::INT4, oid::BIT) => bits::from_integer(value.as_int().unwrap_or(0), 32, to),
        (oid::INT8, oid::BIT) => bits::from_integer(value.as_int().unwrap_or(0), 64, to),
        (oid::BIT, oid::INT4 | oid::INT8) => {
            let number = bits::to_integer(value.as_text(), to.oid);
            return number.ok_or_else(|| integer_out_of_range(to.oid));
        }
        (other, oid::BIT | oid::VARBIT) if is_textual(other) => bits::read_text(value.as_text())?,
        (_, oid::FLOAT4) if category(from.oid) == 'N' => Datum::Float(single(value.as_float())?),
        (_, oid::FLOAT8) if category(from.oid) == 'N' => Datum::Float(value.as_float()),
        (_, oid::NUMERIC) if category(from.oid) == 'N' => to_numeric(&value, from)?,
        (_, other) if is_integer(other) && category(from.oid) == 'N' => to_integer(&value, to)?,
        (oid::JSONB, other) if category(other) == 'N' || other == oid::BOOL => {
            return from_json(&value, to, how, forms);
        }
        (oid::BOOL, oid::INT4) => Datum::Int(i64::from(value.is_true())),
        (oid::INT4, oid::BOOL) => Datum::Bool(value.as_int() != Some(0)),
        (oid::INT4, oid::CHAR) => byte_of_number(&value)?,
        (oid::CHAR, oid::INT4) => number_of_byte(&value),
        (oid::JSON, oid::JSONB) => Datum::json(Json::parse(value.as_text())?),
        (oid::INTERVAL, oid::TIME) => time_within(value),
        (oid::TIME, oid::INTERVAL) => {
            Datum::Interval(Interval::from_micros(value.as_int().unwrap_or(0)))
        }
        (
            oid::DATE | oid::TIMESTAMP | oid::TIMESTAMPTZ,
            oid::DATE | oid::TIME | oid::TIMESTAMP | oid::TIMESTAMPTZ,
        ) => between_times(value.as_int().unwrap_or(0), from.oid, to.oid, forms)?,
        (oid::INET, oid::CIDR) => super::network::to_network(&value),
        (_, oid::JSON | oid::CHAR) if is_textual(from.oid) => {
            return input(value.as_text(), to, forms);
        }
        (_, other) if is_textual(other) && is_textual(from.oid) => value,
        (oid::BOOL, other) if is_textual(other) => Datum::text(value.is_true().to_string()),
        (oid::INET, other) if is_textual(other) => super::network::full_text(&value),
        (_, other) if is_textual(other) => {
            let plain = DataType::new(from.oid, from.modifier);
            Datum::text(to_text_within(&value, plain, forms, limits::TEXT_BYTES)?)
        }
        (other, _) if is_textual(other) => return input(value.as_text(), to, forms),
        _ => value,
    };
    fit(converted, to, how)
}

/// Negative integers stand for large numbers, long ones have to fit.
fn to_oid(value: Datum, from: DataType) -> Result<Datum, Error> {
    let number = value.as_int().unwrap_or(0);
    if from.oid != oid::INT8 {
        return Ok(Datum::Int(number & 0xffff_ffff));
    }
    let fits = u32::try_from(number).is_ok();
    if fits { Ok(value) } else { Err(Error::new(state::NUMERIC_OUT_OF_RANGE, "OID out of range")) }
}

/// What an interval has beside whole days.
fn time_within(interval: Datum) -> Datum {
    match &interval {
        Datum::Interval(interval) => Datum::Int(interval.micros.rem_euclid(MICROS_PER_DAY)),
        _ => interval,
    }
}

/// An integer as `"char"`.
fn byte_of_number(value: &Datum) -> Result<Datum, Error> {
    match value.as_int().and_then(|number| i8::try_from(number).ok()) {
        Some(0) => Ok(Datum::text("")),
        Some(number) => Ok(Datum::text(char::from(number.cast_unsigned()).to_string())),
        None => Err(Error::new(state::NUMERIC_OUT_OF_RANGE, "\"char\" out of range")),
    }
}

fn number_of_byte(value: &Datum) -> Datum {
    let first = value.as_text().bytes().next().unwrap_or(0);
    Datum::Int(i64::from(first.cast_signed()))
}

/// A record with the fields of a relation.
fn to_row(
    record: &Record,
    to: DataType,
    how: Strictness,
    forms: &Forms<'_>,
) -> Result<Datum, Error> {
    let fields = forms.catalog.row_fields(to.oid).unwrap_or_else(|| Arc::from([]));
    if Arc::ptr_eq(&fields, &record.fields) || *fields == *record.fields {
        return Ok(Datum::Record(Arc::new(record.clone())));
    }
    if record.values.len() != fields.len() {
        let name = forms.catalog.shown_type(to, forms.search_path);
        let many = if record.values.len() > fields.len() { "many" } else { "few" };
        let message = format!("cannot cast type record to {name}");
        return Err(Error::new(state::CANNOT_COERCE, message)
            .detail(format!("Input has too {many} columns.")));
    }
    let values = record.values.iter().zip(record.fields.iter()).zip(fields.iter());
    let values = values.map(|((value, (_, from)), (_, to))| {
        // A literal has no type yet.
        let from = if from.oid == oid::UNKNOWN { DataType::TEXT } else { *from };
        if !value.is_null() && strictness(from.oid, to.oid).is_none() {
            // Without a cast, only the text can give a valid value of the field's type.
            return input(&to_text_within(value, from, forms, limits::TEXT_BYTES)?, *to, forms);
        }
        cast(value.clone(), from, *to, how, forms)
    });
    let values = values.collect::<Result<_, _>>()?;
    Ok(Datum::Record(Arc::new(Record { fields, values })))
}

fn cast_array(
    array: &Array,
    [from, to]: [DataType; 2],
    how: Strictness,
    forms: &Forms<'_>,
) -> Result<Array, Error> {
    let values = array.values.iter().map(|value| cast(value.clone(), from, to, how, forms));
    let values: Vec<Datum> = values.collect::<Result<_, _>>()?;
    let bytes = values.iter().map(|value| string_bytes(value, to));
    check_array_bytes(bytes.fold(0, usize::saturating_add))?;
    let dimensions = array.dimensions.clone();
    Ok(Array { element: to.oid, dimensions, values })
}

/// An `oidvector` or `int2vector` counts from 0, and equals only an array that does.
fn as_vector(array: Array, to: DataType) -> Result<Array, Error> {
    if array.dimensions.len() > 1 || array.values.iter().any(Datum::is_null) {
        let message = format!("array is not a valid {}", display_name(to));
        return Err(Error::new(state::DATATYPE_MISMATCH, message));
    }
    Ok(Array::list(array.element, 0, array.values))
}

fn from_json(
    value: &Datum,
    to: DataType,
    how: Strictness,
    forms: &Forms<'_>,
) -> Result<Datum, Error> {
    let Datum::Json(json) = value else { return Ok(Datum::Null) };
    match &**json.tree()? {
        Json::Number(number) if to.oid != oid::BOOL => {
            cast(Datum::numeric(number.clone()), DataType::plain(oid::NUMERIC), to, how, forms)
        }
        Json::Bool(value) if to.oid == oid::BOOL => Ok(Datum::Bool(*value)),
        other => {
            let message =
                format!("cannot cast jsonb {} to type {}", other.type_name(), display_name(to));
            Err(Error::new(state::INVALID_PARAMETER_VALUE, message))
        }
    }
}

fn single(value: f64) -> Result<f64, Error> {
    let narrow = value as f32;
    if narrow.is_infinite() && value.is_finite() {
        return Err(Error::new(state::NUMERIC_OUT_OF_RANGE, "value out of range: overflow"));
    }
    if narrow == 0.0 && value != 0.0 {
        return Err(Error::new(state::NUMERIC_OUT_OF_RANGE, "value out of range: underflow"));
    }
    Ok(f64::from(narrow))
}

fn to_numeric(value: &Datum, from: DataType) -> Result<Datum, Error> {
    let Datum::Float(float) = value else { return Ok(Datum::numeric(value.as_numeric())) };
    Ok(Datum::numeric(Numeric::from_float(*float, if from.oid == oid::FLOAT4 { 6 } else { 15 })?))
}

/// Whether an integer of this type can hold the value.
pub fn fits(value: i64, kind: u32) -> bool {
    match kind {
        oid::INT2 => i16::try_from(value).is_ok(),
        oid::INT4 => i32::try_from(value).is_ok(),
        _ => true,
    }
}

pub fn integer_out_of_range(kind: u32) -> Error {
    let message = format!("{} out of range", display_name(DataType::plain(kind)));
    Error::new(state::NUMERIC_OUT_OF_RANGE, message)
}

fn to_integer(value: &Datum, to: DataType) -> Result<Datum, Error> {
    let integer = match value {
        Datum::Int(value) => Some(*value),
        Datum::Float(value) => {
            let rounded = value.round_ties_even();
            // 2^63 is the first float that is too large.
            (-9_223_372_036_854_775_808.0..9_223_372_036_854_775_808.0)
                .contains(&rounded)
                .then_some(rounded as i64)
        }
        Datum::Numeric(number) if !number.is_finite() => {
            let what = if number.is_nan() { "NaN" } else { "infinity" };
            let message = format!("cannot convert {what} to {}", display_name(to));
            return Err(Error::new(state::FEATURE_NOT_SUPPORTED, message));
        }
        other => other.as_numeric().to_integer(),
    };
    let integer = integer.filter(|&value| fits(value, to.oid));
    integer.map(Datum::Int).ok_or_else(|| integer_out_of_range(to.oid))
}

/// An infinite time has no time of day.
fn between_times(value: i64, from: u32, to: u32, forms: &Forms<'_>) -> Result<Datum, Error> {
    let zone = &forms.style.zone;
    let local = match from {
        oid::DATE => midnight_of(value)?,
        oid::TIMESTAMPTZ => zone.to_local(value),
        _ => value,
    };
    if matches!(local, i64::MAX | i64::MIN) {
        return Ok(match to {
            oid::DATE => Datum::Int(INFINITE_DATE * local.signum()),
            oid::TIME => Datum::Null,
            _ => Datum::Int(local),
        });
    }
    Ok(Datum::Int(match to {
        oid::DATE => local.div_euclid(MICROS_PER_DAY),
        oid::TIME => local.rem_euclid(MICROS_PER_DAY),
        oid::TIMESTAMPTZ => zone.to_utc(local),
        _ => local,
    }))
}

/// Makes a value of the right type obey its modifier: length, precision, digits of a second.
pub fn fit(value: Datum, to: DataType, how: Strictness) -> Result<Datum, Error> {
    match (&value, to.oid) {
        (Datum::Text(text), oid::BPCHAR) if to.modifier < 0 => Ok(with_blanks(text, 0)),
        (Datum::Padded(padded), oid::BPCHAR) if to.modifier >= 0 => {
            fit(Datum::Text(padded.text.clone()), to, how)
        }
        (Datum::Text(text), oid::VARCHAR | oid::BPCHAR) => {
            let trimmed = if to.oid == oid::BPCHAR { text.trim_end_matches(' ') } else { text };
            let fitting = fit_text(trimmed, to, how)?;
            Ok(if fitting.len() == text.len() { value } else { Datum::text(fitting) })
        }
        (Datum::Bytes(_), oid::VECTOR | oid::HALFVEC) => crate::vector::fit(value, to),
        (Datum::Text(_), oid::BIT | oid::VARBIT) => {
            bits::fit(value, to, how == Strictness::Explicit)
        }
        (Datum::Numeric(number), oid::NUMERIC) if to.modifier >= 4 => {
            let (precision, scale) = numeric_modifier(to.modifier);
            Ok(Datum::numeric(number.fit(precision, scale)?))
        }
        (Datum::Interval(interval), oid::INTERVAL) if to.modifier >= 0 => {
            Ok(Datum::Interval(Range::of_modifier(to.modifier).fit(*interval)))
        }
        (Datum::Int(micros), oid::TIMESTAMP | oid::TIMESTAMPTZ | oid::TIME)
            if (0..6).contains(&to.modifier) && *micros != i64::MAX && *micros != i64::MIN =>
        {
            Ok(Datum::Int(rounded(*micros, to)))
        }
        (Datum::Int(packed), oid::TIMETZ) if (0..6).contains(&to.modifier) => {
            let time = ZonedTime::unpacked(*packed);
            Ok(Datum::Int(ZonedTime { micros: rounded(time.micros, to), ..time }.packed()))
        }
        _ => Ok(value),
    }
}

/// Microseconds with the digits of a second that the type has. Ties go away from the year 2000.
fn rounded(micros: i64, to: DataType) -> i64 {
    let unit = 10_i64.pow(6 - to.modifier.unsigned_abs());
    micros.checked_add(unit / 2 * micros.signum()).map_or(micros, |sum| sum / unit * unit)
}

fn fit_text(text: &str, to: DataType, how: Strictness) -> Result<&str, Error> {
    let length = (to.modifier - 4).max(0).unsigned_abs() as usize;
    if to.modifier < 4 || text.len() <= length {
        return Ok(text);
    }
    let Some((end, _)) = text.char_indices().nth(length) else { return Ok(text) };
    if how != Strictness::Explicit && !text[end..].trim_end_matches(' ').is_empty() {
        let name = if to.oid == oid::BPCHAR { "character" } else { "character varying" };
        let message = format!("value too long for type {name}({length})");
        return Err(Error::new(state::STRING_TOO_LONG, message));
    }
    Ok(&text[..end])
}
