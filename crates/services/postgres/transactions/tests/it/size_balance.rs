//! Splits and merges by size, on a model in which each row has its bytes and its group.

use bytes::Bytes;
use clocks::{GroupId, NodeId};
use proptest::collection::vec;
use proptest::prelude::*;
use sql_rows::Span;
use sql_transactions::{
    GroupSize, KeyRange, OUTBOX_STORAGES, SizeBalance, SizeStep, StepKind, detach, is_detached,
};
use std::collections::{BTreeMap, BTreeSet};

const UNIT: u64 = 6_400;
const ROW_BYTES: u64 = 100;
const FIRST: GroupId = GroupId(0);

struct Model {
    placements: Vec<BTreeSet<NodeId>>,
    families: Vec<BTreeSet<u32>>,
    rows: BTreeSet<Bytes>,
    /// The group of the keys from each of these on.
    borders: BTreeMap<Bytes, GroupId>,
    next_row: u32,
}

fn key(storage: u32, row: u32) -> Bytes {
    [storage.to_be_bytes(), row.to_be_bytes()].concat().into()
}

fn all_of(storage: u32) -> Span {
    Span::prefix(&storage.to_be_bytes())
}

impl Model {
    /// One group for each node. Each begins `stride` nodes after the last one.
    fn new(nodes: u64, replicas: u64, stride: u64, families: &[&[u32]]) -> Model {
        let placed =
            |group| (0..replicas).map(|at| NodeId((group * stride + at) % nodes)).collect();
        Model {
            placements: (0..nodes).map(placed).collect(),
            families: families.iter().map(|family| family.iter().copied().collect()).collect(),
            rows: BTreeSet::new(),
            borders: [(Bytes::new(), FIRST)].into(),
            next_row: 0,
        }
    }

    fn append(&mut self, storage: u32, rows: u32) {
        self.rows.extend((self.next_row..self.next_row + rows).map(|row| key(storage, row)));
        self.next_row += rows;
    }

    fn keep_one_in(&mut self, rows: usize) {
        self.rows = self.rows.iter().skip(1).step_by(rows).cloned().collect();
    }

    fn group_of(&self, key: &Bytes) -> GroupId {
        *self.borders.range(..=key.clone()).next_back().unwrap().1
    }

    fn rows_in(&self, span: &Span) -> impl Iterator<Item = &Bytes> + use<'_> {
        self.rows.range(span.start.clone()..span.end.clone())
    }

    fn place(&mut self, span: &Span, to: GroupId) {
        let after = self.group_of(&span.end);
        self.borders.retain(|border, _| !span.contains(border));
        self.borders.extend([(span.start.clone(), to), (span.end.clone(), after)]);
        let mut last = None;
        self.borders.retain(|_, group| last.replace(*group) != Some(*group));
    }

    fn ranges(&self, storage: u32) -> Vec<Span> {
        let all = all_of(storage);
        let inner = self.borders.keys().filter(|border| all.contains(border));
        let ends: BTreeSet<&Bytes> = inner.chain([&all.start, &all.end]).collect();
        let pairs = ends.iter().zip(ends.iter().skip(1));
        pairs.map(|(start, end)| Span { start: (*start).clone(), end: (*end).clone() }).collect()
    }

    fn balance(&self) -> SizeBalance {
        let groups = (0..).map(GroupId).zip(self.placements.clone()).map(|(id, nodes)| {
            let is_in_use = self.borders.values().any(|group| *group == id);
            (id, GroupSize { nodes, is_in_use, room: 100, ..GroupSize::default() })
        });
        let mut balance = SizeBalance { unit: UNIT, groups: groups.collect(), ranges: [].into() };
        for storage in self.families.iter().flatten() {
            for span in self.ranges(*storage) {
                let group = self.group_of(&span.start);
                let bytes = self.rows_in(&span).count() as u64 * ROW_BYTES;
                *balance.groups.get_mut(&group).unwrap().bytes.entry(*storage).or_default() +=
                    bytes;
                let small = (bytes < balance.small_bytes()).then_some(bytes);
                balance.ranges.entry(*storage).or_default().push(KeyRange { span, group, small });
            }
        }
        balance
    }

    fn take(&mut self, step: &SizeStep) {
        assert!(step.spans.iter().all(|span| self.group_of(&span.start) == step.from));
        let StepKind::Split(bytes) = step.kind else {
            return step.spans.iter().for_each(|span| self.place(span, step.to));
        };
        let mut left = (bytes / ROW_BYTES) as usize;
        for span in &step.spans {
            let Some(last) = self.rows_in(span).take(left).last().cloned() else { continue };
            let rows = self.rows_in(span).count();
            match rows <= left && is_detached(span) {
                true => self.place(span, step.to),
                false => self.place(&detach(span, &last).unwrap(), step.to),
            }
            left = left.saturating_sub(rows);
        }
    }

    /// Takes all steps that are due.
    fn settle(&mut self) -> Vec<StepKind> {
        let mut taken = Vec::new();
        while let Some(step) = self.balance().next_step(&self.families) {
            assert!(taken.len() < 200, "the steps do not end: {step:?}");
            self.take(&step);
            taken.push(step.kind);
        }
        taken
    }

    /// The bytes of the fullest node.
    fn most(&self) -> u64 {
        let mut nodes: BTreeMap<NodeId, u64> = BTreeMap::new();
        for node in self.rows.iter().flat_map(|row| &self.placements[self.group_of(row).0 as usize])
        {
            *nodes.entry(*node).or_default() += ROW_BYTES;
        }
        nodes.into_values().max().unwrap_or(0)
    }

    /// The bytes of the families below one unit, which never leave the first group.
    fn bytes_that_stay(&self) -> u64 {
        let bytes = |one: &u32| self.rows_in(&all_of(*one)).count() as u64 * ROW_BYTES;
        let sizes = self.families.iter().map(|family| family.iter().map(bytes).sum::<u64>());
        sizes.filter(|size| *size < UNIT).sum()
    }
}

