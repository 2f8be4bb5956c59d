//! Where partitions begin and end, by time and by leader epoch; and their deletion from the front.

use crate::directory::{Directory, place};
use crate::dispatch::{Dispatch, Identity};
use crate::error_code::ErrorCode;
use crate::limits::CALL_TIMEOUT;
use crate::records::newest_record::newest_time;
use crate::wire::messages::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsResponse, DeletedRecords,
    DeletedRecordsTopic, EpochEnd, EpochEndTopic, LeaderEpochPartition, ListOffsetsPartition,
    ListOffsetsRequest, ListOffsetsResponse, ListedOffset, ListedOffsetsTopic,
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
};
use bytes::Bytes;
use clocks::GroupId;
use cluster::PartitionPlace;
use keyspace::command::PermissionKind;
use std::collections::BTreeSet;
use std::sync::Arc;
use store::Engine;
use topics::{Command, Reader, first_since};

/// Timestamps that stand for something else.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const NEWEST: i64 = -3;
/// Nothing is stored elsewhere, so that the first local offset is the first.
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;

impl Dispatch {
    /// Finds a partition that this node leads.
    pub(crate) fn led(
        &self,
        directory: &Directory,
        partition: (&str, i32),
        right: (&Identity, PermissionKind),
    ) -> Result<PartitionPlace, ErrorCode> {
        let place = self.permitted(directory, partition, right)?;
        if self.leads(place.group) { Ok(place) } else { Err(ErrorCode::NotLeaderOrFollower) }
    }

