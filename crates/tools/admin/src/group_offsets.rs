//! Resets the offsets of a consumer group, with Kafka's own requests and permissions.
//!
//! All offsets go into one commit, which the coordinator rejects while the group has members.

use std::collections::{BTreeMap, BTreeSet};

use clients::kafka_connection::{Call, Failure, KafkaConnection, succeeded};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    FindCoordinatorRequest, GroupId, OffsetCommitRequest, OffsetFetchRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use serde::Serialize;
use tokio::time::Instant;

use crate::topic_contact::{Whereabouts, contact};
use crate::topic_lists::table;
use crate::topic_reader::{PAUSE, TIMEOUT, TopicReader};

/// Where a group continues. An offset outside a partition becomes its start or its end.
#[derive(Debug, Clone, Copy)]
pub enum Target {
    Earliest,
    Latest,
    Offset(i64),
    /// The first record at or after this time, in milliseconds since 1970.
    Time(u64),
    /// Relative to the committed offset.
    Shift(i64),
}

/// Partitions of a topic; all of them if none is named.
#[derive(Debug, Clone)]
pub struct Partitions {
    pub topic: String,
    pub numbers: Vec<i32>,
}

#[derive(Debug, Serialize)]
pub struct OffsetChange {
    pub topic: String,
    pub partition: i32,
    pub committed: Option<i64>,
    pub new: i64,
    pub end: i64,
}

/// The new offsets in these partitions, or else in all topics for which the group has offsets.
///
/// # Errors
/// One sentence: no node responds, a permission is missing, or something does not exist.
pub async fn plan(
    at: Whereabouts<'_>,
    group: &str,
    chosen: &[Partitions],
    target: Target,
) -> Result<Vec<OffsetChange>, String> {
    let committed = committed(at, group).await?;
    let topics: BTreeSet<&String> = match chosen {
        [] => committed.keys().map(|(topic, _)| topic).collect(),
        _ => chosen.iter().map(|one| &one.topic).collect(),
    };
    if topics.is_empty() {
        return Err(format!("consumer group {group} has no offsets; name a topic with --topic"));
    }
    let mut changes = Vec::new();
    for topic in topics {
        let mut reader = TopicReader::open(at, topic).await?;
        let ranges = reader.offsets().await.map_err(|error| error.to_string())?;
        let named = chosen.iter().filter(|one| one.topic == *topic);
        let mut partitions: BTreeSet<i32> =
            named.clone().flat_map(|one| one.numbers.clone()).collect();
        if chosen.is_empty() || named.into_iter().any(|one| one.numbers.is_empty()) {
            partitions.extend((0..).take(ranges.len()));
        }
        for partition in partitions {
            let place = usize::try_from(partition).ok().filter(|place| *place < ranges.len());
            let place =
                place.ok_or_else(|| format!("topic {topic} has no partition {partition}"))?;
            let (start, end) = (ranges[place].start, ranges[place].end);
            let committed = committed.get(&(topic.clone(), partition)).copied();
            let new = match (target, committed) {
                (Target::Earliest, _) => start,
                (Target::Latest, _) => end,
                (Target::Offset(offset), _) => offset,
                (Target::Time(ms), _) => reader
                    .offset_at(place, ms)
                    .await
                    .map_err(|error| error.to_string())?
                    .unwrap_or(end),
                (Target::Shift(by), Some(offset)) => offset.saturating_add(by),
                (Target::Shift(_), None) => continue,
            };
            let (topic, new) = (topic.clone(), new.clamp(start, end));
            changes.push(OffsetChange { topic, partition, committed, new, end });
        }
    }
    if changes.is_empty() {
        return Err(format!("consumer group {group} has no offset to shift in these partitions"));
    }
    Ok(changes)
}

/// Commits what [`plan`] has returned.
///
/// # Errors
/// As [`plan`], or the group has members.
pub async fn commit(
    at: Whereabouts<'_>,
    group: &str,
    changes: &[OffsetChange],
) -> Result<(), String> {
    let partition = |change: &OffsetChange| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(change.partition)
            .with_committed_offset(change.new)
    };
    let topics = changes.chunk_by(|one, next| one.topic == next.topic).map(|same| {
        OffsetCommitRequestTopic::default()
            .with_name(TopicName(text(&same[0].topic)))
            .with_partitions(same.iter().map(partition).collect())
    });
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_topics(topics.collect());
    let committed = ask_coordinator(at, group, &request, |answer| {
        let mut partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| succeeded(partition.error_code))
    });
    committed.await.map(drop)
}

#[must_use]
pub fn show(changes: &[OffsetChange]) -> String {
    let mut rows = vec![["TOPIC", "PARTITION", "COMMITTED", "NEW", "END"].map(String::from)];
    rows.extend(changes.iter().map(|OffsetChange { topic, partition, committed, new, end }| {
        let committed = committed.map_or_else(|| "-".to_owned(), |offset| offset.to_string());
        [topic.clone(), partition.to_string(), committed, new.to_string(), end.to_string()]
    }));
    table(&rows)
}

/// By topic and partition.
async fn committed(
    at: Whereabouts<'_>,
    group: &str,
) -> Result<BTreeMap<(String, i32), i64>, String> {
    let request =
        OffsetFetchRequest::default().with_group_id(GroupId(text(group))).with_topics(None);
    let answer =
        ask_coordinator(at, group, &request, |answer| succeeded(answer.error_code)).await?;
    let mut found = BTreeMap::new();
    for topic in answer.topics {
        for one in topic.partitions.iter().filter(|one| one.committed_offset >= 0) {
            found.insert((topic.name.to_string(), one.partition_index), one.committed_offset);
        }
    }
    Ok(found)
}

/// Retries while the coordinator changes.
async fn ask_coordinator<C: Call>(
    at: Whereabouts<'_>,
    group: &str,
    request: &C,
    check: impl Fn(&C::Answer) -> Result<(), Failure>,
) -> Result<C::Answer, String> {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let mut any = contact(at).await?;
        let asked = async {
            let found = any.ask(&FindCoordinatorRequest::default().with_key(text(group))).await?;
            succeeded(found.error_code)?;
            let address = format!("{}:{}", &*found.host, found.port);
            let mut coordinator = KafkaConnection::open_by(at.access, &address, TIMEOUT).await?;
            let answer = coordinator.ask(request).await?;
            check(&answer).map(|()| answer)
        };
        match asked.await {
            Ok(answer) => return Ok(answer),
            Err(Failure::Retry(_)) if Instant::now() < give_up => tokio::time::sleep(PAUSE).await,
            Err(failure) => return Err(explained(group, &failure)),
        }
    }
}

fn explained(group: &str, failure: &Failure) -> String {
    use ResponseError::{GroupAuthorizationFailed, TopicAuthorizationFailed, UnknownMemberId};
    match failure {
        Failure::Refused(UnknownMemberId) => {
            format!("consumer group {group} has active members; stop its consumers first")
        }
        Failure::Refused(GroupAuthorizationFailed | TopicAuthorizationFailed) => {
            format!("this needs permission to read group:{group} and all of its topics")
        }
        _ => format!("consumer group {group}: {failure}"),
    }
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
