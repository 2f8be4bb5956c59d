//! Lock timeouts: how long a statement waits for a lock, and where the error is raised.
//!
//! A statement is undone before it waits, and so are its settings and exception handlers. So it
//! notes the timeout that applies at the lock. When that has passed, a program runs again and gets
//! the error at the same lock, once for each timeout that it has waited.

use std::time::Duration;

use bytes::Bytes;
use sql_transactions::{LockName, WaitPolicy};
use sql_types::error::state;

use super::{Context, LazyMap};
use crate::locks::{GivenLocks, LockRequest};
use crate::outcome::{Result, refuse};
use crate::settings::Timeout;

/// Of one statement.
#[derive(Default)]
pub(crate) struct LockTimeouts {
    /// The shortest timeout of the locks that the run lacks; `Duration::MAX` if they have none.
    shortest: Option<Duration>,
    /// The run has assumed locks, so its request does not come from the place that needs them.
    has_assumed: bool,
    /// The lock that another session held last.
    awaited: Option<Bytes>,
    expired: LazyMap<Bytes, Expired>,
}

/// The waits for one lock that have timed out.
#[derive(Clone, Default)]
struct Expired {
    waited: Duration,
    /// The part that the run has raised errors for; `None` until it comes to the lock.
    raised: Option<Duration>,
}

impl LockTimeouts {
    pub(crate) fn begin_run(&mut self) {
        (self.shortest, self.has_assumed) = (None, false);
        if self.have_expired() {
            self.expired.values_mut().for_each(|expired| expired.raised = None);
        }
    }

    fn have_expired(&self) -> bool {
        !self.expired.is_empty()
    }

    /// The statement waits for something other than a lock, so a timeout ends it.
    pub(crate) fn await_no_lock(&mut self) {
        self.awaited = None;
    }

    /// Returns whether the statement begins to wait for this lock.
    pub(crate) fn await_lock(&mut self, key: &Bytes) -> bool {
        self.awaited.replace(key.clone()).as_ref() != Some(key)
    }
}

impl Context {
    /// How long the host may wait for what the session needs now.
    pub(crate) fn lock_timeout(&self) -> Option<Duration> {
        let noted = self.statement.lock_timeouts.shortest;
        noted.or(self.settings.timeout(Timeout::Lock)).filter(|limit| *limit != Duration::MAX)
    }

    /// Must come before the settings of a run that waits are undone.
    pub(crate) fn keep_lock_timeout(&mut self) {
        let limit = self.lock_timeout().unwrap_or(Duration::MAX);
        self.statement.lock_timeouts.shortest = Some(limit);
    }

    /// Must come where a run finds that it may have to wait for a lock, before it frees others.
    pub(super) fn check_lock_timeout(&mut self, key: &Bytes) -> Result<()> {
        self.raise_expired(key)?;
        let limit = self.settings.timeout(Timeout::Lock).unwrap_or(Duration::MAX);
        let shortest = self.statement.lock_timeouts.shortest.get_or_insert(limit);
        *shortest = limit.min(*shortest);
        Ok(())
    }

    /// The same for a lock that the run assumes.
    pub(super) fn check_assumed_timeout(&mut self, key: &Bytes) -> Result<()> {
        self.check_lock_timeout(key)?;
        self.statement.lock_timeouts.has_assumed = true;
        Ok(())
    }

    /// The same for a request to the leader.
    pub(super) fn check_request_timeout(&mut self, request: &LockRequest) -> Result<()> {
        if request.wait_policy != WaitPolicy::Waits || self.statement.lock_timeouts.has_assumed {
            return Ok(());
        }
        request.locks.iter().try_for_each(|lock| self.check_lock_timeout(&lock.key))
    }

    /// The same before a table is locked, so that a run that fails takes none of its locks.
    pub(super) fn check_table_timeout(&mut self, table: u32) -> Result<()> {
        let table = self.cluster_number(table);
        self.raise_expired(&LockName::Writers(table).key())?;
        self.raise_expired(&LockName::Referrers(table).key())?;
        self.check_lock_timeout(&LockName::Table(table).key())
    }

    fn raise_expired(&mut self, key: &Bytes) -> Result<()> {
        let timeouts = &mut self.statement.lock_timeouts;
        if !timeouts.have_expired() {
            return Ok(());
        }
        let Some(Expired { waited, raised }) = timeouts.expired.get_mut(key) else { return Ok(()) };
        let raised = raised.get_or_insert_default();
        match self.settings.timeout(Timeout::Lock) {
            Some(limit) if limit <= *waited - *raised => *raised += limit,
            _ => return Ok(()),
        }
        self.statement.timeline.pass_segment();
        refuse(state::LOCK_NOT_AVAILABLE, "canceling statement due to lock timeout")
    }

    /// Notes what the leader's answer says about other transactions.
    pub(crate) fn note_competitors(&mut self, given: &GivenLocks) {
        self.statement.lock_timeouts.awaited.clone_from(&given.held);
        let has_write_conflict =
            given.taken.iter().any(|(lock, written)| match LockName::of(&lock.key) {
                LockName::Row(_) | LockName::KeysOf(_) => *written > self.seen(),
                LockName::Advisory(_) => self.postpones() && self.lacks_snapshot(),
                _ => false,
            });
        if given.has_waited || has_write_conflict {
            self.note_wait();
        }
    }

    /// The host's wait has timed out. Returns whether the statement runs again, to get the error
    /// where a handler can catch it.
    pub(crate) fn defer_lock_timeout(&mut self) -> bool {
        let may_catch = self.statement.waiting.runs_volatile_program && self.can_unwind();
        let (limit, timeouts) = (self.lock_timeout(), &mut self.statement.lock_timeouts);
        let (Some(key), Some(limit), true) = (timeouts.awaited.take(), limit, may_catch) else {
            return false;
        };
        // Another run would not come to this lock either.
        if timeouts.expired.get(&key).is_some_and(|expired| expired.raised.is_none()) {
            return false;
        }
        let waited = &mut timeouts.expired.entry(key.clone()).or_default().waited;
        *waited = waited.saturating_add(limit);
        let now = self.host_time();
        self.statement.timeline.end_segment(now);
        let is_of_table = |key: &Bytes| {
            let name = LockName::of(key);
            matches!(name, LockName::Table(_) | LockName::Writers(_) | LockName::Referrers(_))
        };
        // Others must not queue behind a lock that the statement has given up.
        if is_of_table(&key) {
            self.free_new_locks(is_of_table);
        }
        self.unlock(&[]);
        true
    }
}
