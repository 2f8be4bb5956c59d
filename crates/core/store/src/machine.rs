//! Machine: the interface between the common state machine ([`crate::StateMachine`]) and one kind
//! of group. A [`Machine`] applies the commands of its kind. The common part handles the applied
//! position, sessions, the chain hash, snapshots and the membership.
//!
//! A rule can run in two places. Small, stable rules run when a command is applied, on every
//! member. Rules that may need corrections later run at the leader only: it writes its decision to
//! the log, where the leader's term protects it against deposed leaders.
//!
//! A machine has no clock. If it needs time, its [`LeaderSide`] puts the time into commands.

use crate::chain_hash::ChainHash;
use crate::changes::Changes;
use crate::codec::DecodeError;
use crate::decider::Decider;
use crate::engine::{Checkpoint, EngineSnapshot, WriteBatch};
use crate::envelope::Caller;
use crate::failure::{Stop, StoreFailure};
use crate::key_layout::Layout;
use crate::overlay::Overlay;
use crate::parcel::Parcel;
use crate::proposal::{Needs, Proposal};
use crate::shortage::Shortage;
use crate::snapshot::{ChunkWriter, Filled};
use crate::state_view::StateView;
use bytes::Bytes;
use clocks::{LogIndex, LogPosition, Monotonic, Term};
use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

/// A kind of machine, with its settings.
pub type Kind = Arc<dyn MachineKind>;

/// The part of a kind of machine that does not depend on one group's state.
pub trait MachineKind: Debug + Send + Sync {
    /// The number of this kind in snapshots and in the group table. It is never used for another
    /// kind.
    fn code(&self) -> u8;

    /// Opens a group's machine on the state in the engine. For a group that has applied nothing,
    /// that state is empty.
    ///
    /// # Errors
    /// If the engine fails or this version cannot read the state.
    fn open(&self, view: &StateView) -> Result<Box<dyn Machine>, StoreFailure>;

    /// Whether a command belongs to this kind. Others must not be proposed, since every member that
    /// applied one would stop.
    fn takes(&self, command: &Proposal) -> bool;

    /// The requirements of an encoded command, such as the feature level that members must support.
    ///
    /// # Errors
    /// If the command does not belong to this kind.
    fn needs(&self, command: &Bytes) -> Result<Needs, DecodeError>;

    /// Encodes the answer to a command, for a member without a copy of the group. `None` if it has
    /// no such members.
    fn encode_answer(&self, _answer: &Parcel) -> Option<Bytes> {
        None
    }

    /// Reads what [`MachineKind::encode_answer`] wrote.
    ///
    /// # Errors
    /// If the bytes are not exactly one answer of this kind.
    fn decode_answer(&self, _answer: Bytes) -> Result<Parcel, DecodeError> {
        Err(DecodeError("answers of this kind are not sent"))
    }

    /// From this shortage of disk space on, commands that need space are refused. `None`: never.
    /// A host that knows the sizes of the services overrides it.
    fn gives_way_at(&self) -> Option<Shortage> {
        Some(Shortage::Streams)
    }

    /// The protocol that a member has to serve to lead a group of this kind well, named as in the
    /// settings, in a cluster of this feature level. `None`: any member can.
    fn face(&self, _feature_level: u32) -> Option<&'static str> {
        None
    }

    /// Whether the first group of this kind should be led by the member whose clients write to it.
    /// That suits a kind whose clients talk to any member, and not one that sends them to leaders.
    fn follows_writers(&self) -> bool {
        false
    }

    /// Creates what decides requests at a group's leader before they are logged. `None`: commands
    /// are logged as members send them.
    fn decider(&self) -> Option<Box<dyn Decider>> {
        None
    }

    /// A request for the decider, marked as one that a leader had when it ended or hung. The
    /// request may be the cause, so the next leader is careful with it. `None` if nothing is
    /// decided.
    fn repetition(&self, _request: &Proposal) -> Option<Proposal> {
        None
    }

    /// The command that a revived group logs first, in a cluster of this feature level.
    fn revival_fence(&self, _feature_level: u32) -> Option<Bytes> {
        None
    }

    /// Creates the part of this kind that runs only at a group's leader.
    fn leader_side(&self) -> Box<dyn LeaderSide> {
        Box::new(Idle)
    }

    /// Whether the leader's side only reads the machine's events at its own deadlines. The events
    /// then wakes no thread.
    fn events_can_wait(&self) -> bool {
        false
    }

    /// Writes the machine's records into snapshots.
    fn snapshot_parts(&self) -> Box<dyn SnapshotParts> {
        Box::new(RecordAlone)
    }

    /// Receives the machine's records of a snapshot and stores them in an empty generation. `own`
    /// is the machine's main record from the snapshot's header.
    ///
    /// # Errors
    /// If `own` was not written by a machine of this kind.
    fn snapshot_sink(
        &self,
        layout: Layout,
        own: &Bytes,
    ) -> Result<Box<dyn SnapshotSink>, DecodeError>;
}

/// The current batch of entries. Its changes reach the engine together with the applied position.
pub struct Batch {
    /// The state, including the changes of this batch so far.
    pub overlay: Overlay,
    /// Builds the engine keys of the machine's records.
    pub layout: Layout,
    /// The machine adds every logical change to this hash.
    pub hash: ChainHash,
    /// The machine adds what clients may wait for.
    pub changes: Changes,
    /// The entry that is being applied.
    pub position: LogPosition,
    /// The wall time at which its member has proposed it, in milliseconds since 1970.
    pub proposed_ms: u64,
    /// The feature level whose rules apply. The effect of a logged entry must never change, so a
    /// corrected rule applies only from a new level on. The consistent core's machine raises the
    /// level for the cluster.
    pub feature_level: u32,
    /// Approximate memory that the applied entries take, in bytes. The batch ends when it is large.
    pub bytes: usize,
}

