//! Range Sizes: measures ranges of rows, for splits and merges by size.
//!
//! Groups count bytes by storage. So rows are read only to find the key for a split, and where a
//! group has several ranges of one storage. Nothing is read again while that count stays the same.

use crate::limits::{MEASURED_BYTES, MEASUREMENT_ROUNDS};
use crate::sharding::balancer::read;
use bytes::Bytes;
use clocks::GroupId;
use sql_rows::{Reader, Span};
use sql_transactions::{SizeBalance, detach, is_detached};
use std::collections::BTreeMap;
use tasks::Host;

/// The last measurement of each detached range that needed one.
#[derive(Default)]
pub(crate) struct RangeSizes(BTreeMap<(GroupId, Span), Measurement>);

#[derive(Clone, Copy)]
struct Measurement {
    small: Option<u64>,
    /// The most bytes that the group has counted for the storage since; for a small range, the
    /// bytes at that time.
    counted: u64,
    round: u64,
}

impl Measurement {
    /// The same, unless the storage has changed by `step` bytes in the direction that matters.
    /// Writes to its other ranges can hide a change, so any difference counts after a long time.
    fn kept(self, counted: u64, step: u64, round: u64) -> Option<Measurement> {
        let is_old = round >= self.round + MEASUREMENT_ROUNDS && counted != self.counted;
        let compared = if self.small.is_some() { self.counted } else { self.counted.max(counted) };
        let is_valid = !is_old && compared.abs_diff(counted) <= step;
        is_valid.then_some(Measurement { counted: compared, ..self })
    }
}

impl RangeSizes {
    /// Notes the bytes of small detached ranges. It reads about as much as one of them may have,
    /// and leaves the others to later calls.
    pub(crate) async fn find_small(
        &mut self,
        host: &dyn Host,
        balance: &mut SizeBalance,
        round: u64,
    ) -> Result<(), String> {
        let (limit, unit) = (balance.small_bytes(), balance.unit);
        let (before, mut budget) = (std::mem::take(&mut self.0), limit);
        for (storage, ranges) in &mut balance.ranges {
            let groups: Vec<GroupId> = ranges.iter().map(|range| range.group).collect();
            for range in ranges.iter_mut().filter(|range| is_detached(&range.span)) {
                let counted = balance.groups[&range.group].bytes.get(storage).copied().unwrap_or(0);
                let is_alone = groups.iter().filter(|group| **group == range.group).count() == 1;
                if is_alone || counted == 0 {
                    range.small = (counted < limit).then_some(counted);
                    continue;
                }
                let key = (range.group, range.span.clone());
                let kept = before.get(&key).and_then(|last| last.kept(counted, limit / 8, round));
                let measurement = match kept {
                    Some(kept) => kept,
                    None if budget == 0 => continue,
                    None => {
                        let found = first_rows(host, range.group, &range.span, limit, unit).await?;
                        let small = found.is_all.then_some(found.bytes);
                        budget = budget.saturating_sub(small.unwrap_or(limit));
                        Measurement { small, counted, round }
                    }
                };
                range.small = measurement.small;
                self.0.insert(key, measurement);
            }
        }
        Ok(())
    }
}

/// The first rows of these ranges, of at most `bytes` together, as detached ranges.
pub(crate) async fn split_off(
    host: &dyn Host,
    group: GroupId,
    ranges: &[Span],
    mut bytes: u64,
    unit: u64,
) -> Result<Vec<Span>, String> {
    let mut spans = Vec::new();
    for range in ranges {
        let found = first_rows(host, group, range, bytes, unit).await?;
        bytes -= found.bytes;
        spans.extend(found.last.and_then(|last| match found.is_all && is_detached(range) {
            true => Some(range.clone()),
            false => detach(range, &last),
        }));
        if !found.is_all {
            break;
        }
    }
    Ok(spans)
}

#[derive(Default)]
struct FirstRows {
    bytes: u64,
    last: Option<Bytes>,
    /// Whether the span has no other rows.
    is_all: bool,
}

/// The first rows of a span that have at most `limit` bytes. No read holds a snapshot for long.
async fn first_rows(
    host: &dyn Host,
    group: GroupId,
    span: &Span,
    limit: u64,
    unit: u64,
) -> Result<FirstRows, String> {
    let (mut found, mut rest) = (FirstRows::default(), span.clone());
    loop {
        let (span, page) = (rest.clone(), MEASURED_BYTES.min(unit.div_ceil(4)));
        let sizes = read(host, move |engine| Reader::open(engine, group)?.row_sizes(&span, page));
        let sizes = sizes.await?;
        let Some((last, _)) = sizes.last() else { return Ok(FirstRows { is_all: true, ..found }) };
        rest.start = Span::key(last).end;
        for (key, bytes) in sizes.into_iter().filter(|(_, bytes)| *bytes > 0) {
            if found.bytes + bytes > limit {
                return Ok(found);
            }
            (found.bytes, found.last) = (found.bytes + bytes, Some(key));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_measured_again_only_if_its_storage_has_changed() {
        let large = Measurement { small: None, counted: 100, round: 0 };
        assert!(large.kept(100, 10, 9 * MEASUREMENT_ROUNDS).is_some(), "at rest");
        assert!(large.kept(99, 10, MEASUREMENT_ROUNDS - 1).is_some());
        assert!(large.kept(99, 10, MEASUREMENT_ROUNDS).is_none());
        let grown = large.kept(500, 10, 1).expect("growth makes no range small");
        assert!(grown.kept(489, 10, 2).is_none());
        assert!(Measurement { small: Some(5), ..large }.kept(111, 10, 1).is_none());
    }
}
