//! Settings for logging and tracing.

use super::Settings;
use crate::runtime::auto_compaction::go_duration;
use std::path::PathBuf;
use std::time::Duration;

/// The default of etcd's `warning-unary-request-duration`.
const DEFAULT_SLOW_REQUEST_MS: u64 = 300;
/// One call in a hundred.
const DEFAULT_SAMPLES_PER_MILLION: u32 = 10_000;

/// Settings for logging and tracing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservationConfig {
    pub log: LogConfig,
    /// Requests that take at least this long are slow; `None`: no request is.
    pub slow_request: Option<Duration>,
    /// The trace collector; `None`: tracing is off.
    pub otlp: Option<OtlpConfig>,
}

/// Where the log goes, and in which form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// Not empty.
    pub outputs: Vec<LogOutput>,
    /// The destinations of audit events. Empty: there is no audit log.
    pub audit_outputs: Vec<LogOutput>,
    pub format: LogFormat,
}

/// The form of each line of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    Text,
    Json,
}

/// One destination of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogOutput {
    StandardError,
    StandardOutput,
    /// A file, to which the log is appended.
    File(PathBuf),
}

/// The trace collector and the sampling rate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OtlpConfig {
    /// `http://host:port` of a collector that accepts OTLP over gRPC.
    pub endpoint: String,
    /// Traced calls in a million, for calls that do not ask for a trace themselves.
    pub samples_per_million: u32,
}

impl ObservationConfig {
    pub(super) fn of(settings: &Settings) -> Result<ObservationConfig, String> {
        let samples = settings.otlp_samples_per_million;
        let otlp = match settings.otlp_endpoint.as_deref().filter(|endpoint| !endpoint.is_empty()) {
            None if settings.enable_distributed_tracing == Some(true) => Some(as_etcd(settings)?),
            None if samples.is_some() => {
                return Err("otlp-samples-per-million needs otlp-endpoint".to_owned());
            }
            None => None,
            Some(endpoint) => Some(OtlpConfig {
                endpoint: check_endpoint(endpoint)?,
                samples_per_million: samples.unwrap_or(DEFAULT_SAMPLES_PER_MILLION),
            }),
        };
        if otlp.as_ref().is_some_and(|otlp| otlp.samples_per_million > 1_000_000) {
            return Err("otlp-samples-per-million must be at most 1000000".to_owned());
        }
        let slow_request = Some(slow_request(settings)?).filter(|duration| !duration.is_zero());
        Ok(ObservationConfig { log: LogConfig::of(settings)?, slow_request, otlp })
    }
}

impl LogConfig {
    /// For commands that have no settings of the log.
    #[must_use]
    pub fn of_terminal() -> LogConfig {
        let outputs = vec![LogOutput::StandardError];
        LogConfig { outputs, audit_outputs: Vec::new(), format: LogFormat::Text }
    }

    fn of(settings: &Settings) -> Result<LogConfig, String> {
        let listed = settings.log_outputs.as_deref().unwrap_or("stderr");
        let outputs = log_outputs("log-outputs", listed)?;
        let audit_outputs = match settings.audit_log.as_deref() {
            None => outputs.clone(),
            Some("off") => Vec::new(),
            Some(listed) => log_outputs("audit-log", listed)?,
        };
        let format = match settings.log_format.as_deref() {
            // `console` is etcd's word.
            None | Some("" | "text" | "console") => LogFormat::Text,
            Some("json") => LogFormat::Json,
            Some(other) => {
                return Err(format!("log-format is {other:?}; it should be text or json"));
            }
        };
        Ok(LogConfig { outputs, audit_outputs, format })
    }
}

/// Accepts etcd's values. Under a service manager, both streams reach the journal.
fn log_outputs(setting: &str, list: &str) -> Result<Vec<LogOutput>, String> {
    let output = |name: &str| match name.trim() {
        "" => Err(format!("{setting} should be stderr, stdout or files, separated by commas")),
        "default" | "stderr" | "systemd/journal" => Ok(LogOutput::StandardError),
        "stdout" => Ok(LogOutput::StandardOutput),
        file => Ok(LogOutput::File(file.into())),
    };
    list.split(',').map(output).collect()
}

