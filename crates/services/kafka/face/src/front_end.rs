//! Serves the connections of Kafka's clients, and names the work that goes on without them.
//! Not here: accepting connections (`node::ClientPort`), and what clients send (`connection`).

use crate::api;
use crate::connection::Connection;
use crate::console;
use crate::directory::{Directories, FACE};
use crate::in_sync;
use crate::limits::{
    BUDGET_UNIT_BYTES, FETCH_BUDGET_BYTES, FETCH_BYTES_MAX, SESSIONS_PARTITIONS_MAX,
    WATCHED_PARTITIONS_MAX,
};
use crate::maintenance;
use crate::records::first_batches::FirstBatches;
use crate::request_reader::RequestReader;
use crate::settings::cluster_settings::LatestSettings;
use crate::settings::quotas::Consumption;
use crate::topic_metrics::TopicReads;
use memory::buffer_bytes;
use node::{
    CallMeters, ClientConnection, ClientPort, Face, NodeHandle, Pending, Question, Reporting,
    Serving,
};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use store::Caller;
use tokio::sync::Semaphore;
use topic_tasks::{Coordinator, MOVED_RECORDS_KEPT};

/// Serves Kafka's clients; clones share what is counted.
#[derive(Clone)]
pub(crate) struct KafkaFace {
    pub(crate) shared: Arc<Shared>,
    /// How often the balancer looks for new members. `None`: partitions move only by hand.
    pub(crate) balance_interval: Option<Duration>,
}

/// What the connections of a node have in common.
pub(crate) struct Shared {
    pub(crate) directories: Directories,
    pub(crate) coordinator: Arc<Coordinator>,
    pub(crate) first_batches: FirstBatches,
    pub(crate) settings: LatestSettings,
    pub(crate) consumption: Consumption,
    pub(crate) request_reader: RequestReader,
    /// Memory for records on their way to clients, in units.
    pub(crate) fetch_budget: Arc<Semaphore>,
    /// Partitions that fetch sessions may still remember.
    pub(crate) session_room: Arc<Semaphore>,
    /// Partitions whose offsets connections may still remember between their fetches.
    pub(crate) watch_room: Arc<Semaphore>,
    pub(crate) calls: Arc<CallMeters>,
    pub(crate) reads: Arc<TopicReads>,
}

impl Default for KafkaFace {
    fn default() -> KafkaFace {
        let budget = |bytes| Arc::new(Semaphore::new(bytes / BUDGET_UNIT_BYTES));
        let shared = Shared {
            directories: Directories::default(),
            coordinator: Arc::default(),
            first_batches: FirstBatches::default(),
            settings: LatestSettings::default(),
            consumption: Consumption::default(),
            request_reader: RequestReader::default(),
            session_room: Arc::new(Semaphore::new(SESSIONS_PARTITIONS_MAX)),
            watch_room: Arc::new(Semaphore::new(WATCHED_PARTITIONS_MAX)),
            fetch_budget: budget(buffer_bytes(FETCH_BYTES_MAX, FETCH_BUDGET_BYTES)),
            reads: Arc::default(),
            calls: Arc::new(CallMeters::new(FACE, api::NAMES.map(|(_, name)| name))),
        };
        KafkaFace { shared: Arc::new(shared), balance_interval: None }
    }
}

impl Face for KafkaFace {
    fn name(&self) -> &'static str {
        FACE
    }

    fn serve(&self, node: NodeHandle, port: ClientPort) -> Serving {
        let face = self.clone();
        Box::pin(async move { face.serve_port(node, port).await })
    }

    /// Retention, moves, abandoned transactions and consumer groups go on without clients, too.
    fn tasks(&self, node: NodeHandle) -> Vec<Pending<()>> {
        let shared = || (node.clone(), Arc::clone(&self.shared));
        let (maintenance, in_sync, settings) = (shared(), shared(), shared());
        let (host, coordinator) =
            (|| Arc::new(node.clone()), || Arc::clone(&self.shared.coordinator));
        let mut tasks: Vec<Pending<()>> = vec![
            Box::pin(maintenance::run(maintenance.0, maintenance.1)),
            Box::pin(topic_tasks::move_partitions(host(), MOVED_RECORDS_KEPT)),
            Box::pin(in_sync::run(in_sync.0, in_sync.1)),
            Box::pin(topic_tasks::end_abandoned_transactions(host(), coordinator())),
            Box::pin(topic_tasks::coordinate_groups(host(), coordinator())),
            Box::pin(LatestSettings::run(settings.0, settings.1)),
        ];
        if let Some(interval) = self.balance_interval {
            tasks.push(Box::pin(topic_tasks::balance_partitions(host(), interval)));
        }
        tasks
    }

    fn report(
        &self,
        node: NodeHandle,
        question: &Question,
        caller: Option<&Caller>,
    ) -> Option<Reporting> {
        console::report(node, question, caller)
    }
}

impl KafkaFace {
    async fn serve_port(self, node: NodeHandle, port: ClientPort) -> io::Result<()> {
        node.meters().protocols.add(&self.shared.calls);
        let (node, delivering) = node.with_mailbox();
        let delivering = tokio::spawn(delivering);
        let (handle, shared) = (node.clone(), self.shared);
        let served = port.serve(&node, move |client| serve(handle, shared, client)).await;
        delivering.abort();
        served
    }
}

async fn serve(node: NodeHandle, shared: Arc<Shared>, client: ClientConnection) {
    let ClientConnection { stream, from, listener, user } = client;
    if let Err(error) = Connection::new(node, shared, (from, listener), user).serve(stream).await {
        tracing::debug!(%from, "a client's connection ended: {error}");
    }
}
