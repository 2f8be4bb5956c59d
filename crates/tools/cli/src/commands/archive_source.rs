//! Opens the archive that a command names. Options win over the variables that nodes read too.

use std::path::PathBuf;

use node::ArchiveConfig;
use node::archive::{Archive, Error, Keys};

use super::Failure;
use crate::arguments::{ArchiveAccess, ArchiveChoice, ArchiveSettings};

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::Failed(error.to_string())
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn key_file(option: Option<PathBuf>) -> Option<PathBuf> {
    option.or_else(|| variable("QUORATE_ARCHIVE_KEY").map(PathBuf::from))
}

/// The keys for a backup file, which may be encrypted.
pub(super) fn file_keys(option: Option<PathBuf>) -> Result<Keys, Failure> {
    key_file(option)
        .map_or(Ok(Keys::none()), |file| node::archive_keys(&file))
        .map_err(Failure::Usage)
}

/// The archives in a location: that of the chosen cluster, or else all. There is at least one.
pub(super) async fn open_all(
    location: Option<&str>,
    choice: &ArchiveChoice,
) -> Result<Vec<Archive>, Failure> {
    let given = choice.access.clone();
    let access = ArchiveAccess {
        archive_key: key_file(given.archive_key).or(Some("none".into())),
        archive_endpoint: given.archive_endpoint.or(variable("QUORATE_ARCHIVE_ENDPOINT")),
        archive_credentials: given.archive_credentials.or(variable("QUORATE_ARCHIVE_CREDENTIALS")),
    };
    let archive = location.map(str::to_owned).or(variable("QUORATE_ARCHIVE"));
    let settings = ArchiveSettings { archive, archive_keep: None, access }.settings();
    let unnamed = || Failure::Usage("name the archive: s3://BUCKET/PREFIX or a directory".into());
    let config = ArchiveConfig::of(&settings).map_err(Failure::Usage)?.ok_or_else(unnamed)?;
    let store = config.location.open()?;
    let mut clusters = Archive::clusters(&*store).await?;
    clusters.retain(|cluster| choice.cluster.is_none_or(|chosen| chosen == *cluster));
    if clusters.is_empty() {
        let of = choice.cluster.map(|id| format!(" of cluster {id:016x}")).unwrap_or_default();
        return Err(Failure::Failed(format!(
            "{} has no archive{of}; give the location as in the nodes' --archive",
            config.location
        )));
    }
    Ok(clusters
        .into_iter()
        .map(|id| Archive::new(store.clone(), config.keys.clone(), id))
        .collect())
}

/// The one archive that is meant.
pub(super) async fn open(
    location: Option<&str>,
    choice: &ArchiveChoice,
) -> Result<Archive, Failure> {
    let archives = open_all(location, choice).await?;
    if let [only] = &archives[..] {
        return Ok(only.clone());
    }
    let mut text = "the location has archives of several clusters; add one of".to_owned();
    for archive in archives {
        let holds = match archive.extent().await {
            Ok(Some(extent)) => format!("from {} to {}", extent.first, extent.last),
            Ok(None) => "no restorable cut".to_owned(),
            Err(error) => error.to_string(),
        };
        text += &format!("\n  --cluster {:016x}  {holds}", archive.cluster());
    }
    Err(Failure::Usage(text))
}
