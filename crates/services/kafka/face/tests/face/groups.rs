//! Consumer groups: joining, rebalances, and committed offsets.

use crate::client::{ANYONE, Client, Server, batch, name, produce, text};
use crate::logins::{revoke, with_users};
use crate::transactions::until_ready;
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic,
};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::*;
use keyspace::command::{AuthCommand, PermissionKind};
use std::collections::BTreeSet;

pub(crate) const GROUP: &str = "readers";

/// What a consumer of one topic says when it joins.
fn subscription(topic: &str) -> Bytes {
    let mut said = BytesMut::new();
    said.put_i16(0);
    said.put_i32(1);
    said.put_i16(topic.len() as i16);
    said.put_slice(topic.as_bytes());
    said.put_i32(-1);
    said.freeze()
}

pub(crate) fn join(member: &str) -> JoinGroupRequest {
    let protocol = JoinGroupRequestProtocol::default()
        .with_name(text("range"))
        .with_metadata(subscription("orders"));
    JoinGroupRequest::default()
        .with_group_id(text(GROUP).into())
        .with_member_id(text(member))
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(10_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol])
}

pub(crate) fn sync(
    member: &str,
    generation: i32,
    shares: &[(&str, &'static str)],
) -> SyncGroupRequest {
    let share = |(member, share): &(&str, &'static str)| {
        SyncGroupRequestAssignment::default()
            .with_member_id(text(member))
            .with_assignment(Bytes::from_static(share.as_bytes()))
    };
    SyncGroupRequest::default()
        .with_group_id(text(GROUP).into())
        .with_generation_id(generation)
        .with_member_id(text(member))
        .with_assignments(shares.iter().map(share).collect())
}

pub(crate) fn heartbeat(client: &mut Client, member: &str, generation: i32) -> i16 {
    let beat = HeartbeatRequest::default()
        .with_group_id(text(GROUP).into())
        .with_generation_id(generation)
        .with_member_id(text(member));
    client.ask(beat).error_code
}

/// Asks for a member id. The first request of a group may come before its coordinator is ready.
pub(crate) fn name_member(client: &mut Client) -> String {
    loop {
        let named = client.ask(join(""));
        match ResponseError::try_from_code(named.error_code) {
            Some(ResponseError::MemberIdRequired) => return named.member_id.to_string(),
            Some(error) if error.is_retriable() => {}
            other => panic!("a member without an id gets one: {other:?}"),
        }
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
}

pub(crate) fn commit(
    topic: &str,
    member: &str,
    generation: i32,
    offset: i64,
) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default()
        .with_committed_offset(offset)
        .with_committed_metadata(Some(text("seen")));
    let topic =
        OffsetCommitRequestTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    OffsetCommitRequest::default()
        .with_group_id(text(GROUP).into())
        .with_generation_id_or_member_epoch(generation)
        .with_member_id(text(member))
        .with_topics(vec![topic])
}

pub(crate) fn commit_code(client: &mut Client, commit: OffsetCommitRequest) -> i16 {
    client.ask(commit).topics[0].partitions[0].error_code
}

/// The committed offset of partition 0, and its error code.
pub(crate) fn committed(client: &mut Client, topic: &str) -> (i64, i16) {
    let topic =
        OffsetFetchRequestTopic::default().with_name(name(topic)).with_partition_indexes(vec![0]);
    let asked = OffsetFetchRequest::default()
        .with_group_id(text(GROUP).into())
        .with_topics(Some(vec![topic]))
        .with_require_stable(true);
    let answer = client.ask(asked);
    assert_eq!(answer.error_code, 0);
    let partition = &answer.topics[0].partitions[0];
    (partition.committed_offset, partition.error_code)
}

#[test]
fn a_second_member_takes_its_share_and_a_leaving_one_gives_it_back() {
    let server = Server::start();
    let (mut ann, mut bob) = (server.with_topic("orders", 2), server.connect());
    let anns = name_member(&mut ann);
    let alone = ann.ask(join(&anns));
    assert_eq!((alone.error_code, &*alone.leader, alone.members.len()), (0, &*anns, 1));
    let all = ann.ask(sync(&anns, alone.generation_id, &[(&anns, "both")]));
    assert_eq!((all.error_code, &all.assignment[..]), (0, &b"both"[..]));
    assert_eq!(heartbeat(&mut ann, &anns, alone.generation_id), 0);

    // Bob waits until Ann has heard of him and joins again.
    let bobs = name_member(&mut bob);
    bob.send(&join(&bobs));
    let rebalances = ResponseError::RebalanceInProgress.code();
    let give_up = std::time::Instant::now() + crate::client::TIMEOUT;
    while heartbeat(&mut ann, &anns, alone.generation_id) != rebalances {
        assert!(std::time::Instant::now() < give_up, "Ann is not told");
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    let together = ann.ask(join(&anns));
    let joined = bob.receive::<JoinGroupRequest>();
    let generation = together.generation_id;
    assert_eq!((joined.error_code, joined.generation_id), (0, generation));
    assert!(generation > alone.generation_id);
    assert_eq!((joined.leader.clone(), together.members.len()), (together.leader.clone(), 2));

    // The follower's share waits for the leader, who knows both.
    let shares = [(&*anns, "first"), (&*bobs, "second")];
    let ann_leads = *together.leader == *anns;
    bob.send(&sync(&bobs, generation, if ann_leads { &[] } else { &shares }));
    let first = ann.ask(sync(&anns, generation, if ann_leads { &shares } else { &[] }));
    let second = bob.receive::<SyncGroupRequest>();
    assert_eq!((&first.assignment[..], &second.assignment[..]), (&b"first"[..], &b"second"[..]));

    // Who still believes in the old generation changes nothing.
    let old = alone.generation_id;
    let illegal = ResponseError::IllegalGeneration.code();
    assert_eq!(heartbeat(&mut ann, &anns, old), illegal);
    assert_eq!(commit_code(&mut ann, commit("orders", &anns, old, 7)), illegal);
    assert_eq!(committed(&mut ann, "orders"), (-1, 0));
    assert_eq!(commit_code(&mut ann, commit("orders", &anns, generation, 5)), 0);
    assert_eq!(committed(&mut bob, "orders"), (5, 0));

    let leave =
        LeaveGroupRequest::default().with_group_id(text(GROUP).into()).with_member_id(text(&anns));
    assert_eq!(ann.ask(leave).error_code, 0);
    assert_eq!(heartbeat(&mut bob, &bobs, generation), rebalances);
    let alone = bob.ask(join(&bobs));
    assert_eq!((alone.error_code, &*alone.leader, alone.members.len()), (0, &*bobs, 1));
    let unknown = ResponseError::UnknownMemberId.code();
    assert_eq!(heartbeat(&mut ann, &anns, generation), unknown);
    assert_eq!(committed(&mut bob, "orders"), (5, 0));
}

#[test]
fn a_consumer_with_a_name_commits_while_the_group_has_no_members() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let named = || commit("orders", "", -1, 3).with_group_instance_id(Some(text("one")));
    assert_eq!(commit_code(&mut client, named()), 0);
    assert_eq!(committed(&mut client, "orders"), (3, 0));
    let member = name_member(&mut client);
    assert_eq!(client.ask(join(&member)).error_code, 0);
    assert_eq!(commit_code(&mut client, named()), ResponseError::UnknownMemberId.code());
}

#[test]
fn offsets_of_topics_that_no_member_reads_can_be_deleted() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    assert_eq!(client.create("logs", 1), 0);
    let delete = |client: &mut Client, topic| {
        let partition = OffsetDeleteRequestPartition::default().with_partition_index(0);
        let topic = OffsetDeleteRequestTopic::default()
            .with_name(name(topic))
            .with_partitions(vec![partition]);
        let asked = OffsetDeleteRequest::default().with_group_id(text(GROUP).into());
        let answer = client.ask(asked.with_topics(vec![topic]));
        let own = answer.topics.first().map(|topic| topic.partitions[0].error_code);
        (answer.error_code, own.unwrap_or(0))
    };
    for topic in ["orders", "logs"] {
        assert_eq!(commit_code(&mut client, commit(topic, "", -1, 3)), 0);
    }
    let member = name_member(&mut client);
    let generation = client.ask(join(&member)).generation_id;
    assert_eq!(client.ask(sync(&member, generation, &[(&member, "all")])).error_code, 0);
    assert_eq!(delete(&mut client, "orders"), (0, 86), "a member reads it");
    assert_eq!(delete(&mut client, "logs"), (0, 0));
    assert_eq!(
        (committed(&mut client, "orders"), committed(&mut client, "logs")),
        ((3, 0), (-1, 0))
    );
}

#[test]
fn a_group_that_does_not_exist_is_not_found() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    assert_eq!(commit_code(&mut client, commit("orders", "", -1, 3)), 0);
    let asked = DescribeGroupsRequest::default().with_groups(vec![text("none").into()]);
    let not_found = ResponseError::GroupIdNotFound.code();
    for (version, expected) in [(5, 0), (6, not_found)] {
        let group = client.ask_in(version, &asked).groups.remove(0);
        assert_eq!((group.error_code, &*group.group_state), (expected, "Dead"));
    }
    let asked = OffsetDeleteRequest::default().with_group_id(text("none").into());
    assert_eq!(client.ask(asked).error_code, not_found);
}

