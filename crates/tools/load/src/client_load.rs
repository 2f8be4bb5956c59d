//! The load of a run: each client stays with one member, writes unique values, and records all
//! requests and replies.
//!
//! Invariants: each operation is recorded exactly once. It is recorded as failed only if it was
//! refused; after a broken connection its outcome is unknown. Requests that could not be sent are
//! not recorded.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use checkers::history::{Input, Operation, Outcome, Output};
use clients::client_access::ClientAccess;
use clients::member_client::{CallError, MemberClient};
use tokio::task::{JoinHandle, spawn_local};

use crate::seeded_choice::SeededChoice;

/// Pause between attempts to connect to a member that is down.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(25);

/// Percentages of the kinds of requests. Compare-and-set gets the rest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mix {
    /// Writes without a condition.
    pub put_percent: u64,
    /// Linearizable reads.
    pub get_percent: u64,
}

impl Mix {
    /// Half writes, a third reads.
    pub const BALANCED: Mix = Mix { put_percent: 50, get_percent: 30 };
}

/// The state that all clients of a run share. They run on one thread.
#[derive(Debug)]
pub struct Load {
    started: Instant,
    /// Part of all keys. Each kill increases it, so that the next operations use new keys.
    pub round: Cell<u32>,
    /// Set at the end of the run; clients then finish their current request.
    pub finished: Cell<bool>,
    operations: RefCell<Vec<Operation>>,
    refusals: RefCell<BTreeMap<String, u64>>,
}

/// The settings of one client.
#[derive(Debug, Clone)]
pub struct ClientPlan {
    /// Number of the client, from 0.
    pub client: u64,
    /// The member to use.
    pub endpoint: String,
    /// How to connect and log in.
    pub access: ClientAccess,
    /// Prefix of all keys.
    pub prefix: String,
    /// Number of keys in use at a time; all clients share them.
    pub keys: u64,
    /// The mix of its requests.
    pub mix: Mix,
    pub request_timeout: Duration,
    /// Shortest time between two requests.
    pub pace: Duration,
    /// The seed of the run.
    pub seed: u64,
}

impl Load {
    pub fn new() -> Rc<Load> {
        Rc::new(Load {
            started: Instant::now(),
            round: Cell::new(0),
            finished: Cell::new(false),
            operations: RefCell::new(Vec::new()),
            refusals: RefCell::new(BTreeMap::new()),
        })
    }

    /// One of the keys that are in use now.
    pub fn key(&self, prefix: &str, number: u64) -> Vec<u8> {
        format!("{prefix}k/{:04}/{number}", self.round.get()).into_bytes()
    }

    /// Changes to new keys, so that unknown outcomes stay with the old ones.
    pub fn next_round(&self) {
        self.round.set(self.round.get() + 1);
    }

    pub fn now(&self) -> u64 {
        self.time_of(Instant::now())
    }

    /// The given time in nanoseconds since the start of the run.
    pub fn time_of(&self, moment: Instant) -> u64 {
        let since = moment.saturating_duration_since(self.started);
        u64::try_from(since.as_nanos()).expect("a run ends within centuries")
    }

    pub fn record(&self, operation: Operation) {
        self.operations.borrow_mut().push(operation);
    }

    /// Number of operations that were answered.
    pub fn completed(&self) -> usize {
        self.operations.borrow().iter().filter(|op| op.returned().is_some()).count()
    }

    /// Takes all recorded operations. The clients must have ended.
    pub fn take_operations(&self) -> Vec<Operation> {
        self.operations.take()
    }

    /// Number of occurrences of each refusal.
    pub fn refusals(&self) -> BTreeMap<String, u64> {
        self.refusals.borrow().clone()
    }

    pub fn note_refusal(&self, why: &str) {
        *self.refusals.borrow_mut().entry(why.to_owned()).or_default() += 1;
    }
}

/// Starts a client as a local task. It ends when the load is finished.
pub fn spawn_client(load: Rc<Load>, plan: ClientPlan) -> JoinHandle<()> {
    spawn_local(run_client(load, plan))
}

