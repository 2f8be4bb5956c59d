//! Consistent Cut: one log position for each group, such that together they are what the cluster
//! could have been after losing power at one instant.
//!
//! A cut has all that was committed before it began. With each entry, it has all that any group had
//! committed before that entry was appended. Timestamps cannot give this, since stock clients carry
//! none from one service to the next. So the leaders hold their high-water marks for a round trip:
//!
//! 1. *Hold.* Each leader notes the end `L` of its log, and commits nothing beyond it.
//! 2. *Release*, once all have answered. Each notes its mark `C`, lifts the hold, and confirms its
//!    leadership as for a linearizable read.
//! 3. The marks are a cut if each `C` has the term of `L` and is not beyond it, and if group 0 at
//!    its `C` lists no further group.
//!
//! Proof: take an instant between the rounds. Entries up to `C ≤ L` were appended before it. A
//! confirmed leader read `C` after it, so `C` covers all that was committed before it. Safety thus
//! rests on step 3, and a hold may lapse.

use crate::calls::{Answer, Call, ask, call, leader_of, unexpected};
use crate::limits::{CALL_TIMEOUT, DISK_TIMEOUT, HOLD_MAX, HOLD_MIN, ROUND_TRIPS_KEPT};
use crate::{Error, GroupAtCut, Limits, Position};
use clocks::{GroupId, LogIndex, NodeId};
use mutants::{Bug, planted};
use replica::{CutAsk, CutReply};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tasks::Host;
use tasks::join::all;

const CORE: u32 = GroupId::CONSISTENT_CORE.0;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TakenCut {
    pub feature_level: u32,
    pub groups: BTreeMap<u32, GroupAtCut>,
    /// See `replica::StateAtCut::last_request`.
    pub(crate) last_requests: BTreeMap<u32, LogIndex>,
}

/// A leader's answer to a release; see `replica::StateAtCut`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Released {
    mark: Position,
    chain_hash: u64,
    feature_level: u32,
    last_request: LogIndex,
    groups: Vec<u32>,
}

struct Leader {
    member: NodeId,
    groups: Vec<u32>,
}

/// Takes cuts at any member, and learns how long a hold has to last.
pub struct Cutter {
    keyspaces: u32,
    round_trips: VecDeque<Duration>,
    doublings: u32,
}

impl Default for Cutter {
    fn default() -> Cutter {
        Cutter::with_keyspaces(Limits::default().keyspaces)
    }
}

impl Cutter {
    /// See [`Limits::keyspaces`].
    #[must_use]
    pub fn with_keyspaces(keyspaces: u32) -> Cutter {
        Cutter { keyspaces, round_trips: VecDeque::new(), doublings: 0 }
    }

    /// One attempt at a cut of all groups, but for those of the kinds in `left_out`. After an
    /// error, wait for [`Cutter::pause`] and try again.
    pub async fn take(&mut self, host: &dyn Host, left_out: &[u8]) -> Result<TakenCut, Error> {
        let founded = host.cluster()?.groups()?;
        let mut kinds: BTreeMap<u32, u8> =
            founded.values().map(|group| (group.id.0, group.kind)).collect();
        kinds.retain(|_, kind| !left_out.contains(kind));
        kinds.insert(CORE, cluster::kind().code());
        kinds.extend((1..=self.keyspaces).map(|group| (group, keyspace::kind().code())));
        let mut led: BTreeMap<NodeId, Vec<u32>> = BTreeMap::new();
        for &group in kinds.keys() {
            led.entry(leader_of(host, group)?).or_default().push(group);
        }
        let leaders: Vec<_> =
            led.into_iter().map(|(member, groups)| Leader { member, groups }).collect();

        let (mut held, mut released) = (BTreeMap::new(), BTreeMap::new());
        let at_once = if planted(Bug::CutReleasedEarly) { 1 } else { leaders.len() };
        for leaders in leaders.chunks(at_once) {
            let attempt = host.random() as u64;
            held.append(&mut self.hold_all(host, attempt, leaders).await?);
            released.append(&mut release_all(host, attempt, leaders).await?);
        }

        let (mut groups, mut last_requests) = (BTreeMap::new(), BTreeMap::new());
        for (group, kind) in kinds {
            let (last, state) =
                held.get(&group).zip(released.get(&group)).ok_or_else(unexpected)?;
            self.check_hold(group, *last, state.mark)?;
            let (position, chain_hash) = (state.mark, state.chain_hash);
            groups.insert(group, GroupAtCut { kind, position, chain_hash, idle_ms: 0 });
            last_requests.insert(group, state.last_request);
        }
        let core = &released[&CORE];
        let is_new = |group: &u32| !founded.contains_key(&GroupId(*group));
        if core.groups.iter().any(is_new) && !planted(Bug::CutGroupsUnchecked) {
            return Err(Error::Unavailable("a group was founded during the cut".to_owned()));
        }
        self.doublings = self.doublings.saturating_sub(1);
        Ok(TakenCut { feature_level: core.feature_level, groups, last_requests })
    }

