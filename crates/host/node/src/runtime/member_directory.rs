//! Facts about other members. The consistent core is the first source. Until it lists a member, the
//! data directory is, which records the members known at the first start.

use crate::peers::{BoxFuture, MemberDirectory};
use crate::storage::directory_identity::KnownMember;
use crate::{NodeHandle, Release};
use clocks::{GroupId, NodeId};
use cluster::{Command, ListedMember, MembershipCommand};
use peer::{DiscoveredMember, HealthReport};
use std::time::Duration;

/// Time limit for the leader's confirmation; shorter than that of a handshake.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit for all groups to adopt a change of the members.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct ConsistentCoreDirectory {
    pub(super) handle: NodeHandle,
    pub(super) known: Vec<KnownMember>,
}

impl MemberDirectory for ConsistentCoreDirectory {
    fn addresses(&self, member: NodeId) -> Vec<String> {
        match self.handle.shared.member_list.borrow().member(member) {
            Some(known) if !known.peer_addresses.is_empty() => bare(&known.peer_addresses),
            _ => {
                let known = self.known.iter().filter(|known| known.id == member);
                known.map(|known| known.address.clone()).collect()
            }
        }
    }

    fn title(&self, member: NodeId) -> String {
        self.handle.shared.title_of(member)
    }

    fn directory_id(&self, member: NodeId) -> u128 {
        let member_list = self.handle.shared.member_list.borrow();
        member_list.member(member).map_or(0, |known| known.directory_id)
    }

    fn feature_level(&self) -> u32 {
        self.handle.shared.member_list.borrow().feature_level
    }

    fn is_removed(&self, member: NodeId) -> bool {
        self.handle.shared.member_list.borrow().removed.contains(&member)
    }

    fn vacated_addresses(&self) -> Vec<(NodeId, String)> {
        let taken: Vec<String> = self.members().into_iter().flat_map(|it| it.addresses).collect();
        let is_vacated = |it: &&KnownMember| self.is_removed(it.id) && !taken.contains(&it.address);
        self.known.iter().filter(is_vacated).map(|it| (it.id, it.address.clone())).collect()
    }

    fn members(&self) -> Vec<DiscoveredMember> {
        let discovered = |ListedMember { member, learner }: &ListedMember| DiscoveredMember {
            id: member.id,
            has_started: member.directory_id != 0,
            is_learner: *learner,
            name: member.name.clone(),
            addresses: bare(&member.peer_addresses),
        };
        self.handle.shared.member_list.borrow().members.iter().map(discovered).collect()
    }

    fn health(&self) -> BoxFuture<'_, Result<HealthReport, String>> {
        Box::pin(crate::storage::repair::health_of(&self.handle))
    }

    fn founders(&self) -> Vec<(NodeId, String)> {
        self.handle.identity().founders.clone()
    }

    fn change(&self, change: MembershipCommand) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let node = &self.handle;
            let write = async |change| {
                let command = Command::Membership(change);
                let written = node.write(GroupId::CONSISTENT_CORE, command, CHANGE_TIMEOUT).await;
                written.map(drop).map_err(|error| error.to_string())
            };
            let MembershipCommand::Remove { id } = change else { return write(change).await };
            let removed = match node.release_member(id).await {
                Release::Unfinished => Err("it still has writes that no other node has".to_owned()),
                _ => write(change).await,
            };
            if removed.is_err() {
                node.keep_member(id).await;
            }
            removed
        })
    }

    fn settle(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async {
            let barrier = self.handle.read_barrier(GroupId::CONSISTENT_CORE, SETTLE_TIMEOUT).await;
            barrier.map_err(|error| format!("it cannot say who the nodes are: {error}"))
        })
    }
}

/// Removes the scheme from addresses.
fn bare(addresses: &[String]) -> Vec<String> {
    let bare = |address: &String| match address.split_once("://") {
        Some((_, bare)) => bare.to_owned(),
        None => address.clone(),
    };
    addresses.iter().map(bare).collect()
}
