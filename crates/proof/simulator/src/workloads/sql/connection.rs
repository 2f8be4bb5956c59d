//! Connections: what a client of SQL has at the simulated member that it has reached.
//!
//! Its session runs there (`local_session`), or at another member (`relay`). As in the PostgreSQL
//! face, `sql_tasks` decides when it moves, and what becomes of it if that member is lost.

use super::feeds::FreeTopics;
use super::ledger::SharedLedger;
use super::local_session::{Answer, LocalSession, ended};
use super::relay::{self, Guests, Peer, Relay, Relayed, Wires};
use super::{RETENTION, has_feeds};
use crate::cluster::network::Slot;
use crate::cluster::world::World;
use crate::feature::Feature;
use crate::mark::Mark;
use clocks::NodeId;
use determinism::Chance;
use sql::{
    Checkpoint, Error, Interrupt, Interrupter, Login, LostBlock, Request, Session, SharedCatalogs,
    StatementCache, TransactionStatus,
};
use sql_tasks::{FeedCopier, Gateway, Loss, Redirect, SessionList, SessionRunner, SharedLocks};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use table_tasks::{HoldLimits, SpreadLimits, Tables};
use tasks::SharedHost;

/// The database of most clients.
pub(super) const MAIN: &str = "postgres";
/// The values of `quorate.route`.
const ROUTES: [&str; 3] = ["auto", "leader", "local"];
/// How often a process logs most migrations in parts, and their size.
const IN_PARTS: Chance = Chance::percent(15);
const PART_BYTES: usize = 1 << 10;

/// What the sessions of a process share.
pub(crate) struct Member {
    pub(super) host: SharedHost,
    pub(super) tables: Arc<Tables>,
    locks: Arc<SharedLocks>,
    sessions: Arc<Sessions>,
    catalogs: Arc<SharedCatalogs>,
    statements: Arc<StatementCache>,
    /// The connection of each client that has been here, with its plans and its old catalog.
    idle: Mutex<BTreeMap<(usize, String), Connection>>,
    /// Whether each session draws its `quorate.route`.
    draws_routes: bool,
    ledger: SharedLedger,
    pub(super) wires: Wires,
    pub(super) guests: Guests,
}

/// The sessions of a process, in the order of their process ids.
#[derive(Default)]
struct Sessions(Mutex<Vec<(u64, Interrupter)>>);

/// A session and its client.
pub(crate) struct Connection {
    pub(super) host: SharedHost,
    member: Weak<Member>,
    database: String,
    place: Place,
    dormant: Dormant,
    /// What its client has had the session keep.
    pub(super) habits: super::homes::Habits,
}

/// What a gateway keeps of a session that was redirected.
#[derive(Default)]
struct Dormant {
    peers: BTreeMap<NodeId, Peer>,
    here: Option<Box<LocalSession>>,
    /// While the session runs at its client's member.
    gateway: Option<Gateway>,
}

enum Place {
    Here(Box<LocalSession>),
    Away(Box<Relay>),
    Ended,
}

