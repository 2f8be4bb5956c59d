//! The switches of a build with planted bugs: one set for each thread.

use super::{Assertions, Bug};
use std::cell::Cell;
use std::sync::OnceLock;

/// Whether bugs are compiled in. `quorate --version` shows it.
pub const COMPILED_IN: bool = true;

thread_local! {
    static BUG: Cell<Option<Bug>> = const { Cell::new(None) };
    static ASSERTIONS: Cell<Assertions> = const { Cell::new(Assertions::On) };
}

static BUG_OF_PROCESS: OnceLock<Bug> = OnceLock::new();

#[must_use]
pub fn planted(bug: Bug) -> bool {
    BUG.get() == Some(bug) || BUG_OF_PROCESS.get() == Some(&bug)
}

/// Switches on a bug in all threads, for good. Returns whether it has.
pub fn plant_in_process(bug: Bug) -> bool {
    BUG_OF_PROCESS.set(bug).is_ok()
}

/// Whether a failed assertion panics.
#[must_use]
pub fn asserts() -> bool {
    ASSERTIONS.get() == Assertions::On
}

/// Keeps a bug switched on until it is dropped.
#[derive(Debug)]
pub struct Planting(());

impl Drop for Planting {
    fn drop(&mut self) {
        BUG.set(None);
        ASSERTIONS.set(Assertions::On);
    }
}

/// Switches on a bug in this thread until the result is dropped. Only one at a time.
#[must_use]
pub fn plant(bug: Option<Bug>, assertions: Assertions) -> Planting {
    BUG.set(bug);
    ASSERTIONS.set(assertions);
    Planting(())
}

/// What [`plant`] has switched in this thread, for another one that works in its place.
#[must_use]
pub fn planting() -> (Option<Bug>, Assertions) {
    (BUG.get(), ASSERTIONS.get())
}

/// The core's assertion, which a simulation may switch off.
#[macro_export]
macro_rules! assert {
    ($condition:expr $(,)?) => {
        if !$condition && $crate::asserts() {
            ::core::panic!("assertion failed: {}", ::core::stringify!($condition))
        }
    };
    ($condition:expr, $($text:tt)+) => {
        if !$condition && $crate::asserts() {
            ::core::panic!($($text)+)
        }
    };
}

#[cfg(test)]
mod tests {
    use super::{Assertions, Bug, plant, planted};

    #[test]
    fn a_bug_is_there_while_its_planting_is_kept() {
        let planting = plant(Some(Bug::VoteBeforeSync), Assertions::Off);
        core::assert!(planted(Bug::VoteBeforeSync) && !planted(Bug::SlackRemoved));
        crate::assert!(1 > 2, "passed over");
        drop(planting);
        core::assert!(!planted(Bug::VoteBeforeSync));
    }

    #[test]
    #[should_panic(expected = "two is not three")]
    fn assertions_are_on_unless_switched_off() {
        let two = 2;
        crate::assert!(two == 3, "{} is not three", "two");
    }
}
