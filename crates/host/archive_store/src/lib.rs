//! The stores of an archive: a directory, or a bucket of S3, Google Cloud Storage or Azure Blob
//! Storage, through the crate `object_store`.
//!
//! Not here: what the objects hold (`archive`).
#![forbid(unsafe_code)]

mod failure;
mod http_client;
mod location;
#[cfg(test)]
mod mock_server;
mod provider;
mod proxy;
mod store;
#[cfg(test)]
mod tests;
mod variables;

pub use location::{Credentials, Location};
pub use provider::Provider;
pub use store::RetryPolicy;

fn failed(why: impl ToString) -> archive::Error {
    archive::Error::Failed(why.to_string())
}
