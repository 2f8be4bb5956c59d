//! Options of `slots`.

use clap::{Args, Subcommand};

use super::Contact;

/// Options of `slots`.
#[derive(Debug, Args)]
pub struct SlotsOptions {
    #[command(subcommand)]
    pub task: Option<SlotTask>,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
    /// host:port of a node's Redis Cluster listener [default: discovered through --endpoints]
    #[arg(long, global = true, value_delimiter = ',', value_name = "ADDRESS")]
    pub redis_cluster: Vec<String>,
    #[command(flatten)]
    pub contact: Contact,
}

/// What `slots` changes.
#[derive(Debug, Subcommand)]
pub enum SlotTask {
    /// Move slots to another Raft group while clients use them. They stay there until the number of
    /// nodes changes.
    Move {
        /// FIRST-LAST, in whole ranges of 64 slots, such as 0-127.
        slots: String,
        /// Number of the Raft group, as `quorate slots` shows it.
        #[arg(long, value_name = "GROUP")]
        to_group: u32,
    },
    /// Stop reporting the slots whose keys were lost with their Raft group.
    ForgetLosses,
}
