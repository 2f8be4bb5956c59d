//! Feed Copier: sends the snapshots of changefeeds, at the first group's leader.
//!
//! Each step is one transaction in a session of its own, and all progress lies in rows. So a new
//! leader goes on where the last one stopped, and two copiers at once only conflict. Not here: what
//! a step does (`sql::changefeeds`).

use crate::limits::{
    BLOCKED_COPY_PAUSE, COPY_LOCK_TIMEOUT, COPY_POLL, COPY_WAITING_BYTES, COPY_WAITING_ROWS,
    FAILED_COPY_PAUSE, FULL_LANE_PAUSE,
};
use crate::own_session::OwnSession;
use crate::shared_locks::SharedLocks;
use clocks::Monotonic;
use sql::{CopyStep, Error, Request, SharedCatalogs};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use table_tasks::{NoTopic, PendingCopy, Tables, create_feed_topic, feed_relay};
use tasks::{Pending, SharedHost};

/// Whether the topic of this name may grow.
pub type BudgetCheck = Box<dyn Fn(&str) -> Result<(), Error> + Send + Sync>;

/// What the sessions of a member share.
pub struct FeedCopier {
    pub host: SharedHost,
    pub tables: Arc<Tables>,
    pub locks: Arc<SharedLocks>,
    pub catalogs: Arc<SharedCatalogs>,
    pub check_budget: BudgetCheck,
}

impl FeedCopier {
    /// All that a member does for changefeeds. The tasks work until they are dropped.
    pub fn into_tasks(self) -> [Pending<()>; 2] {
        [feed_relay(&self.host, &self.tables), Box::pin(self.run())]
    }

    async fn run(self) {
        // By feed: when its next step is due, if that is not at once.
        let mut postponed: BTreeMap<u32, Monotonic> = BTreeMap::new();
        let mut last_feed = 0;
        loop {
            let change = self.tables.next_change(&*self.host);
            // A node whose engine fails stops by itself.
            let work = self.tables.copy_work(&*self.host).unwrap_or_default();
            let now = self.host.now();
            postponed.retain(|_, due| *due > now);
            let due = work.copies.iter().filter(|copy| !postponed.contains_key(&copy.feed));
            let in_turn = due.min_by_key(|copy| (copy.feed <= last_feed, copy.feed));
            let is_full =
                work.waiting_rows >= COPY_WAITING_ROWS || work.waiting_bytes >= COPY_WAITING_BYTES;
            match in_turn {
                None => {
                    self.host.pause(COPY_POLL).await;
                    if work.copies.is_empty() {
                        change.await;
                    }
                }
                Some(_) if is_full => {
                    self.host.pause(FULL_LANE_PAUSE).await;
                }
                Some(copy) => {
                    last_feed = copy.feed;
                    if let Some(pause) = self.advance(copy).await {
                        postponed.insert(copy.feed, self.host.now().after(pause));
                    }
                }
            }
        }
    }

    /// Runs one step. Returns how long the copy is to pause.
    async fn advance(&self, copy: &PendingCopy) -> Option<Duration> {
        let topic = match copy.is_started {
            true => (self.check_budget)(&copy.topic)
                .map_err(|full| NoTopic::Refused(full.message.clone())),
            false => create_feed_topic(&*self.host, copy).await,
        };
        let topic_problem = match topic {
            Ok(()) => None,
            Err(NoTopic::Refused(why)) => Some(why),
            Err(NoTopic::Unanswered) => return Some(FAILED_COPY_PAUSE),
        };
        let lacks_topic = topic_problem.is_some();
        let step = CopyStep { feed: copy.feed, topic_problem };
        if let Err(error) = self.run_step(copy.database, step).await {
            tracing::debug!(topic = copy.topic, "a changefeed's copy goes on later: {error}");
            return Some(FAILED_COPY_PAUSE);
        }
        if lacks_topic {
            return Some(FAILED_COPY_PAUSE);
        }
        let work = self.tables.copy_work(&*self.host).unwrap_or_default();
        let blocked = work.copies.iter().find(|one| one.feed == copy.feed)?;
        (blocked.is_started && !blocked.problem.is_empty()).then(|| {
            tracing::warn!(topic = copy.topic, "a changefeed is blocked: see quorate_changefeeds");
            BLOCKED_COPY_PAUSE
        })
    }

    async fn run_step(&self, database: u32, step: CopyStep) -> Result<(), Error> {
        let FeedCopier { host, tables, locks, catalogs, .. } = self;
        let settings = [("lock_timeout".to_owned(), COPY_LOCK_TIMEOUT.as_millis().to_string())];
        let session = OwnSession { host, tables, locks, catalogs, equip: &|_| {} };
        session.run(database, &settings, Request::CopyChangefeed(step)).await.map(drop)
    }
}
