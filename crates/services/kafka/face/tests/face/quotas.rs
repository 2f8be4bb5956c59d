//! Client quotas and settings of brokers, as operators change them.

use crate::client::{ANYONE, Client, Server, batch, fetch, name, produce, text, values};
use crate::transactions::until_ready;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::*;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Lets a client with this id write so many bytes a second; zero removes the quota.
pub(crate) fn set_quota(client: &mut Client, client_id: &str, rate: f64) -> i16 {
    set_rate(client, client_id, ("producer_byte_rate", rate))
}

fn set_rate(client: &mut Client, client_id: &str, (name, rate): (&str, f64)) -> i16 {
    let entity = EntityData::default()
        .with_entity_type(text("client-id"))
        .with_entity_name(Some(text(client_id)));
    let change = OpData::default().with_key(text(name)).with_value(rate).with_remove(rate == 0.0);
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![change]);
    let asked = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    until_ready(|| client.ask(asked.clone()).entries[0].error_code)
}

fn rates(client: &mut Client) -> Vec<f64> {
    let all = ComponentData::default().with_entity_type(text("client-id")).with_match_type(2);
    let asked = DescribeClientQuotasRequest::default().with_components(vec![all]);
    let found = client.ask(asked);
    assert_eq!(found.error_code, 0);
    let entries = found.entries.unwrap_or_default().into_iter();
    entries.flat_map(|entry| entry.values).map(|value| value.value).collect()
}

#[test]
fn a_producer_over_its_quota_is_told_to_wait_and_not_heard_meanwhile() {
    let server = Server::start();
    let (mut client, mut other) = (server.with_topic("orders", 1), server.connect());
    assert_eq!(set_quota(&mut client, "test", 10_000.0), 0);
    assert_eq!(rates(&mut client), [10_000.0]);
    let value = "v".repeat(105_000);
    let sent = Instant::now();
    let throttled = client.ask(produce("orders", batch(ANYONE, &[&value]))).throttle_time_ms;
    assert!((400..700).contains(&throttled), "{throttled}");
    let begun = Instant::now();
    let read = other.ask(fetch("orders", 0));
    assert_eq!((read.responses[0].partitions[0].error_code, read.throttle_time_ms), (0, 0));
    assert!(
        begun.elapsed() < costs::time_limit(Duration::from_millis(300)),
        "reading has no quota"
    );
    assert_eq!(client.fetch("orders", 1).error_code, 0);
    assert!(sent.elapsed() >= Duration::from_millis(400), "it was heard at once");
    assert_eq!(set_quota(&mut client, "test", 0.0), 0);
    assert_eq!(rates(&mut client), [0.0; 0]);
    let free = client.ask(produce("orders", batch(ANYONE, &[&value]))).throttle_time_ms;
    let read = client.ask(fetch("orders", 0)).throttle_time_ms;
    assert_eq!((free, read), (0, 0));
}

#[test]
fn an_answer_brings_a_consumer_no_more_than_its_quota_allows() {
    let server = Server::start();
    let (mut client, value) = (server.with_topic("orders", 1), "v".repeat(20_000));
    for _ in 0..10 {
        assert_eq!(client.produce(produce("orders", batch(ANYONE, &[&value]))).error_code, 0);
    }
    assert_eq!(set_rate(&mut client, "test", ("consumer_byte_rate", 5000.0)), 0);
    let read = client.ask(fetch("orders", 0));
    assert_eq!(values(&read.responses[0].partitions[0]).len(), 2, "what 10 seconds allow");
    let next = client.ask(fetch("orders", 2));
    assert_eq!(values(&next.responses[0].partitions[0]).len(), 2);
    assert!((5_000..7_000).contains(&next.throttle_time_ms), "{}", next.throttle_time_ms);
}

