//! Operators over dates, times and intervals, and how far apart two times are.
//!
//! What is infinite stays so, whatever is added to it.

use crate::error::{Error, state};
use crate::functions::{CallContext, Function, function, refuse};
use crate::value::data_type::oid::*;
use crate::value::date_time::{
    DATES, INFINITE_DATE, MICROS_PER_DAY, MICROS_PER_SECOND, TIMESTAMPS, civil_from_days,
    days_from_civil, days_in_month, midnight_of,
};
use crate::value::datum::Datum;
use crate::value::interval::Interval;
use crate::value::zoned_time::ZonedTime;
use crate::work::{Result, Stop};

pub static FUNCTIONS: &[Function] = &[
    function("+", &[DATE, INT4], DATE, |_, a, _| add_days(&a[0], int(&a[1]))),
    function("+", &[INT4, DATE], DATE, |_, a, _| add_days(&a[1], int(&a[0]))),
    function("-", &[DATE, INT4], DATE, |_, a, _| add_days(&a[0], -int(&a[1]))),
    function("+", &[DATE, INTERVAL], TIMESTAMP, |c, a, _| {
        shift(c, &[at_midnight(&a[0])?, a[1].clone()], 1, false)
    }),
    function("+", &[INTERVAL, DATE], TIMESTAMP, |c, a, _| {
        shift(c, &[at_midnight(&a[1])?, a[0].clone()], 1, false)
    }),
    function("-", &[DATE, INTERVAL], TIMESTAMP, |c, a, _| {
        shift(c, &[at_midnight(&a[0])?, a[1].clone()], -1, false)
    }),
    function("-", &[DATE, DATE], INT4, |_, a, _| {
        if a.iter().any(|date| int(date).abs() >= INFINITE_DATE) {
            return refuse(state::DATETIME_OVERFLOW, "cannot subtract infinite dates");
        }
        Ok(Datum::Int(int(&a[0]) - int(&a[1])))
    }),
    function("+", &[DATE, TIME], TIMESTAMP, |_, a, _| at_time(&a[0], int(&a[1]))),
    function("+", &[TIME, DATE], TIMESTAMP, |_, a, _| at_time(&a[1], int(&a[0]))),
    function("+", &[DATE, TIMETZ], TIMESTAMPTZ, |_, a, _| at_time(&a[0], in_utc(&a[1]))),
    function("+", &[TIMETZ, DATE], TIMESTAMPTZ, |_, a, _| at_time(&a[1], in_utc(&a[0]))),
    function("timestamptz", &[DATE, TIMETZ], TIMESTAMPTZ, |_, a, _| at_time(&a[0], in_utc(&a[1]))),
    function("timestamptz", &[DATE, TIME], TIMESTAMPTZ, |c, a, _| {
        Ok(Datum::Int(c.forms.style.zone.to_utc(int(&at_time(&a[0], int(&a[1]))?))))
    })
    .stable(),
    function("+", &[TIMESTAMP, INTERVAL], TIMESTAMP, |c, a, _| shift(c, a, 1, false)),
    function("+", &[INTERVAL, TIMESTAMP], TIMESTAMP, |c, a, _| {
        shift(c, &[a[1].clone(), a[0].clone()], 1, false)
    }),
    function("-", &[TIMESTAMP, INTERVAL], TIMESTAMP, |c, a, _| shift(c, a, -1, false)),
    function("+", &[TIMESTAMPTZ, INTERVAL], TIMESTAMPTZ, |c, a, _| shift(c, a, 1, true)).stable(),
    function("+", &[INTERVAL, TIMESTAMPTZ], TIMESTAMPTZ, |c, a, _| {
        shift(c, &[a[1].clone(), a[0].clone()], 1, true)
    })
    .stable(),
    function("-", &[TIMESTAMPTZ, INTERVAL], TIMESTAMPTZ, |c, a, _| shift(c, a, -1, true)).stable(),
    function("-", &[TIMESTAMP, TIMESTAMP], INTERVAL, |_, a, _| difference(a)),
    function("-", &[TIMESTAMPTZ, TIMESTAMPTZ], INTERVAL, |_, a, _| difference(a)),
    function("-", &[TIME, TIME], INTERVAL, |_, a, _| {
        Ok(Datum::Interval(Interval::from_micros(int(&a[0]) - int(&a[1]))))
    }),
    function("+", &[TIME, INTERVAL], TIME, |_, a, _| Ok(shift_time(&a[0], &a[1], 1))),
    function("+", &[INTERVAL, TIME], TIME, |_, a, _| Ok(shift_time(&a[1], &a[0], 1))),
    function("-", &[TIME, INTERVAL], TIME, |_, a, _| Ok(shift_time(&a[0], &a[1], -1))),
    function("+", &[TIMETZ, INTERVAL], TIMETZ, |_, a, _| Ok(shift_zoned(&a[0], &a[1], 1))),
    function("+", &[INTERVAL, TIMETZ], TIMETZ, |_, a, _| Ok(shift_zoned(&a[1], &a[0], 1))),
    function("-", &[TIMETZ, INTERVAL], TIMETZ, |_, a, _| Ok(shift_zoned(&a[0], &a[1], -1))),
    function("-", &[INTERVAL], INTERVAL, |_, a, _| scaled(&a[0], -1.0)),
    function("+", &[INTERVAL, INTERVAL], INTERVAL, |_, a, _| add_intervals(&a[0], &a[1])),
    function("-", &[INTERVAL, INTERVAL], INTERVAL, |_, a, _| {
        add_intervals(&a[0], &scaled(&a[1], -1.0)?)
    }),
    function("*", &[INTERVAL, FLOAT8], INTERVAL, |_, a, _| scaled(&a[0], a[1].as_float())),
    function("*", &[FLOAT8, INTERVAL], INTERVAL, |_, a, _| scaled(&a[1], a[0].as_float())),
    function("/", &[INTERVAL, FLOAT8], INTERVAL, |_, a, _| {
        if a[1].as_float() == 0.0 {
            return Err(Error::new(state::DIVISION_BY_ZERO, "division by zero").into());
        }
        let Datum::Interval(interval) = &a[0] else { return Ok(Datum::Null) };
        let found = interval.divide(a[1].as_float());
        Ok(Datum::Interval(found.ok_or_else(|| out_of_range("interval"))?))
    }),
    function("age", &[TIMESTAMP, TIMESTAMP], INTERVAL, |_, a, _| age(int(&a[0]), int(&a[1]))),
    function("age", &[TIMESTAMPTZ, TIMESTAMPTZ], INTERVAL, |c, a, _| {
        age(local(c, int(&a[0])), local(c, int(&a[1])))
    })
    .stable(),
    // Until today.
    function("age", &[TIMESTAMP], INTERVAL, |c, a, _| age(today(c), int(&a[0]))).stable(),
    function("age", &[TIMESTAMPTZ], INTERVAL, |c, a, _| age(today(c), local(c, int(&a[0]))))
        .stable(),
];

