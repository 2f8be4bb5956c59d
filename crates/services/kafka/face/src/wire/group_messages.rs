//! Kafka's messages about consumer groups, producers and users; see `messages`.

use super::fields::messages;
use bytes::Bytes;

messages! {
    FindCoordinatorRequest {
        key: String = ..=3,
        key_type: i8 = 1..,
        keys: Vec<String> = 4..,
    }
    FindCoordinatorResponse {
        throttle_time_ms: i32 = 1..,
        error_code: i16 = ..=3,
        error_message: Option<String> = 1..=3,
        node_id: i32 = ..=3,
        host: String = ..=3,
        port: i32 = ..=3,
        coordinators: Vec<Coordinator> = 4..,
    }
    Coordinator {
        key: String = ..,
        node_id: i32 = ..,
        host: String = ..,
        port: i32 = ..,
        error_code: i16 = ..,
        error_message: Option<String> = ..,
    }

    JoinGroupRequest {
        group_id: String = ..,
        session_timeout_ms: i32 = ..,
        rebalance_timeout_ms: i32 = 1.. => -1,
        member_id: String = ..,
        group_instance_id: Option<String> = 5..,
        protocol_type: String = ..,
        protocols: Vec<GroupProtocol> = ..,
        reason: Option<String> = 8..,
    }
    GroupProtocol {
        name: String = ..,
        metadata: Bytes = ..,
    }
    JoinGroupResponse {
        throttle_time_ms: i32 = 2..,
        error_code: i16 = ..,
        generation_id: i32 = ..,
        protocol_type: Option<String> = 7..,
        protocol_name: Option<String> = ..,
        leader: String = ..,
        skip_assignment: bool = 9..,
        member_id: String = ..,
        members: Vec<JoinedMember> = ..,
    }
    JoinedMember {
        member_id: String = ..,
        group_instance_id: Option<String> = 5..,
        metadata: Bytes = ..,
    }
    SyncGroupRequest {
        group_id: String = ..,
        generation_id: i32 = ..,
        member_id: String = ..,
        group_instance_id: Option<String> = 3..,
        protocol_type: Option<String> = 5..,
        protocol_name: Option<String> = 5..,
        assignments: Vec<MemberAssignment> = ..,
    }
    MemberAssignment {
        member_id: String = ..,
        assignment: Bytes = ..,
    }
    SyncGroupResponse {
        throttle_time_ms: i32 = 1..,
        error_code: i16 = ..,
        protocol_type: Option<String> = 5..,
        protocol_name: Option<String> = 5..,
        assignment: Bytes = ..,
    }
    HeartbeatRequest {
        group_id: String = ..,
        generation_id: i32 = ..,
        member_id: String = ..,
        group_instance_id: Option<String> = 3..,
    }
    HeartbeatResponse {
        throttle_time_ms: i32 = 1..,
        error_code: i16 = ..,
    }
    LeaveGroupRequest {
        group_id: String = ..,
        member_id: String = ..=2,
        members: Vec<LeavingMember> = 3..,
    }
    LeavingMember {
        member_id: String = ..,
        group_instance_id: Option<String> = ..,
        reason: Option<String> = 5..,
    }
    LeaveGroupResponse {
        throttle_time_ms: i32 = 1..,
        error_code: i16 = ..,
        members: Vec<LeftMember> = 3..,
    }
    LeftMember {
        member_id: String = ..,
        group_instance_id: Option<String> = ..,
        error_code: i16 = ..,
    }

    OffsetCommitRequest {
        group_id: String = ..,
        generation_id: i32 = 1.. => -1,
        member_id: String = 1..,
        group_instance_id: Option<String> = 7..,
        retention_time_ms: i64 = 2..=4,
        topics: Vec<CommitTopic> = ..,
    }
    CommitTopic {
        name: String = ..,
        partitions: Vec<CommitPartition> = ..,
    }
    CommitPartition {
        index: i32 = ..,
        offset: i64 = ..,
        leader_epoch: i32 = 6.. => -1,
        commit_time_ms: i64 = 1..=1,
        metadata: Option<String> = ..,
    }
    OffsetCommitResponse {
        throttle_time_ms: i32 = 3..,
        topics: Vec<PartitionErrors> = ..,
    }
    /// One error for each partition.
    PartitionErrors {
        name: String = ..,
        partitions: Vec<PartitionError> = ..,
    }
    PartitionError {
        index: i32 = ..,
        error_code: i16 = ..,
    }
    OffsetFetchRequest {
        group_id: String = ..=7,
        topics: Option<Vec<TopicPartitions>> = ..=7,
        groups: Vec<OffsetFetchGroup> = 8..,
        require_stable: bool = 7..,
    }
    OffsetFetchGroup {
        group_id: String = ..,
        member_id: Option<String> = 9..,
        member_epoch: i32 = 9.. => -1,
        topics: Option<Vec<TopicPartitions>> = ..,
    }
    TopicPartitions {
        name: String = ..,
        partitions: Vec<i32> = ..,
    }
    OffsetFetchResponse {
        throttle_time_ms: i32 = 3..,
        topics: Vec<FetchedOffsetsTopic> = ..=7,
        error_code: i16 = 2..=7,
        groups: Vec<FetchedOffsetsGroup> = 8..,
    }
    FetchedOffsetsGroup {
        group_id: String = ..,
        topics: Vec<FetchedOffsetsTopic> = ..,
        error_code: i16 = ..,
    }
    FetchedOffsetsTopic {
        name: String = ..,
        partitions: Vec<FetchedOffset> = ..,
    }
    FetchedOffset {
        index: i32 = ..,
        offset: i64 = ..,
        leader_epoch: i32 = 5..,
        metadata: Option<String> = ..,
        error_code: i16 = ..,
    }

    ListGroupsRequest {
        states_filter: Vec<String> = 4..,
        types_filter: Vec<String> = 5..,
    }
    ListGroupsResponse {
        throttle_time_ms: i32 = 1..,
        error_code: i16 = ..,
        groups: Vec<ListedGroup> = ..,
    }
    ListedGroup {
        group_id: String = ..,
        protocol_type: String = ..,
        group_state: String = 4..,
        group_type: String = 5..,
    }
    DescribeGroupsRequest {
        groups: Vec<String> = ..,
        include_authorized_operations: bool = 3..,
    }
    DescribeGroupsResponse {
        throttle_time_ms: i32 = 1..,
        groups: Vec<DescribedGroup> = ..,
    }
    DescribedGroup {
        error_code: i16 = ..,
        error_message: Option<String> = 6..,
        group_id: String = ..,
        group_state: String = ..,
        protocol_type: String = ..,
        protocol_data: String = ..,
        members: Vec<DescribedMember> = ..,
        authorized_operations: i32 = 3..,
    }
    DescribedMember {
        member_id: String = ..,
        group_instance_id: Option<String> = 4..,
        client_id: String = ..,
        client_host: String = ..,
        metadata: Bytes = ..,
        assignment: Bytes = ..,
    }
    DeleteGroupsRequest {
        groups: Vec<String> = ..,
    }
    DeleteGroupsResponse {
        throttle_time_ms: i32 = ..,
        results: Vec<DeletedGroup> = ..,
    }
    DeletedGroup {
        group_id: String = ..,
        error_code: i16 = ..,
    }
    OffsetDeleteRequest {
        group_id: String = ..,
        topics: Vec<OffsetDeleteTopic> = ..,
    }
    OffsetDeleteTopic {
        name: String = ..,
        partitions: Vec<PartitionIndex> = ..,
    }
    PartitionIndex {
        index: i32 = ..,
    }
    OffsetDeleteResponse {
        error_code: i16 = ..,
        throttle_time_ms: i32 = ..,
        topics: Vec<PartitionErrors> = ..,
    }

    InitProducerIdRequest {
        transactional_id: Option<String> = ..,
        transaction_timeout_ms: i32 = ..,
        producer_id: i64 = 3.. => -1,
        producer_epoch: i16 = 3.. => -1,
    }
    InitProducerIdResponse {
        throttle_time_ms: i32 = ..,
        error_code: i16 = ..,
        producer_id: i64 = ..,
        producer_epoch: i16 = ..,
    }

    AddPartitionsToTxnRequest {
        transactional_id: String = ..,
        producer_id: i64 = ..,
        producer_epoch: i16 = ..,
        topics: Vec<TopicPartitions> = ..,
    }
    AddPartitionsToTxnResponse {
        throttle_time_ms: i32 = ..,
        topics: Vec<PartitionErrors> = ..,
    }
    AddOffsetsToTxnRequest {
        transactional_id: String = ..,
        producer_id: i64 = ..,
        producer_epoch: i16 = ..,
        group_id: String = ..,
    }
    EndTxnRequest {
        transactional_id: String = ..,
        producer_id: i64 = ..,
        producer_epoch: i16 = ..,
        committed: bool = ..,
    }
    /// Of the two requests above.
    TransactionResponse {
        throttle_time_ms: i32 = ..,
        error_code: i16 = ..,
    }
    WriteTxnMarkersRequest {
        markers: Vec<TxnMarker> = ..,
    }
    TxnMarker {
        producer_id: i64 = ..,
        producer_epoch: i16 = ..,
        committed: bool = ..,
        topics: Vec<TopicPartitions> = ..,
        coordinator_epoch: i32 = ..,
    }
    WriteTxnMarkersResponse {
        markers: Vec<TxnMarkerResult> = ..,
    }
    TxnMarkerResult {
        producer_id: i64 = ..,
        topics: Vec<PartitionErrors> = ..,
    }
    TxnOffsetCommitRequest {
        transactional_id: String = ..,
        group_id: String = ..,
        producer_id: i64 = ..,
        producer_epoch: i16 = ..,
        generation_id: i32 = 3.. => -1,
        member_id: String = 3..,
        group_instance_id: Option<String> = 3..,
        topics: Vec<TxnCommitTopic> = ..,
    }
    TxnCommitTopic {
        name: String = ..,
        partitions: Vec<TxnCommitPartition> = ..,
    }
    TxnCommitPartition {
        index: i32 = ..,
        offset: i64 = ..,
        leader_epoch: i32 = 2.. => -1,
        metadata: Option<String> = ..,
    }
    TxnOffsetCommitResponse {
        throttle_time_ms: i32 = ..,
        topics: Vec<PartitionErrors> = ..,
    }

    SaslHandshakeRequest {
        mechanism: String = ..,
    }
    SaslHandshakeResponse {
        error_code: i16 = ..,
        mechanisms: Vec<String> = ..,
    }
    SaslAuthenticateRequest {
        auth_bytes: Bytes = ..,
    }
    SaslAuthenticateResponse {
        error_code: i16 = ..,
        error_message: Option<String> = ..,
        auth_bytes: Bytes = ..,
        session_lifetime_ms: i64 = 1..,
    }
}
