//! Router: brings each call to the group that serves its slot, and follows ranges that move.
//!
//! Invariant: a write goes to a second group only after the first one has logged the answer
//! *moved*. Each group has request sessions of its own, so a write without an answer is repeated
//! only where it was sent first. It thus runs at most once.

use crate::controller::found;
use crate::groups::{self, CORE, Unserved, answers};
use crate::limits::{FIRST_PAUSE, FOLLOWED_FOR, LONGEST_PAUSE};
use crate::script_cache::ScriptCache;
use clocks::{GroupId, LogIndex};
use cluster::SlotMap;
use mutants::{Bug, planted};
use redis_commands::ranges::{SlotCall, range_of};
use redis_commands::{Answer, Ending};
use replica::RequestError;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use store::StoreFailure;
use tasks::{Host, join};

/// What came of a call. The answer is never [`Answer::Moved`].
pub type Served = Result<Answer, Unserved>;

/// One for each member.
#[derive(Default)]
pub struct Router {
    /// The map as of this entry of group 0, or a later one.
    known: Mutex<Option<(LogIndex, Arc<SlotMap>)>>,
    pub scripts: ScriptCache,
}

/// The places of calls in their list, by the groups that get them next.
type Round = BTreeMap<GroupId, Vec<usize>>;

impl Router {
    /// The map as this member has it. `None` until a client has used the slots.
    ///
    /// # Errors
    /// The engine failed.
    pub fn known(&self, host: &dyn Host) -> Result<Option<Arc<SlotMap>>, StoreFailure> {
        let applied = host.visible(CORE);
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if known.as_ref().is_none_or(|(index, _)| *index != applied) {
            *known = groups::map(host)?.map(|map| (applied, Arc::new(map)));
        }
        Ok(known.as_ref().map(|(_, map)| Arc::clone(map)))
    }

    /// The same. If there is none, the groups are founded.
    ///
    /// # Errors
    /// See [`Unserved`].
    pub async fn map(&self, host: &dyn Host) -> Result<Arc<SlotMap>, Unserved> {
        if let Some(map) = self.known(host)? {
            return Ok(map);
        }
        Box::pin(found(host)).await?;
        self.known(host)?.ok_or(Unserved::Moving)
    }

    /// Runs calls. `send` runs those for one group together, in their order. Calls of one range
    /// always stay together, so each key keeps its order, and a transaction stays whole.
    pub async fn run<F: Future<Output = Result<Ending, Unserved>>>(
        &self,
        host: &dyn Host,
        calls: &[SlotCall],
        send: impl Fn(GroupId, Vec<SlotCall>) -> F,
    ) -> Vec<Served> {
        let mut map = match self.map(host).await {
            Ok(map) => map,
            Err(why) => return vec![Err(why); calls.len()],
        };
        self.scripts.remember(calls);
        let mut served = vec![Err(Unserved::Moving); calls.len()];
        let mut left: Vec<(usize, Option<GroupId>)> =
            (0..calls.len()).map(|at| (at, None)).collect();
        let (give_up, mut pause) = (host.now().after(FOLLOWED_FOR), FIRST_PAUSE);
        for rounds in 0_u32.. {
            let mut round = Round::new();
            for (at, hint) in std::mem::take(&mut left) {
                // In a restored cluster, a group may still serve a copy that the repair drops.
                if calls[at].slot.is_some_and(|slot| map.place(range_of(slot)).repair().is_some()) {
                    left.push((at, None));
                    continue;
                }
                let group = hint.unwrap_or_else(|| owner(host, &map, &calls[at]));
                round.entry(group).or_default().push(at);
            }
            let sent = round.into_iter().map(|(group, places)| {
                let calls: Vec<SlotCall> = places.iter().map(|at| calls[*at].clone()).collect();
                let ending = self.send_after_scripts(host, group, calls, &send);
                async move { (group, places, ending.await) }
            });
            for (group, places, ending) in join::all(sent.collect::<Vec<_>>()).await {
                match ending.and_then(|ending| answers(ending, places.len())) {
                    Ok(answers) => {
                        for (at, answer) in places.into_iter().zip(answers) {
                            match answer {
                                Answer::Moved(to) => left.push((at, to)),
                                answer => served[at] = Ok(answer),
                            }
                        }
                    }
                    Err(Unserved::Request(RequestError::TimedOut))
                        if planted(Bug::UnsettledWriteFollows)
                            && self.has_left(host, group, &calls[places[0]]).await =>
                    {
                        left.extend(places.into_iter().map(|at| (at, None)));
                    }
                    Err(why) => places.into_iter().for_each(|at| served[at] = Err(why.clone())),
                }
            }
            if left.is_empty() || host.now() > give_up {
                break;
            }
            // The first group has said where to go. Later, the range is between two groups.
            if rounds > 0 {
                host.pause(pause).await;
                pause = LONGEST_PAUSE.min(2 * pause);
            }
            map = self.known(host).ok().flatten().unwrap_or(map);
        }
        served
    }

    /// No call runs unless the group has the scripts that this member knows for them.
    async fn send_after_scripts<F: Future<Output = Result<Ending, Unserved>>>(
        &self,
        host: &dyn Host,
        group: GroupId,
        calls: Vec<SlotCall>,
        send: impl Fn(GroupId, Vec<SlotCall>) -> F,
    ) -> Result<Ending, Unserved> {
        let lacking = self.scripts.lacking(group, &calls);
        if !lacking.is_empty() {
            Box::pin(self.scripts.supply(host, group, lacking)).await?;
        }
        send(group, calls).await
    }

    /// Whether the map names another group now. Only a planted bug concludes from this that a call
    /// without an answer has not run.
    async fn has_left(&self, host: &dyn Host, group: GroupId, call: &SlotCall) -> bool {
        host.barrier(CORE).await.is_ok()
            && self.known(host).ok().flatten().is_some_and(|map| owner(host, &map, call) != group)
    }
}

/// A call without a slot goes to a group that this member leads, if there is one.
fn owner(host: &dyn Host, map: &SlotMap, call: &SlotCall) -> GroupId {
    if let Some(slot) = call.slot {
        return map.place(range_of(slot)).owner;
    }
    let mut owners: Vec<GroupId> = map.places().map(|(_, place)| place.owner).collect();
    owners.dedup();
    owners.iter().copied().find(|group| host.leads(*group).is_some()).unwrap_or(owners[0])
}
