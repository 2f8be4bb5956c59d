//! Range tombstones: one record that removes any number of a structure's records.
//!
//! A log entry cannot name millions of deletions. So a large removal only hides its records, and
//! the leader deletes them later in small steps (`sweep`). A tombstone is a record of its
//! structure, and is copied, moved and deleted with it. Lists, sorted sets and streams read and
//! write through this module, which does nothing for a structure without the flag.
//!
//! Invariants: the tombstones of a structure are disjoint, and all cover names of one space. None
//! covers a record that was written after it, since a write cuts its name out of the range.

use crate::failure::Result;
use crate::limits::{
    CUT_AT_ONCE, DELETED_BYTES_MAX, DELETED_BYTES_MIN, READ_AHEAD_BYTES, RECORD_BYTES,
    TOMBSTONES_FEATURE_LEVEL,
};
use crate::records::sweep;
use crate::state::State;
use crate::value::Structure;
use bytes::{BufMut, Bytes, BytesMut};
use mutants::Threshold;
use std::collections::VecDeque;
use std::ops::Range;
use store::codec::{get_bytes, get_u8, put_bytes};
use store::{Pair, after_prefix};
use structures::{Space, frame};

/// What follows the structure in the names of tombstones. They lie behind its counts.
const TOMBSTONE: [u8; 3] = [u8::MAX, u8::MAX, 4];
/// Space, database and structure.
const PREFIX_BYTES: usize = 13;

pub(crate) type Scan<'s> = Box<dyn Iterator<Item = Result<Pair>> + 's>;

#[derive(Clone, Debug)]
pub(crate) struct Tombstone {
    /// Both bounds begin with the structure's prefix.
    pub(crate) names: Range<Bytes>,
    /// It hides only records with one of these values. Empty: all records.
    pub(crate) values: Vec<Bytes>,
}

impl Tombstone {
    pub(crate) fn of(names: Range<Bytes>) -> Tombstone {
        Tombstone { names, values: Vec::new() }
    }

    pub(super) fn hides(&self, value: &Bytes) -> bool {
        self.values.is_empty() || self.values.contains(value)
    }

    fn over(&self, from: &Bytes, to: &Bytes) -> Tombstone {
        Tombstone { names: from.clone()..to.clone(), values: self.values.clone() }
    }
}

/// Whether the record with this name is a tombstone.
pub(crate) fn is_tombstone(name: &[u8]) -> bool {
    name.get(PREFIX_BYTES..).is_some_and(|rest| rest.starts_with(&TOMBSTONE))
        && name[0] == Space::Order as u8
}

/// Whether this database can have tombstones, and lists with gaps.
pub(crate) fn are_supported(state: &State<'_>) -> bool {
    !state.is_available && state.records.reader.feature_level() >= TOMBSTONES_FEATURE_LEVEL
}

/// The most elements that a command deletes one by one if it has a choice.
pub(crate) fn deleted_max() -> usize {
    Threshold::DeletedElements.of(CUT_AT_ONCE as usize)
}

/// Whether so many elements, whose names have so many bytes, get a tombstone.
pub(crate) fn is_needed(state: &State<'_>, elements: usize, bytes: usize) -> bool {
    let is_full = state.records.changed_bytes() + bytes > DELETED_BYTES_MAX;
    are_supported(state)
        && (Threshold::DeletedElements.crossed_if(elements > deleted_max())
            || is_full && bytes > DELETED_BYTES_MIN)
}

/// What a large removal leaves, if moving that to a new structure is the best way to remove.
pub(crate) fn few_left(
    state: &State<'_>,
    left: impl Iterator<Item = Result<Pair>>,
) -> Result<Option<Vec<Pair>>> {
    if !are_supported(state) {
        return super::movable(left);
    }
    frame::traversal(|| {
        let (mut kept, mut bytes) = (Vec::new(), 0);
        for pair in left {
            let (name, value) = pair?;
            bytes += RECORD_BYTES + name.len() + value.len();
            kept.push((name, value));
            if is_needed(state, kept.len(), bytes) {
                return Ok(None);
            }
        }
        Ok(Some(kept))
    })
}

/// The least name behind this one.
pub(crate) fn behind(name: &[u8]) -> Bytes {
    [name, &[0]].concat().into()
}

