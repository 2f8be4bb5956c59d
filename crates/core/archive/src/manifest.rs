//! Manifest: publishes uploaded parts of the logs, and the cuts that they make restorable.
//!
//! Manifests are numbered from 1 without gaps, and each is created only if its number is free. So
//! of two coordinators only one continues the archive. Each manifest has all that the next needs.

use crate::Promotion;
use bytes::{Bytes, BytesMut};
use clocks::{LogIndex, LogPosition, Term};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use store::codec::{get_bytes, put_bytes};

/// Groups go by their numbers here. Times are milliseconds since 1970, by the cluster's clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub number: u64,
    /// The term in which its coordinator led group 0.
    pub term: u64,
    /// For how long coordinators have run, by monotonic clocks. Retention goes by it, so that
    /// neither a wrong date nor a long outage expires anything.
    pub uptime_ms: u64,
    /// The first manifest since the clock was last set back. From there on, times do not fall.
    pub era: u64,
    /// The id of each member's data directory. A later cluster can have the same id and members.
    #[serde(default)]
    pub directories: BTreeMap<u64, u128>,
    pub streams: BTreeMap<u32, Stream>,
    pub spans: Vec<Span>,
    /// Each can be restored from `streams`.
    pub cuts: Vec<Cut>,
    /// The newest cut, here or in an earlier manifest.
    pub last_cut: Option<CutName>,
    /// Whether a part of a log was lost since that cut.
    pub is_in_gap: bool,
    /// The latest gaps that have ended.
    pub gaps: Vec<Gap>,
    /// The latest attempt to put a standby in the place of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promotion: Option<Promotion>,
}

/// A [`LogPosition`], in the same order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    pub term: u64,
    pub index: LogIndex,
}

/// What the archive has of one group: a base, and the log from there to `end`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stream {
    pub kind: u8,
    /// The manifest since which the log has no gap.
    pub epoch: u64,
    pub end: Position,
    /// `None` after a gap, until a new one is written.
    pub base: Option<Base>,
    /// No manifest before this one has entries that follow the base. `None`: no manifest has.
    pub log_since: Option<u64>,
    /// The uptime at that manifest.
    pub log_since_ms: u64,
    /// Bytes and spans of the log since about the base.
    pub log_bytes: u64,
    pub log_spans: u64,
    /// Of a leaderless state: what its changes up to `end` lead to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub version: Vec<u8>,
}

/// A snapshot of a group. One without pieces is the empty state before the first entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Base {
    pub folder: String,
    /// The last manifest before it was begun.
    pub ordered: u64,
    pub position: Position,
    pub pieces: u64,
    pub bytes: u64,
    /// The id of the key that encrypts it.
    pub key: u64,
    /// Of a leaderless state: when its clock had the stored reading.
    pub time_ms: u64,
}

/// Consecutive entries of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    pub group: u32,
    pub after: Position,
    pub through: Position,
    pub bytes: usize,
    /// The object that holds them. `None`: they follow the manifest, in the order of the spans.
    pub piece: Option<String>,
}

/// One instant of the whole cluster (`cut`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cut {
    pub number: u64,
    /// When it had ended. It has no write that began later.
    pub time_ms: u64,
    pub feature_level: u32,
    /// Whether the cut before it may lack more than a moment of the time between them.
    pub follows_gap: bool,
    pub groups: BTreeMap<u32, GroupAtCut>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupAtCut {
    pub kind: u8,
    pub position: Position,
    pub chain_hash: u64,
    /// For how long the group had been at this position, at least.
    pub idle_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CutName {
    pub number: u64,
    pub time_ms: u64,
    /// The manifest that has it.
    pub manifest: u64,
}

/// A time between two cuts that cannot be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    pub from_ms: u64,
    pub until_ms: u64,
}

impl Manifest {
    /// The first manifest that a restore of this one's cuts, or of later ones, reads.
    #[must_use]
    pub fn first_needed(&self) -> u64 {
        self.streams.values().filter_map(|stream| stream.log_since).fold(self.number, u64::min)
    }

    pub(crate) fn name_of(&self, cut: &Cut) -> CutName {
        CutName { number: cut.number, time_ms: cut.time_ms, manifest: self.number }
    }
}

impl Base {
    /// The names of its first and its last piece.
    pub(crate) fn outer_pieces(&self) -> Vec<String> {
        let outer = (0..self.pieces).filter(|piece| *piece == 0 || piece + 1 == self.pieces);
        outer.map(|piece| crate::layout::base_piece(&self.folder, piece)).collect()
    }
}

impl From<LogPosition> for Position {
    fn from(position: LogPosition) -> Position {
        Position { term: position.term.0, index: position.index }
    }
}

impl From<Position> for LogPosition {
    fn from(position: Position) -> LogPosition {
        LogPosition::new(Term(position.term), position.index)
    }
}

/// JSON behind its length, and then other bytes: the form of small objects and of calls.
pub(crate) fn encode(value: &impl Serialize, attached: &[u8]) -> Bytes {
    let json = serde_json::to_vec(value).expect("numbers and strings are always JSON");
    let mut out = BytesMut::with_capacity(4 + json.len() + attached.len());
    put_bytes(&mut out, &json);
    out.extend_from_slice(attached);
    out.freeze()
}

pub(crate) fn decode<T: DeserializeOwned>(mut bytes: Bytes) -> Option<(T, Bytes)> {
    let value = serde_json::from_slice(&get_bytes(&mut bytes).ok()?).ok()?;
    Some((value, bytes))
}
