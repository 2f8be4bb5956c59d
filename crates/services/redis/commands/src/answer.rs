//! Answer: the result of a command, for either version of the protocol.

use crate::limits::ANSWER_DEPTH_MAX;
use crate::ranges::{get_group, put_group};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use store::DecodeError;
use store::codec::{
    get_bytes, get_i64, get_string, get_u8, get_u32, get_u64, put_bytes, put_count,
};

#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    /// A short text of the server's own, such as `OK`.
    Status(Bytes),
    /// Begins with a code, such as `ERR`.
    Error(String),
    Integer(i64),
    Text(Bytes),
    Double(f64),
    /// A number with more digits than [`Answer::Double`] would show.
    Decimal(Bytes),
    Null,
    /// Null where a list was expected. Version 2 of the protocol tells them apart.
    NullList,
    List(Vec<Answer>),
    /// Keys and values in turn.
    Map(Vec<Answer>),
    Set(Vec<Answer>),
    /// Names and values in turn, which version 3 of the protocol groups in pairs.
    Pairs(Vec<Answer>),
    /// Keys and values in turn, which version 2 of the protocol groups in pairs.
    Table(Vec<Answer>),
    /// The call did not run, since the group does not serve its slot. It names the group that does,
    /// if it knows. No command gives this answer, and no client gets it.
    Moved(Option<GroupId>),
}

const STATUS: u8 = 1;
const ERROR: u8 = 2;
const INTEGER: u8 = 3;
const TEXT: u8 = 4;
const DOUBLE: u8 = 5;
const NULL: u8 = 6;
const NULL_LIST: u8 = 7;
const LIST: u8 = 8;
const MAP: u8 = 9;
const SET: u8 = 10;
const PAIRS: u8 = 11;
const TABLE: u8 = 12;
const DECIMAL: u8 = 13;
const MOVED: u8 = 14;

impl Answer {
    pub const OK: Answer = Answer::Status(Bytes::from_static(b"OK"));

    /// A number of things, such as elements.
    #[must_use]
    pub fn count(count: usize) -> Answer {
        Answer::Integer(i64::try_from(count).unwrap_or(i64::MAX))
    }

    /// A text, or null if there is none.
    #[must_use]
    pub fn optional(text: Option<Bytes>) -> Answer {
        text.map_or(Answer::Null, Answer::Text)
    }

    /// About the bytes that it takes in memory and when it is written.
    #[must_use]
    pub fn weight(&self) -> usize {
        let own = match self {
            Answer::Status(text) | Answer::Text(text) | Answer::Decimal(text) => text.len(),
            Answer::Error(text) => text.len(),
            Answer::List(items)
            | Answer::Map(items)
            | Answer::Set(items)
            | Answer::Pairs(items)
            | Answer::Table(items) => items.iter().map(Answer::weight).sum(),
            Answer::Integer(_)
            | Answer::Double(_)
            | Answer::Null
            | Answer::NullList
            | Answer::Moved(_) => 0,
        };
        size_of::<Answer>() + own
    }

    pub(crate) fn texts(texts: impl IntoIterator<Item = Bytes>) -> Answer {
        Answer::List(texts.into_iter().map(Answer::Text).collect())
    }

    /// Writes it for the log or for another member.
    pub fn encode(&self, out: &mut BytesMut) {
        let mut list = |kind, items: &[Answer]| {
            out.put_u8(kind);
            put_count(out, items.len());
            items.iter().for_each(|item| item.encode(out));
        };
        match self {
            Answer::List(items) => list(LIST, items),
            Answer::Map(items) => list(MAP, items),
            Answer::Set(items) => list(SET, items),
            Answer::Pairs(items) => list(PAIRS, items),
            Answer::Table(items) => list(TABLE, items),
            Answer::Status(text) => {
                out.put_u8(STATUS);
                put_bytes(out, text);
            }
            Answer::Error(text) => {
                out.put_u8(ERROR);
                put_bytes(out, text.as_bytes());
            }
            Answer::Integer(number) => {
                out.put_u8(INTEGER);
                out.put_i64(*number);
            }
            Answer::Text(text) => {
                out.put_u8(TEXT);
                put_bytes(out, text);
            }
            Answer::Decimal(text) => {
                out.put_u8(DECIMAL);
                put_bytes(out, text);
            }
            Answer::Double(number) => {
                out.put_u8(DOUBLE);
                out.put_u64(number.to_bits());
            }
            Answer::Moved(to) => {
                out.put_u8(MOVED);
                put_group(out, *to);
            }
            Answer::Null => out.put_u8(NULL),
            Answer::NullList => out.put_u8(NULL_LIST),
        }
    }

    /// Reads what [`Answer::encode`] has written.
    ///
    /// # Errors
    /// If it is no answer.
    pub fn decode(input: &mut Bytes) -> Result<Answer, DecodeError> {
        Answer::nested(input, 0)
    }

    fn nested(input: &mut Bytes, depth: usize) -> Result<Answer, DecodeError> {
        if depth > ANSWER_DEPTH_MAX {
            return Err(DecodeError("an answer is nested too deeply"));
        }
        let list = |input: &mut Bytes| {
            let count = get_u32(input)?;
            (0..count).map(|_| Answer::nested(input, depth + 1)).collect::<Result<Vec<_>, _>>()
        };
        Ok(match get_u8(input)? {
            STATUS => Answer::Status(get_bytes(input)?),
            ERROR => Answer::Error(get_string(input)?),
            INTEGER => Answer::Integer(get_i64(input)?),
            TEXT => Answer::Text(get_bytes(input)?),
            DOUBLE => Answer::Double(f64::from_bits(get_u64(input)?)),
            MOVED => Answer::Moved(get_group(input)?),
            NULL => Answer::Null,
            NULL_LIST => Answer::NullList,
            LIST => Answer::List(list(input)?),
            MAP => Answer::Map(list(input)?),
            SET => Answer::Set(list(input)?),
            PAIRS => Answer::Pairs(list(input)?),
            TABLE => Answer::Table(list(input)?),
            DECIMAL => Answer::Decimal(get_bytes(input)?),
            _ => return Err(DecodeError("a kind of answer is unknown")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn answers_are_read_as_written(noise: Vec<u8>, number: i64, float: f64, text: Vec<u8>) {
            let answer = Answer::List(vec![
                Answer::OK,
                Answer::Error("ERR no".to_owned()),
                Answer::Integer(number),
                Answer::Double(if float.is_nan() { 0.0 } else { float }),
                Answer::Map(vec![Answer::Text(text.into()), Answer::Null]),
                Answer::Set(vec![Answer::NullList, Answer::Decimal("0.1".into())]),
            ]);
            let mut out = BytesMut::new();
            answer.encode(&mut out);
            prop_assert_eq!(Answer::decode(&mut out.freeze()), Ok(answer));
            drop(Answer::decode(&mut noise.into()));
        }
    }
}
