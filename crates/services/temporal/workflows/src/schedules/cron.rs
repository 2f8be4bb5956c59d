//! Cron expressions and calendars in words, as structured calendars.

use crate::events::{duration, millis};
use temporal_api::schedule::v1::{
    CalendarSpec, IntervalSpec, Range, ScheduleSpec, StructuredCalendarSpec,
};

/// Calendars and intervals of a schedule. The leader looks through all of them for its next time.
const PARTS_MAX: usize = 1000;

/// One field of a calendar: its name, its least and greatest value, and names for values.
struct Field {
    name: &'static str,
    least: i32,
    greatest: i32,
    names: &'static [&'static str],
}

const fn field(name: &'static str, least: i32, greatest: i32) -> Field {
    Field { name, least, greatest, names: &[] }
}

const SECOND: Field = field("second", 0, 59);
const MINUTE: Field = field("minute", 0, 59);
const HOUR: Field = field("hour", 0, 23);
const DAY: Field = field("day of month", 1, 31);
const MONTH: Field = Field {
    names: &["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"],
    ..field("month", 1, 12)
};
const YEAR: Field = field("year", 2000, 2100);
const WEEKDAY: Field = Field {
    names: &["sun", "mon", "tue", "wed", "thu", "fri", "sat"],
    // 7 is Sunday too.
    ..field("day of week", 0, 7)
};

type Parsed<T> = Result<T, String>;

impl Field {
    fn value(&self, text: &str) -> Parsed<i32> {
        let short = text.get(..3).unwrap_or_default().to_ascii_lowercase();
        if let Some(at) = self.names.iter().position(|name| *name == short) {
            return Ok(at as i32 + self.least);
        }
        let value = text.parse().ok().filter(|value| (self.least..=self.greatest).contains(value));
        value.ok_or_else(|| format!("{text:?} is no {}", self.name))
    }

    /// `*`, `x`, `x-z`, each with `/step`, and lists of them. An empty text is the default.
    fn ranges(&self, text: &str, default: &str) -> Parsed<Vec<Range>> {
        let text = if text.trim().is_empty() { default } else { text.trim() };
        let mut ranges = Vec::new();
        for part in text.split(',') {
            let (range, step) = part.split_once('/').unwrap_or((part, ""));
            let step = match step {
                "" => 0,
                step => step.parse().ok().filter(|step| *step > 0).ok_or("a step is no number")?,
            };
            let (start, end) = match range.split_once('-') {
                _ if ["*", "?"].contains(&range) => (self.least, self.greatest.min(self.last())),
                Some((start, end)) => match (self.value(start)?, self.value(end)?) {
                    // As in `fri-sun` or `22-0`.
                    (start @ 1.., 0) => (start, self.last() + 1),
                    range => range,
                },
                // With a step, it goes on to the end.
                None if step > 0 => (self.value(range)?, self.last()),
                None => (self.value(range)?, 0),
            };
            if end != 0 && end < start {
                return Err(format!("{range:?} ends before it begins"));
            }
            ranges.push(Range { start, end, step });
        }
        Ok(wrapped(ranges, self.last() + 1))
    }

    fn last(&self) -> i32 {
        if self.greatest == 7 { 6 } else { self.greatest }
    }
}

/// The value behind a field's last one stands for 0: the seventh day is Sunday.
fn wrapped(ranges: Vec<Range>, cycle: i32) -> Vec<Range> {
    let split = |range: Range| match range {
        Range { start, .. } if start == cycle => vec![Range::default()],
        Range { end, .. } if end != cycle => vec![range],
        Range { start, step, .. } if (cycle - start) % step.max(1) == 0 => {
            vec![Range { end: cycle - 1, ..range }, Range::default()]
        }
        _ => vec![Range { end: cycle - 1, ..range }],
    };
    ranges.into_iter().flat_map(split).collect()
}

fn structured(calendar: CalendarSpec) -> Parsed<StructuredCalendarSpec> {
    // An empty list of years stands for all.
    let year = match calendar.year.trim() {
        "" | "*" => Vec::new(),
        year => YEAR.ranges(year, "")?,
    };
    Ok(StructuredCalendarSpec {
        second: SECOND.ranges(&calendar.second, "0")?,
        minute: MINUTE.ranges(&calendar.minute, "0")?,
        hour: HOUR.ranges(&calendar.hour, "0")?,
        day_of_month: DAY.ranges(&calendar.day_of_month, "*")?,
        month: MONTH.ranges(&calendar.month, "*")?,
        year,
        day_of_week: WEEKDAY.ranges(&calendar.day_of_week, "*")?,
        comment: calendar.comment,
    })
}

