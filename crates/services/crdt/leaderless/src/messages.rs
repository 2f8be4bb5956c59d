//! What members ask each other, and what they answer. The bytes are in docs/internals/formats.md.

use crate::{Dot, Origin, Vector};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::NodeId;
use store::codec::{get_bytes, get_flags, get_u8, get_u32, get_u64, put_bytes, put_count};
use store::{DecodeError, Pair};

/// How far a member has read the log of another one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadUpTo {
    /// A random number of the other member's process. After a restart, its log may have other
    /// entries under the same numbers. Never 0.
    pub log: u64,
    /// The asker has merged all entries up to this one.
    pub serial: u64,
    /// Counts what the other member has synced. An answer can wait until this has changed.
    pub version: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Question {
    /// The changes that the asker lacks.
    Changes { read: ReadUpTo, has: Vector },
    /// The records of the state after this name, since the log does not reach back far enough.
    State { log: u64, after: Bytes },
    /// Whether this member answers. Another one than it asks it in turn.
    Probe { member: NodeId },
    /// The asked member is to be removed: it takes no more changes from clients for a while, and
    /// answers once another member has what it has. Or it is to stay after all.
    Leave { leaves: bool },
    /// Whether the asked member knows of no later change of this origin, not even by an unfinished
    /// comparison. Members below feature level 5 do not answer.
    Ends { at: Dot },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    Changes {
        read: ReadUpTo,
        /// Names the list of members under which the answering member works.
        list: u64,
        has: Vector,
        /// In the order in which the answering member has merged them.
        entries: Vec<Bytes>,
    },
    /// The log no longer has everything that the asker lacks.
    Trimmed {
        read: ReadUpTo,
        list: u64,
        has: Vector,
    },
    State {
        log: u64,
        has: Vector,
        /// With the first records: what the answering member knows beside them.
        memory: Bytes,
        records: Vec<Pair>,
        /// Whether records follow the last one of these.
        has_more: bool,
    },
    /// The member has just joined and has no copy itself.
    NotReady,
    /// To the questions that ask for no data.
    Yes,
    No,
}

const CHANGES: u8 = 1;
const STATE: u8 = 2;
const TRIMMED: u8 = 3;
const NOT_READY: u8 = 4;
const PROBE: u8 = 5;
const LEAVE: u8 = 6;
const YES: u8 = 7;
const NO: u8 = 8;
const ENDS: u8 = 9;

impl ReadUpTo {
    fn encode(self, out: &mut BytesMut) {
        [self.log, self.serial, self.version].into_iter().for_each(|number| out.put_u64(number));
    }

    fn decode(input: &mut Bytes) -> Result<ReadUpTo, DecodeError> {
        let (log, serial) = (get_u64(input)?, get_u64(input)?);
        Ok(ReadUpTo { log, serial, version: get_u64(input)? })
    }
}

fn whole<T>(input: &Bytes, message: T) -> Result<T, DecodeError> {
    if input.is_empty() { Ok(message) } else { Err(DecodeError("bytes follow its end")) }
}

impl Question {
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            Question::Changes { read, has } => {
                out.put_u8(CHANGES);
                read.encode(&mut out);
                has.encode(&mut out);
            }
            Question::State { log, after } => {
                out.put_u8(STATE);
                out.put_u64(*log);
                put_bytes(&mut out, after);
            }
            Question::Probe { member } => {
                out.put_u8(PROBE);
                out.put_u64(member.0);
            }
            Question::Leave { leaves } => {
                out.put_u8(LEAVE);
                out.put_u8(u8::from(*leaves));
            }
            Question::Ends { at } => {
                out.put_u8(ENDS);
                out.put_u64(at.origin.0);
                out.put_u64(at.number);
            }
        }
        out.freeze()
    }

    /// Reads a question.
    ///
    /// # Errors
    /// If the bytes are not exactly one.
    pub fn decode(mut bytes: Bytes) -> Result<Question, DecodeError> {
        let input = &mut bytes;
        let question = match get_u8(input)? {
            CHANGES => {
                Question::Changes { read: ReadUpTo::decode(input)?, has: Vector::decode(input)? }
            }
            STATE => Question::State { log: get_u64(input)?, after: get_bytes(input)? },
            PROBE => Question::Probe { member: NodeId(get_u64(input)?) },
            LEAVE => Question::Leave { leaves: get_flags(input, 1)? == 1 },
            ENDS => {
                let origin = Origin(get_u64(input)?);
                Question::Ends { at: Dot { origin, number: get_u64(input)? } }
            }
            _ => return Err(DecodeError("a kind of question is unknown")),
        };
        whole(&bytes, question)
    }
}

