//! Functions over dates and times.

use crate::error::{Error, state};
use crate::functions::{CallContext, Function, function, refuse};
use crate::value::data_type::oid::*;
use crate::value::date_text;
use crate::value::date_time::{
    INFINITE_DATE, MICROS_PER_DAY, MICROS_PER_SECOND, UNIX_EPOCH_DAYS, days_from_civil,
    days_in_month, midnight_of,
};
use crate::value::datum::Datum;
use crate::value::interval::Interval;
use crate::value::time_zone::Zone;
use crate::value::zoned_time::ZonedTime;
use crate::work::{Result, Stop};

use super::time_parts::{extract, extract_interval, extract_zoned, truncate, truncate_interval};

pub static FUNCTIONS: &[Function] = &[
    function("now", &[], TIMESTAMPTZ, |c, _, _| Ok(Datum::Int(c.forms.now))).stable(),
    function("transaction_timestamp", &[], TIMESTAMPTZ, |c, _, _| Ok(Datum::Int(c.forms.now)))
        .stable(),
    function("localtimestamp", &[], TIMESTAMP, |c, _, _| Ok(Datum::Int(local(c, c.forms.now))))
        .stable(),
    function("current_time", &[], TIMETZ, |c, _, _| {
        let offset = c.forms.style.zone.offset_at(c.forms.now);
        let micros = local(c, c.forms.now).rem_euclid(MICROS_PER_DAY);
        Ok(Datum::Int(ZonedTime { micros, offset }.packed()))
    })
    .stable(),
    function("localtime", &[], TIME, |c, _, _| {
        Ok(Datum::Int(local(c, c.forms.now).rem_euclid(MICROS_PER_DAY)))
    })
    .stable(),
    function("current_date", &[], DATE, |c, _, _| {
        Ok(Datum::Int(local(c, c.forms.now).div_euclid(MICROS_PER_DAY)))
    })
    .stable(),
    function("extract", &[TEXT, TIMESTAMP], NUMERIC, |_, a, _| part(a, TIMESTAMP, None)),
    function("extract", &[TEXT, DATE], NUMERIC, |_, a, _| part(a, DATE, None)),
    function("extract", &[TEXT, TIME], NUMERIC, |_, a, _| part(a, TIME, None)),
    function("extract", &[TEXT, TIMESTAMPTZ], NUMERIC, |c, a, _| {
        part(a, TIMESTAMPTZ, Some(offset(c, &a[1])))
    })
    .stable(),
    function("extract", &[TEXT, INTERVAL], NUMERIC, |_, a, _| {
        extract_interval(a[0].as_text(), &a[1])
    }),
    function("extract", &[TEXT, TIMETZ], NUMERIC, |_, a, _| extract_zoned(a[0].as_text(), &a[1])),
    function("date_part", &[TEXT, TIMETZ], FLOAT8, |_, a, _| {
        as_float(extract_zoned(a[0].as_text(), &a[1])?)
    }),
    function("date_part", &[TEXT, TIMESTAMP], FLOAT8, |_, a, _| {
        as_float(extract(a[0].as_text(), &a[1], TIMESTAMP, None)?)
    }),
    function("date_part", &[TEXT, DATE], FLOAT8, |_, a, _| {
        as_float(extract(a[0].as_text(), &a[1], DATE, None)?)
    }),
    function("date_part", &[TEXT, TIME], FLOAT8, |_, a, _| {
        as_float(extract(a[0].as_text(), &a[1], TIME, None)?)
    }),
    function("date_part", &[TEXT, TIMESTAMPTZ], FLOAT8, |c, a, _| {
        as_float(extract(a[0].as_text(), &a[1], TIMESTAMPTZ, Some(offset(c, &a[1])))?)
    })
    .stable(),
    function("date_part", &[TEXT, INTERVAL], FLOAT8, |_, a, _| {
        as_float(extract_interval(a[0].as_text(), &a[1])?)
    }),
    function("date_trunc", &[TEXT, TIMESTAMP], TIMESTAMP, |_, a, _| {
        truncate(a[0].as_text(), int(&a[1]), TIMESTAMP).map(Datum::Int)
    }),
    function("date_trunc", &[TEXT, TIMESTAMPTZ], TIMESTAMPTZ, |c, a, _| {
        truncate_in(&c.forms.style.zone, a)
    })
    .stable(),
    function("date_trunc", &[TEXT, TIMESTAMPTZ, TEXT], TIMESTAMPTZ, |_, a, _| {
        truncate_in(&zone(a[2].as_text())?, a)
    }),
    function("date_trunc", &[TEXT, INTERVAL], INTERVAL, |_, a, _| match &a[1] {
        Datum::Interval(interval) => {
            Ok(Datum::Interval(truncate_interval(a[0].as_text(), *interval)?))
        }
        _ => Ok(Datum::Null),
    }),
    function("date_bin", &[INTERVAL, TIMESTAMP, TIMESTAMP], TIMESTAMP, |_, a, _| bin(a)),
    function("date_bin", &[INTERVAL, TIMESTAMPTZ, TIMESTAMPTZ], TIMESTAMPTZ, |_, a, _| bin(a)),
    function("timezone", &[TEXT, TIMESTAMPTZ], TIMESTAMP, |_, a, _| {
        Ok(Datum::Int(zone(a[0].as_text())?.to_local(int(&a[1]))))
    }),
    function("timezone", &[TEXT, TIMESTAMP], TIMESTAMPTZ, |_, a, _| {
        Ok(Datum::Int(zone(a[0].as_text())?.to_utc(int(&a[1]))))
    }),
    function("timezone", &[INTERVAL, TIMESTAMPTZ], TIMESTAMP, |_, a, _| {
        Ok(Datum::Int(fixed_zone(&a[0])?.to_local(int(&a[1]))))
    }),
    function("timezone", &[INTERVAL, TIMESTAMP], TIMESTAMPTZ, |_, a, _| {
        Ok(Datum::Int(fixed_zone(&a[0])?.to_utc(int(&a[1]))))
    }),
    function("timezone", &[TEXT, TIMETZ], TIMETZ, |c, a, _| {
        Ok(in_zone(&a[1], &zone(a[0].as_text())?, c))
    })
    .stable(),
    function("timezone", &[INTERVAL, TIMETZ], TIMETZ, |c, a, _| {
        Ok(in_zone(&a[1], &fixed_zone(&a[0])?, c))
    }),
    function("overlaps", &[ANY, ANY, ANY, ANY], BOOL, |_, a, _| Ok(overlaps(&a[..2], &a[2..])))
        .lenient(),
    function("make_date", &[INT4, INT4, INT4], DATE, |_, a, _| made_date(a).map(Datum::Int)),
    function("make_time", &[INT4, INT4, FLOAT8], TIME, |_, a, _| made_time(a).map(Datum::Int)),
    function("make_timestamp", &[INT4, INT4, INT4, INT4, INT4, FLOAT8], TIMESTAMP, |_, a, _| {
        made_timestamp(a).map(Datum::Int)
    }),
    function(
        "make_timestamptz",
        &[INT4, INT4, INT4, INT4, INT4, FLOAT8],
        TIMESTAMPTZ,
        |c, a, _| Ok(Datum::Int(c.forms.style.zone.to_utc(made_timestamp(a)?))),
    )
    .stable(),
    function(
        "make_timestamptz",
        &[INT4, INT4, INT4, INT4, INT4, FLOAT8, TEXT],
        TIMESTAMPTZ,
        |_, a, _| Ok(Datum::Int(zone(a[6].as_text())?.to_utc(made_timestamp(a)?))),
    ),
    function(
        "make_interval",
        &[INT4, INT4, INT4, INT4, INT4, INT4, FLOAT8],
        INTERVAL,
        |_, a, _| made_interval(a).map(Datum::Interval).ok_or_else(|| out_of_range("interval")),
    ),
    function("to_date", &[TEXT, TEXT], DATE, |_, a, _| {
        Ok(Datum::Int(super::time_reader::read(a[0].as_text(), a[1].as_text())?.days))
    }),
    function("to_timestamp", &[TEXT, TEXT], TIMESTAMPTZ, |c, a, _| {
        let read = super::time_reader::read(a[0].as_text(), a[1].as_text())?;
        let local = midnight_of(read.days)? + read.time;
        Ok(Datum::Int(match read.offset {
            Some(offset) => local - offset * MICROS_PER_SECOND,
            None => c.forms.style.zone.to_utc(local),
        }))
    })
    .stable(),
    function("to_timestamp", &[FLOAT8], TIMESTAMPTZ, |_, a, _| {
        let seconds = a[0].as_float();
        if seconds.is_infinite() {
            return Ok(Datum::Int(if seconds > 0.0 { i64::MAX } else { i64::MIN }));
        }
        let micros = (seconds * 1e6).round();
        // The first and the last year of timestamps.
        if !(-2.1e17..9.2e18).contains(&micros) {
            return Err(out_of_range("timestamp"));
        }
        Ok(Datum::Int(micros as i64 - UNIX_EPOCH_DAYS * MICROS_PER_DAY))
    }),
    function("isfinite", &[TIMESTAMP], BOOL, |_, a, _| Ok(is_finite(&a[0]))),
    function("isfinite", &[TIMESTAMPTZ], BOOL, |_, a, _| Ok(is_finite(&a[0]))),
    function("isfinite", &[DATE], BOOL, |_, a, _| {
        Ok(Datum::Bool(int(&a[0]).abs() < INFINITE_DATE))
    }),
    function("isfinite", &[INTERVAL], BOOL, |_, _, _| Ok(Datum::Bool(true))),
    function("justify_days", &[INTERVAL], INTERVAL, |_, a, _| justify(&a[0], false, true)),
    function("justify_hours", &[INTERVAL], INTERVAL, |_, a, _| justify(&a[0], true, false)),
    function("justify_interval", &[INTERVAL], INTERVAL, |_, a, _| justify(&a[0], true, true)),
];

