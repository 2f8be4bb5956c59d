//! An allocator that counts its calls.

use crate::meter::Counter;
use std::alloc::{GlobalAlloc, Layout, System};

/// The `#[global_allocator]` of a test that measures. A block that grows counts again.
pub struct MeteredAllocator;

// SAFETY: every call goes to the system's allocator, with the same arguments; counting allocates
// nothing and does not unwind.
unsafe impl GlobalAlloc for MeteredAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        Counter::Allocations.add(1);
        // SAFETY: the caller keeps the promises of this method.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, place: *mut u8, layout: Layout) {
        // SAFETY: as above.
        unsafe { System.dealloc(place, layout) }
    }

    unsafe fn realloc(&self, place: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        Counter::Allocations.add(1);
        // SAFETY: as above.
        unsafe { System.realloc(place, layout, size) }
    }
}
