//! The options of the command line.
//!
//! Their comments are the texts of `--help`. Not here: carrying out the commands (one file for
//! each).

mod access_options;
mod archive_options;
mod backup_options;
mod batch_options;
mod bench_options;
mod bucket_options;
mod budget_options;
mod chaos_options;
mod dev_options;
mod etcd_options;
mod face_options;
mod import_options;
mod init_options;
mod key_options;
mod list_options;
mod member_options;
mod observation_options;
mod offset_options;
mod role_options;
mod server_options;
mod shard_options;
mod slot_options;
mod start_options;
mod status_options;
mod tls_options;
mod topic_options;
mod upgrade_options;
mod user_options;
mod workflow_options;
mod written_time;

pub use access_options::{AccessOptions, Contact};
pub use archive_options::{
    ArchiveAccess, ArchiveChoice, ArchiveOptions, ArchiveSettings, ArchiveTask, ArchiveView,
    ArchiveWait, PromoteOptions, RestoreSource, StandbyNodes, StandbyOptions, StandbyTask,
};
pub use backup_options::{RestoreOptions, SnapshotOptions, SnapshotTask};
pub use batch_options::{
    BatchContact, BatchOptions, BatchTask, MapReduceOptions, RunOptions, WorkerOptions,
};
pub use bench_options::BenchOptions;
pub use bucket_options::{AccessKeyOptions, AccessKeyTask, BucketOptions, BucketTask, Quota};
pub use budget_options::{BudgetOptions, BudgetTask};
pub use chaos_options::ChaosOptions;
pub use dev_options::DevOptions;
pub use etcd_options::EtcdOptions;
pub use face_options::FaceOptions;
pub use import_options::{
    ExportOptions, ExportTask, ImportOptions, ImportTask, PostgresExport, PostgresImport,
    RedisImport,
};
pub use init_options::InitOptions;
pub use key_options::{CompactOptions, GetOptions, KeyOptions, PutOptions};
pub use list_options::{GroupOptions, GroupTask, ListTask, TopicOptions, TopicTask, ViewOptions};
pub use member_options::{MemberOptions, MemberTask};
pub use observation_options::ObservationOptions;
pub use offset_options::ResetOptions;
pub use role_options::{GrantOptions, RoleOptions, RoleTask, WantedRight};
pub use server_options::{ServerOptions, ServerTask, StartDevOptions};
pub use shard_options::{DrainOptions, ReplicasOptions, ReviveOptions, ShardsOptions};
pub use slot_options::{SlotTask, SlotsOptions};
pub use start_options::{JoinOptions, StartOptions};
pub use status_options::StatusOptions;
pub use tls_options::TlsOptions;
pub use topic_options::{
    AlterOptions, ConsumeOptions, CreateOptions, DeleteOptions, ProduceOptions,
};
pub use upgrade_options::{UpgradeOptions, UpgradeTask};
pub use user_options::{AuthOptions, AuthTask, UserOptions, UserTask};
pub use workflow_options::{QueueOptions, QueueTask, TemporalContact, WorkflowOptions};

use std::ops::Range;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{Args, CommandFactory, Parser, Subcommand};
use simulator::{Feature, Profile};

/// A fault-tolerant server for PostgreSQL, Kafka, Redis, S3, etcd and Temporal clients.
#[derive(Debug, Parser)]
#[command(name = "quorate", version, propagate_version = true, args_override_self = true)]
pub struct Arguments {
    /// The command.
    #[command(subcommand)]
    pub task: Task,
}

