//! Options of `role`.

use clap::{Args, Subcommand, ValueEnum};

use super::Contact;

/// Options of `role`.
#[derive(Debug, Args)]
pub struct RoleOptions {
    /// The command.
    #[command(subcommand)]
    pub task: RoleTask,
    #[command(flatten)]
    pub contact: Contact,
}

/// Commands for roles.
#[derive(Debug, Subcommand)]
pub enum RoleTask {
    /// Create a role without permissions.
    Add {
        /// The role.
        role: String,
        /// Succeed, and change nothing, if it exists already.
        #[arg(long)]
        if_not_exists: bool,
    },
    /// Delete a role. Its users lose it.
    Delete {
        /// The role.
        role: String,
    },
    /// Print the names of all roles.
    List,
    /// Show the role's permissions.
    #[command(alias = "get")]
    Show {
        /// The role.
        role: String,
    },
    /// Grant a permission on keys, a topic, a database, a namespace or another resource.
    Grant {
        #[command(flatten)]
        of: GrantOptions,
        /// The permission.
        right: WantedRight,
    },
    /// Remove a permission. Name the resource exactly as it was granted.
    Revoke {
        #[command(flatten)]
        of: GrantOptions,
        /// The permission to remove.
        #[arg(default_value = "readwrite")]
        right: WantedRight,
    },
}

/// A role and a resource.
#[derive(Debug, Args)]
pub struct GrantOptions {
    /// The role, created by `quorate role add`.
    pub role: String,
    /// key:NAME, topic:NAME, database:NAME, namespace:NAME, bucket:NAME, group:NAME,
    /// transaction:NAME or slots:*. A trailing * matches all names with that prefix.
    pub resource: String,
    /// With key:NAME, the exclusive end of the key range that starts at NAME.
    #[arg(long, value_name = "KEY")]
    pub range_end: Option<String>,
}

/// Permissions.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum WantedRight {
    /// Read it.
    Read,
    /// Write to it.
    Write,
    /// Both.
    Readwrite,
}
