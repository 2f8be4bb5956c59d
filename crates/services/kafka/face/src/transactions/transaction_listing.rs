//! What `kafka-transactions` asks: which transactions are open, and who writes to a partition.
//!
//! Not here: running transactions (`transaction_service`).

use crate::directory::Directory;
use crate::dispatch::{Dispatch, Identity};
use crate::distinct::distinct;
use crate::error_code::ErrorCode;
use crate::limits::LISTED_PRODUCERS_MAX;
use crate::transactions::transaction_service::{RECORDS, record_name};
use crate::wire::group_messages::TopicPartitions;
use crate::wire::operator_messages::{
    ActiveProducer, DescribeProducersRequest, DescribeProducersResponse,
    DescribeTransactionsRequest, DescribeTransactionsResponse, DescribedTransaction,
    ListTransactionsRequest, ListTransactionsResponse, ListedTransaction, ProducersOfPartition,
    ProducersOfTopic,
};
use cluster::{PartitionPlace, Topic};
use kafka_coordinators::{Transaction, TransactionPhase};
use keyspace::command::PermissionKind;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use topics::Reader;

/// Kafka's names of the states that a transaction has here.
const STATES: [&str; 6] =
    ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"];

fn state(phase: TransactionPhase) -> &'static str {
    match phase {
        TransactionPhase::Idle => STATES[0],
        TransactionPhase::Ongoing => STATES[1],
        TransactionPhase::Ending { is_commit } => STATES[if is_commit { 2 } else { 3 }],
        TransactionPhase::Ended { is_commit } => STATES[if is_commit { 4 } else { 5 }],
    }
}

/// Since when a transaction is open, if it is.
fn open_since(transaction: &Transaction) -> Option<i64> {
    let is_open =
        matches!(transaction.phase, TransactionPhase::Ongoing | TransactionPhase::Ending { .. });
    is_open.then_some(transaction.since_ms)
}

impl Dispatch {
    /// The state of the coordinator's group, if it is led here.
    async fn coordinator_state(&self, who: &Identity) -> Result<Reader, ErrorCode> {
        if !self.is_known(who) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        let group = self.shared.coordinator.lead(&self.node).await?.group;
        Reader::open(self.node.engine(), group).map_err(|_| ErrorCode::KafkaStorageError)
    }

    fn may_see(
        &self,
        directory: &Directory,
        id: &str,
        transaction: &Transaction,
        who: &Identity,
    ) -> Result<(), ErrorCode> {
        if !self.may_share(who, &format!("transaction:{id}"), PermissionKind::Write) {
            return Err(ErrorCode::TransactionalIdAuthorizationFailed);
        }
        self.may_touch(directory, transaction, (who, PermissionKind::Read))
    }

    /// Clients ask all brokers; only the coordinator knows transactions.
    pub(crate) async fn list_transactions(
        &self,
        request: ListTransactionsRequest,
        who: &Identity,
    ) -> ListTransactionsResponse {
        let now_ms = node::wall_now().0 as i64;
        let unknown = request.states.iter().filter(|state| !STATES.contains(&state.as_str()));
        let unknown_states = unknown.cloned().collect();
        let is_asked_for = |transaction: &Transaction| {
            let in_state = request.states.is_empty()
                || request.states.iter().any(|wanted| wanted == state(transaction.phase));
            let by_producer = request.producer_ids.is_empty()
                || request.producer_ids.contains(&transaction.producer_id);
            let is_long = request.running_for_ms < 0
                || open_since(transaction).is_some_and(|at| now_ms - at > request.running_for_ms);
            in_state && by_producer && is_long
        };
        let has_coordinator = self.directory().coordinating().is_some();
        let kept = match self.coordinator_state(who).await {
            Ok(reader) => reader.all_kept(RECORDS).map_err(|_| ErrorCode::KafkaStorageError),
            Err(ErrorCode::NotCoordinator) => Ok(Vec::new()),
            Err(ErrorCode::CoordinatorNotAvailable) if !has_coordinator => Ok(Vec::new()),
            Err(error) => Err(error),
        };
        let error = kept.as_ref().err().copied().unwrap_or(ErrorCode::None);
        let directory = self.directory();
        let listed = kept.unwrap_or_default().into_iter().filter_map(|(name, record)| {
            let transaction = Transaction::decode(record).ok().filter(&is_asked_for)?;
            let transactional_id = String::from_utf8_lossy(&name[RECORDS.len()..]).into_owned();
            self.may_see(&directory, &transactional_id, &transaction, who).ok()?;
            Some(ListedTransaction {
                transactional_id,
                producer_id: transaction.producer_id,
                state: state(transaction.phase).to_owned(),
            })
        });
        ListTransactionsResponse {
            throttle_time_ms: 0,
            error_code: error.into(),
            transactions: listed.collect(),
            unknown_states,
        }
    }

