//! Comparison of whole states, for a member that no log reaches any more, or that has just joined.
//!
//! The other member sends its records in the order of their names. What only one of the two has is
//! new if the other one has not merged it yet, and removed otherwise. All of this is judged by what
//! the other member had at the beginning; the log brings what came later. Until this member has
//! merged all of that too, it remembers how far it has compared (DottedDB).

use crate::change::{get_dot, get_stamp, put_dot, put_stamp};
use crate::element_state::ElementState;
use crate::key_layout::{self, AHEAD, DECIDED, ELEMENTS, Element, LAYOUT, name_in};
use crate::merger::Merger;
use crate::reader::read_element;
use crate::records::{Origins, Past, StateRecord, corrupt};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{HybridTimestamp, NodeId};
use crdt_leaderless::{Dot, Origin, Vector};
use mutants::{Bug, planted};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use store::codec::{get_bytes, get_u32, get_u64, put_bytes, put_count};
use store::{DecodeError, EngineSnapshot, Pair, StoreFailure, as_slices};

/// What a comparison has settled: the elements up to this name are as the vector covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Decided {
    pub(crate) up_to: Bytes,
    pub(crate) has: Vector,
}

impl Decided {
    pub(crate) fn covers(&self, name: &Bytes, dot: Dot) -> bool {
        *name <= self.up_to && self.has.has(dot)
    }

    fn includes(&self, other: &Decided) -> bool {
        other.up_to <= self.up_to && self.has.covers(&other.has)
    }

    fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        put_bytes(&mut out, &self.up_to);
        self.has.encode(&mut out);
        out.freeze()
    }

    fn decode(input: &mut Bytes) -> Result<Decided, DecodeError> {
        Ok(Decided { up_to: get_bytes(input)?, has: Vector::decode(input)? })
    }
}

/// What a member knows beside its records.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Memory {
    pub(crate) stamp: HybridTimestamp,
    pub(crate) origins: Vec<(Origin, NodeId, Option<Dot>)>,
    /// Removed changes that had not arrived, with the names of their elements.
    pub(crate) ahead: Vec<(Dot, Bytes)>,
    /// Its own unfinished comparisons.
    pub(crate) decided: Vec<Decided>,
}

/// A comparison with one other member.
pub(crate) struct Comparison {
    /// What the other member had at the beginning.
    has: Vector,
    memory: Memory,
    /// The number of the first record of what was decided.
    number: u64,
    /// What is left of the last answer.
    page: Option<Page>,
}

/// Records of the other member that are not compared yet: all between two names.
struct Page {
    after: Bytes,
    /// `None`: up to the end.
    up_to: Option<Bytes>,
    records: BTreeMap<Bytes, ElementState>,
    has_more: bool,
}

impl Memory {
    pub(crate) fn read(
        snapshot: &dyn EngineSnapshot,
        record: &StateRecord,
        origins: &Origins,
    ) -> Result<Memory, StoreFailure> {
        let (_, decided) = read_memory(snapshot)?;
        let known = origins.iter().map(|(id, past)| (*id, past.member, past.ended_by));
        Ok(Memory {
            stamp: record.stamp,
            origins: known.collect(),
            ahead: read_ahead(snapshot)?,
            decided: decided.into_values().collect(),
        })
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        put_stamp(&mut out, self.stamp);
        put_count(&mut out, self.origins.len());
        for (origin, member, ended_by) in &self.origins {
            out.put_u64(origin.0);
            out.put_u64(member.0);
            put_dot(&mut out, ended_by.unwrap_or_default());
        }
        put_count(&mut out, self.ahead.len());
        for (dot, name) in &self.ahead {
            put_dot(&mut out, *dot);
            put_bytes(&mut out, name);
        }
        put_count(&mut out, self.decided.len());
        self.decided.iter().for_each(|decided| out.put_slice(&decided.encode()));
        out.freeze()
    }