/// Hides records of a key's structure. The caller stores the structure.
pub(crate) fn add(
    state: &mut State<'_>,
    key: &[u8],
    structure: &mut Structure,
    new: &Tombstone,
) -> Result<()> {
    let covered = cut_out(state, structure, &new.names)?;
    let mut from = new.names.start.clone();
    for mut old in covered.into_iter().filter(|_| !new.values.is_empty()) {
        write(state, structure, &new.over(&from, &old.names.start));
        if !old.values.is_empty() {
            old.values.extend_from_slice(&new.values);
        }
        write(state, structure, &old);
        from = old.names.end;
    }
    write(state, structure, &new.over(&from, &new.names.end));
    if !std::mem::replace(&mut structure.flags.has_tombstones, true) {
        sweep::schedule(state, key, structure);
    }
    Ok(())
}

/// Removes the parts of tombstones within these names, and returns them. The caller overwrites,
/// deletes or hides again every record that they hid.
pub(crate) fn cut_out(
    state: &mut State<'_>,
    structure: &Structure,
    names: &Range<Bytes>,
) -> Result<Vec<Tombstone>> {
    let (mut parts, mut from) = (Vec::new(), names.start.clone());
    while from < names.end
        && let Some(old) = next(state, structure, &from)?
        && old.names.start < names.end
    {
        let Range { start, end } = &old.names;
        state.records.delete(record_name(state, structure, end));
        write(state, structure, &old.over(start, &names.start));
        write(state, structure, &old.over(&names.end, end));
        parts.push(old.over(start.max(&names.start), end.min(&names.end)));
        from = end.clone();
    }
    Ok(parts)
}

/// Writes a record, which no tombstone hides afterwards.
pub(crate) fn put(
    state: &mut State<'_>,
    structure: &Structure,
    name: Bytes,
    value: Bytes,
) -> Result<()> {
    if structure.flags.has_tombstones {
        cut_out(state, structure, &(name.clone()..behind(&name)))?;
    }
    state.records.put(name, value);
    Ok(())
}

/// Whether a name lies in the range of a tombstone.
pub(crate) fn covers(state: &State<'_>, structure: &Structure, name: &[u8]) -> Result<bool> {
    Ok(next(state, structure, name)?.is_some_and(|next| next.names.start <= *name))
}

/// The records from one name of the structure up to another, without the hidden ones.
pub(crate) fn scan<'s>(
    state: &'s State<'_>,
    structure: &Structure,
    from: &'s [u8],
    to: &'s [u8],
) -> Scan<'s> {
    match structure.flags.has_tombstones {
        true => Box::new(Visible::new(state, structure, from, to)),
        false => Box::new(state.records.scan(from, to)),
    }
}

/// As [`scan`], in descending order.
pub(crate) fn scan_back<'s>(
    state: &'s State<'_>,
    structure: &Structure,
    from: &'s [u8],
    to: &'s [u8],
) -> Scan<'s> {
    match structure.flags.has_tombstones {
        true => Box::new(Visible { is_back: true, ..Visible::new(state, structure, from, to) }),
        false => Box::new(state.records.scan_back(from, to)),
    }
}

/// A scan that hops over tombstones.
struct Visible<'s, 'a> {
    state: &'s State<'a>,
    structure: Structure,
    unread: Range<Bytes>,
    is_back: bool,
    ready: VecDeque<Pair>,
    /// Records of the next read. It doubles, since most scans want few.
    batch: usize,
}

impl<'s, 'a> Visible<'s, 'a> {
    fn new(state: &'s State<'a>, structure: &Structure, from: &[u8], to: &[u8]) -> Self {
        let unread = Bytes::copy_from_slice(from)..Bytes::copy_from_slice(to);
        let (structure, ready) = (*structure, VecDeque::new());
        Visible { state, structure, unread, is_back: false, ready, batch: 1 }
    }

    /// The next unread names that one tombstone covers, or that none does.
    fn next_segment(&self) -> Result<(Range<Bytes>, Option<Tombstone>)> {
        let Range { start, end } = self.unread.clone();
        let nearest = match self.is_back {
            true => previous(self.state, &self.structure, &self.unread)?,
            false => next(self.state, &self.structure, &start)?,
        };
        let Some(nearest) = nearest else { return Ok((start..end, None)) };
        let Range { start: from, end: to } = nearest.names.clone();
        Ok(match self.is_back {
            true if to < end => (to.max(start)..end, None),
            false if from > start => (start..from.min(end), None),
            _ => (from.max(start)..to.min(end), Some(nearest)),
        })
    }

