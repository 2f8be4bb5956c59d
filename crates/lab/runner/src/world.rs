//! World: machines, the network between them, clients, true time, and the judge.
//!
//! Invariant: the world changes only through [`World::take`] and [`World::deliver`], which record
//! each single step. So the recorded steps and the plan decide all that happens. Time never goes
//! back. Not here: which step comes next (`schedulers`).

mod clients;
mod effects;
mod machine;
mod messages;
mod picture;
mod processes;
mod twins;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use determinism::{Instant, MILLISECOND, TraceHash};
use protocol::host::Event;
use protocol::{NodeId, Reply, Request, View};

use crate::limits::{IN_FLIGHT_MAX, LINK_MESSAGES_MAX, STEPS_MAX, TIME_MAX, UNRECORDED_STEPS_MAX};
use crate::network::{Network, Ticket};
use crate::promises::{Judge, PROGRESS};
use crate::{Line, Outcome, Plan, PlanError, Reported, Step, Subject, Verdict, nanos};
use clients::Client;
use machine::Machine;
pub(crate) use messages::Copies;
use picture::Picture;

/// A cluster and its clients, in some state.
pub struct World {
    pub(crate) plan: Plan,
    subject: Subject,
    now: Instant,
    /// Whether steps happen at `now`, rather than a millisecond after each other.
    is_timed: bool,
    /// The servers, and the clients that are nodes of the protocol.
    machines: BTreeMap<NodeId, Machine>,
    clients: BTreeMap<NodeId, Client>,
    pub(crate) network: Network,
    pub(crate) judge: Judge,
    /// What a scheduler has yet to hear of, while one listens.
    pub(crate) announced: Option<Vec<SchedulerEvent>>,
    pub(crate) traffic: Work,
    /// The node that last reported that it leads.
    pub(crate) leader: Option<NodeId>,
    pub(crate) healed_after: Option<usize>,
    pub(crate) reports: Vec<Reported>,
    detail: Detail,
    taken: usize,
    steps: Vec<Line>,
    kinds: BTreeSet<String>,
    hash: TraceHash,
    hashes: Vec<u64>,
    picture: Picture,
}

/// How much a world records. Each level includes those before it, and costs more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// The history and the reports.
    Verdict,
    /// The steps.
    Steps,
    /// A hash after each step, which covers the content of messages.
    Hashes,
    /// Messages and states for the viewer.
    Trace,
}

/// Why a step cannot happen now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Impossible {
    /// No message in flight matches.
    NoMessage,
    /// A partition cuts the link.
    Cut,
    /// This link or this message allows no copy.
    NoDuplicates,
    /// The node has no such timer; these are running.
    NoTimer(Vec<String>),
    /// The node has no sync in progress.
    NoSync,
    /// The node is not running.
    Down(NodeId),
    /// The node is paused.
    Paused(NodeId),
    /// The client has no request that it may send again or give up.
    NoRequest,
    /// The protocol assumes that fewer servers are down or recovering.
    TooManyDown,
    /// Only a Byzantine server withholds messages.
    Correct(NodeId),
    /// The step is a fault of a case that is switched off.
    SwitchedOff,
    /// The step would change nothing.
    NoChange,
    /// The run has ended.
    Ended,
}

/// What a step caused, for a scheduler that must plan what follows.
pub(crate) enum SchedulerEvent {
    Sent(Ticket),
    TimerSet { node: NodeId, name: String, serial: u64 },
    SyncBegun(NodeId),
    Redirected { client: NodeId, by: NodeId, to: Option<NodeId> },
    Ended { request: Request, reply: Reply },
}

/// The work of the servers so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Work {
    /// Messages that one server sent to another.
    pub(crate) messages: u64,
    pub(crate) syncs: u64,
    /// For each server: such messages that it sent or was sent.
    pub(crate) by_server: Vec<u64>,
}

