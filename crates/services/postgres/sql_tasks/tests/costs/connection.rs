//! A session whose client sends the messages of libpq, and mostly looks only at command tags.

use crate::lone_member::ROWS;
use bytes::Bytes;
use clocks::Monotonic;
use costs::Costs;
use lock_step::{LockStep, Owner, Stop};
use sql::{
    Answer, Error, Format, Interrupter, Login, Request, Session, StatementThread, Step,
    TransactionStatus, Wait,
};
use sql_tasks::{
    Answered, Apart, Client, Length, Right, SessionList, SessionRunner, SharedLocks, Turn,
};
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use table_tasks::Tables;
use tasks::SharedHost;

const SESSION: u64 = 1;
/// Microseconds since 1970.
const NOW: i64 = 1_700_000_000_000_000;

pub(crate) struct Connection {
    runner: SessionRunner,
    session: Option<Box<Session>>,
    last_tag: LastTag,
    host: SharedHost,
    tables: Arc<Tables>,
    locks: Arc<SharedLocks>,
}

#[derive(Default)]
struct LastTag {
    tag: String,
    turns: usize,
    /// `None` while they are not wanted.
    rows: Option<Vec<String>>,
    /// The turn whose statement waits in place.
    waiting: Option<LockStep<Wait, Answer, EndedTurn>>,
}

type EndedTurn = (Box<Session>, Turn, Box<LastTag>, Costs);

struct SteppedThread(Arc<Owner<Wait, Answer>>);

impl StatementThread for SteppedThread {
    fn wait(&self, wait: Wait) -> Answer {
        self.0.ask(wait).expect("each request is answered")
    }
}

impl LastTag {
    fn stopped(&mut self, stop: Stop<Wait, Answer, EndedTurn>) -> Apart {
        match stop {
            Stop::Asks(wait, thread) => {
                self.waiting = Some(thread);
                Apart::Waits(wait)
            }
            Stop::Ended((session, turn, own, costs)) => {
                costs.adopt();
                *self = *own;
                Apart::Ended(session, Some(turn))
            }
        }
    }
}

struct NoOtherSessions;

fn without_waiting<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("a client without competitors never waits"),
    }
}

impl Connection {
    pub(crate) fn open(host: SharedHost) -> Connection {
        let locks = Arc::new(SharedLocks::new(Arc::new(NoOtherSessions)));
        Connection::beside(host, Arc::default(), locks, SESSION)
    }

    /// A second session of its node.
    pub(crate) fn another(&self) -> Connection {
        Connection::beside(self.host(), self.tables.clone(), self.locks.clone(), SESSION + 1)
    }

    fn beside(host: SharedHost, tables: Arc<Tables>, locks: Arc<SharedLocks>, number: u64) -> Self {
        let runner = SessionRunner::new(host.clone(), tables.clone(), locks.clone(), number);
        let (user, database) = ("postgres".to_owned(), "postgres".to_owned());
        let login = Login { user, database, process_id: 1, session: number, random_key: [1; 16] };
        let session = Session::new(&login, &[], runner.session_locks()).expect("it sets nothing");
        let session = Some(Box::new(session));
        let mut connection =
            Connection { runner, session, last_tag: LastTag::default(), host, tables, locks };
        connection.send([Request::Connect]);
        connection
    }

    /// `tag` is that of the last statement.
    pub(crate) fn query(&mut self, text: &str, tag: &str) {
        self.send([Request::Query { text: text.to_owned() }]);
        assert_eq!(self.last_tag.tag, tag, "{text}");
    }

    /// The rows of all statements, or the code of the error.
    pub(crate) fn rows(&mut self, text: &str) -> String {
        self.last_tag.rows = Some(Vec::new());
        let sent = self.try_send([Request::Query { text: text.to_owned() }]);
        let rows = self.last_tag.rows.take().unwrap_or_default();
        sent.map_or_else(|error| error.code.0.to_owned(), |()| rows.join(" "))
    }

    pub(crate) fn host(&self) -> SharedHost {
        self.host.clone()
    }

    /// How many entries the group of rows has.
    pub(crate) fn entries(&self) -> u64 {
        self.host.visible(ROWS)
    }

    pub(crate) fn prepare(&mut self, name: &str, text: &str) {
        let (statement, text) = (name.to_owned(), text.to_owned());
        self.send([Request::Parse { statement, text, parameter_types: Vec::new() }, Request::Sync]);
    }