#[test]
fn an_empty_list_of_names_asks_for_all_settings() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let orders = DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text("orders"))
        .with_configuration_keys(Some(Vec::new()));
    let asked = DescribeConfigsRequest::default().with_resources(vec![orders]);
    let found = client.ask(asked).results.remove(0).configs;
    let kind = |name: &str| found.iter().find(|one| *one.name == *name).map(|one| one.config_type);
    assert_eq!(["retention.ms", "min.insync.replicas"].map(kind), [Some(5), Some(3)]);
}

/// Changes a setting of all brokers. Returns the error code.
fn set_for_brokers(client: &mut Client, setting: &str, value: &str) -> i16 {
    let config = AlterableConfig::default().with_name(text(setting)).with_value(Some(text(value)));
    let brokers = AlterConfigsResource::default().with_resource_type(4).with_configs(vec![config]);
    let asked = IncrementalAlterConfigsRequest::default().with_resources(vec![brokers]);
    until_ready(|| client.ask(asked.clone()).responses[0].error_code)
}

/// The settings of a broker, by name.
fn settings(client: &mut Client, broker: &str) -> BTreeMap<String, String> {
    settings_of(client, 4, broker)
}

fn settings_of(client: &mut Client, kind: i8, resource: &str) -> BTreeMap<String, String> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(resource))
        .with_configuration_keys(None);
    let asked = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let found = client.ask(asked).results.remove(0);
    assert_eq!(found.error_code, 0);
    let pair = |config: describe_configs_response::DescribeConfigsResourceResult| {
        (config.name.to_string(), config.value.unwrap_or_default().to_string())
    };
    found.configs.into_iter().map(pair).collect()
}

#[test]
fn operators_change_settings_of_all_brokers() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let id = client.ask(DescribeClusterRequest::default()).brokers[0].broker_id.to_string();
    let known = settings(&mut client, &id);
    let value = |name: &str| known.get(name).map(String::as_str);
    assert_eq!(value("auto.create.topics.enable"), Some("true"));
    assert_eq!(value("default.replication.factor"), Some("1"));
    assert_eq!(value("log.retention.ms"), Some("604800000"));
    assert_eq!(settings(&mut client, "").len(), 0, "none was changed");

    let wanted = |client: &mut Client, topic: &str| {
        let topic = MetadataRequestTopic::default().with_name(Some(name(topic)));
        let asked = MetadataRequest::default()
            .with_topics(Some(vec![topic]))
            .with_allow_auto_topic_creation(true);
        let topic = client.ask(asked).topics.remove(0);
        (topic.error_code, topic.partitions.len())
    };
    assert_eq!(set_for_brokers(&mut client, "num.partitions", "3"), 0);
    assert_eq!(wanted(&mut client, "logs"), (0, 3));
    assert_eq!(set_for_brokers(&mut client, "auto.create.topics.enable", "false"), 0);
    let unknown = ResponseError::UnknownTopicOrPartition.code();
    assert_eq!(wanted(&mut client, "typo"), (unknown, 0));
    assert_eq!(set_for_brokers(&mut client, "log.retention.ms", "86400000"), 0);
    assert_eq!(settings_of(&mut client, 2, "orders")["retention.ms"], "86400000");
    assert_eq!(settings(&mut client, "").len(), 3);
    let created = CreatableTopic::default().with_name(name("new")).with_num_partitions(1);
    let created = created.with_replication_factor(-1);
    let told = client.ask(CreateTopicsRequest::default().with_topics(vec![created]));
    let told = told.topics[0].configs.clone().unwrap_or_default();
    let retention = told.into_iter().find(|config| &*config.name == "retention.ms");
    assert_eq!(retention.and_then(|config| config.value), Some(text("86400000")));
    let invalid = ResponseError::InvalidConfig.code();
    assert_eq!(set_for_brokers(&mut client, "num.partitions", "none"), invalid);
    let fixed = ResponseError::InvalidRequest.code();
    assert_eq!(set_for_brokers(&mut client, "log.dirs", "/elsewhere"), fixed);
}
