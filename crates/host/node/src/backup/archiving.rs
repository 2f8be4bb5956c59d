//! The archive at a node: its task and its health.
//!
//! Not here: what is uploaded and when (`archive`).

use crate::NodeConfig;
use crate::handle::Shared;
use crate::leaderless_state::leaderless;
use crate::service::all_kinds;
use crate::{ArchiveConfig, MetricFamily, NodeHandle, monotonic_now};
use archive::{Archive, Archiver, Damage, Error, Extent, Limits, Note, ObjectStore, Settings};
use archive_store::Location;
use diagnosis::ArchiveReport;
use serde::{Deserialize, Serialize};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use store::StoreLimits;
use tasks::Pending;

/// How long a cut waits for a member's changes of the leaderless state.
const GATHER_TIMEOUT: Duration = Duration::from_millis(500);
/// The newest marks that an overview lists.
const SHOWN_MARKS: usize = 20;

/// In the data directory: the location that this node has last archived to.
const LAST_LOCATION: &str = "archive-location";

/// A store whose settings are checked, before the node knows its cluster.
pub(crate) struct ArchiveStore {
    objects: Arc<dyn ObjectStore>,
    config: ArchiveConfig,
}

/// What an archive holds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ArchiveOverview {
    /// Hexadecimal.
    pub cluster: String,
    /// `None` before the first cut, or if the store cannot be read.
    pub restorable: Option<Extent>,
    pub marks: Vec<Note>,
    /// The standby whose promotion has ended the archive, hexadecimal.
    pub promoted: Option<String>,
    /// `None` if no kept cut is known to depend on a lost or corrupt object.
    #[serde(default)]
    pub damage: Option<Damage>,
    /// `None` unless a running node tells it.
    pub health: Option<ArchiveReport>,
}

impl ArchiveStore {
    /// Succeeds also while the store is away.
    pub(crate) fn open(config: &ArchiveConfig, data_dir: &Path) -> Result<ArchiveStore, String> {
        // A directory that has gone, or whose parent is missing, is probably not mounted.
        let last = std::fs::read_to_string(data_dir.join(LAST_LOCATION)).unwrap_or_default();
        if let Location::Directory(path) = &config.location
            && last != config.location.to_string()
            && let Err(error) = std::fs::DirBuilder::new().mode(0o700).create(path)
            && !path.is_dir()
        {
            tracing::warn!("archive: cannot create {}: {error}", path.display());
        }
        let objects = config.location.open().map_err(|error| error.to_string())?;
        tracing::info!("archiving to {}", config.location);
        Ok(ArchiveStore { objects, config: config.clone() })
    }

    pub(crate) fn into_archiver(self, shared: &Shared, data_dir: &Path) -> Arc<Archiver> {
        let ArchiveConfig { location, keys, keep } = self.config;
        if let Err(error) = std::fs::write(data_dir.join(LAST_LOCATION), location.to_string()) {
            tracing::warn!("archive: cannot record its location in the data directory: {error}");
        }
        let (cluster, services) = (shared.identity.cluster, &shared.services);
        let settings = Settings {
            archive: Archive::new(self.objects, keys, cluster),
            keep,
            kinds: all_kinds(services),
            leaderless: leaderless(services).map(|state| state.archiving()),
            limits: Limits::default(),
            store_limits: StoreLimits::default(),
        };
        Archiver::new(settings, monotonic_now())
    }
}

impl ArchiveOverview {
    /// # Errors
    /// The archive cannot be read.
    pub async fn of(archive: &Archive) -> Result<ArchiveOverview, Error> {
        let (restorable, damage) = (archive.extent().await?, archive.inspect().await?);
        let mut marks = match archive.marks(SHOWN_MARKS).await {
            // No cut needs them, and `verify` names the object.
            Err(error) if error.is_damage() => Vec::new(),
            marks => marks?,
        };
        marks.retain(|mark| mark.cut >= restorable.as_ref().map(|extent| extent.first.number));
        let cluster = format!("{:016x}", archive.cluster());
        let promoted = archive.head().await?.seal().map(|seal| format!("{:016x}", seal.standby));
        Ok(ArchiveOverview { cluster, restorable, marks, promoted, damage, health: None })
    }
}

