//! One client's connection, from its login on: messages come in, and answers go out in their order.
//!
//! Invariants: after an error in the extended protocol, everything up to the next Sync is skipped.
//! Answers reach the client when it waits for them: after a query, Sync, Flush or an error.

mod answer;
mod batch;
mod idle_timeout;
mod login;
mod moves;
mod peer;
mod rare_event;
mod redirects;
mod relay;
mod replication;
mod statements;
mod turns;
mod waiting;

use crate::cancellation::{Registration, Sessions};
use crate::front_end::Shared;
use crate::limits::{
    KEPT_BYTES, LEFT_CLIENT, LOGIN_TIMEOUT, OWN_NOTIFICATIONS, SHUTDOWN_GRACE, STALLED_CLIENT,
    STOPPED_CLIENT,
};
use crate::message_reader::{MessageReader, ReadError, Received};
use crate::notifications::Inbox;
use crate::turn_apart::TurnApart;
use crate::wire::backend;
use crate::wire::frontend::{FrontendMessage, Malformed};
use crate::wire::startup_packet::Startup;
use answer::Answer;
use bytes::BytesMut;
use clocks::Monotonic;
use idle_timeout::IdleTimeout;
use keyspace::command::PermissionKind;
use moves::Returned;
use node::{Access, NodeHandle, SecureStream, TraceParent};
use rare_event::RareEvent;
use relay::Relay;
use sql::{Error, Request, Session, SqlState, TransactionStatus, state};
use sql_tasks::SessionList;
use sql_tasks::{SessionRunner, passed};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use store::Caller;
use tasks::SharedHost;
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, sleep, timeout};
pub(crate) use turns::now_micros;

/// Why a connection ends. The client was told, if it still listens.
#[derive(Debug)]
pub(crate) struct Ended(pub(crate) String);

impl From<io::Error> for Ended {
    fn from(error: io::Error) -> Ended {
        Ended(error.to_string())
    }
}

pub(crate) struct Connection {
    node: NodeHandle,
    /// The same, for tasks.
    host: SharedHost,
    shared: Arc<Shared>,
    stream: SecureStream,
    /// The client's address, unless another node relays the session.
    from: Option<SocketAddr>,
    /// The channel binding of its TLS handshake, until the login.
    end_point: Option<Arc<[u8]>>,
    reader: MessageReader,
    out: BytesMut,
    registration: Registration,
    caller: Option<Caller>,
    /// The session's copy of `caller`.
    shared_caller: Arc<std::sync::Mutex<Option<Caller>>>,
    /// It has no permission of the cluster on its database, so the session has checked CONNECT. As
    /// in PostgreSQL, that holds until it ends.
    connects_by_privilege: bool,
    /// Long statements are counted for this name.
    counted_as: Arc<str>,
    user: String,
    database: String,
    /// What the client was not told yet of what it listens to.
    inbox: Arc<Inbox>,
    answer: Answer,
    /// The turn whose statement waits in place.
    waiting_turn: Option<TurnApart>,
    /// The request was stopped while it waited for a thread. The same reason does not stop it
    /// again.
    was_stopped: bool,
    /// When the client was found to have left.
    left_at: Option<Instant>,
    /// The caller's trace, as the statement that came last names it.
    trace_parent: Option<TraceParent>,
    /// Set if the stream leads to a gateway, and not to the client.
    guest: Option<moves::Guest>,
    move_pause: Option<moves::MovePause>,
    dormant: Option<Box<redirects::Dormant>>,
}

/// Where a session goes on.
enum Next {
    Here(Box<Returned>),
    Away(Box<Relay>),
    /// Its client has left.
    Left,
}

