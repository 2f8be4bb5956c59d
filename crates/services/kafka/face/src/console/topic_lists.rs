//! Lists of topics, partitions and consumers, which all viewers share. Each row names the rights
//! that it needs. Rates are left to the page, which compares answers.

use crate::limits::{BEHIND_MS, LISTED_BYTES, LISTED_FINDINGS, LISTED_LARGEST, LISTED_TOPICS};
use clocks::NodeId;
use node::data_page::{first_rows, unavailable};
use node::{NodeHandle, Question, ReportError, wall_now};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use topic_tasks::reports::{
    ConsumerGroupReport, ConsumerPosition, PartitionReport, TopicInspector, TopicReport,
};

/// Answers `topics?contains=`: the first topics by name, and the consumers that lag most.
pub(super) fn overview(node: &NodeHandle, question: &Question) -> Result<Value, ReportError> {
    question.takes_only(&["contains"])?;
    let wanted: String = question.optional("contains")?.unwrap_or_default();
    let inspector = TopicInspector::open(node).map_err(unavailable)?;
    let mut names = inspector.names().filter(|name| name.contains(&wanted));
    let first: BTreeSet<&str> = names.by_ref().take(LISTED_TOPICS).collect();
    let topics = inspector.topics(|name| first.contains(name)).map_err(unavailable)?;
    let (topics, lacks_topics) = first_rows(topics.iter().map(topic), LISTED_BYTES);

    let groups = inspector.consumer_groups(|_| true, |_| true, wall_now().0);
    let groups = groups.map_err(unavailable)?;
    let consumers = by_lag(&groups).filter(|(_, positions)| positions[0].topic.contains(&wanted));
    let consumers = consumers.map(|(group, positions)| consumer(node, group, positions));
    let (consumers, lacks_consumers) = first_rows(consumers, LISTED_BYTES);
    let is_cut = names.next().is_some() || lacks_topics || lacks_consumers;
    Ok(json!({ "topics": topics, "consumers": consumers, "is_cut": is_cut }))
}

/// Answers `topics.partitions?topic=`. An unknown topic looks like one that the viewer may not see.
pub(super) fn partitions(node: &NodeHandle, question: &Question) -> Result<Value, ReportError> {
    question.takes_only(&["topic"])?;
    let name: String = question.required("topic")?;
    let inspector = TopicInspector::open(node).map_err(unavailable)?;
    let found = inspector.topics(|topic| topic == name).map_err(unavailable)?;
    let Some(found) = found.first() else { return Ok(json!({})) };
    let members = node.members().borrow().members.clone();
    let names: BTreeMap<NodeId, String> =
        members.into_iter().map(|listed| (listed.member.id, listed.member.name)).collect();
    let partitions = found.partitions.iter().enumerate();
    let partitions = partitions.map(|(index, report)| partition(index, report, &names));
    let (partitions, lacks_partitions) = first_rows(partitions, LISTED_BYTES);

    let groups = inspector.consumer_groups(|_| true, |_| true, wall_now().0);
    let groups = groups.map_err(unavailable)?;
    let mut positions = Vec::new();
    for group in &groups {
        let here = group.positions.iter().filter(|position| position.topic == name);
        positions.extend(here.map(|position| (group, position)));
    }
    positions.sort_by_key(|(_, position)| Reverse(position.lag));
    let positions = positions.into_iter().map(|(group, position)| {
        let mut row = consumer(node, group, std::slice::from_ref(position));
        row["partition"] = position.partition.into();
        row
    });
    let (positions, lacks_positions) = first_rows(positions, LISTED_BYTES);
    let mut shown = topic(found);
    shown["settings"] = json!(found.settings);
    shown["places"] = partitions.into();
    shown["positions"] = positions.into();
    shown["is_cut"] = (lacks_partitions || lacks_positions).into();
    Ok(json!({ "topic": shown }))
}

/// Answers `topics.space`.
pub(super) fn space(node: &NodeHandle, question: &Question) -> Result<Value, ReportError> {
    question.takes_only(&[])?;
    let topics = TopicInspector::open(node).and_then(|inspector| inspector.topics(|_| true));
    let mut topics = topics.map_err(unavailable)?;
    topics.sort_by_cached_key(|topic| Reverse(sum(topic, |partition| partition.bytes)));
    let item = |topic: &TopicReport| {
        json!({
            "kind": "topic",
            "name": topic.name,
            "bytes": sum(topic, |partition| partition.bytes),
            "count": sum(topic, offsets),
            "needs": format!("topic:{}", topic.name),
        })
    };
    let items: Vec<Value> = topics.iter().take(LISTED_LARGEST).map(item).collect();
    Ok(json!({ "items": items, "more": topics.len() > LISTED_LARGEST }))
}

/// Answers `topics.findings`.
pub(super) fn findings(node: &NodeHandle, question: &Question) -> Result<Value, ReportError> {
    question.takes_only(&[])?;
    let findings = [late_consumers(node)?, moves(node)?].concat();
    Ok(json!({ "findings": findings }))
}

