//! Starts a job, or finds the one that the same command has started before, and follows it.
//!
//! Invariant: a command that is repeated after a crash starts no second job (`ticket`). A second
//! one would write the rows of tables and the records of topics again.

pub mod definition;
mod job_file;
pub mod local;
mod planner;
mod progress;
mod ticket;

use std::path::Path;

use mapreduce_jobs::driver::start_request;
use mapreduce_jobs::job_state::Ending;
use mapreduce_jobs::location::Location;
use mapreduce_jobs::outline::Outline;
use temporal_api::workflowservice::v1::RequestCancelWorkflowExecutionRequest;
use tonic::{Code, Status};

use crate::buckets::Object;
use crate::cluster::Cluster;
use crate::cluster::temporal_client::{TemporalClient, execution, is_transient};
use crate::stored_job::PLAN;
use crate::{BatchError, interruption, note, random_token};
use definition::Definition;
use planner::{Planner, Venue};
use progress::Progress;
use ticket::{Entry, Phase, Ticket};

/// Slots that a job is planned for while its cluster has no worker.
const SLOTS_ASSUMED: u32 = 8;

/// Runs a job on the workers of a cluster. SIGINT only detaches from it.
pub async fn run(
    definition: &Definition,
    cluster: &Cluster,
    store: &Path,
) -> Result<Completed, BatchError> {
    let store =
        &if Object::of(store).is_some() { store.into() } else { std::path::absolute(store)? };
    cluster.storage().prepare_store(store)?;
    let client = &connect(cluster).await?;
    let workers = client.workers().await?;
    let slots = workers.iter().fold(0, |sum, worker| worker.slots.saturating_add(sum));
    let slots = if slots == 0 { SLOTS_ASSUMED } else { slots };
    let venue = Venue::Cluster(client);
    let planner = Planner { definition, cluster, venue, store, own: store, slots };
    let submitted = submit(&planner, client).await?;
    let names: Vec<String> = workers.iter().map(|worker| worker.queue()).collect();
    let names =
        if names.is_empty() { "none yet (quorate worker)".into() } else { names.join(", ") };
    note(format!("{}; workers: {names}", submitted.headline));
    let progress = follow_until_interrupted(client, &submitted.job).await?;
    submitted.finish(&planner, &progress)
}

/// Follows a job to its end, and returns its summary.
pub async fn attach(cluster: &Cluster, job: &str) -> Result<String, BatchError> {
    follow_until_interrupted(&cluster.workflows().await?, job).await?.outcome()
}

/// Has a job stop, and waits until its store is cleared.
pub async fn cancel(cluster: &Cluster, job: &str) -> Result<String, BatchError> {
    let client = cluster.workflows().await?;
    let request = RequestCancelWorkflowExecutionRequest {
        namespace: client.namespace.clone(),
        workflow_execution: execution(job),
        request_id: random_token(),
        ..Default::default()
    };
    if !Progress::read(&client, job).await?.ok_or_else(|| progress::unknown(job))?.has_ended() {
        client.with_retries(request).await?;
    }
    match follow_until_interrupted(&client, job).await?.ending() {
        Some(Ending::Completed) => {
            Err(BatchError::Failed(format!("job {job} has completed: its outputs are written")))
        }
        Some(Ending::Failed(_)) => Ok(format!("job {job} has failed")),
        _ => Ok(format!("job {job} is cancelled")),
    }
}

/// Creates the namespace of jobs, unless it exists.
pub async fn init(cluster: &Cluster) -> Result<String, BatchError> {
    Ok(format!("namespace {} is ready for jobs", connect(cluster).await?.namespace))
}

async fn connect(cluster: &Cluster) -> Result<TemporalClient, BatchError> {
    let client = cluster.workflows().await?;
    client.prepare_namespace().await?;
    Ok(client)
}

async fn follow_until_interrupted(
    client: &TemporalClient,
    job: &str,
) -> Result<Progress, BatchError> {
    let interrupted = interruption()?;
    tokio::select! {
        progress = Progress::follow(client, job) => progress,
        () = interrupted => Err(BatchError::Failed(format!(
            "job {job} continues without this command: see quorate batch attach and cancel"
        ))),
    }
}

/// A job whose workflow has started.
struct Submitted {
    job: String,
    headline: String,
    ticket: Ticket,
}

/// A job that has completed. The same command follows it until its user has been told.
#[must_use]
pub struct Completed {
    submitted: Submitted,
    summary: String,
}

impl Completed {
    /// Has the summary shown. Afterwards the same command starts a new job.
    pub fn tell(self, show: impl FnOnce(String)) -> Result<(), BatchError> {
        show(self.summary);
        Ok(self.submitted.ticket.discard(&self.submitted.job)?)
    }
}

impl Submitted {
    /// After a failure the same command starts a new job, unless that could double rows.
    fn finish(self, planner: &Planner<'_>, progress: &Progress) -> Result<Completed, BatchError> {
        // A worker of another user may not have been allowed to.
        if let Err(error) = planner.cluster.storage().remove(&planner.store.join(&self.job)) {
            note(format!("the files of the job stay in the store: {error}"));
        }
        let failure = match progress.outcome() {
            Ok(summary) => return Ok(Completed { submitted: self, summary }),
            Err(failure) => failure,
        };
        let stages = planner.definition.graph.stages();
        let written = progress.published().filter_map(|stage| stages.get(stage)?.output.as_ref());
        let written = written.filter(|output| !matches!(output, Location::Files(_)));
        let written: Vec<String> = written.map(Location::to_string).collect();
        if written.is_empty() {
            self.ticket.discard(&self.job)?;
            return Err(failure);
        }
        let warning = would_double(&written, blocker(planner, &self.ticket));
        Err(BatchError::Failed(format!("{failure}\n{warning}")))
    }
}

