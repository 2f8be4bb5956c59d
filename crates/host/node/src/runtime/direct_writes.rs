//! Direct Writes: while the log thread sleeps, a front end passes a light write to the leader's
//! decider itself. That saves a wake-up and a turn of the log machine.
//!
//! The front end borrows the log machine for this, so one machine still admits, numbers and retries
//! all writes. Invariants: a front end never waits for the machine. While it holds the machine, it
//! does no I/O, wakes no thread, and encodes one light write.
//!
//! Not here: which writes qualify (`replica::LogMachine::offer_to_decider`).

use super::core_threads::LogTask;
use crate::{monotonic_now, wall_now};
use clocks::GroupId;
use replica::{Ask, LogEffect, Request};
use std::sync::{Mutex, PoisonError};

/// Holds the log task while it runs.
#[derive(Default)]
pub(crate) struct DirectWrites {
    task: Mutex<Option<LogTask>>,
}

/// The log thread's access to its task. Dropping it ends the task.
pub(super) struct LentTask<'a>(&'a DirectWrites);

impl DirectWrites {
    pub(super) fn lend(&self, task: LogTask) -> LentTask<'_> {
        *self.task.lock().unwrap_or_else(PoisonError::into_inner) = Some(task);
        LentTask(self)
    }

    /// Returns the request if it has to go through the log machine's queue.
    pub(crate) fn offer(&self, request: Request) -> Option<Request> {
        let group = request.group;
        // The groups that every cluster has decide nothing.
        if group <= GroupId::KEYSPACE || !matches!(request.ask, Ask::Write(_)) {
            return Some(request);
        }
        let Ok(mut held) = self.task.try_lock() else { return Some(request) };
        let Some(task) = held.as_mut().filter(|task| task.shared.log.is_at_rest()) else {
            return Some(request);
        };
        if let Some(request) = task.machine.offer_to_decider(request, monotonic_now(), wall_now()) {
            return Some(request);
        }
        let applier = task.appliers.groups[&group].clone();
        applier.leave(std::iter::from_fn(|| task.machine.poll()).map(|effect| match effect {
            LogEffect::Applier(event) => event,
            other => unreachable!("a direct write has caused {other:?}"),
        }));
        drop(held);
        applier.wake_owner();
        None
    }
}

impl LentTask<'_> {
    /// # Panics
    /// If a front end has panicked in the log machine. That stops the node.
    pub(super) fn with<T>(&self, work: impl FnOnce(&mut LogTask) -> T) -> T {
        let mut held = self.0.task.lock().expect("no direct write has panicked");
        work(held.as_mut().expect("it is there until this is dropped"))
    }
}

impl Drop for LentTask<'_> {
    fn drop(&mut self) {
        self.0.task.lock().unwrap_or_else(PoisonError::into_inner).take();
    }
}
