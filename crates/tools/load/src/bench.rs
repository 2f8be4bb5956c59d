//! `quorate bench`: measures any cluster with the etcd protocol under load.
//!
//! In a closed loop, a client sends its next request after the last reply. In an open loop
//! (`rate`), requests have a schedule, and latency counts from the scheduled time, even if the
//! client was still waiting for a reply. A server that stalls therefore cannot hide it (coordinated
//! omission, Tene 2015). Each scheduled request is sent or counts as failed.
//!
//! The servers' resource usage comes from `/proc`. Not here: the requests themselves
//! (`operations`), comparing servers.

mod disk_use;
mod key_choice;
mod keyspace;
mod large_reads;
mod lease_expiry;
mod maintenance;
mod open_connections;
mod operations;
mod own_thread;
mod phases;
mod population;
mod report;
mod server_usage;
mod session;
mod watch_fan_out;
mod watch_latency;
mod watchers;

pub use key_choice::Distribution;
pub use report::{BenchReport, Latencies, Phase};
pub use server_usage::ServerUsage;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, Instant};

use clients::client_access::{ClientAccess, Transport};
use clients::member_client::MemberClient;
use hdrhistogram::Histogram;
use key_choice::KeyChoice;
use operations::Operations;
use phases::Phases;
use session::Session;
use tokio::task::{LocalSet, spawn_local};

use crate::seeded_choice::SeededChoice;

/// Timeout of a request. After it, the request counts as failed.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval between progress reports.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Most different failure texts that are counted separately.
const FAILURES_MAX: usize = 20;

/// The highest value of a histogram in microseconds, and its significant digits.
const HISTOGRAM: (u64, u8) = (120_000_000, 3);

/// The kinds of load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    /// Writes single keys.
    Put,
    /// Linearizable reads of single keys.
    Get,
    /// Serializable reads of single keys.
    SerializableGet,
    /// Linearizable reads of ranges.
    Range {
        /// Number of keys in a range.
        keys: u32,
    },
    /// Transactions that write a key if its version is unchanged.
    CompareAndSet,
    /// Writes and linearizable reads.
    Mixed {
        /// Percentage of writes.
        writes: u32,
    },
    /// Measures the time from a write to its event, with all watchers on one key.
    Watch {
        /// Number of watchers.
        watchers: usize,
    },
    /// Writes watched keys. Each client waits until all watchers of its key have the event.
    WatchFanOut {
        /// Number of watchers, spread over the keys.
        watchers: usize,
    },
    /// Takes and releases locks. Each client has its own lease.
    Lock,
    /// Renews leases. Each client has its own.
    KeepAlive,
    /// Writes, before and while many leases with one key each expire in the same second.
    LeaseExpiry {
        /// Number of leases.
        leases: usize,
    },
    /// Writes with the plan's number of keys, and again after the keyspace has grown.
    Keyspace {
        /// Number of keys at the end.
        keys: u64,
    },
    /// Writes, before and while readers read a large range again and again.
    LargeReads {
        /// Number of readers.
        readers: usize,
        /// Size of all values in the range.
        range_bytes: u64,
    },
    /// Writes, before and while many more connections are open.
    OpenConnections {
        /// Number of connections.
        connections: usize,
    },
    /// Writes, before and during compactions and backups.
    Maintenance {
        /// Duration of the compactions.
        lasting: Duration,
        /// Interval between compactions.
        compact_every: Duration,
    },
}

impl Workload {
    /// Whether the load consists only of single requests, one after the other.
    fn is_of_single_requests(self) -> bool {
        match self {
            Workload::Put
            | Workload::Get
            | Workload::SerializableGet
            | Workload::Range { .. }
            | Workload::CompareAndSet
            | Workload::Mixed { .. }
            | Workload::Lock
            | Workload::KeepAlive => true,
            Workload::Watch { .. }
            | Workload::WatchFanOut { .. }
            | Workload::LeaseExpiry { .. }
            | Workload::Keyspace { .. }
            | Workload::LargeReads { .. }
            | Workload::OpenConnections { .. }
            | Workload::Maintenance { .. } => false,
        }
    }
}

