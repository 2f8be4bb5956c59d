//! Opening: takes the snapshots of a backup in three steps, since groups refer to each other
//! (`backup_rules`).
//!
//! Before each step but the first, this member has to catch up with all groups. Then what a group
//! refers to is in the snapshots that are taken after its own.

use super::description::GroupSnapshot;
use super::{BackupDescription, BackupWriter, Part};
use crate::backup::backup_rules::{Agreement, Snapshots};
use crate::leaderless_state::{StatePlace, leaderless};
use crate::service::{Service, backup_rules, kind_of};
use clocks::{GroupId, NodeId};
use cluster::Member;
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
}

impl Opening {
    /// Takes the snapshots that refer to others.
    pub fn begin(
        engine: &Arc<dyn Engine>,
        services: &Arc<[Service]>,
    ) -> Result<Opening, StoreFailure> {
        let table = cluster::Reader::open(engine)?.groups()?;
        let (left_out, rules): (Vec<_>, Vec<_>) =
            backup_rules(services, &table).into_iter().partition(|(rules, _)| rules.is_left_out());
        let left_out: Vec<GroupId> = left_out.into_iter().flat_map(|(_, groups)| groups).collect();
        let saved = table.values().filter(|group| !left_out.contains(&group.id));
        let agreements = rules.into_iter().map(|(rules, groups)| rules.begin(engine, &groups));
        let mut agreements = agreements.collect::<Result<Vec<_>, _>>()?;
        agreements.sort_by_key(|agreement| agreement.turn);
        let early: Vec<GroupId> = agreements.iter().flat_map(|one| one.early.clone()).collect();
        let mut opening = Opening {
            engine: Arc::clone(engine),
            services: Arc::clone(services),
            founded: saved.map(|group| (group.id, group.kind)).collect(),
            left_out: left_out.len(),
            snapshots: Snapshots::new(),
            agreements,
        };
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
        self.open(GroupId::CONSISTENT_CORE, &cluster::kind())?;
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
        // Read after the groups. The feature level never falls, so it covers everything in them.
        let core = cluster::Reader::open(&self.engine)?;
        if groups.len() == 1 && self.left_out == 0 && core.budgets()?.is_empty() {
            // Without founded groups or budgets, nothing of the core is kept.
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
            feature_level: core.feature_level(),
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
