//! Inspection: shows batches and stored records to a checker outside this crate, such as the
//! simulator's judge. It only reads.
//!
//! Elements go by their stored names, which are the same at all members.

use crate::change::{Change, ElementChange, Entry};
use crate::comparison::read_memory;
use crate::heads::KeyCount;
use crate::key_layout::{
    self, AHEAD, DECIDED, ELEMENTS, Element, HEADS, KEY_PREFIX, Kind, LAYOUT, LOG, ORDER, SETTLED,
    name_in,
};
use crate::reader::{Keys, decode_element, read_element};
use crate::records::{StateRecord, SyncedBatch, corrupt, read_origins, vector_of};
use crate::time_left::TimeLeft;
use bytes::Bytes;
use crdt_leaderless::{Dot, Vector};
use std::collections::{BTreeMap, BTreeSet};
use store::{EngineSnapshot, Pair, StoreFailure, as_slices};

type Checked<T> = Result<T, StoreFailure>;

/// What a record of the journal does.
#[derive(Debug, Default)]
pub struct BatchContents {
    /// What it adds to the log, in this order.
    pub entries: Vec<LoggedEntry>,
    /// The elements whose states it changes.
    pub elements: Vec<Bytes>,
}

/// Consecutive changes of one origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedEntry {
    pub first: Dot,
    pub last: Dot,
    /// Those that change elements.
    pub changes: Vec<LoggedChange>,
}

/// A change of one element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedChange {
    pub dot: Dot,
    pub element: Bytes,
    pub database: u8,
    /// The name of the element's key, as clients know it.
    pub key: Bytes,
    pub kind: Kind,
    /// Whether it adds a value or a mark.
    pub adds: bool,
    pub increments: bool,
    /// The changes whose values it removes.
    pub drops: Vec<Dot>,
    /// It removes the increments of each of these origins up to this change.
    pub resets: Vec<Dot>,
    /// The value that it adds, if that is a deadline.
    pub deadline: Option<LoggedDeadline>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoggedDeadline {
    pub left_ms: u64,
    /// The change that has set it. A later one only writes it again.
    pub set_by: Dot,
}

/// What a member has of an element.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ElementContents {
    /// The changes whose values or marks it holds.
    pub values: BTreeSet<Dot>,
    /// The sum of the increments that count. Scores have 10^17 parts.
    pub increments: i128,
}

/// All that members must agree on, and what must end once they do.
#[derive(Debug, PartialEq, Eq)]
pub struct Inventory {
    pub is_ready: bool,
    pub has: Vector,
    pub elements: Vec<Pair>,
    /// Removals and comparisons that it remembers, and elements with marks or reset sums.
    pub leftovers: usize,
}

/// A derived record that does not follow from the elements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Misderived {
    Order,
    Head,
    KeyCount,
}

/// Reads a record of the journal.
///
/// # Errors
/// If it is damaged, or the engine fails; the same holds for the other functions.
pub fn batch(record: Bytes) -> Checked<BatchContents> {
    let batch = SyncedBatch::decode(record).map_err(|_| corrupt("a batch in the journal"))?;
    let (log, elements) = (LAYOUT.prefix(LOG, 0), LAYOUT.prefix(ELEMENTS, 0));
    let mut contents = BatchContents::default();
    for (key, value) in batch.batch.changes.into_iter().collect::<BTreeMap<_, _>>() {
        if key.starts_with(&elements) {
            contents.elements.push(name_in(&key));
        } else if let Some(entry) = value.filter(|_| key.starts_with(&log)) {
            contents.entries.push(logged_entry(entry)?);
        }
    }
    Ok(contents)
}

fn logged_entry(entry: Bytes) -> Checked<LoggedEntry> {
    let Entry { first, changes, .. } = Entry::decode(entry).map_err(|_| corrupt("an entry"))?;
    let mut logged = LoggedEntry { first, last: first, changes: Vec::new() };
    for (change, number) in changes.into_iter().zip(first.number..) {
        logged.last.number = number;
        if let Change::Element(change) = change {
            logged.changes.push(logged_change(logged.last, change)?);
        }
    }
    Ok(logged)
}

