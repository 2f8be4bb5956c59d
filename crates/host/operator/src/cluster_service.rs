//! The Cluster service: lists the members and changes them. A change is answered once every group
//! has adopted it.

use crate::membership;
use crate::strict_reconfiguration::Electorate;
use clocks::{GroupId, NodeId};
use cluster::{Command, ListedMember, Member, Outcome};
use etcd::wire::keyspace_reply::Answerer;
use etcd::wire::{errors, pb};
use etcd::{Admitted, Deadline, refusal};
use etcd_api::etcdserverpb::cluster_server::Cluster;
use node::random_bytes;
use node::{NodeHandle, Release};
use std::time::{Duration, Instant};
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status};

const NOT_HANDED_OVER: &str = "quorate: the node has changes of active-active databases that no \
     other one has yet; remove it again in a moment, or stop it before to lose them";

/// How long a promotion waits for the learner to catch up, and the pause between attempts.
const LEARNER_TIMEOUT: Duration = Duration::from_secs(2);
const LEARNER_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) struct ClusterService {
    handle: NodeHandle,
}

impl ClusterService {
    pub(crate) fn new(handle: NodeHandle) -> ClusterService {
        ClusterService { handle }
    }

    /// A header without a revision, as etcd has it for these replies.
    fn header(&self) -> Option<pb::ResponseHeader> {
        let handle = &self.handle;
        let answerer = Answerer { cluster_id: handle.cluster_id(), member: handle.member_id() };
        Some(answerer.header(0, handle.term(GroupId::KEYSPACE)))
    }

    /// The members in the consistent core. Until the first change of members, this includes
    /// founders that have not registered yet. They are listed without name and client URLs, as etcd
    /// lists members that never started.
    fn members(&self) -> Result<Vec<pb::Member>, Status> {
        let reader = self.handle.cluster();
        let read = reader.and_then(|reader| Ok((reader.listed_members()?, reader.member_table()?)));
        let (mut members, table) = read.map_err(|failure| refusal::failed_read(&failure))?;
        let founders = self.handle.identity().founders.iter().filter(|_| table.is_none());
        for (id, address) in founders {
            if members.iter().all(|listed| listed.member.id != *id) {
                let peer_addresses = vec![address.clone()];
                let member = Member { id: *id, peer_addresses, ..Member::default() };
                members.push(ListedMember { member, learner: false });
            }
        }
        members.sort_by_key(|listed| listed.member.id);
        Ok(self.listed(members))
    }

    fn listed(&self, members: Vec<ListedMember>) -> Vec<pb::Member> {
        let scheme = self.handle.identity().peer_scheme;
        members.into_iter().map(|member| membership::member(member, scheme)).collect()
    }

    /// The voters whose connections must be healthy for a change; `None` if the strict check is
    /// off.
    fn electorate(&self) -> Result<Option<(Vec<NodeId>, Electorate)>, Status> {
        let members = self.members()?.into_iter().filter(|member| !member.is_learner);
        let voters: Vec<NodeId> = members.map(|member| NodeId(member.id)).collect();
        let connected_for = |voter| self.handle.connected_for(voter);
        let electorate = Electorate::seen_by(self.handle.member_id(), &voters, connected_for);
        Ok(electorate.map(|electorate| (voters, electorate)))
    }

    /// Changes the members, and returns the new list.
    async fn change(
        &self,
        admitted: &Admitted,
        metadata: &MetadataMap,
        command: Command,
    ) -> Result<Vec<pb::Member>, Status> {
        let deadline = Deadline::of(metadata, &self.handle);
        // Check the role here: the keyspace has the users, and the consistent core, which applies
        // this command, does not know them.
        let deadline = admitted.require_root_now(&self.handle, deadline).await?;
        let group = GroupId::CONSISTENT_CORE;
        match self.handle.write(group, command, deadline.timeout).await {
            Ok(Outcome::Members(members)) => Ok(self.listed(members)),
            Ok(_) => Err(Status::internal("quorate: the outcome belongs to another command")),
            Err(error) => Err(refusal::status(deadline.explain(error))),
        }
    }
}

