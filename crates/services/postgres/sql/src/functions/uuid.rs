//! Functions of uuid-ossp.

use md5::Md5;
use sha1::Sha1;
use sha2::Digest;
use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::Signature;

pub(super) static FUNCTIONS: &[Function] = &[
    function("uuid_generate_v1", &[], UUID, of_time).volatile(),
    function("uuid_generate_v1mc", &[], UUID, of_time).volatile(),
    function("uuid_generate_v4", &[], UUID, super::information::random_uuid).volatile(),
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
    /// Steps of 100 nanoseconds from 1582-10-15 to 2000-01-01.
    const EPOCH_TICKS: i64 = 131_659_776_000_000_000;
    let ticks = (EPOCH_TICKS + context.now * 10).to_be_bytes();
    let random = context.secrets.draw();
    let mut bytes = [&ticks[4..], &ticks[2..4], &ticks[..2], &random[..8]].concat();
    bytes[6] = bytes[6] & 0x0f | 0x10;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    // No network card has a multicast address.
    bytes[10] |= 1;
    Ok(Datum::Bytes(bytes.into()))
}
