//! What the connections of one front end share. They all run on its thread, so no lock here is
//! ever waited for. Not here: what those of the whole node share (`front_end`).

mod batch_queue;
mod reader_cache;
mod shared_barriers;
mod shared_slot_writes;
mod shared_writes;

use crate::front_end::Shared;
use node::NodeHandle;
use reader_cache::ReaderCache;
use shared_barriers::SharedBarriers;
use shared_slot_writes::SharedSlotWrites;
use shared_writes::SharedWrites;
use std::sync::Arc;
use tokio::task::JoinSet;

#[derive(Default)]
pub(crate) struct ThreadShare {
    pub(crate) readers: ReaderCache,
    pub(crate) barriers: SharedBarriers,
    pub(crate) writes: SharedWrites,
    pub(crate) slot_writes: SharedSlotWrites,
}

impl ThreadShare {
    /// Starts the tasks that serve it. They end when the set is dropped.
    pub(crate) fn start(self: &Arc<Self>, node: &NodeHandle, shared: &Arc<Shared>) -> JoinSet<()> {
        let parts = (node.clone(), Arc::clone(shared));
        let (mut tasks, of_writes) = (JoinSet::new(), parts.clone());
        if shared.slots.is_some() {
            let own = Arc::clone(self);
            tasks.spawn(shared.supervised(node, move |node, _| {
                let own = Arc::clone(&own);
                async move { own.slot_writes.serve(node).await }
            }));
            return tasks;
        }
        let send = move |takes_space, program| {
            let (node, shared) = of_writes.clone();
            async move { shared.group.run(&node, takes_space, program).await }
        };
        let barrier = move || {
            let (node, shared) = parts.clone();
            async move { shared.group.caught_up(&node).await }
        };
        let [one, two, three] = [self; 3].map(Arc::clone);
        tasks.spawn(shared.supervised(node, move |_, _| {
            let (own, send) = (Arc::clone(&one), send.clone());
            async move { own.writes.serve(send).await }
        }));
        tasks.spawn(shared.supervised(node, move |_, _| {
            let (own, barrier) = (Arc::clone(&two), barrier.clone());
            async move { own.barriers.serve(barrier).await }
        }));
        tasks.spawn(shared.supervised(node, move |_, _| {
            let own = Arc::clone(&three);
            async move { own.readers.expire().await }
        }));
        tasks
    }
}
