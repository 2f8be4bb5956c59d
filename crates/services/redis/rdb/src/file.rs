//! An RDB file: a header, records, and a checksum.
//!
//! The checksum comes last, so nothing is known to be sound until [`FileReader::next_record`] has
//! returned `None`.

use std::ops::ControlFlow;

use crate::error::{Error, Problem, Result, ensure};
use crate::input::{Input, Source};
use crate::item::{Item, Text};
use crate::value::{self, Dialect};
use crate::{opaque, payload};

/// The first bytes of records that are no keys.
pub mod opcode {
    /// In Valkey, a slot that was being imported.
    pub const KEY_METADATA: u8 = 243;
    pub const SLOT_SIZES: u8 = 244;
    pub const LIBRARY: u8 = 245;
    pub const MODULE_DATA: u8 = 247;
    pub const IDLE_TIME: u8 = 248;
    pub const FREQUENCY: u8 = 249;
    pub const PROPERTY: u8 = 250;
    pub const DATABASE_SIZES: u8 = 251;
    pub const EXPIRES_MS: u8 = 252;
    pub const EXPIRES_SECONDS: u8 = 253;
    pub const DATABASE: u8 = 254;
    pub const END: u8 = 255;
}

/// Files end with a checksum from this version on.
const CHECKSUM_VERSION: u16 = 5;

pub struct FileReader<'a> {
    input: Input<'a>,
    version: u16,
    database: u64,
    /// Kept for errors, and for reading its value.
    last: Option<LastKey>,
    has_checksum: bool,
}

