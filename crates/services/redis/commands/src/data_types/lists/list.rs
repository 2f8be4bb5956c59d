//! List: how the elements of a list are stored. Each has a record, named by its place.
//!
//! Places are consecutive at first, so an offset gives a name. A change near an end shifts the
//! elements on that side. A change deeper inside gives the list *gaps* for the rest of its life:
//! nothing shifts any more, and a tree of counts finds an offset in O(log n).
//!
//! Invariant: the first digit of every place is in `first..end`.

use super::{Side, places};
use crate::failure::{Result, refuse};
use crate::limits::{DELETED_AT_ONCE, NAME_BYTES_MAX, SHIFTED_BYTES_MAX, SHIFTED_MAX};
use crate::records::Records;
use crate::records::counts::Counts;
use crate::records::tombstones::{self, Tombstone, behind};
use crate::state::State;
use crate::value::{Kind, NEXT_STRUCTURE, Structure};
use bytes::{BufMut, Bytes};
use mutants::Threshold;
use std::ops::Range;
use store::Pair;
use store::codec::get_i64;
use structures::{Space, frame};

/// What follows the structure in the name of the record with `end`, in a list with gaps.
const END: [u8; 3] = [u8::MAX, u8::MAX, 5];
/// Space, database and structure.
const PREFIX_BYTES: usize = 13;
/// The name of an element whose place has one digit.
const NAME_BYTES: usize = PREFIX_BYTES + size_of::<i64>();
/// Flipped in names, so that negative places come first.
const SIGN: i64 = i64::MIN;

pub(super) struct List {
    structure: Structure,
    prefix: [u8; PREFIX_BYTES],
    end: i64,
}

/// A walk from one end for the elements that equal `wanted`.
pub(super) struct Search<'a> {
    pub(super) wanted: &'a Bytes,
    pub(super) from: Side,
    /// It ends after so many elements, or after so many equal ones.
    pub(super) elements_max: usize,
    pub(super) matches_max: usize,
}

impl List {
    pub(super) fn find(state: &State<'_>, key: &[u8]) -> Result<Option<List>> {
        state.structure(key, Kind::List)?.map(|found| List::open(state, found)).transpose()
    }

    pub(super) fn open(state: &State<'_>, structure: Structure) -> Result<List> {
        let mut prefix = [0; PREFIX_BYTES];
        prefix.copy_from_slice(&state.within(Space::Elements, &structure));
        let end = structure.first.wrapping_add_unsigned(structure.length);
        let mut list = List { structure, prefix, end };
        if list.has_gaps() {
            let mut record = state.records.get_upkept(&list.end_name(state))?.unwrap_or_default();
            list.end = get_i64(&mut record).map_err(|_| state.broken("the end of a list"))?;
        }
        Ok(list)
    }

    /// Gives the key the changed list, or deletes it with the last element.
    pub(super) fn store(&self, state: &mut State<'_>, key: &[u8]) -> Result<()> {
        if self.has_gaps() && self.length() > 0 {
            let end = Bytes::copy_from_slice(&self.end.to_be_bytes());
            state.records.put_upkept(self.end_name(state), end);
        }
        state.put_structure(key, self.structure)
    }

    pub(super) fn length(&self) -> u64 {
        self.structure.length
    }

    pub(super) fn element(&self, state: &State<'_>, offset: u64) -> Result<Option<Bytes>> {
        state.records.get(&self.name_at(state, offset)?)
    }

    pub(super) fn elements(&self, state: &State<'_>, offsets: Range<u64>) -> Result<Vec<Bytes>> {
        let names = self.names(state, offsets)?;
        self.scan(state, &names).map(|pair| Ok(pair?.1)).collect()
    }

    /// Calls `found` with the offset and the name of each match.
    pub(super) fn search(
        &self,
        state: &State<'_>,
        search: &Search<'_>,
        mut found: impl FnMut(u64, Bytes),
    ) -> Result<()> {
        let (names, offsets) = (self.all_names(), 0..self.length());
        let walk: Box<dyn Iterator<Item = (u64, Result<Pair>)>> = match search.from {
            Side::Left => Box::new(offsets.zip(self.scan(state, &names))),
            Side::Right => {
                let back = tombstones::scan_back(state, &self.structure, &names.start, &names.end);
                Box::new(offsets.rev().zip(back))
            }
        };
        let is_equal = |pair: &Pair| pair.1 == search.wanted;
        let walk = walk.take(search.elements_max);
        let equal = walk.filter(|(_, pair)| pair.as_ref().map_or(true, is_equal));
        let mut equal = equal.take(search.matches_max);
        frame::traversal(|| equal.try_for_each(|(at, pair)| pair.map(|pair| found(at, pair.0))))
    }

