//! Options of `user` and `auth`.

use clap::{Args, Subcommand};

use super::Contact;

/// Options of `user`.
#[derive(Debug, Args)]
pub struct UserOptions {
    /// The command.
    #[command(subcommand)]
    pub task: UserTask,
    #[command(flatten)]
    pub contact: Contact,
}

/// Commands for users.
#[derive(Debug, Subcommand)]
pub enum UserTask {
    /// Create a user. Prompts for the password, or reads the first line of standard input.
    Add {
        /// NAME, or NAME:PASSWORD.
        name: String,
        /// The user logs in by a client certificate only.
        #[arg(long)]
        no_password: bool,
        /// Succeed, and change nothing, if it exists already.
        #[arg(long)]
        if_not_exists: bool,
    },
    /// Delete a user.
    Delete {
        /// The user.
        name: String,
    },
    /// Print the names of all users.
    List,
    /// Show the user's roles.
    #[command(alias = "get")]
    Show {
        /// The user.
        name: String,
    },
    /// Change a password. Prompts for the new one, or reads the first line of standard input.
    Passwd {
        /// The user.
        name: String,
    },
    /// Grant a role to a user.
    GrantRole {
        /// The user.
        name: String,
        /// The role.
        role: String,
    },
    /// Revoke a role from a user.
    RevokeRole {
        /// The user.
        name: String,
        /// The role.
        role: String,
    },
}

/// Options of `auth`.
#[derive(Debug, Args)]
pub struct AuthOptions {
    /// The command.
    #[command(subcommand)]
    pub task: AuthTask,
    #[command(flatten)]
    pub contact: Contact,
}

/// Commands for authentication.
#[derive(Debug, Subcommand)]
pub enum AuthTask {
    /// Require the clients of all protocols to log in. Add the user root first.
    Enable,
    /// Turn authentication off: every client has full access. Users and roles are kept.
    Disable,
    /// Show whether authentication is on.
    Status,
}
