//! Dates and times as people write them: ISO 8601, `5 Mar 2026`, `3/5/2026 1:45 pm`, and zones.
//!
//! The fields of a text are read from left to right. What a number means depends on those before
//! it. Not here: the patterns of `to_date` (`functions/time_format`).

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::date_fields::{Field, Kind, fraction, short, split};
use super::date_time::{
    MICROS_PER_DAY, MICROS_PER_SECOND, UNIX_EPOCH_DAYS, civil_from_days, days_from_civil,
    days_in_month,
};
use super::time_zone::Zone;
use crate::error::{Error, state};

pub const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
pub const DAYS: [&str; 7] =
    ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

/// Days from the first one that PostgreSQL's calendar counts to 2000-01-01.
pub const JULIAN_DAYS: i64 = 2_451_545;
/// The last day that a date can be: 5874897-12-31.
const LAST_DAY: i64 = 2_145_031_948;
/// Of a date that has none.
const NO_YEAR: i64 = 0;

/// What a text says, before it is read as a date, time or timestamp.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Parsed {
    pub days: Option<i64>,
    pub micros: Option<i64>,
    /// Seconds east of Greenwich.
    pub offset: Option<i64>,
    /// -1 or 1 for an infinite date.
    pub infinity: i64,
}

/// Which part of a date of three numbers comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DateOrder {
    #[default]
    Mdy,
    Dmy,
    Ymd,
}

/// What the meaning of a text depends on.
#[derive(Clone, Copy)]
pub struct Around<'a> {
    pub order: DateOrder,
    pub zone: &'a Zone,
    /// For `now` and `today`, in microseconds since 2000-01-01 UTC.
    pub now: i64,
}

/// Why a text is refused.
#[derive(Debug)]
enum Fault {
    Syntax,
    Range,
    /// Month or day: perhaps they are exchanged.
    Order,
    /// A zone that does not exist.
    Zone(String),
    Offset,
}

#[derive(Clone, Debug)]
enum FoundZone {
    Offset(i64),
    Named(Zone),
}

/// What stands before a number and says what it is, as in `y2026m03d05`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Label {
    Year,
    Month,
    Day,
    Hour,
    Minute,
    Second,
    Julian,
    Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Word {
    Month(i64),
    Weekday,
    Ignored,
    Label(Label),
    /// Between a date and a time.
    T,
    Afternoon(bool),
    BeforeChrist(bool),
    SummerTime,
    Now,
    /// Days from today.
    Day(i64),
    Midnight,
    Epoch,
    Infinity(i64),
}

fn known_word(word: &str) -> Option<Word> {
    let named = |names: &[&str]| {
        names.iter().position(|name| {
            let name = name.to_ascii_lowercase();
            word == name || word == &name[..3]
        })
    };
    if let Some(month) = named(&MONTHS).or((word == "sept").then_some(8)) {
        return Some(Word::Month(month as i64 + 1));
    }
    if named(&DAYS).is_some() || ["tues", "weds", "thur", "thurs"].contains(&word) {
        return Some(Word::Weekday);
    }
    Some(match word {
        "at" | "on" => Word::Ignored,
        "y" => Word::Label(Label::Year),
        "m" => Word::Label(Label::Month),
        "d" => Word::Label(Label::Day),
        "h" => Word::Label(Label::Hour),
        "mm" => Word::Label(Label::Minute),
        "s" => Word::Label(Label::Second),
        "j" | "jd" | "julian" => Word::Label(Label::Julian),
        "t" => Word::T,
        "am" => Word::Afternoon(false),
        "pm" => Word::Afternoon(true),
        "ad" => Word::BeforeChrist(false),
        "bc" => Word::BeforeChrist(true),
        "dst" => Word::SummerTime,
        "now" => Word::Now,
        "today" => Word::Day(0),
        "tomorrow" => Word::Day(1),
        "yesterday" => Word::Day(-1),
        "allballs" => Word::Midnight,
        "epoch" => Word::Epoch,
        "infinity" | "+infinity" => Word::Infinity(1),
        "-infinity" => Word::Infinity(-1),
        _ => return None,
    })
}

