//! Reports deletions of several keys as destructive events.

use crate::admission::Admitted;
use clocks::WallTime;
use keyspace::command::{Command, Txn, TxnOp};
use keyspace::range::KeyRange;
use keyspace::reply::{Outcome, TxnOpReply, TxnReply};
use node::NodeHandle;
use node::audit::{self, Attempt};
use replica::RequestError;

/// A command that may delete ranges of keys, before it is sent.
pub(crate) struct RangeDeletions {
    began: WallTime,
    command: Command,
    attempt: Attempt,
}

impl RangeDeletions {
    /// Boxed, since the future of every write has room for it.
    pub(crate) fn of(command: &Command, admitted: &Admitted) -> Option<Box<RangeDeletions>> {
        let deletes = match command {
            Command::DeleteRange(delete) => !matches!(delete.keys, KeyRange::Key(_)),
            Command::Txn(txn) => deletes_range(txn),
            _ => false,
        };
        deletes.then(|| {
            let attempt = admitted.actor().attempts_to_destroy("DeleteRange of etcd keys");
            Box::new(RangeDeletions { began: node::wall_now(), command: command.clone(), attempt })
        })
    }

    pub(crate) fn end(
        self,
        node: &NodeHandle,
        admitted: &Admitted,
        result: &Result<Outcome, RequestError>,
    ) {
        use RequestError::{OutcomeUnknown, Stopping, TimedOut};
        if let Err(error @ (TimedOut | OutcomeUnknown | Stopping)) = result {
            return self.attempt.end(audit::Outcome::Unknown, &error.to_string());
        }
        self.attempt.withdraw();
        let Ok(outcome) = result else { return };
        let report = |keys: &KeyRange, deleted: i64| {
            let range = match keys {
                KeyRange::Span { start, end } if deleted > 1 => {
                    format!("from '{}' to '{}'", start.escape_ascii(), end.escape_ascii())
                }
                KeyRange::From(start) if deleted > 1 => format!("from '{}'", start.escape_ascii()),
                _ => return,
            };
            let what = format!("DeleteRange of {deleted} etcd keys {range}");
            node.report_destructive(self.began, &admitted.actor(), &what, audit::Outcome::Ok);
        };
        match (&self.command, outcome) {
            (Command::DeleteRange(delete), Outcome::DeleteRange { deleted, .. }) => {
                report(&delete.keys, *deleted);
            }
            (Command::Txn(txn), Outcome::Txn { reply, .. }) => each_deletion(txn, reply, &report),
            _ => {}
        }
    }
}

fn deletes_range(txn: &Txn) -> bool {
    txn.success.iter().chain(&txn.failure).any(|operation| match operation {
        TxnOp::DeleteRange(delete) => !matches!(delete.keys, KeyRange::Key(_)),
        TxnOp::Txn(nested) => deletes_range(nested),
        _ => false,
    })
}

/// Visits the deletions that ran, with the number of their keys.
fn each_deletion(txn: &Txn, reply: &TxnReply, visit: &dyn Fn(&KeyRange, i64)) {
    let branch = if reply.succeeded { &txn.success } else { &txn.failure };
    for answered in branch.iter().zip(&reply.replies) {
        match answered {
            (TxnOp::DeleteRange(delete), TxnOpReply::DeleteRange { deleted, .. }) => {
                visit(&delete.keys, *deleted);
            }
            (TxnOp::Txn(nested), TxnOpReply::Txn(reply)) => each_deletion(nested, reply, visit),
            _ => {}
        }
    }
}
