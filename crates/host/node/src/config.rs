//! Settings of a node: their sources, defaults and checks.
//!
//! Sources, highest priority first: flags (crate `quorate`), environment (`QUORATE_*`, then etcd's
//! `ETCD_*`), etcd's configuration file, a TOML file, defaults. A setting that is unknown,
//! malformed or contradictory is refused with one sentence that names it.
//!
//! To add a setting: add a field to [`Settings`], its name to `Settings::or`, and a flag to the
//! crate `quorate`. If etcd has the setting too, add a row to `etcd_flags`.

mod archive_settings;
mod environment;
mod etcd_file;
mod etcd_flags;
mod face_listeners;
mod file_settings;
mod initial_cluster;
pub(crate) mod listen_url;
pub(crate) mod listeners;
mod observation;
mod request_limits;
mod setting_errors;
mod spread;
#[cfg(test)]
mod tests;
mod tls_settings;
mod web_settings;
mod yaml;

pub use archive_settings::{ArchiveConfig, StandbyConfig, archive_keys, long_duration};
pub use etcd_flags::{Translated, translate};
pub use face_listeners::{FaceListen, FaceSettings, NamedListen, Protocol};
pub use file_settings::FileConfig;
pub use initial_cluster::{ClusterIdentity, ClusterState, InitialMember};
pub use observation::{LogConfig, LogFormat, LogOutput, ObservationConfig, OtlpConfig};
pub use request_limits::{REQUEST_BYTES_MOST, RequestLimits, TRANSACTION_OPERATIONS_MOST};
pub use spread::SpreadConfig;
pub use tls_settings::TlsConfig;
pub use web_settings::{WebConfig, WebPart};

use crate::clients::proxy_protocol::TrustedProxies;
use crate::runtime::auto_compaction::{Retention, go_duration};
use crate::storage::log_disk::SyncForm;
use crate::storage::lsm_engine::EngineLimits;
use listeners::Listeners;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;
use toml::de::{DeTable, Deserializer, ValueDeserializer};

/// Most members of a new cluster. Each holds a full copy and votes.
pub(crate) const INITIAL_MEMBERS_MAX: usize = 9;
/// Highest feature level that this build speaks.
pub(crate) const FEATURE_LEVEL: u32 = 8;
/// Most members of a cluster that this one can join, learners included.
const MEMBERS_MAX: usize = 64;
/// The protocol between members allows no longer names.
const NAME_BYTES_MAX: usize = peer::limits::NAME_BYTES_MAX;
/// Default of `reserve-mib`.
const DEFAULT_RESERVE_MIB: u64 = 256;
/// Without `cache-mib`, the cache takes an eighth of the memory, within these bounds.
const CACHE_BYTES_MIN: usize = 16 << 20;
const CACHE_BYTES_MAX: usize = 128 << 20;
/// Without `clients-mib`, clients share this part of the memory that the process may take …
const CLIENTS_PART: usize = 4;
/// … but so much on the smallest machine.
const CLIENTS_BYTES_MIN: usize = 64 << 20;

