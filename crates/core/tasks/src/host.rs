//! `Host`: the only way for a task to wait, and what it can learn at once.

use crate::join::first_of;
use crate::limits::{CLUSTER_TIMEOUT, OPENING_INTERVAL};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, Monotonic, NodeId, Term};
use replica::{Ask, Reply, RequestError};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use store::{Caller, Engine, Proposal, Refusal, StoreFailure, TypedCommand};

/// Something that a task waits for. Dropping it is always safe.
pub type Pending<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Work that keeps its thread for long.
pub type Job = Box<dyn FnOnce() + Send>;

/// A host that tasks share.
pub type SharedHost = Arc<dyn Host>;

/// A request to a group.
#[derive(Debug)]
pub struct Asked {
    pub group: GroupId,
    pub caller: Option<Caller>,
    pub ask: Ask,
    /// It is answered by then.
    pub deadline: Monotonic,
}

/// The member that a task runs at.
pub trait Host: Send + Sync {
    /// Writes, read barriers and the like.
    fn ask(&self, asked: Asked) -> Pending<Result<Reply, RequestError>>;

    /// Waits until this member has applied an entry of the group after this one. Where it has no
    /// copy of the group, that may take for ever.
    fn applied_beyond(&self, group: GroupId, index: LogIndex) -> Pending<()>;

    /// Suspends a task that has no work until the group changes. It returns at the latest `slack`
    /// after [`Host::applied_beyond`] would. Like a wait for a condition variable, it may return
    /// early, even at once, so the caller's loop needs a pause too.
    fn idle(&self, _group: GroupId, _index: LogIndex, _slack: Duration) -> Pending<()> {
        Box::pin(std::future::ready(()))
    }

    fn sleep(&self, until: Monotonic) -> Pending<()>;

    /// Runs a job where no client waits for its end.
    fn work(&self, job: Job) -> Pending<()>;

    /// Runs a task that nothing waits for. It ends with the member's process.
    fn spawn(&self, task: Pending<()>);

    /// The state of every group. That of groups without a copy here is read at another member,
    /// which can take a while and fail.
    fn engine(&self) -> Arc<dyn Engine>;

    /// What a reader that is opened now sees of a group at least. It includes all that the answers
    /// to this member's writes and read barriers have promised.
    fn visible(&self, group: GroupId) -> LogIndex;

    /// The term in which this member leads the group, as far as it knows.
    fn leads(&self, group: GroupId) -> Option<Term>;

    /// This member. Zero: members cannot call each other, and sessions lock and notify nothing.
    fn member(&self) -> NodeId {
        NodeId(0)
    }

    /// The leader of a group that this member knows; it may be this one. `None` also where members
    /// cannot call each other.
    fn leader(&self, _group: GroupId) -> Option<NodeId> {
        None
    }

    /// Calls the tasks of a member. `None`: it was not reached, which can take a while.
    fn call(&self, _member: NodeId, _content: Bytes) -> Pending<Option<Bytes>> {
        Box::pin(std::future::ready(None))
    }

    fn now(&self) -> Monotonic;

    /// Milliseconds since 1970, by a clock that people set.
    fn wall_ms(&self) -> i64;

    /// Different at each call, and at each member.
    fn random(&self) -> u128;
}

/// A host for requests on the way of each client's call. [`Host::ask`] allocates its future; a node
/// implements this trait without that.
pub trait DirectHost: Sync {
    /// Like [`Host::ask`], without a caller.
    fn request(
        &self,
        group: GroupId,
        ask: Ask,
        timeout: Duration,
    ) -> impl Future<Output = Result<Reply, RequestError>> + Send;

    fn as_host(&self) -> &dyn Host;
}

impl DirectHost for dyn Host + '_ {
    fn request(
        &self,
        group: GroupId,
        ask: Ask,
        timeout: Duration,
    ) -> impl Future<Output = Result<Reply, RequestError>> + Send {
        self.ask(Asked { group, caller: None, ask, deadline: self.now().after(timeout) })
    }

    fn as_host(&self) -> &dyn Host {
        self
    }
}

impl dyn Host + '_ {
    /// Replicates a command, and returns once this member has applied it. A later read here sees
    /// its effect. If the member's session with the group has expired, nothing was applied, and the
    /// command is sent in a new one.
    ///
    /// # Errors
    /// After `TimedOut`, `OutcomeUnknown` and `Stopping` the command may still be applied.
    pub async fn write<C: TypedCommand>(
        &self,
        group: GroupId,
        command: C,
    ) -> Result<C::Answer, RequestError> {
        self.write_within::<C>(None, group, command.into(), CLUSTER_TIMEOUT).await
    }

    /// Like [`write`](#method.write), for a command of the type `C`, on behalf of a caller.
    pub async fn write_within<C: TypedCommand>(
        &self,
        caller: Option<Caller>,
        group: GroupId,
        command: Proposal,
        timeout: Duration,
    ) -> Result<C::Answer, RequestError> {
        let send = || {
            let (caller, ask) = (caller.clone(), Ask::Write(command.clone()));
            self.ask(Asked { group, caller, ask, deadline: self.now().after(timeout) })
        };
        let mut answer = send().await;
        if let Err(RequestError::Refused(Refusal::SESSION_EXPIRED)) = answer {
            answer = send().await;
        }
        match answer? {
            Reply::Written(answer) => Ok(answer.unpack().expect("its state machine answers it")),
            _ => unreachable!("a write is answered as one"),
        }
    }

    /// Returns once this member has applied what the group had committed at the call.
    ///
    /// # Errors
    /// Too few members of the group answer.
    pub async fn barrier(&self, group: GroupId) -> Result<(), RequestError> {
        self.barrier_within(group, CLUSTER_TIMEOUT).await
    }

    pub async fn barrier_within(
        &self,
        group: GroupId,
        timeout: Duration,
    ) -> Result<(), RequestError> {
        let deadline = self.now().after(timeout);
        loop {
            let asked = Asked { group, caller: None, ask: Ask::ReadBarrier, deadline };
            match self.ask(asked).await {
                Ok(_) => return Ok(()),
                // The group is new, and this member opens it just now.
                Err(RequestError::Refused(Refusal::WRONG_GROUP)) if self.now() < deadline => {
                    self.pause(OPENING_INTERVAL).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    pub async fn pause(&self, length: Duration) {
        self.sleep(self.now().after(length)).await;
    }

    /// What the future returns, if it does so in time.
    pub async fn within<T>(&self, length: Duration, future: impl Future<Output = T>) -> Option<T> {
        let too_late = self.sleep(self.now().after(length));
        first_of(async { Some(future.await) }, async {
            too_late.await;
            None
        })
        .await
    }

    /// Reads much, or at another member. `None`: the member stops.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Arc<dyn Engine>) -> T + Send + 'static,
    ) -> Option<T> {
        let found = Arc::new(Mutex::new(None));
        let (engine, told) = (self.engine(), Arc::clone(&found));
        self.work(Box::new(move || {
            let result = read(&engine);
            *told.lock().unwrap_or_else(PoisonError::into_inner) = Some(result);
        }))
        .await;
        found.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// What the consistent core says as of now.
    pub fn cluster(&self) -> Result<cluster::Reader, StoreFailure> {
        cluster::Reader::open(&self.engine())
    }
}