impl Connection {
    pub(crate) fn new(
        node: NodeHandle,
        shared: Arc<Shared>,
        stream: SecureStream,
        from: Option<SocketAddr>,
    ) -> Result<Connection, Ended> {
        let (secret, number) = (node::random_bytes()?, node::random_bytes()?);
        let number = u64::from_be_bytes(number);
        let registration = Sessions::register(&shared.sessions, secret, number);
        let reader = MessageReader::new(Arc::clone(&shared.budget));
        let host: SharedHost = Arc::new(node.clone());
        Ok(Connection {
            node,
            host,
            shared,
            stream,
            from,
            end_point: None,
            reader,
            out: BytesMut::new(),
            registration,
            caller: None,
            shared_caller: Arc::default(),
            connects_by_privilege: false,
            counted_as: Arc::from(""),
            user: String::new(),
            database: String::new(),
            inbox: Arc::default(),
            answer: Answer::default(),
            waiting_turn: None,
            was_stopped: false,
            left_at: None,
            trace_parent: None,
            guest: None,
            move_pause: None,
            dormant: None,
        })
    }

    pub(crate) fn with_end_point(self, end_point: Option<Arc<[u8]>>) -> Connection {
        Connection { end_point, ..self }
    }

    /// Serves the client until it leaves. `certified` is the user of its TLS certificate.
    pub(crate) async fn serve(
        &mut self,
        startup: Startup,
        certified: Option<String>,
    ) -> Result<(), Ended> {
        let mut runner = self.new_runner();
        let logging_in = timeout(LOGIN_TIMEOUT, self.log_in(&mut runner, startup, certified)).await;
        let session = logging_in.map_err(|_| Ended("the login took too long".to_owned()))??;
        self.serve_session(Returned { runner, session, skips_to_sync: false }).await
    }

    fn new_runner(&self) -> SessionRunner {
        let (tables, locks) = (Arc::clone(&self.shared.tables), Arc::clone(&self.shared.locks));
        SessionRunner::new(Arc::clone(&self.host), tables, locks, self.registration.number)
    }

    /// Runs a session here or at other nodes, until its client leaves.
    async fn serve_session(&mut self, here: Returned) -> Result<(), Ended> {
        let grace = RareEvent::new(grace(self.node.clone()));
        let served = async {
            let mut next = Next::Here(Box::new(here));
            loop {
                next = match next {
                    Next::Here(here) => self.messages(here).await?,
                    Next::Away(relay) => Box::pin(self.relay(relay)).await?,
                    Next::Left => return Ok(()),
                };
            }
        };
        tokio::select! {
            biased;
            () = grace => Err(Ended("the node stops".to_owned())),
            served = served => served,
        }
    }

    /// The address of the client, also if another node relays its session.
    fn client(&self) -> Option<SocketAddr> {
        self.guest.as_ref().map_or(self.from, |guest| guest.client)
    }

    /// Tells the client that the connection ends, and why.
    pub(crate) async fn dismiss(&mut self, code: SqlState, why: &str) -> Ended {
        let error = Error::new(code, why);
        self.audit_dismissal(&error);
        self.put_dismissal(&error);
        drop(Box::pin(self.flush()).await);
        Ended(why.to_owned())
    }

    async fn receive(&mut self, most: usize) -> Result<Option<Received>, Ended> {
        match self.reader.next(&mut self.stream, most).await {
            Ok(received) => Ok(received),
            Err(ReadError::Lost(error)) => Err(error.into()),
            Err(ReadError::Malformed(Malformed(why))) => {
                Err(self.dismiss(state::PROTOCOL_VIOLATION, why).await)
            }
        }
    }

