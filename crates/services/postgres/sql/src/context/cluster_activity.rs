//! Cluster activity: the sessions and locks of all nodes, as a statement sees them.
//!
//! The host collects them once for a statement, so that its views and functions agree.

use std::sync::Arc;

use sql_types::error::{Error, state};

use super::Context;
use crate::activity::ClusterActivity;
use crate::outcome::Result;
use crate::step::Need;

impl Context {
    /// Nothing in it is hidden from the user yet.
    pub(crate) fn cluster_activity(&mut self) -> Result<Arc<ClusterActivity>> {
        if self.statement.activity.is_none() {
            self.wait(Need::Activity)?;
        }
        let activity = self.statement.activity.clone().expect("the host has answered");
        for node in &activity.silent_nodes {
            let message =
                format!("the sessions of node \"{node}\" are missing: it does not answer");
            if self.notices.iter().all(|notice| notice.content.message != message) {
                self.notice("WARNING", Error::new(state::WARNING, message));
            }
        }
        Ok(activity)
    }

    /// The process ids of the sessions that this one waits for.
    pub(crate) fn blocking_processes(&mut self, process_id: i64) -> Result<Vec<i32>> {
        let activity = self.cluster_activity()?;
        let session = activity.sessions.iter().find(|one| i64::from(one.process_id) == process_id);
        Ok(session.map(|session| activity.blockers(session.number)).unwrap_or_default())
    }
}
