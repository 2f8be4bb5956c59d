//! What a session adds to its node's statistics when a request or a transaction ends.

use std::sync::Arc;
use std::time::Duration;

use sql_types::error::{SqlState, state};

use super::Session;
use super::portal::Portal;
use crate::context::UNIX_EPOCH_MICROS;
use crate::planner::ChosenPlan;
use crate::session::prepared::Prepared;
use crate::statistics::{Call, SampledPlan, StatementKey, Statistics};
use crate::step::{Outcome, Step};

/// What the last request has done.
#[derive(Default)]
pub(super) struct RequestCounts {
    statement: Option<Prepared>,
    /// Its portal was begun by an earlier request.
    continues: bool,
    plan: Option<Arc<ChosenPlan>>,
    /// Returned or changed by the statements that are complete.
    rows: u64,
    /// Returned by the statement that runs.
    sent: u64,
    has_rolled_back: bool,
}

impl RequestCounts {
    pub(super) fn note(&mut self, step: &Step) {
        match step {
            Step::Row(_) => self.sent += 1,
            Step::Complete(tag) => {
                let told = tag.rsplit_once(' ').and_then(|(_, count)| count.parse().ok());
                self.rows += told.unwrap_or(0).max(std::mem::take(&mut self.sent));
            }
            _ => {}
        }
    }

    pub(super) fn begin(&mut self, portal: &Portal) {
        if self.statement.is_none() {
            (self.statement, self.continues) = (Some(portal.statement.clone()), portal.is_begun());
        }
    }

    pub(super) fn note_plan(&mut self, plan: Option<&Arc<ChosenPlan>>) {
        if let Some(plan) = plan {
            self.plan = Some(plan.clone());
        }
    }
}

impl Session {
    /// Counts with the other sessions of the node. Must come before the first request.
    pub fn set_statistics(&mut self, statistics: Arc<Statistics>) {
        self.context.tally.node = statistics;
    }

    /// Whether the last request came as far as a statement. A batch may fail in its Parse.
    pub fn has_run_statement(&self) -> bool {
        self.request_counts.statement.is_some()
    }

    /// Counts the last query or Execute, once the client has its answer or its error.
    pub fn count_request(&mut self, took: Duration, failure: Option<SqlState>) {
        let RequestCounts { statement, continues, plan, rows, sent, has_rolled_back } =
            std::mem::take(&mut self.request_counts);
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let (context, has_failed) = (&mut self.context, failure.is_some());
        context.tally.counts.active_micros += micros;
        if has_failed {
            context.tally.counts.deadlocks += u64::from(failure == Some(state::DEADLOCK_DETECTED));
            if self.block.is_none() {
                context.tally.counts.rollbacks += u64::from(!has_rolled_back);
                context.tally.flush(&context.known_catalog);
            }
        }
        let costs = &context.tally.node.statements;
        let call = Call { micros, rows: rows + sent, has_failed, continues };
        let Some(statement) = statement else {
            if has_failed {
                costs.add_unknown(&call);
            }
            return;
        };
        let (database, role) = (context.known_catalog.database, context.settings.role.clone());
        let key = StatementKey { query_id: statement.query_id(), database, role };
        let at = context.now + UNIX_EPOCH_MICROS;
        if costs.add(&key, &statement.text, &call, at)
            && let Some(plan) = plan
        {
            let (database, text) =
                (context.database.clone(), crate::session::explain::outline(&plan.kind));
            costs.set_plan(&key, SampledPlan { database, text, at });
        }
    }

    /// A batch that is stopped before its Execute, such as by a timeout, is a failed call too.
    pub(super) fn count_failed_batch(&mut self) {
        let bound = self.answered.as_ref().and_then(|request| self.bound_by_batch(request));
        if let Some(statement) = bound {
            self.shown = statement.shown();
            self.request_counts.statement.get_or_insert(statement);
        }
    }

    pub(super) fn count_commit(&mut self) {
        self.context.tally.counts.commits += 1;
        self.context.tally.flush(&self.context.known_catalog);
    }

    /// A transaction that has met a conflict may run again unseen. It counts as rolled back only
    /// once [`Self::count_request`] learns that the client was told.
    pub(super) fn count_rollback(&mut self, outcome: Option<&Outcome>) {
        if outcome == Some(&Outcome::Conflict) || self.context.locks.is_retrying() {
            return self.context.tally.forget_transaction();
        }
        self.context.tally.counts.rollbacks += 1;
        self.request_counts.has_rolled_back = true;
        self.context.tally.flush(&self.context.known_catalog);
    }
}
