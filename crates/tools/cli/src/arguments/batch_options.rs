//! Options of `mapreduce`, `batch` and `worker`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, value_parser};

use super::Contact;
use super::chaos_options::parse_duration;

/// The cluster of a job's workers, topics and tables.
#[derive(Debug, Args)]
#[command(next_help_heading = "Cluster")]
pub struct BatchContact {
    /// host:port of the nodes' Temporal listeners [default: discovered through --endpoints].
    #[arg(long, global = true, value_name = "HOST:PORT", value_delimiter = ',')]
    pub temporal: Vec<String>,
    /// host:port of the nodes' Kafka listeners.
    #[arg(long, global = true, value_name = "HOST:PORT", value_delimiter = ',')]
    pub kafka: Vec<String>,
    /// host:port of the nodes' PostgreSQL listeners.
    #[arg(long, global = true, value_name = "HOST:PORT", value_delimiter = ',')]
    pub postgres: Vec<String>,
    /// host:port of the nodes' S3 listeners, the nearest first. Credentials come from
    /// AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    #[arg(long, global = true, value_name = "HOST:PORT", value_delimiter = ',')]
    pub s3: Vec<String>,
    /// Namespace of the jobs and their workers.
    #[arg(long, global = true, default_value = "batch")]
    pub namespace: String,
    /// s3://BUCKET/PATH, or a directory that all workers and this command share. With it, a job
    /// runs on the cluster's workers [default with --temporal and --s3: s3://NAMESPACE].
    #[arg(long, global = true, value_name = "DIR")]
    pub store: Option<PathBuf>,
    #[command(flatten)]
    pub contact: Contact,
}

/// Options of `mapreduce`.
#[derive(Debug, Args)]
pub struct MapReduceOptions {
    /// A file, directory or pattern, MACHINE:/PATH, s3://BUCKET/PATH, topic:NAME or
    /// table:DATABASE.TABLE. gzip, bzip2, zstd, xz, lz4 and snappy are decompressed. Can be
    /// repeated.
    #[arg(long = "input", value_name = "INPUT", required = true, num_args = 1..)]
    pub inputs: Vec<OsString>,
    /// In input files, turn CRLF and CR into LF, and drop a byte order mark (BOM) of UTF-8.
    #[arg(long)]
    pub normalize_text: bool,
    /// Drop the first line of each input file, such as the header of a CSV.
    #[arg(long)]
    pub skip_header: bool,
    /// Shell command that gets the lines of a split. The key of a line that it prints ends at the
    /// first tab [default: lines pass unchanged].
    #[arg(long, value_name = "COMMAND")]
    pub mapper: Option<String>,
    /// Shell command that gets the lines of a partition, sorted by key. Without it, nothing is
    /// sorted.
    #[arg(long, value_name = "COMMAND")]
    pub reducer: Option<String>,
    /// Shell command that shrinks a mapper's sorted lines before the reducers get them.
    #[arg(long, value_name = "COMMAND", requires = "reducer")]
    pub combiner: Option<String>,
    /// Number of reducers, 1 to 256 [default: one for each slot].
    #[arg(id = "reducers", long = "partitions", value_name = "COUNT", requires = "reducer")]
    #[arg(value_parser = value_parser!(u32).range(1..=256))]
    pub partitions: Option<u32>,
    /// A directory that does not exist yet, MACHINE:/PATH, s3://BUCKET/PREFIX, topic:NAME or
    /// table:DATABASE.TABLE.
    #[arg(long)]
    pub output: OsString,
    #[command(flatten)]
    pub run: RunOptions,
    #[command(flatten)]
    pub at: BatchContact,
}

/// How a job runs.
#[derive(Debug, Args)]
pub struct RunOptions {
    /// A file to ship to the commands' working directory. Files that a command names by a relative
    /// path are shipped anyway. Can be repeated.
    #[arg(long = "file", value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// An environment variable for the commands. Can be repeated.
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_variable)]
    pub env: Vec<(String, String)>,
    /// Fail an attempt that runs longer, such as 90s or 10m [default: no limit].
    #[arg(long, value_name = "TIME", value_parser = parse_limit)]
    pub task_timeout: Option<Duration>,
    /// Turn off speculative execution of slow tasks.
    #[arg(long)]
    pub no_backups: bool,
    /// Bytes of input for one task [default: 1 to 64 MiB, so that all slots have work].
    #[arg(long, value_name = "BYTES", value_parser = value_parser!(u64).range(1..))]
    pub split_bytes: Option<u64>,
    /// Without a cluster: the number of worker processes [default: one per core].
    #[arg(long, value_parser = value_parser!(u32).range(1..=256))]
    pub workers: Option<u32>,
    /// Without a cluster: sort buffer of each worker in MiB [default: 64].
    #[arg(long, value_name = "MIB", value_parser = value_parser!(u32).range(1..=2048))]
    pub sort_mib: Option<u32>,
}

/// Options of `batch`.
#[derive(Debug, Args)]
pub struct BatchOptions {
    #[command(subcommand)]
    pub task: BatchTask,
    #[command(flatten)]
    pub at: BatchContact,
}

/// What can be done with jobs.
#[derive(Debug, Subcommand)]
pub enum BatchTask {
    /// Run the graph of stages in a TOML file. After an interruption, the same command resumes it.
    Run {
        /// The file.
        job: PathBuf,
        #[command(flatten)]
        run: RunOptions,
    },
    /// Follow a cluster job until it ends.
    Attach {
        /// The job's id.
        id: String,
    },
    /// Cancel a cluster job, unless it has begun to write its outputs.
    Cancel {
        /// The job's id.
        id: String,
    },
    /// Create the namespace of jobs. Needed only if authentication is on.
    Init,
}

/// Options of `worker`. Every user who may write to the namespace can run commands on this machine.
#[derive(Debug, Args)]
pub struct WorkerOptions {
    /// Number of concurrent tasks [default: one per core].
    #[arg(long, value_parser = value_parser!(u32).range(1..=256))]
    pub slots: Option<u32>,
    /// The name of this machine in MACHINE:/PATH [default: the host's name].
    #[arg(long, value_name = "NAME")]
    pub machine: Option<String>,
    /// Sort buffer of each slot in MiB [default: 64].
    #[arg(long, value_name = "MIB", value_parser = value_parser!(u32).range(1..=2048))]
    pub sort_mib: Option<u32>,
    /// Local directory for commands and for lines that do not fit into memory [default: the
    /// temporary directory].
    #[arg(long, value_name = "DIR")]
    pub scratch: Option<PathBuf>,
    /// Work for a cluster without authentication. Each of its clients can then run commands here.
    #[arg(long)]
    pub allow_anyone: bool,
    /// Run commands as root.
    #[arg(long)]
    pub allow_root: bool,
    /// Work for a command without a cluster: its directory, its node, and this worker's token.
    #[arg(long, hide = true, num_args = 3)]
    pub private: Vec<OsString>,
    #[command(flatten)]
    pub at: BatchContact,
}

fn parse_variable(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
    parts.ok_or_else(|| "it should look like NAME=VALUE".to_owned())
}

fn parse_limit(text: &str) -> Result<Duration, String> {
    let limit = parse_duration(text)?;
    if limit.is_zero() { Err("it must be above 0".to_owned()) } else { Ok(limit) }
}
