//! A stepped program as a node that `explore` can copy.
//!
//! A process cannot be copied, so the node is its list of inputs: each step runs them all again in
//! a fresh node. Two nodes are equal if the program gives them the same fingerprint.

use std::hash::{Hash, Hasher};
use std::rc::Rc;

use protocol::host::{Effect, Event, Node, Start};
use protocol::{Now, Setup, View};
use serde_json::Value;

use super::process::Program;
use super::step_protocol::Init;
use super::stepped_program::{SteppedProgram, json_of};

#[derive(Clone)]
pub(super) struct ReplayedProgram {
    origin: Rc<Origin>,
    inputs: Vec<(Now, Event)>,
    /// `None` if the program sends none. Then it cannot be explored.
    fingerprint: Option<String>,
    view: View,
}

struct Origin {
    program: Program,
    setup: Setup,
    seed: u64,
    records: Vec<Value>,
}

impl ReplayedProgram {
    pub(super) fn start(program: &Program, start: Start<'_>, effects: &mut Vec<Effect>) -> Self {
        let (program, setup, seed) = (program.clone(), start.setup.clone(), start.random.state());
        let origin =
            Origin { program, setup, seed, records: start.records.iter().map(json_of).collect() };
        let mut node = origin.start(effects);
        let (fingerprint, view) = (node.fingerprint.take(), node.view());
        ReplayedProgram { origin: Rc::new(origin), inputs: Vec::new(), fingerprint, view }
    }
}

impl Origin {
    fn start(&self, effects: &mut Vec<Effect>) -> SteppedProgram {
        let mut init = Init::new(&self.setup, self.seed, self.records.clone());
        init.explores = true;
        SteppedProgram::start_with(&self.program, &self.setup, init, effects)
    }
}

impl Node for ReplayedProgram {
    fn handle(&mut self, now: Now, event: Event, effects: &mut Vec<Effect>) {
        if matches!(event, Event::EndOfBatch) {
            return;
        }
        let mut earlier = Vec::new();
        let mut node = self.origin.start(&mut earlier);
        for (now, event) in &self.inputs {
            node.handle(*now, event.clone(), &mut earlier);
            node.handle(*now, Event::EndOfBatch, &mut earlier);
        }
        node.handle(now, event.clone(), effects);
        node.handle(now, Event::EndOfBatch, effects);
        self.inputs.push((now, event));
        (self.fingerprint, self.view) = (node.fingerprint.take(), node.view());
    }

    fn view(&self) -> View {
        self.view.clone()
    }

    fn fork(&self) -> Option<Box<dyn Node>> {
        self.fingerprint.is_some().then(|| Box::new(self.clone()) as Box<dyn Node>)
    }

    fn hash_state(&self, mut hasher: &mut dyn Hasher) {
        self.fingerprint.hash(&mut hasher);
    }
}
