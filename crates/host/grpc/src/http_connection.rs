//! The HTTP server of all client ports, for HTTP/1.1 and HTTP/2.
//!
//! Invariant: nothing here is generic, so hyper's connection code is compiled once, in this crate.
//! Not here: when a connection ends; each port has its own rules.

use hyper::body::Incoming;
use hyper::service::Service;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::{Builder, Connection, UpgradeableConnection};
use std::cell::RefCell;
use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::{JoinError, JoinHandle};
use tonic::body::Body;
use tonic::codegen::{BoxFuture, StdError};

/// Begins to answer a request. It runs in the connection's task, so work belongs in the [`Answer`].
pub type Handler = Box<dyn FnMut(Request<Incoming>) -> Answer + Send>;

/// A response that is not ready yet. Each kind of future has a variant, which saves an allocation.
pub enum Answer {
    /// Dropped if the client leaves.
    Boxed(BoxFuture<Response<Body>, Infallible>),
    /// Runs to its end in any case.
    Spawned(JoinHandle<Response<Body>>),
}

/// A client's byte stream.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// Serves one connection while it is polled.
pub struct HttpConnection(Pin<Box<dyn Serving>>);

impl HttpConnection {
    /// A connection that speaks HTTP until it ends.
    #[must_use]
    pub fn new(
        builder: &Builder<TokioExecutor>,
        socket: Box<dyn Socket>,
        handler: Handler,
    ) -> HttpConnection {
        let service = HandlerService(RefCell::new(handler));
        let connection = builder.serve_connection(TokioIo::new(socket), service);
        HttpConnection(Box::pin(connection.into_owned()))
    }

    /// A connection that the handler may upgrade, for example to a WebSocket.
    #[must_use]
    pub fn with_upgrades(
        builder: &Builder<TokioExecutor>,
        socket: Box<dyn Socket>,
        handler: Handler,
    ) -> HttpConnection {
        let service = HandlerService(RefCell::new(handler));
        let connection = builder.serve_connection_with_upgrades(TokioIo::new(socket), service);
        HttpConnection(Box::pin(connection.into_owned()))
    }

    /// Takes no more requests. Those in progress go on while the connection is polled.
    pub fn graceful_shutdown(&mut self) {
        self.0.as_mut().shut_down();
    }
}

impl Future for HttpConnection {
    type Output = Result<(), StdError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.as_mut().poll(context)
    }
}

/// hyper's two kinds of connection, which share nearly all their code but no trait.
trait Serving: Future<Output = Result<(), StdError>> + Send {
    fn shut_down(self: Pin<&mut Self>);
}

type Io = TokioIo<Box<dyn Socket>>;

impl Serving for Connection<'static, Io, HandlerService, TokioExecutor> {
    fn shut_down(self: Pin<&mut Self>) {
        self.graceful_shutdown();
    }
}

impl Serving for UpgradeableConnection<'static, Io, HandlerService, TokioExecutor> {
    fn shut_down(self: Pin<&mut Self>) {
        self.graceful_shutdown();
    }
}

/// hyper calls a service through a shared reference, though only from the connection's task.
struct HandlerService(RefCell<Handler>);

impl Service<Request<Incoming>> for HandlerService {
    type Response = Response<Body>;
    type Error = JoinError;
    type Future = Answer;

    fn call(&self, request: Request<Incoming>) -> Answer {
        (self.0.borrow_mut())(request)
    }
}

impl Future for Answer {
    type Output = Result<Response<Body>, JoinError>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match self.get_mut() {
            Answer::Boxed(future) => future.as_mut().poll(context).map(|Ok(reply)| Ok(reply)),
            Answer::Spawned(task) => Pin::new(task).poll(context),
        }
    }
}
