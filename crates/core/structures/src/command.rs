//! What members send to the leader, and what the leader logs (docs/internals/formats.md, Commands).

use crate::limits::DECISION_BYTES;
use crate::space::Space;
use bytes::{BufMut, Bytes, BytesMut};
use store::codec::{get_bytes, get_flags, get_u8, get_u32, get_u64, put_bytes, put_count};
use store::{DecodeError, KEY_BYTES_MAX, Needs, PREFIX_LENGTH, Proposable, TypedCommand};

const REQUEST: u8 = 110;
const DECISION: u8 = 111;

const TAKES_SPACE: u8 = 1;
const IS_REPETITION: u8 = 2;

/// From this feature level on, members have groups of this kind.
const FEATURE_LEVEL: u32 = 3;
/// From this one on, leaders know the mark of a repetition.
const REPETITION_FEATURE_LEVEL: u32 = 5;

/// What a client wants, for the leader to decide. It is never logged itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request {
    /// Whether it may make the state grow.
    pub takes_space: bool,
    /// Only the decider reads it. An empty one asks for the deletion of expired keys.
    pub body: Bytes,
}

/// A request that a leader had when it ended or hung, on its way to the next one.
#[derive(Debug)]
pub(crate) struct Repetition(pub(crate) Request);

/// The new value of a record; `None` deletes it. The first byte of the name is its [`Space`].
pub type Change = (Bytes, Option<Bytes>);

/// What the leader has decided on a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// See [`crate::Progress`].
    pub round: u64,
    pub number: u64,
    /// The group's time.
    pub time_ms: u64,
    pub changes: Vec<Change>,
    /// For the client.
    pub answer: Bytes,
}

/// What became of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The decision is applied. This is its answer.
    Done(Bytes),
    /// Nothing has happened, since an earlier decision was lost. The request can be sent again.
    Lost,
}

impl Request {
    fn decode(mut input: Bytes) -> Result<Request, DecodeError> {
        let takes_space = get_flags(&mut input, TAKES_SPACE | IS_REPETITION)? & TAKES_SPACE != 0;
        Ok(Request { takes_space, body: input })
    }

    fn encode_with(&self, flags: u8, out: &mut BytesMut) {
        out.put_u8(REQUEST);
        out.put_u8(flags | (u8::from(self.takes_space) * TAKES_SPACE));
        out.put_slice(&self.body);
    }
}

impl Proposable for Request {
    fn encode(&self, out: &mut BytesMut) {
        self.encode_with(0, out);
    }

    fn weight(&self) -> usize {
        2 + self.body.len()
    }

    fn needs(&self) -> Needs {
        let takes_space = self.takes_space;
        Needs { feature_level: FEATURE_LEVEL, takes_space, is_leaders: false }
    }
}

impl Proposable for Repetition {
    fn encode(&self, out: &mut BytesMut) {
        self.0.encode_with(IS_REPETITION, out);
    }

    fn weight(&self) -> usize {
        self.0.weight()
    }

    fn needs(&self) -> Needs {
        Needs { feature_level: REPETITION_FEATURE_LEVEL, ..self.0.needs() }
    }
}

/// Whether an encoded command is a [`Repetition`].
pub(crate) fn is_repetition(command: &[u8]) -> bool {
    matches!(command, [REQUEST, flags, ..] if flags & IS_REPETITION != 0)
}

impl TypedCommand for Request {
    type Answer = Outcome;
}

