//! The Shards service: which members keep which groups, draining a member, moving a partition,
//! reviving and repairing groups, finalizing an upgrade, and thawing a clone.

use clocks::{GroupId, NodeId};
use cluster::{
    ClusterError, Command, MoveCommand, PartitionMove, RACK, REGION, Reader, Topic, TopicRefusal,
};
use etcd::{Admitted, Deadline, refusal};
use etcd_api::quorate::shards_server::Shards;
use etcd_api::quorate::{
    ClientAddress, DescribeShardsRequest, DescribeShardsResponse, DrainRequest, DrainResponse,
    FinalizeUpgradeRequest, FinalizeUpgradeResponse, MovePartitionRequest, MovePartitionResponse,
    PreviewRepairRequest, RepairServicesRequest, RepairServicesResponse, ReplicationGroup,
    ReviveGroupRequest, ReviveGroupResponse, SetReplicationFactorRequest,
    SetReplicationFactorResponse, ThawRequest, ThawResponse,
};
use node::{FinalizeError, Finalized, NodeHandle, RepairReport, RepairRequest};
use replica::{GroupRevival, GroupStatus, RequestError};
use std::collections::BTreeSet;
use std::time::Duration;
use store::StoreFailure;
use tokio::task::JoinHandle;
use tonic::{Request, Response, Status};

/// How long a request waits for the end of a move.
const MOVE_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct ShardService {
    handle: NodeHandle,
}

impl ShardService {
    pub(crate) fn new(handle: NodeHandle) -> ShardService {
        ShardService { handle }
    }

    /// The repair continues without its caller, since fenced groups serve no client.
    fn begin_repair(&self, request: RepairRequest) -> JoinHandle<Result<RepairReport, String>> {
        let node = self.handle.clone();
        tokio::spawn(async move { node.repair_services(request).await })
    }

    async fn repair(
        &self,
        request: RepairRequest,
    ) -> Result<Response<RepairServicesResponse>, Status> {
        let report = self.begin_repair(request).await.unwrap_or_else(|it| Err(it.to_string()));
        let RepairReport { done, unrepaired, is_incomplete: incomplete, needs_choice } =
            report.map_err(Status::aborted)?;
        Ok(Response::new(RepairServicesResponse { done, unrepaired, incomplete, needs_choice }))
    }

    /// A surviving voter of a leaderless group whose copy may be more current than this member's.
    fn uncompared(
        &self,
        group: &GroupStatus,
        compared: &[u64],
    ) -> Result<Option<NodeId>, StoreFailure> {
        let members = self.handle.cluster()?.listed_members()?;
        let mut others = members
            .iter()
            .map(|listed| listed.member.id)
            .filter(|id| *id != self.handle.member_id());
        Ok(others.find(|id| group.membership.is_voter(*id) && !compared.contains(&id.0)))
    }
}

#[tonic::async_trait]
impl Shards for ShardService {
    async fn describe_shards(
        &self,
        request: Request<DescribeShardsRequest>,
    ) -> Result<Response<DescribeShardsResponse>, Status> {
        let deadline = Deadline::of(request.metadata(), &self.handle);
        let status = self.handle.status(deadline.timeout).await;
        let status = status.map_err(|error| refusal::status(deadline.explain(error)))?;
        let core = self.handle.cluster();
        let read = core.and_then(|core| {
            Ok((
                core.groups()?,
                core.member_table()?,
                core.replication_factor()?,
                addresses(&core)?,
            ))
        });
        let (founded, table, factor, addresses) =
            read.map_err(|failure| refusal::failed_read(&failure))?;
        let holds = |group| self.handle.contents_of(group, founded.get(&group));
        let groups = status.groups.iter().map(|group| described(group, holds(group.group)));
        let drained = table.map(|table| table.drained).unwrap_or_default();
        Ok(Response::new(DescribeShardsResponse {
            groups: groups.collect(),
            drained: drained.into_iter().map(|member| member.0).collect(),
            addresses,
            replication_factor: factor as u32,
        }))
    }

