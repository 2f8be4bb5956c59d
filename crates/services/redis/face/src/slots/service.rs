//! Declares the keys of Redis Cluster to the node.

use super::backup_rules::SlotRules;
use super::report;
use crate::administration::maintenance::keep_up;
use crate::administration::maxmemory::SLOT_ACCOUNTING;
use crate::front_end::{Port, Shared, serve_port};
use clocks::NodeId;
use node::data_page::{read_apart, unavailable};
use node::{
    Answered, ClientPort, ConsolePart, Face, NodeHandle, Page, PageFile, Pending, Question,
    QuestionRule, Reporting, Service, Serving, agreed_date, monotonic_now, processor_time,
};
use redis_commands::{Clocks, ranges};
use redis_slot_tasks::{FACE, PartSizes};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use store::{Caller, Decider};
use structures::RestoredClock;

const LIVE: Answered = Answered::Here(Duration::from_secs(2));

const CONSOLE: ConsolePart = ConsolePart {
    pages: &[Page {
        name: "slots",
        title: "Redis Cluster",
        tab: "",
        order: 65,
        module: "slots.js",
    }],
    files: &[PageFile { name: "slots.js", text: include_str!("../../page/slots.js") }],
    questions: &[
        QuestionRule { name: "slots.findings", answered: LIVE },
        QuestionRule { name: "slots.groups", answered: LIVE },
        QuestionRule { name: "slots.space", answered: LIVE },
    ],
};

/// Keys in slots, served through the protocol of Redis Cluster.
#[must_use]
pub fn cluster_service() -> Service {
    let shared = Arc::new(Shared::new(Arc::default(), Port::Cluster));
    let server = Arc::clone(&shared.subscriptions.server);
    Service {
        holds: "slots",
        kinds: vec![redis_slot_tasks::kind(move || decider(Arc::clone(&server)))],
        faces: vec![Arc::new(ClusterFace { shared })],
        backup: Some(Box::new(SlotRules)),
        metrics: Some(Box::new(report::render)),
        console: CONSOLE,
        accounting: Some(SLOT_ACCOUNTING),
        ..Service::named(FACE)
    }
}

fn decider(server: Arc<OnceLock<NodeId>>) -> Box<dyn Decider> {
    let clocks = Clocks { monotonic: monotonic_now, processor: processor_time };
    RestoredClock::before(
        redis_commands::range_decider_at(server, Some(clocks)),
        agreed_date,
        |reader, age_ms| {
            let all = ranges::records(reader)?.into_iter();
            Ok(all
                .filter_map(|(range, record)| record.advance_stopped_clock(range, age_ms))
                .collect())
        },
    )
}

struct ClusterFace {
    shared: Arc<Shared>,
}

impl Face for ClusterFace {
    fn name(&self) -> &'static str {
        FACE
    }

    fn serve(&self, node: NodeHandle, port: ClientPort) -> Serving {
        self.shared.subscriptions.server.get_or_init(|| node.member_id());
        Box::pin(serve_port(node, Arc::clone(&self.shared), port))
    }

    /// A leader moves ranges also if it has no such port.
    fn tasks(&self, node: NodeHandle) -> Vec<Pending<()>> {
        vec![
            Box::pin(keep_up(node.clone(), Arc::clone(&self.shared))),
            Box::pin(redis_slot_tasks::control(Arc::new(node.clone()))),
            Box::pin(redis_slot_tasks::move_ranges(Arc::new(node), PartSizes::default())),
        ]
    }

    fn report(
        &self,
        node: NodeHandle,
        question: &Question,
        _: Option<&Caller>,
    ) -> Option<Reporting> {
        let name = question.name.strip_prefix("slots.")?.to_owned();
        let known = question.takes_only(&[]);
        Some(Box::pin(async move {
            known?;
            if name == "findings" {
                return read_apart(move || report::findings(&node).map_err(unavailable)).await;
            }
            let groups = report::groups(&node).await.map_err(unavailable)?;
            Ok(if name == "space" { report::space(&node, &groups) } else { groups })
        }))
    }
}
