//! Every version of a call that the server offers, as another implementation of the protocol writes
//! its requests and reads its answers. It does not know the oldest ones.

use crate::client::{ANYONE, Call, Client, Server, batch, fetch, name, produce, text, values};
use crate::groups::commit;
use crate::transactions::until_ready;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::Message;
use std::io::{Read, Write};
use std::ops::RangeInclusive;

/// The versions of a call that both sides know.
fn versions<C: Call + Message>(client: &mut Client) -> RangeInclusive<i16> {
    let listed = client.ask_in(0, &ApiVersionsRequest::default()).api_keys;
    let own = listed.iter().find(|call| call.api_key == C::KEY as i16).expect("it is served");
    own.min_version.max(C::VERSIONS.min)..=own.max_version.min(C::VERSIONS.max)
}

/// Sends a request in every version, and returns the answers.
fn each<C: Call + Message>(
    client: &mut Client,
    request: impl Fn(i16) -> C,
) -> Vec<(i16, C::Answer)> {
    let versions = versions::<C>(client);
    assert!(!versions.is_empty());
    versions.map(|version| (version, client.ask_in(version, &request(version)))).collect()
}

fn about_orders(_: i16) -> MetadataRequest {
    let topic = MetadataRequestTopic::default().with_name(Some(name("orders")));
    MetadataRequest::default().with_topics(Some(vec![topic]))
}

#[test]
fn of_calls_for_records() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let id = client.ask_in(12, &about_orders(12)).topics[0].topic_id;
    let produced = each(&mut client, |version| {
        let mut produce = produce("orders", batch(ANYONE, &["a"]));
        if version >= 13 {
            (produce.topic_data[0].name, produce.topic_data[0].topic_id) = (name(""), id);
        }
        produce
    });
    let count = produced.len() as i64;
    for (offset, (version, answer)) in (0..).zip(produced) {
        let partition = &answer.responses[0].partition_responses[0];
        assert_eq!((partition.error_code, partition.base_offset), (0, offset), "{version}");
    }
    let fetched = each(&mut client, |version| {
        let mut fetch = fetch("orders", 1);
        if version >= 13 {
            (fetch.topics[0].topic, fetch.topics[0].topic_id) = (name(""), id);
        }
        fetch
    });
    for (version, answer) in fetched {
        let read = values(&answer.responses[0].partitions[0]);
        assert_eq!(read.len() as i64, count - 1, "{version}");
    }
    let listed = each(&mut client, |_| {
        let partition =
            ListOffsetsPartition::default().with_timestamp(-1).with_current_leader_epoch(-1);
        let topic = ListOffsetsTopic::default().with_name(name("orders"));
        let topics = vec![topic.with_partitions(vec![partition])];
        ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(topics)
    });
    for (version, answer) in listed {
        assert_eq!(answer.topics[0].partitions[0].offset, count, "{version}");
    }
    let epochs = each(&mut client, |_| {
        let partition = OffsetForLeaderPartition::default()
            .with_leader_epoch(1000)
            .with_current_leader_epoch(-1);
        let topic = OffsetForLeaderTopic::default().with_topic(name("orders"));
        let topics = vec![topic.with_partitions(vec![partition])];
        OffsetForLeaderEpochRequest::default().with_topics(topics)
    });
    for (version, answer) in epochs {
        assert_eq!(answer.topics[0].partitions[0].error_code, 0, "{version}");
    }
    let given = each(&mut client, |_| InitProducerIdRequest::default().with_transactional_id(None));
    assert!(given.iter().all(|(_, answer)| answer.error_code == 0 && answer.producer_id.0 >= 0));
}

