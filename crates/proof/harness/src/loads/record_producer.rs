//! An idempotent producer: writes numbered records to every partition at a fixed rate, whatever
//! became of earlier ones.
//!
//! As Kafka's clients do, it has up to five batches of each partition under way, and repeats those
//! without an answer under the same sequence numbers. Not here: transactions
//! (`transaction_producer`).

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use checkers::record_log::Record;
use clients::kafka_connection::{ANSWERED_WITHIN, Failure, KafkaConnection, succeeded};
use clients::record_batch::{ProducerId, appended};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    InitProducerIdRequest, InitProducerIdResponse, ProduceRequest, TopicName, TransactionalId,
};
use kafka_protocol::protocol::StrBytes;
use load::seeded_choice::SeededChoice;
use tokio::task::spawn_local;
use tokio::time::Instant;

use crate::loads::kafka_routes::{KafkaRoutes, Role};
use crate::loads::open_loop::{Level, SERVED_WITHIN, Sample};
use crate::loads::topic_load::{Told, TopicStage};
use crate::loads::topic_records::{Place, encode};

/// Time between two batches of a producer for one partition.
const INTERVAL: Duration = Duration::from_millis(100);

/// Most records of a batch.
const BATCH_RECORDS_MAX: u64 = 3;

/// Most batches without an answer, as Kafka's `max.in.flight.requests.per.connection`.
const UNDER_WAY_MAX: usize = 5;

/// After this time without an answer, the leader is looked for again. An election takes longer, so
/// a frozen leader holds a producer up for little more than that.
const SILENCE_MAX: Duration = Duration::from_millis(500);

/// Random streams of the producers begin here.
const CHOICE_STREAM: u64 = 0x0c4a_0600;

/// Produces to all partitions until the load is finished and everything is answered.
pub(crate) async fn produce(stage: Rc<TopicStage>, producer: u64) {
    let first = usize::try_from(producer).expect("a small number");
    let mut routes = KafkaRoutes::new(&stage.members, first);
    let id = match identify(&stage, &mut routes, None).await {
        Ok(id) => id,
        Err(why) => return stage.complain(format!("producer {producer} got no id: {why}")),
    };
    let mut lanes = Vec::new();
    for place in Place::all() {
        let lane = Lane {
            stage: Rc::clone(&stage),
            producer,
            id,
            place,
            choice: SeededChoice::new(stage.seed, CHOICE_STREAM + 1000 * producer + place.number()),
            due: Instant::now(),
            numbered: 0,
            batches: VecDeque::new(),
        };
        let routes = KafkaRoutes::new(&stage.members, lanes.len());
        lanes.push(spawn_local(lane.run(routes)));
    }
    for lane in lanes {
        if let Err(error) = lane.await {
            stage.complain(format!("producer {producer} failed: {error}"));
        }
    }
}

/// Gets an id, for transactions the one that belongs to a name.
pub(crate) async fn identify(
    stage: &TopicStage,
    routes: &mut KafkaRoutes,
    transactional: Option<(&str, Duration)>,
) -> Result<ProducerId, Failure> {
    let named = |name: &str| TransactionalId(StrBytes::from_string(name.to_owned()));
    let timeout_ms = transactional.map_or(0, |(_, timeout)| timeout.as_millis());
    let ask = InitProducerIdRequest::default()
        .with_transactional_id(transactional.map(|(name, _)| named(name)))
        .with_transaction_timeout_ms(i32::try_from(timeout_ms).expect("some seconds"));
    let role = transactional.map_or(Role::Any, |(name, _)| Role::Coordinator(name.to_owned()));
    let read = |answer: InitProducerIdResponse| {
        succeeded(answer.error_code)?;
        Ok(ProducerId { id: answer.producer_id.0, epoch: answer.producer_epoch })
    };
    routes.insist(&role, &ask, read, || stage.is_too_late()).await
}

/// A request to append one batch, acknowledged by all replicas in sync.
pub(crate) fn append(place: Place, batch: Bytes, transactional: Option<&str>) -> ProduceRequest {
    let named = |name: &str| TransactionalId(StrBytes::from_string(name.to_owned()));
    let partition =
        PartitionProduceData::default().with_index(place.index()).with_records(Some(batch));
    let topic = TopicProduceData::default()
        .with_name(TopicName(StrBytes::from_static_str(place.topic())))
        .with_partition_data(vec![partition]);
    ProduceRequest::default()
        .with_transactional_id(transactional.map(named))
        .with_acks(-1)
        .with_timeout_ms(i32::try_from(ANSWERED_WITHIN.as_millis()).expect("some seconds"))
        .with_topic_data(vec![topic])
}

