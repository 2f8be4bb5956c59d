//! The switches of a build without planted bugs: constants, so the compiler removes the bugs.

use super::{Assertions, Bug};

/// Whether bugs are compiled in. `quorate --version` shows it.
pub const COMPILED_IN: bool = false;

/// Always false in this build.
#[inline(always)]
#[must_use]
pub const fn planted(_: Bug) -> bool {
    false
}

/// Does nothing, and returns false.
pub fn plant_in_process(_: Bug) -> bool {
    false
}

/// Has no effect in this build.
#[derive(Debug)]
pub struct Planting(());

/// Does nothing.
///
/// # Panics
/// If `bug` or `assertions` ask for a change, since this build contains no bugs.
#[must_use]
pub fn plant(bug: Option<Bug>, assertions: Assertions) -> Planting {
    core::assert!(
        bug.is_none() && assertions == Assertions::On,
        "this build holds no planted bugs: build the lab or the tests without the server"
    );
    Planting(())
}

/// Nothing is planted in this build.
#[must_use]
pub const fn planting() -> (Option<Bug>, Assertions) {
    (None, Assertions::On)
}

/// The core's assertion: the same as the standard one.
#[macro_export]
macro_rules! assert {
    ($($everything:tt)*) => { ::core::assert!($($everything)*) };
}
