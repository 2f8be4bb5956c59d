//! What a group knows of a range. The byte tables are in docs/internals/formats.md, Slots.
//!
//! A range has three records among the counters: this one, which seldom changes, its database, and
//! the next number for a structure. The first one stays when the range leaves, so that the group
//! can refuse the steps of late movers.

use crate::value::{Counting, DatabaseRecord};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use std::collections::BTreeMap;
use store::codec::{get_flags, get_i64, get_u8, get_u32, get_u64};
use store::{DecodeError, StoreFailure, after_prefix};
use structures::{Change, Reader, Space};

const RECORD: u8 = 240;
const DATABASE: u8 = 241;
const NEXT_STRUCTURE: u8 = 242;

pub(super) fn record_name(range: u8) -> [u8; 3] {
    [Space::Counters as u8, RECORD, range]
}

pub(super) fn database_name(range: u8) -> [u8; 3] {
    [Space::Counters as u8, DATABASE, range]
}

/// The reverse of [`database_name`].
pub(crate) fn range_of_database(name: &[u8]) -> Option<u8> {
    name.last().copied().filter(|range| database_name(*range) == name)
}

pub(super) fn counter_name(range: u8) -> [u8; 3] {
    [Space::Counters as u8, NEXT_STRUCTURE, range]
}

/// The default is that of a range that the group has never heard of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RangeRecord {
    pub phase: Phase,
    /// The move or repair that has brought this copy. Of two copies, the newer has the higher one.
    pub since: u64,
    /// The highest that the group has seen. Steps of lower ones are refused.
    pub attempt: Attempt,
    /// The repair `since` found no copy, and began this one without keys.
    pub is_new: bool,
    /// From the group's time to the range's.
    pub(super) clock_offset_ms: i64,
    /// From the number of a decision to the stamp of the keys that it changes.
    pub(super) stamp_offset: i64,
    /// Invariant: while the range is served, none of its deadlines is earlier.
    pub(super) wake: Option<Wake>,
    /// The database with the names that have changed during the attempt (`journal`).
    pub(super) journal: Option<u32>,
}

/// One try at a move. Repairs have the count 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Attempt {
    /// Of the move or repair, from the map of slots.
    pub number: u64,
    pub count: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The group has no copy. `to` is where its last one went.
    Absent {
        to: Option<GroupId>,
    },
    Owned,
    /// Still served, while a mover copies it.
    Leaving {
        to: GroupId,
        noted_bytes: u64,
    },
    /// Complete, and no longer served. A repair has no target.
    Fenced {
        to: Option<GroupId>,
        copied: Copied,
        handover: Handover,
    },
    /// Incomplete, with so many parts.
    Arriving {
        parts: u64,
    },
}

impl Default for Phase {
    fn default() -> Phase {
        Phase::Absent { to: None }
    }
}

/// What the target of a move has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Copied {
    pub parts: u64,
    /// These hold all changes up to this decision of the source.
    pub through: u64,
}

/// What a range has at its fence beside the records of its database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Handover {
    pub(super) clock_ms: u64,
    pub(super) stamp: u64,
    pub(super) keys: u64,
    pub(super) expiring: u64,
    pub(super) next_structure: u64,
    /// For how long members still want to hear of changed keys.
    pub(super) tracked_ms: u64,
    pub(super) bytes: u64,
    pub(super) counting: Counting,
}

/// When the group's leader looks for expired keys of a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Wake {
    /// In the range's time.
    pub(super) deadline_ms: u64,
    /// In the group's time.
    pub(super) at_ms: u64,
}

impl RangeRecord {
    /// Whether the group reads and changes its keys.
    #[must_use]
    pub fn is_served(&self) -> bool {
        matches!(self.phase, Phase::Owned | Phase::Leaving { .. })
    }

