//! Why a request on files fails.

use prost::{Enumeration, Message};
use store::{EngineError, StoreFailure};

/// The kinds of refusals, with S3's names. A number never changes its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Code {
    /// Also what a member makes of a code that only a newer leader knows.
    InvalidRequest = 0,
    NoSuchBucket = 1,
    NoSuchKey = 2,
    NoSuchUpload = 3,
    BucketNotEmpty = 4,
    TooManyBuckets = 5,
    PreconditionFailed = 6,
    QuotaExceeded = 7,
    InvalidPart = 8,
    InvalidPartOrder = 9,
    EntityTooSmall = 10,
    EntityTooLarge = 11,
    BadDigest = 12,
    /// The content is no longer open. The client can send it again.
    Expired = 13,
    /// The decision took more than its frame allows.
    TooMuchWork = 14,
    NotImplemented = 15,
    /// The bucket blocks public access.
    AccessDenied = 16,
}

/// A request has changed nothing, and would fail again as it is.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Refusal {
    #[prost(enumeration = "Code", tag = "1")]
    pub code: i32,
    /// One sentence for the client.
    #[prost(string, tag = "2")]
    pub text: String,
}

impl Refusal {
    pub fn new(code: Code, text: impl Into<String>) -> Refusal {
        Refusal { code: code as i32, text: text.into() }
    }

    #[must_use]
    pub fn no_bucket(bucket: &str) -> Refusal {
        Refusal::new(Code::NoSuchBucket, format!("there is no bucket {bucket}"))
    }

    #[must_use]
    pub fn no_file(name: &str) -> Refusal {
        Refusal::new(Code::NoSuchKey, format!("there is no object {name:?}"))
    }

    #[must_use]
    pub fn no_upload() -> Refusal {
        Refusal::new(Code::NoSuchUpload, "there is no such upload; it may have ended")
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    Refused(Refusal),
    /// The state cannot be read.
    Broken(StoreFailure),
}

pub(crate) type Result<T> = std::result::Result<T, Failure>;

pub(crate) fn refuse<T>(code: Code, text: impl Into<String>) -> Result<T> {
    Err(Refusal::new(code, text).into())
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Failure {
        Failure::Refused(refusal)
    }
}

impl From<StoreFailure> for Failure {
    fn from(failure: StoreFailure) -> Failure {
        Failure::Broken(failure)
    }
}

impl From<EngineError> for Failure {
    fn from(error: EngineError) -> Failure {
        Failure::Broken(error.into())
    }
}
