//! Slot: a row in the home of its database that says how far a subscriber has confirmed.
//!
//! Invariant: unless a slot is lost, the change log has every commit behind its restart position.

use crate::Position;
use bytes::{BufMut, Bytes, BytesMut};
use sql_rows::limits::DATABASE_PREFIX;
use sql_rows::{Span, Timestamp};
use store::DecodeError;
use store::codec::{get_flags, get_i64, get_string, get_u8, get_u32, get_u64, get_u128, put_bytes};

/// Follows the number of the database in the keys of slots.
const SLOTS: u8 = b's';
const IS_TEMPORARY: u8 = 1;
const HAS_LEASE: u8 = 2;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slot {
    pub name: String,
    /// The name of its database when it was created.
    pub database: String,
    /// A reader begins to count here.
    pub restart: Position,
    /// Commits that end at or before this position are not sent again. It may lie within a commit.
    pub confirmed: u64,
    /// It ends with its lease.
    pub is_temporary: bool,
    pub lease: Option<Lease>,
    pub loss: Option<Loss>,
    /// How often the cluster had been restored when the slot was created.
    pub restores: u32,
}

/// Admits one reader. Only that depends on the clocks: a reader that has lost its lease cannot
/// confirm any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// Random.
    pub token: u128,
    pub process_id: i32,
    /// Milliseconds since 1970.
    pub until_ms: i64,
}

/// Why a slot cannot go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    Limit = 1,
    ShortDisk = 2,
    Restore = 3,
}

impl std::fmt::Display for Loss {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Loss::Limit => "it has exceeded max_slot_wal_keep_size",
            Loss::ShortDisk => "it had no reader while disk space was short",
            Loss::Restore => "the cluster was restored or revived since its creation",
        })
    }
}

fn prefix(database: u32) -> Vec<u8> {
    [&DATABASE_PREFIX[..], &database.to_be_bytes(), &[SLOTS]].concat()
}

impl Slot {
    #[must_use]
    pub fn key(database: u32, name: &str) -> Bytes {
        [&prefix(database), name.as_bytes(), &[0]].concat().into()
    }

    /// Has all slots of a database.
    #[must_use]
    pub fn all_of(database: u32) -> Span {
        Span::prefix(&prefix(database))
    }

    /// Its lease, unless that has ended.
    #[must_use]
    pub fn reader(&self, now_ms: i64) -> Option<Lease> {
        self.lease.filter(|lease| lease.until_ms > now_ms)
    }

    /// Whether it is temporary and its session is gone.
    #[must_use]
    pub fn is_over(&self, now_ms: i64) -> bool {
        self.is_temporary && self.reader(now_ms).is_none()
    }

    /// The slot in a cluster that has been restored so often. Its subscriber may have changes that
    /// the restore has taken back.
    #[must_use]
    pub fn after_restores(self, restores: u32) -> Slot {
        let loss = self.loss.or((self.restores < restores).then_some(Loss::Restore));
        Slot { loss, ..self }
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        [&self.name, &self.database].iter().for_each(|text| put_bytes(&mut out, text.as_bytes()));
        for number in [self.restart.at.0, self.restart.bytes, self.confirmed] {
            out.put_u64(number);
        }
        out.put_u32(self.restores);
        out.put_u8(self.loss.map_or(0, |loss| loss as u8));
        let flag = |is_set, flag| if is_set { flag } else { 0 };
        out.put_u8(flag(self.is_temporary, IS_TEMPORARY) | flag(self.lease.is_some(), HAS_LEASE));
        if let Some(Lease { token, process_id, until_ms }) = self.lease {
            out.put_u128(token);
            out.put_i32(process_id);
            out.put_i64(until_ms);
        }
        out.freeze()
    }

    /// # Errors
    /// The value is damaged.
    pub fn decode(mut value: Bytes) -> Result<Slot, DecodeError> {
        let input = &mut value;
        let (name, database) = (get_string(input)?, get_string(input)?);
        let restart = Position { at: Timestamp(get_u64(input)?), bytes: get_u64(input)? };
        let (confirmed, restores) = (get_u64(input)?, get_u32(input)?);
        let loss = match get_u8(input)? {
            0 => None,
            1 => Some(Loss::Limit),
            2 => Some(Loss::ShortDisk),
            3 => Some(Loss::Restore),
            _ => return Err(DecodeError("the loss of a slot is unknown")),
        };
        let flags = get_flags(input, IS_TEMPORARY | HAS_LEASE)?;
        let read_lease = || {
            let (token, process_id) = (get_u128(input)?, get_u32(input)?.cast_signed());
            Ok(Lease { token, process_id, until_ms: get_i64(input)? })
        };
        let lease = (flags & HAS_LEASE != 0).then(read_lease).transpose()?;
        let is_temporary = flags & IS_TEMPORARY != 0;
        Ok(Slot { name, database, restart, confirmed, is_temporary, lease, loss, restores })
    }
}