    pub(super) fn set(&self, state: &mut State<'_>, offset: u64, value: Bytes) -> Result<()> {
        tombstones::put(state, &self.structure, self.name_at(state, offset)?, value)
    }

    /// The last value becomes the outermost element.
    pub(super) fn push(
        &mut self,
        state: &mut State<'_>,
        values: &[Bytes],
        side: Side,
    ) -> Result<()> {
        // A hidden record may still be stored at a new place.
        let put = if self.structure.flags.has_tombstones { Records::put } else { Records::put_new };
        self.extend(state, values, side, put)
    }

    fn extend<'a>(
        &mut self,
        state: &mut State<'a>,
        values: &[Bytes],
        side: Side,
        put: fn(&mut Records<'a>, Bytes, Bytes),
    ) -> Result<()> {
        let (count, mut steps) = (values.len() as i64, Vec::new());
        let places = match side {
            Side::Left => self.structure.first - count..self.structure.first,
            Side::Right => self.end..self.end + count,
        };
        self.reclaim(state, &places)?;
        for (at, value) in (0..).zip(values) {
            let place = if side == Side::Left { places.end - 1 - at } else { places.start + at };
            let name = self.name(place);
            steps.extend(self.has_gaps().then(|| (name.clone(), 1)));
            put(&mut state.records, name, value.clone());
        }
        self.structure.first = self.structure.first.min(places.start);
        self.end = self.end.max(places.end);
        self.structure.length += values.len() as u64;
        if self.has_gaps() {
            frame::traversal(|| self.counts(state).follow(state, steps))?;
        }
        Ok(())
    }

    /// The offsets of so many elements at one end.
    pub(super) fn outermost(&self, count: u64, side: Side) -> Range<u64> {
        if side == Side::Left { 0..count } else { self.length() - count..self.length() }
    }

    /// Removes elements from one end. It reads a bounded number of them.
    pub(super) fn cut(
        &mut self,
        state: &mut State<'_>,
        key: &[u8],
        count: u64,
        side: Side,
    ) -> Result<()> {
        // The records of an empty list go with its key.
        if count == 0 || count == self.length() {
            self.structure.length -= count;
            return Ok(());
        }
        let offsets = self.outermost(count, side);
        let names = self.names(state, offsets.clone())?;
        if tombstones::is_needed(state, count as usize, count as usize * NAME_BYTES) {
            tombstones::add(state, key, &mut self.structure, &Tombstone::of(names.clone()))?;
        } else if self.has_gaps() {
            let found = self.scan(state, &names).map(|pair| Ok(pair?.0));
            let found = frame::traversal(|| found.collect::<Result<Vec<_>>>())?;
            found.into_iter().for_each(|name| state.records.delete(name));
        } else {
            offsets.clone().for_each(|offset| state.records.delete(self.consecutive(offset)));
        }
        self.narrow(if side == Side::Left { &names.end } else { &names.start }, side);
        self.structure.length -= count;
        if self.has_gaps() {
            frame::traversal(|| self.counts(state).follow_cut(state, offsets))?;
        }
        Ok(())
    }

    /// If little is left of much, that moves to a new list, and the old one is deleted in the
    /// background.
    pub(super) fn trim(
        &mut self,
        state: &mut State<'_>,
        key: &[u8],
        kept: Range<u64>,
    ) -> Result<()> {
        let cut = self.length() - (kept.end - kept.start);
        // To move an element takes three times as long as to delete it, but may log less.
        let is_cheap = cut <= DELETED_AT_ONCE && cut < 3 * (kept.end - kept.start);
        if cut as usize > tombstones::deleted_max() && (!is_cheap || state.records.has_changes()) {
            let names = self.names(state, kept.clone())?;
            let few = tombstones::few_left(state, self.scan(state, &names))?;
            if let Some(few) = few {
                let number = state.new_number(NEXT_STRUCTURE)?;
                *self = List::open(state, Structure::new(Kind::List, number))?;
                let values: Vec<Bytes> = few.into_iter().map(|(_, value)| value).collect();
                return self.push(state, &values, Side::Right);
            }
        }
        self.cut(state, key, self.length() - kept.end, Side::Right)?;
        self.cut(state, key, kept.start, Side::Left)
    }

