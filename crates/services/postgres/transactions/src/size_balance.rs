//! Size Balance: which rows move so that all nodes store about the same, and which ranges merge.
//!
//! A node stores the rows of all groups that are placed on it. While one is *overfull*, rows take
//! the way between two groups that most reduces the sum of the squares of the nodes' sizes. Whole
//! families go first. Otherwise the largest storages are split. A family below one unit stays in
//! the first group, with the sequences and the locks: elsewhere, its statements would take round
//! trips.
//!
//! A split *detaches* the first rows of a range, and the rest stays. So growing keys are still
//! written in their family's group, and merges lead back there. The end of a detached range is a
//! key with a mark, which tells it from borders that an operator or the load has made. Those stay.
//!
//! Invariant: without writes, the steps end. While a node is overfull, each split reduces that sum
//! and no merge raises it. Afterwards there are only merges, and none makes a node overfull.
//!
//! Not here: measuring and moving (`table_tasks`).

use bytes::Bytes;
use clocks::{GroupId, NodeId};
use mutants::{Bug, planted};
use sql_rows::Span;
use sql_rows::limits::{FIXED_STORAGES, STORAGE_BYTES};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The bytes that one group keeps, by storage.
pub type Weights = BTreeMap<u32, u64>;

/// Follows the last row's key in the end of a detached range. Shard tables store it.
const MARK: &[u8] = b"\0\xffby size\xfe";
/// A node is overfull with one part of so many above the mean.
const TOLERANCE: u64 = 8;
/// A step is due only if one part of so many of the mean should move.
const LEAST_STEP: u64 = 128;
/// A step takes no further rows after so many units.
const STEP_UNITS: u64 = 16;
/// Less than one part of so many of a unit is not worth an entry in a shard table.
const NEGLIGIBLE: u64 = 1024;
/// A merge leaves room for so many times its bytes, or for half of the tolerance.
const MERGE_MARGIN: u64 = 8;

/// Where the rows of all tables and indexes are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SizeBalance {
    /// The bytes from which tables spread. All other sizes follow from it.
    pub unit: u64,
    /// Invariant: all have the same number of nodes, and every range's group is here.
    pub groups: BTreeMap<GroupId, GroupSize>,
    /// The ranges of each storage, in the order of their keys.
    pub ranges: BTreeMap<u32, Vec<KeyRange>>,
}

/// What one group stores, and where.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupSize {
    /// Empty if every node has every group.
    pub nodes: BTreeSet<NodeId>,
    pub bytes: Weights,
    /// Each group in use costs every transaction a read barrier, so these get rows first.
    pub is_in_use: bool,
    /// How many more ranges its shard table takes.
    pub room: usize,
}

/// Neighbouring rows of one storage in one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    pub span: Span,
    pub group: GroupId,
    /// Its bytes, if it is known to have fewer than [`SizeBalance::small_bytes`].
    pub small: Option<u64>,
}

/// One move between two groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SizeStep {
    pub from: GroupId,
    pub to: GroupId,
    pub spans: Vec<Span>,
    pub kind: StepKind,
}

/// What the spans of a step are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepKind {
    /// All storages of some families.
    Families,
    /// Ranges whose first rows move, until these bytes are reached: see [`detach`].
    Split(u64),
    /// A small range that joins its neighbour.
    Merge,
}

/// Two groups, and the bytes that level their nodes best.
#[derive(Clone, Copy)]
struct Way {
    from: GroupId,
    to: GroupId,
    bytes: u64,
    gain: u128,
}

/// The bytes of each node that lacks some group. No move changes the others.
struct NodeSizes {
    bytes: BTreeMap<NodeId, u64>,
    mean: u64,
    tolerance: u64,
}

impl NodeSizes {
    fn has_overfull(&self) -> bool {
        self.bytes.values().any(|bytes| *bytes > self.mean + self.tolerance)
    }
}

/// Whether a split by size has made the end of this range.
#[must_use]
pub fn is_detached(span: &Span) -> bool {
    span.end.ends_with(MARK)
}

/// The beginning of a range, up to and with the row `last`. `None` if nothing would stay.
#[must_use]
pub fn detach(span: &Span, last: &[u8]) -> Option<Span> {
    let end = Bytes::from([last, MARK].concat());
    (end < span.end).then(|| Span { start: span.start.clone(), end })
}

/// Whether a family has a storage that stays in the first group, such as the outbox.
fn is_anchored(family: &BTreeSet<u32>) -> bool {
    family.first().is_some_and(|storage| *storage < FIXED_STORAGES)
}

