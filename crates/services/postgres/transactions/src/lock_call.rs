//! Lock Call: what members say to each other about the locks of their sessions.
//!
//! The leader of the first group with rows knows them all (`lock_keeper`). Nothing of this is
//! logged. docs/internals/formats.md lists the fields.

use bytes::{BufMut, Bytes, BytesMut};
use clocks::{NodeId, Term};
use rows::Timestamp;
use store::DecodeError;
use store::codec::{get_bytes, get_flags, get_u8, get_u32, get_u64, put_bytes, put_count};

/// What a session does about a lock that others have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Patience {
    /// It asks again once the lock is free.
    Waits,
    /// It wants all locks or none.
    Refuses,
    /// It takes others instead.
    Skips,
}

/// The locks that a session wants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockAsk {
    pub member: NodeId,
    /// A number that no other session of the cluster has.
    pub session: u64,
    /// Grows with each call of the member.
    pub turn: u64,
    pub is_exclusive: bool,
    pub patience: Patience,
    /// How many locks it needs, if it skips some.
    pub enough: u32,
    /// A session that skips rows skips also those that were changed after this.
    pub seen: Timestamp,
    /// Which of the member's sessions wait for which, for locks that only the member knows.
    pub waits: Vec<(u64, u64)>,
    /// In the order in which it wants them.
    pub keys: Vec<Bytes>,
}

/// Locks that a session does not need any more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FreedLocks {
    pub session: u64,
    pub turn: u64,
    pub keys: Vec<Bytes>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockCall {
    /// To the leader.
    Ask(LockAsk),
    /// To the leader.
    Free(Vec<FreedLocks>),
    /// From the leader of this term: which sessions have locks, or want some?
    Report {
        term: Term,
        /// What the member's guard is now: see [`guard_key`].
        guard: u64,
        /// With the locks that they have.
        is_whole: bool,
    },
    /// From the leader: these sessions can ask again.
    Wake(Vec<u64>),
}

/// How an [`LockAsk`] went.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GivenEnd {
    /// The session has what it wants, as far as that is free.
    Whole,
    /// Others have the lock at this place. The session has those before it.
    Held(u32),
    /// As above, and they wait for this session.
    Deadlock(u32),
}

/// The leader's answer to an [`LockAsk`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Given {
    pub term: Term,
    /// See [`guard_key`].
    pub guard: u64,
    /// Places among the keys that were asked for, and when each row was changed last.
    pub taken: Vec<(u32, Timestamp)>,
    /// So many keys were looked at.
    pub examined: u32,
    pub end: GivenEnd,
}

/// A session that has locks or wants some.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionReport {
    pub session: u64,
    /// With whether the lock is exclusive.
    pub locks: Vec<(Bytes, bool)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockAnswer {
    /// This member does not lead. It may know who does.
    Elsewhere(Option<NodeId>),
    /// The leader is new, and learns from the members which locks they have.
    Later,
    Given(Given),
    /// The leader of this term has freed them.
    Freed(Term),
    Report(Vec<SessionReport>),
    Done,
}

/// Whether this is an advisory lock: no row has its key. Only its guard protects who relies on it.
#[must_use]
pub fn is_advisory(key: &[u8]) -> bool {
    key.starts_with(&[0; 4])
}

/// The storage of the guards. Its rows stay in the first group.
pub const GUARD_STORAGE: u32 = 10;

/// The row that changes before the locks of a silent member are freed. Transactions that rely on
/// such locks alone check that it is still the same.
#[must_use]
pub fn guard_key(member: NodeId) -> Bytes {
    [&GUARD_STORAGE.to_be_bytes()[..], &member.0.to_be_bytes()].concat().into()
}

const ASK: u8 = 1;
const FREE: u8 = 2;
const REPORT: u8 = 3;
const WAKE: u8 = 4;

const ELSEWHERE: u8 = 1;
const LATER: u8 = 2;
const GIVEN: u8 = 3;
const FREED: u8 = 4;
const REPORTED: u8 = 5;
const DONE: u8 = 6;

const WHOLE: u8 = 0;
const HELD: u8 = 1;
const DEADLOCK: u8 = 2;

type Reading<T> = Result<T, DecodeError>;

fn get_list<T>(input: &mut Bytes, read: impl Fn(&mut Bytes) -> Reading<T>) -> Reading<Vec<T>> {
    (0..get_u32(input)?).map(|_| read(input)).collect()
}

fn put_list<T>(out: &mut BytesMut, items: &[T], put: impl Fn(&mut BytesMut, &T)) {
    put_count(out, items.len());
    items.iter().for_each(|item| put(out, item));
}

