//! Parts of dates, times and intervals: EXTRACT, `date_part` and `date_trunc`.

use crate::error::{Error, state};
use crate::value::data_type::{DataType, display_name, oid::*};
use crate::value::date_text::JULIAN_DAYS;
use crate::value::date_time::{
    INFINITE_DATE, MICROS_PER_DAY, MICROS_PER_SECOND, UNIX_EPOCH_DAYS, civil_from_days,
    days_from_civil,
};
use crate::value::datum::Datum;
use crate::value::interval::Interval;
use crate::value::numeric::Numeric;
use crate::value::zoned_time::ZonedTime;
use crate::work::{Result, Stop};

const MICROS_PER_HOUR: i64 = 3600 * MICROS_PER_SECOND;
const MICROS_PER_MINUTE: i64 = 60 * MICROS_PER_SECOND;

fn refused(field: &str, kind: u32, is_known: bool) -> Stop {
    let (code, what) = match is_known {
        true => (state::FEATURE_NOT_SUPPORTED, "supported"),
        false => (state::INVALID_PARAMETER_VALUE, "recognized"),
    };
    let kind = display_name(DataType::plain(kind));
    Error::new(code, format!("unit \"{field}\" not {what} for type {kind}")).into()
}

/// The name of a unit that may be written in short.
fn unit(field: &str) -> String {
    let field = field.to_ascii_lowercase();
    let name = match field.as_str() {
        "us" | "usec" | "usecs" | "usecond" | "useconds" | "microsecon" => "microsecond",
        "ms" | "msec" | "msecs" | "msecond" | "mseconds" => "millisecond",
        "s" | "sec" | "secs" => "second",
        "m" | "min" | "mins" => "minute",
        "h" | "hr" | "hrs" => "hour",
        "d" => "day",
        "w" | "weeks" => "week",
        "mon" | "mons" => "month",
        "qtr" => "quarter",
        "y" | "yr" | "yrs" => "year",
        "dec" | "decs" | "decades" => "decade",
        "c" | "cent" | "centuries" => "century",
        "mil" | "mils" | "millennia" => "millennium",
        "timezone_h" => "timezone_hour",
        "timezone_m" => "timezone_minute",
        _ => return field,
    };
    name.to_owned()
}

fn decimal(value: i64, scale: u32) -> Result<Datum> {
    Ok(Datum::numeric(Numeric::from_parts(i128::from(value), scale)?))
}

/// A part of a date, a time of the day or a timestamp, as a numeric; an infinite one is a float.
/// A timestamp with a zone brings the offset that this had then, in seconds.
pub(in crate::functions) fn extract(
    field: &str,
    value: &Datum,
    kind: u32,
    offset: Option<i64>,
) -> Result<Datum> {
    let field = unit(field);
    let value = value.as_int().unwrap_or(0);
    if kind != TIME
        && (matches!(value, i64::MAX | i64::MIN) || (kind == DATE && value.abs() >= INFINITE_DATE))
    {
        return infinite(&field, value, kind);
    }
    // The last dates are too late for a timestamp.
    let (days, time) = match kind {
        DATE => (value, 0),
        _ => {
            let micros = value + offset.unwrap_or(0) * MICROS_PER_SECOND;
            (micros.div_euclid(MICROS_PER_DAY), micros.rem_euclid(MICROS_PER_DAY))
        }
    };
    if let Some(found) = part_of_day(&field, time) {
        return if kind == DATE { Err(refused(&field, kind, true)) } else { found };
    }
    if field == "epoch" {
        return match kind {
            DATE => decimal((value + UNIX_EPOCH_DAYS) * 86_400, 0),
            TIME => decimal(value, 6),
            _ => {
                let micros = i128::from(value) + i128::from(UNIX_EPOCH_DAYS * MICROS_PER_DAY);
                Ok(Datum::numeric(Numeric::from_parts(micros, 6)?))
            }
        };
    }
    let part = match (field.as_str(), offset) {
        ("timezone", Some(offset)) => Some(offset),
        ("timezone_hour", Some(offset)) => Some(offset / 3600),
        ("timezone_minute", Some(offset)) => Some(offset / 60 % 60),
        ("julian", _) if kind == DATE => Some(value + JULIAN_DAYS),
        ("julian", _) if kind != TIME => return julian(days, time),
        // Known, but not for this type.
        ("timezone" | "timezone_hour" | "timezone_minute", None) => {
            return Err(refused(&field, kind, true));
        }
        _ => part_of_date(&field, days),
    };
    match part {
        Some(part) if kind != TIME => decimal(part, 0),
        part => Err(refused(&field, kind, part.is_some())),
    }
}

