//! Transactions: comparisons, then one of two branches, atomically (etcd `server/etcdserver/txn`).
//!
//! A transaction has three steps, in the same order as in etcd:
//!
//! 1. All comparisons are evaluated on the state before the transaction, including nested ones.
//! 2. All operations of the chosen branches are checked on the same state, including reads.
//! 3. The operations are executed.
//!
//! If the execution needs too much memory, it is undone. So a refused transaction changes nothing,
//! and all members refuse the same ones.

mod compare;

use crate::command::{DeleteRange, Put, Txn, TxnOp};
use crate::key_layout::CurrentRecord;
use crate::keyspace_view::write::RevisionWriter;
use crate::keyspace_view::{KeyspaceView, Stop};
use crate::lease;
use crate::range::Range;
use crate::reply::{KeyspaceError, TxnOpReply, TxnReply};
use crate::request_memory::{RequestMemory, weigh};
use mutants::{Bug, planted};

/// A transaction after its comparisons: only the chosen branches are left.
pub(crate) struct Resolved<'a> {
    succeeded: bool,
    steps: Vec<Step<'a>>,
}

enum Step<'a> {
    Range(&'a Range),
    Put(&'a Put),
    DeleteRange(&'a DeleteRange),
    Txn(Resolved<'a>),
}

impl<'a> Resolved<'a> {
    /// Evaluates the comparisons and chooses the branches.
    pub(crate) fn of(view: &KeyspaceView<'_>, txn: &'a Txn) -> Result<Resolved<'a>, Stop> {
        Resolved::branch(view, txn, compare::all_hold(view, &txn.compare)?)
    }

    fn branch(
        view: &KeyspaceView<'_>,
        txn: &'a Txn,
        succeeded: bool,
    ) -> Result<Resolved<'a>, Stop> {
        let branch = if succeeded { &txn.success } else { &txn.failure };
        let step = |op: &'a TxnOp| {
            Ok(match op {
                TxnOp::Range(range) => Step::Range(range),
                TxnOp::Put(put) => Step::Put(put),
                TxnOp::DeleteRange(delete) => Step::DeleteRange(delete),
                TxnOp::Txn(nested) => {
                    let holds =
                        planted(Bug::NestedUncompared) || compare::all_hold(view, &nested.compare)?;
                    Step::Txn(Resolved::branch(view, nested, holds)?)
                }
            })
        };
        let steps = branch.iter().map(step).collect::<Result<_, Stop>>()?;
        Ok(Resolved { succeeded, steps })
    }

    /// Checks all operations before any is executed.
    pub(crate) fn check(&self, view: &KeyspaceView<'_>) -> Result<(), Stop> {
        for step in &self.steps {
            match step {
                Step::Range(range) => check_range(view, range)?,
                Step::Put(put) => drop(check_put(view, put)?),
                Step::DeleteRange(_) => {}
                Step::Txn(txn) => txn.check(view)?,
            }
        }
        Ok(())
    }

    /// Executes the chosen branches. If this fails, the caller must undo the changes. The reason is
    /// too much memory, or operations that contradict each other, which front ends refuse.
    pub(crate) fn execute(&self, writer: &mut RevisionWriter<'_>) -> Result<TxnReply, Stop> {
        let mut replies = Vec::with_capacity(self.steps.len());
        for step in &self.steps {
            replies.push(match step {
                Step::Range(range) => {
                    TxnOpReply::Range(writer.view().range(range, writer.memory())?)
                }
                Step::Put(put) => TxnOpReply::Put { previous: run_put(writer, put)? },
                Step::DeleteRange(delete) => {
                    let (deleted, previous) = run_delete(writer, delete)?;
                    TxnOpReply::DeleteRange { deleted, previous }
                }
                Step::Txn(txn) => TxnOpReply::Txn(txn.execute(writer)?),
            });
        }
        Ok(TxnReply { succeeded: self.succeeded, replies })
    }

    /// Executes a transaction that only reads.
    ///
    /// # Panics
    /// If the transaction writes.
    pub(crate) fn read(
        &self,
        view: &KeyspaceView<'_>,
        memory: &RequestMemory<'_>,
    ) -> Result<TxnReply, Stop> {
        let read = |step: &Step<'_>| {
            Ok(match step {
                Step::Range(range) => TxnOpReply::Range(view.range(range, memory)?),
                Step::Txn(txn) => TxnOpReply::Txn(txn.read(view, memory)?),
                Step::Put(_) | Step::DeleteRange(_) => {
                    panic!("the caller checked that the transaction only reads")
                }
            })
        };
        let replies = self.steps.iter().map(read).collect::<Result<_, Stop>>()?;
        Ok(TxnReply { succeeded: self.succeeded, replies })
    }
}

/// Checks the revision of a read in a transaction. As in etcd, only 0 stands for the current
/// revision here, while a single read accepts negative numbers too.
fn check_range(view: &KeyspaceView<'_>, range: &Range) -> Result<(), KeyspaceError> {
    match range.revision {
        0 => Ok(()),
        future if future > view.revision => {
            Err(KeyspaceError::FutureRevision { current: view.revision })
        }
        past if past < view.compacted => {
            Err(KeyspaceError::Compacted { compacted: view.compacted })
        }
        _ => Ok(()),
    }
}

/// Checks a put, and returns the version that it will replace.
fn check_put(view: &KeyspaceView<'_>, put: &Put) -> Result<Option<CurrentRecord>, Stop> {
    if put.lease != 0 && !lease::exists(view.snapshot, view.layout, put.lease)? {
        return Err(KeyspaceError::LeaseNotFound.into());
    }
    let replaced = view.current(&put.key)?;
    if replaced.is_none() && (put.ignore_value || put.ignore_lease) {
        return Err(KeyspaceError::KeyNotFound.into());
    }
    Ok(replaced)
}

/// Sets a key. Returns the replaced version if requested.
pub(crate) fn run_put(
    writer: &mut RevisionWriter<'_>,
    put: &Put,
) -> Result<Option<crate::range::KeyValue>, Stop> {
    let replaced = check_put(&writer.view(), put)?;
    let (value, lease) = match &replaced {
        Some(old) => (
            if put.ignore_value { &old.value } else { &put.value }.clone(),
            if put.ignore_lease { old.lease } else { put.lease },
        ),
        None => (put.value.clone(), put.lease),
    };
    let previous = writer.put(&put.key, value, lease, replaced)?.filter(|_| put.prev_kv);
    previous.iter().try_for_each(|previous| writer.memory().take(weigh(previous)))?;
    Ok(previous)
}

/// Deletes keys. Returns their number, and their versions if requested.
pub(crate) fn run_delete(
    writer: &mut RevisionWriter<'_>,
    delete: &DeleteRange,
) -> Result<(i64, Vec<crate::range::KeyValue>), Stop> {
    let (mut count, mut deleted) = (0, Vec::new());
    writer.delete_range(&delete.keys, |previous, memory| {
        count += 1;
        if delete.prev_kv {
            memory.take(weigh(&previous))?;
            deleted.push(previous);
        }
        Ok(())
    })?;
    Ok((count, deleted))
}
