//! Intervals as people write them, and in the styles that clients choose.

use super::date_fields::{Kind, fraction, short, split};
use super::date_time::{MICROS_PER_DAY, MICROS_PER_SECOND, write_fraction};
use super::interval::Interval;
use crate::error::{Error, state};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IntervalStyle {
    #[default]
    Postgres,
    Verbose,
    Standard,
    Iso,
}

/// Why a text is refused.
#[derive(Debug, PartialEq)]
enum Fault {
    Syntax,
    Range,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unit {
    Micros(i64),
    Days(i64),
    Months,
    Years(i64),
}

const SECOND: Unit = Unit::Micros(MICROS_PER_SECOND);
const MINUTE: Unit = Unit::Micros(60 * MICROS_PER_SECOND);
const HOUR: Unit = Unit::Micros(3600 * MICROS_PER_SECOND);

fn unit(name: &str) -> Option<Unit> {
    Some(match name {
        "us" | "usec" | "usecs" | "useconds" | "microsecon" => Unit::Micros(1),
        "ms" | "msec" | "msecs" | "mseconds" | "millisecon" => Unit::Micros(1000),
        "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
        "m" | "min" | "mins" | "minute" | "minutes" => MINUTE,
        "h" | "hr" | "hrs" | "hour" | "hours" => HOUR,
        "d" | "day" | "days" => Unit::Days(1),
        "w" | "week" | "weeks" => Unit::Days(7),
        "mon" | "mons" | "month" | "months" => Unit::Months,
        "y" | "yr" | "yrs" | "year" | "years" => Unit::Years(1),
        "dec" | "decs" | "decade" | "decades" => Unit::Years(10),
        "c" | "cent" | "century" | "centuries" => Unit::Years(100),
        "mil" | "mils" | "millennium" | "millennia" => Unit::Years(1000),
        _ => return None,
    })
}

/// The fields that a type such as `interval day to second(3)` keeps, as PostgreSQL packs them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    fields: i32,
    precision: i32,
}

/// From the first field to the last.
const FIELDS: [(&str, i32); 6] = [
    ("year", 4),
    ("month", 2),
    ("day", 8),
    ("hour", 1 << 10),
    ("minute", 1 << 11),
    ("second", 1 << 12),
];
const ALL_FIELDS: i32 = 0x7fff;
const ALL_DIGITS: i32 = 0xffff;

impl Range {
    pub fn new(first: Option<&str>, last: Option<&str>, precision: Option<u64>) -> Self {
        let place = |name: &str| FIELDS.iter().position(|(field, _)| *field == name);
        let first = first.and_then(place);
        let last = last.and_then(place).or(first);
        let fields = match (first, last) {
            (Some(first), Some(last)) if first <= last => {
                FIELDS[first..=last].iter().map(|(_, bit)| bit).sum()
            }
            _ => ALL_FIELDS,
        };
        let precision = precision.map_or(ALL_DIGITS, |digits| digits.min(6) as i32);
        Self { fields, precision }
    }

    pub fn modifier(self) -> i32 {
        match self {
            Self { fields: ALL_FIELDS, precision: ALL_DIGITS } => -1,
            Self { fields, precision } => fields << 16 | precision,
        }
    }

    pub fn of_modifier(modifier: i32) -> Self {
        match modifier {
            ..0 => Self { fields: ALL_FIELDS, precision: ALL_DIGITS },
            _ => Self { fields: modifier >> 16 & ALL_FIELDS, precision: modifier & ALL_DIGITS },
        }
    }

