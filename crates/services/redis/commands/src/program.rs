//! Program: calls that run together, as a member sends them to the leader.

pub(crate) mod pipeline;

use crate::answer::Answer;
use crate::command_table::named;
use bytes::{BufMut, Bytes, BytesMut};
use store::DecodeError;
use store::codec::{get_bytes, get_u8, get_u32, get_u64, put_bytes, put_count};

const VERSION: u8 = 1;
/// In its place: the id of a client and a program follow.
const WITH_ORIGIN: u8 = 2;

/// A command with its arguments.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Call {
    /// As clients choose it. With [`Call::CONFINED`], a script may use no other.
    pub database: u8,
    /// The command's name first.
    pub arguments: Vec<Bytes>,
}

/// A key of WATCH, with the state in which the client has seen it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watched {
    pub database: u8,
    pub key: Bytes,
    /// When it was changed last. 0: it did not exist.
    pub stamp: u64,
    /// The last decision that the client's member had applied.
    pub seen: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Program {
    /// The wall clock of the member that the client talks to, in milliseconds. It only turns dates
    /// into durations.
    pub wall_ms: u64,
    /// Nothing is done if one of these keys has changed.
    pub watched: Vec<Watched>,
    pub calls: Vec<Call>,
}

impl Program {
    /// Encodes the program with these fields.
    #[must_use]
    pub fn encode(wall_ms: u64, watched: &[Watched], calls: &[Call]) -> Bytes {
        let mut out = head(wall_ms, watched, calls.iter().map(Call::weight).sum());
        put_count(&mut out, calls.len());
        calls.iter().for_each(|call| call.encode(&mut out));
        out.freeze()
    }

    /// Adds the id of its client to an encoded program. See [`crate::Message::origin`]. Leaders
    /// know this from [`crate::limits::WAITERS_FEATURE_LEVEL`] on.
    #[must_use]
    pub fn with_origin(client: u64, program: &[u8]) -> Bytes {
        [&[WITH_ORIGIN][..], &client.to_be_bytes(), program].concat().into()
    }

    /// Takes that id from the start of a program.
    pub(crate) fn take_origin(input: &mut Bytes) -> Option<u64> {
        let client = u64::from_be_bytes(*input.strip_prefix(&[WITH_ORIGIN])?.first_chunk()?);
        *input = input.slice(1 + size_of::<u64>()..);
        Some(client)
    }

    pub(crate) fn decode(mut input: Bytes) -> Result<Program, DecodeError> {
        let input = &mut input;
        if get_u8(input)? != VERSION {
            return Err(DecodeError("its version is unknown"));
        }
        let (wall_ms, mut watched, mut calls) = (get_u64(input)?, Vec::new(), Vec::new());
        for _ in 0..get_u32(input)? {
            let (database, key) = (get_u8(input)?, get_bytes(input)?);
            let (stamp, seen) = (get_u64(input)?, get_u64(input)?);
            watched.push(Watched { database, key, stamp, seen });
        }
        for _ in 0..get_u32(input)? {
            let (database, count) = (get_u8(input)?, get_u32(input)?);
            let arguments = (0..count).map(|_| get_bytes(input));
            calls.push(Call { database, arguments: arguments.collect::<Result<_, _>>()? });
        }
        let is_whole = input.is_empty() && calls.iter().all(|call| !call.arguments.is_empty());
        if is_whole {
            Ok(Program { wall_ms, watched, calls })
        } else {
            Err(DecodeError("it is cut"))
        }
    }
}

/// Encodes a program without watched keys, while its calls arrive.
#[derive(Debug, Default)]
pub struct ProgramWriter {
    encoded: BytesMut,
    calls: usize,
}

impl ProgramWriter {
    pub fn add(&mut self, calls: &[Call]) {
        calls.iter().for_each(|call| call.encode(&mut self.encoded));
        self.calls += calls.len();
    }

    /// The sum of [`Call::weight`].
    #[must_use]
    pub fn weight(&self) -> usize {
        self.encoded.len()
    }

    /// What [`Program::encode`] makes of all calls.
    #[must_use]
    pub fn finish(self, wall_ms: u64) -> Bytes {
        let mut out = head(wall_ms, &[], self.encoded.len());
        put_count(&mut out, self.calls);
        out.put_slice(&self.encoded);
        out.freeze()
    }
}

/// What a program has before its calls, with room for so many bytes of these.
fn head(wall_ms: u64, watched: &[Watched], call_bytes: usize) -> BytesMut {
    let watched_bytes = watched.iter().map(|watched| 21 + watched.key.len()).sum::<usize>();
    let mut out = BytesMut::with_capacity(17 + watched_bytes + call_bytes);
    out.put_u8(VERSION);
    out.put_u64(wall_ms);
    put_count(&mut out, watched.len());
    for Watched { database, key, stamp, seen } in watched {
        out.put_u8(*database);
        put_bytes(&mut out, key);
        out.put_u64(*stamp);
        out.put_u64(*seen);
    }
    out
}

