//! The chaos run: puts load on a cluster, injects one fault after the other, runs all checkers, and
//! writes a journal and a report.
//!
//! Invariant: everything that it started is stopped when it ends, for whatever reason. Not here:
//! the schedule of faults (`chaos_plan`), their injection (`fault_injector`), the load
//! (`chaos_load`), the effect of faults (`fault_effect`).

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use checkers::history::{History, Operation, Outcome as Fate};
use clients::client_access::ClientAccess;
use clients::member_client::MemberClient;
use load::link_proxy::LinkProxies;
use local_cluster::LocalCluster;
use local_cluster::dev_cluster::refuse_taken_ports;
use local_cluster::fault_endpoint;
use local_cluster::member_process::{Output, Server};
use local_cluster::port_plan::{self, MemberAddresses};
use local_cluster::proxy_ports::start_proxies;
use tokio::signal::unix::{SignalKind, signal};

use crate::chaos::chaos_load::ChaosLoad;
use crate::chaos::chaos_plan::{ChaosPlan, Fault, Slot, Target, Workload};
use crate::chaos::chaos_report;
use crate::chaos::fault_effect::{self, Window};
use crate::chaos::fault_injector::{FaultInjector, Injection, Subject};
use crate::chaos::journal::{self, FaultRecord, Journal, RegionRecord, Totals, milliseconds};
use crate::chaos::service_loads::ServiceLoads;
use crate::chaos::{service_effect, service_report};
use crate::loads::available_load;
use crate::loads::cluster_observer::Sighting;
use crate::loads::open_loop::Sample;
use crate::loads::region_probe::{AVAILABLE, STRONG};
use crate::loads::service_log::{ServiceLog, ServiceRecord};
use crate::loads::topic_records::Place;
use crate::verdicts::evidence::Evidence;
use crate::verdicts::lease_verdict;
use crate::verdicts::register_verdict;
use crate::verdicts::topic_evidence::TopicEvidence;
use crate::verdicts::verdict::{self, Outcome, Verdict};

/// How long members may take to recover.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The run ends if no member of a foreign cluster answers for this long.
const DEAD_AFTER: Duration = Duration::from_secs(5);

/// How often a condition is checked that the run waits for.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// The result of a run.
#[derive(Debug, Clone)]
pub struct ChaosOutcome {
    /// Whether every promise held.
    pub green: bool,
    /// Text for a terminal.
    pub summary: String,
    /// What a user's application has lost and doubled, in one line.
    pub conclusion: Option<String>,
    /// Path of the report.
    pub report: PathBuf,
}

/// Runs the plan. `say` gets a line for every step.
///
/// # Errors
/// One sentence: the run could not be completed, or was interrupted. Broken promises are part of
/// the outcome.
pub async fn run(plan: &ChaosPlan, say: &dyn Fn(&str)) -> Result<ChaosOutcome, String> {
    plan.validate()?;
    refuse_directory(&plan.directory)?;
    std::fs::create_dir_all(&plan.directory)
        .map_err(|error| format!("cannot make {}: {error}", plan.directory.display()))?;
    let stage = Stage::set(plan).await?;
    let mut run = ChaosRun { plan, stage, say, records: Vec::new(), complaints: Vec::new() };
    let tasks = tokio::task::LocalSet::new();
    let outcome = tasks.run_until(async {
        tokio::select! {
            outcome = run.run() => outcome,
            interrupted = interrupted() => Err(interrupted),
        }
    });
    let outcome = outcome.await;
    let left = run.stage.clear().await;
    outcome.and_then(|outcome| left.map(|()| outcome))
}

/// Returns a sentence once the user stops the run.
async fn interrupted() -> String {
    let listen = |kind| signal(kind).map_err(|error| format!("cannot listen for signals: {error}"));
    let listeners = (|| {
        Ok::<_, String>((
            listen(SignalKind::interrupt())?,
            listen(SignalKind::terminate())?,
            listen(SignalKind::hangup())?,
        ))
    })();
    let (mut interrupt, mut terminate, mut hangup) = match listeners {
        Ok(listeners) => listeners,
        Err(error) => return error,
    };
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        _ = hangup.recv() => {}
    }
    "interrupted: there is no report, and nothing is left running".to_owned()
}

