//! Work: how much a statement does before it looks around, and how much memory its session takes.
//!
//! Whatever a client can make long uses fuel. Once that is used up, the statement sees whether
//! somebody stops it, and whether its memory is too large. On a thread that serves other clients
//! too, it then gives way: it unwinds, and begins again on a thread of its own. On a thread for
//! short statements it gives way in place. There it also waits for memory (`memory_queue`).

mod memory_queue;

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use memory::{Account, Credit, Pool, Share};

pub use self::memory_queue::{MemoryQueue, PoolLevel};
use self::memory_queue::{Reservation, Stall, minimum_bytes};
use crate::error::{Error, state};
use crate::limits::SHORT_TURN;
use crate::value::built::copied_bytes;
use crate::value::datum::Datum;
use crate::value::json::Json;
use crate::value::jsonb::Jsonb;

/// So many bytes of a value count as one more.
const BYTES_PER_UNIT: usize = 1 << 10;
/// What smaller values take is counted once it is taken.
const LARGE_UNITS: usize = 1 << 10;
/// What an allocation takes beside its content, with the pointer to it.
const ALLOCATION_BYTES: usize = 32;
/// What a stored document takes for each byte of its text, if its tree is built later.
const TREE_TIMES: usize = 6;
/// What a session may hold while its statement has no reservation.
const UNRESERVED_BYTES: usize = 1 << 20;

/// How long a statement that waits for memory pauses between two looks at the pool.
pub const MEMORY_PAUSE_MILLIS: u64 = 20;
/// If the others do not work for a second, the first statement in the queue gets its reservation.
const RESERVATION_STALL_PAUSES: u32 = 50;
/// After ten seconds, one that needs more memory takes what is left, or fails.
const GROWTH_STALL_PAUSES: u32 = 500;

/// Why work ends before it is done.
#[derive(Debug)]
pub enum Stop {
    /// The client is told.
    Error(Error),
    /// It takes long, and others wait for the thread. It begins again on a thread of its own.
    GiveWay,
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

pub type Result<T, E = Stop> = std::result::Result<T, E>;

/// Charges for work, as [`Work::charge`] does.
pub type Meter<'a> = &'a mut dyn FnMut(usize) -> Result<()>;

/// Why a host stops a running statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interrupt {
    /// The client asked for it.
    Cancelled,
    /// `statement_timeout` has passed.
    TimedOut,
    /// `lock_timeout` has passed.
    LockTimedOut,
    /// An administrator ends the session.
    Terminated,
}

/// Stops a statement from outside while it runs.
#[derive(Clone, Debug, Default)]
pub struct Interrupter(Arc<AtomicU8>);

impl Interrupter {
    pub fn interrupt(&self, reason: Interrupt) {
        let code = match reason {
            Interrupt::Cancelled => 1,
            Interrupt::TimedOut => 2,
            Interrupt::Terminated => 3,
            Interrupt::LockTimedOut => 4,
        };
        self.0.store(code, Ordering::Relaxed);
    }

    pub fn is_interrupted(&self) -> bool {
        self.0.load(Ordering::Relaxed) != 0
    }

    /// Whether it has an interrupt that no exception handler catches.
    pub fn is_ending(&self) -> bool {
        matches!(self.0.load(Ordering::Relaxed), 1..=3)
    }

    /// Why the statement is to stop, if it is. Tells each interrupt once.
    pub fn check(&self) -> Result<(), Error> {
        let refuse = |code, message: &str| Err(Error::new(code, message));
        match self.0.swap(0, Ordering::Relaxed) {
            0 => Ok(()),
            1 => refuse(state::QUERY_CANCELED, "canceling statement due to user request"),
            2 => refuse(state::QUERY_CANCELED, "canceling statement due to statement timeout"),
            4 => refuse(state::LOCK_NOT_AVAILABLE, "canceling statement due to lock timeout"),
            _ => {
                let message = "terminating connection due to administrator command";
                refuse(state::ADMIN_SHUTDOWN, message)
            }
        }
    }
}

/// A thread that runs one session, and may block.
pub trait WorkThread: Send + Sync {
    /// Makes the thread one for long statements. It may be called again.
    fn become_long(&self);

    /// Frees what caches can spare, and blocks for [`MEMORY_PAUSE_MILLIS`].
    fn pause_for_memory(&self) -> Result<(), Error>;
}

