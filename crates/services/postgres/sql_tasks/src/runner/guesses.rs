//! Guesses: a write at a follower gets its locks and its snapshot in one round trip.
//!
//! The statement finds its locks in a stale snapshot (`sql`). The leader sends a read index with
//! them, which stands in for the barrier of the next snapshot (`table_tasks`).

use super::SessionRunner;
use super::waits::Limits;
use crate::client::Client;
use sql::{GivenLocks, LockAnswer, LockRequest, Session};
use table_tasks::limits::LOCK_CALL;
use table_tasks::{LockEnding, LockWish};

impl SessionRunner {
    /// Whether a statement that locks rows would have to ask another member for them.
    pub(super) fn gains_by_guess(&self) -> bool {
        !self.running.is_apart
            && self.tables.follows_locks(&*self.host)
            && !self.locks.are_all_delegated()
    }

    /// Answers a need for a snapshot without a barrier, if the session accepts that.
    pub(super) fn offer_stale_snapshot(&mut self, session: &mut Session) -> bool {
        if !session.may_guess_locks() || !self.gains_by_guess() {
            return false;
        }
        self.running.stale = self.tables.first_group(&*self.host);
        let snapshot =
            self.running.stale.as_ref().and_then(|first| first.stale_snapshot(&self.tables));
        snapshot.map(|snapshot| session.provide_stale_snapshot(snapshot)).is_some()
    }

    /// Asks for as long as one call may take. Without a leader, the barrier does the waiting.
    pub(super) async fn lock_guessed(
        &mut self,
        client: &mut impl Client,
        session: &mut Session,
        LockRequest { wait_policy, enough, seen, locks }: LockRequest,
    ) {
        let waits = Vec::new();
        let wish = LockWish { session: self.number, wait_policy, enough, seen, waits, locks };
        let asking = self.host.within(LOCK_CALL, async {
            self.freed_locks().await;
            self.tables.lock(&self.host, &wish).await
        });
        let ending = self.wait_unseen(client, Limits::of_work(session), asking).await.flatten();
        let Some(LockEnding::Given { taken, examined, held, index, .. }) = ending else {
            return session.provide_locks(LockAnswer::Unknown);
        };
        let given = GivenLocks { taken, examined, held, ..GivenLocks::default() };
        session.provide_locks(LockAnswer::Given(given));
        self.running.read_index = index;
    }
}
