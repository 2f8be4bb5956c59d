//! The node: sockets, files, clocks and threads around the replicated core.
//!
//! A client's write enters through a face (`face`), waits in the log machine's queue (`handle`,
//! `update_queue`), and is answered after the state machine applied it (`mailbox`). Reads use
//! snapshots of the engine. `runtime` starts and stops the threads.
//!
//! Invariant: this crate takes no decision of the protocol; those belong to the core (`replica`),
//! which the simulator runs without this crate.
#![forbid(unsafe_code)]

pub mod audit;
mod backup;
mod budgets;
mod clients;
mod cluster_time;
mod config;
mod console;
pub mod data_page;
mod detached_node;
mod face;
mod freeze;
mod handle;
mod leaderless_state;
pub mod log_queue;
mod metrics;
mod non_voting_copies;
mod peers;
mod runtime;
mod service;
mod service_repair;
mod storage;
mod task_host;
mod upgrade;

pub use archive;
pub use archive_store::RetryPolicy;
pub use backup::archiving::ArchiveOverview;
pub use backup::backup_file::{
    BackupDescription, BackupFile, BackupLabel, BackupWriter, GroupSnapshot, Opening,
    ServiceContents,
};
pub use backup::backup_rules::{Agreement, BackupRules, NewCluster, Snapshots, Turn};
pub use backup::disaster_recovery::{Refounded, first_inherited_term, force_new_cluster};
pub use backup::restoration::{OnProgress, Restoration, restore};
pub use backup::standby::{StandbyReport, StandbyState, follow_until_promoted, is_standby};
pub use backup::verification::Verification;
pub use budgets::{Accounting, BudgetReport, UsageMeter};
pub use clients::access::{Access, NoVerifier, user_name};
pub use clients::client_port::{ClientConnection, ClientPort, tune};
pub use clients::connection_limit::ConnectionLimit;
pub use clients::face_addresses::ListenerName;
pub use clients::foreign_pages::{Surroundings, foreign_page_objection};
pub use clients::proxy_protocol::TrustedProxies;
pub use clients::request_budget::RequestBudget;
pub use clients::scram::{
    ChannelBinding, Mechanism, ScramError, ScramExchange, ScramProof, ScramVerifier,
    verifiers as scram_verifiers,
};
pub use clients::seal::{Opened, SEAL_BYTES, Seal};
pub use clients::tls::{
    AcceptError, Acceptor, CertificateDescription, Cipher, OwnCertificate, Purpose, SecureStream,
    TlsHandshaker, TlsPort, Versions,
};
pub use clients::waiters::{Changed, Waiter};
pub use clients::watch_streams::{WatchDelivery, WatchReceiver, WatchSender, Wording};
pub use cluster_time::agreed_date;
pub use config::{
    ArchiveConfig, ClusterIdentity, ClusterState, FaceListen, FaceSettings, FileConfig,
    InitialMember, Listen, LogConfig, LogFormat, LogOutput, LoginConfig, NamedListen, NodeConfig,
    ObservationConfig, OtlpConfig, Protocol, REQUEST_BYTES_MOST, RequestLimits, Settings,
    SpreadConfig, StandbyConfig, TRANSACTION_OPERATIONS_MOST, TlsConfig, Translated, Transport,
    WebConfig, WebPart, archive_keys, long_duration, translate,
};
pub use console::gathering::{Answers, MemberAnswer, MissingAnswer, shown_name};
pub use console::{
    Answered, ConsolePart, Page, PageFile, Question, QuestionRule, REPORT_BYTES_MAX, ReportError,
    Reporting,
};
pub use detached_node::DetachedNode;
pub use diagnosis::{HeldSnapshot, SlotReport};
pub use face::{Face, Serving};
pub use handle::{Identity, NodeHandle, Timings};
pub use keyspace::Refounding;
pub use leaderless_state::{ANSWER_BYTES_MAX, BackupPart, LeaderlessState, Release, StatePlace};
pub use metrics::call_meters::{CallCounts, CallMeters, CallTotals};
pub use metrics::call_traces::{CallSummary, CallTrace, TraceParent};
pub use metrics::front_ends::FrontEnds;
pub use metrics::log_throttle::LogThrottle;
pub use metrics::meters::{Counter, Gauge, Histogram, Meters, PeerMeters};
pub use metrics::metric_family::{Labels, MetricFamily, MetricKind};
pub use metrics::process_gauges::process_gauges;
pub use metrics::request_trace::{Course, RangeLengths, Subject};
pub use metrics::size_histogram::SizeHistogram;
pub use metrics::slow_requests::SlowRequest;
pub use peers::member_list::MemberList;
pub use peers::streams::MemberStream;
pub use runtime::auto_compaction::{Retention, go_duration};
pub use runtime::boot_clock::{
    monotonic_now, processor_time, run_queue_time, wall_now, wall_since_epoch,
};
pub use runtime::{Addresses, BLOCKING_THREADS, Node, NodeSeat, Stopper};
pub use service::{HomeOf, Metrics, Service, all_kinds};
pub use service_repair::{RepairReport, RepairRequest};
pub use storage::damage::tells_of_damage;
pub use storage::data_directory::{DataDirectory, Unfinished, random_bytes};
pub use storage::directory_identity::{DirectoryIdentity, KnownMember};
pub use storage::journal::{Earlier, Journal, Journals, MayBeBatch};
pub use storage::log_disk::{LogDisk, OnCompletion, SyncForm};
pub use storage::lsm_engine::{EngineLimits, LsmEngine, readable_pairs};
pub use storage::temporary_files::{TemporaryFile, TemporaryRoom};
pub use tasks::{DecidedGroup, Pending};
pub use upgrade::{FinalizeError, Finalized};

use replica::LogEvent;
use tokio::sync::OwnedSemaphorePermit;

/// An event for the log machine, with the room that its sender gets back once the machine took it.
#[derive(Debug)]
pub(crate) struct LogInput {
    pub(crate) event: LogEvent,
    /// Backpressure: the share of the connection's room that this event occupies.
    pub(crate) room: Option<OwnedSemaphorePermit>,
}

impl From<LogEvent> for LogInput {
    fn from(event: LogEvent) -> LogInput {
        LogInput { event, room: None }
    }
}
