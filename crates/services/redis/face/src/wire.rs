//! The bytes of the protocol.

pub(crate) mod reply_writer;
pub(crate) mod request_reader;
mod short_request;
