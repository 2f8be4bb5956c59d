//! Kafka's error codes, and which of them says what went wrong here.

use cluster::{ClusterError, TopicRefusal};
use kafka_coordinators::{GroupError, TransactionError};
use replica::RequestError;
use topic_tasks::CoordinatorError;
use topics::BadBatch;

/// As Apache Kafka numbers them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i16)]
pub(crate) enum ErrorCode {
    UnknownServerError = -1,
    None = 0,
    OffsetOutOfRange = 1,
    CorruptMessage = 2,
    UnknownTopicOrPartition = 3,
    LeaderNotAvailable = 5,
    NotLeaderOrFollower = 6,
    RequestTimedOut = 7,
    MessageTooLarge = 10,
    OffsetMetadataTooLarge = 12,
    CoordinatorLoadInProgress = 14,
    CoordinatorNotAvailable = 15,
    NotCoordinator = 16,
    InvalidTopic = 17,
    NotEnoughReplicas = 19,
    NotEnoughReplicasAfterAppend = 20,
    InvalidRequiredAcks = 21,
    IllegalGeneration = 22,
    InconsistentGroupProtocol = 23,
    InvalidGroupId = 24,
    UnknownMemberId = 25,
    InvalidSessionTimeout = 26,
    RebalanceInProgress = 27,
    InvalidCommitOffsetSize = 28,
    TopicAuthorizationFailed = 29,
    GroupAuthorizationFailed = 30,
    ClusterAuthorizationFailed = 31,
    InvalidTimestamp = 32,
    UnsupportedSaslMechanism = 33,
    IllegalSaslState = 34,
    UnsupportedVersion = 35,
    TopicAlreadyExists = 36,
    InvalidPartitions = 37,
    InvalidReplicationFactor = 38,
    InvalidReplicaAssignment = 39,
    InvalidConfig = 40,
    NotController = 41,
    InvalidRequest = 42,
    UnsupportedForMessageFormat = 43,
    PolicyViolation = 44,
    OutOfOrderSequenceNumber = 45,
    InvalidProducerEpoch = 47,
    InvalidTxnState = 48,
    InvalidProducerIdMapping = 49,
    InvalidTransactionTimeout = 50,
    ConcurrentTransactions = 51,
    TransactionCoordinatorFenced = 52,
    TransactionalIdAuthorizationFailed = 53,
    SecurityDisabled = 54,
    OperationNotAttempted = 55,
    KafkaStorageError = 56,
    SaslAuthenticationFailed = 58,
    NonEmptyGroup = 68,
    GroupIdNotFound = 69,
    FetchSessionIdNotFound = 70,
    InvalidFetchSessionEpoch = 71,
    FencedLeaderEpoch = 74,
    UnknownLeaderEpoch = 75,
    MemberIdRequired = 79,
    GroupMaxSizeReached = 81,
    FencedInstanceId = 82,
    EligibleLeadersNotAvailable = 83,
    ElectionNotNeeded = 84,
    InvalidRecord = 87,
    UnstableOffsetCommit = 88,
    ProducerFenced = 90,
    ResourceNotFound = 91,
    UnknownTopicId = 100,
    TransactionalIdNotFound = 105,
    FencedMemberEpoch = 110,
    UnreleasedInstanceId = 111,
    UnsupportedAssignor = 112,
    StaleMemberEpoch = 113,
    InvalidRegularExpression = 128,
}

impl From<ErrorCode> for i16 {
    fn from(code: ErrorCode) -> i16 {
        code as i16
    }
}

/// Clients try again after all but the last of these.
impl From<&RequestError> for ErrorCode {
    fn from(error: &RequestError) -> ErrorCode {
        match error {
            RequestError::TimedOut
            | RequestError::Behind
            | RequestError::OutcomeUnknown
            | RequestError::Overloaded => ErrorCode::RequestTimedOut,
            RequestError::Stopping
            | RequestError::NotLeader
            | RequestError::BadLeaderTransferee => ErrorCode::NotLeaderOrFollower,
            RequestError::NoSpace | RequestError::Fenced => ErrorCode::KafkaStorageError,
            RequestError::TooLarge => ErrorCode::MessageTooLarge,
            RequestError::NotCapable => ErrorCode::UnsupportedVersion,
            // The group is new, and this member opens it just now.
            RequestError::Refused(store::Refusal::WRONG_GROUP) => ErrorCode::NotLeaderOrFollower,
            RequestError::Refused(refusal) => match ClusterError::of(*refusal) {
                Some(ClusterError::Topic(refusal)) => refusal.into(),
                _ => ErrorCode::UnknownServerError,
            },
        }
    }
}

impl ErrorCode {
    /// Whether a code says that a call has failed. Sound clients of a sound cluster get the others.
    pub(crate) fn is_failure(code: i16) -> bool {
        const ORDINARY: [ErrorCode; 8] = [
            ErrorCode::None,
            ErrorCode::RebalanceInProgress,
            ErrorCode::MemberIdRequired,
            ErrorCode::ConcurrentTransactions,
            ErrorCode::UnstableOffsetCommit,
            ErrorCode::FetchSessionIdNotFound,
            ErrorCode::InvalidFetchSessionEpoch,
            ErrorCode::ElectionNotNeeded,
        ];
        !ORDINARY.map(i16::from).contains(&code)
    }

    /// Of a request to change topics: at this answer, clients send it to the next controller.
    pub(crate) fn of_change(error: &RequestError) -> ErrorCode {
        match error {
            RequestError::Stopping | RequestError::NotLeader => ErrorCode::NotController,
            error => error.into(),
        }
    }

