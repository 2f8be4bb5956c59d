//! Accounts: what the work for one client takes, and pools that many of them share.
//!
//! Work for a client happens in *turns*, each on one thread. Invariant: a pool's sum is that of its
//! accounts' shares, and an account's share is at most [`STEP`] below what it last counted.

use crate::counting_allocator::{allow, taken};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// So much is granted to everybody, at any time: small requests always work.
const FREE: usize = 1 << 20;

/// Smaller changes are not told to the pool.
const STEP: usize = 256 << 10;

/// Memory that several accounts share.
#[derive(Debug)]
pub struct Pool {
    most: usize,
    taken: AtomicUsize,
}

impl Pool {
    #[must_use]
    pub const fn new(most: usize) -> Pool {
        Pool { most, taken: AtomicUsize::new(0) }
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
        let fits = before + (to - from) <= self.most;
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
}

impl Account {
    /// It may take up to `most` bytes of the pool.
    #[must_use]
    pub fn new(pool: Arc<Pool>, most: usize) -> Account {
        Account { pool, most, held: 0, begun: 0, share: 0 }
    }

    /// From now on, what this thread takes is for the client.
    pub fn begin_turn(&mut self) {
        self.begun = taken();
        let shared = self.pool.most.saturating_sub(self.pool.taken()).saturating_add(self.share);
        let most = isize::try_from(self.most.min(shared)).unwrap_or(isize::MAX);
        let left = most.saturating_sub(self.held).max(FREE.cast_signed());
        allow(self.begun.saturating_add(left));
    }

    /// The client's work leaves the thread.
    pub fn end_turn(&mut self) {
        self.held = self.held.wrapping_add(taken().wrapping_sub(self.begun));
        self.begun = taken();
        allow(isize::MAX);
    }

    /// Takes over what was allocated for the client elsewhere, and is freed in its turns.
    pub fn adopt(&mut self, bytes: usize) {
        self.held = self.held.wrapping_add_unsigned(bytes);
    }

    /// Within a turn: whether the client may go on, and take `more` bytes at once.
    pub fn check(&mut self, more: usize) -> Result<(), Shortage> {
        let held = self.held.wrapping_add(taken().wrapping_sub(self.begun));
        let wanted = usize::try_from(held).unwrap_or(0).saturating_add(more);
        let share = if wanted <= FREE { 0 } else { wanted };
        if share > self.most {
            return Err(Shortage::Own(self.most));
        }
        if share.abs_diff(self.share) > STEP || share == 0 {
            if !self.pool.change(self.share, share) {
                return Err(Shortage::Shared(self.pool.most));
            }
            self.share = share;
        }
        Ok(())
    }

    /// The client's work has ended, and left `kept` bytes.
    pub fn settle(&mut self, kept: usize) {
        self.begun = taken();
        self.held = isize::try_from(kept).unwrap_or(isize::MAX);
        let share = if kept <= FREE { 0 } else { kept.min(self.share) };
        self.pool.change(self.share, share);
        self.share = share;
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.pool.change(self.share, 0);
    }
}
