//! The commands of the consistent core, their answers and errors. The encoding is in
//! docs/internals/formats.md, Commands.

use crate::available_databases::{ALL_COPIES, QuorumView, get_options, put_options};
use crate::budget_table::{BUDGETS_LEVEL, get_budget, put_budget};
use crate::member::{
    get_face_addresses, get_member, put_face_addresses, put_member, weigh_addresses,
};
use crate::member_table::{self, ListedMember, MembershipCommand, MembershipRefusal};
use crate::partition_moves::{self, MoveCommand};
use crate::replication_factor::{REPLICATION_LEVEL, ReplicationFactor};
use crate::slot_map::{SLOT_COMMAND, SLOTS_LEVEL, SlotCommand};
use crate::topic_table::{self, TopicCommand, TopicRefusal};
use crate::write_fence::{FENCE_LEVEL, FenceChange};
use crate::{FaceAddress, FoundedGroup, Member, Topic, group_table};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, NodeId};
use store::codec::{get_flags, get_string, get_u8, get_u32, get_u64, put_bytes};
use store::{Budget, DecodeError, Needs, Proposable, Refusal, Stop, TypedCommand};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// A member registers its data, such as its name and the feature level that it supports.
    RegisterMember(Member),
    /// Raises the feature level of the cluster, as far as all members support it.
    RaiseFeatureLevel {
        /// The new level.
        level: u32,
    },
    Membership(MembershipCommand),
    /// Creates another group of this kind if there are fewer than `wanted`.
    FoundGroup {
        /// The number of the kind (`store::MachineKind::code`).
        kind: u8,
        wanted: u32,
        /// The lowest feature level that supports the kind.
        since: u32,
    },
    /// Changes which members are to vote in a group. Proposed by the leader.
    PlaceGroup {
        id: GroupId,
        /// See [`FoundedGroup::placement`].
        placement: Vec<NodeId>,
    },
    /// Has members keep a non-voting copy of a group, or drop it. See [`FoundedGroup::copies`].
    PlaceCopies {
        id: GroupId,
        members: Vec<NodeId>,
        keeps: bool,
    },
    /// Placements follow it, one group at a time.
    SetReplicationFactor(ReplicationFactor),
    /// Has a member lead no group, and vote in none that others can keep. Or lets it take its share
    /// again.
    DrainMember {
        id: NodeId,
        drains: bool,
    },
    /// A member registers its addresses for the clients of each protocol.
    RegisterAddresses {
        id: NodeId,
        /// All addresses of the member, ascending.
        addresses: Vec<FaceAddress>,
    },
    /// Makes one of Redis' databases available, or changes how many copies its writes need.
    DeclareDatabase {
        /// As clients choose it.
        index: u8,
        copies: u8,
        /// Makes it a view instead, which has no keys of its own.
        view: Option<QuorumView>,
        has_conditions: bool,
    },
    /// Sets a storage budget. One without a limit and without eviction is removed.
    SetBudget {
        name: String,
        budget: Budget,
    },
    Topics(TopicCommand),
    Moves(MoveCommand),
    Fence(FenceChange),
    Slots(SlotCommand),
}

const REGISTER_MEMBER: u8 = 6;
const RAISE_FEATURE_LEVEL: u8 = 7;
const FOUND_GROUP: u8 = 46;
const REGISTER_ADDRESSES: u8 = 47;
const PLACE_GROUP: u8 = 53;
const PLACE_COPIES: u8 = 66;
const DRAIN_MEMBER: u8 = 54;
const DECLARE_DATABASE: u8 = 59;
const SET_BUDGET: u8 = 61;
const SET_REPLICATION_FACTOR: u8 = 62;
const FENCE: u8 = 63;

