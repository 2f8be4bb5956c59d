//! A producer of transactions: each has a batch in two partitions, and commits, aborts on purpose,
//! or is left behind by a producer that restarts.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use checkers::record_log::Record;
use clients::kafka_connection::{Failure, succeeded};
use clients::record_batch::{ProducerId, appended};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, EndTxnRequest, EndTxnResponse,
    ProduceResponse, TopicName, TransactionalId,
};
use kafka_protocol::protocol::StrBytes;
use load::seeded_choice::SeededChoice;
use tokio::time::Instant;

use crate::loads::kafka_routes::{KafkaRoutes, Role};
use crate::loads::record_producer::{append, identify};
use crate::loads::topic_load::{Told, TopicStage};
use crate::loads::topic_records::{Place, encode};

/// Time between the begins of two transactions of a producer.
const INTERVAL: Duration = Duration::from_millis(250);

/// The coordinator aborts a transaction that takes longer.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Most records of a batch.
const BATCH_RECORDS_MAX: u64 = 3;

/// Of a hundred transactions, so many are aborted, and so many are left behind.
const ABORTED_PERCENT: u64 = 25;
const ABANDONED_PERCENT: u64 = 10;

/// So many transactions in a row may be refused. The coordinator aborts one that takes too long, as
/// while members are frozen.
const REFUSED_MAX: u32 = 5;

/// Random streams of the producers begin here.
const CHOICE_STREAM: u64 = 0x0c4a_0700;

/// Produces transactions until the load is finished.
pub(crate) async fn produce(stage: Rc<TopicStage>, number: u64) {
    let first = usize::try_from(number).expect("a small number");
    let mut producer = TransactionProducer {
        number,
        name: format!("chaos-{number}"),
        routes: KafkaRoutes::new(&stage.members, first),
        choice: SeededChoice::new(stage.seed, CHOICE_STREAM + number),
        id: None,
        sequences: BTreeMap::new(),
        transaction: 0,
        numbered: 0,
        abandoned: None,
        refused: 0,
        stage,
    };
    while !producer.stage.is_finished() {
        let next = Instant::now() + INTERVAL;
        producer.restart_if_refused().await;
        tokio::time::sleep_until(next).await;
    }
    // Nothing may stay open, or consumers of committed records wait for it.
    if let Err(why) = producer.identify().await {
        producer.stage.complain(format!("producer {number} got no id in the end: {why}"));
    }
}

struct TransactionProducer {
    stage: Rc<TopicStage>,
    number: u64,
    /// Its transactional id.
    name: String,
    routes: KafkaRoutes,
    choice: SeededChoice,
    id: Option<ProducerId>,
    /// The next sequence number in each partition.
    sequences: BTreeMap<Place, i32>,
    transaction: u64,
    /// Number of the last record.
    numbered: u64,
    /// A transaction that is to be aborted by the next id.
    abandoned: Option<u64>,
    /// Transactions in a row that were refused.
    refused: u32,
}

impl TransactionProducer {
    async fn restart_if_refused(&mut self) {
        match self.transact().await {
            Ok(()) => self.refused = 0,
            Err(Failure::Refused(ResponseError::OutOfOrderSequenceNumber)) => {
                let (number, transaction) = (self.number, self.transaction);
                self.stage.complain(format!(
                    "producer {number} cannot go on in its transaction {transaction}: \
                     OutOfOrderSequenceNumber"
                ));
                self.id = None;
            }
            // The coordinator aborted a transaction that took too long.
            Err(why) => {
                (self.id, self.refused) = (None, self.refused + 1);
                if self.refused == REFUSED_MAX {
                    let number = self.number;
                    self.stage.complain(format!(
                        "{REFUSED_MAX} transactions of producer {number} were refused in a row, \
                         the last one with: {why}"
                    ));
                }
            }
        }
    }

    /// A new instance of the producer. Ends what the last one left open.
    async fn identify(&mut self) -> Result<ProducerId, Failure> {
        if let Some(id) = self.id {
            return Ok(id);
        }
        let transactional = Some((self.name.as_str(), TIMEOUT));
        let id = identify(&self.stage, &mut self.routes, transactional).await?;
        self.id = Some(id);
        self.sequences.clear();
        if let Some(transaction) = self.abandoned.take() {
            self.tell_end(transaction, false);
        }
        Ok(id)
    }

