//! Computes the RTO and RPO of a service for a fault, and judges those of a lost region.
//!
//! Not here: the effect on etcd's clients (`fault_effect`), recording (`service_log`).

use std::collections::BTreeMap;
use std::ops::Range;

use serde::Serialize;

use crate::chaos::chaos_plan::Fault;
use crate::chaos::fault_effect::{self, Window};
use crate::chaos::journal::{BUCKET_MS, FaultRecord, milliseconds};
use crate::loads::region_probe::{AVAILABLE, STRONG};
use crate::loads::service_log::ServiceRecord;
use crate::verdicts::verdict::{Verdict, shortened};

/// What a lost region may cost. The promise of [`judge_regions`] names both.
const REGION_RPO_MS: u64 = 5_000;
const REGION_RTO_MS: u64 = 30_000;

/// What one fault did to one service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct ServiceEffect {
    /// Longest time between two successful operations; null: none succeeded afterwards.
    pub(crate) rto_ms: Option<u64>,
    /// Number of acknowledged operations that are gone.
    pub(crate) lost: usize,
    /// Time from the oldest of them to the fault, or to the newest if that came later.
    pub(crate) rpo_ms: u64,
}

/// A service over the whole run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct ServiceTotals {
    pub(crate) acknowledged: usize,
    pub(crate) failed: usize,
    pub(crate) lost: usize,
    pub(crate) doubled: usize,
    /// The quarters of a second in which an operation ended.
    pub(crate) timeline: Vec<ServiceBucket>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(crate) struct ServiceBucket {
    pub(crate) from_ms: u64,
    pub(crate) acknowledged: usize,
    pub(crate) failed: usize,
}

/// The fault answers for the losses of operations that were acknowledged within `blamed`.
pub(crate) fn effect(record: &ServiceRecord, window: Window, blamed: &Range<u64>) -> ServiceEffect {
    let lost = record.lost.values().flatten().copied().filter(|at| blamed.contains(at));
    let newest = lost.clone().fold(window.began, u64::max);
    ServiceEffect {
        rto_ms: fault_effect::recovery_time(&record.acknowledged, window).map(milliseconds),
        lost: lost.clone().count(),
        rpo_ms: lost.min().map_or(0, |oldest| (newest - oldest).div_ceil(1_000_000).max(1)),
    }
}

pub(crate) fn totals(record: &ServiceRecord) -> ServiceTotals {
    let mut buckets: BTreeMap<u64, ServiceBucket> = BTreeMap::new();
    let successes = record.acknowledged.iter().map(|at| (*at, true));
    for (at, is_success) in successes.chain(record.failed.iter().map(|at| (*at, false))) {
        let from_ms = milliseconds(at) / BUCKET_MS * BUCKET_MS;
        let empty = ServiceBucket { from_ms, ..ServiceBucket::default() };
        let bucket = buckets.entry(from_ms).or_insert(empty);
        bucket.acknowledged += usize::from(is_success);
        bucket.failed += usize::from(!is_success);
    }
    ServiceTotals {
        acknowledged: record.acknowledged.len(),
        failed: record.failed.len(),
        lost: record.lost.len(),
        doubled: record.doubled.len(),
        timeline: buckets.into_values().collect(),
    }
}

/// `None` if no region was lost.
pub(crate) fn judge_regions(faults: &[FaultRecord]) -> Option<Verdict> {
    let losses = faults.iter().filter(|fault| fault.fault == Fault::RegionLoss);
    let mut complaints = Vec::new();
    for fault in losses.clone() {
        for data in [STRONG, AVAILABLE] {
            let complaint = match fault.services.get(data) {
                None | Some(ServiceEffect { rto_ms: None, .. }) => "took no write again".to_owned(),
                Some(ServiceEffect { rto_ms: Some(ms), .. }) if *ms >= REGION_RTO_MS => {
                    format!("took no write for {ms} ms")
                }
                Some(ServiceEffect { lost, rpo_ms, .. })
                    if *rpo_ms >= REGION_RPO_MS || (data == STRONG && *lost > 0) =>
                {
                    format!("lost {lost} writes of {rpo_ms} ms")
                }
                Some(_) => continue,
            };
            complaints.push(format!("at {} s, {data} {complaint}", fault.began_ms / 1000));
        }
    }
    let promise = "after a region is lost, writes resume in 30 s; strong data loses nothing, and \
                   active-active data less than 5 s";
    let checked = losses.count();
    (checked > 0).then(|| Verdict::new("regions", promise, checked, shortened(complaints)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chaos::journal;
    use crate::loads::service_log::ServiceLog;

    const MS: u64 = 1_000_000;

    #[test]
    fn the_rpo_reaches_back_to_the_oldest_lost_operation() {
        let (began, ended, recovered) = (1000 * MS, 1500 * MS, 1600 * MS);
        let window = Window { calm_from: 0, began, ended, recovered, calm_until: 2000 * MS };
        let log = ServiceLog::default();
        for at in [100, 940, 980, 1700, 2100] {
            log.acknowledged("orders", Some(&at.to_string()), at * MS);
        }
        log.failed("orders", 1720 * MS);
        ["940", "980", "2100"].into_iter().for_each(|id| log.lost("orders", id));
        let record = &log.take()["orders"];
        let expected = ServiceEffect { rto_ms: Some(720), lost: 2, rpo_ms: 60 };
        assert_eq!(effect(record, window, &(0..2000 * MS)), expected);
        let totals = totals(record);
        assert_eq!((totals.acknowledged, totals.lost, totals.timeline.len()), (5, 3, 4));
        assert_eq!(totals.timeline[2], ServiceBucket { from_ms: 1500, acknowledged: 1, failed: 1 });
    }

    #[test]
    fn a_lost_region_may_cost_only_available_data_and_only_a_little() {
        let complaints = |strong, available| {
            let mut faults = journal::tests::example().faults;
            assert_eq!(judge_regions(&faults), None);
            faults[0].fault = Fault::RegionLoss;
            faults[0].services =
                [(STRONG.to_owned(), strong), (AVAILABLE.to_owned(), available)].into();
            judge_regions(&faults).expect("a region was lost").complaints
        };
        let whole = ServiceEffect { rto_ms: Some(29_999), lost: 0, rpo_ms: 0 };
        let little = ServiceEffect { lost: 2, rpo_ms: 4_999, ..whole };
        assert!(complaints(whole, little).is_empty());
        assert_eq!(complaints(little, whole), ["at 1 s, strong data lost 2 writes of 4999 ms"]);
        assert_eq!(complaints(whole, ServiceEffect { rpo_ms: 5_000, ..little }).len(), 1);
        let late = ServiceEffect { rto_ms: Some(30_000), ..whole };
        assert_eq!(complaints(late, ServiceEffect { rto_ms: None, ..whole }).len(), 2);
    }
}
