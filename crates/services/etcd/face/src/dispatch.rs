//! Routes gRPC calls to their services by path, and all other requests to the HTTP endpoints.
//!
//! This module also makes the checks that all calls share: whether the caller requires a leader,
//! who the caller is and whether it may make the call, and how etcd answers invalid metadata and
//! messages. It also selects the compression of the answer.

use crate::admission::{Admission, Admitted};
use crate::audit::{self, AuditedCall};
use crate::call_meters::{CallMeters, Method};
use crate::health_service::HealthService;
use crate::http_endpoints;
use crate::json_gateway;
use crate::keyspace_service::KeyspaceService;
use crate::large_reply::{self, TakesParts};
use crate::lease_service::LeaseService;
use crate::locks::election_service::ElectionService;
use crate::locks::lock_queue::LockQueue;
use crate::locks::lock_service::LockService;
use crate::maintenance_service::MaintenanceService;
use crate::operator_routes::{OperatorRoutes, Routes};
use crate::refusal;
use crate::request_body::RequestBody;
use crate::users::authentication::Authentication;
use crate::users::client_common_name::{ClientAddress, ClientCommonName};
use crate::users::login::Login;
use crate::watch_service::WatchService;
use crate::wire::errors::{INVALID_CLIENT_API_VERSION, NO_LEADER, NOT_SUPPORTED_FOR_LEARNER};
use crate::wire::limits::message_bytes_max;
use crate::with_port_settings;
use axum::Router;
use clocks::GroupId;
use etcd_api::etcdserverpb::kv_server::KvServer;
use etcd_api::etcdserverpb::lease_server::LeaseServer;
use etcd_api::etcdserverpb::maintenance_server::MaintenanceServer;
use etcd_api::etcdserverpb::watch_server::WatchServer;
use etcd_api::health::health_server::HealthServer;
use etcd_api::v3electionpb::election_server::ElectionServer;
use etcd_api::v3lockpb::lock_server::LockServer;
use memory::Pool;
use node::audit::Actor;
use node::{Access, CallSummary, CallTrace, NodeHandle, TraceParent};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::body::Body as ReplyBody;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{HeaderMap, HeaderValue, Method as HttpMethod, Request, Response, Uri};
use tonic::codegen::{Body, BoxFuture, Bytes, Service, StdError};
use tonic::server::Grpc;
use tonic::{Code, Status};
use tonic_prost::ProstCodec;

type Reply = Response<ReplyBody>;

/// Routes the calls of one runtime's connections; clones share the services.
#[derive(Clone)]
pub(super) struct Dispatch {
    handle: NodeHandle,
    meters: Arc<CallMeters>,
    /// The user from the client's certificate, if the port takes users from certificates.
    caller: Option<ClientCommonName>,
    /// The client's address; `None` until there is a client.
    from: Option<ClientAddress>,
    /// Who made the last call. A denial finds it here, so no call has to copy its user.
    actor: Arc<Actor>,
    admission: Arc<Admission>,
    keyspace: KvServer<KeyspaceService>,
    watch: WatchServer<WatchService>,
    lease: LeaseServer<LeaseService>,
    lock: LockServer<LockService>,
    election: ElectionServer<ElectionService>,
    maintenance: MaintenanceServer<MaintenanceService>,
    health: HealthServer<HealthService>,
    login: Login,
    operator: Arc<Routes>,
    http: Router,
}

impl Dispatch {
    pub(super) fn new(
        handle: NodeHandle,
        meters: Arc<CallMeters>,
        authentication: Arc<Authentication>,
        operator: OperatorRoutes,
    ) -> Dispatch {
        handle.meters().protocols.count("etcd", Arc::clone(&meters) as _);
        let keyspace = Arc::new(KeyspaceService::new(handle.clone()));
        let leases = Arc::new(LeaseService::new(handle.clone(), Arc::clone(&keyspace)));
        let login = Login::new(handle.clone(), Arc::clone(&authentication));
        let locks = LockQueue::new(handle.clone(), Arc::clone(&keyspace), Arc::clone(&leases));
        Dispatch {
            admission: Arc::new(Admission::new(handle.clone(), authentication)),
            keyspace: with_port_settings!(KvServer::from_arc(keyspace)),
            watch: with_port_settings!(WatchServer::new(WatchService::new(handle.clone()))),
            lease: with_port_settings!(LeaseServer::from_arc(leases)),
            lock: with_port_settings!(LockServer::new(LockService::new(locks.clone()))),
            election: with_port_settings!(ElectionServer::new(ElectionService::new(locks))),
            maintenance: with_port_settings!(MaintenanceServer::new(MaintenanceService::new(
                handle.clone()
            ))),
            health: with_port_settings!(HealthServer::new(HealthService::new(handle.clone()))),
            operator: Arc::new(operator(&handle, login.clone())),
            login,
            http: http_endpoints::router(handle.clone(), Arc::clone(&meters)),
            handle,
            meters,
            caller: None,
            from: None,
            actor: Arc::new(Actor::new(audit::PROTOCOL, "", None)),
        }
    }

