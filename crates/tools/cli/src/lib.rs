//! The command line of `quorate`: its options, their help, and the commands.
//!
//! Not here: the work of a command (`admin`, `local_cluster`, `mapreduce_batch`, `harness`,
//! `node`).

pub mod arguments;
mod binary;
pub mod client_variables;
mod commands;
pub mod etcd_command_line;
pub mod password_input;

pub use binary::Binary;
pub use commands::run;

/// One sentence about an option that is wrong. Nothing was done.
#[derive(Debug)]
pub struct UsageError(pub String);
