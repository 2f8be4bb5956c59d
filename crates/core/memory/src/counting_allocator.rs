//! An allocator that counts what each thread takes.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;

thread_local! {
    /// Bytes that this thread has allocated, less those that it has freed. What one thread
    /// allocates, another may free, so this can be negative.
    static TAKEN: Cell<isize> = const { Cell::new(0) };
    /// What `TAKEN` may be in the running turn.
    static ALLOWED: Cell<isize> = const { Cell::new(isize::MAX) };
}

/// Lets another allocator do the work.
pub struct CountingAllocator<A>(pub A);

/// What the calling thread has taken since it began: only differences say something.
pub(crate) fn taken() -> isize {
    TAKEN.get()
}

/// From now on, [`is_short`] says when the calling thread has taken more.
pub(crate) fn allow(taken: isize) {
    ALLOWED.set(taken);
}

/// Whether the turn that runs on this thread has taken more than its client had when it began. For
/// work that can make a little into much, and does not know the account.
#[must_use]
pub fn is_short() -> bool {
    TAKEN.get() > ALLOWED.get()
}

/// The calling thread takes over what another one has allocated, and will free it.
pub fn adopt(bytes: usize) {
    count(bytes, 0);
}

/// Runs work whose allocations are no client's, such as a read that fills a cache. What it returns
/// must be freed within such work too.
pub fn uncounted<T>(work: impl FnOnce() -> T) -> T {
    let before = TAKEN.get();
    let result = work();
    TAKEN.set(before);
    result
}

#[inline]
fn count(bytes: usize, freed: usize) {
    // Of the ways to a thread's value, only this one is inlined without link-time optimisation. It
    // cannot fail for a value without a destructor.
    let _ = TAKEN.try_with(|taken| {
        // No layout is larger than `isize::MAX`.
        taken.set(taken.get().wrapping_add_unsigned(bytes).wrapping_sub_unsigned(freed));
    });
}

// SAFETY: every call goes to the allocator inside, with the same arguments; counting allocates
// nothing and does not unwind.
unsafe impl<A: GlobalAlloc> GlobalAlloc for CountingAllocator<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 0);
        // SAFETY: the caller keeps the promises of this method.
        unsafe { self.0.alloc(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, place: *mut u8, layout: Layout) {
        count(0, layout.size());
        // SAFETY: as above.
        unsafe { self.0.dealloc(place, layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 0);
        // SAFETY: as above.
        unsafe { self.0.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn realloc(&self, place: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size, layout.size());
        // SAFETY: as above.
        unsafe { self.0.realloc(place, layout, size) }
    }
}
