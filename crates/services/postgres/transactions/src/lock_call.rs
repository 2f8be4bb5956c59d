//! Lock Call: what members say to each other about the locks of their sessions.
//!
//! The leader of the first group with rows knows them all (`lock_keeper`). Nothing of this is
//! logged. docs/internals/formats.md lists the fields.

use bytes::{BufMut, Bytes, BytesMut};
use clocks::{LogIndex, NodeId, Term};
use sql_rows::Timestamp;
use store::DecodeError;
use store::codec::{get_bytes, get_flags, get_u8, get_u32, get_u64, put_bytes, put_count};

use crate::delegations::{Delegation, Extent, Grant, Recall};
use crate::lock_names::{LockMode, Scope, WantedLock};

/// What a session does about a lock that others have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitPolicy {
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
    /// The member knows delegations, as all do from feature level 6. Otherwise its locks are all
    /// shared or all exclusive.
    pub delegates: bool,
    /// The answer should have a read index. From feature level 7.
    pub wants_index: bool,
    pub wait_policy: WaitPolicy,
    /// How many locks it needs, if it skips some.
    pub enough: u32,
    /// A session that skips rows skips also those that were changed after this.
    pub seen: Timestamp,
    /// Which of the member's sessions wait for which, for locks that only the member knows.
    pub waits: Vec<(u64, u64)>,
    /// In the order in which it wants them.
    pub locks: Vec<WantedLock>,
}

/// Locks that a session does not need any more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FreedLocks {
    pub session: u64,
    pub turn: u64,
    pub keys: Vec<Bytes>,
}

/// Locks that end with a commit which is under way. From feature level 7.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitNotice {
    pub freed: FreedLocks,
    /// One of the locked rows, which the commit writes …
    pub row: Bytes,
    /// … and which has no version after this timestamp until then.
    pub since: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockCall {
    /// To the leader.
    Ask(LockAsk),
    /// To the leader.
    Free(Vec<FreedLocks>),
    /// To the leader.
    FreeWithCommit(CommitNotice),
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
    /// From the leader of this term: the member has to hand over locks that it has given.
    Recall { term: Term, guard: u64, recall: Recall },
    /// From the leader: which of these rows has an open transaction of the member changed?
    OpenChanges(Vec<Bytes>),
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
    pub grant: Option<Grant>,
    /// A read index of the first group, confirmed after the locks were given.
    pub index: Option<LogIndex>,
    /// Is unknown below feature level 8.
    pub granted: GrantTime,
}

/// When locks were given, among the timestamps of commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GrantTime {
    /// No earlier holder has committed later, and no snapshot from now on is older.
    At(Timestamp),
    /// Only the next snapshot is sure to have the commits of all earlier holders.
    Unknown,
}

impl Default for GrantTime {
    fn default() -> GrantTime {
        GrantTime::At(Timestamp(0))
    }
}

/// The answer to a [`Recall`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Handover {
    /// The sessions held these locks in this turn of their member.
    pub turn: u64,
    pub sessions: Vec<SessionReport>,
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
    /// The leader has yet to learn from members which locks they have.
    Later,
    Given(Given),
    /// The leader of this term has freed them.
    Freed(Term),
    Report(Vec<SessionReport>),
    Done,
    HandedOver(Handover),
    OpenChanges(Vec<Bytes>),
}

/// The storage of the guards. Its rows stay in the first group.
pub const GUARD_STORAGE: u32 = 10;

/// The row that changes before the locks of a silent member are freed. Transactions that depend on
/// such locks alone check that it is still the same.
#[must_use]
pub fn guard_key(member: NodeId) -> Bytes {
    [&GUARD_STORAGE.to_be_bytes()[..], &member.0.to_be_bytes()].concat().into()
}

const ASK: u8 = 1;
const FREE: u8 = 2;
const REPORT: u8 = 3;
const WAKE: u8 = 4;
const ASK_OF_DELEGATE: u8 = 5;
const RECALL: u8 = 6;
const OPEN_CHANGES: u8 = 7;
const ASK_FOR_INDEX: u8 = 8;
const FREE_WITH_COMMIT: u8 = 9;

