//! Reads the state of the consistent core at one moment, on any thread.

use crate::available_databases::{self, AvailableDatabases};
use crate::budget_table::{self, BudgetTable};
use crate::consistent_core::members;
use crate::group_table::{self, GroupTable};
use crate::member_table::{self, ListedMember, MemberTable};
use crate::partition_moves::{self, PartitionMove};
use crate::partition_spread;
use crate::replication_factor::{self, ReplicationFactor};
use crate::slot_map::{self, SlotMap};
use crate::topic_table::{self, PartitionPlace, Topic};
use crate::write_fence::{self, WriteFence};
use crate::{FaceAddress, Member};
use bytes::Bytes;
use clocks::{GroupId, LogPosition, NodeId};
use std::collections::BTreeSet;
use std::sync::Arc;
use store::{Engine, SessionId, StateView, StoreFailure};

/// Holds a snapshot of the engine, so drop it soon.
pub struct Reader {
    view: StateView,
}

impl From<StateView> for Reader {
    fn from(view: StateView) -> Reader {
        Reader { view }
    }
}

impl Reader {
    /// The state as of the engine's last write.
    ///
    /// # Errors
    /// If the engine fails or this version cannot read the state.
    pub fn open(engine: &Arc<dyn Engine>) -> Result<Reader, StoreFailure> {
        StateView::open(engine, GroupId::CONSISTENT_CORE).map(Reader::from)
    }

    /// Position of the last entry applied.
    #[must_use]
    pub fn applied(&self) -> LogPosition {
        self.view.applied()
    }

    /// The chain hash after the last applied entry.
    #[must_use]
    pub fn chain_hash(&self) -> u64 {
        self.view.chain_hash()
    }

    /// The feature level of the cluster.
    #[must_use]
    pub fn feature_level(&self) -> u32 {
        self.view.feature_level()
    }

    /// The last applied membership, as encoded in the log.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn membership(&self) -> Result<Option<Bytes>, StoreFailure> {
        self.view.membership()
    }

    /// The sessions that are open.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn sessions(&self) -> Result<Vec<SessionId>, StoreFailure> {
        self.view.sessions()
    }

    /// The members, ascending by id.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn members(&self) -> Result<Vec<Member>, StoreFailure> {
        members(self.view.snapshot(), self.view.layout())
    }

    /// The members, ascending by id, and whether each is a voter or a learner.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn listed_members(&self) -> Result<Vec<ListedMember>, StoreFailure> {
        member_table::listed(self.view.snapshot(), self.view.layout())
    }

    /// The members that every group must have. `None` before the first change: then these are the
    /// founding members.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn member_table(&self) -> Result<Option<MemberTable>, StoreFailure> {
        member_table::read_table(self.view.snapshot(), self.view.layout())
    }

    /// How many members are to vote in each founded group.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn replication_factor(&self) -> Result<ReplicationFactor, StoreFailure> {
        replication_factor::read(self.view.snapshot(), self.view.layout())
    }

    /// Whether `id` belongs to a removed member. Such ids are never used again.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn is_removed_member(&self, id: NodeId) -> Result<bool, StoreFailure> {
        member_table::is_removed(self.view.snapshot(), self.view.layout(), id)
    }

    /// The groups that were created while the cluster ran.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn groups(&self) -> Result<GroupTable, StoreFailure> {
        group_table::read(self.view.snapshot(), self.view.layout())
    }

    /// Redis' databases that each member changes alone, by their indexes.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn available_databases(&self) -> Result<AvailableDatabases, StoreFailure> {
        available_databases::read(self.view.snapshot(), self.view.layout())
    }

    /// Whether the cluster rejects writes.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn write_fence(&self) -> Result<WriteFence, StoreFailure> {
        let last = write_fence::read(self.view.snapshot(), self.view.layout())?;
        Ok(last.map_or(WriteFence::Open, |change| change.fence))
    }

    /// The storage budgets.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn budgets(&self) -> Result<BudgetTable, StoreFailure> {
        budget_table::read(self.view.snapshot(), self.view.layout())
    }

    /// Where Redis Cluster's slots are. `None` until a client has used them.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn slot_map(&self) -> Result<Option<SlotMap>, StoreFailure> {
        slot_map::read(self.view.snapshot(), self.view.layout())
    }

    /// The registered addresses of a member for the clients of each protocol.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn addresses(&self, id: NodeId) -> Result<Vec<FaceAddress>, StoreFailure> {
        member_table::read_addresses(self.view.snapshot(), self.view.layout(), id)
    }

    /// A topic by its id.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn topic(&self, id: u128) -> Result<Option<Topic>, StoreFailure> {
        topic_table::read(self.view.snapshot(), self.view.layout(), id)
    }

    /// A topic by its name.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn topic_named(&self, name: &str) -> Result<Option<Topic>, StoreFailure> {
        match topic_table::id_of(self.view.snapshot(), self.view.layout(), name)? {
            Some(id) => self.topic(id),
            None => Ok(None),
        }
    }

    /// Every topic, ordered by name.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn topics(&self) -> Result<Vec<Topic>, StoreFailure> {
        topic_table::all(self.view.snapshot(), self.view.layout())
    }

    /// The partitions that move to another group, or have moved and left records behind.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn partition_moves(&self) -> Result<Vec<PartitionMove>, StoreFailure> {
        partition_moves::all(self.view.snapshot(), self.view.layout())
    }

    /// The indexes of a topic's partitions that an operator has placed.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn placed_by_hand(&self, topic: &Topic) -> Result<BTreeSet<u32>, StoreFailure> {
        partition_spread::placed_by_hand(self.view.snapshot(), self.view.layout(), topic)
    }

    /// The number of groups for which the topics were last balanced; zero if they never were.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn balanced_groups(&self) -> Result<u32, StoreFailure> {
        partition_spread::balanced_groups(self.view.snapshot(), self.view.layout())
    }

    /// The partitions of deleted topics whose records may still exist in their groups.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn abandoned_partitions(&self) -> Result<Vec<PartitionPlace>, StoreFailure> {
        topic_table::abandoned(self.view.snapshot(), self.view.layout())
    }
}