    /// The last field, which a bare number counts.
    fn last(self) -> Option<&'static str> {
        let last = FIELDS.iter().rev().find(|(_, bit)| self.fields & bit != 0);
        last.filter(|_| self.fields != ALL_FIELDS).map(|(name, _)| *name)
    }

    /// ` day to second(3)`
    pub fn name(self) -> String {
        let mut name = String::new();
        if self.fields != ALL_FIELDS {
            let first = FIELDS.iter().find(|(_, bit)| self.fields & bit != 0);
            let (first, last) = (first.map_or("", |(name, _)| *name), self.last().unwrap_or(""));
            name = if first == last { format!(" {first}") } else { format!(" {first} to {last}") };
        }
        if self.precision != ALL_DIGITS {
            name.push_str(&format!("({})", self.precision));
        }
        name
    }

    /// Drops what lies below the last field.
    pub fn fit(self, interval: Interval) -> Interval {
        let mut fitted = interval;
        let whole = |unit: i64| interval.micros / unit * unit;
        match self.last() {
            Some("year") => {
                fitted = Interval { months: interval.months / 12 * 12, days: 0, micros: 0 }
            }
            Some("month") => fitted = Interval { days: 0, micros: 0, ..interval },
            Some("day") => fitted.micros = 0,
            Some("hour") => fitted.micros = whole(3600 * MICROS_PER_SECOND),
            Some("minute") => fitted.micros = whole(60 * MICROS_PER_SECOND),
            _ => {}
        }
        if (0..6).contains(&self.precision) {
            let unit = 10_i64.pow(6 - self.precision.unsigned_abs());
            let away = fitted.micros.signum() * unit / 2;
            fitted.micros = fitted.micros.saturating_add(away) / unit * unit;
        }
        fitted
    }
}

/// Reads a text for a type with these fields.
pub fn read(text: &str, range: Range, style: IntervalStyle) -> Result<Interval, Error> {
    let found = read_words(text, range, style).or_else(|fault| match fault {
        Fault::Syntax => read_iso(text),
        Fault::Range => Err(fault),
    });
    let sum = found.map_err(|fault| match fault {
        Fault::Syntax => {
            let message = format!("invalid input syntax for type interval: \"{text}\"");
            Error::new(state::INVALID_DATETIME, message)
        }
        Fault::Range => {
            let message = format!("interval field value out of range: \"{text}\"");
            Error::new(state::INTERVAL_OVERFLOW, message)
        }
    })?;
    let months = sum.years.checked_mul(12).and_then(|months| months.checked_add(sum.months));
    let message = "interval out of range";
    let months = months.ok_or_else(|| Error::new(state::DATETIME_OVERFLOW, message))?;
    Ok(range.fit(Interval { months, days: sum.days, micros: sum.micros }))
}

/// The parts while they are added up.
#[derive(Clone, Copy, Default)]
struct Sum {
    years: i32,
    months: i32,
    days: i32,
    micros: i64,
}

fn add_to(part: &mut i32, value: i64, scale: i64) -> Result<(), Fault> {
    let added = i32::try_from(value).ok().map(i64::from).and_then(|value| value.checked_mul(scale));
    let sum =
        added.and_then(|added| i32::try_from(added).ok()).and_then(|added| part.checked_add(added));
    *part = sum.ok_or(Fault::Range)?;
    Ok(())
}

impl Sum {
    /// Fractions of months become days of 30 a month, fractions of days become time.
    fn add(&mut self, value: i64, fraction: f64, unit: Unit) -> Result<(), Fault> {
        match unit {
            Unit::Micros(size) => {
                let whole = value.checked_mul(size).ok_or(Fault::Range)?;
                self.micros = self.micros.checked_add(whole).ok_or(Fault::Range)?;
                self.add_time(fraction * size as f64)
            }
            Unit::Days(size) => {
                add_to(&mut self.days, value, size)?;
                self.add_days(fraction * size as f64)
            }
            Unit::Months => {
                add_to(&mut self.months, value, 1)?;
                self.add_days(fraction * 30.0)
            }
            Unit::Years(size) => {
                add_to(&mut self.years, value, size)?;
                let months = (fraction * size as f64 * 12.0).round_ties_even();
                add_to(&mut self.months, months as i64, 1)
            }
        }
    }

    fn add_days(&mut self, days: f64) -> Result<(), Fault> {
        add_to(&mut self.days, days as i64, 1)?;
        self.add_time(days.fract() * MICROS_PER_DAY as f64)
    }

