//! Memory queue: the order in which the statements of a node get memory when it is scarce.
//!
//! A statement that needs more than a little memory first gets a *reservation*: a minimum with
//! which its operators can spill. What it may take beyond that depends on how full the pool is:
//!
//! | The pool is full up to | A statement may |
//! |---|---|
//! | a half | let an operator grow instead of spilling |
//! | three quarters | get a reservation |
//! | seven eighths | take memory for what cannot spill |
//! | all of it | go on if it cannot wait, as on a front end |
//!
//! Invariant: a statement stops waiting once no other one with a reservation has worked for a
//! while, so a cycle with locks or idle clients ends by itself. If all of those need more, one gets
//! the *overdraft*. It may exceed the pool up to its session's limit, and so ends.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use memory::{Pool, Share};

/// The part of the pool that a reservation takes, within these bounds in bytes.
const MINIMUM_PART: usize = 32;
const MINIMUM_BYTES_MIN: usize = 2 << 20;
const MINIMUM_BYTES_MAX: usize = 16 << 20;

/// How full the pool may get for a purpose, in eighths.
#[derive(Clone, Copy)]
pub enum PoolLevel {
    /// For operators that can spill, and for caches.
    Optional = 4,
    Reservations = 6,
    Required = 7,
}

impl PoolLevel {
    pub fn bytes(self, pool: &Pool) -> usize {
        pool.most() / 8 * self as usize
    }
}

/// What a reservation takes of a pool, in bytes.
pub(super) fn minimum_bytes(pool: &Pool) -> usize {
    (pool.most() / MINIMUM_PART).clamp(MINIMUM_BYTES_MIN, MINIMUM_BYTES_MAX)
}

/// All sessions that share a pool share its queue.
#[derive(Default)]
pub struct MemoryQueue {
    line: Mutex<Line>,
    /// Grows while statements with a reservation work.
    progress: AtomicU64,
}

#[derive(Default)]
struct Line {
    last_ticket: u64,
    waiting: BTreeSet<u64>,
    reservations: usize,
    has_overdraft: bool,
}

/// A place in the queue. Dropping it leaves the queue.
pub(super) struct Ticket {
    queue: Arc<MemoryQueue>,
    number: u64,
}

pub(super) struct Reservation {
    queue: Arc<MemoryQueue>,
    /// `None` if the pool was too full even for the minimum.
    share: Option<Share>,
    has_overdraft: bool,
}

/// Counts the pauses of a waiting statement during which no other one has worked.
#[derive(Default)]
pub(super) struct Stall {
    progress: u64,
    pauses: u32,
}

impl MemoryQueue {
    /// Statements that wait for a reservation.
    pub fn waiting(&self) -> usize {
        self.line().waiting.len()
    }

    pub(super) fn join(self: &Arc<Self>) -> Ticket {
        let mut line = self.line();
        line.last_ticket += 1;
        let number = line.last_ticket;
        line.waiting.insert(number);
        Ticket { queue: self.clone(), number }
    }

    fn line(&self) -> MutexGuard<'_, Line> {
        self.line.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Ticket {
    /// A reservation, if this ticket is the first one and the pool has room. Without other
    /// reservations nothing would make room, so it then needs none.
    pub(super) fn redeem(&self, pool: &Arc<Pool>) -> Option<Reservation> {
        let line = self.queue.line();
        let level = PoolLevel::Reservations.bytes(pool);
        let has_room = pool.taken().saturating_add(minimum_bytes(pool)) <= level;
        let is_due = self.is_first_in(&line) && (has_room || line.reservations == 0);
        is_due.then(|| self.reserve(line, pool))
    }

    pub(super) fn is_first(&self) -> bool {
        self.is_first_in(&self.queue.line())
    }

    /// A reservation for a statement that must not wait any longer.
    pub(super) fn insist(&self, pool: &Arc<Pool>) -> Reservation {
        self.reserve(self.queue.line(), pool)
    }

    fn is_first_in(&self, line: &Line) -> bool {
        line.waiting.first() == Some(&self.number)
    }

    fn reserve(&self, mut line: MutexGuard<'_, Line>, pool: &Arc<Pool>) -> Reservation {
        line.reservations += 1;
        line.waiting.remove(&self.number);
        let share = pool.reserve(minimum_bytes(pool)).ok();
        let reservation = Reservation { queue: self.queue.clone(), share, has_overdraft: false };
        reservation.note_progress();
        reservation
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.queue.line().waiting.remove(&self.number);
    }
}

impl Reservation {
    /// What the pool has given for it.
    pub(super) fn bytes(&self, pool: &Pool) -> usize {
        if self.share.is_some() { minimum_bytes(pool) } else { 0 }
    }

    pub(super) fn note_progress(&self) {
        self.queue.progress.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn has_overdraft(&self) -> bool {
        self.has_overdraft
    }

    /// Returns whether it has the overdraft now. There is none while the memory of an earlier one
    /// is still held, such as by a cursor.
    pub(super) fn take_overdraft(&mut self, pool: &Pool) -> bool {
        let mut line = self.queue.line();
        if !line.has_overdraft && pool.taken() <= pool.most() {
            (line.has_overdraft, self.has_overdraft) = (true, true);
        }
        self.has_overdraft
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut line = self.queue.line();
        line.reservations -= 1;
        line.has_overdraft &= !self.has_overdraft;
    }
}

impl Stall {
    /// Call it before each pause. Returns how many pauses have passed without progress.
    pub(super) fn pauses(&mut self, queue: &MemoryQueue) -> u32 {
        let progress = queue.progress.load(Ordering::Relaxed);
        let has_changed = std::mem::replace(&mut self.progress, progress) != progress;
        self.pauses = if has_changed { 0 } else { self.pauses + 1 };
        self.pauses
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn reservations_go_out_in_order_while_the_pool_has_room() {
        let (queue, pool) = (Arc::<MemoryQueue>::default(), Arc::new(Pool::new(128 * MIB)));
        let mut held: Vec<_> = std::iter::from_fn(|| queue.join().redeem(&pool)).collect();
        assert_eq!((held.len(), pool.taken()), (24, 96 * MIB));
        let (first, second) = (queue.join(), queue.join());
        held.pop();
        assert!(second.redeem(&pool).is_none());
        held.push(first.redeem(&pool).expect("one has ended"));
        assert!(second.is_first() && second.redeem(&pool).is_none());
    }

    #[test]
    fn a_statement_alone_never_waits() {
        let (queue, pool) = (Arc::<MemoryQueue>::default(), Arc::new(Pool::new(128 * MIB)));
        let _idle_cursors = pool.reserve(127 * MIB);
        let mut alone = queue.join().redeem(&pool).expect("nothing would make room");
        assert!(alone.take_overdraft(&pool));
        let mut other = queue.join().insist(&pool);
        assert!(!other.take_overdraft(&pool));
        drop(alone);
        assert!(other.take_overdraft(&pool));
    }
}
