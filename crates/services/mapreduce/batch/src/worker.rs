//! A worker: shows that it is there, drives jobs, and runs attempts in its slots.
//!
//! It opens no port and keeps nothing that a job needs, so it may be killed at any time.
//! Invariant: no command starts while the cluster serves clients without a login, unless that is
//! allowed. Not here: what an attempt does (`attempts`).

mod activity;
mod scratch_directory;
mod workflow_task;

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use clients::temporal_connection::Call;
use mapreduce_jobs::assignment::{self, PRESENCE_QUEUE};
use mapreduce_jobs::driver::{self, Driver, JOB_TYPE};
use mapreduce_jobs::location::is_name;
use rustix::process::DumpableBehavior;
use temporal_api::workflowservice::v1::{
    PollActivityTaskQueueRequest, PollWorkflowTaskQueueRequest,
};
use tokio::sync::{Semaphore, watch};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{sleep, timeout};

use crate::cluster::Cluster;
use crate::cluster::temporal_client::{TemporalClient, is_transient};
use crate::limits::PAUSE;
use crate::submission::local::PrivateNode;
use crate::{BatchError, interruption, note, random_token};
use activity::LoadedJob;
use scratch_directory::ScratchDirectory;

/// The second poll that shows a worker's presence begins so much later, so one is always open.
const OVERLAP: Duration = Duration::from_secs(7);
/// How long a worker that stops tries to give its attempts back.
const STOP_WITHIN: Duration = Duration::from_secs(3);
/// Open files that a worker asks for. Each slot merges up to 64 runs on each level.
const OPEN_FILES: u64 = 65_536;

pub struct WorkerSettings {
    /// By default the host's name.
    pub machine: Option<String>,
    pub slots: u32,
    pub store: PathBuf,
    pub scratch: PathBuf,
    pub sort_mib: u32,
    pub allows_anyone: bool,
    pub allows_root: bool,
    /// Set for a worker that a command without a cluster has started.
    pub private: Option<Private>,
}

pub struct Private {
    pub node: PrivateNode,
    /// The name by which the command knows this worker.
    pub token: String,
}

/// What the tasks and threads of a worker share.
struct Worker {
    me: assignment::Worker,
    settings: WorkerSettings,
    scratch: ScratchDirectory,
    cluster: Cluster,
    client: TemporalClient,
    /// Asks whether the cluster is open. None if that is allowed.
    guard: Option<TemporalClient>,
    driver: tokio::sync::Mutex<Driver>,
    /// The job of the last attempt.
    loaded: Mutex<Option<LoadedJob>>,
    stopping: watch::Sender<bool>,
}

/// Works until SIGINT or SIGTERM. A private worker also ends with its standard input.
pub async fn run(cluster: Cluster, settings: WorkerSettings) -> Result<(), BatchError> {
    let worker = Arc::new(Worker::new(cluster, settings).await?);
    let interrupted = interruption()?;
    let slots = Arc::new(Semaphore::new(worker.me.slots as usize));
    let normal = driver::queue(JOB_TYPE.to_owned());
    let work = async {
        let result = tokio::select! {
            () = interrupted => Ok(()),
            () = end_of_input(), if worker.settings.private.is_some() => Ok(()),
            error = worker.show_presence(Duration::ZERO) => Err(error),
            error = worker.show_presence(OVERLAP) => Err(error),
            error = worker.drive(normal) => Err(error),
            error = worker.drive(driver::sticky_queue(&worker.me)) => Err(error),
            error = worker.take_attempts(&slots) => Err(error),
        };
        worker.stopping.send_replace(true);
        drop(timeout(STOP_WITHIN, slots.acquire_many(worker.me.slots)).await);
        worker.scratch.remove();
        result
    };
    LocalSet::new().run_until(work).await
}

