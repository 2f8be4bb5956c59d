//! Bit strings: texts of 0 and 1 in memory, which sort as bit strings do.

use super::data_type::{DataType, display_name, oid};
use super::datum::Datum;
use crate::error::{Error, state};

pub fn is_bits(oid: u32) -> bool {
    matches!(oid, oid::BIT | oid::VARBIT)
}

/// Digits of 0 and 1, also after a `b`; after an `x` hexadecimal ones.
pub fn read_text(text: &str) -> Result<Datum, Error> {
    let invalid = |digit: char, kind: &str| {
        let message = format!("\"{digit}\" is not a valid {kind} digit");
        Error::new(state::INVALID_TEXT, message)
    };
    if let Some(digits) = text.strip_prefix(['x', 'X']) {
        let mut bits = String::with_capacity(digits.len() * 4);
        for letter in digits.chars() {
            let digit = letter.to_digit(16).ok_or_else(|| invalid(letter, "hexadecimal"))?;
            bits.push_str(&format!("{digit:04b}"));
        }
        return Ok(Datum::text(bits));
    }
    let digits = text.strip_prefix(['b', 'B']).unwrap_or(text);
    match digits.chars().find(|digit| !matches!(digit, '0' | '1')) {
        Some(digit) => Err(invalid(digit, "binary")),
        None => Ok(Datum::text(digits)),
    }
}

/// A cast that the client writes cuts or fills up; a column takes only what fits.
pub fn fit(value: Datum, to: DataType, is_explicit: bool) -> Result<Datum, Error> {
    let text = value.as_text();
    let Ok(length) = usize::try_from(to.modifier) else { return Ok(value) };
    let varies = to.oid == oid::VARBIT;
    if text.len() == length || (varies && text.len() < length) {
        return Ok(value);
    }
    if is_explicit {
        let kept = &text[..text.len().min(length)];
        return Ok(Datum::text(format!("{kept:0<length$}")));
    }
    let name = display_name(to);
    Err(match varies {
        true => {
            let message = format!("bit string too long for type {name}");
            Error::new(state::STRING_TOO_LONG, message)
        }
        false => {
            let message = format!("bit string length {} does not match type {name}", text.len());
            Error::new(state::STRING_LENGTH_MISMATCH, message)
        }
    })
}

/// The lowest bits of a number. `bits` is the size of its type.
pub(crate) fn from_integer(value: i64, bits: usize, to: DataType) -> Datum {
    let length = usize::try_from(to.modifier).unwrap_or(1).max(1);
    let digits = (0..length).rev().map(|place| {
        // The sign fills up longer strings.
        let is_set = value >> place.min(bits - 1) & 1 == 1;
        if is_set { '1' } else { '0' }
    });
    Datum::text(digits.collect::<String>())
}

/// `None` if the number has too many bits for its type.
pub fn to_integer(text: &str, to: u32) -> Option<Datum> {
    let wide = to == oid::INT8;
    if text.len() > if wide { 64 } else { 32 } {
        return None;
    }
    let number = text.bytes().fold(0_u64, |number, digit| number << 1 | u64::from(digit & 1));
    Some(Datum::Int(match wide {
        true => number.cast_signed(),
        false => i64::from((number as u32).cast_signed()),
    }))
}

/// The number of bits, then the bits, the last byte filled up with zeros.
pub(crate) fn write_binary(text: &str, out: &mut Vec<u8>) {
    out.extend_from_slice(&u32::try_from(text.len()).unwrap_or(u32::MAX).to_be_bytes());
    for eight in text.as_bytes().chunks(8) {
        let byte = eight.iter().fold(0, |byte, digit| byte << 1 | (digit & 1));
        out.push(byte << (8 - eight.len()));
    }
}

pub fn read_binary(bytes: &[u8]) -> Option<Datum> {
    let (length, bits) = bytes.split_first_chunk::<4>()?;
    let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
    if length.div_ceil(8) != bits.len() {
        return None;
    }
    let mut text = String::with_capacity(bits.len() * 8);
    bits.iter().for_each(|byte| text.push_str(&format!("{byte:08b}")));
    text.truncate(length);
    Some(Datum::text(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_binary_form_keeps_all_bits() {
        for text in ["", "1", "10100000", "101000001"] {
            let mut out = Vec::new();
            write_binary(text, &mut out);
            assert_eq!(read_binary(&out).unwrap().as_text(), text);
        }
        assert!(read_binary(&[0, 0, 0, 9, 1]).is_none() && read_binary(&[0]).is_none());
    }
}