/// What to do about keys that the load reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Filling {
    /// Write each key once before the measurement.
    Write,
    /// Use the keys of an earlier run, so that the server is measured in its current state.
    Skip,
}

/// The options of a benchmark.
#[derive(Debug, Clone)]
pub struct BenchPlan {
    /// The members. Connections are spread over them.
    pub endpoints: Vec<String>,
    /// How to connect and log in.
    pub access: ClientAccess,
    /// The kind of load.
    pub workload: Workload,
    /// Number of clients; each has at most one request in progress.
    pub clients: usize,
    /// Number of connections that the clients share.
    pub connections: usize,
    /// Size of a value.
    pub value_bytes: usize,
    /// Number of keys to choose from.
    pub keys: u64,
    /// Whether to write the keys before reading them.
    pub filling: Filling,
    /// The distribution of the chosen keys.
    pub distribution: Distribution,
    /// Requests in a second (open loop); `None`: closed loop.
    pub rate: Option<f64>,
    /// Duration of the measurement.
    pub duration: Duration,
    /// Duration of the load before the measurement.
    pub warm_up: Duration,
    /// RunningProcess ids of the servers, to measure their resource usage.
    pub pids: Vec<u32>,
    /// Data directories of the servers. Loads with several phases measure their size.
    pub data_directories: Vec<PathBuf>,
    /// Determines the chosen keys.
    pub seed: u64,
}

impl BenchPlan {
    /// When client `number` sends its first request, and the interval to the next ones. `None`:
    /// after each reply.
    fn schedule(&self, number: usize, start: Instant) -> (Instant, Option<Duration>) {
        match self.rate {
            None => (start, None),
            Some(rate) => (
                start + Duration::from_secs_f64(number as f64 / rate),
                Some(Duration::from_secs_f64(self.clients as f64 / rate)),
            ),
        }
    }

    /// Whether the load reads keys that must be written before.
    fn needs_filling(&self) -> bool {
        let reads = !matches!(self.workload, Workload::Put | Workload::Lock | Workload::KeepAlive);
        reads && self.filling == Filling::Write
    }
}

/// The progress of a run.
#[derive(Debug, Clone, Copy)]
pub struct Progress {
    /// Time since the measurement began.
    pub elapsed: Duration,
    /// Number of answered requests.
    pub completed: u64,
    /// Number of failed requests.
    pub failed: u64,
}

/// Collects the results during a run.
#[derive(Clone)]
pub(crate) struct Meter {
    latencies: Rc<RefCell<Histogram<u64>>>,
    failures: Rc<RefCell<BTreeMap<String, u64>>>,
    failed: Rc<Cell<u64>>,
    /// Requests that were scheduled before this time do not count.
    since: Rc<Cell<Instant>>,
}

impl Meter {
    fn new(since: Instant) -> Meter {
        let histogram = Histogram::new_with_max(HISTOGRAM.0, HISTOGRAM.1);
        let histogram = histogram.expect("three digits are allowed");
        Meter {
            latencies: Rc::new(RefCell::new(histogram)),
            failures: Rc::default(),
            failed: Rc::default(),
            since: Rc::new(Cell::new(since)),
        }
    }

    /// A meter for other requests: with separate latencies, and common failures.
    fn beside(&self) -> Meter {
        Meter { latencies: Meter::new(Instant::now()).latencies, ..self.clone() }
    }

    /// Records the end of a request that was scheduled for `intended`.
    fn ended(&self, intended: Instant, outcome: Result<(), String>) {
        if intended < self.since.get() {
            return;
        }
        match outcome {
            Ok(()) => {
                let micros = u64::try_from(intended.elapsed().as_micros()).unwrap_or(u64::MAX);
                self.latencies.borrow_mut().saturating_record(micros);
            }
            Err(why) => {
                self.failed.set(self.failed.get() + 1);
                let mut failures = self.failures.borrow_mut();
                if failures.len() < FAILURES_MAX || failures.contains_key(&why) {
                    *failures.entry(why).or_default() += 1;
                }
            }
        }
    }

