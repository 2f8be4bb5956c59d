//! The commands that concern whole spans of rows: they move between groups (`shard_move`), or a
//! transaction reserves them (`reservations`).

use crate::command::{get_list, get_timestamp, put_list, put_timestamp};
use crate::commit::Timestamp;
use crate::limits::{RESERVATIONS_LEVEL, STORAGE_BYTES};
use crate::row_counts::RowCount;
use crate::span::Span;
use crate::version::Version;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use store::DecodeError;
use store::codec::{get_bytes, get_u32, get_u64, get_u128, put_bytes};

/// A row with all versions that can still be read, the oldest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MovedRow {
    pub key: Bytes,
    pub(crate) versions: Vec<Version>,
}

impl MovedRow {
    /// Approximate size when encoded, in bytes.
    #[must_use]
    pub fn weight(&self) -> usize {
        8 + self.key.len() + self.versions.iter().map(weight_of).sum::<usize>()
    }

    /// Cuts a row with many or large versions into parts of about `bytes`, which arrive one after
    /// the other. Each has at least one version.
    pub fn cut(self, bytes: usize) -> impl Iterator<Item = MovedRow> {
        let (key, mut versions) = (self.key, self.versions.into_iter().peekable());
        std::iter::from_fn(move || {
            let mut part = MovedRow { key: key.clone(), versions: vec![versions.next()?] };
            let mut weight = part.weight();
            while let Some(next) = versions.next_if(|next| weight + weight_of(next) <= bytes) {
                weight += weight_of(&next);
                part.versions.push(next);
            }
            Some(part)
        })
    }
}

