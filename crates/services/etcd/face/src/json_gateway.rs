//! The JSON gateway: etcd's calls as HTTP requests, for curl, browsers and languages without gRPC.
//!
//! `POST /v3/kv/put` with `{"key":"Zm9v","value":"YmFy"}` is the call `KV.Put`. Messages are
//! translated with the descriptors of the protocol files, into protobuf's JSON with the original
//! field names. A stream answers with one `{"result":…}` in each line. Each call then passes
//! through `dispatch.rs` like any other, which also checks permissions.

mod framed_messages;
mod json_parts;

use super::dispatch::Dispatch;
use super::large_reply::{self, LargeReply, TakesParts};
use super::limits::LARGE_REPLY_BYTES;
use super::request_body::RequestBody;
use crate::wire::limits::message_bytes_max;
use axum::body::Body as Bytestream;
use axum::http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use bytes::{Bytes, BytesMut};
use framed_messages::{FramedMessages, JsonLines, framed};
use json_parts::JsonParts;
use memory::{Pool, Share};
use prost::Message;
use prost_reflect::{
    DescriptorPool, DeserializeOptions, DynamicMessage, MessageDescriptor, MethodDescriptor,
    SerializeOptions, ServiceDescriptor,
};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio_stream::StreamExt;
use tonic::body::Body as ReplyBody;
use tonic::codegen::Service;
use tonic::{Code, Status};

/// Path of the request, name of the service, name of the call.
const ROUTES: [(&str, &str, &str); 51] = [
    ("/v3/kv/range", "etcdserverpb.KV", "Range"),
    ("/v3/kv/put", "etcdserverpb.KV", "Put"),
    ("/v3/kv/deleterange", "etcdserverpb.KV", "DeleteRange"),
    ("/v3/kv/txn", "etcdserverpb.KV", "Txn"),
    ("/v3/kv/compaction", "etcdserverpb.KV", "Compact"),
    ("/v3/watch", "etcdserverpb.Watch", "Watch"),
    ("/v3/lease/grant", "etcdserverpb.Lease", "LeaseGrant"),
    ("/v3/lease/revoke", "etcdserverpb.Lease", "LeaseRevoke"),
    ("/v3/kv/lease/revoke", "etcdserverpb.Lease", "LeaseRevoke"),
    ("/v3/lease/keepalive", "etcdserverpb.Lease", "LeaseKeepAlive"),
    ("/v3/lease/timetolive", "etcdserverpb.Lease", "LeaseTimeToLive"),
    ("/v3/kv/lease/timetolive", "etcdserverpb.Lease", "LeaseTimeToLive"),
    ("/v3/lease/leases", "etcdserverpb.Lease", "LeaseLeases"),
    ("/v3/kv/lease/leases", "etcdserverpb.Lease", "LeaseLeases"),
    ("/v3/cluster/member/add", "etcdserverpb.Cluster", "MemberAdd"),
    ("/v3/cluster/member/remove", "etcdserverpb.Cluster", "MemberRemove"),
    ("/v3/cluster/member/update", "etcdserverpb.Cluster", "MemberUpdate"),
    ("/v3/cluster/member/list", "etcdserverpb.Cluster", "MemberList"),
    ("/v3/cluster/member/promote", "etcdserverpb.Cluster", "MemberPromote"),
    ("/v3/maintenance/alarm", "etcdserverpb.Maintenance", "Alarm"),
    ("/v3/maintenance/status", "etcdserverpb.Maintenance", "Status"),
    ("/v3/maintenance/defragment", "etcdserverpb.Maintenance", "Defragment"),
    ("/v3/maintenance/hash", "etcdserverpb.Maintenance", "Hash"),
    ("/v3/maintenance/hashkv", "etcdserverpb.Maintenance", "HashKV"),
    ("/v3/maintenance/snapshot", "etcdserverpb.Maintenance", "Snapshot"),
    ("/v3/maintenance/transfer-leadership", "etcdserverpb.Maintenance", "MoveLeader"),
    ("/v3/maintenance/downgrade", "etcdserverpb.Maintenance", "Downgrade"),
    ("/v3/auth/enable", "etcdserverpb.Auth", "AuthEnable"),
    ("/v3/auth/disable", "etcdserverpb.Auth", "AuthDisable"),
    ("/v3/auth/status", "etcdserverpb.Auth", "AuthStatus"),
    ("/v3/auth/authenticate", "etcdserverpb.Auth", "Authenticate"),
    ("/v3/auth/user/add", "etcdserverpb.Auth", "UserAdd"),
    ("/v3/auth/user/get", "etcdserverpb.Auth", "UserGet"),
    ("/v3/auth/user/list", "etcdserverpb.Auth", "UserList"),
    ("/v3/auth/user/delete", "etcdserverpb.Auth", "UserDelete"),
    ("/v3/auth/user/changepw", "etcdserverpb.Auth", "UserChangePassword"),
    ("/v3/auth/user/grant", "etcdserverpb.Auth", "UserGrantRole"),
    ("/v3/auth/user/revoke", "etcdserverpb.Auth", "UserRevokeRole"),
    ("/v3/auth/role/add", "etcdserverpb.Auth", "RoleAdd"),
    ("/v3/auth/role/get", "etcdserverpb.Auth", "RoleGet"),
    ("/v3/auth/role/list", "etcdserverpb.Auth", "RoleList"),
    ("/v3/auth/role/delete", "etcdserverpb.Auth", "RoleDelete"),
    ("/v3/auth/role/grant", "etcdserverpb.Auth", "RoleGrantPermission"),
    ("/v3/auth/role/revoke", "etcdserverpb.Auth", "RoleRevokePermission"),
    ("/v3/lock/lock", "v3lockpb.Lock", "Lock"),
    ("/v3/lock/unlock", "v3lockpb.Lock", "Unlock"),
    ("/v3/election/campaign", "v3electionpb.Election", "Campaign"),
    ("/v3/election/proclaim", "v3electionpb.Election", "Proclaim"),
    ("/v3/election/leader", "v3electionpb.Election", "Leader"),
    ("/v3/election/observe", "v3electionpb.Election", "Observe"),
    ("/v3/election/resign", "v3electionpb.Election", "Resign"),
];

