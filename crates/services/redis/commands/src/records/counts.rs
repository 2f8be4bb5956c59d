//! Counts: a counted B-tree over the order of a large sorted set, or over the elements of a list
//! with gaps. With it, a rank takes a few looks.
//!
//! The order is divided into *spans* of neighbouring members. A node of the tree lists spans or
//! other nodes, with how many members each has. A node has two records: its counts, which every
//! write changes, and its shape, which few do. They lie behind the order, so they are copied, moved
//! and deleted with the set. The byte tables are in docs/internals/formats.md, State.
//!
//! Invariant: the counts are exact. A span that has too many members only costs time, and later
//! writes divide it. So a set of any size can begin with a single one.

use crate::failure::Result;
use crate::limits::{
    COUNTS_DEPTH_MAX, DIVIDED_BYTES, FIRST_SPANS_MAX, MAINTENANCE_RESERVE_BYTES, NODE_PARTS_MAX,
    SEPARATOR_BYTES_MAX, SPAN_MEMBERS_MAX,
};
use crate::records::tombstones;
use crate::state::State;
use crate::value::Structure;
use bytes::{BufMut, Bytes, BytesMut};
use mutants::Threshold;
use std::ops::Range;
use store::codec::{get_bytes, get_u64, put_bytes};
use store::{DecodeError, Pair};
use structures::{Space, frame};

/// No score's order begins so.
const BEHIND_ORDER: [u8; 2] = [u8::MAX; 2];
/// What follows that in the names of records.
const SHAPE: u8 = 1;
const COUNTS: u8 = 2;
const NEXT_NODE: u8 = 3;
/// Numbers of nodes. Others begin above these.
const NO_NODE: u64 = 0;
const ROOT: u64 = 1;

/// A name of the order that was added (1) or removed (-1).
pub(crate) type Step = (Bytes, i64);

/// Neighbouring members: those with names from one up to another.
#[derive(Clone, Debug)]
pub(crate) struct Span {
    pub(crate) from: Bytes,
    pub(crate) to: Bytes,
    pub(crate) count: u64,
}

impl Span {
    /// The record with so many others before it in the span. The walk begins at the nearer end.
    pub(crate) fn record_at(&self, state: &State<'_>, of: &Structure, ahead: u64) -> Result<Pair> {
        let behind = self.count.saturating_sub(ahead + 1);
        let walk = match ahead <= behind {
            true => tombstones::scan(state, of, &self.from, &self.to),
            false => tombstones::scan_back(state, of, &self.from, &self.to),
        };
        // A step that is skipped must not hide an error.
        let mut walk = walk.take(ahead.min(behind) as usize + 1);
        let last = frame::traversal(|| walk.try_fold(None, |_, pair| pair.map(Some)))?;
        last.ok_or_else(|| state.broken("the counts of a structure"))
    }
}

/// An entry of a node. It ends where the next one begins.
#[derive(Clone, Debug)]
struct Part {
    /// Without the set's prefix. A first part begins with its node, whatever this says.
    from: Bytes,
    count: u64,
    node: u64,
}

/// The tree of one sorted set or list.
pub(crate) struct Counts {
    /// Of the names of the order.
    prefix: Bytes,
    /// All members lie within these names.
    names: Range<Bytes>,
    structure: Structure,
}

impl Counts {
    pub(crate) fn of(state: &State<'_>, set: &Structure) -> Counts {
        let prefix = state.within(Space::Order, set).freeze();
        let names = prefix.clone()..[&prefix[..], &BEHIND_ORDER].concat().into();
        Counts { prefix, names, structure: *set }
    }

    /// For a list whose elements lie within these names.
    pub(crate) fn of_list(state: &State<'_>, list: &Structure, names: Range<Bytes>) -> Counts {
        Counts { prefix: state.within(Space::Elements, list).freeze(), names, structure: *list }
    }

    /// The name at which the order has ended.
    pub(crate) fn end(&self) -> Bytes {
        self.names.end.clone()
    }