    pub(crate) async fn describe_transactions(
        &self,
        request: DescribeTransactionsRequest,
        who: &Identity,
    ) -> DescribeTransactionsResponse {
        let directory = self.directory();
        let reader = self.coordinator_state(who).await;
        let describe = |id: &str| {
            let reader = reader.as_ref().map_err(|error| *error)?;
            let record = reader.kept(&record_name(id)).map_err(|_| ErrorCode::KafkaStorageError)?;
            let record = record.ok_or(ErrorCode::TransactionalIdNotFound)?;
            let known = Transaction::decode(record).map_err(|_| ErrorCode::UnsupportedVersion)?;
            self.may_see(&directory, id, &known, who)?;
            Ok(DescribedTransaction {
                state: state(known.phase).to_owned(),
                timeout_ms: i32::try_from(known.timeout_ms).unwrap_or(i32::MAX),
                start_ms: open_since(&known).unwrap_or(-1),
                producer_id: known.producer_id,
                producer_epoch: known.epoch,
                topics: touched(&directory, &known),
                ..DescribedTransaction::default()
            })
        };
        let transactions =
            distinct(request.transactional_ids).into_iter().map(|transactional_id| {
                let described = describe(&transactional_id);
                let failed = |error: ErrorCode| DescribedTransaction {
                    error_code: error.into(),
                    ..DescribedTransaction::default()
                };
                DescribedTransaction { transactional_id, ..described.unwrap_or_else(failed) }
            });
        DescribeTransactionsResponse { throttle_time_ms: 0, transactions: transactions.collect() }
    }

    /// Checks the permission on all topics that a transaction, or the one before, has written to.
    pub(crate) fn may_touch(
        &self,
        directory: &Directory,
        transaction: &Transaction,
        (who, kind): (&Identity, PermissionKind),
    ) -> Result<(), ErrorCode> {
        let mut topics = known_topics(directory, transaction).into_iter();
        match topics.all(|topic| self.may_use(who, topic, kind)) {
            true => Ok(()),
            false => Err(ErrorCode::TransactionalIdAuthorizationFailed),
        }
    }

    pub(crate) fn describe_producers(
        &self,
        request: DescribeProducersRequest,
        who: &Identity,
    ) -> DescribeProducersResponse {
        let directory = self.directory();
        let topics = request.topics.into_iter().map(|asked| {
            let partition = |index| {
                let producers = self.producers_of(&directory, (&asked.name, index), who);
                ProducersOfPartition {
                    index,
                    error_code: producers.as_ref().err().map_or(0, |error| (*error).into()),
                    error_message: None,
                    producers: producers.unwrap_or_default(),
                }
            };
            let partitions = distinct(asked.partitions).into_iter().map(partition).collect();
            ProducersOfTopic { partitions, name: asked.name }
        });
        DescribeProducersResponse { throttle_time_ms: 0, topics: topics.collect() }
    }

    fn producers_of(
        &self,
        directory: &Directory,
        (topic, index): (&str, i32),
        who: &Identity,
    ) -> Result<Vec<ActiveProducer>, ErrorCode> {
        let place = self.permitted(directory, (topic, index), (who, PermissionKind::Read))?;
        // Every replica answers (KIP-664).
        if !self.node.engine().holds(place.group) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let reader = Reader::open(self.node.engine(), place.group);
        let known = reader.and_then(|reader| {
            reader.producers(place.id, &reader.partition(place.id)?, LISTED_PRODUCERS_MAX)
        });
        let shown = |producer: topics::KnownProducer| ActiveProducer {
            id: producer.id,
            epoch: producer.epoch.into(),
            last_sequence: producer.last_sequence,
            last_timestamp: producer.at_ms,
            coordinator_epoch: i32::try_from(producer.coordinator).unwrap_or(i32::MAX),
            transaction_start: producer.transaction_start.map_or(-1, |offset| offset as i64),
        };
        let known = known.map_err(|_| ErrorCode::KafkaStorageError)?;
        Ok(known.into_iter().map(shown).collect())
    }
}

/// The topics that tell who may use a transactional id. Records of older releases name only the
/// partitions of a transaction under way.
pub(crate) fn known_topics<'a>(
    directory: &'a Directory,
    transaction: &Transaction,
) -> BTreeSet<&'a str> {
    let named = transaction.topics.iter().filter_map(|id| directory.topic_by_id(*id));
    let mut names: BTreeSet<&str> = named.map(|topic| topic.name.as_str()).collect();
    if names.is_empty() && !transaction.partitions.is_empty() {
        let is_touched = |topic: &&Arc<Topic>| {
            let mut places = topic.partitions.iter();
            places.any(|place| transaction.partitions.contains(&(place.group.0, place.id)))
        };
        names.extend(directory.topics().filter(is_touched).map(|topic| topic.name.as_str()));
    }
    names
}

/// The partitions of a transaction by their topics' names.
fn touched(directory: &Directory, transaction: &Transaction) -> Vec<TopicPartitions> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    let is_touched =
        |place: &PartitionPlace| transaction.partitions.contains(&(place.group.0, place.id));
    for topic in directory.topics() {
        let found = topic.partitions.iter().enumerate().filter(|(_, place)| is_touched(place));
        for (index, _) in found {
            topics.entry(&topic.name).or_default().push(index as i32);
        }
    }
    let topics = topics.into_iter();
    topics.map(|(name, partitions)| TopicPartitions { name: name.to_owned(), partitions }).collect()
}
