//! Clients of SQL: each call is one transaction, in the client's session at its member.

use super::audits::audit;
use super::connection::{Connection, MAIN, Member};
use super::contention::{Contention, Step};
use super::events::{follow_events, judge_events, write_event};
use super::feed_judge::judge_feeds;
use super::feeds::{create_items, manage_feeds, write_items};
use super::handover::Handover;
use super::homes::{TENANT, audit_tenant, copy_tenant, create_tenant, move_database, visit};
use super::ledger::{SharedLedger, Stop};
use super::migrations::{Migration, create_tables, move_rows};
use super::periods::{audit_periods, close, post, post_slowly};
use super::probes::probe;
use super::sequences::{self, use_sequence};
use super::subscribers::{change_holdings, follow_changes, judge_subscriber};
use super::tallies::{SPLIT, create_split, move_tenants, read_past, tally};
use super::transfers::{BANK, Task, create_bank};
use super::writes::write;
use crate::client::{Action, Call, Client, Request, Response, Sent, Span};
use crate::cluster::judges::Judges;
use crate::cluster::network::Slot;
use crate::cluster::task_host::Lifetime;
use crate::cluster::witness::Violation;
use crate::cluster::world::{Phase, World};
use crate::faults::fault_kind::FaultKind;
use crate::feature::Feature;
use crate::mark::Mark;
use clocks::GroupId;
use determinism::{Chance, Instant, MILLISECOND, Rng, SECOND, Seed};
use std::sync::Arc;
use store::Parcel;

/// Nanoseconds for which a client waits. A migration outlasts a stall.
const TIMEOUT: u64 = 21 * SECOND;

/// How often a migration is a copy, beside its share. Only the table's lock protects what it reads.
const COPIES: Chance = Chance::percent(20);

/// How often a mover of databases copies a template instead.
const TEMPLATES: Chance = Chance::percent(25);
/// How often a probe follows the last one at once, while members may still lack that.
const AT_ONCE: Chance = Chance::percent(80);

/// How often the process of a migration or a slow poster stands still, and that of a copy always …
const STALLS: Chance = Chance::percent(10);
/// … after so many nanoseconds at most …
const STALL_DELAY: u64 = 600 * MILLISECOND;
/// … and for how many. Its locks end within eight seconds, and its reservations after five more.
const STALL: u64 = 16 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Writer,
    Migrator,
    Auditor,
    Mover,
    FeedWriter,
    FeedManager,
    SequenceUser,
    Prober,
    Poster,
    SlowPoster,
    Closer,
    DatabaseMover,
    TenantVisitor,
    TenantMover,
    TallyClient,
    PastReader,
    EventWriter,
    EventFollower,
    Holder,
    Subscriber,
    Teller(Task),
}

/// One transaction.
#[derive(Clone)]
pub(super) enum Work {
    Write,
    HandOver(Handover),
    Contend(Contention, Step),
    Migrate(Migration),
    Audit,
    Move,
    WriteItems,
    ManageFeeds { may_move: bool },
    JudgeFeeds,
    UseSequence,
    Probe,
    Post,
    PostSlowly,
    Close,
    CreateTenant,
    MoveDatabase,
    CopyTenant,
    Visit { has_feeds: bool },
    AuditTenant,
    CreateSplit,
    MoveTenants,
    Tally,
    ReadPast,
    WriteEvent,
    FollowEvents,
    JudgeEvents,
    ChangeHoldings,
    FollowChanges,
    JudgeSubscriber,
    CreateBank,
    Bank(Task),
}

/// A client within its member.
pub(super) struct Visitor {
    pub(super) member: Arc<Member>,
    pub(super) ledger: SharedLedger,
    /// Names its connection.
    pub(super) client: usize,
    pub(super) rng: Rng,
}

pub(super) struct SqlClient {
    role: Role,
    rng: Rng,
}

struct SqlCall {
    work: Work,
    rng: Rng,
}

impl SqlClient {
    pub(super) fn new(role: Role, rng: Rng) -> SqlClient {
        SqlClient { role, rng }
    }
}

