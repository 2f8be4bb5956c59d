//! A running node: starts its threads, connects them, and stops them.
//!
//! ```text
//! front ends (N) ──▶ log and peers ──▶ applier ──▶ watch hub ──▶ front ends
//!                         │               └──▶ flusher
//!                 log-sync, log-background
//! ```
//! Each state machine of the core has a thread. The front ends are single-threaded runtimes, and so
//! are the log with the connections to other members. This module only moves events and effects;
//! the core takes the decisions. A node that cannot go on stops, and [`Node::wait`] returns the
//! reason in one sentence.

pub(crate) mod applier_queues;
mod appliers;
mod authentication_gate;
pub(crate) mod auto_compaction;
pub(crate) mod boot_clock;
pub(crate) mod buffer_sizes;
mod core_setup;
mod core_threads;
pub(crate) mod direct_writes;
mod first_start;
pub(crate) mod injected_faults;
pub(crate) mod listeners;
mod log_observer;
mod member_directory;
mod open_ports;
mod parking;
mod round_trips;
mod self_join;
mod shared_parts;
pub(crate) mod supervisor;
#[cfg(test)]
mod tests;
pub(crate) mod update_queue;
mod urgency;

use crate::backup::archiving::{ArchiveStore, check_store_is_elsewhere};
use crate::backup::disaster_recovery::force_new_cluster;
use crate::backup::{standby, start_and_stop};
use crate::budgets::accountant;
use crate::clients::connection_limit::ConnectionLimit;
use crate::clients::tls::Acceptor;
use crate::clients::{face_addresses, not_ready};
use crate::cluster_time;
use crate::config::{ClusterState, NodeConfig};
use crate::console::report_queue::Reporters;
use crate::face::Face;
use crate::handle::{Erased, NodeHandle, Shared};
use crate::metrics::admin::AdminEndpoint;
use crate::metrics::call_traces::TraceExporter;
use crate::metrics::readiness;
use crate::monotonic_now;
use crate::peers::PeerNetwork;
use crate::peers::remote_reads::{self, Asked};
use crate::runtime::applier_queues::ApplierQueue;
use crate::runtime::auto_compaction::compact_while_leading;
use crate::service::Service;
use crate::storage::damage::FileKind;
use crate::storage::data_directory::{DataDirectory, random_bytes};
use crate::storage::directory_identity::DirectoryIdentity;
use crate::storage::free_space::FreeSpace;
use crate::storage::log_disk::{LogDisk, OnCompletion, disk_sentence};
use crate::storage::lsm_engine::LsmEngine;
use crate::storage::repair::{self, Healer, Others, Outcome, Scrub};
use appliers::{Appliers, Threads, flush_engine};
use authentication_gate::Gate;
use axum::Router;
use clocks::GroupId;
use cluster::{FaceAddress, RACK, REGION};
use core_setup::{OpenState, network};
use core_threads::{Ending, LogTask};
use first_start::Standing;
use keyspace::WatchLimits;
use listeners::{BoundFace, BoundFaces, Listeners, TlsPorts};
use open_ports::OpenPorts;
use replica::{AppliedState, CoreConfig, LogEvent, LogMachine};
use start_and_stop::LastCut;
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

/// Threads of each runtime for blocking work. More such work waits.
pub const BLOCKING_THREADS: usize = 24;

pub(crate) const FRONT_END: &str = "front-end";

/// What clients send may nest: a chain of 3,000 conditions is a syntax tree of as many levels. Only
/// what is used takes memory.
const FRONT_END_STACK: usize = 64 << 20;
/// How long client connections may take to close when the node stops.
const GOODBYE: Duration = Duration::from_secs(2);
const GOODBYE_INTERVAL: Duration = Duration::from_millis(5);

/// The addresses that a node serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// For etcd clients.
    pub etcd: SocketAddr,
    /// For other members.
    pub peer: SocketAddr,
    /// For status and metrics.
    pub admin: SocketAddr,
}

/// The client protocols that a node serves.
type Faces = Vec<Arc<dyn Face>>;

