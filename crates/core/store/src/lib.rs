//! The common part of all replicated state machines. Every member that applies the same entries in
//! the same order gets the same state, bit for bit.
//!
//! [`StateMachine`] handles what all groups need: the applied position, sessions, snapshots and
//! the chain hash. A [`Machine`] adds the commands of one kind of group, for example an etcd
//! keyspace. This crate does not know any specific kind. It does not depend on consensus, the log,
//! a wall clock or a specific storage engine either.
#![forbid(unsafe_code)]

#[macro_use]
extern crate mutants;

mod budget;
mod chain_hash;
mod changes;
pub mod codec;
mod counting_engine;
mod decider;
mod engine;
mod envelope;
mod failure;
mod gaps;
mod idempotent_receiver;
mod key_layout;
pub mod limits;
mod machine;
mod mem_engine;
mod overlay;
mod parcel;
mod proposal;
mod refusal;
mod routed_engine;
mod shortage;
mod snapshot;
mod state_machine;
mod state_view;

pub use budget::{Allowance, Budget, BudgetExceeded, EvictionPolicy, GroupBudget, Usage};
pub use chain_hash::ChainHash;
pub use changes::{Changes, Subject};
pub use codec::DecodeError;
pub use counting_engine::{CountingEngine, Looks};
pub use decider::Decider;
pub use engine::{
    Checkpoint, Checkpoints, Defragmented, Engine, EngineError, EngineMemory, EngineSnapshot,
    Flushed, KEY_BYTES_MAX, Pair, Visitor, Wanted, WriteBatch,
};
pub use envelope::{Caller, Envelope, FrameCommand, SessionId};
pub use failure::{Stop, StoreFailure};
pub use gaps::Gaps;
pub use key_layout::{
    Bounds, LONG_VALUES, Layout, META, PREFIX_LENGTH, SHARED_VALUE_BYTES, after_prefix, as_slices,
    has_long_value,
};
pub use limits::StoreLimits;
pub use machine::{Batch, Kind, LeaderSide, Machine, MachineKind, SnapshotParts, SnapshotSink};
pub use mem_engine::MemEngine;
pub use overlay::{Overlay, overlaid};
pub use parcel::Parcel;
pub use proposal::{Needs, Proposable, Proposal, TypedCommand};
pub use refusal::Refusal;
pub use routed_engine::RoutedEngine;
pub use shortage::Shortage;
pub use snapshot::{
    ChunkWriter, Filled, SINGLE, SnapshotChecker, SnapshotChunk, SnapshotPart, SnapshotReader,
    SnapshotRecords, SnapshotRefusal, SnapshotWrite, TakenRecord, fill_single, fill_space,
};
pub use state_machine::{
    Answered, Applied, Content, KeptState, Outcome, StateMachine, ToApply, reset_state,
};
pub use state_view::StateView;