impl Command {
    /// Reads a command.
    ///
    /// # Errors
    /// If the bytes are not exactly one command.
    pub fn decode(mut bytes: Bytes) -> Result<Command, DecodeError> {
        let input = &mut bytes;
        let command = match get_u8(input)? {
            REGISTER_MEMBER => Command::RegisterMember(get_member(input)?),
            RAISE_FEATURE_LEVEL => Command::RaiseFeatureLevel { level: get_u32(input)? },
            FOUND_GROUP => {
                let (kind, wanted) = (get_u8(input)?, get_u32(input)?);
                Command::FoundGroup { kind, wanted, since: get_u32(input)? }
            }
            REGISTER_ADDRESSES => {
                let id = NodeId(get_u64(input)?);
                Command::RegisterAddresses { id, addresses: get_face_addresses(input)? }
            }
            PLACE_GROUP => {
                let id = GroupId(get_u32(input)?);
                Command::PlaceGroup { id, placement: group_table::get_placement(input)? }
            }
            PLACE_COPIES => {
                let (id, members) = (GroupId(get_u32(input)?), group_table::get_placement(input)?);
                Command::PlaceCopies { id, members, keeps: get_flags(input, 1)? == 1 }
            }
            SET_REPLICATION_FACTOR => {
                Command::SetReplicationFactor(ReplicationFactor::decode(&[get_u8(input)?])?)
            }
            DRAIN_MEMBER => {
                let id = NodeId(get_u64(input)?);
                Command::DrainMember { id, drains: get_flags(input, 1)? == 1 }
            }
            DECLARE_DATABASE => {
                let (index, copies) = (get_u8(input)?, get_u8(input)?);
                let (view, has_conditions) = get_options(input)?;
                Command::DeclareDatabase { index, copies, view, has_conditions }
            }
            SET_BUDGET => {
                Command::SetBudget { name: get_string(input)?, budget: get_budget(input)? }
            }
            FENCE => Command::Fence(FenceChange::decode(input)?),
            SLOT_COMMAND => Command::Slots(SlotCommand::decode(input)?),
            kind if member_table::KINDS.contains(&kind) => {
                Command::Membership(MembershipCommand::decode(kind, input)?)
            }
            kind if topic_table::KINDS.contains(&kind) => {
                Command::Topics(TopicCommand::decode(kind, input)?)
            }
            kind if partition_moves::is_command(kind) => {
                Command::Moves(MoveCommand::decode(kind, input)?)
            }
            _ => return Err(DecodeError("its command is unknown")),
        };
        if !bytes.is_empty() {
            return Err(DecodeError("bytes follow its end"));
        }
        Ok(command)
    }
}

impl Proposable for Command {
    fn encode(&self, out: &mut BytesMut) {
        match self {
            Command::RegisterMember(member) => {
                out.put_u8(REGISTER_MEMBER);
                put_member(out, member);
            }
            Command::RaiseFeatureLevel { level } => {
                out.put_u8(RAISE_FEATURE_LEVEL);
                out.put_u32(*level);
            }
            Command::Membership(command) => command.encode(out),
            Command::Topics(command) => command.encode(out),
            Command::Moves(command) => command.encode(out),
            Command::Slots(command) => command.encode(out),
            Command::Fence(change) => {
                out.put_u8(FENCE);
                change.encode(out);
            }
            Command::FoundGroup { kind, wanted, since } => {
                out.put_u8(FOUND_GROUP);
                out.put_u8(*kind);
                out.put_u32(*wanted);
                out.put_u32(*since);
            }
            Command::PlaceGroup { id, placement } => {
                out.put_u8(PLACE_GROUP);
                out.put_u32(id.0);
                group_table::put_placement(out, placement);
            }
            Command::PlaceCopies { id, members, keeps } => {
                out.put_u8(PLACE_COPIES);
                out.put_u32(id.0);
                group_table::put_placement(out, members);
                out.put_u8(u8::from(*keeps));
            }
            Command::SetReplicationFactor(factor) => {
                out.put_slice(&[SET_REPLICATION_FACTOR, *factor as u8])
            }
            Command::DrainMember { id, drains } => {
                out.put_u8(DRAIN_MEMBER);
                out.put_u64(id.0);
                out.put_u8(u8::from(*drains));
            }
            Command::DeclareDatabase { index, copies, view, has_conditions } => {
                out.put_u8(DECLARE_DATABASE);
                out.put_u8(*index);
                out.put_u8(*copies);
                put_options(out, *view, *has_conditions);
            }
            Command::SetBudget { name, budget } => {
                out.put_u8(SET_BUDGET);
                put_bytes(out, name.as_bytes());
                put_budget(out, *budget);
            }
            Command::RegisterAddresses { id, addresses } => {
                out.put_u8(REGISTER_ADDRESSES);
                out.put_u64(id.0);
                put_face_addresses(out, addresses);
            }
        }
    }

    fn weight(&self) -> usize {
        const FIXED: usize = 64;
        FIXED
            + match self {
                Command::RegisterMember(member) => {
                    let addresses = member.peer_addresses.iter().chain(&member.client_urls);
                    member.name.len() + weigh_addresses(addresses)
                }
                Command::Membership(command) => command.weight(),
                Command::Topics(command) => command.weight(),
                Command::Slots(command) => command.weight(),
                Command::RegisterAddresses { addresses, .. } => {
                    let texts = addresses.iter().flat_map(|one| [&one.face, &one.address]);
                    weigh_addresses(texts)
                }
                Command::SetBudget { name, .. } => name.len(),
                Command::PlaceGroup { placement, .. } => 8 * placement.len(),
                Command::PlaceCopies { members, .. } => 8 * members.len(),
                Command::RaiseFeatureLevel { .. }
                | Command::FoundGroup { .. }
                | Command::SetReplicationFactor(_)
                | Command::DrainMember { .. }
                | Command::DeclareDatabase { .. }
                | Command::Fence(_)
                | Command::Moves(_) => 0,
            }
    }

