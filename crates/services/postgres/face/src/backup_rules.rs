//! Tables in backups and restores. They know which effects were delivered to other services, so
//! their snapshots come first. A restored cluster goes back to the last timestamp that all groups
//! with tables had reached, if they disagree about a transaction.

use clocks::GroupId;
use node::{Agreement, BackupRules, NewCluster, NodeHandle, Pending, Snapshots, Turn};
use sql_rows::{Command, Reader, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, EngineError, Parcel, StoreFailure};
use table_tasks::last_rounds;

/// A backup is possible without a majority, so it does not wait long for one.
const TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) struct TableRules;

impl BackupRules for TableRules {
    fn prepare(&self, node: NodeHandle, groups: Vec<GroupId>) -> Pending<Result<(), StoreFailure>> {
        Box::pin(align_clocks(node, groups))
    }

    fn begin(
        &self,
        engine: &Arc<dyn Engine>,
        groups: &[GroupId],
    ) -> Result<Agreement, StoreFailure> {
        let (engine, own) = (Arc::clone(engine), groups.to_vec());
        let check = Box::new(move |snapshots: &Snapshots| agree(&engine, &own, snapshots));
        Ok(Agreement { early: groups.to_vec(), turn: Turn::First, check })
    }

    fn refounding(
        &self,
        engine: &Arc<dyn Engine>,
        groups: &[GroupId],
        new: &NewCluster<'_>,
    ) -> Result<BTreeMap<GroupId, Parcel>, StoreFailure> {
        if new.is_cut() {
            let as_it_is = |group: &GroupId| (*group, Parcel::new(sql_rows::Refounding::default()));
            return Ok(groups.iter().map(as_it_is).collect());
        }
        let (lost, kept): (Vec<_>, Vec<_>) =
            open(engine, groups)?.into_iter().partition(|(group, _)| new.missing.contains(group));
        let changes = sql_rows::refounding(&kept, &lost)?.into_iter();
        Ok(changes.map(|(group, how)| (group, Parcel::new(how))).collect())
    }
}

fn open(
    engine: &Arc<dyn Engine>,
    groups: &[GroupId],
) -> Result<Vec<(GroupId, Reader)>, StoreFailure> {
    groups.iter().map(|group| Ok((*group, Reader::open(engine, *group)?))).collect()
}

/// Has groups that are behind catch up with the others, as far as this is possible now.
async fn align_clocks(node: NodeHandle, groups: Vec<GroupId>) -> Result<(), StoreFailure> {
    let engine = Arc::clone(node.engine());
    // Groups without a copy here are read from other members.
    let reading = tokio::task::spawn_blocking(move || {
        let clock = |group: GroupId| Ok((group, Reader::open(&engine, group)?.clock()));
        groups.into_iter().map(clock).collect::<Result<Vec<_>, StoreFailure>>()
    });
    let clocks =
        reading.await.map_err(|error| EngineError(format!("a read has ended: {error}")))??;
    let newest = clocks.iter().map(|(_, clock)| *clock).max().unwrap_or_default();
    // A group that nothing was moved to has no clock yet.
    let is_behind = |clock: Timestamp| clock.0 > 0 && clock < newest;
    for (group, _) in clocks.into_iter().filter(|(_, clock)| is_behind(*clock)) {
        if let Err(error) = node.write(group, Command::Advance(newest), TIMEOUT).await {
            tracing::info!(%group, "a backup begins without the group's last moments: {error}");
        }
    }
    Ok(())
}

fn agree(
    engine: &Arc<dyn Engine>,
    groups: &[GroupId],
    snapshots: &Snapshots,
) -> Result<bool, StoreFailure> {
    let tables = groups.iter().map(|group| Ok((*group, Reader::of(snapshots[group].view())?)));
    let tables = tables.collect::<Result<Vec<_>, StoreFailure>>()?;
    // If no round of effects has begun since, no other group knows a later one.
    let is_last = match tables.first() {
        Some((group, then)) => last_rounds(then)? == last_rounds(&Reader::open(engine, *group)?)?,
        None => true,
    };
    Ok(is_last && sql_rows::agree(&tables)?)
}
