//! Copy: one step of a changefeed's snapshot, which is one transaction.
//!
//! The first step notes where the table ends. Each further one sends the next rows, depends on
//! them, and moves the mark, all in one commit. So any step may fail or run twice. Not here: who
//! runs the steps (`sql_tasks`).

use std::sync::Arc;

use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use outbox::PendingCopy;
use sql_rows::Span;
use sql_rows::limits::STORAGE_BYTES;
use sql_transactions::{Check, Direction};
use sql_types::error::{Error, state};

use super::capture::send;
use super::envelope::{self, RowChange};
use super::progress::own_key;
use super::{Progress, Snapshot};
use crate::catalog::{Changefeed, Relation, storage_prefix};
use crate::command::CopyStep;
use crate::context::{Context, TableLock, TableMode, TableUse};
use crate::execute::{row_key, stored_row};
use crate::limits::{COPIED_BYTES, COPIED_ROWS};
use crate::locks::Strength;
use crate::outcome::{Fail, Result};

/// Rows that one read fetches.
const CHUNK_ROWS: usize = 100;

/// The rows that a step has sent.
struct Batch {
    rows: usize,
    bytes: usize,
    /// The key before which it has stopped.
    end: Bytes,
    /// Why the row there cannot be sent; empty if it can.
    problem: String,
}

/// `None` once the copy has ended.
pub(crate) fn pending_copy(
    context: &mut Context,
    feed: u32,
    check: Check,
) -> Result<Option<PendingCopy>> {
    let damaged = |_| Error::new(state::IO_ERROR, "the copy of a changefeed is corrupt");
    context.read_all_groups()?;
    let stored = context.get(&PendingCopy::key(feed), check)?;
    Ok(stored.map(PendingCopy::decode).transpose().map_err(damaged)?)
}

pub(crate) fn run_step(context: &mut Context, step: &CopyStep) -> Result<()> {
    let Some(before) = pending_copy(context, step.feed, Check::AtCommit)? else { return Ok(()) };
    let catalog = context.catalog()?;
    // The statement that removes a feed deletes its pending copy.
    let Some((table, feed)) = catalog.changefeeds().find(|(_, feed)| feed.storage == step.feed)
    else {
        return Err(Error::new(state::INTERNAL, "a pending copy has no changefeed").into());
    };
    let (snapshot, progress) = Progress::current(context, feed, Check::AtCommit)?;
    let (is_done, problem) = match (progress, &step.topic_problem) {
        (_, Some(problem)) => (false, problem.clone()),
        (None, None) => (start(context, table, feed, snapshot)?, String::new()),
        (Some(progress), None) => copy_rows(context, table, feed, snapshot, &progress)?,
    };
    let is_started = before.is_started || step.topic_problem.is_none();
    let after = PendingCopy { is_started, problem, ..before.clone() };
    let (key, transaction) = (PendingCopy::key(step.feed), context.transaction()?);
    if is_done {
        transaction.delete(key);
    } else if after != before {
        transaction.put(key, after.encode());
    }
    Ok(())
}

/// Returns whether the table has no rows of its own.
fn start(
    context: &mut Context,
    table: &Arc<Relation>,
    feed: &Changefeed,
    snapshot: Snapshot,
) -> Result<bool> {
    if table.partitioning.is_some() {
        return Progress::skip_initial(context, feed).map(|()| true);
    }
    // Its open writers have sent nothing, so they go first.
    if snapshot == Snapshot::Initial {
        let lock = TableLock { table: table.clone(), mode: TableMode::Share };
        context.locker().lock_tables(vec![lock], true)?;
    }
    let all = Span::prefix(&storage_prefix(table.storage));
    // Rows that are added during a later snapshot send themselves.
    let check = if snapshot == Snapshot::Initial { Check::AtCommit } else { Check::Never };
    let last = context.scan(&all, Direction::Descending, 1, check)?.pop();
    let end = last.map_or_else(Bytes::new, |(key, _)| Span::key(&key.slice(STORAGE_BYTES..)).end);
    let progress = Progress { copied_rows: 0, uncopied: Span { start: Bytes::new(), end } };
    progress.save(context, feed, snapshot, None)?;
    Ok(progress.uncopied.is_empty())
}

