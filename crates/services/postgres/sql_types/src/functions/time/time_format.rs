//! How `to_char` shows times by a template such as `YYYY-MM-DD`.

use crate::error::{Error, state};
use crate::functions::CallContext;
use crate::value::data_type::oid::*;
use crate::value::date_text::{DAYS, JULIAN_DAYS, MONTHS};
use crate::value::date_time::{
    INFINITE_DATE, MICROS_PER_DAY, MICROS_PER_SECOND, civil_from_days, days_from_civil,
};
use crate::value::datum::Datum;
use crate::work::Result;

use super::time_parts::iso_week;
use super::time_template::{Case, Field, Part, parts};

pub(in crate::functions) const ROMAN: [&str; 12] =
    ["I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"];

/// A time as its fields.
struct Moment {
    days: i64,
    year: i64,
    month: i64,
    day: i64,
    /// Of the day, or of the whole interval.
    micros: i64,
    is_interval: bool,
    /// Seconds east of Greenwich, and what the zone is called; for times with a zone.
    zone: Option<(i64, String)>,
}

fn is_infinite(value: &Datum, kind: u32) -> bool {
    match (value, kind) {
        (Datum::Int(days), DATE) => days.abs() >= INFINITE_DATE,
        (Datum::Int(micros), TIMESTAMP | TIMESTAMPTZ) => matches!(*micros, i64::MAX | i64::MIN),
        _ => false,
    }
}

pub(in crate::functions) fn to_char(
    context: &CallContext<'_>,
    value: &Datum,
    kind: u32,
    template: &str,
) -> Result<Datum> {
    let moment = match (value, kind) {
        (Datum::Interval(interval), _) => Moment {
            days: 0,
            year: i64::from(interval.months / 12),
            month: i64::from(interval.months % 12),
            day: i64::from(interval.days),
            micros: interval.micros,
            is_interval: true,
            zone: None,
        },
        (Datum::Int(value), DATE | TIMESTAMP | TIMESTAMPTZ | TIME) => {
            let zone = &context.forms.style.zone;
            let local = match kind {
                DATE => value.saturating_mul(MICROS_PER_DAY),
                TIMESTAMPTZ => zone.to_local(*value),
                _ => *value,
            };
            let days = local.div_euclid(MICROS_PER_DAY);
            let (year, month, day) = civil_from_days(days);
            let micros = local.rem_euclid(MICROS_PER_DAY);
            let zone = (kind == TIMESTAMPTZ)
                .then(|| (zone.offset_at(*value), zone.abbreviation_at(*value)));
            Moment { days, year, month, day, micros, is_interval: false, zone }
        }
        _ => {
            return Err(
                Error::unsupported("to_char of anything but dates, times and numbers").into()
            );
        }
    };
    if template.is_empty() || is_infinite(value, kind) {
        return Ok(Datum::Null);
    }
    let mut result = String::new();
    for part in parts(template) {
        match part {
            Part::Separator(letter) | Part::Letter(letter) => result.push(letter),
            Part::Field(field) => {
                let shown = moment.shown(field)?;
                result.push_str(&shown);
                if let Some(case) = field.ordinal.filter(|_| field.is_number()) {
                    result.push_str(&case.of(ordinal_suffix(&shown)));
                }
            }
        }
    }
    Ok(Datum::text(result))
}

pub(in crate::functions) fn ordinal_suffix(number: &str) -> &'static str {
    let teens = number.len() > 1 && number.as_bytes()[number.len() - 2] == b'1';
    match number.as_bytes().last() {
        Some(b'1') if !teens => "st",
        Some(b'2') if !teens => "nd",
        Some(b'3') if !teens => "rd",
        _ => "th",
    }
}

impl Moment {
    fn shown(&self, field: Field) -> Result<String> {
        const OF_DATES: [&str; 14] = [
            "A.D.", "AD", "B.C.", "BC", "MONTH", "MON", "DAY", "DY", "D", "ID", "TZ", "TZH", "TZM",
            "OF",
        ];
        if self.is_interval && OF_DATES.contains(&field.name) {
            let message = "invalid format specification for an interval value";
            return Err(Error::new(state::INVALID_DATETIME, message)
                .hint("Intervals are not tied to specific calendar dates.")
                .into());
        }
        if let Some((word, width)) = self.word(field.name) {
            let word = field.case.of(&word);
            return Ok(if field.plain { word } else { format!("{word:<width$}") });
        }
        if let Some(shown) = self.shown_zone(field) {
            return Ok(shown);
        }
        Ok(match (self.number(field.name), field.name) {
            (None, _) => String::new(),
            (Some((year, _)), "Y,YYY") => format!("{},{:03}", year / 1000, year % 1000),
            (Some((number, _)), _) if field.plain => number.to_string(),
            // The sign takes a place of its own.
            (Some((number, width)), _) if number < 0 && !field.name.starts_with("DD") => {
                format!("-{:0width$}", -number)
            }
            (Some((number, width)), _) => format!("{number:0width$}"),
        })
    }

