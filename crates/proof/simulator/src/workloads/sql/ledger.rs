//! The ledger: what clients were told of each row of `entries`, and the first broken promise.
//!
//! Invariant: a row is `Unknown` before the statement is sent that can commit a change of its fate.
//! Clients note that from within their tasks, which can end at any wait.

use super::events::Events;
use super::feeds::FeedLedger;
use super::homes::Tenant;
use super::periods::Periods;
use super::probes::Probes;
use super::sequences::SequenceLedger;
use super::tallies::Tallies;
use super::transfers::Transfers;
use crate::cluster::witness::Violation;
use crate::mark::{Mark, Marks};
use replica::RequestError;
use sql::{Error, SqlState, state};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub(super) const ONCE: &str = "what SQL acknowledges is there once";

/// Whether a row is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Present,
    Absent,
    /// It may be there, now or later.
    Unknown,
}

/// By the id of the row. An id is used once.
pub(super) type Fates = BTreeMap<u64, Fate>;

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) fates: Fates,
    /// Rows that are present, and that no client works on.
    pub(super) free: Vec<u64>,
    pub(super) last_id: u64,
    /// A client has seen the tables.
    pub(super) has_tables: bool,
    pub(super) feeds: FeedLedger,
    pub(super) sequence: SequenceLedger,
    pub(super) probes: Probes,
    pub(super) events: Events,
    pub(super) subscribers: super::subscribers::Subscribers,
    pub(super) periods: Periods,
    pub(super) tenant: Tenant,
    pub(super) tallies: Tallies,
    pub(super) transfers: Transfers,
    marks: Marks,
    violation: Option<Violation>,
}

#[derive(Clone, Default)]
pub(super) struct SharedLedger(Arc<Mutex<Ledger>>);

/// Why a transaction has not succeeded.
#[derive(Debug)]
pub(super) enum Stop {
    Failed(Error),
    Violation(Violation),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        Stop::Failed(error)
    }
}

impl From<Violation> for Stop {
    fn from(violation: Violation) -> Stop {
        Stop::Violation(violation)
    }
}

impl SharedLedger {
    pub(super) fn lock(&self) -> MutexGuard<'_, Ledger> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn reach(&self, mark: Mark) {
        self.lock().marks.reach(mark);
    }

    /// Judges why a transaction has not succeeded.
    pub(super) fn note(&self, stop: Stop) {
        let violation = match stop {
            Stop::Violation(violation) => violation,
            Stop::Failed(error) if error.message.ends_with(&RequestError::Fenced.to_string()) => {
                return self.reach(Mark::WriteFenced);
            }
            Stop::Failed(error) if is_expected(&error) => {
                return self.lock().marks.reach_some(mark_of(&error));
            }
            Stop::Failed(error) => {
                let sent = error.hint.as_deref().unwrap_or_default();
                let detail = format!("{} {}. {sent}", error.code.0, error.message);
                Violation { invariant: "statements fail for known reasons", detail }
            }
        };
        self.lock().violation.get_or_insert(violation);
    }

    /// Hands over what clients have noted.
    pub(super) fn report(&self, marks: &mut Marks) -> Result<(), Violation> {
        let mut ledger = self.lock();
        marks.add(&std::mem::take(&mut ledger.marks));
        ledger.violation.take().map_or(Ok(()), Err)
    }
}

/// Whether other clients or faults explain the error.
fn is_expected(error: &Error) -> bool {
    const TOO_BUSY: SqlState = SqlState("53000");
    const DISK_FULL: SqlState = SqlState("53100");
    let of_faults = [
        state::COMPLETION_UNKNOWN,
        state::IO_ERROR,
        state::SNAPSHOT_TOO_OLD,
        state::NOT_IN_PREREQUISITE_STATE,
        state::ADMIN_SHUTDOWN,
        TOO_BUSY,
        DISK_FULL,
    ];
    let has_old_members = error.code == state::FEATURE_NOT_SUPPORTED
        && error.message.starts_with("the transaction was not committed");
    of_faults.contains(&error.code) || has_old_members || mark_of(error).is_some()
}

fn mark_of(error: &Error) -> Option<Mark> {
    match error.code {
        state::SERIALIZATION_FAILURE => Some(Mark::SqlConflict),
        state::DEADLOCK_DETECTED => Some(Mark::SqlDeadlock),
        state::LOCK_NOT_AVAILABLE | state::QUERY_CANCELED => Some(Mark::SqlTimedOut),
        state::UNIQUE_VIOLATION
        | state::CHECK_VIOLATION
        | state::FOREIGN_KEY_VIOLATION
        | state::NOT_NULL_VIOLATION => Some(Mark::SqlConstraintViolated),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_that_no_fault_explains_is_a_violation() {
        let (ledger, mut marks) = (SharedLedger::default(), Marks::default());
        ledger.note(Error::new(state::DEADLOCK_DETECTED, "deadlock detected").into());
        assert_eq!((ledger.report(&mut marks), marks.count(Mark::SqlDeadlock)), (Ok(()), 1));
        for code in [state::UNDEFINED_TABLE, state::INTERNAL, state::FEATURE_NOT_SUPPORTED] {
            ledger.note(Error::new(code, "something else").into());
            assert!(ledger.report(&mut marks).is_err(), "{code:?}");
        }
    }
}
