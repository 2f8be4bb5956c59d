//! Metrics of Kafka's topics and their consumers.
//!
//! What was appended, and how far consumers lag, comes from the state, so every member reports the
//! same. What was read is counted by the member that served it. Names are labels, and clients
//! choose them; so their number is bounded, and the rest is summed up.

use node::{MetricFamily, MetricKind, NodeHandle, wall_now};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use store::StoreFailure;
use topic_tasks::reports::{ConsumerPosition, PartitionReport, TopicInspector, TopicReport};

/// Most topics with series of their own: the first ones by name.
const TOPICS_MAX: usize = 200;
/// Most pairs of consumer group and topic that are reported: those with the largest lag.
const CONSUMERS_MAX: usize = 500;
/// With up to so many consumer groups, every scrape computes their lags.
const UNCACHED_GROUPS_MAX: usize = 100;
/// With more, the lags are cached so long for each group, up to a limit.
const CACHED_PER_GROUP: Duration = Duration::from_millis(20);
const CACHED_MAX: Duration = Duration::from_secs(60);
/// The label for all other topics. No topic can have this name.
const OTHERS: &str = "(others)";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Amount {
    records: u64,
    bytes: u64,
}

/// What this member's clients have read since it started, by topic.
#[derive(Debug, Default)]
pub(crate) struct TopicReads {
    amounts: Mutex<BTreeMap<String, Amount>>,
}

impl TopicReads {
    /// Counts records that are sent to a client.
    pub(crate) fn add(&self, topic: &str, records: u64, bytes: u64) {
        let mut amounts = self.amounts.lock().unwrap_or_else(PoisonError::into_inner);
        let is_known = amounts.contains_key(topic) || amounts.len() < TOPICS_MAX;
        let topic = if is_known { topic } else { OTHERS };
        if !amounts.contains_key(topic) {
            amounts.insert(topic.to_owned(), Amount::default());
        }
        let amount = amounts.get_mut(topic).expect("it was inserted");
        amount.records += records;
        amount.bytes += bytes;
    }
}

/// The lags of many consumer groups, which take long to compute, and when they expire.
#[derive(Debug, Default)]
pub(crate) struct LagCache(Mutex<Option<(Vec<ConsumerLag>, Instant)>>);

impl LagCache {
    /// `compute` also returns the number of groups. Concurrent scrapes wait for one result.
    fn get(
        &self,
        now: Instant,
        compute: impl FnOnce() -> Result<(Vec<ConsumerLag>, usize), StoreFailure>,
    ) -> Result<Vec<ConsumerLag>, StoreFailure> {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((lags, _)) = cached.as_ref().filter(|(_, expiry)| now < *expiry) {
            return Ok(lags.clone());
        }
        let (lags, groups) = compute()?;
        let time = CACHED_MAX.min(CACHED_PER_GROUP * u32::try_from(groups).unwrap_or(u32::MAX));
        *cached = (groups > UNCACHED_GROUPS_MAX).then(|| (lags.clone(), now + time));
        Ok(lags)
    }
}

