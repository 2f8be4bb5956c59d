//! Decisions: what a leader's decider knows of those that it has made. They have consecutive
//! numbers, and each relies on all before it, whether these are applied yet or not.

use crate::command::{Change, Command, Decision};
use crate::pending::Pending;
use crate::progress::Progress;
use bytes::Bytes;

/// What a decider is asked to decide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// A client's request, in the encoding of its service.
    Request(Bytes),
    /// Deadlines have come.
    DueTimers,
    /// It comes from a member of another version, and is refused.
    Unreadable,
}

impl Input {
    /// Reads what `store::Decider::decide` is given.
    #[must_use]
    pub fn decode(request: Bytes) -> Input {
        match Command::decode(request) {
            Ok(Command::Request(request)) if request.body.is_empty() => Input::DueTimers,
            Ok(Command::Request(request)) => Input::Request(request.body),
            Ok(Command::Decision(_)) | Err(_) => Input::Unreadable,
        }
    }
}

/// The decisions of one leadership, for the decider of a group.
#[derive(Debug, Default)]
pub struct Decisions {
    /// `None` before the first one.
    round: Option<u64>,
    /// Of the last decision.
    number: u64,
    pending: Pending,
}

impl Decisions {
    /// Prepares for the next decision, which gets the next number. Returns whether a new round
    /// begins: the decider then knows nothing but the applied state.
    pub fn begin(&mut self, progress: Progress) -> bool {
        self.pending.applied(progress.number);
        let is_new = self.round.is_none_or(|round| round <= progress.lost);
        if is_new {
            (self.number, self.pending) = (progress.number, Pending::default());
            self.round = Some(progress.round.max(progress.lost) + 1);
        }
        self.number += 1;
        is_new
    }

    /// The number of the decision that is being made.
    #[must_use]
    pub fn number(&self) -> u64 {
        self.number
    }

    /// What was decided and is not applied yet.
    #[must_use]
    pub fn pending(&self) -> &Pending {
        &self.pending
    }

    /// The decision for the log. `None` if no log entry can hold it: the same number is still free.
    pub fn log(&mut self, time_ms: u64, changes: Vec<Change>, answer: Bytes) -> Option<Decision> {
        let (round, number) = (self.round.unwrap_or_default(), self.number);
        let decision = Decision { round, number, time_ms, changes, answer };
        if !decision.fits() {
            return None;
        }
        self.pending.add(number, &decision.changes);
        Some(decision)
    }

    /// As [`Decisions::log`]. If that is too large, the decision changes nothing and has the answer
    /// of `refusal`.
    ///
    /// # Panics
    /// If the refusal does not fit into a log entry either.
    pub fn log_or_refuse(
        &mut self,
        time_ms: u64,
        changes: Vec<Change>,
        answer: Bytes,
        refusal: impl FnOnce() -> Bytes,
    ) -> Decision {
        self.log(time_ms, changes, answer)
            .or_else(|| self.log(time_ms, Vec::new(), refusal()))
            .expect("a short answer fits into the log")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_decision_begins_a_round_on_the_applied_state() {
        let mut decisions = Decisions::default();
        let applied = Progress { round: 4, number: 10, ..Progress::default() };
        assert!(decisions.begin(applied));
        let name = Bytes::from_static(&[8, 1]);
        let change = vec![(name.clone(), Some(Bytes::new()))];
        assert!(decisions.log(1, change, Bytes::new()).is_some());
        assert!(!decisions.begin(applied), "the last one is on its way");
        assert_eq!((decisions.number(), decisions.pending().get(&name).is_some()), (12, true));
        assert!(decisions.begin(Progress { lost: 5, ..applied }));
        assert_eq!((decisions.number(), decisions.pending().get(&name).is_some()), (11, false));
    }
}
