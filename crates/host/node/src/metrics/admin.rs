//! The admin port: serves `/status` (JSON) and the routes that faces add (etcd's metrics and health
//! checks), and takes `POST /scrub`. With `enable-faults` it also serves `/faults`, by which chaos
//! runs inject faults. No route that changes something obeys a foreign web page.

use crate::NodeHandle;
use crate::audit::{Actor, Outcome};
use crate::clients::foreign_pages::{Surroundings, foreign_page_objection};
use crate::runtime::boot_clock::real_monotonic_now;
use crate::runtime::injected_faults::{InjectedFaults, PretendedFaults};
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use clocks::{GroupId, NodeId};
use consensus::Role;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use replica::{GroupStatus, NodeStatus};
use serde::Serialize;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Time limit for the core to report its status.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Pause after a failed accept, for example when file descriptors are short.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Most connections at a time; others wait to be accepted. Operators need few, and the node needs
/// its file descriptors for clients.
const CONNECTIONS_MAX: usize = 64;

/// Each connection serves one request. One that takes longer is closed.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(60);

/// Serves the admin port of one node; clones serve other listeners.
#[derive(Clone)]
pub(crate) struct AdminEndpoint {
    handle: NodeHandle,
    faces: Router,
    faults: Option<&'static InjectedFaults>,
}

impl AdminEndpoint {
    /// Without `faults`, no faults can be injected.
    pub(crate) fn new(
        handle: NodeHandle,
        faces: Router,
        faults: Option<&'static InjectedFaults>,
    ) -> AdminEndpoint {
        AdminEndpoint { handle, faces, faults }
    }

    /// Serves until the node stops.
    pub(crate) async fn serve(self, listener: std::net::TcpListener) -> std::io::Result<()> {
        let listener = TcpListener::from_std(listener)?;
        let stopping = self.handle.clone();
        let routes = Router::new().route("/status", get(status)).route("/scrub", post(scrub));
        let routes = routes.with_state(self.handle.clone()).merge(self.faces);
        let routes = match self.faults {
            None => routes,
            Some(faults) => routes.merge(fault_routes(faults, self.handle.service_names())),
        };
        let routes =
            routes.layer(middleware::from_fn_with_state(self.handle, refuse_foreign_pages));
        // Connections are dropped at once when the node stops.
        tokio::select! {
            () = accept(listener, routes) => {}
            () = stopping.stopping() => {}
        }
        Ok(())
    }
}

pub(crate) async fn accept(listener: TcpListener, routes: Router) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => accepted,
            Some(_) = connections.join_next() => continue,
        };
        match accepted {
            Ok((stream, from)) => {
                let routes = routes.clone().layer(Extension(from));
                drop(connections.spawn(answer(stream, routes, EXCHANGE_TIMEOUT)));
            }
            Err(error) => {
                tracing::warn!(%error, "an operator could not be accepted");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn answer(stream: TcpStream, routes: Router, max_wait: Duration) {
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).keep_alive(false);
    let service = TowerToHyperService::new(routes);
    let exchange = builder.serve_connection(TokioIo::new(stream), service);
    match tokio::time::timeout(max_wait, exchange).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::debug!(%error, "an operator's connection broke"),
        Err(_) => tracing::debug!("an operator's connection was cut: it took too long"),
    }
}

async fn refuse_foreign_pages(
    State(handle): State<NodeHandle>,
    Extension(from): Extension<std::net::SocketAddr>,
    request: Request,
    next: Next,
) -> Response {
    let around = Surroundings {
        is_local: from.ip().to_canonical().is_loopback(),
        // This port has no logins.
        is_guarded: false,
        advertised: &handle.identity().client_urls,
    };
    let objection = foreign_page_objection(request.headers(), request.uri(), &around);
    if request.method().is_safe() {
        return next.run(request).await;
    }
    let action = format!("{} {}", request.method(), request.uri().path());
    let attempt = Actor::new("admin", "", Some(from)).attempts(&action);
    if let Some(sentence) = objection {
        attempt.end(Outcome::Denied, sentence);
        return (StatusCode::FORBIDDEN, sentence).into_response();
    }
    let response = next.run(request).await;
    attempt.end(if response.status().is_success() { Outcome::Ok } else { Outcome::Failed }, "");
    response
}