    /// Sets who sends all further requests, and from where.
    pub(super) fn set_client(&mut self, caller: Option<ClientCommonName>, from: SocketAddr) {
        (self.caller, self.from) = (caller, Some(ClientAddress(from)));
        self.actor = Arc::new(Actor::new(audit::PROTOCOL, "", Some(from)));
    }

    /// Writes the audit event of a gateway's request that is refused before its call.
    pub(super) fn note_refusal(&self, path: &str, parts: &Parts, status: &Status) {
        let caller =
            self.admission.identify(&json_gateway::metadata(&parts.headers), &parts.extensions);
        let actor = Actor::of(audit::PROTOCOL, caller.as_ref(), self.from.map(|from| from.0));
        audit::note_status(&actor, path, status);
    }

    fn actor_for(&mut self, user: &str) -> Arc<Actor> {
        if self.actor.user() != user {
            self.actor = Arc::new(Actor::new(audit::PROTOCOL, user, self.from.map(|from| from.0)));
        }
        Arc::clone(&self.actor)
    }

    /// Checks the caller of a gateway's request before its body is read.
    pub(super) fn admits(&self, path: &str, parts: &Parts, headers: &HeaderMap) -> Option<Status> {
        self.admission.admit(path, headers, &parts.extensions).err()
    }

    /// The memory that the work for all clients shares.
    pub(super) fn memory(&self) -> &Arc<Pool> {
        self.handle.memory()
    }

    /// Why the JSON gateway must not take this request, if so.
    pub(super) fn objection(&self, headers: &HeaderMap, uri: &Uri) -> Option<&'static str> {
        let around = node::Surroundings {
            is_local: self.from.is_some_and(|from| from.0.ip().is_loopback()),
            is_guarded: self.handle.is_guarded(),
            advertised: &self.handle.identity().client_urls,
        };
        node::foreign_page_objection(headers, uri, &around)
    }

    /// Answers any request.
    pub(super) fn answer(
        &mut self,
        mut request: Request<RequestBody>,
    ) -> BoxFuture<Reply, Infallible> {
        if let Some(caller) = &self.caller {
            request.extensions_mut().insert(caller.clone());
        }
        if let Some(from) = self.from {
            request.extensions_mut().insert(from);
        }
        if !is_grpc(request.headers()) {
            if json_gateway::is_for_gateway(request.uri().path())
                && request.method() != HttpMethod::OPTIONS
            {
                let reply = json_gateway::serve(self.clone(), request);
                return Box::pin(async move { Ok(reply.await) });
            }
            let reply = self.http.call(request);
            return Box::pin(async move { Ok(reply.await?.map(ReplyBody::new)) });
        }
        let method = Method::at(request.uri().path());
        let counted = method.map(|method| self.meters.started(method));
        let takes_parts = request.extensions().get::<TakesParts>().is_some();
        let memory = Arc::clone(self.handle.memory());
        // Streams are not traced.
        let path = method.and_then(Method::unary_path);
        let parent = || TraceParent::of_headers(request.headers());
        let trace = path.map_or(CallTrace::NONE, |_| self.handle.begin_trace(parent));
        let checked =
            grpc::answer_in_kind(request.headers_mut()).and_then(|()| self.check(&mut request));
        let actor = match &checked {
            Ok(admitted) => self.actor_for(admitted.user()),
            Err(_) => {
                let caller = self.admission.identify(request.headers(), request.extensions());
                self.actor_for(node::user_name(caller.as_ref()))
            }
        };
        let audited = method.filter(|method| method.is_administrative());
        let audited = audited
            .map(|method| AuditedCall::begin(Arc::clone(&actor), method.path(), &mut request));
        let reply = match checked {
            Ok(admitted) => {
                request.extensions_mut().insert(admitted);
                self.call_grpc(request)
            }
            Err(status) => refuse(status),
        };
        Box::pin(async move {
            let reply = trace.follow(std::pin::pin!(reply)).await?;
            match (audited, method) {
                (Some(audited), _) => audited.end(reply.headers()),
                (None, Some(method)) => audit::note_reply(&actor, method.path(), reply.headers()),
                (None, None) => {}
            }
            let reply = match (in_etcds_words(reply), takes_parts) {
                (reply, true) => reply,
                (reply, false) => large_reply::send(&memory, reply).await,
            };
            trace.end(|| CallSummary::of_grpc(path.unwrap_or(""), early_code(reply.headers())));
            Ok(match counted {
                Some(call) => call.replied(reply),
                None => reply,
            })
        })
    }

    /// Refuses calls that no service should see.
    fn check(&self, request: &mut Request<RequestBody>) -> Result<Admitted, Status> {
        let (path, headers) = (request.uri().path(), request.headers());
        let version = headers.get("client-api-version").map(|value| value.as_bytes());
        if version.is_some_and(|version| str::from_utf8(version).is_err()) {
            return Err(refusal::status(INVALID_CLIENT_API_VERSION));
        }
        if self.handle.is_learner() && !LEARNER_PATHS.contains(&path) {
            return Err(refusal::status(NOT_SUPPORTED_FOR_LEARNER));
        }
        // Stock clients treat this error as final for a stream. They also reopen streams just when
        // a leader is lost, which this member notices earlier than etcd does. So the services
        // themselves wait for the next leader.
        let may_wait = WAITING_PATHS.contains(&path);
        let leaderless = || self.handle.leader(GroupId::KEYSPACE).is_none();
        if requires_leader(headers) && !may_wait && leaderless() {
            return Err(refusal::status(NO_LEADER));
        }
        let admitted = self.admission.admit(path, headers, request.extensions())?;
        forget_large_metadata(request.headers_mut());
        Ok(admitted)
    }

    fn call_grpc(&mut self, request: Request<RequestBody>) -> BoxFuture<Reply, Infallible> {
        let path = request.uri().path();
        let service = path.strip_prefix('/').and_then(|path| path.split_once('/'));
        let service = service.map_or(path, |(service, _)| service);
        match service {
            "etcdserverpb.KV" => self.keyspace.call(request),
            "etcdserverpb.Watch" => self.watch.call(request),
            "etcdserverpb.Lease" => self.lease.call(request),
            "v3lockpb.Lock" => self.lock.call(request),
            "v3electionpb.Election" => self.election.call(request),
            "etcdserverpb.Maintenance" => self.maintenance.call(request),
            "grpc.health.v1.Health" => self.health.call(request),
            _ if path == AUTHENTICATE => {
                let login = self.login.clone();
                let mut call = with_port_settings!(Grpc::new(ProstCodec::default()));
                Box::pin(async move { Ok(call.unary(login, request).await) })
            }
            service => match self.operator.get(service) {
                Some(route) => route(request),
                None => refuse(Status::unimplemented(format!("unknown service {service}"))),
            },
        }
    }
}

