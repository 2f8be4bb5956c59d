//! Tenant Splits: gives each range of a database's tenants a group of its own.
//!
//! The balancer does that by itself for the database that keeps the busiest node busy, if a sample
//! of its commits promises a gain. Reads are in no sample, so the split is on *trial* for some
//! rounds, and undone unless the busiest node does less for each commit. Not here: where to cut
//! (`sql_transactions::TenantKey`).

use crate::limits::{REFUSED_SPLIT_ROUNDS, SAMPLED_CHANGES, TRIAL_ROUNDS};
use crate::sharding::balancer::read;
use crate::{NotMoved, Tables, found_groups};
use clocks::GroupId;
use sql_rows::{Reader, Span};
use sql_transactions::{Changed, LoadBalance, RowSnapshot, TenantKey, groups_for};
use std::collections::BTreeMap;
use std::sync::Arc;
use tasks::SharedHost;

/// What the balancer remembers of its splits. A new leader leaves them as they are.
#[derive(Default)]
pub(super) struct Splits {
    trial: Option<Trial>,
    /// Databases that a split did not help, with the rounds until the next try.
    refused: BTreeMap<u32, u32>,
}

struct Trial {
    database: u32,
    /// See [`LoadBalance::cost_of_commit`].
    cost_before: f64,
    rounds_left: u32,
}

/// What a round has come to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Nothing,
    /// A split would help, if each member led a group.
    NeedsGroups,
    Moved,
}

impl Splits {
    pub(super) fn is_on_trial(&self) -> bool {
        self.trial.is_some()
    }

    /// Undoes the last split if none of its first rounds shows a gain.
    pub(super) async fn judge(
        &mut self,
        (host, tables): (&SharedHost, &Arc<Tables>),
        balance: &LoadBalance,
    ) -> Result<Step, String> {
        let Some(mut trial) = self.trial.take() else { return Ok(Step::Nothing) };
        let database = trial.database;
        let Some(load) = balance.databases.get(&database).filter(|load| !load.is_whole) else {
            return Ok(Step::Nothing);
        };
        if LoadBalance::gains(trial.cost_before, balance.cost_of_commit(database)) {
            return Ok(Step::Nothing);
        }
        trial.rounds_left -= 1;
        if trial.rounds_left > 0 {
            self.trial = Some(trial);
            return Ok(Step::Nothing);
        }
        tracing::info!(database, "the split of a database has not helped, and is undone");
        self.refused.insert(database, REFUSED_SPLIT_ROUNDS);
        tables.begin_move(host, database, load.home).await.map(|()| Step::Moved)
    }

    /// `wider` also has the groups that are not founded yet.
    pub(super) async fn split(
        &mut self,
        (host, tables): (&SharedHost, &Arc<Tables>),
        (balance, wider): (&LoadBalance, &LoadBalance),
    ) -> Result<Step, String> {
        self.refused.retain(|_, rounds| std::mem::replace(rounds, rounds.saturating_sub(1)) > 0);
        let Some(database) = balance.hottest().filter(|it| !self.refused.contains_key(it)) else {
            return Ok(Step::Nothing);
        };
        let home = balance.databases[&database].home;
        let Some((keys, commits)) = tables.sample(host, database, home).await? else {
            return Ok(Step::Nothing);
        };
        let groups = wider.groups_from(home);
        let planned = keys.iter().filter_map(|key| {
            let split = key.plan(&commits, groups.len())?;
            Some((wider.busiest_after_split(database, &groups, &split.shares), key, split.bounds))
        });
        let best = planned.min_by_key(|(busiest, ..)| *busiest);
        let gains = |after: u64| LoadBalance::gains(balance.busiest() as f64, after as f64);
        let Some((_, key, bounds)) = best.filter(|(after, ..)| gains(*after)) else {
            return Ok(Step::Nothing);
        };
        if wider.leaders.len() > balance.leaders.len() {
            return Ok(Step::NeedsGroups);
        }
        let ranges = key.ranges(&bounds);
        tracing::info!(database, ranges = ranges.len(), "a database is split because of its load");
        let cost_before = balance.cost_of_commit(database);
        self.trial = Some(Trial { database, cost_before, rounds_left: TRIAL_ROUNDS });
        let moved = tables.move_ranges(host, database, ranges.iter().zip(groups).collect()).await;
        moved.map(|()| Step::Moved).map_err(|why| why.to_string())
    }
}

impl Tables {
    /// Moves each range of a database's rows to a group that is chosen here.
    ///
    /// # Errors
    /// See [`NotMoved`]. Some of the rows may have moved.
    pub async fn split_database(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
        ranges: &[Vec<Span>],
    ) -> Result<(), NotMoved> {
        let members = host.cluster().and_then(|core| core.members());
        let members = members.map_err(|error| error.to_string())?.len();
        let groups = found_groups(&**host, members.max(2) as u32).await?;
        let chosen = groups_for(ranges, &self.whereabouts(host).await?.routes, &groups);
        self.move_ranges(host, database, ranges.iter().zip(chosen).collect()).await
    }

    async fn move_ranges(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
        ranges: Vec<(&Vec<Span>, GroupId)>,
    ) -> Result<(), NotMoved> {
        for (spans, to) in ranges {
            self.move_rows_of(host, &[database], spans, Some(to.0)).await?;
        }
        Ok(())
    }

    /// What a whole database could be split by, and the rows of its latest commits.
    async fn sample(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
        home: GroupId,
    ) -> Result<Option<(Vec<TenantKey>, Vec<Changed>)>, String> {
        let (catalog, snapshot) = (self.databases.catalog, self.read_all(host).await?);
        let find = move |rows: Arc<dyn RowSnapshot>| (catalog?.tenant_keys)(rows, database);
        let keys = self.read_settled(&**host, &snapshot, find).await?;
        let rows = self.rows_in(host, &snapshot, database).await?.filter(|_| !keys.is_empty());
        let Some(spans) = rows.map(|rows| rows.spans()) else { return Ok(None) };
        drop(snapshot);
        let last = move |engine: &_| Reader::open(engine, home)?.last_changes(SAMPLED_CHANGES);
        let mut commits = read(&**host, last).await?;
        for keys in &mut commits {
            keys.retain(|key| {
                sql_rows::is_table_row(key) && spans.iter().any(|it| it.contains(key))
            });
        }
        commits.retain(|keys| !keys.is_empty());
        Ok(Some((keys, commits)))
    }
}
