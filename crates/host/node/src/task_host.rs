//! Task Host: lets tasks (`tasks`) wait through this node. Answers come through the mailbox of the
//! handle's runtime, which must be the one that runs the task.

use crate::runtime::supervisor;
use crate::{NodeHandle, monotonic_now, wall_now};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, Monotonic, NodeId, Term};
use replica::{Ask, Reply, RequestError};
use ring::rand::{SecureRandom, SystemRandom};
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, EngineError, StoreFailure};
use tasks::{Asked, DirectHost, Host, Job, Pending, SharedHost};

/// An idle task runs at least this often, in case a failed read has hidden its work.
const IDLE_MAX: Duration = Duration::from_secs(5);

/// Answers a call of another member, through the host that it gets.
pub(crate) type Answering = Box<dyn Fn(SharedHost, Bytes) -> Pending<Option<Bytes>> + Send + Sync>;

pub(crate) type LastWork = Box<dyn Fn(SharedHost) -> Pending<()> + Send + Sync>;

/// The kinds of calls between members. Each has a handler of its own.
///
/// A call begins with the number of its kind. Calls of tasks are older than the kinds: they have no
/// number, and their own first byte stays below 128.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum CallKind {
    /// A question of the console.
    Report = 128,
    /// A step of finalizing an upgrade.
    Upgrade = 129,
    /// What a group stores.
    Usage = 130,
    /// A step of a cut or of the archive.
    Backup = archive::CALL,
    /// What the machine's wall clock shows.
    Clock = 135,
    /// From a service to the same service of another member.
    Service = 136,
}

impl NodeHandle {
    /// Sets the handler for the calls of members' tasks, this one's included. There is one for each
    /// node.
    pub fn answer_calls(
        &self,
        answering: impl Fn(SharedHost, Bytes) -> Pending<Option<Bytes>> + Send + Sync + 'static,
    ) {
        let _ = self.shared.answering.set(Box::new(answering));
    }

    /// Sets what this member does before it stops in good order, while it still leads its groups.
    /// There is one such task for each node.
    pub fn before_stop(&self, work: impl Fn(SharedHost) -> Pending<()> + Send + Sync + 'static) {
        let _ = self.shared.last_work.set(Box::new(work));
    }

    /// Runs that task for so long at most.
    pub(crate) async fn do_last_work(&self, timeout: Duration) {
        if let Some(work) = self.shared.last_work.get() {
            let _ = tokio::time::timeout(timeout, work(Arc::new(self.clone()))).await;
        }
    }

    /// Reads a group: at once, or on another thread if that has to wait for another member.
    ///
    /// # Errors
    /// That of the read, or the node stops.
    pub async fn read_group<T: Send + 'static>(
        &self,
        group: GroupId,
        read: impl FnOnce() -> Result<T, StoreFailure> + Send + 'static,
    ) -> Result<T, StoreFailure> {
        if NodeHandle::engine(self).holds(group) {
            return read();
        }
        let found = tokio::task::spawn_blocking(read).await;
        found.unwrap_or_else(|error| Err(EngineError(error.to_string()).into()))
    }

    /// Begins to answer a call.
    pub(crate) fn called(&self, content: Bytes) -> Pending<Option<Bytes>> {
        match (content.split_first(), self.shared.answering.get()) {
            (Some((kind, rest)), _) if *kind == CallKind::Report as u8 => self.on_report_call(rest),
            (Some((kind, rest)), _) if *kind == CallKind::Upgrade as u8 => {
                self.on_upgrade_call(rest)
            }
            (Some((kind, rest)), _) if *kind == CallKind::Usage as u8 => {
                Box::pin(std::future::ready(self.on_usage_call(rest)))
            }
            (Some((kind, _)), _) if *kind == CallKind::Clock as u8 => {
                Box::pin(std::future::ready(Some(self.on_clock_call())))
            }
            (Some((kind, _)), _) if *kind == CallKind::Backup as u8 => {
                archive::answer(Arc::new(self.clone()), self.shared.archiver.clone(), content)
            }
            (Some((kind, _)), _) if *kind == CallKind::Service as u8 => {
                let answering = self.on_service_call(&content.slice(1..));
                answering.unwrap_or_else(|| Box::pin(async { None }))
            }
            (_, Some(answering)) => {
                self.shared.copies.answer_aside(answering(Arc::new(self.clone()), content))
            }
            (_, None) => Box::pin(async { None }),
        }
    }

    /// Calls [`crate::Service::on_call`] of the service with this name at a member, from feature
    /// level 8 on. `None`: the member was not reached, or has no answer.
    pub fn call_service(&self, name: &str, member: NodeId, call: &[u8]) -> Pending<Option<Bytes>> {
        self.call_as(CallKind::Service, member, &[name.as_bytes(), &[0], call].concat())
    }

    fn on_service_call(&self, call: &Bytes) -> Option<Pending<Option<Bytes>>> {
        let end = call.iter().position(|byte| *byte == 0)?;
        let service =
            self.shared.services.iter().find(|one| *one.name.as_bytes() == call[..end])?;
        Some(service.on_call.as_ref()?(call.slice(end + 1..)))
    }

    /// Calls a member's handler of this kind. `None`: it was not reached, or has no such handler.
    pub(crate) fn call_as(
        &self,
        kind: CallKind,
        member: NodeId,
        content: &[u8],
    ) -> Pending<Option<Bytes>> {
        self.call(member, [&[kind as u8][..], content].concat().into())
    }
}

