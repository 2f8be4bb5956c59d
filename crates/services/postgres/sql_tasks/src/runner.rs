//! Answers the requests of one client: lets its session work, and gives it what it needs.
//!
//! A transaction that fails because another one came first is retried here, if the client cannot
//! tell the difference. Futures that few requests need are boxed: each message of a client makes a
//! request's future, with room for its largest part, and copies it several times. Not here: needs
//! (`needs`), commits (`commits`), waits for locks (`waits`), and runs in stale snapshots
//! (`guesses`).

mod commit_order;
mod commits;
mod growth;
mod guesses;
mod guests;
mod large_commits;
mod needs;
mod past;
mod placement;
mod prepared;
mod sequences;
mod slots;
mod transaction_ids;
mod waits;

use crate::client::{Apart, Client, Length, Right, Turn};
use crate::gateway::{Gateway, Report};
use crate::history::{self, Asked, History};
use crate::limits::{FREED_LOCKS, HISTORY_BYTES_MAX, RETRIES_MAX};
use crate::shared_locks::{SessionLocks, SharedLocks};
use crate::table_answers::NoSnapshot;
use clocks::{LogIndex, Monotonic};
use commits::{Commits, Sender};
use mutants::{Bug, planted};
pub use slots::slot_error;
use sql::limits::SHORT_TURN;
use sql::{
    Answer, Error, Interrupt, Interrupter, Locks, Need, Request, Session, Timeout,
    TransactionStatus, WaitTerms, state,
};
use sql_rows::Timestamp;
use sql_transactions::RowSnapshot;
use std::sync::OnceLock;
use std::sync::{Arc, Weak};
use table_tasks::limits::SNAPSHOT_LIFE;
use table_tasks::{
    ClusterSnapshot, LastWaitReason, LocalGroup, SnapshotUse, Tables, without_waiting,
};
use table_tasks::{Database, Groups, HeldId};
use tasks::SharedHost;
use tasks::join::first_of;
pub use waits::passed;

/// The session after a request. The client has its answer but for the error.
pub struct Answered {
    pub session: Box<Session>,
    pub result: Result<(), Box<Error>>,
}

/// Runs one session. If one of its futures is dropped, the session has to end.
pub struct SessionRunner {
    host: SharedHost,
    tables: Arc<Tables>,
    locks: Arc<SharedLocks>,
    /// Of the session; unique in the cluster.
    number: u64,
    /// Known once the session has opened it.
    database: Arc<OnceLock<Arc<Database>>>,
    history: History,
    commits: Commits,
    wait_reason: LastWaitReason,
    /// The rows that the open transaction reads.
    snapshot: Option<Arc<ClusterSnapshot>>,
    /// Those of its earlier statements, in which cursors may read on.
    earlier_snapshots: Vec<Weak<ClusterSnapshot>>,
    /// Has the versions kept that the open transaction needs.
    snapshot_use: SnapshotUse,
    /// When the session has sent a notification.
    notified: Option<Timestamp>,
    /// The client has got the answers before, and gets nothing now.
    is_retrying: bool,
    /// That of the session, from its first request on.
    interrupter: Interrupter,
    running: Running,
    /// Set if its client is connected to another node.
    guest: Option<guests::Guest>,
    placement: placement::Placement,
    /// The id of the open transaction, with the session's own number for that transaction.
    transaction_id: Option<(i64, HeldId)>,
    slots: slots::SessionSlots,
}

/// The request that the session works on.
#[derive(Default)]
struct Running {
    /// When its statement takes too long.
    ends_at: Option<Monotonic>,
    /// When it has begun to wait for a lock.
    waiting_since: Option<Monotonic>,
    /// Of the need that is being supplied.
    terms: WaitTerms,
    /// It takes long or waits in place, and so works on a thread of its own.
    thread: Option<Length>,
    /// The client has a part of the answer.
    is_sent: bool,
    /// Why it may not read. The client is told this in the place of the session's error.
    denied: Option<Error>,
    /// Keeps a stale snapshot readable for one turn.
    stale: Option<LocalGroup>,
    /// It came with the last locks, and serves a snapshot that the next turn asks for.
    read_index: Option<LogIndex>,
    /// The timestamp of the last snapshot that was opened for it.
    read_at: Option<Timestamp>,
}

