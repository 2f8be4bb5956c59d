//! Creates, grows and deletes topics.

use crate::audit;
use crate::directory::Directory;
use crate::dispatch::{Dispatch, Identity};
use crate::error_code::ErrorCode;
use crate::settings::config_service::show;
use crate::settings::topic_settings::{self, ALL, collide};
use crate::wire::messages::{
    CreatableTopic, CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest,
    CreateTopicsResponse, CreatedConfig, CreatedTopic, DeletableTopic, DeleteTopicsRequest,
    DeleteTopicsResponse, DeletedTopic, GrownTopic, NamedError,
};
use cluster::{Topic, TopicCommand};
use keyspace::command::PermissionKind;
use std::collections::{BTreeMap, BTreeSet};

/// Why a topic was not changed: the error code, and a sentence for the operator.
pub(crate) type Refused = (ErrorCode, String);

/// Kafka's numbers for where a setting comes from.
pub(crate) const FROM_TOPIC: i8 = 1;
pub(crate) const FROM_DEFAULT: i8 = 5;

/// The partitions and settings of a topic to be created.
struct Plan {
    partitions: u32,
    settings: BTreeMap<String, String>,
}

/// A sentence for a topic that cannot be used.
pub(crate) fn why_not(error: ErrorCode, use_it: &str, name: &str) -> String {
    match error {
        ErrorCode::TopicAuthorizationFailed => format!("no permission to {use_it} topic:{name}"),
        _ => format!("there is no topic {name}"),
    }
}

impl Dispatch {
    pub(crate) async fn create_topics(
        &self,
        request: CreateTopicsRequest,
        who: &Identity,
    ) -> CreateTopicsResponse {
        let mut names = BTreeSet::new();
        let twice: BTreeSet<String> = request
            .topics
            .iter()
            .filter(|topic| !names.insert(topic.name.clone()))
            .map(|topic| topic.name.clone())
            .collect();
        let mut topics = Vec::with_capacity(request.topics.len());
        for asked in request.topics {
            let created = if twice.contains(&asked.name) {
                let why = "the request names the topic twice".to_owned();
                Err((ErrorCode::InvalidRequest, why))
            } else {
                self.create_topic(&asked, request.validate_only, who).await
            };
            if !request.validate_only {
                let action =
                    format!("CreateTopics {}{}", asked.name, audit::named_values(&asked.configs));
                self.audit_change(who, &action, created.as_ref().err().map(|(error, _)| *error));
            }
            topics.push(match created {
                Ok(created) => created,
                Err((error, why)) => CreatedTopic {
                    name: asked.name,
                    error_code: error.into(),
                    error_message: Some(why),
                    num_partitions: -1,
                    replication_factor: -1,
                    ..CreatedTopic::default()
                },
            });
        }
        CreateTopicsResponse { throttle_time_ms: 0, topics }
    }

    async fn create_topic(
        &self,
        asked: &CreatableTopic,
        validate_only: bool,
        who: &Identity,
    ) -> Result<CreatedTopic, Refused> {
        topic_tasks::check_topic_name(&asked.name)
            .map_err(|why| (ErrorCode::InvalidTopic, why.to_owned()))?;
        if !self.may_use(who, &asked.name, PermissionKind::Write) {
            let why = format!("no permission to write topic:{}", asked.name);
            return Err((ErrorCode::TopicAuthorizationFailed, why));
        }
        let plan = self.plan(asked)?;
        if self.directory().topic(&asked.name).is_some() {
            let why = format!("Topic '{}' already exists.", asked.name);
            return Err((ErrorCode::TopicAlreadyExists, why));
        }
        if let Some(other) = self.colliding(&asked.name, who) {
            let why = format!("Topic '{}' collides with existing topic: {other}", asked.name);
            return Err((ErrorCode::InvalidTopic, why));
        }
        let replicas = self.directory().replication_factor() as i16;
        let (topic_id, settings) = if validate_only {
            (0, plan.settings)
        } else {
            let created = self.create(&asked.name, plan.partitions, plan.settings).await;
            let topic =
                created.map_err(|error| (ErrorCode::of_change(&error), error.to_string()))?;
            (topic.id, topic.settings.clone())
        };
        let latest = self.shared.settings.get();
        let config = |setting: &topic_settings::Setting| {
            let shown = show(setting, (&settings, &latest.topic_defaults), false);
            CreatedConfig {
                name: shown.name,
                value: shown.value,
                read_only: shown.read_only,
                config_source: shown.config_source,
                is_sensitive: shown.is_sensitive,
            }
        };
        Ok(CreatedTopic {
            name: asked.name.clone(),
            topic_id,
            num_partitions: plan.partitions as i32,
            replication_factor: replicas,
            configs: Some(ALL.iter().map(config).collect()),
            ..CreatedTopic::default()
        })
    }

    /// A topic whose name Kafka takes for the same, if the user may know of it.
    pub(crate) fn colliding(&self, name: &str, who: &Identity) -> Option<String> {
        let directory = self.directory();
        let mut others = directory.topics().filter(|other| collide(&other.name, name));
        let other = others.find(|other| self.may_use(who, &other.name, PermissionKind::Read));
        other.map(|other| other.name.clone())
    }

