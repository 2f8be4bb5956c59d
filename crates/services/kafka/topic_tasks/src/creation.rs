//! Creates topics, for Kafka's clients and for changefeeds.

use clocks::GroupId;
use cluster::{Command, Outcome, Topic, TopicCommand};
use replica::RequestError;
use std::collections::BTreeMap;
use store::{Proposable, StoreFailure};
use tasks::{GroupKind, Host, found_groups, known_groups};

use crate::limits::{CREATION_TIMEOUT, GROUPS_PER_MEMBER};

/// A topic that is to be created.
#[derive(Clone, Debug)]
pub struct NewTopic {
    pub name: String,
    /// A random UUID.
    pub id: u128,
    pub partitions: u32,
    /// Those that differ from the defaults.
    pub settings: BTreeMap<String, String>,
}

/// Whether Kafka allows a topic of this name.
///
/// # Errors
/// Why not.
pub fn check_topic_name(name: &str) -> Result<(), &'static str> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if name.is_empty() || name == "." || name == ".." {
        Err("the topic name is empty, \".\" or \"..\"")
    } else if name.len() > cluster::limits::TOPIC_NAME_BYTES_MAX {
        Err("the topic name is longer than 249 characters")
    } else if !name.bytes().all(is_legal) {
        Err("the topic name has characters other than letters, digits, '.', '_' and '-'")
    } else {
        Ok(())
    }
}

/// Creates a topic, and first the groups that hold its partitions, if there are none.
///
/// # Errors
/// See [`RequestError`].
pub async fn create_topic(host: &dyn Host, topic: NewTopic) -> Result<Topic, RequestError> {
    // If the engine fails, so does the write.
    let members = host.cluster().and_then(|core| core.listed_members()).unwrap_or_default();
    found_topic_groups(host, members.iter().filter(|member| !member.learner).count()).await?;
    let NewTopic { name, id, partitions, settings } = topic;
    let create = TopicCommand::Create { name, id, partitions, kind: topics::CODE, settings };
    let (core, command) = (GroupId::CONSISTENT_CORE, Command::Topics(create).into());
    match host.write_within::<Command>(None, core, command, CREATION_TIMEOUT).await? {
        Outcome::Topic(Some(topic)) => Ok(topic),
        _ => Err(RequestError::OutcomeUnknown),
    }
}

/// The groups that hold partitions, oldest first.
pub(crate) fn topic_groups(core: &cluster::Reader) -> Result<Vec<GroupId>, StoreFailure> {
    let groups = core.groups()?.into_values();
    Ok(groups.filter(|group| group.kind == topics::CODE).map(|group| group.id).collect())
}

/// Founds the groups that hold partitions in a cluster of so many voters.
///
/// # Errors
/// There is none yet, and none could be founded.
pub async fn found_topic_groups(host: &dyn Host, voters: usize) -> Result<(), RequestError> {
    let wanted = GROUPS_PER_MEMBER * voters.max(1);
    let since = topics::Command::NewProducer.needs().feature_level;
    let kind = GroupKind { code: topics::CODE, since };
    match found_groups(host, kind, wanted as u32, CREATION_TIMEOUT).await {
        // One is enough to begin with.
        Err(_) if known_groups(host, kind).is_ok_and(|known| !known.is_empty()) => Ok(()),
        founded => founded.map(drop),
    }
}
