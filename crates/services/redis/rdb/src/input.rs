//! The primitives of the format: numbers, lengths and strings. A claimed length never reserves
//! more memory than the input can fill.

use std::io::{BufRead, Seek};

use crate::checksum::checksum;
use crate::error::{Problem, Result, ensure};
use crate::item::Text;
use crate::limits::TEXT_BYTES_MAX;

/// A buffered file, or a cursor.
pub trait Source: BufRead + Seek {}
impl<S: BufRead + Seek> Source for S {}

pub(crate) struct Input<'a> {
    source: Box<dyn Source + 'a>,
    offset: u64,
    /// The checksum of the bytes before `summed`. Bytes that are read again do not count twice.
    sum: u64,
    summed: u64,
    /// Bytes that compressed strings may still expand to.
    pub(crate) expansion_left: u64,
    /// The length of a string that was passed over. It stands as an empty one.
    pub(crate) oversized: Option<u64>,
}

enum Length {
    Plain(u64),
    /// The string is an integer, or compressed.
    Encoding(u8),
}

impl<'a> Input<'a> {
    pub(crate) fn new(source: Box<dyn Source + 'a>) -> Input<'a> {
        Input { source, offset: 0, sum: 0, summed: 0, expansion_left: u64::MAX, oversized: None }
    }

    pub(crate) fn offset(&self) -> u64 {
        self.offset
    }

    /// The checksum of all bytes that were ever read.
    pub(crate) fn sum(&self) -> u64 {
        self.sum
    }

    /// Goes to an offset that was reached before.
    pub(crate) fn return_to(&mut self, offset: u64) -> Result<()> {
        assert!(offset <= self.summed, "the checksum would miss bytes");
        self.source.seek_relative(offset.wrapping_sub(self.offset).cast_signed())?;
        self.offset = offset;
        Ok(())
    }

    pub(crate) fn is_at_end(&mut self) -> Result<bool> {
        Ok(self.source.fill_buf()?.is_empty())
    }

    fn read(&mut self, mut length: u64, mut take: impl FnMut(&[u8])) -> Result<()> {
        while length > 0 {
            let buffered = self.source.fill_buf()?;
            if buffered.is_empty() {
                return Err(Problem::Truncated);
            }
            let count = length.min(buffered.len() as u64);
            let part = &buffered[..count as usize];
            let known = (self.summed - self.offset).min(count);
            self.sum = checksum(self.sum, &part[known as usize..]);
            take(part);
            self.source.consume(count as usize);
            self.offset += count;
            self.summed = self.summed.max(self.offset);
            length -= count;
        }
        Ok(())
    }

    pub(crate) fn skip(&mut self, length: u64) -> Result<()> {
        self.read(length, |_| {})
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (mut array, mut filled) = ([0; N], 0);
        self.read(N as u64, |part| {
            array[filled..filled + part.len()].copy_from_slice(part);
            filled += part.len();
        })?;
        Ok(array)
    }

    pub(crate) fn byte(&mut self) -> Result<u8> {
        self.array().map(|[byte]| byte)
    }

    pub(crate) fn bytes(&mut self, length: u64) -> Result<Text> {
        let mut bytes = Vec::new();
        self.read(length, |part| bytes.extend_from_slice(part))?;
        Ok(bytes)
    }

    pub(crate) fn time_ms(&mut self) -> Result<i64> {
        self.array().map(i64::from_le_bytes)
    }

    fn length_or_encoding(&mut self) -> Result<Length> {
        let first = self.byte()?;
        Ok(Length::Plain(match first {
            0x00..0x40 => first.into(),
            0x40..0x80 => u16::from_be_bytes([first & 0x3f, self.byte()?]).into(),
            0x80 => u32::from_be_bytes(self.array()?).into(),
            0x81 => u64::from_be_bytes(self.array()?),
            0xc0.. => return Ok(Length::Encoding(first & 0x3f)),
            _ => return Err(Problem::Damaged("a length has an unknown encoding")),
        }))
    }

    pub(crate) fn length(&mut self) -> Result<u64> {
        match self.length_or_encoding()? {
            Length::Plain(length) => Ok(length),
            Length::Encoding(_) => Err(Problem::Damaged("a string stands in place of a length")),
        }
    }

    pub(crate) fn text(&mut self) -> Result<Text> {
        match self.length_or_encoding()? {
            Length::Plain(length) if length > TEXT_BYTES_MAX => self.pass_over(length, length),
            Length::Plain(length) => self.bytes(length),
            Length::Encoding(0) => Ok(decimal(i8::from_le_bytes(self.array()?).into())),
            Length::Encoding(1) => Ok(decimal(i16::from_le_bytes(self.array()?).into())),
            Length::Encoding(2) => Ok(decimal(i32::from_le_bytes(self.array()?).into())),
            Length::Encoding(3) => self.compressed(),
            Length::Encoding(_) => Err(Problem::Damaged("a string has an unknown encoding")),
        }
    }

    fn compressed(&mut self) -> Result<Text> {
        let (stored, length) = (self.length()?, self.length()?);
        if stored.max(length) > TEXT_BYTES_MAX {
            return self.pass_over(stored, length);
        }
        let too_much = || Problem::Unsupported("the value expands to too many bytes".to_owned());
        self.expansion_left = self.expansion_left.checked_sub(length).ok_or_else(too_much)?;
        let text = expand(&self.bytes(stored)?, length as usize).unwrap_or_default();
        ensure(length > 0 && text.len() as u64 == length, "a compressed string does not expand")?;
        Ok(text)
    }

    fn pass_over(&mut self, stored: u64, length: u64) -> Result<Text> {
        self.skip(stored)?;
        self.oversized = Some(length.max(stored));
        Ok(Text::new())
    }
}

pub(crate) fn decimal(number: i64) -> Text {
    number.to_string().into_bytes()
}

/// LZF: runs of new bytes, and copies of earlier ones. It gives up beyond `length` bytes.
fn expand(mut rest: &[u8], length: usize) -> Option<Text> {
    let mut out = Vec::new();
    while let Some(&control) = rest.split_off_first() {
        if control < 32 {
            out.extend_from_slice(rest.split_off(..=usize::from(control))?);
        } else {
            let mut count = usize::from(control >> 5) + 2;
            if count == 9 {
                count += usize::from(*rest.split_off_first()?);
            }
            let back = usize::from(control & 0x1f) << 8 | usize::from(*rest.split_off_first()?);
            let from = out.len().checked_sub(back + 1)?;
            // A copy may overlap its own output.
            let end = out.len() + count;
            while out.len() < end {
                let step = (out.len() - from).min(end - out.len());
                out.extend_from_within(from..from + step);
            }
        }
        if out.len() > length {
            return None;
        }
    }
    Some(out)
}
