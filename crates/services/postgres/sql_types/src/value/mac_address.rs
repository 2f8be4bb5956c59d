//! macaddr and macaddr8: six or eight bytes.

use super::data_type::{DataType, oid};
use super::datum::Datum;
use super::text_form::invalid_text;
use crate::error::Error;

/// `08:00:2b:01:02:03`, also with other signs between the digits, or without.
pub(crate) fn read_text(text: &str, data_type: DataType) -> Result<Datum, Error> {
    let invalid = || invalid_text(data_type, text);
    let digits: String = text.trim().chars().filter(|sign| !":-.".contains(*sign)).collect();
    let byte = |pair: &[u8]| {
        let pair = std::str::from_utf8(pair).ok()?;
        let is_plain = pair.bytes().all(|digit| digit.is_ascii_hexdigit());
        is_plain.then(|| u8::from_str_radix(pair, 16).ok()).flatten()
    };
    let bytes: Option<Vec<u8>> = digits.as_bytes().chunks(2).map(byte).collect();
    let bytes = bytes.filter(|_| digits.len().is_multiple_of(2)).ok_or_else(invalid)?;
    of_bytes(&bytes, data_type).ok_or_else(invalid)
}

/// `None` if the length is wrong. A short address becomes a long one.
pub(crate) fn of_bytes(bytes: &[u8], data_type: DataType) -> Option<Datum> {
    match (bytes, data_type.oid) {
        ([a, b, c, d, e, f], oid::MACADDR8) => {
            Some(Datum::Bytes([*a, *b, *c, 0xff, 0xfe, *d, *e, *f].as_slice().into()))
        }
        (bytes, kind) => {
            let length = if kind == oid::MACADDR8 { 8 } else { 6 };
            (bytes.len() == length).then(|| Datum::Bytes(bytes.into()))
        }
    }
}

pub(crate) fn write_text(bytes: &[u8], out: &mut Vec<u8>) {
    let shown = bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(":");
    out.extend_from_slice(shown.as_bytes());
}