/// etcd's default.
pub(crate) const DEFAULT_PROGRESS_INTERVAL: Duration = Duration::from_secs(600);
/// etcd's minimum: shorter intervals would cost work without use.
const PROGRESS_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// One source of settings. A field that is `None` is taken from the next source.
///
/// Field names are those of the flags and of the TOML file (with dashes), and of the environment
/// (in capitals, with underscores, after `QUORATE_`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Settings {
    /// This member's name.
    pub name: Option<String>,
    /// The rack, zone or room of this member. A group of topics or tables is in several.
    pub rack: Option<String>,
    /// The region of this member. Quorum views of Redis' databases can stay within one.
    pub region: Option<String>,
    /// Where everything durable lives.
    pub data_dir: Option<PathBuf>,
    /// `host:port`s at which to serve etcd's clients.
    pub etcd: Option<String>,
    /// The addresses of the other protocols, by their names. One without an address is off.
    #[serde(skip)]
    pub faces: BTreeMap<&'static str, FaceSettings>,
    /// While authentication is on, the web port asks for no client certificate.
    pub web_skip_client_cert: Option<bool>,
    /// What the web port serves: `console`, `documents` or both, separated by commas.
    pub web_serves: Option<String>,
    /// Origins whose pages may use documents and S3 without authentication, separated by commas.
    pub web_origins: Option<String>,
    /// The URL of Temporal's own web UI, to which the console links.
    pub temporal_ui: Option<String>,
    /// Keep non-voting copies of the groups that are not sharded.
    pub non_voting_copies: Option<bool>,
    /// Move rows of tables by themselves to groups that store less.
    pub spread_tables: Option<bool>,
    /// Move whole databases by themselves to groups whose leaders have less to do.
    pub spread_databases: Option<bool>,
    /// Run the transactions of sharded databases where their rows are led, and split by tenant.
    pub split_databases: Option<bool>,
    /// Spread the partitions of existing topics over the nodes after a join.
    pub spread_partitions: Option<bool>,
    /// The size from which tables spread over the nodes.
    pub spread_mib: Option<NonZeroU32>,
    /// How often the groups of tables and of topics are compared.
    pub spread_seconds: Option<NonZeroU32>,
    /// How long a SQL transaction may keep replaced versions of rows.
    pub max_snapshot_hours: Option<u32>,
    /// The major version of PostgreSQL that clients are told.
    pub postgres_version: Option<u32>,
    /// Finalize an upgrade as soon as all members run the new version.
    pub auto_finalize: Option<bool>,
    /// MiB that all uploads of files at this node may have under way.
    pub files_window_mib: Option<u32>,
    /// Whether backups that are taken at this node hold the files.
    pub backup_files: Option<bool>,
    /// Where the continuous backup goes: `s3://BUCKET/PREFIX` or a shared directory.
    pub archive: Option<String>,
    /// The file with its encryption keys, or `none`.
    pub archive_key: Option<PathBuf>,
    /// Its retention time: a duration, or `forever`.
    pub archive_keep: Option<String>,
    /// The URL of its S3 store.
    pub archive_endpoint: Option<String>,
    /// Where its S3 credentials come from: `environment` or `instance`.
    pub archive_credentials: Option<String>,
    /// The archive that this node follows until it is promoted.
    pub standby_of: Option<String>,
    /// The id of the followed cluster, if that location has several.
    #[serde(deserialize_with = "setting_errors::text_or_number")]
    pub standby_cluster: Option<String>,
    /// The URL of that archive's S3 store, if it differs from `archive_endpoint`.
    pub standby_endpoint: Option<String>,
    /// Hosts of the endpoints of S3's clients, separated by commas.
    pub s3_domains: Option<String>,
    /// More addresses for clients; etcd serves only HTTP at these.
    pub listen_client_http_urls: Option<String>,
    /// `host:port`s at which to serve other members.
    pub peer: Option<String>,
    /// `host:port`s at which to serve status and metrics.
    pub admin: Option<String>,
    /// Where other members reach this one, if it differs from `initial-cluster`.
    pub initial_advertise_peer_urls: Option<String>,
    /// At a first start: `new` creates the cluster, `existing` joins it, `auto` finds out.
    pub initial_cluster_state: Option<String>,
    /// Let nodes with a peer certificate add themselves, and replace their former selves.
    pub accept_joins: Option<bool>,
    /// Addresses and networks whose connections may begin with a PROXY protocol header.
    pub trusted_proxies: Option<String>,
    /// `name=host:port,…`: all members, this one included. Must be the same on each.
    pub initial_cluster: Option<String>,
    /// Distinguishes clusters that have the same members.
    pub initial_cluster_token: Option<String>,
    /// URLs at which clients on other machines reach this member, separated by commas.
    pub advertise_etcd: Option<String>,
    /// Milliseconds between heartbeats.
    pub heartbeat_ms: Option<u64>,
    /// Milliseconds without a heartbeat before an election starts.
    pub election_ms: Option<u64>,
    /// Milliseconds after a heartbeat during which the leader answers reads alone; 0: never.
    pub lease_ms: Option<u64>,
    /// Format of the tokens that clients get at login: `simple` or `jwt,…`.
    pub auth_token: Option<String>,
    /// Seconds that a simple token lasts after its last use.
    pub auth_token_ttl: Option<u64>,
    /// Work factor of password hashes, 4 to 31; each step doubles it.
    pub bcrypt_cost: Option<u32>,
    /// File with root's first password. No client is served before authentication is on.
    pub initial_root_password_file: Option<PathBuf>,
    /// Cache of the storage engine, in MiB.
    pub cache_mib: Option<u64>,
    /// Free disk space below which writes are refused, in MiB.
    pub reserve_mib: Option<u64>,
    /// Memory that the work for clients may take, in MiB.
    pub clients_mib: Option<u64>,
    /// Threads that serve clients.
    pub front_ends: Option<usize>,
    /// Most threads that apply the groups of one kind.
    pub appliers: Option<usize>,
    /// Make the last surviving member the only one of a new cluster, at this start.
    pub force_new_cluster: Option<bool>,
    /// With `force_new_cluster`: go on without the groups that only lost members had.
    pub drop_missing_groups: Option<bool>,
    /// With `force_new_cluster` at a standby whose groups are spread: `cut:N=NAME,…`.
    pub takeover: Option<String>,
    /// Size of the state in bytes above which writes that add data are refused; 0 or less: no
    /// limit.
    pub quota_backend_bytes: Option<i64>,
    /// `periodic` or `revision`: what `auto-compaction-retention` counts.
    pub auto_compaction_mode: Option<String>,
    /// How much history is kept (hours, a duration, or revisions); 0: all of it.
    #[serde(deserialize_with = "setting_errors::text_or_number")]
    pub auto_compaction_retention: Option<String>,
    /// How often idle watchers get a progress notification: a duration such as 10m.
    pub watch_progress_notify_interval: Option<String>,
    /// Largest request of a client, in bytes.
    pub max_request_bytes: Option<u64>,
    /// Most operations in one transaction.
    pub max_txn_ops: Option<u64>,
    /// Most simultaneous calls on one connection.
    pub max_concurrent_streams: Option<u32>,
    /// Refuse changes of members that etcd's strict check refuses.
    pub strict_reconfig_check: Option<bool>,
    /// Hidden, for tests: hold unsynced log writes in memory, so that a kill is a power loss.
    pub test_power_loss: Option<bool>,
    /// Hidden, for tests: skip syncing the log, a planted bug; needs `test-power-loss`.
    pub test_no_sync: Option<bool>,
    /// Port for clients: certificate chain of this member (PEM).
    pub cert_file: Option<PathBuf>,
    /// Port for clients: private key.
    pub key_file: Option<PathBuf>,
    /// CA certificates: clients must present a certificate that one of them signed.
    pub trusted_ca_file: Option<PathBuf>,
    /// Take the user from the common name of the client's certificate.
    pub client_cert_auth: Option<bool>,
    /// Revoked client certificates (CRL, PEM).
    pub client_crl_file: Option<PathBuf>,
    /// Client certificates must be valid for one of these host names.
    pub client_cert_allowed_hostname: Option<String>,
    /// Make a self-signed certificate if none is set.
    pub auto_tls: Option<bool>,
    /// Port for members: certificate chain of this member (PEM).
    pub peer_cert_file: Option<PathBuf>,
    /// Port for members: private key.
    pub peer_key_file: Option<PathBuf>,
    /// CA certificates: members must present a certificate that one of them signed.
    pub peer_trusted_ca_file: Option<PathBuf>,
    /// Accepted for etcd's sake; `peer-trusted-ca-file` alone already has this effect.
    pub peer_client_cert_auth: Option<bool>,
    /// Revoked member certificates (CRL, PEM).
    pub peer_crl_file: Option<PathBuf>,
    /// Members' certificates must have one of these common names.
    pub peer_cert_allowed_cn: Option<String>,
    /// Member certificates must be valid for one of these host names.
    pub peer_cert_allowed_hostname: Option<String>,
    /// Make a self-signed certificate if none is set, and accept any certificate of other members.
    pub peer_auto_tls: Option<bool>,
    /// Accept members whose certificate does not match their peer URL.
    pub peer_skip_client_san_verification: Option<bool>,
    /// Validity of self-signed certificates, in years.
    pub self_signed_cert_validity: Option<u32>,
    /// `TLS1.2` or `TLS1.3`.
    pub tls_min_version: Option<String>,
    /// `TLS1.2` or `TLS1.3`.
    pub tls_max_version: Option<String>,
    /// Cipher suites for TLS 1.2, by their IANA names.
    pub cipher_suites: Option<String>,
    /// Lowest level that is logged: `debug`, `info`, `warn` or `error`.
    pub log_level: Option<String>,
    /// Where the log goes: `stderr`, `stdout` or files, separated by commas.
    pub log_outputs: Option<String>,
    /// `text` or `json`.
    pub log_format: Option<String>,
    /// Where audit events go instead of the log, as in `log-outputs`; or `off`.
    pub audit_log: Option<String>,
    /// Milliseconds after which a request counts as slow; 0: never.
    pub slow_request_ms: Option<u64>,
    /// etcd's form of `slow-request-ms`: a duration such as 300ms.
    pub warning_unary_request_duration: Option<String>,
    /// etcd's switch for traces.
    pub enable_distributed_tracing: Option<bool>,
    /// etcd's form of `otlp-endpoint` (`host:port`).
    pub distributed_tracing_address: Option<String>,
    /// etcd's form of `otlp-samples-per-million`.
    pub distributed_tracing_sampling_rate: Option<i64>,
    /// Collector that gets traces: `http://host:port`.
    pub otlp_endpoint: Option<String>,
    /// Traced calls in a million, for calls that do not ask for a trace themselves.
    pub otlp_samples_per_million: Option<u32>,
    /// Hidden, for tests: a file with the number of free bytes to report.
    pub test_free_space_file: Option<PathBuf>,
    /// Dangerous, for chaos runs: lets the admin port inject faults into this member.
    pub enable_faults: Option<bool>,
    /// Hidden, for tests: the highest feature level that this member uses.
    pub test_feature_level: Option<u32>,
    /// Settings that were accepted but have no effect here; they are logged.
    #[serde(skip)]
    pub notes: Vec<String>,
}

