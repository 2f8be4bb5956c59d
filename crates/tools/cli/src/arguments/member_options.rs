//! Options of `member`.

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};

use super::Contact;

/// Options of `member`.
#[derive(Debug, Args)]
pub struct MemberOptions {
    /// The command.
    #[command(subcommand)]
    pub task: MemberTask,
    #[command(flatten)]
    pub contact: Contact,
}

/// Commands for nodes.
#[derive(Debug, Subcommand)]
pub enum MemberTask {
    /// Show all nodes with their ids and addresses.
    List {
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
    /// Add a node, and print the options that start it. `quorate join` does both at once.
    Add {
        /// Name of the new node.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        name: String,
        /// host:port or URL at which the other nodes will reach it.
        #[arg(long, alias = "peer-urls", value_name = "ADDRESS")]
        peer: String,
        /// Add it as a learner, which does not vote until it is promoted.
        #[arg(long)]
        learner: bool,
    },
    /// Promote a learner to a voter. It must have caught up.
    Promote {
        /// Name or id of the node.
        member: String,
    },
    /// Change a node's peer address. Then start it at that address.
    Update {
        /// Name or id of the node.
        member: String,
        /// Its new host:port or URL; several are separated by commas.
        #[arg(long, alias = "peer-urls", value_name = "ADDRESS")]
        #[arg(required = true, value_delimiter = ',')]
        peer: Vec<String>,
    },
    /// Remove a node permanently. It stops by itself.
    Remove {
        /// Name or id of the node.
        member: String,
    },
    /// Drain and remove nodes in turn, until so many remain. Those with the highest numbers at the
    /// end of their names go first.
    Shrink {
        /// Number of nodes that remain.
        #[arg(long, value_name = "NODES", value_parser = clap::value_parser!(u8).range(1..))]
        to: u8,
    },
    /// Make a node the leader of the etcd keys' Raft group. `quorate drain` transfers all of a
    /// node's leadership.
    MoveLeader {
        /// Name or id of the new leader.
        member: String,
    },
}