#[test]
#[ignore = "processes"]
fn a_consumer_without_a_group_commits_offsets_of_topics_that_exist() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    assert_eq!(commit_code(&mut client, commit("orders", "", -1, 3)), 0);
    assert_eq!(committed(&mut client, "orders"), (3, 0));
    let unknown = ResponseError::UnknownTopicOrPartition.code();
    assert_eq!(commit_code(&mut client, commit("nowhere", "", -1, 3)), unknown);
    assert_eq!(committed(&mut client, "nowhere"), (-1, 0));
    assert_eq!(commit_code(&mut client, commit("orders", "", -1, -1)), 0);
    assert_eq!(committed(&mut client, "orders"), (-1, 0), "none is wanted");
    assert_eq!(commit_code(&mut client, commit("orders", "", -1, 3)), 0);
    let mut long = commit("orders", "", -1, 4);
    long.topics[0].partitions[0].committed_metadata = Some(text(&"m".repeat(5000)));
    let too_large = ResponseError::OffsetMetadataTooLarge.code();
    assert_eq!(commit_code(&mut client, long), too_large);
    assert_eq!(committed(&mut client, "orders"), (3, 0));
    // More than one entry of the log takes: the client must not try again.
    let mut many = commit("orders", "", -1, 5);
    let partitions = &mut many.topics[0].partitions;
    partitions[0].committed_metadata = None;
    *partitions = vec![partitions[0].clone(); 400_000];
    let too_many = ResponseError::InvalidCommitOffsetSize.code();
    assert_eq!(commit_code(&mut client, many), too_many);
    assert_eq!(committed(&mut client, "orders"), (3, 0));
}

