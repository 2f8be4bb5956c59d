//! When a schedule fires next.
//!
//! A calendar that names its hours fires once a day for each of them: if clocks are put forward
//! past it, at the first moment after the gap, and if that hour comes twice, the first time.
//! Calendars for every hour and intervals go straight through.
//!
//! Fields are sets of bits, so a search takes a step for each month. Excluded times are passed one
//! after the other. If there are too many, the search says how far it has come ([`Next::After`]).

use crate::events::millis;
use jiff::civil::{Date, DateTime};
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{Timestamp, ToSpan};
use prost::Message;
use std::cell::Cell;
use structures::frame;
use temporal_api::schedule::v1::{IntervalSpec, Range, ScheduleSpec, StructuredCalendarSpec};

/// Years that are looked through for the next match. The same weekday of a leap day takes 40.
const YEARS_MAX: usize = 41;
/// Steps after which a search passes no further excluded time. One takes about 100 ns.
pub(crate) const STEPS_MAX: usize = 200_000;
const STEP_FUEL: usize = 8;
/// Searches of that length for the times within a range of dates.
const SEARCHES_MAX: usize = 15;

/// A specification with its time zone.
pub(crate) struct Calendar {
    included: Vec<Pattern>,
    excluded: Vec<Pattern>,
    intervals: Vec<IntervalSpec>,
    begins_ms: u64,
    ends_ms: u64,
    zone: TimeZone,
    /// Of all searches so far.
    steps: Cell<usize>,
}

/// What a search has found. Times are dates in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    At(u64),
    /// Everything up to this time is excluded. Another search can go on from there.
    After(u64),
    Never,
}

/// The values below 64 that a field takes.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Values(u64);

impl Values {
    fn of(ranges: &[Range], limit: i64) -> Values {
        let mut bits = 0;
        for range in ranges {
            let (start, step) = (i64::from(range.start), i64::from(range.step.max(1)));
            let end = i64::from(range.end).max(start).min(limit - 1);
            let first = if start < 0 { start.rem_euclid(step) } else { start };
            (first..=end).step_by(step as usize).for_each(|value| bits |= 1 << value);
        }
        Values(bits)
    }

    fn has(self, value: i8) -> bool {
        self.0 >> value & 1 != 0
    }

    fn count(self) -> u32 {
        self.0.count_ones()
    }

    /// The values from this one on, in order.
    fn from(self, least: i8) -> impl Iterator<Item = i8> {
        let mut left = self.0 >> least << least;
        std::iter::from_fn(move || {
            let next = (left != 0).then(|| left.trailing_zeros() as i8);
            left &= left.wrapping_sub(1);
            next
        })
    }
}

/// One calendar of a specification.
struct Pattern {
    seconds: Values,
    minutes: Values,
    hours: Values,
    days: Values,
    weekdays: Values,
    months: Values,
    /// Empty for all.
    years: Vec<Range>,
    /// After which time it was searched last, and its next one then.
    found: Cell<Option<(u64, Option<u64>)>>,
}

impl Pattern {
    fn of(calendar: &StructuredCalendarSpec) -> Pattern {
        Pattern {
            seconds: Values::of(&calendar.second, 60),
            minutes: Values::of(&calendar.minute, 60),
            hours: Values::of(&calendar.hour, 24),
            days: Values::of(&calendar.day_of_month, 32),
            weekdays: Values::of(&calendar.day_of_week, 7),
            months: Values::of(&calendar.month, 13),
            years: calendar.year.clone(),
            found: Cell::new(None),
        }
    }

    /// The first of its years from this one on.
    fn year_from(&self, year: i16) -> Option<i16> {
        if self.years.is_empty() {
            return Some(year);
        }
        let first = |range: &Range| {
            let (start, step) = (i64::from(range.start), i64::from(range.step.max(1)));
            let first = start + ((i64::from(year) - start).max(0) + step - 1) / step * step;
            (first <= i64::from(range.end).max(start)).then_some(first)
        };
        i16::try_from(self.years.iter().filter_map(first).min()?).ok()
    }

    /// Its days in the month that begins with this date.
    fn days_in(&self, first: Date) -> Values {
        let weeks = self.weekdays.0 * 0b1_0000001_0000001_0000001_0000001_0000001_0000001;
        let by_weekday = weeks >> first.weekday().to_sunday_zero_offset() << 1;
        Values(self.days.0 & by_weekday & ((2 << first.days_in_month()) - 1))
    }

