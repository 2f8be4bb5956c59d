//! Workloads: what clients ask for. A generator needs no world.
//!
//! A new one is a file in `workloads/` and a line in its family's list. Not here: when and whom
//! clients ask (`schedulers`).

mod availability;
mod course;
mod echo;
mod kafka;
mod lin_kv;
mod membership;
mod propose;
mod transactions;
mod unique_ids;

use protocol::{Chance, NodeId, Operation, Reply, Rng};

use crate::plan::{PlanError, unknown};
use crate::promises::Call;

/// A kind of load.
pub struct Workload {
    /// What a protocol's `About` calls it.
    pub name: &'static str,
    /// Makes the generator for one run, or for one phase of it.
    pub generator: fn(Shape) -> Box<dyn Generator>,
}

fn all() -> impl Iterator<Item = &'static Workload> {
    let families = [
        WORKLOADS,
        availability::WORKLOADS,
        transactions::WORKLOADS,
        membership::WORKLOADS,
        course::WORKLOADS,
    ];
    families.into_iter().flatten()
}

/// The workloads of logs and registers.
const WORKLOADS: &[Workload] = &[
    Workload { name: "kafka", generator: |shape| Box::new(kafka::Kafka::new(shape)) },
    Workload { name: "echo", generator: |_| Box::new(echo::Echo) },
    Workload { name: "lin-kv", generator: |shape| Box::new(lin_kv::LinKv::new(shape)) },
    Workload { name: "propose", generator: |shape| Box::new(propose::Propose::new(shape)) },
    Workload { name: "unique-ids", generator: |_| Box::new(unique_ids::UniqueIds) },
];

/// The workload of this name.
pub fn find(name: &str) -> Result<&'static Workload, PlanError> {
    let known = all().map(|workload| workload.name);
    all().find(|it| it.name == name).ok_or_else(|| unknown("workload", name, known))
}

/// How a generator chooses keys and values.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    /// Written values count up from this one, so that no value is written twice.
    pub first_value: i64,
    /// The number of keys that clients share.
    pub keys: usize,
    /// For measurements: all operations write, this share of them to one key, and the others each
    /// to a key that no concurrent operation has.
    pub conflicts: Option<Chance>,
}

impl Default for Shape {
    fn default() -> Shape {
        Shape { first_value: 1, keys: 3, conflicts: None }
    }
}

/// Makes the operations of all clients.
pub trait Generator {
    /// The client's next operation.
    fn next(&mut self, client: NodeId, random: &mut Rng) -> Operation;

    /// Notes a reply, such as the offset from which to poll next.
    fn observe(&mut self, _client: NodeId, _operation: &Operation, _reply: &Reply) {}

    /// The client's next closing operation, such as a last read. After healing and a time without
    /// load, each client runs these until there is none.
    fn closing(&mut self, _client: NodeId) -> Option<Operation> {
        None
    }

    /// Takes over the calls that an earlier generator made in this run, before healing.
    fn resume(&mut self, _history: &[Call]) {}

    /// How a simulated run ends.
    fn close(&self) -> Close {
        Close::default()
    }
}

/// The end of a healed run.
#[derive(Clone, Copy, Debug)]
pub struct Close {
    /// The timeouts without load before the closing operations, in which replicas catch up.
    pub quiet_timeouts: u64,
    /// Whether each server has a client in the closing operations. Otherwise at most five do.
    pub asks_every_server: bool,
    /// Whether a server is killed at the very end, after which the
    /// [eventual promises](crate::promises::Checker::eventually) must come true again.
    pub kills_a_server: bool,
}

impl Default for Close {
    fn default() -> Close {
        Close { quiet_timeouts: 2, asks_every_server: false, kills_a_server: false }
    }
}
