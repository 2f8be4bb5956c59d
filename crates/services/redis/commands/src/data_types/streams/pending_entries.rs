//! Entries that consumers have not acknowledged: XACK, XPENDING, XCLAIM and XAUTOCLAIM.

use crate::answer::Answer;
use crate::arguments::{Arguments, integer};
use crate::command::Access::{Ask, Free};
use crate::command::Merging::Refused;
use crate::command::{Command, command};
use crate::data_types::streams::groups::{
    Consumer, Group, Pending, consumer, consumer_or_new, consumers, group, ids_of, known_group,
    last_id_of, now_ms, pending, pending_in, put_consumer, put_group, put_pending, remove_pending,
};
use crate::data_types::streams::reads::{Room, entry};
use crate::data_types::streams::{Entry, Id, bound, entry_answer, stream};
use crate::failure::{Failure, Result, SYNTAX, refuse};
use crate::limits::{CLAIM_STEPS, PENDING_READ_MAX, RECORD_BYTES};
use crate::numbers;
use crate::state::State;
use bytes::Bytes;
use std::ops::RangeInclusive;
use structures::frame;

pub(crate) const COMMANDS: &[Command] = &[
    command("xack", -4, Free, Refused, acknowledge).plain().docs(
        "stream",
        "5.0.0",
        "Marks entries as processed",
    ),
    command("xautoclaim", -6, Free, Refused, claim_idle).docs(
        "stream",
        "6.2.0",
        "Takes over entries that others have had for long",
    ),
    command("xclaim", -6, Free, Refused, claim).docs("stream", "5.0.0", "Takes over entries"),
    command("xpending", -3, Ask, Refused, list).docs(
        "stream",
        "5.0.0",
        "Tells which entries are not acknowledged",
    ),
];

fn acknowledge(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let found = stream(state, &call[1])?;
    let found = match found {
        Some(stream) => group(state, &stream, &call[2])?.map(|group| (stream, group)),
        None => None,
    };
    let Some((stream, mut group)) = found else { return Ok(Answer::Integer(0)) };
    let ids = call[3..].iter().map(|id| Id::read(id, 0)).collect::<Result<Vec<_>>>()?;
    let before = group.records.length;
    for id in ids {
        if let Some(entry) = pending(state, &group, id)? {
            remove_pending(state, &mut group, &entry)?;
        }
    }
    let count = before - group.records.length;
    if count > 0 {
        put_group(state, &stream, &group);
    }
    Ok(Answer::count(count as usize))
}

/// XPENDING: a summary of the group, or single entries.
fn list(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (key, name) = (&call[1], &call[2]);
    let mut arguments = Arguments::all(&call[3..]);
    if arguments.is_empty() {
        let (_, group) = known_group(state, key, name, "")?;
        return summary(state, &group);
    }
    let least_idle = if arguments.takes("IDLE") { arguments.integer()? } else { 0 };
    let (start, end) = (bound(arguments.next()?, false), bound(arguments.next()?, true));
    let count = usize::try_from(arguments.integer()?).unwrap_or(0);
    let (start, end) = (start?, end?);
    let of = if arguments.is_empty() { None } else { Some(arguments.next()?) };
    arguments.end()?;
    let (_, group) = known_group(state, key, name, "")?;
    if count == 0 || start > end {
        return Ok(Answer::List(Vec::new()));
    }
    let of = match of {
        Some(of) => match consumer(state, &group, of)? {
            Some(consumer) => Some(consumer),
            None => return Ok(Answer::List(Vec::new())),
        },
        None => None,
    };
    let now = now_ms(state);
    let is_idle = |entry: &Pending| now.saturating_sub(entry.delivered_ms) >= least_idle;
    // Idle times are only known once an entry is read.
    let (mut found, mut next, mut wanted) = (Vec::new(), Some(start), count);
    frame::traversal(|| -> Result<()> {
        while let Some(from) = next.filter(|from| *from <= end && found.len() < count) {
            wanted = wanted.min(PENDING_READ_MAX);
            let read = pending_of(state, &group, of.as_ref(), from..=end, wanted)?;
            next = read.last().filter(|_| read.len() == wanted).and_then(|last| last.id.next());
            for entry in read.into_iter().filter(is_idle) {
                frame::charge(2 * RECORD_BYTES + entry.consumer.len())?;
                found.push(entry);
            }
            wanted *= 2;
        }
        Ok(())
    })?;
    let shown = found.into_iter().take(count).map(|entry| {
        let idle = Answer::Integer(now.saturating_sub(entry.delivered_ms).max(0));
        let deliveries = Answer::count(entry.deliveries as usize);
        Answer::List(vec![entry.id.text(), Answer::Text(entry.consumer), idle, deliveries])
    });
    Ok(Answer::List(shown.collect()))
}