    fn has(&self, time: DateTime) -> bool {
        self.seconds.has(time.second())
            && self.minutes.has(time.minute())
            && self.hours.has(time.hour())
            && self.months.has(time.month())
            && self.days_in(time.date().first_of_month()).has(time.day())
            && self.year_from(time.year()) == Some(time.year())
    }
}

impl Calendar {
    /// The error says what is wrong.
    pub(crate) fn new(spec: &ScheduleSpec) -> Result<Calendar, String> {
        let name = spec.timezone_name.as_str();
        let zone = if !spec.timezone_data.is_empty() {
            TimeZone::tzif(name, &spec.timezone_data)
                .map_err(|error| format!("timezone_data: {error}"))?
        } else if name.is_empty() {
            TimeZone::UTC
        } else {
            TimeZone::get(name).map_err(|_| format!("there is no time zone {name:?}"))?
        };
        let calendar = Calendar {
            included: spec.structured_calendar.iter().map(Pattern::of).collect(),
            excluded: spec.exclude_structured_calendar.iter().map(Pattern::of).collect(),
            intervals: spec.interval.clone(),
            begins_ms: bound(spec.start_time.as_ref()).unwrap_or(0),
            ends_ms: bound(spec.end_time.as_ref()).unwrap_or(u64::MAX),
            zone,
            steps: Cell::new(0),
        };
        calendar.count(spec.encoded_len() / STEP_FUEL);
        Ok(calendar)
    }

    /// The steps of all searches so far.
    pub(crate) fn steps(&self) -> usize {
        self.steps.get()
    }

    fn count(&self, steps: usize) {
        self.steps.set(self.steps.get() + steps);
        // The frame drops the result of a request that it has ended. Searches only have to end.
        if frame::charge(steps * STEP_FUEL).is_err() {
            self.steps.set(self.steps.get() + STEPS_MAX * SEARCHES_MAX);
        }
    }

    /// Searches the first time after this date.
    pub(crate) fn next(&self, after_ms: u64) -> Next {
        let mut after_ms = after_ms.max(self.begins_ms.saturating_sub(1));
        let last_step = self.steps() + STEPS_MAX;
        while self.steps() < last_step {
            self.count(1 + self.included.len() + self.intervals.len());
            let calendars = self.included.iter().filter_map(|one| self.next_known(one, after_ms));
            let intervals = self.intervals.iter().filter_map(|every| next_of(every, after_ms));
            let next_ms = calendars.chain(intervals).min().filter(|at_ms| *at_ms <= self.ends_ms);
            let Some(next_ms) = next_ms else { return Next::Never };
            match self.excluded_until(next_ms) {
                Some(until_ms) => after_ms = until_ms.max(next_ms),
                None => return Next::At(next_ms),
            }
        }
        Next::After(after_ms)
    }

    /// The first time after a date and up to another one. The error says that the searches of this
    /// calendar have passed too many excluded times.
    pub(crate) fn next_until(&self, mut after_ms: u64, end_ms: u64) -> Result<Option<u64>, String> {
        while self.steps() < SEARCHES_MAX * STEPS_MAX {
            match self.next(after_ms) {
                Next::At(next_ms) if next_ms <= end_ms => return Ok(Some(next_ms)),
                Next::After(passed_ms) if passed_ms < end_ms => after_ms = passed_ms,
                _ => return Ok(None),
            }
        }
        Err("the schedule has too many times to look at; ask for less time at once".to_owned())
    }

    /// The times after a date, as far as one search finds each.
    pub(crate) fn times(&self, mut after_ms: u64) -> impl Iterator<Item = u64> {
        std::iter::from_fn(move || {
            let Next::At(next_ms) = self.next(after_ms) else { return None };
            after_ms = next_ms;
            Some(next_ms)
        })
    }

    /// The last moment of the excluded day, hour, minute or second that has this one. `None` if it
    /// is not excluded.
    fn excluded_until(&self, at_ms: u64) -> Option<u64> {
        if self.excluded.is_empty() {
            return None;
        }
        self.count(self.excluded.iter().map(|pattern| 1 + pattern.years.len() / 8).sum());
        let at = Timestamp::from_millisecond(at_ms as i64).ok()?;
        let local = self.zone.to_datetime(at);
        let until = |pattern: &Pattern| {
            let (minute, second) = (local.minute() as u64, local.second() as u64);
            if pattern.seconds.count() < 60 {
                return at_ms;
            }
            if pattern.minutes.count() < 60 {
                return at_ms + (60 - second) * 1000 - 1;
            }
            // Days can be longer or shorter, by the time zone.
            let midnight = local.date().tomorrow().ok().filter(|_| pattern.hours.count() == 24);
            let midnight = midnight.and_then(|date| self.moments(date.at(0, 0, 0, 0), true)[0]);
            let hour_ms = at_ms + (3600 - minute * 60 - second) * 1000;
            midnight.map_or(hour_ms, |at| at.as_millisecond() as u64) - 1
        };
        self.excluded.iter().filter(|pattern| pattern.has(local)).map(until).max()
    }

