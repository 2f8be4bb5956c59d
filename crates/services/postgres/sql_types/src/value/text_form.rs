//! Text form: what clients write for a value, and what they are shown.

mod shortest_float;

use std::convert::Infallible;
use std::sync::Arc;

use super::array_text;
use super::data_type::{DataType, display_name, element_of, is_textual, oid, relation_of_rows};
use super::date_style::{DateStyle, write_date, write_timestamp};
use super::date_text::{self, Around, DateOrder};
use super::date_time::{INFINITE_DATE, MICROS_PER_DAY, MICROS_PER_SECOND, write_time};
use super::datum::Datum;
use super::interval_text::{self, IntervalStyle};
use super::json::Json;
use super::log_position;
use super::network;
use super::numeric::Numeric;
use super::range;
use super::time_zone::Zone;
use super::type_catalog::{RoleNames, TypeCatalog};
use super::zoned_time::ZonedTime;
use crate::error::{Error, state};
use crate::transaction_snapshot::TransactionSnapshot;
use crate::work::check_written;
use crate::{geometry, ltree, vector};

/// The settings that forms depend on.
#[derive(Clone, Debug)]
pub struct Style {
    pub zone: Zone,
    pub bytea_escape: bool,
    /// Floats show 15 digits, not all that tell them apart.
    pub rounded_floats: bool,
    pub interval_style: IntervalStyle,
    pub date_style: DateStyle,
    /// How `01/02/2026` is read.
    pub date_order: DateOrder,
}

impl Default for Style {
    fn default() -> Self {
        Self {
            zone: Zone::utc(),
            bytea_escape: false,
            rounded_floats: false,
            interval_style: IntervalStyle::Postgres,
            date_style: DateStyle::Iso,
            date_order: DateOrder::Mdy,
        }
    }
}

/// What reading and writing values needs to know.
#[derive(Clone, Copy)]
pub struct Forms<'a> {
    pub style: &'a Style,
    pub catalog: &'a dyn TypeCatalog,
    /// `None` knows roles by their numbers only.
    pub roles: Option<&'a dyn RoleNames>,
    pub search_path: &'a [String],
    /// For `now` and `today`, in microseconds since 2000-01-01 UTC.
    pub now: i64,
}

fn role_named(text: &str, forms: &Forms<'_>) -> Option<u32> {
    let [name] = &crate::identifier::split_name(text)[..] else { return None };
    forms.roles?.role_named(name)
}

fn name_of(value: i64, kind: u32, forms: &Forms<'_>) -> Option<String> {
    let role =
        || forms.roles.filter(|_| kind == oid::REGROLE)?.name_of_role(value.try_into().ok()?);
    let role = role().map(|name| crate::identifier::quoted(&name));
    role.or_else(|| forms.catalog.name_of(value, kind, forms.search_path))
}

pub fn invalid_text(data_type: DataType, text: &str) -> Error {
    let name = display_name(DataType::plain(data_type.oid));
    Error::new(state::INVALID_TEXT, format!("invalid input syntax for type {name}: \"{text}\""))
}

fn out_of_range(text: &str, data_type: DataType) -> Error {
    let name = display_name(data_type);
    let message = format!("value \"{text}\" is out of range for type {name}");
    Error::new(state::NUMERIC_OUT_OF_RANGE, message)
}

