//! Metrics of workflows, from the last census. Names are labels, and clients choose them; so their
//! number is bounded, and the rest is summed up.

use crate::census::Counted;
use crate::limits::{METERED_NAMESPACES, METERED_QUEUES};
use node::MetricFamily;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The label for all other namespaces or queues.
const OTHERS: &str = "(others)";

#[derive(Clone, Copy, Default)]
struct NamespaceSums {
    open: u64,
    stuck: u64,
}

#[derive(Clone, Copy, Default)]
struct QueueSums {
    waiting: u64,
    without_worker: u64,
    open_breakers: u64,
}

/// Appends the metrics as Prometheus text.
pub(crate) fn render(latest: &BTreeMap<String, Arc<Counted>>, text: &mut String) {
    let (namespaces, queues) = (namespace_sums(latest), queue_sums(latest));
    let mut of_namespaces = |name, help, pick: fn(&NamespaceSums) -> u64| {
        let mut gauge = MetricFamily::gauge(text, name, help);
        for (namespace, sums) in &namespaces {
            gauge.sample(&[("namespace", namespace)], pick(sums) as f64);
        }
    };
    of_namespaces("quorate_workflows_open", "Open workflows.", |sums| sums.open);
    of_namespaces("quorate_workflows_stuck", "Open workflows that are stuck.", |sums| sums.stuck);
    let mut of_queues = |name, help, pick: fn(&QueueSums) -> u64| {
        let mut gauge = MetricFamily::gauge(text, name, help);
        for ((namespace, queue), sums) in &queues {
            gauge.sample(&[("namespace", namespace), ("queue", queue)], pick(sums) as f64);
        }
    };
    let help = "Workflow and activity tasks that wait in the queue.";
    of_queues("quorate_workflow_tasks_waiting", help, |sums| sums.waiting);
    let help = "Workflows whose task has waited there for over a minute.";
    of_queues("quorate_workflow_tasks_without_worker", help, |sums| sums.without_worker);
    let help = "Activity types whose circuit breaker is open.";
    of_queues("quorate_workflow_breakers_open", help, |sums| sums.open_breakers);
    let help = "Time since the oldest of these counts began.";
    let mut gauge = MetricFamily::gauge(text, "quorate_workflow_census_age_seconds", help);
    if let Some(begun) = latest.values().map(|counted| counted.begun).min() {
        gauge.sample(&[], begun.elapsed().as_secs_f64());
    }
}

fn namespace_sums(latest: &BTreeMap<String, Arc<Counted>>) -> BTreeMap<&str, NamespaceSums> {
    let mut all: BTreeMap<&str, NamespaceSums> = BTreeMap::new();
    for (namespace, counted) in latest {
        let label = if all.len() < METERED_NAMESPACES { namespace } else { OTHERS };
        let sums = all.entry(label).or_default();
        sums.open += counted.census.open;
        sums.stuck += counted.census.stuck;
    }
    all
}

fn queue_sums(latest: &BTreeMap<String, Arc<Counted>>) -> BTreeMap<(&str, &str), QueueSums> {
    let mut all: BTreeMap<(&str, &str), QueueSums> = BTreeMap::new();
    for (namespace, counted) in latest {
        for (name, queue) in &counted.census.queues {
            let is_named = all.len() < METERED_QUEUES;
            let labels = if is_named { (&**namespace, &**name) } else { (OTHERS, OTHERS) };
            let sums = all.entry(labels).or_default();
            sums.waiting += (queue.length.workflow_tasks + queue.length.activity_tasks) as u64;
            sums.without_worker += queue.without_worker;
            let flows = counted.flows.get(name).into_iter().flatten();
            sums.open_breakers += flows.filter(|flow| flow.is_open).count() as u64;
        }
        let others = counted.census.others_without_worker;
        if others > 0 {
            all.entry((OTHERS, OTHERS)).or_default().without_worker += others;
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;
    use workflows::census::{Census, QueueCensus};

    #[test]
    fn clients_cannot_make_any_number_of_series() {
        let queue = QueueCensus { without_worker: 1, ..QueueCensus::default() };
        let queues = [("q".to_owned(), queue)].into();
        let census = Census { open: 2, stuck: 1, queues, ..Census::default() };
        let counted = Counted { census, flows: [].into(), begun: Instant::now(), is_whole: true };
        let counted = Arc::new(counted);
        let latest = (0..300).map(|number| (format!("n{number}"), Arc::clone(&counted))).collect();
        let mut text = String::new();
        render(&latest, &mut text);
        let series = |name| text.lines().filter(|line| line.starts_with(name)).count();
        assert_eq!(series("quorate_workflows_open"), METERED_NAMESPACES + 1);
        assert_eq!(series("quorate_workflow_tasks_waiting"), METERED_QUEUES + 1);
        assert!(text.contains("quorate_workflows_open{namespace=\"(others)\"} 400\n"));
        assert!(text.contains("without_worker{namespace=\"(others)\",queue=\"(others)\"} 100\n"));
    }
}
