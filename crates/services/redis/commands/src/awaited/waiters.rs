//! Waiters: the records of blocked clients, in which a leader finds the next one for a key.
//!
//! A key has one line for each class of clients that wait for the same thing. A write finds them
//! with one lookup. The byte tables are in docs/internals/formats.md.
//!
//! Invariant: a waiter stands in one line for each of its keys until it has a handover, and then in
//! none. Not here: when waiters are served (`handovers`).

use crate::answer::Answer;
use crate::data_types::streams::reads::Reading;
use crate::failure::Result;
use crate::limits::NAME_BYTES_MAX;
use crate::program::Call;
use crate::state::State;
use crate::value::{Kind, LINES, OWNERS, PLACES, WAITERS, hash};
use bytes::{BufMut, Bytes, BytesMut};
use std::collections::{BTreeMap, BTreeSet};
use store::codec::{get_bytes, get_u8, get_u32, get_u64, put_bytes, put_count};
use store::{DecodeError, StoreFailure, after_prefix};
use structures::Reader;

type Decoded<T> = std::result::Result<T, DecodeError>;

/// Names one blocking call in the whole cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket {
    /// The process at which the client waits. Its waiters are dismissed together.
    pub owner: u64,
    pub number: u64,
}

/// What has become of a ticket.
#[derive(Clone, Debug, PartialEq)]
pub enum Standing {
    /// It is not registered, or no longer.
    Absent,
    Waiting,
    /// Its call has run, and the answer is not claimed yet.
    Served(Answer),
}

pub(super) struct Waiter {
    pub(super) ticket: Ticket,
    /// Its place among all waiters of the group.
    pub(super) arrival: u64,
    pub(super) call: Call,
    pub(super) handover: Option<Handover>,
}

/// The answer for a waiter, and what it takes to put its elements back.
pub(super) struct Handover {
    pub(super) answer: Answer,
    /// The number of the database, which a flush changes.
    pub(super) database: u32,
    /// That of the key, which is gone with its last element.
    pub(super) deadline_ms: Option<u64>,
}

/// What the clients of a line wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Class {
    kind: u8,
    /// For consumers of a stream: an odd hash of their group's name. Otherwise 0.
    group: u32,
}

#[derive(Clone, Copy)]
struct Line {
    /// The arrival that began it.
    number: u64,
    /// No waiter has arrived earlier. So a scan passes each deleted place once.
    first: u64,
    length: u64,
}

/// The lines of one key.
pub(super) struct Lines {
    name: Bytes,
    by_class: BTreeMap<Class, Line>,
}

/// The processes that have waiters.
#[derive(Default)]
struct Owners {
    next_arrival: u64,
    counts: BTreeMap<u64, u64>,
}

impl Ticket {
    pub(super) fn bytes(self) -> Bytes {
        [self.owner, self.number].map(u64::to_be_bytes).concat().into()
    }

    pub(super) fn decode(mut input: Bytes) -> Decoded<Ticket> {
        Ok(Ticket { owner: get_u64(&mut input)?, number: get_u64(&mut input)? })
    }

    pub(crate) fn name(self) -> Bytes {
        [WAITERS, &self.bytes()].concat().into()
    }

    /// What this member knows of the ticket.
    ///
    /// # Errors
    /// The node must stop.
    pub fn standing(self, reader: &Reader) -> std::result::Result<Standing, StoreFailure> {
        let Some(record) = reader.get(&self.name())? else { return Ok(Standing::Absent) };
        let waiter = Waiter::decode(self, record).map_err(|_| reader.corrupt("a waiter"))?;
        Ok(waiter.handover.map_or(Standing::Waiting, |handover| Standing::Served(handover.answer)))
    }
}

/// The owners that have waiters.
///
/// # Errors
/// The node must stop.
pub fn owners(reader: &Reader) -> std::result::Result<Vec<u64>, StoreFailure> {
    let owners = Owners::decode(reader.get(OWNERS)?).map_err(|_| reader.corrupt("the waiters"))?;
    Ok(owners.counts.into_keys().collect())
}

impl Waiter {
    pub(super) fn find(state: &State<'_>, ticket: Ticket) -> Result<Option<Waiter>> {
        let Some(record) = state.records.get(&ticket.name())? else { return Ok(None) };
        Waiter::decode(ticket, record).map(Some).map_err(|_| state.broken("a waiter"))
    }

