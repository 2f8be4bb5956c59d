//! Notifications: passes what NOTIFY has sent to the sessions of this node that listen.
//!
//! One task follows the commits for all of them (`tasks`). A session that listens from now on can
//! be behind the others, so each one remembers how far it was told. Not here: what listening is
//! (`sql`), and when a client is told (`connection`).

use crate::cancellation::Sessions;
use crate::limits::INBOX_BYTES_MAX;
use bytes::Bytes;
use sql_rows::{FeedPosition, Timestamp};
use sql_tasks::SessionList;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use table_tasks::{Notification, NotificationBatch, Tables};
use tasks::{Host, SharedHost};
use tokio::sync::{Notify, watch};

/// Pause before the rows are read again after that has failed.
const RETRY: Duration = Duration::from_millis(100);
/// Behind all keys of notifications.
const LAST_KEY: Bytes = Bytes::from_static(&[u8::MAX; 5]);

#[derive(Default)]
pub(crate) struct Notifications {
    state: Mutex<State>,
    has_listeners: Notify,
    /// Everything up to this timestamp was passed on.
    passed: watch::Sender<Timestamp>,
}

#[derive(Default)]
struct State {
    listeners: BTreeMap<u64, Listener>,
    /// Where the next notifications begin.
    next: FeedPosition,
}

struct Listener {
    database: u32,
    /// With the moment since when it listens.
    channels: BTreeMap<String, Timestamp>,
    told: FeedPosition,
    inbox: Arc<Inbox>,
}

/// What a session was not told yet.
#[derive(Default)]
pub(crate) struct Inbox {
    waiting: Mutex<(Vec<Arc<Notification>>, usize)>,
    pub(crate) changes: Notify,
    has_listened: AtomicBool,
}

impl Inbox {
    /// Whether its session may listen. Asking takes no lock that all sessions share.
    pub(crate) fn is_in_use(&self) -> bool {
        self.has_listened.load(Ordering::Relaxed)
    }

    fn waiting(&self) -> MutexGuard<'_, (Vec<Arc<Notification>>, usize)> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// In the order of their commits.
    pub(crate) fn take(&self) -> Vec<Arc<Notification>> {
        std::mem::take(&mut *self.waiting()).0
    }

    /// Returns whether there was room.
    fn add(&self, notification: Arc<Notification>) -> bool {
        const FIXED: usize = 100;
        let mut waiting = self.waiting();
        waiting.1 += FIXED + notification.channel.len() + notification.payload.len();
        waiting.0.push(notification);
        let fits = waiting.1 <= INBOX_BYTES_MAX;
        drop(waiting);
        self.changes.notify_one();
        fits
    }
}

impl Notifications {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// From now on the session listens to these channels.
    pub(crate) fn listen(
        &self,
        session: u64,
        (database, channels): (u32, &BTreeMap<String, Timestamp>),
        inbox: &Arc<Inbox>,
    ) {
        let mut state = self.state();
        let Some(since) = channels.values().max() else {
            state.listeners.remove(&session);
            return;
        };
        inbox.has_listened.store(true, Ordering::Relaxed);
        let since = FeedPosition { at: *since, key: LAST_KEY };
        let (is_first, channels) = (state.listeners.is_empty(), channels.clone());
        let (told, inbox) = (since.clone(), Arc::clone(inbox));
        let new = Listener { database, channels: BTreeMap::new(), told, inbox };
        state.listeners.entry(session).or_insert(new).channels = channels;
        // Others were told already what comes between.
        state.next = if is_first { since } else { since.min(state.next.clone()) };
        drop(state);
        self.has_listeners.notify_one();
    }

    pub(crate) fn leave(&self, session: u64) {
        self.state().listeners.remove(&session);
    }

    /// Waits until the session was told what was committed up to this timestamp.
    pub(crate) async fn passed(&self, session: u64, at: Timestamp) {
        if self.state().listeners.contains_key(&session) {
            // The sender lives as long as this.
            let _ = self.passed.subscribe().wait_for(|passed| *passed >= at).await;
        }
    }

    /// If the session listens, passes on what this node has applied, ahead of the task that follows
    /// the commits. Returns the sessions that have to end.
    pub(crate) async fn catch_up(
        &self,
        session: u64,
        host: &dyn Host,
        tables: &Tables,
    ) -> Vec<u64> {
        let from = {
            let state = self.state();
            state.listeners.contains_key(&session).then(|| state.next.clone())
        };
        let Some(from) = from else { return Vec::new() };
        let batch = Box::pin(tables.applied_notifications(host, &from)).await;
        batch.map_or_default(|batch| self.pass_on(batch, &from))
    }

