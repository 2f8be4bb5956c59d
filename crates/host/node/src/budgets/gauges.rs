//! Metrics of storage budgets. Clients choose the names of resources, so only those with a budget
//! and the largest others become labels.

use crate::{MetricFamily, NodeHandle};
use std::cmp::Reverse;

/// Most resources without a budget that have samples.
const METERED_RESOURCES: usize = 100;

impl NodeHandle {
    pub(crate) fn render_budgets(&self, text: &mut String) {
        let reports = self.budget_reports();
        let (mut others, always): (Vec<_>, Vec<_>) =
            reports.iter().partition(|one| one.is_resource() && one.limit.is_none());
        others.sort_by_key(|one| Reverse(one.used));
        let help = "Logical bytes of one replica of the service or resource.";
        let mut gauge = MetricFamily::gauge(text, "quorate_storage_used_bytes", help);
        for one in always.iter().chain(others.iter().take(METERED_RESOURCES)) {
            gauge.sample(&[("name", &one.name)], one.used as f64);
        }
        let budgets = || reports.iter().filter_map(|one| Some((one, one.limit?)));
        let help = "The storage budget of the service or resource.";
        let mut gauge = MetricFamily::gauge(text, "quorate_budget_limit_bytes", help);
        for (one, limit) in budgets() {
            gauge.sample(&[("name", &one.name), ("policy", one.policy.name())], limit as f64);
        }
        let help = "Requests that the budget has rejected.";
        let mut counter = MetricFamily::counter(text, "quorate_budget_rejected_total", help);
        budgets().for_each(|(one, _)| counter.sample(&[("name", &one.name)], one.rejected as f64));
        let help = "Keys that were evicted to stay within the budget.";
        let mut counter = MetricFamily::counter(text, "quorate_budget_evicted_total", help);
        budgets().for_each(|(one, _)| counter.sample(&[("name", &one.name)], one.evicted as f64));
    }
}
