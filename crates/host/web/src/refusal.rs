//! Refusal: why a request is not served, by what the browser does next.

use axum::body::Bytes;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use node::ReportError;
use serde::Serialize;
use serde_json::json;

/// Each has a sentence for the viewer, which is sent as `{"error": …}`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// Correct the request.
    Invalid(String),
    /// Log in.
    NotLoggedIn(&'static str),
    Forbidden(String),
    NotFound(String),
    /// Try again later.
    Unavailable(String),
}

impl From<ReportError> for Refusal {
    fn from(error: ReportError) -> Refusal {
        match error {
            ReportError::Invalid(sentence) => Refusal::Invalid(sentence),
            ReportError::Denied(sentence) => Refusal::Forbidden(sentence),
            ReportError::Unavailable(sentence) => Refusal::Unavailable(sentence),
        }
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let error = |status, sentence: &str| (status, json(&json!({ "error": sentence })));
        match self {
            Refusal::Invalid(why) => error(StatusCode::BAD_REQUEST, &why).into_response(),
            Refusal::NotLoggedIn(why) => {
                let (status, body) = error(StatusCode::UNAUTHORIZED, why);
                (status, [(header::WWW_AUTHENTICATE, "Bearer")], body).into_response()
            }
            Refusal::Forbidden(why) => error(StatusCode::FORBIDDEN, &why).into_response(),
            Refusal::NotFound(why) => error(StatusCode::NOT_FOUND, &why).into_response(),
            Refusal::Unavailable(why) => {
                error(StatusCode::SERVICE_UNAVAILABLE, &why).into_response()
            }
        }
    }
}

/// A response with this body.
pub(crate) fn json(body: &impl Serialize) -> Response {
    json_response(json_text(body).into())
}

pub(crate) fn json_text(body: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(body).expect("all keys are texts")
}

pub(crate) fn json_response(text: Bytes) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}
