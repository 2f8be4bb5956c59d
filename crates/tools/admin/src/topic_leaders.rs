//! The partitions of one topic, and connections to the members that lead them, for commands.
//!
//! Not here: the routes of a chaos run's load (`kafka_routes`), which give up sooner.

use std::collections::BTreeMap;
use std::time::Duration;

use clients::kafka_connection::{Call, Failure, KafkaConnection};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{MetadataRequest, TopicName};
use kafka_protocol::protocol::StrBytes;

use crate::topic_changes::refusal;
use crate::topic_contact::{Whereabouts, contact};

/// Time limit of one request.
const TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct TopicLeaders<'a> {
    at: Whereabouts<'a>,
    topic: &'a str,
    /// A topic that is deleted and created again gets another one.
    pub(crate) id: u128,
    /// The address of each partition's leader; `None` while there is none.
    leaders: Vec<Option<String>>,
    connections: BTreeMap<String, KafkaConnection>,
}

impl<'a> TopicLeaders<'a> {
    /// # Errors
    /// One sentence: no member answers, or the user may not see such a topic.
    pub(crate) async fn find(
        at: Whereabouts<'a>,
        topic: &'a str,
    ) -> Result<TopicLeaders<'a>, String> {
        let (leaders, connections) = (Vec::new(), BTreeMap::new());
        let mut found = TopicLeaders { at, topic, id: 0, leaders, connections };
        found.look_again().await?;
        Ok(found)
    }

    /// Asks again who leads. The number of partitions may have grown.
    pub(crate) async fn look_again(&mut self) -> Result<(), String> {
        let topics = vec![MetadataRequestTopic::default().with_name(Some(self.name()))];
        let about = MetadataRequest::default()
            .with_topics(Some(topics))
            .with_allow_auto_topic_creation(false);
        let known = contact(self.at).await?.ask(&about).await;
        let known = known.map_err(|failure| failure.to_string())?;
        let topic = known.topics.first().ok_or("the node's answer names no topic")?;
        match ResponseError::try_from_code(topic.error_code) {
            None => {}
            Some(ResponseError::UnknownTopicOrPartition) => {
                let name = self.topic;
                return Err(format!("there is no topic {name}: quorate topics create {name}"));
            }
            Some(error) => return Err(refusal(self.topic, error, None)),
        }
        if topic.partitions.is_empty() {
            return Err(format!("{} has no partitions yet", self.topic));
        }
        let broker = |id| known.brokers.iter().find(|broker| broker.node_id == id);
        let mut leaders = vec![None; topic.partitions.len()];
        for partition in &topic.partitions {
            let place = usize::try_from(partition.partition_index).ok();
            let leader = place.and_then(|place| leaders.get_mut(place));
            let address =
                broker(partition.leader_id).map(|it| format!("{}:{}", &*it.host, it.port));
            *leader.ok_or("the node's answer lacks partitions")? = address;
        }
        (self.id, self.leaders) = (topic.topic_id.as_u128(), leaders);
        Ok(())
    }

    pub(crate) fn name(&self) -> TopicName {
        TopicName(StrBytes::from_string(self.topic.to_owned()))
    }

    pub(crate) fn partitions(&self) -> usize {
        self.leaders.len()
    }

    /// Partitions that have a leader, by its address.
    pub(crate) fn by_leader(&self) -> BTreeMap<String, Vec<usize>> {
        let mut by_leader: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (partition, leader) in self.leaders.iter().enumerate() {
            if let Some(leader) = leader {
                by_leader.entry(leader.clone()).or_default().push(partition);
            }
        }
        by_leader
    }

    /// Sends a request to the leader of a partition.
    pub(crate) async fn ask<C: Call>(
        &mut self,
        partition: usize,
        call: &C,
    ) -> Result<C::Answer, Failure> {
        let leader = self.leaders.get(partition).cloned().flatten();
        let none = || Failure::Retry(format!("partition {partition} has no leader"));
        let leader = leader.ok_or_else(none)?;
        // A connection that fails is not used again.
        let mut connection = match self.connections.remove(&leader) {
            Some(connection) => connection,
            None => KafkaConnection::open_by(self.at.access, &leader, TIMEOUT).await?,
        };
        let answer = connection.ask(call).await?;
        self.connections.insert(leader, connection);
        Ok(answer)
    }
}
