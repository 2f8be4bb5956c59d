//! Slots in backups and restores. A range that moves can be missing from all snapshots: its
//! target's was taken too early, and its source's too late. Such a backup is taken again.
//!
//! A new cluster repairs all ranges when it starts (`redis_slot_tasks`), so no range is changed
//! here.

use super::topology::listed;
use crate::service::restored_dates;
use clocks::GroupId;
use node::{Agreement, BackupRules, NewCluster, Snapshots, Turn};
use redis_slot_tasks::without_copy;
use std::collections::BTreeMap;
use std::sync::Arc;
use store::{Engine, EngineError, Parcel, StoreFailure};
use structures::Reader;

pub(super) struct SlotRules;

impl BackupRules for SlotRules {
    fn begin(&self, _: &Arc<dyn Engine>, groups: &[GroupId]) -> Result<Agreement, StoreFailure> {
        let own = groups.to_vec();
        let check = Box::new(move |snapshots: &Snapshots| has_all(&own, snapshots));
        Ok(Agreement { early: Vec::new(), turn: Turn::Second, check })
    }

    fn refounding(
        &self,
        engine: &Arc<dyn Engine>,
        groups: &[GroupId],
        new: &NewCluster<'_>,
    ) -> Result<BTreeMap<GroupId, Parcel>, StoreFailure> {
        if let Some(map) = cluster::Reader::open(engine)?.slot_map()?.filter(|_| !new.is_cut()) {
            let readers = groups.iter().map(|group| Reader::open(engine, *group));
            let lost = listed(without_copy(&map, &readers.collect::<Result<Vec<_>, _>>()?)?);
            if !lost.is_empty() {
                tracing::warn!("the new cluster lacks the keys of the slots {lost}");
            }
        }
        Ok(restored_dates(groups, new))
    }
}

fn has_all(groups: &[GroupId], snapshots: &Snapshots) -> Result<bool, StoreFailure> {
    let core = cluster::Reader::from(snapshots[&GroupId::CONSISTENT_CORE].view());
    let Some(map) = core.slot_map()? else { return Ok(true) };
    let readers = groups.iter().map(|group| Reader::of(&snapshots[group].view()));
    let missing = listed(without_copy(&map, &readers.collect::<Result<Vec<_>, _>>()?)?);
    if missing.is_empty() {
        return Ok(true);
    }
    let why = format!("no group has all keys of the slots {missing} just now: see quorate slots");
    Err(EngineError(why).into())
}