/// The first pending entries in a range, of a group or of one of its consumers.
fn pending_of(
    state: &State<'_>,
    group: &Group,
    of: Option<&Consumer>,
    range: RangeInclusive<Id>,
    count: usize,
) -> Result<Vec<Pending>> {
    let Some(of) = of else { return pending_in(state, group, range, count) };
    let ids = ids_of(state, group, of, range, count)?.into_iter();
    ids.filter_map(|id| pending(state, group, id).transpose()).collect()
}

fn summary(state: &State<'_>, group: &Group) -> Result<Answer> {
    let all = Id::default()..=Id::LAST;
    let Some(first) = pending_in(state, group, all, 1)?.pop() else {
        return Ok(Answer::List(vec![
            Answer::Integer(0),
            Answer::Null,
            Answer::Null,
            Answer::NullList,
        ]));
    };
    let busy = consumers(state, group)?.into_iter().filter(|consumer| consumer.pending > 0);
    let mut last = first.id;
    let mut shown = Vec::new();
    for consumer in busy {
        last = last.max(last_id_of(state, group, &consumer)?);
        let count = Answer::Text(consumer.pending.to_string().into());
        shown.push(Answer::List(vec![Answer::Text(consumer.name), count]));
    }
    let count = Answer::count(group.records.length as usize);
    Ok(Answer::List(vec![count, first.id.text(), last.text(), Answer::List(shown)]))
}

/// What claimed entries get beside a new consumer.
#[derive(Default)]
struct Claim {
    /// As a moment in the group's time.
    delivered_ms: Option<i64>,
    deliveries: Option<u64>,
    /// Also entries that no consumer has.
    is_forced: bool,
    only_ids: bool,
    last: Option<Id>,
}

impl Claim {
    fn read(state: &State<'_>, mut arguments: Arguments<'_>) -> Result<Claim> {
        let (mut claim, now) = (Claim::default(), now_ms(state));
        let number = |arguments: &mut Arguments<'_>, why: &str| {
            let number = numbers::integer(arguments.next()?);
            number.ok_or_else(|| Failure::Refused(format!("ERR Invalid {why} for XCLAIM")))
        };
        while !arguments.is_empty() {
            if arguments.takes("FORCE") {
                claim.is_forced = true;
            } else if arguments.takes("JUSTID") {
                claim.only_ids = true;
            } else if arguments.takes("IDLE") {
                let idle = number(&mut arguments, "IDLE option argument")?;
                claim.delivered_ms = Some(now.saturating_sub(idle).min(now));
            } else if arguments.takes("TIME") {
                let date = number(&mut arguments, "TIME option argument")?;
                let since = state.wall_ms.cast_signed().saturating_sub(date);
                claim.delivered_ms = Some(now.saturating_sub(since).min(now));
            } else if arguments.takes("RETRYCOUNT") {
                let count = number(&mut arguments, "RETRYCOUNT option argument")?;
                let Ok(count) = u64::try_from(count) else {
                    return refuse("ERR Invalid RETRYCOUNT option argument for XCLAIM");
                };
                claim.deliveries = Some(count);
            } else if arguments.takes("LASTID") {
                claim.last = Some(Id::read(arguments.next()?, 0)?);
            } else {
                let option = String::from_utf8_lossy(arguments.next()?).into_owned();
                return refuse(format!("ERR Unrecognized XCLAIM option '{option}'"));
            }
        }
        Ok(claim)
    }

    /// Gives an entry to the consumer, and returns what is told of it.
    fn take(
        &self,
        state: &mut State<'_>,
        (group, consumer): (&mut Group, &mut Consumer),
        known: &Pending,
        entry: Entry,
    ) -> Result<Answer> {
        let now = now_ms(state);
        let again = u64::from(!self.only_ids);
        let taken = Pending {
            id: known.id,
            delivered_ms: self.delivered_ms.unwrap_or(now),
            deliveries: self.deliveries.unwrap_or(known.deliveries + again),
            consumer: consumer.name.clone(),
        };
        put_pending(state, group, consumer, &taken)?;
        consumer.active_ms = Some(now);
        Ok(if self.only_ids { known.id.text() } else { entry_answer(entry) })
    }
}

