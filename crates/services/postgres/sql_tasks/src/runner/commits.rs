//! Commits: sends a session's transactions, and has them wait for tables that others have locked.
//!
//! A writer can come to its commit while a table is reserved: for a large statement, or below
//! feature level 6. Only then it asks the leader to share the locks of its tables. That wait finds
//! deadlocks, and ends as other waits for locks do. The writer keeps these locks while it is
//! repeated, so the next holder comes later.

use super::SessionRunner;
use super::prepared::is_finishing;
use super::waits::{Limits, Turn};
use crate::client::{Certainty, Client, Right};
use crate::limits::{DEADLOCK_LOOKS, DEADLOCK_PAUSE, REFUSALS_UNSHARED};
use crate::table_answers;
use bytes::Bytes;
use clocks::WallTime;
use sql::{CommitKind, Error, Outcome, Session, state};
use sql_rows::{Commit, Span, Timestamp};
use sql_transactions::{LockMode, RowSnapshot, StagedPart, WaitPolicy, WantedLock};
use std::sync::Arc;
use table_tasks::{
    Announcement, Attempts, Blocked, Ending, LockEnding, LockWish, Refused, Staging,
    is_notification,
};
use tasks::SharedHost;

pub(super) struct Commits {
    /// Of the request that is being answered, or of a transaction that has locked tables.
    pub(super) attempts: Arc<Attempts>,
    /// Of the session's autonomous transactions, whose commits must not end the transaction's
    /// reservation.
    autonomous_commits: Arc<Attempts>,
    /// How often the request was refused.
    refusals: u32,
    /// It was refused because its own locks keep the holder of a table from ending.
    is_deadlocked: bool,
    /// Locks of tables that it shares at the leader.
    shared: Vec<Bytes>,
    /// The bulk of a large transaction, until its commit.
    pub(super) staging: Option<Staging>,
    /// What the pledge of PREPARE TRANSACTION has to cover of that bulk.
    pub(super) prepared_part: Option<Box<StagedPart>>,
}

/// Whose commit or snapshot it is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sender {
    /// The client's transaction.
    Transaction,
    Autonomous,
}

/// Why a session has stopped waiting for tables.
pub(super) enum NotShared {
    Deadlock,
    Interrupted(Box<Error>),
}

impl Commits {
    pub(super) fn new(host: &SharedHost) -> Commits {
        Commits {
            attempts: fresh(host),
            autonomous_commits: fresh(host),
            refusals: 0,
            is_deadlocked: false,
            shared: Vec::new(),
            staging: None,
            prepared_part: None,
        }
    }

    /// The transaction must free its locks, also if it is replayed.
    pub(super) fn note_deadlock(&mut self) -> Outcome {
        self.is_deadlocked = true;
        Outcome::Conflict
    }

    pub(super) fn take_deadlock(&mut self) -> bool {
        std::mem::take(&mut self.is_deadlocked)
    }

    pub(super) fn attempts_of(&self, sender: Sender) -> Arc<Attempts> {
        Arc::clone(match sender {
            Sender::Transaction => &self.attempts,
            Sender::Autonomous => &self.autonomous_commits,
        })
    }
}

fn fresh(host: &SharedHost) -> Arc<Attempts> {
    Arc::new(Attempts::new(host.random()))
}

impl SessionRunner {
    pub(super) async fn commit(
        &mut self,
        client: &mut impl Client,
        session: &mut Session,
        commit: Commit,
    ) -> Outcome {
        let right = match session.commit_kind() {
            CommitKind::Databases => Right::WriteAllDatabases,
            CommitKind::Transaction => Right::Write,
        };
        if !session.commits_stage() {
            self.commits.staging = None;
        }
        let notifies = commit.writes.iter().any(|write| is_notification(&write.key))
            || (session.commits_stage()
                && self.commits.staging.as_ref().is_some_and(Staging::notifies));
        let is_destructive = !session.destructive_operations().is_empty();
        let began = is_destructive.then(|| WallTime(self.host.wall_ms().unsigned_abs()));
        let mut outcome = match self.check_right(client, right) {
            Ok(()) if is_finishing(session) => {
                Box::pin(self.commit_transaction(client, session, commit)).await
            }
            Ok(()) => match self.check_commit_growth(client, &commit).await {
                Ok(()) => self.commit_transaction(client, session, commit).await,
                Err(refused) => refused,
            },
            Err(error) => Outcome::Refused(Box::new(error)),
        };
        if let Outcome::Committed(at) = outcome {
            self.notified = self.notified.max(notifies.then_some(at));
            // What was done is not done again.
            self.history.spoil();
        }
        if let Outcome::Committed(_) | Outcome::Unknown = outcome {
            let is_unknown = outcome == Outcome::Unknown;
            let certainty = if is_unknown { Certainty::Unknown } else { Certainty::Committed };
            for operation in session.administrative_operations() {
                client.report_administrative(operation, certainty);
            }
            if let Some(began) = began {
                for operation in session.destructive_operations() {
                    client.report_destructive(began, operation, certainty);
                }
            }
        }
        if matches!(outcome, Outcome::Committed(_)) && !session.account_changes().is_empty() {
            let changes = session.account_changes().to_vec();
            if let Err(error) = Box::pin(client.change_accounts(changes)).await {
                outcome = Outcome::Refused(Box::new(error));
            }
        }
        outcome
    }

