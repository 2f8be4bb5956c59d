//! MemberList: the members of the cluster, as of the last applied entry of the consistent core.
//!
//! Kept in memory, because the thread of the log machine needs it and must not wait for the engine,
//! which may be writing.

use crate::handle::{NodeHandle, Shared};
use clocks::{LogIndex, NodeId};
use cluster::{AvailableDatabases, ListedMember, Member, MemberTable, Reader, WriteFence};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::{Engine, StoreFailure};
use tokio::sync::watch;

/// The members; empty until the first entry was applied.
#[derive(Debug, Default)]
pub struct MemberList {
    /// Ascending by id.
    pub members: Vec<ListedMember>,
    /// Former members. Their ids are never used again.
    pub removed: BTreeSet<NodeId>,
    /// The feature level that all members support.
    pub feature_level: u32,
    /// The last change of the member table.
    pub changed_at: LogIndex,
    /// The region of each member that has said it.
    pub regions: BTreeMap<NodeId, String>,
    /// Redis' databases that each member changes alone.
    pub available: AvailableDatabases,
    /// Whether writes are rejected, since a standby takes the place of this cluster.
    pub is_fenced: bool,
}

impl MemberList {
    /// Reads the member_list, and the member table if there is one yet.
    pub(crate) fn read(
        engine: &Arc<dyn Engine>,
    ) -> Result<(MemberList, Option<MemberTable>), StoreFailure> {
        let core = Reader::open(engine)?;
        let table = core.member_table()?;
        let removed = table.as_ref().map_or_else(BTreeSet::new, |table| table.removed.clone());
        let feature_level = core.feature_level();
        let (members, available) = (core.listed_members()?, core.available_databases()?);
        let of_table = table.as_ref().map(|table| (table.changed_at, table.regions.clone()));
        let (changed_at, regions) = of_table.unwrap_or_default();
        let is_fenced = core.write_fence()? != WriteFence::Open;
        let list = MemberList {
            members,
            removed,
            feature_level,
            changed_at,
            regions,
            available,
            is_fenced,
        };
        Ok((list, table))
    }

    /// The member with this id.
    pub(crate) fn member(&self, id: NodeId) -> Option<&Member> {
        self.members.iter().map(|listed| &listed.member).find(|member| member.id == id)
    }
}

impl NodeHandle {
    /// The members, and notices of their changes. Do not keep it borrowed: the applier waits for
    /// that.
    #[must_use]
    pub fn members(&self) -> watch::Receiver<MemberList> {
        self.shared.member_list.subscribe()
    }

    /// A member for the log: its name and its id, as `quorate status` shows them.
    #[must_use]
    pub fn title_of(&self, member: NodeId) -> String {
        self.shared.title_of(member)
    }

    /// All members but this one.
    #[must_use]
    pub fn other_member_ids(&self) -> Vec<NodeId> {
        let listed = self.shared.member_list.borrow();
        let ids = listed.members.iter().map(|listed| listed.member.id);
        ids.filter(|id| *id != self.member_id()).collect()
    }
}

impl Shared {
    pub(crate) fn title_of(&self, id: NodeId) -> String {
        match self.member_list.borrow().member(id).filter(|member| !member.name.is_empty()) {
            Some(member) => format!("{} ({id})", member.name),
            None => id.to_string(),
        }
    }
}
