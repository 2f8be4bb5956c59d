//! Reads keys as clients see them, on any thread.

use crate::element_state::ElementState;
use crate::heads::{Head, KeyCount, read_count, read_head};
use crate::key_layout::{self, ELEMENTS, HEADS, Kind, ORDER, element_name, elements_of, name_in};
use crate::records::{StateRecord, corrupt};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::Monotonic;
use std::sync::Arc;
use store::{Engine, EngineSnapshot, Pair, StoreFailure, after_prefix, as_slices};

type Checked<T> = Result<T, StoreFailure>;
type Found<'a, T> = Box<dyn Iterator<Item = Checked<T>> + 'a>;

/// What is synced at this member. Holds a snapshot of the engine, so drop it soon.
pub struct Reader {
    snapshot: Box<dyn EngineSnapshot>,
    /// False while a member that joined lately copies the state of another one.
    pub is_ready: bool,
    /// The time by which this member measures deadlines.
    pub time_ms: u64,
}

impl Reader {
    /// # Errors
    /// If the engine fails.
    pub fn open(engine: &Arc<dyn Engine>, now: Monotonic) -> Checked<Reader> {
        let snapshot = engine.snapshot();
        let record = StateRecord::read(&*snapshot)?;
        let is_ready = record.is_none_or(|record| record.is_ready);
        let time_ms = record.map_or(0, |record| record.clock.read(now));
        Ok(Reader { snapshot, is_ready, time_ms })
    }

    #[must_use]
    pub fn keys(&self) -> Keys<'_> {
        Keys::new(&*self.snapshot)
    }
}

/// A key as clients see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShownKey {
    pub kind: Kind,
    /// How many elements of this kind it has.
    pub length: u64,
    /// Whether it also has elements of other kinds, which members have added at the same time.
    pub is_mixed: bool,
    /// When it is gone, by this member's time. It may be so already.
    pub ends_ms: Option<u64>,
}

/// The keys, and their elements. See `KeyWrite::key` for the names of keys.
#[derive(Clone, Copy)]
pub struct Keys<'a> {
    snapshot: &'a dyn EngineSnapshot,
}

/// The order in which a range is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Ascending,
    Descending,
}

impl<'a> Keys<'a> {
    pub(crate) fn new(snapshot: &'a dyn EngineSnapshot) -> Keys<'a> {
        Keys { snapshot }
    }

    /// The error for a record that cannot be read.
    #[must_use]
    pub fn corrupt(&self, record: &'static str) -> StoreFailure {
        corrupt(record)
    }

    /// How many keys a database has.
    ///
    /// # Errors
    /// If the engine fails; the same holds for the other reads.
    pub fn count(&self, database: u8) -> Checked<KeyCount> {
        read_count(self.snapshot, database)
    }

    /// # Errors
    /// See [`Keys::count`].
    pub fn find(&self, key: &[u8]) -> Checked<Option<ShownKey>> {
        Ok(shown(&read_head(self.snapshot, key)?))
    }

    /// The keys between two names, the second of which is not included.
    pub fn between(
        &self,
        from: &[u8],
        to: &[u8],
        direction: Direction,
    ) -> Found<'a, (Bytes, ShownKey)> {
        let read = |pair: Pair| {
            let head = Head::decode(pair.1).map_err(|_| corrupt("the head of a key"))?;
            Ok(shown(&head).map(|key| (pair.0, key)))
        };
        Box::new(
            self.scan(HEADS, from, to, direction)
                .map(move |pair| read(pair?))
                .filter_map(Result::transpose),
        )
    }

    /// An element. Scores are numbers of eight bytes.
    ///
    /// # Errors
    /// See [`Keys::count`].
    pub fn element(&self, key: &[u8], kind: Kind, field: &[u8]) -> Checked<Option<Bytes>> {
        Ok(read_element(self.snapshot, &element_name(key, kind, field))?.shown(kind))
    }

    /// The elements of a kind with their values, from one field up to another, which is not
    /// included. `None`: up to the last one.
    pub fn elements(
        &self,
        (key, kind): (&[u8], Kind),
        from: &[u8],
        to: Option<&[u8]>,
        direction: Direction,
    ) -> Found<'a, Pair> {
        let mut prefix = elements_of(key);
        prefix.put_u8(kind as u8);
        let length = prefix.len();
        let read = move |pair: Pair| {
            let value = decode_element(pair.1)?.shown(kind);
            Ok(value.map(|value| (pair.0.slice(length..), value)))
        };
        let (from, to) = within(&prefix, from, to);
        let found = self.scan(ELEMENTS, &from, &to, direction);
        Box::new(found.map(move |pair| read(pair?)).filter_map(Result::transpose))
    }

    /// The members of a sorted set, each behind the order of its score (8 bytes).
    pub fn in_order(
        &self,
        key: &[u8],
        from: &[u8],
        to: Option<&[u8]>,
        direction: Direction,
    ) -> Found<'a, Bytes> {
        let prefix = elements_of(key);
        let length = prefix.len();
        let (from, to) = within(&prefix, from, to);
        let found = self.scan(ORDER, &from, &to, direction);
        Box::new(found.map(move |pair| Ok(pair?.0.slice(length..))))
    }

    fn scan(&self, space: u8, from: &[u8], to: &[u8], direction: Direction) -> Found<'a, Pair> {
        let bounds = key_layout::bounds(space, from, to);
        let (from, to) = as_slices(&bounds);
        let found = match direction {
            Direction::Ascending => self.snapshot.scan(from, to),
            Direction::Descending => self.snapshot.scan_back(from, to),
        };
        Box::new(found.map(|pair| {
            let (key, record) = pair?;
            Ok((name_in(&key), record))
        }))
    }
}

/// The names behind a prefix from one up to another.
fn within(prefix: &BytesMut, from: &[u8], to: Option<&[u8]>) -> (Vec<u8>, Bytes) {
    let to = to.map_or_else(|| after_prefix(prefix), |to| [prefix, to].concat().into());
    ([prefix, from].concat(), to)
}

fn shown(head: &Head) -> Option<ShownKey> {
    let (kind, length) = head.shown()?;
    let is_mixed = length < head.elements();
    Some(ShownKey { kind, length, is_mixed, ends_ms: head.ends_ms() })
}

pub(crate) fn read_element(snapshot: &dyn EngineSnapshot, name: &[u8]) -> Checked<ElementState> {
    let record = snapshot.get(&key_layout::element(name))?;
    record.map_or(Ok(ElementState::default()), decode_element)
}

pub(crate) fn decode_element(record: Bytes) -> Checked<ElementState> {
    ElementState::decode(record).map_err(|_| corrupt("an element"))
}
