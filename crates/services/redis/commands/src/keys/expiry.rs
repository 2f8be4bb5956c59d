//! Deadlines of keys. They are moments in the group's time, which no clock of a member can turn
//! back or forward. Dates are turned into durations first.

use crate::answer::Answer;
use crate::arguments::{Arguments, CONDITIONS, find_word, integer};
use crate::budgets::sizes;
use crate::command::Access::{Ask, Free, Read};
use crate::command::Merging::{Reads, Touches};
use crate::command::{Command, command};
use crate::data_types::hashes::field_deadlines;
use crate::data_types::strings::pieces::for_new_deadline;
use crate::failure::{Failure, Result, refuse};
use crate::limits::{
    DATABASES, EXPIRED_AT_ONCE, EXPIRED_BYTES, EXPIRED_COUNT_FEATURE_LEVEL, EXPIRY_RESERVE_BYTES,
    TELLING_BYTES,
};
use crate::notifications::events;
use crate::records::sweep;
use crate::state::{State, deadline_name};
use crate::value::EXPIRED;
use bytes::Bytes;
use mutants::Threshold;
use store::StoreFailure;
use store::codec::{get_u32, get_u64};
use structures::{Reader, frame};

pub(crate) const COMMANDS: &[Command] = &[
    command("expire", -3, Free, Touches, expire)
        .plain()
        .tells_nothing()
        .ordered_by(|call| find_word(call, 3, CONDITIONS))
        .event("expire")
        .docs("generic", "1.0.0", "Lets a key expire after seconds"),
    command("expireat", -3, Free, Touches, expire_at)
        .plain()
        .tells_nothing()
        .ordered_by(|call| find_word(call, 3, CONDITIONS))
        .event("expire")
        .docs("generic", "1.2.0", "Lets a key expire at a date"),
    command("expiretime", 2, Read, Reads, expiry_time).quick().docs(
        "generic",
        "7.0.0",
        "Tells the date at which a key expires",
    ),
    command("persist", 2, Free, Touches, persist).plain().event("persist").docs(
        "generic",
        "2.2.0",
        "Lets a key stay",
    ),
    command("pexpire", -3, Free, Touches, expire_ms)
        .plain()
        .tells_nothing()
        .ordered_by(|call| find_word(call, 3, CONDITIONS))
        .event("expire")
        .docs("generic", "2.6.0", "Lets a key expire after milliseconds"),
    command("pexpireat", -3, Free, Touches, expire_at_ms)
        .plain()
        .tells_nothing()
        .ordered_by(|call| find_word(call, 3, CONDITIONS))
        .event("expire")
        .docs("generic", "2.6.0", "Lets a key expire at a date in milliseconds"),
    command("pexpiretime", 2, Read, Reads, expiry_time_ms).quick().docs(
        "generic",
        "7.0.0",
        "Tells the date at which a key expires, in milliseconds",
    ),
    command("pttl", 2, Ask, Reads, left_ms).quick().docs(
        "generic",
        "2.6.0",
        "Tells how many milliseconds a key still lives",
    ),
    command("ttl", 2, Ask, Reads, left).quick().docs(
        "generic",
        "1.0.0",
        "Tells how many seconds a key still lives",
    ),
];

/// How a client names a moment: as a duration or as a date, in a unit of so many milliseconds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Moment {
    is_date: bool,
    unit_ms: i64,
}

impl Moment {
    pub(crate) const SECONDS: Moment = Moment { is_date: false, unit_ms: 1000 };
    pub(crate) const MILLISECONDS: Moment = Moment { is_date: false, unit_ms: 1 };
    pub(crate) const DATE: Moment = Moment { is_date: true, unit_ms: 1000 };
    pub(crate) const DATE_MS: Moment = Moment { is_date: true, unit_ms: 1 };

    /// The option of SET and GETEX.
    pub(crate) fn named(option: &str) -> Option<Moment> {
        match option {
            "EX" => Some(Moment::SECONDS),
            "PX" => Some(Moment::MILLISECONDS),
            "EXAT" => Some(Moment::DATE),
            "PXAT" => Some(Moment::DATE_MS),
            _ => None,
        }
    }
}

/// The moment in the group's time. `None` if it has passed.
pub(crate) fn deadline(
    state: &State<'_>,
    moment: Moment,
    number: i64,
    command: &str,
) -> Result<Option<u64>> {
    let wall = i64::try_from(state.wall_ms).unwrap_or(i64::MAX);
    let given = number.checked_mul(moment.unit_ms);
    // A duration must have a date, too.
    let date =
        given.and_then(|given| if moment.is_date { Some(given) } else { given.checked_add(wall) });
    let Some(date) = date else {
        return refuse(format!("ERR invalid expire time in '{command}' command"));
    };
    let left = u64::try_from(date.saturating_sub(wall)).unwrap_or(0);
    Ok((left > 0).then(|| state.time_ms.saturating_add(left)))
}

