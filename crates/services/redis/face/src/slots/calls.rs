//! Runs a connection's calls and transactions in the groups of their slots.

use super::{answer_of, told, unserved, write_in};
use crate::connection::Connection;
use crate::connection::pipeline::without_first_mark;
use crate::structure_group::{Failed, Stored, may_share, wall_ms};
use crate::transaction::Queued;
use bytes::Bytes;
use clocks::GroupId;
use redis_commands::ranges::{self, CROSS_SLOT, Order, Route, SlotCall, SlotProgram, Stamp};
use redis_commands::{
    Access, Answer, Call, Command, Ending, Keyspace, Layout, START_OF_PIPELINE, Watched, find,
    named,
};
use redis_slot_tasks::{Served, Unserved, decide, slot_groups};
use store::StoreFailure;
use structures::Reader;

/// The route of a call that was admitted.
pub(super) fn route_of(call: &Call) -> Route {
    let route = find(&call.arguments[0]).and_then(|command| Route::of(command, &call.arguments));
    route.unwrap_or(Route::Anywhere)
}

/// The slot in which a transaction without watched keys runs.
fn slot_of(queued: &Queued) -> Option<u16> {
    let routes = || queued.calls.iter().map(route_of);
    let of_keys = routes().find(|route| matches!(route, Route::Keys(_)));
    of_keys.into_iter().chain(routes()).find_map(Route::slot)
}

fn any(calls: &[SlotCall], is_so: impl Fn(&Command) -> bool) -> bool {
    calls.iter().filter_map(|call| named(&call.call.arguments[0])).any(is_so)
}

impl Connection {
    /// Runs calls that all write, or all only read. Each has its own answer, since they may go to
    /// different groups.
    pub(crate) async fn run_in_slots(&self, calls: &[Call], only_reads: bool) -> Ending {
        let (mut answers, mut routed) = (Vec::with_capacity(calls.len()), Vec::new());
        // Nothing has changed then, so they can be read one by one, and each answer sent at once.
        let is_too_large = |all: &[Served]| only_reads && all.contains(&Err(Unserved::TooLarge));
        for call in calls {
            match route_of(call) {
                route @ (Route::Ranges | Route::Groups) => {
                    let before = self.route(&std::mem::take(&mut routed), only_reads).await;
                    if is_too_large(&before) {
                        return Ending::TooLarge;
                    }
                    answers.extend(before.into_iter().map(answer_of));
                    answers.push(answer_of(Box::pin(self.run_widely(route, call)).await));
                }
                route => routed.push(SlotCall::new(route.slot(), call.arguments.clone())),
            }
        }
        let served = self.route(&routed, only_reads).await;
        if is_too_large(&served) {
            return Ending::TooLarge;
        }
        answers.extend(served.into_iter().map(answer_of));
        Ending::Done(answers)
    }

    /// Writes that are too large together run one by one.
    pub(super) async fn route(&self, calls: &[SlotCall], only_reads: bool) -> Vec<Served> {
        if calls.is_empty() {
            return Vec::new();
        }
        let (router, node) = (&self.shared.slots().router, &self.node);
        if only_reads {
            let read = |group, calls| self.shared.read_in(node, group, calls, false);
            return router.run(node, calls, read).await;
        }
        let write = |group, calls| self.write_in_group(group, calls);
        let mut served = router.run(node, calls, write).await;
        for (at, served) in served.iter_mut().enumerate().filter(|_| calls.len() > 1) {
            if *served == Err(Unserved::TooLarge) {
                *served = Box::pin(router.run(node, &calls[at..=at], write)).await.remove(0);
            }
        }
        served
    }

    async fn write_in_group(
        &self,
        group: GroupId,
        calls: Vec<SlotCall>,
    ) -> Result<Ending, Unserved> {
        let takes_space = any(&calls, |command| command.access == Access::Write);
        let takes_space = self.shared.group.maintenance.takes_space(takes_space);
        if may_share(&self.node)
            && !any(&calls, |command| !command.is_plain())
            && let Some(ending) = self.thread.slot_writes.run(group, takes_space, &calls).await
        {
            return ending.map_err(told);
        }
        Box::pin(write_in(&self.node, group, takes_space, calls)).await
    }

    /// Whether a call goes to all ranges or groups.
    pub(crate) fn is_wide(&self, call: &Call) -> bool {
        self.shared.slots.is_some() && matches!(route_of(call), Route::Ranges | Route::Groups)
    }

