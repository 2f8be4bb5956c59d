//! RDB: the format in which Redis writes single values.
//!
//! Written is the plainest form of each type, which all versions read. Read are those of Redis 2.6
//! to 7.2, with the packed ones for small values.

use crate::failure::{Result, refuse};
use crate::limits::RESTORED_BYTES_MAX;
use crate::numbers;
use crate::sorted_sets::Scored;
use bytes::Bytes;

pub(crate) enum Loaded {
    String(Bytes),
    List(Vec<Bytes>),
    Set(Vec<Bytes>),
    /// Fields and values in turn.
    Hash(Vec<Bytes>),
    SortedSet(Vec<Scored>),
}

/// Version of the format that is written, and the last one that is read.
const VERSION: u16 = 9;
const VERSION_MAX: u16 = 11;
/// Stands before the code of a library.
const LIBRARY: u8 = 0xf5;
/// Version and checksum.
const FOOTER: usize = 10;

/// Redis' own polynomial (Jones), bits reflected.
const CHECKSUMS: [u64; 256] = {
    let mut table = [0; 256];
    let mut index = 0;
    while index < 256 {
        let (mut sum, mut bit) = (index as u64, 0);
        while bit < 8 {
            sum = if sum & 1 == 1 { sum >> 1 ^ 0x95ac_9329_ac4b_c9b5 } else { sum >> 1 };
            bit += 1;
        }
        table[index] = sum;
        index += 1;
    }
    table
};

fn checksum(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |sum, byte| CHECKSUMS[usize::from(sum as u8 ^ byte)] ^ sum >> 8)
}

fn put_length(out: &mut Vec<u8>, length: usize) {
    match length {
        0..64 => out.push(length as u8),
        64..16_384 => out.extend((0x4000 | length as u16).to_be_bytes()),
        _ => {
            out.push(0x80);
            out.extend((length as u32).to_be_bytes());
        }
    }
}

fn put_text(out: &mut Vec<u8>, text: &[u8]) {
    put_length(out, text.len());
    out.extend(text);
}

pub(crate) fn write(value: &Loaded) -> Bytes {
    let mut out = Vec::new();
    let mut texts = |kind, texts: &[Bytes], count| {
        out.push(kind);
        put_length(&mut out, count);
        texts.iter().for_each(|text| put_text(&mut out, text));
    };
    match value {
        Loaded::String(text) => {
            out.push(0);
            put_text(&mut out, text);
        }
        Loaded::List(values) => texts(1, values, values.len()),
        Loaded::Set(members) => texts(2, members, members.len()),
        Loaded::Hash(pairs) => texts(4, pairs, pairs.len() / 2),
        Loaded::SortedSet(members) => {
            out.push(5);
            put_length(&mut out, members.len());
            for (member, score) in members {
                put_text(&mut out, member);
                out.extend(score.to_le_bytes());
            }
        }
    }
    finish(out)
}

/// Adds version and checksum.
fn finish(mut out: Vec<u8>) -> Bytes {
    out.extend(VERSION.to_le_bytes());
    let sum = checksum(&out);
    out.extend(sum.to_le_bytes());
    out.into()
}

/// The code of libraries, as Redis' files have it.
pub(crate) fn write_libraries(codes: &[Bytes]) -> Bytes {
    let mut out = Vec::new();
    for code in codes {
        out.push(LIBRARY);
        put_text(&mut out, code);
    }
    finish(out)
}

pub(crate) fn read_libraries(payload: &Bytes) -> Result<Vec<Bytes>> {
    let (mut input, mut codes) = (Input::open(payload)?, Vec::new());
    while !input.rest.is_empty() {
        match input.byte().filter(|kind| *kind == LIBRARY).and_then(|_| input.text()) {
            Some(code) => codes.push(code),
            None => return refuse("ERR given type is not a function"),
        }
    }
    Ok(codes)
}

/// Reads what DUMP has written, here or at Redis.
pub(crate) fn read(payload: &Bytes) -> Result<Loaded> {
    let mut input = Input::open(payload)?;
    match input.value().filter(|_| input.rest.is_empty()) {
        Some(value) => Ok(value),
        None => refuse("ERR Bad data format"),
    }
}

/// What is left to read. All parts are `None` if the bytes make no sense.
struct Input {
    rest: Bytes,
    /// Bytes of texts that were compressed.
    unpacked: usize,
}

impl Input {
    /// Checks version and checksum.
    fn open(payload: &Bytes) -> Result<Input> {
        const WRONG: &str = "ERR DUMP payload version or checksum are wrong";
        let Some(end) = payload.len().checked_sub(FOOTER) else { return refuse(WRONG) };
        let (version, sum) = payload[end..].split_at(2);
        let version = u16::from_le_bytes([version[0], version[1]]);
        let is_right = sum == checksum(&payload[..end + 2]).to_le_bytes();
        if version > VERSION_MAX || !is_right {
            return refuse(WRONG);
        }
        Ok(Input { rest: payload.slice(..end), unpacked: 0 })
    }

