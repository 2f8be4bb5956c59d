//! The failover run: repeatedly kills, pauses or isolates the leader under load. Then it compares
//! everything that was acknowledged with the state of every member and the events of every watcher.
//!
//! Each client stays with one member. Every kill changes the keys, so that unknown outcomes do not
//! accumulate. In runs with power losses, every fourth kill hits all members at once. Probes on the
//! surviving members measure the time until writes succeed again.
//!
//! Not here: the load (`client_load`), the checks (`verdict`).

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::time::{Duration, Instant};

use checkers::history::{History, Input, Operation, Outcome, Output};
use clients::member_client::{CallError, MemberClient};
use local_cluster::LocalCluster;
use local_cluster::cluster_users;
use local_cluster::member_process::Server;
use rustix::process::Signal;
use tokio::task::{JoinHandle, spawn_local};

use crate::failover::rolling_upgrade;
use crate::loads::client_load::{ClientPlan, Load, Mix, spawn_client};
use crate::loads::watch_recorder::{WatchRecord, WatchScope, record};
use crate::verdicts::evidence::{self, Evidence};
use crate::verdicts::verdict::{self, judge};

/// Pause between two probes of a surviving member.
const PROBE_INTERVAL: Duration = Duration::from_millis(10);

/// If no probe succeeds within this time, the run fails.
const PROBE_TIMEOUT: Duration = Duration::from_secs(20);

/// How long members may take to recover, and watchers to see the last change.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// A run that has not reached its goals may take this many times its duration.
const LATE_FACTOR: u32 = 3;

/// What is done to the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Strike {
    /// It is killed (SIGKILL), and its connections close at once.
    Kill,
    /// It is paused (SIGSTOP). Its connections stay open but silent, and later it continues with
    /// its old state.
    Pause,
    /// It is isolated from the other members, while clients still reach it. The cluster must have
    /// proxies between its members.
    CutOff,
}

/// The options of a failover run.
#[derive(Debug, Clone)]
pub struct FailoverPlan {
    /// Number of clients, spread over the members.
    pub clients: u64,
    /// Number of keys in use at a time.
    pub keys: u64,
    /// What is done to each leader.
    pub strike: Strike,
    /// Duration of the run. It takes longer until the planned strikes and upgrades have happened
    /// and enough operations were answered.
    pub duration: Duration,
    /// Number of strikes at leaders after which the run ends. Fewer fail the run.
    pub leader_strikes: Option<usize>,
    /// Time between two strikes.
    pub strike_interval: Duration,
    /// Time from a strike until the member is started again, or continues.
    pub restart_after: Duration,
    /// Interval of the kills that hit all members, in strikes; 0: none does.
    pub whole_cluster_every: u32,
    /// If set, the first strikes replace the members by this program, one after the other.
    pub upgrade_to: Option<Server>,
    /// Timeout of a client's request.
    pub request_timeout: Duration,
    /// Shortest time between two requests of a client.
    pub pace: Duration,
    /// Determines the load's requests.
    pub seed: u64,
    /// With fewer answered operations, the run fails, because it proves too little.
    pub completed_min: usize,
    /// The highest allowed median of the time from a strike to the next successful write.
    pub failover_median_max: Duration,
    /// If set, authentication is on, with this password of the user root.
    pub root_password: Option<String>,
}

impl Default for FailoverPlan {
    /// The full run of two minutes.
    fn default() -> FailoverPlan {
        FailoverPlan {
            clients: 8,
            keys: 10,
            strike: Strike::Kill,
            duration: Duration::from_secs(120),
            leader_strikes: None,
            strike_interval: Duration::from_secs(5),
            restart_after: Duration::from_secs(1),
            whole_cluster_every: 0,
            upgrade_to: None,
            request_timeout: Duration::from_secs(5),
            pace: Duration::from_millis(4),
            seed: 1,
            completed_min: 10_000,
            failover_median_max: Duration::MAX,
            root_password: None,
        }
    }
}

