//! Table Calls: what simulated clients ask of the production code for tables (`tasks`).

use crate::client::{Call, Response, Sent};
use crate::cluster::network::Slot;
use crate::cluster::task_host::Lifetime;
use crate::cluster::world::World;
use crate::feature::Feature;
use crate::workloads::tables::lists::{ELEMENTS, INDEX, WHOLE_LISTS};
use crate::workloads::tables::sums::{ADDED_ROWS, HOT_ROWS};
use determinism::{Chance, Rng, SECOND};
use sql_rows::{Commit, Span};
use sql_transactions::{Bulk, RowSnapshot};
use std::fmt;
use std::sync::Arc;
use store::Parcel;
use table_tasks::{
    Attempts, Blocker, ClusterSnapshot, Ending, Family, LastWaitReason, NotMoved, Refused, Staging,
    Tables, Unstaged, WaitReason,
};
use tasks::SharedHost;

/// For how many of a client's timeouts a call may go on, and for how many nanoseconds a move.
const CALL_TIMEOUT: u64 = 4;
const MOVE_TIMEOUT: u64 = 20 * SECOND;

/// How often a process logs most transactions on rows in parts, and their size.
const IN_PARTS: Chance = Chance::percent(15);
const PART_BYTES: usize = 60;

/// What a client asks for.
#[derive(Clone, Debug)]
pub(crate) enum TableCall {
    /// A snapshot of the rows, which says there what its reads have met.
    Read(LastWaitReason, Attempted),
    Commit(Commit, Attempted),
    /// A large transaction, and the rest of it.
    Stage(Bulk, Commit, Attempted),
    Settle(WaitReason),
    Move(Vec<Span>, Option<u32>),
}

/// How it has ended.
#[derive(Clone, Debug)]
pub(crate) enum Called {
    Read(Result<Snapshot, String>),
    Committed(Ending),
    Settled(Result<(), String>),
    Moved(Result<(), NotMoved>),
}

/// The attempts of a client since it committed something.
#[derive(Clone)]
pub(crate) struct Attempted(Arc<Attempts>);

impl Attempted {
    pub(crate) fn new(rng: &mut Rng) -> Attempted {
        let number = u128::from(rng.bits()) << 64 | u128::from(rng.bits());
        Attempted(Arc::new(Attempts::new(number)))
    }
}

impl fmt::Debug for Attempted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Attempted")
    }
}

#[derive(Clone)]
pub(crate) struct Snapshot(pub(crate) Arc<ClusterSnapshot>);

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "View({:?})", self.0.timestamp())
    }
}

impl Call for TableCall {
    fn max_wait(&self, timeout: u64) -> u64 {
        if matches!(self, TableCall::Move(..)) { MOVE_TIMEOUT } else { CALL_TIMEOUT * timeout }
    }

    fn begin(self: Box<Self>, world: &mut World, sent: &Sent) {
        let process = world.process(sent.slot);
        let (host, tables) =
            (process.tasks.host(), Arc::clone(process.workloads.of::<Arc<Tables>>()));
        world.begin_call(sent, Lifetime::OfClient, async move {
            Response::Returned(Parcel::new(self.run(&host, &tables).await))
        });
    }
}

impl TableCall {
    async fn run(self, host: &SharedHost, tables: &Arc<Tables>) -> Called {
        match self {
            TableCall::Read(wait_reason, Attempted(attempts)) => {
                tables.reserve(host, &attempts).await;
                let snapshot = tables.read(host, &wait_reason).await;
                Called::Read(snapshot.map(|snapshot| Snapshot(Arc::new(snapshot))))
            }
            TableCall::Commit(commit, Attempted(attempts)) => {
                Called::Committed(tables.commit(host, &attempts, commit).await)
            }
            TableCall::Stage(bulk, rest, Attempted(attempts)) => {
                let staging = Staging::new(&**host, bulk, Arc::default());
                Called::Committed(commit_staged((host, tables), &attempts, staging, &rest).await)
            }
            TableCall::Settle(wait_reason) => {
                Called::Settled(tables.settle(&**host, wait_reason).await)
            }
            TableCall::Move(spans, to) => {
                Called::Moved(tables.move_rows(&**host, &spans, to).await)
            }
        }
    }
}

/// These clients lock no tables, so they only wait for what is in their way.
async fn commit_staged(
    (host, tables): (&SharedHost, &Arc<Tables>),
    attempts: &Attempts,
    mut staging: Staging,
    rest: &Commit,
) -> Ending {
    loop {
        let sent = match tables.stage(host, attempts, &mut staging).await {
            Ok(()) => tables.commit_staged(host, attempts, &mut staging, rest).await,
            Err(Unstaged::Ended(ending)) => Ok(ending),
            Err(Unstaged::Blocked(blocker)) => Err(blocker),
        };
        let wait_reason = match sent {
            Ok(ending) => return ending,
            Err(Blocker::Reservation(reservation)) => WaitReason::Reserved(reservation),
            Err(Blocker::Stage(stage)) => WaitReason::Staged(stage),
            Err(Blocker::Pledge(group, name)) => WaitReason::Pledged(group, name),
            Err(Blocker::LostStage) => continue,
        };
        if let Err(why) = tables.settle(&**host, wait_reason).await {
            return Ending::Refused(Refused::Because(why));
        }
    }
}

fn families(_: Arc<dyn RowSnapshot>) -> Option<Vec<Family>> {
    let related = [vec![WHOLE_LISTS], vec![ELEMENTS, INDEX], vec![HOT_ROWS], vec![ADDED_ROWS]];
    Some(related.into_iter().map(Family::from_iter).collect())
}

/// Begins the work that a member may have to do as a leader.
pub(crate) fn begin_leader_tasks(world: &mut World, slot: Slot) {
    let spread = super::spread_limits(world, Feature::SHARDS);
    let process = world.process(slot);
    let tables = process.workloads.of::<Arc<Tables>>();
    if process.tasks.chance(IN_PARTS) {
        *tables = Arc::new(Tables::with_parts_of(PART_BYTES));
    }
    for task in table_tasks::leader_tasks(&process.tasks.host(), tables, families, spread) {
        world.begin_background(slot, task);
    }
    // Only now, since these clients need none of the tasks that serve locks.
    if world.swarm.features.contains(&Feature::LATE_OPENS) {
        let id = world.nodes[slot].id;
        let process = world.process(slot);
        let tables = Arc::clone(process.workloads.of::<Arc<Tables>>());
        process.tasks.answer_calls(id, move |host, content| tables.on_call(host, content));
    }
}
