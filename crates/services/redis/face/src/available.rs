//! Available databases: keys that this member changes without asking the others.
//!
//! ```text
//! clients ─▶ keeper (one thread) ─▶ journal, synced ─▶ engine ─▶ readers, answers to other members
//!               ▲
//!               └─ gossip: one task for each other member
//! ```
//! Not here: what the keeper decides (the crate `crdt_available`), and gossip
//! (`crdt_available_tasks`).

mod backup_part;
mod catching_up;
pub(crate) mod change_events;
mod gossip_host;
pub(crate) mod group;
mod keeper_thread;
mod node_hooks;
mod other_services;
mod report;
mod salvage;

pub(crate) use gossip_host::{OtherMember, gossip};
pub use other_services::AvailableDatabases;

use clocks::GroupId;
use crdt_available::refusals::{MENDING, NO_COPY};
use crdt_available::{Ran, Urgent};
use crdt_available_tasks::{HELD, Notice, Reach};
use crdt_leaderless::{Scope, Vector};
use keeper_thread::NodeHost;
use node::{NodeHandle, processor_time, random_bytes, wall_now};
use redis_commands::{
    AvailableProgram, Call, Conditions, Declared, Ending, Surroundings, ViewProgram,
};
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use store::StoreFailure;
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::time::timeout;

/// Inputs that wait for the keeper. A client or member has at most one of them.
const INPUTS_WAITING: usize = 16 << 10;
/// How long the cluster may take to declare a database.
const DECLARED_WITHIN: Duration = Duration::from_secs(10);
/// Batches that listeners may be behind.
const BATCHES_WAITING: usize = 64;

/// What a declared database is, in one number: the copies that its writes need, or the database
/// that it shows and the members that it asks, and whether it takes conditions. 0 if it is strong.
const COPIES: u16 = 0xff;
const SHOWS: u32 = 8;
const SHOWN: u16 = 0xf;
const READS_ALL: u16 = 1 << 12;
const WRITES_ALL: u16 = 1 << 13;
const CONDITIONS: u16 = 1 << 14;
const REGIONAL: u16 = 1 << 15;

const _: () = assert!(redis_commands::limits::DATABASES as u16 <= SHOWN + 1);
const _: () = assert!(redis_commands::limits::ALL_COPIES == cluster::ALL_COPIES);

/// What the threads of a node share.
pub(crate) struct Available {
    inputs: mpsc::Sender<Message>,
    waiting: Mutex<Option<mpsc::Receiver<Message>>>,
    /// Counts what is published. 0 until this member has opened its copy.
    version: watch::Sender<u64>,
    changes: broadcast::Sender<Notice>,
    /// Whether clients have to wait, since writes that they have seen here are being salvaged.
    is_mending: AtomicBool,
    /// Whether a standby takes the place of this cluster.
    is_fenced: AtomicBool,
    /// A random number of this process, which names its log to other members.
    log: u64,
    /// See [`COPIES`].
    declared: [AtomicU16; redis_commands::limits::DATABASES as usize],
    /// Questions that quorum calls have.
    urgent: mpsc::UnboundedSender<Urgent>,
    urgent_waiting: tokio::sync::Mutex<mpsc::UnboundedReceiver<Urgent>>,
    /// Which other members answer.
    reach: Reach,
    archiving: Arc<crdt_available_tasks::Archiving>,
}

/// What a client has written: its last change, which other members get after all earlier ones. A
/// write without effect rests on everything that this member had seen.
#[derive(Clone, Debug)]
pub(crate) struct Written(Vector);

/// What the keeper's thread is asked to do.
enum Message {
    Keeper(Box<Input>),
    /// The journal is damaged: the engine is to flush what it holds, so that its files can go.
    ReplaceJournal,
    Stop,
}

type Input = crdt_available::Input<NodeHost>;

impl Default for Available {
    fn default() -> Available {
        let (inputs, waiting) = mpsc::channel(INPUTS_WAITING);
        let random = random_bytes().map_or(0, u64::from_be_bytes);
        let (urgent, urgent_waiting) = mpsc::unbounded_channel();
        Available {
            inputs,
            waiting: Mutex::new(Some(waiting)),
            version: watch::Sender::new(0),
            changes: broadcast::Sender::new(BATCHES_WAITING),
            is_mending: AtomicBool::new(false),
            is_fenced: AtomicBool::new(false),
            log: random.max(1),
            declared: Default::default(),
            urgent,
            urgent_waiting: tokio::sync::Mutex::new(urgent_waiting),
            reach: Reach::default(),
            archiving: Arc::default(),
        }
    }
}

