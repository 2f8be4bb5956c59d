//! Kafka's topics and consumer groups, read through the first endpoint that answers, and how they
//! are shown.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

use clients::client_access::{ClientAccess, Transport};
use clients::first_answering::first_answering;
use clients::member_client::CallError;
use etcd_api::etcdserverpb::Member;
use etcd_api::quorate::topics_client::TopicsClient;
use etcd_api::quorate::{self, DescribeGroupsRequest, DescribeTopicsRequest};
use serde::Serialize;

/// Time limit of one request.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A cluster with the most partitions sends about this much.
const REPLY_BYTES_MAX: usize = 256 << 20;

/// A topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Topic {
    pub name: String,
    pub partitions: Vec<Partition>,
    /// Those that differ from the defaults.
    pub settings: BTreeMap<String, String>,
}

/// A partition. Members are shown by name, or by id if they have none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Partition {
    pub partition: usize,
    /// `None` while there is no leader.
    pub leader: Option<String>,
    pub replicas: Vec<String>,
    pub in_sync: Vec<String>,
    /// The first offset.
    pub start: u64,
    /// The offset of the next record.
    pub end: u64,
    /// The end for readers of committed transactions.
    pub stable_end: u64,
    pub bytes: u64,
}

impl Partition {
    fn is_under_replicated(&self) -> bool {
        self.leader.is_none() || self.in_sync.len() < self.replicas.len()
    }
}

/// A consumer group.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Group {
    pub name: String,
    pub positions: Vec<Position>,
}

/// The position of a consumer group in a partition.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Position {
    pub topic: String,
    pub partition: u32,
    /// The next offset that the group reads.
    pub committed: u64,
    /// The offset of the next record.
    pub end: u64,
    /// Records that the group has not read.
    pub lag: u64,
    /// Age of the oldest of them.
    pub lag_seconds: f64,
}

/// The names of members, by id.
pub(crate) struct Names(BTreeMap<u64, String>);

impl Names {
    pub(crate) fn of(members: Vec<Member>) -> Names {
        let named = members.into_iter().filter(|member| !member.name.is_empty());
        Names(named.map(|member| (member.id, member.name)).collect())
    }

    pub(crate) fn one(&self, id: u64) -> String {
        self.0.get(&id).cloned().unwrap_or_else(|| format!("{id:x}"))
    }

    pub(crate) fn all(&self, ids: &[u64]) -> Vec<String> {
        let mut names: Vec<String> = ids.iter().map(|id| self.one(*id)).collect();
        names.sort();
        names
    }
}

/// Topics with these names, or all that the user may see.
///
/// # Errors
/// One sentence: no member answers, it refuses, or there is no such topic.
pub async fn topics(
    access: &ClientAccess,
    endpoints: &[String],
    names: &[String],
) -> Result<Vec<Topic>, String> {
    let (member, members) = first_answering(access, endpoints, TIMEOUT).await?;
    let client: TopicsClient<Transport> = TopicsClient::new(member.channel());
    let mut client = client.max_decoding_message_size(REPLY_BYTES_MAX);
    let request = DescribeTopicsRequest { names: names.to_vec() };
    let described = client.describe(request).await;
    let described = described.map_err(plain)?.into_inner().topics;
    let known = Names::of(members);
    let topics: Vec<Topic> = described.into_iter().map(|one| topic(one, &known)).collect();
    let missing = names.iter().find(|name| topics.iter().all(|topic| topic.name != **name));
    missing.map_or(Ok(topics), |name| Err(format!("there is no topic {name}")))
}

/// Consumer groups with these names, or all.
///
/// # Errors
/// As [`topics`].
pub async fn groups(
    access: &ClientAccess,
    endpoints: &[String],
    names: &[String],
) -> Result<Vec<Group>, String> {
    let (member, _) = first_answering(access, endpoints, TIMEOUT).await?;
    let client: TopicsClient<Transport> = TopicsClient::new(member.channel());
    let mut client = client.max_decoding_message_size(REPLY_BYTES_MAX);
    let request = DescribeGroupsRequest { names: names.to_vec() };
    let described = client.describe_groups(request).await;
    let described = described.map_err(plain)?.into_inner().groups;
    let groups: Vec<Group> = described.into_iter().map(group).collect();
    let missing = names.iter().find(|name| groups.iter().all(|group| group.name != **name));
    let sentence = |name| format!("no consumer group {name} has offsets or partitions");
    missing.map_or(Ok(groups), |name| Err(sentence(name)))
}

pub(crate) fn plain(status: tonic::Status) -> String {
    CallError::from(status).to_string()
}

fn topic(topic: quorate::Topic, names: &Names) -> Topic {
    let partition = |(partition, of): (usize, quorate::Partition)| Partition {
        partition,
        leader: (of.leader != 0).then(|| names.one(of.leader)),
        replicas: names.all(&of.replicas),
        in_sync: names.all(&of.in_sync),
        start: of.start,
        end: of.end,
        stable_end: of.stable_end,
        bytes: of.bytes,
    };
    Topic {
        name: topic.name,
        partitions: topic.partitions.into_iter().enumerate().map(partition).collect(),
        settings: topic.settings.into_iter().collect(),
    }
}

fn group(group: quorate::ConsumerGroup) -> Group {
    let position = |of: quorate::Position| Position {
        topic: of.topic,
        partition: of.partition,
        committed: of.committed,
        end: of.end,
        lag: of.lag,
        lag_seconds: of.lag_ms as f64 / 1000.0,
    };
    Group { name: group.name, positions: group.positions.into_iter().map(position).collect() }
}

/// One line of JSON.
#[must_use]
pub fn to_json<T: Serialize>(list: &[T]) -> String {
    serde_json::to_string(list).expect("names and numbers")
}

