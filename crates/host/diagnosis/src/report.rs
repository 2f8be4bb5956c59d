//! Report: what one member says about itself. Members of different versions exchange it as JSON,
//! so fields are only added. It holds no data of clients. Ids are hexadecimal.

use crate::archive::ArchiveReport;
use crate::clock_skew::ClockReport;
use crate::hold::HeldSnapshot;
use crate::panics::Panics;
use crate::throttles::GroupThrottle;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// One member's view of itself, its groups and its links.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    /// `None` from builds of feature level 5 and below.
    pub replication_factor: Option<usize>,
    pub groups: Vec<GroupReport>,
    /// `None` if the cluster has no available database.
    pub available: Option<AvailableReport>,
    /// The members whose messages arrive.
    pub hears: BTreeSet<String>,
    pub shortage: Shortage,
    /// The services that [`Shortage::Streams`] stops, if their sizes decide that.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub largest_services: Vec<String>,
    #[serde(default)]
    pub panics: Panics,
    /// Whether it knows of damaged files, or still copies what it has discarded.
    pub is_damaged: bool,
    /// Whether it is a new member that does not yet vote in all groups that need it.
    pub is_joining: bool,
    /// Whether it is a clone that expires nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_frozen: bool,
    /// `None` from builds of feature level 5 and below.
    pub feature_levels: Option<FeatureLevels>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_snapshot: Option<HeldSnapshot>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replication_slots: Vec<crate::SlotReport>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub throttles: Vec<GroupThrottle>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveReport>,
    /// `None` unless it has compared its clock with those of a majority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<ClockReport>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_losses: Option<LogLosses>,
}

/// What the outputs of a member's log have not taken since its process started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogLosses {
    pub lines: u64,
    pub audit_events: u64,
    /// Since the last loss.
    pub seconds_ago: u64,
}

/// The versions of formats that a member uses and could use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeatureLevels {
    /// The cluster's level, as the member has applied it.
    pub in_force: u32,
    /// The highest level of its build.
    pub supported: u32,
}

/// One group, as the reporting member knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupReport {
    pub group: u32,
    /// The name of the service that the group belongs to.
    pub service: String,
    pub term: u64,
    pub leader: Option<String>,
    pub voters: BTreeSet<String>,
    /// Members that keep a copy and do not vote.
    pub learners: BTreeSet<String>,
    /// The learners that are not about to vote. Nothing depends on their progress.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub copies: BTreeSet<String>,
    /// Whether the voters are changing.
    pub is_changing: bool,
    pub committed: u64,
    pub applied: u64,
    pub progress: Progress,
    /// At the leader: the last entry that each other member has synced.
    pub synced: BTreeMap<String, u64>,
}

/// What came of a linearizable read that the member has tried for its report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Progress {
    /// It has synced and applied all that was committed before the report.
    CaughtUp,
    /// A leader has answered, and the member lacks entries or may not vote yet.
    Behind,
    /// No leader with a majority has answered.
    #[default]
    Unconfirmed,
    /// It has no copy of the group, and did not try.
    NoCopy,
}

/// A member's copy of the available databases, which have no leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AvailableReport {
    /// Its version vector: the number of merged changes from each origin.
    pub changes: BTreeMap<String, u64>,
    /// Whether it has all that the members it reaches had before the report.
    pub is_caught_up: bool,
    /// The most members that a command of any of these databases needs.
    pub members_needed: usize,
}

/// The writes that are refused because a member is short of space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Shortage {
    #[default]
    None,
    /// Those to the largest services; with little data, to topics, files and Redis keys.
    Streams,
    /// All but those to etcd keys.
    Tables,
    All,
}

impl Report {
    pub(crate) fn group(&self, group: u32) -> Option<&GroupReport> {
        self.groups.iter().find(|report| report.group == group)
    }
}
