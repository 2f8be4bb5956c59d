//! `quorate snapshot`: saves a backup, or checks one and shows its content.

use std::path::Path;

use admin::backups;
use cli::arguments::{SnapshotOptions, SnapshotTask};
use node::BackupFile;

use crate::{Failure, at_cluster, say, services};

pub(crate) fn run(options: SnapshotOptions) -> Result<(), Failure> {
    let check = |file: &Path| BackupFile::check(file, &services::for_backups());
    match options.task {
        SnapshotTask::Save { file, json, contact } => {
            let saved = at_cluster(&contact, async |cluster| {
                let saved = backups::save(cluster, &file, check).await;
                saved.map_err(|error| Failure::Failed(error.to_string()))
            })?;
            if !saved.had_majority {
                eprintln!(
                    "quorate: {} reached no majority, so the backup may lack the latest writes",
                    saved.endpoint
                );
            }
            if json {
                show_json(&saved.content);
            } else {
                say(format!("saved and checked {}", file.display()));
            }
        }
        SnapshotTask::Status { file, json } => {
            let backup = check(&file).map_err(Failure::Failed)?;
            if json { show_json(&backup) } else { show(&backup) }
        }
    }
    Ok(())
}

fn show(backup: &BackupFile) {
    let (summary, of) = (backup.summary(), backup.description());
    say(format!("hash      {0} ({0:08x})", summary.hash));
    say(format!("revision  {}", summary.revision));
    say(format!("keys      {}", summary.keys));
    if backup.topics() > 0 {
        say(format!("topics    {}", backup.topics()));
    }
    say("others    tables, Redis keys, workflows, files and users are not counted");
    say(format!("bytes     {}", of.bytes));
    say(format!("taken of  member {} of cluster {:x}", of.member, of.cluster));
}

fn show_json(backup: &BackupFile) {
    let (summary, of) = (backup.summary(), backup.description());
    let (hash, revision, keys) = (summary.hash, summary.revision, summary.keys);
    let (bytes, cluster, member) = (of.bytes, of.cluster, of.member);
    let topics = match backup.topics() {
        0 => String::new(),
        topics => format!(",\"topics\":{topics}"),
    };
    // The first names are etcdutl's, the others are Quorate's.
    say(format!(
        "{{\"hash\":{hash},\"revision\":{revision},\"totalKey\":{keys},\"totalSize\":{bytes},\
         \"compactRevision\":{},\"cluster\":\"{cluster:x}\",\"member\":\"{member}\",\
         \"featureLevel\":{}{topics}}}",
        summary.compacted, of.feature_level
    ));
}
