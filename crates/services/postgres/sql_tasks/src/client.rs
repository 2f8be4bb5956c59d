//! Client: the side of a session that takes its answers, has rights, and can cancel or leave.

use clocks::{Monotonic, WallTime};
use sql::{
    AccountChange, ClusterActivity, Error, Interrupter, Need, OtherNodes, Session,
    StatisticsRequest, TransactionStatus,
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
    pub(crate) fn left_by(self, session: &Session) -> Right {
        if session.has_sql_privileges() { Right::Read } else { self }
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

    /// The same on a thread that serves no other client, between `begin_turn` and `end_turn`. There
    /// is no turn if the statement was interrupted while it waited for a thread.
    fn take_turn_apart(
        &mut self,
        session: Box<Session>,
        ends_at: Option<Monotonic>,
        now: i64,
    ) -> impl Future<Output = Result<(Box<Session>, Option<Turn>), Self::Ended>> + Send;

    /// The same for a statement that is short so far, but waits for other members. It may give way
    /// as on a front end, and should not have to wait for long statements.
    fn take_remote_turn(
        &mut self,
        session: Box<Session>,
        ends_at: Option<Monotonic>,
        now: i64,
    ) -> impl Future<Output = Result<(Box<Session>, Option<Turn>), Self::Ended>> + Send {
        self.take_turn_apart(session, ends_at, now)
    }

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

    /// Shows other sessions whether this one waits.
    fn show_waiting(&self, waits: bool);
}

/// What is known of a commit that was not refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certainty {
    Committed,
    Unknown,
}
