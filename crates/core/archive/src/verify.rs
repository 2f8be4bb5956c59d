//! Verify: reads every object that a kept cut needs, and checks that the logs have no holes.
//!
//! It can also replay one cut, a group at a time, and still downloads each object once. The pass
//! over the manifests sets aside the spans that the replay needs, and leaves their pieces and that
//! cut's bases to it. Not here: the replay and its comparison of hashes (`restore`).

use crate::downloads::{BaseReader, Diverted, Located, LogReader};
use crate::layout::{self, EVENTS, MANIFESTS, MARKS, STARTS};
use crate::restore::kind_of;
use crate::{
    Archive, Base, CutName, Error, Leaderless, Manifest, Point, Position, Progress, Restore,
};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use store::{Engine, Kind, SnapshotChecker, StoreLimits};

/// What was read. Bytes are uncompressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    pub cuts: u64,
    pub bases: u64,
    pub entries: u64,
    pub bytes: u64,
}

/// The result of a verification that has passed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    pub verified: Verified,
    /// The first cut after a repair, and the damage that earlier cuts still have.
    pub earlier_damage: Option<(CutName, Error)>,
}

/// Temporary storage for a replay.
pub trait Workspace {
    fn append(&mut self, group: u32, record: &[u8]) -> Result<(), Error>;

    /// Returns the records of a group in their order, once all are appended.
    fn take(&mut self, group: u32) -> Result<Option<Bytes>, Error>;

    /// An empty engine. The one before it is discarded.
    fn engine(&mut self) -> Result<Arc<dyn Engine>, Error>;
}

/// The replay of one cut.
pub struct Rehearsal<'a> {
    pub point: &'a Point,
    pub workspace: &'a mut dyn Workspace,
    pub leaderless: Option<&'a dyn Leaderless>,
    pub store_limits: StoreLimits,
    /// An error ends the replay. The total is zero until that begins.
    pub on_progress: &'a mut dyn FnMut(Progress) -> Result<(), Error>,
}

/// One verification.
struct Pass<'a> {
    archive: &'a Archive,
    kinds: &'a [Kind],
    verified: Verified,
    /// Bases that are checked, or left to the replay.
    seen: BTreeSet<String>,
    on_progress: &'a mut dyn FnMut(Verified) -> Result<(), Error>,
}

impl Archive {
    /// Ends at the first object that is missing or corrupt.
    pub async fn verify(
        &self,
        kinds: &[Kind],
        on_progress: &mut dyn FnMut(Verified),
    ) -> Result<Verified, Error> {
        let mut on_progress = |verified| {
            on_progress(verified);
            Ok(())
        };
        let mut pass = Pass::new(self, kinds, &mut on_progress);
        pass.check_cuts(self.kept_manifests().await?, None).await?;
        self.verify_small_objects().await?;
        Ok(pass.verified)
    }

    /// The same with a replay, and with regard to repairs: damage before the last one is no error,
    /// and new damage is recorded if the store allows that. `salt` must be random.
    pub async fn audit(
        &self,
        kinds: &[Kind],
        mut rehearsal: Option<Rehearsal<'_>>,
        on_progress: &mut dyn FnMut(Verified) -> Result<(), Error>,
        salt: u128,
    ) -> Result<Verdict, Error> {
        let recorded = self.recorded_damage().await?;
        let repaired = recorded.as_ref().and_then(|damage| damage.repaired);
        let (start, last) = self.kept_manifests().await?.into_inner();
        let sound = repaired.map_or(start, |cut| cut.manifest.max(start));
        let mut earlier = rehearsal.take_if(|it| it.point.manifest.number < sound);
        let mut pass = Pass::new(self, kinds, on_progress);
        let mut checked = pass.check_cuts(sound..=last, rehearsal.as_mut()).await;
        if checked.is_ok() && repaired.is_none() {
            checked = self.verify_small_objects().await;
        }
        if let Some(damage) = checked.as_ref().err().filter(|error| error.is_damage()) {
            // The caller may lack the permission to write, and names `repair` anyway.
            drop(self.record_damage(&damage.to_string(), salt).await);
        }
        checked?;
        if let Some((damage, Rehearsal { point, .. })) = recorded.zip(rehearsal)
            && repaired.is_none()
            && let Some(newest) = self.head().await?.last_cut
            && point.manifest.number >= damage.through.min(newest.manifest)
        {
            // The objects were put back.
            drop(self.delete(&layout::damage(damage.through)).await);
        }
        let mut verdict = Verdict { verified: pass.verified, earlier_damage: None };
        if let Some(repaired) = repaired {
            let checking = async {
                self.verify_small_objects().await?;
                pass.check_cuts(start..=sound - 1, None).await
            };
            match checking.await {
                Ok(()) => verdict.verified = pass.verified,
                Err(error) if error.is_damage() => verdict.earlier_damage = Some((repaired, error)),
                Err(error) => return Err(error),
            }
        }
        if let Some(rehearsal) = &mut earlier {
            rehearsal.replay(self, kinds, Spans::InManifests).await?;
        }
        Ok(verdict)
    }

