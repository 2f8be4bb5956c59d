//! Reports on topics and consumer groups, for operators: commands and metrics.
//!
//! They show what this member has applied, so any member can answer, even without a leader. Not
//! here: Kafka's own calls for the same (`kafka`).

use clocks::{GroupId, NodeId};
use cluster::{PartitionPlace, Topic};
use kafka_coordinators::assigned_partitions;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use store::StoreFailure;
use tasks::Host;
use topics::{BatchHeader, Partition, Reader};

/// Markers in a row that are passed in search of an unread record. The next one counts as such.
const MARKERS_PASSED_MAX: usize = 64;

/// A topic and its partitions, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicReport {
    pub name: String,
    /// The settings that differ from the defaults.
    pub settings: BTreeMap<String, String>,
    pub partitions: Vec<PartitionReport>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionReport {
    pub leader: Option<NodeId>,
    pub replicas: BTreeSet<NodeId>,
    /// The replicas that keep up.
    pub in_sync: BTreeSet<NodeId>,
    /// The first offset.
    pub start: u64,
    /// The offset of the next record.
    pub end: u64,
    /// The end for readers of committed transactions.
    pub stable_end: u64,
    /// Bytes of its records.
    pub bytes: u64,
    /// Bytes appended since the partition was created.
    pub appended_bytes: u64,
}

impl PartitionReport {
    /// Whether a replica does not keep up, or there is no leader that knows.
    #[must_use]
    pub fn is_under_replicated(&self) -> bool {
        self.leader.is_none() || self.in_sync.len() < self.replicas.len()
    }
}

/// A consumer group that has committed offsets, or members with partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerGroupReport {
    pub name: String,
    pub positions: Vec<ConsumerPosition>,
}

/// The position of a consumer group in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerPosition {
    pub topic: String,
    pub partition: u32,
    /// The next offset that the group reads. Zero if it has committed none.
    pub committed: u64,
    /// The offset of the next record.
    pub end: u64,
    /// Records between the two.
    pub lag: u64,
    /// How long ago the first of them was written, by its producer's clock. Zero if there is none.
    pub lag_ms: u64,
}

/// The state of all topics at about one moment.
pub struct TopicInspector<'a> {
    host: &'a dyn Host,
    topics: Vec<Topic>,
    voters: BTreeSet<NodeId>,
    /// The groups of partitions, as far as a member that has them answers.
    groups: BTreeMap<GroupId, InspectedGroup>,
    /// The one that holds the offsets of consumers.
    first: Option<GroupId>,
}

struct InspectedGroup {
    reader: Reader,
    replicas: BTreeSet<NodeId>,
    in_sync: BTreeSet<NodeId>,
}

impl<'a> TopicInspector<'a> {
    /// # Errors
    /// If the engine fails.
    pub fn open(host: &'a dyn Host) -> Result<TopicInspector<'a>, StoreFailure> {
        let core = host.cluster()?;
        let members = core.listed_members()?.into_iter().filter(|member| !member.learner);
        let voters: BTreeSet<NodeId> = members.map(|member| member.member.id).collect();
        let engine = &host.engine();
        let (mut groups, mut first) = (BTreeMap::new(), None);
        for group in core.groups()?.into_values().filter(|group| group.kind == topics::CODE) {
            first.get_or_insert(group.id);
            let reader = match Reader::open(engine, group.id) {
                // No member that has the group answers.
                Err(_) if !engine.holds(group.id) => continue,
                opened => opened?,
            };
            let placement = group.placement.iter().copied().collect();
            let replicas = if group.placement.is_empty() { voters.clone() } else { placement };
            let in_sync = reader.in_sync()?.unwrap_or_else(|| replicas.clone());
            let in_sync = in_sync.intersection(&replicas).copied().collect();
            groups.insert(group.id, InspectedGroup { reader, replicas, in_sync });
        }
        Ok(TopicInspector { host, topics: core.topics()?, voters, groups, first })
    }

    /// The names of all topics, in order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.topics.iter().map(|topic| topic.name.as_str())
    }

