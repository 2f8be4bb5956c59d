//! Guesses: a write at a follower gets its locks and its snapshot in one round trip.
//!
//! The statement finds its locks in a stale snapshot (`sql`). The leader sends a read index with
//! them, which stands in for the barrier of the next snapshot (`table_tasks`).

use super::SessionRunner;
use super::waits::Limits;
use crate::client::{Client, Length};
use sql::{GivenLocks, LockAnswer, LockRequest, Session};
use sql_transactions::RowSnapshot;
use std::sync::Arc;
use table_tasks::limits::LOCK_CALL;
use table_tasks::{LockEnding, LockWish};

impl SessionRunner {
    /// Whether a statement that locks rows would have to ask another member for them.
    pub(super) fn gains_by_guess(&self) -> bool {
        self.running.thread != Some(Length::Long)
            && self.tables.follows_locks(&*self.host, self.database())
            && !self.locks.are_all_delegated(self.number)
    }

    /// Answers a need for a snapshot without a barrier, if the session accepts that.
    pub(super) fn stale_snapshot(&mut self, session: &Session) -> Option<Arc<dyn RowSnapshot>> {
        if !session.may_guess_locks() || !self.gains_by_guess() {
            return None;
        }
        self.running.stale = self.tables.first_group(&*self.host);
        self.running.stale.as_ref()?.stale_snapshot(&self.tables)
    }

    /// Asks for as long as one call may take. Without a leader, the barrier does the waiting.
    pub(super) async fn lock_guessed(
        &mut self,
        client: &mut impl Client,
        LockRequest { wait_policy, enough, seen, locks }: LockRequest,
    ) -> LockAnswer {
        let waits = Vec::new();
        let wish = LockWish { session: self.number, wait_policy, enough, seen, waits, locks };
        let asking = self.host.within(LOCK_CALL, async {
            self.freed_locks().await;
            self.tables.lock(&self.host, &wish).await
        });
        let ending = self.wait_unseen(client, Limits::OF_WORK, asking).await.flatten();
        let Some(LockEnding::Given { taken, examined, held, index, granted, .. }) = ending else {
            return LockAnswer::Unknown;
        };
        let given = GivenLocks { taken, examined, held, granted, ..GivenLocks::default() };
        self.running.read_index = index;
        LockAnswer::Given(given)
    }
}
