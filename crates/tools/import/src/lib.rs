//! `quorate import` and `quorate export`: clients of another server and of Quorate, which copy data
//! between them.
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
