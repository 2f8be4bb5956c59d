//! The leader of each partition, and the addresses of the brokers.

use crate::authorized_operations::NO_OPERATIONS;
use crate::directory::{BrokerAddress, Directory};
use crate::dispatch::{Dispatch, Identity};
use crate::distinct::distinct;
use crate::error_code::ErrorCode;
use crate::live_brokers::listed;
use crate::wire::messages::{
    Broker, ClusterBroker, DescribeClusterRequest, DescribeClusterResponse, MetadataPartition,
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataTopic,
};
use clocks::GroupId;
use cluster::{Command, Outcome, PartitionPlace, Topic, TopicCommand};
use keyspace::command::PermissionKind;
use replica::RequestError;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use topic_tasks::{NewTopic, check_topic_name, create_topic, found_topic_groups};

const TIMEOUT: Duration = Duration::from_secs(10);

impl Dispatch {
    pub(crate) async fn metadata(
        &self,
        request: MetadataRequest,
        version: i16,
        who: &Identity,
    ) -> MetadataResponse {
        let mut directory = self.directory_with_brokers().await;
        let live = self.live_brokers(&directory);
        // In version 0 no topic means all topics.
        let asked = request.topics.filter(|topics| version > 0 || !topics.is_empty());
        let may_see = |name: &str| {
            self.may_use(who, name, PermissionKind::Read)
                || self.may_use(who, name, PermissionKind::Write)
        };
        let mut topics: Vec<MetadataTopic> = match asked {
            None => {
                let seen = directory.topics().filter(|topic| may_see(&topic.name));
                seen.map(|topic| self.describe(&directory, topic, &live)).collect()
            }
            Some(asked) => {
                let named =
                    |topic: MetadataRequestTopic| (topic.topic_id, topic.name.unwrap_or_default());
                let asked = distinct(asked.into_iter().map(named).collect());
                let mut topics = Vec::with_capacity(asked.len());
                for (topic_id, name) in asked {
                    if topic_id == 0
                        && directory.topic(&name).is_none()
                        && request.allow_auto_topic_creation
                        && self.creates_topics()
                        && self.may_use(who, &name, PermissionKind::Write)
                        && check_topic_name(&name).is_ok()
                        && self.colliding(&name, who).is_none()
                    {
                        self.create_implicitly(&name, who).await;
                        directory = self.directory();
                    }
                    let known = directory.find(&name, topic_id);
                    // A user without rights does not learn which topics exist.
                    let is_visible = match known {
                        Some(known) => may_see(&known.name),
                        None => topic_id != 0 || may_see(&name),
                    };
                    topics.push(match known.filter(|_| is_visible) {
                        Some(known) => self.describe(&directory, known, &live),
                        None => missing(&name, topic_id, !is_visible),
                    });
                }
                topics
            }
        };
        if request.include_topic_authorized_operations {
            for topic in topics.iter_mut().filter(|topic| topic.error_code == 0) {
                let name = topic.name.as_deref().unwrap_or_default();
                topic.topic_authorized_operations = self.topic_operations(who, name);
            }
        }
        MetadataResponse {
            brokers: listed(&directory, &live).map(|it| self.address(it)).collect(),
            cluster_id: Some(self.cluster_id()),
            controller_id: self.controller(&directory, &live),
            topics,
            cluster_authorized_operations: match request.include_cluster_authorized_operations {
                true => self.cluster_operations(),
                false => NO_OPERATIONS,
            },
            ..MetadataResponse::default()
        }
    }

    pub(crate) fn describe_cluster(
        &self,
        request: &DescribeClusterRequest,
    ) -> DescribeClusterResponse {
        let directory = self.directory();
        let live = self.live_brokers(&directory);
        let broker = |broker: &BrokerAddress| {
            let Broker { node_id, host, port, rack } = self.address(broker);
            ClusterBroker {
                broker_id: node_id,
                host,
                port,
                rack,
                is_fenced: !live.contains(&node_id),
            }
        };
        let is_asked =
            |broker: &&BrokerAddress| request.include_fenced_brokers || live.contains(&broker.id);
        // Controllers have no addresses of their own here.
        let is_known = request.endpoint_type == 1;
        let error = if is_known { ErrorCode::None } else { ErrorCode::UnsupportedVersion };
        DescribeClusterResponse {
            error_code: error.into(),
            endpoint_type: request.endpoint_type,
            cluster_id: self.cluster_id(),
            controller_id: self.controller(&directory, &live),
            brokers: directory.brokers.iter().filter(is_asked).map(broker).collect(),
            cluster_authorized_operations: match request.include_cluster_authorized_operations {
                true => self.cluster_operations(),
                false => NO_OPERATIONS,
            },
            ..DescribeClusterResponse::default()
        }
    }

    fn cluster_id(&self) -> String {
        format!("{:016x}", self.node.cluster_id())
    }

    /// The leader of group 0, which decides about topics. Any broker takes such requests, so
    /// another one is named while it is not known: clients ask for minutes before they look again.
    fn controller(&self, directory: &Directory, live: &BTreeSet<i32>) -> i32 {
        let leader = self.node.leader(GroupId::CONSISTENT_CORE);
        let named = [leader, Some(self.node.member_id())].into_iter().flatten();
        let named = named.filter_map(|member| directory.broker(member)).map(|broker| broker.id);
        let mut named = named.filter(|id| live.contains(id));
        named.next().or(live.first().copied()).unwrap_or(-1)
    }

