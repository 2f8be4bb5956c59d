//! Opening: takes the snapshots of a backup.
//!
//! For a consistent cut they are taken at once, and entries bring them to one instant
//! (`backup_cut`). Otherwise it takes three steps, since groups refer to each other
//! (`backup_rules`). Before each step but the first, this member has to catch up with all groups.
//! Then what a group refers to is in the snapshots that are taken after its own.

use super::description::{GroupSnapshot, LOG};
use super::{BackupDescription, BackupWriter, Part};
use crate::backup::backup_rules::{Agreement, Snapshots};
use crate::leaderless_state::{StatePlace, leaderless};
use crate::service::{Service, backup_rules, kind_of, left_out_kinds};
use bytes::Bytes;
use clocks::{GroupId, LogPosition, NodeId};
use cluster::{GroupTable, Member};
use std::collections::BTreeMap;
use std::sync::Arc;
use store::{Engine, Kind, SnapshotReader, StoreFailure, StoreLimits};

/// One attempt to take the snapshots. Every step fails if the engine does.
pub struct Opening {
    engine: Arc<dyn Engine>,
    services: Arc<[Service]>,
    /// The groups that were founded while the cluster ran, and their kinds.
    founded: BTreeMap<GroupId, u8>,
    /// The number of other such groups, which the backup does not hold.
    left_out: usize,
    snapshots: Snapshots,
    agreements: Vec<Agreement>,
    logs: Vec<GroupLog>,
    /// That of the cut, if there is one.
    feature_level: u32,
}

/// The entries between a group's snapshot and a cut.
pub(crate) struct GroupLog {
    pub(crate) group: GroupId,
    pub(crate) last: LogPosition,
    pub(crate) runs: Vec<Bytes>,
}

impl Opening {
    fn new(engine: &Arc<dyn Engine>, services: &Arc<[Service]>, table: &GroupTable) -> Opening {
        let left_out = left_out_kinds(services);
        let saved = table.values().filter(|group| !left_out.contains(&group.kind));
        let founded: BTreeMap<_, _> = saved.map(|group| (group.id, group.kind)).collect();
        Opening {
            engine: Arc::clone(engine),
            services: Arc::clone(services),
            left_out: table.len() - founded.len(),
            founded,
            snapshots: Snapshots::new(),
            agreements: Vec::new(),
            logs: Vec::new(),
            feature_level: 0,
        }
    }

    /// Takes the snapshots of all groups, before a cut.
    pub(crate) fn of_all(
        engine: &Arc<dyn Engine>,
        services: &Arc<[Service]>,
    ) -> Result<Opening, StoreFailure> {
        let mut opening = Opening::new(engine, services, &cluster::Reader::open(engine)?.groups()?);
        opening.go_on()?;
        opening.open(GroupId::CONSISTENT_CORE, &cluster::kind())?;
        Ok(opening)
    }

    pub(crate) fn positions(&self) -> BTreeMap<GroupId, LogPosition> {
        self.snapshots.iter().map(|(group, snapshot)| (*group, snapshot.position())).collect()
    }

    /// Adds the entries that lead from the snapshots to a cut.
    pub(crate) fn continue_with(&mut self, mut logs: Vec<GroupLog>, feature_level: u32) {
        logs.retain(|log| !log.runs.is_empty());
        (self.logs, self.feature_level) = (logs, feature_level);
    }

    /// Takes the snapshots that refer to others.
    pub fn begin(
        engine: &Arc<dyn Engine>,
        services: &Arc<[Service]>,
    ) -> Result<Opening, StoreFailure> {
        let table = cluster::Reader::open(engine)?.groups()?;
        let mut rules = backup_rules(services, &table);
        rules.retain(|(rules, _)| !rules.is_left_out());
        let agreements = rules.into_iter().map(|(rules, groups)| rules.begin(engine, &groups));
        let mut agreements = agreements.collect::<Result<Vec<_>, _>>()?;
        agreements.sort_by_key(|agreement| agreement.turn);
        let early: Vec<GroupId> = agreements.iter().flat_map(|one| one.early.clone()).collect();
        let mut opening = Opening { agreements, ..Opening::new(engine, services, &table) };
        early.into_iter().try_for_each(|group| opening.open_founded(group))?;
        Ok(opening)
    }

