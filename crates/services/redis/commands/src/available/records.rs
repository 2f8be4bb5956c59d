//! The keys of available databases in the form of the strong ones' records, so that one code reads
//! both.

use crate::limits::{DATABASES, NAME_BYTES_MAX};
use crate::records::{Pairs, Source};
use crate::value::{DatabaseRecord, KeyRecord, Structure, Value};
use bytes::Bytes;
use crdt_merging::{Direction, Keys, Kind, ShownKey};
use std::cell::RefCell;
use std::collections::BTreeMap;
use store::{EngineError, StoreFailure};
use structures::Space;

/// The name of a key's record goes on so behind the parts that `crdt_merging` leaves out: the
/// space, and a database number of one byte.
const KEY_AT: usize = 4;
/// Space, database, structure.
const STRUCTURE_END: usize = 13;
/// The numbers of structures begin here. Those of a call's new ones are smaller.
const FIRST_NUMBER: u64 = 1 << 32;

pub(crate) struct AvailableRecords<'a> {
    keys: Keys<'a>,
    /// The keys whose structures have got a number in this call.
    named: RefCell<Named>,
}

#[derive(Default)]
struct Named {
    numbers: BTreeMap<Bytes, u64>,
    keys: Vec<(Bytes, Kind)>,
}

type Found<T> = Result<T, EngineError>;

fn broken(failure: StoreFailure) -> EngineError {
    match failure {
        StoreFailure::Engine(error) => error,
        other => EngineError(other.to_string()),
    }
}

/// The key in the name of its record, as `crdt_merging` calls it.
pub(crate) fn key_of(name: &Bytes) -> Bytes {
    name.slice(KEY_AT..)
}

/// The number of the structure in the name of an element.
pub(crate) fn number_in(name: &[u8]) -> Option<u64> {
    let number = name.get(STRUCTURE_END - size_of::<u64>()..)?.first_chunk()?;
    Some(u64::from_be_bytes(*number))
}

/// The element in its name: a hash and what clients call it.
pub(crate) fn field_in(name: &Bytes) -> Bytes {
    name.slice(STRUCTURE_END..)
}

/// The kind of elements that a structure has here. Others do not exist in available databases.
pub(crate) fn kind_of(structure: &Structure) -> Option<Kind> {
    use crate::value::Kind as Of;
    match structure.kind {
        Of::Hash => Some(Kind::Field),
        Of::Set => Some(Kind::Member),
        Of::SortedSet => Some(Kind::Scored),
        Of::List | Of::Stream | Of::Pieces => None,
    }
}

