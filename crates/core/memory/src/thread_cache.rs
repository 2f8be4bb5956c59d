//! Thread Cache: gives a thread the small blocks back that it has freed last.
//!
//! mimalloc uses a freed block again only after all other blocks of its page. So most allocations
//! of a request miss the processor's caches, although the request before has freed the same sizes.
//! Here each size has a short stack, as in glibc's tcache.
//!
//! Invariant: each block in a stack came from the allocator inside, with the layout of its class,
//! and nothing else refers to it. A thread frees its stacks when it ends.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ptr::null_mut;

/// Sizes are rounded up to this, which is also the alignment of all blocks.
const STEP_BYTES: usize = 16;
/// Larger blocks are not kept.
const BLOCK_BYTES_MAX: usize = 1024;
/// Blocks of each size that a thread keeps: 520 KiB in all, at most.
const BLOCKS_MAX: u8 = 16;
const CLASSES: usize = BLOCK_BYTES_MAX / STEP_BYTES;

thread_local! {
    static STACKS: Stacks = const {
        Stacks {
            tops: [const { Cell::new(null_mut()) }; CLASSES],
            heights: [const { Cell::new(0) }; CLASSES],
        }
    };
}

/// Each block begins with the address of the one below it.
struct Stacks {
    tops: [Cell<*mut u8>; CLASSES],
    heights: [Cell<u8>; CLASSES],
}

/// Blocks of one size. Its number is below `CLASSES`.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Class(usize);

/// Lets another allocator do the rest of the work.
pub struct ThreadCache<A>(A);

impl<A> ThreadCache<A> {
    /// # Safety
    /// It must be the process's only one, and the global allocator must pass its calls on to it.
    pub const unsafe fn new(inside: A) -> ThreadCache<A> {
        ThreadCache(inside)
    }
}

impl Class {
    #[inline]
    fn of(bytes: usize, alignment: usize) -> Option<Class> {
        let number = bytes.wrapping_sub(1) / STEP_BYTES;
        (number < CLASSES && alignment <= STEP_BYTES).then_some(Class(number))
    }

    #[inline]
    fn layout(self) -> Layout {
        // SAFETY: the alignment is a power of two, and the size a small multiple of it.
        unsafe { Layout::from_size_align_unchecked((self.0 + 1) * STEP_BYTES, STEP_BYTES) }
    }

    /// Null if the thread has no block of this size.
    #[inline]
    fn pop(self) -> *mut u8 {
        STACKS.try_with(|stacks| stacks.pop(self)).unwrap_or(null_mut())
    }

    /// Returns whether the thread keeps the block.
    ///
    /// # Safety
    /// The block is of this class, and is not used any more.
    #[inline]
    unsafe fn push(self, block: *mut u8) -> bool {
        let push = |Stacks { tops, heights }: &Stacks| {
            let has_room = heights[self.0].get() < BLOCKS_MAX;
            if has_room {
                // SAFETY: each block has the size of an address at least.
                unsafe { block.cast::<*mut u8>().write_unaligned(tops[self.0].replace(block)) };
                heights[self.0].update(|height| height.wrapping_add(1));
            }
            has_room
        };
        STACKS.try_with(push).unwrap_or(false)
    }
}

impl Stacks {
    #[inline]
    fn pop(&self, Class(number): Class) -> *mut u8 {
        let block = self.tops[number].get();
        if !block.is_null() {
            // SAFETY: the block belongs to the stack, and `push` has written the address.
            self.tops[number].set(unsafe { block.cast::<*mut u8>().read_unaligned() });
            self.heights[number].update(|height| height.wrapping_sub(1));
        }
        block
    }
}

impl Drop for Stacks {
    fn drop(&mut self) {
        for class in (0..CLASSES).map(Class) {
            while let Some(block) = Some(self.pop(class)).filter(|block| !block.is_null()) {
                // SAFETY: the global allocator passes it to the cache. That no longer finds the
                // thread's stacks, and passes it to the allocator that it came from.
                unsafe { std::alloc::dealloc(block, class.layout()) };
            }
        }
    }
}

// SAFETY: a block of a class is as large and as aligned as each layout of that class. The allocator
// inside always gets the layout that it has made a block with. Nothing here allocates or unwinds.
unsafe impl<A: GlobalAlloc> GlobalAlloc for ThreadCache<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let class = Class::of(layout.size(), layout.align());
        let kept = class.map_or(null_mut(), Class::pop);
        if !kept.is_null() {
            return kept;
        }
        // SAFETY: neither layout is empty.
        unsafe { self.0.alloc(class.map_or(layout, Class::layout)) }
    }

    #[inline]
    unsafe fn dealloc(&self, place: *mut u8, layout: Layout) {
        let class = Class::of(layout.size(), layout.align());
        // SAFETY: the caller gives the block up, which was made for this layout.
        unsafe {
            if !class.is_some_and(|class| class.push(place)) {
                self.0.dealloc(place, class.map_or(layout, Class::layout));
            }
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let class = Class::of(layout.size(), layout.align());
        // SAFETY: neither layout is empty.
        unsafe { self.0.alloc_zeroed(class.map_or(layout, Class::layout)) }
    }

    #[inline]
    unsafe fn realloc(&self, place: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        let classes = [layout.size(), size].map(|bytes| Class::of(bytes, layout.align()));
        match classes {
            // SAFETY: the caller keeps the promises of this method.
            [None, None] => unsafe { self.0.realloc(place, layout, size) },
            [old, new] if old == new => place,
            // SAFETY: the caller promises that the new size makes a layout. Both blocks have the
            // bytes that are copied.
            _ => unsafe {
                let moved = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
                if !moved.is_null() {
                    moved.copy_from_nonoverlapping(place, layout.size().min(size));
                    self.dealloc(place, layout);
                }
                moved
            },
        }
    }
}
