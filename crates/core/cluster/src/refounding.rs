//! Turns the consistent core of an old cluster into that of a new one, which begins with the old
//! one's data.
//!
//! The founded groups and the topics stay. The old members go, and the new cluster's founders
//! become the voters of every group that gets no placement.

use crate::consistent_core::{OWN_RECORD, kind, put};
use crate::key_layout::{
    ADDRESSES, DRAINED, MEMBERS, META_CLUSTER, META_FENCE, META_TOPICS, REMOVED_MEMBERS,
};
use crate::{Member, Reader, available_databases, group_table, slot_map};
use bytes::Bytes;
use clocks::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::codec::get_u64;
use store::{
    Batch, Engine, EngineSnapshot, KeptState, Parcel, StateMachine, StoreFailure, StoreLimits,
    as_slices, reset_state,
};

/// Ids of partitions that are skipped. A group may hold records of a partition that this member's
/// core had not heard of yet, and no other partition may get that id.
const SKIPPED_PARTITIONS: u64 = 1 << 16;

/// The replicas of some founded groups, each beginning with the member that is to lead.
pub type Placements = BTreeMap<GroupId, Vec<NodeId>>;

/// The parameter of `Machine::refound` for the consistent core.
#[derive(Clone, Debug)]
pub(crate) struct NewBeginning {
    founders: Vec<Member>,
    placements: Placements,
    feature_level: u32,
}

/// Durably turns the core into the first one of a new cluster with these founders, of which it
/// knows ids and peer addresses. The data that the cluster begins with may already use formats of
/// `feature_level`, so the level does not fall. Repeating it is harmless.
///
/// # Errors
/// If the engine fails.
pub fn refound(
    engine: &Arc<dyn Engine>,
    feature_level: u32,
    founders: &[Member],
) -> Result<(), StoreFailure> {
    refound_placed(engine, feature_level, founders, Placements::new())
}

/// The same, for a cluster in which only some founders begin with these groups.
///
/// # Errors
/// If the engine fails.
pub fn refound_placed(
    engine: &Arc<dyn Engine>,
    feature_level: u32,
    founders: &[Member],
    placements: Placements,
) -> Result<(), StoreFailure> {
    let core = GroupId::CONSISTENT_CORE;
    if Reader::open(engine)?.applied().index > 0 {
        let how = NewBeginning { founders: founders.to_vec(), placements, feature_level };
        let limits = StoreLimits::default();
        let mut machine = StateMachine::open(Arc::clone(engine), core, kind(), limits)?;
        return machine.refound(&Parcel::new(how));
    }
    // There was no core, as in a backup without founded groups. Every build supports level 1, so it
    // need not be stored.
    let keep = (feature_level > 1).then(|| {
        let own = Bytes::from_static(&OWN_RECORD);
        KeptState { own, feature_level }
    });
    reset_state(engine, core, keep)
}

impl NewBeginning {
    pub(crate) fn apply(&self, batch: &mut Batch) -> Result<(), StoreFailure> {
        for space in [MEMBERS, REMOVED_MEMBERS, DRAINED, ADDRESSES] {
            let bounds = batch.layout.space_bounds(space);
            let (from, to) = as_slices(&bounds);
            let old = batch.overlay.scan(from, to).collect::<Result<Vec<_>, _>>()?;
            old.into_iter().for_each(|(key, _)| batch.overlay.delete(key));
        }
        batch.overlay.delete(batch.layout.meta(META_CLUSTER));
        self.founders.iter().for_each(|founder| put(batch, founder));
        let voters: BTreeSet<NodeId> = self.founders.iter().map(|founder| founder.id).collect();
        for mut group in group_table::read(&batch.overlay, batch.layout)?.into_values() {
            group.placement = self.placements.get(&group.id).cloned().unwrap_or_default();
            group.copies.clear();
            group.voters = match group.placement.is_empty() {
                true => voters.clone(),
                false => group.placement.iter().copied().collect(),
            };
            group_table::put(batch, &group);
        }
        available_databases::refound(batch, &voters)?;
        slot_map::refound(batch)?;
        batch.overlay.delete(batch.layout.meta(META_FENCE));
        let counter = batch.layout.meta(META_TOPICS);
        if let Some(mut record) = batch.overlay.get(&counter)? {
            let corrupt = |_| StoreFailure::CorruptState {
                group: batch.layout.group,
                record: "the counter of partitions",
            };
            let next = get_u64(&mut record).map_err(corrupt)?.saturating_add(SKIPPED_PARTITIONS);
            batch.overlay.put(counter, Bytes::copy_from_slice(&next.to_be_bytes()));
        }
        batch.feature_level = batch.feature_level.max(self.feature_level);
        batch.hash.note("refounded", &batch.feature_level.to_be_bytes());
        Ok(())
    }
}
