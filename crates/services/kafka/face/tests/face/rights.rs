//! Which right each call needs: a table of all calls that the server offers.
//!
//! Two users call them on a topic, a group and a transaction of a third. Not here: what users may
//! do with the rights that they have (`logins`).

use crate::client::{ANYONE, Client, Producer, Server, batch, name, produce, text};
use crate::groups::{GROUP, commit, commit_code, heartbeat, join, name_member, sync};
use crate::logins::{members_seen, with_users};
use crate::quotas::set_quota;
use crate::transactions::{ID, abort_in_partition, add_partition, begin, end, take_over};
use kafka_protocol::error::ResponseError::{self, *};
use kafka_protocol::messages::alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::*;
use std::collections::BTreeSet;

/// What a call needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Right {
    /// None, or a login: the answer tells nothing of topics, groups and transactions.
    Login,
    /// A permission on any topic.
    AnyTopic,
    /// The permission to read or write the topic.
    Topic,
    /// The permission for the group, or to read all its topics.
    Group,
    /// The permission for the transactional id, and to write the transaction's topics.
    Transaction,
    /// The role root.
    Root,
    /// No user has it: roles replace access control lists.
    Nobody,
}

/// What the caller hears of others' resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Told {
    Code(i16),
    /// A list of this length, without an error.
    Listed(usize),
}

fn listed(error_code: i16, length: usize) -> Told {
    if error_code == 0 { Told::Listed(length) } else { Told::Code(error_code) }
}

/// Calls the server with a request about the other user's things.
type Ask = fn(&mut Client, Producer) -> Told;
type Row = (ApiKey, Right, Ask);

const RECORDS: &[Row] = &[
    (ApiKey::Produce, Right::Topic, |client, _| {
        Told::Code(client.produce(produce("orders", batch(ANYONE, &["b"]))).error_code)
    }),
    (ApiKey::Fetch, Right::Topic, |client, _| Told::Code(client.fetch("orders", 0).error_code)),
    (ApiKey::ListOffsets, Right::Topic, |client, _| {
        let partitions = vec![ListOffsetsPartition::default().with_timestamp(-1)];
        let topic = ListOffsetsTopic::default().with_name(name("orders"));
        let asked =
            ListOffsetsRequest::default().with_topics(vec![topic.with_partitions(partitions)]);
        Told::Code(client.ask(asked).topics[0].partitions[0].error_code)
    }),
    (ApiKey::OffsetForLeaderEpoch, Right::Topic, |client, _| {
        let partitions = vec![OffsetForLeaderPartition::default()];
        let topic = OffsetForLeaderTopic::default().with_topic(name("orders"));
        let topics = vec![topic.with_partitions(partitions)];
        let asked = OffsetForLeaderEpochRequest::default().with_topics(topics);
        Told::Code(client.ask(asked).topics[0].partitions[0].error_code)
    }),
    (ApiKey::DeleteRecords, Right::Topic, |client, _| {
        let partitions = vec![DeleteRecordsPartition::default().with_offset(-1)];
        let topic = DeleteRecordsTopic::default().with_name(name("orders"));
        let topics = vec![topic.with_partitions(partitions)];
        let asked = DeleteRecordsRequest::default().with_topics(topics);
        Told::Code(client.ask(asked).topics[0].partitions[0].error_code)
    }),
    (ApiKey::DescribeProducers, Right::Topic, |client, _| {
        let topic = TopicRequest::default().with_name(name("orders"));
        let topics = vec![topic.with_partition_indexes(vec![0])];
        let asked = DescribeProducersRequest::default().with_topics(topics);
        Told::Code(client.ask(asked).topics[0].partitions[0].error_code)
    }),
];

