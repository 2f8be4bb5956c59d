//! Reads the records of prepared transactions (`sql_transactions::PreparedRecord`).

use bytes::Bytes;
use sql_rows::Span;
use sql_rows::limits::PLEDGES_LEVEL;
use sql_transactions::{Check, Direction, PreparedRecord};
use sql_types::error::{Error, state};

use super::Context;
use crate::limits::PREPARED_TRANSACTIONS;
use crate::outcome::{Fail, Result};

pub(crate) fn damaged(reason: impl std::fmt::Display) -> Fail {
    Error::new(state::IO_ERROR, format!("a prepared transaction cannot be read: {reason}")).into()
}

impl Context {
    /// The record with this key.
    pub(crate) fn prepared_record(
        &mut self,
        key: &Bytes,
        check: Check,
    ) -> Result<Option<PreparedRecord>> {
        self.get(key, check)?.map(PreparedRecord::decode).transpose().map_err(damaged)
    }

    /// All of a database, by their names.
    pub(crate) fn prepared_records(
        &mut self,
        database: u32,
        check: Check,
    ) -> Result<Vec<PreparedRecord>> {
        let (mut rest, mut records) = (PreparedRecord::all_of(database), Vec::new());
        loop {
            let rows = self.scan(&rest, Direction::Ascending, PREPARED_TRANSACTIONS, check)?;
            let last = rows.get(PREPARED_TRANSACTIONS - 1).map(|(key, _)| Span::key(key).end);
            for (_, value) in rows {
                records.push(PreparedRecord::decode(value).map_err(damaged)?);
            }
            let Some(next) = last else { return Ok(records) };
            rest.start = next;
        }
    }

    /// For DROP DATABASE.
    pub(crate) fn refuse_if_prepared_in(&mut self, database: u32, name: &str) -> Result<()> {
        if self.transaction()?.feature_level() < PLEDGES_LEVEL {
            return Ok(());
        }
        let detail = match self.prepared_records(database, Check::AtCommit)?.len() {
            0 => return Ok(()),
            1 => "There is 1 prepared transaction using the database.".to_owned(),
            count => format!("There are {count} prepared transactions using the database."),
        };
        let message = format!("database \"{name}\" is being accessed by other users");
        Err(Error::new(state::OBJECT_IN_USE, message).detail(detail).into())
    }
}
