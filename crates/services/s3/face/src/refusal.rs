//! S3's errors: a code that clients act on, a status, and a sentence for people.

use hyper::StatusCode;
use replica::RequestError;
use s3_file_tasks::Error;
use s3_files::Code;
use std::fmt::Display;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) code: &'static str,
    pub(crate) text: String,
    /// S3's further elements for this code. `error_document` adds those that repeat the request.
    pub(crate) fields: Vec<(&'static str, String)>,
}

pub(crate) type Result<T> = std::result::Result<T, Refusal>;

pub(crate) fn refuse<T>(code: &'static str, text: impl Into<String>) -> Result<T> {
    Err(Refusal::new(code, text))
}

impl Refusal {
    pub(crate) fn new(code: &'static str, text: impl Into<String>) -> Refusal {
        Refusal { code, text: text.into(), fields: Vec::new() }
    }

    pub(crate) fn with(mut self, field: &'static str, value: impl Display) -> Refusal {
        self.fields.push((field, value.to_string()));
        self
    }

    pub(crate) fn invalid(what: &str, value: &str) -> Refusal {
        Refusal::new("InvalidArgument", format!("{what} cannot be \"{value:.100}\""))
            .with("ArgumentName", what)
            .with("ArgumentValue", value)
    }

    /// AWS's CRT client recognises an empty object by the size in this error.
    pub(crate) fn unsatisfiable(range: &str, bytes: u64) -> Refusal {
        Refusal::new("InvalidRange", format!("the range is not within the object's {bytes} bytes"))
            .with("RangeRequested", range)
            .with("ActualObjectSize", bytes)
    }

    pub(crate) fn unbuilt(what: &str) -> Refusal {
        Refusal::new("NotImplemented", format!("Quorate does not support {what:.100}"))
    }

    /// A file that is absent or has changed is an answer, and so is a setting that is not set.
    pub(crate) fn is_failure(&self) -> bool {
        let is_absent = self.status() == StatusCode::NOT_FOUND;
        ["NoSuchBucket", "NoSuchUpload"].contains(&self.code)
            || !is_absent && self.code != "PreconditionFailed"
    }

    pub(crate) fn status(&self) -> StatusCode {
        match self.code {
            "AccessDenied"
            | "AccessForbidden"
            | "InvalidAccessKeyId"
            | "SignatureDoesNotMatch"
            | "RequestTimeTooSkewed"
            | "QuotaExceeded" => StatusCode::FORBIDDEN,
            code if code.starts_with("NoSuch") || code.contains("NotFound") => {
                StatusCode::NOT_FOUND
            }
            "MethodNotAllowed" => StatusCode::METHOD_NOT_ALLOWED,
            "BucketNotEmpty" => StatusCode::CONFLICT,
            "MissingContentLength" => StatusCode::LENGTH_REQUIRED,
            "PreconditionFailed" => StatusCode::PRECONDITION_FAILED,
            "InvalidRange" => StatusCode::RANGE_NOT_SATISFIABLE,
            "InternalError" => StatusCode::INTERNAL_SERVER_ERROR,
            "NotImplemented" => StatusCode::NOT_IMPLEMENTED,
            "SlowDown" | "ServiceUnavailable" => StatusCode::SERVICE_UNAVAILABLE,
            "InsufficientStorage" => StatusCode::INSUFFICIENT_STORAGE,
            _ => StatusCode::BAD_REQUEST,
        }
    }
}

impl From<s3_files::Refusal> for Refusal {
    fn from(refusal: s3_files::Refusal) -> Refusal {
        let code = match refusal.code() {
            Code::InvalidRequest => "InvalidRequest",
            Code::NoSuchBucket => "NoSuchBucket",
            Code::NoSuchKey => "NoSuchKey",
            Code::NoSuchUpload => "NoSuchUpload",
            Code::BucketNotEmpty => "BucketNotEmpty",
            Code::TooManyBuckets => "TooManyBuckets",
            Code::PreconditionFailed => "PreconditionFailed",
            Code::QuotaExceeded => "QuotaExceeded",
            Code::InvalidPart => "InvalidPart",
            Code::InvalidPartOrder => "InvalidPartOrder",
            Code::EntityTooSmall => "EntityTooSmall",
            Code::EntityTooLarge => "EntityTooLarge",
            Code::BadDigest => "BadDigest",
            // Clients repeat a request after this one.
            Code::Expired => "RequestTimeout",
            Code::TooMuchWork => "SlowDown",
            Code::NotImplemented => "NotImplemented",
            Code::AccessDenied => "AccessDenied",
        };
        Refusal::new(code, refusal.text)
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Refusal {
        let code = match error {
            Error::Refused(refusal) => return refusal.into(),
            Error::Cluster(RequestError::NotCapable) => {
                let text = "S3 needs feature level 5: upgrade all nodes of the cluster";
                return Refusal::new("NotImplemented", text);
            }
            Error::Cluster(RequestError::Overloaded) | Error::GroupFull => "SlowDown",
            Error::Cluster(RequestError::NoSpace) => "InsufficientStorage",
            Error::Cluster(_) | Error::Unreadable(_) => "ServiceUnavailable",
            Error::Missing => "InternalError",
        };
        Refusal::new(code, error.to_string())
    }
}
