//! `quorate restore`: creates a member's data directory from a backup, as part of a new cluster.
//!
//! Not here: the restore itself (`node::restore`).

use node::{Refounding, Settings};

use super::snapshot::{date, quality, warn_of_flaws};
use super::{Binary, Failure};
use crate::arguments::RestoreOptions;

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
    let restored = node::restore(&options.file, &config, &binary.backup_services(), refounding)
        .map_err(Failure::Failed)?;
    let topics = match restored.topics {
        0 => String::new(),
        topics => format!(" and {topics} topics"),
    };
    super::say(format!(
        "restored {} keys{topics} at revision {} into {}: member {} of the new cluster {:x}",
        restored.keys,
        restored.revision,
        config.data_dir.display(),
        restored.member,
        restored.cluster
    ));
    super::say("tables, Redis keys, workflows, files and users are restored too, and not counted");
    let label = restored.label.as_ref();
    super::say(match label {
        Some(taken) => format!("the backup is {}: taken at {}", quality(label), date(taken)),
        None => "the backup has no date: Redis keys get the TTL that they had then".to_owned(),
    });
    warn_of_flaws(label);
    if config.cluster.members.len() > 1 {
        super::say("restore every other member from the same file in the same way, then start all");
    }
    if !has_token {
        super::say(
            "to restore this backup once more while this cluster exists, add \
             --initial-cluster-token with a new name: otherwise both clusters have the same id",
        );
    }
    Ok(())
}
