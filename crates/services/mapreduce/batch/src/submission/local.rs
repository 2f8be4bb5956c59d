//! A job without a cluster: its command runs a private node and workers of one slot each.
//!
//! All state lies in one directory that only its user can enter, until the job has ended. The node
//! demands a certificate from that directory, so other users of the machine cannot submit commands.
//! Not here: starting the node, which only the binary can do.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{DirBuilder, File, TryLockError};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};

use clients::client_access::ClientAccess;
use clients::local_certificates::LocalCertificates;
use mapreduce_jobs::assignment::{ROSTER_SIGNAL, Roster, Worker};
use mapreduce_jobs::location::Location;
use mapreduce_jobs::payload;
use mapreduce_jobs::plan::{Plan, Source};
use mapreduce_jobs::splits::InputFile;
use temporal_api::workflowservice::v1::SignalWorkflowExecutionRequest;
use tokio::process::Command;
use tokio::task::JoinSet;
use tonic::Code;

use super::Completed;
use super::definition::Definition;
use super::planner::{Planner, Venue, needs_cluster};
use super::progress::Progress;
use super::ticket::{Entry, Phase, Ticket};
use crate::cluster::Cluster;
use crate::cluster::temporal_client::{TemporalClient, execution};
use crate::input_files::{check_unchanged, list, path_of};
use crate::job_store::{self, check_vacant, create_durably, remove_drafts};
use crate::limits::INPUT_FILES_MAX;
use crate::named_file::{at, sync, write_synced};
use crate::stored_job::StoredJob;
use crate::{BatchError, interruption, note, random_token};

/// The namespace that every node has.
const NAMESPACE: &str = "default";
const MACHINE: &str = "local";
const CHANGED: &str = "the command or its files have changed";
/// Marks a directory as one that may be removed.
const MARK: &str = "README";
const MARK_TEXT: &str =
    "The state of an unfinished job of quorate. The same command continues with it.\n";

/// The locked directory of a job.
pub struct JobDirectory {
    path: PathBuf,
    _lock: File,
}

/// Where a private node serves, and the directory of its job.
pub struct PrivateNode {
    pub directory: PathBuf,
    pub address: String,
}

/// The workers that a command starts.
pub struct Crew {
    pub count: u32,
    /// Further options of `quorate worker`.
    pub arguments: Vec<OsString>,
}

/// Whether a directory holds the state of a job.
pub(crate) fn is_job_state(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "job")
        && std::fs::read(path.join(MARK)).is_ok_and(|it| it == MARK_TEXT.as_bytes())
}

impl JobDirectory {
    /// Creates it, or opens what an interrupted command has left.
    pub fn open(definition: &Definition) -> Result<JobDirectory, BatchError> {
        let path = &definition.state;
        let refused = |why: &str| Err(BatchError::Refused(format!("{} {why}", path.display())));
        if !path.exists() {
            for output in definition.outputs() {
                match output {
                    Location::Files(place) if place.machine.is_some() => {
                        return Err(needs_cluster(place.machine.as_deref().unwrap_or_default()));
                    }
                    Location::Files(place) => check_vacant(path_of(&place.path))?,
                    _ => {}
                }
            }
            create_durably(path.parent().unwrap_or(path))?;
        }
        match DirBuilder::new().mode(0o700).create(path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            created => created.map_err(at(path))?,
        }
        let lock = File::open(path).map_err(at(path))?;
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => return refused("belongs to a job that is running"),
            locked => locked.map_err(|error| at(path)(error.into()))?,
        }
        let metadata = lock.metadata()?;
        let is_private = metadata.is_dir()
            && metadata.uid() == rustix::process::geteuid().as_raw()
            && metadata.mode() & 0o077 == 0;
        let is_marked = is_job_state(path);
        if !is_private || !is_marked && std::fs::read_dir(path)?.next().is_some() {
            return refused("is needed for the job's state, but is no job's private directory");
        }
        if !is_marked {
            write_synced(&path.join(MARK), MARK_TEXT.as_bytes())?;
            sync(path.parent().unwrap_or(path))?;
        }
        let directory = JobDirectory { path: path.clone(), _lock: lock };
        if directory.is_outdated(definition)? {
            job_store::remove(path)?;
            return JobDirectory::open(definition);
        }
        create_durably(&directory.store())?;
        create_durably(&path.join("scratch"))?;
        Ok(directory)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Removes it, unless its job is unfinished. The node must have stopped.
    pub fn close(self) -> Result<(), BatchError> {
        if Ticket::all(&self.store()).is_empty() {
            job_store::remove(&self.path)?;
        }
        Ok(())
    }

