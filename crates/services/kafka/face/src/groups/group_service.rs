//! Consumer groups: their members, and the offsets that they commit.

use crate::authorized_operations::{NO_OPERATIONS, OF_GROUP};
use crate::dispatch::{Dispatch, Identity};
use crate::distinct::distinct;
use crate::error_code::ErrorCode;
use crate::groups::group_access::{new_member_id, subscribed_by_members};
use crate::wire::group_messages::*;
use bytes::Bytes;
use clocks::GroupId;
use cluster::Topic;
use kafka_coordinators::{Description, GroupError, GroupRecord, Join, Joined, MemberName, Phase};
use keyspace::command::PermissionKind;
use std::collections::BTreeSet;
use std::time::Duration;
use topics::{Command, CommittedOffset, Reader, TopicPartition};

/// What a consumer may keep with an offset, as Kafka's `offset.metadata.max.bytes`.
pub(crate) const METADATA_BYTES_MAX: usize = 4096;
/// Protocols of one member, and the bytes that it says with all of them.
const PROTOCOLS_MAX: usize = 32;
const PROTOCOL_BYTES_MAX: usize = 1 << 20;

fn milliseconds(number: i32) -> Duration {
    Duration::from_millis(number.max(0) as u64)
}

fn code(result: &Result<(), GroupError>) -> i16 {
    result.as_ref().err().map_or(ErrorCode::None, ErrorCode::from).into()
}

/// Fails the partitions that have no error yet. If the group is not the caller's, all fail for this
/// reason.
pub(crate) fn fail(topics: &mut [PartitionErrors], error: ErrorCode) {
    let is_closed = error == ErrorCode::GroupAuthorizationFailed;
    let all = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
    let failed = all.filter(|partition| is_closed || partition.error_code == 0);
    failed.for_each(|partition| partition.error_code = error.into());
}

fn name_of(id: String, instance: Option<String>) -> MemberName {
    MemberName { id, instance }
}

impl Dispatch {
    pub(crate) async fn find_coordinator(
        &self,
        request: FindCoordinatorRequest,
        version: i16,
        who: &Identity,
    ) -> FindCoordinatorResponse {
        let found = if !self.is_known(who) {
            Err(ErrorCode::GroupAuthorizationFailed)
        } else if !matches!(request.key_type, 0 | 1) {
            // Consumer groups and transactions have coordinators.
            Err(ErrorCode::InvalidRequest)
        } else {
            let founded = self.found_groups().await;
            let directory = self.directory();
            let leader = directory.coordinating().and_then(|group| self.node.leader(group));
            let broker = leader.and_then(|leader| directory.broker(leader));
            let broker = broker.map(|broker| (broker.id, broker.endpoint(&self.listener)));
            founded
                .map_err(|_| ErrorCode::CoordinatorNotAvailable)
                .and(broker.ok_or(ErrorCode::CoordinatorNotAvailable))
        };
        let coordinator = |key: String| match &found {
            Ok((id, (host, port))) => Coordinator {
                key,
                node_id: *id,
                host: host.clone(),
                port: *port,
                ..Coordinator::default()
            },
            Err(error) => Coordinator {
                key,
                node_id: -1,
                port: -1,
                error_code: (*error).into(),
                ..Coordinator::default()
            },
        };
        if version >= 4 {
            let coordinators = request.keys.into_iter().map(coordinator).collect();
            return FindCoordinatorResponse { coordinators, ..FindCoordinatorResponse::default() };
        }
        let one = coordinator(request.key);
        FindCoordinatorResponse {
            error_code: one.error_code,
            node_id: one.node_id,
            host: one.host,
            port: one.port,
            ..FindCoordinatorResponse::default()
        }
    }

