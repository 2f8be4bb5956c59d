//! Ballast for the fault `rot`: records and keys that give every member a file of values and a
//! journal, whatever the workload is.
//!
//! Their content is known, so a bit can be flipped inside it, and a member can be asked for it.

use std::time::{Duration, Instant};

use bytes::Bytes;
use clients::kafka_connection::{Failure, KafkaConnection, succeeded};
use clients::record_batch::{ProducerId, encode_batch};
use clients::redis_connection::{Answer, RedisConnection};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{CreateTopicsRequest, ProduceRequest, TopicName};
use kafka_protocol::protocol::StrBytes;

/// Each record begins with these bytes, and so does the value of the key whose batch may rot.
pub(crate) const MARK: &str = "this-may-rot";

const TOPIC: &str = "chaos-ballast";
/// Together more than the engine keeps in its tables.
const RECORDS: usize = 8;
const RECORD_BYTES: usize = 256 << 10;

/// No workload uses it.
const DATABASE: &str = "9";
/// Keys of one round. The one in the middle has the mark.
const KEYS: usize = 9;

/// How long the cluster may take for one step.
const TIMEOUT: Duration = Duration::from_secs(30);
const AGAIN_AFTER: Duration = Duration::from_millis(50);

/// Repeats a step until it succeeds. It gets the number of the attempt.
pub(crate) async fn insist<T>(step: impl AsyncFn(usize) -> Result<T, String>) -> Result<T, String> {
    let (begun, mut attempt) = (Instant::now(), 0);
    loop {
        match step(attempt).await {
            Err(_) if begun.elapsed() < TIMEOUT => tokio::time::sleep(AGAIN_AFTER).await,
            done => return done,
        }
        attempt += 1;
    }
}

/// Appends the records to a topic of their own. `members` are the addresses for Kafka's clients.
pub(crate) async fn write_records(members: &[String]) -> Result<(), String> {
    let at = |attempt: usize| &members[attempt % members.len()];
    let failed = |why: Failure| format!("cannot write to the topic {TOPIC}: {why}");
    insist(async |attempt| create_topic(at(attempt)).await.map_err(failed)).await?;
    // Only the partition's leader takes them.
    insist(async |attempt| append_records(at(attempt)).await.map_err(failed)).await
}

fn topic_name() -> TopicName {
    TopicName(StrBytes::from_static_str(TOPIC))
}

async fn create_topic(address: &str) -> Result<(), Failure> {
    let topic = CreatableTopic::default().with_name(topic_name()).with_num_partitions(1);
    let topics = vec![topic.with_replication_factor(3)];
    let create = CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(5000);
    let answer = KafkaConnection::open(address).await?.ask(&create).await?;
    match succeeded(answer.topics.first().map_or(0, |topic| topic.error_code)) {
        Err(Failure::Refused(ResponseError::TopicAlreadyExists)) => Ok(()),
        created => created,
    }
}

async fn append_records(address: &str) -> Result<(), Failure> {
    let mut connection = KafkaConnection::open(address).await?;
    let value = Bytes::from(MARK.repeat(RECORD_BYTES / MARK.len()));
    for _ in 0..RECORDS {
        let contents = std::iter::once((None, value.clone()));
        let batch = encode_batch(contents, false, ProducerId { id: -1, epoch: -1 }, -1);
        let partitions = vec![PartitionProduceData::default().with_records(Some(batch))];
        let topic = TopicProduceData::default().with_name(topic_name());
        let append = ProduceRequest::default().with_acks(-1).with_timeout_ms(5000);
        let append = append.with_topic_data(vec![topic.with_partition_data(partitions)]);
        let answer = connection.ask(&append).await?;
        let mut partitions = answer.responses.iter().flat_map(|topic| &topic.partition_responses);
        succeeded(partitions.next().map_or(0, |partition| partition.error_code))?;
    }
    Ok(())
}

/// The keys of a round, with their values.
fn keys(round: usize) -> impl Iterator<Item = [String; 2]> {
    (0..KEYS).map(move |key| {
        let value = if key == KEYS / 2 { MARK } else { "sound" };
        [format!("ballast-{round}-{key}"), format!("{value}-{round}")]
    })
}

async fn ask(connection: &mut RedisConnection, words: &[&str]) -> Result<Answer, String> {
    match connection.ask(words).await? {
        Answer::Refused(why) => Err(why),
        answer => Ok(answer),
    }
}

async fn open(address: &str) -> Result<RedisConnection, String> {
    let mut connection = RedisConnection::open(address).await?;
    ask(&mut connection, &["SELECT", DATABASE]).await?;
    Ok(connection)
}

/// Writes the keys of a round at a member, one by one. Another member has each of them too.
pub(crate) async fn write_keys(address: &str, round: usize) -> Result<(), String> {
    let write = async |_| {
        let (mut connection, setting) = (open(address).await?, format!("database-{DATABASE}"));
        ask(&mut connection, &["CONFIG", "SET", &setting, "available w=2"]).await?;
        let mut connection = open(address).await?;
        for [key, value] in keys(round) {
            ask(&mut connection, &["SET", &key, &value]).await?;
        }
        Ok(())
    };
    insist(write).await.map_err(|why| format!("cannot write to database {DATABASE}: {why}"))
}

/// Fails if a member answers wrongly for a key of a round, or not at all.
pub(crate) async fn check_keys(address: &str, round: usize) -> Result<(), String> {
    for [key, value] in keys(round) {
        let found = insist(async |_| ask(&mut open(address).await?, &["GET", &key]).await).await?;
        if found != Answer::Text(value) {
            return Err(format!("it says {found:?} for the key {key}"));
        }
    }
    Ok(())
}
