//! Repair: makes the groups agree after `quorate revive` has cut off the logs of some.
//!
//! 1. All groups are fenced (`sql_rows`, fence) and compared. The first group stores the plan,
//!    unless the operator has to choose (`forecast`).
//! 2. Prepared transactions and stages end, and rows in doubt get one owner.
//! 3. If a transaction is torn, the rows that changed after the last consistent timestamp get their
//!    old values as new versions. Whole databases have timestamps of their own (`cuts`).
//!    So clocks only advance, and no cache has to be told.
//! 4. The fences are lifted, that of the first group last.
//!
//! The coordinator keeps nothing: another one continues the stored plan, also at the same time. The
//! cost is that of the discarded changes. Not here: indexes and constraints (the face).

mod comparison;
mod cuts;
mod forecast;
mod plan;
mod steps;

pub use forecast::Forecast;
pub use plan::Findings;

use crate::DatabaseCatalog;
use bytes::Bytes;
use clocks::{GroupId, LogIndex};
use plan::Plan;
use replica::RequestError;
use sql_rows::{Command, Fence, Outcome, Reader, RepairCommand};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use store::{Engine, StoreFailure, ToApply};
use tasks::{Host, Pending};

/// What clients are told meanwhile.
pub(crate) const CLOSED: &str =
    "the tables are closed for a repair: wait for quorate revive, or run it again";

/// How often a coordinator reads the state again, after a phase or after a failed request.
const ROUNDS_MAX: usize = 16;

/// What becomes of transactions that a revived group lacks a part of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TornTransactions {
    /// They are discarded with all later commits, if the old versions still exist.
    #[default]
    RollBack,
    /// The same, but the repair stops if that discards a commit that has touched no revived group.
    Ask,
    Keep,
}

#[derive(Clone, Debug, Default)]
pub struct RepairOptions {
    pub torn: TornTransactions,
    /// Groups without any replica. Their rows stay unavailable.
    pub lost: BTreeSet<GroupId>,
}

/// Reads from the first group which numbers it will give to future storages.
pub type UnusedStorages = fn(&Reader) -> Result<Vec<Range<u32>>, String>;

/// Why a repair has stopped. Another one continues it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepairError {
    Unanswered(GroupId, RequestError),
    Unreadable(StoreFailure),
    /// Another coordinator was faster.
    Superseded,
    /// See [`TornTransactions::Ask`]. The tables stay closed.
    NeedsChoice(Box<Forecast>),
    /// One sentence.
    Because(String),
}

impl std::fmt::Display for RepairError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            RepairError::Unanswered(group, error) => write!(f, "group {}: {error}", group.0),
            RepairError::Unreadable(failure) => write!(f, "{failure}"),
            RepairError::Superseded => f.write_str("another repair is under way"),
            RepairError::NeedsChoice(_) => {
                f.write_str("it would discard commits of healthy groups")
            }
            RepairError::Because(why) => f.write_str(why),
        }
    }
}

impl From<StoreFailure> for RepairError {
    fn from(failure: StoreFailure) -> RepairError {
        RepairError::Unreadable(failure)
    }
}

type Repaired<T> = Result<T, RepairError>;

/// Coordinates a repair.
pub struct Repair<'a> {
    pub host: &'a dyn Host,
    pub options: RepairOptions,
    pub unused_storages: UnusedStorages,
    /// Without it, all rows are taken back to one timestamp.
    pub catalog: Option<DatabaseCatalog>,
    /// Runs while all groups are fenced. Sessions remember definitions and numbers of sequences.
    pub end_sessions: &'a (dyn Fn() -> Pending<Repaired<()>> + Sync),
    /// The first entries of a group's log from an index on, or from its start if that is later.
    /// Empty at its end, and if it cannot be read.
    pub read_log: &'a (dyn Fn(GroupId, LogIndex) -> Pending<Vec<ToApply>> + Sync),
}

/// How far a repair is.
struct Progress {
    /// The first one first.
    groups: Vec<GroupId>,
    fences: BTreeMap<GroupId, Fence>,
    plan: Option<Plan>,
}

impl Progress {
    /// The stored plan, unless it is finished or a group was revived since.
    fn current_plan(&self) -> Option<&Plan> {
        let plan = self.plan.as_ref()?;
        let is_its = |group: &GroupId| {
            self.fences.get(group).is_some_and(|fence| plan.fences.get(group) == Some(&fence.id))
        };
        let is_valid = self.fences.iter().all(|(group, fence)| !fence.is_revived || is_its(group));
        let is_whole = plan.fences.keys().all(|group| self.groups.contains(group));
        (is_valid && is_whole && is_its(&self.groups[0])).then_some(plan)
    }
}