impl World {
    /// Starts all servers.
    pub fn new(subject: &Subject, plan: &Plan, detail: Detail) -> Result<World, PlanError> {
        crate::workloads::find(&plan.workload)?;
        let mut world = World {
            plan: plan.clone(),
            subject: subject.clone(),
            now: Instant(0),
            is_timed: false,
            machines: BTreeMap::new(),
            clients: BTreeMap::new(),
            network: Network::default(),
            judge: Judge::new(&plan.promises())?,
            announced: None,
            traffic: Work { by_server: vec![0; plan.nodes as usize], ..Work::default() },
            leader: None,
            healed_after: None,
            reports: Vec::new(),
            detail,
            taken: 0,
            steps: Vec::new(),
            kinds: BTreeSet::new(),
            hash: TraceHash::default(),
            hashes: Vec::new(),
            picture: Picture::new(plan, detail),
        };
        plan.servers().chain(plan.twin_servers()).for_each(|server| world.start(server));
        Ok(world)
    }

    /// Takes one line of a script. An impossible step changes nothing but the time.
    pub fn take_line(&mut self, line: &Line) -> Result<(), Impossible> {
        self.set_time(line.at);
        self.take(&line.step)
    }

    /// Whether a finding or a limit has ended the run.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.judge.has_stopped()
    }

    /// What the checkers say about the run so far.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        let mut verdict = self.judge.verdict();
        if let Verdict::Held(promises) = &mut verdict
            && self.healed_after.is_some()
            && self.plan.promises().contains(&PROGRESS)
        {
            promises.push(PROGRESS);
        }
        verdict
    }

    /// The single steps so far.
    #[must_use]
    pub fn steps(&self) -> &[Line] {
        &self.steps
    }

    /// The state of a node, if it runs.
    #[must_use]
    pub fn view(&self, node: NodeId) -> Option<View> {
        self.machines.get(&node)?.view()
    }

    /// Ends the run.
    #[must_use]
    pub fn finish(mut self) -> Outcome {
        self.close_step();
        let verdict = self.verdict();
        Outcome {
            trace: self.picture.finish(&self.plan, &self.steps, &verdict),
            history: self.judge.history().to_vec(),
            plan: self.plan,
            verdict,
            steps: self.steps,
            healed_after: self.healed_after,
            skipped: Vec::new(),
            reports: self.reports,
            kinds: self.kinds,
            messages: self.traffic.messages,
            hashes: self.hashes,
        }
    }

    pub(crate) fn now(&self) -> Instant {
        self.now
    }

    /// The number of single steps so far.
    pub(crate) fn taken(&self) -> usize {
        self.taken
    }

    /// Sets the time of the next steps; see [`Line::at`].
    pub(crate) fn set_time(&mut self, at: Option<Instant>) {
        self.is_timed = at.is_some();
        self.now = self.now.max(at.unwrap_or_default());
    }

    pub(crate) fn take(&mut self, step: &Step) -> Result<(), Impossible> {
        if self.has_ended() {
            return Err(Impossible::Ended);
        }
        if step.fault().is_some_and(|fault| self.plan.has_switched_off(fault)) {
            return Err(Impossible::SwitchedOff);
        }
        match step {
            Step::Call { client, server, operation, travel } => {
                self.begin(|_| step.clone());
                self.call(*client, *server, operation, *travel);
            }
            Step::Retry { client, server, travel } => self.retry(*client, *server, *travel)?,
            Step::GiveUp(client) => self.give_up(*client)?,
            Step::Deliver(selector) => self.deliver(self.select(selector)?, Copies::Last)?,
            Step::Duplicate(selector) => self.deliver(self.select(selector)?, Copies::More)?,
            Step::Drop(selector) => self.drop_messages(selector)?,
            Step::Timer { node, name } => self.fire(*node, name)?,
            Step::Sync(node) => self.complete_sync(*node)?,
            Step::Crash(node, how) => self.crash(*node, *how)?,
            Step::Restart(node) => self.restart(*node)?,
            Step::Pause(node) | Step::Resume(node) => self.toggle_pause(*node, step)?,
            Step::Batch(node) | Step::EndBatch(node) => self.toggle_batch(*node, step)?,
            Step::Partition(_) | Step::Reconnect => self.change_cuts(step)?,
            Step::Withhold(cut) => self.withhold(cut)?,
            Step::Drift(node, _) | Step::StepClock(node, _) => self.change_clock(*node, step)?,
            Step::Wait(time) => {
                self.begin(|_| step.clone());
                self.now = self.now.after(nanos(*time));
            }
            Step::Settle(nodes) => self.settle(nodes),
            Step::Heal if self.healed_after.is_some() => return Err(Impossible::Ended),
            Step::Heal => crate::schedulers::heal(self),
        }
        Ok(())
    }

    /// Records a single step that is known to be possible, before it has any effect.
    fn begin(&mut self, step: impl FnOnce(&World) -> Step) {
        self.close_step();
        if !self.is_timed {
            self.now = self.now.after(MILLISECOND);
        }
        self.taken += 1;
        let records = self.detail >= Detail::Steps;
        if records {
            let line = Line { at: self.is_timed.then_some(self.now), step: step(self) };
            self.steps.push(line);
        }
        self.hash.number(self.now.0);
        let limit = if self.taken >= if records { STEPS_MAX } else { UNRECORDED_STEPS_MAX } {
            format!("{} steps", self.taken)
        } else if records && self.network.longest_queue() >= LINK_MESSAGES_MAX {
            format!("{LINK_MESSAGES_MAX} undelivered messages on one link")
        } else if self.network.in_flight() >= IN_FLIGHT_MAX {
            format!("{IN_FLIGHT_MAX} messages in flight")
        } else if self.now.0 >= TIME_MAX {
            "ten years".to_owned()
        } else {
            return;
        };
        self.judge.stop(Verdict::Undecided(format!("the run reached the limit of {limit}")));
    }

    fn close_step(&mut self) {
        if self.detail >= Detail::Hashes {
            self.hashes.push(self.hash.value());
        }
    }

    fn announce(&mut self, event: impl FnOnce() -> SchedulerEvent) {
        if let Some(all) = &mut self.announced {
            all.push(event());
        }
    }

    fn draw(&mut self, event: impl FnOnce() -> viewer::Event) {
        self.picture.push(self.taken, self.now, event);
    }

    /// Hands a running node one event, and ends its batch unless one is open.
    fn input(&mut self, node: NodeId, event: Event) {
        let ends_batch = matches!(event, Event::EndOfBatch);
        self.handle(node, event);
        if !ends_batch && !self.machines[&node].is_batching {
            self.handle(node, Event::EndOfBatch);
        }
        self.draw_state(node);
    }
}

impl fmt::Display for Impossible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Impossible::NoMessage => f.write_str("no such message is in flight"),
            Impossible::Cut => f.write_str("a partition cuts that link"),
            Impossible::NoDuplicates => f.write_str("that message cannot arrive twice"),
            Impossible::NoTimer(running) if running.is_empty() => {
                f.write_str("no timer is running")
            }
            Impossible::NoTimer(running) => {
                write!(f, "the running timers are {}", running.join(", "))
            }
            Impossible::NoSync => f.write_str("no sync is in progress"),
            Impossible::Down(node) => write!(f, "{node} is not running"),
            Impossible::Paused(node) => write!(f, "{node} is paused"),
            Impossible::NoRequest => f.write_str("the client has no such request"),
            Impossible::TooManyDown => {
                f.write_str("the protocol assumes that fewer nodes are down or recovering")
            }
            Impossible::Correct(node) => write!(f, "{node} has no twin, and so is correct"),
            Impossible::SwitchedOff => f.write_str("that fault is switched off with its case"),
            Impossible::NoChange => f.write_str("it would change nothing"),
            Impossible::Ended => f.write_str("the run has ended"),
        }
    }
}
