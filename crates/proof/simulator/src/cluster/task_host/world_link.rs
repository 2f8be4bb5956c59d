//! World Link: lets a task wait for something outside its process, such as an object store.

use crate::cluster::network::Slot;
use crate::cluster::world::World;
use std::sync::{Arc, Mutex, PoisonError};
use tasks::Pending;
use tokio::sync::oneshot;

type Operation = Box<dyn FnOnce(&mut World, Slot) + Send>;

/// The operations that the tasks of a process have begun.
#[derive(Clone, Default)]
pub(crate) struct WorldLink(Arc<Mutex<Vec<Operation>>>);

/// Where the result of an operation goes.
pub(crate) struct Responder<T> {
    pub(crate) slot: Slot,
    life: u64,
    sender: oneshot::Sender<T>,
}

impl WorldLink {
    /// Runs `operation` as soon as the task waits, whether or not it waits for this.
    pub(crate) fn begin<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&mut World, Responder<T>) + Send + 'static,
    ) -> Pending<T> {
        let (sender, result) = oneshot::channel();
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(Box::new(|world, slot| {
            let life = world.nodes[slot].life;
            operation(world, Responder { slot, life, sender });
        }));
        Box::pin(async { result.await.expect("a process that runs gets its results") })
    }
}

impl<T: 'static> Responder<T> {
    /// Ends the wait after so many nanoseconds, unless the process has ended.
    pub(crate) fn respond(self, world: &mut World, delay: u64, result: T) {
        let Responder { slot, life, sender } = self;
        if world.nodes[slot].life == life {
            world.in_process(slot, delay, move |world| {
                drop(sender.send(result));
                world.schedule_woken(slot);
            });
        }
    }
}

impl World {
    pub(super) fn run_linked_operations(&mut self, slot: Slot) {
        let WorldLink(begun) = &self.process(slot).tasks.link;
        let begun = std::mem::take(&mut *begun.lock().unwrap_or_else(PoisonError::into_inner));
        begun.into_iter().for_each(|operation| operation(self, slot));
    }
}