/// Refuses a directory that is not empty, so that reports are never mixed.
///
/// # Errors
/// One sentence about a directory that cannot be used.
pub fn refuse_directory(directory: &Path) -> Result<(), String> {
    match std::fs::read_dir(directory) {
        Ok(mut files) => match files.next() {
            None => Ok(()),
            Some(_) => Err(format!("{} is not empty: use --report DIR", directory.display())),
        },
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(format!("cannot use {}: {error}", directory.display())),
    }
}

/// The cluster under test, and how to reach it.
struct Stage {
    injector: FaultInjector,
    access: ClientAccess,
    names: Vec<String>,
    endpoints: Vec<String>,
    /// Prefix of all keys.
    prefix: String,
}

impl Stage {
    async fn set(plan: &ChaosPlan) -> Result<Stage, String> {
        let (subject, access, names, endpoints, prefix) = match &plan.target {
            Target::Attached { endpoints, admin, access } => {
                let ids = identify(access, endpoints).await?;
                for address in admin {
                    fault_endpoint::look(address).await?;
                }
                let subject = Subject::Attached { admin: admin.clone(), ids };
                // Two runs on one cluster must not delete each other's keys.
                let run = RandomState::new().hash_one(std::process::id());
                let prefix = format!("quorate-chaos/{run:016x}/");
                (subject, access.clone(), endpoints.clone(), endpoints.clone(), prefix)
            }
            Target::Quorate { .. } | Target::Etcd { .. } | Target::Lab { .. } => {
                let (mut cluster, links) = own_cluster(plan)?;
                let names = (0..cluster.len()).map(|member| cluster.spec(member).name.clone());
                let (names, endpoints) = (names.collect(), cluster.endpoints());
                if let Err(error) = start(&mut cluster, &links).await {
                    let all: Vec<usize> = (0..cluster.len()).collect();
                    cluster.kill(&all).await?;
                    return Err(error);
                }
                let access = cluster.access().clone();
                let subject = Subject::Own { cluster: Box::new(cluster), links };
                // An application has keys of its own.
                let prefix = if plan.application.is_some() { "quorate-chaos/" } else { "" };
                (subject, access, names, endpoints, prefix.to_owned())
            }
        };
        let mut injector = FaultInjector::new(subject, names.clone(), plan.seed);
        injector.regions = plan.regions;
        Ok(Stage { injector, access, names, endpoints, prefix })
    }

    /// Waits until every member serves linearizable reads.
    async fn await_ready(&mut self) -> Result<(), String> {
        match &mut self.injector.subject {
            Subject::Own { cluster, .. } => cluster.await_all_ready(RECOVERY_TIMEOUT).await,
            Subject::Attached { .. } => {
                let give_up = tokio::time::Instant::now() + RECOVERY_TIMEOUT;
                for endpoint in &self.endpoints {
                    while let Err(why) = serves(&self.access, endpoint).await {
                        if tokio::time::Instant::now() > give_up {
                            return Err(format!("{endpoint} does not serve any more: {why}"));
                        }
                        tokio::time::sleep(LOOK_INTERVAL).await;
                    }
                }
                Ok(())
            }
        }
    }

    /// Where clients of a protocol reach the members that serve it.
    fn addresses(&self, of: fn(&MemberAddresses) -> Option<&str>) -> Vec<String> {
        self.members().iter().filter_map(of).map(str::to_owned).collect()
    }

    /// The listeners of each member of an own cluster.
    fn members(&self) -> Vec<MemberAddresses> {
        let Subject::Own { cluster, .. } = &self.injector.subject else { return Vec::new() };
        cluster.specs().iter().map(|spec| spec.addresses.clone()).collect()
    }