    fn add_time(&mut self, micros: f64) -> Result<(), Fault> {
        let (mut whole, rest) = (micros as i64, micros.fract());
        whole += i64::from(rest > 0.5) - i64::from(rest < -0.5);
        self.micros = self.micros.checked_add(whole).ok_or(Fault::Range)?;
        Ok(())
    }

    fn negate(&mut self) -> Result<(), Fault> {
        let parts = [self.years, self.months, self.days].map(i32::checked_neg);
        let [Some(years), Some(months), Some(days)] = parts else { return Err(Fault::Range) };
        let micros = self.micros.checked_neg().ok_or(Fault::Range)?;
        *self = Self { years, months, days, micros };
        Ok(())
    }
}

/// `1 year 2 mons -3 days 04:05:06.7`, `@ 1 hour ago` and `1-2`. Read from the end, since units
/// follow their numbers.
fn read_words(text: &str, range: Range, style: IntervalStyle) -> Result<Sum, Fault> {
    let fields = split(text, |_| false).ok_or(Fault::Syntax)?;
    // In the standard, the first sign belongs to all that follows.
    let is_signed = |text: &str| text.starts_with(['-', '+']);
    let negates = style == IntervalStyle::Standard
        && fields.first().is_some_and(|first| first.text.starts_with('-'))
        && !fields.iter().skip(1).any(|field| is_signed(&field.text));
    let mut sum = Sum::default();
    let (mut next, mut is_ago, mut seen) = (None, false, Vec::new());
    for field in fields.iter().rev() {
        let text = field.text.as_str();
        if field.kind == Kind::Word {
            if text == "ago" {
                is_ago = true;
                continue;
            }
            next = Some(unit(short(text)).ok_or(Fault::Syntax)?);
            continue;
        }
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let is_negative = text.starts_with('-');
        if unsigned.contains(':') {
            let micros = clock(unsigned, range)?;
            let micros = if is_negative || (negates && micros > 0) { -micros } else { micros };
            sum.micros = sum.micros.checked_add(micros).ok_or(Fault::Range)?;
            note(&mut seen, HOUR)?;
            next = Some(Unit::Days(1));
            continue;
        }
        let mut unit = next.or_else(|| unit(range.last()?)).unwrap_or(SECOND);
        let (mut value, mut part) = match unsigned.split_once('-') {
            Some((years, months)) => {
                let months = whole(months)?;
                if months > 11 {
                    return Err(Fault::Range);
                }
                unit = Unit::Months;
                let years = whole(years)?.checked_mul(12).ok_or(Fault::Range)?;
                (years.checked_add(months).ok_or(Fault::Range)?, 0.0)
            }
            None => number(unsigned)?,
        };
        if is_negative || negates {
            // The least number has no positive counterpart.
            (value, part) = (value.wrapping_neg(), -part);
        } else if value == OVERFLOWN {
            return Err(Fault::Range);
        }
        note(&mut seen, unit)?;
        sum.add(value, part, unit)?;
        next = Some(if unit == HOUR { Unit::Days(1) } else { unit });
    }
    if seen.is_empty() {
        return Err(Fault::Syntax);
    }
    if is_ago {
        sum.negate()?;
    }
    Ok(sum)
}

/// No unit comes twice.
fn note(seen: &mut Vec<Unit>, unit: Unit) -> Result<(), Fault> {
    if seen.contains(&unit) {
        return Err(Fault::Syntax);
    }
    seen.push(unit);
    Ok(())
}

/// One more than the greatest number, which only its negative form has.
const OVERFLOWN: i64 = i64::MIN;

fn whole(text: &str) -> Result<i64, Fault> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(Fault::Syntax);
    }
    match text.parse::<u64>() {
        Ok(value) if value == 1 << 63 => Ok(OVERFLOWN),
        Ok(value) => i64::try_from(value).map_err(|_| Fault::Range),
        Err(_) => Err(Fault::Range),
    }
}

