//! Waits: how a statement gets what its host supplies, such as a lock or sequence numbers.
//!
//! A *plain* statement has had no effects besides its own writes. It unwinds, and restarts once the
//! host has answered; no client can tell. A statement has *effects* once it has run a statement of
//! a function, raised a notice, slept, or used an advisory lock. It then waits in place, on a
//! thread of its own. On a front end it restarts once to get that thread, before any wait.
//!
//! ```text
//! select count(*) into before …;   -- the outer statement has effects from here on
//! update … where id = 1;           -- plain: it unwinds for the lock, and restarts alone
//! select count(*) into after …;    -- gets a newer snapshot, since a lock was waited for
//! ```
//!
//! Invariant: a run on a front end has no effect that its restart does not undo. Not here: the
//! restarts of a function's statements (`inner_statements`).

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use sql_rows::Timestamp;
use sql_transactions::SnapshotScope;
use sql_types::work::Work;

use super::Context;
use super::autonomous::AutonomousTransaction;
use super::narrow::Narrowing;
use crate::outcome::{Fail, Pause, Result};
use crate::settings::{Settings, Timeout};
use crate::step::{Answer, Need, Notice, StatementThread, Wait, WaitTerms};

/// The thread of the running turn, for snapshots that outlast it.
pub(super) type SharedThread = Arc<Mutex<Option<Arc<dyn StatementThread>>>>;

#[derive(Default)]
pub(crate) struct Waits {
    /// The open transaction reads rows that do not belong to its database.
    pub(crate) needs_all_groups: bool,
    pub(super) narrow: Narrowing,
    /// `None` on a front end.
    thread: Option<Arc<dyn StatementThread>>,
    pub(super) shared_thread: SharedThread,
    pub(super) run: RunState,
    /// The lock that the session has waited for last, while it does not have it.
    awaited_lock: Option<Bytes>,
    /// How many of the statement's notices the client has.
    pub(super) sent_notices: usize,
}

/// The innermost run of a statement.
#[derive(Clone, Copy, Default)]
pub(super) struct RunState {
    pub(super) has_effects: bool,
    /// It belongs to a statement of a function.
    pub(super) is_inner: bool,
    /// It writes or locks, so a conflict may restart it even after effects.
    pub(super) may_conflict: bool,
    pub(super) first_notice: usize,
    /// From this notice on, a restart of an enclosing statement would raise them again.
    pub(super) held_notices: Option<usize>,
}

/// What a wait needs of the session.
pub(super) struct Waiter<'a> {
    waits: &'a mut Waits,
    notices: &'a [Notice],
    work: &'a Work,
    settings: &'a Settings,
    has_sql_privileges: bool,
}

impl RunState {
    /// The first notice that a restart would raise again.
    pub(super) fn first_held_notice(self) -> Option<usize> {
        let may_restart = self.may_conflict || !self.has_effects;
        self.held_notices.or(may_restart.then_some(self.first_notice))
    }
}

impl Waits {
    pub(super) fn waiter<'a>(
        &'a mut self,
        notices: &'a [Notice],
        work: &'a Work,
        settings: &'a Settings,
        has_sql_privileges: bool,
    ) -> Waiter<'a> {
        Waiter { waits: self, notices, work, settings, has_sql_privileges }
    }

    pub(crate) fn set_thread(&mut self, thread: Option<Arc<dyn StatementThread>>) {
        if self.thread.is_some() || thread.is_some() {
            self.shared_thread.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&thread);
            self.thread = thread;
        }
    }

    pub(crate) fn has_effects(&self) -> bool {
        self.run.has_effects
    }

    pub(super) fn begin_statement(&mut self) {
        self.end_run();
        self.end_lock_wait();
        self.narrow = Narrowing::default();
    }

    /// The session's own work after a run unwinds, as a plain statement does.
    pub(crate) fn end_run(&mut self) {
        self.run = RunState::default();
    }

    pub(super) fn end_lock_wait(&mut self) {
        self.awaited_lock = None;
    }
}

