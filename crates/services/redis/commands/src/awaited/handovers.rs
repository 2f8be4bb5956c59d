//! Handovers: the leader serves blocked clients in the order of their arrival, within the decision
//! that gives their key something.
//!
//! ```text
//! wait ─▶ in line ─(a write)─▶ served ─wait─▶ claimed: the client gets the answer
//!            │                   │               └─give back─┐
//!            └───────────────────┴─leave, dismiss────────────┴─▶ what was taken is put back
//! ```
//! Waiters are served after each command, script or transaction, so the next one cannot take their
//! elements. Only a member knows whether its client is still there, so it claims the answer with a
//! second call. Invariant: what was taken for a waiter is put back at most once.
//!
//! A program serves a limited number of waiters and bytes. The members of the others see that their
//! keys have something, and call `wait` again, which serves the line from its front.
//!
//! Not here: the records (`waiters`), and how elements are put back (`undo`).

use super::undo;
use super::waiters::{Class, Handover, Lines, Ticket, Waiter, awaited_by};
use crate::answer::Answer;
use crate::decider::call_in;
use crate::failure::{Failure, Result, SYNTAX, refuse};
use crate::limits::{
    DISMISSED_BYTES, DISMISSED_MAX, HANDED_BYTES_MAX, SERVED_MAX, WAITERS_FEATURE_LEVEL,
};
use crate::program::Call;
use crate::program::pipeline::{
    END_OF_TRANSACTION, START_OF_PIPELINE, START_OF_TRANSACTION, is_mark,
};
use crate::state::State;
use crate::value::{KeyRecord, Kind, Value};
use bytes::{Bytes, BytesMut};
use mutants::{Bug, planted};
use std::collections::VecDeque;
use store::codec::get_u64;

/// The calls of members. No command has these names, so clients and scripts cannot send them.
const PREFIX: &[u8] = b"waiter|";
const WAIT: &str = "waiter|wait";
const LEAVE: &str = "waiter|leave";
const DISMISS: &str = "waiter|dismiss";
const GIVE_BACK: &str = "waiter|give-back";
const LOOK: &str = "waiter|look";

impl Ticket {
    /// Claims the ticket's answer, or runs the blocking call. If that finds nothing, the answer is
    /// null, and the ticket waits. Leaders know it from [`WAITERS_FEATURE_LEVEL`] on.
    #[must_use]
    pub fn wait(self, call: &Call) -> Call {
        let arguments = [WAIT.into(), self.bytes()].into_iter().chain(call.arguments.clone());
        Call { database: call.database, arguments: arguments.collect() }
    }

    /// Ends the waiting without an answer.
    #[must_use]
    pub fn leave(self) -> Call {
        Call { database: 0, arguments: vec![LEAVE.into(), self.bytes()] }
    }

    /// As [`Ticket::leave`], for some of an owner's tickets. The answer is their number.
    #[must_use]
    pub fn dismiss(owner: u64) -> Call {
        let owner = Bytes::copy_from_slice(&owner.to_be_bytes());
        Call { database: 0, arguments: vec![DISMISS.into(), owner] }
    }

    /// Puts back what a blocking call has taken for a client that left before the answer came.
    /// It must not be sent twice.
    #[must_use]
    pub fn give_back(call: &Call, answer: &Answer) -> Call {
        let mut encoded = BytesMut::new();
        answer.encode(&mut encoded);
        let own = [GIVE_BACK.into(), encoded.freeze()];
        let arguments = own.into_iter().chain(call.arguments.clone()).collect();
        Call { database: call.database, arguments }
    }

    /// For [`crate::found`], which finds something once the ticket no longer waits.
    #[must_use]
    pub fn look(self) -> Call {
        Call { database: 0, arguments: vec![LOOK.into(), self.bytes()] }
    }

    /// The ticket in the arguments of such a look.
    #[must_use]
    pub fn of_look(arguments: &[Bytes]) -> Option<Ticket> {
        match arguments {
            [name, ticket] if name == LOOK => Ticket::decode(ticket.clone()).ok(),
            _ => None,
        }
    }
}

/// The keys whose waiters a program has to serve.
#[derive(Default)]
pub(crate) struct ReadyKeys {
    keys: VecDeque<(u8, Bytes)>,
    /// How many more waiters the program may try. 0 where none are served.
    tries_left: usize,
    is_in_transaction: bool,
}

