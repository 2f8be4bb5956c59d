//! Why a request has no result.

use crate::limits::CAUSES;
use prost::Message;
use prost_types::Any;
use store::{EngineError, StoreFailure};
use structures::frame::Stopped;
use temporal_api::enums::v1::{ResourceExhaustedCause, ResourceExhaustedScope};
use temporal_api::errordetails::v1::ResourceExhaustedFailure;
use temporal_api::failure::v1::Failure as Failed;

/// gRPC's codes, as far as they are used here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
pub enum Code {
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    AlreadyExists = 6,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    Aborted = 10,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
}

/// A client is told this, and nothing has changed.
#[derive(Clone, Debug, PartialEq)]
pub struct Refusal {
    pub code: Code,
    pub text: String,
    /// What SDKs read beside the code.
    pub detail: Option<Any>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Failure {
    Refused(Refusal),
    /// A worker's command is wrong: the workflow task fails for this reason
    /// (`WorkflowTaskFailedCause`), and nothing else of it counts.
    BadCommand(i32, String),
    /// The node must stop.
    Broken(StoreFailure),
}

pub(crate) type Result<T> = std::result::Result<T, Failure>;

impl Refusal {
    #[must_use]
    pub fn new(code: Code, text: impl Into<String>) -> Refusal {
        Refusal { code, text: text.into(), detail: None }
    }

    /// The workflow cannot take the request now. SDKs repeat it after a pause.
    pub(crate) fn busy(text: impl Into<String>) -> Refusal {
        let detail = ResourceExhaustedFailure {
            cause: ResourceExhaustedCause::BusyWorkflow as i32,
            scope: ResourceExhaustedScope::Namespace as i32,
        };
        Refusal::new(Code::ResourceExhausted, text).with("ResourceExhaustedFailure", &detail)
    }

    /// With a message of `temporal.api.errordetails.v1`.
    #[must_use]
    pub fn with(mut self, name: &str, detail: &impl Message) -> Refusal {
        let type_url = format!("type.googleapis.com/temporal.api.errordetails.v1.{name}");
        self.detail = Some(Any { type_url, value: detail.encode_to_vec() });
        self
    }
}

pub(crate) fn refuse<T>(code: Code, text: impl Into<String>) -> Result<T> {
    Err(Failure::Refused(Refusal::new(code, text)))
}

/// The argument is wrong.
pub(crate) fn invalid<T>(text: impl Into<String>) -> Result<T> {
    refuse(Code::InvalidArgument, text)
}

pub(crate) fn not_found<T>(text: impl Into<String>) -> Result<T> {
    refuse(Code::NotFound, text)
}

/// Leaves out the causes at the end of a chain that is too long to be read again.
pub(crate) fn shorten(failure: &mut Failed) {
    let mut last = Some(failure);
    for _ in 1..CAUSES {
        last = last.and_then(|failure| failure.cause.as_deref_mut());
    }
    if let Some(last) = last {
        last.cause = None;
    }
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

/// The frame has ended the request, and drops this.
impl From<Stopped> for Failure {
    fn from(stopped: Stopped) -> Failure {
        EngineError::from(stopped).into()
    }
}

/// SDKs repeat a call only if that can help.
impl From<Stopped> for Refusal {
    fn from(stopped: Stopped) -> Refusal {
        let code = match stopped {
            Stopped::Panicked => Code::Internal,
            Stopped::Fuel | Stopped::Time => Code::InvalidArgument,
            Stopped::Memory(_) | Stopped::Repeated | Stopped::Left => Code::ResourceExhausted,
        };
        Refusal::new(code, format!("the call has changed nothing: {stopped}"))
    }
}

impl From<EngineError> for Failure {
    fn from(error: EngineError) -> Failure {
        Failure::Broken(error.into())
    }
}
