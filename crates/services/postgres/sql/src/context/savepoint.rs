//! Savepoint: a place in a transaction to which it can go back.

use bytes::Bytes;
use sql_transactions::{Check, Savepoint as Written, Transaction};

use super::Context;
use super::dependencies::DependencyMark;
use crate::changefeeds::OpenPacks;
use crate::sequences::sequence_key;
use crate::settings::Isolation;
use crate::write::{AfterMark, DeferredMark};

/// What a transaction had written, and which checks it had left for COMMIT. The default is its
/// beginning.
#[derive(Clone, Default)]
pub(crate) struct Savepoint {
    written: Written,
    open_packs: OpenPacks,
    pub(super) dependencies: DependencyMark,
    deferred: DeferredMark,
    new_keys: usize,
    destructive: usize,
    administrative: usize,
    account_changes: usize,
    new_counts: usize,
}

/// A place within a statement.
pub(crate) struct Mark {
    pub(super) savepoint: Savepoint,
    queued: (usize, AfterMark),
    notices: usize,
}

impl Context {
    pub(crate) fn mark(&self) -> Mark {
        let queued = (self.statement.pending.len(), self.statement.after.mark());
        Mark { savepoint: self.savepoint(), queued, notices: self.notices.len() }
    }

    pub(crate) fn go_back_to(&mut self, mark: &Mark) {
        self.roll_back_to(&mark.savepoint);
        self.statement.pending.truncate(mark.queued.0);
        self.statement.after.go_back_to(&mark.queued.1);
        self.forget_notices_from(mark.notices);
    }

    pub(crate) fn savepoint(&self) -> Savepoint {
        Savepoint {
            written: self.written_so_far(),
            open_packs: self.transaction.open_packs.clone(),
            dependencies: self.dependency_mark(),
            deferred: self.transaction.deferred.mark(),
            new_keys: self.locks.new_keys(),
            destructive: self.transaction.destructive.len(),
            administrative: self.transaction.administrative.len(),
            account_changes: self.transaction.account_changes.len(),
            new_counts: self.transaction.new_counts.len(),
        }
    }

    /// Takes back what was written and checked since. The snapshot stays. Above READ COMMITTED,
    /// reads are still checked.
    pub(crate) fn roll_back_to(&mut self, savepoint: &Savepoint) {
        let open = self.transaction.rows.as_mut().filter(|transaction| !transaction.is_sealed());
        let Some(transaction) = open else { return };
        if savepoint.written != transaction.savepoint() {
            transaction.roll_back_to(savepoint.written);
            self.forget_changed_catalog();
        }
        if self.transaction.isolation == Isolation::ReadCommitted {
            self.forget_dependencies_since(&savepoint.dependencies);
        }
        self.transaction.open_packs.clone_from(&savepoint.open_packs);
        self.transaction.deferred.go_back_to(&savepoint.deferred);
        self.locks.set_new_keys(savepoint.new_keys);
        self.transaction.destructive.truncate(savepoint.destructive);
        self.transaction.administrative.truncate(savepoint.administrative);
        self.transaction.account_changes.truncate(savepoint.account_changes);
        self.transaction.new_counts.truncate(savepoint.new_counts);
    }

    /// A rollback that the client sees, so sequences keep the numbers that they have given. Those
    /// that the transaction has created or restarted count in its own writes.
    pub(crate) fn abort_to(&mut self, savepoint: &Savepoint) {
        let counts = &self.transaction.new_counts;
        let (older, newer) = counts.split_at(savepoint.new_counts.min(counts.len()));
        let kept = older.iter().filter(|oid| !newer.contains(oid));
        let keys: Vec<Bytes> = kept.map(|oid| sequence_key(self.cluster_number(*oid))).collect();
        let reached: Vec<_> = keys.iter().map(|key| self.own_write(key)).collect();
        self.roll_back_to(savepoint);
        for (key, reached) in keys.into_iter().zip(reached) {
            let lost = reached.filter(|row| self.own_write(&key).as_ref() != Some(row));
            if let Some((row, transaction)) = lost.zip(self.transaction.rows.as_mut()) {
                transaction.put(key, row);
            }
        }
    }

    fn own_write(&mut self, key: &Bytes) -> Option<Bytes> {
        let transaction = self.transaction.rows.as_mut().filter(|it| !it.is_sealed())?;
        transaction.writes(key).then(|| transaction.get(key, Check::Never).ok()?)?
    }

    pub(crate) fn written_so_far(&self) -> Written {
        self.transaction.rows.as_ref().map(Transaction::savepoint).unwrap_or_default()
    }
}
