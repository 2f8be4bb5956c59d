//! Edit: changes of a sorted set's members, and the maintenance that follows them.
//!
//! Each new score leaves a deleted record in the order, which scans pass until the engine merges it
//! away. So a small set that has left many moves to a new structure. A large one gets counts.

use crate::arguments::check_name;
use crate::data_types::sorted_sets::ranks::{before, whole_order};
use crate::data_types::sorted_sets::scores::order_of;
use crate::data_types::sorted_sets::{Scored, order_name, scored};
use crate::failure::{Failure, Result};
use crate::limits::{
    COUNTED_MEMBERS_MIN, CUT_AT_ONCE, LARGE_VALUES_FEATURE_LEVEL, MAINTENANCE_RESERVE_BYTES,
    RENEWED_BYTES_MAX,
};
use crate::records::counts::{Counts, Step};
use crate::records::tombstones::{self, Tombstone, behind};
use crate::state::State;
use crate::value::{NEXT_STRUCTURE, Structure, hash};
use bytes::Bytes;
use std::ops::Range;
use structures::limits::DECISION_BYTES;

/// A set moves only after it has left so many deleted records …
const LEFT_MIN: u64 = 500;
/// … and so many for each of its members.
const LEFT_FOR_EACH: u64 = 8;
/// Bytes of a member's two records, beside the member itself in their names.
const MEMBER_BYTES: usize = 46;

/// The lowest bit of a sorted set's `first` says so. The others count the records that it has left.
pub(super) fn has_counts(set: &Structure) -> bool {
    set.first & 1 == 1
}

pub(super) struct Edit {
    pub(super) set: Structure,
    /// Kept only if the set has counts.
    steps: Vec<Step>,
    added: usize,
    removed: u64,
}

impl Edit {
    pub(super) fn of(set: Structure) -> Edit {
        Edit { set, steps: Vec::new(), added: 0, removed: 0 }
    }

    /// Gives a member a score. `old` is the one that it has.
    pub(super) fn replace(
        &mut self,
        state: &mut State<'_>,
        member: &Bytes,
        old: Option<f64>,
        score: f64,
    ) -> Result<()> {
        check_name(member)?;
        if let Some(old) = old {
            self.leave_order(state, member, old);
        }
        let name = order_name(state, &self.set, member, score);
        let element = state.element(&self.set, member);
        let value = state.records.join(&score.to_be_bytes(), &[]);
        if self.set.flags.has_tombstones || state.is_available {
            // A member that is not in the set may still have records.
            state.records.put(element, value);
            tombstones::put(state, &self.set, name.clone(), Bytes::new())?;
        } else {
            let old = old.map(f64::to_be_bytes);
            state.records.replace(element, old.as_ref().map(<[u8; 8]>::as_slice), value);
            state.records.put_new(name.clone(), Bytes::new());
        }
        self.steps.extend(has_counts(&self.set).then_some((name, 1)));
        (self.set.length, self.added) = (self.set.length + 1, self.added + 1);
        Ok(())
    }

    /// Gives a new set its members. A dump may name one twice: its last score counts.
    pub(super) fn fill(&mut self, state: &mut State<'_>, members: &[Scored]) -> Result<()> {
        members.iter().try_for_each(|(member, _)| check_name(member))?;
        let hashed = members.iter().rev().map(|(member, score)| (hash(member), member, *score));
        let mut members: Vec<_> = hashed.collect();
        members.sort_by_key(|(hashed, member, _)| (*hashed, *member));
        members.dedup_by_key(|(hashed, member, _)| (*hashed, *member));
        let bytes: usize = members.iter().map(|(_, member, _)| 2 * member.len()).sum();
        if state.records.changed_bytes() + bytes + MEMBER_BYTES * members.len() > DECISION_BYTES {
            return Err(Failure::TooLarge);
        }
        let mut records = Vec::with_capacity(2 * members.len());
        for (_, member, score) in &members {
            let value = state.records.join(&score.to_be_bytes(), &[]);
            records.push((state.element(&self.set, member), value));
        }
        members.sort_unstable_by_key(|(_, member, score)| (order_of(*score), *member));
        for (_, member, score) in &members {
            records.push((order_name(state, &self.set, member, *score), Bytes::new()));
        }
        state.records.put_sorted(records);
        (self.set.length, self.added) = (members.len() as u64, members.len());
        Ok(())
    }

    /// Removes a member that has this score.
    pub(super) fn remove(&mut self, state: &mut State<'_>, member: &[u8], score: f64) {
        state.records.delete(state.element(&self.set, member));
        self.leave_order(state, member, score);
    }

    fn leave_order(&mut self, state: &mut State<'_>, member: &[u8], score: f64) {
        let name = order_name(state, &self.set, member, score);
        state.records.delete_found(name.clone(), &[]);
        self.steps.extend(has_counts(&self.set).then_some((name, -1)));
        (self.set.length, self.removed) = (self.set.length.saturating_sub(1), self.removed + 1);
    }

