//! Limits on wall time in tests. They hold only on a quiet machine, so only a deep suite asks for
//! them. Prefer to assert the order of events.

use std::time::Duration;

/// `cargo xtask deep core time-limits` sets this variable.
const ENFORCED_BY: &str = "TEST_TIME_LIMITS";

/// Ends a test that hangs.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Returns `limit` if time limits are enforced, and otherwise a timeout that a busy machine meets.
#[must_use]
pub fn time_limit(limit: Duration) -> Duration {
    if std::env::var_os(ENFORCED_BY).is_some() { limit } else { TIMEOUT }
}
