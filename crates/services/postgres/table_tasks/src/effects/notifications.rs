//! Notifications: read by the nodes that have listeners, and removed by the leader after a while.
//!
//! A node that was away for longer may have missed some, and learns that. Not here: who listens.

use crate::Tables;
use crate::limits::{
    CLUSTER_TIMEOUT, LEAD_INTERVAL, LISTENING_INTERVAL, NOTIFICATION_BYTES, NOTIFICATIONS_KEPT,
    RELAY_REST, REMOVAL_INTERVAL,
};
use bytes::Bytes;
use clocks::{GroupId, Monotonic};
use outbox::{NOTIFICATION_STORAGE, Notification, REMOVED_NOTIFICATIONS};
use sql_rows::{Command, Commit, Feed, FeedPosition, Reader, Timestamp, Write};
use std::collections::VecDeque;
use std::sync::Arc;
use store::StoreFailure;
use tasks::join::first_of;
use tasks::{Host, SharedHost};

/// A notification, and its place in the order of commits.
pub type Told = (FeedPosition, Notification);

/// What a node has to tell its listeners.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NotificationBatch {
    pub told: Vec<Told>,
    /// Where the next ones begin.
    pub next: FeedPosition,
    /// Some may be missing: those who listen since this timestamp or before have to know.
    pub missed: Option<Timestamp>,
}

/// Whether this is the key of a notification.
#[must_use]
pub fn is_notification(key: &[u8]) -> bool {
    key.starts_with(&NOTIFICATION_STORAGE.to_be_bytes())
}

fn read(reader: &Reader, after: &FeedPosition) -> Result<Feed, StoreFailure> {
    reader.feed(NOTIFICATION_STORAGE, after, NOTIFICATION_BYTES)
}

/// Up to when notifications were removed.
fn removed(reader: &Reader) -> Result<Timestamp, StoreFailure> {
    let row = match reader.get(&REMOVED_NOTIFICATIONS, reader.clock()) {
        Err(sql_rows::ReadError::Failed(failure)) => return Err(failure),
        read => read.ok().flatten(),
    };
    let at = row.and_then(|value| value.first_chunk().copied());
    Ok(at.map_or(Timestamp::default(), |at| Timestamp(u64::from_be_bytes(at))))
}

impl Tables {
    /// What was committed after a position. Waits for a moment if that is nothing.
    ///
    /// # Errors
    /// One sentence: why nothing can be read now.
    pub async fn notifications(
        &self,
        host: &dyn Host,
        after: &FeedPosition,
    ) -> Result<NotificationBatch, String> {
        let first = self.first().ok_or("the tables were never read")?;
        let seen = host.visible(first);
        let batch = batch(host, first, after).await?;
        if batch.told.is_empty() {
            if host.engine().holds(first) {
                if batch.next <= *after {
                    let rest = host.pause(LISTENING_INTERVAL);
                    first_of(host.applied_beyond(first, seen), rest).await;
                }
                // A busy group does not wake it with each commit.
                host.pause(RELAY_REST).await;
            } else {
                // This member hears of commits only if it asks.
                host.pause(LEAD_INTERVAL).await;
                let asked = host.barrier_within(first, CLUSTER_TIMEOUT).await;
                asked.map_err(|error| error.to_string())?;
            }
        }
        Ok(batch)
    }

    /// The same without a wait. `None` unless this member has a copy that it can read.
    pub async fn applied_notifications(
        &self,
        host: &dyn Host,
        after: &FeedPosition,
    ) -> Option<NotificationBatch> {
        let first = self.first().filter(|first| host.engine().holds(*first))?;
        batch(host, first, after).await.ok()
    }
}

async fn batch(
    host: &dyn Host,
    first: GroupId,
    after: &FeedPosition,
) -> Result<NotificationBatch, String> {
    let from = after.clone();
    let found = host.read(move |engine| {
        let reader = Reader::open(engine, first)?;
        Ok::<_, StoreFailure>((read(&reader, &from)?, removed(&reader)?))
    });
    let found = found.await.ok_or("the node stops")?;
    let (feed, removed) = found.map_err(|error| error.to_string())?;
    let told = feed.rows.into_iter().filter_map(|(position, value)| {
        let notification = Notification::decode(value).ok()?;
        Some((position, notification))
    });
    let missed = (after.at < removed).then_some(removed);
    Ok(NotificationBatch { told: told.collect(), next: feed.next, missed })
}

/// Removes old notifications whenever this member leads, until it is dropped.
pub(crate) async fn remove((host, tables): (SharedHost, Arc<Tables>)) {
    let mut marks: VecDeque<(Monotonic, Timestamp)> = VecDeque::new();
    loop {
        host.pause(REMOVAL_INTERVAL).await;
        let first = tables.find_first(&*host).ok().flatten();
        let Some(first) = first.filter(|first| host.leads(*first).is_some()) else {
            marks.clear();
            continue;
        };
        let Ok(reader) = Reader::open(&host.engine(), first) else { continue };
        if reader.count(NOTIFICATION_STORAGE).is_ok_and(|count| count.rows == 0) {
            marks.clear();
            continue;
        }
        let now = host.now();
        marks.push_back((now, reader.clock()));
        drop(reader);
        let mut old = None;
        while let Some((at, clock)) = marks.front().copied()
            && now.since(at) >= NOTIFICATIONS_KEPT
        {
            old = Some(clock);
            marks.pop_front();
        }
        if let Some(old) = old
            && let Err(why) = remove_until(&*host, first, old).await
        {
            tracing::debug!("notifications are removed later: {why}");
        }
    }
}

async fn remove_until(host: &dyn Host, first: GroupId, old: Timestamp) -> Result<(), String> {
    let mut after = FeedPosition::default();
    loop {
        let from = after.clone();
        let found = host.read(move |engine| read(&Reader::open(engine, first)?, &from));
        let feed = found.await.ok_or("the node stops")?.map_err(|error| error.to_string())?;
        let keys = feed.rows.into_iter().filter(|(position, _)| position.at <= old);
        let keys: Vec<Bytes> = keys.map(|(position, _)| position.key).collect();
        if keys.is_empty() {
            return Ok(());
        }
        let removed = Some(Bytes::copy_from_slice(&old.0.to_be_bytes()));
        let mark = Write { key: REMOVED_NOTIFICATIONS, value: removed };
        let delete = |key| Write { key, value: None };
        let writes = keys.into_iter().map(delete).chain([mark]).collect();
        let commit = Commit { writes, ..Commit::default() };
        let written = host.write(first, Command::Commit(commit)).await;
        written.map_err(|error| error.to_string())?;
        after = feed.next;
    }
}
