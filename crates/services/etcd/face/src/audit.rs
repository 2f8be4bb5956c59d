//! The audit events of gRPC calls: every administrative call, and every denial.
//!
//! The dispatch writes them, so no service can forget one. A new call counts as administrative
//! unless its name says that it reads. Its action shows numbers, and only the texts that
//! [`SHOWN_TEXTS`] names, so a new secret stays hidden.

use crate::dispatch::early_code;
use crate::json_gateway::DESCRIPTORS;
use crate::request_body::RequestBody;
use crate::wire::errors::USER_EMPTY;
use crate::wire::limits::message_bytes_max;
use axum::body::Body as Bytestream;
use bytes::Bytes;
use node::audit::{Actor, Attempt, Outcome};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, ReflectMessage, Value};
use std::io::Read;
use std::sync::{Arc, Mutex, PoisonError};
use tokio_stream::StreamExt;
use tonic::codegen::http::{HeaderMap, Request};
use tonic::{Code, Status};

pub(crate) const PROTOCOL: &str = "etcd";

const SHOWN_TEXTS: [&str; 11] = [
    "name",
    "user",
    "role",
    "resource",
    "key",
    "range_end",
    "id",
    "bucket",
    "topic",
    "policy",
    "peerURLs",
];
/// Fields with the id of a member, which operators know in hexadecimal.
const MEMBER_IDS: [&str; 5] = ["ID", "targetID", "memberID", "member", "compared"];
/// Longer texts are cut, so that they leave room for the other fields.
const TEXT_BYTES_MAX: usize = 512;
const LISTED_MAX: usize = 16;
/// Before each message: whether it is compressed, and its length.
const FRAME_HEADER_BYTES: usize = 5;

/// Whether the call changes accounts, permissions, members or settings, or takes a backup.
pub(crate) fn is_administrative(path: &str) -> bool {
    let (service, call) = path.rsplit_once('/').unwrap_or_default();
    let is_of_applications = ["/etcdserverpb.Watch", "/etcdserverpb.Lease"].contains(&service)
        || ["/v3", "/grpc."].iter().any(|start| service.starts_with(start))
        || service == "/etcdserverpb.KV" && call != "Compact"
        || call == "Authenticate";
    let only_reads = ["List", "Describe", "Hash", "Check"].iter().any(|it| call.starts_with(it))
        || ["Get", "List", "Status"].iter().any(|end| call.ends_with(end));
    !is_of_applications && !only_reads
}

/// Writes an event if the reply to an ordinary call is a denial.
pub(crate) fn note_reply(actor: &Actor, path: &str, reply: &HeaderMap) {
    let codes = [Code::PermissionDenied, Code::Unauthenticated, Code::InvalidArgument];
    if codes.contains(&early_code(reply))
        && let Some(status) = Status::from_header_map(reply)
    {
        note_status(actor, path, &status);
    }
}

/// Writes an event if the status is a denial.
pub(crate) fn note_status(actor: &Actor, path: &str, status: &Status) {
    if outcome_of(status) == Outcome::Denied {
        actor.denied(call_name(path), status.message());
    }
}

fn outcome_of(status: &Status) -> Outcome {
    match status.message() == USER_EMPTY.message {
        true => Outcome::Denied,
        false => Outcome::of_grpc(status.code()),
    }
}

/// `Auth/UserAdd`, without the package.
fn call_name(path: &str) -> &str {
    path.rsplit_once('.').map_or(path, |(_, name)| name)
}

/// An administrative call that is under way. It keeps a copy of the request that its service reads.
pub(crate) struct AuditedCall {
    actor: Arc<Actor>,
    path: &'static str,
    body: Arc<Mutex<Vec<u8>>>,
    has_ended: bool,
}

impl AuditedCall {
    pub(crate) fn begin(
        actor: Arc<Actor>,
        path: &'static str,
        request: &mut Request<RequestBody>,
    ) -> Box<AuditedCall> {
        let body = Arc::new(Mutex::new(Vec::new()));
        let copy = Arc::clone(&body);
        let own = std::mem::replace(request.body_mut(), RequestBody::Local(Bytestream::empty()));
        let parts = Bytestream::new(own).into_data_stream().map(move |part| {
            let mut copy = copy.lock().unwrap_or_else(PoisonError::into_inner);
            if copy.len() < FRAME_HEADER_BYTES + message_bytes_max() {
                copy.extend_from_slice(part.as_deref().unwrap_or_default());
            }
            part
        });
        *request.body_mut() = RequestBody::Local(Bytestream::from_stream(parts));
        Box::new(AuditedCall { actor, path, body, has_ended: false })
    }

