//! A standby's process: follows an archive into the data directory, until a seal names it.
//!
//! The directory is marked as unfinished meanwhile, and only the admin port is served. Invariant:
//! the process may be killed at any point. Not here: following itself (`archive::Standby`).

mod status;
mod takeover;

pub(crate) use status::render_metrics;
pub use status::{StandbyReport, StandbyState};

use crate::leaderless_state::leaderless;
use crate::metrics::readiness::tell_service_manager;
use crate::runtime::buffer_sizes::BufferSizes;
use crate::runtime::listeners::{StandbyPorts, bind_standby};
use crate::{
    ClusterState, DataDirectory, LsmEngine, NodeConfig, Service, StandbyConfig, Unfinished,
    all_kinds, archive_keys, monotonic_now, random_bytes,
};
use archive::{
    Archive, Error, Keys, Leaderless, ObjectStore, Point, Standby, StandbySettings, Step, Takeover,
};
use clocks::NodeId;
use status::Status;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, Flushed, Kind, StoreLimits};
use tokio::sync::Notify;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// A restart repeats the replay of at most this time.
const FLUSH_INTERVAL: Duration = Duration::from_secs(30);
/// Without a new cut for this long, the archive may be lost, so the last one is flushed at once.
const QUIET_TIME: Duration = Duration::from_secs(3);

/// Whether the node has to follow an archive, or to take over, before it can start.
#[must_use]
pub fn is_standby(config: &NodeConfig) -> bool {
    config.standby.is_some() && !DataDirectory::is_promoted(&config.data_dir)
        || config.force_new_cluster && DataDirectory::is_of_standby(&config.data_dir)
}

pub(crate) fn check_promoted(config: &NodeConfig) -> Result<(), String> {
    if is_standby(config) {
        return Err("standby-of is only for quorate start, with an empty data directory".into());
    }
    if config.standby.is_some() {
        tracing::info!("this node was promoted, so standby-of is ignored");
    }
    Ok(())
}

/// Returns after `stop`, or once the data directory is that of a member of the new cluster. The
/// caller starts the node in a new process image, so that it need not wait for the engine's merges.
///
/// # Errors
/// One sentence about the settings or the directory. Problems of the archive are only reported.
pub async fn follow_until_promoted(
    config: &NodeConfig,
    services: &[Service],
    stop: &Notify,
) -> Result<(), String> {
    config.notes.iter().for_each(|note| tracing::info!("{note}"));
    if config.cluster_state == ClusterState::Existing {
        return Err("a standby cannot join a cluster".to_owned());
    }
    if config.force_new_cluster {
        return takeover::force(config, services).await;
    }
    if config.takeover.is_some() {
        return Err("--takeover needs --force-new-cluster".to_owned());
    }
    let source = config.standby.as_ref().ok_or("standby-of is not set")?;
    let store = source.location.open().map_err(plain)?;
    config.archive.iter().try_for_each(|own| own.location.open().map(drop)).map_err(plain)?;
    let (mut directory, status) = begin(config, source)?;
    let node = StandbyNode::open(config, services, &directory)?;
    tell_service_manager();
    let follower = Follower { node: &node, source, store, status: &status };
    tokio::select! {
        promoted = follower.run(&mut directory) => promoted?,
        failure = flush_cuts(&*node.engine, &status) => return Err(failure),
        // Its copy may be the last one.
        () = stop.notified() => node.engine.flush_if_room().map(drop).map_err(plain)?,
    }
    std::mem::forget((node, directory));
    Ok(())
}

/// The engine of a standby, and what it needs to replay and to take over.
struct StandbyNode<'a> {
    config: &'a NodeConfig,
    services: &'a [Service],
    engine: Arc<dyn Engine>,
    members: BTreeSet<NodeId>,
    kinds: Vec<Kind>,
    leaderless: Option<Arc<dyn Leaderless>>,
}