const ELSEWHERE: u8 = 1;
const LATER: u8 = 2;
const GIVEN: u8 = 3;
const FREED: u8 = 4;
const REPORTED: u8 = 5;
const DONE: u8 = 6;
const GIVEN_WITH_GRANT: u8 = 7;
const HANDED_OVER: u8 = 8;
const CHANGED: u8 = 9;
const GIVEN_WITH_INDEX: u8 = 10;
const GIVEN_WITH_BOTH: u8 = 11;
/// Added to the four tags of [`Given`] if it ends with its time.
const WITH_TIME: u8 = 128;
const GIVEN_TAGS: [u8; 4] = [GIVEN, GIVEN_WITH_GRANT, GIVEN_WITH_INDEX, GIVEN_WITH_BOTH];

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

impl WaitPolicy {
    fn code(self) -> u8 {
        match self {
            WaitPolicy::Waits => 0,
            WaitPolicy::Refuses => 1,
            WaitPolicy::Skips => 2,
        }
    }

    fn get(input: &mut Bytes) -> Reading<WaitPolicy> {
        match get_u8(input)? {
            0 => Ok(WaitPolicy::Waits),
            1 => Ok(WaitPolicy::Refuses),
            2 => Ok(WaitPolicy::Skips),
            _ => Err(DecodeError("the wait policy is unknown")),
        }
    }
}

fn get_mode(input: &mut Bytes) -> Reading<LockMode> {
    match get_u8(input)? {
        0 => Ok(LockMode::Shared),
        1 => Ok(LockMode::Exclusive),
        2 => Ok(LockMode::WithKeys),
        3 => Ok(LockMode::WaitOnly),
        _ => Err(DecodeError("the mode is unknown")),
    }
}

fn put_mode(out: &mut BytesMut, mode: LockMode) {
    out.put_u8(match mode {
        LockMode::Shared => 0,
        LockMode::Exclusive => 1,
        LockMode::WithKeys => 2,
        LockMode::WaitOnly => 3,
    });
}

fn get_scope(input: &mut Bytes) -> Reading<Scope> {
    let (is_table, number) = (get_flags(input, 1)? == 1, get_u32(input)?);
    Ok(if is_table { Scope::Table(number) } else { Scope::Rows(number) })
}

fn put_scope(out: &mut BytesMut, scope: &Scope) {
    let (Scope::Rows(number) | Scope::Table(number)) = scope;
    out.put_u8(matches!(scope, Scope::Table(_)).into());
    out.put_u32(*number);
}

fn get_grant(input: &mut Bytes) -> Reading<Grant> {
    let delegation = |input: &mut Bytes| match get_u8(input)? {
        0 => Ok(Delegation::One(get_scope(input)?, Extent::Shared)),
        1 => Ok(Delegation::One(get_scope(input)?, Extent::All)),
        2 => Ok(Delegation::Everything),
        _ => Err(DecodeError("the delegation is unknown")),
    };
    Ok(Grant { serial: get_u64(input)?, delegations: get_list(input, delegation)? })
}

fn put_grant(out: &mut BytesMut, grant: &Grant) {
    out.put_u64(grant.serial);
    put_list(out, &grant.delegations, |out, delegation| match delegation {
        Delegation::One(scope, extent) => {
            out.put_u8((*extent == Extent::All).into());
            put_scope(out, scope);
        }
        Delegation::Everything => out.put_u8(2),
    });
}

fn get_recall(input: &mut Bytes) -> Reading<Recall> {
    let (serial, is_listed) = (get_u64(input)?, get_flags(input, 1)? == 1);
    let scopes = is_listed.then(|| get_list(input, get_scope)).transpose()?;
    Ok(Recall { serial, scopes: scopes.map(|scopes| scopes.into_iter().collect()) })
}

fn put_recall(out: &mut BytesMut, recall: &Recall) {
    out.put_u64(recall.serial);
    out.put_u8(recall.scopes.is_some().into());
    if let Some(scopes) = &recall.scopes {
        put_count(out, scopes.len());
        scopes.iter().for_each(|scope| put_scope(out, scope));
    }
}

impl LockAsk {
    fn get(input: &mut Bytes, tag: u8) -> Reading<LockAsk> {
        let (delegates, wants_index) = (tag != ASK, tag == ASK_FOR_INDEX);
        let (member, session, turn) = (NodeId(get_u64(input)?), get_u64(input)?, get_u64(input)?);
        let of_all = (!delegates).then(|| get_mode(input)).transpose()?;
        let lock = |input: &mut Bytes| {
            let key = get_bytes(input)?;
            Ok(WantedLock { key, mode: of_all.map_or_else(|| get_mode(input), Ok)? })
        };
        Ok(LockAsk {
            member,
            session,
            turn,
            delegates,
            wants_index,
            wait_policy: WaitPolicy::get(input)?,
            enough: get_u32(input)?,
            seen: Timestamp(get_u64(input)?),
            waits: get_list(input, |input| Ok((get_u64(input)?, get_u64(input)?)))?,
            locks: get_list(input, lock)?,
        })
    }