impl Answer {
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            Answer::Changes { read, list, has, entries } => {
                out.put_u8(CHANGES);
                read.encode(&mut out);
                out.put_u64(*list);
                has.encode(&mut out);
                put_count(&mut out, entries.len());
                entries.iter().for_each(|entry| put_bytes(&mut out, entry));
            }
            Answer::Trimmed { read, list, has } => {
                out.put_u8(TRIMMED);
                read.encode(&mut out);
                out.put_u64(*list);
                has.encode(&mut out);
            }
            Answer::State { log, has, memory, records, has_more } => {
                out.put_u8(STATE);
                out.put_u64(*log);
                has.encode(&mut out);
                put_bytes(&mut out, memory);
                out.put_u8(u8::from(*has_more));
                put_count(&mut out, records.len());
                for (name, record) in records {
                    put_bytes(&mut out, name);
                    put_bytes(&mut out, record);
                }
            }
            Answer::NotReady => out.put_u8(NOT_READY),
            Answer::Yes => out.put_u8(YES),
            Answer::No => out.put_u8(NO),
        }
        out.freeze()
    }

    /// Reads an answer.
    ///
    /// # Errors
    /// If the bytes are not exactly one.
    pub fn decode(mut bytes: Bytes) -> Result<Answer, DecodeError> {
        let input = &mut bytes;
        let answer = match get_u8(input)? {
            CHANGES => {
                let (read, list) = (ReadUpTo::decode(input)?, get_u64(input)?);
                let has = Vector::decode(input)?;
                let count = get_u32(input)?;
                let entries = (0..count).map(|_| get_bytes(input)).collect::<Result<_, _>>()?;
                Answer::Changes { read, list, has, entries }
            }
            TRIMMED => {
                let (read, list) = (ReadUpTo::decode(input)?, get_u64(input)?);
                Answer::Trimmed { read, list, has: Vector::decode(input)? }
            }
            STATE => {
                let (log, has, memory) =
                    (get_u64(input)?, Vector::decode(input)?, get_bytes(input)?);
                let (has_more, count) = (get_u8(input)? == 1, get_u32(input)?);
                let pair = |_| Ok((get_bytes(input)?, get_bytes(input)?));
                let records = (0..count).map(pair).collect::<Result<_, DecodeError>>()?;
                Answer::State { log, has, memory, records, has_more }
            }
            NOT_READY => Answer::NotReady,
            YES => Answer::Yes,
            NO => Answer::No,
            _ => return Err(DecodeError("a kind of answer is unknown")),
        };
        whole(&bytes, answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_read_as_written_and_never_when_cut() {
        let read = ReadUpTo { log: 1, serial: 2, version: 3 };
        let has: Vector = [Dot { origin: Origin(4), number: 5 }].into_iter().collect();
        let questions = [
            Question::Changes { read, has: has.clone() },
            Question::State { log: 6, after: "name".into() },
            Question::Probe { member: NodeId(9) },
            Question::Leave { leaves: true },
            Question::Ends { at: Dot { origin: Origin(4), number: 5 } },
        ];
        for question in questions {
            let bytes = question.encode();
            assert!((0..bytes.len()).all(|end| Question::decode(bytes.slice(..end)).is_err()));
            assert_eq!(Question::decode(bytes), Ok(question));
        }
        let (memory, records) = ("memory".into(), vec![("name".into(), "record".into())]);
        let (list, entries) = (8, vec!["one".into(), "two".into()]);
        let answers = [
            Answer::Changes { read, list, has: has.clone(), entries },
            Answer::Trimmed { read, list, has: has.clone() },
            Answer::State { log: 6, has, memory, records, has_more: true },
            Answer::NotReady,
            Answer::Yes,
            Answer::No,
        ];
        for answer in answers {
            let bytes = answer.encode();
            assert!((0..bytes.len()).all(|end| Answer::decode(bytes.slice(..end)).is_err()));
            assert_eq!(Answer::decode(bytes), Ok(answer));
        }
    }
}
