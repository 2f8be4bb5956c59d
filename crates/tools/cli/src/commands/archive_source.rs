//! Opens the archive that a command names. Options win over the variables that nodes read too.

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use node::archive::{Archive, Error, Keys, Limits, Point, Target};
use node::{ArchiveConfig, RetryPolicy, wall_now};

use super::Failure;
use super::archive::restore_progress::check_interrupted;
use crate::arguments::{ArchiveAccess, ArchiveChoice, ArchiveSettings};

/// Time between two lines that say that a command waits.
const NOTICE_INTERVAL: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A cluster without writes stores its next cut within this after its idle interval.
const IDLE_CUT_SLACK: Duration = Duration::from_secs(10);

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
    wait: Duration,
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
    let store = match wait.is_zero() {
        true => config.location.open()?,
        false => config.location.open_waiting(retry_policy(wait))?,
    };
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

fn retry_policy(limit: Duration) -> RetryPolicy {
    let noticed = Mutex::new(None::<Instant>);
    let on_wait = move |error: &Error| {
        let mut noticed = noticed.lock().unwrap_or_else(PoisonError::into_inner);
        if noticed.is_none_or(|last| last.elapsed() >= NOTICE_INTERVAL) {
            eprintln!("quorate: {error}; retrying for up to {} s", limit.as_secs());
            *noticed = Some(Instant::now());
        }
        check_interrupted()
    };
    RetryPolicy { limit, on_wait: Box::new(on_wait) }
}

/// The one archive that is meant. Its operations fail within seconds while the store is away.
pub(super) async fn open(
    location: Option<&str>,
    choice: &ArchiveChoice,
) -> Result<Archive, Failure> {
    open_waiting(location, choice, Duration::ZERO).await
}

/// The same with operations that wait for the store.
pub(super) async fn open_waiting(
    location: Option<&str>,
    choice: &ArchiveChoice,
    wait: Duration,
) -> Result<Archive, Failure> {
    let archives = open_all(location, choice, wait).await?;
    if let [only] = &archives[..] {
        return Ok(only.clone());
    }
    let mut unsealed = Vec::new();
    for archive in &archives {
        if !archive.head().await.is_ok_and(|head| head.seal().is_some()) {
            unsealed.push(archive);
        }
    }
    if let [only] = unsealed[..] {
        let cluster = only.cluster();
        eprintln!("quorate: using --cluster {cluster:016x}, since the other archives are sealed");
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

/// Only a later cut shows that the newest one still stands for a time after it. A cluster without
/// writes stores one a minute, so this waits while one is due.
pub(super) async fn find(
    archive: &Archive,
    target: &Target,
    wait: Duration,
) -> Result<Point, Error> {
    let (why, time_ms) = match (archive.find(target).await, target) {
        (Err(Error::NoSuchPoint(why)), Target::Time(time_ms)) => (why, *time_ms),
        (found, _) => return found,
    };
    let head = archive.head().await?;
    let Some(last) = head.last_cut.filter(|last| last.time_ms < time_ms) else {
        // A cut may have come meanwhile.
        return archive.find(target).await;
    };
    let age = Duration::from_millis(wall_now().0.saturating_sub(last.time_ms));
    let due = (Limits::default().idle_interval + IDLE_CUT_SLACK).saturating_sub(age).min(wait);
    if time_ms <= wall_now().0 && head.seal().is_none() && !due.is_zero() {
        eprintln!(
            "quorate: that time is after the newest cut, {last}; waiting up to {} s for the next \
             one, which quorate archive mark stores at once",
            due.as_secs()
        );
        let until = Instant::now() + due;
        while Instant::now() < until {
            tokio::time::sleep(POLL_INTERVAL).await;
            if archive.head().await?.last_cut.is_some_and(|next| next.time_ms >= time_ms) {
                return archive.find(target).await;
            }
        }
    }
    Err(Error::NoSuchPoint(format!("{why}; --at latest takes the newest cut")))
}
