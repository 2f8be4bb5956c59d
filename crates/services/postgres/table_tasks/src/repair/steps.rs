//! Carries out the plan of a repair. Each step can be repeated.

use super::plan::{Assignment, Plan};
use super::{Repair, RepairError, Repaired, open};
use crate::stage_cleanup::fold_all;
use bytes::Bytes;
use clocks::GroupId;
use sql_rows::limits::{FIXED_STORAGES, SEQUENCE_STORAGE, STAGED_BYTES, STAGED_KEYS};
use sql_rows::{
    ChangeList, PLEDGE_STORAGE, Place, Reader, RepairCommand, RepairStep, Rollback, ShardTable,
    Span, Timestamp, Write, is_pledge, is_shared,
};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// More timestamps than the entries of one repair take.
const REPAIR_TIMESTAMPS: u64 = 1 << 32;
/// Further discarded commits are not counted.
const COUNTED_COMMITS_MAX: usize = 1_000_000;

/// What was rolled back.
#[derive(Default)]
pub(super) struct Tally {
    pub(super) commits: BTreeSet<Timestamp>,
    pub(super) writes: BTreeMap<u32, u64>,
}

impl Tally {
    pub(super) fn add(&mut self, ChangeList { at, keys }: &ChangeList) {
        // A sequence advances in a commit of its own.
        let rows = keys.iter().filter(|key| !sql_rows::is_piece(key));
        for storage in rows
            .map(storage_of)
            .filter(|one| ![PLEDGE_STORAGE, SEQUENCE_STORAGE, FIXED_STORAGES].contains(one))
        {
            *self.writes.entry(storage).or_default() += 1;
            if self.commits.len() < COUNTED_COMMITS_MAX {
                self.commits.insert(*at);
            }
        }
    }
}

fn storage_of(key: &Bytes) -> u32 {
    key.first_chunk().copied().map_or(0, u32::from_be_bytes)
}

/// The other fixed storages record what has left the tables, such as rounds of the outbox.
fn is_user_data(key: &Bytes) -> bool {
    matches!(storage_of(key), SEQUENCE_STORAGE | FIXED_STORAGES..)
}

/// Whether a rollback of rows takes a change of this key back, in a group with these shards.
pub(super) fn is_own_row(shards: &ShardTable, key: &Bytes) -> bool {
    is_pledge(key)
        || (is_user_data(key)
            && matches!(shards.pieces(&Span::key(key))[0].1, None | Some(Place::Here { .. })))
}

