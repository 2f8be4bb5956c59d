//! Member Table: the members that every group must have, as decided in the consistent core's log.
//!
//! Used by Kafka (KRaft's voter set), CockroachDB (range descriptors) and etcd (its membership
//! store). The groups adopt the table step by step (`replica`, membership reconciler). Commands are
//! checked when they are applied, so two concurrent changes cannot both pass a check that allows
//! only one.
//!
//! Invariants: the id of a removed member is never used again; two members never share a peer
//! address; there is always a voter.
//!
//! Not here: checks that only a leader can make, such as which members are active or in sync. If
//! such a check fails, the leader logs [`MembershipCommand::Refuse`] under the request's own
//! number.

use crate::command::{ClusterError, Outcome};
use crate::consistent_core::{members, put, read_member};
use crate::key_layout::{
    DRAINED, META_CLUSTER, REMOVED_MEMBERS, addresses, drained_member, member, removed_member,
};
use crate::limits::{LEARNERS_MAX, MEMBERS_MAX};
use crate::member::{
    RACK, REGION, get_addresses, get_face_addresses, get_member, put_addresses, put_member,
    weigh_addresses,
};
use crate::replication_factor::{self, ReplicationFactor};
use crate::{FaceAddress, Member, available_databases};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use store::codec::{get_flags, get_u8, get_u32, get_u64, put_count};
use store::{
    Batch, DecodeError, EngineSnapshot, Layout, PREFIX_LENGTH, Stop, StoreFailure, as_slices,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipCommand {
    /// Adds a member with an id that was never used.
    Add {
        id: NodeId,
        /// The addresses for other members (`host:port`), at least one.
        peer_addresses: Vec<String>,
        /// Whether the member only receives the log and does not vote.
        learner: bool,
    },
    /// Makes a learner a voter.
    Promote {
        /// A learner.
        id: NodeId,
    },
    /// Removes a member. It can never come back under the same id.
    Remove {
        /// A voter or a learner.
        id: NodeId,
    },
    /// Changes the peer addresses of a member.
    Update {
        id: NodeId,
        /// All new peer addresses.
        peer_addresses: Vec<String>,
    },
    /// Creates the table before its first change, with the founding members as voters.
    Found {
        /// The founding members from the settings, with id and peer addresses. Members that have
        /// already registered keep their record.
        founders: Vec<Member>,
    },
    /// The leader refuses the change that was requested under the same number.
    Refuse {
        /// The answer to the request.
        refusal: MembershipRefusal,
    },
}

/// Why a change of the member table was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum MembershipRefusal {
    /// A member has this id already.
    MemberExists = 1,
    /// Another member has one of the peer addresses.
    PeerUrlExists = 2,
    /// No member has this id.
    MemberNotFound = 3,
    /// The id belongs to a removed member.
    MemberRemoved = 4,
    /// Only a learner can be promoted.
    MemberNotLearner = 5,
    /// The cluster has the most learners allowed.
    TooManyLearners = 6,
    /// The cluster has the most members allowed.
    TooManyMembers = 7,
    /// After the change, the voters that have ever started would not be a majority. Or they are
    /// fewer than the requested replication factor.
    NotEnoughStarted = 8,
    /// From the leader: the learner's log is too far behind in some group.
    LearnerNotReady = 9,
    /// From the leader: after the change, the active voters would not be a majority.
    Unhealthy = 10,
    /// The table does not exist yet.
    NotFounded = 11,
    /// The cluster has the most groups allowed.
    TooManyGroups = 12,
    /// No group has this id.
    GroupNotFound = 13,
}

impl MembershipRefusal {
    const ALL: [MembershipRefusal; 13] = [
        MembershipRefusal::MemberExists,
        MembershipRefusal::PeerUrlExists,
        MembershipRefusal::MemberNotFound,
        MembershipRefusal::MemberRemoved,
        MembershipRefusal::MemberNotLearner,
        MembershipRefusal::TooManyLearners,
        MembershipRefusal::TooManyMembers,
        MembershipRefusal::NotEnoughStarted,
        MembershipRefusal::LearnerNotReady,
        MembershipRefusal::Unhealthy,
        MembershipRefusal::NotFounded,
        MembershipRefusal::TooManyGroups,
        MembershipRefusal::GroupNotFound,
    ];

    pub(crate) fn code(self) -> u8 {
        self as u8
    }

