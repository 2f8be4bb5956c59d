//! Postponed claims: row locks that a statement asks the leader for at its end, all at once.
//!
//! Each request to the leader restarts the statement, so a function that locks n rows one by one
//! would run n times. After a few restarts the statement goes on with the locks of its node alone.
//!
//! Invariant: such a run has no effect unless the leader's locks turn out to be unneeded. The next
//! run finds them taken. From feature level 6, `assumed_locks` does this for rows.

use std::collections::BTreeSet;

use bytes::Bytes;
use sql_transactions::{LockMode, WaitPolicy, is_advisory};

use super::postponed_advisory_locks::PostponedAdvisoryLocks;
use super::{Claim, Context, is_interruption};
use crate::catalog::temporary::is_key;
use crate::limits::ROW_LOCK_RESTARTS;
use crate::outcome::{Fail, Result};

/// Of one statement.
#[derive(Default)]
pub(super) struct PostponedClaims {
    /// How often it has restarted to ask for rows or advisory locks.
    pub(super) restarts: u32,
    /// In the order in which the run came to them.
    wanted: Vec<(Bytes, LockMode)>,
    pub(super) advisory: PostponedAdvisoryLocks,
}

impl Context {
    /// As [`Context::claim_all`], for rows. Claims that wait may be left for the statement's end.
    pub(crate) fn claim_rows(
        &mut self,
        keys: &[Bytes],
        mode: LockMode,
        wait_policy: WaitPolicy,
        enough: usize,
    ) -> Result<()> {
        if self.locks.are_delegated() {
            if let Some(refusal) =
                self.write_refusal().filter(|_| !keys.iter().all(|key| is_key(key)))
            {
                return Err(refusal.clone().into());
            }
            let may_assume = self.postpones() && self.statement.assumed.are_allowed;
            let may_gather = !self.has_room_for(keys.len())
                && self.statement.assumed.are_allowed
                && self.has_row_sets();
            if wait_policy == WaitPolicy::Waits
                && (may_gather || may_assume || self.has_assumed_rows())
            {
                // Each row is assumed or gathered when it is locked.
                return Ok(());
            }
        } else if wait_policy == WaitPolicy::Waits && self.postpones() {
            let claims = &mut self.statement.postponed_claims;
            claims.wanted.extend(keys.iter().map(|key| (key.clone(), mode)));
            return Ok(());
        }
        let claimed = self.claim_all(keys, mode, wait_policy, enough);
        self.statement.postponed_claims.restarts += u32::from(claimed.is_err());
        claimed
    }

    /// Whether the statement has restarted so often that it asks for further locks at its end.
    pub(super) fn postpones(&self) -> bool {
        self.can_unwind() && self.statement.postponed_claims.restarts >= ROW_LOCK_RESTARTS
    }

    /// Must follow each run of a statement.
    pub(crate) fn claim_postponed<T>(&mut self, result: Result<T>) -> Result<T> {
        let wanted = std::mem::take(&mut self.statement.postponed_claims.wanted);
        // Other errors may come from a lock that the run lacks. These would be lost in a new run.
        let is_interrupted = matches!(&result, Err(Fail::Error(error)) if is_interruption(error));
        if is_interrupted || self.statement.has_ended_transaction {
            self.forget_assumed();
            self.forget_assumed_rows();
            if !wanted.is_empty() {
                self.free_unclaimed();
            }
            return result;
        }
        self.end_assuming(&result)?;
        self.end_assumed_rows(&result)?;
        if wanted.is_empty() || matches!(result, Err(Fail::Pause(_))) {
            return result;
        }
        for mode in [LockMode::Exclusive, LockMode::Shared] {
            let mut seen = BTreeSet::new();
            let keys = wanted.iter().filter(|(key, own)| *own == mode && seen.insert(key));
            let keys: Vec<Bytes> = keys.map(|(key, _)| key.clone()).collect();
            if let Err(fail) = self.claim_all(&keys, mode, WaitPolicy::Waits, usize::MAX) {
                self.free_unclaimed();
                return Err(fail);
            }
        }
        result
    }

    /// Frees what the run has locked at this node only: the holder of the leader's lock needs it.
    pub(super) fn free_unclaimed(&mut self) {
        let is_unclaimed = |key: &&Bytes| !is_advisory(key) && self.claim_of(key) != Claim::Ours;
        let unclaimed: BTreeSet<Bytes> =
            self.transaction.held.keys().filter(is_unclaimed).cloned().collect();
        self.free_new_locks(|key| unclaimed.contains(key));
    }
}
