//! Kafka's messages about groups whose partitions the coordinator shares out; see `messages`.

use super::fields::messages;
use super::{Input, Malformed, Output, Wire};

messages! {
    ConsumerGroupHeartbeatRequest {
        group_id: String = ..,
        member_id: String = ..,
        member_epoch: i32 = ..,
        instance_id: Option<String> = ..,
        rack_id: Option<String> = ..,
        rebalance_timeout_ms: i32 = ..,
        subscribed_topic_names: Option<Vec<String>> = ..,
        subscribed_topic_regex: Option<String> = 1..,
        server_assignor: Option<String> = ..,
        topic_partitions: Option<Vec<AssignedTopic>> = ..,
    }
    AssignedTopic {
        topic_id: u128 = ..,
        partitions: Vec<i32> = ..,
    }
    ConsumerGroupHeartbeatResponse {
        throttle_time_ms: i32 = ..,
        error_code: i16 = ..,
        error_message: Option<String> = ..,
        member_id: Option<String> = ..,
        member_epoch: i32 = ..,
        heartbeat_interval_ms: i32 = ..,
        assignment: Option<Assignment> = ..,
    }
    Assignment {
        topic_partitions: Vec<AssignedTopic> = ..,
    }

    ConsumerGroupDescribeRequest {
        group_ids: Vec<String> = ..,
        include_authorized_operations: bool = ..,
    }
    ConsumerGroupDescribeResponse {
        throttle_time_ms: i32 = ..,
        groups: Vec<DescribedConsumerGroup> = ..,
    }
    DescribedConsumerGroup {
        error_code: i16 = ..,
        error_message: Option<String> = ..,
        group_id: String = ..,
        group_state: String = ..,
        group_epoch: i32 = ..,
        assignment_epoch: i32 = ..,
        assignor_name: String = ..,
        members: Vec<DescribedConsumer> = ..,
        authorized_operations: i32 = ..,
    }
    DescribedConsumer {
        member_id: String = ..,
        instance_id: Option<String> = ..,
        rack_id: Option<String> = ..,
        member_epoch: i32 = ..,
        client_id: String = ..,
        client_host: String = ..,
        subscribed_topic_names: Vec<String> = ..,
        subscribed_topic_regex: Option<String> = ..,
        assignment: NamedAssignment = ..,
        target_assignment: NamedAssignment = ..,
        member_type: i8 = 1..,
    }
    NamedAssignment {
        topic_partitions: Vec<NamedAssignedTopic> = ..,
    }
    NamedAssignedTopic {
        topic_id: u128 = ..,
        topic_name: String = ..,
        partitions: Vec<i32> = ..,
    }
}

/// A structure that may be missing has a byte before it.
impl Wire for Option<Assignment> {
    fn read(input: &mut Input) -> Result<Option<Assignment>, Malformed> {
        if i8::read(input)? < 0 { Ok(None) } else { Assignment::read(input).map(Some) }
    }

    fn write(&self, out: &mut Output) {
        match self {
            None => (-1_i8).write(out),
            Some(assignment) => {
                1_i8.write(out);
                assignment.write(out);
            }
        }
    }
}
