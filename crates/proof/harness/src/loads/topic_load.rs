//! The load on topics in a chaos run: producers at a fixed rate, producers of transactions, and
//! consumers of every partition, all through Kafka's protocol.
//!
//! Everything that they are told is recorded for the checker. Not here: the checks
//! (`topic_verdict`), what the members hold in the end (`topic_evidence`).

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use checkers::record_log::{Offset, Record};
use clients::kafka_connection::{Failure, succeeded};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse, TopicName};
use kafka_protocol::protocol::StrBytes;
use tokio::task::{JoinHandle, spawn_local};

use crate::loads::client_load::Load;
use crate::loads::kafka_routes::{KafkaRoutes, Role};
use crate::loads::open_loop::Sample;
use crate::loads::partition_reader::{self, Isolation};
use crate::loads::record_producer;
use crate::loads::topic_records::{PARTITIONS, Place, TOPICS};
use crate::loads::transaction_producer;

/// Producers that write to every partition.
const PRODUCERS: u64 = 2;
/// Producers of transactions. Their numbers follow those of the others.
const TRANSACTION_PRODUCERS: u64 = 3;

/// Every topic has as many replicas, if the cluster has as many members.
const REPLICAS: usize = 3;

/// How long the first topic may take: every member must have started, and know it.
const CREATION_TIMEOUT: Duration = Duration::from_secs(30);

/// How long producers and consumers may take to finish after the load.
const FINISH_TIMEOUT: Duration = Duration::from_secs(30);

/// What a producer or consumer was told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Told {
    Acknowledged {
        place: Place,
        offset: Offset,
        record: Record,
    },
    Read {
        consumer: u64,
        isolation: Isolation,
        place: Place,
        offset: Offset,
        record: Record,
    },
    /// The producer is about to ask for the commit. No one may read its records as committed
    /// before.
    Committing {
        producer: u64,
        transaction: u64,
    },
    Ended {
        producer: u64,
        transaction: u64,
        is_commit: bool,
    },
    /// The consumer has read the whole partition.
    Finished {
        consumer: u64,
        isolation: Isolation,
        place: Place,
    },
}

/// What all producers and consumers share.
#[derive(Debug)]
pub(crate) struct TopicStage {
    pub(crate) load: Rc<Load>,
    /// Where Kafka's clients reach the members.
    pub(crate) members: Rc<[String]>,
    pub(crate) seed: u64,
    /// In nanoseconds since the start of the run, and in this order.
    told: RefCell<Vec<(u64, Told)>>,
    /// Refusals that no fault explains.
    complaints: RefCell<Vec<String>>,
    samples: RefCell<Vec<Sample>>,
    /// When the load ended.
    finished: Cell<Option<Instant>>,
    /// Producers that still write.
    producing: Cell<u64>,
}

impl TopicStage {
    pub(crate) fn tell(&self, told: Told) {
        self.told.borrow_mut().push((self.load.now(), told));
    }

    pub(crate) fn complain(&self, complaint: String) {
        self.complaints.borrow_mut().push(complaint);
    }

    pub(crate) fn sample(&self, sample: Sample) {
        self.samples.borrow_mut().push(sample);
    }

    /// Whether nothing new is to be written.
    pub(crate) fn is_finished(&self) -> bool {
        if self.load.finished.get() && self.finished.get().is_none() {
            self.finished.set(Some(Instant::now()));
        }
        self.finished.get().is_some()
    }

    /// Whether everything is written.
    pub(crate) fn is_written(&self) -> bool {
        self.producing.get() == 0
    }

    /// Whether what did not succeed by now will not.
    pub(crate) fn is_too_late(&self) -> bool {
        self.is_finished() && self.finished.get().is_some_and(|at| at.elapsed() > FINISH_TIMEOUT)
    }
}

/// What the load on topics was told.
#[derive(Debug, Default)]
pub(crate) struct TopicAnswers {
    pub(crate) told: Vec<(u64, Told)>,
    pub(crate) complaints: Vec<String>,
    pub(crate) samples: Vec<Sample>,
}