    fn put(&self, out: &mut BytesMut) {
        out.put_u64(self.member.0);
        out.put_u64(self.session);
        out.put_u64(self.turn);
        if !self.delegates {
            out.put_u8(self.locks.iter().any(|lock| lock.mode.is_exclusive()).into());
        }
        out.put_u8(self.wait_policy.code());
        out.put_u32(self.enough);
        out.put_u64(self.seen.0);
        put_list(out, &self.waits, |out, (waiting, holder)| {
            out.put_u64(*waiting);
            out.put_u64(*holder);
        });
        put_list(out, &self.locks, |out, lock| {
            put_key(out, &lock.key);
            if self.delegates {
                put_mode(out, lock.mode);
            }
        });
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
            tag @ (ASK | ASK_OF_DELEGATE | ASK_FOR_INDEX) => {
                LockCall::Ask(LockAsk::get(input, tag)?)
            }
            FREE_WITH_COMMIT => {
                let (freed, row) = (FreedLocks::get(input)?, get_bytes(input)?);
                let since = Timestamp(get_u64(input)?);
                LockCall::FreeWithCommit(CommitNotice { freed, row, since })
            }
            FREE => LockCall::Free(get_list(input, FreedLocks::get)?),
            REPORT => {
                let (term, guard) = (Term(get_u64(input)?), get_u64(input)?);
                LockCall::Report { term, guard, is_whole: get_flags(input, 1)? == 1 }
            }
            WAKE => LockCall::Wake(get_list(input, get_u64)?),
            RECALL => {
                let (term, guard) = (Term(get_u64(input)?), get_u64(input)?);
                LockCall::Recall { term, guard, recall: get_recall(input)? }
            }
            OPEN_CHANGES => LockCall::OpenChanges(get_list(input, get_bytes)?),
            _ => return Err(DecodeError("the call is unknown")),
        };
        finish(&bytes, call)
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            LockCall::Ask(ask) => {
                out.put_u8(match (ask.delegates, ask.wants_index) {
                    (false, _) => ASK,
                    (true, false) => ASK_OF_DELEGATE,
                    (true, true) => ASK_FOR_INDEX,
                });
                ask.put(&mut out);
            }
            LockCall::FreeWithCommit(CommitNotice { freed, row, since }) => {
                out.put_u8(FREE_WITH_COMMIT);
                FreedLocks::put(&mut out, freed);
                put_key(&mut out, row);
                out.put_u64(since.0);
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
            LockCall::Recall { term, guard, recall } => {
                out.put_u8(RECALL);
                out.put_u64(term.0);
                out.put_u64(*guard);
                put_recall(&mut out, recall);
            }
            LockCall::OpenChanges(rows) => {
                out.put_u8(OPEN_CHANGES);
                put_list(&mut out, rows, put_key);
            }
        }
        out.freeze()
    }
}

