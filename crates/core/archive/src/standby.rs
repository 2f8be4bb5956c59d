//! Standby: one node of a cluster that follows an archive, as a restore that does not end.
//!
//! It runs no Raft and calls no other node. Replay makes the copies equal, and the hashes of each
//! cut prove it. A seal that names the standby fixes the last cut for all its nodes.
//!
//! Invariants: no copy passes the newest cut, so every node can reach the last one. A crash at any
//! point loses only progress. Not here: pauses between steps, and what changes for the new cluster.

mod copies;
mod record;
mod staged_engine;
mod tail;

use crate::restore::Replica;
use crate::{
    Archive, Base, CutName, Error, Leaderless, Manifest, Point, Promotion, Restore, placements,
};
use clocks::{GroupId, NodeId};
use cluster::Placements;
use record::Record;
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
        let (tail, replicas, unproven) = Default::default();
        Ok(Standby { settings, engine, record, tail, replicas, unproven, checked: None })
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

    /// Applies the newest cut. Repeat it, also after an error.
    pub async fn step(&mut self) -> Result<Step, Error> {
        let head = self.head().await?;
        let no_cut = || Error::NoSuchPoint("the archive has no restorable cut yet".to_owned());
        let newest = head.last_cut.ok_or_else(no_cut)?;
        if let Some(seal) = head.seal().filter(|seal| seal.standby != self.id()) {
            return Ok(Step::Superseded(seal.standby));
        }
        if self.checked != Some(newest) && !self.record.is_promoted {
            let point = self.point(&head, newest).await?;
            // A state machine is not used after a failure.
            self.reach(&point, newest).await.inspect_err(|_| self.replicas.clear())?;
        }
        let Some(seal) = head.seal().cloned() else { return Ok(Step::Following) };
        Ok(Step::Chosen { last: self.point(&head, newest).await?, seal })
    }

    /// Converts the copies for the new cluster, durably and in one write. After a crash, it does
    /// nothing if that write is there.
    pub fn promote(mut self, last: &Point, refound: Refound<'_>) -> Result<(), Error> {
        assert_eq!(self.record.reached, last.manifest.last_cut, "a step has reached the last cut");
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
        let archive = self.settings.archive;
        if let Some(head) = self.tail.poll(archive).await? {
            return Ok(head);
        }
        let head = Arc::new(archive.head().await?);
        if head.last_cut.is_none() {
            return Ok(head);
        }
        if !self.is_continued_by(&head).await? {
            tracing::warn!("standby: the archive was replaced or set back, so all is copied again");
            self.record.copies.values_mut().for_each(|copy| *copy = None);
            (self.record.reached, self.record.target, self.checked) = (None, None, None);
            self.record.is_promoted = false;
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

    async fn point(&self, head: &Arc<Manifest>, name: CutName) -> Result<Point, Error> {
        let manifest = match name.manifest == head.number {
            true => Arc::clone(head),
            false => Arc::new(self.settings.archive.manifest(name.manifest).await?),
        };
        let cut = manifest.cuts.last().filter(|cut| manifest.name_of(cut) == name).cloned();
        Ok(Point { cut: cut.ok_or_else(|| Error::Missing { object: name.to_string() })?, manifest })
    }

    async fn reach(&mut self, point: &Point, name: CutName) -> Result<(), Error> {
        let (settings, engine) = (self.settings, Arc::clone(&self.engine));
        let (needed, known) = (point.cut.feature_level, settings.store_limits.feature_level);
        if needed > known {
            return Err(Error::Failed(format!(
                "{name} needs feature level {needed}, and this version supports {known}: upgrade it"
            )));
        }
        (self.record.target, self.checked) = (Some(name), None);
        self.record.write(&*engine)?;
        // Group 0 says how the others are placed.
        self.advance(&settings.restore(point, [CORE].into(), &engine)).await?;
        let placements = self.placements(point)?;
        let is_own = |group: &u32| {
            placements.get(&GroupId(*group)).is_none_or(|at| at.contains(&settings.member))
        };
        let mut own: BTreeSet<u32> = point.cut.groups.keys().copied().filter(is_own).collect();
        while let Some(&group) = self.record.copies.keys().find(|group| !own.contains(group)) {
            self.discard(group)?;
            self.record.copies.remove(&group);
        }
        own.remove(&CORE);
        self.advance(&settings.restore(point, own, &engine)).await?;
        self.record.reached = Some(name);
        self.record.write(&*engine)?;
        self.checked = Some(name);
        Ok(())
    }

    /// Groups count as one kind, so that a new one makes no node fetch another.
    fn placements(&self, point: &Point) -> Result<Placements, Error> {
        let kinds = point.cut.groups.keys().map(|group| (GroupId(*group), 0)).collect();
        Ok(placements(&cluster::Reader::open(&self.engine)?, &kinds, self.settings.members)?)
    }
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