#[derive(Debug, Clone, Copy)]
struct Batch {
    /// Number of its first record, from 1.
    first: u64,
    count: u64,
    /// When it was due, in nanoseconds since the start of the run.
    due: u64,
}

/// What a producer does with one partition.
struct Lane {
    stage: Rc<TopicStage>,
    producer: u64,
    id: ProducerId,
    place: Place,
    choice: SeededChoice,
    /// When the next batch is due.
    due: Instant,
    /// Number of the last record.
    numbered: u64,
    /// Batches without an answer, the oldest first.
    batches: VecDeque<Batch>,
}

impl Lane {
    async fn run(mut self, mut routes: KafkaRoutes) {
        let role = Role::Leader(self.place);
        let mut is_stuck = false;
        loop {
            let failure = match routes.connect(&role).await {
                Err(failure) => failure,
                Ok(mut connection) => match self.use_connection(&mut connection).await {
                    Ok(()) => return,
                    Err(failure) => failure,
                },
            };
            if self.stage.is_too_late() {
                let (left, place) = (self.batches.len(), self.place);
                let name = self.producer;
                return self.stage.complain(format!(
                    "{left} batches of producer {name} for {place} were never taken: {failure}"
                ));
            }
            if let Failure::Refused(error) = failure
                && !std::mem::replace(&mut is_stuck, true)
            {
                let (name, place) = (self.producer, self.place);
                let at = self.batches.front().map_or(0, |batch| batch.first);
                self.stage.complain(format!(
                    "producer {name} cannot go on with record {at} for {place}: {error}"
                ));
            }
            routes.forget(&role).await;
        }
    }

    /// Sends what is due and hears the answers, until the load is finished and all are there.
    async fn use_connection(&mut self, connection: &mut KafkaConnection) -> Result<(), Failure> {
        let mut sent = 0;
        let mut heard = Instant::now();
        loop {
            self.add_due();
            while sent < self.batches.len().min(UNDER_WAY_MAX) {
                if sent == 0 {
                    heard = Instant::now();
                }
                connection.send(&self.request(self.batches[sent])).await?;
                sent += 1;
            }
            if self.stage.is_finished() && self.batches.is_empty() {
                return Ok(());
            }
            tokio::select! {
                answer = connection.receive::<ProduceRequest>(), if sent > 0 => {
                    self.on_appended(appended(&answer?)?);
                    sent -= 1;
                    heard = Instant::now();
                }
                () = tokio::time::sleep_until(heard + SILENCE_MAX), if sent > 0 => {
                    return Err(Failure::Retry("there was no answer".to_owned()));
                }
                () = tokio::time::sleep_until(self.due) => {}
            }
        }
    }

    /// Adds the batches that are due by now.
    fn add_due(&mut self) {
        while self.due <= Instant::now() {
            if !self.stage.is_finished() {
                let count = 1 + self.choice.below(BATCH_RECORDS_MAX);
                let due = self.stage.load.time_of(self.due.into_std());
                self.batches.push_back(Batch { first: self.numbered + 1, count, due });
                self.numbered += count;
            }
            self.due += INTERVAL;
        }
    }

    fn records(&self, batch: Batch) -> Vec<Record> {
        let numbers = batch.first..batch.first + batch.count;
        numbers.map(|number| Record { producer: self.producer, number, transaction: 0 }).collect()
    }

    fn request(&self, batch: Batch) -> ProduceRequest {
        let sequence = i32::try_from(batch.first - 1).expect("a run has fewer records");
        append(self.place, encode(&self.records(batch), self.id, sequence), None)
    }

    fn on_appended(&mut self, offset: u64) {
        let batch = self.batches.pop_front().expect("it was sent and is not answered");
        for (offset, record) in (offset..).zip(self.records(batch)) {
            self.stage.tell(Told::Acknowledged { place: self.place, offset, record });
        }
        let took = self.stage.load.now().saturating_sub(batch.due);
        let took = Some(took).filter(|took| u128::from(*took) <= SERVED_WITHIN.as_nanos());
        // Producers follow the leaders, so no member is asked in particular.
        let sample =
            Sample { level: Level::Produce, member: 0, due: batch.due, took, revision: None };
        self.stage.sample(sample);
    }
}