impl ReadyKeys {
    pub(crate) fn of_program(calls: &[Call]) -> ReadyKeys {
        let is_in_transaction = calls.last().is_some_and(|last| is_mark(last, &END_OF_TRANSACTION))
            && !is_mark(&calls[0], &START_OF_PIPELINE);
        ReadyKeys { keys: VecDeque::new(), tries_left: SERVED_MAX, is_in_transaction }
    }

    pub(crate) fn tries_left(&self) -> usize {
        self.tries_left
    }

    /// Call it after each call. Returns whether there is something for [`serve_ready`].
    pub(crate) fn is_due_after(&mut self, call: &Call) -> bool {
        self.is_in_transaction |= is_mark(call, &START_OF_TRANSACTION);
        self.is_in_transaction &= !is_mark(call, &END_OF_TRANSACTION);
        !self.is_in_transaction && !self.keys.is_empty()
    }
}

impl State<'_> {
    /// A key gets a value. A list or a sorted set has waiters only while it does not exist.
    pub(crate) fn note_if_ready(
        &mut self,
        key: &[u8],
        old: Option<&KeyRecord>,
        new: &Value,
    ) -> Result<()> {
        let Value::Structure(new) = new else { return Ok(()) };
        let is_same = |old: &KeyRecord| kind_of(old) == Some(new.kind) && !self.is_over(old);
        match new.kind {
            Kind::List | Kind::SortedSet if !old.is_some_and(is_same) => self.note_ready(key),
            Kind::Stream => self.note_ready(key),
            _ => Ok(()),
        }
    }

    /// A key of the current database may have something for its waiters.
    pub(crate) fn note_ready(&mut self, key: &[u8]) -> Result<()> {
        let is_last = |(index, last): &(u8, Bytes)| *index == self.index && last == key;
        if self.ready.tries_left > 0
            && !self.ready.keys.back().is_some_and(is_last)
            && !Lines::of(self, self.index, key)?.classes().is_empty()
        {
            self.ready.keys.push_back((self.index, Bytes::copy_from_slice(key)));
        }
        Ok(())
    }
}

fn kind_of(record: &KeyRecord) -> Option<Kind> {
    match &record.value {
        Value::Structure(structure) => Some(structure.kind),
        Value::String(_) => None,
    }
}

/// Runs a call of a member, or a command.
pub(crate) fn run(state: &mut State<'_>, call: &Call) -> Result<Answer> {
    if !call.arguments[0].starts_with(PREFIX) {
        return call_in(state, call);
    }
    if state.records.reader.feature_level() < WAITERS_FEATURE_LEVEL {
        return refuse("ERR clients wait at the leader once all members have been upgraded");
    }
    let ticket = |bytes: &Bytes| Ticket::decode(bytes.clone()).or_else(|_| refuse(SYNTAX));
    let leaving = match &call.arguments[..] {
        [name, of, blocking @ ..] if name == WAIT && !blocking.is_empty() => {
            let blocking = Call { database: call.database, arguments: blocking.to_vec() };
            return wait(state, ticket(of)?, blocking);
        }
        [name, answer, blocking @ ..] if name == GIVE_BACK && !blocking.is_empty() => {
            let answer = Answer::decode(&mut answer.clone()).or_else(|_| refuse(SYNTAX))?;
            let blocking = Call { database: call.database, arguments: blocking.to_vec() };
            // The key's deadline is not known any more, if the key has gone with its last element.
            let database = state.database_at(blocking.index())?.number;
            let handover = Handover { answer, database, deadline_ms: None };
            return undo::put_back(state, &blocking, &handover).map(|()| Answer::OK);
        }
        [name, of] if name == LEAVE => Vec::from_iter(Waiter::find(state, ticket(of)?)?),
        [name, owner] if name == DISMISS => {
            let owner = get_u64(&mut owner.clone()).or_else(|_| refuse(SYNTAX))?;
            Waiter::of_owner(state, owner, (DISMISSED_MAX, DISMISSED_BYTES))?
        }
        _ => return refuse(SYNTAX),
    };
    leave(state, leaving).map(Answer::count)
}

