//! Held Ranges: the rows that prepared transactions have read in ranges.
//!
//! Every row that is written is looked up here, so that must not take longer the more ranges there
//! are. Which transaction has read a row is not known here (`held_transactions`).

use crate::span::Span;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Bound;

/// Border → how many ranges cover the rows from there to the next border.
///
/// Invariant: neighbours differ. So as long as there is no range, there is no border.
#[derive(Debug, Default)]
pub(crate) struct HeldRanges(BTreeMap<Bytes, usize>);

impl HeldRanges {
    /// Whether a range covers this row.
    pub(crate) fn cover(&self, key: &[u8]) -> bool {
        self.count_at(Bound::Included(key)) > 0
    }

    pub(crate) fn add(&mut self, range: &Span) {
        self.change(range, |count| *count += 1);
    }

    /// Removes a range that was added.
    pub(crate) fn remove(&mut self, range: &Span) {
        self.change(range, |count| *count -= 1);
    }

    fn count_at(&self, until: Bound<&[u8]>) -> usize {
        let before = self.0.range::<[u8], _>((Bound::Unbounded, until)).next_back();
        before.map_or(0, |(_, count)| *count)
    }

    fn change(&mut self, range: &Span, change: impl Fn(&mut usize)) {
        if range.is_empty() {
            return;
        }
        let borders = [&range.start, &range.end];
        for border in borders {
            let count = self.count_at(Bound::Included(border));
            // The key may be a part of a large log entry.
            self.0.entry(Bytes::copy_from_slice(border)).or_insert(count);
        }
        let inside = self.0.range_mut::<Bytes, _>(&range.start..&range.end);
        inside.for_each(|(_, count)| change(count));
        for border in borders {
            if self.0[border] == self.count_at(Bound::Excluded(border)) {
                self.0.remove(border);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Few and short, so that ranges meet.
    fn key() -> impl Strategy<Value = Bytes> {
        prop::collection::vec(0..3_u8, 0..4).prop_map(Bytes::from)
    }

    proptest! {
        #[test]
        fn a_row_is_covered_as_long_as_a_range_has_it(
            steps in prop::collection::vec((key(), key(), any::<prop::sample::Index>()), 1..20),
            rows in prop::collection::vec(key(), 1..9),
        ) {
            let (mut ranges, mut list) = (HeldRanges::default(), Vec::new());
            for (start, end, place) in steps {
                let range = Span { start, end };
                ranges.add(&range);
                list.push(range);
                if list.len() > 4 {
                    ranges.remove(&list.swap_remove(place.index(list.len())));
                }
                for row in &rows {
                    prop_assert_eq!(ranges.cover(row), list.iter().any(|one| one.contains(row)));
                }
            }
            list.iter().for_each(|range| ranges.remove(range));
            prop_assert!(ranges.0.is_empty());
        }
    }
}