pub(super) static DESCRIPTORS: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(etcd_api::DESCRIPTORS).expect("descriptors of our own build")
});

/// The services that this face has; Temporal's face has the other one.
pub fn services() -> impl Iterator<Item = ServiceDescriptor> {
    DESCRIPTORS.services().filter(|service| service.full_name() != "quorate.Workflows")
}

/// As in etcd's gateway: original field names, and no unset fields.
const TO_JSON: SerializeOptions = SerializeOptions::new().use_proto_field_name(true);
const FROM_JSON: DeserializeOptions = DeserializeOptions::new().deny_unknown_fields(false);

/// Headers with this prefix become metadata of the call.
const METADATA_PREFIX: &str = "grpc-metadata-";

/// Bodies up to this size are read before anything is checked.
const SMALL_BODY: usize = 64 << 10;
/// How long a body may take.
const SLOWEST_BODY: Duration = Duration::from_secs(120);
/// Larger bodies take turns, one part for each round of a front end. Otherwise a small request
/// would wait for all that hundreds of connections have sent.
static LARGE_BODY_TURN: Semaphore = Semaphore::const_new(1);

/// Whether the gateway handles this path.
pub(super) fn is_for_gateway(path: &str) -> bool {
    route_of(path).is_some()
}

/// What follows the version in a path. `/v3beta/` is an old name of `/v3/` that etcd still serves.
fn route_of(path: &str) -> Option<&str> {
    path.strip_prefix("/v3/").or_else(|| path.strip_prefix("/v3beta/"))
}

/// Makes the call for a request, and returns its answer.
pub(super) async fn serve(
    mut dispatch: Dispatch,
    request: Request<RequestBody>,
) -> Response<ReplyBody> {
    let Some(method) = method_at(request.uri().path()) else {
        return refused(&Status::not_found("Not Found"));
    };
    if request.method() != Method::POST {
        return refused(&Status::unimplemented("Method Not Allowed"));
    }
    let (parts, body) = request.into_parts();
    let call = format!("/{}/{}", method.parent_service().full_name(), method.name());
    let headers = metadata(&parts.headers);
    // Strangers get no memory. After a small body, the connection can go on.
    if !is_small(&parts.headers)
        && let Some(status) = dispatch.admits(&call, &parts, &headers)
    {
        dispatch.note_refusal(&call, &parts, &status);
        return refused(&status);
    }
    // JSON is longer than the message itself, because of base64 and field names.
    let body = whole(Bytestream::new(body), 2 * message_bytes_max(), dispatch.memory());
    let (body, _share) = match tokio::time::timeout(SLOWEST_BODY, body).await {
        Ok(Ok(body)) => body,
        Ok(Err(status)) => return refused(&status),
        Err(_) => return refused(&Status::resource_exhausted("the request took too long")),
    };
    // The connection can go on, since the whole request was read.
    if let Some(why) = dispatch.objection(&parts.headers, &parts.uri) {
        let status = Status::permission_denied(why);
        dispatch.note_refusal(&call, &parts, &status);
        return refused(&status);
    }
    let frames = match messages(&method, &body) {
        Ok(frames) => frames,
        Err(error) => return refused(&Status::invalid_argument(error)),
    };
    let mut call = Request::post(call).body(Bytestream::from(frames)).expect("a sound path");
    *call.headers_mut() = headers;
    call.extensions_mut().insert(TakesParts);
    let memory = Arc::clone(dispatch.memory());
    let mut reply = match dispatch.call(call).await {
        Ok(reply) => reply,
        Err(never) => match never {},
    };
    if let Some(status) = Status::from_header_map(reply.headers())
        && status.code() != Code::Ok
    {
        return refused(&status);
    }
    if let Some(large) = reply.extensions_mut().remove::<LargeReply>() {
        return match JsonParts::new(large, method.output(), &memory) {
            Ok(parts) => in_json(StatusCode::OK, ReplyBody::new(parts)),
            Err(status) => refused(&status),
        };
    }
    let replies = FramedMessages::new(reply.into_body());
    if method.is_server_streaming() {
        return streamed(replies, &method).await;
    }
    match only(replies, &method.output()).await {
        Ok(text) => in_json(StatusCode::OK, ReplyBody::new(Bytestream::from(text))),
        Err(status) => refused(&status),
    }
}

