//! Panic Log: the panics that this process has survived, for reports and metrics.
//!
//! Not here: surviving them (`runtime::parking`, `runtime::supervisor`).

use crate::metrics::metric_family::MetricFamily;
use clocks::GroupId;
use diagnosis::{Panics, ParkedApplier, TaskPanics};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;
use tokio::sync::Notify;

/// All threads of a node share it.
#[derive(Debug, Default)]
pub(crate) struct PanicLog {
    known: Mutex<Known>,
    /// Whether any applier is parked. Each request asks, and must not take the lock for that.
    has_parked: AtomicBool,
    /// Notified when groups are parked.
    pub(crate) parking: Notify,
}

#[derive(Debug, Default)]
struct Known {
    /// By the code of their kind.
    parked: BTreeMap<u8, ParkedApplier>,
    /// By service.
    tasks: BTreeMap<&'static str, Counted>,
}

#[derive(Debug, Default)]
struct Counted {
    count: u64,
    last: Option<Instant>,
}

impl PanicLog {
    /// Lists a kind with the place of its first panic, or adds groups to its entry.
    pub(crate) fn park(&self, kind: u8, applier: ParkedApplier) {
        let groups = applier.groups.clone();
        self.lock().parked.entry(kind).or_insert(applier).groups.extend(groups);
        self.has_parked.store(true, Ordering::Release);
        self.parking.notify_one();
    }

    pub(crate) fn parked_kind(&self, kind: u8) -> Option<ParkedApplier> {
        self.has_parked.load(Ordering::Acquire).then(|| self.lock().parked.get(&kind).cloned())?
    }

    /// The applier of this group, if it is parked.
    pub(crate) fn parked_applier(&self, group: GroupId) -> Option<ParkedApplier> {
        if !self.has_parked.load(Ordering::Acquire) {
            return None;
        }
        self.lock().parked.values().find(|applier| applier.groups.contains(&group.0)).cloned()
    }

    pub(crate) fn parked_groups(&self) -> Vec<GroupId> {
        let known = self.lock();
        known.parked.values().flat_map(|applier| &applier.groups).copied().map(GroupId).collect()
    }

    /// Gives a service a counter at zero, so that Prometheus sees its first panic as an increase.
    pub(crate) fn register_tasks(&self, service: &'static str) {
        self.lock().tasks.entry(service).or_default();
    }

    pub(crate) fn count_task_panic(&self, service: &'static str) {
        let mut known = self.lock();
        let counted = known.tasks.entry(service).or_default();
        *counted = Counted { count: counted.count + 1, last: Some(Instant::now()) };
    }

    pub(crate) fn report(&self) -> Panics {
        let known = self.lock();
        let tasks = known.tasks.iter().filter_map(|(service, counted)| {
            let seconds_ago = counted.last?.elapsed().as_secs();
            Some(TaskPanics { service: (*service).to_owned(), count: counted.count, seconds_ago })
        });
        Panics { parked: known.parked.values().cloned().collect(), tasks: tasks.collect() }
    }

    /// Appends the metrics as Prometheus text.
    pub(crate) fn render(&self, text: &mut String) {
        let help = "Groups that this node does not apply, since their applier has panicked.";
        let parked = self.parked_groups().len();
        MetricFamily::gauge(text, "quorate_parked_groups", help).sample(&[], parked as f64);
        let name = "quorate_task_panics_total";
        let help = "Panics in background tasks.";
        let mut counter = MetricFamily::counter(text, name, help);
        for (service, counted) in &self.lock().tasks {
            counter.sample(&[("service", service)], counted.count);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