async fn scrub(State(handle): State<NodeHandle>) -> (StatusCode, &'static str) {
    handle.meters().damage.wants_scrub.store(true, Ordering::Release);
    (StatusCode::ACCEPTED, "all stored files are read now; the log has the result\n")
}

/// The faults are read and set as a whole.
fn fault_routes(faults: &'static InjectedFaults, services: Vec<&'static str>) -> Router {
    let json = || [(header::CONTENT_TYPE, "application/json")];
    let set = move |headers: HeaderMap, body: String| async move {
        // Protects against web pages: a browser does not send this content type to another site
        // without asking that site first.
        if headers.get(header::CONTENT_TYPE).is_none_or(|kind| kind != "application/json") {
            let sentence = "use Content-Type: application/json".to_owned();
            return (StatusCode::UNSUPPORTED_MEDIA_TYPE, sentence).into_response();
        }
        let set = PretendedFaults::from_json(&body)
            .and_then(|pretended| pretended.check_services(&services).map(|()| pretended))
            .and_then(|pretended| faults.pretend(pretended, real_monotonic_now));
        let pretended = faults.to_json(real_monotonic_now());
        tracing::warn!("injected faults are now {pretended}");
        match set {
            Ok(()) => (json(), pretended).into_response(),
            Err(sentence) => (StatusCode::BAD_REQUEST, sentence).into_response(),
        }
    };
    let show = move || async move { (json(), faults.to_json(real_monotonic_now())) };
    Router::new().route("/faults", post(set).get(show))
}

/// The response of `/status`.
#[derive(Serialize)]
struct StatusReport {
    name: String,
    member_id: String,
    cluster_id: String,
    client_urls: Vec<String>,
    /// The keyspace's leader.
    leader: Option<String>,
    term: u64,
    applied: u64,
    log_bytes: u64,
    state_bytes: u64,
    /// Upper bounds of the median and the 99th percentile of log syncs; 0 if there were none.
    sync_p50_microseconds: u128,
    sync_p99_microseconds: u128,
    members: Vec<MemberReport>,
    groups: Vec<GroupReport>,
    short_of_space: Vec<String>,
    /// The places in this member's files that are damaged and not repaired.
    damage: Vec<String>,
    panics: diagnosis::Panics,
}

#[derive(Serialize)]
struct MemberReport {
    id: String,
    name: String,
    peer_addresses: Vec<String>,
    client_urls: Vec<String>,
    /// How many entries of the keyspace the member still lacks. Only the leader knows.
    lag: Option<u64>,
}

#[derive(Serialize)]
struct GroupReport {
    group: u32,
    role: String,
    term: u64,
    leader: Option<String>,
    first_index: u64,
    last_index: u64,
    committed: u64,
    applied: u64,
    waiting: usize,
    voters: Vec<String>,
    learners: Vec<String>,
    /// Whether this node still has to copy a part of the log before it may vote.
    recovering: bool,
}

async fn status(State(handle): State<NodeHandle>) -> Response {
    let asked = handle.status(TIMEOUT).await.map_err(|error| error.to_string());
    let report = asked.and_then(|status| report(&handle, &status));
    let body = report.and_then(|report| {
        serde_json::to_string_pretty(&report).map_err(|error| error.to_string())
    });
    match body {
        Ok(body) => ([(header::CONTENT_TYPE, "application/json")], body).into_response(),
        Err(sentence) => (StatusCode::SERVICE_UNAVAILABLE, sentence).into_response(),
    }
}

