//! Options of `topics` and `groups`.

use clap::{Args, Subcommand};

use super::topic_options::{
    AlterOptions, ConsumeOptions, CreateOptions, DeleteOptions, ProduceOptions,
};
use super::{Contact, ResetOptions};

/// Options of `topics`.
#[derive(Debug, Args)]
pub struct TopicOptions {
    /// What to show or do [default: list].
    #[command(subcommand)]
    pub task: Option<TopicTask>,
    #[command(flatten)]
    pub view: ViewOptions,
}

/// Options of `groups`.
#[derive(Debug, Args)]
pub struct GroupOptions {
    /// What to show or do [default: list].
    #[command(subcommand)]
    pub task: Option<GroupTask>,
    #[command(flatten)]
    pub view: ViewOptions,
}

/// How lists are shown, and who is asked.
#[derive(Debug, Args)]
pub struct ViewOptions {
    /// Print JSON: one line for each response.
    #[arg(long, global = true)]
    pub json: bool,
    /// Refresh repeatedly: --watch every two seconds, --watch=10 every ten.
    #[arg(long, global = true, value_name = "SECONDS")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "2")]
    pub watch: Option<u64>,
    #[command(flatten)]
    pub contact: Contact,
}

/// What can be done with topics.
#[derive(Debug, Subcommand)]
pub enum TopicTask {
    #[command(flatten)]
    Show(ListTask),
    /// Create a topic.
    Create(CreateOptions),
    /// Change the settings of a topic, or give it more partitions.
    Alter(AlterOptions),
    /// Delete a topic with all its records.
    Delete(DeleteOptions),
    /// Write records to a topic.
    Produce(ProduceOptions),
    /// Print the values of a topic's records, one per line.
    Consume(ConsumeOptions),
    /// Move a partition to another Raft group without interrupting clients.
    Move {
        /// Name of the topic.
        topic: String,
        /// Number of the partition.
        partition: u32,
        /// Number of a Raft group that holds topics, as in `quorate shards` [default: the one with
        /// the fewest partitions].
        #[arg(long, value_name = "GROUP", value_parser = clap::value_parser!(u32).range(1..))]
        to_group: Option<u32>,
    },
}

/// What can be done with consumer groups.
#[derive(Debug, Subcommand)]
pub enum GroupTask {
    #[command(flatten)]
    Show(ListTask),
    /// Reset the offsets of a group whose consumers are stopped.
    Reset(ResetOptions),
}

/// How much is shown.
#[derive(Debug, Subcommand)]
pub enum ListTask {
    /// List them, one per line.
    List,
    /// Show details, one line per partition.
    Describe {
        /// Only these [default: all].
        names: Vec<String>,
    },
}