    /// Answers messages for as long as the session runs at this node.
    async fn messages(&mut self, here: Box<Returned>) -> Result<Next, Ended> {
        let Returned { runner: mut own_runner, session, mut skips_to_sync } = *here;
        // The session ends before its runner.
        let (runner, mut session) = (&mut own_runner, session);
        let (mut alarms, mut is_ready) = (self.alarms(), !skips_to_sync);
        let (mut has_synced, mut has_bound) = (false, false);
        loop {
            has_bound &= !is_ready;
            if std::mem::take(&mut is_ready)
                && let Some(relay) = self.try_to_move(runner, &mut session).await
            {
                return Ok(Next::Away(relay));
            }
            self.reader.begin_request(runner.is_routed());
            let Some(received) =
                self.next_message(runner, IdleTimeout::of(&session), &mut alarms).await?
            else {
                Box::pin(self.report_last_changes(runner, &mut session)).await;
                return Ok(Next::Left);
            };
            is_ready = matches!(received.message, FrontendMessage::Sync)
                || (matches!(received.message, FrontendMessage::Whole(_)) && !skips_to_sync);
            let is_synced = std::mem::take(&mut has_synced);
            match received.message {
                FrontendMessage::Terminate => {
                    return Box::pin(self.report_end()).await.map(|()| Next::Left);
                }
                FrontendMessage::Sync => {
                    skips_to_sync = false;
                    if !is_synced {
                        session = self.answer(runner, session, Request::Sync).await?.0;
                    }
                    self.ready(runner, &mut session).await?;
                }
                _ if skips_to_sync => {}
                FrontendMessage::Whole(request) => {
                    session = self.answer(runner, session, request).await?.0;
                    if let Some(stream) = runner.take_stream() {
                        session = Box::pin(self.send_stream(runner, session, stream)).await?;
                    }
                    if !runner.is_redirected() {
                        self.ready(runner, &mut session).await?;
                    }
                }
                FrontendMessage::Extended(mut request) => {
                    // A large message gives its memory back before its statement runs.
                    if received.memory.is_none() {
                        request = batch::gather(request, &mut self.reader, &session);
                    }
                    has_bound |= request.parts().iter().any(uses_portal);
                    let syncs = matches!(request.parts().last(), Some(Request::Sync));
                    let (after, is_done) = self.answer(runner, session, request).await?;
                    (has_synced, session) = (syncs && is_done && !after.awaits_sync(), after);
                    self.report_changes(runner, &mut session);
                    if !is_done {
                        skips_to_sync = true;
                        self.flush().await?;
                    }
                }
                FrontendMessage::Flush if has_bound => self.flush().await?,
                other => Box::pin(self.answer_rare(runner, &mut session, other)).await?,
            }
            if let Some(redirect) = runner.take_redirect() {
                let here = Returned { session, runner: own_runner, skips_to_sync };
                return Box::pin(self.redirect(here, redirect)).await;
            }
        }
    }

    async fn answer_rare(
        &mut self,
        runner: &mut SessionRunner,
        session: &mut Session,
        message: FrontendMessage,
    ) -> Result<(), Ended> {
        match message {
            FrontendMessage::Flush => self.flush_prepared(runner, session).await,
            FrontendMessage::Password(_) => {
                let why = "a password was sent after the login";
                Err(self.dismiss(state::PROTOCOL_VIOLATION, why).await)
            }
            // The rest of a COPY that has failed.
            _ => Ok(()),
        }
    }

    /// The client's turn has come.
    async fn ready(
        &mut self,
        runner: &mut SessionRunner,
        session: &mut Session,
    ) -> Result<(), Ended> {
        let status = session.transaction_status();
        if status == TransactionStatus::Idle {
            if self.inbox.is_in_use() {
                let Shared { notifications, tables, sessions, .. } = &*self.shared;
                let lost = notifications.catch_up(self.registration.number, &*self.host, tables);
                lost.await.into_iter().for_each(|session| sessions.end(session));
            }
            self.put_notifications(runner).await?;
        }
        runner.get_ready(status).await;
        self.show_rest(status);
        self.put_ready(runner, session);
        self.flush().await
    }

    /// Between transactions, the client is told what it listens to, as long as it has the right to
    /// read.
    async fn put_notifications(&mut self, runner: &mut SessionRunner) -> Result<(), Ended> {
        if let Some(at) = runner.take_notified() {
            // The client expects its own ones with the answer.
            let passed = self.shared.notifications.passed(self.registration.number, at);
            let _ = Box::pin(timeout(OWN_NOTIFICATIONS, passed)).await;
        }
        let notifications = self.inbox.take();
        if notifications.is_empty() {
            return Ok(());
        }
        if let Err(error) = self.check_access(PermissionKind::Read) {
            return Err(self.dismiss(error.code, &error.message).await);
        }
        notifications.iter().for_each(|one| backend::put_notification(&mut self.out, one));
        Ok(())
    }

