//! An attempt as an activity: it runs on a thread of its own, while heartbeats go to the server.
//!
//! An attempt that the server no longer waits for is cancelled. Until then it goes on, also while
//! no member answers: its files have its own name, so it harms no other attempt.

use std::io;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use mapreduce_jobs::attempt::{AttemptError, Order};
use mapreduce_jobs::limits::TIMEOUT_MS;
use mapreduce_jobs::location::is_name;
use mapreduce_jobs::payload;
use temporal_api::common::v1::Payloads;
use temporal_api::workflowservice::v1::{
    PollActivityTaskQueueResponse, RecordActivityTaskHeartbeatRequest,
    RespondActivityTaskCanceledRequest, RespondActivityTaskCompletedRequest,
    RespondActivityTaskFailedRequest,
};
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::Worker;
use crate::attempts::Attempt;
use crate::attempts::cancellation::Cancellation;
use crate::buckets::Object;
use crate::cluster::temporal_client::is_transient;
use crate::error::{about, permanent};
use crate::limits::PAUSE;
use crate::stored_job::StoredJob;
use crate::{note, printable};

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(TIMEOUT_MS / 5);
/// How long the thread of an attempt that is cancelled may take to end.
const END_WITHIN: Duration = Duration::from_secs(10);

pub(super) struct LoadedJob {
    digest: String,
    stored: Arc<StoredJob>,
}

pub(super) async fn serve(worker: &Arc<Worker>, task: PollActivityTaskQueueResponse) {
    let (job, task_token) =
        (task.workflow_execution.unwrap_or_default().workflow_id, task.task_token);
    let (cancellation, mut stopping) =
        (Arc::<Cancellation>::default(), worker.stopping.subscribe());
    let outcome = tokio::select! {
        result = execute(worker, job.clone(), task.input, &cancellation) => Some(result),
        () = heartbeats(worker, &task_token) => None,
        _ = stopping.wait_for(|is_stopping| *is_stopping) => {
            Some(Err(AttemptError::Lost("its worker was stopped".to_owned())))
        }
    };
    cancellation.cancel("the attempt was cancelled");
    let (client, identity) = (&worker.client, worker.me.identity());
    let namespace = client.namespace.clone();
    // If the answer does not arrive, the heartbeats expire and the task runs again.
    let _unheard = match outcome {
        Some(Ok(result)) => {
            let (result, rest) = (Some(result), Default::default());
            let call = RespondActivityTaskCompletedRequest {
                task_token,
                result,
                identity,
                namespace,
                ..rest
            };
            client.with_retries(call).await.is_err()
        }
        Some(Err(error)) => {
            if worker.settings.private.is_none() {
                note(printable(&format!("job {job}, attempt {}: {error}", task.activity_id)));
            }
            let (failure, rest) = (Some(payload::encode_error(&error)), Default::default());
            let call = RespondActivityTaskFailedRequest {
                task_token,
                failure,
                identity,
                namespace,
                ..rest
            };
            client.with_retries(call).await.is_err()
        }
        None => {
            let rest = Default::default();
            let call =
                RespondActivityTaskCanceledRequest { task_token, identity, namespace, ..rest };
            client.call(call).await.is_err()
        }
    };
}

async fn execute(
    worker: &Arc<Worker>,
    job: String,
    input: Option<Payloads>,
    cancellation: &Arc<Cancellation>,
) -> Result<Payloads, AttemptError> {
    // The id becomes the name of a directory, and stands in SQL.
    let order = payload::decode(input.as_ref()).filter(|_| is_name(&job) && !job.starts_with('.'));
    let unreadable = || AttemptError::Failed("its worker cannot read the order".to_owned());
    let order: Order = order.ok_or_else(unreadable)?;
    let panicked = |error| AttemptError::Failed(format!("its worker has a bug: {error}"));
    let (shared, id, digest) = (Arc::clone(worker), job.clone(), order.plan_digest.clone());
    let stored = spawn_blocking(move || load(&shared, &id, &digest)).await.map_err(panicked)?;
    let limit_s = stored.as_ref().ok().and_then(|stored| stored.rules.task_timeout_s);
    let limit_s = limit_s.filter(|_| order.work.is_command());
    let (worker, shared) = (Arc::clone(worker), Arc::clone(cancellation));
    let runtime = Handle::current();
    let mut running = spawn_blocking(move || {
        let (store, scratch) = (&worker.settings.store.join(&job), &worker.scratch.path);
        let staging = Object::of(store).map(|_| tempfile::tempdir_in(scratch));
        let staging = staging.transpose().map_err(crate::error::of_attempt)?;
        let attempt = Attempt {
            job: &job,
            store,
            staging: staging.as_ref().map_or(store, |directory| directory.path()),
            scratch,
            sort_bytes: (worker.settings.sort_mib as usize) << 20,
            cluster: &worker.cluster,
            runtime: &runtime,
            cancellation: &shared,
        };
        match stored {
            Ok(stored) => attempt.run(&order, Ok(&stored)),
            Err(error) => attempt.run(&order, Err(error)),
        }
    });
    let Some(limit_s) = limit_s else { return running.await.map_err(panicked)? };
    if let Ok(ended) = timeout(Duration::from_secs(limit_s), &mut running).await {
        return ended.map_err(panicked)?;
    }
    // The thread adds the input and the command's last words.
    let late = format!("it ran longer than its limit of {limit_s} s");
    cancellation.cancel(&late);
    timeout(END_WITHIN, running).await.map_err(|_| AttemptError::Failed(late))?.map_err(panicked)?
}

fn load(worker: &Worker, job: &str, digest: &str) -> io::Result<Arc<StoredJob>> {
    let mut loaded = worker.loaded.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = loaded.as_ref().filter(|known| known.digest == digest) {
        return Ok(Arc::clone(&known.stored));
    }
    let machine = &worker.me.machine;
    let unshared = |error| about(format!("is --store on {machine} the job's store?"), &error);
    let (stored, found) = StoredJob::load(&worker.settings.store.join(job), |path| {
        worker.cluster.storage().read(path)
    })
    .map_err(unshared)?;
    if found != digest {
        return Err(permanent("the plan in the store is not the one that the job began with"));
    }
    Ok(Arc::clone(&loaded.insert(LoadedJob { digest: found, stored: Arc::new(stored) }).stored))
}

/// Returns once the server wants the attempt to end, or has given it up.
async fn heartbeats(worker: &Worker, task_token: &Bytes) {
    let heartbeat = RecordActivityTaskHeartbeatRequest {
        task_token: task_token.clone(),
        identity: worker.me.identity(),
        namespace: worker.client.namespace.clone(),
        ..Default::default()
    };
    let mut pause = HEARTBEAT_INTERVAL;
    loop {
        sleep(pause).await;
        pause = match worker.client.call(heartbeat.clone()).await {
            Ok(answer) if !answer.cancel_requested => HEARTBEAT_INTERVAL,
            Err(error) if is_transient(&error) => PAUSE,
            _ => return,
        };
    }
}
