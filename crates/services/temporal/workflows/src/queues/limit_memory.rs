//! What the leader knows of queues with limits, and what a decision changes of that.
//!
//! The limits and, from feature level 5 on, the attempts in flight are records too, so a new leader
//! goes on with them. An attempt frees a place only if it has taken one.

use crate::exchange::QueueLimits;
use crate::names::{self, last_number};
use crate::queues::queue_limits::{Flow, Held, Verdict, WorkerRate};
use crate::records::{ActivityRecord, FlowName};
use crate::work::Work;
use clocks::Monotonic;
use prost::Message;
use std::collections::BTreeMap;
use std::time::Duration;
use store::{StoreFailure, after_prefix};
use structures::Reader;

/// Beyond so many flows, those without attempts in flight or an open breaker are reset.
const FLOWS_MAX: usize = 10_000;

/// A namespace and one of its queues.
type QueueName = (u32, String);

/// New values, and `None` for those that go.
type Changes<K, V> = BTreeMap<K, Option<V>>;

#[derive(Clone, Debug)]
struct InFlight {
    flow: FlowName,
    began: Monotonic,
}

#[derive(Debug, Default)]
pub(crate) struct LimitMemory {
    limits: BTreeMap<QueueName, QueueLimits>,
    rates: BTreeMap<QueueName, WorkerRate>,
    /// Invariant: each counts as many in flight as `attempts` has of it.
    flows: BTreeMap<FlowName, Flow>,
    /// By their stamps.
    attempts: BTreeMap<u64, InFlight>,
    /// When what has ended was last forgotten.
    swept: Monotonic,
}

#[derive(Debug, Default)]
pub(crate) struct LimitChanges {
    limits: Changes<QueueName, QueueLimits>,
    rates: Changes<QueueName, WorkerRate>,
    flows: Changes<FlowName, Flow>,
    attempts: Changes<u64, InFlight>,
}

fn apply<K: Ord, V>(known: &mut BTreeMap<K, V>, changes: Changes<K, V>) {
    for (name, value) in changes {
        match value {
            Some(value) => known.insert(name, value),
            None => known.remove(&name),
        };
    }
}

fn get<'a, K: Ord, V>(
    known: &'a BTreeMap<K, V>,
    changes: &'a Changes<K, V>,
    name: &K,
) -> Option<&'a V> {
    changes.get(name).map_or_else(|| known.get(name), Option::as_ref)
}

impl LimitMemory {
    pub(crate) fn open(reader: &Reader, now: Monotonic) -> Result<LimitMemory, StoreFailure> {
        let mut memory = LimitMemory::default();
        for pair in reader.scan(names::LIMITS, &after_prefix(names::LIMITS)) {
            let (name, record) = pair?;
            let limits = QueueLimits::decode(record);
            let limits = limits.map_err(|_| reader.corrupt("limits of a queue"))?;
            let namespace =
                name[names::LIMITS.len()..].first_chunk().map(|n| u32::from_be_bytes(*n));
            memory.limits.insert((namespace.unwrap_or_default(), limits.queue.clone()), limits);
        }
        for pair in reader.scan(names::IN_FLIGHT, &after_prefix(names::IN_FLIGHT)) {
            let (name, record) = pair?;
            let flow =
                FlowName::decode(record).map_err(|_| reader.corrupt("an attempt in flight"))?;
            memory.flows.entry(flow.clone()).or_default().inherit();
            memory.attempts.insert(last_number(&name), InFlight { flow, began: now });
        }
        Ok(memory)
    }

    /// A decision is logged.
    pub(crate) fn learn(&mut self, changes: LimitChanges, now: Monotonic) {
        apply(&mut self.limits, changes.limits);
        apply(&mut self.rates, changes.rates);
        apply(&mut self.flows, changes.flows);
        apply(&mut self.attempts, changes.attempts);
        if now.since(self.swept) >= Duration::from_secs(10) {
            self.swept = now;
            self.rates.retain(|_, rate| rate.is_current(now));
            if self.flows.len() > FLOWS_MAX {
                self.flows.retain(|_, flow| flow.in_flight() != 0 || flow.is_open(now));
            }
        }
    }

    /// The types of activities that were given out of a queue.
    pub(crate) fn flows_of(
        &self,
        namespace: u32,
        queue: &str,
    ) -> impl Iterator<Item = (&FlowName, &Flow)> {
        let first = FlowName { namespace, queue: queue.to_owned(), activity_type: String::new() };
        let flows = self.flows.range(first..);
        flows.take_while(move |(name, _)| name.namespace == namespace && name.queue == queue)
    }
}

fn flow_name(namespace: u32, activity: &ActivityRecord) -> FlowName {
    let (queue, activity_type) = (activity.queue.clone(), activity.activity_type.clone());
    FlowName { namespace, queue, activity_type }
}