    pub(crate) async fn join_group(
        &self,
        request: JoinGroupRequest,
        version: i16,
        (client_id, host): (String, String),
        who: &Identity,
    ) -> JoinGroupResponse {
        let failed = |error: ErrorCode, member_id: String| JoinGroupResponse {
            error_code: error.into(),
            generation_id: -1,
            protocol_name: (version < 7).then(String::new),
            member_id,
            ..JoinGroupResponse::default()
        };
        if request.group_id.is_empty() {
            return failed(ErrorCode::InvalidGroupId, request.member_id);
        }
        let (member_id, group) = (request.member_id.clone(), request.group_id.clone());
        let join = match plan_join(request, version, (client_id, host), who) {
            Ok(join) => join,
            Err(error) => return failed(error, member_id),
        };
        let in_use = self.shared.coordinator.use_group(&group).await;
        let directory = self.directory();
        let joining = self.at_coordinator(&group, who, |led, now| {
            if led.coordinator.assigned().has(&group) {
                self.check_mixing()?;
                if !self.may_subscribe(&join, who) {
                    return Err(ErrorCode::TopicAuthorizationFailed);
                }
            }
            Ok(led.join(&group, join, &|name| directory.id_and_count(name), now))
        });
        let joining = joining.await;
        drop(in_use);
        let joined = match joining.and_then(|joining| joining) {
            Ok(joining) => joining.await,
            Err(error) => return failed(error, member_id),
        };
        match joined {
            Ok(joined) => joined_response(joined, version),
            Err(GroupError::MemberIdRequired(id)) => failed(ErrorCode::MemberIdRequired, id),
            Err(error) => failed(ErrorCode::from(&error), member_id),
        }
    }

    pub(crate) async fn sync_group(
        &self,
        request: SyncGroupRequest,
        who: &Identity,
    ) -> SyncGroupResponse {
        let group = request.group_id;
        let member = name_of(request.member_id, request.group_instance_id);
        let copy = |share: &Bytes| Bytes::copy_from_slice(share);
        let shares = request.assignments.into_iter();
        let shares = shares.map(|one| (one.member_id, copy(&one.assignment))).collect();
        let generation = request.generation_id;
        let syncing = self.as_member(&group, &member, who, |led, now| {
            led.sync(&group, (&member, generation), shares, now)
        });
        let synced = match syncing.await {
            Ok(syncing) => syncing.await.map_err(|error| ErrorCode::from(&error)),
            Err(error) => Err(error),
        };
        SyncGroupResponse {
            error_code: synced.as_ref().err().copied().unwrap_or(ErrorCode::None).into(),
            protocol_type: request.protocol_type,
            protocol_name: request.protocol_name,
            assignment: synced.unwrap_or_default(),
            ..SyncGroupResponse::default()
        }
    }

    pub(crate) async fn heartbeat(
        &self,
        request: HeartbeatRequest,
        who: &Identity,
    ) -> HeartbeatResponse {
        let group = request.group_id;
        let member = name_of(request.member_id, request.group_instance_id);
        let heard = self.as_member(&group, &member, who, |led, now| {
            led.coordinator.heartbeat(&group, &member, request.generation_id, now)
        });
        let error_code = heard.await.map_or_else(i16::from, |heard| code(&heard));
        HeartbeatResponse { throttle_time_ms: 0, error_code }
    }

    pub(crate) async fn leave_group(
        &self,
        request: LeaveGroupRequest,
        version: i16,
        who: &Identity,
    ) -> LeaveGroupResponse {
        let group = request.group_id;
        let alone = LeavingMember { member_id: request.member_id, ..LeavingMember::default() };
        let leaving = if version < 3 { vec![alone] } else { request.members };
        let ids: Vec<&str> = leaving.iter().map(|member| &*member.member_id).collect();
        let left = self.as_members(&group, &ids, who, |led, now| {
            let is_assigned = led.coordinator.assigned().has(&group);
            let leave = |member: &LeavingMember| {
                let name = name_of(member.member_id.clone(), member.group_instance_id.clone());
                let error_code = code(&led.coordinator.leave(&group, &name, now));
                LeftMember { member_id: name.id, group_instance_id: name.instance, error_code }
            };
            (leaving.iter().map(leave).collect::<Vec<_>>(), is_assigned)
        });
        let left = match left.await {
            Ok((members, false)) => Ok(members),
            Ok((members, true)) => {
                let _turn = self.shared.coordinator.lock_records(&group).await;
                let kept = self.shared.coordinator.keep(&self.node, &group).await;
                kept.map(|()| members).map_err(ErrorCode::from)
            }
            Err(error) => Err(error),
        };
        match left {
            Ok(members) if version < 3 => {
                let error_code = members[0].error_code;
                LeaveGroupResponse { error_code, ..LeaveGroupResponse::default() }
            }
            Ok(members) => LeaveGroupResponse { members, ..LeaveGroupResponse::default() },
            Err(error) => {
                LeaveGroupResponse { error_code: error.into(), ..LeaveGroupResponse::default() }
            }
        }
    }

