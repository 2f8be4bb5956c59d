//! The port that speaks Redis Cluster. It has keys of its own, in groups with ranges of slots.
//!
//! ```text
//! connection ─▶ redirects (MOVED, or not) ─▶ calls ─▶ redis_slot_tasks::Router ─▶ a group
//!                                               └─▶ all_ranges: DBSIZE, SCAN, SCRIPT LOAD, …
//! ```
//! Any node can run any call. `MOVED` only saves a hop, so a node sends it only when it is sure of
//! a better node. It finishes a call that it has accepted, also while the slot moves. So `ASK` and
//! `TRYAGAIN` never occur, and neither does `CLUSTERDOWN`, after which clients repeat writes.

mod all_ranges;
mod backup_rules;
mod calls;
mod cluster_commands;
mod redirects;
mod report;
mod service;
mod topology;
pub(crate) mod watching;

pub(crate) use redirects::Redirects;
pub use service::cluster_service;
use topology::Topology;

use crate::connection::TOO_LARGE;
use crate::front_end::Shared;
use crate::group_clock::GroupClock;
use crate::structure_group::{Failed, failed, open_keys, surroundings, wall_ms};
use clocks::GroupId;
use node::NodeHandle;
use redis_commands::ranges::{self, Order, SlotCall, SlotProgram};
use redis_commands::{Access, Answer, Ending, Surroundings, named};
use redis_slot_tasks::{Router, Served, Unserved, catch_up, decide};
use replica::RequestError;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};

/// What the connections of this port have in common beside [`Shared`].
#[derive(Default)]
pub(crate) struct Slots {
    pub(crate) router: Router,
    clocks: Mutex<BTreeMap<GroupId, Arc<GroupClock>>>,
}

impl Shared {
    /// # Panics
    /// On another port.
    fn slots(&self) -> &Slots {
        self.slots.as_ref().expect("only the port of the cluster routes by slots")
    }

    /// Runs calls that only read in one group. They see everything that it acknowledged before.
    async fn read_in(
        &self,
        node: &NodeHandle,
        group: GroupId,
        calls: Vec<SlotCall>,
        is_transaction: bool,
    ) -> Result<Ending, Unserved> {
        catch_up(node, group).await.map_err(|why| match why {
            Unserved::Request(RequestError::TimedOut) => {
                Unserved::Failed("this cannot be read now: too few nodes answer".to_owned())
            }
            why => why,
        })?;
        self.group.maintenance.note_reads(group, &calls);
        let (is_here, mut is_quick, mut asks) = (node.engine().holds(group), true, false);
        for command in calls.iter().filter_map(|call| named(&call.call.arguments[0])) {
            is_quick &= command.is_quick();
            asks |= command.access == Access::Ask;
        }
        if asks && !is_here {
            return Box::pin(write_in(node, group, false, calls)).await;
        }
        let clock = asks.then(|| {
            let mut clocks = self.slots().clocks.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(clocks.entry(group).or_default())
        });
        let read = move |node: &NodeHandle, stop: &Arc<AtomicBool>| {
            let reader = open_keys(node, group)?;
            let since = clock.as_ref().map(|clock| clock.since_applied_ms(node, group, &reader));
            let (since_applied_ms, stop) = (since.unwrap_or(0), Some(stop));
            let beside = Surroundings { since_applied_ms, stop, ..surroundings(is_transaction) };
            ranges::read(&reader, &calls, &beside).map(Ok)
        };
        self.group.answers(node, !(is_here && is_quick), read).await.map_err(told)
    }
}

/// Has the leader of a group run calls as one program.
pub(crate) async fn write_in(
    node: &NodeHandle,
    group: GroupId,
    takes_space: bool,
    calls: Vec<SlotCall>,
) -> Result<Ending, Unserved> {
    let program = SlotProgram { wall_ms: wall_ms(), calls, ..SlotProgram::default() };
    decide(node, group, takes_space, Order::Run(program)).await
}

/// The text for the client.
pub(crate) fn unserved(why: Unserved) -> Failed {
    match why {
        Unserved::Request(error) => failed(&error),
        Unserved::TooLarge => TOO_LARGE.to_owned(),
        Unserved::Failed(why) if why.starts_with("OOM ") || why.starts_with("READONLY ") => why,
        why => format!("ERR {why}"),
    }
}

/// The reverse of [`unserved`].
fn told(why: Failed) -> Unserved {
    Unserved::Failed(why.strip_prefix("ERR ").unwrap_or(&why).to_owned())
}

fn answer_of(served: Served) -> Answer {
    served.unwrap_or_else(|why| Answer::Error(unserved(why)))
}

/// Reads on another thread, since groups without a copy here are read at other members.
async fn read_apart<T: Send + 'static>(
    node: &NodeHandle,
    read: impl FnOnce(&NodeHandle) -> Result<T, store::StoreFailure> + Send + 'static,
) -> Result<T, Unserved> {
    let node = node.clone();
    let done = tokio::task::spawn_blocking(move || read(&node)).await;
    Ok(done.map_err(|why| Unserved::Failed(why.to_string()))??)
}