fn report(handle: &NodeHandle, status: &NodeStatus) -> Result<StatusReport, String> {
    let reader = handle.cluster().map_err(|error| error.to_string())?;
    let known = reader.members().map_err(|error| error.to_string())?;
    let keyspace = status.groups.iter().find(|group| group.group == GroupId::KEYSPACE);
    let members = known.into_iter().map(|member| MemberReport {
        lag: keyspace.and_then(|keyspace| lag(keyspace, handle, member.id)),
        id: member.id.to_string(),
        name: member.name,
        peer_addresses: member.peer_addresses,
        client_urls: member.client_urls,
    });
    let identity = handle.identity();
    let sync = &handle.meters().log_sync;
    Ok(StatusReport {
        name: identity.name.clone(),
        member_id: identity.node.to_string(),
        cluster_id: format!("{:x}", identity.cluster),
        client_urls: identity.client_urls.clone(),
        leader: handle.leader(GroupId::KEYSPACE).map(|leader| leader.to_string()),
        term: handle.term(GroupId::KEYSPACE).0,
        applied: handle.applied(GroupId::KEYSPACE),
        log_bytes: status.log_bytes,
        state_bytes: handle.engine_bytes(),
        sync_p50_microseconds: sync.percentile(50).as_micros(),
        sync_p99_microseconds: sync.percentile(99).as_micros(),
        members: members.collect(),
        groups: status
            .groups
            .iter()
            .map(|group| group_report(group, handle, &status.damaged))
            .collect(),
        short_of_space: status.short_of_space.iter().map(ToString::to_string).collect(),
        damage: handle.meters().damage.open().iter().map(ToString::to_string).collect(),
        panics: handle.meters().panics.report(),
    })
}

fn lag(keyspace: &GroupStatus, handle: &NodeHandle, member: NodeId) -> Option<u64> {
    if keyspace.leader != Some(handle.member_id()) {
        return None;
    }
    if member == handle.member_id() {
        return Some(0);
    }
    let peer = keyspace.peers.iter().find(|peer| peer.node == member)?;
    Some(keyspace.last_index.saturating_sub(peer.matched))
}

fn group_report(group: &GroupStatus, handle: &NodeHandle, damaged: &[GroupId]) -> GroupReport {
    let is_copying = group.is_recovering && group.membership.is_voter(handle.member_id());
    let names = |nodes: &BTreeSet<NodeId>| nodes.iter().map(ToString::to_string).collect();
    GroupReport {
        group: group.group.0,
        role: role_name(group.role).to_owned(),
        term: group.term.0,
        leader: group.leader.map(|leader| leader.to_string()),
        first_index: group.first_index,
        last_index: group.last_index,
        committed: group.committed,
        applied: group.applied,
        waiting: group.waiting,
        voters: names(&group.membership.voters),
        learners: names(&group.membership.learners),
        recovering: damaged.contains(&group.group) || is_copying,
    }
}

pub(crate) fn role_name(role: Role) -> &'static str {
    match role {
        Role::Follower => "follower",
        Role::PreCandidate => "precandidate",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    /// Trap: a client that opens enough connections leaves the engine no file descriptors.
    #[tokio::test]
    async fn connections_beyond_the_bound_wait_until_another_ends() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let routes = Router::new().route("/", get(|| async { "here" }));
        let mut serving = JoinSet::new();
        serving.spawn(accept(listener, routes));
        let mut open = Vec::new();
        for _ in 0..CONNECTIONS_MAX {
            open.push(TcpStream::connect(address).await.expect("let in"));
        }
        let mut late = TcpStream::connect(address).await.expect("the kernel takes it");
        ask(&mut late).await;
        let soon = tokio::time::timeout(Duration::from_millis(200), late.readable()).await;
        assert!(soon.is_err(), "it has to wait");
        drop(open.pop());
        hear(&mut late).await;
    }

    /// It would be in the way of operators.
    #[tokio::test]
    async fn a_client_that_does_not_take_its_answer_is_cut_off() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let long = || async { vec![b'x'; 64 << 20] };
        let routes = Router::new().route("/", get(long));
        let mut slow = TcpStream::connect(address).await.expect("let in");
        ask(&mut slow).await;
        let (accepted, _) = listener.accept().await.expect("it called");
        let answered = answer(accepted, routes, Duration::from_millis(200));
        tokio::time::timeout(EXCHANGE_TIMEOUT, answered).await.expect("it is cut off");
        let mut heard = Vec::new();
        let end = slow.read_to_end(&mut heard).await;
        assert!(end.is_err() || heard.len() < 64 << 20, "all of it was sent");
    }

    async fn ask(stream: &mut TcpStream) {
        stream.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.expect("sent");
    }

    async fn hear(stream: &mut TcpStream) {
        let mut answer = [0; 8];
        stream.read_exact(&mut answer).await.expect("an answer");
        assert_eq!(&answer, b"HTTP/1.1");
    }
}