fn late_consumers(node: &NodeHandle) -> Result<Vec<Value>, ReportError> {
    let inspector = TopicInspector::open(node).map_err(unavailable)?;
    let groups = inspector.consumer_groups(|_| true, |_| true, wall_now().0);
    let groups = groups.map_err(unavailable)?;
    let late = by_lag(&groups).take_while(|(_, positions)| lag_ms(positions) >= BEHIND_MS);
    let finding = |(group, positions): (&ConsumerGroupReport, &[ConsumerPosition])| {
        let (name, topic, seconds) = (&group.name, &positions[0].topic, lag_ms(positions) / 1000);
        json!({
            "tone": "warn",
            "subject": "Consumers",
            "cause": format!("{name} on {topic} is {seconds} s behind"),
            "remedy": "the page Topics says whether it catches up",
            "needs": consumer(node, group, positions)["needs"],
        })
    };
    Ok(late.take(LISTED_FINDINGS).map(finding).collect())
}

/// The positions of each group in each topic, with the oldest unread record first.
fn by_lag(
    groups: &[ConsumerGroupReport],
) -> impl Iterator<Item = (&ConsumerGroupReport, &[ConsumerPosition])> {
    let mut consumers = Vec::new();
    for group in groups {
        let by_topic = group.positions.chunk_by(|one, other| one.topic == other.topic);
        consumers.extend(by_topic.map(|positions| (group, positions)));
    }
    consumers.sort_by_key(|(_, positions)| Reverse(lag_ms(positions)));
    consumers.into_iter()
}

fn lag_ms(positions: &[ConsumerPosition]) -> u64 {
    positions.iter().map(|position| position.lag_ms).max().unwrap_or(0)
}

fn moves(node: &NodeHandle) -> Result<Vec<Value>, ReportError> {
    let core = node.cluster().map_err(unavailable)?;
    let mut findings = Vec::new();
    for moving in core.partition_moves().map_err(unavailable)?.iter().take(LISTED_FINDINGS) {
        let Some(topic) = core.topic(moving.topic).map_err(unavailable)? else { continue };
        let (index, name, from, to) =
            (moving.index, topic.name, moving.from.group, moving.to.group);
        let cause = format!("Partition {index} of {name} moves from group {} to {}", from.0, to.0);
        let (tone, cause) = match [from, to].into_iter().find(|one| node.leader(*one).is_none()) {
            Some(group) => ("warn", format!("{cause}, but group {} has no leader", group.0)),
            None => ("well", cause),
        };
        let needs = format!("topic:{name}");
        findings.push(json!({ "tone": tone, "subject": "Moves", "cause": cause, "needs": needs }));
    }
    Ok(findings)
}

fn sum(topic: &TopicReport, of: fn(&PartitionReport) -> u64) -> u64 {
    topic.partitions.iter().map(of).sum()
}

/// Markers and compacted records have offsets too, so there may be fewer records.
fn offsets(partition: &PartitionReport) -> u64 {
    partition.end.saturating_sub(partition.start)
}

fn topic(topic: &TopicReport) -> Value {
    json!({
        "name": topic.name,
        "partitions": topic.partitions.len(),
        "records": sum(topic, offsets),
        "bytes": sum(topic, |partition| partition.bytes),
        "appended": sum(topic, |partition| partition.end),
        "appended_bytes": sum(topic, |partition| partition.appended_bytes),
        "leaderless": sum(topic, |partition| partition.leader.is_none().into()),
        "under_replicated": sum(topic, |partition| partition.is_under_replicated().into()),
        "needs": format!("topic:{}", topic.name),
    })
}

fn partition(index: usize, report: &PartitionReport, names: &BTreeMap<NodeId, String>) -> Value {
    let name = |id: &NodeId| {
        names.get(id).filter(|name| !name.is_empty()).cloned().unwrap_or_else(|| id.to_string())
    };
    json!({
        "index": index,
        "leader": report.leader.as_ref().map(name),
        "in_sync": report.in_sync.iter().map(name).collect::<BTreeSet<_>>(),
        "behind": report.replicas.difference(&report.in_sync).map(name).collect::<BTreeSet<_>>(),
        "start": report.start,
        "end": report.end,
        "bytes": report.bytes,
    })
}

/// A group's positions in one topic, summed up. There is at least one.
fn consumer(
    node: &NodeHandle,
    group: &ConsumerGroupReport,
    positions: &[ConsumerPosition],
) -> Value {
    let topic = &positions[0].topic;
    let sum =
        |of: fn(&ConsumerPosition) -> u64| positions.iter().map(of).fold(0, u64::saturating_add);
    // A group that is granted to a role belongs to this role's users. Any other one is open to the
    // users who may read all its topics.
    let own = format!("group:{}", group.name);
    let needs = if node.accounts().is_reserved(&own) {
        vec![own, format!("topic:{topic}")]
    } else {
        let by_topic = group.positions.chunk_by(|one, other| one.topic == other.topic);
        by_topic.map(|positions| format!("topic:{}", positions[0].topic)).collect()
    };
    json!({
        "group": group.name,
        "topic": topic,
        "lag": sum(|position| position.lag),
        "lag_ms": lag_ms(positions),
        "committed": sum(|position| position.committed),
        "end": sum(|position| position.end),
        "needs": needs,
    })
}