    /// Whether the group has all that the range had at some moment.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.is_served() || matches!(self.phase, Phase::Fenced { .. })
    }

    #[must_use]
    pub fn is_absent(&self) -> bool {
        matches!(self.phase, Phase::Absent { .. })
    }

    /// The range's time at this time of the group.
    #[must_use]
    pub fn clock_ms(&self, group_ms: u64) -> u64 {
        match self.phase {
            Phase::Fenced { handover, .. } => handover.clock_ms,
            _ => group_ms.saturating_add_signed(self.clock_offset_ms),
        }
    }

    /// The change that advances the clock of this range, if a fence has stopped it.
    #[must_use]
    pub fn advance_stopped_clock(mut self, range: u8, by_ms: u64) -> Option<Change> {
        let Phase::Fenced { handover, .. } = &mut self.phase else { return None };
        handover.clock_ms = handover.clock_ms.saturating_add(by_ms);
        Some((Bytes::copy_from_slice(&record_name(range)), Some(self.encode())))
    }

    /// The stamp of the keys that this decision of the group changes.
    #[must_use]
    pub fn stamp(&self, decision: u64) -> u64 {
        match self.phase {
            Phase::Fenced { handover, .. } => handover.stamp,
            _ => decision.saturating_add_signed(self.stamp_offset),
        }
    }

    /// Where a request for the range goes on.
    pub(super) fn next_group(&self) -> Option<GroupId> {
        match self.phase {
            Phase::Absent { to } | Phase::Fenced { to, .. } => to,
            _ => None,
        }
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(132);
        out.put_u64(self.since);
        self.attempt.encode(&mut out);
        out.put_u8(self.is_new.into());
        out.put_i64(self.clock_offset_ms);
        out.put_i64(self.stamp_offset);
        out.put_u64(self.wake.map_or(0, |wake| wake.deadline_ms));
        out.put_u64(self.wake.map_or(0, |wake| wake.at_ms));
        out.put_u32(self.journal.unwrap_or(0));
        self.phase.encode(&mut out);
        out.freeze()
    }

    pub(super) fn decode(record: Option<Bytes>) -> Result<RangeRecord, DecodeError> {
        let Some(mut record) = record else { return Ok(RangeRecord::default()) };
        let input = &mut record;
        let (since, attempt) = (get_u64(input)?, Attempt::decode(input)?);
        let is_new = get_flags(input, 1)? == 1;
        let (clock_offset_ms, stamp_offset) = (get_i64(input)?, get_i64(input)?);
        let wake = Wake { deadline_ms: get_u64(input)?, at_ms: get_u64(input)? };
        Ok(RangeRecord {
            since,
            attempt,
            is_new,
            clock_offset_ms,
            stamp_offset,
            wake: Some(wake).filter(|wake| wake.deadline_ms > 0),
            journal: Some(get_u32(input)?).filter(|database| *database > 0),
            phase: Phase::decode(input)?,
        })
    }
}

/// Group 0 holds no slots, so its number stands for none.
pub(crate) fn put_group(out: &mut BytesMut, group: Option<GroupId>) {
    out.put_u32(group.map_or(0, |group| group.0));
}

pub(crate) fn get_group(input: &mut Bytes) -> Result<Option<GroupId>, DecodeError> {
    Ok(Some(GroupId(get_u32(input)?)).filter(|group| group.0 > 0))
}

impl Phase {
    fn encode(&self, out: &mut BytesMut) {
        match *self {
            Phase::Absent { to } => {
                out.put_u8(0);
                put_group(out, to);
            }
            Phase::Owned => out.put_u8(1),
            Phase::Leaving { to, noted_bytes } => {
                out.put_u8(2);
                out.put_u32(to.0);
                out.put_u64(noted_bytes);
            }
            Phase::Fenced { to, copied, handover } => {
                out.put_u8(3);
                put_group(out, to);
                copied.encode(out);
                handover.encode(out);
            }
            Phase::Arriving { parts } => {
                out.put_u8(4);
                out.put_u64(parts);
            }
        }
    }

    fn decode(input: &mut Bytes) -> Result<Phase, DecodeError> {
        Ok(match get_u8(input)? {
            0 => Phase::Absent { to: get_group(input)? },
            1 => Phase::Owned,
            2 => Phase::Leaving { to: GroupId(get_u32(input)?), noted_bytes: get_u64(input)? },
            3 => {
                let (to, copied) = (get_group(input)?, Copied::decode(input)?);
                Phase::Fenced { to, copied, handover: Handover::decode(input)? }
            }
            4 => Phase::Arriving { parts: get_u64(input)? },
            _ => return Err(DecodeError("the phase of a range is unknown")),
        })
    }
}

impl Attempt {
    pub(super) fn encode(self, out: &mut BytesMut) {
        out.put_u64(self.number);
        out.put_u64(self.count);
    }

