//! Shared Writes (`shared_writes`) on the port of the cluster: a batch has one program for each
//! group. Each is answered by itself, so a group without a leader delays the others by the time of
//! gathering at most.

use super::batch_queue::BatchQueue;
use super::shared_writes::{Outcome, UNANSWERED, Writer, answer};
use crate::limits::{SHARED_CALLS_BYTES, SHARED_PROGRAM_BYTES};
use crate::slots::{unserved, write_in};
use clocks::GroupId;
use node::NodeHandle;
use redis_commands::ranges::SlotCall;
use std::collections::BTreeMap;
use tasks::join;
use tokio::sync::oneshot;

#[derive(Default)]
pub(crate) struct SharedSlotWrites(BatchQueue<Batch>);

#[derive(Default)]
struct Batch {
    /// By their groups, and by whether they take space.
    programs: BTreeMap<(GroupId, bool), Gathered>,
    bytes: usize,
}

#[derive(Default)]
struct Gathered {
    calls: Vec<SlotCall>,
    writers: Vec<Writer>,
}

impl SharedSlotWrites {
    /// Runs calls that are all plain in one group.
    pub(crate) async fn run(
        &self,
        group: GroupId,
        takes_space: bool,
        calls: &[SlotCall],
    ) -> Outcome {
        let bytes = calls.iter().map(|call| call.call.weight()).sum::<usize>();
        if bytes > SHARED_CALLS_BYTES {
            return None;
        }
        let (outcome, answered) = oneshot::channel();
        let has_room = |batch: &Batch| batch.bytes + bytes <= SHARED_PROGRAM_BYTES;
        self.0.join(has_room, |batch| {
            batch.bytes += bytes;
            let gathered = batch.programs.entry((group, takes_space)).or_default();
            gathered.calls.extend_from_slice(calls);
            gathered.writers.push(Writer { calls: calls.len(), outcome });
        });
        answered.await.unwrap_or_else(|_| Some(Err(UNANSWERED.to_owned())))
    }

    /// Sends the programs. Never returns.
    pub(crate) async fn serve(&self, node: NodeHandle) {
        self.0.serve(|batch| send(node.clone(), batch)).await;
    }
}

async fn send(node: NodeHandle, batch: Batch) {
    let mut sent = Vec::new();
    for ((group, takes_space), Gathered { calls, writers }) in batch.programs {
        let ending = write_in(&node, group, takes_space, calls);
        sent.push(async move { answer(writers, ending.await.map_err(unserved)) });
    }
    join::all(sent).await;
}
