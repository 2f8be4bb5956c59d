//! Deadline: each request carries the time that its caller waits, so that no work is done for
//! callers that have left.
//!
//! gRPC (`grpc-timeout`), Spanner and Finagle use the same pattern. The core drops expired requests
//! when it takes them from its queue. A call without a deadline gets etcd's default: five seconds
//! plus two election timeouts.

use super::limits::REQUEST_TIME_BASE;
use crate::wire::ProtocolError;
use crate::wire::errors::DEADLINE_EXCEEDED;
use node::{NodeHandle, Timings};
use replica::RequestError;
use std::time::Duration;
use tonic::metadata::MetadataMap;

/// How long a call may take, and whether the client set that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadline {
    /// What is left of the call's time.
    pub timeout: Duration,
    set_by_client: bool,
}

impl Deadline {
    /// The deadline of a call with this metadata.
    #[must_use]
    pub fn of(metadata: &MetadataMap, handle: &NodeHandle) -> Deadline {
        Deadline::shorter(asked(metadata), handle.timings())
    }

    fn shorter(asked: Option<Duration>, timings: Timings) -> Deadline {
        let own = REQUEST_TIME_BASE + 2 * timings.election_timeout;
        match asked {
            Some(asked) if asked < own => Deadline { timeout: asked, set_by_client: true },
            _ => Deadline { timeout: own, set_by_client: false },
        }
    }

    /// The deadline after `elapsed` has passed.
    pub(super) fn after(self, elapsed: Duration) -> Deadline {
        Deadline { timeout: self.timeout.saturating_sub(elapsed), ..self }
    }

    /// The error for an expired deadline: the client's own deadline has a fixed one, otherwise it
    /// is `otherwise`.
    pub(super) fn over(self, otherwise: ProtocolError) -> ProtocolError {
        if self.set_by_client { DEADLINE_EXCEEDED } else { otherwise }
    }

    /// The error that the client gets for a failed request.
    #[must_use]
    pub fn explain(self, error: RequestError) -> ProtocolError {
        match error {
            RequestError::TimedOut => self.over(error.into()),
            // Also `Behind`, which a parked group returns long before the deadline.
            error => error.into(),
        }
    }
}

/// The timeout that the client set, if any.
pub(super) fn asked(metadata: &MetadataMap) -> Option<Duration> {
    metadata.get("grpc-timeout").and_then(|value| value.to_str().ok()).and_then(parse)
}

/// Parses at most eight digits and a unit (gRPC over HTTP/2, "Timeout"). Malformed values count as
/// absent.
fn parse(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.is_empty() || digits.len() > 8 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let amount: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(amount * 3600)),
        "M" => Some(Duration::from_secs(amount * 60)),
        "S" => Some(Duration::from_secs(amount)),
        "m" => Some(Duration::from_millis(amount)),
        "u" => Some(Duration::from_micros(amount)),
        "n" => Some(Duration::from_nanos(amount)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::errors::TIMEOUT;

    const TIMINGS: Timings = Timings {
        heartbeat_interval: Duration::from_millis(100),
        election_timeout: Duration::from_secs(1),
    };

    #[test]
    fn reads_every_unit_and_ignores_nonsense() {
        assert_eq!(parse("2H"), Some(Duration::from_secs(7200)));
        assert_eq!(parse("3M"), Some(Duration::from_secs(180)));
        assert_eq!(parse("99999999S"), Some(Duration::from_secs(99_999_999)));
        assert_eq!(parse("250m"), Some(Duration::from_millis(250)));
        assert_eq!(parse("7u"), Some(Duration::from_micros(7)));
        assert_eq!(parse("9n"), Some(Duration::from_nanos(9)));
        for nonsense in ["", "S", "1", "1s", "123456789S", "-1S", "+1S", "1.5S", "1é", "é"] {
            assert_eq!(parse(nonsense), None, "{nonsense:?}");
        }
    }

    #[test]
    fn the_shorter_of_the_clients_and_etcds_time_counts() {
        let asked = Deadline::shorter(Some(Duration::from_millis(10)), TIMINGS);
        assert_eq!(asked.timeout, Duration::from_millis(10));
        assert_eq!(asked.explain(RequestError::TimedOut), DEADLINE_EXCEEDED);
        assert_eq!(asked.explain(RequestError::Behind), TIMEOUT);
        let patient = Deadline::shorter(Some(Duration::from_secs(60)), TIMINGS);
        assert_eq!(patient.timeout, Duration::from_secs(7));
        assert_eq!(patient.explain(RequestError::TimedOut), TIMEOUT);
        assert_eq!(Deadline::shorter(None, TIMINGS), patient);
    }
}
