//! Series: numbers over time, in one ring by second and one by minute.
//!
//! A ring's slot is its time modulo the ring's length, so adding and reading a value take constant
//! time. NaN marks a slot without a value. Seconds are those of the history's clock.

use crate::limits::{COLUMNS_MAX, MINUTES_KEPT, SECONDS_KEPT, SERIES_MAX};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How several values become one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Summary {
    Mean,
    /// For latencies: a spike must stay visible in the chart of a whole day.
    Greatest,
}

/// The values of one second.
pub(crate) struct Sample {
    pub(crate) second: i64,
    pub(crate) values: Vec<(String, Summary, f64)>,
}

/// Columns of equal length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Window {
    pub(crate) first_second: i64,
    /// A multiple of 60 if the window is read from the minutes.
    pub(crate) step_s: i64,
    pub(crate) columns: i64,
}

impl Window {
    /// At least the `span_s` seconds before `end`, as finely as the rings allow at `now`. Columns
    /// begin at multiples of their length, so their values stay as the window moves.
    pub(crate) fn ending(end: i64, span_s: u64, now: i64) -> Window {
        assert!(span_s > 0 && end <= now, "a window lies in the past");
        let age = (now - end).cast_unsigned() + span_s;
        let unit = if age <= SECONDS_KEPT { 1 } else { 60 };
        let step = span_s.div_ceil(COLUMNS_MAX).next_multiple_of(unit);
        let (step_s, columns) = (step.cast_signed(), span_s.div_ceil(step).cast_signed());
        let last = (end - 1).div_euclid(step_s);
        Window { first_second: (last + 1 - columns) * step_s, step_s, columns }
    }

    pub(crate) fn end_second(self) -> i64 {
        self.first_second + self.step_s * self.columns
    }
}

/// A name, a summary, and the latest values by second and by minute.
#[derive(Serialize, Deserialize)]
pub(super) struct SavedSeries(String, Summary, SavedRing, SavedRing);

/// A time, and the values from it on.
#[derive(Serialize, Deserialize)]
struct SavedRing(i64, Vec<Option<f32>>);

/// All series of a node, by name.
#[derive(Default)]
pub(crate) struct SeriesTable(BTreeMap<String, Series>);

impl SeriesTable {
    /// Values of further series beyond the limit are dropped.
    pub(crate) fn add(&mut self, Sample { second, values }: Sample) {
        for (name, summary, value) in values {
            if self.0.len() < SERIES_MAX || self.0.contains_key(&name) {
                self.0.entry(name).or_insert_with(|| Series::new(summary)).add(second, value);
            }
        }
    }

    pub(super) fn since(&self, second: i64) -> Vec<SavedSeries> {
        let changed = self.0.iter().filter(|(_, series)| series.seconds.last >= second);
        let saved = changed.map(|(name, Series { summary, seconds, minutes })| {
            SavedSeries(name.clone(), *summary, seconds.since(second), minutes.since(second / 60))
        });
        saved.collect()
    }

    /// Adds what [`SeriesTable::since`] has returned in the second `until`.
    pub(super) fn restore(&mut self, saved: Vec<SavedSeries>, until: i64) {
        for SavedSeries(name, summary, seconds, minutes) in saved {
            if self.0.len() < SERIES_MAX || self.0.contains_key(&name) {
                let series = self.0.entry(name).or_insert_with(|| Series::new(summary));
                series.seconds.restore(seconds, until);
                series.minutes.restore(minutes, until / 60);
            }
        }
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// One value for each column; empty if there is no such series.
    pub(crate) fn read(&self, name: &str, window: Window) -> Vec<Option<f64>> {
        let Some(series) = self.0.get(name) else { return Vec::new() };
        let first = |column| window.first_second + column * window.step_s;
        (0..window.columns).map(|column| series.column(first(column), window.step_s)).collect()
    }

    /// The summary of the `span_s` seconds before `end`.
    pub(crate) fn recent(&self, name: &str, end: i64, span_s: i64) -> Option<f64> {
        let series = self.0.get(name)?;
        series.seconds.summary(end - span_s, span_s, series.summary)
    }
}

struct Series {
    summary: Summary,
    seconds: Ring,
    minutes: Ring,
}

impl Series {
    fn new(summary: Summary) -> Series {
        Series { summary, seconds: Ring::new(SECONDS_KEPT), minutes: Ring::new(MINUTES_KEPT) }
    }

    fn add(&mut self, second: i64, value: f64) {
        self.seconds.set(second, value);
        let minute = second.div_euclid(60);
        if let Some(so_far) = self.seconds.summary(minute * 60, 60, self.summary) {
            self.minutes.set(minute, so_far);
        }
    }

