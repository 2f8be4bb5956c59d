//! Makes what the threads of a node share.

use super::Addresses;
use super::buffer_sizes::request_limits;
use crate::clients::pending_replies::PendingReplies;
use crate::clients::watch_streams::WatchStreams;
use crate::config::{ClusterState, NodeConfig, Transport};
use crate::freeze::Freeze;
use crate::handle::{Identity, ProgressTable, Shared, Timings};
use crate::metrics::call_traces::TraceExporter;
use crate::metrics::meters::Meters;
use crate::metrics::slow_requests::SlowRequests;
use crate::peers::remote_reads::{Asked, RemoteCopies};
use crate::runtime::applier_queues::ApplierQueues;
use crate::runtime::update_queue::UpdateQueue;
use crate::service::Service;
use crate::storage::damage::DamageLog;
use crate::storage::data_directory::random_bytes;
use crate::storage::directory_identity::DirectoryIdentity;
use crate::storage::free_space::FreeSpace;
use crate::storage::state_quota::StateQuota;
use crate::storage::temporary_files::TemporaryFiles;
use clocks::GroupId;
use keyspace::Keyspace;
use memory::Pool;
use replica::{AppliedState, Applier};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use store::Engine;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::watch;

pub(super) fn shared(
    config: &NodeConfig,
    identity: &DirectoryIdentity,
    addresses: &Addresses,
    services: &Arc<[Service]>,
    engine: &Arc<dyn Engine>,
    damage: Arc<DamageLog>,
) -> (Shared, UnboundedReceiver<Asked>) {
    let peer_address = match (config.cluster_state, identity.own_address()) {
        (ClusterState::Unsaid, Some(recorded)) => recorded.to_owned(),
        _ => config.own_peer_address().to_owned(),
    };
    let client_urls = match &config.client_urls[..] {
        [] => vec![client_url(addresses.etcd, config.etcd[0].transport, &peer_address)],
        urls => urls.to_vec(),
    };
    let (copies, asked) = RemoteCopies::new(identity.node, Arc::clone(engine));
    let NodeConfig { heartbeat_interval, election_timeout, .. } = *config;
    let shared = Shared {
        identity: Identity {
            node: identity.node,
            cluster: identity.cluster,
            name: config.name.clone(),
            client_urls,
            peer_address,
            peer_scheme: if config.tls.members.is_some() { "https" } else { "http" },
            founders: identity.founders(),
        },
        supported_level: config.feature_level,
        timings: Timings { heartbeat_interval, election_timeout },
        services: Arc::clone(services),
        log: UpdateQueue::new(request_limits(config.clients_bytes)),
        direct_writes: Default::default(),
        appliers: ApplierQueues::default(),
        replies: PendingReplies::default(),
        state: Arc::clone(engine),
        engine: copies.engine(),
        copies,
        archiver: None,
        streams: Default::default(),
        answering: OnceLock::new(),
        last_work: OnceLock::new(),
        reports: OnceLock::new(),
        started: crate::wall_now(),
        freeze: Freeze::of(&config.data_dir),
        certificates: Vec::new(),
        progress: ProgressTable::default(),
        watches: WatchStreams::new(),
        meters: Arc::new(Meters::beside(damage)),
        slow: SlowRequests::new(config.observation.slow_request),
        traces: None,
        log_bytes: AtomicU64::new(0),
        quota: Arc::new(StateQuota::new(config.quota_bytes)),
        budgets: Default::default(),
        temporary: Some(TemporaryFiles::new(FreeSpace::of(config), engine)),
        memory: Arc::new(Pool::new(config.clients_bytes)),
        compacted: watch::channel(0).0,
        accounts: watch::Sender::default(),
        is_guarded: AtomicBool::new(false),
        is_gated: watch::Sender::new(false),
        gate_reason: watch::Sender::default(),
        stopping: watch::Sender::new(false),
        disconnecting: watch::Sender::new(false),
        member_list: watch::Sender::default(),
        learner: AtomicBool::new(false),
        awaits_appliers: AtomicBool::new(false),
    };
    (shared, asked)
}

impl Shared {
    /// Publishes the position of each state machine at the start of the node.
    pub(super) fn take_over(&self, opened: &[(u8, Applier)], applied: &AppliedState) {
        for (group, applied) in &applied.groups {
            let progress = self.progress_of(*group);
            progress.applied.store(applied.position.index, Ordering::Release);
            if *group > GroupId::KEYSPACE && applied.position.index == 0 {
                // This node may have no copy. The log machine will tell.
                self.copies.read_at(*group, Some(Vec::new()));
            }
        }
        let keyspace = opened.iter().find_map(|(_, applier)| applier.machine(GroupId::KEYSPACE));
        let keyspace = keyspace.expect("every node has it");
        self.accounts_changed(Arc::clone(Keyspace::of(keyspace).accounts()));
    }

    /// Starts tracing calls if a collector is set.
    pub(super) fn begin_traces(
        &mut self,
        config: &NodeConfig,
    ) -> Result<Option<TraceExporter>, String> {
        let Some(otlp) = &config.observation.otlp else { return Ok(None) };
        let seed = random_bytes().map_err(|error| format!("cannot read /dev/urandom: {error}"))?;
        let (traces, exporter) = TraceExporter::open(otlp, u64::from_be_bytes(seed), &self.meters)?;
        self.traces = Some(traces);
        Ok(Some(exporter))
    }
}

/// The URL that clients are told: the served address. If that is a wildcard, its host is replaced
/// by the one of the peer address.
fn client_url(served: SocketAddr, transport: Transport, peer_address: &str) -> String {
    let scheme = match transport {
        Transport::Plain => "http",
        Transport::Tls => "https",
    };
    match peer_address.rsplit_once(':') {
        Some((host, _)) if served.ip().is_unspecified() => {
            format!("{scheme}://{host}:{}", served.port())
        }
        _ => format!("{scheme}://{served}"),
    }
}