    pub(crate) fn from_code(code: u8) -> Result<MembershipRefusal, DecodeError> {
        let known = MembershipRefusal::ALL.into_iter().find(|refusal| refusal.code() == code);
        known.ok_or(DecodeError("a refusal of a membership change is unknown"))
    }
}

/// A member and its role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedMember {
    /// Has no name, client URLs and directory id until it has started once.
    pub member: Member,
    /// Whether it only receives the log and does not vote.
    pub learner: bool,
}

/// The members that every group must have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberTable {
    /// Index of the entry with the last change.
    pub changed_at: u64,
    pub voters: BTreeSet<NodeId>,
    /// The members that only receive the log.
    pub learners: BTreeSet<NodeId>,
    /// The voters and learners that have ever started.
    pub started: BTreeSet<NodeId>,
    /// The removed members.
    pub removed: BTreeSet<NodeId>,
    /// The members that are to lead no group, and to vote in none that others can keep.
    pub drained: BTreeSet<NodeId>,
    /// The protocols that each member serves to clients.
    pub faces: BTreeMap<NodeId, BTreeSet<String>>,
    /// The rack of each member that has said it.
    pub racks: BTreeMap<NodeId, String>,
    /// The region of each member that has said it.
    pub regions: BTreeMap<NodeId, String>,
    /// Whether an available database is declared. Its quorums restrict changes of members.
    pub has_available_databases: bool,
    pub replication_factor: ReplicationFactor,
}

/// The record of the table in the engine, besides those of its members. It exists once the table
/// does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClusterRecord {
    changed_at: u64,
    learners: BTreeSet<NodeId>,
}

impl ClusterRecord {
    fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(12 + 8 * self.learners.len());
        out.put_u64(self.changed_at);
        put_count(&mut out, self.learners.len());
        self.learners.iter().for_each(|learner| out.put_u64(learner.0));
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<ClusterRecord, DecodeError> {
        let input = &mut bytes;
        let changed_at = get_u64(input)?;
        let count = get_u32(input)? as usize;
        if count > MEMBERS_MAX {
            return Err(DecodeError("a cluster has too many learners"));
        }
        let learners =
            (0..count).map(|_| Ok(NodeId(get_u64(input)?))).collect::<Result<_, DecodeError>>()?;
        if !bytes.is_empty() {
            return Err(DecodeError("bytes follow the end of the cluster's record"));
        }
        Ok(ClusterRecord { changed_at, learners })
    }
}

/// The table at the current entry.
pub(crate) struct Table<'a> {
    batch: &'a mut Batch,
    /// `None` before the table exists.
    record: Option<ClusterRecord>,
}

