//! Declares workflows to the node.

use crate::console::CONSOLE;
use crate::limits::SIZES_INTERVAL;
use crate::{InitialSetup, TemporalFace, workflow_metrics};
use node::{Accounting, NodeHandle, Protocol, Service, UsageMeter, processor_time};
use std::sync::Arc;
use std::time::Instant;
use store::{StoreFailure, Usage};
use structures::Reader;
use workflows::HistorySizes;

pub(crate) const NAME: &str = "workflows";
/// What the names of the namespaces' budgets begin with.
const PREFIX: &str = "namespace:";

/// The protocols of its faces.
pub const PROTOCOLS: &[Protocol] = &[Protocol { name: "temporal", usual_port: 7233 }];

/// Workflows, served through Temporal's protocol.
#[must_use]
pub fn service(initial_setup: InitialSetup) -> Service {
    let face = TemporalFace::new(initial_setup);
    let latest = face.shared.censuses.latest.subscribe();
    Service {
        kinds: vec![workflows::kind_with(|| workflows::decider_with_clock(processor_time))],
        copied_kind: Some(workflows::CODE),
        faces: vec![Arc::new(face)],
        metrics: Some(Box::new(move |_, text| workflow_metrics::render(&latest.borrow(), text))),
        console: CONSOLE,
        accounting: Some(Accounting::rejecting(Some(PREFIX), meter)),
        ..Service::named(NAME)
    }
}

/// Workflows have one group. Even at rest it logs its time, which outdates a count. So a count of
/// several steps is kept for a while, unless a budget depends on it.
fn meter() -> UsageMeter {
    let (mut sizes, mut last, mut kept_until) =
        (HistorySizes::default(), Usage::default(), Instant::now());
    Box::new(move |node, group| {
        if Instant::now() >= kept_until || has_budget(node)? {
            let was_counting = last.is_counting;
            last = sizes.step(&Reader::open(node.own_engine(), group)?)?;
            if was_counting && !last.is_counting {
                kept_until = Instant::now() + SIZES_INTERVAL;
            }
        }
        Ok(last.clone())
    })
}

fn has_budget(node: &NodeHandle) -> Result<bool, StoreFailure> {
    let budgets = node.cluster()?.budgets()?;
    Ok(node.budget_room(NAME, None).is_some()
        || budgets.keys().any(|name| name.starts_with(PREFIX)))
}
