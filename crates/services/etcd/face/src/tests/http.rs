//! Plain HTTP/1.1 on the clients' port.

use super::fake_core::{FakeCore, MEMBER, block_on};
use axum::body::{Body, to_bytes};
use axum::http::Request;
use clocks::GroupId;
use cluster::{Command, Member};
use node::Face;
use replica::RequestError;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;
use tonic::codegen::Service;

/// One request on a connection of its own: status code and body.
pub(super) fn get(core: &FakeCore, target: &str) -> (u16, String) {
    request(core, "GET", target)
}

fn request(core: &FakeCore, method: &str, target: &str) -> (u16, String) {
    let line = format!("{method} {target} HTTP/1.1\r\n");
    exchange(core, &format!("{line}host: quorate\r\nconnection: close\r\n\r\n"))
}

fn exchange(core: &FakeCore, request: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(core.address).expect("it listens");
    stream.write_all(request.as_bytes()).expect("it reads");
    let mut reply = String::new();
    stream.read_to_string(&mut reply).expect("it answers");
    let (head, body) = reply.split_once("\r\n\r\n").expect("a head and a body");
    let code = head.split(' ').nth(1).expect("a status code");
    // The body may be chunked; here it is one line.
    let is_chunked = head.to_ascii_lowercase().contains("transfer-encoding: chunked");
    let body = if is_chunked { body.lines().nth(1).unwrap_or_default() } else { body };
    (code.parse().expect("a number"), body.to_owned())
}

#[test]
fn the_version_is_one_that_patroni_can_take_apart() {
    let core = FakeCore::start();
    let (code, body) = get(&core, "/version");
    assert_eq!(code, 200);
    let version: serde_json::Value = serde_json::from_str(&body).unwrap();
    for part in version["etcdserver"].as_str().unwrap().split('.') {
        part.parse::<u32>().unwrap();
    }
    assert_eq!(version["etcdcluster"], "3.6.0");
}