/// `@every 90s/10s`: the interval and its phase.
fn interval(text: &str) -> Parsed<IntervalSpec> {
    let part = |text: &str| {
        let wrong = || format!("{text:?} is no duration like 90s, 5m, 12h or 1d");
        let (mut ms, mut digits) = (0_u64, String::new());
        for letter in text.trim().chars() {
            let unit = match letter {
                '0'..='9' => {
                    digits.push(letter);
                    continue;
                }
                's' => 1000,
                'm' => 60_000,
                'h' => 3_600_000,
                'd' => 86_400_000,
                _ => return Err(wrong()),
            };
            let count: u64 = std::mem::take(&mut digits).parse().map_err(|_| wrong())?;
            ms = count.checked_mul(unit).and_then(|more| ms.checked_add(more)).ok_or_else(wrong)?;
        }
        if digits.is_empty() && ms > 0 { Ok(ms) } else { Err(wrong()) }
    };
    let (interval, phase) = text.split_once('/').unwrap_or((text, ""));
    let phase = if phase.is_empty() { 0 } else { part(phase)? };
    Ok(IntervalSpec { interval: duration(part(interval)?), phase: duration(phase) })
}

/// What an expression means that names days of the month and weekdays.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Days {
    /// In schedules.
    Both,
    /// In a workflow's `cron_schedule`, as in cron itself.
    Either,
}

/// The times of a workflow's `cron_schedule`.
pub(crate) fn of_workflow(text: &str) -> Parsed<ScheduleSpec> {
    let mut spec = ScheduleSpec::default();
    add_with(&mut spec, text, Days::Either)?;
    Ok(spec)
}

/// Adds what a cron expression of a schedule says.
pub(crate) fn add(spec: &mut ScheduleSpec, text: &str) -> Parsed<()> {
    add_with(spec, text, Days::Both)
}

fn add_with(spec: &mut ScheduleSpec, text: &str, days: Days) -> Parsed<()> {
    let (text, comment) = text.split_once('#').unwrap_or((text, ""));
    let mut text = text.trim();
    for prefix in ["CRON_TZ=", "TZ="] {
        if let Some(rest) = text.strip_prefix(prefix) {
            let (zone, rest) = rest.split_once(' ').ok_or("a time zone without a time")?;
            if !spec.timezone_name.is_empty() && spec.timezone_name != zone {
                return Err("a schedule has one time zone".to_owned());
            }
            zone.clone_into(&mut spec.timezone_name);
            text = rest.trim();
            break;
        }
    }
    if let Some(every) = text.strip_prefix("@every ") {
        spec.interval.push(interval(every)?);
        return Ok(());
    }
    let text = match text {
        "@yearly" | "@annually" => "0 0 1 1 *",
        "@monthly" => "0 0 1 * *",
        "@weekly" => "0 0 * * 0",
        "@daily" | "@midnight" => "0 0 * * *",
        "@hourly" => "0 * * * *",
        text => text,
    };
    let words: Vec<&str> = text.split_whitespace().collect();
    let (second, rest, year) = match words.as_slice() {
        rest if rest.len() == 5 => ("0", rest, "*"),
        [rest @ .., year] if rest.len() == 5 => ("0", rest, *year),
        [second, rest @ .., year] if rest.len() == 5 => (*second, rest, *year),
        _ => return Err(format!("{text:?} has not 5, 6 or 7 fields")),
    };
    let mut calendar = structured(CalendarSpec {
        second: second.to_owned(),
        minute: rest[0].to_owned(),
        hour: rest[1].to_owned(),
        day_of_month: rest[2].to_owned(),
        month: rest[3].to_owned(),
        day_of_week: rest[4].to_owned(),
        year: year.to_owned(),
        comment: comment.trim().to_owned(),
    })?;
    let is_any = |field: &str| field.split(',').any(|part| ["*", "?", "*/1"].contains(&part));
    if days == Days::Either && !is_any(rest[2]) && !is_any(rest[4]) {
        let day_of_month = DAY.ranges("*", "")?;
        spec.structured_calendar.push(StructuredCalendarSpec { day_of_month, ..calendar.clone() });
        calendar.day_of_week = WEEKDAY.ranges("*", "")?;
    }
    spec.structured_calendar.push(calendar);
    Ok(())
}

