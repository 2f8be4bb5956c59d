//! Declares topics to the node.

use crate::backup_rules::TopicRules;
use crate::console::CONSOLE;
use crate::front_end::KafkaFace;
use crate::topic_metrics;
use clocks::GroupId;
use node::{Accounting, NodeConfig, NodeHandle, Protocol, Service};
use std::sync::Arc;
use store::{StoreFailure, Usage};
use topic_tasks::BALANCE_INTERVAL;

pub(crate) const NAME: &str = "topics";

/// The protocols of its faces.
pub const PROTOCOLS: &[Protocol] = &[Protocol { name: "kafka", usual_port: 9092 }];

/// Topics, served through Kafka's protocol. Their partitions move only by hand.
#[must_use]
pub fn service() -> Service {
    service_of(KafkaFace::default())
}

/// Like [`service`], with partitions that spread after a join unless the settings forbid it.
#[must_use]
pub fn configured_service(config: &NodeConfig) -> Service {
    let balance_interval =
        config.spread_partitions.map(|spread| spread.interval.unwrap_or(BALANCE_INTERVAL));
    service_of(KafkaFace { balance_interval, ..KafkaFace::default() })
}

fn service_of(face: KafkaFace) -> Service {
    let reads = Arc::clone(&face.shared.reads);
    let lags = topic_metrics::LagCache::default();
    Service {
        kinds: vec![topics::kind()],
        faces: vec![Arc::new(face)],
        backup: Some(Box::new(TopicRules)),
        metrics: Some(Box::new(move |node, text| topic_metrics::render(node, &reads, &lags, text))),
        console: CONSOLE,
        accounting: Some(Accounting::rejecting(Some("topic:"), || Box::new(usage))),
        ..Service::named(NAME)
    }
}

/// The record batches in a group, by topic. A partition that moves counts where clients find it.
fn usage(node: &NodeHandle, group: GroupId) -> Result<Usage, StoreFailure> {
    let (reader, mut usage) = (topics::Reader::open(node.own_engine(), group)?, Usage::default());
    for topic in node.cluster()?.topics()? {
        for place in topic.partitions.iter().filter(|place| place.group == group) {
            let bytes = reader.held_bytes(place.id, &reader.partition(place.id)?)?;
            usage.add(format!("topic:{}", topic.name), bytes);
        }
    }
    Ok(usage)
}
