//! What the archive needs of a directory or an S3 bucket.

use crate::Error;
use bytes::Bytes;
use tasks::Pending;

/// Immutable objects, with names whose parts are separated by `/`.
///
/// An operation may begin before its future is polled, and go on after that is dropped. It ends in
/// a bounded time. After an error it may have taken effect.
pub trait ObjectStore: Send + Sync {
    /// Durably writes a whole object, unless the name is taken (`If-None-Match: *`).
    fn create(&self, name: &str, content: Bytes) -> Pending<Result<Creation, Error>>;

    fn get(&self, name: &str) -> Pending<Result<Option<Bytes>, Error>>;

    /// The first bytes of an object, up to `length`.
    fn peek(&self, name: &str, length: usize) -> Pending<Result<Option<Bytes>, Error>>;

    /// The objects and folders directly in a folder, by the last part of their names, ascending.
    fn list(&self, folder: &str) -> Pending<Result<Vec<String>, Error>>;

    /// A missing object is no error.
    fn delete(&self, name: &str) -> Pending<Result<(), Error>>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Creation {
    Created,
    /// The name is taken, perhaps by an earlier attempt whose answer was lost.
    Exists,
}