/// Reads a value that a client wrote as text, and fits it into the type's modifier.
pub fn input(text: &str, data_type: DataType, forms: &Forms<'_>) -> Result<Datum, Error> {
    let invalid = || invalid_text(data_type, text);
    let value = match data_type.oid {
        oid::BOOL => Datum::Bool(read_bool(text).ok_or_else(invalid)?),
        oid::INT2 | oid::INT4 | oid::INT8 => return read_integer(text, data_type),
        oid::OID | oid::XID | 29 | oid::XID8 => {
            let number: i128 = text.trim().parse().map_err(|_| invalid())?;
            let largest = if data_type.oid == oid::XID8 { i64::MAX } else { 0xffff_ffff };
            let number = i64::try_from(number).ok();
            let number = number.filter(|number| (i64::from(i32::MIN)..=largest).contains(number));
            let number = number.ok_or_else(|| out_of_range(text, data_type))?;
            Datum::Int(if number < 0 { number & 0xffff_ffff } else { number })
        }
        oid::FLOAT4 | oid::FLOAT8 => Datum::Float(read_float(text, data_type)?),
        oid::NUMERIC => Datum::numeric(Numeric::parse(text).ok_or_else(invalid)??),
        oid::BYTEA => Datum::Bytes(read_bytea(text)?.into()),
        oid::UUID => Datum::Bytes(read_uuid(text).ok_or_else(invalid)?.into()),
        oid::PG_SNAPSHOT | oid::TXID_SNAPSHOT => TransactionSnapshot::parse(text)
            .ok_or_else(|| invalid_text(DataType::plain(oid::PG_SNAPSHOT), text))?
            .to_value(),
        oid::PG_LSN => log_position::read_text(text).ok_or_else(invalid)?,
        oid::TID => super::row_key::read_text(text).ok_or_else(invalid)?,
        oid::INET | oid::CIDR => network::read_text(text, data_type)?,
        oid::BIT | oid::VARBIT => super::bits::read_text(text)?,
        oid::JSONPATH => Datum::text(crate::json_path::settled(text)?),
        oid::CITEXT => Datum::Folded(super::folded::Folded::new(text)),
        oid::HSTORE => super::hstore::read_text(text)?,
        oid::MACADDR | oid::MACADDR8 => super::mac_address::read_text(text, data_type)?,
        oid::VECTOR | oid::HALFVEC => vector::read_text(text, data_type)?,
        oid::LTREE | oid::LQUERY | oid::LTXTQUERY => ltree::read_text(text, data_type.oid)?,
        oid::CUBE | oid::EARTH => crate::cube::read_text(text, data_type.oid)?,
        oid::POINT | oid::BOX | oid::CIRCLE => geometry::read_text(text, data_type)?,
        oid::TIMETZ => read_zoned_time(text, forms)?,
        oid::TSVECTOR => crate::search::vector::read_text(text)?,
        other if range::bound_type(other).is_some() => range::read(text, data_type, forms)?,
        other if range::range_of(other).is_some() => {
            range::read_multirange(text, data_type, forms)?
        }
        oid::TSQUERY => crate::search::query_text::read_text(text)?,
        oid::DATE | oid::TIME | oid::TIMESTAMP | oid::TIMESTAMPTZ => {
            read_temporal(text, data_type.oid, forms)?
        }
        oid::INTERVAL => {
            let range = interval_text::Range::of_modifier(data_type.modifier);
            Datum::Interval(interval_text::read(text, range, forms.style.interval_style)?)
        }
        oid::JSON => read_json(text)?,
        oid::JSONB => Datum::json(Json::parse(text)?),
        oid::CHAR => Datum::text(one_byte(text)),
        oid::NAME => Datum::text(cut(text, 63)),
        oid::INT2VECTOR | oid::OIDVECTOR => {
            let element = element_of(data_type.oid).unwrap_or(oid::INT2);
            let numbers = text.split_whitespace().map(|word| word.parse().map(Datum::Int));
            let values: Vec<Datum> = numbers.collect::<Result<_, _>>().map_err(|_| invalid())?;
            Datum::Array(Arc::new(super::datum::Array::list(element, 0, values)))
        }
        other if is_textual(other) => Datum::text(text),
        other if element_of(other).is_some() => return array_text::read(text, data_type, forms),
        other if relation_of_rows(other).is_some() => {
            return array_text::read_record(text, data_type, forms);
        }
        oid::REGROLE if let Some(role) = role_named(text, forms) => Datum::Int(role.into()),
        other => return forms.catalog.value_named(text, other, forms.search_path),
    };
    super::cast::fit(value, data_type, super::cast::Strictness::Assignment)
}

/// The text stays, whatever its numbers are.
fn read_json(text: &str) -> Result<Datum, Error> {
    let tolerated = [state::NUMERIC_OUT_OF_RANGE, state::UNTRANSLATABLE];
    match Json::parse(text) {
        Err(error) if !tolerated.contains(&error.code) => Err(error),
        _ => Ok(Datum::text(text)),
    }
}

