//! Which partitions the members of consumer groups have, as their records say.
//!
//! Any member of the cluster can read that, also for a group that has never committed an offset.

use crate::subscription::CONSUMER;
use crate::{AssignedGroups, GroupRecord, assigned_record, group_record};
use bytes::Buf;
use clocks::Monotonic;
use std::collections::{BTreeMap, BTreeSet};
use store::StoreFailure;
use topics::{Reader, TopicPartition};

/// The partitions of all members, by group. Groups without any are left out, and so is what cannot
/// be understood. `topic_id` finds a topic by its name.
///
/// # Errors
/// If the engine fails.
pub fn assigned_partitions(
    reader: &Reader,
    topic_id: impl Fn(&[u8]) -> Option<u128>,
) -> Result<BTreeMap<String, BTreeSet<TopicPartition>>, StoreFailure> {
    let mut groups: BTreeMap<String, BTreeSet<TopicPartition>> = BTreeMap::new();
    let mut add = |group: &[u8], partitions: Vec<(u128, i32)>| {
        let place =
            |(topic, index)| Some(TopicPartition { topic, index: u32::try_from(index).ok()? });
        if !partitions.is_empty() {
            let known = groups.entry(String::from_utf8_lossy(group).into_owned()).or_default();
            known.extend(partitions.into_iter().filter_map(place));
        }
    };
    let prefix = GroupRecord::name("");
    for (name, record) in reader.all_kept(&prefix)? {
        let group = group_record::decode(record, Monotonic::default()).ok();
        let Some(group) = group.filter(|group| group.protocol_type == CONSUMER) else { continue };
        let shares =
            group.members.values().filter_map(|member| share(&member.assignment, &topic_id));
        add(&name[prefix.len()..], shares.flatten().collect());
    }
    for (name, record) in reader.all_kept(AssignedGroups::RECORDS)? {
        let Ok(group) = assigned_record::decode(record, Monotonic::default()) else { continue };
        let members = group.members.values().map(|member| &member.shown);
        let shares = members.flat_map(|member| member.has.iter().chain(&member.target));
        add(&name[AssignedGroups::RECORDS.len()..], shares.copied().collect());
    }
    Ok(groups)
}

/// Reads Kafka's `ConsumerProtocolAssignment`: a version, then the partitions of each topic.
fn share(mut said: &[u8], topic_id: impl Fn(&[u8]) -> Option<u128>) -> Option<Vec<(u128, i32)>> {
    let mut partitions = Vec::new();
    said.try_get_i16().ok()?;
    for _ in 0..said.try_get_u32().ok()? {
        let length = said.try_get_u16().ok()?;
        let topic = topic_id(said.split_off(..usize::from(length))?);
        for _ in 0..said.try_get_u32().ok()? {
            partitions.extend(topic.zip(Some(said.try_get_i32().ok()?)));
        }
    }
    Some(partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_assignment_is_read_whole_or_not_at_all() {
        let said = b"\0\x01\0\0\0\x02\0\x01x\0\0\0\x01\0\0\0\x09\0\x01a\0\0\0\x01\0\0\0\x03";
        let topic_id = |name: &[u8]| (name == b"a").then_some(7);
        assert_eq!(share(said, topic_id), Some(vec![(7, 3)]));
        assert!((0..said.len()).all(|length| share(&said[..length], topic_id).is_none()));
    }
}
