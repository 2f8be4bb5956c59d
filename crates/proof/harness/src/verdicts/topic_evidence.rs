//! What the members hold in the end: every partition, read whole from each of them.
//!
//! Only the leader of a partition serves reads. So all members are drained, and lead one after the
//! other. Not here: the checks (`topic_verdict`).

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use admin::shard_lists;
use checkers::record_log::{Partition, Replica};
use clients::client_access::ClientAccess;
use clients::kafka_connection::{Failure, KafkaConnection};
use serde_json::json;

use crate::chaos::journal::TopicTotals;
use crate::loads::partition_reader::read_whole;
use crate::loads::topic_load::{Told, TopicAnswers};
use crate::loads::topic_records::Place;

/// How long a member may take to lead every partition and to send it.
const TIMEOUT: Duration = Duration::from_secs(90);

/// How often it is tried.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// The partitions of a member.
pub(crate) type Replicas = BTreeMap<Partition, Replica>;

/// All evidence about topics.
#[derive(Debug, Default)]
pub(crate) struct TopicEvidence {
    /// What producers and consumers were told, with the time in nanoseconds since the start.
    pub(crate) told: Vec<(u64, Told)>,
    /// Refusals that no fault explains.
    pub(crate) complaints: Vec<String>,
    /// The partitions of each member, by its name.
    pub(crate) members: Vec<(String, Replicas)>,
}

impl TopicEvidence {
    pub(crate) fn totals(&self) -> TopicTotals {
        let mut totals = TopicTotals::default();
        for (_, told) in &self.told {
            *match told {
                Told::Acknowledged { .. } => &mut totals.acknowledged,
                Told::Read { .. } => &mut totals.read,
                Told::Ended { is_commit: true, .. } => &mut totals.committed,
                Told::Ended { is_commit: false, .. } => &mut totals.aborted,
                Told::Committing { .. } | Told::Finished { .. } => continue,
            } += 1;
        }
        totals
    }

    /// When records of a partition were acknowledged, ascending.
    pub(crate) fn acknowledged_in(&self, place: Place) -> Vec<u64> {
        let is_there =
            |told: &Told| matches!(told, Told::Acknowledged { place: at, .. } if *at == place);
        let there = self.told.iter().filter(|(_, told)| is_there(told));
        there.map(|(at, _)| *at).collect()
    }

    /// Everything as lines of JSON: first what clients were told, then what each member holds.
    pub(crate) fn to_lines(&self) -> String {
        let mut lines = String::new();
        let mut add = |line: serde_json::Value| lines.push_str(&format!("{line}\n"));
        for (at, told) in &self.told {
            add(match told {
                Told::Acknowledged { place, offset, record } => json!({
                    "at": at, "acknowledged": record.to_string(),
                    "partition": place.number(), "offset": offset,
                }),
                Told::Read { consumer, place, offset, record, .. } => json!({
                    "at": at, "read": record.to_string(), "consumer": consumer,
                    "partition": place.number(), "offset": offset,
                }),
                Told::Committing { producer, transaction } => json!({
                    "at": at, "committing": transaction, "producer": producer,
                }),
                Told::Finished { consumer, place, .. } => json!({
                    "at": at, "finished": consumer, "partition": place.number(),
                }),
                Told::Ended { producer, transaction, is_commit } => json!({
                    "at": at, "ended": transaction, "producer": producer, "committed": is_commit,
                }),
            });
        }
        for (member, replicas) in &self.members {
            for (partition, replica) in replicas {
                for (offset, (record, fate)) in &replica.records {
                    add(json!({
                        "member": member, "holds": record.to_string(),
                        "fate": format!("{fate:?}"), "partition": partition, "offset": offset,
                    }));
                }
            }
        }
        lines
    }
}

/// A member as its clients reach it.
#[derive(Debug, Clone)]
pub(crate) struct TopicMember {
    pub(crate) name: String,
    /// The address for etcd's clients.
    pub(crate) endpoint: String,
    /// The address for Kafka's clients.
    pub(crate) kafka: String,
}

/// Reads all partitions from all members. Returns sentences about members that did not show theirs,
/// too.
pub(crate) async fn collect(
    access: &ClientAccess,
    members: &[TopicMember],
    answers: TopicAnswers,
) -> (TopicEvidence, Vec<String>) {
    let TopicAnswers { told, complaints, .. } = answers;
    let mut evidence = TopicEvidence { told, complaints, members: Vec::new() };
    let mut missing = Vec::new();
    let endpoints: Vec<String> = members.iter().map(|one| one.endpoint.clone()).collect();
    for member in members {
        missing.extend(shard_lists::begin_draining(access, &endpoints, &member.name).await.err());
    }
    for member in members {
        match of_member(access, &endpoints, member).await {
            Ok(replicas) => evidence.members.push((member.name.clone(), replicas)),
            Err(why) => missing.push(format!("{} does not show its topics: {why}", member.name)),
        }
    }
    (evidence, missing)
}

/// Reads all partitions from a member, which leads them meanwhile.
async fn of_member(
    access: &ClientAccess,
    endpoints: &[String],
    member: &TopicMember,
) -> Result<Replicas, String> {
    // One that has ended leads nothing.
    let answers = KafkaConnection::open(&member.kafka).await;
    answers.map_err(|why| format!("it does not answer: {why}"))?;
    shard_lists::end_draining(access, endpoints, &member.name).await?;
    let mut replicas = Replicas::new();
    let give_up = Instant::now() + TIMEOUT;
    for place in Place::all() {
        let replica = loop {
            match read_from(&member.kafka, place).await {
                Ok(replica) => break replica,
                Err(Failure::Retry(_)) if Instant::now() < give_up => {}
                Err(why) => return Err(format!("{place}: {why}")),
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        };
        replicas.insert(place.number(), replica);
    }
    // The next member can lead only then. What this one has shown counts in any case.
    while shard_lists::begin_draining(access, endpoints, &member.name).await.is_err()
        && Instant::now() < give_up
    {
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
    Ok(replicas)
}

async fn read_from(address: &str, place: Place) -> Result<Replica, Failure> {
    let reading = async { read_whole(&mut KafkaConnection::open(address).await?, place).await };
    let too_slow = |_| Failure::Retry("reading it whole takes too long".to_owned());
    tokio::time::timeout(TIMEOUT, reading).await.map_err(too_slow)?
}