/// Days of the Julian calendar's count, with the part of the day that has passed.
fn julian(days: i64, time: i64) -> Result<Datum> {
    let whole = Numeric::from(days + JULIAN_DAYS);
    let part = Numeric::from(time).divide(&Numeric::from(MICROS_PER_DAY))?;
    Ok(Datum::numeric(whole.add(&part)?))
}

/// A part of a time of the day with its zone.
pub(in crate::functions) fn extract_zoned(field: &str, value: &Datum) -> Result<Datum> {
    let ZonedTime { micros, offset } = ZonedTime::unpacked(value.as_int().unwrap_or(0));
    match field.to_ascii_lowercase().as_str() {
        "epoch" => decimal(micros - offset * MICROS_PER_SECOND, 6),
        "timezone" => decimal(offset, 0),
        "timezone_hour" => decimal(offset / 3600, 0),
        "timezone_minute" => decimal(offset / 60 % 60, 0),
        field => part_of_day(field, micros)
            .unwrap_or_else(|| Err(refused(field, TIMETZ, part_of_date(field, 0).is_some()))),
    }
}

/// What grows with time is infinite, too; the rest is unknown.
fn infinite(field: &str, value: i64, kind: u32) -> Result<Datum> {
    const GROWING: [&str; 8] =
        ["year", "years", "isoyear", "decade", "century", "millennium", "epoch", "julian"];
    if GROWING.contains(&field) {
        return Ok(Datum::Float(if value > 0 { f64::INFINITY } else { f64::NEG_INFINITY }));
    }
    let is_known = part_of_day(field, 0).is_some()
        || part_of_date(field, 0).is_some()
        || field.starts_with("timezone");
    if is_known { Ok(Datum::Null) } else { Err(refused(field, kind, false)) }
}

fn part_of_day(field: &str, micros: i64) -> Option<Result<Datum>> {
    Some(match field {
        "hour" | "hours" => decimal(micros / MICROS_PER_HOUR, 0),
        "minute" | "minutes" => decimal(micros / MICROS_PER_MINUTE % 60, 0),
        "second" | "seconds" => decimal(micros % MICROS_PER_MINUTE, 6),
        "milliseconds" | "millisecond" => decimal(micros % MICROS_PER_MINUTE, 3),
        "microseconds" | "microsecond" => decimal(micros % MICROS_PER_MINUTE, 0),
        _ => return None,
    })
}

fn part_of_date(field: &str, days: i64) -> Option<i64> {
    let (year, month, day) = civil_from_days(days);
    // 2000-01-01 was a Saturday.
    let weekday = (days + 6).rem_euclid(7);
    Some(match field {
        "year" | "years" => year - i64::from(year <= 0),
        "month" | "months" => month,
        "day" | "days" => day,
        "dow" | "dayofweek" => weekday,
        "isodow" => (weekday + 6) % 7 + 1,
        "doy" | "dayofyear" => days - days_from_civil(year, 1, 1) + 1,
        "quarter" => (month - 1) / 3 + 1,
        "week" => iso_week(days).1,
        "isoyear" => {
            let (year, _) = iso_week(days);
            year - i64::from(year <= 0)
        }
        "decade" => year.div_euclid(10),
        "century" if year > 0 => (year + 99) / 100,
        "century" => (year - 100) / 100,
        "millennium" if year > 0 => (year + 999) / 1000,
        "millennium" => (year - 1000) / 1000,
        _ => return None,
    })
}

