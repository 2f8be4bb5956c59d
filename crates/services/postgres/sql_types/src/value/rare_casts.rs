//! Casts of types that few tables have: of extensions, MAC addresses, and times of day with a zone.

use super::cast::Strictness;
use super::data_type::{DataType, oid};
use super::date_time::{MICROS_PER_DAY, MICROS_PER_SECOND};
use super::datum::Datum;
use super::mac_address::of_bytes;
use super::range;
use super::text_form::Forms;
use super::zoned_time::ZonedTime;
use crate::error::{Error, state};
use crate::{cube, geometry, vector};

/// How freely `from` becomes `to`; `None` if this is no cast of such a type.
pub(super) fn strictness(from: u32, to: u32) -> Option<Strictness> {
    use Strictness::{Assignment, Implicit};
    Some(match (from, to) {
        (oid::CITEXT, oid::TEXT | oid::VARCHAR) => Implicit,
        (oid::TEXT | oid::VARCHAR | oid::BPCHAR, oid::CITEXT) => Assignment,
        (oid::HSTORE, oid::JSON | oid::JSONB) => Assignment,
        (oid::TIME, oid::TIMETZ) | (oid::MACADDR, oid::MACADDR8) => Implicit,
        (oid::TIMETZ, oid::TIME) | (oid::TIMESTAMPTZ, oid::TIMETZ) => Assignment,
        (oid::MACADDR8, oid::MACADDR) => Implicit,
        (oid::CUBE, oid::EARTH) | (oid::EARTH, oid::CUBE) => Implicit,
        _ if range::multirange_of(from) == Some(to) => Strictness::Explicit,
        _ => return vector::strictness(from, to).or(geometry::strictness(from, to)),
    })
}

/// `None` if the value goes by way of its text.
pub(super) fn cast(
    value: &Datum,
    from: DataType,
    to: DataType,
    forms: &Forms<'_>,
) -> Option<Result<Datum, Error>> {
    let number = || value.as_int().unwrap_or(0);
    let zone = &forms.style.zone;
    Some(Ok(match (from.oid, to.oid, value) {
        (oid::HSTORE, oid::JSONB, _) => value.clone(),
        (oid::HSTORE, oid::JSON, Datum::Json(json)) => Datum::text(json.text()),
        (from, to, _) if vector::strictness(from, to).is_some() => {
            return Some(vector::cast(value, from, to));
        }
        (from, to, _) if cube::is_cube(from) && cube::is_cube(to) => {
            return Some(cube::cast(value, to));
        }
        (_, to, _) if geometry::is_geometric(to) => geometry::cast(value, to),
        _ if range::multirange_of(from.oid) == Some(to.oid) => {
            range::multirange([range::Range::of(value)])
        }
        (oid::TIME, oid::TIMETZ, _) => {
            let offset = zone.offset_at(forms.now);
            Datum::Int(ZonedTime { micros: number(), offset }.packed())
        }
        (oid::TIMESTAMPTZ, oid::TIMETZ, _) if matches!(number(), i64::MAX | i64::MIN) => {
            Datum::Null
        }
        (oid::TIMESTAMPTZ, oid::TIMETZ, _) => {
            let offset = zone.offset_at(number());
            let local = number() + offset * MICROS_PER_SECOND;
            let micros = local.rem_euclid(MICROS_PER_DAY);
            Datum::Int(ZonedTime { micros, offset }.packed())
        }
        (oid::TIMETZ, oid::TIME, _) => Datum::Int(ZonedTime::unpacked(number()).micros),
        (oid::MACADDR, oid::MACADDR8, Datum::Bytes(bytes)) => of_bytes(bytes, to)?,
        (oid::MACADDR8, oid::MACADDR, Datum::Bytes(bytes)) => {
            if bytes.get(3..5) != Some(&[0xff, 0xfe]) {
                let message = "macaddr8 data out of range to convert to macaddr";
                return Some(Err(Error::new(state::NUMERIC_OUT_OF_RANGE, message)));
            }
            Datum::Bytes([&bytes[..3], &bytes[5..]].concat().into())
        }
        _ => return None,
    }))
}
