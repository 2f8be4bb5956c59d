//! The core of one node: several replication groups, one log that they share, and their state
//! machines.
//!
//! The core consists of two sans-IO machines that exchange events through queues:
//!
//! - [`LogMachine`] runs consensus and writes the log.
//! - [`Applier`] runs the state machines and answers the waiting reads and writes.
//!
//! The host gives each a thread of its own; a simulation interleaves them at random. This crate
//! knows the content of one state machine only: the consistent core, which names the members and
//! the groups of the cluster. It uses no sockets, no async runtime and no client protocol.
#![forbid(unsafe_code)]

#[macro_use]
extern crate mutants;

mod admission;
mod applier;
mod config;
mod copy_lag;
mod copy_state;
mod cut;
mod divergence;
mod event;
mod follower_reads;
mod forwarded_writes;
mod group_log;
mod group_logs;
mod hosted_groups;
mod limits;
mod log_machine;
mod log_record_codec;
mod log_replay;
mod membership_reconciler;
mod memory_share;
mod peer_message;
mod placement;
mod remote_answer;
mod request;
mod request_waiting_list;
mod storage_policy;
mod writer_tally;

pub use admission::{AdmissionStatus, Bottleneck, ReplicaProgress, Stage, Throttle};
pub use applier::{Applier, ApplierScope};
pub use config::{AppliedState, CopySettings, CoreConfig, FIRST_FEATURE_LEVEL, ReplicationWindow};
pub use cut::{CutAsk, CutReply, StateAtCut};
pub use event::{ApplierEffect, ApplierEvent, LogEffect, LogEvent};
pub use limits::{COMMAND_BYTES, ReplicaLimits};
pub use log_machine::LogMachine;
pub use log_replay::{LogContents, apply_whole_log, check_whole_log, discard_whole_log};
pub use peer_message::PeerMessage;
pub use remote_answer::{RemoteAnswer, RemoteAnswers, RemoteOutcome};
pub use request::{
    Ask, FlowId, GroupRevival, GroupStatus, LogMarks, NodeStatus, Passage, Reply, Request,
    RequestError, RequestId,
};
pub use storage_policy::{CopyRoom, StoragePolicy};
