//! The machine of the consistent core, which applies its commands.
//!
//! Invariants: the feature level never falls, and rises only to a level that all registered members
//! support. Once a member's directory id is known, it never changes. So the cluster notices when a
//! member starts with an empty data directory.

use crate::command::{ClusterError, Command, Outcome};
use crate::member::{get_member, put_face_addresses, put_member};
use crate::member_table::Table;
use crate::refounding::NewBeginning;
use crate::snapshot::RECORDS;
use crate::{
    FaceAddress, Member, available_databases, budget_table, group_table, key_layout,
    replication_factor,
};
use bytes::{Bytes, BytesMut};
use clocks::NodeId;
use std::sync::Arc;
use store::{
    Batch, Caller, DecodeError, EngineSnapshot, Kind, Layout, Machine, MachineKind, Needs, Parcel,
    Proposable, Proposal, Shortage, SnapshotParts, SnapshotSink, StateView, Stop, StoreFailure,
    as_slices,
};

/// The kind of the consistent core, which is always group 0.
#[must_use]
pub fn kind() -> Kind {
    Arc::new(ConsistentCore)
}

#[derive(Debug)]
struct ConsistentCore;

/// The machine's main record, which is constant: all data is in separate records of the engine. For
/// compatibility with older versions, it is equal to the record of an empty keyspace.
pub(crate) const OWN_RECORD: [u8; 28] = [
    0, 0, 0, 0, 0, 0, 0, 1, 255, 255, 255, 255, 255, 255, 255, 255, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    0, 0,
];

impl MachineKind for ConsistentCore {
    fn code(&self) -> u8 {
        1
    }

    fn open(&self, _: &StateView) -> Result<Box<dyn Machine>, StoreFailure> {
        Ok(Box::new(ConsistentCore))
    }

    fn takes(&self, command: &Proposal) -> bool {
        command.of::<Command>().is_some()
    }

    fn needs(&self, command: &Bytes) -> Result<Needs, DecodeError> {
        Command::decode(command.clone()).map(|command| command.needs())
    }

    fn gives_way_at(&self) -> Option<Shortage> {
        None
    }

    fn snapshot_parts(&self) -> Box<dyn SnapshotParts> {
        Box::new(RECORDS)
    }

    fn snapshot_sink(
        &self,
        layout: Layout,
        _: &Bytes,
    ) -> Result<Box<dyn SnapshotSink>, DecodeError> {
        Ok(RECORDS.sink(layout))
    }
}

impl Machine for ConsistentCore {
    fn apply(
        &mut self,
        batch: &mut Batch,
        _: Option<&Caller>,
        command: Bytes,
    ) -> Result<Parcel, Stop> {
        let outcome = match Command::decode(command)? {
            Command::RegisterMember(member) => {
                register(batch, &member)?;
                Outcome::Registered
            }
            Command::RaiseFeatureLevel { level } => {
                raise_feature_level(batch, level)?;
                Outcome::Registered
            }
            Command::Membership(command) => Table::at(batch)?.run(&command)?,
            Command::FoundGroup { kind, wanted, .. } => {
                Outcome::Groups(group_table::found(batch, kind, wanted)?)
            }
            Command::PlaceGroup { id, placement } => {
                Outcome::Groups(vec![group_table::place(batch, id, placement)?])
            }
            Command::PlaceCopies { id, members, keeps } => {
                Outcome::Groups(vec![group_table::place_copies(batch, id, &members, keeps)?])
            }
            Command::SetReplicationFactor(factor) => {
                replication_factor::set(batch, factor)?;
                Outcome::Registered
            }
            Command::DrainMember { id, drains } => {
                Table::at(batch)?.drain(id, drains)?;
                Outcome::Registered
            }
            Command::RegisterAddresses { id, addresses } => {
                register_addresses(batch, id, &addresses)?;
                Outcome::Registered
            }
            Command::DeclareDatabase { index, copies, view, has_conditions } => {
                available_databases::declare(batch, index, copies, view, has_conditions)?;
                Outcome::Registered
            }
            Command::SetBudget { name, budget } => {
                budget_table::set(batch, &name, budget)?;
                Outcome::Registered
            }
            Command::Topics(command) => Outcome::Topic(command.run(batch)?),
            Command::Moves(command) => Outcome::Topic(command.run(batch)?),
            Command::Fence(change) => change.run(batch).map(|()| Outcome::Registered)?,
            Command::Slots(command) => command.run(batch).map(|()| Outcome::Slots)?,
        };
        Ok(Parcel::new(outcome))
    }

