//! The restart verdict: whether all writes go on while one member is away.
//!
//! Each group needs a majority of voters without that member. They must be caught up and free of
//! damage, and one of them must be linked with the rest in both directions, so that it can lead.
//! The check runs twice. The verdict is *yes* if it holds with the reported facts alone, and *no*
//! if it fails although all that is unknown is taken to be well.

use crate::groups::{GroupState, Lag};
use crate::member::{Member, with_id};
use serde::Serialize;

/// The verdict for one member. It holds for the restart of this member alone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Restart {
    pub name: String,
    pub may_restart: MayRestart,
    /// Empty for [`MayRestart::Yes`].
    pub reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum MayRestart {
    Yes,
    No,
    Unknown,
}

/// What counts as well.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Trust {
    Reported,
    UnknownToo,
}

pub(crate) fn of(member: &Member, members: &[Member], groups: &[GroupState]) -> Restart {
    let only_keys = [keys_by_list(members)];
    let groups = if groups.is_empty() { &only_keys } else { groups };
    let objection =
        |trust| groups.iter().find_map(|group| objection(member, members, group, trust));
    let doubt = || groups.iter().find_map(|group| group.doubt.clone());
    let (may_restart, reason) = match objection(Trust::UnknownToo) {
        // It may be down already, and then its start can only help.
        Some(_) if !member.runs() => (MayRestart::Unknown, "no answer".to_owned()),
        Some(reason) => (MayRestart::No, reason),
        None => match objection(Trust::Reported).or_else(doubt) {
            Some(reason) => (MayRestart::Unknown, reason),
            None => (MayRestart::Yes, String::new()),
        },
    };
    Restart { name: member.name.clone(), may_restart, reason }
}

/// Without any report, only the voters of the keys are known.
fn keys_by_list(members: &[Member]) -> GroupState {
    let voters = members.iter().filter(|member| member.is_voter).map(|member| Lag {
        id: member.id.clone(),
        name: member.name.clone(),
        voter: true,
        ..Lag::default()
    });
    let voters: Vec<Lag> = voters.collect();
    GroupState {
        group: Some(1),
        service: "keys".to_owned(),
        quorum: voters.len() / 2 + 1,
        members: voters,
        doubt: Some("no node reports its groups".to_owned()),
        ..GroupState::default()
    }
}

/// Why the group may take no writes without `leaving`.
fn objection(
    leaving: &Member,
    members: &[Member],
    group: &GroupState,
    trust: Trust,
) -> Option<String> {
    let is_parked =
        |lag: &Lag| with_id(members, &lag.id).is_some_and(|one| one.has_parked(group.group));
    if leaving.has_parked(group.group) && group.members.iter().all(is_parked) {
        // It serves no client as it is, and only restarts can change that.
        return None;
    }
    let others = group.members.iter().filter(|lag| lag.voter && lag.id != leaving.id);
    if others.clone().count() < group.quorum {
        return match (&group.doubt, trust) {
            // No member has told the voters yet.
            (Some(_), Trust::UnknownToo) if group.members.is_empty() => None,
            (Some(doubt), Trust::Reported) => Some(doubt.clone()),
            _ => Some(format!("{} cannot do without it", group.title())),
        };
    }
    let (mut fit, mut reasons) = (Vec::new(), Vec::new());
    for lag in others {
        let member = with_id(members, &lag.id);
        match unfitness(lag, member, group, trust) {
            Some(reason) => reasons.push(reason),
            None => fit.push(member),
        }
    }
    if fit.len() < group.quorum {
        return Some(reasons.join(", and "));
    }
    let linked = |one| fit.iter().filter(|other| are_linked(one, **other, trust)).count();
    let can_lead = fit.iter().any(|one| linked(*one) >= group.quorum);
    (!can_lead).then(|| format!("the other nodes of {} do not reach each other", group.title()))
}

/// The voters of a group that the reports prove to be caught up and free of damage.
pub(crate) fn fit_voters<'a>(members: &'a [Member], group: &GroupState) -> Vec<&'a Member> {
    let fit = |lag: &Lag| {
        let member = with_id(members, &lag.id);
        member.filter(|_| lag.voter && unfitness(lag, member, group, Trust::Reported).is_none())
    };
    group.members.iter().filter_map(fit).collect()
}

/// Why a voter cannot be relied on. `member` is `None` if the list of members lacks it.
fn unfitness(
    lag: &Lag,
    member: Option<&Member>,
    group: &GroupState,
    trust: Trust,
) -> Option<String> {
    let state = match lag.caught_up {
        _ if member.is_some_and(|member| !member.runs()) => "is down".to_owned(),
        _ if member.and_then(Member::report).is_some_and(|report| report.is_damaged) => {
            "repairs corrupt files".to_owned()
        }
        _ if member.is_some_and(|member| member.has_parked(group.group)) => {
            format!("has parked {}", group.service_title())
        }
        Some(false) if group.is_served == Some(false) => {
            format!("has no leader in {}", group.service_title())
        }
        Some(false) => format!("is behind in {}", group.service_title()),
        None if trust == Trust::Reported => "does not report its groups".to_owned(),
        Some(true) | None => return None,
    };
    Some(format!("{} {state}", lag.name))
}

fn are_linked(one: Option<&Member>, other: Option<&Member>, trust: Trust) -> bool {
    let is_trusted = trust == Trust::UnknownToo;
    let Some((one, other)) = one.zip(other) else { return is_trusted };
    let hears = |from: &Member, to: &Member| to.hears(from).unwrap_or(is_trusted);
    one.id == other.id || hears(one, other) && hears(other, one)
}
