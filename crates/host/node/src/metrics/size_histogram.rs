//! A histogram of sizes (entries, requests, bytes), with buckets of powers of two.
//!
//! The counterpart of [`crate::Histogram`], which records durations. Each bucket is one atomic.

use crate::metrics::meters::Counter;
use crate::metrics::metric_family::MetricFamily;
use std::sync::atomic::{AtomicU64, Ordering};

/// Bucket bounds are 1, 2, 4 … up to 4 Mi. A last bucket counts larger sizes.
const BUCKETS: usize = 23;

#[derive(Debug, Default)]
pub struct SizeHistogram {
    buckets: [AtomicU64; BUCKETS + 1],
    total: Counter,
}

impl SizeHistogram {
    /// Records one size.
    pub fn record(&self, size: u64) {
        // The smallest n with size <= 2^n.
        let power = (u64::BITS - size.saturating_sub(1).leading_zeros()) as usize;
        self.buckets[power.min(BUCKETS)].fetch_add(1, Ordering::Relaxed);
        self.total.add(size);
    }

    /// Appends itself as the only series of a histogram.
    pub(crate) fn render(&self, family: &mut MetricFamily) {
        let bounds = (0..BUCKETS).map(|power| f64::from(1_u32 << power)).chain([f64::INFINITY]);
        let counts = self.buckets.iter().map(|count| count.load(Ordering::Relaxed));
        family.series(&[], &bounds.zip(counts).collect::<Vec<_>>(), self.total.get());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_hold_their_upper_bound_and_what_is_beyond_all_counts_last() {
        let sizes = SizeHistogram::default();
        for size in [0, 1, 2, 3, 4, 5, u64::from(u32::MAX)] {
            sizes.record(size);
        }
        let mut text = String::new();
        sizes.render(&mut MetricFamily::histogram(&mut text, "x", "Help."));
        for line in [
            "x_bucket{le=\"1\"} 2\n",
            "x_bucket{le=\"2\"} 3\n",
            "x_bucket{le=\"4\"} 5\n",
            "x_bucket{le=\"8\"} 6\n",
            "x_bucket{le=\"4194304\"} 6\n",
            "x_bucket{le=\"+Inf\"} 7\n",
            "x_count 7\n",
        ] {
            assert!(text.contains(line), "{line} in {text}");
        }
    }
}
