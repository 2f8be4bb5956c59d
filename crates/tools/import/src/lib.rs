//! `quorate import`: a client of an old server and of Quorate, which copies data between them.
//!
//! Nodes know nothing of an import, so it needs no feature level. Calls block; work in parallel has
//! a thread and connections of its own.

mod failure;
mod limits;
pub mod postgres;
mod progress;
pub mod redis;
mod transport;
mod url;

pub use failure::Failure;