impl Available {
    /// Takes what the consistent core says.
    fn declare(&self, databases: &cluster::AvailableDatabases) {
        for (index, known) in databases {
            let kind = match known.view {
                Some(view) => {
                    (u16::from(view.of) << SHOWS)
                        | (u16::from(view.is_regional) * REGIONAL)
                        | (u16::from(view.reads_all) * READS_ALL)
                        | (u16::from(view.writes_all) * WRITES_ALL)
                }
                None => u16::from(known.copies) | (u16::from(known.has_conditions) * CONDITIONS),
            };
            if let Some(declared) = self.declared.get(usize::from(*index)) {
                declared.store(kind, Ordering::Release);
            }
        }
    }

    fn kind(&self, database: u8) -> u16 {
        let declared = self.declared.get(usize::from(database));
        declared.map_or(0, |declared| declared.load(Ordering::Acquire))
    }

    fn copies(&self, database: u8) -> usize {
        usize::from(self.kind(database) & COPIES)
    }

    fn conditions(&self, database: u8) -> Conditions {
        if self.kind(database) & CONDITIONS == 0 { Conditions::Refused } else { Conditions::Local }
    }

    fn scope(&self, view: u8, call: &Call) -> Scope {
        let all = if call.only_reads() { READS_ALL } else { WRITES_ALL };
        match self.kind(view) {
            kind if kind & all != 0 => Scope::All,
            kind if kind & REGIONAL != 0 => Scope::Region,
            _ => Scope::Cluster,
        }
    }

    fn is_any_declared(&self) -> bool {
        self.declared.iter().any(|declared| declared.load(Ordering::Acquire) != 0)
    }

    fn take_inputs(&self) -> Option<mpsc::Receiver<Message>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Waits until this member has opened its copy. Before that, the engine may lack what was
    /// acknowledged before the last stop.
    async fn is_open(&self) -> bool {
        let mut changes = self.version.subscribe();
        timeout(HELD, changes.wait_for(|version| *version > 0)).await.is_ok()
    }

    /// Passes an input to the keeper. Returns false if that has ended.
    async fn send(&self, input: Input) -> bool {
        self.inputs.send(Message::Keeper(Box::new(input))).await.is_ok()
    }

    /// The changes of keys from now on. A reader that hears of a change sees it.
    pub(crate) fn changes(&self) -> broadcast::Receiver<Notice> {
        self.changes.subscribe()
    }

    /// Whether each member changes a database alone, or it is a view of such a one.
    pub(crate) fn is_available(&self, database: u8) -> bool {
        self.kind(database) != 0
    }

    /// The database whose keys this one shows, if it is a quorum view.
    pub(crate) fn shown_by(&self, database: u8) -> Option<u8> {
        let shown = (self.kind(database) >> SHOWS) & SHOWN;
        u8::try_from(shown).ok().filter(|shown| *shown > 0)
    }

    /// Declares what a database is, or changes how many members its commands need.
    ///
    /// # Errors
    /// A text for people.
    pub(crate) async fn declare_database(
        node: &NodeHandle,
        index: u8,
        declared: Declared,
    ) -> Result<(), String> {
        let (copies, view) = match declared {
            Declared::Available { copies, .. } => (copies, None),
            Declared::View { of, reads, writes } => {
                let is_regional = reads.min(writes) == Scope::Region;
                let (reads_all, writes_all) = (reads == Scope::All, writes == Scope::All);
                (0, Some(cluster::QuorumView { of, is_regional, reads_all, writes_all }))
            }
        };
        let has_conditions =
            matches!(declared, Declared::Available { conditions: Conditions::Local, .. });
        let command = cluster::Command::DeclareDatabase { index, copies, view, has_conditions };
        let declared = node.write(GroupId::CONSISTENT_CORE, command, DECLARED_WITHIN).await;
        declared.map(drop).map_err(|error| error.to_string())
    }

    /// Returns true once this member knows that a database is available, and false if it does not
    /// hear so soon.
    pub(crate) async fn hears_of(&self, node: &NodeHandle, database: u8) -> bool {
        let mut changes = node.members();
        let heard = changes.wait_for(|_| self.is_available(database));
        timeout(HELD, heard).await.is_ok()
    }