/// Returns whether these were the last rows, and why the next one cannot be sent.
fn copy_rows(
    context: &mut Context,
    table: &Relation,
    feed: &Changefeed,
    snapshot: Snapshot,
    before: &Progress,
) -> Result<(bool, String)> {
    context.use_table(table.oid, TableUse::Write)?;
    context.locker().lock(&Progress::key(feed, snapshot), Strength::Exclusive, true)?;
    let Span { start, end } = &before.uncopied;
    let rest = Span { start: row_key(table, start), end: row_key(table, end) };
    let batch = match planted(Bug::FeedMarkCommitsApart) {
        false => send_rows(context, table, feed, &rest)?,
        true => send_rows_late(context, table, feed, &rest)?,
    };
    if !planted(Bug::FeedCopyUnchecked) {
        let transaction = context.transaction()?;
        let read = Span { start: rest.start.clone(), end: batch.end.clone() };
        transaction.depend_on(read, transaction.timestamp());
    }
    let uncopied = Span { start: batch.end.slice(STORAGE_BYTES..), end: end.clone() };
    let after = Progress { copied_rows: before.copied_rows + batch.rows as u64, uncopied };
    if batch.end != rest.start {
        after.save(context, feed, snapshot, Some(before))?;
    }
    let goes_on = Threshold::IndexedRows.crossed_if(!after.uncopied.is_empty());
    Ok((!goes_on, batch.problem))
}

/// Sends the first rows of a span.
fn send_rows(
    context: &mut Context,
    table: &Relation,
    feed: &Changefeed,
    span: &Span,
) -> Result<Batch> {
    let most = Threshold::IndexedRows.of(COPIED_ROWS);
    let mut batch = Batch { rows: 0, bytes: 0, end: span.start.clone(), problem: String::new() };
    while batch.rows < most {
        let wanted = CHUNK_ROWS.min(most - batch.rows);
        let rest = Span { start: batch.end.clone(), end: span.end.clone() };
        let rows = context.scan(&rest, Direction::Ascending, wanted, Check::Never)?;
        for (key, stored) in &rows {
            if batch.bytes >= COPIED_BYTES {
                return Ok(batch);
            }
            let row = stored_row(table, key, stored, context)?;
            match send(context, table, feed, RowChange::Read(&row)) {
                Err(Fail::Error(error)) if error.code == state::PROGRAM_LIMIT => {
                    let key = envelope::key(context, table, &row)?;
                    batch.problem = format!("{}; the row has the key {key}", error.message);
                    return Ok(batch);
                }
                sent => batch.bytes += sent?,
            }
            (batch.rows, batch.end) = (batch.rows + 1, Span::key(key).end);
        }
        if rows.len() < wanted {
            batch.end = span.end.clone();
            break;
        }
    }
    Ok(batch)
}

/// For a planted bug: passes the next rows, and sends those that the last step has passed.
fn send_rows_late(
    context: &mut Context,
    table: &Relation,
    feed: &Changefeed,
    span: &Span,
) -> Result<Batch> {
    let noted = own_key(feed, u8::MAX, &[]);
    if let Some(place) = context.get(&noted, Check::Never)? {
        let passed = Span { start: row_key(table, &place), end: span.start.clone() };
        send_rows(context, table, feed, &passed)?;
    }
    let before = context.savepoint();
    let batch = send_rows(context, table, feed, span)?;
    if batch.end != span.end {
        context.roll_back_to(&before);
        context.transaction()?.put(noted, span.start.slice(STORAGE_BYTES..));
    }
    Ok(batch)
}
