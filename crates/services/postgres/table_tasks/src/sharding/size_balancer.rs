//! Size Balancer: carries out the splits and merges that `sql_transactions::SizeBalance` decides.
//!
//! At rest it reads the groups' counts and placements, and logs nothing. It reads the catalog only
//! after a definition has changed.
//!
//! Invariant: it ends no transaction's snapshot. A group cannot serve snapshots from before it came
//! into use, so it gets rows only [`SETTLING_ROUNDS`] later. By then, at the default interval, such
//! snapshots have ended or are held, and nothing moves during a hold.

use crate::found_groups;
use crate::limits::{SETTLING_ROUNDS, SIZE_SHARDS_MAX, STEPS_PER_ROUND};
use crate::sharding::balancer::{Balancer, Family, Seen, read};
use crate::sharding::range_sizes::{RangeSizes, split_off};
use clocks::{GroupId, NodeId};
use sql_rows::limits::FIXED_STORAGES;
use sql_rows::{Place, Reader, Span, Timestamp};
use sql_transactions::{
    GroupSize, KeyRange, Route, Routes, SizeBalance, SizeStep, StepKind, is_detached, united,
};
use std::collections::{BTreeMap, BTreeSet};
use store::StoreFailure;

/// The nodes of each group of tables; none if all nodes have it.
type Placements = BTreeMap<GroupId, BTreeSet<NodeId>>;

/// Belongs to one leadership. A new leader only waits and measures again.
#[derive(Default)]
pub(crate) struct SizeBalancer {
    unit: u64,
    round: u64,
    placements: Placements,
    /// No step is taken before this round.
    resumes: u64,
    /// The round in which each group was first seen in use.
    in_use_since: BTreeMap<GroupId, u64>,
    families: Vec<Family>,
    /// The last change of a definition that `families` has.
    defined_at: Option<Timestamp>,
    sizes: RangeSizes,
    /// The last state that needed no step.
    at_rest: Option<SizeBalance>,
}

/// The shard tables of the groups in use.
struct Shards {
    routes: Routes,
    entries: BTreeMap<GroupId, usize>,
    defined_at: Timestamp,
}

impl SizeBalancer {
    pub(crate) fn new(unit: u64) -> SizeBalancer {
        SizeBalancer { unit, ..SizeBalancer::default() }
    }

    /// Takes the steps that are due.
    pub(crate) async fn run_round(&mut self, balancer: &Balancer) {
        self.round += 1;
        for _ in 0..STEPS_PER_ROUND {
            match self.step(balancer).await {
                Ok(true) => {}
                Ok(false) => return,
                Err(why) => {
                    tracing::warn!("tables were not balanced by size: {why}");
                    self.resumes = self.round + SETTLING_ROUNDS;
                    return;
                }
            }
        }
    }

    async fn step(&mut self, balancer: &Balancer) -> Result<bool, String> {
        let Balancer { host, tables, .. } = balancer;
        let Some(mut balance) = self.survey(balancer).await? else { return Ok(false) };
        self.sizes.find_small(&**host, &mut balance, self.round).await?;
        if self.at_rest.as_ref() == Some(&balance) {
            return Ok(false);
        }
        let last = match balance.fullest() {
            Some(group) => balancer.last_changes(group).await?,
            None => Vec::new(),
        };
        let step = balance.next_step(&united(&self.families, &last));
        let Some(SizeStep { from, to, mut spans, kind }) = step else {
            if balance.fullest().is_some() && balance.groups.values().any(|one| one.room == 0) {
                tracing::warn!("tables do not spread further: a group has too many shards");
            }
            self.at_rest = Some(balance);
            return Ok(false);
        };
        match self.in_use_since.get(&to) {
            None => return tables.bring_into_use(&**host, to).await.map(|()| true),
            Some(since) if self.round < since + SETTLING_ROUNDS => return Ok(false),
            Some(_) => {}
        }
        if let StepKind::Split(bytes) = kind {
            spans = split_off(&**host, from, &spans, bytes, self.unit).await?;
        }
        // An operator may have moved them meanwhile.
        let Some(spans) = balancer.within(&spans, from) else {
            self.at_rest = Some(balance);
            return Ok(false);
        };
        tracing::info!(%from, %to, ?kind, "rows move because of their size");
        let owners = tables.owners_of(host, spans.clone()).await?;
        let moved = tables.move_rows_of(host, &owners, &spans, Some(to.0)).await;
        moved.map_err(|why| why.to_string())?;
        // The next step must see the counts after this one.
        tables.catch_up(&**host).await.map(|_| true)
    }

