//! What the available databases of this member hold, for INFO and `/metrics`.

use super::Available;
use crdt_merging::KeyCount;
use crdt_merging::limits::LOG_BYTES_MAX;
use node::{MetricFamily, NodeHandle, monotonic_now};
use std::time::Duration;
use store::StoreFailure;

impl Available {
    /// The number of keys in each available database, as this member has them.
    ///
    /// # Errors
    /// If the engine fails.
    pub(crate) fn keys(&self, node: &NodeHandle) -> Result<Vec<(u8, KeyCount)>, StoreFailure> {
        let declared =
            (0..redis_commands::limits::DATABASES).filter(|index| self.is_available(*index));
        let declared: Vec<u8> = declared.collect();
        if declared.is_empty() {
            return Ok(Vec::new());
        }
        let reader = crdt_merging::Reader::open(node.own_engine(), node.expiry_now())?;
        declared.into_iter().map(|index| Ok((index, reader.keys().count(index)?))).collect()
    }

    pub(crate) fn render(&self, node: &NodeHandle, text: &mut String) {
        // A node whose engine fails stops by itself.
        let keys = self.keys(node).unwrap_or_default();
        let log = crdt_merging::Backup::open(node.own_engine()).ok().flatten();
        let log_bytes = log.map_or(0, |log| log.log_bytes());
        let help = "Keys of active-active databases.";
        let mut gauge = MetricFamily::gauge(text, "quorate_available_keys", help);
        for (index, count) in keys {
            gauge.sample(&[("database", &index.to_string())], count.keys as f64);
        }
        let help = "Changes of these databases that are kept for other nodes.";
        MetricFamily::gauge(text, "quorate_available_log_bytes", help)
            .sample(&[], log_bytes as f64);
        let help = "Most that is kept. A node that lacks older changes compares all keys.";
        MetricFamily::gauge(text, "quorate_available_log_limit_bytes", help)
            .sample(&[], LOG_BYTES_MAX as f64);
        let help = "Time since another node last answered about these databases.";
        let mut gauge = MetricFamily::gauge(text, "quorate_available_silence_seconds", help);
        for (name, silence) in self.silences(node) {
            gauge.sample(&[("peer", &name)], silence.as_secs_f64());
        }
    }

    /// The names of the members that gossip follows, and the time since each has answered.
    pub(crate) fn silences(&self, node: &NodeHandle) -> Vec<(String, Duration)> {
        let members = node.members().borrow().members.clone();
        // A member has no name until it has started once.
        let named = members.into_iter().map(|one| one.member).filter(|one| !one.name.is_empty());
        let now = monotonic_now();
        named.filter_map(|one| Some((one.name, self.reach.silence(one.id, now)?))).collect()
    }
}