/// The conditions of EXPIRE.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Conditions {
    /// Only if the key has a deadline, or only if it has none.
    has_deadline: Option<bool>,
    /// Only if the key then lives longer, or only if it lives shorter.
    is_longer: Option<bool>,
}

impl Conditions {
    fn read(arguments: &mut Arguments<'_>) -> Result<Conditions> {
        let mut conditions = Conditions::default();
        let (mut has_new, mut has_other) = (false, false);
        while let [written, ..] = arguments.rest() {
            let option = arguments.option().unwrap_or_default();
            has_new |= option == "NX";
            has_other |= option != "NX";
            match &*option {
                "NX" => conditions.has_deadline = Some(false),
                "XX" => conditions.has_deadline = Some(true),
                "GT" | "LT" => {
                    let is_longer = option == "GT";
                    if conditions.is_longer == Some(!is_longer) {
                        let why = "GT and LT options at the same time are not compatible";
                        return refuse(format!("ERR {why}"));
                    }
                    conditions.is_longer = Some(is_longer);
                }
                _ => {
                    let written = String::from_utf8_lossy(&written[..written.len().min(128)]);
                    return refuse(format!("ERR Unsupported option {written}"));
                }
            }
        }
        if has_new && has_other {
            let why = "NX and XX, GT or LT options at the same time are not compatible";
            return refuse(format!("ERR {why}"));
        }
        Ok(conditions)
    }

    /// Takes the condition at the start of these arguments, if there is one.
    pub(crate) fn take_one(arguments: &mut Arguments<'_>) -> Conditions {
        let mut conditions = Conditions::default();
        if arguments.takes("NX") {
            conditions.has_deadline = Some(false);
        } else if arguments.takes("XX") {
            conditions.has_deadline = Some(true);
        } else if arguments.takes("GT") {
            conditions.is_longer = Some(true);
        } else if arguments.takes("LT") {
            conditions.is_longer = Some(false);
        }
        conditions
    }

    pub(crate) fn allow(&self, old: Option<u64>, new: u64) -> bool {
        let is_longer = old.is_some_and(|old| new > old);
        let is_shorter = old.is_none_or(|old| new < old);
        self.has_deadline.is_none_or(|has| has == old.is_some())
            && self.is_longer.is_none_or(|longer| if longer { is_longer } else { is_shorter })
    }
}

fn expire_at_moment(
    state: &mut State<'_>,
    call: &[Bytes],
    moment: Moment,
    name: &str,
) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let (key, number) = (arguments.next()?, integer(arguments.next()?)?);
    let conditions = Conditions::read(&mut arguments)?;
    let until = deadline(state, moment, number, name)?;
    let Some(record) = state.find(key)? else { return Ok(Answer::Integer(0)) };
    if !conditions.allow(record.deadline_ms, until.unwrap_or(0)) {
        return Ok(Answer::Integer(0));
    }
    match until {
        Some(_) => {
            let value = for_new_deadline(state, record)?;
            state.put(key, value, until)?;
        }
        None => drop(state.remove(key)?),
    }
    Ok(Answer::Integer(1))
}

fn expire(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    expire_at_moment(state, call, Moment::SECONDS, "expire")
}

fn expire_ms(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    expire_at_moment(state, call, Moment::MILLISECONDS, "pexpire")
}

fn expire_at(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    expire_at_moment(state, call, Moment::DATE, "expireat")
}

fn expire_at_ms(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    expire_at_moment(state, call, Moment::DATE_MS, "pexpireat")
}

fn persist(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    match state.find(&call[1])? {
        Some(record) if record.deadline_ms.is_some() => {
            state.put(&call[1], record.value, None)?;
            Ok(Answer::Integer(1))
        }
        _ => Ok(Answer::Integer(0)),
    }
}

/// Tells something of a key's deadline: -1 if it has none, -2 if there is no such key.
fn of_deadline(
    state: &State<'_>,
    key: &[u8],
    unit_ms: u64,
    tell: impl FnOnce(u64) -> Result<u64>,
) -> Result<Answer> {
    let Some(record) = state.find(key)? else { return Ok(Answer::Integer(-2)) };
    let Some(deadline) = record.deadline_ms else { return Ok(Answer::Integer(-1)) };
    let told_ms = tell(deadline)?;
    Ok(Answer::Integer(i64::try_from((told_ms + unit_ms / 2) / unit_ms).unwrap_or(i64::MAX)))
}

