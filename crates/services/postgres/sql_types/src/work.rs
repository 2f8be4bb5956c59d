//! Work: how much a statement does before it looks around, and how much memory its session takes.
//!
//! Whatever a client can make long uses fuel. Once that is used up, the statement sees whether
//! somebody stops it, and whether its memory is too large. On a thread that serves other clients
//! too, it then gives way: it unwinds, and begins again on a thread of its own. On a thread for
//! short statements it gives way in place.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use memory::{Account, Pool, Share, Shortage};

use crate::error::{Error, state};
use crate::limits::SHORT_TURN;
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
    /// Makes the thread one for long statements. It may be called again.
    becomes_long: Option<Box<dyn Fn() + Send + Sync>>,
    interrupter: Interrupter,
    account: Account,
    /// The most that the session may take, however much is free.
    memory_limit: usize,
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
            becomes_long: None,
            interrupter: Interrupter::default(),
            account: Account::new(pool.clone(), usize::MAX),
            memory_limit: usize::MAX,
            written: Share::new(pool),
        }
    }
}

impl Work {
    pub fn interrupter(&self) -> Interrupter {
        self.interrupter.clone()
    }

    pub fn set_memory(&mut self, mut account: Account, written: Share) {
        if let Err(Shortage::Own(most)) = account.check(usize::MAX) {
            self.memory_limit = most;
        }
        (self.account, self.written) = (account, written);
    }

    pub fn memory_limit(&self) -> usize {
        self.memory_limit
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
        (self.shares_thread, self.becomes_long) = (gives_way_after.is_some(), None);
        self.account.begin_turn();
    }

    /// In this turn, the statement calls this instead of unwinding for a thread of its own.
    pub fn give_way_in_place(&mut self, becomes_long: Box<dyn Fn() + Send + Sync>) {
        self.becomes_long = Some(becomes_long);
    }

    pub fn end_turn(&mut self) {
        self.becomes_long = None;
        self.account.end_turn();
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
        self.reserve(0)?;
        self.give_way()?;
        self.fill(SHORT_TURN);
        Ok(())
    }

    /// Gives way before something that is known to take long.
    pub fn give_way(&self) -> Result<()> {
        if self.shares_thread {
            self.becomes_long.as_ref().ok_or(Stop::GiveWay)?();
        }
        Ok(())
    }

    /// Must come before whatever takes much memory at once.
    pub fn reserve(&mut self, bytes: usize) -> Result<(), Error> {
        self.account.check(bytes).map_err(|shortage| {
            let message = format!("the statement needs too much memory: {shortage}");
            Error::new(state::OUT_OF_MEMORY, message)
        })
    }

    /// Must come before something writes the values of a row that takes so many times their size.
    pub fn reserve_for(&mut self, row: &[Datum], times: usize) -> Result<(), Error> {
        let units: usize = row.iter().map(units).sum();
        if units < LARGE_UNITS { Ok(()) } else { self.reserve(times * units * BYTES_PER_UNIT) }
    }

    pub fn check_interrupt(&self) -> Result<(), Error> {
        self.interrupter.check()
    }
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

fn json_footprint(json: &Json) -> usize {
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
        Datum::Bytes(bytes) => bytes.len() / BYTES_PER_UNIT,
        Datum::Array(array) => array.values.len() / 8,
        // What lies deeper is counted where functions read it.
        Datum::Json(Jsonb::Tree(tree)) => tree.count() / 8,
        Datum::Json(stored) => stored.text().len() / BYTES_PER_UNIT,
        Datum::Numeric(number) => number.units(),
        _ => 0,
    }
}
