//! Findings: everything that keeps a cluster from being healthy, each with cause and remedy.

use crate::groups::GroupState;
use crate::member::{Contact, Member, names, with_id};
use crate::report::Shortage;
use serde::Serialize;

/// One thing that is wrong or unknown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub problem: Problem,
    /// The names of the members that it concerns.
    pub members: Vec<String>,
    pub cause: String,
    pub remedy: String,
}

/// The kinds of findings, the most urgent one first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Problem {
    /// A group takes no writes.
    NoLeader,
    /// A member does not answer, or has never started.
    Down,
    /// A member applies no entries of some groups, since their applier has panicked.
    Parked,
    ShortOfSpace,
    Damage,
    LinkDown,
    /// A member names an error in etcd's status.
    Alarm,
    Behind,
    /// A wall clock is far from the majority's time.
    ClockSkew,
    /// A background task has panicked lately.
    TaskPanic,
    /// An output of the log has lately lost lines or audit events.
    LogLoss,
    /// The continuous backup fails or lags.
    Archive,
    /// A new member does not vote everywhere yet.
    Joining,
    /// A member runs and gives no report.
    Unreported,
}

const KEEP_OTHERS: &str = "restart no other node now";
/// For how long the panic of a background task, or a lost line of the log, is a finding.
const RECENT_SECONDS: u64 = 600;

impl Finding {
    pub(crate) fn about(
        problem: Problem,
        members: &[&Member],
        cause: String,
        remedy: &str,
    ) -> Finding {
        let members = members.iter().map(|member| member.name.clone()).collect();
        Finding { problem, members, cause, remedy: remedy.to_owned() }
    }
}

pub(crate) fn of(members: &[Member], groups: &[GroupState]) -> Vec<Finding> {
    let mut findings = Vec::from_iter(groups.iter().filter_map(|group| unserved(members, group)));
    for (place, member) in members.iter().enumerate() {
        findings.extend(own_state(member));
        findings.extend(behind(member, groups));
        findings.extend(members[place + 1..].iter().filter_map(|other| link(member, other)));
    }
    findings.extend(crate::archive::finding(members));
    findings.extend(crate::clock_skew::findings(members));
    findings.extend(unreported(members));
    findings.sort_by_key(|finding| finding.problem);
    findings
}

fn unserved(members: &[Member], group: &GroupState) -> Option<Finding> {
    let voters = group.members.iter().filter(|lag| lag.voter);
    let listed = voters.clone().filter_map(|lag| with_id(members, &lag.id));
    let down: Vec<&Member> = listed.filter(|member| !member.runs()).collect();
    let title = group.title();
    if group.group.is_some() && !down.is_empty() && voters.count() - down.len() < group.quorum {
        let remedy = format!("start {}", names(down.iter().copied()));
        let cause = format!("{title} has no majority");
        return Some(Finding::about(Problem::NoLeader, &down, cause, &remedy));
    }
    let remedy = "an election takes a few seconds, ask again";
    let finding =
        || Finding::about(Problem::NoLeader, &[], format!("{title} has no leader"), remedy);
    (group.is_served == Some(false)).then(finding)
}