/// The result of a run.
#[derive(Debug, Clone)]
pub struct FailoverReport {
    /// Number of answered operations.
    pub completed: usize,
    /// Number of operations with an unknown outcome.
    pub unknown: usize,
    /// Number of strikes that hit only a leader.
    pub leader_strikes: usize,
    /// Number of kills that hit all members.
    pub cluster_kills: usize,
    /// The time from each strike at a leader to the next successful write, ascending.
    pub failovers: Vec<Duration>,
    /// The time from each kill of all members to the next successful write, ascending.
    pub recoveries: Vec<Duration>,
    /// How often watchers resumed after a broken connection.
    pub resumptions: u32,
    /// Number of changes in the members' history.
    pub changes: usize,
    /// Number of occurrences of each refusal.
    pub refusals: BTreeMap<String, u64>,
    /// Broken promises; empty if every promise held.
    pub complaints: Vec<String>,
    /// All operations, to keep after a failure.
    pub history: History,
}

impl FailoverReport {
    pub fn is_green(&self) -> bool {
        self.complaints.is_empty()
    }

    /// The report as a JSON object. Times are in milliseconds.
    #[must_use]
    pub fn to_json(&self) -> String {
        let milliseconds = |times: &[Duration]| -> Vec<f64> {
            times.iter().map(|time| time.as_micros() as f64 / 1_000.0).collect()
        };
        let report = serde_json::json!({
            "completed": self.completed,
            "unknown": self.unknown,
            "failovers_ms": milliseconds(&self.failovers),
            "recoveries_ms": milliseconds(&self.recoveries),
            "complaints": self.complaints,
        });
        report.to_string()
    }
}

impl fmt::Display for FailoverReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} operations completed, {} of unknown outcome, {} changes; {} strikes at leaders, \
             {} kills of all nodes; watchers resumed {} times",
            self.completed,
            self.unknown,
            self.changes,
            self.leader_strikes,
            self.cluster_kills,
            self.resumptions,
        )?;
        write_times(f, "strike at the leader", &self.failovers)?;
        write_times(f, "kill of all nodes", &self.recoveries)?;
        for (refusal, count) in &self.refusals {
            writeln!(f, "refused {count} times: {refusal}")?;
        }
        self.complaints.iter().try_for_each(|complaint| writeln!(f, "BROKEN: {complaint}"))
    }
}

fn write_times(f: &mut fmt::Formatter<'_>, what: &str, sorted: &[Duration]) -> fmt::Result {
    let (Some(median), Some(longest)) = (sorted.get(sorted.len() / 2), sorted.last()) else {
        return Ok(());
    };
    let milliseconds = |duration: &Duration| duration.as_millis();
    writeln!(
        f,
        "{what} to first successful write: median {} ms, longest {} ms",
        milliseconds(median),
        milliseconds(longest)
    )
}

/// Starts the cluster, runs the plan, stops the cluster and checks the evidence.
///
/// An error means that the run could not be completed. Broken promises are part of the report.
pub async fn run(
    cluster: &mut LocalCluster,
    plan: &FailoverPlan,
) -> Result<FailoverReport, String> {
    cluster.start_all()?;
    cluster.await_all_ready(RECOVERY_TIMEOUT).await?;
    if let Some(password) = &plan.root_password {
        cluster.await_all_capable(RECOVERY_TIMEOUT).await?;
        let address = cluster.spec(0).addresses.etcd();
        cluster_users::enable(cluster.access(), address, password).await?;
    }
    let tasks = tokio::task::LocalSet::new();
    let report = tasks.run_until(FailoverRun::start(cluster, plan).run()).await?;
    // A member that cannot stop properly has a bug of its own.
    cluster.stop().await?;
    Ok(report)
}

