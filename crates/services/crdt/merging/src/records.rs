//! The records that tell how far a member has come, and the form in which the host keeps a batch
//! until the engine has it on disk.

use crate::change::{get_dot, get_stamp, put_stamp};
use crate::key_layout::{self, LAYOUT, META_STATE, ORIGINS, name_in};
use crate::steady_clock::SteadyClock;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{HybridTimestamp, NodeId};
use crdt_leaderless::{Dot, Origin, Vector};
use std::collections::BTreeMap;
use store::codec::{get_bytes, get_flags, get_u8, get_u32, get_u64, put_bytes, put_count};
use store::{DecodeError, Engine, EngineSnapshot, StoreFailure, WriteBatch, as_slices};

/// What changes with each batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StateRecord {
    /// Counts the batches.
    pub(crate) version: u64,
    /// The serial numbers of the log's first entry and of the next one.
    pub(crate) first: u64,
    pub(crate) next: u64,
    pub(crate) log_bytes: u64,
    /// The latest stamp issued or seen.
    pub(crate) stamp: HybridTimestamp,
    /// Names the list of members under which the latest changes were merged.
    pub(crate) list: u64,
    /// False until a member that joined later has a copy.
    pub(crate) is_ready: bool,
    /// It measures deadlines.
    pub(crate) clock: SteadyClock,
}

/// What is known of an origin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Past {
    pub(crate) member: NodeId,
    /// The last change that is merged here.
    pub(crate) number: u64,
    /// The log may lack its changes up to this one.
    pub(crate) trimmed: u64,
    /// The change of a later origin of its member that has ended it.
    pub(crate) ended_by: Option<Dot>,
}

impl StateRecord {
    pub(crate) fn read(snapshot: &dyn EngineSnapshot) -> Result<Option<StateRecord>, StoreFailure> {
        let record = snapshot.get(&LAYOUT.meta(META_STATE))?;
        let record = record.map(StateRecord::decode).transpose();
        record.map_err(|_| corrupt("the state of active-active databases"))
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(69);
        let numbers = [self.version, self.first, self.next, self.log_bytes];
        numbers.into_iter().for_each(|number| out.put_u64(number));
        put_stamp(&mut out, self.stamp);
        out.put_u64(self.list);
        out.put_u8(u8::from(self.is_ready));
        self.clock.encode(&mut out);
        out.freeze()
    }

    /// The record alone.
    pub(crate) fn batch(&self) -> WriteBatch {
        WriteBatch { changes: vec![(LAYOUT.meta(META_STATE), Some(self.encode()))] }
    }

    fn decode(mut record: Bytes) -> Result<StateRecord, DecodeError> {
        let input = &mut record;
        Ok(StateRecord {
            version: get_u64(input)?,
            first: get_u64(input)?,
            next: get_u64(input)?,
            log_bytes: get_u64(input)?,
            stamp: get_stamp(input)?,
            list: get_u64(input)?,
            is_ready: get_flags(input, 1)? == 1,
            clock: SteadyClock::decode(input)?,
        })
    }
}

impl Past {
    pub(crate) fn encode(&self) -> Bytes {
        let Dot { origin, number } = self.ended_by.unwrap_or_default();
        let numbers = [self.member.0, self.number, self.trimmed, origin.0, number];
        numbers.map(u64::to_be_bytes).concat().into()
    }

    pub(crate) fn decode(mut record: Bytes) -> Result<Past, DecodeError> {
        let input = &mut record;
        let (member, number) = (NodeId(get_u64(input)?), get_u64(input)?);
        let (trimmed, ended_by) = (get_u64(input)?, get_dot(input)?);
        let ended_by = Some(ended_by).filter(|dot| dot.number > 0);
        Ok(Past { member, number, trimmed, ended_by })
    }
}

pub(crate) type Origins = BTreeMap<Origin, Past>;

pub(crate) fn read_origins(snapshot: &dyn EngineSnapshot) -> Result<Origins, StoreFailure> {
    let bounds = LAYOUT.space_bounds(ORIGINS);
    let (from, to) = as_slices(&bounds);
    let mut origins = Origins::new();
    for pair in snapshot.scan(from, to) {
        let (key, record) = pair?;
        let past = get_u64(&mut name_in(&key))
            .map(Origin)
            .and_then(|origin| Ok((origin, Past::decode(record)?)));
        let (origin, past) = past.map_err(|_| corrupt("an origin"))?;
        origins.insert(origin, past);
    }
    Ok(origins)
}

/// What is merged.
pub(crate) fn vector_of(origins: &Origins) -> Vector {
    let dot = |(origin, past): (&Origin, &Past)| Dot { origin: *origin, number: past.number };
    origins.iter().map(dot).filter(|dot| dot.number > 0).collect()
}

/// What the log may lack.
pub(crate) fn trimmed_of(origins: &Origins) -> Vector {
    let dot = |(origin, past): (&Origin, &Past)| Dot { origin: *origin, number: past.trimmed };
    origins.iter().map(dot).filter(|dot| dot.number > 0).collect()
}

pub(crate) fn corrupt(record: &'static str) -> StoreFailure {
    StoreFailure::CorruptState { group: key_layout::LAYOUT.group, record }
}

/// A batch of changes. The host syncs [`SyncedBatch::encode`] before it passes the batch to
/// `Merger::publish`.
#[derive(Clone, Debug)]
pub struct SyncedBatch {
    pub(crate) version: u64,
    pub(crate) batch: WriteBatch,
}

impl SyncedBatch {
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let pair = |(key, value): &(Bytes, Option<Bytes>)| {
            9 + key.len() + value.as_ref().map_or(0, Bytes::len)
        };
        let weight = self.batch.changes.iter().map(pair).sum::<usize>();
        let mut out = BytesMut::with_capacity(12 + weight);
        out.put_u64(self.version);
        put_count(&mut out, self.batch.changes.len());
        for (key, value) in &self.batch.changes {
            put_bytes(&mut out, key);
            out.put_u8(u8::from(value.is_some()));
            value.iter().for_each(|value| put_bytes(&mut out, value));
        }
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<SyncedBatch, DecodeError> {
        let input = &mut bytes;
        let (version, count) = (get_u64(input)?, get_u32(input)?);
        let mut batch = WriteBatch::default();
        for _ in 0..count {
            let key = get_bytes(input)?;
            match get_u8(input)? {
                0 => batch.delete(key),
                _ => batch.put(key, get_bytes(input)?),
            }
        }
        Ok(SyncedBatch { version, batch })
    }
}

/// Writes a batch to the engine that was synced before the last stop, unless the engine has it.
/// The batches must come in their order.
///
/// # Errors
/// If the engine fails, or if batches before this one are missing.
pub fn replay(engine: &dyn Engine, record: Bytes) -> Result<(), StoreFailure> {
    let batch = SyncedBatch::decode(record).map_err(|_| corrupt("a batch in the journal"))?;
    let known = StateRecord::read(&*engine.snapshot())?.unwrap_or_default();
    if batch.version <= known.version {
        return Ok(());
    }
    if batch.version != known.version + 1 {
        return Err(corrupt("the journal, which lacks a batch"));
    }
    Ok(engine.write(batch.batch)?)
}
