//! How `to_date` and `to_timestamp` read times by a template such as `YYYY-MM-DD`.
//!
//! A sign or blank of the template stands for any other one, or for none. With `FX`, the text has
//! to keep to the template.

use crate::error::{Error, state};
use crate::functions::refuse;
use crate::value::date_text::{DAYS, JULIAN_DAYS, MONTHS};
use crate::value::date_time::{MICROS_PER_SECOND, civil_from_days, days_from_civil, days_in_month};
use crate::work::{Result, Stop};

use super::time_format::ROMAN;
use super::time_template::{Field, Part, is_separator, parts};

/// What a text says.
pub(in crate::functions) struct Reading {
    /// Since 2000-01-01.
    pub(in crate::functions) days: i64,
    /// Microseconds since midnight, as a clock shows them.
    pub(in crate::functions) time: i64,
    /// Seconds east of Greenwich, if the text has them.
    pub(in crate::functions) offset: Option<i64>,
}

/// Fields of one kind of date do not go together with those of the other.
#[derive(Clone, Copy, PartialEq)]
enum Calendar {
    Gregorian,
    Weeks,
}

/// What was read by the patterns of a template; 0 if nothing was.
#[derive(Default)]
struct Fields {
    calendar: Option<Calendar>,
    year: i64,
    /// How many digits its pattern has.
    year_digits: usize,
    century: i64,
    before_christ: i64,
    month: i64,
    day: i64,
    day_of_year: i64,
    /// Sunday is 1.
    weekday: i64,
    week: i64,
    week_of_month: i64,
    julian: i64,
    hour: i64,
    is_half_day: bool,
    afternoon: i64,
    minute: i64,
    second: i64,
    second_of_day: i64,
    millis: i64,
    micros: i64,
    /// 1 for zones to the east, -1 to the west.
    zone_sign: i64,
    zone_hour: i64,
    zone_minute: i64,
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
    /// `FX`
    is_exact: bool,
    /// Letters that were passed without a part of the template.
    skipped: i64,
    found: Fields,
}

fn invalid(text: &str, field: Field, detail: &str) -> Stop {
    let end = text.char_indices().nth(field.name.len()).map_or(text.len(), |(end, _)| end);
    let message = format!("invalid value \"{}\" for \"{}\"", &text[..end], field.name);
    Error::new(state::INVALID_DATETIME, message).detail(detail.to_owned()).into()
}

/// A field may be there twice, if both say the same.
fn set(place: &mut i64, value: i64, field: Field) -> Result<()> {
    if *place != 0 && *place != value {
        let message =
            format!("conflicting values for \"{}\" field in formatting string", field.name);
        let detail = "This value contradicts a previous setting for the same field type.";
        return Err(Error::new(state::INVALID_DATETIME, message).detail(detail).into());
    }
    *place = value;
    Ok(())
}

pub(in crate::functions) fn read(text: &str, template: &str) -> Result<Reading> {
    let parts = parts(template);
    let found = Fields::default();
    let mut reader = Reader { text, at: 0, is_exact: false, skipped: 0, found };
    for (at, part) in parts.iter().enumerate() {
        if reader.rest().is_empty() {
            break;
        }
        match *part {
            Part::Field(field) => {
                if field.name != "FX" {
                    reader.skip_blanks();
                }
                reader.field(field, parts.get(at + 1))?;
                if !reader.is_exact {
                    reader.skipped = 0;
                    reader.skip_blanks();
                }
            }
            Part::Separator(_) | Part::Letter(_) => {
                if at == 0 {
                    reader.skip_blanks();
                }
                reader.pass(matches!(part, Part::Separator(_)));
            }
        }
    }
    let out_of_range = || {
        let message = format!("date/time field value out of range: \"{text}\"");
        Stop::from(Error::new(state::DATETIME_OVERFLOW, message))
    };
    let (days, time) = reader.found.date_and_time()?.ok_or_else(out_of_range)?;
    let found = &reader.found;
    if found.zone_hour > 15 || found.zone_minute > 59 {
        return Err(out_of_range());
    }
    let offset = found.zone_sign * (found.zone_hour * 3600 + found.zone_minute * 60);
    Ok(Reading { days, time, offset: (found.zone_sign != 0).then_some(offset) })
}

impl<'a> Reader<'a> {
    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn step(&mut self) {
        self.at += self.rest().chars().next().map_or(0, char::len_utf8);
    }

