//! Templates of `datetime()`: dates and times as a text has them.

use super::compare::Moment;
use crate::error::{Error, state};
use crate::value::date_time::{MICROS_PER_DAY, MICROS_PER_SECOND, days_from_civil, days_in_month};
use crate::value::zoned_time::ZonedTime;

/// What `datetime()` tries if it has no template: a date, or these with a fraction and a zone.
const DATE: &str = "yyyy-mm-dd";
const TIMED: [&str; 3] = ["HH24:MI:SS", "yyyy-mm-dd HH24:MI:SS", "yyyy-mm-dd\"T\"HH24:MI:SS"];
const FRACTIONS: [&str; 2] = ["", ".US"];
const ZONES: [&str; 3] = ["", "TZH", "TZH:TZM"];

/// Fields with the most digits that they have, longer names first.
const FIELDS: [(&str, usize); 20] = [
    ("YYYY", 4),
    ("HH24", 2),
    ("HH12", 2),
    ("YYY", 3),
    ("TZH", 2),
    ("TZM", 2),
    ("FF1", 1),
    ("FF2", 2),
    ("FF3", 3),
    ("FF4", 4),
    ("FF5", 5),
    ("FF6", 6),
    ("HH", 2),
    ("DD", 2),
    ("MM", 2),
    ("MI", 2),
    ("SS", 2),
    ("MS", 3),
    ("US", 6),
    ("AM", 0),
];

enum Part<'a> {
    Field(&'static str, usize),
    Separator(char),
    Quoted(&'a str),
}

fn error(message: impl Into<String>) -> Error {
    Error::new(state::INVALID_DATETIME, message)
}

fn parts(template: &str) -> Result<Vec<Part<'_>>, Error> {
    let (mut rest, mut found) = (template, Vec::new());
    while let Some(first) = rest.chars().next() {
        let has =
            |name: &str| rest.get(..name.len()).is_some_and(|at| at.eq_ignore_ascii_case(name));
        if let Some((name, digits)) = FIELDS.iter().find(|(name, _)| has(name)) {
            found.push(Part::Field(name, *digits));
            rest = &rest[name.len()..];
        } else if has("PM") {
            found.push(Part::Field("AM", 0));
            rest = &rest[2..];
        } else if let Some(quoted) = rest.strip_prefix('"') {
            let end = quoted.find('"').unwrap_or(quoted.len());
            found.push(Part::Quoted(&quoted[..end]));
            rest = quoted.get(end + 1..).unwrap_or_default();
        } else if "-./,':; ".contains(first) {
            found.push(Part::Separator(first));
            rest = &rest[first.len_utf8()..];
        } else {
            return Err(error(format!("invalid datetime format separator: \"{first}\"")));
        }
    }
    Ok(found)
}

#[derive(Default)]
struct Read {
    year: Option<i64>,
    month: Option<i64>,
    day: Option<i64>,
    /// Of the day, and whether it was counted to twelve.
    hour: Option<(i64, bool)>,
    is_afternoon: bool,
    minute: Option<i64>,
    second: Option<i64>,
    micros: Option<i64>,
    zone_sign: i64,
    zone_hours: Option<i64>,
    zone_minutes: i64,
}

/// `None` if the text has none of the usual forms.
pub(super) fn read_usual(text: &str) -> Option<Moment> {
    let timed = TIMED.iter().flat_map(|form| {
        let zoned = move |fraction| ZONES.map(|zone| format!("{form}{fraction}{zone}"));
        FRACTIONS.into_iter().flat_map(zoned)
    });
    let mut all = std::iter::once(DATE.to_owned()).chain(timed);
    all.find_map(|template| read(text, &template).ok())
}

pub(super) fn read(text: &str, template: &str) -> Result<Moment, Error> {
    let (parts, mut found, mut rest) = (parts(template)?, Read::default(), text);
    for (at, part) in parts.iter().enumerate() {
        if rest.is_empty() {
            return Err(error("input string is too short for datetime format"));
        }
        rest = match part {
            Part::Separator(wanted) => {
                let message = || error(format!("unmatched format separator \"{wanted}\""));
                rest.strip_prefix(*wanted).ok_or_else(message)?
            }
            Part::Quoted(wanted) => {
                let message = || error(format!("unmatched format character \"{wanted}\""));
                rest.strip_prefix(wanted).ok_or_else(message)?
            }
            Part::Field(name, digits) => {
                // A number with something between it and the next one may be longer.
                let is_open = !matches!(parts.get(at + 1), Some(Part::Field(..)));
                found.take(name, if is_open { 9 } else { *digits }, rest.trim_start())?
            }
        };
    }
    if !rest.is_empty() {
        return Err(error("trailing characters remain in input string after datetime format"));
    }
    found.moment()
}

