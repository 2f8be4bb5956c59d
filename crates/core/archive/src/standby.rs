//! Standby: one node of a cluster that follows an archive, as a restore that does not end.
//!
//! It runs no Raft and calls no other node. Replay makes the copies equal, and the hashes of each
//! cut prove it. A seal that names the standby fixes the last cut for all its nodes.
//!
//! Invariants: no copy passes the newest cut, so every node can reach the last one. A crash at any
//! point loses only progress. The copies leave a cut only once the `spool` has the way to the next,
//! so the node can take over without the store (`last_copy`).
//!
//! Not here: pauses between steps, and what changes for the new cluster.

mod copies;
mod last_copy;
mod record;
mod spool;
mod staged_engine;
mod tail;

use crate::layout::MANIFESTS;
use crate::restore::Replica;
use crate::{
    Archive, Base, CutName, Error, Leaderless, Manifest, Point, Promotion, Restore, Stage,
    placements,
};
use clocks::{GroupId, NodeId};
use cluster::Placements;
use record::Record;
use serde::{Deserialize, Serialize};
use spool::Spool;
use staged_engine::atomically;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::{Engine, Kind, StoreLimits};
use tail::Tail;

const CORE: u32 = GroupId::CONSISTENT_CORE.0;

#[derive(Clone, Copy)]
pub struct StandbySettings<'a> {
    pub archive: &'a Archive,
    /// Equal at all nodes of one standby.
    pub cluster: u64,
    pub members: &'a BTreeSet<NodeId>,
    pub member: NodeId,
    pub kinds: &'a [Kind],
    pub leaderless: Option<&'a dyn Leaderless>,
    pub store_limits: StoreLimits,
}

pub struct Standby<'a> {
    settings: StandbySettings<'a>,
    engine: Arc<dyn Engine>,
    record: Record,
    tail: Tail,
    spool: Spool,
    /// The archive, read through the spool.
    spooled: Archive,
    /// The bases that the spool has.
    downloaded: BTreeMap<u32, Base>,
    replicas: BTreeMap<u32, Replica<'a>>,
    /// The bases of the copies that have not matched a hash yet. A second download would not help.
    unproven: BTreeMap<u32, Base>,
    /// The cut at which this process has last seen all its copies.
    checked: Option<CutName>,
}

/// What a step has found.
#[derive(Clone, Debug)]
pub enum Step {
    /// The node has all that the archive had when the step began.
    Following,
    /// The node is at the last cut, and [`Standby::promote`] comes next.
    Chosen { last: Point, seal: Promotion },
    /// The standby with this id was promoted.
    Superseded(u64),
}

/// How a standby becomes a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Takeover {
    /// By a seal of this kind.
    Sealed,
    HandedOver,
    /// Without the archive: this node has all groups, and forms a cluster of one.
    Alone,
    /// Without the archive: it has some groups, and needs the other nodes at the same cut.
    Together,
}

impl Takeover {
    #[must_use]
    pub fn of(seal: &Promotion) -> Takeover {
        if seal.stage == Stage::HandedOver { Takeover::HandedOver } else { Takeover::Sealed }
    }
}

