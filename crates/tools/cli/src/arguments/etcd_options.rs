//! Options of `start` that etcd has too, under etcd's names.

use std::path::PathBuf;

use clap::Args;
use node::Settings;

use super::tls_options::switch;

/// Flatten it into the options of `start`.
#[derive(Debug, Args)]
#[command(next_help_heading = "etcd compatibility", mut_args = switch)]
pub struct EtcdOptions {
    /// etcd's configuration file (YAML). etcd's other flags and variables are ignored then.
    #[arg(long)]
    pub config_file: Option<PathBuf>,
    /// Largest client request in bytes, at most 14680064 [default: 1572864].
    #[arg(long)]
    max_request_bytes: Option<u64>,
    /// Maximum operations in a transaction, at most 16384 [default: 128].
    #[arg(long)]
    max_txn_ops: Option<u64>,
    /// Maximum concurrent requests on one connection [default: 100000].
    #[arg(long)]
    max_concurrent_streams: Option<u32>,
    /// Reject membership changes after which no majority of nodes would be connected [default: only
    /// if the program is called etcd].
    #[arg(long)]
    strict_reconfig_check: Option<bool>,
    /// Additional listen addresses for clients. Every client port serves both gRPC and HTTP.
    #[arg(long)]
    listen_client_http_urls: Option<String>,
    /// Log outputs: stderr, stdout or files, separated by commas [default: stderr].
    #[arg(long)]
    log_outputs: Option<String>,
    /// Log format: text or json [default: text].
    #[arg(long)]
    log_format: Option<String>,
    /// Outputs of the audit log, as in --log-outputs, or off [default: those of the log].
    #[arg(long)]
    audit_log: Option<String>,
    /// As --slow-request-ms, with a unit, such as 300ms.
    #[arg(long)]
    warning_unary_request_duration: Option<String>,
    /// Send traces to a collector, as --otlp-endpoint does.
    #[arg(long)]
    enable_distributed_tracing: Option<bool>,
    /// host:port of the collector [default: localhost:4317].
    #[arg(long)]
    distributed_tracing_address: Option<String>,
    /// Traces sampled per million requests, unless the client's trace context decides [default: 0].
    #[arg(long)]
    distributed_tracing_sampling_rate: Option<i64>,
}

impl EtcdOptions {
    /// These settings; those that are not set come from `rest`.
    pub fn or(self, rest: Settings) -> Settings {
        let own = Settings {
            max_request_bytes: self.max_request_bytes,
            max_txn_ops: self.max_txn_ops,
            max_concurrent_streams: self.max_concurrent_streams,
            strict_reconfig_check: self.strict_reconfig_check,
            listen_client_http_urls: self.listen_client_http_urls,
            log_outputs: self.log_outputs,
            log_format: self.log_format,
            audit_log: self.audit_log,
            warning_unary_request_duration: self.warning_unary_request_duration,
            enable_distributed_tracing: self.enable_distributed_tracing,
            distributed_tracing_address: self.distributed_tracing_address,
            distributed_tracing_sampling_rate: self.distributed_tracing_sampling_rate,
            ..Settings::default()
        };
        own.or(rest)
    }
}
