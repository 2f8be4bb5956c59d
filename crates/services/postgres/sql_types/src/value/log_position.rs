//! `pg_lsn`: a position in a log, kept as eight bytes in the order of their weight.

use super::datum::Datum;

pub fn of_number(position: u64) -> Datum {
    Datum::Bytes(position.to_be_bytes().as_slice().into())
}

pub fn number(value: &Datum) -> u64 {
    value.as_bytes().try_into().map_or(0, u64::from_be_bytes)
}

/// `16/B374D848`: both halves in hexadecimal.
pub(super) fn read_text(text: &str) -> Option<Datum> {
    let half = |digits: &str| {
        let is_plain = digits.len() <= 8 && digits.bytes().all(|it| it.is_ascii_hexdigit());
        u64::from_str_radix(digits, 16).ok().filter(|_| is_plain)
    };
    let (high, low) = text.split_once('/')?;
    Some(of_number(half(high)? << 32 | half(low)?))
}

pub(super) fn write_text(value: &Datum, out: &mut Vec<u8>) {
    let position = number(value);
    out.extend(format!("{:X}/{:X}", position >> 32, position & 0xffff_ffff).bytes());
}
