//! Search: tries seeds until a promise breaks or the time is over.

use std::time::{Duration, Instant};

use runner::{Detail, Outcome, Plan, PlanError, Subject, Traffic};

use crate::findings::NOT_DETERMINISTIC;

/// One seed in so many is a timed run. It takes as long as the adversary's runs between.
const TIMED_EVERY: u64 = 32;

/// When a search ends.
pub(crate) struct Bounds {
    pub(crate) time: Duration,
    pub(crate) runs: u64,
}

/// What a search has done.
pub(crate) struct Search {
    /// The first run that broke the promise.
    pub(crate) found: Option<Outcome>,
    pub(crate) runs: u64,
    /// The operations that were answered in all runs.
    pub(crate) answers: usize,
}

/// A way to run a plan.
pub(crate) type Scheduler = fn(&Subject, &Plan, Detail) -> Result<Outcome, PlanError>;

/// Tries seeds from the plan's on. With a `promise`, runs that break another one are passed over,
/// and so are those that would break it without the plan's case.
pub(crate) fn search(
    subject: &Subject,
    plan: &Plan,
    promise: Option<&str>,
    bounds: &Bounds,
) -> Result<Search, PlanError> {
    let began = Instant::now();
    let mut search = Search { found: None, runs: 0, answers: 0 };
    while search.found.is_none() && search.runs < bounds.runs && began.elapsed() < bounds.time {
        let seed = plan.seed.wrapping_add(search.runs);
        let is_timed = seed % TIMED_EVERY == TIMED_EVERY - 1;
        let scheduler: Scheduler = if is_timed { runner::run } else { runner::attack };
        let outcome = scheduler(subject, &plan.with_seed(seed), Detail::Steps)?;
        search.runs += 1;
        search.answers += outcome.answers();
        let broken = outcome.verdict.violation().map(|violation| violation.promise);
        let is_wanted =
            |promise| broken == Some(promise) && runner::shows_its_case(subject, &outcome.script());
        if broken.is_some() && promise.is_none_or(is_wanted) {
            search.found = Some(outcome);
        }
    }
    Ok(search)
}

/// Runs a plan a second time. If the runs differ, it says where and returns false.
pub(crate) fn repeats(
    subject: &Subject,
    first: &Outcome,
    traffic: Traffic,
) -> Result<bool, PlanError> {
    let second = runner::run_with(subject, &first.plan, traffic, Detail::Hashes)?;
    let Some(number) = first.first_difference(&second) else { return Ok(true) };
    let place = match number.checked_sub(1).and_then(|index| first.steps.get(index)) {
        Some(line) => format!("in step {number}, `{}`", line.step),
        None if number == 0 => "when the nodes start".to_owned(),
        None => format!("in step {number}"),
    };
    say!("undecided: two runs of seed {} first differ {place}", first.plan.seed);
    say!("{NOT_DETERMINISTIC}");
    Ok(false)
}