fn would_double(outputs: &[String], blocker: &Path) -> String {
    format!(
        "lines may have arrived at {}, and a new job would write them again: to start one, remove \
         {}",
        outputs.join(" and "),
        blocker.display()
    )
}

/// What a user removes to give a job up.
fn blocker<'a>(planner: &Planner<'a>, ticket: &'a Ticket) -> &'a Path {
    match planner.venue {
        Venue::Local => planner.own,
        Venue::Cluster(_) => ticket.path(),
    }
}

async fn submit(planner: &Planner<'_>, client: &TemporalClient) -> Result<Submitted, BatchError> {
    let Planner { definition, store, .. } = *planner;
    let cluster = planner.cluster_identity().await?;
    let mut ticket = Ticket::lock(store, &definition.digest(&client.namespace))?;
    let job = match ticket.entry()? {
        None => None,
        Some(entry) => {
            match resume(planner, client, (&ticket, &entry), cluster.as_deref()).await? {
                Earlier::Follow(headline) => {
                    return Ok(Submitted { job: entry.job, headline, ticket: ticket.unlock()? });
                }
                next => {
                    planner.cluster.storage().remove(&store.join(&entry.job))?;
                    (next == Earlier::Unstarted).then_some(entry.job)
                }
            }
        }
    };
    let job = job.unwrap_or_else(|| format!("{}-{}", definition.name, random_token()));
    let appended = definition.outputs().filter(|output| !matches!(output, Location::Files(_)));
    let appended = appended.map(Location::to_string).collect();
    ticket.begin(&Entry { job: job.clone(), cluster, appended, phase: Phase::Planning })?;
    match plan_and_start(planner, client, &job, &mut ticket).await {
        Ok(headline) => Ok(Submitted { job, headline, ticket: ticket.unlock()? }),
        Err(StartError::Undecided(error)) => Err(error),
        Err(StartError::Refused(error)) => {
            planner.cluster.storage().remove(&store.join(&job))?;
            ticket.discard(&job)?;
            Err(error)
        }
    }
}

enum StartError {
    Refused(BatchError),
    /// The job may run.
    Undecided(BatchError),
}

/// Plans the job, starts its workflow, and returns the headline. A plan found in the store is never
/// started, since the right to write the store is not the right to run commands.
async fn plan_and_start(
    planner: &Planner<'_>,
    client: &TemporalClient,
    job: &str,
    ticket: &mut Ticket,
) -> Result<String, StartError> {
    let (stored, digest) = planner.plan(job).await.map_err(StartError::Refused)?;
    ticket.reach(Phase::Sent).map_err(|error| StartError::Refused(error.into()))?;
    match start(client, job, &stored.outline(digest)).await {
        Err(error) if is_transient(&error) => return Err(StartError::Undecided(error.into())),
        started => started.map_err(|error| StartError::Refused(error.into()))?,
    }
    ticket.reach(Phase::Started).map_err(|error| StartError::Undecided(error.into()))?;
    Ok(format!("job {job}: {}", progress::size(&stored.plan)))
}

/// What is to be done about the job that an earlier command has left.
#[derive(PartialEq, Eq)]
enum Earlier {
    /// With its headline.
    Follow(String),
    /// Its start may still arrive, so the new one has the same id.
    Unstarted,
    Over,
}

async fn resume(
    planner: &Planner<'_>,
    client: &TemporalClient,
    (ticket, entry): (&Ticket, &Entry),
    cluster_now: Option<&str>,
) -> Result<Earlier, BatchError> {
    let (Entry { job, cluster, appended, phase }, blocker) = (entry, blocker(planner, ticket));
    if let Some(began) = cluster.as_deref().filter(|began| Some(*began) != cluster_now) {
        return Err(BatchError::Refused(format!(
            "job {job} was interrupted, and belongs to the cluster {began}: finish it there, or \
             remove {}",
            blocker.display()
        )));
    }
    let Some(progress) = Progress::read(client, job).await? else {
        // A job removes its plan when it ends.
        let has_run = *phase == Phase::Started
            || *phase == Phase::Sent
                && !planner.cluster.storage().exists(&planner.store.join(job).join(PLAN))?;
        return match has_run {
            false => Ok(Earlier::Unstarted),
            true if appended.is_empty() => Ok(Earlier::Over),
            true => Err(BatchError::Refused(format!(
                "job {job} has ended, and the cluster no longer knows how\n{}",
                would_double(appended, blocker)
            ))),
        };
    };
    Ok(match progress.ending() {
        None => Earlier::Follow(format!("job {job} continues")),
        Some(Ending::Cancelled) => Earlier::Over,
        Some(Ending::Completed) if appended.is_empty() && !planner.has_outputs_of(job).await => {
            Earlier::Over
        }
        Some(_) => Earlier::Follow(format!("job {job} has ended since this command started it")),
    })
}

async fn start(client: &TemporalClient, job: &str, outline: &Outline) -> Result<(), Status> {
    match client.with_retries(start_request(&client.namespace, job, outline)).await {
        Err(error) if error.code() != Code::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}