/// A consumer of the protocol in which the coordinator shares out the partitions.
fn beat(client: &mut Client, member: &str, epoch: i32, owned: &[i32]) -> (i32, Option<Vec<i32>>) {
    let topic = client.ask_in(
        12,
        &MetadataRequest::default().with_topics(Some(vec![
            metadata_request::MetadataRequestTopic::default().with_name(Some(name("orders"))),
        ])),
    );
    let id = topic.topics[0].topic_id;
    let own = consumer_group_heartbeat_request::TopicPartitions::default()
        .with_topic_id(id)
        .with_partitions(owned.to_vec());
    let own = if owned.is_empty() { Vec::new() } else { vec![own] };
    let joins = epoch == 0;
    let beat = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text("new").into())
        .with_member_id(text(member))
        .with_member_epoch(epoch)
        .with_rebalance_timeout_ms(if joins { 10_000 } else { -1 })
        .with_subscribed_topic_names(joins.then(|| vec![name("orders")]))
        .with_topic_partitions(Some(own));
    let heard = loop {
        let heard = client.ask(beat.clone());
        match ResponseError::try_from_code(heard.error_code) {
            None => break heard,
            Some(error) => assert!(error.is_retriable(), "{error}"),
        }
    };
    let share = heard.assignment.map(|share| {
        share.topic_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
    });
    (heard.member_epoch, share)
}

