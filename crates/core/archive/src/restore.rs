//! Restore: installs the bases of some groups, replays their logs up to a cut, and compares the
//! chain hashes with those that the leaders had there.
//!
//! What a logged entry does never changes, so replay is exact. Transactions, deliveries and moves
//! that were under way at the cut are finished by the code that finishes them after a crash.

use crate::downloads::{BaseReader, Diverted, LogReader};
use crate::{Archive, Base, Error, Leaderless, Manifest, Point, Span, entries};
use bytes::Bytes;
use clocks::{GroupId, LogPosition, NodeId, WallTime};
use cluster::Placements;
use mutants::{Bug, planted};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use store::codec::get_u64;
use store::{
    Content, Engine, Kind, SnapshotWrite, StateMachine, StoreFailure, StoreLimits, ToApply,
};

/// Uncompressed bytes. The total is an estimate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    pub done: u64,
    pub total: u64,
}

/// The restore of one member.
pub struct Restore<'a> {
    pub archive: &'a Archive,
    pub point: &'a Point,
    /// The groups of the cut that this member gets. Pieces of others are not fetched.
    pub groups: BTreeSet<u32>,
    /// It has no state of these groups yet.
    pub engine: &'a Arc<dyn Engine>,
    pub kinds: &'a [Kind],
    pub leaderless: Option<&'a dyn Leaderless>,
    pub store_limits: StoreLimits,
}

/// A group that is being restored.
pub(crate) enum Replica<'a> {
    Logged(Box<StateMachine>),
    Leaderless { state: &'a dyn Leaderless, applied: LogPosition, time_ms: u64 },
}

impl Replica<'_> {
    pub(crate) fn applied(&self) -> LogPosition {
        match self {
            Replica::Logged(machine) => machine.applied(),
            Replica::Leaderless { applied, .. } => *applied,
        }
    }
}

impl<'a> Restore<'a> {
    /// Restores the groups, and then calls `refound` to convert them for the new cluster. That must
    /// come last, since it deletes the sessions that replay needs. An error of `on_progress` ends
    /// the restore. After any error, the engine has to be discarded.
    pub async fn run(
        &self,
        on_progress: &mut dyn FnMut(Progress) -> Result<(), Error>,
        refound: &mut dyn FnMut() -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.run_with(None, on_progress, refound).await
    }

    /// The same. It reads no manifest if it is given all spans that it needs.
    pub(crate) async fn run_with(
        &self,
        spans: Option<Diverted<'_>>,
        on_progress: &mut dyn FnMut(Progress) -> Result<(), Error>,
        refound: &mut dyn FnMut() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let (streams, mut progress) = (&self.point.manifest.streams, Progress::default());
        for group in &self.groups {
            progress.total += self.base(*group)?.bytes + streams[group].log_bytes;
        }
        let mut advance = |bytes: usize| {
            progress.done = progress.total.min(progress.done + bytes as u64);
            on_progress(progress)
        };
        for &group in &self.groups {
            self.install(group, &mut advance).await?;
        }
        if planted(Bug::RefoundBeforeReplay) {
            refound()?;
        }
        let opened = self.groups.iter().map(|group| Ok((*group, self.open(*group)?)));
        let mut replicas = opened.collect::<Result<BTreeMap<_, _>, Error>>()?;
        let searched = if spans.is_some() { &BTreeSet::new() } else { &self.groups };
        let manifests = self.archive.manifests_with_logs(&self.point.manifest, searched).await?;
        let mut select = |it: &Manifest| {
            let is_needed = |span: &Span| {
                self.groups.contains(&span.group) && self.point.needs(it.number, span)
            };
            Ok(it.spans.iter().map(is_needed).collect())
        };
        let mut log = LogReader::new(self.archive, manifests, &mut select);
        log.diverted = spans.map(|spans| spans as Diverted<'_>);
        while let Some((span, entries)) = log.next().await? {
            let replica = replicas.get_mut(&span.group).expect("only their spans are read");
            self.replay(span.group, replica, entries)?;
            advance(span.bytes)?;
        }
        replicas.into_iter().try_for_each(|(group, replica)| self.finish(group, &replica))?;
        if planted(Bug::RefoundBeforeReplay) { Ok(()) } else { refound() }
    }

    pub(crate) fn base(&self, group: u32) -> Result<&'a Base, Error> {
        let base = self.point.manifest.streams.get(&group).and_then(|stream| stream.base.as_ref());
        base.ok_or_else(|| Error::Missing { object: format!("the base of group {group}") })
    }