/// One task of the binary.
#[derive(Debug, Subcommand)]
pub enum Task {
    /// Write the settings, certificates and root password of a secure cluster: a folder for each
    /// host. Also adds and removes hosts, and renews certificates.
    Init(InitOptions),
    /// Run one node.
    Start(Box<StartOptions>),
    /// Add a new node to a running cluster, and run it.
    Join(Box<JoinOptions>),
    /// Start a local cluster for trials and development, or for one command such as a test suite.
    Dev(Box<DevOptions>),
    /// Write an etcd key.
    Put(PutOptions),
    /// Print an etcd key and its value.
    Get(GetOptions),
    /// Delete an etcd key.
    Del(KeyOptions),
    /// Print changes to an etcd key as they happen.
    Watch(KeyOptions),
    /// Show the state of every node and of the cluster.
    Status(StatusOptions),
    /// List, add, promote, update and remove the cluster's nodes, or transfer leadership.
    Member(MemberOptions),
    /// Save a backup, or check one.
    Snapshot(SnapshotOptions),
    /// Inspect, mark and verify the continuous backup (point-in-time recovery).
    Archive(ArchiveOptions),
    /// Restore a backup or an archive into the data directory of a node of a new cluster. Run it
    /// once for each node, with the same backup and options.
    Restore(RestoreOptions),
    /// Inspect a standby cluster, whose nodes run with --standby-of.
    Standby(StandbyOptions),
    /// Make a standby cluster the primary (failover). The old one is read-only from then on.
    Promote(PromoteOptions),
    /// Move data in from PostgreSQL, Redis or Valkey.
    Import(ImportOptions),
    /// Move a database out to PostgreSQL.
    Export(ExportOptions),
    /// Drop old revisions of etcd keys.
    #[command(alias = "compaction")]
    Compact(CompactOptions),
    /// Reclaim the disk space of deleted data on every node now.
    Defrag(Contact),
    /// Clear the quota alarm on every node. Writes continue until the data grows again.
    Disarm(Contact),
    /// Add and delete users, and change their passwords and roles.
    User(UserOptions),
    /// Add and delete roles, and grant them permissions on keys, topics, databases, namespaces and
    /// buckets.
    Role(RoleOptions),
    /// Turn authentication on or off.
    Auth(AuthOptions),
    /// Add, list and remove S3 access keys.
    AccessKey(AccessKeyOptions),
    /// Show the size of S3 buckets, create one, set a quota, or check that all objects can be read.
    Buckets(BucketOptions),
    /// Show what each service, database, topic, bucket and namespace stores, or limit it.
    Budget(BudgetOptions),
    /// Show Kafka topics: leaders, in-sync replicas, offsets. Or create, change, move and delete
    /// them, and produce or consume records.
    Topics(TopicOptions),
    /// Show Kafka consumer groups and their lag, or reset their offsets.
    Groups(GroupOptions),
    /// List running workflows and what they wait for.
    Workflows(WorkflowOptions),
    /// Show a workflow task queue, or set its concurrency limit, rate limit, circuit breaker and
    /// retry budget.
    Queue(QueueOptions),
    /// Run your own commands over the lines of files, topics and tables: map, sort, reduce. Needs
    /// no cluster, and resumes after Ctrl-C or a crash.
    Mapreduce(Box<MapReduceOptions>),
    /// Run a graph of MapReduce stages from a file, or follow or cancel a job.
    Batch(Box<BatchOptions>),
    /// Run the commands of a cluster's batch jobs on this machine.
    Worker(Box<WorkerOptions>),
    /// Run a server for test suites that use a Temporal SDK.
    Server(ServerOptions),
    /// Show the Raft groups, with their leaders and replicas.
    Shards(ShardsOptions),
    /// Show the replication factor of the cluster, or change it online.
    Replicas(ReplicasOptions),
    /// Show which Raft group owns each Redis Cluster slot, or move slots.
    Slots(SlotsOptions),
    /// Move all leadership off a node, and all voting replicas that other nodes can take. Use it
    /// before maintenance, or before the node is removed.
    Drain(DrainOptions),
    /// Recover the Raft groups that have permanently lost their majority. Remove the lost nodes
    /// first. Writes that only they had are lost, and later SQL commits may be rolled back.
    Revive(ReviveOptions),
    /// Start retention, expiry and timers in a clone that `dev --from` has made.
    Thaw(Contact),
    /// Finalize a rolling upgrade. Until then it can be rolled back.
    Upgrade(UpgradeOptions),
    /// Print the next number of a sequence. No other caller gets the same number.
    Sequence(SequenceOptions),
    /// Measure a Quorate or etcd cluster under load.
    Bench(Box<BenchOptions>),
    /// Run simulated clusters, one for each seed, and check the guarantees.
    Sim(SimOptions),
    /// Inject faults into a real cluster under load, check the guarantees, and write a report.
    Chaos(Box<ChaosOptions>),
    /// Kill leaders under load, and check the guarantees.
    Failover(FailoverOptions),
    /// Run, break, compare and serve protocols such as Paxos, VSR and ZAB, or your own.
    #[command(disable_help_flag = true, disable_version_flag = true)]
    Lab {
        /// The lab's command and its options; `quorate lab --help` lists them.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<std::ffi::OsString>,
    },
    /// Read updates of shared documents for the node that has started this process.
    #[command(hide = true)]
    DocumentJobs {
        /// The memory that it may take.
        memory_bytes: u64,
    },
    /// Print the completion script for a shell.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
}