/// Clients take a renewal for a plain call, so its failure needs an HTTP status. Other streams may
/// be silent for long, and get their headers at once.
async fn streamed(mut replies: FramedMessages, method: &MethodDescriptor) -> Response<ReplyBody> {
    let failure = match method.name() {
        "LeaseKeepAlive" => replies.peek_failure().await,
        _ => None,
    };
    let code = failure.map_or(StatusCode::OK, http_status);
    in_json(code, ReplyBody::new(JsonLines::new(replies, method.output())))
}

/// Reads a body. Its memory is counted while the share lives.
async fn whole(body: Bytestream, most: usize, memory: &Arc<Pool>) -> Result<Whole, Status> {
    let (mut read, mut share) = (BytesMut::new(), Share::new(Arc::clone(memory)));
    let mut parts = body.into_data_stream();
    while let Some(part) = parts.next().await {
        let part = part.map_err(|_| Status::resource_exhausted("the request broke off"))?;
        let bytes = read.len() + part.len();
        if bytes > most {
            return Err(Status::resource_exhausted(format!("a request has at most {most} bytes")));
        }
        share.resize(bytes).map_err(large_reply::no_memory)?;
        if bytes / SMALL_BODY > read.len() / SMALL_BODY {
            // It is never held while a client sends, so a slow one delays no other.
            let _turn = LARGE_BODY_TURN.acquire().await;
            tokio::task::yield_now().await;
        }
        read.extend_from_slice(&part);
    }
    Ok((read.freeze(), share))
}

type Whole = (Bytes, Share);

fn method_at(path: &str) -> Option<MethodDescriptor> {
    let asked = route_of(path)?;
    let (_, service, name) = ROUTES.iter().find(|(route, ..)| route_of(route) == Some(asked))?;
    let service = DESCRIPTORS.get_service_by_name(service)?;
    service.methods().find(|method| method.name() == *name)
}

/// Encodes the request's messages as the service expects them: one, or several for a stream.
fn messages(method: &MethodDescriptor, body: &[u8]) -> Result<Vec<u8>, String> {
    let values = serde_json::Deserializer::from_slice(body).into_iter::<serde_json::Value>();
    let most = if method.is_client_streaming() { usize::MAX } else { 1 };
    let mut frames = Vec::new();
    for value in values.take(most) {
        let value = value.map_err(|error| format!("no JSON: {error}"))?;
        let message = DynamicMessage::deserialize_with_options(method.input(), value, &FROM_JSON)
            .map_err(|error| format!("no {}: {error}", method.input().name()))?;
        frames.extend(framed(&message.encode_to_vec()));
    }
    // An empty body means a message without fields, as in etcd.
    if frames.is_empty() && most == 1 {
        frames = framed(&[]);
    }
    Ok(frames)
}

/// Whether a request says that its body is small.
fn is_small(headers: &HeaderMap) -> bool {
    let length = headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok());
    length.and_then(|length| length.parse().ok()).is_some_and(|length: usize| length <= SMALL_BODY)
}

/// Selects the request's headers that become metadata of the call.
pub(super) fn metadata(headers: &HeaderMap) -> HeaderMap {
    let mut metadata = HeaderMap::new();
    for (name, value) in headers {
        let name = match name.as_str() {
            "authorization" | "grpc-timeout" => name.as_str(),
            name => match name.strip_prefix(METADATA_PREFIX) {
                Some(name) => name,
                None => continue,
            },
        };
        if let Ok(name) = header::HeaderName::try_from(name) {
            metadata.append(name, value.clone());
        }
    }
    metadata.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    metadata.insert(header::TE, HeaderValue::from_static("trailers"));
    // As in etcd, a certificate belongs to the gateway and names no user.
    metadata.insert("grpcgateway-accept", HeaderValue::from_static("*/*"));
    metadata
}

