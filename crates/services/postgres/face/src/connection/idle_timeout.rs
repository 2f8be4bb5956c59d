//! How long a client may say nothing, as its session's settings have it.

use sql::{Session, SqlState, Timeout, TransactionStatus};
use std::time::Duration;

/// What the client is told once it was silent for too long.
type Reason = (SqlState, &'static str);

const SESSION: Reason = (SqlState("57P05"), "terminating connection due to idle-session timeout");
const TRANSACTION: Reason =
    (SqlState("25P03"), "terminating connection due to idle-in-transaction timeout");

pub(super) struct IdleTimeout {
    /// No transaction is open.
    pub(super) is_idle: bool,
    at_most: Option<Duration>,
}

impl IdleTimeout {
    pub(super) fn of(session: &Session) -> IdleTimeout {
        let is_idle = session.transaction_status() == TransactionStatus::Idle;
        let timeout = if is_idle { Timeout::IdleSession } else { Timeout::IdleInTransaction };
        IdleTimeout { is_idle, at_most: session.timeout(timeout) }
    }

    /// Returns when it ends.
    pub(super) async fn ends(&self) -> Reason {
        match self.at_most {
            Some(at_most) => Box::pin(tokio::time::sleep(at_most)).await,
            None => std::future::pending().await,
        }
        if self.is_idle { SESSION } else { TRANSACTION }
    }
}