/// The only call of the Auth service that applications make.
const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";

/// Streams that go on when the leader changes.
const WAITING_PATHS: [&str; 2] =
    ["/etcdserverpb.Watch/Watch", "/etcdserverpb.Lease/LeaseKeepAlive"];

/// The calls that a learner serves: status, a backup of its own state, and serializable ranges (the
/// KV service checks for those). This is as in etcd, plus health checks.
const LEARNER_PATHS: [&str; 5] = [
    "/etcdserverpb.Maintenance/Status",
    "/etcdserverpb.Maintenance/Snapshot",
    "/etcdserverpb.KV/Range",
    "/grpc.health.v1.Health/Check",
    "/grpc.health.v1.Health/Watch",
];

/// Whether the caller wants an error if this member knows no leader.
pub(super) fn requires_leader(headers: &HeaderMap) -> bool {
    headers.get("hasleader").is_some_and(|value| value == "true")
}

/// For callers in this process.
impl<B> Service<Request<B>> for Dispatch
where
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<StdError> + Send,
{
    type Response = Reply;
    type Error = Infallible;
    type Future = BoxFuture<Reply, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        self.answer(request.map(|body| RequestBody::Local(axum::body::Body::new(body))))
    }
}

fn is_grpc(headers: &HeaderMap) -> bool {
    headers
        .get("content-type")
        .is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

/// Most bytes of metadata that a call keeps until it ends.
const METADATA_BYTES_KEPT: usize = 64 * 1024;

/// Reduces metadata above that limit to the headers that services and generated code read.
fn forget_large_metadata(headers: &mut HeaderMap) {
    if headers.values().map(HeaderValue::len).sum::<usize>() <= METADATA_BYTES_KEPT {
        return;
    }
    let is_read = |name: &str| name.starts_with("grpc-") || ["hasleader", "te"].contains(&name);
    let mut kept = HeaderMap::new();
    for (name, value) in headers.iter().filter(|(name, _)| is_read(name.as_str())) {
        // Copied, because a clone would keep the whole buffer in memory.
        if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
            kept.insert(name.clone(), value);
        }
    }
    *headers = kept;
}

fn refuse(status: Status) -> BoxFuture<Reply, Infallible> {
    Box::pin(async move { Ok(status.into_http()) })
}

/// The status of a call that was refused before its first message; `Ok` for all others.
pub(super) fn early_code(headers: &HeaderMap) -> Code {
    headers.get("grpc-status").map_or(Code::Ok, |value| Code::from_bytes(value.as_bytes()))
}

/// Replaces the status for a message above the size limit. The gRPC library refuses such a message
/// before it is decoded, with a code and a text that etcd's clients do not know.
fn in_etcds_words(reply: Reply) -> Reply {
    let headers = reply.headers();
    if !matches!(early_code(headers), Code::OutOfRange | Code::ResourceExhausted) {
        return reply;
    }
    let Some(status) = Status::from_header_map(headers) else { return reply };
    let text = status.message();
    if text.starts_with("Error decompressing: size limit") {
        return Status::resource_exhausted(format!(
            "grpc: received message after decompression larger than max {}",
            message_bytes_max()
        ))
        .into_http();
    }
    let length = text
        .strip_prefix("Error, decoded message length too large: found ")
        .and_then(|rest| rest.split_once(' '));
    match length {
        Some((length, _)) => Status::resource_exhausted(format!(
            "grpc: received message larger than max ({length} vs. {})",
            message_bytes_max()
        ))
        .into_http(),
        None => reply,
    }
}
