//! Makes the parts of a node's core from its settings: the opened state, and the network.

use super::buffer_sizes::BufferSizes;
use super::core_threads::Ending;
use super::member_directory::ConsistentCoreDirectory;
use super::{Addresses, shared_parts};
use crate::backup::disaster_recovery::first_inherited_term;
use crate::clients::tls::CertificateRotation;
use crate::config::NodeConfig;
use crate::handle::{Erased, Identity, NodeHandle, Shared};
use crate::leaderless_state::leaderless;
use crate::peers::remote_reads::Asked;
use crate::peers::{Expelled, LocalPeer, PeerNetwork};
use crate::service::{Service, fixed_groups, founded_kinds};
use crate::storage::damage::DamageLog;
use crate::storage::data_directory::DataDirectory;
use crate::storage::directory_identity::{DirectoryIdentity, KnownMember};
use crate::storage::free_space;
use crate::storage::lsm_engine::LsmEngine;
use crate::storage::repair::{Others, Renewal};
use crate::{upgrade, wall_now};
use clocks::{ClockBound, NodeId};
use cluster::Member;
use replica::{AppliedState, Applier, ApplierScope, CoreConfig, LogEvent, ReplicaLimits};
use std::collections::BTreeSet;
use std::sync::Arc;
use store::{Engine, StoreLimits};
use tokio::sync::mpsc::UnboundedReceiver;
use wal::WalConfig;

/// Largest difference between the rates of two monotonic clocks. Crystals stay within a tenth of
/// it.
const CLOCK_BOUND: ClockBound = ClockBound { drift_ppm: 500 };
/// A connection ends after this many election timeouts without an acknowledgement (TCP user
/// timeout).
const USER_TIMEOUT_ELECTIONS: u32 = 2;
/// Released segments of the log that are kept for reuse.
const RECYCLED_BYTES_MAX: u64 = 512 << 20;

/// The state of a node, before any thread uses it.
pub(super) struct OpenState {
    pub(super) engine: Arc<LsmEngine>,
    pub(super) shared: Shared,
    pub(super) asked: UnboundedReceiver<Asked>,
    pub(super) core: CoreConfig,
    /// One for each kind that has a group.
    pub(super) appliers: Vec<(u8, Applier)>,
    pub(super) applied: AppliedState,
}

impl OpenState {
    /// Opens the engine and the state machines. A damaged state is replaced by an empty one, if the
    /// other members can spare it.
    pub(super) fn open(
        config: &NodeConfig,
        identity: &DirectoryIdentity,
        directory: &DataDirectory,
        addresses: &Addresses,
        others: &Others,
        services: &Arc<[Service]>,
    ) -> Result<OpenState, String> {
        let damage = Arc::<DamageLog>::default();
        let buffers = BufferSizes::within(memory::available_bytes());
        let limits = buffers.engine(config.engine);
        let open = || {
            let log = Arc::clone(&damage);
            let engine = LsmEngine::open_reporting(&directory.state(), limits, log);
            let engine = Arc::new(engine.map_err(|error| error.to_string())?);
            let state: Arc<dyn Engine> = Arc::clone(&engine) as _;
            let log = Arc::clone(&damage);
            let (shared, asked) =
                shared_parts::shared(config, identity, addresses, services, &state, log);
            let mut core = core_config(config, identity, &shared.identity, services, buffers);
            if let Some(freeze) = &shared.freeze {
                freeze.wrap_kinds(&mut core);
            }
            let opened = open_appliers(&core, &state);
            // Names the file, if a read has failed.
            engine.locate_damage(&mut |_| true);
            let (appliers, applied) = opened?;
            let start = upgrade::Start {
                supported: config.feature_level,
                in_force: applied.feature_level,
                knows_history: !core.founders.is_empty() && !directory.is_copying(),
                finalizes: config.auto_finalize,
            };
            core.member.feature_level = start.registered_level();
            Ok(OpenState { engine, shared, asked, core, appliers, applied })
        };
        let leaderless = leaderless(services);
        Renewal { directory, others, damage: &damage, leaderless, limits }.open(open)
    }
}

/// Opens an applier for each kind that has a group, and reads the position of every group.
fn open_appliers(
    config: &CoreConfig,
    engine: &Arc<dyn Engine>,
) -> Result<(Vec<(u8, Applier)>, AppliedState), String> {
    let kinds = config.groups.iter().map(|(_, kind)| kind).chain(&config.kinds);
    let kinds: BTreeSet<u8> = kinds.map(|kind| kind.code()).collect();
    let (mut appliers, mut state) = (Vec::new(), AppliedState::default());
    for kind in kinds {
        let applier = Applier::open(config, Arc::clone(engine), ApplierScope::Kind(kind))?;
        let applied = applier.applied()?;
        if !applied.groups.is_empty() {
            state.merge(applied);
            appliers.push((kind, applier));
        }
    }
    Ok((appliers, state))
}

