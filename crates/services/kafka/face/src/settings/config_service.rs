//! Shows and changes the settings of topics, and passes on what concerns brokers.
//!
//! Not here: which settings brokers have (`broker_settings`).

use crate::admin_service::{FROM_DEFAULT, FROM_TOPIC, Refused, why_not};
use crate::dispatch::{Dispatch, Identity};
use crate::error_code::ErrorCode;
use crate::settings::broker_settings::{FROM_CLUSTER, Shown};
use crate::settings::topic_settings::{self, ALL, Setting};
use crate::wire::messages::{
    AlterConfigsRequest, AlterConfigsResponse, ConfigSynonym, DescribeConfigsRequest,
    DescribeConfigsResponse, DescribedResource, IncrementalAlterConfigsRequest, IncrementalConfig,
    ResourceConfig, ResourceConfigs, ResourceError,
};
use crate::{api, audit};
use cluster::TopicCommand;
use keyspace::command::PermissionKind;
use std::collections::{BTreeMap, BTreeSet};

/// Kafka's numbers for what settings belong to.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;

/// Kafka's numbers for what an incremental change does.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

pub(crate) type Changes = BTreeMap<String, Option<String>>;

impl Dispatch {
    pub(crate) async fn describe_configs(
        &self,
        request: DescribeConfigsRequest,
        who: &Identity,
    ) -> DescribeConfigsResponse {
        let mut results = Vec::with_capacity(request.resources.len());
        for asked in request.resources {
            let described = self.describe_resource(&asked, request.include_synonyms, who).await;
            let error = described.as_ref().err().map_or(ErrorCode::None, |(error, _)| *error);
            results.push(ResourceConfigs {
                error_code: error.into(),
                error_message: described.as_ref().err().map(|(_, why)| why.clone()),
                resource_type: asked.resource_type,
                resource_name: asked.resource_name,
                configs: described.unwrap_or_default(),
            });
        }
        DescribeConfigsResponse { throttle_time_ms: 0, results }
    }

    async fn describe_resource(
        &self,
        asked: &DescribedResource,
        with_synonyms: bool,
        who: &Identity,
    ) -> Result<Vec<ResourceConfig>, Refused> {
        let names = asked.names.as_deref().unwrap_or_default();
        let is_asked = |name: &str| names.is_empty() || names.iter().any(|asked| asked == name);
        let name = asked.resource_name.as_str();
        match asked.resource_type {
            TOPIC => {
                let directory = self.directory();
                let topic = self.usable_topic(&directory, (name, 0), (who, PermissionKind::Read));
                let topic = topic.map_err(|error| (error, why_not(error, "read", name)))?;
                let settings = ALL.iter().filter(|setting| is_asked(setting.name));
                let latest = self.shared.settings.get();
                let defaults = &latest.topic_defaults;
                let own = &topic.settings;
                Ok(settings.map(|one| show(one, (own, defaults), with_synonyms)).collect())
            }
            BROKER => {
                let settings = self.broker_settings(name).await?.into_iter();
                let settings = settings.filter(|setting| is_asked(setting.name));
                Ok(settings.map(|setting| show_of_broker(setting, with_synonyms)).collect())
            }
            _ => {
                let why = "only topics and brokers have settings".to_owned();
                Err((ErrorCode::InvalidRequest, why))
            }
        }
    }

    /// Replaces all settings of topics.
    pub(crate) async fn alter_configs(
        &self,
        request: AlterConfigsRequest,
        who: &Identity,
    ) -> AlterConfigsResponse {
        let mut resources = Vec::with_capacity(request.resources.len());
        for asked in request.resources {
            let changes = |now: &BTreeMap<String, String>, _: &[Setting]| {
                // What is not named goes back to its default.
                let mut changes: Changes = now.keys().map(|name| (name.clone(), None)).collect();
                for config in &asked.configs {
                    changes.insert(config.name.clone(), config.value.clone());
                }
                Ok(changes)
            };
            let resource = (asked.resource_type, asked.resource_name.as_str());
            let changed = self.change(resource, changes, request.validate_only, who).await;
            if !request.validate_only {
                let settings = audit::named_values(&asked.configs);
                self.audit_settings(who, api::ALTER_CONFIGS, resource, &settings, &changed);
            }
            resources.push(outcome(resource, changed));
        }
        AlterConfigsResponse { throttle_time_ms: 0, resources }
    }

    /// Changes single settings of topics.
    pub(crate) async fn change_configs(
        &self,
        request: IncrementalAlterConfigsRequest,
        who: &Identity,
    ) -> AlterConfigsResponse {
        let mut resources = Vec::with_capacity(request.resources.len());
        for asked in request.resources {
            let changes = |now: &BTreeMap<String, String>, known: &[Setting]| {
                let change = |config: &IncrementalConfig| {
                    Ok((config.name.clone(), changed(now, known, config)?))
                };
                asked.configs.iter().map(change).collect()
            };
            let resource = (asked.resource_type, asked.resource_name.as_str());
            let changed = self.change(resource, changes, request.validate_only, who).await;
            if !request.validate_only {
                let settings =
                    audit::settings(asked.configs.iter().map(|one| (&one.name, &one.value)));
                self.audit_settings(
                    who,
                    api::INCREMENTAL_ALTER_CONFIGS,
                    resource,
                    &settings,
                    &changed,
                );
            }
            resources.push(outcome(resource, changed));
        }
        AlterConfigsResponse { throttle_time_ms: 0, resources }
    }

