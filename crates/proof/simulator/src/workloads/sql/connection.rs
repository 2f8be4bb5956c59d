//! Connections: SQL sessions at a simulated member. They take the place of PostgreSQL's protocol:
//! a query goes in as text, and its rows come out as text.

use super::feeds::FreeTopics;
use super::{RETENTION, has_feeds};
use crate::cluster::network::Slot;
use crate::cluster::world::World;
use crate::feature::Feature;
use clocks::Monotonic;
use determinism::Chance;
use lock_step::{LockStep, Owner, Stop};
use sql::{
    Error, Interrupt, Interrupter, Login, Request, Session, SharedCatalogs, StatementCache,
    StatementThread, Step, TransactionStatus, Wait, state,
};
use sql_tasks::{
    Answered, Apart, Client, FeedCopier, Length, Right, SessionList, SessionRunner, SharedLocks,
    Turn,
};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use table_tasks::{HoldLimits, Tables};
use tasks::SharedHost;

/// How often a process logs most migrations in parts, and their size.
const IN_PARTS: Chance = Chance::percent(15);
const PART_BYTES: usize = 1 << 10;

/// What the sessions of a process share.
pub(crate) struct Member {
    pub(super) host: SharedHost,
    pub(super) tables: Arc<Tables>,
    locks: Arc<SharedLocks>,
    sessions: Arc<Sessions>,
    catalogs: Arc<SharedCatalogs>,
    statements: Arc<StatementCache>,
    /// The connection of each client that has been here, with its plans and its old catalog.
    idle: Mutex<BTreeMap<usize, Connection>>,
}

/// The sessions of a process, in the order of their process ids.
#[derive(Default)]
struct Sessions(Mutex<Vec<(u64, Interrupter)>>);

/// A session and its client.
pub(crate) struct Connection {
    pub(super) host: SharedHost,
    runner: SessionRunner,
    /// `None` once it was told to end.
    session: Option<Box<Session>>,
    output: Output,
}

/// The answer to a query. Values are SQL literals, as long as they are numbers or NULL.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Answer {
    pub(crate) rows: Vec<Vec<String>>,
    /// The command tag of its last statement.
    pub(super) tag: String,
}

/// Holds back the whole answer.
struct Output {
    host: SharedHost,
    answer: Answer,
    /// The turn whose statement waits in place.
    waiting: Option<LockStep<Wait, sql::Answer, EndedTurn>>,
}

/// The answer goes to the thread and back.
type EndedTurn = (Box<Session>, Turn, Answer);

/// A statement's thread works only while the simulation waits for it.
struct SteppedThread(Arc<Owner<Wait, sql::Answer>>);