    /// The time to wait after a failed attempt, so that commits are held for a small part of it.
    #[must_use]
    pub fn pause(&self) -> Duration {
        self.lapse() * 4
    }

    fn round_trip(&self) -> Duration {
        self.round_trips.iter().min().copied().unwrap_or_default()
    }

    fn longest_lapse(&self) -> Duration {
        HOLD_MAX.max(self.round_trip() * 4)
    }

    fn lapse(&self) -> Duration {
        ((HOLD_MIN + self.round_trip() * 2) * (1 << self.doublings)).min(self.longest_lapse())
    }

    async fn hold_all(
        &mut self,
        host: &dyn Host,
        attempt: u64,
        leaders: &[Leader],
    ) -> Result<BTreeMap<u32, Position>, Error> {
        let (lapse, sent, mut held) = (self.lapse(), host.now(), BTreeMap::new());
        let hold = |groups| Call::Hold { attempt, lapse, groups };
        for answer in call_all(host, leaders, &hold, CALL_TIMEOUT).await? {
            let Answer::Held(mut groups) = answer else { return Err(unexpected()) };
            held.append(&mut groups);
        }
        self.round_trips.push_front(host.now().since(sent));
        self.round_trips.truncate(ROUND_TRIPS_KEPT);
        Ok(held)
    }

    fn check_hold(&mut self, group: u32, last: Position, mark: Position) -> Result<(), Error> {
        if mark.term != last.term && !planted(Bug::CutTermUnchecked) {
            return Err(Error::Unavailable(format!(
                "group {group} had an election during the cut"
            )));
        }
        if mark.index > last.index && !planted(Bug::CutPastHold) {
            self.doublings += u32::from(self.lapse() < self.longest_lapse());
            return Err(Error::Unavailable("the nodes answer too slowly for a cut".to_owned()));
        }
        Ok(())
    }
}

async fn release_all(
    host: &dyn Host,
    attempt: u64,
    leaders: &[Leader],
) -> Result<BTreeMap<u32, Released>, Error> {
    let (release, mut released) = (|groups| Call::Release { attempt, groups }, BTreeMap::new());
    for answer in call_all(host, leaders, &release, DISK_TIMEOUT + CALL_TIMEOUT).await? {
        let Answer::Released(mut groups) = answer else { return Err(unexpected()) };
        released.append(&mut groups);
    }
    Ok(released)
}

/// Calls each leader once, for all of its groups.
async fn call_all(
    host: &dyn Host,
    leaders: &[Leader],
    for_groups: &(dyn Fn(Vec<u32>) -> Call + Sync),
    timeout: Duration,
) -> Result<Vec<Answer>, Error> {
    let mut calls = Vec::new();
    for leader in leaders {
        let asked = for_groups(leader.groups.clone());
        calls.push(async move { Ok(call(host, leader.member, &asked, timeout).await?.0) });
    }
    all(calls).await.into_iter().collect()
}

/// A leader's part in step 1.
pub(crate) async fn hold(
    host: &dyn Host,
    attempt: u64,
    lapse: Duration,
    groups: Vec<u32>,
) -> Result<Answer, Error> {
    let holds = groups.into_iter().map(|group| async move {
        match ask(host, group, CutAsk::Hold { attempt, lapse }, CALL_TIMEOUT).await? {
            CutReply::Held(last) => Ok((group, last.into())),
            _ => unreachable!("a hold is answered as one"),
        }
    });
    all(holds).await.into_iter().collect::<Result<_, Error>>().map(Answer::Held)
}

/// A leader's part in step 2.
pub(crate) async fn release(
    host: &dyn Host,
    attempt: u64,
    groups: Vec<u32>,
) -> Result<Answer, Error> {
    let releases = groups.into_iter().map(|group| async move {
        let reply = ask(host, group, CutAsk::Release { attempt }, DISK_TIMEOUT).await?;
        let CutReply::Released(state) = reply else { unreachable!("it is answered as one") };
        let released = Released {
            mark: state.position.into(),
            chain_hash: state.chain_hash,
            feature_level: state.feature_level,
            last_request: state.last_request,
            groups: state.groups.iter().map(|group| group.0).collect(),
        };
        Ok((group, released))
    });
    all(releases).await.into_iter().collect::<Result<_, Error>>().map(Answer::Released)
}
