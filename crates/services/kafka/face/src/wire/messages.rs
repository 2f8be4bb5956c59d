//! Kafka's messages: fields, and the versions that have them, as Apache Kafka's schemas state.
//!
//! Only what is served is listed (`api.rs`). Fields that a broker does not need are read all the
//! same: what stands behind them could not be found otherwise.

use super::fields::{Records, messages};
use bytes::Bytes;

messages! {
    ApiVersionsRequest {
        client_software_name: String = 3..,
        client_software_version: String = 3..,
    }
    ApiVersionsResponse {
        error_code: i16 = ..,
        api_keys: Vec<ApiVersion> = ..,
        throttle_time_ms: i32 = 1..,
        @ 0 supported_features: Vec<SupportedFeature> = 3..,
        @ 1 finalized_features_epoch: i64 = 3..,
        @ 2 finalized_features: Vec<FinalizedFeature> = 3..,
    }
    ApiVersion {
        api_key: i16 = ..,
        min_version: i16 = ..,
        max_version: i16 = ..,
    }
    SupportedFeature {
        name: String = ..,
        min_version: i16 = ..,
        max_version: i16 = ..,
    }
    FinalizedFeature {
        name: String = ..,
        max_version_level: i16 = ..,
        min_version_level: i16 = ..,
    }

    MetadataRequest {
        topics: Option<Vec<MetadataRequestTopic>> = ..,
        allow_auto_topic_creation: bool = 4.. => true,
        include_cluster_authorized_operations: bool = 8..=10,
        include_topic_authorized_operations: bool = 8..,
    }
    MetadataRequestTopic {
        topic_id: u128 = 10..,
        name: Option<String> = ..,
    }
    MetadataResponse {
        throttle_time_ms: i32 = 3..,
        brokers: Vec<Broker> = ..,
        cluster_id: Option<String> = 2..,
        controller_id: i32 = 1..,
        topics: Vec<MetadataTopic> = ..,
        cluster_authorized_operations: i32 = 8..=10,
        error_code: i16 = 13..,
    }
    /// Where a broker is reached.
    Broker {
        node_id: i32 = ..,
        host: String = ..,
        port: i32 = ..,
        rack: Option<String> = 1..,
    }
    MetadataTopic {
        error_code: i16 = ..,
        name: Option<String> = ..,
        topic_id: u128 = 10..,
        is_internal: bool = 1..,
        partitions: Vec<MetadataPartition> = ..,
        topic_authorized_operations: i32 = 8..,
    }
    MetadataPartition {
        error_code: i16 = ..,
        partition_index: i32 = ..,
        leader_id: i32 = ..,
        leader_epoch: i32 = 7..,
        replica_nodes: Vec<i32> = ..,
        isr_nodes: Vec<i32> = ..,
        offline_replicas: Vec<i32> = 5..,
    }

    DescribeClusterRequest {
        include_cluster_authorized_operations: bool = ..,
        endpoint_type: i8 = 1.. => 1,
        include_fenced_brokers: bool = 2..,
    }
    DescribeClusterResponse {
        throttle_time_ms: i32 = ..,
        error_code: i16 = ..,
        error_message: Option<String> = ..,
        endpoint_type: i8 = 1..,
        cluster_id: String = ..,
        controller_id: i32 = ..,
        brokers: Vec<ClusterBroker> = ..,
        cluster_authorized_operations: i32 = ..,
    }
    ClusterBroker {
        broker_id: i32 = ..,
        host: String = ..,
        port: i32 = ..,
        rack: Option<String> = ..,
        is_fenced: bool = 2..,
    }

    ProduceRequest {
        transactional_id: Option<String> = ..,
        acks: i16 = ..,
        timeout_ms: i32 = ..,
        topics: Vec<ProduceTopic> = ..,
    }
    ProduceTopic {
        name: String = ..=12,
        topic_id: u128 = 13..,
        partitions: Vec<ProducePartition> = ..,
    }
    ProducePartition {
        index: i32 = ..,
        records: Option<Bytes> = ..,
    }
    ProduceResponse {
        topics: Vec<ProducedTopic> = ..,
        throttle_time_ms: i32 = ..,
        @ 0 node_endpoints: Vec<Endpoint> = 10..,
    }
    ProducedTopic {
        name: String = ..=12,
        topic_id: u128 = 13..,
        partitions: Vec<ProducedPartition> = ..,
    }
    ProducedPartition {
        index: i32 = ..,
        error_code: i16 = ..,
        base_offset: i64 = ..,
        log_append_time_ms: i64 = ..,
        log_start_offset: i64 = 5..,
        record_errors: Vec<RecordError> = 8..,
        error_message: Option<String> = 8..,
        @ 0 current_leader: LeaderAndEpoch = 10..,
    }
    RecordError {
        batch_index: i32 = ..,
        message: Option<String> = ..,
    }
    /// The leader of a partition that a client asked the wrong broker for.
    LeaderAndEpoch {
        leader_id: i32 = ..,
        leader_epoch: i32 = ..,
    }
    Endpoint {
        node_id: i32 = ..,
        host: String = ..,
        port: i32 = ..,
        rack: Option<String> = ..,
    }

    FetchRequest {
        replica_id: i32 = ..=14,
        max_wait_ms: i32 = ..,
        min_bytes: i32 = ..,
        max_bytes: i32 = ..,
        isolation_level: i8 = ..,
        session_id: i32 = 7..,
        session_epoch: i32 = 7.. => -1,
        topics: Vec<FetchTopic> = ..,
        forgotten_topics: Vec<ForgottenTopic> = 7..,
        rack_id: String = 11..,
    }
    FetchTopic {
        name: String = ..=12,
        topic_id: u128 = 13..,
        partitions: Vec<FetchPartition> = ..,
    }
    FetchPartition {
        index: i32 = ..,
        current_leader_epoch: i32 = 9.. => -1,
        fetch_offset: i64 = ..,
        last_fetched_epoch: i32 = 12.. => -1,
        log_start_offset: i64 = 5..,
        max_bytes: i32 = ..,
    }
    ForgottenTopic {
        name: String = ..=12,
        topic_id: u128 = 13..,
        partitions: Vec<i32> = ..,
    }
    FetchResponse {
        throttle_time_ms: i32 = ..,
        error_code: i16 = 7..,
        session_id: i32 = 7..,
        topics: Vec<FetchedTopic> = ..,
        @ 0 node_endpoints: Vec<Endpoint> = 16..,
    }
    FetchedTopic {
        name: String = ..=12,
        topic_id: u128 = 13..,
        partitions: Vec<FetchedPartition> = ..,
    }
    FetchedPartition {
        index: i32 = ..,
        error_code: i16 = ..,
        high_watermark: i64 = ..,
        last_stable_offset: i64 = ..,
        log_start_offset: i64 = 5..,
        aborted_transactions: Option<Vec<AbortedTransaction>> = ..,
        preferred_read_replica: i32 = 11..,
        records: Records = ..,
        @ 1 current_leader: LeaderAndEpoch = 12..,
    }
    AbortedTransaction {
        producer_id: i64 = ..,
        first_offset: i64 = ..,
    }

    ListOffsetsRequest {
        replica_id: i32 = ..,
        isolation_level: i8 = 2..,
        topics: Vec<ListOffsetsTopic> = ..,
        timeout_ms: i32 = 10..,
    }
    ListOffsetsTopic {
        name: String = ..,
        partitions: Vec<ListOffsetsPartition> = ..,
    }
    ListOffsetsPartition {
        index: i32 = ..,
        current_leader_epoch: i32 = 4.. => -1,
        timestamp: i64 = ..,
    }
    ListOffsetsResponse {
        throttle_time_ms: i32 = 2..,
        topics: Vec<ListedOffsetsTopic> = ..,
    }
    ListedOffsetsTopic {
        name: String = ..,
        partitions: Vec<ListedOffset> = ..,
    }
    ListedOffset {
        index: i32 = ..,
        error_code: i16 = ..,
        timestamp: i64 = ..,
        offset: i64 = ..,
        leader_epoch: i32 = 4..,
    }

    OffsetForLeaderEpochRequest {
        replica_id: i32 = 3..,
        topics: Vec<LeaderEpochTopic> = ..,
    }
    LeaderEpochTopic {
        name: String = ..,
        partitions: Vec<LeaderEpochPartition> = ..,
    }
    LeaderEpochPartition {
        index: i32 = ..,
        current_leader_epoch: i32 = 2.. => -1,
        leader_epoch: i32 = ..,
    }
    OffsetForLeaderEpochResponse {
        throttle_time_ms: i32 = 2..,
        topics: Vec<EpochEndTopic> = ..,
    }
    EpochEndTopic {
        name: String = ..,
        partitions: Vec<EpochEnd> = ..,
    }
    EpochEnd {
        error_code: i16 = ..,
        index: i32 = ..,
        leader_epoch: i32 = 1..,
        end_offset: i64 = ..,
    }

    CreateTopicsRequest {
        topics: Vec<CreatableTopic> = ..,
        timeout_ms: i32 = ..,
        validate_only: bool = 1..,
    }
    CreatableTopic {
        name: String = ..,
        num_partitions: i32 = ..,
        replication_factor: i16 = ..,
        assignments: Vec<Assignment> = ..,
        configs: Vec<NamedValue> = ..,
    }
    Assignment {
        partition_index: i32 = ..,
        broker_ids: Vec<i32> = ..,
    }
    NamedValue {
        name: String = ..,
        value: Option<String> = ..,
    }
    CreateTopicsResponse {
        throttle_time_ms: i32 = 2..,
        topics: Vec<CreatedTopic> = ..,
    }
    CreatedTopic {
        name: String = ..,
        topic_id: u128 = 7..,
        error_code: i16 = ..,
        error_message: Option<String> = 1..,
        num_partitions: i32 = 5..,
        replication_factor: i16 = 5..,
        configs: Option<Vec<CreatedConfig>> = 5..,
    }
    CreatedConfig {
        name: String = ..,
        value: Option<String> = ..,
        read_only: bool = ..,
        config_source: i8 = ..,
        is_sensitive: bool = ..,
    }
    DeleteTopicsRequest {
        topics: Vec<DeletableTopic> = 6..,
        names: Vec<String> = ..=5,
        timeout_ms: i32 = ..,
    }
    DeletableTopic {
        name: Option<String> = ..,
        topic_id: u128 = ..,
    }
    DeleteTopicsResponse {
        throttle_time_ms: i32 = 1..,
        topics: Vec<DeletedTopic> = ..,
    }
    DeletedTopic {
        name: Option<String> = ..,
        topic_id: u128 = 6..,
        error_code: i16 = ..,
        error_message: Option<String> = 5..,
    }
    CreatePartitionsRequest {
        topics: Vec<GrownTopic> = ..,
        timeout_ms: i32 = ..,
        validate_only: bool = ..,
    }
    GrownTopic {
        name: String = ..,
        count: i32 = ..,
        assignments: Option<Vec<BrokerIds>> = ..,
    }
    BrokerIds {
        broker_ids: Vec<i32> = ..,
    }
    CreatePartitionsResponse {
        throttle_time_ms: i32 = ..,
        topics: Vec<NamedError> = ..,
    }
    NamedError {
        name: String = ..,
        error_code: i16 = ..,
        error_message: Option<String> = ..,
    }
    DeleteRecordsRequest {
        topics: Vec<DeleteRecordsTopic> = ..,
        timeout_ms: i32 = ..,
    }
    DeleteRecordsTopic {
        name: String = ..,
        partitions: Vec<DeleteRecordsPartition> = ..,
    }
    DeleteRecordsPartition {
        index: i32 = ..,
        offset: i64 = ..,
    }
    DeleteRecordsResponse {
        throttle_time_ms: i32 = ..,
        topics: Vec<DeletedRecordsTopic> = ..,
    }
    DeletedRecordsTopic {
        name: String = ..,
        partitions: Vec<DeletedRecords> = ..,
    }
    DeletedRecords {
        index: i32 = ..,
        low_watermark: i64 = ..,
        error_code: i16 = ..,
    }

    DescribeConfigsRequest {
        resources: Vec<DescribedResource> = ..,
        include_synonyms: bool = 1..,
        include_documentation: bool = 3..,
    }
    DescribedResource {
        resource_type: i8 = ..,
        resource_name: String = ..,
        names: Option<Vec<String>> = ..,
    }
    DescribeConfigsResponse {
        throttle_time_ms: i32 = ..,
        results: Vec<ResourceConfigs> = ..,
    }
    ResourceConfigs {
        error_code: i16 = ..,
        error_message: Option<String> = ..,
        resource_type: i8 = ..,
        resource_name: String = ..,
        configs: Vec<ResourceConfig> = ..,
    }
    ResourceConfig {
        name: String = ..,
        value: Option<String> = ..,
        read_only: bool = ..,
        is_default: bool = ..=0,
        config_source: i8 = 1..,
        is_sensitive: bool = ..,
        synonyms: Vec<ConfigSynonym> = 1..,
        config_type: i8 = 3..,
        documentation: Option<String> = 3..,
    }
    ConfigSynonym {
        name: String = ..,
        value: Option<String> = ..,
        source: i8 = ..,
    }
    AlterConfigsRequest {
        resources: Vec<AlteredResource> = ..,
        validate_only: bool = ..,
    }
    AlteredResource {
        resource_type: i8 = ..,
        resource_name: String = ..,
        configs: Vec<NamedValue> = ..,
    }
    IncrementalAlterConfigsRequest {
        resources: Vec<IncrementallyAlteredResource> = ..,
        validate_only: bool = ..,
    }
    IncrementallyAlteredResource {
        resource_type: i8 = ..,
        resource_name: String = ..,
        configs: Vec<IncrementalConfig> = ..,
    }
    IncrementalConfig {
        name: String = ..,
        operation: i8 = ..,
        value: Option<String> = ..,
    }
    /// Of both requests that alter settings.
    AlterConfigsResponse {
        throttle_time_ms: i32 = ..,
        resources: Vec<ResourceError> = ..,
    }
    ResourceError {
        error_code: i16 = ..,
        error_message: Option<String> = ..,
        resource_type: i8 = ..,
        resource_name: String = ..,
    }
}

impl ProduceRequest {
    /// Bytes of all batches.
    pub(crate) fn record_bytes(&self) -> usize {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.map(|one| one.records.as_ref().map_or(0, Bytes::len)).sum()
    }
}

impl FetchResponse {
    /// Bytes of all batches.
    pub(crate) fn record_bytes(&self) -> usize {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.flat_map(|one| &one.records.0).map(Bytes::len).sum()
    }
}
