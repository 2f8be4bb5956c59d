//! Raft as a sans-IO state machine: messages, completions and time go in, effects come out.
//!
//! One [`Raft`] is one member of one group. It decides when to campaign, vote, replicate and
//! commit. It never sends, writes or waits: the host does this, and reports the results. The crate
//! uses no `std`, clock, entropy, thread or storage; the compiler and `tidy` check this.
//!
//! # How a host drives the machine
//!
//! This loop runs one group. The crate `replica` is the real host: it runs all groups of a node in
//! one such loop. Everything except `Raft`, `Recovery`, `Effect` and `Committed` belongs to the
//! host. `examples/three_members.rs` is a smaller one that runs.
//!
//! ```text
//! // `recovery` is a `Recovery` that has seen every record of the log.
//! let mut raft = Raft::recover(config, recovery.finish(applied)?, clock.now(), random_seed);
//! loop {
//!     // 1. Take all waiting input. If there is none, wait for it, at most until the deadline.
//!     for input in queue.drain(raft.deadline()) {
//!         let now = clock.now();
//!         match input {
//!             Received(message) => raft.handle_message(now, message),
//!             Write(command) => writes.admit(raft.propose(now, vec![command])),
//!             Read(token) => reads.admit(token, raft.read_index(now, token)),
//!             Persisted(token) => raft.handle_persisted(now, token),
//!             LogRead(peer, from, entries) => raft.handle_log_read(now, peer, from, entries),
//!             StateFlushed(position) => raft.compact_log(position),
//!             // Also: connections opened and closed, snapshot chunks read and written.
//!         }
//!     }
//!     // 2. Run the timers that are due, then end the batch.
//!     let now = clock.now();
//!     raft.handle_deadline(now);
//!     raft.flush(now);
//!     // 3. Start every effect, in order, without waiting for its completion.
//!     while let Some(effect) = raft.poll_effect() {
//!         match effect {
//!             Effect::Send(message) => network.send(message),
//!             Effect::Persist(write) => disk.append(write), // later: Persisted(write.token)
//!             Effect::ReadReady { token, index } => reads.answer_once_applied(token, index),
//!             Effect::ReadRefused { token } => reads.ask_new_leader(token),
//!             Effect::ReadLog { peer, from, max_bytes } => disk.read(peer, from, max_bytes),
//!             // Also: snapshots, and changes of the role, the membership and the commit index.
//!         }
//!     }
//!     // 4. Apply what is committed, and answer the writes among it.
//!     loop {
//!         let entries = match raft.next_committed(max_bytes) {
//!             Committed::Nothing => break,
//!             Committed::Entries(entries) => entries,
//!             Committed::OnDisk { from, to } => disk.read_now(from, to),
//!         };
//!         raft.handed_over(last_index(&entries));
//!         state_machine.apply(entries);
//!     }
//! }
//! ```
//!
//! Three rules keep this safe:
//!
//! - `flush` follows every other call before the host takes effects. It turns all input since the
//!   last flush into few messages and at most one write.
//! - The host may send each message at once. The machine itself holds back a message that promises
//!   something (a vote, an acknowledged entry) until `handle_persisted` confirms the write.
//! - `propose` returns a position. The write succeeded only if the entry committed at that index
//!   has the same term; otherwise a later leader replaced it.
#![no_std]
#![forbid(unsafe_code)]
#![warn(missing_docs)]

extern crate alloc;
#[macro_use]
extern crate mutants;
#[cfg(test)]
extern crate std;

mod append_entries;
mod config;
mod effect;
mod election;
mod entry;
mod errors;
mod heartbeat;
mod heartbeat_coalescer;
mod high_water_mark;
mod leader_lease;
mod leadership_transfer;
mod membership;
mod membership_change;
mod message;
mod outbox;
mod raft;
mod read_index;
mod recovery;
mod replicated_log;
mod request_pipeline;
mod returning_member;
mod role_state;
mod snapshot_transfer;
mod status;
mod term_table;
mod timers;
mod unsafe_recovery;

// The interface has their types.
pub use {bytes, clocks};

pub use config::{Config, LeaseMode, MAX_MEMBERS};
pub use effect::{Effect, HardState, Persist, PersistToken, ReadToken};
pub use entry::{Entry, Payload};
pub use errors::{MembershipError, ProposeError, RecoveryError, TransferError};
pub use heartbeat_coalescer::{Beat, HeartbeatCoalescer, PeerHeartbeats};
pub use membership::Membership;
pub use message::{Body, Message};
pub use raft::{Committed, MembershipChange, Raft, SnapshotRead};
pub use recovery::{Applied, Recovered, Recovery};
pub use status::{PeerProgress, ProgressState};
pub use unsafe_recovery::TERMS_SKIPPED;

/// The current role of a member in its group (Raft, section 5.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Copies the leader's log, or waits until a leader is elected.
    Follower,
    /// Asks the voters whether it would win an election, before it starts one (thesis, section
    /// 9.6).
    PreCandidate,
    /// Has started an election and asks for votes.
    Candidate,
    /// Appends new entries and replicates them to the others.
    Leader,
}
