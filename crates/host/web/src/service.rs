//! Declares the console and shared documents to the node.

use crate::documents::Documents;
use crate::files;
use crate::front_end::{self, Port};
use crdt_available_tasks::Databases;
use node::{ClientPort, Face, NodeConfig, NodeHandle, Protocol, Service, Serving, WebPart};
use std::sync::Arc;

pub(crate) const FACE: &str = "web";

/// The protocols of its face.
pub const PROTOCOLS: &[Protocol] = &[Protocol { name: FACE, usual_port: 2385 }];

/// Whether a node with these settings serves the console.
#[must_use]
pub fn has_console(config: &NodeConfig) -> bool {
    config.faces.iter().any(|listen| listen.face == FACE) && config.web.serves(WebPart::Console)
}

/// Adds the web port and the frame's files to `console`, the service with the console's own pages.
///
/// `databases` gives those that hold the documents.
#[must_use]
pub fn service(
    config: &NodeConfig,
    mut console: Service,
    databases: impl Fn(NodeHandle) -> Arc<dyn Databases> + Send + Sync + 'static,
) -> Service {
    let listen = config.faces.iter().find(|listen| listen.face == FACE);
    let advertised = listen.and_then(|listen| listen.advertised.as_deref());
    let documents = Documents::new(Box::new(databases));
    let port = Arc::new(Port::new(config.web.clone(), advertised, documents));
    console.faces.push(Arc::new(WebFace { port: Arc::clone(&port) }));
    console.console.files = files::OWN;
    console.metrics = Some(Box::new(move |_, text| port.documents.render(text)));
    console
}

struct WebFace {
    port: Arc<Port>,
}

impl Face for WebFace {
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
        Box::pin(front_end::serve(node, Arc::clone(&self.port), port))
    }
}
