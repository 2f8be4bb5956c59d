//! Sequence Call: what a member asks of the counters at the leader of their group.
//!
//! One call carries the requests of all its waiting sessions. Nothing of this is logged.

use bytes::{BufMut, Bytes, BytesMut};
use clocks::NodeId;
use sql_rows::Timestamp;
use store::DecodeError;
use store::codec::{get_bytes, get_flags, get_i64, get_u8, get_u32, get_u64, put_bytes, put_count};

use crate::sequence_row::{NumberBlock, SequenceRow, SequenceState, SequenceSteps, UnusedNumbers};

/// One request to the counter of a sequence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SequenceRequest {
    /// Its object id.
    pub sequence: u32,
    pub action: SequenceAction,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SequenceAction {
    Take {
        count: u32,
        definition: SequenceDefinition,
    },
    /// Must not be sent again after a lost answer: others may have the numbers by then.
    GiveBack(UnusedNumbers),
    Read,
    /// Ends the counter, and has the row say the exact value.
    WriteBack,
}

/// A sequence as a session knows it. The leader needs this to begin a counter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SequenceDefinition {
    pub start: i64,
    pub steps: SequenceSteps,
    /// The key of the row that says so, and when the session has read it.
    pub key: Bytes,
    pub seen: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SequenceAnswer {
    Taken(NumberBlock),
    /// `None`: the sequence has no row yet.
    Reached(Option<SequenceState>),
    Done,
    /// No counter serves the request. The session reads or writes the row in a transaction of its
    /// own, which is always safe, and finds any reason to wait or fail.
    UseRow,
}

/// The requests of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SequenceCall(pub Vec<SequenceRequest>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SequenceReply {
    /// The member does not lead. It may know which one does.
    Elsewhere(Option<NodeId>),
    /// One for each request. `None`: it had no effect, and can be sent again.
    Answers(Vec<Option<SequenceAnswer>>),
}

const TAKE: u8 = 1;
const GIVE_BACK: u8 = 2;
const READ: u8 = 3;
const WRITE_BACK: u8 = 4;

const ELSEWHERE: u8 = 1;
const ANSWERS: u8 = 2;

const LATER: u8 = 0;
const TAKEN: u8 = 1;
const REACHED: u8 = 2;
const UNUSED: u8 = 3;
const DONE: u8 = 4;
const USE_ROW: u8 = 5;

type Reading<T> = Result<T, DecodeError>;

impl SequenceCall {
    /// The first byte of the call.
    pub const KIND: u8 = 64;

    /// # Errors
    /// It is no such call.
    pub fn decode(mut bytes: Bytes) -> Reading<SequenceCall> {
        let input = &mut bytes;
        if get_u8(input)? != SequenceCall::KIND {
            return Err(DecodeError("it is no call about sequences"));
        }
        let requests = (0..get_u32(input)?).map(|_| get_request(input)).collect::<Reading<_>>()?;
        finish(input, SequenceCall(requests))
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u8(SequenceCall::KIND);
        put_count(&mut out, self.0.len());
        self.0.iter().for_each(|request| put_request(&mut out, request));
        out.freeze()
    }
}

impl SequenceReply {
    /// # Errors
    /// It is no such reply.
    pub fn decode(mut bytes: Bytes) -> Reading<SequenceReply> {
        let input = &mut bytes;
        let reply = match get_u8(input)? {
            ELSEWHERE => {
                SequenceReply::Elsewhere(Some(NodeId(get_u64(input)?)).filter(|id| id.0 != 0))
            }
            ANSWERS => {
                let answers = (0..get_u32(input)?).map(|_| get_answer(input));
                SequenceReply::Answers(answers.collect::<Reading<_>>()?)
            }
            _ => return Err(DecodeError("the kind of the reply is unknown")),
        };
        finish(input, reply)
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            SequenceReply::Elsewhere(leader) => {
                out.put_u8(ELSEWHERE);
                out.put_u64(leader.map_or(0, |leader| leader.0));
            }
            SequenceReply::Answers(answers) => {
                out.put_u8(ANSWERS);
                put_count(&mut out, answers.len());
                answers.iter().for_each(|answer| put_answer(&mut out, *answer));
            }
        }
        out.freeze()
    }
}

fn finish<T>(input: &Bytes, read: T) -> Reading<T> {
    if input.is_empty() { Ok(read) } else { Err(DecodeError("bytes follow its end")) }
}

fn get_request(input: &mut Bytes) -> Reading<SequenceRequest> {
    let sequence = get_u32(input)?;
    let action = match get_u8(input)? {
        TAKE => {
            let (count, start, steps) = (get_u32(input)?, get_i64(input)?, get_steps(input)?);
            let (key, seen) = (get_bytes(input)?, Timestamp(get_u64(input)?));
            let definition = SequenceDefinition { start, steps, key, seen };
            SequenceAction::Take { count, definition }
        }
        GIVE_BACK => {
            let (before, count, last) = (get_row(input)?, get_u32(input)?, get_i64(input)?);
            SequenceAction::GiveBack(UnusedNumbers { before, count, last })
        }
        READ => SequenceAction::Read,
        WRITE_BACK => SequenceAction::WriteBack,
        _ => return Err(DecodeError("the kind of a request is unknown")),
    };
    Ok(SequenceRequest { sequence, action })
}

