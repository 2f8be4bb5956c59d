//! Accounts: what the work for one client takes, and pools that many of them share.
//!
//! Work for a client happens in *turns*, each on one thread. Invariant: a pool's sum is that of its
//! accounts' shares. Beyond its free allowance and its credit, an account's share is at most
//! [`STEP`] below what it last counted.

use crate::counting_allocator::{allow, taken};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// So much is granted to everybody, at any time: small requests always work.
const FREE: usize = 1 << 20;
/// With many accounts, each gets less: their allowances add up to this part of the pool …
const ALLOWANCES_PART: usize = 2;
/// … unless one would get less than this.
const FREE_MIN: usize = 16 << 10;

/// Smaller changes are not told to the pool.
const STEP: usize = 256 << 10;

/// Memory that several accounts share.
#[derive(Debug)]
pub struct Pool {
    most: usize,
    taken: AtomicUsize,
    accounts: AtomicUsize,
}

impl Pool {
    #[must_use]
    pub const fn new(most: usize) -> Pool {
        Pool { most, taken: AtomicUsize::new(0), accounts: AtomicUsize::new(0) }
    }

    /// What the accounts have taken, in bytes.
    #[must_use]
    pub fn taken(&self) -> usize {
        self.taken.load(Ordering::Relaxed)
    }

    #[must_use]
    pub fn most(&self) -> usize {
        self.most
    }

    /// What each account may take without a share.
    #[must_use]
    pub fn allowance(&self) -> usize {
        let accounts = self.accounts.load(Ordering::Relaxed).max(1);
        (self.most / ALLOWANCES_PART / accounts).clamp(FREE_MIN, FREE)
    }

    /// Replaces a share by another one, also if that does not fit.
    fn force(&self, from: usize, to: usize) {
        if to != from {
            self.taken.fetch_add(to.wrapping_sub(from), Ordering::Relaxed);
        }
    }

    /// Replaces a share by another one. Refuses a larger one that does not fit.
    fn change(&self, from: usize, to: usize) -> bool {
        // All threads share the sum, and small requests leave it as it is.
        if to == from {
            return true;
        }
        if to < from {
            self.taken.fetch_sub(from - to, Ordering::Relaxed);
            return true;
        }
        let before = self.taken.fetch_add(to - from, Ordering::Relaxed);
        let fits = before.saturating_add(to - from) <= self.most;
        if !fits {
            self.taken.fetch_sub(to - from, Ordering::Relaxed);
        }
        fits
    }
}

impl Pool {
    /// Takes a share for something whose size is known. It ends when it is dropped.
    pub fn reserve(self: &Arc<Pool>, bytes: usize) -> Result<Share, Shortage> {
        match self.change(0, bytes) {
            true => Ok(Share { pool: Arc::clone(self), bytes }),
            false => Err(Shortage::Shared(self.most)),
        }
    }
}

/// A part of a pool.
#[derive(Debug)]
pub struct Share {
    pool: Arc<Pool>,
    bytes: usize,
}

impl Drop for Share {
    fn drop(&mut self) {
        self.pool.change(self.bytes, 0);
    }
}

impl Share {
    /// A share that may grow.
    #[must_use]
    pub fn new(pool: Arc<Pool>) -> Share {
        Share { pool, bytes: 0 }
    }

    /// Makes it as large as what it is for. Small things need none.
    pub fn resize(&mut self, bytes: usize) -> Result<(), Shortage> {
        let bytes = if bytes <= FREE { 0 } else { bytes };
        if bytes.abs_diff(self.bytes) <= STEP && bytes != 0 {
            return Ok(());
        }
        if !self.pool.change(self.bytes, bytes) {
            return Err(Shortage::Shared(self.pool.most));
        }
        self.bytes = bytes;
        Ok(())
    }
}

/// Why no more memory is granted, with the limit in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortage {
    /// The client's own share is used up.
    Own(usize),
    /// All clients together have taken what there is.
    Shared(usize),
}

impl fmt::Display for Shortage {
    fn fmt(&self, text: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Own(most) => {
                write!(text, "it needs more than the {} MiB that one client may take", most >> 20)
            }
            Self::Shared(most) => {
                write!(text, "clients have taken the {} MiB that they share", most >> 20)
            }
        }
    }
}

/// What the work for one client has taken.
#[derive(Debug)]
pub struct Account {
    pool: Arc<Pool>,
    most: usize,
    /// In the turns before this one.
    held: isize,
    /// The thread's counter when the turn began.
    begun: isize,
    /// What the pool knows of.
    share: usize,
    credit: Credit,
    is_in_turn: bool,
}

/// What an account may hold without a larger share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Credit {
    /// So many bytes, for which its owner has a [`Share`].
    Prepaid(usize),
    /// All that its own limit allows. Only one account of a pool should have this at a time.
    Overdraft,
}

impl Account {
    /// It may take up to `most` bytes of the pool.
    #[must_use]
    pub fn new(pool: Arc<Pool>, most: usize) -> Account {
        pool.accounts.fetch_add(1, Ordering::Relaxed);
        let credit = Credit::Prepaid(0);
        Account { pool, most, held: 0, begun: 0, share: 0, credit, is_in_turn: false }
    }

    #[must_use]
    pub fn pool(&self) -> &Arc<Pool> {
        &self.pool
    }

