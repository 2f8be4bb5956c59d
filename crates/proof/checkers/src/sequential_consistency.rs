//! Sequential consistency: one order of all operations explains every reply, and keeps the order
//! of each client (Lamport, 1979).
//!
//! Unlike linearizability, it ignores real time between clients, so a read may be stale. It is not
//! local either: all keys are judged together. An operation of unknown outcome may take effect at
//! any point after the replies that its client had at its call, or never.
//!
//! The problem is NP-complete (Gibbons & Korach, 1997). The search is depth first, tries operations
//! in the order of their replies, and visits no configuration twice. Each configuration takes time
//! linear in the history. It uses three reductions of `wing_gong`, which lose no order:
//!
//! - A read is done as soon as it fits.
//! - An uncertain write is tried only if a possible next step would see its effect.
//! - A value that is still to be read and has no writer left is not overwritten.
//!
//! A search that runs out of budget is [`Verdict::Unknown`], never a pass.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::history::{History, Operation, Time};
use crate::linearizability::{Budget, Values};
use crate::wing_gong::{ABSENT, Bits, Step, Value};

/// What the history of one run shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Some order explains every reply.
    Consistent,
    /// No order does.
    Violation(Violation),
    /// The search ran out of budget; this is not a pass.
    Unknown {
        /// The size of the history and of the budget, as a sentence.
        why: String,
    },
}

/// A part of the history that no order explains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The operations that contradict each other, and the writes that they saw, by time of call.
    /// It is as short as the budget allowed.
    pub window: Vec<Operation>,
}

/// Judges a history under the default [`Budget`]. Keys are absent at first.
pub fn check(history: &History) -> Verdict {
    check_within(history, Budget::default())
}

/// Judges a history. The budget is for all keys together; shortening a violation may take as much
/// again.
pub fn check_within(history: &History, budget: Budget) -> Verdict {
    let (operations, events) = events(history);
    match Search::new(&events).run(budget).finding {
        Finding::Order => Verdict::Consistent,
        Finding::Impossible => {
            let window = failing_window(events, budget).map(|index| operations[index].clone());
            Verdict::Violation(Violation { window: window.collect() })
        }
        Finding::OutOfBudget => Verdict::Unknown {
            why: format!(
                "gave up on {} operations after {} configurations or {} bytes",
                events.len(),
                budget.configurations,
                budget.memory_bytes
            ),
        },
    }
}

/// An operation as the search sees it. Clients and keys are numbered from 0.
#[derive(Clone, Copy)]
struct Event {
    client: usize,
    key: usize,
    step: Step,
    call: Time,
    /// `None`: the event is uncertain. It need not happen, and no other event waits for it.
    returned: Option<Time>,
}

/// The operations that can matter, by time of call, beside the events that they stand for.
fn events(history: &History) -> (Vec<&Operation>, Vec<Event>) {
    let mut operations: Vec<&Operation> = history.operations().iter().collect();
    operations.sort_by_key(|operation| operation.call);
    let (mut clients, mut keys, mut values) = (BTreeMap::new(), BTreeMap::new(), Values::default());
    let with_event = operations.into_iter().filter_map(|operation| {
        let step = values.step(operation)?;
        let (client, key) =
            (number(&mut clients, operation.client), number(&mut keys, &operation.key));
        let (call, returned) = (operation.call, operation.returned());
        Some((operation, Event { client, key, step, call, returned }))
    });
    with_event.unzip()
}

fn number<T: Ord>(numbers: &mut BTreeMap<T, usize>, name: T) -> usize {
    let next = numbers.len();
    *numbers.entry(name).or_insert(next)
}