impl Client for SqlClient {
    fn request(&mut self, _: Instant, _: &mut Judges) -> Request {
        let work = match self.role {
            Role::Writer => Work::Write,
            Role::Migrator if self.rng.chance(COPIES) => Work::Migrate(Migration::CopyTable),
            Role::Migrator => Work::Migrate(self.rng.pick(&Migration::ALL)),
            Role::Auditor => Work::Audit,
            Role::Mover => Work::Move,
            Role::FeedWriter => Work::WriteItems,
            Role::FeedManager => Work::ManageFeeds { may_move: false },
            Role::SequenceUser => Work::UseSequence,
            Role::Prober => Work::Probe,
            Role::Poster => Work::Post,
            Role::SlowPoster => Work::PostSlowly,
            Role::Closer => Work::Close,
            Role::DatabaseMover if self.rng.chance(TEMPLATES) => Work::CopyTenant,
            Role::DatabaseMover => Work::MoveDatabase,
            Role::TenantVisitor => Work::Visit { has_feeds: false },
            Role::TenantMover => Work::MoveTenants,
            Role::TallyClient => Work::Tally,
            Role::PastReader => Work::ReadPast,
            Role::EventWriter => Work::WriteEvent,
            Role::EventFollower => Work::FollowEvents,
            Role::Holder => Work::ChangeHoldings,
            Role::Subscriber => Work::FollowChanges,
            Role::Teller(task) => Work::Bank(task),
        };
        let call = SqlCall { work, rng: Seed(self.rng.bits()).stream("transaction", 0) };
        Request { group: GroupId::CONSISTENT_CORE, caller: None, action: Action::call(call) }
    }

    fn on_response(&mut self, _: Response, _: Span, judges: &mut Judges) -> Result<(), Violation> {
        judges.of::<SharedLedger>().clone().report(&mut judges.marks)
    }

    fn roams(&self) -> bool {
        self.role == Role::Prober
    }

    fn pause(&mut self, now: Instant) -> u64 {
        if self.role == Role::Prober && self.rng.chance(AT_ONCE) {
            return 0;
        }
        self.rng.exponential(match self.role {
            Role::SequenceUser => return sequences::pause(now, &mut self.rng),
            Role::FeedWriter | Role::TenantVisitor => 60 * MILLISECOND,
            Role::TallyClient => 30 * MILLISECOND,
            Role::FeedManager => 900 * MILLISECOND,
            Role::Writer | Role::Prober | Role::Poster | Role::SlowPoster => 150 * MILLISECOND,
            Role::PastReader | Role::Holder | Role::Subscriber => 100 * MILLISECOND,
            Role::Closer | Role::EventWriter | Role::EventFollower => 300 * MILLISECOND,
            Role::Auditor => 700 * MILLISECOND,
            Role::TenantMover | Role::Teller(Task::Move) => 2_000 * MILLISECOND,
            Role::Teller(_) => 400 * MILLISECOND,
            Role::Migrator | Role::Mover | Role::DatabaseMover => 1_500 * MILLISECOND,
        })
    }
}

impl Call for SqlCall {
    fn max_wait(&self, _: u64) -> u64 {
        TIMEOUT
    }

    fn begin(self: Box<Self>, world: &mut World, sent: &Sent) {
        let SqlCall { mut work, mut rng } = *self;
        if let Work::ManageFeeds { may_move } = &mut work {
            *may_move = world.swarm.features.contains(&Feature::SQL_SHARDS);
        }
        if let Work::Visit { has_feeds } = &mut work {
            *has_feeds = super::has_feeds(&world.swarm.features);
        }
        // Only at the newest feature level are lost locks noticed, and do databases move.
        let is_new = matches!(
            work,
            Work::Post
                | Work::PostSlowly
                | Work::Close
                | Work::MoveDatabase
                | Work::CopyTenant
                | Work::Visit { .. }
                | Work::MoveTenants
                | Work::Tally
                | Work::ReadPast
                | Work::WriteEvent
                | Work::FollowEvents
                | Work::ChangeHoldings
                | Work::FollowChanges
                | Work::Bank(_)
        );
        if is_new && !world.is_level_used() {
            work = Work::Write;
        }
        let ledger = world.judges.of::<SharedLedger>().clone();
        // A stall before the first rows would only delay the writers.
        let has_rows = !ledger.lock().free.is_empty();
        let stalls = match work {
            Work::Migrate(migration) if has_rows => {
                migration == Migration::CopyTable || rng.chance(STALLS)
            }
            Work::PostSlowly => rng.chance(STALLS),
            _ => false,
        };
        if stalls {
            let slot = sent.slot;
            world.in_process(slot, rng.below(STALL_DELAY), move |world| stall(world, slot));
        }
        let member = Member::at(world, sent.slot);
        let mut visitor = Visitor { member, ledger, client: sent.client, rng };
        world.begin_call(sent, Lifetime::OfClient, async move {
            match visitor.run(work).await {
                Ok(()) => Response::Returned(Parcel::new(())),
                Err(_) => Response::Unknown,
            }
        });
    }
}

/// Pauses a process, in a world with such faults, unless another one is paused.
fn stall(world: &mut World, slot: Slot) {
    if world.swarm.features.contains(&Feature::STALLED_MIGRATIONS)
        && world.swarm.faults.contains_key(&FaultKind::Pause)
        && world.phase == Phase::Safety
        && world.nodes.iter().all(|node| !node.paused)
    {
        world.marks.reach(Mark::MigrationStalled);
        world.pause_process(slot, STALL);
    }
}