    /// Names members of an own cluster that ended unexpectedly.
    fn ended_by_themselves(&mut self) -> Vec<String> {
        let Subject::Own { cluster, .. } = &mut self.injector.subject else { return Vec::new() };
        let ended = cluster.reap();
        let sentence = |(member, how)| format!("{} ended with {how}", cluster.describe(member));
        ended.into_iter().map(sentence).collect()
    }

    /// Kills the members of an own cluster. In a foreign one, ends all faults and deletes the run's
    /// keys.
    async fn clear(&mut self) -> Result<(), String> {
        match &mut self.injector.subject {
            Subject::Own { cluster, .. } => {
                let all: Vec<usize> = (0..cluster.len()).collect();
                cluster.kill(&all).await
            }
            Subject::Attached { admin, .. } => {
                for address in admin {
                    // A node that has ended has no faults.
                    let _ = fault_endpoint::pretend(address, &Default::default()).await;
                }
                for endpoint in &self.endpoints {
                    let client = MemberClient::connect_by(&self.access, endpoint, DEAD_AFTER).await;
                    let Ok(client) = client else { continue };
                    if client.delete_prefix(self.prefix.as_bytes()).await.is_ok() {
                        break;
                    }
                }
                Ok(())
            }
        }
    }
}

async fn serves(access: &ClientAccess, endpoint: &str) -> Result<(), String> {
    let client = MemberClient::connect_by(access, endpoint, Duration::from_secs(1)).await?;
    client.get(b"\0ready").await.map(drop).map_err(|error| error.to_string())
}

/// The id of the member at each endpoint.
async fn identify(access: &ClientAccess, endpoints: &[String]) -> Result<Vec<u64>, String> {
    let mut ids = Vec::new();
    for endpoint in endpoints {
        let client = MemberClient::connect_by(access, endpoint, Duration::from_secs(5)).await?;
        let status = client.status().await.map_err(|error| format!("{endpoint}: {error}"))?;
        ids.push(status.header.map_or(0, |header| header.member_id));
    }
    Ok(ids)
}

fn own_cluster(plan: &ChaosPlan) -> Result<(LocalCluster, LinkProxies), String> {
    let nodes = plan.target.nodes();
    let addresses = port_plan::plan(nodes, plan.offset)?;
    let proxies = port_plan::links(nodes, plan.offset)?;
    let members: Vec<String> = addresses.iter().map(|member| member.peer.clone()).collect();
    let server = match &plan.target {
        Target::Quorate { binary, options, .. } => {
            let mut options = options.clone();
            if plan.faults.contains(&Fault::PowerLoss) {
                options.push("--test-power-loss".to_owned());
            }
            if plan.faults.iter().any(|fault| fault.needs_endpoint()) {
                options.push("--enable-faults".to_owned());
            }
            Server::Quorate { binary: binary.clone(), options }
        }
        Target::Etcd { binary, .. } => Server::Etcd { binary: binary.clone() },
        Target::Lab { binary, protocol, .. } => {
            Server::Lab { binary: binary.clone(), protocol: protocol.clone() }
        }
        Target::Attached { .. } => unreachable!("it is not ours"),
    };
    let directory = std::path::absolute(plan.directory.join("members"));
    let directory = directory.map_err(|error| error.to_string())?;
    let mut cluster = LocalCluster::new(server, addresses.clone(), &directory, Output::LogFile);
    if plan.needs_all_protocols() {
        for (member, addresses) in addresses.into_iter().enumerate() {
            cluster.spec_mut(member).addresses = addresses;
        }
    }
    refuse_taken_ports(cluster.specs().iter())?;
    let links = start_proxies(&proxies, &members)?;
    if let Some(regions) = plan.regions {
        links.set_distances(regions.distances());
        for member in 0..nodes {
            cluster.run_as(member, regions.place(member, cluster.server(member)));
        }
    }
    Ok((cluster.reached_at(&proxies).killed_with_us(), links))
}