    fn skip_blanks(&mut self) {
        while !self.is_exact && self.rest().starts_with(|letter: char| letter.is_whitespace()) {
            self.step();
            self.skipped += 1;
        }
    }

    /// A letter of the template that is no field.
    fn pass(&mut self, separates: bool) {
        if self.is_exact {
            self.step();
        } else if separates {
            self.skipped -= 1;
            if self.rest().starts_with(|next: char| next.is_whitespace() || is_separator(next)) {
                self.step();
                self.skipped += 1;
            }
        } else if self.skipped > 0 {
            // What was passed before may have been this letter.
            self.skipped -= 1;
        } else {
            self.step();
        }
    }

    /// A whole number, and how many letters it has. Only where digits of the next field may follow
    /// does it end after `length`.
    fn number(&mut self, field: Field, length: usize, next: Option<&Part>) -> Result<(i64, usize)> {
        let start = self.at;
        while self.rest().starts_with(|letter: char| letter.is_whitespace()) {
            self.step();
        }
        let text = self.rest();
        let is_alone = field.plain
            || field.ordinal.is_some()
            || match next {
                None => true,
                Some(Part::Field(next)) => !next.is_number(),
                Some(Part::Letter(next) | Part::Separator(next)) => !next.is_ascii_digit(),
            };
        if !is_alone && text.len() < length {
            let message =
                format!("source string too short for \"{}\" formatting field", field.name);
            let left = text.len();
            return Err(Error::new(state::INVALID_DATETIME, message)
                .detail(format!("Field requires {length} characters, but only {left} remain."))
                .into());
        }
        let sign = usize::from(text.starts_with(['-', '+']));
        let digits = text[sign..].bytes().take_while(u8::is_ascii_digit).count();
        let mut end = if digits == 0 { 0 } else { sign + digits };
        if !is_alone {
            end = end.min(length);
            if 0 < end && end < length {
                let detail =
                    format!("Field requires {length} characters, but only {end} could be parsed.");
                return Err(invalid(text, field, &detail));
            }
        }
        if end == 0 {
            return Err(invalid(text, field, "Value must be an integer."));
        }
        self.at += end;
        let value = text[..end].parse::<i32>().map_err(|_| {
            let message = format!("value for \"{}\" in source string is out of range", field.name);
            Error::new(state::DATETIME_OVERFLOW, message)
        })?;
        Ok((i64::from(value), self.at - start))
    }

