//! HTTP endpoints on the client port and the admin port: version, health, metrics. Paths, bodies
//! and codes are etcd's, because Patroni and Kubernetes parse them.

use super::call_meters::CallMeters;
use super::maintenance_service::alarms;
use super::probe::{Probe, UNLISTED};
use crate::wire::{SERVED_CLUSTER_VERSION, SERVED_VERSION, pb};
use axum::Router;
use axum::extract::{Path, Request, State};
use axum::http::{Method, StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use clocks::GroupId;
use node::{MetricFamily, NodeHandle};
use std::collections::BTreeSet;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

#[derive(Clone)]
struct Endpoints {
    handle: NodeHandle,
    calls: Arc<CallMeters>,
}

/// The routes on the client port.
pub(super) fn router(handle: NodeHandle, calls: Arc<CallMeters>) -> Router {
    let router = common(Router::new().route("/health", get(health)));
    let router = router.with_state(Endpoints { handle, calls });
    router.layer(axum::middleware::from_fn(allow_options))
}

/// Answers `OPTIONS` on every path, as etcd does. HAProxy checks servers this way.
async fn allow_options(request: Request, next: Next) -> Response {
    if request.method() == Method::OPTIONS {
        return StatusCode::OK.into_response();
    }
    next.run(request).await
}

/// The routes on the admin port, as etcd serves them at `listen-metrics-urls`.
pub(super) fn for_operators(handle: NodeHandle, calls: Arc<CallMeters>) -> Router {
    let router = common(Router::new().route("/health", get(brief_health)));
    router.with_state(Endpoints { handle, calls })
}

fn common(router: Router<Endpoints>) -> Router<Endpoints> {
    let mut router = router
        .route("/version", get(version))
        .route("/metrics", get(metrics))
        .route("/report", get(member_report))
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .route("/readyz/leader/{service}", get(leader));
    for probe in Probe::LIVE {
        router = router.route(&format!("/livez/{}", probe.name()), get(one_probe(probe)));
    }
    for probe in Probe::READY.into_iter().chain([Probe::CaughtUp, Probe::Quorum]) {
        router = router.route(&format!("/readyz/{}", probe.name()), get(one_probe(probe)));
    }
    router
}

async fn version() -> Response {
    let body = format!(
        "{{\"etcdserver\":\"{SERVED_VERSION}\",\"etcdcluster\":\"{SERVED_CLUSTER_VERSION}\",\
         \"storage\":\"{SERVED_CLUSTER_VERSION}\"}}"
    );
    ([(header::CONTENT_TYPE, "application/json")], body).into_response()
}

/// `/report`, which only Quorate has: what `quorate status` makes its diagnosis of.
async fn member_report(State(endpoints): State<Endpoints>) -> Response {
    match endpoints.handle.report().await {
        Ok(report) => {
            let body = serde_json::json!(report).to_string();
            ([(header::CONTENT_TYPE, "application/json")], body).into_response()
        }
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, error.to_string()).into_response(),
    }
}

async fn metrics(State(endpoints): State<Endpoints>) -> Response {
    let mut text = endpoints.handle.metrics_text().await;
    endpoints.calls.render(&mut text);
    let member = endpoints.handle.member_id().to_string();
    let (cluster, _) = SERVED_CLUSTER_VERSION.rsplit_once('.').expect("a version has three parts");
    for (name, help, label) in [
        ("etcd_cluster_version", "What all nodes serve.", ("cluster_version", cluster)),
        (
            "etcd_server_version",
            "The release of etcd that this node serves as.",
            ("server_version", SERVED_VERSION),
        ),
        ("etcd_server_id", "This node.", ("server_id", &member)),
    ] {
        MetricFamily::gauge(&mut text, name, help).sample(&[label], 1);
    }
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response()
}

/// `/health`: checks alarms, the leader and a read. With `serializable=true`, it checks only this
/// member.
async fn health(State(endpoints): State<Endpoints>, uri: Uri) -> Response {
    let query = Query(uri.query().unwrap_or_default());
    let (code, healthy, reason) = match unhealthy(&endpoints.handle, query).await {
        None => (StatusCode::OK, "true", String::new()),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, "false", reason),
    };
    let body = serde_json::json!({ "health": healthy, "reason": reason }).to_string();
    (code, [(header::CONTENT_TYPE, "text/plain; charset=utf-8")], body).into_response()
}

