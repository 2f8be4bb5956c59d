//! Reads a time as people, `date`, databases and logs write it.
//!
//! The words may come in any order. Nothing is guessed: a missing or ambiguous zone could be hours
//! off, so the error names it.

use jiff::Timestamp;
use jiff::civil::{Date, Time};
use jiff::tz::{AmbiguousOffset, TimeZone};

const EXAMPLE: &str = "as in 2026-12-29T14:03:10Z";
const MONTHS: &str =
    "january february march april may june july august september october november december";
const WEEKDAYS: &str = "monday tuesday wednesday thursday friday saturday sunday";

/// Abbreviations of zones, and their offsets in minutes.
const ABBREVIATIONS: [(&str, i32); 22] = [
    ("hst", -600),
    ("akst", -540),
    ("pst akdt", -480),
    ("mst pdt", -420),
    ("mdt", -360),
    ("est cdt", -300),
    ("edt", -240),
    ("nst", -210),
    ("adt brt", -180),
    ("z ut utc gmt wet", 0),
    ("cet mez bst west wat", 60),
    ("cest mesz eet sast cat", 120),
    ("eest msk eat idt", 180),
    ("pkt", 300),
    ("wib", 420),
    ("hkt sgt awst", 480),
    ("jst kst", 540),
    ("acst", 570),
    ("aest", 600),
    ("aedt", 660),
    ("nzst", 720),
    ("nzdt", 780),
];
const AMBIGUOUS: [(&str, &str); 3] = [
    ("cst", "America/Chicago (-06:00) or Asia/Shanghai (+08:00)"),
    ("ist", "Asia/Kolkata (+05:30), Asia/Jerusalem (+02:00) or Europe/Dublin (+01:00)"),
    ("ast", "America/Halifax (-04:00) or Asia/Riyadh (+03:00)"),
];

/// Milliseconds since 1970. The error is a sentence.
pub(super) fn time_ms(text: &str, now_ms: u64) -> Result<u64, String> {
    let text = text.trim();
    if let Some(ago) = text.strip_suffix(" ago") {
        let wrong = || format!("{ago:?} is no duration such as 90s or 5 minutes");
        return Ok(now_ms.saturating_sub(duration_ms(ago).ok_or_else(wrong)?));
    }
    if let Some(seconds) = text.strip_prefix('@') {
        let wrong = || "@ is followed by the seconds since 1970".to_owned();
        return duration_ms(&format!("{seconds}s")).ok_or_else(wrong);
    }
    let millisecond = match text.parse::<Timestamp>() {
        Ok(time) => time.as_millisecond(),
        Err(_) => Fields::of(text)?.millisecond()?,
    };
    Ok(millisecond.try_into().unwrap_or(0))
}

fn duration_ms(text: &str) -> Option<u64> {
    let short = match text.split_once(' ') {
        Some((number, unit)) => {
            let known = ["second", "sec", "minute", "min", "hour", "day"];
            known
                .contains(&unit.trim_end_matches('s'))
                .then(|| format!("{number}{}", &unit[..1]))?
        }
        None => text.to_owned(),
    };
    node::long_duration(&short)?.as_millis().try_into().ok()
}

#[derive(Default)]
struct Fields {
    year: Option<i16>,
    month: Option<i8>,
    day: Option<i8>,
    /// Monday is 1.
    weekday: Option<i8>,
    time: Option<Time>,
    is_afternoon: Option<bool>,
    /// Minutes east of Greenwich.
    offset: Option<i32>,
    /// A zone's name or abbreviation.
    zone: Option<String>,
}

fn set<T: PartialEq>(field: &mut Option<T>, value: T) -> Option<()> {
    field.as_ref().is_none_or(|known| *known == value).then(|| *field = Some(value))
}

/// The position, from 1, of the name that begins with this word.
fn position_in(names: &str, word: &str) -> Option<i8> {
    (1..)
        .zip(names.split(' '))
        .find(|(_, name)| word.len() >= 3 && name.starts_with(word))
        .map(|it| it.0)
}

impl Fields {
    fn of(text: &str) -> Result<Fields, String> {
        // JavaScript describes the offset once more in parentheses.
        let text = text.split_once(" (").map_or(text, |(before, _)| before);
        let mut fields = Fields::default();
        for word in text.split([' ', '\t', '[', ']']).map(|word| word.trim_matches(',')) {
            if let Some([first, second, year]) = numbers(word, '/')
                && first != second
                && first.max(second) <= 12
                && year > 31
            {
                return Err(format!(
                    "{word} can begin with the day or the month: write it {EXAMPLE}"
                ));
            }
            let wrong =
                || format!("cannot read {word:?} as a part of this time; write it {EXAMPLE}");
            fields.add(&word.to_ascii_lowercase()).ok_or_else(wrong)?;
        }
        Ok(fields)
    }