/// The complete, checked settings of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeConfig {
    /// This member's name.
    pub name: String,
    /// The rack of this member, if the settings say it.
    pub rack: Option<String>,
    /// The region of this member, if the settings say it.
    pub region: Option<String>,
    /// Where everything durable lives.
    pub data_dir: PathBuf,
    /// Where to serve etcd clients; not empty.
    pub etcd: Vec<Listen>,
    /// Where to serve clients of other protocols.
    pub faces: Vec<FaceListen>,
    pub web: WebConfig,
    pub files: FileConfig,
    pub archive: Option<ArchiveConfig>,
    pub standby: Option<StandbyConfig>,
    /// Whether a restore makes a frozen clone. It is not a setting.
    pub is_clone: bool,
    /// When rows of tables move by themselves; `None`: never.
    pub spread: Option<SpreadConfig>,
    /// The same for partitions of topics.
    pub spread_partitions: Option<SpreadConfig>,
    /// See [`Settings::split_databases`].
    pub splits_databases: Option<bool>,
    /// How long this node holds a snapshot of tables; `None` for the default.
    pub longest_snapshot: Option<Duration>,
    /// The major version of PostgreSQL that clients are told; `None` for the default.
    pub postgres_version: Option<u32>,
    /// Where to serve members; not empty.
    pub peer: Vec<Listen>,
    /// Whether the settings give this address. Otherwise the data directory does, once it has one.
    pub peer_is_said: bool,
    /// Where to serve status and metrics; not empty.
    pub admin: Vec<Listen>,
    /// Whether the settings give this address. Otherwise the node uses another port if it is taken.
    pub admin_is_said: bool,
    /// Which ports have TLS, and how.
    pub tls: TlsConfig,
    /// All members, ascending by name, and the ids derived from them.
    pub cluster: ClusterIdentity,
    /// Whether a first start creates that cluster or joins it. Later starts ignore both.
    pub cluster_state: ClusterState,
    /// See [`Settings::accept_joins`].
    pub accepts_joins: bool,
    pub trusted_proxies: TrustedProxies,
    /// URLs that are announced to clients; if empty, the address that is served.
    pub client_urls: Vec<String>,
    /// Between heartbeats.
    pub heartbeat_interval: Duration,
    /// Time without a heartbeat before an election starts.
    pub election_timeout: Duration,
    /// Length of a leader's lease; zero: no lease.
    pub lease: Duration,
    /// Bounds of the storage engine.
    pub engine: EngineLimits,
    /// How users log in.
    pub login: LoginConfig,
    /// Free bytes below which writes are refused.
    pub reserve_bytes: u64,
    /// Memory that the work for clients may take, in bytes.
    pub clients_bytes: usize,
    /// Threads that serve clients.
    pub front_ends: usize,
    /// Most threads that apply the groups of one kind.
    pub appliers: usize,
    /// Whether to make this member the only one of a new cluster, at this start.
    pub force_new_cluster: bool,
    /// Whether it may go on without the groups that this member has no copy of.
    pub drop_missing_groups: bool,
    /// The cut and the nodes with which a standby takes over, if its groups are spread.
    pub takeover: Option<String>,
    /// Size of the state above which writes that add data are refused; 0: no limit.
    pub quota_bytes: u64,
    /// How much history is kept; `None`: all of it.
    pub retention: Option<Retention>,
    /// How often idle watchers get a progress notification.
    pub progress_interval: Duration,
    /// How the log syncs; anything but `Real` only for tests.
    pub sync_form: SyncForm,
    /// For tests: a file with the number of free bytes to report.
    pub free_space_file: Option<PathBuf>,
    /// Whether the admin port can inject faults. It must be on loopback then.
    pub enable_faults: bool,
    /// Highest feature level that this node uses; lower than the build's only in tests.
    pub feature_level: u32,
    /// Whether this member registers that level without `quorate upgrade finalize`.
    pub auto_finalize: bool,
    /// Whether this node keeps copies of the groups that are not sharded, where it has no vote.
    pub non_voting_copies: bool,
    /// Limits on client requests.
    pub requests: RequestLimits,
    /// Logging and tracing of requests.
    pub observation: ObservationConfig,
    /// Filter of the log, if it was set.
    pub log_level: Option<String>,
    /// Settings that were accepted but have no effect here.
    pub notes: Vec<String>,
}

