//! Transactions: a producer's batches and offsets count together or not at all.
//!
//! Not here: what is written, and in which order (`topic_tasks`).

use crate::directory::place;
use crate::dispatch::{Dispatch, Identity};
use crate::error_code::ErrorCode;
use crate::groups::group_access::user_name;
use crate::groups::group_service::{fail, take_offset};
use crate::limits::CALL_TIMEOUT;
use crate::transactions::transaction_listing::known_topics;
use crate::wire::group_messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, CommitPartition,
    EndTxnRequest, InitProducerIdRequest, InitProducerIdResponse, PartitionError, PartitionErrors,
    TransactionResponse, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use bytes::Bytes;
use kafka_coordinators::{MemberName, Transaction, TransactionCall, TransactionRequest};
use keyspace::command::PermissionKind;
use node::Access;
use std::collections::BTreeSet;
use topic_tasks::LockedTransaction;
use topics::{Command, Outcome, Producer, TopicPartition};

/// Kafka's `transaction.max.timeout.ms`. Its default of 15 minutes is too short for Flink.
pub(crate) const TIMEOUT_MS_MAX: i32 = 24 * 60 * 60 * 1000;
/// The names of all records begin with this.
pub(crate) const RECORDS: &[u8] = TransactionCall::RECORDS;

pub(crate) fn record_name(id: &str) -> Bytes {
    TransactionCall::record_name(id)
}

fn is_owner(known: &Transaction, who: &Identity) -> bool {
    !known.owner.is_empty() && known.owner == user_name(who)
}

fn code(result: Result<(), ErrorCode>) -> i16 {
    result.err().unwrap_or(ErrorCode::None).into()
}

/// Clients of older versions know one error less.
fn for_version(error: ErrorCode, version: i16, since: i16) -> ErrorCode {
    match error {
        ErrorCode::ProducerFenced if version < since => ErrorCode::InvalidProducerEpoch,
        error => error,
    }
}