impl Table<'_> {
    pub(crate) fn at(batch: &mut Batch) -> Result<Table<'_>, StoreFailure> {
        let record = read_record(&batch.overlay, batch.layout)?;
        Ok(Table { batch, record })
    }

    pub(crate) fn is_founded(&self) -> bool {
        self.record.is_some()
    }

    /// The voters that have ever started.
    pub(crate) fn started(&self) -> Result<BTreeSet<NodeId>, StoreFailure> {
        let is_started = |member: &Member| member.directory_id != 0 && !self.learns(member.id);
        let members = members(&self.batch.overlay, self.batch.layout)?;
        Ok(members.into_iter().filter(is_started).map(|member| member.id).collect())
    }

    /// All voters of the cluster.
    pub(crate) fn voters(&self) -> Result<BTreeSet<NodeId>, StoreFailure> {
        let ids = members(&self.batch.overlay, self.batch.layout)?.into_iter().map(|one| one.id);
        Ok(ids.filter(|id| !self.learns(*id)).collect())
    }

    /// Begins or ends to drain a member.
    pub(crate) fn drain(&mut self, id: NodeId, drains: bool) -> Result<(), Stop> {
        if self.record.is_none() {
            return Err(refuse(MembershipRefusal::NotFounded));
        }
        self.known(id)?;
        let Batch { overlay, layout, hash, .. } = &mut *self.batch;
        let key = drained_member(*layout, id.0);
        if drains {
            overlay.put(key, Bytes::new());
        } else {
            overlay.delete(key);
        }
        hash.note("drained member", &[&id.0.to_be_bytes()[..], &[u8::from(drains)]].concat());
        Ok(())
    }

    fn learns(&self, id: NodeId) -> bool {
        self.record.as_ref().is_some_and(|record| record.learners.contains(&id))
    }

    pub(crate) fn run(&mut self, command: &MembershipCommand) -> Result<Outcome, Stop> {
        match command {
            MembershipCommand::Refuse { refusal } => return Err(refuse(*refusal)),
            MembershipCommand::Found { founders } => {
                if self.record.is_none() {
                    self.found(founders)?;
                }
            }
            _ if self.record.is_none() => return Err(refuse(MembershipRefusal::NotFounded)),
            MembershipCommand::Add { id, peer_addresses, learner } => {
                self.add(*id, peer_addresses, *learner)?;
            }
            MembershipCommand::Promote { id } => self.promote(*id)?,
            MembershipCommand::Remove { id } => self.remove(*id)?,
            MembershipCommand::Update { id, peer_addresses } => {
                self.update(*id, peer_addresses)?;
            }
        }
        let record = self.record.as_mut().expect("the table was founded before");
        record.changed_at = self.batch.position.index;
        let record = record.encode();
        self.batch.hash.note("cluster", &record);
        self.batch.overlay.put(self.batch.layout.meta(META_CLUSTER), record);
        Ok(Outcome::Members(listed(&self.batch.overlay, self.batch.layout)?))
    }

    fn found(&mut self, founders: &[Member]) -> Result<(), StoreFailure> {
        for founder in founders {
            if read_member(&self.batch.overlay, self.batch.layout, founder.id)?.is_none() {
                put(self.batch, founder);
            }
        }
        self.record = Some(ClusterRecord::default());
        Ok(())
    }

    fn add(&mut self, id: NodeId, peer_addresses: &[String], learner: bool) -> Result<(), Stop> {
        if id == NodeId(0) || read_member(&self.batch.overlay, self.batch.layout, id)?.is_some() {
            return Err(refuse(MembershipRefusal::MemberExists));
        }
        if is_removed(&self.batch.overlay, self.batch.layout, id)? {
            return Err(refuse(MembershipRefusal::MemberRemoved));
        }
        self.check_addresses(id, peer_addresses)?;
        let learners = self.record().learners.len();
        if learner && learners >= LEARNERS_MAX {
            return Err(refuse(MembershipRefusal::TooManyLearners));
        }
        if members(&self.batch.overlay, self.batch.layout)?.len() >= MEMBERS_MAX {
            return Err(refuse(MembershipRefusal::TooManyMembers));
        }
        if !learner {
            let (voters, started) = self.count_voters(None)?;
            // A cluster with one voter can only grow by adding a second one that has not started.
            let first_of_many = voters == 1 && started == 1;
            self.check_started(voters + 1, started, first_of_many)?;
        }
        let peer_addresses = peer_addresses.to_vec();
        put(self.batch, &Member { id, peer_addresses, ..Member::default() });
        if learner {
            self.record().learners.insert(id);
        }
        Ok(())
    }

    fn promote(&mut self, id: NodeId) -> Result<(), Stop> {
        self.known(id)?;
        if !self.record().learners.contains(&id) {
            return Err(refuse(MembershipRefusal::MemberNotLearner));
        }
        let (voters, started) = self.count_voters(None)?;
        // The leader checked that the learner is in sync, so it has started.
        self.check_started(voters + 1, started + 1, false)?;
        self.record().learners.remove(&id);
        Ok(())
    }

    fn remove(&mut self, id: NodeId) -> Result<(), Stop> {
        self.known(id)?;
        if !self.record().learners.contains(&id) {
            let (voters, started) = self.count_voters(Some(id))?;
            self.check_started(voters, started, false)?;
        }
        self.record().learners.remove(&id);
        let Batch { overlay, layout, hash, .. } = &mut *self.batch;
        overlay.delete(member(*layout, id.0));
        overlay.delete(drained_member(*layout, id.0));
        overlay.put(removed_member(*layout, id.0), Bytes::new());
        hash.note("removed member", &id.0.to_be_bytes());
        Ok(())
    }

    fn update(&mut self, id: NodeId, peer_addresses: &[String]) -> Result<(), Stop> {
        let member = self.known(id)?;
        self.check_addresses(id, peer_addresses)?;
        put(self.batch, &Member { peer_addresses: peer_addresses.to_vec(), ..member });
        Ok(())
    }

    fn record(&mut self) -> &mut ClusterRecord {
        self.record.as_mut().expect("only a founded table changes")
    }

    /// The member with this id, or the refusal if there is none.
    pub(crate) fn known(&self, id: NodeId) -> Result<Member, Stop> {
        if let Some(member) = read_member(&self.batch.overlay, self.batch.layout, id)? {
            return Ok(member);
        }
        let removed = is_removed(&self.batch.overlay, self.batch.layout, id)?;
        Err(refuse(match removed {
            true => MembershipRefusal::MemberRemoved,
            false => MembershipRefusal::MemberNotFound,
        }))
    }

    fn check_addresses(&self, id: NodeId, peer_addresses: &[String]) -> Result<(), Stop> {
        let others = members(&self.batch.overlay, self.batch.layout)?;
        let taken = others.iter().any(|other| {
            other.id != id && other.peer_addresses.iter().any(|used| peer_addresses.contains(used))
        });
        if taken { Err(refuse(MembershipRefusal::PeerUrlExists)) } else { Ok(()) }
    }

    /// The number of voters except `without`, and how many of them have ever started.
    fn count_voters(&self, without: Option<NodeId>) -> Result<(usize, usize), StoreFailure> {
        let learners = self.record.as_ref().map(|record| &record.learners);
        let is_voter = |member: &&Member| {
            Some(member.id) != without && learners.is_none_or(|set| !set.contains(&member.id))
        };
        let members = members(&self.batch.overlay, self.batch.layout)?;
        let voters: Vec<&Member> = members.iter().filter(is_voter).collect();
        let started = voters.iter().filter(|voter| voter.directory_id != 0).count();
        Ok((voters.len(), started))
    }

    fn check_started(&self, voters: usize, started: usize, excused: bool) -> Result<(), Stop> {
        if excused || started > voters / 2 {
            return Ok(());
        }
        Err(refuse(MembershipRefusal::NotEnoughStarted))
    }
}

