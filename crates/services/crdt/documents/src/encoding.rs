//! The numbers and byte strings of lib0, in which Yjs writes everything. Jobs use them too.

use bytes::{Buf, BufMut, Bytes};

/// JavaScript's integers have 53 bits, which take eight bytes.
const NUMBER_BYTES_MAX: usize = 8;

/// What is wrong with a message, as part of a sentence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed(pub &'static str);

const CUT: Malformed = Malformed("it ends too early");

/// Seven bits a byte, the lowest ones first.
pub(crate) fn get_number(input: &mut Bytes) -> Result<u64, Malformed> {
    let mut number = 0;
    for place in 0..NUMBER_BYTES_MAX {
        let byte = input.try_get_u8().map_err(|_| CUT)?;
        number |= u64::from(byte & 0x7f) << (7 * place);
        if byte < 0x80 {
            return Ok(number);
        }
    }
    Err(Malformed("a number is too large"))
}

pub(crate) fn get_bytes(input: &mut Bytes) -> Result<Bytes, Malformed> {
    let length = usize::try_from(get_number(input)?).ok().filter(|length| *length <= input.len());
    Ok(input.split_to(length.ok_or(CUT)?))
}

pub(crate) fn get_text(input: &mut Bytes) -> Result<String, Malformed> {
    String::from_utf8(get_bytes(input)?.into()).map_err(|_| Malformed("a text is not UTF-8"))
}

/// A count, and so many items. A false count allocates nothing.
pub(crate) fn get_list<T, List: FromIterator<T>>(
    input: &mut Bytes,
    get: impl Fn(&mut Bytes) -> Result<T, Malformed>,
) -> Result<List, Malformed> {
    (0..get_number(input)?).map(|_| get(input)).collect()
}

pub(crate) fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.put_u8(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    out.put_u8(number.to_le_bytes()[0]);
}

pub(crate) fn put_count(out: &mut Vec<u8>, count: usize) {
    put_number(out, count as u64);
}

pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_count(out, bytes.len());
    out.put_slice(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_read_as_written() {
        for number in [0, 127, 128, 300, (1 << 53) - 1] {
            let mut out = Vec::new();
            put_number(&mut out, number);
            assert_eq!(get_number(&mut Bytes::from(out[..out.len() - 1].to_vec())), Err(CUT));
            assert_eq!(get_number(&mut out.into()), Ok(number));
        }
        assert_eq!(get_number(&mut Bytes::from_static(&[0xac, 2])), Ok(300));
        assert!(get_number(&mut Bytes::from_static(&[0xff; 20])).is_err());
        let false_count = &mut Bytes::from_static(&[0xff, 0xff, 0xff, 0x7f, 1]);
        assert_eq!(get_list::<_, Vec<_>>(false_count, get_number), Err(CUT));
    }
}