/// Login settings, unparsed: the etcd face interprets them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoginConfig {
    /// etcd's `--auth-token`.
    pub token: Option<String>,
    /// Seconds that a simple token stays valid.
    pub token_ttl_s: Option<u64>,
    /// Work factor of password hashes.
    pub bcrypt_cost: Option<u32>,
    /// File with root's first password.
    pub initial_root_password_file: Option<PathBuf>,
}

/// One address that the node serves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listen {
    /// `host:port`.
    pub address: String,
    pub transport: Transport,
}

/// What protects a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// Nothing.
    Plain,
    Tls,
}

impl Settings {
    /// Reads a TOML file's text, for a node that serves only etcd's protocol.
    ///
    /// # Errors
    /// See [`Settings::from_file`].
    pub fn from_toml(text: &str, origin: &str) -> Result<Settings, String> {
        Settings::from_file(text, origin, &[])
    }

    /// Reads a TOML file's text, with these protocols' addresses. `origin` names it in errors.
    ///
    /// # Errors
    /// One sentence about what cannot be understood.
    pub fn from_file(text: &str, origin: &str, protocols: &[Protocol]) -> Result<Settings, String> {
        let read = || {
            let mut table = DeTable::parse(text)?;
            let mut faces = Settings::default();
            for (name, protocol) in face_listeners::names(protocols) {
                if let Some(value) = table.get_mut().remove(name.as_str()) {
                    let address = String::deserialize(ValueDeserializer::from(value))?;
                    faces.set_address(protocol, &name, address);
                }
            }
            Ok(faces.or(Settings::deserialize(Deserializer::from(table))?))
        };
        read().map_err(|error: toml::de::Error| {
            let at = error.span().map_or(0, |span| span.start);
            let line = 1 + text.bytes().take(at).filter(|byte| *byte == b'\n').count();
            let sentence = setting_errors::in_file(text, at, &error, protocols);
            format!("{origin}, line {line}: {sentence}")
        })
    }

