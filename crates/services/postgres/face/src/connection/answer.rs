//! Answers one request of a client, in the messages of the protocol.
//!
//! An answer waits in the output until it is whole or long, so that a retried transaction can
//! replace it. Not here: what the session needs meanwhile, and the retry (`sql_tasks`).

use super::{Connection, Ended};
use crate::connection::turns::{left, now_micros};
use crate::database_sizes::budget_error;
use crate::limits::OUTPUT_BYTES;
use crate::message_reader::message_bytes_max;
use crate::service::NAME;
use crate::turn;
use crate::wire::backend::{self, Severity};
use crate::wire::frontend::FrontendMessage;
use bytes::BytesMut;
use clocks::{Monotonic, WallTime};
use keyspace::command::PermissionKind;
use node::audit::Outcome;
use sql::{Error, Interrupt, Interrupter, Request, Session, SqlState, TransactionStatus, state};
use sql_tasks::{Answered, Apart, Certainty, Client, Length, Right, SessionRunner, Turn, passed};
use std::hash::{DefaultHasher, Hasher};
use std::pin::pin;
use std::sync::Arc;

/// The answer that is being written.
#[derive(Default)]
pub(super) struct Answer {
    /// Where it begins in the output.
    start: usize,
    hash: DefaultHasher,
}

impl Connection {
    /// Answers one request. Returns whether it succeeded.
    pub(super) async fn answer(
        &mut self,
        runner: &mut SessionRunner,
        session: Box<Session>,
        request: Request,
    ) -> Result<(Box<Session>, bool), Ended> {
        self.reader.end_request();
        self.note_trace_parent(&request);
        let now = now_micros();
        let Some(text) = session.text_of(&request) else {
            let (session, failure) = self.answer_request(runner, session, request, now).await?;
            return Ok((session, failure.is_none()));
        };
        let is_batch = matches!(request, Request::Batch(_));
        let begun = self.begin_statement(text, &session, now);
        let trace = self.node.begin_trace(|| self.trace_parent.take());
        let (mut session, failure) =
            trace.follow(pin!(self.answer_request(runner, session, request, now))).await?;
        // A Parse that fails is no call of the statement.
        if (!is_batch || session.has_run_statement()) && !runner.is_redirected() {
            self.end_statement(begun, trace, &mut session, failure);
        }
        Ok((session, failure.is_none()))
    }

    /// Returns the code of the error that the client got, if any.
    async fn answer_request(
        &mut self,
        runner: &mut SessionRunner,
        session: Box<Session>,
        mut request: Request,
        now: i64,
    ) -> Result<(Box<Session>, Option<SqlState>), Ended> {
        if let Request::Execute { sync_follows, .. } = &mut request {
            *sync_follows = self.reader.next_kind() == Some(b'S');
        }
        // An answer that is repeated needs room behind those that wait.
        if self.out.len() >= OUTPUT_BYTES / 2 {
            self.flush().await?;
        }
        let Answered { session, result } = runner.answer(self, session, request, now).await?;
        if let Err(error) = &result {
            if error.code == state::ADMIN_SHUTDOWN {
                return Err(self.dismiss(error.code, &error.message).await);
            }
            // A pool keeps an open connection, even if it fails every statement.
            if error.code == state::INSUFFICIENT_PRIVILEGE && self.has_outdated_login() {
                let why = "terminating connection because the user or its password has changed";
                return Err(self.dismiss(error.code, why).await);
            }
            self.audit_error("statement", error);
            backend::put_error(&mut self.out, Severity::Error, error);
        }
        Ok((session, result.err().map(|error| error.code)))
    }
}

impl Client for Connection {
    type Ended = Ended;

    fn audit(&self, action: &str, failure: Option<&Error>) {
        use node::audit::Outcome;
        let (outcome, reason) =
            failure.map_or((Outcome::Ok, ""), |it| (Outcome::Failed, &it.message));
        self.actor().administered(
            &format!("{action} in database {}", self.database),
            outcome,
            reason,
        );
    }

    async fn begin_answer(&mut self, status: TransactionStatus) -> Result<(), Ended> {
        self.answer = Answer { start: self.out.len(), ..Answer::default() };
        // An open transaction may need nothing from the host any more. It ends with the right to
        // read.
        if status != TransactionStatus::Idle
            && let Err(error) = self.check_access(PermissionKind::Read)
        {
            return Err(self.dismiss(error.code, &error.message).await);
        }
        self.was_stopped = false;
        self.registration.cancelled.forget();
        Ok(())
    }

    fn take_turn(&mut self, session: &mut Session, now: i64) -> Turn {
        turn::take(session, &mut self.out, now)
    }

    async fn take_turn_apart(
        &mut self,
        session: Box<Session>,
        length: Length,
        ends_at: Option<Monotonic>,
        now: i64,
    ) -> Result<Apart, Ended> {
        self.start_apart(session, length, ends_at, now).await
    }

    async fn resume_turn(
        &mut self,
        answer: sql::Answer,
        length: Length,
        ends_at: Option<Monotonic>,
    ) -> Result<Apart, Ended> {
        self.resume_apart(answer, length, ends_at).await
    }

