//! Options of `status`.

use clap::Args;

use super::AccessOptions;

/// Options of `status`.
#[derive(Debug, Args)]
pub struct StatusOptions {
    /// host:port of any node. If there are several, the first that responds is used.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "127.0.0.1:2379,127.0.0.1:12379,127.0.0.1:22379"
    )]
    pub endpoints: Vec<String>,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub access: AccessOptions,
}