async fn run_client(load: Rc<Load>, plan: ClientPlan) {
    let mut client = Client {
        choice: SeededChoice::new(plan.seed, plan.client),
        seen: BTreeMap::new(),
        values: 0,
        is_forgotten: false,
        load,
        plan,
    };
    while !client.load.finished.get() {
        let ClientPlan { access, endpoint, request_timeout, .. } = &client.plan;
        match MemberClient::connect_by(access, endpoint, *request_timeout).await {
            Ok(connection) => client.use_connection(&connection).await,
            Err(_) => tokio::time::sleep(RECONNECT_INTERVAL).await,
        }
    }
}

struct Client {
    load: Rc<Load>,
    plan: ClientPlan,
    choice: SeededChoice,
    /// The last known value of each key of this round.
    seen: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    /// Number of values written.
    values: u64,
    /// The member no longer knows the token, which may happen after a restart.
    is_forgotten: bool,
}

impl Client {
    /// Sends requests until one gets no answer.
    async fn use_connection(&mut self, connection: &MemberClient) {
        while !self.load.finished.get() {
            let next = Instant::now() + self.plan.pace;
            let operation = self.next_operation(connection).await;
            let answered = operation.outcome != Outcome::Unknown;
            self.load.record(operation);
            if !answered || std::mem::take(&mut self.is_forgotten) {
                return;
            }
            tokio::time::sleep_until(next.into()).await;
        }
    }

    async fn next_operation(&mut self, connection: &MemberClient) -> Operation {
        let key = self.load.key(&self.plan.prefix, self.choice.below(self.plan.keys));
        let input = self.choose_input(&key);
        let call = self.load.now();
        let result = match &input {
            Input::Put { value } => {
                let reply = connection.put(&key, value).await;
                reply.map(|revision| (revision, Output::Put))
            }
            Input::Get => connection.get(&key).await.map(|(revision, found)| {
                let mod_revision = found.as_ref().map(|found| found.mod_revision);
                let value = found.map(|found| found.value);
                (revision, Output::Get { value, mod_revision })
            }),
            Input::CompareAndSet { expect, set } => {
                let reply = connection.compare_and_set(&key, expect.as_deref(), set).await;
                reply.map(|(succeeded, revision)| (revision, Output::CompareAndSet { succeeded }))
            }
            Input::Delete => unreachable!("the mix has no deletions"),
        };
        let outcome = self.judge(&key, &input, result);
        Operation { client: self.plan.client, key, input, call, outcome }
    }

    fn choose_input(&mut self, key: &[u8]) -> Input {
        let percent = self.choice.below(100);
        let Mix { put_percent, get_percent } = self.plan.mix;
        if percent < put_percent {
            Input::Put { value: self.unique_value() }
        } else if percent < put_percent + get_percent {
            Input::Get
        } else {
            let expect = self.seen.get(key).cloned().flatten();
            Input::CompareAndSet { expect, set: self.unique_value() }
        }
    }

    fn unique_value(&mut self) -> Vec<u8> {
        self.values += 1;
        format!("{}-{}", self.plan.client, self.values).into_bytes()
    }

    fn judge(
        &mut self,
        key: &[u8],
        input: &Input,
        result: Result<(u64, Output), CallError>,
    ) -> Outcome {
        match result {
            Ok((revision, output)) => {
                self.remember(key, input, &output);
                Outcome::Ok { at: self.load.now(), revision: Some(revision), output }
            }
            Err(CallError::Refused(why)) => {
                self.load.note_refusal(&why);
                self.is_forgotten |= why.starts_with("Unauthenticated");
                Outcome::Failed
            }
            Err(CallError::Unknown(_)) => Outcome::Unknown,
        }
    }

    /// Remembers the value, so that a later compare-and-set can succeed.
    fn remember(&mut self, key: &[u8], input: &Input, output: &Output) {
        let value = match (input, output) {
            (Input::Put { value }, _) => Some(value.clone()),
            (_, Output::Get { value, .. }) => value.clone(),
            (Input::CompareAndSet { set, .. }, Output::CompareAndSet { succeeded: true }) => {
                Some(set.clone())
            }
            _ => return,
        };
        self.seen.insert(key.to_vec(), value);
    }
}
