//! Settings of topics: their names and defaults as in Kafka, and what each may be.

use crate::limits::BATCH_BYTES_MAX;
use cluster::Topic;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// What a setting holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A number of at least this much.
    Number(i64),
    /// A number from the first to the second.
    Between(i64, i64),
    Ratio,
    Flag,
    /// One of these.
    Choice(&'static [&'static str]),
    /// Some of these, separated by commas.
    Choices(&'static [&'static str]),
    Text,
}

impl Kind {
    /// Kafka's number for the type.
    pub(crate) fn code(self) -> i8 {
        match self {
            Kind::Flag => 1,
            Kind::Choice(_) | Kind::Text => 2,
            Kind::Number(_) | Kind::Between(..) => 5,
            Kind::Ratio => 6,
            Kind::Choices(_) => 7,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Setting {
    pub(crate) name: &'static str,
    pub(crate) default: &'static str,
    pub(crate) kind: Kind,
}

const fn setting(name: &'static str, default: &'static str, kind: Kind) -> Setting {
    Setting { name, default, kind }
}

const FOREVER: &str = "9223372036854775807";
const CODECS: &[&str] = &["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"];

/// Those without an effect here are kept, so that tools find what they have set
/// (docs/reference/kafka.md).
pub(crate) const ALL: [Setting; 37] = [
    setting("cleanup.policy", "delete", Kind::Choices(&["delete", "compact"])),
    setting("compression.gzip.level", "-1", Kind::Between(-1, 9)),
    setting("compression.lz4.level", "9", Kind::Between(1, 17)),
    setting("compression.type", "producer", Kind::Choice(CODECS)),
    setting("compression.zstd.level", "3", Kind::Between(-131_072, 22)),
    setting("delete.retention.ms", "86400000", Kind::Number(0)),
    setting("errors.deadletterqueue.group.enable", "false", Kind::Flag),
    setting("file.delete.delay.ms", "60000", Kind::Number(0)),
    setting("flush.messages", FOREVER, Kind::Number(1)),
    setting("flush.ms", FOREVER, Kind::Number(0)),
    setting("follower.replication.throttled.replicas", "", Kind::Text),
    setting("index.interval.bytes", "4096", Kind::Number(0)),
    setting("leader.replication.throttled.replicas", "", Kind::Text),
    setting("local.retention.bytes", "-2", Kind::Number(-2)),
    setting("local.retention.ms", "-2", Kind::Number(-2)),
    setting("max.compaction.lag.ms", FOREVER, Kind::Number(1)),
    setting("max.decompressed.message.bytes", "2147483639", Kind::Between(1, 2_147_483_639)),
    setting("max.message.bytes", "1048588", Kind::Between(0, i32::MAX as i64)),
    setting("message.timestamp.after.max.ms", "3600000", Kind::Number(0)),
    setting("message.timestamp.before.max.ms", FOREVER, Kind::Number(0)),
    setting("message.timestamp.type", "CreateTime", Kind::Choice(&["CreateTime", "LogAppendTime"])),
    setting("min.cleanable.dirty.ratio", "0.5", Kind::Ratio),
    setting("min.compaction.lag.ms", "0", Kind::Number(0)),
    setting("min.insync.replicas", "1", Kind::Number(1)),
    setting("preallocate", "false", Kind::Flag),
    setting("remote.copy.lag.bytes", "-1", Kind::Number(-1)),
    setting("remote.copy.lag.ms", "0", Kind::Number(-1)),
    setting("remote.log.copy.disable", "false", Kind::Flag),
    setting("remote.log.delete.on.disable", "false", Kind::Flag),
    setting("remote.storage.enable", "false", Kind::Choice(&["false"])),
    setting("retention.bytes", "-1", Kind::Number(i64::MIN)),
    setting("retention.ms", "604800000", Kind::Number(-1)),
    setting("segment.bytes", "1073741824", Kind::Number(14)),
    setting("segment.index.bytes", "10485760", Kind::Number(4)),
    setting("segment.jitter.ms", "0", Kind::Number(0)),
    setting("segment.ms", "604800000", Kind::Number(1)),
    setting("unclean.leader.election.enable", "false", Kind::Flag),
];

/// Settings that Kafka keeps in 32 bits. Others with numbers have 64.
const SHORT: [&str; 9] = [
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
    "index.interval.bytes",
    "max.decompressed.message.bytes",
    "max.message.bytes",
    "min.insync.replicas",
    "segment.bytes",
    "segment.index.bytes",
];

impl Setting {
    /// Kafka's number for the type of a topic's setting.
    pub(crate) fn code(&self) -> i8 {
        if SHORT.contains(&self.name) { 3 } else { self.kind.code() }
    }

    /// Checks a value that a client wants.
    ///
    /// # Errors
    /// What is wrong with it.
    pub(crate) fn check(&self, value: &str) -> Result<(), String> {
        let number = value.trim().parse::<i64>();
        let is_within =
            |range: RangeInclusive<i64>| number.as_ref().is_ok_and(|number| range.contains(number));
        let is_ratio = |ratio: f64| (0.0..=1.0).contains(&ratio);
        let is_right = match self.kind {
            Kind::Number(least) => is_within(least..=i64::MAX),
            Kind::Between(least, most) => is_within(least..=most),
            Kind::Ratio => value.trim().parse::<f64>().is_ok_and(is_ratio),
            Kind::Flag => ["true", "false"].contains(&value.to_lowercase().trim()),
            Kind::Choice(choices) => choices.contains(&value),
            // None of them: nothing is deleted or compacted.
            Kind::Choices(_) if value.is_empty() => true,
            Kind::Choices(choices) => value.split(',').all(|one| choices.contains(&one.trim())),
            Kind::Text => value.len() < cluster::limits::TOPIC_SETTING_BYTES_MAX / 2,
        };
        match is_right {
            true => Ok(()),
            false => Err(format!("Invalid value {value} for configuration {}", self.name)),
        }
    }
}

/// Checks a setting of a topic that a client wants.
///
/// # Errors
/// What is wrong with it.
pub(crate) fn check(name: &str, value: &str) -> Result<(), String> {
    let known = ALL.iter().find(|setting| setting.name == name);
    let Some(setting) = known else { return Err(format!("Unknown topic config name: {name}")) };
    setting.check(value)
}

/// Checks what settings of a topic mean together.
///
/// # Errors
/// What is wrong with them.
pub(crate) fn check_together(
    own: &BTreeMap<String, String>,
    defaults: &BTreeMap<String, String>,
) -> Result<(), String> {
    let Settings { min_compaction_lag_ms: least, max_compaction_lag_ms: most, .. } =
        Settings::new(own, defaults);
    match least <= most {
        true => Ok(()),
        false => {
            let why = "min.compaction.lag.ms is larger than max.compaction.lag.ms";
            Err(format!("{why}: {least} and {most}"))
        }
    }
}

/// Whether Kafka takes two names for the same, since its metrics do not tell '.' from '_'.
pub(crate) fn collide(one: &str, other: &str) -> bool {
    let plain = |byte: u8| if byte == b'.' { b'_' } else { byte };
    one != other && one.bytes().map(plain).eq(other.bytes().map(plain))
}

/// The settings that have an effect.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Settings {
    /// The topic's limit, or that of the log if it is lower.
    pub(crate) max_message_bytes: usize,
    /// The leader's clock gives records their time.
    pub(crate) keeps_append_time: bool,
    /// How far ahead of the node's clock the time of a record may be.
    pub(crate) most_ahead_ms: i64,
    /// How far behind.
    pub(crate) most_behind_ms: i64,
    /// How long records are kept; `None`: for ever.
    pub(crate) retention_ms: Option<i64>,
    /// How many bytes a partition keeps; `None`: any number.
    pub(crate) retention_bytes: Option<u64>,
    /// Old records are deleted at all.
    pub(crate) deletes: bool,
    /// Of the records with the same key, only the last one is kept.
    pub(crate) compacts: bool,
    /// How long compaction keeps tombstones, in milliseconds.
    pub(crate) delete_retention_ms: i64,
    /// Records younger than this are not compacted; others may wait at most as long as the maximum.
    pub(crate) min_compaction_lag_ms: i64,
    pub(crate) max_compaction_lag_ms: i64,
    /// The share of new records from which on compaction is worth its work.
    pub(crate) min_dirty_ratio: f64,
    /// Replicas that must have a batch before a producer with `acks=all` is answered.
    pub(crate) min_insync_replicas: usize,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings::new(&BTreeMap::new(), &BTreeMap::new())
    }
}

impl Settings {
    /// `defaults` are those of the cluster that differ from Kafka's.
    pub(crate) fn of(topic: &Topic, defaults: &BTreeMap<String, String>) -> Settings {
        Settings::new(&topic.settings, defaults)
    }

