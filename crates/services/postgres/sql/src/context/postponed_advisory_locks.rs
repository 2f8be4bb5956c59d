//! Postponed advisory locks: those that a statement asks the leader for all at once.
//!
//! As with rows (`postponed_claims`), a statement that has restarted a few times goes on as if it
//! had each further lock. It asks for them in their order when it ends, waits, or is about to have
//! a lasting effect. It keeps those that it frees until its end, or each run would ask again.
//!
//! Invariant: a run that has assumed a lock is always undone. The next one has a newer snapshot.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::session_locks::CountedLock;
use super::{Claim, Context};
use crate::locks::{LockRequest, Strength};
use crate::outcome::{Fail, Pause, Result};
use crate::step::Need;

/// Of one statement.
#[derive(Default)]
pub(super) struct PostponedAdvisoryLocks {
    /// For those that the run has assumed.
    request: Option<LockRequest>,
    /// Those of them that the run holds for the session, as the client counts them.
    of_session: Vec<CountedLock>,
    /// Those of earlier requests, after each of which the snapshot was renewed.
    asked: BTreeSet<Bytes>,
}

/// What became of an advisory lock at the leader.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Grant {
    Given,
    /// It was given before the snapshot was made, so the snapshot has all that the lock guards.
    GivenBeforeSnapshot,
    Assumed,
    Refused,
}

impl Context {
    pub(super) fn claim_advisory(
        &mut self,
        key: &Bytes,
        strength: Strength,
        waits: bool,
    ) -> Result<Grant> {
        let needed = match self.claim(key, strength, waits) {
            Ok(true) if self.was_postponed(key) => return Ok(Grant::GivenBeforeSnapshot),
            Ok(true) => return Ok(Grant::Given),
            Ok(false) => return Ok(Grant::Refused),
            Err(Fail::Pause(Pause::Host(Need::ClusterLocks(needed)))) if self.postpones() => needed,
            Err(fail) => {
                self.statement.postponed_claims.restarts += 1;
                return Err(fail);
            }
        };
        match &mut self.statement.postponed_claims.advisory.request {
            Some(all)
                if (all.locks[0].mode, all.wait_policy)
                    == (strength.into(), needed.wait_policy) =>
            {
                all.locks.extend(needed.locks);
            }
            // One request has locks of one kind, and the earlier ones come first.
            Some(_) => self.claim_assumed_advisory()?,
            none => *none = Some(LockRequest { enough: usize::MAX, ..*needed }),
        }
        Ok(Grant::Assumed)
    }

    fn was_postponed(&self, key: &Bytes) -> bool {
        self.statement.postponed_claims.advisory.asked.contains(key)
            && self.claim_of(key) == Claim::Ours
    }

    pub(super) fn assumed_session_locks(&mut self) -> &mut Vec<CountedLock> {
        &mut self.statement.postponed_claims.advisory.of_session
    }

    /// The run is undone without a request for the locks that it has assumed.
    pub(super) fn forget_assumed(&mut self) {
        self.assumed_session_locks().clear();
        self.statement.postponed_claims.advisory.request = None;
    }

    /// Undoes the run if it has assumed locks, and asks for them.
    pub(crate) fn claim_assumed(&mut self) -> Result<()> {
        self.stop_guess()?;
        self.claim_assumed_advisory()?;
        self.claim_assumed_rows()
    }

    /// They come before the rows that they guard.
    fn claim_assumed_advisory(&mut self) -> Result<()> {
        let locks = &mut self.statement.postponed_claims.advisory;
        let Some(mut request) = locks.request.take() else { return Ok(()) };
        locks.of_session.clear();
        let mut keys = BTreeSet::new();
        request.locks.retain(|lock| keys.insert(lock.key.clone()));
        locks.asked.append(&mut keys);
        self.forget_assumed_rows();
        self.free_unclaimed();
        self.renew_snapshot();
        Err(self.ask_leader(request))
    }

    /// Must follow each run of a statement.
    pub(super) fn end_assuming<T>(&mut self, result: &Result<T>) -> Result<()> {
        if let Err(Fail::Pause(Pause::Host(Need::Thread | Need::Settle | Need::Reserve(_)))) =
            result
        {
            // The host has to serve these, and the next run assumes the locks again.
            self.forget_assumed();
        }
        self.claim_assumed_advisory()
    }
}
