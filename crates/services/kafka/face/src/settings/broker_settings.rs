//! Settings of brokers, as tools read them: what Kafka's names stand for here.
//!
//! Those that topics get by default, and a few others, count for the whole cluster. Operators
//! change them with `kafka-configs --entity-type brokers --entity-default` (`cluster_settings`).
//! The others say what this release does.

use crate::admin_service::{FROM_DEFAULT, Refused};
use crate::directory::Directory;
use crate::dispatch::{Dispatch, Identity};
use crate::error_code::ErrorCode;
use crate::groups::group_service::METADATA_BYTES_MAX;
use crate::limits::{FETCH_BYTES_MAX, IDLE_CLIENT, REQUEST_BYTES_MAX};
use crate::operator_service::LOG_DIR;
use crate::settings::cluster_settings::setting_name;
use crate::settings::config_service::Changes;
use crate::settings::topic_settings::{self, Kind, Setting};
use crate::transactions::transaction_service::TIMEOUT_MS_MAX;
use bytes::Bytes;
use clocks::GroupId;
use node::{Access, NodeHandle};
use std::collections::BTreeMap;
use store::StoreFailure;
use topics::Reader;

/// Kafka's numbers for where a setting comes from: the whole cluster, or this broker's start.
pub(crate) const FROM_CLUSTER: i8 = 3;
const FROM_BROKER: i8 = 4;

const fn setting(name: &'static str, default: &'static str, kind: Kind) -> Setting {
    Setting { name, default, kind }
}

const AUTO_CREATE: Setting = setting("auto.create.topics.enable", "true", Kind::Flag);
const PARTITIONS: Setting =
    setting("num.partitions", "1", Kind::Between(1, cluster::limits::TOPIC_PARTITIONS_MAX as i64));
/// A week, as in Kafka.
const OFFSETS_RETENTION: Setting =
    setting("offsets.retention.minutes", "10080", Kind::Between(1, i32::MAX as i64));

/// Settings that operators may change, besides those of topics.
const OF_CLUSTER: [Setting; 3] = [AUTO_CREATE, PARTITIONS, OFFSETS_RETENTION];

/// What topics get by default, by the names that brokers have for it.
const OF_TOPICS: [(&str, &str); 18] = [
    ("compression.type", "compression.type"),
    ("log.cleaner.delete.retention.ms", "delete.retention.ms"),
    ("log.cleaner.max.compaction.lag.ms", "max.compaction.lag.ms"),
    ("log.cleaner.min.cleanable.ratio", "min.cleanable.dirty.ratio"),
    ("log.cleaner.min.compaction.lag.ms", "min.compaction.lag.ms"),
    ("log.cleanup.policy", "cleanup.policy"),
    ("log.flush.interval.messages", "flush.messages"),
    ("log.flush.interval.ms", "flush.ms"),
    ("log.message.timestamp.after.max.ms", "message.timestamp.after.max.ms"),
    ("log.message.timestamp.before.max.ms", "message.timestamp.before.max.ms"),
    ("log.message.timestamp.type", "message.timestamp.type"),
    ("log.retention.bytes", "retention.bytes"),
    ("log.retention.ms", "retention.ms"),
    ("log.roll.ms", "segment.ms"),
    ("log.segment.bytes", "segment.bytes"),
    ("message.max.bytes", "max.message.bytes"),
    ("min.insync.replicas", "min.insync.replicas"),
    ("unclean.leader.election.enable", "unclean.leader.election.enable"),
];

/// What this release does, whatever is set.
const FIXED: [Setting; 14] = [
    setting("delete.topic.enable", "true", Kind::Flag),
    setting("group.coordinator.rebalance.protocols", "classic,consumer", Kind::Choices(&[])),
    setting("group.initial.rebalance.delay.ms", "500", Kind::Number(0)),
    setting("group.max.session.timeout.ms", "1800000", Kind::Number(0)),
    setting("group.max.size", "10000", Kind::Number(1)),
    setting("group.min.session.timeout.ms", "1000", Kind::Number(0)),
    setting("log.cleaner.enable", "true", Kind::Flag),
    setting("process.roles", "broker,controller", Kind::Choices(&[])),
    setting("producer.id.expiration.ms", "86400000", Kind::Number(1)),
    setting("replica.lag.time.max.ms", "5000", Kind::Number(0)),
    setting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", Kind::Choices(&[])),
    setting("transaction.state.log.num.partitions", "1", Kind::Number(1)),
    setting("transactional.id.expiration.ms", "604800000", Kind::Number(1)),
    setting("offsets.topic.num.partitions", "1", Kind::Number(1)),
];

