//! Reliance: what a commit depends on besides the rows that its statements have checked.
//!
//! - The binder notes all relations and domains that it resolves. A statement that writes or locks
//!   rows relies on their descriptors, so that no kind of statement can forget one. Enums are left
//!   out: what a row holds for a label never changes. Functions are relied on when they run.
//! - FOR UPDATE relies on getting no new rows that refer to its row, from the lock on. That matters
//!   only to a transaction that goes on to search the referring table.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_rows::{Read, Span};
use sql_transactions::{ReadMark, Transaction};

use super::{Context, TableUse};
use crate::catalog::{Relation, descriptor_key};
use crate::limits::LOCKED_ROWS;
use crate::outcome::Result;

#[derive(Default)]
pub(super) struct Reliance {
    /// While a statement is bound: the numbers of descriptors, as they came.
    resolved: Option<Vec<u32>>,
    references: Vec<References>,
    /// Tables of the references that do not count yet.
    unsearched: BTreeSet<u32>,
}

/// Where rows would be written that refer to a locked row.
struct References {
    table: u32,
    read: Read,
    counts: bool,
}

/// What a transaction relied on before a statement.
pub(crate) struct RelianceMark {
    reads: ReadMark,
    references: usize,
}

impl Context {
    /// Binds a statement. Also returns the descriptors that it has resolved.
    pub(crate) fn resolving<T>(&mut self, bind: impl FnOnce(&mut Self) -> T) -> (T, Arc<[u32]>) {
        let outer = self.transaction.reliance.resolved.replace(Vec::new());
        let bound = bind(self);
        let resolved = std::mem::replace(&mut self.transaction.reliance.resolved, outer);
        (bound, resolved.unwrap_or_default().into())
    }

    pub(crate) fn note_resolved(&mut self, oid: u32) {
        if let Some(resolved) =
            self.transaction.reliance.resolved.as_mut().filter(|all| !all.contains(&oid))
        {
            resolved.push(oid);
        }
    }

    /// The running statement is about to write to `target`, or to lock rows.
    pub(crate) fn rely_on_resolved(&mut self, target: Option<u32>) -> Result<()> {
        let resolved = self.statement.run.resolved.take();
        let resolved = resolved.as_deref().unwrap_or_default();
        for &oid in resolved {
            let usage = if Some(oid) == target { TableUse::Write } else { TableUse::Refer };
            self.use_table(oid, usage)?;
        }
        let unnamed = target.filter(|target| !resolved.contains(target));
        unnamed.map_or(Ok(()), |target| self.use_table(target, TableUse::Write))
    }

    /// Has the commit refused if the table's definition has changed by then. Transactions that
    /// write to a table, or whose reads are checked, depend on it.
    pub(crate) fn rely_on(&mut self, table: &Relation) -> Result<()> {
        self.rely_on_descriptor(table.oid)
    }

    pub(super) fn rely_on_descriptor(&mut self, oid: u32) -> Result<()> {
        let key = descriptor_key(self.known_catalog.database, oid);
        self.transaction()?.rely_on_row(&key);
        Ok(())
    }

    /// Rows of `table` that refer to a row which was just locked would be written within `span`.
    pub(crate) fn note_references(&mut self, table: u32, span: Span) -> Result<()> {
        let has_room = self.transaction.reliance.references.len() < LOCKED_ROWS;
        let transaction = self.transaction()?;
        let since = transaction.timestamp();
        if !has_room {
            transaction.rely_on(span, since);
            return Ok(());
        }
        let read = Read { span, since };
        self.transaction.reliance.references.push(References { table, read, counts: false });
        self.transaction.reliance.unsearched.insert(table);
        Ok(())
    }

    /// The transaction looks for rows of this table, perhaps for those that refer to a locked row.
    pub(crate) fn note_search(&mut self, table: u32) {
        if self.transaction.reliance.unsearched.remove(&table) {
            let all = self.transaction.reliance.references.iter_mut();
            all.filter(|one| one.table == table).for_each(|one| one.counts = true);
        }
    }

    pub(crate) fn commit_references(&mut self) {
        let Some(transaction) = &mut self.transaction.rows else { return };
        for References { read, .. } in
            self.transaction.reliance.references.iter().filter(|one| one.counts)
        {
            transaction.rely_on(read.span.clone(), read.since);
        }
    }

    pub(crate) fn reliance_mark(&self) -> RelianceMark {
        let reads = self.transaction.rows.as_ref().map(Transaction::read_mark).unwrap_or_default();
        RelianceMark { reads, references: self.transaction.reliance.references.len() }
    }

    /// The statement begins anew, perhaps with a newer view. The client has learnt nothing from
    /// this run, and what the statement waits for may be a change of what it has read.
    pub(crate) fn forget_reliance_since(&mut self, mark: &RelianceMark) {
        if self.may_renew_view()
            && let Some(transaction) = &mut self.transaction.rows
        {
            transaction.forget_reads_since(mark.reads);
            self.transaction.reliance.references.truncate(mark.references);
        }
    }
}
