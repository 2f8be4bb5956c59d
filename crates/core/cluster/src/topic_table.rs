//! Topic Table: the topics, their settings, and the group of each partition.
//!
//! A partition is a row in this table and not a Raft group, so ten thousand idle partitions cost
//! only ten thousand rows. Invariant: a partition id is never used again, also not by the same
//! partition in another group (`partition_moves`). The partitions of a deleted topic stay listed as
//! *abandoned* until their group has deleted their records.
//!
//! Not here: the records of a partition (`topics`).

use crate::command::ClusterError;
use crate::limits::{
    PARTITIONS_MAX, TOPIC_NAME_BYTES_MAX, TOPIC_PARTITIONS_MAX, TOPIC_SETTING_BYTES_MAX,
    TOPIC_SETTINGS_MAX,
};
use crate::{group_table, key_layout, partition_moves};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use std::collections::BTreeMap;
use store::codec::{get_string, get_u8, get_u32, get_u64, get_u128, put_bytes, put_count};
use store::{
    Batch, DecodeError, EngineSnapshot, Layout, PREFIX_LENGTH, Refusal, Stop, StoreFailure,
    as_slices,
};

/// A partition and the group that holds its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionPlace {
    /// Never used again for another partition.
    pub id: u64,
    pub group: GroupId,
    /// Added to the group's term, this is the partition's leader epoch. Above zero if the partition
    /// has moved there.
    pub epochs_before: i32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub name: String,
    /// A random UUID, chosen by the member that creates the topic.
    pub id: u128,
    /// Ordered by partition index.
    pub partitions: Vec<PartitionPlace>,
    /// The settings that differ from the defaults, by their names in Kafka.
    pub settings: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicCommand {
    /// Creates a topic. Its partitions are placed in groups of `kind`.
    Create {
        name: String,
        id: u128,
        partitions: u32,
        kind: u8,
        settings: BTreeMap<String, String>,
    },
    Delete {
        id: u128,
    },
    /// Adds partitions until there are `partitions` of them.
    Grow {
        id: u128,
        partitions: u32,
        kind: u8,
    },
    /// Changes settings. `None` removes a setting.
    Configure {
        id: u128,
        changes: BTreeMap<String, Option<String>>,
    },
    /// Removes abandoned partitions whose records are deleted.
    Forget {
        partitions: Vec<u64>,
    },
}

const CREATE: u8 = 48;
const DELETE: u8 = 49;
const GROW: u8 = 50;
const CONFIGURE: u8 = 51;
const FORGET: u8 = 52;
pub(crate) const KINDS: std::ops::RangeInclusive<u8> = CREATE..=FORGET;

/// Why a change of the topic table was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicRefusal {
    TopicExists,
    UnknownTopic,
    /// A name, a number of partitions or a setting is empty or too large.
    Invalid,
    /// The cluster has created the most partitions allowed.
    TooManyPartitions,
    /// The number of partitions can only grow.
    FewerPartitions,
    /// There is no group of the kind yet, or the one that is named is of another kind.
    NoGroups,
    UnknownPartition,
    /// The partition is on its way to another group.
    Moving,
}

impl TopicRefusal {
    const ALL: [TopicRefusal; 8] = [
        TopicRefusal::TopicExists,
        TopicRefusal::UnknownTopic,
        TopicRefusal::Invalid,
        TopicRefusal::TooManyPartitions,
        TopicRefusal::FewerPartitions,
        TopicRefusal::NoGroups,
        TopicRefusal::UnknownPartition,
        TopicRefusal::Moving,
    ];

    pub(crate) const CODE: u64 = 50;

    pub(crate) fn refusal(self) -> Refusal {
        let at = TopicRefusal::ALL.iter().position(|known| *known == self);
        Refusal { code: TopicRefusal::CODE, detail: at.map_or(0, |at| at as i64 + 1) }
    }

    pub(crate) fn of(detail: i64) -> Option<TopicRefusal> {
        let at = usize::try_from(detail).ok()?.checked_sub(1)?;
        TopicRefusal::ALL.get(at).copied()
    }
}

impl From<TopicRefusal> for Stop {
    fn from(refusal: TopicRefusal) -> Stop {
        ClusterError::Topic(refusal).into()
    }
}