    fn record(&self) -> Bytes {
        Bytes::from_static(&OWN_RECORD)
    }

    fn refound(&mut self, batch: &mut Batch, how: &Parcel) -> Result<(), StoreFailure> {
        how.open::<NewBeginning>().expect("the core is told who founds it").apply(batch)
    }
}

/// Stores the data that a member registers.
fn register(batch: &mut Batch, member: &Member) -> Result<(), Stop> {
    let known = read_member(&batch.overlay, batch.layout, member.id)?;
    if let Some(known) = &known
        && known.directory_id != 0
        && known.directory_id != member.directory_id
    {
        return Err(ClusterError::ForeignDirectory.into());
    }
    let mut member = member.clone();
    let table = Table::at(batch)?;
    if table.is_founded() {
        // The member table decides who is a member, and at which peer addresses.
        member.peer_addresses = table.known(member.id)?.peer_addresses;
    }
    put(batch, &member);
    Ok(())
}

pub(crate) fn put(batch: &mut Batch, member: &Member) {
    let mut record = BytesMut::new();
    put_member(&mut record, member);
    let record = record.freeze();
    batch.hash.note("member", &record);
    batch.overlay.put(key_layout::member(batch.layout, member.id.0), record);
}

fn register_addresses(
    batch: &mut Batch,
    id: NodeId,
    addresses: &[FaceAddress],
) -> Result<(), Stop> {
    if read_member(&batch.overlay, batch.layout, id)?.is_none() {
        return Err(ClusterError::Membership(crate::MembershipRefusal::MemberNotFound).into());
    }
    let mut record = BytesMut::new();
    put_face_addresses(&mut record, addresses);
    let (key, record) = (key_layout::addresses(batch.layout, id.0), record.freeze());
    batch.hash.note("addresses", &[&id.0.to_be_bytes()[..], &record].concat());
    batch.overlay.put(key, record);
    Ok(())
}

/// Raises the feature level as far as all members support it that have ever started. A member that
/// starts later and does not support it is refused.
fn raise_feature_level(batch: &mut Batch, level: u32) -> Result<(), StoreFailure> {
    let members = members(&batch.overlay, batch.layout)?;
    let spoken = members
        .iter()
        .map(|member| member.feature_level)
        .filter(|&level| level > 0)
        .min()
        .unwrap_or(0);
    batch.feature_level = batch.feature_level.max(level.min(spoken));
    batch.hash.note("feature level", &batch.feature_level.to_be_bytes());
    Ok(())
}

/// Every member, ascending by id.
pub(crate) fn members(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<Vec<Member>, StoreFailure> {
    let bounds = layout.space_bounds(key_layout::MEMBERS);
    let (from, to) = as_slices(&bounds);
    snapshot.scan(from, to).map(|pair| decode(layout, pair?.1)).collect()
}

pub(crate) fn read_member(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
    id: NodeId,
) -> Result<Option<Member>, StoreFailure> {
    let record = snapshot.get(&key_layout::member(layout, id.0))?;
    record.map(|record| decode(layout, record)).transpose()
}

fn decode(layout: Layout, mut record: Bytes) -> Result<Member, StoreFailure> {
    get_member(&mut record)
        .map_err(|_| StoreFailure::CorruptState { group: layout.group, record: "a member" })
}