fn number(text: &str) -> Result<(i64, f64), Fault> {
    let (digits, part) = text.split_once('.').unwrap_or((text, ""));
    let digits = if digits.is_empty() { "0" } else { digits };
    if !part.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(Fault::Syntax);
    }
    let part = if part.is_empty() { 0.0 } else { format!("0.{part}").parse().unwrap_or(0.0) };
    Ok((whole(digits)?, part))
}

/// `04:05:06.7`; of two parts, the range or a point tells whether they are minutes and seconds.
fn clock(text: &str, range: Range) -> Result<i64, Fault> {
    let parts: Vec<&str> = text.split(':').collect();
    let minutes_first = range == Range::new(Some("minute"), Some("second"), None)
        || range.fields == Range::new(Some("minute"), Some("second"), None).fields;
    let (hours, minutes, seconds) = match parts[..] {
        [minutes, seconds] if seconds.contains('.') || minutes_first => ("0", minutes, seconds),
        [hours, minutes] => (hours, minutes, "0"),
        [hours, minutes, seconds] => (hours, minutes, seconds),
        _ => return Err(Fault::Syntax),
    };
    let (seconds, part) = match seconds.find('.') {
        Some(point) => (&seconds[..point], fraction(&seconds[point..]).ok_or(Fault::Syntax)?),
        None => (seconds, 0),
    };
    let [hours, minutes, seconds] = [hours, minutes, seconds].map(whole);
    let (hours, minutes, seconds) = (hours?, minutes?, seconds?);
    if minutes > 59 || seconds > 60 || hours < 0 {
        return Err(Fault::Range);
    }
    let total = hours.checked_mul(3600).and_then(|sum| sum.checked_add(minutes * 60 + seconds));
    let micros = total.and_then(|total| total.checked_mul(MICROS_PER_SECOND)?.checked_add(part));
    micros.ok_or(Fault::Range)
}

/// Takes a number from the beginning of ISO 8601's form.
fn take_number(text: &str) -> Result<(i64, f64, &str), Fault> {
    let is_part = |at: usize, byte: u8| {
        byte.is_ascii_digit()
            || byte == b'.'
            || (byte == b'-' && (at == 0 || text[..at].ends_with(['e', 'E'])))
            || (matches!(byte, b'e' | b'E') && at > 0)
    };
    let bytes = text.bytes().enumerate();
    let length = bytes.take_while(|&(at, byte)| is_part(at, byte)).count();
    let value: f64 = text[..length].parse().map_err(|_| Fault::Syntax)?;
    if value.abs() > 1e15 {
        return Err(Fault::Range);
    }
    Ok((value.trunc() as i64, value.fract(), &text[length..]))
}

/// ISO 8601: `P1Y2M-3DT4H5M6.7S`, `P0001-02-03T04:05:06` and `P00010203T040506`.
fn read_iso(text: &str) -> Result<Sum, Fault> {
    let mut rest = text.strip_prefix('P').filter(|rest| !rest.is_empty()).ok_or(Fault::Syntax)?;
    let (mut sum, mut in_time, mut has_field) = (Sum::default(), false, false);
    while !rest.is_empty() {
        if let Some(behind) = rest.strip_prefix('T') {
            (in_time, has_field, rest) = (true, false, behind);
            continue;
        }
        let (value, part, behind) = take_number(rest)?;
        let digits = rest.trim_start_matches('-').bytes().take_while(u8::is_ascii_digit).count();
        let letter = behind.chars().next();
        let unit = match (letter, in_time) {
            (Some('Y'), false) => Unit::Years(1),
            (Some('M'), false) => Unit::Months,
            (Some('W'), false) => Unit::Days(7),
            (Some('D'), false) => Unit::Days(1),
            (Some('H'), true) => HOUR,
            (Some('M'), true) => MINUTE,
            (Some('S'), true) => SECOND,
            (None | Some('T' | '-'), false) | (None | Some(':'), true) if !has_field => {
                rest = alternative(&mut sum, (value, part, behind), digits, in_time)?;
                continue;
            }
            _ => return Err(Fault::Syntax),
        };
        sum.add(value, part, unit)?;
        (rest, has_field) = (&behind[1..], true);
    }
    Ok(sum)
}