/// The value of a "char": `\101` is A, and bytes that are no letters stay as they are written.
fn one_byte(text: &str) -> String {
    let digits = text.strip_prefix('\\').filter(|digits| digits.len() == 3);
    match digits.and_then(|digits| u8::from_str_radix(digits, 8).ok()) {
        Some(0) => String::new(),
        Some(byte) if byte.is_ascii() => char::from(byte).to_string(),
        Some(_) => text.to_owned(),
        None => text.chars().next().map(String::from).unwrap_or_default(),
    }
}

/// At most `bytes` bytes, ending with a whole character.
pub fn cut(text: &str, bytes: usize) -> &str {
    let mut end = text.len().min(bytes);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

/// Accepts each spelling that PostgreSQL does, such as `on`, `Yes` or `tru`.
pub fn read_bool(text: &str) -> Option<bool> {
    let text = text.trim().to_ascii_lowercase();
    let is = |word: &str, least: usize| text.len() >= least && word.starts_with(&text);
    if is("true", 1) || is("yes", 1) || is("on", 2) || text == "1" {
        return Some(true);
    }
    (is("false", 1) || is("no", 1) || is("off", 2) || text == "0").then_some(false)
}

fn read_integer(text: &str, data_type: DataType) -> Result<Datum, Error> {
    let trimmed = text.trim();
    let digits = trimmed.strip_prefix(['-', '+']).unwrap_or(trimmed);
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(invalid_text(data_type, text));
    }
    let value = trimmed.parse().ok().filter(|&value| super::cast::fits(value, data_type.oid));
    value.map(Datum::Int).ok_or_else(|| out_of_range(text, data_type))
}

pub(crate) fn read_float(text: &str, data_type: DataType) -> Result<f64, Error> {
    let trimmed = text.trim();
    // Rounding twice could give the neighbor of the nearest `real`.
    let is_single = data_type.oid == oid::FLOAT4;
    let value = if is_single { trimmed.parse::<f32>().map(f64::from) } else { trimmed.parse() };
    let value = value.map_err(|_| invalid_text(data_type, text))?;
    let named = trimmed.contains(['n', 'N']);
    let mantissa = trimmed.split(['e', 'E']).next().unwrap_or_default();
    let lost = value == 0.0 && mantissa.bytes().any(|byte| (b'1'..=b'9').contains(&byte));
    if !named && (value.is_infinite() || lost) {
        let name = display_name(data_type);
        let message = format!("\"{trimmed}\" is out of range for type {name}");
        return Err(Error::new(state::NUMERIC_OUT_OF_RANGE, message));
    }
    Ok(value)
}

pub fn read_hex(text: &str) -> Result<Vec<u8>, Error> {
    let invalid = |message: String| Error::new(state::INVALID_PARAMETER_VALUE, message);
    let mut digits = Vec::with_capacity(text.len());
    for letter in text.chars().filter(|letter| !letter.is_ascii_whitespace()) {
        let digit = letter.to_digit(16).and_then(|digit| u8::try_from(digit).ok());
        let message = || invalid(format!("invalid hexadecimal digit: \"{letter}\""));
        digits.push(digit.ok_or_else(message)?);
    }
    if digits.len() % 2 == 1 {
        return Err(invalid("invalid hexadecimal data: odd number of digits".to_owned()));
    }
    Ok(digits.as_chunks::<2>().0.iter().map(|pair| pair[0] << 4 | pair[1]).collect())
}

pub fn read_bytea(text: &str) -> Result<Vec<u8>, Error> {
    if let Some(digits) = text.strip_prefix("\\x") {
        return read_hex(digits);
    }
    let (mut result, mut rest) = (Vec::new(), text.as_bytes());
    while let Some((&first, tail)) = rest.split_first() {
        rest = match (first, tail) {
            (b'\\', [b'\\', tail @ ..]) => {
                result.push(b'\\');
                tail
            }
            (b'\\', [a @ b'0'..=b'3', b @ b'0'..=b'7', c @ b'0'..=b'7', tail @ ..]) => {
                result.push((a - b'0') * 64 + (b - b'0') * 8 + (c - b'0'));
                tail
            }
            (b'\\', _) => {
                let message = "invalid input syntax for type bytea";
                return Err(Error::new(state::INVALID_TEXT, message));
            }
            _ => {
                result.push(first);
                tail
            }
        };
    }
    Ok(result)
}

