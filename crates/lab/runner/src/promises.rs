//! Promises: the checkers that a protocol names, and the judge that feeds them.
//!
//! The judge needs no world: a host of real processes feeds it the same way. A new promise is a
//! file in `promises/` and a line in its family's list.

mod agreement;
mod availability;
mod course;
mod echo;
mod linearizability;
mod membership;
mod primary_order;
mod record_log;
mod responsiveness;
mod sequential_consistency;
mod transactions;
mod uniqueness;
mod validity;

use std::collections::BTreeMap;
use std::fmt;

use determinism::Instant;
use protocol::{NodeId, Reply, Report, Request, RequestId};

use crate::plan::{PlanError, unknown};

/// After all faults have ended, each client gets answers. The healing phase checks it.
pub const PROGRESS: &str = "progress";

/// No node panics. Every protocol makes this promise.
pub const NO_PANIC: &str = "no-panic";

/// A promise that has a checker.
pub struct Promise {
    /// What a protocol's `About` calls it.
    pub name: &'static str,
    /// Makes the checker for one run.
    pub checker: fn() -> Box<dyn Checker>,
}

/// Every promise but [`PROGRESS`] and [`NO_PANIC`].
fn all() -> impl Iterator<Item = &'static Promise> {
    let families = [
        PROMISES,
        availability::PROMISES,
        transactions::PROMISES,
        membership::PROMISES,
        course::PROMISES,
    ];
    families.into_iter().flatten()
}

/// The promises of logs and registers.
const PROMISES: &[Promise] = &[
    Promise { name: "agreement", checker: || Box::<agreement::Agreement>::default() },
    Promise { name: "echo", checker: || Box::new(echo::Echo) },
    Promise { name: "linearizability", checker: || Box::new(linearizability::Linearizability) },
    Promise { name: "primary-order", checker: || Box::<primary_order::PrimaryOrder>::default() },
    Promise { name: "record-log", checker: || Box::new(record_log::RecordLog) },
    Promise {
        name: "responsiveness",
        checker: || Box::<responsiveness::Responsiveness>::default(),
    },
    Promise {
        name: "sequential-consistency",
        checker: || Box::new(sequential_consistency::SequentialConsistency),
    },
    Promise { name: "uniqueness", checker: || Box::new(uniqueness::Uniqueness) },
    Promise { name: "validity", checker: || Box::new(validity::Validity) },
];

/// Checks one promise in one run.
pub trait Checker {
    /// Takes a node's report as it is made. The run ends at the first finding.
    fn report(&mut self, _node: NodeId, _report: &Report) -> Result<(), Finding> {
        Ok(())
    }

    /// Notes the true time of the reports that follow.
    fn set_time(&mut self, _now: Instant) {}

    /// Notes that a server starts, for the first time or again.
    fn started(&mut self, _node: NodeId) {}

    /// Notes that a node has crashed.
    fn crashed(&mut self, _node: NodeId) {}

    /// Judges what must come true once faults have ended. The healing phase waits for it, for at
    /// most [`PROGRESS_TIMEOUTS`](crate::limits::PROGRESS_TIMEOUTS).
    fn eventually(&self) -> Result<(), Finding> {
        Ok(())
    }

    /// Judges what clients saw, in the order of their calls. A run may end at any step.
    fn judge(&self, _history: &[Call]) -> Result<(), Finding> {
        Ok(())
    }
}

/// Why a checker does not say that its promise held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The promise is broken.
    Broken {
        /// What the checker saw.
        sentence: String,
        /// The nodes and clients that contradict each other.
        witnesses: Vec<NodeId>,
    },
    /// The checker cannot tell, for this reason.
    Undecided(String),
}

/// One operation, as its client saw it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The client, its number for the operation, and the operation.
    pub request: Request,
    /// When it began. No two events of a history have the same time.
    pub at: Instant,
    /// `None`: the client gave up, or is still waiting.
    pub end: Option<End>,
    /// Whether it is one of a workload's closing operations, which follow healing and quiet.
    pub is_closing: bool,
}

/// The reply to a [`Call`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct End {
    /// When it arrived.
    pub at: Instant,
    /// Never a redirect. An error may leave the outcome unknown.
    pub reply: Reply,
}

/// What a run shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// These promises were checked, and held.
    Held(Vec<&'static str>),
    /// A promise is broken.
    Broken(Violation),
    /// Nothing is known to be broken, but the run proves too little, for this reason.
    Undecided(String),
}

/// A broken promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Its name.
    pub promise: &'static str,
    /// What the checker saw.
    pub sentence: String,
    /// The nodes and clients that contradict each other.
    pub witnesses: Vec<NodeId>,
}

/// Keeps a run's history and feeds its checkers.
pub struct Judge {
    checkers: Vec<(&'static str, Box<dyn Checker>)>,
    history: Vec<Call>,
    /// The places in `history` of calls without an end.
    open: BTreeMap<RequestId, usize>,
    latest: Instant,
    is_closing: bool,
    /// The first finding during the run.
    stop: Option<Verdict>,
    /// An eventual promise that did not come true in time. What clients saw says more.
    pub(crate) overdue: Option<Verdict>,
}

impl Judge {
    /// A judge of these promises. It passes over [`PROGRESS`] and [`NO_PANIC`], which hosts check.
    pub fn new(promises: &[&str]) -> Result<Judge, PlanError> {
        let mut checkers = Vec::new();
        for name in promises.iter().filter(|name| ![PROGRESS, NO_PANIC].contains(name)) {
            let known = all().map(|promise| promise.name).chain([PROGRESS]);
            let promise = all().find(|promise| promise.name == *name);
            let promise = promise.ok_or_else(|| unknown("promise", name, known))?;
            checkers.push((promise.name, (promise.checker)()));
        }
        let (history, open, latest) = Default::default();
        Ok(Judge { checkers, history, open, latest, is_closing: false, stop: None, overdue: None })
    }