/// A running node.
pub struct Node {
    handle: NodeHandle,
    addresses: Addresses,
    ending: Ending,
    /// Front ends and admin port. They send requests to the core, and stop before it.
    outer: Vec<JoinHandle<()>>,
    /// With the signal that the front ends have ended. It says whether a last cut is due.
    archive: Option<(JoinHandle<()>, oneshot::Sender<LastCut>)>,
    log: Option<JoinHandle<()>>,
    /// Reads from other members, and serves theirs.
    reads: Option<JoinHandle<()>>,
    /// Appliers, watch hub, flusher.
    behind_log: Threads,
    has_ended: bool,
    /// Unlocks the directory; dropped last.
    directory: Arc<DataDirectory>,
}

/// A node that is ready to start: its directory is locked and its ports are bound.
///
/// Everything that can refuse a first start happens before the identity is written. A refused start
/// can therefore be repeated with other settings.
pub struct NodeSeat {
    directory: DataDirectory,
    listeners: Listeners,
    ports: TlsPorts,
    faces: BoundFaces,
    archive: Option<ArchiveStore>,
}

impl NodeSeat {
    /// Locks the directory and binds the ports that `config` names.
    ///
    /// # Errors
    /// One plain sentence: what is wrong and what to do.
    pub fn take(config: &NodeConfig, services: &[Service]) -> Result<NodeSeat, String> {
        config.validate()?;
        config.notes.iter().for_each(|note| tracing::info!("{note}"));
        if config.archive.is_some() && DataDirectory::is_frozen(&config.data_dir) {
            return Err("a frozen clone cannot archive: start it without --archive and \
                        QUORATE_ARCHIVE, and run quorate thaw first"
                .to_owned());
        }
        standby::check_promoted(config)?;
        check_store_is_elsewhere(config)?;
        let open_archive = |archive| ArchiveStore::open(archive, &config.data_dir);
        let archive = config.archive.as_ref().map(open_archive).transpose()?;
        let mut directory = DataDirectory::open(&config.data_dir)?;
        match NodeSeat::prepare(config, services, &mut directory) {
            Ok((listeners, ports, faces)) => {
                Ok(NodeSeat { directory, listeners, ports, faces, archive })
            }
            Err(refusal) => {
                directory.give_back();
                Err(refusal)
            }
        }
    }

    fn prepare(
        config: &NodeConfig,
        services: &[Service],
        directory: &mut DataDirectory,
    ) -> Result<(Listeners, TlsPorts, BoundFaces), String> {
        let recorded = directory.identity().and_then(DirectoryIdentity::own_address);
        // Everything that can refuse the start comes before a new cluster is forced.
        if directory.identity().is_none() {
            authentication_gate::check_password(config)?;
        }
        let mut listeners = Listeners::bind(config, recorded)?;
        let mut faces = listeners::bind_faces(config)?;
        faces.insert("etcd", BoundFace::of_etcd(config, std::mem::take(&mut listeners.etcd)));
        let ports = TlsPorts::load(config, &directory.fixtures())?;
        if config.force_new_cluster {
            let own_address = config.own_peer_address();
            force_new_cluster(directory, services, own_address, config.drop_missing_groups)?;
        } else {
            directory.force_is_not_wanted()?;
        }
        directory.check_finished()?;
        directory.check_log()?;
        Ok((listeners, ports, faces))
    }

    /// Releases directory and ports. A new directory is left as it was found.
    pub fn give_up(self) {
        self.directory.give_back();
    }

    /// Whether the directory has no identity yet, so that the next start is the member's first.
    #[must_use]
    pub fn is_new(&self) -> bool {
        self.directory.identity().is_none()
    }

    /// Starts the node with these services. `config` may tell more about the cluster than
    /// the one given to [`NodeSeat::take`].
    ///
    /// # Errors
    /// See [`Node::start`].
    pub fn start(mut self, config: &NodeConfig, services: Vec<Service>) -> Result<Node, String> {
        config.validate()?;
        let identified = match self.is_new() && config.cluster_state == ClusterState::Auto {
            true => self_join::apply(config, &mut self, &services),
            false => {
                first_start::identify(config, self.ports.members.as_deref(), &mut self.directory)
            }
        };
        match identified {
            Ok((identity, standing)) => Node::run(config, (&identity, standing), self, services),
            Err(refusal) => {
                self.give_up();
                Err(refusal)
            }
        }
    }
}

/// Asks a node to stop, from any thread.
#[derive(Clone)]
pub struct Stopper {
    ending: Ending,
}