impl Decision {
    /// The bytes that the log holds.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(self.weight());
        out.put_u8(DECISION);
        out.put_u64(self.round);
        out.put_u64(self.number);
        out.put_u64(self.time_ms);
        put_bytes(&mut out, &self.answer);
        put_count(&mut out, self.changes.len());
        for (name, value) in &self.changes {
            put_bytes(&mut out, name);
            out.put_u8(u8::from(value.is_some()));
            if let Some(value) = value {
                put_bytes(&mut out, value);
            }
        }
        out.freeze()
    }

    /// Bytes of the encoded decision.
    #[must_use]
    pub fn weight(&self) -> usize {
        let value = |value: &Option<Bytes>| value.as_ref().map_or(0, |value| 4 + value.len());
        let changes = self.changes.iter().map(|(name, new)| 5 + name.len() + value(new));
        33 + self.answer.len() + changes.sum::<usize>()
    }

    /// Whether a log entry can hold it, and the engine all its records.
    #[must_use]
    pub fn fits(&self) -> bool {
        let has_key = |(name, _): &Change| name.len() + PREFIX_LENGTH - 1 <= KEY_BYTES_MAX;
        self.weight() <= DECISION_BYTES && self.changes.iter().all(has_key)
    }

    fn decode(mut input: Bytes) -> Result<Decision, DecodeError> {
        let input = &mut input;
        let (round, number, time_ms) = (get_u64(input)?, get_u64(input)?, get_u64(input)?);
        let (answer, count) = (get_bytes(input)?, get_u32(input)?);
        let mut changes = Vec::new();
        for _ in 0..count {
            let name = get_bytes(input)?;
            Space::of(&name)?;
            let value = match get_flags(input, 1)? {
                0 => None,
                _ => Some(get_bytes(input)?),
            };
            changes.push((name, value));
        }
        if !input.is_empty() {
            return Err(DecodeError("bytes follow its end"));
        }
        Ok(Decision { round, number, time_ms, changes, answer })
    }
}

/// A command of this kind, as it arrives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    Request(Request),
    Decision(Decision),
}

impl Command {
    /// Reads an encoded command.
    ///
    /// # Errors
    /// If it is none of this kind.
    pub fn decode(mut input: Bytes) -> Result<Command, DecodeError> {
        match get_u8(&mut input)? {
            REQUEST => Request::decode(input).map(Command::Request),
            DECISION => Decision::decode(input).map(Command::Decision),
            _ => Err(DecodeError("a command of data structures is unknown")),
        }
    }

    pub(crate) fn needs(&self) -> Needs {
        match self {
            Command::Request(request) => request.needs(),
            Command::Decision(_) => {
                Needs { feature_level: FEATURE_LEVEL, takes_space: true, is_leaders: true }
            }
        }
    }
}

impl Outcome {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            Outcome::Lost => out.put_u8(0),
            Outcome::Done(answer) => {
                out.put_u8(1);
                out.put_slice(answer);
            }
        }
        out.freeze()
    }

    pub(crate) fn decode(mut input: Bytes) -> Result<Outcome, DecodeError> {
        match (get_u8(&mut input)?, input.is_empty()) {
            (0, true) => Ok(Outcome::Lost),
            (1, _) => Ok(Outcome::Done(input)),
            _ => Err(DecodeError("an outcome is unknown")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn decisions_are_read_as_written_and_anything_else_is_no_panic(
            numbers: (u64, u64, u64),
            answer: Vec<u8>,
            changes: Vec<(Vec<u8>, Option<Vec<u8>>)>,
            noise: Vec<u8>,
        ) {
            let space = [Space::Keys as u8, 0, 0, 0, 7];
            let named = |name: Vec<u8>| Bytes::from([&space[..], &name].concat());
            let changes = changes.into_iter();
            let changes = changes.map(|(name, value)| (named(name), value.map(Bytes::from)));
            let (round, number, time_ms) = numbers;
            let (changes, answer) = (changes.collect(), answer.into());
            let decision = Decision { round, number, time_ms, changes, answer };
            let bytes = decision.encode();
            prop_assert_eq!(bytes.len(), decision.weight());
            let Ok(Command::Decision(read)) = Command::decode(bytes) else { panic!("it is one") };
            prop_assert_eq!(read, decision);
            drop(Command::decode(noise.clone().into()));
            drop(Outcome::decode(noise.into()));
        }
    }
}
