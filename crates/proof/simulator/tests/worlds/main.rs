//! Whole clusters on one thread. Planted bugs are in `mutants.rs`, which needs a build of its own.

mod regressions;
mod seeds;
mod shrink;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