    /// Gives each call its slot, or that of the transaction that they all belong to.
    pub(crate) fn slot_calls<'a>(
        calls: impl Iterator<Item = &'a Call>,
        transaction: Option<&Queued>,
    ) -> impl Iterator<Item = SlotCall> {
        let common = transaction.map(slot_of);
        calls.map(move |call| {
            SlotCall::new(common.unwrap_or_else(|| route_of(call).slot()), call.arguments.clone())
        })
    }

    /// Runs the calls of a pipeline, as one program in each of their groups.
    pub(crate) async fn run_pipeline_in_slots(
        &self,
        calls: &[SlotCall],
        takes_space: bool,
    ) -> Vec<Served> {
        let (node, takes_space) =
            (&self.node, self.shared.group.maintenance.takes_space(takes_space));
        let write = |group, mut calls: Vec<SlotCall>| async move {
            calls.insert(0, SlotCall::new(None, vec![START_OF_PIPELINE.name.into()]));
            write_in(node, group, takes_space, calls).await.map(without_first_mark)
        };
        self.shared.slots().router.run(node, calls, write).await
    }

    /// Runs what was queued between MULTI and EXEC. All of it has one slot.
    pub(crate) async fn run_transaction_in_slots(
        &self,
        queued: &Queued,
        watched: &[Watched],
    ) -> Result<Ending, Failed> {
        let of_watched = watched.first().map(|first| ranges::slot(&first.key));
        let slot = of_watched.or_else(|| slot_of(queued));
        let in_slot = |call: &Call| SlotCall::new(slot, call.arguments.clone());
        let mut calls: Vec<SlotCall> = queued.calls.iter().map(in_slot).collect();
        // Without calls, nothing would bring the watched keys to their group.
        calls.extend(watched.first().filter(|_| calls.is_empty()).map(|one| Stamp::call(&one.key)));
        let (router, node) = (&self.shared.slots().router, &self.node);
        let served = if watched.is_empty() && queued.calls.iter().all(Call::only_reads) {
            router
                .run(node, &calls, |group, calls| self.shared.read_in(node, group, calls, true))
                .await
        } else {
            calls.extend(queued.end_marker().as_ref().map(in_slot));
            let write = |group, calls| {
                let (wall_ms, watched_since) = (wall_ms(), self.session.watched_since);
                let program =
                    SlotProgram { wall_ms, watched: watched.to_vec(), watched_since, calls };
                let takes_space = self.shared.group.maintenance.takes_space(queued.takes_space);
                decide(node, group, takes_space, Order::Run(program))
            };
            router.run(node, &calls, write).await
        };
        match served.into_iter().collect::<Result<Vec<Answer>, Unserved>>() {
            Ok(answers) => queued.without_marker(Ending::Done(answers)),
            Err(Unserved::Changed) => Ok(Ending::Changed),
            Err(why) => Err(unserved(why)),
        }
    }

    /// The states of keys for WATCH. They have the slot of those that are watched already.
    pub(crate) async fn stamps_in_slots(&mut self, keys: &[Bytes]) -> Result<Vec<Watched>, Failed> {
        let route = Route::of_keys(keys)?;
        let known = self.session.transaction.slot();
        if known.is_some() && known != route.slot() {
            return Err(CROSS_SLOT.to_owned());
        }
        self.check_redirect(route)?;
        let calls: Vec<SlotCall> = keys.iter().map(Stamp::call).collect();
        let mut watched = Vec::with_capacity(keys.len());
        for (key, served) in keys.iter().zip(self.route(&calls, true).await) {
            let stamp = match answer_of(served) {
                Answer::Error(why) => return Err(why),
                answer => Stamp::of(key, &answer).ok_or("ERR the key cannot be watched")?,
            };
            // If the range has moved since the first WATCH, the transaction must not run.
            if known.is_none() {
                self.session.watched_since = stamp.since;
            }
            watched.push(stamp.watched);
        }
        Ok(watched)
    }

    /// What INFO tells: the keys of the groups that this node leads.
    pub(crate) fn stored_in_slots(&self) -> Result<Stored, StoreFailure> {
        let (mut keyspace, mut stored) = (Keyspace::default(), Stored::default());
        let led =
            slot_groups(&self.node)?.into_iter().filter(|id| self.node.led_term(*id).is_some());
        for group in led {
            let reader = Reader::open(self.node.own_engine(), group)?;
            for counts in super::report::served(&reader)? {
                keyspace.keys += counts.keys;
                keyspace.expiring += counts.expiring;
            }
            stored.add(&reader, Layout::Ranges)?;
        }
        Ok(Stored { keyspaces: vec![keyspace], ..stored })
    }
}
