//! Fault Tolerance: how many further nodes or racks may fail at once while all writes go on.
//!
//! It is counted from the voters that are fit now, not from the replication factor, and holds for
//! the worst choice of nodes or racks.

use crate::groups::GroupState;
use crate::member::Member;
use crate::restart::fit_voters;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;

/// The highest replication factor.
const FACTOR_MAX: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Tolerance {
    pub nodes: usize,
    /// `None` unless all voters have a rack.
    pub racks: Option<usize>,
    /// `None` if no member's version has the setting.
    pub replication_factor: Option<usize>,
    /// A setting that keeps the number low.
    pub advice: Option<&'static str>,
}

impl fmt::Display for Tolerance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = |count| if count == 1 { "" } else { "s" };
        write!(f, "survives the loss of {} node{}", self.nodes, plural(self.nodes))?;
        if let Some(racks) = self.racks {
            write!(f, " or {racks} rack{}", plural(racks))?;
        }
        if let Some(factor) = self.replication_factor {
            write!(f, "; replication factor {factor}")?;
        }
        self.advice.map_or(Ok(()), |advice| write!(f, "; {advice}"))
    }
}

pub(crate) fn of(members: &[Member], groups: &[GroupState]) -> Option<Tolerance> {
    let is_unknown = members.iter().any(|member| member.runs() && member.report().is_none());
    if is_unknown || groups.iter().any(|group| group.is_served != Some(true)) {
        return None;
    }
    let spare = |group: &GroupState| fit_voters(members, group).len().saturating_sub(group.quorum);
    let weakest = groups.iter().min_by_key(|group| spare(group))?;
    let racks = groups.iter().map(|group| racks_within(&fit_voters(members, group), spare(group)));
    let reports = members.iter().filter_map(Member::report);
    let replication_factor = reports.filter_map(|report| report.replication_factor).min();
    let voters = members.iter().filter(|member| member.is_voter && member.runs()).count();
    let advice = if weakest.group.is_none() {
        Some("limited by w or r of an active-active database")
    } else {
        let can_rise = voters >= FACTOR_MAX && replication_factor.is_some_and(|it| it < FACTOR_MAX);
        can_rise.then_some("to survive 2 with all data, run quorate replicas 5")
    };
    Some(Tolerance { nodes: spare(weakest), racks: racks.min()?, replication_factor, advice })
}

/// How many of the fullest racks have at most `spare` of these voters together.
fn racks_within(voters: &[&Member], spare: usize) -> Option<usize> {
    let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
    for voter in voters {
        *sizes.entry(voter.report()?.rack.as_deref()?).or_default() += 1;
    }
    let mut sizes: Vec<usize> = sizes.into_values().collect();
    sizes.sort_unstable();
    (0..=sizes.len()).rfind(|racks| sizes.iter().rev().take(*racks).sum::<usize>() <= spare)
}