/// Each period has two bounds in any order. One that is NULL counts as an unknown end.
fn overlaps<'a>(one: &'a [Datum], other: &'a [Datum]) -> Datum {
    let start = |period: &'a [Datum]| period.iter().filter(|bound| !bound.is_null()).min();
    let is_open = |period: &[Datum]| period.iter().any(Datum::is_null);
    let Some((first, second)) = start(one).zip(start(other)) else { return Datum::Null };
    let (earlier, later_start) = if first < second { (one, second) } else { (other, first) };
    if first != second && !is_open(earlier) && earlier.iter().any(|bound| bound > later_start) {
        return Datum::Bool(true);
    }
    if is_open(one) || is_open(other) { Datum::Null } else { Datum::Bool(first == second) }
}

fn local(context: &CallContext<'_>, micros: i64) -> i64 {
    context.forms.style.zone.to_local(micros)
}

/// By an abbreviation such as `MSK`, or by a name.
fn zone(name: &str) -> Result<Zone> {
    let message = format!("time zone \"{name}\" not recognized");
    let found = date_text::zone_in_short(&name.to_lowercase()).or_else(|| Zone::named(name));
    found.ok_or_else(|| Error::new(state::INVALID_PARAMETER_VALUE, message).into())
}

/// A time of day as clocks in a zone show it.
fn in_zone(time: &Datum, zone: &Zone, context: &CallContext<'_>) -> Datum {
    let time = ZonedTime::unpacked(int(time));
    let offset = zone.offset_at(context.forms.now);
    let shown = time.micros + (offset - time.offset) * MICROS_PER_SECOND;
    Datum::Int(ZonedTime { micros: shown.rem_euclid(MICROS_PER_DAY), offset }.packed())
}

