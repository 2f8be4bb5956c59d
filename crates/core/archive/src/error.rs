//! Why work with an archive failed, by what the caller does next.

use replica::RequestError;
use std::fmt;
use store::{EngineError, StoreFailure};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The store or a member did not answer as wanted. Retry later.
    Unavailable(String),
    /// An object was written with a key that is not given; zero if it is not encrypted.
    WrongKey { object: String, key: u64 },
    /// An object that a manifest names is gone. Use an earlier or a much later cut.
    Missing { object: String },
    /// An object is not what was written under its name. The same advice holds.
    Corrupt { object: String, reason: String },
    /// The archive has no such cut, mark or time. Ask for another one.
    NoSuchPoint(String),
    /// A retry does not help: the settings, the local disk or the archived data are at fault.
    Failed(String),
}

impl Error {
    /// Whether the store has lost or changed an object.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        matches!(self, Error::Missing { .. } | Error::Corrupt { .. })
    }

    pub(crate) fn corrupt(object: &str, reason: impl ToString) -> Error {
        Error::Corrupt { object: object.to_owned(), reason: reason.to_string() }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Unavailable(why) | Error::NoSuchPoint(why) | Error::Failed(why) => {
                f.write_str(why)
            }
            Error::WrongKey { object, key: 0 } => write!(
                f,
                "wrong archive key: {object} is not encrypted; use --archive-key none, or add the \
                 line none to the key file"
            ),
            Error::WrongKey { object, key } => write!(
                f,
                "wrong archive key: {object} is encrypted with the key {key:016x}, which \
                 --archive-key does not provide"
            ),
            Error::Missing { object } => write!(f, "{object} is missing from the archive"),
            Error::Corrupt { object, reason } => write!(f, "{object} is corrupt: {reason}"),
        }
    }
}

impl std::error::Error for Error {}

impl From<StoreFailure> for Error {
    fn from(failure: StoreFailure) -> Error {
        Error::Failed(failure.to_string())
    }
}

impl From<EngineError> for Error {
    fn from(error: EngineError) -> Error {
        Error::Failed(error.to_string())
    }
}

impl From<RequestError> for Error {
    fn from(error: RequestError) -> Error {
        Error::Unavailable(error.to_string())
    }
}
