//! Cuts: what a backup asks of one group at one node.
//!
//! Not here: the protocol that joins the answers of all leaders into one cut (`archive`), and how
//! the log machine serves these requests (`log_machine::cuts`).

use clocks::{GroupId, LogIndex, LogPosition};
use std::collections::BTreeMap;
use std::time::Duration;
use store::ToApply;

/// A request of a backup. `Hold` and `Release` fail with `NotLeader` unless this node leads and has
/// committed an entry of its term.
#[derive(Clone, Debug)]
pub enum CutAsk {
    /// Commit nothing beyond the present end of the log, until the release or for `lapse`.
    Hold { attempt: u64, lapse: Duration },
    /// Note the high-water mark and lift the hold. The answer comes once the leadership is
    /// confirmed and the mark is applied.
    Release { attempt: u64 },
    /// Read committed entries. Fails with `Behind` if this node does not know that they are.
    ReadLog { after: LogPosition, through: Option<LogPosition>, max_bytes: usize },
    /// Read entries from this index on, or from the log's start if that is later. They need not be
    /// committed.
    InspectLog { from: LogIndex, max_bytes: usize },
    /// The archive has the logs up to these indexes, so this node need not keep them.
    Archived(BTreeMap<GroupId, LogIndex>),
    /// Fails with `Behind` until this node rejects writes, and has answered all earlier ones.
    CheckFenced,
}

/// The answer to a [`CutAsk`].
#[derive(Clone, Debug)]
pub enum CutReply {
    /// The end of the log when the hold began.
    Held(LogPosition),
    Released(StateAtCut),
    /// The first of the entries; none only if the range is empty.
    Entries(Vec<ToApply>),
    /// The entries were released or are damaged, or the log has others in their place.
    EntriesLost,
    Noted,
}

/// A group's state at its position in a cut.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateAtCut {
    pub position: LogPosition,
    pub chain_hash: u64,
    pub feature_level: u32,
    /// Later entries hold no request, only the leader's own commands, such as ticks of its clock.
    pub last_request: LogIndex,
    /// In the consistent core: the founded groups.
    pub groups: Vec<GroupId>,
}
