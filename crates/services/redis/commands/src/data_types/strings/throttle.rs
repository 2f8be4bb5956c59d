//! `CL.THROTTLE`: a rate limiter, as the module redis-cell has it.
//!
//! The generic cell rate algorithm: a key holds the moment at which its bucket is empty again. Each
//! permitted call moves it on by the time between two calls.

use crate::answer::Answer;
use crate::arguments::integer;
use crate::command::Access::Write;
use crate::command::Merging::Refused;
use crate::command::{Command, command};
use crate::failure::{NO_INTEGER, Result, refuse};
use crate::numbers;
use crate::state::State;
use crate::value::Value;
use bytes::Bytes;

pub(crate) const COMMANDS: &[Command] = &[command("cl.throttle", -5, Write, Refused, throttle)
    .plain()
    .event("set")
    .docs("string", "7.0.0", "Limits how often something may happen")];

/// `CL.THROTTLE key burst count seconds [quantity]`. Answers whether the call is refused, then the
/// limit, what is left, and the seconds until the next call and until the limit is whole again.
fn throttle(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    const SECOND: i64 = 1_000_000;
    if call.len() > 6 {
        return refuse("ERR wrong number of arguments for 'cl.throttle' command");
    }
    let number = |place: usize, least: i64| match integer(&call[place])? {
        number if number >= least => Ok(number),
        _ => refuse("ERR value is out of range, must be positive"),
    };
    let (burst, count, seconds) = (number(2, 0)?, number(3, 1)?, number(4, 1)?);
    let quantity = if call.len() > 5 { number(5, 0)? } else { 1 };
    let (Some(period), Some(limit)) = (seconds.checked_mul(SECOND), burst.checked_add(1)) else {
        return refuse(NO_INTEGER);
    };
    let interval = (period / count).max(1);
    let (Some(whole), Some(cost)) = (interval.checked_mul(limit), interval.checked_mul(quantity))
    else {
        return refuse(NO_INTEGER);
    };
    let now = state.time_ms.cast_signed().saturating_mul(1000);
    let empty_at = match state.string(&call[1])? {
        Some(text) => match numbers::integer(&text) {
            Some(moment) => moment.max(now),
            None => return refuse(NO_INTEGER),
        },
        None => now,
    };
    let (Some(next), used) = (empty_at.checked_add(cost), empty_at - now) else {
        return refuse(NO_INTEGER);
    };
    let missing = next - now - whole;
    let is_refused = missing > 0;
    let used = if is_refused { used } else { next - now };
    if !is_refused && cost > 0 {
        let until_ms = (next.unsigned_abs()).div_ceil(1000);
        let text = numbers::integer_text(next);
        state.put(&call[1], Value::String(text), Some(until_ms.max(state.time_ms + 1)))?;
    }
    let in_seconds = |time: i64| Answer::Integer(time.unsigned_abs().div_ceil(1_000_000) as i64);
    let retry = if is_refused && cost <= whole { in_seconds(missing) } else { Answer::Integer(-1) };
    Ok(Answer::List(vec![
        Answer::Integer(is_refused.into()),
        Answer::Integer(limit),
        Answer::Integer((whole - used).max(0) / interval),
        retry,
        in_seconds(used),
    ]))
}