impl Waiter<'_> {
    pub(super) fn has_effects(&self) -> bool {
        self.waits.run.has_effects
    }

    pub(super) fn is_in_function(&self) -> bool {
        self.waits.run.has_effects || self.waits.run.is_inner
    }

    pub(super) fn has_thread(&self) -> bool {
        self.waits.thread.is_some()
    }

    pub(super) fn set_awaited_lock(&mut self, key: Option<Bytes>) {
        self.waits.awaited_lock = key;
    }

    /// The session has this lock now, so its next wait is another one.
    pub(super) fn end_lock_wait(&mut self, key: &Bytes) {
        self.waits.awaited_lock.take_if(|awaited| awaited == key);
    }

    /// Must follow each wait, once its answer is noted.
    pub(super) fn check_interrupt(&mut self) -> Result<()> {
        Ok(self.work.check_interrupt().inspect_err(|_| self.waits.end_lock_wait())?)
    }

    fn terms(&mut self, need: &Need, oldest_snapshot: Option<Timestamp>) -> WaitTerms {
        let awaited = &mut self.waits.awaited_lock;
        let continues_lock_wait = match need {
            Need::LocalLock(key) => awaited.replace(key.clone()).as_ref() == Some(key),
            Need::ClusterLocks(_) => awaited.is_some(),
            _ => false,
        };
        WaitTerms {
            lock_timeout: self.settings.timeout(Timeout::Lock),
            continues_lock_wait,
            has_sql_privileges: self.has_sql_privileges,
            oldest_snapshot,
            needs_all_groups: self.waits.needs_all_groups,
            accepts_narrow: self.waits.narrow.accepts(),
        }
    }

    /// Waits in place. Without a thread, the statement restarts to get one.
    pub(super) fn block(&mut self, need: Need, oldest: Option<Timestamp>) -> Result<Answer> {
        let Some(thread) = self.waits.thread.clone() else {
            return Err(Need::WaitingThread.into());
        };
        self.check_interrupt()?;
        let terms = self.terms(&need, oldest);
        let wait = Wait { need, terms };
        if wait.may_be_long() {
            self.send_notices()?;
        }
        match thread.wait(wait) {
            Answer::Refused(error) => Err(Fail::Error(error)),
            answer => Ok(answer),
        }
    }

    /// Sends those that no restart would raise again.
    fn send_notices(&mut self) -> Result<()> {
        let end = self.waits.run.first_held_notice().unwrap_or(self.notices.len());
        let Some(due) = self.notices.get(self.waits.sent_notices..end) else { return Ok(()) };
        let due = due.iter().filter(|notice| self.settings.sends(notice.severity));
        let due: Vec<Notice> = due.cloned().collect();
        self.waits.sent_notices = end;
        if due.is_empty() { Ok(()) } else { self.block(Need::Notices(due), None).map(drop) }
    }
}