    pub(super) async fn commit_autonomous(
        &mut self,
        client: &mut impl Client,
        mut commit: Commit,
        takes_numbers: bool,
    ) -> Outcome {
        if let Err(error) = self.check_right(client, Right::Write) {
            return Outcome::Refused(error.into());
        }
        self.watch_home(&mut commit);
        let outcome = self.send(client, None, commit).await;
        if matches!(outcome, Outcome::Committed(_)) && !takes_numbers {
            // What was done is not done again.
            self.history.spoil();
        }
        if outcome != Outcome::Conflict && self.commits.autonomous_commits.are_used() {
            self.commits.autonomous_commits = fresh(&self.host);
        }
        outcome
    }

    async fn commit_transaction(
        &mut self,
        client: &mut impl Client,
        session: &mut Session,
        commit: Commit,
    ) -> Outcome {
        self.database().inspect(|database| database.note_commit());
        self.count_commit();
        let is_staged = session.commits_stage();
        let mut commit = self.commit_of(session, commit);
        self.trace_outbox(&mut commit, is_staged);
        let ready = self.order_commit(&mut commit, is_staged).await;
        if let Err(why) = ready.and(self.check_gateway().await) {
            let refused = table_answers::outcome(Ending::Refused(Refused::Because(why)));
            return self.after_transaction(client, session, refused).await;
        }
        let outcome = match is_staged {
            true => Box::pin(self.commit_staged(client, session, commit)).await,
            false => match self.announcement(session, &commit) {
                Some(notice) => {
                    Box::pin(self.send_announced(client, session, commit, notice)).await
                }
                None => self.send(client, Some(session), commit).await,
            },
        };
        if matches!(&outcome, Outcome::Refused(error) if error.code == state::SNAPSHOT_TOO_OLD) {
            Box::pin(self.advance_home()).await;
        }
        let outcome = match session.transaction_id() {
            Some(_) => Box::pin(self.after_commit_with_id(outcome)).await,
            None => outcome,
        };
        self.after_transaction(client, session, outcome).await
    }

    /// For a transaction that has nothing left to do under its locks once it is committed.
    fn announcement(&self, session: &Session, commit: &Commit) -> Option<Announcement> {
        let is_plain = !session.holds_tables() && session.account_changes().is_empty();
        let since = self.snapshot.as_ref().filter(|it| is_plain && !it.is_narrow())?.timestamp();
        self.tables.announcement(&*self.host, self.number, commit, since)
    }

    async fn send_announced(
        &mut self,
        client: &mut impl Client,
        session: &mut Session,
        commit: Commit,
        announcement: Announcement,
    ) -> Outcome {
        let (tables, host) = (Arc::clone(&self.tables), Arc::clone(&self.host));
        let sending = self.send(client, Some(session), commit);
        let outcome = tables.announcing(&*host, &announcement, sending).await;
        if matches!(outcome, Outcome::Committed(_)) {
            tables.note_committed(&*host, announcement);
        }
        outcome
    }

    pub(super) async fn after_transaction(
        &mut self,
        client: &mut impl Client,
        session: &mut Session,
        outcome: Outcome,
    ) -> Outcome {
        if outcome != Outcome::Conflict {
            self.end_commits();
            return outcome;
        }
        self.commits.refusals += 1;
        session.expect_replay(self.history.whole().is_some_and(|asked| !asked.is_empty()));
        // A writer that is slower than the holders never comes as far as their reservations.
        if self.commits.refusals == REFUSALS_UNSHARED && self.commits.shared.is_empty() {
            let locks = session.used_table_locks();
            if let Err(NotShared::Interrupted(error)) = self.share_tables(client, locks).await {
                return Outcome::Refused(error);
            }
        }
        outcome
    }