async fn start(cluster: &mut LocalCluster, links: &LinkProxies) -> Result<(), String> {
    cluster.start_all()?;
    links.set_processes(cluster.process_ids());
    cluster.await_all_ready(RECOVERY_TIMEOUT).await
}

struct ChaosRun<'a> {
    plan: &'a ChaosPlan,
    stage: Stage,
    say: &'a dyn Fn(&str),
    /// Every injected fault, with its times.
    records: Vec<(Injection, Window)>,
    /// Failures of members that no fault explains.
    complaints: Vec<String>,
}

impl ChaosRun<'_> {
    async fn run(&mut self) -> Result<ChaosOutcome, String> {
        let started = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.stage.await_ready().await?;
        let Stage { access, names, endpoints, prefix, .. } = &self.stage;
        let mut load = ChaosLoad::start(self.plan, access, names, endpoints, prefix).await?;
        match self.plan.workload {
            Workload::Topics => {
                let kafka = self.stage.addresses(MemberAddresses::kafka);
                load.add_topics(&kafka, self.plan.seed).await?;
            }
            Workload::Slots => {
                load.add_slots(&self.stage.addresses(MemberAddresses::redis_cluster))
            }
            Workload::Structures => {
                load.add_structures(&self.stage.addresses(MemberAddresses::redis));
            }
            Workload::Available => {
                load.add_available(&self.stage.addresses(MemberAddresses::redis)).await?;
            }
            _ => {}
        }
        let mut services =
            ServiceLoads::start(self.plan, &load.load, &self.stage.members()).await?;
        (self.say)(&format!("{} nodes serve; the load is on", names.len()));
        for slot in self.plan.schedule() {
            if !self.strike(&slot, &load, &mut services).await? {
                break;
            }
        }
        if self.plan.faults.is_empty() {
            self.calm(&load, self.plan.duration).await?;
        }
        (self.say)("the load is off; every node tells its history");
        self.report(load, services, started).await
    }

    /// Injects one fault, with a pause before and after it. Returns false if the cluster does not
    /// recover.
    async fn strike(
        &mut self,
        slot: &Slot,
        load: &ChaosLoad,
        services: &mut ServiceLoads,
    ) -> Result<bool, String> {
        let calm_from = load.now();
        self.calm(load, slot.before).await?;
        let leader = load.await_leader(RECOVERY_TIMEOUT).await;
        load.next_round();
        let began = load.now();
        services.announce("begin", slot.fault).await;
        let mut injection = self.stage.injector.begin(slot, leader).await?;
        let seconds = milliseconds(began) / 1000;
        (self.say)(&format!("{seconds:4} s  {}: {}", slot.fault, injection.description));
        tokio::time::sleep(injection.lasts.unwrap_or(slot.during)).await;
        if slot.fault == Fault::RegionLoss
            && let Err(why) = outlast(&injection.hit, load, services).await
        {
            self.complain(format!("without the region: {why}"));
        }
        for complaint in self.stage.injector.end(&injection).await? {
            self.complain(complaint);
        }
        services.announce("end", slot.fault).await;
        if let Some(words) = services.take_injected().filter(|_| slot.fault == Fault::Dependency) {
            injection.description = words;
        }
        let ended = load.now();
        load.next_round();
        let mut ready = self.stage.await_ready().await;
        if ready.is_ok() {
            ready = await_writes(load, ended, &[]).await;
        }
        let recovered = load.now();
        if injection.moves_date {
            services.excuse_timers(began..recovered);
        }
        if ready.is_ok() {
            ready = services.await_successes(recovered).await;
        }
        let recovers = ready.is_ok();
        if let Err(why) = ready {
            self.complain(format!("after {}: {why}", slot.fault));
        } else {
            self.calm(load, slot.after).await?;
        }
        let calm_until = load.now();
        let window = Window { calm_from, began, ended, recovered, calm_until };
        self.records.push((injection, window));
        for complaint in self.stage.ended_by_themselves() {
            self.complain(complaint);
        }
        Ok(recovers)
    }

    fn complain(&mut self, complaint: String) {
        (self.say)(&complaint);
        self.complaints.push(complaint);
    }

    /// Waits. Fails if the cluster stops answering meanwhile.
    async fn calm(&self, load: &ChaosLoad, time: Duration) -> Result<(), String> {
        let dead_after = match self.stage.injector.subject {
            Subject::Own { .. } => RECOVERY_TIMEOUT,
            Subject::Attached { .. } => DEAD_AFTER,
        };
        let until = tokio::time::Instant::now() + time;
        while tokio::time::Instant::now() < until {
            let next = until.min(tokio::time::Instant::now() + Duration::from_secs(1));
            tokio::time::sleep_until(next).await;
            if load.is_dead_for(dead_after) {
                let endpoints = self.stage.endpoints.join(", ");
                return Err(format!(
                    "none of {endpoints} has served anything for {} s: the run was given up",
                    dead_after.as_secs()
                ));
            }
        }
        Ok(())
    }

    async fn report(
        &mut self,
        load: ChaosLoad,
        services: ServiceLoads,
        started: Duration,
    ) -> Result<ChaosOutcome, String> {
        let sightings = load.sightings();
        let refusals = load.refusals();
        let duration_ms = milliseconds(load.now());
        let server_version = match &self.plan.target {
            Target::Lab { protocol, .. } => protocol.join(" "),
            _ => load.server_version().await,
        };
        let (evidence, mut samples, missing) = load.end().await?;
        let log = std::rc::Rc::clone(&services.log);
        let findings = services.end().await;
        if let Subject::Own { cluster, .. } = &mut self.stage.injector.subject {
            // A member that cannot stop properly has a bug of its own.
            self.complaints.extend(cluster.stop().await.err());
        }
        (self.say)("the checkers judge");
        samples.sort_by_key(|sample| sample.due);
        if self.plan.faults.contains(&Fault::RegionLoss) {
            note_strong_data(&evidence, &log);
        }
        let services = log.take();
        let faults = self.fault_records(&evidence, &samples, &sightings, &services);
        let mut verdicts = self.judge(&evidence, missing, &sightings, &samples);
        verdicts.extend(findings.verdicts);
        verdicts.extend(service_effect::judge_regions(&faults));
        let green = verdicts.iter().all(|verdict| verdict.outcome == Outcome::Held);
        let of_service =
            |(name, record): (&String, _)| (name.clone(), service_effect::totals(record));
        let journal = Journal {
            schema: journal::SCHEMA,
            version: env!("CARGO_PKG_VERSION"),
            command: self.plan.command.clone(),
            target: match self.plan.target {
                Target::Quorate { .. } => "quorate",
                Target::Etcd { .. } => "etcd",
                Target::Lab { .. } => "lab",
                Target::Attached { .. } => "attached",
            },
            server_version,
            members: self.stage.names.clone(),
            workload: self.plan.application.as_ref().map_or(self.plan.workload.name(), |_| "own"),
            seed: self.plan.seed,
            started_unix_ms: u64::try_from(started.as_millis()).unwrap_or(0),
            duration_ms,
            green,
            totals: totals(&evidence, refusals),
            faults,
            verdicts,
            timeline: journal::timeline(&samples),
            leaders: journal::leaders(&sightings, &self.stage.names),
            regions: self.plan.regions.map(|regions| RegionRecord {
                count: regions.count(),
                round_trip_ms: regions.round_trip().as_millis(),
            }),
            services: services.iter().map(of_service).collect(),
            application: findings.application,
        };
        self.write(&journal, evidence)
    }

    /// Runs all checkers. `missing` has a sentence for each part of the evidence that could not be
    /// collected.
    fn judge(
        &mut self,
        evidence: &Evidence,
        missing: Vec<String>,
        sightings: &[Sighting],
        samples: &[Sample],
    ) -> Vec<Verdict> {
        let promise = match self.plan.target {
            Target::Lab { .. } => return self.judge_lab(evidence),
            Target::Quorate { .. } => lease_verdict::OURS,
            Target::Etcd { .. } | Target::Attached { .. } => lease_verdict::ANY,
        };
        let mut verdicts = verdict::judge(evidence);
        if self.plan.application.is_none() {
            verdicts.push(lease_verdict::judge(evidence, sightings, promise));
        }
        verdicts.push(Verdict::new(
            "evidence",
            "every node and every watcher returned its complete history",
            evidence.members.len() + evidence.watchers.len(),
            missing,
        ));
        verdicts.push(Verdict::new(
            "recovery",
            "no node crashed, all recovered from every fault, and corruption was reported",
            self.stage.names.len(),
            std::mem::take(&mut self.complaints),
        ));
        if self.plan.workload == Workload::Available {
            let cuts = self.records.iter().filter(|(cut, _)| cut.fault == Fault::Partition);
            let cuts: Vec<_> = cuts.map(|(cut, window)| (&cut.hit[..], *window)).collect();
            verdicts.extend(available_load::served_alone(samples, &cuts));
        }
        verdicts
    }

    fn judge_lab(&mut self, evidence: &Evidence) -> Vec<Verdict> {
        let mut verdicts = register_verdict::judge(evidence);
        verdicts.push(Verdict::new(
            "recovery",
            "no node crashed, and all recovered from every fault",
            self.stage.names.len(),
            std::mem::take(&mut self.complaints),
        ));
        verdicts
    }

    fn fault_records(
        &self,
        evidence: &Evidence,
        samples: &[Sample],
        sightings: &[Sighting],
        services: &BTreeMap<String, ServiceRecord>,
    ) -> Vec<FaultRecord> {
        let good = good_writes(&evidence.operations);
        let lost: Vec<u64> =
            verdict::lost(evidence).iter().filter_map(|operation| operation.returned()).collect();
        let topics = evidence.topics.as_ref();
        let records: Option<Vec<Vec<u64>>> =
            topics.map(|topics| Place::all().map(|place| topics.acknowledged_in(place)).collect());
        let mut lost_since = 0;
        let mut faults = Vec::new();
        for (injection, window) in &self.records {
            let Injection { fault, hit, description, .. } = injection;
            let of_this = lost_since..window.calm_until;
            lost_since = window.calm_until;
            // The probe looks for losses only while a region is gone.
            let is_measured = |name: &str| name != AVAILABLE || *fault == Fault::RegionLoss;
            let services = services.iter().filter(|(name, _)| is_measured(name));
            let effect = |record| service_effect::effect(record, *window, &of_this);
            faults.push(FaultRecord {
                services: services.map(|(name, record)| (name.clone(), effect(record))).collect(),
                fault: *fault,
                description: description.clone(),
                hit: hit.iter().map(|member| self.stage.names[*member].clone()).collect(),
                began_ms: milliseconds(window.began),
                ended_ms: milliseconds(window.ended),
                recovered_ms: milliseconds(window.recovered),
                detection_ms: fault_effect::detection_time(sightings, *window, hit)
                    .map(milliseconds),
                rto_ms: fault_effect::recovery_time(&good, *window).map(milliseconds),
                records_rto_ms: records.as_deref().map(|of| longest_outage(of, *window)),
                available_rto_ms: (self.plan.workload == Workload::Available)
                    .then(|| self.available_outage(injection, samples, *window)),
                rpo_acked_lost: lost.iter().filter(|at| of_this.contains(at)).count(),
                availability: fault_effect::availability(samples, *window, hit),
                latency: fault_effect::phases(samples, *window),
            });
        }
        faults
    }

    /// How long an available database took no write, at the member where that took longest of those
    /// that went on, or of all if none did.
    fn available_outage(
        &self,
        Injection { fault, hit, .. }: &Injection,
        samples: &[Sample],
        window: Window,
    ) -> Option<u64> {
        let all = self.stage.names.len();
        let goes_on = *fault == Fault::Partition || hit.len() == all;
        let members = (0..all).filter(|member| goes_on || !hit.contains(member));
        fault_effect::available_recovery_time(samples, window, members).map(milliseconds)
    }

    /// Writes journal and report. Raw data is kept only if a promise was broken.
    fn write(&self, journal: &Journal, evidence: Evidence) -> Result<ChaosOutcome, String> {
        let directory = &self.plan.directory;
        let write = |name: &str, text: String| {
            let path = directory.join(name);
            std::fs::write(&path, text)
                .map_err(|error| format!("cannot write {}: {error}", path.display()))
        };
        write("journal.json", journal.to_json())?;
        write("report.html", chaos_report::page(journal))?;
        let members = directory.join("members");
        if !journal.green {
            let history: History = evidence.operations.into_iter().collect();
            write("history.jsonl", history.to_lines())?;
            if let Some(topics) = &evidence.topics {
                write("records.jsonl", topics.to_lines())?;
            }
        } else if members.exists() {
            std::fs::remove_dir_all(&members)
                .map_err(|error| format!("cannot remove {}: {error}", members.display()))?;
        }
        Ok(ChaosOutcome {
            green: journal.green,
            summary: journal.summary(),
            conclusion: service_report::conclusion(journal),
            report: directory.join("report.html"),
        })
    }
}