fn int(value: &Datum) -> i64 {
    value.as_int().unwrap_or(0)
}

fn out_of_range(what: &str) -> Stop {
    Error::new(state::DATETIME_OVERFLOW, format!("{what} out of range")).into()
}

fn timestamp(micros: Option<i64>) -> Result<Datum> {
    let found = micros.filter(|micros| TIMESTAMPS.contains(micros));
    Ok(Datum::Int(found.ok_or_else(|| out_of_range("timestamp"))?))
}

fn local(context: &CallContext<'_>, micros: i64) -> i64 {
    context.forms.style.zone.to_local(micros)
}

fn today(context: &CallContext<'_>) -> i64 {
    local(context, context.forms.now).div_euclid(MICROS_PER_DAY) * MICROS_PER_DAY
}

fn add_days(date: &Datum, days: i64) -> Result<Datum> {
    let date = int(date);
    if date.abs() >= INFINITE_DATE {
        return Ok(Datum::Int(date));
    }
    let shifted = Some(date + days).filter(|days| DATES.contains(days));
    Ok(Datum::Int(shifted.ok_or_else(|| out_of_range("date"))?))
}

fn at_midnight(date: &Datum) -> Result<Datum> {
    Ok(Datum::Int(midnight_of(int(date))?))
}

fn at_time(date: &Datum, micros: i64) -> Result<Datum> {
    match midnight_of(int(date))? {
        infinite @ (i64::MAX | i64::MIN) => Ok(Datum::Int(infinite)),
        midnight => timestamp(midnight.checked_add(micros)),
    }
}

/// A time of day as microseconds since midnight in UTC.
fn in_utc(time: &Datum) -> i64 {
    let ZonedTime { micros, offset } = ZonedTime::unpacked(int(time));
    micros - offset * MICROS_PER_SECOND
}

