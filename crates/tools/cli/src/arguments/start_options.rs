//! Options of `start` and `join`: the settings of a node.

use std::num::NonZeroU32;
use std::path::PathBuf;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use super::{AccessOptions, EtcdOptions, FaceOptions, ObservationOptions, TlsOptions};

/// Options of `start`. Each can also be set by an environment variable (QUORATE_DATA_DIR for
/// --data-dir) or in the configuration file (data-dir = "…"). The command line takes precedence,
/// then the environment. etcd's flags, variables and configuration file work too
/// (--listen-client-urls, ETCD_DATA_DIR).
#[derive(Debug, Args)]
pub struct StartOptions {
    /// Configuration file (TOML). Settings have the names of these flags. In paths of data and
    /// keys, $CONFIG_DIR is the folder of this file.
    #[arg(long)]
    pub config: Option<PathBuf>,
    /// Name of this node, unique in its cluster [default: default].
    #[arg(long)]
    pub name: Option<String>,
    /// Rack or availability zone of this node. Replicas of topics and tables are spread across
    /// zones [default: unchanged].
    #[arg(long)]
    pub rack: Option<String>,
    /// Region of this node: quorum views can stay within one region [default: unchanged].
    #[arg(long)]
    pub region: Option<String>,
    /// Data directory [default: quorate-data/NAME].
    #[arg(long)]
    pub data_dir: Option<PathBuf>,
    /// Listen addresses for etcd clients: host:port, separated by commas [default: 127.0.0.1:2379].
    #[arg(long)]
    pub etcd: Option<String>,
    /// Listen addresses for other nodes: host:port, separated by commas [default: as in
    /// --initial-cluster, or 127.0.0.1:2380].
    #[arg(long)]
    pub peer: Option<String>,
    /// Listen addresses for status and metrics: host:port, separated by commas [default:
    /// 127.0.0.1:2381, or any free port if that one is taken].
    #[arg(long)]
    pub admin: Option<String>,
    /// `new` for a new cluster; `existing` for a node that was added to a running one; `auto` to
    /// found, join or replace this node's former self, as the other nodes' replies demand.
    #[arg(long)]
    pub initial_cluster_state: Option<String>,
    /// Let nodes with a peer certificate add themselves, and replace their former selves.
    #[arg(long, num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    pub accept_joins: Option<bool>,
    /// Addresses or networks of load balancers that name their clients by the PROXY protocol,
    /// version 2, separated by commas.
    #[arg(long, value_name = "NETWORKS")]
    pub trusted_proxies: Option<String>,
    /// URL at which other nodes reach this one [default: as in --initial-cluster].
    #[arg(long)]
    pub initial_advertise_peer_urls: Option<String>,
    /// The first nodes of the cluster: NAME=host:port, separated by commas. Use the same list on
    /// all of them [default: this node].
    #[arg(long)]
    pub initial_cluster: Option<String>,
    /// Part of the cluster's id. Use different tokens for clusters with the same nodes [default:
    /// quorate-cluster].
    #[arg(long)]
    pub initial_cluster_token: Option<String>,
    /// URLs at which etcd clients reach this node, separated by commas.
    #[arg(long)]
    pub advertise_etcd: Option<String>,
    #[command(flatten)]
    pub faces: FaceOptions,
    /// While authentication is on, accept browsers without the client certificate that
    /// --trusted-ca-file requires [default: false].
    #[arg(long, value_name = "BOOL")]
    pub web_skip_client_cert: Option<bool>,
    /// What --web serves: console, documents, or both with a comma [default: both].
    #[arg(long, value_name = "PARTS")]
    pub web_serves: Option<String>,
    /// While authentication is off, pages of these origins may use documents and S3 too. Separated
    /// by commas; loopback stands for all on the browser's machine [default: none].
    #[arg(long, value_name = "ORIGINS")]
    pub web_origins: Option<String>,
    /// URL of Temporal's own web UI. The console links workflows to it [default: none].
    #[arg(long, value_name = "URL")]
    pub temporal_ui: Option<String>,
    /// Keep non-voting copies of tables, Redis keys, workflows and S3 object keys on this node
    /// while they fit, so that reads need no other node's data [default: true].
    #[arg(long, value_name = "BOOL")]
    pub non_voting_copies: Option<bool>,
    /// Rebalance tables: move rows out of a Raft group that has much more data than the others
    /// [default: true].
    #[arg(long, value_name = "BOOL")]
    pub spread_tables: Option<bool>,
    /// Rebalance SQL databases by load, unless tables are not rebalanced at all [default: true if
    /// no release before 0.8 has served SQL in this cluster].
    #[arg(long, value_name = "BOOL")]
    pub spread_databases: Option<bool>,
    /// Run the transactions of a sharded SQL database at the leaders of their rows, and split busy
    /// databases by tenant [default: true if no release before 0.8 has served SQL in this cluster].
    #[arg(long, value_name = "BOOL")]
    pub split_databases: Option<bool>,
    /// Rebalance topics: after a join, move partitions until each node leads its share
    /// [default: true].
    #[arg(long, value_name = "BOOL")]
    pub spread_partitions: Option<bool>,
    /// The size from which tables and indexes are split over the nodes. Ranges below a quarter of
    /// it merge [default: 1024].
    #[arg(long, value_name = "MIB")]
    pub spread_mib: Option<NonZeroU32>,
    /// How often the load and size of the Raft groups of tables and topics are compared
    /// [default: 60].
    #[arg(long, value_name = "SECONDS")]
    pub spread_seconds: Option<NonZeroU32>,
    /// How long a SQL transaction at this node, such as a dump, may keep replaced versions of rows
    /// on disk. An older one fails [default: 24].
    #[arg(long, value_name = "HOURS")]
    pub max_snapshot_hours: Option<u32>,
    /// The version of PostgreSQL that clients are told, and whose catalogs they find: 15 or 17
    /// [default: 15].
    #[arg(long, value_name = "VERSION")]
    pub postgres_version: Option<u32>,
    /// Finalize an upgrade as soon as all nodes run the new version with this setting. There is no
    /// rollback then [default: false].
    #[arg(long, value_name = "BOOL")]
    pub auto_finalize: Option<bool>,
    /// MiB that all S3 uploads may have in flight. Other writes wait behind them [default: 2].
    #[arg(long, value_name = "MIB")]
    pub files_window_mib: Option<u32>,
    /// Include S3 objects in the backups that this node takes [default: true].
    #[arg(long, value_name = "BOOL")]
    pub backup_files: Option<bool>,
    #[command(flatten)]
    pub archive: super::ArchiveSettings,
    /// Run as a standby: follow the archive in this location, and serve no clients until `quorate
    /// promote`. Needs --archive-key.
    #[arg(long, value_name = "LOCATION")]
    pub standby_of: Option<String>,
    /// Id of the cluster to follow, if that location has several.
    #[arg(long, value_name = "ID")]
    pub standby_cluster: Option<String>,
    /// URL of the S3 store of --standby-of [default: as --archive-endpoint].
    #[arg(long, value_name = "URL")]
    pub standby_endpoint: Option<String>,
    /// Hosts of the endpoints that S3 clients use, beside that of --advertise-s3, separated by
    /// commas. Each serves path style, and the names below it are buckets.
    #[arg(long, value_name = "HOSTS")]
    pub s3_domains: Option<String>,
    /// Milliseconds between heartbeats [default: 100].
    #[arg(long)]
    pub heartbeat_ms: Option<u64>,
    /// Milliseconds without a heartbeat after which a node starts an election [default: 1000].
    #[arg(long)]
    pub election_ms: Option<u64>,
    /// Leader lease in milliseconds: how long the leader serves reads locally after a majority has
    /// acknowledged a heartbeat. 0: every read checks with a majority [default: 200].
    #[arg(long)]
    pub lease_ms: Option<u64>,
    /// Type of the tokens that logged-in users send: simple, or
    /// jwt,sign-method=…,priv-key=FILE,pub-key=FILE,ttl=5m [default: simple].
    #[arg(long)]
    pub auth_token: Option<String>,
    /// Seconds after its last use when a simple token expires [default: 300].
    #[arg(long)]
    pub auth_token_ttl: Option<u64>,
    /// Cost of password hashes, 4 to 31; each step doubles the time [default: 10].
    #[arg(long)]
    pub bcrypt_cost: Option<u32>,
    /// File with the password for a new user root. The node turns authentication on, if it is off,
    /// before it serves any client.
    #[arg(long, value_name = "FILE")]
    pub initial_root_password_file: Option<PathBuf>,
    /// Size of the storage engine's cache in MiB [default: 128, at most an eighth of the memory].
    #[arg(long)]
    pub cache_mib: Option<u64>,
    /// MiB of free disk space below which writes are rejected [default: 256].
    #[arg(long)]
    pub reserve_mib: Option<u64>,
    /// Memory limit in MiB for client requests, such as the rows of a query [default: a quarter of
    /// the machine's memory].
    #[arg(long)]
    pub clients_mib: Option<u64>,
    /// Threads that serve clients [default: one per core].
    #[arg(long)]
    pub front_ends: Option<usize>,
    /// Threads that apply the Raft groups of one service [default: one per core and GiB, up to 8].
    #[arg(long)]
    pub appliers: Option<usize>,
    /// Create a new cluster of this node alone, with its data. Only if the other nodes are
    /// permanently lost.
    #[arg(long)]
    pub force_new_cluster: Option<bool>,
    /// With --force-new-cluster: continue without the topics and rows that only lost nodes had.
    #[arg(long)]
    pub drop_missing_groups: Option<bool>,
    /// With --force-new-cluster at a standby with more nodes than replicas: the cut and the nodes
    /// of the new cluster, as quorate standby status prints them.
    #[arg(long, value_name = "cut:N=NAMES")]
    pub takeover: Option<String>,
    /// Largest size of etcd keys with their history, in bytes. Above it, puts and new leases are
    /// rejected. 0: no limit.
    #[arg(long, allow_negative_numbers = true)]
    pub quota_backend_bytes: Option<i64>,
    /// Unit of --auto-compaction-retention: periodic (time) or revision [default: periodic].
    #[arg(long)]
    pub auto_compaction_mode: Option<String>,
    /// How much history to keep: hours, a duration such as 30m, or revisions. 0: all.
    #[arg(long)]
    pub auto_compaction_retention: Option<String>,
    /// Interval of progress notifications to idle watchers, such as 5s [default: 10m].
    #[arg(long)]
    pub watch_progress_notify_interval: Option<String>,
    /// Log level: debug, info, warn or error. QUORATE_LOG sets it for single modules [default:
    /// info].
    #[arg(long)]
    pub log_level: Option<String>,
    #[command(flatten)]
    pub observation: ObservationOptions,
    #[command(flatten)]
    pub etcds: EtcdOptions,
    #[command(flatten)]
    pub tls: TlsOptions,
    /// Keep unsynced log writes in memory, so that a kill acts like a power loss.
    #[arg(long, hide = true)]
    pub test_power_loss: bool,
    /// Do not fsync the log: a planted bug that tests must find.
    #[arg(long, hide = true)]
    pub test_no_sync: bool,
    /// File with the number of free bytes to assume.
    #[arg(long, hide = true)]
    pub test_free_space_file: Option<PathBuf>,
    /// Dangerous, only for chaos runs: requests to the admin port, which must be on loopback, can
    /// falsify this node's clock and free space, and make it fail.
    #[arg(long, hide = true)]
    pub enable_faults: bool,
    /// Highest feature level to support.
    #[arg(long, hide = true)]
    pub test_feature_level: Option<u32>,
    /// Stop when standard input ends.
    #[arg(long, hide = true)]
    pub stop_with_stdin: bool,
}

/// Options of `join`.
#[derive(Debug, Args)]
pub struct JoinOptions {
    /// host:port of any node's etcd listener. If there are several, the first that responds is
    /// used. Ignored once the node has joined.
    #[arg(long, value_delimiter = ',', required = true)]
    pub from: Vec<String>,
    /// Join as a learner, which does not vote until it is promoted (quorate member promote).
    #[arg(long)]
    pub learner: bool,
    /// Name or id of the node that this node replaces. That node is removed permanently.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub replace: Option<String>,
    // Headings hold for what follows them.
    #[command(flatten)]
    pub start: StartOptions,
    #[command(flatten)]
    pub access: AccessOptions,
}
