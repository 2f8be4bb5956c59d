//! Group Table: the groups that were created while the cluster ran, with their kind, first voters
//! and placement.
//!
//! Used by CockroachDB (range descriptors) and Kafka (the controller's records of partitions). The
//! first voters come from the member table at that position of the log, and not from the settings,
//! since the founding members may be gone. Only voters that have started count. Their data
//! directories are known, so a member that lost its directory is not mistaken for a new one.
//! `replica` adds the other members to the group later.
//!
//! A placement names the members that are to vote in a group (CockroachDB's range descriptors,
//! TiKV's placement driver). The leader of the consistent core chooses it (`replica`). Further
//! members may keep a non-voting copy.
//!
//! Invariants: an id is never used again; kind and first voters of a group never change.

use crate::command::ClusterError;
use crate::key_layout;
use crate::limits::{EARLIER_GROUPS_MAX, GROUPS_MAX, MEMBERS_MAX};
use crate::member_table::{MembershipRefusal, Table};
use crate::slot_map::SLOTS_LEVEL;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use store::codec::{get_u8, get_u32, get_u64, put_count};
use store::{
    Batch, DecodeError, EngineSnapshot, Layout, PREFIX_LENGTH, Stop, StoreFailure, as_slices,
};

/// The first id of these groups. Lower ids are reserved for groups that every cluster has.
pub(crate) const FIRST_ID: u32 = 16;
/// The feature level from which groups have non-voting copies.
pub const COPIES_LEVEL: u32 = 7;

/// A group that was created while the cluster ran.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundedGroup {
    /// Never used again for another group.
    pub id: GroupId,
    /// The number of its kind (`store::MachineKind::code`).
    pub kind: u8,
    /// The first voters. The group's own log contains the current ones.
    pub voters: BTreeSet<NodeId>,
    /// The members that are to vote now, beginning with the one that is to lead. Empty: all voters
    /// of the cluster.
    pub placement: Vec<NodeId>,
    /// The members that keep a copy while they are not in the placement, the earliest first.
    pub copies: Vec<NodeId>,
    pub duty: Duty,
}

impl FoundedGroup {
    /// Whether the group has a placement without this member. If the member has a copy all the
    /// same, nothing depends on it.
    #[must_use]
    pub fn is_placed_without(&self, member: NodeId) -> bool {
        !self.placement.is_empty() && !self.placement.contains(&member)
    }
}

/// What the consistent core knows of the load of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Duty {
    #[default]
    Unknown = 0,
    /// It has a share of its kind's data, and there is about one such group for each member.
    Share = 1,
    /// It is empty, or becomes so.
    Idle = 2,
}

pub type GroupTable = BTreeMap<GroupId, FoundedGroup>;

/// Creates one more group of a kind if there are fewer than `wanted`. Returns all groups of the
/// kind.
pub(crate) fn found(batch: &mut Batch, kind: u8, wanted: u32) -> Result<Vec<FoundedGroup>, Stop> {
    let groups = read(&batch.overlay, batch.layout)?;
    let of_kind = groups.values().filter(|group| group.kind == kind);
    let mut there: Vec<FoundedGroup> = of_kind.cloned().collect();
    if there.len() >= wanted as usize {
        return Ok(there);
    }
    let most = if batch.feature_level >= SLOTS_LEVEL { GROUPS_MAX } else { EARLIER_GROUPS_MAX };
    if groups.len() >= most {
        return Err(ClusterError::Membership(MembershipRefusal::TooManyGroups).into());
    }
    let table = Table::at(batch)?;
    if !table.is_founded() {
        return Err(ClusterError::Membership(MembershipRefusal::NotFounded).into());
    }
    let voters = table.started()?;
    if voters.is_empty() {
        return Err(ClusterError::Membership(MembershipRefusal::NotEnoughStarted).into());
    }
    let last = groups.last_key_value().map_or(FIRST_ID - 1, |(id, _)| id.0);
    let group = FoundedGroup {
        id: GroupId(last + 1),
        kind,
        voters,
        placement: Vec::new(),
        copies: Vec::new(),
        duty: Duty::Unknown,
    };
    put(batch, &group);
    there.push(group);
    Ok(there)
}

/// Changes the placement of a group. Every member of it must be a voter of the cluster.
pub(crate) fn place(
    batch: &mut Batch,
    id: GroupId,
    placement: Vec<NodeId>,
) -> Result<FoundedGroup, Stop> {
    let refuse = |refusal| Stop::from(ClusterError::Membership(refusal));
    let group = read(&batch.overlay, batch.layout)?.remove(&id);
    let group = group.ok_or_else(|| refuse(MembershipRefusal::GroupNotFound))?;
    let voters = Table::at(batch)?.voters()?;
    if !placement.iter().all(|member| voters.contains(member)) {
        return Err(refuse(MembershipRefusal::MemberNotFound));
    }
    let group = FoundedGroup { placement, ..group };
    put(batch, &group);
    Ok(group)
}