impl TopicCommand {
    pub(crate) fn encode(&self, out: &mut BytesMut) {
        match self {
            TopicCommand::Create { name, id, partitions, kind, settings } => {
                out.put_u8(CREATE);
                put_bytes(out, name.as_bytes());
                out.put_u128(*id);
                out.put_u32(*partitions);
                out.put_u8(*kind);
                put_settings(out, settings);
            }
            TopicCommand::Delete { id } => {
                out.put_u8(DELETE);
                out.put_u128(*id);
            }
            TopicCommand::Grow { id, partitions, kind } => {
                out.put_u8(GROW);
                out.put_u128(*id);
                out.put_u32(*partitions);
                out.put_u8(*kind);
            }
            TopicCommand::Configure { id, changes } => {
                out.put_u8(CONFIGURE);
                out.put_u128(*id);
                put_count(out, changes.len());
                for (name, value) in changes {
                    put_bytes(out, name.as_bytes());
                    out.put_u8(u8::from(value.is_some()));
                    put_bytes(out, value.as_deref().unwrap_or_default().as_bytes());
                }
            }
            TopicCommand::Forget { partitions } => {
                out.put_u8(FORGET);
                put_count(out, partitions.len());
                partitions.iter().for_each(|id| out.put_u64(*id));
            }
        }
    }

    /// Reads a command after its number.
    pub(crate) fn decode(kind: u8, input: &mut Bytes) -> Result<TopicCommand, DecodeError> {
        Ok(match kind {
            CREATE => TopicCommand::Create {
                name: get_string(input)?,
                id: get_u128(input)?,
                partitions: get_u32(input)?,
                kind: get_u8(input)?,
                settings: get_settings(input)?,
            },
            DELETE => TopicCommand::Delete { id: get_u128(input)? },
            GROW => TopicCommand::Grow {
                id: get_u128(input)?,
                partitions: get_u32(input)?,
                kind: get_u8(input)?,
            },
            CONFIGURE => {
                let (id, count) = (get_u128(input)?, get_u32(input)?);
                let change = |_| {
                    let name = get_string(input)?;
                    let is_set = get_u8(input)? != 0;
                    let value = get_string(input)?;
                    Ok((name, is_set.then_some(value)))
                };
                let changes = (0..count).map(change).collect::<Result<_, DecodeError>>()?;
                TopicCommand::Configure { id, changes }
            }
            FORGET => {
                let count = get_u32(input)?;
                let partitions = (0..count).map(|_| get_u64(input)).collect::<Result<_, _>>()?;
                TopicCommand::Forget { partitions }
            }
            _ => return Err(DecodeError("its command is unknown")),
        })
    }

    pub(crate) fn weight(&self) -> usize {
        match self {
            TopicCommand::Create { name, settings, .. } => {
                let weigh = |(name, value): (&String, &String)| name.len() + value.len() + 8;
                name.len() + settings.iter().map(weigh).sum::<usize>()
            }
            TopicCommand::Configure { changes, .. } => {
                let value = |value: &Option<String>| value.as_ref().map_or(0, String::len);
                changes.iter().map(|(name, to)| name.len() + value(to) + 9).sum()
            }
            TopicCommand::Forget { partitions } => 8 * partitions.len(),
            TopicCommand::Delete { .. } | TopicCommand::Grow { .. } => 0,
        }
    }

    /// Applies the change, and returns the changed or deleted topic.
    pub(crate) fn run(self, batch: &mut Batch) -> Result<Option<Topic>, Stop> {
        match self {
            TopicCommand::Create { name, id, partitions, kind, settings } => {
                create(batch, (name, id), (partitions, kind), settings).map(Some)
            }
            TopicCommand::Delete { id } => {
                let topic = existing(batch, id)?;
                topic.partitions.iter().for_each(|place| abandon(batch, *place));
                partition_moves::abandon_topic(batch, id)?;
                batch.hash.note("topic deleted", &id.to_be_bytes());
                batch.overlay.delete(key_layout::topic(batch.layout, id));
                batch.overlay.delete(key_layout::topic_name(batch.layout, &topic.name));
                Ok(Some(topic))
            }
            TopicCommand::Grow { id, partitions, kind } => {
                let mut topic = existing(batch, id)?;
                match (partitions as usize).checked_sub(topic.partitions.len()) {
                    None | Some(0) => return Err(TopicRefusal::FewerPartitions.into()),
                    Some(more) => {
                        let places = place(batch, more, topic.partitions.len(), kind)?;
                        topic.partitions.extend(places);
                    }
                }
                put(batch, &topic);
                Ok(Some(topic))
            }
            TopicCommand::Configure { id, changes } => {
                let mut topic = existing(batch, id)?;
                for (name, value) in changes {
                    match value {
                        Some(value) => topic.settings.insert(name, value),
                        None => topic.settings.remove(&name),
                    };
                }
                check_settings(&topic.settings)?;
                put(batch, &topic);
                Ok(Some(topic))
            }
            TopicCommand::Forget { partitions } => {
                for id in partitions {
                    batch.hash.note("partition forgotten", &id.to_be_bytes());
                    batch.overlay.delete(key_layout::abandoned(batch.layout, id));
                }
                Ok(None)
            }
        }
    }
}

