//! The commands that fill, end and fold a stage.

use super::sorted_rows::SortedRows;
use crate::command::{get_list, get_timestamp, put_list, put_timestamp};
use crate::commit::{Timestamp, is_shared};
use crate::staged_key::{Intent, StagedKey};
use bytes::{BufMut, Bytes, BytesMut};
use store::DecodeError;
use store::codec::{get_bytes, get_u8, get_u32, get_u64, get_u128, put_bytes};

/// A command for the stage of a large transaction. Each can be repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StageCommand {
    Add(StageEntry),
    Ingest(IngestEntry),
    /// A sign of life.
    Renew(u128),
    /// Ends an open stage, unless it gave a sign of life after `renewed`.
    Discard {
        transaction: u128,
        renewed: Option<Timestamp>,
    },
    /// Moves the next writes of a committed stage into the rows, or removes the next ones of a
    /// discarded stage. The limits are in the command, so that all versions do the same.
    Fold {
        transaction: u128,
        keys: u32,
        bytes: u32,
        /// The horizon has not passed the commit, so the replaced versions are copied.
        keeps_versions: bool,
    },
}

/// The next keys of a stage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StageEntry {
    /// A number that no other stage of the group uses.
    pub transaction: u128,
    /// Only entry 0 opens a stage.
    pub number: u32,
    /// Of two stages that meet, the one with the smaller value goes first.
    pub began: u64,
    /// Rows that are reserved under this number are its own. That of a pledge passes them all.
    pub reserver: u128,
    /// It commits a prepared transaction, so a short disk does not refuse it.
    pub ends_pledge: bool,
    /// Ascending, and behind those of earlier entries. None is shared.
    pub keys: Vec<StagedKey>,
}

/// The next rows of storages that the stage's transaction has created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IngestEntry {
    /// These three are as in [`StageEntry`]. Both kinds of entries are counted together.
    pub transaction: u128,
    pub number: u32,
    pub began: u64,
    /// A timestamp at which none of the storages existed.
    pub since: Timestamp,
    /// Behind the keys of earlier entries.
    pub rows: SortedRows,
}

const ADD: u8 = 100;
const RENEW: u8 = 101;
const DISCARD: u8 = 102;
const FOLD: u8 = 103;
const FOLD_KEEPING_VERSIONS: u8 = 104;
const INGEST: u8 = 110;
const ADD_PLEDGED: u8 = 112;

const PUT: u8 = 0;
const DELETE: u8 = 1;
const READ: u8 = 2;

fn get_key(input: &mut Bytes) -> Result<StagedKey, DecodeError> {
    let (key, since) = (get_bytes(input)?, get_timestamp(input)?);
    let intent = match get_u8(input)? {
        PUT => Intent::Put(get_bytes(input)?),
        DELETE => Intent::Delete,
        READ => Intent::Read,
        _ => return Err(DecodeError("the intent of a staged key is unknown")),
    };
    Ok(StagedKey { key, since, intent })
}

fn put_key(out: &mut BytesMut, StagedKey { key, since, intent }: &StagedKey) {
    put_bytes(out, key);
    put_timestamp(out, *since);
    match intent {
        Intent::Put(value) => {
            out.put_u8(PUT);
            put_bytes(out, value);
        }
        Intent::Delete => out.put_u8(DELETE),
        Intent::Read => out.put_u8(READ),
    }
}

fn get_entry(input: &mut Bytes, code: u8) -> Result<StageEntry, DecodeError> {
    let entry = StageEntry {
        transaction: get_u128(input)?,
        number: get_u32(input)?,
        began: get_u64(input)?,
        reserver: get_u128(input)?,
        ends_pledge: code == ADD_PLEDGED,
        keys: get_list(input, get_key)?,
    };
    if !entry.keys.is_sorted_by(|one, next| one.key < next.key) {
        return Err(DecodeError("staged keys do not ascend"));
    }
    if entry.keys.iter().any(|one| is_shared(&one.key)) {
        return Err(DecodeError("a shared row is staged"));
    }
    Ok(entry)
}

impl StageCommand {
    pub(crate) fn has_code(code: u8) -> bool {
        matches!(code, ADD..=FOLD_KEEPING_VERSIONS | INGEST | ADD_PLEDGED)
    }

    pub(crate) fn decode(code: u8, input: &mut Bytes) -> Result<StageCommand, DecodeError> {
        Ok(match code {
            ADD | ADD_PLEDGED => StageCommand::Add(get_entry(input, code)?),
            INGEST => StageCommand::Ingest(IngestEntry {
                transaction: get_u128(input)?,
                number: get_u32(input)?,
                began: get_u64(input)?,
                since: Timestamp(get_u64(input)?),
                rows: SortedRows::decode(get_bytes(input)?)?,
            }),
            RENEW => StageCommand::Renew(get_u128(input)?),
            DISCARD => StageCommand::Discard {
                transaction: get_u128(input)?,
                renewed: get_timestamp(input)?,
            },
            FOLD | FOLD_KEEPING_VERSIONS => StageCommand::Fold {
                transaction: get_u128(input)?,
                keys: get_u32(input)?,
                bytes: get_u32(input)?,
                keeps_versions: code == FOLD_KEEPING_VERSIONS,
            },
            _ => return Err(DecodeError("the command for a stage is unknown")),
        })
    }

    pub(crate) fn encode(&self, out: &mut BytesMut) {
        match self {
            StageCommand::Add(entry) => {
                let StageEntry { transaction, number, began, reserver, ends_pledge, keys } = entry;
                out.put_u8(if *ends_pledge { ADD_PLEDGED } else { ADD });
                out.put_u128(*transaction);
                out.put_u32(*number);
                out.put_u64(*began);
                out.put_u128(*reserver);
                put_list(out, keys, put_key);
            }
            StageCommand::Ingest(IngestEntry { transaction, number, began, since, rows }) => {
                out.put_u8(INGEST);
                out.put_u128(*transaction);
                out.put_u32(*number);
                out.put_u64(*began);
                out.put_u64(since.0);
                put_bytes(out, rows.encoded());
            }
            StageCommand::Renew(transaction) => {
                out.put_u8(RENEW);
                out.put_u128(*transaction);
            }
            StageCommand::Discard { transaction, renewed } => {
                out.put_u8(DISCARD);
                out.put_u128(*transaction);
                put_timestamp(out, *renewed);
            }
            StageCommand::Fold { transaction, keys, bytes, keeps_versions } => {
                out.put_u8(if *keeps_versions { FOLD_KEEPING_VERSIONS } else { FOLD });
                out.put_u128(*transaction);
                out.put_u32(*keys);
                out.put_u32(*bytes);
            }
        }
    }

    fn keys(&self) -> &[StagedKey] {
        match self {
            StageCommand::Add(entry) => &entry.keys,
            _ => &[],
        }
    }

    pub(crate) fn weight(&self) -> usize {
        match self {
            // What the applier writes counts, which may be far more than the entry.
            StageCommand::Ingest(entry) => entry.rows.bytes().max(entry.rows.encoded().len()),
            _ => self.keys().iter().map(StagedKey::weight).sum(),
        }
    }

    /// A large DELETE works on a short disk. There, a fold waits until the horizon has passed its
    /// commit, and then frees what it replaces.
    pub(crate) fn takes_space(&self) -> bool {
        if let StageCommand::Add(StageEntry { ends_pledge: true, .. }) = self {
            return false;
        }
        matches!(self, StageCommand::Ingest(_) | StageCommand::Fold { keeps_versions: true, .. })
            || self.keys().iter().any(|one| matches!(one.intent, Intent::Put(_)))
    }
}