impl Dispatch {
    async fn coordinated<'a>(
        &'a self,
        id: &'a str,
        request: &TransactionRequest,
        who: &Identity,
    ) -> Result<LockedTransaction<'a>, ErrorCode> {
        let may_share = self.may_share(who, &format!("transaction:{id}"), PermissionKind::Write);
        let is_abort = matches!(request, TransactionRequest::End { is_commit: false, .. });
        if !may_share && !is_abort {
            return Err(ErrorCode::TransactionalIdAuthorizationFailed);
        }
        let coordinated = self.shared.coordinator.lock_transaction(&self.node, id).await?;
        if !self.node.is_guarded() {
            return Ok(coordinated);
        }
        let known = coordinated.read()?;
        let is_owner = known.as_ref().is_some_and(|known| is_owner(known, who));
        // Readers of committed records wait for a transaction until it ends. So a user who has lost
        // the right to write may still abort what the own producer has begun.
        if is_owner && (is_abort || matches!(request, TransactionRequest::TakeOver { .. })) {
            return Ok(coordinated);
        }
        if !may_share {
            return Err(ErrorCode::TransactionalIdAuthorizationFailed);
        }
        // To end a transaction, or take its id over, is to decide on what it has written.
        self.may_write_as(id, known.as_ref(), who)?;
        Ok(coordinated)
    }

    /// Checks that the user may write to the topics of an id's last transaction. Without any, an
    /// id is open to all who may write to some topic, or who are granted the id.
    fn may_write_as(
        &self,
        id: &str,
        known: Option<&Transaction>,
        who: &Identity,
    ) -> Result<(), ErrorCode> {
        let directory = self.directory();
        let has_topics = known.is_some_and(|known| !known_topics(&directory, known).is_empty());
        if let Some(known) = known.filter(|_| has_topics) {
            return self.may_touch(&directory, known, (who, PermissionKind::Write));
        }
        let is_granted = self.node.accounts().is_reserved(&format!("transaction:{id}"));
        match is_granted || self.writes_some_topic(who) {
            true => Ok(()),
            false => Err(ErrorCode::TransactionalIdAuthorizationFailed),
        }
    }

    async fn call(
        &self,
        id: &str,
        request: TransactionRequest,
        who: &Identity,
    ) -> Result<(), ErrorCode> {
        let coordinated = self.coordinated(id, &request, who).await?;
        coordinated.call(request).await?;
        Ok(())
    }

    pub(crate) async fn init_producer_id(
        &self,
        request: InitProducerIdRequest,
        version: i16,
        who: &Identity,
    ) -> InitProducerIdResponse {
        let given = match &request.transactional_id {
            None => self.new_producer(who).await.map(|id| (id, 0)),
            Some(id) => self.take_over(id, &request, who).await,
        };
        let error = given.err().map_or(ErrorCode::None, |error| for_version(error, version, 4));
        let (producer_id, producer_epoch) = given.unwrap_or((-1, -1));
        InitProducerIdResponse {
            throttle_time_ms: 0,
            error_code: error.into(),
            producer_id,
            producer_epoch,
        }
    }

    /// An id for a producer without transactions; any node gives one.
    async fn new_producer(&self, who: &Identity) -> Result<i64, ErrorCode> {
        if !self.is_known(who) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        self.found_groups().await.map_err(|error| ErrorCode::of_new_producer(&error))?;
        let group = self.directory().coordinating();
        let group = group.ok_or(ErrorCode::CoordinatorLoadInProgress)?;
        match self.node.write(group, Command::NewProducer, CALL_TIMEOUT).await {
            Ok(Outcome::Producer(id)) => Ok(id),
            Ok(_) => Err(ErrorCode::UnknownServerError),
            Err(error) => Err(ErrorCode::of_new_producer(&error)),
        }
    }

    async fn take_over(
        &self,
        id: &str,
        request: &InitProducerIdRequest,
        who: &Identity,
    ) -> Result<(i64, i16), ErrorCode> {
        if !(1..=TIMEOUT_MS_MAX).contains(&request.transaction_timeout_ms) {
            return Err(ErrorCode::InvalidTransactionTimeout);
        }
        let known = Producer { id: request.producer_id, epoch: request.producer_epoch };
        let take_over = TransactionRequest::TakeOver {
            known: Some(known).filter(|known| known.id >= 0),
            timeout_ms: request.transaction_timeout_ms.into(),
            owner: user_name(who).to_owned(),
        };
        let coordinated = self.coordinated(id, &take_over, who).await?;
        let producer = coordinated.call(take_over).await?;
        Ok((producer.id, producer.epoch))
    }

    pub(crate) async fn add_partitions_to_transaction(
        &self,
        request: AddPartitionsToTxnRequest,
        version: i16,
        who: &Identity,
    ) -> AddPartitionsToTxnResponse {
        let directory = self.directory();
        let (mut places, mut ids) = (BTreeSet::new(), BTreeSet::new());
        let mut topics = Vec::with_capacity(request.topics.len());
        for asked in request.topics {
            let topic = directory.topic(&asked.name);
            let may = self.may_use(who, &asked.name, PermissionKind::Write);
            ids.extend(topic.map(|topic| topic.id));
            let partitions = asked.partitions.into_iter().map(|index| {
                let place = topic.and_then(|topic| place(topic, index)).filter(|_| may);
                places.extend(place.map(|place| (place.group.0, place.id)));
                let error = match place {
                    Some(_) => ErrorCode::None,
                    None if may => ErrorCode::UnknownTopicOrPartition,
                    None => ErrorCode::TopicAuthorizationFailed,
                };
                PartitionError { index, error_code: error.into() }
            });
            topics.push(PartitionErrors { partitions: partitions.collect(), name: asked.name });
        }
        let producer = Producer { id: request.producer_id, epoch: request.producer_epoch };
        let is_possible =
            topics.iter().flat_map(|topic| &topic.partitions).all(|one| one.error_code == 0);
        let added = if is_possible {
            let (partitions, topics) = (places, ids);
            let add = TransactionRequest::AddPartitions { producer, partitions, topics };
            self.call(&request.transactional_id, add, who).await
        } else {
            // All of them or none.
            Err(ErrorCode::OperationNotAttempted)
        };
        if let Err(error) = added {
            let error = for_version(error, version, 2);
            let all = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
            let others = all.filter(|partition| partition.error_code == 0);
            others.for_each(|partition| partition.error_code = error.into());
        }
        AddPartitionsToTxnResponse { throttle_time_ms: 0, topics }
    }

    pub(crate) async fn add_offsets_to_transaction(
        &self,
        request: AddOffsetsToTxnRequest,
        version: i16,
        who: &Identity,
    ) -> TransactionResponse {
        let producer = Producer { id: request.producer_id, epoch: request.producer_epoch };
        let added = match self.at_coordinator(&request.group_id, who, |_, _| ()).await {
            Ok(()) => {
                let add = TransactionRequest::AddGroup { producer, group: request.group_id };
                self.call(&request.transactional_id, add, who).await
            }
            Err(error) => Err(error),
        };
        let added = added.map_err(|error| for_version(error, version, 2));
        TransactionResponse { throttle_time_ms: 0, error_code: code(added) }
    }

    pub(crate) async fn end_transaction(
        &self,
        request: EndTxnRequest,
        version: i16,
        who: &Identity,
    ) -> TransactionResponse {
        let producer = Producer { id: request.producer_id, epoch: request.producer_epoch };
        let end = |is_commit| TransactionRequest::End { producer, is_commit };
        let id = &request.transactional_id;
        let ended = self.call(id, end(request.committed), who).await;
        if request.committed && ended == Err(ErrorCode::TransactionalIdAuthorizationFailed) {
            // Clients give up then, and do not abort it. Only its owner gets this far.
            let aborted = self.call(id, end(false), who).await;
            tracing::debug!(id, ?aborted, "a transaction may not be committed by its user");
        }
        let ended = ended.map_err(|error| for_version(error, version, 2));
        TransactionResponse { throttle_time_ms: 0, error_code: code(ended) }
    }

    pub(crate) async fn commit_offsets_in_transaction(
        &self,
        request: TxnOffsetCommitRequest,
        who: &Identity,
    ) -> TxnOffsetCommitResponse {
        let directory = self.directory();
        let now_ms = node::wall_now().0 as i64;
        let mut offsets = Vec::new();
        let mut topics = Vec::with_capacity(request.topics.len());
        for asked in &request.topics {
            let topic = directory.topic(&asked.name).map(|topic| &**topic);
            let may = self.may_use(who, &asked.name, PermissionKind::Read);
            let partitions = asked.partitions.iter().map(|partition| {
                let partition = CommitPartition {
                    index: partition.index,
                    offset: partition.offset,
                    leader_epoch: partition.leader_epoch,
                    commit_time_ms: -1,
                    metadata: partition.metadata.clone(),
                };
                take_offset((topic, may), partition, now_ms, &mut offsets)
            });
            let partitions = partitions.collect();
            topics.push(PartitionErrors { name: asked.name.clone(), partitions });
        }
        if let Err(error) = self.commit_pending(&request, offsets, who).await {
            fail(&mut topics, error);
        }
        TxnOffsetCommitResponse { throttle_time_ms: 0, topics }
    }

    async fn commit_pending(
        &self,
        request: &TxnOffsetCommitRequest,
        offsets: Vec<(TopicPartition, Option<topics::CommittedOffset>)>,
        who: &Identity,
    ) -> Result<(), ErrorCode> {
        self.check_committer(request, who).await?;
        let producer = Producer { id: request.producer_id, epoch: request.producer_epoch };
        let group = request.group_id.clone();
        let commit = TransactionRequest::CommitOffsets { producer, group, offsets };
        let coordinated = self.coordinated(&request.transactional_id, &commit, who).await?;
        let _in_use = self.shared.coordinator.use_group(&request.group_id).await;
        // The member may have lost its partitions while it waited for the lock.
        self.check_committer(request, who).await?;
        coordinated.call(commit).await.map(drop).map_err(|error| match ErrorCode::from(error) {
            ErrorCode::MessageTooLarge => ErrorCode::InvalidCommitOffsetSize,
            // No version of this call has the newer code.
            ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
            error => error,
        })
    }

    async fn check_committer(
        &self,
        request: &TxnOffsetCommitRequest,
        who: &Identity,
    ) -> Result<(), ErrorCode> {
        let member = MemberName {
            id: request.member_id.clone(),
            instance: request.group_instance_id.clone(),
        };
        let (group, generation) = (&request.group_id, request.generation_id);
        let may = self.as_committer(group, (&member, generation), who, |led, now| {
            // Older clients do not say which member they are.
            let is_member = generation >= 0 || !member.id.is_empty();
            let may = match is_member {
                true => led.coordinator.may_commit(group, &member, generation, now),
                false => Ok(()),
            };
            match may.map_err(|error| ErrorCode::from(&error)) {
                // Producers give up for good at this answer. The member belongs to the generation,
                // and the transaction commits before it gives up its partitions.
                Err(ErrorCode::RebalanceInProgress) => Ok(()),
                // At this one, too. After the other they abort, and go on.
                Err(ErrorCode::StaleMemberEpoch) => Err(ErrorCode::IllegalGeneration),
                may => may,
            }
        });
        may.await?
    }
}
