//! Open loop: sends each request when it is due, whether or not earlier ones were answered, and
//! measures latency from that time. A long outage therefore affects all requests of its duration,
//! not just one.
//!
//! Each write has its own key, so that its outcome is certain. The requests are part of the history
//! that the checkers examine. Not here: clients that compete for keys (`client_load`).

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use checkers::history::{Input, Operation, Outcome, Output};
use clients::client_access::ClientAccess;
use clients::member_client::{CallError, MemberClient};
use serde::Serialize;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::Instant;

use crate::client_load::Load;

/// A request that takes longer counts as not served.
pub const SERVED_WITHIN: Duration = Duration::from_secs(1);

/// Samples are ordered by their end. Their begins may be out of order by this many nanoseconds.
const SLACK: u64 = 2_000_000_000;

/// Client numbers of the open loop begin here. Each request has its own.
const FIRST_CLIENT: u64 = 1_000;

/// The kinds of requests, with their consistency levels.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// A write.
    Put,
    /// A comparison and a write in one transaction.
    Txn,
    /// A linearizable read.
    LinearizableGet,
    /// A serializable read: the member's own state.
    SerializableGet,
    /// The time from a write to its event.
    Watch,
    /// A batch of records for a topic.
    Produce,
    /// A write to an available database.
    Available,
}

impl Level {
    /// The levels that the loop requests, with the interval between requests to each member.
    pub const ASKED: [(Level, Duration); 4] = [
        (Level::Put, Duration::from_millis(20)),
        (Level::Txn, Duration::from_millis(50)),
        (Level::LinearizableGet, Duration::from_millis(50)),
        (Level::SerializableGet, Duration::from_millis(50)),
    ];

    /// Its name in the report.
    pub fn name(self) -> &'static str {
        match self {
            Level::Put => "put",
            Level::Txn => "transaction",
            Level::LinearizableGet => "linearizable read",
            Level::SerializableGet => "serializable read",
            Level::Watch => "watch event",
            Level::Produce => "produced batch",
            Level::Available => "available write",
        }
    }
}

/// The result of one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sample {
    pub level: Level,
    pub member: usize,
    /// When it was due, in nanoseconds since the start of the run.
    pub due: u64,
    /// Latency in nanoseconds; `None` if it was not served.
    pub took: Option<u64>,
    /// For a write: its revision.
    pub revision: Option<u64>,
}

/// A serializable read: the member answered from its own state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalRead {
    pub member: String,
    pub key: Vec<u8>,
    /// The revision of the member's state.
    pub at: u64,
    /// The value, and the revision that wrote it.
    pub found: Option<(Vec<u8>, u64)>,
}

/// All results of one run.
#[derive(Debug, Default)]
pub struct OpenLoop {
    samples: RefCell<Vec<Sample>>,
    local_reads: RefCell<Vec<LocalRead>>,
    asked: Cell<u64>,
}

/// The settings of one loop.
#[derive(Debug, Clone)]
pub struct AskPlan {
    pub level: Level,
    pub interval: Duration,
    pub member: usize,
    pub name: String,
    pub endpoint: String,
    pub access: ClientAccess,
    /// Prefix of all keys.
    pub prefix: String,
    /// Number of keys of the other clients, which reads use.
    pub keys: u64,
}

impl OpenLoop {
    pub fn note(&self, sample: Sample) {
        self.samples.borrow_mut().push(sample);
    }

    pub fn take_samples(&self) -> Vec<Sample> {
        self.samples.take()
    }

    pub fn take_local_reads(&self) -> Vec<LocalRead> {
        self.local_reads.take()
    }

    /// Whether this member served a write that was due since `since`.
    pub fn wrote_since(&self, member: usize, since: u64) -> bool {
        let samples = self.samples.borrow();
        let is_write = |sample: &Sample| sample.member == member && sample.level == Level::Put;
        let latest = samples.iter().rev().take_while(|sample| sample.due + SLACK >= since);
        { latest }.any(|sample| is_write(sample) && sample.due >= since && sample.took.is_some())
    }

    /// Whether any request that was due since `since` was served.
    pub fn served_since(&self, since: u64) -> bool {
        let samples = self.samples.borrow();
        let latest = samples.iter().rev().take_while(|sample| sample.due + SLACK >= since);
        { latest }.any(|sample| sample.due >= since && sample.took.is_some())
    }
}

/// Starts a local task that sends requests until the load is finished. `client` reconnects by
/// itself.
pub fn spawn(
    open: Rc<OpenLoop>,
    load: Rc<Load>,
    plan: AskPlan,
    client: MemberClient,
) -> JoinHandle<()> {
    spawn_local(ask(open, load, plan, client))
}