/// Hyphens may stand behind each group of four digits, and braces around all.
fn read_uuid(text: &str) -> Option<Vec<u8>> {
    let inner = match text.strip_prefix('{') {
        Some(rest) => rest.strip_suffix('}')?,
        None => text,
    };
    let mut digits = String::with_capacity(32);
    for letter in inner.chars() {
        match letter {
            '-' if digits.len().is_multiple_of(4) && !digits.is_empty() && digits.len() < 32 => {}
            letter if letter.is_ascii_hexdigit() && digits.len() < 32 => digits.push(letter),
            _ => return None,
        }
    }
    if digits.len() != 32 || inner.contains("--") {
        return None;
    }
    (0..16).map(|at| u8::from_str_radix(&digits[at * 2..at * 2 + 2], 16).ok()).collect()
}

fn around<'a>(forms: &Forms<'a>) -> Around<'a> {
    Around { order: forms.style.date_order, zone: &forms.style.zone, now: forms.now }
}

/// The first and the last moment that a timestamp can be, which is in the year 294276.
const TIMESTAMPS: std::ops::Range<i64> = -211_813_488_000_000_000..9_223_371_331_200_000_000;

fn read_temporal(text: &str, kind: u32, forms: &Forms<'_>) -> Result<Datum, Error> {
    let name = match kind {
        oid::DATE => "date",
        oid::TIME => "time",
        oid::TIMESTAMP => "timestamp",
        _ => "timestamp with time zone",
    };
    let parsed = date_text::parse(name, kind == oid::TIME, text, around(forms))?;
    if parsed.infinity != 0 {
        return Ok(Datum::Int(match kind {
            oid::DATE => INFINITE_DATE * parsed.infinity,
            _ if parsed.infinity > 0 => i64::MAX,
            _ => i64::MIN,
        }));
    }
    let missing = || {
        let message = format!("invalid input syntax for type {name}: \"{text}\"");
        Error::new(state::INVALID_DATETIME, message)
    };
    if kind == oid::TIME {
        return Ok(Datum::Int(parsed.micros.ok_or_else(missing)?));
    }
    let days = parsed.days.ok_or_else(missing)?;
    if kind == oid::DATE {
        return Ok(Datum::Int(days));
    }
    let local =
        i128::from(days) * i128::from(MICROS_PER_DAY) + i128::from(parsed.micros.unwrap_or(0));
    let micros = match (kind, parsed.offset) {
        (oid::TIMESTAMPTZ, Some(offset)) => local - i128::from(offset * MICROS_PER_SECOND),
        (oid::TIMESTAMPTZ, None) => match i64::try_from(local) {
            Ok(local) => forms.style.zone.to_utc(local).into(),
            Err(_) => local,
        },
        _ => local,
    };
    let micros = i64::try_from(micros).ok().filter(|micros| TIMESTAMPS.contains(micros));
    let message = || format!("timestamp out of range: \"{text}\"");
    micros.map(Datum::Int).ok_or_else(|| Error::new(state::DATETIME_OVERFLOW, message()))
}

fn read_zoned_time(text: &str, forms: &Forms<'_>) -> Result<Datum, Error> {
    let name = "time with time zone";
    let parsed = date_text::parse(name, true, text, around(forms))?;
    let message = format!("invalid input syntax for type {name}: \"{text}\"");
    let micros = parsed.micros.ok_or_else(|| Error::new(state::INVALID_DATETIME, message))?;
    let zone = &forms.style.zone;
    let offset = parsed.offset.unwrap_or_else(|| match parsed.days {
        Some(days) => {
            let local = days.saturating_mul(MICROS_PER_DAY).saturating_add(micros);
            local.saturating_sub(zone.to_utc(local)) / MICROS_PER_SECOND
        }
        None => zone.offset_at(forms.now),
    });
    Ok(Datum::Int(ZonedTime { micros, offset }.packed()))
}

