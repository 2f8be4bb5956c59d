//! Groups: joins the members' views of each group into one, with the lag of every copy.

use crate::member::{Member, name_of, with_id};
use crate::report::{AvailableReport, GroupReport, Progress};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// The service that the available databases are listed under.
pub const AVAILABLE: &str = "available";

/// One group, or the available databases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct GroupState {
    /// `None` for the available databases.
    pub group: Option<u32>,
    pub service: String,
    /// The name of the leader, if a member knows one.
    pub leader: Option<String>,
    /// One for each member that has or should have a copy.
    pub members: Vec<Lag>,
    /// The members that a write needs.
    #[serde(skip)]
    pub(crate) quorum: usize,
    /// Whether a leader with a majority has answered some member; `None` if no member with a copy
    /// has reported.
    #[serde(skip)]
    pub(crate) is_served: Option<bool>,
    /// Why the voters may not be those that are listed.
    #[serde(skip)]
    pub(crate) doubt: Option<String>,
}

/// How far one member's copy is behind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Lag {
    pub id: String,
    pub name: String,
    pub voter: bool,
    /// Whether it is a non-voting copy, which may lag without harm.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub copy: bool,
    /// Committed entries that it has not synced and applied, or changes of available databases that
    /// it lacks. `None` if that is not known.
    pub lag: Option<u64>,
    /// Whether it got all of them while it made its report; `None` if it made none.
    pub caught_up: Option<bool>,
}

impl GroupState {
    /// Such as `topics (group 16)`.
    pub(crate) fn title(&self) -> String {
        match self.group {
            Some(group) => format!("{} (group {group})", self.service),
            None => self.service_title().to_owned(),
        }
    }

    pub(crate) fn service_title(&self) -> &str {
        if self.group.is_some() { &self.service } else { "active-active databases" }
    }
}

pub(crate) fn of(members: &[Member]) -> Vec<GroupState> {
    let reports = members.iter().filter_map(Member::report);
    let ids: BTreeSet<u32> = reports.flat_map(|all| &all.groups).map(|one| one.group).collect();
    let groups = ids.into_iter().filter_map(|group| replicated(members, group));
    groups.chain(available(members)).collect()
}

fn view_at(member: &Member, group: u32) -> Option<&GroupReport> {
    member.report()?.group(group)
}

fn replicated(members: &[Member], group: u32) -> Option<GroupState> {
    let views = members.iter().filter_map(|member| Some((member, view_at(member, group)?)));
    let leads = |member: &Member, view: &GroupReport| view.leader.as_ref() == Some(&member.id);
    // Terms order the leaders, and a leader knows its group best.
    let (source, best) = views.clone().max_by_key(|(member, view)| {
        (view.progress != Progress::NoCopy, view.term, leads(member, view), view.committed)
    })?;
    let copies = views.map(|(_, view)| view).filter(|view| view.progress != Progress::NoCopy);
    let committed = copies.clone().map(|view| view.committed).max();
    let is_served = copies.map(|view| view.progress != Progress::Unconfirmed).max();
    let lag = |id: &String| {
        let member = with_id(members, id);
        let view = member.and_then(|member| view_at(member, group));
        let has_reported = member.and_then(Member::report).is_some();
        let applied = has_reported.then(|| view.map_or(0, |view| view.applied));
        // The leader counts from 0 until a member has answered it.
        let synced = best.synced.get(id).copied().filter(|synced| *synced > 0);
        let has = applied.into_iter().chain(synced).min();
        let is_caught_up = view.is_some_and(|view| view.progress == Progress::CaughtUp);
        Lag {
            id: id.clone(),
            name: name_of(members, id),
            voter: best.voters.contains(id),
            copy: best.copies.contains(id),
            lag: committed.zip(has).map(|(committed, has)| committed.saturating_sub(has)),
            caught_up: has_reported.then_some(is_caught_up),
        }
    };
    let mut lags: Vec<Lag> = best.voters.union(&best.learners).map(lag).collect();
    lags.sort_by(|one, other| one.name.cmp(&other.name));
    let mut state = GroupState {
        group: Some(group),
        service: best.service.clone(),
        leader: best.leader.as_ref().map(|id| name_of(members, id)),
        members: lags,
        quorum: best.voters.len() / 2 + 1,
        is_served,
        doubt: None,
    };
    if !leads(source, best) || best.progress == Progress::Unconfirmed {
        state.doubt = Some(format!("no leader of {} has reported", state.title()));
    } else if best.is_changing {
        state.doubt = Some(format!("the voters of {} are changing", state.title()));
    }
    Some(state)
}

fn available_at(member: &Member) -> Option<&AvailableReport> {
    member.report()?.available.as_ref()
}

fn available(members: &[Member]) -> Option<GroupState> {
    let copies = members.iter().filter_map(available_at);
    let quorum = copies.clone().map(|copy| copy.members_needed).max()?;
    let mut newest: BTreeMap<&str, u64> = BTreeMap::new();
    for (origin, changes) in copies.flat_map(|copy| &copy.changes) {
        let most = newest.entry(origin).or_default();
        *most = (*most).max(*changes);
    }
    let lag = |member: &Member| {
        let copy = available_at(member);
        let has = |origin: &str| copy.and_then(|copy| copy.changes.get(origin)).map_or(0, |n| *n);
        let lacks = newest.iter().map(|(origin, most)| most - has(origin));
        let has_reported = member.report().is_some();
        Lag {
            id: member.id.clone(),
            name: member.name.clone(),
            voter: member.is_voter,
            copy: false,
            lag: has_reported.then(|| lacks.fold(0, u64::saturating_add)),
            caught_up: has_reported.then(|| copy.is_some_and(|copy| copy.is_caught_up)),
        }
    };
    Some(GroupState {
        service: AVAILABLE.to_owned(),
        members: members.iter().map(lag).collect(),
        quorum,
        is_served: Some(true),
        ..GroupState::default()
    })
}