fn create(
    batch: &mut Batch,
    (name, id): (String, u128),
    (partitions, kind): (u32, u8),
    settings: BTreeMap<String, String>,
) -> Result<Topic, Stop> {
    if name.is_empty() || name.len() > TOPIC_NAME_BYTES_MAX || partitions == 0 || id == 0 {
        return Err(TopicRefusal::Invalid.into());
    }
    check_settings(&settings)?;
    let name_key = key_layout::topic_name(batch.layout, &name);
    let id_key = key_layout::topic(batch.layout, id);
    if batch.overlay.get(&name_key)?.is_some() || batch.overlay.get(&id_key)?.is_some() {
        return Err(TopicRefusal::TopicExists.into());
    }
    let partitions = place(batch, partitions as usize, 0, kind)?;
    let topic = Topic { name, id, partitions, settings };
    put(batch, &topic);
    batch.overlay.put(name_key, Bytes::copy_from_slice(&id.to_be_bytes()));
    Ok(topic)
}

/// Assigns ids to new partitions, and distributes them over the groups of the kind.
fn place(
    batch: &mut Batch,
    more: usize,
    before: usize,
    kind: u8,
) -> Result<Vec<PartitionPlace>, Stop> {
    if before + more > TOPIC_PARTITIONS_MAX {
        return Err(TopicRefusal::Invalid.into());
    }
    let groups = group_table::read(&batch.overlay, batch.layout)?;
    let groups: Vec<GroupId> =
        groups.values().filter(|group| group.kind == kind).map(|group| group.id).collect();
    if groups.is_empty() {
        return Err(TopicRefusal::NoGroups.into());
    }
    let first = next_id(batch, more as u64)?;
    let place = |id: u64| {
        let group = groups[id as usize % groups.len()];
        PartitionPlace { id, group, epochs_before: 0 }
    };
    Ok((first..first + more as u64).map(place).collect())
}

/// The records of the partition can be deleted in this group.
pub(crate) fn abandon(batch: &mut Batch, place: PartitionPlace) {
    let key = key_layout::abandoned(batch.layout, place.id);
    batch.overlay.put(key, Bytes::copy_from_slice(&place.group.0.to_be_bytes()));
}

/// The first of so many new ids of partitions.
pub(crate) fn next_id(batch: &mut Batch, more: u64) -> Result<u64, Stop> {
    let key = batch.layout.meta(key_layout::META_TOPICS);
    let mut counters = match batch.overlay.get(&key)? {
        Some(record) => record,
        None => Bytes::from_static(&[0; 8]),
    };
    let first = get_u64(&mut counters).map_err(|_| StoreFailure::CorruptState {
        group: batch.layout.group,
        record: "the counter of partitions",
    })?;
    let next = first + more;
    if next > PARTITIONS_MAX {
        return Err(TopicRefusal::TooManyPartitions.into());
    }
    batch.overlay.put(key, Bytes::copy_from_slice(&next.to_be_bytes()));
    Ok(first)
}

fn check_settings(settings: &BTreeMap<String, String>) -> Result<(), Stop> {
    let is_long = |(name, value): (&String, &String)| {
        name.is_empty() || name.len() + value.len() > TOPIC_SETTING_BYTES_MAX
    };
    if settings.len() > TOPIC_SETTINGS_MAX || settings.iter().any(is_long) {
        return Err(TopicRefusal::Invalid.into());
    }
    Ok(())
}

pub(crate) fn put(batch: &mut Batch, topic: &Topic) {
    let record = encode(topic);
    batch.hash.note("topic", &record);
    batch.overlay.put(key_layout::topic(batch.layout, topic.id), record);
}

pub(crate) fn existing(batch: &Batch, id: u128) -> Result<Topic, Stop> {
    let topic = read(&batch.overlay, batch.layout, id)?;
    topic.ok_or_else(|| TopicRefusal::UnknownTopic.into())
}

fn encode(topic: &Topic) -> Bytes {
    let mut out = BytesMut::with_capacity(64 + 12 * topic.partitions.len());
    put_bytes(&mut out, topic.name.as_bytes());
    out.put_u128(topic.id);
    put_count(&mut out, topic.partitions.len());
    for place in &topic.partitions {
        out.put_u64(place.id);
        out.put_u32(place.group.0);
    }
    put_settings(&mut out, &topic.settings);
    let places = (0_u32..).zip(&topic.partitions);
    let moved: Vec<_> = places.filter(|(_, place)| place.epochs_before != 0).collect();
    if !moved.is_empty() {
        put_count(&mut out, moved.len());
        for (index, place) in moved {
            out.put_u32(index);
            out.put_i32(place.epochs_before);
        }
    }
    out.freeze()
}

