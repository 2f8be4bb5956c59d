//! UUIDs: the functions of uuid-ossp, and those of PostgreSQL 17 and 18.
//!
//! The newer ones are not in `pg_proc`, so the functions that applications have written in their
//! place come first.

use md5::Md5;
use sha1::Sha1;
use sha2::Digest;
use sql_types::error::state;
use sql_types::value::data_type::{DataType, oid::*};
use sql_types::value::date_time::{MICROS_PER_DAY, UNIX_EPOCH_DAYS};
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::plan::Signature;

/// Steps of 100 nanoseconds from 1582-10-15 to 2000-01-01.
const EPOCH_TICKS: i64 = 131_659_776_000_000_000;
const UNIX_MICROS: i64 = UNIX_EPOCH_DAYS * MICROS_PER_DAY;
/// Version 7 has twelve bits for the parts of a millisecond.
const FRACTION_BITS: u32 = 12;

pub(super) static FUNCTIONS: &[Function] = &[
    function("uuid_generate_v1", &[], UUID, of_time).volatile(),
    function("uuid_generate_v1mc", &[], UUID, of_time).volatile(),
    function("uuid_generate_v4", &[], UUID, super::information::random_uuid).volatile(),
    function("uuidv4", &[], UUID, super::information::random_uuid).volatile(),
    function("uuidv7", &[], UUID, |c, _, _| ascending(c, None)).volatile(),
    function("uuidv7", &[INTERVAL], UUID, |c, a, _| ascending(c, Some(&a[0]))).volatile(),
    function("uuid_extract_version", &[UUID], INT2, |_, a, _| {
        Ok(version(a[0].as_bytes()).map_or(Datum::Null, |version| Datum::Int(version.into())))
    }),
    function("uuid_extract_timestamp", &[UUID], TIMESTAMPTZ, |_, a, _| {
        Ok(time_of(a[0].as_bytes()).map_or(Datum::Null, Datum::Int))
    }),
    function("uuid_nil", &[], UUID, |_, _, _| Ok(Datum::Bytes([0; 16].as_slice().into()))),
    function("uuid_ns_dns", &[], UUID, |_, _, _| Ok(name_space(0))),
    function("uuid_ns_url", &[], UUID, |_, _, _| Ok(name_space(1))),
    function("uuid_ns_oid", &[], UUID, |_, _, _| Ok(name_space(2))),
    function("uuid_ns_x500", &[], UUID, |_, _, _| Ok(name_space(4))),
    function("uuid_generate_v3", &[UUID, TEXT], UUID, |_, a, _| {
        Ok(of_name(a, 3, |data| Md5::digest(data).to_vec()))
    }),
    function("uuid_generate_v5", &[UUID, TEXT], UUID, |_, a, _| {
        Ok(of_name(a, 5, |data| Sha1::digest(data).to_vec()))
    }),
];

/// The name spaces of RFC 4122 differ in one byte.
fn name_space(kind: u8) -> Datum {
    let bytes = 0x6ba7_b810_9dad_11d1_80b4_00c0_4fd4_30c8_u128 + (u128::from(kind) << 96);
    Datum::Bytes(bytes.to_be_bytes().as_slice().into())
}

/// The UUID that a name has in a name space.
fn of_name(arguments: &[Datum], version: u8, digest: fn(&[u8]) -> Vec<u8>) -> Datum {
    let Datum::Bytes(space) = &arguments[0] else { return Datum::Null };
    let mut bytes = digest(&[space, arguments[1].as_text().as_bytes()].concat());
    bytes.truncate(16);
    bytes[6] = bytes[6] & 0x0f | version << 4;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    Datum::Bytes(bytes.into())
}

/// Version 1: the time, and random bytes in place of a MAC address (RFC 4122, section 4.5).
fn of_time(context: &mut Context, _: &[Datum], _: &Signature) -> Result<Datum> {
    let ticks = (EPOCH_TICKS + context.now * 10).to_be_bytes();
    let random = context.secrets.draw();
    let mut bytes = [&ticks[4..], &ticks[2..4], &ticks[..2], &random[..8]].concat();
    bytes[6] = bytes[6] & 0x0f | 0x10;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    // No network card has a multicast address.
    bytes[10] |= 1;
    Ok(Datum::Bytes(bytes.into()))
}

/// Version 7: the time, then random bits (RFC 9562, section 6.2, method 3). Those of a session
/// ascend, unless their time is shifted.
fn ascending(context: &mut Context, shift: Option<&Datum>) -> Result<Datum> {
    let mut now = Datum::Int(context.read_clock_for_key());
    if let Some(shift) = shift {
        let (add, signature) = super::resolve("+", &[TIMESTAMPTZ, INTERVAL].map(DataType::plain))?;
        now = add.body.call(context, &[now, shift.clone()], &signature)?;
    }
    let micros = i128::from(now.as_int().unwrap_or(0)) + i128::from(UNIX_MICROS);
    let ticks = u64::try_from((micros << FRACTION_BITS) / 1000).ok();
    let Some(mut ticks) = ticks.filter(|ticks| ticks >> (48 + FRACTION_BITS) == 0) else {
        return refuse(state::DATETIME_OVERFLOW, "timestamp out of range for UUID version 7");
    };
    if shift.is_none() {
        ticks = context.secrets.next_tick(ticks);
    }
    let (millis, fraction) = (ticks >> FRACTION_BITS, ticks & ((1 << FRACTION_BITS) - 1));
    let mut bytes = context.secrets.draw();
    bytes[..8].copy_from_slice(&(millis << 16 | 0x7000 | fraction).to_be_bytes());
    bytes[8] = bytes[8] & 0x3f | 0x80;
    Ok(Datum::Bytes(bytes.as_slice().into()))
}

/// `None` if it is not of the variant of RFC 9562.
fn version(uuid: &[u8]) -> Option<u8> {
    (uuid.get(8)? & 0xc0 == 0x80).then(|| uuid[6] >> 4)
}

fn time_of(uuid: &[u8]) -> Option<i64> {
    let number = |bytes: &[u8]| bytes.iter().fold(0, |sum, byte| sum << 8 | i64::from(*byte));
    match version(uuid)? {
        1 => {
            let high = number(&uuid[6..8]) & 0x0fff;
            Some(
                (high << 48 | number(&uuid[4..6]) << 32 | number(&uuid[..4])) / 10
                    - EPOCH_TICKS / 10,
            )
        }
        7 => Some(number(&uuid[..6]) * 1000 - UNIX_MICROS),
        _ => None,
    }
}
