//! Log Throttle: limits the lines in the log about clients, so that no client can fill the log.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Shortest interval between two lines.
const INTERVAL: Duration = Duration::from_secs(1);

/// The time of the last line.
#[derive(Debug, Default)]
pub struct LogThrottle {
    last: Mutex<Option<Instant>>,
}

impl LogThrottle {
    /// Whether another line may be written now.
    pub fn may_log(&self) -> bool {
        self.may_log_at(Instant::now())
    }

    fn may_log_at(&self, now: Instant) -> bool {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let may = last.is_none_or(|last| now.saturating_duration_since(last) >= INTERVAL);
        if may {
            *last = Some(now);
        }
        may
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_interval_has_one_line() {
        let (throttle, begin) = (LogThrottle::default(), Instant::now());
        assert!(throttle.may_log_at(begin));
        assert!(!throttle.may_log_at(begin + INTERVAL / 2));
        assert!(throttle.may_log_at(begin + INTERVAL));
        assert!(!throttle.may_log_at(begin + INTERVAL));
    }
}
