//! Frame: counts the work and the memory of one request while it runs.
//!
//! Every decision and every read runs in [`Budget::run`]. The frame belongs to the thread, so
//! [`crate::Reader`] and [`crate::Draft`] count each record without the help of a command. Three
//! things are limited:
//!
//! - *fuel*, which is the same on every machine: a unit is a byte that is read;
//! - memory, as the allocator counts it (`memory`);
//! - processor time, for work that uses too little fuel. It is looked at now and then.
//!
//! A search or a removal must work on any structure that writes could build. It runs as a
//! [`traversal`], for which the limits of fuel and time grow with the structure.
//!
//! Invariant: once a limit is passed, every further step fails, and the run ends with [`Stopped`]
//! whatever its work returns. The caller then keeps none of its changes.

use crate::command::is_repetition;
use crate::limits::{
    DECISION_FUEL, DECISION_MEMORY_BYTES, DECISION_TIME, LOOK_FUEL, LOOK_STEPS, READ_FUEL,
    READ_MEMORY_BYTES, READ_TIME, RECORD_FUEL, REPETITION_MEMORY_BYTES, REPETITION_TIME,
    TRAVERSALS_MAX,
};
use clocks::Monotonic;
use memory::{Account, Pool, Shortage};
use std::cell::RefCell;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use store::EngineError;

/// The processor time of the calling thread. Simulations have none.
pub type Clock = fn() -> Monotonic;

/// Why a request was ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stopped {
    Fuel,
    Time,
    Memory(Shortage),
    /// A leader ended while it had the request, which needs too much to be tried again.
    Repeated,
    /// The client has left.
    Left,
    /// The request has met a mistake of ours.
    Panicked,
}

impl fmt::Display for Stopped {
    fn fmt(&self, text: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stopped::Fuel => text.write_str("it reads or computes more than one request may"),
            Stopped::Time => text.write_str("it takes more processor time than one request may"),
            Stopped::Memory(shortage) => shortage.fmt(text),
            Stopped::Repeated => text.write_str(
                "a leader ended while it had this request, which is too large to be repeated",
            ),
            Stopped::Left => text.write_str("its client has left"),
            Stopped::Panicked => text.write_str("it has met an internal error"),
        }
    }
}

/// Carries the end through code that expects only the engine to fail. The frame drops it.
impl From<Stopped> for EngineError {
    fn from(stopped: Stopped) -> EngineError {
        EngineError(format!("the request was stopped: {stopped}"))
    }
}

/// What a request may still take.
#[derive(Clone, Debug)]
pub struct Budget {
    fuel: usize,
    memory_bytes: usize,
    /// `None`: the memory is shared with no other request.
    pool: Option<Arc<Pool>>,
    time: Duration,
    clock: Option<Clock>,
    has_left: Option<Arc<AtomicBool>>,
    is_repetition: bool,
    /// Traversals use fuel like other work.
    is_first_attempt: bool,
}

impl Budget {
    /// For work that all other writes wait for. It runs on one thread for each kind of group, and
    /// takes nothing of the clients' pool: readers must not be able to starve it.
    #[must_use]
    pub fn of_write(clock: Option<Clock>) -> Budget {
        Budget {
            fuel: DECISION_FUEL,
            memory_bytes: DECISION_MEMORY_BYTES,
            pool: None,
            time: DECISION_TIME,
            clock,
            has_left: None,
            is_repetition: false,
            is_first_attempt: false,
        }
    }

    /// For a request as a decider gets it. One that a leader had when it ended may be the cause. It
    /// gets what ordinary requests need, and too little to end the next leader.
    #[must_use]
    pub fn of_decision(request: &[u8], clock: Option<Clock>) -> Budget {
        let whole = Budget::of_write(clock);
        if !is_repetition(request) {
            return whole;
        }
        let (memory_bytes, time) = (REPETITION_MEMORY_BYTES, REPETITION_TIME);
        Budget { memory_bytes, time, is_repetition: true, ..whole }
    }