fn put_request(out: &mut BytesMut, request: &SequenceRequest) {
    out.put_u32(request.sequence);
    match &request.action {
        SequenceAction::Take { count, definition } => {
            out.put_u8(TAKE);
            out.put_u32(*count);
            out.put_i64(definition.start);
            put_steps(out, definition.steps);
            put_bytes(out, &definition.key);
            out.put_u64(definition.seen.0);
        }
        SequenceAction::GiveBack(unused) => {
            out.put_u8(GIVE_BACK);
            put_row(out, unused.before);
            out.put_u32(unused.count);
            out.put_i64(unused.last);
        }
        SequenceAction::Read => out.put_u8(READ),
        SequenceAction::WriteBack => out.put_u8(WRITE_BACK),
    }
}

fn get_answer(input: &mut Bytes) -> Reading<Option<SequenceAnswer>> {
    Ok(Some(match get_u8(input)? {
        LATER => return Ok(None),
        TAKEN => {
            let (steps, before, count) = (get_steps(input)?, get_row(input)?, get_u32(input)?);
            SequenceAnswer::Taken(NumberBlock { steps, before, count })
        }
        REACHED => SequenceAnswer::Reached(Some(get_state(input)?)),
        UNUSED => SequenceAnswer::Reached(None),
        DONE => SequenceAnswer::Done,
        USE_ROW => SequenceAnswer::UseRow,
        _ => return Err(DecodeError("the kind of an answer is unknown")),
    }))
}

fn put_answer(out: &mut BytesMut, answer: Option<SequenceAnswer>) {
    match answer {
        None => out.put_u8(LATER),
        Some(SequenceAnswer::Taken(block)) => {
            out.put_u8(TAKEN);
            put_steps(out, block.steps);
            put_row(out, block.before);
            out.put_u32(block.count);
        }
        Some(SequenceAnswer::Reached(Some(state))) => {
            out.put_u8(REACHED);
            put_state(out, state);
        }
        Some(SequenceAnswer::Reached(None)) => out.put_u8(UNUSED),
        Some(SequenceAnswer::Done) => out.put_u8(DONE),
        Some(SequenceAnswer::UseRow) => out.put_u8(USE_ROW),
    }
}

fn get_steps(input: &mut Bytes) -> Reading<SequenceSteps> {
    let (increment, least, greatest) = (get_i64(input)?, get_i64(input)?, get_i64(input)?);
    Ok(SequenceSteps { increment, least, greatest, cycle: get_flags(input, 1)? == 1 })
}

fn put_steps(out: &mut BytesMut, steps: SequenceSteps) {
    [steps.increment, steps.least, steps.greatest].into_iter().for_each(|one| out.put_i64(one));
    out.put_u8(steps.cycle.into());
}

fn get_state(input: &mut Bytes) -> Reading<SequenceState> {
    Ok(SequenceState { last: get_i64(input)?, called: get_flags(input, 1)? == 1 })
}

fn put_state(out: &mut BytesMut, state: SequenceState) {
    out.put_i64(state.last);
    out.put_u8(state.called.into());
}

fn get_row(input: &mut Bytes) -> Reading<SequenceRow> {
    Ok(SequenceRow { state: get_state(input)?, epoch: get_i64(input)? })
}

fn put_row(out: &mut BytesMut, row: SequenceRow) {
    put_state(out, row.state);
    out.put_i64(row.epoch);
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fmt::Debug;

    fn check<T: PartialEq + Debug>(one: &T, bytes: &Bytes, decode: fn(Bytes) -> Reading<T>) {
        assert_eq!(decode(bytes.clone()).as_ref(), Ok(one));
        assert!((0..bytes.len()).all(|cut| decode(bytes.slice(..cut)).is_err()));
        assert!(decode([&bytes[..], b"x"].concat().into()).is_err());
    }

    #[test]
    fn calls_and_replies_survive_the_round_trip() {
        let steps = SequenceSteps { increment: -2, least: i64::MIN, greatest: 7, cycle: true };
        let before = SequenceRow { state: SequenceState { last: -3, called: true }, epoch: 11 };
        let key = Bytes::from_static(b"key");
        let definition = SequenceDefinition { start: 5, steps, key, seen: Timestamp(13) };
        let actions = [
            SequenceAction::Take { count: 4, definition },
            SequenceAction::GiveBack(UnusedNumbers { before, count: 2, last: -7 }),
            SequenceAction::Read,
            SequenceAction::WriteBack,
        ];
        let call =
            SequenceCall(actions.map(|action| SequenceRequest { sequence: 9, action }).into());
        check(&call, &call.encode(), SequenceCall::decode);
        let answers = [
            SequenceAnswer::Taken(NumberBlock { steps, before, count: 4 }),
            SequenceAnswer::Reached(Some(before.state)),
            SequenceAnswer::Reached(None),
            SequenceAnswer::Done,
            SequenceAnswer::UseRow,
        ];
        for reply in [
            SequenceReply::Answers(answers.map(Some).into_iter().chain([None]).collect()),
            SequenceReply::Elsewhere(Some(NodeId(3))),
            SequenceReply::Elsewhere(None),
        ] {
            check(&reply, &reply.encode(), SequenceReply::decode);
        }
    }
}
