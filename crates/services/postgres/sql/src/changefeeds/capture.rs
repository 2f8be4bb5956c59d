//! Capture: adds a record to the transaction for each row that it changes.
//!
//! The records are rows of the outbox, so a rollback takes them back. Not here: what they hold
//! (`envelope`), and which rows send (`progress`).

use bytes::Bytes;
use outbox::Effect;
use sql_types::value::datum::Datum;

use super::Changefeed;
use super::envelope::{self, RowChange};
use super::progress::is_copied;
use crate::catalog::Relation;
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
    Ok(envelope::key(context, table, old)? != envelope::key(context, table, new)?)
}

/// Returns the bytes of the record. A tombstone follows a deletion, for compaction.
pub(super) fn send(
    context: &mut Context,
    table: &Relation,
    feed: &Changefeed,
    change: RowChange<'_>,
) -> Result<usize> {
    let (key, value) = envelope::record(context, table, feed, change)?;
    let (key, bytes) = (Bytes::from(key), value.len());
    context.burn(2 + bytes / 256)?;
    let tombstone = matches!(change, RowChange::Delete(_)).then_some(None);
    for value in std::iter::once(Some(Bytes::from(value))).chain(tombstone) {
        let (topic, timestamp_ms) = (feed.topic_id(), context.unix_millis());
        context.add_change(&Effect::Send { topic, key: Some(key.clone()), value, timestamp_ms })?;
    }
    Ok(key.len() + bytes)
}
