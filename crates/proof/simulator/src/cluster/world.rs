//! The world: a cluster of simulated machines, their network, their clients, and what goes wrong.
//!
//! In the *safety* phase, every fault that the seed drew happens. Then a quorum is healed and must
//! make progress within a bound (*liveness*). At last everything is healed and must agree
//! (*settle*). The first violation ends the run.

use crate::cluster::client_driver::ClientState;
use crate::cluster::disk::{Crash, SyncPromise, Ticket};
use crate::cluster::judges::Judges;
use crate::cluster::network::{Network, Packet, Slot};
use crate::cluster::process::{Machine, Node, Process, Start};
use crate::cluster::promises::Promises;
use crate::cluster::task_host::{TaskId, WaitId};
use crate::cluster::watchdog::Watchdog;
use crate::cluster::witness::{Violation, Witness};
use crate::faults::coup::Coup;
use crate::faults::fault_kind::{self, FaultKind};
use crate::faults::injection::Faults;
use crate::faults::membership_nemesis::MembershipNemesis;
use crate::faults::mutant::Mutant;
use crate::mark::{Mark, Marks};
use crate::report::seed_report::Failure;
use crate::report::trace_stream::{Listener, TraceEvent};
use crate::run::{Options, Witnesses};
use crate::swarm::Swarm;
use crate::type_map::TypeMap;
use crate::workloads::WORKLOADS;
use crate::workloads::roster::clients_of;
use clocks::{GroupId, NodeId};
use determinism::{EventHeap, Instant, MILLISECOND, NodeClock, Rng, SECOND, Seed, TraceHash};
use replica::RequestId;
use store::Shortage;

/// Work that is planned for later.
pub(crate) type Callback = Box<dyn FnOnce(&mut World)>;

/// Something that happens in the world.
pub(crate) enum Event {
    /// A machine of a process runs.
    Step { slot: Slot, life: u64, machine: Machine },
    /// The log machine's deadline.
    Wake { slot: Slot, life: u64, at: Instant },
    /// The engine has been flushed.
    FlushDone { slot: Slot, life: u64, applier: u8, at_once: bool },
    /// A disk operation ends.
    DiskDone { slot: Slot, ticket: Ticket },
    /// A packet reaches its receiver.
    Arrive(Packet),
    /// Two nodes try to connect.
    Connect { a: Slot, b: Slot },
    /// A side notices that its connection closed.
    Closed { side: Slot, other: Slot },
    /// A connection that has been silent is given up if still blocked.
    KeepAlive { a: Slot, b: Slot, connection: u64 },
    /// Something that a workload has planned.
    Callback(Callback),
    /// The same, within a process: it waits for the end of a pause, and is lost in a crash.
    InProcess { slot: Slot, life: u64, callback: Callback },
    /// A client's next request.
    ClientWake { client: usize },
    /// A client stops waiting.
    ClientTimeout { client: usize, request: RequestId },
    /// A task goes on.
    Task { slot: Slot, life: u64, task: TaskId },
    /// The time has come that a task waits for.
    TaskWait { slot: Slot, life: u64, wait: WaitId },

    /// A process starts.
    Start { slot: Slot, life: u64 },
    /// A pause ends.
    Resume { slot: Slot, life: u64 },
    /// Something goes wrong.
    Fault(FaultKind),
    /// It went wrong in an earlier run, and does so again.
    Repeat(usize),
    /// A partition ends.
    EndPartition(u64),
    /// The leader that a coup is about loses its followers.
    Overthrow(Coup),
    /// Links are neither clogged nor lossy any more.
    Untangle,
    /// A full disk has room again.
    SpaceReturns(Slot),
    /// The replacement of a member goes on.
    Nemesis,
    /// The liveness phase begins.
    Heal,
    /// The core must have made progress by now.
    Progress,
    /// Is everything answered?
    Watchdog,
    /// Everything is healed.
    Settle,
    /// Have the members converged?
    Converged,
}

