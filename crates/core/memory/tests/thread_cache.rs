//! The thread cache as the global allocator, over one that checks what it is given back.

use memory::ThreadCache;
use std::alloc::{GlobalAlloc, Layout, System};
use std::hint::black_box;
use std::sync::atomic::{AtomicIsize, AtomicUsize, Ordering::SeqCst};

#[global_allocator]
// SAFETY: it is the global allocator.
static ALLOCATOR: ThreadCache<Checking> = unsafe { ThreadCache::new(Checking) };

/// Only one test allocates blocks of this size.
const WATCHED_BYTES: usize = 976;
static WATCHED: AtomicIsize = AtomicIsize::new(0);
static WRONG_LAYOUTS: AtomicUsize = AtomicUsize::new(0);

/// Writes each block's layout behind it.
struct Checking;

fn with_note(layout: Layout) -> Layout {
    Layout::from_size_align(layout.size() + size_of::<Layout>(), layout.align()).expect("it fits")
}

// SAFETY: the system's blocks have room for the note behind what the caller uses.
unsafe impl GlobalAlloc for Checking {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        WATCHED.fetch_add(isize::from(layout.size() == WATCHED_BYTES), SeqCst);
        // SAFETY: see above.
        unsafe {
            let block = System.alloc(with_note(layout));
            if !block.is_null() {
                block.add(layout.size()).cast::<Layout>().write_unaligned(layout);
            }
            block
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        WATCHED.fetch_sub(isize::from(layout.size() == WATCHED_BYTES), SeqCst);
        // SAFETY: see above.
        unsafe {
            let noted = block.add(layout.size()).cast::<Layout>().read_unaligned();
            WRONG_LAYOUTS.fetch_add(usize::from(noted != layout), SeqCst);
            System.dealloc(block, with_note(layout));
        }
    }
}

#[test]
fn a_thread_keeps_a_few_blocks_until_it_ends() {
    let thread = std::thread::spawn(|| {
        let block = |bytes| black_box(Vec::<u8>::with_capacity(bytes));
        let address = |block: Vec<u8>| block.as_ptr().addr();
        assert_eq!(address(block(WATCHED_BYTES)), address(block(WATCHED_BYTES - 15)));
        drop([WATCHED_BYTES; 40].map(block));
        assert_eq!(WATCHED.load(SeqCst), 16);
    });
    thread.join().expect("it holds");
    assert_eq!(WATCHED.load(SeqCst), 0);
}

#[test]
fn blocks_keep_their_bytes_and_alignment_through_all_sizes() {
    #[repr(align(64))]
    struct Aligned(u8);

    let sizes = [1, 15, 16, 17, 500, 1023, 1024, 1025, 5000];
    for (from, to) in sizes.into_iter().flat_map(|from| sizes.map(|to| (from, to))) {
        let mut bytes: Vec<u8> = black_box(vec![0; from]);
        assert!(bytes.iter().all(|byte| *byte == 0));
        bytes.fill(7);
        bytes.reserve_exact(to.saturating_sub(from));
        bytes.resize(to, 9);
        bytes.shrink_to_fit();
        assert!(bytes.iter().enumerate().all(|(at, byte)| *byte == if at < from { 7 } else { 9 }));
        drop(black_box(vec![1_u8; 64]));
        let aligned = black_box(Box::new(Aligned(1)));
        assert_eq!((black_box(std::ptr::from_ref(&*aligned).addr()) % 64, aligned.0), (0, 1));
    }
    assert_eq!(WRONG_LAYOUTS.load(SeqCst), 0);
}