    /// A judge of a finished run's history, for promises that depend only on what clients saw.
    pub fn of_history(promises: &[&str], history: Vec<Call>) -> Result<Judge, PlanError> {
        Ok(Judge { history, ..Judge::new(promises)? })
    }

    /// A client begins an operation. Its outcome is unknown until [`Judge::outcome`].
    pub fn call(&mut self, now: Instant, request: Request) {
        let at = self.distinct(now);
        self.open.insert(request.id, self.history.len());
        self.history.push(Call { request, at, end: None, is_closing: self.is_closing });
    }

    /// A client gets its reply. Redirects and second replies are ignored.
    pub fn outcome(&mut self, now: Instant, request: RequestId, reply: Reply) {
        if !matches!(reply, Reply::Redirect(_))
            && let Some(index) = self.open.remove(&request)
        {
            self.history[index].end = Some(End { at: self.distinct(now), reply });
        }
    }

    /// A node states a fact.
    pub fn report(&mut self, node: NodeId, report: &Report) {
        for (promise, checker) in &mut self.checkers {
            if let Err(finding) = checker.report(node, report) {
                self.stop.get_or_insert(finding.verdict(promise));
            }
        }
    }

    /// The true time of the reports that follow.
    pub fn set_time(&mut self, now: Instant) {
        self.checkers.iter_mut().for_each(|(_, checker)| checker.set_time(now));
    }

    /// A server starts.
    pub fn started(&mut self, node: NodeId) {
        self.checkers.iter_mut().for_each(|(_, checker)| checker.started(node));
    }

    /// The first eventual promise that is not true now.
    #[must_use]
    pub fn awaited(&self) -> Option<Verdict> {
        let mut checkers = self.checkers.iter();
        checkers.find_map(|(promise, it)| Some(it.eventually().err()?.verdict(promise)))
    }

    /// A node has crashed.
    pub fn crashed(&mut self, node: NodeId) {
        self.checkers.iter_mut().for_each(|(_, checker)| checker.crashed(node));
    }

    /// The calls from now on are the workload's closing operations.
    pub fn begin_closing(&mut self) {
        self.is_closing = true;
    }

    /// Ends the run with the host's own finding, unless there is an earlier one.
    pub fn stop(&mut self, verdict: Verdict) {
        self.stop.get_or_insert(verdict);
    }

    /// Whether a finding has ended the run.
    #[must_use]
    pub fn has_stopped(&self) -> bool {
        self.stop.is_some()
    }

    /// All calls so far, in order.
    #[must_use]
    pub fn history(&self) -> &[Call] {
        &self.history
    }

    /// Judges the run so far. A broken promise outweighs an undecided one.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        let judged = self.checkers.iter().filter_map(|(promise, checker)| {
            checker.judge(&self.history).err().map(|finding| finding.verdict(promise))
        });
        let mut undecided = None;
        for verdict in self.stop.clone().into_iter().chain(judged).chain(self.overdue.clone()) {
            match verdict {
                Verdict::Broken(_) => return verdict,
                _ => undecided.get_or_insert(verdict),
            };
        }
        undecided.unwrap_or_else(|| Verdict::Held(self.checkers.iter().map(|it| it.0).collect()))
    }

    /// Moves events of one moment apart, so that checkers see their order.
    fn distinct(&mut self, now: Instant) -> Instant {
        self.latest = now.max(self.latest.after(1));
        self.latest
    }
}

impl Call {
    /// The reply, if the service did its work.
    #[must_use]
    pub fn answer(&self) -> Option<&Reply> {
        self.end.as_ref().map(|end| &end.reply).filter(|reply| reply.is_answer())
    }
}

impl Finding {
    fn verdict(self, promise: &'static str) -> Verdict {
        match self {
            Finding::Broken { sentence, witnesses } => {
                Verdict::Broken(Violation { promise, sentence, witnesses })
            }
            Finding::Undecided(why) => Verdict::Undecided(format!("{promise}: {why}")),
        }
    }
}

impl Verdict {
    /// The broken promise, if there is one.
    #[must_use]
    pub fn violation(&self) -> Option<&Violation> {
        match self {
            Verdict::Broken(violation) => Some(violation),
            Verdict::Held(_) | Verdict::Undecided(_) => None,
        }
    }

    /// Whether this promise is the broken one.
    #[must_use]
    pub fn breaks(&self, promise: &str) -> bool {
        self.violation().is_some_and(|violation| violation.promise == promise)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::Held(promises) if promises.is_empty() => write!(f, "held: {NO_PANIC}"),
            Verdict::Held(promises) => {
                let names = promises.join(", ").replace(PROGRESS, "progress after healing");
                write!(f, "held: {names}")
            }
            Verdict::Broken(it) => write!(f, "broken: {}. {}", it.promise, it.sentence),
            Verdict::Undecided(why) => write!(f, "undecided: {why}"),
        }
    }
}
