//! Slot Map: which group has each range of Redis Cluster's slots, which one is to have it, and
//! which ranges move. This is the shard controller of MIT's course 6.824.
//!
//! The map is a hint for routing. The record of a range in its group decides (`commands::ranges`).
//! The map puts moves and repairs in order: each has a number, and a group refuses the steps of a
//! lower number than it has seen.
//!
//! Invariant: a range has at most one move or repair at a time. Not here: carrying them out, and
//! choosing the shares (`redis_slot_tasks`).

mod slot_command;

pub(crate) use slot_command::SLOT_COMMAND;
pub use slot_command::{Settled, SlotCommand};

use crate::group_table::{self, Duty};
use crate::key_layout::META_SLOTS;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use store::codec::{get_flags, get_u8, get_u32, get_u64};
use store::{Batch, DecodeError, EngineSnapshot, Layout, StoreFailure};

/// The kind of the groups that hold slots (`store::MachineKind::code`).
pub const SLOTS_KIND: u8 = 8;
/// The feature level from which members know that kind, and this map.
pub const SLOTS_LEVEL: u32 = 5;
/// Ranges of the map. A `u8` names each of them.
pub const RANGES: usize = 256;

/// Numbers that a new cluster skips. A group may know of moves that this member's core had not
/// heard of yet.
const SKIPPED_NUMBERS: u64 = 1 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotMap {
    /// Invariant: one for each range.
    places: Vec<RangePlace>,
    /// Over how many groups the last plan has spread the ranges.
    pub shares: u32,
    /// Of the last move or repair.
    last_number: u64,
}

/// Where a range is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RangePlace {
    pub owner: GroupId,
    /// The group that is to have it.
    pub wanted: GroupId,
    /// The move or repair that gave it to its owner; 0 before the first one.
    pub since: u64,
    pub work: Option<RangeWork>,
    /// A repair found no copy, so the range began again without keys.
    pub is_lost: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RangeWork {
    Move(RangeMove),
    /// All groups are asked for their copies, and the newest complete one goes on. A range also
    /// begins this way.
    Repair {
        number: u64,
    },
}

/// It is switched once `to` is the owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RangeMove {
    pub number: u64,
    pub from: GroupId,
    pub to: GroupId,
}

impl RangePlace {
    #[must_use]
    pub fn moving(&self) -> Option<RangeMove> {
        match self.work {
            Some(RangeWork::Move(moving)) => Some(moving),
            _ => None,
        }
    }

    /// The number of the repair that is under way.
    #[must_use]
    pub fn repair(&self) -> Option<u64> {
        match self.work {
            Some(RangeWork::Repair { number }) => Some(number),
            _ => None,
        }
    }

    /// Whether it is where it is wanted, and nothing of it is left elsewhere.
    #[must_use]
    pub fn is_at_rest(&self) -> bool {
        self.work.is_none() && self.owner == self.wanted
    }
}

impl SlotMap {
    #[must_use]
    pub fn place(&self, range: u8) -> &RangePlace {
        &self.places[usize::from(range)]
    }

    /// All ranges, ascending.
    pub fn places(&self) -> impl Iterator<Item = (u8, &RangePlace)> {
        (0..=u8::MAX).zip(&self.places)
    }

    /// A map whose ranges have yet to begin in these groups.
    fn new(owners: &[GroupId], shares: u32) -> SlotMap {
        let work = Some(RangeWork::Repair { number: 1 });
        let place =
            |id: &GroupId| RangePlace { owner: *id, wanted: *id, since: 0, work, is_lost: false };
        SlotMap { places: owners.iter().map(place).collect(), shares, last_number: 1 }
    }

    /// Ends what is under way in these ranges, and begins their repair.
    fn doubt(&mut self, ranges: impl IntoIterator<Item = u8>, above: u64) {
        self.last_number = self.last_number.max(above).saturating_add(1);
        for range in ranges {
            let work = RangeWork::Repair { number: self.last_number };
            self.places[usize::from(range)].work = Some(work);
        }
    }

    fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(12 + 18 * RANGES);
        out.put_u32(self.shares);
        out.put_u64(self.last_number);
        for place in &self.places {
            out.put_u32(place.owner.0);
            out.put_u32(place.wanted.0);
            out.put_u64(place.since);
            out.put_u8(place.is_lost.into());
            match place.work {
                None => out.put_u8(0),
                Some(RangeWork::Move(RangeMove { number, from, to })) => {
                    out.put_u8(1);
                    out.put_u64(number);
                    out.put_u32(from.0);
                    out.put_u32(to.0);
                }
                Some(RangeWork::Repair { number }) => {
                    out.put_u8(2);
                    out.put_u64(number);
                }
            }
        }
        out.freeze()
    }

    pub(crate) fn decode(mut record: Bytes) -> Result<SlotMap, DecodeError> {
        let input = &mut record;
        let (shares, last_number) = (get_u32(input)?, get_u64(input)?);
        let places = (0..RANGES).map(|_| get_place(input)).collect::<Result<_, _>>()?;
        if !record.is_empty() {
            return Err(DecodeError("bytes follow the end of the map of slots"));
        }
        Ok(SlotMap { places, shares, last_number })
    }
}

fn get_group(input: &mut Bytes) -> Result<GroupId, DecodeError> {
    get_u32(input).map(GroupId)
}

fn get_place(input: &mut Bytes) -> Result<RangePlace, DecodeError> {
    let (owner, wanted, since) = (get_group(input)?, get_group(input)?, get_u64(input)?);
    let is_lost = get_flags(input, 1)? == 1;
    let work = match get_u8(input)? {
        0 => None,
        1 => {
            let (number, from, to) = (get_u64(input)?, get_group(input)?, get_group(input)?);
            Some(RangeWork::Move(RangeMove { number, from, to }))
        }
        2 => Some(RangeWork::Repair { number: get_u64(input)? }),
        _ => return Err(DecodeError("the work on a range of slots is unknown")),
    };
    Ok(RangePlace { owner, wanted, since, work, is_lost })
}

/// `None` before the first plan.
pub(crate) fn read(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<Option<SlotMap>, StoreFailure> {
    let corrupt =
        |_| StoreFailure::CorruptState { group: layout.group, record: "the map of slots" };
    snapshot.get(&layout.meta(META_SLOTS))?.map(SlotMap::decode).transpose().map_err(corrupt)
}

fn put(batch: &mut Batch, map: &SlotMap) {
    let record = map.encode();
    batch.hash.note("slots", &record);
    batch.overlay.put(batch.layout.meta(META_SLOTS), record);
}

/// Tells the placement which groups are to have ranges.
fn put_duties(batch: &mut Batch, map: &SlotMap) -> Result<(), StoreFailure> {
    let groups = group_table::read(&batch.overlay, batch.layout)?;
    for mut group in groups.into_values().filter(|group| group.kind == SLOTS_KIND) {
        let has_share = map.places.iter().any(|place| place.wanted == group.id);
        let duty = if has_share { Duty::Share } else { Duty::Idle };
        if std::mem::replace(&mut group.duty, duty) != duty {
            group_table::put(batch, &group);
        }
    }
    Ok(())
}

/// The groups of a new cluster may be ahead of this map or behind it, so all ranges are repaired.
pub(crate) fn refound(batch: &mut Batch) -> Result<(), StoreFailure> {
    if let Some(mut map) = read(&batch.overlay, batch.layout)? {
        map.doubt(0..=u8::MAX, map.last_number.saturating_add(SKIPPED_NUMBERS));
        put(batch, &map);
    }
    Ok(())
}