const TOPICS: &[Row] = &[
    (ApiKey::Metadata, Right::Topic, |client, _| {
        let topic = MetadataRequestTopic::default().with_name(Some(name("orders")));
        let asked = MetadataRequest::default().with_topics(Some(vec![topic]));
        Told::Code(client.ask(asked).topics[0].error_code)
    }),
    (ApiKey::CreateTopics, Right::Topic, |client, _| Told::Code(client.create("more", 1))),
    (ApiKey::DeleteTopics, Right::Topic, |client, _| {
        let asked = DeleteTopicsRequest::default().with_topic_names(vec![name("orders")]);
        Told::Code(client.ask(asked).responses[0].error_code)
    }),
    (ApiKey::CreatePartitions, Right::Topic, |client, _| {
        let topic = CreatePartitionsTopic::default().with_name(name("orders")).with_count(9);
        let asked = CreatePartitionsRequest::default().with_topics(vec![topic]);
        Told::Code(client.ask(asked).results[0].error_code)
    }),
    (ApiKey::DescribeConfigs, Right::Topic, |client, _| {
        let topic = DescribeConfigsResource::default()
            .with_resource_type(2)
            .with_resource_name(text("orders"));
        let asked = DescribeConfigsRequest::default().with_resources(vec![topic]);
        Told::Code(client.ask(asked).results[0].error_code)
    }),
    (ApiKey::AlterConfigs, Right::Topic, |client, _| {
        let topic = AlterConfigsResource::default()
            .with_resource_type(2)
            .with_resource_name(text("orders"));
        let asked = AlterConfigsRequest::default().with_resources(vec![topic]);
        Told::Code(client.ask(asked).responses[0].error_code)
    }),
    (ApiKey::IncrementalAlterConfigs, Right::Topic, |client, _| {
        let topic = incremental_alter_configs_request::AlterConfigsResource::default()
            .with_resource_type(2)
            .with_resource_name(text("orders"));
        let asked = IncrementalAlterConfigsRequest::default().with_resources(vec![topic]);
        Told::Code(client.ask(asked).responses[0].error_code)
    }),
    (ApiKey::ElectLeaders, Right::Topic, |client, _| {
        let topic = elect_leaders_request::TopicPartitions::default()
            .with_topic(name("orders"))
            .with_partitions(vec![0]);
        let asked = ElectLeadersRequest::default().with_topic_partitions(Some(vec![topic]));
        Told::Code(client.ask(asked).replica_election_results[0].partition_result[0].error_code)
    }),
    (ApiKey::DescribeLogDirs, Right::Topic, |client, _| {
        let found = client.ask(DescribeLogDirsRequest::default().with_topics(None));
        listed(found.error_code, found.results[0].topics.len())
    }),
    (ApiKey::ListPartitionReassignments, Right::Topic, |client, _| {
        let found = client.ask(ListPartitionReassignmentsRequest::default().with_topics(None));
        listed(found.error_code, found.topics.len())
    }),
];

const GROUPS: &[Row] = &[
    (ApiKey::FindCoordinator, Right::AnyTopic, |client, _| {
        Told::Code(client.ask(FindCoordinatorRequest::default().with_key(text(GROUP))).error_code)
    }),
    (ApiKey::JoinGroup, Right::Group, |client, _| Told::Code(client.ask(join("")).error_code)),
    (ApiKey::SyncGroup, Right::Group, |client, _| {
        Told::Code(client.ask(sync("another", 1, &[])).error_code)
    }),
    (ApiKey::Heartbeat, Right::Group, |client, _| Told::Code(heartbeat(client, "another", 1))),
    (ApiKey::LeaveGroup, Right::Group, |client, _| {
        let leave = LeaveGroupRequest::default().with_group_id(text(GROUP).into());
        Told::Code(client.ask(leave.with_member_id(text("another"))).error_code)
    }),
    (ApiKey::DescribeGroups, Right::Group, |client, _| {
        members_seen(client).map_or_else(Told::Code, Told::Listed)
    }),
    (ApiKey::ListGroups, Right::Group, |client, _| {
        let found = client.ask(ListGroupsRequest::default());
        listed(found.error_code, found.groups.len())
    }),
    (ApiKey::DeleteGroups, Right::Group, |client, _| {
        let asked = DeleteGroupsRequest::default().with_groups_names(vec![text(GROUP).into()]);
        Told::Code(client.ask(asked).results[0].error_code)
    }),
    (ApiKey::OffsetCommit, Right::Group, |client, _| {
        Told::Code(commit_code(client, commit("logs", "", -1, 1)))
    }),
    (ApiKey::OffsetFetch, Right::Group, |client, _| {
        let asked = OffsetFetchRequest::default().with_group_id(text(GROUP).into());
        Told::Code(client.ask(asked.with_topics(None)).error_code)
    }),
    (ApiKey::OffsetDelete, Right::Group, |client, _| {
        let asked = OffsetDeleteRequest::default().with_group_id(text(GROUP).into());
        Told::Code(client.ask(asked).error_code)
    }),
];