    /// One of some words, by its place among them.
    fn word(&mut self, field: Field, words: &[&str]) -> Result<i64> {
        let text = self.rest();
        let is_next = |word: &&str| {
            text.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word))
        };
        let Some(found) = words.iter().position(is_next) else {
            let detail = "The given value did not match any of the allowed values for this field.";
            return Err(invalid(text, field, detail));
        };
        self.at += words[found].len();
        Ok(found as i64)
    }

    fn keep_calendar(&mut self, field: Field) -> Result<()> {
        let calendar = match field.name {
            "IDDD" | "ID" | "IW" | "IYYY" | "IYY" | "IY" | "I" => Calendar::Weeks,
            "DDD" | "DD" | "D" | "MM" | "MONTH" | "MON" | "RM" | "WW" | "W" | "Y,YYY" | "YYYY"
            | "YYY" | "YY" | "Y" => Calendar::Gregorian,
            _ => return Ok(()),
        };
        if self.found.calendar.is_some_and(|known| known != calendar) {
            let message = "invalid combination of date conventions";
            return Err(Error::new(state::INVALID_DATETIME, message)
                .hint(
                    "Do not mix Gregorian and ISO week date conventions in a formatting template.",
                )
                .into());
        }
        self.found.calendar = Some(calendar);
        Ok(())
    }

    fn field(&mut self, field: Field, next: Option<&Part>) -> Result<()> {
        self.keep_calendar(field)?;
        let short = |words: &[&'static str]| -> Vec<&'static str> {
            words.iter().map(|word| &word[..3]).collect()
        };
        match field.name {
            "FX" => self.is_exact = true,
            "AM" | "PM" | "A.M." | "P.M." => {
                let has_points = field.name.len() > 2;
                let words = if has_points { ["A.M.", "P.M."] } else { ["AM", "PM"] };
                let half = self.word(field, &words)?;
                set(&mut self.found.afternoon, half, field)?;
                self.found.is_half_day = true;
            }
            "AD" | "BC" | "A.D." | "B.C." => {
                let has_points = field.name.len() > 2;
                let words = if has_points { ["A.D.", "B.C."] } else { ["AD", "BC"] };
                let era = self.word(field, &words)?;
                set(&mut self.found.before_christ, era, field)?;
            }
            "MONTH" | "MON" | "RM" => {
                let month = match field.name {
                    "MONTH" => self.word(field, &MONTHS)?,
                    "MON" => self.word(field, &short(&MONTHS))?,
                    // Backwards, no number begins with one before it.
                    _ => 11 - self.word(field, &ROMAN.into_iter().rev().collect::<Vec<_>>())?,
                };
                set(&mut self.found.month, month + 1, field)?;
            }
            "DAY" | "DY" => {
                let words = if field.name == "DAY" { DAYS.to_vec() } else { short(&DAYS) };
                let weekday = self.word(field, &words)?;
                set(&mut self.found.weekday, weekday + 1, field)?;
            }
            "TZ" | "OF" => {
                let message =
                    format!("formatting field \"{}\" is only supported in to_char", field.name);
                return refuse(state::FEATURE_NOT_SUPPORTED, message);
            }
            "Y,YYY" => {
                let (thousands, rest) = self.rest().split_once(',').unwrap_or((self.rest(), ""));
                let digits = rest.bytes().take(3).take_while(u8::is_ascii_digit).count();
                let (Ok(thousands), Ok(years)) =
                    (thousands.trim().parse::<i32>(), rest[..digits].parse::<i32>())
                else {
                    return refuse(state::INVALID_DATETIME, "invalid input string for \"Y,YYY\"");
                };
                let year = i64::from(thousands) * 1000 + i64::from(years);
                set(&mut self.found.year, year, field)?;
                self.found.year_digits = 4;
                self.at = self.text.len() - rest.len() + digits;
            }
            _ => self.numeric(field, next)?,
        }
        if field.ordinal.is_some() {
            self.step();
            self.step();
        }
        Ok(())
    }

    /// Fields of digits.
    fn numeric(&mut self, field: Field, next: Option<&Part>) -> Result<()> {
        if field.name == "TZH" {
            // A minus may have been taken for a separator.
            let before = self.text[..self.at].ends_with('-') && self.skipped > 0;
            self.found.zone_sign = if self.rest().starts_with('-') || before { -1 } else { 1 };
            if self.rest().starts_with(['+', '-', ' ']) {
                self.step();
            }
        }
        let (mut value, digits) = self.number(field, most_digits(field.name), next)?;
        // 25 thousandths are a quarter, as 250 are.
        let scaled =
            |value: i64, size: usize| value * 10_i64.pow(size.saturating_sub(digits) as u32);
        let found = &mut self.found;
        let place = match field.name {
            "HH24" => &mut found.hour,
            "HH12" | "HH" => {
                found.is_half_day = true;
                &mut found.hour
            }
            "MI" => &mut found.minute,
            "SS" => &mut found.second,
            "SSSS" | "SSSSS" => &mut found.second_of_day,
            "MS" => {
                value = scaled(value, 3);
                &mut found.millis
            }
            "US" | "FF1" | "FF2" | "FF3" | "FF4" | "FF5" | "FF6" => {
                value = scaled(value, 6);
                &mut found.micros
            }
            "TZH" => &mut found.zone_hour,
            "TZM" => {
                found.zone_sign = if found.zone_sign == 0 { 1 } else { found.zone_sign };
                &mut found.zone_minute
            }
            "MM" => &mut found.month,
            "DD" => &mut found.day,
            "DDD" | "IDDD" => &mut found.day_of_year,
            "D" => &mut found.weekday,
            "ID" => {
                value = value % 7 + 1;
                &mut found.weekday
            }
            "WW" | "IW" => &mut found.week,
            "W" => &mut found.week_of_month,
            "CC" => &mut found.century,
            "J" => &mut found.julian,
            // A quarter says less than the month.
            "Q" => return Ok(()),
            _ => {
                let short = field.name.len() < 4;
                found.year_digits = field.name.len();
                if short && digits < 4 {
                    value = near_2020(value);
                }
                &mut found.year
            }
        };
        set(place, value, field)
    }
}

fn most_digits(field: &str) -> usize {
    match field {
        "HH24" | "HH12" | "TZH" | "TZM" => 2,
        "IDDD" | "MS" => 3,
        "US" => 6,
        "ID" | "FF1" => 1,
        "FF2" => 2,
        "FF3" => 3,
        "FF4" => 4,
        "FF5" => 5,
        "FF6" => 6,
        name => name.len(),
    }
}

