//! Reads records for consumers, and waits for new ones.
//!
//! What a partition holds is committed, so a leader that was deposed is at worst behind.

use crate::directory::{Directory, place};
use crate::dispatch::{Dispatch, Identity};
use crate::error_code::ErrorCode;
use crate::limits::{BUDGET_UNIT_BYTES, CALL_TIMEOUT, FETCH_BYTES_MAX, FETCH_WAIT_MAX};
use crate::records::fetch_session::FetchSessions;
use crate::records::partition_watch::{Offsets, PartitionWatch};
use crate::slow_answer::StoredBatch;
use crate::wire::fields::Records;
use crate::wire::messages::{
    AbortedTransaction, FetchPartition, FetchRequest, FetchResponse, FetchedPartition,
    FetchedTopic, LeaderAndEpoch,
};
use clocks::GroupId;
use cluster::PartitionPlace;
use keyspace::command::PermissionKind;
use node::NodeHandle;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use store::StoreFailure;
use tokio::sync::OwnedSemaphorePermit;
use topics::{Partition, Presence, Reader};

const READ_COMMITTED: i8 = 1;

/// A response, with the places of its batches and its share of the memory for records.
pub(crate) struct Fetched {
    pub(crate) response: FetchResponse,
    pub(crate) batches: Vec<StoredBatch>,
    pub(crate) memory: Option<OwnedSemaphorePermit>,
}

/// One look at everything that was asked for.
#[derive(Default)]
struct Look {
    topics: Vec<FetchedTopic>,
    /// Where the batches in `topics` come from, in their order.
    batches: Vec<StoredBatch>,
    bytes: usize,
    /// There are more records, which do not fit into the response.
    is_full: bool,
    /// There is an error, or something else that the client must hear at once.
    has_errors: bool,
    /// Groups of which the client has read more than this node has.
    behind: BTreeSet<GroupId>,
    readers: BTreeMap<GroupId, Reader>,
}

/// Groups that were asked whether this node knows all that was acknowledged, and whether it does.
type Confirmed = BTreeMap<GroupId, bool>;

impl Dispatch {
    pub(crate) async fn fetch(
        &self,
        request: FetchRequest,
        sessions: &mut FetchSessions,
        watch: &mut PartitionWatch,
        who: &Identity,
    ) -> Fetched {
        match sessions.begin(request, &self.shared.session_room) {
            Ok((request, extent)) => {
                let mut fetched = self.read_records(request, watch, who).await;
                watch.end_fetch(&self.shared.watch_room);
                sessions.end(&mut fetched.response, extent);
                fetched
            }
            Err(error) => {
                let error_code = error.into();
                let response = FetchResponse { error_code, ..FetchResponse::default() };
                Fetched { response, batches: Vec::new(), memory: None }
            }
        }
    }

    async fn read_records(
        &self,
        request: FetchRequest,
        watch: &mut PartitionWatch,
        who: &Identity,
    ) -> Fetched {
        let most = usize::try_from(request.max_bytes).unwrap_or(0).clamp(1, FETCH_BYTES_MAX);
        let wait = Duration::from_millis(request.max_wait_ms.max(0) as u64).min(FETCH_WAIT_MAX);
        let deadline = tokio::time::Instant::now() + wait;
        let least = usize::try_from(request.min_bytes).unwrap_or(0).min(most);
        let mut confirmed = Confirmed::new();
        loop {
            let units = most.div_ceil(BUDGET_UNIT_BYTES) as u32;
            let budget = Arc::clone(&self.shared.fetch_budget);
            let mut memory = budget.acquire_many_owned(units).await.expect("it is never closed");
            let directory_seen = self.node.applied(GroupId::CONSISTENT_CORE);
            watch.begin_look();
            let look = self.look(&request, most, who, &confirmed, watch);
            watch.end_look();
            if !look.behind.is_empty() {
                drop((look.topics, look.readers, memory));
                // A new leader first applies what those before it acknowledged.
                for group in look.behind {
                    let barrier = self.node.read_barrier(group, CALL_TIMEOUT).await;
                    let serves = self.serves(&self.directory(), group, &request.rack_id);
                    confirmed.insert(group, barrier.is_ok() && serves);
                }
                continue;
            }
            let is_due = tokio::time::Instant::now() >= deadline;
            let is_complete = look.has_errors || look.is_full || look.bytes >= least;
            if is_complete || is_due || self.node.is_stopping() {
                let unused = (most - look.bytes.min(most)) / BUDGET_UNIT_BYTES;
                drop(memory.split(unused));
                self.count_reads(&look.topics);
                let response = FetchResponse { topics: look.topics, ..FetchResponse::default() };
                return Fetched { response, batches: look.batches, memory: Some(memory) };
            }
            drop((look.topics, look.readers, memory));
            tokio::select! {
                () = watch.changed() => {}
                () = self.node.applied_beyond(GroupId::CONSISTENT_CORE, directory_seen) => {}
                () = tokio::time::sleep_until(deadline) => {}
            }
        }
    }

