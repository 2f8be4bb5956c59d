//! Prepared transactions: what PREPARE TRANSACTION leaves in a database until it is finished.
//!
//! PREPARE commits a transaction with all its reads, and with other writes in the place of its own:
//!
//! - its *record*, a row under the name that the client has chosen;
//! - its *payload*, rows that hold its writes and a copy of its pledge;
//! - its *pledge* (`sql_rows`), which keeps other writers away.
//!
//! COMMIT PREPARED is an ordinary transaction. It depends only on the record, writes what the
//! payload holds, and deletes all three. Records and payloads lie in the database's prefix, so they
//! move and are backed up with it.
//!
//! Invariant: the three exist together, but for leftover pledges. Nothing expires.

mod cover;
mod preparation;

pub use preparation::{Preparation, StagedPart};

use crate::home::{PREPARED_PAYLOAD, PREPARED_RECORD, bookkeeping_key};
use crate::{OpenRow, TransactionId};
use bytes::{BufMut, Bytes, BytesMut};
use sql_rows::{Commit, Pledge, PledgeName, ReadError, Reader, Span, Timestamp, Write};
use store::DecodeError;
use store::codec::{get_flags, get_string, get_u32, get_u64, get_u128, put_bytes};

/// What `pg_prepared_xacts` shows of a transaction, and what it takes to finish it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreparedRecord {
    pub name: PledgeName,
    /// The name that its client has chosen.
    pub gid: String,
    /// The name of its owner when it was prepared.
    pub owner: String,
    /// A later role with that name has another number.
    pub owner_oid: u32,
    /// The name of its database when it was prepared.
    pub database: String,
    /// Microseconds since 1970.
    pub prepared_at: i64,
    pub id: Option<TransactionId>,
}

/// Which step of a prepared transaction a commit is.
#[derive(Clone, Debug)]
pub enum PreparedStep {
    Prepare(Preparation),
    Finish(Finish),
}

/// COMMIT PREPARED or ROLLBACK PREPARED.
#[derive(Clone, Debug)]
pub struct Finish {
    pub name: PledgeName,
    pub pledge: Pledge,
    pub commits: bool,
}

/// The parts of a payload.
#[derive(Clone, Copy)]
enum Lane {
    Pledge = 0,
    /// Writes that have come with the last entry of PREPARE.
    Direct = 1,
    Staged = 2,
}

impl PreparedRecord {
    /// The key of the record with this name.
    #[must_use]
    pub fn key(database: u32, gid: &str) -> Bytes {
        // The zero keeps the key from ending as that of a piece.
        bookkeeping_key(database, &[&[PREPARED_RECORD], gid.as_bytes(), &[0]].concat())
    }

    /// Has all records of a database.
    #[must_use]
    pub fn all_of(database: u32) -> Span {
        Span::prefix(&bookkeeping_key(database, &[PREPARED_RECORD]))
    }

    /// The key of the payload's copy of the pledge.
    #[must_use]
    pub fn pledge_key(name: PledgeName) -> Bytes {
        payload_key(name, Lane::Pledge, 0)
    }

    /// Has the rows of the payload that hold writes: see [`sql_rows::decode_writes`].
    #[must_use]
    pub fn writes(&self) -> Span {
        Span { start: payload_key(self.name, Lane::Direct, 0), ..payload(self.name) }
    }

    /// The record of a pledge's transaction, if the group has it by now.
    ///
    /// # Errors
    /// It cannot be read now.
    pub fn read(
        reader: &Reader,
        name: PledgeName,
        pledge: &Pledge,
    ) -> Result<Option<PreparedRecord>, ReadError> {
        let Some(value) = reader.get(&pledge.record, reader.clock())? else { return Ok(None) };
        let corrupt = |_| reader.corrupt("the record of a prepared transaction");
        Ok(Some(PreparedRecord::decode(value).map_err(corrupt)?).filter(|it| it.name == name))
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u32(self.name.database());
        out.put_u128(self.name.number());
        for text in [&self.gid, &self.owner, &self.database] {
            put_bytes(&mut out, text.as_bytes());
        }
        out.put_i64(self.prepared_at);
        out.put_u32(self.owner_oid);
        out.put_u8(self.id.is_some().into());
        if let Some(TransactionId { row, at }) = self.id {
            out.put_u128(row.name);
            out.put_u64(at.0);
        }
        out.freeze()
    }

    /// # Errors
    /// The value is damaged.
    pub fn decode(mut value: Bytes) -> Result<PreparedRecord, DecodeError> {
        let input = &mut value;
        let database = get_u32(input)?;
        let mut record = PreparedRecord {
            name: PledgeName::new(database, get_u128(input)?),
            gid: get_string(input)?,
            owner: get_string(input)?,
            database: get_string(input)?,
            prepared_at: get_u64(input)?.cast_signed(),
            owner_oid: get_u32(input)?,
            id: None,
        };
        if get_flags(input, 1)? == 1 {
            let row = OpenRow { database, name: get_u128(input)? };
            record.id = Some(TransactionId { row, at: Timestamp(get_u64(input)?) });
        }
        if value.is_empty() { Ok(record) } else { Err(DecodeError("a record is too long")) }
    }
}

impl Finish {
    /// Adds what must not be staged.
    pub fn add_to(&self, commit: &mut Commit) {
        let marks = self.pledge.marks.iter().filter(|_| self.commits);
        commit.writes.extend(marks.map(|mark| Write { key: mark.clone(), value: None }));
        self.pledge.end(self.name, commit);
    }
}

fn payload(name: PledgeName) -> Span {
    let rest = [&[PREPARED_PAYLOAD][..], &name.number().to_be_bytes()].concat();
    Span::prefix(&bookkeeping_key(name.database(), &rest))
}

fn payload_key(name: PledgeName, lane: Lane, number: u32) -> Bytes {
    [&payload(name).start[..], &[lane as u8], &number.to_be_bytes()].concat().into()
}
