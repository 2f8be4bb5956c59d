//! What operators set for the whole cluster while it runs: some settings of brokers, and quotas.
//!
//! They lie among the coordinators' records. Each node reads them every second, so a change counts
//! everywhere a moment later. Not here: the calls that change them (`broker_settings`,
//! `quota_service`).

use crate::dispatch::Dispatch;
use crate::error_code::ErrorCode;
use crate::front_end::Shared;
use crate::limits::CALL_TIMEOUT;
use crate::settings::broker_settings::topic_defaults;
use crate::settings::quotas::{Entity, Quotas, decode_rates};
use crate::settings::topic_settings::Settings;
use bytes::Bytes;
use clocks::{GroupId, LogIndex};
use cluster::Topic;
use node::NodeHandle;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use store::StoreFailure;
use topics::{Command, Outcome, Reader};

/// The names of the records begin with these.
const SETTINGS: &[u8] = b"setting/";
const QUOTAS: &[u8] = b"quota/";

const INTERVAL: Duration = Duration::from_secs(1);
/// The same for a node that has to ask another one for them.
const REMOTE_INTERVAL: Duration = Duration::from_secs(10);
/// A new leader may come between reading its term and the write.
const ATTEMPTS: usize = 5;

/// The settings as this node has read them last.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterSettings {
    /// The last entry of their group that was applied then.
    applied: LogIndex,
    /// Settings of brokers that differ from their defaults, by Kafka's names.
    pub(crate) changed: BTreeMap<String, String>,
    /// Those of them that topics have by default, by the names that topics have for them.
    pub(crate) topic_defaults: BTreeMap<String, String>,
    pub(crate) quotas: Quotas,
}

#[derive(Debug, Default)]
pub(crate) struct LatestSettings {
    latest: Mutex<Option<Arc<ClusterSettings>>>,
    /// Changes come one after the other, since each reads what is there.
    pub(crate) changing: tokio::sync::Mutex<()>,
}

impl LatestSettings {
    /// The defaults, before they were read.
    pub(crate) fn get(&self) -> Arc<ClusterSettings> {
        self.read().unwrap_or_default()
    }

    /// `None`: they were not read since the node started.
    pub(crate) fn read(&self) -> Option<Arc<ClusterSettings>> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn set(&self, settings: ClusterSettings) {
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        // Several may read at the same time.
        if latest.as_ref().is_none_or(|latest| latest.applied <= settings.applied) {
            *latest = Some(Arc::new(settings));
        }
    }

    /// Reads the settings now and then, until the node stops.
    pub(crate) async fn run(node: NodeHandle, shared: Arc<Shared>) {
        loop {
            let group = shared.directories.get(&node).coordinating();
            let is_here = group.is_some_and(|group| node.engine().holds(group));
            if let Some(group) = group {
                let reading = node.clone();
                // Another node may have to answer.
                let read = tokio::task::spawn_blocking(move || read(&reading, group));
                match read.await {
                    Ok(Ok(settings)) => shared.settings.set(settings),
                    _ => tracing::debug!("the cluster's settings were not read"),
                }
            }
            let is_near = group.is_none() || is_here;
            tokio::select! {
                () = tokio::time::sleep(if is_near { INTERVAL } else { REMOTE_INTERVAL }) => {}
                () = node.stopping() => return,
            }
        }
    }
}

fn read(node: &NodeHandle, group: GroupId) -> Result<ClusterSettings, StoreFailure> {
    let reader = Reader::open(node.engine(), group)?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let changed = reader.all_kept(SETTINGS)?.into_iter();
    let changed = changed.map(|(name, value)| (text(&name[SETTINGS.len()..]), text(&value)));
    let quotas = reader.all_kept(QUOTAS)?.into_iter().filter_map(|(name, record)| {
        // Those of later releases have no effect here.
        Some((Entity::decode(name.slice(QUOTAS.len()..)).ok()?, decode_rates(record).ok()?))
    });
    let changed: BTreeMap<String, String> = changed.collect();
    Ok(ClusterSettings {
        applied: reader.applied().index,
        topic_defaults: topic_defaults(&changed),
        changed,
        quotas: Quotas(quotas.collect()),
    })
}

pub(crate) fn setting_name(name: &str) -> Bytes {
    [SETTINGS, name.as_bytes()].concat().into()
}

pub(crate) fn quota_name(entity: &Entity) -> Bytes {
    [QUOTAS, &entity.encode()].concat().into()
}

impl Dispatch {
    /// What counts for a topic.
    pub(crate) fn settings_of(&self, topic: &Topic) -> Settings {
        Settings::of(topic, &self.shared.settings.get().topic_defaults)
    }

    /// The settings after all changes that were acknowledged.
    pub(crate) async fn current_settings(&self) -> Result<Arc<ClusterSettings>, ErrorCode> {
        let Some(group) = self.directory().coordinating() else { return Ok(Arc::default()) };
        let barrier = self.node.read_barrier(group, CALL_TIMEOUT).await;
        barrier.map_err(|error| ErrorCode::from(&error))?;
        let node = self.node.clone();
        let settings = tokio::task::spawn_blocking(move || read(&node, group)).await;
        let settings = settings.map_err(|_| ErrorCode::UnknownServerError)?;
        self.shared.settings.set(settings.map_err(|_| ErrorCode::KafkaStorageError)?);
        Ok(self.shared.settings.get())
    }

    /// Changes or removes (`None`) a record of the settings.
    pub(crate) async fn keep_setting(
        &self,
        name: Bytes,
        record: Option<Bytes>,
    ) -> Result<(), ErrorCode> {
        self.found_groups().await.map_err(|error| ErrorCode::from(&error))?;
        let group = self.directory().coordinating().ok_or(ErrorCode::CoordinatorNotAvailable)?;
        for _ in 0..ATTEMPTS {
            let term = self.node.term(group);
            let keep = Command::Keep { term, name: name.clone(), record: record.clone() };
            match self.node.write(group, keep, CALL_TIMEOUT).await {
                Ok(Outcome::Done) => return self.current_settings().await.map(drop),
                Ok(_) => {}
                Err(error) => return Err(ErrorCode::from(&error)),
            }
        }
        Err(ErrorCode::CoordinatorNotAvailable)
    }
}
