//! A session whose client sends the messages of libpq, and looks only at command tags.

use bytes::Bytes;
use clocks::Monotonic;
use sql::{Error, Format, Interrupter, Login, Request, Session, Step, TransactionStatus};
use sql_tasks::{Answered, Client, Right, SessionList, SessionRunner, SharedLocks, Turn};
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tasks::SharedHost;

const SESSION: u64 = 1;
/// Microseconds since 1970.
const NOW: i64 = 1_700_000_000_000_000;

pub(crate) struct Connection {
    runner: SessionRunner,
    session: Option<Box<Session>>,
    last_tag: LastTag,
}

#[derive(Default)]
struct LastTag {
    tag: String,
    turns: usize,
}

struct NoOtherSessions;

fn without_waiting<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("a client without rivals never waits"),
    }
}

impl Connection {
    pub(crate) fn open(host: SharedHost) -> Connection {
        let locks = Arc::new(SharedLocks::new(Arc::new(NoOtherSessions)));
        let runner = SessionRunner::new(host, Arc::default(), locks, SESSION);
        let (user, database) = ("postgres".to_owned(), "postgres".to_owned());
        let login = Login { user, database, process_id: 1, session: SESSION, random_key: [1; 16] };
        let session = Session::new(&login, &[], runner.session_locks()).expect("it sets nothing");
        let session = Some(Box::new(session));
        let mut connection = Connection { runner, session, last_tag: LastTag::default() };
        connection.send([Request::Connect]);
        connection
    }

    /// `tag` is that of the last statement.
    pub(crate) fn query(&mut self, text: &str, tag: &str) {
        self.send([Request::Query { text: text.to_owned() }]);
        assert_eq!(self.last_tag.tag, tag, "{text}");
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

    /// Sends requests, and waits for the client's next turn.
    fn send(&mut self, requests: impl IntoIterator<Item = Request>) {
        let mut session = self.session.take().expect("no request has failed");
        self.last_tag.tag.clear();
        for request in requests {
            let answering = self.runner.answer(&mut self.last_tag, session, request, NOW);
            let Ok(Answered { session: after, result }) = without_waiting(answering);
            result.expect("the request succeeds");
            session = after;
        }
        let status = session.transaction_status();
        without_waiting(self.runner.get_ready(status));
        if status == TransactionStatus::Idle {
            self.runner.drop_view();
        }
        self.session = Some(session);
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
                _ => {}
            }
        }
    }

    async fn take_turn_apart(
        &mut self,
        mut session: Box<Session>,
        _: Option<Monotonic>,
        now: i64,
    ) -> Result<(Box<Session>, Option<Turn>), Infallible> {
        session.begin_turn(None);
        let turn = self.take_turn(&mut session, now);
        session.end_turn();
        Ok((session, Some(turn)))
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
