//! Gathering: the statistics of all nodes, as one statement sees them.
//!
//! The statement waits for its host to ask the other nodes. It keeps each answer
//! until it ends, so it makes each request once.

use std::sync::Arc;

use sql_types::error::{Error, state};

use crate::context::{Context, UNIX_EPOCH_MICROS};
use crate::lazy::LazyMap;
use crate::outcome::Result;
use crate::statistics::{OtherNodes, Report, StatisticsRequest};
use crate::step::Need;

/// The sums that a statement has asked for, each with the nodes that it lacks.
#[derive(Default)]
pub(crate) struct Gathered(LazyMap<StatisticsRequest, (Arc<Report>, Vec<String>)>);

impl Context {
    /// Has all nodes answer a request. The client is warned of those that do not.
    pub(crate) fn gather(&mut self, request: StatisticsRequest) -> Result<Arc<Report>> {
        if !self.statement.gathered.0.contains_key(&request) {
            self.wait(Need::Statistics(Box::new(request.clone())))?;
        }
        let (report, missing) = self.statement.gathered.0[&request].clone();
        if !missing.is_empty() {
            let message = format!("no answer about statistics came from {}", missing.join(", "));
            if self.notices.iter().all(|notice| notice.content.message != message) {
                let detail = "Only the other nodes are counted or reset.";
                self.notice("WARNING", Error::new(state::WARNING, message).detail(detail));
            }
        }
        Ok(report)
    }

    /// Adds the answer of this node.
    pub(crate) fn note_gathered(&mut self, request: StatisticsRequest, others: OtherNodes) {
        let mut sum = self.tally.node.answer(&request, self.now + UNIX_EPOCH_MICROS);
        others.reports.into_iter().for_each(|report| sum.add(report));
        self.statement.gathered.0.insert(request, (Arc::new(sum), others.missing));
    }
}
