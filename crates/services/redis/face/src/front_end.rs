//! Serves the connections of Redis' clients. Not here: accepting connections (`node::ClientPort`),
//! and what clients send (`connection`).

mod load;
pub(crate) mod pool;

use crate::administration::maintenance::keep_up;
use crate::available::{Available, gossip};
use crate::blocking::tickets::{Tickets, dismiss_absent};
use crate::blocking::waiting_line::WaitingLine;
use crate::clients::Clients;
use crate::connection::{Connection, Ended};
use crate::console;
use crate::limits::budget_units;
use crate::monitoring::call_statistics::CallStatistics;
use crate::monitoring::slow_log::SlowLog;
use crate::monitoring::statistics::Statistics;
use crate::own_table::OWN;
use crate::peer_calls::SilentNodes;
use crate::sentinel::Names;
use crate::slots::Slots;
use crate::structure_group::StructureGroup;
use crate::subscriptions::Subscriptions;
use crate::thread_share::ThreadShare;
use crate::wire::request_reader::RequestBudget;
use node::{
    Acceptor, ClientConnection, ClientPort, Face, NodeHandle, Pending, Question, Reporting, Serving,
};
use pool::FrontEndPool;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use store::Caller;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;

const FACE: &str = "redis";

/// Serves Redis' clients; clones share what is counted.
#[derive(Clone)]
pub(crate) struct RedisFace {
    pub(crate) shared: Arc<Shared>,
}

/// What the connections of a node have in common.
pub(crate) struct Shared {
    pub(crate) group: StructureGroup,
    pub(crate) front_ends: FrontEndPool,
    pub(crate) available: Arc<Available>,
    pub(crate) budget: RequestBudget,
    /// Memory in units for open transactions, which may stay so for long.
    pub(crate) transactions: Arc<Semaphore>,
    pub(crate) calls: CallStatistics,
    /// Clients that wait for keys.
    pub(crate) waiting: Arc<WaitingLine>,
    pub(crate) tickets: Tickets,
    pub(crate) silent_nodes: SilentNodes,
    pub(crate) subscriptions: Arc<Subscriptions>,
    pub(crate) clients: Arc<Clients>,
    /// Connections that the port takes, if other protocols have none.
    pub(crate) clients_max: AtomicUsize,
    pub(crate) statistics: Statistics,
    pub(crate) slow_log: SlowLog,
    pub(crate) is_watching: AtomicBool,
    /// Whether this node hears of changes in available databases.
    pub(crate) hears_available: AtomicBool,
    /// Whether this node asks to hear of changed keys.
    pub(crate) is_tracking: AtomicBool,
    /// Whether this is the port on which clients only look for a server.
    pub(crate) sentinel: Option<Names>,
    /// On the port of the cluster, which uses neither `group` nor `available` for its keys.
    pub(crate) slots: Option<Slots>,
}

/// The ports that speak this protocol.
pub(crate) enum Port {
    Plain,
    Sentinel(Names),
    Cluster,
}

impl Shared {
    /// A background task that restarts after each panic.
    pub(crate) fn supervised<F: Future<Output = ()> + Send + 'static>(
        self: &Arc<Shared>,
        node: &NodeHandle,
        mut start: impl FnMut(NodeHandle, Arc<Shared>) -> F + Send + 'static,
    ) -> Pending<()> {
        let service = if self.slots.is_some() { redis_slot_tasks::FACE } else { FACE };
        let shared = Arc::clone(self);
        node.supervise(service, move |node| Box::pin(start(node, Arc::clone(&shared))))
    }

    /// Whether this is neither the port of the cluster nor that of a Sentinel.
    pub(crate) fn is_plain(&self) -> bool {
        self.slots.is_none() && self.sentinel.is_none()
    }

    /// The id of a new client.
    pub(crate) fn next_client(&self, node: &NodeHandle) -> u64 {
        self.statistics.connections.fetch_add(1, Ordering::Relaxed);
        self.clients.new_id(rank_of(node), node::wall_since_epoch())
    }

    pub(crate) fn new(available: Arc<Available>, port: Port) -> Shared {
        let budget = RequestBudget::new(budget_units());
        // Commands on keys come first, so that they are counted by their numbers.
        let names = redis_commands::all().iter().map(|command| command.name);
        let names: Vec<_> = names.chain(OWN.iter().map(|own| own.name)).collect();
        let (calls, sentinel, slots) = match port {
            Port::Plain => (CallStatistics::new(FACE, &names), None, None),
            Port::Sentinel(known) => (CallStatistics::new("sentinel", &[]), Some(known), None),
            Port::Cluster => {
                (CallStatistics::new(redis_slot_tasks::FACE, &names), None, Some(Slots::default()))
            }
        };
        Shared {
            group: StructureGroup::default(),
            front_ends: FrontEndPool::default(),
            available,
            budget,
            transactions: Arc::new(Semaphore::new(budget_units() / 2)),
            calls,
            waiting: Arc::default(),
            tickets: Tickets::default(),
            silent_nodes: SilentNodes::default(),
            subscriptions: Arc::default(),
            clients: Arc::default(),
            clients_max: AtomicUsize::new(0),
            statistics: Statistics::default(),
            slow_log: SlowLog::default(),
            is_watching: AtomicBool::new(false),
            hears_available: AtomicBool::new(false),
            is_tracking: AtomicBool::new(false),
            sentinel,
            slots,
        }
    }
}

