//! Exported snapshots: transactions at any nodes read the same rows, as the workers of `pg_dump`.
//!
//! An identifier names a database and a timestamp, and no node keeps a record of it. So it stays
//! valid until the versions at that timestamp are collected, also after its transaction has ended.

use std::sync::Arc;

use sql_rows::Timestamp;
use sql_transactions::RowSnapshot;
use sql_types::error::{Error, state};

use super::Session;
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::settings::Isolation;
use crate::step::Need;

/// `None` if the timestamp is too old, or lies in the future.
pub(super) type ImportedSnapshot = Result<Option<Arc<dyn RowSnapshot>>, Error>;

/// What an identifier says.
#[derive(Clone, Copy)]
struct Exported {
    database: u32,
    at: Timestamp,
    is_serializable: bool,
    is_read_only: bool,
}

impl Exported {
    /// Its last part is a checksum, so that a mistyped one does not name another moment.
    fn identifier(self) -> String {
        let modes = u8::from(self.is_serializable) | (u8::from(self.is_read_only) << 1);
        let named = format!("{:08X}-{:016X}-{modes}", self.database, self.at.0);
        let add = |sum: u16, byte: u8| sum.wrapping_mul(31).wrapping_add(u16::from(byte));
        format!("{named}-{:04X}", named.bytes().fold(0, add))
    }

    fn parse(identifier: &str) -> Option<Self> {
        let mut numbers = identifier.split('-').map(|part| u64::from_str_radix(part, 16).ok());
        let (database, at, modes) = (numbers.next()??, numbers.next()??, numbers.next()??);
        let exported = Self {
            database: u32::try_from(database).ok()?,
            at: Timestamp(at),
            is_serializable: modes & 1 != 0,
            is_read_only: modes & 2 != 0,
        };
        (exported.identifier() == identifier).then_some(exported)
    }

    /// Why this transaction may not import it, in the words of PostgreSQL.
    fn refusal(self, context: &Context) -> Option<&'static str> {
        let is_serializable = context.transaction.isolation == Isolation::Serializable;
        if is_serializable && !self.is_serializable {
            Some(
                "a serializable transaction cannot import a snapshot from a non-serializable \
                 transaction",
            )
        } else if is_serializable && self.is_read_only && !context.transaction.read_only {
            Some(
                "a non-read-only serializable transaction cannot import a snapshot from a \
                 read-only transaction",
            )
        } else {
            let is_other = self.database != context.known_catalog.database;
            is_other.then_some("cannot import a snapshot from a different database")
        }
    }
}

impl Context {
    /// `pg_export_snapshot()`
    pub(crate) fn export_snapshot(&mut self) -> Result<String> {
        self.refuse_in_past("pg_export_snapshot()")?;
        self.require_wide()?;
        let at = self.transaction()?.timestamp();
        self.transaction.has_exported = true;
        Ok(self.snapshot_identifier(at))
    }

    /// The identifier of the database's snapshot at this timestamp.
    pub(crate) fn snapshot_identifier(&self, at: Timestamp) -> String {
        let exported = Exported {
            at,
            database: self.known_catalog.database,
            is_serializable: self.transaction.isolation == Isolation::Serializable,
            is_read_only: self.transaction.read_only,
        };
        exported.identifier()
    }
}

impl Session {
    /// `SET TRANSACTION SNAPSHOT`
    pub(super) fn import_snapshot(&mut self, identifier: &str) -> Result<()> {
        let is_late = self.block.as_ref().is_some_and(|block| block.has_begun_work());
        if is_late || self.context.has_snapshot() {
            let message = "SET TRANSACTION SNAPSHOT must be called before any query";
            return refuse(state::ACTIVE_TRANSACTION, message);
        }
        if self.context.transaction.isolation == Isolation::ReadCommitted {
            let message = "a snapshot-importing transaction must have isolation level SERIALIZABLE \
                           or REPEATABLE READ";
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        let message = format!("invalid snapshot identifier: \"{identifier}\"");
        let invalid = Error::new(state::INVALID_PARAMETER_VALUE, message);
        let Some(exported) = Exported::parse(identifier) else { return Err(invalid.into()) };
        if let Some(message) = exported.refusal(&self.context) {
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        match *self.imported.take().ok_or(Need::ImportedSnapshot(exported.at))? {
            Ok(Some(snapshot)) => self.context.provide_snapshot(snapshot),
            Ok(None) => {
                let detail = "The snapshot has expired, or another cluster has exported it.";
                return Err(invalid.detail(detail).into());
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}
