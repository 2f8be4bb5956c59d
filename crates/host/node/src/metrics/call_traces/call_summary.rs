//! What the span of a call says. Faces name its attributes after OpenTelemetry's semantic
//! conventions, and put no keys, values or payloads of users into them.

use super::otlp::KeyValue;
use tonic::Code;

/// The name, attributes and outcome of a call that has ended.
#[derive(Clone, Debug)]
pub struct CallSummary {
    pub(super) name: String,
    pub(super) attributes: Vec<KeyValue>,
    /// The kind of error, if the call failed.
    pub(super) failure: Option<String>,
}

impl CallSummary {
    /// Of a call that succeeded.
    #[must_use]
    pub fn new(name: impl Into<String>) -> CallSummary {
        CallSummary { name: name.into(), attributes: Vec::new(), failure: None }
    }

    /// Of a gRPC call. `path` is `/SERVICE/METHOD`.
    #[must_use]
    pub fn of_grpc(path: &str, code: Code) -> CallSummary {
        let path = path.trim_start_matches('/');
        let (service, method) = path.split_once('/').unwrap_or((path, ""));
        CallSummary::new(path)
            .text("rpc.system", "grpc")
            .text("rpc.service", service)
            .text("rpc.method", method)
            .number("rpc.grpc.status_code", code as u64)
            .failure(is_fault_of_server(code).then(|| format!("{code:?}")))
    }

    /// Adds an attribute.
    #[must_use]
    pub fn text(mut self, key: &str, text: impl Into<String>) -> CallSummary {
        self.attributes.push(KeyValue::text(key, text));
        self
    }

    /// Adds an attribute.
    #[must_use]
    pub fn number(mut self, key: &str, number: u64) -> CallSummary {
        self.attributes.push(KeyValue::number(key, number));
        self
    }

    /// Marks the call as failed, if there is the code of an error.
    #[must_use]
    pub fn failure(mut self, code: Option<String>) -> CallSummary {
        self.attributes.extend(code.iter().map(|code| KeyValue::text("error.type", code)));
        self.failure = code;
        self
    }
}

/// By the conventions for gRPC, the span of a server counts no other code as an error.
fn is_fault_of_server(code: Code) -> bool {
    matches!(
        code,
        Code::Unknown
            | Code::DeadlineExceeded
            | Code::Unimplemented
            | Code::Internal
            | Code::Unavailable
            | Code::DataLoss
    )
}