/// Seconds east of Greenwich, or the name of the zone whose clocks tell.
static ABBREVIATIONS: LazyLock<BTreeMap<&str, &str>> = LazyLock::new(|| {
    let lines = include_str!("zone_abbreviations.txt").lines();
    lines.filter_map(|line| line.split_once(' ')).collect()
});

fn abbreviated_zone(word: &str) -> Option<FoundZone> {
    let found = ABBREVIATIONS.get(word)?;
    let seconds = found.split(' ').next().and_then(|seconds| seconds.parse().ok());
    seconds.map(FoundZone::Offset).or_else(|| Zone::named(found).map(FoundZone::Named))
}

/// The zone that an abbreviation in small letters stands for.
pub fn zone_in_short(word: &str) -> Option<Zone> {
    match abbreviated_zone(word)? {
        FoundZone::Offset(offset) => Zone::fixed(offset),
        FoundZone::Named(zone) => Some(zone),
    }
}

/// Reads a text for the type that `kind` names. `only_time` is for times of the day.
pub fn parse(kind: &str, only_time: bool, text: &str, around: Around<'_>) -> Result<Parsed, Error> {
    let read = || {
        let fields = split(text, |word| known_word(word).is_some()).ok_or(Fault::Syntax)?;
        let mut parts = Parts { only_time, ..Parts::new(around) };
        for at in 0..fields.len() {
            parts.take(&fields, at)?;
        }
        parts.finish()
    };
    read().map_err(|fault| match fault {
        Fault::Syntax => {
            let message = format!("invalid input syntax for type {kind}: \"{text}\"");
            Error::new(state::INVALID_DATETIME, message)
        }
        Fault::Range | Fault::Order => {
            let message = format!("date/time field value out of range: \"{text}\"");
            let error = Error::new(state::DATETIME_OVERFLOW, message);
            match fault {
                Fault::Order => error.hint("Perhaps you need a different \"datestyle\" setting."),
                _ => error,
            }
        }
        Fault::Zone(name) => {
            let message = format!("time zone \"{name}\" not recognized");
            Error::new(state::INVALID_PARAMETER_VALUE, message)
        }
        Fault::Offset => {
            let message = format!("time zone displacement out of range: \"{text}\"");
            Error::new(state::INVALID_OFFSET, message)
        }
    })
}

/// The parts found so far.
struct Parts<'a> {
    around: Around<'a>,
    only_time: bool,
    year: Option<i64>,
    month: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    /// The month was written as a word.
    has_name: bool,
    /// The year was written with two digits.
    is_short: bool,
    is_julian: bool,
    before_christ: Option<bool>,
    hour: Option<i64>,
    minute: Option<i64>,
    /// In microseconds.
    second: Option<i64>,
    afternoon: Option<bool>,
    zone: Option<FoundZone>,
    summer_time: bool,
    has_weekday: bool,
    label: Option<Label>,
    special: Option<Parsed>,
}

/// Sets what must be set once only.
fn set<T>(place: &mut Option<T>, value: T) -> Result<(), Fault> {
    match place.replace(value) {
        None => Ok(()),
        Some(_) => Err(Fault::Syntax),
    }
}

fn number(text: &str) -> Result<i64, Fault> {
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number {
        return Err(Fault::Syntax);
    }
    text.parse::<i32>().map(i64::from).map_err(|_| Fault::Range)
}

/// Whole and fraction, the latter in microseconds.
fn decimal(text: &str) -> Result<(i64, i64), Fault> {
    let point = text.find('.').unwrap_or(text.len());
    let whole = if point == 0 { 0 } else { number(&text[..point])? };
    let micros = if point < text.len() { fraction(&text[point..]) } else { Some(0) };
    Ok((whole, micros.ok_or(Fault::Syntax)?))
}

