//! Clock Skew: members whose wall clocks are far from the majority's time.

use crate::findings::{Finding, Problem};
use crate::member::{Member, names};
use serde::{Deserialize, Serialize};

/// A larger difference is a finding.
const SKEW_MS_MAX: u64 = 1000;

/// A member's wall clock, compared with those of the voters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReport {
    /// How far it is ahead of the majority's time.
    pub offset_ms: i64,
    /// How far apart the clocks are that it could read, if no majority of them agrees.
    pub disagreement_ms: u64,
}

pub(crate) fn findings(members: &[Member]) -> Vec<Finding> {
    let clocks = || members.iter().filter_map(|member| Some((member, member.report()?.clock?)));
    let remedy = "synchronize the clocks, for example with chrony";
    let wrong = clocks().filter(|(_, clock)| clock.offset_ms.unsigned_abs() > SKEW_MS_MAX);
    let of_one = |(member, ClockReport { offset_ms, .. }): (&Member, ClockReport)| {
        let side = if offset_ms > 0 { "ahead of" } else { "behind" };
        let (name, distance) = (&member.name, seconds(offset_ms.unsigned_abs()));
        let cause = format!("the clock of {name} is {distance} {side} the majority's");
        Finding::about(Problem::ClockSkew, &[member], cause, remedy)
    };
    let mut findings: Vec<Finding> = wrong.map(of_one).collect();
    let undecided = || clocks().filter(|(_, clock)| clock.disagreement_ms > SKEW_MS_MAX);
    let widest = undecided().map(|(_, clock)| clock.disagreement_ms).max();
    if let Some(widest) = widest.filter(|_| findings.is_empty()) {
        let members: Vec<&Member> = undecided().map(|(member, _)| member).collect();
        let (names, distance) = (names(members.iter().copied()), seconds(widest));
        let cause = format!("the clocks of {names} differ by {distance}, and no majority agrees");
        findings.push(Finding::about(Problem::ClockSkew, &members, cause, remedy));
    }
    findings
}

fn seconds(ms: u64) -> String {
    format!("{:.1} s", ms as f64 / 1000.0)
}