impl SizeBalance {
    /// A detached range with fewer bytes merges.
    #[must_use]
    pub fn small_bytes(&self) -> u64 {
        if planted(Bug::MergesUndoSplits) { u64::MAX } else { self.unit / 4 }
    }

    /// The group that should give rows away most urgently, if any should.
    #[must_use]
    pub fn fullest(&self) -> Option<GroupId> {
        self.ways(&self.node_sizes()).first().map(|way| way.from)
    }

    /// The next move. `None`: all rows stay.
    #[must_use]
    pub fn next_step(&self, families: &[BTreeSet<u32>]) -> Option<SizeStep> {
        let nodes = self.node_sizes();
        let ways = self.ways(&nodes);
        let small = self.small_storages(families);
        let least = self.least_step(&nodes);
        let whole = |way: &Way| self.whole_families(*way, families, &small, least);
        let split = |way: &Way| self.split(*way, &small);
        let mut good = ways.iter().take_while(|way| 2 * way.gain > ways[0].gain);
        good.find_map(whole)
            .or_else(|| ways.iter().find_map(|way| whole(way).or_else(|| split(way))))
            .or_else(|| self.merge(&nodes))
    }

    /// The bytes of a storage in a group.
    #[must_use]
    pub fn bytes(&self, group: GroupId, storage: u32) -> u64 {
        self.groups.get(&group).and_then(|group| group.bytes.get(&storage)).copied().unwrap_or(0)
    }

    fn node_sizes(&self) -> NodeSizes {
        let mut bytes: BTreeMap<NodeId, u64> = BTreeMap::new();
        for group in self.groups.values() {
            let size: u64 = group.bytes.values().sum();
            group.nodes.iter().for_each(|node| *bytes.entry(*node).or_default() += size);
        }
        bytes.retain(|node, _| self.groups.values().any(|group| !group.nodes.contains(node)));
        let mean = bytes.values().sum::<u64>() / bytes.len().max(1) as u64;
        NodeSizes { bytes, mean, tolerance: (mean / TOLERANCE).max(self.unit / 2) }
    }

    fn least_step(&self, nodes: &NodeSizes) -> u64 {
        (nodes.mean / LEAST_STEP).max(self.unit / TOLERANCE).max(1)
    }

    /// The nodes that have the first group, but not the second one.
    fn only_in(&self, group: GroupId, other: GroupId) -> impl Iterator<Item = &NodeId> {
        self.groups[&group].nodes.difference(&self.groups[&other].nodes)
    }

    /// The sum of squares is least after `bytes`, and as before after twice as many.
    fn way(&self, nodes: &NodeSizes, [from, to]: [GroupId; 2]) -> Way {
        let sum = |one, other| self.only_in(one, other).map(|node| nodes.bytes[node]).sum::<u64>();
        let difference = sum(from, to).saturating_sub(sum(to, from));
        let bytes = difference / (2 * self.only_in(from, to).count().max(1)) as u64;
        let bytes = bytes.min(self.groups[&from].bytes.values().sum());
        let preference = if self.groups[&to].is_in_use { 2 } else { 1 };
        Way { from, to, bytes, gain: u128::from(difference) * u128::from(bytes) * preference }
    }

    /// The ways that are worth a step, the best one first.
    fn ways(&self, nodes: &NodeSizes) -> Vec<Way> {
        if !nodes.has_overfull() {
            return Vec::new();
        }
        let groups = || self.groups.keys().copied();
        let pairs = groups().flat_map(|from| groups().map(move |to| [from, to]));
        let mut ways: Vec<Way> = pairs.map(|pair| self.way(nodes, pair)).collect();
        ways.retain(|way| way.bytes >= self.least_step(nodes));
        ways.sort_by_key(|way| Reverse(way.gain));
        ways
    }

    fn room(&self, way: Way) -> usize {
        self.groups[&way.from].room.min(self.groups[&way.to].room)
    }

    /// The storages of the families that are too small to leave the first group.
    fn small_storages(&self, families: &[BTreeSet<u32>]) -> BTreeSet<u32> {
        let bytes =
            |one: &u32| self.groups.keys().map(|group| self.bytes(*group, *one)).sum::<u64>();
        let is_small = |family: &&BTreeSet<u32>| family.iter().map(bytes).sum::<u64>() < self.unit;
        families.iter().filter(is_small).flatten().copied().collect()
    }

    /// The first group was founded first.
    fn stays(&self, storage: u32, from: GroupId, small: &BTreeSet<u32>) -> bool {
        self.groups.keys().next() == Some(&from) && small.contains(&storage)
    }