fn slow_request(settings: &Settings) -> Result<Duration, String> {
    let as_etcd = settings.warning_unary_request_duration.as_deref();
    match (settings.slow_request_ms, as_etcd) {
        (Some(milliseconds), _) => Ok(Duration::from_millis(milliseconds)),
        (None, None) => Ok(Duration::from_millis(DEFAULT_SLOW_REQUEST_MS)),
        (None, Some(text)) => match go_duration(text) {
            Some(Duration::ZERO) => Ok(Duration::from_millis(DEFAULT_SLOW_REQUEST_MS)),
            Some(duration) => Ok(duration),
            None => {
                Err(format!("warning-unary-request-duration is {text:?}; it should be like 300ms"))
            }
        },
    }
}

/// Tracing by etcd's settings and defaults: without a rate, only calls that ask for a trace are
/// traced.
fn as_etcd(settings: &Settings) -> Result<OtlpConfig, String> {
    let address = settings.distributed_tracing_address.as_deref().unwrap_or("localhost:4317");
    let rate = settings.distributed_tracing_sampling_rate.map(u32::try_from).transpose();
    let rate = rate.map_err(|_| "distributed-tracing-sampling-rate must be 0 to 1000000")?;
    let samples = settings.otlp_samples_per_million.or(rate);
    Ok(OtlpConfig {
        endpoint: check_endpoint(&format!("http://{address}"))?,
        samples_per_million: samples.unwrap_or(0),
    })
}

fn check_endpoint(endpoint: &str) -> Result<String, String> {
    let wrong = || {
        format!(
            "otlp-endpoint is {endpoint:?}; it should be http://host:port of a collector that \
             takes OTLP over gRPC, such as http://127.0.0.1:4317"
        )
    };
    let place = endpoint.strip_prefix("http://").ok_or_else(wrong)?;
    let (host, port) = place.trim_end_matches('/').rsplit_once(':').ok_or_else(wrong)?;
    let is_port = port.parse::<u16>().is_ok_and(|port| port > 0);
    let parsed = endpoint.parse::<tonic::transport::Uri>();
    if host.is_empty() || host.contains('/') || !is_port || parsed.is_err() {
        return Err(wrong());
    }
    Ok(format!("http://{host}:{port}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn observation(text: &str) -> Result<ObservationConfig, String> {
        ObservationConfig::of(&Settings::from_toml(text, "test").expect("understood"))
    }

    #[test]
    fn nothing_is_exported_unless_it_is_said_where_to() {
        let silent = observation("").expect("sound");
        assert_eq!(silent.otlp, None);
        assert_eq!(silent.slow_request, Some(Duration::from_millis(300)));
        assert_eq!(observation("slow-request-ms = 0").expect("sound").slow_request, None);
        let said = observation("otlp-endpoint = 'http://[::1]:4317/'").expect("sound");
        let endpoint = "http://[::1]:4317".to_owned();
        assert_eq!(said.otlp, Some(OtlpConfig { endpoint, samples_per_million: 10_000 }));
    }

    #[test]
    fn the_log_goes_where_etcds_would() {
        let outputs = |text: &str| observation(text).map(|observation| observation.log.outputs);
        assert_eq!(outputs(""), Ok(vec![LogOutput::StandardError]));
        let both = vec![LogOutput::StandardOutput, LogOutput::File("/var/log/q.log".into())];
        assert_eq!(outputs("log-outputs = 'stdout, /var/log/q.log'"), Ok(both));
        assert!(outputs("log-outputs = 'stdout,'").is_err());
    }

    #[test]
    fn audit_events_follow_the_log_unless_they_have_outputs_of_their_own() {
        let audited = |text: &str| observation(text).expect("sound").log.audit_outputs;
        assert_eq!(audited("log-outputs = 'stdout'"), [LogOutput::StandardOutput]);
        assert_eq!(audited("audit-log = 'a.log'"), [LogOutput::File("a.log".into())]);
        assert_eq!(audited("audit-log = 'off'"), []);
        assert!(observation("log-format = 'xml'").expect_err("refused").contains("xml"));
    }

    #[test]
    fn an_endpoint_that_cannot_be_spoken_to_is_refused() {
        for wrong in ["https://collector:4317", "collector:4317", "http://:4317", "http://c/v1:1"] {
            let error = observation(&format!("otlp-endpoint = '{wrong}'"));
            assert!(error.expect_err("refused").contains(wrong), "{wrong}");
        }
        assert!(observation("otlp-samples-per-million = 1").is_err());
        let all = "otlp-endpoint = 'http://c:1'\notlp-samples-per-million = 1000001";
        assert!(observation(all).is_err());
    }
}
