//! Shared documents on the web port: the node as the host of their rooms (the crate
//! `crdt_documents`).
//!
//! ```text
//! routes ─▶ socket ─▶ Conversation ─▶ rooms ─▶ available databases
//!             └─ tickets                └─▶ children ─▶ job_process (another process)
//! ```

mod children;
pub(crate) mod intake;
pub(crate) mod job_process;
pub(crate) mod socket;
pub(crate) mod tickets;

use crate::service::FACE;
use children::Children;
use clocks::{Monotonic, NodeId};
use crdt_available_tasks::{Clock, Databases};
use crdt_documents::limits::Sizes;
use crdt_documents::{
    DocumentId, Event, Host, Job, JobFailure, JobKind, JobOutput, Rooms, StartTask,
};
use memory::Pool;
use node::{CallMeters, Counter, LogThrottle, MetricFamily, NodeHandle, Pending, monotonic_now};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Gives the available databases of a node that runs.
pub(crate) type OpenDatabases = Box<dyn Fn(NodeHandle) -> Arc<dyn Databases> + Send + Sync>;

/// The documents of one node.
pub(crate) struct Documents {
    databases: OpenDatabases,
    /// From the first connection on.
    rooms: OnceLock<Arc<Rooms>>,
    shared: Arc<Shared>,
}

struct Shared {
    children: Children,
    calls: Arc<CallMeters>,
    skipped: Counter,
    throttle: LogThrottle,
}

impl Documents {
    pub(crate) fn new(databases: OpenDatabases) -> Documents {
        let shared = Shared {
            children: Children::default(),
            calls: Arc::new(CallMeters::new("documents", Event::CALLS)),
            skipped: Counter::default(),
            throttle: LogThrottle::default(),
        };
        Documents { databases, rooms: OnceLock::new(), shared: Arc::new(shared) }
    }

    fn databases(&self, node: &NodeHandle) -> Arc<dyn Databases> {
        (self.databases)(node.clone())
    }

    fn rooms(&self, node: &NodeHandle) -> Arc<Rooms> {
        Arc::clone(self.rooms.get_or_init(|| {
            node.meters().protocols.add(&self.shared.calls);
            let (databases, shared) = (self.databases(node), Arc::clone(&self.shared));
            let host = RoomHost { node: node.clone(), databases, shared: Arc::clone(&shared) };
            host.spawn(Box::new(move || {
                let shared = Arc::clone(&shared);
                Box::pin(async move { shared.children.end_idle_ones().await })
            }));
            Rooms::new(host, Sizes::default())
        }))
    }

    pub(crate) fn render(&self, text: &mut String) {
        let help = "Shared documents that clients of this node have open.";
        let open = self.rooms.get().map_or(0, |rooms| rooms.count());
        MetricFamily::gauge(text, "quorate_documents_open", help).sample(&[], open as f64);
        let Shared { children, skipped, .. } = &*self.shared;
        for (name, help, counter) in [
            ("skipped_fields", "Reads of a document's field that holds no update.", skipped),
            ("fatal_jobs", "Jobs on updates that ended their child process.", &children.fatal),
        ] {
            let name = format!("quorate_documents_{name}_total");
            MetricFamily::counter(text, &name, help).sample(&[], counter.get());
        }
    }
}

struct RoomHost {
    node: NodeHandle,
    databases: Arc<dyn Databases>,
    shared: Arc<Shared>,
}

impl Clock for RoomHost {
    fn now(&self) -> Monotonic {
        monotonic_now()
    }

    fn sleep(&self, length: Duration) -> Pending<()> {
        Box::pin(tokio::time::sleep(length))
    }
}

impl Host for RoomHost {
    fn member(&self) -> NodeId {
        self.node.member_id()
    }

    fn others(&self) -> Vec<NodeId> {
        self.node.other_member_ids()
    }

    fn databases(&self) -> &dyn Databases {
        &*self.databases
    }

    fn memory(&self) -> &Arc<Pool> {
        self.node.memory()
    }

    fn spawn(&self, mut start: StartTask) {
        let (node, task) = (self.node.clone(), self.node.supervise(FACE, move |_| start()));
        tokio::spawn(async move {
            tokio::select! {
                () = task => {}
                () = node.stopping() => {}
            }
        });
    }

    fn run(&self, mut job: Job) -> Pending<Result<JobOutput, JobFailure>> {
        // One misread update would make the whole document unreadable for an older member.
        let has_level_6 = || self.node.cluster().is_ok_and(|core| core.feature_level() >= 6);
        if job.kind == JobKind::Check && !has_level_6() {
            job.kind = JobKind::CheckAtLevel5;
        }
        let shared = Arc::clone(&self.shared);
        Box::pin(async move { shared.children.run(job).await })
    }

    fn report(&self, DocumentId { database, name }: &DocumentId, event: Event<'_>) {
        match event {
            Event::Call { name, took, has_failed } => self.shared.calls.add(name, took, has_failed),
            Event::TooLarge => {
                if self.shared.throttle.may_log() {
                    tracing::warn!(
                        "a client's edits are not saved: the document {name:?} in database \
                         {database} would be too large"
                    );
                }
            }
            Event::Skipped { field } => {
                self.shared.skipped.increment();
                if self.shared.throttle.may_log() {
                    let field = String::from_utf8_lossy(&field[..field.len().min(80)]);
                    tracing::warn!(
                        "skipped the field {field:?} of the document {name:?} in database \
                         {database}: it holds no readable update"
                    );
                }
            }
        }
    }
}