impl Context {
    fn waiter(&mut self) -> Waiter<'_> {
        self.waits.waiter(&self.notices, &self.work, &self.settings, self.roles.has_sql_privileges)
    }

    /// For a need that the session hands to its host between two turns.
    pub(crate) fn wait_terms(&mut self, need: &Need) -> WaitTerms {
        let oldest = self.transaction.first_snapshot;
        self.waiter().terms(need, oldest)
    }

    /// Must come before anything that a restart would repeat visibly. From here on, the running
    /// statement waits in place.
    pub(crate) fn begin_effects(&mut self) -> Result<()> {
        if !self.waits.run.has_effects {
            self.require_wide()?;
            self.locker().settle_plain_run()?;
            self.waits.run.has_effects = true;
        }
        Ok(())
    }

    /// The same before something that other sessions notice, which has to follow the statement's
    /// locks so far.
    pub(crate) fn begin_ordered_effect(&mut self) -> Result<()> {
        self.begin_effects()?;
        self.locker().claim_assumed_rows()
    }

    /// The same before something that no restart undoes.
    pub(crate) fn begin_lasting_effect(&mut self) -> Result<()> {
        self.begin_ordered_effect()?;
        if self.waits.thread.is_some() { Ok(()) } else { Err(Need::WaitingThread.into()) }
    }

    /// Gets what the statement lacks, which is no lock. A plain statement on a front end restarts
    /// for it, and must find it in its next run.
    pub(crate) fn wait(&mut self, pause: impl Into<Pause>) -> Result<()> {
        let has_thread = self.waits.thread.is_some() && !self.locks.is_guessing();
        match has_thread || self.waits.run.has_effects {
            true => self.wait_in_place(pause.into()),
            false => Err(Fail::Pause(pause.into())),
        }
    }

    /// Must come before reads of the outbox or of other databases, whose last commits a snapshot of
    /// the database's home may lack. A statement that cannot restart reads on in that snapshot,
    /// which is consistent, but may be some seconds old for those rows.
    pub(crate) fn read_all_groups(&mut self) -> Result<()> {
        let lacks_groups = self.snapshot_scope().is_some_and(|it| it != SnapshotScope::Cluster);
        let has_asked = std::mem::replace(&mut self.waits.needs_all_groups, true);
        let may_restart = self.transaction.may_renew_snapshot() && !self.waits.has_effects();
        if lacks_groups && may_restart && !has_asked {
            self.transaction.forget_snapshot();
            return Err(Need::Snapshot.into());
        }
        Ok(())
    }

    /// The same before a look at where the rows of a spread database are.
    pub(crate) fn read_current_routes(&mut self) -> Result<()> {
        match self.transaction()?.scope() {
            SnapshotScope::Database | SnapshotScope::Group(_) => self.read_all_groups(),
            SnapshotScope::Cluster | SnapshotScope::Home => Ok(()),
        }
    }

    /// As [`Self::wait`], for a statement that would otherwise restart again and again.
    pub(crate) fn wait_in_place(&mut self, pause: Pause) -> Result<()> {
        if self.waits.thread.is_none() {
            return Err(Need::WaitingThread.into());
        }
        let oldest = self.transaction.first_snapshot;
        match AutonomousTransaction::for_pause(pause, self) {
            Ok(mut autonomous) => {
                while let Some(need) = autonomous.next(self).map_err(Fail::Error)? {
                    let answer = self.waiter().block(need, oldest)?;
                    autonomous.provide(answer, self);
                }
            }
            Err(Need::WaitingThread) => {}
            Err(need) => {
                let answer = self.waiter().block(need, oldest)?;
                self.provide(answer);
            }
        }
        self.waiter().check_interrupt()
    }

    /// Takes the host's answer to a need of a statement.
    pub(crate) fn provide(&mut self, answer: Answer) {
        match answer {
            Answer::Done => {}
            Answer::Snapshot(snapshot) => {
                if !matches!(snapshot.scope(), SnapshotScope::Group(_)) {
                    self.locks.date_grants(snapshot.timestamp());
                }
                self.provide_snapshot(snapshot);
            }
            Answer::StaleSnapshot(snapshot) => self.begin_guess(snapshot),
            Answer::Locks(answer) => {
                self.locker().note_answer(answer);
                self.widen_for_grants();
            }
            Answer::TransactionId(id) => self.transaction.id = Some(id),
            Answer::Slots(answer) => self.statement.slots.provide(*answer),
            Answer::Activity(activity) => self.statement.activity = Some(Arc::new(*activity)),
            Answer::Statistics(request, others) => self.note_gathered(*request, others),
            Answer::Moved(outcome) => self.statement.moved = Some(outcome.map_err(|error| *error)),
            _ => unreachable!("a statement has not asked for this"),
        }
    }

    /// A statement that takes long sends its notices as it goes.
    #[cold]
    pub(super) fn send_notices_if_long(&mut self) -> Result<()> {
        match self.work.is_long && self.waits.thread.is_some() {
            true => self.waiter().send_notices(),
            false => Ok(()),
        }
    }

    /// Removes the notices of the statement, and returns those that the client does not have yet.
    pub(crate) fn take_notices(&mut self) -> impl Iterator<Item = Notice> {
        let (sent, settings) = (std::mem::take(&mut self.waits.sent_notices), &self.settings);
        self.notices.drain(..).skip(sent).filter(|notice| settings.sends(notice.severity))
    }

    /// The work since so many notices is undone.
    pub(crate) fn forget_notices_from(&mut self, first: usize) {
        self.notices.truncate(first);
        self.waits.sent_notices = self.waits.sent_notices.min(first);
    }
}
