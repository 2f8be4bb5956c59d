//! Memory: how much there is, what each thread takes, and shares of it for clients' work.
//!
//! A client can make a server allocate in many ways: rows, values, parsed text, open transactions.
//! Instead of a sum at each place, the allocator counts what each thread takes, and an [`Account`]
//! adds up what was taken while its client was served.

mod account;
mod counting_allocator;
mod machine;
mod thread_cache;

pub use account::{Account, Credit, Pool, Share, Shortage};
pub use counting_allocator::{CountingAllocator, adopt, is_short, uncounted};
pub use machine::{available_bytes, buffer_bytes};
pub use thread_cache::ThreadCache;