struct LastKey {
    name: Text,
    kind: u8,
    value_offset: u64,
    is_read: bool,
    /// Why no item of its value is given out.
    objection: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// [`FileReader::value`] reads its value.
    Key(Key),
    /// The code of a function library.
    Library(Text),
    /// Data that belongs to no key, such as the definitions of search indexes, by its type's name.
    ModuleData(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Key {
    pub name: Text,
    /// In milliseconds since 1970.
    pub expires_ms: Option<i64>,
    pub place: Place,
}

/// Where a key begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    pub offset: u64,
    pub database: u64,
}

impl<'a> FileReader<'a> {
    /// Reads the header. `source` is at its beginning.
    pub fn open(source: Box<dyn Source + 'a>) -> std::result::Result<FileReader<'a>, Error> {
        let input = Input::new(source);
        let mut reader =
            FileReader { input, version: 0, database: 0, last: None, has_checksum: false };
        reader.version = version(&mut reader.input).map_err(|it| reader.error(it, false))?;
        Ok(reader)
    }

    /// Bytes before the next one that is read.
    #[must_use]
    pub fn offset(&self) -> u64 {
        self.input.offset()
    }

    /// Known at the end. A server with `rdbchecksum no` writes none.
    #[must_use]
    pub fn has_checksum(&self) -> bool {
        self.has_checksum
    }

    /// The next record; `None` once, at the end of a sound file. It passes over an unread value.
    pub fn next_record(&mut self) -> std::result::Result<Option<Record>, Error> {
        if self.last.as_ref().is_some_and(|last| !last.is_read) {
            self.value(&mut |_| ControlFlow::Continue(()))?;
        }
        self.record().map_err(|problem| self.error(problem, false))
    }

    /// Reads the value of the last key, from its beginning each time.
    ///
    /// # Panics
    /// If no key was read.
    pub fn value(
        &mut self,
        receiver: &mut dyn FnMut(Item) -> ControlFlow<()>,
    ) -> std::result::Result<(), Error> {
        let last = self.last.as_mut().expect("a key was read");
        let (input, dialect) = (&mut self.input, Dialect::of_version(self.version));
        input.oversized = None;
        let read = input.return_to(last.value_offset).and_then(|()| match &last.objection {
            None => value::read(input, dialect, last.kind, receiver),
            Some(why) => {
                value::read(input, dialect, last.kind, &mut |_| ControlFlow::Continue(()))?;
                let asked = receiver(Item::Unsupported(why.clone()));
                asked.continue_value().ok_or(Problem::Stopped)
            }
        });
        last.is_read = read.is_ok();
        read.map_err(|problem| self.error(problem, true))
    }

    /// Makes an earlier key of this reader the next record.
    pub fn return_to(&mut self, place: Place) -> std::result::Result<(), Error> {
        (self.database, self.last) = (place.database, None);
        self.input.return_to(place.offset).map_err(|problem| self.error(problem, false))
    }

    fn record(&mut self) -> Result<Option<Record>> {
        let input = &mut self.input;
        let (mut offset, mut expires_ms, mut objection) = (input.offset(), None, None);
        loop {
            match input.byte()? {
                opcode::EXPIRES_MS => expires_ms = Some(input.time_ms()?),
                opcode::EXPIRES_SECONDS => {
                    expires_ms = Some(1000 * i64::from(u32::from_le_bytes(input.array()?)));
                }
                opcode::IDLE_TIME => _ = input.length()?,
                opcode::FREQUENCY => _ = input.byte()?,
                opcode::KEY_METADATA if Dialect::of_version(self.version) == Dialect::Valkey => {
                    let why = "the file was saved while its node imported a slot: save it again";
                    return Err(Problem::Unsupported(why.to_owned()));
                }
                opcode::KEY_METADATA => {
                    opaque::skip_key_metadata(input)?;
                    objection = Some("a module has attached metadata to it".to_owned());
                }
                opcode::LIBRARY => return Ok(Some(Record::Library(payload::library(input)?))),
                opcode::MODULE_DATA => {
                    let name = opaque::module_name(input)?;
                    opaque::skip_module_data(input)?;
                    return Ok(Some(Record::ModuleData(name)));
                }
                opcode::END => return self.end().map(|()| None),
                code @ (opcode::DATABASE
                | opcode::DATABASE_SIZES
                | opcode::SLOT_SIZES
                | opcode::PROPERTY) => {
                    match code {
                        opcode::DATABASE => self.database = input.length()?,
                        opcode::DATABASE_SIZES => _ = (input.length()?, input.length()?),
                        opcode::PROPERTY => _ = (input.text()?, input.text()?),
                        _ => _ = (input.length()?, input.length()?, input.length()?),
                    }
                    ensure(expires_ms.is_none(), "a TTL belongs to no key")?;
                    offset = input.offset();
                }
                code @ 240.. => {
                    return Err(Problem::Unsupported(format!(
                        "opcode {code} is unknown: the file is corrupt, or from a newer server"
                    )));
                }
                kind => {
                    input.oversized = None;
                    let name = input.text()?;
                    let too_long = input.oversized.map(|it| format!("its name has {it} bytes"));
                    let (value_offset, objection) = (input.offset(), objection.or(too_long));
                    let last = LastKey { name, kind, value_offset, is_read: false, objection };
                    let name = self.last.insert(last).name.clone();
                    let place = Place { offset, database: self.database };
                    return Ok(Some(Record::Key(Key { name, expires_ms, place })));
                }
            }
        }
    }

    fn end(&mut self) -> Result<()> {
        if self.version >= CHECKSUM_VERSION {
            // The sum over data and its own checksum is 0, also when the end is read again.
            self.has_checksum = self.input.array::<8>()? != [0; 8];
            ensure(!self.has_checksum || self.input.sum() == 0, "its checksum is wrong")?;
        }
        match self.input.is_at_end()? {
            true => Ok(()),
            false => Err(Problem::Unsupported(
                "bytes follow the end: the file is corrupt, or is an append-only file".to_owned(),
            )),
        }
    }

    fn error(&self, problem: Problem, is_in_value: bool) -> Error {
        let key = self.last.as_ref().map(|last| last.name.clone());
        Error { problem, offset: self.input.offset(), key, is_in_value }
    }
}

fn version(input: &mut Input<'_>) -> Result<u16> {
    let header = input.array::<9>()?;
    let digits = header.strip_prefix(b"REDIS").or_else(|| header.strip_prefix(b"VALKEY"));
    let version = digits.and_then(|digits| str::from_utf8(digits).ok()?.parse().ok());
    version.ok_or_else(|| {
        Problem::Unsupported("it is no RDB file, which begins with REDIS or VALKEY".to_owned())
    })
}