pub struct Work {
    fuel: usize,
    /// The fuel when it was last filled.
    filled: usize,
    /// What the running statement had used until then.
    charged: usize,
    /// Others wait for the thread that this runs on.
    shares_thread: bool,
    /// Whether the running statement has used up its fuel once.
    pub is_long: bool,
    /// `None` on a front end.
    thread: Option<Box<dyn WorkThread>>,
    interrupter: Interrupter,
    account: Account,
    queue: Arc<MemoryQueue>,
    /// That of the running request.
    reservation: Option<Reservation>,
    /// For what the open transaction has written.
    written: Share,
}

impl Default for Work {
    fn default() -> Self {
        let pool = Arc::new(Pool::new(usize::MAX));
        Self {
            fuel: SHORT_TURN,
            filled: SHORT_TURN,
            charged: 0,
            shares_thread: false,
            is_long: false,
            thread: None,
            interrupter: Interrupter::default(),
            account: Account::new(pool.clone(), usize::MAX),
            queue: Arc::default(),
            reservation: None,
            written: Share::new(pool),
        }
    }
}

impl Work {
    pub fn interrupter(&self) -> Interrupter {
        self.interrupter.clone()
    }

    pub fn set_memory(&mut self, account: Account, written: Share, queue: Arc<MemoryQueue>) {
        (self.account, self.written, self.queue) = (account, written, queue);
    }

    /// The most that the session may take, however much is free.
    pub fn memory_limit(&self) -> usize {
        self.account.most()
    }

    /// What the session holds by now, in bytes.
    pub fn held(&self) -> usize {
        self.account.held()
    }

    /// What a statement can count on once it has called [`Work::reserve_minimum`], in bytes.
    pub fn minimum_bytes(&self) -> usize {
        minimum_bytes(self.account.pool())
    }

    pub fn has_reservation(&self) -> bool {
        self.reservation.is_some()
    }

    /// Whether an idle session may keep so many bytes that it could compute again.
    pub fn may_cache(&self, bytes: usize) -> bool {
        let pool = self.account.pool();
        bytes == 0 || bytes <= pool.allowance() || pool.taken() <= PoolLevel::Optional.bytes(pool)
    }

    /// The open transaction has written so much.
    pub fn hold_written(&mut self, bytes: usize) -> Result<(), Error> {
        self.written.resize(bytes).map_err(|shortage| {
            let message = format!("too much memory is used by open transactions: {shortage}");
            Error::new(state::OUT_OF_MEMORY, message).hint("Commit more often.")
        })
    }

    pub fn begin_turn(&mut self, gives_way_after: Option<usize>) {
        self.fill(gives_way_after.unwrap_or(SHORT_TURN));
        (self.shares_thread, self.thread) = (gives_way_after.is_some(), None);
        self.note_progress();
        self.account.begin_turn();
    }

    /// In this turn, the statement blocks this thread instead of unwinding for one of its own.
    pub fn give_way_in_place(&mut self, thread: Box<dyn WorkThread>) {
        self.thread = Some(thread);
    }

    pub fn end_turn(&mut self) {
        self.thread = None;
        self.account.end_turn();
        // A slow client of a statement that needs little must not keep others waiting.
        if self.reservation.is_some() && self.held() < UNRESERVED_BYTES {
            self.end_reservation();
        }
    }

    /// Gives the reservation back. What the session still holds counts in the pool from now on.
    pub fn end_reservation(&mut self) {
        if self.reservation.is_some() {
            self.account.set_credit(Credit::Prepaid(0));
            self.reservation = None;
        }
    }

    /// The client has sent so much for the statement.
    pub fn adopt(&mut self, bytes: usize) {
        self.account.adopt(bytes);
    }

    /// The session holds nothing but `kept` bytes between two transactions.
    pub fn settle(&mut self, kept: usize) {
        self.account.settle(kept);
    }

    /// Forgets an interrupt that came too late.
    pub fn begin_request(&mut self) {
        self.interrupter.0.store(0, Ordering::Relaxed);
        self.is_long = false;
    }

    fn fill(&mut self, fuel: usize) {
        self.charged = self.charged();
        (self.fuel, self.filled) = (fuel, fuel);
    }

    /// A statement begins, or begins again.
    pub fn begin_attempt(&mut self) {
        (self.filled, self.charged) = (self.fuel, 0);
    }

    /// What the running statement has used so far.
    pub fn charged(&self) -> usize {
        self.charged + self.filled.saturating_sub(self.fuel)
    }

    #[inline]
    pub fn charge(&mut self, units: usize) -> Result<()> {
        match self.fuel.checked_sub(units) {
            Some(left) => {
                self.fuel = left;
                Ok(())
            }
            None => {
                self.charged += units;
                self.look_around()
            }
        }
    }

