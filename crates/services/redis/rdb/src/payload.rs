//! The payload of DUMP and of FUNCTION DUMP: data as in a file, then version and checksum.

use std::io::Cursor;
use std::ops::ControlFlow;

use crate::checksum::checksum;
use crate::error::{Problem, Result, ensure};
use crate::file::opcode;
use crate::input::Input;
use crate::item::{Item, Text};
use crate::value::{self, Dialect};

/// Version and checksum.
pub const FOOTER_BYTES: usize = 10;
/// The version that [`seal`] states. Every Redis from 5.0 on takes it.
const WRITTEN_VERSION: u16 = 9;
/// That of Redis 7.4, which is the first to have the TTLs of hash fields.
const FIELD_TTLS_VERSION: u16 = 12;
/// The type of a hash with such TTLs.
pub const HASH_WITH_TTLS: u8 = 24;

pub struct Payload<'a> {
    input: Input<'a>,
    dialect: Dialect,
}

impl<'a> Payload<'a> {
    /// `None` if the checksum is wrong. Compressed strings may expand to `expansion_bytes`.
    #[must_use]
    pub fn open(bytes: &'a [u8], expansion_bytes: u64) -> Option<Payload<'a>> {
        let (summed, sum) = bytes.split_last_chunk()?;
        let (data, version) = summed.split_last_chunk()?;
        let mut input = Input::new(Box::new(Cursor::new(data)));
        input.expansion_left = expansion_bytes;
        let dialect = Dialect::of_version(u16::from_le_bytes(*version));
        (checksum(0, summed) == u64::from_le_bytes(*sum)).then_some(Payload { input, dialect })
    }

    /// Reads the value of a key.
    pub fn value(mut self, receiver: &mut dyn FnMut(Item) -> ControlFlow<()>) -> Result<()> {
        let kind = self.input.byte()?;
        value::read(&mut self.input, self.dialect, kind, receiver)?;
        ensure(self.input.is_at_end()?, "bytes follow the value")
    }

    /// Reads the code of function libraries.
    pub fn libraries(mut self) -> Result<Vec<Text>> {
        let mut codes = Vec::new();
        while !self.input.is_at_end()? {
            ensure(self.input.byte()? == opcode::LIBRARY, "a value stands among libraries")?;
            codes.push(library(&mut self.input)?);
        }
        Ok(codes)
    }
}

pub(crate) fn library(input: &mut Input<'_>) -> Result<Text> {
    let code = input.text()?;
    match input.oversized.take() {
        Some(bytes) => Err(Problem::Unsupported(format!("a function library has {bytes} bytes"))),
        None => Ok(code),
    }
}

pub fn put_length(out: &mut Vec<u8>, length: u64) {
    match length {
        0..64 => out.push(length as u8),
        64..0x4000 => out.extend((0x4000 | length as u16).to_be_bytes()),
        0x4000..0x1_0000_0000 => {
            out.push(0x80);
            out.extend((length as u32).to_be_bytes());
        }
        _ => {
            out.push(0x81);
            out.extend(length.to_be_bytes());
        }
    }
}

pub fn put_text(out: &mut Vec<u8>, text: &[u8]) {
    put_length(out, text.len() as u64);
    out.extend_from_slice(text);
}

/// Makes a payload of data.
#[must_use]
pub fn seal(mut data: Vec<u8>) -> Vec<u8> {
    let has_field_ttls = data.first() == Some(&HASH_WITH_TTLS);
    data.extend(if has_field_ttls { FIELD_TTLS_VERSION } else { WRITTEN_VERSION }.to_le_bytes());
    data.extend(checksum(0, &data).to_le_bytes());
    data
}