    /// A word, and the place that it fills.
    fn word(&self, name: &str) -> Option<(String, usize)> {
        let month = usize::try_from(self.month - 1).unwrap_or(0);
        let weekday = usize::try_from((self.days + 6).rem_euclid(7)).unwrap_or(0);
        let is_morning = self.micros / MICROS_PER_SECOND / 3600 % 24 < 12;
        let word = |word: &str, width| Some((word.to_owned(), width));
        match name {
            "MONTH" => word(MONTHS[month], 9),
            "MON" => word(&MONTHS[month][..3], 3),
            "DAY" => word(DAYS[weekday], 9),
            "DY" => word(&DAYS[weekday][..3], 3),
            "RM" if self.month == 0 && self.year == 0 => word("", 0),
            "RM" => {
                // An interval may have no months, or less.
                let place = match self.month {
                    0 if self.year < 0 => 0,
                    0 => 11,
                    month if month < 0 => 12 + month,
                    month => month - 1,
                };
                word(ROMAN[usize::try_from(place).unwrap_or(0)], 4)
            }
            "AM" | "PM" => word(if is_morning { "AM" } else { "PM" }, 2),
            "A.M." | "P.M." => word(if is_morning { "A.M." } else { "P.M." }, 4),
            "BC" | "AD" => word(if self.year > 0 { "AD" } else { "BC" }, 2),
            "B.C." | "A.D." => word(if self.year > 0 { "A.D." } else { "B.C." }, 4),
            "FX" => word("", 0),
            _ => None,
        }
    }

    fn shown_zone(&self, field: Field) -> Option<String> {
        let (seconds, name) = match &self.zone {
            Some((seconds, name)) => (*seconds, name.as_str()),
            None => (0, ""),
        };
        let sign = if seconds < 0 { '-' } else { '+' };
        let [hours, minutes] = [seconds.abs() / 3600, seconds.abs() / 60 % 60];
        Some(match field.name {
            "TZ" if field.case == Case::Lower => name.to_lowercase(),
            "TZ" => name.to_owned(),
            "TZH" => format!("{sign}{hours:02}"),
            "TZM" => format!("{minutes:02}"),
            "OF" => {
                let hours = if field.plain { hours.to_string() } else { format!("{hours:02}") };
                match minutes {
                    0 => format!("{sign}{hours}"),
                    minutes => format!("{sign}{hours}:{minutes:02}"),
                }
            }
            _ => return None,
        })
    }

    /// The number that a pattern stands for, and how many digits it fills.
    fn number(&self, name: &str) -> Option<(i64, usize)> {
        let seconds = self.micros / MICROS_PER_SECOND;
        let hour = seconds / 3600;
        let shown = |year: i64| if year > 0 || self.is_interval { year } else { 1 - year };
        let year = shown(self.year);
        let day_of_year = match self.is_interval {
            true => (self.year * 12 + self.month) * 30 + self.day,
            false => self.days - days_from_civil(self.year, 1, 1) + 1,
        };
        let weekday = (self.days + 6).rem_euclid(7);
        let (iso_year, week) = iso_week(self.days);
        let iso_year = shown(iso_year);
        Some(match name {
            "YYYY" | "Y,YYY" => (year, 4),
            "YYY" => (year % 1000, 3),
            "YY" => (year % 100, 2),
            "Y" => (year % 10, 1),
            "IYYY" => (iso_year, 4),
            "IYY" => (iso_year % 1000, 3),
            "IY" => (iso_year % 100, 2),
            "I" => (iso_year % 10, 1),
            "MM" => (self.month, 2),
            "DD" => (self.day, 2),
            "DDD" => (day_of_year, 3),
            "IDDD" => ((week - 1) * 7 + (weekday + 6) % 7 + 1, 3),
            "D" => (weekday + 1, 1),
            "ID" => ((weekday + 6) % 7 + 1, 1),
            "IW" => (week, 2),
            "WW" => ((day_of_year - 1) / 7 + 1, 2),
            "W" => ((self.day - 1) / 7 + 1, 1),
            "CC" if self.is_interval => (self.year / 100, 2),
            "CC" if self.year > 0 => ((self.year - 1) / 100 + 1, 2),
            "CC" => (self.year / 100 - 1, 2),
            "Q" if self.month == 0 => return None,
            "Q" => ((self.month - 1) / 3 + 1, 1),
            "J" => (self.days + JULIAN_DAYS, 1),
            "HH24" => (hour, 2),
            "HH12" | "HH" if hour % 12 == 0 => (12, 2),
            "HH12" | "HH" => (hour % 12, 2),
            "MI" => (seconds / 60 % 60, 2),
            "SS" => (seconds % 60, 2),
            "SSSS" | "SSSSS" => (seconds, 1),
            "MS" => (self.micros / 1000 % 1000, 3),
            "US" => (self.micros % MICROS_PER_SECOND, 6),
            _ => {
                let digits = usize::from(name.as_bytes().get(2).copied().unwrap_or(b'6') - b'0');
                let dropped = 10_i64.pow(6 - digits.min(6) as u32);
                (self.micros % MICROS_PER_SECOND / dropped, digits)
            }
        })
    }
}