const ASSIGNED_GROUPS: &[Row] = &[
    (ApiKey::ConsumerGroupHeartbeat, Right::Group, |client, _| {
        let asked = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(text(GROUP).into())
            .with_rebalance_timeout_ms(1000)
            .with_subscribed_topic_names(Some(vec![name("logs")]))
            .with_topic_partitions(Some(Vec::new()));
        Told::Code(client.ask(asked).error_code)
    }),
    (ApiKey::ConsumerGroupDescribe, Right::Group, |client, _| {
        let asked =
            ConsumerGroupDescribeRequest::default().with_group_ids(vec![text(GROUP).into()]);
        Told::Code(client.ask(asked).groups[0].error_code)
    }),
];

const TRANSACTIONS: &[Row] = &[
    (ApiKey::InitProducerId, Right::Transaction, |client, _| Told::Code(take_over(client))),
    (ApiKey::AddPartitionsToTxn, Right::Topic, |client, own| {
        Told::Code(add_partition(client, own, "orders"))
    }),
    (ApiKey::AddOffsetsToTxn, Right::Group, |client, own| {
        let asked = AddOffsetsToTxnRequest::default()
            .with_transactional_id(text("another").into())
            .with_producer_id(own.id.into())
            .with_group_id(text(GROUP).into());
        Told::Code(client.ask(asked).error_code)
    }),
    (ApiKey::TxnOffsetCommit, Right::Group, |client, own| {
        let partitions = vec![TxnOffsetCommitRequestPartition::default()];
        let topic = TxnOffsetCommitRequestTopic::default().with_name(name("logs"));
        let asked = TxnOffsetCommitRequest::default()
            .with_transactional_id(text("another").into())
            .with_producer_id(own.id.into())
            .with_group_id(text(GROUP).into())
            .with_topics(vec![topic.with_partitions(partitions)]);
        Told::Code(client.ask(asked).topics[0].partitions[0].error_code)
    }),
    (ApiKey::EndTxn, Right::Transaction, |client, own| Told::Code(end(client, own, true))),
    (ApiKey::DescribeTransactions, Right::Transaction, |client, _| {
        let ids = vec![text(ID).into()];
        let asked = DescribeTransactionsRequest::default().with_transactional_ids(ids);
        Told::Code(client.ask(asked).transaction_states[0].error_code)
    }),
    (ApiKey::ListTransactions, Right::Transaction, |client, _| {
        let found = client.ask(ListTransactionsRequest::default());
        listed(found.error_code, found.transaction_states.len())
    }),
];

const OTHERS: &[Row] = &[
    (ApiKey::WriteTxnMarkers, Right::Topic, |client, own| {
        Told::Code(abort_in_partition(client, own, "orders"))
    }),
    // Clients log in with these.
    (ApiKey::ApiVersions, Right::Login, |_, _| Told::Code(0)),
    (ApiKey::SaslHandshake, Right::Login, |_, _| Told::Code(0)),
    (ApiKey::SaslAuthenticate, Right::Login, |_, _| Told::Code(0)),
    (ApiKey::DescribeCluster, Right::Login, |client, _| {
        Told::Code(client.ask(DescribeClusterRequest::default()).error_code)
    }),
    (ApiKey::DescribeAcls, Right::Root, |client, _| {
        Told::Code(client.ask(DescribeAclsRequest::default()).error_code)
    }),
    (ApiKey::DescribeClientQuotas, Right::Root, |client, _| {
        Told::Code(client.ask(DescribeClientQuotasRequest::default()).error_code)
    }),
    (ApiKey::AlterClientQuotas, Right::Root, |client, _| {
        Told::Code(set_quota(client, "lee", 5000.0))
    }),
    (ApiKey::DescribeUserScramCredentials, Right::Root, |client, _| {
        Told::Code(client.ask(DescribeUserScramCredentialsRequest::default()).error_code)
    }),
    (ApiKey::CreateAcls, Right::Nobody, |client, _| {
        let asked = CreateAclsRequest::default().with_creations(vec![AclCreation::default()]);
        Told::Code(client.ask(asked).results[0].error_code)
    }),
    (ApiKey::DeleteAcls, Right::Nobody, |client, _| {
        let asked = DeleteAclsRequest::default().with_filters(vec![DeleteAclsFilter::default()]);
        Told::Code(client.ask(asked).filter_results[0].error_code)
    }),
];