#[test]
fn of_calls_for_topics() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    for (version, answer) in each(&mut client, about_orders) {
        let topic = &answer.topics[0];
        assert_eq!((topic.error_code, topic.partitions.len()), (0, 1), "{version}");
        assert_eq!((answer.brokers.len(), &topic.name), (1, &Some(name("orders"))), "{version}");
    }
    let created = each(&mut client, |version| {
        let topic = CreatableTopic::default()
            .with_name(name(&format!("t{version}")))
            .with_num_partitions(1)
            .with_replication_factor(1);
        CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000)
    });
    for (version, answer) in created {
        assert_eq!(answer.topics[0].error_code, 0, "{version}");
    }
    let grown = each(&mut client, |version| {
        let topic = CreatePartitionsTopic::default()
            .with_name(name("orders"))
            .with_count(i32::from(version) + 2)
            .with_assignments(None);
        CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000)
    });
    for (version, answer) in grown {
        assert_eq!(answer.results[0].error_code, 0, "{version}");
    }
    let described = each(&mut client, |_| {
        let topic = DescribeConfigsResource::default()
            .with_resource_type(2)
            .with_resource_name(text("orders"))
            .with_configuration_keys(None);
        DescribeConfigsRequest::default().with_resources(vec![topic])
    });
    for (version, answer) in described {
        let topic = &answer.results[0];
        assert!(topic.error_code == 0 && topic.configs.len() > 3, "{version}");
    }
    let clusters = each(&mut client, |_| DescribeClusterRequest::default().with_endpoint_type(1));
    assert!(clusters.iter().all(|(_, answer)| answer.brokers.len() == 1));
    for (version, answer) in each(&mut client, |_| DescribeLogDirsRequest::default()) {
        assert_eq!(answer.results.len(), 1, "{version}");
    }
    let deleted = each(&mut client, |version| {
        // Topics were created in versions 2 to 7.
        let gone = name(&format!("t{}", version + 1));
        let delete = DeleteTopicsRequest::default().with_timeout_ms(10_000);
        match version {
            ..6 => delete.with_topic_names(vec![gone]),
            _ => delete.with_topics(vec![DeleteTopicState::default().with_name(Some(gone))]),
        }
    });
    for (version, answer) in deleted {
        assert_eq!(answer.responses[0].error_code, 0, "{version}");
    }
}

#[test]
fn of_calls_for_offsets() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let found = each(&mut client, |version| match version {
        ..4 => FindCoordinatorRequest::default().with_key(text("readers")),
        _ => FindCoordinatorRequest::default().with_coordinator_keys(vec![text("readers")]),
    });
    for (version, answer) in found {
        let port = answer.coordinators.first().map_or(answer.port, |one| one.port);
        assert!(port > 0, "{version}");
    }
    for (version, answer) in each(&mut client, |version| commit("orders", "", -1, version.into())) {
        assert_eq!(answer.topics[0].partitions[0].error_code, 0, "{version}");
    }
    let last = i64::from(*versions::<OffsetCommitRequest>(&mut client).end());
    let fetched = each(&mut client, |version| {
        let group = text("readers").into();
        if version < 8 {
            let topic = OffsetFetchRequestTopic::default().with_name(name("orders"));
            let topics = vec![topic.with_partition_indexes(vec![0])];
            return OffsetFetchRequest::default().with_group_id(group).with_topics(Some(topics));
        }
        let topic = OffsetFetchRequestTopics::default().with_name(name("orders"));
        let topics = Some(vec![topic.with_partition_indexes(vec![0])]);
        let group = OffsetFetchRequestGroup::default().with_group_id(group).with_topics(topics);
        OffsetFetchRequest::default().with_groups(vec![group])
    });
    for (version, answer) in fetched {
        let offset = match answer.groups.first() {
            Some(group) => group.topics[0].partitions[0].committed_offset,
            None => answer.topics[0].partitions[0].committed_offset,
        };
        assert_eq!(offset, last, "{version}");
    }
    for (version, answer) in each(&mut client, |_| ListGroupsRequest::default()) {
        assert_eq!(answer.groups.len(), 1, "{version}");
    }
    let described = each(&mut client, |_| {
        DescribeGroupsRequest::default().with_groups(vec![text("readers").into()])
    });
    for (version, answer) in described {
        assert_eq!((answer.groups[0].error_code, answer.groups.len()), (0, 1), "{version}");
    }
}

#[test]
#[ignore = "processes"]
fn of_calls_for_members_of_groups() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    for version in versions::<JoinGroupRequest>(&mut client) {
        let group: GroupId = text(&format!("g{version}")).into();
        let protocol = JoinGroupRequestProtocol::default().with_name(text("range"));
        let mut join = JoinGroupRequest::default()
            .with_group_id(group.clone())
            .with_session_timeout_ms(10_000)
            .with_rebalance_timeout_ms(if version > 0 { 10_000 } else { -1 })
            .with_protocol_type(text("consumer"))
            .with_protocols(vec![protocol]);
        let joined = loop {
            let joined = client.ask_in(version, &join);
            match ResponseError::try_from_code(joined.error_code) {
                None => break joined,
                Some(ResponseError::MemberIdRequired) => join.member_id = joined.member_id,
                Some(error) => assert!(error.is_retriable(), "{version}: {error}"),
            }
        };
        let (member, generation) = (joined.member_id, joined.generation_id);
        assert_eq!((&joined.leader, joined.members.len()), (&member, 1), "{version}");

        let share = SyncGroupRequestAssignment::default()
            .with_member_id(member.clone())
            .with_assignment(bytes::Bytes::from_static(b"all"));
        let mut sync = SyncGroupRequest::default()
            .with_group_id(group.clone())
            .with_member_id(member.clone())
            .with_generation_id(generation)
            .with_assignments(vec![share]);
        if version >= 5 {
            sync = sync.with_protocol_type(Some(text("consumer")));
            sync = sync.with_protocol_name(Some(text("range")));
        }
        let synced = client.ask_in(version.min(5), &sync);
        assert_eq!((synced.error_code, &synced.assignment[..]), (0, &b"all"[..]), "{version}");

        let beat = HeartbeatRequest::default()
            .with_group_id(group.clone())
            .with_member_id(member.clone())
            .with_generation_id(generation);
        assert_eq!(client.ask_in(version.min(4), &beat).error_code, 0, "{version}");

        let leave = LeaveGroupRequest::default().with_group_id(group);
        let leave = match version {
            ..3 => leave.with_member_id(member),
            _ => leave.with_members(vec![MemberIdentity::default().with_member_id(member)]),
        };
        let left = client.ask_in(version.min(5), &leave);
        let code = left.members.first().map_or(left.error_code, |member| member.error_code);
        assert_eq!(code, 0, "{version}");
    }
}

