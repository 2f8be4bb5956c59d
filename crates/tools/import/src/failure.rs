//! Failures by what the import does next, and the pauses between tries.

use std::fmt;
use std::time::{Duration, Instant};

use crate::limits::{DOUBTFUL_TRIES, RETRY_PAUSE_MAX, RETRY_PAUSE_MIN, RETRY_TIME};
use crate::progress::warn;

pub(crate) type Result<T> = std::result::Result<T, Failure>;

/// Each variant holds one sentence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// A connection broke, or a server is busy. The last request may have taken effect.
    Transient(String),
    /// A server has refused a request. The cause can be a late effect of an earlier try.
    Doubtful(String),
    /// Another try would fail too.
    Permanent(String),
}

impl Failure {
    /// Says what has failed.
    pub(crate) fn of(mut self, subject: impl fmt::Display) -> Failure {
        let (Failure::Transient(why) | Failure::Doubtful(why) | Failure::Permanent(why)) =
            &mut self;
        *why = format!("{subject}: {why}");
        self
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Failure::Transient(why) | Failure::Doubtful(why) | Failure::Permanent(why)) = self;
        f.write_str(why)
    }
}

impl std::error::Error for Failure {}

pub(crate) fn permanent<T>(why: impl Into<String>) -> Result<T> {
    Err(Failure::Permanent(why.into()))
}

/// The failures since the last progress.
#[derive(Default)]
pub(crate) struct Retries {
    since: Option<Instant>,
    doubtful: u32,
    pause: Duration,
    said: String,
}

impl Retries {
    /// Waits for the next try, or returns the failure if there is none.
    pub(crate) fn wait(&mut self, failure: Failure) -> Result<()> {
        self.doubtful += u32::from(matches!(failure, Failure::Doubtful(_)));
        let is_over = self.since.get_or_insert_with(Instant::now).elapsed() > RETRY_TIME;
        match failure {
            Failure::Permanent(why) => return permanent(why),
            _ if is_over || self.doubtful >= DOUBTFUL_TRIES => {
                return permanent(failure.to_string());
            }
            Failure::Transient(why) if why != self.said => {
                warn(format!("{why}; trying again"));
                self.said = why;
            }
            _ => {}
        }
        self.pause = (2 * self.pause).clamp(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX);
        std::thread::sleep(self.pause);
        Ok(())
    }
}

/// Runs `attempt` until it succeeds or fails permanently. It resets the count when it progresses.
pub(crate) fn retrying<T>(mut attempt: impl FnMut(&mut Retries) -> Result<T>) -> Result<T> {
    let mut retries = Retries::default();
    loop {
        match attempt(&mut retries) {
            Ok(result) => return Ok(result),
            Err(failure) => retries.wait(failure)?,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_tried_a_few_times_and_a_permanent_failure_once() {
        for (failure, expected) in
            [(Failure::Doubtful("no".into()), DOUBTFUL_TRIES), (Failure::Permanent("no".into()), 1)]
        {
            let mut tries = 0;
            let ended = retrying::<()>(|_| {
                tries += 1;
                Err(failure.clone())
            });
            assert_eq!((ended, tries), (permanent("no"), expected));
        }
    }
}
