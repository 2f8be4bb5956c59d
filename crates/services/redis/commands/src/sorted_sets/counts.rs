//! Counts: a counted B-tree over the order of a large sorted set, so that a rank takes a few looks.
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
    COUNTS_DEPTH_MAX, DIVIDED_BYTES, NODE_PARTS_MAX, SEPARATOR_BYTES_MAX, SPAN_MEMBERS_MAX,
    UPKEEP_RESERVE_BYTES,
};
use crate::state::State;
use crate::value::Structure;
use bytes::{BufMut, Bytes, BytesMut};
use store::DecodeError;
use store::codec::{get_bytes, get_u64, put_bytes};
use structures::Space;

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
pub(super) type Step = (Bytes, i64);

/// Neighbouring members: those with names from one up to another.
#[derive(Clone, Debug)]
pub(super) struct Span {
    pub(super) from: Bytes,
    pub(super) to: Bytes,
    pub(super) count: u64,
}

/// An entry of a node. It ends where the next one begins.
#[derive(Clone, Debug)]
struct Part {
    /// Without the set's prefix. A first part begins with its node, whatever this says.
    from: Bytes,
    count: u64,
    node: u64,
}

/// The tree of one set.
pub(super) struct Counts {
    /// Of the names of the order.
    prefix: Bytes,
}

impl Counts {
    pub(super) fn of(state: &State<'_>, set: &Structure) -> Counts {
        Counts { prefix: state.within(Space::Order, set).freeze() }
    }

    /// The name at which the order has ended.
    pub(super) fn end(&self) -> Bytes {
        self.whole_name(&BEHIND_ORDER)
    }

    /// The span in which a name is or would be, and how many members come before that span.
    pub(super) fn around_name(&self, state: &State<'_>, name: &[u8]) -> Result<(Span, u64)> {
        let name = &name[self.prefix.len()..];
        self.descend(state, |next, _| next <= name)
    }

    /// The same for the member with this rank.
    pub(super) fn around_rank(&self, state: &State<'_>, rank: u64) -> Result<(Span, u64)> {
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
        Err(state.broken("the counts of a sorted set"))
    }

    /// Gives a set its tree. `added` of its members are new.
    pub(super) fn begin(&self, state: &mut State<'_>, length: u64, added: usize) -> Result<()> {
        let all = Part { from: Bytes::new(), count: length, node: NO_NODE };
        let parts = self.divide(state, all, &BEHIND_ORDER, added)?;
        self.write_root(state, parts, &[])
    }

    /// Follows changes of the order that were made. They leave at least one member.
    pub(super) fn follow(&self, state: &mut State<'_>, mut steps: Vec<Step>) -> Result<()> {
        steps.iter_mut().for_each(|(name, _)| *name = name.slice(self.prefix.len()..));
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
            return Err(state.broken("the counts of a sorted set"));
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
                None => Err(state.broken("the counts of a sorted set")),
                Some(0) => Ok(Vec::new()),
                Some(count) => self.divide(state, Part { count, ..part }, to, steps.len()),
            };
        }
        let old = self.read(state, part.node)?;
        let bounds = [part.from.clone(), to.clone()];
        let mut parts = self.followed_parts(state, &old, bounds, steps, depth + 1)?;
        if (1..=NODE_PARTS_MAX).contains(&parts.len()) {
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
        const HALF: u64 = SPAN_MEMBERS_MAX / 2;
        let (mut parts, mut rest) = (Vec::new(), span);
        if rest.count > SPAN_MEMBERS_MAX {
            let (from, to) = (self.whole_name(&rest.from), self.whole_name(to));
            let (mut last, mut count, mut bytes) = (Bytes::new(), 0, 0);
            for (read, pair) in state.records.scan(&from, &to).enumerate() {
                let name = pair?.0.slice(self.prefix.len()..);
                if count >= HALF
                    && let Some(from) = separator(&last, &name)
                {
                    let behind = Part { from, count: rest.count - count, node: NO_NODE };
                    parts.push(Part { count, ..std::mem::replace(&mut rest, behind) });
                    count = 0;
                }
                bytes += if read < added { 0 } else { name.len() };
                (last, count) = (name, count + 1);
                let is_done = rest.count <= SPAN_MEMBERS_MAX || count >= rest.count;
                let has_time = bytes < DIVIDED_BYTES || parts.is_empty() && count <= HALF;
                if is_done || !has_time || !state.records.may_read(UPKEEP_RESERVE_BYTES) {
                    break;
                }
            }
        }
        parts.push(rest);
        Ok(parts)
    }

    fn write_root(&self, state: &mut State<'_>, mut parts: Vec<Part>, old: &[Part]) -> Result<()> {
        while parts.len() > NODE_PARTS_MAX {
            parts = self.write_new(state, &parts)?;
        }
        self.write(state, ROOT, &parts, old);
        Ok(())
    }

    /// Spreads parts evenly over new nodes, and returns these as parts.
    fn write_new(&self, state: &mut State<'_>, parts: &[Part]) -> Result<Vec<Part>> {
        let nodes = parts.len().div_ceil(NODE_PARTS_MAX * 3 / 4).max(1);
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
        parts.map_err(|_| state.broken("the counts of a sorted set"))
    }

    fn whole_name(&self, rest: &[u8]) -> Bytes {
        [&self.prefix, rest].concat().into()
    }

    fn record_name(&self, record: u8, node: u64) -> Bytes {
        [&self.prefix[..], &BEHIND_ORDER, &[record], &node.to_be_bytes()].concat().into()
    }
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
