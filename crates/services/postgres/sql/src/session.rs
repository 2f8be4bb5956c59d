//! Session: one client's statements, transaction and settings.
//!
//! Invariant: between two calls of [`Session::next`] nothing runs. A statement that ends the call
//! with a need has had no effect, and runs again from its beginning. One with effects waits within
//! the call, on a [`StatementThread`].

pub(crate) mod checkpoint;
mod commands;
mod commit;
mod explain;
mod exported_snapshot;
mod extended;
mod fast_path;
mod formats;
mod guesses;
pub(crate) mod named_statements;
mod own_thread;
mod past;
pub(crate) mod plan_cache;
pub(crate) mod portal;
pub(crate) mod prepared;
mod prepared_transactions;
mod procedure_run;
pub(crate) mod program_changes;
mod replication;
mod shapes;
mod shared_plans;
pub(crate) mod statement_cache;
mod statistics;
mod transaction_block;
pub(crate) mod withdrawal;

pub(crate) use commands::{answer, inner_plan, prepared_plan, run_named, run_shared};

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use memory::{Account, Share};
use sql_rows::Timestamp;
use sql_transactions::spill::Scratch;
use sql_transactions::{Progress, RowSnapshot};
use sql_types::error::Error;
use sql_types::work::{Interrupter, MemoryQueue};

use self::exported_snapshot::ImportedSnapshot;
use self::own_thread::OwnThread;
use self::plan_cache::PlanCache;
use self::portal::Portal;
use self::prepared::Prepared;
use self::statement_cache::StatementCache;
use self::statistics::RequestCounts;
use self::transaction_block::Block;
use crate::catalog::SharedCatalogs;
use crate::command::Command;
use crate::context::UNIX_EPOCH_MICROS;
use crate::context::{AutonomousTransaction, Clock, Context};
use crate::lazy::LazySet;
use crate::limits;
use crate::locks::Locks;
use crate::outcome::{Fail, Result};
use crate::outside::Outside;
use crate::settings::{Server, Settings, Timeout};
use crate::step::{
    Answer, CommitKind, Need, Outcome, Request, StatementThread, Step, TransactionStatus, WaitTerms,
};

/// Who a session belongs to. The host has checked it.
#[derive(Clone)]
pub struct Login {
    pub user: String,
    pub database: String,
    /// What `pg_backend_pid()` returns, and a cancel request names.
    pub process_id: i32,
    /// A number that no other session of the cluster has.
    pub session: u64,
    /// Random, and known to no client. UUIDs and salts follow from it.
    pub random_key: [u8; 16],
}

/// What is being answered.
enum Task {
    /// Statements that are not parsed yet.
    Text(String),
    Query {
        statements: VecDeque<Prepared>,
        portal: Option<Box<Portal>>,
    },
    Extended {
        request: Request,
        /// How many of its [parts](Request::parts) are answered.
        done: usize,
    },
}

/// What a COPY gets from the client.
enum CopyInput {
    Data(Bytes),
    Done,
    Failed(String),
}

pub struct Session {
    context: Context,
    shown: Arc<str>,
    request_counts: RequestCounts,
    /// The open transaction, whether BEGIN or a statement has opened it.
    block: Option<Block>,
    plans: PlanCache,
    /// The hashes of shapes whose statements need their literals.
    unshaped: LazySet<u64>,
    task: Option<Task>,
    /// The request of the extended protocol that has ended last.
    answered: Option<Request>,
    autonomous: Option<AutonomousTransaction>,
    /// Why the request has failed, until the host is told.
    failure: Option<Box<Error>>,
    /// Steps that are ready to be handed out.
    steps: VecDeque<Step>,
    /// The transaction was sent, and its outcome is not known yet. Only [`Session::commit`] may go
    /// on then.
    committing: bool,
    outcome: Option<Outcome>,
    copy_input: VecDeque<CopyInput>,
    /// The request has run a COPY FROM STDIN, which ignores a Sync that came before its data.
    has_copied_in: bool,
    attempts: u32,
    /// The query that runs has further statements.
    is_one_of_several: bool,
    /// The statement that runs builds indexes, in several transactions.
    index_build: Option<Box<commands::IndexBuild>>,
    /// The host's answer to [`Need::ImportedSnapshot`].
    imported: Option<Box<ImportedSnapshot>>,
    /// The same for [`Need::Past`].
    past_rows: Option<Box<Result<Option<crate::PastRows>, Error>>>,
    /// Its connection also takes the commands of replication.
    takes_replication: bool,
    /// The host has a deadline for the statement that runs.
    has_deadline: bool,
    /// The custom settings that existed when the last transaction began.
    placeholders_before: LazySet<String>,
    /// See [`Session::offer_snapshot`].
    offered_snapshot: Option<Arc<dyn RowSnapshot>>,
    /// What its gateway was told last, if it has one.
    reported: Option<Box<checkpoint::Reported>>,
    /// The block that has begun at another node, while the host's history begins within it.
    arrived_in: Option<Box<withdrawal::SavedBlock>>,
}