    pub(crate) async fn commit_offsets(
        &self,
        request: OffsetCommitRequest,
        who: &Identity,
    ) -> OffsetCommitResponse {
        let directory = self.directory();
        let now_ms = node::wall_now().0 as i64;
        let mut offsets = Vec::new();
        let mut topics = Vec::with_capacity(request.topics.len());
        for asked in request.topics {
            let topic = directory.topic(&asked.name).map(|topic| &**topic);
            let may = self.may_use(who, &asked.name, PermissionKind::Read);
            let commit = |partition| take_offset((topic, may), partition, now_ms, &mut offsets);
            let partitions = asked.partitions.into_iter().map(commit).collect();
            topics.push(PartitionErrors { name: asked.name, partitions });
        }
        let group = request.group_id;
        let member = name_of(request.member_id, request.group_instance_id);
        let generation = request.generation_id;
        let _in_use = self.shared.coordinator.use_group(&group).await;
        let allowed = self.as_committer(&group, (&member, generation), who, |led, now| {
            let may = led.coordinator.may_commit(&group, &member, generation, now);
            may.map(|()| (led.group, led.term)).map_err(|error| ErrorCode::from(&error))
        });
        let committed = match allowed.await.and_then(|allowed| allowed) {
            Ok(_) if offsets.is_empty() => Ok(()),
            Ok((at, term)) => {
                let commit = Command::CommitOffsets { term, group, offsets, producer: None };
                self.write_fenced(at, commit).await
            }
            Err(error) => Err(error),
        };
        if let Err(error) = committed {
            fail(&mut topics, error);
        }
        OffsetCommitResponse { throttle_time_ms: 0, topics }
    }

    /// Writes offsets or records, which only the coordinator of a term may do.
    pub(crate) async fn write_fenced(
        &self,
        group: GroupId,
        command: Command,
    ) -> Result<(), ErrorCode> {
        Ok(topic_tasks::write_fenced(&self.node, group, command).await?)
    }

    pub(crate) async fn fetch_offsets(
        &self,
        request: OffsetFetchRequest,
        version: i16,
        who: &Identity,
    ) -> OffsetFetchResponse {
        if version >= 8 {
            let mut groups = Vec::with_capacity(request.groups.len());
            for group in request.groups {
                let is_stable = request.require_stable;
                let member = (group.member_id.as_deref(), group.member_epoch);
                let read = match self.check_reader(&group.group_id, member, who).await {
                    Ok(()) => self.offsets_of(&group.group_id, group.topics, is_stable, who).await,
                    Err(error) => Err(error),
                };
                let read = read.map_err(ErrorCode::for_readers);
                groups.push(FetchedOffsetsGroup {
                    group_id: group.group_id,
                    error_code: read.as_ref().err().copied().unwrap_or(ErrorCode::None).into(),
                    topics: read.unwrap_or_default(),
                });
            }
            return OffsetFetchResponse { groups, ..OffsetFetchResponse::default() };
        }
        let asked = request.topics.filter(|topics| version >= 2 || !topics.is_empty());
        let read =
            self.offsets_of(&request.group_id, asked.clone(), request.require_stable, who).await;
        match read.map_err(ErrorCode::for_readers) {
            Ok(topics) => OffsetFetchResponse { topics, ..OffsetFetchResponse::default() },
            Err(error) => OffsetFetchResponse {
                error_code: error.into(),
                // Older clients find the error at their partitions.
                topics: asked.into_iter().flatten().map(|topic| all_failed(topic, error)).collect(),
                ..OffsetFetchResponse::default()
            },
        }
    }

    /// Checks that a member which reads the group's offsets is in its current epoch. Others name
    /// none.
    async fn check_reader(
        &self,
        group: &str,
        (member, epoch): (Option<&str>, i32),
        who: &Identity,
    ) -> Result<(), ErrorCode> {
        let Some(member) = member.filter(|_| epoch >= 0) else { return Ok(()) };
        let ids = [member];
        let is_current = self.as_members(group, &ids, who, |led, _| {
            led.coordinator.assigned().may_commit(group, member, epoch)
        });
        is_current.await?.unwrap_or(Ok(())).map_err(ErrorCode::from)
    }

