//! Options of `upgrade`.

use clap::{Args, Subcommand};

use super::Contact;

/// Options of `upgrade`.
#[derive(Debug, Args)]
pub struct UpgradeOptions {
    #[command(subcommand)]
    pub task: UpgradeTask,
}

/// What `upgrade` does.
#[derive(Debug, Subcommand)]
pub enum UpgradeTask {
    /// Turn on the formats and features of the version that all nodes run. The previous version no
    /// longer starts afterwards.
    Finalize(Contact),
}
