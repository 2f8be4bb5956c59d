//! Serves the connections of Temporal's clients. Not here: accepting them (`node::ClientPort`).

use crate::calls::CALLS;
use crate::census;
use crate::console;
use crate::dispatch::Dispatch;
use crate::events;
use crate::initial_setup::{self, InitialSetup};
use crate::shared::Shared;
use grpc::{Answer, Handler};
use node::{
    CallMeters, ClientConnection, ClientPort, Face, NodeHandle, Question, Reporting, Serving,
};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use store::Caller;
use tonic::codegen::Service;

const FACE: &str = "temporal";

/// Serves Temporal's clients; clones share what is counted.
#[derive(Clone)]
pub struct TemporalFace {
    pub(crate) shared: Arc<Shared>,
}

impl TemporalFace {
    /// Clients find everything there that `initial_setup` says.
    #[must_use]
    pub fn new(initial_setup: InitialSetup) -> TemporalFace {
        let calls = CallMeters::new(FACE, CALLS.iter().map(|call| call.name));
        TemporalFace { shared: Arc::new(Shared::new(calls, initial_setup)) }
    }
}

impl Face for TemporalFace {
    fn name(&self) -> &'static str {
        FACE
    }

    fn turn_away(
        &self,
        stream: tokio::net::TcpStream,
        acceptor: node::Acceptor,
        reason: String,
    ) -> node::Pending<()> {
        grpc::turn_away(stream, acceptor, reason)
    }

    fn serve(&self, node: NodeHandle, port: ClientPort) -> Serving {
        let shared = Arc::clone(&self.shared);
        Box::pin(async move { serve_port(node, shared, port).await })
    }

    fn tasks(&self, node: NodeHandle) -> Vec<Pin<Box<dyn Future<Output = ()> + Send>>> {
        let shared = || Arc::clone(&self.shared);
        vec![
            Box::pin(events::follow(node.clone(), shared())),
            Box::pin(events::report(node.clone(), shared())),
            Box::pin(census::run(node, shared())),
        ]
    }

    fn report(
        &self,
        node: NodeHandle,
        question: &Question,
        _: Option<&Caller>,
    ) -> Option<Reporting> {
        console::report(node, &self.shared, question)
    }
}

async fn serve_port(node: NodeHandle, shared: Arc<Shared>, port: ClientPort) -> io::Result<()> {
    node.meters().protocols.add(&shared.calls);
    let (node, delivering) = node.with_mailbox();
    let delivering = tokio::spawn(delivering);
    shared.is_prepared.get_or_init(|| initial_setup::prepare(&node, &shared)).await;
    let handle = node.clone();
    let served = port.serve(&node, move |client: ClientConnection| {
        let (certified, from) = (client.user, Some(client.from));
        let mut dispatch = Dispatch { node: handle.clone(), shared, certified, from };
        let handler: Handler = Box::new(move |request| Answer::Boxed(dispatch.call(request)));
        grpc::serve(handle, client.stream, &grpc::connection_builder(None), handler)
    });
    let served = served.await;
    delivering.abort();
    served
}
