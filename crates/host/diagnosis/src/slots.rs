//! The replication slots of SQL databases. Unconfirmed changes stay on disk, up to a limit.

use crate::member::Member;
use serde::{Deserialize, Serialize};

/// One slot, as the leader of its change log has seen it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotReport {
    pub name: String,
    pub database: String,
    pub has_reader: bool,
    pub retained_bytes: u64,
    pub limit_bytes: u64,
    /// Why it cannot be read any more.
    pub loss: Option<String>,
}

impl std::fmt::Display for SlotReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let database = self.database.replace(char::is_control, " ");
        write!(f, "replication slot {} of database {database} ", self.name)?;
        if let Some(loss) = &self.loss {
            return write!(f, "is lost, because {loss}; drop it with pg_drop_replication_slot");
        }
        let reader = if self.has_reader { "is being read" } else { "has no reader" };
        let [retained, limit] = [self.retained_bytes, self.limit_bytes].map(|bytes| bytes >> 20);
        write!(f, "{reader}, and retains {retained} MiB of at most {limit} MiB")
    }
}

pub(crate) fn of(members: &[Member]) -> Vec<SlotReport> {
    let reports = members.iter().filter_map(Member::report);
    let mut slots: Vec<_> = reports.flat_map(|report| report.replication_slots.clone()).collect();
    slots.sort_by(|a, b| (&a.database, &a.name).cmp(&(&b.database, &b.name)));
    // A former leader reports its slots for a moment longer.
    slots.dedup_by(|a, b| (&a.database, &a.name) == (&b.database, &b.name));
    slots
}
