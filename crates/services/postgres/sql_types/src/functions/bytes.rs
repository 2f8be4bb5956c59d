//! Functions over bytes, and their forms as text.

use std::sync::Arc;

use crate::error::{Error, state};
use crate::functions::buffer::{TextBuffer, joined_bytes};
use crate::functions::{CallContext, Function, function, refuse};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::value::text_form::{read_bytea, read_hex};
use crate::work::Result;
use md5::Md5;
use sha2::{Digest, Sha224, Sha256};

pub static FUNCTIONS: &[Function] = &[
    function("length", &[BYTEA], INT4, |_, a, _| Ok(int(bytes(&a[0]).len()))),
    function("octet_length", &[BYTEA], INT4, |_, a, _| Ok(int(bytes(&a[0]).len()))),
    function("encode", &[BYTEA, TEXT], TEXT, |c, a, _| encode(c, a)),
    function("decode", &[TEXT, TEXT], BYTEA, |_, a, _| decode(a)),
    function("convert_from", &[BYTEA, TEXT], TEXT, |_, a, _| decoded(a).map(Datum::text)),
    function("length", &[BYTEA, TEXT], INT4, |_, a, _| Ok(int(decoded(a)?.chars().count()))),
    function("convert", &[BYTEA, TEXT, TEXT], BYTEA, |_, a, _| {
        refuse_other_encoding(a[2].as_text())?;
        decoded(a).map(|_| a[0].clone())
    }),
    function("convert_to", &[TEXT, TEXT], BYTEA, |_, a, _| {
        refuse_other_encoding(a[1].as_text())?;
        Ok(Datum::Bytes(a[0].as_text().as_bytes().into()))
    }),
    function("get_byte", &[BYTEA, INT4], INT4, |_, a, _| {
        let bytes = bytes(&a[0]);
        Ok(Datum::Int(i64::from(bytes[place(&bytes, &a[1])?])))
    }),
    function("set_byte", &[BYTEA, INT4, INT4], BYTEA, |_, a, _| {
        let mut bytes = bytes(&a[0]).to_vec();
        let place = place(&bytes, &a[1])?;
        bytes[place] = a[2].as_int().unwrap_or(0).to_le_bytes()[0];
        Ok(Datum::Bytes(bytes.into()))
    }),
    function("substring", &[BYTEA, INT4], BYTEA, |_, a, _| substring(a)),
    function("substring", &[BYTEA, INT4, INT4], BYTEA, |_, a, _| substring(a)),
    function("substr", &[BYTEA, INT4], BYTEA, |_, a, _| substring(a)),
    function("substr", &[BYTEA, INT4, INT4], BYTEA, |_, a, _| substring(a)),
    function("strpos", &[BYTEA, BYTEA], INT4, |_, a, _| {
        let found = memchr::memmem::find(a[0].as_bytes(), a[1].as_bytes());
        Ok(int(found.map_or(0, |at| at + 1)))
    }),
    function("btrim", &[BYTEA, BYTEA], BYTEA, |_, a, _| Ok(trimmed(a, true, true))),
    function("ltrim", &[BYTEA, BYTEA], BYTEA, |_, a, _| Ok(trimmed(a, true, false))),
    function("rtrim", &[BYTEA, BYTEA], BYTEA, |_, a, _| Ok(trimmed(a, false, true))),
    function("overlay", &[BYTEA, BYTEA, INT4], BYTEA, |c, a, _| overlay(c, a)),
    function("overlay", &[BYTEA, BYTEA, INT4, INT4], BYTEA, |c, a, _| overlay(c, a)),
    function("bit_length", &[BYTEA], INT4, |_, a, _| Ok(int(bytes(&a[0]).len() * 8))),
    function("bit_count", &[BYTEA], INT8, |_, a, _| {
        Ok(Datum::Int(bytes(&a[0]).iter().map(|byte| i64::from(byte.count_ones())).sum()))
    }),
    function("get_bit", &[BYTEA, INT8], INT4, |_, a, _| {
        let bytes = bytes(&a[0]);
        let place = bit(&bytes, &a[1])?;
        Ok(Datum::Int(i64::from(bytes[place / 8] >> (place % 8) & 1)))
    }),
    function("set_bit", &[BYTEA, INT8, INT4], BYTEA, |_, a, _| {
        let mut bytes = bytes(&a[0]).to_vec();
        let place = bit(&bytes, &a[1])?;
        match a[2].as_int() {
            Some(0) => bytes[place / 8] &= !(1 << (place % 8)),
            Some(1) => bytes[place / 8] |= 1 << (place % 8),
            _ => return refuse(state::INVALID_PARAMETER_VALUE, "new bit must be 0 or 1"),
        }
        Ok(Datum::Bytes(bytes.into()))
    }),
    function("~~", &[BYTEA, BYTEA], BOOL, |c, a, _| {
        Ok(Datum::Bool(super::operator::like(c, &letters(&a[0]), &letters(&a[1]), false)?))
    }),
    function("like_escape", &[BYTEA, BYTEA], BYTEA, |_, a, _| {
        let texts = [0, 1].map(|at| Datum::text(letters(&a[at])));
        let pattern = super::operator::like_escape(&texts)?;
        let bytes = pattern.as_text().chars().map(|letter| u8::try_from(letter).unwrap_or(b'?'));
        Ok(Datum::Bytes(bytes.collect()))
    }),
    function("float4send", &[FLOAT4], BYTEA, |_, a, _| {
        Ok(Datum::Bytes((a[0].as_float() as f32).to_be_bytes().into()))
    }),
    function("float8send", &[FLOAT8], BYTEA, |_, a, _| {
        Ok(Datum::Bytes(a[0].as_float().to_be_bytes().into()))
    }),
    function("md5", &[BYTEA], TEXT, |_, a, _| Ok(md5_text(&bytes(&a[0])))),
    function("sha224", &[BYTEA], BYTEA, |_, a, _| {
        Ok(Datum::Bytes(Sha224::digest(bytes(&a[0]))[..].into()))
    }),
    function("sha256", &[BYTEA], BYTEA, |_, a, _| {
        Ok(Datum::Bytes(Sha256::digest(bytes(&a[0]))[..].into()))
    }),
];

