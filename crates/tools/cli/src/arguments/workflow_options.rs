//! Options of `workflows` and `queue`.

use clap::{Args, Subcommand};

use super::Contact;

/// Where Temporal clients reach the cluster.
#[derive(Debug, Args)]
pub struct TemporalContact {
    /// host:port of any node's Temporal listener [default: discovered through --endpoints].
    #[arg(long, global = true, value_name = "HOST:PORT", value_delimiter = ',')]
    pub temporal: Vec<String>,
    /// Namespace of the workflows.
    #[arg(long, global = true, default_value = "default")]
    pub namespace: String,
    #[command(flatten)]
    pub contact: Contact,
}

/// Options of `workflows`.
#[derive(Debug, Args)]
pub struct WorkflowOptions {
    /// Only stuck workflows: those with steps that keep failing, or with tasks that no worker
    /// takes.
    #[arg(long)]
    pub stuck: bool,
    #[command(flatten)]
    pub at: TemporalContact,
}

/// Options of `queue`.
#[derive(Debug, Args)]
pub struct QueueOptions {
    #[command(subcommand)]
    pub task: QueueTask,
    #[command(flatten)]
    pub at: TemporalContact,
}

/// What can be done with a task queue.
#[derive(Debug, Subcommand)]
pub enum QueueTask {
    /// Show the queue's backlog and limits.
    Show {
        /// Name of the queue.
        queue: String,
    },
    /// Set limits that protect the services which the queue's activities call. Each limit applies
    /// per activity type. Limits that are not given are removed.
    Set {
        /// Name of the queue.
        queue: String,
        /// Maximum concurrent attempts (bulkhead).
        #[arg(long, default_value_t = 0)]
        in_flight: u32,
        /// Maximum attempts per second.
        #[arg(long, default_value_t = 0.0)]
        rate: f64,
        /// Circuit breaker: pause for a minute once this share of recent attempts has failed, such
        /// as 50%.
        #[arg(long, default_value = "0", value_parser = percent)]
        breaker: u32,
        /// Retry budget: retries as a share of first attempts, such as 20%.
        #[arg(long, default_value = "0", value_parser = percent)]
        retry_budget: u32,
    },
}

fn percent(text: &str) -> Result<u32, String> {
    let number = text.strip_suffix('%').unwrap_or(text).parse().ok();
    number.filter(|number| *number <= 100).ok_or_else(|| "use 0% to 100%".to_owned())
}