/// Writes a value as clients are shown it. NULL writes nothing.
pub fn output(value: &Datum, data_type: DataType, forms: &Forms<'_>, out: &mut Vec<u8>) {
    let Ok(()) = write(value, data_type, forms, &|_| Ok::<(), Infallible>(()), out);
}

/// As [`output`], but fails soon after `out` has more than `most` bytes or memory is short.
pub fn output_within(
    value: &Datum,
    data_type: DataType,
    forms: &Forms<'_>,
    most: usize,
    out: &mut Vec<u8>,
) -> Result<(), Error> {
    write(value, data_type, forms, &|length| check_written(length, most), out)
}

/// Calls `check` with the length of `out` after each element or field, and at the end.
pub(super) fn write<E>(
    value: &Datum,
    data_type: DataType,
    forms: &Forms<'_>,
    check: &impl Fn(usize) -> Result<(), E>,
    out: &mut Vec<u8>,
) -> Result<(), E> {
    match value {
        Datum::Null => {}
        Datum::Bool(value) => out.push(if *value { b't' } else { b'f' }),
        Datum::Int(value) => write_int(*value, data_type, forms, out),
        Datum::Float(value) => write_float(*value, data_type.oid == oid::FLOAT4, forms.style, out),
        Datum::Numeric(value) => out.extend_from_slice(value.to_string().as_bytes()),
        Datum::Text(_) | Datum::Padded(_) => {
            out.extend_from_slice(value.as_text().as_bytes());
            out.resize(out.len() + padding(value, data_type), b' ');
        }
        Datum::Bytes(bytes) if data_type.oid == oid::UUID => write_uuid(bytes, out),
        Datum::Bytes(_) if data_type.oid == oid::PG_LSN => log_position::write_text(value, out),
        Datum::Bytes(bytes) if matches!(data_type.oid, oid::INET | oid::CIDR) => {
            network::write_text(bytes, data_type, out);
        }
        Datum::Folded(folded) => out.extend_from_slice(folded.text.as_bytes()),
        Datum::Bytes(bytes) if matches!(data_type.oid, oid::MACADDR | oid::MACADDR8) => {
            super::mac_address::write_text(bytes, out);
        }
        Datum::Bytes(_) if data_type.oid == oid::TSVECTOR => {
            out.extend_from_slice(crate::search::vector::to_text(value).as_bytes());
        }
        Datum::Bytes(_) if data_type.oid == oid::TSQUERY => {
            out.extend_from_slice(crate::search::query::to_text(value).as_bytes());
        }
        Datum::Bytes(bytes) if data_type.oid == oid::TID => super::row_key::write_text(bytes, out),
        Datum::Bytes(bytes) => match data_type.oid {
            oid::VECTOR | oid::HALFVEC => vector::write_text(value, data_type.oid, out),
            oid::CUBE | oid::EARTH => crate::cube::write_text(value, forms.style, out),
            oid::LQUERY | oid::LTXTQUERY => out.extend_from_slice(bytes),
            kind if geometry::is_geometric(kind) => {
                geometry::write_text(bytes, kind, forms.style, out)
            }
            _ => write_bytea(bytes, forms.style, out),
        },
        Datum::Interval(interval) => {
            interval_text::write(interval, forms.style.interval_style, out);
        }
        Datum::Json(json) if data_type.oid == oid::HSTORE => super::hstore::write_text(json, out),
        Datum::Json(json) => out.extend_from_slice(json.text().as_bytes()),
        Datum::Array(array) => array_text::write(array, data_type, forms, check, out)?,
        Datum::Record(_) if range::is_any(data_type.oid) => {
            range::write(value, data_type, forms, out);
        }
        Datum::Record(record) => array_text::write_record(record, forms, check, out)?,
    }
    check(out.len())
}

