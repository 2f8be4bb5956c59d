//! A backup that is one instant of all groups: snapshots in any order, then a consistent cut, then
//! the entries between each snapshot and the cut.
//!
//! Those entries are moments old, so the leaders' logs have them. If one does not, the attempt is
//! repeated. Not here: the cut itself (`archive`).

use super::backup_file::{GroupLog, Opening};
use super::backup_moment::blocking;
use crate::NodeHandle;
use crate::service::left_out_kinds;
use archive::{Cutter, Error, TakenCut, entries};
use clocks::{GroupId, LogPosition};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use tasks::join::all;

/// How long a backup tries to get a cut.
const CUT_TIMEOUT: Duration = Duration::from_secs(30);
/// Bytes of one group's entries that a backup keeps in memory.
const LOG_BYTES_MAX: usize = 128 << 20;

impl NodeHandle {
    /// Opens all groups at one instant. `None` if no cut succeeds in time.
    pub(super) async fn open_at_cut(
        &self,
        groups: &BTreeSet<GroupId>,
        timeout: Duration,
    ) -> Option<(Opening, TakenCut)> {
        let (begun, mut cutter) = (Instant::now(), Cutter::default());
        loop {
            match self.try_cut(&mut cutter).await {
                Ok(opened) => return Some(opened),
                Err(error) if begun.elapsed() >= CUT_TIMEOUT || self.is_stopping() => {
                    tracing::warn!("a backup gets no consistent cut: {error}");
                    return None;
                }
                Err(error) => tracing::debug!("a backup repeats its cut: {error}"),
            }
            tokio::time::sleep(cutter.pause()).await;
            self.catch_up(groups.clone(), timeout).await;
        }
    }

    async fn try_cut(&self, cutter: &mut Cutter) -> Result<(Opening, TakenCut), Error> {
        let (engine, services) = (self.engine().clone(), self.shared.services.clone());
        let mut opening = blocking(move || Opening::of_all(&engine, &services)).await?;
        let cut = cutter.take(self, &left_out_kinds(&self.shared.services)).await?;
        let (opened, mut reading) = (opening.positions(), Vec::new());
        for (&group, at) in &cut.groups {
            reading.push(self.log_up_to(&opened, GroupId(group), at.position.into()));
        }
        let logs = all(reading).await.into_iter().collect::<Result<Vec<_>, _>>()?;
        opening.continue_with(logs, cut.feature_level);
        Ok((opening, cut))
    }

    async fn log_up_to(
        &self,
        opened: &BTreeMap<GroupId, LogPosition>,
        group: GroupId,
        last: LogPosition,
    ) -> Result<GroupLog, Error> {
        let behind = || Error::Unavailable(format!("this node is far behind in group {group}"));
        let mut after = *opened.get(&group).filter(|at| at.index > 0).ok_or_else(behind)?;
        let (mut runs, mut bytes) = (Vec::new(), 0);
        while after != last {
            let run = entries::fetch(self, group.0, after.into(), last.into()).await?;
            (after, bytes) = (run.through.into(), bytes + run.bytes.len());
            if bytes > LOG_BYTES_MAX {
                return Err(behind());
            }
            runs.push(run.bytes.freeze());
        }
        Ok(GroupLog { group, last, runs })
    }
}