    fn add(&mut self, word: &str) -> Option<()> {
        match word.chars().next() {
            None => Some(()),
            Some('+' | '-') => set(&mut self.offset, offset_minutes(word)?),
            Some('0'..='9') => self.add_digits(word),
            Some(_) => self.add_name(word.trim_end_matches('.')),
        }
    }

    fn add_name(&mut self, word: &str) -> Option<()> {
        let offset = ["utc", "gmt"].iter().find_map(|it| offset_minutes(word.strip_prefix(it)?));
        match (word, position_in(MONTHS, word), position_in(WEEKDAYS, word)) {
            ("at", ..) => Some(()),
            ("am" | "a.m" | "pm" | "p.m", ..) => set(&mut self.is_afternoon, word.starts_with('p')),
            (_, Some(month), _) => set(&mut self.month, month),
            (_, _, Some(weekday)) => set(&mut self.weekday, weekday),
            _ if offset.is_some() => set(&mut self.offset, offset?),
            _ => set(&mut self.zone, word.to_owned()),
        }
    }

    fn add_digits(&mut self, word: &str) -> Option<()> {
        let digits = word.find(|it: char| !it.is_ascii_digit()).unwrap_or(word.len());
        let (number, rest) = word.split_at(digits);
        match rest {
            "" if digits == 4 => set(&mut self.year, number.parse().ok()?),
            "" | "." | "st" | "nd" | "rd" | "th" => set(&mut self.day, number.parse().ok()?),
            "am" | "pm" => self.add(&format!("{number}:00{rest}")),
            _ if rest.starts_with(':') => {
                let end = word.find(|it: char| !it.is_ascii_digit() && !":.,".contains(it));
                let (time, zone) = word.split_at(end.unwrap_or(word.len()));
                let padding = if digits == 1 { "0" } else { "" };
                set(&mut self.time, format!("{padding}{time}").parse().ok()?)?;
                self.add(zone)
            }
            _ => {
                let (date, time) = word.split_once(['t', '_']).unwrap_or((word, ""));
                self.add_date(date, rest.chars().next()?)?;
                self.add(time)
            }
        }
    }

    fn add_date(&mut self, text: &str, separator: char) -> Option<()> {
        let [year, month, day] = match (numbers(text, separator)?, separator) {
            (date @ [1000..=9999, ..], '-' | '/' | '.') => date,
            ([month @ 1..=12, day, year @ 1000..=9999], '/') => [year, month, day],
            ([day, month, year @ 1000..=9999], '/' | '.') => [year, month, day],
            _ => return None,
        };
        set(&mut self.year, year)?;
        set(&mut self.month, month.try_into().ok()?)?;
        set(&mut self.day, day.try_into().ok()?)
    }

    fn millisecond(&self) -> Result<i64, String> {
        let needs = |part: &str| format!("the time needs {part}, {EXAMPLE}");
        let (month, day) = self.month.zip(self.day).ok_or_else(|| needs("a date"))?;
        let year = self.year.ok_or_else(|| needs("a year"))?;
        let date = Date::new(year, month, day);
        let date = date.map_err(|_| format!("there is no day {year}-{month:02}-{day:02}"))?;
        if self.weekday.is_some_and(|it| it != date.weekday().to_monday_one_offset()) {
            return Err(format!("{date} is a {:?}", date.weekday()));
        }
        let time = self.time.ok_or_else(|| needs("a time of day"))?;
        let hour = match (self.is_afternoon, time.hour()) {
            (None, hour) => hour,
            (Some(is_afternoon), hour @ 1..=12) => hour % 12 + 12 * i8::from(is_afternoon),
            (Some(_), hour) => return Err(format!("the hour {hour} takes no AM or PM")),
        };
        let local = date.at(hour, time.minute(), time.second(), time.subsec_nanosecond());
        let offset = match (&self.zone, self.offset) {
            (None, None) => return Err(needs("a zone, such as UTC, +01:00 or Europe/Berlin")),
            (None, Some(minutes)) => minutes * 60,
            (Some(zone), None) => offset_of(zone, local)?,
            // `14:03 UTC +02:00` and the like must not be read in one of two ways.
            (Some(zone), Some(minutes)) => match offset_of(zone, local) {
                Ok(other) if other != minutes * 60 => {
                    return Err(format!("the offset contradicts {}", zone.to_uppercase()));
                }
                _ => minutes * 60,
            },
        };
        let as_utc = TimeZone::UTC.to_timestamp(local).map_err(|error| error.to_string())?;
        Ok(as_utc.as_millisecond() - i64::from(offset) * 1000)
    }
}