    /// The largest undivided families that together have about the bytes of the way.
    fn whole_families(
        &self,
        way: Way,
        families: &[BTreeSet<u32>],
        small: &BTreeSet<u32>,
        least: u64,
    ) -> Option<SizeStep> {
        let Way { from, to, .. } = way;
        let is_here = |storage: &u32| {
            let ranges = self.ranges.get(storage);
            ranges.is_some_and(|ranges| ranges.iter().all(|range| range.group == from))
                && !self.stays(*storage, from, small)
        };
        let size = |family: &BTreeSet<u32>| family.iter().map(|one| self.bytes(from, *one)).sum();
        let movable = families.iter().filter(|one| !is_anchored(one) && one.iter().all(is_here));
        let mut movable: Vec<(u64, _)> = movable.map(|family| (size(family), family)).collect();
        movable.retain(|(bytes, _)| *bytes > self.unit / NEGLIGIBLE);
        movable.sort_by_key(|(bytes, _)| Reverse(*bytes));
        let enough = way.bytes.min(self.unit.saturating_mul(STEP_UNITS)).max(least);
        let (mut spans, mut taken) = (Vec::new(), 0);
        for (bytes, family) in movable {
            let has_room = spans.len() + family.len() <= self.room(way);
            if taken < enough && taken + bytes <= way.bytes + way.bytes / 2 && has_room {
                taken += bytes;
                spans.extend(family.iter().map(|storage| Span::prefix(&storage.to_be_bytes())));
            }
        }
        (taken >= least).then_some(SizeStep { from, to, spans, kind: StepKind::Families })
    }

    /// Takes from the largest storage. Those with borders of an operator come last, unless the
    /// others are too small to matter.
    fn split(&self, way: Way, small: &BTreeSet<u32>) -> Option<SizeStep> {
        let Way { from, to, .. } = way;
        let candidates = self.ranges.iter().filter_map(|(storage, ranges)| {
            let bytes = self.bytes(from, *storage);
            let mut here = (0..ranges.len()).filter(|at| ranges[*at].group == from);
            let may_go = bytes > self.unit / NEGLIGIBLE
                && !self.stays(*storage, from, small)
                && here.all(|at| keeps_border(ranges, at, to));
            let is_preferred = bytes >= way.bytes / 2 && !ranges.iter().any(begins_at_kept_border);
            may_go.then_some((is_preferred, bytes, *storage))
        });
        let (_, bytes, storage) = candidates.max().filter(|_| self.room(way) > 0)?;
        let here = self.ranges[&storage].iter().filter(|range| range.group == from);
        let spans = here.map(|range| range.span.clone()).take(self.room(way)).collect();
        let bytes = bytes.min(way.bytes).min(self.unit.saturating_mul(STEP_UNITS));
        Some(SizeStep { from, to, spans, kind: StepKind::Split(bytes) })
    }

    /// The smallest detached range that a neighbour's nodes have room for.
    fn merge(&self, nodes: &NodeSizes) -> Option<SizeStep> {
        let all = self.ranges.values().flat_map(|all| (0..all.len()).map(move |at| (all, at)));
        let merges = all.filter_map(|(ranges, at)| {
            let KeyRange { span, group: from, small } = &ranges[at];
            let bytes = small.filter(|_| is_detached(span))?;
            let neighbours = ranges.get(at + 1).into_iter().chain(ranges[..at].last());
            let to = neighbours.map(|range| range.group).find(|to| {
                let fits = self.fits(nodes, [*from, *to], bytes) || planted(Bug::MergesUndoSplits);
                fits && keeps_border(ranges, at, *to)
            })?;
            Some((bytes, span, *from, to))
        });
        let (_, span, from, to) = merges.min()?;
        Some(SizeStep { from, to, spans: vec![span.clone()], kind: StepKind::Merge })
    }

    /// Whether a move gives no cause for a split.
    fn fits(&self, nodes: &NodeSizes, [from, to]: [GroupId; 2], bytes: u64) -> bool {
        let mut receivers = self.only_in(to, from);
        if nodes.has_overfull() {
            return receivers.next().is_none() || bytes <= self.way(nodes, [from, to]).bytes;
        }
        let margin = (bytes * MERGE_MARGIN).min(nodes.tolerance / 2);
        receivers.all(|node| nodes.bytes[node] + bytes + margin <= nodes.mean + nodes.tolerance)
    }
}

/// Whether an operator or the load has split the storage here.
fn begins_at_kept_border(range: &KeyRange) -> bool {
    range.span.start.len() > STORAGE_BYTES && !range.span.start.ends_with(MARK)
}

/// Whether such a border still divides two groups once the first rows of a range are in `to`.
fn keeps_border(ranges: &[KeyRange], at: usize, to: GroupId) -> bool {
    !begins_at_kept_border(&ranges[at]) || ranges[at - 1].group != to
}
