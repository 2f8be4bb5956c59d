//! Messages of PostgreSQL's protocol: bytes to types, and back. Nothing here does I/O.

pub(crate) mod backend;
pub(crate) mod frontend;
pub(crate) mod relayed;
pub(crate) mod startup_packet;