    fn count_reads(&self, topics: &[FetchedTopic]) {
        let directory = self.directory();
        for read in topics {
            let batches = read.partitions.iter().flat_map(|partition| &partition.records.0);
            let (mut records, mut bytes) = (0, 0);
            for batch in batches {
                let header = topics::BatchHeader::read(batch);
                records += header.map_or(0, |header| u64::from(header.records));
                bytes += batch.len() as u64;
            }
            if let Some(topic) = directory.find(&read.name, read.topic_id).filter(|_| bytes > 0) {
                self.shared.reads.add(&topic.name, records, bytes);
            }
        }
    }

    fn look(
        &self,
        request: &FetchRequest,
        most: usize,
        who: &Identity,
        confirmed: &Confirmed,
        watch: &mut PartitionWatch,
    ) -> Look {
        let directory = self.directory();
        let mut look = Look::default();
        for asked in &request.topics {
            let named = (asked.name.as_str(), asked.topic_id);
            let topic = self.usable_topic(&directory, named, (who, PermissionKind::Read));
            let mut partitions = Vec::with_capacity(asked.partitions.len());
            for partition in &asked.partitions {
                let place = topic.ok().and_then(|topic| place(topic, partition.index));
                let is_behind = |place: PartitionPlace| confirmed.get(&place.group) == Some(&false);
                let refusal = match place {
                    None => topic.err().unwrap_or(ErrorCode::UnknownTopicOrPartition),
                    Some(place)
                        if !self.serves(&directory, place.group, &request.rack_id)
                            || is_behind(place) =>
                    {
                        ErrorCode::NotLeaderOrFollower
                    }
                    // The client looks for records that it has lost, before it reads on.
                    Some(place) => {
                        self.check_epoch(&directory, place, partition.current_leader_epoch)
                    }
                };
                let read = match place.filter(|_| refusal == ErrorCode::None) {
                    None => Err(refusal),
                    Some(place) => {
                        let is_committed = request.isolation_level == READ_COMMITTED;
                        let nearer = self.nearer_replica(&directory, place.group, &request.rack_id);
                        let most = if nearer.is_some() { 0 } else { most };
                        let read =
                            look.read(&self.node, watch, place, partition, (is_committed, most));
                        let read = read.map_err(|failure| self.unreadable(&failure));
                        read.map(|read| look.referred(read, nearer))
                    }
                };
                let read = read.unwrap_or_else(|error| {
                    let mut failed = failed(partition.index, error);
                    if let (ErrorCode::NotLeaderOrFollower, Some(place)) = (error, place) {
                        let (leader_id, leader_epoch) = self.leader_of(&directory, place);
                        failed.current_leader = LeaderAndEpoch { leader_id, leader_epoch };
                    }
                    failed
                });
                if let Some(place) = place
                    && partition.fetch_offset > read.high_watermark
                    && read.high_watermark >= 0
                    && !confirmed.contains_key(&place.group)
                {
                    look.behind.insert(place.group);
                }
                look.has_errors |= read.error_code != 0;
                look.bytes += read.records.0.iter().map(bytes::Bytes::len).sum::<usize>();
                partitions.push(read);
            }
            let (name, topic_id) = (asked.name.clone(), asked.topic_id);
            look.topics.push(FetchedTopic { name, topic_id, partitions });
        }
        look
    }

    /// Clients try again after a storage error, and report corruption to the application.
    fn unreadable(&self, failure: &StoreFailure) -> ErrorCode {
        match node::tells_of_damage(&failure.to_string()) && self.node.has_lasting_damage() {
            true => ErrorCode::CorruptMessage,
            false => ErrorCode::KafkaStorageError,
        }
    }

    fn serves(&self, directory: &Directory, group: GroupId, rack: &str) -> bool {
        self.leads(group) || self.is_near(directory, group, rack)
    }

    /// The epoch that the client believes in must be the leader's.
    pub(crate) fn check_epoch(
        &self,
        directory: &Directory,
        place: PartitionPlace,
        believed: i32,
    ) -> ErrorCode {
        let (_, epoch) = self.leader_of(directory, place);
        match believed {
            ..0 => ErrorCode::None,
            believed if believed < epoch => ErrorCode::FencedLeaderEpoch,
            believed if believed > epoch => ErrorCode::UnknownLeaderEpoch,
            _ => ErrorCode::None,
        }
    }
}

impl Look {
    /// A partition that the client should read elsewhere.
    fn referred(&mut self, read: FetchedPartition, to: Option<i32>) -> FetchedPartition {
        let Some(preferred_read_replica) = to.filter(|_| read.error_code == 0) else { return read };
        self.has_errors = true;
        FetchedPartition { preferred_read_replica, ..read }
    }