pub(crate) fn decode(mut record: Bytes) -> Result<Topic, DecodeError> {
    let input = &mut record;
    let (name, id, count) = (get_string(input)?, get_u128(input)?, get_u32(input)?);
    let place = |_| {
        let (id, group) = (get_u64(input)?, GroupId(get_u32(input)?));
        Ok(PartitionPlace { id, group, epochs_before: 0 })
    };
    let mut partitions = (0..count).map(place).collect::<Result<Vec<_>, DecodeError>>()?;
    let settings = get_settings(input)?;
    // Most topics have no partition that has moved.
    let moved = if input.is_empty() { 0 } else { get_u32(input)? };
    for _ in 0..moved {
        let place = partitions.get_mut(get_u32(input)? as usize);
        let place = place.ok_or(DecodeError("a partition that has moved is missing"))?;
        place.epochs_before = get_u32(input)?.cast_signed();
    }
    if !record.is_empty() {
        return Err(DecodeError("bytes follow the end of a topic's record"));
    }
    Ok(Topic { name, id, partitions, settings })
}

fn put_settings(out: &mut BytesMut, settings: &BTreeMap<String, String>) {
    put_count(out, settings.len());
    for (name, value) in settings {
        put_bytes(out, name.as_bytes());
        put_bytes(out, value.as_bytes());
    }
}

fn get_settings(input: &mut Bytes) -> Result<BTreeMap<String, String>, DecodeError> {
    let count = get_u32(input)?;
    (0..count).map(|_| Ok((get_string(input)?, get_string(input)?))).collect()
}

fn corrupt(layout: Layout) -> StoreFailure {
    StoreFailure::CorruptState { group: layout.group, record: "a topic" }
}

pub(crate) fn read(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
    id: u128,
) -> Result<Option<Topic>, StoreFailure> {
    let record = snapshot.get(&key_layout::topic(layout, id))?;
    record.map(|record| decode(record).map_err(|_| corrupt(layout))).transpose()
}

pub(crate) fn id_of(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
    name: &str,
) -> Result<Option<u128>, StoreFailure> {
    let Some(mut id) = snapshot.get(&key_layout::topic_name(layout, name))? else {
        return Ok(None);
    };
    get_u128(&mut id).map(Some).map_err(|_| corrupt(layout))
}

/// All topics, ordered by name.
pub(crate) fn all(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<Vec<Topic>, StoreFailure> {
    let bounds = layout.space_bounds(key_layout::TOPIC_NAMES);
    let (from, to) = as_slices(&bounds);
    let mut topics = Vec::new();
    for pair in snapshot.scan(from, to) {
        let id = get_u128(&mut pair?.1).map_err(|_| corrupt(layout))?;
        topics.push(read(snapshot, layout, id)?.ok_or_else(|| corrupt(layout))?);
    }
    Ok(topics)
}

/// The partitions of deleted topics whose records may still exist in their groups.
pub(crate) fn abandoned(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<Vec<PartitionPlace>, StoreFailure> {
    let bounds = layout.space_bounds(key_layout::ABANDONED);
    let (from, to) = as_slices(&bounds);
    let place = |pair: Result<store::Pair, store::EngineError>| {
        let (key, mut group) = pair?;
        let mut id = key.slice(PREFIX_LENGTH..);
        let place = get_u64(&mut id).and_then(|id| Ok((id, get_u32(&mut group)?)));
        let (id, group) = place.map_err(|_| corrupt(layout))?;
        Ok(PartitionPlace { id, group: GroupId(group), epochs_before: 0 })
    };
    snapshot.scan(from, to).map(place).collect()
}

/// Checks that a record of a snapshot can be read later.
pub(crate) fn check_record(
    space: u8,
    mut name: Bytes,
    mut record: Bytes,
) -> Result<(), DecodeError> {
    match space {
        key_layout::TOPICS => {
            let topic = decode(record.split_to(record.len()))?;
            if get_u128(&mut name)? != topic.id {
                return Err(DecodeError("a topic is under another's id"));
            }
        }
        key_layout::TOPIC_NAMES => {
            get_u128(&mut record)?;
            name.clear();
        }
        _ => {
            get_u64(&mut name)?;
            get_u32(&mut record)?;
        }
    }
    let is_whole = name.is_empty() && record.is_empty();
    if is_whole { Ok(()) } else { Err(DecodeError("a record of a topic has the wrong form")) }
}

/// Checks the record that counts partitions.
pub(crate) fn check_counter(mut record: Bytes) -> Result<(), DecodeError> {
    get_u64(&mut record)?;
    if record.is_empty() {
        Ok(())
    } else {
        Err(DecodeError("the counter of partitions is too long"))
    }
}