/// Adds members to the non-voting copies of a group, or takes them out. Members that are no voters
/// of the cluster are left out.
pub(crate) fn place_copies(
    batch: &mut Batch,
    id: GroupId,
    members: &[NodeId],
    keeps: bool,
) -> Result<FoundedGroup, Stop> {
    let group = read(&batch.overlay, batch.layout)?.remove(&id);
    let mut group = group.ok_or(ClusterError::Membership(MembershipRefusal::GroupNotFound))?;
    let voters = Table::at(batch)?.voters()?;
    let new = members.iter().copied().filter(|member| !group.copies.contains(member));
    group.copies.extend(new.collect::<Vec<_>>());
    group.copies.retain(|member| voters.contains(member) && (keeps || !members.contains(member)));
    put(batch, &group);
    Ok(group)
}

pub(crate) fn put(batch: &mut Batch, group: &FoundedGroup) {
    let record = encode(group);
    batch.hash.note("group", &[&group.id.0.to_be_bytes()[..], &record].concat());
    batch.overlay.put(key_layout::group(batch.layout, group.id.0), record);
}

/// Reads a list of different members.
pub(crate) fn get_placement(input: &mut Bytes) -> Result<Vec<NodeId>, DecodeError> {
    let count = get_u32(input)? as usize;
    if count > MEMBERS_MAX {
        return Err(DecodeError("a placement has too many members"));
    }
    let placement: Vec<NodeId> =
        (0..count).map(|_| get_u64(input).map(NodeId)).collect::<Result<_, _>>()?;
    if placement.iter().collect::<BTreeSet<_>>().len() < count {
        return Err(DecodeError("a placement names a member twice"));
    }
    Ok(placement)
}

pub(crate) fn put_placement(out: &mut BytesMut, placement: &[NodeId]) {
    put_count(out, placement.len());
    placement.iter().for_each(|member| out.put_u64(member.0));
}

fn encode(group: &FoundedGroup) -> Bytes {
    let mut out = BytesMut::with_capacity(9 + 8 * (group.voters.len() + group.placement.len()));
    out.put_u8(group.kind);
    put_count(&mut out, group.voters.len());
    group.voters.iter().for_each(|voter| out.put_u64(voter.0));
    put_placement(&mut out, &group.placement);
    // Older members know no such byte, and no group that has one.
    if group.duty != Duty::Unknown || !group.copies.is_empty() {
        out.put_u8(group.duty as u8);
    }
    if !group.copies.is_empty() {
        put_placement(&mut out, &group.copies);
    }
    out.freeze()
}

/// Reads a group's record. `name` is the part of its key after the space.
pub(crate) fn decode(name: &[u8], mut record: Bytes) -> Result<FoundedGroup, DecodeError> {
    let id = name.try_into().map_err(|_| DecodeError("a group's id has the wrong form"))?;
    let (kind, count) = (get_u8(&mut record)?, get_u32(&mut record)? as usize);
    if count > MEMBERS_MAX {
        return Err(DecodeError("a group has too many voters"));
    }
    let voters = (0..count).map(|_| Ok(NodeId(get_u64(&mut record)?)));
    let voters = voters.collect::<Result<_, DecodeError>>()?;
    let placement = get_placement(&mut record)?;
    let duty = match record[..] {
        [] | [0, _, ..] => Duty::Unknown,
        [1, ..] => Duty::Share,
        [2, ..] => Duty::Idle,
        _ => return Err(DecodeError("a group's duty is unknown")),
    };
    let mut rest = record.split_off(record.len().min(1));
    let copies = if rest.is_empty() { Vec::new() } else { get_placement(&mut rest)? };
    if !rest.is_empty() {
        return Err(DecodeError("bytes follow the end of a group's record"));
    }
    let id = GroupId(u32::from_be_bytes(id));
    Ok(FoundedGroup { id, kind, voters, placement, copies, duty })
}

pub(crate) fn read(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<GroupTable, StoreFailure> {
    let bounds = layout.space_bounds(key_layout::GROUPS);
    let (from, to) = as_slices(&bounds);
    let mut groups = GroupTable::new();
    for pair in snapshot.scan(from, to) {
        let (key, record) = pair?;
        let group = decode(&key[PREFIX_LENGTH..], record)
            .map_err(|_| StoreFailure::CorruptState { group: layout.group, record: "a group" })?;
        groups.insert(group.id, group);
    }
    Ok(groups)
}
