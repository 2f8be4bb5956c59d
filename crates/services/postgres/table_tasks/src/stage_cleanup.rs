//! Staged-write cleanup: keeps a transaction's stages alive, discards those without a commit, and
//! folds.
//!
//! The member that has staged a transaction does all that. If it dies, those who wait discard the
//! stage, or else the group's leader, which also folds what is left. Each step is harmless when it
//! is done twice.

use crate::commit::ask;
use crate::limits::{CLEANUP_INTERVAL, REST_MAX, SIGN_INTERVAL, STAGE_TIMEOUT};
use crate::waiting::look;
use crate::{Tables, lock};
use clocks::{GroupId, LogIndex, Monotonic};
use mutants::Threshold;
use replica::RequestError;
use sql_rows::limits::{STAGED_BYTES, STAGED_KEYS};
use sql_rows::{Command, Outcome, StageCommand, StageHolder, StageState, StageStatus, Staged};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use tasks::{Host, SharedHost};

/// The stages of one attempt. A task ends them when this is dropped.
pub(crate) struct OpenStages {
    pub(crate) transaction: u128,
    /// How many entries each group was sent.
    entries: Arc<Mutex<BTreeMap<GroupId, u32>>>,
    _is_wanted: Arc<()>,
}

impl OpenStages {
    pub(crate) fn begin(tables: &Arc<Tables>, host: &SharedHost) -> OpenStages {
        let (transaction, entries, is_wanted) = (host.random(), Arc::default(), Arc::new(()));
        let stages = (transaction, Arc::clone(&entries), Arc::downgrade(&is_wanted));
        host.spawn(Box::pin(Arc::clone(tables).tend(Arc::clone(host), stages)));
        OpenStages { transaction, entries, _is_wanted: is_wanted }
    }

    /// The number of the entry that is about to be sent.
    pub(crate) fn next_entry(&self, group: GroupId) -> u32 {
        let mut entries = lock(&self.entries);
        let sent = entries.entry(group).or_default();
        std::mem::replace(sent, *sent + 1)
    }

    pub(crate) fn names(&self) -> Vec<(GroupId, Staged)> {
        let name = |entries: &u32| Staged { transaction: self.transaction, entries: *entries };
        lock(&self.entries).iter().map(|(group, entries)| (*group, name(entries))).collect()
    }
}

/// Leaves half of a group's time to other transactions, if there are any.
pub(crate) struct Pace {
    group: GroupId,
    since: Monotonic,
    applied: LogIndex,
}

impl Pace {
    /// One entry is about to be sent.
    pub(crate) fn begin(host: &dyn Host, group: GroupId) -> Pace {
        Pace { group, since: host.now(), applied: host.visible(group) }
    }

    pub(crate) async fn rest(self, host: &dyn Host) {
        if host.visible(self.group) > self.applied + 1 {
            host.pause(host.now().since(self.since).min(REST_MAX)).await;
        }
    }
}

type Tended = (u128, Arc<Mutex<BTreeMap<GroupId, u32>>>, Weak<()>);

impl Tables {
    /// Gives signs of life as long as the stages are wanted, and then ends them.
    async fn tend(self: Arc<Tables>, host: SharedHost, (transaction, entries, is_wanted): Tended) {
        let groups = || lock(&entries).keys().copied().collect::<Vec<GroupId>>();
        let mut next = host.now().after(SIGN_INTERVAL);
        while is_wanted.strong_count() > 0 {
            if host.now() >= next {
                next = host.now().after(SIGN_INTERVAL);
                let sign = |group| (group, Command::Stage(StageCommand::Renew(transaction)));
                // A group that does not answer must not keep the others from their signs.
                let signs = ask(&*host, groups().into_iter().map(sign).collect());
                host.within(SIGN_INTERVAL, signs).await;
            }
            host.pause(SIGN_INTERVAL / 50).await;
        }
        for group in groups() {
            let (tables, ending) = (Arc::clone(&self), Arc::clone(&host));
            host.spawn(Box::pin(async move {
                if let Err(why) = tables.end_stage(&*ending, group, transaction).await {
                    tracing::debug!("a stage stays for now: {why}");
                }
                tables.fold(&*ending, group).await;
            }));
        }
    }

    /// Discards a stage unless it is committed.
    async fn end_stage(
        &self,
        host: &dyn Host,
        group: GroupId,
        transaction: u128,
    ) -> Result<(), String> {
        let is_committed = |stage: &StageStatus| matches!(stage.state, StageState::Committed(_));
        while !find(host, group, transaction).await?.as_ref().is_some_and(is_committed) {
            let discard = Command::Stage(StageCommand::Discard { transaction, renewed: None });
            match host.write(group, discard).await.map_err(|error| error.to_string())? {
                Outcome::Held(holder) => self.outlast(host, group, holder).await?,
                _ => break,
            }
        }
        Ok(())
    }