    /// Reads one partition; `most` is what the whole response may take.
    fn read(
        &mut self,
        node: &NodeHandle,
        watch: &mut PartitionWatch,
        place: PartitionPlace,
        asked: &FetchPartition,
        (is_committed, most): (bool, usize),
    ) -> Result<FetchedPartition, StoreFailure> {
        let quiet = |known| without_records(asked, known, is_committed);
        if let Some(answer) = watch.known(place).and_then(quiet) {
            return Ok(answer);
        }
        let room = (most.saturating_sub(self.bytes), self.bytes == 0);
        let reader = match self.readers.entry(place.group) {
            Entry::Occupied(reader) => reader.into_mut(),
            Entry::Vacant(reader) => reader.insert(Reader::open(node.engine(), place.group)?),
        };
        let partition = reader.partition(place.id)?;
        watch.note(node, place, offsets_of(&partition), reader.applied().index);
        if let Some(answer) = quiet(offsets_of(&partition)) {
            return Ok(answer);
        }
        let (read, is_cut_off) = read(reader, (place.id, &partition), asked, is_committed, room)?;
        self.is_full |= is_cut_off;
        let stored = |batch: &bytes::Bytes| {
            let header = topics::BatchHeader::read(batch);
            let offset = header.map_or(0, |header| header.base_offset);
            StoredBatch { group: place.group, partition: place.id, offset }
        };
        self.batches.extend(read.records.0.iter().map(stored));
        Ok(read)
    }
}

fn failed(index: i32, error: ErrorCode) -> FetchedPartition {
    FetchedPartition {
        index,
        error_code: error.into(),
        high_watermark: -1,
        last_stable_offset: -1,
        log_start_offset: -1,
        preferred_read_replica: -1,
        ..FetchedPartition::default()
    }
}

fn offsets_of(partition: &Partition) -> Offsets {
    Offsets { start: partition.start, stable: partition.last_stable_offset(), end: partition.end }
}

fn with_offsets(index: i32, Offsets { start, stable, end }: Offsets) -> FetchedPartition {
    FetchedPartition {
        high_watermark: end as i64,
        last_stable_offset: stable as i64,
        log_start_offset: start as i64,
        ..failed(index, ErrorCode::None)
    }
}

/// The answer for a partition of which the client has read all that it may.
fn without_records(
    asked: &FetchPartition,
    offsets: Offsets,
    is_committed: bool,
) -> Option<FetchedPartition> {
    let until = if is_committed { offsets.stable } else { offsets.end };
    let from = u64::try_from(asked.fetch_offset).ok()?;
    (until.max(offsets.start)..=offsets.end).contains(&from).then(|| FetchedPartition {
        aborted_transactions: is_committed.then(Vec::new),
        ..with_offsets(asked.index, offsets)
    })
}

/// Reads one partition; `left` is what the response may still take, and `is_first` whether it has
/// no records yet. Also returns whether there were records without room.
fn read(
    reader: &Reader,
    (id, partition): (u64, &Partition),
    asked: &FetchPartition,
    is_committed: bool,
    (left, is_first): (usize, bool),
) -> Result<(FetchedPartition, bool), StoreFailure> {
    let stable = partition.last_stable_offset();
    let mut answer = with_offsets(asked.index, offsets_of(partition));
    let from = u64::try_from(asked.fetch_offset).unwrap_or(u64::MAX);
    if from < partition.start || from > partition.end {
        // This node may not know yet that the partition has moved.
        let is_gone = partition.presence == Presence::Gone || reader.is_dropped(id)?;
        let error =
            if is_gone { ErrorCode::NotLeaderOrFollower } else { ErrorCode::OffsetOutOfRange };
        answer.error_code = error.into();
        return Ok((answer, false));
    }
    let until = if is_committed { stable } else { partition.end };
    let most = usize::try_from(asked.max_bytes).unwrap_or(0).min(left);
    // The first batch is read however large it is, but once for the whole response.
    let mut is_cut_off = from < until && !is_first;
    if left > 0 && from < until {
        // The batches before a damaged one are served one by one.
        let first_alone = |_| reader.fetch(id, from, until, 1);
        let fetched = reader.fetch(id, from, until, most).or_else(first_alone)?;
        if is_first || fetched.bytes <= most {
            answer.records = Records(fetched.batches);
            is_cut_off = false;
        }
    }
    if is_committed {
        let ends = answer.records.0.last().and_then(|last| topics::BatchHeader::read(last).ok());
        let ends = ends.map_or(from, |last| last.last_offset() + 1);
        let aborted = reader.aborted(id, from, ends)?.into_iter();
        let aborted = aborted.map(|(producer_id, first)| AbortedTransaction {
            producer_id,
            first_offset: first as i64,
        });
        answer.aborted_transactions = Some(aborted.collect());
    }
    Ok((answer, is_cut_off))
}
