//! Moves of partitions between groups, as the consistent core knows them.
//!
//! A move gives the partition a new id in its new group, so that neither group can take the records
//! of one place for those of the other. The leader of the old group does the work (`topics`,
//! partition move) and reports here. The list of topics names the old place until the new group has
//! everything. The old place stays on the list of moves until its records can be deleted.

use crate::partition_spread::{self, Initiator};
use crate::topic_table::{self, PartitionPlace, Topic, TopicRefusal};
use crate::{group_table, key_layout};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use store::codec::{get_flags, get_u32, get_u64, get_u128};
use store::{Batch, DecodeError, EngineSnapshot, Layout, Stop, StoreFailure, as_slices};

/// A partition on its way to another group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionMove {
    pub topic: u128,
    /// The number of the partition in its topic.
    pub index: u32,
    pub from: PartitionPlace,
    pub to: PartitionPlace,
    /// Clients find the partition in its new group.
    pub is_done: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MoveCommand {
    /// Begins to move a partition to another group of the same kind.
    Begin { topic: u128, index: u32, to: GroupId },
    /// The new group has taken over the partition. Its ids in the old and in the new group name the
    /// move.
    Switch { partition: u64, copy: u64, epochs_before: i32 },
    /// Ends the move. The old place can be deleted, or the new one if it did not take over.
    End { partition: u64, copy: u64 },
    /// Ends the move, and restarts it with another copy.
    Renew { partition: u64, copy: u64 },
    /// Like `Begin`, for the balancer. It does nothing if the partition moves already, or if an
    /// operator has placed it.
    Spread { topic: u128, index: u32, to: GroupId },
    /// The balancer has spread all topics over so many groups.
    Balanced { groups: u32 },
}

const BEGIN: u8 = 55;
const SWITCH: u8 = 56;
const END: u8 = 57;
const RENEW: u8 = 58;
const SPREAD: u8 = 64;
const BALANCED: u8 = 65;

pub(crate) fn is_command(kind: u8) -> bool {
    matches!(kind, BEGIN..=RENEW | SPREAD | BALANCED)
}

impl MoveCommand {
    pub(crate) fn encode(&self, out: &mut BytesMut) {
        match self {
            MoveCommand::Begin { topic, index, to } | MoveCommand::Spread { topic, index, to } => {
                out.put_u8(if matches!(self, MoveCommand::Begin { .. }) { BEGIN } else { SPREAD });
                out.put_u128(*topic);
                out.put_u32(*index);
                out.put_u32(to.0);
            }
            MoveCommand::Switch { partition, copy, epochs_before } => {
                out.put_u8(SWITCH);
                out.put_u64(*partition);
                out.put_u64(*copy);
                out.put_i32(*epochs_before);
            }
            MoveCommand::End { partition, copy } | MoveCommand::Renew { partition, copy } => {
                let is_end = matches!(self, MoveCommand::End { .. });
                out.put_u8(if is_end { END } else { RENEW });
                out.put_u64(*partition);
                out.put_u64(*copy);
            }
            MoveCommand::Balanced { groups } => {
                out.put_u8(BALANCED);
                out.put_u32(*groups);
            }
        }
    }

    /// Reads a command after its number.
    pub(crate) fn decode(kind: u8, input: &mut Bytes) -> Result<MoveCommand, DecodeError> {
        Ok(match kind {
            BEGIN => MoveCommand::Begin {
                topic: get_u128(input)?,
                index: get_u32(input)?,
                to: GroupId(get_u32(input)?),
            },
            SWITCH => MoveCommand::Switch {
                partition: get_u64(input)?,
                copy: get_u64(input)?,
                epochs_before: get_u32(input)?.cast_signed(),
            },
            END => MoveCommand::End { partition: get_u64(input)?, copy: get_u64(input)? },
            RENEW => MoveCommand::Renew { partition: get_u64(input)?, copy: get_u64(input)? },
            SPREAD => MoveCommand::Spread {
                topic: get_u128(input)?,
                index: get_u32(input)?,
                to: GroupId(get_u32(input)?),
            },
            BALANCED => MoveCommand::Balanced { groups: get_u32(input)? },
            _ => return Err(DecodeError("its command is unknown")),
        })
    }

    /// Applies the change, and returns the topic of a partition that still moves.
    pub(crate) fn run(&self, batch: &mut Batch) -> Result<Option<Topic>, Stop> {
        match self {
            MoveCommand::Begin { topic, index, to } => {
                let moving = begin(batch, *topic, *index, *to)?;
                partition_spread::note_move(batch, *topic, *index, Initiator::Operator)?;
                Ok(Some(moving))
            }
            MoveCommand::Spread { topic, index, to } => spread(batch, *topic, *index, *to),
            MoveCommand::Balanced { groups } => {
                partition_spread::set_balanced_groups(batch, *groups);
                Ok(None)
            }
            MoveCommand::Switch { partition, copy, epochs_before } => {
                let Some(known) = read(batch, *partition, *copy)? else { return Ok(None) };
                let mut topic = topic_table::existing(batch, known.topic)?;
                let place = topic.partitions.get_mut(known.index as usize);
                if !known.is_done
                    && let Some(place) = place
                {
                    *place = PartitionPlace { epochs_before: *epochs_before, ..known.to };
                    topic_table::put(batch, &topic);
                    put(batch, &PartitionMove { is_done: true, ..known });
                }
                Ok(Some(topic))
            }
            MoveCommand::End { partition, copy } => {
                if let Some(known) = read(batch, *partition, *copy)? {
                    end(batch, known);
                }
                Ok(None)
            }
            MoveCommand::Renew { partition, copy } => {
                let known = read(batch, *partition, *copy)?;
                let Some(known) = known.filter(|known| !known.is_done) else { return Ok(None) };
                end(batch, known);
                begin(batch, known.topic, known.index, known.to.group).map(Some)
            }
        }
    }
}

