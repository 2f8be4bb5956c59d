//! Serves the connections of S3's clients, with HTTP/1.1 or HTTP/2. Not here: accepting them
//! (`node::ClientPort`).

use crate::file_metrics::{self, FileMeters};
use crate::limits::{
    CLOSING_TIME, CONNECTION_BUFFER_BYTES, MEMORY_INTERVAL, MEMORY_PARTS, MEMORY_WAIT, SILENCE,
    SOCKET_UNSENT_BYTES, STREAMS_MAX,
};
use crate::operations::OPERATIONS;
use crate::outgoing::SPELLED_HEADERS;
use crate::refusal::{Refusal, Result, refuse};
use crate::virtual_host::VirtualHosts;
use crate::{console, dispatch};
use grpc::{Answer, BoxedBody, HeaderSpelling, HttpConnection};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use memory::{Pool, Share};
use node::{
    CallMeters, ClientConnection, ClientPort, Face, NodeConfig, NodeHandle, Pending, Question,
    Reporting, SecureStream, Serving, WebConfig,
};
use s3_file_tasks::{FileStore, Limits, SharedStore};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use store::{Caller, Shortage};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

pub(crate) const FACE: &str = "s3";

pub(crate) struct S3Face {
    pub(crate) shared: Arc<Shared>,
}

/// What all connections of a node share.
pub(crate) struct Shared {
    /// The URL of `advertise-s3`.
    pub(crate) advertised: Option<String>,
    pub(crate) hosts: VirtualHosts,
    /// For `web-origins`.
    pub(crate) web: WebConfig,
    store: SharedStore,
    /// This face's part of the clients' memory.
    memory: OnceLock<Arc<Pool>>,
    pub(crate) calls: Arc<CallMeters>,
    pub(crate) requests: AtomicU64,
    pub(crate) meters: FileMeters,
}

#[derive(Clone)]
pub(crate) struct Connection {
    pub(crate) node: NodeHandle,
    pub(crate) store: FileStore,
    pub(crate) shared: Arc<Shared>,
    pub(crate) from: SocketAddr,
    pub(crate) has_tls: bool,
    /// The access key of the last signed request.
    pub(crate) last_key: Arc<std::sync::Mutex<String>>,
    /// Ends the connection. Each clone of it stands for a call that is under way.
    pub(crate) disconnect: Arc<Notify>,
}

/// Memory that a call has reserved.
pub(crate) struct Memory {
    _shares: [Share; 2],
}

impl S3Face {
    pub(crate) fn new(limits: Limits, advertised: Option<&str>, config: &NodeConfig) -> S3Face {
        let shared = Shared {
            advertised: advertised.map(|address| format!("http://{address}")),
            hosts: VirtualHosts::new(advertised, &config.files.domains),
            web: config.web.clone(),
            store: SharedStore::new(limits),
            memory: OnceLock::new(),
            calls: Arc::new(CallMeters::new(FACE, OPERATIONS.iter().map(|row| row.name))),
            requests: AtomicU64::new(0),
            meters: FileMeters::default(),
        };
        S3Face { shared: Arc::new(shared) }
    }
}

impl Shared {
    pub(crate) fn store(&self, node: &NodeHandle) -> FileStore {
        self.store.through(Arc::new(node.clone()))
    }
}

impl Face for S3Face {
    fn name(&self) -> &'static str {
        FACE
    }

    fn turn_away(
        &self,
        stream: tokio::net::TcpStream,
        acceptor: node::Acceptor,
        reason: String,
    ) -> Pending<()> {
        grpc::turn_away(stream, acceptor, reason)
    }

    fn serve(&self, node: NodeHandle, port: ClientPort) -> Serving {
        let shared = Arc::clone(&self.shared);
        Box::pin(async move {
            node.meters().protocols.add(&shared.calls);
            let (node, delivering) = node.with_mailbox();
            let delivering = tokio::spawn(delivering);
            let spelling = Arc::new(HeaderSpelling::of(SPELLED_HEADERS).await);
            let (handle, store) = (node.clone(), shared.store(&node));
            let served = port.serve(&node, move |ClientConnection { stream, from, .. }| {
                let (disconnect, has_tls) =
                    (Arc::default(), matches!(stream, SecureStream::Tls(_)));
                stream.limit_unsent(SOCKET_UNSENT_BYTES);
                let last_key = Arc::default();
                converse(
                    Connection { node: handle, store, shared, from, has_tls, last_key, disconnect },
                    stream,
                    spelling,
                )
            });
            let served = served.await;
            delivering.abort();
            served
        })
    }

    fn tasks(&self, node: NodeHandle) -> Vec<Pending<()>> {
        let (store, handle, clone) = (self.shared.store(&node), node.clone(), node.clone());
        let dated = node.clone();
        vec![
            Box::pin(store.clone().collect_garbage(move || handle.own_shortage() > Shortage::None)),
            Box::pin(
                store.clone().expire(move || clone.is_frozen(), move || dated.expiry_date().0),
            ),
            Box::pin(store.sweep_chunks()),
            Box::pin(file_metrics::follow(node, Arc::clone(&self.shared))),
        ]
    }

    fn report(
        &self,
        node: NodeHandle,
        question: &Question,
        caller: Option<&Caller>,
    ) -> Option<Reporting> {
        console::report(&node, &self.shared, question, caller)
    }
}