fn int(value: usize) -> Datum {
    Datum::Int(i64::try_from(value).unwrap_or(i64::MAX))
}

pub fn bytes(value: &Datum) -> Arc<[u8]> {
    match value {
        Datum::Bytes(bytes) => bytes.clone(),
        _ => Arc::from([]),
    }
}

/// Each byte as a character of its own.
fn letters(value: &Datum) -> String {
    bytes(value).iter().copied().map(char::from).collect()
}

fn trimmed(arguments: &[Datum], start: bool, end: bool) -> Datum {
    let (bytes, mut kept) = (arguments[0].as_bytes(), [true; 256]);
    arguments[1].as_bytes().iter().for_each(|byte| kept[usize::from(*byte)] = false);
    let is_kept = |byte: &u8| kept[usize::from(*byte)];
    let first = if start { bytes.iter().position(is_kept).unwrap_or(bytes.len()) } else { 0 };
    let last =
        if end { bytes.iter().rposition(is_kept).map_or(0, |at| at + 1) } else { bytes.len() };
    Datum::Bytes(bytes[first.min(last)..last].into())
}

fn overlay(context: &mut CallContext<'_>, arguments: &[Datum]) -> Result<Datum> {
    let (bytes, new) = (bytes(&arguments[0]), bytes(&arguments[1]));
    let (start, end) = super::text::replaced_part(arguments, new.len())?;
    let [start, end] = [start, end].map(|place| place.min(bytes.len()));
    joined_bytes([&bytes[..start], &new, &bytes[end..]].into_iter(), context)
}

/// The place of a bit; the lowest one of each byte comes first.
fn bit(bytes: &[u8], index: &Datum) -> Result<usize> {
    let index = index.as_int().unwrap_or(0);
    let found = usize::try_from(index).ok().filter(|place| *place < bytes.len() * 8);
    found.ok_or_else(|| {
        let last = bytes.len() as i64 * 8 - 1;
        let message = format!("index {index} out of valid range, 0..{last}");
        Error::new(state::ARRAY_SUBSCRIPT, message).into()
    })
}

/// The text that bytes are in the encoding that follows them.
fn decoded(arguments: &[Datum]) -> Result<&str> {
    refuse_other_encoding(arguments[1].as_text())?;
    std::str::from_utf8(arguments[0].as_bytes()).or_else(|_| {
        refuse(state::INVALID_CHARACTER, "invalid byte sequence for encoding \"UTF8\"")
    })
}