    fn plan(&self, asked: &CreatableTopic) -> Result<Plan, Refused> {
        let invalid = |error, why: String| Err((error, why));
        let voters = self.directory().voters.max(1);
        let partitions = match (asked.num_partitions, asked.assignments.len()) {
            (-1, 0) => self.default_partitions(),
            (-1, assigned) => assigned as u32,
            (_, 1..) => {
                let why = "give either the number of partitions or their replicas".to_owned();
                return invalid(ErrorCode::InvalidRequest, why);
            }
            (count, 0) => match u32::try_from(count) {
                Ok(count @ 1..) if count as usize <= cluster::limits::TOPIC_PARTITIONS_MAX => count,
                _ => {
                    let most = cluster::limits::TOPIC_PARTITIONS_MAX;
                    let why = format!("a topic has 1 to {most} partitions, not {count}");
                    return invalid(ErrorCode::InvalidPartitions, why);
                }
            },
        };
        let factor = match asked.assignments.first() {
            Some(first) => first.broker_ids.len() as i16,
            None => asked.replication_factor,
        };
        if factor != -1 && !(1..=voters as i16).contains(&factor) {
            let why =
                format!("Replication factor: {factor} larger than available brokers: {voters}.");
            return invalid(ErrorCode::InvalidReplicationFactor, why);
        }
        let replicas = self.directory().replication_factor();
        if factor > replicas as i16 {
            let why = format!(
                "Replication factor: {factor}; partitions have {replicas}. See quorate replicas."
            );
            return invalid(ErrorCode::InvalidReplicationFactor, why);
        }
        let directory = self.directory();
        let named = asked.assignments.iter().flat_map(|assigned| &assigned.broker_ids);
        let is_unknown = |id: &&i32| directory.brokers.iter().all(|broker| broker.id != **id);
        if let Some(unknown) = named.copied().collect::<BTreeSet<i32>>().iter().find(is_unknown) {
            let why = format!("there is no broker {unknown}");
            return invalid(ErrorCode::InvalidReplicaAssignment, why);
        }
        let mut settings = BTreeMap::new();
        for config in &asked.configs {
            let Some(value) = &config.value else { continue };
            topic_settings::check(&config.name, value)
                .map_err(|why| (ErrorCode::InvalidConfig, why))?;
            settings.insert(config.name.clone(), value.clone());
        }
        let defaults = &self.shared.settings.get().topic_defaults;
        let checked = topic_settings::check_together(&settings, defaults);
        checked.map_err(|why| (ErrorCode::InvalidConfig, why))?;
        Ok(Plan { partitions, settings })
    }

    pub(crate) async fn delete_topics(
        &self,
        request: DeleteTopicsRequest,
        who: &Identity,
    ) -> DeleteTopicsResponse {
        let by_name = |name| DeletableTopic { name: Some(name), topic_id: 0 };
        let asked = request.names.into_iter().map(by_name).chain(request.topics);
        let mut topics = Vec::new();
        for asked in asked {
            let directory = self.directory();
            let named = (asked.name.as_deref().unwrap_or_default(), asked.topic_id);
            let known = self.usable_topic(&directory, named, (who, PermissionKind::Write));
            let error = match known {
                Err(error) => error,
                Ok(topic) => {
                    let began = node::wall_now();
                    let deleted = self.change_topic(TopicCommand::Delete { id: topic.id }).await;
                    if deleted.is_ok() {
                        let what = format!("DeleteTopics {}", topic.name);
                        self.report_destructive(began, who, &what);
                    }
                    deleted.err().map_or(ErrorCode::None, |error| ErrorCode::of_change(&error))
                }
            };
            topics.push(DeletedTopic {
                topic_id: known.map_or(asked.topic_id, |topic| topic.id),
                name: asked.name.or_else(|| known.ok().map(|topic| topic.name.clone())),
                error_code: error.into(),
                error_message: None,
            });
        }
        DeleteTopicsResponse { throttle_time_ms: 0, topics }
    }

    pub(crate) async fn create_partitions(
        &self,
        request: CreatePartitionsRequest,
        who: &Identity,
    ) -> CreatePartitionsResponse {
        let mut topics = Vec::with_capacity(request.topics.len());
        for asked in request.topics {
            let grown = self.grow(&asked, request.validate_only, who).await;
            let error = grown.as_ref().err().map(|(error, _)| *error);
            if !request.validate_only {
                let action = format!("CreatePartitions {} count={}", asked.name, asked.count);
                self.audit_change(who, &action, error);
            }
            let error = error.unwrap_or(ErrorCode::None);
            topics.push(NamedError {
                name: asked.name,
                error_code: error.into(),
                error_message: grown.err().map(|(_, why)| why),
            });
        }
        CreatePartitionsResponse { throttle_time_ms: 0, topics }
    }

    async fn grow(
        &self,
        asked: &GrownTopic,
        validate_only: bool,
        who: &Identity,
    ) -> Result<(), Refused> {
        let directory = self.directory();
        let topic = self.writable(&directory, &asked.name, who)?;
        let now = topic.partitions.len();
        let partitions = u32::try_from(asked.count).unwrap_or(0);
        if partitions as usize <= now {
            let why = format!("the topic has {now} partitions already; it cannot have fewer");
            return Err((ErrorCode::InvalidPartitions, why));
        }
        if validate_only {
            return Ok(());
        }
        let command = TopicCommand::Grow { id: topic.id, partitions, kind: topics::CODE };
        let grown = self.change_topic(command).await;
        grown.map(drop).map_err(|error| (ErrorCode::of_change(&error), error.to_string()))
    }

    /// A topic that the caller may change.
    pub(crate) fn writable<'a>(
        &self,
        directory: &'a Directory,
        name: &str,
        who: &Identity,
    ) -> Result<&'a Topic, Refused> {
        let topic = self.usable_topic(directory, (name, 0), (who, PermissionKind::Write));
        topic.map(|topic| &**topic).map_err(|error| (error, why_not(error, "write", name)))
    }
}
