//! Verify: reads every object that a kept cut needs, and checks that the logs have no holes.
//!
//! Not here: replaying them and comparing hashes (`restore`).

use crate::downloads::{BaseReader, LogReader};
use crate::layout::{EVENTS, MANIFESTS, MARKS, STARTS};
use crate::restore::kind_of;
use crate::{Archive, Base, Error, Manifest, Position};
use std::collections::BTreeMap;
use store::{Kind, SnapshotChecker};

/// What was read. Bytes are uncompressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    pub cuts: u64,
    pub bases: u64,
    pub entries: u64,
    pub bytes: u64,
}

impl Archive {
    /// Ends at the first object that is missing or corrupt.
    pub async fn verify(
        &self,
        kinds: &[Kind],
        on_progress: &mut dyn FnMut(Verified),
    ) -> Result<Verified, Error> {
        let (start, head, mut verified) =
            (self.start().await?, self.head().await?, Verified::default());
        if head.last_cut.is_none() {
            return Err(Error::NoSuchPoint("the archive has no restorable cut yet".to_owned()));
        }
        let first = self.manifest(start).await?.first_needed();
        let (mut ends, mut bases, mut cuts) = (BTreeMap::new(), BTreeMap::new(), 0);
        let mut select = |manifest: &Manifest| {
            if !continues(&mut ends, manifest) {
                let name = self.full_name(&MANIFESTS.name(manifest.number));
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
        let mut log = LogReader::new(self, first..=head.number, &mut select);
        while let Some((span, entries)) = log.next().await? {
            verified.entries += entries.len() as u64;
            verified.bytes += span.bytes as u64;
            on_progress(verified);
        }
        for (base, kind) in bases.values() {
            // A leaderless state has no terms, and no form of snapshots that could be checked here.
            let kind = (base.position.term > 0).then(|| kind_of(kinds, *kind)).transpose()?;
            self.verify_base(base, kind).await?;
            (verified.bases, verified.bytes) = (verified.bases + 1, verified.bytes + base.bytes);
            on_progress(verified);
        }
        self.verify_small_objects().await?;
        Ok(Verified { cuts, ..verified })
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