    fn store(&self) -> PathBuf {
        self.path.join("store")
    }

    /// Whether the interrupted job is of no use, since the command or an input has changed.
    fn is_outdated(&self, definition: &Definition) -> Result<bool, BatchError> {
        let Some(ticket) = Ticket::all(&self.store()).pop() else { return Ok(false) };
        let is_same = ticket.file_stem() == Some(definition.digest(NAMESPACE).as_ref());
        let Some(Entry { job, appended, phase, .. }) = Ticket::entry_in(&ticket)? else {
            return Ok(!is_same);
        };
        if !appended.is_empty() && phase != Phase::Planning {
            // Its rows arrive only once if it goes on. A task that needs a changed input fails it.
            return match is_same {
                true => Ok(false),
                false => Err(BatchError::Refused(format!(
                    "{CHANGED} since job {job} began\n{}",
                    super::would_double(&appended, &self.path)
                ))),
            };
        }
        let stored = StoredJob::load(&self.store().join(&job), |path| std::fs::read(path))
            .ok()
            .map(|(stored, _)| stored);
        let Some(StoredJob { plan, .. }) = &stored else { return Ok(!is_same) };
        let why = match self.changed_input(definition, plan) {
            _ if !is_same => CHANGED.to_owned(),
            Some(why) => why,
            None => return Ok(false),
        };
        for output in plan.stages.iter().filter_map(|stage| stage.output.as_ref()) {
            if let Location::Files(place) = output {
                remove_drafts(&job, path_of(&place.path));
            }
        }
        note(format!("{why} since job {job} was interrupted, so a new job begins"));
        Ok(true)
    }

    /// Says which file is not as the plan has it, or not in the plan.
    fn changed_input(&self, definition: &Definition, plan: &Plan) -> Option<String> {
        let splits = plan.tasks.iter().flat_map(|task| match &task.source {
            Source::Splits { splits, .. } => &splits[..],
            _ => &[],
        });
        let mut planned = BTreeSet::new();
        for file in splits.map(|split| &split.file).filter(|file| file.version.is_some()) {
            let check = |opened| check_unchanged(&opened, file);
            if planned.insert(&file.path)
                && File::open(path_of(&file.path)).and_then(check).is_err()
            {
                return Some(format!("{} has changed", file.name));
            }
        }
        let listed = definition.inputs().filter_map(|input| match input {
            Location::Files(place) => list(path_of(&place.path), &self.path, INPUT_FILES_MAX).ok(),
            _ => None,
        });
        // An output that has appeared may lie among the inputs.
        let is_output = |file: &InputFile| {
            definition.outputs().any(|output| {
                matches!(output, Location::Files(place)
                    if path_of(&file.path).starts_with(path_of(&place.path)))
            })
        };
        let new =
            listed.flatten().find(|file| !planned.contains(&file.path) && !is_output(file))?;
        Some(format!("{} has appeared", new.name))
    }
}

impl PrivateNode {
    /// Creates them if they are missing.
    pub fn certificates(directory: &Path) -> Result<LocalCertificates, BatchError> {
        LocalCertificates::make(&directory.join("tls")).map_err(BatchError::Failed)
    }

    pub(crate) fn client(&self) -> Result<TemporalClient, BatchError> {
        let LocalCertificates { authority, member, member_key } =
            PrivateNode::certificates(&self.directory)?;
        let access = ClientAccess::read(Some(&authority), Some(&member), Some(&member_key));
        let access = access.map_err(BatchError::Failed)?;
        Ok(TemporalClient::new(access, vec![self.address.clone()], NAMESPACE.to_owned()))
    }
}

