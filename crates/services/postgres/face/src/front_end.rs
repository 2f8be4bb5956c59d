//! Serves the connections of PostgreSQL's clients. Not here: accepting connections
//! (`node::ClientPort`), and what clients say (`startup`, `connection`).

use crate::accounts::AccountWriter;
use crate::cancellation::{InterruptsAll, Sessions};
use crate::connection::{Connection, Ended, now_micros};
use crate::console;
use crate::limits::{LOGIN_TIMEOUT, SESSION_PART, WRITTEN_BYTES_MAX, WRITTEN_PART};
use crate::message_reader::message_budget;
use crate::notifications::{self, Notifications};
use crate::scratch::NodeScratch;
use crate::session_calls::{self, SessionCall};
use crate::startup::{self, Arrival, Dismissal};
use crate::statement_pool::{StatementPool, THREADS};
use crate::statistics_call;
use crate::table_metrics::OutboxWatch;
use memory::{Account, Pool, Share};
use node::{
    Acceptor, CallMeters, ClientConnection, ClientPort, Face, NodeHandle, Pending, Question,
    Reporting, RequestBudget, SecureStream, Serving,
};
use node::{ConnectionLimit, MemberStream};
use sql::{
    MemoryQueue, PostgresVersion, Session, SharedCatalogs, StatementCache, StatementCosts,
    Statistics, state,
};
use sql_tasks::{FeedCopier, SharedLocks};
use std::collections::BTreeSet;
use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex, OnceLock};
use store::Caller;
use table_tasks::{HoldLimits, SpreadLimits, Tables, leader_tasks};
use tasks::SharedHost;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

const FACE: &str = "postgres";

/// Statements with metrics of their own.
const VERBS: [&str; 9] =
    ["begin", "commit", "copy", "delete", "insert", "rollback", "select", "update", "with"];

/// Serves PostgreSQL's clients; clones share what is counted.
#[derive(Clone)]
pub struct PostgresFace {
    pub(crate) shared: Arc<Shared>,
}

/// What the connections of a node have in common.
pub(crate) struct Shared {
    pub(crate) tables: Arc<Tables>,
    pub(crate) version: PostgresVersion,
    spread: Option<SpreadLimits>,
    pub(crate) locks: Arc<SharedLocks>,
    pub(crate) catalogs: Arc<SharedCatalogs>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) notifications: Arc<Notifications>,
    pub(crate) budget: Arc<RequestBudget>,
    pub(crate) pool: StatementPool,
    pub(crate) statistics: Arc<Statistics>,
    /// A part of `statistics`.
    pub(crate) costs: Arc<StatementCosts>,
    pub(crate) calls: Arc<CallMeters>,
    pub(crate) outbox: OutboxWatch,
    pub(crate) accounts: AccountWriter,
    /// Held while this node repairs the tables.
    pub(crate) repairing: tokio::sync::Mutex<()>,
    written: OnceLock<Arc<Pool>>,
    statement_cache: OnceLock<Arc<StatementCache>>,
    memory_queue: Arc<MemoryQueue>,
    /// Indexes that the log has named as unused, with their databases.
    pub(crate) unused_indexes: Mutex<BTreeSet<(String, String)>>,
    /// In microseconds since 1970.
    pub(crate) started_at: i64,
}

impl Shared {
    /// Gives a session its part of the node's memory, and temporary files.
    pub(crate) fn equip(&self, node: &NodeHandle, session: &mut Session) {
        let memory = Arc::clone(node.memory());
        let most = memory.most() / SESSION_PART;
        let written = Share::new(self.written(&memory));
        let cache = self.statement_cache.get_or_init(|| StatementCache::new(memory.clone()).into());
        session.set_statement_cache(Arc::clone(cache));
        session.set_memory(Account::new(memory, most), written, Arc::clone(&self.memory_queue));
        session.set_scratch(Arc::new(NodeScratch(node.clone())));
    }

    /// What open transactions may take of the memory for clients.
    pub(crate) fn written(&self, memory: &Pool) -> Arc<Pool> {
        let most = (memory.most() / WRITTEN_PART).min(WRITTEN_BYTES_MAX);
        Arc::clone(self.written.get_or_init(|| Arc::new(Pool::new(most))))
    }
}

impl Default for PostgresFace {
    fn default() -> PostgresFace {
        PostgresFace::new(Some(SpreadLimits::default()), HoldLimits::default())
    }
}

