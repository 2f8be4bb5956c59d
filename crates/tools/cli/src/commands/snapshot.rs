//! `quorate snapshot`: saves a backup, or checks one and shows its content.

use std::io::{IsTerminal, Write};
use std::path::Path;

use admin::backups::{self, Flawed, SaveError, Sender};
use admin::target_cluster::TargetCluster;
use clients::utc_time::rfc_3339;
use node::archive::{Keys, Sealer};
use node::{BackupFile, BackupLabel, ServiceContents};

use super::archive_source::file_keys;
use super::{Binary, Failure, at_cluster, say};
use crate::arguments::{SnapshotOptions, SnapshotTask};

pub(super) fn run(binary: &'static dyn Binary, options: SnapshotOptions) -> Result<(), Failure> {
    match options.task {
        SnapshotTask::Save { file, archive_key, strict, json, contact } => {
            let keys = archive_key.map(|file| file_keys(Some(file))).transpose()?;
            let failed = |error: SaveError| Failure::Failed(error.to_string());
            if file.as_os_str() == "-" {
                let mut out = std::io::stdout().lock();
                if json || out.is_terminal() {
                    return Err(Failure::Usage(
                        "- needs a pipe or a file, and no --json".to_owned(),
                    ));
                }
                return at_cluster(&contact, async |cluster| {
                    let sent = download(cluster, Flawed::Refused, keys.as_ref(), &file, &mut out);
                    sent.await.map(drop).map_err(failed)
                });
            }
            let flawed = if strict { Flawed::Refused } else { Flawed::Saved };
            let reading = keys.clone().unwrap_or_else(Keys::none);
            let (backup, saved) = at_cluster(&contact, async |cluster| {
                let fill = async |out: &mut dyn Write| {
                    download(cluster, flawed, keys.as_ref(), &file, out).await
                };
                let check = move |file: &Path| check(binary, file, flawed, reading);
                backups::save(&file, fill, check).await.map_err(failed)
            })?;
            let label = backup.description().label.as_ref();
            warn_of_flaws(label);
            if label.is_none() && !saved.had_majority {
                eprintln!(
                    "quorate: {} reached no majority, so the backup may lack the latest writes",
                    saved.endpoint
                );
            }
            if json {
                show_json(&backup);
            } else {
                say(format!("saved and checked {}", file.display()));
            }
        }
        SnapshotTask::Status { file, archive_key, json } => {
            let keys = file_keys(archive_key)?;
            let backup = check(binary, &file, Flawed::Saved, keys).map_err(Failure::Failed)?;
            if json { show_json(&backup) } else { show(&backup) }
        }
    }
    Ok(())
}

/// With keys, only encrypted bytes reach `out`.
async fn download(
    cluster: TargetCluster<'_>,
    flawed: Flawed,
    keys: Option<&Keys>,
    name: &Path,
    out: &mut dyn Write,
) -> Result<Sender, SaveError> {
    let Some(keys) = keys else { return backups::download(cluster, flawed, name, out).await };
    let unwritable = |error| SaveError::File { path: name.to_owned(), error };
    let salt = u128::from_be_bytes(node::random_bytes().map_err(unwritable)?);
    let mut sealer = Sealer::new(keys, BackupFile::SEALED_NAME, salt, out).map_err(unwritable)?;
    let sender = backups::download(cluster, flawed, name, &mut sealer).await?;
    sealer.finish().and_then(|()| out.flush()).map_err(unwritable)?;
    Ok(sender)
}

fn check(
    binary: &dyn Binary,
    file: &Path,
    flawed: Flawed,
    keys: Keys,
) -> Result<BackupFile, String> {
    let backup = BackupFile::check_with(file, &binary.backup_services(), keys)?;
    if flawed == Flawed::Refused && backup.description().label.is_none() {
        return Err("the node runs an older release, which does not tell whether a backup is \
                    complete: upgrade it, or leave out --strict"
            .to_owned());
    }
    Ok(backup)
}

pub(super) fn warn_of_flaws(label: Option<&BackupLabel>) {
    for warning in label.into_iter().flat_map(BackupLabel::warnings) {
        eprintln!("quorate: warning: {warning}");
    }
}

pub(super) fn date(label: &BackupLabel) -> String {
    rfc_3339(label.taken_ms / 1000)
}

/// The quality of a backup in one word.
pub(super) fn quality(label: Option<&BackupLabel>) -> &'static str {
    match label {
        None => "unknown",
        Some(label) if !label.stale.is_empty() => "stale",
        Some(label) if !label.is_consistent => "inconsistent",
        Some(_) => "complete",
    }
}

fn show(backup: &BackupFile) {
    let (summary, of) = (backup.summary(), backup.description());
    say(format!("hash      {0} ({0:08x})", summary.hash));
    say(format!("revision  {}", summary.revision));
    say(format!("keys      {}", summary.keys));
    if backup.topics() > 0 {
        say(format!("topics    {}", backup.topics()));
    }
    for (service, ServiceContents { records, bytes }) in backup.contents() {
        say(format!("holds     {service}: {records} records, {bytes} bytes"));
    }
    say(format!("bytes     {}", of.bytes));
    say(format!("taken of  member {} of cluster {:x}", of.member, of.cluster));
    let label = of.label.as_ref();
    say(format!(
        "taken at  {}",
        label.map_or("unknown: an older release made it".to_owned(), date)
    ));
    let is_cut = label.is_some_and(BackupLabel::is_cut);
    say(format!("cut       {}", if is_cut { "yes, one instant of all services" } else { "no" }));
    say(format!("quality   {}", quality(label)));
    for warning in label.into_iter().flat_map(BackupLabel::warnings) {
        say(format!("warning   {warning}"));
    }
}

fn show_json(backup: &BackupFile) {
    let (summary, of) = (backup.summary(), backup.description());
    let (hash, revision, keys) = (summary.hash, summary.revision, summary.keys);
    let (bytes, cluster, member) = (of.bytes, of.cluster, of.member);
    let topics = match backup.topics() {
        0 => String::new(),
        topics => format!(",\"topics\":{topics}"),
    };
    let label = of.label.as_ref();
    let (quality, taken) = (quality(label), label.map(|label| format!("\"{}\"", date(label))));
    let is_cut = label.is_some_and(BackupLabel::is_cut);
    let taken = taken.as_deref().unwrap_or("null");
    let stale = label.iter().flat_map(|label| label.stale.keys()).map(u32::to_string);
    let stale = stale.collect::<Vec<_>>().join(",");
    let services = backup.contents().iter().map(|(service, ServiceContents { records, bytes })| {
        format!("\"{service}\":{{\"records\":{records},\"bytes\":{bytes}}}")
    });
    let services = services.collect::<Vec<_>>().join(",");
    // The first names are etcdutl's, the others are Quorate's.
    say(format!(
        "{{\"hash\":{hash},\"revision\":{revision},\"totalKey\":{keys},\"totalSize\":{bytes},\
         \"compactRevision\":{},\"cluster\":\"{cluster:x}\",\"member\":\"{member}\",\
         \"featureLevel\":{}{topics},\"takenAt\":{taken},\"quality\":\"{quality}\",\
         \"staleGroups\":[{stale}],\"isCut\":{is_cut},\"services\":{{{services}}}}}",
        summary.compacted, of.feature_level
    ));
}