#[test]
fn the_coordinator_shares_out_the_partitions_of_new_consumers() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 2);
    let (first, all) = beat(&mut client, "ann", 0, &[]);
    assert_eq!(all, Some(vec![0, 1]));
    assert_eq!(beat(&mut client, "bob", 0, &[]).1, Some(Vec::new()));
    let (_, kept) = beat(&mut client, "ann", first, &[0, 1]);
    let kept = kept.expect("she gives one up");
    assert_eq!(kept.len(), 1);
    let (second, _) = beat(&mut client, "ann", first, &kept);
    assert!(second > first);
    let (_, share) = beat(&mut client, "bob", second, &[]);
    assert_eq!(share.expect("it is free").len(), 1);

    let commit = |epoch, version: i16, client: &mut Client| {
        let commit = commit("orders", "ann", epoch, 5).with_group_id(text("new").into());
        client.ask_in(version, &commit).topics[0].partitions[0].error_code
    };
    assert_eq!(commit(second, 9, &mut client), 0);
    assert_eq!(commit(first, 9, &mut client), ResponseError::StaleMemberEpoch.code());
    let mut reads = |member, epoch| {
        let group = OffsetFetchRequestGroup::default()
            .with_group_id(text("new").into())
            .with_member_id(Some(text(member)))
            .with_member_epoch(epoch)
            .with_topics(None);
        client.ask_in(9, &OffsetFetchRequest::default().with_groups(vec![group])).groups[0]
            .error_code
    };
    assert_eq!((reads("ann", second), reads("", -1)), (0, 0));
    assert_eq!(reads("ann", first), ResponseError::StaleMemberEpoch.code());
    assert_eq!(reads("cat", second), ResponseError::UnknownMemberId.code());
    let asked = ConsumerGroupDescribeRequest::default().with_group_ids(vec![text("new").into()]);
    let group = client.ask(asked).groups.remove(0);
    assert_eq!((group.error_code, &*group.group_state, group.members.len()), (0, "Stable", 2));
    let listed = client.ask_in(5, &ListGroupsRequest::default()).groups;
    assert_eq!((listed.len(), &*listed[0].group_type), (1, "consumer"));
}

#[test]
fn an_operator_removes_a_static_member_of_new_consumers() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let joins = |member: &str| {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(text("new").into())
            .with_member_id(text(member))
            .with_instance_id(Some(text("one")))
            .with_server_assignor(Some(text("range")))
            .with_rebalance_timeout_ms(10_000)
            .with_subscribed_topic_names(Some(vec![name("orders")]))
            .with_topic_partitions(Some(Vec::new()))
    };
    assert_eq!(until_ready(|| client.ask(joins("old")).error_code), 0);
    let unreleased = ResponseError::UnreleasedInstanceId.code();
    assert_eq!(client.ask(joins("new")).error_code, unreleased);
    let asked = ConsumerGroupDescribeRequest::default().with_group_ids(vec![text("new").into()]);
    assert_eq!(&*client.ask(asked).groups[0].assignor_name, "range");
    let asked = DescribeGroupsRequest::default().with_groups(vec![text("new").into()]);
    assert_eq!(&*client.ask(asked).groups[0].group_state, "Dead", "that call is about others");

    let member = MemberIdentity::default().with_group_instance_id(Some(text("one")));
    let leave =
        LeaveGroupRequest::default().with_group_id(text("new").into()).with_members(vec![member]);
    let left = client.ask_in(3, &leave);
    assert_eq!((left.error_code, left.members[0].error_code), (0, 0));
    assert_eq!(client.ask(joins("new")).error_code, 0);
}

