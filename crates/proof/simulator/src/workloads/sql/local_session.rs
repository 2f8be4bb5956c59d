//! Local sessions: SQL sessions that run at a simulated member. They take the place of PostgreSQL's
//! protocol: a query goes in as text, and its rows come out as text.

use clocks::Monotonic;
use lock_step::{LockStep, Owner, Stop};
use sql::{
    Error, Interrupter, Request, Session, StatementThread, Step, TransactionStatus, Wait, state,
};
use sql_tasks::{Answered, Apart, Client, Length, Right, SessionRunner, Turn};
use std::convert::Infallible;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use tasks::SharedHost;

pub(super) struct LocalSession {
    /// It ends before its runner.
    pub(super) session: Box<Session>,
    pub(super) runner: SessionRunner,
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

/// What a client is told whose session has ended.
pub(super) fn ended() -> Error {
    Error::new(state::ADMIN_SHUTDOWN, "the connection has ended")
}

impl LocalSession {
    /// Opens the database of a new session, or of one that was restored.
    pub(super) async fn open(
        host: SharedHost,
        mut runner: SessionRunner,
        session: Box<Session>,
        is_restored: bool,
    ) -> Result<LocalSession, Error> {
        let now = host.wall_ms().saturating_mul(1_000);
        let mut output = Output { host, answer: Answer::default(), waiting: None };
        let Ok(Answered { session, result }) = match is_restored {
            true => runner.resume(&mut output, session, now).await,
            false => runner.connect(&mut output, session, now).await,
        };
        result.map_err(|error| *error)?;
        Ok(LocalSession { session, runner, output })
    }

    /// Returns the session too, unless it was told to end.
    pub(super) async fn query(self, text: &str) -> (Option<LocalSession>, Result<Answer, Error>) {
        let LocalSession { session, mut runner, mut output } = self;
        let request = Request::Query { text: text.to_owned() };
        let now = output.host.wall_ms().saturating_mul(1_000);
        let Ok(Answered { session, result }) =
            runner.answer(&mut output, session, request, now).await;
        if result.as_ref().is_err_and(|error| error.code == state::ADMIN_SHUTDOWN) {
            return (None, Err(ended()));
        }
        let status = session.transaction_status();
        runner.get_ready(status).await;
        if status == TransactionStatus::Idle {
            runner.drop_snapshot();
        }
        let answer = result.map(|()| std::mem::take(&mut output.answer)).map_err(|error| *error);
        (Some(LocalSession { session, runner, output }), answer)
    }
}

impl StatementThread for SteppedThread {
    fn wait(&self, wait: Wait) -> sql::Answer {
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

    fn accepts_redirect(&self) -> bool {
        true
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