fn refuse(refusal: MembershipRefusal) -> Stop {
    ClusterError::Membership(refusal).into()
}

fn read_record(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<Option<ClusterRecord>, StoreFailure> {
    let found = snapshot.get(&layout.meta(META_CLUSTER))?;
    let decoded = found.map(ClusterRecord::decode).transpose();
    decoded.map_err(|_| StoreFailure::CorruptState { group: layout.group, record: "the cluster" })
}

/// Whether the id belongs to a removed member.
pub(crate) fn is_removed(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
    id: NodeId,
) -> Result<bool, StoreFailure> {
    Ok(snapshot.get(&removed_member(layout, id.0))?.is_some())
}

/// Every member and its role, ascending by id.
pub(crate) fn listed(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<Vec<ListedMember>, StoreFailure> {
    let record = read_record(snapshot, layout)?.unwrap_or_default();
    let listed =
        |member: Member| ListedMember { learner: record.learners.contains(&member.id), member };
    Ok(members(snapshot, layout)?.into_iter().map(listed).collect())
}

/// The table. `None` before it exists: then the founding members are the members.
pub(crate) fn read_table(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<Option<MemberTable>, StoreFailure> {
    let Some(record) = read_record(snapshot, layout)? else { return Ok(None) };
    let members = members(snapshot, layout)?;
    let started = members.iter().filter(|member| member.directory_id != 0);
    let started = started.map(|member| member.id).collect();
    let ids = members.iter().map(|member| member.id);
    let (learners, voters) = ids.partition(|id| record.learners.contains(id));
    let ids = |space, record| {
        let bounds = layout.space_bounds(space);
        let (from, to) = as_slices(&bounds);
        let corrupt = StoreFailure::CorruptState { group: layout.group, record };
        let id = |key: Bytes| parse_id(&key[PREFIX_LENGTH..]).ok_or(corrupt.clone());
        snapshot.scan(from, to).map(|pair| id(pair?.0)).collect::<Result<BTreeSet<_>, _>>()
    };
    let removed = ids(REMOVED_MEMBERS, "a removed member")?;
    let drained = ids(DRAINED, "a drained member")?;
    let (mut faces, mut racks) = (BTreeMap::new(), BTreeMap::new());
    let mut regions = BTreeMap::new();
    for member in &members {
        let addresses = read_addresses(snapshot, layout, member.id)?;
        let place = |kind: &str| {
            let place = addresses.iter().find(|address| address.face == kind);
            place.map(|place| (member.id, place.address.clone()))
        };
        racks.extend(place(RACK));
        regions.extend(place(REGION));
        faces.insert(member.id, addresses.into_iter().map(|address| address.face).collect());
    }
    let changed_at = record.changed_at;
    Ok(Some(MemberTable {
        changed_at,
        voters,
        learners,
        started,
        removed,
        drained,
        faces,
        racks,
        regions,
        has_available_databases: !available_databases::read(snapshot, layout)?.is_empty(),
        replication_factor: replication_factor::read(snapshot, layout)?,
    }))
}

/// The registered addresses of a member for the clients of each protocol.
pub(crate) fn read_addresses(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
    id: NodeId,
) -> Result<Vec<FaceAddress>, StoreFailure> {
    let Some(mut record) = snapshot.get(&addresses(layout, id.0))? else { return Ok(Vec::new()) };
    let corrupt = StoreFailure::CorruptState { group: layout.group, record: "addresses" };
    get_face_addresses(&mut record).map_err(|_| corrupt)
}

/// Reads the id from a key. `name` is the part after the space.
pub(crate) fn parse_id(name: &[u8]) -> Option<NodeId> {
    Some(NodeId(u64::from_be_bytes(name.try_into().ok()?)))
}

const ADD: u8 = 40;
const PROMOTE: u8 = 41;
const REMOVE: u8 = 42;
const UPDATE: u8 = 43;
const FOUND: u8 = 44;
const REFUSE: u8 = 45;

/// The numbers of these commands in an envelope.
pub(crate) const KINDS: std::ops::RangeInclusive<u8> = ADD..=REFUSE;

impl MembershipCommand {
    pub(crate) fn weight(&self) -> usize {
        let addresses = |addresses: &[String]| weigh_addresses(addresses.iter());
        match self {
            MembershipCommand::Add { peer_addresses, .. }
            | MembershipCommand::Update { peer_addresses, .. } => addresses(peer_addresses),
            MembershipCommand::Found { founders } => {
                founders.iter().map(|founder| 64 + addresses(&founder.peer_addresses)).sum()
            }
            MembershipCommand::Promote { .. }
            | MembershipCommand::Remove { .. }
            | MembershipCommand::Refuse { .. } => 0,
        }
    }

    pub(crate) fn encode(&self, out: &mut BytesMut) {
        match self {
            MembershipCommand::Add { id, peer_addresses, learner } => {
                out.put_u8(ADD);
                out.put_u64(id.0);
                out.put_u8(u8::from(*learner));
                put_addresses(out, peer_addresses);
            }
            MembershipCommand::Promote { id } => {
                out.put_u8(PROMOTE);
                out.put_u64(id.0);
            }
            MembershipCommand::Remove { id } => {
                out.put_u8(REMOVE);
                out.put_u64(id.0);
            }
            MembershipCommand::Update { id, peer_addresses } => {
                out.put_u8(UPDATE);
                out.put_u64(id.0);
                put_addresses(out, peer_addresses);
            }
            MembershipCommand::Found { founders } => {
                out.put_u8(FOUND);
                put_count(out, founders.len());
                founders.iter().for_each(|founder| put_member(out, founder));
            }
            MembershipCommand::Refuse { refusal } => {
                out.put_u8(REFUSE);
                out.put_u8(refusal.code());
            }
        }
    }

    /// Reads a command after its number, which must be in [`KINDS`].
    pub(crate) fn decode(kind: u8, input: &mut Bytes) -> Result<MembershipCommand, DecodeError> {
        let mut id = || Ok(NodeId(get_u64(input)?));
        Ok(match kind {
            ADD => {
                let id = id()?;
                let learner = get_flags(input, 0b1)? != 0;
                MembershipCommand::Add { id, peer_addresses: get_addresses(input)?, learner }
            }
            PROMOTE => MembershipCommand::Promote { id: id()? },
            REMOVE => MembershipCommand::Remove { id: id()? },
            UPDATE => {
                let id = id()?;
                MembershipCommand::Update { id, peer_addresses: get_addresses(input)? }
            }
            FOUND => {
                let count = get_u32(input)? as usize;
                if count > MEMBERS_MAX {
                    return Err(DecodeError("a cluster has too many founders"));
                }
                let founders = (0..count).map(|_| get_member(input)).collect::<Result<_, _>>()?;
                MembershipCommand::Found { founders }
            }
            REFUSE => {
                MembershipCommand::Refuse { refusal: MembershipRefusal::from_code(get_u8(input)?)? }
            }
            _ => return Err(DecodeError("its command is unknown")),
        })
    }
}