struct FailoverRun<'a> {
    cluster: &'a mut LocalCluster,
    plan: &'a FailoverPlan,
    load: Rc<Load>,
    /// The last revision of the run; 0 until it is known.
    last_revision: Rc<Cell<u64>>,
    clients: Vec<JoinHandle<()>>,
    watchers: Vec<(String, JoinHandle<WatchRecord>)>,
    leader_strikes: usize,
    cluster_kills: usize,
    /// Number of members that were upgraded.
    upgraded: usize,
    failovers: Vec<Duration>,
    recoveries: Vec<Duration>,
    complaints: Vec<String>,
}

impl<'a> FailoverRun<'a> {
    fn start(cluster: &'a mut LocalCluster, plan: &'a FailoverPlan) -> FailoverRun<'a> {
        FailoverRun {
            cluster,
            plan,
            load: Load::new(),
            last_revision: Rc::new(Cell::new(0)),
            clients: Vec::new(),
            watchers: Vec::new(),
            leader_strikes: 0,
            cluster_kills: 0,
            upgraded: 0,
            failovers: Vec::new(),
            recoveries: Vec::new(),
            complaints: Vec::new(),
        }
    }

    async fn run(mut self) -> Result<FailoverReport, String> {
        self.start_clients();
        let started = Instant::now();
        let mut strikes: u32 = 0;
        while self.goes_on(started) {
            let next_strike = Instant::now() + self.plan.strike_interval;
            tokio::time::sleep_until(next_strike.into()).await;
            strikes += 1;
            let every = self.plan.whole_cluster_every;
            if let Some(to) = self.to_upgrade() {
                self.upgrade_next(to).await?;
                continue;
            }
            if every != 0 && strikes.is_multiple_of(every) {
                self.kill_cluster().await?;
            } else {
                self.strike_leader().await?;
            }
            self.cluster.await_all_ready(RECOVERY_TIMEOUT).await?;
        }
        tokio::time::sleep(self.plan.strike_interval).await;
        self.load.finished.set(true);
        for client in std::mem::take(&mut self.clients) {
            client.await.map_err(|error| format!("a client failed: {error}"))?;
        }
        self.report().await
    }

    fn goes_on(&self, started: Instant) -> bool {
        let plan = self.plan;
        if plan.leader_strikes.is_some_and(|enough| self.leader_strikes >= enough) {
            return false;
        }
        started.elapsed() + plan.strike_interval <= plan.duration || self.owes(started)
    }

    /// Whether the run has not reached its goals, as on a slow machine, and has time left for them.
    fn owes(&self, started: Instant) -> bool {
        let plan = self.plan;
        let undone = self.leader_strikes < plan.leader_strikes.unwrap_or(1)
            || plan.whole_cluster_every != 0 && self.cluster_kills == 0
            || self.to_upgrade().is_some()
            || self.load.completed() < plan.completed_min;
        undone && started.elapsed() < plan.duration * LATE_FACTOR
    }

    fn start_clients(&mut self) {
        let endpoints = self.cluster.endpoints();
        for (client, endpoint) in (0..self.plan.clients).zip(endpoints.iter().cycle()) {
            let plan = ClientPlan {
                client,
                endpoint: endpoint.clone(),
                access: self.cluster.access().clone(),
                prefix: String::new(),
                keys: self.plan.keys,
                mix: Mix::BALANCED,
                request_timeout: self.plan.request_timeout,
                pace: self.plan.pace,
                seed: self.plan.seed,
            };
            self.clients.push(spawn_client(Rc::clone(&self.load), plan));
            let access = self.cluster.access().clone();
            let scope = WatchScope::everything();
            let watcher = record(access, endpoint.clone(), scope, Rc::clone(&self.last_revision));
            self.watchers.push((format!("client {client}"), spawn_local(watcher)));
        }
    }

    async fn strike_leader(&mut self) -> Result<(), String> {
        let give_up = Instant::now() + PROBE_TIMEOUT;
        let leader = loop {
            if let Some(leader) = self.cluster.leader().await {
                break leader;
            }
            if Instant::now() > give_up {
                return Err(format!("no node leads for {PROBE_TIMEOUT:?}"));
            }
            tokio::time::sleep(PROBE_INTERVAL).await;
        };
        let survivors = (0..self.cluster.len()).filter(|member| *member != leader).collect();
        let probes = self.connect(survivors).await?;
        let struck = Instant::now();
        match self.plan.strike {
            Strike::Kill => self.cluster.kill(&[leader]).await?,
            Strike::Pause => self.cluster.signal(leader, Signal::STOP)?,
            Strike::CutOff => self.cluster.cut_off(leader),
        }
        self.leader_strikes += 1;
        self.load.next_round();
        let replaced = self.first_write(probes, struck).await;
        tokio::time::sleep_until((struck + self.plan.restart_after).into()).await;
        match self.plan.strike {
            Strike::Kill => self.cluster.start(leader)?,
            Strike::Pause => self.cluster.signal(leader, Signal::CONT)?,
            Strike::CutOff => self.cluster.heal(),
        }
        self.failovers.push(replaced?);
        Ok(())
    }

    fn to_upgrade(&self) -> Option<&'a Server> {
        self.plan.upgrade_to.as_ref().filter(|_| self.upgraded < self.cluster.len())
    }

    async fn upgrade_next(&mut self, to: &Server) -> Result<(), String> {
        self.load.next_round();
        rolling_upgrade::upgrade(self.cluster, self.upgraded, to).await?;
        self.upgraded += 1;
        self.cluster.await_all_ready(RECOVERY_TIMEOUT).await?;
        let done = self.upgraded == self.cluster.len();
        let complaints = if done {
            rolling_upgrade::never_serves(self.cluster).await
        } else {
            rolling_upgrade::serves_too_early(self.cluster).await
        };
        self.complaints.extend(complaints);
        Ok(())
    }

    async fn kill_cluster(&mut self) -> Result<(), String> {
        let members: Vec<usize> = (0..self.cluster.len()).collect();
        let killed = Instant::now();
        self.cluster.kill(&members).await?;
        self.cluster_kills += 1;
        self.load.next_round();
        self.cluster.start_all()?;
        self.cluster.await_all_ready(RECOVERY_TIMEOUT).await?;
        let probes = self.connect(members).await?;
        self.recoveries.push(self.first_write(probes, killed).await?);
        Ok(())
    }

    async fn connect(&self, members: Vec<usize>) -> Result<Vec<MemberClient>, String> {
        let mut clients = Vec::new();
        for member in members {
            let endpoint = self.cluster.spec(member).addresses.etcd();
            let (access, timeout) = (self.cluster.access(), self.plan.request_timeout);
            clients.push(MemberClient::connect_by(access, endpoint, timeout).await?);
        }
        Ok(clients)
    }

    /// Writes to all `probes` every few milliseconds until one write succeeds. Returns the time
    /// since `killed`. Each probe has its own key and is part of the history.
    async fn first_write(
        &self,
        probes: Vec<MemberClient>,
        killed: Instant,
    ) -> Result<Duration, String> {
        let first: Rc<Cell<Option<Instant>>> = Rc::new(Cell::new(None));
        let round = self.load.round.get();
        let mut number = 0;
        while first.get().is_none() {
            if killed.elapsed() > PROBE_TIMEOUT {
                return Err(format!("no write succeeded within {PROBE_TIMEOUT:?} of a kill"));
            }
            for probe in &probes {
                number += 1;
                let key = format!("p/{round:04}/{number}").into_bytes();
                let client = self.plan.clients + number;
                let (load, first) = (Rc::clone(&self.load), Rc::clone(&first));
                spawn_local(send_probe(load, probe.clone(), client, key, first));
            }
            tokio::time::sleep(PROBE_INTERVAL).await;
        }
        let first = first.get().expect("the loop ends with a success");
        Ok(first - killed)
    }

    async fn report(self) -> Result<FailoverReport, String> {
        let access = self.cluster.access().clone();
        let members = (0..self.cluster.len()).map(|member| self.cluster.spec(member));
        let members: Vec<(String, String)> =
            members.map(|spec| (spec.name.clone(), spec.addresses.etcd().to_owned())).collect();
        let last = evidence::last_write(&access, "", &members).await?;
        self.last_revision.set(last);

        let mut complaints = self.complaints;
        if self.plan.upgrade_to.is_some() && self.upgraded < self.cluster.len() {
            let (done, all) = (self.upgraded, self.cluster.len());
            complaints.push(format!("only {done} of {all} nodes were upgraded in time"));
        }
        let (watchers, missing) = evidence::end_of_watches(self.watchers, last).await;
        complaints.extend(missing);
        let scope = WatchScope::everything();
        let (members, missing) = evidence::of_members(&access, &members, &scope, last).await;
        complaints.extend(missing);
        let resumptions =
            watchers.iter().map(|(_, watched)| watched.resumptions.saturating_sub(1)).sum();
        let completed = self.load.completed();
        let operations = self.load.take_operations();
        let unknown = operations.iter().filter(|op| op.outcome == Outcome::Unknown).count();
        let evidence = Evidence { operations, members, watchers, ..Evidence::default() };
        complaints.extend(verdict::complaints(&judge(&evidence)));
        if completed < self.plan.completed_min {
            let least = self.plan.completed_min;
            complaints.push(format!("only {completed} operations completed, {least} are needed"));
        }
        let least = self.plan.leader_strikes.unwrap_or(1);
        if self.leader_strikes < least {
            let struck = self.leader_strikes;
            complaints.push(format!("only {struck} leaders were struck, {least} are needed"));
        }
        if self.plan.whole_cluster_every > 0 && self.cluster_kills == 0 {
            complaints.push("the whole cluster was never killed".to_owned());
        }
        let sorted = |mut times: Vec<Duration>| {
            times.sort();
            times
        };
        let failovers = sorted(self.failovers);
        let median = failovers.get(failovers.len() / 2).copied().unwrap_or_default();
        if median > self.plan.failover_median_max {
            let most = self.plan.failover_median_max;
            complaints.push(format!("the median failover took {median:?}, not at most {most:?}"));
        }
        Ok(FailoverReport {
            completed,
            unknown,
            leader_strikes: self.leader_strikes,
            cluster_kills: self.cluster_kills,
            failovers,
            recoveries: sorted(self.recoveries),
            resumptions,
            changes: evidence.members.first().map_or(0, |member| member.log.len()),
            refusals: self.load.refusals(),
            complaints,
            history: evidence.operations.into_iter().collect(),
        })
    }
}

