//! One machine of the cluster and the process that runs on it: the production core, its queues and
//! what a crash takes away.
//!
//! The log machine, the appliers and the front end have a queue each and run in any order, as their
//! threads would. Invariant: whatever is in a queue is lost with the process.

use crate::client::State;
use crate::cluster::appliers::Appliers;
use crate::cluster::disk::{Crash, SimDisk};
use crate::cluster::front_end::{FrontWork, OnReply};
use crate::cluster::network::Slot;
use crate::cluster::remote_copies::RemoteCopies;
use crate::cluster::task_host::Tasks;
use crate::faults::ambush::{Ambush, Footprints};
use crate::faults::fault_kind;
use crate::faults::mutant::Mutant;
use crate::run::Options;
use crate::swarm::Swarm;
use crate::type_map::TypeMap;
use clocks::{GroupId, LogIndex, NodeId};
use consensus::Role;
use determinism::{Instant, NodeClock, Seed};
use keyspace::Keyspace;
use replica::{CoreConfig, LogEvent, LogMachine, LogMarks, RequestId};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use store::{Kind, MemEngine};

/// What runs within a process, each on a thread of its own in production.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Machine {
    /// Consensus and log.
    Log,
    /// State machines.
    Applier,

    /// Requests and reads.
    Front,
}

/// Where the log machine stands between two drains of its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Takes events.
    Drain,
    /// Samples the clock and forms batches.
    Flush,
    /// Hands out effects.
    Emit,
}

/// A running process.
pub(crate) struct Process {
    /// Consensus and log.
    pub(crate) log: LogMachine,
    /// State machines.
    pub(crate) appliers: Appliers,
    /// Input of the log machine.
    pub(crate) log_queue: VecDeque<LogEvent>,

    /// Input of the front end.
    pub(crate) front_queue: VecDeque<FrontWork>,
    /// Which machines have a step scheduled.
    pub(crate) scheduled: [bool; 3],
    /// What the log machine does next.
    pub(crate) stage: Stage,
    /// What the log machine has published for reads that do not ask it.
    pub(crate) leased_reads: BTreeMap<GroupId, LogMarks>,
    /// When the log machine was woken last.
    pub(crate) woken: Instant,
    /// When the log machine will be woken for its deadline.
    pub(crate) wake_at: Option<Instant>,
    /// Up to where the state of each group has been compared with other members'.
    pub(crate) witnessed: BTreeMap<GroupId, LogIndex>,
    /// Effects that it still hands out, and the crash after them.
    pub(crate) doom: Option<(u32, Crash)>,
    /// Where it crashes.
    pub(crate) ambush: Option<Ambush>,
    /// Steps that it has taken.
    pub(crate) footprints: Footprints,
    /// Its role in each group.
    pub(crate) roles: BTreeMap<GroupId, Role>,
    /// What waits for the reply to each request.
    pub(crate) replies: BTreeMap<RequestId, OnReply>,
    /// What the workloads keep in it.
    pub(crate) workloads: TypeMap,
    /// Groups that it has no copy of.
    pub(crate) copies: RemoteCopies,
    /// Work that spans groups.
    pub(crate) tasks: Tasks,
}

impl Process {
    /// A keyspace as of now.
    pub(crate) fn keyspace(&self, group: GroupId) -> keyspace::Reader {
        keyspace::Reader::of(self.appliers.view(group)).expect("memory does not fail")
    }

    /// Everything that its own state machines hold as of now.
    pub(crate) fn own_state(&self) -> State {
        State(Arc::new(self.appliers.engine().clone()))
    }

    /// What the consistent core says as of now.
    pub(crate) fn core(&self) -> cluster::Reader {
        self.appliers.view(GroupId::CONSISTENT_CORE).into()
    }

    /// The machine of a keyspace; `None` if the group is something else.
    pub(crate) fn keyspace_machine(&self, group: GroupId) -> Option<&Keyspace> {
        self.appliers.machine(group)?.machine()
    }

    fn new(log: LogMachine, appliers: Appliers, copies: RemoteCopies, tasks: Tasks) -> Process {
        Process {
            log,
            appliers,
            log_queue: VecDeque::new(),

            front_queue: VecDeque::new(),
            scheduled: [false; 3],
            stage: Stage::Drain,
            leased_reads: BTreeMap::new(),
            woken: Instant::default(),
            wake_at: None,
            witnessed: BTreeMap::new(),
            doom: None,
            ambush: None,
            footprints: Footprints::default(),
            roles: BTreeMap::new(),
            replies: BTreeMap::new(),
            workloads: TypeMap::default(),
            copies,
            tasks,
        }
    }
}