/// Converts the restored groups for the new cluster, whose founded groups are placed like this.
type Refound<'a> = &'a mut dyn FnMut(&Restore<'_>, Placements) -> Result<(), Error>;

impl<'a> Standby<'a> {
    /// The cluster whose copies an engine has; `None` for a new one.
    pub fn source(engine: &dyn Engine) -> Result<Option<u64>, Error> {
        Ok(Record::read(engine)?.map(|record| record.cluster))
    }

    /// Continues with what the engine has.
    pub fn open(
        settings: StandbySettings<'a>,
        engine: Arc<dyn Engine>,
        random: u64,
    ) -> Result<Standby<'a>, Error> {
        let cluster = settings.archive.cluster();
        let record =
            Record::read(&*engine)?.unwrap_or(Record { cluster, random, ..Record::default() });
        if record.cluster != cluster {
            return Err(Error::Failed(format!(
                "this standby has the data of cluster {:016x}, not of {cluster:016x}: start it \
                 with an empty data directory",
                record.cluster
            )));
        }
        record.write(&*engine)?;
        engine.flush()?;
        let spool = Spool::open(&engine)?;
        let spooled = settings.archive.through(|store| spool.before(store));
        let (tail, downloaded, replicas, unproven, checked) = Default::default();
        Ok(Standby {
            settings,
            engine,
            record,
            tail,
            spool,
            spooled,
            downloaded,
            replicas,
            unproven,
            checked,
        })
    }

    /// Names the standby in a seal. Single nodes with default settings are told apart by chance.
    #[must_use]
    pub fn id(&self) -> u64 {
        let is_alone = self.settings.members.len() == 1;
        self.settings.cluster ^ if is_alone { self.record.random } else { 0 }
    }

    /// The last cut that all copies have reached.
    #[must_use]
    pub fn reached(&self) -> Option<CutName> {
        self.record.reached
    }

    /// The nodes that hold each group at that cut. Empty if all nodes hold all groups.
    pub fn holders(&self) -> Result<Placements, Error> {
        self.record.whole_at.as_ref().map_or(Ok(Placements::new()), |cut| self.placements_at(cut))
    }

    /// Applies the newest cut. Repeat it, also after an error.
    pub async fn step(&mut self) -> Result<Step, Error> {
        if self.is_forced() {
            return Err(Error::Failed(
                "--force-new-cluster was interrupted: start once more with it".to_owned(),
            ));
        }
        self.resume().await?;
        let head = self.head().await?;
        let no_cut = || Error::NoSuchPoint("the archive has no restorable cut yet".to_owned());
        let newest = head.last_cut.ok_or_else(no_cut)?;
        if let Some(seal) = head.seal().filter(|seal| seal.standby != self.id()) {
            return Ok(Step::Superseded(seal.standby));
        }
        if self.checked != Some(newest) && !self.record.is_promoted {
            let point = point(self.settings.archive, &head, newest).await?;
            // A state machine is not used after a failure.
            self.reach(&point, newest).await.inspect_err(|_| self.replicas.clear())?;
        }
        let Some(seal) = head.seal().cloned() else {
            // Manifests without a cut, which a later step may read again.
            self.clear_spool()?;
            return Ok(Step::Following);
        };
        self.record.takeover = Some(Takeover::of(&seal));
        Ok(Step::Chosen { last: point(self.settings.archive, &head, newest).await?, seal })
    }

    /// Converts the copies for the new cluster, durably and in one write. After a crash, it does
    /// nothing if that write is there.
    pub fn promote(mut self, last: &Point, refound: Refound<'_>) -> Result<(), Error> {
        let reached = self.record.reached.map(|cut| cut.number);
        assert_eq!(reached, Some(last.cut.number), "the copies have reached the last cut");
        self.clear_spool()?;
        if !std::mem::replace(&mut self.record.is_promoted, true) {
            let placements = self.placements(last)?;
            atomically(&self.engine, |engine| {
                let restore =
                    self.settings.restore(last, self.replicas.keys().copied().collect(), engine);
                self.replicas.iter().try_for_each(|(group, copy)| restore.finish(*group, copy))?;
                refound(&restore, placements)?;
                self.record.write(&**engine)
            })?;
        }
        Ok(self.engine.flush()?)
    }

    async fn head(&mut self) -> Result<Arc<Manifest>, Error> {
        match self.tail.poll(&self.spooled).await {
            Ok(Some(head)) => return Ok(head),
            Ok(None) => {}
            Err(error) => return Err(self.forget_manifests(error)),
        }
        let head = Arc::new(self.settings.archive.head().await?);
        if head.last_cut.is_none() {
            return Ok(head);
        }
        if !self.is_continued_by(&head).await? {
            self.check_replacement(&head)?;
            tracing::warn!("standby: the archive was replaced or set back, so all is copied again");
            self.record.copies.values_mut().for_each(|copy| *copy = None);
            (self.record.reached, self.record.target, self.checked) = (None, None, None);
            if std::mem::take(&mut self.record.is_promoted) {
                self.record.whole_at = None;
            }
            self.clear_spool()?;
        }
        self.tail.continue_after(&head);
        Ok(head)
    }

    /// Whether the archive still has the history of the copies.
    async fn is_continued_by(&self, head: &Manifest) -> Result<bool, Error> {
        let target = self.record.target.filter(|target| head.last_cut != Some(*target));
        let Some(target) = target else { return Ok(true) };
        match self.settings.archive.manifest(target.manifest).await {
            Ok(manifest) => Ok(manifest.last_cut == Some(target)),
            Err(error @ Error::Unavailable(_)) => Err(error),
            // If it has expired, the hashes decide.
            Err(_) => Ok(target.manifest < head.number),
        }
    }

    /// The copies may be the last ones. They give way only to a later cut of the same cluster, or
    /// to its seal.
    fn check_replacement(&self, head: &Manifest) -> Result<(), Error> {
        let Some(reached) = self.record.reached else { return Ok(()) };
        let known = &self.record.directories;
        let is_own = known.iter().any(|(id, it)| head.directories.get(id) == Some(it));
        let is_older = head.last_cut.is_some_and(|cut| cut.time_ms < reached.time_ms);
        let why = if !is_own && !known.is_empty() {
            "now belongs to another cluster with the same id"
        } else if is_older && head.seal().is_none() {
            "has lost its newest cuts"
        } else {
            return Ok(());
        };
        Err(Error::Failed(format!(
            "the archive {why}, so this node stays at {reached}: restart it with \
             --force-new-cluster to take over there, or with an empty data directory to follow"
        )))
    }

    /// Finishes a step that a crash has interrupted after its downloads.
    async fn resume(&mut self) -> Result<(), Error> {
        let Some(target) = self.record.target.filter(|_| self.record.is_spooled) else {
            return Ok(());
        };
        let head = Arc::new(self.spooled.manifest(target.manifest).await?);
        let point = point(&self.spooled, &head, target).await?;
        self.apply(&point, target).await.inspect_err(|_| self.replicas.clear())
    }

    async fn reach(&mut self, point: &Point, name: CutName) -> Result<(), Error> {
        let (needed, known) = (point.cut.feature_level, self.settings.store_limits.feature_level);
        if needed > known {
            return Err(self.forget_manifests(Error::Failed(format!(
                "{name} needs feature level {needed}, and this version supports {known}: upgrade it"
            ))));
        }
        // Without a whole copy, there is nothing to protect.
        self.record.is_spooled = self.record.whole_at.is_some() && {
            let (spooled, engine) = (self.spooled.clone(), Arc::clone(&self.engine));
            let restore = self.settings.restore(point, self.own_groups(point)?, &engine);
            let downloaded = self.download(&Restore { archive: &spooled, ..restore }).await;
            downloaded.map_err(|error| self.forget_manifests(error))?
        };
        if !self.record.is_spooled {
            self.clear_spool()?;
        }
        (self.record.target, self.record.whole_at, self.checked) = (Some(name), None, None);
        self.record.directories.clone_from(&point.manifest.directories);
        self.record.write(&*self.engine)?;
        self.apply(point, name).await
    }

    /// Brings the copies to `record.target`.
    async fn apply(&mut self, point: &Point, name: CutName) -> Result<(), Error> {
        let archive = if self.record.is_spooled { &self.spooled } else { self.settings.archive };
        let applied = self.advance_all(&archive.clone(), point).await;
        if applied.is_ok() {
            (self.record.reached, self.checked) = (Some(name), Some(name));
            self.record.whole_at = Some(point.cut.clone());
        }
        if !matches!(applied, Err(Error::Unavailable(_) | Error::WrongKey { .. })) {
            self.record.is_spooled = false;
            self.record.write(&*self.engine)?;
            self.clear_spool()?;
        }
        applied
    }

    async fn advance_all(&mut self, archive: &Archive, point: &Point) -> Result<(), Error> {
        let (settings, engine) = (self.settings, Arc::clone(&self.engine));
        let restore = |groups| Restore { archive, ..settings.restore(point, groups, &engine) };
        // Group 0 says how the others are placed.
        self.advance(&restore([CORE].into())).await?;
        let mut own = self.own_groups(point)?;
        while let Some(&group) = self.record.copies.keys().find(|group| !own.contains(group)) {
            self.discard(group)?;
            self.record.copies.remove(&group);
        }
        own.remove(&CORE);
        self.advance(&restore(own)).await
    }

    /// Groups that the copy of group 0 does not list yet count as this node's.
    fn own_groups(&self, point: &Point) -> Result<BTreeSet<u32>, Error> {
        let placements = self.placements(point)?;
        let is_own = |group: &u32| {
            placements.get(&GroupId(*group)).is_none_or(|at| at.contains(&self.settings.member))
        };
        Ok(point.cut.groups.keys().copied().filter(is_own).collect())
    }

    fn clear_spool(&mut self) -> Result<(), Error> {
        self.record.is_spooled = false;
        self.downloaded.clear();
        self.spool.remove(|_| true)
    }

    /// After this error of a download, the spool may have a damaged object, or manifests of a
    /// history that the store has lost.
    fn forget_manifests(&mut self, error: Error) -> Error {
        let damaged = match &error {
            Error::Unavailable(_) => return error,
            Error::Corrupt { object, .. } => Some(object.as_str()),
            _ => None,
        };
        let manifests = self.spooled.full_name(MANIFESTS.root);
        let is_doubtful = |name: &str| {
            name.starts_with(&manifests) || damaged.is_some_and(|object| name.starts_with(object))
        };
        self.spool.remove(is_doubtful).err().unwrap_or(error)
    }

    fn placements(&self, point: &Point) -> Result<Placements, Error> {
        self.placements_at(&point.cut)
    }

    /// Groups count as one kind, so that a new one makes no node fetch another.
    fn placements_at(&self, cut: &crate::Cut) -> Result<Placements, Error> {
        let kinds = cut.groups.keys().map(|group| (GroupId(*group), 0)).collect();
        Ok(placements(&cluster::Reader::open(&self.engine)?, &kinds, self.settings.members)?)
    }
}

async fn point(archive: &Archive, head: &Arc<Manifest>, name: CutName) -> Result<Point, Error> {
    let manifest = match name.manifest == head.number {
        true => Arc::clone(head),
        false => Arc::new(archive.manifest(name.manifest).await?),
    };
    let cut = manifest.cuts.last().filter(|cut| manifest.name_of(cut) == name).cloned();
    Ok(Point { cut: cut.ok_or_else(|| Error::Missing { object: name.to_string() })?, manifest })
}

impl<'a> StandbySettings<'a> {
    fn restore(
        self,
        point: &'a Point,
        groups: BTreeSet<u32>,
        engine: &'a Arc<dyn Engine>,
    ) -> Restore<'a> {
        let StandbySettings { archive, kinds, leaderless, store_limits, .. } = self;
        Restore { archive, point, groups, engine, kinds, leaderless, store_limits }
    }
}
