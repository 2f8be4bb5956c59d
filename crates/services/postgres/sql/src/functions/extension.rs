//! Functions of extensions: pg_trgm and uuid-ossp.

use std::collections::BTreeSet;

use md5::Md5;
use sha1::Sha1;
use sha2::Digest;
use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;

use super::{Function, function};

pub(super) static FUNCTIONS: &[Function] = &[
    function("similarity", &[TEXT, TEXT], FLOAT4, |_, a, _| {
        Ok(Datum::Float(f64::from(similarity(a[0].as_text(), a[1].as_text()) as f32)))
    }),
    function("%", &[TEXT, TEXT], BOOL, |c, a, _| {
        let similarity = similarity(a[0].as_text(), a[1].as_text());
        Ok(Datum::Bool(similarity >= c.settings.similarity_threshold))
    })
    .stable(),
    function("show_trgm", &[TEXT], 1009, |_, a, _| {
        let found = trigrams(a[0].as_text()).into_iter();
        Ok(Datum::array(TEXT, found.map(|three| Datum::text(String::from_iter(three))).collect()))
    }),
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

/// Of each word in small letters, with two blanks before and one after it.
pub(crate) fn trigrams(text: &str) -> BTreeSet<[char; 3]> {
    let small = text.to_lowercase();
    let words =
        small.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty());
    let padded = words.map(|word| format!("  {word} ").chars().collect::<Vec<char>>());
    padded
        .flat_map(|word| word.windows(3).map(|w| [w[0], w[1], w[2]]).collect::<Vec<_>>())
        .collect()
}

/// The part of all trigrams that both texts have.
fn similarity(left: &str, right: &str) -> f64 {
    let (left, right) = (trigrams(left), trigrams(right));
    let all = left.union(&right).count();
    if all == 0 { 0.0 } else { left.intersection(&right).count() as f64 / all as f64 }
}