/// `/health` on the admin port: without the reason, because scripts compare the whole answer.
async fn brief_health(State(endpoints): State<Endpoints>, uri: Uri) -> Response {
    let query = Query(uri.query().unwrap_or_default());
    let (code, body) = match unhealthy(&endpoints.handle, query).await {
        None => (StatusCode::OK, r#"{"health":"true"}"#),
        Some(_) => (StatusCode::SERVICE_UNAVAILABLE, r#"{"health":"false"}"#),
    };
    (code, [(header::CONTENT_TYPE, "application/json")], body).into_response()
}

/// The reason why the member is unhealthy, in etcd's words.
async fn unhealthy(handle: &NodeHandle, query: Query<'_>) -> Option<String> {
    let serializable = query.first("serializable") == Some("true");
    // Wait only briefly: if the core is stuck, the two checks below report it.
    if let Ok(status) = handle.status(Duration::from_secs(1)).await {
        let excluded = query.all("exclude");
        for alarm in alarms(handle, &status) {
            let kind = pb::AlarmType::try_from(alarm.alarm).unwrap_or_default();
            if !excluded.contains(kind.as_str_name()) {
                return Some(format!("ALARM {}", kind.as_str_name()));
            }
        }
    }
    if !serializable && handle.leader(GroupId::KEYSPACE).is_none() {
        return Some("RAFT NO LEADER".to_owned());
    }
    if !serializable && !handle.is_listed() {
        return Some(UNLISTED.to_owned());
    }
    let probe = if serializable { Probe::SerializableRead } else { Probe::LinearizableRead };
    probe.ask(handle).await.err().map(|error| format!("RANGE ERROR:{error}"))
}

async fn livez(State(endpoints): State<Endpoints>, uri: Uri) -> Response {
    report(&endpoints.handle, &Probe::LIVE, &uri).await
}

async fn readyz(State(endpoints): State<Endpoints>, uri: Uri) -> Response {
    report(&endpoints.handle, &Probe::READY, &uri).await
}

/// `/readyz/leader/tables` and the like, which only Quorate has. A load balancer finds the node
/// with the fewest round trips by it. With `?database=NAME`, it finds the leader of that
/// database.
async fn leader(
    State(endpoints): State<Endpoints>,
    Path(service): Path<String>,
    uri: Uri,
) -> Response {
    let leads = match Query(uri.query().unwrap_or_default()).first("database") {
        Some(name) => {
            let name = percent_encoding::percent_decode_str(name).decode_utf8_lossy();
            endpoints.handle.leads_home(&service, name.into_owned()).await
        }
        None => endpoints.handle.leads_first_group(&service),
    };
    match leads {
        Some(Ok(())) => plain(StatusCode::OK, "ok\n".to_owned()),
        Some(Err(why)) => {
            plain(StatusCode::SERVICE_UNAVAILABLE, format!("[-]leader failed: {why}\n"))
        }
        None => {
            let known = "tables, redis, workflows, files or keys";
            plain(StatusCode::NOT_FOUND, format!("{service:?} is no service: use {known}\n"))
        }
    }
}

type ProbeFuture = std::pin::Pin<Box<dyn Future<Output = Response> + Send>>;

fn one_probe(
    probe: Probe,
) -> impl Fn(State<Endpoints>, Uri) -> ProbeFuture + Clone + Send + Sync + 'static {
    move |State(endpoints): State<Endpoints>, uri| {
        Box::pin(async move { report(&endpoints.handle, &[probe], &uri).await })
    }
}

async fn report(handle: &NodeHandle, probes: &[Probe], uri: &Uri) -> Response {
    let query = Query(uri.query().unwrap_or_default());
    let excluded = query.all("exclude");
    let mut details = String::new();
    let mut failed = false;
    for probe in probes.iter().filter(|probe| !excluded.contains(probe.name())) {
        let name = probe.name();
        let _ = match probe.ask(handle).await {
            // A healthy member's list is etcd's.
            Ok(()) if matches!(probe, Probe::Primary | Probe::FrontEnds) => continue,
            Ok(()) => writeln!(details, "[+]{name} ok"),
            Err(error) => {
                failed = true;
                writeln!(details, "[-]{name} failed: {error}")
            }
        };
    }
    let (code, body) = match (failed, query.has("verbose")) {
        (true, _) => (StatusCode::SERVICE_UNAVAILABLE, details),
        (false, true) => (StatusCode::OK, details + "ok\n"),
        (false, false) => (StatusCode::OK, "ok\n".to_owned()),
    };
    plain(code, body)
}

fn plain(code: StatusCode, body: String) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "text/plain; charset=utf-8"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (code, headers, body).into_response()
}

/// The query of a URL. Names and values used here need no percent decoding.
#[derive(Clone, Copy)]
struct Query<'a>(&'a str);

impl<'a> Query<'a> {
    fn pairs(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.0.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")))
    }

    fn first(self, name: &str) -> Option<&'a str> {
        self.pairs().find(|(found, _)| *found == name).map(|(_, value)| value)
    }

    fn has(self, name: &str) -> bool {
        self.first(name).is_some()
    }

    fn all(self, name: &str) -> BTreeSet<&'a str> {
        self.pairs().filter(|(found, _)| *found == name).map(|(_, value)| value).collect()
    }
}
