//! Capture: adds a record to the transaction for each row that it changes.
//!
//! The records are rows of the outbox, so a rollback takes them back. Not here: what they hold
//! (`envelope`), and which rows send (`progress`).

use sql_types::value::datum::Datum;

use super::envelope::{self, RowChange};
use super::key_columns;
use super::progress::is_copied;
use crate::catalog::{Changefeed, Relation};
use crate::context::Context;
use crate::outcome::Result;

/// The row with this key is changed. An update must keep the [key](has_other_key).
pub(crate) fn record(
    context: &mut Context,
    table: &Relation,
    key: &[u8],
    change: RowChange<'_>,
) -> Result<()> {
    for feed in &table.changefeeds {
        if !is_copied(context, feed, key)? {
            continue;
        }
        // Deletions free space, and another topic of this name gets nothing.
        if !matches!(change, RowChange::Delete(_))
            && let Err(full) = context.outside.check_feed_budget(&feed.topic)
            && context.outside.has_topic(feed.topic_id())
        {
            return Err(full.into());
        }
        send(context, table, feed, change)?;
    }
    Ok(())
}

/// Whether the records of these rows differ in their keys. The table's keys can be equal even so,
/// as those of `1.0` and `1.00` are.
pub(crate) fn has_other_key(
    context: &Context,
    table: &Relation,
    old: &[Datum],
    new: &[Datum],
) -> Result<bool> {
    let is_same = |at: usize| match (&old[at], &new[at]) {
        (Datum::Int(old), Datum::Int(new)) => old == new,
        (Datum::Text(old), Datum::Text(new)) => old == new,
        (Datum::Bytes(old), Datum::Bytes(new)) => old == new,
        _ => false,
    };
    if key_columns(table).all(is_same) {
        return Ok(false);
    }
    Ok(envelope::key(context, table, old)? != envelope::key(context, table, new)?)
}

/// Returns the bytes of the record.
pub(super) fn send(
    context: &mut Context,
    table: &Relation,
    feed: &Changefeed,
    change: RowChange<'_>,
) -> Result<usize> {
    let record = envelope::record(context, table, feed, change)?;
    let bytes = record.bytes();
    context.charge(2 + bytes / 256)?;
    context.add_change(record)?;
    Ok(bytes)
}