impl PostgresFace {
    /// Without limits, rows only move to other groups if a client says so.
    #[must_use]
    pub fn new(spread: Option<SpreadLimits>, holds: HoldLimits) -> PostgresFace {
        PostgresFace::with_threads(spread, holds, THREADS)
    }

    /// For the passwords that SQL sets.
    ///
    /// # Panics
    /// If the face was cloned before.
    #[must_use]
    pub fn with_bcrypt_cost(mut self, cost: u32) -> PostgresFace {
        Arc::get_mut(&mut self.shared).expect("it has no clone yet").accounts.bcrypt_cost = cost;
        self
    }

    /// The version that clients are told.
    ///
    /// # Panics
    /// If the face was cloned before.
    #[must_use]
    pub fn with_version(mut self, version: PostgresVersion) -> PostgresFace {
        Arc::get_mut(&mut self.shared).expect("it has no clone yet").version = version;
        self
    }

    /// `None` leaves the choice to the cluster's age: see [`Tables::route_spread_databases`].
    #[must_use]
    pub fn with_split_databases(self, is_wanted: Option<bool>) -> PostgresFace {
        is_wanted.into_iter().for_each(|it| self.shared.tables.route_spread_databases(it));
        self
    }

    /// Runs at most so many long statements at once.
    #[must_use]
    pub fn with_threads(
        spread: Option<SpreadLimits>,
        holds: HoldLimits,
        threads: usize,
    ) -> PostgresFace {
        let sessions = Arc::<Sessions>::default();
        let statistics = Arc::new(Statistics::starting_at(now_micros()));
        let shared = Shared {
            tables: Arc::new(
                Tables::default().with_holds(holds).with_databases(sql_tasks::DATABASES),
            ),
            unused_indexes: Mutex::default(),
            version: PostgresVersion::default(),
            spread,
            locks: Arc::new(SharedLocks::new(sessions.clone())),
            catalogs: Arc::default(),
            sessions,
            notifications: Arc::default(),
            budget: Arc::new(message_budget()),
            pool: StatementPool::new(threads),
            costs: Arc::clone(&statistics.statements),
            statistics,
            calls: Arc::new(CallMeters::new(FACE, VERBS)),
            outbox: OutboxWatch::default(),
            accounts: AccountWriter::new(),
            repairing: tokio::sync::Mutex::default(),
            written: OnceLock::new(),
            statement_cache: OnceLock::new(),
            memory_queue: Arc::default(),
            started_at: now_micros(),
        };
        PostgresFace { shared: Arc::new(shared) }
    }
}

