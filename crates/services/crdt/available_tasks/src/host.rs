//! `Host`: all that the tasks need from their member.

use crate::Reach;
use bytes::Bytes;
use clocks::{Monotonic, NodeId};
use crdt_available::Input;
use std::sync::Arc;
use std::time::Duration;
use store::Engine;
use tasks::Pending;
use tasks::join::first_of;

/// Where a keeper sends a reply.
type Reply<H, T> = <H as crdt_available::Host>::Reply<T>;

/// The time of a member.
pub trait Clock: Sync {
    fn now(&self) -> Monotonic;

    fn sleep(&self, length: Duration) -> Pending<()>;
}

/// The member that the tasks run at. Its clones share everything.
pub trait Host: Clock + Clone + Send + 'static {
    /// The host of the member's keeper.
    type KeeperHost: crdt_available::Host;

    fn member(&self) -> NodeId;

    /// All members that this one knows of.
    fn members(&self) -> Watched<Vec<NodeId>>;

    /// Counts what the keeper has published. 0 until it has opened its copy.
    fn version(&self) -> Watched<u64>;

    /// What the keeper has published.
    fn engine(&self) -> Arc<dyn Engine>;

    /// A random number of this process, which names its log to other members. Never 0.
    fn log(&self) -> u64;

    /// An answer to another member ends before the entry or record that exceeds this.
    fn answer_bytes(&self) -> usize {
        crdt_merging::limits::ANSWER_BYTES
    }

    fn reach(&self) -> &Reach;

    /// Runs a task that nothing waits for. It ends with the member's process.
    fn spawn(&self, task: Pending<()>);

    /// Asks another member. `None`: it was not reached, or has no answer.
    fn ask(&self, member: NodeId, question: Bytes) -> Pending<Option<Bytes>>;

    /// Passes an input to the keeper. Returns false if that has ended.
    fn send(&self, input: Input<Self::KeeperHost>) -> Pending<bool>;

    /// Passes an input to the keeper, and waits for its reply. `None`: it gives none.
    fn request<T: Send + 'static>(
        &self,
        input: impl FnOnce(Reply<Self::KeeperHost, T>) -> Input<Self::KeeperHost>,
    ) -> Pending<Option<T>>;

    /// A member as the log names it.
    fn title_of(&self, member: NodeId) -> String;
}

/// A value as it is now.
pub struct Watched<T> {
    pub value: T,
    /// Ends once the value may be another one.
    pub changed: Pending<()>,
}

/// What the future returns, if it does so in time.
pub(crate) async fn within<T>(
    clock: &impl Clock,
    length: Duration,
    future: impl Future<Output = T>,
) -> Option<T> {
    let too_late = clock.sleep(length);
    first_of(async { Some(future.await) }, async {
        too_late.await;
        None
    })
    .await
}

/// Waits until a watched value is as wanted.
pub(crate) async fn until<T>(watch: impl Fn() -> Watched<T>, is_wanted: impl Fn(&T) -> bool) {
    loop {
        let Watched { value, changed } = watch();
        if is_wanted(&value) {
            return;
        }
        changed.await;
    }
}