    /// A pattern is searched again only when its next time has passed.
    fn next_known(&self, pattern: &Pattern, after_ms: u64) -> Option<u64> {
        if let Some((searched_ms, next_ms)) = pattern.found.get()
            && (searched_ms..next_ms.unwrap_or(u64::MAX)).contains(&after_ms)
        {
            return next_ms;
        }
        let next = self.next_of(pattern, after_ms);
        let next_ms = next.and_then(|next| u64::try_from(next.as_millisecond()).ok());
        pattern.found.set(Some((after_ms, next_ms)));
        next_ms
    }

    fn next_of(&self, pattern: &Pattern, after_ms: u64) -> Option<Timestamp> {
        if [pattern.seconds, pattern.minutes, pattern.hours].contains(&Values(0)) {
            return None;
        }
        let after = Timestamp::from_millisecond(after_ms as i64).ok()?;
        // Where clocks change, the same local time may have passed an hour ago already.
        let (before, behind) = (after - 3.hours(), after.checked_add(3.hours()).ok()?);
        let is_plain = self.zone.to_offset(before) == self.zone.to_offset(behind);
        let passed = self.zone.to_datetime(if is_plain { after } else { before });
        let mut year = passed.year() - 1;
        for _ in 0..YEARS_MAX {
            self.count(4 + pattern.years.len() / 8);
            year = pattern.year_from(year.checked_add(1)?)?;
            for month in pattern.months.from(if year == passed.year() { passed.month() } else { 1 })
            {
                self.count(1);
                let first = Date::new(year, month, 1).ok()?;
                let is_passed = first <= passed.date();
                for day in pattern.days_in(first).from(if is_passed { passed.day() } else { 1 }) {
                    let date = Date::new(year, month, day).ok()?;
                    if let Some(found) = self.in_day(pattern, date, passed, after) {
                        return Some(found);
                    }
                }
            }
        }
        None
    }

    /// The first match within a day, after a moment. Local times before `passed` are not after it.
    fn in_day(
        &self,
        pattern: &Pattern,
        date: Date,
        passed: DateTime,
        after: Timestamp,
    ) -> Option<Timestamp> {
        let mut first: Option<Timestamp> = None;
        let first_hour = if date == passed.date() { passed.hour() } else { 0 };
        for hour in pattern.hours.from(first_hour) {
            let is_passed = date == passed.date() && hour == first_hour;
            for minute in pattern.minutes.from(if is_passed { passed.minute() } else { 0 }) {
                let local = date.at(hour, minute, 0, 0);
                first = [first, self.in_minute(pattern, local, after)].into_iter().flatten().min();
                // Later local times are later, but for those that come twice.
                let offset = self.zone.to_ambiguous_timestamp(local).offset();
                if first.is_some() && matches!(offset, AmbiguousOffset::Unambiguous { .. }) {
                    return first;
                }
            }
        }
        first
    }

    /// The first match within the minute that begins at a local time, after a moment.
    fn in_minute(&self, pattern: &Pattern, local: DateTime, after: Timestamp) -> Option<Timestamp> {
        self.count(2);
        let moments = self.moments(local, pattern.hours.count() < 24).into_iter().flatten();
        if matches!(self.zone.to_ambiguous_timestamp(local).offset(), AmbiguousOffset::Gap { .. }) {
            return moments.filter(|at| *at > after).min();
        }
        let first_after = |begins: Timestamp| {
            let least = (after.as_second() + 1 - begins.as_second()).clamp(0, 60) as i8;
            let second = pattern.seconds.from(least).next()?;
            Timestamp::from_second(begins.as_second() + i64::from(second)).ok()
        };
        moments.filter_map(first_after).min()
    }

    /// When clocks show this time: once, twice or never.
    fn moments(&self, local: DateTime, names_hours: bool) -> [Option<Timestamp>; 2] {
        let found = self.zone.to_ambiguous_timestamp(local);
        match found.offset() {
            AmbiguousOffset::Unambiguous { .. } => [found.compatible().ok(), None],
            AmbiguousOffset::Fold { before, after } => {
                let second = after.to_timestamp(local).ok().filter(|_| !names_hours);
                [before.to_timestamp(local).ok(), second]
            }
            AmbiguousOffset::Gap { after, .. } if names_hours => {
                let earlier = after.to_timestamp(local).ok();
                let change = earlier.and_then(|earlier| self.zone.following(earlier).next());
                [change.map(|change| change.timestamp()), None]
            }
            AmbiguousOffset::Gap { .. } => [None, None],
        }
    }
}