impl Connection {
    pub(crate) fn reserve(&self, bytes: usize) -> Result<Memory> {
        let reserve = |pool: &Arc<Pool>| {
            pool.reserve(bytes).map_err(|shortage| Refusal::new("SlowDown", shortage.to_string()))
        };
        Ok(Memory { _shares: [reserve(self.pool())?, reserve(self.node.memory())?] })
    }

    /// Waits a while for memory, since browsers do not repeat a request after `SlowDown`.
    pub(crate) async fn reserve_soon(&self, bytes: u64) -> Result<Memory> {
        self.reserve_within(bytes, usize::MAX, MEMORY_WAIT).await
    }

    /// Waits so long until the bytes fit, and less than so many sixteenths of the memory are taken.
    pub(crate) async fn reserve_within(
        &self,
        bytes: u64,
        sixteenths: usize,
        timeout: Duration,
    ) -> Result<Memory> {
        let give_up = Instant::now() + timeout;
        loop {
            let reserved = match bytes == 0 || self.sixteenths_taken() < sixteenths {
                true => self.reserve(bytes as usize),
                false => refuse("SlowDown", "there are too many transfers for clients-mib"),
            };
            if reserved.is_ok() || Instant::now() >= give_up {
                return reserved;
            }
            sleep(MEMORY_INTERVAL).await;
        }
    }

    /// Of this face's memory, rounded down.
    pub(crate) fn sixteenths_taken(&self) -> usize {
        self.pool().taken() / (self.pool().most() / 16).max(1)
    }

    fn pool(&self) -> &Arc<Pool> {
        let most = self.node.memory().most() / MEMORY_PARTS;
        self.shared.memory.get_or_init(|| Arc::new(Pool::new(most)))
    }
}

async fn converse(connection: Connection, stream: SecureStream, spelling: Arc<HeaderSpelling>) {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        // Otherwise a body would be copied to a buffer that nothing counts.
        .writev(true)
        .timer(TokioTimer::new())
        .header_read_timeout(SILENCE)
        .max_buf_size(CONNECTION_BUFFER_BYTES);
    builder
        .http2()
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(CONNECTION_BUFFER_BYTES as u32);
    // Shared and not cloned, because a clone stands for a call.
    let (connection, calls) = (Arc::new(connection), Arc::new(AtomicU64::new(0)));
    let (called, begun) = (Arc::clone(&connection), Arc::clone(&calls));
    let handler = move |request| {
        begun.fetch_add(1, Ordering::Relaxed);
        let (connection, spelling) = (Connection::clone(&called), Arc::clone(&spelling));
        // A task of its own, so that a write whose client leaves still gives up its content.
        Answer::Spawned(tokio::spawn(async move {
            let mut response = dispatch::answer(connection, request).await.map(BoxedBody::new);
            spelling.apply(&mut response);
            response
        }))
    };
    let idle = async {
        loop {
            let before = calls.load(Ordering::Relaxed);
            sleep(SILENCE).await;
            if calls.load(Ordering::Relaxed) == before
                && Arc::strong_count(&connection.disconnect) == 1
            {
                return;
            }
        }
    };
    let mut serving = HttpConnection::new(&builder, Box::new(stream), Box::new(handler));
    tokio::select! {
        served = &mut serving => {
            if let Err(error) = served {
                tracing::debug!(%error, "the connection of an S3 client broke");
            }
            return;
        }
        () = connection.disconnect.notified() => return,
        () = idle => {}
        () = connection.node.stopping() => {}
    }
    serving.graceful_shutdown();
    drop(timeout(CLOSING_TIME, serving).await);
}