/// All that operators may change, as brokers name it.
fn changeable() -> Vec<Setting> {
    let of_topic = |&(name, topics): &(&'static str, &str)| {
        let setting = topic_settings::ALL.iter().find(|setting| setting.name == topics);
        Setting { name, ..*setting.expect("it is listed") }
    };
    OF_CLUSTER.iter().copied().chain(OF_TOPICS.iter().map(of_topic)).collect()
}

/// Checks a setting that an operator wants.
fn check(name: &str, value: Option<&str>) -> Result<(), Refused> {
    let of_topics = OF_TOPICS.iter().find(|(known, _)| *known == name);
    let of_cluster = OF_CLUSTER.iter().find(|setting| setting.name == name);
    let checked = match (of_topics, of_cluster, value) {
        (None, None, _) => {
            let why = format!("the setting {name} of brokers cannot be changed");
            return Err((ErrorCode::InvalidRequest, why));
        }
        (_, _, None) => Ok(()),
        (Some((_, topics)), _, Some(value)) => topic_settings::check(topics, value),
        (_, Some(setting), Some(value)) => setting.check(value),
    };
    checked.map_err(|why| (ErrorCode::InvalidConfig, why))
}

/// What topics get by default, of these settings of brokers.
pub(crate) fn topic_defaults(changed: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let default =
        |(name, topics): &(&str, &str)| Some(((*topics).to_owned(), changed.get(*name)?.clone()));
    OF_TOPICS.iter().filter_map(default).collect()
}

/// A setting with its value.
pub(crate) struct Shown {
    pub(crate) name: &'static str,
    pub(crate) value: String,
    pub(crate) kind: Kind,
    pub(crate) source: i8,
    pub(crate) is_changeable: bool,
}

impl Dispatch {
    /// The settings of a broker; without a name those that were changed for all.
    pub(crate) async fn broker_settings(&self, name: &str) -> Result<Vec<Shown>, Refused> {
        let directory = self.directory();
        if !name.is_empty() && directory.brokers.iter().all(|broker| broker.id.to_string() != name)
        {
            return Err((ErrorCode::InvalidRequest, format!("there is no broker {name}")));
        }
        let current = self.current_settings().await;
        let current = current.map_err(|error| (error, "the settings cannot be read".to_owned()))?;
        let changeable = changeable().into_iter().map(|setting| {
            let changed = current.changed.get(setting.name);
            let value = changed.map_or(setting.default, String::as_str).to_owned();
            let source = if changed.is_some() { FROM_CLUSTER } else { FROM_DEFAULT };
            Shown { name: setting.name, value, kind: setting.kind, source, is_changeable: true }
        });
        if name.is_empty() {
            return Ok(changeable.filter(|shown| shown.source == FROM_CLUSTER).collect());
        }
        let fixed = |name, kind, value: String| {
            let source = FROM_DEFAULT;
            Shown { name, value, kind, source, is_changeable: false }
        };
        let own = self.own_settings(&directory, name).into_iter();
        let mut settings: Vec<Shown> = changeable
            .chain(FIXED.iter().map(|one| fixed(one.name, one.kind, one.default.to_owned())))
            .chain(own)
            .collect();
        settings.sort_unstable_by_key(|shown| shown.name);
        Ok(settings)
    }

    /// What depends on the broker, or on the size of the cluster.
    fn own_settings(&self, directory: &Directory, id: &str) -> Vec<Shown> {
        let replicas = directory.replication_factor();
        let number = |name, value: usize| (name, Kind::Number(0), value.to_string());
        let text = |name, value: String| (name, Kind::Text, value);
        let broker = directory.brokers.iter().find(|broker| broker.id.to_string() == id);
        let address = broker.map(|broker| broker.endpoint(&self.listener));
        let address = address.map(|(host, port)| format!("{host}:{port}"));
        let rack = broker.and_then(|broker| broker.rack.clone());
        let settings = [
            text("advertised.listeners", address.unwrap_or_default()),
            text("broker.id", id.to_owned()),
            text("broker.rack", rack.unwrap_or_default()),
            number("connections.max.idle.ms", IDLE_CLIENT.as_millis() as usize),
            number("default.replication.factor", replicas),
            number("fetch.max.bytes", FETCH_BYTES_MAX),
            text("log.dirs", LOG_DIR.to_owned()),
            text("node.id", id.to_owned()),
            number("offset.metadata.max.bytes", METADATA_BYTES_MAX),
            number("offsets.topic.replication.factor", replicas),
            number("socket.request.max.bytes", REQUEST_BYTES_MAX),
            number("transaction.max.timeout.ms", TIMEOUT_MS_MAX as usize),
            number("transaction.state.log.min.isr", replicas / 2 + 1),
            number("transaction.state.log.replication.factor", replicas),
        ];
        let shown = |(name, kind, value)| Shown {
            name,
            value,
            kind,
            source: FROM_BROKER,
            is_changeable: false,
        };
        settings.into_iter().map(shown).collect()
    }

