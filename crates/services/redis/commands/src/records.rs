//! Records: what a program reads and changes. It sees the applied state, what was decided since,
//! and its own changes. Each record that it reads uses fuel of its frame.

mod arena;
pub(crate) mod counts;
mod heads;
pub(crate) mod key_reader;
pub(crate) mod prefetch;
pub(crate) mod sweep;
pub(crate) mod tombstones;

use crate::budgets::sizes::Owner;
use crate::failure::{Failure, Result};
use crate::glob::fits_within;
use crate::limits::{
    MOVED_BYTES_MAX, NAME_BYTES_MAX, RECORD_BYTES, SMALL_RECORD_BYTES, STEPS_PER_BYTE,
};
use crate::value::{DatabaseRecord, is_key_name, key_name, key_prefix, place};
use arena::Arena;
use bytes::Bytes;
use heads::Heads;
use std::cell::{Cell, RefCell};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound;
use store::{EngineError, Pair, StoreFailure, overlaid};
use structures::{Change, Pending, Reader, frame, with_joined};

/// Bytes that a record's name has beside a key or member, at most.
const PREFIX_BYTES: usize = 64;

/// Collects what is left of a large structure, to write it again as a new one. `None` if that is
/// too much.
pub(crate) fn movable(found: impl Iterator<Item = Result<Pair>>) -> Result<Option<Vec<Pair>>> {
    let (mut kept, mut bytes) = (Vec::new(), 0);
    for pair in found {
        let (name, value) = pair?;
        bytes += RECORD_BYTES + name.len() + value.len();
        if bytes > MOVED_BYTES_MAX {
            return Ok(None);
        }
        kept.push((name, value));
    }
    Ok(Some(kept))
}

/// Where a program finds the records that nothing has changed yet. It uses no fuel.
pub(crate) trait Source {
    /// See [`Reader::get`]; the same holds for the other functions.
    fn get(&self, name: &[u8]) -> std::result::Result<Option<Bytes>, EngineError>;
    fn scan(&self, from: &[u8], to: &[u8]) -> Pairs<'_>;
    fn scan_back(&self, from: &[u8], to: &[u8]) -> Pairs<'_>;
    fn feature_level(&self) -> u32;
    fn corrupt(&self, record: &'static str) -> StoreFailure;
}

pub(crate) type Pairs<'a> = Box<dyn Iterator<Item = std::result::Result<Pair, EngineError>> + 'a>;

impl Source for Reader {
    fn get(&self, name: &[u8]) -> std::result::Result<Option<Bytes>, EngineError> {
        Reader::get(self, name)
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        Reader::scan(self, from, to)
    }

    fn scan_back(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        Reader::scan_back(self, from, to)
    }

    fn feature_level(&self) -> u32 {
        Reader::feature_level(self)
    }

    fn corrupt(&self, record: &'static str) -> StoreFailure {
        Reader::corrupt(self, record)
    }
}

/// A change, with what it has replaced among the changes.
struct Undo {
    name: Bytes,
    replaced: Option<Option<Bytes>>,
    /// Of the record before, if the command has told.
    bytes: Option<usize>,
}

/// A record of a structure whose change is not counted yet.
pub(crate) struct Replaced {
    pub(crate) owner: Owner,
    pub(crate) name: Bytes,
    /// Of its name and its value before the change. `None`: it was as before the program.
    pub(crate) bytes: Option<usize>,
}

pub(crate) struct Records<'a> {
    pub(crate) reader: &'a dyn Source,
    pending: &'a Pending,
    changes: BTreeMap<Bytes, Option<Bytes>>,
    /// What the current call has replaced in `changes`, in order.
    undo: Vec<Undo>,
    /// Earlier calls stay in `undo`, up to `call_start`, for [`Records::join_calls`].
    pub(crate) keeps_calls: bool,
    call_start: usize,
    /// So many entries of `undo` are counted, or among `uncounted`.
    collected: usize,
    uncounted: Vec<Replaced>,
    changed_bytes: usize,
    /// Where the last scan in each direction found its first record.
    heads: RefCell<Heads>,
    /// The database that was used last, by its index. Invariant: it is what `get` finds.
    last_database: Cell<Option<(u8, DatabaseRecord)>>,
    /// The name and the record of the key that was looked up last, with the same invariant.
    last_key: RefCell<Option<Change>>,
    /// Commands that write look their key up again when they change it. Those that read do not.
    remembers_keys: bool,
    arena: Option<RefCell<Arena>>,
}