impl Stopper {
    /// Transfers the leadership of this member's groups, then stops the node in good order.
    pub fn stop(&self) {
        self.ending.stay_down();
        self.ending.hand_over();
        self.ending.stop();
    }

    /// Whether the node has ended in order to start again, which repairs damage in its files. The
    /// caller of [`Node::wait`] does that, in a new process image.
    #[must_use]
    pub fn wants_restart(&self) -> bool {
        self.ending.wants_restart()
    }
}

impl Shared {
    /// From now on, threads share it.
    fn into_running(self, standing: Standing) -> Erased<Shared> {
        self.learner.store(standing == Standing::Learner, std::sync::atomic::Ordering::Release);
        self.note_members();
        Erased::new(self)
    }
}

impl Node {
    /// Starts a node with these services. Returns once it listens and has recovered its
    /// state; an election may still be under way.
    ///
    /// # Errors
    /// One plain sentence: what is wrong and what to do.
    pub fn start(config: &NodeConfig, services: Vec<Service>) -> Result<Node, String> {
        NodeSeat::take(config, &services)?.start(config, services)
    }

    fn run(
        config: &NodeConfig,
        (identity, standing): (&DirectoryIdentity, Standing),
        NodeSeat { directory, listeners, ports, faces: bound, archive }: NodeSeat,
        mut services: Vec<Service>,
    ) -> Result<Node, String> {
        let reporters = Reporters::of(&services);
        let (owners, faces) = take_faces(&mut services);
        // First, as it raises the limit of open files.
        let limit = ConnectionLimit::of_process();
        let others = Others::of(identity, ports.members.clone());
        let OpenState { engine, mut shared, asked, core, appliers: opened, applied } =
            OpenState::open(
                config,
                identity,
                &directory,
                &listeners.addresses,
                &others,
                &services.into(),
            )?;
        let exporter = shared.begin_traces(config)?;
        shared.certificates = ports.certificates;
        shared.archiver = archive.map(|it| it.into_archiver(&shared, directory.path()));
        start_and_stop::before_start(&shared, identity, directory.path());
        let shared = shared.into_running(standing);
        let ending = Ending::new(NodeHandle::new(shared.clone()), directory.path());
        shared.take_over(&opened, &applied);
        let (machine, disk) = recover_log(config, &core, &directory, &shared, &applied)?;
        directory.log_is_made()?;
        let known = directory.known_members();
        let network = network(config, identity, known.clone(), &shared, ports.members, &ending);
        let (flushes, flush_requests) = mpsc::channel();
        let mut appliers = Appliers {
            config: core,
            network: network.clone(),
            shared: shared.clone(),
            ending: ending.clone(),
            threads: Threads::default(),
            flushes,
            groups: BTreeMap::new(),
            pool_size: config.appliers,
            dealt: BTreeMap::new(),
        };
        let mut node = Node {
            handle: NodeHandle::new(shared.clone()),
            addresses: listeners.addresses,
            ending: ending.clone(),
            outer: Vec::new(),
            archive: None,
            log: None,
            reads: None,
            behind_log: appliers.threads.clone(),
            has_ended: false,
            directory: Arc::new(directory),
        };
        let open_ports = OpenPorts::of(config, &listeners, &bound);
        let guards = (Gate::set_up(config, identity, &node.directory, &node.handle)?, open_ports);
        opened.into_iter().try_for_each(|(kind, applier)| appliers.start_pool(kind, applier))?;
        let contacts = known.iter().map(|member| member.id).collect();
        let log_task = LogTask::new(machine, disk, appliers, contacts, node.directory.log());
        node.start_state(flush_requests, config.progress_interval)?;
        node.start_log(log_task, listeners.peer)?;
        node.start_reads(network, asked)?;
        node.start_repair(engine, others)?;
        let addresses = bound.values().flat_map(|bound| bound.addresses.clone()).collect();
        node.start_operators(config, listeners.admin, (&faces, addresses), guards, exporter)?;
        node.start_tasks(&faces, &owners, reporters)?;
        node.start_faces(config, faces, &bound, (&ports.clients, &limit))?;
        Ok(node)
    }