impl Given {
    fn get(input: &mut Bytes, tag: u8) -> Reading<Given> {
        let (has_time, tag) = (tag & WITH_TIME != 0, tag & !WITH_TIME);
        let has_grant = matches!(tag, GIVEN_WITH_GRANT | GIVEN_WITH_BOTH);
        let has_index = matches!(tag, GIVEN_WITH_INDEX | GIVEN_WITH_BOTH);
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
            grant: has_grant.then(|| get_grant(input)).transpose()?,
            index: has_index.then(|| get_u64(input)).transpose()?,
            granted: match has_time {
                true => GrantTime::At(Timestamp(get_u64(input)?)),
                false => GrantTime::Unknown,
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
        self.grant.iter().for_each(|grant| put_grant(out, grant));
        self.index.iter().for_each(|index| out.put_u64(*index));
        if let GrantTime::At(at) = self.granted {
            out.put_u64(at.0);
        }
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
            tag if GIVEN_TAGS.contains(&(tag & !WITH_TIME)) => {
                LockAnswer::Given(Given::get(input, tag)?)
            }
            FREED => LockAnswer::Freed(Term(get_u64(input)?)),
            REPORTED => LockAnswer::Report(get_list(input, SessionReport::get)?),
            DONE => LockAnswer::Done,
            HANDED_OVER => {
                let (turn, sessions) = (get_u64(input)?, get_list(input, SessionReport::get)?);
                LockAnswer::HandedOver(Handover { turn, sessions })
            }
            CHANGED => LockAnswer::OpenChanges(get_list(input, get_bytes)?),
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
                let tag = match (&given.grant, given.index) {
                    (None, None) => GIVEN,
                    (Some(_), None) => GIVEN_WITH_GRANT,
                    (None, Some(_)) => GIVEN_WITH_INDEX,
                    (Some(_), Some(_)) => GIVEN_WITH_BOTH,
                };
                out.put_u8(if given.granted == GrantTime::Unknown { tag } else { tag | WITH_TIME });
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
            LockAnswer::HandedOver(Handover { turn, sessions }) => {
                out.put_u8(HANDED_OVER);
                out.put_u64(*turn);
                put_list(&mut out, sessions, SessionReport::put);
            }
            LockAnswer::OpenChanges(rows) => {
                out.put_u8(CHANGED);
                put_list(&mut out, rows, put_key);
            }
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
    fn calls_survive_the_round_trip() {
        let keys = vec![Bytes::from_static(b"row"), Bytes::new()];
        let wanted = |key: &Bytes, mode| WantedLock { key: key.clone(), mode };
        let ask = LockAsk {
            member: NodeId(1),
            session: 2,
            turn: 3,
            delegates: false,
            wants_index: false,
            wait_policy: WaitPolicy::Skips,
            enough: 4,
            seen: Timestamp(5),
            waits: vec![(6, 7)],
            locks: keys.iter().map(|key| wanted(key, LockMode::Exclusive)).collect(),
        };
        let modes = [LockMode::WithKeys, LockMode::Shared, LockMode::WaitOnly];
        let locks = modes.map(|mode| wanted(&keys[0], mode)).into();
        let recall = |scopes| LockCall::Recall {
            term: Term(1),
            guard: 2,
            recall: Recall { serial: 3, scopes },
        };
        let calls = [
            LockCall::Ask(LockAsk { delegates: true, locks, ..ask.clone() }),
            LockCall::Ask(LockAsk { delegates: true, wants_index: true, ..ask.clone() }),
            LockCall::FreeWithCommit(CommitNotice {
                freed: FreedLocks { session: 1, turn: 2, keys: keys.clone() },
                row: keys[0].clone(),
                since: Timestamp(3),
            }),
            recall(None),
            recall(Some([Scope::Rows(4), Scope::Table(4)].into())),
            LockCall::Ask(ask),
            LockCall::OpenChanges(keys.clone()),
            LockCall::Free(vec![FreedLocks { session: 1, turn: 2, keys }]),
            LockCall::Report { term: Term(3), guard: 4, is_whole: true },
            LockCall::Wake(vec![4, 5]),
        ];
        check(&calls, LockCall::encode, LockCall::decode);
    }

    #[test]
    fn answers_survive_the_round_trip() {
        let dated = |end, grant, index, granted| {
            let taken = vec![(0, Timestamp(9))];
            LockAnswer::Given(Given {
                term: Term(1),
                guard: 2,
                taken,
                examined: 3,
                end,
                grant,
                index,
                granted,
            })
        };
        let given = |end, grant, index| dated(end, grant, index, GrantTime::Unknown);
        let locks = vec![(Bytes::from_static(b"row"), true)];
        let sessions = vec![SessionReport { session: 8, locks }];
        let delegations = vec![
            Delegation::Everything,
            Delegation::One(Scope::Rows(5), Extent::All),
            Delegation::One(Scope::Table(6), Extent::Shared),
        ];
        let grant = Some(Grant { serial: 1, delegations });
        let answers = [
            LockAnswer::Elsewhere(None),
            LockAnswer::Elsewhere(Some(NodeId(7))),
            LockAnswer::Later,
            given(GivenEnd::Whole, grant.clone(), None),
            dated(GivenEnd::Whole, grant.clone(), Some(4), GrantTime::At(Timestamp(6))),
            dated(GivenEnd::Whole, None, None, GrantTime::default()),
            given(GivenEnd::Whole, grant, Some(4)),
            given(GivenEnd::Held(1), None, Some(4)),
            given(GivenEnd::Deadlock(1), None, None),
            LockAnswer::HandedOver(Handover { turn: 9, sessions: sessions.clone() }),
            LockAnswer::Freed(Term(4)),
            LockAnswer::Report(sessions),
            LockAnswer::Done,
            LockAnswer::OpenChanges(vec![Bytes::from_static(b"row")]),
        ];
        check(&answers, LockAnswer::encode, LockAnswer::decode);
    }
}