impl<'a> StandbyNode<'a> {
    fn open(
        config: &'a NodeConfig,
        services: &'a [Service],
        directory: &DataDirectory,
    ) -> Result<StandbyNode<'a>, String> {
        let limits = BufferSizes::within(memory::available_bytes()).engine(config.engine);
        Ok(StandbyNode {
            config,
            services,
            engine: Arc::new(LsmEngine::open(&directory.state(), limits).map_err(plain)?),
            members: config.cluster.ids.iter().copied().collect(),
            kinds: all_kinds(services),
            leaderless: leaderless(services).map(|state| state.archiving()),
        })
    }

    fn standby<'b>(&'b self, archive: &'b Archive) -> Result<Standby<'b>, String> {
        let feature_level = self.config.feature_level;
        let settings = StandbySettings {
            archive,
            cluster: self.config.cluster.id,
            members: &self.members,
            member: self.config.cluster.node,
            kinds: &self.kinds,
            leaderless: self.leaderless.as_deref(),
            store_limits: StoreLimits { feature_level, ..StoreLimits::default() },
        };
        let random = u64::from_be_bytes(random_bytes().map_err(plain)?);
        Standby::open(settings, Arc::clone(&self.engine), random).map_err(plain)
    }
}

struct Follower<'a> {
    node: &'a StandbyNode<'a>,
    source: &'a StandbyConfig,
    store: Arc<dyn ObjectStore>,
    status: &'a Status,
}

impl Follower<'_> {
    async fn run(&self, directory: &mut DataDirectory) -> Result<(), String> {
        let mut keys = self.source.keys.clone();
        let followed = Standby::source(&*self.node.engine).map_err(plain)?;
        let mut cluster = followed.map(|followed| self.source.cluster.unwrap_or(followed));
        while cluster.is_none() {
            let found = self.only_cluster(&keys).await;
            cluster = self.retried(found, &mut keys).await;
        }
        let cluster = cluster.expect("the loop has ended");
        loop {
            let archive = Archive::new(Arc::clone(&self.store), keys.clone(), cluster);
            let mut standby = self.node.standby(&archive)?;
            self.status.hide_address(&keys, random_bytes().map_err(plain)?);
            self.status.on_opened(&standby, cluster);
            if let Some((last, takeover)) = self.follow(&mut standby, &mut keys).await {
                let all = self.node.config.cluster.clone();
                return self.node.take_over(standby, cluster, (&last, takeover), all, directory);
            }
        }
    }

    /// The one cluster that still archives to a location. A sealed archive is never chosen: its
    /// seal could name an earlier standby with the same settings, and promote this one with old
    /// data.
    async fn only_cluster(&self, keys: &Keys) -> Result<u64, Error> {
        let Follower { store, source, .. } = self;
        let (mut all, mut open) = (Archive::clusters(&**store).await?, Vec::new());
        all.retain(|cluster| source.cluster.is_none_or(|chosen| chosen == *cluster));
        for &cluster in &all {
            match Archive::new(Arc::clone(store), keys.clone(), cluster).head().await {
                Ok(head) => open.extend(head.seal().is_none().then_some(cluster)),
                // An earlier cluster may have had another key.
                Err(Error::WrongKey { .. }) if all.len() > 1 => open.push(cluster),
                Err(error) => return Err(error),
            }
        }
        let choice = |ids: &[u64]| {
            let ids: Vec<String> = ids.iter().map(|id| format!("{id:016x}")).collect();
            format!("--standby-cluster chooses among {}", ids.join(", "))
        };
        let found = match open[..] {
            [only] => return Ok(only),
            [] if all.is_empty() && source.cluster.is_some() => {
                "no archive of --standby-cluster".to_owned()
            }
            [] if all.is_empty() => "no archive yet".to_owned(),
            [] => "an archive that a promotion has sealed: follow that of the new primary".into(),
            _ => format!("archives of several clusters; {}", choice(&open)),
        };
        Err(Error::NoSuchPoint(format!("{} has {found}", source.location)))
    }

    /// Returns the last cut and the kind of the seal, or `None` once the keys have changed.
    async fn follow(
        &self,
        standby: &mut Standby<'_>,
        keys: &mut Keys,
    ) -> Option<(Point, Takeover)> {
        let used = keys.clone();
        while *keys == used {
            let begun = monotonic_now();
            let Some(step) = self.retried(standby.step().await, keys).await else { continue };
            self.status.on_step(&step, standby, begun);
            match step {
                Step::Chosen { last, seal } => return Some((last, Takeover::of(&seal))),
                // A service manager would only start it again.
                Step::Superseded(_) => std::future::pending().await,
                Step::Following => sleep(POLL_INTERVAL).await,
            }
        }
        None
    }

    /// Reports an error, and waits until the next attempt is due. A key that is missing may be in
    /// the key file by then.
    async fn retried<T>(&self, result: Result<T, Error>, keys: &mut Keys) -> Option<T> {
        self.status.set_problem(result.as_ref().err().map(with_remedy));
        if result.is_err() {
            sleep(RETRY_INTERVAL).await;
        }
        if matches!(result, Err(Error::WrongKey { .. }))
            && let Ok(read) = archive_keys(&self.source.key_file)
        {
            *keys = read;
        }
        result.ok()
    }
}