/// The trailing blanks of a `char(n)` or `bpchar`, which its text lacks.
pub(crate) fn padding(value: &Datum, data_type: DataType) -> usize {
    match (value, data_type.oid, data_type.modifier) {
        (Datum::Padded(padded), oid::BPCHAR, _) => padded.blanks,
        (Datum::Text(text), oid::BPCHAR, modifier @ 5..) => {
            ((modifier - 4).unsigned_abs() as usize).saturating_sub(text.chars().count())
        }
        _ => 0,
    }
}

/// The bytes of all strings in a value once they are written. In memory they may take far less:
/// padding is left out, and elements can share a string.
pub(crate) fn string_bytes(value: &Datum, data_type: DataType) -> usize {
    match value {
        Datum::Text(_) | Datum::Padded(_) => value.as_text().len() + padding(value, data_type),
        Datum::Folded(folded) => folded.text.len(),
        Datum::Bytes(bytes) => bytes.len(),
        Datum::Array(array) => {
            let element = DataType::new(array.element, data_type.modifier);
            let each = array.values.iter().map(|value| string_bytes(value, element));
            each.fold(0, usize::saturating_add)
        }
        Datum::Record(record) => {
            let fields = record.values.iter().zip(record.fields.iter());
            let each = fields.map(|(value, (_, data_type))| string_bytes(value, *data_type));
            each.fold(0, usize::saturating_add)
        }
        _ => 0,
    }
}

/// As [`to_text`], with the limits of [`output_within`].
pub fn to_text_within(
    value: &Datum,
    data_type: DataType,
    forms: &Forms<'_>,
    most: usize,
) -> Result<String, Error> {
    let mut out = Vec::new();
    output_within(value, data_type, forms, most, &mut out)?;
    Ok(String::from_utf8_lossy(&out).into_owned())
}

pub fn to_text(value: &Datum, data_type: DataType, forms: &Forms<'_>) -> String {
    let mut out = Vec::new();
    output(value, data_type, forms, &mut out);
    String::from_utf8_lossy(&out).into_owned()
}

fn write_int(value: i64, data_type: DataType, forms: &Forms<'_>, out: &mut Vec<u8>) {
    match data_type.oid {
        oid::DATE => write_date(value, forms.style.date_style, forms.style.date_order, out),
        oid::TIME => write_time(value, out),
        oid::TIMETZ => ZonedTime::unpacked(value).write(out),
        oid::TIMESTAMP | oid::TIMESTAMPTZ => {
            let Style { zone, date_style, date_order, .. } = forms.style;
            let zone = (data_type.oid == oid::TIMESTAMPTZ).then_some(zone);
            write_timestamp(value, zone, *date_style, *date_order, out);
        }
        oid::INT2 | oid::INT4 | oid::INT8 | oid::OID => write_decimal(value, out),
        other => match name_of(value, other, forms) {
            Some(name) => out.extend_from_slice(name.as_bytes()),
            None => write_decimal(value, out),
        },
    }
}

fn write_decimal(value: i64, out: &mut Vec<u8>) {
    let mut digits = [0_u8; 20];
    let (mut at, mut rest) = (digits.len(), value.unsigned_abs());
    loop {
        at -= 1;
        digits[at] = b'0' + u8::try_from(rest % 10).unwrap_or(0);
        rest /= 10;
        if rest == 0 {
            break;
        }
    }
    if value < 0 {
        out.push(b'-');
    }
    out.extend_from_slice(&digits[at..]);
}

/// The shortest text that reads back as the same number, with an exponent where PostgreSQL has one.
pub(crate) fn write_float(value: f64, single: bool, style: &Style, out: &mut Vec<u8>) {
    let text = match value {
        _ if value.is_nan() => "NaN".to_owned(),
        _ if value.is_infinite() => if value < 0.0 { "-Infinity" } else { "Infinity" }.to_owned(),
        _ => {
            let (scientific, digits) = match (single, style.rounded_floats) {
                (true, false) => {
                    (shortest_float::scientific(value as f32, f32::MANTISSA_DIGITS), 6)
                }
                (true, true) => (format!("{value:.5e}"), 6),
                (false, false) => (shortest_float::scientific(value, f64::MANTISSA_DIGITS), 15),
                (false, true) => (format!("{value:.14e}"), 15),
            };
            plain_or_scientific(&scientific, digits)
        }
    };
    out.extend_from_slice(text.as_bytes());
}