#[test]
fn health_follows_leader_alarms_and_quorum() {
    let core = FakeCore::start();
    let healthy = (200, r#"{"health":"true","reason":""}"#.to_owned());
    let unhealthy = |reason: &str| (503, format!(r#"{{"health":"false","reason":"{reason}"}}"#));
    assert_eq!(get(&core, "/health"), healthy);

    core.feel(|mood| mood.short_of_space = vec![MEMBER]);
    assert_eq!(get(&core, "/health"), unhealthy("ALARM NOSPACE"));
    assert_eq!(get(&core, "/health?exclude=NOSPACE"), healthy);
    core.feel(|mood| mood.short_of_space = vec![]);

    core.feel(|mood| mood.refuse = Some(RequestError::TimedOut));
    let reason = "RANGE ERROR:etcdserver: request timed out";
    assert_eq!(get(&core, "/health"), unhealthy(reason));
    assert_eq!(get(&core, "/health?serializable=true"), healthy);

    core.set_leader(None);
    assert_eq!(get(&core, "/health"), unhealthy("RAFT NO LEADER"));
    assert_eq!(get(&core, "/health?serializable=true"), healthy);
    assert_eq!(request(&core, "POST", "/health").0, 405);
}

#[test]
fn operators_get_the_whole_answer_that_their_scripts_compare() {
    let core = FakeCore::start();
    let ask = || {
        let mut routes = core.face.operators(core.handle.clone());
        block_on(async {
            let request = Request::get("/health").body(Body::empty()).expect("a request");
            let reply = routes.call(request).await.expect("it answers");
            let kind = reply.headers()["content-type"].clone();
            let (code, body) = (reply.status().as_u16(), reply.into_body());
            let body = to_bytes(body, 1000).await.expect("a short body");
            (code, kind, String::from_utf8(body.into()).expect("text"))
        })
    };
    assert_eq!(ask(), (200, "application/json".parse().unwrap(), r#"{"health":"true"}"#.into()));
    core.set_leader(None);
    assert_eq!(ask(), (503, "application/json".parse().unwrap(), r#"{"health":"false"}"#.into()));
}

#[test]
fn a_member_is_ready_once_the_cluster_lists_it() {
    let core = FakeCore::start();
    let member = Member { id: MEMBER, directory_id: 1, feature_level: 1, ..Member::default() };
    let register = |member: Member| {
        let (group, timeout) = (GroupId::CONSISTENT_CORE, Duration::from_secs(5));
        let command = Command::RegisterMember(member);
        block_on(core.handle.write(group, command, timeout)).expect("it registers");
    };
    register(member.clone());
    let (code, body) = get(&core, "/readyz");
    assert_eq!(code, 503);
    assert!(body.contains("[-]non_learner failed: the cluster does not list"), "{body}");
    assert_eq!(get(&core, "/health").0, 503);
    assert_eq!(get(&core, "/livez").0, 200);
    let client_urls = core.handle.identity().client_urls.clone();
    register(Member { name: "n1".into(), client_urls, ..member });
    assert_eq!((get(&core, "/readyz").0, get(&core, "/health").0), (200, 200));
}

#[test]
fn liveness_and_readiness_can_be_asked_check_by_check() {
    let core = FakeCore::start();
    assert_eq!(get(&core, "/livez"), (200, "ok\n".into()));
    assert_eq!(get(&core, "/readyz"), (200, "ok\n".into()));
    let all = "[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n\
               [+]non_learner ok\nok\n";
    assert_eq!(get(&core, "/readyz?verbose"), (200, all.into()));
    assert_eq!(get(&core, "/livez/serializable_read"), (200, "ok\n".into()));

    core.feel(|mood| mood.corrupt = vec![clocks::GroupId::KEYSPACE]);
    assert_eq!(get(&core, "/readyz/data_corruption").0, 503);
    assert!(get(&core, "/health").1.contains("ALARM CORRUPT"));
    core.feel(|mood| mood.corrupt.clear());

    core.feel(|mood| mood.refuse = Some(RequestError::TimedOut));
    let (code, body) = get(&core, "/readyz");
    assert_eq!(code, 503);
    let failed = "[-]linearizable_read failed: etcdserver: request timed out\n";
    assert!(body.contains(failed), "{body}");
    assert_eq!(get(&core, "/readyz/linearizable_read").0, 503);
    assert_eq!(get(&core, "/readyz/caught_up").0, 503);
    assert_eq!(get(&core, "/readyz?exclude=linearizable_read").0, 200);
    assert_eq!(get(&core, "/livez").0, 200);
    assert_eq!(get(&core, "/livez/nothing").0, 404);
}

#[test]
fn metrics_have_the_names_that_dashboards_query() {
    let core = FakeCore::start();
    let (code, _) = get(&core, "/metrics");
    assert_eq!(code, 200);
    // As after one call and one message to another member.
    core.handle.meters().peer("a2").sent_bytes.add(1);
    let (_, text) = get(&core, "/metrics");
    // The dashboards and alerts that etcd's project publishes query them.
    for name in [
        "etcd_server_has_leader 1",
        "etcd_server_leader_changes_seen_total ",
        "etcd_server_proposals_failed_total ",
        "etcd_server_proposals_pending ",
        "etcd_server_proposals_committed_total ",
        "etcd_server_proposals_applied_total ",
        "etcd_server_slow_apply_total ",
        "etcd_server_quota_backend_bytes ",
        "etcd_mvcc_db_total_size_in_bytes ",
        "etcd_mvcc_db_total_size_in_use_in_bytes ",
        "etcd_disk_wal_fsync_duration_seconds_bucket{le=",
        "etcd_disk_backend_commit_duration_seconds_bucket{le=",
        "etcd_network_peer_round_trip_time_seconds_bucket{To=\"a2\",le=",
        "etcd_network_peer_round_trip_time_seconds_count{To=\"a2\"} ",
        "etcd_network_peer_sent_bytes_total{To=\"a2\"} 1",
        "etcd_network_peer_received_bytes_total{From=\"a2\"} ",
        "etcd_network_peer_sent_failures_total{To=\"a2\"} ",
        "etcd_network_client_grpc_received_bytes_total ",
        "etcd_network_client_grpc_sent_bytes_total ",
        "grpc_server_started_total{grpc_method=\"Put\"",
        "grpc_server_handled_total{grpc_method=\"Range\"",
        "# TYPE grpc_server_handling_seconds histogram",
        "process_resident_memory_bytes ",
        "process_open_fds ",
        "etcd_cluster_version{cluster_version=\"3.6\"} 1",
        "etcd_server_version{server_version=\"3.6.14\"} 1",
        "etcd_server_id{server_id=\"a1\"} 1",
        "etcd_server_is_learner 0",
        "etcd_network_active_peers{Remote=\"a2\"} 0",
        "etcd_debugging_mvcc_current_revision 1",
        "etcd_mvcc_put_total 0",
        "etcd_mvcc_delete_total 0",
        "etcd_mvcc_txn_total 0",
        "etcd_mvcc_range_total 0",
    ] {
        assert!(text.contains(name), "{name} is missing");
    }
}

/// HAProxy's default health check.
#[test]
fn options_of_every_path_are_answered() {
    let core = FakeCore::start();
    for path in ["/", "/health", "/nothing"] {
        assert_eq!(request(&core, "OPTIONS", path), (200, String::new()), "{path}");
    }
}

/// One request of the JSON gateway, as curl makes it.
fn post(core: &FakeCore, path: &str, headers: &str, body: &str) -> (u16, serde_json::Value) {
    let length = body.len();
    let head = format!("POST {path} HTTP/1.1\r\nhost: quorate\r\nconnection: close\r\n{headers}");
    let (code, text) = exchange(core, &format!("{head}content-length: {length}\r\n\r\n{body}"));
    (code, serde_json::from_str(&text).expect(&text))
}

#[test]
fn the_json_gateway_makes_the_calls_that_curl_asks_for() {
    let core = FakeCore::start();
    let put = r#"{"key":"Zm9v","value":"YmFy","lease":"0","of_a_later_release":1}"#;
    let (code, reply) = post(&core, "/v3/kv/put", "", put);
    assert_eq!((code, &reply["header"]["revision"]), (200, &"2".into()));
    let (_, reply) = post(&core, "/v3/kv/range", "", r#"{"key":"Zm9v"}"#);
    let pair = serde_json::json!({
        "key": "Zm9v", "create_revision": "2", "mod_revision": "2", "version": "1", "value": "YmFy"
    });
    assert_eq!((&reply["kvs"][0], &reply["count"]), (&pair, &"1".into()));
    let txn = r#"{"compare":[{"key":"Zm9v","result":"EQUAL","target":"VERSION","version":"1"}],
        "success":[{"request_delete_range":{"key":"Zm9v"}}]}"#;
    let (_, reply) = post(&core, "/v3/kv/txn", "", txn);
    assert_eq!(reply["responses"][0]["response_delete_range"]["deleted"], "1");
    // An empty body means a message without fields.
    assert_eq!(post(&core, "/v3/maintenance/status", "", "").1["version"], "3.6.14");
}

#[test]
fn the_json_gateway_refuses_in_the_codes_of_http() {
    let core = FakeCore::start();
    let (code, reply) = post(&core, "/v3/kv/put", "", r#"{"value":"YmFy"}"#);
    let error = serde_json::json!({ "code": 3, "message": "etcdserver: key is not provided" });
    assert_eq!((code, reply), (400, error));
    for body in ["{", r#"{"key":7}"#, r#"{"key":"no base64!"}"#, "[]"] {
        assert_eq!(post(&core, "/v3/kv/put", "", body).0, 400, "{body}");
    }
    assert_eq!(post(&core, "/v3/kv/drop", "", "{}").0, 404);
    assert_eq!(post(&core, "/v3beta/kv/range", "", r#"{"key":"Zm9v"}"#).0, 200, "the old name");
    assert_eq!(post(&core, "/v3beta/kv/drop", "", "{}").0, 404);
    assert_eq!(request(&core, "GET", "/v3/kv/range").0, 501);
    core.set_leader(None);
    let (code, reply) = post(&core, "/v3/kv/range", "Grpc-Metadata-hasleader: true\r\n", "{}");
    assert_eq!((code, &reply["message"]), (503, &"etcdserver: no leader".into()));
}

#[test]
fn the_json_gateway_takes_no_requests_of_foreign_pages() {
    let core = FakeCore::start();
    let put = r#"{"key":"Zm9v","value":"YmFy"}"#;
    let (code, _) = post(&core, "/v3/kv/put", "Origin: http://evil.example\r\n", put);
    assert_eq!(code, 403);
    assert_eq!(post(&core, "/v3/kv/put", "Origin: http://quorate\r\n", put).0, 200);
}

#[test]
fn the_json_gateway_streams_one_message_a_line() {
    let core = FakeCore::start();
    post(&core, "/v3/lease/grant", "", r#"{"TTL":60,"ID":7}"#);
    let (code, reply) = post(&core, "/v3/lease/keepalive", "", r#"{"ID":7}"#);
    assert_eq!((code, &reply["result"]["TTL"]), (200, &"60".into()));
}

#[test]
fn a_failed_renewal_has_the_http_status_of_its_error() {
    let core = FakeCore::start();
    core.feel(|mood| mood.refuse = Some(RequestError::TimedOut));
    let (code, reply) = post(&core, "/v3/lease/keepalive", "", r#"{"ID":7}"#);
    assert_eq!((code, &reply["error"]["message"]), (503, &"etcdserver: request timed out".into()));
}