#[tonic::async_trait]
impl Cluster for ClusterService {
    async fn member_list(
        &self,
        request: Request<pb::MemberListRequest>,
    ) -> Result<Response<pb::MemberListResponse>, Status> {
        let (metadata, _, message) = request.into_parts();
        if message.linearizable {
            let deadline = Deadline::of(&metadata, &self.handle);
            let group = GroupId::CONSISTENT_CORE;
            let barrier = self.handle.read_barrier(group, deadline.timeout).await;
            barrier.map_err(|error| refusal::status(deadline.explain(error)))?;
        }
        let (header, members) = (self.header(), self.members()?);
        Ok(Response::new(pb::MemberListResponse { header, members }))
    }

    async fn member_add(
        &self,
        request: Request<pb::MemberAddRequest>,
    ) -> Result<Response<pb::MemberAddResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, message) = request.into_parts();
        if let Some((_, electorate)) = self.electorate()? {
            electorate.may_add().map_err(refusal::status)?;
        }
        let (id, scheme) = (draw_id()?, self.handle.identity().peer_scheme);
        let command = membership::add(id, &message, scheme).map_err(refusal::status)?;
        let members = self.change(&admitted, &metadata, command).await?;
        let member = members.iter().find(|member| member.id == id.0).cloned();
        let header = self.header();
        Ok(Response::new(pb::MemberAddResponse { header, member, members }))
    }

    async fn member_remove(
        &self,
        request: Request<pb::MemberRemoveRequest>,
    ) -> Result<Response<pb::MemberRemoveResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, message) = request.into_parts();
        let removed = NodeId(message.id);
        if let Some((voters, electorate)) = self.electorate()?
            && voters.contains(&removed)
            && (removed == self.handle.member_id() || self.handle.connected_for(removed).is_some())
        {
            electorate.may_remove().map_err(refusal::status)?;
        }
        admitted.require_root_now(&self.handle, Deadline::of(&metadata, &self.handle)).await?;
        if self.handle.release_member(removed).await == Release::Unfinished {
            self.handle.keep_member(removed).await;
            return Err(Status::unavailable(NOT_HANDED_OVER));
        }
        let changed = self.change(&admitted, &metadata, membership::remove(&message)).await;
        if changed.is_err() {
            self.handle.keep_member(removed).await;
        }
        let members = changed?;
        Ok(Response::new(pb::MemberRemoveResponse { header: self.header(), members }))
    }

    async fn member_update(
        &self,
        request: Request<pb::MemberUpdateRequest>,
    ) -> Result<Response<pb::MemberUpdateResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, message) = request.into_parts();
        let scheme = self.handle.identity().peer_scheme;
        let command = membership::update(&message, scheme).map_err(refusal::status)?;
        let members = self.change(&admitted, &metadata, command).await?;
        Ok(Response::new(pb::MemberUpdateResponse { header: self.header(), members }))
    }

    async fn member_promote(
        &self,
        request: Request<pb::MemberPromoteRequest>,
    ) -> Result<Response<pb::MemberPromoteResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, message) = request.into_parts();
        let begun = Instant::now();
        let members = loop {
            match self.change(&admitted, &metadata, membership::promote(&message)).await {
                // A learner that just started may be in sync without having reported it.
                Err(status)
                    if status.message() == errors::LEARNER_NOT_READY.message
                        && begun.elapsed() < LEARNER_TIMEOUT => {}
                changed => break changed?,
            }
            tokio::time::sleep(LEARNER_INTERVAL).await;
        };
        Ok(Response::new(pb::MemberPromoteResponse { header: self.header(), members }))
    }
}

/// Draws a random id for a member. The consistent core refuses an id that was used before.
fn draw_id() -> Result<NodeId, Status> {
    let drawn = random_bytes()
        .map_err(|error| Status::internal(format!("quorate: cannot read /dev/urandom: {error}")))?;
    Ok(NodeId(u64::from_be_bytes(drawn).max(1)))
}