fn least_idle(text: &[u8], command: &str) -> Result<i64> {
    match integer(text) {
        Ok(idle) => Ok(idle.max(0)),
        Err(_) => refuse(format!("ERR Invalid min-idle-time argument for {command}")),
    }
}

/// XCLAIM: makes a consumer responsible for these entries.
fn claim(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (stream, mut group) = known_group(state, &call[1], &call[2], "")?;
    let least = least_idle(&call[4], "XCLAIM")?;
    let is_id = |text: &&Bytes| Id::read(text, 0).is_ok();
    let count = call[5..].iter().take_while(is_id).count();
    let (ids, options) = call[5..].split_at(count);
    let claim = Claim::read(state, Arguments::all(options))?;
    if let Some(last) = claim.last {
        group.last = group.last.max(last);
    }
    let (mut consumer, is_new) = consumer_or_new(state, &group, &call[3])?;
    if is_new {
        state.tell("xgroup-createconsumer", &call[1]);
    }
    let (mut claimed, now) = (Vec::new(), now_ms(state));
    for id in ids {
        let id = Id::read(id, 0)?;
        let found = pending(state, &group, id)?;
        let is_pending = found.is_some();
        let known = match found {
            Some(known) if now.saturating_sub(known.delivered_ms) < least => continue,
            Some(known) => known,
            None if !claim.is_forced => continue,
            None => Pending { id, delivered_ms: now, deliveries: 1, consumer: Bytes::new() },
        };
        let both = (&mut group, &mut consumer);
        match entry(state, &stream, id)? {
            Some(entry) => claimed.push(claim.take(state, both, &known, entry)?),
            None if is_pending => remove_of(state, both, &known)?,
            None => {}
        }
    }
    put_consumer(state, &group, &consumer);
    put_group(state, &stream, &group);
    Ok(Answer::List(claimed))
}

/// Removes an entry that may belong to the consumer at hand, whose record is written later.
fn remove_of(
    state: &mut State<'_>,
    (group, consumer): (&mut Group, &mut Consumer),
    entry: &Pending,
) -> Result<()> {
    let is_own = entry.consumer == consumer.name;
    remove_pending(state, group, entry)?;
    consumer.pending = consumer.pending.saturating_sub(is_own.into());
    Ok(())
}

/// XAUTOCLAIM: makes a consumer responsible for entries that others have had for long.
fn claim_idle(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let least = least_idle(&call[4], "XAUTOCLAIM")?;
    let start = bound(&call[5], false)?;
    let (mut count, mut claim) = (100, Claim::default());
    let mut arguments = Arguments::all(&call[6..]);
    while !arguments.is_empty() {
        if arguments.takes("COUNT") {
            count = match usize::try_from(arguments.integer()?) {
                Ok(count @ 1..) if count <= i64::MAX as usize / CLAIM_STEPS / 16 => count,
                _ => return refuse("ERR COUNT must be > 0"),
            };
        } else if arguments.takes("JUSTID") {
            claim.only_ids = true;
        } else {
            return refuse(SYNTAX);
        }
    }
    let (stream, mut group) = known_group(state, &call[1], &call[2], "")?;
    let (mut consumer, is_new) = consumer_or_new(state, &group, &call[3])?;
    if is_new {
        state.tell("xgroup-createconsumer", &call[1]);
    }
    let (mut claimed, mut lost, now) = (Vec::new(), Vec::new(), now_ms(state));
    let (steps, mut room) = (count.saturating_mul(CLAIM_STEPS), Room::of_answer());
    let mut entries = pending_in(state, &group, start..=Id::LAST, steps.saturating_add(1))?;
    let mut next = entries.get(steps).map_or(Id::default(), |entry| entry.id);
    entries.truncate(steps);
    for known in entries {
        if claimed.len() + lost.len() >= count {
            next = known.id;
            break;
        }
        if now.saturating_sub(known.delivered_ms) < least {
            continue;
        }
        let both = (&mut group, &mut consumer);
        match entry(state, &stream, known.id)? {
            Some(entry) if !room.takes(&entry) => {
                next = known.id;
                break;
            }
            Some(entry) => claimed.push(claim.take(state, both, &known, entry)?),
            None => {
                lost.push(known.id.text());
                remove_of(state, both, &known)?;
            }
        }
    }
    put_consumer(state, &group, &consumer);
    put_group(state, &stream, &group);
    Ok(Answer::List(vec![next.text(), Answer::List(claimed), Answer::List(lost)]))
}