/// What the world is doing to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Faults happen.
    Safety,
    /// A core is healed, the rest broken.
    Liveness,
    /// All are healed; clients are done.
    Settle,
    /// The run is over.
    Over,
}

/// How long the phases last, in true nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plan {
    /// Faults happen.
    pub safety: u64,
    /// Until the healed core must have made progress.
    pub liveness: u64,
    /// Until all members must have converged.
    pub settle: u64,
}

/// What a run has done so far.
#[derive(Default)]
pub(crate) struct Counts {
    /// Events that have begun.
    pub(crate) events: u64,
    /// Numbers given to requests.
    pub(crate) requests: u64,
    pub(crate) operations: u64,
    pub(crate) acknowledged: u64,
    pub(crate) snapshots: u64,
    pub(crate) watched: u64,
}

/// The world: what all workloads share.
pub(crate) struct World {
    pub(crate) heap: EventHeap<Event>,
    pub(crate) trace: TraceHash,
    pub(crate) rng: Rng,
    pub(crate) swarm: Swarm,
    pub(crate) plan: Plan,
    pub(crate) phase: Phase,

    /// The id of the cluster. A restore to a cut gives it another one.
    pub(crate) cluster: u64,
    pub(crate) groups: Vec<GroupId>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) network: Network,
    /// What was addressed to each paused process.
    deferred: Vec<Vec<Event>>,
    pub(crate) clients: Vec<ClientState>,
    /// What the workloads keep beside their judges.
    pub(crate) workloads: TypeMap,

    pub(crate) fault_rng: Rng,
    pub(crate) faults: Faults,
    pub(crate) nemesis: MembershipNemesis,
    pub(crate) mutant: Option<Mutant>,

    pub(crate) witnesses: Witnesses,
    pub(crate) witness: Witness,
    pub(crate) promises: Promises,
    pub(crate) watchdog: Watchdog,
    pub(crate) judges: Judges,

    pub(crate) listener: Option<Listener>,
    pub(crate) counts: Counts,
    pub(crate) marks: Marks,
    pub(crate) violation: Option<Failure>,
}

impl World {
    /// A world in which nothing has started yet.
    #[must_use]
    pub(crate) fn new(seed: Seed, swarm: Swarm, options: &Options) -> World {
        let node = |slot| Node::new(seed, &swarm, options, slot);
        let nodes: Vec<Node> = (0..swarm.nodes + swarm.spares).map(node).collect();
        let mut world = World {
            heap: EventHeap::default(),
            trace: TraceHash::default(),
            rng: seed.stream("world", 0),
            plan: options.plan,
            phase: Phase::Safety,
            cluster: 1,
            groups: nodes[0].config.groups.iter().map(|(group, _)| *group).collect(),
            network: Network::new(nodes.len(), swarm.network.clone(), seed.stream("network", 0)),
            deferred: nodes.iter().map(|_| Vec::new()).collect(),
            nodes,
            clients: clients_of(seed, &swarm),
            workloads: TypeMap::default(),
            fault_rng: seed.stream("faults", 0),
            faults: Faults { repeated: options.faults.clone(), ..Faults::default() },
            nemesis: MembershipNemesis::new(seed),
            mutant: options.mutant.filter(|_| !options.control),
            witnesses: options.witnesses,
            witness: Witness::default(),
            promises: Promises::new(&swarm.timing),
            watchdog: Watchdog::new(),
            judges: Judges::new(&swarm),
            listener: None,
            counts: Counts::default(),
            marks: Marks::default(),
            violation: None,
            swarm,
        };
        world.schedule_beginning(seed);
        world
    }