    /// The topics whose names are wanted.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn topics(&self, wanted: impl Fn(&str) -> bool) -> Result<Vec<TopicReport>, StoreFailure> {
        let wanted = self.topics.iter().filter(|topic| wanted(&topic.name));
        let report = |topic: &Topic| {
            Ok(TopicReport {
                name: topic.name.clone(),
                settings: topic.settings.clone(),
                partitions: topic
                    .partitions
                    .iter()
                    .map(|place| self.partition(*place))
                    .collect::<Result<_, StoreFailure>>()?,
            })
        };
        wanted.map(report).collect()
    }

    fn partition(&self, place: PartitionPlace) -> Result<PartitionReport, StoreFailure> {
        let group = self.groups.get(&place.group);
        let (state, bytes) = match group {
            Some(InspectedGroup { reader, .. }) => {
                let state = reader.partition(place.id)?;
                let bytes = reader.held_bytes(place.id, &state)?;
                (state, bytes)
            }
            None => (Partition::default(), 0),
        };
        Ok(PartitionReport {
            leader: self.host.leader(place.group),
            replicas: group.map_or_else(|| self.voters.clone(), |group| group.replicas.clone()),
            in_sync: group.map_or_else(BTreeSet::new, |group| group.in_sync.clone()),
            start: state.start,
            end: state.end,
            stable_end: state.last_stable_offset(),
            bytes,
            appended_bytes: state.appended_bytes,
        })
    }

    /// The consumer groups that are wanted, with their positions in topics that may be shown.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn consumer_groups(
        &self,
        wanted: impl Fn(&str) -> bool,
        may_show: impl Fn(&str) -> bool,
        now_ms: u64,
    ) -> Result<Vec<ConsumerGroupReport>, StoreFailure> {
        let Some(first) = self.first else { return Ok(Vec::new()) };
        let opened;
        let offsets = match self.groups.get(&first) {
            Some(first) => &first.reader,
            // No member that has it answered before.
            None => {
                opened = Reader::open(&self.host.engine(), first)?;
                &opened
            }
        };
        let topics: BTreeMap<u128, &Topic> =
            self.topics.iter().map(|topic| (topic.id, topic)).collect();
        let mut reports = Vec::new();
        let ids: BTreeMap<&[u8], u128> =
            self.topics.iter().map(|topic| (topic.name.as_bytes(), topic.id)).collect();
        let mut groups = assigned_partitions(offsets, |name| ids.get(name).copied())?;
        for name in offsets.groups_with_offsets()? {
            groups.entry(name).or_default();
        }
        // Abandoned groups often stopped at the same offset.
        let mut known = BTreeMap::new();
        for (name, assigned) in groups.into_iter().filter(|(name, _)| wanted(name)) {
            // Until its first commit, the group may have to read all of a partition.
            let mut next: BTreeMap<_, u64> = assigned.into_iter().map(|place| (place, 0)).collect();
            let committed = offsets.all_committed(&name)?.into_iter();
            next.extend(committed.map(|(place, committed)| (place, committed.offset)));
            let mut positions = Vec::new();
            for (place, committed) in next {
                // Offsets of deleted topics are not shown.
                let Some(topic) = topics.get(&place.topic).filter(|topic| may_show(&topic.name))
                else {
                    continue;
                };
                let Some(at) = topic.partitions.get(place.index as usize) else { continue };
                let Some(group) = self.groups.get(&at.group) else { continue };
                let position = match known.entry((place, committed)) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(new) => {
                        let records = &group.reader;
                        let state = records.partition(at.id)?;
                        // Deleted records are not read any more.
                        let next = committed.max(state.start);
                        let unread = first_unread(records, at.id, next, &state)?;
                        let lag = unread.as_ref().map_or(0, |_| state.end.saturating_sub(next));
                        let written = unread.and_then(|one| u64::try_from(one.max_timestamp).ok());
                        let lag_ms = written.map_or(0, |written| now_ms.saturating_sub(written));
                        let (topic, partition, end) = (topic.name.clone(), place.index, state.end);
                        new.insert(ConsumerPosition {
                            topic,
                            partition,
                            committed,
                            end,
                            lag,
                            lag_ms,
                        })
                    }
                };
                positions.push(position.clone());
            }
            positions.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
            reports.push(ConsumerGroupReport { name, positions });
        }
        Ok(reports)
    }
}

/// The first batch at or after `from` that consumers get. They commit no offset for the markers
/// that end transactions.
fn first_unread(
    records: &Reader,
    partition: u64,
    mut from: u64,
    state: &Partition,
) -> Result<Option<BatchHeader>, StoreFailure> {
    let mut markers = 0;
    while from < state.end {
        let found = records.fetch(partition, from, state.end, 1)?;
        match found.batches.first().and_then(|batch| BatchHeader::read(batch).ok()) {
            Some(header) if header.is_control() && markers < MARKERS_PASSED_MAX => {
                (from, markers) = (header.last_offset() + 1, markers + 1);
            }
            other => return Ok(other),
        }
    }
    Ok(None)
}
