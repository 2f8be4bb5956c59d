//! The calls that are served, in which versions, and from which version on they are *flexible*:
//! written with varints and tagged fields.

use crate::wire::messages::ApiVersion;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Api {
    pub(crate) key: i16,
    pub(crate) min: i16,
    pub(crate) max: i16,
    flexible_from: i16,
}

pub(crate) const PRODUCE: i16 = 0;
pub(crate) const FETCH: i16 = 1;
pub(crate) const LIST_OFFSETS: i16 = 2;
pub(crate) const METADATA: i16 = 3;
pub(crate) const OFFSET_COMMIT: i16 = 8;
pub(crate) const OFFSET_FETCH: i16 = 9;
pub(crate) const FIND_COORDINATOR: i16 = 10;
pub(crate) const JOIN_GROUP: i16 = 11;
pub(crate) const HEARTBEAT: i16 = 12;
pub(crate) const LEAVE_GROUP: i16 = 13;
pub(crate) const SYNC_GROUP: i16 = 14;
pub(crate) const DESCRIBE_GROUPS: i16 = 15;
pub(crate) const LIST_GROUPS: i16 = 16;
pub(crate) const SASL_HANDSHAKE: i16 = 17;
pub(crate) const API_VERSIONS: i16 = 18;
pub(crate) const CREATE_TOPICS: i16 = 19;
pub(crate) const DELETE_TOPICS: i16 = 20;
pub(crate) const DELETE_RECORDS: i16 = 21;
pub(crate) const INIT_PRODUCER_ID: i16 = 22;
pub(crate) const OFFSET_FOR_LEADER_EPOCH: i16 = 23;
pub(crate) const ADD_PARTITIONS_TO_TXN: i16 = 24;
pub(crate) const ADD_OFFSETS_TO_TXN: i16 = 25;
pub(crate) const END_TXN: i16 = 26;
pub(crate) const WRITE_TXN_MARKERS: i16 = 27;
pub(crate) const TXN_OFFSET_COMMIT: i16 = 28;
pub(crate) const DESCRIBE_ACLS: i16 = 29;
pub(crate) const CREATE_ACLS: i16 = 30;
pub(crate) const DELETE_ACLS: i16 = 31;
pub(crate) const DESCRIBE_CONFIGS: i16 = 32;
pub(crate) const ALTER_CONFIGS: i16 = 33;
pub(crate) const DESCRIBE_LOG_DIRS: i16 = 35;
pub(crate) const SASL_AUTHENTICATE: i16 = 36;
pub(crate) const CREATE_PARTITIONS: i16 = 37;
pub(crate) const DELETE_GROUPS: i16 = 42;
pub(crate) const ELECT_LEADERS: i16 = 43;
pub(crate) const INCREMENTAL_ALTER_CONFIGS: i16 = 44;
pub(crate) const LIST_REASSIGNMENTS: i16 = 46;
pub(crate) const OFFSET_DELETE: i16 = 47;
pub(crate) const DESCRIBE_QUOTAS: i16 = 48;
pub(crate) const ALTER_QUOTAS: i16 = 49;
pub(crate) const DESCRIBE_SCRAM: i16 = 50;
pub(crate) const DESCRIBE_CLUSTER: i16 = 60;
pub(crate) const DESCRIBE_PRODUCERS: i16 = 61;
pub(crate) const DESCRIBE_TRANSACTIONS: i16 = 65;
pub(crate) const LIST_TRANSACTIONS: i16 = 66;
pub(crate) const CONSUMER_GROUP_HEARTBEAT: i16 = 68;
pub(crate) const CONSUMER_GROUP_DESCRIBE: i16 = 69;

/// The names of frequent calls, for metrics.
pub(crate) const NAMES: [(i16, &str); 24] = [
    (0, "Produce"),
    (1, "Fetch"),
    (2, "ListOffsets"),
    (3, "Metadata"),
    (8, "OffsetCommit"),
    (9, "OffsetFetch"),
    (10, "FindCoordinator"),
    (11, "JoinGroup"),
    (12, "Heartbeat"),
    (13, "LeaveGroup"),
    (14, "SyncGroup"),
    (15, "DescribeGroups"),
    (16, "ListGroups"),
    (17, "SaslHandshake"),
    (18, "ApiVersions"),
    (19, "CreateTopics"),
    (20, "DeleteTopics"),
    (21, "DeleteRecords"),
    (22, "InitProducerId"),
    (23, "OffsetForLeaderEpoch"),
    (24, "AddPartitionsToTxn"),
    (25, "AddOffsetsToTxn"),
    (26, "EndTxn"),
    (28, "TxnOffsetCommit"),
];

