//! Reads version 1 of the trace, which `quorate sim --trace` writes (docs/internals/testing.md).
//!
//! That version has no steps, bodies or logs, and counts nodes and clients from 0. Here they count
//! from 1, and a node's state is its role, term and commit index in each group.

use crate::event::{Crash, Event, Field, NodeState, Outcome};
use crate::trace::{Trace, Violation};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

const HEARTBEATS: [&str; 5] =
    ["heartbeats", "heartbeat", "heartbeat_reply", "member_condition", "state_hashes"];

/// A line that is no event of version 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreadableLine {
    /// From 1.
    pub number: usize,
    pub why: String,
}

impl fmt::Display for UnreadableLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {} is no event of a trace of version 1: {}", self.number, self.why)
    }
}

impl std::error::Error for UnreadableLine {}

/// Reads lines of JSON. They may begin in the middle of a run.
///
/// # Errors
/// The first line that cannot be read.
pub fn read_version_1(
    lines: impl IntoIterator<Item = impl AsRef<str>>,
) -> Result<Trace, UnreadableLine> {
    let mut reader = Reader::default();
    for (number, line) in (1..).zip(lines) {
        let unreadable = |why| UnreadableLine { number, why };
        let line: Line =
            serde_json::from_str(line.as_ref()).map_err(|error| unreadable(error.to_string()))?;
        if let Old::Run { version: version @ (0 | 2..) } = line.event {
            return Err(unreadable(format!("it says version {version}")));
        }
        reader.read(line);
    }
    Ok(reader.trace)
}

#[derive(Deserialize)]
struct Line {
    t: u64,
    #[serde(flatten)]
    event: Old,
}

#[derive(Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum Old {
    Run { version: u32 },
    Phase { phase: String },
    Start { node: u32 },
    Crash { node: u32, power_loss: bool },
    Pause { node: u32 },
    Resume { node: u32 },
    Fault { number: u64, fault: String },
    Partition { number: u64, links: BTreeSet<[u32; 2]> },
    PartitionEnd { number: u64 },
    Send { message: u64, from: u32, to: u32, name: String, group: Option<u32>, term: Option<u64> },
    Deliver { message: u64 },
    Role { node: u32, group: u32, role: String, term: u64 },
    Commit { node: u32, group: u32, last: u64 },
    Snapshot { node: u32, group: u32, index: u64 },
    Call { client: u32, node: u32, operation: String },
    Reply { client: u32, outcome: String, revision: Option<i64> },
    Violation { invariant: String, detail: String },
    Detail {},
}

/// A node's part in one group.
#[derive(Default)]
struct Member {
    role: String,
    term: u64,
    commit: u64,
}

#[derive(Default)]
struct Reader {
    trace: Trace,
    step: usize,
    time: u64,
    /// By node, then group.
    members: BTreeMap<u32, BTreeMap<u32, Member>>,
}

impl Reader {
    fn read(&mut self, Line { t, event }: Line) {
        let is_effect = matches!(event, Old::Send { .. } | Old::Role { .. } | Old::Commit { .. });
        let begins_step = t != self.time || !is_effect;
        let Some(event) = self.translate(event) else { return };
        self.step += usize::from(begins_step);
        self.time = t;
        let restarted = match &event {
            Event::Start { node } if t > 0 => Some(node.clone()),
            _ => None,
        };
        self.trace.push(self.step, t, event);
        // What the node knew before its crash may be gone.
        if let Some(node) = restarted {
            let state = NodeState { role: "starting".to_owned(), ..NodeState::default() };
            self.trace.push(self.step, t, Event::State { node, state });
        }
    }

