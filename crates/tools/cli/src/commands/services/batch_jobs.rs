//! `quorate mapreduce`, `quorate batch` and `quorate worker`, and the private node of a job that
//! runs without a cluster.

use std::ffi::OsString;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use mapreduce_batch::BatchError;
use mapreduce_batch::cluster::{Addresses, Cluster};
use mapreduce_batch::submission::definition::{
    Definition, JobOptions, MapReduce, Rules, TextOptions,
};
use mapreduce_batch::submission::local::{self, Crew, JobDirectory, PrivateNode};
use mapreduce_batch::submission::{self, attach, cancel, init};
use mapreduce_batch::worker::{Private, WorkerSettings};
use node::{Node, Settings};

use crate::arguments::{
    BatchContact, BatchOptions, BatchTask, MapReduceOptions, RunOptions, WorkerOptions,
};
use crate::commands::{Binary, Failure, say};

const SORT_MIB: u32 = 64;
/// The private node keeps only the history of one job.
const CACHE_MIB: u64 = 16;
const RESERVE_MIB: u64 = 1;
/// How often another process may take the node's port between its choice and its use.
const PORT_TRIES: u32 = 3;

impl From<BatchError> for Failure {
    fn from(error: BatchError) -> Failure {
        match error {
            BatchError::Refused(sentence) => Failure::Usage(sentence),
            BatchError::Failed(sentence) => Failure::Failed(sentence),
        }
    }
}

pub(in crate::commands) fn mapreduce(
    binary: &dyn Binary,
    options: MapReduceOptions,
) -> Result<(), Failure> {
    let text =
        TextOptions { normalizes: options.normalize_text, skips_header: options.skip_header };
    let MapReduceOptions { inputs, mapper, reducer, combiner, partitions, output, run, at, .. } =
        options;
    let job = MapReduce { inputs, text, mapper, combiner, reducer, partitions, output };
    run_job(binary, &Definition::of_mapreduce(job, job_options(&run))?, &run, &at)
}

pub(in crate::commands) fn batch(
    binary: &dyn Binary,
    BatchOptions { task, at }: BatchOptions,
) -> Result<(), Failure> {
    let said = match task {
        BatchTask::Run { job, run } => {
            return run_job(binary, &Definition::of_file(&job, job_options(&run))?, &run, &at);
        }
        BatchTask::Attach { id } => wait_for(attach(&cluster(&at)?, &id)),
        BatchTask::Cancel { id } => wait_for(cancel(&cluster(&at)?, &id)),
        BatchTask::Init => wait_for(init(&cluster(&at)?)),
    };
    said.map(say)
}

pub(in crate::commands) fn worker(options: WorkerOptions) -> Result<(), Failure> {
    let no_store =
        || Failure::Usage("use --s3, or --store with a directory that all workers share".into());
    let text = |word: &OsString| word.to_string_lossy().into_owned();
    let settings = WorkerSettings {
        machine: options.machine,
        slots: options.slots.unwrap_or_else(cores),
        store: store(&options.at).ok_or_else(no_store)?,
        scratch: options.scratch.unwrap_or_else(std::env::temp_dir),
        sort_mib: options.sort_mib.unwrap_or(SORT_MIB),
        allows_anyone: options.allow_anyone,
        allows_root: options.allow_root,
        private: options.private.first_chunk().map(|[directory, address, token]| Private {
            node: PrivateNode { directory: directory.into(), address: text(address) },
            token: text(token),
        }),
    };
    wait_for(mapreduce_batch::worker::run(cluster(&options.at)?, settings))
}

fn run_job(
    binary: &dyn Binary,
    definition: &Definition,
    run: &RunOptions,
    at: &BatchContact,
) -> Result<(), Failure> {
    let usage = |sentence: &str| Err(Failure::Usage(sentence.to_owned()));
    match &store(at).filter(|_| at.store.is_some() || !at.temporal.is_empty()) {
        Some(_) if run.workers.is_some() || run.sort_mib.is_some() => {
            usage("--workers and --sort-mib are for a job without --store: see quorate worker")
        }
        Some(store) => Ok(wait_for(submission::run(definition, &cluster(at)?, store))?.tell(say)?),
        None if !at.temporal.is_empty() => usage(
            "a job on a cluster needs --s3, or --store with a directory that its workers share",
        ),
        None => run_locally(binary, definition, run, at),
    }
}