    /// For a read, which shares the pool with the work for other clients.
    #[must_use]
    pub fn of_read(pool: Option<Arc<Pool>>, clock: Option<Clock>) -> Budget {
        let (fuel, memory_bytes, time) = (READ_FUEL, READ_MEMORY_BYTES, READ_TIME);
        Budget { fuel, memory_bytes, pool, time, ..Budget::of_write(clock) }
    }

    /// For a first attempt on a thread that others wait for.
    #[must_use]
    pub fn with_fuel(self, fuel: usize) -> Budget {
        Budget { fuel, is_first_attempt: true, ..self }
    }

    /// The work ends soon after this is set.
    #[must_use]
    pub fn until(self, has_left: Arc<AtomicBool>) -> Budget {
        Budget { has_left: Some(has_left), ..self }
    }

    /// Runs work in a frame. A later run gets the fuel and the time that this one leaves. Within
    /// another frame, the work is part of that one.
    ///
    /// # Errors
    /// Why the work was ended.
    pub fn run<T>(&mut self, work: impl FnOnce() -> T) -> Result<T, Stopped> {
        if FRAME.with_borrow(Option::is_some) {
            let result = work();
            return stopped().map_or(Ok(result), Err);
        }
        FRAME.set(Some(Frame::begin(self.clone())));
        let result = catch_unwind(AssertUnwindSafe(work));
        let mut frame = FRAME.take().expect("only this function ends a frame");
        frame.end();
        (self.fuel, self.time) = (frame.budget.fuel, self.time.saturating_sub(frame.taken));
        let result = result.map_err(|_| Stopped::Panicked)?;
        frame.stopped.map_or(Ok(result), Err)
    }
}

/// Counts work. Outside a frame, all work is free.
///
/// # Errors
/// The request has to end.
pub fn charge(fuel: usize) -> Result<(), Stopped> {
    in_frame(|frame| frame.charge(fuel))
}

/// Counts a record of so many bytes that is read.
///
/// # Errors
/// The request has to end.
pub fn charge_record(bytes: usize) -> Result<(), Stopped> {
    in_frame(|frame| match frame.traversal {
        Some(_) => frame.step(bytes),
        None => frame.charge(RECORD_FUEL + bytes),
    })
}

/// Runs work that passes over stored records about once, and keeps few of them. These records use
/// no fuel, and the request gets [`traversal_time`]. Memory counts as always.
pub fn traversal<T>(work: impl FnOnce() -> T) -> T {
    let has_begun = FRAME.with_borrow_mut(|frame| match frame {
        Some(frame) if frame.traversal.is_none() && !frame.budget.is_first_attempt => {
            frame.traversal = Some(Traversal::default());
            true
        }
        _ => false,
    });
    let result = work();
    if has_begun {
        FRAME.with_borrow_mut(|frame| frame.as_mut().and_then(|frame| frame.traversal.take()));
    }
    result
}

/// Runs a part of the request on at most the fuel in `share`, and leaves the rest there. Its
/// traversals use fuel too. If the share is not enough, the whole request ends.
pub fn within<T>(share: &mut usize, work: impl FnOnce() -> T) -> T {
    let before = FRAME.with_borrow_mut(|frame| {
        let budget = &mut frame.as_mut()?.budget;
        let withheld = budget.fuel.saturating_sub(*share);
        budget.fuel -= withheld;
        Some((withheld, std::mem::replace(&mut budget.is_first_attempt, true)))
    });
    let result = work();
    FRAME.with_borrow_mut(|frame| {
        if let (Some(Frame { budget, .. }), Some((withheld, was_first))) = (frame, before) {
            *share = budget.fuel.min(*share);
            budget.fuel = budget.fuel.saturating_add(withheld);
            budget.is_first_attempt = was_first;
        }
    });
    result
}

/// The processor time that the request may take even beyond its limit: a multiple of its longest
/// traversal. So a few traversals of any length succeed, and a loop of them ends.
#[must_use]
pub fn traversal_time() -> Duration {
    FRAME.with_borrow(|frame| frame.as_ref().map_or(Duration::ZERO, |frame| frame.traversal_time))
}

/// Must come before work that takes much memory at once.
///
/// # Errors
/// The request has to end.
pub fn reserve(bytes: usize) -> Result<(), Stopped> {
    in_frame(|frame| frame.look(bytes))
}