/// Replaces words by structured calendars, in which a schedule is described.
pub(crate) fn compile(mut spec: ScheduleSpec) -> Parsed<ScheduleSpec> {
    let included = spec.cron_string.len() + spec.calendar.len() + spec.structured_calendar.len();
    let excluded = spec.exclude_calendar.len() + spec.exclude_structured_calendar.len();
    if included + excluded + spec.interval.len() > PARTS_MAX {
        return Err(format!("a schedule has at most {PARTS_MAX} calendars and intervals"));
    }
    for text in std::mem::take(&mut spec.cron_string) {
        add(&mut spec, &text).map_err(|why| format!("cron {text:?}: {why}"))?;
    }
    for calendar in std::mem::take(&mut spec.calendar) {
        spec.structured_calendar.push(structured(calendar)?);
    }
    let excluded = std::mem::take(&mut spec.exclude_calendar);
    for calendar in excluded {
        spec.exclude_structured_calendar.push(structured(calendar)?);
    }
    if spec.interval.iter().any(|every| millis(every.interval.as_ref()) < 1000) {
        return Err("an interval has at least one second".to_owned());
    }
    Ok(spec)
}

/// The specification with the end and the step of each range, which SDKs expect in descriptions.
pub(crate) fn spelled_out(mut spec: ScheduleSpec) -> ScheduleSpec {
    for one in spec.structured_calendar.iter_mut().chain(&mut spec.exclude_structured_calendar) {
        let StructuredCalendarSpec {
            second,
            minute,
            hour,
            day_of_month,
            month,
            year,
            day_of_week,
            ..
        } = one;
        for range in
            [second, minute, hour, day_of_month, month, year, day_of_week].into_iter().flatten()
        {
            (range.end, range.step) = (range.end.max(range.start), range.step.max(1));
        }
    }
    spec
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compiled(text: &str) -> Parsed<ScheduleSpec> {
        let mut spec = ScheduleSpec::default();
        add(&mut spec, text)?;
        Ok(spec)
    }

    #[test]
    fn expressions_become_ranges() {
        let spec =
            compiled("CRON_TZ=Europe/Berlin 30 2-4 */10 jan,3 mon-7 # early").expect("right");
        assert_eq!(spec.timezone_name, "Europe/Berlin");
        let calendar = &spec.structured_calendar[0];
        let of = |ranges: &[Range]| {
            ranges.iter().map(|range| (range.start, range.end, range.step)).collect::<Vec<_>>()
        };
        assert_eq!(of(&calendar.second), [(0, 0, 0)]);
        assert_eq!(of(&calendar.minute), [(30, 0, 0)]);
        assert_eq!(of(&calendar.hour), [(2, 4, 0)]);
        assert_eq!(of(&calendar.day_of_month), [(1, 31, 10)]);
        assert_eq!(of(&calendar.month), [(1, 0, 0), (3, 0, 0)]);
        assert_eq!(of(&calendar.day_of_week), [(1, 6, 0), (0, 0, 0)]);
        assert_eq!(calendar.comment, "early");
        let nights = &compiled("0 22-0 * * fri-sun").expect("right").structured_calendar[0];
        assert_eq!(of(&nights.hour), [(22, 23, 0), (0, 0, 0)]);
        assert_eq!(of(&nights.day_of_week), [(5, 6, 0), (0, 0, 0)]);
    }

    #[test]
    fn intervals_and_years_are_understood() {
        let every = &compiled("@every 1h30m/5m").expect("right").interval[0];
        let found = [&every.interval, &every.phase].map(|part| millis(part.as_ref()));
        assert_eq!(found, [5_400_000, 300_000]);
        assert_eq!(
            compiled("0 0 1 1 * 2027").expect("right").structured_calendar[0].year[0].start,
            2027
        );
        assert_eq!(
            compiled("5 0 0 1 1 * *").expect("right").structured_calendar[0].second[0].start,
            5
        );
    }

    #[test]
    fn mistakes_are_named() {
        for (text, why) in [
            ("61 * * * *", "is no minute"),
            ("* * *", "5, 6 or 7 fields"),
            ("5-1 * * * *", "ends before it begins"),
            ("* * * * */0", "a step is no number"),
            ("@every 5 parsecs", "is no duration"),
            ("@every 0s", "is no duration"),
            ("TZ=UTC", "without a time"),
        ] {
            let said = compiled(text).expect_err(text);
            assert!(said.contains(why), "{text}: {said}");
        }
    }
}