    fn decode(mut bytes: Bytes) -> Result<Memory, DecodeError> {
        let input = &mut bytes;
        let mut memory = Memory { stamp: get_stamp(input)?, ..Memory::default() };
        for _ in 0..get_u32(input)? {
            let (origin, member) = (Origin(get_u64(input)?), NodeId(get_u64(input)?));
            let ended_by = Some(get_dot(input)?).filter(|dot| dot.number > 0);
            memory.origins.push((origin, member, ended_by));
        }
        for _ in 0..get_u32(input)? {
            memory.ahead.push((get_dot(input)?, get_bytes(input)?));
        }
        for _ in 0..get_u32(input)? {
            memory.decided.push(Decided::decode(input)?);
        }
        Ok(memory)
    }
}

fn read_ahead(snapshot: &dyn EngineSnapshot) -> Result<Vec<(Dot, Bytes)>, StoreFailure> {
    let bounds = LAYOUT.space_bounds(AHEAD);
    let (from, to) = as_slices(&bounds);
    let parse = |pair: Result<Pair, _>| {
        let mut name = name_in(&pair?.0);
        let dot = get_dot(&mut name).map_err(|_| corrupt("a removal"))?;
        Ok((dot, name))
    };
    snapshot.scan(from, to).map(parse).collect()
}

/// How many removed changes have not arrived, and what unfinished comparisons have decided.
pub(crate) fn read_memory(
    snapshot: &dyn EngineSnapshot,
) -> Result<(usize, BTreeMap<u64, Decided>), StoreFailure> {
    let bounds = LAYOUT.space_bounds(DECIDED);
    let (from, to) = as_slices(&bounds);
    let parse = |pair: Result<Pair, _>| {
        let (key, mut record) = pair?;
        let parsed = get_u64(&mut name_in(&key))
            .and_then(|number| Ok((number, Decided::decode(&mut record)?)));
        parsed.map_err(|_| corrupt("an unfinished comparison"))
    };
    let decided = snapshot.scan(from, to).map(parse).collect::<Result<_, StoreFailure>>()?;
    Ok((read_ahead(snapshot)?.len(), decided))
}

impl Merger {
    /// Begins to compare the own records after a name with those of another member. Returns false
    /// if the comparison has to restart.
    pub(crate) fn compare(
        &mut self,
        member: NodeId,
        after: &Bytes,
        (has, memory): (&Vector, Bytes),
        records: Vec<Pair>,
        has_more: bool,
    ) -> Result<bool, StoreFailure> {
        if after.is_empty() {
            let Ok(mut memory) = Memory::decode(memory) else { return Ok(false) };
            if planted(Bug::KeepMemory) {
                (memory.ahead, memory.decided) = Default::default();
            }
            // What an open comparison has decided may be forgotten, and decided again.
            let open = self.comparisons.values().map(Comparison::last_number);
            let last = self.decided.keys().copied().chain(open).max();
            let number = last.map_or(1, |last| last + 1);
            let has = has.clone();
            self.comparisons.insert(member, Comparison { has, memory, number, page: None });
        }
        let Some(mut comparison) = self.comparisons.remove(&member) else { return Ok(false) };
        if planted(Bug::LateVector) {
            comparison.has.clone_from(has);
        }
        let up_to = records.last().filter(|_| has_more).map(|(name, _)| name.clone());
        let mut theirs = BTreeMap::new();
        for (name, record) in records {
            let state = ElementState::decode(record).ok().filter(|_| Element::of(&name).is_some());
            let Some(state) = state else { return Ok(false) };
            theirs.insert(name, state);
        }
        comparison.page = Some(Page { after: after.clone(), up_to, records: theirs, has_more });
        self.comparisons.insert(member, comparison);
        self.compare_page(member)?;
        Ok(true)
    }

    /// Whether records of this member are still to be compared, before it is asked for more.
    #[must_use]
    pub fn is_comparing(&self, member: NodeId) -> bool {
        self.comparisons.get(&member).is_some_and(|comparison| comparison.page.is_some())
    }

    /// Compares the next records. Returns false if there are none left.
    pub(crate) fn compare_on(&mut self) -> Result<bool, StoreFailure> {
        let members: Vec<NodeId> = self.comparisons.keys().copied().collect();
        let open = members.into_iter().filter(|member| self.is_comparing(*member));
        let open: Vec<NodeId> = open.collect();
        open.iter().try_for_each(|member| self.compare_page(*member))?;
        Ok(open.into_iter().any(|member| self.is_comparing(member)))
    }