    /// The new element gets this offset.
    pub(super) fn insert(
        &mut self,
        state: &mut State<'_>,
        offset: u64,
        value: Bytes,
    ) -> Result<()> {
        let (old, side) = self.nearer_end(offset..offset);
        if old.is_empty() {
            return self.push(state, &[value], side);
        }
        if let Some(mut shifted) = self.shiftable(state, old.clone())? {
            shifted.insert((offset - old.start) as usize, value);
            return self.replace_end(state, old, side, shifted);
        }
        let (before, behind) = (self.name_at(state, offset - 1)?, self.name_at(state, offset)?);
        let place = places::between(&before[PREFIX_BYTES..], &behind[PREFIX_BYTES..]);
        if place.len() > NAME_BYTES_MAX {
            return refuse("ERR too many nested insertions at this position of the list");
        }
        let name = Bytes::from([&self.prefix[..], &place].concat());
        self.allow_gaps(state)?;
        tombstones::put(state, &self.structure, name.clone(), value)?;
        self.structure.length += 1;
        frame::traversal(|| self.counts(state).follow(state, vec![(name, 1)]))
    }

    /// Removes the matches of a search, and returns how many they were.
    pub(super) fn remove(
        &mut self,
        state: &mut State<'_>,
        key: &[u8],
        search: &Search<'_>,
    ) -> Result<u64> {
        // A tombstone holds the value, so it saves nothing for so few matches.
        let few = search.wanted.len() / NAME_BYTES;
        let (mut offsets, mut names) = (Vec::new(), Vec::new());
        self.search(state, search, |offset, name| {
            offsets.push(offset);
            // Of many matches, only the first name and the last one are used.
            names.truncate(few.max(tombstones::deleted_max()));
            names.push(name);
        })?;
        if search.from == Side::Right {
            offsets.reverse();
            names.reverse();
        }
        let count = offsets.len() as u64;
        let Some((least, greatest)) = offsets.first().zip(offsets.last()) else { return Ok(0) };
        let (old, side) = self.nearer_end(*least..greatest + 1);
        if count == old.end - old.start {
            return self.cut(state, key, count, side).map(|()| count);
        }
        if let Some(all) = self.shiftable(state, old.clone())? {
            let stay = old.clone().zip(all).filter(|(at, _)| offsets.binary_search(at).is_err());
            let shifted = stay.map(|(_, element)| element).collect();
            return self.replace_end(state, old, side, shifted).map(|()| count);
        }
        self.allow_gaps(state)?;
        let bytes = names.iter().map(Bytes::len).sum();
        if offsets.len() > few && tombstones::is_needed(state, offsets.len(), bytes) {
            let names = names[0].clone()..behind(&names[names.len() - 1]);
            let tombstone = Tombstone { names, values: vec![search.wanted.clone()] };
            tombstones::add(state, key, &mut self.structure, &tombstone)?;
        } else {
            names.into_iter().for_each(|name| state.records.delete(name));
        }
        self.structure.length -= count;
        let removed_before = |offset| offsets.partition_point(|at| *at < offset) as u64;
        frame::traversal(|| self.counts(state).follow_removal(state, removed_before))?;
        Ok(count)
    }

    /// The shortest end of the list that reaches over these offsets.
    fn nearer_end(&self, offsets: Range<u64>) -> (Range<u64>, Side) {
        match offsets.end <= self.length() - offsets.start {
            true => (0..offsets.end, Side::Left),
            false => (offsets.start..self.length(), Side::Right),
        }
    }

    /// The elements at these offsets, unless a gap is better than writing them again.
    fn shiftable(&self, state: &State<'_>, offsets: Range<u64>) -> Result<Option<Vec<Bytes>>> {
        if !tombstones::are_supported(state) {
            return self.elements(state, offsets).map(Some);
        }
        let count = (offsets.end - offsets.start) as usize;
        if self.has_gaps() || Threshold::ShiftedElements.is_exceeded(count, SHIFTED_MAX) {
            return Ok(None);
        }
        let (names, mut bytes) = (self.names(state, offsets)?, 0);
        let elements = self.scan(state, &names).map(|pair| {
            let (name, value) = pair?;
            bytes += name.len() + value.len();
            let is_much = bytes > SHIFTED_BYTES_MAX || tombstones::is_needed(state, 0, bytes);
            Ok((!is_much).then_some(value))
        });
        frame::traversal(|| elements.collect())
    }

