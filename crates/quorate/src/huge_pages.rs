//! Transparent huge pages, which the allocator asks for, make a node about 5 % faster. But a page
//! of 2 MiB stays resident while any part of it is in use, and a small node cannot afford that.

use std::ffi::{c_int, c_ulong};

/// With less memory than this, a node does without huge pages.
const PLENTY_BYTES: usize = 2 << 30;

/// An option of prctl(2).
const PR_SET_THP_DISABLE: c_int = 41;

unsafe extern "C" {
    fn prctl(option: c_int, ...) -> c_int;
}

/// Call it before the node's threads start. If the kernel refuses, the node only takes more memory.
pub(crate) fn avoid_if_memory_is_short() {
    if memory::available_bytes() < PLENTY_BYTES {
        let (on, unused): (c_ulong, c_ulong) = (1, 0);
        // SAFETY: this option takes four integers, and changes only how pages are backed.
        unsafe { prctl(PR_SET_THP_DISABLE, on, unused, unused, unused) };
    }
}