    fn tell_end(&self, transaction: u64, is_commit: bool) {
        self.stage.tell(Told::Ended { producer: self.number, transaction, is_commit });
    }

    async fn transact(&mut self) -> Result<(), Failure> {
        let id = self.identify().await?;
        self.transaction += 1;
        let places = self.choose_places();
        self.add_partitions(id, &places).await?;
        for place in places {
            self.write(id, place).await?;
        }
        let percent = self.choice.below(100);
        if percent < ABANDONED_PERCENT {
            (self.id, self.abandoned) = (None, Some(self.transaction));
            return Ok(());
        }
        let is_commit = percent >= ABANDONED_PERCENT + ABORTED_PERCENT;
        if is_commit {
            let (producer, transaction) = (self.number, self.transaction);
            self.stage.tell(Told::Committing { producer, transaction });
        }
        self.end(id, is_commit).await?;
        self.tell_end(self.transaction, is_commit);
        Ok(())
    }

    /// Two different partitions.
    fn choose_places(&mut self) -> [Place; 2] {
        let all: Vec<Place> = Place::all().collect();
        let mut below =
            |bound: usize| usize::try_from(self.choice.below(bound as u64)).expect("an index");
        let one = below(all.len());
        let other = (one + 1 + below(all.len() - 1)) % all.len();
        [all[one], all[other]]
    }

    fn transactional_id(&self) -> TransactionalId {
        TransactionalId(StrBytes::from_string(self.name.clone()))
    }

    async fn add_partitions(&mut self, id: ProducerId, places: &[Place]) -> Result<(), Failure> {
        let topic = |place: &Place| {
            AddPartitionsToTxnTopic::default()
                .with_name(TopicName(StrBytes::from_static_str(place.topic())))
                .with_partitions(vec![place.index()])
        };
        let add = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.transactional_id())
            .with_v3_and_below_producer_id(id.id.into())
            .with_v3_and_below_producer_epoch(id.epoch)
            .with_v3_and_below_topics(places.iter().map(topic).collect());
        let read = |answer: AddPartitionsToTxnResponse| {
            let topics = answer.results_by_topic_v3_and_below.iter();
            let mut partitions = topics.flat_map(|topic| &topic.results_by_partition);
            partitions.try_for_each(|partition| succeeded(partition.partition_error_code))
        };
        let role = Role::Coordinator(self.name.clone());
        self.routes.insist(&role, &add, read, || self.stage.is_too_late()).await
    }

    async fn write(&mut self, id: ProducerId, place: Place) -> Result<(), Failure> {
        let count = 1 + self.choice.below(BATCH_RECORDS_MAX);
        let (producer, transaction) = (self.number, self.transaction);
        let numbers = self.numbered + 1..=self.numbered + count;
        let records: Vec<Record> =
            numbers.map(|number| Record { producer, number, transaction }).collect();
        self.numbered += count;
        let sequence = self.sequences.get(&place).copied().unwrap_or(0);
        let batch = append(place, encode(&records, id, sequence), Some(&self.name));
        let read = |answer: ProduceResponse| appended(&answer);
        let role = Role::Leader(place);
        let offset = self.routes.insist(&role, &batch, read, || self.stage.is_too_late()).await?;
        self.sequences.insert(place, sequence + i32::try_from(count).expect("a few"));
        for (offset, record) in (offset..).zip(records) {
            self.stage.tell(Told::Acknowledged { place, offset, record });
        }
        Ok(())
    }

    async fn end(&mut self, id: ProducerId, is_commit: bool) -> Result<(), Failure> {
        let end = EndTxnRequest::default()
            .with_transactional_id(self.transactional_id())
            .with_producer_id(id.id.into())
            .with_producer_epoch(id.epoch)
            .with_committed(is_commit);
        let read = |answer: EndTxnResponse| succeeded(answer.error_code);
        let role = Role::Coordinator(self.name.clone());
        self.routes.insist(&role, &end, read, || self.stage.is_too_late()).await
    }
}
