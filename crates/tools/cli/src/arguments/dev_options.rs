//! Options of `dev`.

use std::ffi::OsString;
use std::net::{IpAddr, Ipv6Addr};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::{RestoreSource, chaos_options};

/// Options of `dev`.
#[derive(Debug, Args)]
pub struct DevOptions {
    /// Number of nodes of a new cluster, 1 to 5 [default: 3; for a COMMAND, 1].
    #[arg(long)]
    pub nodes: Option<usize>,
    /// Directory for the data of all nodes.
    #[arg(long, default_value = "quorate-data")]
    pub data_dir: PathBuf,
    /// Number added to every port of a new cluster. Above 3000, some ports may be in use by
    /// outgoing connections.
    #[arg(long)]
    pub offset: Option<u16>,
    /// Spread the nodes of a new cluster over this many regions, with a delay between them.
    #[arg(long)]
    pub regions: Option<usize>,
    /// Round-trip time between two regions, at most 300ms [default: 80ms].
    #[arg(long, value_parser = chaos_options::parse_delay)]
    pub region_delay: Option<Duration>,
    /// Print a line of JSON for each node that is ready, then {"ready":true}.
    #[arg(long)]
    pub json: bool,
    /// Restart nodes that exit.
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
    /// The version of PostgreSQL that clients are told, and whose catalogs they find [default: 15].
    #[arg(
        long, value_name = "VERSION", value_parser = ["15", "17"], conflicts_with = "etcd_binary"
    )]
    pub postgres_version: Option<String>,
    /// Back up continuously to s3://BUCKET/PREFIX or a directory.
    #[arg(long, value_name = "LOCATION", conflicts_with = "etcd_binary")]
    pub archive: Option<String>,
    /// Retention time of the archive: a duration such as 36h or 30d, or forever [default: 14d].
    #[arg(long, value_name = "DURATION")]
    pub archive_keep: Option<String>,
    /// Restore an archive or a backup file into a clone of one node, on free ports. Nothing expires
    /// in it until `quorate thaw`. For a COMMAND, time runs, and a file can fill several nodes.
    #[arg(long, value_name = "LOCATION", conflicts_with_all = [
        "offset", "regions", "region_delay", "secure", "enable_faults", "etcd_binary",
        "archive", "archive_keep",
    ])]
    pub from: Option<PathBuf>,
    /// Clone only these services, such as tables,files. Users and etcd keys are always included.
    #[arg(long, value_name = "SERVICES", value_delimiter = ',', requires = "from")]
    pub only: Vec<String>,
    #[command(flatten)]
    pub source: RestoreSource,
    /// Run the etcd servers of this binary instead of Quorate.
    #[arg(long, hide = true)]
    pub etcd_binary: Option<PathBuf>,
    /// Seed a new cluster with a shell script, a program, a .sql file for psql, a command line, or
    /// the files of a folder by name. Several run in order, with the same variables as a COMMAND.
    #[arg(long, value_name = "SCRIPT", conflicts_with = "etcd_binary")]
    pub init: Vec<OsString>,
    /// Also serve clients at this IP address, such as 0.0.0.0 in a container.
    #[arg(long, value_name = "ADDRESS", conflicts_with = "etcd_binary")]
    pub listen: Option<IpAddr>,
    /// The host at which these clients reach the nodes. Kafka clients are sent there [default:
    /// the address of --listen, or 127.0.0.1 for a wildcard].
    #[arg(long, value_name = "HOST", requires = "listen", value_parser = parse_host)]
    pub advertise_host: Option<String>,
    /// Also serve Kafka, Redis, Sentinel and Redis Cluster clients of a further network, which
    /// reach the nodes at HOST. The first of these listeners has each port plus 2, the next plus 4.
    #[arg(long, value_name = "NAME=HOST", requires = "listen", value_parser = parse_listener)]
    pub named_listener: Vec<(String, String)>,
    /// While COMMAND runs, kill a leader, start it again, wait this long, and repeat. Then list the
    /// faults. Implies three nodes [default: 2s].
    #[arg(
        long, value_name = "INTERVAL", num_args = 0..=1, default_missing_value = "2s",
        value_parser = parse_interval, requires = "command"
    )]
    pub kill_leaders: Option<Duration>,
    /// The directory of the process that has started this one for a COMMAND.
    #[arg(long, hide = true, requires = "command")]
    pub supervise: Option<PathBuf>,
    /// Run this command with a temporary cluster on free ports, and exit with its code. It gets
    /// DATABASE_URL, REDIS_URL, KAFKA_BOOTSTRAP_SERVERS, AWS_ENDPOINT_URL, TEMPORAL_ADDRESS,
    /// ETCD_ENDPOINTS and more.
    #[arg(last = true, conflicts_with_all = [
        "data_dir", "offset", "regions", "region_delay", "json", "restart", "secure",
        "enable_faults", "archive", "archive_keep", "etcd_binary", "listen", "advertise_host",
    ])]
    pub command: Vec<OsString>,
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    let time = chaos_options::parse_delay(text).or_else(|_| chaos_options::parse_duration(text));
    let time = time.ok().filter(|time| *time <= Duration::from_secs(24 * 3600));
    time.ok_or_else(|| "it should look like 500ms, 10s or 1m, and be at most a day".to_owned())
}

fn parse_listener(text: &str) -> Result<(String, String), String> {
    let (name, host) = text.split_once('=').ok_or("it should look like inside=quorate")?;
    Ok((name.to_owned(), parse_host(host)?))
}

fn parse_host(text: &str) -> Result<String, String> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-._".contains(letter);
    let is_host =
        (!text.is_empty() && text.chars().all(is_plain)) || text.parse::<Ipv6Addr>().is_ok();
    is_host.then(|| text.to_owned()).ok_or_else(|| "it must be a host without a port".to_owned())
}
