//! Front End: serves the connections of browsers, with HTTP/1.1 or HTTP/2.

use crate::documents::Documents;
use crate::documents::intake::{CountedStream, Intake};
use crate::limits::{
    CLOSING_TIMEOUT, CONNECTION_AGE_MAX, HEADER_BYTES_MAX, REQUEST_TIMEOUT, STREAMS_MAX,
};
use crate::login::Logins;
use crate::reply_memory::ReplyMemory;
use crate::routes;
use crate::shared_answers::SharedAnswers;
use axum::body::{Body, HttpBody};
use axum::extract::{Request, State};
use axum::http::header::CONTENT_LENGTH;
use axum::http::{Method, Response};
use grpc::{Answer, BoxedBody, Handler, HttpConnection};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use node::{Access, ClientConnection, ClientPort, NodeHandle, SecureStream, WebConfig};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

/// What all connections of a node share.
pub(crate) struct Port {
    pub(crate) config: WebConfig,
    /// The URL of `advertise-web`.
    pub(crate) advertised: Option<String>,
    pub(crate) logins: Logins,
    pub(crate) answers: SharedAnswers,
    pub(crate) replies: ReplyMemory,
    pub(crate) documents: Documents,
}

/// One browser's connection.
#[derive(Clone)]
pub(crate) struct Visit {
    pub(crate) node: NodeHandle,
    pub(crate) port: Arc<Port>,
    pub(crate) from: SocketAddr,
    /// Whether it came without the client certificate that other ports ask for.
    pub(crate) is_waived: bool,
    pub(crate) intake: Intake,
    /// A WebSocket is served by a task of its own. The connection counts until all clones are gone.
    _in_use: mpsc::Sender<()>,
}

impl Port {
    pub(crate) fn new(config: WebConfig, advertised: Option<&str>, documents: Documents) -> Port {
        let advertised = advertised.map(|address| format!("http://{address}"));
        Port {
            config,
            advertised,
            logins: Logins::default(),
            answers: SharedAnswers::default(),
            replies: ReplyMemory::default(),
            documents,
        }
    }
}

/// Serves one listener until the node stops.
pub(crate) async fn serve(
    node: NodeHandle,
    port: Arc<Port>,
    mut listener: ClientPort,
) -> io::Result<()> {
    if port.config.skips_client_certificates {
        let node = node.clone();
        listener.acceptor = listener.acceptor.waiving_certificates(move || node.is_guarded());
    }
    let (handle, acceptor) = (node.clone(), listener.acceptor.clone());
    let serve = async move |ClientConnection { stream, from, .. }| {
        let (is_waived, intake) = (acceptor.has_waived(&stream), Intake::default());
        let (in_use, mut unused) = mpsc::channel(1);
        let visit = Visit { node: handle, port, from, is_waived, intake, _in_use: in_use };
        converse(visit, stream).await;
        unused.recv().await;
    };
    listener.serve(&node, serve).await
}

async fn converse(visit: Visit, stream: SecureStream) {
    let node = visit.node.clone();
    let stream = CountedStream { stream, intake: visit.intake.clone() };
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        // Otherwise a body may be copied to a buffer that `reply_memory` does not count.
        .writev(true)
        .timer(TokioTimer::new())
        .header_read_timeout(REQUEST_TIMEOUT)
        .max_buf_size(HEADER_BYTES_MAX as usize);
    builder.http2().max_concurrent_streams(STREAMS_MAX).max_header_list_size(HEADER_BYTES_MAX);
    let has_asked = Arc::new(AtomicBool::new(false));
    let asked = Arc::clone(&has_asked);
    let handler: Handler = Box::new(move |request| {
        asked.store(true, Ordering::Relaxed);
        let (visit, request) = (visit.clone(), request.map(Body::new));
        Answer::Boxed(Box::pin(async move { Ok(answer(visit, request).await) }))
    });
    // The library's timeout covers neither HTTP/2 nor a client that has not said which it speaks.
    let idle = async {
        sleep(REQUEST_TIMEOUT).await;
        while has_asked.swap(false, Ordering::Relaxed) {
            sleep(REQUEST_TIMEOUT).await;
        }
    };
    let mut connection = HttpConnection::with_upgrades(&builder, Box::new(stream), handler);
    let ended = async {
        tokio::select! {
            result = &mut connection => return result,
            _ = timeout(CONNECTION_AGE_MAX, idle) => {}
        }
        connection.graceful_shutdown();
        timeout(CLOSING_TIMEOUT, connection).await.unwrap_or(Ok(()))
    };
    // No request changes anything, so a node that stops waits for none. WebSockets end by
    // themselves.
    tokio::select! {
        result = ended => if let Err(error) = result {
            tracing::debug!(%error, "a browser's connection broke");
        },
        () = node.stopping() => {}
    }
}

/// A HEAD request gets the headers of a GET, with the length of the body that is left out.
async fn answer(visit: Visit, request: Request) -> Response<BoxedBody> {
    let is_head = request.method() == Method::HEAD;
    let mut response = routes::answer(State(visit), request).await;
    if let Some(length) = response.body().size_hint().exact() {
        response.headers_mut().entry(CONTENT_LENGTH).or_insert(length.into());
    }
    response.map(|body| if is_head { BoxedBody::empty() } else { BoxedBody::new(body) })
}
