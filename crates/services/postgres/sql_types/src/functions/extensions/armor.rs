//! pgcrypto's ASCII armor: Base64 with headers and a checksum (RFC 4880, section 6).

use std::sync::Arc;

use data_encoding::BASE64;

use crate::error::{Error, state};
use crate::functions::operator::elements;
use crate::functions::set::record_fields;
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::value::data_type::oid::*;
use crate::value::datum::{Datum, Record};
use crate::work::{Result, units};

pub static FUNCTIONS: &[Function] = &[
    function("armor", &[BYTEA], TEXT, armor),
    function("armor", &[BYTEA, 1009, 1009], TEXT, armor),
    function("dearmor", &[TEXT], BYTEA, |c, a, _| {
        c.charge(a[0].as_text().len() / 64)?;
        Ok(Datum::Bytes(dearmor(a[0].as_text()).ok_or_else(corrupt)?.into()))
    }),
    function("pgp_armor_headers", &[TEXT], RECORD, headers).set(),
];

/// They make a line of 76 characters.
const LINE_BYTES: usize = 57;

fn corrupt() -> Error {
    Error::new(state::EXTERNAL_ROUTINE, "Corrupt ascii-armor")
}

/// CRC-24, in Base64.
fn checksum(data: &[u8]) -> String {
    let shift = |sum: u32, _| (sum << 1) ^ if sum & 0x80_0000 == 0 { 0 } else { 0x186_4cfb };
    let add = |sum: u32, byte: &u8| (0..8).fold(sum ^ (u32::from(*byte) << 16), shift);
    BASE64.encode(&data.iter().fold(0xb7_04ce, add).to_be_bytes()[1..])
}

fn armor(context: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let data = arguments[0].as_bytes();
    context.charge(data.len() / 64)?;
    context.work.reserve_for(arguments, 3)?;
    let [keys, values] = [1, 2].map(|at| arguments.get(at).map_or(&[][..], elements));
    if keys.len() != values.len() {
        return refuse(state::ARRAY_SUBSCRIPT, "mismatched array dimensions");
    }
    let mut text = "-----BEGIN PGP MESSAGE-----\n".to_owned();
    for (key, value) in keys.iter().zip(values) {
        context.charge(1 + units(key) + units(value))?;
        if key.is_null() || value.is_null() {
            return refuse(state::NULL_NOT_ALLOWED, "null value not allowed in a header");
        }
        let line = format!("{}: {}", key.as_text(), value.as_text());
        if !line.is_ascii() || line.contains('\n') || key.as_text().contains(": ") {
            let message = "a header must be one line of ASCII, without \": \" in its key";
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
        text.push_str(&(line + "\n"));
    }
    text.extend(data.chunks(LINE_BYTES).map(|line| format!("\n{}", BASE64.encode(line))));
    Ok(Datum::text(format!("{text}\n={}\n-----END PGP MESSAGE-----\n", checksum(data))))
}

/// The lines between the first and the last one.
fn inner_lines(text: &str) -> Option<impl Iterator<Item = &str>> {
    Some(text.split_once("-----BEGIN")?.1.split_once("\n-----END")?.0.lines().skip(1))
}

fn dearmor(text: &str) -> Option<Vec<u8>> {
    let body: String = inner_lines(text)?.map(str::trim).skip_while(|it| !it.is_empty()).collect();
    let (data, sum) = body.rsplit_once('=')?;
    BASE64.decode(data.as_bytes()).ok().filter(|data| checksum(data) == sum)
}

fn headers(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    signature: &Signature,
) -> Result<Datum> {
    let fields = record_fields("pgp_armor_headers", signature).unwrap_or_default();
    let lines = inner_lines(arguments[0].as_text()).ok_or_else(corrupt)?;
    let rows = lines.take_while(|line| !line.is_empty()).map(|line| {
        context.charge(1)?;
        let (key, value) = line.split_once(": ").ok_or_else(corrupt)?;
        let values = vec![Datum::text(key), Datum::text(value)];
        Ok(Datum::Record(Arc::new(Record { fields: fields.clone(), values })))
    });
    Ok(Datum::array(RECORD, rows.collect::<Result<_>>()?))
}