    fn take(&mut self, length: usize) -> Option<Bytes> {
        (length <= self.rest.len()).then(|| self.rest.split_to(length))
    }

    fn byte(&mut self) -> Option<u8> {
        self.take(1).map(|byte| byte[0])
    }

    /// A number of this many bytes, the lowest one first.
    fn low_first(&mut self, length: usize) -> Option<u64> {
        let bytes = self.take(length)?;
        Some(bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn high_first(&mut self, length: usize) -> Option<u64> {
        let bytes = self.take(length)?;
        Some(bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn signed(&mut self, length: usize) -> Option<Bytes> {
        let unused = 64 - 8 * length;
        let number = (self.low_first(length)? << unused).cast_signed() >> unused;
        Some(numbers::integer_text(number))
    }

    /// A length, or the kind of a text that is no plain one.
    fn length_or_kind(&mut self) -> Option<std::result::Result<usize, u8>> {
        let first = self.byte()?;
        let length = match first >> 6 {
            0 => u64::from(first),
            1 => u64::from(first & 0x3f) << 8 | u64::from(self.byte()?),
            2 if first == 0x80 => self.high_first(4)?,
            2 if first == 0x81 => self.high_first(8)?,
            3 => return Some(Err(first & 0x3f)),
            _ => return None,
        };
        usize::try_from(length).ok().map(Ok)
    }

    fn length(&mut self) -> Option<usize> {
        self.length_or_kind()?.ok()
    }

    fn text(&mut self) -> Option<Bytes> {
        match self.length_or_kind()? {
            Ok(length) => self.take(length),
            Err(kind @ 0..3) => self.signed(1 << kind),
            Err(3) => {
                let (packed, length) = (self.length()?, self.length()?);
                self.unpacked = self.unpacked.checked_add(length)?;
                let packed = self.take(packed)?;
                (self.unpacked <= RESTORED_BYTES_MAX).then(|| unpack(&packed, length))?
            }
            Err(_) => None,
        }
    }

    fn texts(&mut self, count: usize) -> Option<Vec<Bytes>> {
        (0..count).map(|_| self.text()).collect()
    }

    fn value(&mut self) -> Option<Loaded> {
        Some(match self.byte()? {
            0 => Loaded::String(self.text()?),
            1 => {
                let count = self.length()?;
                Loaded::List(self.texts(count)?)
            }
            2 => {
                let count = self.length()?;
                Loaded::Set(self.texts(count)?)
            }
            4 => {
                let count = self.length()?.checked_mul(2)?;
                Loaded::Hash(self.texts(count)?)
            }
            kind @ (3 | 5) => {
                let count = self.length()?;
                let member = |_| Some((self.text()?, self.score(kind == 5)?));
                Loaded::SortedSet((0..count).map(member).collect::<Option<_>>()?)
            }
            10 => Loaded::List(ziplist(self.text()?)?),
            11 => Loaded::Set(integers(self.text()?)?),
            12 => Loaded::SortedSet(scored(&ziplist(self.text()?)?)?),
            13 => Loaded::Hash(ziplist(self.text()?)?),
            kind @ (14 | 18) => {
                let (count, mut all) = (self.length()?, Vec::new());
                for _ in 0..count {
                    let is_plain = kind == 18 && self.length()? == 1;
                    let part = self.text()?;
                    match kind {
                        _ if is_plain => all.push(part),
                        14 => all.extend(ziplist(part)?),
                        _ => all.extend(listpack(part)?),
                    }
                }
                Loaded::List(all)
            }
            16 => Loaded::Hash(listpack(self.text()?)?),
            17 => Loaded::SortedSet(scored(&listpack(self.text()?)?)?),
            20 => Loaded::Set(listpack(self.text()?)?),
            _ => return None,
        })
        .filter(Loaded::is_sound)
    }

    fn score(&mut self, is_binary: bool) -> Option<f64> {
        let score = match is_binary {
            true => f64::from_bits(self.low_first(8)?),
            false => match self.byte()? {
                253 => f64::NAN,
                254 => f64::INFINITY,
                255 => f64::NEG_INFINITY,
                length => numbers::float(&self.take(length.into())?)?,
            },
        };
        Some(score).filter(|score| !score.is_nan())
    }
}

impl Loaded {
    /// Keys without elements do not exist, and fields have values.
    fn is_sound(&self) -> bool {
        match self {
            Loaded::String(_) => true,
            Loaded::List(texts) | Loaded::Set(texts) => !texts.is_empty(),
            Loaded::Hash(texts) => !texts.is_empty() && texts.len().is_multiple_of(2),
            Loaded::SortedSet(members) => !members.is_empty(),
        }
    }
}

/// LZF: runs of new bytes, and copies of earlier ones.
fn unpack(packed: &[u8], length: usize) -> Option<Bytes> {
    let (mut out, mut rest) = (Vec::new(), packed.iter().copied());
    while let Some(control) = rest.next() {
        if control < 32 {
            for _ in 0..=control {
                out.push(rest.next()?);
            }
        } else {
            let mut count = usize::from(control >> 5) + 2;
            if count == 9 {
                count += usize::from(rest.next()?);
            }
            let back = usize::from(control & 0x1f) << 8 | usize::from(rest.next()?);
            let from = out.len().checked_sub(back + 1)?;
            for place in from..from + count {
                out.push(out[place]);
            }
        }
        if out.len() > length {
            return None;
        }
    }
    (out.len() == length).then(|| out.into())
}

fn integers(packed: Bytes) -> Option<Vec<Bytes>> {
    let mut input = Input { rest: packed, unpacked: 0 };
    let (width, count) = (input.low_first(4)? as usize, input.low_first(4)?);
    let is_right = [2, 4, 8].contains(&width);
    is_right.then(|| (0..count).map(|_| input.signed(width)).collect())?
}

fn scored(pairs: &[Bytes]) -> Option<Vec<Scored>> {
    let pair = |pair: &[Bytes]| Some((pair[0].clone(), numbers::float(pair.get(1)?)?));
    pairs.chunks(2).map(pair).collect()
}

fn ziplist(packed: Bytes) -> Option<Vec<Bytes>> {
    const HEAD: usize = 10;
    let (mut input, mut all) = (Input { rest: packed, unpacked: 0 }, Vec::new());
    input.take(HEAD)?;
    loop {
        // The length of the element before, for those who read backwards.
        match input.byte()? {
            255 => return input.rest.is_empty().then_some(all),
            254 => drop(input.take(4)?),
            _ => {}
        }
        let kind = input.byte()?;
        all.push(match kind {
            0x00..0x40 => input.take(kind.into())?,
            0x40..0x80 => {
                let length = usize::from(kind & 0x3f) << 8 | usize::from(input.byte()?);
                input.take(length)?
            }
            0x80 => {
                let length = input.high_first(4)? as usize;
                input.take(length)?
            }
            0xc0 => input.signed(2)?,
            0xd0 => input.signed(4)?,
            0xe0 => input.signed(8)?,
            0xf0 => input.signed(3)?,
            0xfe => input.signed(1)?,
            0xf1..=0xfd => numbers::integer_text(i64::from(kind & 0x0f) - 1),
            _ => return None,
        });
    }
}

fn listpack(packed: Bytes) -> Option<Vec<Bytes>> {
    const HEAD: usize = 6;
    let (mut input, mut all) = (Input { rest: packed, unpacked: 0 }, Vec::new());
    input.take(HEAD)?;
    loop {
        let (before, kind) = (input.rest.len(), input.byte()?);
        all.push(match kind {
            0xff => return input.rest.is_empty().then_some(all),
            0x00..0x80 => numbers::integer_text(kind.into()),
            0x80..0xc0 => input.take((kind & 0x3f).into())?,
            0xc0..0xe0 => {
                let number = i64::from(kind & 0x1f) << 8 | i64::from(input.byte()?);
                numbers::integer_text(if number < 1 << 12 { number } else { number - (1 << 13) })
            }
            0xe0..0xf0 => {
                let length = usize::from(kind & 0x0f) << 8 | usize::from(input.byte()?);
                input.take(length)?
            }
            0xf0 => {
                let length = input.low_first(4)? as usize;
                input.take(length)?
            }
            0xf1 => input.signed(2)?,
            0xf2 => input.signed(3)?,
            0xf3 => input.signed(4)?,
            0xf4 => input.signed(8)?,
            _ => return None,
        });
        // The length of this element follows, for those who read backwards.
        let length = before - input.rest.len();
        input.take(match length {
            0..128 => 1,
            128..16_383 => 2,
            16_383..2_097_151 => 3,
            2_097_151..268_435_455 => 4,
            _ => 5,
        })?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn checksums_are_those_of_redis() {
        assert_eq!(checksum(b"123456789"), 0xe9c6_d914_c4b8_d9ca);
    }

    proptest! {
        #[test]
        fn no_payload_is_a_panic(kind in 0_u8..25, noise: Vec<u8>) {
            let rest = [&[kind][..], &noise].concat().into();
            drop(Input { rest, unpacked: 0 }.value());
            drop((ziplist(noise.clone().into()), listpack(noise.clone().into())));
            drop((integers(noise.clone().into()), unpack(&noise, 100)));
        }
    }
}
