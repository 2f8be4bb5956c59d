//! What the connections of a node have in common.

use crate::calls::adds_work;
use crate::census::Censuses;
use crate::initial_setup::InitialSetup;
use crate::limits::{
    EARLY_INTERVAL, EARLY_TIME, LARGE_READS, LONG_READS, REMOTE_READS, SHORT_READ_FUEL,
};
use crate::login::Logins;
use crate::long_reads::LongReads;
use crate::refusals;
use bytes::Bytes;
use clocks::GroupId;
use node::{CallMeters, DecidedGroup, NodeHandle, wall_now};
use prost::Message;
use std::collections::HashMap;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use structures::frame::Stopped;
use structures::{Reader, frame};
use tokio::sync::{Notify, OnceCell, oneshot};
use tokio::time::Instant;
use tonic::Status;
use workflows::notices::NoticeBatch;
use workflows::{Answer, Ask, Call, Given};

pub(crate) struct Shared {
    pub(crate) group: DecidedGroup,
    /// This node's number since its start.
    pub(crate) face: u64,
    pub(crate) calls: Arc<CallMeters>,
    pub(crate) logins: Logins,
    pub(crate) censuses: Censuses,
    long_reads: LongReads,
    /// Workers do not wait behind lists.
    large_reads: LongReads,
    /// Reads of any size at a node without a copy, which wait for another member.
    remote_reads: LongReads,
    tickets: AtomicU64,
    waiting: Mutex<Waiting>,
    /// Somebody has begun to wait.
    pub(crate) look_again: Notify,
    pub(crate) initial_setup: InitialSetup,
    /// What `initial_setup` names is there.
    pub(crate) is_prepared: OnceCell<()>,
}

/// Clients that wait for events of the group.
#[derive(Default)]
struct Waiting {
    by_ticket: HashMap<u64, oneshot::Sender<Answer>>,
    /// The instance keys of those who are workers, by their tickets.
    instances: HashMap<u64, String>,
    /// For a run's events, with the number of those who wait.
    by_run: HashMap<u64, (usize, Arc<Notify>)>,
    /// Up to which decision the events are known.
    seen: u64,
    /// A worker has left while no leader answered. The group may still give it a task.
    has_strays: bool,
}

impl Waiting {
    /// Serves those whom the events name. Returns tasks for workers that have left meanwhile:
    /// others must get them.
    fn hear(&mut self, batch: NoticeBatch, face: u64) -> Vec<Given> {
        let is_first = self.seen == 0;
        self.seen = batch.seen.max(self.seen);
        let mut unclaimed = Vec::new();
        for notice in batch.notices {
            for served in notice.served.into_iter().filter(|served| served.face == face) {
                let answer = served.answer.unwrap_or_default();
                let unheard = match self.by_ticket.remove(&served.ticket) {
                    Some(client) => client.send(answer).err(),
                    None => Some(answer),
                };
                unclaimed.extend(unheard.into_iter().flat_map(|answer| answer.given));
            }
            for ended in &notice.ended_workers {
                // Their senders are dropped, so they ask again.
                self.by_ticket.retain(|ticket, _| self.instances.get(ticket) != Some(ended));
            }
            for run in notice.changed {
                if let Some((_, changed)) = self.by_run.get(&run) {
                    changed.notify_waiters();
                }
            }
        }
        if batch.missed && !is_first {
            // Those whose senders are dropped ask again.
            self.by_ticket.clear();
            self.by_run.values().for_each(|(_, changed)| changed.notify_waiters());
        }
        unclaimed
    }
}

/// A client's place. Dropping it gives it up.
pub(crate) struct Ticket {
    shared: Arc<Shared>,
    pub(crate) number: u64,
    pub(crate) served: oneshot::Receiver<Answer>,
}

impl Ticket {
    /// Gives the place up, and returns the task that has come for it.
    pub(crate) fn give_up(&mut self) -> Option<Given> {
        // From here on, nothing more comes.
        self.shared.waiting().by_ticket.remove(&self.number);
        self.served.try_recv().ok()?.given.into_iter().next()
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut waiting = self.shared.waiting();
        waiting.by_ticket.remove(&self.number);
        waiting.instances.remove(&self.number);
    }
}

/// Somebody who waits for events of a run.
pub(crate) struct Follower {
    shared: Arc<Shared>,
    run: u64,
    pub(crate) changed: Arc<Notify>,
}

impl Drop for Follower {
    fn drop(&mut self) {
        let mut waiting = self.shared.waiting();
        if let Some((count, _)) = waiting.by_run.get_mut(&self.run) {
            *count -= 1;
            if *count == 0 {
                waiting.by_run.remove(&self.run);
            }
        }
    }
}