    /// Starts the threads that read from other members, serve them, and keep the leaderless state.
    fn start_reads(
        &mut self,
        network: PeerNetwork,
        asked: UnboundedReceiver<Asked>,
    ) -> Result<(), String> {
        let reading = remote_reads::run(self.handle.clone(), network, asked);
        self.reads = Some(self.runtime(remote_reads::THREAD, async move {
            reading.await;
            Ok(())
        })?);
        let node = self.handle.clone();
        self.outer.push(self.runtime("calls", async move {
            node.shared.copies.answer_calls_here();
            node.stopping().await;
            Ok(())
        })?);
        self.start_leaderless()
    }

    /// Starts the threads that look for damage and repair it.
    fn start_repair(&mut self, engine: Arc<LsmEngine>, others: Others) -> Result<(), String> {
        let (node, directory) = (self.handle.clone(), Arc::clone(&self.directory));
        engine.fetch_values_from(repair::value_source(&node.shared));
        let scrub =
            Scrub { node: node.clone(), engine: Arc::clone(&engine), directory: directory.clone() };
        let ending = self.ending.clone();
        let scrub = spawn("scrub", move || {
            let _guard = ending.guard("scrub");
            scrub.run();
        })?;
        let (scrubbing, ending) = (scrub.thread().clone(), self.ending.clone());
        self.outer.push(scrub);
        let healer = Healer { node: node.clone(), engine, directory, others };
        self.outer.push(self.runtime("healer", async move {
            tokio::select! {
                outcome = healer.run() => match outcome {
                    Outcome::Restart => ending.restart(),
                    Outcome::Failure(sentence) => ending.give_up(sentence),
                },
                () = node.stopping() => {}
            }
            scrubbing.unpark();
            Ok(())
        })?);
        Ok(())
    }

    fn start_leaderless(&self) -> Result<(), String> {
        let Some(state) = self.handle.leaderless() else { return Ok(()) };
        let (node, ending, place) = (self.handle.clone(), self.ending.clone(), state.place());
        let journals = self.directory.journals(place, &node.meters().damage);
        self.behind_log.add(spawn(place.name, move || {
            let _guard = ending.guard(place.name);
            if let Err(sentence) = state.run(node, journals) {
                ending.fail(sentence);
            }
        })?);
        Ok(())
    }

    fn start_faces(
        &mut self,
        config: &NodeConfig,
        faces: Faces,
        bound: &BoundFaces,
        (acceptor, limit): (&Acceptor, &ConnectionLimit),
    ) -> Result<(), String> {
        // A face without an address is not served.
        let served = faces.iter().filter_map(|face| Some((face, bound.get(face.name())?)));
        let served: Vec<_> = served.collect();
        for ((face, bound), limit) in served.iter().zip(limit.split(served.len())) {
            self.start_face(config, face, bound, (acceptor, &limit))?;
        }
        Ok(())
    }

    /// Starts the threads behind the state machines: flusher and watch hub.
    fn start_state(
        &self,
        flush_requests: mpsc::Receiver<ApplierQueue>,
        progress: Duration,
    ) -> Result<(), String> {
        let shared = &self.handle.shared;
        let flusher = {
            let (shared, ending) = (shared.clone(), self.ending.clone());
            move || flush_engine(&flush_requests, &shared, &ending)
        };
        let watches = {
            let (engine, streams) = (Arc::clone(&shared.state), shared.watches.clone());
            let ending = self.ending.clone();
            move || {
                let _guard = ending.guard("watch");
                let ended =
                    streams.run(&engine, GroupId::KEYSPACE, WatchLimits::default(), progress);
                if let Err(failure) = ended {
                    ending.fail(failure.to_string());
                }
            }
        };
        self.behind_log.add(spawn("watch", watches)?);
        self.behind_log.add(spawn("flusher", flusher)?);
        Ok(())
    }