    fn schedule_beginning(&mut self, seed: Seed) {
        for slot in 0..self.nodes.len() {
            let delay = self.rng.below(200 * MILLISECOND);
            if !self.nodes[slot].vacant {
                self.heap.after(delay, Event::Start { slot, life: 0 });
            }
            for b in slot + 1..self.nodes.len() {
                self.heap.after(delay, Event::Connect { a: slot, b });
            }
        }
        WORKLOADS.iter().for_each(|workload| workload.on_created(self, seed));
        for client in 0..self.clients.len() {
            let delay = self.rng.below(SECOND);
            self.heap.after(delay, Event::ClientWake { client });
        }
        if let Some(faults) = &self.faults.repeated {
            for (number, fault) in faults.iter().enumerate() {
                self.heap.at(fault.at, Event::Repeat(number));
            }
        } else {
            for (kind, mean) in self.swarm.faults.clone() {
                let delay = SECOND + self.fault_rng.exponential(mean);
                self.heap.after(delay, Event::Fault(kind));
            }
        }
        self.heap.after(self.plan.safety, Event::Heal);
    }

    /// Runs to the end, or to the first violation.
    pub(crate) fn run(&mut self) {
        self.go_until(Instant(u64::MAX));
        for slot in 0..self.nodes.len() {
            let (recycles, removals) = self.nodes[slot].disk.reuse();
            self.marks.reach_some((recycles > 0).then_some(Mark::FileRecycled));
            self.marks.reach_some((removals > 0).then_some(Mark::FileRemoved));
            let disk = self.nodes[slot].disk.trace();
            self.trace.number(disk);
        }
    }

    pub(crate) fn go_until(&mut self, end: Instant) {
        while self.phase != Phase::Over && self.heap.now() < end {
            self.step();
        }
    }

    /// Runs the next event.
    pub(crate) fn step(&mut self) {
        self.counts.events += 1;
        let event = self.heap.next_event().expect("the end is scheduled");
        self.trace.number(self.heap.now().0);
        self.dispatch(event);
    }

    fn dispatch(&mut self, event: Event) {
        match event {
            Event::Step { slot, life, .. }
            | Event::Wake { slot, life, .. }
            | Event::FlushDone { slot, life, .. }
            | Event::Task { slot, life, .. }
            | Event::TaskWait { slot, life, .. }
            | Event::InProcess { slot, life, .. } => {
                if self.nodes[slot].life != life || !self.nodes[slot].is_up() {
                } else if self.nodes[slot].paused {
                    self.deferred[slot].push(event);
                } else {
                    self.dispatch_process(event);
                }
            }
            Event::DiskDone { slot, ticket } => self.on_disk_done(slot, ticket),
            Event::Arrive(packet) => self.on_arrive(packet),
            Event::Connect { a, b } => self.on_connect(a, b),
            Event::Closed { side, other } => self.on_closed(side, other),
            Event::KeepAlive { a, b, connection } => self.on_keep_alive(a, b, connection),
            Event::Callback(callback) => callback(self),
            Event::ClientWake { client } => self.on_client_wake(client),
            Event::ClientTimeout { client, request } => self.on_client_timeout(client, request),

            Event::Start { slot, life } => {
                if self.nodes[slot].life == life && !self.nodes[slot].is_up() {
                    self.start(slot);
                }
            }
            Event::Resume { slot, life } => {
                if self.nodes[slot].life == life {
                    self.resume(slot);
                }
            }
            Event::Fault(kind) => self.on_fault(kind),
            Event::Repeat(number) => self.repeat_fault(number),
            Event::EndPartition(number) => self.end_partition(number),
            Event::Overthrow(coup) => self.overthrow(coup),
            Event::Untangle => self.untangle(),
            Event::SpaceReturns(slot) => self.set_disk_full(slot, false),
            Event::Nemesis => self.on_nemesis(),
            Event::Heal => self.heal_core(),
            Event::Progress => self.require_progress(),
            Event::Watchdog => self.on_watchdog(),
            Event::Settle => self.settle(),
            Event::Converged => self.require_convergence(),
        }
    }