/// The task of a node that has an archive.
pub(crate) fn run(node: NodeHandle, archiver: Arc<Archiver>) -> Pending<()> {
    let host = Arc::new(node.clone());
    let gather = move || -> Pending<bool> {
        let gathering = node.leaderless().map(|state| state.gather(node.clone(), GATHER_TIMEOUT));
        Box::pin(async move {
            let Some(gathering) = gathering else { return true };
            gathering.await.unwrap_or(false)
        })
    };
    archiver.run(host, Box::new(gather))
}

impl NodeHandle {
    /// `None` if this node runs without an archive.
    #[must_use]
    pub fn archiver(&self) -> Option<&Archiver> {
        self.shared.archiver.as_deref()
    }

    #[must_use]
    pub fn archive_report(&self) -> Option<ArchiveReport> {
        let health = self.archiver()?.health(self);
        Some(ArchiveReport {
            age_seconds: health.age.as_secs(),
            last_cut: health.last_cut.map(|cut| cut.number),
            problems: health.problems.iter().map(|problem| without_addresses(problem)).collect(),
        })
    }

    pub(crate) fn render_archive(&self, text: &mut String) {
        let help = "The archive has all writes that are older. No sample without an archive.";
        let mut age = MetricFamily::gauge(text, "quorate_archive_age_seconds", help);
        let health = self.archiver().map(|archiver| archiver.health(self));
        health.iter().for_each(|health| age.sample(&[], health.age.as_secs_f64()));
        let help = "Problems of the archive that quorate status names.";
        let mut problems = MetricFamily::gauge(text, "quorate_archive_problems", help);
        health.iter().for_each(|health| problems.sample(&[], health.problems.len() as f64));
        let help = "1 while the newest cuts may not be restorable: run quorate archive repair.";
        let mut damaged = MetricFamily::gauge(text, "quorate_archive_damaged", help);
        health.iter().for_each(|health| damaged.sample(&[], f64::from(health.is_damaged())));
        super::standby::render_metrics(None, text);
    }
}

/// A report needs no login, and a URL may even hold a password.
pub(super) fn without_addresses(problem: &str) -> String {
    let words =
        problem.split(' ').map(|word| if word.contains("://") { "<address>" } else { word });
    Vec::from_iter(words).join(" ")
}

/// Rejects an archive in this node's own S3 service: it would be lost together with the cluster.
pub(crate) fn check_store_is_elsewhere(config: &NodeConfig) -> Result<(), String> {
    let Some(Location::Bucket { endpoint, .. }) = config.archive.as_ref().map(|it| &it.location)
    else {
        return Ok(());
    };
    let variable = |name| std::env::var(name).ok();
    let endpoint = endpoint.clone().or_else(|| variable("AWS_ENDPOINT_URL_S3"));
    let endpoint = endpoint.or_else(|| variable("AWS_ENDPOINT_URL")).unwrap_or_default();
    let address = endpoint.split('/').nth(2).unwrap_or_default();
    let s3 = config.faces.iter().filter(|face| face.face == "s3");
    let mut own = s3.flat_map(|s3| s3.listen.iter().map(|it| &it.address).chain(&s3.advertised));
    match own.any(|own| own == address) {
        true => Err(format!(
            "the archive's store at {endpoint} is this node itself, so the backups would be lost \
             with the cluster: set archive-endpoint to another store"
        )),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_reported_problem_has_no_url() {
        let problem = "PUT https://me:secret@store.example/bucket/cut failed: refused";
        assert_eq!(super::without_addresses(problem), "PUT <address> failed: refused");
    }
}
