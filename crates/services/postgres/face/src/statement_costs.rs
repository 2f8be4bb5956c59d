//! What statements have cost on this node, by their text without literals.

use sql::StatementCost;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Most statements that are told apart.
const STATEMENTS_MAX: usize = 2_000;

/// Longer texts are mostly data, and are counted together.
const TEXT_BYTES_MAX: usize = 4 << 10;

const OTHERS: &str = "(others)";

#[derive(Default)]
pub(crate) struct StatementCosts {
    by_text: Mutex<HashMap<Arc<str>, Cost>>,
}

#[derive(Clone, Copy, Default)]
struct Cost {
    calls: u64,
    failed: u64,
    total: Duration,
    longest: Duration,
}

impl Cost {
    fn add(&mut self, took: Duration, has_failed: bool) {
        self.calls += 1;
        self.failed += u64::from(has_failed);
        self.total += took;
        self.longest = self.longest.max(took);
    }
}

impl StatementCosts {
    pub(crate) fn add(&self, text: &Arc<str>, took: Duration, has_failed: bool) {
        let mut by_text = self.by_text.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cost) = by_text.get_mut(text) {
            return cost.add(took, has_failed);
        }
        let is_told_apart = text.len() <= TEXT_BYTES_MAX && by_text.len() < STATEMENTS_MAX;
        let text = if is_told_apart { Arc::clone(text) } else { Arc::from(OTHERS) };
        by_text.entry(text).or_default().add(took, has_failed);
    }

    /// The most expensive first.
    pub(crate) fn all(&self) -> Vec<StatementCost> {
        let by_text = self.by_text.lock().unwrap_or_else(PoisonError::into_inner);
        let shown = |(text, cost): (&Arc<str>, &Cost)| StatementCost {
            text: Arc::clone(text),
            calls: cost.calls,
            failed: cost.failed,
            millis: cost.total.as_secs_f64() * 1e3,
            longest_millis: cost.longest.as_secs_f64() * 1e3,
        };
        let mut all: Vec<StatementCost> = by_text.iter().map(shown).collect();
        all.sort_by(|one, other| other.millis.total_cmp(&one.millis));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beyond_the_limit_statements_are_counted_together() {
        let costs = StatementCosts::default();
        let millis = Duration::from_millis;
        for number in 0..STATEMENTS_MAX + 5 {
            costs.add(&Arc::from(format!("select {number}")), millis(1), false);
        }
        costs.add(&Arc::from("select 3"), millis(9), true);
        let all = costs.all();
        let [first, second] = [&all[0], &all[1]];
        assert_eq!((&*first.text, first.calls, first.failed), ("select 3", 2, 1));
        assert_eq!((&*second.text, second.calls), (OTHERS, 5));
        assert_eq!(first.longest_millis, 9.0);
    }
}