    /// The span in which a name is or would be, and how many members come before that span.
    pub(crate) fn around_name(&self, state: &State<'_>, name: &[u8]) -> Result<(Span, u64)> {
        let name = &name[self.prefix.len()..];
        self.descend(state, |next, _| next <= name)
    }

    /// The same for the member with this rank.
    pub(crate) fn around_rank(&self, state: &State<'_>, rank: u64) -> Result<(Span, u64)> {
        self.descend(state, |_, before_next| before_next <= rank)
    }

    /// `goes_on` gets where the next part begins, and how many members come before it.
    fn descend(
        &self,
        state: &State<'_>,
        goes_on: impl Fn(&[u8], u64) -> bool,
    ) -> Result<(Span, u64)> {
        let (mut from, mut to) = (Bytes::new(), Bytes::from_static(&BEHIND_ORDER));
        let (mut node, mut before) = (ROOT, 0);
        for _ in 0..COUNTS_DEPTH_MAX {
            let parts = self.read(state, node)?;
            let mut part = &parts[0];
            for next in &parts[1..] {
                if !goes_on(&next.from, before + part.count) {
                    to = next.from.clone();
                    break;
                }
                (from, before, part) = (next.from.clone(), before + part.count, next);
            }
            if part.node == NO_NODE {
                let (from, to) = (self.whole_name(&from), self.whole_name(&to));
                return Ok((Span { from, to, count: part.count }, before));
            }
            node = part.node;
        }
        Err(state.broken("the counts of a structure"))
    }

    /// Gives a set its tree. `added` of its members are new.
    pub(crate) fn begin(&self, state: &mut State<'_>, length: u64, added: usize) -> Result<()> {
        let all = Part { from: Bytes::new(), count: length, node: NO_NODE };
        let parts = self.divide(state, all, &BEHIND_ORDER, added)?;
        self.write_root(state, parts, &[])
    }

    /// Gives a list its tree without reading it. `name_at` knows the name of each rank.
    pub(crate) fn begin_evenly(
        &self,
        state: &mut State<'_>,
        name_at: impl Fn(u64) -> Bytes,
    ) -> Result<()> {
        let length = self.structure.length;
        let each = (span_max() / 2).max(length.div_ceil(FIRST_SPANS_MAX));
        let parts = (0..length).step_by(each as usize).map(|rank| Part {
            from: name_at(rank).slice(self.prefix.len()..),
            count: each.min(length - rank),
            node: NO_NODE,
        });
        self.write_root(state, parts.collect(), &[])
    }

    /// Follows the removal of the members that had these ranks.
    pub(crate) fn follow_cut(&self, state: &mut State<'_>, cut: Range<u64>) -> Result<()> {
        self.follow_removal(state, |rank| rank.clamp(cut.start, cut.end) - cut.start)
    }

    /// Follows a removal without the names of its members. `removed_before` says how many of them
    /// came before a former rank.
    pub(crate) fn follow_removal(
        &self,
        state: &mut State<'_>,
        removed_before: impl Fn(u64) -> u64,
    ) -> Result<()> {
        let (mut steps, mut level) = (Vec::new(), vec![(ROOT, Bytes::new(), 0)]);
        for _ in 0..COUNTS_DEPTH_MAX {
            for (node, from, mut rank) in std::mem::take(&mut level) {
                let mut parts = self.read(state, node)?;
                parts[0].from = from;
                for Part { from, count, node } in parts {
                    match removed_before(rank + count) - removed_before(rank) {
                        0 => {}
                        removed if node == NO_NODE => steps.push((from, -removed.cast_signed())),
                        _ => level.push((node, from, rank)),
                    }
                    rank += count;
                }
            }
        }
        self.follow_without_prefix(state, steps)
    }

    /// Follows changes of the order that were made. They leave at least one member.
    pub(crate) fn follow(&self, state: &mut State<'_>, mut steps: Vec<Step>) -> Result<()> {
        steps.iter_mut().for_each(|(name, _)| *name = name.slice(self.prefix.len()..));
        self.follow_without_prefix(state, steps)
    }