#[test]
fn families_stay_whole_while_that_levels_the_nodes() {
    let mut model = Model::new(6, 3, 3, &[&[20, 21], &[30, 31]]);
    [20, 21, 30, 31].into_iter().for_each(|storage| model.append(storage, 100));
    assert_eq!(model.settle(), [StepKind::Families]);
    assert_eq!(model.most(), 200 * ROW_BYTES);
}

#[test]
fn small_families_stay_in_the_first_group() {
    let mut model = Model::new(6, 3, 3, &[&[20, 21], &[30], &[40]]);
    [20, 21, 30].into_iter().for_each(|storage| model.append(storage, 30));
    model.append(40, 400);
    assert!(!model.settle().is_empty());
    for row in model.rows.iter().filter(|row| **row < key(40, 0)) {
        assert_eq!(model.group_of(row), FIRST);
    }
}

#[test]
fn the_largest_storage_goes_to_the_group_on_other_nodes() {
    let mut model = Model::new(6, 3, 1, &[&[20, 21]]);
    model.append(20, 50);
    assert_eq!(model.settle(), [], "it has less than a unit");
    model.append(21, 150);
    assert_eq!(model.settle(), [StepKind::Split(100 * ROW_BYTES)]);
    assert_eq!([20, 21].map(|storage| model.group_of(&key(storage, 0))), [FIRST, GroupId(3)]);
}

#[test]
fn new_rows_of_tables_with_changefeeds_stay_with_the_outbox() {
    let outbox = OUTBOX_STORAGES[0];
    let mut model = Model::new(6, 3, 3, &[&[outbox, 20], &[outbox, 30]]);
    [20, 30].into_iter().for_each(|storage| model.append(storage, 100));
    assert_eq!(model.settle(), [StepKind::Split(100 * ROW_BYTES)]);
    assert_eq!([20, 30].map(|storage| model.group_of(&key(storage, 200))), [FIRST; 2]);
}

#[test]
fn a_step_is_limited_and_a_full_shard_table_ends_splits() {
    let mut model = Model::new(6, 3, 3, &[&[20]]);
    model.append(20, 3_000);
    let mut balance = model.balance();
    assert_eq!(balance.next_step(&model.families).unwrap().kind, StepKind::Split(16 * UNIT));
    balance.groups.get_mut(&FIRST).unwrap().room = 0;
    assert_eq!(balance.next_step(&model.families), None);
}

const FAMILIES: &[&[u32]] = &[&[20, 21, 22], &[23, 24], &[25]];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn growing_tables_level_the_nodes_and_merge_after_a_deletion(
        (replicas, more) in (prop_oneof![Just(3_u64), Just(5)], 1_u64..7),
        is_ring: bool,
        growth in vec((20_u32..26, 1_u32..400), 1..8),
    ) {
        let nodes = replicas + more;
        let mut model = Model::new(nodes, replicas, if is_ring { 1 } else { replicas }, FAMILIES);
        for (storage, rows) in growth {
            model.append(storage, rows);
            model.settle();
            let even = model.rows.len() as u64 * ROW_BYTES * replicas / nodes;
            let limit = (even + (even / 8).max(UNIT)).max(model.bytes_that_stay());
            prop_assert!(model.most() <= limit, "{} of {limit}", model.most());
        }
        model.keep_one_in(200);
        prop_assert!(model.settle().iter().all(|kind| *kind == StepKind::Merge));
        for family in FAMILIES {
            let ranges = family.iter().flat_map(|storage| model.ranges(*storage));
            let groups: BTreeSet<GroupId> = ranges.map(|one| model.group_of(&one.start)).collect();
            prop_assert_eq!(groups.len(), 1);
        }
    }

    #[test]
    fn with_any_placements_the_steps_end_and_keep_an_operator_s_borders(
        placements in vec(proptest::sample::subsequence(Vec::from_iter(0..7_u64), 3), 7),
        by_hand in vec((20_u32..26, 0_u32..900, 1_u32..7), 0..4),
        changes in vec((20_u32..26, 1_u32..400, 1_usize..4), 1..8),
    ) {
        let mut model = Model::new(7, 3, 1, FAMILIES);
        let nodes = |placement: Vec<u64>| placement.into_iter().map(NodeId).collect();
        model.placements = placements.into_iter().map(nodes).collect();
        for (storage, row, group) in by_hand {
            model.place(&Span { start: key(storage, row), ..all_of(storage) }, GroupId(group));
        }
        let kept: Vec<Bytes> = model.borders.keys().filter(|key| key.len() > 4).cloned().collect();
        for (storage, rows, thinning) in changes {
            model.keep_one_in(thinning);
            model.append(storage, rows);
            model.settle();
            prop_assert!(kept.iter().all(|border| model.borders.contains_key(border)));
        }
    }
}
