//! The options of the command line.
//!
//! Their comments are the texts of `--help`. Not here: carrying out the commands (one file for
//! each).

mod access_options;
mod backup_options;
mod batch_options;
mod bench_options;
mod bucket_options;
mod chaos_options;
mod etcd_options;
mod face_options;
mod key_options;
mod list_options;
mod member_options;
mod observation_options;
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

pub use access_options::{AccessOptions, Contact};
pub use backup_options::{RestoreOptions, SnapshotOptions, SnapshotTask};
pub use batch_options::{
    BatchContact, BatchOptions, BatchTask, MapReduceOptions, RunOptions, WorkerOptions,
};
pub use bench_options::BenchOptions;
pub use bucket_options::{AccessKeyOptions, AccessKeyTask, BucketOptions, BucketTask, Quota};
pub use chaos_options::ChaosOptions;
pub use etcd_options::EtcdOptions;
pub use face_options::FaceOptions;
pub use key_options::{CompactOptions, GetOptions, KeyOptions, PutOptions};
pub use list_options::{GroupOptions, ListTask, TopicOptions, TopicTask, ViewOptions};
pub use member_options::{MemberOptions, MemberTask};
pub use observation_options::ObservationOptions;
pub use role_options::{GrantOptions, RoleOptions, RoleTask, WantedRight};
pub use server_options::{ServerOptions, ServerTask, StartDevOptions};
pub use shard_options::{DrainOptions, ReviveOptions, ShardsOptions};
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

/// A replicated store that serves the clients of etcd, Kafka, PostgreSQL, Redis, Temporal and S3.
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
    /// Run one node.
    Start(Box<StartOptions>),
    /// Add a new node to a running cluster, and run it.
    Join(Box<JoinOptions>),
    /// Start a local cluster for trials and development.
    Dev(DevOptions),
    /// Write a key of etcd's clients.
    Put(PutOptions),
    /// Print such a key and its value.
    Get(GetOptions),
    /// Delete such a key.
    Del(KeyOptions),
    /// Print changes of such a key as they happen.
    Watch(KeyOptions),
    /// Show the state of every member and of the cluster.
    Status(StatusOptions),
    /// List, add, promote, update and remove members, or move the leader.
    Member(MemberOptions),
    /// Save a backup, or check one.
    Snapshot(SnapshotOptions),
    /// Create the data directory of a new cluster's member from a backup. Run it once for each
    /// member, with the same backup and options.
    Restore(RestoreOptions),
    /// Drop old versions of keys.
    #[command(alias = "compaction")]
    Compact(CompactOptions),
    /// Have each member give back the space of deleted data now.
    Defrag(Contact),
    /// End the alarm about a full quota at each member. Writes go on until the state grows.
    Disarm(Contact),
    /// Add and delete users, and change their passwords and roles.
    User(UserOptions),
    /// Add and delete roles, and grant them keys, topics, databases, namespaces and buckets.
    Role(RoleOptions),
    /// Turn authentication on or off.
    Auth(AuthOptions),
    /// Add, list and remove the access keys with which S3's clients sign requests.
    AccessKey(AccessKeyOptions),
    /// Show what S3's buckets hold, set a quota, or check that all files can be read.
    Buckets(BucketOptions),
    /// Show Kafka's topics: leaders, replicas in sync, offsets. Or create, change, move and delete
    /// them, and produce or consume records.
    Topics(TopicOptions),
    /// Show the consumer groups of Kafka's topics, and how far they lag.
    Groups(GroupOptions),
    /// Show which workflows run, and what they wait for.
    Workflows(WorkflowOptions),
    /// Show a task queue of workflows, or limit what it gives out.
    Queue(QueueOptions),
    /// Run your own commands over the lines of files, topics and tables: map, sort, reduce. Needs
    /// no cluster, and goes on after Ctrl-C or a crash.
    Mapreduce(Box<MapReduceOptions>),
    /// Run a graph of such stages from a file, or follow or cancel a job.
    Batch(Box<BatchOptions>),
    /// Run the commands of a cluster's batch jobs on this machine.
    Worker(Box<WorkerOptions>),
    /// Run a server for test suites of Temporal's SDKs.
    Server(ServerOptions),
    /// Show which members keep which replication groups (Raft groups).
    Shards(ShardsOptions),
    /// Show which groups have which slots of Redis Cluster, or move slots.
    Slots(SlotsOptions),
    /// Have a member lead no replication group, and vote in none that others can keep. Use it
    /// before maintenance, or before the member is removed.
    Drain(DrainOptions),
    /// Let a replication group that has lost its majority for good go on with the copy that is
    /// left. Remove the lost members first. What only they had is lost.
    Revive(ReviveOptions),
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

