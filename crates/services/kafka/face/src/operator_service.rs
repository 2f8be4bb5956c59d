//! What operators' tools ask besides topics and groups: disk usage, elections, moves of partitions,
//! and changes of access control lists.
//!
//! Replication groups elect their leaders and no partition moves, so most answers say that there is
//! nothing to do.

use crate::directory::{Directory, place};
use crate::dispatch::{Dispatch, Identity};
use crate::error_code::ErrorCode;
use crate::wire::group_messages::TopicPartitions;
use crate::wire::operator_messages::{
    ChangeAclsRequest, CreateAclsResponse, CreatedAcl, DeleteAclsResponse, DeletedAcls,
    DescribeLogDirsRequest, DescribeLogDirsResponse, ElectLeadersRequest, ElectLeadersResponse,
    ElectedPartition, ElectedTopic, ListReassignmentsResponse, LogDir, StoredPartition,
    StoredTopic,
};
use clocks::GroupId;
use cluster::{PartitionPlace, Topic};
use keyspace::command::PermissionKind;
use std::collections::BTreeMap;
use std::sync::Arc;
use store::StoreFailure;
use topics::Reader;

/// Kafka names a directory for each disk; a node has one data directory.
pub(crate) const LOG_DIR: &str = "data-dir";
const NO_ACLS: &str = "permissions are those of roles: `quorate role grant-permission`";

impl Dispatch {
    /// The requested partitions, or all of the topics that the user may use.
    fn selected(
        &self,
        directory: &Directory,
        asked: Option<Vec<TopicPartitions>>,
        (who, kind): (&Identity, PermissionKind),
    ) -> impl Iterator<Item = TopicPartitions> {
        let all = || {
            let whole = |topic: &Arc<Topic>| TopicPartitions {
                name: topic.name.clone(),
                partitions: (0..topic.partitions.len() as i32).collect(),
            };
            let usable = |topic: &&Arc<Topic>| self.may_use(who, &topic.name, kind);
            directory.topics().filter(usable).map(whole).collect()
        };
        asked.unwrap_or_else(all).into_iter()
    }

    /// Every partition with a leader has the right one: Raft's elections are never unclean, and no
    /// replica is preferred.
    pub(crate) fn elect_leaders(
        &self,
        request: ElectLeadersRequest,
        who: &Identity,
    ) -> ElectLeadersResponse {
        let directory = self.directory();
        let elect = |name: &str, index: i32| {
            if !self.may_use(who, name, PermissionKind::Write) {
                return ErrorCode::TopicAuthorizationFailed;
            }
            match directory.topic(name).and_then(|topic| place(topic, index)) {
                None => ErrorCode::UnknownTopicOrPartition,
                Some(place) if self.leader_of(&directory, place).0 < 0 => {
                    ErrorCode::EligibleLeadersNotAvailable
                }
                Some(_) => ErrorCode::ElectionNotNeeded,
            }
        };
        let writable = (who, PermissionKind::Write);
        let topics = self.selected(&directory, request.topics, writable).map(|topic| {
            let partition = |index| ElectedPartition {
                index,
                error_code: elect(&topic.name, index).into(),
                error_message: None,
            };
            let partitions = topic.partitions.into_iter().map(partition).collect();
            ElectedTopic { partitions, name: topic.name }
        });
        ElectLeadersResponse { topics: topics.collect(), ..ElectLeadersResponse::default() }
    }

    /// The partitions on this node's disk.
    pub(crate) fn describe_log_dirs(
        &self,
        request: DescribeLogDirsRequest,
        who: &Identity,
    ) -> DescribeLogDirsResponse {
        let directory = self.directory();
        let mut readers = BTreeMap::new();
        let mut topics = Vec::new();
        let mut error = ErrorCode::None;
        for asked in self.selected(&directory, request.topics, (who, PermissionKind::Read)) {
            let Some(topic) = directory.topic(&asked.name) else { continue };
            if !self.may_use(who, &topic.name, PermissionKind::Read) {
                continue;
            }
            let mut partitions = Vec::new();
            for index in asked.partitions {
                let Some(place) = place(topic, index) else { continue };
                if !self.node.engine().holds(place.group) {
                    continue;
                }
                let Ok(bytes) = self.bytes_of(&mut readers, place) else {
                    error = ErrorCode::KafkaStorageError;
                    continue;
                };
                let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
                partitions.push(StoredPartition { index, bytes, ..StoredPartition::default() });
            }
            topics.push(StoredTopic { name: topic.name.clone(), partitions });
        }
        let log_dir = LogDir {
            error_code: error.into(),
            path: LOG_DIR.to_owned(),
            topics,
            // Kafka's number for unknown.
            total_bytes: -1,
            usable_bytes: -1,
        };
        DescribeLogDirsResponse { results: vec![log_dir], ..DescribeLogDirsResponse::default() }
    }

    fn bytes_of(
        &self,
        readers: &mut BTreeMap<GroupId, Reader>,
        place: PartitionPlace,
    ) -> Result<u64, StoreFailure> {
        let reader = match readers.remove(&place.group) {
            Some(reader) => reader,
            None => Reader::open(self.node.engine(), place.group)?,
        };
        let bytes = reader.held_bytes(place.id, &reader.partition(place.id)?);
        readers.insert(place.group, reader);
        bytes
    }

    /// None is ever under way.
    pub(crate) fn list_reassignments(&self) -> ListReassignmentsResponse {
        ListReassignmentsResponse::default()
    }

    pub(crate) fn create_acls(&self, request: &ChangeAclsRequest) -> CreateAclsResponse {
        let refused = || CreatedAcl {
            error_code: ErrorCode::SecurityDisabled.into(),
            error_message: Some(NO_ACLS.to_owned()),
        };
        let results = request.entries.iter().map(|_| refused()).collect();
        CreateAclsResponse { throttle_time_ms: 0, results }
    }

    pub(crate) fn delete_acls(&self, request: &ChangeAclsRequest) -> DeleteAclsResponse {
        let refused = || DeletedAcls {
            error_code: ErrorCode::SecurityDisabled.into(),
            error_message: Some(NO_ACLS.to_owned()),
            ..DeletedAcls::default()
        };
        let results = request.entries.iter().map(|_| refused()).collect();
        DeleteAclsResponse { throttle_time_ms: 0, results }
    }
}