    async fn offsets_of(
        &self,
        group: &str,
        asked: Option<Vec<TopicPartitions>>,
        require_stable: bool,
        who: &Identity,
    ) -> Result<Vec<FetchedOffsetsTopic>, ErrorCode> {
        let at = self.at_coordinator(group, who, |led, _| led.group).await?;
        let reader = topic_tasks::read_offsets(&self.node, at).await?;
        let storage = |_| ErrorCode::KafkaStorageError;
        // An open transaction may change these.
        let pending = match require_stable {
            true => reader.pending_offsets(group).map_err(storage)?,
            false => BTreeSet::new(),
        };
        let directory = self.directory();
        let may = |name: &str| self.may_use(who, name, PermissionKind::Read);
        let fetched = |place: TopicPartition, offset| match pending.contains(&place) {
            true => no_offset(place.index as i32, ErrorCode::UnstableOffsetCommit),
            false => known_offset(place.index as i32, offset),
        };
        let Some(asked) = asked else {
            let mut topics: Vec<FetchedOffsetsTopic> = Vec::new();
            for (place, offset) in reader.all_committed(group).map_err(storage)? {
                let Some(topic) = directory.topic_by_id(place.topic) else { continue };
                if !may(&topic.name) {
                    continue;
                }
                if topics.last().is_none_or(|last| last.name != topic.name) {
                    let name = topic.name.clone();
                    topics.push(FetchedOffsetsTopic { name, partitions: Vec::new() });
                }
                let last = topics.last_mut().expect("one was pushed");
                last.partitions.push(fetched(place, Some(offset)));
            }
            return Ok(topics);
        };
        let mut topics = Vec::with_capacity(asked.len());
        for asked in asked {
            if !may(&asked.name) {
                topics.push(all_failed(asked, ErrorCode::TopicAuthorizationFailed));
                continue;
            }
            let topic = directory.topic(&asked.name);
            let mut partitions = Vec::with_capacity(asked.partitions.len());
            for index in asked.partitions {
                let place = topic.zip(u32::try_from(index).ok());
                let place = place.map(|(topic, index)| TopicPartition { topic: topic.id, index });
                partitions.push(match place {
                    Some(place) => fetched(place, reader.committed(group, place).map_err(storage)?),
                    None => known_offset(index, None),
                });
            }
            topics.push(FetchedOffsetsTopic { name: asked.name, partitions });
        }
        Ok(topics)
    }

    pub(crate) async fn describe_groups(
        &self,
        request: DescribeGroupsRequest,
        version: i16,
        who: &Identity,
    ) -> DescribeGroupsResponse {
        let mut groups = Vec::with_capacity(request.groups.len());
        for group_id in distinct(request.groups) {
            let described = self
                .at_coordinator(&group_id, who, |led, _| {
                    // This call is about the other groups only.
                    let known = led.coordinator.describe(&group_id);
                    known.filter(|_| !led.coordinator.assigned().has(&group_id))
                })
                .await;
            let is_there = match &described {
                Ok(Some(known)) if known.phase == Phase::Empty => self.has_records(&group_id),
                _ => Ok(true),
            };
            let described =
                described.and_then(|known| is_there.map(|is_there| known.filter(|_| is_there)));
            let error = match &described {
                Err(error) => *error,
                // Older clients are told of a dead group (KIP-1043).
                Ok(None) if version >= 6 => ErrorCode::GroupIdNotFound,
                Ok(_) => ErrorCode::None,
            };
            let mut group = describe(group_id, error, described.ok().flatten());
            if request.include_authorized_operations && error == ErrorCode::None {
                group.authorized_operations = OF_GROUP;
            }
            groups.push(group);
        }
        DescribeGroupsResponse { throttle_time_ms: 0, groups }
    }

    /// Whether anything was ever written down of a group.
    fn has_records(&self, group: &str) -> Result<bool, ErrorCode> {
        let Some(at) = self.directory().coordinating() else { return Ok(false) };
        let found = Reader::open(self.node.engine(), at).and_then(|reader| {
            Ok(reader.kept(&GroupRecord::name(group))?.is_some()
                || !reader.all_committed(group)?.is_empty())
        });
        found.map_err(|_| ErrorCode::KafkaStorageError)
    }

