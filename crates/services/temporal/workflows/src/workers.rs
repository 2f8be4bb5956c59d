//! Workers as they describe themselves, and their orderly end. From feature level 5 on.
//!
//! A worker that ends says so, and waits until its polls are answered. So it sees each task that it
//! was given, and none has to run out of time. Not here: where workers wait (`task_queue`).

use crate::failure::Result;
use crate::limits::{ENDED_WORKER_MS, HEARTBEAT_BYTES, NAME_BYTES, WORKER_RETENTION_MS};
use crate::names::{self, Due, DueAt};
use crate::records::WorkerRecord;
use crate::work::Work;
use bytes::Bytes;
use prost::Message;
use temporal_api::worker::v1::WorkerHeartbeat;
use temporal_api::workflowservice::v1::ShutdownWorkerRequest;

fn is_kept(work: &Work<'_>, instance: &str) -> bool {
    work.has_level_5() && (1..=NAME_BYTES).contains(&instance.len())
}

/// Keeps what workers say of themselves, each until it has been silent for a while.
pub(crate) fn hear(
    work: &mut Work<'_>,
    namespace: u32,
    heartbeats: impl IntoIterator<Item = WorkerHeartbeat>,
) -> Result<()> {
    for heartbeat in heartbeats {
        let instance = &heartbeat.worker_instance_key;
        if !is_kept(work, instance) || heartbeat.encoded_len() > HEARTBEAT_BYTES {
            continue;
        }
        let name = names::worker(namespace, instance);
        let due = |worker: &WorkerRecord| {
            let (at_ms, id) = (worker.due_ms, worker.number);
            DueAt { at_ms, namespace, run: 0, due: Due::Expiry, id }.name()
        };
        if let Some(before) = work.draft.get(&name)? {
            let before: WorkerRecord = work.decode(before, "a worker")?;
            work.draft.delete(due(&before));
        }
        let (due_ms, number) = (work.now_ms + WORKER_RETENTION_MS, work.number());
        let worker = WorkerRecord { due_ms, number, heartbeat: Some(heartbeat) };
        work.draft.put(due(&worker), name.clone());
        work.put(name, &worker);
    }
    Ok(())
}

/// A worker ends: its own queue is served no more, and the members at which it waits hear of it.
pub(crate) fn end(
    work: &mut Work<'_>,
    namespace: u32,
    request: ShutdownWorkerRequest,
) -> Result<()> {
    work.end_service((namespace, &request.sticky_task_queue))?;
    hear(work, namespace, request.worker_heartbeat)?;
    let instance = request.worker_instance_key;
    if is_kept(work, &instance) {
        // Polls that were on their way come later.
        let name = names::ended_worker(namespace, &instance);
        work.draft.put(name.clone(), Bytes::new());
        work.expire(name, namespace, 0, work.now_ms + ENDED_WORKER_MS);
        work.notice.ended_workers.push(instance);
    }
    Ok(())
}

/// Whether the worker with this instance key has said lately that it ends.
pub(crate) fn has_ended(work: &Work<'_>, namespace: u32, instance: &str) -> Result<bool> {
    let name = names::ended_worker(namespace, instance);
    Ok(is_kept(work, instance) && work.draft.get(&name)?.is_some())
}
