//! The load of a chaos run: clients that compete for keys, holders of leases, an open loop of
//! requests at every consistency level, watchers, and observers of the leader.
//!
//! Not here: the faults (`fault_injector`).

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use clients::client_access::{ClientAccess, ConnectError};
use clients::member_client::MemberClient;
use tokio::task::{JoinHandle, spawn_local};

use crate::chaos::chaos_plan::{ChaosPlan, Target};
use crate::loads::available_load::AvailableLoad;
use crate::loads::client_load::{ClientPlan, Load, spawn_client};
use crate::loads::cluster_observer::{Sighting, Sightings, observe};
use crate::loads::lease_holders::{self, HolderPlan, LeaseEvidence};
use crate::loads::open_loop::{self, AskPlan, Level, OpenLoop, SERVED_WITHIN, Sample};
use crate::loads::register_load::RegisterLoad;
use crate::loads::slot_load::SlotLoad;
use crate::loads::structure_load::StructureLoad;
use crate::loads::topic_load::TopicLoad;
use crate::loads::watch_recorder::{WatchRecord, WatchScope, record};
use crate::verdicts::evidence::{self, Evidence};
use crate::verdicts::register_verdict;
use crate::verdicts::topic_evidence::{self, TopicMember};

/// Competing clients for each member.
const CLIENTS_PER_MEMBER: u64 = 2;

/// Holders of leases for each member.
const HOLDERS_PER_MEMBER: u64 = 2;

/// Number of keys that they use at a time.
const KEYS: u64 = 10;

/// Timeout of a client's request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Shortest time between two requests of a client.
const PACE: Duration = Duration::from_millis(10);

/// Clients change to new keys after this time, with or without a fault.
const ROUND: Duration = Duration::from_secs(2);

/// Beside a user's application, only these requests find out when members serve.
const BESIDE_APPLICATION: [(Level, Duration); 1] = [(Level::Put, Duration::from_millis(100))];

/// How long members may take to answer before the load begins.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a fault waits for a leader in the lab, where a protocol need not have one.
const LAB_LEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// All tasks of the load.
pub(crate) struct ChaosLoad {
    pub(crate) load: Rc<Load>,
    open: Rc<OpenLoop>,
    sightings: Rc<Sightings>,
    leases: Rc<RefCell<LeaseEvidence>>,
    tasks: Vec<JoinHandle<()>>,
    watchers: Vec<(String, JoinHandle<WatchRecord>)>,
    /// The last revision of the run; 0 until it is known.
    last_revision: Rc<Cell<u64>>,
    scope: WatchScope,
    access: ClientAccess,
    prefix: String,
    /// Name and address of each member.
    members: Vec<(String, String)>,
    topics: Option<(TopicLoad, Vec<TopicMember>)>,
    structures: Option<StructureLoad>,
    slots: Option<SlotLoad>,
    available: Option<AvailableLoad>,
    /// Takes the place of all other clients if the target is a protocol of the lab.
    registers: Option<Rc<RegisterLoad>>,
}