    /// Starts the log machine and the connections to other members, on one thread.
    fn start_log(&mut self, log_task: LogTask, listeners: Vec<TcpListener>) -> Result<(), String> {
        let disconnecting = self.handle.shared.disconnecting.subscribe();
        let ending = self.ending.clone();
        self.log = Some(self.runtime("log", async move {
            let listeners = listeners.into_iter().map(tokio::net::TcpListener::from_std);
            let listeners =
                listeners.collect::<Result<_, _>>().map_err(|error| error.to_string())?;
            let network = log_task.network.clone();
            // Both run as tasks: waking the future that a runtime blocks on costs a system call
            // even on its own thread.
            let log = tokio::spawn(log_task.run());
            let peers = tokio::spawn(async move {
                // Stops the node if this task panics. The loop below would see that only after the
                // log has ended.
                let _guard = ending.guard("peers");
                network.run(listeners, disconnecting).await;
            });
            for ended in [peers.await, log.await] {
                ended.map_err(|error| error.to_string())?;
            }
            Ok(())
        })?);
        Ok(())
    }

    fn start_operators(
        &mut self,
        config: &NodeConfig,
        admins: Vec<TcpListener>,
        (faces, mut addresses): (&Faces, Vec<FaceAddress>),
        guards: (Gate, OpenPorts),
        exporter: Option<TraceExporter>,
    ) -> Result<(), String> {
        let free_space = FreeSpace::of(config);
        if !config.faces.is_empty() {
            self.handle.shared.quota.note_shared();
        }
        let retention = config.retention;
        let offset_file = cluster_time::OffsetFile::resume(&config.data_dir);
        let faults = config.enable_faults.then(injected_faults::enable);
        let for_operators = faces.iter().map(|face| face.operators(self.handle.clone()));
        let for_operators = for_operators.fold(Router::new(), Router::merge);
        let admin = AdminEndpoint::new(self.handle.clone(), for_operators, faults);
        let handle = self.handle.clone();
        let url = handle.identity().client_urls.first().cloned().unwrap_or_default();
        let address = url.split_once("://").map_or(&*url, |(_, address)| address).to_owned();
        addresses.push(FaceAddress { face: "etcd".to_owned(), address });
        for (kind, place) in [(RACK, &config.rack), (REGION, &config.region)] {
            let named =
                |place: &String| FaceAddress { face: kind.to_owned(), address: place.clone() };
            addresses.extend(place.as_ref().map(named));
        }
        self.outer.push(self.runtime("admin", async move {
            spawn_own(&handle, move |node| cluster_time::run(node, offset_file.clone()));
            spawn_own(&handle, accountant::run);
            spawn_own(&handle, move |node| free_space.clone().watch(node));
            spawn_own(&handle, move |node| face_addresses::register(node, addresses.clone()));
            if let Some(retention) = retention {
                spawn_own(&handle, move |node| compact_while_leading(node, retention));
            }
            spawn_own(&handle, move |node| authentication_gate::keep(node, guards.clone()));
            spawn_own(&handle, readiness::tell);
            spawn_own(&handle, parking::hand_over_parked_groups);
            let exporting = exporter.map(|exporter| {
                let exporter = Arc::new(tokio::sync::Mutex::new(exporter));
                spawn_own(&handle, move |node| {
                    let exporter = Arc::clone(&exporter);
                    async move { exporter.lock().await.run(node).await }
                })
            });
            let serving = admins.into_iter();
            let served = all(serving.map(|listener| admin.clone().serve(listener))).await;
            if let Some(exporting) = exporting {
                // Waits for the exporter to send the remaining traces.
                drop(exporting.await);
            }
            served
        })?);
        Ok(())
    }