fn as_float(value: Datum) -> Result<Datum> {
    Ok(match value {
        Datum::Null => Datum::Null,
        value => Datum::Float(value.as_float()),
    })
}

/// Whole days and months, all parts with the same sign.
fn justify(value: &Datum, hours: bool, days: bool) -> Result<Datum> {
    let Datum::Interval(interval) = value else { return Ok(Datum::Null) };
    let (mut months, mut day) = (i64::from(interval.months), i64::from(interval.days));
    let mut micros = interval.micros;
    if hours {
        day += micros / MICROS_PER_DAY;
        micros %= MICROS_PER_DAY;
    }
    if days {
        months += day / 30;
        day %= 30;
        if months > 0 && (day < 0 || (hours && day == 0 && micros < 0)) {
            (months, day) = (months - 1, day + 30);
        } else if months < 0 && (day > 0 || (hours && day == 0 && micros > 0)) {
            (months, day) = (months + 1, day - 30);
        }
    }
    if hours && day > 0 && micros < 0 {
        (day, micros) = (day - 1, micros + MICROS_PER_DAY);
    } else if hours && day < 0 && micros > 0 {
        (day, micros) = (day + 1, micros - MICROS_PER_DAY);
    }
    let (Ok(months), Ok(days)) = (i32::try_from(months), i32::try_from(day)) else {
        return Err(out_of_range("interval"));
    };
    Ok(Datum::Interval(Interval { months, days, micros }))
}

fn int(value: &Datum) -> i64 {
    value.as_int().unwrap_or(0)
}

fn out_of_range(what: &str) -> Stop {
    Error::new(state::DATETIME_OVERFLOW, format!("{what} out of range")).into()
}

fn is_finite(value: &Datum) -> Datum {
    Datum::Bool(!matches!(value.as_int(), Some(i64::MAX | i64::MIN)))
}