/// A metric: its name, type and help, and its samples by labels.
type Family = (&'static str, MetricKind, &'static str, Vec<Sample>);
type Sample = (Vec<(&'static str, String)>, f64);

/// Appends the metrics as Prometheus text.
pub(crate) fn render(node: &NodeHandle, reads: &TopicReads, cache: &LagCache, text: &mut String) {
    // A node whose engine fails stops by itself.
    let (topics, consumers) = inspect(node, cache).unwrap_or_default();
    let reads = reads.amounts.lock();
    let reads = reads.unwrap_or_else(PoisonError::into_inner).clone();
    let of_topics = |sum: fn(&PartitionReport) -> u64| by_topic(&topics, sum);
    let of_reads = |pick: fn(&Amount) -> u64| -> Vec<Sample> {
        reads.iter().map(|(topic, amount)| (label(topic), pick(amount) as f64)).collect()
    };
    let count = |is: fn(&PartitionReport) -> bool| {
        let partitions = topics.iter().flat_map(|topic| &topic.partitions);
        vec![(Vec::new(), partitions.filter(|partition| is(partition)).count() as f64)]
    };
    let families: [Family; 7] = [
        (
            "quorate_topic_appended_records_total",
            MetricKind::Counter,
            "Records appended to the topic.",
            of_topics(|partition| partition.end),
        ),
        (
            "quorate_topic_appended_bytes_total",
            MetricKind::Counter,
            "Bytes appended to the topic.",
            of_topics(|partition| partition.appended_bytes),
        ),
        (
            "quorate_topic_read_records_total",
            MetricKind::Counter,
            "Records that this node sent to consumers.",
            of_reads(|amount| amount.records),
        ),
        (
            "quorate_topic_read_bytes_total",
            MetricKind::Counter,
            "Bytes of these.",
            of_reads(|amount| amount.bytes),
        ),
        (
            "quorate_topic_bytes",
            MetricKind::Gauge,
            "Bytes of the topic's records.",
            of_topics(|partition| partition.bytes),
        ),
        (
            "quorate_topic_under_replicated_partitions",
            MetricKind::Gauge,
            "Partitions with a replica that does not keep up.",
            count(PartitionReport::is_under_replicated),
        ),
        (
            "quorate_topic_leaderless_partitions",
            MetricKind::Gauge,
            "Partitions whose leader this node does not know.",
            count(|partition| partition.leader.is_none()),
        ),
    ];
    for (name, kind, help, samples) in families.into_iter().chain(consumer_families(&consumers)) {
        let mut family = MetricFamily::new(text, kind, name, help);
        for (labels, value) in samples {
            let labels: Vec<_> =
                labels.iter().map(|(name, value)| (*name, value.as_str())).collect();
            family.sample(&labels, value);
        }
    }
}

fn inspect(
    node: &NodeHandle,
    cache: &LagCache,
) -> Result<(Vec<TopicReport>, Vec<ConsumerLag>), StoreFailure> {
    let inspector = TopicInspector::open(node)?;
    let consumers = cache.get(Instant::now(), || {
        let groups = inspector.consumer_groups(|_| true, |_| true, wall_now().0)?;
        let positions = groups.iter().flat_map(|group| {
            group.positions.iter().map(|position| (group.name.as_str(), position))
        });
        Ok((lags(positions), groups.len()))
    })?;
    Ok((inspector.topics(|_| true)?, consumers))
}

fn consumer_families(consumers: &[ConsumerLag]) -> [Family; 2] {
    let samples = |pick: fn(&ConsumerLag) -> f64| {
        let labels =
            |lag: &ConsumerLag| vec![("group", lag.group.clone()), ("topic", lag.topic.clone())];
        consumers.iter().map(|lag| (labels(lag), pick(lag))).collect()
    };
    [
        (
            "quorate_consumer_lag_records",
            MetricKind::Gauge,
            "Records that the consumer group has not read.",
            samples(|lag| lag.records as f64),
        ),
        (
            "quorate_consumer_lag_seconds",
            MetricKind::Gauge,
            "Age of the oldest of them.",
            samples(|lag| lag.ms as f64 / 1000.0),
        ),
    ]
}

/// Sums up a figure for each topic.
fn by_topic(topics: &[TopicReport], of: fn(&PartitionReport) -> u64) -> Vec<Sample> {
    let sum = |topic: &TopicReport| topic.partitions.iter().map(of).sum::<u64>() as f64;
    let (named, others) = topics.split_at(topics.len().min(TOPICS_MAX));
    let mut sums: Vec<_> = named.iter().map(|topic| (label(&topic.name), sum(topic))).collect();
    if !others.is_empty() {
        sums.push((label(OTHERS), others.iter().map(sum).sum()));
    }
    sums
}

fn label(topic: &str) -> Vec<(&'static str, String)> {
    vec![("topic", topic.to_owned())]
}

/// The lag of a consumer group in a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ConsumerLag {
    group: String,
    topic: String,
    records: u64,
    ms: u64,
}

/// The largest lags, by group and topic.
fn lags<'a>(positions: impl Iterator<Item = (&'a str, &'a ConsumerPosition)>) -> Vec<ConsumerLag> {
    let mut sums: BTreeMap<(&str, &str), (u64, u64)> = BTreeMap::new();
    for (group, position) in positions {
        let (ms, records) = sums.entry((group, &position.topic)).or_default();
        *records += position.lag;
        *ms = (*ms).max(position.lag_ms);
    }
    let mut sums: Vec<_> = sums.into_iter().collect();
    sums.sort_by_key(|(_, lag)| std::cmp::Reverse(*lag));
    sums.truncate(CONSUMERS_MAX);
    let lag = |((group, topic), (ms, records)): ((&str, &str), (u64, u64))| ConsumerLag {
        group: group.to_owned(),
        topic: topic.to_owned(),
        records,
        ms,
    };
    sums.into_iter().map(lag).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_cannot_make_any_number_of_series() {
        let reads = TopicReads::default();
        for topic in 0..2 * TOPICS_MAX {
            reads.add(&format!("t{topic}"), 1, 10);
        }
        let amounts = reads.amounts.lock().expect("no thread died");
        assert_eq!(amounts.len(), TOPICS_MAX + 1);
        let rest = TOPICS_MAX as u64;
        assert_eq!(amounts[OTHERS], Amount { records: rest, bytes: 10 * rest });
    }

    #[test]
    fn only_the_lags_of_many_groups_are_cached_and_they_expire() {
        let (cache, begun) = (LagCache::default(), Instant::now());
        let computed_at = |second, groups| {
            let lag =
                ConsumerLag { group: String::new(), topic: String::new(), records: second, ms: 0 };
            let lags = cache.get(begun + Duration::from_secs(second), || Ok((vec![lag], groups)));
            lags.expect("nothing fails")[0].records
        };
        assert_eq!([0, 1].map(|second| computed_at(second, UNCACHED_GROUPS_MAX)), [0, 1]);
        assert_eq!([2, 61, 62].map(|second| computed_at(second, 5000)), [2, 2, 62]);
    }

    #[test]
    fn the_largest_lags_are_reported_under_escaped_names() {
        let position = |lag| {
            let topic = "orders".to_owned();
            ConsumerPosition { topic, partition: 0, committed: 0, end: lag, lag, lag_ms: lag }
        };
        let positions: Vec<_> = (0..2 * CONSUMERS_MAX as u64).map(position).collect();
        let names: Vec<_> = (0..positions.len()).map(|at| format!("\"{at}\"\n")).collect();
        let lags = lags(names.iter().map(String::as_str).zip(&positions));
        assert_eq!(lags.len(), CONSUMERS_MAX);
        assert_eq!(lags[0].records, 2 * CONSUMERS_MAX as u64 - 1);
        assert_eq!((&*lags[0].group, &*lags[0].topic), ("\"999\"\n", "orders"));
    }
}