impl Work<'_> {
    /// Whether an operator or the workers have limited a queue.
    pub(crate) fn has_limits(&self, namespace: u32, queue: &str) -> bool {
        self.limits(namespace, queue).is_some() || self.rate(namespace, queue).is_some()
    }

    fn limits(&self, namespace: u32, queue: &str) -> Option<&QueueLimits> {
        let (known, changes) = (&self.lines.memory.limits, &self.lines.learned.limits);
        get(&known.limits, &changes.limits, &(namespace, queue.to_owned()))
    }

    fn rate(&self, namespace: u32, queue: &str) -> Option<WorkerRate> {
        let (known, changes) = (&self.lines.memory.limits, &self.lines.learned.limits);
        let rate = get(&known.rates, &changes.rates, &(namespace, queue.to_owned()));
        rate.copied().filter(|rate| rate.is_current(self.lines.now))
    }

    fn flow(&self, name: &FlowName) -> Flow {
        let (known, changes) = (&self.lines.memory.limits, &self.lines.learned.limits);
        get(&known.flows, &changes.flows, name).cloned().unwrap_or_default()
    }

    /// Sets the operator's limits. Without any, the queue's flows keep only what is in flight.
    pub(crate) fn set_limits(&mut self, namespace: u32, queue: &str, limits: Option<QueueLimits>) {
        let changes = &mut self.lines.learned.limits;
        if limits.is_none() {
            for (name, flow) in self.lines.memory.limits.flows_of(namespace, queue) {
                let mut kept = Flow::default();
                (0..flow.in_flight()).for_each(|_| kept.inherit());
                changes.flows.insert(name.clone(), (kept.in_flight() != 0).then_some(kept));
            }
        }
        changes.limits.insert((namespace, queue.to_owned()), limits);
    }

    /// Removes up to `count` limits, attempts and flows of a deleted namespace. Returns whether
    /// there were any.
    pub(crate) fn purge_limits(&mut self, namespace: u32, count: usize) -> bool {
        let (known, changes) = (&self.lines.memory.limits, &mut self.lines.learned.limits);
        let mut has_found = false;
        for queue in known.limits.keys().filter(|queue| queue.0 == namespace).take(count) {
            self.draft.delete(names::limits(namespace, &queue.1));
            changes.limits.insert(queue.clone(), None);
            has_found = true;
        }
        let attempts = known.attempts.iter().filter(|(_, it)| it.flow.namespace == namespace);
        for (stamp, attempt) in attempts.take(count) {
            self.draft.delete(names::in_flight(*stamp));
            changes.attempts.insert(*stamp, None);
            changes.flows.insert(attempt.flow.clone(), None);
            has_found = true;
        }
        has_found
    }

    /// A worker names a rate for its queue.
    pub(crate) fn hear_rate(&mut self, namespace: u32, queue: &str, per_second: f64) {
        let rate = WorkerRate::after_poll(self.rate(namespace, queue), per_second, self.lines.now);
        if rate.is_some() {
            self.lines.learned.limits.rates.insert((namespace, queue.to_owned()), rate);
        }
    }

    /// Whether an attempt may be given out now.
    pub(crate) fn allowed(&self, namespace: u32, activity: &ActivityRecord) -> Result<(), Held> {
        let now = self.lines.now;
        if let Some(time) = self.rate(namespace, &activity.queue).and_then(|rate| rate.pause(now)) {
            return Err(Held::AllFor(time));
        }
        let Some(limits) = self.limits(namespace, &activity.queue) else { return Ok(()) };
        self.flow(&flow_name(namespace, activity)).allows(limits, activity.attempt > 1, now)
    }

    /// See [`Flow::prefers_newest`].
    pub(crate) fn prefers_newest(&self, namespace: u32, activity: &ActivityRecord) -> bool {
        let limits = self.limits(namespace, &activity.queue);
        limits
            .is_some_and(|limits| self.flow(&flow_name(namespace, activity)).prefers_newest(limits))
    }

    pub(crate) fn attempt_began(&mut self, namespace: u32, activity: &ActivityRecord) {
        let now = self.lines.now;
        if let Some(mut rate) = self.rate(namespace, &activity.queue) {
            rate.began(now);
            self.lines.learned.limits.rates.insert((namespace, activity.queue.clone()), Some(rate));
        }
        let Some(limits) = self.limits(namespace, &activity.queue) else { return };
        let name = flow_name(namespace, activity);
        let mut flow = self.flow(&name);
        flow.began(limits, activity.attempt > 1, now);
        if self.has_level_5() {
            self.put(names::in_flight(activity.stamp), &name);
        }
        let changes = &mut self.lines.learned.limits;
        changes.flows.insert(name.clone(), Some(flow));
        changes.attempts.insert(activity.stamp, Some(InFlight { flow: name, began: now }));
    }

    pub(crate) fn attempt_ended(&mut self, activity: &ActivityRecord, verdict: Verdict) {
        let (known, changes) = (&self.lines.memory.limits, &self.lines.learned.limits);
        let attempt = get(&known.attempts, &changes.attempts, &activity.stamp).cloned();
        let Some(InFlight { flow: name, began }) = attempt else { return };
        let limits = self.limits(name.namespace, &name.queue).cloned().unwrap_or_default();
        let mut flow = self.flow(&name);
        assert!(flow.in_flight() != 0, "an attempt ends that its flow has not counted");
        flow.ended(&limits, verdict, began, self.lines.now);
        if self.has_level_5() {
            self.draft.delete(names::in_flight(activity.stamp));
        }
        self.freed.insert((name.namespace, name.queue.clone()));
        let changes = &mut self.lines.learned.limits;
        changes.flows.insert(name, Some(flow));
        changes.attempts.insert(activity.stamp, None);
    }
}