impl Visitor {
    /// Runs a transaction, and tells the ledger why it has not succeeded. The error says so too.
    pub(super) async fn run(&mut self, work: Work) -> Result<(), String> {
        let (work, database) = match work {
            Work::Visit { .. } | Work::AuditTenant if !self.ledger.lock().tenant.exists => {
                (Work::CreateTenant, MAIN)
            }
            Work::Visit { .. } | Work::AuditTenant => (work, TENANT),
            Work::MoveTenants | Work::Tally | Work::ReadPast
                if !self.ledger.lock().tallies.exists =>
            {
                (Work::CreateSplit, MAIN)
            }
            Work::MoveTenants | Work::Tally | Work::ReadPast => (work, SPLIT),
            Work::Bank(_) if !self.ledger.lock().transfers.exists => (Work::CreateBank, MAIN),
            Work::Bank(_) => (work, BANK),
            _ => (work, MAIN),
        };
        let loses_connection = matches!(work, Work::Bank(Task::Prepare)) && self.rng.flip();
        let mut connection = match self.member.connection_to(self.client, database).await {
            Ok(connection) => connection,
            Err(error) => return Err(self.note(error.into())),
        };
        let done = self.work(&mut connection, work).await.map_err(|stop| self.note(stop));
        connection.roll_back().await;
        if !loses_connection {
            self.member.keep(self.client, connection);
        }
        done
    }

    async fn work(&mut self, connection: &mut Connection, work: Work) -> Result<(), Stop> {
        let Visitor { member, ledger, rng, .. } = self;
        if !matches!(
            work,
            Work::Visit { .. }
                | Work::AuditTenant
                | Work::MoveTenants
                | Work::Tally
                | Work::ReadPast
                | Work::Bank(_)
        ) {
            create_tables(connection, ledger).await?;
        }
        if matches!(work, Work::WriteItems | Work::ManageFeeds { .. } | Work::JudgeFeeds) {
            create_items(connection, ledger).await?;
        }
        match work {
            Work::Write => write(connection, ledger, rng).await,
            Work::HandOver(handover) => handover.write(connection, ledger, rng).await,
            Work::Contend(contention, step) => {
                contention.run(step, (member, connection), ledger, rng).await
            }
            Work::Migrate(migration) => migration.run(connection, ledger, rng).await,
            Work::Audit => {
                audit_periods(connection, ledger).await?;
                audit(connection, ledger).await
            }
            Work::Move => move_rows(connection, ledger, rng).await,
            Work::WriteItems => write_items(connection, ledger, rng).await,
            Work::ManageFeeds { may_move } => manage_feeds(connection, ledger, rng, may_move).await,
            Work::JudgeFeeds => judge_feeds(connection, ledger).await,
            Work::UseSequence => use_sequence(connection, ledger, rng).await,
            Work::Probe => probe(connection, ledger, rng).await,
            Work::Post => post(connection, ledger, rng).await,
            Work::PostSlowly => post_slowly(connection, ledger, rng).await,
            Work::Close => close(connection, ledger, rng).await,
            Work::CreateTenant => create_tenant(connection, ledger).await,
            Work::MoveDatabase => move_database(connection, ledger, rng).await,
            Work::CopyTenant => copy_tenant((member, connection), ledger, rng).await,
            Work::Visit { has_feeds } => visit(connection, ledger, rng, has_feeds).await,
            Work::AuditTenant => audit_tenant(connection, ledger).await,
            Work::CreateSplit => create_split(connection, ledger).await,
            Work::MoveTenants => move_tenants(connection, ledger, rng).await,
            Work::Tally => tally(connection, ledger, rng).await,
            Work::ReadPast => read_past(connection, ledger, rng).await,
            Work::WriteEvent => write_event(connection, ledger, rng).await,
            Work::FollowEvents => follow_events(connection, ledger).await,
            Work::JudgeEvents => judge_events(connection, ledger).await,
            Work::ChangeHoldings => change_holdings(connection, ledger, rng).await,
            Work::FollowChanges => follow_changes((member, connection), ledger, rng).await,
            Work::JudgeSubscriber => judge_subscriber((member, connection), ledger, rng).await,
            Work::CreateBank => create_bank(connection, ledger).await,
            Work::Bank(task) => task.run(connection, ledger, rng).await,
        }
    }

    fn note(&self, stop: Stop) -> String {
        let why = match &stop {
            Stop::Failed(error) => format!("{} ({:?})", error.message, error.hint),
            Stop::Violation(violation) => violation.detail.clone(),
        };
        self.ledger.note(stop);
        why
    }
}
