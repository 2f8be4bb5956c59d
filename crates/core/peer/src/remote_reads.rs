//! Remote reads: a member without a copy of a group reads the group's state from one that has it.
//! Members also call each other here about what no log keeps, such as the locks of sessions.
//!
//! These conversations have connections of their own, since long answers would delay consensus.
//! They begin with the same handshake, in which the first hello has another kind. Requests may be
//! answered in any order.

use super::consensus_codec::{put_bytes, put_length};
use super::cursor::{Cursor, DecodeError};
use super::frame::{Frame, encode_frame};
use super::kind;
use super::limits::{PAIRS_MAX, REFUSAL_TEXT_BYTES_MAX, WANTED_MAX};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, LogIndex};
use std::ops::Bound;
use store::{Pair, Wanted};

/// The feature level from which members send [`Read::Batch`].
pub const BATCHES_LEVEL: u32 = 7;

/// A request of the member without the copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadRequest {
    /// Its answer has the same number.
    pub id: u64,
    /// A number that the reader chooses for one view of one group.
    pub snapshot: u64,
    pub read: Read,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Read {
    /// Opens the view, once the other member has applied this entry. Answered with the records that
    /// every reader needs first.
    Open { group: GroupId, index: LogIndex },
    /// The pair with this key, if there is one.
    Get { key: Bytes },
    /// Pairs between the bounds: the first ones, or the last ones with `is_back`.
    Scan { from: Bound<Bytes>, to: Bound<Bytes>, is_back: bool, pairs_max: u32 },
    /// The view is no longer needed. There is no answer.
    Close,
    /// Something that the members' tasks say to each other, and that no view is needed for. From
    /// feature level 4 on.
    Call { content: Bytes },
    /// What the asking member lacks of available databases (`crdt_leaderless`). From feature level
    /// 4 on.
    Ask { question: Bytes },
    /// Many reads at once. With `open`, it first opens the view as [`Read::Open`] does.
    Batch { open: Option<(GroupId, LogIndex)>, wanted: Vec<Wanted> },
}

impl Read {
    /// The group and the entry, if it opens a view.
    #[must_use]
    pub fn opens(&self) -> Option<(GroupId, LogIndex)> {
        match self {
            Read::Open { group, index } => Some((*group, *index)),
            Read::Batch { open, .. } => *open,
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadAnswer {
    pub id: u64,
    pub found: Found,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    Pairs {
        pairs: Vec<Pair>,
        /// Whether there may be more between the bounds.
        has_more: bool,
    },
    /// The reason, for people.
    Refused(String),
    /// What a call has returned, or the answer to a question.
    Returned(Bytes),
    Batch {
        /// What [`Read::Open`] is answered with, if the batch has opened the view.
        first: Vec<Pair>,
        /// For the first reads of the batch, as many as fit.
        ranges: Vec<FoundRange>,
    },
}

/// The answer to one read of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundRange {
    pub pairs: Vec<Pair>,
    /// Whether there may be more between the bounds.
    pub has_more: bool,
}

impl Found {
    /// The bytes of its keys and values.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let bytes = |pairs: &[Pair]| pairs.iter().map(|(key, value)| key.len() + value.len()).sum();
        match self {
            Found::Pairs { pairs, .. } => bytes(pairs),
            Found::Batch { first, ranges } => {
                ranges.iter().fold(bytes(first), |sum, range| sum + bytes(&range.pairs))
            }
            Found::Refused(_) | Found::Returned(_) => 0,
        }
    }
}

const OPEN: u8 = 1;
const GET: u8 = 2;
const SCAN: u8 = 3;
const CLOSE: u8 = 4;
const CALL: u8 = 5;
const ASK: u8 = 6;
const BATCH: u8 = 7;

const RECORD: u8 = 0;
const RANGE: u8 = 1;

const UNBOUNDED: u8 = 0;
const INCLUDED: u8 = 1;
const EXCLUDED: u8 = 2;

const PAIRS: u8 = 1;
const REFUSED: u8 = 2;
const RETURNED: u8 = 3;
const RANGES: u8 = 4;

/// Smallest encoded pair: two lengths.
const PAIR_BYTES_MIN: usize = 8;
/// Smallest read of a batch, and smallest answer to one: a byte and a length.
const BATCHED_BYTES_MIN: usize = 5;

impl ReadRequest {
    /// Appends the request as a frame.
    pub fn encode(&self, out: &mut BytesMut) {
        encode_frame(out, kind::READ, |out| {
            out.put_u64(self.id);
            out.put_u64(self.snapshot);
            match &self.read {
                Read::Open { group, index } => {
                    out.put_u8(OPEN);
                    out.put_u32(group.0);
                    out.put_u64(*index);
                }
                Read::Get { key } => {
                    out.put_u8(GET);
                    put_bytes(out, key);
                }
                Read::Scan { from, to, is_back, pairs_max } => {
                    out.put_u8(SCAN);
                    put_bound(out, from);
                    put_bound(out, to);
                    out.put_u8(u8::from(*is_back));
                    out.put_u32(*pairs_max);
                }
                Read::Close => out.put_u8(CLOSE),
                Read::Call { content } => {
                    out.put_u8(CALL);
                    put_bytes(out, content);
                }
                Read::Ask { question } => {
                    out.put_u8(ASK);
                    put_bytes(out, question);
                }
                Read::Batch { open, wanted } => {
                    out.put_u8(BATCH);
                    out.put_u8(u8::from(open.is_some()));
                    if let Some((group, index)) = open {
                        out.put_u32(group.0);
                        out.put_u64(*index);
                    }
                    put_length(out, wanted.len());
                    wanted.iter().for_each(|one| put_wanted(out, one));
                }
            }
        });
    }

