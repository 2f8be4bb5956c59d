//! Time zones: what clocks show at a place, and when.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, TimeZone};

use super::date_time::{
    MICROS_PER_DAY, MICROS_PER_SECOND, UNIX_EPOCH_DAYS, civil_from_days, read_offset,
};

#[derive(Clone, Debug)]
pub struct Zone {
    name: String,
    rules: TimeZone,
}

impl Zone {
    pub fn utc() -> Self {
        Self { name: "UTC".to_owned(), rules: TimeZone::UTC }
    }

    /// Finds `Europe/Berlin`, `UTC`, `+02` or the hours of POSIX, which count westwards.
    pub fn named(name: &str) -> Option<Self> {
        let trimmed = name.trim();
        if trimmed.eq_ignore_ascii_case("utc") || trimmed.eq_ignore_ascii_case("gmt") {
            return Some(Self { name: trimmed.to_ascii_uppercase(), rules: TimeZone::UTC });
        }
        if let Ok(rules) = TimeZone::get(trimmed) {
            let name = rules.iana_name().unwrap_or(trimmed).to_owned();
            return Some(Self { name, rules });
        }
        if let Some(zone) = Self::by_rules(trimmed) {
            return Some(zone);
        }
        // `<+03>-03`, as SHOW returns it.
        let trimmed = match trimmed.strip_prefix('<').and_then(|name| name.split_once('>')) {
            Some((_, offset)) => offset,
            None => trimmed,
        };
        let (prefix, west) = match trimmed.find(['+', '-']) {
            Some(at) => (&trimmed[..at], read_offset(&trimmed[at..])?),
            None if trimmed.contains(':') => ("", read_offset(&format!("+{trimmed}"))?),
            None => ("", trimmed.parse::<i64>().ok()? * -3600),
        };
        // `UTC+3` is west of Greenwich; so is a bare `+3`.
        if !prefix.chars().all(|letter| letter.is_ascii_alphabetic()) {
            return None;
        }
        Self::fixed(-west)
    }

    /// `PST8PDT,M3.2.0,M11.1.0` tells when the clocks change.
    fn by_rules(name: &str) -> Option<Self> {
        if !name.contains(',') && !name.starts_with(|letter: char| letter.is_ascii_alphabetic()) {
            return None;
        }
        let rules = TimeZone::posix(name).ok()?;
        Some(Self { name: name.to_owned(), rules })
    }

    /// Whether its clocks always show the same time.
    pub fn is_fixed(&self) -> bool {
        self.rules.to_fixed_offset().is_ok()
    }

