//! The checkers, on histories known to be good or bad.

mod linearizability;
mod sequential_consistency;
mod serializability;
mod watch;
