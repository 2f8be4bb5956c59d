//! Dates and times: days and microseconds since 2000-01-01, and their text.
//!
//! Not here: reading them (`date_text`), intervals (`interval`), and what a zone's clocks show
//! (`time_zone`).

use std::ops::Range;

use crate::error::{Error, state};

pub const MICROS_PER_SECOND: i64 = 1_000_000;
pub const MICROS_PER_DAY: i64 = 86_400 * MICROS_PER_SECOND;
/// From 1970-01-01 to 2000-01-01.
pub const UNIX_EPOCH_DAYS: i64 = 10_957;
/// PostgreSQL's infinity of dates; timestamps use the ends of `i64`.
pub const INFINITE_DATE: i64 = i32::MAX as i64;

/// From 4714-11-24 BC to the year 5874897, in days.
pub const DATES: Range<i64> = -2_451_545..2_145_031_949;
/// From 4714-11-24 BC to the year 294276, in microseconds.
pub const TIMESTAMPS: Range<i64> = -211_813_488_000_000_000..9_223_371_331_200_000_000;

/// When a date begins, as a timestamp.
pub fn midnight_of(days: i64) -> Result<i64, Error> {
    if days.abs() >= INFINITE_DATE {
        return Ok(if days < 0 { i64::MIN } else { i64::MAX });
    }
    let micros = days.checked_mul(MICROS_PER_DAY).filter(|micros| TIMESTAMPS.contains(micros));
    let message = "date out of range for timestamp";
    micros.ok_or_else(|| Error::new(state::DATETIME_OVERFLOW, message))
}

/// Days since 2000-01-01 in the Gregorian calendar.
pub fn days_from_civil(year: i64, month: i64, day: i64) -> i64 {
    // Years begin in March, so that the leap day is the last one.
    let shifted = if month <= 2 { year - 1 } else { year };
    let era = shifted.div_euclid(400);
    let year_of_era = shifted.rem_euclid(400);
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    era * 146_097 + year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year - 730_425
}

/// Year, month and day.
pub fn civil_from_days(days: i64) -> (i64, i64, i64) {
    let days = days + 730_425;
    let era = days.div_euclid(146_097);
    let day_of_era = days.rem_euclid(146_097);
    let year_of_era =
        (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let shifted_month = (5 * day_of_year + 2) / 153;
    let month = if shifted_month < 10 { shifted_month + 3 } else { shifted_month - 9 };
    let year = year_of_era + era * 400 + i64::from(month <= 2);
    (year, month, day_of_year - (153 * shifted_month + 2) / 5 + 1)
}

pub fn days_in_month(year: i64, month: i64) -> i64 {
    match month {
        2 if year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// `+02`, `-0330`, `+05:30:15` or `Z`: seconds east of Greenwich.
pub(crate) fn read_offset(text: &str) -> Option<i64> {
    if text.eq_ignore_ascii_case("z") || text.eq_ignore_ascii_case("utc") {
        return Some(0);
    }
    let sign = match text.as_bytes().first()? {
        b'+' => 1,
        b'-' => -1,
        _ => return None,
    };
    let digits: String = text[1..].chars().filter(|&letter| letter != ':').collect();
    let part = |from: usize| -> Option<i64> {
        digits.get(from..).map_or(Some(0), |rest| {
            let part = &rest[..rest.len().min(2)];
            if part.is_empty() { Some(0) } else { part.parse().ok() }
        })
    };
    if digits.is_empty() || digits.len() > 6 {
        return None;
    }
    Some(sign * (part(0)? * 3600 + part(2)? * 60 + part(4)?))
}

pub(crate) fn write_date(days: i64, out: &mut Vec<u8>) {
    if days.abs() >= INFINITE_DATE {
        out.extend_from_slice(if days < 0 { b"-infinity" } else { b"infinity" });
        return;
    }
    let (year, month, day) = civil_from_days(days);
    let (year, suffix) = if year > 0 { (year, "") } else { (1 - year, " BC") };
    out.extend_from_slice(format!("{year:04}-{month:02}-{day:02}{suffix}").as_bytes());
}

/// Time of the day, with as many digits behind the point as there are.
pub(crate) fn write_time(micros: i64, out: &mut Vec<u8>) {
    let seconds = micros / MICROS_PER_SECOND;
    let (hours, minutes) = (seconds / 3600, seconds / 60 % 60);
    out.extend_from_slice(format!("{hours:02}:{minutes:02}:{:02}", seconds % 60).as_bytes());
    write_fraction(micros % MICROS_PER_SECOND, out);
}

pub(crate) fn write_fraction(micros: i64, out: &mut Vec<u8>) {
    if micros != 0 {
        let fraction = format!(".{micros:06}");
        out.extend_from_slice(fraction.trim_end_matches('0').as_bytes());
    }
}

/// Writes a timestamp; with the offset that its zone had then, if there is one.
pub(crate) fn write_timestamp(micros: i64, offset: Option<i64>, out: &mut Vec<u8>) {
    if micros == i64::MAX || micros == i64::MIN {
        out.extend_from_slice(if micros < 0 { b"-infinity" } else { b"infinity" });
        return;
    }
    let local = micros + offset.unwrap_or(0) * MICROS_PER_SECOND;
    let days = local.div_euclid(MICROS_PER_DAY);
    let mut date = Vec::new();
    write_date(days, &mut date);
    let before_christ = date.ends_with(b" BC");
    if before_christ {
        date.truncate(date.len() - 3);
    }
    out.extend_from_slice(&date);
    out.push(b' ');
    write_time(local.rem_euclid(MICROS_PER_DAY), out);
    if let Some(offset) = offset {
        write_offset(offset, out);
    }
    if before_christ {
        out.extend_from_slice(b" BC");
    }
}

pub(crate) fn write_offset(offset: i64, out: &mut Vec<u8>) {
    let sign = if offset < 0 { '-' } else { '+' };
    let (hours, rest) = (offset.abs() / 3600, offset.abs() % 3600);
    let mut text = format!("{sign}{hours:02}");
    if rest != 0 {
        text.push_str(&format!(":{:02}", rest / 60));
    }
    if rest % 60 != 0 {
        text.push_str(&format!(":{:02}", rest % 60));
    }
    out.extend_from_slice(text.as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_and_dates_agree_over_the_whole_calendar() {
        assert_eq!(days_from_civil(2000, 1, 1), 0);
        assert_eq!(days_from_civil(1970, 1, 1), -UNIX_EPOCH_DAYS);
        for days in (-800_000..900_000).step_by(97) {
            let (year, month, day) = civil_from_days(days);
            assert_eq!(days_from_civil(year, month, day), days);
        }
    }
}