    pub(crate) async fn list_groups(
        &self,
        request: &ListGroupsRequest,
        who: &Identity,
    ) -> ListGroupsResponse {
        let listed = self.all_groups(who).await;
        let error = listed.as_ref().err().copied().unwrap_or(ErrorCode::None);
        let assigned = self.assigned_groups(who).await;
        let classic = listed.unwrap_or_default().into_iter();
        let classic =
            classic.filter(|(group, _)| assigned.iter().all(|one| one.group_id != *group));
        let classic: Vec<ListedGroup> = classic
            .map(|(group_id, known)| ListedGroup {
                group_id,
                protocol_type: known.protocol_type,
                group_state: state(known.phase).to_owned(),
                group_type: "classic".to_owned(),
            })
            .collect();
        let groups = classic.into_iter().chain(assigned);
        let is_in = |filter: &[String], value: &str| {
            filter.is_empty() || filter.iter().any(|one| one.eq_ignore_ascii_case(value))
        };
        let groups = groups.filter(|group| {
            is_in(&request.states_filter, &group.group_state)
                && is_in(&request.types_filter, &group.group_type)
        });
        ListGroupsResponse {
            throttle_time_ms: 0,
            error_code: error.into(),
            groups: groups.collect(),
        }
    }

    async fn all_groups(&self, who: &Identity) -> Result<Vec<(String, Description)>, ErrorCode> {
        let Some(at) = self.directory().coordinating() else { return Ok(Vec::new()) };
        if !self.leads(at) {
            // Every broker lists those that it coordinates.
            return Ok(Vec::new());
        }
        let storage = |_| ErrorCode::KafkaStorageError;
        let reader = Reader::open(self.node.engine(), at).map_err(storage)?;
        let prefix = GroupRecord::name("");
        let mut names: BTreeSet<String> = BTreeSet::new();
        for (name, _) in reader.all_kept(&prefix).map_err(storage)? {
            names.insert(String::from_utf8_lossy(&name[prefix.len()..]).into_owned());
        }
        names.extend(reader.groups_with_offsets().map_err(storage)?);
        drop(reader);
        let mut groups = Vec::new();
        for name in names {
            let described =
                self.at_coordinator(&name, who, |led, _| led.coordinator.describe(&name)).await;
            match described {
                Ok(known) => groups.extend(known.map(|known| (name, known))),
                // Others' groups are not even named.
                Err(ErrorCode::GroupAuthorizationFailed) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(groups)
    }

    pub(crate) async fn delete_groups(
        &self,
        request: DeleteGroupsRequest,
        who: &Identity,
    ) -> DeleteGroupsResponse {
        let mut results = Vec::with_capacity(request.groups.len());
        for group_id in request.groups {
            let deleted = self.delete_group(&group_id, who).await;
            let error_code = deleted.err().unwrap_or(ErrorCode::None).into();
            results.push(DeletedGroup { group_id, error_code });
        }
        DeleteGroupsResponse { throttle_time_ms: 0, results }
    }

    async fn delete_group(&self, group: &str, who: &Identity) -> Result<(), ErrorCode> {
        if !self.may_share(who, &format!("group:{group}"), PermissionKind::Write) {
            return Err(ErrorCode::GroupAuthorizationFailed);
        }
        let _locked = self.shared.coordinator.lock_for_deletion(group).await;
        let deleted = self.at_coordinator(group, who, |led, _| {
            let deleted = led.coordinator.delete(group);
            deleted.map(|()| (led.group, led.term)).map_err(|error| ErrorCode::from(&error))
        });
        let (at, term) = deleted.await??;
        if !self.has_records(group)? {
            return Err(ErrorCode::GroupIdNotFound);
        }
        let reader = Reader::open(self.node.engine(), at);
        let committed = reader.and_then(|reader| reader.all_committed(group));
        let committed = committed.map_err(|_| ErrorCode::KafkaStorageError)?;
        let directory = self.directory();
        let may_read = |(place, _): &(TopicPartition, _)| {
            let topic = directory.topic_by_id(place.topic);
            topic.is_none_or(|topic| self.may_use(who, &topic.name, PermissionKind::Read))
        };
        if !committed.iter().all(may_read) {
            return Err(ErrorCode::GroupAuthorizationFailed);
        }
        let offsets = committed.into_iter().map(|(place, _)| (place, None)).collect();
        let (began, what) = (node::wall_now(), format!("DeleteGroups {group}"));
        let group = group.to_owned();
        let forget = Command::Keep { term, name: GroupRecord::name(&group), record: None };
        let clear = Command::CommitOffsets { term, group, offsets, producer: None };
        self.write_fenced(at, clear).await?;
        self.report_destructive(began, who, &what);
        self.write_fenced(at, forget).await
    }

    /// Deletes offsets of topics that no member of the group reads.
    pub(crate) async fn delete_offsets(
        &self,
        request: OffsetDeleteRequest,
        who: &Identity,
    ) -> OffsetDeleteResponse {
        const GROUP_SUBSCRIBED_TO_TOPIC: i16 = 86;
        let failed = |error: ErrorCode| OffsetDeleteResponse {
            error_code: error.into(),
            ..OffsetDeleteResponse::default()
        };
        let group = request.group_id;
        let _locked = self.shared.coordinator.lock_for_deletion(&group).await;
        let known = self.at_coordinator(&group, who, |led, _| {
            Ok((led.group, led.term, subscribed_by_members(led, &group)?))
        });
        let (at, term, subscribed) = match known.await.and_then(|known| known) {
            Ok(known) => known,
            Err(error) => return failed(error),
        };
        match self.has_records(&group) {
            Ok(true) => {}
            Ok(false) => return failed(ErrorCode::GroupIdNotFound),
            Err(error) => return failed(error),
        }
        let directory = self.directory();
        let mut offsets = Vec::new();
        let mut topics = Vec::with_capacity(request.topics.len());
        for asked in request.topics {
            let topic =
                self.usable_topic(&directory, (&asked.name, 0), (who, PermissionKind::Read));
            let is_in_use = subscribed.contains(&asked.name);
            let mut delete = |partition: PartitionIndex| {
                let index = u32::try_from(partition.index);
                let index = index.map_err(|_| ErrorCode::UnknownTopicOrPartition);
                let place =
                    topic.and_then(|topic| Ok(TopicPartition { topic: topic.id, index: index? }));
                let error_code = match place {
                    Err(error) => error.into(),
                    Ok(_) if is_in_use => GROUP_SUBSCRIBED_TO_TOPIC,
                    Ok(place) => {
                        offsets.push((place, None));
                        0
                    }
                };
                PartitionError { index: partition.index, error_code }
            };
            let partitions = asked.partitions.into_iter().map(&mut delete).collect();
            topics.push(PartitionErrors { name: asked.name, partitions });
        }
        let action = format!("OffsetDelete of {} offsets in group {group}", offsets.len());
        let command = Command::CommitOffsets { term, group, offsets, producer: None };
        let error = self.write_fenced(at, command).await.err().unwrap_or(ErrorCode::None);
        if error == ErrorCode::None {
            self.audit_change(who, &action, None);
        }
        OffsetDeleteResponse { error_code: error.into(), throttle_time_ms: 0, topics }
    }
}

/// What the coordinator has to know of a member that joins.
fn plan_join(
    request: JoinGroupRequest,
    version: i16,
    (client_id, host): (String, String),
    who: &Identity,
) -> Result<Join, ErrorCode> {
    let random = node::random_bytes::<8>().map_err(|_| ErrorCode::UnknownServerError)?;
    let session_timeout = milliseconds(request.session_timeout_ms);
    let rebalance_timeout = match request.rebalance_timeout_ms {
        ..0 => session_timeout,
        given => milliseconds(given),
    };
    let bytes: usize = request.protocols.iter().map(|one| one.metadata.len()).sum();
    if request.protocols.len() > PROTOCOLS_MAX || bytes > PROTOCOL_BYTES_MAX {
        return Err(ErrorCode::InvalidRequest);
    }
    // A slice would keep the whole request in memory.
    let copy = |data: &Bytes| Bytes::copy_from_slice(data);
    let protocols = request.protocols.into_iter().map(|one| (one.name, copy(&one.metadata)));
    let name = request.group_instance_id.as_deref().unwrap_or(&client_id);
    Ok(Join {
        fresh_id: new_member_id(name, random, who),
        member: name_of(request.member_id, request.group_instance_id),
        comes_again: version >= 4,
        client_id,
        host,
        session_timeout,
        rebalance_timeout,
        protocol_type: request.protocol_type,
        protocols: protocols.collect(),
    })
}

/// Checks an offset that a client commits, and adds it to those that are kept.
pub(crate) fn take_offset(
    (topic, may): (Option<&Topic>, bool),
    asked: CommitPartition,
    at_ms: i64,
    offsets: &mut Vec<(TopicPartition, Option<CommittedOffset>)>,
) -> PartitionError {
    let index = asked.index;
    let error = match check_offset(topic, may, asked, at_ms) {
        Ok(checked) => {
            offsets.push(checked);
            ErrorCode::None
        }
        Err(error) => error,
    };
    PartitionError { index, error_code: error.into() }
}

/// The offset as it is kept, or why not. With -1, the client wants none.
fn check_offset(
    topic: Option<&Topic>,
    may: bool,
    asked: CommitPartition,
    at_ms: i64,
) -> Result<(TopicPartition, Option<CommittedOffset>), ErrorCode> {
    if !may {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    let has = |topic: &&Topic| crate::directory::place(topic, asked.index).is_some();
    let Some(topic) = topic.filter(has) else { return Err(ErrorCode::UnknownTopicOrPartition) };
    let metadata = asked.metadata.clone().unwrap_or_default();
    if metadata.len() > METADATA_BYTES_MAX {
        return Err(ErrorCode::OffsetMetadataTooLarge);
    }
    let place = TopicPartition { topic: topic.id, index: asked.index as u32 };
    let offset = match (u64::try_from(asked.offset), asked.offset) {
        (Ok(offset), _) => offset,
        (_, -1) => return Ok((place, None)),
        _ => return Err(ErrorCode::InvalidRequest),
    };
    let leader_epoch = asked.leader_epoch;
    Ok((place, Some(CommittedOffset { offset, leader_epoch, metadata, at_ms })))
}

fn all_failed(asked: TopicPartitions, error: ErrorCode) -> FetchedOffsetsTopic {
    let partitions = asked.partitions.into_iter().map(|index| no_offset(index, error)).collect();
    FetchedOffsetsTopic { name: asked.name, partitions }
}

fn no_offset(index: i32, error: ErrorCode) -> FetchedOffset {
    let metadata = Some(String::new());
    FetchedOffset { index, offset: -1, leader_epoch: -1, metadata, error_code: error.into() }
}

/// The answer for a partition; `None`: the group has committed nothing there.
fn known_offset(index: i32, known: Option<CommittedOffset>) -> FetchedOffset {
    let Some(known) = known else { return no_offset(index, ErrorCode::None) };
    FetchedOffset {
        index,
        offset: known.offset as i64,
        leader_epoch: known.leader_epoch,
        metadata: Some(known.metadata),
        error_code: 0,
    }
}

/// Older clients do not know a leader that shares out nothing: to them, it is a follower.
fn joined_response(joined: Joined, version: i16) -> JoinGroupResponse {
    let follows = joined.skips_assignment && version < 9;
    let members = joined.members.into_iter().filter(|_| !follows);
    let member = |(name, metadata): (MemberName, Bytes)| JoinedMember {
        member_id: name.id,
        group_instance_id: name.instance,
        metadata,
    };
    JoinGroupResponse {
        generation_id: joined.generation,
        protocol_type: Some(joined.protocol_type),
        protocol_name: Some(joined.protocol),
        leader: if follows { String::new() } else { joined.leader },
        skip_assignment: joined.skips_assignment,
        member_id: joined.member_id,
        members: members.map(member).collect(),
        ..JoinGroupResponse::default()
    }
}

fn state(phase: Phase) -> &'static str {
    match phase {
        Phase::Empty => "Empty",
        Phase::Joining => "PreparingRebalance",
        Phase::Syncing => "CompletingRebalance",
        Phase::Stable => "Stable",
    }
}

fn describe(group_id: String, error: ErrorCode, known: Option<Description>) -> DescribedGroup {
    let member = |member: kafka_coordinators::MemberDescription| DescribedMember {
        member_id: member.name.id,
        group_instance_id: member.name.instance,
        client_id: member.client_id,
        client_host: member.host,
        metadata: member.metadata,
        assignment: member.assignment,
    };
    let group_state = known.as_ref().map_or("Dead", |known| state(known.phase)).to_owned();
    let (protocol_type, protocol_data) = known
        .as_ref()
        .map(|known| (known.protocol_type.clone(), known.protocol.clone()))
        .unwrap_or_default();
    let is_missing = error == ErrorCode::GroupIdNotFound;
    DescribedGroup {
        error_code: error.into(),
        error_message: is_missing.then(|| format!("Group {group_id} not found.")),
        group_id,
        group_state,
        protocol_type,
        protocol_data,
        members: known.into_iter().flat_map(|known| known.members).map(member).collect(),
        authorized_operations: NO_OPERATIONS,
    }
}