fn put_key(out: &mut BytesMut, key: &Bytes) {
    put_bytes(out, key);
}

fn finish<T>(input: &Bytes, read: T) -> Reading<T> {
    if input.is_empty() { Ok(read) } else { Err(DecodeError("bytes follow its end")) }
}

impl Patience {
    fn code(self) -> u8 {
        match self {
            Patience::Waits => 0,
            Patience::Refuses => 1,
            Patience::Skips => 2,
        }
    }

    fn get(input: &mut Bytes) -> Reading<Patience> {
        match get_u8(input)? {
            0 => Ok(Patience::Waits),
            1 => Ok(Patience::Refuses),
            2 => Ok(Patience::Skips),
            _ => Err(DecodeError("the patience is unknown")),
        }
    }
}

impl LockAsk {
    fn get(input: &mut Bytes) -> Reading<LockAsk> {
        Ok(LockAsk {
            member: NodeId(get_u64(input)?),
            session: get_u64(input)?,
            turn: get_u64(input)?,
            is_exclusive: get_flags(input, 1)? == 1,
            patience: Patience::get(input)?,
            enough: get_u32(input)?,
            seen: Timestamp(get_u64(input)?),
            waits: get_list(input, |input| Ok((get_u64(input)?, get_u64(input)?)))?,
            keys: get_list(input, get_bytes)?,
        })
    }

    fn put(&self, out: &mut BytesMut) {
        out.put_u64(self.member.0);
        out.put_u64(self.session);
        out.put_u64(self.turn);
        out.put_u8(self.is_exclusive.into());
        out.put_u8(self.patience.code());
        out.put_u32(self.enough);
        out.put_u64(self.seen.0);
        put_list(out, &self.waits, |out, (waiting, holder)| {
            out.put_u64(*waiting);
            out.put_u64(*holder);
        });
        put_list(out, &self.keys, put_key);
    }
}

impl FreedLocks {
    fn get(input: &mut Bytes) -> Reading<FreedLocks> {
        let (session, turn) = (get_u64(input)?, get_u64(input)?);
        Ok(FreedLocks { session, turn, keys: get_list(input, get_bytes)? })
    }

    fn put(out: &mut BytesMut, freed: &FreedLocks) {
        out.put_u64(freed.session);
        out.put_u64(freed.turn);
        put_list(out, &freed.keys, put_key);
    }
}

impl SessionReport {
    fn get(input: &mut Bytes) -> Reading<SessionReport> {
        let lock = |input: &mut Bytes| Ok((get_bytes(input)?, get_flags(input, 1)? == 1));
        Ok(SessionReport { session: get_u64(input)?, locks: get_list(input, lock)? })
    }

    fn put(out: &mut BytesMut, report: &SessionReport) {
        out.put_u64(report.session);
        put_list(out, &report.locks, |out, (key, is_exclusive)| {
            put_bytes(out, key);
            out.put_u8((*is_exclusive).into());
        });
    }
}

impl LockCall {
    /// Reads a call.
    ///
    /// # Errors
    /// If the bytes are not exactly one.
    pub fn decode(mut bytes: Bytes) -> Result<LockCall, DecodeError> {
        let input = &mut bytes;
        let call = match get_u8(input)? {
            ASK => LockCall::Ask(LockAsk::get(input)?),
            FREE => LockCall::Free(get_list(input, FreedLocks::get)?),
            REPORT => {
                let (term, guard) = (Term(get_u64(input)?), get_u64(input)?);
                LockCall::Report { term, guard, is_whole: get_flags(input, 1)? == 1 }
            }
            WAKE => LockCall::Wake(get_list(input, get_u64)?),
            _ => return Err(DecodeError("the call is unknown")),
        };
        finish(&bytes, call)
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            LockCall::Ask(ask) => {
                out.put_u8(ASK);
                ask.put(&mut out);
            }
            LockCall::Free(freed) => {
                out.put_u8(FREE);
                put_list(&mut out, freed, FreedLocks::put);
            }
            LockCall::Report { term, guard, is_whole } => {
                out.put_u8(REPORT);
                out.put_u64(term.0);
                out.put_u64(*guard);
                out.put_u8((*is_whole).into());
            }
            LockCall::Wake(sessions) => {
                out.put_u8(WAKE);
                put_list(&mut out, sessions, |out, session| out.put_u64(*session));
            }
        }
        out.freeze()
    }
}

