//! Reach: which other members answer. A member that is late counts as down only if two others do
//! not reach it either (SWIM).

use crate::host::{Host, within};
use clocks::{Monotonic, NodeId};
use crdt_leaderless::{Answer, Arrivals, Question};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tasks::join;
use tokio::sync::oneshot;

/// Pause between two probes of a member.
const PAUSE: Duration = Duration::from_millis(250);
/// How long a member may take to answer.
const ANSWERED_WITHIN: Duration = Duration::from_millis(400);
/// How long others may take to reach it.
const OTHERS_WITHIN: Duration = Duration::from_millis(500);
/// Others that are asked before a member counts as down.
const ASKED: usize = 2;

/// The other members that gossip follows. The tasks of a process share it.
#[derive(Debug, Default)]
pub struct Reach(Mutex<BTreeMap<NodeId, Probed>>);

#[derive(Debug)]
struct Probed {
    followed_since: Monotonic,
    arrivals: Arrivals,
    is_down: bool,
}

/// Another member, as this one reaches it.
#[derive(Clone, Copy, Debug)]
pub struct Reached {
    pub is_up: bool,
    /// Time since its last answer; `None` if it has never answered.
    pub silence: Option<Duration>,
}

impl Reach {
    /// `None` if gossip does not follow the member.
    pub fn of(&self, member: NodeId, now: Monotonic) -> Option<Reached> {
        self.members().get(&member).map(|Probed { arrivals, is_down, .. }| {
            let silence = arrivals.silence(now);
            Reached { is_up: !is_down && silence.is_some(), silence }
        })
    }

    /// Time since a member's last answer, or since gossip began to follow one that has given none.
    pub fn silence(&self, member: NodeId, now: Monotonic) -> Option<Duration> {
        self.members().get(&member).map(|probed| {
            probed.arrivals.silence(now).unwrap_or_else(|| now.since(probed.followed_since))
        })
    }

    /// Returns whether the member is new.
    pub(crate) fn add(&self, member: NodeId, now: Monotonic) -> bool {
        let mut members = self.members();
        let is_new = !members.contains_key(&member);
        let new = || Probed { followed_since: now, arrivals: Arrivals::default(), is_down: false };
        members.entry(member).or_insert_with(new);
        is_new
    }

    pub(crate) fn forget(&self, member: NodeId) {
        self.members().remove(&member);
    }

    pub(crate) fn forget_all(&self) {
        self.members().clear();
    }

    /// A member has answered.
    pub(crate) fn heard(&self, member: NodeId, now: Monotonic) {
        if let Some(probed) = self.members().get_mut(&member) {
            probed.arrivals.heard(now, PAUSE + ANSWERED_WITHIN);
            probed.is_down = false;
        }
    }

    pub(crate) fn is_down(&self, member: NodeId) -> bool {
        self.members().get(&member).is_some_and(|probed| probed.is_down)
    }

    fn is_suspect(&self, member: NodeId, now: Monotonic) -> bool {
        self.members().get(&member).is_some_and(|probed| probed.arrivals.is_suspect(now))
    }

    /// Takes what others have said of a suspect. Returns whether it has gone down with that.
    fn judge(&self, member: NodeId, others_reach: bool, now: Monotonic) -> bool {
        self.members().get_mut(&member).is_some_and(|probed| {
            // It may have answered meanwhile.
            let is_down = !others_reach && probed.arrivals.is_suspect(now);
            !std::mem::replace(&mut probed.is_down, is_down) && is_down
        })
    }

    /// The members that are asked about a suspect.
    fn witnesses(&self, suspect: NodeId) -> Vec<NodeId> {
        let members = self.members();
        let up = members.iter().filter(|(other, probed)| **other != suspect && !probed.is_down);
        up.map(|(other, _)| *other).take(ASKED).collect()
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<NodeId, Probed>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Probes a member again and again.
pub(crate) async fn watch(host: &impl Host, member: NodeId) {
    let mut probing = begin_probe(host, member);
    loop {
        // A late answer counts as well: a member that was paused is up with its first one.
        let answer = within(host, ANSWERED_WITHIN, &mut probing).await;
        if answer != Some(Ok(true)) && host.reach().is_suspect(member, host.now()) {
            let others_reach = others_reach(host, member).await;
            if host.reach().judge(member, others_reach, host.now()) {
                let peer = host.title_of(member);
                tracing::info!(%peer, "it does not answer, and others do not reach it");
            }
        }
        host.sleep(PAUSE).await;
        if answer.is_some() {
            probing = begin_probe(host, member);
        }
    }
}

/// Tells whether the member has answered.
fn begin_probe(host: &impl Host, member: NodeId) -> oneshot::Receiver<bool> {
    let (tell, answers) = oneshot::channel();
    let own = host.clone();
    host.spawn(Box::pin(async move {
        let answers = probe(&own, member, member).await;
        if answers {
            own.reach().heard(member, own.now());
        }
        // The member may have left.
        let _ = tell.send(answers);
    }));
    answers
}

/// Has a member probe another one, or itself.
async fn probe(host: &impl Host, asked: NodeId, member: NodeId) -> bool {
    let answer = host.ask(asked, Question::Probe { member }.encode()).await;
    answer.and_then(|answer| Answer::decode(answer).ok()) == Some(Answer::Yes)
}

async fn others_reach(host: &impl Host, member: NodeId) -> bool {
    let mut asked = Vec::new();
    for other in host.reach().witnesses(member) {
        asked.push(within(host, OTHERS_WITHIN, probe(host, other, member)));
    }
    join::all(asked).await.contains(&Some(true))
}

/// Tells another member whether this one, or one that it asks about, is there.
pub(crate) async fn answer_probe(host: &impl Host, member: NodeId) -> Answer {
    let is_there = member == host.member()
        || within(host, ANSWERED_WITHIN, probe(host, member, member)).await == Some(true);
    if is_there { Answer::Yes } else { Answer::No }
}
