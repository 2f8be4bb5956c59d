//! Writes values to a topic, for a user at a terminal.
//!
//! An idempotent producer with one batch under way: no record is lost or stored twice when a leader
//! changes. Not here: the load of a chaos run (`record_producer`).

use std::time::Duration;

use bytes::Bytes;
use clients::kafka_connection::{Failure, succeeded};
use clients::record_batch::{ProducerId, appended, encode_batch};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{InitProducerIdRequest, ProduceRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::topic_changes::refusal;
use crate::topic_contact::{Whereabouts, contact};
use crate::topic_leaders::TopicLeaders;
use crate::topic_replicas;

/// Most records of a batch.
const BATCH_RECORDS_MAX: usize = 1000;

/// Values of a batch, unless a single one is larger. Topics accept batches of 1 MiB by default.
const BATCH_BYTES: usize = 512 << 10;

/// How long a batch is repeated.
const TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(100);

/// Time limit for the replicas, in milliseconds.
const REPLICATED_WITHIN_MS: i32 = 5_000;

/// Writes records with these values, and with this key if there is one. Returns their number once
/// all are acknowledged.
///
/// `values` may block: it runs on a thread of its own.
///
/// # Errors
/// One sentence, which says how many were acknowledged.
pub async fn produce(
    at: Whereabouts<'_>,
    topic: &str,
    key: Option<&str>,
    values: impl Iterator<Item = Vec<u8>> + Send + 'static,
) -> Result<usize, String> {
    let leaders = TopicLeaders::find(at, topic).await?;
    let ask_id = InitProducerIdRequest::default().with_transactional_id(None);
    let mut member = contact(at).await?;
    if let Some(cause) = topic_replicas::too_few(&mut member, topic).await {
        return Err(cause);
    }
    let answer = member.ask(&ask_id).await;
    let answer = answer.map_err(|failure| failure.to_string())?;
    succeeded(answer.error_code).map_err(|failure| format!("no producer id: {failure}"))?;
    let id = ProducerId { id: answer.producer_id.0, epoch: answer.producer_epoch };
    let (key, written) = (key.map(|key| Bytes::copy_from_slice(key.as_bytes())), Vec::new());
    let mut producer = LineProducer { leaders, topic, id, key, written };
    let (sender, mut receiver) = mpsc::channel(BATCH_RECORDS_MAX);
    std::thread::spawn(move || {
        // It ends early if the producer has given up.
        { values }.try_for_each(|value| sender.blocking_send(Bytes::from(value)).ok())
    });
    let (mut waiting, mut acknowledged) = (Vec::new(), 0);
    while receiver.recv_many(&mut waiting, BATCH_RECORDS_MAX).await > 0 {
        while !waiting.is_empty() {
            let batch: Vec<Bytes> = waiting.drain(..fitting(&waiting)).collect();
            let appended = producer.append(&batch).await;
            appended.map_err(|why| format!("{why}; {acknowledged} records were written before"))?;
            acknowledged += batch.len();
        }
    }
    Ok(acknowledged)
}

/// How many of the first values make one batch.
fn fitting(values: &[Bytes]) -> usize {
    let sizes = values.iter().scan(0, |bytes, value| {
        *bytes += value.len();
        Some(*bytes)
    });
    sizes.take_while(|bytes| *bytes <= BATCH_BYTES).count().max(1)
}

struct LineProducer<'a> {
    leaders: TopicLeaders<'a>,
    topic: &'a str,
    id: ProducerId,
    key: Option<Bytes>,
    /// Records written to each partition: the sequence number of the next one.
    written: Vec<i32>,
}