    fn new(own: &BTreeMap<String, String>, defaults: &BTreeMap<String, String>) -> Settings {
        let value = |name: &str| {
            let default = || ALL.iter().find(|setting| setting.name == name);
            let set = own.get(name).or_else(|| defaults.get(name)).map(|value| value.trim());
            set.unwrap_or_else(|| default().expect("it is listed").default)
        };
        let number = |name| value(name).parse::<i64>().unwrap_or(-1);
        let has_policy =
            |policy| value("cleanup.policy").split(',').any(|one| one.trim() == policy);
        Settings {
            max_message_bytes: number("max.message.bytes").clamp(0, BATCH_BYTES_MAX as i64)
                as usize,
            keeps_append_time: value("message.timestamp.type") == "LogAppendTime",
            most_ahead_ms: number("message.timestamp.after.max.ms"),
            most_behind_ms: number("message.timestamp.before.max.ms"),
            retention_ms: Some(number("retention.ms")).filter(|ms| *ms >= 0),
            retention_bytes: u64::try_from(number("retention.bytes")).ok(),
            min_insync_replicas: usize::try_from(number("min.insync.replicas")).unwrap_or(1),
            deletes: has_policy("delete"),
            compacts: has_policy("compact"),
            delete_retention_ms: number("delete.retention.ms"),
            min_compaction_lag_ms: number("min.compaction.lag.ms"),
            max_compaction_lag_ms: number("max.compaction.lag.ms"),
            min_dirty_ratio: value("min.cleanable.dirty.ratio").parse().unwrap_or(0.5),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_default_may_be_set() {
        for setting in &ALL {
            assert_eq!(check(setting.name, setting.default), Ok(()), "{}", setting.name);
        }
        assert!(check("retention.ms", "-2").is_err());
        assert!(check("cleanup.policy", "compact, delete").is_ok());
        assert!(check("cleanup.policy", "").is_ok());
        assert!(check("cleanup.policy", "keep").is_err());
        assert!(check("compression.lz4.level", "18").is_err());
        assert!(check("max.message.bytes", "2147483647").is_ok());
        assert!(check("max.message.bytes", "2147483648").is_err());
        assert!(check("retention.bytes", "-2").is_ok());
        assert!(check("colour", "red").is_err());
        let lags = |least: &str, most: &str| {
            let own = [("min.compaction.lag.ms", least), ("max.compaction.lag.ms", most)];
            let own = own.map(|(name, value)| (name.to_owned(), value.to_owned()));
            check_together(&BTreeMap::from(own), &BTreeMap::new())
        };
        assert!(lags("5", "5").is_ok() && lags("6", "5").is_err());
    }

    #[test]
    fn names_that_differ_in_dots_alone_collide() {
        assert!(collide("a.b_c", "a_b.c") && collide("a.b", "a_b"));
        assert!(!collide("a.b", "a.b") && !collide("a.b", "a-b") && !collide("a.b", "a.bc"));
    }

    #[test]
    fn what_is_set_counts() {
        let settings = Settings::default();
        assert_eq!((settings.retention_ms, settings.retention_bytes), (Some(604_800_000), None));
        let changed =
            [("retention.ms", "-1"), ("retention.bytes", "5"), ("cleanup.policy", "compact")];
        let changed = changed.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let changed = BTreeMap::from(changed);
        let of_cluster = ["retention.ms", "max.message.bytes"];
        let of_cluster = of_cluster.map(|name| (name.to_owned(), "7".to_owned()));
        let settings = Settings::new(&changed, &BTreeMap::from(of_cluster));
        assert_eq!((settings.retention_ms, settings.retention_bytes), (None, Some(5)));
        assert_eq!((settings.deletes, settings.max_message_bytes), (false, 7));
    }
}