fn offset(context: &CallContext<'_>, value: &Datum) -> i64 {
    context.forms.style.zone.offset_at(int(value))
}

/// An infinite part is a float, which shows itself as PostgreSQL's numeric does.
fn part(arguments: &[Datum], kind: u32, offset: Option<i64>) -> Result<Datum> {
    extract(arguments[0].as_text(), &arguments[1], kind, offset)
}

fn truncate_in(zone: &Zone, arguments: &[Datum]) -> Result<Datum> {
    let shown = zone.to_local(int(&arguments[1]));
    Ok(Datum::Int(zone.to_utc(truncate(arguments[0].as_text(), shown, TIMESTAMPTZ)?)))
}

fn fixed_zone(value: &Datum) -> Result<Zone> {
    let found = match value {
        Datum::Interval(Interval { months: 0, days: 0, micros }) => {
            Zone::fixed(micros / MICROS_PER_SECOND)
        }
        _ => None,
    };
    let message = "an interval that stands for a time zone has hours and minutes only";
    found.ok_or_else(|| Error::new(state::INVALID_PARAMETER_VALUE, message).into())
}

/// The last time at or before the value that is a multiple of the interval away from the origin.
fn bin(arguments: &[Datum]) -> Result<Datum> {
    let Datum::Interval(stride) = &arguments[0] else { return Ok(Datum::Null) };
    if stride.months != 0 {
        let message = "timestamps cannot be binned into intervals containing months or years";
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    let days = i64::from(stride.days).checked_mul(MICROS_PER_DAY);
    let stride = days.and_then(|days| days.checked_add(stride.micros));
    let stride = stride.ok_or_else(|| out_of_range("interval"))?;
    if stride <= 0 {
        return refuse(state::DATETIME_OVERFLOW, "stride must be greater than zero");
    }
    let (value, origin) = (int(&arguments[1]), int(&arguments[2]));
    if matches!(value, i64::MAX | i64::MIN) {
        return Ok(Datum::Int(value));
    }
    if matches!(origin, i64::MAX | i64::MIN) {
        return refuse(state::DATETIME_OVERFLOW, "origin out of range");
    }
    let past = value.checked_sub(origin).ok_or_else(|| out_of_range("timestamp"))?;
    Ok(Datum::Int(origin + past.div_euclid(stride) * stride))
}

fn made_date(arguments: &[Datum]) -> Result<i64> {
    let [year, month, day] = [0, 1, 2].map(|at| int(&arguments[at]));
    let in_calendar = (1..=12).contains(&month) && (1..=5_874_897).contains(&year);
    if !in_calendar || !(1..=days_in_month(year, month)).contains(&day) {
        let message = format!("date field value out of range: {year}-{month:02}-{day:02}");
        return refuse(state::DATETIME_OVERFLOW, message);
    }
    Ok(days_from_civil(year, month, day))
}

/// From hours, minutes and seconds.
fn made_time(arguments: &[Datum]) -> Result<i64> {
    let (hour, minute, second) = (int(&arguments[0]), int(&arguments[1]), arguments[2].as_float());
    if !(0..=24).contains(&hour) || !(0..60).contains(&minute) || !(0.0..=60.0).contains(&second) {
        let message = format!("time field value out of range: {hour}:{minute:02}:{second:02}");
        return refuse(state::DATETIME_OVERFLOW, message);
    }
    let seconds = (second * MICROS_PER_SECOND as f64).round() as i64;
    Ok((hour * 60 + minute) * 60 * MICROS_PER_SECOND + seconds)
}

fn made_timestamp(arguments: &[Datum]) -> Result<i64> {
    let (days, time) = (made_date(&arguments[..3])?, made_time(&arguments[3..6])?);
    let whole = days.checked_mul(MICROS_PER_DAY).and_then(|micros| micros.checked_add(time));
    whole.ok_or_else(|| out_of_range("timestamp"))
}

fn made_interval(arguments: &[Datum]) -> Option<Interval> {
    let [years, months, weeks, days, hours, minutes] =
        [0, 1, 2, 3, 4, 5].map(|at| int(&arguments[at]));
    let seconds = (arguments[6].as_float() * MICROS_PER_SECOND as f64).round();
    let whole = (hours * 60 + minutes).checked_mul(60 * MICROS_PER_SECOND)?;
    Some(Interval {
        months: i32::try_from(years * 12 + months).ok()?,
        days: i32::try_from(weeks * 7 + days).ok()?,
        micros: whole.checked_add((seconds.abs() < 9e18).then_some(seconds as i64)?)?,
    })
}