    /// Combines two sources: a field that is `None` here is taken from `lower`.
    #[must_use]
    pub fn or(self, lower: Settings) -> Settings {
        let notes = [self.notes, lower.notes].concat();
        let faces = face_listeners::or(self.faces, lower.faces);
        macro_rules! first_of {
            ($($field:ident)*) => {
                Settings { notes, faces, $($field: self.$field.or(lower.$field)),* }
            };
        }
        first_of! {
            name rack region data_dir etcd peer admin
            initial_cluster initial_cluster_token initial_cluster_state initial_advertise_peer_urls
            advertise_etcd spread_tables max_snapshot_hours web_skip_client_cert temporal_ui
            spread_partitions spread_databases spread_mib spread_seconds web_serves web_origins
            split_databases accept_joins trusted_proxies
            files_window_mib backup_files s3_domains non_voting_copies postgres_version
            archive archive_key archive_keep archive_endpoint archive_credentials
            standby_of standby_cluster standby_endpoint
            auth_token auth_token_ttl bcrypt_cost initial_root_password_file
            heartbeat_ms election_ms lease_ms cache_mib reserve_mib clients_mib front_ends appliers
            log_level
            cert_file key_file trusted_ca_file client_cert_auth client_crl_file
            client_cert_allowed_hostname auto_tls
            peer_cert_file peer_key_file peer_trusted_ca_file peer_client_cert_auth peer_crl_file
            peer_cert_allowed_cn peer_cert_allowed_hostname peer_auto_tls
            peer_skip_client_san_verification
            self_signed_cert_validity tls_min_version tls_max_version cipher_suites
            force_new_cluster drop_missing_groups takeover auto_finalize
            quota_backend_bytes auto_compaction_mode auto_compaction_retention
            watch_progress_notify_interval
            test_power_loss test_no_sync test_free_space_file test_feature_level
            enable_faults
            slow_request_ms otlp_endpoint otlp_samples_per_million
            warning_unary_request_duration enable_distributed_tracing distributed_tracing_address
            distributed_tracing_sampling_rate
            listen_client_http_urls log_outputs log_format audit_log
            max_request_bytes max_txn_ops max_concurrent_streams strict_reconfig_check
        }
    }