    /// Reads a request.
    ///
    /// # Errors
    /// If the frame is not exactly one. Close the connection.
    pub fn decode(frame: Frame) -> Result<ReadRequest, DecodeError> {
        check_kind(&frame, kind::READ)?;
        let mut input = Cursor::new(frame.payload);
        let (id, snapshot) = (input.u64("the request's number")?, input.u64("the view")?);
        let field = "the kind of a read";
        let read = match input.u8(field)? {
            OPEN => Read::Open {
                group: GroupId(input.u32("the group")?),
                index: input.u64("the entry")?,
            },
            GET => Read::Get { key: input.bytes("the key")? },
            SCAN => Read::Scan {
                from: get_bound(&mut input)?,
                to: get_bound(&mut input)?,
                is_back: input.flag("the direction")?,
                pairs_max: input.u32("the number of pairs")?,
            },
            CLOSE => Read::Close,
            CALL => Read::Call { content: input.bytes("the content of a call")? },
            ASK => Read::Ask { question: input.bytes("a question")? },
            BATCH => {
                let open = match input.flag("whether it opens the view")? {
                    true => Some((GroupId(input.u32("the group")?), input.u64("the entry")?)),
                    false => None,
                };
                let count = input.count("the reads", BATCHED_BYTES_MIN, WANTED_MAX)?;
                let wanted = (0..count).map(|_| get_wanted(&mut input));
                Read::Batch { open, wanted: wanted.collect::<Result<_, _>>()? }
            }
            tag => return Err(DecodeError::UnknownTag { field, tag }),
        };
        input.finish()?;
        Ok(ReadRequest { id, snapshot, read })
    }
}

impl ReadAnswer {
    /// Appends the answer as a frame.
    ///
    /// # Panics
    /// If it has more than [`PAIRS_MAX`] pairs or is longer than a frame, which the sender must
    /// avoid.
    pub fn encode(&self, out: &mut BytesMut) {
        encode_frame(out, kind::FOUND, |out| {
            out.put_u64(self.id);
            match &self.found {
                Found::Pairs { pairs, has_more } => {
                    out.put_u8(PAIRS);
                    out.put_u8(u8::from(*has_more));
                    put_pairs(out, pairs);
                }
                Found::Batch { first, ranges } => {
                    out.put_u8(RANGES);
                    put_pairs(out, first);
                    put_length(out, ranges.len());
                    for FoundRange { pairs, has_more } in ranges {
                        out.put_u8(u8::from(*has_more));
                        put_pairs(out, pairs);
                    }
                }
                Found::Refused(why) => {
                    out.put_u8(REFUSED);
                    let end = why.floor_char_boundary(REFUSAL_TEXT_BYTES_MAX);
                    put_length(out, end);
                    out.put_slice(&why.as_bytes()[..end]);
                }
                Found::Returned(content) => {
                    out.put_u8(RETURNED);
                    put_bytes(out, content);
                }
            }
        });
    }