impl Repair<'_> {
    /// Returns once the tables are open. `None`: no group was revived since the last
    /// [`Repair::acknowledge`].
    ///
    /// # Errors
    /// See [`RepairError`].
    pub async fn run(&self) -> Repaired<Option<Findings>> {
        let mut last = RepairError::Superseded;
        for _ in 0..ROUNDS_MAX {
            let round = match self.progress().await {
                Ok(progress) if progress.fences.is_empty() => {
                    return Ok(progress.plan.map(|plan| plan.findings));
                }
                Ok(progress) => self.advance(&progress).await,
                Err(error) => Err(error),
            };
            match round {
                Ok(()) => {}
                // Revived groups get new replicas just now, and reads change their member.
                Err(
                    error @ (RepairError::Superseded
                    | RepairError::Unreadable(_)
                    | RepairError::Unanswered(_, RequestError::OutcomeUnknown)),
                ) => {
                    last = error;
                    self.host.pause(crate::limits::LISTENING_INTERVAL).await;
                }
                Err(error) => return Err(error),
            }
        }
        Err(last)
    }

    /// Forgets the findings of a finished repair.
    ///
    /// # Errors
    /// See [`RepairError`].
    pub async fn acknowledge(&self) -> Repaired<()> {
        let progress = self.progress().await?;
        if progress.plan.is_some() && progress.fences.is_empty() {
            self.save(&progress, Bytes::new()).await?;
        }
        Ok(())
    }

    async fn advance(&self, progress: &Progress) -> Repaired<()> {
        match progress.current_plan() {
            Some(plan) if plan.is_applied => {
                (self.end_sessions)().await?;
                self.open(plan).await
            }
            Some(plan) => self.save(progress, self.apply(plan).await?.encode()).await,
            None => self.compare(progress).await,
        }
    }

    async fn compare(&self, progress: &Progress) -> Repaired<()> {
        for group in &progress.groups {
            self.send(*group, RepairCommand::Fence).await?;
        }
        let (groups, earlier) = (progress.groups.clone(), progress.plan.clone());
        let (options, was_begun) =
            (self.options.clone(), earlier.as_ref().is_some_and(Plan::is_begun));
        let catalog = self.catalog;
        let compare =
            move |engine: &_| comparison::plan(engine, &groups, (&options, catalog), earlier);
        let plan = self.read(compare).await?;
        if plan.fences.len() < progress.groups.len() {
            return Err(RepairError::Superseded);
        }
        if self.options.torn == TornTransactions::Ask && !was_begun {
            let forecast = self.forecast_of(&self.host.engine(), progress, &plan).await?;
            if forecast.healthy_commits > 0 {
                return Err(RepairError::NeedsChoice(Box::new(forecast)));
            }
        }
        self.save(progress, plan.encode()).await
    }

    async fn progress(&self) -> Repaired<Progress> {
        self.progress_in(self.host.engine(), &BTreeSet::new()).await
    }

    /// The groups that are `leaderless` are read as they are.
    async fn progress_in(
        &self,
        engine: Arc<dyn Engine>,
        leaderless: &BTreeSet<GroupId>,
    ) -> Repaired<Progress> {
        let barrier = async |group| {
            self.host.barrier(group).await.map_err(|error| RepairError::Unanswered(group, error))
        };
        barrier(GroupId::CONSISTENT_CORE).await?;
        let founded = self.host.cluster()?.groups()?.into_values();
        let mut groups: Vec<GroupId> =
            founded.filter(|group| group.kind == sql_rows::CODE).map(|group| group.id).collect();
        // Without the first group there are no definitions, and so no tables.
        let has_first = groups.first().is_some_and(|first| !self.options.lost.contains(first));
        groups.retain(|group| has_first && !self.options.lost.contains(group));
        for group in groups.iter().filter(|group| !leaderless.contains(group)) {
            barrier(*group).await?;
        }
        self.read(move |_| {
            let readers = open(&engine, &groups)?;
            let fences = readers.iter().filter_map(|(group, one)| Some((*group, one.fence()?)));
            let first = readers.first().filter(|(_, first)| !first.repair_plan().is_empty());
            let plan = first.map(|(_, first)| {
                Plan::decode(first.repair_plan().clone())
                    .map_err(|_| first.corrupt("a repair plan"))
            });
            Ok(Progress { groups, fences: fences.collect(), plan: plan.transpose()? })
        })
        .await
    }

    async fn save(&self, progress: &Progress, plan: Bytes) -> Repaired<()> {
        let before = progress.plan.as_ref().map(Plan::encode).unwrap_or_default();
        self.send(progress.groups[0], RepairCommand::SavePlan { before, plan }).await
    }

    async fn send(&self, group: GroupId, command: RepairCommand) -> Repaired<()> {
        match self.host.write(group, Command::Repair(command)).await {
            Ok(Outcome::Done) => Ok(()),
            Ok(_) => Err(RepairError::Superseded),
            Err(error) => Err(RepairError::Unanswered(group, error)),
        }
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Arc<dyn Engine>) -> Result<T, StoreFailure> + Send + 'static,
    ) -> Repaired<T> {
        let stops = || RepairError::Because("the node stops".to_owned());
        Ok(self.host.read(read).await.ok_or_else(stops)??)
    }
}

fn open(
    engine: &Arc<dyn Engine>,
    groups: &[GroupId],
) -> Result<Vec<(GroupId, Reader)>, StoreFailure> {
    groups.iter().map(|group| Ok((*group, Reader::open(engine, *group)?))).collect()
}