    fn accepts_redirect(&self) -> bool {
        self.reader.can_put_back() && self.may_move()
    }

    fn yield_place(&mut self) -> bool {
        self.waiting_turn.as_mut().is_some_and(|turn| turn.yield_place(&self.shared.pool))
    }

    fn add_notices(&mut self, notices: Vec<sql::Notice>) {
        for notice in notices {
            backend::put_notice(&mut self.out, notice.severity, &notice.content);
        }
    }

    fn hash_answer(&mut self, error: Option<&Error>) -> u64 {
        backend::hash(&self.out[self.answer.start..], &mut self.answer.hash);
        if let Some(error) = error {
            let mut told = BytesMut::new();
            backend::put_error(&mut told, Severity::Error, error);
            backend::hash(&told, &mut self.answer.hash);
        }
        self.answer.hash.finish()
    }

    fn discard_answer(&mut self) {
        self.out.truncate(self.answer.start);
    }

    async fn send_answer(&mut self, ends_at: Option<Monotonic>) -> Result<(), Ended> {
        // The reader of a dump may build an index or commit for an hour before it goes on.
        self.flush_within(ends_at, None).await?;
        self.answer.start = 0;
        Ok(())
    }

    async fn receive_copy(
        &mut self,
        session: &mut Session,
        ends_at: Option<Monotonic>,
    ) -> Result<(), Ended> {
        let termination = self.registration.termination.clone();
        let cancelled = self.registration.cancelled.clone();
        let host = Arc::clone(&self.host);
        let received = tokio::select! {
            biased;
            () = termination.told() => return Err(self.terminate().await),
            () = cancelled.notified() => return Ok(()),
            () = passed(&*host, ends_at) => return Ok(()),
            received = self.receive(message_bytes_max(&self.shared.budget)) => received?,
        };
        let Some(received) = received else {
            return Err(Ended("the client left during a COPY".to_owned()));
        };
        match received.message {
            FrontendMessage::CopyData(data) => {
                session.copy_data(self.reader.more_copy_data(data));
            }
            FrontendMessage::CopyDone => session.copy_done(),
            FrontendMessage::CopyFail(reason) => session.copy_fail(&reason),
            // Clients of the extended protocol send these before they know of the COPY.
            FrontendMessage::Flush | FrontendMessage::Sync => {}
            _ => {
                let why = "unexpected message type during COPY from stdin";
                return Err(self.dismiss(state::PROTOCOL_VIOLATION, why).await);
            }
        }
        Ok(())
    }

    fn check_right(&self, right: Right) -> Result<(), Error> {
        match right {
            Right::Read => self.check_access(PermissionKind::Read),
            Right::Write => self.check_access(PermissionKind::Write),
            Right::WriteAllDatabases => self.check_access_to(None, PermissionKind::Write),
        }
    }

    async fn change_accounts(&mut self, changes: Vec<sql::AccountChange>) -> Result<(), Error> {
        for change in changes {
            if let Err(error) = self.shared.accounts.apply(&self.node, &self.user, &change).await {
                let action = "change the users of the committed roles";
                self.actor().administered(action, Outcome::Unknown, &error.message);
                return Err(error);
            }
            // A new password ends the user's other sessions, but not the one that has set it.
            if matches!(change, sql::AccountChange::SetPassword { name, .. } if name == self.user) {
                let accounts = self.node.accounts();
                self.set_caller(self.caller.as_ref().map(|caller| accounts.renewed(caller)));
            }
        }
        Ok(())
    }

    async fn ask_other_nodes(&mut self, request: &sql::StatisticsRequest) -> sql::OtherNodes {
        crate::statistics_call::ask_others(&self.node, request).await
    }

    fn budget_room(&self) -> Option<u64> {
        self.node.budget_room(NAME, Some(&self.database))
    }

    fn check_growth(&self, bytes: u64) -> Result<(), Error> {
        self.node.check_growth(NAME, Some(&self.database), bytes).map_err(budget_error)
    }

    fn report_destructive(&self, began: WallTime, operation: &str, certainty: Certainty) {
        self.node.report_destructive(began, &self.actor(), operation, outcome_of(certainty));
    }

    fn report_administrative(&self, operation: &str, certainty: Certainty) {
        self.actor().administered(operation, outcome_of(certainty), "");
    }

    async fn interrupted(&mut self, interrupter: &Interrupter) {
        tokio::select! {
            biased;
            () = self.registration.cancelled.notified() => {}
            () = left(&mut self.reader, &mut self.stream, &mut self.left_at) => {
                interrupter.interrupt(Interrupt::Cancelled);
            }
        }
    }

    fn cluster_activity(&self) -> impl Future<Output = sql::ClusterActivity> + Send {
        crate::session_calls::collect(&self.node, &self.shared)
    }

    fn show_waiting(&self, waits: bool) {
        self.registration.show(|shown| shown.iter_mut().for_each(|shown| shown.waits = waits));
    }
}

fn outcome_of(certainty: Certainty) -> Outcome {
    match certainty {
        Certainty::Committed => Outcome::Ok,
        Certainty::Unknown => Outcome::Unknown,
    }
}