/// A date or time whose parts have no letters. Returns what follows it.
fn alternative<'a>(
    sum: &mut Sum,
    (value, part, behind): (i64, f64, &'a str),
    digits: usize,
    in_time: bool,
) -> Result<&'a str, Fault> {
    let is_joined = digits == if in_time { 6 } else { 8 } && !behind.starts_with(['-', ':']);
    let units = match in_time {
        true => [HOUR, MINUTE, SECOND],
        false => [Unit::Years(1), Unit::Months, Unit::Days(1)],
    };
    if is_joined {
        sum.add(value / 10_000, 0.0, units[0])?;
        sum.add(value / 100 % 100, 0.0, units[1])?;
        sum.add(value % 100, part, units[2])?;
        return Ok(behind);
    }
    sum.add(value, part, units[0])?;
    let (sign, mut rest) = (if in_time { ':' } else { '-' }, behind);
    for unit in &units[1..] {
        let Some(behind) = rest.strip_prefix(sign) else { break };
        let (value, part, behind) = take_number(behind)?;
        sum.add(value, part, *unit)?;
        rest = behind;
    }
    if rest.is_empty() || (!in_time && rest.starts_with('T')) {
        Ok(rest)
    } else {
        Err(Fault::Syntax)
    }
}

/// An interval as the numbers that are shown. All but the last count whole units.
struct Shown {
    years: i64,
    months: i64,
    days: i64,
    hours: i64,
    minutes: i64,
    /// Of a minute.
    micros: i64,
}

impl Shown {
    fn of(interval: &Interval) -> Self {
        let minutes = interval.micros / (60 * MICROS_PER_SECOND);
        Self {
            years: i64::from(interval.months / 12),
            months: i64::from(interval.months % 12),
            days: i64::from(interval.days),
            hours: minutes / 60,
            minutes: minutes % 60,
            micros: interval.micros % (60 * MICROS_PER_SECOND),
        }
    }

    fn seconds(&self, width: usize) -> String {
        let micros = self.micros.abs();
        let mut text = format!("{:0width$}", micros / MICROS_PER_SECOND).into_bytes();
        write_fraction(micros % MICROS_PER_SECOND, &mut text);
        String::from_utf8_lossy(&text).into_owned()
    }
}

pub fn write(interval: &Interval, style: IntervalStyle, out: &mut Vec<u8>) {
    let text = match style {
        IntervalStyle::Postgres => return interval.write(out),
        IntervalStyle::Iso => return interval.write_iso(out),
        IntervalStyle::Verbose => verbose(&Shown::of(interval)),
        IntervalStyle::Standard => standard(interval),
    };
    out.extend_from_slice(text.as_bytes());
}

/// `@ 1 year 2 mons -3 days ago`
fn verbose(shown: &Shown) -> String {
    let parts = [
        (shown.years, "year"),
        (shown.months, "mon"),
        (shown.days, "day"),
        (shown.hours, "hour"),
        (shown.minutes, "min"),
    ];
    let mut text = "@".to_owned();
    // The first part decides about the sign of all.
    let first =
        parts.iter().map(|(value, _)| *value).chain([shown.micros]).find(|value| *value != 0);
    let is_ago = first.is_some_and(|first| first < 0);
    for (value, name) in parts.into_iter().filter(|(value, _)| *value != 0) {
        let value = if is_ago { -value } else { value };
        let plural = if value == 1 { "" } else { "s" };
        text.push_str(&format!(" {value} {name}{plural}"));
    }
    if shown.micros != 0 {
        let sign = if (shown.micros < 0) == is_ago { "" } else { "-" };
        let plural = if shown.micros.abs() == MICROS_PER_SECOND { "" } else { "s" };
        text.push_str(&format!(" {sign}{} sec{plural}", shown.seconds(1)));
    }
    match first {
        None => text.push_str(" 0"),
        Some(_) if is_ago => text.push_str(" ago"),
        Some(_) => {}
    }
    text
}

