//! Why work on files fails, by what the client does next.

use replica::RequestError;
use s3_files::{Failure, Refusal};
use std::fmt;
use store::StoreFailure;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// Nothing has changed; correct the request.
    Refused(Refusal),
    /// A group has not taken the request, or has not answered.
    Cluster(RequestError),
    /// The chosen group has no room, but another one may; try again.
    GroupFull,
    /// No copy could be read; try again, perhaps at another member.
    Unreadable(String),
    /// The bytes of this version are gone: it was replaced long ago, or they were lost.
    Missing,
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Error {
        Error::Refused(refusal)
    }
}

impl From<RequestError> for Error {
    fn from(error: RequestError) -> Error {
        Error::Cluster(error)
    }
}

impl From<StoreFailure> for Error {
    fn from(failure: StoreFailure) -> Error {
        Error::Unreadable(failure.to_string())
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Error {
        match failure {
            Failure::Refused(refusal) => refusal.into(),
            Failure::Broken(failure) => failure.into(),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Refused(refusal) => f.write_str(&refusal.text),
            Error::Cluster(error) => error.fmt(f),
            Error::GroupFull => f.write_str("a node is short of disk space; try again"),
            Error::Unreadable(why) => f.write_str(why),
            Error::Missing => f.write_str("blocks of this version of the object are missing"),
        }
    }
}

impl std::error::Error for Error {}
