//! Binary form: what drivers send and expect that ask for it, byte for byte PostgreSQL's.

use std::sync::Arc;

use super::cast::fit;
use super::data_type::{DataType, display_name, element_of, is_textual, oid, relation_of_rows};
use super::date_time::{INFINITE_DATE, MICROS_PER_DAY};
use super::datum::{Array, Datum, Record};
use super::interval::Interval;
use super::json::Json;
use super::numeric::Numeric;
use super::range;
use super::text_form::{Forms, to_text};
use super::zoned_time::ZonedTime;
use crate::cube;
use crate::error::{Error, state};
use crate::geometry::{self, is_geometric};
use crate::transaction_snapshot::TransactionSnapshot;
use crate::vector;

fn invalid(data_type: DataType) -> Error {
    let name = display_name(data_type);
    let message = format!("incorrect binary data format for type {name}");
    Error::new(state::INVALID_BINARY, message)
}

pub fn write(value: &Datum, data_type: DataType, forms: &Forms<'_>, out: &mut Vec<u8>) {
    match (value, data_type.oid) {
        (Datum::Null, _) => {}
        (Datum::Bool(value), _) => out.push(u8::from(*value)),
        (Datum::Int(value), oid::TIMETZ) => {
            let time = ZonedTime::unpacked(*value);
            out.extend_from_slice(&time.micros.to_be_bytes());
            // PostgreSQL counts to the west.
            out.extend_from_slice(&(-time.offset as i32).to_be_bytes());
        }
        (Datum::Int(days), oid::DATE) if *days <= -INFINITE_DATE => {
            out.extend(i32::MIN.to_be_bytes())
        }
        (Datum::Int(value), oid::INT2) => out.extend_from_slice(&(*value as i16).to_be_bytes()),
        (
            Datum::Int(value),
            oid::INT8 | oid::TIME | oid::TIMESTAMP | oid::TIMESTAMPTZ | oid::XID8,
        ) => {
            out.extend_from_slice(&value.to_be_bytes());
        }
        (Datum::Int(_), other) if forms.catalog.is_enum(other) => {
            out.extend_from_slice(to_text(value, data_type, forms).as_bytes());
        }
        (Datum::Int(value), _) => out.extend_from_slice(&(*value as i32).to_be_bytes()),
        (Datum::Float(value), oid::FLOAT4) => {
            out.extend_from_slice(&(*value as f32).to_be_bytes());
        }
        (Datum::Float(value), _) => out.extend_from_slice(&value.to_be_bytes()),
        (Datum::Numeric(value), _) => write_numeric(value, out),
        (Datum::Bytes(bytes), oid::INET | oid::CIDR) => {
            super::network::write_binary(bytes, data_type, out);
        }
        (Datum::Bytes(bytes), oid::TSVECTOR) => crate::search::vector::write_binary(bytes, out),
        (Datum::Bytes(bytes), oid::TSQUERY) => crate::search::query::write_binary(bytes, out),
        (_, oid::CUBE | oid::EARTH) => cube::write_binary(value, out),
        (_, oid::VECTOR | oid::HALFVEC) => vector::write_binary(value, data_type.oid, out),
        (_, oid::PG_SNAPSHOT | oid::TXID_SNAPSHOT) => {
            TransactionSnapshot::of(value).write_binary(out)
        }
        (_, oid::JSONPATH | oid::LTREE | oid::LQUERY | oid::LTXTQUERY) => {
            out.push(1);
            super::text_form::output(value, data_type, forms, out);
        }
        (Datum::Bytes(bytes), _) => out.extend_from_slice(bytes),
        (Datum::Interval(interval), _) => {
            out.extend_from_slice(&interval.micros.to_be_bytes());
            out.extend_from_slice(&interval.days.to_be_bytes());
            out.extend_from_slice(&interval.months.to_be_bytes());
        }
        (Datum::Folded(folded), _) => out.extend_from_slice(folded.text.as_bytes()),
        (Datum::Json(json), oid::HSTORE) => super::hstore::write_binary(json, out),
        (Datum::Json(json), _) => {
            out.push(1);
            out.extend_from_slice(json.text().as_bytes());
        }
        (Datum::Array(array), _) => write_array(array, data_type.modifier, forms, out),
        (Datum::Record(_), other) if range::is_any(other) => {
            range::write_binary(value, data_type, forms, out);
        }
        (Datum::Record(record), _) => write_record(record, data_type, forms, out),
        (Datum::Text(text), oid::BIT | oid::VARBIT) => super::bits::write_binary(text, out),
        (Datum::Text(_) | Datum::Padded(_), _) => {
            super::text_form::output(value, data_type, forms, out)
        }
    }
}