/// Year and week of ISO 8601: the week belongs to the year that has its Thursday.
pub(in crate::functions) fn iso_week(days: i64) -> (i64, i64) {
    let thursday = days - (days + 5).rem_euclid(7) + 3;
    let (year, _, _) = civil_from_days(thursday);
    (year, (thursday - days_from_civil(year, 1, 1)) / 7 + 1)
}

pub(in crate::functions) fn extract_interval(field: &str, value: &Datum) -> Result<Datum> {
    let Datum::Interval(interval) = value else { return Ok(Datum::Null) };
    let (years, months) = (i64::from(interval.months / 12), i64::from(interval.months % 12));
    let field = unit(field);
    let whole = match field.as_str() {
        "year" | "years" => years,
        "month" | "months" => months,
        "day" | "days" => i64::from(interval.days),
        "hour" | "hours" => interval.micros / MICROS_PER_HOUR,
        "quarter" => months / 3 + 1,
        "decade" => years / 10,
        "century" => years / 100,
        "millennium" => years / 1000,
        "epoch" => {
            // A year has 365.25 days here, a month alone 30.
            let quarters = years * 1461 + (months * 30 + i64::from(interval.days)) * 4;
            let micros = i128::from(quarters) * i128::from(MICROS_PER_DAY / 4);
            let total = Numeric::from_parts(micros + i128::from(interval.micros), 6)?;
            return Ok(Datum::numeric(total));
        }
        _ => {
            let found = part_of_day(&field, interval.micros);
            let is_known = field.starts_with("timezone");
            return found.unwrap_or_else(|| Err(refused(&field, INTERVAL, is_known)));
        }
    };
    decimal(whole, 0)
}

/// Sets all below a unit to its first value. `kind` is for messages.
pub(in crate::functions) fn truncate(field: &str, micros: i64, kind: u32) -> Result<i64> {
    if matches!(micros, i64::MAX | i64::MIN) {
        return Ok(micros);
    }
    let field = unit(field);
    if let Some(unit) = clock_unit(&field) {
        return Ok(micros.div_euclid(unit) * unit);
    }
    let days = micros.div_euclid(MICROS_PER_DAY);
    let (year, month, _) = civil_from_days(days);
    let first = match field.as_str() {
        "day" | "days" => days,
        "week" => days - (days + 5).rem_euclid(7),
        "month" | "months" => days_from_civil(year, month, 1),
        "quarter" => days_from_civil(year, (month - 1) / 3 * 3 + 1, 1),
        "year" | "years" => days_from_civil(year, 1, 1),
        "decade" => days_from_civil(year.div_euclid(10) * 10, 1, 1),
        "century" => days_from_civil((year - 1).div_euclid(100) * 100 + 1, 1, 1),
        "millennium" => days_from_civil((year - 1).div_euclid(1000) * 1000 + 1, 1, 1),
        _ => return Err(refused(&field, kind, false)),
    };
    Ok(first * MICROS_PER_DAY)
}

fn clock_unit(field: &str) -> Option<i64> {
    Some(match field {
        "microsecond" | "microseconds" => 1,
        "millisecond" | "milliseconds" => 1000,
        "second" | "seconds" => MICROS_PER_SECOND,
        "minute" | "minutes" => MICROS_PER_MINUTE,
        "hour" | "hours" => MICROS_PER_HOUR,
        _ => return None,
    })
}

pub(in crate::functions) fn truncate_interval(field: &str, interval: Interval) -> Result<Interval> {
    let field = unit(field);
    if let Some(unit) = clock_unit(&field) {
        return Ok(Interval { micros: interval.micros / unit * unit, ..interval });
    }
    let unit = match field.as_str() {
        "day" | "days" => return Ok(Interval { micros: 0, ..interval }),
        "month" | "months" => 1,
        "quarter" => 3,
        "year" | "years" => 12,
        "decade" => 120,
        "century" => 1200,
        "millennium" => 12_000,
        _ => return Err(refused(&field, INTERVAL, field == "week")),
    };
    Ok(Interval { months: interval.months / unit * unit, days: 0, micros: 0 })
}