fn wait(state: &mut State<'_>, ticket: Ticket, call: Call) -> Result<Answer> {
    // An earlier program may have left something for those who came before.
    for (key, class) in awaited_by(&call).iter().filter(|(_, class)| class.takes()) {
        serve_line(state, call.index(), key, *class)?;
    }
    let known = Waiter::find(state, ticket)?;
    let answer = match known.as_ref().and_then(|known| known.handover.as_ref()) {
        Some(handover) => handover.answer.clone(),
        None => call_in(state, &call)?,
    };
    match (known, answer.is_null()) {
        (Some(known), false) => known.delete(state)?,
        (None, true) => Waiter::register(state, ticket, call)?,
        _ => {}
    }
    Ok(answer)
}

/// Returns how many have left.
fn leave(state: &mut State<'_>, mut waiters: Vec<Waiter>) -> Result<usize> {
    // What was taken last is put back first, so that a list regains its order.
    waiters.sort_by_key(|waiter| std::cmp::Reverse(waiter.arrival));
    let mut left = 0;
    for waiter in &waiters {
        if left > 0 && state.records.changed_bytes() > DISMISSED_BYTES {
            break;
        }
        waiter.delete(state)?;
        if let Some(handover) = waiter.handover.as_ref().filter(|_| !planted(Bug::HandoverDropped))
        {
            // If the key has another type by now, the elements would have been overwritten.
            drop(on_behalf(state, |state| undo::put_back(state, &waiter.call, handover))?);
        }
        left += 1;
    }
    Ok(left)
}

/// Serves the waiters of the keys that have got something, and of those that these fill in turn.
pub(crate) fn serve_ready(state: &mut State<'_>) -> Result<()> {
    while let Some((database, key)) = state.ready.keys.pop_front() {
        for class in Lines::of(state, database, &key)?.classes() {
            serve_line(state, database, &key, class)?;
        }
    }
    Ok(())
}

fn serve_line(state: &mut State<'_>, database: u8, key: &Bytes, class: Class) -> Result<()> {
    while state.ready.tries_left > 0 && state.records.changed_bytes() < HANDED_BYTES_MAX {
        state.select(database)?;
        let is_awaited = |record: &KeyRecord| kind_of(record).is_some_and(|is| class.is_for(is));
        let Some(record) = state.find(key)?.filter(is_awaited) else { break };
        // If the first client that takes finds nothing, neither do the others.
        let count = if class.takes() { 1 } else { state.ready.tries_left };
        let mut goes_on = false;
        for ticket in Lines::of(state, database, key)?.first(state, class, count)? {
            goes_on = serve(state, ticket, key, record.deadline_ms)? && class.takes();
        }
        if !goes_on {
            break;
        }
    }
    Ok(())
}

/// Runs a waiter's call, and keeps the answer for it. Returns whether there is one.
fn serve(
    state: &mut State<'_>,
    ticket: Ticket,
    key: &Bytes,
    deadline_ms: Option<u64>,
) -> Result<bool> {
    state.ready.tries_left -= 1;
    let waiter = Waiter::find(state, ticket)?.expect("a line holds only waiters");
    let (step, expired, database) = (state.records.step(), state.expired, state.database.number);
    let answer = on_behalf(state, |state| call_in(state, &waiter.call))?;
    let answer = answer.unwrap_or_else(Answer::Error);
    if answer.is_null() || state.records.changed_bytes() + answer.weight() > HANDED_BYTES_MAX {
        state.records.take_back(step);
        state.expired = expired;
        return Ok(false);
    }
    if let Some(changed) = &mut state.changed {
        changed.origin = None;
    }
    let deadline_ms = deadline_ms.filter(|_| undo::source(&waiter.call, &answer) == Some(key));
    waiter.hand_over(state, Handover { answer, database, deadline_ms })?;
    Ok(true)
}

/// Runs work for another client than the call's own. No budget rejects the call for it, and if the
/// work is refused, only its own changes are taken back.
fn on_behalf<T>(
    state: &mut State<'_>,
    work: impl FnOnce(&mut State<'_>) -> Result<T>,
) -> Result<std::result::Result<T, String>> {
    let (step, expired, may_grow) = (state.records.step(), state.expired, state.may_grow);
    let done = work(state);
    state.may_grow = may_grow;
    match done {
        Err(Failure::Refused(why)) => {
            state.records.take_back(step);
            state.expired = expired;
            Ok(Err(why))
        }
        done => done.map(Ok),
    }
}