    /// Replaces the elements at one end of a list without gaps.
    fn replace_end(
        &mut self,
        state: &mut State<'_>,
        old: Range<u64>,
        side: Side,
        mut new: Vec<Bytes>,
    ) -> Result<()> {
        let count = old.end - old.start;
        for unused in self.outermost(count.saturating_sub(new.len() as u64), side) {
            state.records.delete(self.consecutive(unused));
        }
        self.narrow(&self.consecutive(if side == Side::Left { old.end } else { old.start }), side);
        self.structure.length -= count;
        if side == Side::Left {
            new.reverse();
        }
        self.extend(state, &new, side, Records::put)
    }

    /// Takes places outside the list back from tombstones. The caller writes each of them.
    fn reclaim(&self, state: &mut State<'_>, places: &Range<i64>) -> Result<()> {
        if !self.structure.flags.has_tombstones {
            return Ok(());
        }
        let names = self.name(places.start)..self.name(places.end);
        if self.has_gaps() {
            // Inserted elements may be hidden between them, and must stay so.
            let mut stored = state.records.scan(&names.start, &names.end);
            let is_pushed = |pair: &Pair| pair.0.len() == NAME_BYTES;
            let other =
                frame::traversal(move || stored.find(|pair| !pair.as_ref().is_ok_and(is_pushed)));
            if other.transpose()?.is_some() {
                return places.clone().map(|place| self.name(place)).try_for_each(|name| {
                    tombstones::cut_out(state, &self.structure, &(name.clone()..behind(&name)))
                        .map(drop)
                });
            }
        }
        tombstones::cut_out(state, &self.structure, &names).map(drop)
    }

    fn allow_gaps(&mut self, state: &mut State<'_>) -> Result<()> {
        if !self.has_gaps() {
            self.counts(state).begin_evenly(state, |offset| self.consecutive(offset))?;
            self.structure.flags.has_gaps = true;
        }
        Ok(())
    }

    /// The list now begins at this name, or ends before it.
    fn narrow(&mut self, name: &[u8], side: Side) {
        let digit = name[PREFIX_BYTES..].first_chunk().expect("a place has a digit");
        let place = i64::from_be_bytes(*digit) ^ SIGN;
        match side {
            Side::Left => self.structure.first = place,
            Side::Right => self.end = place + i64::from(name.len() > NAME_BYTES),
        }
    }

    fn has_gaps(&self) -> bool {
        self.structure.flags.has_gaps
    }

    fn counts(&self, state: &State<'_>) -> Counts {
        Counts::of_list(state, &self.structure, self.all_names())
    }

    fn scan<'s>(&self, state: &'s State<'_>, names: &'s Range<Bytes>) -> tombstones::Scan<'s> {
        tombstones::scan(state, &self.structure, &names.start, &names.end)
    }

    fn all_names(&self) -> Range<Bytes> {
        self.name(self.structure.first)..self.name(self.end)
    }

    /// The names around the elements at these offsets.
    fn names(&self, state: &State<'_>, offsets: Range<u64>) -> Result<Range<Bytes>> {
        let bound = |offset| match offset {
            0 => Ok(self.name(self.structure.first)),
            _ if offset == self.length() => Ok(self.name(self.end)),
            _ => self.name_at(state, offset),
        };
        Ok(bound(offsets.start)?..bound(offsets.end)?)
    }

    fn name_at(&self, state: &State<'_>, offset: u64) -> Result<Bytes> {
        if !self.has_gaps() {
            return Ok(self.consecutive(offset));
        }
        let (span, before) = self.counts(state).around_rank(state, offset)?;
        Ok(span.record_at(state, &self.structure, offset - before)?.0)
    }

    /// The name at an offset, in a list without gaps.
    fn consecutive(&self, offset: u64) -> Bytes {
        self.name(self.structure.first.wrapping_add_unsigned(offset))
    }

    fn name(&self, place: i64) -> Bytes {
        [&self.prefix[..], &(place ^ SIGN).to_be_bytes()].concat().into()
    }

    fn end_name(&self, state: &State<'_>) -> Bytes {
        let mut name = state.within(Space::Order, &self.structure);
        name.put_slice(&END);
        name.freeze()
    }
}