    /// Where a partition is, if the client may use it.
    pub(crate) fn permitted(
        &self,
        directory: &Directory,
        (topic, index): (&str, i32),
        (who, kind): (&Identity, PermissionKind),
    ) -> Result<PartitionPlace, ErrorCode> {
        if !self.may_use(who, topic, kind) {
            return Err(ErrorCode::TopicAuthorizationFailed);
        }
        let topic = directory.topic(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        place(topic, index).ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    pub(crate) async fn list_offsets(
        &self,
        request: ListOffsetsRequest,
        who: &Identity,
    ) -> ListOffsetsResponse {
        let directory = self.directory();
        let mut current = BTreeSet::new();
        let mut topics = Vec::with_capacity(request.topics.len());
        for asked in request.topics {
            let mut partitions = Vec::with_capacity(asked.partitions.len());
            for partition in asked.partitions {
                let led = self.led(
                    &directory,
                    (&asked.name, partition.index),
                    (who, PermissionKind::Read),
                );
                let found = match led {
                    Ok(place) => match self.be_current(&mut current, place.group).await {
                        Ok(()) => {
                            let is_committed = request.isolation_level == 1;
                            let fence =
                                self.check_epoch(&directory, place, partition.current_leader_epoch);
                            match fence {
                                ErrorCode::None => {
                                    self.find_offset(place, &partition, is_committed).await
                                }
                                fenced => Err(fenced),
                            }
                        }
                        Err(error) => Err(error),
                    },
                    Err(error) => Err(error),
                };
                partitions.push(found.unwrap_or_else(|error| ListedOffset {
                    index: partition.index,
                    error_code: error.into(),
                    timestamp: -1,
                    offset: -1,
                    leader_epoch: -1,
                }));
            }
            topics.push(ListedOffsetsTopic { name: asked.name, partitions });
        }
        ListOffsetsResponse { topics, ..ListOffsetsResponse::default() }
    }

    /// Waits until this node has applied every record that was acknowledged before.
    async fn be_current(
        &self,
        current: &mut BTreeSet<GroupId>,
        group: GroupId,
    ) -> Result<(), ErrorCode> {
        if current.insert(group) {
            let barrier = self.node.read_barrier(group, CALL_TIMEOUT).await;
            barrier.map_err(|error| ErrorCode::from(&error))?;
        }
        Ok(())
    }

    async fn find_offset(
        &self,
        place: PartitionPlace,
        asked: &ListOffsetsPartition,
        is_committed: bool,
    ) -> Result<ListedOffset, ErrorCode> {
        if asked.timestamp < 0 && asked.timestamp != NEWEST {
            return find_offset(self.node.engine(), place, asked, is_committed);
        }
        // It may decompress many records.
        let (engine, asked) = (Arc::clone(self.node.engine()), asked.clone());
        let find = move || find_offset(&engine, place, &asked, is_committed);
        tokio::task::spawn_blocking(find).await.unwrap_or(Err(ErrorCode::UnknownServerError))
    }

    pub(crate) async fn offsets_for_epochs(
        &self,
        request: OffsetForLeaderEpochRequest,
        who: &Identity,
    ) -> OffsetForLeaderEpochResponse {
        let directory = self.directory();
        let mut current = BTreeSet::new();
        let mut topics = Vec::with_capacity(request.topics.len());
        for topic in request.topics {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for asked in topic.partitions {
                let led =
                    self.led(&directory, (&topic.name, asked.index), (who, PermissionKind::Read));
                let found = match led {
                    Ok(place) => match self.be_current(&mut current, place.group).await {
                        Ok(()) => self.end_of_epoch(&directory, place, &asked),
                        Err(error) => Err(error),
                    },
                    Err(error) => Err(error),
                };
                let error = found.err().unwrap_or(ErrorCode::None);
                let (leader_epoch, end) =
                    found.ok().flatten().map_or((-1, -1), |(epoch, end)| (epoch, end as i64));
                let (error_code, index) = (error.into(), asked.index);
                partitions.push(EpochEnd { error_code, index, leader_epoch, end_offset: end });
            }
            topics.push(EpochEndTopic { name: topic.name, partitions });
        }
        OffsetForLeaderEpochResponse { throttle_time_ms: 0, topics }
    }

    fn end_of_epoch(
        &self,
        directory: &Directory,
        place: PartitionPlace,
        asked: &LeaderEpochPartition,
    ) -> Result<Option<(i32, u64)>, ErrorCode> {
        match self.check_epoch(directory, place, asked.current_leader_epoch) {
            ErrorCode::None => {}
            fenced => return Err(fenced),
        }
        let reader = Reader::open(self.node.engine(), place.group);
        let partition = reader.and_then(|reader| reader.partition(place.id));
        let partition = partition.map_err(|_| ErrorCode::KafkaStorageError)?;
        let (_, current) = self.leader_of(directory, place);
        Ok(partition.end_of_epoch(asked.leader_epoch, current))
    }

    pub(crate) async fn delete_records(
        &self,
        request: DeleteRecordsRequest,
        who: &Identity,
    ) -> DeleteRecordsResponse {
        let directory = self.directory();
        let mut topics = Vec::with_capacity(request.topics.len());
        for asked in request.topics {
            let mut partitions = Vec::with_capacity(asked.partitions.len());
            let began = node::wall_now();
            let deletes =
                directory.topic(&asked.name).is_none_or(|topic| self.settings_of(topic).deletes);
            for partition in asked.partitions {
                let topic = (asked.name.as_str(), partition.index);
                let deleted = match self.led(&directory, topic, (who, PermissionKind::Write)) {
                    // The records of a compacted topic are the latest of their keys.
                    Ok(_) if !deletes => Err(ErrorCode::PolicyViolation),
                    Ok(place) => self.delete_before(place, &partition).await,
                    Err(error) => Err(error),
                };
                let error = deleted.err().unwrap_or(ErrorCode::None);
                partitions.push(DeletedRecords {
                    index: partition.index,
                    low_watermark: deleted.map_or(-1, |start| start as i64),
                    error_code: error.into(),
                });
            }
            let trimmed = partitions.iter().filter(|partition| partition.low_watermark > 0);
            let trimmed: Vec<String> = trimmed
                .map(|one| format!("partition {} before offset {}", one.index, one.low_watermark))
                .collect();
            if !trimmed.is_empty() {
                let what = format!("DeleteRecords in topic {}: {}", asked.name, trimmed.join(", "));
                self.report_destructive(began, who, &what);
            }
            topics.push(DeletedRecordsTopic { name: asked.name, partitions });
        }
        DeleteRecordsResponse { throttle_time_ms: 0, topics }
    }

    async fn delete_before(
        &self,
        place: PartitionPlace,
        asked: &DeleteRecordsPartition,
    ) -> Result<u64, ErrorCode> {
        let read = || {
            let reader = Reader::open(self.node.engine(), place.group);
            let partition = reader.and_then(|reader| reader.partition(place.id));
            partition.map_err(|_| ErrorCode::KafkaStorageError)
        };
        let end = read()?.end;
        let start = match asked.offset {
            -1 => end,
            offset => u64::try_from(offset).map_err(|_| ErrorCode::OffsetOutOfRange)?,
        };
        if start > end {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        let trim = Command::Trim(vec![(place.id, start)]);
        let trimmed = self.node.write(place.group, trim, CALL_TIMEOUT).await;
        trimmed.map_err(|error| ErrorCode::from(&error))?;
        let first = read()?.start;
        // The partition moves to another group, and takes nothing until it is there.
        if first < start { Err(ErrorCode::NotLeaderOrFollower) } else { Ok(first) }
    }
}

/// Reads where a partition begins or ends, or which record is the first since a time.
fn find_offset(
    engine: &Arc<dyn Engine>,
    place: PartitionPlace,
    asked: &ListOffsetsPartition,
    is_committed: bool,
) -> Result<ListedOffset, ErrorCode> {
    let storage = |_| ErrorCode::KafkaStorageError;
    let reader = Reader::open(engine, place.group).map_err(storage)?;
    let partition = reader.partition(place.id).map_err(storage)?;
    let end = if is_committed { partition.last_stable_offset() } else { partition.end };
    let found = match asked.timestamp {
        LATEST => Some((end, -1)),
        EARLIEST | EARLIEST_LOCAL => Some((partition.start, -1)),
        LATEST_TIERED => None,
        timestamp => {
            let since = match timestamp {
                NEWEST => newest_time(&reader, place, &partition).map_err(storage)?,
                timestamp => Some(timestamp),
            };
            let find = |since: i64| {
                let find = |batch: &Bytes| first_since(batch, since);
                reader.find_since(place.id, &partition, since, find)
            };
            since.map(find).transpose().map_err(storage)?.flatten()
        }
    };
    // A record of an open transaction is not there yet.
    let is_record = asked.timestamp == NEWEST || asked.timestamp >= 0;
    let found = found.filter(|(offset, _)| !is_record || *offset < end);
    // A transaction may have begun, and a batch may begin, before what was deleted.
    let found = found.map(|(offset, at)| (offset.max(partition.start) as i64, at));
    let (offset, timestamp) = found.unwrap_or((-1, -1));
    let leader_epoch = match u64::try_from(offset) {
        Ok(offset) => partition.epoch_at(offset),
        Err(_) => -1,
    };
    let (index, error_code) = (asked.index, ErrorCode::None.into());
    Ok(ListedOffset { index, error_code, timestamp, offset, leader_epoch })
}