    fn follow_without_prefix(&self, state: &mut State<'_>, mut steps: Vec<Step>) -> Result<()> {
        steps.sort_unstable();
        let old = self.read(state, ROOT)?;
        let bounds = [Bytes::new(), Bytes::from_static(&BEHIND_ORDER)];
        let parts = self.followed_parts(state, &old, bounds, &steps, 1)?;
        self.write_root(state, parts, &old)
    }

    /// What the parts of a node become, which lies between `from` and `to`.
    fn followed_parts(
        &self,
        state: &mut State<'_>,
        old: &[Part],
        [from, to]: [Bytes; 2],
        mut steps: &[Step],
        depth: usize,
    ) -> Result<Vec<Part>> {
        if depth > COUNTS_DEPTH_MAX {
            return Err(state.broken("the counts of a structure"));
        }
        let mut parts = Vec::with_capacity(old.len());
        for (at, part) in old.iter().enumerate() {
            let from = if at == 0 { &from } else { &part.from };
            let part = Part { from: from.clone(), ..*part };
            let to = old.get(at + 1).map_or(&to, |next| &next.from);
            let own;
            (own, steps) = steps.split_at(steps.partition_point(|(name, _)| name < to));
            match own {
                [] => parts.push(part),
                _ => parts.extend(self.followed_part(state, part, to, own, depth)?),
            }
        }
        Ok(parts)
    }

    /// What one part becomes: nothing, itself with another count, or several.
    fn followed_part(
        &self,
        state: &mut State<'_>,
        part: Part,
        to: &Bytes,
        steps: &[Step],
        depth: usize,
    ) -> Result<Vec<Part>> {
        if part.node == NO_NODE {
            let count = part.count.checked_add_signed(steps.iter().map(|(_, by)| by).sum());
            return match count {
                None => Err(state.broken("the counts of a structure")),
                Some(0) => Ok(Vec::new()),
                Some(count) => self.divide(state, Part { count, ..part }, to, steps.len()),
            };
        }
        let old = self.read(state, part.node)?;
        let bounds = [part.from.clone(), to.clone()];
        let mut parts = self.followed_parts(state, &old, bounds, steps, depth + 1)?;
        if !parts.is_empty() && !Threshold::NodeParts.is_exceeded(parts.len(), NODE_PARTS_MAX) {
            return Ok(vec![Part { count: self.write(state, part.node, &parts, &old), ..part }]);
        }
        state.records.delete(self.record_name(SHAPE, part.node));
        state.records.delete(self.record_name(COUNTS, part.node));
        if let Some(first) = parts.first_mut() {
            first.from = part.from;
        }
        self.write_new(state, &parts)
    }

    /// Cuts half-full spans off the start of one that is too large. It reads a bounded number of
    /// members beside those that were just `added`.
    fn divide(&self, state: &State<'_>, span: Part, to: &[u8], added: usize) -> Result<Vec<Part>> {
        let (most, half) = (span_max(), span_max() / 2);
        let (mut parts, mut rest) = (Vec::new(), span);
        if Threshold::SpanElements.crossed_if(rest.count > most) {
            let (from, to) = (self.whole_name(&rest.from), self.whole_name(to));
            let (mut last, mut count, mut bytes) = (Bytes::new(), 0, 0);
            for (read, pair) in tombstones::scan(state, &self.structure, &from, &to).enumerate() {
                let (name, value) = pair?;
                let name = name.slice(self.prefix.len()..);
                if count >= half
                    && let Some(from) = separator(&last, &name)
                {
                    let behind = Part { from, count: rest.count - count, node: NO_NODE };
                    parts.push(Part { count, ..std::mem::replace(&mut rest, behind) });
                    count = 0;
                }
                bytes += if read < added { 0 } else { name.len() + value.len() };
                (last, count) = (name, count + 1);
                let is_done = rest.count <= most || count >= rest.count;
                let has_time = bytes < DIVIDED_BYTES || parts.is_empty() && count <= half;
                if is_done || !has_time || !state.records.may_read(MAINTENANCE_RESERVE_BYTES) {
                    break;
                }
            }
        }
        parts.push(rest);
        Ok(parts)
    }