impl AsRef<Call> for Call {
    fn as_ref(&self) -> &Call {
        self
    }
}

impl Call {
    /// Added to the database.
    pub const CONFINED: u8 = 1 << 7;

    /// The database without the mark for scripts.
    #[must_use]
    pub fn index(&self) -> u8 {
        self.database & !Call::CONFINED
    }

    /// Whether it changes nothing, so that it can run on any member.
    #[must_use]
    pub fn only_reads(&self) -> bool {
        let found = self.arguments.first().and_then(|name| named(name));
        found.is_some_and(|command| command.only_reads(&self.arguments))
    }

    /// Two calls that do the same one after the other, if their answers can be added up.
    #[must_use]
    pub fn halves(&self) -> Option<[Call; 2]> {
        let (name, keys) = self.arguments.split_first()?;
        let is_divisible = named(name)?.is_divisible;
        let half = |keys: &[Bytes]| {
            let arguments = std::iter::once(name).chain(keys).cloned().collect();
            Call { database: self.database, arguments }
        };
        let (first, last) = keys.split_at(keys.len() / 2);
        (is_divisible && !first.is_empty()).then(|| [half(first), half(last)])
    }

    /// Bytes of the encoded call.
    #[must_use]
    pub fn weight(&self) -> usize {
        5 + self.arguments.iter().map(|argument| 4 + argument.len()).sum::<usize>()
    }

    fn encode(&self, out: &mut BytesMut) {
        out.put_u8(self.database);
        put_count(out, self.arguments.len());
        self.arguments.iter().for_each(|argument| put_bytes(out, argument));
    }
}

/// What came of a program.
#[derive(Clone, Debug, PartialEq)]
pub enum Ending {
    /// An answer for each call.
    Done(Vec<Answer>),
    /// A watched key has changed.
    Changed,
    /// Nothing was done, since a watched key may have come and gone longer ago than the leader
    /// knows.
    Unsure,
    /// Nothing was done, since the results are too large for one log entry.
    TooLarge,
}

const DONE: u8 = 1;
const CHANGED: u8 = 2;
const TOO_LARGE: u8 = 3;
const UNSURE: u8 = 1;

impl Ending {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            Ending::Done(answers) => {
                out.put_u8(DONE);
                put_count(&mut out, answers.len());
                answers.iter().for_each(|answer| answer.encode(&mut out));
            }
            Ending::Changed => out.put_u8(CHANGED),
            // Older members read only the first byte.
            Ending::Unsure => out.put_slice(&[CHANGED, UNSURE]),
            Ending::TooLarge => out.put_u8(TOO_LARGE),
        }
        out.freeze()
    }

    /// Reads the answer of a decision.
    ///
    /// # Errors
    /// If it is no ending of a program.
    pub fn decode(mut input: Bytes) -> Result<Ending, DecodeError> {
        let input = &mut input;
        Ok(match get_u8(input)? {
            DONE => {
                let count = get_u32(input)?;
                Ending::Done((0..count).map(|_| Answer::decode(input)).collect::<Result<_, _>>()?)
            }
            CHANGED if input[..] == [UNSURE] => Ending::Unsure,
            CHANGED => Ending::Changed,
            TOO_LARGE => Ending::TooLarge,
            _ => return Err(DecodeError("an ending is unknown")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn programs_are_read_as_written_and_anything_else_is_no_panic(
            noise in any::<Vec<u8>>(),
            // Each prefix is decoded, so the time is quadratic in the length.
            calls in prop::collection::vec(any::<(u8, Vec<u8>, Vec<u8>)>(), 0..8),
        ) {
            let calls = calls.into_iter().map(|(database, name, argument)| {
                Call { database, arguments: vec![name.into(), argument.into()] }
            });
            let watched = vec![Watched { database: 1, key: "k".into(), stamp: 7, seen: 8 }];
            let program = Program { wall_ms: 9, watched, calls: calls.collect() };
            let bytes = Program::encode(program.wall_ms, &program.watched, &program.calls);
            for length in 0..bytes.len() {
                prop_assert!(Program::decode(bytes.slice(..length)).is_err());
            }
            let mut writer = ProgramWriter::default();
            program.calls.chunks(3).for_each(|calls| writer.add(calls));
            prop_assert_eq!(writer.finish(9), Program::encode(9, &[], &program.calls));
            prop_assert_eq!(Program::decode(bytes), Ok(program));
            drop(Ending::decode([&[DONE][..], &noise].concat().into()));
        }
    }
}