impl Worker {
    async fn new(cluster: Cluster, settings: WorkerSettings) -> Result<Worker, BatchError> {
        let refused = |why: String| Err(BatchError::Refused(why));
        if rustix::process::geteuid().is_root() && !settings.allows_root {
            return refused(
                "jobs would run their commands as root: start the worker as another user, or use \
                 --allow-root"
                    .to_owned(),
            );
        }
        let machine = settings.machine.clone().unwrap_or_else(host_name);
        if !is_name(&machine) {
            return refused(format!("{machine:?} is no name for a machine: use --machine"));
        }
        cluster.storage().prepare_store(&settings.store)?;
        let reads_buckets = !cluster.given.s3.is_empty() && settings.private.is_none();
        let member = reads_buckets.then(|| cluster.storage().buckets.member()).transpose()?;
        let (client, token) = match &settings.private {
            Some(private) => (private.node.client()?, private.token.clone()),
            None => (cluster.workflows().await?, random_token()),
        };
        if settings.private.is_none() {
            client.prepare_namespace().await?;
        }
        let guard = (!settings.allows_anyone).then(|| client.anonymous());
        check_guard(guard.as_ref()).await?;
        // Commands run as this user, and must not read the worker's keys from `/proc`.
        let hidden = rustix::process::set_dumpable_behavior(DumpableBehavior::NotDumpable);
        hidden.map_err(std::io::Error::from)?;
        raise_limit_of_files();
        let me = assignment::Worker { machine, token, slots: settings.slots, member };
        let worker = Worker {
            scratch: ScratchDirectory::create(&settings.scratch)?,
            driver: tokio::sync::Mutex::new(Driver::new(me.clone())),
            loaded: Mutex::default(),
            stopping: watch::Sender::new(false),
            me,
            settings,
            cluster,
            client,
            guard,
        };
        if worker.settings.private.is_none() {
            let (name, slots) = (worker.me.queue(), worker.me.slots);
            note(format!("worker {name} waits for jobs; slots: {slots}"));
        }
        Ok(worker)
    }

    /// A private worker is listed by its command instead.
    async fn show_presence(&self, delay: Duration) -> BatchError {
        if self.settings.private.is_some() {
            return std::future::pending().await;
        }
        sleep(delay).await;
        loop {
            if let Err(error) = self.poll(self.activity_poll(PRESENCE_QUEUE.to_owned())).await {
                return error;
            }
        }
    }

    async fn drive(&self, queue: temporal_api::taskqueue::v1::TaskQueue) -> BatchError {
        let request = PollWorkflowTaskQueueRequest {
            namespace: self.client.namespace.clone(),
            task_queue: Some(queue),
            identity: self.me.identity(),
            ..Default::default()
        };
        loop {
            match self.poll(request.clone()).await {
                Ok(task) if task.task_token.is_empty() => {}
                // The server gives a task that is not answered to the next worker.
                Ok(task) => drop(workflow_task::answer(self, task).await),
                Err(error) => return error,
            }
        }
    }

    async fn take_attempts(self: &Arc<Self>, slots: &Arc<Semaphore>) -> BatchError {
        loop {
            let slot = Arc::clone(slots).acquire_owned().await.expect("it is never closed");
            let task = match self.poll(self.activity_poll(self.me.queue())).await {
                Ok(task) if task.task_token.is_empty() => continue,
                Ok(task) => task,
                Err(error) => return error,
            };
            match check_guard(self.guard.as_ref()).await {
                Ok(()) => {}
                Err(refused @ BatchError::Refused(_)) => return refused,
                // The attempt is lost, and runs again.
                Err(BatchError::Failed(_)) => continue,
            }
            let worker = Arc::clone(self);
            spawn_local(async move {
                activity::serve(&worker, task).await;
                drop(slot);
            });
        }
    }

    fn activity_poll(&self, queue: String) -> PollActivityTaskQueueRequest {
        PollActivityTaskQueueRequest {
            namespace: self.client.namespace.clone(),
            task_queue: Some(driver::queue(queue)),
            identity: self.me.identity(),
            ..Default::default()
        }
    }

    /// Outlasts a cluster that is down, but not one that refuses this worker.
    async fn poll<C: Call>(&self, call: C) -> Result<C::Answer, BatchError> {
        loop {
            match self.client.call(call.clone()).await {
                Err(error) if is_transient(&error) => sleep(PAUSE).await,
                result => return Ok(result?),
            }
        }
    }
}

async fn check_guard(guard: Option<&TemporalClient>) -> Result<(), BatchError> {
    match guard {
        Some(guard) if guard.is_open().await? => Err(BatchError::Refused(
            "the cluster has no authentication, so every client could run commands here: run \
             quorate auth enable and cancel the jobs that wait, or use --allow-anyone"
                .to_owned(),
        )),
        _ => Ok(()),
    }
}

async fn end_of_input() {
    let (ended, end) = tokio::sync::oneshot::channel::<()>();
    std::thread::spawn(move || {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        drop(ended);
    });
    drop(end.await);
}

fn host_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    name.trim().to_owned()
}

fn raise_limit_of_files() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.unwrap_or(u64::MAX).min(OPEN_FILES);
    let current = current.map(|current| current.max(wanted));
    // With the old limit, only very wide merges fail.
    let _kept = setrlimit(Resource::Nofile, Rlimit { current, maximum });
}