impl SessionRunner {
    /// `number` is random, and the one of the session's login.
    pub fn new(
        host: SharedHost,
        tables: Arc<Tables>,
        locks: Arc<SharedLocks>,
        number: u64,
    ) -> SessionRunner {
        SessionRunner {
            commits: Commits::new(&host),
            snapshot_use: SnapshotUse::new(&tables, number),
            host,
            tables,
            locks,
            number,
            database: Arc::default(),
            history: History::default(),
            wait_reason: LastWaitReason::default(),
            snapshot: None,
            earlier_snapshots: Vec::new(),
            notified: None,
            is_retrying: false,
            interrupter: Interrupter::default(),
            running: Running::default(),
            guest: None,
            placement: placement::Placement::default(),
            transaction_id: None,
            slots: slots::SessionSlots::default(),
        }
    }

    /// For [`Session::new`]. All locks of the session end when this is dropped.
    pub fn session_locks(&self) -> Arc<dyn Locks> {
        Arc::new(SessionLocks {
            session: self.number,
            database: Arc::clone(&self.database),
            shared: Arc::clone(&self.locks),
            host: Arc::clone(&self.host),
            tables: Arc::clone(&self.tables),
        })
    }

    /// Opens the database of a new session. `now` is in microseconds since 1970.
    ///
    /// # Errors
    /// The client's connection ends.
    pub async fn connect<C: Client>(
        &mut self,
        client: &mut C,
        session: Box<Session>,
        now: i64,
    ) -> Result<Answered, C::Ended> {
        self.open(client, session, Request::Connect, now).await
    }

    /// The same for a session that was [restored](Session::restore).
    ///
    /// # Errors
    /// The client's connection ends.
    pub async fn resume<C: Client>(
        &mut self,
        client: &mut C,
        session: Box<Session>,
        now: i64,
    ) -> Result<Answered, C::Ended> {
        let mut opened = self.open(client, session, Request::Resume, now).await?;
        opened.session.enter_saved_block();
        Ok(opened)
    }

    /// The gateway for a session that runs at its client's node, if it has to move now.
    pub fn gateway(&self, session: &Session) -> Option<Gateway> {
        let group = self.wanted_group(session)?;
        let leader = self.host.leader(group).filter(|leader| *leader != self.host.member())?;
        let is_idle =
            session.transaction_status() == TransactionStatus::Idle && !session.awaits_sync();
        (is_idle && !session.is_pinned())
            .then(|| Gateway::new(session.checkpoint(), Some(group), leader))
    }

    /// What the gateway of a session has to know after a request.
    pub fn report(&self, session: &mut Session) -> Report {
        Report {
            status: session.transaction_status(),
            is_pinned: session.is_pinned(),
            group: self.wanted_group(session),
            changes: session.checkpoint_changes(),
        }
    }

    /// Runs the request by which a session opens its database.
    pub(crate) async fn open<C: Client>(
        &mut self,
        client: &mut C,
        session: Box<Session>,
        request: Request,
        now: i64,
    ) -> Result<Answered, C::Ended> {
        let Answered { session, mut result } = self.run(client, session, request, now).await?;
        if result.is_ok() {
            let number = session.database_number();
            self.locks.open_session(self.number, number);
            match self.tables.open_database(&self.host, self.number, number).await {
                Ok(database) => _ = self.database.set(database),
                Err(why) => result = Err(Error::new(state::IO_ERROR, why).into()),
            }
        }
        Ok(Answered { session, result })
    }

    fn database(&self) -> Option<&Database> {
        self.database.get().map(Arc::as_ref)
    }

