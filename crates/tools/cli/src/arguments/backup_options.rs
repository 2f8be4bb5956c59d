//! Options of `snapshot` and `restore`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::Contact;

/// Options of `snapshot`.
#[derive(Debug, Args)]
pub struct SnapshotOptions {
    /// The command.
    #[command(subcommand)]
    pub task: SnapshotTask,
}

/// Commands for backups.
#[derive(Debug, Subcommand)]
pub enum SnapshotTask {
    /// Save a backup of all data and users. The file appears once it is whole and checked, and only
    /// its owner can read it.
    Save {
        /// The backup file. One that exists is replaced.
        file: PathBuf,
        /// Fail and keep the old file, instead of warning, if the backup may lack acknowledged
        /// writes or its groups do not fit together.
        #[arg(long)]
        strict: bool,
        /// Print JSON, as `snapshot status` does.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        contact: Contact,
    },
    /// Check the whole file, and show its date, its quality and what it holds.
    Status {
        /// The backup file.
        file: PathBuf,
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
}

/// Options of `restore`.
#[derive(Debug, Args)]
pub struct RestoreOptions {
    /// The backup file.
    pub file: PathBuf,
    /// Data directory of this member. It must be empty or not exist.
    #[arg(long)]
    pub data_dir: PathBuf,
    /// Name of this member [default: default].
    #[arg(long)]
    pub name: Option<String>,
    /// All members of the new cluster: NAME=host:port, separated by commas [default: this member].
    #[arg(long)]
    pub initial_cluster: Option<String>,
    /// Part of the cluster's id. Use different tokens for clusters with the same members [default:
    /// quorate-cluster].
    #[arg(long)]
    pub initial_cluster_token: Option<String>,
    /// URL at which the other members reach this one [default: as in --initial-cluster].
    #[arg(long)]
    pub initial_advertise_peer_urls: Option<String>,
    /// Number to add to the revision, so that clients never see a revision twice.
    #[arg(long, default_value_t = 0, requires = "mark_compacted")]
    pub bump_revision: u64,
    /// Mark all restored revisions as compacted, so that watches of the old cluster end.
    #[arg(long, requires = "bump_revision")]
    pub mark_compacted: bool,
}
