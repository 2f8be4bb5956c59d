//! Finds the cut for a time, a number or a mark, by a binary search over the manifests.

use crate::{Archive, Cut, CutName, Error, Gap, Manifest, Note};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Manifests that a search keeps for the next one.
const CACHED_MANIFESTS: usize = 256;
/// Damaged manifests at the end of the archive that a search passes over.
const DAMAGED_HEADS_MAX: usize = 1000;

/// The instant that an operator asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    Latest,
    /// The last cut that had ended by then, in milliseconds since 1970.
    Time(u64),
    Cut(u64),
    Mark(String),
}

/// A cut with the manifest that says how to restore it.
#[derive(Clone, Debug)]
pub struct Point {
    pub manifest: Arc<Manifest>,
    pub cut: Cut,
}

/// What an archive can restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    pub first: CutName,
    pub last: CutName,
    /// The latest gaps between them.
    pub gaps: Vec<Gap>,
}

impl Archive {
    /// `None` before the first cut.
    pub async fn extent(&self) -> Result<Option<Extent>, Error> {
        let mut search = Search::new(self).await?;
        let start = search.start;
        loop {
            match search.extent().await {
                // The cuts of a damaged manifest cannot be restored, but later ones may.
                Err(error) if error.is_damage() && search.start < search.head.number => {
                    search.start = search.head.number.min(2 * search.start + 1 - start);
                }
                extent => return extent,
            }
        }
    }

    /// If the newest manifests are damaged, the cuts before them are found, but not as the latest.
    pub async fn find(&self, target: &Target) -> Result<Point, Error> {
        let damage = match Search::new(self).await {
            Err(damage @ Error::Corrupt { .. }) if *target != Target::Latest => damage,
            search => return self.find_in(search?, target).await,
        };
        let start = self.start().await?;
        for number in (start..self.head_number().await?).rev().take(DAMAGED_HEADS_MAX) {
            let search = match self.manifest(number).await {
                Err(Error::Corrupt { .. } | Error::Missing { .. }) => continue,
                head => Search::up_to(self, start, head?),
            };
            match self.find_in(search, target).await {
                Err(Error::NoSuchPoint(_)) => break,
                found => return found,
            }
        }
        Err(damage)
    }

    async fn find_in(&self, mut search: Search<'_>, target: &Target) -> Result<Point, Error> {
        let Some(last) = search.head.last_cut else {
            return Err(Error::NoSuchPoint("the archive has no restorable cut yet".to_owned()));
        };
        let found = match target {
            Target::Latest => Some(last),
            Target::Cut(number) => search.cut(*number).await?,
            Target::Mark(name) => match self.mark(name).await? {
                // Numbers are used again if the store has lost its newest manifests.
                Some(Note { cut, time_ms, .. }) => {
                    search.cut(cut.unwrap_or(0)).await?.filter(|cut| cut.time_ms == time_ms)
                }
                None => {
                    return Err(Error::NoSuchPoint(format!("the archive has no mark {name:?}")));
                }
            },
            Target::Time(time_ms) => search.around_time(*time_ms).await?.at(*time_ms)?,
        };
        let Some(name) = found else {
            let first = search.extent().await?.map_or(last, |extent| extent.first);
            return Err(Error::NoSuchPoint(format!(
                "that is outside the archive, which can restore from {first} to {last}"
            )));
        };
        let manifest = search.manifest(name.manifest).await?;
        let cut = manifest.cuts.iter().find(|cut| cut.number == name.number).cloned();
        let cut = cut.ok_or_else(|| Error::Missing { object: name.to_string() })?;
        Ok(Point { manifest, cut })
    }
}

/// Two consecutive cuts that have not expired.
pub(crate) struct Around {
    pub(crate) before: Option<CutName>,
    after: Option<CutName>,
    is_gap: bool,
}

impl Around {
    /// The cut that stands for a time between them. `None` outside the archive.
    fn at(self, time_ms: u64) -> Result<Option<CutName>, Error> {
        match (self.before, self.after) {
            (Some(before), _) if before.time_ms == time_ms => Ok(Some(before)),
            (Some(before), Some(after)) if self.is_gap => Err(Error::NoSuchPoint(format!(
                "that time is in a gap of the archive; restore {before} or {after}"
            ))),
            (before, after) => Ok(after.and(before)),
        }
    }
}

pub(crate) struct Search<'a> {
    archive: &'a Archive,
    pub(crate) start: u64,
    pub(crate) head: Arc<Manifest>,
    cache: BTreeMap<u64, Arc<Manifest>>,
}