    /// The first waiters of an owner: at most so many, and about so many bytes.
    pub(super) fn of_owner(
        state: &State<'_>,
        owner: u64,
        (count, mut bytes): (usize, usize),
    ) -> Result<Vec<Waiter>> {
        let prefix = [WAITERS, &owner.to_be_bytes()].concat();
        let mut found = Vec::new();
        for pair in state.records.scan(&prefix, &after_prefix(&prefix)).take(count) {
            let (name, record) = pair?;
            if record.len() > bytes && !found.is_empty() {
                break;
            }
            bytes = bytes.saturating_sub(record.len());
            let waiter = Ticket::decode(name.slice(WAITERS.len()..))
                .and_then(|ticket| Waiter::decode(ticket, record));
            found.push(waiter.map_err(|_| state.broken("a waiter"))?);
        }
        Ok(found)
    }

    /// Puts a new waiter at the end of the lines of its keys.
    pub(super) fn register(state: &mut State<'_>, ticket: Ticket, call: Call) -> Result<()> {
        let mut owners = Owners::of(state)?;
        let arrival = owners.next_arrival;
        owners.next_arrival += 1;
        *owners.counts.entry(ticket.owner).or_default() += 1;
        owners.put(state);
        for (key, class) in awaited_by(&call) {
            let mut lines = Lines::of(state, call.index(), &key)?;
            let new = Line { number: arrival, first: arrival, length: 0 };
            let line = lines.by_class.entry(class).or_insert(new);
            line.length += 1;
            state.records.put(place_name(line.number, arrival), ticket.bytes());
            lines.put(state);
        }
        Waiter { ticket, arrival, call, handover: None }.put(state);
        Ok(())
    }

    pub(super) fn hand_over(mut self, state: &mut State<'_>, handover: Handover) -> Result<()> {
        assert!(self.handover.is_none(), "a waiter that was served stands in no line");
        self.leave_lines(state)?;
        self.handover = Some(handover);
        self.put(state);
        Ok(())
    }

    pub(super) fn delete(&self, state: &mut State<'_>) -> Result<()> {
        if self.handover.is_none() {
            self.leave_lines(state)?;
        }
        state.records.delete(self.ticket.name());
        let mut owners = Owners::of(state)?;
        owners.counts.entry(self.ticket.owner).and_modify(|count| *count -= 1);
        owners.counts.retain(|_, count| *count > 0);
        owners.put(state);
        Ok(())
    }

    fn leave_lines(&self, state: &mut State<'_>) -> Result<()> {
        for (key, class) in awaited_by(&self.call) {
            let mut lines = Lines::of(state, self.call.index(), &key)?;
            let line = lines.by_class.get_mut(&class).expect("a waiter stands in its lines");
            state.records.delete(place_name(line.number, self.arrival));
            line.length -= 1;
            lines.by_class.retain(|_, line| line.length > 0);
            lines.put(state);
        }
        Ok(())
    }

    fn put(&self, state: &mut State<'_>) {
        let mut out = BytesMut::new();
        out.put_u64(self.arrival);
        out.put_u8(self.call.database);
        put_count(&mut out, self.call.arguments.len());
        self.call.arguments.iter().for_each(|argument| put_bytes(&mut out, argument));
        if let Some(Handover { answer, database, deadline_ms }) = &self.handover {
            out.put_u32(*database);
            out.put_u64(deadline_ms.unwrap_or(0));
            answer.encode(&mut out);
        }
        state.records.put(self.ticket.name(), out.freeze());
    }

    fn decode(ticket: Ticket, mut record: Bytes) -> Decoded<Waiter> {
        let input = &mut record;
        let (arrival, database, count) = (get_u64(input)?, get_u8(input)?, get_u32(input)?);
        let arguments = (0..count).map(|_| get_bytes(input)).collect::<Decoded<_>>()?;
        let mut handover = None;
        if !input.is_empty() {
            let (database, deadline_ms) = (get_u32(input)?, get_u64(input)?);
            let deadline_ms = Some(deadline_ms).filter(|deadline| *deadline > 0);
            handover = Some(Handover { answer: Answer::decode(input)?, database, deadline_ms });
        }
        Ok(Waiter { ticket, arrival, call: Call { database, arguments }, handover })
    }
}