    fn audit_settings(
        &self,
        who: &Identity,
        key: i16,
        (kind, name): (i8, &str),
        settings: &str,
        changed: &Result<(), Refused>,
    ) {
        let kind = if kind == TOPIC { "topic" } else { "broker" };
        let action = format!("{} {kind}:{name}{settings}", audit::call_name(key));
        self.audit_change(who, &action, changed.as_ref().err().map(|(error, _)| *error));
    }

    async fn change(
        &self,
        (kind, name): (i8, &str),
        changes: impl FnOnce(&BTreeMap<String, String>, &[Setting]) -> Result<Changes, Refused>,
        validate_only: bool,
        who: &Identity,
    ) -> Result<(), Refused> {
        match kind {
            TOPIC => {}
            BROKER => return self.change_brokers(name, changes, validate_only, who).await,
            _ => {
                let why = "only topics and brokers have settings".to_owned();
                return Err((ErrorCode::InvalidRequest, why));
            }
        }
        let directory = self.directory();
        let topic = self.writable(&directory, name, who)?;
        let changes = changes(&topic.settings, &ALL)?;
        let mut settings = topic.settings.clone();
        for (name, value) in &changes {
            let value = value.as_deref();
            let checked = value.map_or(Ok(()), |value| topic_settings::check(name, value));
            checked.map_err(|why| (ErrorCode::InvalidConfig, why))?;
            match value {
                Some(value) => settings.insert(name.clone(), value.to_owned()),
                None => settings.remove(name),
            };
        }
        let defaults = &self.shared.settings.get().topic_defaults;
        let checked = topic_settings::check_together(&settings, defaults);
        checked.map_err(|why| (ErrorCode::InvalidConfig, why))?;
        if validate_only || changes.is_empty() {
            return Ok(());
        }
        let changed = self.change_topic(TopicCommand::Configure { id: topic.id, changes }).await;
        changed.map(drop).map_err(|error| (ErrorCode::from(&error), error.to_string()))
    }
}

/// What an incremental change makes of a setting.
fn changed(
    now: &BTreeMap<String, String>,
    known: &[Setting],
    config: &IncrementalConfig,
) -> Result<Option<String>, Refused> {
    let value = config.value.clone().unwrap_or_default();
    let default = known.iter().find(|setting| setting.name == config.name);
    let now = now.get(&config.name).map(String::as_str);
    let now = now.or_else(|| default.map(|setting| setting.default)).unwrap_or_default();
    let named: BTreeSet<&str> = items(&value).collect();
    let others = items(now).filter(|item| !named.contains(item));
    match config.operation {
        SET => Ok(Some(value.clone())),
        DELETE => Ok(None),
        APPEND => Ok(Some(others.chain(items(&value)).collect::<Vec<_>>().join(","))),
        SUBTRACT => Ok(Some(others.collect::<Vec<_>>().join(","))),
        other => Err((ErrorCode::InvalidRequest, format!("the operation {other} is unknown"))),
    }
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// A setting of a topic that has these of its own, and the others from the cluster.
pub(crate) fn show(
    setting: &Setting,
    (own, defaults): (&BTreeMap<String, String>, &BTreeMap<String, String>),
    with_synonyms: bool,
) -> ResourceConfig {
    let own = own.get(setting.name).map(|own| (own.as_str(), FROM_TOPIC));
    let of_cluster = defaults.get(setting.name).map(|set| (set.as_str(), FROM_CLUSTER));
    let known = [own, of_cluster, Some((setting.default, FROM_DEFAULT))];
    // The first one counts.
    let known: Vec<(&str, i8)> = known.into_iter().flatten().collect();
    let synonym = |(value, source): &(&str, i8)| ConfigSynonym {
        name: setting.name.to_owned(),
        value: Some((*value).to_owned()),
        source: *source,
    };
    ResourceConfig {
        name: setting.name.to_owned(),
        value: Some(known[0].0.to_owned()),
        read_only: false,
        is_default: known[0].1 == FROM_DEFAULT,
        config_source: known[0].1,
        is_sensitive: false,
        synonyms: known.iter().filter(|_| with_synonyms).map(synonym).collect(),
        config_type: setting.code(),
        documentation: None,
    }
}

fn show_of_broker(setting: Shown, with_synonyms: bool) -> ResourceConfig {
    let Shown { name, value, kind, source, is_changeable } = setting;
    let synonym = || ConfigSynonym { name: name.to_owned(), value: Some(value.clone()), source };
    ResourceConfig {
        name: name.to_owned(),
        read_only: !is_changeable,
        is_default: source == FROM_DEFAULT,
        config_source: source,
        is_sensitive: false,
        synonyms: if with_synonyms { vec![synonym()] } else { Vec::new() },
        config_type: kind.code(),
        documentation: None,
        value: Some(value),
    }
}

fn outcome((kind, name): (i8, &str), changed: Result<(), Refused>) -> ResourceError {
    let error = changed.as_ref().err().map_or(ErrorCode::None, |(error, _)| *error);
    ResourceError {
        error_code: error.into(),
        error_message: changed.err().map(|(_, why)| why),
        resource_type: kind,
        resource_name: name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_item_of_a_list_is_appended_or_subtracted() {
        let change = |operation, value: &str| {
            let (name, value) = ("cleanup.policy".to_owned(), Some(value.to_owned()));
            let config = IncrementalConfig { name, operation, value };
            changed(&BTreeMap::new(), &ALL, &config).expect("it is known").expect("it is set")
        };
        assert_eq!(change(APPEND, "compact"), "delete,compact");
        assert_eq!(change(APPEND, "compact, delete"), "compact,delete");
        assert_eq!(change(SUBTRACT, "compact,delete"), "");
    }
}