    fn read_batch(&mut self) -> Result<()> {
        let (Range { start, end }, tombstone) = self.next_segment()?;
        let records: Scan<'_> = match &tombstone {
            Some(tombstone) if tombstone.values.is_empty() => Box::new(std::iter::empty()),
            _ if self.is_back => Box::new(self.state.records.scan_back(&start, &end)),
            _ => Box::new(self.state.records.scan(&start, &end)),
        };
        let (mut last, mut bytes) = (None, 0);
        for (count, pair) in (1..).zip(records) {
            let (name, value) = pair?;
            bytes += name.len() + value.len();
            last = (count >= self.batch || bytes >= READ_AHEAD_BYTES).then(|| name.clone());
            if !tombstone.as_ref().is_some_and(|tombstone| tombstone.hides(&value)) {
                self.ready.push_back((name, value));
            }
            if last.is_some() {
                self.batch = 2 * count;
                break;
            }
        }
        match self.is_back {
            true => self.unread.end = last.unwrap_or_else(|| start.clone()),
            false => self.unread.start = last.map_or_else(|| end.clone(), |last| behind(&last)),
        }
        Ok(())
    }

    /// Only visible records use fuel.
    fn next_record(&mut self) -> Result<Option<Pair>> {
        frame::traversal(|| -> Result<()> {
            while self.ready.is_empty() && !self.unread.is_empty() {
                self.read_batch()?;
            }
            Ok(())
        })?;
        let Some((name, value)) = self.ready.pop_front() else { return Ok(None) };
        frame::charge_record(name.len() + value.len())?;
        Ok(Some((name, value)))
    }
}

impl Iterator for Visible<'_, '_> {
    type Item = Result<Pair>;

    fn next(&mut self) -> Option<Result<Pair>> {
        self.next_record().inspect_err(|_| self.unread = Range::default()).transpose()
    }
}

/// The first tombstone that ends behind a name of the structure.
pub(super) fn next(
    state: &State<'_>,
    structure: &Structure,
    name: &[u8],
) -> Result<Option<Tombstone>> {
    if !structure.flags.has_tombstones {
        return Ok(None);
    }
    let from = behind(&record_name(state, structure, name));
    let to = after_prefix(&record_name(state, structure, &[]));
    let found = state.records.scan(&from, &to).next();
    found.map(|pair| decode(state, pair?)).transpose()
}

/// The last tombstone that begins before the end of these names.
fn previous(
    state: &State<'_>,
    structure: &Structure,
    names: &Range<Bytes>,
) -> Result<Option<Tombstone>> {
    let from = record_name(state, structure, &[]);
    let mut to = after_prefix(&from);
    // Otherwise the names end behind the structure.
    if names.end.starts_with(&names.start[..PREFIX_BYTES]) {
        let around = next(state, structure, &names.end)?;
        if around.as_ref().is_some_and(|around| around.names.start < names.end) {
            return Ok(around);
        }
        to = behind(&record_name(state, structure, &names.end));
    }
    let found = state.records.scan_back(&from, &to).next();
    found.map(|pair| decode(state, pair?)).transpose()
}

/// A tombstone is named by its end, so one seek finds the one that covers a name.
fn record_name(state: &State<'_>, structure: &Structure, end: &[u8]) -> Bytes {
    let mut name = state.within(Space::Order, structure);
    name.put_slice(&TOMBSTONE);
    name.put_slice(end.get(PREFIX_BYTES..).unwrap_or_default());
    name.freeze()
}

fn write(state: &mut State<'_>, structure: &Structure, Tombstone { names, values }: &Tombstone) {
    if names.is_empty() {
        return;
    }
    assert_eq!(names.start[..PREFIX_BYTES], names.end[..PREFIX_BYTES], "it is in one structure");
    let mut record = BytesMut::new();
    record.put_u8(names.start[0]);
    put_bytes(&mut record, &names.start[PREFIX_BYTES..]);
    values.iter().for_each(|value| put_bytes(&mut record, value));
    state.records.put(record_name(state, structure, &names.end), record.freeze());
}

fn decode(state: &State<'_>, (name, mut record): Pair) -> Result<Tombstone> {
    let broken = |_| state.broken("a range tombstone");
    let space = get_u8(&mut record).map_err(broken)?;
    let whole = |rest: &[u8]| Bytes::from([&[space], &name[1..PREFIX_BYTES], rest].concat());
    let start = whole(&get_bytes(&mut record).map_err(broken)?);
    let mut tombstone = Tombstone::of(start..whole(&name[PREFIX_BYTES + TOMBSTONE.len()..]));
    while !record.is_empty() {
        tombstone.values.push(get_bytes(&mut record).map_err(broken)?);
    }
    Ok(tombstone)
}