impl Read {
    /// Reads a field, and returns what follows it.
    fn take<'a>(&mut self, name: &str, most: usize, text: &'a str) -> Result<&'a str, Error> {
        if name == "AM" {
            let half = text.get(..2).unwrap_or_default().to_ascii_lowercase();
            if !matches!(half.as_str(), "am" | "pm") {
                return Err(error(format!("invalid value \"{half}\" for \"AM\"")));
            }
            self.is_afternoon = half == "pm";
            return Ok(&text[2..]);
        }
        let mut text = text;
        if name == "TZH" {
            self.zone_sign = if text.starts_with('-') { -1 } else { 1 };
            text = text.strip_prefix(['+', '-', ' ']).unwrap_or(text);
        }
        let digits = text.bytes().take(most).take_while(u8::is_ascii_digit).count();
        let Ok(value) = text[..digits].parse::<i64>() else {
            let shown: String = text.chars().take(most.min(4)).collect();
            return Err(error(format!("invalid value \"{shown}\" for \"{name}\"")));
        };
        let fraction = |digits: usize| {
            let scale = u32::try_from(6_usize.saturating_sub(digits)).unwrap_or(0);
            value * 10_i64.pow(scale)
        };
        match name {
            "YYYY" => self.year = Some(value),
            "YYY" => self.year = Some(2000 + value),
            "MM" => self.month = Some(value),
            "DD" => self.day = Some(value),
            "HH24" => self.hour = Some((value, false)),
            "HH12" | "HH" => self.hour = Some((value, true)),
            "MI" => self.minute = Some(value),
            "SS" => self.second = Some(value),
            "TZH" => self.zone_hours = Some(value),
            "TZM" => self.zone_minutes = value,
            _ => self.micros = Some(fraction(digits)),
        }
        Ok(&text[digits..])
    }

    fn moment(&self) -> Result<Moment, Error> {
        let out_of_range =
            || Error::new(state::DATETIME_OVERFLOW, "date/time field value out of range");
        let date = self.year.or(self.month).or(self.day).map(|_| {
            let (year, month) = (self.year.unwrap_or(1), self.month.unwrap_or(1));
            let day = self.day.unwrap_or(1);
            let is_known = (1..=294_276).contains(&year)
                && (1..=12).contains(&month)
                && (1..=days_in_month(year, month)).contains(&day);
            is_known.then(|| days_from_civil(year, month, day)).ok_or_else(out_of_range)
        });
        let is_timed = self.hour.is_some() || self.minute.is_some() || self.second.is_some();
        let (hour, is_half) = self.hour.unwrap_or((0, false));
        let hour = match is_half {
            true if !(1..=12).contains(&hour) => return Err(out_of_range()),
            true => hour % 12 + 12 * i64::from(self.is_afternoon),
            false => hour,
        };
        let (minute, second) = (self.minute.unwrap_or(0), self.second.unwrap_or(0));
        let micros = self.micros.unwrap_or(0);
        let zone = self.zone_hours.map(|hours| (hours * 60 + self.zone_minutes) * 60);
        let is_known = hour < 24 && minute < 60 && second < 60 && micros < MICROS_PER_SECOND;
        if !is_known || self.zone_minutes > 59 || zone.is_some_and(|zone| zone >= 16 * 3600) {
            return Err(out_of_range());
        }
        let clock = ((hour * 60 + minute) * 60 + second) * MICROS_PER_SECOND + micros;
        let offset = zone.map(|zone| zone * self.zone_sign);
        Ok(match (date.transpose()?, is_timed || self.micros.is_some(), offset) {
            (Some(_), false, Some(_)) => {
                return Err(error("datetime format is zoned but not timed"));
            }
            (None, false, _) => return Err(error("datetime format is not dated and not timed")),
            (Some(days), false, None) => Moment::Date(days),
            (None, true, None) => Moment::Time(clock),
            (None, true, Some(offset)) => Moment::ZonedTime(ZonedTime { micros: clock, offset }),
            (Some(days), true, None) => Moment::Timestamp(days * MICROS_PER_DAY + clock),
            (Some(days), true, Some(offset)) => {
                let local = days * MICROS_PER_DAY + clock;
                Moment::ZonedTimestamp(local - offset * MICROS_PER_SECOND, offset)
            }
        })
    }
}
