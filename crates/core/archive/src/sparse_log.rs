//! Finds the manifests that have entries of rarely written groups, without reading the others.
//!
//! Each manifest says where each log ends. If two manifests agree on that, none between them has
//! entries of the group. So bisection finds k spans among n manifests with about k log(n/k) reads.

use crate::limits::{SMALL_OBJECTS_AHEAD, SPARSE_MANIFESTS};
use crate::{Archive, Error, Manifest, Position};
use std::collections::{BTreeMap, BTreeSet};
use tasks::join::all;

/// Where the logs of the quiet groups end in one manifest.
#[derive(Clone)]
struct Probe {
    number: u64,
    ends: Vec<Option<Position>>,
}

/// By group: the first manifest with entries that are wanted.
type Quiet = BTreeMap<u32, u64>;

impl Archive {
    /// The manifests to read for the logs of these groups up to `last`, ascending.
    pub(crate) async fn manifests_with_logs(
        &self,
        last: &Manifest,
        groups: &BTreeSet<u32>,
    ) -> Result<impl Iterator<Item = u64> + use<>, Error> {
        let (mut quiet, mut dense_from) = (Quiet::new(), last.number + 1);
        for (group, stream) in last.streams.iter().filter(|(group, _)| groups.contains(group)) {
            let Some(since) = stream.log_since else { continue };
            if stream.log_spans.max(1) * SPARSE_MANIFESTS < last.number.saturating_sub(since) {
                quiet.insert(*group, since);
            } else {
                dense_from = dense_from.min(since);
            }
        }
        let mut sparse = BTreeSet::new();
        if let Some(&first) = quiet.values().min().filter(|first| **first < dense_from) {
            match self.bisect(&quiet, first, dense_from - 1).await {
                Ok(found) => sparse = found,
                // A damaged manifest may have had entries. The reader names it.
                Err(error) if error.is_damage() => dense_from = first,
                Err(error) => return Err(error),
            }
        }
        Ok(sparse.into_iter().chain(dense_from..=last.number))
    }

    async fn bisect(&self, quiet: &Quiet, first: u64, last: u64) -> Result<BTreeSet<u64>, Error> {
        let mut found = BTreeSet::from([first]);
        let mut open = vec![(self.probe(quiet, first).await?, self.probe(quiet, last).await?)];
        while !open.is_empty() {
            let mut some = open.split_off(open.len().saturating_sub(SMALL_OBJECTS_AHEAD));
            some.retain(|(early, late)| has_entries(quiet, early, late));
            let adjacent = some.extract_if(.., |(early, late)| late.number <= early.number + 1);
            found.extend(adjacent.map(|(_, late)| late.number));
            let middles = some.iter().map(|(early, late)| early.number.midpoint(late.number));
            let middles = all(middles.map(|number| self.probe(quiet, number))).await;
            for ((early, late), middle) in some.into_iter().zip(middles) {
                let middle = middle?;
                open.extend([(early, middle.clone()), (middle, late)]);
            }
        }
        Ok(found)
    }

    async fn probe(&self, quiet: &Quiet, number: u64) -> Result<Probe, Error> {
        let streams = self.manifest(number).await?.streams;
        let ends = quiet.keys().map(|group| streams.get(group).map(|stream| stream.end));
        Ok(Probe { number, ends: ends.collect() })
    }
}

/// Whether a manifest after `early` and up to `late` can have wanted entries.
fn has_entries(quiet: &Quiet, early: &Probe, late: &Probe) -> bool {
    let mut groups = quiet.values().zip(early.ends.iter().zip(&late.ends));
    // Before a group's first manifest, its log may have had a gap.
    groups.any(|(since, (from, to))| *since <= late.number && (*since > early.number || from != to))
}
