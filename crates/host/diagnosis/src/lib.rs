//! Diagnosis: the state of a cluster for operators, from what its members report.
//!
//! A caller asks every member ([`Member`], [`Report`]). [`Diagnosis::of`] turns the answers into
//! the lag of each group, findings with cause and remedy, a restart verdict for each member, and
//! one sentence.
//!
//! Invariant: what is not reported is unknown. A cluster is healthy, and a member may be restarted,
//! only if the reports prove it.
//!
//! Not here: asking the members, and laying out the result.
#![forbid(unsafe_code)]

mod archive;
mod clock_skew;
mod findings;
mod groups;
mod hold;
mod member;
mod panics;
mod report;
mod restart;
mod slots;
mod throttles;
mod tolerance;
mod upgrade;
mod verdict;

pub use archive::ArchiveReport;
pub use clock_skew::ClockReport;
pub use findings::{Finding, Problem};
pub use groups::{AVAILABLE, GroupState, Lag};
pub use hold::{HeldSnapshot, OldestHold};
pub use member::{Answer, Contact, Member};
pub use panics::{Panics, ParkedApplier, TaskPanics};
pub use report::{
    AvailableReport, FeatureLevels, GroupReport, LogLosses, Progress, Report, Shortage,
};
pub use restart::{MayRestart, Restart};
pub use slots::SlotReport;
pub use throttles::{GroupThrottle, ServiceThrottle, SlowReplica};
pub use tolerance::Tolerance;
pub use upgrade::PendingUpgrade;
pub use verdict::lost_majority;

use serde::Serialize;

/// The state of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Diagnosis {
    /// Ascending by id, then the available databases. Empty if no member has reported.
    pub groups: Vec<GroupState>,
    /// The most urgent one first.
    pub findings: Vec<Finding>,
    /// One for each member, in their order.
    pub restarts: Vec<Restart>,
    /// `None` if a running member has not reported, or a group has no majority.
    pub tolerance: Option<Tolerance>,
    /// Whether writes are possible and what to do, in one sentence.
    pub verdict: String,
    /// `None` unless an upgrade waits to be finalized.
    pub upgrade: Option<PendingUpgrade>,
    /// `None` unless a long transaction holds a snapshot of tables.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<OldestHold>,
    /// The cluster is healthy whatever their state is.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub replication_slots: Vec<SlotReport>,
    /// The services whose bulk writes wait for admission.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub throttles: Vec<ServiceThrottle>,
    /// `None` without a continuous backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveReport>,
}

impl Diagnosis {
    /// `members` must list the whole cluster.
    #[must_use]
    pub fn of(members: &[Member]) -> Diagnosis {
        let groups = groups::of(members);
        let findings = findings::of(members, &groups);
        let restarts = members.iter().map(|member| restart::of(member, members, &groups)).collect();
        let tolerance = tolerance::of(members, &groups);
        let verdict = verdict::of(members, &findings);
        let (upgrade, hold) = (upgrade::of(members), hold::of(members));
        let (throttles, archive) = (throttles::of(members), archive::of(members).cloned());
        Diagnosis {
            groups,
            findings,
            restarts,
            tolerance,
            verdict,
            upgrade,
            hold,
            replication_slots: slots::of(members),
            throttles,
            archive,
        }
    }
}