fn table() -> impl Iterator<Item = &'static Row> {
    [RECORDS, TOPICS, GROUPS, ASSIGNED_GROUPS, TRANSACTIONS, OTHERS].into_iter().flatten()
}

/// How the server refuses a call to a user who has rights on other topics only.
fn refusal(right: Right) -> Option<ResponseError> {
    match right {
        Right::Login | Right::AnyTopic => None,
        Right::Topic => Some(TopicAuthorizationFailed),
        Right::Group => Some(GroupAuthorizationFailed),
        Right::Transaction => Some(TransactionalIdAuthorizationFailed),
        Right::Root => Some(ClusterAuthorizationFailed),
        Right::Nobody => Some(SecurityDisabled),
    }
}

#[test]
fn the_table_lists_every_call_that_is_offered() {
    let server = Server::start();
    let offered = server.connect().ask_in(0, &ApiVersionsRequest::default()).api_keys;
    let offered: BTreeSet<i16> = offered.into_iter().map(|call| call.api_key).collect();
    let checked: BTreeSet<i16> = table().map(|(key, ..)| *key as i16).collect();
    assert_eq!((checked.len(), checked), (table().count(), offered));
}

/// What a user without rights on a topic hears of it does not depend on whether it exists.
#[test]
fn no_call_tells_whether_a_topic_exists() {
    let own = Producer { id: 1, epoch: 0, sequence: 0, is_transactional: true };
    let [there, missing] = [true, false].map(|exists| {
        let users = [("ann", "topic:orders"), ("lee", "topic:logs")];
        let (_server, [mut ann, mut lee]) = with_users(users);
        if exists {
            assert_eq!(ann.create("orders", 1), 0);
        }
        let rows = table().filter(|(_, right, _)| *right == Right::Topic);
        let mut told: Vec<_> = rows.map(|(key, _, ask)| (*key, ask(&mut lee, own))).collect();
        let all = lee.ask(ElectLeadersRequest::default().with_topic_partitions(None));
        told.push((ApiKey::ElectLeaders, Told::Listed(all.replica_election_results.len())));
        told
    });
    assert_eq!(there, missing);
    assert_eq!(there.last(), Some(&(ApiKey::ElectLeaders, Told::Listed(0))));
}

#[test]
fn every_call_is_refused_to_users_without_its_right() {
    let users = [("ann", "topic:orders"), ("lee", "topic:logs"), ("eve", "database:1")];
    let (_server, [mut ann, mut lee, mut eve]) = with_users(users);
    assert_eq!(ann.create("orders", 1), 0);
    let member = name_member(&mut ann);
    let generation = ann.ask(join(&member)).generation_id;
    assert_eq!(ann.ask(sync(&member, generation, &[(&member, "all")])).error_code, 0);
    let own = begin(&mut ann);
    assert_eq!(add_partition(&mut ann, own, "orders"), 0);

    let mut wrong = Vec::new();
    for (key, right, ask) in table() {
        let refused = refusal(*right).map_or(0, |error| error.code());
        let told = ask(&mut lee, own);
        if told != Told::Code(refused) && told != Told::Listed(0) {
            wrong.push((key, "lee", told));
        }
        let told = ask(&mut eve, own);
        let is_refused = match told {
            Told::Listed(length) => length == 0,
            Told::Code(0) => *right == Right::Login,
            Told::Code(code) => {
                let any = [ClusterAuthorizationFailed, GroupAuthorizationFailed];
                code == refused || any.iter().any(|error| error.code() == code)
            }
        };
        if !is_refused {
            wrong.push((key, "eve", told));
        }
    }
    assert_eq!(wrong, []);
    assert_eq!(heartbeat(&mut ann, &member, generation), 0, "the member is still there");
    assert_eq!(end(&mut ann, own, true), 0);
}
