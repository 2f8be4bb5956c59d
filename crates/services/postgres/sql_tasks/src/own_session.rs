//! Own Session: runs a request of the server itself, with all rights and without a client.

use crate::client::{Apart, Client, Length, Right, Turn};
use crate::runner::{Answered, SessionRunner};
use crate::shared_locks::SharedLocks;
use clocks::Monotonic;
use sql::{
    Answer, DataRow, Error, Interrupter, Login, Need, Request, Session, SharedCatalogs, Step,
    TransactionStatus, state,
};
use std::sync::Arc;
use table_tasks::Tables;
use tasks::SharedHost;

/// What it shares with the other sessions of its member.
pub struct OwnSession<'a> {
    pub host: &'a SharedHost,
    pub tables: &'a Arc<Tables>,
    pub locks: &'a Arc<SharedLocks>,
    pub catalogs: &'a Arc<SharedCatalogs>,
    /// Gives it what large statements need, such as temporary files.
    pub equip: &'a (dyn Fn(&mut Session) + Sync),
}

impl OwnSession<'_> {
    /// Runs the request in a new session. Returns the last row of its answer.
    ///
    /// # Errors
    /// Those of the request.
    pub async fn run(
        &self,
        database: u32,
        settings: &[(String, String)],
        request: Request,
    ) -> Result<Option<DataRow>, Error> {
        let (host, number) = (Arc::clone(self.host), self.host.random() as u64);
        let (tables, locks) = (Arc::clone(self.tables), Arc::clone(self.locks));
        let mut runner = SessionRunner::new(Arc::clone(&host), tables, locks, number);
        let login = Login {
            user: "postgres".to_owned(),
            database: "postgres".to_owned(),
            process_id: 0,
            session: number,
            random_key: host.random().to_be_bytes(),
        };
        let mut session = Box::new(Session::new(&login, settings, runner.session_locks())?);
        session.set_catalogs(Arc::clone(self.catalogs));
        (self.equip)(&mut session);
        let mut client = NoClient { host: Arc::clone(&host), last_row: None };
        let now = || host.wall_ms().saturating_mul(1_000);
        let opening = Request::OpenDatabase { oid: database };
        let Answered { session, result } =
            runner.open(&mut client, session, opening, now()).await?;
        result.map_err(|error| *error)?;
        let Answered { session, result } =
            runner.answer(&mut client, session, request, now()).await?;
        runner.get_ready(session.transaction_status()).await;
        result.map_err(|error| *error)?;
        Ok(client.last_row)
    }
}

/// Stands for the client of a session that has none. It has all rights.
struct NoClient {
    host: SharedHost,
    last_row: Option<DataRow>,
}

fn take_turn(session: &mut Session, now: i64, last_row: &mut Option<DataRow>) -> Turn {
    loop {
        match session.next(now) {
            Step::Need(need) => return Turn::Need(need),
            Step::Done => return Turn::Done,
            Step::Failed(error) => return Turn::Failed(error),
            Step::Row(row) => *last_row = Some(row),
            _ => {}
        }
    }
}

impl Client for NoClient {
    type Ended = Error;

    async fn begin_answer(&mut self, _: TransactionStatus) -> Result<(), Error> {
        Ok(())
    }

    fn take_turn(&mut self, session: &mut Session, now: i64) -> Turn {
        take_turn(session, now, &mut self.last_row)
    }

    async fn take_turn_apart(
        &mut self,
        mut session: Box<Session>,
        _: Length,
        _: Option<Monotonic>,
        now: i64,
    ) -> Result<Apart, Error> {
        let mut row = self.last_row.take();
        let worked = self.host.read(move |_| {
            session.begin_turn(None);
            let turn = take_turn(&mut session, now, &mut row);
            session.end_turn();
            (session, turn, row)
        });
        let stops = || Error::new(state::ADMIN_SHUTDOWN, "the node stops");
        let (session, turn, row) = worked.await.ok_or_else(stops)?;
        self.last_row = row;
        if matches!(turn, Turn::Need(Need::WaitingThread)) {
            return Err(Error::unsupported("A function that waits in the server's own session"));
        }
        Ok(Apart::Ended(session, Some(turn)))
    }

    async fn resume_turn(
        &mut self,
        _: Answer,
        _: Length,
        _: Option<Monotonic>,
    ) -> Result<Apart, Error> {
        unreachable!("its turns have no thread that could wait")
    }

    fn hash_answer(&mut self, _: Option<&Error>) -> u64 {
        0
    }

    fn discard_answer(&mut self) {
        self.last_row = None;
    }

    async fn send_answer(&mut self, _: Option<Monotonic>) -> Result<(), Error> {
        Ok(())
    }

    async fn receive_copy(&mut self, _: &mut Session, _: Option<Monotonic>) -> Result<(), Error> {
        unreachable!("the server runs no COPY")
    }

    fn check_right(&self, _: Right) -> Result<(), Error> {
        Ok(())
    }

    async fn interrupted(&mut self, _: &Interrupter) {
        std::future::pending().await
    }

    fn show_waiting(&self, _: bool) {}
}