fn begin(batch: &mut Batch, id: u128, index: u32, to: GroupId) -> Result<Topic, Stop> {
    let topic = topic_table::existing(batch, id)?;
    let place = topic.partitions.get(index as usize).copied();
    let from = place.ok_or(TopicRefusal::UnknownPartition)?;
    let groups = group_table::read(&batch.overlay, batch.layout)?;
    let kind = groups.get(&from.group).map(|group| group.kind);
    if from.group != to && groups.get(&to).map(|group| group.kind) != kind {
        return Err(TopicRefusal::NoGroups.into());
    }
    let others = all(&batch.overlay, batch.layout)?;
    let is_same = |known: &&PartitionMove| (known.topic, known.index) == (id, index);
    let under_way = others.iter().filter(|known| !known.is_done).find(is_same);
    match under_way {
        Some(known) if known.to.group != to => Err(TopicRefusal::Moving.into()),
        None if from.group != to => {
            let to = PartitionPlace { id: topic_table::next_id(batch, 1)?, group: to, ..from };
            put(batch, &PartitionMove { topic: id, index, from, to, is_done: false });
            Ok(topic)
        }
        _ => Ok(topic),
    }
}

fn spread(batch: &mut Batch, id: u128, index: u32, to: GroupId) -> Result<Option<Topic>, Stop> {
    let topic = topic_table::existing(batch, id)?;
    let is_moving =
        |known: &PartitionMove| !known.is_done && (known.topic, known.index) == (id, index);
    if all(&batch.overlay, batch.layout)?.iter().any(is_moving)
        || partition_spread::placed_by_hand(&batch.overlay, batch.layout, &topic)?.contains(&index)
    {
        return Ok(None);
    }
    let moving = begin(batch, id, index, to)?;
    partition_spread::note_move(batch, id, index, Initiator::Balancer)?;
    Ok(Some(moving))
}

/// The topic is deleted, and with it the copies of its partitions.
pub(crate) fn abandon_topic(batch: &mut Batch, topic: u128) -> Result<(), StoreFailure> {
    let all = all(&batch.overlay, batch.layout)?;
    all.into_iter().filter(|known| known.topic == topic).for_each(|known| end(batch, known));
    partition_spread::forget_topic(batch, topic)
}

fn end(batch: &mut Batch, known: PartitionMove) {
    topic_table::abandon(batch, if known.is_done { known.from } else { known.to });
    batch.hash.note("move ended", &known.from.id.to_be_bytes());
    batch.overlay.delete(key_layout::partition_move(batch.layout, known.from.id));
}

fn put(batch: &mut Batch, known: &PartitionMove) {
    let mut out = BytesMut::with_capacity(64);
    out.put_u128(known.topic);
    out.put_u32(known.index);
    for place in [known.from, known.to] {
        out.put_u64(place.id);
        out.put_u32(place.group.0);
        out.put_i32(place.epochs_before);
    }
    out.put_u8(known.is_done.into());
    let record = out.freeze();
    batch.hash.note("move", &record);
    batch.overlay.put(key_layout::partition_move(batch.layout, known.from.id), record);
}

pub(crate) fn decode(mut record: Bytes) -> Result<PartitionMove, DecodeError> {
    let input = &mut record;
    let (topic, index) = (get_u128(input)?, get_u32(input)?);
    let mut place = || {
        let (id, group) = (get_u64(input)?, GroupId(get_u32(input)?));
        Ok(PartitionPlace { id, group, epochs_before: get_u32(input)?.cast_signed() })
    };
    let (from, to) = (place()?, place()?);
    let is_done = get_flags(input, 1)? == 1;
    if !record.is_empty() {
        return Err(DecodeError("bytes follow the end of a move"));
    }
    Ok(PartitionMove { topic, index, from, to, is_done })
}

fn corrupt(layout: Layout) -> StoreFailure {
    StoreFailure::CorruptState { group: layout.group, record: "a move of a partition" }
}

/// The move with these ids, if it has not ended.
fn read(batch: &Batch, partition: u64, copy: u64) -> Result<Option<PartitionMove>, StoreFailure> {
    let record = batch.overlay.get(&key_layout::partition_move(batch.layout, partition))?;
    let known = record.map(|record| decode(record).map_err(|_| corrupt(batch.layout)));
    Ok(known.transpose()?.filter(|known| known.to.id == copy))
}

/// All moves that have not ended.
pub(crate) fn all(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<Vec<PartitionMove>, StoreFailure> {
    let bounds = layout.space_bounds(key_layout::PARTITION_MOVES);
    let (from, to) = as_slices(&bounds);
    snapshot.scan(from, to).map(|pair| decode(pair?.1).map_err(|_| corrupt(layout))).collect()
}