fn with_remedy(error: &Error) -> String {
    const LOST: &str = "if the primary and its archive are lost, restart this node with \
                        --force-new-cluster";
    match error {
        Error::WrongKey { .. } => format!("{error}; copy the primary's key file to this node"),
        Error::Missing { .. } | Error::Corrupt { .. } => {
            format!("{error}; run quorate archive repair at the primary, or {LOST}")
        }
        Error::Unavailable(_) => format!("{error}; restore access to the store, or {LOST}"),
        Error::NoSuchPoint(_) => {
            format!("{error}; run quorate archive status at the primary, or {LOST}")
        }
        Error::Failed(_) => error.to_string(),
    }
}

/// Makes the reached cuts durable, also while a step waits for the store. Returns a failure.
async fn flush_cuts(engine: &dyn Engine, status: &Status) -> String {
    let (mut flushed, mut next_flush) = (None, monotonic_now());
    loop {
        sleep(POLL_INTERVAL).await;
        let ((cut, since), now) = (status.cut_since(), monotonic_now());
        if cut != flushed && (now >= next_flush || now.since(since) >= QUIET_TIME) {
            match engine.flush_if_room() {
                Ok(Flushed::Yes) => status.on_flushed(cut),
                Ok(_) => {}
                Err(error) => return error.to_string(),
            }
            (flushed, next_flush) = (cut, now.after(FLUSH_INTERVAL));
        }
    }
}

/// Marks the directory as a standby's, and serves the admin port.
fn begin(config: &NodeConfig, source: &StandbyConfig) -> Result<(DataDirectory, Status), String> {
    let directory = DataDirectory::open(&config.data_dir)?;
    let is_new = directory.unfinished()? != Some(Unfinished::Standby);
    if is_new && DataDirectory::refuse_if_not_empty(&config.data_dir).is_err() {
        let path = config.data_dir.display();
        return Err(format!("{path} holds other data: a standby begins with an empty directory"));
    }
    let StandbyPorts { listeners, admin, peer_tls } =
        match bind_standby(config, &directory.fixtures()) {
            Ok(bound) => bound,
            Err(why) => {
                directory.give_back();
                return Err(why);
            }
        };
    if is_new {
        directory.begin(Unfinished::Standby)?;
    }
    let status = Status::new(config, &source.location, peer_tls);
    status.serve(listeners).map_err(|error| format!("cannot serve {admin}: {error}"))?;
    tracing::info!("{} is a standby of {}; its status is on {admin}", config.name, source.location);
    Ok((directory, status))
}

fn plain(error: impl ToString) -> String {
    error.to_string()
}