/// Runs a job to its end. `cluster` has its topics and tables.
pub async fn run(
    definition: &Definition,
    node: &PrivateNode,
    cluster: &Cluster,
    crew: &Crew,
) -> Result<Completed, BatchError> {
    let (client, store) = (&node.client()?, &node.directory.join("store"));
    let (own, slots) = (&node.directory, crew.count);
    let planner = Planner { definition, cluster, venue: Venue::Local, store, own, slots };
    let work = async {
        let submitted = super::submit(&planner, client).await?;
        let mut foreman =
            Foreman { node, cluster, crew, workers: Vec::new(), ends: JoinSet::new() };
        let progress = tokio::select! {
            progress = Progress::follow(client, &submitted.job) => progress,
            Err(error) = foreman.supervise(client, &submitted) => Err(error),
        };
        foreman.ends.shutdown().await;
        submitted.finish(&planner, &progress?)
    };
    let interrupted = interruption()?;
    tokio::select! {
        result = work => result,
        () = interrupted => Err(BatchError::Failed("interrupted: the same command resumes".into())),
    }
}

/// Starts workers, and replaces those that are killed. All are killed when it is dropped.
struct Foreman<'a> {
    node: &'a PrivateNode,
    cluster: &'a Cluster,
    crew: &'a Crew,
    workers: Vec<Worker>,
    ends: JoinSet<Ended>,
}

struct Ended {
    token: String,
    pid: u32,
    status: std::io::Result<ExitStatus>,
}

impl Foreman<'_> {
    async fn supervise(
        &mut self,
        client: &TemporalClient,
        submitted: &super::Submitted,
    ) -> Result<(), BatchError> {
        let mut is_restart = true;
        loop {
            let known = self.workers.len();
            let new = || Worker {
                machine: MACHINE.to_owned(),
                token: random_token(),
                slots: 1,
                member: None,
            };
            self.workers.resize_with(self.crew.count as usize, new);
            let roster = Roster { workers: self.workers.clone(), is_restart };
            let signal = SignalWorkflowExecutionRequest {
                namespace: NAMESPACE.to_owned(),
                workflow_execution: execution(&submitted.job),
                signal_name: ROSTER_SIGNAL.to_owned(),
                input: Some(payload::encode(&roster)),
                request_id: random_token(),
                ..Default::default()
            };
            match client.with_retries(signal).await {
                // The job has ended.
                Err(error) if error.code() == Code::NotFound => return Ok(()),
                result => drop(result?),
            }
            let pids = roster.workers[known..].iter().map(|worker| self.start(&worker.token));
            let pids = pids.map(|pid| Ok(format!("pid {}", pid?)));
            let pids = pids.collect::<std::io::Result<Vec<String>>>()?.join(", ");
            if std::mem::take(&mut is_restart) {
                note(format!("{}; workers: {pids}", submitted.headline));
            }
            let ended = self.ends.join_next().await.expect("there is a worker");
            let Ended { token, pid, status } = ended.expect("waiting does not panic");
            // One that fails by itself would do so again.
            if status?.code().is_some_and(|code| code != 0) {
                return Err(BatchError::Failed(format!("worker pid {pid} has failed")));
            }
            note(format!("worker pid {pid} ended; another one starts"));
            self.workers.retain(|worker| worker.token != token);
        }
    }

    fn start(&mut self, token: &str) -> std::io::Result<u32> {
        let PrivateNode { directory, address } = self.node;
        let mut command = Command::new(std::env::current_exe()?);
        command.args([
            "worker",
            "--slots=1",
            "--allow-anyone",
            "--allow-root",
            "--machine",
            MACHINE,
        ]);
        command.arg("--store").arg(directory.join("store"));
        command.arg("--scratch").arg(directory.join("scratch"));
        command.arg("--private").arg(directory).args([address, token]).args(&self.crew.arguments);
        if let Some((user, password)) = self.cluster.access.user() {
            command.env("QUORATE_USER", user).env("QUORATE_PASSWORD", password);
        }
        // In a group of its own, Ctrl-C does not reach it before this command.
        command.stdin(Stdio::piped()).stdout(Stdio::null()).process_group(0).kill_on_drop(true);
        let mut child = command.spawn()?;
        let (token, pid) = (token.to_owned(), child.id().unwrap_or_default());
        self.ends.spawn(async move {
            // The worker ends with this pipe, which waiting would close.
            let _input = child.stdin.take();
            Ended { token, pid, status: child.wait().await }
        });
        Ok(pid)
    }
}