    fn column(&self, first: i64, step_s: i64) -> Option<f64> {
        match step_s % 60 {
            0 => self.minutes.summary(first / 60, step_s / 60, self.summary),
            _ => self.seconds.summary(first, step_s, self.summary),
        }
    }
}

struct Ring {
    values: Box<[f32]>,
    /// The latest time with a value. Invariant: the slots hold the times just up to it.
    last: i64,
}

impl Ring {
    fn new(length: u64) -> Ring {
        Ring { values: (0..length).map(|_| f32::NAN).collect(), last: 0 }
    }

    fn length(&self) -> i64 {
        (self.values.len() as u64).cast_signed()
    }

    fn slot(&self, time: i64) -> usize {
        usize::try_from(time.rem_euclid(self.length())).expect("it is below the length")
    }

    fn set(&mut self, time: i64, value: f64) {
        if time < self.last {
            return;
        }
        for skipped in (self.last + 1).max(time - self.length())..time {
            self.values[self.slot(skipped)] = f32::NAN;
        }
        self.values[self.slot(time)] = value as f32;
        self.last = time;
    }

    fn since(&self, time: i64) -> SavedRing {
        let value = |time| Some(self.values[self.slot(time)]).filter(|value| !value.is_nan());
        let mut kept = time.max(self.last + 1 - self.length())..=self.last;
        let first = kept.find(|time| value(*time).is_some()).unwrap_or(self.last);
        SavedRing(first, (first..=self.last).map(value).collect())
    }

    fn restore(&mut self, SavedRing(first, values): SavedRing, until: i64) {
        for (time, value) in (first..=until).zip(values) {
            self.set(time, value.map_or(f64::NAN, f64::from));
        }
    }

    fn summary(&self, first: i64, count: i64, summary: Summary) -> Option<f64> {
        let kept = first.max(self.last + 1 - self.length())..(first + count).min(self.last + 1);
        let values = kept.map(|time| f64::from(self.values[self.slot(time)]));
        let values = values.filter(|value| !value.is_nan());
        match summary {
            Summary::Greatest => values.reduce(f64::max),
            Summary::Mean => {
                let (sum, count) = values.fold((0.0, 0), |(sum, n), value| (sum + value, n + 1));
                (count > 0).then(|| sum / f64::from(count))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(table: &mut SeriesTable, second: i64, value: f64) {
        let values = [("rate", Summary::Mean), ("latency", Summary::Greatest)];
        let values = values.map(|(name, summary)| (name.to_owned(), summary, value)).into();
        table.add(Sample { second, values });
    }

    #[test]
    fn a_spike_stays_visible_for_a_day() {
        let mut table = SeriesTable::default();
        for second in 6000..6120 {
            add(&mut table, second, if second == 6070 { 61.0 } else { 1.0 });
        }
        let fine = Window::ending(6072, 3, 6120);
        assert_eq!(table.read("latency", fine), [Some(1.0), Some(61.0), Some(1.0)]);
        add(&mut table, 20_000, 1.0);
        let coarse = Window::ending(6180, 180, 20_000);
        assert_eq!(table.read("latency", coarse), [Some(1.0), Some(61.0), None]);
        assert_eq!(table.read("rate", coarse), [Some(1.0), Some(2.0), None]);
        add(&mut table, 6120 + 86_400, 1.0);
        assert_eq!(table.read("latency", coarse), [None; 3]);
    }

    #[test]
    fn a_pause_shows_no_values_of_the_hour_before() {
        let mut table = SeriesTable::default();
        for second in [100, 101, 102, 3700, 3703] {
            add(&mut table, second, 5.0);
        }
        let values = table.read("rate", Window::ending(3704, 4, 3704));
        assert_eq!(values, [Some(5.0), None, None, Some(5.0)]);
    }

    #[test]
    fn a_window_has_few_columns_and_may_begin_before_the_machine_started() {
        let mut table = SeriesTable::default();
        add(&mut table, 9, 5.0);
        for span_s in [1, 300, 301, 3600, 3601, 86_400] {
            let window = Window::ending(10, span_s, 10);
            let values = table.read("rate", window);
            assert!(values.len() as u64 <= COLUMNS_MAX, "{window:?}");
            assert!(window.step_s * window.columns >= span_s.cast_signed(), "{window:?}");
            assert_eq!(values.iter().flatten().count(), 1, "{window:?}");
            assert_eq!(values.last(), Some(&Some(5.0)), "{window:?}");
        }
    }

    #[test]
    fn series_beyond_the_limit_are_dropped() {
        let mut table = SeriesTable::default();
        let values = (0..=SERIES_MAX).map(|name| (name.to_string(), Summary::Mean, 1.0)).collect();
        table.add(Sample { second: 1, values });
        assert_eq!(table.names().count(), SERIES_MAX);
    }
}
