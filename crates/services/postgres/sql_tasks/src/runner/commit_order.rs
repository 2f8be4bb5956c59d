//! Commit Order: has a transaction commit after each snapshot that began before its COMMIT arrived.
//!
//! No snapshot of a whole database is ahead of its home. So its commit asks nothing, and only makes
//! sure that the database is still whole. That of a spread database takes a stamp (`table_tasks`).
//! Without homes, a snapshot may have its timestamp from any group whose clock is ahead, so the
//! commit asks all groups for their clocks.

use super::SessionRunner;
use bytes::Bytes;
use sql_rows::limits::HOMES_LEVEL;
use sql_rows::{Commit, Read, Span, Timestamp, is_movable};
use sql_transactions::{Home, OUTBOX_STORAGES, RowSnapshot, outbox_trace};
use table_tasks::Groups;

impl SessionRunner {
    pub(super) fn has_several_groups(&self) -> bool {
        self.tables.routes().is_some_and(|routes| routes.groups().len() > 1)
    }

    /// Must come last before a transaction is sent.
    pub(super) async fn order_commit(
        &self,
        commit: &mut Commit,
        is_staged: bool,
    ) -> Result<(), String> {
        if (!is_staged && self.watch_home(commit))
            || !self.has_several_groups()
            || self.database().is_some_and(|database| database.home().is_some())
        {
            return Ok(());
        }
        Box::pin(self.follow_open_snapshots(commit, self.running.read_at)).await
    }

    /// Has the commit refused if its database has changed its home, in the place of a stamp.
    /// Returns whether it does. The watch is the last read.
    pub(super) fn watch_home(&self, commit: &mut Commit) -> bool {
        let (Some(database), Some(last)) = (self.database(), &self.snapshot) else { return false };
        let watches = match database.home() {
            Some(_) => !database.is_spread() && commit.writes.iter().any(|it| is_movable(&it.key)),
            // A cluster with one group may have got more since the snapshot.
            None => {
                self.running.read_at.is_none()
                    && last.is_of_one_group()
                    && last.feature_level() >= HOMES_LEVEL
            }
        };
        commit.reads.extend(watches.then(|| Home::watch(database.number(), last.timestamp())));
        watches
    }

    /// `read_at` is the timestamp of a snapshot that was opened after COMMIT had arrived.
    async fn follow_open_snapshots(
        &self,
        commit: &mut Commit,
        read_at: Option<Timestamp>,
    ) -> Result<(), String> {
        let newest = match read_at {
            Some(timestamp) => timestamp,
            None => {
                let read = self.tables.read_for(
                    &self.host,
                    self.database(),
                    Groups::Home,
                    &self.wait_reason,
                );
                read.await?.timestamp()
            }
        };
        if newest > commit.start() {
            let nothing = Span { start: Bytes::new(), end: Bytes::new() };
            commit.reads.push(Read { span: nothing, since: newest });
        }
        Ok(())
    }

    /// After a commit that was too old. An idle home's clock can be below the first group's
    /// horizon, if no member has replicas of both. A snapshot of all groups advances it.
    pub(super) async fn advance_home(&self) {
        if let Some(database) = self.database().filter(|database| database.home().is_some()) {
            drop(
                self.tables
                    .read_for(&self.host, Some(database), Groups::All, &self.wait_reason)
                    .await,
            );
        }
    }

    /// Notes in the database's home that its rows are committed together with the outbox's.
    pub(super) fn trace_outbox(&self, commit: &mut Commit, is_staged: bool) {
        let has_moved = |home: Home| self.tables.first() != Some(home.group);
        let Some(database) = self.database().filter(|it| it.home().is_some_and(has_moved)) else {
            return;
        };
        let is_message =
            |key: &[u8]| OUTBOX_STORAGES.iter().any(|it| key.starts_with(&it.to_be_bytes()));
        let writes =
            |is_meant: &dyn Fn(&[u8]) -> bool| commit.writes.iter().any(|it| is_meant(&it.key));
        if is_staged || (writes(&is_message) && writes(&is_movable)) {
            commit.writes.push(outbox_trace(database.number(), self.number));
        }
    }
}
