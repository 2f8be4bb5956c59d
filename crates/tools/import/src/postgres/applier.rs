//! Writes changes to the new database: pipelined, as prepared statements, and in one transaction
//! with the position that they lead to. After a failure, an applier is of no further use.

use std::collections::HashMap;

use super::catalog::{Name, Table};
use super::pgoutput::Lsn;
use super::row_statements::Statement;
use super::session::{Session, put_frame, rows_of};
use super::table_copy;
use crate::failure::{Failure, Result};
use crate::limits::{PIPELINE_BYTES, PIPELINE_STATEMENTS, PREPARED_MAX};

pub(super) struct Applier {
    new: Session,
    /// The position that is stored.
    position: Lsn,
    is_in_transaction: bool,
    /// Names of prepared statements by their text, with the zero behind them.
    prepared: HashMap<String, String>,
    /// Messages that were not sent yet, and for each of their statements what to call it.
    frames: Vec<u8>,
    awaited: Vec<Awaited>,
    /// The table whose change has failed.
    pub(super) failed: Option<Name>,
}

struct Awaited {
    table: Name,
    sought: String,
}

impl Applier {
    pub(super) fn new(new: Session, position: Lsn) -> Applier {
        let (prepared, frames, awaited, failed) = Default::default();
        Applier { new, position, is_in_transaction: false, prepared, frames, awaited, failed }
    }

    pub(super) fn position(&self) -> Lsn {
        self.position
    }

    pub(super) fn change(&mut self, table: &Table, statement: Statement) -> Result<()> {
        let Statement { sql, parameters, sought } = statement;
        self.begin()?;
        let name = self.prepared.get(&sql).cloned().unwrap_or_else(|| {
            let count = self.prepared.len();
            let name = if count < PREPARED_MAX { format!("s{count}\0") } else { "\0".to_owned() };
            put_frame(&mut self.frames, b'P', &[name.as_bytes(), sql.as_bytes(), b"\0\0\0"]);
            self.prepared.extend((count < PREPARED_MAX).then(|| (sql, name.clone())));
            name
        });
        let mut values = (parameters.len() as u16).to_be_bytes().to_vec();
        for parameter in &parameters {
            values.extend(parameter.as_ref().map_or(-1, |text| text.len() as i32).to_be_bytes());
            values.extend_from_slice(parameter.as_deref().unwrap_or_default());
        }
        put_frame(&mut self.frames, b'B', &[b"\0", name.as_bytes(), b"\0\0", &values, b"\0\0"]);
        put_frame(&mut self.frames, b'E', &[b"\0\0\0\0\0"]);
        self.awaited.push(Awaited { table: table.name.clone(), sought });
        let is_full =
            self.awaited.len() >= PIPELINE_STATEMENTS || self.frames.len() >= PIPELINE_BYTES;
        if is_full { self.flush() } else { Ok(()) }
    }

    pub(super) fn truncate(&mut self, table: &Table) -> Result<()> {
        self.begin()?;
        self.flush()?;
        table_copy::empty(&mut self.new, table)
            .inspect_err(|_| self.failed = Some(table.name.clone()))
    }

    /// Commits the changes of so many transactions, which end before `position`.
    pub(super) fn commit(&mut self, position: Lsn, transactions: u64) -> Result<()> {
        assert!(position > self.position, "a stored position only advances");
        self.flush()?;
        let advance = format!(
            "update quorate_import.state set applied_lsn = {}, transactions = transactions + \
            {transactions} where applied_lsn = {} and phase = 'running'",
            position.0, self.position.0
        );
        if self.new.execute(&advance)? != 1 {
            return Err(Failure::Doubtful(
                "another process has moved the stored position".to_owned(),
            ));
        }
        if std::mem::take(&mut self.is_in_transaction) {
            self.new.execute("commit")?;
        }
        self.position = position;
        Ok(())
    }

    /// Unique values may be swapped under a deferrable constraint. No other session writes these
    /// tables, so one snapshot serves all statements; a new one would cost each a read barrier.
    fn begin(&mut self) -> Result<()> {
        if !std::mem::replace(&mut self.is_in_transaction, true) {
            let begin = "begin isolation level repeatable read; set constraints all deferred";
            self.new.execute(begin)?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        if self.awaited.is_empty() {
            return Ok(());
        }
        put_frame(&mut self.frames, b'S', &[]);
        self.new.write(&std::mem::take(&mut self.frames))?;
        let mut awaited = self.awaited.drain(..).peekable();
        let results = self.new.results(&mut |message| {
            if message.kind == b'C' && rows_of(&message) != 1 {
                let row = awaited.peek().map_or("", |it| &it.sought);
                let why = format!("an UPDATE or DELETE does not find the row {row} at Quorate");
                return Err(Failure::Doubtful(why));
            }
            awaited.next_if(|_| message.kind == b'C');
            Ok(())
        });
        self.failed = awaited.next().map(|failed| failed.table);
        results.map_err(|failure| match &self.failed {
            Some(table) => failure.of(format!("table {table}")),
            None => failure,
        })
    }
}
