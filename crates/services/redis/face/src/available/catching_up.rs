//! Before a backup or a report, this member gets what the others have acknowledged alone.

use super::Available;
use crdt_leaderless::{Answer, Question, ReadUpTo, Vector};
use crdt_merging::Reader;
use diagnosis::AvailableReport;
use node::{MemberList, NodeHandle, monotonic_now};
use std::time::{Duration, Instant};
use store::StoreFailure;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// How long it may take to get more. A member that has just joined copies for a while.
const GATHERED_WITHIN: Duration = Duration::from_secs(10);
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

impl Available {
    /// Waits until this member has all changes of available databases that the others had before
    /// the call. Members that do not answer within `max_wait` are left out. Returns whether that
    /// happened in time.
    ///
    /// # Errors
    /// If the engine fails.
    pub(super) async fn gather_changes(
        &self,
        node: &NodeHandle,
        max_wait: Duration,
    ) -> Result<bool, StoreFailure> {
        if !self.is_any_declared() {
            return Ok(true);
        }
        let changes = self.acknowledged(node, max_wait).await?;
        let (mut version, mut since) = (0, Instant::now());
        while since.elapsed() < GATHERED_WITHIN {
            if self.merged(node).await?.is_some_and(|has| has.covers(&changes)) {
                return Ok(true);
            }
            // Clients change nothing before it has a copy, so this is the copy.
            let current = *self.version.borrow();
            if current != version && !Reader::open(node.own_engine(), monotonic_now())?.is_ready {
                (version, since) = (current, Instant::now());
            }
            sleep(LOOK_INTERVAL).await;
        }
        Ok(false)
    }

    /// This member's copy, after it had some time to catch up. `None` if there is no database.
    pub(super) async fn report_copy(
        &self,
        node: &NodeHandle,
        within: Duration,
    ) -> Option<AvailableReport> {
        let members_needed = members_needed(&node.members().borrow())?;
        // A node whose engine fails stops by itself.
        let has = self.merged(node).await.ok().flatten().unwrap_or_default();
        let catching_up = async {
            let changes = self.acknowledged(node, within / 2).await?;
            while !self.merged(node).await?.is_some_and(|has| has.covers(&changes)) {
                sleep(LOOK_INTERVAL).await;
            }
            Ok::<(), StoreFailure>(())
        };
        let is_caught_up = matches!(timeout(within, catching_up).await, Ok(Ok(())));
        let changes = has.dots().map(|dot| (format!("{:x}", dot.origin.0), dot.number)).collect();
        Some(AvailableReport { changes, is_caught_up, members_needed })
    }

    /// What this member has. `None` while it opens, copies or compares its keys.
    async fn merged(&self, node: &NodeHandle) -> Result<Option<Vector>, StoreFailure> {
        let is_open = self.is_open().await;
        let backup = crdt_merging::Backup::open(node.own_engine())?.filter(|_| is_open);
        backup.map_or(Ok(None), |backup| backup.has())
    }

    /// What the other members have.
    async fn acknowledged(
        &self,
        node: &NodeHandle,
        max_wait: Duration,
    ) -> Result<Vector, StoreFailure> {
        let has = self.merged(node).await?.unwrap_or_default();
        let mut asking = JoinSet::new();
        for member in node.other_member_ids() {
            // It answers at once, since it is asked for the first time.
            let question = Question::Changes { read: ReadUpTo::default(), has: has.clone() };
            let question = question.encode();
            let node = node.clone();
            asking.spawn(async move {
                let answer = timeout(max_wait, node.ask_member(member, question)).await;
                match Answer::decode(answer.ok()??).ok()? {
                    Answer::Changes { has, .. } | Answer::Trimmed { has, .. } => Some(has),
                    Answer::State { .. } | Answer::NotReady | Answer::Yes | Answer::No => None,
                }
            });
        }
        let mut changes = Vector::default();
        asking.join_all().await.iter().flatten().for_each(|has| changes.join(has));
        Ok(changes)
    }
}

/// The most members that a command needs. A view of a region counts like one of the cluster.
fn members_needed(list: &MemberList) -> Option<usize> {
    let voters = list.members.iter().filter(|member| !member.learner).count();
    let needed = list.available.values().map(|known| match known.view {
        Some(view) if view.needs_all() => voters,
        Some(_) => voters / 2 + 1,
        None if known.copies == cluster::ALL_COPIES => voters,
        None => usize::from(known.copies),
    });
    needed.max()
}