    pub(crate) fn open(&self, group: u32) -> Result<Replica<'a>, Error> {
        if let Some(state) = self.leaderless.filter(|state| state.group().0 == group) {
            let Base { position, time_ms, .. } = *self.base(group)?;
            return Ok(Replica::Leaderless { state, applied: position.into(), time_ms });
        }
        let kind = kind_of(self.kinds, self.point.cut.groups[&group].kind)?;
        let engine = Arc::clone(self.engine);
        let machine = StateMachine::open(engine, GroupId(group), kind, self.store_limits)?;
        Ok(Replica::Logged(Box::new(machine)))
    }

    pub(crate) async fn install(
        &self,
        group: u32,
        advance: &mut dyn FnMut(usize) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let (base, mut replica) = (self.base(group)?, self.open(group)?);
        let (mut reader, position) = (BaseReader::new(self.archive, base), base.position.into());
        while let Some(chunk) = reader.next().await? {
            advance(chunk.data.len())?;
            match &mut replica {
                Replica::Leaderless { state, .. } => state.install(self.engine, chunk.data)?,
                Replica::Logged(machine) => {
                    let (number, done) = (chunk.number, chunk.is_last);
                    let written =
                        machine.write_snapshot_chunk(position, number, &chunk.data, done)?;
                    if let SnapshotWrite::Refused(refusal) = written {
                        return Err(Error::Failed(format!(
                            "cannot install {}, perhaps for lack of disk space: {refusal:?}",
                            base.folder
                        )));
                    }
                }
            }
        }
        Ok(())
    }

    pub(crate) fn replay(
        &self,
        group: u32,
        replica: &mut Replica<'_>,
        mut entries: Vec<ToApply>,
    ) -> Result<(), Error> {
        let (applied, last) = (replica.applied(), self.point.cut.groups[&group].position.index);
        entries.retain(|entry| (applied.index + 1..=last).contains(&entry.position.index));
        if entries.first().is_some_and(|first| !entries::follows(first.position, applied)) {
            return Err(missing_after(group, applied));
        }
        match replica {
            Replica::Logged(machine) => entries::replay(machine, entries)?,
            Replica::Leaderless { state, applied, time_ms } => {
                for ToApply { position, content } in entries {
                    let unreadable = || missing_after(group, *applied);
                    let Content::Command(mut page) = content else { return Err(unreadable()) };
                    let then = get_u64(&mut page).map_err(|_| unreadable())?;
                    // A clock that was ahead for a while must not expire keys.
                    let then = then.min(self.point.cut.time_ms).max(*time_ms);
                    state.replay(self.engine, Duration::from_millis(then - *time_ms), page)?;
                    (*applied, *time_ms) = (position, then);
                }
            }
        }
        Ok(())
    }

    pub(crate) fn finish(&self, group: u32, replica: &Replica<'_>) -> Result<(), Error> {
        let (cut, at) = (&self.point.cut, self.point.cut.groups[&group]);
        if at.position != replica.applied().into() {
            return Err(missing_after(group, replica.applied()));
        }
        match replica {
            Replica::Logged(machine) if machine.chain_hash() == at.chain_hash => Ok(()),
            Replica::Logged(machine) => Err(Error::corrupt(
                &format!("the copy of group {group}"),
                format!(
                    "after replay it has the hash {:016x}, but it had {:016x} at cut:{}",
                    machine.chain_hash(),
                    at.chain_hash,
                    cut.number
                ),
            )),
            Replica::Leaderless { state, time_ms, .. } => {
                let elapsed = Duration::from_millis(cut.time_ms.saturating_sub(*time_ms));
                state.replay(self.engine, elapsed, Bytes::new())?;
                Ok(state.end_restore(self.engine, WallTime(cut.time_ms))?)
            }
        }
    }
}

impl Point {
    /// Whether a span of this manifest has entries between its group's base and the cut.
    pub(crate) fn needs(&self, manifest: u64, span: &Span) -> bool {
        let (last, group) = (&self.manifest, span.group);
        last.streams.get(&group).zip(self.cut.groups.get(&group)).is_some_and(|(stream, at)| {
            stream.log_since.is_some_and(|since| (since..=last.number).contains(&manifest))
                && stream.base.as_ref().is_some_and(|base| base.position < span.through)
                && span.after < at.position
        })
    }
}

pub(crate) fn missing_after(group: u32, applied: LogPosition) -> Error {
    Error::Missing { object: format!("the entry after {applied} of group {group}") }
}

pub(crate) fn kind_of(kinds: &[Kind], code: u8) -> Result<Kind, Error> {
    kinds.iter().find(|kind| kind.code() == code).cloned().ok_or_else(|| {
        Error::Failed(format!("the archive has a group of kind {code}: use a newer quorate"))
    })
}

/// Spreads the founded groups of a cut over the members of a new cluster, each kind evenly. `core`
/// is group 0's state at the cut, and `kinds` has the kind of each wanted group. Empty if every
/// member gets every group. If all kinds are equal, a further group moves no earlier one.
pub fn placements(
    core: &cluster::Reader,
    kinds: &BTreeMap<GroupId, u8>,
    members: &BTreeSet<NodeId>,
) -> Result<Placements, StoreFailure> {
    let voters = core.replication_factor()?.voters();
    if members.len() <= voters {
        return Ok(Placements::new());
    }
    let mut groups: Vec<GroupId> = core.groups()?.into_keys().collect();
    groups.retain(|group| kinds.contains_key(group));
    groups.sort_by_key(|group| kinds[group]);
    let mut ring = members.iter().copied().cycle();
    Ok(groups.into_iter().map(|group| (group, ring.by_ref().take(voters).collect())).collect())
}