    #[cold]
    fn look_around(&mut self) -> Result<()> {
        self.is_long = true;
        self.check_interrupt()?;
        self.give_way()?;
        self.reserve(0)?;
        self.note_progress();
        self.fill(SHORT_TURN);
        Ok(())
    }

    fn note_progress(&self) {
        self.reservation.iter().for_each(Reservation::note_progress);
    }

    /// Gives way before something that is known to take long.
    pub fn give_way(&self) -> Result<()> {
        if self.shares_thread {
            self.thread.as_ref().ok_or(Stop::GiveWay)?.become_long();
        }
        Ok(())
    }

    /// Must come before an operator grows beyond its floor, or spills. It gives way if it has to
    /// wait.
    pub fn reserve_minimum(&mut self) -> Result<()> {
        if self.reservation.is_none() {
            let at_once = self.queue.join().redeem(self.account.pool());
            match at_once {
                Some(reservation) => self.keep(reservation),
                None => self.give_way().and_then(|()| Ok(self.await_reservation()?))?,
            }
        }
        Ok(())
    }

    /// Whether an operator may take so much more, instead of spilling.
    pub fn may_grow(&mut self, bytes: usize) -> bool {
        // The rest of the session's memory is for spilling, and for what cannot spill.
        self.held().saturating_add(bytes) <= self.memory_limit() / 4 * 3
            && !self.reservation.as_ref().is_some_and(Reservation::has_overdraft)
            && self.fits(bytes, PoolLevel::Optional)
            && self.account.check(bytes).is_ok()
    }

    /// Must come before whatever takes much memory at once. On a thread of its own, the statement
    /// waits while others use the memory. It never unwinds.
    pub fn reserve(&mut self, bytes: usize) -> Result<(), Error> {
        let wanted = self.held().saturating_add(bytes);
        if self.thread.is_some()
            && wanted <= self.memory_limit()
            && (wanted >= UNRESERVED_BYTES || !self.fits(bytes, PoolLevel::Required))
        {
            self.await_reservation()?;
            self.await_room(bytes)?;
        }
        self.reserve_at_once(bytes)
    }

    /// For a statement that gets its memory from the client, in many short turns. It gives way if
    /// the pool is nearly full, so that it can wait for what it holds.
    pub fn reserve_held(&mut self) -> Result<()> {
        if !self.fits(0, PoolLevel::Reservations) {
            self.give_way()?;
        }
        Ok(self.reserve(0)?)
    }

    /// As [`Work::reserve`], for a statement that nothing may interrupt any more.
    pub fn reserve_at_once(&mut self, bytes: usize) -> Result<(), Error> {
        self.account.check(bytes).map_err(|shortage| {
            let message = format!("the statement needs too much memory: {shortage}");
            Error::new(state::OUT_OF_MEMORY, message)
        })
    }

    /// Must come before something writes the values of a row that takes so many times their size.
    pub fn reserve_for(&mut self, row: &[Datum], times: usize) -> Result<(), Error> {
        large_bytes(row).map_or(Ok(()), |bytes| self.reserve(times * bytes))
    }

    fn fits(&self, bytes: usize, level: PoolLevel) -> bool {
        self.account.pool_with(bytes).is_none_or(|taken| taken <= level.bytes(self.account.pool()))
    }

    fn await_reservation(&mut self) -> Result<(), Error> {
        if self.reservation.is_some() {
            return Ok(());
        }
        let (ticket, mut stall, pool) = (self.queue.join(), Stall::default(), self.account.pool());
        let reservation = loop {
            if let Some(reservation) = ticket.redeem(pool) {
                break reservation;
            }
            let is_stalled = stall.pauses(&self.queue) >= RESERVATION_STALL_PAUSES;
            if is_stalled && ticket.is_first() || !self.pause_for_memory()? {
                break ticket.insist(pool);
            }
        };
        self.keep(reservation);
        Ok(())
    }

    fn keep(&mut self, reservation: Reservation) {
        self.account.set_credit(Credit::Prepaid(reservation.bytes(self.account.pool())));
        self.reservation = Some(reservation);
    }

    fn await_room(&mut self, bytes: usize) -> Result<(), Error> {
        let mut stall = Stall::default();
        while !self.fits(bytes, PoolLevel::Required) {
            if self.reservation.as_mut().is_some_and(|own| own.take_overdraft(self.account.pool()))
            {
                self.account.set_credit(Credit::Overdraft);
            } else if stall.pauses(&self.queue) >= GROWTH_STALL_PAUSES
                || !self.pause_for_memory()?
            {
                break;
            }
        }
        Ok(())
    }

