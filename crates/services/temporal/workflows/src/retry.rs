//! Retry with Backoff: when a failed activity or run is tried again.

use crate::events::{duration, millis};
use crate::failure::{Result, invalid};
use temporal_api::common::v1::RetryPolicy;
use temporal_api::enums::v1::{RetryState, TimeoutType};
use temporal_api::failure::v1::Failure;
use temporal_api::failure::v1::failure::FailureInfo;

const INITIAL_MS: u64 = 1000;
/// The longest pause, as a multiple of the first.
const LONGEST: u64 = 100;

/// What is being tried: which attempt it was, now, and when it must be over (0: never).
pub(crate) struct Tried {
    pub(crate) attempt: i32,
    pub(crate) now_ms: u64,
    pub(crate) over_ms: u64,
    /// The share by which the backoff is shortened, from [`Jitter::draw`].
    pub(crate) jitter: f64,
}

/// Jitter: spreads the retries of activities that have failed together. It only shortens a backoff,
/// so the policy's maximum interval holds.
#[derive(Clone, Copy, Default)]
pub(crate) struct Jitter(f64);

impl Jitter {
    /// Reads `50%` or `0.5`. An empty text turns it off.
    pub(crate) fn parse(text: &str) -> Option<Jitter> {
        let share = match text.strip_suffix('%') {
            Some(percent) => percent.trim().parse::<f64>().ok()? / 100.0,
            None if text.is_empty() => 0.0,
            None => text.parse().ok()?,
        };
        (0.0..=1.0).contains(&share).then_some(Jitter(share))
    }

