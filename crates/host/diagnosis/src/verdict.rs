//! The state of a cluster in one sentence: whether writes are possible, and what to do if not.

use crate::findings::{Finding, Problem};
use crate::member::{Contact, Member, names};

/// `findings` begins with the most urgent one.
pub(crate) fn of(members: &[Member], findings: &[Finding]) -> String {
    let refusing = names(members.iter().filter(|member| member.contact == Contact::Refused));
    if !refusing.is_empty() {
        return format!("unknown: {refusing} refused to answer");
    }
    if lost_majority(members).is_some() {
        return format!("no majority: writes wait; {}", remedy(members));
    }
    let Some(leader) = leader(members).map(|leader| &leader.name) else {
        return "no leader: writes wait; an election takes a few seconds, ask again".to_owned();
    };
    let (all, running) = (members.len(), members.iter().filter(|member| member.runs()).count());
    let serve = format!("{running} of {all} serve, leader {leader}");
    match findings.first() {
        None => format!("healthy: {all} of {all}, leader {leader}"),
        Some(Finding { problem: Problem::Down, .. }) => format!("{serve}; {}", remedy(members)),
        Some(Finding { problem: Problem::Alarm | Problem::Unreported, cause, .. }) => {
            format!("{serve}, but {cause}")
        }
        Some(Finding { cause, remedy, .. }) => format!("{serve}, but {cause}; {remedy}"),
    }
}

/// The leader of the keys, if a majority follows it.
fn leader(members: &[Member]) -> Option<&Member> {
    let follows = |member: &Member, leader: &Member| {
        member.answer().is_some_and(|answer| answer.leader.as_ref() == Some(&leader.id))
    };
    let leading = members.iter().filter(|member| follows(member, member));
    let leader = leading.max_by_key(|member| member.answer().map(|answer| answer.term))?;
    let voters = members.iter().filter(|member| member.is_voter);
    let following = voters.clone().filter(|member| follows(member, leader)).count();
    (following > voters.count() / 2).then_some(leader)
}

/// The cause and the remedy if too few members answer for a write.
#[must_use]
pub fn lost_majority(members: &[Member]) -> Option<String> {
    let voters = members.iter().filter(|member| member.is_voter);
    // One that refuses to answer may still vote.
    let (all, running) = (voters.clone().count(), voters.filter(|member| member.runs()).count());
    let answer = if running == 1 { "answers" } else { "answer" };
    (running <= all / 2)
        .then(|| format!("no majority: {running} of {all} nodes {answer}; {}", remedy(members)))
}

/// How to get back the members that do not answer. An added member may still be on its way.
fn remedy(members: &[Member]) -> String {
    let named = |contact: Contact| names(members.iter().filter(|member| member.contact == contact));
    match (named(Contact::Unreachable).as_str(), named(Contact::Joining).as_str()) {
        (stopped, "") => format!("start {stopped}"),
        ("", joining) => format!("{joining} has not joined yet"),
        (stopped, joining) => format!("start {stopped}; {joining} has not joined yet"),
    }
}
