//! History: what this node has seen lately, in memory of a fixed size.
//!
//! It has series of numbers (`series`, filled by `sampler`), events (`events`) and slow requests.
//! All are kept by the monotonic clock, and get dates only in answers. So a step of the wall clock
//! moves the whole history and loses none of it. After a restart, the history's clock continues
//! where the `journal` ends.

mod events;
mod journal;
mod sampler;
mod series;

pub(crate) use events::Event;
pub(crate) use series::Window;

use crate::limits::{DESCRIPTION_BYTES_MAX, SLOW_REQUESTS_MAX};
use clocks::Monotonic;
use events::{EventLog, Observer};
use journal::Journal;
use node::{NodeHandle, SlowRequest, monotonic_now, wall_now};
use sampler::Sampler;
use serde::{Deserialize, Serialize};
use series::SeriesTable;
use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How exactly the time of an event is known.
const TICK: Duration = Duration::from_millis(200);

/// Each part has a lock of its own, so a slow request does not wait for a chart.
#[derive(Default)]
pub(crate) struct History {
    series: Mutex<SeriesTable>,
    events: Mutex<EventLog>,
    slow: Mutex<SlowLog>,
    /// The history's clock minus the machine's, in wrapping nanoseconds.
    clock_offset: AtomicU64,
    /// The task that records may be restarted.
    has_begun: AtomicBool,
}

#[derive(Default)]
pub(crate) struct SlowLog {
    /// The oldest first.
    pub(crate) latest: VecDeque<Slow>,
    added: usize,
}

/// A [`SlowRequest`] as it is kept.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Slow {
    ended: u64,
    pub(crate) took_ms: f64,
    pub(crate) what: String,
    pub(crate) has_names: bool,
    pub(crate) group: Option<u32>,
    /// Names and milliseconds.
    pub(crate) stages: Vec<(String, f64)>,
    pub(crate) failure: Option<String>,
}

impl Slow {
    pub(crate) fn ended(&self) -> Monotonic {
        Monotonic(self.ended)
    }
}

impl History {
    /// The clock of all moments and seconds in the history.
    pub(crate) fn now(&self) -> Monotonic {
        self.moment_of(monotonic_now())
    }

    pub(crate) fn calendar(&self) -> Calendar {
        Calendar { now: self.now(), wall_ms: wall_now().0 }
    }

    fn moment_of(&self, of_machine: Monotonic) -> Monotonic {
        Monotonic(of_machine.0.wrapping_add(self.clock_offset.load(Ordering::Relaxed)))
    }

    fn set_clock(&self, now: Monotonic) {
        self.clock_offset.store(now.0.wrapping_sub(monotonic_now().0), Ordering::Relaxed);
    }

    pub(crate) fn series(&self) -> MutexGuard<'_, SeriesTable> {
        self.series.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn events(&self) -> MutexGuard<'_, EventLog> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn slow_requests(&self) -> MutexGuard<'_, SlowLog> {
        self.slow.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note_slow(&self, mut request: SlowRequest) {
        for text in std::iter::once(&mut request.what).chain(&mut request.failure) {
            text.truncate(text.floor_char_boundary(DESCRIPTION_BYTES_MAX));
            text.shrink_to_fit();
        }
        let ms = |took: Duration| took.as_micros() as f64 / 1e3;
        self.add_slow(Slow {
            ended: self.moment_of(request.ended).0,
            took_ms: ms(request.took),
            what: request.what,
            has_names: request.has_names,
            group: request.group.map(|group| group.0),
            stages: request
                .stages
                .into_iter()
                .map(|(name, took)| (name.into(), ms(took)))
                .collect(),
            failure: request.failure,
        });
    }

    fn add_slow(&self, request: Slow) {
        let mut slow = self.slow_requests();
        if slow.latest.len() == SLOW_REQUESTS_MAX {
            slow.latest.pop_front();
        }
        slow.latest.push_back(request);
        slow.added += 1;
    }
}

/// Fills the history, and saves it in `directory`, until it is dropped.
pub(crate) async fn record(
    node: NodeHandle,
    history: Arc<History>,
    directory: PathBuf,
    long_polls: Vec<&'static str>,
) {
    let journal = Journal::new(&directory, node.cluster_id());
    if !history.has_begun.swap(true, Ordering::Relaxed) {
        let (node, history, journal) = (node.clone(), Arc::clone(&history), journal.clone());
        let begun = tokio::task::spawn_blocking(move || {
            journal.load(&history, wall_now().0);
            node.on_slow_requests(move |request| history.note_slow(request));
        });
        drop(begun.await);
    }
    tokio::join!(observe(&node, &history, long_polls), journal.keep(Arc::clone(&history)));
}

async fn observe(node: &NodeHandle, history: &History, long_polls: Vec<&'static str>) {
    let mut sampler = Sampler::new(node, long_polls, history.now());
    let mut observer = Observer::new(history.now());
    loop {
        let now = history.now();
        observer.look(node, now, &mut history.events());
        if let Some(sample) = sampler.sample(node, now) {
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
    /// The date of a second of the history, in milliseconds since 1970.
    pub(crate) fn date_of_second(self, second: i64) -> i64 {
        self.boot_ms() + second * 1000
    }

    pub(crate) fn date_of(self, moment: Monotonic) -> i64 {
        self.boot_ms() + milliseconds(moment)
    }

    /// The second of the history that has this date; negative before its clock began.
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
        let slow = &history.slow_requests().latest;
        assert_eq!((slow.len(), slow[0].ended()), (SLOW_REQUESTS_MAX, Monotonic(1)));
        assert_eq!(slow[0].what, "€".repeat(DESCRIPTION_BYTES_MAX / 3));
    }
}