impl Shared {
    pub(crate) fn new(calls: CallMeters, initial_setup: InitialSetup) -> Shared {
        Shared {
            group: DecidedGroup::new(workflows::CODE, workflows::FEATURE_LEVEL),
            // Random, so that nobody is served who waited before a restart.
            face: RandomState::new().build_hasher().finish() | 1,
            calls: Arc::new(calls),
            logins: Logins::default(),
            censuses: Censuses::default(),
            long_reads: LongReads::new(LONG_READS),
            large_reads: LongReads::new(LARGE_READS),
            remote_reads: LongReads::new(REMOTE_READS),
            tickets: AtomicU64::new(1),
            waiting: Mutex::default(),
            look_again: Notify::new(),
            initial_setup,
            is_prepared: OnceCell::new(),
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether workers wait here, and whether there is another reason to follow the events.
    pub(crate) fn is_awaited(&self) -> (bool, bool) {
        let waiting = self.waiting();
        (!waiting.by_ticket.is_empty(), !waiting.by_run.is_empty() || waiting.has_strays)
    }

    /// A worker leaves, and the group may not know it.
    pub(crate) fn expect_strays(&self) {
        self.waiting().has_strays = true;
    }

    pub(crate) fn ticket(self: &Arc<Self>) -> Ticket {
        let number = self.tickets.fetch_add(1, Ordering::Relaxed);
        let (sender, served) = oneshot::channel();
        self.waiting().by_ticket.insert(number, sender);
        self.look_again.notify_one();
        Ticket { shared: Arc::clone(self), number, served }
    }

    /// A ticket for a poll, which asks again when the worker with this instance key ends.
    pub(crate) fn ticket_of_worker(self: &Arc<Self>, instance: &str) -> Ticket {
        let ticket = self.ticket();
        if !instance.is_empty() {
            self.waiting().instances.insert(ticket.number, instance.to_owned());
        }
        ticket
    }

    pub(crate) fn follow(self: &Arc<Self>, run: u64) -> Follower {
        let mut waiting = self.waiting();
        let (count, changed) = waiting.by_run.entry(run).or_default();
        *count += 1;
        let changed = Arc::clone(changed);
        drop(waiting);
        self.look_again.notify_one();
        Follower { shared: Arc::clone(self), run, changed }
    }

    /// Serves those who wait with what this node has applied. After a gap, all ask again. Returns
    /// tasks of workers that have left: see [`crate::polls::pass_on`].
    pub(crate) fn deliver(&self, reader: &Reader) -> Result<Vec<Given>, store::StoreFailure> {
        let mut waiting = self.waiting();
        let batch = workflows::notices::since(reader, waiting.seen)?;
        Ok(waiting.hear(batch, self.face))
    }

    /// Says who asks, and what time it is here.
    fn signed(&self, node: &NodeHandle, ask: Ask) -> Ask {
        // The clock is read after the term.
        let term = self.group.known(node).map_or(0, |group| node.term(group).0);
        // Without a copy of the group, this node does not know the term. If the call waits for a
        // new leader then, the time would be an old one.
        let wall_ms = if term == 0 { 0 } else { wall_now().0 };
        let (member, cluster) = (node.member_id().0, node.cluster_id());
        let seen = self.waiting().seen;
        Ask { term, member, face: self.face, wall_ms, cluster, seen, ..ask }
    }

    /// Has the leader decide a call.
    pub(crate) async fn ask(
        &self,
        node: &NodeHandle,
        call: Call,
        message: Bytes,
        more: Ask,
    ) -> Result<Answer, Status> {
        let takes_space = adds_work(call) || call == Call::WorkerHeartbeats;
        let ask = Ask { call: call as i32, message, ..more };
        let give_up = Instant::now() + EARLY_TIME;
        loop {
            let body = self.signed(node, ask.clone()).encode_to_vec().into();
            let answer = self.group.run(node, takes_space, body).await;
            let answer = answer.map_err(|error| refusals::of_request(&error))?;
            let answer = Answer::decode(answer);
            let answer =
                answer.map_err(|error| Status::internal(format!("the answer: {error}")))?;
            if answer.code == 0 {
                return Ok(answer);
            }
            if !answer.is_too_early || Instant::now() >= give_up {
                return Err(refusals::status(answer.code, answer.text, answer.detail));
            }
            // The group may be new, and this member has not reported yet.
            self.look_again.notify_waiters();
            tokio::time::sleep(EARLY_INTERVAL).await;
        }
    }

    /// The group, once this node has all that was acknowledged before the call.
    async fn caught_up(&self, node: &NodeHandle) -> Result<GroupId, Status> {
        self.group.caught_up(node).await.map_err(|error| refusals::of_request(&error))
    }

    /// Reads the state with everything that was acknowledged before the call.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        node: &NodeHandle,
        read: impl Read<T>,
    ) -> Result<T, Status> {
        self.read_in(node, self.caught_up(node).await?, read).await
    }

    /// Reads the state with what this node has heard of: events, and the answers to its own
    /// requests. That costs no question to the leader.
    pub(crate) async fn read_heard<T: Send + 'static>(
        &self,
        node: &NodeHandle,
        read: impl Read<T>,
    ) -> Result<T, Status> {
        match self.group.known(node) {
            Some(group) if node.engine().holds(group) => self.read_in(node, group, read).await,
            // The next member whose copy is read may be behind the last one.
            _ => self.read(node, read).await,
        }
    }

