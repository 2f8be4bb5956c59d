//! Reads the records of a topic, for a user at a terminal.
//!
//! Only records of committed transactions are shown. Not here: consumer groups; the consumers of a
//! chaos run (`partition_reader`).

use clients::committed_records::committed;
use clients::kafka_connection::{Failure, succeeded};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_response::PartitionData;
use tokio::time::Instant;

use crate::topic_changes::refusal;
use crate::topic_contact::Whereabouts;
use crate::topic_leaders::TopicLeaders;
pub use crate::topic_reader::Begin;
use crate::topic_reader::{PAUSE, Position, TIMEOUT, fetch, offset};

/// Passes the values of a topic to `show` until it returns false. A record without a value has an
/// empty one.
///
/// # Errors
/// One sentence.
pub async fn consume(
    at: Whereabouts<'_>,
    topic: &str,
    begin: Begin,
    show: &mut dyn FnMut(&[u8]) -> bool,
) -> Result<(), String> {
    let leaders = TopicLeaders::find(at, topic).await?;
    let first_partitions = leaders.partitions();
    let mut consumer = LineConsumer { leaders, first_partitions, positions: Vec::new() };
    let mut give_up = Instant::now() + TIMEOUT;
    loop {
        match consumer.read(begin, show).await {
            Ok(true) => give_up = Instant::now() + TIMEOUT,
            Ok(false) => return Ok(()),
            Err(Failure::Refused(error)) => return Err(refusal(topic, error, None)),
            Err(Failure::Damaged(why)) => return Err(why),
            Err(Failure::Retry(why)) if Instant::now() > give_up => return Err(why),
            Err(Failure::Retry(_)) => {
                tokio::time::sleep(PAUSE).await;
                let known = consumer.leaders.look_again().await;
                known.or_else(|why| if Instant::now() > give_up { Err(why) } else { Ok(()) })?;
            }
        }
    }
}

struct LineConsumer<'a> {
    leaders: TopicLeaders<'a>,
    /// Partitions at the beginning. Those that are added later are read from their start.
    first_partitions: usize,
    /// The next offset of each partition.
    positions: Vec<i64>,
}

impl LineConsumer<'_> {
    /// Asks every leader once. Returns whether to go on.
    async fn read(
        &mut self,
        begin: Begin,
        show: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<bool, Failure> {
        while self.positions.len() < self.leaders.partitions() {
            let next = self.positions.len();
            let begin = if next < self.first_partitions { begin } else { Begin::Start };
            let offset = offset(&mut self.leaders, next, begin).await?;
            self.positions.push(offset);
        }
        for partitions in self.leaders.by_leader().into_values() {
            let position = |partition: usize| Position {
                partition,
                offset: self.positions.get(partition).copied().unwrap_or(0),
            };
            let positions: Vec<Position> = partitions.into_iter().map(position).collect();
            for answered in fetch(&mut self.leaders, &positions).await? {
                if !self.take(answered, show).await? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Shows the new records of a partition. Returns whether to go on.
    async fn take(
        &mut self,
        answered: PartitionData,
        show: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<bool, Failure> {
        let partition = usize::try_from(answered.partition_index).unwrap_or(usize::MAX);
        let unknown = || Failure::Damaged("an answer is about another partition".to_owned());
        let position = self.positions.get(partition).copied().ok_or_else(unknown)?;
        if succeeded(answered.error_code) == Err(Failure::Refused(ResponseError::OffsetOutOfRange))
        {
            // These records were deleted meanwhile.
            self.positions[partition] = offset(&mut self.leaders, partition, Begin::Start).await?;
            return Ok(true);
        }
        succeeded(answered.error_code)?;
        let read = committed(answered, position)?;
        self.positions[partition] = read.next_offset;
        Ok(read.records.iter().all(|record| show(record.value.as_deref().unwrap_or_default())))
    }
}
