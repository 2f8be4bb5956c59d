//! Native Stack: ends the recursion of a script's libraries before the thread's stack does.
//!
//! Each library limits its own depth. But frames are several times larger in an unoptimised build,
//! and libraries can run within each other, as `cjson` does in a callback of `string.gsub`.

use crate::limits::SCRIPT_STACK_BYTES;
use std::cell::Cell;

thread_local! {
    /// The highest address at which this thread has asked. Stacks grow downwards.
    static TOP: Cell<usize> = const { Cell::new(0) };
}

/// Whether a recursion has to end here. It must ask at each level.
pub(super) fn is_used_up() -> bool {
    let marker = 0_u8;
    let here = std::ptr::from_ref(std::hint::black_box(&marker)).addr();
    TOP.set(TOP.get().max(here));
    TOP.get() - here > SCRIPT_STACK_BYTES
}
