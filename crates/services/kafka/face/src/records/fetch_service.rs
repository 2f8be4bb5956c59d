//! Reads records for consumers, and waits for new ones.
//!
//! What a partition holds is committed, so a leader that was deposed is at worst behind.

use crate::directory::{Directory, place};
use crate::dispatch::{Dispatch, Identity};
use crate::error_code::ErrorCode;
use crate::limits::{BUDGET_UNIT_BYTES, CALL_TIMEOUT, FETCH_BYTES_MAX, FETCH_WAIT_MAX};
use crate::records::fetch_session::FetchSessions;
use crate::slow_answer::StoredBatch;
use crate::wire::fields::Records;
use crate::wire::messages::{
    AbortedTransaction, FetchPartition, FetchRequest, FetchResponse, FetchedPartition,
    FetchedTopic, LeaderAndEpoch,
};
use clocks::{GroupId, LogIndex};
use cluster::PartitionPlace;
use keyspace::command::PermissionKind;
use node::NodeHandle;
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use store::StoreFailure;
use tokio::sync::OwnedSemaphorePermit;
use topics::{Presence, Reader};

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
    /// Where the groups stood.
    seen: BTreeMap<GroupId, LogIndex>,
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
        who: &Identity,
    ) -> Fetched {
        match sessions.begin(request, &self.shared.session_room) {
            Ok((request, extent)) => {
                let mut fetched = self.read_records(request, who).await;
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

    async fn read_records(&self, request: FetchRequest, who: &Identity) -> Fetched {
        let most = usize::try_from(request.max_bytes).unwrap_or(0).clamp(1, FETCH_BYTES_MAX);
        let wait = Duration::from_millis(request.max_wait_ms.max(0) as u64).min(FETCH_WAIT_MAX);
        let deadline = tokio::time::Instant::now() + wait;
        let least = usize::try_from(request.min_bytes).unwrap_or(0).min(most);
        let mut confirmed = Confirmed::new();
        loop {
            let units = most.div_ceil(BUDGET_UNIT_BYTES) as u32;
            let budget = Arc::clone(&self.shared.fetch_budget);
            let mut memory = budget.acquire_many_owned(units).await.expect("it is never closed");
            let look = self.look(&request, most, who, &confirmed);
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
            let news = self.news(look.seen);
            // Whether there was any shows at the next look.
            let _ = tokio::time::timeout_at(deadline, news).await;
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

    /// Returns once one of the groups has applied more.
    async fn news(&self, seen: BTreeMap<GroupId, LogIndex>) {
        type Hearing<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;
        let hear =
            |(group, index)| -> Hearing<'_> { Box::pin(self.node.applied_beyond(group, index)) };
        let mut hearing: Vec<Hearing<'_>> = seen.into_iter().map(hear).collect();
        poll_fn(|context| {
            let has_news = hearing.iter_mut().any(|one| one.as_mut().poll(context).is_ready());
            if has_news { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    fn look(
        &self,
        request: &FetchRequest,
        most: usize,
        who: &Identity,
        confirmed: &Confirmed,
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
                        let read = look.read(&self.node, place, partition, (is_committed, most));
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
        place: PartitionPlace,
        asked: &FetchPartition,
        (is_committed, most): (bool, usize),
    ) -> Result<FetchedPartition, StoreFailure> {
        let (left, is_first) = (most.saturating_sub(self.bytes), self.bytes == 0);
        let reader = match self.readers.remove(&place.group) {
            Some(reader) => reader,
            None => Reader::open(node.engine(), place.group)?,
        };
        self.seen.insert(place.group, reader.applied().index);
        let read = read(&reader, place.id, asked, is_committed, (left, is_first));
        self.readers.insert(place.group, reader);
        let (read, is_cut_off) = read?;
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

/// Reads one partition; `left` is what the response may still take, and `is_first` whether it has
/// no records yet. Also returns whether there were records without room.
fn read(
    reader: &Reader,
    id: u64,
    asked: &FetchPartition,
    is_committed: bool,
    (left, is_first): (usize, bool),
) -> Result<(FetchedPartition, bool), StoreFailure> {
    let partition = reader.partition(id)?;
    let stable = partition.last_stable_offset();
    let mut answer = FetchedPartition {
        high_watermark: partition.end as i64,
        last_stable_offset: stable as i64,
        log_start_offset: partition.start as i64,
        ..failed(asked.index, ErrorCode::None)
    };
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