    /// Starts the threads for the console's reports, and for work that no client waits for.
    /// `owners` names the service of each face.
    fn start_tasks(
        &mut self,
        faces: &Faces,
        owners: &[&'static str],
        reporters: Reporters,
    ) -> Result<(), String> {
        let reporting = reporters.open(&self.handle);
        self.outer.push(self.runtime("reports", async move {
            reporting.await;
            Ok(())
        })?);
        let (node, delivering) = self.handle.with_mailbox();
        let of_face = |(face, &service)| supervisor::tasks_of(&node, service, face);
        let tasks: Vec<_> = faces.iter().zip(owners).flat_map(of_face).collect();
        self.outer.push(self.runtime("tasks", async move {
            if !node.has_state(&[]).await {
                return Ok(());
            }
            let delivering = tokio::spawn(delivering);
            let tasks: Vec<_> = tasks.into_iter().map(tokio::spawn).collect();
            node.stopping().await;
            tasks.iter().for_each(|task| task.abort());
            delivering.abort();
            Ok(())
        })?);
        self.start_archive()
    }

    /// Leaders hold their commits while they wait for this thread, so it does nothing else.
    fn start_archive(&mut self) -> Result<(), String> {
        let Some(archiver) = self.handle.shared.archiver.clone() else { return Ok(()) };
        let (node, directory) = (self.handle.clone(), Arc::clone(&self.directory));
        let (end, ended) = oneshot::channel();
        let running = start_and_stop::run(node, archiver, directory, ended);
        self.archive = Some((self.runtime("archive", running)?, end));
        Ok(())
    }

    /// Serves one protocol on every front-end runtime.
    fn start_face(
        &mut self,
        config: &NodeConfig,
        face: &Arc<dyn Face>,
        bound: &BoundFace,
        (acceptor, limit): (&Acceptor, &ConnectionLimit),
    ) -> Result<(), String> {
        let unshared = |error: std::io::Error| format!("cannot share a socket: {error}");
        for (_, _, listener) in &bound.listeners {
            self.ending.close_first(listener.try_clone().map_err(unshared)?);
        }
        for _ in 0..config.front_ends {
            let ports = bound.ports(config, acceptor, limit).map_err(unshared)?;
            let gated = if self.handle.is_gated() {
                bound.ports(config, acceptor, limit)
            } else {
                Ok(Vec::new())
            };
            let gated = gated.map_err(unshared)?;
            let (face, handle) = (Arc::clone(face), self.handle.clone());
            self.outer.push(self.runtime(FRONT_END, async move {
                handle.meters().front_ends.add_current();
                let reason = || handle.shared.gate_reason.subscribe();
                let turn_away = |port| not_ready::turn_away(Arc::clone(&face), port, reason());
                let mut turning_away: JoinSet<()> = gated.into_iter().map(turn_away).collect();
                if !handle.has_state(&ports).await || !handle.passes_gate().await {
                    return Ok(());
                }
                turning_away.shutdown().await;
                let serve = |port| face.serve(handle.clone(), port);
                let served = all(ports.into_iter().map(serve)).await;
                connections_end().await;
                served
            })?);
        }
        Ok(())
    }

    /// Starts a thread with its own runtime. The node stops if `work` fails.
    fn runtime(
        &self,
        name: &'static str,
        work: impl Future<Output = Result<(), String>> + Send + 'static,
    ) -> Result<JoinHandle<()>, String> {
        let ending = self.ending.clone();
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().max_blocking_threads(BLOCKING_THREADS).build();
        let runtime = runtime.map_err(|error| format!("cannot start a runtime: {error}"))?;
        spawn(name, move || {
            let _guard = ending.guard(name);
            if let Err(error) = runtime.block_on(work) {
                ending.fail(format!("{name}: {error}"));
            }
            // Outside the front ends only name look-ups block. They cannot be interrupted, and need
            // not be waited for.
            if name != FRONT_END {
                runtime.shutdown_background();
            }
        })
    }

    /// Lets the process exit without waiting for a merge of tables, which can take long. An
    /// interrupted merge is safe, as after a crash. Call it only if the process ends with the node.
    pub fn leave_merges_unfinished(&self) {
        // Keeps the lock too, so that no other process uses the directory before the last write.
        std::mem::forget((Arc::clone(&self.handle.shared.state), Arc::clone(&self.directory)));
    }

    #[must_use]
    pub fn handle(&self) -> &NodeHandle {
        &self.handle
    }

    #[must_use]
    pub fn addresses(&self) -> Addresses {
        self.addresses
    }

    /// Returns a handle to stop the node from signal handlers and other threads.
    #[must_use]
    pub fn stopper(&self) -> Stopper {
        Stopper { ending: self.ending.clone() }
    }

    /// Blocks until the node is stopped or has failed, then ends its threads in order.
    ///
    /// # Errors
    /// The reason why the node failed, in one sentence.
    pub fn wait(mut self) -> Result<(), String> {
        self.ending.wait();
        self.end();
        self.ending.failure().map_or(Ok(()), Err)
    }

    /// Stops the node in good order.
    ///
    /// # Errors
    /// See [`Node::wait`].
    pub fn stop(self) -> Result<(), String> {
        self.ending.hand_over();
        self.ending.stop();
        self.wait()
    }

    /// Stops the threads from the outside in: a thread ends after those that send to it.
    fn end(&mut self) {
        self.has_ended = true;
        self.ending.stop();
        let shared = self.handle.shared.clone();
        join(self.outer.drain(..));
        if let Some((thread, end)) = self.archive.take() {
            let is_orderly = self.ending.failure().is_none() && !self.ending.wants_restart();
            let _ = end.send(if is_orderly { LastCut::Due } else { LastCut::Skipped });
            join([thread]);
        }
        shared.disconnecting.send_replace(true);
        shared.log.close();
        join(self.log.take());
        join(self.reads.take());
        if let Some(state) = self.handle.leaderless() {
            state.stop();
        }
        shared.appliers.close();
        shared.watches.close();
        join(self.behind_log.take());
        shared.replies.resolve_all_stopping();
        // Saves the next start from applying these entries again.
        if self.ending.failure().is_none()
            && let Err(error) = shared.state.flush_if_room()
        {
            self.ending.fail(error.to_string());
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if !self.has_ended {
            self.end();
        }
    }
}

/// Takes the faces out of their services. Also returns the name of each one's service.
fn take_faces(services: &mut [Service]) -> (Vec<&'static str>, Faces) {
    let owners = services.iter().flat_map(|one| vec![one.name; one.faces.len()]).collect();
    (owners, services.iter_mut().flat_map(|one| one.faces.drain(..)).collect())
}

/// Opens the log and recovers the log machine from it.
fn recover_log(
    config: &NodeConfig,
    core: &CoreConfig,
    directory: &DataDirectory,
    shared: &Shared,
    applied: &AppliedState,
) -> Result<(LogMachine, LogDisk), String> {
    let log = shared.log.clone();
    let on_completion: OnCompletion =
        Arc::new(move |completion| log.push(LogEvent::Disk(completion).into()));
    let disk = LogDisk::open(&directory.log(), config.sync_form, &shared.meters, &on_completion);
    let mut disk = disk.map_err(|error| disk_sentence(&error))?;
    let seed = random_bytes().map_err(|error| format!("cannot read /dev/urandom: {error}"))?;
    let seed = u64::from_be_bytes(seed);
    let machine = LogMachine::recover(core, &mut disk, applied, monotonic_now(), seed)?;
    if let Some(damage) = machine.damage() {
        tracing::error!("{}", damage_sentence(damage));
        shared.meters.damage.count(FileKind::Log);
    }
    Ok((machine, disk))
}

/// Spawns a background task of the node itself on this runtime, under a supervisor.
fn spawn_own<F: Future<Output = ()> + Send + 'static>(
    node: &NodeHandle,
    start: impl Fn(NodeHandle) -> F + Send + 'static,
) -> tokio::task::JoinHandle<()> {
    tokio::spawn(node.supervise(supervisor::NODE, move |node| Box::pin(start(node))))
}

/// Serves all listeners of one runtime, until all have ended or one has failed.
async fn all(
    serving: impl Iterator<Item = impl Future<Output = std::io::Result<()>> + Send + 'static>,
) -> Result<(), String> {
    let mut serving: JoinSet<_> = serving.collect();
    while let Some(served) = serving.join_next().await {
        served.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// Waits a limited time for the connections and requests of this runtime to end.
async fn connections_end() {
    let tasks = tokio::runtime::Handle::current().metrics();
    let ended = async {
        while tasks.num_alive_tasks() > 0 {
            tokio::time::sleep(GOODBYE_INTERVAL).await;
        }
    };
    // Connections that are still open are cut off.
    let _ = tokio::time::timeout(GOODBYE, ended).await;
}

/// A thread that panicked has already reported it and stopped the node.
fn join(threads: impl IntoIterator<Item = JoinHandle<()>>) {
    for thread in threads {
        let _ = thread.join();
    }
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, String> {
    let mut builder = std::thread::Builder::new().name(name.to_owned());
    if name == FRONT_END {
        builder = builder.stack_size(FRONT_END_STACK);
    }
    builder.spawn(work).map_err(|error| format!("cannot start the thread {name:?}: {error}"))
}

fn damage_sentence(damage: &wal::Damage) -> String {
    format!(
        "log file {:016x}.log is corrupt at byte {}: this node lost what stood from there on, \
         does not vote, and learns it again from the others",
        damage.file.0, damage.offset
    )
}