    async fn set_replication_factor(
        &self,
        request: Request<SetReplicationFactorRequest>,
    ) -> Result<Response<SetReplicationFactorResponse>, Status> {
        let deadline = Deadline::of(request.metadata(), &self.handle);
        let deadline = Admitted::of(&request).require_root_now(&self.handle, deadline).await?;
        crate::replication::set_factor(&self.handle, request.get_ref().factor, deadline).await?;
        Ok(Response::new(SetReplicationFactorResponse {}))
    }

    async fn drain(
        &self,
        request: Request<DrainRequest>,
    ) -> Result<Response<DrainResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, DrainRequest { member, end }) = request.into_parts();
        let deadline = Deadline::of(&metadata, &self.handle);
        let deadline = admitted.require_root_now(&self.handle, deadline).await?;
        let command = Command::DrainMember { id: NodeId(member), drains: !end };
        let written = self.handle.write(GroupId::CONSISTENT_CORE, command, deadline.timeout).await;
        written.map_err(|error| refusal::status(deadline.explain(error)))?;
        Ok(Response::new(DrainResponse {}))
    }

    async fn move_partition(
        &self,
        request: Request<MovePartitionRequest>,
    ) -> Result<Response<MovePartitionResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, MovePartitionRequest { topic, partition, group }) = request.into_parts();
        let deadline = Deadline::of(&metadata, &self.handle);
        let deadline = admitted.require_root_now(&self.handle, deadline).await?;
        let read = |failure: StoreFailure| refusal::failed_read(&failure);
        let core = self.handle.cluster().map_err(read)?;
        let found = core.topic_named(&topic).map_err(read)?;
        let unknown = || Status::not_found(format!("there is no topic {topic}"));
        let found = found.ok_or_else(unknown)?;
        let (id, count) = (found.id, found.partitions.len());
        if partition as usize >= count {
            let last = count.saturating_sub(1);
            return Err(Status::not_found(format!("{topic} has the partitions 0 to {last}")));
        }
        let group = match group {
            0 => least_used(&core, id, partition).map_err(read)?,
            group => Some(GroupId(group)),
        };
        drop(core);
        let alone = || Status::failed_precondition("there is no other group with topics");
        let to = group.ok_or_else(alone)?;
        let command = Command::Moves(MoveCommand::Begin { topic: id, index: partition, to });
        let written = self.handle.write(GroupId::CONSISTENT_CORE, command, deadline.timeout).await;
        written.map_err(|error| match refused(&error) {
            Some(TopicRefusal::NoGroups) => {
                Status::not_found(format!("group {} holds no topics: see quorate shards", to.0))
            }
            Some(TopicRefusal::Moving) => Status::failed_precondition(
                "the partition is on its way to another group, and may wait for a transaction",
            ),
            _ => refusal::status(deadline.explain(error)),
        })?;
        let has_moved = || {
            let core = self.handle.cluster()?;
            let place = core.topic(id)?.and_then(|topic| place(&topic, partition));
            Ok::<_, StoreFailure>((place == Some(to), core.applied().index))
        };
        let max_wait = tokio::time::sleep(MOVE_TIMEOUT.min(deadline.timeout / 2));
        tokio::pin!(max_wait);
        loop {
            let (done, applied) = has_moved().map_err(read)?;
            if done {
                return Ok(Response::new(MovePartitionResponse { group: to.0, done }));
            }
            tokio::select! {
                () = self.handle.applied_beyond(GroupId::CONSISTENT_CORE, applied) => {}
                () = &mut max_wait => {
                    return Ok(Response::new(MovePartitionResponse { group: to.0, done }));
                }
            }
        }
    }

    async fn revive_group(
        &self,
        request: Request<ReviveGroupRequest>,
    ) -> Result<Response<ReviveGroupResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, ReviveGroupRequest { group, compared, defers_repair }) =
            request.into_parts();
        let deadline = Deadline::of(&metadata, &self.handle);
        let deadline = admitted.require_root_now(&self.handle, deadline).await?;
        let read = |failure: StoreFailure| refusal::failed_read(&failure);
        let status = self.handle.status(deadline.timeout).await;
        let groups = status.map_err(|error| refusal::status(deadline.explain(error)))?.groups;
        if let Some(own) = groups.iter().find(|one| one.group.0 == group && one.has_copy)
            && own.leader.is_none()
            && let Some(other) = self.uncompared(own, &compared).map_err(read)?
        {
            return Err(no_revival(group, GroupRevival::HasVoter(other)));
        }
        let topics = self.handle.cluster().and_then(|core| core.topics()).map_err(read)?;
        let revival = self.handle.revive_group(GroupId(group), deadline.timeout).await;
        match revival.map_err(|error| refusal::status(deadline.explain(error)))? {
            GroupRevival::Begun { last, is_fenced } => {
                if is_fenced && !defers_repair {
                    drop(self.begin_repair(RepairRequest::default()));
                }
                let partitions = partitions_in(&topics, GroupId(group));
                Ok(Response::new(ReviveGroupResponse {
                    last_entry: last,
                    fenced: is_fenced,
                    partitions,
                }))
            }
            refused => Err(no_revival(group, refused)),
        }
    }

    async fn repair_services(
        &self,
        request: Request<RepairServicesRequest>,
    ) -> Result<Response<RepairServicesResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, asked) = request.into_parts();
        let deadline = Deadline::of(&metadata, &self.handle);
        admitted.require_root_now(&self.handle, deadline).await?;
        self.repair(repair_request(asked)).await
    }

    async fn preview_repair(
        &self,
        request: Request<PreviewRepairRequest>,
    ) -> Result<Response<RepairServicesResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, PreviewRepairRequest { repair, revived }) = request.into_parts();
        let deadline = Deadline::of(&metadata, &self.handle);
        admitted.require_root_now(&self.handle, deadline).await?;
        let replicas = revived.iter().map(|one| (GroupId(one.group), NodeId(one.member)));
        let asked = repair_request(repair.unwrap_or_default());
        let dry_run = Some(replicas.collect());
        self.repair(RepairRequest { dry_run, acknowledges: false, ..asked }).await
    }

    async fn thaw(&self, request: Request<ThawRequest>) -> Result<Response<ThawResponse>, Status> {
        let admitted = Admitted::of(&request);
        let deadline = Deadline::of(request.metadata(), &self.handle);
        admitted.require_root_now(&self.handle, deadline).await?;
        let node = self.handle.clone();
        let thawed = tokio::task::spawn_blocking(move || node.thaw()).await;
        let thawed = thawed.unwrap_or_else(|error| Err(error.to_string()));
        Ok(Response::new(ThawResponse { was_frozen: thawed.map_err(Status::internal)? }))
    }

    async fn finalize_upgrade(
        &self,
        request: Request<FinalizeUpgradeRequest>,
    ) -> Result<Response<FinalizeUpgradeResponse>, Status> {
        let admitted = Admitted::of(&request);
        let deadline = Deadline::of(request.metadata(), &self.handle);
        let deadline = admitted.require_root_now(&self.handle, deadline).await?;
        let finalized = self.handle.finalize_upgrade(deadline.timeout).await;
        let Finalized { before, after } = finalized.map_err(|error| match error {
            FinalizeError::Request(error) => refusal::status(deadline.explain(error)),
            FinalizeError::NotUpgraded { .. } => Status::failed_precondition(error.to_string()),
            FinalizeError::Unfinished { .. } => Status::aborted(error.to_string()),
        })?;
        Ok(Response::new(FinalizeUpgradeResponse { level: after, previous_level: before }))
    }
}

