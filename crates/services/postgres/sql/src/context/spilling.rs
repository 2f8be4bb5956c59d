//! Spilling: keeps what a transaction and its statement have written within their memory.

use bytes::Bytes;
use sql_transactions::{Bulk, KeySet, Phase, Transaction};
use sql_types::error::{Error, state};

use super::Context;
use crate::limits::{EARLY_SPILL_BYTES, REPORTED_ROWS, UNCOMMITTED_BYTES};
use crate::outcome::Result;
use crate::settings::Isolation;
use crate::step::Need;

impl Context {
    /// Reads and writes go through here.
    pub(crate) fn transaction(&mut self) -> Result<&mut Transaction> {
        if let Some(transaction) = &self.transaction.rows {
            let held = transaction.held_bytes();
            let is_over = held > UNCOMMITTED_BYTES && !transaction.may_stage();
            let held = held + self.tuple_ids.bytes;
            let is_due = transaction.is_full() && !self.transaction.dependencies.is_looking;
            if is_over || is_due || self.work.hold_written(held).is_err() {
                self.make_room()?;
            }
        }
        if !self.transaction.snapshot_is_current && self.waits.has_effects() {
            self.wait(Need::Snapshot)?;
        }
        self.transaction.current()
    }

    /// The transaction, if it reads some rows at other members. Only then are reads announced.
    pub(crate) fn remote(&self) -> Option<&Transaction> {
        self.transaction.remote()
    }

    /// A scan may pass any number of spilled deletions, so it leaves a thread that others wait for.
    pub(super) fn transaction_for_scan(&mut self) -> Result<&mut Transaction> {
        if self.transaction.rows.as_ref().is_some_and(Transaction::is_spilled) {
            self.work.give_way()?;
        }
        self.transaction()
    }

    #[cold]
    fn make_room(&mut self) -> Result<()> {
        let spills =
            |rows: &Transaction| rows.is_full() || rows.spillable_bytes() > EARLY_SPILL_BYTES;
        let space = self.transaction.rows.as_ref().is_some_and(spills).then(|| self.temp_space());
        let Some(transaction) = &mut self.transaction.rows else { return Ok(()) };
        match space {
            Some(space) => transaction.spill(&space?)?,
            None => transaction.purge(),
        }
        self.work.hold_written(transaction.held_bytes() + self.tuple_ids.bytes)?;
        if transaction.held_bytes() > UNCOMMITTED_BYTES && !transaction.may_stage() {
            let most = UNCOMMITTED_BYTES >> 20;
            let message = format!("the transaction has written more than {most} MiB");
            return Err(Error::new(state::PROGRAM_LIMIT, message)
                .hint("Commit more often.")
                .into());
        }
        Ok(())
    }

    /// See [`Transaction::take_bulk`].
    pub(crate) fn take_bulk(&mut self) -> Option<Bulk> {
        self.transaction.rows.as_mut().filter(|rows| rows.has_writes())?.take_bulk()
    }

    /// See [`Transaction::is_sealed`].
    pub(crate) fn is_sealed(&self) -> bool {
        self.transaction.rows.as_ref().is_some_and(Transaction::is_sealed)
    }

    /// Frees the temporary files of a statement that has failed for lack of space.
    pub(crate) fn abandon_statement(&mut self, error: &Error) {
        if ![state::DISK_FULL, state::CONFIGURATION_LIMIT].contains(&error.code) {
            return;
        }
        self.statement.forget_writes();
        let (written, reads) = self.statement.began_at;
        let Some(transaction) = &mut self.transaction.rows else { return };
        if transaction.is_sealed() || written > transaction.savepoint() {
            return;
        }
        transaction.roll_back_to(written);
        // At other levels, the rows that the client has got by now count.
        if self.transaction.isolation == Isolation::ReadCommitted {
            transaction.forget_reads_since(reads);
        }
        self.forget_changed_catalog();
    }

    /// Adds a key to a set. Returns whether it is new.
    pub(crate) fn add_new_key(&self, keys: &mut KeySet, key: &Bytes) -> Result<bool> {
        if keys.contains(key)? {
            return Ok(false);
        }
        keys.add(key.clone());
        if keys.is_full() {
            keys.spill(&self.temp_space()?)?;
        }
        Ok(true)
    }

    pub(crate) fn note_written(&mut self, key: &Bytes) -> Result<()> {
        if !self.statement.run.notes_written {
            return Ok(());
        }
        self.statement.written.add(key.clone());
        if self.statement.written.is_full() {
            let space = self.temp_space()?;
            self.statement.written.spill(&space)?;
        }
        Ok(())
    }

    /// Whether the running statement has written or deleted this row: see
    /// [`Run::notes_written`](super::Run::notes_written).
    pub(crate) fn is_written_now(&self, key: &Bytes) -> Result<bool> {
        Ok(self.statement.written.contains(key)?)
    }

    pub(crate) fn end_written(&mut self) {
        self.statement.written = KeySet::default();
    }

    /// Must follow each check or trigger that is queued.
    pub(crate) fn spill_queues(&mut self) -> Result<()> {
        let (statement, deferred) = (&self.statement, &self.transaction.deferred);
        if statement.pending.is_full() || statement.after.is_full() || deferred.is_full() {
            let space = self.temp_space()?;
            self.statement.pending.spill_if_full(&space)?;
            self.statement.after.spill_if_full(&space)?;
            self.transaction.deferred.spill_if_full(&space)?;
        }
        Ok(())
    }

    /// A loop has come to its row with this number, from 0. Short loops report nothing.
    pub(crate) fn report(&self, phase: Phase, row: usize) {
        if row > 0 && row.is_multiple_of(REPORTED_ROWS) {
            if row == REPORTED_ROWS {
                self.temp_space.progress.begin(Some(phase));
            }
            self.temp_space.progress.add_rows(REPORTED_ROWS);
        }
    }
}