    /// Fills in the defaults and checks all settings.
    ///
    /// # Errors
    /// One sentence about the first setting that is wrong.
    pub fn resolve(self) -> Result<NodeConfig, String> {
        let (sync_form, name) = (self.sync_form()?, self.own_name()?);
        let cluster_state = self.cluster_state()?;
        let token = self.initial_cluster_token.as_deref().unwrap_or("quorate-cluster");
        let (members, own) = initial_cluster::members(
            &name,
            (self.initial_cluster.as_deref(), cluster_state),
            self.initial_advertise_peer_urls.as_deref(),
            self.peer.as_deref(),
        )?;
        let peer_settings = [&self.peer, &self.initial_cluster, &self.initial_advertise_peer_urls];
        let peer_is_said = peer_settings.into_iter().any(Option::is_some);
        let (listeners, engine) = (Listeners::read(&self, &own)?, self.engine_limits()?);
        let election_timeout = Duration::from_millis(self.election_ms.unwrap_or(1000));
        let (mode, retained) = (&self.auto_compaction_mode, &self.auto_compaction_retention);
        let config = NodeConfig {
            observation: ObservationConfig::of(&self)?,
            requests: RequestLimits::of(&self)?,
            web: WebConfig::of(&self)?,
            spread: SpreadConfig::of(&self),
            spread_partitions: SpreadConfig::of_partitions(&self),
            splits_databases: self.split_databases,
            files: FileConfig::of(&self)?,
            archive: ArchiveConfig::of(&self)?,
            standby: StandbyConfig::of(&self)?,
            login: self.login(),
            is_clone: false,
            rack: self.rack,
            region: self.region,
            data_dir: data_dir(self.data_dir, &name)?,
            etcd: listeners.etcd,
            faces: listeners.faces,
            longest_snapshot: self.max_snapshot_hours.map(hours),
            postgres_version: self.postgres_version,
            peer: listeners.peer,
            peer_is_said,
            admin: listeners.admin,
            admin_is_said: listeners.admin_is_said,
            tls: listeners.tls,
            cluster: ClusterIdentity::derive(&name, members, token)?,
            cluster_state,
            accepts_joins: self.accept_joins.unwrap_or(false),
            trusted_proxies: self.trusted_proxies.unwrap_or_default().parse()?,
            name,
            client_urls: listeners.client_urls,
            heartbeat_interval: Duration::from_millis(self.heartbeat_ms.unwrap_or(100)),
            election_timeout,
            lease: self.lease_ms.map_or(election_timeout / 5, Duration::from_millis),
            reserve_bytes: engine.reserve_bytes,
            clients_bytes: clients_bytes(self.clients_mib)?,
            engine,
            front_ends: self.front_ends.unwrap_or_else(default_front_ends),
            appliers: self.appliers.unwrap_or_else(default_appliers),
            force_new_cluster: self.force_new_cluster.unwrap_or(false),
            drop_missing_groups: self.drop_missing_groups.unwrap_or(false),
            takeover: self.takeover.clone(),
            quota_bytes: self.quota_backend_bytes.unwrap_or(0).try_into().unwrap_or(0),
            retention: Retention::parse(mode.as_deref(), retained.as_deref())?,
            progress_interval: progress_interval(self.watch_progress_notify_interval.as_deref())?,
            sync_form,
            free_space_file: self.test_free_space_file,
            enable_faults: self.enable_faults.unwrap_or(false),
            feature_level: self.test_feature_level.unwrap_or(FEATURE_LEVEL).min(FEATURE_LEVEL),
            auto_finalize: self.auto_finalize.unwrap_or(false),
            non_voting_copies: self.non_voting_copies.unwrap_or(true),
            log_level: self.log_level.as_deref().map(log_level).transpose()?,
            notes: [self.notes, listeners.notes].concat(),
        };
        config.validate().map(|()| config)
    }