    /// Answers a request that came at `now`, in microseconds since 1970.
    ///
    /// # Errors
    /// The client's connection ends.
    pub async fn answer<C: Client>(
        &mut self,
        client: &mut C,
        mut session: Box<Session>,
        request: Request,
        now: i64,
    ) -> Result<Answered, C::Ended> {
        session.set_write_refusal(
            client.check_right(Right::Write.left_by(session.has_sql_privileges())).err(),
        );
        if history::weight(&request) > HISTORY_BYTES_MAX {
            self.history.spoil();
        }
        if self.history.whole().is_some_and(<[Asked]>::is_empty) {
            session.begin_history();
        }
        let is_query = matches!(request, Request::Query { .. });
        let ends_implicit = is_query || matches!(request.parts().last(), Some(Request::Sync));
        let copy = (is_query && self.history.whole().is_some()).then(|| request.clone());
        self.allow_redirect(client.accepts_redirect());
        let Answered { mut session, mut result } = self.run(client, session, request, now).await?;
        self.placement.may_redirect = false;
        if self.is_redirected() {
            client.discard_answer();
            self.end_commits();
            self.history.clear();
            return Ok(Answered { session, result });
        }
        let again = copy.or(session.take_answered());
        let mut retries = 0;
        while let (Err(error), Some(request)) = (&result, &again)
            && error.code == state::SERIALIZATION_FAILURE
            && retries < RETRIES_MAX
            && !self.running.is_sent
            && self.history.whole().is_some()
            && session.is_retryable()
            // A block that waits for its ROLLBACK is the client's to end.
            && session.transaction_status() == TransactionStatus::Idle
        {
            retries += 1;
            client.discard_answer();
            let (after, is_same) = Box::pin(self.replay_history(client, session)).await?;
            session = after;
            if !is_same {
                break;
            }
            let retried = Box::pin(self.run(client, session, request.clone(), now));
            Answered { session, result } = retried.await?;
        }
        if retries > 0 || result.is_err() {
            session.end_retry(result.is_ok());
            session.take_answered();
        }
        self.end_commits();
        self.end_use_of_ids(&mut session).await;
        self.remember(client, (&session, &result), (again, now), ends_implicit);
        Ok(Answered { session, result })
    }

    /// Adds a request that has ended to the history of its transaction.
    fn remember(
        &mut self,
        client: &mut impl Client,
        (session, result): (&Session, &Result<(), Box<Error>>),
        (again, now): (Option<Request>, i64),
        ends_implicit: bool,
    ) {
        let is_retryable = match result {
            Ok(()) => true,
            // The client may go on from a savepoint. What was cancelled might never end.
            Err(error) => {
                session.transaction_status() == TransactionStatus::Failed
                    && error.code != state::QUERY_CANCELED
            }
        };
        let is_idle = session.transaction_status() == TransactionStatus::Idle;
        match again {
            // No later request belongs to its transaction, so its answer needs no hash.
            _ if ends_implicit && is_idle && !session.awaits_sync() => self.history.clear(),
            Some(request) if is_retryable => {
                let error = result.as_ref().err().map(Box::as_ref);
                self.history.note(request, now, || client.hash_answer(error));
            }
            _ => self.history.spoil(),
        }
    }

    /// Must come before the client is told that it can send its next query. It may then tell others
    /// that they can have a lock.
    pub async fn get_ready(&mut self, status: TransactionStatus) {
        if status == TransactionStatus::Idle {
            self.history.clear();
        }
        self.freed_locks().await;
    }

    /// The rows that the open transaction and its cursors read.
    pub fn snapshots(&self) -> Vec<Arc<ClusterSnapshot>> {
        self.earlier_snapshots
            .iter()
            .filter_map(Weak::upgrade)
            .chain(self.snapshot.clone())
            .collect()
    }

    /// A session that waits for its client between transactions holds no snapshot.
    pub fn drop_snapshot(&mut self) {
        self.note_touched();
        self.snapshot = None;
    }

    /// When the session has last sent a notification, if it has since the last call.
    pub fn take_notified(&mut self) -> Option<Timestamp> {
        self.notified.take()
    }

    /// Waits until the leader knows which locks the session has freed, or for a while.
    async fn freed_locks(&self) {
        if self.tables.is_freeing(self.number) {
            first_of(self.tables.freed(self.number), self.host.pause(FREED_LOCKS)).await;
        }
    }

    /// Runs the open transaction again from its beginning, up to the request that has failed.
    /// Returns whether the client would have got the same answers.
    async fn replay_history<C: Client>(
        &mut self,
        client: &mut C,
        mut session: Box<Session>,
    ) -> Result<(Box<Session>, bool), C::Ended> {
        let Some(asked) = self.history.whole().map(<[Asked]>::to_vec) else {
            return Ok((session, false));
        };
        self.is_retrying = true;
        if self.commits.take_deadlock() {
            session.free_kept_locks();
        }
        session.prepare_retry();
        let mut is_same = true;
        for Asked { request, now, answer } in asked {
            let retried = self.run(client, session, request, now).await?;
            session = retried.session;
            is_same = answer == client.hash_answer(retried.result.err().as_deref());
            client.discard_answer();
            if !is_same {
                let undo = Request::Query { text: "rollback".to_owned() };
                session = self.run(client, session, undo, now).await?.session;
                client.discard_answer();
                break;
            }
        }
        self.is_retrying = false;
        Ok((session, is_same))
    }