/// An assignment of partitions of `orders`, as classic consumers read it.
fn assignment(partitions: &[i32]) -> Bytes {
    let mut said = BytesMut::from(&b"\0\0\0\0\0\x01\0\x06orders"[..]);
    said.put_i32(partitions.len() as i32);
    partitions.iter().for_each(|index| said.put_i32(*index));
    said.put_i32(-1);
    said.freeze()
}

/// Clients are replaced one after the other, and later the change is rolled back.
#[test]
fn members_of_both_protocols_share_a_group() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 2);
    let old = name_member(&mut client);
    let first = client.ask(join(&old)).generation_id;
    let mut leads = sync(&old, first, &[(&old, "")]);
    leads.assignments[0].assignment = assignment(&[0, 1]);
    assert_eq!(client.ask(leads).error_code, 0);
    let kind = |client: &mut Client| {
        let listed = client.ask_in(5, &ListGroupsRequest::default()).groups;
        listed.iter().map(|group| group.group_type.to_string()).collect::<Vec<_>>()
    };
    let beat = |epoch| {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(text(GROUP).into())
            .with_member_id(text("new"))
            .with_member_epoch(epoch)
            .with_rebalance_timeout_ms(10_000)
            .with_subscribed_topic_names(Some(vec![name("orders")]))
            .with_topic_partitions(Some(Vec::new()))
    };
    assert_eq!(until_ready(|| client.ask(beat(0)).error_code), 0);
    assert_eq!(kind(&mut client), ["consumer"]);

    let rebalances = ResponseError::RebalanceInProgress.code();
    assert_eq!(heartbeat(&mut client, &old, first), rebalances);
    assert_eq!(commit_code(&mut client, commit("orders", &old, first, 5)), 0);
    let follows = client.ask(join(&old));
    assert_eq!((follows.error_code, &*follows.leader), (0, ""));
    let second = follows.generation_id;
    assert_eq!(client.ask(sync(&old, second, &[])).assignment, assignment(&[0]));
    assert_eq!(heartbeat(&mut client, &old, second), 0);
    let illegal = ResponseError::IllegalGeneration.code();
    assert_eq!(commit_code(&mut client, commit("orders", &old, first, 6)), illegal);
    let share = client.ask(beat(second)).assignment.expect("it has said everything");
    assert_eq!(share.topic_partitions[0].partitions, [1]);
    let asked = ConsumerGroupDescribeRequest::default().with_group_ids(vec![text(GROUP).into()]);
    let members = client.ask_in(1, &asked).groups.remove(0).members;
    let types = members.iter().map(|member| (*member.member_id == *old, member.member_type));
    assert_eq!(types.collect::<BTreeSet<_>>(), [(true, 0), (false, 1)].into());

    assert_eq!(client.ask(beat(-1)).error_code, 0);
    assert_eq!(kind(&mut client), ["classic"]);
    assert_eq!(heartbeat(&mut client, &old, second), rebalances);
    let leads = client.ask(join(&old));
    assert_eq!((leads.error_code, &*leads.leader, leads.generation_id), (0, &*old, second + 1));
    assert_eq!(committed(&mut client, "orders"), (5, 0));
}

#[test]
fn a_classic_consumer_joins_new_ones_only_for_topics_that_it_may_read() {
    let (_server, [mut ann, mut bob]) = with_users([("ann", "topic:*"), ("bob", "topic:orders")]);
    assert_eq!((ann.create("orders", 1), ann.create("logs", 1)), (0, 0));
    beat(&mut ann, "ann", 0, &[]);
    let mut joins = |topic| {
        let mut join = join("").with_group_id(text("new").into());
        join.protocols[0].metadata = subscription(topic);
        until_ready(|| bob.ask(join.clone()).error_code)
    };
    assert_eq!(joins("logs"), ResponseError::TopicAuthorizationFailed.code());
    assert_eq!(joins("orders"), ResponseError::MemberIdRequired.code());
}