/// All producers and consumers.
pub(crate) struct TopicLoad {
    stage: Rc<TopicStage>,
    tasks: Vec<JoinHandle<()>>,
}

impl TopicLoad {
    /// Creates the topics and starts the load as local tasks. `members` are the addresses for
    /// Kafka's clients.
    ///
    /// # Errors
    /// One sentence: the topics cannot be created.
    pub(crate) async fn start(
        load: Rc<Load>,
        members: &[String],
        seed: u64,
    ) -> Result<TopicLoad, String> {
        let members: Rc<[String]> = members.into();
        create_topics(&members).await?;
        let stage = Rc::new(TopicStage {
            load,
            members,
            seed,
            told: RefCell::default(),
            complaints: RefCell::default(),
            samples: RefCell::default(),
            finished: Cell::new(None),
            producing: Cell::new(PRODUCERS + TRANSACTION_PRODUCERS),
        });
        let mut tasks = Vec::new();
        for number in 0..PRODUCERS + TRANSACTION_PRODUCERS {
            let stage = Rc::clone(&stage);
            tasks.push(spawn_local(async move {
                if number < PRODUCERS {
                    record_producer::produce(Rc::clone(&stage), number).await;
                } else {
                    transaction_producer::produce(Rc::clone(&stage), number).await;
                }
                stage.producing.set(stage.producing.get() - 1);
            }));
        }
        let isolations = [Isolation::Committed, Isolation::Uncommitted];
        let wanted = Place::all().flat_map(|place| isolations.map(|isolation| (place, isolation)));
        for (consumer, (place, isolation)) in (0..).zip(wanted) {
            let reading = partition_reader::follow(Rc::clone(&stage), consumer, place, isolation);
            tasks.push(spawn_local(reading));
        }
        Ok(TopicLoad { stage, tasks })
    }

    /// Waits until everything is written and read, once the whole load is finished.
    pub(crate) async fn end(self) -> TopicAnswers {
        for task in self.tasks {
            if let Err(error) = task.await {
                self.stage.complain(format!("a client of topics failed: {error}"));
            }
        }
        TopicAnswers {
            told: self.stage.told.take(),
            complaints: self.stage.complaints.take(),
            samples: self.stage.samples.take(),
        }
    }
}

async fn create_topics(members: &Rc<[String]>) -> Result<(), String> {
    let replicas = i16::try_from(REPLICAS.min(members.len())).expect("a small number");
    // A leader whose clock is set back by hours would refuse records as too new.
    let any_time = CreatableTopicConfig::default()
        .with_name(StrBytes::from_static_str("message.timestamp.after.max.ms"))
        .with_value(Some(StrBytes::from_string(i64::MAX.to_string())));
    let topic = |name| {
        CreatableTopic::default()
            .with_name(TopicName(StrBytes::from_static_str(name)))
            .with_num_partitions(PARTITIONS)
            .with_replication_factor(replicas)
            .with_configs(vec![any_time.clone()])
    };
    let timeout = i32::try_from(CREATION_TIMEOUT.as_millis()).expect("some seconds");
    for name in TOPICS {
        let create =
            CreateTopicsRequest::default().with_topics(vec![topic(name)]).with_timeout_ms(timeout);
        let read = |answer: CreateTopicsResponse| {
            let code = answer.topics.first().map_or(0, |topic| topic.error_code);
            match succeeded(code) {
                // An earlier attempt succeeded.
                Err(Failure::Refused(kafka_protocol::ResponseError::TopicAlreadyExists)) => Ok(()),
                other => other,
            }
        };
        let begun = Instant::now();
        let mut routes = KafkaRoutes::new(members, 0);
        let created =
            routes.insist(&Role::Any, &create, read, || begun.elapsed() > CREATION_TIMEOUT).await;
        created.map_err(|why| format!("cannot create the topic {name}: {why}"))?;
    }
    Ok(())
}