    /// A uniform share up to this one. The seed is mixed as in SplitMix64.
    pub(crate) fn draw(self, seed: u64) -> f64 {
        let mixed = (seed ^ (seed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        self.0 * (mixed as f64 / u64::MAX as f64)
    }
}

/// A policy with its defaults filled in, as events show it.
pub(crate) fn complete(policy: Option<RetryPolicy>) -> RetryPolicy {
    let mut policy = policy.unwrap_or_default();
    if millis(policy.initial_interval.as_ref()) == 0 {
        // No pause is longer than the longest.
        let longest = Some(millis(policy.maximum_interval.as_ref())).filter(|ms| *ms != 0);
        policy.initial_interval = duration(INITIAL_MS.min(longest.unwrap_or(INITIAL_MS)));
    }
    if policy.backoff_coefficient == 0.0 {
        policy.backoff_coefficient = 2.0;
    }
    if millis(policy.maximum_interval.as_ref()) == 0 {
        let longest = millis(policy.initial_interval.as_ref()).saturating_mul(LONGEST);
        policy.maximum_interval = duration(longest);
    }
    policy
}

pub(crate) fn check(policy: &RetryPolicy) -> Result<()> {
    // Nothing else counts for a single attempt.
    if policy.maximum_attempts == 1 {
        return Ok(());
    }
    // Go's SDK sends 0 for a pause that is not set.
    let (first, longest) = (&policy.initial_interval, millis(policy.maximum_interval.as_ref()));
    if policy.backoff_coefficient != 0.0 && policy.backoff_coefficient < 1.0 {
        return invalid("BackoffCoefficient cannot be less than 1 on retry policy.");
    }
    if policy.maximum_attempts < 0 {
        return invalid("MaximumAttempts cannot be negative on retry policy.");
    }
    if longest != 0 && longest < millis(first.as_ref()) {
        return invalid("MaximumInterval cannot be less than InitialInterval on retry policy.");
    }
    Ok(())
}

/// When the next attempt begins, or why there is none.
pub(crate) fn next(
    policy: Option<&RetryPolicy>,
    tried: &Tried,
    failure: Option<&Failure>,
) -> std::result::Result<u64, RetryState> {
    let policy = policy.ok_or(RetryState::RetryPolicyNotSet)?;
    if failure.is_some_and(|failure| is_final(policy, failure)) {
        return Err(RetryState::NonRetryableFailure);
    }
    if policy.maximum_attempts != 0 && tried.attempt >= policy.maximum_attempts {
        return Err(RetryState::MaximumAttemptsReached);
    }
    let first = millis(policy.initial_interval.as_ref()) as f64;
    let longest = millis(policy.maximum_interval.as_ref());
    let factor = policy.backoff_coefficient.max(1.0).powi(tried.attempt.max(1) - 1);
    // Infinity becomes the greatest number.
    let pause = (first * factor) as u64;
    let pause = if longest == 0 { pause } else { pause.min(longest) };
    let pause = pause.saturating_sub((pause as f64 * tried.jitter) as u64);
    let pause = failure.and_then(own_pause).unwrap_or(pause);
    let at_ms = tried.now_ms.saturating_add(pause);
    if tried.over_ms != 0 && at_ms >= tried.over_ms {
        return Err(RetryState::Timeout);
    }
    Ok(at_ms)
}

/// The pause that the failure itself asks for.
fn own_pause(failure: &Failure) -> Option<u64> {
    match &failure.failure_info {
        Some(FailureInfo::ApplicationFailureInfo(info)) => {
            info.next_retry_delay.as_ref().map(|pause| millis(Some(pause)))
        }
        _ => None,
    }
}

fn is_final(policy: &RetryPolicy, failure: &Failure) -> bool {
    let types = &policy.non_retryable_error_types;
    match &failure.failure_info {
        Some(FailureInfo::ApplicationFailureInfo(info)) => {
            info.non_retryable || types.contains(&info.r#type)
        }
        Some(FailureInfo::TimeoutFailureInfo(info)) => {
            let name = match info.timeout_type() {
                TimeoutType::StartToClose => "TemporalTimeout:StartToClose",
                TimeoutType::Heartbeat => "TemporalTimeout:Heartbeat",
                _ => return true,
            };
            types.iter().any(|named| named == name)
        }
        Some(FailureInfo::ServerFailureInfo(info)) => info.non_retryable,
        Some(FailureInfo::CanceledFailureInfo(_) | FailureInfo::TerminatedFailureInfo(_)) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use temporal_api::failure::v1::ApplicationFailureInfo;

    fn tried(attempt: i32) -> Tried {
        Tried { attempt, now_ms: 1000, over_ms: 0, jitter: 0.0 }
    }

    #[test]
    fn pauses_double_up_to_the_longest() {
        let policy = complete(None);
        let pauses = [1, 2, 3, 8, 1000].map(|attempt| next(Some(&policy), &tried(attempt), None));
        assert_eq!(pauses, [2000, 3000, 5000, 101_000, 101_000].map(Ok));
    }

    #[test]
    fn what_ends_retries_is_said() {
        let policy = RetryPolicy { maximum_attempts: 3, ..complete(None) };
        assert_eq!(next(None, &tried(1), None), Err(RetryState::RetryPolicyNotSet));
        assert_eq!(next(Some(&policy), &tried(3), None), Err(RetryState::MaximumAttemptsReached));
        let late = Tried { over_ms: 1500, ..tried(1) };
        assert_eq!(next(Some(&policy), &late, None), Err(RetryState::Timeout));
        let info =
            ApplicationFailureInfo { non_retryable: true, ..ApplicationFailureInfo::default() };
        let failure = Failure {
            failure_info: Some(FailureInfo::ApplicationFailureInfo(info)),
            ..Failure::default()
        };
        let ended = next(Some(&policy), &tried(1), Some(&failure));
        assert_eq!(ended, Err(RetryState::NonRetryableFailure));
    }

    #[test]
    fn a_failure_can_name_its_pause() {
        let info = ApplicationFailureInfo {
            next_retry_delay: duration(7),
            ..ApplicationFailureInfo::default()
        };
        let failure = Failure {
            failure_info: Some(FailureInfo::ApplicationFailureInfo(info)),
            ..Failure::default()
        };
        assert_eq!(
            next(Some(&complete(None)), &Tried { jitter: 0.5, ..tried(5) }, Some(&failure)),
            Ok(1007)
        );
    }
}
