//! The closing: once all faults have ended, each kind of migration must end, while a writer works
//! at every member. Then the locks of a table are handed over, the writers contend for a few
//! rows, and every member is audited. Changefeeds are judged meanwhile.

use super::connection::Member;
use super::contention::{Contention, Step, TRANSACTIONS};
use super::handover::Handover;
use super::ledger::SharedLedger;
use super::migrations::Migration;
use super::sql_client::{Visitor, Work};
use super::transfers::Task;
use crate::cluster::client_driver::ClientState;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::feature::Feature;
use determinism::{Chance, Instant, MILLISECOND, SECOND, Seed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const ENDS: &str = "migrations end once faults end";

/// Nanoseconds for all of it. The locks and reservations of dead processes take ten seconds to end.
const TIMEOUT: u64 = 90 * SECOND;
/// Nanoseconds for the members to converge afterwards.
const CONVERGENCE: u64 = 20 * SECOND;
/// Mean nanoseconds between two transactions of a client.
const PAUSE: u64 = 100 * MILLISECOND;
/// How often a contending writer moves rows or leadership instead.
const DISTURBANCES: Chance = Chance::percent(20);

/// Kept in the world, from its beginning on.
#[derive(Clone)]
struct Closing {
    deadline: Instant,
    progress: Arc<Mutex<Progress>>,
    handover: Handover,
    contention: Contention,
    may_move: bool,
    has_homes: bool,
}

#[derive(Default)]
struct Progress {
    /// The next one is the last.
    migrations: Vec<Migration>,
    /// Members that were not audited yet, and one for each further judge.
    audits: usize,
    /// Of a migration or an audit.
    last_failure: String,
}

/// Begins the closing as soon as the cluster is whole. Returns whether it is over.
pub(super) fn is_done(world: &mut World) -> bool {
    let reported = world.judges.of::<SharedLedger>().clone().report(&mut world.marks);
    world.check_told(reported);
    let Some(closing) = world.workloads.of::<Option<Closing>>().clone() else {
        if world.is_level_used()
            && world.is_membership_settled()
            && world.clients.iter().all(ClientState::is_idle)
            && world.occupied().iter().all(|slot| world.nodes[*slot].is_up())
        {
            begin(world);
        }
        return false;
    };
    let progress = closing.progress();
    if progress.audits > 0 && world.heap.now() > closing.deadline {
        let Progress { migrations, audits, last_failure } = &*progress;
        let detail = format!("{migrations:?} and {audits} audits are left: {last_failure}");
        world.check_told(Err(Violation { invariant: ENDS, detail }));
    }
    progress.audits == 0
}

/// A process has ended, and its part of the closing with it. Another closing will begin.
pub(super) fn call_off(world: &mut World) {
    if let Some(closing) = world.workloads.of::<Option<Closing>>().take() {
        closing.progress().migrations.clear();
        closing.handover.call_off();
        closing.contention.call_off();
    }
}

fn begin(world: &mut World) {
    let slots = world.occupied();
    let migrations = Migration::ALL.into_iter().rev().collect();
    let progress = Progress { migrations, audits: slots.len(), ..Progress::default() };
    let deadline = world.heap.now().after(TIMEOUT);
    let closing = Closing {
        deadline,
        progress: Arc::new(Mutex::new(progress)),
        handover: Handover::default(),
        contention: Contention::default(),
        may_move: world.swarm.features.contains(&Feature::SQL_SHARDS),
        has_homes: world.swarm.features.contains(&Feature::HOMES),
    };
    world.plan.settle = deadline.0 + CONVERGENCE;
    let visitor = |world: &mut World, slot, client| Visitor {
        member: Member::at(world, slot),
        ledger: world.judges.of::<SharedLedger>().clone(),
        client: world.clients.len() + client,
        rng: Seed(world.rng.bits()).stream("closing", 0),
    };
    for slot in slots.iter().copied() {
        let writer = visitor(world, slot, 0);
        world.begin_background(slot, Box::pin(closing.clone().write_and_audit(writer)));
    }
    let slot = world.rng.pick(&slots);
    let migrator = visitor(world, slot, 1);
    world.begin_background(slot, Box::pin(closing.clone().migrate(migrator)));
    let judges = [
        (Feature::CHANGEFEEDS, Work::JudgeFeeds),
        (Feature::HOMES, Work::AuditTenant),
        (Feature::TRANSACTION_IDS, Work::JudgeEvents),
        (Feature::PREPARED_TRANSFERS, Work::Bank(Task::Judge)),
        (Feature::SUBSCRIBERS, Work::JudgeSubscriber),
    ];
    for ((feature, work), client) in judges.into_iter().zip(2..) {
        if world.swarm.features.contains(&feature) {
            closing.progress().audits += 1;
            let judge = visitor(world, slot, client);
            world.begin_background(slot, Box::pin(closing.clone().audit(judge, work)));
        }
    }
    *world.workloads.of() = Some(closing);
}

impl Closing {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn next_migration(&self) -> Option<Migration> {
        self.progress().migrations.last().copied()
    }

    async fn migrate(self, mut visitor: Visitor) {
        while let Some(migration) = self.next_migration() {
            match visitor.run(Work::Migrate(migration)).await {
                Ok(()) => _ = self.progress().migrations.pop(),
                Err(why) => self.progress().last_failure = why,
            }
            rest(&mut visitor).await;
        }
        while self.handover.is_awaited() {
            if let Err(why) = visitor.run(Work::HandOver(self.handover.clone())).await {
                self.progress().last_failure = why;
                rest(&mut visitor).await;
            }
        }
        while self.contention.is_awaited() {
            if let Err(why) = self.contend(&mut visitor, Step::Create).await {
                self.progress().last_failure = why;
                rest(&mut visitor).await;
            }
        }
    }

    async fn contend(&self, visitor: &mut Visitor, step: Step) -> Result<(), String> {
        visitor.run(Work::Contend(self.contention.clone(), step)).await
    }

    async fn write_and_audit(self, mut visitor: Visitor) {
        while self.next_migration().is_some() {
            // The ledger has judged the failure.
            drop(visitor.run(Work::Write).await);
            rest(&mut visitor).await;
        }
        while self.handover.is_awaited() {
            rest(&mut visitor).await;
        }
        if self.handover.has_begun() {
            drop(visitor.run(Work::HandOver(self.handover.clone())).await);
        }
        while self.contention.is_awaited() {
            rest(&mut visitor).await;
        }
        for _ in 0..TRANSACTIONS {
            let step = match visitor.rng.chance(DISTURBANCES) {
                false => Step::Write,
                true if self.has_homes && visitor.rng.flip() => Step::MoveDatabase,
                true if self.may_move && visitor.rng.flip() => Step::Move,
                true => Step::TransferLeadership,
            };
            drop(self.contend(&mut visitor, step).await);
        }
        self.audit(visitor, Work::Audit).await;
    }

    async fn audit(self, mut visitor: Visitor, work: Work) {
        while let Err(why) = visitor.run(work.clone()).await {
            self.progress().last_failure = why;
            rest(&mut visitor).await;
        }
        self.progress().audits -= 1;
    }
}

async fn rest(visitor: &mut Visitor) {
    let length = Duration::from_nanos(visitor.rng.exponential(PAUSE));
    visitor.member.host.pause(length).await;
}