/// Sends a request without flexible fields, and returns the answer behind its header.
fn ask_old(client: &mut Client, (key, version): (i16, i16), body: &[u8]) -> Bytes {
    let mut frame = BytesMut::new();
    frame.put_u32(body.len() as u32 + 10);
    frame.put_i16(key);
    frame.put_i16(version);
    frame.put_slice(&[0; 6]);
    frame.put_slice(body);
    client.stream.write_all(&frame).expect("it listens");
    let mut length = [0; 4];
    client.stream.read_exact(&mut length).expect("an answer comes");
    let mut answer = vec![0; u32::from_be_bytes(length) as usize];
    client.stream.read_exact(&mut answer).expect("it is whole");
    Bytes::from(answer).split_off(4)
}

fn put_text(out: &mut BytesMut, text: &str) {
    out.put_i16(text.len() as i16);
    out.put_slice(text.as_bytes());
}

/// Trap: consumer groups of Sarama before 1.41 committed nothing, and read everything again after
/// each start. Its administration client, too, uses such versions by default.
#[test]
fn that_older_clients_use() {
    let server = Server::start();
    let mut client = server.connect();
    let mut create = BytesMut::new();
    create.put_i32(1);
    put_text(&mut create, "orders");
    create.put_i32(1);
    create.put_i16(1);
    // Neither assignments nor settings.
    create.put_i64(0);
    create.put_i32(10_000);
    for (version, tail) in [(0, &[][..]), (1, &[0])] {
        let created = ask_old(&mut client, (19, version), &[&create[..], tail].concat());
        let code = if version == 0 { 0 } else { ResponseError::TopicAlreadyExists.code() };
        assert_eq!(created[..12], b"\0\0\0\x01\0\x06orders"[..]);
        assert_eq!(created.slice(12..).get_i16(), code, "{version}");
    }
    let mut configs = BytesMut::new();
    configs.put_i32(1);
    configs.put_i8(2);
    put_text(&mut configs, "orders");
    configs.put_i32(1);
    put_text(&mut configs, "retention.ms");
    let described = ask_old(&mut client, (32, 0), &configs);
    // It can be changed, is the default, and no secret.
    assert!(described.ends_with(b"retention.ms\0\x09604800000\0\x01\0"), "{described:?}");

    for version in [0, 1] {
        let mut commit = BytesMut::new();
        put_text(&mut commit, crate::groups::GROUP);
        if version > 0 {
            // Neither a generation nor a member.
            commit.put_i32(-1);
            put_text(&mut commit, "");
        }
        commit.put_i32(1);
        put_text(&mut commit, "orders");
        commit.put_i32(1);
        commit.put_i32(0);
        commit.put_i64(7 + i64::from(version));
        if version > 0 {
            // The time of the commit is the coordinator's.
            commit.put_i64(-1);
        }
        put_text(&mut commit, "");
        let ask = || ask_old(&mut client, (8, version), &commit).slice(20..).get_i16();
        assert_eq!(until_ready(ask), 0);
        let mut reader = server.connect();
        assert_eq!(crate::groups::committed(&mut reader, "orders"), (7 + i64::from(version), 0));
    }
    let mut offsets = BytesMut::new();
    put_text(&mut offsets, crate::groups::GROUP);
    offsets.put_i32(1);
    put_text(&mut offsets, "orders");
    offsets.put_i32(1);
    offsets.put_i32(0);
    let read = ask_old(&mut client, (9, 0), &offsets);
    assert_eq!(read.slice(20..).get_i64(), 8);

    let mut delete = BytesMut::new();
    delete.put_i32(1);
    put_text(&mut delete, "orders");
    delete.put_i32(10_000);
    let deleted = ask_old(&mut client, (20, 0), &delete);
    assert_eq!(&deleted[..], b"\0\0\0\x01\0\x06orders\0\0");
}