const NEVER: i16 = i16::MAX;

const fn api(key: i16, min: i16, max: i16, flexible_from: i16) -> Api {
    Api { key, min, max, flexible_from }
}

/// Apache Kafka 4 serves no versions from before Kafka 2. Those that widespread clients still send
/// are served here.
const SERVED: [Api; 47] = [
    api(PRODUCE, 3, 13, 9),
    api(FETCH, 4, 18, 12),
    api(LIST_OFFSETS, 1, 10, 6),
    api(METADATA, 0, 13, 9),
    // Programs with Sarama before 1.41 commit in the first two versions.
    api(OFFSET_COMMIT, 0, 9, 8),
    api(OFFSET_FETCH, 0, 9, 6),
    api(FIND_COORDINATOR, 0, 5, 3),
    api(JOIN_GROUP, 0, 9, 6),
    api(HEARTBEAT, 0, 4, 4),
    api(LEAVE_GROUP, 0, 5, 4),
    api(SYNC_GROUP, 0, 5, 4),
    api(DESCRIBE_GROUPS, 0, 6, 5),
    api(LIST_GROUPS, 0, 5, 3),
    api(SASL_HANDSHAKE, 0, 1, NEVER),
    api(API_VERSIONS, 0, 4, 3),
    api(CREATE_TOPICS, 0, 7, 5),
    api(DELETE_TOPICS, 0, 6, 4),
    api(DELETE_RECORDS, 0, 2, 2),
    api(INIT_PRODUCER_ID, 0, 4, 2),
    api(OFFSET_FOR_LEADER_EPOCH, 0, 4, 4),
    // Later versions belong to a flow in which brokers add partitions by themselves.
    api(ADD_PARTITIONS_TO_TXN, 0, 3, 3),
    api(ADD_OFFSETS_TO_TXN, 0, 3, 3),
    api(END_TXN, 0, 4, 3),
    api(WRITE_TXN_MARKERS, 0, 1, 1),
    api(TXN_OFFSET_COMMIT, 0, 4, 3),
    api(DESCRIBE_ACLS, 0, 3, 2),
    api(CREATE_ACLS, 0, 3, 2),
    api(DELETE_ACLS, 0, 3, 2),
    api(DESCRIBE_CONFIGS, 0, 4, 4),
    api(ALTER_CONFIGS, 0, 2, 2),
    api(DESCRIBE_LOG_DIRS, 0, 4, 2),
    api(SASL_AUTHENTICATE, 0, 2, 2),
    api(CREATE_PARTITIONS, 0, 3, 2),
    api(DELETE_GROUPS, 0, 2, 2),
    api(ELECT_LEADERS, 0, 2, 2),
    api(INCREMENTAL_ALTER_CONFIGS, 0, 1, 1),
    api(LIST_REASSIGNMENTS, 0, 0, 0),
    api(OFFSET_DELETE, 0, 0, NEVER),
    api(DESCRIBE_QUOTAS, 0, 1, 1),
    api(ALTER_QUOTAS, 0, 1, 1),
    api(DESCRIBE_SCRAM, 0, 0, 0),
    api(DESCRIBE_CLUSTER, 0, 2, 0),
    api(DESCRIBE_PRODUCERS, 0, 0, 0),
    api(DESCRIBE_TRANSACTIONS, 0, 0, 0),
    api(LIST_TRANSACTIONS, 0, 1, 0),
    api(CONSUMER_GROUP_HEARTBEAT, 0, 1, 0),
    api(CONSUMER_GROUP_DESCRIBE, 0, 1, 0),
];

impl Api {
    /// The call with this number, if it is served.
    pub(crate) fn find(key: i16) -> Option<Api> {
        SERVED.iter().find(|api| api.key == key).copied()
    }

    pub(crate) fn serves(self, version: i16) -> bool {
        (self.min..=self.max).contains(&version)
    }

    pub(crate) fn is_flexible(self, version: i16) -> bool {
        version >= self.flexible_from
    }
}

/// What clients are told.
pub(crate) fn versions() -> Vec<ApiVersion> {
    let version = |api: &Api| ApiVersion {
        api_key: api.key,
        // Older versions of librdkafka stop compressing if produce version 0 is missing.
        min_version: if api.key == PRODUCE { 0 } else { api.min },
        max_version: api.max,
    };
    SERVED.iter().map(version).collect()
}
