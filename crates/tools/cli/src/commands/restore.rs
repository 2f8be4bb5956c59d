//! `quorate restore`: creates a member's data directory from a backup file or an archive, as part
//! of a new cluster.
//!
//! Not here: the restore itself (`node::Restoration`).

use std::path::Path;

use node::archive::{Target, format_time};
use node::{BackupFile, NodeConfig, Refounded, Refounding, Restoration, Settings};

use super::archive::restore_progress::reporter;
use super::snapshot::{date, quality, warn_of_flaws};
use super::{Binary, Failure, archive_source, on_one_thread};
use crate::arguments::{RestoreOptions, RestoreSource};

/// Restores the backup, and prints the next steps.
pub(super) fn run(binary: &dyn Binary, options: RestoreOptions) -> Result<(), Failure> {
    let refounding =
        Refounding { bump_revision: options.bump_revision, mark_compacted: options.mark_compacted };
    let settings = Settings {
        name: options.name,
        data_dir: Some(options.data_dir),
        // Members may speak TLS: their certificates matter once they start.
        initial_cluster: options.initial_cluster.map(|list| list.replace("https://", "")),
        initial_cluster_token: options.initial_cluster_token,
        initial_advertise_peer_urls: options
            .initial_advertise_peer_urls
            .map(|urls| urls.replace("https://", "")),
        ..Settings::default()
    };
    let has_token = settings.initial_cluster_token.is_some();
    let config = settings.resolve().map_err(Failure::Usage)?;
    let restored = restore_into(binary, &options.file, &options.source, &config, refounding, &[])?;
    let topics = match restored.topics {
        0 => String::new(),
        topics => format!(" and {topics} topics"),
    };
    super::say(format!(
        "restored {} keys{topics} at revision {} into {}: node {} of the new cluster {:x}",
        restored.keys,
        restored.revision,
        config.data_dir.display(),
        restored.member,
        restored.cluster
    ));
    super::say(
        "tables, Redis keys, workflows, S3 objects and users are restored too, and not counted",
    );
    let label = restored.label.as_ref();
    super::say(match label {
        Some(taken) => format!("the backup is {}: taken at {}", quality(label), date(taken)),
        None => "the backup has no date: Redis keys get the TTL that they had then".to_owned(),
    });
    warn_of_flaws(label);
    if config.cluster.members.len() > 1 && archive_at(&options.file).is_none() {
        super::say("restore every other node from the same file in the same way, then start all");
    }
    if !has_token {
        super::say(
            "to restore this backup once more while this cluster exists, add \
             --initial-cluster-token with a new name: otherwise both clusters have the same id",
        );
    }
    Ok(())
}

/// Fills the data directory of `config`. `only` names the wanted services; empty for all.
pub(super) fn restore_into(
    binary: &dyn Binary,
    from: &Path,
    source: &RestoreSource,
    config: &NodeConfig,
    refounding: Refounding,
    only: &[String],
) -> Result<Refounded, Failure> {
    let services = &binary.backup_services();
    let restoration = Restoration { config, services, refounding, only };
    if let Some(location) = archive_at(from) {
        return on_one_thread(async { Ok(restore_point(&restoration, location, source).await) })?;
    }
    if from.exists() && (source.at.is_some() || source.choice.cluster.is_some()) {
        let why = format!("--at and --cluster need an archive, and {} is a file", from.display());
        return Err(Failure::Usage(why));
    }
    let keys = archive_source::file_keys(source.choice.access.archive_key.clone())?;
    let backup = BackupFile::check_with(from, services, keys).map_err(Failure::Failed)?;
    restoration.restore_file(&backup, &mut reporter()).map_err(Failure::Failed)
}

/// The location of an archive, unless this is the path of a file.
pub(super) fn archive_at(from: &Path) -> Option<&str> {
    from.to_str().filter(|text| from.is_dir() || text.contains("://") && !from.exists())
}

async fn restore_point(
    restoration: &Restoration<'_>,
    location: &str,
    source: &RestoreSource,
) -> Result<Refounded, Failure> {
    let (target, wait) = (source.at.as_ref().unwrap_or(&Target::Latest), source.wait.limit());
    let archive = archive_source::open_waiting(Some(location), &source.choice, wait).await?;
    let point = archive_source::find(&archive, target, wait).await?;
    let (number, time) = (point.cut.number, format_time(point.cut.time_ms));
    let mut chosen =
        format!("restoring cut:{number} ({time}) of cluster {:016x}", archive.cluster());
    if matches!(target, Target::Time(time_ms) if *time_ms > point.cut.time_ms)
        && let Ok(next) = archive.find(&Target::Cut(number + 1)).await
    {
        let (number, time) = (next.cut.number, format_time(next.cut.time_ms));
        chosen += &format!(
            "\nwrites just before the given time can be missing: the next cut has them, \
             cut:{number} ({time})"
        );
    }
    match restoration.config.is_clone {
        // The output of `dev` may be JSON.
        true => eprintln!("{chosen}"),
        false => super::say(chosen),
    }
    if restoration.config.cluster.members.len() > 1 {
        super::say(format!("restore every other node with --at cut:{number}, then start all"));
    }
    let restored = restoration.restore_point(&archive, &point, &mut reporter()).await;
    restored.map_err(|why| Failure::Failed(format!("nothing was restored: {why}")))
}
