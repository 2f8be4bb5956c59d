//! Blocking commands: clients that wait for a key to change.

pub(crate) mod long_polls;
pub(crate) mod tickets;
pub(crate) mod waiting_line;
pub(crate) mod waiting_pops;