/// Months first, as the calendar has them; the 31st becomes the last day of a shorter month.
pub(in crate::functions) fn shift(
    context: &CallContext<'_>,
    arguments: &[Datum],
    sign: i64,
    with_zone: bool,
) -> Result<Datum> {
    let (Datum::Int(micros), Datum::Interval(interval)) = (&arguments[0], &arguments[1]) else {
        return Ok(Datum::Null);
    };
    if matches!(*micros, i64::MAX | i64::MIN) {
        return Ok(arguments[0].clone());
    }
    let zone = &context.forms.style.zone;
    let shown = if with_zone { local(context, *micros) } else { *micros };
    let (mut days, time) = (shown.div_euclid(MICROS_PER_DAY), shown.rem_euclid(MICROS_PER_DAY));
    if interval.months != 0 {
        let (year, month, day) = civil_from_days(days);
        let months = year * 12 + month - 1 + sign * i64::from(interval.months);
        let (year, month) = (months.div_euclid(12), months.rem_euclid(12) + 1);
        days = days_from_civil(year, month, day.min(days_in_month(year, month)));
    }
    days += sign * i64::from(interval.days);
    let shifted = days.checked_mul(MICROS_PER_DAY).and_then(|days| days.checked_add(time));
    let shifted = shifted.map(|shown| if with_zone { zone.to_utc(shown) } else { shown });
    let length = interval.micros.checked_mul(sign);
    timestamp(shifted.zip(length).and_then(|(shifted, length)| shifted.checked_add(length)))
}

fn shift_time(time: &Datum, interval: &Datum, sign: i64) -> Datum {
    let Datum::Interval(interval) = interval else { return Datum::Null };
    Datum::Int((int(time) + sign * (interval.micros % MICROS_PER_DAY)).rem_euclid(MICROS_PER_DAY))
}

fn shift_zoned(time: &Datum, interval: &Datum, sign: i64) -> Datum {
    let ZonedTime { micros, offset } = ZonedTime::unpacked(int(time));
    match shift_time(&Datum::Int(micros), interval, sign) {
        Datum::Int(micros) => Datum::Int(ZonedTime { micros, offset }.packed()),
        other => other,
    }
}

/// Days and time, no months.
fn difference(arguments: &[Datum]) -> Result<Datum> {
    let (left, right) = (int(&arguments[0]), int(&arguments[1]));
    if [left, right].iter().any(|micros| matches!(*micros, i64::MAX | i64::MIN)) {
        return refuse(state::DATETIME_OVERFLOW, "cannot subtract infinite timestamps");
    }
    let micros = left.checked_sub(right).ok_or_else(|| out_of_range("interval"))?;
    let days = i32::try_from(micros / MICROS_PER_DAY).unwrap_or(i32::MAX);
    Ok(Datum::Interval(Interval { months: 0, days, micros: micros % MICROS_PER_DAY }))
}

fn age(later: i64, earlier: i64) -> Result<Datum> {
    if [later, earlier].iter().any(|micros| matches!(*micros, i64::MAX | i64::MIN)) {
        return Err(out_of_range("timestamp"));
    }
    let found = match later < earlier {
        true => time_between(later, earlier).negate(),
        false => Some(time_between(earlier, later)),
    };
    Ok(Datum::Interval(found.ok_or_else(|| out_of_range("interval"))?))
}

fn time_between(earlier: i64, later: i64) -> Interval {
    let parts = |micros: i64| {
        let (year, month, day) = civil_from_days(micros.div_euclid(MICROS_PER_DAY));
        (year, month, day, micros.rem_euclid(MICROS_PER_DAY))
    };
    let (from, to) = (parts(earlier), parts(later));
    let mut micros = to.3 - from.3;
    let mut days = to.2 - from.2;
    let mut months = (to.0 - from.0) * 12 + to.1 - from.1;
    if micros < 0 {
        micros += MICROS_PER_DAY;
        days -= 1;
    }
    if days < 0 {
        days += days_in_month(from.0, from.1);
        months -= 1;
    }
    Interval { months: months as i32, days: days as i32, micros }
}

fn scaled(interval: &Datum, factor: f64) -> Result<Datum> {
    let Datum::Interval(interval) = interval else { return Ok(Datum::Null) };
    Ok(Datum::Interval(interval.multiply(factor).ok_or_else(|| out_of_range("interval"))?))
}

fn add_intervals(left: &Datum, right: &Datum) -> Result<Datum> {
    let (Datum::Interval(left), Datum::Interval(right)) = (left, right) else {
        return Ok(Datum::Null);
    };
    Ok(Datum::Interval(left.plus(*right).ok_or_else(|| out_of_range("interval"))?))
}