impl Repair<'_> {
    /// Returns the plan as it is stored afterwards.
    pub(super) async fn apply(&self, plan: &Plan) -> Repaired<Plan> {
        tracing::info!(rolls_back = plan.until.is_some(), "repairing the tables");
        self.end_transactions(plan).await?;
        for assignment in &plan.assignments {
            if assignment.is_lost {
                self.clear(plan, assignment).await?;
            }
            self.assign(plan, assignment.owner, assignment).await?;
            for group in plan.fences.keys() {
                if *group != assignment.owner {
                    self.assign(plan, *group, assignment).await?;
                }
            }
        }
        let mut tally = Tally::default();
        for group in plan.fences.keys() {
            let of_definitions = plan.definitions_until.filter(|_| *group != plan.groups[0]);
            let untils = if plan.until.is_some() {
                plan.untils()
            } else {
                of_definitions.into_iter().collect()
            };
            for until in untils {
                self.roll_back(plan, *group, until, &mut tally).await?;
            }
        }
        if plan.definitions_until.is_some() {
            self.empty_unused_storages(plan).await?;
        }
        let mut applied = Plan { is_applied: true, assignments: Vec::new(), ..plan.clone() };
        applied.findings.discarded_commits += tally.commits.len() as u64;
        for (storage, writes) in tally.writes {
            *applied.findings.discarded_writes.entry(storage).or_default() += writes;
        }
        Ok(applied)
    }

    /// The first group is the last one: each transaction reads it first.
    pub(super) async fn open(&self, plan: &Plan) -> Repaired<()> {
        let clock = Timestamp(plan.at.0 + REPAIR_TIMESTAMPS);
        for group in plan.fences.keys().rev() {
            let step = RepairStep::Open { clock, groups: plan.groups.clone() };
            match self.step(plan, *group, step).await {
                Ok(()) | Err(RepairError::Superseded) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Ends each prepared part as its deciding group says, and folds all stages.
    async fn end_transactions(&self, plan: &Plan) -> Repaired<()> {
        let groups: Vec<GroupId> = plan.fences.keys().copied().collect();
        let read = self.read(move |engine| {
            let (mut commits, mut held) = (BTreeMap::new(), Vec::new());
            for (group, reader) in open(engine, &groups)? {
                commits.extend(reader.committed()?.iter().map(|one| (one.transaction, one.at)));
                held.extend(reader.held()?.iter().map(|(one, _)| (group, one.transaction)));
            }
            Ok((commits, held))
        });
        let (commits, held) = read.await?;
        for (group, transaction) in held {
            let commit = commits.get(&transaction).copied();
            self.step(plan, group, RepairStep::Resolve { transaction, commit }).await?;
        }
        for &group in plan.fences.keys() {
            self.step(plan, group, RepairStep::DiscardStages).await?;
            fold_all(self.host, group).await.map_err(RepairError::Because)?;
            if !self.read(move |engine| Reader::open(engine, group)?.stages()).await?.is_empty() {
                return Err(RepairError::Unanswered(group, replica::RequestError::NoSpace));
            }
        }
        Ok(())
    }

    async fn clear(&self, plan: &Plan, assignment: &Assignment) -> Repaired<()> {
        let (mut rest, owner) = (assignment.span.clone(), assignment.owner);
        while !rest.is_empty() {
            let span = rest.clone();
            let piece = self.read(move |engine| Reader::open(engine, owner)?.clearable(&span));
            let piece = piece.await?;
            rest.start = piece.end.clone();
            self.step(plan, owner, RepairStep::Clear(piece)).await?;
        }
        Ok(())
    }

    /// Tells a group the owner, if it has ever heard of the rows.
    async fn assign(&self, plan: &Plan, group: GroupId, assignment: &Assignment) -> Repaired<()> {
        let (span, owner) = (assignment.span.clone(), assignment.owner);
        let is_first = group == plan.groups[0];
        let step = self.read(move |engine| {
            let reader = Reader::open(engine, group)?;
            let is_counted = match reader.shards()?.pieces(&span)[0].1 {
                None if !is_first => return Ok(None),
                None | Some(Place::Here { .. } | Place::Away { has_arrived: false, .. }) => true,
                Some(Place::Away { .. } | Place::Arriving { .. }) => false,
            };
            let is_right = is_counted == (group == owner);
            let counts = if is_right { Vec::new() } else { reader.counts(&span)? };
            Ok(Some(RepairStep::Assign { span, owner, counts }))
        });
        match step.await? {
            Some(step) => self.step(plan, group, step).await,
            None => Ok(()),
        }
    }

    async fn roll_back(
        &self,
        plan: &Plan,
        group: GroupId,
        until: Timestamp,
        tally: &mut Tally,
    ) -> Repaired<()> {
        // A group with a later horizon owns no rows, but may have to keep a dropped storage.
        let horizon = self.read(move |engine| Ok(Reader::open(engine, group)?.horizon())).await?;
        if horizon >= plan.at {
            return Err(RepairError::Superseded);
        }
        let mut rollback = Rollback::new(until.max(horizon), plan.at);
        let (has_rows, cuts) = (plan.until.is_some(), Arc::new(plan.clone()));
        while !rollback.is_done() {
            let cuts = Arc::clone(&cuts);
            let read = self.read(move |engine| {
                let reader = Reader::open(engine, group)?;
                let shards = reader.shards()?;
                let is_chosen = |key: &Bytes| match has_rows {
                    true => {
                        (is_shared(key) || is_own_row(&shards, key))
                            && cuts.until_of(key) == Some(until)
                    }
                    false => is_shared(key),
                };
                Ok((rollback.advance(&reader, &is_chosen)?, rollback))
            });
            let (lists, writes);
            ((lists, writes), rollback) = read.await?;
            if has_rows {
                lists.iter().for_each(|list| tally.add(list));
            }
            if !writes.is_empty() {
                self.step(plan, group, RepairStep::Restore(writes)).await?;
            }
        }
        Ok(())
    }

    /// Rows of a lost CREATE TABLE would otherwise appear in the next table that is created.
    async fn empty_unused_storages(&self, plan: &Plan) -> Repaired<()> {
        let (first, unused_storages) = (plan.groups[0], self.unused_storages);
        self.host.barrier(first).await.map_err(|error| RepairError::Unanswered(first, error))?;
        let unused = self.read(move |engine| Ok(unused_storages(&Reader::open(engine, first)?)));
        let unused = unused.await?.map_err(RepairError::Because)?;
        let key_of = |storage: u32| Bytes::copy_from_slice(&storage.to_be_bytes());
        let span_of =
            |numbers: Range<u32>| Span { start: key_of(numbers.start), end: key_of(numbers.end) };
        let unused: Vec<Span> = unused.into_iter().map(span_of).collect();
        for &group in plan.fences.keys() {
            let shards = self.read(move |engine| Reader::open(engine, group)?.shards()).await?;
            for (span, place) in
                unused.iter().flat_map(|span| shards.pieces(span)).collect::<Vec<_>>()
            {
                if matches!(place, Some(Place::Here { .. })) {
                    self.delete_rows(plan, group, span).await?;
                }
            }
        }
        Ok(())
    }

    async fn delete_rows(&self, plan: &Plan, group: GroupId, mut rest: Span) -> Repaired<()> {
        loop {
            let (span, bytes) = (rest.clone(), STAGED_BYTES as u64);
            let page = move |engine: &_| Reader::open(engine, group)?.row_sizes(&span, bytes);
            let mut rows = self.read(page).await?;
            rows.truncate(STAGED_KEYS);
            let Some((last, _)) = rows.last() else { return Ok(()) };
            rest.start = Span::key(last).end;
            let deletions = rows.into_iter().map(|(key, _)| Write { key, value: None });
            self.step(plan, group, RepairStep::Restore(deletions.collect())).await?;
        }
    }

    async fn step(&self, plan: &Plan, group: GroupId, step: RepairStep) -> Repaired<()> {
        self.send(group, RepairCommand::Step { fence: plan.fences[&group], at: plan.at, step })
            .await
    }
}