fn plain_or_scientific(scientific: &str, most_digits: i32) -> String {
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let (sign, mantissa) = match mantissa.strip_prefix('-') {
        Some(rest) => ("-", rest),
        None => ("", mantissa),
    };
    let mut digits: String = mantissa.chars().filter(|&letter| letter != '.').collect();
    digits.truncate(digits.trim_end_matches('0').len().max(1));
    if exponent < -4 || exponent >= most_digits {
        let (first, rest) = digits.split_at(1);
        let point = if rest.is_empty() { "" } else { "." };
        let exponent_sign = if exponent < 0 { '-' } else { '+' };
        return format!("{sign}{first}{point}{rest}e{exponent_sign}{:02}", exponent.abs());
    }
    if exponent < 0 {
        let zeros = "0".repeat((-exponent - 1).unsigned_abs() as usize);
        return format!("{sign}0.{zeros}{digits}");
    }
    let whole = exponent.unsigned_abs() as usize + 1;
    if digits.len() <= whole {
        return format!("{sign}{digits:0<whole$}");
    }
    format!("{sign}{}.{}", &digits[..whole], &digits[whole..])
}

fn write_uuid(bytes: &[u8], out: &mut Vec<u8>) {
    for (position, byte) in bytes.iter().enumerate() {
        if matches!(position, 4 | 6 | 8 | 10) {
            out.push(b'-');
        }
        write_hex(&[*byte], out);
    }
}

pub(super) fn write_hex(bytes: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    out.resize(start + 2 * bytes.len(), 0);
    data_encoding::HEXLOWER.encode_mut(bytes, &mut out[start..]);
}

fn write_bytea(bytes: &[u8], style: &Style, out: &mut Vec<u8>) {
    if !style.bytea_escape {
        out.extend_from_slice(b"\\x");
        return write_hex(bytes, out);
    }
    for &byte in bytes {
        match byte {
            b'\\' => out.extend_from_slice(b"\\\\"),
            32..=126 => out.push(byte),
            _ => out.extend_from_slice(format!("\\{byte:03o}").as_bytes()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(text: &str, kind: u32) -> String {
        let style = Style::default();
        let catalog = crate::value::type_catalog::EmptyCatalog;
        let forms =
            Forms { style: &style, roles: None, catalog: &catalog, search_path: &[], now: 0 };
        let data_type = DataType::plain(kind);
        to_text(&input(text, data_type, &forms).unwrap(), data_type, &forms)
    }

    #[test]
    fn floats_look_as_in_postgresql() {
        let shown = |text| round_trip(text, oid::FLOAT8);
        assert_eq!(shown("1e15"), "1e+15");
        assert_eq!(shown("123456789012345"), "123456789012345");
        assert_eq!(shown("0.0001"), "0.0001");
        assert_eq!(shown("0.00001"), "1e-05");
        assert_eq!(shown("-0.1"), "-0.1");
        assert_eq!(shown("100"), "100");
        assert_eq!(round_trip("1234567", oid::FLOAT4), "1.234567e+06");
        assert_eq!(round_trip("3.14159", oid::FLOAT4), "3.14159");
    }

    #[test]
    fn other_values_come_back_in_their_usual_spelling() {
        assert_eq!(round_trip("YES", oid::BOOL), "t");
        assert_eq!(round_trip("a\\\\b\\001", oid::BYTEA), "\\x615c6201");
        let uuid = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11";
        assert_eq!(round_trip(&uuid.to_uppercase(), oid::UUID), uuid);
        assert_eq!(round_trip("{1,NULL, 3}", 1007), "{1,NULL,3}");
        assert_eq!(round_trip(r#"{"a b",c,"NULL","q\"x"}"#, 1009), r#"{"a b",c,"NULL","q\"x"}"#);
        assert_eq!(round_trip("{{1,2},{3,4}}", 1007), "{{1,2},{3,4}}");
        assert_eq!(round_trip("2024-05-06 07:08", oid::TIMESTAMPTZ), "2024-05-06 07:08:00+00");
    }
}