fn totals(evidence: &Evidence, refusals: BTreeMap<String, u64>) -> Totals {
    let resumptions = evidence.watchers.iter();
    let unknown = evidence.operations.iter().filter(|op| op.outcome == Fate::Unknown);
    Totals {
        completed: evidence.operations.iter().filter(|op| op.returned().is_some()).count(),
        acknowledged_writes: good_writes(&evidence.operations).len(),
        unknown: unknown.count(),
        rpo_acked_lost: verdict::lost(evidence).len(),
        watch_resumptions: resumptions.map(|(_, it)| it.resumptions.saturating_sub(1)).sum(),
        refusals,
        topics: evidence.topics.as_ref().map(TopicEvidence::totals),
    }
}

/// Notes the writes of etcd's keys as a service, to stand beside available data.
fn note_strong_data(evidence: &Evidence, log: &ServiceLog) {
    for at in good_writes(&evidence.operations) {
        log.acknowledged(STRONG, None, at);
    }
    for operation in verdict::lost(evidence) {
        log.lost_since(STRONG, &operation.to_string(), operation.returned());
    }
}

/// Waits until the cluster serves without the members that are `gone`, and notes what it lacks.
/// Otherwise their return would hide both.
async fn outlast(
    gone: &[usize],
    load: &ChaosLoad,
    services: &mut ServiceLoads,
) -> Result<(), String> {
    let since = load.now();
    await_writes(load, since, gone).await?;
    services.await_successes(since).await?;
    services.count_losses(gone).await
}

/// Waits until writes succeed again on every member that is not `gone`.
async fn await_writes(load: &ChaosLoad, since: u64, gone: &[usize]) -> Result<(), String> {
    let give_up = tokio::time::Instant::now() + RECOVERY_TIMEOUT;
    while let Some(member) = load.unwritable_since(since, gone) {
        if tokio::time::Instant::now() > give_up {
            return Err(format!("no write succeeds at {member} any more"));
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

/// The recovery time in milliseconds of the partition that took longest. `None` if one did not
/// recover. `acknowledged` has the times of each partition.
fn longest_outage(acknowledged: &[Vec<u64>], window: Window) -> Option<u64> {
    let outages = acknowledged.iter().map(|good| fault_effect::recovery_time(good, window));
    let outages: Option<Vec<u64>> = outages.collect();
    outages?.into_iter().max().map(milliseconds)
}

/// The times at which writes were acknowledged, ascending.
fn good_writes(operations: &[Operation]) -> Vec<u64> {
    let writes = operations.iter().filter(|operation| operation.acknowledged_write().is_some());
    let mut moments: Vec<u64> = writes.filter_map(Operation::returned).collect();
    moments.sort_unstable();
    moments
}