    pub(crate) fn execute(&mut self, name: &str, parameters: &[u32], tag: &str) {
        assert_eq!(self.tag_of(name, parameters), tag, "{name}");
    }

    /// How many turns its session has taken since the last call.
    pub(crate) fn take_turns(&mut self) -> usize {
        std::mem::take(&mut self.last_tag.turns)
    }

    pub(crate) fn tag_of(&mut self, name: &str, parameters: &[u32]) -> &str {
        let as_text = |value: &u32| Some(Bytes::copy_from_slice(value.to_string().as_bytes()));
        self.send([Request::Batch(vec![
            Request::Bind {
                portal: String::new(),
                statement: name.to_owned(),
                parameters: parameters.iter().map(as_text).collect(),
                parameter_formats: Vec::new(),
                result_formats: vec![Format::Text],
            },
            Request::DescribePortal { portal: String::new() },
            Request::Execute { portal: String::new(), row_limit: 0, sync_follows: true },
            Request::Sync,
        ])]);
        &self.last_tag.tag
    }

    fn send(&mut self, requests: impl IntoIterator<Item = Request>) {
        self.try_send(requests).expect("the requests succeed");
    }

    /// Sends requests, and waits for the client's next turn.
    fn try_send(&mut self, requests: impl IntoIterator<Item = Request>) -> Result<(), Box<Error>> {
        let mut ended = Ok(());
        let mut session = self.session.take().expect("no request has failed");
        self.last_tag.tag.clear();
        for request in requests {
            let answering = self.runner.answer(&mut self.last_tag, session, request, NOW);
            let Ok(Answered { session: after, result }) = without_waiting(answering);
            (ended, session) = (ended.and(result), after);
        }
        let status = session.transaction_status();
        without_waiting(self.runner.get_ready(status));
        if status == TransactionStatus::Idle {
            self.runner.drop_snapshot();
        }
        self.session = Some(session);
        ended
    }
}

impl Client for LastTag {
    type Ended = Infallible;

    async fn begin_answer(&mut self, _: TransactionStatus) -> Result<(), Infallible> {
        Ok(())
    }

    fn take_turn(&mut self, session: &mut Session, now: i64) -> Turn {
        self.turns += 1;
        loop {
            match session.next(now) {
                Step::Need(need) => return Turn::Need(need),
                Step::Done => return Turn::Done,
                Step::Failed(error) => return Turn::Failed(error),
                Step::Complete(tag) => self.tag = tag,
                Step::Row(row) => {
                    if let Some(rows) = &mut self.rows {
                        let text = |value: Option<_>| String::from_utf8_lossy(value.unwrap_or(b""));
                        rows.push(row.values().map(text).collect::<Vec<_>>().join("|"));
                    }
                }
                _ => {}
            }
        }
    }

    async fn take_turn_apart(
        &mut self,
        mut session: Box<Session>,
        length: Length,
        _: Option<Monotonic>,
        now: i64,
    ) -> Result<Apart, Infallible> {
        let mut own = Box::new(std::mem::take(self));
        Ok(self.stopped(LockStep::start(move |owner| {
            session.begin_turn_apart(Arc::new(SteppedThread(owner)), length.work_limit());
            let turn = own.take_turn(&mut session, now);
            session.end_turn();
            (session, turn, own, Costs::of_thread())
        })))
    }

    async fn resume_turn(
        &mut self,
        answer: Answer,
        _: Length,
        _: Option<Monotonic>,
    ) -> Result<Apart, Infallible> {
        let thread = self.waiting.take().expect("a statement waits");
        Ok(self.stopped(thread.answer(answer)))
    }

    fn hash_answer(&mut self, _: Option<&Error>) -> u64 {
        0
    }

    fn discard_answer(&mut self) {
        unreachable!("no transaction is repeated");
    }

    async fn send_answer(&mut self, _: Option<Monotonic>) -> Result<(), Infallible> {
        unreachable!("no turn ends for a long answer, and the client does not copy")
    }

    async fn receive_copy(
        &mut self,
        _: &mut Session,
        _: Option<Monotonic>,
    ) -> Result<(), Infallible> {
        unreachable!("the client does not copy")
    }

    fn check_right(&self, _: Right) -> Result<(), Error> {
        Ok(())
    }

    async fn interrupted(&mut self, _: &Interrupter) {
        std::future::pending::<()>().await;
    }

    fn show_waiting(&self, _: bool) {}
}

impl SessionList for NoOtherSessions {
    fn end(&self, _: u64) {}
}