#[test]
fn new_consumers_subscribe_by_regular_expression() {
    let (_server, [mut ann, mut bob]) = with_users([("ann", "topic:*"), ("bob", "topic:orders*")]);
    for topic in ["orders", "orders.eu", "logs"] {
        assert_eq!(ann.create(topic, 1), 0);
    }
    let share = |client: &mut Client, group: &str, pattern: &str| {
        let joins = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(text(group).into())
            .with_rebalance_timeout_ms(10_000)
            .with_subscribed_topic_names(Some(Vec::new()))
            .with_subscribed_topic_regex(Some(text(pattern)))
            .with_topic_partitions(Some(Vec::new()));
        let mut topics = None;
        let code = until_ready(|| {
            let heard = client.ask(joins.clone());
            topics = heard.assignment.map(|share| share.topic_partitions.len());
            heard.error_code
        });
        (code, topics)
    };
    assert_eq!(share(&mut ann, "one", "(^orders)|(^logs)"), (0, Some(2)));
    assert_eq!(share(&mut ann, "all", ".*"), (0, Some(3)));
    assert_eq!(share(&mut bob, "his", ".*"), (0, Some(2)), "he may not read the third");
    assert_eq!(share(&mut ann, "none", "(orders"), (128, None), "INVALID_REGULAR_EXPRESSION");
}

#[test]
fn a_new_consumer_gives_up_what_it_may_no_longer_read() {
    let (server, [mut ann, mut bob]) = with_users([("ann", "topic:*"), ("bob", "topic:orders")]);
    assert_eq!(ann.create("orders", 2), 0);
    server.change_accounts([AuthCommand::RoleGrantResource {
        name: "bob's".to_owned(),
        resource: "topic:logs".to_owned(),
        kind: PermissionKind::Read,
    }]);
    let joins = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text("new").into())
        .with_rebalance_timeout_ms(10_000)
        .with_subscribed_topic_names(Some(vec![name("orders")]))
        .with_topic_partitions(Some(Vec::new()));
    let mut joined = None;
    let code = until_ready(|| {
        let heard = bob.ask(joins.clone());
        let code = heard.error_code;
        joined = Some(heard);
        code
    });
    assert_eq!(code, 0);
    let joined = joined.expect("it was answered");
    let goes_on = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text("new").into())
        .with_member_id(joined.member_id.expect("the coordinator names members"))
        .with_member_epoch(joined.member_epoch)
        .with_rebalance_timeout_ms(-1)
        .with_subscribed_topic_names(None)
        .with_topic_partitions(None);
    assert_eq!(bob.ask(goes_on.clone()).error_code, 0);
    revoke(&server, "bob", "topic:orders", PermissionKind::ReadWrite);
    let refused = bob.ask(goes_on).error_code;
    assert_eq!(refused, ResponseError::TopicAuthorizationFailed.code());
    assert_eq!(beat(&mut ann, "ann", 0, &[]).1, Some(vec![0, 1]), "they are free at once");
}

#[test]
fn groups_of_both_protocols_have_a_lag_before_their_first_commit() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    assert_eq!(client.produce(produce("orders", batch(ANYONE, &["a", "b", "c"]))).error_code, 0);
    let member = name_member(&mut client);
    let generation = client.ask(join(&member)).generation_id;
    let first_partition = "\0\0\0\0\0\x01\0\x06orders\0\0\0\x01\0\0\0\0\0\0\0\0";
    assert_eq!(client.ask(sync(&member, generation, &[(&member, first_partition)])).error_code, 0);
    assert_eq!(beat(&mut client, "ann", 0, &[]).1, Some(vec![0]));
    assert_eq!(server.lags(), ["group=new,topic=orders 3", "group=readers,topic=orders 3"]);
    assert_eq!(commit_code(&mut client, commit("orders", &member, generation, 2)), 0);
    assert_eq!(server.lags(), ["group=new,topic=orders 3", "group=readers,topic=orders 1"]);
}
