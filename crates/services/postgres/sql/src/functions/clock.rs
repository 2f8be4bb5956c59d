//! Functions that read the session's clocks or wait, and its random numbers, which follow from it.

use sql_types::error::state;
use sql_types::value::data_type::{DataType, oid::*};
use sql_types::value::date_style::DateStyle;
use sql_types::value::datum::Datum;
use sql_types::value::text_form::{Forms, Style, to_text};

use super::{Function, function};
use crate::context::Context;
use crate::outcome::{Result, refuse};

pub(super) static FUNCTIONS: &[Function] = &[
    function("statement_timestamp", &[], TIMESTAMPTZ, |c, _, _| Ok(Datum::Int(c.statement.start)))
        .stable(),
    function("clock_timestamp", &[], TIMESTAMPTZ, |c, _, _| Ok(Datum::Int(c.read_clock())))
        .volatile(),
    function("timeofday", &[], TEXT, |c, _, _| {
        let now = c.read_clock();
        let style = Style { date_style: DateStyle::Postgres, ..Style::clone(&c.settings.style) };
        let forms = Forms { style: &style, ..c.forms() };
        Ok(Datum::text(to_text(&Datum::Int(now), DataType::plain(TIMESTAMPTZ), &forms)))
    })
    .volatile(),
    function("pg_sleep", &[FLOAT8], VOID, |c, a, _| sleep(c, a[0].as_float() * 1e6)).volatile(),
    function("pg_sleep_for", &[INTERVAL], VOID, |c, a, _| match &a[0] {
        Datum::Interval(interval) => sleep(c, interval.length() as f64),
        _ => Ok(Datum::Null),
    })
    .volatile(),
    function("pg_sleep_until", &[TIMESTAMPTZ], VOID, |c, a, _| {
        let now = c.read_clock();
        sleep(c, a[0].as_float() - now as f64)
    })
    .volatile(),
    function("pg_export_snapshot", &[], TEXT, |c, _, _| Ok(Datum::text(c.export_snapshot()?)))
        .volatile(),
    function("random", &[], FLOAT8, |c, _, _| Ok(Datum::Float(c.random()))).volatile(),
    function("setseed", &[FLOAT8], VOID, |c, a, _| {
        let seed = a[0].as_float();
        if !(-1.0..=1.0).contains(&seed) {
            let message = format!("setseed parameter {seed} is out of allowed range [-1,1]");
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
        c.set_random_state(seed.to_bits() | 1);
        Ok(Datum::text(""))
    })
    .volatile(),
];

fn sleep(context: &mut Context, micros: f64) -> Result<Datum> {
    context.sleep(micros.clamp(0.0, 1e15) as u64)?;
    Ok(Datum::text(""))
}