fn put_int(value: usize, out: &mut Vec<u8>) {
    out.extend_from_slice(&i32::try_from(value).unwrap_or(i32::MAX).to_be_bytes());
}

/// The length, then the value; -1 for NULL.
pub fn write_sized(value: &Datum, data_type: DataType, forms: &Forms<'_>, out: &mut Vec<u8>) {
    if value.is_null() {
        out.extend_from_slice(&(-1_i32).to_be_bytes());
        return;
    }
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    write(value, data_type, forms, out);
    let length = i32::try_from(out.len() - start - 4).unwrap_or(i32::MAX);
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

fn write_record(record: &Record, data_type: DataType, forms: &Forms<'_>, out: &mut Vec<u8>) {
    put_int(record.values.len(), out);
    // Drivers compare each field's type with the one in `pg_attribute`.
    let mut domains = forms.catalog.field_domains(data_type.oid).into_iter();
    for (value, (_, data_type)) in record.values.iter().zip(record.fields.iter()) {
        let declared = domains.next().flatten().unwrap_or(data_type.oid);
        out.extend_from_slice(&declared.to_be_bytes());
        write_sized(value, *data_type, forms, out);
    }
}

fn write_array(array: &Array, modifier: i32, forms: &Forms<'_>, out: &mut Vec<u8>) {
    put_int(array.dimensions.len(), out);
    put_int(usize::from(array.values.iter().any(Datum::is_null)), out);
    out.extend_from_slice(&array.element.to_be_bytes());
    for (length, lower) in &array.dimensions {
        out.extend_from_slice(&length.to_be_bytes());
        out.extend_from_slice(&lower.to_be_bytes());
    }
    for value in &array.values {
        write_sized(value, DataType::new(array.element, modifier), forms, out);
    }
}

/// Digits to the base of 10,000, with the position of the first one.
fn write_numeric(value: &Numeric, out: &mut Vec<u8>) {
    let sign: u16 = match value {
        Numeric::NotANumber => 0xc000,
        Numeric::Infinite { is_negative: false } => 0xd000,
        Numeric::Infinite { is_negative: true } => 0xf000,
        value => u16::from(value.is_negative()) * 0x4000,
    };
    let (mut digits, mut groups, mut weight) = (value.digit_text(), Vec::new(), 0_i64);
    if value.is_finite() && !value.is_zero() {
        // Groups begin at the point, so both ends are filled up to a whole number of them.
        let scale = value.scale() as usize;
        digits.push_str(&"0".repeat((4 - scale % 4) % 4));
        digits.insert_str(0, &"0".repeat((4 - digits.len() % 4) % 4));
        let all = digits.as_bytes().chunks(4);
        groups = all
            .map(|group| group.iter().fold(0, |sum: u16, digit| sum * 10 + u16::from(digit - b'0')))
            .collect();
        weight = groups.len() as i64 - scale.div_ceil(4) as i64 - 1;
        let zeros = groups.iter().take_while(|&&group| group == 0).count();
        groups.drain(..zeros);
        weight -= zeros as i64;
        while groups.last() == Some(&0) {
            groups.pop();
        }
    }
    out.extend_from_slice(&(groups.len() as u16).to_be_bytes());
    out.extend_from_slice(&(weight as i16).to_be_bytes());
    out.extend_from_slice(&sign.to_be_bytes());
    out.extend_from_slice(&(value.scale() as u16).to_be_bytes());
    groups.iter().for_each(|group| out.extend_from_slice(&group.to_be_bytes()));
}

/// Reads a parameter.
pub fn read(bytes: &[u8], data_type: DataType, forms: &Forms<'_>) -> Result<Datum, Error> {
    let value = read_value(bytes, data_type, forms)?;
    fit(value, data_type, super::cast::Strictness::Assignment)
}

fn read_value(bytes: &[u8], data_type: DataType, forms: &Forms<'_>) -> Result<Datum, Error> {
    let bad = || invalid(data_type);
    let text = || std::str::from_utf8(bytes).map_err(|_| bad());
    Ok(match data_type.oid {
        oid::BOOL => Datum::Bool(fixed::<1>(bytes).ok_or_else(bad)? != [0]),
        oid::INT2 => Datum::Int(i64::from(i16::from_be_bytes(fixed(bytes).ok_or_else(bad)?))),
        oid::DATE if bytes == i32::MIN.to_be_bytes() => Datum::Int(-INFINITE_DATE),
        oid::INT4 | oid::DATE => {
            Datum::Int(i64::from(i32::from_be_bytes(fixed(bytes).ok_or_else(bad)?)))
        }
        oid::XID8 => Datum::Int(
            i64::try_from(u64::from_be_bytes(fixed(bytes).ok_or_else(bad)?)).map_err(|_| bad())?,
        ),
        oid::PG_SNAPSHOT | oid::TXID_SNAPSHOT => {
            TransactionSnapshot::read_binary(bytes).ok_or_else(bad)?.to_value()
        }
        oid::INT8 | oid::TIME | oid::TIMESTAMP | oid::TIMESTAMPTZ => {
            Datum::Int(i64::from_be_bytes(fixed(bytes).ok_or_else(bad)?))
        }
        oid::FLOAT4 => Datum::Float(f64::from(f32::from_be_bytes(fixed(bytes).ok_or_else(bad)?))),
        oid::FLOAT8 => Datum::Float(f64::from_be_bytes(fixed(bytes).ok_or_else(bad)?)),
        oid::NUMERIC => Datum::numeric(read_numeric(bytes).ok_or_else(bad)??),
        oid::UUID => Datum::Bytes(fixed::<16>(bytes).ok_or_else(bad)?.as_slice().into()),
        oid::PG_LSN => Datum::Bytes(fixed::<8>(bytes).ok_or_else(bad)?.as_slice().into()),
        oid::BYTEA => Datum::Bytes(bytes.into()),
        oid::INET | oid::CIDR => super::network::read_binary(bytes, data_type)?,
        oid::BIT | oid::VARBIT => super::bits::read_binary(bytes).ok_or_else(bad)?,
        oid::VECTOR | oid::HALFVEC => {
            vector::read_binary(bytes, data_type.oid).ok_or_else(bad)??
        }
        oid::CUBE | oid::EARTH => {
            cube::cast(&cube::read_binary(bytes).ok_or_else(bad)?, data_type.oid)?
        }
        kind if is_geometric(kind) => geometry::read_binary(bytes, data_type).ok_or_else(bad)?,
        oid::JSONPATH | oid::LTREE | oid::LQUERY | oid::LTXTQUERY => {
            let text = text()?.strip_prefix('\u{1}').ok_or_else(bad)?;
            return super::text_form::input(text, data_type, forms);
        }
        oid::CITEXT => return super::text_form::input(text()?, data_type, forms),
        oid::HSTORE => super::hstore::read_binary(bytes).ok_or_else(bad)?,
        oid::MACADDR | oid::MACADDR8 => {
            super::mac_address::of_bytes(bytes, data_type).ok_or_else(bad)?
        }
        oid::TIMETZ => read_zoned_time(bytes).ok_or_else(bad)?,
        oid::TSVECTOR => crate::search::vector::read_binary(bytes)?,
        other if range::is_any(other) => range::read_binary(bytes, data_type, forms)?,
        oid::TSQUERY => crate::search::query::read_binary(bytes)?,
        oid::INTERVAL => {
            let (micros, rest) = bytes.split_at_checked(8).ok_or_else(bad)?;
            let (days, months) = rest.split_at_checked(4).ok_or_else(bad)?;
            Datum::Interval(Interval {
                months: i32::from_be_bytes(fixed(months).ok_or_else(bad)?),
                days: i32::from_be_bytes(fixed(days).ok_or_else(bad)?),
                micros: i64::from_be_bytes(fixed(micros).ok_or_else(bad)?),
            })
        }
        oid::JSONB => Datum::json(Json::parse(text()?.strip_prefix('\u{1}').ok_or_else(bad)?)?),
        other if is_textual(other) || forms.catalog.is_enum(other) => {
            return super::text_form::input(text()?, data_type, forms);
        }
        other if element_of(other).is_some() => {
            read_array(bytes, data_type, forms).ok_or_else(bad)??
        }
        other if relation_of_rows(other).is_some() => {
            read_record(bytes, data_type, forms).ok_or_else(bad)??
        }
        _ => Datum::Int(i64::from(u32::from_be_bytes(fixed(bytes).ok_or_else(bad)?))),
    })
}

fn read_zoned_time(bytes: &[u8]) -> Option<Datum> {
    let (micros, zone) = bytes.split_at_checked(8)?;
    let micros = i64::from_be_bytes(fixed(micros)?);
    let offset = -i64::from(i32::from_be_bytes(fixed(zone)?));
    let is_valid = (0..=MICROS_PER_DAY).contains(&micros) && offset.abs() < 57_600;
    is_valid.then(|| Datum::Int(ZonedTime { micros, offset }.packed()))
}

fn fixed<const LENGTH: usize>(bytes: &[u8]) -> Option<[u8; LENGTH]> {
    bytes.try_into().ok()
}

fn take_int(bytes: &mut &[u8]) -> Option<i32> {
    let (taken, rest) = bytes.split_at_checked(4)?;
    *bytes = rest;
    Some(i32::from_be_bytes(fixed(taken)?))
}

fn read_array(
    mut bytes: &[u8],
    data_type: DataType,
    forms: &Forms<'_>,
) -> Option<Result<Datum, Error>> {
    let count = take_int(&mut bytes).filter(|count| (0..=6).contains(count))?;
    take_int(&mut bytes)?;
    let element = take_int(&mut bytes)?.cast_unsigned();
    if element_of(data_type.oid) != Some(element) {
        return Some(Err(Error::new(state::DATATYPE_MISMATCH, "wrong element type")));
    }
    let mut dimensions = Vec::new();
    let mut total = i64::from(count > 0);
    for _ in 0..count {
        let length = take_int(&mut bytes).filter(|&length| length >= 0)?;
        dimensions.push((length, take_int(&mut bytes)?));
        total = total.checked_mul(i64::from(length))?;
    }
    // Each value takes four bytes at least.
    if total > i64::try_from(bytes.len()).ok()? {
        return None;
    }
    if let Err(error) = super::array_text::check_bounds(&dimensions) {
        return Some(Err(error));
    }
    let element = DataType::new(element, data_type.modifier);
    let mut values = Vec::new();
    for _ in 0..total {
        let length = take_int(&mut bytes)?;
        if length < 0 {
            values.push(Datum::Null);
            continue;
        }
        let (taken, rest) = bytes.split_at_checked(usize::try_from(length).ok()?)?;
        bytes = rest;
        match read(taken, element, forms) {
            Ok(value) => values.push(value),
            Err(error) => return Some(Err(error)),
        }
    }
    Some(Ok(Datum::Array(Arc::new(Array { element: element.oid, dimensions, values }))))
}

/// Each field has its type before it.
fn read_record(
    mut bytes: &[u8],
    data_type: DataType,
    forms: &Forms<'_>,
) -> Option<Result<Datum, Error>> {
    let fields = forms.catalog.row_fields(data_type.oid)?;
    let count = usize::try_from(take_int(&mut bytes)?).ok()?;
    if count != fields.len() {
        let message = format!("wrong number of columns: {count}, expected {}", fields.len());
        return Some(Err(Error::new(state::DATATYPE_MISMATCH, message)));
    }
    let mut values = Vec::with_capacity(count);
    for (_, kind) in fields.iter() {
        take_int(&mut bytes)?;
        let length = take_int(&mut bytes)?;
        if length < 0 {
            values.push(Datum::Null);
            continue;
        }
        let (taken, rest) = bytes.split_at_checked(usize::try_from(length).ok()?)?;
        bytes = rest;
        match read(taken, *kind, forms) {
            Ok(value) => values.push(value),
            Err(error) => return Some(Err(error)),
        }
    }
    Some(Ok(Datum::Record(Arc::new(Record { fields, values }))))
}

fn read_numeric(bytes: &[u8]) -> Option<Result<Numeric, Error>> {
    let mut words =
        bytes.as_chunks::<2>().0.iter().map(|pair| u16::from_be_bytes([pair[0], pair[1]]));
    let count = words.next()?;
    let weight = i32::from(words.next()?.cast_signed());
    let (sign, scale) = (words.next()?, words.next()?);
    match sign {
        0xc000 => return Some(Ok(Numeric::NotANumber)),
        0xd000 | 0xf000 => return Some(Ok(Numeric::Infinite { is_negative: sign == 0xf000 })),
        0 | 0x4000 if words.len() == usize::from(count) => {}
        _ => return None,
    }
    let groups: Vec<u16> = words.collect();
    if groups.iter().any(|&group| group > 9999) {
        return None;
    }
    // Written as text: the groups before the point, and those behind it.
    let group = |position: i32| {
        let index = usize::try_from(position).ok();
        index.and_then(|index| groups.get(index)).copied().unwrap_or(0)
    };
    let mut text = String::from(if sign == 0 { "" } else { "-" });
    text.push('0');
    (0..=weight).for_each(|position| text.push_str(&format!("{:04}", group(position))));
    text.push('.');
    let fraction_groups = i32::from(scale.div_ceil(4));
    let fraction: String =
        (1..=fraction_groups).map(|place| format!("{:04}", group(weight + place))).collect();
    text.push_str(&fraction[..usize::from(scale).min(fraction.len())]);
    Numeric::parse(&text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::text_form::{Style, input};
    use crate::value::type_catalog::EmptyCatalog;

    #[test]
    fn values_survive_their_binary_form() {
        let (style, catalog) = (Style::default(), EmptyCatalog);
        let forms =
            Forms { style: &style, roles: None, catalog: &catalog, search_path: &[], now: 0 };
        let samples = [
            (oid::NUMERIC, "0.00"),
            (oid::NUMERIC, "-12345.678"),
            (oid::NUMERIC, "10000"),
            (oid::NUMERIC, "0.00012"),
            (oid::NUMERIC, "99999999999999999999999999999999999999"),
            (oid::NUMERIC, "-1000000000000000000000000000000000000000000000000000.000000000001"),
            (oid::NUMERIC, "-Infinity"),
            (oid::INT2, "-7"),
            (oid::FLOAT8, "1.5"),
            (oid::INTERVAL, "1 mon 2 days 00:00:03"),
            (oid::JSONB, "{\"a\": [1, null]}"),
            (oid::TIMESTAMPTZ, "2001-02-03 04:05:06+00"),
            (1231, "{1.50,NULL}"),
            (1009, "{{a,b},{c,d}}"),
        ];
        for (kind, text) in samples {
            let data_type = DataType::plain(kind);
            let value = input(text, data_type, &forms).unwrap();
            let mut bytes = Vec::new();
            write(&value, data_type, &forms, &mut bytes);
            let back = read(&bytes, data_type, &forms).unwrap();
            assert_eq!(to_text(&back, data_type, &forms), text);
            assert!(bytes.len() < 2 || read(&bytes[..1], data_type, &forms).is_err(), "{text}");
        }
    }
}