fn repair_request(asked: RepairServicesRequest) -> RepairRequest {
    RepairRequest {
        keeps_commits: asked.keep_commits,
        lost: asked.lost_groups.into_iter().map(GroupId).collect(),
        acknowledges: asked.acknowledge,
        spares_healthy_commits: asked.spare_healthy_commits,
        dry_run: None,
    }
}

/// Why unsafe recovery cannot continue a group with the copy of this member.
fn no_revival(group: u32, revival: GroupRevival) -> Status {
    let refuse = |why: String| Status::failed_precondition(why);
    match revival {
        GroupRevival::Begun { .. } => Status::internal("the group begins again"),
        GroupRevival::Unknown => Status::not_found(format!(
            "there is no group {group} of topics or tables: see quorate shards"
        )),
        GroupRevival::Led => refuse(format!("group {group} has a leader and needs no help")),
        GroupRevival::NoCopy => refuse(format!("this node has no replica of group {group}")),
        GroupRevival::HasVoter(member) => refuse(format!(
            "group {group} still counts on node {member}: start that again, or remove it from \
             the cluster if it is permanently lost"
        )),
        GroupRevival::Busy => refuse(format!(
            "this node is replacing its replica of group {group}: try again in a few seconds"
        )),
    }
}

fn partitions_in(topics: &[Topic], group: GroupId) -> Vec<String> {
    let mut names = Vec::new();
    for topic in topics {
        let own = topic.partitions.iter().enumerate().filter(|(_, place)| place.group == group);
        names.extend(own.map(|(index, _)| format!("{}-{index}", topic.name)));
    }
    names
}