impl Search<'_> {
    pub(crate) async fn new(archive: &Archive) -> Result<Search<'_>, Error> {
        Ok(Search::up_to(archive, archive.start().await?, archive.head().await?))
    }

    fn up_to(archive: &Archive, start: u64, head: Manifest) -> Search<'_> {
        let head = Arc::new(head);
        Search { archive, start, cache: [(head.number, Arc::clone(&head))].into(), head }
    }

    pub(crate) async fn manifest(&mut self, number: u64) -> Result<Arc<Manifest>, Error> {
        if !self.cache.contains_key(&number) {
            if self.cache.len() >= CACHED_MANIFESTS {
                self.cache.clear();
            }
            self.cache.insert(number, Arc::new(self.archive.manifest(number).await?));
        }
        Ok(Arc::clone(&self.cache[&number]))
    }

    /// The number of the first manifest that is late, or the one after the range. A damaged
    /// manifest counts as late, so that it does not hide the cuts before it.
    pub(crate) async fn first_late(
        &mut self,
        range: RangeInclusive<u64>,
        is_late: &(dyn Fn(&Manifest) -> bool + Sync),
    ) -> Result<u64, Error> {
        let (mut low, mut high) = (*range.start(), range.end() + 1);
        while low < high {
            let middle = low.midpoint(high);
            let mut probe = middle;
            // Neither may it hide later cuts, which can have newer bases.
            let is_early = loop {
                match self.manifest(probe).await {
                    Ok(manifest) => break !is_late(&manifest),
                    Err(error @ Error::Unavailable(_)) => return Err(error),
                    Err(_) => probe += (probe - middle).max(1),
                }
                if probe >= high {
                    break false;
                }
            };
            (low, high) = if is_early { (probe + 1, high) } else { (low, middle) };
        }
        Ok(low)
    }

    /// If the clock was set back, the latest era counts that had begun at this time.
    pub(crate) async fn around_time(&mut self, time_ms: u64) -> Result<Around, Error> {
        let mut last = Arc::clone(&self.head);
        loop {
            let first = last.era.max(self.start);
            let around = self.around(first..=last.number, &|cut| cut.time_ms > time_ms).await?;
            if around.before.is_some() || first == self.start {
                return Ok(around);
            }
            last = self.manifest(first - 1).await?;
        }
    }

    async fn cut(&mut self, number: u64) -> Result<Option<CutName>, Error> {
        let found = self.first_cut_from(number).await?;
        Ok(found.filter(|cut| cut.number == number))
    }

    async fn first_cut_from(&mut self, number: u64) -> Result<Option<CutName>, Error> {
        Ok(self.around(self.start..=self.head.number, &|cut| cut.number >= number).await?.after)
    }

    /// The first cut of this manifest or of a later one.
    pub(crate) async fn first_cut_since(
        &mut self,
        manifest: u64,
    ) -> Result<Option<CutName>, Error> {
        Ok(self.around(manifest..=self.head.number, &|cut| cut.manifest >= manifest).await?.after)
    }

    async fn extent(&mut self) -> Result<Option<Extent>, Error> {
        let ends = self.first_cut_from(0).await?.zip(self.head.last_cut);
        Ok(ends.map(|(first, last)| {
            let gaps = self.head.gaps.iter().filter(|gap| gap.until_ms > first.time_ms);
            Extent { first, last, gaps: gaps.copied().collect() }
        }))
    }

    /// The last cut in these manifests that is not late, and the first one that is.
    async fn around(
        &mut self,
        range: RangeInclusive<u64>,
        is_late: &(dyn Fn(CutName) -> bool + Sync),
    ) -> Result<Around, Error> {
        let number = self.first_late(range.clone(), &|it| it.last_cut.is_some_and(is_late)).await?;
        let mut around = Around { before: None, after: None, is_gap: false };
        if number > *range.start() {
            around.before = self.manifest(number - 1).await?.last_cut;
        }
        if range.contains(&number) {
            let manifest = self.manifest(number).await?;
            for cut in &manifest.cuts {
                let name = manifest.name_of(cut);
                if is_late(name) {
                    return Ok(Around { after: Some(name), is_gap: cut.follows_gap, ..around });
                }
                around.before = Some(name);
            }
        }
        Ok(around)
    }
}

/// A time in the form of RFC 3339, in UTC and with milliseconds.
#[must_use]
pub fn format_time(time_ms: u64) -> String {
    let time = jiff::Timestamp::from_millisecond(time_ms.try_into().unwrap_or(i64::MAX));
    format!("{:.3}", time.unwrap_or(jiff::Timestamp::MAX))
}

impl std::fmt::Display for CutName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "cut:{} ({})", self.number, format_time(self.time_ms))
    }
}
