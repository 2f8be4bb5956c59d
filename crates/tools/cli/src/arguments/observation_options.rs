//! Options of `start` for logging and tracing requests.

use clap::Args;

/// Flatten it into the options of `start`.
#[derive(Debug, Args)]
#[command(next_help_heading = "Observability")]
pub struct ObservationOptions {
    /// Log requests that take at least this many milliseconds, with the time of each stage. 0: none
    /// [default: 300].
    #[arg(long)]
    pub slow_request_ms: Option<u64>,
    /// http://host:port of an OpenTelemetry collector for traces (OTLP over gRPC) [default: none].
    #[arg(long)]
    pub otlp_endpoint: Option<String>,
    /// Traces sampled per million requests, unless the client's trace context decides [default:
    /// 10000].
    #[arg(long)]
    pub otlp_samples_per_million: Option<u32>,
}
