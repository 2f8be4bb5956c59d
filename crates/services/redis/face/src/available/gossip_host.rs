//! The node as the host of gossip (`crdt_available_tasks`).

use super::keeper_thread::NodeHost;
use super::{Available, Input};
use bytes::Bytes;
use clocks::{Monotonic, NodeId};
use crdt_available_tasks::{Clock, Host, Reach, Reached, Watched};
use node::{NodeHandle, Pending, monotonic_now};
use std::sync::Arc;
use std::time::Duration;
use store::Engine;
use tokio::sync::{oneshot, watch};

#[derive(Clone)]
pub(super) struct GossipHost {
    pub(super) available: Arc<Available>,
    pub(super) node: NodeHandle,
}

/// Another member, as this one reaches it.
#[derive(Clone, Debug)]
pub(crate) struct OtherMember {
    pub(crate) name: String,
    pub(crate) is_up: bool,
    /// Time since its last answer; `None` if it has never answered.
    pub(crate) silence: Option<Duration>,
}

/// Runs until the node stops. Does nothing before the first database is declared.
pub(crate) async fn gossip(available: Arc<Available>, node: NodeHandle) {
    let mut members = node.members();
    let declared = members.wait_for(|_| available.is_any_declared()).await;
    drop(declared);
    let host = GossipHost { available, node };
    let mut urgent = host.available.urgent_waiting.lock().await;
    let asking_at_once = async {
        while let Some(question) = urgent.recv().await {
            host.spawn(Box::pin(crdt_available_tasks::ask_at_once(host.clone(), question)));
        }
    };
    tokio::select! {
        () = crdt_available_tasks::gossip(host.clone()) => {}
        () = asking_at_once => {}
        () = host.node.stopping() => {}
    }
}

impl Available {
    /// The other members, in clusters with available databases.
    pub(crate) fn other_members(&self, node: &NodeHandle) -> Vec<OtherMember> {
        let now = monotonic_now();
        let members = node.members();
        let listed = members.borrow();
        let known = listed.members.iter().filter_map(|listed| {
            let Reached { is_up, silence } = self.reach.of(listed.member.id, now)?;
            Some(OtherMember { name: listed.member.name.clone(), is_up, silence })
        });
        known.collect()
    }
}

impl Clock for GossipHost {
    fn now(&self) -> Monotonic {
        monotonic_now()
    }

    fn sleep(&self, length: Duration) -> Pending<()> {
        Box::pin(tokio::time::sleep(length))
    }
}

impl Host for GossipHost {
    type KeeperHost = NodeHost;

    fn member(&self) -> NodeId {
        self.node.member_id()
    }

    fn members(&self) -> Watched<Vec<NodeId>> {
        watched(self.node.members(), |list| list.members.iter().map(|one| one.member.id).collect())
    }

    fn version(&self) -> Watched<u64> {
        watched(self.available.version.subscribe(), |version| *version)
    }

    fn engine(&self) -> Arc<dyn Engine> {
        Arc::clone(self.node.own_engine())
    }

    fn log(&self) -> u64 {
        self.available.log
    }

    fn reach(&self) -> &Reach {
        &self.available.reach
    }

    fn spawn(&self, task: Pending<()>) {
        let node = self.node.clone();
        let task = async move {
            tokio::select! {
                () = task => {}
                () = node.stopping() => {}
            }
        };
        tasks::Host::spawn(&self.node, Box::pin(task));
    }

    fn ask(&self, member: NodeId, question: Bytes) -> Pending<Option<Bytes>> {
        let node = self.node.clone();
        Box::pin(async move { node.ask_member(member, question).await })
    }

    fn send(&self, input: Input) -> Pending<bool> {
        let available = Arc::clone(&self.available);
        Box::pin(async move { available.send(input).await })
    }

    fn request<T: Send + 'static>(
        &self,
        input: impl FnOnce(oneshot::Sender<T>) -> Input,
    ) -> Pending<Option<T>> {
        let (done, reply) = oneshot::channel();
        let sent = self.send(input(done));
        Box::pin(async move {
            sent.await.then_some(())?;
            reply.await.ok()
        })
    }

    fn title_of(&self, member: NodeId) -> String {
        self.node.title_of(member)
    }
}

fn watched<T: Send + Sync + 'static, V>(
    mut changes: watch::Receiver<T>,
    read: impl FnOnce(&T) -> V,
) -> Watched<V> {
    let value = read(&changes.borrow_and_update());
    let changed = async move {
        if changes.changed().await.is_err() {
            // The node is ending, and this task with it.
            std::future::pending::<()>().await;
        }
    };
    Watched { value, changed: Box::pin(changed) }
}
