//! Failure Detector: suspects a member by how late its answers are, compared with earlier ones (phi
//! accrual, Hayashibara et al. 2004).
//!
//! Not here: asking others whether they reach it, which comes before a member counts as down (SWIM,
//! Das et al. 2002).

use clocks::Monotonic;
use std::collections::VecDeque;
use std::time::Duration;

/// Intervals that are remembered.
const WINDOW: usize = 64;
/// A member is suspected if an answer comes this late with a chance of one to ten to the power of
/// this.
const SUSPECTED: f64 = 8.0;
/// Even very regular answers may come late by chance.
const DEVIATION_MIN: f64 = 0.05;

/// The answers of one member to regular questions.
#[derive(Clone, Debug, Default)]
pub struct Arrivals {
    last: Option<Monotonic>,
    /// Seconds between answers.
    intervals: VecDeque<f64>,
}

impl Arrivals {
    /// A member has answered. A silence of more than `longest` tells nothing about its usual
    /// answers.
    pub fn heard(&mut self, now: Monotonic, longest: Duration) {
        let interval = self.last.map(|last| now.since(last));
        if let Some(interval) = interval.filter(|interval| *interval <= longest) {
            self.intervals.truncate(WINDOW - 1);
            self.intervals.push_front(interval.as_secs_f64());
        }
        self.last = Some(now);
    }

    /// How long it has been silent. `None` if it has never answered.
    #[must_use]
    pub fn silence(&self, now: Monotonic) -> Option<Duration> {
        self.last.map(|last| now.since(last))
    }

    /// Whether its answer is too late to be just slow.
    #[must_use]
    pub fn is_suspect(&self, now: Monotonic) -> bool {
        let Some(silence) = self.silence(now) else { return true };
        let count = self.intervals.len().max(1) as f64;
        let mean = self.intervals.iter().sum::<f64>() / count;
        let squares = self.intervals.iter().map(|interval| (interval - mean).powi(2));
        let deviation = (squares.sum::<f64>() / count).sqrt().max(DEVIATION_MIN);
        phi((silence.as_secs_f64() - mean) / deviation) > SUSPECTED
    }
}

/// The negative decimal logarithm of the chance that an answer is later than by so many standard
/// deviations. A logistic function is close to the normal distribution.
fn phi(deviations: f64) -> f64 {
    let exponent = deviations * (1.5976 + 0.070_566 * deviations * deviations);
    exponent.exp().ln_1p() * std::f64::consts::LOG10_E
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONGEST: Duration = Duration::from_secs(1);

    fn at(millis: u64) -> Monotonic {
        Monotonic::default().after(Duration::from_millis(millis))
    }

    #[test]
    fn a_silent_member_is_suspected_after_a_few_intervals_and_not_after_its_first_answer() {
        let mut arrivals = Arrivals::default();
        assert!(arrivals.is_suspect(at(0)), "it has never answered");
        (0..20).for_each(|tick| arrivals.heard(at(250 * tick), LONGEST));
        let last = 250 * 19;
        assert!(!arrivals.is_suspect(at(last + 350)) && arrivals.is_suspect(at(last + 700)));
        arrivals.heard(at(last + 60_000), LONGEST);
        assert!(!arrivals.is_suspect(at(last + 60_300)));
        assert!(arrivals.is_suspect(at(last + 60_700)), "the long silence is not usual");
    }

    #[test]
    fn who_answers_irregularly_gets_more_time() {
        let mut arrivals = Arrivals::default();
        let mut now = 0;
        for interval in [50, 600, 100, 500, 80, 700, 60, 550] {
            now += interval;
            arrivals.heard(at(now), LONGEST);
        }
        assert!(!arrivals.is_suspect(at(now + 900)) && arrivals.is_suspect(at(now + 3000)));
    }

    #[test]
    fn phi_is_a_decimal_logarithm() {
        assert!((phi(0.0) - 2.0_f64.log10()).abs() < 1e-9);
        assert!(phi(-40.0) < 1e-9 && phi(2.326) > 1.9 && phi(2.326) < 2.1);
    }
}