/// `1-2`, `-3 4:05:06`, or all parts with their signs.
fn standard(interval: &Interval) -> String {
    let parts = [i64::from(interval.months), i64::from(interval.days), interval.micros];
    let has_months = interval.months != 0;
    let has_time = interval.days != 0 || interval.micros != 0;
    let is_mixed = parts.iter().any(|part| *part < 0) && parts.iter().any(|part| *part > 0);
    let shown = Shown::of(interval);
    let [years, months, days] = [shown.years, shown.months, shown.days].map(i64::abs);
    let clock = format!("{}:{:02}:{}", shown.hours.abs(), shown.minutes.abs(), shown.seconds(2));
    if is_mixed || (has_months && has_time) {
        let signs = parts.map(|part| if part < 0 { '-' } else { '+' });
        return format!("{}{years}-{months} {}{days} {}{clock}", signs[0], signs[1], signs[2]);
    }
    let sign = if parts.iter().any(|part| *part < 0) { "-" } else { "" };
    match (has_months, interval.days != 0) {
        (true, _) => format!("{sign}{years}-{months}"),
        (false, true) => format!("{sign}{days} {clock}"),
        (false, false) if has_time => format!("{sign}{clock}"),
        _ => "0".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str, style: IntervalStyle) -> String {
        let mut out = Vec::new();
        write(&read(text, Range::of_modifier(-1), style).unwrap(), style, &mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn shows_what_postgresql_shows() {
        let shown = |text| shown(text, IntervalStyle::Postgres);
        assert_eq!(shown("14 months 3 days 4 hours"), "1 year 2 mons 3 days 04:00:00");
        assert_eq!(shown("-1 day 2:03:04.5"), "-1 days +02:03:04.5");
        assert_eq!(shown("P1Y2M10DT2H30M"), "1 year 2 mons 10 days 02:30:00");
        assert_eq!(shown("P0002-10-15T10:30:20"), "2 years 10 mons 15 days 10:30:20");
        assert_eq!(shown("1.5 months"), "1 mon 15 days");
        assert_eq!(shown("90"), "00:01:30");
        assert_eq!(shown("@ 1 minute ago"), "-00:01:00");
        assert_eq!(shown("-9223372036854775808 us"), "-2562047788:00:54.775808");
    }

    #[test]
    fn has_four_styles() {
        let text = "-1 years -2 months 3 days 4:05:06.7";
        assert_eq!(shown(text, IntervalStyle::Standard), "-1-2 +3 +4:05:06.7");
        assert_eq!(
            shown(text, IntervalStyle::Verbose),
            "@ 1 year 2 mons -3 days -4 hours -5 mins -6.7 secs ago"
        );
        assert_eq!(shown("1 day -1 hour", IntervalStyle::Iso), "P1DT-1H");
        assert_eq!(shown("-1 1:00", IntervalStyle::Standard), "-1 1:00:00");
        assert_eq!(shown("0", IntervalStyle::Verbose), "@ 0");
    }

    #[test]
    fn ranges_drop_what_lies_below() {
        let fitted = |text, first, last, precision| {
            let range = Range::new(Some(first), last, precision);
            let mut out = Vec::new();
            read(text, range, IntervalStyle::Postgres).unwrap().write(&mut out);
            (range.name(), String::from_utf8(out).unwrap())
        };
        assert_eq!(
            fitted("1 2:03:04.567", "day", Some("second"), Some(2)),
            (" day to second(2)".to_owned(), "1 day 02:03:04.57".to_owned())
        );
        assert_eq!(fitted("2:03", "minute", Some("second"), None).1, "00:02:03");
        assert_eq!(fitted("5", "month", None, None).1, "5 mons");
    }
}