/// The year that one without its first digits means.
fn near_2020(year: i64) -> i64 {
    match year {
        ..70 => year + 2000,
        70..100 => year + 1900,
        100..520 => year + 2000,
        520..1000 => year + 1000,
        _ => year,
    }
}

/// The Monday of a week that begins a year of ISO 8601.
fn first_monday(year: i64) -> i64 {
    let fourth = days_from_civil(year, 1, 4);
    fourth - (fourth + 5).rem_euclid(7)
}

impl Fields {
    fn full_year(&self) -> i64 {
        let century = if self.before_christ == 1 { -self.century } else { self.century };
        match self.year {
            0 if century > 0 => (century - 1) * 100 + 1,
            0 if century < 0 => century * 100 + 1,
            0 => 0,
            year if century != 0 && self.year_digits <= 2 => match year % 100 {
                0 => century * 100 + i64::from(century < 0),
                year if century >= 0 => year + (century - 1) * 100,
                year => (century + 1) * 100 - year + 1,
            },
            year => {
                let year = if self.before_christ == 1 { -year } else { year };
                // The year 1 BC is 0.
                year + i64::from(year < 0)
            }
        }
    }

    /// Microseconds of the day, and `None` if a field is out of range.
    fn time(&self) -> Result<Option<i64>> {
        let given = |value: i64, otherwise: i64| if value == 0 { otherwise } else { value };
        let total = self.second_of_day;
        let (mut hour, minute) =
            (given(self.hour, total / 3600), given(self.minute, total / 60 % 60));
        let second = given(self.second, total % 60);
        if self.is_half_day {
            if !(1..=12).contains(&hour) {
                let message = format!("hour \"{hour}\" is invalid for the 12-hour clock");
                return Err(Error::new(state::INVALID_DATETIME, message)
                    .hint("Use the 24-hour clock, or give an hour between 1 and 12.")
                    .into());
            }
            hour = hour % 12 + 12 * self.afternoon;
        }
        let fraction = self.millis * 1000 + self.micros;
        let in_range = (0..24).contains(&hour)
            && (0..60).contains(&minute)
            && (0..60).contains(&second)
            && (0..MICROS_PER_SECOND).contains(&fraction);
        let seconds = (hour * 60 + minute) * 60 + second;
        Ok(in_range.then_some(seconds * MICROS_PER_SECOND + fraction))
    }

    /// Days since 2000-01-01, and the time of the day; `None` if a field is out of range.
    fn date_and_time(&self) -> Result<Option<(i64, i64)>> {
        let time = self.time()?;
        let (mut year, mut month, mut day) = (self.full_year(), 1, 1);
        let has_year = self.year != 0 || self.century != 0;
        if self.julian != 0 {
            (year, month, day) = civil_from_days(self.julian - JULIAN_DAYS);
        }
        let mut day_of_year = self.day_of_year;
        if self.week != 0 && self.calendar == Some(Calendar::Weeks) {
            let weekday = match self.weekday {
                0 => 0,
                weekday => (weekday + 5) % 7,
            };
            let monday = first_monday(year) + (self.week - 1) * 7;
            (year, month, day) = civil_from_days(monday + weekday);
        } else if self.week != 0 {
            day_of_year = (self.week - 1) * 7 + 1;
        }
        let in_month = match self.week_of_month {
            0 => self.day,
            week => (week - 1) * 7 + 1,
        };
        (month, day) = (
            if self.month == 0 { month } else { self.month },
            if in_month == 0 { day } else { in_month },
        );
        if day_of_year != 0 && (month <= 1 || day <= 1) {
            if !has_year && self.before_christ == 0 {
                let message = "cannot calculate day of year without year information";
                return refuse(state::INVALID_DATETIME, message);
            }
            let first = match self.calendar {
                Some(Calendar::Weeks) => first_monday(year),
                _ if !(1..=365 + days_in_month(year, 2) - 28).contains(&day_of_year) => {
                    return Ok(None);
                }
                _ => days_from_civil(year, 1, 1),
            };
            let found = civil_from_days(first + day_of_year - 1);
            (year, month, day) = match self.calendar {
                Some(Calendar::Weeks) => found,
                _ => (
                    year,
                    if month <= 1 { found.1 } else { month },
                    if day <= 1 { found.2 } else { day },
                ),
            };
        }
        let in_range = (1..=12).contains(&month)
            && (1..=days_in_month(year, month)).contains(&day)
            && year.abs() < 5_900_000;
        Ok(in_range.then(|| days_from_civil(year, month, day)).zip(time))
    }
}