fn bound(at: Option<&prost_types::Timestamp>) -> Option<u64> {
    let at = at?;
    u64::try_from(at.seconds).ok()?.checked_mul(1000)?.checked_add(at.nanos as u64 / 1_000_000)
}

fn next_of(every: &IntervalSpec, after_ms: u64) -> Option<u64> {
    // Both are whole seconds.
    let interval_ms = millis(every.interval.as_ref()) / 1000 * 1000;
    let phase_ms = millis(every.phase.as_ref()) / 1000 * 1000 % interval_ms.max(1);
    if interval_ms == 0 {
        return None;
    }
    let passed = (after_ms + interval_ms - phase_ms) / interval_ms;
    Some(passed * interval_ms + phase_ms)
}

/// How much later than its time a schedule fires: the same on every leader, and before the next
/// time.
pub(crate) fn jitter_ms(spec: &ScheduleSpec, id: &str, at_ms: u64, next_ms: Option<u64>) -> u64 {
    let jitter_ms = millis(spec.jitter.as_ref()).min(next_ms.map_or(u64::MAX, |next| next - at_ms));
    if jitter_ms == 0 {
        return 0;
    }
    hash(id.bytes().chain(at_ms.to_be_bytes())) % jitter_ms
}

/// FNV-1a, which is the same in every build.
pub(crate) fn hash(bytes: impl Iterator<Item = u8>) -> u64 {
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedules::cron::add;

    fn fires(cron: &str, after: &str, count: usize) -> Vec<String> {
        let mut spec = ScheduleSpec::default();
        add(&mut spec, cron).expect(cron);
        let calendar = Calendar::new(&spec).expect(cron);
        let after: Timestamp = after.parse().expect("a time");
        let mut at_ms = after.as_millisecond() as u64;
        let mut found = Vec::new();
        while found.len() < count {
            let Next::At(next_ms) = calendar.next(at_ms) else { break };
            assert!(next_ms > at_ms);
            at_ms = next_ms;
            let at = Timestamp::from_millisecond(at_ms as i64).expect("in range");
            found.push(at.to_string());
        }
        found
    }

    #[test]
    fn common_expressions_fire_in_order() {
        let found = fires("*/20 9-10 * * mon-fri", "2026-12-25T09:50:00Z", 5);
        let expected = ["25T10:00", "25T10:20", "25T10:40", "28T09:00", "28T09:20"];
        assert_eq!(found, expected.map(|at| format!("2026-12-{at}:00Z")));
        assert_eq!(fires("0 0 29 2 mon", "2026-01-01T00:00:00Z", 1), ["2044-02-29T00:00:00Z"]);
        assert!(fires("0 0 30 2 *", "2026-01-01T00:00:00Z", 1).is_empty());
        let every = fires("@every 90s/10s", "2026-01-01T00:00:10Z", 2);
        assert_eq!(every, ["2026-01-01T00:01:40Z", "2026-01-01T00:03:10Z"]);
    }

    #[test]
    fn named_hours_fire_once_on_days_with_changed_clocks() {
        // Clocks go from 2:00 to 3:00 on 28 March 2027, and from 3:00 to 2:00 on 31 October.
        let gap = fires("TZ=Europe/Berlin 30 2 * * *", "2027-03-27T02:00:00Z", 2);
        assert_eq!(gap, ["2027-03-28T01:00:00Z", "2027-03-29T00:30:00Z"]);
        let fold = fires("TZ=Europe/Berlin 30 2 * * *", "2027-10-30T12:00:00Z", 2);
        assert_eq!(fold, ["2027-10-31T00:30:00Z", "2027-11-01T01:30:00Z"]);
        // Half an hour, and at midnight.
        let howe = fires("TZ=Australia/Lord_Howe 15 2 * * *", "2026-10-02T20:00:00Z", 2);
        assert_eq!(howe.len(), 2);
        let cairo = fires("TZ=Africa/Cairo 30 0 * * *", "2026-04-22T23:00:00Z", 3);
        let expected = ["2026-04-23T22:00:00Z", "2026-04-24T21:30:00Z", "2026-04-25T21:30:00Z"];
        assert_eq!(cairo, expected);
    }

    /// Trap: there are more excluded seconds in a weekend than are looked at.
    #[test]
    fn excluded_days_are_passed_as_a_whole() {
        let weekend = |spec: &mut ScheduleSpec| {
            let mut excluded = ScheduleSpec::default();
            add(&mut excluded, "* * * * * sat,sun *").expect("it is an expression");
            spec.exclude_structured_calendar = excluded.structured_calendar;
        };
        for every in ["* * * * * * *", "@every 1s"] {
            let mut spec = ScheduleSpec::default();
            add(&mut spec, &format!("TZ=Europe/Berlin {every}")).expect("it is an expression");
            weekend(&mut spec);
            let calendar = Calendar::new(&spec).expect("it is one");
            let next = |after: &str| {
                let after: Timestamp = after.parse().expect("a time");
                let next =
                    calendar.times(after.as_millisecond() as u64).next().expect("there are more");
                Timestamp::from_millisecond(next as i64).expect("in range").to_string()
            };
            // Clocks change on this Sunday.
            assert_eq!(next("2027-03-26T22:59:58Z"), "2027-03-26T22:59:59Z", "{every}");
            assert_eq!(next("2027-03-26T22:59:59Z"), "2027-03-28T22:00:00Z", "{every}");
        }
    }

    /// Trap: every minute is excluded, and other calendars never match.
    #[test]
    fn a_search_is_bounded_and_can_go_on() {
        let mut spec = ScheduleSpec::default();
        add(&mut spec, "* * * * * 2026").expect("it is an expression");
        spec.exclude_structured_calendar = std::mem::take(&mut spec.structured_calendar);
        for text in ["0 0 30 2 *"; 100].into_iter().chain(["* * * * *"]) {
            add(&mut spec, text).expect(text);
        }
        let calendar = Calendar::new(&spec).expect("it is one");
        let ms = |text: &str| text.parse::<Timestamp>().expect(text).as_millisecond() as u64;
        let (mut next, mut searches) = (Next::After(ms("2026-12-25T00:00:00Z")), 0);
        while let Next::After(after_ms) = next {
            (next, searches) = (calendar.next(after_ms), searches + 1);
            assert!(calendar.steps() < searches * (STEPS_MAX + 1000));
        }
        assert_eq!((next, searches > 1), (Next::At(ms("2027-01-01T00:00:00Z")), true));
        assert_eq!(fires("0 0 1 1 * 2099", "2026-01-01T00:00:00Z", 2), ["2099-01-01T00:00:00Z"]);
    }

    proptest::proptest! {
        /// Against a look at each minute.
        #[test]
        fn the_first_match_is_found(
            text in "(\\*|7|0-59/20) (\\*|3|22-23) (\\*|31|2-28/9) (\\*|1-12/2) (\\*|0|2-4)",
            after in 1_700_000_000..1_900_000_000_i64,
        ) {
            let mut spec = ScheduleSpec::default();
            add(&mut spec, &text).expect("it is an expression");
            let fields = &spec.structured_calendar[0];
            let has = |ranges: &[Range], value: i8| ranges.iter().any(|range| {
                let values = range.start..=range.end.max(range.start);
                values.step_by(range.step.max(1) as usize).any(|one| one == i32::from(value))
            });
            let mut second = (after / 60 + 1) * 60;
            loop {
                let at = Timestamp::from_second(second).expect("in range");
                let at = TimeZone::UTC.to_datetime(at);
                let is_day = has(&fields.month, at.month())
                    && has(&fields.day_of_month, at.day())
                    && has(&fields.day_of_week, at.weekday().to_sunday_zero_offset());
                if is_day && has(&fields.hour, at.hour()) && has(&fields.minute, at.minute()) {
                    break;
                }
                second = if is_day { second + 60 } else { (second / 86_400 + 1) * 86_400 };
            }
            let next = Calendar::new(&spec).expect("it is one").next(after as u64 * 1000 + 500);
            assert_eq!(next, Next::At(second as u64 * 1000));
        }
    }

    #[test]
    fn every_hour_goes_straight_through() {
        let gap = fires("TZ=Europe/Berlin 30 * * * *", "2027-03-27T23:45:00Z", 3);
        let expected = ["2027-03-28T00:30:00Z", "2027-03-28T01:30:00Z", "2027-03-28T02:30:00Z"];
        assert_eq!(gap, expected);
        let fold = fires("TZ=Europe/Berlin 30 * * * *", "2027-10-30T23:45:00Z", 3);
        let expected = ["2027-10-31T00:30:00Z", "2027-10-31T01:30:00Z", "2027-10-31T02:30:00Z"];
        assert_eq!(fold, expected);
    }
}