    async fn kept_manifests(&self) -> Result<RangeInclusive<u64>, Error> {
        let (start, head) = (self.start().await?, self.head().await?);
        if head.last_cut.is_none() {
            return Err(Error::NoSuchPoint("the archive has no restorable cut yet".to_owned()));
        }
        Ok(start..=head.number)
    }

    /// They are read until they are deleted, so they need their keys even if they have expired.
    async fn verify_small_objects(&self) -> Result<(), Error> {
        let mut folders = vec![STARTS.to_owned()];
        for series in [MARKS, EVENTS] {
            folders.extend(self.list(series.root).await?.into_iter().map(|folder| folder.name));
        }
        for folder in folders {
            for object in self.list(&folder).await? {
                match self.read(&object.name).await {
                    // Retention may be running.
                    Ok(_) | Err(Error::Missing { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    async fn verify_base(&self, base: &Base, kind: Option<Kind>) -> Result<(), Error> {
        let mut checker = kind.map(|kind| SnapshotChecker::new(base.position.into(), kind));
        let mut reader = BaseReader::new(self, base);
        while let Some(chunk) = reader.next().await? {
            if let Some(checker) = &mut checker {
                let checked = checker.take(&chunk.data, chunk.is_last, &mut |_| {});
                checked.map_err(|reason| reader.corrupt(reason))?;
            }
        }
        Ok(())
    }
}

impl<'a> Pass<'a> {
    fn new(
        archive: &'a Archive,
        kinds: &'a [Kind],
        on_progress: &'a mut dyn FnMut(Verified) -> Result<(), Error>,
    ) -> Pass<'a> {
        Pass { archive, kinds, verified: Verified::default(), seen: BTreeSet::new(), on_progress }
    }

    /// Checks all that the cuts of these manifests need. One of them has the rehearsed cut.
    async fn check_cuts(
        &mut self,
        manifests: RangeInclusive<u64>,
        mut rehearsal: Option<&mut Rehearsal<'_>>,
    ) -> Result<(), Error> {
        if manifests.is_empty() {
            return Ok(());
        }
        let bases = self.check_logs(manifests, rehearsal.as_deref_mut()).await?;
        let replayed = rehearsal.iter().flat_map(|Rehearsal { point, .. }| {
            point
                .cut
                .groups
                .keys()
                .filter_map(|group| point.manifest.streams.get(group)?.base.as_ref())
        });
        let replayed: BTreeSet<String> = replayed.map(|base| base.folder.clone()).collect();
        for (base, kind) in bases.into_values() {
            if !self.seen.insert(base.folder.clone()) {
                continue;
            }
            if !replayed.contains(&base.folder) {
                // A leaderless state has no terms, and no form of snapshots to check here.
                let kind = (base.position.term > 0).then(|| kind_of(self.kinds, kind));
                self.archive.verify_base(&base, kind.transpose()?).await?;
            }
            self.verified.bases += 1;
            self.verified.bytes += base.bytes;
            (self.on_progress)(self.verified)?;
        }
        match rehearsal {
            Some(rehearsal) => rehearsal.replay(self.archive, self.kinds, Spans::InWorkspace).await,
            None => Ok(()),
        }
    }

    /// Returns the bases of these manifests with their kinds, by folder.
    async fn check_logs(
        &mut self,
        manifests: RangeInclusive<u64>,
        mut rehearsal: Option<&mut Rehearsal<'_>>,
    ) -> Result<BTreeMap<String, (Base, u8)>, Error> {
        let (archive, (start, last)) = (self.archive, manifests.into_inner());
        let first = archive.manifest(start).await?.first_needed();
        let (mut ends, mut bases, mut cuts) = (BTreeMap::new(), BTreeMap::new(), 0);
        let mut select = |manifest: &Manifest| {
            if !continues(&mut ends, manifest) {
                let name = archive.full_name(&MANIFESTS.name(manifest.number));
                return Err(Error::corrupt(&name, "it does not continue the manifest before it"));
            }
            if manifest.number >= start {
                cuts += manifest.cuts.len() as u64;
                for stream in manifest.streams.values() {
                    let base = stream.base.clone().filter(|base| base.pieces > 0);
                    bases.extend(base.map(|base| (base.folder.clone(), (base, stream.kind))));
                }
            }
            Ok(vec![true; manifest.spans.len()])
        };
        let mut aside = Verified::default();
        let mut set_aside = |manifest: u64, located: &Located| {
            let span = &located.span;
            let Some(it) = rehearsal.as_mut().filter(|it| it.point.needs(manifest, span)) else {
                return Ok(false);
            };
            aside.entries += span.through.index.saturating_sub(span.after.index);
            aside.bytes += span.bytes as u64;
            (it.on_progress)(Progress::default())?;
            it.workspace.append(span.group, &located.encode()).map(|()| true)
        };
        let mut log = LogReader::new(archive, first..=last, &mut select);
        log.diversion = Some(&mut set_aside);
        while let Some((span, entries)) = log.next().await? {
            self.verified.entries += entries.len() as u64;
            self.verified.bytes += span.bytes as u64;
            (self.on_progress)(self.verified)?;
        }
        self.verified.cuts += cuts;
        self.verified.entries += aside.entries;
        self.verified.bytes += aside.bytes;
        Ok(bases)
    }
}

/// Where a replay finds its spans.
#[derive(Clone, Copy)]
enum Spans {
    InManifests,
    InWorkspace,
}

impl Rehearsal<'_> {
    async fn replay(
        &mut self,
        archive: &Archive,
        kinds: &[Kind],
        spans: Spans,
    ) -> Result<(), Error> {
        let Rehearsal { point, leaderless, store_limits, .. } = *self;
        for &group in point.cut.groups.keys() {
            let (engine, groups) = (&self.workspace.engine()?, [group].into());
            let restore =
                Restore { archive, point, groups, engine, kinds, leaderless, store_limits };
            let mut take = || {
                let unreadable = || Error::Failed("a temporary file was changed".to_owned());
                let record = self.workspace.take(group)?;
                record.map(|record| Located::decode(record).ok_or_else(unreadable)).transpose()
            };
            let spans = matches!(spans, Spans::InWorkspace).then_some(&mut take as Diverted<'_>);
            restore.run_with(spans, self.on_progress, &mut || Ok(())).await?;
        }
        Ok(())
    }
}

/// Whether the spans lead from `ends` to those of this manifest, which become the new `ends`.
pub(crate) fn continues(ends: &mut BTreeMap<u32, Position>, manifest: &Manifest) -> bool {
    let mut spans = manifest.spans.iter();
    let are_joined =
        spans.all(|span| ends.insert(span.group, span.through).is_none_or(|end| end == span.after));
    let are_reached = manifest.streams.iter().all(|(group, stream)| {
        stream.epoch == manifest.number || ends.get(group).is_none_or(|end| *end == stream.end)
    });
    *ends = manifest.streams.iter().map(|(group, stream)| (*group, stream.end)).collect();
    are_joined && are_reached
}