    async fn terminate(&mut self) -> Ended {
        let why = "terminating connection due to administrator command";
        self.dismiss(state::ADMIN_SHUTDOWN, why).await
    }

    fn set_caller(&mut self, caller: Option<Caller>) {
        let shared = self.shared_caller.lock();
        shared.unwrap_or_else(std::sync::PoisonError::into_inner).clone_from(&caller);
        self.caller = caller;
    }

    /// Whether the user was deleted, or its password changed, since it logged in.
    fn has_outdated_login(&self) -> bool {
        self.caller.is_some() && self.node.accounts().standing(self.caller.as_ref()).is_err()
    }

    /// Checks the permission on the session's database, as of now.
    fn check_access(&self, kind: PermissionKind) -> Result<(), Error> {
        if self.connects_by_privilege
            && kind == PermissionKind::Read
            && crate::accounts::is_logged_in(&self.node, self.caller.as_ref())
        {
            return Ok(());
        }
        self.check_access_to(Some(&self.database), kind)
    }

    /// `None` stands for all databases.
    fn check_access_to(&self, database: Option<&str>, kind: PermissionKind) -> Result<(), Error> {
        if !self.node.is_guarded() {
            return Ok(());
        }
        // Only a grant of `database:*` covers the empty name.
        let resource = format!("database:{}", database.unwrap_or_default());
        self.node.may_use(self.caller.as_ref(), &resource, kind).map_err(|_| {
            let database = database.unwrap_or("*");
            let message = format!("permission denied for database \"{database}\"");
            let hint = match self.node.accounts().standing(self.caller.as_ref()) {
                Ok(_) => {
                    format!("An administrator can grant database:{database} to a role of the user.")
                }
                Err(_) => "The user or its password has changed. Log in again.".to_owned(),
            };
            Error::new(state::INSUFFICIENT_PRIVILEGE, message).hint(hint)
        })
    }

    async fn flush(&mut self) -> Result<(), Ended> {
        self.flush_within(None, Some(STALLED_CLIENT)).await
    }

    /// Sends what there is. A client that takes none of it cannot prolong a session that is to end,
    /// nor a statement that was stopped or had to end at `ends_at`. `max_wait` limits all others.
    async fn flush_within(
        &mut self,
        ends_at: Option<Monotonic>,
        max_wait: Option<Duration>,
    ) -> Result<(), Ended> {
        if self.out.is_empty() {
            return Ok(());
        }
        // Mostly the socket takes all at once, and the timers are never made.
        let (registration, host) = (&self.registration, &self.host);
        let given_up =
            async { Box::pin(give_up_sending(registration, host, ends_at, max_wait)).await };
        let sent = async {
            self.stream.write_all(&self.out).await?;
            self.stream.flush().await
        };
        let is_sent = tokio::select! {
            biased;
            sent = sent => sent.map(|()| true)?,
            () = given_up => false,
        };
        if !is_sent {
            return Err(Ended("the client takes no answers".to_owned()));
        }
        self.out.clear();
        if self.out.capacity() > KEPT_BYTES {
            self.out = BytesMut::new();
        }
        Ok(())
    }
}

fn uses_portal(request: &Request) -> bool {
    matches!(request, Request::Bind { .. } | Request::Execute { .. })
}

/// Returns when a client has had enough time to take an answer.
async fn give_up_sending(
    Registration { termination, cancelled, .. }: &Registration,
    host: &SharedHost,
    ends_at: Option<Monotonic>,
    max_wait: Option<Duration>,
) {
    let terminated = async {
        termination.told().await;
        sleep(LEFT_CLIENT).await;
    };
    let stopped = async {
        tokio::select! {
            () = cancelled.notified() => {}
            () = passed(&**host, ends_at) => {}
        }
        sleep(STOPPED_CLIENT).await;
    };
    tokio::select! {
        () = terminated => {}
        () = stopped => {}
        () = sleep(max_wait.unwrap_or_default()), if max_wait.is_some() => {}
    }
}

/// Returns a moment after the node begins to stop.
async fn grace(node: NodeHandle) {
    node.stopping().await;
    tokio::time::sleep(SHUTDOWN_GRACE).await;
}