    /// The most that it may take, however much is free.
    #[must_use]
    pub fn most(&self) -> usize {
        self.most
    }

    /// What the client's work has taken by now.
    #[must_use]
    pub fn held(&self) -> usize {
        let in_turn = if self.is_in_turn { taken().wrapping_sub(self.begun) } else { 0 };
        usize::try_from(self.held.wrapping_add(in_turn)).unwrap_or(0)
    }

    /// From now on, what this thread takes is for the client.
    pub fn begin_turn(&mut self) {
        (self.begun, self.is_in_turn) = (taken(), true);
        self.limit_turn();
    }

    /// Sets the point from which [`is_short`](crate::is_short) holds, by what is free now.
    fn limit_turn(&self) {
        let free = self.pool.most.saturating_sub(self.pool.taken());
        let most = match self.credit {
            Credit::Prepaid(bytes) => self.most.min(free.saturating_add(self.share + bytes)),
            Credit::Overdraft => self.most,
        };
        let most = isize::try_from(most).unwrap_or(isize::MAX);
        let left = most.saturating_sub(self.held).max(FREE.cast_signed());
        allow(self.begun.saturating_add(left));
    }

    /// The client's work leaves the thread. What it has freed goes back to the pool.
    pub fn end_turn(&mut self) {
        if std::mem::take(&mut self.is_in_turn) {
            self.held = self.held.wrapping_add(taken().wrapping_sub(self.begun));
        }
        allow(isize::MAX);
        if self.share > 0 {
            self.set_share(self.share_for(self.held()).min(self.share));
        }
    }

    /// Takes over what was allocated for the client elsewhere, and is freed in its turns.
    pub fn adopt(&mut self, bytes: usize) {
        self.held = self.held.wrapping_add_unsigned(bytes);
    }

    /// What the pool would have given out if the client took `more` bytes. `None` if the account
    /// needs no larger share for that.
    #[must_use]
    pub fn pool_with(&self, more: usize) -> Option<usize> {
        let growth = self.share_for(self.held().saturating_add(more)).saturating_sub(self.share);
        (growth > 0).then(|| self.pool.taken().saturating_add(growth))
    }

    /// Whether the client may go on, and take `more` bytes at once.
    pub fn check(&mut self, more: usize) -> Result<(), Shortage> {
        let wanted = self.held().saturating_add(more);
        if wanted > self.most.max(FREE) {
            return Err(Shortage::Own(self.most));
        }
        let share = self.share_for(wanted);
        if share == 0 || share.abs_diff(self.share) > STEP.min(self.pool.allowance()) {
            if !self.pool.change(self.share, share) {
                return Err(Shortage::Shared(self.pool.most));
            }
            self.share = share;
        }
        if self.is_in_turn {
            self.limit_turn();
        }
        Ok(())
    }

    /// With less credit than before, it takes a share for what it holds, also from a full pool.
    pub fn set_credit(&mut self, credit: Credit) {
        self.credit = credit;
        self.set_share(self.share_for(self.held()));
    }

    /// Between two turns: the client's work has ended, and left `kept` bytes.
    pub fn settle(&mut self, kept: usize) {
        self.held = isize::try_from(kept).unwrap_or(isize::MAX);
        self.set_share(self.share_for(kept));
    }

    fn share_for(&self, bytes: usize) -> usize {
        match self.credit {
            _ if bytes <= FREE_MIN || bytes <= self.pool.allowance() => 0,
            Credit::Prepaid(prepaid) => bytes.saturating_sub(prepaid),
            Credit::Overdraft => bytes.min(self.share),
        }
    }

    fn set_share(&mut self, share: usize) {
        self.pool.force(std::mem::replace(&mut self.share, share), share);
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.set_share(0);
        self.pool.accounts.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn the_allowances_of_many_accounts_have_a_bounded_sum() {
        let pool = Arc::new(Pool::new(128 * MIB));
        let account = || Account::new(Arc::clone(&pool), 64 * MIB);
        let mut first = account();
        first.settle(MIB);
        assert_eq!(pool.taken(), 0);
        let others: Vec<Account> = (1..1024).map(|_| account()).collect();
        assert_eq!(pool.allowance() * 1024, 64 * MIB);
        first.settle(MIB);
        assert_eq!(pool.taken(), MIB);
        drop(others);
        first.settle(MIB);
        assert_eq!(pool.taken(), 0);
    }

    #[test]
    fn an_overdraft_is_charged_when_it_ends() {
        let pool = Arc::new(Pool::new(16 * MIB));
        let _others = pool.reserve(14 * MIB).expect("it fits");
        let mut account = Account::new(Arc::clone(&pool), 8 * MIB);
        assert_eq!(account.check(6 * MIB), Err(Shortage::Shared(16 * MIB)));
        account.set_credit(Credit::Overdraft);
        assert_eq!(account.check(6 * MIB), Ok(()));
        assert_eq!(account.check(9 * MIB), Err(Shortage::Own(8 * MIB)));
        account.adopt(6 * MIB);
        assert_eq!(pool.taken(), 14 * MIB);
        account.set_credit(Credit::Prepaid(0));
        assert_eq!(pool.taken(), 20 * MIB);
        drop(account);
        assert_eq!(pool.taken(), 14 * MIB);
    }
}