    /// A new cluster has other members, so it does not miss what concerns them.
    fn changes_data(&self) -> bool {
        !matches!(
            self,
            Command::Fence(_)
                | Command::RegisterMember(_)
                | Command::RegisterAddresses { .. }
                | Command::RaiseFeatureLevel { .. }
                | Command::Membership(_)
                | Command::PlaceGroup { .. }
                | Command::PlaceCopies { .. }
                | Command::SetReplicationFactor(_)
                | Command::DrainMember { .. }
                | Command::Moves(MoveCommand::Balanced { .. })
        )
    }

    fn needs(&self) -> Needs {
        let feature_level = match self {
            Command::RegisterMember(_) | Command::RaiseFeatureLevel { .. } => 1,
            Command::Membership(_) => 2,
            Command::FoundGroup { since, .. } => (*since).max(3),
            Command::Moves(MoveCommand::Spread { .. } | MoveCommand::Balanced { .. }) => {
                crate::SPREAD_LEVEL
            }
            Command::RegisterAddresses { .. }
            | Command::PlaceGroup { .. }
            | Command::DrainMember { .. }
            | Command::Topics(_)
            | Command::Moves(_) => 3,
            Command::DeclareDatabase { copies: ALL_COPIES, .. } => 6,
            Command::DeclareDatabase { view: Some(view), .. } if view.needs_all() => 6,
            Command::DeclareDatabase { has_conditions: true, .. } => 5,
            Command::DeclareDatabase { .. } => 4,
            Command::PlaceCopies { .. } => group_table::COPIES_LEVEL,
            Command::SetReplicationFactor(_) => REPLICATION_LEVEL,
            Command::Fence(_) => FENCE_LEVEL,
            Command::Slots(_) => SLOTS_LEVEL,
            Command::SetBudget { .. } => BUDGETS_LEVEL,
        };
        // Only a leader may log a refusal.
        let is_leaders = matches!(self, Command::Membership(MembershipCommand::Refuse { .. }));
        Needs { feature_level, takes_space: false, is_leaders }
    }
}

impl TypedCommand for Command {
    type Answer = Outcome;
}

/// The answer to a command of the consistent core.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The data was stored.
    Registered,
    /// The members after a change, ascending by id.
    Members(Vec<ListedMember>),
    /// The groups of the requested kind, ascending by id, or the group that was placed.
    Groups(Vec<FoundedGroup>),
    /// The changed or deleted topic.
    Topic(Option<Topic>),
    /// The map of slots has taken the change, unless that came too late.
    Slots,
}

/// Why the consistent core refuses a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterError {
    /// The member's data directory is not the known one.
    ForeignDirectory,
    /// The change of the member table is not allowed.
    Membership(MembershipRefusal),
    /// The change of the topic table is not allowed.
    Topic(TopicRefusal),
}

const FOREIGN_DIRECTORY: u64 = 7;
const MEMBERSHIP: u64 = 40;

impl From<ClusterError> for Refusal {
    fn from(error: ClusterError) -> Refusal {
        match error {
            ClusterError::ForeignDirectory => Refusal { code: FOREIGN_DIRECTORY, detail: 0 },
            ClusterError::Membership(refusal) => {
                Refusal { code: MEMBERSHIP, detail: i64::from(refusal.code()) }
            }
            ClusterError::Topic(refusal) => refusal.refusal(),
        }
    }
}

impl ClusterError {
    /// Decodes a refusal. `None` if it is not specific to the consistent core.
    #[must_use]
    pub fn of(refusal: Refusal) -> Option<ClusterError> {
        match refusal.code {
            FOREIGN_DIRECTORY => Some(ClusterError::ForeignDirectory),
            MEMBERSHIP => {
                let code = u8::try_from(refusal.detail).ok()?;
                MembershipRefusal::from_code(code).ok().map(ClusterError::Membership)
            }
            TopicRefusal::CODE => TopicRefusal::of(refusal.detail).map(ClusterError::Topic),
            _ => None,
        }
    }
}

impl From<ClusterError> for Stop {
    fn from(error: ClusterError) -> Stop {
        Stop::Refused(error.into())
    }
}
