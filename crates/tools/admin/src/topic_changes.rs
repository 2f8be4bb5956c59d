//! Creates, changes and deletes topics, as `kafka-topics` and `kafka-configs` do.
//!
//! Not here: finding a member (`topic_contact`), showing topics (`topic_lists`).

use clients::kafka_connection::{Call, KafkaConnection};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    IncrementalAlterConfigsRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use crate::topic_contact::{Whereabouts, contact};
use crate::topic_replicas;

/// How long a member may take for a change, in milliseconds.
const TIMEOUT_MS: i32 = 20_000;

/// Kafka's numbers for a resource that is a topic, and for what happens to a setting.
pub(crate) const TOPIC: i8 = 2;
const SET: i8 = 0;
const RESET: i8 = 1;

/// A setting and its value.
pub type Setting = (String, String);

/// A topic to be created. `None` leaves the choice to the cluster.
#[derive(Debug, Clone)]
pub struct NewTopic {
    pub name: String,
    pub partitions: Option<i32>,
    pub replicas: Option<i16>,
    pub settings: Vec<Setting>,
}

/// A topic that was created.
#[derive(Debug, Clone)]
pub struct Created {
    pub partitions: i32,
    pub replicas: i16,
    /// Why it will take no writes, if so.
    pub warning: Option<String>,
}

/// Creates a topic. `None` if one of that name exists, which stays as it is.
///
/// # Errors
/// One sentence: no member answers, or it refuses.
pub async fn create(at: Whereabouts<'_>, topic: &NewTopic) -> Result<Option<Created>, String> {
    let config = |(name, value): &Setting| {
        CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
    };
    let wanted = CreatableTopic::default()
        .with_name(TopicName(text(&topic.name)))
        .with_num_partitions(topic.partitions.unwrap_or(-1))
        .with_replication_factor(topic.replicas.unwrap_or(-1))
        .with_configs(topic.settings.iter().map(config).collect());
    let request =
        CreateTopicsRequest::default().with_topics(vec![wanted]).with_timeout_ms(TIMEOUT_MS);
    let mut member = contact(at).await?;
    let answer = ask(&mut member, &request).await?;
    let created = answer.topics.into_iter().next().ok_or_else(no_topic)?;
    if created.error_code == ResponseError::TopicAlreadyExists.code() {
        return Ok(None);
    }
    allowed(&topic.name, created.error_code, created.error_message)?;
    let warning = topic_replicas::too_few(&mut member, &topic.name).await;
    Ok(Some(Created {
        partitions: created.num_partitions,
        replicas: created.replication_factor,
        warning,
    }))
}

/// Deletes a topic with all its records.
///
/// # Errors
/// As [`create`].
pub async fn delete(at: Whereabouts<'_>, name: &str) -> Result<(), String> {
    let names = vec![TopicName(text(name))];
    let request =
        DeleteTopicsRequest::default().with_topic_names(names).with_timeout_ms(TIMEOUT_MS);
    let answer = ask(&mut contact(at).await?, &request).await?;
    let deleted = answer.responses.into_iter().next().ok_or_else(no_topic)?;
    allowed(name, deleted.error_code, deleted.error_message)
}

/// Changes settings and adds partitions. An empty value resets a setting. Returns why the topic
/// will take no writes, if so.
///
/// # Errors
/// As [`create`]. What the members refuse changes nothing.
pub async fn alter(
    at: Whereabouts<'_>,
    name: &str,
    partitions: Option<i32>,
    settings: &[Setting],
) -> Result<Option<String>, String> {
    let mut member = contact(at).await?;
    for only_check in [true, false] {
        if !settings.is_empty() {
            let request = configure(name, settings).with_validate_only(only_check);
            let answer = ask(&mut member, &request).await?;
            let changed = answer.responses.into_iter().next().ok_or_else(no_topic)?;
            allowed(name, changed.error_code, changed.error_message)?;
        }
        if let Some(partitions) = partitions {
            let request = grow(name, partitions).with_validate_only(only_check);
            let answer = ask(&mut member, &request).await?;
            let grown = answer.results.into_iter().next().ok_or_else(no_topic)?;
            allowed(name, grown.error_code, grown.error_message)?;
        }
    }
    Ok(topic_replicas::too_few(&mut member, name).await)
}

fn configure(name: &str, settings: &[Setting]) -> IncrementalAlterConfigsRequest {
    let config = |(name, value): &Setting| {
        let operation = if value.is_empty() { RESET } else { SET };
        AlterableConfig::default()
            .with_name(text(name))
            .with_config_operation(operation)
            .with_value((operation == SET).then(|| text(value)))
    };
    let topic = AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text(name))
        .with_configs(settings.iter().map(config).collect());
    IncrementalAlterConfigsRequest::default().with_resources(vec![topic])
}

fn grow(name: &str, partitions: i32) -> CreatePartitionsRequest {
    let topic = CreatePartitionsTopic::default()
        .with_name(TopicName(text(name)))
        .with_count(partitions)
        .with_assignments(None);
    CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS)
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

async fn ask<C: Call>(member: &mut KafkaConnection, call: &C) -> Result<C::Answer, String> {
    let answer = member.ask(call).await;
    answer.map_err(|failure| format!("{failure}; quorate topics shows whether it took effect"))
}

fn no_topic() -> String {
    "the node's answer names no topic".to_owned()
}

/// Reads an error code about a topic.
fn allowed(name: &str, code: i16, message: Option<StrBytes>) -> Result<(), String> {
    let refused = ResponseError::try_from_code(code);
    refused.map_or(Ok(()), |error| Err(refusal(name, error, message.as_deref())))
}

/// Says why a member refuses a request about a topic. `message` is its own text.
pub fn refusal(name: &str, error: ResponseError, message: Option<&str>) -> String {
    match error {
        ResponseError::TopicAlreadyExists => format!("topic {name} exists already"),
        ResponseError::UnknownTopicOrPartition => format!("there is no topic {name}"),
        ResponseError::TopicAuthorizationFailed => format!(
            "this user has no right to do that with topic:{name}; quorate role grant, by root, \
             gives it"
        ),
        _ => format!("{name}: {}", message.map_or_else(|| error.to_string(), str::to_owned)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_the_topic_and_the_cause() {
        let refusal = |code, message| {
            let message = Some(StrBytes::from_static_str(message));
            allowed("orders", code, message).expect_err("it is refused")
        };
        assert_eq!(allowed("orders", 0, None), Ok(()));
        assert_eq!(refusal(36, "exists"), "topic orders exists already");
        assert_eq!(refusal(3, ""), "there is no topic orders");
        assert!(refusal(29, "").contains("no right to do that with topic:orders"));
        assert_eq!(refusal(40, "retention.ms is x"), "orders: retention.ms is x");
    }

    #[test]
    fn an_empty_value_resets_a_setting() {
        let settings = [("retention.ms", "1000"), ("cleanup.policy", "")];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let request = configure("orders", &settings);
        let configs = &request.resources[0].configs;
        let wanted = configs.iter().map(|it| (it.config_operation, it.value.as_deref()));
        assert_eq!(wanted.collect::<Vec<_>>(), [(SET, Some("1000")), (RESET, None)]);
    }
}