/// The keys that a call waits for, without those that are too long to exist.
pub(super) fn awaited_by(call: &Call) -> BTreeSet<(Bytes, Class)> {
    let awaited = call.looks().into_iter().map(|Call { arguments: look, .. }| {
        let (key, kind, group) = match Reading::parse(&look) {
            Ok(Reading { keys, member, .. }) => {
                (&keys[0], Kind::Stream, member.map_or(0, |member| hash(member.group) | 1))
            }
            Err(_) if look[0] == "llen" => (&look[1], Kind::List, 0),
            Err(_) => (&look[1], Kind::SortedSet, 0),
        };
        (key.clone(), Class { kind: kind as u8, group })
    });
    awaited.filter(|(key, _)| key.len() <= NAME_BYTES_MAX).collect()
}

impl Class {
    pub(super) fn is_for(self, kind: Kind) -> bool {
        self.kind == kind as u8
    }

    /// Whether its clients take what they get. Those of XREAD all get the same entries.
    pub(super) fn takes(self) -> bool {
        !self.is_for(Kind::Stream) || self.group != 0
    }
}

fn place_name(line: u64, arrival: u64) -> Bytes {
    [PLACES, &line.to_be_bytes(), &arrival.to_be_bytes()].concat().into()
}

impl Lines {
    pub(super) fn of(state: &State<'_>, database: u8, key: &[u8]) -> Result<Lines> {
        let name: Bytes = [LINES, &[database], key].concat().into();
        let (mut record, mut by_class) = (state.records.get_upkept(&name)?, BTreeMap::new());
        while let Some(input) = record.as_mut().filter(|input| !input.is_empty()) {
            let (class, line) =
                decode_line(input).map_err(|_| state.broken("a line of waiters"))?;
            by_class.insert(class, line);
        }
        Ok(Lines { name, by_class })
    }

    pub(super) fn classes(&self) -> Vec<Class> {
        self.by_class.keys().copied().collect()
    }

    /// Up to `count` waiters of a class, in the order of their arrival.
    pub(super) fn first(
        mut self,
        state: &mut State<'_>,
        class: Class,
        count: usize,
    ) -> Result<Vec<Ticket>> {
        let Some(line) = self.by_class.get_mut(&class) else { return Ok(Vec::new()) };
        let (from, to) = (place_name(line.number, line.first), place_name(line.number, u64::MAX));
        let places = state.records.scan(&from, &to).take(count.min(line.length as usize));
        let places = places.collect::<Result<Vec<_>>>()?;
        let arrival = places.first().and_then(|(name, _)| name.last_chunk().copied());
        if let Some(first) = arrival.map(u64::from_be_bytes).filter(|first| *first > line.first) {
            line.first = first;
            self.put(state);
        }
        let tickets = places.into_iter().map(|(_, ticket)| Ticket::decode(ticket));
        tickets.collect::<Decoded<_>>().map_err(|_| state.broken("a line of waiters"))
    }

    fn put(self, state: &mut State<'_>) {
        if self.by_class.is_empty() {
            return state.records.delete(self.name);
        }
        let mut out = BytesMut::new();
        for (Class { kind, group }, Line { number, first, length }) in self.by_class {
            out.put_u8(kind);
            out.put_u32(group);
            [number, first, length].into_iter().for_each(|field| out.put_u64(field));
        }
        state.records.put(self.name, out.freeze());
    }
}

fn decode_line(input: &mut Bytes) -> Decoded<(Class, Line)> {
    let class = Class { kind: get_u8(input)?, group: get_u32(input)? };
    Ok((class, Line { number: get_u64(input)?, first: get_u64(input)?, length: get_u64(input)? }))
}

impl Owners {
    fn of(state: &State<'_>) -> Result<Owners> {
        Owners::decode(state.records.get(OWNERS)?).map_err(|_| state.broken("the waiters"))
    }

    fn decode(record: Option<Bytes>) -> Decoded<Owners> {
        let Some(mut input) = record else { return Ok(Owners::default()) };
        let mut owners = Owners { next_arrival: get_u64(&mut input)?, ..Owners::default() };
        while !input.is_empty() {
            owners.counts.insert(get_u64(&mut input)?, get_u64(&mut input)?);
        }
        Ok(owners)
    }

    fn put(self, state: &mut State<'_>) {
        let counts = self.counts.into_iter().flat_map(<[u64; 2]>::from);
        let record = std::iter::once(self.next_arrival).chain(counts).flat_map(u64::to_be_bytes);
        state.records.put(Bytes::from_static(OWNERS), record.collect());
    }
}