    /// Returns false if the statement has no thread that may block.
    fn pause_for_memory(&self) -> Result<bool, Error> {
        let Some(thread) = &self.thread else { return Ok(false) };
        if self.shares_thread {
            thread.become_long();
        }
        thread.pause_for_memory()?;
        self.check_interrupt().map(|()| true)
    }

    pub fn check_interrupt(&self) -> Result<(), Error> {
        self.interrupter.check()
    }
}

/// The size of a row, if that has to be reserved before the row is copied.
pub fn large_bytes(row: &[Datum]) -> Option<usize> {
    let of_one = |value: &Datum| match value {
        Datum::Array(_) | Datum::Record(_) => {
            copied_bytes(value).max(units(value) * BYTES_PER_UNIT)
        }
        value => units(value) * BYTES_PER_UNIT,
    };
    Some(row.iter().map(of_one).sum()).filter(|bytes| *bytes >= LARGE_UNITS * BYTES_PER_UNIT)
}

/// For each part of a value that can take much more memory than its text.
pub(crate) fn check_memory() -> Result<(), Error> {
    if memory::is_short() {
        let message = "the statement needs too much memory for a document or an array";
        return Err(Error::new(state::OUT_OF_MEMORY, message));
    }
    Ok(())
}

/// For each part of a text that is being written, and has `length` bytes so far.
pub fn check_written(length: usize, most: usize) -> Result<(), Error> {
    if length > most {
        let message = format!("the text of a value or row is longer than {most} bytes");
        return Err(Error::new(state::PROGRAM_LIMIT, message));
    }
    if length < LARGE_UNITS * BYTES_PER_UNIT { Ok(()) } else { check_memory() }
}

/// What a row takes, about.
pub fn bytes_of(row: &[Datum]) -> usize {
    let heap = |value: &Datum| match value {
        Datum::Text(text) => text.len(),
        Datum::Bytes(bytes) => bytes.len(),
        value => units(value) * BYTES_PER_UNIT,
    };
    size_of_val(row) + row.iter().map(heap).sum::<usize>()
}

/// What a list of rows takes for this one, with all that lies within its values. It follows from
/// the values alone, so a value that rows share counts for each.
pub fn footprint(row: &[Datum]) -> usize {
    let heap = |value: &Datum| match value {
        Datum::Text(text) => ALLOCATION_BYTES + text.len(),
        Datum::Padded(padded) => ALLOCATION_BYTES + padded.text.len(),
        Datum::Folded(folded) => 2 * (ALLOCATION_BYTES + folded.text.len()),
        Datum::Bytes(bytes) => ALLOCATION_BYTES + bytes.len(),
        Datum::Numeric(number) => 2 * ALLOCATION_BYTES + number.units() * BYTES_PER_UNIT,
        Datum::Json(Jsonb::Tree(tree)) => ALLOCATION_BYTES + json_footprint(tree),
        Datum::Json(stored) => 3 * ALLOCATION_BYTES + TREE_TIMES * stored.text().len(),
        Datum::Array(array) => 3 * ALLOCATION_BYTES + footprint(&array.values),
        Datum::Record(record) => 2 * ALLOCATION_BYTES + footprint(&record.values),
        _ => 0,
    };
    ALLOCATION_BYTES + size_of_val(row) + row.iter().map(heap).sum::<usize>()
}

pub(crate) fn json_footprint(json: &Json) -> usize {
    let member =
        |(key, value): &(String, Json)| ALLOCATION_BYTES + key.len() + json_footprint(value);
    size_of::<Json>()
        + match json {
            Json::String(text) => text.len(),
            Json::Array(items) => items.iter().map(json_footprint).sum(),
            Json::Object(members) => members.iter().map(member).sum(),
            _ => 0,
        }
}

/// What it costs to look at all of a value.
#[inline]
pub fn units(value: &Datum) -> usize {
    match value {
        Datum::Text(text) => text.len() / BYTES_PER_UNIT,
        Datum::Padded(padded) => (padded.text.len() + padded.blanks) / BYTES_PER_UNIT,
        Datum::Bytes(bytes) => bytes.len() / BYTES_PER_UNIT,
        Datum::Array(array) => array.values.len() / 8,
        // What lies deeper is counted where functions read it.
        Datum::Json(Jsonb::Tree(tree)) => tree.count() / 8,
        Datum::Json(stored) => stored.text().len() / BYTES_PER_UNIT,
        Datum::Numeric(number) => number.units(),
        _ => 0,
    }
}
