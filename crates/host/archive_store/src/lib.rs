//! The stores of an archive: a directory or an S3 bucket, through the crate `object_store`.
//!
//! Not here: what the objects hold (`archive`).
#![forbid(unsafe_code)]

mod http_client;
mod location;
mod store;

pub use location::{Credentials, Location};