    fn translate(&mut self, event: Old) -> Option<Event> {
        let note = |text| Event::Note { node: None, text };
        Some(match event {
            Old::Run { .. } | Old::Detail {} => return None,
            Old::Phase { phase } => note(format!("phase: {phase}")),
            Old::Start { node } => Event::Start { node: name(node) },
            Old::Crash { node, power_loss } => {
                self.members.remove(&node);
                let how = if power_loss { Crash::PowerLoss } else { Crash::Kill };
                Event::Crash { node: name(node), how }
            }
            Old::Pause { node } => Event::Pause { node: name(node) },
            Old::Resume { node } => Event::Resume { node: name(node) },
            Old::Fault { number, fault } => note(format!("fault {number}: {fault}")),
            Old::Partition { number, links } => Event::Fault { number, text: partition(&links) },
            Old::PartitionEnd { number } => Event::FaultEnd { number },
            Old::Send { message, from, to, name: kind, group, term } => Event::Send {
                message,
                from: name(from),
                to: name(to),
                heartbeat: HEARTBEATS.contains(&kind.as_str()),
                name: kind,
                body: group.map_or(Value::Null, |group| json!({"group": group, "term": term})),
            },
            Old::Deliver { message } => Event::Deliver { message },
            Old::Role { node, group, role, term } => {
                self.change(node, group, |member| (member.role, member.term) = (role, term))
            }
            Old::Commit { node, group, last } => self.change(node, group, |it| it.commit = last),
            Old::Snapshot { node, group, index } => Event::Note {
                node: Some(name(node)),
                text: format!("installs a snapshot of group {group} up to {index}"),
            },
            Old::Call { client, node, operation } => {
                let operation = format!("{operation} at {}", name(node));
                Event::Call { client: client_name(client), operation }
            }
            Old::Reply { client, outcome, revision } => {
                let result = revision.map_or(outcome.clone(), |it| format!("revision {it}"));
                let outcome = match outcome.as_str() {
                    "answered" => Outcome::Answered,
                    "failed" => Outcome::Failed,
                    _ => Outcome::Unknown,
                };
                Event::Reply { client: client_name(client), outcome, result }
            }
            Old::Violation { invariant, detail } => {
                let found = note(format!("not true: {invariant}"));
                self.trace.violation =
                    Some(Violation { promise: invariant, sentence: detail, ..Default::default() });
                found
            }
        })
    }

    fn change(&mut self, node: u32, group: u32, change: impl FnOnce(&mut Member)) -> Event {
        let groups = self.members.entry(node).or_default();
        change(groups.entry(group).or_default());
        let led = groups.iter().filter(|(_, member)| member.role == "leader");
        let led: Vec<String> = led.map(|(group, _)| group.to_string()).collect();
        let campaigns = groups.values().any(|member| member.role.ends_with("candidate"));
        let role = match (led.is_empty(), campaigns) {
            (false, _) => format!("leader of {}", led.join(" ")),
            (true, true) => "candidate".to_owned(),
            (true, false) => "follower".to_owned(),
        };
        let terms: Vec<String> = groups.values().map(|member| member.term.to_string()).collect();
        let mut fields = vec![Field { name: "terms".to_owned(), value: terms.join(" ") }];
        fields.extend(groups.iter().map(|(group, Member { commit, .. })| Field {
            name: format!("group {group} commit"),
            value: commit.to_string(),
        }));
        Event::State { node: name(node), state: NodeState { role, fields, ..Default::default() } }
    }
}

fn name(node: u32) -> String {
    format!("n{}", u64::from(node) + 1)
}

fn client_name(client: u32) -> String {
    format!("c{}", u64::from(client) + 1)
}

fn partition(links: &BTreeSet<[u32; 2]>) -> String {
    let link = |&[from, to]: &[u32; 2]| match links.contains(&[to, from]) {
        true => (from < to).then(|| format!("{}↔{}", name(from), name(to))),
        false => Some(format!("{}→{}", name(from), name(to))),
    };
    format!("partition cuts {}", links.iter().filter_map(link).collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_count_from_one_and_effects_share_the_step_of_their_cause() {
        let lines = [
            r#"{"t":0,"kind":"run","version":1,"seed":7,"nodes":3,"groups":[0]}"#,
            r#"{"t":5,"kind":"deliver","message":1}"#,
            r#"{"t":5,"kind":"role","node":0,"group":0,"role":"leader","term":2}"#,
            r#"{"t":6,"kind":"partition","number":1,"links":[[0,1],[1,0],[2,0]]}"#,
            r#"{"t":7,"kind":"violation","invariant":"agreement","detail":"they differ"}"#,
        ];
        let trace = read_version_1(lines).expect("a trace");
        let json: Value = serde_json::from_str(&trace.to_json()).expect("JSON");
        let [deliver, state, partition] = [0, 1, 2].map(|n| &json["events"][n]);
        assert_eq!(deliver["step"], state["step"]);
        assert_eq!([&state["node"], &state["state"]["role"]], ["n1", "leader of 0"]);
        assert_eq!(partition["text"], "partition cuts n1↔n2 n3→n1");
        assert_eq!(json["violation"]["sentence"], "they differ");
    }

    #[test]
    fn other_versions_and_other_text_are_refused() {
        let error = |line| read_version_1([line]).map(drop).expect_err("no trace").to_string();
        assert!(error(r#"{"t":0,"kind":"run","version":3}"#).ends_with("it says version 3"));
        assert!(error("hello").starts_with("line 1 is no event"));
    }
}
