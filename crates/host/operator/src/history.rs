//! History: what this node has seen lately, in memory of a fixed size.
//!
//! It has series of numbers (`series`, filled by `sampler`), events (`events`) and slow requests.
//! All are kept by the monotonic clock, and get dates only in answers. So a step of the wall clock
//! moves the whole history and loses none of it. A restart loses it.

mod events;
mod sampler;
mod series;

pub(crate) use events::Event;
pub(crate) use series::Window;

use crate::limits::{DESCRIPTION_BYTES_MAX, SLOW_REQUESTS_MAX};
use clocks::Monotonic;
use events::{EventLog, Observer};
use node::{NodeHandle, SlowRequest, monotonic_now, wall_now};
use sampler::Sampler;
use series::SeriesTable;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How exactly the time of an event is known.
const TICK: Duration = Duration::from_millis(200);

/// Each part has a lock of its own, so a slow request does not wait for a chart.
#[derive(Default)]
pub(crate) struct History {
    series: Mutex<SeriesTable>,
    events: Mutex<EventLog>,
    slow: Mutex<VecDeque<SlowRequest>>,
}

impl History {
    pub(crate) fn series(&self) -> MutexGuard<'_, SeriesTable> {
        self.series.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn events(&self) -> MutexGuard<'_, EventLog> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The oldest first.
    pub(crate) fn slow_requests(&self) -> MutexGuard<'_, VecDeque<SlowRequest>> {
        self.slow.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note_slow(&self, mut request: SlowRequest) {
        for text in std::iter::once(&mut request.what).chain(&mut request.failure) {
            text.truncate(text.floor_char_boundary(DESCRIPTION_BYTES_MAX));
            text.shrink_to_fit();
        }
        let mut slow = self.slow_requests();
        if slow.len() == SLOW_REQUESTS_MAX {
            slow.pop_front();
        }
        slow.push_back(request);
    }
}

/// Fills the history until it is dropped.
pub(crate) async fn record(node: NodeHandle, history: Arc<History>, long_polls: Vec<&'static str>) {
    let listening = Arc::clone(&history);
    node.on_slow_requests(move |request| listening.note_slow(request));
    let mut sampler = Sampler::new(&node, long_polls, monotonic_now());
    let mut observer = Observer::new(monotonic_now());
    loop {
        let now = monotonic_now();
        observer.look(&node, now, &mut history.events());
        if let Some(sample) = sampler.sample(&node, now) {
            history.series().add(sample);
        }
        tokio::time::sleep(TICK).await;
    }
}

/// Both clocks at one moment, to convert between them.
#[derive(Clone, Copy)]
pub(crate) struct Calendar {
    pub(crate) now: Monotonic,
    wall_ms: u64,
}

impl Calendar {
    pub(crate) fn now() -> Calendar {
        Calendar { now: monotonic_now(), wall_ms: wall_now().0 }
    }

    /// The date of a second of the history, in milliseconds since 1970.
    pub(crate) fn date_of_second(self, second: i64) -> i64 {
        self.boot_ms() + second * 1000
    }

    pub(crate) fn date_of(self, moment: Monotonic) -> i64 {
        self.boot_ms() + milliseconds(moment)
    }

    /// The second of the history that has this date; negative before the machine's start.
    pub(crate) fn second_of(self, date_ms: i64) -> i64 {
        date_ms.saturating_sub(self.boot_ms()).div_euclid(1000)
    }

    fn boot_ms(self) -> i64 {
        self.wall_ms.cast_signed() - milliseconds(self.now)
    }
}

/// The second of the history in which a moment lies.
pub(crate) fn second(moment: Monotonic) -> i64 {
    milliseconds(moment) / 1000
}

fn milliseconds(moment: Monotonic) -> i64 {
    (moment.0 / 1_000_000).cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_slow_requests_are_kept_and_long_ones_are_cut() {
        let history = History::default();
        for number in 0..=SLOW_REQUESTS_MAX as u64 {
            history.note_slow(SlowRequest {
                ended: Monotonic(number),
                took: Duration::from_secs(1),
                what: "€".repeat(DESCRIPTION_BYTES_MAX),
                has_names: true,
                group: None,
                stages: Vec::new(),
                failure: None,
            });
        }
        let slow = history.slow_requests();
        assert_eq!((slow.len(), slow[0].ended), (SLOW_REQUESTS_MAX, Monotonic(1)));
        assert_eq!(slow[0].what, "€".repeat(DESCRIPTION_BYTES_MAX / 3));
    }
}