/// For work that can end early with a part of its result.
#[must_use]
pub fn fuel_left() -> usize {
    FRAME.with_borrow(|frame| frame.as_ref().map_or(usize::MAX, |frame| frame.budget.fuel))
}

/// Whether the work gets more fuel elsewhere if this is not enough.
#[must_use]
pub fn is_first_attempt() -> bool {
    FRAME.with_borrow(|frame| frame.as_ref().is_some_and(|frame| frame.budget.is_first_attempt))
}

/// Leaves at least this much fuel, for what must follow work that has succeeded.
pub fn grant(fuel: usize) {
    FRAME.with_borrow_mut(|frame| {
        if let Some(frame) = frame {
            frame.budget.fuel = frame.budget.fuel.max(fuel);
        }
    });
}

fn stopped() -> Option<Stopped> {
    FRAME.with_borrow(|frame| frame.as_ref()?.stopped)
}

fn in_frame(step: impl FnOnce(&mut Frame) -> Result<(), Stopped>) -> Result<(), Stopped> {
    FRAME.with_borrow_mut(|frame| {
        let Some(frame) = frame else { return Ok(()) };
        if frame.stopped.is_none() {
            frame.stopped = step(frame).err().map(|why| match why {
                Stopped::Time | Stopped::Memory(_) if frame.budget.is_repetition => {
                    Stopped::Repeated
                }
                why => why,
            });
        }
        frame.stopped.map_or(Ok(()), Err)
    })
}

thread_local! {
    static FRAME: RefCell<Option<Frame>> = const { RefCell::new(None) };
}

struct Frame {
    budget: Budget,
    account: Account,
    /// Steps since the last look at time and memory.
    steps: u32,
    /// The clock at that look. Small requests never read it.
    looked: Option<Monotonic>,
    /// Processor time between the first look and the last one.
    taken: Duration,
    traversal: Option<Traversal>,
    traversal_time: Duration,
    stopped: Option<Stopped>,
}

#[derive(Default)]
struct Traversal {
    /// The clock at the first look within it. Earlier time may belong to other work.
    begun: Option<Monotonic>,
}

impl Frame {
    fn begin(budget: Budget) -> Frame {
        let pool = budget.pool.clone().unwrap_or_else(|| Arc::new(Pool::new(usize::MAX)));
        let mut account = Account::new(pool, budget.memory_bytes);
        account.begin_turn();
        Frame {
            budget,
            account,
            steps: 0,
            looked: None,
            taken: Duration::ZERO,
            traversal: None,
            traversal_time: Duration::ZERO,
            stopped: None,
        }
    }

    fn end(&mut self) {
        self.account.end_turn();
    }

    fn charge(&mut self, fuel: usize) -> Result<(), Stopped> {
        self.budget.fuel = self.budget.fuel.checked_sub(fuel).ok_or(Stopped::Fuel)?;
        self.step(fuel)
    }

    fn step(&mut self, fuel: usize) -> Result<(), Stopped> {
        if self.budget.has_left.as_ref().is_some_and(|has_left| has_left.load(Ordering::Relaxed)) {
            return Err(Stopped::Left);
        }
        self.steps += 1;
        if self.steps >= LOOK_STEPS || fuel >= LOOK_FUEL || memory::is_short() {
            self.look(0)?;
        }
        Ok(())
    }

    fn look(&mut self, more_bytes: usize) -> Result<(), Stopped> {
        self.steps = 0;
        let budget = &self.budget;
        self.account.check(more_bytes).map_err(Stopped::Memory)?;
        let Some(now) = budget.clock.map(|clock| clock()) else { return Ok(()) };
        self.taken += self.looked.replace(now).map_or(Duration::ZERO, |looked| now.since(looked));
        if let Some(traversal) = self.traversal.as_mut().filter(|_| !budget.is_repetition) {
            let time = now.since(*traversal.begun.get_or_insert(now));
            self.traversal_time = self.traversal_time.max(time * TRAVERSALS_MAX);
        }
        if self.taken < budget.time.max(self.traversal_time) { Ok(()) } else { Err(Stopped::Time) }
    }
}