/// Options of `sequence`.
#[derive(Debug, Args)]
pub struct SequenceOptions {
    /// The key that holds the sequence. The first number is 1.
    pub name: String,
    #[command(flatten)]
    pub contact: Contact,
}

/// Options of `sim`.
#[derive(Debug, Args)]
pub struct SimOptions {
    /// Seeds to run, such as 0..200; the end is exclusive [default: 0..50].
    #[arg(long, value_parser = parse_seeds)]
    pub seeds: Option<Range<u64>>,
    /// A single seed to run, such as one that failed.
    #[arg(long, conflicts_with = "seeds")]
    pub seed: Option<u64>,
    /// Seeds to run in parallel [default: one per core].
    #[arg(long)]
    pub jobs: Option<usize>,
    /// Start no more seeds after this many hours, such as 0.5. Without --seeds, run until then.
    #[arg(long, value_parser = parse_hours, conflicts_with = "seed")]
    pub hours: Option<f64>,
    /// Nodes of every cluster, 3 to 5 [default: chosen by the seed].
    #[arg(long, value_parser = parse_nodes)]
    pub nodes: Option<usize>,
    /// Kind of faults: calm, swarm, hostile, wan, founding or archive. beyond-clock-bound and
    /// lying-fsync exceed what the guarantees cover; these runs must find a violation.
    #[arg(long, value_parser = parse_profile, default_value = "swarm")]
    pub profile: Profile,
    /// Exercise only these features, such as Available,Documents, and with few etcd clients
    /// [default: chosen by the seed].
    #[arg(long, value_parser = parse_feature, value_delimiter = ',')]
    pub features: Vec<Feature>,
    /// Write the events of the single seed to this file, as lines of JSON
    /// (docs/internals/testing.md).
    #[arg(long)]
    pub trace: Option<PathBuf>,
    /// Include the steps of every machine in the trace.
    #[arg(long, requires = "trace")]
    pub details: bool,
    /// Spend more runs on finding the fewest faults with which the first failing seed still fails.
    #[arg(long)]
    pub shrink: bool,
    /// Directory for the report (HTML) about the first failing seed.
    #[arg(long, default_value = ".")]
    pub report: PathBuf,
}

fn parse_profile(text: &str) -> Result<Profile, String> {
    let found = Profile::ALL.into_iter().find(|(name, _)| *name == text);
    let names = || Profile::ALL.map(|(name, _)| name).join(", ");
    found.map(|(_, profile)| profile).ok_or_else(|| format!("it must be one of {}", names()))
}

fn parse_feature(text: &str) -> Result<Feature, String> {
    let found = Feature::all().find(|feature| format!("{feature:?}").eq_ignore_ascii_case(text));
    found.ok_or_else(|| format!("it must be among {:?}", Feature::all().collect::<Vec<_>>()))
}

fn parse_nodes(text: &str) -> Result<usize, String> {
    let nodes = text.parse().ok().filter(|nodes| (3..=5).contains(nodes));
    nodes.ok_or_else(|| "it must be 3, 4 or 5".to_owned())
}

fn parse_hours(text: &str) -> Result<f64, String> {
    let hours = text.parse().ok().filter(|hours| *hours > 0.0 && *hours <= 10_000.0);
    hours.ok_or_else(|| "it must be a number of hours above 0".to_owned())
}

fn parse_seeds(text: &str) -> Result<Range<u64>, String> {
    let malformed = || format!("{text:?} should look like 0..200");
    let (from, to) = text.split_once("..").ok_or_else(malformed)?;
    let number = |text: &str| text.parse::<u64>().map_err(|_| malformed());
    let seeds = number(from)?..number(to)?;
    if seeds.is_empty() { Err(format!("{text:?} holds no seed")) } else { Ok(seeds) }
}