    fn write_root(&self, state: &mut State<'_>, mut parts: Vec<Part>, old: &[Part]) -> Result<()> {
        while Threshold::NodeParts.is_exceeded(parts.len(), NODE_PARTS_MAX) {
            parts = self.write_new(state, &parts)?;
        }
        self.write(state, ROOT, &parts, old);
        Ok(())
    }

    /// Spreads parts evenly over new nodes, and returns these as parts.
    fn write_new(&self, state: &mut State<'_>, parts: &[Part]) -> Result<Vec<Part>> {
        let nodes = parts.len().div_ceil(Threshold::NodeParts.of(NODE_PARTS_MAX) * 3 / 4).max(1);
        let written = parts.chunks(parts.len().div_ceil(nodes).max(1)).map(|parts| {
            let node = state.count_up(&self.record_name(NEXT_NODE, NO_NODE))?;
            let count = self.write(state, node, parts, &[]);
            Ok(Part { from: parts[0].from.clone(), count, node })
        });
        written.collect()
    }

    /// Returns how many members the node has.
    fn write(&self, state: &mut State<'_>, node: u64, parts: &[Part], old: &[Part]) -> u64 {
        if !shape(parts).eq(shape(old)) {
            let mut record = BytesMut::new();
            for (node, from) in shape(parts) {
                record.put_u64(node);
                put_bytes(&mut record, from);
            }
            state.records.put_upkept(self.record_name(SHAPE, node), record.freeze());
        }
        let counts = || parts.iter().map(|part| part.count);
        if !counts().eq(old.iter().map(|part| part.count)) {
            let record: Vec<u8> = counts().flat_map(u64::to_be_bytes).collect();
            state.records.put_upkept(self.record_name(COUNTS, node), record.into());
        }
        counts().sum()
    }

    /// There is at least one part.
    fn read(&self, state: &State<'_>, node: u64) -> Result<Vec<Part>> {
        let shape = state.records.get_upkept(&self.record_name(SHAPE, node))?;
        let counts = state.records.get_upkept(&self.record_name(COUNTS, node))?;
        let parts = decode(shape.unwrap_or_default(), counts.unwrap_or_default());
        parts.map_err(|_| state.broken("the counts of a structure"))
    }

    fn whole_name(&self, rest: &[u8]) -> Bytes {
        let name = Bytes::from([&self.prefix, rest].concat());
        name.max(self.names.start.clone()).min(self.end())
    }

    fn record_name(&self, record: u8, node: u64) -> Bytes {
        let space = [Space::Order as u8];
        [&space, &self.prefix[1..], &BEHIND_ORDER, &[record], &node.to_be_bytes()].concat().into()
    }
}

fn span_max() -> u64 {
    Threshold::SpanElements.of(SPAN_MEMBERS_MAX as usize) as u64
}

/// What is stored of parts beside their counts.
fn shape(parts: &[Part]) -> impl Iterator<Item = (u64, &[u8])> {
    let numbered = parts.iter().enumerate();
    numbered.map(|(at, part)| (part.node, if at == 0 { &[][..] } else { &part.from[..] }))
}

fn decode(mut shape: Bytes, mut counts: Bytes) -> std::result::Result<Vec<Part>, DecodeError> {
    let mut parts = Vec::with_capacity(counts.len() / size_of::<u64>());
    while parts.is_empty() || !shape.is_empty() {
        let (node, from) = (get_u64(&mut shape)?, get_bytes(&mut shape)?);
        parts.push(Part { from, count: get_u64(&mut counts)?, node });
    }
    Ok(parts)
}

/// The shortest name behind `before` and not behind `name`, unless that is long.
fn separator(before: &[u8], name: &[u8]) -> Option<Bytes> {
    let common = before.iter().zip(name).take_while(|(one, other)| one == other).count();
    let separator = name.get(..=common).filter(|_| common < SEPARATOR_BYTES_MAX);
    separator.map(Bytes::copy_from_slice)
}