fn refuse_other_encoding(name: &str) -> Result<()> {
    let plain: String = name.to_lowercase().chars().filter(char::is_ascii_alphanumeric).collect();
    match plain.as_str() {
        "utf8" | "unicode" => Ok(()),
        _ => Err(Error::unsupported(format!("The encoding \"{name}\"")).into()),
    }
}

fn place(bytes: &[u8], index: &Datum) -> Result<usize> {
    let index = index.as_int().unwrap_or(0);
    let found = usize::try_from(index).ok().filter(|place| *place < bytes.len());
    found.ok_or_else(|| {
        let last = bytes.len() as i64 - 1;
        let message = format!("index {index} out of valid range, 0..{last}");
        Error::new(state::ARRAY_SUBSCRIPT, message).into()
    })
}

/// Positions count from 1, and may begin before the first byte.
fn substring(arguments: &[Datum]) -> Result<Datum> {
    let bytes = bytes(&arguments[0]);
    let start = arguments[1].as_int().unwrap_or(1);
    let end = match arguments.get(2).and_then(Datum::as_int) {
        Some(length) if length < 0 => {
            return refuse(state::SUBSTRING, "negative substring length not allowed");
        }
        Some(length) => start.saturating_add(length),
        None => i64::MAX,
    };
    let place = |value: i64| usize::try_from(value.max(1) - 1).unwrap_or(0).min(bytes.len());
    let (start, end) = (place(start), place(end));
    Ok(Datum::Bytes(bytes[start..end.max(start)].into()))
}

fn unknown_encoding<T>(name: &str) -> Result<T> {
    refuse(state::INVALID_PARAMETER_VALUE, format!("unrecognized encoding: \"{name}\""))
}

fn encode(context: &mut CallContext<'_>, arguments: &[Datum]) -> Result<Datum> {
    /// What a line of base64 holds, which has 76 letters.
    const LINE_BYTES: usize = 57;
    let (write, line_end): (fn(&[u8], &mut String), _) =
        match arguments[1].as_text().to_lowercase().as_str() {
            "hex" => (|bytes, text| data_encoding::HEXLOWER.encode_append(bytes, text), ""),
            "escape" => (write_escaped, ""),
            "base64" => (|bytes, text| data_encoding::BASE64.encode_append(bytes, text), "\n"),
            other => return unknown_encoding(other),
        };
    let (mut out, mut line) = (TextBuffer::default(), String::new());
    for bytes in arguments[0].as_bytes().chunks(LINE_BYTES) {
        line.clear();
        write(bytes, &mut line);
        line.push_str(if bytes.len() == LINE_BYTES { line_end } else { "" });
        out.push(&line, context)?;
    }
    Ok(out.finish())
}

fn write_escaped(bytes: &[u8], text: &mut String) {
    for &byte in bytes {
        match byte {
            b'\\' => text.push_str("\\\\"),
            0 | 128.. => text.push_str(&format!("\\{byte:03o}")),
            byte => text.push(char::from(byte)),
        }
    }
}

fn decode(arguments: &[Datum]) -> Result<Datum> {
    let text = arguments[0].as_text();
    let decoded = match arguments[1].as_text().to_lowercase().as_str() {
        "hex" => read_hex(text)?,
        "base64" => match from_base64(text) {
            Some(bytes) => bytes,
            None => return refuse(state::INVALID_PARAMETER_VALUE, "invalid base64 end sequence"),
        },
        "escape" => read_bytea(text)?,
        other => return unknown_encoding(other),
    };
    Ok(Datum::Bytes(decoded.into()))
}

pub fn from_base64(text: &str) -> Option<Vec<u8>> {
    let (mut bits, mut count, mut result) = (0_u32, 0, Vec::new());
    for byte in text.bytes().filter(|byte| !byte.is_ascii_whitespace() && *byte != b'=') {
        let value = match byte {
            b'A'..=b'Z' => byte - b'A',
            b'a'..=b'z' => byte - b'a' + 26,
            b'0'..=b'9' => byte - b'0' + 52,
            b'+' => 62,
            b'/' => 63,
            _ => return None,
        };
        bits = bits << 6 | u32::from(value);
        count += 6;
        if count >= 8 {
            count -= 8;
            result.push((bits >> count) as u8);
        }
    }
    Some(result)
}

/// The MD5 of the data, in hexadecimal.
pub(super) fn md5_text(data: &[u8]) -> Datum {
    Datum::text(format!("{:032x}", u128::from_be_bytes(Md5::digest(data).into())))
}