    fn login(&self) -> LoginConfig {
        LoginConfig {
            token: self.auth_token.clone(),
            token_ttl_s: self.auth_token_ttl,
            bcrypt_cost: self.bcrypt_cost,
            initial_root_password_file: self.initial_root_password_file.clone(),
        }
    }

    fn engine_limits(&self) -> Result<EngineLimits, String> {
        let reserve_mib = self.reserve_mib.unwrap_or(DEFAULT_RESERVE_MIB);
        Ok(EngineLimits {
            cache_bytes: match self.cache_mib {
                Some(mib) => mebibytes("cache-mib", mib)?,
                None => memory::buffer_bytes(CACHE_BYTES_MIN, CACHE_BYTES_MAX) as u64,
            },
            reserve_bytes: mebibytes("reserve-mib", reserve_mib)?,
            ..EngineLimits::default()
        })
    }

    fn cluster_state(&self) -> Result<ClusterState, String> {
        ClusterState::of(self.initial_cluster.is_some(), self.initial_cluster_state.as_deref())
    }

    /// The name of this member, once it and its place are checked.
    fn own_name(&self) -> Result<String, String> {
        let name = self.name.clone().unwrap_or_else(|| "default".to_owned());
        check_name("name", &name)?;
        self.rack.iter().try_for_each(|rack| check_name("rack", rack))?;
        self.region.iter().try_for_each(|region| check_name("region", region))?;
        Ok(name)
    }

    fn sync_form(&self) -> Result<SyncForm, String> {
        let power_loss = self.test_power_loss.unwrap_or(false);
        match (power_loss, self.test_no_sync.unwrap_or(false)) {
            (false, false) => Ok(SyncForm::Real),
            (true, false) => Ok(SyncForm::HeldUntilSync),
            (true, true) => Ok(SyncForm::TakenOut),
            (false, true) => Err("test-no-sync needs test-power-loss".to_owned()),
        }
    }
}

impl NodeConfig {
    /// The longest lease that any member of the cluster may use. A restarted member does not know
    /// which leases it acknowledged, and honours one of this length.
    #[must_use]
    pub fn longest_lease(&self) -> Duration {
        self.election_timeout / 4
    }

    /// Where other members reach this one, according to the settings.
    ///
    /// # Panics
    /// If the configuration was not validated, so that this member may be missing from the list.
    #[must_use]
    pub fn own_peer_address(&self) -> &str {
        let own = self.cluster.members.iter().find(|member| member.name == self.name);
        &own.expect("validated: the member is listed").address
    }

    /// Checks that the settings are consistent.
    ///
    /// # Errors
    /// One sentence about the first setting that is wrong.
    pub fn validate(&self) -> Result<(), String> {
        let own = self.cluster.members.iter().find(|member| member.name == self.name);
        let own = own.ok_or("initial-cluster does not list this node")?;
        let listeners = [("etcd", &self.etcd), ("peer", &self.peer), ("admin", &self.admin)];
        for (at, (first, left)) in listeners.iter().enumerate() {
            for (second, right) in &listeners[at + 1..] {
                let both = left.iter().find(|one| right.iter().any(|two| one.clashes_with(two)));
                if let Some(both) = both {
                    return Err(format!("{first} and {second} are both {}", both.address));
                }
            }
        }
        if self.cluster.members.len() > 1 && own.address.ends_with(":0") {
            return Err("a node of a cluster needs a fixed peer port".to_owned());
        }
        let open = self.admin.iter().find(|listen| !listen.is_loopback());
        if let (true, Some(listen)) = (self.enable_faults, open) {
            let address = &listen.address;
            return Err(format!(
                "enable-faults lets every client of the admin port break this node: admin must \
                 be on loopback, such as 127.0.0.1:2381, not {address}"
            ));
        }
        let checks_peers = self.tls.members.as_ref().is_some_and(|it| it.trusted_ca_file.is_some());
        let rules = [
            (
                checks_peers || !self.accepts_joins,
                "accept-joins needs mutual TLS between the nodes: set peer-trusted-ca-file",
            ),
            (!self.heartbeat_interval.is_zero(), "heartbeat-ms must not be 0"),
            (
                self.election_timeout >= self.heartbeat_interval * 2,
                "election-ms must be at least twice heartbeat-ms",
            ),
            (self.election_timeout <= Duration::from_secs(60), "election-ms must be at most 60000"),
            (
                self.lease <= self.longest_lease(),
                "lease-ms must be at most a quarter of election-ms",
            ),
            ((1..=256).contains(&self.front_ends), "front-ends must be between 1 and 256"),
            ((1..=64).contains(&self.appliers), "appliers must be between 1 and 64"),
            (self.engine.cache_bytes >= 1 << 20, "cache-mib must be at least 1"),
            (self.clients_bytes >= 16 << 20, "clients-mib must be at least 16"),
            (!self.data_dir.as_os_str().is_empty(), "data-dir must not be empty"),
        ];
        match rules.iter().find(|(holds, _)| !holds) {
            None => Ok(()),
            Some((_, sentence)) => Err((*sentence).to_owned()),
        }
    }
}

