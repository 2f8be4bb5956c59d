//! Options of `snapshot` and `restore`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{Contact, RestoreSource};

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
    /// Save a backup of all data and users. The file appears once it is complete and verified, and
    /// only its owner can read it.
    Save {
        /// The backup file. An existing file is replaced. With -, the backup goes to standard
        /// output: that implies --strict, and verifies nothing.
        file: PathBuf,
        /// Compress the file, and encrypt it with this key (see `archive keygen`).
        #[arg(long, value_name = "FILE")]
        archive_key: Option<PathBuf>,
        /// Fail and keep the old file, instead of warning, if the backup may lack acknowledged
        /// writes or its Raft groups are not consistent with each other.
        #[arg(long)]
        strict: bool,
        /// Print JSON, as `snapshot status` does.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        contact: Contact,
    },
    /// Verify the whole file, and show its date, its quality and its contents.
    Status {
        /// The backup file.
        file: PathBuf,
        /// The key of an encrypted file.
        #[arg(long, value_name = "FILE")]
        archive_key: Option<PathBuf>,
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
}

/// Options of `restore`.
#[derive(Debug, Args)]
pub struct RestoreOptions {
    /// A backup file, or an archive: s3://BUCKET/PREFIX or a directory.
    #[arg(value_name = "BACKUP")]
    pub file: PathBuf,
    #[command(flatten)]
    pub source: RestoreSource,
    /// Data directory of this node. It must be empty or not exist.
    #[arg(long)]
    pub data_dir: PathBuf,
    /// Name of this node [default: default].
    #[arg(long)]
    pub name: Option<String>,
    /// All nodes of the new cluster: NAME=host:port, separated by commas [default: this node].
    #[arg(long)]
    pub initial_cluster: Option<String>,
    /// Part of the cluster's id. Use different tokens for clusters with the same nodes [default:
    /// quorate-cluster].
    #[arg(long)]
    pub initial_cluster_token: Option<String>,
    /// URL at which the other nodes reach this one [default: as in --initial-cluster].
    #[arg(long)]
    pub initial_advertise_peer_urls: Option<String>,
    /// Number to add to the revision, so that clients never see a revision twice.
    #[arg(long, default_value_t = 0, requires = "mark_compacted")]
    pub bump_revision: u64,
    /// Mark all restored revisions as compacted, so that watches from the old cluster are canceled.
    #[arg(long, requires = "bump_revision")]
    pub mark_compacted: bool,
}