    /// Takes all other snapshots but that of the core.
    pub fn go_on(&mut self) -> Result<(), StoreFailure> {
        self.open(GroupId::KEYSPACE, &keyspace::kind())?;
        for group in self.founded.clone().into_keys() {
            if !self.snapshots.contains_key(&group) {
                self.open_founded(group)?;
            }
        }
        Ok(())
    }

    /// Takes the snapshot of the core, which knows what the groups hold. Also returns whether all
    /// snapshots agree. If not, a restored cluster takes back the last transactions, which one
    /// group of tables lacks, or repeats the last effects on topics and keys.
    pub fn end(
        mut self,
        cluster: u64,
        member: NodeId,
    ) -> Result<(BackupWriter, bool), StoreFailure> {
        let alone = match leaderless(&self.services) {
            Some(state) => state.snapshot(&self.engine)?.map(|part| (state.place(), part)),
            None => None,
        };
        if !self.snapshots.contains_key(&GroupId::CONSISTENT_CORE) {
            self.open(GroupId::CONSISTENT_CORE, &cluster::kind())?;
        }
        let agrees = self.agree()?;
        let mut take = |group| self.snapshots.remove(&group).expect("all groups were opened");
        let keyspace = take(GroupId::KEYSPACE);
        let position = keyspace.position();
        let (mut snapshots, mut groups) = (vec![Part::Group(Box::new(keyspace))], Vec::new());
        let core = (GroupId::CONSISTENT_CORE, cluster::kind().code());
        for (group, kind) in self.founded.into_iter().chain([core]) {
            let snapshot = take(group);
            let position = snapshot.position();
            // A group that has applied nothing has no state to keep.
            if position.index > 0 {
                groups.push(GroupSnapshot { group, kind, position, chunks: 0 });
                snapshots.push(Part::Group(Box::new(snapshot)));
            }
        }
        if let Some((StatePlace { group, code: kind, .. }, part)) = alone {
            groups.push(GroupSnapshot { group, kind, position: part.position(), chunks: 0 });
            snapshots.push(Part::Leaderless(part));
        }
        for GroupLog { group, last: position, runs } in self.logs {
            groups.push(GroupSnapshot { group, kind: LOG, position, chunks: 0 });
            snapshots.push(Part::Log(runs));
        }
        // Read after the groups. The feature level never falls, so it covers everything in them.
        let core = cluster::Reader::open(&self.engine)?;
        let has_settings = !core.budgets()?.is_empty()
            || core.replication_factor()? != cluster::ReplicationFactor::default();
        if groups.len() == 1 && self.left_out == 0 && !has_settings {
            // Without founded groups or settings, nothing of the core is kept.
            groups.clear();
            snapshots.truncate(1);
        }
        let described = |member: Member| {
            let address = member.peer_addresses.into_iter().next().unwrap_or_default();
            (member.name, address)
        };
        let description = BackupDescription {
            cluster,
            member,
            feature_level: core.feature_level().max(self.feature_level),
            position,
            chunks: 0,
            bytes: 0,
            members: core.members()?.into_iter().map(described).collect(),
            groups,
            label: None,
        };
        Ok((BackupWriter::new(snapshots, description), agrees))
    }

    fn open(&mut self, group: GroupId, kind: &Kind) -> Result<(), StoreFailure> {
        let snapshot = SnapshotReader::open(&self.engine, group, kind, StoreLimits::default())?;
        self.snapshots.insert(group, snapshot);
        Ok(())
    }

    fn open_founded(&mut self, group: GroupId) -> Result<(), StoreFailure> {
        let kind = kind_of(&self.services, self.founded[&group]);
        self.open(group, &kind.expect("a node that runs has the kinds of all its groups"))
    }

    fn agree(&mut self) -> Result<bool, StoreFailure> {
        let mut agree = true;
        for agreement in self.agreements.drain(..) {
            agree &= (agreement.check)(&self.snapshots)?;
        }
        let groups = cluster::Reader::open(&self.engine)?.groups()?.len();
        Ok(agree && groups == self.founded.len() + self.left_out)
    }
}