/// Options of `dev`.
#[derive(Debug, Args)]
pub struct DevOptions {
    /// Number of nodes of a new cluster, 1 to 5 [default: 3].
    #[arg(long)]
    pub nodes: Option<usize>,
    /// Directory for the data of all nodes.
    #[arg(long, default_value = "quorate-data")]
    pub data_dir: PathBuf,
    /// Number added to every port of a new cluster. Above 3000, some ports may be in use by
    /// outgoing connections.
    #[arg(long)]
    pub offset: Option<u16>,
    /// Spread the nodes of a new cluster over so many regions, with a delay between them.
    #[arg(long)]
    pub regions: Option<usize>,
    /// Round trip between two regions, at most 300ms [default: 80ms].
    #[arg(long, value_parser = chaos_options::parse_delay)]
    pub region_delay: Option<std::time::Duration>,
    /// Print a line of JSON for each node that is ready, then {"ready":true}.
    #[arg(long)]
    pub json: bool,
    /// Restart nodes that end.
    #[arg(long)]
    pub restart: bool,
    /// Use TLS and authentication. The certificates and the password of the user root are created
    /// in the data directory; the password is also shown.
    #[arg(long)]
    pub secure: bool,
    /// Serve a page that breaks the cluster, and let `quorate chaos` inject faults into the nodes
    /// through their admin ports.
    #[arg(long, conflicts_with = "etcd_binary")]
    pub enable_faults: bool,
    /// Run the etcd servers of this binary instead of Quorate.
    #[arg(long, hide = true)]
    pub etcd_binary: Option<PathBuf>,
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
    /// Seeds to run, such as 0..200, without the last one [default: 0..50].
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
    /// Members of every cluster, 3 to 5 [default: chosen by the seed].
    #[arg(long, value_parser = parse_nodes)]
    pub nodes: Option<usize>,
    /// Kind of faults: calm, swarm, hostile, wan or founding. beyond-clock-bound and lying-fsync
    /// exceed what the guarantees cover; these runs must find a violation.
    #[arg(long, value_parser = parse_profile, default_value = "swarm")]
    pub profile: Profile,
    /// Exercise only these features, such as Available,Documents, and with few clients of etcd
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
    /// Do not sync the log. The run must then find lost writes.
    #[arg(long, requires = "power_loss")]
    pub no_sync: bool,
    /// Pause leaders for a few seconds instead of killing them.
    #[arg(long, conflicts_with = "power_loss")]
    pub pause: bool,
    /// Isolate leaders from the other members for a few seconds instead of killing them.
    #[arg(long, conflicts_with_all = ["power_loss", "pause"])]
    pub cut_off: bool,
    /// Start with nodes that support only feature level 1, and upgrade them one by one.
    #[arg(long)]
    pub upgrade: bool,
    /// Start with this older binary instead.
    #[arg(long, requires = "upgrade")]
    pub upgrade_from: Option<PathBuf>,
    /// Use TLS between members and with clients.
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
    /// Number of members.
    #[arg(long, default_value_t = 3)]
    pub nodes: usize,
    /// Number added to every port.
    #[arg(long, default_value_t = 0)]
    pub offset: u16,
    /// Directory for the data of the members. It must not exist.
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
        return "say start, join, dev, status or restore; quorate --help says more".to_owned();
    };
    let all = Arguments::command();
    let tasks = all.find_subcommand(command).into_iter().flat_map(clap::Command::get_subcommands);
    let names: Vec<&str> = tasks.map(clap::Command::get_name).collect();
    format!("say one of {}; quorate {command} --help says more", names.join(", "))
}
