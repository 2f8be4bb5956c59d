//! Large Commits: stages the bulk of a transaction, and commits it with the rest.
//!
//! Staging takes as long as the rows need, so a cancel or `statement_timeout` ends it. A
//! transaction that waits for a locked table gives up its stages, since the holder may need them.

use super::SessionRunner;
use super::commits::{NotShared, Sender};
use super::prepared::is_finishing;
use super::waits::Limits;
use crate::client::{Client, Right};
use crate::limits::{DEADLOCK_LOOKS, DEADLOCK_PAUSE};
use crate::table_answers;
use sql::{Error, Outcome, Session, state};
use sql_rows::Commit;
use sql_transactions::Bulk;
use table_tasks::{Blocker, Ending, Refused, Staging, Unstaged, WaitReason};
use tasks::limits::CLUSTER_TIMEOUT;

impl SessionRunner {
    pub(super) async fn stage(
        &mut self,
        client: &mut impl Client,
        session: &mut Session,
        bulk: Bulk,
    ) -> Result<(), Outcome> {
        self.commits.staging = None;
        self.check_right(client, Right::Write).map_err(|error| Outcome::Refused(error.into()))?;
        if !is_finishing(session) {
            self.check_bulk_growth(client, &bulk).await?;
        }
        let mut staging = self.staging_of(client, session, bulk).await?;
        match self.stage_all(client, session, &mut staging, &mut 0).await {
            Ok(()) => {
                self.commits.staging = Some(staging);
                Ok(())
            }
            Err(outcome) => Err(self.after_transaction(client, session, outcome).await),
        }
    }

    pub(super) async fn commit_staged(
        &mut self,
        client: &mut impl Client,
        session: &mut Session,
        rest: Commit,
    ) -> Outcome {
        let Some(mut staging) = self.commits.staging.take() else { return Outcome::Conflict };
        let (attempts, mut setbacks) = (self.commits.attempts_of(Sender::Transaction), 0);
        loop {
            let sent = self.tables.commit_staged(&self.host, &attempts, &mut staging, &rest);
            let passed = match sent.await {
                Ok(ending) => return table_answers::outcome(ending),
                Err(blocker) => self.pass(client, session, blocker, &mut setbacks).await,
            };
            let staged = match passed {
                Ok(()) => self.stage_all(client, session, &mut staging, &mut setbacks).await,
                refused => refused,
            };
            if let Err(outcome) = staged {
                return outcome;
            }
        }
    }

    async fn stage_all(
        &mut self,
        client: &mut impl Client,
        session: &mut Session,
        staging: &mut Staging,
        setbacks: &mut u32,
    ) -> Result<(), Outcome> {
        let attempts = self.commits.attempts_of(Sender::Transaction);
        loop {
            let staged = self.tables.stage(&self.host, &attempts, staging);
            match self.wait(client, Limits::OF_WORK, staged).await {
                Some(Ok(())) => return Ok(()),
                Some(Err(Unstaged::Ended(ending))) => return Err(table_answers::outcome(ending)),
                Some(Err(Unstaged::Blocked(by))) => {
                    self.pass(client, session, by, setbacks).await?
                }
                None => return Err(self.interrupted()),
            }
        }
    }

    /// Waits until a transaction that has no stages can try again.
    async fn pass(
        &mut self,
        client: &mut impl Client,
        session: &mut Session,
        blocker: Blocker,
        setbacks: &mut u32,
    ) -> Result<(), Outcome> {
        if let Some(wait_reason) = blocker.as_wait() {
            return self.outwait(client, wait_reason).await;
        }
        *setbacks += 1;
        if *setbacks > DEADLOCK_LOOKS {
            // The transaction frees its locks, so the others can go on.
            return Err(self.commits.note_deadlock());
        }
        let Blocker::Reservation(reservation) = blocker else { return Ok(()) };
        let (locks, host) = (session.used_table_locks(), self.host.clone());
        match self.share_tables(client, locks).await {
            // What is still reserved belongs to a statement, or to a node that is gone.
            Ok(()) => {
                let gone = self.outwait(client, WaitReason::Reserved(reservation));
                host.within(CLUSTER_TIMEOUT, gone).await.unwrap_or(Ok(()))
            }
            Err(NotShared::Interrupted(error)) => Err(Outcome::Refused(error)),
            Err(NotShared::Deadlock) => {
                host.pause(DEADLOCK_PAUSE).await;
                Ok(())
            }
        }
    }

    /// Waits for another transaction as for a lock.
    pub(super) async fn outwait(
        &self,
        client: &mut impl Client,
        wait_reason: WaitReason,
    ) -> Result<(), Outcome> {
        let limits = self.limits(self.host.now());
        match self.wait(client, limits, self.tables.settle(&*self.host, wait_reason)).await {
            Some(Ok(())) => Ok(()),
            Some(Err(why)) => Err(table_answers::outcome(Ending::Refused(Refused::Because(why)))),
            None => Err(self.interrupted()),
        }
    }

    pub(super) fn interrupted(&self) -> Outcome {
        Outcome::Refused(self.interruption().into())
    }

    pub(super) fn interruption(&self) -> Error {
        self.check_time();
        let cancelled =
            || Error::new(state::QUERY_CANCELED, "canceling statement due to user request");
        self.interrupter.check().err().unwrap_or_else(cancelled)
    }
}