impl Face for PostgresFace {
    fn name(&self) -> &'static str {
        FACE
    }

    fn serve(&self, node: NodeHandle, port: ClientPort) -> Serving {
        let shared = Arc::clone(&self.shared);
        Box::pin(async move { serve_port(node, shared, port).await })
    }

    fn turn_away(&self, stream: TcpStream, acceptor: Acceptor, reason: String) -> Pending<()> {
        Box::pin(startup::turn_away(stream, acceptor, reason))
    }

    fn tasks(&self, node: NodeHandle) -> Vec<Pending<()>> {
        let (tables, spread) = (Arc::clone(&self.shared.tables), self.shared.spread);
        let interrupts = InterruptsAll(Arc::clone(&self.shared.sessions), node.clone());
        tables.set_lock_owners(self.shared.locks.clone());
        let called = Arc::clone(&self.shared);
        node.answer_calls(move |host, content| match content.first() {
            Some(&statistics_call::KIND) => statistics_call::answer(&called.statistics, content),
            Some(&session_calls::KIND) => {
                Box::pin(std::future::ready(session_calls::answer(&called, content)))
            }
            _ => called.tables.on_call(host, content),
        });
        let counting = Arc::clone(&tables);
        node.before_stop(move |host| {
            let tables = Arc::clone(&counting);
            Box::pin(async move { tables.close_counters(&host).await })
        });
        let host: SharedHost = Arc::new(node.clone());
        let disk = node.clone();
        tables.set_disk_check(move || disk.own_shortage() > store::Shortage::None);
        let mut tasks = leader_tasks(&host, &tables, sql::families, spread);
        let copier = FeedCopier {
            host: Arc::clone(&host),
            tables: Arc::clone(&tables),
            locks: Arc::clone(&self.shared.locks),
            catalogs: Arc::clone(&self.shared.catalogs),
            check_budget: Box::new(move |topic| crate::outside::check_topic_budget(&node, topic)),
        };
        tasks.extend(copier.into_tasks());
        let sessions = Arc::clone(&self.shared.sessions);
        let notifications = Arc::clone(&self.shared.notifications);
        tasks.push(Box::pin(notifications::follow(host, tables, notifications, sessions)));
        tasks.push(Box::pin(async move {
            // Tasks are dropped as soon as the node begins to stop.
            let _interrupts = interrupts;
            std::future::pending().await
        }));
        tasks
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

async fn serve_port(node: NodeHandle, shared: Arc<Shared>, port: ClientPort) -> io::Result<()> {
    node.meters().protocols.add(&shared.calls);
    let (node, delivering) = node.with_mailbox();
    let delivering = tokio::spawn(delivering);
    // Clients agree on TLS in plain text, so each connection begins without it.
    let acceptor = port.acceptor.clone();
    let port = ClientPort { acceptor: Acceptor::Plain, ..port };
    let guests = serve_guests(node.clone(), Arc::clone(&shared), port.limit.clone());
    let handle = node.clone();
    let served = port.serve(&node, async move |client: ClientConnection| {
        let from = client.from;
        if let Err(Ended(why)) = serve(handle, shared, client, acceptor).await {
            tracing::debug!(%from, "a client's connection ended: {why}");
        }
    });
    let (served, ()) = tokio::join!(served, guests);
    delivering.abort();
    served
}

/// Runs the sessions that other nodes relay to this front end, until the node stops.
async fn serve_guests(node: NodeHandle, shared: Arc<Shared>, limit: ConnectionLimit) {
    let (mut guests, mut accepting) = (JoinSet::new(), Box::pin(node.accept_stream()));
    let mut stopping = pin!(node.stopping());
    loop {
        let MemberStream { member, stream, received } = tokio::select! {
            arrived = &mut accepting => arrived,
            Some(_) = guests.join_next() => continue,
            () = &mut stopping => break,
        };
        accepting = Box::pin(node.accept_stream());
        // Without room here, the session stays at its gateway.
        let Some(permit) = limit.try_acquire() else { continue };
        let (node, shared, limit) = (node.clone(), Arc::clone(&shared), limit.clone());
        guests.spawn(async move {
            let serve = async || {
                Connection::new(node, shared, stream, None)?
                    .serve_guest(member, received, limit)
                    .await
            };
            if let Err(Ended(why)) = serve().await {
                tracing::debug!(%member, "a session of another node ended: {why}");
            }
            drop(permit);
        });
    }
    drop(accepting);
    while guests.join_next().await.is_some() {}
}

async fn serve(
    node: NodeHandle,
    shared: Arc<Shared>,
    ClientConnection { stream, from, .. }: ClientConnection,
    acceptor: Acceptor,
) -> Result<(), Ended> {
    let SecureStream::Plain(stream) = stream else {
        return Err(Ended("the connection is encrypted too early".to_owned()));
    };
    let arrived = tokio::select! {
        arrived = tokio::time::timeout(LOGIN_TIMEOUT, startup::receive(stream, &acceptor)) => {
            arrived.map_err(|_| Ended("it said nothing for long".to_owned()))?
        }
        () = node.stopping() => return Ok(()),
    };
    match arrived {
        Ok(Arrival::Cancel { process_id, secret }) => {
            if !shared.sessions.cancel(process_id, &secret) {
                let secret = bytes::Bytes::copy_from_slice(&secret);
                session_calls::pass_on(&node, &SessionCall::Cancel { process_id, secret }).await;
            }
            Ok(())
        }
        Ok(Arrival::Session { stream, end_point, startup }) => {
            let certified = acceptor.user(&stream);
            let mut connection =
                Connection::new(node, shared, stream, Some(from))?.with_end_point(end_point);
            connection.serve(startup, certified).await
        }
        Err(Dismissal::Silent) => Ok(()),
        Err(Dismissal::Because(why)) => Err(Ended(why)),
        Err(Dismissal::Told { stream, why }) => {
            let mut connection = Connection::new(node, shared, stream, Some(from))?;
            Err(connection.dismiss(state::PROTOCOL_VIOLATION, why).await)
        }
    }
}