fn refused(error: &RequestError) -> Option<TopicRefusal> {
    let RequestError::Refused(refusal) = error else { return None };
    match ClusterError::of(*refusal) {
        Some(ClusterError::Topic(refusal)) => Some(refusal),
        _ => None,
    }
}

fn place(topic: &Topic, partition: u32) -> Option<GroupId> {
    topic.partitions.get(partition as usize).map(|place| place.group)
}

/// The group with the fewest partitions, without the one that has this partition.
fn least_used(core: &Reader, id: u128, partition: u32) -> Result<Option<GroupId>, StoreFailure> {
    let (groups, topics) = (core.groups()?, core.topics()?);
    let moves = core.partition_moves()?;
    let is_under_way =
        |one: &&PartitionMove| !one.is_done && (one.topic, one.index) == (id, partition);
    if let Some(known) = moves.iter().find(is_under_way) {
        return Ok(Some(known.to.group));
    }
    let topic = topics.iter().find(|topic| topic.id == id);
    let Some(now) = topic.and_then(|topic| place(topic, partition)) else { return Ok(None) };
    let kind = groups.get(&now).map(|group| group.kind);
    let others = groups.values().filter(|group| Some(group.kind) == kind && group.id != now);
    let places = || topics.iter().flat_map(|topic| &topic.partitions).map(|place| place.group);
    let to = moves.iter().filter(|one| !one.is_done).map(|one| one.to.group);
    let to: Vec<GroupId> = places().chain(to).collect();
    let count = |group: GroupId| to.iter().filter(|used| **used == group).count();
    Ok(others.map(|group| group.id).min_by_key(|group| count(*group)))
}

/// Where the members serve the clients of each protocol.
fn addresses(core: &Reader) -> Result<Vec<ClientAddress>, StoreFailure> {
    let mut all = Vec::new();
    for listed in core.listed_members()? {
        let member = listed.member.id;
        let own = core.addresses(member)?.into_iter();
        let own = own.filter(|one| ![RACK, REGION].contains(&one.face.as_str()));
        let own = own.filter(|one| !node::ListenerName::is_named(one));
        all.extend(own.map(|one| ClientAddress {
            member: member.0,
            protocol: one.face,
            address: one.address,
        }));
    }
    Ok(all)
}

fn described(group: &GroupStatus, holds: &str) -> ReplicationGroup {
    let ids = |members: &BTreeSet<NodeId>| members.iter().map(|id| id.0).collect();
    ReplicationGroup {
        id: group.group.0,
        holds: holds.to_owned(),
        leader: group.leader.map_or(0, |leader| leader.0),
        voters: ids(&group.membership.voters),
        outgoing: ids(&group.membership.outgoing),
        copies: ids(&group.membership.learners),
        last_term: group.last_term.0,
        last_entry: group.last_index,
        is_changing: !group.membership_settled,
    }
}
