//! Reads the committed records of a topic between given offsets.
//!
//! Not here: following a topic as it grows (`line_consumer`), which uses the same requests.

use std::ops::Range;
use std::time::Duration;

use clients::committed_records::{Committed, committed};
use clients::kafka_connection::{Failure, succeeded};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, ListOffsetsRequest};
use tokio::time::Instant;

use crate::command_error::CommandError;
use crate::topic_changes::refusal;
use crate::topic_contact::Whereabouts;
use crate::topic_leaders::TopicLeaders;
use crate::topic_replicas::{setting_in, setting_request};

/// How long each leader waits for new records before the next one is asked.
const FETCH_WAIT_MS: i32 = 100;

/// Most bytes of a partition in one answer.
const FETCH_BYTES: i32 = 1 << 20;

/// How long a partition may be without a leader.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const PAUSE: Duration = Duration::from_millis(100);

/// Kafka's numbers for reading all records, and only what is committed.
const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;

const CLEANUP_POLICY: &str = "cleanup.policy";

/// Where to begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Begin {
    /// With the oldest records.
    Start,
    /// With what is written from now on.
    Now,
}

impl Begin {
    /// Kafka's number for it, in place of a time.
    fn timestamp(self) -> i64 {
        match self {
            Begin::Start => -2,
            Begin::Now => -1,
        }
    }
}

/// Where to read.
#[derive(Debug, Clone, Copy)]
pub struct Position {
    pub partition: usize,
    pub offset: i64,
}

/// Its methods wait for leaders that change.
pub struct TopicReader<'a> {
    leaders: TopicLeaders<'a>,
    topic: &'a str,
}

impl<'a> TopicReader<'a> {
    /// # Errors
    /// One sentence: no member answers, or the user may not see such a topic.
    pub async fn open(at: Whereabouts<'a>, topic: &'a str) -> Result<TopicReader<'a>, String> {
        Ok(TopicReader { leaders: TopicLeaders::find(at, topic).await?, topic })
    }

    /// The offsets of each partition, up to its first open transaction.
    pub async fn offsets(&mut self) -> Result<Vec<Range<i64>>, CommandError> {
        let mut all = Vec::new();
        for partition in 0..self.leaders.partitions() {
            let range = self.with_retries(async |leaders| {
                let start = offset(leaders, partition, Begin::Start).await?;
                Ok(start..offset(leaders, partition, Begin::Now).await?.max(start))
            });
            all.push(range.await?);
        }
        Ok(all)
    }

    /// The offset at which a partition's committed records end now.
    pub async fn end(&mut self, partition: usize) -> Result<i64, CommandError> {
        self.with_retries(async |leaders| offset(leaders, partition, Begin::Now).await).await
    }

    /// The offset of the first record at or after a time in milliseconds, if there is one.
    pub async fn offset_at(
        &mut self,
        partition: usize,
        time_ms: u64,
    ) -> Result<Option<i64>, CommandError> {
        let time = i64::try_from(time_ms).unwrap_or(i64::MAX);
        self.with_retries(async |leaders| {
            list_offset(leaders, partition, time, READ_COMMITTED).await
        })
        .await
    }

    /// The offsets that all partitions have used so far, also in open transactions.
    pub async fn written(&mut self) -> Result<u64, CommandError> {
        let mut sum = 0;
        for partition in 0..self.leaders.partitions() {
            let end = self.with_retries(async |leaders| {
                list_offset(leaders, partition, Begin::Now.timestamp(), READ_UNCOMMITTED).await
            });
            sum += end.await?.unwrap_or(0).unsigned_abs();
        }
        Ok(sum)
    }

    /// Whether newer records take the place of older ones with the same key.
    pub async fn is_compacted(&mut self) -> Result<bool, CommandError> {
        let request = setting_request(self.topic, CLEANUP_POLICY);
        let is_compacted = self.with_retries(async |leaders| {
            let answer = leaders.ask(0, &request).await?;
            succeeded(answer.results.first().map_or(0, |result| result.error_code))?;
            Ok(setting_in(&answer, CLEANUP_POLICY).is_some_and(|it| it.contains("compact")))
        });
        is_compacted.await
    }

    /// The id that the topic had when it was opened, or when a leader last changed.
    pub fn id(&self) -> u128 {
        self.leaders.id
    }

    /// The next records from a position that is below the end of its partition. There may be none,
    /// but the next offset is greater.
    ///
    /// # Errors
    /// `Refused` if retention has deleted the position.
    pub async fn read(&mut self, from: Position) -> Result<Committed, CommandError> {
        let (topic, Position { partition, offset }) = (self.topic, from);
        let place = format!("offset {offset} of partition {partition} of topic {topic}");
        let read = self.with_retries(async |leaders| {
            let answered = fetch(leaders, &[from]).await?.into_iter().next();
            let answered = answered.ok_or_else(names_no_partition)?;
            if answered.error_code == ResponseError::OffsetOutOfRange.code() {
                return Err(Failure::Damaged(format!("{place} was deleted before it was read")));
            }
            succeeded(answered.error_code)?;
            let read = committed(answered, offset)?;
            if read.next_offset > offset {
                Ok(read)
            } else {
                Err(Failure::Retry(format!("{place} cannot be read")))
            }
        });
        read.await
    }

    async fn with_retries<T>(
        &mut self,
        ask: impl AsyncFn(&mut TopicLeaders<'a>) -> Result<T, Failure>,
    ) -> Result<T, CommandError> {
        let give_up = Instant::now() + TIMEOUT;
        loop {
            match ask(&mut self.leaders).await {
                Ok(answer) => return Ok(answer),
                Err(Failure::Refused(error)) => {
                    return Err(CommandError::Refused(refusal(self.topic, error, None)));
                }
                Err(Failure::Damaged(why)) => return Err(CommandError::Refused(why)),
                Err(Failure::Retry(why)) if Instant::now() > give_up => {
                    return Err(CommandError::Unreachable(why));
                }
                Err(Failure::Retry(_)) => {
                    tokio::time::sleep(PAUSE).await;
                    // If no member answers, the next request fails too.
                    drop(self.leaders.look_again().await);
                }
            }
        }
    }
}

