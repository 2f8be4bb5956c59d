//! Workers, and the choice of one for a task.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The queue at which workers show that they are there. It never has a task.
pub const PRESENCE_QUEUE: &str = "workers";
/// The signal by which a command that has started its own workers lists them ([`Roster`]).
pub const ROSTER_SIGNAL: &str = "roster";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Worker {
    pub machine: String,
    /// New for each process.
    pub token: String,
    pub slots: u32,
    /// The member through which it reads buckets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
}

/// All workers that are alive. Attempts of others are lost, without a wait for their heartbeats.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    pub workers: Vec<Worker>,
    /// The others were stopped with their job, which does not count against their tasks.
    pub is_restart: bool,
}

impl Worker {
    /// The queue of its attempts.
    pub fn queue(&self) -> String {
        format!("{}/{}", self.machine, self.token)
    }

    /// What it calls itself in polls.
    pub fn identity(&self) -> String {
        let member = self.member.as_ref().map(|member| format!("/{member}")).unwrap_or_default();
        format!("{}/{}{member}", self.queue(), self.slots)
    }

    pub fn from_identity(identity: &str) -> Option<Worker> {
        let (machine, rest) = identity.split_once('/')?;
        let (token, rest) = rest.split_once('/')?;
        let (slots, member) = rest.split_once('/').unzip();
        let (slots, member) = (slots.unwrap_or(rest).parse().ok()?, member.map(str::to_owned));
        Some(Worker { machine: machine.into(), token: token.into(), slots, member })
    }
}

/// The machine of the worker with this queue.
pub(crate) fn machine_of(queue: &str) -> &str {
    queue.split('/').next().unwrap_or_default()
}

/// Where an attempt may run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Constraints<'a> {
    pub(crate) machine: Option<&'a str>,
    /// Only if there is no other machine.
    pub(crate) avoided_machine: Option<&'a str>,
    pub(crate) excluded_queue: Option<&'a str>,
    /// Unless it is empty, only workers at these members.
    pub(crate) members: &'a [String],
}

/// The slots of the workers, as far as one job knows them.
pub(crate) struct Slots {
    workers: Vec<Load>,
}

struct Load {
    worker: Worker,
    queue: String,
    used: u32,
    setbacks: u32,
}

impl Slots {
    /// `open` has the queue of each open attempt, and `setbacks` counts the attempts of each queue
    /// that ended without a win.
    pub(crate) fn new<'a>(
        workers: &[Worker],
        open: impl Iterator<Item = &'a str>,
        setbacks: &BTreeMap<String, u32>,
    ) -> Slots {
        let mut loads = BTreeMap::new();
        for worker in workers {
            let (worker, queue) = (worker.clone(), worker.queue());
            let setbacks = setbacks.get(&queue).copied().unwrap_or(0);
            loads.insert(queue.clone(), Load { worker, queue, used: 0, setbacks });
        }
        for queue in open {
            if let Some(load) = loads.get_mut(queue) {
                load.used += 1;
            }
        }
        Slots { workers: loads.into_values().collect() }
    }

    pub(crate) fn are_all_used(&self) -> bool {
        self.workers.iter().all(|load| load.used >= load.worker.slots)
    }

    /// Takes a free slot, and returns its worker's queue. Workers that have failed or were slow
    /// come last, and idle ones first.
    pub(crate) fn take(&mut self, constraints: Constraints<'_>) -> Option<String> {
        let is_allowed = |load: &Load| {
            constraints.machine.is_none_or(|machine| load.worker.machine == machine)
                && constraints.excluded_queue != Some(&load.queue)
        };
        let is_preferred = |load: &Load| {
            is_allowed(load) && constraints.avoided_machine != Some(&load.worker.machine)
        };
        let has_choice = self.workers.iter().any(is_preferred);
        let free = self.workers.iter_mut().filter(|load| load.used < load.worker.slots);
        let fit =
            free.filter(|load| if has_choice { is_preferred(load) } else { is_allowed(load) });
        let is_near = |member: &String| constraints.members.contains(member);
        let fit = fit.filter(|load| {
            constraints.members.is_empty() || load.worker.member.as_ref().is_some_and(is_near)
        });
        let chosen = fit.min_by_key(|load| (load.setbacks, load.used))?;
        chosen.used += 1;
        Some(chosen.queue.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_goes_to_a_worker_whose_member_has_its_input() {
        let workers =
            ["a/1/1/n1", "b/1/1/n2", "c/1/1"].map(|it| Worker::from_identity(it).unwrap());
        assert_eq!(workers[1].identity(), "b/1/1/n2");
        let mut slots = Slots::new(&workers, std::iter::empty(), &BTreeMap::new());
        let near = Constraints { members: &["n2".into(), "n3".into()], ..Constraints::default() };
        assert_eq!([slots.take(near), slots.take(near)], [Some("b/1".to_owned()), None]);
        assert_eq!(slots.take(Constraints::default()).as_deref(), Some("a/1"));
    }
}