    fn dispatch_process(&mut self, event: Event) {
        match event {
            Event::Step { slot, machine, .. } => self.on_step(slot, machine),
            Event::Wake { slot, at, .. } => self.on_wake(slot, at),

            Event::Task { slot, task, .. } => self.on_task(slot, task),
            Event::TaskWait { slot, wait, .. } => self.on_task_wait(slot, wait),
            Event::FlushDone { slot, applier, at_once, .. } => {
                self.on_flush_done(slot, applier, at_once);
            }
            Event::InProcess { callback, .. } => callback(self),
            _ => unreachable!("only events of a process come here"),
        }
    }

    fn on_disk_done(&mut self, slot: Slot, ticket: Ticket) {
        if let Some(completion) = self.nodes[slot].disk.complete(ticket) {
            match &completion.result {
                Err(wal::DiskError::Full) => self.marks.reach(Mark::DiskWasFull),
                Err(wal::DiskError::Failed(_)) => self.marks.reach(Mark::DiskFailed),
                Ok(bytes) if !bytes.is_empty() => self.marks.reach(Mark::LogReadBack),
                Ok(_) => {}
            }
            self.tell(slot, replica::LogEvent::Disk(completion));
            if let Some(shortage) = self.nodes[slot].disk.changed_shortage() {
                self.tell(slot, replica::LogEvent::ShortOfSpace(shortage));
            }
        }
    }

    pub(crate) fn process(&mut self, slot: Slot) -> &mut Process {
        self.nodes[slot].process.as_mut().expect("the process runs")
    }

    /// Calls back after so many nanoseconds.
    pub(crate) fn after(&mut self, delay: u64, callback: impl FnOnce(&mut World) + 'static) {
        self.heap.after(delay, Event::Callback(Box::new(callback)));
    }

    /// The same, unless the process that runs now has ended by then.
    pub(crate) fn in_process(
        &mut self,
        slot: Slot,
        delay: u64,
        callback: impl FnOnce(&mut World) + 'static,
    ) {
        let (life, callback) = (self.nodes[slot].life, Box::new(callback));
        self.heap.after(delay, Event::InProcess { slot, life, callback });
    }

    /// Where the member lives, if it does.
    pub(crate) fn slot_of(&self, id: NodeId) -> Option<Slot> {
        self.nodes.iter().position(|node| node.id == id && !node.vacant)
    }

    /// Machines with a member.
    pub(crate) fn occupied(&self) -> Vec<Slot> {
        (0..self.nodes.len()).filter(|slot| !self.nodes[*slot].vacant).collect()
    }

    pub(crate) fn is_over(&self) -> bool {
        self.phase == Phase::Over
    }

    /// Records the first violation and ends the run.
    pub(crate) fn violate(&mut self, invariant: &str, detail: String) {
        if self.violation.is_none() {
            let at = self.heap.now();
            let invariant = invariant.to_owned();
            self.observe(|| TraceEvent::Violation {
                invariant: invariant.clone(),
                detail: detail.clone(),
            });
            self.violation = Some(Failure { invariant, detail, at, window: Vec::new() });
        }
        self.phase = Phase::Over;
    }

    /// Judges what members showed from inside.
    pub(crate) fn check(&mut self, checked: Result<(), Violation>) {
        if self.witnesses == Witnesses::All {
            self.check_told(checked);
        }
    }

    /// Judges what clients were told.
    pub(crate) fn check_told(&mut self, checked: Result<(), Violation>) {
        if let Err(Violation { invariant, detail }) = checked {
            self.violate(invariant, detail);
        }
    }