/// How a start ended.
pub(crate) enum Start {
    /// The process runs.
    Running,
    /// The power failed during recovery.
    PowerFailed,
    /// The core refused to start, and says why.
    Refused(String),
}

/// A machine: what survives its processes, and the one that runs now.
pub(crate) struct Node {
    /// Its place in the cluster.
    pub(crate) slot: Slot,
    /// Its name in the protocol.
    pub(crate) id: NodeId,
    /// Its clocks.
    pub(crate) clock: NodeClock,
    /// Its disk, for the log.
    pub(crate) disk: SimDisk,
    /// Its engine.
    pub(crate) engine: MemEngine,
    /// What its core is told.
    pub(crate) config: CoreConfig,

    /// The process, unless it is down.
    pub(crate) process: Option<Process>,
    /// Grows with every start and crash: tells events of an old life from those of this one.
    pub(crate) life: u64,
    /// The process stands still.
    pub(crate) paused: bool,
    /// No member lives here.
    pub(crate) vacant: bool,
    /// Its build was replaced by an older one.
    pub(crate) rolled_back: bool,
    /// Faults are over for this machine but it stays broken until the end.
    pub(crate) abandoned: bool,
}

impl Node {
    /// A machine on which nothing has started.
    pub(crate) fn new(seed: Seed, swarm: &Swarm, options: &Options, slot: Slot) -> Node {
        let rng = &mut seed.stream("machine", slot as u64);
        let rate = fault_kind::rate_error(rng, swarm.timing.rate_error_max);
        let clock = NodeClock::new(Instant::default(), rng.below(1 << 40), rate, 0);
        let mut config = swarm.core_config(slot);
        if swarm.old_builds.contains(&slot) {
            config.feature_level = swarm.old_level;
            if options.mutant != Some(Mutant::OldBuildLies) || options.control {
                config.member.feature_level = swarm.old_level;
            }
        }
        Node {
            slot,
            id: NodeId(slot as u64 + 1),
            clock,
            disk: SimDisk::new(swarm.disk.clone(), seed.stream("disk", slot as u64)),
            engine: MemEngine::new(),
            config,

            process: None,
            life: 0,
            paused: false,
            vacant: slot >= swarm.nodes,
            rolled_back: false,
            abandoned: false,
        }
    }

    /// Starts a process on what the last one left.
    pub(crate) fn start(&mut self, now: Instant, seed: u64) -> Start {
        assert!(self.process.is_none(), "started twice");
        let (appliers, applied) = match Appliers::open(&self.config, &self.engine) {
            Ok(opened) => opened,
            Err(sentence) => return Start::Refused(sentence),
        };
        let monotonic = self.clock.monotonic(now);
        let recovered =
            LogMachine::recover(&self.config, &mut self.disk, &applied, monotonic, seed);
        if self.disk.fuse_blown() {
            return Start::PowerFailed;
        }
        match recovered {
            Ok(log) => {
                self.disk.set_fuse(None);
                self.life += 1;

                let copies = RemoteCopies::at_first(&self.config, &applied);
                let tasks = Tasks::new(&self.engine, Seed(seed).stream("tasks", self.life));
                self.process = Some(Process::new(log, appliers, copies, tasks));
                Start::Running
            }
            Err(sentence) => Start::Refused(sentence),
        }
    }

    /// The machine has lost everything that it had stored.
    pub(crate) fn wipe(&mut self) {
        assert!(self.process.is_none(), "a running process has a disk");
        self.disk.wipe();
        self.engine = MemEngine::new();
    }

    /// The next process will be of a build that speaks this level.
    pub(crate) fn install_build(&mut self, level: u32, kinds: Vec<Kind>) {
        let is_older = level < self.config.feature_level;
        // Put there once more, an old build is still there by mistake.
        self.rolled_back = is_older || self.rolled_back && level == self.config.feature_level;
        self.config.feature_level = level;
        self.config.member.feature_level = level;
        self.config.kinds = kinds;
    }

    /// Whether a process runs, paused or not.
    #[must_use]
    pub(crate) fn is_up(&self) -> bool {
        self.process.is_some()
    }

    /// Hands an event to the log machine; lost if the process is down.
    pub(crate) fn push_log(&mut self, event: LogEvent) {
        if let Some(process) = &mut self.process {
            process.log_queue.push_back(event);
        }
    }
}
