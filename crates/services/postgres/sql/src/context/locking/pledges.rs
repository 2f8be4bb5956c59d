//! Pledges: the locks of prepared transactions, which no lock table knows.
//!
//! A session takes its own lock first, and then waits until no pledge excludes it. A prepared
//! transaction waits for nothing, so this adds no deadlock. A pledge that is missed here keeps the
//! session's commit waiting instead.

use bytes::Bytes;
use sql_rows::LockMark;

use super::{LockManager, Locker};
use crate::outcome::Result;
use crate::step::Need;

impl LockManager {
    /// Whether the cluster has prepared transactions or has had some, as far as this node knows.
    pub(crate) fn knows_pledges(&self) -> bool {
        self.table.knows_pledges()
    }

    /// How many the session's database has, about.
    pub(crate) fn prepared_transactions(&self) -> usize {
        self.table.prepared_transactions()
    }
}

impl Locker<'_> {
    /// Waits until no prepared transaction excludes this lock. Returns false if `waits` is false
    /// and one does.
    pub(super) fn pass_pledges(
        &mut self,
        key: &Bytes,
        lock: LockMark,
        waits: bool,
    ) -> Result<bool> {
        while self.knows_pledges()
            && let Some((group, name)) = self.table.pledge_on(key, lock)
        {
            if !waits {
                return Ok(false);
            }
            self.waiter.check_interrupt()?;
            self.renew_snapshot();
            self.sequences.note_wait();
            self.wait(Need::Pledge(group, name))?;
        }
        Ok(true)
    }

    /// The same for a row, which it then compares with the snapshot: `None` stands for a pledge,
    /// and true for a change. In this order, a prepared transaction that ends is met either way.
    pub(super) fn has_pledge_or_change(
        &mut self,
        row: &Bytes,
        lock: LockMark,
        waits: bool,
    ) -> Result<Option<bool>> {
        let knew_pledges = self.knows_pledges();
        if knew_pledges {
            self.transaction.current()?.check_thread(row)?;
            if !self.pass_pledges(row, lock, waits)? {
                return Ok(None);
            }
        }
        let is_changed = self.has_write_conflict(row)?;
        // That look may have shown the node its first pledge.
        match !is_changed && !knew_pledges && self.knows_pledges() {
            true => self.has_pledge_or_change(row, lock, waits),
            false => Ok(Some(is_changed)),
        }
    }
}