    /// Compares a part of a page. The own records between two of the other member may be many.
    fn compare_page(&mut self, member: NodeId) -> Result<(), StoreFailure> {
        let Some(mut comparison) = self.comparisons.remove(&member) else { return Ok(()) };
        let Some(mut page) = comparison.page.take() else { return Ok(()) };
        let own = self.names_between(&page.after, page.up_to.as_ref())?;
        let last = own.last().filter(|_| own.len() >= self.compared_at_once).cloned();
        let rest = last.as_ref().map(|last| {
            let next: Bytes = [last, &[0][..]].concat().into();
            page.records.split_off(&next)
        });
        let mut theirs = std::mem::replace(&mut page.records, rest.unwrap_or_default());
        let names: BTreeSet<Bytes> = own.into_iter().chain(theirs.keys().cloned()).collect();
        for name in names {
            let has = comparison.vector_for(&name);
            self.compare_element(&name, &theirs.remove(&name).unwrap_or_default(), &has)?;
        }
        self.note_decided(&comparison, last.as_ref().or(page.up_to.as_ref()));
        match last {
            Some(last) => comparison.page = Some(Page { after: last, ..page }),
            None if !page.has_more => return self.adopt(comparison),
            None => {}
        }
        self.comparisons.insert(member, comparison);
        Ok(())
    }

    fn names_between(
        &mut self,
        after: &Bytes,
        up_to: Option<&Bytes>,
    ) -> Result<Vec<Bytes>, StoreFailure> {
        let from = key_layout::element(after);
        let (last, end) = (up_to.map(|name| key_layout::element(name)), LAYOUT.after(ELEMENTS));
        let to = last.as_ref().map_or(Bound::Excluded(&end[..]), |last| Bound::Included(&last[..]));
        let most = self.compared_at_once;
        let found = self.overlay().scan(Bound::Excluded(&from[..]), to);
        found.take(most).map(|pair| Ok(name_in(&pair?.0))).collect()
    }

    fn compare_element(
        &mut self,
        name: &Bytes,
        theirs: &ElementState,
        has: &Vector,
    ) -> Result<(), StoreFailure> {
        let old = read_element(self.overlay(), name)?;
        let mut new = old.clone();
        for dot in old.items.keys() {
            if !theirs.items.contains_key(dot) && has.has(*dot) {
                new.items.remove(dot);
                self.remember(name, *dot)?;
            }
        }
        for (dot, item) in &theirs.items {
            if !self.seen.has(*dot) && !self.is_removed(name, *dot)? {
                new.items.insert(*dot, item.clone());
            }
        }
        new.sums.retain(|origin, sum| {
            let dot = Dot { origin: *origin, number: sum.last.0 };
            theirs.sums.contains_key(origin) || !has.has(dot)
        });
        for (origin, sum) in &theirs.sums {
            self.put_sum(&mut new, name, *origin, *sum);
        }
        self.put_state(name, &old, &new)
    }

    fn note_decided(&mut self, comparison: &Comparison, up_to: Option<&Bytes>) {
        if planted(Bug::ForgetLeaf) {
            return;
        }
        let end = Bytes::from_static(&[u8::MAX]);
        let up_to = up_to.unwrap_or(&end);
        let whole = Decided { up_to: up_to.clone(), has: comparison.has.clone() };
        let parts = comparison.memory.decided.iter().map(|known| Decided {
            up_to: known.up_to.clone().min(up_to.clone()),
            has: known.has.clone(),
        });
        let decided: Vec<Decided> = std::iter::once(whole).chain(parts).collect();
        for (number, decided) in (comparison.number..).zip(decided) {
            // Members pass these records back and forth, so copies would double with each round.
            if self.decided.values().any(|known| known.includes(&decided)) {
                continue;
            }
            self.forget_decided(|known| decided.includes(known));
            self.overlay().put(LAYOUT.key(DECIDED, &number.to_be_bytes()), decided.encode());
            self.decided.insert(number, decided);
        }
    }

