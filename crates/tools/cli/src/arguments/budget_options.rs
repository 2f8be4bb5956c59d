//! Options of `budget`.

use clap::{Args, Subcommand};

use super::Contact;
use super::bucket_options::parse_size;

/// Options of `budget`.
#[derive(Debug, Args)]
pub struct BudgetOptions {
    /// The command [default: list].
    #[command(subcommand)]
    pub task: Option<BudgetTask>,
    #[command(flatten)]
    pub contact: Contact,
}

/// Commands for storage budgets.
#[derive(Debug, Subcommand)]
pub enum BudgetTask {
    /// Show the size, limit, rejected requests and evicted keys of each service and resource.
    List,
    /// Set a budget, or change it.
    Set {
        /// A service (keys, topics, tables, redis, redis-cluster, available, workflows, files), or
        /// database:NAME, topic:NAME, bucket:NAME or namespace:NAME.
        name: String,
        /// Such as 500MiB, 20GiB or 1TB.
        #[arg(value_parser = parse_limit)]
        limit: u64,
        /// Evict Redis keys instead of rejecting writes: allkeys-lru, allkeys-lfu, allkeys-random,
        /// volatile-lru, volatile-lfu, volatile-random or volatile-ttl; noeviction ends that.
        /// Without this option, the policy stays.
        #[arg(long, value_name = "POLICY")]
        evict: Option<String>,
    },
    /// Remove a budget.
    Remove {
        /// The service or resource.
        name: String,
    },
}

fn parse_limit(text: &str) -> Result<u64, String> {
    parse_size(text).ok_or_else(|| "it should look like 500MiB or 20GiB".into())
}
