//! Clients of tables: transactions over rows, run by the production code (`sql_transactions`,
//! `tasks`), at one member after the other.
//!
//! At SERIALIZABLE a transaction goes on with its first snapshot, at READ COMMITTED each statement
//! has a new one. Not here: what the statements do (`lists`, `accounts`, `sums`), moves
//! of rows (`shard_mover`).

use crate::client::{Action, Client, Request, Response, Span};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use crate::workloads::tables::calls::{Attempted, Called, Snapshot, TableCall};
use crate::workloads::tables::judge::TableJudge;
use checkers::serializability::{Isolation, Outcome};
use clocks::GroupId;
use determinism::{Chance, Instant, MILLISECOND, Rng, SECOND};
use sql_rows::Timestamp;
use sql_transactions::spill::TempSpace;
use sql_transactions::{Check, RowSnapshot, Transaction, Unready};
use std::sync::{Arc, PoisonError};
use std::time::Duration;
use table_tasks::{Ending, LastWaitReason, WaitReason};

/// How long members keep replaced versions. Short, so that some transactions are too old.
pub(crate) const RETENTION: Duration = Duration::from_secs(6);
/// How often a client waits for longer than that within a transaction.
const LONG_PAUSE: Chance = Chance(3_000);

/// What a statement may use.
pub(crate) struct Statement<'a> {
    pub(crate) transaction: &'a mut Transaction,
    /// How reads are checked that no write relies on.
    pub(crate) look: Check,
    pub(crate) now: Instant,
}

/// What follows a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Statement,
    Commit,
    RollBack,
}

/// Why a statement ended without a result.
pub(crate) enum Stop {
    /// The transaction cannot go on.
    TooOld,
    /// Something has to be settled before the statement can run.
    Unsettled,
    Violation(Violation),
}

impl From<Unready> for Stop {
    fn from(unready: Unready) -> Stop {
        match unready {
            Unready::TooOld | Unready::Missed => Stop::TooOld,
            Unready::Unsettled => Stop::Unsettled,
            Unready::Remote | Unready::TooNarrow => {
                unreachable!("these clients may wait, and read all groups")
            }
            Unready::Failed(reason) => {
                Stop::Violation(Violation { invariant: "rows can be read", detail: reason })
            }
        }
    }
}

/// What a client does in its transactions.
pub(crate) trait Script {
    /// Begins a transaction.
    fn begin(&mut self) -> Isolation;

    /// Runs the next statement. If it stops, the next one takes its place.
    fn run(&mut self, statement: &mut Statement<'_>) -> Result<Next, Stop>;

    /// Mean nanoseconds between its statements.
    fn pause(&self) -> u64 {
        4 * MILLISECOND
    }

    /// Mean nanoseconds between its transactions.
    fn rest(&self) -> u64 {
        120 * MILLISECOND
    }

    /// Records the transaction that was begun at this time: when its commit is sent, and again when
    /// its outcome is known.
    fn record(&mut self, _: Instant, _: Outcome, _: &mut Judges) {}
}

/// One client.
pub(crate) struct TableClient {
    rng: Rng,
    script: Box<dyn Script>,
    /// The open transaction, until it is committed.
    transaction: Option<Transaction>,
    isolation: Isolation,
    /// When it was begun. `None` if there is none, committed or not.
    begin: Option<Instant>,
    /// What its reads have met.
    wait_reason: LastWaitReason,
    /// What it asks for instead of its next statement.
    asking: Option<TableCall>,
    attempts: Attempted,
    /// The last statement has to run again, with the same snapshot.
    repeats: bool,
    /// The last timestamp that the client knows of: later snapshots hold it.
    known: Timestamp,
}

impl TableClient {
    /// A client that has begun nothing.
    pub(crate) fn new(script: Box<dyn Script>, mut rng: Rng) -> TableClient {
        TableClient {
            attempts: Attempted::new(&mut rng),
            rng,
            script,
            transaction: None,
            isolation: Isolation::Serializable,
            begin: None,
            wait_reason: LastWaitReason::default(),
            asking: None,
            repeats: false,
            known: Timestamp(0),
        }
    }

    fn end(&mut self, outcome: Outcome, judges: &mut Judges) {
        (self.transaction, self.asking, self.repeats) = (None, None, false);
        if let Some(begin) = self.begin.take() {
            self.script.record(begin, outcome, judges);
        }
    }

    /// Whether the next statement reads what is committed by now.
    fn wants_events(&self) -> bool {
        let is_renewed = self.isolation == Isolation::ReadCommitted && !self.repeats;
        self.transaction.is_none() || is_renewed
    }

    fn on_snapshot(
        &mut self,
        Snapshot(snapshot): Snapshot,
        span: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        let timestamp = snapshot.timestamp();
        if timestamp < self.known && snapshot.is_whole() {
            let detail = format!("{timestamp:?} was read after {:?}", self.known);
            return Err(Violation { invariant: "a snapshot holds what was committed", detail });
        }
        self.known = self.known.max(timestamp);
        match &mut self.transaction {
            Some(transaction) => transaction.set_snapshot(snapshot),
            None => {
                self.begin = Some(span.asked);
                self.isolation = self.script.begin();
                self.transaction = Some(Transaction::new(snapshot));
            }
        }
        self.run(span.answered, judges)
    }