    /// Removes members with these scores, which follow one another in ascending order. If little is
    /// left of much, that moves to a new set, and the old one is deleted in the background.
    pub(super) fn remove_run(&mut self, state: &mut State<'_>, found: &[Scored]) -> Result<()> {
        let left = self.set.length.saturating_sub(found.len() as u64);
        if left == 0 {
            self.set.length = 0;
        } else if let Some(others) = self.few_others(state, found, left)? {
            self.restart(state, &others)?;
        } else {
            found.iter().for_each(|(member, score)| self.remove(state, member, *score));
        }
        Ok(())
    }

    /// Removes the members with these names of the order without reading them. It must be the
    /// first change of this edit. Returns how many they were.
    pub(super) fn cut(
        &mut self,
        state: &mut State<'_>,
        key: &[u8],
        names: Range<Bytes>,
    ) -> Result<u64> {
        let ranks = before(state, &self.set, &names.start)?..before(state, &self.set, &names.end)?;
        let count = ranks.end - ranks.start;
        let left = self.set.length - count;
        if left <= CUT_AT_ONCE
            && let Some(others) = self.few_around(state, &names, left)?
        {
            self.restart(state, &others)?;
            return Ok(count);
        }
        let counts = Counts::of(state, &self.set);
        // Only with counts does the order end before the tombstones.
        if !has_counts(&self.set) {
            counts.begin(state, self.set.length, 0)?;
            self.set.first |= 1;
        }
        let tombstone = Tombstone::of(names.start..names.end.min(counts.end()));
        tombstones::add(state, key, &mut self.set, &tombstone)?;
        self.set.length = left;
        Counts::of(state, &self.set).follow_cut(state, ranks)?;
        Ok(count)
    }

    /// The members around many that follow one another, if they are few.
    fn few_others(
        &self,
        state: &State<'_>,
        found: &[Scored],
        left: u64,
    ) -> Result<Option<Vec<Scored>>> {
        let [first, .., last] = found else { return Ok(None) };
        if found.len() as u64 <= CUT_AT_ONCE || state.is_available {
            return Ok(None);
        }
        let name = |(member, score): &Scored| order_name(state, &self.set, member, *score);
        self.few_around(state, &(name(first)..behind(&name(last))), left)
    }

    /// The `left` members outside of these names, if they are few.
    fn few_around(
        &self,
        state: &State<'_>,
        names: &Range<Bytes>,
        left: u64,
    ) -> Result<Option<Vec<Scored>>> {
        let (from, to) = whole_order(state, &self.set);
        let others = tombstones::scan(state, &self.set, &from, &names.start)
            .chain(tombstones::scan(state, &self.set, &names.end, &to));
        let others =
            tombstones::few_left(state, others)?.filter(|others| others.len() as u64 == left);
        let scored = |others: Vec<_>| others.iter().map(|(name, _)| scored(state, name)).collect();
        others.map(scored).transpose()
    }

    /// Goes on in a new structure with these members.
    fn restart(&mut self, state: &mut State<'_>, members: &[Scored]) -> Result<()> {
        let number = state.new_number(NEXT_STRUCTURE)?;
        *self = Edit::of(Structure::new(self.set.kind, number));
        members.iter().try_for_each(|(member, score)| self.replace(state, member, None, *score))
    }

    /// Gives the key the changed set, or deletes it with the last member.
    pub(super) fn finish(mut self, state: &mut State<'_>, key: &[u8]) -> Result<()> {
        let level = state.records.reader.feature_level();
        if self.set.length > 0 && !state.is_available && level >= LARGE_VALUES_FEATURE_LEVEL {
            self.leave_deleted_records(state)?;
            if has_counts(&self.set) {
                Counts::of(state, &self.set).follow(state, self.steps)?;
            } else if self.set.length > COUNTED_MEMBERS_MIN {
                Counts::of(state, &self.set).begin(state, self.set.length, self.added)?;
                self.set.first |= 1;
            }
        }
        state.put_structure(key, self.set)
    }

    fn leave_deleted_records(&mut self, state: &mut State<'_>) -> Result<()> {
        if self.set.length > CUT_AT_ONCE {
            return Ok(());
        }
        self.set.first = self.set.first.wrapping_add_unsigned(self.removed << 1);
        let is_due =
            self.set.first.unsigned_abs() >> 1 > LEFT_MIN.max(LEFT_FOR_EACH * self.set.length);
        let has_room = state.records.changed_bytes() <= RENEWED_BYTES_MAX
            && state.records.may_read(MAINTENANCE_RESERVE_BYTES);
        if !is_due || !has_room {
            return Ok(());
        }
        // What is too large to move is not read again soon.
        self.set.first &= 1;
        let (from, to) = whole_order(state, &self.set);
        let (mut members, mut bytes) = (Vec::new(), 0);
        for pair in tombstones::scan(state, &self.set, &from, &to) {
            let name = pair?.0;
            bytes += name.len();
            if bytes > RENEWED_BYTES_MAX {
                return Ok(());
            }
            members.push(scored(state, &name)?);
        }
        self.restart(state, &members)
    }
}