impl ChaosLoad {
    /// Starts the load as local tasks.
    ///
    /// # Errors
    /// A member does not answer for a long time, or refuses the client.
    pub(crate) async fn start(
        plan: &ChaosPlan,
        access: &ClientAccess,
        names: &[String],
        endpoints: &[String],
        prefix: &str,
    ) -> Result<ChaosLoad, String> {
        let give_up = Instant::now() + START_TIMEOUT;
        let is_lab = matches!(plan.target, Target::Lab { .. });
        let (clients, before) = loop {
            if is_lab {
                break (Vec::new(), 0);
            }
            match first_look(access, endpoints).await {
                Ok(look) => break look,
                Err(ConnectError::Unreachable(_)) if Instant::now() < give_up => {
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
                Err(why) => return Err(why.into()),
            }
        };
        let mut load = ChaosLoad {
            load: Load::new(),
            open: Rc::default(),
            sightings: Rc::default(),
            leases: Rc::default(),
            tasks: Vec::new(),
            watchers: Vec::new(),
            last_revision: Rc::new(Cell::new(0)),
            scope: WatchScope { prefix: prefix.as_bytes().to_vec(), first_revision: before + 1 },
            access: access.clone(),
            prefix: prefix.to_owned(),
            members: names.iter().cloned().zip(endpoints.iter().cloned()).collect(),
            topics: None,
            structures: None,
            slots: None,
            available: None,
            registers: None,
        };
        if is_lab {
            let registers = RegisterLoad::new(&load.load, endpoints);
            load.tasks =
                registers.start(plan.workload.mix(), plan.seed, &load.open, &load.sightings);
            load.registers = Some(registers);
        }
        for (member, client) in clients.into_iter().enumerate() {
            load.start_at(plan, member, &client);
        }
        load.tasks.push(spawn_local(keep_keys_fresh(Rc::clone(&load.load))));
        Ok(load)
    }

    /// Puts load on topics, too. `kafka` has each member's address for Kafka's clients.
    ///
    /// # Errors
    /// One sentence: the topics cannot be created.
    pub(crate) async fn add_topics(&mut self, kafka: &[String], seed: u64) -> Result<(), String> {
        let load = TopicLoad::start(Rc::clone(&self.load), kafka, seed).await?;
        let members = self.members.iter().zip(kafka).map(|((name, endpoint), kafka)| TopicMember {
            name: name.clone(),
            endpoint: endpoint.clone(),
            kafka: kafka.clone(),
        });
        self.topics = Some((load, members.collect()));
        Ok(())
    }

    /// Adds clients of Redis Cluster, at these addresses.
    pub(crate) fn add_slots(&mut self, members: &[String]) {
        self.slots = Some(SlotLoad::start(&self.load, members));
    }

    /// Adds clients of Redis' structures, at these addresses.
    pub(crate) fn add_structures(&mut self, redis: &[String]) {
        self.structures = Some(StructureLoad::start(&self.load, redis));
    }

    /// Adds clients of an available database, at these addresses.
    ///
    /// # Errors
    /// One sentence: there is no such database.
    pub(crate) async fn add_available(&mut self, redis: &[String]) -> Result<(), String> {
        self.available = Some(AvailableLoad::start(&self.load, redis).await?);
        Ok(())
    }

    fn start_at(&mut self, plan: &ChaosPlan, member: usize, client: &MemberClient) {
        let (name, endpoint) = self.members[member].clone();
        let (clients, holders, asked) = match plan.application {
            None => (CLIENTS_PER_MEMBER, HOLDERS_PER_MEMBER, &Level::ASKED[..]),
            Some(_) => (0, 0, &BESIDE_APPLICATION[..]),
        };
        for nth in 0..clients {
            let plan = ClientPlan {
                client: member as u64 * CLIENTS_PER_MEMBER + nth,
                endpoint: endpoint.clone(),
                access: self.access.clone(),
                prefix: self.prefix.clone(),
                keys: KEYS,
                mix: plan.workload.mix(),
                request_timeout: REQUEST_TIMEOUT,
                pace: PACE * plan.slowdown,
                seed: plan.seed,
            };
            self.tasks.push(spawn_client(Rc::clone(&self.load), plan));
        }
        for nth in 0..holders {
            let plan = HolderPlan {
                holder: member as u64 * HOLDERS_PER_MEMBER + nth,
                endpoint: endpoint.clone(),
                access: self.access.clone(),
                prefix: self.prefix.clone(),
                seed: plan.seed,
            };
            let (load, leases) = (Rc::clone(&self.load), Rc::clone(&self.leases));
            self.tasks.push(spawn_local(lease_holders::hold(load, leases, plan)));
        }
        for (level, interval) in asked.iter().copied() {
            let plan = AskPlan {
                level,
                interval: interval * plan.slowdown,
                member,
                name: name.clone(),
                endpoint: endpoint.clone(),
                access: self.access.clone(),
                prefix: self.prefix.clone(),
                keys: KEYS,
            };
            let (open, load) = (Rc::clone(&self.open), Rc::clone(&self.load));
            self.tasks.push(open_loop::spawn(open, load, plan, client.clone()));
        }
        let (sightings, load) = (Rc::clone(&self.sightings), Rc::clone(&self.load));
        self.tasks.push(spawn_local(observe(sightings, load, member, client.clone())));
        let until = Rc::clone(&self.last_revision);
        let watcher = record(self.access.clone(), endpoint, self.scope.clone(), until);
        self.watchers.push((name, spawn_local(watcher)));
    }

    pub(crate) fn now(&self) -> u64 {
        self.load.now()
    }

    /// Changes to new keys, so that unknown outcomes of one fault do not affect the next one.
    pub(crate) fn next_round(&self) {
        self.load.next_round();
    }

    /// The member that leads. Waits for one; `None` if there is none in time.
    pub(crate) async fn await_leader(&self, timeout: std::time::Duration) -> Option<usize> {
        let timeout = if self.registers.is_some() { LAB_LEADER_TIMEOUT } else { timeout };
        self.sightings.await_leader(self.members.len(), timeout).await
    }

    /// Every change in what members reported about their leader.
    pub(crate) fn sightings(&self) -> Vec<Sighting> {
        self.sightings.so_far()
    }

    /// Number of occurrences of each refusal.
    pub(crate) fn refusals(&self) -> BTreeMap<String, u64> {
        self.load.refusals()
    }

    /// The first member that is not `gone`, if any, on which no write due since `since` succeeded.
    pub(crate) fn unwritable_since(&self, since: u64, gone: &[usize]) -> Option<&str> {
        let names = self.members.iter().enumerate().filter(|(member, _)| !gone.contains(member));
        let unwritable = |member: &usize| !self.open.wrote_since(*member, since);
        { names }.find(|(member, _)| unwritable(member)).map(|(_, (name, _))| name.as_str())
    }

    /// Whether no request succeeded for `time`.
    pub(crate) fn is_dead_for(&self, time: Duration) -> bool {
        let nanos = u64::try_from(time.as_nanos()).expect("seconds");
        self.now().checked_sub(nanos).is_some_and(|since| !self.open.served_since(since))
    }

    /// The version that the first answering member reports.
    pub(crate) async fn server_version(&self) -> String {
        for (_, address) in &self.members {
            let client = MemberClient::connect_by(&self.access, address, SERVED_WITHIN).await;
            let Ok(client) = client else { continue };
            if let Ok(status) = client.status().await {
                return status.version;
            }
        }
        String::new()
    }

    /// Ends the load. Returns the evidence, and sentences about evidence that is missing.
    ///
    /// # Errors
    /// A task of the load panicked, or no member accepts writes any more.
    pub(crate) async fn end(self) -> Result<(Evidence, Vec<Sample>, Vec<String>), String> {
        self.load.finished.set(true);
        for task in self.tasks {
            task.await.map_err(|error| format!("a client failed: {error}"))?;
        }
        if let Some(registers) = self.registers {
            let mut operations = self.load.take_operations();
            let values = registers.read_back(&operations).await;
            let lost_registers = values.map(|values| register_verdict::lost(&operations, &values));
            operations.extend(self.load.take_operations());
            let evidence = Evidence { operations, lost_registers, ..Evidence::default() };
            return Ok((evidence, self.open.take_samples(), Vec::new()));
        }
        // Within this time, requests in progress are answered or count as failed.
        tokio::time::sleep(SERVED_WITHIN + Duration::from_millis(100)).await;
        let last = evidence::last_write(&self.access, &self.prefix, &self.members).await?;
        self.last_revision.set(last);
        let (watchers, mut missing) = evidence::end_of_watches(self.watchers, last).await;
        let (members, untold) =
            evidence::of_members(&self.access, &self.members, &self.scope, last).await;
        missing.extend(untold);
        let mut samples = self.open.take_samples();
        let mut topics = None;
        if let Some((load, members)) = self.topics {
            let mut answers = load.end().await;
            samples.append(&mut answers.samples);
            let (evidence, untold) = topic_evidence::collect(&self.access, &members, answers).await;
            missing.extend(untold);
            topics = Some(evidence);
        }
        let mut of_redis = Vec::new();
        if let Some(load) = self.slots {
            of_redis.extend(load.end().await);
        }
        if let Some(load) = self.structures {
            of_redis.extend(load.end().await);
        }
        if let Some(load) = self.available {
            let (verdicts, mut of_available) = load.end().await;
            of_redis.extend(verdicts);
            samples.append(&mut of_available);
        }
        let mut leases = self.leases.take();
        leases.deletions = lease_holders::deletions(&watchers, &self.prefix, &self.load);
        let events = watch_samples(&samples, &watchers, &self.members, &self.load);
        samples.extend(events);
        let evidence = Evidence {
            operations: self.load.take_operations(),
            members,
            watchers,
            local_reads: self.open.take_local_reads(),
            leases,
            topics,
            of_redis,
            lost_registers: None,
        };
        Ok((evidence, samples, missing))
    }
}

/// Connects a client to each member, and reads the revision before the load.
async fn first_look(
    access: &ClientAccess,
    endpoints: &[String],
) -> Result<(Vec<MemberClient>, u64), ConnectError> {
    let mut clients = Vec::new();
    for endpoint in endpoints {
        clients.push(MemberClient::over(access.channel(endpoint, SERVED_WITHIN).await?));
    }
    let (before, _) = clients[0].get(b"\0ready").await?;
    Ok((clients, before))
}

async fn keep_keys_fresh(load: Rc<Load>) {
    let mut next = tokio::time::Instant::now() + ROUND;
    while !load.finished.get() {
        tokio::time::sleep(Duration::from_millis(100)).await;
        if tokio::time::Instant::now() >= next {
            load.next_round();
            next += ROUND;
        }
    }
}

/// The time from when a write of the open loop was due until the watcher on the same member got its
/// event.
fn watch_samples(
    samples: &[Sample],
    watchers: &[(String, WatchRecord)],
    members: &[(String, String)],
    load: &Load,
) -> Vec<Sample> {
    let mut events = Vec::new();
    for (member, (name, _)) in members.iter().enumerate() {
        let Some((_, record)) = watchers.iter().find(|(watcher, _)| watcher == name) else {
            continue;
        };
        let heard = record.changes.iter().zip(&record.arrivals);
        let heard: BTreeMap<u64, Instant> =
            heard.map(|(change, arrival)| (change.revision, *arrival)).collect();
        for sample in samples.iter().filter(|sample| sample.member == member) {
            let Some(arrival) = sample.revision.and_then(|revision| heard.get(&revision)) else {
                continue;
            };
            let took = load.time_of(*arrival).saturating_sub(sample.due);
            events.push(Sample { level: Level::Watch, took: Some(took), ..*sample });
        }
    }
    events
}