/// Seconds east of Greenwich.
fn offset_of(zone: &str, local: jiff::civil::DateTime) -> Result<i32, String> {
    let shown = zone.to_uppercase();
    if let Some(known) = ABBREVIATIONS.iter().find(|it| it.0.split(' ').any(|name| name == zone)) {
        return Ok(known.1 * 60);
    }
    if let Some((_, choices)) = AMBIGUOUS.iter().find(|it| it.0 == zone) {
        return Err(format!("{shown} can be {choices}: write the one that you mean"));
    }
    let unknown = |_| format!("{shown} is no known zone or month: write the time {EXAMPLE}");
    match TimeZone::get(zone).map_err(unknown)?.to_ambiguous_timestamp(local).offset() {
        AmbiguousOffset::Unambiguous { offset } => Ok(offset.seconds()),
        AmbiguousOffset::Fold { before, after } => {
            Err(format!("{local} occurs twice in that zone: write {before} or {after} instead"))
        }
        AmbiguousOffset::Gap { .. } => Err(format!("the clocks of that zone skip {local}")),
    }
}

fn numbers(text: &str, separator: char) -> Option<[i16; 3]> {
    let parts: Option<Vec<i16>> = text.split(separator).map(|part| part.parse().ok()).collect();
    parts?.try_into().ok()
}

/// Reads `+1`, `+01`, `+0530` and `-05:30`.
fn offset_minutes(text: &str) -> Option<i32> {
    let digits = text.strip_prefix(['+', '-'])?;
    let compact = || digits.split_at_checked(2).filter(|_| digits.len() == 4);
    let (hours, minutes) = digits.split_once(':').or_else(compact).unwrap_or((digits, "0"));
    let (hours, minutes) = (hours.parse::<u8>().ok()?, minutes.parse::<u8>().ok()?);
    let sign = if text.starts_with('-') { -1 } else { 1 };
    (hours < 24 && minutes < 60).then(|| sign * (i32::from(hours) * 60 + i32::from(minutes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-12-29T14:03:10Z.
    const INSTANT_MS: u64 = 1_798_552_990_000;

    #[test]
    fn one_instant_is_read_in_each_common_form() {
        for text in [
            "2026-12-29T14:03:10Z",
            "2026-12-29 14:03:10 +0000",
            "2026-12-29 14:03:10 GMT",
            "2026-12-29 15:03:10 CET",
            "2026-12-29 15:03:10 Europe/Berlin",
            "2026-12-29T15:03:10[Europe/Berlin]",
            "2026-12-29T15:03:10,000000001+01:00",
            "2026-12-29 15:03:10.0004 +0100 CET",
            "2026-12-29 19:33:10 +0530 IST",
            "2026-12-29 16:03:10 UTC+2",
            "2026/12/29 9:03:10 America/New_York",
            "29.12.2026, 15:03:10 MEZ",
            "12/29/2026, 6:03:10 AM PST",
            "29/12/2026 14:03:10 utc",
            "Tue Dec 29 14:03:10 UTC 2026",
            "Tue Dec 29 11:03:10 -03 2026",
            "Tue Dec 29 02:03:10 PM UTC 2026",
            "Tue 29 Dec 2026 03:03:10 PM CET",
            "Wed Dec 30 12:03:10 AM AEST 2026",
            "Tue, 29 Dec 2026 09:03:10 -0500",
            "Tue Dec 29 2026 15:03:10 GMT+0100 (Central European Standard Time)",
            "December 29th, 2026 at 2:03:10pm UTC",
            "@1798552990",
            "5 minutes ago",
            "300s ago",
        ] {
            assert_eq!(time_ms(text, INSTANT_MS + 300_000), Ok(INSTANT_MS), "{text}");
        }
        assert_eq!(time_ms("Thu Jan  1 00:00:01 UTC 1970", 0), Ok(1000));
    }

    #[test]
    fn the_error_names_what_is_missing_or_ambiguous() {
        for (text, why) in [
            ("2026-12-29T14:03:10", "needs a zone"),
            ("14:03 UTC", "needs a date"),
            ("Dec 29 14:03:10 UTC", "needs a year"),
            ("2026-12-29 UTC", "needs a time of day"),
            ("2026-12-29 14:03 CST", "America/Chicago (-06:00) or Asia/Shanghai"),
            ("2026-12-29 14:03 Mars/Olympus", "no known zone"),
            ("2026-10-25 02:30 Europe/Berlin", "occurs twice in that zone: write +02 or +01"),
            ("2026-03-29 02:30 Europe/Berlin", "skip"),
            ("03/04/2026 14:03 UTC", "the day or the month"),
            ("Mon Dec 29 14:03:10 UTC 2026", "is a Tuesday"),
            ("2026-12-29 14:03 +0200 CET", "contradicts CET"),
            ("2026-02-30 14:03 UTC", "no day"),
            ("2026-12-29 14:03 PM UTC", "no AM or PM"),
            ("2026-12-29 25:03 UTC", "cannot read \"25:03\""),
            ("2026-12-29 14:03 +1é1", "cannot read"),
            ("5 months ago", "no duration"),
        ] {
            let error = time_ms(text, INSTANT_MS).unwrap_err();
            assert!(error.contains(why), "{text}: {error}");
        }
    }
}
