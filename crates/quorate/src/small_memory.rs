//! Two habits of the allocator that a small node cannot afford.
//!
//! Transparent huge pages make a node about 5 % faster, but a page of 2 MiB stays resident while
//! any part of it is in use. And mimalloc keeps freed memory for a second, which under large
//! requests is a fifth of a node with 512 MiB.

use std::ffi::{c_int, c_long, c_ulong};

/// With less memory than this, a node does without both.
const PLENTY_BYTES: usize = 2 << 30;

/// An option of prctl(2).
pub(crate) const PR_SET_THP_DISABLE: c_int = 41;
/// `mi_option_purge_delay` of mimalloc.h, in its versions 2 and 3.
const PURGE_DELAY_MS: c_int = 15;

unsafe extern "C" {
    pub(crate) fn prctl(option: c_int, ...) -> c_int;
    pub(crate) fn mi_option_set(option: c_int, value: c_long);
}

/// Call it before the node's threads start. If the kernel refuses, the node only takes more memory.
pub(crate) fn save_if_short() {
    if memory::available_bytes() < PLENTY_BYTES {
        let (on, unused): (c_ulong, c_ulong) = (1, 0);
        // SAFETY: this option takes four integers, and changes only how pages are backed.
        unsafe { prctl(PR_SET_THP_DISABLE, on, unused, unused, unused) };
        // SAFETY: it stores a number, and no other thread reads the options yet.
        unsafe { mi_option_set(PURGE_DELAY_MS, 0) };
    }
}
