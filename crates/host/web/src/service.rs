//! Declares the console and shared documents to the node.

use crate::documents::Documents;
use crate::files;
use crate::front_end::{self, Port};
use crate::history::{self, History};
use crate::machine::DataDisk;
use crate::pages::{self, OwnPages};
use available_tasks::Databases;
use node::{
    ClientPort, ConsolePart, Face, NodeConfig, NodeHandle, Pending, Protocol, Question, Reporting,
    Service, Serving, WebPart,
};
use std::sync::Arc;
use store::Caller;

pub(crate) const FACE: &str = "web";

/// The protocols of its face.
pub const PROTOCOLS: &[Protocol] = &[Protocol { name: FACE, usual_port: 2385 }];

/// The web port. A node without a console keeps no history, but tells other members its state.
///
/// `long_polls` names the calls of all protocols that stay out of the latencies. `databases` gives
/// those that hold the documents.
#[must_use]
pub fn service(
    config: &NodeConfig,
    long_polls: Vec<&'static str>,
    databases: impl Fn(NodeHandle) -> Arc<dyn Databases> + Send + Sync + 'static,
) -> Service {
    let listen = config.faces.iter().find(|listen| listen.face == FACE);
    let advertised = listen.and_then(|listen| listen.advertised.as_deref());
    let documents = Documents::new(Box::new(databases));
    let port = Arc::new(Port::new(config.web.clone(), advertised, documents));
    let has_console = listen.is_some() && config.web.serves(WebPart::Console);
    let face = WebFace {
        port: Arc::clone(&port),
        pages: OwnPages {
            history: has_console.then(|| Arc::new(History::default())),
            disk: DataDisk::of(config),
            slow_from: config.observation.slow_request,
        },
        long_polls,
    };
    let console =
        ConsolePart { pages: pages::PAGES, files: files::OWN, questions: pages::QUESTIONS };
    Service {
        faces: vec![Arc::new(face)],
        console,
        metrics: Some(Box::new(move |_, text| port.documents.render(text))),
        ..Service::named("console")
    }
}

struct WebFace {
    port: Arc<Port>,
    pages: OwnPages,
    long_polls: Vec<&'static str>,
}

impl Face for WebFace {
    fn name(&self) -> &'static str {
        FACE
    }

    fn serve(&self, node: NodeHandle, port: ClientPort) -> Serving {
        Box::pin(front_end::serve(node, Arc::clone(&self.port), port))
    }

    fn tasks(&self, node: NodeHandle) -> Vec<Pending<()>> {
        let Some(history) = self.pages.history.clone() else { return Vec::new() };
        let (disk, long_polls) = (self.pages.disk.clone(), self.long_polls.clone());
        vec![Box::pin(history::record(node, history, disk, long_polls))]
    }

    fn report(
        &self,
        node: NodeHandle,
        question: &Question,
        _caller: Option<&Caller>,
    ) -> Option<Reporting> {
        Some(Box::pin(self.pages.clone().answer(node, question.clone())))
    }
}
