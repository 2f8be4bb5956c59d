//! Sequential consistency of `lin-kv`. Not here: translating the history (`linearizability`).

use checkers::sequential_consistency::{self, Verdict};

use super::linearizability::{explain, translate};
use super::{Call, Checker, Finding};

pub(super) struct SequentialConsistency;

impl Checker for SequentialConsistency {
    fn judge(&self, calls: &[Call]) -> Result<(), Finding> {
        match sequential_consistency::check(&translate(calls)?) {
            Verdict::Consistent => Ok(()),
            Verdict::Unknown { why } => Err(Finding::Undecided(why)),
            Verdict::Violation(violation) => Err(explain(calls, &violation.window)),
        }
    }
}