    /// The present state. `None` if nothing can move now, or the tables are too small for it.
    async fn survey(&mut self, balancer: &Balancer) -> Result<Option<SizeBalance>, String> {
        let seen = balancer.look().await?;
        let first = seen[0].group;
        for one in seen.iter().filter(|one| one.has_begun || one.group == first) {
            self.in_use_since.entry(one.group).or_insert(self.round);
        }
        let placements = placements(balancer).map_err(|failure| failure.to_string())?;
        if placements != self.placements {
            // Replicas are being copied, or a node is away and may come back.
            (self.placements, self.resumes) = (placements, self.round + SETTLING_ROUNDS);
        }
        let replicas = |group| self.placements.get(&group).map(BTreeSet::len);
        let is_steady = seen.iter().all(|one| replicas(one.group) == replicas(first));
        let is_held = seen.iter().any(|one| one.has_hold);
        let leads = balancer.host.leads(first).is_some();
        let Some(replicas) = replicas(first) else { return Ok(None) };
        if self.round < self.resumes || !is_steady || is_held || !leads {
            return Ok(None);
        }
        let Some(shards) = shards(balancer, &seen).await? else { return Ok(None) };
        let unit = self.unit;
        let can_spread = |bytes: u64| replicas > 0 && bytes >= unit;
        let can_merge = shards.routes.all().iter().any(|(span, _)| is_detached(span));
        if !can_merge && !can_spread(seen.iter().flat_map(|one| one.sizes.values()).sum()) {
            self.at_rest = None;
            return Ok(None);
        }
        if self.defined_at != Some(shards.defined_at) {
            let Some(families) = balancer.families().await? else { return Ok(None) };
            (self.families, self.defined_at) = (families, Some(shards.defined_at));
        }
        let Some(balance) = self.balance(&seen, &shards, replicas) else { return Ok(None) };
        if can_spread(balance.groups.values().flat_map(|one| one.bytes.values()).sum()) {
            let groups = found_groups(&*balancer.host, balancer.members()?).await?;
            if groups.len() > self.placements.len() {
                return Ok(None);
            }
        }
        Ok(Some(balance))
    }

    /// `None` while rows are between two groups.
    fn balance(&self, seen: &[Seen], shards: &Shards, replicas: usize) -> Option<SizeBalance> {
        let mut ranges = BTreeMap::new();
        for storage in self.families.iter().flatten().filter(|one| **one >= FIXED_STORAGES) {
            let pieces = shards.routes.cut(&Span::prefix(&storage.to_be_bytes())).into_iter();
            let pieces = pieces.map(|(span, route)| match route {
                Route::In(group) => Some(KeyRange { span, group, small: None }),
                Route::MovingTo(_) => None,
            });
            ranges.insert(*storage, pieces.collect::<Option<Vec<_>>>()?);
        }
        let placed = self.placements.iter().filter(|(_, nodes)| nodes.len() == replicas);
        let groups = placed.map(|(group, nodes)| {
            let seen = seen.iter().find(|one| one.group == *group);
            let mut bytes = seen.map(|one| one.sizes.clone()).unwrap_or_default();
            // The counts of dropped tables stay.
            bytes.retain(|storage, _| ranges.contains_key(storage));
            let entries = shards.entries.get(group).copied().unwrap_or(0);
            let room = SIZE_SHARDS_MAX.saturating_sub(entries);
            (*group, GroupSize { nodes: nodes.clone(), bytes, is_in_use: seen.is_some(), room })
        });
        Some(SizeBalance { unit: self.unit, groups: groups.collect(), ranges })
    }
}

fn placements(balancer: &Balancer) -> Result<Placements, StoreFailure> {
    let groups = balancer.host.cluster()?.groups()?.into_values();
    let of_tables = groups.filter(|group| group.kind == sql_rows::CODE);
    Ok(of_tables.map(|group| (group.id, group.placement.into_iter().collect())).collect())
}

/// `None` while a move is unfinished: two groups may count its rows.
async fn shards(balancer: &Balancer, seen: &[Seen]) -> Result<Option<Shards>, String> {
    let groups: Vec<GroupId> = seen.iter().map(|one| one.group).collect();
    read(&*balancer.host, move |engine| {
        let defined_at = Reader::open(engine, groups[0])?.shared_since()?;
        let mut tables = Vec::new();
        for group in groups {
            let table = Reader::open(engine, group)?.shards()?;
            if table.iter().any(|one| matches!(one.place, Place::Away { has_arrived: false, .. })) {
                return Ok(None);
            }
            tables.push((group, table));
        }
        let entries = tables.iter().map(|(group, table)| (*group, table.iter().count())).collect();
        Ok(Some(Shards { routes: Routes::new(&tables), entries, defined_at }))
    })
    .await
}
