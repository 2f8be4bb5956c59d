//! The encodings that pack a small collection into one string. Elements are decoded one by one.

use crate::error::{Problem, Result, ensure};
use crate::input::decimal;
use crate::item::Text;

const END: u8 = 0xff;
const OVERRUN: Problem = Problem::Damaged("a packed collection ends within an element");
const UNKNOWN: Problem = Problem::Damaged("a packed element has an unknown encoding");

#[derive(Clone, Copy)]
pub(crate) enum Packing {
    /// Since Redis 7.0, and in streams.
    Listpack,
    Ziplist,
    /// Hashes before Redis 2.6.
    Zipmap,
    Intset,
}

pub(crate) struct Packed<'a> {
    packing: Packing,
    rest: &'a [u8],
    /// The number of elements, if the header has it.
    announced: Option<u64>,
    count: u64,
    /// Bytes of each integer of an intset.
    width: usize,
}

enum Element<'a> {
    Text(&'a [u8]),
    Integer(i64),
}

impl<'a> Packed<'a> {
    pub(crate) fn open(packing: Packing, bytes: &'a [u8]) -> Result<Packed<'a>> {
        let mut packed = Packed { packing, rest: bytes, announced: None, count: 0, width: 0 };
        match packing {
            Packing::Listpack | Packing::Ziplist => {
                let size = packed.unsigned(4)?;
                ensure(size == bytes.len() as u64, "a packed collection has the wrong size")?;
                if matches!(packing, Packing::Ziplist) {
                    // The offset of the last element.
                    packed.take(4)?;
                }
                packed.announced = Some(packed.unsigned(2)?).filter(|count| *count < 0xffff);
            }
            Packing::Zipmap => {
                let pairs = Some(packed.unsigned(1)?).filter(|pairs| *pairs < 254);
                packed.announced = pairs.map(|pairs| 2 * pairs);
            }
            Packing::Intset => {
                packed.width = packed.unsigned(4)? as usize;
                ensure([2, 4, 8].contains(&packed.width), "an intset has an unknown width")?;
                packed.announced = Some(packed.unsigned(4)?);
            }
        }
        Ok(packed)
    }

    /// Whether another element follows.
    pub(crate) fn has_more(&self) -> Result<bool> {
        let end: &[u8] = if matches!(self.packing, Packing::Intset) { &[] } else { &[END] };
        if self.rest != end {
            return Ok(true);
        }
        let is_whole = self.announced.is_none_or(|announced| announced == self.count);
        ensure(is_whole, "a packed collection has the wrong number of elements")?;
        Ok(false)
    }

    pub(crate) fn text(&mut self) -> Result<Text> {
        Ok(match self.element()? {
            Element::Text(text) => text.to_vec(),
            Element::Integer(number) => decimal(number),
        })
    }

    pub(crate) fn integer(&mut self) -> Result<i64> {
        match self.element()? {
            Element::Integer(number) => Ok(number),
            Element::Text(_) => Err(Problem::Damaged("a string stands in place of an integer")),
        }
    }

    fn element(&mut self) -> Result<Element<'a>> {
        self.count += 1;
        match self.packing {
            Packing::Listpack => self.of_listpack(),
            Packing::Ziplist => self.of_ziplist(),
            Packing::Zipmap => self.of_zipmap(),
            Packing::Intset => self.signed(self.width),
        }
    }

    fn of_listpack(&mut self) -> Result<Element<'a>> {
        let (before, first) = (self.rest.len(), self.unsigned(1)?);
        let element = match first {
            0x00..0x80 => Element::Integer(first.cast_signed()),
            0x80..0xc0 => self.string(first & 0x3f)?,
            0xc0..0xe0 => Element::Integer(sign_extended(first << 8 | self.unsigned(1)?, 13)),
            0xe0..0xf0 => {
                let length = (first & 0x0f) << 8 | self.unsigned(1)?;
                self.string(length)?
            }
            0xf0 => {
                let length = self.unsigned(4)?;
                self.string(length)?
            }
            0xf1..=0xf3 => self.signed(first as usize - 0xef)?,
            0xf4 => self.signed(8)?,
            _ => return Err(UNKNOWN),
        };
        // The element's length follows, in groups of seven bits. Some releases put a zero in front
        // of one that just fills its groups.
        let length = before - self.rest.len();
        let groups = (length.ilog2() / 7 + 1) as usize + usize::from(self.rest.first() == Some(&0));
        let stated = self.take(groups)?.iter();
        let stated = stated.fold(0, |number, byte| number << 7 | usize::from(byte & 0x7f));
        ensure(stated == length, "a packed element has the wrong length")?;
        Ok(element)
    }

    fn of_ziplist(&mut self) -> Result<Element<'a>> {
        // The length of the element before.
        match self.unsigned(1)? {
            255 => return Err(OVERRUN),
            254 => _ = self.take(4)?,
            _ => {}
        }
        let first = self.unsigned(1)?;
        match first {
            0x00..0x40 => self.string(first),
            0x40..0x80 => {
                let length = (first & 0x3f) << 8 | self.unsigned(1)?;
                self.string(length)
            }
            0x80 => {
                let length = (self.unsigned(4)? as u32).swap_bytes();
                self.string(length.into())
            }
            0xc0 => self.signed(2),
            0xd0 => self.signed(4),
            0xe0 => self.signed(8),
            0xf0 => self.signed(3),
            0xfe => self.signed(1),
            0xf1..=0xfd => Ok(Element::Integer(first.cast_signed() - 0xf1)),
            _ => Err(UNKNOWN),
        }
    }

    fn of_zipmap(&mut self) -> Result<Element<'a>> {
        let length = match self.unsigned(1)? {
            255 => return Err(OVERRUN),
            254 => self.unsigned(4)?,
            length => length,
        };
        // Values have spare bytes behind them.
        let spare = if self.count.is_multiple_of(2) { self.unsigned(1)? } else { 0 };
        let element = self.string(length)?;
        self.take(spare as usize)?;
        Ok(element)
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        self.rest.split_off(..length).ok_or(OVERRUN)
    }

    fn string(&mut self, length: u64) -> Result<Element<'a>> {
        self.take(length as usize).map(Element::Text)
    }

    /// A number of this many bytes, the lowest one first.
    fn unsigned(&mut self, length: usize) -> Result<u64> {
        Ok(self.take(length)?.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn signed(&mut self, length: usize) -> Result<Element<'a>> {
        Ok(Element::Integer(sign_extended(self.unsigned(length)?, 8 * length)))
    }
}

/// The lowest bits of a number, in two's complement.
fn sign_extended(number: u64, bits: usize) -> i64 {
    (number << (64 - bits)).cast_signed() >> (64 - bits)
}