fn core_config(
    config: &NodeConfig,
    recorded: &DirectoryIdentity,
    identity: &Identity,
    services: &[Service],
    buffers: BufferSizes,
) -> CoreConfig {
    let away_log_bytes = free_space::away_log_bytes(&config.data_dir);
    let archive_log_bytes = if config.archive.is_some() { away_log_bytes } else { 0 };
    let queued_bytes = super::buffer_sizes::request_limits(config.clients_bytes).bytes;
    CoreConfig {
        node: identity.node,
        groups: fixed_groups(),
        kinds: founded_kinds(services),
        copies: replica::CopySettings {
            kinds: services.iter().filter_map(|service| service.copied_kind).collect(),
            keeps: config.non_voting_copies,
        },
        initial_voters: identity.founders.iter().map(|(id, _)| *id).collect(),
        founders: identity.founders.iter().map(|(id, address)| founder(*id, address)).collect(),
        contacts: recorded.known.iter().map(|member| member.id).collect(),
        member: Member {
            id: identity.node,
            name: identity.name.clone(),
            peer_addresses: vec![identity.peer_address.clone()],
            client_urls: identity.client_urls.clone(),
            directory_id: recorded.directory,
            feature_level: config.feature_level,
        },
        heartbeat_interval: config.heartbeat_interval,
        election_timeout: config.election_timeout,
        lease: config.lease,
        longest_lease: config.longest_lease(),
        ends_lease_with_connections: true,
        clock_bound: CLOCK_BOUND,
        window: buffers.window(),
        wal: wal_config(away_log_bytes),
        store: StoreLimits::default(),
        limits: ReplicaLimits {
            away_log_bytes,
            archive_log_bytes,
            queued_bytes,
            ..buffers.replica()
        },
        feature_level: config.feature_level,
        first_inherited_term: first_inherited_term(wall_now()),
    }
}

/// A busy log releases several segments at once, and each new one must be filled with zeros. So a
/// large disk keeps more of them for reuse.
fn wal_config(away_log_bytes: u64) -> WalConfig {
    let least = WalConfig::default();
    let spare = (away_log_bytes / 4).min(RECYCLED_BYTES_MAX) / least.segment_bytes;
    WalConfig { recycled_segments: least.recycled_segments.max(spare as usize), ..least }
}

fn founder(id: clocks::NodeId, address: &str) -> Member {
    Member { id, peer_addresses: vec![address.to_owned()], ..Member::default() }
}

pub(super) fn network(
    config: &NodeConfig,
    identity: &DirectoryIdentity,
    known: Vec<KnownMember>,
    shared: &Erased<Shared>,
    tls: Option<Arc<CertificateRotation>>,
    ending: &Ending,
) -> PeerNetwork {
    let own = identity.node;
    let local = LocalPeer {
        cluster: identity.cluster,
        id: own,
        directory_id: identity.directory,
        feature_level: config.feature_level,
        accepts_joins: config.accepts_joins,
        user_timeout: config.election_timeout * USER_TIMEOUT_ELECTIONS,
    };
    let contacts: Vec<_> = known.iter().map(|member| member.id).collect();
    let handle = NodeHandle::new(shared.clone());
    let members = ConsistentCoreDirectory { handle, known };
    let (ending, core) = (ending.clone(), shared.log.clone());
    let on_expelled = Box::new(move |why| match why {
        Expelled::OtherDirectory { .. } => ending.fail(expulsion(own, why)),
        // The core first answers the client that asked this member for the removal, and then stops.
        Expelled::Removed { .. } if core.offer(LogEvent::Removed.into(), 0).is_ok() => {}
        Expelled::Removed { .. } => ending.removed(expulsion(own, why)),
    });
    let (log, meters) = (shared.log.clone(), Arc::clone(&shared.meters));
    let network = PeerNetwork::new(local, Box::new(members), log, meters, tls, on_expelled);
    network.connect_to(contacts);
    network
}

fn expulsion(own: NodeId, why: Expelled) -> String {
    match why {
        Expelled::OtherDirectory { by } => format!(
            "node {by} knows this node, {own}, by another data directory: this one was emptied \
             or replaced, and what it had promised is lost; delete the directory, and start \
             with --initial-cluster-state auto, or with quorate join --replace {own}"
        ),
        Expelled::Removed { by } => format!(
            "this node, {own}, was removed from the cluster, says node {by}: it stops \
             permanently; to join again, as a new node, start with an empty data directory"
        ),
    }
}