async fn ask(open: Rc<OpenLoop>, load: Rc<Load>, plan: AskPlan, client: MemberClient) {
    let client = Rc::new(RefCell::new(client));
    let mut due = Instant::now();
    while !load.finished.get() {
        let (open, load, plan) = (Rc::clone(&open), Rc::clone(&load), plan.clone());
        let client = Rc::clone(&client);
        let interval = plan.interval;
        spawn_local(async move {
            let now = client.borrow().clone();
            if ask_once(&open, &load, &plan, &now).await == Answer::TokenForgotten {
                let AskPlan { access, endpoint, .. } = &plan;
                let again = MemberClient::connect_by(access, endpoint, SERVED_WITHIN).await;
                if let Ok(connected) = again {
                    client.replace(connected);
                }
            }
        });
        due += interval;
        tokio::time::sleep_until(due).await;
    }
}

#[derive(PartialEq, Eq)]
enum Answer {
    AsItShould,
    None,
    TokenForgotten,
}

async fn ask_once(open: &OpenLoop, load: &Load, plan: &AskPlan, client: &MemberClient) -> Answer {
    let number = open.asked.replace(open.asked.get() + 1);
    let due = load.now();
    let result = match plan.level {
        Level::Put | Level::Txn | Level::LinearizableGet => {
            ask_and_record(load, plan, client, number).await
        }
        Level::SerializableGet => read_locally(open, load, plan, client, number).await,
        Level::Watch | Level::Produce | Level::Available => {
            unreachable!("the loop does not ask for them")
        }
    };
    let took = load.now() - due;
    let within = u64::try_from(SERVED_WITHIN.as_nanos()).expect("a second");
    let (answer, took, revision) = match result {
        Ok(revision) => (Answer::AsItShould, Some(took).filter(|took| *took <= within), revision),
        Err(CallError::Refused(why)) if why.starts_with("Unauthenticated") => {
            (Answer::TokenForgotten, None, None)
        }
        Err(_) => (Answer::None, None, None),
    };
    let sample = Sample { level: plan.level, member: plan.member, due, took, revision };
    open.samples.borrow_mut().push(sample);
    answer
}

/// Sends a request that is part of the history. Returns the revision of a write.
async fn ask_and_record(
    load: &Load,
    plan: &AskPlan,
    client: &MemberClient,
    number: u64,
) -> Result<Option<u64>, CallError> {
    let fresh = || format!("{}o/{number}", plan.prefix).into_bytes();
    let value = || number.to_string().into_bytes();
    let (key, input) = match plan.level {
        Level::Put => (fresh(), Input::Put { value: value() }),
        Level::Txn => (fresh(), Input::CompareAndSet { expect: None, set: value() }),
        _ => (load.key(&plan.prefix, number % plan.keys), Input::Get),
    };
    let call = load.now();
    let result = match &input {
        Input::Put { value } => {
            client.put(&key, value).await.map(|revision| (revision, Output::Put))
        }
        Input::CompareAndSet { set, .. } => {
            let reply = client.compare_and_set(&key, None, set).await;
            reply.map(|(succeeded, revision)| (revision, Output::CompareAndSet { succeeded }))
        }
        _ => client.get(&key).await.map(|(revision, found)| {
            let mod_revision = found.as_ref().map(|found| found.mod_revision);
            let value = found.map(|found| found.value);
            (revision, Output::Get { value, mod_revision })
        }),
    };
    let is_write = input != Input::Get;
    let (outcome, answer) = match result {
        Ok((revision, output)) => {
            let outcome = Outcome::Ok { at: load.now(), revision: Some(revision), output };
            (outcome, Ok(is_write.then_some(revision)))
        }
        Err(CallError::Refused(why)) => {
            load.note_refusal(&why);
            (Outcome::Failed, Err(CallError::Refused(why)))
        }
        Err(unknown) => (Outcome::Unknown, Err(unknown)),
    };
    load.record(Operation { client: FIRST_CLIENT + number, key, input, call, outcome });
    answer
}

async fn read_locally(
    open: &OpenLoop,
    load: &Load,
    plan: &AskPlan,
    client: &MemberClient,
    number: u64,
) -> Result<Option<u64>, CallError> {
    let key = load.key(&plan.prefix, number % plan.keys);
    let (at, found) = client.local_get(&key).await?;
    let found = found.map(|found| (found.value, found.mod_revision));
    open.local_reads.borrow_mut().push(LocalRead { member: plan.name.clone(), key, at, found });
    Ok(None)
}