    /// Passes on notifications. Returns the sessions that would miss some, or whose database was
    /// renamed.
    fn pass_on(
        &self,
        NotificationBatch { told, next, missed }: NotificationBatch,
        from: &FeedPosition,
    ) -> Vec<u64> {
        let state = &mut *self.state();
        let mut lost = Vec::new();
        for (position, notification) in told {
            if notification.channel == sql::RENAME_CHANNEL {
                let ended = state.listeners.extract_if(.., |_, listener| {
                    listener.database == notification.database
                        && listener.channels.values().any(|since| position.at > *since)
                });
                lost.extend(ended.map(|(session, _)| session));
                continue;
            }
            let notification = Arc::new(notification);
            for (session, listener) in &mut state.listeners {
                if listener.wants(&position, &notification) {
                    listener.told = position.clone();
                    if !listener.inbox.add(Arc::clone(&notification)) {
                        lost.push(*session);
                    }
                }
            }
        }
        if let Some(missed) = missed {
            let late = state.listeners.iter().filter(|(_, one)| one.told.at.max(from.at) < missed);
            lost.extend(late.map(|(session, _)| *session));
        }
        // A session that began to listen meanwhile needs earlier ones.
        if state.next == *from {
            self.passed.send_replace(next.at);
            state.next = next;
        }
        lost
    }
}

impl Listener {
    fn wants(&self, position: &FeedPosition, notification: &Notification) -> bool {
        *position > self.told
            && notification.database == self.database
            && self.channels.get(&notification.channel).is_some_and(|since| position.at > *since)
    }
}

/// Follows the commits while any session listens, until it is dropped.
pub(crate) async fn follow(
    host: SharedHost,
    tables: Arc<Tables>,
    notifications: Arc<Notifications>,
    sessions: Arc<Sessions>,
) {
    loop {
        let (from, is_needed) = {
            let state = notifications.state();
            (state.next.clone(), !state.listeners.is_empty())
        };
        if !is_needed {
            notifications.has_listeners.notified().await;
            continue;
        }
        match tables.notifications(&*host, &from).await {
            Ok(batch) => {
                let lost = notifications.pass_on(batch, &from);
                lost.into_iter().for_each(|session| sessions.end(session));
            }
            Err(why) => {
                tracing::debug!("notifications are read later: {why}");
                tokio::time::sleep(RETRY).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use table_tasks::Told;

    fn told(at: u64, channel: &str) -> Told {
        let position = FeedPosition { at: Timestamp(at), key: Bytes::from_static(b"k") };
        let (channel, payload) = (channel.to_owned(), at.to_string());
        (position, Notification { database: 1, process_id: 7, channel, payload })
    }

    fn batch(all: &[Told], next: u64) -> NotificationBatch {
        let next = FeedPosition { at: Timestamp(next), key: LAST_KEY };
        NotificationBatch { told: all.to_vec(), next, missed: None }
    }

    fn payloads(inbox: &Inbox) -> Vec<String> {
        inbox.take().iter().map(|one| one.payload.clone()).collect()
    }

    #[test]
    fn each_session_is_told_once_from_its_beginning_on() {
        let notifications = Notifications::default();
        let (one, other) = (Arc::new(Inbox::default()), Arc::new(Inbox::default()));
        let since = |at| BTreeMap::from([("a".to_owned(), Timestamp(at))]);
        notifications.listen(1, (1, &since(5)), &one);
        let from = notifications.state().next.clone();
        let all = [told(5, "a"), told(6, "a"), told(7, "b"), told(8, "a")];
        assert!(notifications.pass_on(batch(&all[..2], 7), &from).is_empty());
        assert_eq!(payloads(&one), ["6"]);

        // It has asked before the first one was told.
        notifications.listen(2, (1, &since(5)), &other);
        let from = notifications.state().next.clone();
        assert_eq!(from.at, Timestamp(5));
        notifications.pass_on(batch(&all, 9), &from);
        assert_eq!(
            (payloads(&one), payloads(&other)),
            (vec!["8".into()], vec!["6".into(), "8".into()])
        );
        assert_eq!(notifications.state().next.at, Timestamp(9));
    }

    #[test]
    fn who_may_have_missed_some_is_not_left_in_the_dark() {
        let notifications = Notifications::default();
        let inbox = Arc::new(Inbox::default());
        let channels = BTreeMap::from([("a".to_owned(), Timestamp(5))]);
        notifications.listen(1, (1, &channels), &inbox);
        let from = notifications.state().next.clone();
        let removed = NotificationBatch { missed: Some(Timestamp(8)), ..batch(&[], 9) };
        assert_eq!(notifications.pass_on(removed, &from), [1]);
    }
}
