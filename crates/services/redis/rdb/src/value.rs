//! Turns a value of any type and encoding into items. Not here: streams (`stream`), and types
//! without items (`opaque`).

use std::ops::ControlFlow;

use crate::error::{Problem, Result, ensure};
use crate::input::Input;
use crate::item::{Item, Text};
use crate::opaque;
use crate::packed::{Packed, Packing};

/// Redis and Valkey give the numbers from 22 on to different types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    Redis,
    Valkey,
}

impl Dialect {
    /// Valkey 9 has jumped from version 11 to 80.
    #[must_use]
    pub fn of_version(version: u16) -> Dialect {
        if version < 80 { Dialect::Redis } else { Dialect::Valkey }
    }
}

pub(crate) type Receiver<'a> = &'a mut dyn FnMut(Item) -> ControlFlow<()>;

pub(crate) struct ValueReader<'a, 'b> {
    pub(crate) input: &'a mut Input<'b>,
    receiver: Receiver<'a>,
}

/// Reads the next item of a packed collection.
type Unpack = fn(&mut Packed<'_>) -> Result<Item>;

const ELEMENT: Unpack = |packed| packed.text().map(Item::Element);
const MEMBER: Unpack = |packed| packed.text().map(Item::Member);
const FIELD: Unpack = |packed| Ok(field(packed.text()?, packed.text()?, 0));
const EXPIRING_FIELD: Unpack =
    |packed| Ok(field(packed.text()?, packed.text()?, packed.integer()?));
const SCORED: Unpack = |packed| scored(packed.text()?, parse_score(&packed.text()?));

/// Reads the value that follows the type `kind`.
pub(crate) fn read(
    input: &mut Input<'_>,
    dialect: Dialect,
    kind: u8,
    receiver: Receiver<'_>,
) -> Result<()> {
    let mut reader = ValueReader { input, receiver };
    reader.value(dialect, kind)?;
    match reader.input.oversized.take() {
        Some(bytes) => reader.emit(Item::Unsupported(format!("it has a string of {bytes} bytes"))),
        None => Ok(()),
    }
}

impl ValueReader<'_, '_> {
    fn value(&mut self, dialect: Dialect, kind: u8) -> Result<()> {
        match (kind, dialect) {
            (0, _) => {
                let text = self.input.text()?;
                self.emit(Item::String(text))
            }
            (1, _) => self.counted(&|input| input.text().map(Item::Element)),
            (2, _) => self.counted(&|input| input.text().map(Item::Member)),
            (3, _) => self.counted(&|input| scored(input.text()?, score_as_text(input)?)),
            (4, _) => self.counted(&|input| Ok(field(input.text()?, input.text()?, 0))),
            (5, _) => {
                self.counted(&|input| scored(input.text()?, f64::from_le_bytes(input.array()?)))
            }
            (6, _) => Err(Problem::Unsupported(opaque::module_type(self.input)?)),
            (7, _) => {
                let why = opaque::module_type(self.input)?;
                opaque::skip_module_data(self.input)?;
                self.refuse(why)
            }
            (9, _) => self.packed(Packing::Zipmap, FIELD),
            (10, _) => self.packed(Packing::Ziplist, ELEMENT),
            (11, _) => self.packed(Packing::Intset, MEMBER),
            (12, _) => self.packed(Packing::Ziplist, SCORED),
            (13, _) => self.packed(Packing::Ziplist, FIELD),
            (14, _) => {
                (0..self.input.length()?).try_for_each(|_| self.packed(Packing::Ziplist, ELEMENT))
            }
            (15, _) => self.stream(1),
            (16, _) => self.packed(Packing::Listpack, FIELD),
            (17, _) => self.packed(Packing::Listpack, SCORED),
            (18, _) => (0..self.input.length()?).try_for_each(|_| self.quicklist_node()),
            (19, _) => self.stream(2),
            (20, _) => self.packed(Packing::Listpack, MEMBER),
            (21, _) => self.stream(3),
            (22, Dialect::Valkey) => {
                self.counted(&|input| Ok(field(input.text()?, input.text()?, input.time_ms()?)))
            }
            (22, Dialect::Redis) => self.fields_expiring_from(1),
            (23, Dialect::Redis) => self.packed(Packing::Listpack, EXPIRING_FIELD),
            (24, Dialect::Redis) => {
                let earliest_ms = self.input.time_ms()?;
                self.fields_expiring_from(earliest_ms)
            }
            (25, Dialect::Redis) => {
                self.input.time_ms()?;
                self.packed(Packing::Listpack, EXPIRING_FIELD)
            }
            (26, Dialect::Redis) => self.stream(4),
            (27, Dialect::Redis) => self.stream(5),
            (28, Dialect::Redis) => {
                opaque::skip_array(self.input)?;
                self.refuse("it is an array".to_owned())
            }
            _ => Err(Problem::Unsupported(format!(
                "type {kind} is unknown: the file is corrupt, or from a newer {dialect:?}"
            ))),
        }
    }

    /// Items end at a string that was passed over.
    pub(crate) fn emit(&mut self, item: Item) -> Result<()> {
        if self.input.oversized.is_none() && (self.receiver)(item).is_break() {
            return Err(Problem::Stopped);
        }
        Ok(())
    }

    fn refuse(&mut self, why: String) -> Result<()> {
        self.input.oversized = None;
        self.emit(Item::Unsupported(why))
    }

    fn counted(&mut self, read: &dyn Fn(&mut Input<'_>) -> Result<Item>) -> Result<()> {
        for _ in 0..self.input.length()? {
            let item = read(self.input)?;
            self.emit(item)?;
        }
        Ok(())
    }

    fn packed(&mut self, packing: Packing, unpack: Unpack) -> Result<()> {
        let bytes = self.input.text()?;
        if self.input.oversized.is_some() {
            return Ok(());
        }
        let mut packed = Packed::open(packing, &bytes)?;
        while packed.has_more()? {
            self.emit(unpack(&mut packed)?)?;
        }
        Ok(())
    }

    fn quicklist_node(&mut self) -> Result<()> {
        match self.input.length()? {
            1 => {
                let element = self.input.text()?;
                self.emit(Item::Element(element))
            }
            2 => self.packed(Packing::Listpack, ELEMENT),
            _ => Err(Problem::Damaged("a node of a list has an unknown container")),
        }
    }

    /// Each field begins with its deadline: 0 for none, 1 for `earliest_ms`, and so on.
    fn fields_expiring_from(&mut self, earliest_ms: i64) -> Result<()> {
        self.counted(&|input| {
            let expires_ms = match input.length()? {
                0 => Some(0),
                stored => earliest_ms.checked_add_unsigned(stored - 1).filter(|ms| *ms > 0),
            };
            let expires_ms = expires_ms.ok_or(Problem::Damaged("a field's TTL is out of range"))?;
            Ok(field(input.text()?, input.text()?, expires_ms))
        })
    }
}

/// Redis writes 0 for a field without a deadline, and Valkey -1.
fn field(name: Text, value: Text, expires_ms: i64) -> Item {
    Item::Field { name, value, expires_ms: Some(expires_ms).filter(|ms| *ms > 0) }
}

fn scored(member: Text, score: f64) -> Result<Item> {
    ensure(!score.is_nan(), "a score is not a number")?;
    Ok(Item::Scored { member, score })
}

fn parse_score(text: &[u8]) -> f64 {
    str::from_utf8(text).ok().and_then(|text| text.parse().ok()).unwrap_or(f64::NAN)
}

fn score_as_text(input: &mut Input<'_>) -> Result<f64> {
    Ok(match input.byte()? {
        253 => f64::NAN,
        254 => f64::INFINITY,
        255 => f64::NEG_INFINITY,
        length => parse_score(&input.bytes(length.into())?),
    })
}
