//! Declares the console's own pages, and the history behind them, to the node. Not here: the web
//! port and the scripts of the pages (`web`).

use crate::history::{self, History};
use crate::machine::DataDisk;
use crate::pages::{self, OwnPages};
use node::{
    ClientPort, ConsolePart, Face, NodeConfig, NodeHandle, Pending, Question, Reporting, Service,
    Serving,
};
use std::path::PathBuf;
use std::sync::Arc;
use store::Caller;

const NAME: &str = "console";

/// Whether a node records its history for the console.
pub enum Recording {
    /// It only tells other members its state.
    Off,
    On {
        /// The calls of all protocols that stay out of the latencies.
        long_polls: Vec<&'static str>,
    },
}

/// The service behind the pages Cluster, Metrics and Storage.
#[must_use]
pub fn console(config: &NodeConfig, recording: Recording) -> Service {
    let (history, long_polls) = match recording {
        Recording::Off => (None, Vec::new()),
        Recording::On { long_polls } => (Some(Arc::new(History::default())), long_polls),
    };
    let slow_from = config.observation.slow_request;
    let own_pages = OwnPages { history, disk: DataDisk::of(config), slow_from };
    Service {
        faces: vec![Arc::new(ConsoleFace {
            pages: own_pages,
            data_dir: config.data_dir.clone(),
            long_polls,
        })],
        console: ConsolePart { pages: pages::PAGES, files: &[], questions: pages::QUESTIONS },
        ..Service::named(NAME)
    }
}

/// A face without a port: the web port and other members ask it through the node.
struct ConsoleFace {
    pages: OwnPages,
    data_dir: PathBuf,
    long_polls: Vec<&'static str>,
}

impl Face for ConsoleFace {
    fn name(&self) -> &'static str {
        NAME
    }

    fn serve(&self, _node: NodeHandle, _port: ClientPort) -> Serving {
        unreachable!("no setting gives the face {NAME} an address")
    }

    fn tasks(&self, node: NodeHandle) -> Vec<Pending<()>> {
        let Some(history) = self.pages.history.clone() else { return Vec::new() };
        vec![Box::pin(history::record(
            node,
            history,
            self.data_dir.clone(),
            self.long_polls.clone(),
        ))]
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
