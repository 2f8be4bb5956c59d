//! Available Databases: Redis' databases that each member changes alone (`crdt_merging`).
//!
//! Invariants: a declared database stays declared; all of them have the same founders. A member
//! that joined later needs a copy from another one before it serves them.

use crate::command::ClusterError;
use crate::consistent_core::members;
use crate::key_layout;
use crate::limits::MEMBERS_MAX;
use crate::member_table::{MembershipRefusal, Table};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use store::codec::{get_flags, get_u8, get_u32, get_u64, put_count};
use store::{
    Batch, DecodeError, EngineSnapshot, Layout, PREFIX_LENGTH, Stop, StoreFailure, as_slices,
};

const REGIONAL: u8 = 1;
/// From feature level 5 on.
const CONDITIONS: u8 = 2;
/// From feature level 6 on, as the next two.
const READS_ALL: u8 = 4;
const WRITES_ALL: u8 = 8;
/// As a number of copies: one at every member.
pub const ALL_COPIES: u8 = u8::MAX;

/// A declared database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AvailableDatabase {
    /// Members that must have a write before it is acknowledged, or [`ALL_COPIES`]. 0 for a view.
    pub copies: u8,
    pub view: Option<QuorumView>,
    /// Whether it takes conditions such as `NX`, which the client's member judges alone.
    pub has_conditions: bool,
    /// The members at the time of the first declaration, which began without keys.
    pub founders: BTreeSet<NodeId>,
}

/// A database without keys of its own: a quorum reads and writes those of another one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuorumView {
    /// The database with the keys.
    pub of: u8,
    /// Whether the quorum is one of the members in the client's region.
    pub is_regional: bool,
    /// Whether a read needs all members instead of the quorum.
    pub reads_all: bool,
    pub writes_all: bool,
}

impl QuorumView {
    /// Whether some of its commands need all members.
    #[must_use]
    pub fn needs_all(self) -> bool {
        self.reads_all || self.writes_all
    }
}

pub type AvailableDatabases = BTreeMap<u8, AvailableDatabase>;

pub(crate) fn declare(
    batch: &mut Batch,
    index: u8,
    copies: u8,
    view: Option<QuorumView>,
    has_conditions: bool,
) -> Result<(), Stop> {
    if !Table::at(batch)?.is_founded() {
        return Err(ClusterError::Membership(MembershipRefusal::NotFounded).into());
    }
    let known = read(&batch.overlay, batch.layout)?.into_values().next();
    let founders = match known {
        Some(known) => known.founders,
        None => members(&batch.overlay, batch.layout)?.iter().map(|member| member.id).collect(),
    };
    put(batch, index, &AvailableDatabase { copies, view, has_conditions, founders });
    Ok(())
}

/// A new cluster begins with these members.
pub(crate) fn refound(batch: &mut Batch, founders: &BTreeSet<NodeId>) -> Result<(), StoreFailure> {
    for (index, known) in read(&batch.overlay, batch.layout)? {
        put(batch, index, &AvailableDatabase { founders: founders.clone(), ..known });
    }
    Ok(())
}

fn put(batch: &mut Batch, index: u8, database: &AvailableDatabase) {
    let mut out = BytesMut::with_capacity(7 + 8 * database.founders.len());
    out.put_u8(database.copies);
    put_options(&mut out, database.view, database.has_conditions);
    put_count(&mut out, database.founders.len());
    database.founders.iter().for_each(|founder| out.put_u64(founder.0));
    let record = out.freeze();
    batch.hash.note("available database", &[&[index][..], &record].concat());
    batch.overlay.put(key_layout::available_database(batch.layout, index), record);
}

/// Writes a view as the database with the keys, which is never 0, and the flags.
pub(crate) fn put_options(out: &mut BytesMut, view: Option<QuorumView>, has_conditions: bool) {
    let QuorumView { of, is_regional, reads_all, writes_all } = view.unwrap_or_default();
    out.put_u8(of);
    let all = (u8::from(reads_all) * READS_ALL) | (u8::from(writes_all) * WRITES_ALL);
    out.put_u8((u8::from(is_regional) * REGIONAL) | (u8::from(has_conditions) * CONDITIONS) | all);
}

/// Also returns whether the database takes conditions.
pub(crate) fn get_options(input: &mut Bytes) -> Result<(Option<QuorumView>, bool), DecodeError> {
    let of = get_u8(input)?;
    let view_flags = if of > 0 { REGIONAL | READS_ALL | WRITES_ALL } else { 0 };
    let flags = get_flags(input, CONDITIONS | view_flags)?;
    let [is_regional, reads_all, writes_all] =
        [REGIONAL, READS_ALL, WRITES_ALL].map(|flag| flags & flag != 0);
    let view = QuorumView { of, is_regional, reads_all, writes_all };
    Ok(((of > 0).then_some(view), flags & CONDITIONS != 0))
}

/// Reads a record. `name` is the part of its key after the space.
pub(crate) fn decode(
    name: &[u8],
    mut record: Bytes,
) -> Result<(u8, AvailableDatabase), DecodeError> {
    let [index] = name else { return Err(DecodeError("a database's index has the wrong form")) };
    let (copies, (view, has_conditions)) = (get_u8(&mut record)?, get_options(&mut record)?);
    let count = get_u32(&mut record)? as usize;
    if count > MEMBERS_MAX {
        return Err(DecodeError("a database has too many founders"));
    }
    let founders = (0..count).map(|_| get_u64(&mut record).map(NodeId));
    let founders = founders.collect::<Result<_, _>>()?;
    if !record.is_empty() {
        return Err(DecodeError("bytes follow the end of a database's record"));
    }
    Ok((*index, AvailableDatabase { copies, view, has_conditions, founders }))
}

pub(crate) fn read(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<AvailableDatabases, StoreFailure> {
    let bounds = layout.space_bounds(key_layout::AVAILABLE_DATABASES);
    let (from, to) = as_slices(&bounds);
    let corrupt =
        |_| StoreFailure::CorruptState { group: layout.group, record: "an available database" };
    let parse = |pair: Result<(Bytes, Bytes), _>| {
        let (key, record) = pair?;
        decode(&key[PREFIX_LENGTH..], record).map_err(corrupt)
    };
    snapshot.scan(from, to).map(parse).collect()
}