impl Given {
    fn get(input: &mut Bytes) -> Reading<Given> {
        let taken = |input: &mut Bytes| Ok((get_u32(input)?, Timestamp(get_u64(input)?)));
        Ok(Given {
            term: Term(get_u64(input)?),
            guard: get_u64(input)?,
            taken: get_list(input, taken)?,
            examined: get_u32(input)?,
            end: match (get_u8(input)?, get_u32(input)?) {
                (WHOLE, _) => GivenEnd::Whole,
                (HELD, place) => GivenEnd::Held(place),
                (DEADLOCK, place) => GivenEnd::Deadlock(place),
                _ => return Err(DecodeError("the end is unknown")),
            },
        })
    }

    fn put(&self, out: &mut BytesMut) {
        out.put_u64(self.term.0);
        out.put_u64(self.guard);
        put_list(out, &self.taken, |out, (place, written)| {
            out.put_u32(*place);
            out.put_u64(written.0);
        });
        out.put_u32(self.examined);
        let (end, place) = match self.end {
            GivenEnd::Whole => (WHOLE, 0),
            GivenEnd::Held(place) => (HELD, place),
            GivenEnd::Deadlock(place) => (DEADLOCK, place),
        };
        out.put_u8(end);
        out.put_u32(place);
    }
}

impl LockAnswer {
    /// Reads an answer.
    ///
    /// # Errors
    /// If the bytes are not exactly one.
    pub fn decode(mut bytes: Bytes) -> Result<LockAnswer, DecodeError> {
        let input = &mut bytes;
        let answer = match get_u8(input)? {
            ELSEWHERE => {
                let leader = get_u64(input)?;
                LockAnswer::Elsewhere((leader != 0).then_some(NodeId(leader)))
            }
            LATER => LockAnswer::Later,
            GIVEN => LockAnswer::Given(Given::get(input)?),
            FREED => LockAnswer::Freed(Term(get_u64(input)?)),
            REPORTED => LockAnswer::Report(get_list(input, SessionReport::get)?),
            DONE => LockAnswer::Done,
            _ => return Err(DecodeError("the answer is unknown")),
        };
        finish(&bytes, answer)
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            LockAnswer::Elsewhere(leader) => {
                out.put_u8(ELSEWHERE);
                out.put_u64(leader.map_or(0, |leader| leader.0));
            }
            LockAnswer::Later => out.put_u8(LATER),
            LockAnswer::Given(given) => {
                out.put_u8(GIVEN);
                given.put(&mut out);
            }
            LockAnswer::Freed(term) => {
                out.put_u8(FREED);
                out.put_u64(term.0);
            }
            LockAnswer::Report(sessions) => {
                out.put_u8(REPORTED);
                put_list(&mut out, sessions, SessionReport::put);
            }
            LockAnswer::Done => out.put_u8(DONE),
        }
        out.freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fmt::Debug;

    fn check<T: Clone + PartialEq + Debug>(
        all: &[T],
        encode: fn(&T) -> Bytes,
        decode: fn(Bytes) -> Reading<T>,
    ) {
        for one in all {
            let bytes = encode(one);
            assert_eq!(decode(bytes.clone()).as_ref(), Ok(one));
            for cut in 0..bytes.len() {
                assert!(decode(bytes.slice(..cut)).is_err(), "{one:?} is cut at {cut}");
            }
            assert!(decode([&bytes[..], b"x"].concat().into()).is_err());
        }
    }

    #[test]
    fn calls_and_answers_survive_the_round_trip() {
        let keys = vec![Bytes::from_static(b"row"), Bytes::new()];
        let ask = LockAsk {
            member: NodeId(1),
            session: 2,
            turn: 3,
            is_exclusive: true,
            patience: Patience::Skips,
            enough: 4,
            seen: Timestamp(5),
            waits: vec![(6, 7)],
            keys: keys.clone(),
        };
        let calls = [
            LockCall::Ask(ask),
            LockCall::Free(vec![FreedLocks { session: 1, turn: 2, keys }]),
            LockCall::Report { term: Term(3), guard: 4, is_whole: true },
            LockCall::Wake(vec![4, 5]),
        ];
        check(&calls, LockCall::encode, LockCall::decode);
        let given = |end| {
            let taken = vec![(0, Timestamp(9))];
            LockAnswer::Given(Given { term: Term(1), guard: 2, taken, examined: 3, end })
        };
        let locks = vec![(Bytes::from_static(b"row"), true)];
        let answers = [
            LockAnswer::Elsewhere(None),
            LockAnswer::Elsewhere(Some(NodeId(7))),
            LockAnswer::Later,
            given(GivenEnd::Whole),
            given(GivenEnd::Held(1)),
            given(GivenEnd::Deadlock(1)),
            LockAnswer::Freed(Term(4)),
            LockAnswer::Report(vec![SessionReport { session: 8, locks }]),
            LockAnswer::Done,
        ];
        check(&answers, LockAnswer::encode, LockAnswer::decode);
    }
}