/// Milliseconds until a deadline. A key stays until the leader has logged that it is gone.
fn left_until(state: &State<'_>, deadline: u64) -> u64 {
    deadline.saturating_sub(state.now_ms).max(1)
}

fn left_in(state: &State<'_>, key: &[u8], unit_ms: u64) -> Result<Answer> {
    of_deadline(state, key, unit_ms, |deadline| Ok(left_until(state, deadline)))
}

fn left(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    left_in(state, &call[1], 1000)
}

fn left_ms(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    left_in(state, &call[1], 1)
}

fn date_in(state: &State<'_>, key: &[u8], unit_ms: u64) -> Result<Answer> {
    of_deadline(state, key, unit_ms, |deadline| match state.date_of(key, deadline)? {
        Some(mut date) => Ok(get_u64(&mut date).map_err(|_| state.broken("a date"))?),
        None => Ok(state.wall_ms + left_until(state, deadline)),
    })
}

fn expiry_time(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    date_in(state, &call[1], 1000)
}

fn expiry_time_ms(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    date_in(state, &call[1], 1)
}

/// Deletes keys whose deadline has passed, the earliest first. None has one before `from_ms`.
/// Returns that moment for the next time.
pub(crate) fn delete_expired(
    state: &mut State<'_>,
    from_ms: u64,
) -> std::result::Result<u64, StoreFailure> {
    let deleted = delete_due(state, from_ms).and_then(|from_ms| {
        frame::grant(TELLING_BYTES);
        events::tell_all(state, &events::Events::NONE, &[])?;
        Ok(from_ms)
    });
    match sizes::settle(state).and(deleted) {
        Ok(from_ms) => Ok(from_ms),
        Err(Failure::Broken(failure)) => Err(failure),
        // What is deleted at once is far below what may be read.
        Err(Failure::Refused(_) | Failure::TooLarge) => Ok(from_ms),
    }
}

/// Adds the keys that have expired in this program to those of all earlier ones.
pub(crate) fn count_expired(state: &mut State<'_>) -> Result<()> {
    if state.expired > 0 && state.records.reader.feature_level() >= EXPIRED_COUNT_FEATURE_LEVEL {
        let sum = count_in(state.records.get(EXPIRED)?) + state.expired;
        state.records.put(Bytes::from_static(EXPIRED), Bytes::copy_from_slice(&sum.to_be_bytes()));
    }
    Ok(())
}

/// How many keys of the strong databases have expired.
///
/// # Errors
/// The node must stop.
pub fn expired_keys(reader: &Reader) -> std::result::Result<u64, StoreFailure> {
    Ok(count_in(reader.get(EXPIRED)?))
}

fn count_in(record: Option<Bytes>) -> u64 {
    record.and_then(|mut record| get_u64(&mut record).ok()).unwrap_or(0)
}

/// Deletes what the rest of a deadline's name stands for: a key, a field or hidden records.
pub(crate) fn expire_due(
    state: &mut State<'_>,
    rest: &Bytes,
    deadline_ms: u64,
    record: &[u8],
) -> Result<()> {
    match record {
        sweep::DUE => sweep::step(state, rest),
        _ if field_deadlines::is_of_field(record) => field_deadlines::expire(state, rest),
        _ => state.expire(rest, deadline_ms),
    }
}

fn delete_due(state: &mut State<'_>, from_ms: u64) -> Result<u64> {
    let (from, to) = (deadline_name(from_ms, 0, b""), deadline_name(state.time_ms + 1, 0, b""));
    let (mut due, mut bytes, mut is_all) = (Vec::new(), 0, true);
    for pair in state.records.scan(&from, &to) {
        if Threshold::ExpiredKeys.is_reached(due.len(), EXPIRED_AT_ONCE) || bytes > EXPIRED_BYTES {
            is_all = false;
            break;
        }
        let (name, value) = pair?;
        bytes += name.len();
        due.push((name, value));
    }
    let mut databases = Vec::new();
    for index in 0..DATABASES {
        databases.push((state.database_at(index)?.number, index));
    }
    let mut reached = from_ms;
    for (name, record) in due {
        if !state.records.may_read(EXPIRY_RESERVE_BYTES) {
            is_all = false;
            break;
        }
        let mut rest = name.slice(1..);
        let (deadline, number) = (get_u64(&mut rest), get_u32(&mut rest));
        let (Ok(deadline), Ok(number)) = (deadline, number) else {
            return Err(state.broken("a deadline"));
        };
        let index = databases.iter().find(|(known, _)| *known == number);
        if let Some((_, index)) = index {
            state.select(*index)?;
            expire_due(state, &rest, deadline, &record)?;
        }
        state.records.delete(name);
        reached = deadline;
    }
    Ok(if is_all { state.time_ms } else { reached })
}