    pub(super) fn decode(input: &mut Bytes) -> Result<Attempt, DecodeError> {
        Ok(Attempt { number: get_u64(input)?, count: get_u64(input)? })
    }
}

impl Copied {
    pub(super) fn encode(self, out: &mut BytesMut) {
        out.put_u64(self.parts);
        out.put_u64(self.through);
    }

    pub(super) fn decode(input: &mut Bytes) -> Result<Copied, DecodeError> {
        Ok(Copied { parts: get_u64(input)?, through: get_u64(input)? })
    }
}

/// Added to the keys of a handover that ends with a count of bytes.
const HAS_BYTES: u64 = 1 << 63;

impl Handover {
    pub(super) fn encode(self, out: &mut BytesMut) {
        let Handover { clock_ms, stamp, keys, expiring, next_structure, tracked_ms, .. } = self;
        let has_bytes = self.counting != Counting::NotBegun;
        let keys = if has_bytes { keys | HAS_BYTES } else { keys };
        for field in [clock_ms, stamp, keys, expiring, next_structure, tracked_ms] {
            out.put_u64(field);
        }
        if has_bytes {
            out.put_u8(self.counting as u8);
            out.put_u64(self.bytes);
        }
    }

    pub(super) fn decode(input: &mut Bytes) -> Result<Handover, DecodeError> {
        let mut handover = Handover {
            clock_ms: get_u64(input)?,
            stamp: get_u64(input)?,
            keys: get_u64(input)?,
            expiring: get_u64(input)?,
            next_structure: get_u64(input)?,
            tracked_ms: get_u64(input)?,
            ..Handover::default()
        };
        if handover.keys & HAS_BYTES != 0 {
            handover.keys &= !HAS_BYTES;
            (handover.counting, handover.bytes) = Counting::decode(input)?;
        }
        Ok(handover)
    }
}

/// What the group knows of a range.
///
/// # Errors
/// If the state cannot be read.
pub fn record(reader: &Reader, range: u8) -> Result<RangeRecord, StoreFailure> {
    RangeRecord::decode(reader.get(&record_name(range))?).map_err(|_| reader.corrupt("a range"))
}

/// All ranges that the group has heard of.
///
/// # Errors
/// If the state cannot be read.
pub fn records(reader: &Reader) -> Result<BTreeMap<u8, RangeRecord>, StoreFailure> {
    of_each(reader, RECORD, |record| RangeRecord::decode(Some(record)))
}

/// The database of a copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// What the names of its records begin with, after the space.
    pub database: u32,
    /// A copy that arrives has none yet.
    pub keys: u64,
    /// Those that have deadlines.
    pub expiring: u64,
    /// As far as they are counted.
    pub bytes: u64,
}

/// The ranges of which the group has a copy, whether it serves them or not.
///
/// # Errors
/// If the state cannot be read.
pub fn counts(reader: &Reader) -> Result<BTreeMap<u8, Counts>, StoreFailure> {
    of_each(reader, DATABASE, |record| {
        let DatabaseRecord { number, keys, expiring, bytes, .. } =
            DatabaseRecord::decode(0, Some(record))?;
        Ok(Counts { database: number, keys, expiring, bytes })
    })
}

pub(crate) fn served_databases(
    reader: &Reader,
) -> Result<BTreeMap<u8, DatabaseRecord>, StoreFailure> {
    let records = records(reader)?;
    let mut all = of_each(reader, DATABASE, |record| DatabaseRecord::decode(0, Some(record)))?;
    all.retain(|range, _| records.get(range).is_some_and(RangeRecord::is_served));
    Ok(all)
}

fn of_each<T>(
    reader: &Reader,
    which: u8,
    decode: impl Fn(Bytes) -> Result<T, DecodeError>,
) -> Result<BTreeMap<u8, T>, StoreFailure> {
    let prefix = [Space::Counters as u8, which];
    let one = |pair: Result<(Bytes, Bytes), _>| {
        let (name, record) = pair?;
        let found = name.get(prefix.len()).copied().zip(decode(record).ok());
        found.ok_or_else(|| reader.corrupt("a range"))
    };
    reader.scan(&prefix, &after_prefix(&prefix)).map(one).collect()
}