    /// Of a request for a producer id without transactions. Sarama and aiokafka repeat it only
    /// after this answer; Java's producers would look for a coordinator, which they do not have.
    pub(crate) fn of_new_producer(error: &RequestError) -> ErrorCode {
        match error {
            RequestError::NotCapable => ErrorCode::UnsupportedVersion,
            _ => ErrorCode::CoordinatorLoadInProgress,
        }
    }

    /// Of a request for committed offsets. Only at this answer do Java's consumers before 3.9 and
    /// aiokafka look for the coordinator again; they end at others.
    pub(crate) fn for_readers(self) -> ErrorCode {
        match self {
            ErrorCode::CoordinatorNotAvailable | ErrorCode::KafkaStorageError => {
                ErrorCode::NotCoordinator
            }
            error => error,
        }
    }
}

impl From<TopicRefusal> for ErrorCode {
    fn from(refusal: TopicRefusal) -> ErrorCode {
        match refusal {
            TopicRefusal::TopicExists => ErrorCode::TopicAlreadyExists,
            TopicRefusal::UnknownTopic => ErrorCode::UnknownTopicOrPartition,
            TopicRefusal::Invalid => ErrorCode::InvalidRequest,
            TopicRefusal::TooManyPartitions | TopicRefusal::FewerPartitions => {
                ErrorCode::InvalidPartitions
            }
            TopicRefusal::NoGroups | TopicRefusal::Moving => ErrorCode::LeaderNotAvailable,
            TopicRefusal::UnknownPartition => ErrorCode::UnknownTopicOrPartition,
        }
    }
}

impl From<topics::Refusal> for ErrorCode {
    fn from(refusal: topics::Refusal) -> ErrorCode {
        match refusal {
            topics::Refusal::OutOfOrderSequence => ErrorCode::OutOfOrderSequenceNumber,
            topics::Refusal::ProducerFenced => ErrorCode::InvalidProducerEpoch,
            topics::Refusal::InvalidTransactionState => ErrorCode::InvalidTxnState,
            // Clients ask then whether the topic exists, and where.
            topics::Refusal::Deleted | topics::Refusal::Moved => ErrorCode::NotLeaderOrFollower,
        }
    }
}

impl From<CoordinatorError> for ErrorCode {
    fn from(error: CoordinatorError) -> ErrorCode {
        match error {
            CoordinatorError::NotAvailable => ErrorCode::CoordinatorNotAvailable,
            CoordinatorError::NotCoordinator => ErrorCode::NotCoordinator,
            CoordinatorError::Storage => ErrorCode::KafkaStorageError,
            CoordinatorError::UnknownRecord => ErrorCode::UnsupportedVersion,
            CoordinatorError::InvalidId => ErrorCode::InvalidRequest,
            CoordinatorError::TooLarge => ErrorCode::InvalidCommitOffsetSize,
            CoordinatorError::Transaction(error) => error.into(),
        }
    }
}

impl From<TransactionError> for ErrorCode {
    fn from(error: TransactionError) -> ErrorCode {
        match error {
            TransactionError::WrongProducer => ErrorCode::InvalidProducerIdMapping,
            TransactionError::Fenced => ErrorCode::ProducerFenced,
            TransactionError::StillEnding => ErrorCode::ConcurrentTransactions,
            TransactionError::NotOngoing => ErrorCode::InvalidTxnState,
            TransactionError::NotCoordinator => ErrorCode::NotCoordinator,
            TransactionError::Unavailable => ErrorCode::CoordinatorNotAvailable,
            TransactionError::TooLarge => ErrorCode::MessageTooLarge,
        }
    }
}

impl From<BadBatch> for ErrorCode {
    fn from(bad: BadBatch) -> ErrorCode {
        match bad {
            BadBatch::OldFormat => ErrorCode::UnsupportedForMessageFormat,
            BadBatch::Corrupt => ErrorCode::CorruptMessage,
            BadBatch::Invalid(_) => ErrorCode::InvalidRecord,
        }
    }
}

impl From<&GroupError> for ErrorCode {
    fn from(error: &GroupError) -> ErrorCode {
        match error {
            GroupError::UnknownMember => ErrorCode::UnknownMemberId,
            GroupError::IllegalGeneration => ErrorCode::IllegalGeneration,
            GroupError::RebalanceInProgress => ErrorCode::RebalanceInProgress,
            GroupError::InconsistentProtocol => ErrorCode::InconsistentGroupProtocol,
            GroupError::MemberIdRequired(_) => ErrorCode::MemberIdRequired,
            GroupError::FencedInstance => ErrorCode::FencedInstanceId,
            GroupError::GroupFull => ErrorCode::GroupMaxSizeReached,
            GroupError::InvalidSessionTimeout => ErrorCode::InvalidSessionTimeout,
            GroupError::StaleEpoch => ErrorCode::StaleMemberEpoch,
            GroupError::NotEmpty => ErrorCode::NonEmptyGroup,
            GroupError::NotCoordinator => ErrorCode::NotCoordinator,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Trap: clients that were started while there was no majority gave up.
    #[test]
    fn clients_repeat_what_a_cluster_without_a_majority_refuses() {
        for error in [RequestError::TimedOut, RequestError::Stopping, RequestError::Overloaded] {
            let code = ErrorCode::of_new_producer(&error);
            assert_eq!(code, ErrorCode::CoordinatorLoadInProgress, "{error}");
        }
        let codes = [ErrorCode::CoordinatorNotAvailable, ErrorCode::KafkaStorageError];
        assert_eq!(codes.map(ErrorCode::for_readers), [ErrorCode::NotCoordinator; 2]);
        let refused = ErrorCode::GroupAuthorizationFailed;
        assert_eq!(refused.for_readers(), refused);
        assert_eq!(ErrorCode::of_change(&RequestError::Stopping), ErrorCode::NotController);
    }
}