async fn only(mut replies: FramedMessages, output: &MessageDescriptor) -> Result<Vec<u8>, Status> {
    let message = std::future::poll_fn(|context| replies.poll_next(context)).await;
    let message = message.unwrap_or_else(|| Err(Status::internal("the call ended unanswered")))?;
    let is_large = message.len() >= LARGE_REPLY_BYTES;
    let output = output.clone();
    let translate = move || json(&output, message).map(|(text, _)| text);
    if is_large { large_reply::elsewhere(translate).await } else { translate() }
}

/// A message as JSON, and the name of its last field if that is a list.
fn json(output: &MessageDescriptor, message: Bytes) -> Result<(Vec<u8>, Option<String>), Status> {
    let unreadable = |error: String| Status::internal(format!("quorate: {error}"));
    let message = DynamicMessage::decode(output.clone(), message)
        .map_err(|error| unreadable(error.to_string()))?;
    let mut text = Vec::new();
    let mut serializer = serde_json::Serializer::new(&mut text);
    let written = message.serialize_with_options(&mut serializer, &TO_JSON);
    written.map_err(|error| unreadable(error.to_string()))?;
    let last = message.fields().last().filter(|(field, _)| field.is_list());
    Ok((text, last.map(|(field, _)| field.name().to_owned())))
}

/// A status in the JSON of etcd's gateway.
fn error_json(status: &Status) -> serde_json::Value {
    serde_json::json!({ "code": status.code() as i32, "message": status.message() })
}

fn refused(status: &Status) -> Response<ReplyBody> {
    let text = error_json(status).to_string();
    in_json(http_status(status.code()), ReplyBody::new(Bytestream::from(text)))
}

fn in_json(code: StatusCode, body: ReplyBody) -> Response<ReplyBody> {
    let mut response = Response::new(body);
    *response.status_mut() = code;
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, json);
    response
}

/// The HTTP status for each gRPC code, as in google/rpc/code.proto.
fn http_status(code: Code) -> StatusCode {
    let status = match code {
        Code::Ok => 200,
        Code::Cancelled => 499,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => 400,
        Code::DeadlineExceeded => 504,
        Code::NotFound => 404,
        Code::AlreadyExists | Code::Aborted => 409,
        Code::PermissionDenied => 403,
        Code::Unauthenticated => 401,
        Code::ResourceExhausted => 429,
        Code::Unimplemented => 501,
        Code::Unavailable => 503,
        Code::Unknown | Code::Internal | Code::DataLoss => 500,
    };
    StatusCode::from_u16(status).expect("three digits")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::users::access_guard::GUARDS;
    use std::collections::BTreeSet;

    #[tokio::test]
    async fn bodies_take_memory_that_all_clients_share() {
        let memory = Arc::new(Pool::new(3 << 20));
        let body = || Bytestream::from(vec![b' '; 2 << 20]);
        let (read, share) = whole(body(), 4 << 20, &memory).await.expect("there is room");
        assert_eq!((read.len(), memory.taken()), (2 << 20, 2 << 20));
        let refused = whole(body(), 4 << 20, &memory).await.expect_err("there is none");
        assert_eq!(refused.code(), Code::ResourceExhausted);
        drop(share);
        assert!(whole(body(), 4 << 20, &memory).await.is_ok());
        assert!(whole(body(), 1 << 20, &memory).await.is_err(), "it is too large");
    }

    #[tokio::test]
    async fn a_small_body_passes_large_ones() {
        let memory = Arc::new(Pool::new(64 << 20));
        let read = |bytes: usize| {
            let (body, memory) = (Bytestream::from(vec![b' '; bytes]), Arc::clone(&memory));
            tokio::spawn(async move { whole(body, 1 << 20, &memory).await.is_ok() })
        };
        let large: Vec<_> = (0..20).map(|_| read(2 * SMALL_BODY)).collect();
        assert!(read(100).await.expect("it ends"));
        assert!(large.iter().filter(|one| one.is_finished()).count() < 10);
        for one in large {
            assert!(one.await.expect("it ends"));
        }
    }

    #[test]
    fn every_call_of_etcds_protocol_has_a_path() {
        let mut routed = BTreeSet::new();
        for (path, service, name) in ROUTES {
            let method = method_at(path).expect(path);
            assert_eq!((method.parent_service().full_name(), method.name()), (service, name));
            routed.insert(format!("/{service}/{name}"));
        }
        let of_etcd = |path: &&str| path.starts_with("/etcdserverpb.") || path.starts_with("/v3");
        for path in GUARDS.iter().map(|(path, _)| *path).filter(of_etcd) {
            // This call is newer than the supported release, in which it has no path either.
            assert!(routed.contains(path) || path.ends_with("/RangeStream"), "{path}");
        }
    }
}
