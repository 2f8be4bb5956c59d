//! Retention: old cuts expire first, and what only they need is deleted after a grace period.
//!
//! Invariants: the newest cut stays, and so does all that a kept cut needs. No wall clock is read.
//! Any number of runs may overlap, or end at any point. Only [`Archive::expire_now`] can delete
//! cuts before they are marked as expired, since a full store takes no mark.

use crate::archive::Listed;
use crate::layout::{self, BASES, EVENTS, LOGS, MANIFESTS, MARKS, STARTS, Series};
use crate::limits::{SMALL_OBJECTS_AHEAD, milliseconds};
use crate::manifest::encode;
use crate::points::Search;
use crate::{Archive, Error, Manifest};
use bytes::Bytes;
use mutants::{Bug, planted};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tasks::join::all;

/// Says that the cuts before a manifest have expired.
#[derive(Serialize, Deserialize)]
struct Start {
    /// When they expired.
    uptime_ms: u64,
}

impl Archive {
    /// Expires the cuts that are older than `keep`, and returns how many objects it has deleted.
    /// `salt` must be random.
    pub async fn expire(&self, keep: Duration, grace: Duration, salt: u128) -> Result<u64, Error> {
        let mut search = Search::new(self).await?;
        let uptime_ms = search.head.uptime_ms;
        if let Some(first) = first_kept(&mut search, keep).await? {
            let (name, sealed) = self.sealed_start(first, uptime_ms, salt);
            self.create(&name, sealed).await?;
        }
        let (mut starts, mut deletion) = (self.list(STARTS).await?, Deletion::new(self));
        while let Some(listed) = starts.pop() {
            let (start, _): (Start, _) = self.read_value(&listed.name).await?;
            if uptime_ms.saturating_sub(start.uptime_ms) >= milliseconds(grace.min(keep)) {
                let first = search.manifest(listed.number).await?;
                let bases_of = if planted(Bug::NeededBaseExpired) { &search.head } else { &first };
                deletion.delete_all(&starts).await?;
                deletion.delete_bases(bases_of).await?;
                deletion.delete_series(&first, &search.head).await?;
                break;
            }
        }
        Ok(deletion.deleted)
    }

    /// The same without a grace period, and also in a store that takes no further object. Restores
    /// of the expired cuts that are under way fail. After an error, it has to be repeated.
    pub async fn expire_now(&self, keep: Duration, salt: u128) -> Result<u64, Error> {
        let mut search = Search::new(self).await?;
        if search.head.last_cut.is_none() {
            return Ok(0);
        }
        let marked = search.start;
        // An earlier run may have ended before it could write its mark.
        search.start = marked.max(self.oldest_manifest().await?);
        let first = first_kept(&mut search, keep).await?.unwrap_or(search.start);
        let (first, mut deletion) = (search.manifest(first).await?, Deletion::new(self));
        deletion.unwritten = (first.number > marked)
            .then(|| self.sealed_start(first.number, search.head.uptime_ms, salt));
        deletion.delete_bases(&first).await?;
        deletion.delete_series(&first, &search.head).await?;
        deletion.write_start().await?;
        let mut starts = self.list(STARTS).await?;
        starts.retain(|start| start.number < first.number);
        deletion.delete_all(&starts).await?;
        Ok(deletion.deleted)
    }

    fn sealed_start(&self, first: u64, uptime_ms: u64, salt: u128) -> (String, Bytes) {
        let name = layout::start(first);
        let sealed = self.seal(&name, salt, &encode(&Start { uptime_ms }, &[]));
        (name, sealed)
    }

    async fn oldest_manifest(&self) -> Result<u64, Error> {
        for folder in self.list(MANIFESTS.root).await? {
            if let Some(first) = self.list(&folder.name).await?.first() {
                return Ok(first.number);
            }
        }
        Ok(0)
    }
}

/// The first manifest whose cuts stay, if earlier ones expire now.
async fn first_kept(search: &mut Search<'_>, keep: Duration) -> Result<Option<u64>, Error> {
    let (start, last, uptime_ms) = (search.start, search.head.number, search.head.uptime_ms);
    let is_kept = |it: &Manifest| it.uptime_ms.saturating_add(milliseconds(keep)) > uptime_ms;
    let kept = search.first_late(start..=last, &is_kept).await?;
    if kept == start {
        return Ok(None);
    }
    // The last cut before the retention time stands for its beginning.
    let cut = search.manifest(kept - 1).await?.last_cut;
    Ok(cut.map(|cut| cut.manifest).filter(|manifest| *manifest > start))
}

/// One run's deletions.
struct Deletion<'a> {
    archive: &'a Archive,
    deleted: u64,
    /// The name and content of a `Start` that the store has yet to take.
    unwritten: Option<(String, Bytes)>,
    /// It is offered again after so many deletions.
    next_attempt: u64,
}

impl Deletion<'_> {
    fn new(archive: &Archive) -> Deletion<'_> {
        Deletion { archive, deleted: 0, unwritten: None, next_attempt: 0 }
    }

    /// Deletes the bases that were ordered before those of `first`, finished or not.
    async fn delete_bases(&mut self, first: &Manifest) -> Result<(), Error> {
        for group in self.archive.list(BASES).await? {
            let stream = u32::try_from(group.number).ok().and_then(|id| first.streams.get(&id));
            let kept_from = stream.map_or(first.number, |stream| {
                stream.base.as_ref().map_or(stream.epoch, |base| base.ordered)
            });
            for base in self.archive.list(&group.name).await? {
                if base.number < kept_from {
                    self.delete_all(&self.archive.list(&base.name).await?).await?;
                }
            }
        }
        Ok(())
    }

    async fn delete_series(&mut self, first: &Manifest, head: &Manifest) -> Result<(), Error> {
        let number = first.first_needed();
        // If the clock was set back since, newer notes may have earlier times.
        let cut = first.cuts.first().filter(|_| first.era == head.era);
        let time_ms = cut.map_or(0, |cut| cut.time_ms);
        for (series, end) in
            [(LOGS, number), (MANIFESTS, number), (EVENTS, time_ms), (MARKS, time_ms)]
        {
            self.delete_before(series, end).await?;
        }
        Ok(())
    }

    async fn delete_before(&mut self, series: Series, end: u64) -> Result<(), Error> {
        for folder in self.archive.list(series.root).await? {
            if folder.number < end {
                let mut objects = self.archive.list(&folder.name).await?;
                objects.retain(|object| object.number < end);
                self.delete_all(&objects).await?;
            }
        }
        Ok(())
    }

    async fn delete_all(&mut self, objects: &[Listed]) -> Result<(), Error> {
        for some in objects.chunks(SMALL_OBJECTS_AHEAD) {
            // Nodes take the freed space too, so the mark must not wait for the end.
            if self.deleted >= self.next_attempt {
                self.next_attempt = 2 * self.deleted + 1;
                drop(self.write_start().await);
            }
            let deletions: Vec<_> = some.iter().map(|it| self.archive.delete(&it.name)).collect();
            all(deletions).await.into_iter().collect::<Result<(), _>>()?;
            self.deleted += some.len() as u64;
        }
        Ok(())
    }

    async fn write_start(&mut self) -> Result<(), Error> {
        if let Some((name, sealed)) = self.unwritten.clone() {
            self.archive.create(&name, sealed).await?;
            self.unwritten = None;
        }
        Ok(())
    }
}