fn own_state(member: &Member) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut note = |problem, cause: &str, remedy: &str| {
        let cause = format!("{} {cause}", member.name);
        findings.push(Finding::about(problem, &[member], cause, remedy));
    };
    match &member.contact {
        Contact::Joining => note(Problem::Down, "has not joined yet", "start it, or remove it"),
        Contact::Unreachable => {
            note(Problem::Down, "does not answer", "start it, or check the way to its client port");
        }
        Contact::Answered(answer) if !answer.complaint.is_empty() => {
            note(Problem::Alarm, &format!("reports {}", answer.complaint), "read its log");
        }
        Contact::Answered(_) | Contact::Refused => {}
    }
    let Some(report) = member.report() else { return findings };
    let largest =
        format!("writes to the largest services ({})", report.largest_services.join(", "));
    let refused = match report.shortage {
        Shortage::None => None,
        Shortage::Streams if !report.largest_services.is_empty() => Some(&*largest),
        Shortage::Streams => Some("writes to topics, S3 objects and Redis keys"),
        Shortage::Tables => Some("all writes but those of etcd's keys"),
        Shortage::All => Some("all writes"),
    };
    if let Some(refused) = refused {
        let cause = format!("is short of space, so its groups refuse {refused}");
        note(Problem::ShortOfSpace, &cause, "delete data, or enlarge its disk or quota");
    }
    for parked in &report.panics.parked {
        let remedy =
            "save its log and restart it; if it parks again, the manual has the next steps";
        note(Problem::Parked, &parked.to_string(), remedy);
    }
    for tasks in report.panics.tasks.iter().filter(|tasks| tasks.seconds_ago < RECENT_SECONDS) {
        let (service, count, seconds) = (&tasks.service, tasks.count, tasks.seconds_ago);
        let cause = format!(
            "restarts background tasks of {service} that panic: {count} so far, the last \
             {seconds} s ago"
        );
        note(Problem::TaskPanic, &cause, "read its log, and report the bug");
    }
    if let Some(lost) = report.log_losses.filter(|lost| lost.seconds_ago < RECENT_SECONDS) {
        let cause = format!(
            "has lost {} lines of its log and {} audit events, the last {} s ago",
            lost.lines, lost.audit_events, lost.seconds_ago
        );
        note(Problem::LogLoss, &cause, "check the disk or the program that takes its log");
    }
    if report.is_damaged {
        let remedy = "keep the others up until its log says that the corruption is repaired";
        note(Problem::Damage, "repairs corrupt files", remedy);
    }
    if report.is_joining {
        note(Problem::Joining, "does not vote in every group yet", KEEP_OTHERS);
    }
    findings
}

/// A group that has no leader, or is parked, has a finding of its own.
fn behind(member: &Member, groups: &[GroupState]) -> Option<Finding> {
    let mut services = Vec::new();
    for group in groups.iter().filter(|group| group.is_served == Some(true)) {
        let own = group.members.iter().find(|lag| lag.id == member.id);
        let is_behind = own.is_some_and(|lag| lag.caught_up == Some(false) && !lag.copy);
        let is_behind = is_behind && !member.has_parked(group.group);
        if is_behind && !services.contains(&group.service_title()) {
            services.push(group.service_title());
        }
    }
    let cause = format!("{} is behind in {}", member.name, services.join(", "));
    (!services.is_empty()).then(|| Finding::about(Problem::Behind, &[member], cause, KEEP_OTHERS))
}

/// A member that does not run has a finding of its own.
fn link(one: &Member, other: &Member) -> Option<Finding> {
    if !one.runs() || !other.runs() {
        return None;
    }
    let one_way = |from: &Member, to: &Member| format!("from {} to {}", from.name, to.name);
    let link = match (one.hears(other), other.hears(one)) {
        (Some(false), Some(false)) => format!("between {} and {}", one.name, other.name),
        (Some(false), _) => one_way(other, one),
        (_, Some(false)) => one_way(one, other),
        _ => return None,
    };
    let cause = format!("the link {link} is down");
    let remedy = "check the network between their peer addresses";
    Some(Finding::about(Problem::LinkDown, &[one, other], cause, remedy))
}

fn unreported(members: &[Member]) -> Option<Finding> {
    let silent = members.iter().filter(|member| member.runs() && member.report().is_none());
    let silent: Vec<&Member> = silent.collect();
    let names = names(silent.iter().copied());
    let cause = format!("the groups and links of {names} are unknown");
    let remedy = "etcd and older versions do not report them; otherwise ask again";
    (!silent.is_empty()).then(|| Finding::about(Problem::Unreported, &silent, cause, remedy))
}