/// Begins what a member does for sessions, its own and those of others.
pub(super) fn begin_member(world: &mut World, slot: Slot) {
    let spread = crate::workloads::tables::spread_limits(world, Feature::SQL_SHARDS);
    let has_homes = world.swarm.features.contains(&Feature::HOMES);
    let spread = spread.map(|limits| SpreadLimits { moves_databases: Some(has_homes), ..limits });
    let draws_routes = world.swarm.features.contains(&Feature::ROUTES);
    let ledger = world.judges.of::<SharedLedger>().clone();
    let wires = world.workloads.of::<Wires>().clone();
    let (id, has_feeds) = (world.nodes[slot].id, has_feeds(&world.swarm.features));
    let is_counted = world.swarm.features.contains(&Feature::COUNTED_TRIPS);
    let process = world.process(slot);
    let tables = match process.tasks.chance(IN_PARTS) && !is_counted {
        true => Tables::with_parts_of(PART_BYTES),
        false => Tables::default(),
    };
    let limits = HoldLimits { retention: RETENTION, ..HoldLimits::default() };
    let tables = Arc::new(tables.with_holds(limits).with_databases(sql_tasks::DATABASES));
    let sessions = Arc::<Sessions>::default();
    let locks = Arc::new(SharedLocks::new(sessions.clone()));
    tables.set_lock_owners(locks.clone());

    let host = process.tasks.host();

    let member = Arc::new(Member {
        host,
        tables,
        locks,
        sessions,
        catalogs: Arc::default(),
        statements: Arc::default(),
        idle: Mutex::default(),
        draws_routes,
        ledger,
        wires,
        guests: Guests::default(),
    });
    let (tables, called) = (Arc::clone(&member.tables), Arc::downgrade(&member));
    process.tasks.answer_calls(id, move |host, content| match relay::is_call(&content) {
        true => Box::pin(relay::answer(called.clone(), content)),
        false => tables.on_call(host, content),
    });
    let mut tasks = table_tasks::leader_tasks(&member.host, &member.tables, sql::families, spread);
    if has_feeds {
        let copier = FeedCopier {
            host: Arc::clone(&member.host),
            tables: Arc::clone(&member.tables),
            locks: Arc::clone(&member.locks),
            catalogs: Arc::clone(&member.catalogs),
            check_budget: Box::new(|_| Ok(())),
        };
        tasks.extend(copier.into_tasks());
    }
    *process.workloads.of::<Option<Arc<Member>>>() = Some(member);
    for task in tasks {
        world.begin_background(slot, task);
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Member {
    pub(crate) fn at(world: &mut World, slot: Slot) -> Arc<Member> {
        let member = world.process(slot).workloads.of::<Option<Arc<Member>>>();
        member.clone().expect("it began with its process")
    }

    /// The connection that the client has left here, or a new one.
    pub(crate) async fn connection_of(
        self: &Arc<Member>,
        client: usize,
    ) -> Result<Connection, Error> {
        self.connection_to(client, MAIN).await
    }

    pub(super) async fn connection_to(
        self: &Arc<Member>,
        client: usize,
        database: &str,
    ) -> Result<Connection, Error> {
        let kept = lock(&self.idle).remove(&(client, database.to_owned()));
        match kept {
            Some(connection) => Ok(connection),
            None => self.connect(database).await,
        }
    }

    /// Keeps a connection without an open transaction for the client's next call.
    pub(crate) fn keep(&self, client: usize, connection: Connection) {
        if !matches!(connection.place, Place::Ended) {
            lock(&self.idle).insert((client, connection.database.clone()), connection);
        }
    }

    pub(super) async fn connect(self: &Arc<Member>, database: &str) -> Result<Connection, Error> {
        let place = Place::Here(Box::new(self.open(database, None).await?));
        let (host, member) = (Arc::clone(&self.host), Arc::downgrade(self));
        let (database, (habits, dormant)) = (database.to_owned(), Default::default());
        let mut connection = Connection { host, member, database, place, dormant, habits };
        if self.draws_routes {
            let route = ROUTES[self.host.random() as usize % ROUTES.len()];
            connection.query(&format!("set quorate.route = '{route}'")).await?;
        }
        Ok(connection)
    }

    pub(super) async fn connect_for_replication(self: &Arc<Member>) -> Result<Connection, Error> {
        let mut here = Box::new(self.open(MAIN, None).await?);
        here.session.allow_replication();
        let (host, member) = (Arc::clone(&self.host), Arc::downgrade(self));
        let (database, (habits, dormant)) = (MAIN.to_owned(), Default::default());
        Ok(Connection { host, member, database, place: Place::Here(here), dormant, habits })
    }

    /// Begins a session, or continues that of a checkpoint, which a gateway may keep.
    pub(super) async fn open(
        &self,
        database: &str,
        restored: Option<(Checkpoint, bool)>,
    ) -> Result<LocalSession, Error> {
        let (host, number) = (Arc::clone(&self.host), self.host.random() as u64);
        let (tables, locks) = (Arc::clone(&self.tables), Arc::clone(&self.locks));
        let runner = SessionRunner::new(Arc::clone(&host), tables, locks, number);
        let login = Login {
            user: "postgres".to_owned(),
            database: database.to_owned(),
            process_id: i32::try_from(lock(&self.sessions.0).len()).expect("a run is short"),
            session: number,
            random_key: u128::from(number).to_be_bytes(),
        };
        let mut session = Box::new(Session::new(&login, &[], runner.session_locks())?);
        session.set_outside(Arc::new(FreeTopics));
        session.set_catalogs(Arc::clone(&self.catalogs));
        session.set_statement_cache(Arc::clone(&self.statements));
        lock(&self.sessions.0).push((number, session.interrupter()));
        let is_restored = restored.is_some();
        if let Some((checkpoint, has_gateway)) = restored {
            session.restore(checkpoint, has_gateway);
        }
        LocalSession::open(host, runner, session, is_restored).await
    }
}

impl SessionList for Sessions {
    fn end(&self, number: u64) {
        for (_, interrupter) in lock(&self.0).iter().filter(|(known, _)| *known == number) {
            interrupter.interrupt(Interrupt::Terminated);
        }
    }
}

impl Connection {
    /// Sends any number of statements.
    pub(crate) async fn query(&mut self, text: &str) -> Result<Answer, Error> {
        let member = self.member.upgrade().expect("its process runs");
        loop {
            let answer = match std::mem::replace(&mut self.place, Place::Ended) {
                Place::Here(here) => self.query_here(&member, here, text).await,
                Place::Away(relay) => self.query_away(&member, relay, text).await,
                Place::Ended => Some(Err(ended())),
            };
            if let Some(answer) = answer {
                return answer.map_err(|error| error.hint(format!("It was sent: {text}")));
            }
        }
    }

    /// `None`: the session has moved instead.
    async fn query_here(
        &mut self,
        member: &Member,
        here: Box<LocalSession>,
        text: &str,
    ) -> Option<Result<Answer, Error>> {
        if let Some(mut gateway) = here.runner.gateway(&here.session)
            && let Some(peer) = Peer::open(member, &mut gateway, &self.database, false).await
        {
            member.ledger.reach(Mark::SessionMoved);
            self.place = Place::Away(Box::new(Relay::new(member, gateway, peer)));
            self.dormant = Dormant::default();
            return None;
        }
        let (Some(mut here), answer) = here.query(text).await else { return Some(Err(ended())) };
        let Some(redirect) = here.runner.take_redirect() else {
            let changes = self.dormant.gateway.as_mut().zip(here.session.checkpoint_changes());
            changes.into_iter().for_each(|(gateway, changes)| gateway.note_changes(changes));
            self.place = Place::Here(Box::new(here));
            return Some(answer);
        };
        let first = || Gateway::new(here.session.checkpoint(), None, self.host.member());
        let gateway = self.dormant.gateway.take().unwrap_or_else(first);
        self.dormant.here = Some(Box::new(here));
        self.follow(member, gateway, *redirect).await.err().map(Err)
    }

    /// `None`: the session has left that member instead.
    async fn query_away(
        &mut self,
        member: &Member,
        mut relay: Box<Relay>,
        text: &str,
    ) -> Option<Result<Answer, Error>> {
        let loss = if !relay.is_redirected && relay.gateway.should_leave(&*self.host) {
            relay.leave().await;
            relay.gateway.on_loss(&[], false)
        } else {
            match relay.query(text).await {
                Relayed::Answered(answer, goes_on) => {
                    self.place = if goes_on { Place::Away(relay) } else { Place::Ended };
                    return Some(answer);
                }
                Relayed::Redirected(redirect) => {
                    self.dormant.peers.insert(relay.gateway.node(), relay.peer);
                    return self.follow(member, relay.gateway, *redirect).await.err().map(Err);
                }
                Relayed::Lost => member.ledger.reach(Mark::SessionLost),
            }
            relay.gateway.on_loss(&[Request::Query { text: text.to_owned() }], false)
        };
        let Relay { gateway, peer, .. } = *relay;
        drop(peer);
        self.dormant = Dormant::default();
        match loss {
            Loss::Ends(error) => Some(Err(error)),
            Loss::Resends(block) => self.come_back(member, gateway, block).await.err().map(Err),
            Loss::Answers(mut answers, block) => {
                // If that fails, the next query finds the connection ended.
                drop(self.come_back(member, gateway, block).await);
                Some(Err(answers.remove(0).error))
            }
        }
    }

    /// The session runs at its client's member if the other one does not take it.
    async fn follow(
        &mut self,
        member: &Member,
        mut gateway: Gateway,
        Redirect { node, report }: Redirect,
    ) -> Result<(), Error> {
        member.ledger.reach(Mark::RequestRedirected);
        gateway.note_redirect(report);
        let own = self.host.member();
        if node != own {
            let known = self.dormant.peers.remove(&node).filter(|peer| !peer.is_closed());
            let (peer, waking) = match known.zip(gateway.go_to(node)) {
                Some((peer, changes)) => (Some(peer), Some(changes)),
                None => (Peer::open(member, &mut gateway, &self.database, true).await, None),
            };
            if let Some(peer) = peer {
                let relay = Relay::new(member, gateway, peer).redirected(waking);
                self.place = Place::Away(Box::new(relay));
                return Ok(());
            }
        }
        let group = gateway.group().filter(|_| node == own);
        let mut here = match self.dormant.here.take().zip(gateway.go_to(own)) {
            Some((mut here, changes)) => {
                here.session.wake(changes);
                here
            }
            None => {
                let restored = Some((gateway.checkpoint().clone(), true));
                Box::new(member.open(&self.database, restored).await?)
            }
        };
        here.runner.arrive(group, true);
        (self.place, self.dormant.gateway) = (Place::Here(here), Some(gateway));
        Ok(())
    }

    async fn come_back(
        &mut self,
        member: &Member,
        gateway: Gateway,
        block: Option<LostBlock>,
    ) -> Result<(), Error> {
        let (group, checkpoint) = (gateway.group(), gateway.into_checkpoint());
        let mut here = member.open(&self.database, Some((checkpoint, false))).await?;
        here.runner.arrive(group, false);
        block.into_iter().for_each(|block| here.session.enter_lost_block(block));
        self.place = Place::Here(Box::new(here));
        Ok(())
    }

    /// The stream that a START_REPLICATION has opened.
    pub(super) fn take_stream(&mut self) -> Option<Box<table_tasks::ChangeStream>> {
        let Place::Here(here) = &mut self.place else { return None };
        here.runner.take_stream()
    }

    /// Ends the transaction, if one is open.
    pub(super) async fn roll_back(&mut self) {
        let status = match &self.place {
            Place::Here(here) => here.session.transaction_status(),
            Place::Away(relay) => relay.status,
            Place::Ended => return,
        };
        if status != TransactionStatus::Idle && self.query("rollback").await.is_err() {
            self.place = Place::Ended;
        }
    }

    /// Lets so many nanoseconds pass, as a client does between statements.
    pub(super) async fn pause(&mut self, nanos: u64) {
        self.host.pause(Duration::from_nanos(nanos)).await;
    }
}