async fn send_probe(
    load: Rc<Load>,
    probe: MemberClient,
    client: u64,
    key: Vec<u8>,
    first: Rc<Cell<Option<Instant>>>,
) {
    let call = load.now();
    let outcome = match probe.put(&key, b"probe").await {
        Ok(revision) => {
            first.set(first.get().or(Some(Instant::now())));
            Outcome::Ok { at: load.now(), revision: Some(revision), output: Output::Put }
        }
        Err(CallError::Refused(_)) => Outcome::Failed,
        Err(CallError::Unknown(_)) => Outcome::Unknown,
    };
    let input = Input::Put { value: b"probe".to_vec() };
    load.record(Operation { client, key, input, call, outcome });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_says_every_failover_in_milliseconds() {
        let report = FailoverReport {
            completed: 9,
            unknown: 1,
            leader_strikes: 2,
            cluster_kills: 0,
            failovers: vec![Duration::from_micros(150_500), Duration::from_secs(2)],
            recoveries: Vec::new(),
            resumptions: 0,
            changes: 9,
            refusals: BTreeMap::new(),
            complaints: vec!["too slow".to_owned()],
            history: History::default(),
        };
        let read: serde_json::Value = serde_json::from_str(&report.to_json()).expect("JSON");
        assert_eq!(read["failovers_ms"], serde_json::json!([150.5, 2000.0]));
        assert_eq!(read["complaints"], serde_json::json!(["too slow"]));
    }
}