/// `+02`, `-0330` or `+05:30:15`: seconds east of Greenwich.
fn offset(text: &str) -> Result<i64, Fault> {
    let sign = match text.as_bytes().first() {
        Some(b'+') => 1,
        Some(b'-') => -1,
        _ => return Err(Fault::Syntax),
    };
    let parts: Vec<&str> = text[1..].split(':').collect();
    let part = |at: usize| {
        parts.get(at).map_or(Ok(0), |part| match *part {
            "" if at > 0 => Ok(0),
            part => number(part).map_err(|fault| match fault {
                Fault::Range => Fault::Offset,
                other => other,
            }),
        })
    };
    let (mut hours, mut minutes, seconds) = (part(0)?, part(1)?, part(2)?);
    if parts.len() == 1 && text.len() > 3 {
        (hours, minutes) = (hours / 100, hours % 100);
    }
    if hours > 15 || minutes > 59 || seconds > 59 {
        return Err(Fault::Offset);
    }
    if parts.len() > 3 {
        return Err(Fault::Syntax);
    }
    Ok(sign * (hours * 3600 + minutes * 60 + seconds))
}

impl<'a> Parts<'a> {
    fn new(around: Around<'a>) -> Self {
        Self {
            around,
            only_time: false,
            year: None,
            month: None,
            day: None,
            day_of_year: None,
            has_name: false,
            is_short: false,
            is_julian: false,
            before_christ: None,
            hour: None,
            minute: None,
            second: None,
            afternoon: None,
            zone: None,
            summer_time: false,
            has_weekday: false,
            label: None,
            special: None,
        }
    }

    fn has_date(&self) -> bool {
        self.year.is_some() && self.month.is_some() && self.day.is_some()
    }

    /// Whether a number can only be a time.
    fn wants_time(&self) -> bool {
        self.only_time || self.has_date()
    }

    fn has_time(&self) -> bool {
        self.hour.is_some() && self.minute.is_some() && self.second.is_some()
    }

    fn take(&mut self, fields: &[Field], at: usize) -> Result<(), Fault> {
        let Field { kind, text } = &fields[at];
        match kind {
            Kind::Word => self.word(text, fields.get(at + 1)),
            Kind::Signed => set(&mut self.zone, FoundZone::Offset(offset(text)?)),
            Kind::Time => {
                if self.label.take().is_some_and(|label| label != Label::Time) {
                    return Err(Fault::Syntax);
                }
                self.clock(text)
            }
            Kind::Date => self.date_or_zone(text, fields, at),
            Kind::Number => match self.label.take() {
                Some(label) => self.labelled(label, text),
                None => self.unlabelled(text, fields, at),
            },
        }
    }

    fn date_or_zone(&mut self, text: &str, fields: &[Field], at: usize) -> Result<(), Fault> {
        if self.label == Some(Label::Julian) {
            let sign = text.find(['-', '+']).ok_or(Fault::Syntax)?;
            self.label = None;
            set(&mut self.zone, FoundZone::Offset(offset(&text[sign..])?))?;
            return self.julian(number(&text[..sign])?);
        }
        let follows_date = match self.only_time {
            true => {
                let last_is_date = fields.last().is_some_and(|last| last.kind == Kind::Date);
                let time_is_next = fields.get(1).is_some_and(|next| next.kind == Kind::Time);
                !(at == 0 && fields.len() > 1 && (last_is_date || time_is_next))
            }
            false => self.label.is_some() || (self.month.is_some() && self.day.is_some()),
        };
        if !follows_date {
            return self.date(text);
        }
        // `040506-08`
        if text.starts_with(|letter: char| letter.is_ascii_digit()) || self.label.is_some() {
            let is_clock = self.label.take().is_none_or(|label| label == Label::Time);
            let sign = text.find('-').filter(|_| is_clock && !self.has_time());
            let (clock, zone) = text.split_at(sign.ok_or(Fault::Syntax)?);
            set(&mut self.zone, FoundZone::Offset(offset(zone)?))?;
            return self.joined(clock, true);
        }
        let zone = Zone::named(text).ok_or_else(|| Fault::Zone(text.to_owned()))?;
        set(&mut self.zone, FoundZone::Named(zone))
    }

