//! Kafka's messages for operators' tools; see `messages`.

use super::fields::messages;
use super::group_messages::TopicPartitions;

/// The pattern of a resource that is named in full.
pub(crate) const LITERAL: i8 = 3;

messages! {
    ElectLeadersRequest {
        election_type: i8 = 1..,
        topics: Option<Vec<TopicPartitions>> = ..,
        timeout_ms: i32 = ..,
    }
    ElectLeadersResponse {
        throttle_time_ms: i32 = ..,
        error_code: i16 = 1..,
        topics: Vec<ElectedTopic> = ..,
    }
    ElectedTopic {
        name: String = ..,
        partitions: Vec<ElectedPartition> = ..,
    }
    ElectedPartition {
        index: i32 = ..,
        error_code: i16 = ..,
        error_message: Option<String> = ..,
    }

    DescribeLogDirsRequest {
        topics: Option<Vec<TopicPartitions>> = ..,
    }
    DescribeLogDirsResponse {
        throttle_time_ms: i32 = ..,
        error_code: i16 = 3..,
        results: Vec<LogDir> = ..,
    }
    LogDir {
        error_code: i16 = ..,
        path: String = ..,
        topics: Vec<StoredTopic> = ..,
        total_bytes: i64 = 4..,
        usable_bytes: i64 = 4..,
    }
    StoredTopic {
        name: String = ..,
        partitions: Vec<StoredPartition> = ..,
    }
    StoredPartition {
        index: i32 = ..,
        bytes: i64 = ..,
        offset_lag: i64 = ..,
        is_future: bool = ..,
    }

    ListReassignmentsRequest {
        timeout_ms: i32 = ..,
        topics: Option<Vec<TopicPartitions>> = ..,
    }
    ListReassignmentsResponse {
        throttle_time_ms: i32 = ..,
        error_code: i16 = ..,
        error_message: Option<String> = ..,
        topics: Vec<Nothing> = ..,
    }
    /// An item of a list that is always empty.
    Nothing {}

    /// A request to list entries, and one entry to create or delete: they have the same fields.
    AclFilter {
        resource_type: i8 = ..,
        resource_name: Option<String> = ..,
        pattern_type: i8 = 1.. => LITERAL,
        principal: Option<String> = ..,
        host: Option<String> = ..,
        operation: i8 = ..,
        permission_type: i8 = ..,
    }
    DescribeAclsResponse {
        throttle_time_ms: i32 = ..,
        error_code: i16 = ..,
        error_message: Option<String> = ..,
        resources: Vec<AclResource> = ..,
    }
    AclResource {
        resource_type: i8 = ..,
        resource_name: String = ..,
        pattern_type: i8 = 1..,
        acls: Vec<AclEntry> = ..,
    }
    AclEntry {
        principal: String = ..,
        host: String = ..,
        operation: i8 = ..,
        permission_type: i8 = ..,
    }
    /// Creates or deletes entries.
    ChangeAclsRequest {
        entries: Vec<AclFilter> = ..,
    }
    CreateAclsResponse {
        throttle_time_ms: i32 = ..,
        results: Vec<CreatedAcl> = ..,
    }
    CreatedAcl {
        error_code: i16 = ..,
        error_message: Option<String> = ..,
    }
    DeleteAclsResponse {
        throttle_time_ms: i32 = ..,
        results: Vec<DeletedAcls> = ..,
    }
    DeletedAcls {
        error_code: i16 = ..,
        error_message: Option<String> = ..,
        matching: Vec<Nothing> = ..,
    }

    DescribeProducersRequest {
        topics: Vec<TopicPartitions> = ..,
    }
    DescribeProducersResponse {
        throttle_time_ms: i32 = ..,
        topics: Vec<ProducersOfTopic> = ..,
    }
    ProducersOfTopic {
        name: String = ..,
        partitions: Vec<ProducersOfPartition> = ..,
    }
    ProducersOfPartition {
        index: i32 = ..,
        error_code: i16 = ..,
        error_message: Option<String> = ..,
        producers: Vec<ActiveProducer> = ..,
    }
    ActiveProducer {
        id: i64 = ..,
        epoch: i32 = ..,
        last_sequence: i32 = ..,
        last_timestamp: i64 = ..,
        coordinator_epoch: i32 = ..,
        transaction_start: i64 = ..,
    }

    ListTransactionsRequest {
        states: Vec<String> = ..,
        producer_ids: Vec<i64> = ..,
        running_for_ms: i64 = 1.. => -1,
    }
    ListTransactionsResponse {
        throttle_time_ms: i32 = ..,
        error_code: i16 = ..,
        unknown_states: Vec<String> = ..,
        transactions: Vec<ListedTransaction> = ..,
    }
    ListedTransaction {
        transactional_id: String = ..,
        producer_id: i64 = ..,
        state: String = ..,
    }
    DescribeTransactionsRequest {
        transactional_ids: Vec<String> = ..,
    }
    DescribeTransactionsResponse {
        throttle_time_ms: i32 = ..,
        transactions: Vec<DescribedTransaction> = ..,
    }
    DescribedTransaction {
        error_code: i16 = ..,
        transactional_id: String = ..,
        state: String = ..,
        timeout_ms: i32 = ..,
        start_ms: i64 = ..,
        producer_id: i64 = ..,
        producer_epoch: i16 = ..,
        topics: Vec<TopicPartitions> = ..,
    }
}
