//! Errors as SDKs read them: a code, a text, and a typed detail.

use crate::limits::{ERROR_DETAIL_BYTES, ERROR_TEXT_BYTES};
use prost::Message;
use prost_types::Any;
use replica::RequestError;
use store::BudgetExceeded;
use structures::frame::Stopped;
use temporal_api::enums::v1::{ResourceExhaustedCause, ResourceExhaustedScope};
use temporal_api::errordetails::v1::ResourceExhaustedFailure;
use tonic::{Code, Status};
use workflows::reading::ReadError;

/// `google.rpc.Status`, which carries the details.
#[derive(Clone, PartialEq, Message)]
struct Detailed {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(message, repeated, tag = "3")]
    details: Vec<Any>,
}

pub(crate) fn status(code: i32, mut text: String, detail: Option<Any>) -> Status {
    if text.len() > ERROR_TEXT_BYTES {
        text.truncate(text.floor_char_boundary(ERROR_TEXT_BYTES));
        text.push_str("... <truncated>");
    }
    let detail = detail.filter(|detail| detail.value.len() <= ERROR_DETAIL_BYTES);
    let Some(detail) = detail else { return Status::new(Code::from_i32(code), text) };
    let detailed = Detailed { code, message: text.clone(), details: vec![detail] };
    Status::with_details(Code::from_i32(code), text, detailed.encode_to_vec().into())
}

/// Clients repeat after UNAVAILABLE, and go slower after RESOURCE_EXHAUSTED.
pub(crate) fn of_request(error: &RequestError) -> Status {
    match error {
        RequestError::Overloaded | RequestError::NoSpace => exhausted(
            ResourceExhaustedCause::SystemOverloaded,
            ResourceExhaustedScope::System,
            error.to_string(),
        ),
        RequestError::NotCapable | RequestError::Fenced => {
            Status::failed_precondition(error.to_string())
        }
        RequestError::TooLarge => {
            Status::resource_exhausted(format!("grpc: received message larger than max: {error}"))
        }
        _ => Status::unavailable(error.to_string()),
    }
}

pub(crate) fn of_budget(exceeded: &BudgetExceeded) -> Status {
    let scope = match exceeded.name.starts_with("namespace:") {
        true => ResourceExhaustedScope::Namespace,
        false => ResourceExhaustedScope::System,
    };
    exhausted(ResourceExhaustedCause::PersistenceStorageLimit, scope, exceeded.to_string())
}

fn exhausted(cause: ResourceExhaustedCause, scope: ResourceExhaustedScope, text: String) -> Status {
    let failure = ResourceExhaustedFailure { cause: cause as i32, scope: scope as i32 };
    let type_url = "type.googleapis.com/temporal.api.errordetails.v1.ResourceExhaustedFailure";
    let detail = Any { type_url: type_url.to_owned(), value: failure.encode_to_vec() };
    status(Code::ResourceExhausted as i32, text, Some(detail))
}

pub(crate) fn of_read(error: ReadError) -> Status {
    match error {
        ReadError::Refused(refusal) => status(refusal.code as i32, refusal.text, refusal.detail),
        ReadError::Broken(failure) => Status::unavailable(failure.to_string()),
    }
}

pub(crate) fn of_frame(stopped: Stopped) -> Status {
    of_read(ReadError::Refused(stopped.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_does_not_repeat_a_long_request() {
        let name = "ü".repeat(1 << 20);
        let detail = Any { type_url: String::new(), value: name.clone().into() };
        let status = status(Code::NotFound as i32, format!("Namespace {name}"), Some(detail));
        assert!(status.message().len() < ERROR_TEXT_BYTES + 20 && status.details().is_empty());
        assert_eq!(status.code(), Code::NotFound);
    }
}
