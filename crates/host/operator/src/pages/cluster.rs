//! The page Cluster: each member reports its state, and the asking member makes the diagnosis, as
//! `quorate status` does.

use super::{MEMBER, rounded};
use crate::history::{History, Window, second};
use crate::machine::{self, DataDisk, DiskSpace};
use clocks::{GroupId, NodeId};
use diagnosis::{Answer, Contact, Diagnosis, Member, Report};
use node::{Answers, NodeHandle, Question, ReportError, shown_name};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::timeout;

/// A member that is behind waits two seconds for its groups. It must answer within four.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// The seconds over which rates are averaged, and in which the worst latency is shown.
const RATE_SPAN_S: i64 = 10;
const LATENCY_SPAN_S: i64 = 60;
/// The curve of calls has five minutes.
const TREND_COLUMNS: i64 = 30;

/// What a member says about itself. Members of different versions exchange it, so fields are only
/// added.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct MemberState {
    /// The term and the leader's id in the group of keys.
    term: u64,
    leader: Option<String>,
    complaint: String,
    report: Option<Report>,
    load: Load,
}

/// The figures of a member. Those from its history are missing if it has no web port.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Load {
    version: String,
    disk: Option<DiskSpace>,
    memory_bytes: Option<u64>,
    sync_p99_ms: Option<f64>,
    p99_ms: Option<f64>,
    /// Per second.
    calls: Option<f64>,
    errors: Option<f64>,
    calls_trend: Vec<Option<f64>>,
    cores: Option<f64>,
}

#[derive(Serialize)]
pub(super) struct ClusterState {
    /// In the order of the diagnosis' restarts.
    members: Vec<Row>,
    feature_level: u32,
    #[serde(flatten)]
    diagnosis: Diagnosis,
}

#[derive(Serialize)]
struct Row {
    id: String,
    name: String,
    is_voter: bool,
    /// `answers`, `silent`, `joining`, or `unknown` if it is heard and gives no answer.
    contact: &'static str,
    /// Why it gives no answer.
    reason: Option<String>,
    silent_ms: Option<u128>,
    up_ms: Option<u64>,
    load: Option<Load>,
}

pub(super) async fn of_member(
    node: &NodeHandle,
    history: Option<&History>,
    disk: &DataDisk,
) -> MemberState {
    let (report, status) =
        tokio::join!(timeout(REPORT_TIMEOUT, node.report()), node.status(REPORT_TIMEOUT));
    let corrupt = status.ok().and_then(|status| status.corrupt.first().copied());
    let complaint = corrupt.map(|group| format!("that the replicas of group {group} differ"));
    MemberState {
        term: node.term(GroupId::KEYSPACE).0,
        leader: node.leader(GroupId::KEYSPACE).map(|leader| leader.to_string()),
        complaint: complaint.unwrap_or_default(),
        report: report.ok().and_then(Result::ok),
        load: load(node, history, disk),
    }
}

fn load(node: &NodeHandle, history: Option<&History>, disk: &DataDisk) -> Load {
    let now = second(history.map(History::now).unwrap_or_default());
    let series = history.map(History::series);
    let recent = |name, span_s| series.as_ref()?.recent(name, now, span_s);
    let (columns, step_s) = (TREND_COLUMNS, RATE_SPAN_S);
    let trend = Window { first_second: (now / step_s - columns) * step_s, step_s, columns };
    let since_start = node.meters().log_sync.percentile(99);
    let since_start = (!since_start.is_zero()).then_some(since_start.as_secs_f64() * 1e3);
    Load {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        disk: disk.space(),
        memory_bytes: machine::resident_bytes(),
        sync_p99_ms: recent("sync", LATENCY_SPAN_S).or(since_start),
        p99_ms: recent("p99", LATENCY_SPAN_S),
        calls: recent("calls", RATE_SPAN_S),
        errors: recent("errors", RATE_SPAN_S),
        calls_trend: series.as_ref().map_or_else(Vec::new, |all| rounded(all.read("calls", trend))),
        cores: recent("cpu", RATE_SPAN_S),
    }
}

pub(super) async fn of_all(
    node: &NodeHandle,
    history: Option<&History>,
) -> Result<ClusterState, ReportError> {
    let answers = node.ask_everywhere(&Question::named(MEMBER)).await?;
    let (mut listed, feature_level) = listed_members(node);
    if listed.is_empty() {
        let sentence = "this node has not met a majority of its cluster yet; start the others";
        return Err(ReportError::Unavailable(sentence.to_owned()));
    }
    listed.sort_by(|one, other| (&one.name, one.id).cmp(&(&other.name, other.id)));
    let observed = listed.into_iter().map(|member| observe(node, history, &answers, member));
    let (members, observed): (Vec<Row>, Vec<Member>) = observed.unzip();
    Ok(ClusterState { members, feature_level, diagnosis: Diagnosis::of(&observed) })
}

struct Listed {
    id: NodeId,
    name: String,
    is_voter: bool,
    has_started: bool,
}

fn listed_members(node: &NodeHandle) -> (Vec<Listed>, u32) {
    let list = node.members();
    let list = list.borrow();
    let members = list.members.iter().map(|listed| Listed {
        id: listed.member.id,
        name: shown_name(&listed.member),
        is_voter: !listed.learner,
        has_started: !listed.member.name.is_empty(),
    });
    (members.collect(), list.feature_level)
}

fn observe(
    node: &NodeHandle,
    history: Option<&History>,
    answers: &Answers,
    Listed { id: member, name, is_voter, has_started }: Listed,
) -> (Row, Member) {
    let id = member.to_string();
    let answer = answers.answers.iter().find(|answer| answer.id == id);
    let state = answer.and_then(|answer| MemberState::deserialize(&answer.answer).ok());
    let (word, contact, load) = match state {
        Some(MemberState { term, leader, complaint, report, load }) => {
            let answer = Answer { term, leader, complaint, report };
            ("answers", Contact::Answered(Box::new(answer)), Some(load))
        }
        None if member == node.member_id() || node.hears(member) => {
            ("unknown", Contact::Refused, None)
        }
        None if has_started => ("silent", Contact::Unreachable, None),
        None => ("joining", Contact::Joining, None),
    };
    let silent_since = history.and_then(|history| history.events().silent_since(member));
    let missing = answers.missing.iter().find(|missing| missing.id == id);
    let row = Row {
        id: id.clone(),
        name: name.clone(),
        is_voter,
        contact: word,
        reason: missing.map(|missing| missing.reason.clone()),
        silent_ms: silent_since
            .zip(history)
            .map(|(since, history)| history.now().since(since).as_millis()),
        up_ms: answer.map(|answer| answer.at_ms.saturating_sub(answer.started_ms)),
        load,
    };
    (row, Member { id, name, is_voter, contact })
}
