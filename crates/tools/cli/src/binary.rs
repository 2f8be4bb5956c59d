//! What the commands need of the binary: its services, its log and its allocator.
//!
//! `release` compiles this crate without optimisation. Generic and `async` functions are compiled
//! in the crate that calls them, so code that requests pass is reached only through this trait.

use node::{LogConfig, NodeConfig, Protocol, Service};

use crate::arguments::StartDevOptions;

/// The optimised part of the program. Errors are one sentence about the cause.
pub trait Binary: Sync {
    /// What `--version` prints.
    fn version(&self) -> &'static str;

    /// False for the build that `cargo run` shares with the tests.
    fn is_optimised(&self) -> bool;

    /// The client protocols beside etcd's.
    fn protocols(&self) -> Vec<Protocol>;

    /// Temporal's protocol.
    fn workflow_protocol(&self) -> Protocol;

    /// Creates all services with the node's settings.
    fn services(&self, config: &NodeConfig) -> Result<Vec<Service>, String>;

    /// As [`Binary::services`], with the namespaces and limits of `server start-dev`.
    fn start_dev_services(
        &self,
        config: &NodeConfig,
        options: &StartDevOptions,
    ) -> Result<Vec<Service>, String>;

    /// The services for commands that read or restore a backup, and serve no client.
    fn backup_services(&self) -> Vec<Service>;

    /// Starts logging. The filter is `QUORATE_LOG`, or else `level`.
    fn start_logging(&self, log: &LogConfig, level: Option<&str>) -> Result<(), String>;

    /// Adapts the allocator to the node's memory. Call it before the node's threads start.
    fn prepare_allocator(&self);

    /// Runs as the child process that checks the updates of shared documents.
    fn run_document_jobs(&self, memory_bytes: u64) -> Result<(), String>;
}