fn logged_change(dot: Dot, change: ElementChange) -> Checked<LoggedChange> {
    let Element { key, kind, .. } = Element::of(&change.name).ok_or(corrupt("an element"))?;
    let others =
        change.resets.iter().map(|reset| Dot { origin: reset.origin, number: reset.number });
    let deadline = change.value.as_ref().filter(|_| kind == Kind::Deadline).map(|value| {
        let left = TimeLeft::read(Some(value));
        LoggedDeadline { left_ms: left.ms, set_by: left.set_by(dot) }
    });
    Ok(LoggedChange {
        dot,
        database: key[0],
        key: key.slice(KEY_PREFIX..),
        kind,
        adds: change.value.is_some() || change.marks,
        increments: change.sum.is_some(),
        resets: change.ends.map(|_| dot).into_iter().chain(others).collect(),
        deadline,
        drops: change.drops,
        element: change.name,
    })
}

/// # Errors
/// See [`batch`].
pub fn element(snapshot: &dyn EngineSnapshot, name: &[u8]) -> Checked<ElementContents> {
    let state = read_element(snapshot, name)?;
    Ok(ElementContents {
        increments: state.increments(),
        values: state.items.into_keys().collect(),
    })
}

/// Whether no comparison has changed some keys and not yet others.
///
/// # Errors
/// See [`batch`].
pub fn is_whole(snapshot: &dyn EngineSnapshot) -> Checked<bool> {
    Ok(read_memory(snapshot)?.1.is_empty())
}

/// Reads the whole copy.
///
/// # Errors
/// See [`batch`].
pub fn inventory(snapshot: &dyn EngineSnapshot) -> Checked<Inventory> {
    let leftovers = [AHEAD, DECIDED, SETTLED].map(|space| Ok(records(snapshot, space)?.len()));
    Ok(Inventory {
        is_ready: StateRecord::read(snapshot)?.is_some_and(|record| record.is_ready),
        has: vector_of(&read_origins(snapshot)?),
        elements: records(snapshot, ELEMENTS)?,
        leftovers: leftovers.into_iter().sum::<Checked<usize>>()?,
    })
}

/// Derives the heads of keys, their counts and the order of sorted sets again, and compares them
/// with the stored ones.
///
/// # Errors
/// See [`batch`].
pub fn misderived(snapshot: &dyn EngineSnapshot) -> Checked<Option<Misderived>> {
    let mut lengths = BTreeMap::<Bytes, BTreeMap<Kind, u64>>::new();
    let mut order = BTreeSet::new();
    for (name, record) in records(snapshot, ELEMENTS)? {
        let Element { key, kind, field } = Element::of(&name).ok_or(corrupt("an element"))?;
        let state = decode_element(record)?;
        if let Some(score) = state.score().filter(|_| kind == Kind::Scored) {
            order.insert(name_in(&key_layout::order(&key, score, &field)));
        }
        if state.exists() {
            *lengths.entry(key).or_default().entry(kind).or_default() += 1;
        }
    }
    if !records(snapshot, ORDER)?.into_iter().map(|(name, _)| name).eq(order) {
        return Ok(Some(Misderived::Order));
    }
    if records(snapshot, HEADS)?.len() != lengths.len() {
        return Ok(Some(Misderived::Head));
    }
    let (keys, mut counts) = (Keys::new(snapshot), BTreeMap::<u8, KeyCount>::new());
    for (key, kinds) in lengths {
        let found = keys.find(&key)?;
        let shown = kinds.into_iter().find(|(kind, _)| *kind != Kind::Deadline);
        if found.map(|key| (key.kind, key.length)) != shown {
            return Ok(Some(Misderived::Head));
        }
        let count = counts.entry(key[0]).or_default();
        count.keys += u64::from(found.is_some());
        count.expiring += u64::from(found.is_some_and(|key| key.ends_ms.is_some()));
    }
    for database in 0..=u8::MAX {
        if keys.count(database)? != counts.remove(&database).unwrap_or_default() {
            return Ok(Some(Misderived::KeyCount));
        }
    }
    Ok(None)
}

/// The records of a space, by their names.
fn records(snapshot: &dyn EngineSnapshot, space: u8) -> Checked<Vec<Pair>> {
    let bounds = LAYOUT.space_bounds(space);
    let (from, to) = as_slices(&bounds);
    let named = snapshot.scan(from, to).map(|pair| {
        let (key, record) = pair?;
        Ok((name_in(&key), record))
    });
    named.collect()
}