impl Session {
    /// `settings` are those that the client has asked for when it connected.
    pub fn new(
        login: &Login,
        settings: &[(String, String)],
        locks: Arc<dyn Locks>,
    ) -> Result<Self, Error> {
        let mut context = Context::new(login, locks);
        for (name, value) in settings {
            context.settings.set(name, value)?;
        }
        context.settings.keep_as_initial();
        Ok(Self {
            context,
            shown: Arc::from(""),
            request_counts: RequestCounts::default(),
            block: None,
            plans: PlanCache::default(),
            unshaped: LazySet::default(),
            task: None,
            answered: None,
            autonomous: None,
            failure: None,
            steps: VecDeque::new(),
            committing: false,
            outcome: None,
            copy_input: VecDeque::new(),
            has_copied_in: false,
            attempts: 0,
            is_one_of_several: false,
            index_build: None,
            imported: None,
            past_rows: None,
            takes_replication: false,
            has_deadline: false,
            placeholders_before: LazySet::default(),
            offered_snapshot: None,
            reported: None,
            arrived_in: None,
        })
    }

    /// Must precede the first request. `port` is the one that the client has reached.
    pub fn set_server(&mut self, server: Server, port: Option<u16>) {
        self.context.settings.server = server;
        port.into_iter().for_each(|port| self.context.settings.show_port(port));
    }

    /// Lets the session's functions do more than change tables.
    pub fn set_outside(&mut self, outside: Arc<dyn Outside>) {
        self.context.outside = outside;
    }

    /// For `clock_timestamp()`. Without a clock, it is estimated from the time of the request and
    /// the work since then.
    pub fn set_clock(&mut self, clock: Clock) {
        self.context.clock = Some(clock);
    }

    /// Makes the cluster's users roles. Without them, authentication counts as off.
    pub fn set_accounts(&mut self, accounts: Arc<dyn crate::Accounts>) {
        self.context.roles.set_accounts(accounts);
    }

    /// Whether SQL's privileges alone decide what the session writes. Otherwise its user needs the
    /// cluster's permission too.
    pub fn has_sql_privileges(&self) -> bool {
        self.context.roles.has_sql_privileges
    }

    /// Where the session puts what exceeds its memory. Until then, that stays in memory.
    pub fn set_scratch(&mut self, scratch: Arc<dyn Scratch>) {
        self.context.temp_space.scratch = scratch;
    }

    /// Shares committed catalogs with the other sessions of the node.
    pub fn set_catalogs(&mut self, catalogs: Arc<SharedCatalogs>) {
        self.context.catalog_cache.shared = catalogs;
    }

    /// How far its running statement is.
    pub fn progress(&self) -> Arc<Progress> {
        Arc::clone(&self.context.temp_space.progress)
    }

    /// Says why the session may not write, as of now, if it may not. Whoever may only read locks
    /// nothing either.
    pub fn set_write_refusal(&mut self, refusal: Option<Error>) {
        self.context.write_refusal = refusal;
    }

    /// Counts the memory that the session takes, from its next turn on. `written` is for what its
    /// open transaction has written. All sessions of the account's pool wait in the same queue.
    pub fn set_memory(&mut self, account: Account, written: Share, queue: Arc<MemoryQueue>) {
        self.context.work.set_memory(account, written, queue);
    }