impl<'a> AvailableRecords<'a> {
    pub(crate) fn new(keys: Keys<'a>) -> AvailableRecords<'a> {
        AvailableRecords { keys, named: RefCell::default() }
    }

    pub(crate) fn find(&self, key: &[u8]) -> Found<Option<ShownKey>> {
        // The engine takes no longer names.
        if key.len() > KEY_AT + NAME_BYTES_MAX {
            return Ok(None);
        }
        self.keys.find(key).map_err(broken)
    }

    /// The key with this structure, and the kind of its elements.
    pub(crate) fn named(&self, number: u64) -> Option<(Bytes, Kind)> {
        let place = usize::try_from(number.checked_sub(FIRST_NUMBER)?).ok()?;
        self.named.borrow().keys.get(place).cloned()
    }

    fn number_of(&self, key: &Bytes, kind: Kind) -> u64 {
        let Named { numbers, keys } = &mut *self.named.borrow_mut();
        *numbers.entry(key.clone()).or_insert_with(|| {
            keys.push((key.clone(), kind));
            FIRST_NUMBER + keys.len() as u64 - 1
        })
    }

    fn structure(&self, key: Option<&Bytes>, shown: ShownKey) -> Structure {
        use crate::value::Kind as Of;
        let kind = match shown.kind {
            Kind::Member => Of::Set,
            Kind::Scored => Of::SortedSet,
            Kind::Text | Kind::Field | Kind::Deadline => Of::Hash,
        };
        let number = key.map_or(0, |key| self.number_of(key, shown.kind));
        Structure { length: shown.length, ..Structure::new(kind, number) }
    }

    fn key(&self, key: &Bytes) -> Found<Option<Bytes>> {
        let Some(shown) = self.find(key)? else { return Ok(None) };
        let value = match shown.kind {
            Kind::Text => {
                let text = self.keys.element(key, Kind::Text, b"").map_err(broken)?;
                Value::String(text.unwrap_or_default())
            }
            _ => Value::Structure(self.structure(Some(key), shown)),
        };
        Ok(Some(KeyRecord { deadline_ms: shown.ends_ms, stamp: 0, value }.encode()))
    }

    fn element(&self, name: &[u8]) -> Found<Option<Bytes>> {
        let Some((key, kind)) = number_in(name).and_then(|number| self.named(number)) else {
            return Ok(None);
        };
        let field = &name[STRUCTURE_END..];
        if key.len() + field.len() > NAME_BYTES_MAX {
            return Ok(None);
        }
        self.keys.element(&key, kind, field).map_err(broken)
    }

    fn read(&self, from: &[u8], to: &[u8], direction: Direction) -> Pairs<'_> {
        let space = from.first().copied().unwrap_or_default();
        if from >= to {
            return Box::new(std::iter::empty());
        }
        if space == Space::Keys as u8 {
            let prefix = from[..KEY_AT].to_vec();
            let found = self.keys.between(&from[KEY_AT..], &to[KEY_AT..], direction);
            return Box::new(found.map(move |found| {
                let (key, shown) = found.map_err(broken)?;
                // Only the names and kinds of the keys are of interest then.
                let value = match shown.kind {
                    Kind::Text => Value::String(Bytes::new()),
                    _ => Value::Structure(self.structure(None, shown)),
                };
                let record = KeyRecord { deadline_ms: shown.ends_ms, stamp: 0, value };
                Ok(([&prefix, &key[..]].concat().into(), record.encode()))
            }));
        }
        let Some((key, kind)) = number_in(from).and_then(|number| self.named(number)) else {
            return Box::new(std::iter::empty());
        };
        let (prefix, from) = from.split_at(STRUCTURE_END);
        let (to, prefix) = (to.strip_prefix(prefix), prefix.to_vec());
        let named = move |field: Bytes| Bytes::from([&prefix, &field[..]].concat());
        if space == Space::Elements as u8 {
            let found = self.keys.elements((&key, kind), from, to, direction);
            return Box::new(found.map(move |found| {
                let (field, value) = found.map_err(broken)?;
                Ok((named(field), value))
            }));
        }
        if space != Space::Order as u8 || kind != Kind::Scored {
            return Box::new(std::iter::empty());
        }
        let found = self.keys.in_order(&key, from, to, direction);
        Box::new(found.map(move |member| Ok((named(member.map_err(broken)?), Bytes::new()))))
    }
}

impl Source for AvailableRecords<'_> {
    fn get(&self, name: &[u8]) -> Found<Option<Bytes>> {
        let space = name.first().copied().unwrap_or_default();
        if space == Space::Keys as u8 {
            return self.key(&Bytes::copy_from_slice(&name[KEY_AT..]));
        }
        if space == Space::Elements as u8 {
            return self.element(name);
        }
        match name {
            [first, index] if *first == Space::Counters as u8 && *index < DATABASES => {
                let count = self.keys.count(*index).map_err(broken)?;
                let (keys, expiring) = (count.keys, count.expiring);
                let record =
                    DatabaseRecord { keys, expiring, ..DatabaseRecord::empty((*index).into()) };
                Ok(Some(record.encode_by(Bytes::copy_from_slice)))
            }
            // Nothing else is set here.
            _ => Ok(None),
        }
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        self.read(from, to, Direction::Ascending)
    }

    fn scan_back(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        self.read(from, to, Direction::Descending)
    }

    /// All members know what is used here: they know available databases.
    fn feature_level(&self) -> u32 {
        u32::MAX
    }

    fn corrupt(&self, record: &'static str) -> StoreFailure {
        self.keys.corrupt(record)
    }
}
