//! A collector gets spans of every protocol, with the stages of writes and without their data.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::LazyLock;
use std::sync::mpsc;

use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{
    TraceService, TraceServiceServer,
};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::trace::v1::Span;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};

use crate::plain_clients::{ask_postgres, ask_redis};
use crate::ports::free_offset;
use crate::running::{Running, Scratch, TIMEOUT, talk};

static OFFSET: LazyLock<u16> = LazyLock::new(|| free_offset(1));
const TRACE: u128 = 0x0af7_6519_16cd_43dd_8448_eb21_1c80_319c;

struct Collector(mpsc::Sender<Span>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let scopes = request.into_inner().resource_spans.into_iter().flat_map(|it| it.scope_spans);
        scopes.flat_map(|scope| scope.spans).for_each(|span| drop(self.0.send(span)));
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

/// Collects on a thread of its own, which ends with the process.
fn collector() -> (SocketAddr, mpsc::Receiver<Span>) {
    let ((sender, spans), (bound, address)) = (mpsc::channel(), mpsc::channel());
    std::thread::spawn(move || {
        talk(async {
            let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).expect("a port");
            bound.send(incoming.local_addr().expect("an address")).expect("the test waits");
            let service = TraceServiceServer::new(Collector(sender));
            Server::builder().serve_with_incoming(service, incoming).await.expect("it serves");
        });
    });
    (address.recv().expect("it listens"), spans)
}

/// Runs a client's command at the member.
fn quorate(arguments: &[&str], (option, standard_port): (&str, u16)) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    let address = format!("127.0.0.1:{}", standard_port + *OFFSET);
    let output = command.args(arguments).args([option, &address]).output();
    let output = output.expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

fn children<'a>(spans: &'a [Span], of: &'a Span) -> impl Iterator<Item = &'a Span> {
    spans.iter().filter(|span| span.parent_span_id == of.span_id)
}

#[test]
fn calls_of_every_protocol_have_spans_without_the_data_of_users() {
    let (scratch, (address, exported)) = (Scratch::new("traces"), collector());
    let mut dev = Command::new(env!("CARGO_BIN_EXE_quorate"));
    dev.args(["dev", "--nodes", "1", "--json", "--offset", &OFFSET.to_string(), "--data-dir"]);
    dev.arg(&scratch.0).env("QUORATE_OTLP_ENDPOINT", format!("http://{address}"));
    let mut dev = Running::spawn(dev.env("QUORATE_OTLP_SAMPLES_PER_MILLION", "1000000"));
    let member = dev.members().remove(0);

    quorate(&["topics", "create", "events"], ("--kafka", 9092));
    quorate(&["topics", "produce", "events", "secret"], ("--kafka", 9092));
    quorate(&["workflows"], ("--temporal", 7233));
    ask_postgres(&member.postgres, "create table notes (note text)");
    let comment = format!("/*traceparent='00-{TRACE:032x}-b7ad6b7169203331-01'*/");
    ask_postgres(&member.postgres, &format!("insert into notes values ('secret') {comment}"));
    assert_eq!(ask_redis(&member.redis, "set secret secret"), "OK");
    assert!(ask_redis(&member.redis, "lpush secret secret").starts_with("WRONGTYPE"));
    quorate(&["put", "secret", "secret"], ("--endpoints", 2379));

    // Calls are exported in the order of their ends, each with all its spans.
    let mut spans = Vec::new();
    while !spans.iter().any(|span: &Span| span.name == "etcdserverpb.KV/Put") {
        spans.push(exported.recv_timeout(TIMEOUT).expect("the put is exported"));
    }
    let last: BTreeMap<&str, &Span> = spans.iter().map(|span| (&*span.name, span)).collect();
    for name in ["kafka/Produce", "postgresql/INSERT", "redis/SET"] {
        let call = last.get(name).unwrap_or_else(|| panic!("no {name} in {:?}", last.keys()));
        let mut stages = children(&spans, call).flat_map(|write| children(&spans, write));
        assert!(stages.any(|stage| stage.name == "replication"), "{name}");
        assert_eq!(call.status, None, "{name}");
    }
    assert!(last.keys().any(|name| name.starts_with("quorate.Workflows/")), "{:?}", last.keys());
    assert_eq!(last["postgresql/INSERT"].trace_id, TRACE.to_be_bytes());
    let failure = last["redis/LPUSH"].status.as_ref().map(|status| &*status.message);
    assert_eq!(failure, Some("WRONGTYPE"));
    assert!(!format!("{spans:?}").contains("secret"));
}
