//! Census: counts the open and the stuck workflows of a namespace, and what waits in its queues.
//!
//! Only a run's own records tell whether it is stuck, so a census reads every open run. It does so
//! in steps of bounded work, each with a reader of its own. Runs that begin during a census are
//! left to the next one. Not here: when steps run (`temporal`).

use crate::exchange::QueueLimits;
use crate::limits::{CENSUS_QUEUES, CENSUS_STEP_RUNS, CENSUS_STUCK_NAMED};
use crate::reads::operator_reading::{
    self, OpenBreakers, OpenRuns, OpenWorkflow, QueueLength, StuckReason,
};
use crate::reads::paging::has_read_much;
use crate::reads::reading::ReadError;
use bytes::Bytes;
use std::collections::BTreeMap;
use structures::Reader;

/// What was counted in one namespace.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Census {
    pub open: u64,
    pub stuck: u64,
    /// The stuck ones that began last.
    pub stuck_workflows: Vec<OpenWorkflow>,
    /// Those with limits, and those that open runs use. Further ones are left out.
    pub queues: BTreeMap<String, QueueCensus>,
    /// Workflows without a worker whose queues are left out.
    pub others_without_worker: u64,
}

/// What was counted of one task queue.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct QueueCensus {
    pub limits: QueueLimits,
    pub length: QueueLength,
    /// Workflows that are stuck because no worker takes their task.
    pub without_worker: u64,
}

/// A census under way.
#[derive(Clone, Debug)]
pub struct CensusTaker {
    namespace: String,
    open_breakers: OpenBreakers,
    census: Census,
    next: Next,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Next {
    Limits,
    /// From this name in the list of open runs on.
    Runs(Bytes),
    /// The queue after so many.
    Queue(usize),
    Nothing,
}

impl CensusTaker {
    #[must_use]
    pub fn new(namespace: String, open_breakers: OpenBreakers) -> CensusTaker {
        CensusTaker { namespace, open_breakers, census: Census::default(), next: Next::Limits }
    }

    /// What is counted so far.
    #[must_use]
    pub fn census(&self) -> &Census {
        &self.census
    }

    #[must_use]
    pub fn is_done(&self) -> bool {
        self.next == Next::Nothing
    }

    /// Counts some more. `now_ms` is the date.
    ///
    /// # Errors
    /// If there is no such namespace, or the engine fails.
    pub fn step(&mut self, reader: &Reader, now_ms: u64) -> Result<(), ReadError> {
        self.next = match self.next.clone() {
            Next::Limits => {
                for limits in operator_reading::limited_queues(reader, &self.namespace)? {
                    self.queue(&limits.queue);
                }
                Next::Runs(Bytes::new())
            }
            Next::Runs(from) => self.count_runs(reader, &from, now_ms)?,
            Next::Queue(index) => match self.census.queues.iter_mut().nth(index) {
                Some((name, queue)) => {
                    let found = operator_reading::queue(reader, &self.namespace, name)?;
                    (queue.limits, queue.length) = found;
                    Next::Queue(index + 1)
                }
                None => Next::Nothing,
            },
            Next::Nothing => Next::Nothing,
        };
        Ok(())
    }

    fn count_runs(
        &mut self,
        reader: &Reader,
        from: &Bytes,
        now_ms: u64,
    ) -> Result<Next, ReadError> {
        let runs = OpenRuns::of(reader, &self.namespace, now_ms)?;
        for (counted, name) in runs.names(from).enumerate() {
            let name = name?;
            if counted == CENSUS_STEP_RUNS || counted > 0 && has_read_much() {
                return Ok(Next::Runs(Bytes::copy_from_slice(&name)));
            }
            if let Some(workflow) = runs.describe(&name, &self.open_breakers)? {
                self.count(workflow);
            }
        }
        Ok(Next::Queue(0))
    }

    fn count(&mut self, workflow: OpenWorkflow) {
        self.census.open += 1;
        self.queue(&workflow.queue);
        let has_no_worker = u64::from(workflow.stuck_reason == Some(StuckReason::NoWorker));
        match self.queue(&workflow.task_queue) {
            Some(queue) => queue.without_worker += has_no_worker,
            None => self.census.others_without_worker += has_no_worker,
        }
        if workflow.is_stuck() {
            self.census.stuck += 1;
            if self.census.stuck_workflows.len() < CENSUS_STUCK_NAMED {
                self.census.stuck_workflows.push(workflow);
            }
        }
    }

    fn queue(&mut self, name: &str) -> Option<&mut QueueCensus> {
        let queues = &mut self.census.queues;
        if !queues.contains_key(name) && queues.len() < CENSUS_QUEUES {
            queues.insert(name.to_owned(), QueueCensus::default());
        }
        queues.get_mut(name)
    }
}