/// The place of this node among all that the cluster has ever had.
fn rank_of(node: &NodeHandle) -> usize {
    let members = node.members();
    let members = members.borrow();
    let all = members.members.iter().map(|listed| &listed.member.id).chain(&members.removed);
    all.filter(|id| **id < node.member_id()).count()
}

impl RedisFace {
    pub(crate) fn new(available: Arc<Available>) -> RedisFace {
        RedisFace { shared: Arc::new(Shared::new(available, Port::Plain)) }
    }
}

impl Face for RedisFace {
    fn name(&self) -> &'static str {
        FACE
    }

    fn serve(&self, node: NodeHandle, port: ClientPort) -> Serving {
        let shared = Arc::clone(&self.shared);
        Box::pin(async move { serve_port(node, shared, port).await })
    }

    fn turn_away(&self, stream: TcpStream, acceptor: Acceptor, reason: String) -> Pending<()> {
        Box::pin(turn_away(stream, acceptor, reason))
    }

    /// A member keeps its copy of the available databases without clients, too.
    fn tasks(&self, node: NodeHandle) -> Vec<Pending<()>> {
        vec![
            Box::pin(gossip(Arc::clone(&self.shared.available), node.clone())),
            Box::pin(keep_up(node.clone(), Arc::clone(&self.shared))),
            Box::pin(dismiss_absent(node, Arc::clone(&self.shared))),
        ]
    }

    fn report(
        &self,
        node: NodeHandle,
        question: &Question,
        caller: Option<&Caller>,
    ) -> Option<Reporting> {
        console::report(node, &self.shared, question, caller)
    }
}

/// Answers the first request as a Redis server that is loading its data.
async fn turn_away(stream: TcpStream, acceptor: Acceptor, reason: String) {
    let Ok(mut stream) = acceptor.accept(stream).await else { return };
    let error = format!("-LOADING {}\r\n", reason.replace(['\r', '\n'], " "));
    // The client may have gone. Its request is read, since closing over it would reset the answer.
    drop(stream.write_all(error.as_bytes()).await.and(stream.shutdown().await));
    drop(tokio::io::copy(&mut stream, &mut tokio::io::sink()).await);
}

pub(crate) async fn serve_port(
    node: NodeHandle,
    shared: Arc<Shared>,
    port: ClientPort,
) -> io::Result<()> {
    node.meters().protocols.add(&shared.calls.meters);
    shared.clients_max.store(port.limit.most(), Ordering::Relaxed);
    let (node, delivering) = node.with_mailbox();
    let delivering = tokio::spawn(delivering);
    let (handle, thread) = (node.clone(), Arc::<ThreadShare>::default());
    let _tasks = thread.start(&node, &shared);
    let front_end = shared.front_ends.join(node.clone(), Arc::clone(&thread));
    let home = Arc::clone(&front_end);
    let served = port.serve(&node, async move |client: ClientConnection| {
        let from = client.from;
        let connection = Box::new(Connection::new(handle, Arc::clone(&shared), thread, client));
        let served = shared.front_ends.serve(home, connection).await;
        if let Err(Ended(why)) = served {
            tracing::debug!(%from, "a client's connection ended: {why}");
        }
    });
    let served = served.await;
    if served.is_ok() {
        front_end.drained().await;
    }
    delivering.abort();
    served
}