    /// Restarts the measurement at `since`. Failures are kept.
    fn begin_again(&self, since: Instant) {
        self.since.set(since);
        self.latencies.borrow_mut().reset();
    }

    fn progress(&self, from: Instant) -> Progress {
        let (completed, failed) = (self.latencies.borrow().len(), self.failed.get());
        Progress { elapsed: from.elapsed(), completed, failed }
    }
}

/// Runs the plan on the current thread. Calls `each` every second.
///
/// # Errors
/// One sentence if nothing could be measured. Failed requests are part of the report.
pub fn run(plan: &BenchPlan, each: Box<dyn FnMut(Progress)>) -> Result<BenchReport, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    runtime.block_on(async { LocalSet::new().run_until(run_here(plan, each)).await })
}

async fn run_here(
    plan: &BenchPlan,
    each: impl FnMut(Progress) + 'static,
) -> Result<BenchReport, String> {
    let channels = connect(plan).await?;
    if !plan.workload.is_of_single_requests() {
        return scenario(plan, channels, each).await;
    }
    if plan.needs_filling() {
        population::write(plan, &channels, 0..plan.keys).await?;
    }
    let mut sessions = open_sessions(plan, &channels).await?.into_iter();
    let start = Instant::now();
    let measured_from = start + plan.warm_up;
    let meter = Meter::new(measured_from);
    let end = measured_from + plan.duration;
    let until = Rc::new(Cell::new(end));
    let clients = spawn_clients(plan, &channels, &meter, (start, &until), || sessions.next());
    tokio::time::sleep_until(measured_from.into()).await;
    let before = ServerUsage::of(&plan.pids)?;
    let progress = spawn_local(tell(meter.clone(), measured_from, end, each));
    let mut sessions = Vec::new();
    for client in clients {
        sessions.extend(client.await.map_err(|error| format!("a client failed: {error}"))?);
    }
    let (elapsed, after) = (measured_from.elapsed(), ServerUsage::of(&plan.pids)?);
    progress.abort();
    for session in sessions {
        session.close().await.map_err(|why| format!("a lease could not be ended: {why}"))?;
    }
    Ok(BenchReport::new(plan, &meter, elapsed, after.since(&before)))
}

/// Runs the loads that consist of several phases.
async fn scenario(
    plan: &BenchPlan,
    channels: Vec<Transport>,
    each: impl FnMut(Progress) + 'static,
) -> Result<BenchReport, String> {
    let phases = |channels| Phases::new(plan, channels, each);
    match plan.workload {
        Workload::Watch { watchers } => watch_latency::run(plan, channels, watchers).await,
        Workload::WatchFanOut { watchers } => watch_fan_out::run(plan, channels, watchers).await,
        Workload::LeaseExpiry { leases } => lease_expiry::run(phases(channels), leases).await,
        Workload::Keyspace { keys } => keyspace::run(phases(channels), keys).await,
        Workload::LargeReads { readers, range_bytes } => {
            large_reads::run(phases(channels), readers, range_bytes).await
        }
        Workload::OpenConnections { connections } => {
            open_connections::run(phases(channels), connections).await
        }
        Workload::Maintenance { lasting, compact_every } => {
            maintenance::run(phases(channels), lasting, compact_every).await
        }
        _ => unreachable!("clients of one kind"),
    }
}

/// Opens the connections. They are spread over the members, beginning with the leader, so that the
/// result of a single connection does not depend on the last election.
async fn connect(plan: &BenchPlan) -> Result<Vec<Transport>, String> {
    let first = leads_at(plan).await.unwrap_or(0);
    let mut channels = Vec::new();
    for endpoint in plan.endpoints.iter().cycle().skip(first).take(plan.connections) {
        channels.push(plan.access.channel(endpoint, REQUEST_TIMEOUT).await?);
    }
    Ok(channels)
}

/// The index of the leader's endpoint, if a member reports to be the leader.
async fn leads_at(plan: &BenchPlan) -> Option<usize> {
    for (at, endpoint) in plan.endpoints.iter().enumerate() {
        let client = MemberClient::connect_by(&plan.access, endpoint, REQUEST_TIMEOUT).await;
        let Ok(client) = client else { continue };
        if let Ok(status) = client.status().await
            && status.header.is_some_and(|header| header.member_id == status.leader)
        {
            return Some(at);
        }
    }
    None
}

