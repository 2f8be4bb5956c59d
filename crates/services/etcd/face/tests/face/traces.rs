//! Traces of real nodes, received by a collector that uses OpenTelemetry's own messages.

use crate::running::{Plan, TIMEOUT, block_on, http_get, leader, write};
use etcd::wire::pb;
use node::Node;
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{
    TraceService, TraceServiceServer,
};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::{Span, span::SpanKind};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::mpsc;
use std::time::{Duration, Instant};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Endpoint, Server};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

/// The caller's span.
const CALLER: &str = "b7ad6b7169203331";

struct Collector(mpsc::Sender<ExportTraceServiceRequest>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        self.0.send(request.into_inner()).expect("the test listens");
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

/// Collects on a thread of its own, which ends with the process.
fn collector() -> (SocketAddr, mpsc::Receiver<ExportTraceServiceRequest>) {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    listener.set_nonblocking(true).expect("a socket");
    let address = listener.local_addr().expect("an address");
    let (sender, exported) = mpsc::channel();
    std::thread::spawn(move || {
        block_on(async {
            let listener = tokio::net::TcpListener::from_std(listener).expect("a socket");
            let incoming = TcpIncoming::from(listener);
            let service = TraceServiceServer::new(Collector(sender));
            Server::builder().add_service(service).serve_with_incoming(incoming).await
        })
        .expect("it serves");
    });
    (address, exported)
}

/// One put by gRPC, in the trace of this number.
fn traced_put(node: &Node, trace: u128) {
    let put = pb::PutRequest { key: b"key".to_vec().into(), ..pb::PutRequest::default() };
    let outcome: Result<Response<pb::PutResponse>, Status> = block_on(async {
        let endpoint = format!("http://{}", node.addresses().etcd);
        let channel = Endpoint::from_shared(endpoint).expect("an address").connect_lazy();
        let mut client = tonic::client::Grpc::new(channel);
        client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let mut request = Request::new(put);
        let parent = format!("00-{trace:032x}-{CALLER}-01").parse().expect("ASCII");
        request.metadata_mut().insert("traceparent", parent);
        let path = PathAndQuery::from_static("/etcdserverpb.KV/Put");
        client.unary(request, path, ProstCodec::default()).await
    });
    outcome.expect("the put is done");
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn attribute(attributes: &[opentelemetry_proto::tonic::common::v1::KeyValue], key: &str) -> String {
    let found = attributes.iter().find(|attribute| attribute.key == key);
    let value = found.and_then(|found| found.value.clone()).and_then(|value| value.value);
    match value {
        Some(Value::StringValue(text)) => text,
        Some(Value::IntValue(number)) => number.to_string(),
        other => panic!("{key} is {other:?}"),
    }
}

/// The spans of one trace, which came in one piece from `node`.
fn spans_of(
    trace: u128,
    node: &Node,
    exported: &mpsc::Receiver<ExportTraceServiceRequest>,
) -> Vec<Span> {
    loop {
        let request = exported.recv_timeout(TIMEOUT).expect("the trace is exported");
        for of_node in request.resource_spans {
            let spans: Vec<_> = of_node.scope_spans.into_iter().flat_map(|it| it.spans).collect();
            let wanted = |span: &&Span| span.trace_id == trace.to_be_bytes();
            assert!(spans.iter().all(|span| span.name != "put" || span.trace_id[0] == 0xee));
            if spans.iter().any(|span| wanted(&span)) {
                let resource = of_node.resource.expect("a resource").attributes;
                assert_eq!(attribute(&resource, "service.name"), "quorate");
                let id = node.handle().member_id().to_string();
                assert_eq!(attribute(&resource, "service.instance.id"), id);
                return spans.into_iter().filter(|span| wanted(&span)).collect();
            }
        }
    }
}

/// Checks one put's spans; returns the names of its stages, and the index of its entry.
fn check(spans: &[Span]) -> (Vec<&str>, String) {
    let roots: Vec<_> =
        spans.iter().filter(|span| hexadecimal(&span.parent_span_id) == CALLER).collect();
    let [root] = roots[..] else { panic!("one call: {spans:?}") };
    assert_eq!((&*root.name, root.kind()), ("etcdserverpb.KV/Put", SpanKind::Server));
    assert_eq!(attribute(&root.attributes, "rpc.method"), "Put");
    let children = |of: &Span| -> Vec<&Span> {
        spans.iter().filter(|span| span.parent_span_id == of.span_id).collect()
    };
    let [put] = children(root)[..] else { panic!("one request: {spans:?}") };
    assert_eq!((&*put.name, put.kind()), ("put", SpanKind::Internal));
    assert_eq!(attribute(&put.attributes, "quorate.subject"), "put (key of 3 bytes, value of 0)");
    let stages: BTreeMap<&str, &Span> =
        children(put).into_iter().map(|span| (&*span.name, span)).collect();
    assert_eq!(stages.len() + 2, spans.len(), "nothing else: {spans:?}");
    let ids: std::collections::BTreeSet<_> = spans.iter().map(|span| &span.span_id).collect();
    assert_eq!(ids.len(), spans.len(), "every span has an id of its own");
    for span in spans {
        assert!(span.start_time_unix_nano <= span.end_time_unix_nano, "{span:?}");
        assert!(root.start_time_unix_nano <= span.start_time_unix_nano, "{span:?}");
    }
    let begun = |name: &str| stages[name].start_time_unix_nano;
    let ended = |name: &str| stages[name].end_time_unix_nano;
    assert_eq!(begun("queue"), put.start_time_unix_nano);
    for (before, after) in [
        ("queue", "proposal"),
        ("proposal", "replication"),
        ("replication", "apply"),
        ("apply", "reply"),
    ] {
        assert_eq!(ended(before), begun(after), "{before} leads to {after}");
    }
    assert_eq!(ended("reply"), put.end_time_unix_nano);
    (stages.into_keys().collect(), attribute(&put.attributes, "quorate.log.index"))
}

#[test]
fn a_put_is_seen_whole_by_a_collector_whichever_member_it_came_to() {
    let (address, exported) = collector();
    let lines = format!("otlp-endpoint = 'http://{address}'\notlp-samples-per-million = 0");
    let plan = Plan::new([24_230, 24_231, 24_232], &lines);
    let nodes: Vec<_> = (0..3).map(|member| plan.start(member)).collect();
    let leader = leader(&nodes.iter().collect::<Vec<_>>());
    // This call did not ask for a trace.
    write(&nodes[0], "key", "value");
    let mut trace = 0xee << 120;
    for node in &nodes {
        let until = Instant::now() + TIMEOUT;
        loop {
            trace += 1;
            traced_put(node, trace);
            let spans = spans_of(trace, node, &exported);
            let (stages, index) = check(&spans);
            assert!(index.parse::<u64>().is_ok_and(|index| index > 0), "{index}");
            if stages == ["apply", "proposal", "queue", "replication", "reply", "sync"] {
                break;
            }
            // The two others were faster than a disk that stalled.
            assert!(!stages.contains(&"sync"), "{stages:?}");
            assert!(Instant::now() < until, "{stages:?} at {leader}");
        }
    }
    for node in nodes {
        let metrics = http_get(node.addresses().admin, "/metrics");
        assert!(!metrics.contains("quorate_traced_calls_exported_total 0\n"), "{metrics}");
        node.stop().expect("stops");
    }
}

#[test]
fn a_collector_that_is_not_there_costs_its_traces_and_nothing_else() {
    let gone = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = gone.local_addr().expect("an address");
    drop(gone);
    let plan = Plan::new([24_235], &format!("otlp-endpoint = 'http://{address}'"));
    let node = plan.start(0);
    write(&node, "key", "value");
    traced_put(&node, 0xee << 120);
    let lost = "quorate_traced_calls_dropped_total{reason=\"collector\"} ";
    let until = Instant::now() + TIMEOUT;
    loop {
        let metrics = http_get(node.addresses().admin, "/metrics");
        if metrics.contains(lost) && !metrics.contains(&format!("{lost}0\n")) {
            break;
        }
        assert!(Instant::now() < until, "{metrics}");
        std::thread::sleep(Duration::from_millis(20));
    }
    write(&node, "key", "value");
    node.stop().expect("stops");
}
