//! The bytes of Kafka's protocol: how fields are written, and which message has which fields in
//! which version.
//!
//! Reading takes hostile bytes: it never panics, and allocates no more than what has arrived.

pub(crate) mod assigned_group_messages;
pub(crate) mod fields;
pub(crate) mod group_messages;
#[cfg(test)]
mod hostile_bytes;
pub(crate) mod messages;
pub(crate) mod operator_messages;
pub(crate) mod quota_messages;

pub(crate) use fields::{Input, Malformed, Output, Wire};
