//! Forecast: what a repair would discard. It changes nothing, and the groups need no fences.
//!
//! A commit is *healthy* unless it is known to have touched a revived group. Groups forget the
//! participants of finished transactions, so their logs are read for them. Where a log begins too
//! late, more commits count as healthy, and the operator is asked.

use super::plan::Plan;
use super::steps::{Tally, is_own_row};
use super::{Findings, Progress, Repair, Repaired, comparison, open};
use bytes::Bytes;
use clocks::{GroupId, LogIndex};
use sql_rows::{Command, Reader, Rollback, StageState, Timestamp, is_shared};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::{Content, Engine, Envelope, StoreFailure, ToApply};

/// Entries at the end of each log that are searched for transactions.
const SEARCHED_ENTRIES: LogIndex = 500_000;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Forecast {
    /// Without the rows of large commits that are not folded yet.
    pub findings: Findings,
    /// Those of the discarded commits that have touched only healthy groups, as far as is known.
    pub healthy_commits: u64,
    /// How many writes these had in each storage.
    pub healthy_writes: BTreeMap<u32, u64>,
    /// It continues a repair that has been decided.
    pub is_begun: bool,
}

/// What a rollback meets in one group.
#[derive(Default)]
struct Discarded {
    all: Tally,
    healthy: Tally,
}

impl Repair<'_> {
    /// `engine` shows the `leaderless` groups as their revival would leave them. `None`: no repair
    /// would be due.
    ///
    /// # Errors
    /// A group cannot be read.
    pub async fn forecast(
        &self,
        engine: &Arc<dyn Engine>,
        leaderless: &BTreeSet<GroupId>,
    ) -> Repaired<Option<Forecast>> {
        let progress = self.progress_in(Arc::clone(engine), leaderless).await?;
        if progress.fences.is_empty() {
            return Ok(None);
        }
        if progress.current_plan().is_some() || progress.plan.as_ref().is_some_and(Plan::is_begun) {
            return Ok(Some(Forecast { is_begun: true, ..Forecast::default() }));
        }
        let (own, groups, options) =
            (Arc::clone(engine), progress.groups.clone(), self.options.clone());
        let catalog = self.catalog;
        let plan = self.read(move |_| comparison::plan(&own, &groups, (&options, catalog), None));
        self.forecast_of(engine, &progress, &plan.await?).await.map(Some)
    }

    pub(super) async fn forecast_of(
        &self,
        engine: &Arc<dyn Engine>,
        progress: &Progress,
        plan: &Plan,
    ) -> Repaired<Forecast> {
        let mut forecast = Forecast { findings: plan.findings.clone(), ..Forecast::default() };
        if plan.until.is_none() {
            return Ok(forecast);
        }
        let is_revived =
            |group: &GroupId| progress.fences.get(group).is_some_and(|it| it.is_revived);
        let (revived, healthy): (Vec<_>, Vec<_>) =
            progress.groups.iter().copied().partition(is_revived);
        let mut joint = self.joint_commits(&healthy, &revived).await;
        let (engine, groups, plan) = (Arc::clone(engine), progress.groups.clone(), plan.clone());
        let count = move |_: &_| {
            let mut discarded = Discarded::default();
            for (group, reader) in open(&engine, &groups)? {
                let joint = joint.remove(&group).unwrap_or_default();
                let is_healthy = |at| healthy.contains(&group) && !joint.contains(&at);
                for until in plan.untils() {
                    discarded.add(&reader, (&plan, until), &is_healthy)?;
                }
            }
            Ok(discarded)
        };
        let Discarded { all, healthy } = self.read(count).await?;
        forecast.findings.discarded_commits = all.commits.len() as u64;
        forecast.findings.discarded_writes = all.writes;
        (forecast.healthy_commits, forecast.healthy_writes) =
            (healthy.commits.len() as u64, healthy.writes);
        Ok(forecast)
    }

    /// For each healthy group, the timestamps of its commits in which a revived group took part.
    async fn joint_commits(
        &self,
        healthy: &[GroupId],
        revived: &[GroupId],
    ) -> BTreeMap<GroupId, BTreeSet<Timestamp>> {
        let (mut joint, mut commits) = (BTreeSet::new(), Vec::new());
        for &group in healthy {
            let last = self.host.visible(group);
            let mut next = last.saturating_sub(SEARCHED_ENTRIES);
            while next <= last {
                let entries = (self.read_log)(group, next).await;
                let Some(end) = entries.last() else { break };
                next = end.position.index + 1;
                for command in entries.into_iter().filter_map(command_of) {
                    match command {
                        Command::Prepare { transaction, decided_in, participants, .. }
                            if participants
                                .iter()
                                .chain([&decided_in])
                                .any(|it| revived.contains(it)) =>
                        {
                            joint.insert(transaction);
                        }
                        Command::Decide { transaction, at: Some(at), .. }
                        | Command::Resolve { transaction, at: Some(at) } => {
                            commits.push((group, transaction, at));
                        }
                        _ => {}
                    }
                }
            }
        }
        let mut by_group: BTreeMap<GroupId, BTreeSet<Timestamp>> = BTreeMap::new();
        for (group, _, at) in commits.into_iter().filter(|(_, it, _)| joint.contains(it)) {
            by_group.entry(group).or_default().insert(at);
        }
        by_group
    }
}

fn command_of(entry: ToApply) -> Option<Command> {
    let Content::Command(envelope) = entry.content else { return None };
    Command::decode(Envelope::decode(envelope).ok()?.command).ok()
}

impl Discarded {
    /// Counts the commits of a group whose rows are taken back to this timestamp.
    fn add(
        &mut self,
        reader: &Reader,
        (plan, until): (&Plan, Timestamp),
        is_healthy: &dyn Fn(Timestamp) -> bool,
    ) -> Result<(), StoreFailure> {
        let (shards, mut rollback) =
            (reader.shards()?, Rollback::new(until.max(reader.horizon()), plan.at));
        let is_chosen = |key: &Bytes| {
            (is_shared(key) || is_own_row(&shards, key)) && plan.until_of(key) == Some(until)
        };
        while !rollback.is_done() {
            for list in rollback.advance(reader, &is_chosen)?.0 {
                self.all.add(&list);
                if is_healthy(list.at) {
                    self.healthy.add(&list);
                }
            }
        }
        for stage in reader.stages()? {
            if let StageState::Committed(at) = stage.state
                && at > until
                && plan.until == Some(until)
            {
                self.all.commits.insert(at);
                self.healthy.commits.extend(is_healthy(at).then_some(at));
            }
        }
        Ok(())
    }
}