/// The state of one group, without the common part. Only the machine writes its keys.
pub trait Machine: Any + Send {
    /// Applies a command completely or not at all. The answer goes to the caller, at the member
    /// that accepted the request.
    ///
    /// # Errors
    /// A refusal changes nothing, and every member refuses the command. After a failure the machine
    /// must not be used.
    fn apply(
        &mut self,
        batch: &mut Batch,
        caller: Option<&Caller>,
        command: Bytes,
    ) -> Result<Parcel, Stop>;

    /// The fields that change in most batches, encoded as one record. It is stored together with
    /// the applied position.
    fn record(&self) -> Bytes;

    /// Makes the machine's data outside the engine durable. The engine calls it on its own threads,
    /// before the applied position becomes durable, because a restart does not apply those entries
    /// again.
    fn checkpoint(&self) -> Option<Checkpoint> {
        None
    }

    /// Events for the host since the last call. Called after the batch is in the engine.
    fn events(&mut self) -> Vec<Parcel> {
        Vec::new()
    }

    /// Events for the leader's side, if it changed since the last call.
    fn events_for_leader(&mut self) -> Option<Parcel> {
        None
    }

    /// What the machine knows beyond its state, for the decider of a leadership that begins.
    fn legacy(&self) -> Option<Parcel> {
        None
    }

    /// Events for the host after a snapshot replaced the state.
    fn events_after_snapshot(&mut self) -> Vec<Parcel> {
        Vec::new()
    }

    /// A step of background work, on about `budget` records. Each member does it at its own pace,
    /// so it may only change what the chain hash does not cover.
    /// `None` if there is nothing to do.
    ///
    /// # Errors
    /// The node must stop.
    fn background_step(
        &mut self,
        _state: &dyn EngineSnapshot,
        _layout: Layout,
        _budget: usize,
    ) -> Result<Option<WriteBatch>, StoreFailure> {
        Ok(None)
    }

    /// Whether [`Machine::background_step`] has more to do.
    fn has_background_work(&self) -> bool {
        false
    }

    /// Turns the state into the initial state of a new cluster. Groups that were founded while a
    /// cluster ran get `()`; the others have a type of their own for `how`. The other groups may be
    /// a little ahead of this one or behind it.
    ///
    /// # Errors
    /// The node must stop.
    fn refound(&mut self, _batch: &mut Batch, _how: &Parcel) -> Result<(), StoreFailure> {
        Ok(())
    }
}

/// The part of a group that runs only at its leader. It has a clock and may propose commands. These
/// are logged in the leader's own term or not at all, so a deposed leader decides nothing.
pub trait LeaderSide: Send {
    /// This member leads and has applied an entry of its own term, so it knows all earlier
    /// decisions.
    fn on_lead(&mut self, _term: Term, _applied: LogIndex, _now: Monotonic) {}

    /// This member no longer leads.
    fn on_deposed(&mut self) {}

    /// The machine has applied everything up to `applied`. Called on every member. `told` is the
    /// events from [`Machine::events_for_leader`].
    fn on_applied(&mut self, _applied: LogIndex, _told: Option<&Parcel>, _now: Monotonic) {}

    /// Whether a member is so short of disk space that commands of this kind are refused if they
    /// need some. Called about once a second.
    fn on_shortage(&mut self, _refuses: bool) {}

    /// When [`LeaderSide::on_time`] must be called.
    fn deadline(&self) -> Option<Monotonic> {
        None
    }

    /// Returns a command to propose, if one is due.
    fn on_time(&mut self, _now: Monotonic) -> Option<Bytes> {
        None
    }

    /// The command from `on_time` was appended at this index. `None` if that was not possible now.
    fn on_proposed(&mut self, _at: Option<LogIndex>, _now: Monotonic) {}

    /// A command that must be logged directly before commands of these kinds, if there is one.
    fn before(&mut self, _kinds: &mut dyn Iterator<Item = u8>, _now: Monotonic) -> Option<Bytes> {
        None
    }

    /// The command from `before` was appended.
    fn on_proposed_before(&mut self, _now: Monotonic) {}
}

/// For kinds that need nothing at the leader.
struct Idle;

impl LeaderSide for Idle {}

/// Writes the machine's records into a snapshot, one stage after the other.
pub trait SnapshotParts: Send {
    /// The number of stages before the group's sessions, and the number after them.
    fn stages(&self) -> (u8, u8) {
        (0, 0)
    }

    /// The machine's main record as it is sent. A machine may change fields that are not true for
    /// the receiver, such as unfinished background work.
    fn record(&self, own: &Bytes) -> Bytes {
        own.clone()
    }

    /// Writes as many records of a stage as fit. `from` is empty at first, and then the position
    /// that the last call returned.
    ///
    /// # Errors
    /// If the engine fails.
    fn fill(
        &self,
        _state: &StateView,
        _stage: u8,
        _from: &Bytes,
        _out: &mut ChunkWriter,
    ) -> Result<Filled, StoreFailure> {
        Ok(Filled::Whole)
    }
}

/// For kinds whose whole state is the main record.
struct RecordAlone;

impl SnapshotParts for RecordAlone {}

/// Receives the machine's records of a snapshot.
pub trait SnapshotSink: Send {
    /// Reads one record after its tag, and adds the resulting changes to the batch.
    ///
    /// # Errors
    /// If the record is unknown or invalid. The snapshot is then dropped.
    fn take(
        &mut self,
        tag: u8,
        input: &mut Bytes,
        batch: &mut WriteBatch,
    ) -> Result<(), DecodeError>;
}
