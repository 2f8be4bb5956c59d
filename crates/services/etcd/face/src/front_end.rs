//! Serves each connection of an etcd client until it ends. HTTP/2 and HTTP/1.1 share the port; the
//! first bytes tell them apart. Not here: accepting connections (`node::ClientPort`).

use crate::call_meters::CallMeters;
use crate::connection_settings::connection_builder;
use crate::dispatch::Dispatch;
use crate::http_endpoints;
use crate::key_pages;
use crate::limits::LISTING_TIMEOUT;
use crate::operator_routes::OperatorRoutes;
use crate::request_body::RequestBody;
use crate::users::authentication::Authentication;
use crate::users::client_common_name::ClientCommonName;
use axum::Router;
use grpc::Answer;
use hyper::Request;
use node::{ClientConnection, ClientPort, Face, NodeHandle, Pending, Question, Reporting, Serving};
use std::io;
use std::sync::Arc;
use store::Caller;
use tokio::task::JoinSet;

/// The etcd face; clones share its metrics.
#[derive(Clone)]
pub struct EtcdFace {
    meters: Arc<CallMeters>,
    authentication: Arc<Authentication>,
    operator: OperatorRoutes,
}

impl Face for EtcdFace {
    fn name(&self) -> &'static str {
        "etcd"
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
        let face = self.clone();
        Box::pin(async move { face.serve_port(node, port).await })
    }

    fn operators(&self, node: NodeHandle) -> Router {
        http_endpoints::for_operators(node, Arc::clone(&self.meters))
    }

    fn report(
        &self,
        node: NodeHandle,
        question: &Question,
        caller: Option<&Caller>,
    ) -> Option<Reporting> {
        key_pages::report(node, question, caller)
    }
}

impl EtcdFace {
    /// A face with this way to check passwords and tokens, and these services for operators.
    #[must_use]
    pub fn new(authentication: Authentication, operator: OperatorRoutes) -> EtcdFace {
        EtcdFace { meters: Arc::default(), authentication: Arc::new(authentication), operator }
    }

    async fn serve_port(&self, node: NodeHandle, port: ClientPort) -> io::Result<()> {
        // As in etcd: a client that gets an answer finds this member in the list.
        let _late = tokio::time::timeout(LISTING_TIMEOUT, node.listed()).await;
        let (handle, delivering) = node.with_mailbox();
        // Ends after the last connection.
        let mut mailbox = JoinSet::new();
        mailbox.spawn(delivering);
        let dispatch = Dispatch::new(
            handle,
            Arc::clone(&self.meters),
            Arc::clone(&self.authentication),
            self.operator,
        );
        let handle = node.clone();
        port.serve(&node, move |client| serve(handle, dispatch, client)).await
    }
}

fn serve(handle: NodeHandle, mut dispatch: Dispatch, client: ClientConnection) -> Pending<()> {
    dispatch.set_client(client.user.map(ClientCommonName), client.from);
    let handler = move |request: Request<_>| {
        Answer::Boxed(dispatch.answer(request.map(RequestBody::Incoming)))
    };
    grpc::serve(handle, client.stream, &connection_builder(), Box::new(handler))
}