/// Forgets replies, in ever smaller runs, as long as no order exists without them. A write stays as
/// an uncertain one: removing it would make a correct read of its value look wrong.
fn failing_window(mut events: Vec<Event>, budget: Budget) -> impl Iterator<Item = usize> {
    /// A single search may use this share of the budget.
    const SHARES: u64 = 100;
    let (mut left, mut length) = (budget.configurations, events.len());
    while length > 1 {
        length = length.div_ceil(2);
        for start in (0..events.len()).step_by(length).rev() {
            let run = start..events.len().min(start + length);
            if left == 0 || events[run.clone()].iter().all(|event| event.returned.is_none()) {
                continue;
            }
            let mut fewer = events.clone();
            fewer[run].iter_mut().for_each(|event| event.returned = None);
            let configurations = left.min(budget.configurations / SHARES);
            let ending = Search::new(&fewer).run(Budget { configurations, ..budget });
            left = left.saturating_sub(ending.configurations);
            if ending.finding == Finding::Impossible {
                events = fewer;
            }
        }
    }
    let certain = events.iter().filter(|event| event.returned.is_some());
    let seen: BTreeSet<_> = certain.filter_map(|it| Some((it.key, it.step.required()?))).collect();
    (0..events.len()).filter(move |index| {
        let Event { key, step, returned, .. } = events[*index];
        returned.is_some() || step.written().is_some_and(|value| seen.contains(&(key, value)))
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Finding {
    Order,
    Impossible,
    OutOfBudget,
}

struct Ending {
    finding: Finding,
    /// How many were visited.
    configurations: u64,
}

/// All that the rest of the search depends on.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Configuration {
    done: Bits,
    /// By key.
    values: Vec<Value>,
}

/// The events that need one value of one key, and those that write it.
#[derive(Default)]
struct Uses {
    certain_readers: Vec<usize>,
    writers: Vec<usize>,
}

struct Search<'a> {
    /// By time of call.
    events: &'a [Event],
    clients: usize,
    uses: BTreeMap<(usize, Value), Uses>,
}

impl<'a> Search<'a> {
    fn new(events: &'a [Event]) -> Self {
        let mut uses: BTreeMap<_, Uses> = BTreeMap::new();
        for (index, event) in events.iter().enumerate() {
            if let Some(value) = event.step.required().filter(|_| event.returned.is_some()) {
                uses.entry((event.key, value)).or_default().certain_readers.push(index);
            }
            if let Some(value) = event.step.written() {
                uses.entry((event.key, value)).or_default().writers.push(index);
            }
        }
        let clients = events.iter().map(|event| event.client + 1).max().unwrap_or(0);
        Search { events, clients, uses }
    }

    fn run(&self, budget: Budget) -> Ending {
        let keys = self.events.iter().map(|event| event.key + 1).max().unwrap_or(0);
        let bytes_each =
            size_of::<Configuration>() + self.events.len().div_ceil(8) + keys * size_of::<Value>();
        let first =
            Configuration { done: Bits::new(self.events.len()), values: vec![ABSENT; keys] };
        let (mut open, mut seen) = (vec![first], BTreeSet::new());
        let finding = loop {
            let Some(mut configuration) = open.pop() else { break Finding::Impossible };
            let possible = self.do_fitting_reads(&mut configuration);
            if possible.iter().all(|index| self.events[*index].returned.is_none()) {
                break Finding::Order;
            }
            if seen.contains(&configuration) {
                continue;
            }
            let choices = self.choices(&configuration, &possible);
            open.extend(choices.into_iter().filter_map(|index| self.after(&configuration, index)));
            seen.insert(configuration);
            let bytes = (seen.len() + open.len()).saturating_mul(bytes_each);
            if seen.len() as u64 > budget.configurations || bytes > budget.memory_bytes {
                break Finding::OutOfBudget;
            }
        };
        Ending { finding, configurations: seen.len() as u64 }
    }

    /// Returns the events that may come next: all that their client had completed before is done.
    fn do_fitting_reads(&self, configuration: &mut Configuration) -> Vec<usize> {
        let mut first_open_reply = vec![Time::MAX; self.clients];
        let mut possible = Vec::new();
        for (index, event) in self.events.iter().enumerate() {
            let limit = &mut first_open_reply[event.client];
            if configuration.done.get(index) || event.call > *limit {
                continue;
            }
            let fits = event.step.apply(configuration.values[event.key]).is_some();
            match (event.step.written(), event.returned) {
                (None, None) => {}
                (None, Some(_)) if fits => configuration.done.set(index),
                (_, returned) => {
                    *limit = returned.unwrap_or(Time::MAX).min(*limit);
                    possible.push(index);
                }
            }
        }
        possible
    }

    /// The writes to try, the most likely one last. An uncertain write ranks as the first event
    /// that would see it.
    fn choices(&self, configuration: &Configuration, possible: &[usize]) -> Vec<usize> {
        let rank = |index: usize| {
            let event = self.events[index];
            let after = event.step.apply(configuration.values[event.key])?;
            let others = possible.iter().filter(|it| **it != index).map(|it| self.events[*it]);
            let observers = others.filter(|other| {
                let is_blind = matches!(other.step, Step::Write(_));
                other.key == event.key && !is_blind && other.step.apply(after).is_some()
            });
            event.returned.or_else(|| observers.map(|it| it.returned.unwrap_or(Time::MAX)).min())
        };
        let mut ranked: Vec<_> =
            possible.iter().filter_map(|index| Some((rank(*index)?, *index))).collect();
        ranked.sort_unstable();
        ranked.into_iter().rev().map(|(_, index)| index).collect()
    }

    /// `None` if the write destroys a value for good that an event still needs.
    fn after(&self, configuration: &Configuration, index: usize) -> Option<Configuration> {
        let Event { key, step, .. } = self.events[index];
        let (before, mut next) = (configuration.values[key], configuration.clone());
        next.values[key] = step.apply(before).expect("only steps that fit are chosen");
        next.done.set(index);
        let is_open = |index: &usize| !next.done.get(*index);
        let is_missed = self.uses.get(&(key, before)).is_some_and(|uses| {
            uses.certain_readers.iter().any(is_open) && !uses.writers.iter().any(is_open)
        });
        (next.values[key] == before || !is_missed).then_some(next)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::Consistent => f.write_str("sequentially consistent"),
            Verdict::Violation(violation) => violation.fmt(f),
            Verdict::Unknown { why } => write!(f, "sequential consistency undecided: {why}"),
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "not sequentially consistent: no order of these operations keeps the order of each \
             client and explains the replies",
        )?;
        self.window.iter().try_for_each(|operation| write!(f, "\n  {operation}"))
    }
}
