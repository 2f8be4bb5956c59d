//! Declares workflows to the node.

use crate::console::CONSOLE;
use crate::{InitialSetup, TemporalFace, workflow_metrics};
use node::{Accounting, Protocol, Service, UsageMeter, processor_time};
use std::sync::Arc;
use structures::Reader;
use workflows::HistorySizes;

pub(crate) const NAME: &str = "workflows";

/// The protocols of its faces.
pub const PROTOCOLS: &[Protocol] = &[Protocol { name: "temporal", usual_port: 7233 }];

/// Workflows, served through Temporal's protocol.
#[must_use]
pub fn service(initial_setup: InitialSetup) -> Service {
    let face = TemporalFace::new(initial_setup);
    let latest = face.shared.censuses.latest.subscribe();
    Service {
        kinds: vec![workflows::kind_with(|| workflows::decider_with_clock(processor_time))],
        faces: vec![Arc::new(face)],
        metrics: Some(Box::new(move |_, text| workflow_metrics::render(&latest.borrow(), text))),
        console: CONSOLE,
        accounting: Some(Accounting::rejecting(Some("namespace:"), meter)),
        ..Service::named(NAME)
    }
}

/// Workflows have one group.
fn meter() -> UsageMeter {
    let mut sizes = HistorySizes::default();
    Box::new(move |node, group| sizes.step(&Reader::open(node.own_engine(), group)?))
}