    /// `2026-03-05`, `5-mar-2026` and the like.
    fn date(&mut self, text: &str) -> Result<(), Fault> {
        let is_sign = |letter: char| !letter.is_ascii_alphanumeric();
        let mut parts: Vec<&str> = Vec::new();
        for piece in text.split(is_sign).filter(|piece| !piece.is_empty()) {
            // `5mar2026` has no signs.
            let mut rest = piece;
            while let Some(first) = rest.bytes().next() {
                let same = |byte: u8| byte.is_ascii_digit() == first.is_ascii_digit();
                let end = rest.bytes().position(|byte| !same(byte)).unwrap_or(rest.len());
                parts.push(&rest[..end]);
                rest = &rest[end..];
            }
        }
        if text.ends_with(is_sign) {
            return Err(Fault::Syntax);
        }
        for part in &parts {
            if part.starts_with(|letter: char| letter.is_ascii_alphabetic()) {
                let Some(Word::Month(month)) = known_word(part) else { return Err(Fault::Syntax) };
                set(&mut self.month, month)?;
                self.has_name = true;
            }
        }
        for part in parts.iter().filter(|part| part.starts_with(|one: char| one.is_ascii_digit())) {
            self.part_of_date(part)?;
        }
        if self.has_date() || self.day_of_year.is_some() { Ok(()) } else { Err(Fault::Syntax) }
    }

    /// The next number of a date, whose meaning depends on those that are known.
    fn part_of_date(&mut self, text: &str) -> Result<(), Fault> {
        let (value, _) = decimal(text)?;
        let length = text.len();
        let is_year = length >= 3 || self.around.order == DateOrder::Ymd;
        let known = (self.year.is_some(), self.month.is_some(), self.day.is_some());
        if known == (true, false, false) && length == 3 && (1..=366).contains(&value) {
            (self.month, self.day) = (Some(1), Some(1));
            return set(&mut self.day_of_year, value);
        }
        match known {
            (false, false, false) | (false, true, false)
                if is_year && (!known.1 || self.has_name) =>
            {
                self.set_year(value, length);
            }
            (false, false, false) if self.around.order == DateOrder::Dmy => self.day = Some(value),
            (false, false, false) | (true, false, false) | (false, false, true) => {
                self.month = Some(value);
            }
            (false, true, false) => self.day = Some(value),
            (true, true, false) if self.has_name && length >= 3 && self.is_short => {
                // `05 mar 2026`: what was taken for the year is the day.
                self.day = self.year.take();
                self.set_year(value, length);
            }
            (true, true, false) => self.day = Some(value),
            (false, true, true) => self.set_year(value, length),
            _ => return self.joined(text, true),
        }
        Ok(())
    }

    fn set_year(&mut self, value: i64, length: usize) {
        (self.year, self.is_short) = (Some(value), length <= 2);
    }