    /// Just after the start of a cluster, no member is known. Clients take an answer without
    /// brokers for a final one.
    async fn directory_with_brokers(&self) -> Arc<Directory> {
        let registered = async {
            loop {
                let seen = self.node.applied(GroupId::CONSISTENT_CORE);
                if !self.directory().brokers.is_empty() {
                    return;
                }
                self.node.applied_beyond(GroupId::CONSISTENT_CORE, seen).await;
            }
        };
        // Without a majority, none is ever registered.
        let _ = tokio::time::timeout(TIMEOUT, registered).await;
        self.directory()
    }

    fn address(&self, broker: &BrokerAddress) -> Broker {
        let (host, port) = broker.endpoint(&self.listener);
        Broker { node_id: broker.id, host, port, rack: broker.rack.clone() }
    }

    /// The broker that leads a partition, and its epoch.
    pub(crate) fn leader_of(&self, directory: &Directory, place: PartitionPlace) -> (i32, i32) {
        let leader = self.node.leader(place.group);
        let leader = leader.and_then(|leader| directory.broker(leader)).map_or(-1, |it| it.id);
        let term = i32::try_from(self.node.term(place.group).0).unwrap_or(i32::MAX);
        (leader, term.saturating_add(place.epochs_before))
    }

    fn describe(
        &self,
        directory: &Directory,
        topic: &Topic,
        live: &BTreeSet<i32>,
    ) -> MetadataTopic {
        let in_sync = self.in_sync_brokers(directory, topic);
        let partition = |(index, place): (usize, &PartitionPlace)| {
            let (leader_id, leader_epoch) = self.leader_of(directory, *place);
            let error = if leader_id < 0 { ErrorCode::LeaderNotAvailable } else { ErrorCode::None };
            let replicas = directory.replicas(place.group).map(|broker| broker.id);
            let replica_nodes: Vec<i32> = replicas.collect();
            MetadataPartition {
                error_code: error.into(),
                partition_index: index as i32,
                leader_id,
                leader_epoch,
                isr_nodes: in_sync[&place.group].clone(),
                offline_replicas: {
                    let down = replica_nodes.iter().filter(|id| !live.contains(id));
                    down.copied().collect()
                },
                replica_nodes,
            }
        };
        MetadataTopic {
            name: Some(topic.name.clone()),
            topic_id: topic.id,
            partitions: topic.partitions.iter().enumerate().map(partition).collect(),
            topic_authorized_operations: NO_OPERATIONS,
            ..MetadataTopic::default()
        }
    }

    async fn create_implicitly(&self, name: &str, who: &Identity) {
        match self.create(name, self.default_partitions(), BTreeMap::new()).await {
            Ok(_) => self.audit_change(who, &format!("Metadata creates {name}"), None),
            Err(error) => tracing::debug!(name, %error, "a topic was not created"),
        }
    }

    /// Creates a topic, and first the groups that hold its partitions, if there are none.
    pub(crate) async fn create(
        &self,
        name: &str,
        partitions: u32,
        settings: BTreeMap<String, String>,
    ) -> Result<Arc<Topic>, RequestError> {
        let id = u128::from_be_bytes(node::random_bytes().map_err(|_| RequestError::Stopping)?);
        // A random UUID of version 4.
        let id = id & !(0xf << 76) & !(0b11 << 62) | 4 << 76 | 0b10 << 62;
        let topic = NewTopic { name: name.to_owned(), id, partitions, settings };
        create_topic(&self.node, topic).await.map(Arc::new)
    }

    /// Changes the topic table; the change shows in this node's directory afterwards.
    pub(crate) async fn change_topic(
        &self,
        command: TopicCommand,
    ) -> Result<Arc<Topic>, RequestError> {
        let command = Command::Topics(command);
        match self.node.write(GroupId::CONSISTENT_CORE, command, TIMEOUT).await? {
            Outcome::Topic(Some(topic)) => Ok(Arc::new(topic)),
            _ => Err(RequestError::OutcomeUnknown),
        }
    }

    /// Founds the groups that hold partitions. This happens when the first topic is created.
    pub(crate) async fn found_groups(&self) -> Result<(), RequestError> {
        found_topic_groups(&self.node, self.directory().voters).await
    }
}

fn missing(name: &str, id: u128, is_hidden: bool) -> MetadataTopic {
    let error = match (is_hidden, id) {
        (true, _) => ErrorCode::TopicAuthorizationFailed,
        (false, 0) if check_topic_name(name).is_err() => ErrorCode::InvalidTopic,
        (false, 0) => ErrorCode::UnknownTopicOrPartition,
        (false, _) => ErrorCode::UnknownTopicId,
    };
    MetadataTopic {
        error_code: error.into(),
        name: (id == 0).then(|| name.to_owned()),
        topic_id: id,
        topic_authorized_operations: NO_OPERATIONS,
        ..MetadataTopic::default()
    }
}