fn run_locally(
    binary: &dyn Binary,
    definition: &Definition,
    run: &RunOptions,
    at: &BatchContact,
) -> Result<(), Failure> {
    let mut arguments = at.contact.access.tls_arguments();
    arguments.push(format!("--sort-mib={}", run.sort_mib.unwrap_or(SORT_MIB)).into());
    let lists = [
        ("endpoints", &at.contact.endpoints),
        ("kafka", &at.kafka),
        ("postgres", &at.postgres),
        ("s3", &at.s3),
    ];
    for (name, addresses) in lists.into_iter().filter(|(_, addresses)| !addresses.is_empty()) {
        arguments.push(format!("--{name}={}", addresses.join(",")).into());
    }
    let crew = Crew { count: run.workers.unwrap_or_else(cores), arguments };
    let (cluster, directory) = (cluster(at)?, JobDirectory::open(definition)?);
    let start = || start_private_node(binary, directory.path());
    let started = (1..PORT_TRIES).fold(start(), |started, _| started.or_else(|_| start()));
    let result = started.and_then(|(node, private)| {
        let (stopper, (end, ended)) = (node.stopper(), tokio::sync::oneshot::channel());
        let waiter = std::thread::spawn(move || drop(end.send(node.wait())));
        let result = wait_for(async {
            tokio::select! {
                result = local::run(definition, &private, &cluster, &crew) => result,
                Ok(Err(why)) = ended => Err(BatchError::Failed(format!("the job's node: {why}"))),
            }
        });
        stopper.stop();
        waiter.join().expect("waiting does not panic");
        Ok(result?.tell(say)?)
    });
    result.and(directory.close().map_err(Failure::from))
}

/// A node for workflows alone, on free ports of loopback that demand the job's certificate.
fn start_private_node(
    binary: &dyn Binary,
    directory: &Path,
) -> Result<(Node, PrivateNode), Failure> {
    let files = PrivateNode::certificates(directory)?;
    let free = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
    let address = free.map_err(|error| Failure::Failed(format!("no free port: {error}")))?;
    let any_port = || Some("127.0.0.1:0".to_owned());
    let mut settings = Settings {
        data_dir: Some(directory.join("node")),
        etcd: any_port(),
        peer: any_port(),
        admin: any_port(),
        cache_mib: Some(CACHE_MIB),
        reserve_mib: Some(RESERVE_MIB),
        front_ends: Some(1),
        cert_file: Some(files.member.clone()),
        key_file: Some(files.member_key.clone()),
        trusted_ca_file: Some(files.authority.clone()),
        peer_cert_file: Some(files.member),
        peer_key_file: Some(files.member_key),
        peer_trusted_ca_file: Some(files.authority),
        ..Settings::default()
    };
    settings.set_address(binary.workflow_protocol(), "temporal", address.to_string());
    let config = settings.resolve().map_err(Failure::Failed)?;
    let services = binary.services(&config).map_err(Failure::Failed)?;
    let node = Node::start(&config, services).map_err(Failure::Failed)?;
    Ok((node, PrivateNode { directory: directory.to_owned(), address: address.to_string() }))
}

/// With `--s3` alone, it is the bucket that is named after the namespace.
fn store(at: &BatchContact) -> Option<PathBuf> {
    at.store
        .clone()
        .or_else(|| (!at.s3.is_empty()).then(|| format!("s3://{}", at.namespace).into()))
}

fn job_options(run: &RunOptions) -> JobOptions {
    let rules = Rules {
        environment: run.env.iter().cloned().collect(),
        task_timeout_s: run.task_timeout.map(|limit| limit.as_secs_f64().ceil() as u64),
        has_backups: !run.no_backups,
    };
    JobOptions { files: run.files.clone(), rules, split_bytes: run.split_bytes }
}

/// Beside `--temporal`, the default endpoints might be those of another cluster.
fn cluster(at: &BatchContact) -> Result<Cluster, Failure> {
    let is_known = at.temporal.is_empty() || !at.contact.is_default();
    let addresses = Addresses {
        endpoints: if is_known { at.contact.endpoints.clone() } else { Vec::new() },
        temporal: at.temporal.clone(),
        kafka: at.kafka.clone(),
        postgres: at.postgres.clone(),
        s3: at.s3.clone(),
    };
    Ok(Cluster::new(at.contact.access.access()?, addresses, at.namespace.clone()))
}

/// Threads of attempts that are still blocked do not keep the process.
fn wait_for<T>(task: impl Future<Output = Result<T, BatchError>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::Failed(error.to_string()))?;
    let result = runtime.block_on(task);
    runtime.shutdown_background();
    Ok(result?)
}

fn cores() -> u32 {
    std::thread::available_parallelism().map_or(1, |cores| cores.get().min(256) as u32)
}
