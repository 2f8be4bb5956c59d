//! Declares Redis' keys to the node.

use crate::available::AvailableDatabases;
use crate::console::CONSOLE;
use crate::front_end::RedisFace;
use crate::sentinel::SentinelFace;
use commands::Clocks;
use node::{Protocol, Service, monotonic_now, processor_time};
use std::sync::Arc;
use store::Decider;

/// The protocols of its faces.
pub const PROTOCOLS: &[Protocol] = &[
    Protocol { name: "redis", usual_port: 6379 },
    Protocol { name: "sentinel", usual_port: 26379 },
    Protocol { name: slot_tasks::FACE, usual_port: 7000 },
];

/// Redis' keys, served through its protocol and that of Sentinel.
#[must_use]
pub fn service() -> Service {
    service_with(AvailableDatabases::default())
}

/// The same, with available databases that other services use too.
#[must_use]
pub fn service_with(AvailableDatabases(available): AvailableDatabases) -> Service {
    let face = RedisFace::new(Arc::clone(&available));
    let sentinel = SentinelFace::new(Arc::clone(&available));
    Service {
        holds: "structures",
        kinds: vec![structures::kind(decider)],
        faces: vec![Arc::new(face), Arc::new(sentinel)],
        leaderless: Some(Arc::clone(&available) as _),
        metrics: Some(Box::new(move |node, text| available.render(node, text))),
        console: CONSOLE,
        ..Service::named("redis")
    }
}

fn decider() -> Box<dyn Decider> {
    commands::decider_with_clocks(Clocks { monotonic: monotonic_now, processor: processor_time })
}