fn weight_of(version: &Version) -> usize {
    13 + version.value.as_ref().map_or(0, Bytes::len)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShardCommand {
    /// To the first group: another group takes part from now on.
    Join(GroupId),
    /// To that other group: it knows all transactions after this one.
    Begin(Timestamp),
    /// Prepares the new group for the rows of a span.
    Expect { span: Span, id: u128 },
    /// Removes what an earlier move has left of these rows.
    Clear { span: Span, id: u128 },
    /// Brings rows. The new group may have older versions of them.
    Arrive { id: u128, rows: Vec<MovedRow> },
    /// The old group takes no more transactions on these rows.
    Depart { span: Span, to: GroupId },
    /// The new group has all rows that left the old one at `since`, so many of each storage, and
    /// takes transactions after `clock`.
    Own {
        span: Span,
        id: u128,
        since: Timestamp,
        clock: Timestamp,
        horizon: Timestamp,
        counts: Vec<StorageCount>,
    },
    /// The old group can remove the rows that left it at `since`. It had so many of each storage.
    Leave { span: Span, since: Timestamp, counts: Vec<StorageCount> },
    /// Keeps others from writing these rows until the transaction commits. Replaces what it had
    /// reserved before, and is a sign of life.
    Reserve { transaction: u128, spans: Vec<Span> },
    /// Ends a reservation. With `renewed`: only if that was the last sign of life.
    Release { transaction: u128, renewed: Option<Timestamp> },
}

/// The rows of a storage that are moved.
pub type StorageCount = ([u8; STORAGE_BYTES], RowCount);

const JOIN: u8 = 90;
const BEGIN: u8 = 91;
const EXPECT: u8 = 92;
const ARRIVE: u8 = 93;
const DEPART: u8 = 94;
const OWN: u8 = 95;
const LEAVE: u8 = 96;
const CLEAR: u8 = 97;
const RESERVE: u8 = 98;
const RELEASE: u8 = 99;

pub(crate) fn get_span(input: &mut Bytes) -> Result<Span, DecodeError> {
    let span = Span { start: get_bytes(input)?, end: get_bytes(input)? };
    if span.is_empty() { Err(DecodeError("a shard is empty")) } else { Ok(span) }
}

pub(crate) fn put_span(out: &mut BytesMut, span: &Span) {
    put_bytes(out, &span.start);
    put_bytes(out, &span.end);
}

fn get_row(input: &mut Bytes) -> Result<MovedRow, DecodeError> {
    let key = get_bytes(input)?;
    Ok(MovedRow { key, versions: get_list(input, |input| Version::decode(get_bytes(input)?))? })
}

fn put_row(out: &mut BytesMut, row: &MovedRow) {
    put_bytes(out, &row.key);
    put_list(out, &row.versions, |out, version| put_bytes(out, &version.encode()));
}

pub(crate) fn get_count(input: &mut Bytes) -> Result<StorageCount, DecodeError> {
    let storage = get_u32(input)?.to_be_bytes();
    Ok((storage, RowCount { rows: get_u64(input)?, bytes: get_u64(input)? }))
}

pub(crate) fn put_storage_count(out: &mut BytesMut, (storage, count): &StorageCount) {
    out.put_slice(storage);
    out.put_u64(count.rows);
    out.put_u64(count.bytes);
}

impl ShardCommand {
    /// Reads the rest of a command that begins with `code`. `None`: it belongs to another kind.
    pub(crate) fn decode(code: u8, input: &mut Bytes) -> Result<ShardCommand, DecodeError> {
        Ok(match code {
            JOIN => ShardCommand::Join(GroupId(get_u32(input)?)),
            BEGIN => ShardCommand::Begin(Timestamp(get_u64(input)?)),
            EXPECT => ShardCommand::Expect { span: get_span(input)?, id: get_u128(input)? },
            ARRIVE => {
                ShardCommand::Arrive { id: get_u128(input)?, rows: get_list(input, get_row)? }
            }
            DEPART => ShardCommand::Depart { span: get_span(input)?, to: GroupId(get_u32(input)?) },
            OWN => ShardCommand::Own {
                span: get_span(input)?,
                id: get_u128(input)?,
                since: Timestamp(get_u64(input)?),
                clock: Timestamp(get_u64(input)?),
                horizon: Timestamp(get_u64(input)?),
                counts: get_list(input, get_count)?,
            },
            LEAVE => ShardCommand::Leave {
                span: get_span(input)?,
                since: Timestamp(get_u64(input)?),
                counts: get_list(input, get_count)?,
            },
            CLEAR => ShardCommand::Clear { span: get_span(input)?, id: get_u128(input)? },
            RESERVE => ShardCommand::Reserve {
                transaction: get_u128(input)?,
                spans: get_list(input, get_span)?,
            },
            RELEASE => ShardCommand::Release {
                transaction: get_u128(input)?,
                renewed: get_timestamp(input)?,
            },
            _ => return Err(DecodeError("its command is unknown")),
        })
    }

    pub(crate) fn encode(&self, out: &mut BytesMut) {
        match self {
            ShardCommand::Join(group) => {
                out.put_u8(JOIN);
                out.put_u32(group.0);
            }
            ShardCommand::Begin(at) => {
                out.put_u8(BEGIN);
                out.put_u64(at.0);
            }
            ShardCommand::Expect { span, id } => {
                out.put_u8(EXPECT);
                put_span(out, span);
                out.put_u128(*id);
            }
            ShardCommand::Clear { span, id } => {
                out.put_u8(CLEAR);
                put_span(out, span);
                out.put_u128(*id);
            }
            ShardCommand::Arrive { id, rows } => {
                out.put_u8(ARRIVE);
                out.put_u128(*id);
                put_list(out, rows, put_row);
            }
            ShardCommand::Depart { span, to } => {
                out.put_u8(DEPART);
                put_span(out, span);
                out.put_u32(to.0);
            }
            ShardCommand::Own { span, id, since, clock, horizon, counts } => {
                out.put_u8(OWN);
                put_span(out, span);
                out.put_u128(*id);
                [since, clock, horizon].into_iter().for_each(|at| out.put_u64(at.0));
                put_list(out, counts, put_storage_count);
            }
            ShardCommand::Leave { span, since, counts } => {
                out.put_u8(LEAVE);
                put_span(out, span);
                out.put_u64(since.0);
                put_list(out, counts, put_storage_count);
            }
            ShardCommand::Reserve { transaction, spans } => {
                out.put_u8(RESERVE);
                out.put_u128(*transaction);
                put_list(out, spans, put_span);
            }
            ShardCommand::Release { transaction, renewed } => {
                out.put_u8(RELEASE);
                out.put_u128(*transaction);
                put_timestamp(out, *renewed);
            }
        }
    }

    pub(crate) fn feature_level(&self) -> u32 {
        match self {
            ShardCommand::Reserve { .. } | ShardCommand::Release { .. } => RESERVATIONS_LEVEL,
            _ => 3,
        }
    }

    pub(crate) fn weight(&self) -> usize {
        match self {
            ShardCommand::Arrive { rows, .. } => rows.iter().map(MovedRow::weight).sum(),
            ShardCommand::Own { counts, .. } | ShardCommand::Leave { counts, .. } => {
                20 * counts.len()
            }
            ShardCommand::Reserve { spans, .. } => {
                spans.iter().map(|span| 8 + span.start.len() + span.end.len()).sum()
            }
            _ => 0,
        }
    }
}