/// Begins what a member does for sessions, its own and those of others.
pub(super) fn begin_member(world: &mut World, slot: Slot) {
    let spread = crate::workloads::tables::spread_limits(world, Feature::SQL_SHARDS);
    let (id, has_feeds) = (world.nodes[slot].id, has_feeds(&world.swarm.features));
    let is_counted = world.swarm.features.contains(&Feature::COUNTED_TRIPS);
    let process = world.process(slot);
    let tables = match process.tasks.chance(IN_PARTS) && !is_counted {
        true => Tables::with_parts_of(PART_BYTES),
        false => Tables::default(),
    };
    let limits = HoldLimits { retention: RETENTION, ..HoldLimits::default() };
    let tables = Arc::new(tables.with_holds(limits));
    let sessions = Arc::<Sessions>::default();
    let locks = Arc::new(SharedLocks::new(sessions.clone()));
    tables.set_lock_owners(locks.clone());
    let called = Arc::clone(&tables);
    process.tasks.answer_calls(id, move |host, content| called.on_call(host, content));
    let host = process.tasks.host();
    let mut tasks = table_tasks::leader_tasks(&host, &tables, sql::families, spread);
    let member = Member {
        host,
        tables,
        locks,
        sessions,
        catalogs: Arc::default(),
        statements: Arc::default(),
        idle: Mutex::default(),
    };
    if has_feeds {
        let copier = FeedCopier {
            host: Arc::clone(&member.host),
            tables: Arc::clone(&member.tables),
            locks: Arc::clone(&member.locks),
            catalogs: Arc::clone(&member.catalogs),
            check_budget: Box::new(|_| Ok(())),
        };
        tasks.extend(copier.into_tasks());
    }
    *process.workloads.of::<Option<Arc<Member>>>() = Some(Arc::new(member));
    for task in tasks {
        world.begin_background(slot, task);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Member {
    pub(crate) fn at(world: &mut World, slot: Slot) -> Arc<Member> {
        let member = world.process(slot).workloads.of::<Option<Arc<Member>>>();
        member.clone().expect("it began with its process")
    }

    /// The connection that the client has left here, or a new one.
    pub(crate) async fn connection_of(&self, client: usize) -> Result<Connection, Error> {
        let kept = lock(&self.idle).remove(&client);
        match kept {
            Some(connection) => Ok(connection),
            None => self.connect().await,
        }
    }

    /// Keeps a connection without an open transaction for the client's next call.
    pub(crate) fn keep(&self, client: usize, connection: Connection) {
        if connection.session.is_some() {
            lock(&self.idle).insert(client, connection);
        }
    }

    async fn connect(&self) -> Result<Connection, Error> {
        let (host, number) = (Arc::clone(&self.host), self.host.random() as u64);
        let (tables, locks) = (Arc::clone(&self.tables), Arc::clone(&self.locks));
        let mut runner = SessionRunner::new(Arc::clone(&host), tables, locks, number);
        let login = Login {
            user: "postgres".to_owned(),
            database: "postgres".to_owned(),
            process_id: i32::try_from(lock(&self.sessions.0).len()).expect("a run is short"),
            session: number,
            random_key: u128::from(number).to_be_bytes(),
        };
        let mut session = Box::new(Session::new(&login, &[], runner.session_locks())?);
        session.set_outside(Arc::new(FreeTopics));
        session.set_catalogs(Arc::clone(&self.catalogs));
        session.set_statement_cache(Arc::clone(&self.statements));
        lock(&self.sessions.0).push((number, session.interrupter()));
        let mut output =
            Output { host: Arc::clone(&host), answer: Answer::default(), waiting: None };
        let now = host.wall_ms().saturating_mul(1_000);
        let Ok(Answered { session, result }) = runner.connect(&mut output, session, now).await;
        result.map_err(|error| *error)?;
        Ok(Connection { host, runner, session: Some(session), output })
    }
}

impl SessionList for Sessions {
    fn end(&self, number: u64) {
        for (_, interrupter) in lock(&self.0).iter().filter(|(known, _)| *known == number) {
            interrupter.interrupt(Interrupt::Terminated);
        }
    }
}

impl Connection {
    /// Sends any number of statements.
    pub(crate) async fn query(&mut self, text: &str) -> Result<Answer, Error> {
        let ended = || Error::new(state::ADMIN_SHUTDOWN, "the connection has ended");
        let session = self.session.take().ok_or_else(ended)?;
        let request = Request::Query { text: text.to_owned() };
        let now = self.host.wall_ms().saturating_mul(1_000);
        let Ok(Answered { session, result }) =
            self.runner.answer(&mut self.output, session, request, now).await;
        if result.as_ref().is_err_and(|error| error.code == state::ADMIN_SHUTDOWN) {
            return Err(ended());
        }
        let status = session.transaction_status();
        self.runner.get_ready(status).await;
        if status == TransactionStatus::Idle {
            self.runner.drop_snapshot();
        }
        self.session = Some(session);
        match result {
            Ok(()) => Ok(std::mem::take(&mut self.output.answer)),
            Err(error) => Err((*error).hint(format!("It was sent: {text}"))),
        }
    }

    /// Ends the transaction, if one is open.
    pub(super) async fn roll_back(&mut self) {
        let status = self.session.as_ref().map(|session| session.transaction_status());
        if status.is_some_and(|status| status != TransactionStatus::Idle)
            && self.query("rollback").await.is_err()
        {
            self.session = None;
        }
    }

    /// Lets so many nanoseconds pass, as a client does between statements.
    pub(super) async fn pause(&mut self, nanos: u64) {
        self.host.pause(Duration::from_nanos(nanos)).await;
    }
}

impl StatementThread for SteppedThread {
    fn wait(&self, wait: Wait) -> sql::Answer {
        let ended = || Error::new(state::ADMIN_SHUTDOWN, "the connection has ended");
        self.0.ask(wait).unwrap_or_else(|| sql::Answer::Refused(ended().into()))
    }
}

impl Answer {
    fn take_turn(&mut self, session: &mut Session, now: i64) -> Turn {
        let text = |value: Option<&[u8]>| String::from_utf8_lossy(value.unwrap_or(b"null")).into();
        loop {
            match session.next(now) {
                Step::Need(need) => return Turn::Need(need),
                Step::Done => return Turn::Done,
                Step::Failed(error) => return Turn::Failed(error),
                Step::Row(row) => self.rows.push(row.values().map(text).collect()),
                Step::Complete(tag) => self.tag = tag,
                _ => {}
            }
        }
    }
}

impl Output {
    fn stopped(&mut self, stop: Stop<Wait, sql::Answer, EndedTurn>) -> Apart {
        match stop {
            Stop::Asks(wait, thread) => {
                self.waiting = Some(thread);
                Apart::Waits(wait)
            }
            Stop::Ended((session, turn, answer)) => {
                self.answer = answer;
                Apart::Ended(session, Some(turn))
            }
        }
    }
}

impl Client for Output {
    type Ended = Infallible;

    async fn begin_answer(&mut self, _: TransactionStatus) -> Result<(), Infallible> {
        self.answer = Answer::default();
        Ok(())
    }

    fn take_turn(&mut self, session: &mut Session, now: i64) -> Turn {
        self.answer.take_turn(session, now)
    }

    async fn take_turn_apart(
        &mut self,
        mut session: Box<Session>,
        length: Length,
        _: Option<Monotonic>,
        now: i64,
    ) -> Result<Apart, Infallible> {
        // Others go on while it waits for its thread.
        self.host.work(Box::new(|| ())).await;
        let mut answer = std::mem::take(&mut self.answer);
        Ok(self.stopped(LockStep::start(move |owner| {
            session.begin_turn_apart(Arc::new(SteppedThread(owner)), length.work_limit());
            let turn = answer.take_turn(&mut session, now);
            session.end_turn();
            (session, turn, answer)
        })))
    }

    async fn resume_turn(
        &mut self,
        answer: sql::Answer,
        _: Length,
        _: Option<Monotonic>,
    ) -> Result<Apart, Infallible> {
        self.host.work(Box::new(|| ())).await;
        let thread = self.waiting.take().expect("a statement waits");
        Ok(self.stopped(thread.answer(answer)))
    }

    fn hash_answer(&mut self, error: Option<&Error>) -> u64 {
        let mut hasher = DefaultHasher::new();
        (&self.answer, error.map(|error| &error.message)).hash(&mut hasher);
        hasher.finish()
    }

    fn discard_answer(&mut self) {
        self.answer = Answer::default();
    }

    async fn send_answer(&mut self, _: Option<Monotonic>) -> Result<(), Infallible> {
        unreachable!("no turn ends for a long answer or a notice, and no client copies")
    }

    async fn receive_copy(
        &mut self,
        _: &mut Session,
        _: Option<Monotonic>,
    ) -> Result<(), Infallible> {
        unreachable!("no client copies")
    }

    fn check_right(&self, _: Right) -> Result<(), Error> {
        Ok(())
    }

    /// A client that leaves takes its task with it.
    async fn interrupted(&mut self, _: &Interrupter) {
        std::future::pending().await
    }

    fn show_waiting(&self, _: bool) {}
}