    /// Seconds east of Greenwich.
    pub fn fixed(offset: i64) -> Option<Self> {
        let seconds = i32::try_from(offset).ok()?;
        let rules = TimeZone::fixed(jiff::tz::Offset::from_seconds(seconds).ok()?);
        let sign = if offset < 0 { '-' } else { '+' };
        let (hours, minutes) = (offset.abs() / 3600, offset.abs() / 60 % 60);
        let opposite = if offset < 0 { '+' } else { '-' };
        let shown = match minutes {
            0 => format!("{hours:02}"),
            minutes => format!("{hours:02}:{minutes:02}"),
        };
        Some(Self { name: format!("<{sign}{shown}>{opposite}{shown}"), rules })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Seconds east of Greenwich at this time, in microseconds since 2000-01-01 UTC.
    pub fn offset_at(&self, micros: i64) -> i64 {
        if self.rules == TimeZone::UTC {
            return 0;
        }
        let timestamp = Timestamp::from_second(known_seconds(micros));
        timestamp.map_or(0, |timestamp| i64::from(self.rules.to_offset(timestamp).seconds()))
    }

    /// The offsets with which [`Zone::to_utc`] gives times around this one: one, unless the clocks
    /// change nearby. With the least and the greatest, they bound the local times on each side.
    pub fn offsets_near(&self, micros: i64) -> Vec<i64> {
        let within = |reach: i64| {
            let [first, last] = [-reach, reach].map(|step| known_seconds(micros) + step);
            let first = Timestamp::from_second(first).unwrap_or_default();
            let changes = self.rules.following(first);
            let changes = changes.take_while(|change| change.timestamp().as_second() <= last);
            let all = changes.map(|change| change.offset()).chain([self.rules.to_offset(first)]);
            all.map(|offset| i64::from(offset.seconds())).collect::<Vec<i64>>()
        };
        // A change moves a local time by its own size at most, and a skipped time by as much again.
        let all = within(2 * OFFSET_SPREAD_SECONDS);
        match all.iter().max().zip(all.iter().min()) {
            Some((greatest, least)) if greatest > least => within(2 * (greatest - least) + 1),
            _ => all,
        }
    }

    /// Turns what a clock shows here into microseconds since 2000-01-01 UTC.
    pub fn to_utc(&self, local: i64) -> i64 {
        if self.rules == TimeZone::UTC || local == i64::MAX || local == i64::MIN {
            return local;
        }
        let (year, month, day) = civil_from_days(local.div_euclid(MICROS_PER_DAY));
        let year = known_year(year);
        let seconds = local.rem_euclid(MICROS_PER_DAY) / MICROS_PER_SECOND;
        let small = |value: i64| i8::try_from(value).unwrap_or(0);
        let date_time = i16::try_from(year).ok().and_then(|year| {
            let (hour, minute) = (seconds / 3600, seconds / 60 % 60);
            let second = small(seconds % 60);
            DateTime::new(year, small(month), small(day), small(hour), small(minute), second, 0)
                .ok()
        });
        // Clocks that were put forward did not show this time: it counts as if they had not been.
        // What they showed twice is the second time.
        let offset = date_time.map(|time| match self.rules.to_ambiguous_timestamp(time).offset() {
            AmbiguousOffset::Unambiguous { offset } => offset,
            AmbiguousOffset::Gap { before, .. } => before,
            AmbiguousOffset::Fold { after, .. } => after,
        });
        local - offset.map_or(0, |offset| i64::from(offset.seconds())) * MICROS_PER_SECOND
    }

    /// What a clock shows here at this time.
    pub fn to_local(&self, micros: i64) -> i64 {
        match micros {
            i64::MAX | i64::MIN => micros,
            _ => micros.saturating_add(self.offset_at(micros) * MICROS_PER_SECOND),
        }
    }

    /// `CET` or the like, as it was called at this time.
    pub fn abbreviation_at(&self, micros: i64) -> String {
        let timestamp = Timestamp::from_second(known_seconds(micros)).unwrap_or_default();
        self.rules.to_offset_info(timestamp).abbreviation().to_owned()
    }
}

/// What a clock shows.
pub struct Clock {
    /// Seconds east of Greenwich.
    pub offset: i64,
    pub abbreviation: String,
    pub is_summer_time: bool,
}

/// The clocks of all zones at this time, by name.
pub fn clocks_at(micros: i64) -> Vec<(String, Clock)> {
    let seconds = micros.div_euclid(MICROS_PER_SECOND) + UNIX_EPOCH_DAYS * 86_400;
    let timestamp = Timestamp::from_second(seconds).unwrap_or_default();
    let names = jiff::tz::db().available();
    let clock = |name: String| {
        let rules = TimeZone::get(&name).ok()?;
        let now = rules.to_offset_info(timestamp);
        let clock = Clock {
            offset: i64::from(now.offset().seconds()),
            abbreviation: now.abbreviation().to_owned(),
            is_summer_time: now.dst().is_dst(),
        };
        Some((name, clock))
    };
    names.map(|name| name.to_string()).filter_map(clock).collect()
}

/// No two offsets differ by more.
const OFFSET_SPREAD_SECONDS: i64 = 52 * 3600;

/// The calendar repeats itself after so many years.
const CYCLE_YEARS: i64 = 400;
const CYCLE_SECONDS: i64 = 146_097 * 86_400;

/// A year with the same days whose rules are known.
fn known_year(year: i64) -> i64 {
    match year {
        9_900.. => 9_200 + (year - 9_200) % CYCLE_YEARS,
        ..-9_900 => -9_200 + (year + 9_200) % CYCLE_YEARS,
        _ => year,
    }
}

/// Seconds since 1970, moved to a year whose rules are known.
fn known_seconds(micros: i64) -> i64 {
    let seconds = micros.div_euclid(MICROS_PER_SECOND) + UNIX_EPOCH_DAYS * 86_400;
    let (year, _, _) = civil_from_days(micros.div_euclid(MICROS_PER_DAY));
    seconds + (known_year(year) - year) / CYCLE_YEARS * CYCLE_SECONDS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::date_time::days_from_civil;

    #[test]
    fn follows_summer_time() {
        let berlin = Zone::named("Europe/Berlin").unwrap();
        let noon = |month| days_from_civil(2024, month, 1) * MICROS_PER_DAY + MICROS_PER_DAY / 2;
        assert_eq!(berlin.offset_at(noon(1)), 3600);
        assert_eq!(berlin.offset_at(noon(7)), 7200);
        assert_eq!(berlin.to_utc(noon(7)), noon(7) - 7200 * MICROS_PER_SECOND);
        assert!(Zone::named("Atlantis/Capital").is_none());
    }
}
