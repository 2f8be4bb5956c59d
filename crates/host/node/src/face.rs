//! Face: the interface that every client protocol implements.
//!
//! The node binds the ports and owns the threads. A face serves the connections and sends requests
//! to the core through a [`NodeHandle`]. A face is `crates/services/NAME/face`; the crate
//! `quorate` chooses which are built in. Not here: anything about a particular protocol.

use crate::{Acceptor, ClientPort, NodeHandle, Question, Reporting};
use axum::Router;
use std::io;
use std::pin::Pin;
use store::Caller;
use tasks::Pending;
use tokio::net::TcpStream;

/// The future that serves one listener. A runtime may move it between threads.
pub type Serving = Pin<Box<dyn Future<Output = io::Result<()>> + Send>>;

/// A protocol that clients speak.
pub trait Face: Send + Sync {
    /// Its name in settings and reports.
    fn name(&self) -> &'static str;

    /// Serves the clients of one listener on the current runtime. Returns after the node has
    /// stopped and the calls in progress are answered or out of time. The node calls this once for
    /// each listener and runtime; state that they share belongs to the face.
    ///
    /// # Errors
    /// The listener cannot be used at all. The node stops then.
    fn serve(&self, node: NodeHandle, port: ClientPort) -> Serving;

    /// Tells a client that the node cannot serve yet, with an error after which clients retry. The
    /// default closes the connection.
    fn turn_away(&self, _: TcpStream, _: Acceptor, _reason: String) -> Pending<()> {
        Box::pin(std::future::ready(()))
    }

    /// Work that has to go on whether clients can reach this face or not, such as that of a group's
    /// leader. It is dropped when the node stops.
    ///
    /// After a task has panicked, the node calls this again, runs the task at the same place in the
    /// list, and drops the others unpolled.
    fn tasks(&self, _node: NodeHandle) -> Vec<Pending<()>> {
        Vec::new()
    }

    /// HTTP routes that this face adds to the admin port. No two faces may use the same path.
    fn operators(&self, _node: NodeHandle) -> Router {
        Router::new()
    }

    /// Answers a question that the face's service declares for the console; `None` if it is meant
    /// for another face. This is called whether or not the face has a port. All reports of a node
    /// share one thread, so long reads belong in `spawn_blocking`.
    ///
    /// `caller` is `Caller::Cluster` for shared answers, and `None` while authentication is off.
    fn report(
        &self,
        _node: NodeHandle,
        _question: &Question,
        _caller: Option<&Caller>,
    ) -> Option<Reporting> {
        None
    }
}
