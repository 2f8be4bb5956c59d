//! A standby's process: follows an archive into the data directory, until a seal names it.
//!
//! The directory is marked as unfinished meanwhile, and only the admin port is served. Invariant:
//! the process may be killed at any point. Not here: following itself (`archive::Standby`).

mod status;

pub(crate) use status::render_metrics;
pub use status::{StandbyReport, StandbyState};

use super::disaster_recovery::founders;
use crate::leaderless_state::leaderless;
use crate::metrics::readiness::tell_service_manager;
use crate::runtime::buffer_sizes::BufferSizes;
use crate::runtime::listeners::{StandbyPorts, bind_standby};
use crate::{
    ClusterState, DataDirectory, LsmEngine, NodeConfig, Refounding, Restoration, Service,
    StandbyConfig, Unfinished, all_kinds, monotonic_now, random_bytes,
};
use archive::{Archive, Error, ObjectStore, Point, Stage, Standby, StandbySettings, Step};
use status::Status;
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, StoreLimits};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// A restart repeats the replay of at most this time.
const FLUSH_INTERVAL: Duration = Duration::from_secs(30);
/// Added to etcd's revision, so that no fencing token of the old cluster is issued again. etcd's
/// manual recommends this number for restores.
const REVISION_BUMP: u64 = 1_000_000_000;

/// Whether the node has to follow an archive before it can start.
#[must_use]
pub fn is_standby(config: &NodeConfig) -> bool {
    config.standby.is_some() && !DataDirectory::is_promoted(&config.data_dir)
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

/// Returns once the data directory is that of a member of the new cluster. The caller starts the
/// node in a new process image, so that it need not wait for the engine's merges.
///
/// # Errors
/// One sentence about the settings or the directory. Problems of the archive are only reported.
pub async fn follow_until_promoted(
    config: &NodeConfig,
    services: &[Service],
) -> Result<(), String> {
    let source = config.standby.as_ref().ok_or("standby-of is not set")?;
    config.notes.iter().for_each(|note| tracing::info!("{note}"));
    if config.force_new_cluster || config.cluster_state == ClusterState::Existing {
        return Err("a standby can neither join a cluster nor force a new one".to_owned());
    }
    let store = source.location.open().map_err(plain)?;
    config.archive.iter().try_for_each(|own| own.location.open().map(drop)).map_err(plain)?;
    let (mut directory, status) = begin(config, source)?;
    let limits = BufferSizes::within(memory::available_bytes()).engine(config.engine);
    let engine: Arc<dyn Engine> =
        Arc::new(LsmEngine::open(&directory.state(), limits).map_err(plain)?);
    tell_service_manager();
    let mut cluster = Standby::source(&*engine)
        .map_err(plain)?
        .map(|followed| source.cluster.unwrap_or(followed));
    while cluster.is_none() {
        cluster = retried(&status, only_cluster(&store, source).await).await;
    }
    let archive = &Archive::new(store, source.keys.clone(), cluster.expect("the loop has ended"));
    let leaderless = leaderless(services).map(|state| state.archiving());
    let settings = StandbySettings {
        archive,
        cluster: config.cluster.id,
        members: &config.cluster.ids.iter().copied().collect(),
        member: config.cluster.node,
        kinds: &all_kinds(services),
        leaderless: leaderless.as_deref(),
        store_limits: StoreLimits { feature_level: config.feature_level, ..StoreLimits::default() },
    };
    let random = u64::from_be_bytes(random_bytes().map_err(plain)?);
    let mut standby = Standby::open(settings, Arc::clone(&engine), random).map_err(plain)?;
    status.on_opened(&standby, archive.cluster());
    let (last, stage) = follow(&mut standby, &*engine, &status).await?;
    // Watchers must start over if they may have seen writes that are lost.
    let refounding =
        Refounding { bump_revision: REVISION_BUMP, mark_compacted: stage == Stage::Sealed };
    let restoration = Restoration { config, services, refounding, only: &[] };
    let mut plan = restoration.plan_promotion(archive, &last)?;
    let promoted = standby.promote(&last, &mut |restore, placements| {
        plan.take_placements(placements, &config.cluster);
        restoration.refound(&plan, restore.engine).map(drop).map_err(Error::Failed)
    });
    promoted.map_err(plain)?;
    if directory.identity().is_none() {
        directory.record(plan.cluster.id, plan.cluster.node, founders(&plan.cluster))?;
    }
    directory.finish_promotion()?;
    tracing::info!("promoted at cut:{} to the cluster {:x}", last.cut.number, plan.cluster.id);
    std::mem::forget((engine, directory));
    Ok(())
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

/// The one cluster that still archives to a location. A sealed archive is never chosen: its seal
/// could name an earlier standby with the same settings, and promote this one with old data.
async fn only_cluster(store: &Arc<dyn ObjectStore>, source: &StandbyConfig) -> Result<u64, Error> {
    let (mut all, mut open) = (Archive::clusters(&**store).await?, Vec::new());
    all.retain(|cluster| source.cluster.is_none_or(|chosen| chosen == *cluster));
    for &cluster in &all {
        let head = Archive::new(Arc::clone(store), source.keys.clone(), cluster).head().await?;
        open.extend(head.seal().is_none().then_some(cluster));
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
        [] => "an archive that a promotion has sealed: follow that of the new primary".to_owned(),
        _ => format!("archives of several clusters; {}", choice(&open)),
    };
    Err(Error::NoSuchPoint(format!("{} has {found}", source.location)))
}

/// Returns the last cut, and the kind of the seal.
async fn follow(
    standby: &mut Standby<'_>,
    engine: &dyn Engine,
    status: &Status,
) -> Result<(Point, Stage), String> {
    let mut next_flush = monotonic_now();
    loop {
        let begun = monotonic_now();
        let Some(step) = retried(status, standby.step().await).await else { continue };
        if begun >= next_flush {
            engine.flush_if_room().map_err(plain)?;
            next_flush = begun.after(FLUSH_INTERVAL);
        }
        status.on_step(&step, standby.reached(), begun);
        match step {
            Step::Chosen { last, seal } => return Ok((last, seal.stage)),
            // A service manager would only start it again.
            Step::Superseded(_) => std::future::pending().await,
            Step::Following => sleep(POLL_INTERVAL).await,
        }
    }
}

/// Reports an error, and waits until the next attempt is due.
async fn retried<T>(status: &Status, result: Result<T, Error>) -> Option<T> {
    status.set_problem(result.as_ref().err().map(Error::to_string));
    if result.is_err() {
        sleep(RETRY_INTERVAL).await;
    }
    result.ok()
}

fn plain(error: impl ToString) -> String {
    error.to_string()
}