impl LineProducer<'_> {
    /// Appends a batch to the partition of the key. Without a key, a few records stay together, so
    /// that they keep their order, and many are spread.
    async fn append(&mut self, values: &[Bytes]) -> Result<(), String> {
        let partitions = self.leaders.partitions();
        let partition = match &self.key {
            Some(key) => partition_of(key, partitions),
            None => {
                let full_batches = self.written.iter().sum::<i32>() as usize / BATCH_RECORDS_MAX;
                (self.id.id.unsigned_abs() as usize).wrapping_add(full_batches) % partitions
            }
        };
        self.written.resize(partitions.max(self.written.len()), 0);
        let sequence = self.written[partition];
        let contents = values.iter().map(|value| (self.key.clone(), value.clone()));
        let request = self.request(partition, encode_batch(contents, false, self.id, sequence));
        let give_up = Instant::now() + TIMEOUT;
        loop {
            let answer = self.leaders.ask(partition, &request).await;
            let first = answer.as_ref().ok().and_then(|all| all.responses.first());
            let why =
                first.and_then(|topic| topic.partition_responses.first()?.error_message.clone());
            match answer.and_then(|answer| appended(&answer)) {
                Ok(_) | Err(Failure::Refused(ResponseError::DuplicateSequenceNumber)) => break,
                Err(Failure::Refused(error)) => {
                    return Err(refusal(self.topic, error, why.as_deref()));
                }
                Err(failure) if Instant::now() > give_up => return Err(failure.to_string()),
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
            let known = self.leaders.look_again().await;
            known.or_else(|why| if Instant::now() > give_up { Err(why) } else { Ok(()) })?;
        }
        self.written[partition] += i32::try_from(values.len()).expect("a batch is small");
        Ok(())
    }

    fn request(&self, partition: usize, batch: Bytes) -> ProduceRequest {
        let partition = PartitionProduceData::default()
            .with_index(i32::try_from(partition).expect("a topic has fewer partitions"))
            .with_records(Some(batch));
        let topic = TopicProduceData::default()
            .with_name(TopicName(StrBytes::from_string(self.topic.to_owned())))
            .with_partition_data(vec![partition]);
        ProduceRequest::default()
            .with_transactional_id(None)
            .with_acks(-1)
            .with_timeout_ms(REPLICATED_WITHIN_MS)
            .with_topic_data(vec![topic])
    }
}

/// The partition that Kafka's clients choose for a key by default.
fn partition_of(key: &[u8], partitions: usize) -> usize {
    (murmur2(key) & 0x7fff_ffff) as usize % partitions
}

/// MurmurHash2 of 32 bits (Austin Appleby), with the seed of Kafka's Java client.
fn murmur2(data: &[u8]) -> u32 {
    const M: u32 = 0x5bd1_e995;
    let length = u32::try_from(data.len()).unwrap_or(u32::MAX);
    let (words, rest) = data.as_chunks::<4>();
    let mut hash = words.iter().fold(0x9747_b28c ^ length, |hash, word| {
        let word = u32::from_le_bytes(*word).wrapping_mul(M);
        hash.wrapping_mul(M) ^ (word ^ (word >> 24)).wrapping_mul(M)
    });
    if !rest.is_empty() {
        let last = rest.iter().rev().fold(0, |last, byte| last << 8 | u32::from(*byte));
        hash = (hash ^ last).wrapping_mul(M);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(M);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values are those of `UtilsTest.testMurmur2` in Apache Kafka.
    #[test]
    fn keys_go_where_kafka_s_clients_send_them() {
        for (text, hash) in [("21", -973_932_308), ("foobar", -790_332_482), ("abc", 479_470_107)] {
            assert_eq!(murmur2(text.as_bytes()).cast_signed(), hash, "{text}");
        }
        assert_eq!(partition_of(b"abc", 10), 7);
    }

    #[test]
    fn a_batch_has_a_limit_and_takes_at_least_one_value() {
        let value = |bytes| Bytes::from(vec![b'x'; bytes]);
        assert_eq!(fitting(&[value(2 * BATCH_BYTES), value(1)]), 1);
        assert_eq!(fitting(&[value(BATCH_BYTES - 1), value(1), value(1)]), 2);
        assert_eq!(fitting(&[value(0), value(5)]), 2);
    }
}