    /// A backup counts as taken once its first bytes can be sent.
    pub(crate) fn end(mut self, reply: &HeaderMap) {
        self.has_ended = true;
        let status = Status::from_header_map(reply);
        let outcome = status.as_ref().map_or(Outcome::Ok, outcome_of);
        if let Some(attempt) = self.attempt(outcome) {
            attempt.end(outcome, status.as_ref().map_or("", Status::message));
        }
    }

    /// `None` if the call has only listed alarms, or its service never got a request.
    fn attempt(&self, outcome: Outcome) -> Option<Attempt> {
        let body = self.body.lock().unwrap_or_else(PoisonError::into_inner);
        let mut action = call_name(self.path).to_owned();
        match decode(self.path, &body) {
            Some(request) => describe(&request, &mut action),
            None if outcome == Outcome::Unknown && !self.has_ended => return None,
            None => {}
        }
        let only_reads = action.starts_with("Maintenance/Alarm action=GET");
        (!only_reads || outcome == Outcome::Denied).then(|| self.actor.attempts(&action))
    }
}

impl Drop for AuditedCall {
    fn drop(&mut self) {
        if !self.has_ended {
            drop(self.attempt(Outcome::Unknown));
        }
    }
}

fn decode(path: &str, body: &[u8]) -> Option<DynamicMessage> {
    let (service, call) = path.strip_prefix('/')?.split_once('/')?;
    let service = DESCRIPTORS.get_service_by_name(service)?;
    let input = service.methods().find(|method| method.name() == call)?.input();
    let ([is_compressed, length @ ..], rest) = body.split_first_chunk::<FRAME_HEADER_BYTES>()?;
    let message = rest.get(..u32::from_be_bytes(*length) as usize)?;
    if *is_compressed == 0 {
        return DynamicMessage::decode(input, message).ok();
    }
    let mut plain = Vec::new();
    let mut unzipped = flate2::read::GzDecoder::new(message).take(message_bytes_max() as u64);
    unzipped.read_to_end(&mut plain).ok()?;
    DynamicMessage::decode(input, Bytes::from(plain)).ok()
}

/// Appends ` field=value` for each field that is set. The first value of an enum has a meaning too.
fn describe(message: &DynamicMessage, action: &mut String) {
    for field in message.descriptor().fields() {
        if message.has_field(&field) || matches!(field.kind(), Kind::Enum(_)) {
            describe_value(&field, &message.get_field(&field), action);
        }
    }
}

fn describe_value(field: &FieldDescriptor, value: &Value, action: &mut String) {
    let name = field.name();
    let shown = match (value, field.kind()) {
        (Value::Message(inner), _) => return describe(inner, action),
        (Value::List(all), _) => {
            return all.iter().take(LISTED_MAX).for_each(|one| describe_value(field, one, action));
        }
        (Value::String(text), _) if SHOWN_TEXTS.contains(&name) => word(text.as_bytes()),
        (Value::Bytes(bytes), _) if SHOWN_TEXTS.contains(&name) => word(bytes),
        (Value::EnumNumber(number), Kind::Enum(kind)) => {
            kind.get_value(*number).map_or(number.to_string(), |value| value.name().to_owned())
        }
        (Value::U64(id), _) if MEMBER_IDS.contains(&name) => format!("{id:x}"),
        (Value::U64(number), _) => number.to_string(),
        (Value::I64(number), _) => number.to_string(),
        (Value::U32(number), _) => number.to_string(),
        (Value::Bool(switch), _) => switch.to_string(),
        _ => return,
    };
    *action += &format!(" {name}={shown}");
}

/// A text that cannot pass for further fields.
fn word(text: &[u8]) -> String {
    let text = &text[..text.len().min(TEXT_BYTES_MAX)];
    match str::from_utf8(text) {
        Ok(plain) if !plain.contains([' ', '\'']) => plain.to_owned(),
        _ => format!("'{}'", text.escape_ascii()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::pb;
    use flate2::write::GzEncoder;
    use prost::Message;
    use std::io::Write;

    #[test]
    fn an_action_has_the_names_of_a_request_and_no_secret() {
        let (name, password) = ("ann role=root".to_owned(), "secret".to_owned());
        let hashed_password = password.clone();
        let plain = pb::AuthUserAddRequest { name, password, hashed_password, options: None };
        let mut zipped = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        zipped.write_all(&plain.encode_to_vec()).expect("memory");
        for (flag, message) in [(0, plain.encode_to_vec()), (1, zipped.finish().expect("memory"))] {
            let body = [&[flag][..], &(message.len() as u32).to_be_bytes(), &message].concat();
            let (path, mut action) = ("/etcdserverpb.Auth/UserAdd", String::new());
            describe(&decode(path, &body).expect("it is whole"), &mut action);
            assert_eq!(action, " name='ann role=root'");
            assert!(decode(path, &body[..body.len() - 1]).is_none());
        }
    }
}