/// Accepts any printable text, as etcd does.
fn check_name(setting: &str, name: &str) -> Result<(), String> {
    let fits = (1..=NAME_BYTES_MAX).contains(&name.len());
    if fits && !name.chars().any(char::is_control) {
        return Ok(());
    }
    Err(format!(
        "the {setting} {name:?} is not possible: it should be 1 to {NAME_BYTES_MAX} bytes of \
         text on one line"
    ))
}

/// Without a setting, the directory is named after the member.
fn data_dir(set: Option<PathBuf>, name: &str) -> Result<PathBuf, String> {
    const FILE_NAME_BYTES_MAX: usize = 255;
    let is_file_name =
        name.len() <= FILE_NAME_BYTES_MAX && !name.starts_with('.') && !name.contains('/');
    match set {
        Some(set) => Ok(set),
        None if is_file_name => Ok(PathBuf::from("quorate-data").join(name)),
        None => Err(format!("this node's name, {name:?}, is no directory's: set data-dir")),
    }
}

impl Listen {
    /// Whether only this machine can connect to it.
    fn is_loopback(&self) -> bool {
        let host = self.address.rsplit_once(':').map_or(&*self.address, |(host, _)| host);
        let host = host.trim_matches(['[', ']']);
        host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    }

    /// Whether both name the same port. Port 0 never clashes: the system chooses a free one each
    /// time.
    fn clashes_with(&self, other: &Listen) -> bool {
        self.address == other.address && !self.address.ends_with(":0")
    }
}

/// The `host:port` in a member's address.
fn address(setting: &str, text: &str) -> Result<String, String> {
    listen_url::place(setting, text).map(|place| place.address)
}

/// Accepts etcd's log levels. Levels at which etcd's logger ends the program mean `error` here.
fn log_level(level: &str) -> Result<String, String> {
    match level {
        "debug" | "info" | "warn" | "error" => Ok(level.to_owned()),
        "dpanic" | "panic" | "fatal" => Ok("error".to_owned()),
        _ => Err(format!("log-level is {level:?}; it should be debug, info, warn or error")),
    }
}

fn progress_interval(setting: Option<&str>) -> Result<Duration, String> {
    let Some(text) = setting else { return Ok(DEFAULT_PROGRESS_INTERVAL) };
    let interval = go_duration(text).ok_or_else(|| {
        format!(
            "watch-progress-notify-interval is {text:?}; it should be a duration like 5s or 10m"
        )
    })?;
    Ok(match interval {
        Duration::ZERO => DEFAULT_PROGRESS_INTERVAL,
        interval => interval.max(PROGRESS_INTERVAL_MIN),
    })
}

fn hours(count: u32) -> Duration {
    Duration::from_secs(u64::from(count) * 3600)
}

fn mebibytes(setting: &str, count: u64) -> Result<u64, String> {
    count.checked_mul(1 << 20).ok_or_else(|| format!("{setting} is too large: {count}"))
}

fn clients_bytes(mib: Option<u64>) -> Result<usize, String> {
    match mib {
        Some(mib) => Ok(usize::try_from(mebibytes("clients-mib", mib)?).unwrap_or(usize::MAX)),
        None => Ok((memory::available_bytes() / CLIENTS_PART).max(CLIENTS_BYTES_MIN)),
    }
}

fn default_front_ends() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from).min(16)
}

/// Each applier holds a batch or a decision in memory, so a small node has few.
fn default_appliers() -> usize {
    default_front_ends().min(memory::available_bytes() >> 30).clamp(1, 8)
}
