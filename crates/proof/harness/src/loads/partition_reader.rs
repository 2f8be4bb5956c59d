//! Reads partitions: consumers that follow one through all faults, and the whole of one at the end.

use std::rc::Rc;
use std::time::Duration;

use checkers::record_log::{Offset, Replica};
use clients::kafka_connection::{Failure, KafkaConnection, succeeded};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, FetchResponse, TopicName};
use kafka_protocol::protocol::StrBytes;

use crate::loads::kafka_routes::{KafkaRoutes, Role};
use crate::loads::topic_load::{Told, TopicStage};
use crate::loads::topic_records::{Batch, Place, committed, decode, replica, uncommitted};

/// How long a member waits for new records.
const FETCH_WAIT: Duration = Duration::from_millis(200);

/// Most bytes of an answer.
const FETCH_BYTES: i32 = 1 << 20;

/// No partition is so long. A leader that is asked for this offset first applies everything that
/// was acknowledged, and then says that it does not exist.
const BEYOND: Offset = 1 << 62;

/// Answers without records before a member that has more counts as one that lacks them.
const EMPTY_ANSWERS_MAX: u32 = 10;

/// What a consumer wants to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Isolation {
    /// Everything that is committed, with records of open and aborted transactions.
    Uncommitted = 0,
    /// No records of such transactions.
    Committed = 1,
}

/// A part of a partition.
#[derive(Debug)]
struct Fetched {
    batches: Vec<Batch>,
    /// Producers and first offsets of aborted transactions in this part.
    aborted: Vec<(i64, Offset)>,
    start: Offset,
    /// The offset of the next record.
    end: Offset,
}

fn request(place: Place, from: Offset, isolation: Isolation) -> FetchRequest {
    let partition = FetchPartition::default()
        .with_partition(place.index())
        .with_fetch_offset(i64::try_from(from).expect("an offset from a member"))
        .with_partition_max_bytes(FETCH_BYTES);
    let topic = FetchTopic::default()
        .with_topic(TopicName(StrBytes::from_static_str(place.topic())))
        .with_partitions(vec![partition]);
    FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(i32::try_from(FETCH_WAIT.as_millis()).expect("less than a second"))
        .with_min_bytes(1)
        .with_max_bytes(FETCH_BYTES)
        .with_isolation_level(isolation as i8)
        .with_session_epoch(-1)
        .with_topics(vec![topic])
}

fn read(answer: FetchResponse) -> Result<Fetched, Failure> {
    succeeded(answer.error_code)?;
    let mut partitions = answer.responses.into_iter().flat_map(|topic| topic.partitions);
    let missing = || Failure::Retry("an answer names no partition".to_owned());
    let partition = partitions.next().ok_or_else(missing)?;
    succeeded(partition.error_code)?;
    let offset = |offset: i64| Offset::try_from(offset).unwrap_or(0);
    let aborted = partition.aborted_transactions.unwrap_or_default().into_iter();
    Ok(Fetched {
        batches: decode(partition.records.unwrap_or_default()).map_err(Failure::Damaged)?,
        aborted: aborted.map(|one| (one.producer_id.0, offset(one.first_offset))).collect(),
        start: offset(partition.log_start_offset),
        end: offset(partition.high_watermark),
    })
}

/// The first offset of the partition; `None` if the member does not lead it.
fn begin_of(answer: &FetchResponse) -> Option<Offset> {
    let mut partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
    Offset::try_from(partitions.next()?.log_start_offset).ok()
}

/// Whether the answer to a request for [`BEYOND`] comes from a leader that has caught up.
fn has_caught_up(answer: Result<Fetched, Failure>) -> Result<(), Failure> {
    match answer {
        Ok(_) | Err(Failure::Refused(ResponseError::OffsetOutOfRange)) => Ok(()),
        Err(failure) => Err(failure),
    }
}

/// Reads a partition from its begin on, and goes on at its own offset after every fault, until
/// everything that the load wrote is read.
pub(crate) async fn follow(
    stage: Rc<TopicStage>,
    consumer: u64,
    place: Place,
    isolation: Isolation,
) {
    let first = usize::try_from(consumer).expect("a small number");
    let mut routes = KafkaRoutes::new(&stage.members, first);
    let (mut position, mut is_refused, mut is_current) = (0, false, false);
    let role = Role::Leader(place);
    while !stage.is_too_late() {
        let is_written = stage.is_written();
        let answer = routes.ask(&role, &request(place, position, isolation)).await;
        let fetched = match answer.and_then(read) {
            Ok(fetched) => fetched,
            Err(failure) => {
                let is_final = !matches!(failure, Failure::Retry(_));
                if is_final && !std::mem::replace(&mut is_refused, true) {
                    stage.complain(format!(
                        "consumer {consumer} cannot read {place} at offset {position}: {failure}"
                    ));
                }
                routes.forget(&role).await;
                continue;
            }
        };
        let records = match isolation {
            Isolation::Committed => committed(&fetched.batches, fetched.aborted, position),
            Isolation::Uncommitted => uncommitted(&fetched.batches, position),
        };
        for (offset, record) in records {
            stage.tell(Told::Read { consumer, isolation, place, offset, record });
        }
        position = fetched.batches.last().map_or(position, |last| last.last_offset + 1);
        if is_written && position >= fetched.end {
            if is_current {
                return stage.tell(Told::Finished { consumer, isolation, place });
            }
            let answer = routes.ask(&role, &request(place, BEYOND, isolation)).await;
            is_current = has_caught_up(answer.and_then(read)).is_ok();
        }
    }
    stage.complain(format!("consumer {consumer} of {place} came only to offset {position}"));
}

/// Reads a whole partition from the member at the other end.
///
/// A member that lacks records which it says it has is believed: the checker tells what is lost.
///
/// # Errors
/// [`Failure::Retry`] if the member does not lead the partition (yet).
pub(crate) async fn read_whole(
    connection: &mut KafkaConnection,
    place: Place,
) -> Result<Replica, Failure> {
    let last = connection.ask(&request(place, BEYOND, Isolation::Uncommitted)).await?;
    has_caught_up(read(last))?;
    let (mut start, mut position, mut batches, mut empty) = (0, 0, Vec::new(), 0);
    loop {
        let answer = connection.ask(&request(place, position, Isolation::Uncommitted)).await?;
        // Earlier records were deleted. The checker asks why.
        if let Some(begin) = begin_of(&answer).filter(|begin| *begin > position) {
            position = begin;
            continue;
        }
        let fetched = read(answer)?;
        start = start.max(fetched.start);
        position = fetched.batches.last().map_or(position, |last| last.last_offset + 1);
        empty = if fetched.batches.is_empty() { empty + 1 } else { 0 };
        batches.extend(fetched.batches);
        if position >= fetched.end || empty >= EMPTY_ANSWERS_MAX {
            return Ok(replica(start, &batches));
        }
    }
}