/// Options of the failover run.
#[derive(Debug, Args)]
pub struct FailoverOptions {
    /// Run the etcd servers of this binary instead of Quorate, to check the test itself.
    #[arg(long)]
    pub etcd_binary: Option<PathBuf>,
    /// Keep unsynced log writes in memory, so that a kill acts like a power loss. Every fourth kill
    /// hits all nodes.
    #[arg(long)]
    pub power_loss: bool,
    /// Do not fsync the log. The run must then find lost writes.
    #[arg(long, requires = "power_loss")]
    pub no_sync: bool,
    /// Pause leaders for a few seconds instead of killing them.
    #[arg(long, conflicts_with = "power_loss")]
    pub pause: bool,
    /// Isolate leaders from the other nodes for a few seconds instead of killing them.
    #[arg(long, conflicts_with_all = ["power_loss", "pause"])]
    pub cut_off: bool,
    /// Start with nodes that support only feature level 1, and upgrade them one by one.
    #[arg(long)]
    pub upgrade: bool,
    /// Start with this older binary instead.
    #[arg(long, requires = "upgrade")]
    pub upgrade_from: Option<PathBuf>,
    /// Use TLS between nodes and with clients.
    #[arg(long)]
    pub tls: bool,
    /// Use TLS and authentication.
    #[arg(long)]
    pub secure: bool,
    /// Fail if the median time from a fault to the next successful write is longer, in
    /// milliseconds.
    #[arg(long)]
    pub median_max_ms: Option<u64>,
    /// Duration of the run in seconds.
    #[arg(long, default_value_t = 120)]
    pub seconds: u64,
    /// Number of faults. On a slow machine, the run may take up to three times the duration.
    #[arg(
        long,
        value_parser = clap::value_parser!(u16).range(1..),
        conflicts_with = "power_loss"
    )]
    pub strikes: Option<u16>,
    /// Seconds between the end of one fault and the next [default: 5, or 8 for faults that take
    /// longer].
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    pub every: Option<u64>,
    /// Print one line of JSON.
    #[arg(long)]
    pub json: bool,
    /// Number of nodes.
    #[arg(long, default_value_t = 3)]
    pub nodes: usize,
    /// Number added to every port.
    #[arg(long, default_value_t = 0)]
    pub offset: u16,
    /// Directory for the data of the nodes. It must not exist.
    #[arg(long)]
    pub data_dir: PathBuf,
    /// Seed of the load.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
}

/// Help and version are answers; anything else is one sentence.
pub fn refuse(error: &clap::Error) -> ExitCode {
    if !error.use_stderr() {
        // A closed pipe is no reason to complain about.
        drop(error.print());
        return ExitCode::SUCCESS;
    }
    if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        eprintln!("quorate: what to do? {}", choices(&error.to_string()));
        return ExitCode::from(2);
    }
    // What follows the first empty line is usage and a tip, not the reason.
    let text = error.to_string();
    let reason = text.split("\n\n").next().unwrap_or("unknown setting");
    let sentence = reason.split_whitespace().collect::<Vec<_>>().join(" ");
    let tip = text.lines().find_map(|line| line.trim().strip_prefix("tip: "));
    let tip = tip.map_or_else(String::new, |tip| format!("; {tip}"));
    eprintln!("quorate: {}{tip}", sentence.trim_start_matches("error: "));
    ExitCode::from(2)
}

/// The commands to choose from, given the help of the command that lacks one.
fn choices(help: &str) -> String {
    let usage = help.lines().find_map(|line| line.strip_prefix("Usage: ")).unwrap_or_default();
    let Some(command) = usage.split(' ').nth(1).filter(|word| !word.starts_with(['<', '['])) else {
        return "use start, join, dev, status or restore; quorate --help says more".to_owned();
    };
    let all = Arguments::command();
    let tasks = all.find_subcommand(command).into_iter().flat_map(clap::Command::get_subcommands);
    let names: Vec<&str> = tasks.map(clap::Command::get_name).collect();
    format!("use one of {}; quorate {command} --help says more", names.join(", "))
}