    /// Folds all stages of a group that are decided, unless this member is doing that already.
    async fn fold(&self, host: &dyn Host, group: GroupId) {
        if !lock(&self.folding).insert(group) {
            return;
        }
        if let Err(why) = fold_all(host, group).await {
            tracing::debug!("stages stay unfolded for now: {why}");
        }
        lock(&self.folding).remove(&group);
    }

    /// Waits until a stage holds no keys any more, and discards it if it gives no sign of life.
    pub(crate) async fn outwait_stage(
        &self,
        host: &dyn Host,
        StageHolder { transaction, group, .. }: StageHolder,
    ) -> Result<(), String> {
        let (mut last, mut since) = (None, host.now());
        while let Some(stage) = find(host, group, transaction).await? {
            match stage.state {
                StageState::Open => {}
                StageState::Prepared(holder, _) => return self.outlast(host, group, holder).await,
                // Its rows are being deleted.
                StageState::Discarded if stage.has_claim => since = host.now(),
                StageState::Committed(_) | StageState::Discarded => break,
            }
            if last.replace(stage.renewed) != Some(stage.renewed) {
                since = host.now();
            } else if host.now().since(since) > STAGE_TIMEOUT {
                discard_if_silent(host, group, &stage).await?;
            }
            host.pause(SIGN_INTERVAL / 50).await;
        }
        Ok(())
    }
}

async fn stages_of(host: &dyn Host, group: GroupId) -> Result<Vec<StageStatus>, String> {
    look(host, group, |reader| reader.stages()).await
}

async fn find(
    host: &dyn Host,
    group: GroupId,
    transaction: u128,
) -> Result<Option<StageStatus>, String> {
    Ok(stages_of(host, group).await?.into_iter().find(|stage| stage.transaction == transaction))
}

fn is_decided(stage: &StageStatus) -> bool {
    matches!(stage.state, StageState::Committed(_) | StageState::Discarded)
}

async fn discard_if_silent(
    host: &dyn Host,
    group: GroupId,
    stage: &StageStatus,
) -> Result<(), String> {
    let discard =
        StageCommand::Discard { transaction: stage.transaction, renewed: Some(stage.renewed) };
    host.write(group, Command::Stage(discard)).await.map(drop).map_err(|error| error.to_string())
}

/// The stages take turns, so that short ones do not keep their places behind a long one. Those that
/// a short disk rejects are left to the leader ([`OrphanedStages`]).
pub(crate) async fn fold_all(host: &dyn Host, group: GroupId) -> Result<(), String> {
    let mut has_folded = true;
    while std::mem::take(&mut has_folded) {
        let decided: Vec<_> =
            stages_of(host, group).await?.into_iter().filter(is_decided).collect();
        let horizon = look(host, group, |reader| Ok(reader.horizon())).await?;
        for StageStatus { transaction, folds, state, .. } in decided {
            Threshold::FoldedKeys.crossed_if(folds > 0);
            let (keys, bytes) = (Threshold::FoldedKeys.of(STAGED_KEYS) as u32, STAGED_BYTES as u32);
            let keeps_versions = matches!(state, StageState::Committed(at) if at > horizon);
            let fold = StageCommand::Fold { transaction, keys, bytes, keeps_versions };
            let pace = Pace::begin(host, group);
            match host.write(group, Command::Stage(fold)).await {
                Ok(_) => has_folded = true,
                Err(RequestError::NoSpace) => continue,
                Err(error) => return Err(error.to_string()),
            }
            pace.rest(host).await;
        }
    }
    Ok(())
}

/// The stages in the groups that a member leads, with how often each was found as it is.
#[derive(Default)]
pub(crate) struct OrphanedStages(BTreeMap<(GroupId, u128), (StageStatus, u32)>);

impl OrphanedStages {
    /// Discards or folds the stages that make no progress. Call it each [`CLEANUP_INTERVAL`].
    pub(crate) async fn look(&mut self, host: &SharedHost, tables: &Arc<Tables>) {
        let before = std::mem::take(&mut self.0);
        let Some(routes) = tables.routes() else { return };
        for group in routes.groups().iter().copied().filter(|group| host.leads(*group).is_some()) {
            for stage in stages_of(&**host, group).await.unwrap_or_default() {
                let name = (group, stage.transaction);
                let known = before.get(&name).filter(|(known, _)| *known == stage);
                let times = known.map_or(0, |(_, times)| times + 1);
                let is_silent =
                    stage.state == StageState::Open && CLEANUP_INTERVAL * times >= STAGE_TIMEOUT;
                if is_silent || (is_decided(&stage) && times > 0) {
                    let (tables, ending, stage) = (tables.clone(), host.clone(), stage.clone());
                    host.spawn(Box::pin(async move {
                        if !is_silent || discard_if_silent(&*ending, group, &stage).await.is_ok() {
                            tables.fold(&*ending, group).await;
                        }
                    }));
                }
                self.0.insert(name, (stage, times));
            }
        }
    }
}