    /// Without a session, the commit is that of an autonomous transaction.
    async fn send(
        &mut self,
        client: &mut impl Client,
        mut session: Option<&mut Session>,
        mut commit: Commit,
    ) -> Outcome {
        let sender = if session.is_some() { Sender::Transaction } else { Sender::Autonomous };
        let (tables, attempts) = (self.tables.clone(), self.commits.attempts_of(sender));
        let (mut deadlocks, mut is_sharing) = (0, false);
        while deadlocks < DEADLOCK_LOOKS {
            let sent = match is_sharing {
                false => tables.commit_unless_blocked(&self.host, &attempts, commit).await,
                // What is still reserved belongs to a statement, or to a node that is gone.
                true => Box::pin(tables.commit_unless_staged(&self.host, &attempts, commit)).await,
            };
            let by;
            Blocked { commit, by } = match sent {
                Ok(ending) => return table_answers::outcome(ending),
                Err(blocked) => *blocked,
            };
            if let Some(wait_reason) = by.as_wait() {
                match Box::pin(self.outwait(client, wait_reason)).await {
                    Ok(()) => continue,
                    Err(refused) => return refused,
                }
            }
            // The lock of a sequence has the name of its row.
            let locks = match &mut session {
                Some(session) => session.used_table_locks(),
                None => commit.writes.iter().map(|write| write.key.clone()).collect(),
            };
            match self.share_tables(client, locks).await {
                Ok(()) => is_sharing = true,
                Err(NotShared::Interrupted(error)) => return Outcome::Refused(error),
                // The holder may wait for this session without being the one that has reserved.
                Err(NotShared::Deadlock) => {
                    deadlocks += 1;
                    self.host.pause(DEADLOCK_PAUSE).await;
                }
            }
        }
        match sender {
            Sender::Autonomous => {
                Outcome::Refused(Error::new(state::DEADLOCK_DETECTED, "deadlock detected").into())
            }
            // The transaction frees its locks and is repeated, so the holder can go on.
            Sender::Transaction => self.commits.note_deadlock(),
        }
    }

    /// Waits until no other transaction has one of these locks of tables alone, and keeps it so.
    pub(super) async fn share_tables(
        &mut self,
        client: &mut impl Client,
        all: Vec<Bytes>,
    ) -> Result<(), NotShared> {
        let (mut wanted, since) = (all.clone(), self.host.now());
        while !wanted.is_empty() {
            self.commits.shared.extend(wanted.iter().cloned());
            self.commits.shared.sort_unstable();
            self.commits.shared.dedup();
            let woken = self.locks.expect(self.number);
            match self.ask_to_share(client, wanted.clone(), self.limits(since)).await {
                // It waits without other tables: the holder may lock them next.
                Some(LockEnding::Given { held: Some(key), .. })
                    if self.commits.shared.len() > 1 =>
                {
                    self.unshare_tables();
                    self.freed_locks().await;
                    wanted = vec![key];
                }
                Some(LockEnding::Given { held: Some(_), .. }) => {
                    self.tables.give_back(&self.host, &self.commits.attempts).await;
                    let freed = self.next_turn(woken);
                    if self.wait(client, self.limits(since), freed).await == Some(Turn::Deadlock) {
                        self.unshare_tables();
                        return Err(NotShared::Deadlock);
                    }
                }
                Some(LockEnding::Given { .. }) if wanted != all => wanted.clone_from(&all),
                Some(LockEnding::Deadlock { .. }) => {
                    self.unshare_tables();
                    return Err(NotShared::Deadlock);
                }
                Some(_) => wanted.clear(),
                None => {}
            }
            self.locks.expect_nothing(self.number);
            self.check_time();
            if let Err(error) = self.interrupter.check() {
                return Err(NotShared::Interrupted(error.into()));
            }
        }
        Ok(())
    }

    async fn ask_to_share(
        &self,
        client: &mut impl Client,
        keys: Vec<Bytes>,
        limits: Limits,
    ) -> Option<LockEnding> {
        let wish = LockWish {
            session: self.number,
            wait_policy: WaitPolicy::Waits,
            enough: usize::MAX,
            seen: Timestamp::default(),
            waits: self.locks.waits(),
            locks: keys.into_iter().map(|key| WantedLock { key, mode: LockMode::Shared }).collect(),
        };
        self.wait(client, limits, self.tables.lock(&self.host, &wish)).await
    }

    fn unshare_tables(&mut self) {
        let shared = std::mem::take(&mut self.commits.shared);
        if !shared.is_empty() {
            self.tables.unlock(self.number, &shared);
        }
    }

    pub(super) async fn reserve_tables(&mut self, client: &mut impl Client, rows: Vec<Span>) {
        let reserved = self.tables.reserve_tables(&self.host, &self.commits.attempts, rows);
        let now = self.host.now();
        self.wait(client, self.limits(now).with_time_for_call(now), reserved).await;
    }

    /// Ends the reservations of a transaction that has ended or failed.
    pub(super) async fn release_tables(&mut self, session: &mut Session) {
        if self.commits.attempts.have_tables() && !session.holds_tables() {
            Box::pin(self.tables.release_tables(&self.host, &self.commits.attempts)).await;
        }
    }

    /// The request, or one of its transactions, has ended. What it has reserved, shared or staged
    /// is free again, but for locked tables.
    pub(super) fn end_commits(&mut self) {
        self.unshare_tables();
        let commits = &mut self.commits;
        (commits.refusals, commits.is_deadlocked, commits.staging) = (0, false, None);
        if commits.attempts.have_tables() {
            commits.attempts.end_statement();
        } else if commits.attempts.are_used() {
            commits.attempts = fresh(&self.host);
        }
        if commits.autonomous_commits.are_used() {
            commits.autonomous_commits = fresh(&self.host);
        }
    }
}
