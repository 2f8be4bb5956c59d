//! Client: the side of a session that takes its answers, has rights, and can cancel or leave.

use clocks::{Monotonic, WallTime};
use sql::limits::SHORT_TURN;
use sql::{
    AccountChange, Answer, ClusterActivity, Error, Interrupter, Need, Notice, OtherNodes, Session,
    StatisticsRequest, TransactionStatus, Wait,
};

/// Why a session has stopped working.
#[derive(Debug)]
pub enum Turn {
    Need(Need),
    /// The client has to take what there is of a long answer.
    Output,
    Done,
    /// The client was not told yet.
    Failed(Box<Error>),
}

/// Why a turn on a thread of its own has stopped.
pub enum Apart {
    /// There is no turn if the statement was interrupted while it waited for a thread.
    Ended(Box<Session>, Option<Turn>),
    /// Its statement waits in place, until [`Client::resume_turn`].
    Waits(Wait),
}

/// Which threads a statement runs on. Short ones should not have to wait for long ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Length {
    /// It has left its front end only to wait.
    Short,
    Long,
}

impl Length {
    /// For [`Session::begin_turn_apart`]: the work after which a short statement counts as long.
    #[must_use]
    pub fn work_limit(self) -> Option<usize> {
        (self == Length::Short).then_some(16 * SHORT_TURN)
    }
}

/// What a user may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// In the session's database.
    Read,
    Write,
    /// Create, rename or drop databases.
    WriteAllDatabases,
}

impl Right {
    /// What the host checks of it, beside the session's own checks of privileges.
    pub(crate) fn left_by(self, has_sql_privileges: bool) -> Right {
        if has_sql_privileges { Right::Read } else { self }
    }
}

/// The connection of one session. It collects the answer to each request, and holds it back as long
/// as it can: an answer that was not sent can be replaced by that of a retried transaction.
///
/// `now` is when the request came, in microseconds since 1970. `ends_at` is when its statement
/// takes too long.
pub trait Client: Send {
    /// Why the connection ends.
    type Ended: Send;

    /// Begins an empty answer. `status` is that of the session before the request.
    fn begin_answer(
        &mut self,
        status: TransactionStatus,
    ) -> impl Future<Output = Result<(), Self::Ended>> + Send;

    /// Adds the session's steps to the answer, until it needs something or the answer is long.
    fn take_turn(&mut self, session: &mut Session, now: i64) -> Turn;

    /// The same on a thread that serves no other client, between `begin_turn_apart` and `end_turn`.
    fn take_turn_apart(
        &mut self,
        session: Box<Session>,
        length: Length,
        ends_at: Option<Monotonic>,
        now: i64,
    ) -> impl Future<Output = Result<Apart, Self::Ended>> + Send;

    /// Goes on with the turn that waits. Its statement may have become long meanwhile.
    fn resume_turn(
        &mut self,
        answer: Answer,
        length: Length,
        ends_at: Option<Monotonic>,
    ) -> impl Future<Output = Result<Apart, Self::Ended>> + Send;

    /// Whether the request can be sent to another node instead: see
    /// [`SessionRunner::take_redirect`](crate::SessionRunner::take_redirect).
    fn accepts_redirect(&self) -> bool {
        false
    }

    /// Lets another statement work in the place of the one that waits. Returns false if too many
    /// wait already.
    fn yield_place(&mut self) -> bool {
        true
    }

    /// Adds notices of the statement that waits to the answer.
    fn add_notices(&mut self, _notices: Vec<Notice>) {}

    /// Adds what is held back of the answer to its hash, and then the error. Returns the hash.
    fn hash_answer(&mut self, error: Option<&Error>) -> u64;

    /// Drops what is held back of the answer.
    fn discard_answer(&mut self);

    /// Sends what is held back of the answer.
    fn send_answer(
        &mut self,
        ends_at: Option<Monotonic>,
    ) -> impl Future<Output = Result<(), Self::Ended>> + Send;

    /// Passes on what the client sends for a COPY. Returns early if the session was interrupted.
    fn receive_copy(
        &mut self,
        session: &mut Session,
        ends_at: Option<Monotonic>,
    ) -> impl Future<Output = Result<(), Self::Ended>> + Send;

    /// Checks a right, as of now.
    ///
    /// # Errors
    /// What the client is told if its user lacks the right.
    fn check_right(&self, right: Right) -> Result<(), Error>;

    /// Changes the cluster's users, for a transaction that is committed.
    fn change_accounts(
        &mut self,
        _changes: Vec<AccountChange>,
    ) -> impl Future<Output = Result<(), Error>> + Send {
        std::future::ready(Ok(()))
    }

    /// Has the other nodes answer a request about their statistics.
    fn ask_other_nodes(
        &mut self,
        _request: &StatisticsRequest,
    ) -> impl Future<Output = OtherNodes> + Send {
        std::future::ready(OtherNodes::default())
    }

    /// The bytes that a transaction may add to the session's database. `None`: no budget applies.
    fn budget_room(&self) -> Option<u64> {
        None
    }

    /// Checks the storage budgets for a transaction that adds this many bytes.
    ///
    /// # Errors
    /// What the client is told if they do not fit.
    fn check_growth(&self, _bytes: u64) -> Result<(), Error> {
        Ok(())
    }

    /// A commit that was sent after `began` has, or may have, carried out this operation.
    fn report_destructive(&self, _began: WallTime, _operation: &str, _: Certainty) {}

    /// A commit has, or may have, changed roles, privileges, databases or their settings so.
    fn report_administrative(&self, _operation: &str, _: Certainty) {}

    /// Returns once the session was interrupted, because its client has cancelled or left.
    fn interrupted(&mut self, interrupter: &Interrupter) -> impl Future<Output = ()> + Send;

    /// What the sessions of all nodes do.
    fn cluster_activity(&self) -> impl Future<Output = ClusterActivity> + Send {
        std::future::ready(ClusterActivity::default())
    }

    /// Writes an audit event for what the session has done with a replication slot, or has tried.
    fn audit(&self, _action: &str, _failure: Option<&Error>) {}

    /// Shows other sessions whether this one waits.
    fn show_waiting(&self, waits: bool);
}

/// What is known of a commit that was not refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certainty {
    Committed,
    Unknown,
}