    /// Reads an answer.
    ///
    /// # Errors
    /// If the frame is not exactly one. Close the connection.
    pub fn decode(frame: Frame) -> Result<ReadAnswer, DecodeError> {
        check_kind(&frame, kind::FOUND)?;
        let mut input = Cursor::new(frame.payload);
        let id = input.u64("the request's number")?;
        let field = "the kind of an answer";
        let found = match input.u8(field)? {
            PAIRS => {
                let FoundRange { pairs, has_more } = get_range(&mut input)?;
                Found::Pairs { pairs, has_more }
            }
            RANGES => {
                let first = get_pairs(&mut input)?;
                let count = input.count("the ranges", BATCHED_BYTES_MIN, WANTED_MAX)?;
                let ranges = (0..count).map(|_| get_range(&mut input));
                Found::Batch { first, ranges: ranges.collect::<Result<_, _>>()? }
            }
            REFUSED => {
                let why = input.bytes("the reason")?;
                Found::Refused(String::from_utf8_lossy(&why).replace(char::is_control, " "))
            }
            RETURNED => Found::Returned(input.bytes("what was returned")?),
            tag => return Err(DecodeError::UnknownTag { field, tag }),
        };
        input.finish()?;
        Ok(ReadAnswer { id, found })
    }
}

fn check_kind(frame: &Frame, expected: u8) -> Result<(), DecodeError> {
    match frame.kind {
        kind if kind == expected => Ok(()),
        tag => Err(DecodeError::UnknownTag { field: "the frame's kind", tag }),
    }
}

fn put_pairs(out: &mut BytesMut, pairs: &[Pair]) {
    assert!(pairs.len() <= PAIRS_MAX, "too many pairs in one answer");
    put_length(out, pairs.len());
    for (key, value) in pairs {
        put_bytes(out, key);
        put_bytes(out, value);
    }
}

fn get_pairs(input: &mut Cursor) -> Result<Vec<Pair>, DecodeError> {
    let count = input.count("the pairs", PAIR_BYTES_MIN, PAIRS_MAX)?;
    (0..count).map(|_| Ok((input.bytes("a key")?, input.bytes("a value")?))).collect()
}

fn get_range(input: &mut Cursor) -> Result<FoundRange, DecodeError> {
    let has_more = input.flag("whether there is more")?;
    Ok(FoundRange { pairs: get_pairs(input)?, has_more })
}

fn put_wanted(out: &mut BytesMut, wanted: &Wanted) {
    match wanted {
        Wanted::Record(name) => {
            out.put_u8(RECORD);
            put_bytes(out, name);
        }
        Wanted::Range { from, to, is_back, pairs_max } => {
            out.put_u8(RANGE);
            put_bytes(out, from);
            put_bytes(out, to);
            out.put_u8(u8::from(*is_back));
            out.put_u32(*pairs_max);
        }
    }
}

fn get_wanted(input: &mut Cursor) -> Result<Wanted, DecodeError> {
    let field = "the kind of a batched read";
    Ok(match input.u8(field)? {
        RECORD => Wanted::Record(input.bytes("a name")?),
        RANGE => Wanted::Range {
            from: input.bytes("a bound")?,
            to: input.bytes("a bound")?,
            is_back: input.flag("the direction")?,
            pairs_max: input.u32("the number of pairs")?,
        },
        tag => return Err(DecodeError::UnknownTag { field, tag }),
    })
}

fn put_bound(out: &mut BytesMut, bound: &Bound<Bytes>) {
    let (kind, key) = match bound {
        Bound::Unbounded => return out.put_u8(UNBOUNDED),
        Bound::Included(key) => (INCLUDED, key),
        Bound::Excluded(key) => (EXCLUDED, key),
    };
    out.put_u8(kind);
    put_bytes(out, key);
}

fn get_bound(input: &mut Cursor) -> Result<Bound<Bytes>, DecodeError> {
    let field = "a bound";
    Ok(match input.u8(field)? {
        UNBOUNDED => Bound::Unbounded,
        INCLUDED => Bound::Included(input.bytes(field)?),
        EXCLUDED => Bound::Excluded(input.bytes(field)?),
        tag => return Err(DecodeError::UnknownTag { field, tag }),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decode_frame;

    fn frame(encode: impl Fn(&mut BytesMut)) -> Frame {
        let mut bytes = BytesMut::new();
        encode(&mut bytes);
        decode_frame(&mut bytes).expect("it is sound").expect("it is whole")
    }

    #[test]
    fn requests_survive_the_round_trip() {
        let (from, to) = (Bound::Included("a".into()), Bound::Excluded("b".into()));
        let reads = [
            Read::Open { group: GroupId(16), index: 7 },
            Read::Get { key: "key".into() },
            Read::Scan { from, to, is_back: true, pairs_max: 9 },
            Read::Scan {
                from: Bound::Unbounded,
                to: Bound::Unbounded,
                is_back: false,
                pairs_max: 1,
            },
            Read::Close,
            Read::Call { content: "call".into() },
            Read::Ask { question: "question".into() },
            Read::Batch { open: None, wanted: vec![Wanted::Record("name".into())] },
            Read::Batch {
                open: Some((GroupId(16), 7)),
                wanted: vec![Wanted::Range {
                    from: "a".into(),
                    to: "b".into(),
                    is_back: true,
                    pairs_max: 9,
                }],
            },
        ];
        for read in reads {
            let request = ReadRequest { id: 3, snapshot: 4, read };
            let sent = frame(|out| request.encode(out));
            assert_eq!(ReadRequest::decode(sent.clone()), Ok(request));
            for cut in 0..sent.payload.len() {
                let payload = sent.payload.slice(..cut);
                assert!(ReadRequest::decode(Frame { payload, ..sent.clone() }).is_err());
            }
        }
    }

    #[test]
    fn answers_survive_the_round_trip() {
        let pairs = vec![("a".into(), "1".into()), ("b".into(), Bytes::new())];
        let ranges = vec![FoundRange { pairs: pairs.clone(), has_more: true }];
        let found = [
            Found::Batch { first: pairs.clone(), ranges },
            Found::Pairs { pairs, has_more: true },
            Found::Refused("no copy".to_owned()),
            Found::Returned("answer".into()),
        ];
        for found in found {
            let answer = ReadAnswer { id: 3, found };
            let sent = frame(|out| answer.encode(out));
            assert_eq!(ReadAnswer::decode(sent.clone()), Ok(answer));
            for cut in 0..sent.payload.len() {
                let payload = sent.payload.slice(..cut);
                assert!(ReadAnswer::decode(Frame { payload, ..sent.clone() }).is_err());
            }
        }
    }
}
