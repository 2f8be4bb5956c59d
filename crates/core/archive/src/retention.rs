//! Retention: old cuts expire first, and what only they need is deleted after a grace period.
//!
//! Invariants: the newest cut stays, and so does all that a kept cut needs. No wall clock is read.
//! Any number of runs may overlap, or end at any point.

use crate::archive::Listed;
use crate::layout::{self, BASES, EVENTS, LOGS, MANIFESTS, MARKS, STARTS, Series};
use crate::limits::{SMALL_OBJECTS_AHEAD, milliseconds};
use crate::manifest::encode;
use crate::points::Search;
use crate::{Archive, Error, Manifest};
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
        let (start, last, uptime_ms) = (search.start, search.head.number, search.head.uptime_ms);
        let is_kept = |it: &Manifest| it.uptime_ms.saturating_add(milliseconds(keep)) > uptime_ms;
        let kept = search.first_late(start..=last, &is_kept).await?;
        // The last cut before the retention time stands for its beginning.
        if kept > start
            && let Some(cut) = search.manifest(kept - 1).await?.last_cut
            && cut.manifest > start
        {
            let name = layout::start(cut.manifest);
            self.create(&name, self.seal(&name, salt, &encode(&Start { uptime_ms }, &[]))).await?;
        }
        let mut starts = self.list(STARTS).await?;
        while let Some(listed) = starts.pop() {
            let (start, _): (Start, _) = self.read_value(&listed.name).await?;
            if uptime_ms.saturating_sub(start.uptime_ms) >= milliseconds(grace.min(keep)) {
                let first = search.manifest(listed.number).await?;
                let bases_of = if planted(Bug::NeededBaseExpired) { &search.head } else { &first };
                let deleted = self.delete_all(&starts).await? + self.delete_bases(bases_of).await?;
                return Ok(deleted + self.delete_series(&first, &search.head).await?);
            }
        }
        Ok(0)
    }

    /// Deletes the bases that were ordered before those of `first`, finished or not.
    async fn delete_bases(&self, first: &Manifest) -> Result<u64, Error> {
        let mut deleted = 0;
        for group in self.list(BASES).await? {
            let stream = u32::try_from(group.number).ok().and_then(|id| first.streams.get(&id));
            let kept_from = stream.map_or(first.number, |stream| {
                stream.base.as_ref().map_or(stream.epoch, |base| base.ordered)
            });
            for base in self.list(&group.name).await? {
                if base.number < kept_from {
                    deleted += self.delete_all(&self.list(&base.name).await?).await?;
                }
            }
        }
        Ok(deleted)
    }

    async fn delete_series(&self, first: &Manifest, head: &Manifest) -> Result<u64, Error> {
        let number = first.first_needed();
        // If the clock was set back since, newer notes may have earlier times.
        let cut = first.cuts.first().filter(|_| first.era == head.era);
        let time_ms = cut.map_or(0, |cut| cut.time_ms);
        let mut deleted = 0;
        for (series, end) in
            [(LOGS, number), (MANIFESTS, number), (EVENTS, time_ms), (MARKS, time_ms)]
        {
            deleted += self.delete_before(series, end).await?;
        }
        Ok(deleted)
    }

    async fn delete_before(&self, series: Series, end: u64) -> Result<u64, Error> {
        let mut deleted = 0;
        for folder in self.list(series.root).await? {
            if folder.number < end {
                let mut objects = self.list(&folder.name).await?;
                objects.retain(|object| object.number < end);
                deleted += self.delete_all(&objects).await?;
            }
        }
        Ok(deleted)
    }

    async fn delete_all(&self, objects: &[Listed]) -> Result<u64, Error> {
        for some in objects.chunks(SMALL_OBJECTS_AHEAD) {
            let deletions: Vec<_> = some.iter().map(|object| self.delete(&object.name)).collect();
            all(deletions).await.into_iter().collect::<Result<(), _>>()?;
        }
        Ok(objects.len() as u64)
    }
}
