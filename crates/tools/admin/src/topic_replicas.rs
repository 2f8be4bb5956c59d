//! Finds out whether a topic demands more replicas in sync than it has.
//!
//! Members accept such a setting, as Kafka does, and then refuse every write with `acks=all`.

use clients::kafka_connection::KafkaConnection;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    DescribeConfigsRequest, DescribeConfigsResponse, MetadataRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use crate::topic_changes::TOPIC;

const SETTING: &str = "min.insync.replicas";

/// Asks for one setting of a topic.
pub(crate) fn setting_request(topic: &str, setting: &'static str) -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(StrBytes::from_string(topic.to_owned()))
        .with_configuration_keys(Some(vec![StrBytes::from_static_str(setting)]));
    DescribeConfigsRequest::default().with_resources(vec![resource])
}

pub(crate) fn setting_in<'a>(answer: &'a DescribeConfigsResponse, name: &str) -> Option<&'a str> {
    answer.results.first()?.configs.iter().find(|one| &*one.name == name)?.value.as_deref()
}

/// A sentence with the cause and the remedy, if no write with `acks=all` can succeed. `None` also
/// if the member does not tell.
pub(crate) async fn too_few(member: &mut KafkaConnection, topic: &str) -> Option<String> {
    let name = StrBytes::from_string(topic.to_owned());
    let settings = member.ask(&setting_request(topic, SETTING)).await.ok()?;
    let needed: usize = setting_in(&settings, SETTING)?.parse().ok()?;

    let topics = vec![MetadataRequestTopic::default().with_name(Some(TopicName(name)))];
    let about =
        MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(false);
    let known = member.ask(&about).await.ok()?;
    let partitions = known.topics.first()?.partitions.iter();
    // A partition whose group is still being founded lists none.
    let replicas = partitions.map(|one| one.replica_nodes.len()).max().filter(|most| *most > 0)?;
    (needed > replicas).then(|| {
        format!(
            "{topic} has {SETTING}={needed} but a replication factor of {replicas}, so every write \
             with acks=all fails with NotEnoughReplicas; to fix it: quorate topics alter {topic} \
             --setting {SETTING}={replicas}"
        )
    })
}