pub(crate) async fn offset(
    leaders: &mut TopicLeaders<'_>,
    partition: usize,
    begin: Begin,
) -> Result<i64, Failure> {
    Ok(list_offset(leaders, partition, begin.timestamp(), READ_COMMITTED).await?.unwrap_or(0))
}

async fn list_offset(
    leaders: &mut TopicLeaders<'_>,
    partition: usize,
    timestamp: i64,
    isolation: i8,
) -> Result<Option<i64>, Failure> {
    let asked = ListOffsetsPartition::default()
        .with_partition_index(number(partition))
        .with_current_leader_epoch(-1)
        .with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default().with_name(leaders.name()).with_partitions(vec![asked]);
    let request = ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(isolation)
        .with_topics(vec![topic]);
    let answer = leaders.ask(partition, &request).await?;
    let mut partitions = answer.topics.into_iter().flat_map(|topic| topic.partitions);
    let found = partitions.next().ok_or_else(names_no_partition)?;
    succeeded(found.error_code)?;
    Ok((found.offset >= 0).then_some(found.offset))
}

/// Asks the one leader of all these partitions.
pub(crate) async fn fetch(
    leaders: &mut TopicLeaders<'_>,
    positions: &[Position],
) -> Result<Vec<PartitionData>, Failure> {
    let partition = |position: &Position| {
        FetchPartition::default()
            .with_partition(number(position.partition))
            .with_fetch_offset(position.offset)
            .with_partition_max_bytes(FETCH_BYTES)
    };
    let topic = FetchTopic::default()
        .with_topic(leaders.name())
        .with_partitions(positions.iter().map(partition).collect());
    let request = FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(FETCH_WAIT_MS)
        .with_min_bytes(1)
        .with_max_bytes(8 * FETCH_BYTES)
        .with_isolation_level(READ_COMMITTED)
        .with_session_epoch(-1)
        .with_topics(vec![topic]);
    let answer = leaders.ask(positions[0].partition, &request).await?;
    succeeded(answer.error_code)?;
    Ok(answer.responses.into_iter().flat_map(|topic| topic.partitions).collect())
}

fn names_no_partition() -> Failure {
    Failure::Retry("an answer names no partition".to_owned())
}

fn number(partition: usize) -> i32 {
    i32::try_from(partition).expect("a topic has fewer partitions")
}