    /// Starts a process on what the last one left.
    pub(crate) fn start(&mut self, slot: Slot) {
        if self.nemesis.keeps_down(slot) {
            return;
        }
        let now = self.heap.now();
        let seed = self.rng.bits();
        self.tighten_disk(slot);
        self.observe(|| TraceEvent::Start { node: slot });
        match self.nodes[slot].start(now, seed) {
            Start::Running => {
                self.witness.restarted(slot);
                self.witness_return(slot);

                if !self.process(slot).log.status().damaged.is_empty() {
                    self.marks.reach(Mark::StartedDamaged);
                    let lies = self.swarm.disk.sync == SyncPromise::Broken;
                    if !lies && !self.nodes[slot].disk.was_ever_rotten() {
                        let detail = format!("node {} calls itself damaged", slot + 1);
                        return self.violate("only what rots is taken for damage", detail);
                    }
                }
                self.witness_level(slot);
                WORKLOADS.iter().for_each(|workload| workload.on_started(self, slot));
                for started in self.nodes[slot].disk.take_started() {
                    let event = Event::DiskDone { slot, ticket: started.ticket };
                    self.heap.after(started.latency, event);
                }
                self.wake(slot, Machine::Log);
                self.wake(slot, Machine::Applier);
                self.tell_copy_room(slot);
                if self.nodes[slot].disk.is_full() {
                    self.tell(slot, replica::LogEvent::ShortOfSpace(Shortage::Keys));
                }
            }
            Start::PowerFailed => {
                self.marks.reach(Mark::PowerFailedInRecovery);
                self.nodes[slot].disk.crash(Crash::PowerLoss);
                let delay = fault_kind::downtime(&mut self.fault_rng).min(self.swarm.downtime_max);
                let life = self.nodes[slot].life;
                self.heap.after(delay, Event::Start { slot, life });
            }
            Start::Refused(sentence) => {
                if !self.excuse_old_build(slot, Mark::OldBuildRefused)
                    && !self.excuse_rotten(slot, &sentence, Mark::RottenStartRefused)
                {
                    let detail = format!("node {}: {sentence}", slot + 1);
                    self.violate("a node starts on what it left", detail);
                }
            }
        }
    }

    /// Ends the process of a machine; the machine too, if the power fails.
    pub(crate) fn crash(&mut self, slot: Slot, crash: Crash) {
        let now = self.heap.now();
        self.observe(|| TraceEvent::Crash { node: slot, power_loss: crash == Crash::PowerLoss });
        self.fail_backup_calls(slot);
        let kept = match self.nodes[slot].engine.unflushed() {
            0 => 0,
            unflushed if self.fault_rng.flip() => self.fault_rng.index(unflushed + 1),
            _ => 0,
        };
        if self.nodes[slot].engine.unflushed() > kept {
            self.marks.reach(Mark::UnflushedLost);
        }
        let reading = self.fault_rng.below(1 << 40);
        let rate = fault_kind::rate_error(&mut self.fault_rng, self.swarm.timing.rate_error_max);
        let node = &mut self.nodes[slot];
        node.process = None;
        node.life += 1;
        node.paused = false;
        if node.disk.crash(crash) {
            self.marks.reach(Mark::WriteInterrupted);
        }
        node.engine = node.engine.crash(kept);
        if crash == Crash::PowerLoss {
            node.clock = NodeClock::new(now, reading, rate, 0);
        }
        self.deferred[slot].clear();
        for other in 0..self.nodes.len() {
            if other != slot {
                self.break_connection(slot, other);
                self.network.learn_closed(slot, other);
            }
        }
        WORKLOADS.iter().for_each(|workload| workload.on_crashed(self, slot));
        self.abandon_clients(slot);
        self.watchdog.forgets(slot);
    }

    pub(crate) fn restart_later(&mut self, slot: Slot) {
        let delay = fault_kind::downtime(&mut self.fault_rng).min(self.swarm.downtime_max);
        let life = self.nodes[slot].life;
        self.heap.after(delay, Event::Start { slot, life });
    }

    pub(crate) fn resume(&mut self, slot: Slot) {
        self.nodes[slot].paused = false;
        self.observe(|| TraceEvent::Resume { node: slot });
        for event in std::mem::take(&mut self.deferred[slot]) {
            self.heap.after(0, event);
        }
    }
}
