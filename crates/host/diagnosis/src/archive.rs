//! The age of the continuous backup, and what holds it up.

use crate::findings::{Finding, Problem};
use crate::member::Member;
use serde::{Deserialize, Serialize};
use std::fmt;

/// An older archive is a finding, even if it names no problem.
const AGE_SECONDS_MAX: u64 = 60;

/// The archive, as a member has last heard of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveReport {
    /// It has all writes that are older. Without a cut, the time since the member's start.
    pub age_seconds: u64,
    pub last_cut: Option<u64>,
    pub problems: Vec<String>,
}

impl fmt::Display for ArchiveReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.last_cut {
            Some(cut) => write!(f, "{} s behind, last cut {cut}", self.age_seconds),
            // The archive may have cuts that this cluster could not read.
            None if !self.problems.is_empty() => f.write_str("last cut unknown"),
            None => f.write_str("no restorable cut yet"),
        }
    }
}

/// The latest report. `None` if no member has an archive.
pub(crate) fn of(members: &[Member]) -> Option<&ArchiveReport> {
    let reports = members.iter().filter_map(|member| member.report()?.archive.as_ref());
    reports.min_by_key(|report| (report.last_cut.is_none(), report.age_seconds))
}

pub(crate) fn finding(members: &[Member]) -> Option<Finding> {
    let report = of(members)?;
    let cause = match (report.problems.first(), report.last_cut) {
        (Some(problem), _) => format!("the archive has a problem: {problem}"),
        _ if report.age_seconds <= AGE_SECONDS_MAX => return None,
        (None, Some(_)) => format!("the archive is {} s behind", report.age_seconds),
        (None, None) => "the archive is still uploading its first full copy".to_owned(),
    };
    let remedy = "see quorate archive status".to_owned();
    Some(Finding { problem: Problem::Archive, members: Vec::new(), cause, remedy })
}