/// One line for each topic.
#[must_use]
pub fn show_topics(topics: &[Topic]) -> String {
    let mut rows =
        vec![["TOPIC", "PARTITIONS", "UNDER-REPLICATED", "RECORDS", "BYTES"].map(String::from)];
    for topic in topics {
        let partitions = &topic.partitions;
        let lagging = partitions.iter().filter(|partition| partition.is_under_replicated());
        let records: u64 = partitions.iter().map(|partition| partition.end - partition.start).sum();
        let bytes: u64 = partitions.iter().map(|partition| partition.bytes).sum();
        let figures = [partitions.len() as u64, lagging.count() as u64, records, bytes];
        let [partitions, lagging, records, bytes] = figures.map(|figure| figure.to_string());
        rows.push([topic.name.clone(), partitions, lagging, records, bytes]);
    }
    table(&rows)
}

/// One line for each partition, below the settings of its topic.
#[must_use]
pub fn show_partitions(topics: &[Topic]) -> String {
    let mut text = String::new();
    for topic in topics {
        let settings = topic.settings.iter().map(|(name, value)| format!(" {name}={value}"));
        let _ = writeln!(text, "{}{}", topic.name, settings.collect::<String>());
        let heading =
            ["PARTITION", "LEADER", "REPLICAS", "IN-SYNC", "START", "END", "STABLE-END", "BYTES"];
        let mut rows = vec![heading.map(String::from)];
        rows.extend(topic.partitions.iter().map(|partition| {
            [
                partition.partition.to_string(),
                partition.leader.clone().unwrap_or_else(|| "none".to_owned()),
                partition.replicas.join(","),
                partition.in_sync.join(","),
                partition.start.to_string(),
                partition.end.to_string(),
                partition.stable_end.to_string(),
                partition.bytes.to_string(),
            ]
        }));
        text.push_str(&table(&rows));
    }
    text
}

/// One line for each group.
#[must_use]
pub fn show_groups(groups: &[Group]) -> String {
    let mut rows = vec![["GROUP", "TOPICS", "PARTITIONS", "LAG", "LAG-SECONDS"].map(String::from)];
    for group in groups {
        let mut topics: Vec<&str> = group.positions.iter().map(|at| at.topic.as_str()).collect();
        topics.dedup();
        let lag: u64 = group.positions.iter().map(|at| at.lag).sum();
        let seconds = group.positions.iter().map(|at| at.lag_seconds).fold(0.0, f64::max);
        let partitions = group.positions.len().to_string();
        let (lag, seconds) = (lag.to_string(), format!("{seconds:.1}"));
        rows.push([group.name.clone(), topics.join(","), partitions, lag, seconds]);
    }
    table(&rows)
}

/// One line for each partition that a group reads.
#[must_use]
pub fn show_positions(groups: &[Group]) -> String {
    let heading = ["GROUP", "TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "LAG-SECONDS"];
    let mut rows = vec![heading.map(String::from)];
    for group in groups {
        rows.extend(group.positions.iter().map(|at| {
            [
                group.name.clone(),
                at.topic.clone(),
                at.partition.to_string(),
                at.committed.to_string(),
                at.end.to_string(),
                at.lag.to_string(),
                format!("{:.1}", at.lag_seconds),
            ]
        }));
    }
    table(&rows)
}

/// Lines with aligned columns. The first one is the heading. Clients choose some of the names,
/// which must not control the terminal.
pub(crate) fn table<const N: usize>(rows: &[[String; N]]) -> String {
    let printable = |row: &[String; N]| {
        std::array::from_fn(|column| row[column].replace(char::is_control, "\u{fffd}"))
    };
    let rows: Vec<[String; N]> = rows.iter().map(printable).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: [usize; N] = std::array::from_fn(|column| width(column).unwrap_or(0));
    let mut text = String::new();
    for row in &rows {
        let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}"));
        let _ = writeln!(text, "{}", cells.collect::<Vec<_>>().join("  ").trim_end());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_have_aligned_columns_and_sums() {
        let partition = |partition, in_sync: &[&str]| Partition {
            partition,
            leader: Some("n1".to_owned()),
            replicas: vec!["n1".to_owned(), "n2".to_owned()],
            in_sync: in_sync.iter().map(|name| (*name).to_owned()).collect(),
            start: 5,
            end: 15,
            stable_end: 15,
            bytes: 100,
        };
        let partitions = vec![partition(0, &["n1"]), partition(1, &["n1", "n2"])];
        let settings = BTreeMap::from([("retention.ms".to_owned(), "1".to_owned())]);
        let topics = [Topic { name: "orders".to_owned(), partitions, settings }];
        assert_eq!(
            show_topics(&topics),
            "TOPIC   PARTITIONS  UNDER-REPLICATED  RECORDS  BYTES\n\
             orders  2           1                 20       200\n"
        );
        let shown = show_partitions(&topics);
        assert!(shown.starts_with("orders retention.ms=1\nPARTITION  LEADER  REPLICAS"), "{shown}");
        assert!(shown.contains("\n0          n1      n1,n2     n1 "), "{shown}");
        let at = |partition, lag, lag_seconds| {
            let topic = "orders".to_owned();
            Position { topic, partition, committed: 5, end: 5 + lag, lag, lag_seconds }
        };
        let positions = vec![at(0, 3, 2.5), at(1, 4, 7.25)];
        let groups = [Group { name: "billing".to_owned(), positions }];
        assert_eq!(
            show_groups(&groups),
            "GROUP    TOPICS  PARTITIONS  LAG  LAG-SECONDS\n\
             billing  orders  2           7    7.2\n"
        );
        assert!(
            show_positions(&groups)
                .ends_with("billing  orders  1          5          9    4    7.2\n")
        );
    }
}
