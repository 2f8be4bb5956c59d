//! Options of `shards`, `replicas`, `drain` and `revive`.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use super::Contact;

/// Options of `shards`.
#[derive(Debug, Args)]
pub struct ShardsOptions {
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub contact: Contact,
}

/// Options of `replicas`.
#[derive(Debug, Args)]
pub struct ReplicasOptions {
    /// The new replication factor: 3 survives the loss of one node, 5 that of two.
    pub factor: Option<u32>,
    /// Return before the replicas have been added or removed.
    #[arg(long, requires = "factor")]
    pub no_wait: bool,
    #[command(flatten)]
    pub contact: Contact,
}

/// Options of `drain`.
#[derive(Debug, Args)]
pub struct DrainOptions {
    /// Name or id of the node.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub member: String,
    /// End the drain: the node gets replicas and leadership again.
    #[arg(long)]
    pub end: bool,
    #[command(flatten)]
    pub contact: Contact,
}

/// Options of `revive`.
#[derive(Debug, Args)]
pub struct ReviveOptions {
    /// Only this Raft group, as `quorate shards` numbers it [default: all without a majority].
    pub group: Option<u32>,
    /// Roll back no SQL commit, even if transactions stay half applied. Rebuild indexes and list
    /// violated constraints instead.
    #[arg(long)]
    pub keep_commits: bool,
    /// Roll torn SQL transactions back, even if that discards commits of healthy groups.
    #[arg(long, conflicts_with = "keep_commits")]
    pub roll_back: bool,
    /// Show what would be revived and discarded, and change nothing.
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub contact: Contact,
}
