//! Declares topics to the node.

use crate::backup_rules::TopicRules;
use crate::console::CONSOLE;
use crate::front_end::KafkaFace;
use crate::topic_metrics;
use node::{Protocol, Service};
use std::sync::Arc;

/// The protocols of its faces.
pub const PROTOCOLS: &[Protocol] = &[Protocol { name: "kafka", usual_port: 9092 }];

/// Topics, served through Kafka's protocol.
#[must_use]
pub fn service() -> Service {
    let face = KafkaFace::default();
    let reads = Arc::clone(&face.shared.reads);
    Service {
        kinds: vec![topics::kind()],
        faces: vec![Arc::new(face)],
        backup: Some(Box::new(TopicRules)),
        metrics: Some(Box::new(move |node, text| topic_metrics::render(node, &reads, text))),
        console: CONSOLE,
        ..Service::named("topics")
    }
}