    /// Runs the next statement.
    fn run(&mut self, now: Instant, judges: &mut Judges) -> Result<(), Violation> {
        self.repeats = false;
        let Some(mut transaction) = self.transaction.take() else { return Ok(()) };
        let look = match self.isolation {
            Isolation::Serializable => Check::AtCommit,
            Isolation::ReadCommitted => Check::Never,
        };
        if transaction.is_full() {
            transaction.spill(&TempSpace::default()).expect("memory does not fail");
        }
        let savepoint = transaction.savepoint();
        let mut statement = Statement { transaction: &mut transaction, look, now };
        match self.script.run(&mut statement) {
            Ok(Next::Statement) => self.transaction = Some(transaction),
            Ok(Next::Commit) if transaction.has_writes() => {
                self.begin_commit(transaction, judges);
            }
            Ok(Next::Commit) => self.end(Outcome::Committed(now.0), judges),
            Ok(Next::RollBack) => self.end(Outcome::Aborted, judges),
            Err(Stop::TooOld) => {
                judges.marks.reach(Mark::SnapshotTooOld);
                self.end(Outcome::Aborted, judges);
            }
            Err(Stop::Unsettled) => {
                transaction.roll_back_to(savepoint);
                self.transaction = Some(transaction);
                let met = self.wait_reason.lock().unwrap_or_else(PoisonError::into_inner).take();
                let wait_reason = met.expect("the view says what it has met");
                judges.marks.reach_some(mark_of(wait_reason));
                (self.asking, self.repeats) = (Some(TableCall::Settle(wait_reason)), true);
            }
            Err(Stop::Violation(violation)) => return Err(violation),
        }
        Ok(())
    }

    fn begin_commit(&mut self, mut transaction: Transaction, judges: &mut Judges) {
        let attempts = self.attempts.clone();
        self.asking = Some(match transaction.take_bulk() {
            Some(bulk) => TableCall::Stage(bulk, transaction.commit(), attempts),
            None => TableCall::Commit(transaction.commit(), attempts),
        });
        // It counts from now on, whether the client hears of it or not.
        let begin = self.begin.expect("it was begun");
        self.script.record(begin, Outcome::Unknown, judges);
    }

    fn on_ending(&mut self, ending: &Ending, heard: Instant, judges: &mut Judges) {
        let outcome = match ending {
            Ending::Committed(timestamp) => {
                judges.marks.reach(Mark::RowsCommitted);
                self.known = self.known.max(*timestamp);
                Outcome::Committed(heard.0)
            }
            Ending::Conflict => {
                judges.marks.reach(Mark::RowsChanged);
                return self.end(Outcome::Aborted, judges);
            }
            Ending::Refused(_) => Outcome::Aborted,
            Ending::Unknown => Outcome::Unknown,
        };
        // What it has reserved is free again.
        self.attempts = Attempted::new(&mut self.rng);
        self.end(outcome, judges);
    }

    /// Whether a commit is under way, or about to be.
    fn is_committing(&self) -> bool {
        self.begin.is_some() && self.transaction.is_none()
    }
}

fn mark_of(wait_reason: WaitReason) -> Option<Mark> {
    match wait_reason {
        WaitReason::Behind(..) => Some(Mark::GroupBehind),
        WaitReason::Held(..) => Some(Mark::RowsHeld),
        WaitReason::Moving(_) => Some(Mark::RowsMoving),
        WaitReason::Silent(_) => Some(Mark::GroupSilent),
        WaitReason::OutOfReach
        | WaitReason::Reserved(_)
        | WaitReason::Staged(_)
        | WaitReason::Pledged(..) => None,
    }
}

impl Client for TableClient {
    fn request(&mut self, _: Instant, _: &mut Judges) -> Request {
        let action = match self.asking.take() {
            Some(call) => Action::call(call),
            None if self.wants_events() => {
                Action::call(TableCall::Read(Arc::clone(&self.wait_reason), self.attempts.clone()))
            }
            None => Action::Look,
        };
        Request { group: GroupId::CONSISTENT_CORE, caller: None, action }
    }

    fn on_response(
        &mut self,
        response: Response,
        span: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        match response.returned() {
            Some(Called::Read(Ok(snapshot))) => self.on_snapshot(snapshot, span, judges)?,
            Some(Called::Committed(ending)) => {
                self.on_ending(&ending, span.answered, judges);
            }
            Some(Called::Settled(Ok(()))) => {}
            None if matches!(response, Response::Looked(..)) => self.run(span.answered, judges)?,
            _ if self.is_committing() => self.end(Outcome::Unknown, judges),
            _ => self.end(Outcome::Aborted, judges),
        }
        judges.of::<TableJudge>().check_regularly()
    }

    fn pause(&mut self, _: Instant) -> u64 {
        if self.begin.is_none() {
            return self.rng.exponential(self.script.rest());
        }
        let is_long = self.asking.is_none() && self.rng.chance(LONG_PAUSE);
        self.rng.exponential(if is_long { 10 * SECOND } else { self.script.pause() })
    }

    fn stays(&self) -> bool {
        self.begin.is_some()
    }

    fn on_elsewhere(&mut self, judges: &mut Judges) {
        self.attempts = Attempted::new(&mut self.rng);
        // A commit that was never sent has no effect.
        self.end(Outcome::Aborted, judges);
    }
}