    /// Changes settings of all brokers.
    pub(crate) async fn change_brokers(
        &self,
        name: &str,
        changes: impl FnOnce(&BTreeMap<String, String>, &[Setting]) -> Result<Changes, Refused>,
        validate_only: bool,
        who: &Identity,
    ) -> Result<(), Refused> {
        if self.node.is_guarded() && self.node.accounts().require_root(who.as_ref()).is_err() {
            let why = "this needs the role root".to_owned();
            return Err((ErrorCode::ClusterAuthorizationFailed, why));
        }
        if !name.is_empty() {
            let why = "settings count for all brokers: change them with --entity-default";
            return Err((ErrorCode::InvalidRequest, why.to_owned()));
        }
        let _changing = self.shared.settings.changing.lock().await;
        let current = self.current_settings().await;
        let current = current.map_err(|error| (error, "the settings cannot be read".to_owned()))?;
        let changes = changes(&current.changed, &changeable())?;
        for (name, value) in &changes {
            check(name, value.as_deref())?;
        }
        for (name, value) in changes.into_iter().filter(|_| !validate_only) {
            let kept = self.keep_setting(setting_name(&name), value.map(Bytes::from)).await;
            kept.map_err(|error| (error, "the setting may not have been changed".to_owned()))?;
        }
        Ok(())
    }

    /// Whether clients create topics by asking for them.
    pub(crate) fn creates_topics(&self) -> bool {
        self.current(&AUTO_CREATE).trim().eq_ignore_ascii_case("true")
    }

    /// Partitions of a topic whose creator does not say.
    pub(crate) fn default_partitions(&self) -> u32 {
        self.current(&PARTITIONS).trim().parse().unwrap_or(1)
    }

    fn current(&self, setting: &Setting) -> String {
        let latest = self.shared.settings.get();
        latest.changed.get(setting.name).map_or(setting.default, String::as_str).to_owned()
    }
}

/// After how many hours without members and commits a consumer group is forgotten, as the group of
/// the coordinators' records says.
pub(crate) fn idle_group_hours(node: &NodeHandle, group: GroupId) -> Result<u32, StoreFailure> {
    let reader = Reader::open(node.engine(), group)?;
    let set = reader.kept(&setting_name(OFFSETS_RETENTION.name))?;
    Ok(whole_hours(set.as_deref().unwrap_or(OFFSETS_RETENTION.default.as_bytes())))
}

fn whole_hours(minutes: &[u8]) -> u32 {
    let minutes = std::str::from_utf8(minutes).ok().and_then(|text| text.trim().parse().ok());
    // What cannot be read deletes nothing.
    minutes.unwrap_or(u32::MAX).div_ceil(60)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_have_their_defaults_and_names_once() {
        let changeable = changeable();
        let names = changeable.iter().chain(&FIXED).map(|setting| setting.name);
        let mut names: Vec<&str> = names.collect();
        let count = names.len();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), count);
        for setting in &changeable {
            assert_eq!(check(setting.name, Some(setting.default)), Ok(()), "{}", setting.name);
        }
        let wrong = [("num.partitions", "0"), ("log.retention.ms", "week"), ("log.dirs", "/")];
        assert!(wrong.iter().all(|(name, value)| check(name, Some(value)).is_err()));
        let changed = BTreeMap::from([("log.retention.ms".to_owned(), "5".to_owned())]);
        assert_eq!(topic_defaults(&changed).get("retention.ms").map(String::as_str), Some("5"));
    }

    #[test]
    fn groups_are_kept_for_whole_hours() {
        assert_eq!(whole_hours(OFFSETS_RETENTION.default.as_bytes()), 7 * 24);
        assert_eq!((whole_hours(b"1"), whole_hours(b"121")), (1, 3));
        assert!(whole_hours(b"a year") > 1 << 20);
    }
}