    /// Shares syntax trees and plans with the other sessions of the node.
    pub fn set_statement_cache(&mut self, cache: Arc<StatementCache>) {
        self.context.statement_cache = cache;
    }

    /// Whether its request has reserved memory. Others may wait for that while they keep their
    /// threads, so the host must not let this one wait for those threads.
    pub fn has_reserved_memory(&self) -> bool {
        self.context.work.has_reservation()
    }

    /// From now on the session works on this thread. If others wait for the thread, it gives way
    /// after so many rows, comparisons and calls, with [`Need::Thread`].
    pub fn begin_turn(&mut self, gives_way_after: Option<usize>) {
        self.context.work.begin_turn(gives_way_after);
        self.context.waits.set_thread(None);
    }

    /// From now on the session works on a thread of its own, where statements wait in place. If it
    /// counts as short there, it waits for [`Need::Thread`] after so much work.
    pub fn begin_turn_apart(&mut self, thread: Arc<dyn StatementThread>, short: Option<usize>) {
        self.context.work.begin_turn(short);
        self.context.waits.set_thread(Some(thread.clone()));
        let thread = OwnThread::new(thread, self.context.statement_cache.clone());
        self.context.work.give_way_in_place(Box::new(thread));
    }

    /// The session leaves the thread. Without a transaction, it keeps little.
    pub fn end_turn(&mut self) {
        let context = &mut self.context;
        context.work.end_turn();
        context.waits.set_thread(None);
        self.offered_snapshot = None;
        if self.task.is_some() {
            return;
        }
        if self.block.is_none() {
            if !context.work.may_cache(context.programs.memory()) {
                context.programs.forget_compiled();
            }
            let named = context.statements.memory() + self.plans.memory();
            let held: usize = context.portals.values_mut().map(|portal| portal.memory()).sum();
            let temporary = context.temporary_rows.bytes();
            context.work.settle(named + context.programs.memory() + temporary + held);
        }
        context.work.end_reservation();
    }

    /// Names and values that a client is told when it has connected.
    pub fn reported_settings(&self) -> Vec<(&'static str, String)> {
        let names = Settings::reported_names().into_iter();
        let value = |name| self.context.settings.get(name).unwrap_or_default().to_owned();
        names.map(|name| (name, value(name))).collect()
    }