    /// Runs calls on available databases that change keys. Other calls do not come between, unless
    /// FLUSHDB takes long.
    ///
    /// # Errors
    /// A text for the client. The changes may have happened.
    pub(crate) async fn change(
        &self,
        calls: Vec<Call>,
    ) -> Result<(Ending, Option<Written>), String> {
        let copies = calls.iter().map(|call| self.copies(call.index())).max().unwrap_or(1);
        let program = AvailableProgram::new(calls).with_clock(processor_time);
        let program = program.with_conditions(|database| self.conditions(database));
        self.run(program, copies).await.map(ending_of)
    }

    async fn run(&self, program: AvailableProgram, copies: usize) -> Result<Ran, String> {
        let (done, ran) = oneshot::channel();
        self.run_there(Input::Run { program, copies, done }, ran).await
    }

    async fn run_there(
        &self,
        input: Input,
        ran: oneshot::Receiver<Result<Ran, String>>,
    ) -> Result<Ran, String> {
        if self.is_fenced.load(Ordering::SeqCst) {
            return Err(crate::structure_group::failed(&replica::RequestError::Fenced));
        }
        let sent = self.inputs.try_send(Message::Keeper(Box::new(input)));
        sent.map_err(|_| "ERR this node is overloaded or stopping")?;
        let ran = ran.await.map_err(|_| "ERR this node is stopping")?;
        // The last cut has only what was stored before the fence.
        if self.is_fenced.load(Ordering::SeqCst) {
            return Err("ERR the cluster became read-only; the write may have taken effect".into());
        }
        ran
    }

    /// Runs calls through a quorum view. They see what a quorum has, and a quorum has what they
    /// have changed.
    ///
    /// # Errors
    /// A text for the client.
    pub(crate) async fn call_view(
        &self,
        view: u8,
        mut calls: Vec<Call>,
    ) -> Result<(Ending, Option<Written>), String> {
        let shown = self.shown_by(view).ok_or("ERR this database is no view")?;
        calls.iter_mut().for_each(|call| call.database = shown);
        let scope = calls.iter().map(|call| self.scope(view, call)).max().unwrap_or_default();
        let (done, ran) = oneshot::channel();
        let input = Input::View { program: ViewProgram::new(calls), scope, done };
        self.run_there(input, ran).await.map(ending_of)
    }

    /// How many other members have a change. Waits until it is as many as wanted, or the time is
    /// over. `None` stands for ever.
    pub(crate) async fn copies_of(
        &self,
        written: &Written,
        wanted: usize,
        within: Option<Duration>,
    ) -> usize {
        let ask = async |wanted| {
            let (done, copies) = oneshot::channel();
            let input = Input::Copies { changes: written.0.clone(), wanted, done };
            self.send(input).await.then_some(())?;
            copies.await.ok()
        };
        let copies = match within {
            Some(within) => timeout(within, ask(wanted)).await.ok().flatten(),
            None => ask(wanted).await,
        };
        match copies {
            Some(copies) => copies,
            None => ask(0).await.unwrap_or(0),
        }
    }

    /// Waits until [`Available::read`] sees everything that was acknowledged here.
    ///
    /// # Errors
    /// A text for the client.
    pub(crate) async fn opens(&self) -> Result<(), String> {
        let is_open = self.is_open().await;
        if is_open { Ok(()) } else { Err(NOT_OPEN.to_owned()) }
    }

    /// Runs calls on available databases that only read. Sees what is synced here.
    ///
    /// # Errors
    /// The node must stop.
    pub(crate) fn read(
        &self,
        node: &NodeHandle,
        calls: &[Call],
        stop: &Arc<AtomicBool>,
    ) -> Result<Result<Ending, String>, StoreFailure> {
        if self.is_mending.load(Ordering::Acquire) {
            return Ok(Err(MENDING.to_owned()));
        }
        let reader = crdt_merging::Reader::open(node.own_engine(), node.expiry_now())?;
        if !reader.is_ready {
            return Ok(Err(NO_COPY.to_owned()));
        }
        let (wall_ms, seed) = (wall_now().0, RandomState::new().build_hasher().finish());
        let beside = Surroundings { wall_ms, seed, stop: Some(stop), ..Surroundings::default() };
        redis_commands::read_available(&reader, calls, &beside).map(Ok)
    }
}

fn ending_of(Ran { answers, rests_on }: Ran) -> (Ending, Option<Written>) {
    (Ending::Done(answers), rests_on.map(Written))
}

/// What clients of a member are told that has just started.
const NOT_OPEN: &str = "LOADING this node is opening the active-active databases";