    /// Runs a request once.
    async fn run<C: Client>(
        &mut self,
        client: &mut C,
        mut session: Box<Session>,
        request: Request,
        mut now: i64,
    ) -> Result<Answered, C::Ended> {
        client.begin_answer(session.transaction_status()).await?;
        self.start(client, &mut session, request);
        let mut replaced = None;
        if self.running.denied.is_none()
            && session.expects_snapshot()
            && !(session.expects_guess() && self.gains_by_guess())
        {
            replaced.clone_from(&self.snapshot);
            self.running.terms.accepts_narrow = self.is_routed() && session.expects_narrow();
            let snapshot = match &replaced {
                Some(old) if planted(Bug::ViewBeforeRequest) => old.clone(),
                _ => self.new_snapshot(client, Sender::Transaction).await,
            };
            session.offer_snapshot(snapshot);
        }
        loop {
            self.check_time();
            let (after, turn) = self.turn(client, session, now).await?;
            session = after;
            // Not within the turn, where the session's account would gain the engine's buffers.
            drop((replaced.take(), self.running.stale.take()));
            if !matches!(turn, Turn::Need(Need::Snapshot)) {
                self.running.read_index = None;
            }
            self.snapshot_use.set(&*self.host, session.oldest_snapshot());
            self.snapshot_use.set_frees_space(session.frees_space());
            self.release_tables(&mut session).await;
            if matches!(turn, Turn::Need(Need::NextTransaction)) {
                now = (now + 1).max(self.host.wall_ms().saturating_mul(1000));
            }
            match turn {
                Turn::Need(need) if self.redirects(&mut session, &need) => {
                    return Ok(Answered { session, result: Ok(()) });
                }
                Turn::Need(need) => self.supply(client, &mut session, need).await?,
                Turn::Output => Box::pin(self.pass_on(client)).await?,
                Turn::Done => return Ok(Answered { session, result: Ok(()) }),
                Turn::Failed(error) => {
                    let error = self.running.denied.take().map_or(error, Box::new);
                    return Ok(Answered { session, result: Err(error) });
                }
            }
        }
    }

    /// Begins a request. Without the right to read, the session ends it.
    fn start(&mut self, client: &impl Client, session: &mut Session, request: Request) {
        let ends_at = self.deadline(session);
        // The rows of a held cursor need nothing from the host.
        let runs = |part| matches!(part, &Request::Query { .. } | &Request::Execute { .. });
        let is_statement = request.parts().iter().any(runs);
        session.start(request);
        self.interrupter = session.interrupter();
        let denied = is_statement.then(|| client.check_right(Right::Read).err()).flatten();
        if denied.is_some() {
            self.interrupter.interrupt(Interrupt::Cancelled);
        }
        self.running = Running { ends_at, denied, ..Running::default() };
        self.running.terms.needs_all_groups = session.needs_all_groups();
    }

    /// Checks what the session's own privileges leave to the host, for the need at hand.
    fn check_right(&self, client: &impl Client, right: Right) -> Result<(), Error> {
        client.check_right(right.left_by(self.running.terms.has_sql_privileges))
    }

    /// When a statement that begins now takes too long.
    fn deadline(&self, session: &Session) -> Option<Monotonic> {
        session.timeout(Timeout::Statement).map(|limit| self.host.now().after(limit))
    }

    /// Interrupts a statement that takes too long.
    fn check_time(&self) {
        if self.running.ends_at.is_some_and(|ends_at| ends_at <= self.host.now()) {
            self.interrupter.interrupt(Interrupt::TimedOut);
        }
    }

    /// Lets the session work until it needs something. Short turns run on the caller's thread.
    async fn turn<C: Client>(
        &mut self,
        client: &mut C,
        mut session: Box<Session>,
        now: i64,
    ) -> Result<(Box<Session>, Turn), C::Ended> {
        if let Some(length) = self.running.thread {
            let turn;
            (session, turn) = Box::pin(self.turn_apart(client, session, length, now)).await?;
            if let Some(turn) = turn {
                return Ok((session, turn));
            }
        }
        session.begin_turn(Some(SHORT_TURN));
        let (turn, _) = without_waiting(|| client.take_turn(&mut session, now));
        session.end_turn();
        // A short statement soon finds a moment between two changes.
        session.take_write_conflicts();
        Ok((session, turn))
    }