    /// The value of a setting, as SHOW returns it.
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.context.settings.get(name)
    }

    /// The beginning of what a request runs; `None` if it runs nothing.
    pub fn text_of(&self, request: &Request) -> Option<Arc<str>> {
        match request {
            Request::Query { text } => {
                let end = text.floor_char_boundary(limits::SHOWN_TEXT_BYTES);
                Some(Arc::from(&text[..end]))
            }
            Request::Batch(parts) => match parts.first()? {
                Request::Parse { text, .. } => Some(Arc::from(&text[..])),
                _ => self.named_by_batch(request).map(|statement| statement.text().clone()),
            },
            Request::Execute { portal, .. } => {
                self.context.portals.get(portal).map(|portal| portal.statement.text.clone())
            }
            _ => None,
        }
    }

    /// The next request is the first one that the host would repeat after a conflict.
    pub fn begin_history(&mut self) {
        self.context.statements.begin_history();
        self.context.used_plans.clear();
        self.context.has_moved_held_cursor = false;
        if self.block.is_none() {
            self.arrived_in = None;
        }
    }

    /// Whether the requests since [`Session::begin_history`] would mean the same after a rollback.
    pub fn is_retryable(&self) -> bool {
        self.context.statements.allow_retry() && !self.context.has_moved_held_cursor
    }

    /// Must come before a transaction that has failed at its commit is repeated, so that the client
    /// can get the same answers.
    pub fn prepare_retry(&mut self) {
        self.context.sequences.take_back();
        self.context.transaction_number = 0;
        self.context.placeholders = self.placeholders_before.clone();
        self.context.statements.save_unnamed();
        self.context.locks.begin_retry();
        self.enter_saved_block();
    }

    /// The transaction has run again, or the client gets an error after all.
    pub fn end_retry(&mut self, is_same: bool) {
        self.context.end_replay();
        if !is_same && self.context.locks.is_retrying() {
            self.context.statements.restore_unnamed();
        }
        self.context.locks.end_retry(is_same);
    }

    /// The beginning of the statement that ran last, without its literals.
    pub fn last_statement(&self) -> Arc<str> {
        self.shown.clone()
    }

    /// `None` if it is not set.
    pub fn timeout(&self, timeout: Timeout) -> Option<Duration> {
        self.context.settings.timeout(timeout)
    }

    pub fn transaction_status(&self) -> TransactionStatus {
        match &self.block {
            Some(block) if block.failed => TransactionStatus::Failed,
            Some(block) if block.explicit => TransactionStatus::Open,
            _ => TransactionStatus::Idle,
        }
    }

    /// Whether earlier messages have opened a transaction that the next Sync commits.
    pub fn awaits_sync(&self) -> bool {
        self.block.as_ref().is_some_and(|block| !block.explicit)
    }

    pub fn interrupter(&self) -> Interrupter {
        self.context.work.interrupter()
    }

    /// Rows that the session was about to write when others changed one of them, so that it has to
    /// restart. Tells each time once.
    pub fn take_write_conflicts(&mut self) -> Vec<Bytes> {
        self.context.locks.take_write_conflicts()
    }

    /// What the last [`Need::Commit`] commits.
    pub fn commit_kind(&self) -> CommitKind {
        match self.context.transaction.changes_databases {
            true => CommitKind::Databases,
            false => CommitKind::Transaction,
        }
    }

    /// Whether the open transaction has locked a table.
    pub fn holds_tables(&self) -> bool {
        self.context.locks.holds_tables()
    }

    /// The locks of the tables that the open transaction uses. If its commit meets a reservation,
    /// the host shares them, and so waits for their holders.
    pub fn used_table_locks(&mut self) -> Vec<Bytes> {
        self.context.locker().used_table_locks()
    }

    /// Begins a request. The one before has ended with [`Step::Done`] or [`Step::Failed`].
    pub fn start(&mut self, request: Request) {
        assert!(self.task.is_none(), "the request before this one has not ended");
        self.context.work.begin_request();
        self.has_deadline = self.timeout(Timeout::Statement).is_some();
        (self.attempts, self.answered) = (0, None);
        self.request_counts = RequestCounts::default();
        self.copy_input.clear();
        (self.is_one_of_several, self.has_copied_in) = (false, false);
        self.task = Some(match request {
            Request::Query { text } if self.takes_replication => Task::Text(text),
            Request::Query { text } => match self.shaped_portal(text) {
                Ok(portal) => {
                    Task::Query { statements: VecDeque::new(), portal: Some(Box::new(portal)) }
                }
                Err(text) => Task::Text(text),
            },
            Request::CopyChangefeed(step) => {
                self.parsed_query(vec![Command::CopyChangefeed(step)], Arc::from(""))
            }
            Request::ResetWitnesses { table } => {
                self.parsed_query(vec![Command::ResetWitnesses(table)], Arc::from(""))
            }
            request => Task::Extended { request, done: 0 },
        });
    }

    /// Gives back the request that has ended, so that the host need not copy it to repeat it. The
    /// text of a simple query is used up.
    pub fn take_answered(&mut self) -> Option<Request> {
        self.answered.take()
    }

    fn parsed_query(&mut self, parsed: Vec<Command>, text: Arc<str>) -> Task {
        let prepare = |parsed| Prepared::new(parsed, Vec::new(), text.clone());
        let statements: VecDeque<_> = parsed.into_iter().map(prepare).collect();
        self.is_one_of_several = statements.len() > 1;
        if statements.is_empty() {
            self.steps.push_back(Step::Empty);
        }
        Task::Query { statements, portal: None }
    }

    /// The terms of a need that [`Session::next`] has just returned.
    pub fn wait_terms(&mut self, need: &Need) -> WaitTerms {
        self.context.wait_terms(need)
    }

    /// Answers the last need.
    pub fn provide(&mut self, answer: Answer) {
        match (&mut self.autonomous, answer) {
            (Some(autonomous), answer) => autonomous.provide(answer, &mut self.context),
            (None, Answer::Outcome(outcome)) => self.outcome = Some(outcome),
            (None, Answer::Staged(staged)) => {
                self.context.transaction.is_staged = staged.is_ok();
                self.outcome = staged.err();
            }
            (None, Answer::Past(rows)) => self.past_rows = Some(rows),
            (None, Answer::ImportedSnapshot(snapshot)) => self.imported = Some(snapshot),
            (None, answer) => self.context.provide(answer),
        }
    }

    /// The open transaction's reads, cursors and commit need no versions from before this.
    pub fn oldest_snapshot(&self) -> Option<Timestamp> {
        self.context.transaction.first_snapshot
    }

    /// Whether the open transaction needs snapshots of all groups, and not only of its home.
    pub fn needs_all_groups(&self) -> bool {
        self.context.waits.needs_all_groups
    }

    /// The number of its database, once that is open.
    pub fn database_number(&self) -> u32 {
        self.context.known_catalog.database
    }

    /// Whether a request runs in a transaction that only deletes. It must work on a short disk.
    pub fn frees_space(&self) -> bool {
        self.task.is_some() && self.context.frees_space()
    }

    /// Passes on what the client sends after [`Step::CopyIn`].
    pub fn copy_data(&mut self, data: Bytes) {
        self.context.work.adopt(data.len());
        self.copy_input.push_back(CopyInput::Data(data));
    }

    /// The client has sent all its data.
    pub fn copy_done(&mut self) {
        self.copy_input.push_back(CopyInput::Done);
    }

    /// The client gives up, for this reason.
    pub fn copy_fail(&mut self, reason: &str) {
        self.copy_input.push_back(CopyInput::Failed(reason.to_owned()));
    }

    /// Goes on with the request. `now` is in microseconds since 1970-01-01 UTC.
    pub fn next(&mut self, now: i64) -> Step {
        self.context.now = now - UNIX_EPOCH_MICROS;
        self.context.programs.note_stack();
        loop {
            if let Some(step) = self.steps.pop_front() {
                self.request_counts.note(&step);
                return step;
            }
            if let Some(step) = self.run_autonomous() {
                return step;
            }
            let Some(mut task) = self.task.take() else {
                let left_over = self.context.sequences.left_over();
                self.autonomous =
                    left_over.map(|left| AutonomousTransaction::give_back(&self.context, left));
                match self.autonomous {
                    Some(_) => continue,
                    None => return self.failure.take().map_or(Step::Done, Step::Failed),
                }
            };
            let stopped = match self.may_interrupt(&task) {
                true => self.context.work.check_interrupt().map_err(Fail::from),
                false => Ok(()),
            };
            let result = stopped.and_then(|()| self.advance(&mut task));
            match result {
                Ok(true) => self.end_task(task),
                Ok(false) => self.task = Some(task),
                Err(Fail::Pause(pause)) => {
                    self.task = Some(task);
                    self.context.waits.end_run();
                    match AutonomousTransaction::for_pause(pause, &self.context) {
                        Ok(autonomous) => self.autonomous = Some(autonomous),
                        Err(need) => return Step::Need(need),
                    }
                }
                Err(Fail::Error(error)) => {
                    self.end_task(task);
                    self.count_failed_batch();
                    self.fail(*error);
                }
            }
        }
    }

    /// `statement_timeout` applies to each statement of a script, as it is set by then.
    fn restart_deadline(&mut self) {
        let is_set = self.timeout(Timeout::Statement).is_some();
        if std::mem::replace(&mut self.has_deadline, is_set) || is_set {
            self.steps.push_back(Step::Need(Need::RestartDeadline));
        }
    }

    fn end_task(&mut self, task: Task) {
        self.context.temp_space.progress.begin(None);
        self.context.program_changes.clear();
        // Many drivers leave a transaction open after a query, for hours.
        if !self.context.needs_earlier_snapshots()
            && !self.context.portals.values().any(|one| one.has_query())
        {
            self.context.transaction.first_snapshot = None;
        }
        if let Task::Extended { request, .. } = task {
            self.answered = Some(request);
        }
    }

    /// Whether an interrupt stops the request here. A transaction that was sent is reported by its
    /// outcome alone, so that no client repeats what was committed.
    fn may_interrupt(&self, task: &Task) -> bool {
        let is_committed = match task {
            Task::Query { portal: Some(portal), .. } => portal.committed,
            Task::Query { statements, portal: None } => statements.is_empty(),
            Task::Extended { request, done } => match request.parts().get(*done) {
                Some(Request::Execute { portal, .. }) => {
                    self.context.portals.get(portal).is_some_and(|portal| portal.committed)
                }
                // The statement before it is answered, and may have committed.
                Some(Request::Sync) => *done > 0,
                _ => false,
            },
            Task::Text(_) => false,
        };
        !self.committing && !is_committed
    }

    /// Returns whether the request has ended.
    fn advance(&mut self, task: &mut Task) -> Result<bool> {
        match task {
            Task::Extended { request, done } => {
                let parts = request.parts();
                if let Some(part) = parts.get(*done)
                    && self.advance_extended(part)?
                {
                    *done += 1;
                    // Long planning says nothing about the run.
                    self.context.work.is_long = false;
                }
                Ok(*done == parts.len())
            }
            Task::Text(text) => {
                let parsed = match self.replication_command(text)? {
                    Some(command) => vec![command],
                    None => self.context.parse(text, self.context.syntax())?,
                };
                *task = self.parsed_query(parsed, std::mem::take(text).into());
                Ok(false)
            }
            Task::Query { statements, portal } => {
                if portal.is_none() {
                    let Some(statement) = statements.pop_front() else {
                        self.end_implicit()?;
                        return Ok(true);
                    };
                    *portal = Some(Box::new(Portal::plain(statement, None)));
                }
                let current = portal.as_mut().expect("it was just made");
                if self.run_portal(current, 0, statements.is_empty())? {
                    *portal = None;
                    if !statements.is_empty() {
                        self.restart_deadline();
                    }
                }
                Ok(false)
            }
        }
    }

    fn hand_out_notices(&mut self) {
        self.steps.extend(self.context.take_notices().map(Step::Notice));
    }

    /// Goes on with the autonomous transaction, if there is one. Returns what the host has to do.
    fn run_autonomous(&mut self) -> Option<Step> {
        let next = self.autonomous.as_mut()?.next(&mut self.context);
        if let Ok(Some(need)) = next {
            return Some(Step::Need(need));
        }
        self.autonomous = None;
        self.fail(*next.err()?);
        self.steps.pop_front()
    }

    /// Ends the request with an error, and the transaction unless BEGIN has opened it.
    fn fail(&mut self, error: Error) {
        let error = self.context.without_hidden_values(error);
        let error = self.context.blame_schema_conflict(error);
        self.task = None;
        self.context.temp_space.progress.begin(None);
        self.copy_input.clear();
        self.context.abandon_statement(&error);
        self.context.statement.run = crate::context::Run::default();
        self.context.sequences.end_statement();
        self.context.locks.end_session_locks();
        self.context.end_attempts(true);
        (self.index_build, self.imported, self.past_rows) = (None, None, None);
        self.hand_out_notices();
        match &mut self.block {
            Some(block) if block.explicit => self.fail_block(),
            _ => self.roll_back(),
        }
        self.failure = Some(Box::new(error));
    }
}

/// A statement or portal that a client names and that does not exist.
fn missing(code: crate::SqlState, what: &str, name: &str) -> Fail {
    Error::new(code, format!("{what} \"{name}\" does not exist")).into()
}

impl Drop for Session {
    fn drop(&mut self) {
        self.context.end_transaction();
        self.context.end_replay();
        self.context.locks.end_retry(false);
        self.context.locks.free_session_locks();
        self.context.tally.counts.rollbacks += u64::from(self.block.is_some());
        self.context.tally.close(&self.context.known_catalog);
    }
}