    fn forget_decided(&mut self, is_needless: impl Fn(&Decided) -> bool) {
        let needless = self.decided.iter().filter(|(_, decided)| is_needless(decided));
        for number in needless.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.decided.remove(&number);
            self.overlay().delete(LAYOUT.key(DECIDED, &number.to_be_bytes()));
        }
    }

    /// Ends a comparison: this member has everything that the other one had.
    fn adopt(&mut self, Comparison { has, memory, .. }: Comparison) -> Result<(), StoreFailure> {
        for (dot, name) in &memory.ahead {
            let old = read_element(self.overlay(), name)?;
            let mut new = old.clone();
            new.items.remove(dot);
            self.remember(name, *dot)?;
            self.put_state(name, &old, &new)?;
        }
        for (origin, member, ended_by) in memory.origins {
            let past = self.origins.entry(origin).or_default();
            *past = Past { member, ended_by: past.ended_by.or(ended_by), ..*past };
            self.touched.insert(origin);
        }
        self.skip_to(&has);
        self.record.stamp = self.record.stamp.max(memory.stamp);
        self.record.is_ready = true;
        Ok(())
    }

    /// Counts changes as merged that no log brings to this member.
    fn skip_to(&mut self, has: &Vector) {
        self.expiries.unread.join(has);
        for dot in has.dots().filter(|dot| !self.seen.has(*dot)).collect::<Vec<_>>() {
            let past = self.origins.entry(dot.origin).or_default();
            (past.number, past.trimmed) = (dot.number, dot.number);
            self.touched.insert(dot.origin);
            self.seen.advance(dot);
        }
    }

    /// Ends comparisons that were interrupted, if no member has what they lack. The others get what
    /// these have brought by comparing with this member. `others` is what each of them has told
    /// since the last comparison.
    pub fn end_interrupted(&mut self, others: &[&Vector]) {
        if others.iter().all(|other| self.seen.covers(other)) {
            let decided: Vec<_> =
                self.decided.values().map(|decided| decided.has.clone()).collect();
            decided.iter().for_each(|has| self.skip_to(has));
        }
    }

    /// Ends the memory of removals whose changes have arrived.
    pub(crate) fn forget_what_arrived(&mut self) -> Result<(), StoreFailure> {
        // There may be many, but only changes of these origins can have arrived with this batch.
        let touched = if self.ahead > 0 { self.touched.clone() } else { BTreeSet::new() };
        for origin in touched {
            let end = Dot { origin, number: self.seen.of(origin) + 1 };
            let (from, to) = (Dot { origin, number: 0 }, end);
            let [from, to] = [from, to].map(|dot| key_layout::ahead(dot, b""));
            let overlay = self.overlay();
            let arrived = overlay.scan(Bound::Included(&from[..]), Bound::Excluded(&to[..]));
            let arrived = arrived.map(|pair| Ok(pair?.0));
            let arrived = arrived.collect::<Result<Vec<Bytes>, StoreFailure>>()?;
            self.ahead = self.ahead.saturating_sub(arrived.len());
            arrived.into_iter().for_each(|key| self.overlay().delete(key));
        }
        if !self.decided.is_empty() {
            let seen = self.seen.clone();
            self.forget_decided(|decided| seen.covers(&decided.has));
        }
        Ok(())
    }
}

impl Comparison {
    /// The number of the last record of what it decides.
    fn last_number(&self) -> u64 {
        self.number + self.memory.decided.len() as u64
    }

