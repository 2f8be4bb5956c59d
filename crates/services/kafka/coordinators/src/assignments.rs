//! Which partitions the members of consumer groups have, and Kafka's `ConsumerProtocolAssignment`,
//! in which classic consumers hear that.
//!
//! Any member of the cluster can read it from the groups' records, also for a group that has never
//! committed an offset.

use crate::partition_assignor::{Partitions, Topics};
use crate::subscription::CONSUMER;
use crate::{AssignedGroups, GroupRecord, assigned_record, group_record};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use clocks::Monotonic;
use std::collections::{BTreeMap, BTreeSet};
use store::StoreFailure;
use topics::{Reader, TopicPartition};

/// The newest version of an assignment. All have the same fields.
const VERSION_MAX: i16 = 3;

/// Partitions by the names of their topics, as classic consumers know them.
pub(crate) type NamedPartitions = Vec<(String, Vec<i32>)>;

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
        let shares = group.members.values().filter_map(|member| read(&member.assignment));
        let shares = shares.map(|(named, _)| by_ids(&named, |name| topic_id(name.as_bytes())));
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

/// An assignment's partitions, and the data that the assignor has added.
pub(crate) fn read(mut said: &[u8]) -> Option<(NamedPartitions, &[u8])> {
    let _version = said.try_get_i16().ok()?;
    let partitions = get_partitions(&mut said)?;
    Some((partitions, get_nullable_bytes(&mut said).unwrap_or_default()))
}

/// The assignment for a consumer whose subscription has this version. Partitions of other topics
/// than `topics` are left out.
pub(crate) fn write(partitions: &Partitions, topics: &Topics, version: i16) -> Bytes {
    let of_topic = |id: u128| partitions.range((id, 0)..=(id, i32::MAX));
    let assigned = || topics.iter().filter(|(_, (id, _))| of_topic(*id).next().is_some());
    let mut out = BytesMut::new();
    out.put_i16(version.clamp(0, VERSION_MAX));
    out.put_u32(assigned().count() as u32);
    for (name, (id, _)) in assigned() {
        put_name(&mut out, name);
        out.put_u32(of_topic(*id).count() as u32);
        of_topic(*id).for_each(|(_, index)| out.put_i32(*index));
    }
    // No user data.
    out.put_i32(-1);
    out.freeze()
}

/// Topics that do not exist are left out.
pub(crate) fn by_ids(
    named: &NamedPartitions,
    topic_id: impl Fn(&str) -> Option<u128>,
) -> Partitions {
    let known = named.iter().filter_map(|(name, indexes)| Some((topic_id(name)?, indexes)));
    known.flat_map(|(id, indexes)| indexes.iter().map(move |index| (id, *index))).collect()
}

pub(crate) fn get_partitions(said: &mut &[u8]) -> Option<NamedPartitions> {
    let mut partitions = Vec::new();
    for _ in 0..said.try_get_u32().ok()? {
        let length = said.try_get_u16().ok()?;
        let name = String::from_utf8_lossy(said.split_off(..usize::from(length))?).into_owned();
        let indexes = (0..said.try_get_u32().ok()?).map(|_| said.try_get_i32().ok());
        partitions.push((name, indexes.collect::<Option<_>>()?));
    }
    Some(partitions)
}

/// Null counts as empty.
pub(crate) fn get_nullable_bytes<'a>(said: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = said.try_get_i32().ok()?;
    said.split_off(..usize::try_from(length).unwrap_or(0))
}

pub(crate) fn put_name(out: &mut BytesMut, name: &str) {
    out.put_u16(name.len() as u16);
    out.put_slice(name.as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_assignment_is_read_whole_or_not_at_all() {
        let said = b"\0\x01\0\0\0\x02\0\x01x\0\0\0\x01\0\0\0\x09\0\x01a\0\0\0\x01\0\0\0\x03";
        let (named, _) = read(said).expect("it is one");
        assert_eq!(by_ids(&named, |name| (name == "a").then_some(7)), [(7, 3)].into());
        assert!((0..said.len()).all(|length| read(&said[..length]).is_none()));
    }

    #[test]
    fn an_assignment_names_the_topics_that_exist() {
        let topics = Topics::from([("a".to_owned(), (7, 4)), ("b".to_owned(), (8, 1))]);
        let written = write(&[(7, 3), (9, 0)].into(), &topics, 5);
        assert_eq!(written, b"\0\x03\0\0\0\x01\0\x01a\0\0\0\x01\0\0\0\x03\xff\xff\xff\xff"[..]);
    }
}