impl<'a> Records<'a> {
    pub(crate) fn new(reader: &'a dyn Source, pending: &'a Pending) -> Records<'a> {
        let (changes, undo, heads) = (BTreeMap::new(), Vec::new(), RefCell::default());
        Records {
            reader,
            pending,
            changes,
            undo,
            keeps_calls: false,
            call_start: 0,
            collected: 0,
            uncounted: Vec::new(),
            changed_bytes: 0,
            heads,
            last_database: Cell::default(),
            last_key: RefCell::default(),
            remembers_keys: false,
            arena: None,
        }
    }

    /// For a program that may change something.
    pub(crate) fn for_writes(reader: &'a dyn Source, pending: &'a Pending) -> Records<'a> {
        Records { remembers_keys: true, ..Records::new(reader, pending) }
    }

    /// For a program whose changes are copied into the log, and dropped soon afterwards.
    pub(crate) fn for_decision(reader: &'a dyn Source, pending: &'a Pending) -> Records<'a> {
        Records { arena: Some(RefCell::default()), ..Records::for_writes(reader, pending) }
    }

    /// The name or the value of a change, from its two parts.
    pub(crate) fn join(&self, head: &[u8], tail: &[u8]) -> Bytes {
        match &self.arena {
            Some(arena) => arena.borrow_mut().join(head, tail),
            None => [head, tail].concat().into(),
        }
    }

    /// Whether so many bytes may still be read.
    pub(crate) fn may_read(&self, bytes: usize) -> bool {
        frame::fuel_left() >= bytes
    }

    /// About how many more records may be read.
    pub(crate) fn readable_records(&self) -> u64 {
        (frame::fuel_left() / SMALL_RECORD_BYTES) as u64
    }

    /// Whether a name fits a pattern. The work counts like reading.
    pub(crate) fn fits(&self, pattern: &[u8], name: &[u8]) -> Result<bool> {
        let granted = frame::fuel_left().saturating_mul(STEPS_PER_BYTE);
        let mut steps = granted;
        let is_so = fits_within(pattern, name, &mut steps).ok_or(Failure::TooLarge)?;
        frame::charge((granted - steps) / STEPS_PER_BYTE)?;
        Ok(is_so)
    }

    pub(crate) fn get(&self, name: &[u8]) -> Result<Option<Bytes>> {
        if name.len() > NAME_BYTES_MAX + PREFIX_BYTES {
            // The engine takes no such names, so there is none.
            frame::charge_record(name.len())?;
            return Ok(None);
        }
        let found = self.get_upkept(name)?;
        frame::charge_record(found.as_ref().map_or(0, Bytes::len))?;
        Ok(found)
    }

    /// Without fuel: for the few records that come with one that the client has asked for.
    pub(crate) fn get_upkept(&self, name: &[u8]) -> Result<Option<Bytes>> {
        match self.changes.get(name).or_else(|| self.pending.get(name)) {
            Some(changed) => Ok(changed.clone()),
            None => Ok(self.reader.get(name)?),
        }
    }

    /// Without fuel, and without the changes of this program.
    pub(crate) fn before_program(&self, name: &[u8]) -> Result<Option<Bytes>> {
        match self.pending.get(name) {
            Some(changed) => Ok(changed.clone()),
            None => Ok(self.reader.get(name)?),
        }
    }

    /// The value that this program has given a record.
    pub(crate) fn own(&self, name: &[u8]) -> Option<&Bytes> {
        self.changes.get(name)?.as_ref()
    }

    /// Such a record counts once among the changes, however many calls write it.
    pub(crate) fn put_upkept(&mut self, name: Bytes, value: Bytes) {
        let old = self.changes.get(&name).and_then(Option::as_ref);
        let counted = old.map_or(0, |old| name.len() + old.len().min(value.len()));
        self.put(name, value);
        self.changed_bytes -= counted;
    }

    /// The record of a key in the database with this number.
    pub(crate) fn key(&self, database: u32, key: &[u8]) -> Result<Option<Bytes>> {
        if !self.remembers_keys {
            return with_joined(&key_prefix(database, place(key)), key, |name| self.get(name));
        }
        let mut last = self.last_key.borrow_mut();
        if let Some((_, found)) = last.as_ref().filter(|last| is_key_name(&last.0, database, key)) {
            frame::charge_record(found.as_ref().map_or(0, Bytes::len))?;
            return Ok(found.clone());
        }
        let name = self.join(&key_prefix(database, place(key)), key);
        let found = self.get(&name)?;
        *last = Some((name, found.clone()));
        Ok(found)
    }

    /// The name of a key's record, for a change of it.
    pub(crate) fn key_name(&self, database: u32, key: &[u8]) -> Bytes {
        let last = self.last_key.take().filter(|last| is_key_name(&last.0, database, key));
        last.map_or_else(|| key_name(database, key), |(name, _)| name)
    }

    /// The record of the database that clients choose by this index.
    pub(crate) fn database(&self, index: u8) -> Result<DatabaseRecord> {
        if let Some((_, known)) = self.last_database.get().filter(|(last, _)| *last == index) {
            frame::charge_record(0)?;
            return Ok(known);
        }
        let found = DatabaseRecord::decode(index, self.get(&DatabaseRecord::name(index))?);
        let found = found.map_err(|_| self.reader.corrupt("a database"))?;
        self.last_database.set(Some((index, found)));
        Ok(found)
    }

    pub(crate) fn put_database(&mut self, index: u8, database: DatabaseRecord) {
        let name = self.join(&DatabaseRecord::name(index), &[]);
        self.put(name, database.encode_by(|record| self.join(record, &[])));
        self.last_database.set(Some((index, database)));
    }

    /// The records from one name up to another, which is not included.
    pub(crate) fn scan<'s>(
        &'s self,
        from: &'s [u8],
        to: &'s [u8],
    ) -> impl Iterator<Item = Result<Pair>> + 's {
        let first = self.heads.borrow().first(from);
        let begin = first.as_deref().unwrap_or(from);
        let decided = self.pending.between(begin, to).inspect(pass);
        let base = overlaid(self.reader.scan(begin, to), decided, Ordering::Less);
        let found = overlaid(base, self.own_between(begin, to), Ordering::Less);
        self.counted(found, move |heads, name| heads.found_first(from, name))
    }

    /// As `scan`, in descending order.
    pub(crate) fn scan_back<'s>(
        &'s self,
        from: &'s [u8],
        to: &'s [u8],
    ) -> impl Iterator<Item = Result<Pair>> + 's {
        let last = self.heads.borrow().behind_last(to);
        let end = last.as_deref().unwrap_or(to);
        let decided = self.pending.between(from, end).rev().inspect(pass);
        let base = overlaid(self.reader.scan_back(from, end), decided, Ordering::Greater);
        let found = overlaid(base, self.own_between(from, end).rev(), Ordering::Greater);
        self.counted(found, move |heads, name| heads.found_last(name, to))
    }

    /// Uses fuel for each record, and notes the first one if deleted ones may lie before it.
    fn counted<'s>(
        &'s self,
        found: impl Iterator<Item = std::result::Result<Pair, EngineError>> + 's,
        note: impl FnOnce(&mut Heads, &Bytes) + 's,
    ) -> impl Iterator<Item = Result<Pair>> + 's {
        let mut note = (!self.changes.is_empty()).then_some(note);
        found.map(move |pair| {
            let (name, value) = pair?;
            frame::charge_record(name.len() + value.len())?;
            if let Some(note) = note.take() {
                note(&mut self.heads.borrow_mut(), &name);
            }
            Ok((name, value))
        })
    }

    /// What this program has changed from one name up to another.
    pub(crate) fn own_between<'s>(
        &'s self,
        from: &[u8],
        to: &[u8],
    ) -> impl DoubleEndedIterator<Item = Change> + use<'s> {
        let bounds = (Bound::Included(from), Bound::Excluded(to));
        let changes = (from < to).then(|| self.changes.range::<[u8], _>(bounds));
        let changes = changes.into_iter().flatten();
        changes.map(|(name, value)| (name.clone(), value.clone())).inspect(pass)
    }

    pub(crate) fn put(&mut self, name: Bytes, value: Bytes) {
        self.change(name, Some(value), None);
    }

    pub(crate) fn delete(&mut self, name: Bytes) {
        self.change(name, None, None);
    }

    /// As `put`, for a record that does not exist. It saves the lookup of its old size.
    pub(crate) fn put_new(&mut self, name: Bytes, value: Bytes) {
        self.change(name, Some(value), Some(0));
    }

    /// As `put`, for a record whose value was just read, with the same saving.
    pub(crate) fn replace(&mut self, name: Bytes, old: Option<&[u8]>, value: Bytes) {
        let bytes = old.map_or(0, |old| name.len() + old.len());
        self.change(name, Some(value), Some(bytes));
    }

    /// As `delete`, for a record with this value, with the same saving.
    pub(crate) fn delete_found(&mut self, name: Bytes, value: &[u8]) {
        let bytes = name.len() + value.len();
        self.change(name, None, Some(bytes));
    }

    /// As `put` for each of these records, whose names differ. If they are many and in the order of
    /// their names, it saves a search for each.
    pub(crate) fn put_sorted(&mut self, records: Vec<Pair>) {
        // The merge below passes all earlier changes.
        if records.len() <= self.changes.len() {
            return records.into_iter().for_each(|(name, value)| self.put(name, value));
        }
        (*self.last_key.get_mut(), *self.last_database.get_mut()) = (None, None);
        self.undo.reserve(records.len());
        for (name, value) in &records {
            self.changed_bytes += name.len() + value.len();
            self.heads.get_mut().on_put(name);
            let _ = frame::charge(0);
            let replaced = self.changes.get(name).cloned();
            self.undo.push(Undo { name: name.clone(), replaced, bytes: None });
        }
        let changes = records.into_iter().map(|(name, value)| (name, Some(value)));
        self.changes.append(&mut changes.collect());
    }

    fn change(&mut self, name: Bytes, value: Option<Bytes>, bytes: Option<usize>) {
        self.changed_bytes += name.len() + value.as_ref().map_or(0, Bytes::len);
        if value.is_some() {
            self.heads.get_mut().on_put(&name);
        }
        self.last_key.get_mut().take_if(|(last, _)| *last == name);
        self.last_database.get_mut().take_if(|(last, _)| DatabaseRecord::name(*last) == *name);
        // If this ends the program, its next read fails.
        let _ = frame::charge(0);
        let replaced = self.changes.insert(name.clone(), value);
        self.undo.push(Undo { name, replaced, bytes });
    }

    /// Ends a call: keeps its changes, or takes them back.
    pub(crate) fn end_call(&mut self, keeps: bool) {
        if !keeps {
            self.take_back(self.call_start);
        }
        if !self.keeps_calls {
            self.collect_uncounted();
            self.undo.clear();
            self.collected = 0;
        }
        self.call_start = self.undo.len();
    }

    /// All calls that were kept are the current one now, and end with it.
    pub(crate) fn join_calls(&mut self) {
        (self.call_start, self.keeps_calls) = (0, false);
    }

    /// The names that the current call has changed, some of them several times.
    pub(crate) fn changed_by_call(&self) -> impl Iterator<Item = &Bytes> {
        self.undo[self.call_start..].iter().map(|change| &change.name)
    }

    /// The changes of structures since the last time, in order.
    pub(crate) fn take_uncounted(&mut self) -> Vec<Replaced> {
        self.collect_uncounted();
        std::mem::take(&mut self.uncounted)
    }

    fn collect_uncounted(&mut self) {
        for Undo { name, replaced, bytes } in &self.undo[self.collected..] {
            let Some(owner) = Owner::of(name) else { continue };
            let size = |old: &Option<Bytes>| old.as_ref().map_or(0, |old| name.len() + old.len());
            let bytes = replaced.as_ref().map(size).or(*bytes);
            self.uncounted.push(Replaced { owner, name: name.clone(), bytes });
        }
        self.collected = self.undo.len();
    }

    /// How much this call has changed, for [`Records::take_back`].
    pub(crate) fn step(&self) -> usize {
        self.undo.len()
    }

    /// Takes back what this call has changed since then.
    pub(crate) fn take_back(&mut self, step: usize) {
        (*self.last_key.get_mut(), *self.last_database.get_mut()) = (None, None);
        self.collected = self.collected.min(step);
        for Undo { name, replaced, .. } in self.undo.drain(step..).rev() {
            self.heads.get_mut().on_put(&name);
            match replaced {
                Some(value) => self.changes.insert(name, value),
                None => self.changes.remove(&name),
            };
        }
    }

    /// Bytes of all changes so far, also of those that were changed again.
    pub(crate) fn changed_bytes(&self) -> usize {
        self.changed_bytes
    }

    /// At least what the changes take in the log.
    pub(crate) fn logged_bytes(&self) -> usize {
        const LENGTHS_AND_FLAG: usize = 9;
        self.changed_bytes + LENGTHS_AND_FLAG * self.changes.len()
    }

    pub(crate) fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    pub(crate) fn into_changes(self) -> Vec<Change> {
        self.changes.into_iter().collect()
    }
}

/// A scan passes a change, which takes time even if it hides a record.
fn pass(_: &Change) {
    let _ = frame::charge(0);
}