    /// `20260305`, `260305`, `134509.5` or `1345`.
    fn joined(&mut self, text: &str, is_time: bool) -> Result<(), Fault> {
        let point = text.find('.');
        let digits = &text[..point.unwrap_or(text.len())];
        if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(Fault::Syntax);
        }
        if point.is_none() && !is_time && digits.len() >= 6 {
            let (rest, day) = digits.split_at(digits.len() - 2);
            let (year, month) = rest.split_at(rest.len() - 2);
            if self.year.is_some() || self.month.is_some() || self.day.is_some() {
                return Err(Fault::Syntax);
            }
            self.set_year(number(year)?, year.len());
            (self.month, self.day) = (Some(number(month)?), Some(number(day)?));
            return Ok(());
        }
        if !matches!(digits.len(), 4 | 6) {
            return Err(Fault::Syntax);
        }
        let micros = point.map_or(Some(0), |point| fraction(&text[point..]));
        let seconds = if digits.len() == 6 { number(&digits[4..])? } else { 0 };
        let seconds = seconds * MICROS_PER_SECOND + micros.ok_or(Fault::Syntax)?;
        set(&mut self.hour, number(&digits[..2])?)?;
        set(&mut self.minute, number(&digits[2..4])?)?;
        set(&mut self.second, seconds)
    }

    fn unlabelled(&mut self, text: &str, fields: &[Field], at: usize) -> Result<(), Fault> {
        let point = text.find('.');
        if self.only_time {
            let last_is_date = fields.last().is_some_and(|last| last.kind == Kind::Date);
            return match point {
                Some(_) if at == 0 && fields.len() > 1 && last_is_date => self.date(text),
                Some(point) if point <= 2 => Err(Fault::Syntax),
                _ => self.joined(text, true),
            };
        }
        let has_any = self.year.is_some() || self.month.is_some() || self.day.is_some();
        match point {
            Some(_) if !has_any => self.date(text),
            Some(point) if point > 2 => self.joined(text, self.has_date()),
            None if text.len() >= 6 && (!has_any || !self.has_any_time()) => {
                self.joined(text, self.has_date())
            }
            _ => self.part_of_date(text),
        }
    }

    fn has_any_time(&self) -> bool {
        self.hour.is_some() || self.minute.is_some() || self.second.is_some()
    }

    fn labelled(&mut self, label: Label, text: &str) -> Result<(), Fault> {
        let (value, micros) = decimal(text)?;
        let has_fraction = text.contains('.');
        if has_fraction && !matches!(label, Label::Julian | Label::Time | Label::Second) {
            return Err(Fault::Syntax);
        }
        match label {
            Label::Year => set(&mut self.year, value),
            // After the hour, it stands for minutes.
            Label::Month if self.month.is_some() && self.hour.is_some() => {
                set(&mut self.minute, value)
            }
            Label::Month => set(&mut self.month, value),
            Label::Day => set(&mut self.day, value),
            Label::Hour => set(&mut self.hour, value),
            Label::Minute => set(&mut self.minute, value),
            Label::Second => set(&mut self.second, value * MICROS_PER_SECOND + micros),
            Label::Time => self.joined(text, true),
            Label::Julian => {
                if has_fraction {
                    let part: f64 = text[text.find('.').unwrap_or(0)..].parse().unwrap_or(0.0);
                    self.time_of_day((part * MICROS_PER_DAY as f64) as i64)?;
                }
                self.julian(value)
            }
        }
    }

    fn time_of_day(&mut self, micros: i64) -> Result<(), Fault> {
        let minutes = micros / MICROS_PER_SECOND / 60;
        set(&mut self.hour, minutes / 60)?;
        set(&mut self.minute, minutes % 60)?;
        set(&mut self.second, micros % (60 * MICROS_PER_SECOND))
    }

    fn julian(&mut self, number: i64) -> Result<(), Fault> {
        self.set_days(number - JULIAN_DAYS)
    }

    fn set_days(&mut self, days: i64) -> Result<(), Fault> {
        let (year, month, day) = civil_from_days(days);
        self.is_julian = true;
        set(&mut self.year, year)?;
        set(&mut self.month, month)?;
        set(&mut self.day, day)
    }

    /// `12:34:56.789`, or `34:56.789` without hours.
    fn clock(&mut self, text: &str) -> Result<(), Fault> {
        let parts: Vec<&str> = text.split(':').collect();
        let (hours, minutes, seconds) = match parts[..] {
            [minutes, seconds] if seconds.contains('.') => ("0", minutes, seconds),
            [hours, minutes] => (hours, minutes, "0"),
            [hours, minutes, seconds] => (hours, minutes, seconds),
            _ => return Err(Fault::Syntax),
        };
        let whole = |text: &str| if text.is_empty() { Ok(0) } else { number(text) };
        let (hours, minutes) = (whole(hours)?, whole(minutes)?);
        let (seconds, micros) = if seconds.is_empty() { (0, 0) } else { decimal(seconds)? };
        if minutes > 59 || seconds > 60 {
            return Err(Fault::Range);
        }
        set(&mut self.hour, hours)?;
        set(&mut self.minute, minutes)?;
        set(&mut self.second, seconds * MICROS_PER_SECOND + micros)
    }

    fn word(&mut self, text: &str, next: Option<&Field>) -> Result<(), Fault> {
        let word = short(text);
        if let Some(zone) = abbreviated_zone(word) {
            return set(&mut self.zone, zone);
        }
        let Some(word) = known_word(word) else {
            let zone = Zone::named(text).ok_or(Fault::Syntax)?;
            return set(&mut self.zone, FoundZone::Named(zone));
        };
        let local = self.around.zone.to_local(self.around.now);
        match word {
            Word::Ignored => {}
            Word::Month(month) => {
                let taken_for_month = self.month.filter(|month| {
                    !self.has_name && self.day.is_none() && (1..=31).contains(month)
                });
                match taken_for_month {
                    Some(day) => self.day = Some(day),
                    None if self.month.is_some() => return Err(Fault::Syntax),
                    None => {}
                }
                (self.month, self.has_name) = (Some(month), true);
            }
            Word::Weekday if std::mem::replace(&mut self.has_weekday, true) => {
                return Err(Fault::Syntax);
            }
            Word::Weekday => {}
            Word::Label(label) => self.label = Some(label),
            Word::T => {
                let is_time = next.is_some_and(|next| {
                    matches!(next.kind, Kind::Number | Kind::Time | Kind::Date)
                });
                if !is_time || !self.wants_time() {
                    return Err(Fault::Syntax);
                }
                self.label = Some(Label::Time);
            }
            Word::Afternoon(afternoon) => set(&mut self.afternoon, afternoon)?,
            Word::BeforeChrist(before) => set(&mut self.before_christ, before)?,
            Word::SummerTime => self.summer_time = true,
            Word::Now => {
                if !self.only_time {
                    self.set_days(local.div_euclid(MICROS_PER_DAY))?;
                }
                self.time_of_day(local.rem_euclid(MICROS_PER_DAY))?;
            }
            Word::Day(_) if self.only_time => return Err(Fault::Syntax),
            Word::Day(later) => self.set_days(local.div_euclid(MICROS_PER_DAY) + later)?,
            Word::Midnight => {
                self.time_of_day(0)?;
                set(&mut self.zone, FoundZone::Offset(0))?;
            }
            Word::Epoch | Word::Infinity(_) if self.only_time => return Err(Fault::Syntax),
            Word::Epoch => {
                let days = Some(-UNIX_EPOCH_DAYS);
                let offset = Some(0);
                let epoch = Parsed { days, micros: Some(0), offset, infinity: 0 };
                set(&mut self.special, epoch)?;
            }
            Word::Infinity(infinity) => {
                set(&mut self.special, Parsed { infinity, ..Parsed::default() })?;
            }
        }
        Ok(())
    }

    /// Days since 2000-01-01.
    fn days(&mut self) -> Result<Option<i64>, Fault> {
        let Some(mut year) = self.year else {
            let is_partial = self.month.is_some() || self.day.is_some();
            let checked =
                |value: Option<i64>, most| value.is_none_or(|one| (1..=most).contains(&one));
            if !checked(self.month, 12) || !checked(self.day, 31) {
                return Err(Fault::Order);
            }
            return if is_partial { Err(Fault::Syntax) } else { Ok(None) };
        };
        if !self.is_julian {
            year = match (self.before_christ, self.is_short) {
                _ if year < 0 => return Err(Fault::Range),
                (Some(true), _) if year == NO_YEAR => return Err(Fault::Range),
                (Some(true), _) => 1 - year,
                (_, true) if year < 70 => year + 2000,
                (_, true) if year < 100 => year + 1900,
                _ if year == NO_YEAR => return Err(Fault::Range),
                _ => year,
            };
        }
        if let Some(day) = self.day_of_year {
            return Ok(Some(days_from_civil(year, 1, 1) + day - 1));
        }
        let (Some(month), Some(day)) = (self.month, self.day) else { return Err(Fault::Syntax) };
        if !(1..=12).contains(&month) || !(1..=31).contains(&day) {
            return Err(Fault::Order);
        }
        if day > days_in_month(year, month) || year > 6_000_000 {
            return Err(Fault::Range);
        }
        Ok(Some(days_from_civil(year, month, day)))
    }

    /// Since midnight.
    fn micros(&self) -> Result<Option<i64>, Fault> {
        if !self.has_any_time() {
            return Ok(None);
        }
        let mut hour = self.hour.unwrap_or(0);
        if let Some(afternoon) = self.afternoon {
            if hour > 12 {
                return Err(Fault::Range);
            }
            hour = hour % 12 + if afternoon { 12 } else { 0 };
        }
        let minutes = hour * 60 + self.minute.unwrap_or(0);
        let micros = minutes * 60 * MICROS_PER_SECOND + self.second.unwrap_or(0);
        if hour > 24 || self.minute.unwrap_or(0) > 59 || micros > MICROS_PER_DAY {
            return Err(Fault::Range);
        }
        Ok(Some(micros))
    }

    fn finish(mut self) -> Result<Parsed, Fault> {
        let (days, micros) = (self.days()?, self.micros()?);
        if let Some(special) = self.special {
            return Ok(special);
        }
        if self.label.is_some() {
            return Err(Fault::Syntax);
        }
        if days.is_some_and(|days| !(-JULIAN_DAYS - 1..=LAST_DAY).contains(&days)) {
            return Err(Fault::Range);
        }
        let offset = match &self.zone {
            None if self.summer_time => return Err(Fault::Syntax),
            None => None,
            Some(FoundZone::Offset(offset)) => Some(offset + i64::from(self.summer_time) * 3600),
            Some(FoundZone::Named(zone)) if days.is_none() && !zone.is_fixed() => {
                // What a place's clocks show depends on the day.
                return Err(Fault::Syntax);
            }
            Some(FoundZone::Named(zone)) => {
                let local = days.unwrap_or(0).saturating_mul(MICROS_PER_DAY);
                let local = local.saturating_add(micros.unwrap_or(0));
                Some(local.saturating_sub(zone.to_utc(local)) / MICROS_PER_SECOND)
            }
        };
        Ok(Parsed { days, micros, offset, infinity: 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::super::date_time::write_timestamp;
    use super::*;

    fn read(text: &str, order: DateOrder) -> Result<Parsed, Error> {
        parse("timestamp", false, text, Around { order, zone: &Zone::utc(), now: 0 })
    }

    #[test]
    fn reads_what_is_written() {
        let text = "2024-02-29 23:59:58.5+05:30";
        let parsed = read(text, DateOrder::Mdy).unwrap();
        let local = parsed.days.unwrap() * MICROS_PER_DAY + parsed.micros.unwrap();
        let micros = local - parsed.offset.unwrap() * MICROS_PER_SECOND;
        let mut written = Vec::new();
        write_timestamp(micros, parsed.offset, &mut written);
        assert_eq!(String::from_utf8(written).unwrap(), text);
        assert!(read("2023-02-29", DateOrder::Mdy).is_err());
        assert!(read("tomorrow-ish", DateOrder::Mdy).is_err());
    }

    #[test]
    fn all_spellings_mean_one_day() {
        let day = read("2026-03-05", DateOrder::Mdy).unwrap().days;
        for text in ["3/5/2026", "Mar 5 2026", "5 march 26", "5-Mar-2026", "20260305", "2026.064"] {
            assert_eq!(read(text, DateOrder::Mdy).unwrap().days, day, "{text}");
        }
        for text in ["5.3.2026", "5/3/26", "Thu 05 Mar 10:00:00 2026", "y2026m03d05"] {
            assert_eq!(read(text, DateOrder::Dmy).unwrap().days, day, "{text}");
        }
    }
}