    /// Most reads are short. One that turns out not to be begins again, apart from other clients.
    async fn read_in<T: Send + 'static>(
        &self,
        node: &NodeHandle,
        group: GroupId,
        read: impl Read<T>,
    ) -> Result<T, Status> {
        if !node.engine().holds(group) {
            return apart(&self.remote_reads, node, group, move |reader, _| read(reader)).await;
        }
        let short = node.read_budget().run(|| {
            frame::charge(frame::fuel_left() - SHORT_READ_FUEL).map_err(refusals::of_frame)?;
            read(&opened(node, group)?)
        });
        match short {
            Err(Stopped::Fuel) => {
                apart(&self.large_reads, node, group, move |reader, _| read(reader)).await
            }
            ended => ended.map_err(refusals::of_frame)?,
        }
    }

    /// Reads what this node has applied, apart from other clients. That needs no leader.
    pub(crate) async fn read_applied<T: Send + 'static>(
        &self,
        node: &NodeHandle,
        group: GroupId,
        read: impl FnOnce(&Reader) -> Result<T, Status> + Send + 'static,
    ) -> Result<T, Status> {
        apart(&self.long_reads, node, group, move |reader, _| read(reader)).await
    }

    /// Reads what may take long, apart from other clients. It can ask whether its client still
    /// waits.
    pub(crate) async fn read_apart(
        &self,
        node: &NodeHandle,
        read: impl FnOnce(&Reader, &dyn Fn() -> bool) -> Result<Bytes, Status> + Send + 'static,
    ) -> Result<Bytes, Status> {
        apart(&self.long_reads, node, self.caught_up(node).await?, read).await
    }
}

/// A read of the group's state. It runs in a frame, and may have to run twice.
pub(crate) trait Read<T>: Fn(&Reader) -> Result<T, Status> + Send + 'static {}

impl<T, F: Fn(&Reader) -> Result<T, Status> + Send + 'static> Read<T> for F {}

async fn apart<T: Send + 'static>(
    threads: &LongReads,
    node: &NodeHandle,
    group: GroupId,
    read: impl FnOnce(&Reader, &dyn Fn() -> bool) -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    let node = node.clone();
    let ran = threads.run(move |has_left| {
        let mut budget = node.read_budget().until(Arc::clone(&has_left));
        budget.run(|| read(&opened(&node, group)?, &|| !has_left.load(Ordering::Relaxed)))
    });
    ran.await?.map_err(refusals::of_frame)?
}

fn opened(node: &NodeHandle, group: GroupId) -> Result<Reader, Status> {
    let reader = Reader::open(node.engine(), group);
    reader.map_err(|failure| Status::unavailable(failure.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use workflows::{Notice, Served};

    /// A task for the client with this ticket.
    fn told(ticket: u64) -> Notice {
        let given = vec![Given { run: ticket, ..Given::default() }];
        let answer = Some(Answer { given, ..Answer::default() });
        Notice { served: vec![Served { face: 7, ticket, answer }], ..Notice::default() }
    }

    #[test]
    fn a_task_for_a_worker_that_has_left_goes_to_others() {
        let mut waiting = Waiting::default();
        let (sender, mut here) = oneshot::channel();
        waiting.by_ticket.insert(1, sender);
        let (sender, left) = oneshot::channel();
        waiting.by_ticket.insert(2, sender);
        drop(left);
        let notices = vec![told(1), told(2), told(3)];
        let unclaimed = waiting.hear(NoticeBatch { seen: 5, missed: false, notices }, 7);
        assert_eq!(here.try_recv().map(|answer| answer.given[0].run), Ok(1));
        assert_eq!(unclaimed.iter().map(|given| given.run).collect::<Vec<_>>(), [2, 3]);
    }

    #[test]
    fn the_polls_of_a_worker_that_ends_ask_again_and_others_wait() {
        let mut waiting = Waiting::default();
        let [mut ending, mut other] = [(1, "a"), (2, "b")].map(|(ticket, instance)| {
            let (sender, served) = oneshot::channel();
            waiting.by_ticket.insert(ticket, sender);
            waiting.instances.insert(ticket, instance.to_owned());
            served
        });
        let notices = vec![Notice { ended_workers: vec!["a".to_owned()], ..Notice::default() }];
        waiting.hear(NoticeBatch { seen: 5, missed: false, notices }, 7);
        assert_eq!(ending.try_recv(), Err(oneshot::error::TryRecvError::Closed));
        assert_eq!(other.try_recv(), Err(oneshot::error::TryRecvError::Empty));
    }

    #[test]
    fn after_a_gap_workers_get_what_is_known_and_ask_again() {
        let mut waiting = Waiting { seen: 1, ..Waiting::default() };
        let [mut given, mut other] = [1, 2].map(|ticket| {
            let (sender, served) = oneshot::channel();
            waiting.by_ticket.insert(ticket, sender);
            served
        });
        let unclaimed =
            waiting.hear(NoticeBatch { seen: 9, missed: true, notices: vec![told(1)] }, 7);
        assert_eq!(unclaimed, []);
        assert_eq!(given.try_recv().map(|answer| answer.given.len()), Ok(1));
        assert_eq!(other.try_recv(), Err(oneshot::error::TryRecvError::Closed));
    }
}