    /// Supplies what the session waits for in place, until its turn ends.
    async fn turn_apart<C: Client>(
        &mut self,
        client: &mut C,
        session: Box<Session>,
        mut length: Length,
        now: i64,
    ) -> Result<(Box<Session>, Option<Turn>), C::Ended> {
        let mut stop = client.take_turn_apart(session, length, self.running.ends_at, now).await?;
        loop {
            match stop {
                Apart::Waits(wait) => {
                    let answer = self.supply_in_place(client, wait).await?;
                    length = self.running.thread.unwrap_or(length);
                    stop = client.resume_turn(answer, length, self.running.ends_at).await?;
                }
                Apart::Ended(mut session, turn) => {
                    let write_conflicts = session.take_write_conflicts();
                    if length == Length::Long && !write_conflicts.is_empty() {
                        self.commits.attempts.on_write_conflicts(&write_conflicts);
                    }
                    return Ok((session, turn));
                }
            }
        }
    }

    /// Sends what there is of a long answer.
    async fn pass_on<C: Client>(&mut self, client: &mut C) -> Result<(), C::Ended> {
        client.hash_answer(None);
        if self.is_retrying {
            client.discard_answer();
            return Ok(());
        }
        // A client that takes its time keeps no snapshots of the engine.
        let rest = async {
            self.host.pause(SNAPSHOT_LIFE).await;
            self.snapshots().iter().for_each(|snapshot| snapshot.rest());
            std::future::pending().await
        };
        first_of(client.send_answer(self.running.ends_at), rest).await?;
        if self.running.is_sent {
            self.running.thread = Some(Length::Long);
        }
        self.running.is_sent = true;
        Ok(())
    }

    /// The session gets no rows if its user has lost the right to read.
    async fn new_snapshot(
        &mut self,
        client: &mut impl Client,
        sender: Sender,
    ) -> Arc<dyn RowSnapshot> {
        let attempts = self.commits.attempts_of(sender);
        self.tables.reserve(&self.host, &attempts).await;
        let groups = self.groups_to_read(sender);
        self.note_barrier(groups);
        // The snapshot has to follow a reservation, too.
        let granted = match self
            .running
            .read_index
            .take()
            .filter(|_| !attempts.are_used() && groups == Groups::Home)
        {
            Some(index) => {
                Box::pin(self.tables.read_from(
                    &self.host,
                    (self.database(), index),
                    &self.wait_reason,
                ))
                .await
            }
            None => None,
        };
        let rows = match granted {
            Some(snapshot) => Ok(Arc::new(snapshot)),
            None => {
                self.tables.read_for(&self.host, self.database(), groups, &self.wait_reason).await
            }
        };
        match (client.check_right(Right::Read), rows) {
            (Ok(()), Ok(snapshot)) => {
                self.running.read_at = Some(snapshot.timestamp());
                // The transaction reads on in its own snapshot, which may be narrow.
                let is_beside = sender == Sender::Autonomous
                    && self.snapshot.as_ref().is_some_and(|own| own.is_narrow());
                if is_beside {
                    return snapshot;
                }
                let earlier = self.snapshot.replace(Arc::clone(&snapshot));
                earlier.iter().for_each(|earlier| earlier.note_replaced());
                self.earlier_snapshots.retain(|earlier| earlier.strong_count() > 0);
                self.earlier_snapshots.extend(earlier.as_ref().map(Arc::downgrade));
                snapshot
            }
            (Ok(()), Err(why)) => Arc::new(NoSnapshot(why)),
            (Err(error), _) => {
                Arc::new(NoSnapshot(self.running.denied.insert(error).message.clone()))
            }
        }
    }

    async fn import_snapshot(&mut self, client: &mut impl Client, at: Timestamp) -> Answer {
        // Another run would read the same rows, and lose again.
        self.history.spoil();
        let snapshot = self.tables.read_at(&self.host, at, &self.wait_reason).await;
        let snapshot = snapshot.map_err(|why| Error::new(state::IO_ERROR, why));
        let snapshot =
            client.check_right(Right::Read).and(snapshot).map(|snapshot| snapshot.map(Arc::new));
        if let Ok(Some(snapshot)) = &snapshot {
            self.snapshot = Some(Arc::clone(snapshot));
            self.snapshot_use.import(&*self.host, at).await;
        }
        Answer::ImportedSnapshot(Box::new(snapshot.map(|found| found.map(|found| found as _))))
    }
}
