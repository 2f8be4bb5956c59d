//! When rows of tables and partitions of topics move between groups by themselves.

use super::Settings;
use std::time::Duration;

/// `None` stands for the default of the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpreadConfig {
    /// The size from which tables spread over the nodes.
    pub bytes: Option<u64>,
    /// How often the groups are compared.
    pub interval: Option<Duration>,
    /// Whether databases move because of their load.
    pub moves_databases: Option<bool>,
}

impl SpreadConfig {
    /// `None` if rows move only by hand.
    pub(super) fn of(settings: &Settings) -> Option<SpreadConfig> {
        settings.spread_tables.unwrap_or(true).then(|| SpreadConfig::limits(settings))
    }

    /// `None` if partitions move only by hand.
    pub(super) fn of_partitions(settings: &Settings) -> Option<SpreadConfig> {
        settings.spread_partitions.unwrap_or(true).then(|| SpreadConfig::limits(settings))
    }

    fn limits(settings: &Settings) -> SpreadConfig {
        SpreadConfig {
            moves_databases: settings.spread_databases,
            bytes: settings.spread_mib.map(|mib| u64::from(mib.get()) << 20),
            interval: settings.spread_seconds.map(|one| Duration::from_secs(one.get().into())),
        }
    }
}
