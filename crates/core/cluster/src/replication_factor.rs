//! Replication Factor: how many members vote in each founded group.
//!
//! It has a record of its own beside the member table, so a restored cluster keeps it.
//!
//! Not here: choosing these members (`replica`, placement).

use crate::command::ClusterError;
use crate::key_layout::META_REPLICATION;
use crate::member_table::{MembershipRefusal, Table};
use bytes::Bytes;
use store::{Batch, DecodeError, EngineSnapshot, Layout, Stop, StoreFailure};

/// The feature level from which on the factor can be set.
pub const REPLICATION_LEVEL: u32 = 6;

/// An even number of voters survives no more failures than one voter less.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReplicationFactor {
    #[default]
    Three = 3,
    Five = 5,
}

impl ReplicationFactor {
    /// `None` unless it is 3 or 5.
    #[must_use]
    pub fn new(voters: u32) -> Option<ReplicationFactor> {
        [Self::Three, Self::Five].into_iter().find(|factor| *factor as u32 == voters)
    }

    /// The voters of a group, if the cluster has as many.
    #[must_use]
    pub const fn voters(self) -> usize {
        self as usize
    }

    pub(crate) fn decode(record: &[u8]) -> Result<ReplicationFactor, DecodeError> {
        let voters = <[u8; 1]>::try_from(record).ok();
        let factor = voters.and_then(|[voters]| ReplicationFactor::new(voters.into()));
        factor.ok_or(DecodeError("a replication factor is unknown"))
    }
}

/// A higher factor needs as many voters that have started. The cluster may have fewer later, as
/// while a member is replaced.
pub(crate) fn set(batch: &mut Batch, factor: ReplicationFactor) -> Result<(), Stop> {
    let rises = factor > read(&batch.overlay, batch.layout)?;
    if rises && Table::at(batch)?.started()?.len() < factor.voters() {
        return Err(ClusterError::Membership(MembershipRefusal::NotEnoughStarted).into());
    }
    let record = Bytes::copy_from_slice(&[factor as u8]);
    batch.hash.note("replication factor", &record);
    batch.overlay.put(batch.layout.meta(META_REPLICATION), record);
    Ok(())
}

pub(crate) fn read(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<ReplicationFactor, StoreFailure> {
    let Some(record) = snapshot.get(&layout.meta(META_REPLICATION))? else {
        return Ok(ReplicationFactor::default());
    };
    let corrupt =
        |_| StoreFailure::CorruptState { group: layout.group, record: "the replication factor" };
    ReplicationFactor::decode(&record).map_err(corrupt)
}
