//! What the available databases of this member hold, for INFO and `/metrics`.

use super::Available;
use merging::KeyCount;
use merging::limits::LOG_BYTES_MAX;
use node::{LabelledGauge, NodeHandle, monotonic_now};
use store::StoreFailure;

impl Available {
    /// The number of keys in each available database, as this member has them.
    ///
    /// # Errors
    /// If the engine fails.
    pub(crate) fn keys(&self, node: &NodeHandle) -> Result<Vec<(u8, KeyCount)>, StoreFailure> {
        let declared = (0..commands::limits::DATABASES).filter(|index| self.is_available(*index));
        let declared: Vec<u8> = declared.collect();
        if declared.is_empty() {
            return Ok(Vec::new());
        }
        let reader = merging::Reader::open(node.own_engine(), monotonic_now())?;
        declared.into_iter().map(|index| Ok((index, reader.keys().count(index)?))).collect()
    }

    pub(crate) fn render(&self, node: &NodeHandle, text: &mut String) {
        // A node whose engine fails stops by itself.
        let keys = self.keys(node).unwrap_or_default();
        let log = merging::Backup::open(node.own_engine()).ok().flatten();
        let log_bytes = log.map_or(0, |log| log.log_bytes());
        let help = "Keys of databases that each member writes alone.";
        let mut gauge = LabelledGauge::begin(text, "quorate_available_keys", help);
        for (index, count) in keys {
            gauge.sample(&[("database", &index.to_string())], count.keys as f64);
        }
        let help = "Changes of these databases that are kept for other members.";
        LabelledGauge::begin(text, "quorate_available_log_bytes", help)
            .sample(&[], log_bytes as f64);
        let help = "Most that is kept. A member that lacks older changes compares all keys.";
        LabelledGauge::begin(text, "quorate_available_log_limit_bytes", help)
            .sample(&[], LOG_BYTES_MAX as f64);
        let help = "Time since another member last answered about these databases.";
        let mut gauge = LabelledGauge::begin(text, "quorate_available_silence_seconds", help);
        let members = node.members().borrow().members.clone();
        // A member has no name until it has started once.
        for member in members.iter().map(|one| &one.member).filter(|one| !one.name.is_empty()) {
            if let Some(silence) = self.reach.silence(member.id, monotonic_now()) {
                gauge.sample(&[("peer", &member.name)], silence.as_secs_f64());
            }
        }
    }
}