impl Host for NodeHandle {
    fn ask(&self, Asked { group, caller, ask, deadline }: Asked) -> Pending<Asks> {
        if self.is_ready(group, &ask) {
            return Box::pin(std::future::ready(Ok(Reply::ReadReady)));
        }
        let node = self.clone();
        Box::pin(async move {
            match ask {
                Ask::Write(command) => {
                    let answer = node.propose(caller, group, command, deadline).await;
                    answer.map(Reply::Written)
                }
                ask => node.ask(caller, group, ask, 0, deadline.since(monotonic_now())).await,
            }
        })
    }

    fn applied_beyond(&self, group: GroupId, index: LogIndex) -> Pending<()> {
        let node = self.clone();
        Box::pin(async move { node.applied_beyond(group, index).await })
    }

    fn idle(&self, group: GroupId, index: LogIndex, slack: Duration) -> Pending<()> {
        let node = self.clone();
        Box::pin(async move {
            if !slack.is_zero() {
                tokio::time::sleep(slack).await;
            }
            let _ = tokio::time::timeout(IDLE_MAX, node.applied_beyond(group, index)).await;
        })
    }

    fn sleep(&self, until: Monotonic) -> Pending<()> {
        Box::pin(tokio::time::sleep(until.since(monotonic_now())))
    }

    fn work(&self, job: Job) -> Pending<()> {
        let working = tokio::task::spawn_blocking(job);
        // After a panic, a task without a supervisor sees that there is no result.
        Box::pin(async move { working.await.unwrap_or_else(supervisor::resume_panic) })
    }

    fn spawn(&self, task: Pending<()>) {
        supervisor::spawn(task);
    }

    fn engine(&self) -> Arc<dyn Engine> {
        Arc::clone(NodeHandle::engine(self))
    }

    fn visible(&self, group: GroupId) -> LogIndex {
        self.told_index(group).unwrap_or_else(|| self.applied(group))
    }

    fn leads(&self, group: GroupId) -> Option<Term> {
        self.led_term(group)
    }

    fn member(&self) -> NodeId {
        self.member_id()
    }

    fn leader(&self, group: GroupId) -> Option<NodeId> {
        NodeHandle::leader(self, group)
    }

    fn call(&self, member: NodeId, content: Bytes) -> Pending<Option<Bytes>> {
        if member == self.member_id() {
            return self.called(content);
        }
        let node = self.clone();
        Box::pin(async move { node.shared.copies.call(member, content).await })
    }

    fn now(&self) -> Monotonic {
        monotonic_now()
    }

    fn wall_ms(&self) -> i64 {
        i64::try_from(wall_now().0).unwrap_or(i64::MAX)
    }

    fn random(&self) -> u128 {
        let mut bytes = [0; 16];
        SystemRandom::new().fill(&mut bytes).expect("the system has random numbers");
        u128::from_be_bytes(bytes)
    }
}

impl DirectHost for NodeHandle {
    async fn request(&self, group: GroupId, ask: Ask, timeout: Duration) -> Asks {
        if self.is_ready(group, &ask) {
            return Ok(Reply::ReadReady);
        }
        // Boxed, so that a read at the leader has no large future to copy.
        match ask {
            Ask::Write(command) => {
                let deadline = monotonic_now().after(timeout);
                Box::pin(self.propose(None, group, command, deadline)).await.map(Reply::Written)
            }
            ask => Box::pin(NodeHandle::ask(self, None, group, ask, 0, timeout)).await,
        }
    }

    fn as_host(&self) -> &dyn Host {
        self
    }
}

type Asks = Result<Reply, RequestError>;
