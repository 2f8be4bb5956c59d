//! Backup Moment: finds a moment at which the groups of this member agree, for a backup.
//!
//! A member that was away may have all keys and none of the last rows. So it first gets what it
//! lacks, and then takes a consistent cut (`backup_cut`). Without one, each service prepares its
//! groups (`backup_rules`).

use crate::NodeHandle;
use crate::backup::backup_file::{BackupLabel, BackupWriter, Opening};
use crate::service::{backup_rules, left_out_kinds};
use clocks::GroupId;
use replica::RequestError;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use store::{EngineError, StoreFailure};
use tasks::Host;
use tokio::task::{JoinSet, spawn_blocking};

/// A backup is possible without a majority, so it does not wait long for one. This is the least; an
/// election may take longer.
const TIMEOUT: Duration = Duration::from_millis(500);
/// How many election timeouts a group without a leader gets to elect one.
const ELECTIONS: u32 = 3;
/// How long to look for a moment at which all groups agree (`Opening::end`).
const SEARCH: Duration = Duration::from_secs(2);
const SEARCH_INTERVAL: Duration = Duration::from_millis(3);
/// An opening that takes long is the one that garbage collection overtakes.
const ATTEMPTS_MIN: u32 = 3;

/// Works on another thread, since groups without a copy here are read from other members.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreFailure> + Send + 'static,
) -> Result<T, StoreFailure> {
    let done = spawn_blocking(work).await;
    done.unwrap_or_else(|error| Err(EngineError(format!("a read has ended: {error}")).into()))
}

impl NodeHandle {
    /// Begins a backup. It holds at least what was acknowledged before this call, but of groups
    /// without a majority only what this member has: its label names those. A member that is behind
    /// catches up first. Call [`BackupWriter::measure`] until it returns false before you read the
    /// first part, because the first part contains the total length.
    ///
    /// # Errors
    /// If the engine fails, or a service finds no moment at which its groups hold all its data.
    pub async fn begin_backup(&self) -> Result<BackupWriter, StoreFailure> {
        let timeout = TIMEOUT.max(self.timings().election_timeout * ELECTIONS);
        let known = self.all_groups()?;
        let mut heard = self.catch_up(known.clone(), timeout).await;
        // Groups may have been founded while this member was away.
        let new: BTreeSet<_> = self.all_groups()?.difference(&known).copied().collect();
        heard.append(&mut self.catch_up(new.clone(), timeout).await);
        let founded = self.cluster()?.groups()?;
        let silent: BTreeSet<_> = &(&known | &new) - &heard;
        let named = |group: &GroupId| (group.0, self.service_of(*group, founded.get(group)).into());
        let mut stale: BTreeMap<u32, String> = silent.iter().map(named).collect();
        let left_out = left_out_kinds(&self.shared.services);
        stale.retain(|id, _| {
            founded.get(&GroupId(*id)).is_none_or(|it| !left_out.contains(&it.kind))
        });
        let tries_cut =
            stale.is_empty() && self.cluster()?.feature_level() >= archive::FEATURE_LEVEL;
        let at_cut = if tries_cut { self.open_at_cut(&heard, timeout).await } else { None };
        if let Some(state) = self.leaderless()
            && !state.clone().gather(self.clone(), timeout).await?
        {
            stale.insert(state.place().group.0, state.place().name.to_owned());
        }
        let (writer, label) = if let Some((opening, cut)) = at_cut {
            let (cluster, member) = (self.cluster_id(), self.member_id());
            let (writer, _) = blocking(move || opening.end(cluster, member)).await?;
            (writer, BackupLabel { stale, ..BackupLabel::of_cut(&cut.groups) })
        } else {
            for (rules, groups) in backup_rules(&self.shared.services, &founded) {
                rules.prepare(self.clone(), groups).await?;
            }
            let (writer, agrees) = self.search_agreement(&silent, timeout).await?;
            let is_consistent = agrees && !tries_cut;
            (writer, BackupLabel { stale, is_consistent, ..BackupLabel::default() })
        };
        label.warnings().iter().for_each(|warning| tracing::warn!("{warning}"));
        Ok(writer.labelled(self, label))
    }

    /// Opens the snapshots again and again, for a while. Returns whether the last ones agree.
    async fn search_agreement(
        &self,
        silent: &BTreeSet<GroupId>,
        timeout: Duration,
    ) -> Result<(BackupWriter, bool), StoreFailure> {
        let (begun, mut attempts) = (Instant::now(), 0);
        loop {
            attempts += 1;
            // A service may refuse these snapshots, and accept later ones.
            let opened = self.open_backup(silent, timeout).await;
            let is_last = begun.elapsed() >= SEARCH && attempts >= ATTEMPTS_MIN;
            if is_last || matches!(opened, Ok((_, true))) {
                return opened;
            }
            tokio::time::sleep(SEARCH_INTERVAL).await;
        }
    }

    fn all_groups(&self) -> Result<BTreeSet<GroupId>, StoreFailure> {
        let founded = self.cluster()?.groups()?.into_keys();
        Ok(founded.chain([GroupId::CONSISTENT_CORE, GroupId::KEYSPACE]).collect())
    }

    /// Opens all snapshots, and returns whether they agree. They may not if a group that was not
    /// `silent` before has failed to answer.
    async fn open_backup(
        &self,
        silent: &BTreeSet<GroupId>,
        timeout: Duration,
    ) -> Result<(BackupWriter, bool), StoreFailure> {
        let (engine, services) = (self.engine().clone(), self.shared.services.clone());
        let mut opening = blocking(move || Opening::begin(&engine, &services)).await?;
        let asked: BTreeSet<GroupId> = self.all_groups()?.difference(silent).copied().collect();
        let heard = self.catch_up(asked.clone(), timeout).await;
        let opening = blocking(move || opening.go_on().map(|()| opening)).await?;
        let is_current = self.catch_up(heard, timeout).await == asked;
        let (cluster, member) = (self.cluster_id(), self.member_id());
        let (writer, agrees) = blocking(move || opening.end(cluster, member)).await?;
        Ok((writer, agrees && is_current))
    }

    /// Waits until this member has applied what the groups had committed before the call. Returns
    /// the groups that answered.
    pub(super) async fn catch_up(
        &self,
        groups: BTreeSet<GroupId>,
        timeout: Duration,
    ) -> BTreeSet<GroupId> {
        let mut asking = JoinSet::new();
        for group in groups {
            let node = self.clone();
            asking.spawn(async move {
                let host: &dyn Host = &node;
                let is_parked = || node.meters().panics.parked_groups().contains(&group);
                loop {
                    match host.barrier_within(group, timeout).await {
                        Ok(()) => return Some(group),
                        Err(RequestError::Behind) if !node.is_stopping() && !is_parked() => {}
                        Err(error) => {
                            tracing::warn!(%group, %error, "a backup has what this node knows");
                            return None;
                        }
                    }
                }
            });
        }
        asking.join_all().await.into_iter().flatten().collect()
    }
}