/// Opens a session for each client, if the load needs leases.
async fn open_sessions(plan: &BenchPlan, channels: &[Transport]) -> Result<Vec<Session>, String> {
    if !matches!(plan.workload, Workload::Lock | Workload::KeepAlive) {
        return Ok(Vec::new());
    }
    let load = plan.warm_up + plan.duration;
    let channels = channels.iter().cycle().take(plan.clients);
    let opening: Vec<_> =
        channels.map(|channel| spawn_local(Session::open(channel.clone(), load))).collect();
    let mut sessions = Vec::new();
    for session in opening {
        let session = session.await.map_err(|error| format!("a client failed: {error}"))?;
        sessions.push(session.map_err(|why| format!("a lease could not be granted: {why}"))?);
    }
    Ok(sessions)
}

/// A client's task. Returns its session at the end.
type Client = tokio::task::JoinHandle<Option<Session>>;

/// The end may be moved while the clients run.
fn spawn_clients(
    plan: &BenchPlan,
    channels: &[Transport],
    meter: &Meter,
    (start, end): (Instant, &Rc<Cell<Instant>>),
    mut session: impl FnMut() -> Option<Session>,
) -> Vec<Client> {
    let spawn = |number: usize| {
        let operations = Operations::new(channels[number % channels.len()].clone(), plan);
        let choice = SeededChoice::new(plan.seed, number as u64);
        let keys = KeyChoice::new(plan.distribution, plan.keys, number as u64, choice.clone());
        let (first, every) = plan.schedule(number, start);
        let (session, meter) = (session(), meter.clone());
        let asker = Asker { operations, session, keys, choice, meter };
        spawn_local(asker.ask(plan.workload, first, every, Rc::clone(end)))
    };
    (0..plan.clients).map(spawn).collect()
}

/// One client, with at most one request in progress.
struct Asker {
    operations: Operations,
    session: Option<Session>,
    keys: KeyChoice,
    choice: SeededChoice,
    meter: Meter,
}

impl Asker {
    async fn ask(
        mut self,
        workload: Workload,
        first: Instant,
        every: Option<Duration>,
        end: Rc<Cell<Instant>>,
    ) -> Option<Session> {
        let mut intended = first;
        while intended < end.get() {
            if every.is_some() {
                tokio::time::sleep_until(intended.into()).await;
            }
            let outcome = if Instant::now() < end.get() + REQUEST_TIMEOUT {
                self.once(workload).await
            } else {
                Err("not sent: requests before it took too long".to_owned())
            };
            self.meter.ended(intended, outcome);
            intended = every.map_or_else(Instant::now, |every| intended + every);
        }
        self.session
    }

    async fn once(&mut self, workload: Workload) -> Result<(), String> {
        let key = self.keys.next();
        match workload {
            Workload::Put => self.operations.put(key).await,
            Workload::Get => self.operations.get(key, false).await,
            Workload::SerializableGet => self.operations.get(key, true).await,
            Workload::Range { keys } => self.operations.range(key, keys).await,
            Workload::CompareAndSet => self.operations.compare_and_set(key).await,
            Workload::Mixed { writes } if self.choice.below(100) < u64::from(writes) => {
                self.operations.put(key).await
            }
            Workload::Mixed { .. } => self.operations.get(key, false).await,
            Workload::Lock => self.session().lock_and_unlock(key).await,
            Workload::KeepAlive => self.session().keep_alive().await,
            _ => unreachable!("they have clients of their own"),
        }
    }

    fn session(&mut self) -> &mut Session {
        self.session.as_mut().expect("loads of leases open one per client")
    }
}

async fn tell(meter: Meter, from: Instant, end: Instant, mut each: impl FnMut(Progress)) {
    while Instant::now() < end {
        tokio::time::sleep(PROGRESS_INTERVAL).await;
        each(meter.progress(from));
    }
}