    /// What is decided about an element: by the other member, and by its own comparisons.
    fn vector_for(&self, name: &Bytes) -> Vector {
        let mut has = self.has.clone();
        let known = self.memory.decided.iter().filter(|known| *name <= known.up_to);
        known.for_each(|known| has.join(&known.has));
        has
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Start;
    use crate::element_state::Item;
    use crate::key_layout::{Kind, element_name};
    use clocks::Monotonic;
    use std::sync::Arc;
    use store::{Engine, MemEngine};

    #[test]
    fn memories_are_read_as_written() {
        let dot = Dot { origin: Origin(1), number: 2 };
        let decided = Decided { up_to: "name".into(), has: [dot].into_iter().collect() };
        let memory = Memory {
            stamp: HybridTimestamp::default(),
            origins: vec![(Origin(1), NodeId(3), None), (Origin(4), NodeId(3), Some(dot))],
            ahead: vec![(dot, "key".into())],
            decided: vec![decided],
        };
        let bytes = memory.encode();
        assert!((0..bytes.len()).all(|end| Memory::decode(bytes.slice(..end)).is_err()));
        assert_eq!(Memory::decode(bytes), Ok(memory));
    }

    #[test]
    fn what_an_interrupted_comparison_has_brought_reaches_the_others() {
        let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
        let start = Start { member: NodeId(1), origin: Origin(1), is_founder: true };
        let mut merger = Merger::open(Arc::clone(&engine), start, Monotonic(0)).expect("empty");
        let lost = Dot { origin: Origin(9), number: 5 };
        let item = Item { stamp: HybridTimestamp::default(), value: Some("value".into()) };
        let state = ElementState { items: [(lost, item)].into(), ..ElementState::default() };
        let name = element_name(b"\x08placedkey", Kind::Text, b"");
        let (has, memory) = ([lost].into_iter().collect(), Memory::default().encode());
        let records = vec![(name, state.encode())];
        let begun = merger.compare(NodeId(2), &Bytes::new(), (&has, memory), records, true);
        assert_eq!(begun, Ok(true));
        let publish = |merger: &mut Merger| {
            let batch = merger.finish().expect("memory works").expect("it has changed");
            merger.publish(batch).expect("memory works");
        };
        publish(&mut merger);
        // Member 3 has more, so it may have what is missing, too.
        let more = [Dot { origin: Origin(3), number: 1 }].into_iter().collect();
        merger.end_interrupted(&[&more]);
        assert!(!merger.is_whole());
        let third = Vector::default();
        merger.end_interrupted(&[&third]);
        publish(&mut merger);
        assert!(merger.is_whole());
        let read = crdt_leaderless::ReadUpTo::default();
        let asked = crdt_leaderless::Question::Changes { read, has: third };
        let answer = crate::answer(&engine, 7, &asked).expect("memory works");
        assert!(matches!(answer, crdt_leaderless::Answer::Trimmed { .. }), "it has to compare");
    }

    #[test]
    fn comparisons_at_the_same_time_keep_apart_what_they_have_decided() {
        let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
        let start = Start { member: NodeId(1), origin: Origin(1), is_founder: true };
        let mut merger = Merger::open(engine, start, Monotonic(0)).expect("it is empty");
        let name = |field: &str| element_name(b"\x08placedkey", Kind::Field, field.as_bytes());
        let dot = Dot { origin: Origin(9), number: 5 };
        let (known, unknown) = (Vector::default(), [dot].into_iter().collect());
        let mut compare = |member, after: &Bytes, has: &Vector, field| {
            let records = vec![(name(field), ElementState::default().encode())];
            let memory = Memory::default().encode();
            let compared = merger.compare(NodeId(member), after, (has, memory), records, true);
            assert_eq!(compared, Ok(true));
            merger.finish().expect("memory works");
            merger.is_decided(&name("aaaa"), dot)
        };
        assert!(!compare(2, &Bytes::new(), &known, "aaaa"));
        assert!(compare(3, &Bytes::new(), &unknown, "bbbb"));
        assert!(compare(2, &name("aaaa"), &known, "bbbb"));
    }

    #[test]
    fn members_that_interrupt_their_comparisons_again_and_again_remember_each_once() {
        let open = |member| {
            let origin = Origin(member);
            let start = Start { member: NodeId(member), origin, is_founder: true };
            Merger::open(Arc::new(MemEngine::new()), start, Monotonic(0)).expect("it is empty")
        };
        let mut mergers = [open(1), open(2)];
        let name = element_name(b"\x08placedkey", Kind::Text, b"");
        for round in 0..12 {
            let (own, other) = (round % 2, 1 - round % 2);
            let decided = mergers[other].decided.values().cloned().collect();
            let memory = Memory { decided, ..Memory::default() }.encode();
            let has = [Dot { origin: Origin(8 + other as u64), number: 5 }].into_iter().collect();
            let records = vec![(name.clone(), ElementState::default().encode())];
            let begun =
                mergers[own].compare(NodeId(9), &Bytes::new(), (&has, memory), records, true);
            assert_eq!(begun, Ok(true));
            mergers[own].finish().expect("memory works");
        }
        assert_eq!(mergers.map(|merger| merger.decided.len()), [2, 2]);
    }
}
